package throng.sample

import android.Manifest.permission.ACCESS_LOCAL_NETWORK
import android.app.Activity
import android.app.Notification
import android.app.RemoteInput
import android.content.Intent
import android.graphics.Bitmap
import android.graphics.Canvas
import android.graphics.Paint
import android.net.ConnectivityManager
import android.net.Uri
import android.os.Bundle
import android.os.Looper
import androidx.compose.ui.test.hasContentDescription
import androidx.compose.ui.test.hasText
import androidx.work.WorkInfo
import kotlinx.coroutines.flow.first
import org.junit.Assert.assertArrayEquals
import org.junit.Assert.assertEquals
import org.junit.Assert.assertFalse
import org.junit.Assert.assertNull
import org.junit.Assert.assertTrue
import org.junit.Test
import org.robolectric.Robolectric
import org.robolectric.RuntimeEnvironment
import org.robolectric.Shadows.shadowOf
import org.robolectric.annotation.Config
import throng.Push
import throng.State
import throng.android.Account
import throng.android.Throng
import java.io.ByteArrayOutputStream
import java.io.File
import java.time.Duration

private val PICTURE = hasContentDescription("picture.png")
private val TEST_PUSH = Push.parse("""{"id":"test","title":"throng","body":"A test"}""")!!

/** Runs [block] while the store cannot be opened, and leaves the account as [Account.Failed]. */
private fun AppProcess.withBrokenStore(block: () -> Unit) {
    val account = await { Throng.instance.account.first() } as Account.SignedIn
    await { account.client.disconnect() }
    val store = app.noBackupFilesDir.resolve("throng/store")
    val intact = store.resolveSibling("intact")
    assertTrue(store.renameTo(intact) && store.createNewFile())
    assertTrue(await { runCatching { Throng.instance.signIn(account.user) } }.isFailure)
    block()
    assertTrue(store.delete() && intact.renameTo(store))
}

class FirstStartTest : AppProcess() {
    @Test
    fun chatsRotatesAndDeliversInTheBackground() {
        val bob = connect("bob")
        await {
            bob.createGroup("club")
            for (channel in listOf("books", "cooking", "hiking")) bob.createChannel("club", channel)
            connect("ann").use { it.join("club") }
            bob.send("club", "books", "Has anyone finished chapter 3?")
            bob.send("club", "cooking", "The soup needs more ginger")
            bob.send("club", "hiking", "Who is up for Saturday?")
            Throng.instance.setPushToken("fcm", "signed-out-and-offline-0001")
        }
        command("ctl", "api", "PATCH", "/v1/users/bob/profile", """{"display_name": "Bob Okafor"}""")
        network.switch(true)
        val screen = Robolectric.buildActivity(MainActivity::class.java).setup()
        assertEquals(listOf(ACCESS_LOCAL_NETWORK), shadowOf(screen.get()).lastRequestedPermission.requestedPermissions.toList())
        shadowOf(screen.get()).nextStartedActivityForResult
        type("ann", hasText("User"))
        type(token("ann"), hasText("Token"))
        click("Sign in")
        awaitText("bob: Who is up for Saturday?")
        screen.get().screenshot("channels")
        val client = await { Throng.instance.client()!! }
        awaitWork("device", WorkInfo.State.SUCCEEDED)
        assertEquals("0001", await { client.devices() }.single().tokenHint)
        screen.get().onUserInteraction()
        compose.waitUntil(TIMEOUT_MS) { Regex("active\":\\s*true") in command("ctl", "api", "GET", "/v1/users/ann/devices") }

        click("hiking")
        awaitText("Bob Okafor")
        network.switch(true, ConnectivityManager.TYPE_MOBILE)
        type("Count me in")
        click("Send")
        await { bob.openChat("club", "hiking").use { chat -> chat.items.first { "Count me in" in it.toString() } } }
        click("Add a picture")
        val picture = drawPicture()
        shadowOf(screen.get()).run {
            receiveResult(nextStartedActivityForResult.intent, Activity.RESULT_OK, Intent().setData(Uri.fromFile(picture)))
        }
        awaitNodes(PICTURE)
        await {
            client.outbox.first { it.isEmpty() }
            val entry = bob.history("club", "hiking").entries.last()
            bob.download("club", "hiking", entry.place, entry.attachments.single().id, RUN.resolve("received.png").toPath())
            bob.send("club", "hiking", "What a view! Meet at 8?")
        }
        assertArrayEquals(picture.readBytes(), RUN.resolve("received.png").readBytes())
        awaitText("What a view! Meet at 8?")

        type("See you at the station")
        val portrait = screen.get()
        RuntimeEnvironment.setQualifiers("+land")
        screen.configurationChange().visible()
        assertTrue(portrait.isDestroyed)
        awaitText("What a view! Meet at 8?")
        awaitText("See you at the station")
        screen.get().screenshot("landscape")
        assertEquals(State.Open, await { client.state.first() })
        RuntimeEnvironment.setQualifiers("+port")
        screen.configurationChange().visible()

        network.switch(false)
        awaitText("Waiting for a connection")
        click("Send")
        awaitText("Waiting to send")
        awaitNodes(PICTURE)
        screen.get().screenshot("pending")
        screen.pause().stop()
        // ProcessLifecycleOwner delays its events, to ignore a rotation.
        shadowOf(Looper.getMainLooper()).idleFor(Duration.ofSeconds(1))
        awaitWork("outbox", WorkInfo.State.ENQUEUED)
        assertEquals(0, bob.countOf("See you at the station"))
        network.switch(true)
        awaitWork("outbox", WorkInfo.State.SUCCEEDED)
        assertEquals(1, bob.countOf("See you at the station"))
        await { client.state.first { it is State.Waiting } }

        screen.restart().resume()
        awaitText("Connected")
        awaitText("Waiting to send", 0)
        network.switch(false)
        awaitText("Waiting for a connection")
        type("Written before the kill")
        click("Send")
        awaitWork("outbox", WorkInfo.State.ENQUEUED)
        saveFiles()
        assertEquals(
            emptyList<File>(),
            app.dataDir
                .walk()
                .filter { it.name == "chat.db" && !it.startsWith(app.noBackupFilesDir) }
                .toList(),
        )
    }

