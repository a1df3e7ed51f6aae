import Foundation
import Throng

/// Runs on the main thread, which blocks on stdin, so events are printed by detached tasks.
@MainActor
final class Driver {
    let client: Client
    private var subscriptions: [[String]: Task<Void, any Error>] = [:]
    private var chats: [[String]: Chat] = [:]

    init(client: Client) {
        self.client = client
        Task.detached { [signals = client.signals()] in
            for await signal in signals {
                emit([
                    "event": "signal", "group": signal.group, "channel": signal.channel, "sender": signal.sender,
                    "content_type": signal.contentType, "text": signal.text, "typing": signal.isTyping,
                ])
            }
        }
        Task.detached { [changes = client.profileChanges()] in
            for await change in changes {
                emit(["event": "profiles", "users": change.users, "groups": change.groups, "all": change.all])
            }
        }
    }

    /// Each function passes the operations that it does not know to the next one.
    func perform(_ a: Arguments) async throws -> Any? {
        let op: String = a.required("op")
        switch op {
        case "state": return await client.state.first { @Sendable _ in true }.map(name)
        case "transport": return client.transport?.rawValue
        case "rate_limits": return await client.rateLimits.first { @Sendable _ in true }?.map { json($0) }
        case "groups": return try await client.groups()
        case "open_direct":
            let (group, channel) = try await client.openDirect(user: a.user)
            return ["group": group, "channel": channel] as Object
        case "block": try await client.block(user: a.user)
        case "unblock": try await client.unblock(user: a.user)
        case "blocked": return try await client.blocked()
        case "inbox": try await followInbox(a, name: a.required("name"))
        case "mark_all_read": try await client.markAllRead()
        case "unread_groups":
            return try await client.unreadGroups().map {
                ["group": $0.group, "unread": $0.unread, "mentions": $0.mentions] as Object
            }
        case "channel_list":
            Task.detached { [list = client.channelList()] in
                for try await rows in list { emit(["event": "list", "rows": rows.map(json)]) }
            }
        case "thread_list":
            Task.detached { [list = client.threadList()] in
                do {
                    for try await now in list { emit(json(now)) }
                } catch let error as ThrongError {
                    emit(["event": "thread_list", "error": error.code])
                }
            }
        case "profile": return try await client.profile(user: a.user).map(json)
        case "profiles": return try await client.profiles(users: a.required("users")).mapValues(json)
        case "set_profile":
            try await client.setProfile(displayName: a["display_name"], avatarURL: a["avatar_url"], data: a["data"])
        default: return try await phone(op, a)
        }
        return nil
    }

    private func phone(_ op: String, _ a: Arguments) async throws -> Any? {
        switch op {
        case "background": await client.background()
        case "foreground": try await client.foreground()
        case "set_network_available": try await client.setNetworkAvailable(a.required("available"))
        case "flush": return try await client.flush(timeout: (a.required("timeout_ms") as Double) / 1000)
        case "enqueue":
            let files = a.url.map { [LocalFile($0, mediaType: a.required("media_type"), width: a["width"] ?? 0)] }
            return String(try await client.enqueue(a.text, group: a.group, channel: a.channel, files: files ?? []))
        case "outbox": return try await client.outbox.first { @Sendable _ in true }?.map { json($0) }
        case "retry_send": return try await client.retrySend(a.messageID)
        case "cancel_send": return try await client.cancelSend(a.messageID).rawValue
        case "open_chat":
            let chat = try await client.openChat(group: a.group, channel: a.channel)
            Task.detached {
                for try await items in chat.items { emit(["event": "items", "items": items.map { json($0) }]) }
            }
        case "stored_profile": return try await client.storedProfile(user: a.user).map { json($0) }
        case "store_damage": return client.storeDamage
        case "delete_store": try await Client.deleteStore(at: URL(fileURLWithPath: a.required("path")))
        case "sign_out_locally": try await client.signOutLocally()
        default: return try await notify(op, a, a["group"], a["channel"])
        }
        return nil
    }

