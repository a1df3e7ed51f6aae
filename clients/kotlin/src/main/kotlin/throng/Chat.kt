package throng

import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.flow
import throng.ffi.ChatRow
import throng.ffi.KeyedRow
import throng.ffi.RowContent

/** The default number of messages that a view keeps loaded: many screens, at a few megabytes. */
internal const val WINDOW = 1_000

/** A live view of a channel, for a UI. It stays subscribed until it is closed. */
class Chat internal constructor(
    private val native: throng.ffi.Chat,
    private val isClientClosed: () -> Boolean,
) : AutoCloseable {
    /**
     * The changes of [items], for a list adapter. Each collector starts with an empty list, and applies the splices of each value in
     * order, so it must not drop any. Completes or fails like [items].
     */
    val diffs: Flow<List<ChatSplice>> =
        flow {
            native.reader(true).use { reader ->
                var applied = 0UL
                while (true) {
                    val diff = awaitNativeUnless({ native.isClosed() || isClientClosed() }) { reader.next(applied) } ?: break
                    applied = diff.number
                    emit(diff.splices.map { ChatSplice(it.index.toInt(), it.removed.toInt(), it.inserted.map(KeyedRow::toApi)) })
                }
            }
        }

    /**
     * The messages and gaps, oldest first, and then the user's pending messages: from the local store at once, and after each change.
     * An unchanged item stays the same object. Completes when the chat or the client is closed. Fails with a [ThrongException] when
     * updates end for another reason, such as a kick.
     */
    val items: Flow<List<ChatItem>> =
        flow {
            val all = mutableListOf<ChatItem>()
            diffs.collect { splices ->
                for (splice in splices) {
                    all.subList(splice.index, splice.index + splice.removed).clear()
                    all.addAll(splice.index, splice.inserted)
                }
                emit(all.toList())
            }
        }

    /** Like [items], without keys and pending messages. It copies all rows after each change, which is slow in a long chat. */
    val rows: Flow<List<Row>> =
        flow {
            var version: ULong? = null
            while (true) {
                val view = awaitNativeUnless({ native.isClosed() || isClientClosed() }) { native.next(version) } ?: break
                version = view.version
                emit(view.rows.map { it.toApi() })
            }
        }

    /** The channel's typists and viewers, at once and after each change. Completes or fails like [rows]. */
    val audience: Flow<Audience> =
        flow {
            var last: throng.ffi.Audience? = null
            while (true) {
                val next = awaitNativeUnless({ native.isClosed() || isClientClosed() }) { native.audience(last) } ?: break
                last = next
                emit(next.toApi())
            }
        }

    /** Loads the newest messages of an unloaded range into [rows]. Call it when the user scrolls up to the range. */
    suspend fun loadOlder(gap: Row.NotLoaded): Unit = awaitNative { native.load(gap.before.unsigned("gap.before"), false) }

    /** Loads the oldest messages of an unloaded range into [rows]. Call it when the user scrolls down to the range. */
    suspend fun loadNewer(gap: Row.NotLoaded): Unit = awaitNative { native.load(gap.after.unsigned("gap.after"), true) }

    /** The same as [loadOlder]. */
    suspend fun load(missing: Row.NotLoaded): Unit = loadOlder(missing)

    /** Centres the window of loaded messages on a visible one while the user has scrolled up; null follows the newest. Does not block. */
    fun setWindowAnchor(seq: Long?): Unit = native.setWindowAnchor(seq?.unsigned("seq"))

    /** Hides a message for this user, permanently and on all devices. */
    suspend fun hide(message: Position): Unit = awaitNative { native.hide(message.native("message")) }

    /** Closes the view. Does not block. */
    override fun close(): Unit = native.end()
}

/** One of [Chat.items]. */
sealed interface ChatItem {
    /** Unique in the list, and stable: a pending message passes it on to its stored message. */
    val key: String

    /** A message in its current state. */
    data class Message(
        override val key: String,
        val entry: Entry,
    ) : ChatItem

    /** An unloaded range. Pass [range] to [Chat.loadOlder] or [Chat.loadNewer] when it becomes visible. */
    data class Gap(
        override val key: String,
        val range: Row.NotLoaded,
    ) : ChatItem

    /** A message of the user that is still in the outbox. */
    data class Pending(
        override val key: String,
        val message: PendingMessage,
    ) : ChatItem
}

/** Replaces the [removed] items at [index] with the [inserted] ones. */
data class ChatSplice(
    val index: Int,
    val removed: Int,
    val inserted: List<ChatItem>,
)

/** One of [Chat.rows]. */
sealed interface Row {
    /** A message in its current state. */
    data class Message(
        val entry: Entry,
    ) : Row

    /** An unloaded range between the sequence numbers [after] and [before]. [Chat.loadOlder] fetches its messages. */
    data class NotLoaded(
        val after: Long,
        val before: Long,
        /** The approximate number of messages that the edge has skipped here, for a label such as "120 messages skipped". */
        val skipped: Long = 0,
    ) : Row {
        @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
        constructor(after: Long, before: Long) : this(after, before, 0)

        @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
        fun copy(after: Long = this.after, before: Long = this.before) = copy(after, before, skipped)
    }
}

private fun KeyedRow.toApi(): ChatItem =
    when (val row = content) {
        is RowContent.Message -> ChatItem.Message(key, Entry(row.entry))
        is RowContent.Gap -> ChatItem.Gap(key, Row.NotLoaded(row.after.toLong(), row.before.toLong(), row.skipped.toLong()))
        is RowContent.Pending -> ChatItem.Pending(key, PendingMessage(row.message))
    }

private fun ChatRow.toApi(): Row =
    when (this) {
        is ChatRow.Loaded -> Row.Message(Entry(entry))
        is ChatRow.Gap -> Row.NotLoaded(after.toLong(), before.toLong(), skipped.toLong())
    }
