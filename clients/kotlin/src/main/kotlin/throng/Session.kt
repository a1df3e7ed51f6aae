package throng

import kotlinx.coroutines.runBlocking
import throng.ffi.Config
import throng.ffi.NoToken
import throng.ffi.Tokens
import java.nio.file.Path
import java.security.KeyStore
import javax.net.ssl.TrustManagerFactory
import javax.net.ssl.X509TrustManager

/** The state of a session. */
sealed interface State {
    /** Requests are queued while the client retries. [why] is human-readable, and null until an attempt has failed. */
    data class Waiting(
        val why: String?,
    ) : State

    /** Connected and serving requests. */
    data object Open : State

    /** Closed permanently. [code] is the reason, as in [ThrongException.code]; null if the application has closed the client. */
    data class Closed(
        val code: String?,
        val why: String,
    ) : State
}

/** The protocol of a connection to an edge. */
enum class Transport {
    QUIC,

    /** The fallback for networks that block UDP. */
    WEB_SOCKET,
}

/** An unacknowledged message from an earlier run. */
class UnsentMessage internal constructor(
    private val native: throng.ffi.Unsent,
) {
    val group: String = native.group()
    val channel: String = native.channel()
    val body: ByteArray = native.body()
    val attachments: List<Attachment> = native.attachments().map { it.translated() }

    /** For a reply in a thread: its root. */
    val threadRoot: Place? = native.threadRoot()?.translated()

    /** Waits for the ack. */
    suspend fun stored(): Ack = awaited { native.stored().translated() }
}

/** An empty path, as from an unset variable, must fail: it would select the system's CAs or a temporary store. */
internal fun Path.native(): String = toString().ifEmpty { "." }

/** Starts a native client. The native library finds the system's CAs itself, except on Android, where only Java knows them. */
internal fun startSession(
    config: Config,
    token: suspend () -> String,
    isAndroid: Boolean = System.getProperty("java.vm.name") == "Dalvik",
): throng.ffi.Client =
    translated {
        config.wellFormed("config")
        if (config.ca.isEmpty() && isAndroid) {
            throng.ffi.Client.startWithRoots(config, javaRoots(), TokenSource(token))
        } else {
            throng.ffi.Client.start(config, TokenSource(token))
        }
    }

/** The CA certificates of Java's default trust store, in DER. */
private fun javaRoots(): List<ByteArray> {
    val factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm())
    factory.init(null as KeyStore?)
    return factory.trustManagers.filterIsInstance<X509TrustManager>().flatMap { manager -> manager.acceptedIssuers.map { it.encoded } }
}

/** Fetches tokens, on a thread of the native library that may block. */
private class TokenSource(
    private val token: suspend () -> String,
) : Tokens {
    override fun token(): String =
        try {
            runBlocking { token.invoke() }.wellFormed("token")
        } catch (failure: Throwable) {
            // The bindings would turn an `Error`, such as that of `TODO()`, into an empty token.
            throw NoToken.Because(failure.message ?: failure.toString())
        }
}
