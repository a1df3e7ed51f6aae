// The Kotlin driver of the SDK scenario (tests/sdk/languages): maps JSON lines to the public API.

package throng.driver

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.cancel
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.flow.catch
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.onCompletion
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.serialization.json.JsonObject
import throng.Ack
import throng.Attachment
import throng.BannedUser
import throng.ChannelUnread
import throng.Chat
import throng.ChatItem
import throng.Client
import throng.Entry
import throng.From
import throng.Gone
import throng.GroupChannel
import throng.GroupUnread
import throng.Heading
import throng.InboxEvent
import throng.IndexedPage
import throng.Invitation
import throng.InvitationPreview
import throng.JoinPolicy
import throng.Kind
import throng.ListedChannel
import throng.ListedDevice
import throng.LocalFile
import throng.LogLevel
import throng.Member
import throng.MemberMatch
import throng.MemberMatches
import throng.MemberPage
import throng.Mention
import throng.MentionPage
import throng.Mentions
import throng.Missing
import throng.NotificationReview
import throng.NotificationSettings
import throng.NotifyLevel
import throng.NotifySetting
import throng.Page
import throng.PendingMessage
import throng.Place
import throng.Profile
import throng.Progress
import throng.Push
import throng.QuietHours
import throng.Quote
import throng.RateLimit
import throng.ReactorPage
import throng.ReceiptSharing
import throng.ReportReason
import throng.ReportedMessage
import throng.Rights
import throng.Row
import throng.SearchHit
import throng.SearchPage
import throng.SendStatus
import throng.State
import throng.Subscription
import throng.ThrongException
import throng.UserThread
import throng.adapter.Command
import throng.adapter.emit
import throng.adapter.follow
import throng.adapter.parse
import throng.adapter.read
import throng.setLogHandler
import java.nio.file.Path
import java.time.DayOfWeek
import java.time.Instant
import java.time.LocalTime
import kotlin.io.path.readBytes
import kotlin.io.path.readText
import kotlin.system.exitProcess
import kotlin.time.Duration
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds

fun main(args: Array<String>) {
    val (file, user, token) = args
    val cluster = Arguments(parse(Path.of(file).readText()))
    val ca = Path.of(cluster.text("ca_cert")).takeUnless { System.getenv("THRONG_SYSTEM_CA") == "1" }
    try {
        runBlocking {
            val client =
                System.getenv("THRONG_PHONE")?.let { phone(cluster, Path.of(it), user, token) }
                    ?: Client(cluster.list("edges"), ca, device = user, user = user) { token }.apply { opened() }
            val driver = Driver(client, this)
            report("ready" to true)
            while (true) {
                val request = Arguments(read() ?: break)
                try {
                    report("ok" to driver.handle(request))
                } catch (failure: ThrongException) {
                    report("error" to failure)
                }
            }
            client.disconnect()
        }
    } catch (failure: ThrongException) {
        report("error" to failure)
        exitProcess(1)
    }
}

private suspend fun phone(cluster: Arguments, store: Path, user: String, token: String): Client {
    setLogHandler(LogLevel.DEBUG) {
        report("event" to "log", "level" to it.level, "message" to it.message)
        error("a broken log handler")
    }
    val (ca, readOnly) = Path.of(cluster.text("ca_cert")).readBytes() to (System.getenv("THRONG_READ_ONLY") == "1")
    return Client.open(cluster.list("edges"), null, user, store, user, caBytes = ca, inBackground = true, readOnly = readOnly) { token }
}

