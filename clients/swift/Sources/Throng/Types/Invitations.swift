import Foundation
internal import ThrongFFI

/// Who may join a group.
public struct JoinPolicy: Hashable, Sendable {
    /// Whether joining without an invitation is refused.
    public let isClosed: Bool
    /// Whether only the app adds members: the group accepts no invitations, and no member can open it.
    public let isLocked: Bool
    /// Whether the user has the creator's rights, and so can hand the group over.
    public let isCreator: Bool

    init(_ reply: Reply) throws {
        guard case .foundJoinPolicy(let closed, let locked, let creator) = reply else { throw ThrongError.unexpected }
        (isClosed, isLocked, isCreator) = (closed, locked, creator)
    }
}

/// A valid invitation.
public struct Invitation: Hashable, Sendable {
    /// The secret that admits its holder. Pass it on together with the group's name.
    public let code: String
    /// The member who created it; `nil` for the app.
    public let inviter: String?
    /// Its end, by the cluster's clock.
    public let expiresAt: Date
    /// The number of joins so far.
    public let uses: UInt32
    /// The number of joins that it allows; `nil` for no limit.
    public let usesMax: UInt32?

    init(_ native: ThrongFFI.Invitation) {
        (code, inviter) = (native.code, native.inviter)
        expiresAt = Date(unixMilliseconds: native.expiresMs)
        (uses, usesMax) = (native.uses, native.usesMax)
    }
}

/// The group to which a code invites.
public struct InvitationPreview: Hashable, Sendable {
    /// The group's title; empty for none.
    public let title: String
    /// The number of its members.
    public let members: UInt64
    /// Whether the user is one of them.
    public let isMember: Bool

    init(_ reply: Reply) throws {
        guard case .foundPreview(let text, let count, let member) = reply else { throw ThrongError.unexpected }
        (title, members, isMember) = (text, count, member)
    }
}
