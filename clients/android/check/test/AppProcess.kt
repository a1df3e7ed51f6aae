package throng.sample

import android.app.Activity
import android.app.NotificationManager
import android.content.Context
import android.graphics.Bitmap
import android.graphics.Canvas
import android.net.ConnectivityManager
import android.net.NetworkCapabilities
import android.net.NetworkInfo
import android.net.NetworkInfo.DetailedState
import android.os.Handler
import android.os.Looper
import androidx.compose.ui.test.SemanticsMatcher
import androidx.compose.ui.test.hasContentDescription
import androidx.compose.ui.test.hasSetTextAction
import androidx.compose.ui.test.hasText
import androidx.compose.ui.test.junit4.v2.createEmptyComposeRule
import androidx.compose.ui.test.performClick
import androidx.compose.ui.test.performTextInput
import androidx.startup.InitializationProvider
import androidx.work.WorkInfo
import androidx.work.WorkManager
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.async
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withTimeout
import org.junit.Assert.assertEquals
import org.junit.Rule
import org.junit.runner.RunWith
import org.robolectric.Robolectric
import org.robolectric.RobolectricTestRunner
import org.robolectric.RuntimeEnvironment
import org.robolectric.Shadows.shadowOf
import org.robolectric.annotation.Config
import org.robolectric.annotation.GraphicsMode
import org.robolectric.annotation.Implementation
import org.robolectric.annotation.Implements
import org.robolectric.shadow.api.Shadow
import org.robolectric.shadows.ShadowConnectivityManager
import org.robolectric.shadows.ShadowNetworkCapabilities
import org.robolectric.shadows.ShadowNetworkInfo
import org.robolectric.shadows.ShadowPausedLooper
import throng.Client
import java.io.File

const val TIMEOUT_MS = 60_000L

/** A hidden capability, which each `NetworkRequest` requires. */
private const val NOT_VCN_MANAGED = 28
val RUN = File(System.getenv("THRONG_ANDROID_WORK"), "run")
val SAVED_FILES = RUN.resolve("no_backup")

/** Starts with the files of the preceding process, and runs the initializers of AndroidX, which Robolectric omits. */
class RestoredApp : SampleApp() {
    override fun onCreate() {
        if (SAVED_FILES.exists()) SAVED_FILES.copyRecursively(noBackupFilesDir, overwrite = true)
        Shadow.extract<SwitchableNetwork>(getSystemService(Context.CONNECTIVITY_SERVICE)).switch(false)
        Robolectric.setupContentProvider(InitializationProvider::class.java, "$packageName.androidx-startup")
        super.onCreate()
    }
}

/** Robolectric only records network callbacks. This shadow also invokes them, as Android does. */
@Implements(ConnectivityManager::class)
class SwitchableNetwork : ShadowConnectivityManager() {
    private val manager get() = RuntimeEnvironment.getApplication().getSystemService(ConnectivityManager::class.java)
    private val capabilities =
        ShadowNetworkCapabilities.newInstance().also {
            shadowOf(it).addCapability(NetworkCapabilities.NET_CAPABILITY_INTERNET)
            shadowOf(it).addCapability(NetworkCapabilities.NET_CAPABILITY_VALIDATED)
            if (RuntimeEnvironment.getApiLevel() >= 31) shadowOf(it).addCapability(NOT_VCN_MANAGED)
        }

    @Implementation
    override fun getActiveNetwork() = if (manager.activeNetworkInfo == null) null else super.getActiveNetwork()

    @Implementation
    override fun registerDefaultNetworkCallback(callback: ConnectivityManager.NetworkCallback) {
        super.registerDefaultNetworkCallback(callback)
        Handler(Looper.getMainLooper()).post { announce(callback) }
    }

    fun switch(isOn: Boolean, type: Int = ConnectivityManager.TYPE_WIFI) {
        val previous = manager.activeNetwork
        setActiveNetworkInfo(if (isOn) ShadowNetworkInfo.newInstance(DetailedState.CONNECTED, type, 0, true, NetworkInfo.State.CONNECTED) else null)
        if (isOn) setNetworkCapabilities(manager.activeNetwork, capabilities)
        for (callback in networkCallbacks.toList()) if (isOn) announce(callback) else previous?.let(callback::onLost)
    }