/** Runs on the single thread of `runBlocking`. */
private class Driver(
    private val client: Client,
    scope: CoroutineScope,
) : CoroutineScope by scope {
    private val subscriptions = mutableMapOf<Pair<String, String>, Subscription>()
    private val chats = mutableMapOf<Pair<String, String>, Chat>()
    private val gaps = mutableMapOf<Pair<String, String>, Row.NotLoaded?>()

    init {
        follow(client.signals) {
            val source = arrayOf("group" to it.group, "channel" to it.channel, "sender" to it.sender)
            report("event" to "signal", *source, "content_type" to it.contentType, "text" to it.text, "typing" to it.isTyping)
        }
        follow(client.profileChanges) { report("event" to "profiles", "users" to it.users, "groups" to it.groups, "all" to it.all) }
    }

    suspend fun handle(request: Arguments): Any? =
        with(request) {
            when (op) {
                "create_group" -> client.createGroup(group)
                "join" -> client.join(group)
                "leave" -> client.leave(group)
                "groups" -> client.groups()
                "group_channels" -> client.groupChannels(group)
                "rights" -> client.rights(group)
                "kick" -> client.kick(group, text("user"), string("reason"))
                "mute" -> client.mute(group, text("user"), long("seconds").seconds, string("reason"))
                "unmute" -> client.unmute(group, text("user"))
                "signal" -> client.signal(group, optional("channel"), text, contentType, list("users"), flag("low_priority"))
                "mentions" -> client.mentions(group, cursor)
                "new_mentions" -> client.newMentions(group, cursor.orEmpty())
                "unread_channels" -> client.unreadChannels(group)
                "unread_groups" -> client.unreadGroups()
                "channel_list" -> follow(client.channelList()) { report("event" to "list", "rows" to it) }
                "thread_list" -> followThreads()
                "mark_all_read" -> client.markAllRead()
                "state" -> client.state.first()
                "transport" -> client.transport?.let { it.name.replace("_", "").lowercase() }
                "rate_limits" -> client.rateLimits.first()
                "members" -> client.members(group, optional("channel"), cursor, limit)
                "member_count" -> client.memberCount(group)
                "find_members" -> client.findMembers(group, list("users"))
                "search_members" -> client.searchMembers(group, text("prefix"), optional("channel"), limit)
                "online" -> client.online(group, list("users")).let { states -> list("users").map { states.getValue(it) } }
                "profile" -> client.profile(text("user"))
                "profiles" -> client.profiles(list("users"))
                "set_profile" -> client.setProfile(optional("display_name"), optional("avatar_url"), optional("data"))
                "group_profile" -> client.groupProfile(group)
                "set_group_profile" -> client.setGroupProfile(group, optional("title"), optional("topic"))
                "search" -> search(optional("sender"), time("since_ms"), time("until_ms"))
                else -> direct()
            }
        }

    private suspend fun Arguments.search(sender: String?, since: Instant?, until: Instant?) =
        client.search(group, string("query"), list("channels"), sender, since, until, flag("has_attachment"), cursor, limit)

    private suspend fun Arguments.direct(): Any? =
        when (op) {
            "open_direct" -> client.openDirect(text("user")).let { mapOf("group" to it.group, "channel" to it.channel) }
            "block" -> client.block(text("user"))
            "unblock" -> client.unblock(text("user"))
            "blocked" -> client.blocked()
            "inbox" -> followInbox("inbox" to text("name"))
            else -> outbox()
        }

    private suspend fun Arguments.outbox(): Any? =
        when (op) {
            "enqueue" -> client.enqueue(group, channel, text, files).toULong().toString()
            "outbox" -> client.outbox.first()
            "retry_send" -> client.retrySend(long("id"))
            "cancel_send" -> client.cancelSend(long("id"))
            "flush" -> client.flush(long("timeout_ms").milliseconds)
            "background" -> client.background()
            "foreground" -> client.foreground()
            "set_network_available" -> client.setNetworkAvailable(flag("available"))
            "open_chat" -> follow(client.openChat(group, channel).items) { report("event" to "items", "items" to it) }
            "stored_profile" -> client.storedProfile(text("user"))
            "store_damage" -> client.storeDamage
            "delete_store" -> Client.deleteStore(Path.of(text("path")))
            "sign_out_locally" -> client.signOutLocally()
            else -> moderation()
        }

    private suspend fun Arguments.moderation(): Any? =
        when (op) {
            "ban" -> ban(text("user"), (number("delete_messages") ?: 0L).seconds)
            "unban" -> client.unban(group, text("user"))
            "bans" -> client.bans(group, limit)
            "report" -> client.report(group, channel, place("target"), ReportReason.valueOf(text("reason").uppercase()))
            "reports" -> client.reports(group, limit, list("reasons").map { ReportReason.valueOf(it.uppercase()) }, optional("sender"))
            "close_report" -> client.closeReport(group, channel, place("target"))
            else -> invitations()
        }

    private suspend fun Arguments.invitations(): Any? =
        when (op) {
            "create_group_with_policy" -> client.createGroup(group, flag("closed"))
            "set_join_policy" -> client.setJoinPolicy(group, flag("closed"))
            "join_policy" -> client.joinPolicy(group)
            "hand_over" -> client.handOver(group, text("user"))
            "create_invitation" -> client.createInvitation(group, number("lifetime_ms")?.milliseconds, number("uses_max")?.toInt())
            "invitations" -> client.invitations(group)
            "revoke_invitation" -> client.revokeInvitation(group, text("code"))
            "preview_invitation" -> client.previewInvitation(group, text("code"))
            "accept_invitation" -> client.acceptInvitation(group, text("code"))
            else -> reactions()
        }

    @Suppress("DEPRECATION")
    private suspend fun Arguments.reactions(): Any? =
        when (op) {
            "add_reaction" -> client.addReaction(group, channel, place("target"), text("reaction"))
            "remove_reaction" -> client.removeReaction(group, channel, place("target"), text("reaction"))
            "clear_reaction" -> client.clearReaction(group, channel, place("target"), text("reaction"))
            "reactors" -> client.reactors(group, channel, place("target"), text("reaction"), number("cursor"), limit)
            "own_reactions" -> client.ownReactions(group, channel, epoch, seqs).mapKeys { it.key.toString() }
            "allowed_reactions" -> client.allowedReactions(group)
            "react" -> client.react(group, channel, place("target"), text("reaction")).let {}
            "unreact" -> client.unreact(group, channel, place("target"), text("reaction")).let {}
            else -> threads(arrayOf("group" to group, "channel" to channel))
        }

    private suspend fun Arguments.threads(at: Array<Pair<String, String>>): Any? =
        when (op) {
            "reply" -> client.reply(group, channel, place("root"), text, flag("also_in_channel"))
            "thread" -> client.thread(group, channel, place("root"), number("before"), number("after"), limit)
            "threads" -> client.threads(group, channel)
            "thread_view" -> follow(client.threadView(group, channel, place("root")).rows) { report("event" to op, *at, "messages" to it) }
            "pin_message" -> client.pinMessage(group, channel, place("target"))
            "unpin_message" -> client.unpinMessage(group, channel, place("target"))
            "follow_thread" -> client.followThread(group, channel, place("root"))
            "unfollow_thread" -> client.unfollowThread(group, channel, place("root"))
            "mark_thread_read" -> client.markThreadRead(group, channel, place("root"), long("up_to"))
            "pins" -> client.pins(group, channel)
            "pins_view" -> follow(client.pinsView(group, channel).rows) { report("event" to op, *at, "messages" to it) }
            "receipts" -> client.receipts(group, channel)
            "live_receipts" -> follow(client.liveReceipts(group, channel)) { report("event" to "receipts", *at, "receipts" to it) }
            "share_receipts" -> client.shareReceipts(flag("sharing"))
            "receipt_sharing" -> client.receiptSharing()
            else -> notifications()
        }

    private suspend fun Arguments.ban(user: String, deleteMessages: Duration) =
        when (optional("seconds")) {
            null -> client.ban(group, user, time("until_ms"), deleteMessages, string("reason"))
            else -> client.ban(group, user, long("seconds").seconds, deleteMessages, string("reason"))
        }

    private suspend fun Arguments.followInbox(name: Pair<String, String>) {
        follow(client.inbox(inboxStart).events) {
            when (it) {
                is InboxEvent.Entry -> report("event" to "inbox_entry", name, "group" to it.group, "channel" to it.channel, "entry" to it.entry)
                is InboxEvent.Cursor -> report("event" to "inbox_cursor", name, "cursor" to it.cursor)
                is InboxEvent.Ended -> report("event" to "inbox_ended", name, "group" to it.group, "channel" to it.channel, "uncapped" to it.uncapped)
                is InboxEvent.Gone -> report("event" to "inbox_gone", name, "group" to it.group, "channel" to it.channel)
            }
        }
    }

    private suspend fun Arguments.notifications(): Any? =
        when (op) {
            "notifications" -> client.notifications(optional("group"), optional("channel"))
            "set_notifications" -> setNotifications(optional("group"), optional("channel"))
            "set_default_notifications" -> client.setDefaultNotifications(group, optional("channel"), level)
            "set_quiet_hours" -> client.setQuietHours(nested("hours")?.quietHours)
            "badge" -> client.badge()
            "is_list_truncated" -> client.isListTruncated()
            "is_list_partial" -> client.isListPartial()
            "review_notifications" -> client.reviewNotifications(list("shown").mapNotNull { Push.parse(it) })
            "register_device" -> registerDevice()
            "devices" -> client.devices()
            "remove_device" -> client.removeDevice(text("name"))
            "sign_out" -> client.signOut()
            "set_active" -> client.setActive(flag("active"))
            else -> inChannel(text("channel"))
        }

    private suspend fun Arguments.setNotifications(group: String?, channel: String?) =
        when (optional("seconds")) {
            null -> client.setNotifications(group, channel, level, time("until_ms"))
            else -> client.setNotifications(group, channel, checkNotNull(level), long("seconds").seconds)
        }

    private suspend fun Arguments.registerDevice() =
        client.registerDevice(
            text("provider"),
            text("token"),
            text("language"),
            flag("hide_previews"),
            bytes("p256dh"),
            bytes("auth"),
            flag("thread_badge"),
        )

    private fun followThreads() =
        follow(client.threadList().catch { report("event" to "thread_list", "error" to (it as ThrongException).code) }) {
            report("event" to "thread_list", "threads" to it.threads, "unread" to it.unread, "mentions" to it.mentions, "badge" to it.badge)
        }

    private suspend fun Arguments.inChannel(channel: String): Any? =
        when (op) {
            "create_channel" -> client.createChannel(group, channel)
            "send" -> send(channel)
            "send_cancelled" -> launch(start = CoroutineStart.UNDISPATCHED) { send(channel) }.cancelAndJoin()
            "upload", "download" -> mutableListOf<Long>().also { coroutineScope { launch { transfer(this, it) } } }
            "query_send" -> client.querySend(group, channel, long("id"))
            "modify" -> client.modify(group, channel, place("target"), text, mentions).let {}
            "recall" -> client.recall(group, channel, place("target")).let {}
            "delete" -> client.delete(group, channel, place("target")).let {}
            "expand" -> client.expand(group, channel, place("target"), map("set"), list("remove")).let {}
            "expansion" -> client.expansion(group, channel, place("target")).values
            "history" -> history(channel)
            "sync" -> time("after_ms")?.let { client.sync(group, channel, it, limit) } ?: client.sync(group, channel, place("after"), limit)
            "messages" -> client.messages(group, channel, epoch, seqs)
            "changes" -> client.changes(group, channel, place("from"), long("to"), long("since"))
            "versions" -> versions(channel)
            "subscribe" -> subscribe(channel)
            "unsubscribe" -> subscriptions.remove(group to channel)?.unsubscribe()
            "chat" -> chat(group, channel, optional("allow_skip") != "false", flag("hide_replies"))
            "audience" -> audience(group, channel)
            "load_older" -> gaps[group to channel]?.let { chats.getValue(group to channel).loadOlder(it) }
            "load_newer" -> gaps[group to channel]?.let { chats.getValue(group to channel).loadNewer(it) }
            "typing" -> client.typing(group, channel)
            "hide" -> client.hide(group, channel, epoch, seqs)
            "hidden" -> client.hidden(group, channel).seqs
            "has_read" -> client.hasRead(group, channel, place("position"))
            "mark_read" -> client.markRead(group, channel, place("position"))
            "mark_unread" -> client.markUnread(group, channel, place("position"))
            "pin" -> client.pin(group, channel, flag("pinned"))
            "hide_channel" -> client.hideChannel(group, channel, place("up_to"))
            "unhide_channel" -> client.unhideChannel(group, channel)
            "keep_draft" -> client.keepDraft(group, channel, text)
            "draft" -> client.draft(group, channel)
            "channel_profile" -> client.channelProfile(group, channel)
            "set_channel_profile" -> client.setChannelProfile(group, channel, optional("title"), optional("topic"))
            else -> error("unknown op $op")
        }

    private suspend fun Arguments.send(channel: String) =
        client.send(
            group,
            channel,
            text,
            id = optional("id")?.toULong()?.toLong(),
            contentType = contentType,
            quote = nested("quote")?.run { Quote(place("position"), optional("channel")) },
            mentions = mentions ?: Mentions(),
            targets = list("targets"),
            uncounted = flag("uncounted"),
            lowPriority = flag("low_priority"),
            expansion = map("expansion"),
            pushText = optional("push_text").orEmpty(),
            silent = flag("silent"),
        )

    private suspend fun Arguments.transfer(scope: CoroutineScope, steps: MutableList<Long>) {
        val path = Path.of(text("path"))
        val progress: Progress = { done, total ->
            steps.addAll(listOf(done, total))
            if (flag("cancel")) scope.cancel()
        }
        if (flag("reported")) return client.downloadReported(group, channel, place("target"), long("file"), path, progress)
        if (op == "download") return client.download(group, channel, place("target"), long("file"), path, progress)
        val file = client.upload(group, channel, path, text("media_type"), progress)
        client.send(group, channel, listOf(file.copy(width = long("width").toInt())), text)
    }

    private suspend fun Arguments.history(channel: String) =
        time("before_ms")?.let { client.historyBefore(group, channel, it, limit) }
            ?: time("after_ms")?.let { client.historyAfter(group, channel, it, limit) }
            ?: client.history(group, channel, optional("before")?.toLong(), optional("after")?.toLong(), limit)

    private suspend fun Arguments.versions(channel: String): Any {
        val versions = client.versions(group, channel, place("from"), long("to"), long("since"))
        return versions.changed.map { (block, version) -> mapOf("block" to block, "version" to version) }
    }

    private suspend fun Arguments.subscribe(channel: String) {
        val time = nested("from")?.time("ms")
        val allowSkip = flag("allow_skip")
        val subscription =
            when {
                time != null -> client.subscribe(group, channel, time, allowSkip)
                nested("from") != null -> client.subscribe(group, channel, From.After(place("from")), allowSkip)
                else -> client.subscribe(group, channel, if (optional("from") == "first") From.First else From.Now, allowSkip)
            }
        subscriptions[group to channel] = subscription
        val source = arrayOf("group" to group, "channel" to channel)
        val events = subscription.events.onCompletion { subscription.endReason?.let { report("event" to "ended", *source, "code" to it.code) } }
        follow(events) { event ->
            when (event) {
                is Entry -> report("event" to "entry", *source, "entry" to event)
                is Missing -> reportSkip(event, source)
            }
        }
    }

    private fun reportSkip(gap: Missing, source: Array<Pair<String, String>>) {
        val skip = gap.skip ?: return
        val range = arrayOf("after" to gap.after.seq, "up_to" to gap.upTo.seq)
        report("event" to "skipped", *source, *range, "reason" to skip.reason, "messages" to skip.messages)
    }

    private fun chat(group: String, channel: String, allowSkip: Boolean, hideReplies: Boolean) {
        val chat = client.chat(group, channel, allowSkip, hideReplies)
        chats[group to channel] = chat
        follow(chat.rows) { rows ->
            gaps[group to channel] = rows.filterIsInstance<Row.NotLoaded>().firstOrNull()
            val messages = rows.filterIsInstance<Row.Message>().map { it.entry }
            val skipped = rows.filterIsInstance<Row.NotLoaded>().sumOf { it.skipped }
            report("event" to "chat", "group" to group, "channel" to channel, "messages" to messages, "skipped" to skipped)
        }
    }

    private fun audience(group: String, channel: String) =
        follow(chats.getValue(group to channel).audience) { (typists, typing, viewers) ->
            report("event" to "audience", "group" to group, "channel" to channel, "typists" to typists, "typing" to typing, "viewers" to viewers)
        }
}

