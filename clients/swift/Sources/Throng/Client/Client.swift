import Foundation
import ThrongFFI

/// One user's session. It starts connecting at once, fails over between edges and retries unacknowledged requests.
public final class Client: Sendable {
    private let native: ThrongFFI.Client
    private let given = Given()

    /// - Parameters:
    ///   - edges: the addresses of all edges, as `HOST:PORT`
    ///   - ca: the certificate file of the CA that signed the edges' certificates
    ///   - device: the name of this installation
    ///   - store: a local database file, one per user, which persists unacknowledged messages, the channel list and the newest messages
    ///   - user: the user that the tokens are issued to; required with `store`
    ///   - serverName: the name on the edges' certificates, if it differs from the hosts in `edges`
    ///   - sendFor: how many seconds a stored message is retried, including time offline; 30 days by default
    ///   - token: fetches a token; called for each connection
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

    /// The session state and its changes. Ends after `closed`.
    public var state: States { States(native: native) }

    /// The user's channel list in display order: first from the store, then a full snapshot after each change.
    public var channels: ChannelLists { ChannelLists(native: native.channels()) }

    /// Fetches the current channel list from the cluster, for example after a push notification has woken the app.
    public func currentChannels() async throws -> [ListedChannel] {
        let list = native.channels()
        try await translated { try await list.refresh() }
        return list.rows()
    }

    /// Waits until the session is open. Throws if it is closed permanently.
    public func opened() async throws {
        try await translated { try await native.opened() }
    }

    /// Creates a group. Idempotent for its creator.
    public func createGroup(_ group: String) async throws {
        _ = try await answer(.createGroup(group: group))
    }

    /// Creates a channel in a group.
    public func createChannel(_ group: String, _ channel: String) async throws {
        _ = try await answer(.createChannel(group: group, channel: channel))
    }

    /// Joins a group.
    public func join(_ group: String) async throws {
        _ = try await answer(.join(group: group))
    }

    /// Leaves a group.
    public func leave(_ group: String) async throws {
        _ = try await answer(.leave(group: group))
    }

    /// Sends a message. Returns once a quorum of replicas has it on disk.
    ///
    /// Messages to one channel are stored in call order. With a store, a message is sent even if the caller stops waiting. `id` is an
    /// idempotency key: the same `id` and body are stored once.
    @discardableResult
    public func send(_ group: String, _ channel: String, _ body: Data, id: UInt64? = nil) async throws -> Ack {
        try await stored(.send(group: group, channel: channel, body: body, id: id))
    }

    /// Sends a text message.
    @discardableResult
    public func send(_ group: String, _ channel: String, _ text: String, id: UInt64? = nil) async throws -> Ack {
        try await send(group, channel, Data(text.utf8), id: id)
    }

    /// Edits a text message.
    @discardableResult
    public func modify(_ group: String, _ channel: String, _ target: Place, to text: String) async throws -> Ack {
        try await stored(.modify(group: group, channel: channel, target: target, body: Data(text.utf8)))
    }

    /// Recalls a message.
    @discardableResult
    public func recall(_ group: String, _ channel: String, _ target: Place) async throws -> Ack {
        try await stored(.recall(group: group, channel: channel, target: target))
    }

    /// Deletes another member's message for everyone.
    @discardableResult
    public func delete(_ group: String, _ channel: String, _ target: Place) async throws -> Ack {
        try await stored(.delete(group: group, channel: channel, target: target))
    }

    /// Sets and removes key-value extensions of a message, such as reactions or pins.
    @discardableResult
    public func expand(
        _ group: String, _ channel: String, _ target: Place, set: [String: String] = [:], remove: [String] = []
    ) async throws -> Ack {
        try await stored(.expand(group: group, channel: channel, target: target, set: set, remove: remove))
    }

    /// Opens a live view of a channel. Messages in the store are available at once, even offline.
    public func chat(_ group: String, _ channel: String) throws -> Chat {
        Chat(native: try translated { try native.chat(group: group, channel: channel) })
    }

    /// Subscribes to a channel's entries, as a bot would. No entry committed after this returns is missed.
    public func subscribe(_ group: String, _ channel: String, from: Start = .head) async throws -> Entries {
        let entries = try await translated { try await native.subscribe(group: group, channel: channel, start: from) }
        return Entries(native: entries) { [given] place in given.note(group, channel, place) }
    }

    /// Reads entries before or after a sequence number; by default, the newest. A limit of 0 uses the cluster's default.
    public func history(
        _ group: String, _ channel: String, before: UInt64? = nil, after: UInt64? = nil, limit: UInt32 = 0
    ) async throws -> Page {
        let request = Request.history(
            group: group, channel: channel, anchor: after ?? before ?? 0, after: after != nil, limit: limit)
        guard case let .read(page) = try await answer(request) else { throw ThrongError.unexpected }
        return page
    }

    /// Lists the user's groups.
    public func groups() async throws -> [String] {
        var all: [String] = []
        while true {
            guard case let .names(names, more) = try await answer(.groups(after: all.last)) else { throw ThrongError.unexpected }
            all += names
            if !more || names.isEmpty { return all }
        }
    }

    /// Advances the user's read position in a channel and syncs it to all devices. Does not block.
    public func hasRead(_ group: String, _ channel: String, _ place: Place) throws {
        try translated { try native.hasRead(group: group, channel: channel, place: place) }
    }

    /// Pins a channel to the top of `channels`, or unpins it.
    public func pin(_ group: String, _ channel: String, _ pinned: Bool = true) async throws {
        _ = try await answer(.pin(group: group, channel: channel, pinned: pinned))
    }

    /// Saves a draft for all devices; an empty text clears it. Call it when the user pauses typing.
    public func keepDraft(_ group: String, _ channel: String, _ text: String) async throws {
        _ = try await answer(.keepDraft(group: group, channel: channel, body: Data(text.utf8)))
    }

    /// Returns the saved draft; empty if there is none.
    public func draft(_ group: String, _ channel: String) async throws -> String {
        guard case let .draft(body) = try await answer(.readDraft(group: group, channel: channel)) else {
            throw ThrongError.unexpected
        }
        return String(decoding: body, as: UTF8.self)
    }

    /// Removes a user from a group.
    public func kick(_ group: String, _ user: String) async throws {
        _ = try await answer(.kick(group: group, user: user))
    }

    /// Mutes a user for a number of seconds; 0 unmutes.
    public func mute(_ group: String, _ user: String, seconds: UInt64) async throws {
        _ = try await answer(.mute(group: group, user: user, seconds: seconds))
    }

    /// The unacknowledged messages of an earlier run, which the client resends from the store. The first call returns all of them.
    public func unsent() -> [UnsentMessage] {
        native.unsent().map(UnsentMessage.init)
    }

    /// Call when the OS reports a network change. Delivery resumes within a second.
    public func networkChanged() async throws {
        try await translated { try await native.networkChanged() }
    }

    /// Call when the app enters the background. Notifies the edge and suspends all traffic until `foreground`.
    public func background() async {
        await native.background()
    }

    /// Call when the app returns to the foreground or receives a push notification. Reconnects immediately.
    public func foreground() async throws {
        try await translated { try await native.foreground() }
    }

    /// Closes the session, waiting at most half a second to notify the edge. Marks all delivered entries as processed.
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
