import Foundation

extension Date {
    init(unixMilliseconds: UInt64) {
        self.init(timeIntervalSince1970: Double(unixMilliseconds) / 1000)
    }

    /// No entry is older than 1970, so earlier dates such as `distantPast` are clamped.
    func unixMilliseconds(of argument: String) throws -> UInt64 {
        try milliseconds(max(timeIntervalSince1970, 0), of: argument)
    }
}

/// Converts seconds without trapping on a negative, infinite or NaN argument.
func milliseconds(_ seconds: TimeInterval, of argument: String) throws -> UInt64 {
    guard seconds >= 0, let whole = UInt64(exactly: (seconds * 1000).rounded()) else {
        throw ThrongError(code: "invalid_field", "`\(argument)` is out of range: \(seconds) s")
    }
    return whole
}
