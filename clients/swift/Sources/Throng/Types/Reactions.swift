/// A reaction with its published number of reactors.
public struct ReactionCount: Hashable, Sendable {
    /// An emoji, or a name that the app defines.
    public let reaction: String
    /// The number of reactors.
    public let count: UInt64
}

/// A reaction as a chat view displays it.
public struct ShownReaction: Hashable, Sendable {
    /// An emoji, or a name that the app defines.
    public let reaction: String
    /// The number of reactors.
    public let count: UInt64
    /// Whether the user has added it.
    public let isOwn: Bool
}

/// A page of the users who have added a reaction.
public struct ReactorPage: Hashable, Sendable {
    /// The user names.
    public let users: [String]
    /// The cursor of the next page; `nil` on the last.
    public let next: UInt64?
    /// The number of all reactors.
    public let count: UInt64
}
