internal import ThrongFFI

/// A row of ``Chat/items``.
public struct ChatItem: Identifiable, Hashable, Sendable {
    /// The kinds of rows.
    public enum Content: Hashable, Sendable {
        /// A message in its current state.
        case message(Entry)
        /// A range between two sequence numbers to load when it is visible. The edge has `skipped` about this many.
        case gap(after: UInt64, before: UInt64, skipped: UInt64)
        /// A message of the outbox.
        case pending(PendingMessage)
    }

    /// Unique in the list, and stable: a pending message passes its id on to its entry.
    public let id: String
    /// The row's data.
    public let content: Content

    /// Creates an item for a preview or a test.
    public init(id: String, content: Content) {
        (self.id, self.content) = (id, content)
    }

    init(_ native: KeyedRow) {
        id = native.key
        switch native.content {
        case .message(let entry): content = .message(Entry(entry))
        case .gap(let after, let before, let skipped): content = .gap(after: after, before: before, skipped: skipped)
        case .pending(let message): content = .pending(PendingMessage(message))
        }
    }
}

/// A change to the items of a chat: `items.replaceSubrange(splice.range, with: splice.inserted)`.
public struct ChatSplice: Hashable, Sendable {
    /// The index of the first affected item.
    public let index: Int
    /// The number of items that are removed there.
    public let removed: Int
    /// The items that replace them.
    public let inserted: [ChatItem]

    /// The indices of the removed items.
    public var range: Range<Int> { index..<index + removed }

    init(_ native: RowSplice) {
        (index, removed) = (Int(native.index), Int(native.removed))
        inserted = native.inserted.map { ChatItem($0) }
    }
}