    private fun drawPicture(): File {
        val bitmap = Bitmap.createBitmap(660, 420, Bitmap.Config.ARGB_8888)
        Canvas(bitmap).run {
            drawColor(0xffa8d8f0.toInt())
            drawCircle(520f, 110f, 50f, Paint().apply { color = 0xffffe082.toInt() })
            drawCircle(520f, 680f, 440f, Paint().apply { color = 0xff7cb87f.toInt() })
            drawCircle(120f, 620f, 420f, Paint().apply { color = 0xff4c9160.toInt() })
        }
        return RUN.resolve("hills.png").apply { outputStream().use { bitmap.compress(Bitmap.CompressFormat.PNG, 100, it) } }
    }
}

/** No activity starts in this process. */
class WorkerStartTest : AppProcess() {
    @Test
    fun deliversRepliesAndSwitchesUsers() {
        val bob = connect("bob")
        assertEquals(0, bob.countOf("Written before the kill"))
        network.switch(true)
        awaitWork("outbox", WorkInfo.State.SUCCEEDED)
        assertEquals(1, bob.countOf("Written before the kill"))
        val throng = Throng.instance
        val client = await { throng.client()!! }
        assertTrue(await { client.state.first() } is State.Waiting)

        network.switch(false)
        await { throng.setPushToken("fcm", "rotated-while-offline-0002") }
        val push = Push.parse("""{"id":"hiking","title":"Bob","body":"8?","group":"club","channel":"hiking","epoch":1,"seq":4}""")!!
        await { app.showPush(push) }
        val action =
            notifications.activeNotifications
                .single()
                .notification.actions
                .single()
        reply(action, "Eight is fine")
        await { client.outbox.first { it.isNotEmpty() } }
        awaitWork("outbox", WorkInfo.State.ENQUEUED)
        saveFiles()
        // Android 8 leaves this after a kill during a write.
        SAVED_FILES.resolve("throng/installation.properties").run { assertTrue(renameTo(File("$path.bak"))) }
        network.switch(true)
        awaitWork("outbox", WorkInfo.State.SUCCEEDED)
        awaitWork("device", WorkInfo.State.SUCCEEDED)
        await { client.state.first { it is State.Waiting } }
        val answered = notifications.activeNotifications.single().notification
        assertEquals(listOf("Eight is fine"), answered.extras.getCharSequenceArray(Notification.EXTRA_REMOTE_INPUT_HISTORY)?.map { "$it" })
        assertTrue(answered.timeoutAfter > 0 && answered.flags and Notification.FLAG_ONLY_ALERT_ONCE != 0)

        network.switch(false)
        await { client.enqueue("club", "books", "Written before the failure") }
        awaitWork("outbox", WorkInfo.State.ENQUEUED)
        withBrokenStore {
            network.switch(true)
            awaitWork("outbox", WorkInfo.State.ENQUEUED, attempts = 1)
        }
        reply(action, "Eight is fine")
        awaitWork("outbox", WorkInfo.State.SUCCEEDED)
        assertEquals(1, bob.countOf("Written before the failure", "books"))
        assertEquals(1, bob.countOf("Eight is fine"))
        val ann = connect("ann")
        assertEquals("0002", await { ann.devices() }.single().tokenHint)

        assertTrue(await { throng.signOut() })
        assertEquals(0, await { ann.devices() }.size)
        assertNull(await { throng.replyAction(push, "Reply") })
        await { app.signIn("bob", token("bob")) }
        awaitWork("device", WorkInfo.State.SUCCEEDED)
        assertEquals("0002", await { bob.devices() }.single().tokenHint)
        reply(action, "From the previous user")
        assertEquals(0, bob.countOf("From the previous user"))

        notifications.cancelAll()
        await { app.showPush(TEST_PUSH) }
        assertEquals("test", notifications.activeNotifications.single().tag)
        await { app.signIn("cat", token("cat")) }
        assertEquals(0, await { bob.devices() }.size)
        assertEquals(0, notifications.activeNotifications.size)

        network.switch(false)
        withBrokenStore {}
        val reopened = await { throng.client()!! }
        val photo = sidewaysPhoto()
        await { app.enqueuePicture(reopened, "club", "hiking", Uri.fromFile(photo)) }
        val sent = await { reopened.outbox.first { it.isNotEmpty() } }.single().attachments.single()
        assertEquals(40 to 60, sent.width to sent.height)
        assertEquals(40 to 60, decodePreview(photo)?.run { width to height })
        assertFalse(await { throng.signOut(kotlin.time.Duration.ZERO) })
        assertEquals(
            listOf("installation.properties"),
            app.noBackupFilesDir
                .resolve("throng")
                .list()!!
                .toList(),
        )
    }

