internal import ThrongFFI

/// A live view of a channel, for a UI. Edits, recalls and reactions are applied to its messages.
public final class Chat: Sendable {
    private let native: ThrongFFI.Chat
    /// The skipped messages in the gaps of the newest snapshot, by the sequence number after the gap.
    private let skips = Locked<[UInt64: UInt64]>([:])

    init(_ native: ThrongFFI.Chat) {
        self.native = native
    }

    /// The rows to display, oldest first: first from the local store, then a full snapshot after each change.
    /// Cancelling the iterating task closes the view.
    public var rows: Snapshots<[Row]> {
        Snapshots { [native, skips] last in
            let view = try await native.next(version: last?.version)
            skips.withLock { skips in
                skips.removeAll()
                for case .gap(_, let before, let skipped) in view.rows { skips[before] = skipped }
            }
            return (view.version, view.rows.map(Row.init))
        } end: { [native] in
            native.end()
        }
    }

    /// The rows with stable ids, followed by the pending messages, for `ForEach`. Only changed rows are converted.
    /// Cancelling the iterating task closes the view.
    public var items: Snapshots<[ChatItem]> {
        diffSequence { (last: [ChatItem]?, splices: [ChatSplice]) -> [ChatItem] in
            splices.reduce(into: last ?? []) { $0.replaceSubrange($1.range, with: $1.inserted) }
        }
    }

    /// The changes to ``items``, starting from an empty list. Apply the splices of each element in order. A slow
    /// consumer gets several changes as one. Cancelling the iterating task closes the view.
    public var diffs: Snapshots<[ChatSplice]> {
        diffSequence { (_: [ChatSplice]?, splices: [ChatSplice]) -> [ChatSplice] in splices }
    }

    private func diffSequence<T: Sendable>(_ fold: @escaping @Sendable (T?, [ChatSplice]) -> T) -> Snapshots<T> {
        Snapshots<T>(perIterator: { [native] in
            let reader = native.reader(pending: true)
            return Snapshots<T>.Reader { last in
                let diff = try await reader.next(applied: last?.version ?? 0)
                return (diff.number, fold(last?.snapshot, diff.splices.map { ChatSplice($0) }))
            } end: {
                native.end()
            }
        })
    }

    /// Keeps the window around a visible message while the user is scrolled up; `nil` follows the newest.
    public func setWindowAnchor(_ seq: UInt64?) { native.setWindowAnchor(seq: seq) }

    /// The channel's typists and viewers, at once and after each change. Cancelling the iterating task closes the view.
    public var audience: Snapshots<Audience> {
        Snapshots { [native] last in
            (0, Audience(try await native.audience(last: last?.snapshot.native)))
        } end: { [native] in
            native.end()
        }
    }

    /// The approximate number of messages that the edge has skipped in a `notLoaded` row of the newest ``rows``,
    /// for a label such as "120 messages skipped".
    public func skipped(before: UInt64) -> UInt64 { skips.withLock { $0[before] ?? 0 } }

    /// Loads older messages. Call it with the `before` of a `notLoaded` row when the user scrolls up to it.
    public func loadOlder(before: UInt64) async throws {
        try await cancellable { [native] in try await native.load(anchor: before, after: false) }
    }

    /// Loads newer messages. Call it with the `after` of a `notLoaded` row when the user scrolls down to it.
    public func loadNewer(after: UInt64) async throws {
        try await cancellable { [native] in try await native.load(anchor: after, after: true) }
    }

    /// Hides a message for this user, permanently and on all devices.
    public func hide(_ message: Position) async throws {
        try await cancellable { [native] in try await native.hide(target: message.native) }
    }
}

/// One row of a chat view.
public enum Row: Hashable, Sendable {
    /// A message in its current state.
    case message(entry: Entry)
    /// A range between two sequence numbers that may contain messages; `after` is 0 at the start of the log.
    case notLoaded(after: UInt64, before: UInt64)

    init(_ native: ChatRow) {
        switch native {
        case .loaded(let entry): self = .message(entry: Entry(entry))
        case .gap(let after, let before, _): self = .notLoaded(after: after, before: before)
        }
    }
}
