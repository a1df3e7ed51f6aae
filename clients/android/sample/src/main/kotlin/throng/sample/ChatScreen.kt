package throng.sample

import androidx.activity.compose.rememberLauncherForActivityResult
import androidx.activity.result.PickVisualMediaRequest
import androidx.activity.result.contract.ActivityResultContracts.PickVisualMedia
import androidx.compose.foundation.layout.Arrangement
import androidx.compose.foundation.layout.Box
import androidx.compose.foundation.layout.Column
import androidx.compose.foundation.layout.PaddingValues
import androidx.compose.foundation.layout.Row
import androidx.compose.foundation.layout.fillMaxWidth
import androidx.compose.foundation.layout.padding
import androidx.compose.foundation.layout.widthIn
import androidx.compose.foundation.lazy.LazyColumn
import androidx.compose.foundation.lazy.itemsIndexed
import androidx.compose.foundation.lazy.rememberLazyListState
import androidx.compose.foundation.shape.RoundedCornerShape
import androidx.compose.material3.Icon
import androidx.compose.material3.IconButton
import androidx.compose.material3.MaterialTheme
import androidx.compose.material3.OutlinedTextField
import androidx.compose.material3.Surface
import androidx.compose.material3.Text
import androidx.compose.material3.TextButton
import androidx.compose.runtime.Composable
import androidx.compose.runtime.LaunchedEffect
import androidx.compose.runtime.getValue
import androidx.compose.runtime.mutableStateOf
import androidx.compose.runtime.produceState
import androidx.compose.runtime.remember
import androidx.compose.runtime.saveable.rememberSaveable
import androidx.compose.runtime.setValue
import androidx.compose.ui.Alignment
import androidx.compose.ui.Modifier
import androidx.compose.ui.platform.LocalContext
import androidx.compose.ui.res.painterResource
import androidx.compose.ui.unit.dp
import androidx.lifecycle.compose.LifecycleResumeEffect
import throng.Chat
import throng.ChatItem
import throng.Client
import throng.Entry
import throng.PendingMessage
import throng.SendStatus
import throng.ThrongException
import java.time.ZoneId
import java.time.format.DateTimeFormatter
import java.time.format.FormatStyle

@Composable
fun ChatScreen(client: Client, group: String, channel: String, isOnline: Boolean) {
    var chat by remember { mutableStateOf<Chat?>(null) }
    var error by remember { mutableStateOf<String?>(null) }
    val newestFirst by produceState(emptyList<ChatItem>(), client, group, channel) {
        try {
            client.openChat(group, channel).use { opened ->
                chat = opened
                opened.items.collect { value = it.asReversed() }
            }
        } catch (failure: ThrongException) {
            error = failure.message
        }
    }
    val list = rememberLazyListState()
    // A list keeps its visible rows in place, which would hide a new message below them.
    LaunchedEffect(newestFirst.firstOrNull()?.key) { if (list.firstVisibleItemIndex <= 1) list.scrollToItem(0) }
    Column {
        LazyColumn(Modifier.weight(1f), list, PaddingValues(12.dp, 8.dp), reverseLayout = true) {
            itemsIndexed(newestFirst, { _, item -> item.key }) { index, item ->
                when (item) {
                    is ChatItem.Message -> {
                        MessageRow(client, group, channel, item.entry, isOnline)
                    }

                    is ChatItem.Pending -> {
                        PendingRow(client, item.message)
                    }

                    is ChatItem.Gap -> {
                        LaunchedEffect(item.range, isOnline) {
                            runCatching { if (index < list.firstVisibleItemIndex) chat?.loadNewer(item.range) else chat?.loadOlder(item.range) }
                        }
                    }
                }
            }
        }
        error?.let { Text(it, Modifier.padding(16.dp), MaterialTheme.colorScheme.error) } ?: Composer(client, group, channel)
    }
}

