//! The outbox: the messages that the cluster has not acknowledged.

use std::collections::HashMap;
use std::time::Duration;

use throng_client::{ChannelId, Class, GroupId};
use tokio::sync::{Mutex, watch};
use tokio_util::sync::CancellationToken;

use crate::command::Reply;
use crate::execute::Outcome;
use crate::files::Attachment;
use crate::log::{Outgoing, Quote};
use crate::types::{Place, convert};

// A file on this device, which the outbox copies and uploads.
#[derive(Debug, Clone, uniffi::Record)]
#[non_exhaustive]
pub struct LocalFile {
    pub path: String,
    pub media_type: String,
    pub name: Option<String>,
    pub width: u32,
    pub height: u32,
    pub duration_ms: u64,
    pub thumbnail_path: Option<String>,
    pub thumbnail_media_type: String,
}

impl From<LocalFile> for throng_client::LocalFile {
    fn from(local: LocalFile) -> Self {
        let mut file = Self::new(local.path, local.media_type)
            .dimensions(local.width, local.height)
            .duration(Duration::from_millis(local.duration_ms));
        if let Some(name) = local.name {
            file = file.name(name);
        }
        if let Some(path) = local.thumbnail_path {
            file = file.thumbnail(Self::new(path, local.thumbnail_media_type));
        }
        file
    }
}

// A message in the outbox.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct PendingMessage {
    // The destination group.
    pub group: String,
    // The destination channel.
    pub channel: String,
    // The idempotency key.
    pub id: u64,
    // When the user wrote it, in Unix milliseconds by this device's clock.
    pub created_ms: u64,
    // The body.
    pub body: Vec<u8>,
    // The application-defined content type; empty for none.
    pub content_type: String,
    // The quoted message.
    pub quote: Option<Quote>,
    // For a reply in a thread: its root.
    pub thread_root: Option<Place>,
    // The message's files, including those that are not uploaded yet.
    pub attachments: Vec<Attachment>,
    // The paths of the outbox's copies, by the id of an attachment or thumbnail.
    pub local_paths: HashMap<u64, String>,
    // How far it has got.
    pub status: SendStatus,
}

impl From<&throng_client::PendingMessage> for PendingMessage {
    fn from(pending: &throng_client::PendingMessage) -> Self {
        let files = pending.attachments().iter();
        let ids = files.flat_map(|file| [Some(file.id), file.thumbnail]).flatten();
        let paths = ids.filter_map(|id| Some((id.0, pending.local_path(id)?.to_string_lossy().into_owned())));
        Self {
            group: pending.group().as_str().to_owned(),
            channel: pending.channel().as_str().to_owned(),
            id: pending.id().0,
            created_ms: pending.created_ms(),
            body: pending.body().to_vec(),
            content_type: pending.content_type().to_owned(),
            quote: pending.quote().map(Quote::from),
            thread_root: pending.thread().map(Place::from),
            attachments: convert(pending.attachments().to_vec()),
            local_paths: paths.collect(),
            status: pending.status().into(),
        }
    }
}

// The progress of a [`PendingMessage`].
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Enum)]
#[non_exhaustive]
pub enum SendStatus {
    // It waits for a connection, or for an earlier message.
    Waiting,
    // Its files are being uploaded. The numbers are bytes.
    Uploading {
        sent: u64,
        total: u64,
    },
    // It waits for its ack.
    Sending,
    // It stays until it is retried or cancelled. The fields are those of a refusal.
    Failed {
        code: String,
        is_temporary: bool,
        outcome_unknown: bool,
        detail: String,
    },
}

impl From<throng_client::SendStatus> for SendStatus {
    fn from(status: throng_client::SendStatus) -> Self {
        use throng_client::SendStatus as Status;
        match status {
            Status::Uploading { sent, total, .. } => Self::Uploading { sent, total },
            Status::Sending => Self::Sending,
            Status::Failed(error) => Self::Failed {
                code: error.code_name().to_owned(),
                is_temporary: error.class == Class::Retryable,
                outcome_unknown: error.outcome_unknown,
                detail: error.text,
            },
            _ => Self::Waiting,
        }
    }
}

// The result of cancelling a pending message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]
#[non_exhaustive]
pub enum CancelOutcome {
    // The message will never be stored.
    Cancelled,
    // It was too late: the message is stored.
    Stored,
    // There are no further attempts, but an earlier one may have arrived.
    MayBeStored,
    // The outbox has no such message.
    NotFound,
}

impl From<throng_client::CancelOutcome> for Reply {
    fn from(outcome: throng_client::CancelOutcome) -> Self {
        use throng_client::CancelOutcome as Known;
        let outcome = match outcome {
            Known::Cancelled => CancelOutcome::Cancelled,
            Known::Stored(_) => CancelOutcome::Stored,
            Known::NotFound => CancelOutcome::NotFound,
            _ => CancelOutcome::MayBeStored,
        };
        Self::Cancelled { outcome }
    }
}

// A snapshot of the outbox.
#[derive(Debug, Clone, uniffi::Record)]
#[non_exhaustive]
pub struct OutboxView {
    // Grows with every update.
    pub version: u64,
    // The messages, in the order of writing.
    pub messages: Vec<PendingMessage>,
}

// A live view of the outbox, for one reader. It does not keep its client open.
#[derive(Debug, uniffi::Object)]
pub struct Outbox {
    // The outbox and the version of its last snapshot.
    current: Mutex<(watch::Receiver<throng_client::Outbox>, u64)>,
    state: watch::Receiver<throng_client::State>,
    ended: CancellationToken,
}

impl Outbox {
    pub(crate) fn new(client: &throng_client::Client) -> Self {
        Self {
            current: Mutex::new((client.outbox(), 0)),
            state: client.state(),
            ended: CancellationToken::new(),
        }
    }
}

#[uniffi::export]
impl Outbox {
    // Returns the current snapshot as soon as it differs from `version`, or nothing once the client or the view is
    // closed. Cancel-safe.
    pub async fn next(&self, version: Option<u64>) -> Option<OutboxView> {
        let (outbox, current) = &mut *self.current.lock().await;
        if version == Some(*current) {
            tokio::select! {
                biased;
                () = self.ended.cancelled() => return None,
                changed = outbox.changed() => changed.ok()?,
                () = crate::state::await_closed(&self.state) => return None,
            }
            *current += 1;
        }
        let messages = outbox.borrow_and_update().iter().map(Into::into).collect();
        Some(OutboxView {
            version: *current,
            messages,
        })
    }

    // Closes the view, and wakes any pending `next`.
    pub fn end(&self) {
        self.ended.cancel();
    }
}

pub(crate) async fn send(
    client: &throng_client::Client,
    group: &GroupId,
    channel: &ChannelId,
    outgoing: Outgoing,
) -> Outcome {
    let ack = client.send_message(group, channel, outgoing.build()?).await?;
    Ok(Reply::Stored { ack: ack.into() })
}

pub(crate) async fn enqueue(
    client: &throng_client::Client,
    group: &GroupId,
    channel: &ChannelId,
    outgoing: Outgoing,
    files: Vec<LocalFile>,
) -> Outcome {
    let mut message = outgoing.build()?;
    for file in files {
        message = message.attach_file(file.into());
    }
    let id = client.enqueue(group, channel, message).await?.0;
    Ok(Reply::Enqueued { id })
}
