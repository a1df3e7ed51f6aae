package throng.android

import android.util.AtomicFile
import throng.Client
import java.io.File
import java.io.FileNotFoundException
import java.io.IOException
import java.nio.file.Path
import java.util.Base64
import java.util.Properties
import java.util.UUID

/** The options of [Client.registerDevice]. */
data class PushOptions(
    val language: String = "",
    val hidePreviews: Boolean = false,
    val threadBadge: Boolean = false,
)

internal class PushRegistration(
    val provider: String,
    val token: String,
    val options: PushOptions,
    val p256dh: ByteArray = byteArrayOf(),
    val auth: ByteArray = byteArrayOf(),
)

/** The files of this installation: its device name, user and push registration, and the user's store. Blocking, and not thread-safe. */
internal class Installation(
    directory: File,
) {
    private val storeDirectory = directory.resolve("store")
    private val file = AtomicFile(directory.resolve("installation.properties"))
    private var saved = Properties()

    init {
        try {
            // Before Android 11, a kill during a write leaves only a backup, which this restores.
            file.openRead().use(saved::load)
        } catch (error: FileNotFoundException) {
            if (file.baseFile.exists()) throw error
        }
        // Completes a sign-out that a kill has interrupted.
        if (user == null) storeDirectory.deleteRecursively()
    }

    val user: String? get() = saved.getProperty("user")

    val device: String get() = saved.getProperty("device")

    val push: PushRegistration?
        get() {
            val token = saved.getProperty("token") ?: return null
            val options = PushOptions(saved.getProperty("language"), saved["hidePreviews"] == "true", saved["threadBadge"] == "true")
            val (p256dh, auth) = listOf("p256dh", "auth").map { Base64.getDecoder().decode(saved.getProperty(it)) }
            return PushRegistration(saved.getProperty("provider"), token, options, p256dh, auth)
        }

    fun prepareStore(): Path = storeDirectory.apply { mkdirs() }.resolve("chat.db").toPath()

    /** Deletes the store, which must be closed. */
    fun switchUser(next: String?) {
        update { remove("user") }
        if (!storeDirectory.deleteRecursively()) throw IOException("cannot delete $storeDirectory")
        if (next != null) update { put("user", next) }
    }

    /** Returns whether the registration has changed. */
    fun updatePush(push: PushRegistration): Boolean =
        update {
            put("provider", push.provider)
            put("token", push.token)
            put("language", push.options.language)
            put("hidePreviews", push.options.hidePreviews.toString())
            put("threadBadge", push.options.threadBadge.toString())
            put("p256dh", Base64.getEncoder().encodeToString(push.p256dh))
            put("auth", Base64.getEncoder().encodeToString(push.auth))
        }

    private fun update(change: Properties.() -> Unit): Boolean {
        val next = (saved.clone() as Properties).apply(change)
        next.putIfAbsent("device", "android-${UUID.randomUUID()}")
        if (next == saved) return false
        val output = file.startWrite()
        try {
            next.store(output, null)
        } catch (error: IOException) {
            file.failWrite(output)
            throw error
        }
        file.finishWrite(output)
        saved = next
        return true
    }
}
