package throng.sample

import android.app.Application
import android.app.Notification
import android.app.NotificationChannel
import android.app.NotificationManager
import android.app.PendingIntent
import android.content.Intent
import android.os.Bundle
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.MainScope
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.collectLatest
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.last
import kotlinx.coroutines.launch
import kotlinx.coroutines.withContext
import throng.Client
import throng.Push
import throng.State
import throng.android.Account
import throng.android.Throng

open class SampleApp : Application() {
    private val notifications get() = getSystemService(NotificationManager::class.java)
    private val tokenFile get() = noBackupFilesDir.resolve("token")

    /** Why the cluster has ended the last sign-in; null if it has not. */
    val signOutReason = MutableStateFlow<String?>(null)

    override fun onCreate() {
        super.onCreate()
        Throng.bind(
            this,
            edges = getString(R.string.edges).split(","),
            caAsset = "ca.pem".takeIf { it in assets.list("").orEmpty() },
            serverName = getString(R.string.server_name).ifEmpty { null },
        ) { tokenFile.readText() } // Replace this pasted token with a request to your back end.
        notifications.createNotificationChannel(NotificationChannel("messages", "Messages", NotificationManager.IMPORTANCE_HIGH))
        MainScope().launch { Throng.instance.account.collectLatest { if (it is Account.SignedIn) signOutWhenRevoked(it.client) } }
    }

    /** The name of an erased user can pass to another person, who must not inherit the store and its outbox. */
    private suspend fun signOutWhenRevoked(client: Client) {
        val closed = client.state.last() as State.Closed
        if (closed.code == "token_invalid") runCatching { signOut("Sign in again: ${closed.why}") }
    }

    suspend fun signIn(user: String, token: String) {
        val previous =
            when (val account = Throng.instance.account.first()) {
                is Account.SignedIn -> account.user
                is Account.Failed -> account.user
                Account.SignedOut -> null
            }
        // Removing the device needs the previous user's token.
        if (previous != null && previous != user) signOut()
        withContext(Dispatchers.IO) { tokenFile.writeText(token) }
        Throng.instance.signIn(user)
    }

    suspend fun signOut(reason: String? = null) =
        withContext(Dispatchers.IO + NonCancellable) {
            Throng.instance.signOut()
            notifications.cancelAll()
            tokenFile.delete()
            pictureCache.deleteRecursively()
            signOutReason.value = reason
        }

    /** Call it from your push service, such as `FirebaseMessagingService.onMessageReceived`. */
    suspend fun showPush(push: Push) {
        if (push.withdrawal != null) {
            val shown = notifications.activeNotifications.map { Push.parse(it.notification.extras.getString(Push.KEY)) }
            if (shown.any(push::withdraws)) notifications.cancel(push.id, 0)
            return
        }
        if (Throng.instance.account.first() == Account.SignedOut) return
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
        // A test push has no message to reply to.
        Throng.instance.replyAction(push, "Reply")?.let(notification::addAction)
        notifications.notify(push.id, 0, notification.build())
    }
}