private class Arguments(
    json: JsonObject,
) : Command(json) {
    val mentions get() = nested("mentions")?.run { Mentions(list("users"), list("roles"), list("user_groups"), flag("all")) }
    val files get() = listOfNotNull(optional("path")?.let { LocalFile(Path.of(it), text("media_type"), width = long("width").toInt()) })
    val level get() = optional("level")?.let { NotifyLevel.valueOf(it.uppercase()) }
    val days get() = list("days").map { DayOfWeek.of(it.toInt() + 1) }.toSet()
    val quietHours get() = QuietHours(clock("start"), clock("end"), text("zone"), days, checkNotNull(level))

    fun clock(key: String): LocalTime = LocalTime.MIDNIGHT.plusMinutes(long(key))

    fun bytes(key: String) = list(key).map { it.toInt().toByte() }.toByteArray()

    fun text(key: String) = requireNotNull(optional(key)) { "$key is missing in $json" }

    fun long(key: String) = text(key).toULong().toLong()

    fun time(key: String) = optional(key)?.let { Instant.ofEpochMilli(it.toLong()) }

    fun nested(key: String) = (json[key] as? JsonObject)?.let(::Arguments)

    fun place(key: String) = requireNotNull(nested(key)) { "$key is missing in $json" }.place
}

private fun report(vararg fields: Pair<String, Any?>) = emit(*fields) { it.plain() }

