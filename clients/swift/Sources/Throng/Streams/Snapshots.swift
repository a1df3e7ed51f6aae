/// Successive snapshots of a live view: the current one at once, then one after each change.
///
/// A slow consumer skips intermediate snapshots. Cancelling the iterating task closes the view. Iteration throws when
/// updates end for another reason, such as a kick or a closed client.
public struct Snapshots<Element: Sendable>: AsyncSequence, Sendable {
    /// The version is 0 if the library compares the snapshots themselves.
    typealias Versioned = (version: UInt64, snapshot: Element)

    /// The source of one iterator.
    struct Reader: Sendable {
        /// Waits for a snapshot that differs from the given one, if there is one. `nil` ends the iteration.
        let next: @Sendable (Versioned?) async throws -> Versioned?
        /// Closes the view, which ends a pending `next`.
        let end: @Sendable () -> Void
    }

    private let makeReader: @Sendable () -> Reader

    init(perIterator makeReader: @escaping @Sendable () -> Reader) {
        self.makeReader = makeReader
    }

    init(next: @escaping @Sendable (Versioned?) async throws -> Versioned, end: @escaping @Sendable () -> Void) {
        makeReader = { Reader(next: { try await next($0) }, end: end) }
    }

    /// Starts with the current snapshot.
    public func makeAsyncIterator() -> Iterator { Iterator(view: makeReader()) }

    /// An iterator over the snapshots.
    public struct Iterator: AsyncIteratorProtocol {
        let view: Reader
        var last: Versioned?

        /// Waits for the next snapshot.
        public mutating func next() async throws -> Element? {
            do {
                try Task.checkCancellation()
                let next = try await cancellable { [view, last] in try await view.next(last) }
                last = next ?? last
                return next?.snapshot
            } catch is CancellationError {
                view.end()
                return nil
            }
        }
    }
}
