import Foundation
internal import ThrongFFI

// Groups, their channels and members, kicks and mutes.
extension Client {
    /// Creates a group. Idempotent for its creator.
    ///
    /// It is `closed` or open from its first moment; by default open, unless the app has the setting `private_groups`.
    /// If `closed` is true, an existing open group is `already_exists`.
    public func createGroup(_ group: String, closed: Bool? = nil) async throws {
        let command: GroupCommand = closed.map { GroupCommand.createWithPolicy(closed: $0) } ?? .create
        try await submit(command, group)
    }

    /// Joins a group.
    public func join(_ group: String) async throws {
        try await submit(.join, group)
    }

    /// Leaves a group.
    public func leave(_ group: String) async throws {
        try await submit(.leave, group)
    }

    /// Lists the user's groups.
    public func groups() async throws -> [String] {
        guard case .names(let names) = try await submit(.groups) else { throw ThrongError.unexpected }
        return names
    }

    /// Creates a channel in a group.
    public func createChannel(group: String, channel: String) async throws {
        try await submit(.create, group, channel)
    }

    /// Lists the channels of a group that the user can access.
    public func groupChannels(group: String) async throws -> [GroupChannel] {
        guard case .foundChannels(let all) = try await submit(.listChannels, group) else {
            throw ThrongError.unexpected
        }
        return all.map(GroupChannel.init)
    }

    /// Returns the user's permissions, roles and mute in a group.
    public func rights(group: String) async throws -> Rights {
        guard case .foundRights(let rights) = try await submit(.readRights, group) else { throw ThrongError.unexpected }
        return Rights(rights)
    }

    /// Removes a user from a group. A `reason` of up to 512 bytes goes to the app's back end.
    @discardableResult
    public func kick(user: String, group: String, reason: String = "") async throws -> Fence {
        try await Fence(submit(.kick(user: user, reason: reason), group))
    }

    /// Prevents a user from sending to a group for a number of seconds, with a `reason` as for a kick.
    @discardableResult
    public func mute(
        user: String, group: String, for duration: TimeInterval, reason: String = ""
    ) async throws -> Fence {
        let durationMs = try milliseconds(duration, of: "for")
        return try await Fence(submit(.mute(user: user, durationMs: durationMs, reason: reason), group))
    }

    /// Ends a user's mute.
    @discardableResult
    public func unmute(user: String, group: String) async throws -> Fence {
        try await Fence(submit(.unmute(user: user), group))
    }

    /// Reads a page of a group's members. Needs the permission `list_members`.
    ///
    /// - Parameters:
    ///   - group: The group.
    ///   - channel: A private channel, to list only its members.
    ///   - cursor: The ``MemberPage/next`` of the previous page.
    ///   - limit: The page size, at most 100; 0 uses the default.
    public func members(
        group: String, channel: String? = nil, cursor: String? = nil, limit: UInt32 = 0
    ) async throws -> MemberPage {
        let reply = try await submit(.members(channel: channel, cursor: cursor, limit: limit), group)
        guard case .foundMembers(let page) = reply else { throw ThrongError.unexpected }
        return MemberPage(page)
    }

    /// Returns the number of a group's members. Needs the permission `list_members`.
    public func memberCount(group: String) async throws -> UInt64 {
        guard case .counted(let count) = try await submit(.memberCount, group) else { throw ThrongError.unexpected }
        return count
    }

    /// Returns those of the users who are members, with their roles. Needs the permission `list_members`.
    public func findMembers(group: String, users: [String]) async throws -> [Member] {
        guard case .namedMembers(let members) = try await submit(.findMembers(users: users), group) else {
            throw ThrongError.unexpected
        }
        return members.map(Member.init)
    }

    /// Finds the members whose user name, or a word of whose display name, starts with `prefix`.
    ///
    /// Case and accents do not matter. With a `channel`, it finds only the members who can access it. `limit` is at
    /// most 100; 0 selects 20. Needs the permission `list_members`.
    public func searchMembers(
        _ prefix: String, group: String, channel: String? = nil, limit: UInt32 = 0
    ) async throws -> MemberMatches {
        try await MemberMatches(submit(.searchMembers(prefix: prefix, channel: channel, limit: limit), group))
    }

    /// Returns by user whether 1 to 100 members are online. The group's presence must be visible.
    public func online(group: String, users: [String]) async throws -> [String: OnlineState] {
        guard case .foundOnline(let states) = try await submit(.readOnline(users: users), group) else {
            throw ThrongError.unexpected
        }
        return Dictionary(zip(users, states.map(OnlineState.init))) { first, _ in first }
    }
}