private fun Any.plain(): Any =
    when (this) {
        is ThrongException -> mapOf("code" to code, "message" to message, "rate_limit" to rateLimit, "reason" to rejectionReason)
        is RateLimit -> mapOf("scope" to scope, "kind" to kind, "until_ms" to until.toEpochMilli(), "group" to group, "channel" to channel)
        is Place -> mapOf("epoch" to epoch, "seq" to seq)
        is Ack -> mapOf("position" to place, "repeat" to isRepeat)
        is Page -> entries
        is Entry -> fields()
        is Attachment -> mapOf("id" to id.toULong().toString(), "name" to name, "media_type" to mediaType, "size" to size, "width" to width)
        is PendingMessage -> fields()
        is ChatItem.Message -> mapOf("key" to key, "entry" to entry)
        is ChatItem.Pending -> mapOf("key" to key, "pending" to message)
        is ChatItem.Gap -> mapOf("key" to key, "gap" to true)
        is Row.Message -> entry
        is Row.NotLoaded -> mapOf("before" to before)
        is IndexedPage -> mapOf("messages" to messages, "next" to next)
        is SearchPage -> mapOf("hits" to hits, "next" to next, "missing" to missing, "unindexed" to unindexed)
        is SearchHit -> mapOf("channel" to channel, "message" to message)
        is UserThread -> fields()
        is ReceiptSharing -> mapOf("enabled" to isEnabled, "sharing" to isSharing)
        is Quote -> mapOf("channel" to channel, "position" to place)
        is Mentions -> mapOf("all" to all, "roles" to roles, "user_groups" to userGroups, "users" to users)
        is GroupChannel -> mapOf("channel" to channel, "private" to isPrivate, "archived" to isArchived, "default" to isDefault)
        is Rights -> mapOf("permissions" to permissions, "roles" to roles, "muted" to (mutedUntil != null))
        is BannedUser -> mapOf("user" to user, "until_ms" to until?.toEpochMilli(), "by" to by, "reason" to reason, "locked" to isLocked)
        is ReportedMessage -> fields()
        is ReactorPage -> mapOf("users" to users, "next" to next, "count" to count)
        is MentionPage -> mapOf("mentions" to mentions, "next" to next, "more" to more)
        is Mention -> fields()
        is ChannelUnread -> mapOf("channel" to channel, "unread" to unread, "mentions" to mentions)
        is GroupUnread -> mapOf("group" to group, "unread" to unread, "mentions" to mentions)
        is ListedChannel -> fields()
        is State.Open -> "open"
        is State.Waiting -> "waiting"
        is State.Closed -> "closed"
        is MemberPage -> mapOf("members" to members, "next" to next, "count" to count)
        is Member -> mapOf("user" to user, "roles" to roles)
        is MemberMatches -> mapOf("members" to members, "incomplete" to isIncomplete)
        is MemberMatch -> mapOf("user" to user, "display_name" to displayName, "roles" to roles)
        is JoinPolicy -> mapOf("closed" to isClosed, "locked" to isLocked, "is_creator" to isCreator)
        is Invitation -> mapOf("code" to code, "inviter" to inviter, "expires_ms" to expiresAt.toEpochMilli(), "uses" to uses, "uses_max" to usesMax)
        is InvitationPreview -> mapOf("title" to title, "members" to members, "is_member" to isMember)
        is Profile -> mapOf("display_name" to displayName, "avatar_url" to avatarUrl, "data" to data)
        is Heading -> mapOf("title" to title, "topic" to topic)
        is NotifySetting -> mapOf("level" to level, "until_ms" to until?.toEpochMilli())
        is NotificationSettings -> fields()
        is NotificationReview -> mapOf("obsolete" to obsolete.map { it.id }, "badge" to badge)
        is LocalTime -> hour * 60 + minute
        is QuietHours -> mapOf("days" to days.map { it.ordinal }, "start" to start, "end" to end, "zone" to zone, "level" to level)
        is ListedDevice -> fields()
        else -> error("cannot encode $this")
    }

