import Foundation
import Throng

let (edges, ca, token) = (CommandLine.arguments[1], CommandLine.arguments[2], CommandLine.arguments[3])
let client = try Client(edges: edges.components(separatedBy: ","), ca: URL(fileURLWithPath: ca)) { token }
try await client.createGroup("lobby")
try await client.createChannel(group: "lobby", channel: "general")
let subscription = try await client.subscribe(group: "lobby", channel: "general")
let ack = try await client.send("hello", group: "lobby", channel: "general")  // returns once a quorum has it on disk
for try await case .entry(let entry) in subscription {
    print(entry.place.seq, entry.sender, entry.text)
    if entry.place == ack.place { break }
}
await client.close()
