package throng

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.async
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.launch
import kotlinx.coroutines.withContext
import kotlinx.coroutines.withTimeoutOrNull
import throng.ffi.ChannelCommand
import throng.ffi.Command
import throng.ffi.MessageCommand
import throng.ffi.Reply
import throng.ffi.Upload
import throng.ffi.Uploads
import java.io.IOException
import java.io.InputStream
import java.io.OutputStream
import java.net.HttpURLConnection
import java.net.URI
import java.nio.file.Files
import java.nio.file.Path
import java.nio.file.Paths
import java.nio.file.StandardCopyOption
import java.security.SecureRandom
import java.util.UUID
import java.util.concurrent.atomic.AtomicLong

private const val CHUNK_BYTES = 64 * 1024
private const val PUTS_MAX = 3
private const val STALL_MS = 60_000

/** Gets the bytes transferred and the total, on a background thread. */
typealias Progress = (done: Long, total: Long) -> Unit

/** A file of a message. Dimensions and duration are 0 if unknown; [thumbnail] is the id of another upload with a small picture of it. */
data class Attachment(
    val id: Long,
    val name: String,
    val mediaType: String,
    val size: Long,
    val width: Int = 0,
    val height: Int = 0,
    val durationMs: Long = 0,
    val thumbnail: Long? = null,
)

/** Where to `PUT` a file, with these headers and its size as `Content-Length`. */
class UploadUrl internal constructor(
    val url: String,
    val headers: Map<String, String>,
    val expiresInMs: Long,
)

/** Where to `GET` the files and thumbnails of a message, by id. */
class FileUrls internal constructor(
    val urls: Map<Long, String>,
    val expiresInMs: Long,
)

/** The methods that [Client] has for attachments. Cancelling the caller ends a transfer. An unusable local file is an [IOException]. */
sealed class FileMethods : ThreadMethods() {
    /** Uploads a file, to attach it to one message of this channel. */
    suspend fun upload(group: String, channel: String, file: Path, mediaType: String, progress: Progress = { _, _ -> }): Attachment {
        val (id, size) = withContext(Dispatchers.IO) { (SecureRandom().nextLong() or 1L) to Files.size(file) }
        val reported = AtomicLong()
        val monotonicProgress: Progress = { done, _ -> progress(reported.updateAndGet { maxOf(it, done) }, size) }
        var failure = transferFailed("the store has not kept the file")
        var attempts = 0
        while (true) {
            // The cluster decides whether the file has arrived, because the response to a PUT can be lost.
            val target = prepareUpload(group, channel, id, size, mediaType) ?: return Attachment(id, file.fileName.toString(), mediaType, size)
            if (attempts++ == PUTS_MAX) throw failure
            try {
                put(target.url, target.headers, file, size, monotonicProgress)
            } catch (failed: ThrongException) {
                failure = failed
            }
        }
    }

    /** Saves an attachment or a thumbnail. A failed or cancelled download leaves [file] as it was. */
    suspend fun download(group: String, channel: String, message: Position, id: Long, file: Path, progress: Progress = { _, _ -> }) {
        save(fileUrls(group, channel, message), id, file, progress)
    }

    /** Like [download], for a file of [reportedFileUrls]. */
    suspend fun downloadReported(group: String, channel: String, message: Position, id: Long, file: Path, progress: Progress = { _, _ -> }) {
        save(reportedFileUrls(group, channel, message), id, file, progress)
    }

    private suspend fun save(files: FileUrls, id: Long, file: Path, progress: Progress) {
        val url = files.urls[id] ?: throw ThrongException("the message has no such file", "target_unknown")
        val partial = file.resolveSibling(".${UUID.randomUUID()}.part")
        withContext(Dispatchers.IO) {
            try {
                Files.newOutputStream(partial).use { output ->
                    transfer(url, progress) { copy ->
                        setRequestProperty("Accept-Encoding", "identity")
                        requireOk()
                        copy(inputStream, output, contentLengthLong)
                    }
                }
                ensureActive()
                Files.move(partial, file, StandardCopyOption.ATOMIC_MOVE)
            } finally {
                Files.deleteIfExists(partial)
            }
        }
    }