private val KINDS =
    mapOf(Kind.MESSAGE to "message", Kind.MODIFIED to "modify", Kind.RECALLED to "recall", Kind.DELETED to "delete", Kind.EXPANDED to "expand")

private val GONE = mapOf(Gone.RECALLED to "recalled", Gone.DELETED to "deleted")

private fun Entry.fields() =
    mapOf(
        "position" to place,
        "ts_ms" to storedAt.toEpochMilli(),
        "kind" to (KINDS[kind] ?: "other"),
        "sender" to sender,
        "text" to text,
        "target" to (target ?: 0),
        "version" to version,
        "gone" to gone?.let { GONE[it] ?: "other" },
        "content_type" to contentType,
        "quote" to quote,
        "mentions" to mentions,
        "targets" to targets,
        "uncounted" to isUncounted,
        "low_priority" to isLowPriority,
        "system" to isSystem,
        "expansion" to expansion,
        "reactions" to reactions.mapValues { it.value.count },
        "edited_ms" to editedAt?.toEpochMilli(),
        "reaction_counts" to reactionCounts,
        "shown_reactions" to shownReactions.map { mapOf("reaction" to it.reaction, "count" to it.count, "own" to it.isOwn) },
        "thread_root" to threadRoot?.seq,
        "replies" to replies?.let { mapOf("count" to it.count, "last" to it.last) },
        "pinned_ms" to pinnedAt?.toEpochMilli(),
        "attachments" to attachments,
    )

