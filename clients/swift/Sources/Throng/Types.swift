import Foundation
import ThrongFFI

/// Confirms that a message is durably stored.
public typealias Ack = ThrongFFI.Ack
/// An entry of a channel: a message, or a change to one.
public typealias Entry = ThrongFFI.Entry
/// A row of the user's channel list.
public typealias ListedChannel = ThrongFFI.Listed
/// A page of a channel's entries, in ascending order.
public typealias Page = ThrongFFI.Page
/// A position in a channel's log, which identifies an entry.
public typealias Place = ThrongFFI.Place
/// One row of a chat view.
public typealias Row = ThrongFFI.Row
/// The state of a session.
public typealias SessionState = ThrongFFI.SessionState
/// The start position of a subscription.
public typealias Start = ThrongFFI.Start

extension ThrongFFI.Entry {
    /// The body decoded as UTF-8.
    public var text: String { String(decoding: body, as: UTF8.self) }

    /// The server's timestamp of the entry.
    public var storedAt: Date { Date(timeIntervalSince1970: Double(tsMs) / 1000) }
}

/// An unacknowledged message from an earlier run.
public struct UnsentMessage: Sendable {
    private let native: ThrongFFI.Unsent

    init(_ native: ThrongFFI.Unsent) {
        self.native = native
    }

    public var group: String { native.group() }
    public var channel: String { native.channel() }
    public var body: Data { native.body() }

    /// Waits for the ack.
    public func stored() async throws -> Ack {
        try await translated { try await native.stored() }
    }
}

/// A failed operation.
public struct ThrongError: LocalizedError, Sendable {
    /// A human-readable description.
    public let message: String
    /// The protocol's error code, such as `not_member`.
    public let code: String?
    /// Whether a retry may succeed.
    public let isTemporary: Bool
    /// Whether the operation may have taken effect despite the error.
    public let outcomeUnknown: Bool

    public var errorDescription: String? { message }

    static let unexpected = ThrongError(
        message: "unexpected response type", code: nil, isTemporary: false, outcomeUnknown: false)

    init(message: String, code: String?, isTemporary: Bool, outcomeUnknown: Bool) {
        self.message = message
        self.code = code
        self.isTemporary = isTemporary
        self.outcomeUnknown = outcomeUnknown
    }

    init(_ failure: Failure) {
        switch failure {
        case let .Refused(code, isTemporary, outcomeUnknown, detail):
            self.init(message: detail, code: code, isTemporary: isTemporary, outcomeUnknown: outcomeUnknown)
        case let .Closed(code, detail):
            self.init(message: detail, code: code, isTemporary: false, outcomeUnknown: false)
        case let .Wrong(detail):
            self.init(message: detail, code: nil, isTemporary: false, outcomeUnknown: false)
        }
    }
}

/// Makes what the library throws an error for applications.
func translated<T>(_ call: () throws -> T) throws -> T {
    do { return try call() } catch let failure as Failure { throw ThrongError(failure) }
}

/// The same for what is waited for.
func translated<T: Sendable>(_ call: @Sendable () async throws -> T) async throws -> T {
    do { return try await call() } catch let failure as Failure { throw ThrongError(failure) }
}