    /** Starts an upload under a random [id]. Repeat it after the `PUT`: null means that the file is stored. */
    suspend fun prepareUpload(group: String, channel: String, id: Long, size: Long, mediaType: String): UploadUrl? {
        val reply = request(Command.InChannel(group, channel, ChannelCommand.PrepareUpload(id.toULong(), size.unsigned("size"), mediaType)))
        return (reply as? Reply.FoundUpload)?.let { UploadUrl(it.url, it.headers, it.expiresInMs.toLong()) }
    }

    /** Returns short-lived download URLs for a message's attachments and thumbnails. */
    suspend fun fileUrls(group: String, channel: String, message: Position): FileUrls = readFiles(group, channel, message, false)

    /** Returns URLs for the files that a message's open report keeps, even after a recall. Needs the permission `delete_messages`. */
    suspend fun reportedFileUrls(group: String, channel: String, message: Position): FileUrls = readFiles(group, channel, message, true)

    private suspend fun readFiles(group: String, channel: String, message: Position, reported: Boolean): FileUrls {
        val reply = request(Command.OnMessage(group, channel, message.native("message"), MessageCommand.ReadFiles(reported))) as Reply.FoundFiles
        return FileUrls(reply.urls.mapKeys { it.key.toLong() }, reply.expiresInMs.toLong())
    }
}

/** Performs the uploads of a client's outbox until that client is closed or released. */
internal fun Uploads.serve() {
    CoroutineScope(Dispatchers.Default).launch {
        use {
            while (true) {
                val upload = next() ?: break
                launch { upload.use { it.perform() } }
            }
        }
    }
}

private suspend fun Upload.perform() =
    coroutineScope {
        val (url, headers, path, size) = request()
        val sending =
            launch {
                val result = runCatching { put(url, headers, Paths.get(path), size.toLong()) { done, _ -> progress(done.toULong()) } }
                finish(result.exceptionOrNull()?.let { (it as? ThrongException)?.message ?: it.javaClass.name })
            }
        ended()
        sending.cancel()
    }

private suspend fun put(url: String, headers: Map<String, String>, file: Path, size: Long, progress: Progress) =
    transfer(url, progress) { copy ->
        requestMethod = "PUT"
        doOutput = true
        setFixedLengthStreamingMode(size)
        // An idle connection in the pool would outlive the client's suspension.
        setRequestProperty("Connection", "close")
        for ((name, value) in headers) setRequestProperty(name, value)
        Files.newInputStream(file).use { copy(it, outputStream, size) }
        requireOk()
    }

private fun transferFailed(reason: String) = ThrongException("the transfer has failed: $reason", "transfer_failed", isTemporary = true)

private fun HttpURLConnection.requireOk() {
    if (responseCode != HttpURLConnection.HTTP_OK) throw IOException("the store has answered $responseCode")
}

/** Runs [exchange] outside the caller's scope and watches it, because a blocked write has no timeout and ignores cancellation. */
private suspend fun transfer(url: String, progress: Progress, exchange: HttpURLConnection.(copy: (InputStream, OutputStream, Long) -> Unit) -> Unit) =
    withContext(Dispatchers.IO) {
        val connection = runCatching { URI(url).toURL().openConnection() as HttpURLConnection }.getOrElse { throw transferFailed("no HTTP URL") }
        connection.instanceFollowRedirects = false
        connection.useCaches = false
        connection.connectTimeout = STALL_MS
        connection.readTimeout = STALL_MS
        val done = AtomicLong()
        val copy: (InputStream, OutputStream, Long) -> Unit = { input, output, total ->
            val buffer = ByteArray(CHUNK_BYTES)
            for (count in generateSequence { input.read(buffer).takeIf { it >= 0 } }) {
                output.write(buffer, 0, count)
                ensureActive()
                progress(done.addAndGet(count.toLong()), maxOf(total, done.get()))
            }
            if (done.get() < total) throw IOException("the file is incomplete")
        }
        val worker = CoroutineScope(Dispatchers.IO).async { connection.exchange(copy) }
        // An earlier `disconnect` does nothing while the worker is still connecting.
        worker.invokeOnCompletion { failure -> if (failure != null) connection.disconnect() }
        try {
            do {
                val before = done.get()
            } while (withTimeoutOrNull(STALL_MS.toLong()) { worker.join() } == null && done.get() != before)
            if (worker.isCompleted) worker.await() else throw IOException("it has stalled")
        } catch (failure: IOException) {
            throw transferFailed(failure.toString().replace(url, "the store"))
        } finally {
            // It can block until a read times out.
            CoroutineScope(Dispatchers.IO).async { connection.disconnect() }
        }
    }
