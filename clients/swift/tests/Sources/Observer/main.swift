// An observer for replays; see docs/develop/replay.md.
import Foundation
import Throng

func variable(_ name: String) -> String {
    guard let value = ProcessInfo.processInfo.environment[name] else { fatalError("\(name) is not set") }
    return value
}

/// Writes a line in one piece, so that a kill cannot tear it.
func report(_ event: [String: Any]) throws {
    FileHandle.standardOutput.write(try JSONSerialization.data(withJSONObject: event) + [UInt8(ascii: "\n")])
}

func observe(_ client: Client, group: String, channel: String) async throws {
    let subscription = try await client.subscribe(group: group, channel: channel, from: .stored)
    try report(["ch": channel, "from_seq": subscription.start.seq])
    // The audit counts a gap as a loss.
    for try await case .entry(let entry) in subscription {
        try report([
            "ch": channel, "seq": entry.place.seq, "client_id_str": String(entry.id), "sender": entry.sender,
            "hash": sha256(entry.body),
        ])
    }
}

let client = try Client(
    edges: variable("THRONG_EDGES").components(separatedBy: ","), ca: URL(fileURLWithPath: variable("THRONG_CA")),
    store: URL(fileURLWithPath: variable("THRONG_STORE")), user: variable("THRONG_USER")
) { variable("THRONG_TOKEN") }
for channel in try JSONDecoder().decode([String].self, from: Data(variable("THRONG_CHANNELS").utf8)) {
    Task.detached {
        do {
            try await observe(client, group: variable("THRONG_GROUP"), channel: channel)
        } catch {
            FileHandle.standardError.write(Data("\(channel): \(error)\n".utf8))
            exit(1)
        }
    }
}
_ = FileHandle.standardInput.readDataToEndOfFile()
await client.close()
