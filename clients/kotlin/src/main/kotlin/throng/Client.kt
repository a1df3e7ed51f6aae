package throng

import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.flow
import kotlinx.coroutines.runBlocking
import throng.ffi.Answer
import throng.ffi.Config
import throng.ffi.NoToken
import throng.ffi.Request
import throng.ffi.Start
import throng.ffi.Tokens
import java.nio.file.Path
import kotlin.time.Duration
import kotlin.time.Duration.Companion.days

/**
 * One user's session. It starts connecting at once, fails over between edges and retries unacknowledged requests.
 *
 * @param edges the addresses of all edges, as `HOST:PORT`
 * @param ca the certificate file of the CA that signed the edges' certificates
 * @param device the name of this installation
 * @param store a local database file, one per user, which persists unacknowledged messages, the channel list and the newest messages
 * @param user the user that the tokens are issued to; required with [store]
 * @param serverName the name on the edges' certificates, if it differs from the hosts in [edges]
 * @param sendFor how long a message in the [store] is retried, including time offline
 * @param token fetches a token; called for each connection
 */
class Client(
    edges: List<String>,
    ca: Path,
    device: String = "kotlin",
    store: Path? = null,
    user: String? = null,
    serverName: String? = null,
    sendFor: Duration = 30.days,
    token: suspend () -> String,
) : AutoCloseable {
    private val native =
        translated {
            val config = Config(edges, ca.toString(), serverName, device, store?.toString(), user, sendFor.inWholeSeconds.toULong())
            throng.ffi.Client.start(config, Source(token))
        }

    @Volatile
    private var isClosed = false

    /** The session state and its changes. Completes after [State.Closed]. */
    val state: Flow<State> =
        flow {
            var last: throng.ffi.SessionState? = null
            do {
                val now = awaited { native.state(last) }
                last = now
                emit(now.translated())
            } while (last !is throng.ffi.SessionState.Closed)
        }

    /**
     * The user's channel list in display order: first from the [store], then a full snapshot after each change. Completes when
     * the client is closed.
     */
    val channels: Flow<List<ListedChannel>> =
        flow {
            native.channels().use { list ->
                do {
                    emit(list.rows().map { it.translated() })
                } while (untilClosed { list.changed() })
            }
        }

    /** Fetches the current channel list from the cluster, for example after a push notification has woken the app. */
    suspend fun currentChannels(): List<ListedChannel> =
        native.channels().use { list ->
            awaited { list.refresh() }
            list.rows().map { it.translated() }
        }

    /** Waits until the session is open. Fails if it is closed permanently. */
    suspend fun opened() = awaited { native.opened() }

    /** Creates a group. Idempotent for its creator. */
    suspend fun createGroup(group: String) = ask(Request.CreateGroup(group))

    /** Creates a channel in a group. */
    suspend fun createChannel(
        group: String,
        channel: String,
    ) = ask(Request.CreateChannel(group, channel))

    /** Joins a group. */
    suspend fun join(group: String) = ask(Request.Join(group))

    /** Leaves a group. */
    suspend fun leave(group: String) = ask(Request.Leave(group))

    /**
     * Sends a message. Returns once a quorum of replicas has it on disk.
     *
     * Messages to one channel are stored in call order: the message is queued before this function first suspends. With a
     * [store][Client], it is sent even if the caller is cancelled. [id] is an idempotency key: the same [id] and body are stored
     * once.
     */
    suspend fun send(
        group: String,
        channel: String,
        body: ByteArray,
        id: Long? = null,
    ): Ack = stored(Request.Send(group, channel, body, id?.toULong()))

    /** Sends a text message. */
    suspend fun send(
        group: String,
        channel: String,
        text: String,
        id: Long? = null,
    ): Ack = send(group, channel, text.toByteArray(), id)

    /** Edits a message. */
    suspend fun modify(
        group: String,
        channel: String,
        target: Place,
        body: ByteArray,
    ): Ack = stored(Request.Modify(group, channel, target.native(), body))

    /** Edits a text message. */
    suspend fun modify(
        group: String,
        channel: String,
        target: Place,
        text: String,
    ): Ack = modify(group, channel, target, text.toByteArray())

    /** Recalls a message. */
    suspend fun recall(
        group: String,
        channel: String,
        target: Place,
    ): Ack = stored(Request.Recall(group, channel, target.native()))

    /** Deletes another member's message for everyone. */
    suspend fun delete(
        group: String,
        channel: String,
        target: Place,
    ): Ack = stored(Request.Delete(group, channel, target.native()))

    /** Sets and removes key-value extensions of a message, such as reactions or pins. */
    suspend fun expand(
        group: String,
        channel: String,
        target: Place,
        set: Map<String, String> = emptyMap(),
        remove: List<String> = emptyList(),
    ): Ack = stored(Request.Expand(group, channel, target.native(), set, remove))

    /** Opens a live view of a channel. Messages in the [store][Client] are available at once, even offline. */
    fun chat(
        group: String,
        channel: String,
    ): Chat = Chat(translated { native.chat(group, channel) }, ::untilClosed)

    /** Subscribes to a channel's entries, as a bot would. No entry committed after this returns is missed. */
    suspend fun subscribe(
        group: String,
        channel: String,
        from: From = From.Now,
    ): Subscription = Subscription(awaited { native.subscribe(group, channel, from.native()) })

    /** Reads entries before or after a sequence number; by default, the newest. A [limit] of 0 uses the cluster's default. */
    suspend fun history(
        group: String,
        channel: String,
        before: Long? = null,
        after: Long? = null,
        limit: Int = 0,
    ): Page {
        val anchor = (after ?: before ?: 0).toULong()
        val answer = answer(Request.History(group, channel, anchor, after != null, limit.toUInt()))
        return (answer as Answer.Read).page.translated()
    }

    /** Lists the user's groups. */
    suspend fun groups(): List<String> =
        buildList {
            do {
                val answer = answer(Request.Groups(lastOrNull())) as Answer.Names
                addAll(answer.names)
            } while (answer.more && answer.names.isNotEmpty())
        }

    /** Advances the user's read position in a channel and syncs it to all devices. Does not block. */
    fun hasRead(
        group: String,
        channel: String,
        place: Place,
    ) = translated { native.hasRead(group, channel, place.native()) }

    /** Pins a channel to the top of [channels], or unpins it. */
    suspend fun pin(
        group: String,
        channel: String,
        pinned: Boolean = true,
    ) = ask(Request.Pin(group, channel, pinned))

    /** Saves a draft for all devices; an empty text clears it. Call it when the user pauses typing. */
    suspend fun keepDraft(
        group: String,
        channel: String,
        text: String,
    ) = ask(Request.KeepDraft(group, channel, text.toByteArray()))

    /** Returns the saved draft; empty if there is none. */
    suspend fun draft(
        group: String,
        channel: String,
    ): String = (answer(Request.ReadDraft(group, channel)) as Answer.Draft).body.decodeToString()

    /** Removes a user from a group. */
    suspend fun kick(
        group: String,
        user: String,
    ) = ask(Request.Kick(group, user))

    /** Mutes a user for a duration; [Duration.ZERO] unmutes. */
    suspend fun mute(
        group: String,
        user: String,
        time: Duration,
    ) = ask(Request.Mute(group, user, time.inWholeSeconds.toULong()))

    /**
     * The unacknowledged messages of an earlier run, which the client resends from the [store][Client]. The first call returns
     * all of them.
     */
    fun unsent(): List<UnsentMessage> = native.unsent().map(::UnsentMessage)

    /** Call when the OS reports a network change. Delivery resumes within a second. */
    suspend fun networkChanged() = awaited { native.networkChanged() }

    /** Call when the app enters the background. Notifies the edge and suspends all traffic until [foreground]. */
    suspend fun background() = awaited { native.background() }

    /** Call when the app returns to the foreground or receives a push notification. Reconnects immediately. */
    suspend fun foreground() = awaited { native.foreground() }

    /** Closes the session, waiting at most half a second to notify the edge. Later requests fail. */
    override fun close() {
        isClosed = true
        runBlocking { native.disconnect() }
    }

    /** Waits for a change; false if there is none because the client was closed. */
    private suspend fun untilClosed(change: suspend () -> Unit): Boolean =
        try {
            awaited { change() }
            true
        } catch (failure: ThrongException) {
            if (!isClosed) throw failure
            false
        }

    /** Queues the request on the caller's thread, before the first suspension: after it, calls run on a pool in any order. */
    private suspend fun answer(request: Request): Answer {
        currentCoroutineContext().ensureActive()
        return native.begin(request).use { call -> awaited { call.answer() } }
    }

    private suspend fun ask(request: Request) {
        answer(request)
    }

    private suspend fun stored(request: Request): Ack = (answer(request) as Answer.Stored).ack.translated()
}

/** The start position of a subscription. */
sealed interface From {
    /** At the head of the channel: new entries only. */
    data object Now : From

    /** At the first entry. */
    data object First : From

    /** After a saved position. */
    data class After(
        val place: Place,
    ) : From

    /** After the last entry processed in an earlier run with the same store. After a crash, the last second is redelivered. */
    data object Stored : From
}

private fun From.native(): Start =
    when (this) {
        From.Now -> Start.Head
        From.First -> Start.First
        is From.After -> Start.After(place.native())
        From.Stored -> Start.Stored
    }

/** Called on a thread that may wait. */
private class Source(
    private val token: suspend () -> String,
) : Tokens {
    override fun token(): String =
        try {
            runBlocking { token.invoke() }
        } catch (failure: Exception) {
            throw NoToken.Because(failure.message ?: failure.toString())
        }
}
