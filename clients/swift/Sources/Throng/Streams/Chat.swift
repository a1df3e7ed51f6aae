internal import ThrongFFI

/// A live view of a channel, for a UI. Edits, recalls and reactions are applied to its messages.
public final class Chat: Sendable {
    private let native: ThrongFFI.Chat

    init(_ native: ThrongFFI.Chat) {
        self.native = native
    }

    /// The rows to display, oldest first: first from the local store, then a full snapshot after each change.
    /// Cancelling the iterating task closes the view.
    public var rows: Snapshots<[Row]> {
        Snapshots { [native] version in
            let view = try await native.next(version: version)
            return (view.version, view.rows.map(Row.init))
        } end: { [native] in
            native.end()
        }
    }

    /// Loads older messages. Call it with the `before` of a `notLoaded` row when the user scrolls up to it.
    public func loadOlder(before: UInt64) async throws {
        try await cancellable { [native] in try await native.load(anchor: before, after: false) }
    }

    /// Loads newer messages. Call it with the `after` of a `notLoaded` row when the user scrolls down to it.
    public func loadNewer(after: UInt64) async throws {
        try await cancellable { [native] in try await native.load(anchor: after, after: true) }
    }

    /// Hides a message for this user, permanently and on all devices.
    public func hide(_ message: Place) async throws {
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
        case .gap(let after, let before): self = .notLoaded(after: after, before: before)
        }
    }
}
