import Foundation
internal import ThrongFFI

/// Which messages notify the user. Each level includes the ones before it.
public enum NotifyLevel: String, CaseIterable, Sendable {
    /// No message: the level `none`. An optional level would take `.none` for `nil`.
    case off = "none"
    /// Mentions of the user by name.
    case named
    /// Also mentions of everybody, and of the user's roles and user groups.
    case mentions
    /// Every message that counts as unread.
    case all

    init(native: String) {
        self = NotifyLevel(rawValue: native) ?? .all
    }
}

/// A level that the user has chosen.
public struct NotifySetting: Hashable, Sendable {
    /// The level.
    public let level: NotifyLevel
    /// When the setting expires.
    public let until: Date?

    init(_ native: ThrongFFI.NotifySetting) {
        level = NotifyLevel(native: native.level)
        until = native.untilMs.map(Date.init(unixMilliseconds:))
    }
}

/// A level and its origin.
public struct EffectiveLevel: Hashable, Sendable {
    /// The level.
    public private(set) var level = NotifyLevel.all
    /// The deciding rule, such as `channel_setting`, `group_default` or `quiet_hours`.
    public private(set) var rule = "small_group"
    /// When the deciding setting expires.
    public private(set) var until: Date?

    init() {}

    init(_ native: ThrongFFI.EffectiveLevel) {
        level = NotifyLevel(native: native.level)
        rule = native.rule
        until = native.untilMs.map(Date.init(unixMilliseconds:))
    }
}

/// A period of the day in which the user's level is lowered.
public struct QuietHours: Hashable, Sendable {
    /// A day of the week.
    public enum Day: UInt8, CaseIterable, Sendable {
        case monday, tuesday, wednesday, thursday, friday, saturday, sunday

        var bit: UInt8 { 1 << rawValue }
    }

    /// The first minute of a period, since midnight.
    public var start: UInt16
    /// The first minute after it; on the next day unless it is greater than ``start``.
    public var end: UInt16
    /// An IANA time zone, such as `Europe/Berlin`.
    ///
    /// An offset such as `GMT+0800` becomes a zone with that offset, or else the nearest hour.
    public var zone: String
    /// The days on which a period starts.
    public var days: Set<Day>
    /// The highest level during a period.
    public var level: NotifyLevel

    /// Creates a period from minutes since midnight; by default daily, in the device's zone, without any notification.
    public init(
        start: UInt16, end: UInt16, zone: String = TimeZone.current.identifier, days: Set<Day> = Set(Day.allCases),
        level: NotifyLevel = .off
    ) {
        self.start = start
        self.end = end
        self.zone = zone
        self.days = days
        self.level = level
    }

    init(_ native: ThrongFFI.QuietHours) {
        let days = Day.allCases.filter { native.days & $0.bit != 0 }
        self.init(
            start: native.start, end: native.end, zone: native.zone, days: Set(days),
            level: NotifyLevel(native: native.level))
    }

    var native: ThrongFFI.QuietHours {
        let bits: UInt8 = days.reduce(0) { $0 | $1.bit }
        return ThrongFFI.QuietHours(days: bits, start: start, end: end, zone: ianaZone, level: level.rawValue)
    }

    /// The cluster takes only IANA names, but a device's zone can be a bare offset.
    private var ianaZone: String {
        guard ["GMT+", "GMT-", "UTC+", "UTC-"].contains(where: { zone.hasPrefix($0) }),
            let seconds = TimeZone(identifier: zone)?.secondsFromGMT()
        else { return zone }
        let hours = Int((Double(seconds) / 3600 + 0.5).rounded(.down))
        // The `Etc` zones have the opposite sign.
        return Self.fractionalZones[seconds / 60] ?? (hours > 0 ? "Etc/GMT-\(hours)" : "Etc/GMT+\(-hours)")
    }

    /// By offset in minutes, the zones without daylight saving time that are not at a whole hour.
    private static let fractionalZones: [Int: String] = [
        -570: "Pacific/Marquesas", 210: "Asia/Tehran", 270: "Asia/Kabul", 330: "Asia/Kolkata", 345: "Asia/Kathmandu",
        390: "Asia/Yangon", 525: "Australia/Eucla", 570: "Australia/Darwin",
    ]
}

/// The settings that apply globally, in a group or in a channel. Unset and expired ones are `nil`.
public struct NotificationSettings: Hashable, Sendable {
    /// The level at the time of the response, with quiet hours applied.
    public let current: EffectiveLevel
    /// The user's setting for the channel.
    public let channelSetting: NotifySetting?
    /// The user's setting for the group.
    public let groupSetting: NotifySetting?
    /// The user's global level.
    public let globalSetting: NotifySetting?
    /// The channel's default.
    public let channelDefault: NotifyLevel?
    /// The group's default.
    public let groupDefault: NotifyLevel?
    /// The app's default.
    public let appDefault: NotifyLevel?
    /// The user's quiet hours.
    public let quietHours: QuietHours?

    init(_ native: ThrongFFI.NotificationSettings) {
        current = EffectiveLevel(native.current)
        channelSetting = native.channelSetting.map(NotifySetting.init)
        groupSetting = native.groupSetting.map(NotifySetting.init)
        globalSetting = native.globalSetting.map(NotifySetting.init)
        channelDefault = native.channelDefault.map(NotifyLevel.init(native:))
        groupDefault = native.groupDefault.map(NotifyLevel.init(native:))
        appDefault = native.appDefault.map(NotifyLevel.init(native:))
        quietHours = native.quietHours.map(QuietHours.init)
    }
}

/// A registered device, without its secrets.
public struct ListedDevice: Hashable, Sendable {
    /// The device's name.
    public let name: String
    /// The push provider; empty if the device receives no pushes.
    public let provider: String
    /// The last characters of the push token.
    public let tokenHint: String
    /// A BCP 47 language tag; empty if unknown.
    public let language: String
    /// Whether notifications omit the message text.
    public let hidePreviews: Bool
    /// The last registration, to within a day.
    public let seenAt: Date

    init(_ native: ThrongFFI.ListedDevice) {
        name = native.name
        provider = native.provider
        tokenHint = native.tokenHint
        language = native.language
        hidePreviews = native.hidePreviews
        seenAt = Date(unixMilliseconds: native.seenMs)
    }
}