    private func notify(_ op: String, _ a: Arguments, _ group: String?, _ channel: String?) async throws -> Any? {
        switch op {
        case "notifications": return json(try await client.notifications(group: group, channel: channel))
        case "set_notifications":
            if let seconds: TimeInterval = a["seconds"], let level = a.level {
                try await client.setNotifications(level, group: group, channel: channel, for: seconds)
            } else {
                try await client.setNotifications(a.level, group: group, channel: channel, until: a.date("until_ms"))
            }
        case "set_default_notifications":
            try await client.setDefaultNotifications(a.level, group: a.group, channel: channel)
        case "set_quiet_hours": try await client.setQuietHours(a.object("hours")?.quietHours)
        case "badge": return try await client.badge()
        case "is_list_truncated": return try await client.isListTruncated()
        case "is_list_partial": return try await client.isListPartial()
        case "review_notifications":
            let shown = (a.required("shown") as [String]).compactMap { Push(payload: Data($0.utf8)) }
            let review = try await client.reviewNotifications(shown)
            return ["obsolete": review.obsolete.map(\.id), "badge": review.badge] as Object
        case "register_device":
            try await client.registerDevice(
                provider: a.required("provider"), token: a.required("token"), language: a.required("language"),
                hidePreviews: a.required("hide_previews"), p256dh: a.bytes("p256dh"), auth: a.bytes("auth"),
                threadBadge: a["thread_badge"] ?? false)
        case "devices": return try await client.devices().map(json)
        case "remove_device": try await client.removeDevice(a.required("name"))
        case "sign_out": try await client.signOut()
        case "set_active": client.setActive(a.required("active"))
        default: return try await inGroup(op, a, a.group)
        }
        return nil
    }

    private func name(_ state: SessionState) -> String {
        switch state {
        case .open: "open"
        case .waiting: "waiting"
        case .closed: "closed"
        }
    }

    private func inGroup(_ op: String, _ a: Arguments, _ group: String) async throws -> Any? {
        switch op {
        case "create_group": try await client.createGroup(group)
        case "join": try await client.join(group)
        case "leave": try await client.leave(group)
        case "group_channels":
            return try await client.groupChannels(group: group).map {
                ["channel": $0.channel, "private": $0.isPrivate, "archived": $0.isArchived, "default": $0.isDefault]
                    as Object
            }
        case "rights":
            let rights = try await client.rights(group: group)
            let muted = rights.mutedUntil != nil
            return ["permissions": rights.permissions, "roles": rights.roles, "muted": muted] as Object
        case "kick": try await client.kick(user: a.user, group: group, reason: a.note)
        case "mute": try await client.mute(user: a.user, group: group, for: a.required("seconds"), reason: a.note)
        case "unmute": try await client.unmute(user: a.user, group: group)
        case "signal":
            try await client.signal(
                Data(a.text.utf8), contentType: a.required("content_type"), group: group, channel: a["channel"],
                users: a["users"] ?? [], lowPriority: a["low_priority"] ?? false)
        case "mentions": return json(try await client.mentions(group: group, cursor: a["cursor"]))
        case "new_mentions": return json(try await client.newMentions(group: group, cursor: a["cursor"]))
        case "unread_channels":
            return try await client.unreadChannels(group: group).map {
                ["channel": $0.channel, "unread": $0.unread, "mentions": $0.mentions] as Object
            }
        case "members":
            let page = try await client.members(
                group: group, channel: a["channel"], cursor: a["cursor"], limit: a.limit)
            return ["members": page.members.map(json), "next": page.next, "count": page.count] as Object
        case "search":
            let (text, channels): (String, [String]) = (a["query"] ?? "", a["channels"] ?? [])
            let page = try await client.search(
                text, group: group, channels: channels, sender: a["sender"], since: a.date("since_ms"),
                until: a.date("until_ms"), hasAttachment: a["has_attachment"] ?? false, cursor: a["cursor"],
                limit: a.limit)
            let hits: [Object] = page.hits.map { ["channel": $0.channel, "message": json($0.message)] }
            return ["hits": hits, "next": page.next, "missing": page.missing, "unindexed": page.unindexed] as Object
        case "member_count": return try await client.memberCount(group: group)
        case "find_members": return try await client.findMembers(group: group, users: a.required("users")).map(json)
        case "online":
            let users: [String] = a.required("users")
            let states = try await client.online(group: group, users: users)
            return users.compactMap { states[$0]?.rawValue }
        case "group_profile": return json(try await client.groupProfile(group: group))
        case "set_group_profile": try await client.setGroupProfile(group: group, title: a["title"], topic: a["topic"])
        default: return try await invite(op, a, group)
        }
        return nil
    }

