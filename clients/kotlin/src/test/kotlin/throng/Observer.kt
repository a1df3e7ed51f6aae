package throng

import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.buildJsonObject
import kotlinx.serialization.json.jsonArray
import kotlinx.serialization.json.jsonPrimitive
import kotlinx.serialization.json.put
import java.nio.file.Path
import java.security.MessageDigest
import java.util.HexFormat
import kotlin.system.exitProcess

/** An observer for replays; see observer.sh. */
fun main() {
    val env = System.getenv()
    val token = env.getValue("THRONG_TOKEN")
    val group = env.getValue("THRONG_GROUP")
    val channels = Json.parseToJsonElement(env.getValue("THRONG_CHANNELS")).jsonArray.map { it.jsonPrimitive.content }
    val client =
        Client(
            edges = env.getValue("THRONG_EDGES").split(","),
            ca = Path.of(env.getValue("THRONG_CA")),
            user = env.getValue("THRONG_USER"),
            store = Path.of(env.getValue("THRONG_STORE")),
        ) { token }
    Thread {
        System.`in`.readAllBytes()
        client.close()
        exitProcess(0)
    }.start()
    runBlocking(Dispatchers.Default) {
        for (channel in channels) launch { watch(client, group, channel) }
    }
}

private suspend fun watch(client: Client, group: String, channel: String) {
    // One that was killed goes on where it was.
    val subscription = client.subscribe(group, channel, From.Stored)
    tell {
        put("ch", channel)
        put("from_seq", subscription.start.seq)
    }
    subscription.entries.collect { entry ->
        val hash = MessageDigest.getInstance("SHA-256").digest(entry.body)
        tell {
            put("ch", channel)
            put("seq", entry.place.seq)
            put("client_id_str", entry.id.toULong().toString())
            put("sender", entry.sender)
            put("hash", HexFormat.of().formatHex(hash))
        }
    }
    // Nothing is said when the client is closed.
    subscription.ended()?.let { error("$channel: $it") }
}

private fun tell(line: kotlinx.serialization.json.JsonObjectBuilder.() -> Unit) {
    // In one piece, also when the process is killed.
    System.out.write("${buildJsonObject(line)}\n".toByteArray())
}
