import Foundation
internal import ThrongFFI

// The released methods without argument labels.
extension Client {
    /// The user's visible channels.
    @available(*, deprecated, message: "use channelList()")
    public var channels: ChannelLists { channelList() }

    /// Creates a channel in a group.
    @available(*, deprecated, renamed: "createChannel(group:channel:)")
    public func createChannel(_ group: String, _ channel: String) async throws {
        try await createChannel(group: group, channel: channel)
    }

    /// Sends a message.
    @available(*, deprecated, message: "use send(_:group:channel:)")
    @discardableResult
    public func send(_ group: String, _ channel: String, _ body: Data, id: UInt64? = nil) async throws -> Ack {
        try await send(body, group: group, channel: channel, id: id)
    }

    /// Sends a text message.
    @available(*, deprecated, message: "use send(_:group:channel:)")
    @discardableResult
    public func send(_ group: String, _ channel: String, _ text: String, id: UInt64? = nil) async throws -> Ack {
        try await send(text, group: group, channel: channel, id: id)
    }

    /// Edits a text message.
    @available(*, deprecated, message: "use modify(_:group:channel:to:)")
    @discardableResult
    public func modify(_ group: String, _ channel: String, _ target: Position, to text: String) async throws -> Ack {
        try await modify(target, group: group, channel: channel, to: text)
    }

    /// Recalls a message.
    @available(*, deprecated, message: "use recall(_:group:channel:)")
    @discardableResult
    public func recall(_ group: String, _ channel: String, _ target: Position) async throws -> Ack {
        try await recall(target, group: group, channel: channel)
    }

    /// Deletes another member's message for everyone.
    @available(*, deprecated, message: "use delete(_:group:channel:)")
    @discardableResult
    public func delete(_ group: String, _ channel: String, _ target: Position) async throws -> Ack {
        try await delete(target, group: group, channel: channel)
    }

    /// Sets and removes key-value extensions of a message.
    @available(*, deprecated, message: "use expand(_:group:channel:set:remove:)")
    @discardableResult
    public func expand(
        _ group: String, _ channel: String, _ target: Position, set: [String: String] = [:], remove: [String] = []
    ) async throws -> Ack {
        try await expand(target, group: group, channel: channel, set: set, remove: remove)
    }

    /// Opens a live view of a channel.
    @available(*, deprecated, message: "use chat(group:channel:)")
    public func chat(_ group: String, _ channel: String) throws -> Chat {
        try chat(group: group, channel: channel)
    }

    /// Subscribes to a channel's entries.
    @available(*, deprecated, message: "use subscribe(group:channel:from:), which reports gaps")
    public func subscribe(_ group: String, _ channel: String, from: Start = .head) async throws -> Entries {
        Entries(try await subscribe(group: group, channel: channel, from: from))
    }

    /// Reads entries before or after a sequence number; by default, the newest.
    @available(*, deprecated, message: "use history(group:channel:before:limit:) or its variant with `after`")
    public func history(
        _ group: String, _ channel: String, before: UInt64? = nil, after: UInt64? = nil, limit: UInt32 = 0
    ) async throws -> Page {
        if let after { return try await history(group: group, channel: channel, after: after, limit: limit) }
        return try await history(group: group, channel: channel, before: before, limit: limit)
    }

    /// Advances the user's read position.
    @available(*, deprecated, renamed: "hasRead(group:channel:upTo:)")
    public func hasRead(_ group: String, _ channel: String, _ position: Position) throws {
        try hasRead(group: group, channel: channel, upTo: position)
    }

    /// Pins a channel to the top of the list, or unpins it.
    @available(*, deprecated, message: "use pin(group:channel:pinned:)")
    public func pin(_ group: String, _ channel: String, _ pinned: Bool = true) async throws {
        try await pin(group: group, channel: channel, pinned: pinned)
    }

    /// Saves a draft for all devices.
    @available(*, deprecated, message: "use keepDraft(_:group:channel:)")
    public func keepDraft(_ group: String, _ channel: String, _ text: String) async throws {
        try await keepDraft(text, group: group, channel: channel)
    }

    /// Returns the saved draft.
    @available(*, deprecated, renamed: "draft(group:channel:)")
    public func draft(_ group: String, _ channel: String) async throws -> String {
        try await draft(group: group, channel: channel)
    }

    /// Removes a user from a group.
    @available(*, deprecated, message: "use kick(user:group:)")
    public func kick(_ group: String, _ user: String) async throws {
        try await kick(user: user, group: group)
    }

    /// Mutes a user for a number of seconds; 0 unmutes.
    @available(*, deprecated, message: "use mute(user:group:for:) or unmute(user:group:)")
    public func mute(_ group: String, _ user: String, seconds: UInt64) async throws {
        try await submit(.mute(user: user, durationMs: min(seconds, .max / 1000) * 1000, reason: ""), group)
    }
}

extension Chat {
    /// Loads older messages.
    @available(*, deprecated, renamed: "loadOlder(before:)")
    public func load(before: UInt64) async throws {
        try await loadOlder(before: before)
    }
}

/// The earlier name of ``Position``.
@available(*, deprecated, renamed: "Position")
public typealias Place = Position

/// Successive snapshots of a chat view.
public typealias Rows = Snapshots<[Row]>

/// Successive snapshots of the user's channel list.
public typealias ChannelLists = Snapshots<[ListedChannel]>

/// The entries of a ``Subscription``, as the deprecated `subscribe(_:_:from:)` returns them. Iteration continues past a
/// gap, and ends when the user loses access to the channel.
public final class Entries: AsyncSequence, Sendable {
    private let subscription: Subscription
    private let seen = Locked<(gap: Gap?, ended: String?)>((nil, nil))

    init(_ subscription: Subscription) {
        self.subscription = subscription
    }

    /// The position after which delivery starts.
    public var start: Position { subscription.start }

    /// The most recent range that the iteration has skipped.
    public var lastGap: Gap? { seen.withLock { $0.gap } }

    /// The reason why the cluster ended the subscription.
    public func ended() async -> String? { seen.withLock { $0.ended } }

    /// Unsubscribes and ends the iteration.
    public func end() async { await subscription.end() }

    /// Continues after the last entry that any iterator has returned.
    public func makeAsyncIterator() -> Iterator { Iterator(entries: self) }

    /// An iterator over the entries.
    public struct Iterator: AsyncIteratorProtocol {
        let entries: Entries

        /// Waits for the next entry. Cancellation ends the iteration, but not the subscription.
        public mutating func next() async -> Entry? {
            do {
                while !Task.isCancelled, let event = try await entries.subscription.receive() {
                    switch event {
                    case .entry(let entry): return entry
                    case .gap(let gap): entries.seen.withLock { $0.gap = gap }
                    }
                }
            } catch {
                entries.seen.withLock { $0.ended = (error as? ThrongError)?.message }
            }
            return nil
        }
    }
}
