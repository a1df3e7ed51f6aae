package throng.android

import android.app.Notification
import android.app.NotificationManager
import android.app.PendingIntent
import android.app.RemoteInput
import android.content.BroadcastReceiver
import android.content.Context
import android.content.Intent
import android.graphics.drawable.Icon
import android.net.Uri
import android.os.Build
import kotlinx.coroutines.launch
import kotlinx.coroutines.withTimeoutOrNull
import throng.Push
import java.nio.ByteBuffer
import java.security.MessageDigest
import kotlin.time.Duration.Companion.seconds

/** Enqueues a direct reply from a notification. */
internal class ReplyReceiver : BroadcastReceiver() {
    companion object {
        private const val TEXT = "text"
        private const val USER = "user"
        private const val NOTIFICATION = "notification"

        /** Android gives a receiver ten seconds. The worker continues after that. */
        private val DEADLINE = 8.seconds

        /** How long a notification stays after its reply. */
        private val LINGER = 2.seconds

        fun action(context: Context, user: String, push: Push, label: CharSequence, notificationId: Int): Notification.Action {
            // Intents that differ only in their extras would share one PendingIntent.
            val identity = Uri.fromParts("throng", "$user/${push.id}/${push.message}", notificationId.toString())
            val intent = Intent(context, ReplyReceiver::class.java).setData(identity).addFlags(Intent.FLAG_RECEIVER_FOREGROUND)
            intent.putExtra(Push.KEY, push.payload).putExtra(USER, user).putExtra(NOTIFICATION, notificationId)
            val mutable = if (Build.VERSION.SDK_INT >= Build.VERSION_CODES.S) PendingIntent.FLAG_MUTABLE else 0
            val pending = PendingIntent.getBroadcast(context, 0, intent, mutable or PendingIntent.FLAG_UPDATE_CURRENT)
            val input = RemoteInput.Builder(TEXT).setLabel(label).build()
            val icon = Icon.createWithResource("android", android.R.drawable.ic_menu_send)
            return Notification.Action
                .Builder(icon, label, pending)
                .addRemoteInput(input)
                .build()
        }
    }

    override fun onReceive(context: Context, intent: Intent) {
        val push = Push.parse(intent.getStringExtra(Push.KEY)) ?: return
        val message = push.message ?: return
        val text =
            RemoteInput
                .getResultsFromIntent(intent)
                ?.getCharSequence(TEXT)
                ?.toString()
                .orEmpty()
        val id = intent.getIntExtra(NOTIFICATION, 0)
        val throng = Throng.instance
        val broadcast = goAsync()
        val reply =
            throng.scope.launch {
                val account = throng.reopenedAccount()
                // A notification that has outlived its user's sign-in must not send as the next user.
                val isStale = account == Account.SignedOut || (account is Account.SignedIn && account.user != intent.getStringExtra(USER))
                if (isStale) return@launch context.updateNotification(push.id, id) { setTimeoutAfter(1) }
                val client = (account as? Account.SignedIn)?.client?.takeIf { text.isNotBlank() }
                var isSaved = false
                try {
                    client?.enqueue(message.group, message.channel, text.toByteArray(), id = idempotencyKey("$message\n$text")) ?: return@launch
                    isSaved = true
                    throng.work.flushOutbox(replace = true)
                } finally {
                    // Without a saved reply the notification stays, so that the user can try again.
                    context.updateNotification(push.id, id) {
                        if (isSaved) setRemoteInputHistory(arrayOf(text)).setTimeoutAfter(LINGER.inWholeMilliseconds)
                    }
                }
                client.flush(DEADLINE)
            }
        throng.scope.launch { withTimeoutOrNull(DEADLINE) { reply.join() } }.invokeOnCompletion { broadcast.finish() }
    }

    /** Silently ends the notification's progress indicator. From Android 9, `cancel` does not remove a notification that awaits this update. */
    private fun Context.updateNotification(tag: String, id: Int, change: Notification.Builder.() -> Unit) {
        val manager = getSystemService(NotificationManager::class.java)
        val shown = manager.activeNotifications.find { it.tag == tag && it.id == id } ?: return
        val builder = Notification.Builder.recoverBuilder(this, shown.notification)
        builder.setOnlyAlertOnce(true).change()
        manager.notify(tag, id, builder.build())
    }

    /** A repeated broadcast gets the same key, so the cluster stores the reply once. */
    private fun idempotencyKey(reply: String) = ByteBuffer.wrap(MessageDigest.getInstance("SHA-256").digest(reply.toByteArray())).long or 1L
}
