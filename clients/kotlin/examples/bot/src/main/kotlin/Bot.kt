// A bot that prints a channel and answers messages that mention it. After `mvn -f clients/kotlin install`:
//
//     mvn -q compile exec:java -Dexec.args="throng-data/cluster.json TOKEN GROUP CHANNEL"

package bot

import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.flow.filter
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.jsonArray
import kotlinx.serialization.json.jsonObject
import kotlinx.serialization.json.jsonPrimitive
import throng.Client
import throng.Entry
import throng.Kind
import throng.Mentions
import throng.Quote
import throng.ThrongException
import java.nio.file.Path
import kotlin.io.path.readText

fun main(args: Array<String>) {
    require(args.size == 4) { "arguments: CLUSTER_JSON TOKEN GROUP CHANNEL" }
    val (file, token, group, channel) = args
    val cluster = Json.parseToJsonElement(Path.of(file).readText()).jsonObject
    // The URLs are for networks that block UDP.
    val edges = listOf("edges", "web_sockets").flatMap { cluster[it]?.jsonArray.orEmpty() }.map { it.jsonPrimitive.content }
    val ca = Path.of(cluster.getValue("ca_cert").jsonPrimitive.content)
    Client(edges, ca) { token }.use { client -> runBlocking { Bot(client, group, channel).run() } }
}

private class Bot(
    private val client: Client,
    private val group: String,
    private val channel: String,
) {
    suspend fun run() =
        coroutineScope {
            client.join(group)
            val typing = launch { client.signals.filter { it.isTyping }.collect { println("${displayName(it.sender)} is typing") } }
            val subscription = client.subscribe(group, channel)
            println("listening as ${client.user}")
            subscription.entries.filter { it.kind == Kind.MESSAGE && !it.isGone }.collect { handle(it) }
            typing.cancel()
            subscription.endReason?.let { throw it }
        }

    private suspend fun handle(message: Entry) {
        // A system message has the app's name, which a user may have too.
        val name = if (message.isSystem) "System" else displayName(message.sender)
        println("$name: ${message.text}")
        if (message.isSystem || message.sender == client.user || client.user !in message.mentions.users) return
        try {
            client.addReaction(group, channel, message.place, "👍")
            client.typing(group, channel)
            client.send(group, channel, "Hello, $name!", quote = Quote(message.place), mentions = Mentions(users = listOf(message.sender)))
        } catch (failure: ThrongException) {
            System.err.println("cannot answer (${failure.code}): ${failure.message}")
        }
    }

    /** Profiles are cached, so this is cheap to call for every message. */
    private suspend fun displayName(user: String): String =
        try {
            val profile = client.profile(user)
            profile?.displayName.orEmpty().ifEmpty { user }
        } catch (_: ThrongException) {
            user // an older cluster has no profiles
        }
}