private fun PendingMessage.fields() =
    mapOf("id" to id.toULong().toString(), "group" to group, "channel" to channel, "text" to text, "attachments" to attachments) +
        mapOf("status" to status.javaClass.simpleName.lowercase(), "code" to (status as? SendStatus.Failed)?.error?.code) +
        mapOf("paths" to localPaths.values.map { it.toString() })

private fun ReportedMessage.fields() =
    mapOf("channel" to channel, "position" to place, "reported_ms" to reportedAt.toEpochMilli(), "reasons" to reasons) +
        mapOf("sender" to sender, "texts" to versions.map { it.text }, "attachments" to attachments)

private fun Mention.fields() =
    mapOf("channel" to channel, "position" to place, "sender" to sender) +
        mapOf("all" to byAll, "role" to byRole, "user_group" to byUserGroup, "user" to byName)

private fun ListedChannel.fields() =
    mapOf("group" to group, "channel" to channel, "group_title" to groupTitle, "title" to title, "unread" to unread, "mentions" to mentions) +
        mapOf("pinned" to isPinned, "draft" to hasDraft, "read_seq" to read.seq, "last_text" to last?.text) +
        mapOf("level" to notifications.level, "rule" to notifications.rule, "badge" to badge, "peer" to peer)

private fun NotificationSettings.fields() =
    mapOf("level" to current.level, "rule" to current.rule, "until_ms" to current.until?.toEpochMilli(), "quiet_hours" to quietHours) +
        mapOf("channel" to channelSetting, "group" to groupSetting, "global" to globalSetting) +
        mapOf("channel_default" to channelDefault, "group_default" to groupDefault, "app_default" to appDefault)

private fun ListedDevice.fields() =
    mapOf("name" to name, "provider" to provider, "token_hint" to tokenHint, "language" to language, "hide_previews" to hidePreviews)

private fun UserThread.fields() =
    mapOf("group" to group, "channel" to channel, "root" to root, "following" to isFollowing, "last_reply" to lastReply) +
        mapOf("last_reply_ms" to lastReplyAt.toEpochMilli(), "first_unread" to firstUnread) +
        mapOf("unread" to unread, "mentions" to mentions, "badge" to badge)