@Composable
private fun Composer(client: Client, group: String, channel: String) {
    val perform = rememberActions()
    var draft by rememberSaveable { mutableStateOf("") }
    val picker =
        rememberLauncherForActivityResult(PickVisualMedia()) { uri ->
            if (uri !=
                null
            ) {
                perform { enqueuePicture(client, group, channel, uri) }
            }
        }
    val send = {
        val text = draft
        draft = ""
        perform { runCatching { client.enqueue(group, channel, text) }.onFailure { draft = text + draft }.getOrThrow() }
    }
    Row(Modifier.padding(4.dp, 8.dp), verticalAlignment = Alignment.CenterVertically) {
        IconButton({ picker.launch(PickVisualMediaRequest(PickVisualMedia.ImageOnly)) }) { Icon(painterResource(R.drawable.add), "Add a picture") }
        OutlinedTextField(
            draft,
            { draft = it },
            Modifier.weight(1f),
            placeholder = { Text("Message") },
            maxLines = 4,
            shape = RoundedCornerShape(28.dp),
        )
        IconButton(send, enabled = draft.isNotBlank()) { Icon(painterResource(R.drawable.send), "Send") }
    }
}

@Composable
private fun MessageRow(client: Client, group: String, channel: String, entry: Entry, isOnline: Boolean) {
    val context = LocalContext.current
    val isOwn = entry.sender == client.user
    val name by produceState(entry.sender, entry.sender) {
        runCatching { client.profile(entry.sender) }.getOrNull()?.let { value = it.displayName.ifEmpty { it.user } }
    }
    LifecycleResumeEffect(entry.place) {
        runCatching { client.hasRead(group, channel, entry.place) }
        onPauseOrDispose {}
    }
    val time = DateTimeFormatter.ofLocalizedTime(FormatStyle.SHORT).format(entry.storedAt.atZone(ZoneId.systemDefault()))
    Bubble(name.takeUnless { isOwn }, if (entry.isGone) "This message is unavailable" else entry.text, time) {
        for (file in entry.attachments) Picture(file, isOnline) { context.cachedPicture(client, group, channel, entry.place, file.id) }
    }
}

@Composable
private fun PendingRow(client: Client, message: PendingMessage) {
    val perform = rememberActions()
    val label =
        when (val status = message.status) {
            SendStatus.Waiting -> "Waiting to send"
            SendStatus.Sending -> "Sending"
            is SendStatus.Uploading -> "Uploading ${100 * status.sent / status.total.coerceAtLeast(1)}%"
            is SendStatus.Failed -> "Not sent: ${status.error.message}"
        }
    Column {
        Bubble(null, message.text, label, isPending = true) {
            for (file in message.attachments) Picture(file, isOnline = false) { message.localPaths[file.id]?.toFile() }
        }
        if (message.status is SendStatus.Failed) {
            Row(Modifier.fillMaxWidth(), Arrangement.End) {
                TextButton({ perform { client.retrySend(message.id) } }) { Text("Retry") }
                TextButton({ perform { client.cancelSend(message.id) } }) { Text("Delete") }
            }
        }
    }
}

/** [sender] is null for the user's own messages. */
@Composable
private fun Bubble(sender: String?, text: String, footer: String, isPending: Boolean = false, pictures: @Composable () -> Unit) {
    val colors = MaterialTheme.colorScheme
    val color = if (sender == null) colors.primaryContainer.copy(alpha = if (isPending) 0.45f else 1f) else colors.surfaceContainerHigh
    Box(Modifier.fillMaxWidth().padding(vertical = 3.dp), if (sender == null) Alignment.CenterEnd else Alignment.CenterStart) {
        Surface(Modifier.widthIn(max = 280.dp), RoundedCornerShape(16.dp), color, colors.onSurface) {
            Column(Modifier.padding(12.dp, 8.dp), Arrangement.spacedBy(2.dp)) {
                if (sender != null) Text(sender, color = colors.primary, style = MaterialTheme.typography.labelLarge)
                pictures()
                if (text.isNotEmpty()) Text(text)
                Text(footer, Modifier.align(Alignment.End), colors.onSurfaceVariant, style = MaterialTheme.typography.labelSmall)
            }
        }
    }
}