    private func invite(_ op: String, _ a: Arguments, _ group: String) async throws -> Any? {
        switch op {
        case "create_group_with_policy": try await client.createGroup(group, closed: a.required("closed") as Bool)
        case "set_join_policy": try await client.setJoinPolicy(group: group, closed: a.required("closed"))
        case "join_policy":
            let policy = try await client.joinPolicy(group: group)
            return ["closed": policy.isClosed, "locked": policy.isLocked, "is_creator": policy.isCreator] as Object
        case "hand_over": try await client.handOver(group: group, to: a.user)
        case "create_invitation":
            let (ms, usesMax): (Double?, UInt32?) = (a["lifetime_ms"], a["uses_max"])
            let lifetime: TimeInterval? = ms.map { $0 / 1000 }
            return json(try await client.createInvitation(group: group, lifetime: lifetime, usesMax: usesMax))
        case "invitations": return try await client.invitations(group: group).map { json($0) }
        case "revoke_invitation": try await client.revokeInvitation(a.required("code"), group: group)
        case "preview_invitation":
            let preview = try await client.previewInvitation(a.required("code"), group: group)
            return ["title": preview.title, "members": preview.members, "is_member": preview.isMember] as Object
        case "accept_invitation": try await client.acceptInvitation(a.required("code"), group: group)
        case "search_members":
            let text: String = a.required("prefix")
            let found = try await client.searchMembers(text, group: group, channel: a["channel"], limit: a.limit)
            let members: [Object] = found.members.map { json($0) }
            return ["members": members, "incomplete": found.isIncomplete] as Object
        default: return try await moderate(op, a, group)
        }
        return nil
    }

    private func moderate(_ op: String, _ a: Arguments, _ group: String) async throws -> Any? {
        switch op {
        case "ban":
            let period: TimeInterval = a["delete_messages"] ?? 0
            if let seconds: TimeInterval = a["seconds"] {
                try await client.ban(user: a.user, group: group, for: seconds, deleteMessages: period, reason: a.note)
            } else {
                try await client.ban(
                    user: a.user, group: group, until: a.date("until_ms"), deleteMessages: period, reason: a.note)
            }
        case "allowed_reactions": return try await client.allowedReactions(group: group)
        case "unban": try await client.unban(user: a.user, group: group)
        case "bans": return try await client.bans(group: group, limit: a.limit).map(json)
        case "report": try await client.report(a.place("target"), group: group, channel: a.channel, reason: a.reason)
        case "reports":
            let reasons = (a["reasons"] as [String]? ?? []).compactMap(ReportReason.init(rawValue:))
            let reports = try await client.reports(group: group, limit: a.limit, reasons: reasons, sender: a["sender"])
            return reports.map { json($0) }
        case "close_report": try await client.closeReport(a.place("target"), group: group, channel: a.channel)
        default: return try await inChannel(op, a, group, a.channel)
        }
        return nil
    }

