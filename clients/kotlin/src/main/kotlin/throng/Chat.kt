package throng

import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.flow
import throng.ffi.ChatRow

/** A live view of a channel, for a UI. It stays subscribed until it is closed. */
class Chat internal constructor(
    private val native: throng.ffi.Chat,
    private val isClientClosed: () -> Boolean,
) : AutoCloseable {
    /**
     * The rows to display, oldest first: from the local store at once, then a full snapshot after each change. Completes when the
     * chat or the client is closed. Fails with a [ThrongException] when updates end for another reason, such as a kick.
     */
    val rows: Flow<List<Row>> =
        flow {
            var version: ULong? = null
            while (true) {
                val view = awaitedUnless({ native.isClosed() || isClientClosed() }) { native.next(version) } ?: break
                version = view.version
                emit(view.rows.map { it.translated() })
            }
        }

    /** The channel's typists and viewers, at once and after each change. Completes or fails like [rows]. */
    val audience: Flow<Audience> =
        flow {
            var last: throng.ffi.Audience? = null
            while (true) {
                val next = awaitedUnless({ native.isClosed() || isClientClosed() }) { native.audience(last) } ?: break
                last = next
                emit(next.translated())
            }
        }

    /** Loads the newest messages of an unloaded range into [rows]. Call it when the user scrolls up to the range. */
    suspend fun loadOlder(gap: Row.NotLoaded): Unit = awaited { native.load(gap.before.unsigned("gap.before"), false) }

    /** Loads the oldest messages of an unloaded range into [rows]. Call it when the user scrolls down to the range. */
    suspend fun loadNewer(gap: Row.NotLoaded): Unit = awaited { native.load(gap.after.unsigned("gap.after"), true) }

    /** The same as [loadOlder]. */
    suspend fun load(missing: Row.NotLoaded): Unit = loadOlder(missing)

    /** Hides a message for this user, permanently and on all devices. */
    suspend fun hide(message: Place): Unit = awaited { native.hide(message.native("message")) }

    /** Closes the view. Does not block. */
    override fun close(): Unit = native.end()
}

/** One row of a chat view. */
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

private fun ChatRow.translated(): Row =
    when (this) {
        is ChatRow.Loaded -> Row.Message(Entry(entry))
        is ChatRow.Gap -> Row.NotLoaded(after.toLong(), before.toLong(), skipped.toLong())
    }
