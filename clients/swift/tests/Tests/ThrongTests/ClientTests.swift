// The behaviour that the scenario does not cover. tests/sdk/languages/swift.rs provides the cluster.
import Foundation
import Throng
import XCTest

final class ClientTests: XCTestCase {
    func testCancellationEndsEveryWaitWhileOffline() async throws {
        let client = try connect(offline: true)
        let waits: [@Sendable () async throws -> Void] = [
            { try await client.opened() },
            { try await client.send("hello", group: "g", channel: "c") },
            { _ = try await client.subscribe(group: "g", channel: "c") },
            { _ = try await client.currentChannels() },
        ]
        for wait in waits {
            let task = Task(operation: wait)
            task.cancel()
            guard case .failure(let error) = await task.result else { return XCTFail("no error") }
            XCTAssert(error is CancellationError, "\(error)")
        }
        await client.close()
    }

    func testTheDefaultDeviceNameCannotBeRegistered() async throws {
        let client = try connect(offline: true)
        do {
            try await client.registerDevice(provider: "apns", token: "00ff")
            XCTFail("no error")
        } catch let error as ThrongError {
            XCTAssertEqual(error.code, "invalid_field")
        }
        await client.close()
    }

    func testAnApnsTokenIsRegisteredInHexadecimal() async throws {
        let client = try connect(device: "iphone")
        try await client.registerDevice(deviceToken: Data(repeating: 0xab, count: 31) + [0x0f])
        let devices = try await client.devices()
        XCTAssertEqual(devices.map { [$0.provider, $0.tokenHint] }, [["apns", "ab0f"]])
        await client.close()
    }

    func testCancellationEndsEverySequenceAndLeavesTheClientUsable() async throws {
        let (client, group) = try await clientWithGroup()
        try await cancelAfterFirstElement(of: client.state)
        try await cancelAfterFirstElement(of: client.channelList())
        try await cancelAfterFirstElement(of: client.outbox)
        try await cancelAfterFirstElement(of: client.openChat(group: group, channel: "general").items)
        try await cancelAfterFirstElement(of: client.chat(group: group, channel: "general").rows)
        try await cancelAfterFirstElement(of: client.chat(group: group, channel: "general").audience)

        let signals = Task { [signals = client.signals()] in for await _ in signals {} }
        signals.cancel()
        await signals.value

        try await client.createChannel(group: group, channel: "other")
        try await client.send("one", group: group, channel: "other")
        try await cancelAfterFirstElement(of: client.subscribe(group: group, channel: "other", from: .first))
        // A channel has one subscription at a time, so the cancelled one must have ended.
        let again = try await client.subscribe(group: group, channel: "other")
        try await client.send("two", group: group, channel: "other")
        let received = try await texts(1, of: again)
        XCTAssertEqual(received, ["two"])
        await client.close()
    }

    func testACancelledSubscribeDoesNotOccupyTheChannel() async throws {
        let (creator, group) = try await clientWithGroup()
        let (gate, online) = AsyncStream<Void>.makeStream()
        let token = try variable("THRONG_TOKEN_ANN")
        let client = try Client(edges: [variable("THRONG_EDGE")], ca: URL(fileURLWithPath: variable("THRONG_CA"))) {
            for await _ in gate {}
            return token
        }
        let cancelled = Task { try await client.subscribe(group: group, channel: "general") }
        try await creator.send("one", group: group, channel: "general")
        cancelled.cancel()
        let again = Task { try await client.subscribe(group: group, channel: "general", from: .first) }
        try await creator.send("two", group: group, channel: "general")
        online.finish()
        let received = try await texts(2, of: again.value)
        XCTAssertEqual(received, ["one", "two"])
        await client.close()
        await creator.close()
    }

    func testTasksOfOneActorAreStoredInCallOrder() async throws {
        let (client, group) = try await clientWithGroup()
        let sends = await MainActor.run {
            (0..<50).map { number in
                Task { @MainActor in try await client.send("\(number)", group: group, channel: "general") }
            }
        }
        var seqs: [UInt64] = []
        for send in sends { seqs.append(try await send.value.place.seq) }
        XCTAssertEqual(seqs, seqs.sorted())
        await client.close()
    }

    func testLifecycleCallsOfOneActorApplyInCallOrder() async throws {
        let (client, group) = try await clientWithGroup()
        for _ in 0..<10 {
            let (background, foreground) = await MainActor.run {
                (Task { @MainActor in await client.background() }, Task { @MainActor in try await client.foreground() })
            }
            await background.value
            try await foreground.value
            try await client.send("in the foreground", group: group, channel: "general")
        }
        await client.close()
    }

