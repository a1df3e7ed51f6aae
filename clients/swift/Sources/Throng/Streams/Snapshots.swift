/// Successive snapshots of a live view: the current one at once, then one after each change.
///
/// A slow consumer skips intermediate snapshots. Cancelling the iterating task closes the view. Iteration throws when
/// updates end for another reason, such as a kick or a closed client.
public struct Snapshots<Element: Sendable>: AsyncSequence, Sendable {
    /// The version is 0 if the library compares the snapshots themselves.
    typealias Versioned = (version: UInt64, snapshot: Element)

    /// Waits for a snapshot that differs from the given one, if there is one.
    let next: @Sendable (Versioned?) async throws -> Versioned
    /// Closes the view, which fails a pending `next`.
    let end: @Sendable () -> Void

    /// Starts with the current snapshot.
    public func makeAsyncIterator() -> Iterator { Iterator(view: self) }

    /// An iterator over the snapshots.
    public struct Iterator: AsyncIteratorProtocol {
        let view: Snapshots
        var last: Versioned?

        /// Waits for the next snapshot.
        public mutating func next() async throws -> Element? {
            do {
                try Task.checkCancellation()
                let next = try await cancellable { [view, last] in try await view.next(last) }
                last = next
                return next.snapshot
            } catch is CancellationError {
                view.end()
                return nil
            }
        }
    }
}
