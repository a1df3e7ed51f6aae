package throng.sample

import android.app.Application
import android.app.Notification
import android.app.NotificationChannel
import android.app.NotificationManager
import android.app.PendingIntent
import android.content.Intent
import android.os.Bundle
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.withContext
import throng.Push
import throng.android.Throng

open class SampleApp : Application() {
    private val notifications get() = getSystemService(NotificationManager::class.java)
    private val tokenFile get() = noBackupFilesDir.resolve("token")

    override fun onCreate() {
        super.onCreate()
        Throng.bind(
            this,
            edges = getString(R.string.edges).split(","),
            caAsset = "ca.pem".takeIf { it in assets.list("").orEmpty() },
            serverName = getString(R.string.server_name).ifEmpty { null },
        ) { tokenFile.readText() } // Replace this pasted token with a request to your back end.
        notifications.createNotificationChannel(NotificationChannel("messages", "Messages", NotificationManager.IMPORTANCE_HIGH))
    }

    suspend fun signIn(user: String, token: String) {
        withContext(Dispatchers.IO) { tokenFile.writeText(token) }
        Throng.instance.signIn(user)
    }

    suspend fun signOut() {
        Throng.instance.signOut()
        notifications.cancelAll()
        withContext(Dispatchers.IO) {
            tokenFile.delete()
            pictureCache.deleteRecursively()
        }
    }

    /** Call it from your push service, such as `FirebaseMessagingService.onMessageReceived`. */
    suspend fun showPush(push: Push) {
        if (push.withdrawal != null) {
            val shown = notifications.activeNotifications.map { Push.parse(it.notification.extras.getString(Push.KEY)) }
            if (shown.any(push::withdraws)) notifications.cancel(push.id, 0)
            return
        }
        val reply = Throng.instance.replyAction(push, "Reply") ?: return
        val open = Intent(this, MainActivity::class.java).setAction(push.id).putExtra(Push.KEY, push.payload)
        open.addFlags(Intent.FLAG_ACTIVITY_CLEAR_TOP)
        val notification =
            Notification
                .Builder(this, "messages")
                .setSmallIcon(R.drawable.chat)
                .setContentTitle(push.title)
                .setContentText(push.body)
                .setContentIntent(PendingIntent.getActivity(this, 0, open, PendingIntent.FLAG_IMMUTABLE or PendingIntent.FLAG_UPDATE_CURRENT))
                .setAutoCancel(true)
                .addExtras(Bundle().apply { putString(Push.KEY, push.payload) })
                .addAction(reply)
        notifications.notify(push.id, 0, notification.build())
    }
}
