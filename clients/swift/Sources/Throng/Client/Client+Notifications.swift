import Foundation
internal import ThrongFFI

// Notification settings, devices and activity. Writes are queued on the caller's actor, so the last call wins.
extension Client {
    /// Reads the settings that apply in a channel, in a group or, without either, globally.
    public func notifications(group: String? = nil, channel: String? = nil) async throws -> NotificationSettings {
        let reply = try await submit(.notify(group: group, channel: channel, command: .read))
        guard case .foundNotifications(let settings) = reply else { throw ThrongError.unexpected }
        return NotificationSettings(settings)
    }

    /// Sets the user's level for a channel, a group or, without either, globally; `nil` removes the setting.
    ///
    /// `until` is compared with the cluster's clock. A global level only lowers other levels.
    public func setNotifications(
        _ level: NotifyLevel?, group: String? = nil, channel: String? = nil, until: Date? = nil,
        isolation: isolated (any Actor)? = #isolation
    ) async throws {
        let command = try NotifyCommand.setLevel(level: level?.rawValue, untilMs: until?.unixMilliseconds(of: "until"))
        try await submit(.notify(group: group, channel: channel, command: command))
    }

    /// Sets the user's level for a number of seconds, even if the device's clock is wrong.
    public func setNotifications(
        _ level: NotifyLevel, group: String? = nil, channel: String? = nil, for duration: TimeInterval,
        isolation: isolated (any Actor)? = #isolation
    ) async throws {
        let durationMs = try milliseconds(duration, of: "for")
        let command = NotifyCommand.setLevelFor(level: level.rawValue, durationMs: durationMs)
        try await submit(.notify(group: group, channel: channel, command: command))
    }

    /// Sets or removes the level for members without a setting of their own. Needs the permission `manage`.
    public func setDefaultNotifications(
        _ level: NotifyLevel?, group: String, channel: String? = nil, isolation: isolated (any Actor)? = #isolation
    ) async throws {
        try await submit(.notify(group: group, channel: channel, command: .setDefault(level: level?.rawValue)))
    }

    /// Sets or removes the user's quiet hours. They affect neither the channel list nor the badge count.
    public func setQuietHours(_ hours: QuietHours?, isolation: isolated (any Actor)? = #isolation) async throws {
        try await submit(.setQuietHours(hours: hours?.native))
    }

    /// Fetches the number for the app's icon: the sum of ``ListedChannel/badge`` over the channel list.
    public func badge() async throws -> UInt64 {
        try await currentChannels().reduce(0) { $0 + $1.badge }
    }

    /// Registers this installation under its `device` name, which must not be the default. Call it on every start.
    ///
    /// - Parameters:
    ///   - provider: The push provider, such as `apns`; empty if the device receives no pushes.
    ///   - token: The push token, which any other device loses. For APNs, in hexadecimal.
    ///   - language: A BCP 47 tag.
    ///   - hidePreviews: Whether notifications omit the message text.
    ///   - p256dh: The public key that encrypts pushes (RFC 8291); required for the provider `webpush`.
    ///   - auth: Its authentication secret.
    ///   - threadBadge: Whether the badge in pushes counts a thread's replies until the thread is read.
    ///   - isolation: The caller's actor.
    public func registerDevice(
        provider: String = "", token: String = "", language: String = "", hidePreviews: Bool = false,
        p256dh: Data = Data(), auth: Data = Data(), threadBadge: Bool = false,
        isolation: isolated (any Actor)? = #isolation
    ) async throws {
        let registration = Registration(
            provider: provider, token: token, p256dh: p256dh, auth: auth, language: language,
            hidePreviews: hidePreviews, threadBadge: threadBadge)
        try await submit(.registerDevice(registration: registration))
    }

    /// Registers this installation with the `deviceToken` that APNs has given to the app's delegate.
    public func registerDevice(
        provider: String = "apns", deviceToken: Data, language: String = "", hidePreviews: Bool = false,
        threadBadge: Bool = false, isolation: isolated (any Actor)? = #isolation
    ) async throws {
        let token = deviceToken.map { String(format: "%02x", $0) }.joined()
        try await registerDevice(
            provider: provider, token: token, language: language, hidePreviews: hidePreviews, threadBadge: threadBadge)
    }

    /// Finds the shown notifications whose message is read, hidden, removed or inaccessible, and the badge count.
    ///
    /// Call it on every start, with at most 300. A test notification is never obsolete. It throws if the state of any
    /// is unknown.
    public func reviewNotifications(_ shown: [Push]) async throws -> NotificationReview {
        let pushes = shown.filter { $0.message != nil }
        let messages = pushes.compactMap(\.message).map {
            ShownMessage(group: $0.group, channel: $0.channel, place: $0.place.native)
        }
        let reply = try await submit(.reviewNotifications(shown: messages))
        guard case .reviewed(let obsolete, let badge) = reply else { throw ThrongError.unexpected }
        return NotificationReview(obsolete: obsolete.map { pushes[Int($0)] }, badge: badge)
    }

    /// Lists the user's registered devices, ordered by name.
    public func devices() async throws -> [ListedDevice] {
        guard case .foundDevices(let devices) = try await submit(.devices) else { throw ThrongError.unexpected }
        return devices.map(ListedDevice.init)
    }

    /// Removes a device of the user. Idempotent. The device's sessions stay open.
    public func removeDevice(_ name: String, isolation: isolated (any Actor)? = #isolation) async throws {
        try await submit(.removeDevice(name: name))
    }

    /// Removes this device's registration, closes the session and erases the store. An error leaves it open.
    public func signOut(isolation: isolated (any Actor)? = #isolation) async throws {
        try await submit(.unregister)
        try await close(then: .clearStore)
    }

    /// Reports user input, which lapses after 60 seconds, or that the user has left. Only changes are sent.
    public func setActive(_ active: Bool = true) {
        _ = native.submit(command: .setActive(active: active))
    }
}