    private func inChannel(_ op: String, _ a: Arguments, _ group: String, _ channel: String) async throws -> Any? {
        switch op {
        case "create_channel": try await client.createChannel(group: group, channel: channel)
        case "send", "reply":
            let root: Position? = op == "reply" ? a.place("root") : nil
            let also: Bool = a["also_in_channel"] ?? false
            let ack = try await client.send(
                a.text, group: group, channel: channel, id: a["id"], contentType: a["content_type"] ?? "",
                quote: a.quote, mentions: a.mentions ?? Mentions(), targets: a["targets"] ?? [],
                uncounted: a["uncounted"] ?? false, lowPriority: a["low_priority"] ?? false,
                expansion: a["expansion"] ?? [:], pushText: a["push_text"] ?? "", silent: a["silent"] ?? false,
                thread: root, alsoInChannel: also)
            return ["position": json(ack.place), "repeat": ack.repeat] as Object
        case "send_cancelled":
            let send = Task { try await client.send(a.text, group: group, channel: channel, id: a["id"]) }
            send.cancel()
            _ = await send.result
        case "upload", "download": return try await transfer(a, group, channel)
        case "query_send":
            return try await client.querySend(id: a.required("id"), group: group, channel: channel).map(json)
        case "typing": try await client.typing(group: group, channel: channel)
        case "hide":
            try await client.hide(group: group, channel: channel, epoch: a.required("epoch"), seqs: a.required("seqs"))
        case "hidden": return try await client.hidden(group: group, channel: channel).map(\.seq)
        case "own_reactions":
            let (epoch, seqs): (UInt32, [UInt64]) = (a.required("epoch"), a.required("seqs"))
            let own = try await client.ownReactions(group: group, channel: channel, epoch: epoch, seqs: seqs)
            return Dictionary(uniqueKeysWithValues: own.map { (String($0.key), $0.value) })
        case "mark_read": try await client.markRead(group: group, channel: channel, upTo: a.place("position"))
        case "mark_unread": try await client.markUnread(group: group, channel: channel, after: a.place("position"))
        case "pin": try await client.pin(group: group, channel: channel, pinned: a.required("pinned"))
        case "hide_channel": try await client.hideChannel(group: group, channel: channel, upTo: a.place("up_to"))
        case "unhide_channel": try await client.unhideChannel(group: group, channel: channel)
        case "keep_draft": try await client.keepDraft(a.text, group: group, channel: channel)
        case "draft": return try await client.draft(group: group, channel: channel)
        case "channel_profile": return json(try await client.channelProfile(group: group, channel: channel))
        case "set_channel_profile":
            try await client.setChannelProfile(group: group, channel: channel, title: a["title"], topic: a["topic"])
        default: return try await read(op, a, group, channel)
        }
        return nil
    }

    private func read(_ op: String, _ a: Arguments, _ group: String, _ channel: String) async throws -> Any? {
        switch op {
        case "history": return json(try await history(a, group, channel))
        case "sync":
            if let date = a.date("after_ms") {
                return json(try await client.sync(group: group, channel: channel, after: date, limit: a.limit))
            }
            return json(try await client.sync(group: group, channel: channel, after: a.place("after"), limit: a.limit))
        case "messages":
            let (epoch, seqs): (UInt32, [UInt64]) = (a.required("epoch"), a.required("seqs"))
            return json(try await client.messages(group: group, channel: channel, epoch: epoch, seqs: seqs))
        case "changes":
            let page = try await client.changes(
                group: group, channel: channel, from: a.place("from"), through: a.required("to"),
                since: a.required("since"))
            return json(page)
        case "versions":
            let versions = try await client.versions(
                group: group, channel: channel, from: a.place("from"), through: a.required("to"),
                since: a.required("since"))
            return versions.changed.map { ["block": $0.block, "version": $0.version] }
        case "subscribe": follow(try await subscribe(a, group, channel), group, channel)
        case "unsubscribe":
            let task = subscriptions.removeValue(forKey: [group, channel])
            task?.cancel()
            try await task?.value
        case "chat":
            let (skip, hide): (Bool, Bool) = (a["allow_skip"] ?? true, a["hide_replies"] ?? false)
            follow(try client.chat(group: group, channel: channel, allowSkip: skip, hideReplies: hide), group, channel)
        case "audience": followAudience(group, channel)
        case "load_older", "load_newer":
            guard let chat = chats[[group, channel]] else { fatalError("\(channel) has no chat") }
            for case .notLoaded(let after, let before) in try await chat.rows.first(where: { @Sendable _ in true })
                ?? []
            {
                try await op == "load_older" ? chat.loadOlder(before: before) : chat.loadNewer(after: after)
                break
            }
        default: return try await threads(op, a, group, channel)
        }
        return nil
    }

