package throng

import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.withContext
import java.time.Instant

/** A position in a channel's log, which identifies an entry. */
data class Place(
    /** The incarnation of the log; it increases when the log is rebuilt. */
    val epoch: Int,
    /** The entry's sequence number. */
    val seq: Long,
)

/** Confirms that a message is durably stored. */
data class Ack(
    val place: Place,
    val storedAt: Instant,
    /** Whether an earlier attempt had already stored it. */
    val isRepeat: Boolean,
)

/** An event of a subscription. */
sealed interface Event

/** An entry of a channel: a message, or a change to one. */
class Entry internal constructor(
    val place: Place,
    val storedAt: Instant,
    val kind: Kind,
    /** The sender's idempotency key. */
    val id: Long,
    val sender: String,
    /** The message body. For a change, the current body of its message. */
    val body: ByteArray,
    /** For a change, the sequence number of the changed message. */
    val target: Long?,
    /** Whether the content is unavailable: recalled, deleted, or targeted at other users. */
    val isGone: Boolean,
    /** The key-value extensions that members have set. */
    val expansion: Map<String, String>,
) : Event {
    /** The body decoded as UTF-8. */
    val text: String get() = body.decodeToString()

    override fun toString() = "Entry($place, $kind, $sender, ${if (isGone) "gone" else text})"
}

/** A gap in a subscription. [Client.history] returns the skipped entries, unless [forGood] is set. */
data class Missing(
    val after: Place,
    val upTo: Place,
    val forGood: Boolean,
) : Event

/** The type of an entry. */
enum class Kind {
    MESSAGE,
    MODIFIED,
    RECALLED,
    DELETED,
    EXPANDED,

    /** A quoted message in another channel has changed. */
    QUOTED,

    /** A type that this version of the SDK does not know. */
    OTHER,
}

/** A page of a channel's entries, in ascending order. */
class Page internal constructor(
    val entries: List<Entry>,
    /** The last entry of the channel. */
    val head: Place,
    /** The sequence number of the oldest retained entry. */
    val oldest: Long,
)

/** A row of the user's channel list. */
data class ListedChannel(
    val group: String,
    val channel: String,
    /** The number of unread messages. */
    val unread: Long,
    /** The number of unread messages that mention the user. */
    val mentions: Long,
    val isPrivate: Boolean,
    val isPinned: Boolean,
    val hasDraft: Boolean,
    val last: LastMessage?,
)

/** The last message of a channel. For a long message, the list omits [sender] and [text]. */
data class LastMessage(
    val seq: Long,
    val storedAt: Instant,
    val isGone: Boolean,
    val sender: String?,
    val text: String?,
)

/** The state of a session. */
sealed interface State {
    /** Requests are queued while the client retries. [why] is human-readable, and null until an attempt has failed. */
    data class Waiting(
        val why: String?,
    ) : State

    /** Connected and serving requests. */
    data object Open : State

    /** Closed permanently. [code] is the protocol's error code, if any. */
    data class Closed(
        val code: String?,
        val why: String,
    ) : State
}

/** An unacknowledged message from an earlier run. */
class UnsentMessage internal constructor(
    private val native: throng.ffi.Unsent,
) {
    val group: String = native.group()
    val channel: String = native.channel()
    val body: ByteArray = native.body()

    /** Waits for the ack. */
    suspend fun stored(): Ack = awaited { native.stored().translated() }
}

/** A failed operation. The message gives the reason. */
class ThrongException internal constructor(
    message: String,
    /** The protocol's error code, such as `not_member`. */
    val code: String?,
    /** Whether a retry may succeed. */
    val isTemporary: Boolean,
    /** Whether the operation may have taken effect despite the error. */
    val outcomeUnknown: Boolean,
) : Exception(message)

/** Makes what the library throws an exception for applications. */
internal inline fun <T> translated(call: () -> T): T =
    try {
        call()
    } catch (failure: throng.ffi.Failure) {
        throw when (failure) {
            is throng.ffi.Failure.Refused -> {
                ThrongException(failure.detail, failure.code, failure.isTemporary, failure.outcomeUnknown)
            }

            is throng.ffi.Failure.Closed -> {
                ThrongException(failure.detail, failure.code, isTemporary = false, outcomeUnknown = false)
            }

            is throng.ffi.Failure.Wrong -> {
                ThrongException(failure.detail, null, isTemporary = false, outcomeUnknown = false)
            }
        }
    }

/**
 * Waits for the library. What comes after that runs on a thread of Kotlin's, also where no dispatcher is set: the library's own thread serves all
 * clients, and an app may keep it waiting.
 */
internal suspend fun <T> awaited(call: suspend () -> T): T = withContext(Dispatchers.Default) { translated { call() } }

internal fun Place.native() = throng.ffi.Place(epoch.toUInt(), seq.toULong())

internal fun throng.ffi.Place.translated() = Place(epoch.toInt(), seq.toLong())

internal fun throng.ffi.Ack.translated() = Ack(place.translated(), Instant.ofEpochMilli(tsMs.toLong()), repeat)

internal fun throng.ffi.Entry.translated() =
    Entry(
        place = place.translated(),
        storedAt = Instant.ofEpochMilli(tsMs.toLong()),
        kind = Kind.entries.getOrElse(kind.toInt() - 1) { Kind.OTHER },
        id = id.toLong(),
        sender = sender,
        body = body,
        target = target.toLong().takeIf { it != 0L },
        isGone = isGone,
        expansion = expansion,
    )

internal fun throng.ffi.Page.translated() = Page(entries.map { it.translated() }, head.translated(), oldest.toLong())

internal fun throng.ffi.Listed.translated() =
    ListedChannel(
        group = group,
        channel = channel,
        unread = unread.toLong(),
        mentions = mentions.toLong(),
        isPrivate = isPrivate,
        isPinned = isPinned,
        hasDraft = hasDraft,
        last = last?.translated(),
    )

private fun throng.ffi.Last.translated() = LastMessage(seq.toLong(), Instant.ofEpochSecond(atS.toLong()), isGone, sender, body?.decodeToString())

internal fun throng.ffi.SessionState.translated(): State =
    when (this) {
        is throng.ffi.SessionState.Waiting -> State.Waiting(why)
        is throng.ffi.SessionState.Open -> State.Open
        is throng.ffi.SessionState.Closed -> State.Closed(code, why)
    }
