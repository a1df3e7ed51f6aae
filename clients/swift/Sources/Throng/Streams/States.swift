internal import ThrongFFI

/// The state of a session.
public enum SessionState: Hashable, Sendable {
    /// Requests are queued while the client connects. `why` describes the last failed attempt.
    case waiting(why: String?)
    /// The session is open and healthy.
    case open
    /// The client is closed permanently. `code` is as in ``ThrongError/code``.
    case closed(code: String?, why: String)

    init(_ native: ThrongFFI.SessionState) {
        switch native {
        case .waiting(let why): self = .waiting(why: why)
        case .open: self = .open
        case .closed(let code, let why): self = .closed(code: code, why: why)
        }
    }
}

/// The protocol of a connection to an edge.
public enum Transport: String, Hashable, Sendable {
    /// QUIC, over UDP.
    case quic
    /// WebSocket, over TCP: the fallback for networks that block UDP.
    case webSocket = "websocket"

    init(_ native: ThrongFFI.Transport) {
        switch native {
        case .quic: self = .quic
        case .webSocket: self = .webSocket
        }
    }
}

/// Successive states of a session. Iteration ends after `closed`, or when its task is cancelled.
public struct States: AsyncSequence, Sendable {
    let native: ThrongFFI.Client

    /// Starts with the current state.
    public func makeAsyncIterator() -> Iterator { Iterator(native: native) }

    /// An iterator over the states.
    public struct Iterator: AsyncIteratorProtocol {
        let native: ThrongFFI.Client
        var last: ThrongFFI.SessionState?

        /// Waits for the next state.
        public mutating func next() async -> SessionState? {
            if case .closed = last { return nil }
            let state = try? await cancellable { [native, last] in await native.state(last: last) }
            guard let state else { return nil }
            last = state
            return SessionState(state)
        }
    }
}