    private func threads(_ op: String, _ a: Arguments, _ group: String, _ channel: String) async throws -> Any? {
        switch op {
        case "thread":
            let page = try await client.thread(
                a.place("root"), group: group, channel: channel, before: a["before"], after: a["after"], limit: a.limit)
            return json(page)
        case "threads": return json(try await client.threads(group: group, channel: channel))
        case "thread_view":
            follow(try client.threadView(a.place("root"), group: group, channel: channel), group, channel, event: op)
        case "pin_message": try await client.pinMessage(a.place("target"), group: group, channel: channel)
        case "unpin_message": try await client.unpinMessage(a.place("target"), group: group, channel: channel)
        case "follow_thread": try await client.followThread(a.place("root"), group: group, channel: channel)
        case "unfollow_thread": try await client.unfollowThread(a.place("root"), group: group, channel: channel)
        case "mark_thread_read":
            try await client.markThreadRead(a.place("root"), upTo: a.required("up_to"), group: group, channel: channel)
        case "pins": return try await client.pins(group: group, channel: channel).map(json)
        case "pins_view": follow(try client.pinsView(group: group, channel: channel), group, channel, event: op)
        case "receipts": return try await client.receipts(group: group, channel: channel).mapValues(json)
        case "live_receipts":
            let live = try client.liveReceipts(group: group, channel: channel)
            Task.detached {
                for try await now in live {
                    emit(["event": "receipts", "group": group, "channel": channel, "receipts": now.mapValues(json)])
                }
            }
        case "share_receipts": return json(try await client.shareReceipts(a.required("sharing")))
        case "receipt_sharing": return json(try await client.receiptSharing())
        default: return try await change(op, a, group, channel, a.place("target"))
        }
        return nil
    }

    private func change(
        _ op: String, _ a: Arguments, _ group: String, _ channel: String, _ target: Position
    ) async throws -> Any? {
        switch op {
        case "modify": try await client.modify(target, group: group, channel: channel, to: a.text, mentions: a.mentions)
        case "recall": try await client.recall(target, group: group, channel: channel)
        case "delete": try await client.delete(target, group: group, channel: channel)
        case "expand":
            try await client.expand(
                target, group: group, channel: channel, set: a["set"] ?? [:], remove: a["remove"] ?? [])
        case "expansion": return try await client.expansion(of: target, group: group, channel: channel).values
        case "add_reaction": try await client.addReaction(a.reaction, to: target, group: group, channel: channel)
        case "remove_reaction":
            try await client.removeReaction(a.reaction, from: target, group: group, channel: channel)
        case "clear_reaction": try await client.clearReaction(a.reaction, from: target, group: group, channel: channel)
        case "reactors":
            let page = try await client.reactors(
                a.reaction, of: target, group: group, channel: channel, cursor: a["cursor"], limit: a.limit)
            return ["users": page.users, "next": page.next, "count": page.count] as Object
        case "react": try await client.react(a.reaction, to: target, group: group, channel: channel)
        case "unreact": try await client.unreact(a.reaction, to: target, group: group, channel: channel)
        default: fatalError("unknown operation \(op)")
        }
        return nil
    }

    private func transfer(_ a: Arguments, _ group: String, _ channel: String) async throws -> [UInt64] {
        let (url, cancels): (URL, Bool) = (URL(fileURLWithPath: a.required("path")), a["cancel"] ?? false)
        let (steps, recorder) = AsyncStream<[UInt64]>.makeStream()
        let progress: @Sendable (UInt64, UInt64) -> Void = { done, total in
            recorder.yield([done, total])
            if cancels { withUnsafeCurrentTask { $0?.cancel() } }
        }
        let task = Task<Void, any Error> {
            defer { recorder.finish() }
            if let text: String = a["file"], let id = UInt64(text) {
                if a["reported"] ?? false {
                    return try await client.downloadReported(
                        id, of: a.place("target"), group: group, channel: channel, to: url, progress: progress)
                }
                return try await client.download(
                    id, of: a.place("target"), group: group, channel: channel, to: url, progress: progress)
            }
            let type: String = a.required("media_type")
            var file = try await client.upload(url, mediaType: type, group: group, channel: channel, progress: progress)
            file.width = a.required("width")
            try await client.send(a.text, group: group, channel: channel, attachments: [file])
        }
        var all: [UInt64] = []
        for await step in steps { all += step }
        do { try await task.value } catch is CancellationError {}
        return all
    }

