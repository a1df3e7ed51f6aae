import Foundation
import ThrongFFI

/// A subscription: a channel's entries in order, without gaps or duplicates, for one consumer at a time. Iteration ends when the user loses
/// access to the channel; `ended` then returns the reason.
public final class Entries: AsyncSequence, @unchecked Sendable {
    public typealias Element = Entry

    private let native: ThrongFFI.Entries
    private let given: @Sendable (Place) -> Void
    private let lock = NSLock()
    /// The number of the last event that was handed over.
    private var received: UInt64 = 0

    init(native: ThrongFFI.Entries, given: @escaping @Sendable (Place) -> Void) {
        self.native = native
        self.given = given
    }

    /// The start position: every later entry is delivered.
    public var start: Place { native.start() }

    /// The reason why the cluster ended the subscription.
    public func ended() async -> String? { await native.ended() }

    /// Unsubscribes and ends the iteration.
    public func end() async { await native.end() }

    public func makeAsyncIterator() -> Iterator { Iterator(entries: self) }

    fileprivate func next() async -> Entry? {
        while !Task.isCancelled, let next = await native.next(received: lock.withLock { received }) {
            lock.withLock { received = next.number }
            if case let .delivery(entry) = next.event {
                given(entry.place)
                return entry
            }
        }
        return nil
    }

    public struct Iterator: AsyncIteratorProtocol {
        let entries: Entries

        public mutating func next() async -> Entry? { await entries.next() }
    }
}

/// A live view of a channel, for a UI.
public final class Chat: Sendable {
    private let native: ThrongFFI.Chat

    init(native: ThrongFFI.Chat) {
        self.native = native
    }

    /// The rows to display: first from the local store, then a full snapshot after each change. Cancelling the iterating task closes the
    /// view. Throws when updates end for another reason, such as a kick.
    public var rows: Rows { Rows(native: native) }

    /// Loads the messages before a sequence number, newest first. Call it when the user scrolls to a `notLoaded` row.
    public func load(before: UInt64) async throws {
        try await translated { try await native.load(anchor: before, after: false) }
    }

    /// Hides a message for this user, permanently and on all devices.
    public func hide(_ message: Place) async throws {
        try await translated { try await native.hide(target: message) }
    }
}

/// Successive snapshots of a chat view.
public struct Rows: AsyncSequence, Sendable {
    public typealias Element = [Row]

    let native: ThrongFFI.Chat

    public func makeAsyncIterator() -> Iterator { Iterator(native: native) }

    public struct Iterator: AsyncIteratorProtocol {
        let native: ThrongFFI.Chat
        var version: UInt64?

        init(native: ThrongFFI.Chat) {
            self.native = native
        }

        public mutating func next() async throws -> [Row]? {
            do {
                if let version {
                    try await withTaskCancellationHandler {
                        try await translated { [native] in try await native.changed(version: version) }
                    } onCancel: { [native] in
                        native.end()
                    }
                }
                let shown = try translated { try native.shown() }
                version = shown.version
                return shown.rows
            } catch where Task.isCancelled {
                return nil
            }
        }
    }
}

/// Successive snapshots of the user's channel list.
public struct ChannelLists: AsyncSequence, Sendable {
    public typealias Element = [ListedChannel]

    let native: ThrongFFI.Channels

    public func makeAsyncIterator() -> Iterator { Iterator(native: native) }

    public struct Iterator: AsyncIteratorProtocol {
        let native: ThrongFFI.Channels
        var isFirst = true

        init(native: ThrongFFI.Channels) {
            self.native = native
        }

        public mutating func next() async throws -> [ListedChannel]? {
            if !isFirst {
                do {
                    try await withTaskCancellationHandler {
                        try await translated { [native] in try await native.changed() }
                    } onCancel: { [native] in
                        native.end()
                    }
                } catch where Task.isCancelled {
                    return nil
                }
            }
            isFirst = false
            return native.rows()
        }
    }
}

/// Successive states of a session.
public struct States: AsyncSequence, Sendable {
    public typealias Element = SessionState

    let native: ThrongFFI.Client

    public func makeAsyncIterator() -> Iterator { Iterator(native: native) }

    public struct Iterator: AsyncIteratorProtocol {
        let native: ThrongFFI.Client
        var last: SessionState?

        init(native: ThrongFFI.Client) {
            self.native = native
        }

        public mutating func next() async -> SessionState? {
            if case .closed = last { return nil }
            last = await native.state(last: last)
            return last
        }
    }
}
