// SHA-256 (FIPS 180-4). Linux has no CryptoKit, and swift-crypto would take longer to compile than the whole SDK.
import Foundation

private let primes: [Int] = (2...311).filter { number in (2..<number).allSatisfy { number % $0 != 0 } }
private let initial: [UInt32] = primes.prefix(8).map { fraction(sqrt(Double($0))) }
private let constants: [UInt32] = primes.map { fraction(cbrt(Double($0))) }

/// The first 32 bits of the fractional part.
private func fraction(_ value: Double) -> UInt32 { UInt32((value - value.rounded(.down)) * 0x1p32) }

private func rotate(_ word: UInt32, _ bits: UInt32) -> UInt32 { word >> bits | word << (32 - bits) }

/// The digest in hex.
func sha256(_ data: Data) -> String {
    var bytes = [UInt8](data) + [0x80]
    while bytes.count % 64 != 56 { bytes.append(0) }
    bytes += withUnsafeBytes(of: UInt64(data.count * 8).bigEndian, Array.init)
    let words = bytes.withUnsafeBytes { $0.bindMemory(to: UInt32.self).map(UInt32.init(bigEndian:)) }
    var state = initial
    for start in stride(from: 0, to: words.count, by: 16) {
        state = zip(state, compress(state, block: Array(words[start..<start + 16]))).map(&+)
    }
    return state.map { String(format: "%08x", $0) }.joined()
}

private func compress(_ state: [UInt32], block: [UInt32]) -> [UInt32] {
    var schedule = block
    for index in 16..<64 {
        let (x, y) = (schedule[index - 15], schedule[index - 2])
        let sigma0: UInt32 = rotate(x, 7) ^ rotate(x, 18) ^ (x >> 3)
        let sigma1: UInt32 = rotate(y, 17) ^ rotate(y, 19) ^ (y >> 10)
        schedule.append(schedule[index - 16] &+ sigma0 &+ schedule[index - 7] &+ sigma1)
    }
    var (a, b, c, d, e, f, g, h) = (state[0], state[1], state[2], state[3], state[4], state[5], state[6], state[7])
    for (constant, word) in zip(constants, schedule) {
        let sum0: UInt32 = rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)
        let sum1: UInt32 = rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)
        let choice: UInt32 = (e & f) ^ (~e & g)
        let majority: UInt32 = (a & b) ^ (a & c) ^ (b & c)
        let sum: UInt32 = h &+ sum1 &+ choice &+ constant &+ word
        (a, b, c, d, e, f, g, h) = (sum &+ sum0 &+ majority, a, b, c, d &+ sum, e, f, g)
    }
    return [a, b, c, d, e, f, g, h]
}