    private func history(_ a: Arguments, _ group: String, _ channel: String) async throws -> Page {
        if let date = a.date("before_ms") {
            try await client.history(group: group, channel: channel, before: date, limit: a.limit)
        } else if let date = a.date("after_ms") {
            try await client.history(group: group, channel: channel, after: date, limit: a.limit)
        } else if let seq: UInt64 = a["after"] {
            try await client.history(group: group, channel: channel, after: seq, limit: a.limit)
        } else {
            try await client.history(group: group, channel: channel, before: a["before"], limit: a.limit)
        }
    }

    private func subscribe(_ a: Arguments, _ group: String, _ channel: String) async throws -> Subscription {
        let allowSkip: Bool = a["allow_skip"] ?? false
        guard let from = a.object("from") else {
            return try await client.subscribe(
                group: group, channel: channel, from: a["from"] == "first" ? .first : .head, allowSkip: allowSkip)
        }
        if let date = from.date("ms") {
            return try await client.subscribe(group: group, channel: channel, after: date, allowSkip: allowSkip)
        }
        return try await client.subscribe(
            group: group, channel: channel, from: .after(place: a.place("from")), allowSkip: allowSkip)
    }

    private func follow(_ subscription: Subscription, _ group: String, _ channel: String) {
        subscriptions[[group, channel]] = Task.detached {
            do {
                for try await event in subscription {
                    switch event {
                    case .entry(let entry):
                        emit(["event": "entry", "group": group, "channel": channel, "entry": json(entry)])
                    case .gap(let gap):
                        guard let skip = gap.skip else { continue }
                        emit([
                            "event": "skipped", "group": group, "channel": channel, "after": gap.after.seq,
                            "up_to": gap.upTo.seq, "reason": skip.reason.rawValue, "messages": skip.messages,
                        ])
                    }
                }
            } catch let error as ThrongError {
                emit(["event": "ended", "group": group, "channel": channel, "code": error.code])
            }
        }
    }

    private func follow(_ chat: Chat, _ group: String, _ channel: String, event: String = "chat") {
        if event == "chat" { chats[[group, channel]] = chat }
        Task.detached {
            for try await rows in chat.rows {
                var messages: [Object] = []
                for case .message(let entry) in rows { messages.append(json(entry)) }
                var skipped: UInt64 = 0
                for case .notLoaded(_, let before) in rows { skipped += chat.skipped(before: before) }
                emit(["event": event, "group": group, "channel": channel, "messages": messages, "skipped": skipped])
            }
        }
    }

    private func followInbox(_ a: Arguments, name: String) async throws {
        let (cursor, fromBeginning): (String?, Bool) = (a["cursor"], a["from_beginning"] ?? false)
        let inbox = try await client.inbox(from: cursor.map(Inbox.Start.after) ?? (fromBeginning ? .beginning : .now))
        Task.detached {
            for try await event in inbox {
                var line: Object
                switch event {
                case .entry(let group, let channel, let entry):
                    line = ["event": "inbox_entry", "group": group, "channel": channel, "entry": json(entry)]
                case .cursor(let cursor):
                    line = ["event": "inbox_cursor", "cursor": cursor]
                case .ended(let group, let channel, let uncapped, _):
                    line = ["event": "inbox_ended", "group": group, "channel": channel, "uncapped": uncapped]
                case .gone(let group, let channel, _, _):
                    line = ["event": "inbox_gone", "group": group, "channel": channel]
                }
                line["inbox"] = name
                emit(line)
            }
        }
    }

    private func followAudience(_ group: String, _ channel: String) {
        guard let chat = chats[[group, channel]] else { fatalError("\(channel) has no chat") }
        Task.detached {
            for try await audience in chat.audience {
                emit([
                    "event": "audience", "group": group, "channel": channel, "typists": audience.typists,
                    "typing": audience.typing, "viewers": audience.viewers,
                ])
            }
        }
    }
}
