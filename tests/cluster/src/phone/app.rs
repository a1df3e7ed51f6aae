//! The phone's app: a process with the Rust SDK, a SQLite store and one open chat. It executes [`Call`]s from its stdin, one JSON line each.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use throng_client::{
    CancelOutcome, ChannelId, Chat, ChatItem, ChatItemContent, ChatView, Client, ClientConfig, DeviceId,
    GroupId, HttpUploader, LocalFile, OutgoingMessage, PendingMessage, SendStatus, StartOptions, State,
    TokenError, TransferError, Trust, Upload, Uploader, UserId, token_fn,
};
use throng_client_sqlite::SqliteStore;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::sync::watch;

/// The environment variable with the app's [`Launch`], as JSON.
pub(super) const LAUNCH_VARIABLE: &str = "THRONG_PHONE_APP";

pub(super) const CHANNEL: &str = "hall";

/// The settings of one start of the app.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Launch {
    pub edge: String,
    pub ca: PathBuf,
    pub token: String,
    pub user: String,
    pub group: String,
    /// The directory of the store.
    pub home: PathBuf,
    pub retry_window: Duration,
    pub in_background: bool,
    /// The number of token fetches that fail first.
    pub token_failures: u32,
    pub uploads: Uploads,
}

/// What happens to requests to the object store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Uploads {
    Work,
    Fail,
    Hang,
}

/// A request to the app. Its response is a `Result<Value, String>`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Call {
    /// Enqueues a text, optionally with its [`photo`].
    Write {
        text: String,
        has_photo: bool,
    },
    /// Cancels the message with this index in the outbox, modulo its length. Returns its text and whether it is certainly not stored.
    Cancel(usize),
    /// Retries all failed messages, and returns their texts.
    Retry,
    Background,
    Foreground,
    /// Returns the number of messages that are still pending.
    Flush(Duration),
    /// The user opens the app this long after a flush has begun.
    OpenDuringFlush(Duration),
    NetworkAvailable(bool),
    NetworkChanged,
    FailTokens(u32),
    Uploads(Uploads),
    /// Waits until the session is open.
    AwaitSession,
    /// Waits until the message with this text has left the outbox.
    AwaitSent(String),
    /// Returns the chat's [`Line`]s, and loads a gap among them, as a screen does.
    Show,
}

/// A row of the chat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Line {
    Stored { seq: u64, text: String, files: usize },
    Pending(String),
    Failed(String),
    Gap,
}

/// The bytes of the file that is attached to a text.
pub(super) fn photo(text: &str) -> Vec<u8> {
    text.repeat(4_000).into_bytes()
}

/// Runs the app and exits, if this process was started as one. Call it first, outside a runtime.
pub fn run_if_launched() {
    let Ok(launch) = std::env::var(LAUNCH_VARIABLE) else {
        return;
    };
    // One thread, as in the library for phones.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let outcome = runtime
        .map_err(Into::into)
        .and_then(|runtime| runtime.block_on(serve(&launch)));
    if let Err(error) = &outcome {
        crate::progress(format_args!("error: {error:#}"));
    }
    std::process::exit(i32::from(outcome.is_err()));
}

async fn serve(launch: &str) -> Result<()> {
    let app = App::start(serde_json::from_str(launch)?)?;
    let calls = async {
        let (mut lines, mut stdout) = (BufReader::new(tokio::io::stdin()).lines(), tokio::io::stdout());
        while let Some(line) = lines.next_line().await? {
            let outcome = app.execute(serde_json::from_str(&line)?).await;
            let response = serde_json::to_string(&outcome.map_err(|error| format!("{error:#}")))?;
            // The first line end follows any output of a test harness.
            stdout.write_all(format!("\n{response}\n").as_bytes()).await?;
            stdout.flush().await?;
        }
        Ok(())
    };
    let mut states = app.client.state();
    tokio::select! {
        outcome = calls => outcome,
        outcome = app.draw() => outcome,
        closed = states.wait_for(|state| matches!(state, State::Closed(_))) => bail!("the client is {:?}", *closed?),
    }
}

struct App {
    launch: Launch,
    client: Client,
    chat: Chat,
    group: GroupId,
    channel: ChannelId,
    token_failures: Arc<AtomicU32>,
    uploads: watch::Sender<Uploads>,
    screen: watch::Sender<Vec<Line>>,
}

