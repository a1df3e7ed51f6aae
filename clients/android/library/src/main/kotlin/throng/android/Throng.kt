package throng.android

import android.app.Application
import android.app.Notification
import android.content.Context
import android.net.ConnectivityManager
import android.net.Network
import android.util.Log
import androidx.lifecycle.Lifecycle
import androidx.lifecycle.LifecycleEventObserver
import androidx.lifecycle.ProcessLifecycleOwner
import kotlinx.coroutines.CoroutineExceptionHandler
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.Job
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.SupervisorJob
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.collectLatest
import kotlinx.coroutines.flow.combine
import kotlinx.coroutines.flow.distinctUntilChanged
import kotlinx.coroutines.flow.emitAll
import kotlinx.coroutines.flow.filterNotNull
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.flow
import kotlinx.coroutines.flow.update
import kotlinx.coroutines.launch
import kotlinx.coroutines.supervisorScope
import kotlinx.coroutines.sync.Mutex
import kotlinx.coroutines.sync.withLock
import kotlinx.coroutines.withContext
import kotlinx.coroutines.withTimeoutOrNull
import throng.Client
import throng.Push
import throng.PushAddress
import throng.SendStatus
import throng.State
import throng.ThrongException
import kotlin.time.Duration
import kotlin.time.Duration.Companion.days
import kotlin.time.Duration.Companion.seconds

internal const val TAG = "throng"

/** The signed-in user's account on this device. */
sealed interface Account {
    data object SignedOut : Account

    /** The store is open; [client] need not be connected. */
    data class SignedIn(
        val user: String,
        val client: Client,
    ) : Account

    /** The client could not start, as with a full disk or an invalid CA. Each use of the client, and each return to the app, tries again. */
    data class Failed(
        val user: String,
        val error: Exception,
    ) : Account
}

/**
 * Owns the signed-in user's [Client], and binds it to the process lifecycle, the default network and WorkManager. Leave the client's lifecycle
 * calls to this class. All methods are main-safe. Use it only in the app's main process, because the store allows one writer.
 */
