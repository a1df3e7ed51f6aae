package throng

import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.flow
import throng.ffi.ChannelCommand
import throng.ffi.Command
import throng.ffi.MessageCommand
import throng.ffi.Outgoing
import throng.ffi.Reply
import throng.ffi.ViewKind
import java.time.Instant

/**
 * The methods that [Client] has for threads, pinned messages and read receipts.
 *
 * The chain of superclasses stays because compiled callers of 0.2.0 link to these classes, and new methods go into [Client].
 */
sealed class ThreadMethods {
    internal abstract val native: throng.ffi.Client
    internal abstract val isClosed: Boolean

    /** Sends a reply in the thread of [root], with the options of [Client.send]. [alsoInChannel] shows and counts it in the channel too. */
    suspend fun reply(
        group: String,
        channel: String,
        root: Position,
        body: ByteArray,
        alsoInChannel: Boolean = false,
        id: Long? = null,
        contentType: String = "",
        quote: Quote? = null,
        mentions: Mentions = Mentions(),
        lowPriority: Boolean = false,
        expansion: Map<String, String> = emptyMap(),
        pushText: String = "",
        silent: Boolean = false,
        attachments: List<Attachment> = emptyList(),
    ): Ack {
        val message =
            Outgoing(body, id?.toULong(), contentType, quote?.native(), mentions.native(), listOf(), false, lowPriority, expansion, pushText, silent)
        val files = attachments.map { it.native() }
        val command = ChannelCommand.Send(message.copy(thread = root.native("root"), alsoInChannel = alsoInChannel, attachments = files))
        return (request(Command.InChannel(group, channel, command)) as Reply.Stored).ack.toApi()
    }

    /** Sends a text reply. For the other options, pass its bytes. */
    suspend fun reply(group: String, channel: String, root: Position, text: String, alsoInChannel: Boolean = false): Ack =
        reply(group, channel, root, text.toByteArray(), alsoInChannel)

    /** Reads a page of replies, oldest first: by default the newest page, and with `after = 0` the oldest. */
    suspend fun thread(group: String, channel: String, root: Position, before: Long? = null, after: Long? = null, limit: Int = 0): IndexedPage {
        val anchor = after?.unsigned("after") ?: before?.unsigned("before") ?: 0UL
        val command = MessageCommand.ReadThread(anchor, after != null, limit.unsigned("limit"))
        return indexed(Command.OnMessage(group, channel, root.native("root"), command))
    }

    /** Reads a page of the messages that have replies, latest reply first. */
    suspend fun threads(group: String, channel: String, before: Long? = null, limit: Int = 0): IndexedPage =
        indexed(Command.InChannel(group, channel, ChannelCommand.ReadThreads(before?.unsigned("before") ?: 0UL, limit.unsigned("limit"))))

    /** Opens a live view of a root and its newest replies, with a [Row.NotLoaded] for older ones. */
    fun threadView(group: String, channel: String, root: Position): Chat = view(group, channel, ViewKind.Replies(root.native("root")))

    /** Like [threadView], as [Client.openChat] is to [Client.chat]. */
    suspend fun openThreadView(group: String, channel: String, root: Position, window: Int? = WINDOW): Chat =
        openView(group, channel, ViewKind.Replies(root.native("root")), window)

    /** Pins a message for all readers. Idempotent. Needs the permission `manage`, except in a direct chat. */
    suspend fun pinMessage(group: String, channel: String, target: Position): Unit =
        check(request(Command.OnMessage(group, channel, target.native("target"), MessageCommand.PinMessage)) is Reply.Done)

    /** Unpins a message, like [pinMessage]. */
    suspend fun unpinMessage(group: String, channel: String, target: Position): Unit =
        check(request(Command.OnMessage(group, channel, target.native("target"), MessageCommand.UnpinMessage)) is Reply.Done)

    /** Lists the pinned messages, latest pin first. */
    suspend fun pins(group: String, channel: String): List<Entry> = indexed(Command.InChannel(group, channel, ChannelCommand.ReadPins)).messages

    /** Opens a live view of [pins]. */
    fun pinsView(group: String, channel: String): Chat = view(group, channel, ViewKind.Pins)

    /** Like [pinsView], but reads the store on a background thread, and lets the channel's other views evict messages. */
    suspend fun openPinsView(group: String, channel: String): Chat = openView(group, channel, ViewKind.Pins, WINDOW)

