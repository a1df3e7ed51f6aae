package throng.sample

import android.content.Context
import android.graphics.BitmapFactory
import android.net.Uri
import androidx.compose.foundation.Image
import androidx.compose.foundation.background
import androidx.compose.foundation.layout.Box
import androidx.compose.foundation.layout.size
import androidx.compose.material3.MaterialTheme
import androidx.compose.material3.Text
import androidx.compose.runtime.Composable
import androidx.compose.runtime.getValue
import androidx.compose.runtime.produceState
import androidx.compose.ui.Modifier
import androidx.compose.ui.draw.clip
import androidx.compose.ui.graphics.ImageBitmap
import androidx.compose.ui.graphics.asImageBitmap
import androidx.compose.ui.layout.ContentScale
import androidx.compose.ui.unit.dp
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.withContext
import throng.Attachment
import throng.Client
import throng.LocalFile
import throng.Position
import java.io.File

private const val PREVIEW_PIXELS = 800

/** Android empties this cache when it needs space. */
val Context.pictureCache get() = cacheDir.resolve("pictures")

/** Shows an attachment. A failed [load] is repeated when [isOnline] changes. */
@Composable
fun Picture(attachment: Attachment, isOnline: Boolean, load: suspend () -> File?) {
    if (!attachment.mediaType.startsWith("image/")) return Text(attachment.name)
    val bitmap by produceState<ImageBitmap?>(null, attachment.id, isOnline) {
        if (value == null) value = withContext(Dispatchers.IO) { runCatching { load()?.let(::decodePreview) }.getOrNull() }
    }
    Box(Modifier.size(220.dp, 140.dp).clip(MaterialTheme.shapes.small).background(MaterialTheme.colorScheme.surfaceDim)) {
        bitmap?.let { Image(it, attachment.name, Modifier.matchParentSize(), contentScale = ContentScale.Crop) }
    }
}

suspend fun Context.cachedPicture(client: Client, group: String, channel: String, message: Position, id: Long): File {
    val file = pictureCache.resolve(Uri.encode("$group/$channel/${message.epoch}-${message.seq}-$id"))
    pictureCache.mkdirs()
    if (!file.exists()) client.download(group, channel, message, id, file.toPath())
    return file
}

/** The outbox takes files, so this copies the `content:` URI to a temporary one. */
suspend fun Context.enqueuePicture(client: Client, group: String, channel: String, uri: Uri) =
    withContext(Dispatchers.IO) {
        val copy = File.createTempFile("upload", null, cacheDir)
        try {
            checkNotNull(contentResolver.openInputStream(uri)).use { input -> copy.outputStream().use(input::copyTo) }
            val bounds = readBounds(copy)
            val type = checkNotNull(bounds.outMimeType) { "This file is not a picture" }
            val picture = LocalFile(copy.toPath(), type, "picture.${type.substringAfter('/')}", bounds.outWidth, bounds.outHeight)
            client.enqueue(group, channel, "", listOf(picture))
        } finally {
            copy.delete()
        }
    }

private fun readBounds(file: File) = BitmapFactory.Options().apply { inJustDecodeBounds = true }.also { BitmapFactory.decodeFile(file.path, it) }

private fun decodePreview(file: File): ImageBitmap? {
    val options = BitmapFactory.Options().apply { inSampleSize = readBounds(file).run { maxOf(outWidth, outHeight) / PREVIEW_PIXELS } }
    return BitmapFactory.decodeFile(file.path, options)?.asImageBitmap()
}
