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
 * One user's session. It begins to connect at once, moves to another edge when one is lost, and repeats what has no answer yet.
 *
 * @param edges all edges, `HOST:PORT`
 * @param ca the file of the CA that signed the edges' certificates
 * @param device this installation
 * @param store a file on this device, one for each user: it keeps messages without an answer, the list of channels and the newest messages
 * @param user who the tokens are for; needed for [store]
 * @param serverName the name on the edges' certificates, if it is none of [edges]
 * @param sendFor for how long a message in the [store] is tried, also without a network
 * @param token gets a token; called for each connection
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

    /** How the session stands, and every change of it. It ends with [State.Closed]. */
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
     * All channels of the user, as people want to see them: at first as the [store] has them, and then whenever something has changed. It ends
     * when the client is closed.
     */
    val channels: Flow<List<ListedChannel>> =
        flow {
            native.channels().use { list ->
                do {
                    emit(list.rows().map { it.translated() })
                } while (untilClosed { list.changed() })
            }
        }

    /** The same as it is now at the cluster: for a push that has woken the app. */
    suspend fun currentChannels(): List<ListedChannel> =
        native.channels().use { list ->
            awaited { list.refresh() }
            list.rows().map { it.translated() }
        }

    /** Waits until the session is open. Fails if it never will be. */
    suspend fun opened() = awaited { native.opened() }

    /** Makes a group. Succeeds again for whoever made it. */
    suspend fun createGroup(group: String) = ask(Request.CreateGroup(group))

    /** Makes a channel of a group. */
    suspend fun createChannel(
        group: String,
        channel: String,
    ) = ask(Request.CreateChannel(group, channel))

    /** Becomes a member of a group. */
    suspend fun join(group: String) = ask(Request.Join(group))

    /** Is a member of a group no more. */
    suspend fun leave(group: String) = ask(Request.Leave(group))

    /**
     * Sends a message. When this returns, a majority of the cluster's nodes has it on disk.
     *
     * Messages of one channel are stored in the order of the calls: the message is queued before this function first suspends. With a
     * [store][Client] a message is sent also if nobody waits any more. The same [id] and body again are stored once.
     */
    suspend fun send(
        group: String,
        channel: String,
        body: ByteArray,
        id: Long? = null,
    ): Ack = stored(Request.Send(group, channel, body, id?.toULong()))

    /** Sends a text. */
    suspend fun send(
        group: String,
        channel: String,
        text: String,
        id: Long? = null,
    ): Ack = send(group, channel, text.toByteArray(), id)

    /** Gives a message another body. */
    suspend fun modify(
        group: String,
        channel: String,
        target: Place,
        body: ByteArray,
    ): Ack = stored(Request.Modify(group, channel, target.native(), body))

    /** Gives a message another text. */
    suspend fun modify(
        group: String,
        channel: String,
        target: Place,
        text: String,
    ): Ack = modify(group, channel, target, text.toByteArray())

    /** Takes a message back. */
    suspend fun recall(
        group: String,
        channel: String,
        target: Place,
    ): Ack = stored(Request.Recall(group, channel, target.native()))

    /** Takes somebody else's message away, for all. */
    suspend fun delete(
        group: String,
        channel: String,
        target: Place,
    ): Ack = stored(Request.Delete(group, channel, target.native()))

    /** Sets and removes keys of a message, for reactions or pins. */
    suspend fun expand(
        group: String,
        channel: String,
        target: Place,
        set: Map<String, String> = emptyMap(),
        remove: List<String> = emptyList(),
    ): Ack = stored(Request.Expand(group, channel, target.native(), set, remove))

    /** Opens a channel for a screen. What the [store][Client] has of it is there at once, also without a network. */
    fun chat(
        group: String,
        channel: String,
    ): Chat = Chat(translated { native.chat(group, channel) }, ::untilClosed)

    /** Receives a channel entry by entry, as bots do. When this returns, nothing that comes from then on is missed. */
    suspend fun subscribe(
        group: String,
        channel: String,
        from: From = From.Now,
    ): Subscription = Subscription(awaited { native.subscribe(group, channel, from.native()) })

    /** Reads entries before or after the number of one; without either, the last ones. A [limit] of 0 leaves their number to the cluster. */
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

    /** The groups that the user is in. */
    suspend fun groups(): List<String> =
        buildList {
            do {
                val answer = answer(Request.Groups(lastOrNull())) as Answer.Names
                addAll(answer.names)
            } while (answer.more && answer.names.isNotEmpty())
        }

    /** Takes note that the user has read a channel up to a place; all devices learn of it. Returns at once. */
    fun hasRead(
        group: String,
        channel: String,
        place: Place,
    ) = translated { native.hasRead(group, channel, place.native()) }

    /** Puts a channel before others in [channels], or takes that back. */
    suspend fun pin(
        group: String,
        channel: String,
        pinned: Boolean = true,
    ) = ask(Request.Pin(group, channel, pinned))

    /** Keeps what the user has begun to write, for all devices; nothing for no draft. Call it when the user pauses. */
    suspend fun keepDraft(
        group: String,
        channel: String,
        text: String,
    ) = ask(Request.KeepDraft(group, channel, text.toByteArray()))

    /** What the user has begun to write; nothing for no draft. */
    suspend fun draft(
        group: String,
        channel: String,
    ): String = (answer(Request.ReadDraft(group, channel)) as Answer.Draft).body.decodeToString()

    /** Takes a user out of a group. */
    suspend fun kick(
        group: String,
        user: String,
    ) = ask(Request.Kick(group, user))

    /** Lets a user write nothing for a while; [Duration.ZERO] ends it. */
    suspend fun mute(
        group: String,
        user: String,
        time: Duration,
    ) = ask(Request.Mute(group, user, time.inWholeSeconds.toULong()))

    /** Messages that an earlier run has left in the [store][Client]; the client sends them by itself. The first call gets them all. */
    fun unsent(): List<UnsentMessage> = native.unsent().map(::UnsentMessage)

    /** Call it when the system says that there is another network: messages flow again within a second. */
    suspend fun networkChanged() = awaited { native.networkChanged() }

    /** Call it when the app leaves the screen. The edge is told, and the client sends nothing until [foreground]. */
    suspend fun background() = awaited { native.background() }

    /** Call it when the app is on the screen again, or when a push has come: the client connects at once. */
    suspend fun foreground() = awaited { native.foreground() }

    /** Ends the session and tells the edge, for half a second at most. Whatever is asked for after that fails. */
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

/** Where a subscription begins. */
sealed interface From {
    /** With what comes from now on. */
    data object Now : From

    /** With the first entry. */
    data object First : From

    /** After a place held from earlier. */
    data class After(
        val place: Place,
    ) : From

    /** After what the app has done with in an earlier run with the same store. After a crash, the last second comes again. */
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
