//! The outbox as an application sees it: pending and failed messages, with retry and cancel. `driver::outbox` runs it.

pub(crate) mod copies;
pub(crate) mod lookup;
pub(crate) mod upload;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use throng_protocol::ids::{ChannelId, ClientMessageId, FileId, GroupId, Position};
use throng_protocol::message::{MessageOptions, Quote};
use throng_protocol::model::Attachment;
use throng_protocol::vec_map::VecMap;
use tokio::sync::{mpsc, oneshot, watch};

use crate::client::Client;
use crate::driver::Command;
use crate::error::{RequestError, SendError};
use crate::outgoing::OutgoingMessage;
use crate::unsent::UnsentMessage;

/// The pending and failed messages of all channels; see [`Client::outbox`].
#[derive(Debug, Clone, Default)]
pub struct Outbox {
    /// By a number that ascends in the order of writing.
    pub(crate) messages: VecMap<u64, PendingMessage>,
}

impl Outbox {
    /// The messages in the order of writing.
    pub fn iter(&self) -> impl Iterator<Item = &PendingMessage> {
        self.messages.values().filter(|message| message.is_listed)
    }

    /// The message with this idempotency key.
    pub fn get(&self, id: ClientMessageId) -> Option<&PendingMessage> {
        self.iter().find(|message| message.id() == id)
    }

    /// Whether no message is pending or failed.
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// The number of messages that the client is still trying to send.
    pub fn pending(&self) -> usize {
        let all = self.messages.values();
        all.filter(|message| message.unsent.failure.is_none()).count()
    }
}

/// A snapshot of a message in the outbox. It is cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingMessage {
    pub(crate) unsent: Arc<UnsentMessage>,
    /// The directory of its local files.
    pub(crate) dir: Option<Arc<Path>>,
    /// The bytes sent and in total, during an upload.
    pub(crate) progress: Option<(u64, u64)>,
    /// False while its files are being copied, and for a `send` that repeats a pending one.
    pub(crate) is_listed: bool,
}

impl PendingMessage {
    /// The destination group.
    pub fn group(&self) -> &GroupId {
        self.unsent.group()
    }

    /// The destination channel.
    pub fn channel(&self) -> &ChannelId {
        self.unsent.channel()
    }

    /// The idempotency key, which the stored message has as its `client_message_id`.
    pub fn id(&self) -> ClientMessageId {
        self.unsent.id()
    }

    /// When the message was written, in Unix milliseconds by the device's clock.
    pub fn created_ms(&self) -> u64 {
        self.unsent.written_ms
    }

    /// The body, or the caption of the attachments.
    pub fn body(&self) -> &Bytes {
        &self.unsent.request.body
    }

    /// The message options; `None` for a plain message.
    pub fn options(&self) -> Option<&MessageOptions> {
        self.unsent.request.qualities.as_deref()
    }

    /// The content type; empty if there is none.
    pub fn content_type(&self) -> &str {
        self.options().map_or("", |options| &options.content_type)
    }

    /// The quoted message.
    pub fn quote(&self) -> Option<&Quote> {
        self.options()?.quote.as_ref()
    }

    /// For a reply in a thread: its root.
    pub fn thread(&self) -> Option<Position> {
        self.unsent.request.thread
    }

    /// False for a reply that only its thread shows.
    pub fn is_in_channel(&self) -> bool {
        self.thread().is_none() || self.options().is_none_or(|options| !options.uncounted)
    }

    /// All attachments, including the local files that are not uploaded yet.
    pub fn attachments(&self) -> &[Attachment] {
        self.unsent.attachments()
    }

    /// The outbox's copy of an attachment or thumbnail, for a preview. It is deleted when the message leaves the outbox.
    pub fn local_path(&self, file: FileId) -> Option<PathBuf> {
        let copy = self.unsent.files.iter().find(|copy| copy.id == file)?;
        Some(self.dir.as_ref()?.join(&copy.name))
    }

    /// How far the message has come.
    pub fn status(&self) -> SendStatus {
        match (&self.unsent.failure, self.progress, self.unsent.first_attempt_ms) {
            (Some(error), ..) => SendStatus::Failed(error.clone()),
            (_, Some((sent, total)), _) => SendStatus::Uploading { sent, total },
            (.., Some(_)) => SendStatus::Sending,
            (.., None) => SendStatus::Waiting,
        }
    }
}

