package throng

import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.flow
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import throng.ffi.Anchor
import throng.ffi.ChannelCommand
import throng.ffi.Command
import throng.ffi.GroupCommand
import throng.ffi.MessageCommand
import throng.ffi.Notices
import throng.ffi.NotifyCommand
import throng.ffi.Outgoing
import throng.ffi.Registration
import throng.ffi.Reply
import throng.ffi.SessionState
import throng.ffi.ShownMessage
import throng.ffi.StartOptions
import throng.ffi.StreamEvent
import throng.ffi.Subscriber
import throng.ffi.ViewKind
import java.nio.file.Path
import java.time.Instant
import kotlin.time.Duration
import kotlin.time.Duration.Companion.days

/**
 * One user's session. It starts connecting at once, fails over between edges and retries unacknowledged requests.
 *
 * Requests throw [ThrongException] when they fail. A request is queued before its function first suspends, so requests keep their
 * call order. Cancelling the caller ends the wait, but not a request that is already queued.
 */
class Client private constructor(
    override val native: throng.ffi.Client,
) : OutboxMethods(),
    AutoCloseable {
    /**
     * Starts a client. It reads the certificates and the store on the caller's thread, so an app with a UI calls [open] instead.
     *
     * @param edges the addresses of all edges, as `HOST:PORT`, and their `wss://` URLs for networks that block UDP
     * @param ca the certificate file of the CA that signed the edges' certificates; by default, the operating system's CAs
     * @param device the name of this installation; [registerDevice] needs a stable, unique one, such as a stored UUID
     * @param store a local database file, one per user, which persists the outbox, profiles, the channel list and the newest messages
     * @param user the user that the tokens are issued to; required with `store`
     * @param serverName the name on the edges' certificates, if it differs from the hosts in `edges`
     * @param sendFor how long a message in the `store` is retried, including time offline
     * @param token fetches a token; called for each connection
     */
    constructor(
        edges: List<String>,
        ca: Path? = null,
        device: String = "kotlin",
        store: Path? = null,
        user: String? = null,
        serverName: String? = null,
        sendFor: Duration = 30.days,
        token: suspend () -> String,
    ) : this(startSession(config(edges, ca, device, store, user, serverName, sendFor), token))

    @Volatile
    override var isClosed = false

    init {
        native.uploads().serve()
    }

    companion object {
        /**
         * Starts a client on a background thread, with the arguments of the constructor. It does not wait for the network.
         *
         * @param caBytes the CA's certificate in PEM or DER, in place of `ca`
         * @param proxy an HTTP proxy for `wss://` URLs, as `http://[USER:PASSWORD@]HOST:PORT`, or empty for none; by default that of the
         * JVM, and none on Android
         * @param inBackground starts without a connection, as after [background]
         * @param readOnly only reads the `store`, which must exist, and does not send its outbox
         */
        suspend fun open(
            edges: List<String>,
            ca: Path? = null,
            device: String = "kotlin",
            store: Path? = null,
            user: String? = null,
            serverName: String? = null,
            sendFor: Duration = 30.days,
            caBytes: ByteArray? = null,
            proxy: String? = null,
            inBackground: Boolean = false,
            readOnly: Boolean = false,
            token: suspend () -> String,
        ): Client =
            openOrClose {
                val proxyUrl = (proxy ?: systemProxy(edges))?.ifEmpty { null }
                val options = StartOptions(inBackground = inBackground, ca = caBytes, proxy = proxyUrl, readOnly = readOnly)
                Client(startSession(config(edges, ca, device, store, user, serverName, sendFor), token, options))
            }

        /** Erases a store that no client has open, with its side files and its outbox. */
        suspend fun deleteStore(store: Path): Unit =
            withContext(Dispatchers.IO) { mapErrors { throng.ffi.deleteStore(store.native().wellFormed("store")) } }
    }

    // The session

    /** The authenticated user; until the session first opens, the constructor's argument. */
    val user: String? get() = native.user()

    /** The transport in use; null without a session. */
    val transport: Transport? get() = native.transport()?.toApi()

    /** Describes the damaged store file that the client has set aside and replaced; null if there is none. */
    val storeDamage: String? get() = native.storeDamage()

    /** The session state and its changes. Completes after [State.Closed]. */
    val state: Flow<State> =
        flow {
            var last: SessionState? = null
            do {
                val current = awaitNative { native.state(last) }
                last = current
                emit(current.toApi())
            } while (last !is SessionState.Closed)
        }

    /** The rate limits that requests are waiting for, and their changes, such as for a slow mode countdown. Completes when the client closes. */
    val rateLimits: Flow<List<RateLimit>> =
        flow {
            var last: List<throng.ffi.RateLimit>? = null
            while (true) {
                val current = awaitNative { native.rateLimits(last) } ?: break
                last = current
                emit(current.map { it.toApi() })
            }
        }

    /** Waits until the session is open. Fails if it is closed permanently, or at its start cannot get a token or trust an edge. */
    suspend fun opened(): Unit = awaitNative { native.opened() }

    /** The unacknowledged messages of an earlier run, which the client resends from the [store][Client]. The first call returns all of them. */
    fun unsent(): List<UnsentMessage> = native.unsent().map(::UnsentMessage)

    /** Call when the OS reports a network change. Delivery resumes within a second. */
    suspend fun networkChanged(): Unit = perform(Command.NetworkChanged)

    /** Call when the device loses its last network or gets one. Without one, the client does not try to connect. */
    suspend fun setNetworkAvailable(available: Boolean): Unit = perform(Command.SetNetworkAvailable(available))

    /** Call when the app enters the background. Gives pending messages up to 5 seconds, and then suspends all traffic until [foreground]. */
    suspend fun background(): Unit = perform(Command.Background)

    /** Call when the app returns to the foreground. Reconnects immediately. */
    suspend fun foreground(): Unit = perform(Command.Foreground)

    /** Closes the session, waiting at most half a second to notify the edge. Later requests fail. Works in a cancelled coroutine too. */
    suspend fun disconnect() {
        isClosed = true
        withContext(NonCancellable) { awaitNative { native.disconnect() } }
    }

    /** The blocking form of [disconnect], for `use`. Do not call it on a UI thread. */
    override fun close() {
        isClosed = true
        runBlocking { native.disconnect() }
    }

    // Groups and channels

    /** Creates a group, which is open unless the app has the setting `private_groups`. Idempotent for its creator. */
    suspend fun createGroup(group: String): Unit = perform(group, GroupCommand.Create)

    /** Creates a group that is [closed] or open from its first moment. With [closed], an existing open group is `already_exists`. */
    suspend fun createGroup(group: String, closed: Boolean): Unit = perform(group, GroupCommand.CreateWithPolicy(closed))

    /** Joins a group. */
    suspend fun join(group: String): Unit = perform(group, GroupCommand.Join)

    /** Leaves a group. */
    suspend fun leave(group: String): Unit = perform(group, GroupCommand.Leave)

    /** Lists the user's groups. */
    suspend fun groups(): List<String> = (request(Command.Groups) as Reply.Names).names

    /** Creates a channel in a group. */
    suspend fun createChannel(group: String, channel: String): Unit = perform(group, channel, ChannelCommand.Create)

    /** Lists the channels of a group that the user can access. */
    suspend fun groupChannels(group: String): List<GroupChannel> =
        (request(group, GroupCommand.ListChannels) as Reply.FoundChannels).channels.map { it.toApi() }

    // Private groups and invitations

    /** Closes or opens a group. Needs the permission `manage`, and that the app has not locked the group. */
    suspend fun setJoinPolicy(group: String, closed: Boolean): Unit = perform(group, GroupCommand.SetJoinPolicy(closed))

    /** Reads who may join a group of the user. */
    suspend fun joinPolicy(group: String): JoinPolicy {
        val reply = request(group, GroupCommand.ReadJoinPolicy) as Reply.FoundJoinPolicy
        return JoinPolicy(reply.isClosed, reply.isLocked, reply.isCreator)
    }

    /** Gives the creator's rights to another member; only the creator may. Calls [onPending] if that is not yet in effect in all channels. */
    suspend fun handOver(group: String, user: String, onPending: (Fence) -> Unit = {}): Unit = moderate(group, GroupCommand.HandOver(user), onPending)

    /**
     * Creates an invitation, which ends early if the user loses the permission `invite` that this needs.
     *
     * @param lifetime at most 365 days; by default, a week
     * @param usesMax the number of users who may join, at least 1; by default, any number
     */
    suspend fun createInvitation(group: String, lifetime: Duration? = null, usesMax: Int? = null): Invitation {
        val command = GroupCommand.CreateInvitation(lifetime?.millis("lifetime"), usesMax?.unsigned("usesMax"))
        val reply = request(group, command) as Reply.FoundInvitations
        return reply.invitations.single().toApi()
    }

    /** Lists valid invitations, oldest first: the user's own with the permission `invite`, and all with `manage`. */
    suspend fun invitations(group: String): List<Invitation> =
        (request(group, GroupCommand.ReadInvitations) as Reply.FoundInvitations).invitations.map { it.toApi() }

    /** Ends one of the [invitations]. Its users stay members. Idempotent. */
    suspend fun revokeInvitation(group: String, code: String): Unit = perform(group, GroupCommand.RevokeInvitation(code))

    /** Reads the title and size of the group to which a code invites. Every invalid code is `forbidden`. */
    suspend fun previewInvitation(group: String, code: String): InvitationPreview {
        val reply = request(group, GroupCommand.PreviewInvitation(code)) as Reply.FoundPreview
        return InvitationPreview(reply.title, reply.members.toLong(), reply.isMember)
    }

    /** Joins a group with a code. For a member it does nothing, so a retry spends no use. */
    suspend fun acceptInvitation(group: String, code: String): Unit = perform(group, GroupCommand.AcceptInvitation(code))

    // Direct chats and the inbox

    /** Creates or finds the direct chat with a user. Requires the app setting `direct_chats`. */
    suspend fun openDirect(user: String): DirectChat {
        val (group, channel) = (request(Command.OpenDirect(user)) as Reply.Names).names
        return DirectChat(group, channel)
    }

    /** Stops a user from addressing this one: in their direct chat, and with targeted messages and signals. */
    suspend fun block(user: String): Unit = perform(Command.SetBlock(user, true))

    /** Lifts a block. */
    suspend fun unblock(user: String): Unit = perform(Command.SetBlock(user, false))

    /** Lists the users whom this one has blocked. */
    suspend fun blocked(): List<String> = (request(Command.Blocked) as Reply.Names).names

    /**
     * Receives the entries of all capped groups and direct chats, without subscriptions. Returns after the cluster's first response.
     * An unusable cursor is `invalid_field`.
     */
    suspend fun inbox(start: InboxStart = InboxStart.Now): Inbox =
        Inbox(mapErrors { native.inbox((start as? InboxStart.After)?.cursor?.wellFormed("cursor"), start == InboxStart.Beginning) }).apply { open() }

    // Rights and moderation

    /** Returns the user's permissions, roles and mute in a group. */
    suspend fun rights(group: String): Rights = (request(group, GroupCommand.ReadRights) as Reply.FoundRights).rights.toApi()

    /** Removes a user from a group. */
    suspend fun kick(group: String, user: String): Unit = kick(group, user) {}

    /** Removes a user from a group. Calls [onPending] if that is not yet in effect in all channels. */
    suspend fun kick(group: String, user: String, onPending: (Fence) -> Unit): Unit = kick(group, user, "", onPending)

    /** Stops a user from sending for a time; [Duration.ZERO] unmutes. */
    suspend fun mute(group: String, user: String, time: Duration): Unit = mute(group, user, time) {}

    /** Stops a user from sending for a time. Calls [onPending] if that is not yet in effect in all channels. */
    suspend fun mute(group: String, user: String, time: Duration, onPending: (Fence) -> Unit): Unit = mute(group, user, time, "", onPending)

    /** Ends a user's mute. */
    suspend fun unmute(group: String, user: String): Unit = mute(group, user, Duration.ZERO)

    /**
     * Removes a user from a group and refuses their joins. The user need not be a member, and a new ban replaces the old one. Needs the
     * permission `kick`.
     *
     * @param until the end of the ban, by the cluster's clock; by default it is permanent
     * @param deleteMessages deletes the user's messages of up to 24 past hours, in the background; needs the permission `delete_messages`
     * @param onPending called if the ban is not yet in effect in all channels
     */
    suspend fun ban(group: String, user: String, until: Instant? = null, deleteMessages: Duration = Duration.ZERO, onPending: (Fence) -> Unit = {}) {
        ban(group, user, until, deleteMessages, "", onPending)
    }

    /** Bans a user for a time, even if the device's clock is wrong. */
    suspend fun ban(group: String, user: String, time: Duration, deleteMessages: Duration = Duration.ZERO, onPending: (Fence) -> Unit = {}) {
        ban(group, user, time, deleteMessages, "", onPending)
    }

    /** Lifts a ban, without making the user a member again. Needs the permission `kick`. */
    suspend fun unban(group: String, user: String): Unit = perform(group, GroupCommand.Unban(user))

    /** Lists up to [limit] bans of a group; with 0, all. Needs the permission `kick`. */
    suspend fun bans(group: String, limit: Int = 0): List<BannedUser> =
        (request(group, GroupCommand.ReadBans(limit.unsigned("limit"))) as Reply.FoundBans).bans.map { it.toApi() }

    /** Reports a message to the moderators. Idempotent. */
    suspend fun report(group: String, channel: String, target: Position, reason: ReportReason = ReportReason.OTHER): Unit =
        perform(Command.OnMessage(group, channel, target.native("target"), MessageCommand.Report(reason.name.lowercase())))

    /** Lists up to [limit] open reports of a group, oldest first; with 0, all. Needs the permission `delete_messages`. */
    suspend fun reports(group: String, limit: Int = 0): List<ReportedMessage> = reports(group, limit, emptyList(), null)

    /** Closes the report of a message, and keeps the message. Needs the permission `delete_messages`. */
    suspend fun closeReport(group: String, channel: String, target: Position): Unit =
        perform(Command.OnMessage(group, channel, target.native("target"), MessageCommand.CloseReport))

    // Sending and changing messages

    /**
     * Sends a message. Returns once a quorum of replicas has it on disk. Messages to one channel are stored in call order. With a
     * [store][Client], a message is sent even if the app is killed meanwhile.
     *
     * @param id an idempotency key; the same key and message are stored once
     * @param contentType the format of the body, defined by the app
     * @param quote the message that this one replies to
     * @param targets makes the message visible only to these users and the sender
     * @param uncounted leaves it out of unread counts
     * @param lowPriority lets an overloaded channel delay it first
     * @param expansion its initial key-value extensions
     * @param pushText replaces the body in push notifications; at most 1,024 bytes
     * @param silent sends no push notification for it
     */
    suspend fun send(
        group: String,
        channel: String,
        body: ByteArray,
        id: Long? = null,
        contentType: String = "",
        quote: Quote? = null,
        mentions: Mentions = Mentions(),
        targets: List<String> = emptyList(),
        uncounted: Boolean = false,
        lowPriority: Boolean = false,
        expansion: Map<String, String> = emptyMap(),
        pushText: String = "",
        silent: Boolean = false,
    ): Ack = send(group, channel, listOf(), body, id, contentType, quote, mentions, targets, uncounted, lowPriority, expansion, pushText, silent)

    /** Sends a text message, with the same options as a binary one. */
    suspend fun send(
        group: String,
        channel: String,
        text: String,
        id: Long? = null,
        contentType: String = "",
        quote: Quote? = null,
        mentions: Mentions = Mentions(),
        targets: List<String> = emptyList(),
        uncounted: Boolean = false,
        lowPriority: Boolean = false,
        expansion: Map<String, String> = emptyMap(),
        pushText: String = "",
        silent: Boolean = false,
    ): Ack = send(group, channel, text.toByteArray(), id, contentType, quote, mentions, targets, uncounted, lowPriority, expansion, pushText, silent)

    /** Sends up to ten results of [upload], with the options of any other message. The body is their caption, and may be empty. */
    suspend fun send(
        group: String,
        channel: String,
        attachments: List<Attachment>,
        body: ByteArray = ByteArray(0),
        id: Long? = null,
        contentType: String = "",
        quote: Quote? = null,
        mentions: Mentions = Mentions(),
        targets: List<String> = emptyList(),
        uncounted: Boolean = false,
        lowPriority: Boolean = false,
        expansion: Map<String, String> = emptyMap(),
        pushText: String = "",
        silent: Boolean = false,
    ): Ack {
        val message = Outgoing(body, id?.toULong(), contentType, quote?.native(), mentions.native(), targets, uncounted, lowPriority, expansion)
        val outgoing = message.copy(pushText = pushText, silent = silent, attachments = attachments.map { it.native() })
        return (request(group, channel, ChannelCommand.Send(outgoing)) as Reply.Stored).ack.toApi()
    }

    /** Sends attachments with a text caption. For the other options, pass its bytes. */
    suspend fun send(group: String, channel: String, attachments: List<Attachment>, text: String): Ack =
        send(group, channel, attachments, text.toByteArray())

    /** Returns the position of the user's message with this idempotency key, or null if none is stored. */
    suspend fun querySend(group: String, channel: String, id: Long): Position? =
        (request(group, channel, ChannelCommand.QuerySend(id.toULong())) as Reply.FoundPlace).place?.toApi()

    /** Edits a message. [mentions] replaces its mentions; by default they stay. */
    suspend fun modify(group: String, channel: String, target: Position, body: ByteArray, mentions: Mentions? = null): Ack =
        change(group, channel, target, MessageCommand.Modify(body, mentions?.native()))

    /** Edits a text message. */
    suspend fun modify(group: String, channel: String, target: Position, text: String, mentions: Mentions? = null): Ack =
        modify(group, channel, target, text.toByteArray(), mentions)

    /** Recalls (unsends) a message. */
    suspend fun recall(group: String, channel: String, target: Position): Ack = change(group, channel, target, MessageCommand.Recall)

    /** Deletes another member's message for everyone. */
    suspend fun delete(group: String, channel: String, target: Position): Ack = change(group, channel, target, MessageCommand.Delete)

    /** Sets and removes key-value extensions of a message. */
    suspend fun expand(
        group: String,
        channel: String,
        target: Position,
        set: Map<String, String> = emptyMap(),
        remove: List<String> = emptyList(),
    ): Ack = change(group, channel, target, MessageCommand.Expand(set, remove))

    /** Reads all key-value extensions of a message; see [Entry.isExpansionIncomplete]. */
    suspend fun expansion(group: String, channel: String, target: Position): Expansion {
        val reply = request(Command.OnMessage(group, channel, target.native("target"), MessageCommand.ReadExpansion)) as Reply.FoundExpansion
        return Expansion(reply.expansion, reply.reactions.toApi())
    }

    // Reactions

    /** Adds the user's reaction to a message: an emoji, or a name of up to 64 bytes. Idempotent. */
    suspend fun addReaction(group: String, channel: String, target: Position, reaction: String): Unit =
        perform(Command.OnMessage(group, channel, target.native("target"), MessageCommand.AddReaction(reaction)))

    /** Removes the user's reaction from a message. Idempotent. */
    suspend fun removeReaction(group: String, channel: String, target: Position, reaction: String): Unit =
        perform(Command.OnMessage(group, channel, target.native("target"), MessageCommand.RemoveReaction(reaction)))

    /** Removes one reaction of all users from a message. Needs the permission `delete_messages`. */
    suspend fun clearReaction(group: String, channel: String, target: Position, reaction: String): Unit =
        perform(Command.OnMessage(group, channel, target.native("target"), MessageCommand.ClearReaction(reaction)))

    /** Reads a page of up to 100 users who have added a reaction. [cursor] is the `next` of the preceding page. */
    suspend fun reactors(group: String, channel: String, target: Position, reaction: String, cursor: Long? = null, limit: Int = 0): ReactorPage {
        val command = MessageCommand.ReadReactors(reaction, cursor?.toULong(), limit.unsigned("limit"))
        val reply = request(Command.OnMessage(group, channel, target.native("target"), command)) as Reply.FoundReactors
        return ReactorPage(reply.users, reply.next?.toLong(), reply.count.toLong())
    }

    /** Reads the user's reactions to messages, by sequence number. Omits messages without any. */
    suspend fun ownReactions(group: String, channel: String, epoch: Int, seqs: List<Long>): Map<Long, List<String>> {
        val command = ChannelCommand.ReadOwnReactions(epoch.toUInt(), seqs.map { it.unsigned("seqs") })
        return (request(group, channel, command) as Reply.FoundOwnReactions).reactions.mapKeys { it.key.toLong() }
    }

    /** Returns the only reactions that a group allows, or null if it allows all. */
    suspend fun allowedReactions(group: String): List<String>? =
        (request(group, GroupCommand.ReadAllowedReactions) as Reply.FoundAllowedReactions).reactions

    /** Stores the user's reaction as an extension key of the message. */
    @Deprecated("Use addReaction, which has no limit of reactors")
    suspend fun react(group: String, channel: String, target: Position, reaction: String): Ack =
        change(group, channel, target, MessageCommand.React(reaction))

    /** Removes the extension key that [react] has set. */
    @Deprecated("Use removeReaction for reactions that addReaction has added")
    suspend fun unreact(group: String, channel: String, target: Position, reaction: String): Ack =
        change(group, channel, target, MessageCommand.Unreact(reaction))

    // Reading

    /** Reads entries before or after a sequence number; by default, the newest. A [limit] of 0 uses the cluster's default. */
    suspend fun history(group: String, channel: String, before: Long? = null, after: Long? = null, limit: Int = 0): Page {
        val seq = after?.unsigned("after") ?: before?.unsigned("before") ?: 0UL
        return page(group, channel, ChannelCommand.History(Anchor.Seq(seq), after != null, limit.unsigned("limit")))
    }

    /** Reads the entries that precede a time. */
    suspend fun historyBefore(group: String, channel: String, time: Instant, limit: Int = 0): Page =
        page(group, channel, ChannelCommand.History(Anchor.Time(time.native()), false, limit.unsigned("limit")))

    /** Reads the entries that follow a time. */
    suspend fun historyAfter(group: String, channel: String, time: Instant, limit: Int = 0): Page =
        page(group, channel, ChannelCommand.History(Anchor.Time(time.native()), true, limit.unsigned("limit")))

    /** Reads the page that follows a saved position, to catch up without a subscription. */
    suspend fun sync(group: String, channel: String, after: Position, limit: Int = 0): Page =
        page(group, channel, ChannelCommand.SyncAfter(after.native("after"), limit.unsigned("limit")))

    /** Reads the page that follows a time, to catch up without a subscription. */
    suspend fun sync(group: String, channel: String, after: Instant, limit: Int = 0): Page =
        page(group, channel, ChannelCommand.SyncAfterTime(after.native(), limit.unsigned("limit")))

    /** Reads up to 300 messages by ascending sequence numbers, such as the originals of quotes. */
    suspend fun messages(group: String, channel: String, epoch: Int, seqs: List<Long>): Page =
        page(group, channel, ChannelCommand.Messages(epoch.toUInt(), seqs.map { it.unsigned("seqs") }))

    /** Reads the messages from [first] to [last] (at most 300) that changed after the sequence number [since]. */
    suspend fun changes(group: String, channel: String, first: Position, last: Long, since: Long): Page =
        page(group, channel, ChannelCommand.Changes(first.native("first"), last.unsigned("last"), since.unsigned("since")))

    /** Finds the blocks of a long range in which [changes] would return messages. */
    suspend fun versions(group: String, channel: String, first: Position, last: Long, since: Long): BlockVersions {
        val command = ChannelCommand.Versions(first.native("first"), last.unsigned("last"), since.unsigned("since"))
        return (request(group, channel, command) as Reply.FoundVersions).versions.toApi()
    }

    /** Hides messages for this user, permanently and on all devices. */
    suspend fun hide(group: String, channel: String, epoch: Int, seqs: List<Long>): Unit =
        perform(group, channel, ChannelCommand.Hide(epoch.toUInt(), seqs.map { it.unsigned("seqs") }))

    /** Lists the messages that the user has hidden. Chat views omit them; pages and subscriptions do not. */
    suspend fun hidden(group: String, channel: String): Hidden {
        val reply = request(group, channel, ChannelCommand.Hidden) as Reply.FoundHidden
        return Hidden(reply.epoch.toInt(), reply.seqs.map { it.toLong() })
    }

    // Live events

    /**
     * Subscribes to a channel's entries, as a bot would. No entry committed after this returns is missed. With [allowSkip], the edge
     * may skip entries of a hot channel, and [Subscription.events] emits a [Missing] in their place.
     */
    suspend fun subscribe(group: String, channel: String, from: From = From.Now, allowSkip: Boolean = false): Subscription =
        subscription(allowSkip) { it.open(group.wellFormed("group"), channel.wellFormed("channel"), from.native()) }

    /** Subscribes to a channel's entries, starting with those that follow a time. */
    suspend fun subscribe(group: String, channel: String, after: Instant, allowSkip: Boolean = false): Subscription =
        subscription(allowSkip) { it.openAfterTime(group.wellFormed("group"), channel.wellFormed("channel"), after.native()) }

    /**
     * Opens a live view of a channel. Messages in the [store][Client] are available at once, even offline. In a hot channel the edge
     * may skip messages, which leaves [Row.NotLoaded] rows, unless [allowSkip] is false. [hideReplies] omits thread-only replies.
     * It reads the store on the caller's thread, so an app with a UI calls [openChat] instead.
     */
    fun chat(group: String, channel: String, allowSkip: Boolean = true, hideReplies: Boolean = false): Chat =
        view(group, channel, ViewKind.Messages(allowSkip, hideReplies))

    /** Like [chat], but reads the store on a background thread, and keeps at most [window] messages loaded; with null, all. */
    suspend fun openChat(group: String, channel: String, allowSkip: Boolean = true, hideReplies: Boolean = false, window: Int? = WINDOW): Chat =
        openView(group, channel, ViewKind.Messages(allowSkip, hideReplies), window)

    /**
     * Sends an ephemeral event of up to 1 KB to the current subscribers of a channel or, if [channel] is null, of the group.
     * [users] limits the recipients; without a channel, they need no subscription.
     */
    suspend fun signal(
        group: String,
        channel: String?,
        body: ByteArray,
        contentType: String = "",
        users: List<String> = emptyList(),
        lowPriority: Boolean = false,
    ): Unit = perform(group, GroupCommand.SendSignal(channel, contentType, body, users, lowPriority))

    /** Sends a signal with a text, with the same options as a binary one. */
    suspend fun signal(
        group: String,
        channel: String?,
        text: String = "",
        contentType: String = "",
        users: List<String> = emptyList(),
        lowPriority: Boolean = false,
    ): Unit = signal(group, channel, text.toByteArray(), contentType, users, lowPriority)

    /** Signals that the user is typing. Call it at every keystroke: at most one signal is sent every 3 seconds. */
    suspend fun typing(group: String, channel: String): Unit = perform(group, channel, ChannelCommand.Typing)

    /** The signals to the user and in subscribed channels, including typing notices, from the start of collection until the client closes. */
    val signals: Flow<Signal> = notices(native::signals) { Signal((it as StreamEvent.Signalled).signal) }

    // Mentions and unread counts

    /** Reads a page of the user's mentions in a group. [cursor] is the `next` of the preceding page. */
    suspend fun mentions(group: String, cursor: String? = null, limit: Int = 0): MentionPage = mentionPage(group, cursor.orEmpty(), false, limit)

    /** Reads the mentions that have arrived since the page whose `next` is [cursor], and skips older ones. */
    suspend fun newMentions(group: String, cursor: String, limit: Int = 0): MentionPage = mentionPage(group, cursor, true, limit)

    /** Advances the user's read position in the background. Call it for every message that is displayed. Does not block. */
    fun hasRead(group: String, channel: String, place: Position): Unit =
        mapErrors { native.hasRead(group.wellFormed("group"), channel.wellFormed("channel"), place.native("place")) }

    /** Advances the user's read position, and waits until it is stored. */
    suspend fun markRead(group: String, channel: String, place: Position): Unit =
        perform(group, channel, ChannelCommand.MarkRead(place.native("place")))

    /** Moves the read position back: [place] is the last entry that stays read. */
    suspend fun markUnread(group: String, channel: String, place: Position): Unit =
        perform(group, channel, ChannelCommand.MarkUnread(place.native("place")))

    /** Marks all channels of all groups as read. */
    suspend fun markAllRead(): Unit = perform(Command.MarkAllRead)

    /** Returns the unread counts and read positions of a group's channels. */
    suspend fun unreadChannels(group: String): List<ChannelUnread> =
        (request(group, GroupCommand.UnreadChannels) as Reply.ChannelCounts).channels.map { it.toApi() }

    /** Returns the unread counts of the user's groups. */
    suspend fun unreadGroups(): List<GroupUnread> = (request(Command.UnreadGroups) as Reply.GroupCounts).groups.map { it.toApi() }

    // Followed threads

    /** Follows the thread of [root]: its later replies count as unread and notify the user. Idempotent. */
    suspend fun followThread(group: String, channel: String, root: Position): Unit = updateThread(group, channel, root, true, 0)

    /** Unfollows a thread, until the user replies or is mentioned by name; in a direct chat, until the next reply. Idempotent. */
    suspend fun unfollowThread(group: String, channel: String, root: Position): Unit = updateThread(group, channel, root, false, 0)

    /** Marks a thread's replies up to the sequence number [upTo] as read, on all devices. Reading the channel does not do that. */
    suspend fun markThreadRead(group: String, channel: String, root: Position, upTo: Long): Unit = updateThread(group, channel, root, null, upTo)

    /**
     * The user's threads: once they are loaded, and after each change. Completes when the client is closed, and fails with
     * `not_supported` at an older edge.
     */
    fun threadList(): Flow<ThreadList> =
        flow {
            var version = 0UL
            while (true) {
                val next = native.submit(Command.NextThreads(version)).use { call -> awaitNativeUnless({ isClosed }) { call.reply() } } ?: break
                version = (next as Reply.FoundThreads).version
                emit(ThreadList(next.threads.map(::UserThread)))
            }
        }

    // The channel list

    /**
     * The user's channel list: pinned channels first, then by newest message, then hidden ones. The first value comes from the
     * [store][Client], and each change emits a full snapshot. Completes when the client is closed.
     */
    fun channelList(includeHidden: Boolean = false): Flow<List<ListedChannel>> =
        flow {
            native.channels().use { list ->
                var version: ULong? = null
                while (true) {
                    val view = awaitNativeUnless({ isClosed }) { list.next(version) } ?: break
                    version = view.version
                    emit(view.toApi(includeHidden))
                }
            }
        }

    /** The same as [channelList]. */
    val channels: Flow<List<ListedChannel>> = channelList()

    /** Fetches the current channel list from the cluster, for example after a push notification has woken the app. */
    suspend fun currentChannels(): List<ListedChannel> =
        native.channels().use { list ->
            awaitNative {
                list.refresh()
                list.next(null).toApi(includeHidden = false)
            }
        }

    /** Whether the last channel list was cut at 1,000 groups or 10,000 channels. It sends no request. */
    suspend fun isListTruncated(): Boolean = native.channels().use { list -> awaitNative { list.next(null).isTruncated } }

    /** Whether the last channel list may have stale rows or lack groups, in an outage. It sends no request. */
    suspend fun isListPartial(): Boolean = native.channels().use { list -> awaitNative { list.next(null).isPartial } }

    /** Pins a channel to the top of the list, or unpins it. */
    suspend fun pin(group: String, channel: String, pinned: Boolean = true): Unit = perform(group, channel, ChannelCommand.Pin(pinned))

    /** Hides a channel from the list until a message follows [upTo], usually the row's `head`. */
    suspend fun hideChannel(group: String, channel: String, upTo: Position): Unit =
        perform(group, channel, ChannelCommand.HideChannel(upTo.native("upTo")))

    /** Returns a hidden channel to the list. */
    suspend fun unhideChannel(group: String, channel: String): Unit = perform(group, channel, ChannelCommand.UnhideChannel)

    /** Saves a draft for all devices; an empty text clears it. Call it when the user pauses typing. */
    suspend fun keepDraft(group: String, channel: String, text: String): Unit = perform(group, channel, ChannelCommand.KeepDraft(text.toByteArray()))

    /** Returns the saved draft; empty if there is none. */
    suspend fun draft(group: String, channel: String): String =
        (request(group, channel, ChannelCommand.ReadDraft) as Reply.FoundDraft).body.decodeToString()

    // Members

    /** Reads a page of up to 100 members of a group or a private channel. Needs the permission `list_members`. */
    suspend fun members(group: String, channel: String? = null, cursor: String? = null, limit: Int = 0): MemberPage =
        (request(group, GroupCommand.Members(channel, cursor, limit.unsigned("limit"))) as Reply.FoundMembers).page.toApi()

    /** Returns the number of members of a group. Needs the permission `list_members`. */
    suspend fun memberCount(group: String): Long = (request(group, GroupCommand.MemberCount) as Reply.Counted).count.toLong()

    /** Returns those of [users] who are members, with their roles. Needs the permission `list_members`. */
    suspend fun findMembers(group: String, users: Collection<String>): List<Member> =
        (request(group, GroupCommand.FindMembers(users.toList())) as Reply.NamedMembers).members.map { it.toApi() }

    /**
     * Finds the members whose user name, or a word of whose display name, starts with [prefix]. Case and accents do not matter. Needs the
     * permission `list_members`.
     *
     * @param channel finds only the members who can access it
     * @param limit at most 100; 0 selects 20
     */
    suspend fun searchMembers(group: String, prefix: String, channel: String? = null, limit: Int = 0): MemberMatches {
        val reply = request(group, GroupCommand.SearchMembers(prefix, channel, limit.unsigned("limit"))) as Reply.FoundMatches
        return MemberMatches(reply.members.map { MemberMatch(it.user, it.displayName, it.roles) }, reply.isIncomplete)
    }

    /** Returns by user whether 1 to 100 members are online. The group's presence must be visible. */
    suspend fun online(group: String, users: Collection<String>): Map<String, OnlineState> {
        val names = users.toList()
        val reply = request(group, GroupCommand.ReadOnline(names)) as Reply.FoundOnline
        return names.zip(reply.states.map { it.toApi() }).toMap()
    }

    // Profiles

    /** Returns a user's profile, if there is one. Lookups are cached, and concurrent ones are batched. */
    suspend fun profile(user: String): Profile? = profiles(listOf(user))[user]

    /** Returns the profiles of those [users] who have one, by user. */
    suspend fun profiles(users: Collection<String>): Map<String, Profile> =
        (request(Command.Profiles(users.toList())) as Reply.FoundProfiles).profiles.associate { it.user to it.toApi() }

    /** Returns a user's profile if the store has it. It never waits for the network. */
    suspend fun storedProfile(user: String): Profile? = (request(Command.StoredProfile(user)) as Reply.FoundProfiles).profiles.firstOrNull()?.toApi()

    /** Changes the given fields of the user's profile, if the app allows it. An empty string clears a field. */
    suspend fun setProfile(displayName: String? = null, avatarUrl: String? = null, data: String? = null): Unit =
        perform(Command.SetProfile(displayName, avatarUrl, data))

    /** Returns the title and topic of a group. */
    suspend fun groupProfile(group: String): Heading = (request(group, GroupCommand.ReadProfile) as Reply.FoundHeading).heading.toApi()

    /** Returns the title and topic of a channel. */
    suspend fun channelProfile(group: String, channel: String): Heading =
        (request(group, channel, ChannelCommand.ReadProfile) as Reply.FoundHeading).heading.toApi()

    /** Changes the given fields of a group's profile, if the app allows it. Needs the permission `manage`. */
    suspend fun setGroupProfile(group: String, title: String? = null, topic: String? = null): Unit =
        perform(group, GroupCommand.SetProfile(title, topic))

    /** Changes the given fields of a channel's profile, if the app allows it. Needs the permission `manage`. */
    suspend fun setChannelProfile(group: String, channel: String, title: String? = null, topic: String? = null): Unit =
        perform(group, channel, ChannelCommand.SetProfile(title, topic))

    /** The changes to profiles that the client has read, from the start of collection until the client closes. */
    val profileChanges: Flow<ProfileChange> =
        notices(native::profileChanges) { (it as StreamEvent.ProfilesChanged).run { ProfileChange(users, groups, all) } }

    // Notifications

    /** Reads the settings that apply in a channel, in a group or, without either, globally. */
    suspend fun notifications(group: String? = null, channel: String? = null): NotificationSettings =
        (request(Command.Notify(group, channel, NotifyCommand.Read)) as Reply.FoundNotifications).settings.toApi()

    /**
     * Sets the user's level for a channel, a group or, without either, globally; null removes the setting. [until] is compared with the
     * cluster's clock. A global level only lowers other levels.
     */
    suspend fun setNotifications(group: String? = null, channel: String? = null, level: NotifyLevel?, until: Instant? = null): Unit =
        perform(Command.Notify(group, channel, NotifyCommand.SetLevel(level?.native(), until?.native())))

    /** Sets the user's level for a time, even if the device's clock is wrong. */
    suspend fun setNotifications(group: String? = null, channel: String? = null, level: NotifyLevel, time: Duration): Unit =
        perform(Command.Notify(group, channel, NotifyCommand.SetLevelFor(level.native(), time.millis("time"))))

    /** Sets or removes the level for members without a setting of their own. Needs the permission `manage`. */
    suspend fun setDefaultNotifications(group: String, channel: String? = null, level: NotifyLevel?): Unit =
        perform(Command.Notify(group, channel, NotifyCommand.SetDefault(level?.native())))

    /** Sets or removes the user's quiet hours. They affect neither the channel list nor the badge count. */
    suspend fun setQuietHours(hours: QuietHours?): Unit = perform(Command.SetQuietHours(hours?.native()))

    /** Fetches the number for the app's icon: the sum of [ListedChannel.badge] over the channel list. */
    suspend fun badge(): Long = currentChannels().sumOf { it.badge }

    // Devices

    /**
     * Registers this installation under its [device][Client] name, which must not be the default. Call it on every start.
     *
     * @param provider the push provider, such as `fcm`; empty if the device receives no pushes
     * @param token the push token, which any other device loses
     * @param language a BCP 47 tag
     * @param hidePreviews whether notifications omit the message text
     * @param p256dh the public key that encrypts pushes (RFC 8291); required for the provider `webpush`
     * @param auth its authentication secret
     * @param threadBadge whether the badge in pushes counts a thread's replies until the thread is read; for an app that shows [threadList]
     */
    suspend fun registerDevice(
        provider: String = "",
        token: String = "",
        language: String = "",
        hidePreviews: Boolean = false,
        p256dh: ByteArray = byteArrayOf(),
        auth: ByteArray = byteArrayOf(),
        threadBadge: Boolean = false,
    ): Unit = perform(Command.RegisterDevice(Registration(provider, token, p256dh, auth, language, hidePreviews, threadBadge)))

    /** Registers this installation with a Firebase installation id or a UnifiedPush endpoint. */
    suspend fun registerDevice(address: PushAddress, language: String = "", hidePreviews: Boolean = false, threadBadge: Boolean = false): Unit =
        registerDevice(address.provider, address.token, language, hidePreviews, address.p256dh, address.auth, threadBadge)

    /**
     * Finds the shown notifications whose message is read, hidden, removed or no longer accessible, and reads the badge count.
     * Call it on every start, with at most 300. A test notification is never obsolete. It throws if the state of any is unknown.
     */
    suspend fun reviewNotifications(shown: List<Push>): NotificationReview {
        val pushes = shown.filter { it.message != null }
        val messages = pushes.mapNotNull { it.message }.map { ShownMessage(it.group, it.channel, it.place.native("shown.place")) }
        val review = request(Command.ReviewNotifications(messages)) as Reply.Reviewed
        return NotificationReview(review.obsolete.map { pushes[it.toInt()] }, review.badge.toLong())
    }

    /** Lists the user's registered devices, ordered by name. */
    suspend fun devices(): List<ListedDevice> = (request(Command.Devices) as Reply.FoundDevices).devices.map { it.toApi() }

    /** Removes a device of the user. Idempotent. The device's sessions stay open. */
    suspend fun removeDevice(name: String): Unit = perform(Command.RemoveDevice(name))

    /** Removes this device's registration, disconnects and empties the store. After an exception the client stays open. */
    suspend fun signOut() {
        perform(Command.Unregister)
        disconnect()
        withContext(NonCancellable) { perform(Command.ClearStore) }
    }

    /** Disconnects and deletes the store with its outbox, also offline or on a closed client. The device stays registered. */
    suspend fun signOutLocally() {
        isClosed = true
        withContext(NonCancellable) { perform(Command.EraseStore) }
    }

    /** Reports user input, which lapses after 60 seconds, or that the user has left. Only changes are sent. Does not block. */
    fun setActive(active: Boolean = true): Unit = native.submit(Command.SetActive(active)).close()

    // Released signatures

    @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
    suspend fun send(group: String, channel: String, body: ByteArray, id: Long? = null): Ack = send(group, channel, body, id, "")

    @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
    suspend fun send(group: String, channel: String, text: String, id: Long? = null): Ack = send(group, channel, text, id, "")

    @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
    suspend fun modify(group: String, channel: String, target: Position, body: ByteArray): Ack = modify(group, channel, target, body, null)

    @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
    suspend fun modify(group: String, channel: String, target: Position, text: String): Ack = modify(group, channel, target, text, null)

    @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
    suspend fun subscribe(group: String, channel: String, from: From = From.Now): Subscription = subscribe(group, channel, from, false)

    @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
    fun chat(group: String, channel: String): Chat = chat(group, channel, true)

    @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
    fun chat(group: String, channel: String, allowSkip: Boolean = true): Chat = chat(group, channel, allowSkip, false)

    @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
    suspend fun registerDevice(
        provider: String = "",
        token: String = "",
        language: String = "",
        hidePreviews: Boolean = false,
        p256dh: ByteArray = byteArrayOf(),
        auth: ByteArray = byteArrayOf(),
    ): Unit = registerDevice(provider, token, language, hidePreviews, p256dh, auth, false)

    @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
    suspend fun registerDevice(address: PushAddress, language: String = "", hidePreviews: Boolean = false): Unit =
        registerDevice(address, language, hidePreviews, false)

    // Calls of the native library

    /** Queues the request on the caller's thread, before the first suspension: after it, calls run on a pool in any order. */
    override suspend fun request(command: Command): Reply {
        currentCoroutineContext().ensureActive()
        return native.submit(command.wellFormed("command")).use { call -> awaitNative { call.reply() } }
    }

    private suspend fun request(group: String, command: GroupCommand) = request(Command.InGroup(group, command))

    private suspend fun request(group: String, channel: String, command: ChannelCommand) = request(Command.InChannel(group, channel, command))

    /** Without the check, the compiler makes this a tail call, and callers get the reply in place of `Unit`. */
    private suspend fun perform(command: Command) = check(request(command) is Reply.Done)

    private suspend fun perform(group: String, command: GroupCommand) = perform(Command.InGroup(group, command))

    private suspend fun perform(group: String, channel: String, command: ChannelCommand) = perform(Command.InChannel(group, channel, command))

    private suspend fun change(group: String, channel: String, target: Position, command: MessageCommand): Ack =
        (request(Command.OnMessage(group, channel, target.native("target"), command)) as Reply.Stored).ack.toApi()

    private suspend fun updateThread(group: String, channel: String, root: Position, follow: Boolean?, read: Long) =
        perform(Command.OnMessage(group, channel, root.native("root"), MessageCommand.UpdateThread(follow, read.unsigned("upTo"))))

    private suspend fun page(group: String, channel: String, command: ChannelCommand): Page =
        (request(group, channel, command) as Reply.FoundEntries).page.toApi()

    private suspend fun mentionPage(group: String, cursor: String, onlyNew: Boolean, limit: Int): MentionPage =
        (request(group, GroupCommand.ReadMentions(cursor, onlyNew, limit.unsigned("limit"))) as Reply.FoundMentions).page.toApi()

    private suspend fun subscription(allowSkip: Boolean, open: suspend (Subscriber) -> Unit): Subscription =
        Subscriber(native, allowSkip).use { subscriber ->
            awaitNative { open(subscriber) }
            Subscription(checkNotNull(subscriber.take()))
        }

    private fun <T> notices(listen: () -> Notices, convert: (StreamEvent) -> T): Flow<T> =
        flow {
            listen().use { notices ->
                var received = 0UL
                while (true) {
                    val next = awaitNative { notices.receive(received) } ?: break
                    received = next.number
                    emit(convert(next.event))
                }
            }
        }
}
