import Foundation
internal import ThrongFFI

/// The severity of a log record.
public enum LogLevel: String, CaseIterable, Sendable {
    /// A failure that may have lost local data.
    case error
    /// A failure that the client works around.
    case warning
    /// A change of the connection.
    case info
    /// A detail for troubleshooting.
    case debug

    fileprivate var native: ThrongFFI.LogLevel {
        switch self {
        case .error: .error
        case .warning: .warning
        case .info: .info
        case .debug: .debug
        }
    }
}

/// A log line. It contains neither tokens nor message texts.
public struct LogRecord: Hashable, Sendable {
    /// The severity.
    public let level: LogLevel
    /// The module that has written it.
    public let target: String
    /// The text, followed by fields as `name=value`.
    public let message: String
}

/// Passes the log records of all clients, from `level` up, to `handler`; `nil` turns logging off.
///
/// The handler runs on a thread of its own. If it is slow, records are dropped and no client waits.
public func setLogHandler(level: LogLevel = .info, _ handler: (@Sendable (LogRecord) -> Void)?) {
    logHandler.withLock {
        $0 = handler
        setLogLevel(level: handler == nil ? nil : level.native)
    }
}

/// The first use starts the thread.
private let logHandler: Locked<(@Sendable (LogRecord) -> Void)?> = {
    let handler = Locked<(@Sendable (LogRecord) -> Void)?>(nil)
    Thread.detachNewThread {
        while true {
            let record = nextLog()
            let level = LogLevel.allCases.first { $0.native == record.level } ?? .debug
            let current: (@Sendable (LogRecord) -> Void)? = handler.withLock { $0 }
            let line = LogRecord(level: level, target: record.target, message: record.message)
            #if canImport(ObjectiveC)
                autoreleasepool { _ = current?(line) }
            #else
                current?(line)
            #endif
        }
    }
    return handler
}()
