// A bot that prints a channel and answers when it is mentioned: `swift run bot CLUSTER_JSON TOKEN GROUP CHANNEL`.
import Foundation
import Throng

/// The fields of `cluster.json` that a client needs.
struct Cluster: Decodable {
    let edges: [String]
    /// The fallback for networks that block UDP.
    let webSockets: [String]?
    let caCert: String
}

struct Bot {
    let client: Client
    let group: String
    let channel: String

    func run() async throws {
        try await client.join(group)
        let signals = client.signals()
        let subscription = try await client.subscribe(group: group, channel: channel)
        guard let me = client.user else { return }
        log("listening as \(me)")

        let typing = Task {
            for await signal in signals where signal.isTyping && signal.sender != me {
                log("\(await name(of: signal.sender)) is typing")
            }
        }
        defer { typing.cancel() }

        for try await event in subscription {
            switch event {
            case .entry(let entry) where entry.entryKind == .message && !entry.isGone:
                // A system message has the app's name, which a user may have too.
                if entry.isSystem {
                    log("System: \(entry.text)")
                    continue
                }
                log("\(await name(of: entry.sender)): \(entry.text)")
                if entry.sender != me && entry.mentions.users.contains(me) { await answer(entry) }
            case .entry:
                break
            case .gap(let gap):
                log("skipped the entries \(gap.after.seq + 1) to \(gap.upTo.seq)")
            }
        }
    }

    func answer(_ message: Entry) async {
        do {
            try await client.addReaction("👍", to: message.place, group: group, channel: channel)
            try await client.typing(group: group, channel: channel)
            try await client.send(
                "Hello, \(await name(of: message.sender))!", group: group, channel: channel,
                quote: Quote(message.place), mentions: Mentions(users: [message.sender]))
        } catch {
            // For example, the message was recalled meanwhile or the bot is muted.
            log("cannot answer: \(error.localizedDescription)")
        }
    }

    /// The display name, or else the user name. The SDK caches profiles.
    func name(of user: String) async -> String {
        guard let name = try? await client.profile(user: user)?.displayName, !name.isEmpty else { return user }
        return name
    }
}

/// Prints a line, unbuffered. Control characters in user text must not reach the terminal.
func log(_ line: String, to output: FileHandle = .standardOutput) {
    let safe = line.unicodeScalars.map { $0.properties.generalCategory == .control ? " " : String($0) }
    output.write(Data((safe.joined() + "\n").utf8))
}

let arguments = CommandLine.arguments
guard arguments.count == 5 else {
    log("usage: bot CLUSTER_JSON TOKEN GROUP CHANNEL", to: .standardError)
    exit(2)
}
do {
    let decoder = JSONDecoder()
    decoder.keyDecodingStrategy = .convertFromSnakeCase
    let cluster = try decoder.decode(Cluster.self, from: Data(contentsOf: URL(fileURLWithPath: arguments[1])))
    let edges = cluster.edges + (cluster.webSockets ?? [])
    let client = try Client(edges: edges, ca: URL(fileURLWithPath: cluster.caCert)) { arguments[2] }
    try await Bot(client: client, group: arguments[3], channel: arguments[4]).run()
} catch {
    log(error.localizedDescription, to: .standardError)
    exit(1)
}
