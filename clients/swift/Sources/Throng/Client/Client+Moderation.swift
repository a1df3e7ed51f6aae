import Foundation
internal import ThrongFFI

// Bans, and reports of messages.
extension Client {
    /// Removes a user from a group and refuses their joins, by default permanently. Needs the permission `kick`.
    ///
    /// The user need not be a member, and a new ban replaces the old one. `until` is compared with the cluster's clock.
    /// `deleteMessages` deletes the user's messages of that many past seconds, at most 86,400, in the background, and
    /// needs the permission `delete_messages`. The app and the moderators see the `reason`, of up to 512 bytes.
    @discardableResult
    public func ban(
        user: String, group: String, until: Date? = nil, deleteMessages: TimeInterval = 0, reason: String = ""
    ) async throws -> Fence {
        let untilMs = try until?.unixMilliseconds(of: "until")
        let deleteMs = try milliseconds(deleteMessages, of: "deleteMessages")
        let terms = BanTerms(untilMs: untilMs, durationMs: nil, deleteMessagesMs: deleteMs)
        return try await Fence(submit(.ban(user: user, terms: terms, reason: reason), group))
    }

    /// Bans a user for a number of seconds, even if the device's clock is wrong.
    @discardableResult
    public func ban(
        user: String, group: String, for duration: TimeInterval, deleteMessages: TimeInterval = 0, reason: String = ""
    ) async throws -> Fence {
        let durationMs = try milliseconds(duration, of: "for")
        let deleteMs = try milliseconds(deleteMessages, of: "deleteMessages")
        let terms = BanTerms(untilMs: nil, durationMs: durationMs, deleteMessagesMs: deleteMs)
        return try await Fence(submit(.ban(user: user, terms: terms, reason: reason), group))
    }

    /// Lifts a ban, without making the user a member again. Needs the permission `kick`.
    public func unban(user: String, group: String) async throws {
        try await submit(.unban(user: user), group)
    }

    /// Lists up to `limit` bans of a group; with 0, all. Needs the permission `kick`.
    public func bans(group: String, limit: UInt32 = 0) async throws -> [BannedUser] {
        let reply = try await submit(.readBans(limit: limit), group)
        guard case .foundBans(let bans) = reply else { throw ThrongError.unexpected }
        return bans.map(BannedUser.init)
    }

    /// Reports a message to the moderators. Idempotent.
    public func report(_ target: Position, group: String, channel: String, reason: ReportReason = .other) async throws {
        _ = try await submit(.report(reason: reason.rawValue), group, channel, target)
    }

    /// Lists up to `limit` open reports of a group, oldest first; with 0, all. Needs the permission `delete_messages`.
    ///
    /// It lists only reports with one of `reasons` unless that is empty, and only of `sender`'s messages if given.
    public func reports(
        group: String, limit: UInt32 = 0, reasons: [ReportReason] = [], sender: String? = nil
    ) async throws -> [ReportedMessage] {
        let names = reasons.map(\.rawValue)
        let reply = try await submit(.readReports(limit: limit, reasons: names, sender: sender), group)
        guard case .foundReports(let reports) = reply else { throw ThrongError.unexpected }
        return reports.map(ReportedMessage.init)
    }

    /// Closes the report of a message, and keeps the message. Needs the permission `delete_messages`.
    public func closeReport(_ target: Position, group: String, channel: String) async throws {
        _ = try await submit(.closeReport, group, channel, target)
    }
}