    func testACancelledFlushSuspendsTheClientAgain() async throws {
        let (logs, log) = AsyncStream<String>.makeStream()
        setLogHandler(level: .debug) { log.yield($0.message) }
        defer { setLogHandler(nil) }
        let (edge, ca) = (try variable("THRONG_EDGE"), URL(fileURLWithPath: try variable("THRONG_CA")))
        let client = try await Client.open(edges: [edge], ca: ca, inBackground: true) { throw CancellationError() }
        try await client.enqueue("pending", group: "g", channel: "c")
        let flush = Task { try await client.flush(timeout: .greatestFiniteMagnitude) }
        for await message in logs where message.hasPrefix("resuming") { break }
        flush.cancel()
        guard case .failure(let error) = await flush.result else { return XCTFail("no error") }
        XCTAssert(error is CancellationError, "\(error)")
        for await message in logs where message.hasPrefix("suspended") { break }
        await client.close()
    }

    func testDiffsKeepTheWindowAndThePendingRowsID() async throws {
        let (client, group) = try await clientWithGroup()
        for number in 0..<20 { try await client.send("\(number)", group: group, channel: "general") }
        let chat = try await client.openChat(group: group, channel: "general", window: 8)
        await client.background()
        let id = try await client.enqueue("last", group: group, channel: "general")
        var items: [ChatItem] = []
        var pendingID: String?
        for try await splices in chat.diffs {
            for splice in splices { items.replaceSubrange(splice.range, with: splice.inserted) }
            if case .message(let entry) = items.last?.content, entry.id == id { break }
            if case .pending = items.last?.content, pendingID == nil {
                pendingID = items.last?.id
                try await client.foreground()
            }
        }
        XCTAssertEqual(items.last?.id, pendingID)
        XCTAssertLessThanOrEqual(items.filter { if case .message = $0.content { true } else { false } }.count, 8)
        await client.close()
    }

    func testTheStoreResendsMessagesAndResumesSubscriptions() async throws {
        let store = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
        try FileManager.default.createDirectory(at: store, withIntermediateDirectories: false)
        defer { try? FileManager.default.removeItem(at: store) }
        let file = store.appendingPathComponent("ann.db")

        let (first, group) = try await clientWithGroup(store: file)
        let subscription = try await first.subscribe(group: group, channel: "general", from: .stored)
        try await first.send("seen", group: group, channel: "general")
        _ = try await texts(1, of: subscription)
        await first.close()

        let offline = try connect(store: file, offline: true)
        let send = Task {
            try await offline.send("offline", group: group, channel: "general", contentType: "text/plain")
        }
        send.cancel()
        _ = await send.result
        await offline.close()

        let last = try connect(store: file)
        let unsent = last.unsent()
        XCTAssertEqual(unsent.map(\.body), [Data("offline".utf8)])
        let ack = try await XCTUnwrap(unsent.first).stored()
        let resumed = try await last.subscribe(group: group, channel: "general", from: .stored)
        guard case .entry(let entry) = try await resumed.first(where: { _ in true }) else { return XCTFail("no entry") }
        XCTAssertEqual(entry.place, ack.place)
        XCTAssertEqual(entry.contentType, "text/plain")
        await last.close()
    }

    func testInvalidArgumentsAreRefusedWithACode() async throws {
        let (client, group) = try await clientWithGroup()
        for duration in [-1, -0.0001, .nan, .infinity] as [TimeInterval] {
            await assertRefused("invalid_field", "`for`") {
                try await client.mute(user: "bob", group: group, for: duration)
            }
        }
        await assertRefused("invalid_field", "`before`") {
            try await client.history(group: group, channel: "general", before: Date(timeIntervalSince1970: .nan))
        }
        let remote = URL(string: "https://127.0.0.1")
        await assertRefused("local", "`ca`") { try Client(edges: ["127.0.0.1:1"], ca: remote) { "" } }
        await assertRefused("local", "`store`") { try connect(store: remote) }
        await assertRefused("invalid_field") { try await client.join("") }
        await assertRefused("local") { try Client(edges: ["127.0.0.1:1"], ca: URL(fileURLWithPath: "/absent")) { "" } }
        await client.close()
        await assertRefused("closed") { try await client.groups() }
    }

    func testQuietHoursTakeAnOffsetAsTheirZone() async throws {
        let client = try connect()
        let zones = [
            "GMT+08:00": "Etc/GMT-8", "GMT-0500": "Etc/GMT+5", "GMT+0530": "Asia/Kolkata", "GMT-0330": "Etc/GMT+3",
            "UTC": "UTC",
        ]
        for (given, stored) in zones {
            try await client.setQuietHours(QuietHours(start: 0, end: 60, zone: given))
            let settings = try await client.notifications()
            XCTAssertEqual(settings.quietHours?.zone, stored)
        }
        await client.close()
    }