/// The state of a [`PendingMessage`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum SendStatus {
    /// It waits for a connection, for an earlier message, or for the next attempt of its upload.
    Waiting,
    /// Its files are being uploaded.
    #[non_exhaustive]
    Uploading {
        /// The bytes sent of all its files.
        sent: u64,
        /// Their size.
        total: u64,
    },
    /// It has been transmitted, and is retried until it is acknowledged.
    Sending,
    /// It stays in the outbox until [`Client::retry_send`] or [`Client::cancel_send`]. If the error's outcome is unknown, the client
    /// looks the message up, and removes it if it is stored.
    Failed(SendError),
}

/// The result of [`Client::cancel_send`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum CancelOutcome {
    /// The message is not stored, and never will be.
    Cancelled,
    /// An attempt in flight has stored the message. [`Client::recall`] removes it.
    Stored(Position),
    /// The message has left the outbox, but an earlier attempt has had no response. If it has arrived, the chat shows the message.
    MayBeStored,
    /// The outbox has no such message: it is already stored or cancelled.
    NotFound,
}

/// A call that the driver handles even while the state machine is full.
#[derive(Debug)]
pub(crate) enum Request {
    Retry(ClientMessageId, oneshot::Sender<Result<bool, RequestError>>),
    Cancel(
        ClientMessageId,
        oneshot::Sender<Result<CancelOutcome, RequestError>>,
    ),
}

/// The handles' side of the driver's outbox.
#[derive(Debug)]
pub(crate) struct OutboxHandle {
    pub(crate) list: watch::Receiver<Outbox>,
    pub(crate) requests: mpsc::Sender<Request>,
}

impl Client {
    /// Puts a message into the outbox, and returns its idempotency key once the local store has it, with copies of its
    /// [files](OutgoingMessage::attach_file). The client uploads and sends it when it can, also after a restart.
    ///
    /// A message that is refused, or is not sent within the store's [`sends_wait`](crate::LocalStore::sends_wait) (30 days without
    /// one), stays in the [outbox](Self::outbox) as failed. The outbox takes 500 such pending and failed messages.
    ///
    /// Messages of one channel are stored in call order, except that a text overtakes an upload that has taken 10 seconds, and
    /// [`Self::send`] does so at once. A call starts when its future is first polled, and dropping the future does not cancel it.
    pub async fn enqueue(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        message: OutgoingMessage,
    ) -> Result<ClientMessageId, SendError> {
        let (reply, response) = oneshot::channel();
        let (message, sources) = message.into_unsent(group, channel)?;
        let command = Command::Enqueue {
            message: Box::new(message),
            sources,
            reply,
        };
        self.command(command, response).await
    }

    /// Watches the messages of [`Self::enqueue`] and [`Self::send`] that are not stored yet, including those of earlier runs. The
    /// client waits while the value is borrowed, so clone what you need.
    pub fn outbox(&self) -> watch::Receiver<Outbox> {
        self.outbox_handle().list.clone()
    }

    /// Sends a failed message again, with a new retry window. It is stored only once, even if an earlier attempt has arrived.
    /// Returns `false` if no failed message has this key.
    pub async fn retry_send(&self, id: ClientMessageId) -> Result<bool, RequestError> {
        let (reply, response) = oneshot::channel();
        let _ = self
            .outbox_handle()
            .requests
            .send(Request::Retry(id, reply))
            .await;
        response.await.unwrap_or_else(|_| Err(RequestError::closed()))
    }

    /// Removes a pending or failed message from the outbox, also while offline. It waits up to two seconds for the response to an
    /// attempt in flight. A [`Self::send`] that awaits the message fails with the code name `cancelled`.
    pub async fn cancel_send(&self, id: ClientMessageId) -> Result<CancelOutcome, RequestError> {
        let (reply, response) = oneshot::channel();
        let _ = self
            .outbox_handle()
            .requests
            .send(Request::Cancel(id, reply))
            .await;
        response.await.unwrap_or_else(|_| Err(RequestError::closed()))
    }

    fn outbox_handle(&self) -> &OutboxHandle {
        let handle = self.shared.outbox.get();
        handle.expect("the driver is created before the client")
    }
}
