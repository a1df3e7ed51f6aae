import Foundation
import ThrongFFI

/// One user's session. It begins to connect at once, moves to another edge when one is lost, and repeats what has no answer yet.
public final class Client: Sendable {
    private let native: ThrongFFI.Client
    private let given = Given()

    /// - Parameters:
    ///   - edges: all edges, `HOST:PORT`
    ///   - ca: the file of the CA that signed the edges' certificates
    ///   - device: this installation
    ///   - store: a file on this device, one for each user: it keeps messages without an answer, the list of channels and the newest messages
    ///   - user: who the tokens are for; needed for `store`
    ///   - serverName: the name on the edges' certificates, if it is none of `edges`
    ///   - sendFor: for how many seconds a message in the store is tried, also without a network: 30 days
    ///   - token: gets a token; called for each connection
    public init(
        edges: [String],
        ca: URL,
        device: String = "swift",
        store: URL? = nil,
        user: String? = nil,
        serverName: String? = nil,
        sendFor: UInt64 = 30 * 24 * 3600,
        token: @escaping @Sendable () async throws -> String
    ) throws {
        let config = Config(
            edges: edges, ca: ca.path, serverName: serverName, device: device, store: store?.path, user: user,
            sendsWaitS: sendFor)
        native = try translated { try ThrongFFI.Client.start(config: config, tokens: Source(token)) }
    }

    /// How the session stands, and every change of it. It ends after `closed`.
    public var state: States { States(native: native) }

    /// All channels of the user, as people want to see them: at first as the store has them, and then whenever something has changed.
    public var channels: ChannelLists { ChannelLists(native: native.channels()) }

    /// The same as it is now at the cluster: for a push that has woken the app.
    public func currentChannels() async throws -> [ListedChannel] {
        let list = native.channels()
        try await translated { try await list.refresh() }
        return list.rows()
    }

    /// Waits until the session is open. Fails if it never will be.
    public func opened() async throws {
        try await translated { try await native.opened() }
    }

    /// Makes a group. Succeeds again for whoever made it.
    public func createGroup(_ group: String) async throws {
        _ = try await answer(.createGroup(group: group))
    }

    /// Makes a channel of a group.
    public func createChannel(_ group: String, _ channel: String) async throws {
        _ = try await answer(.createChannel(group: group, channel: channel))
    }

    /// Becomes a member of a group.
    public func join(_ group: String) async throws {
        _ = try await answer(.join(group: group))
    }

    /// Is a member of a group no more.
    public func leave(_ group: String) async throws {
        _ = try await answer(.leave(group: group))
    }

    /// Sends a message. When this returns, a majority of the cluster's nodes has it on disk.
    ///
    /// Messages of one channel are stored in the order of the calls. With a store a message is sent also if nobody waits any more. The same id
    /// and body again are stored once.
    @discardableResult
    public func send(_ group: String, _ channel: String, _ body: Data, id: UInt64? = nil) async throws -> Ack {
        try await stored(.send(group: group, channel: channel, body: body, id: id))
    }

    /// Sends a text.
    @discardableResult
    public func send(_ group: String, _ channel: String, _ text: String, id: UInt64? = nil) async throws -> Ack {
        try await send(group, channel, Data(text.utf8), id: id)
    }

    /// Gives a message another text.
    @discardableResult
    public func modify(_ group: String, _ channel: String, _ target: Place, to text: String) async throws -> Ack {
        try await stored(.modify(group: group, channel: channel, target: target, body: Data(text.utf8)))
    }

    /// Takes a message back.
    @discardableResult
    public func recall(_ group: String, _ channel: String, _ target: Place) async throws -> Ack {
        try await stored(.recall(group: group, channel: channel, target: target))
    }

    /// Takes somebody else's message away, for all.
    @discardableResult
    public func delete(_ group: String, _ channel: String, _ target: Place) async throws -> Ack {
        try await stored(.delete(group: group, channel: channel, target: target))
    }

    /// Sets and removes keys of a message, for reactions or pins.
    @discardableResult
    public func expand(
        _ group: String, _ channel: String, _ target: Place, set: [String: String] = [:], remove: [String] = []
    ) async throws -> Ack {
        try await stored(.expand(group: group, channel: channel, target: target, set: set, remove: remove))
    }

    /// Opens a channel for a screen. What the store has of it is there at once, also without a network.
    public func chat(_ group: String, _ channel: String) throws -> Chat {
        Chat(native: try translated { try native.chat(group: group, channel: channel) })
    }

    /// Receives a channel entry by entry, as bots do. When this returns, nothing that comes from then on is missed.
    public func subscribe(_ group: String, _ channel: String, from: Start = .head) async throws -> Entries {
        let entries = try await translated { try await native.subscribe(group: group, channel: channel, start: from) }
        return Entries(native: entries) { [given] place in given.note(group, channel, place) }
    }

