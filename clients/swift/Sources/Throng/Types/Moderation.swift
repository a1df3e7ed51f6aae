import Foundation
internal import ThrongFFI

/// A ban that is in effect.
public struct BannedUser: Hashable, Sendable {
    /// The user name.
    public let user: String
    /// The end of the ban; `nil` if it is permanent.
    public let until: Date?
    /// The member who imposed the ban; `nil` for the app, and for a ban from before cluster version 5.
    public let by: String?
    /// The reason; empty for none.
    public let reason: String
    /// Whether only the app can lift or replace the ban.
    public let isLocked: Bool

    init(_ native: ThrongFFI.BannedUser) {
        user = native.user
        until = native.untilMs.map(Date.init(unixMilliseconds:))
        (by, reason, isLocked) = (native.by, native.reason, native.isLocked)
    }
}

/// Why a message is reported. A reason of a newer server is read as `other`.
public enum ReportReason: String, CaseIterable, Sendable {
    case other, spam, harassment, sexual, violence, illegal
}

/// The open report of a message, with its evidence.
public struct ReportedMessage: Hashable, Sendable {
    /// The message's channel.
    public let channel: String
    /// The message's position.
    public let place: Position
    /// The time of the first report.
    public let reportedAt: Date
    /// The reason of each of the first 20 reporters.
    public let reasons: [ReportReason]
    /// The message's sender; `nil` for the app.
    public let sender: String?
    /// The body as it was reported, oldest first. Empty if no evidence is kept, and then so are the next two.
    public let versions: [ReportedVersion]
    /// The message's content type.
    public let contentType: String
    /// The message's files.
    public let attachments: [Attachment]

    init(_ native: ThrongFFI.ReportedMessage) {
        channel = native.channel
        place = Position(native.place)
        reportedAt = Date(unixMilliseconds: native.reportedMs)
        reasons = native.reasons.map { ReportReason(rawValue: $0) ?? .other }
        (sender, contentType) = (native.sender, native.contentType)
        versions = native.versions.map(ReportedVersion.init)
        attachments = native.attachments.map(Attachment.init)
    }
}

/// A message's body at the time of a report.
public struct ReportedVersion: Hashable, Sendable {
    /// When this version was first reported.
    public let reportedAt: Date
    /// The body.
    public let body: Data
    /// Whether only the start of the body was kept.
    public let isTruncated: Bool

    /// The body as UTF-8.
    public var text: String { String(decoding: body, as: UTF8.self) }

    init(_ native: ThrongFFI.ReportedVersion) {
        reportedAt = Date(unixMilliseconds: native.reportedMs)
        (body, isTruncated) = (native.body, native.isTruncated)
    }
}
