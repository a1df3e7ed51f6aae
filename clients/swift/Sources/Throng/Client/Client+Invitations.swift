import Foundation
internal import ThrongFFI

// Closed groups, their invitations, and handing a group over.
extension Client {
    /// Closes or opens a group. Needs the permission `manage`, and that the app has not locked the group.
    public func setJoinPolicy(group: String, closed: Bool) async throws {
        try await submit(.setJoinPolicy(closed: closed), group)
    }

    /// Reads who may join a group of the user.
    public func joinPolicy(group: String) async throws -> JoinPolicy {
        try await JoinPolicy(submit(.readJoinPolicy, group))
    }

    /// Gives the creator's rights to another member. Only the creator may, who then stays as an ordinary member.
    @discardableResult
    public func handOver(group: String, to user: String) async throws -> Fence {
        try await Fence(submit(.handOver(user: user), group))
    }

    /// Creates an invitation, which ends early if the user loses the permission `invite` that this needs.
    ///
    /// - Parameters:
    ///   - group: The group.
    ///   - lifetime: A number of seconds, at most 365 days; by default, a week.
    ///   - usesMax: The number of users who may join, at least 1; by default, any number.
    public func createInvitation(
        group: String, lifetime: TimeInterval? = nil, usesMax: UInt32? = nil
    ) async throws -> Invitation {
        let lifetimeMs = try lifetime.map { try milliseconds($0, of: "lifetime") }
        let reply = try await submit(.createInvitation(lifetimeMs: lifetimeMs, usesMax: usesMax), group)
        guard case .foundInvitations(let all) = reply, let created = all.first else { throw ThrongError.unexpected }
        return Invitation(created)
    }

    /// Lists valid invitations, oldest first: the user's own with the permission `invite`, and all with `manage`.
    public func invitations(group: String) async throws -> [Invitation] {
        let reply = try await submit(.readInvitations, group)
        guard case .foundInvitations(let all) = reply else { throw ThrongError.unexpected }
        return all.map(Invitation.init)
    }

    /// Ends an invitation. Its users stay members. Idempotent.
    public func revokeInvitation(_ code: String, group: String) async throws {
        try await submit(.revokeInvitation(code: code), group)
    }

    /// Reads the title and size of the group to which a code invites. Every invalid code is `forbidden`.
    public func previewInvitation(_ code: String, group: String) async throws -> InvitationPreview {
        try await InvitationPreview(submit(.previewInvitation(code: code), group))
    }

    /// Joins a group with a code. For a member it does nothing, so a retry spends no use.
    public func acceptInvitation(_ code: String, group: String) async throws {
        try await submit(.acceptInvitation(code: code), group)
    }
}
