internal import ThrongFFI

/// A user's profile. Fields that are not set are empty. Display them as plain text.
public struct Profile: Hashable, Sendable {
    /// The user name.
    public let user: String
    /// The name to display; not unique.
    public let displayName: String
    /// The HTTP or HTTPS address of a picture.
    public let avatarURL: String
    /// Up to 1 KB of the application's own data.
    public let data: String

    init(_ native: ThrongFFI.Profile) {
        user = native.user
        displayName = native.displayName
        avatarURL = native.avatarUrl
        data = native.data
    }
}

/// The title and topic of a group or channel. Fields that are not set are empty.
public struct Heading: Hashable, Sendable {
    /// The name to display.
    public let title: String
    /// A description, which may have several lines.
    public let topic: String

    init(_ reply: Reply) throws {
        guard case .foundHeading(let native) = reply else { throw ThrongError.unexpected }
        title = native.title
        topic = native.topic
    }
}

/// A notification that cached profiles are stale.
public struct ProfileChange: Hashable, Sendable {
    /// The users whose profiles have changed.
    public let users: [String]
    /// The groups whose own or whose channels' profiles have changed.
    public let groups: [String]
    /// Whether any profile may have changed, as after a reconnect.
    public let all: Bool
}
