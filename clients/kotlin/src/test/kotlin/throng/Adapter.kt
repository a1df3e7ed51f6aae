// The conformance adapter of the Kotlin SDK (docs/conformance-adapters.md): maps JSON lines to the public API.
// The scenario driver shares its `internal` items.

package throng.adapter

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.cancelChildren
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.catch
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonArray
import kotlinx.serialization.json.JsonElement
import kotlinx.serialization.json.JsonNull
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonPrimitive
import kotlinx.serialization.json.contentOrNull
import kotlinx.serialization.json.jsonObject
import kotlinx.serialization.json.jsonPrimitive
import throng.Attachment
import throng.Chat
import throng.Client
import throng.Entry
import throng.From
import throng.InboxEvent
import throng.InboxStart
import throng.ListedChannel
import throng.Missing
import throng.Place
import throng.Push
import throng.Row
import throng.Subscription
import throng.ThrongException
import java.nio.file.Path

private val FEATURES = "history changes drafts members chat list mentions inbox signals push review threads files search".split(" ")

private val input = System.`in`.bufferedReader()

fun main() =
    runBlocking {
        emit("adapter" to 1, "name" to "throng-kotlin", "transports" to listOf("quic", "websocket"), "features" to FEATURES)
        while (true) {
            val open = Command(read() ?: break)
            val client = Client(open.list("edges"), Path.of(open.string("ca_file"))) { open.string("token") }
            val close = coroutineScope { App(client, this).serve(open).also { coroutineContext.cancelChildren() } }
            client.disconnect()
            close?.reply("ok" to null)
        }
    }

internal suspend fun read() = withContext(Dispatchers.IO) { input.readLine() }?.let(::parse)

internal fun parse(text: String) = Json.parseToJsonElement(text).jsonObject

/** Handles events until the flow ends or the SDK fails it. */
internal fun <T> CoroutineScope.follow(events: Flow<T>, handle: (T) -> Unit) {
    launch(start = CoroutineStart.UNDISPATCHED) { events.catch { if (it !is ThrongException) throw it }.collect(handle) }
}

/** The state of one case. Runs on the single thread of `runBlocking`. */
private class App(
    private val client: Client,
    scope: CoroutineScope,
) : CoroutineScope by scope {
    private val subscriptions = mutableMapOf<Pair<String, String>, Subscription>()
    private val chats = mutableMapOf<Pair<String, String>, Chat>()

    /** Starts commands until `close`, which it returns. */
    suspend fun serve(open: Command): Command? {
        follow(client.signals) { report("signal", it.group to it.channel, "sender" to it.sender, "text" to it.text) }
        open.reply("ok" to null)
        while (true) {
            val command = read()?.let(::Command)
            if (command == null || command.op == "close") return command
            launch {
                try {
                    command.reply("ok" to command.execute())
                } catch (failure: ThrongException) {
                    command.reply("error" to failure.code)
                }
            }
        }
    }

    private suspend fun Command.execute(): Any? =
        when (op) {
            "join" -> client.join(group)
            "send" -> mapOf(*(attach() ?: send()).place.fields())
            "subscribe" -> subscribe()
            "unsubscribe" -> subscriptions.remove(key)?.unsubscribe()
            "history" -> client.history(group, channel, number("before"), number("after"), limit).entries.map { it.place.seq }
            "modify" -> client.modify(group, channel, place, text).let {}
            "reply" -> client.reply(group, channel, place, text).let {}
            "keep_draft" -> client.keepDraft(group, channel, text)
            "member_count" -> client.memberCount(group)
            "chat" -> chat()
            "load_older" -> chats.getValue(key).run { lastGap()?.let { loadOlder(it) } }
            "load_newer" -> chats.getValue(key).run { lastGap()?.let { loadNewer(it) } }
            "hide" -> client.hide(group, channel, epoch, seqs)
            "channel_list" -> follow(client.channelList(includeHidden = true)) { rows -> emit("event" to "list", "rows" to rows.map { it.fields() }) }
            "mark_read" -> client.markRead(group, channel, place)
            "mark_unread" -> client.markUnread(group, channel, place)
            "mark_all_read" -> client.markAllRead()
            "badge" -> client.badge()
            "mentions" -> client.mentions(group, cursor).run { mapOf("seqs" to mentions.map { it.place.seq }, "next" to next, "more" to more) }
            "search" -> client.search(group, text, cursor = cursor).run { mapOf("seqs" to hits.map { it.message.place.seq }, "next" to next) }
            "inbox" -> inbox(inboxStart)
            "signal" -> client.signal(group, channel, text, contentType)
            "parse_push" -> Push.parse(text)?.run { mapOf("id" to id, "seq" to message?.place?.seq?.toString(), "withdrawal" to withdrawal) }
            "withdraws" -> Push.parse(text)?.withdraws(Push.parse(string("shown"))) == true
            "review_notifications" -> client.reviewNotifications(list("shown").mapNotNull { Push.parse(it) }).obsolete.map { it.id }
            else -> error("unknown operation $op")
        }

    private suspend fun Command.send() =
        client.send(group, channel, text, null, contentType, expansion = map("expansion"), pushText = string("push_text"), silent = flag("silent"))

    private suspend fun Command.attach() =
        map("attachment").takeIf { it.isNotEmpty() }?.let {
            val file = Attachment(it.getValue("id").toLong(), it.getValue("name"), it.getValue("media_type"), it.getValue("size").toLong())
            client.send(group, channel, listOf(file), text)
        }

    private suspend fun Command.subscribe() {
        val subscription = client.subscribe(group, channel, if (number("seq") == null) From.Now else From.After(place), flag("allow_skip"))
        subscriptions[key] = subscription
        launch {
            subscription.events.collect {
                when (it) {
                    is Entry -> report("entry", key, *it.place.fields(), "text" to it.text)
                    is Missing -> report("gap", key, *it.upTo.fields())
                }
            }
            subscription.endReason?.let { report("ended", key, "code" to it.code) }
        }
    }

    private fun Command.chat() {
        val chat = client.chat(group, channel)
        chats[key] = chat
        follow(chat.audience) { report("audience", key, "typists" to it.typists, "typing" to it.typing, "viewers" to it.viewers) }
        follow(chat.rows) { rows ->
            val gaps = rows.filterIsInstance<Row.NotLoaded>().map { listOf(it.after + 1, it.before - 1) }
            report("chat", key, "messages" to rows.filterIsInstance<Row.Message>().map { it.entry.fields() }, "not_loaded" to gaps)
        }
    }

    private suspend fun Chat.lastGap() = rows.first().filterIsInstance<Row.NotLoaded>().lastOrNull()

    private suspend fun inbox(start: InboxStart) =
        follow(client.inbox(start).events) {
            when (it) {
                is InboxEvent.Cursor -> emit("event" to "inbox_cursor", "cursor" to it.cursor)
                is InboxEvent.Entry -> report("inbox_entry", it.group to it.channel, *it.entry.place.fields())
                is InboxEvent.Gone -> report("inbox_gone", it.group to it.channel, "after" to it.after.seq, "last" to it.upTo.seq)
                is InboxEvent.Ended -> report("inbox_ended", it.group to it.channel, "seq" to it.place.seq, "uncapped" to it.uncapped)
            }
        }
}

