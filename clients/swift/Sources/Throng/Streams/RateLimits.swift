import Foundation
internal import ThrongFFI

/// A rate limit that delays requests (``Client/rateLimits``) or has refused one (``ThrongError/rateLimit``).
public struct RateLimit: Hashable, Sendable {
    /// The traffic that shares the limit: `app`, `group`, `channel` or `user`.
    public let scope: String
    /// The kind of request that it counts, such as `message`, `slow_mode` or `connection`.
    public let kind: String
    /// When it admits the next request, by this device's clock.
    public let until: Date
    /// The group of the waiting requests; `nil` for the connection cap, and in an error.
    public let group: String?
    /// Their channel, if they have one.
    public let channel: String?

    init(_ native: ThrongFFI.RateLimit) {
        scope = native.scope
        kind = native.kind
        until = Date(unixMilliseconds: native.untilMs)
        group = native.group
        channel = native.channel
    }
}

/// Successive lists of the limits that requests are waiting for. Iteration ends when the client closes, or when its task
/// is cancelled.
public struct RateLimits: AsyncSequence, Sendable {
    let native: ThrongFFI.Client

    /// Starts with the current list.
    public func makeAsyncIterator() -> Iterator { Iterator(native: native) }

    /// An iterator over the lists.
    public struct Iterator: AsyncIteratorProtocol {
        let native: ThrongFFI.Client
        var last: [ThrongFFI.RateLimit]?

        /// Waits for the next list.
        public mutating func next() async -> [RateLimit]? {
            let limits = try? await cancellable { [native, last] in await native.rateLimits(last: last) }
            guard let limits else { return nil }
            last = limits
            return limits.map(RateLimit.init)
        }
    }
}
