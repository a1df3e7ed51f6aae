internal import ThrongFFI

// Threads, pinned messages and read receipts.
extension Client {
    /// Reads a page of replies, oldest first: by default the newest page, and with `after: 0` the oldest.
    public func thread(
        _ root: Position, group: String, channel: String, before: UInt64? = nil, after: UInt64? = nil, limit: UInt32 = 0
    ) async throws -> IndexedPage {
        let command = MessageCommand.readThread(anchor: after ?? before ?? 0, after: after != nil, limit: limit)
        return try await IndexedPage(submit(command, group, channel, root))
    }

    /// Reads a page of the messages that have replies, latest reply first.
    public func threads(
        group: String, channel: String, before: UInt64? = nil, limit: UInt32 = 0
    ) async throws -> IndexedPage {
        try await IndexedPage(submit(.readThreads(before: before ?? 0, limit: limit), group, channel))
    }

    /// Opens a live view of a root and its newest replies, with a `notLoaded` row for older ones.
    public func threadView(_ root: Position, group: String, channel: String) throws -> Chat {
        try view(.replies(root: root.native), group, channel)
    }

    /// Like `threadView`, but reads the store off the calling thread, and keeps at most `window` messages.
    public func openThreadView(
        _ root: Position, group: String, channel: String, window: UInt32? = 1000
    ) async throws -> Chat {
        try await openView(.replies(root: root.native), group, channel, window: window)
    }

    /// Follows the thread of `root`: its later replies count as unread and notify the user. Idempotent.
    public func followThread(
        _ root: Position, group: String, channel: String, isolation: isolated (any Actor)? = #isolation
    ) async throws {
        _ = try await submit(.updateThread(follow: true, read: 0), group, channel, root)
    }

    /// Unfollows a thread, until the user replies or is mentioned by name; in a direct chat, until the next reply.
    public func unfollowThread(
        _ root: Position, group: String, channel: String, isolation: isolated (any Actor)? = #isolation
    ) async throws {
        _ = try await submit(.updateThread(follow: false, read: 0), group, channel, root)
    }

    /// Marks a thread's replies up to a sequence number as read, on all devices. Reading the channel does not do that.
    public func markThreadRead(
        _ root: Position, upTo: UInt64, group: String, channel: String, isolation: isolated (any Actor)? = #isolation
    ) async throws {
        _ = try await submit(.updateThread(follow: nil, read: upTo), group, channel, root)
    }

    /// The user's threads: once they are loaded, and after each change. It throws `not_supported` at an older edge.
    public func threadList() -> Snapshots<ThreadList> {
        Snapshots(perIterator: { [native] in
            let state = Locked<(call: Call?, isEnded: Bool)>((nil, false))
            return Snapshots<ThreadList>.Reader { last in
                let call = native.submit(command: .nextThreads(version: last?.version ?? 0))
                state.withLock { if $0.isEnded { call.abort() } else { $0.call = call } }
                guard case .foundThreads(let version, let threads) = try await call.reply() else {
                    throw ThrongError.unexpected
                }
                return (version, ThreadList(threads: threads.map(UserThread.init)))
            } end: {
                state.withLock {
                    $0.isEnded = true
                    $0.call?.abort()
                }
            }
        })
    }

    /// Pins a message for all readers. Idempotent. Needs the permission `manage`, except in a direct chat.
    public func pinMessage(
        _ target: Position, group: String, channel: String, isolation: isolated (any Actor)? = #isolation
    ) async throws {
        _ = try await submit(.pinMessage, group, channel, target)
    }

    /// Unpins a message, with the same permission.
    public func unpinMessage(
        _ target: Position, group: String, channel: String, isolation: isolated (any Actor)? = #isolation
    ) async throws {
        _ = try await submit(.unpinMessage, group, channel, target)
    }

    /// Lists the pinned messages, latest pin first.
    public func pins(group: String, channel: String) async throws -> [Entry] {
        try await IndexedPage(submit(.readPins, group, channel)).messages
    }

    /// Opens a live view of the pinned messages.
    public func pinsView(group: String, channel: String) throws -> Chat { try view(.pins, group, channel) }

    /// Like `pinsView`, but reads the store off the calling thread, and lets the channel's other views evict messages.
    public func openPinsView(group: String, channel: String) async throws -> Chat {
        try await openView(.pins, group, channel, window: 1000)
    }

    /// Returns the last entry that each other member of a direct chat or capped group has read.
    public func receipts(group: String, channel: String) async throws -> [String: Position] {
        let reply = try await submit(.readReceipts, group, channel)
        guard case .foundReceipts(let receipts) = reply else { throw ThrongError.unexpected }
        return receipts.mapValues { Position($0) }
    }

    /// The receipts and their changes; none while they are unavailable. Cancelling the iterating task ends the watch.
    public func liveReceipts(group: String, channel: String) throws -> Snapshots<[String: Position]> {
        let live = try mapErrors { try native.liveReceipts(group: group, channel: channel) }
        return Snapshots<[String: Position]> { last in
            let current = try await live.next(last: last?.snapshot.mapValues { $0.native })
            return (0, current.mapValues { Position($0) })
        } end: {
            live.end()
        }
    }

    /// Sets whether the user gives and sees read receipts, on all devices.
    @discardableResult
    public func shareReceipts(
        _ sharing: Bool, isolation: isolated (any Actor)? = #isolation
    ) async throws -> ReceiptSharing {
        try await ReceiptSharing(submit(.shareReceipts(sharing: sharing)))
    }

    /// Reads the app's and the user's settings for read receipts.
    public func receiptSharing() async throws -> ReceiptSharing {
        try await ReceiptSharing(submit(.shareReceipts(sharing: nil)))
    }

    func openView(_ kind: ViewKind, _ group: String, _ channel: String, window: UInt32?) async throws -> Chat {
        try await cancellable { [native] in
            Chat(try await native.openChat(group: group, channel: channel, kind: kind, window: window))
        }
    }

    func view(_ kind: ViewKind, _ group: String, _ channel: String) throws -> Chat {
        Chat(try mapErrors { try native.view(group: group, channel: channel, kind: kind) })
    }
}