    /** A JPEG of 60 by 40 pixels, whose EXIF data asks for a quarter turn. */
    private fun sidewaysPhoto(): File {
        val jpeg = ByteArrayOutputStream().also { Bitmap.createBitmap(60, 40, Bitmap.Config.ARGB_8888).compress(Bitmap.CompressFormat.JPEG, 90, it) }
        val header = "ffd8ffe100224578696600004d4d002a00000008000101120003000000010006000000000000".hexToByteArray()
        return RUN.resolve("sideways.jpg").apply { writeBytes(header + jpeg.toByteArray().drop(2)) }
    }

    /** Sends the action's intent as the system does, and waits until the receiver has finished. */
    private fun reply(action: Notification.Action, text: String) {
        val result = Intent()
        RemoteInput.addResultsToIntent(action.remoteInputs, result, Bundle().apply { putCharSequence(action.remoteInputs[0].resultKey, text) })
        action.actionIntent.send(app, 0, result)
        shadowOf(Looper.getMainLooper()).idle()
        val receiver = shadowOf(app).registeredReceivers.single { it.broadcastReceiver.javaClass.simpleName == "ReplyReceiver" }.broadcastReceiver
        await { shadowOf(shadowOf(receiver).originalPendingResult).future.get() }
    }
}

/** Starts on Android 8, from files in which a reply is still pending although the cluster has it. */
@Config(sdk = [26])
class OfflineStartTest : AppProcess() {
    @Test
    fun showsTheStoreResendsOnceAndObeysTheBackEnd() {
        val screen = Robolectric.buildActivity(MainActivity::class.java).setup()
        awaitText("cooking")
        click("hiking")
        for (text in listOf("Waiting for a connection", "What a view! Meet at 8?", "Eight is fine", "Waiting to send")) awaitText(text)
        compose.waitUntil(TIMEOUT_MS) { compose.onAllNodes(hasText("Bob Okafor")).fetchSemanticsNodes().isNotEmpty() }
        screen.get().screenshot("offline-start")
        network.switch(true)
        awaitText("Waiting to send", 0)
        awaitNodes(PICTURE)
        awaitWork("outbox", WorkInfo.State.SUCCEEDED)
        assertEquals(1, connect("bob").countOf("Eight is fine"))

        screen.pause().stop()
        shadowOf(Looper.getMainLooper()).idleFor(Duration.ofSeconds(1))
        withBrokenStore {}
        screen.restart().resume()
        awaitText("Connected")

        await { app.showPush(TEST_PUSH) }
        assertTrue(app.pictureCache.exists())
        command("ctl", "api", "POST", "/v1/users/ann/sign-out")
        awaitNodes(hasText("Sign in again", substring = true))
        assertEquals(0, notifications.activeNotifications.size)
        assertFalse(app.pictureCache.exists())
        assertFalse(app.noBackupFilesDir.resolve("throng/store").exists())
    }
}
