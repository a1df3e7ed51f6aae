internal import ThrongFFI

/// The typists and viewers of a channel.
public struct Audience: Hashable, Sendable {
    /// Up to three of the other users who are typing.
    public let typists: [String]
    /// The approximate number of other users who are typing, including `typists`.
    public let typing: UInt32
    /// The approximate number of subscribed sessions; `nil` while offline, and with an older server.
    public let viewers: UInt32?

    init(_ native: ThrongFFI.Audience) {
        typists = native.typists
        typing = native.typing
        viewers = native.viewers
    }

    var native: ThrongFFI.Audience { ThrongFFI.Audience(typists: typists, typing: typing, viewers: viewers) }
}

/// Whether a user has an open session.
public enum OnlineState: String, Hashable, Sendable {
    /// The user has one.
    case online
    /// The user has none.
    case offline
    /// The user is not a member of the group, or the cluster cannot determine the state at present.
    case unknown

    init(_ native: ThrongFFI.OnlineState) {
        switch native {
        case .online: self = .online
        case .offline: self = .offline
        case .unknown: self = .unknown
        }
    }
}