impl App {
    fn start(launch: Launch) -> Result<Self> {
        let token_failures = Arc::new(AtomicU32::new(launch.token_failures));
        let (failures, token) = (Arc::clone(&token_failures), launch.token.clone());
        let tokens = token_fn(move || {
            let left = failures.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1));
            std::future::ready(match left {
                Ok(_) => Err(TokenError("503".to_owned())),
                Err(_) => Ok(token.clone()),
            })
        });
        let store = SqliteStore::open(&launch.home.join("chat.db"), &UserId::new(&launch.user)?)?;
        let (trust, device) = (Trust::ca_file(&launch.ca)?, DeviceId::new("phone")?);
        let config = ClientConfig {
            store: Arc::new(store.with_send_deadline(launch.retry_window)),
            ..ClientConfig::new(vec![launch.edge.clone()], trust, tokens, device)
        };
        let uploads = watch::Sender::new(launch.uploads);
        let options = StartOptions::default()
            .in_background(launch.in_background)
            .uploader(Arc::new(FaultyUploader(uploads.subscribe())));
        let client = Client::start_with(config, options)?;
        let (group, channel) = (GroupId::new(&launch.group)?, ChannelId::new(CHANNEL)?);
        let chat = client.chat(&group, &channel)?;
        Ok(Self {
            launch,
            client,
            group,
            channel,
            token_failures,
            uploads,
            screen: watch::Sender::default(),
            chat,
        })
    }

    async fn execute(&self, call: Call) -> Result<Value> {
        let client = &self.client;
        match call {
            Call::Write { text, has_photo } => self.write(text, has_photo).await?,
            Call::Cancel(index) => {
                let outbox = self.outbox();
                let Some(message) = index.checked_rem(outbox.len()).map(|index| &outbox[index]) else {
                    return Ok(Value::Null);
                };
                let outcome = client.cancel_send(message.id()).await?;
                return Ok(match outcome {
                    CancelOutcome::Cancelled => json!([text_of(message), true]),
                    CancelOutcome::MayBeStored => json!([text_of(message), false]),
                    _ => Value::Null,
                });
            }
            Call::Retry => {
                let mut texts = Vec::new();
                for message in self.outbox() {
                    texts.extend(client.retry_send(message.id()).await?.then(|| text_of(&message)));
                }
                return Ok(json!(texts));
            }
            Call::Background => client.background().await,
            Call::Foreground => client.foreground().await?,
            Call::Flush(timeout) => return Ok(json!(client.flush(timeout).await)),
            Call::OpenDuringFlush(after) => {
                let open = async {
                    tokio::time::sleep(after).await;
                    client.foreground().await
                };
                tokio::join!(client.flush(4 * after), open).1?;
            }
            Call::NetworkAvailable(is_available) => client.set_network_available(is_available).await,
            Call::NetworkChanged => client.rebind().await?,
            Call::FailTokens(count) => self.token_failures.store(count, Ordering::SeqCst),
            Call::Uploads(mode) => drop(self.uploads.send_replace(mode)),
            Call::AwaitSession => drop(
                client
                    .state()
                    .wait_for(|state| state.transport().is_some())
                    .await?,
            ),
            Call::AwaitSent(text) => {
                let mut outbox = client.outbox();
                drop(
                    outbox
                        .wait_for(|all| all.iter().all(|message| text_of(message) != text))
                        .await?,
                );
            }
            Call::Show => {
                if let Some(gap) = self.chat.with_timeline(|timeline| timeline.unloaded_gaps().pop()) {
                    self.chat.load_older(gap).await?;
                }
                return Ok(json!(*self.screen.borrow()));
            }
        }
        Ok(Value::Null)
    }

    async fn write(&self, text: String, has_photo: bool) -> Result<()> {
        let (mut message, picked) = (
            OutgoingMessage::new(text.clone()),
            self.launch.home.join("picked.jpg"),
        );
        if has_photo {
            std::fs::write(&picked, photo(&text))?;
            message = message.attach_file(LocalFile::new(&picked, "image/jpeg"));
        }
        self.client.enqueue(&self.group, &self.channel, message).await?;
        // A photo picker's files are temporary.
        has_photo.then(|| std::fs::remove_file(picked)).transpose()?;
        Ok(())
    }

    fn outbox(&self) -> Vec<PendingMessage> {
        self.client.outbox().borrow().iter().cloned().collect()
    }

    /// Builds the screen from the diffs alone, and checks it after each.
    async fn draw(&self) -> Result<()> {
        let (mut view, mut rows) = (ChatView::new(), Vec::new());
        loop {
            for splice in self
                .chat
                .next_diff(&mut view)
                .await
                .context("the chat has ended")?
                .splices
            {
                rows.splice(splice.index..splice.index + splice.removed, splice.inserted);
            }
            let lines = rows
                .iter()
                .map(|row| self.line(row))
                .collect::<Result<Vec<_>>>()?;
            let (mut keys, mut texts) = (BTreeSet::new(), BTreeSet::new());
            for (row, line) in rows.iter().zip(&lines) {
                let is_new_text = match line {
                    Line::Stored { text, .. } | Line::Pending(text) | Line::Failed(text) => {
                        text.is_empty() || texts.insert(text)
                    }
                    Line::Gap => true,
                };
                ensure!(
                    keys.insert(row.key.to_string()) && is_new_text,
                    "the chat shows {line:?} twice"
                );
            }
            self.screen.send_replace(lines);
        }
    }

    fn line(&self, row: &ChatItem) -> Result<Line> {
        Ok(match &row.content {
            ChatItemContent::Message { message, .. } => Line::Stored {
                seq: message.entry.seq.0,
                text: String::from_utf8_lossy(&message.entry.body).into_owned(),
                files: message.annotations.attachments.len(),
            },
            ChatItemContent::Pending(message) => match message.status() {
                SendStatus::Failed(error) => {
                    let age = SystemTime::UNIX_EPOCH
                        .elapsed()?
                        .saturating_sub(Duration::from_millis(message.created_ms()));
                    ensure!(
                        age >= self.launch.retry_window,
                        "{} has failed after {age:?}: {error}",
                        text_of(message)
                    );
                    Line::Failed(text_of(message))
                }
                _ => Line::Pending(text_of(message)),
            },
            _ => Line::Gap,
        })
    }
}

fn text_of(message: &PendingMessage) -> String {
    String::from_utf8_lossy(message.body()).into_owned()
}

/// The SDK's uploader behind a network that can fail or hang.
struct FaultyUploader(watch::Receiver<Uploads>);

impl Uploader for FaultyUploader {
    fn put(&self, upload: Upload) -> BoxFuture<'_, Result<u16, TransferError>> {
        Box::pin(async move {
            let mode = self
                .0
                .clone()
                .wait_for(|mode| *mode != Uploads::Hang)
                .await
                .map(|mode| *mode);
            match mode {
                Ok(Uploads::Work) => HttpUploader::default().put(upload).await,
                _ => Err(TransferError::Store("the network is unreachable".to_owned())),
            }
        })
    }
}
