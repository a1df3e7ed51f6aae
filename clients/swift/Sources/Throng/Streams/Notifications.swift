internal import ThrongFFI

/// Events of a session, for one consumer at a time. Iteration ends when its task is cancelled or the client closes.
public struct Notifications<Element: Sendable>: AsyncSequence, Sendable {
    private let native: Notices
    private let convert: @Sendable (StreamEvent) -> Element?
    /// The number of the last event that was handed over.
    private let received = Locked<UInt64>(0)

    init(_ native: Notices, convert: @escaping @Sendable (StreamEvent) -> Element?) {
        self.native = native
        self.convert = convert
    }

    /// Continues after the last event that any iterator has returned.
    public func makeAsyncIterator() -> Iterator { Iterator(source: self) }

    /// An iterator over the events.
    public struct Iterator: AsyncIteratorProtocol {
        let source: Notifications

        /// Waits for the next event.
        public mutating func next() async -> Element? {
            let (native, last) = (source.native, source.received.withLock { $0 })
            let next = try? await cancellable { try await native.receive(received: last) }
            guard let next, !Task.isCancelled else {
                native.end()
                return nil
            }
            source.received.withLock { $0 = next.number }
            return source.convert(next.event)
        }
    }
}
