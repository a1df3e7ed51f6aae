import Foundation
import Throng

typealias Object = [String: Any?]

/// A JSON object with typed fields. A missing required field is a bug of the scenario, and ends the driver.
struct Arguments {
    private let fields: [String: Any]

    init(json: Data) throws {
        fields = try JSONSerialization.jsonObject(with: json) as? [String: Any] ?? [:]
    }

    private init(_ fields: [String: Any]) {
        self.fields = fields
    }

    subscript<T>(name: String) -> T? { fields[name] as? T }

    func required<T>(_ name: String) -> T {
        guard let value: T = self[name] else { fatalError("\(name) is missing") }
        return value
    }

    var group: String { required("group") }
    var channel: String { required("channel") }
    var user: String { required("user") }
    var text: String { required("text") }
    var reaction: String { required("reaction") }
    var note: String { self["reason"] ?? "" }
    var limit: UInt32 { self["limit"] ?? 0 }
    var url: URL? { (self["path"] as String?).map { URL(fileURLWithPath: $0) } }
    var messageID: UInt64 { UInt64(required("id") as String) ?? 0 }

    func object(_ name: String) -> Arguments? { self[name].map(Arguments.init(_:)) }

    func date(_ name: String) -> Date? {
        (self[name] as UInt64?).map { Date(timeIntervalSince1970: Double($0) / 1000) }
    }

    func place(_ name: String) -> Position {
        let position = Arguments(required(name))
        return Position(epoch: position.required("epoch"), seq: position.required("seq"))
    }

    var quote: Quote? { object("quote").map { Quote($0.place("position"), channel: $0["channel"]) } }

    func bytes(_ name: String) -> Data { Data(self[name] as [UInt8]? ?? []) }

    var level: NotifyLevel? { self["level"].flatMap(NotifyLevel.init(rawValue:)) }

    var reason: ReportReason { ReportReason(rawValue: required("reason")) ?? .other }

    var quietHours: QuietHours {
        let days = (required("days") as [UInt8]).compactMap(QuietHours.Day.init(rawValue:))
        return QuietHours(
            start: required("start"), end: required("end"), zone: required("zone"), days: Set(days),
            level: level ?? .off)
    }

    var mentions: Mentions? {
        guard let given = object("mentions") else { return nil }
        return Mentions(
            users: given["users"] ?? [], roles: given["roles"] ?? [], userGroups: given["user_groups"] ?? [],
            all: given["all"] ?? false)
    }
}

private let output = NSLock()

func emit(_ line: Object) {
    guard let data = try? JSONSerialization.data(withJSONObject: line) else { fatalError("not JSON: \(line)") }
    output.withLock { FileHandle.standardOutput.write(data + [UInt8(ascii: "\n")]) }
}

func failure(_ error: any Error) -> Object {
    let known = error as? ThrongError
    let limit = known?.rateLimit.map { json($0) }
    let (message, reason) = (error.localizedDescription, known?.rejectionReason)
    return ["error": ["code": known?.code, "message": message, "rate_limit": limit, "reason": reason] as Object]
}

func json(_ limit: RateLimit) -> Object {
    [
        "scope": limit.scope, "kind": limit.kind, "until_ms": UInt64(limit.until.timeIntervalSince1970 * 1000),
        "group": limit.group, "channel": limit.channel,
    ]
}

func json(_ place: Position) -> Object { ["epoch": place.epoch, "seq": place.seq] }

func json(_ page: Page) -> [Object] { page.entries.map(json) }

func json(_ page: IndexedPage) -> Object { ["messages": page.messages.map(json), "next": page.next] }

func json(_ settings: ReceiptSharing) -> Object { ["enabled": settings.isEnabled, "sharing": settings.isSharing] }

func json(_ list: ThreadList) -> Object {
    let threads = list.threads.map { thread -> Object in
        [
            "group": thread.group, "channel": thread.channel, "root": json(thread.root),
            "following": thread.isFollowing, "last_reply": thread.lastReply,
            "last_reply_ms": UInt64((thread.lastReplyAt.timeIntervalSince1970 * 1000).rounded()),
            "first_unread": thread.firstUnread, "unread": thread.unread, "mentions": thread.mentions,
            "badge": thread.badge,
        ]
    }
    return [
        "event": "thread_list", "threads": threads, "unread": list.unread, "mentions": list.mentions,
        "badge": list.badge,
    ]
}

func json(_ heading: Heading) -> Object { ["title": heading.title, "topic": heading.topic] }

func json(_ member: Member) -> Object { ["user": member.user, "roles": member.roles] }

func json(_ match: MemberMatch) -> Object {
    ["user": match.user, "display_name": match.displayName, "roles": match.roles]
}

func json(_ invitation: Invitation) -> Object {
    let expiresMs = UInt64((invitation.expiresAt.timeIntervalSince1970 * 1000).rounded())
    return [
        "code": invitation.code, "inviter": invitation.inviter, "expires_ms": expiresMs, "uses": invitation.uses,
        "uses_max": invitation.usesMax,
    ]
}

func json(_ ban: BannedUser) -> Object {
    let until = ban.until.map(milliseconds)
    return ["user": ban.user, "until_ms": until, "by": ban.by, "reason": ban.reason, "locked": ban.isLocked]
}

func json(_ report: ReportedMessage) -> Object {
    let reasons: [String] = report.reasons.map(\.rawValue)
    let reported = milliseconds(report.reportedAt)
    let texts: [String] = report.versions.map(\.text)
    let files: [Object] = report.attachments.map { json($0) }
    return [
        "channel": report.channel, "position": json(report.place), "reported_ms": reported, "reasons": reasons,
        "sender": report.sender, "texts": texts, "attachments": files,
    ]
}