    /** Returns the last entry that each other member of a direct chat or capped group has read. */
    suspend fun receipts(group: String, channel: String): Map<String, Position> {
        val reply = request(Command.InChannel(group, channel, ChannelCommand.ReadReceipts)) as Reply.FoundReceipts
        return reply.receipts.mapValues { it.value.toApi() }
    }

    /** The [receipts] and their changes; none while they are unavailable. Completes when the client is closed. */
    fun liveReceipts(group: String, channel: String): Flow<Map<String, Position>> =
        flow {
            mapErrors { native.liveReceipts(group.wellFormed("group"), channel.wellFormed("channel")) }.use { live ->
                var last: Map<String, throng.ffi.Place>? = null
                while (true) {
                    val current = awaitNativeUnless({ isClosed }) { live.next(last) } ?: break
                    last = current
                    emit(current.mapValues { it.value.toApi() })
                }
            }
        }

    /** Sets whether the user gives and sees read receipts, on all devices. */
    suspend fun shareReceipts(sharing: Boolean): ReceiptSharing = share(sharing)

    /** Reads the app's and the user's settings for read receipts. */
    suspend fun receiptSharing(): ReceiptSharing = share(null)

    internal abstract suspend fun request(command: Command): Reply

    internal fun view(group: String, channel: String, kind: ViewKind): Chat =
        Chat(mapErrors { native.view(group.wellFormed("group"), channel.wellFormed("channel"), kind) }) { isClosed }

    internal suspend fun openView(group: String, channel: String, kind: ViewKind, window: Int?): Chat =
        openOrClose {
            val opened = mapErrors { native.openChat(group.wellFormed("group"), channel.wellFormed("channel"), kind, window?.unsigned("window")) }
            Chat(opened) { isClosed }
        }

    private suspend fun indexed(command: Command): IndexedPage =
        (request(command) as Reply.FoundIndexed).let { IndexedPage(it.messages.map(::Entry), it.next?.toLong()) }

    private suspend fun share(change: Boolean?): ReceiptSharing =
        (request(Command.ShareReceipts(change)) as Reply.FoundSharing).let { ReceiptSharing(it.enabled, it.sharing) }
}

/** The number of a message's replies, and the sequence number and time of the last one. */
data class ThreadSummary(
    val count: Long,
    val last: Long,
    val lastAt: Instant,
)

/** The threads that the user follows or has an unread mention in, latest reply first. */
class ThreadList internal constructor(
    val threads: List<UserThread>,
) {
    /** The number of unread replies in all threads. */
    val unread: Long = threads.sumOf { it.unread }

    /** The number of unread mentions in all threads. */
    val mentions: Long = threads.sumOf { it.mentions }

    /** The threads' share of the number for the app's icon. Add it to that of the channels. */
    val badge: Long = threads.sumOf { it.badge }
}

/** A row of a [ThreadList]. Rows with the same values are equal. */
class UserThread internal constructor(
    private val native: throng.ffi.UserThread,
) {
    val group: String = native.group
    val channel: String = native.channel

    /** The root, which may have been removed. [Client.messages] reads it. */
    val root: Position = native.root.toApi()
    val isFollowing: Boolean = native.following

    /** The sequence number of the last reply. */
    val lastReply: Long = native.lastReply.toLong()
    val lastReplyAt: Instant = Instant.ofEpochMilli(native.lastReplyMs.toLong())

    /** The sequence number of the oldest unread reply, if there is one. */
    val firstUnread: Long? = native.firstUnread?.toLong()
    val unread: Long = native.unread.toLong()

    /** The number of unread replies that mention the user and are only in the thread. */
    val mentions: Long = native.mentions.toLong()

    /** The thread's share of [ThreadList.badge]. */
    val badge: Long = native.badge.toLong()

    override fun equals(other: Any?): Boolean = other is UserThread && native == other.native

    override fun hashCode(): Int = native.hashCode()
}

/** A page of replies or of threads. [next] is the `before` or `after` of the next page; null on the last. */
class IndexedPage internal constructor(
    val messages: List<Entry>,
    val next: Long?,
)

/** Whether the app has turned read receipts on, and whether the user gives and sees them. */
data class ReceiptSharing(
    val isEnabled: Boolean,
    val isSharing: Boolean,
)
