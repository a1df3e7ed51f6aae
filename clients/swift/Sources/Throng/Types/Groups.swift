import Foundation
internal import ThrongFFI

/// A channel of a group.
public struct GroupChannel: Hashable, Sendable {
    /// The channel's name.
    public let channel: String
    /// Whether the channel is restricted to its access list.
    public let isPrivate: Bool
    /// Whether the channel is read-only.
    public let isArchived: Bool
    /// Whether this is the group's default channel.
    public let isDefault: Bool

    init(_ native: ThrongFFI.GroupChannel) {
        channel = native.channel
        isPrivate = native.isPrivate
        isArchived = native.isArchived
        isDefault = native.isDefault
    }
}

/// The user's rights in a group.
public struct Rights: Hashable, Sendable {
    /// The permissions, by their protocol names, such as `send` and `list_members`.
    public let permissions: [String]
    /// The roles.
    public let roles: [String]
    /// The end of the mute; `nil` if the user is not muted.
    public let mutedUntil: Date?

    init(_ native: ThrongFFI.Rights) {
        permissions = native.permissions
        roles = native.roles
        mutedUntil = native.mutedUntilMs.map(Date.init(unixMilliseconds:))
    }
}

/// The progress of a kick, ban, mute or handover. It takes effect in the pending channels without another call.
public struct Fence: Hashable, Sendable {
    /// The channels in which it is not yet in effect; usually none.
    public let pending: [String]
    /// The number of further pending channels, which are not listed.
    public let more: UInt32

    init(_ reply: Reply) throws {
        guard case .fenced(let native) = reply else { throw ThrongError.unexpected }
        pending = native.pending
        more = native.more
    }
}

/// A member of a group.
public struct Member: Hashable, Sendable {
    /// The user name.
    public let user: String
    /// The member's roles.
    public let roles: [String]

    init(_ native: ThrongFFI.Member) {
        user = native.user
        roles = native.roles
    }
}

/// A page of a group's members.
public struct MemberPage: Hashable, Sendable {
    /// The members. A page can be short or empty although `next` is set.
    public let members: [Member]
    /// The cursor of the next page; `nil` on the last one.
    public let next: String?
    /// The number of members of the whole group.
    public let count: UInt64

    init(_ native: ThrongFFI.MemberPage) {
        members = native.members.map(Member.init)
        next = native.next
        count = native.count
    }
}

/// A member that a search has found.
public struct MemberMatch: Hashable, Sendable {
    /// The user name.
    public let user: String
    /// The name to display; empty for none.
    public let displayName: String
    /// The member's roles.
    public let roles: [String]

    init(_ native: ThrongFFI.MemberMatch) {
        user = native.user
        displayName = native.displayName
        roles = native.roles
    }
}

/// The result of a search for members.
public struct MemberMatches: Hashable, Sendable {
    /// The members, sorted by the text that matched.
    public let members: [MemberMatch]
    /// Whether other members may match too.
    public let isIncomplete: Bool

    init(_ reply: Reply) throws {
        guard case .foundMatches(let found, let incomplete) = reply else { throw ThrongError.unexpected }
        members = found.map(MemberMatch.init)
        isIncomplete = incomplete
    }
}
