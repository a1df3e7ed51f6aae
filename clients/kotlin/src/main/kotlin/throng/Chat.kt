package throng

import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.filterIsInstance
import kotlinx.coroutines.flow.flow
import kotlinx.coroutines.isActive
import kotlinx.coroutines.runBlocking

/** A live view of a channel, for a UI. It stays subscribed until it is closed. */
class Chat internal constructor(
    private val native: throng.ffi.Chat,
    private val untilClosed: suspend (suspend () -> Unit) -> Boolean,
) : AutoCloseable {
    @Volatile
    private var isClosed = false

    /**
     * The rows to display: first from the local store, then a full snapshot after each change. Completes when the chat or the
     * client is closed. Fails with a [ThrongException] when updates end for another reason, such as a kick.
     */
    val rows: Flow<List<Row>> =
        flow {
            while (true) {
                val shown =
                    try {
                        translated { native.shown() }
                    } catch (failure: ThrongException) {
                        if (isClosed) break else throw failure
                    }
                emit(shown.rows.map { it.translated() })
                if (!hasChanged(shown.version)) break
            }
        }

    private suspend fun hasChanged(version: ULong): Boolean =
        try {
            untilClosed { native.changed(version) }
        } catch (failure: ThrongException) {
            if (!isClosed) throw failure
            false
        }

    /** Loads an unloaded range into [rows], newest first. Call it when the user scrolls to the range. */
    suspend fun load(missing: Row.NotLoaded) = awaited { native.load(missing.before.toULong(), false) }

    /** Hides a message for this user, permanently and on all devices. */
    suspend fun hide(message: Place) = awaited { native.hide(message.native()) }

    override fun close() {
        isClosed = true
        native.end()
    }
}

/** One row of a chat view. */
sealed interface Row {
    /** A message in its current state. */
    data class Message(
        val entry: Entry,
    ) : Row

    /** An unloaded range between the sequence numbers [after] and [before]. [Chat.load] fetches its messages. */
    data class NotLoaded(
        val after: Long,
        val before: Long,
    ) : Row
}

private fun throng.ffi.Row.translated(): Row =
    when (this) {
        is throng.ffi.Row.Message -> Row.Message(entry.translated())
        is throng.ffi.Row.NotLoaded -> Row.NotLoaded(after.toLong(), before.toLong())
    }

/** A channel's entries in order, without gaps or duplicates. Close it to unsubscribe. */
class Subscription internal constructor(
    private val native: throng.ffi.Entries,
) : AutoCloseable {
    /** The start position: every later entry is delivered. */
    val start: Place = native.start().translated()

    /** The number of the last event that was handed over. */
    private var received = 0UL

    /**
     * The events of the subscription, for one collector at a time. Completes when the user loses access to the channel; [ended]
     * then returns the reason. No event is lost between collectors. An event whose handler fails is redelivered to the next
     * collector and, with [From.Stored], to the next run.
     */
    val events: Flow<Event> =
        flow {
            while (true) {
                val next = awaited { native.next(received) } ?: break
                try {
                    emit(next.event.translated())
                } catch (stopped: CancellationException) {
                    if (stopped.message == HAS_ENOUGH && currentCoroutineContext().isActive) finish(next.number)
                    throw stopped
                }
                received = next.number
            }
        }

    private fun finish(number: ULong) {
        received = number
        native.done(number)
    }

    /** [events] without the [Missing] ones. */
    val entries: Flow<Entry> = events.filterIsInstance<Entry>()

    /** The reason why the cluster ended the subscription. */
    suspend fun ended(): String? = awaited { native.ended() }

    override fun close() = runBlocking { native.end() }
}

/** What `first`, `take` and their like say when they stop a flow: they have what they wanted. A handler that is cancelled says something else. */
private const val HAS_ENOUGH = "Flow was aborted, no more elements needed"

private fun throng.ffi.Event.translated(): Event =
    when (this) {
        is throng.ffi.Event.Delivery -> entry.translated()
        is throng.ffi.Event.Missing -> Missing(after.translated(), upTo.translated(), forGood)
    }