class Throng private constructor(
    private val context: Context,
    private val openClient: suspend (user: String, Installation) -> Client,
) {
    companion object {
        @Volatile
        private var bound: Throng? = null

        /** The result of [bind]. */
        val instance: Throng get() = checkNotNull(bound) { "call Throng.bind in Application.onCreate" }

        /**
         * Call it once, in `Application.onCreate`. It does no I/O: the store opens at first use, and the client connects only while an activity is
         * visible or background work needs it. The other arguments are those of [Client.open].
         *
         * @param caAsset the name of an asset with a private CA's certificate; by default, the system's CAs
         * @param token fetches a token for the user; called for each connection, also in the background
         */
        fun bind(
            application: Application,
            edges: List<String>,
            caAsset: String? = null,
            serverName: String? = null,
            sendFor: Duration = 30.days,
            token: suspend (user: String) -> String,
        ): Throng {
            check(bound?.context !== application) { "Throng.bind was already called" }
            return Throng(application) { user, installation ->
                val ca = caAsset?.let { name -> application.assets.open(name).use { it.readBytes() } }
                val store = installation.prepareStore()
                Client.open(edges, null, installation.device, store, user, serverName, sendFor, ca, inBackground = true) { token(user) }
            }.also {
                bound = it
                it.observeSystem()
            }
        }
    }

    internal val scope = CoroutineScope(SupervisorJob() + Dispatchers.IO + CoroutineExceptionHandler { _, error -> Log.w(TAG, error) })
    internal val work = BackgroundWork(context)
    private val isVisible = MutableStateFlow(false)
    private val network = MutableStateFlow<Network?>(null)
    private val holds = MutableStateFlow(0)

    /** Guards [installation] and [binding], and orders the changes of [current]. */
    private val mutex = Mutex()
    private val installation by lazy { Installation(context.noBackupFilesDir.resolve("throng")) }
    private var binding: Job? = null
    private val current = MutableStateFlow<Account?>(null)

    /** The account and its changes. The first value arrives once the store is open, also offline. */
    val account: Flow<Account> =
        flow {
            if (current.value == null) locked { restore() }
            emitAll(current.filterNotNull())
        }

    /** The signed-in user's client; null if there is no user. After [Account.Failed] it opens the store again, and throws if that fails. */
    suspend fun client(): Client? =
        when (val account = reopenedAccount()) {
            is Account.SignedIn -> account.client
            is Account.Failed -> throw account.error
            Account.SignedOut -> null
        }

    /**
     * Signs a user in until [signOut], also across restarts. It does not wait for the network. Another user's store is deleted first, with its
     * outbox. For the same user it keeps the store, and replaces only a client that has closed, as after a suspension. If the back end has
     * signed the user out or erased them, call [signOut] first: the name may now belong to someone else.
     */
    suspend fun signIn(user: String): Client =
        locked {
            val previous = current.value as? Account.SignedIn
            if (previous?.user == user && previous.client.state.first() !is State.Closed) return@locked previous.client
            if (installation.user == user) {
                unbind()
            } else {
                if (installation.user != null) endAccount(SIGN_OUT_TIMEOUT)
                installation.switchUser(user)
            }
            val client = open(user).getOrThrow()
            if (installation.push != null) work.registerDevice()
            client
        }

    /**
     * Removes the device from the cluster, closes the client, and deletes the store with its outbox. Returns false if the cluster has not
     * confirmed within [timeout]. The user is then signed out too, but pushes may continue until the token is deleted or registered again.
     */
    suspend fun signOut(timeout: Duration = SIGN_OUT_TIMEOUT): Boolean = locked { endAccount(timeout) }

    /** Saves a push token, also offline or signed out. A worker registers it for this and each later user. See [Client.registerDevice]. */
    suspend fun setPushToken(provider: String, token: String, options: PushOptions = PushOptions()) =
        setPush(PushRegistration(provider, token, options))

    /** Like [setPushToken], for a Firebase installation id or a UnifiedPush endpoint. */
    suspend fun setPushAddress(address: PushAddress, options: PushOptions = PushOptions()) =
        setPush(PushRegistration(address.provider, address.token, options, address.p256dh, address.auth))

    /**
     * Creates a direct-reply action for the notification with the tag `push.id` and [notificationId]. The reply goes into the outbox, and the
     * notification then disappears. Returns null if no user is signed in, or the push has no message.
     */
    suspend fun replyAction(push: Push, label: CharSequence, notificationId: Int = 0): Notification.Action? =
        locked { installation.user }?.takeIf { push.message != null }?.let { ReplyReceiver.action(context, it, push, label, notificationId) }

    /** Keeps the client connected while [block] runs, also in the background. Returns null if no user is signed in. Set a timeout around it. */
    suspend fun <T> withConnection(block: suspend (Client) -> T): T? = client()?.let { holding { block(it) } }

    /** The account, after another attempt to open a client that has failed. */
    internal suspend fun reopenedAccount(): Account {
        if (current.value is Account.Failed) locked { restore() }
        return account.first()
    }

    internal suspend fun pushRegistration(): PushRegistration? = locked { installation.push }

    private suspend fun setPush(registration: PushRegistration) =
        locked {
            if (installation.updatePush(registration) && installation.user != null) work.registerDevice()
        }

    /** Runs a change off the main thread, and to its end even if the caller's screen closes. */
    private suspend fun <T> locked(change: suspend () -> T): T = withContext(Dispatchers.IO + NonCancellable) { mutex.withLock { change() } }

    private suspend fun <T> holding(block: suspend () -> T): T {
        holds.update { it + 1 }
        try {
            return block()
        } finally {
            holds.update { it - 1 }
        }
    }

    private fun observeSystem() {
        val callback =
            object : ConnectivityManager.NetworkCallback() {
                override fun onAvailable(available: Network) = network.update { available }

                override fun onLost(lost: Network) = network.update { it.takeIf { it != lost } }
            }
        // The callback reports the current network too.
        context.getSystemService(ConnectivityManager::class.java).registerDefaultNetworkCallback(callback)
        ProcessLifecycleOwner.get().lifecycle.addObserver(
            LifecycleEventObserver { _, event -> isVisible.value = event.targetState.isAtLeast(Lifecycle.State.STARTED) },
        )
        scope.launch {
            isVisible.first { it }
            locked {
                restore()
                // The cluster evicts the devices that were registered least recently.
                if (installation.user != null && installation.push != null) work.registerDevice()
            }
        }
        scope.launch { isVisible.collect { if (it && current.value is Account.Failed) locked { restore() } } }
    }

    private suspend fun restore() {
        if (current.value != null && current.value !is Account.Failed) return
        val user = installation.user
        if (user == null) current.value = Account.SignedOut else open(user)
    }

    private suspend fun open(user: String): Result<Client> =
        try {
            val client = openClient(user, installation)
            client.setNetworkAvailable(network.value != null)
            binding =
                scope.launch {
                    supervisorScope {
                        launch { followNetwork(client) }
                        launch { followVisibility(client) }
                        launch { followOutbox(client) }
                    }
                }
            current.value = Account.SignedIn(user, client)
            Result.success(client)
        } catch (error: Exception) {
            current.value = Account.Failed(user, error)
            Result.failure(error)
        }

    private suspend fun unbind() {
        binding?.cancelAndJoin()
        (current.value as? Account.SignedIn)?.client?.disconnect()
    }

    private suspend fun endAccount(timeout: Duration): Boolean {
        restore()
        val client = (current.value as? Account.SignedIn)?.client
        val wasSignedOut = installation.user == null
        work.cancel()
        val isRemoved = client != null && runCatching { withTimeoutOrNull(timeout) { holding { client.signOut() } } }.getOrNull() != null
        unbind()
        runCatching { client?.signOutLocally() }
        installation.switchUser(null)
        current.value = Account.SignedOut
        return isRemoved || wasSignedOut
    }

    private suspend fun followNetwork(client: Client) {
        var previous: Network? = null
        network.collect { next ->
            ignoringRefusal {
                client.setNetworkAvailable(next != null)
                if (next != null && previous != null) client.networkChanged()
            }
            previous = next
        }
    }

    private suspend fun followVisibility(client: Client) =
        combine(isVisible, holds) { visible, count -> visible to (count > 0) }.distinctUntilChanged().collectLatest { (visible, held) ->
            ignoringRefusal {
                if (!visible) client.setActive(false)
                if (visible || held) client.foreground() else client.background()
            }
        }

    /** Schedules the worker as soon as a message is pending, because a process can die without any callback. */
    private suspend fun followOutbox(client: Client) {
        var known: Set<Long>? = null
        client.outbox.collect { messages ->
            val pending = messages.filter { it.status !is SendStatus.Failed }.mapTo(HashSet()) { it.id }
            // The first value must not replace the worker that has started this process, or reset its backoff.
            if (!known.orEmpty().containsAll(pending)) work.flushOutbox(replace = known != null)
            known = pending
        }
    }

    /** A closed client or a failed socket shows in [Client.state]. */
    private inline fun ignoringRefusal(call: () -> Unit) {
        try {
            call()
        } catch (error: ThrongException) {
            Log.d(TAG, "a lifecycle call has failed: ${error.code}")
        }
    }
}

private val SIGN_OUT_TIMEOUT = 5.seconds