    /// Reads entries before or after the number of one; without either, the last ones. A limit of 0 leaves their number to the cluster.
    public func history(
        _ group: String, _ channel: String, before: UInt64? = nil, after: UInt64? = nil, limit: UInt32 = 0
    ) async throws -> Page {
        let request = Request.history(
            group: group, channel: channel, anchor: after ?? before ?? 0, after: after != nil, limit: limit)
        guard case let .read(page) = try await answer(request) else { throw ThrongError.unexpected }
        return page
    }

    /// The groups that the user is in.
    public func groups() async throws -> [String] {
        var all: [String] = []
        while true {
            guard case let .names(names, more) = try await answer(.groups(after: all.last)) else { throw ThrongError.unexpected }
            all += names
            if !more || names.isEmpty { return all }
        }
    }

    /// Takes note that the user has read a channel up to a place; all devices learn of it. Returns at once.
    public func hasRead(_ group: String, _ channel: String, _ place: Place) throws {
        try translated { try native.hasRead(group: group, channel: channel, place: place) }
    }

    /// Puts a channel before others in `channels`, or takes that back.
    public func pin(_ group: String, _ channel: String, _ pinned: Bool = true) async throws {
        _ = try await answer(.pin(group: group, channel: channel, pinned: pinned))
    }

    /// Keeps what the user has begun to write, for all devices; nothing for no draft. Call it when the user pauses.
    public func keepDraft(_ group: String, _ channel: String, _ text: String) async throws {
        _ = try await answer(.keepDraft(group: group, channel: channel, body: Data(text.utf8)))
    }

    /// What the user has begun to write; nothing for no draft.
    public func draft(_ group: String, _ channel: String) async throws -> String {
        guard case let .draft(body) = try await answer(.readDraft(group: group, channel: channel)) else {
            throw ThrongError.unexpected
        }
        return String(decoding: body, as: UTF8.self)
    }

    /// Takes a user out of a group.
    public func kick(_ group: String, _ user: String) async throws {
        _ = try await answer(.kick(group: group, user: user))
    }

    /// Lets a user write nothing for so many seconds; 0 ends it.
    public func mute(_ group: String, _ user: String, seconds: UInt64) async throws {
        _ = try await answer(.mute(group: group, user: user, seconds: seconds))
    }

    /// Messages that an earlier run has left in the store; the client sends them by itself. The first call gets them all.
    public func unsent() -> [UnsentMessage] {
        native.unsent().map(UnsentMessage.init)
    }

    /// Call it when the system says that there is another network: messages flow again within a second.
    public func networkChanged() async throws {
        try await translated { try await native.networkChanged() }
    }

    /// Call it when the app leaves the screen. The edge is told, and the client sends nothing until `foreground`.
    public func background() async {
        await native.background()
    }

    /// Call it when the app is on the screen again, or when a push has come: the client connects at once.
    public func foreground() async throws {
        try await translated { try await native.foreground() }
    }

    /// Ends the session and tells the edge, for half a second at most. The app has done with all entries that it was given.
    public func close() async {
        for (group, channel, place) in given.all() { try? native.hasDone(group: group, channel: channel, place: place) }
        await native.disconnect()
    }

    /// Queues the request before the first suspension: the bindings continue on the global executor, in any order.
    private func answer(_ request: Request) async throws -> Answer {
        let call = native.begin(request: request)
        return try await translated { try await call.answer() }
    }

    private func stored(_ request: Request) async throws -> Ack {
        guard case let .stored(ack) = try await answer(request) else { throw ThrongError.unexpected }
        return ack
    }
}

/// By channel, the last entry that the app was given.
private final class Given: @unchecked Sendable {
    private let lock = NSLock()
    private var places: [String: [String: Place]] = [:]

    func note(_ group: String, _ channel: String, _ place: Place) {
        lock.withLock { places[group, default: [:]][channel] = place }
    }

    func all() -> [(String, String, Place)] {
        lock.withLock { places.flatMap { group, channels in channels.map { (group, $0.key, $0.value) } } }
    }
}

/// Called on a thread that may wait.
private final class Source: Tokens {
    private let fetch: @Sendable () async throws -> String

    init(_ fetch: @escaping @Sendable () async throws -> String) {
        self.fetch = fetch
    }

    func token() throws -> String {
        let (done, result) = (DispatchSemaphore(value: 0), Fetched())
        Task { [fetch] in
            do { result.token = .success(try await fetch()) } catch { result.token = .failure(error) }
            done.signal()
        }
        done.wait()
        do { return try result.token.get() } catch { throw NoToken.Because(detail: error.localizedDescription) }
    }
}

/// Written before the semaphore is signalled, and read after it.
private final class Fetched: @unchecked Sendable {
    var token: Result<String, any Error> = .success("")
}
