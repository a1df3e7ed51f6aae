package throng.sample

import android.Manifest.permission.ACCESS_LOCAL_NETWORK
import android.content.pm.PackageManager.PERMISSION_GRANTED
import android.os.Build
import android.os.Bundle
import android.widget.Toast
import androidx.activity.ComponentActivity
import androidx.activity.compose.BackHandler
import androidx.activity.compose.setContent
import androidx.activity.enableEdgeToEdge
import androidx.compose.foundation.background
import androidx.compose.foundation.clickable
import androidx.compose.foundation.isSystemInDarkTheme
import androidx.compose.foundation.layout.Arrangement
import androidx.compose.foundation.layout.Box
import androidx.compose.foundation.layout.Column
import androidx.compose.foundation.layout.Row
import androidx.compose.foundation.layout.fillMaxSize
import androidx.compose.foundation.layout.fillMaxWidth
import androidx.compose.foundation.layout.height
import androidx.compose.foundation.layout.padding
import androidx.compose.foundation.layout.safeDrawingPadding
import androidx.compose.foundation.layout.size
import androidx.compose.foundation.lazy.LazyColumn
import androidx.compose.foundation.lazy.items
import androidx.compose.foundation.shape.CircleShape
import androidx.compose.material3.Badge
import androidx.compose.material3.Button
import androidx.compose.material3.HorizontalDivider
import androidx.compose.material3.Icon
import androidx.compose.material3.IconButton
import androidx.compose.material3.MaterialTheme
import androidx.compose.material3.OutlinedTextField
import androidx.compose.material3.Surface
import androidx.compose.material3.Text
import androidx.compose.material3.TextButton
import androidx.compose.material3.darkColorScheme
import androidx.compose.material3.lightColorScheme
import androidx.compose.runtime.Composable
import androidx.compose.runtime.collectAsState
import androidx.compose.runtime.getValue
import androidx.compose.runtime.key
import androidx.compose.runtime.mutableStateOf
import androidx.compose.runtime.remember
import androidx.compose.runtime.saveable.rememberSaveable
import androidx.compose.runtime.setValue
import androidx.compose.ui.Alignment
import androidx.compose.ui.Modifier
import androidx.compose.ui.platform.LocalContext
import androidx.compose.ui.res.painterResource
import androidx.compose.ui.text.style.TextOverflow
import androidx.compose.ui.unit.dp
import androidx.lifecycle.lifecycleScope
import kotlinx.coroutines.MainScope
import kotlinx.coroutines.flow.catch
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.launch
import throng.Client
import throng.ListedChannel
import throng.Push
import throng.PushedMessage
import throng.State
import throng.ThrongException
import throng.android.Account
import throng.android.Throng

class MainActivity : ComponentActivity() {
    override fun onCreate(savedInstanceState: Bundle?) {
        super.onCreate(savedInstanceState)
        enableEdgeToEdge()
        if (savedInstanceState == null) requestLocalNetwork()
        val tapped = Push.parse(intent.getStringExtra(Push.KEY))?.message
        setContent {
            MaterialTheme(if (isSystemInDarkTheme()) darkColorScheme() else lightColorScheme()) {
                Surface(Modifier.fillMaxSize()) {
                    Box(Modifier.safeDrawingPadding()) {
                        val account by Throng.instance.account.collectAsState(null)
                        val signOutReason by (application as SampleApp).signOutReason.collectAsState()
                        when (val current = account) {
                            is Account.SignedIn -> key(current.user) { Home(current.client, tapped) }
                            is Account.Failed -> SignIn(current.error.message)
                            Account.SignedOut -> SignIn(signOutReason)
                            null -> Unit
                        }
                    }
                }
            }
        }
    }

    override fun onUserInteraction() {
        super.onUserInteraction()
        lifecycleScope.launch { (Throng.instance.account.first() as? Account.SignedIn)?.client?.setActive() }
    }

    /** From Android 17, a cluster on the local network is unreachable without this permission. */
    private fun requestLocalNetwork() {
        if (Build.VERSION.SDK_INT < 37 || checkSelfPermission(ACCESS_LOCAL_NETWORK) == PERMISSION_GRANTED) return
        requestPermissions(arrayOf(ACCESS_LOCAL_NETWORK), 0)
    }
}