func json(_ profile: Profile) -> Object {
    ["display_name": profile.displayName, "avatar_url": profile.avatarURL, "data": profile.data]
}

func json(_ mentions: Mentions) -> Object {
    ["all": mentions.all, "roles": mentions.roles, "user_groups": mentions.userGroups, "users": mentions.users]
}

func json(_ quote: Quote) -> Object { ["channel": quote.channel, "position": json(quote.place)] }

func json(_ file: Attachment) -> Object {
    ["id": String(file.id), "name": file.name, "media_type": file.mediaType, "size": file.size, "width": file.width]
}

func json(_ item: ChatItem) -> Object {
    switch item.content {
    case .message(let entry): ["key": item.id, "entry": json(entry)]
    case .gap: ["key": item.id, "gap": true]
    case .pending(let message): ["key": item.id, "pending": json(message)]
    }
}

func json(_ message: PendingMessage) -> Object {
    let (status, code): (String, String?) =
        switch message.status {
        case .waiting: ("waiting", nil)
        case .uploading: ("uploading", nil)
        case .sending: ("sending", nil)
        case .failed(let error): ("failed", error.code)
        }
    let attachments: [Object] = message.attachments.map { json($0) }
    let paths: [String] = message.localURLs.values.map(\.path)
    return [
        "id": String(message.id), "group": message.group, "channel": message.channel, "text": message.text,
        "status": status, "code": code, "attachments": attachments, "paths": paths,
    ]
}

func json(_ entry: Entry) -> Object {
    let kind: String = entry.entryKind == .quoted ? "other" : "\(entry.entryKind)"
    let gone: String? = entry.gone.map { $0 == .recalled || $0 == .deleted ? "\($0)" : "other" }
    let reactions = Dictionary(uniqueKeysWithValues: entry.reactions.map { ($0.reaction, $0.count) })
    let stored = milliseconds(entry.storedAt)
    let edited: UInt64? = entry.editedAt.map(milliseconds)
    let counts = Dictionary(uniqueKeysWithValues: entry.reactionCounts.map { ($0.reaction, $0.count) })
    let shown: [Object] = entry.shownReactions.map { ["reaction": $0.reaction, "count": $0.count, "own": $0.isOwn] }
    let replies: Object? = entry.replies.map { ["count": $0.count, "last": $0.last] }
    let (root, pinned): (UInt64?, UInt64?) = (entry.threadRoot?.seq, entry.pinnedAt.map(milliseconds))
    let files: [Object] = entry.attachments.map { json($0) }
    return [
        "position": json(entry.place), "ts_ms": stored, "kind": kind, "sender": entry.sender, "text": entry.text,
        "target": entry.target, "version": entry.version, "gone": gone, "content_type": entry.contentType,
        "quote": entry.quote.map(json), "mentions": json(entry.mentions), "targets": entry.targets,
        "uncounted": entry.isUncounted, "low_priority": entry.isLowPriority, "expansion": entry.expansion,
        "system": entry.isSystem, "thread_root": root, "replies": replies, "pinned_ms": pinned, "attachments": files,
        "reactions": reactions, "edited_ms": edited, "reaction_counts": counts, "shown_reactions": shown,
    ]
}

func json(_ page: MentionPage) -> Object {
    let mentions: [Object] = page.mentions.map {
        [
            "channel": $0.channel, "position": json($0.place), "sender": $0.sender, "all": $0.byAll, "role": $0.byRole,
            "user_group": $0.byUserGroup, "user": $0.byName,
        ]
    }
    return ["mentions": mentions, "next": page.next, "more": page.more]
}

func json(_ row: ListedChannel) -> Object {
    [
        "group": row.group, "channel": row.channel, "group_title": row.groupTitle, "title": row.title, "peer": row.peer,
        "unread": row.unread, "mentions": row.mentions, "pinned": row.isPinned, "draft": row.hasDraft,
        "read_seq": row.read.seq, "last_text": row.last?.text, "level": row.notifications.level.rawValue,
        "rule": row.notifications.rule, "badge": row.badge,
    ]
}

func milliseconds(_ date: Date) -> UInt64 { UInt64((date.timeIntervalSince1970 * 1000).rounded()) }

func json(_ setting: NotifySetting) -> Object {
    ["level": setting.level.rawValue, "until_ms": setting.until.map(milliseconds)]
}

func json(_ hours: QuietHours) -> Object {
    let days = hours.days.map(\.rawValue).sorted()
    return ["days": days, "start": hours.start, "end": hours.end, "zone": hours.zone, "level": hours.level.rawValue]
}

func json(_ all: NotificationSettings) -> Object {
    let own: [Object?] = [all.channelSetting, all.groupSetting, all.globalSetting].map { $0.map(json) }
    let hours: Object? = all.quietHours.map(json)
    let until: UInt64? = all.current.until.map(milliseconds)
    return [
        "level": all.current.level.rawValue, "rule": all.current.rule, "until_ms": until, "quiet_hours": hours,
        "channel": own[0], "group": own[1], "global": own[2], "channel_default": all.channelDefault?.rawValue,
        "group_default": all.groupDefault?.rawValue, "app_default": all.appDefault?.rawValue,
    ]
}

func json(_ device: ListedDevice) -> Object {
    [
        "name": device.name, "provider": device.provider, "token_hint": device.tokenHint, "language": device.language,
        "hide_previews": device.hidePreviews,
    ]
}
