package throng.sample

import android.content.Context
import android.graphics.Bitmap
import android.graphics.BitmapFactory
import android.graphics.Matrix
import android.graphics.RectF
import android.media.ExifInterface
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
            val upright = RectF(0f, 0f, bounds.outWidth.toFloat(), bounds.outHeight.toFloat()).also { readOrientation(copy).mapRect(it) }
            val picture = LocalFile(copy.toPath(), type, "picture.${type.substringAfter('/')}", upright.width().toInt(), upright.height().toInt())
            client.enqueue(group, channel, "", listOf(picture))
        } finally {
            copy.delete()
        }
    }

private fun readBounds(file: File) = BitmapFactory.Options().apply { inJustDecodeBounds = true }.also { BitmapFactory.decodeFile(file.path, it) }

/** A camera stores the pixels as its sensor is mounted. Returns the transformation that shows them upright. */
private fun readOrientation(file: File): Matrix {
    val exif = runCatching { file.inputStream().buffered().use { ExifInterface(it) } }.getOrNull()
    val (degrees, isMirrored) =
        when (exif?.getAttributeInt(ExifInterface.TAG_ORIENTATION, ExifInterface.ORIENTATION_NORMAL)) {
            ExifInterface.ORIENTATION_FLIP_HORIZONTAL -> 0f to true
            ExifInterface.ORIENTATION_ROTATE_90 -> 90f to false
            ExifInterface.ORIENTATION_TRANSPOSE -> 90f to true
            ExifInterface.ORIENTATION_ROTATE_180 -> 180f to false
            ExifInterface.ORIENTATION_FLIP_VERTICAL -> 180f to true
            ExifInterface.ORIENTATION_ROTATE_270 -> 270f to false
            ExifInterface.ORIENTATION_TRANSVERSE -> 270f to true
            else -> 0f to false
        }
    return Matrix().apply {
        setRotate(degrees)
        if (isMirrored) postScale(-1f, 1f)
    }
}

internal fun decodePreview(file: File): ImageBitmap? {
    val options = BitmapFactory.Options().apply { inSampleSize = readBounds(file).run { maxOf(outWidth, outHeight) / PREVIEW_PIXELS } }
    val stored = BitmapFactory.decodeFile(file.path, options) ?: return null
    return Bitmap.createBitmap(stored, 0, 0, stored.width, stored.height, readOrientation(file), true).asImageBitmap()
}
