import Foundation
internal import ThrongFFI

/// The published summary of a message's replies.
public struct ThreadSummary: Hashable, Sendable {
    /// The number of replies.
    public let count: UInt64
    /// The sequence number of the last reply.
    public let last: UInt64
    /// The time of the last reply.
    public let lastAt: Date
}

/// The threads that the user follows or has an unread mention in.
public struct ThreadList: Hashable, Sendable {
    /// The threads, latest reply first.
    public let threads: [UserThread]

    /// The number of unread replies in all threads.
    public var unread: UInt64 { threads.reduce(0) { $0 + $1.unread } }
    /// The number of unread mentions in all threads.
    public var mentions: UInt64 { threads.reduce(0) { $0 + $1.mentions } }
    /// The threads' share of the number for the app's icon. Add it to that of the channels.
    public var badge: UInt64 { threads.reduce(0) { $0 + $1.badge } }
}

/// A row of a ``ThreadList``.
public struct UserThread: Hashable, Sendable {
    /// The group of the channel.
    public let group: String
    /// The channel's name.
    public let channel: String
    /// The root, which may have been removed.
    public let root: Position
    /// Whether the user follows the thread.
    public let isFollowing: Bool
    /// The sequence number of the last reply.
    public let lastReply: UInt64
    /// The time of the last reply.
    public let lastReplyAt: Date
    /// The sequence number of the oldest unread reply, if there is one.
    public let firstUnread: UInt64?
    /// The number of unread replies.
    public let unread: UInt64
    /// The number of unread replies that mention the user and are only in the thread.
    public let mentions: UInt64
    /// The thread's share of ``ThreadList/badge``.
    public let badge: UInt64

    init(_ native: ThrongFFI.UserThread) {
        group = native.group
        channel = native.channel
        root = Position(native.root)
        isFollowing = native.following
        lastReply = native.lastReply
        lastReplyAt = Date(unixMilliseconds: native.lastReplyMs)
        firstUnread = native.firstUnread
        unread = native.unread
        mentions = native.mentions
        badge = native.badge
    }
}

/// A page of replies or of threads.
public struct IndexedPage: Hashable, Sendable {
    /// The replies, or the roots.
    public let messages: [Entry]
    /// The `before` or `after` of the next page; `nil` on the last.
    public let next: UInt64?

    init(_ reply: Reply) throws {
        guard case .foundIndexed(let entries, let anchor) = reply else { throw ThrongError.unexpected }
        messages = entries.map(Entry.init)
        next = anchor
    }
}

/// The settings for read receipts.
public struct ReceiptSharing: Hashable, Sendable {
    /// Whether the app has turned them on.
    public let isEnabled: Bool
    /// Whether the user gives and sees them.
    public let isSharing: Bool

    init(_ reply: Reply) throws {
        guard case .foundSharing(let enabled, let sharing) = reply else { throw ThrongError.unexpected }
        isEnabled = enabled
        isSharing = sharing
    }
}