    @available(*, deprecated)
    func testTheReleasedMethodsStillWork() async throws {
        let (ann, group) = try await clientWithGroup()
        let bob = try connect("bob")
        try await ann.createChannel(group, "old")
        try await bob.join(group)
        let entries: Entries = try await bob.subscribe(group, "old", from: .head)
        let first: Ack = try await ann.send(group, "old", "one", id: 7)
        let second = try await bob.send(group, "old", Data("two".utf8))
        try await ann.modify(group, "old", first.place, to: "edited")
        try await ann.expand(group, "old", first.place, set: ["key": "value"])
        let page: Page = try await ann.history(group, "old", before: second.place.seq, limit: 1)
        let edited = Entry(
            place: first.place, tsMs: first.tsMs, kind: 1, id: 7, sender: "ann", body: Data("edited".utf8), target: 0,
            isGone: false, expansion: ["key": "value"])
        XCTAssertEqual(page.entries.map(\.text), [edited.text])
        XCTAssertEqual(page.entries.map(\.expansion), [edited.expansion])

        let chat = try ann.chat(group, "old")
        try await chat.load(before: second.place.seq)
        let rows: Rows = chat.rows
        _ = try await rows.first { $0.contains { if case .message(let entry) = $0 { entry.id == 7 } else { false } } }
        try ann.hasRead(group, "old", second.place)
        try await ann.pin(group, "old")
        try await ann.keepDraft(group, "old", "draft")
        let draft = try await ann.draft(group, "old")
        XCTAssertEqual(draft, "draft")
        let lists: ChannelLists = ann.channels
        _ = try await lists.first { $0.contains { $0.group == group && $0.isPinned && $0.hasDraft } }

        try await ann.recall(group, "old", first.place)
        try await ann.delete(group, "old", second.place)
        try await ann.mute(group, "bob", seconds: 60)
        await assertRefused("muted") { try await bob.send(group, "old", "three") }
        try await ann.mute(group, "bob", seconds: 0)
        try await bob.send(group, "old", "three")
        try await ann.kick(group, "bob")
        var kinds: [UInt8] = []
        for await entry in entries { kinds.append(entry.kind) }
        XCTAssertEqual(kinds, [1, 1, 2, 5, 3, 4, 1])
        let reason = await entries.ended()
        XCTAssertNotNil(reason)
        let lifecycle: [() async throws -> Void] = [ann.background, ann.foreground, ann.networkChanged]
        for call in lifecycle { try await call() }
        await ann.close()
        await bob.close()
    }
}

private func variable(_ name: String) throws -> String {
    try XCTUnwrap(ProcessInfo.processInfo.environment[name], "\(name) is not set")
}

/// An offline client never gets its token, so it never has a session.
private func connect(
    _ user: String = "ann", device: String = "swift", store: URL? = nil, offline: Bool = false
) throws -> Client {
    let token = try variable("THRONG_TOKEN_\(user.uppercased())")
    return try Client(
        edges: [variable("THRONG_EDGE")], ca: URL(fileURLWithPath: variable("THRONG_CA")), device: device,
        store: store, user: user
    ) {
        if offline { try await Task.sleep(nanoseconds: 3_600_000_000_000) }
        return token
    }
}

/// Ann's client, and a new group of hers with the channel `general`.
private func clientWithGroup(store: URL? = nil) async throws -> (Client, String) {
    let (client, group) = (try connect(store: store), UUID().uuidString)
    try await client.createGroup(group)
    try await client.createChannel(group: group, channel: "general")
    return (client, group)
}

private func texts(_ count: Int, of subscription: Subscription) async throws -> [String] {
    var texts: [String] = []
    for try await case .entry(let entry) in subscription.prefix(count) { texts.append(entry.text) }
    return texts
}

/// Returns once the iteration has ended without an error.
private func cancelAfterFirstElement(of sequence: some AsyncSequence & Sendable) async throws {
    let (elements, continuation) = AsyncStream<Void>.makeStream()
    let task = Task {
        defer { continuation.finish() }
        for try await _ in sequence { continuation.yield() }
    }
    for await _ in elements { task.cancel() }
    try await task.value
    XCTAssert(task.isCancelled)
}

private func assertRefused(
    _ code: String, _ argument: String = "", line: UInt = #line, _ call: () async throws -> Any
) async {
    do {
        _ = try await call()
        XCTFail("no error", line: line)
    } catch {
        XCTAssertEqual((error as? ThrongError)?.code, code, "\(error)", line: line)
        XCTAssert(error.localizedDescription.hasPrefix(argument), "\(error)", line: line)
    }
}