/** Returns a function that runs a user's action, also if the screen closes meanwhile, and shows its error. */
@Composable
fun rememberActions(): (suspend SampleApp.() -> Unit) -> Unit {
    val app = LocalContext.current.applicationContext as SampleApp
    return { action -> MainScope().launch { runCatching { app.action() }.onFailure { Toast.makeText(app, it.message, Toast.LENGTH_LONG).show() } } }
}

@Composable
private fun SignIn(error: String?) {
    val perform = rememberActions()
    var user by rememberSaveable { mutableStateOf("") }
    var token by rememberSaveable { mutableStateOf("") }
    Column(Modifier.fillMaxSize().padding(24.dp), Arrangement.spacedBy(16.dp, Alignment.CenterVertically)) {
        Text("throng", style = MaterialTheme.typography.displaySmall)
        if (error != null) Text(error, color = MaterialTheme.colorScheme.error)
        OutlinedTextField(user, { user = it.trim() }, Modifier.fillMaxWidth(), label = { Text("User") }, singleLine = true)
        OutlinedTextField(token, { token = it.trim() }, Modifier.fillMaxWidth(), label = { Text("Token") }, singleLine = true)
        Button({ perform { signIn(user, token) } }, Modifier.fillMaxWidth(), user.isNotEmpty() && token.isNotEmpty()) { Text("Sign in") }
    }
}

@Composable
private fun Home(client: Client, tapped: PushedMessage?) {
    val perform = rememberActions()
    val state by client.state.collectAsState(null)
    // The list fails when the cluster closes the client, and the state has the reason.
    val channels by remember(client) { client.channels.catch { if (it !is ThrongException) throw it } }.collectAsState(emptyList())
    var open by rememberSaveable { mutableStateOf(tapped?.let { it.group to it.channel }) }
    val closed = state as? State.Closed
    if (closed?.code == "token_invalid") return // SampleApp is signing the user out.
    if (closed?.code != null) return SignIn(closed.why)
    BackHandler(open != null) { open = null }
    Column {
        Row(Modifier.height(64.dp).padding(horizontal = 4.dp), verticalAlignment = Alignment.CenterVertically) {
            if (open != null) IconButton({ open = null }) { Icon(painterResource(R.drawable.back), "Back") }
            Column(Modifier.weight(1f).padding(start = 12.dp)) {
                val title = channels.find { it.group to it.channel == open }?.name ?: open?.second ?: "Chats"
                Text(title, style = MaterialTheme.typography.titleLarge, maxLines = 1)
                Text(if (state == State.Open) "Connected" else "Waiting for a connection", style = MaterialTheme.typography.labelMedium)
            }
            if (open == null) TextButton({ perform { signOut() } }) { Text("Sign out") }
        }
        HorizontalDivider()
        open?.let { (group, channel) -> ChatScreen(client, group, channel, isOnline = state == State.Open) }
            ?: LazyColumn { items(channels, { it.group to it.channel }) { ChannelRow(it) { open = it.group to it.channel } } }
    }
}

private val ListedChannel.name get() = peer ?: title.ifEmpty { channel }

@Composable
private fun ChannelRow(row: ListedChannel, onClick: () -> Unit) {
    Row(Modifier.clickable(onClick = onClick).padding(16.dp, 12.dp), Arrangement.spacedBy(16.dp), Alignment.CenterVertically) {
        Box(Modifier.size(48.dp).background(MaterialTheme.colorScheme.primaryContainer, CircleShape), Alignment.Center) {
            Text(row.name.take(1).uppercase(), style = MaterialTheme.typography.titleLarge)
        }
        Column(Modifier.weight(1f)) {
            Text(row.name, style = MaterialTheme.typography.titleMedium)
            val last = row.last?.takeUnless { it.isGone }?.let { "${it.sender}: ${it.text.orEmpty().ifEmpty { "Attachment" }}" }
            Text(last.orEmpty(), color = MaterialTheme.colorScheme.onSurfaceVariant, overflow = TextOverflow.Ellipsis, maxLines = 1)
        }
        if (row.unread > 0) Badge { Text(row.unread.toString()) }
    }
}