internal open class Command(
    protected val json: JsonObject,
) {
    val op = string("op")
    val group = string("group")
    val channel = string("channel")
    val key = group to channel
    val text = string("text")
    val cursor = optional("cursor")
    val limit = number("limit")?.toInt() ?: 0
    val contentType = string("content_type")
    val seqs = list("seqs").map { it.toLong() }
    val inboxStart = cursor?.let(InboxStart::After) ?: if (flag("from_beginning")) InboxStart.Beginning else InboxStart.Now
    val epoch get() = string("epoch").toUInt().toInt()
    val place get() = Place(epoch, string("seq").toLong())

    fun optional(name: String) = (json[name] as? JsonPrimitive)?.contentOrNull

    fun string(name: String) = optional(name).orEmpty()

    fun number(name: String) = optional(name)?.toLong()

    fun flag(name: String) = optional(name).toBoolean()

    fun list(name: String) = (json[name] as? JsonArray).orEmpty().map { it.jsonPrimitive.content }

    fun map(name: String) = (json[name] as? JsonObject).orEmpty().mapValues { it.value.jsonPrimitive.content }

    fun reply(result: Pair<String, Any?>) = emit("id" to number("id"), result)
}

private fun Place.fields() = arrayOf("epoch" to epoch.toUInt().toLong(), "seq" to seq)

private fun Entry.fields() =
    mapOf(*place.fields(), "text" to text, "version" to version, "gone" to (gone != null)) +
        mapOf("content_type" to contentType, "mentions" to mentions.users, "expansion" to expansion)

private fun ListedChannel.fields() =
    mapOf("group" to group, "channel" to channel, "epoch" to head.epoch.toUInt().toLong(), "head" to head.seq, "read_seq" to read.seq) +
        mapOf("unread" to unread, "mentions" to mentions, "badge" to badge, "level" to notifications.level) +
        mapOf("hidden" to isHidden, "stale" to isStale, "last_text" to last?.text)

private fun report(event: String, key: Pair<String, String?>, vararg fields: Pair<String, Any?>) =
    emit("event" to event, "group" to key.first, "channel" to key.second, *fields)

/** Prints a line. `plain` converts any value that has no JSON form. */
internal fun emit(vararg fields: Pair<String, Any?>, plain: (Any) -> Any = { error("cannot encode $it") }) {
    System.out.write("${encode(fields.toMap(), plain)}\n".toByteArray())
    System.out.flush()
}

private fun encode(value: Any?, plain: (Any) -> Any): JsonElement =
    when (value) {
        null, Unit -> JsonNull
        is String -> JsonPrimitive(value)
        is Number -> JsonPrimitive(value)
        is Boolean -> JsonPrimitive(value)
        is Enum<*> -> JsonPrimitive(value.name.lowercase())
        is List<*> -> JsonArray(value.map { encode(it, plain) })
        is Map<*, *> -> JsonObject(value.entries.associate { it.key as String to encode(it.value, plain) })
        else -> encode(plain(value), plain)
    }