    private fun announce(callback: ConnectivityManager.NetworkCallback) {
        val network = manager.activeNetwork ?: return
        callback.onAvailable(network)
        callback.onCapabilitiesChanged(network, capabilities)
        if (RuntimeEnvironment.getApiLevel() >= 29) callback.onBlockedStatusChanged(network, false)
    }
}

/** One process of the sample, with the real native library, WorkManager and cluster. It starts without a network. */
@RunWith(RobolectricTestRunner::class)
@GraphicsMode(GraphicsMode.Mode.NATIVE)
@Config(application = RestoredApp::class, shadows = [SwitchableNetwork::class], qualifiers = "w360dp-h720dp-xhdpi")
abstract class AppProcess {
    @get:Rule
    val compose = createEmptyComposeRule()

    val app get() = RuntimeEnvironment.getApplication() as SampleApp

    val notifications: NotificationManager get() = app.getSystemService(NotificationManager::class.java)

    val network get() = Shadow.extract<SwitchableNetwork>(app.getSystemService(Context.CONNECTIVITY_SERVICE))

    fun command(vararg arguments: String): String {
        val process = ProcessBuilder(System.getenv("THRONG"), *arguments, "--cluster", "$RUN/cluster").redirectErrorStream(true).start()
        return process.inputStream
            .reader()
            .readText()
            .trim()
            .also { assertEquals(it, 0, process.waitFor()) }
    }

    fun token(user: String) = command("token", "--user", user)

    /** A client on another device. */
    fun connect(user: String) = Client(app.getString(R.string.edges).split(","), RUN.resolve("assets/ca.pem").toPath()) { token(user) }

    /** Runs the main looper until [block] has finished on another thread. */
    fun <T> await(block: suspend () -> T): T {
        val result = CoroutineScope(Dispatchers.Default).async { withTimeout(TIMEOUT_MS) { block() } }
        var isDone = false
        result.invokeOnCompletion { Handler(Looper.getMainLooper()).post { isDone = true } }
        val looper = Shadow.extract<ShadowPausedLooper>(Looper.getMainLooper())
        while (true) {
            looper.idle()
            if (isDone) return runBlocking { result.await() }
            looper.poll(TIMEOUT_MS)
        }
    }

    fun awaitWork(name: String, state: WorkInfo.State, attempts: Int = 0) =
        await {
            val jobs = WorkManager.getInstance(app).getWorkInfosForUniqueWorkFlow("throng.$name")
            jobs.first { it.size == 1 && it[0].state == state && it[0].runAttemptCount >= attempts }
        }

    fun awaitNodes(matcher: SemanticsMatcher, count: Int = 1) =
        compose.waitUntil("$count of ${matcher.description}", TIMEOUT_MS) { compose.onAllNodes(matcher).fetchSemanticsNodes().size == count }

    fun awaitText(text: String, count: Int = 1) = awaitNodes(hasText(text), count)

    fun click(label: String) {
        val target = hasText(label) or hasContentDescription(label)
        awaitNodes(target)
        compose.onNode(target).performClick()
    }

    fun type(text: String, field: SemanticsMatcher = hasSetTextAction()) {
        awaitNodes(field)
        compose.onNode(field).performTextInput(text)
    }

    fun Activity.screenshot(name: String) {
        compose.waitForIdle()
        val bitmap = Bitmap.createBitmap(window.decorView.width, window.decorView.height, Bitmap.Config.ARGB_8888)
        window.decorView.draw(Canvas(bitmap))
        RUN.resolve("screenshots/$name.png").outputStream().use { bitmap.compress(Bitmap.CompressFormat.PNG, 100, it) }
    }

    /** Keeps the files as a kill would leave them, with open databases. */
    fun saveFiles() {
        SAVED_FILES.deleteRecursively()
        app.noBackupFilesDir.copyRecursively(SAVED_FILES)
    }

    fun Client.countOf(text: String, channel: String = "hiking") = await { history("club", channel).entries.count { it.text == text } }
}
