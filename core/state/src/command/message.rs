//! The commands of message shards.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::import::ImportRequest;
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::threads::ThreadUpdate;
use throng_protocol::encoding::{self, As, Since};
use throng_protocol::fair::Priority;
use throng_protocol::ids::{AppId, ChannelNumber, ClientMessageId, GroupId, Position, Seq, ShardId};
use throng_protocol::model::{Attachment, ClusterVersion, GrantClaims, StoredChange, StoredOptions};

use super::spec::Spec;
use crate::record::delivery::Delivery;
#[cfg(doc)]
use crate::reply::Reply;

/// A command to a message shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MessageCommand {
    /// Applies an outbox record of another shard. Reply: `Done`, also for a duplicate; [`Reply::OutOfOrder`] if earlier records are
    /// missing.
    Deliver {
        /// The sending shard.
        source: ShardId,
        /// The record's sequence number in the source's outbox to this shard.
        number: u64,
        delivery: Delivery,
    },
    /// Appends a message to a channel's log. Reply: [`Reply::Appended`].
    Append(AppendMessage),
    /// Appends a change entry to a channel's log, and applies it to its target message. Reply: [`Reply::Changed`].
    Change(ChangeMessage),
    /// Deletes outbox records that their target shard has committed. Reply: [`Reply::OutboxAcked`].
    OutboxAcked {
        target: ShardId,
        /// The number of the last record that the target has committed.
        through: u64,
    },
    /// A retention pass: removes expired entries, and advances the shard clock. Reply: `Done`.
    Sweep {
        /// The channels, at most [`RETENTION_CHANNELS_MAX`](crate::limits::RETENTION_CHANNELS_MAX).
        channels: Vec<ChannelNumber>,
        /// The leader's clock at the start of the interval that preceded this pass, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Purges the next batch of deleted records, or else backfills the unread index. Reply: [`Reply::Purged`].
    Purge,
    /// Removes the oldest batch of journal records, up to `through`. Reply: [`Reply::Purged`].
    TrimJournal {
        /// All session shards have the references up to here.
        through: throng_protocol::cluster::inbox::JournalPosition,
    },
    /// A step of the scan that deletes the messages of a group's banned users. Reply: [`Scanned`](super::BanOutcome::Scanned).
    #[doc(hidden)]
    ScanMessages {
        app: AppId,
        group: GroupId,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Reports a message, or closes its report. Reply: `Done`.
    #[doc(hidden)]
    Report(super::ReportCommand),
    /// An `Append` or a `Change` whose content a word list or a pre-send hook has replaced. Reply: as for those.
    #[doc(hidden)]
    Rewritten(Box<RewrittenCommand>),
    /// Adds, removes or clears a reaction. Reply: [`Reply::Reacted`].
    #[doc(hidden)]
    React(super::ReactCommand),
    /// Publishes the annotations of those messages that are marked and due. Reply: [`Reply::Published`].
    #[doc(hidden)]
    Publish {
        /// At most [`PUBLISHED_MAX`](crate::limits::PUBLISHED_MAX).
        messages: Vec<(ChannelNumber, Seq)>,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Pins or unpins a message, and publishes it. Reply: `Done`.
    #[doc(hidden)]
    Pin(PinCommand),
    /// Records an upload, or a step in the deletion of files. Reply: `Done`.
    #[doc(hidden)]
    Files(super::FileCommand),
    /// Appends messages with their original times. Reply: [`Reply::Import`].
    #[doc(hidden)]
    Import(Box<ImportCommand>),
    /// Reply: `Done`.
    #[doc(hidden)]
    QueueCleanup(Box<super::SuspensionCleanup>),
    /// Like `ScanMessages`, for an app's suspended users.
    #[doc(hidden)]
    ScanApp { app: AppId, proposed_ms: u64 },
    /// Removes the oldest evidence of an app's reports. Reply: `Done`.
    #[doc(hidden)]
    ExpireEvidence {
        app: AppId,
        /// Copies from this time on are kept, Unix milliseconds.
        before_ms: u64,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Follows, unfollows or reads a thread. Reply: `Done`.
    #[doc(hidden)]
    UpdateThread(ThreadCommand),
}

impl MessageCommand {
    pub(super) fn spec(&self) -> Spec<'_> {
        match self {
            Self::Deliver { delivery, .. } => Spec::internal(delivery.since()),
            Self::Append(message) => message.spec(ClusterVersion::V1),
            Self::Rewritten(rewritten) => match &rewritten.write {
                RewrittenWrite::Append(message) => message.spec(ClusterVersion::V4),
                RewrittenWrite::Change(change) => {
                    Spec::group(ClusterVersion::V4, &change.claims.app, &change.claims.group)
                }
            },
            Self::Change(change) => Spec::group(ClusterVersion::V1, &change.claims.app, &change.claims.group),
            Self::OutboxAcked { .. } | Self::Sweep { .. } | Self::Purge => Spec::internal(ClusterVersion::V1),
            Self::TrimJournal { .. } => Spec::internal(ClusterVersion::V3),
            Self::ScanMessages { .. } | Self::Publish { .. } => Spec::internal(ClusterVersion::V4),
            Self::QueueCleanup(_) | Self::ScanApp { .. } | Self::ExpireEvidence { .. } => {
                Spec::internal(ClusterVersion::V5)
            }
            Self::Report(command) => command.spec(),
            Self::React(command) => command.spec(),
            Self::Files(command) => command.spec(),
            Self::Pin(pin) => Spec::group(ClusterVersion::V4, &pin.claims.app, &pin.claims.group),
            Self::UpdateThread(update) => {
                Spec::group(ClusterVersion::V5, &update.claims.app, &update.claims.group)
            }
            Self::Import(import) => {
                let since = match import.request.reconciles() {
                    true => ClusterVersion::V5,
                    false => ClusterVersion::V4,
                };
                Spec::group(since, &import.request.app, &import.request.group).priority(Priority::Low)
            }
        }
    }
}

/// A message to append, with the sender's grant and the leader's time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendMessage {
    pub channel: ChannelNumber,
    /// The claims of the sender's grant, whose seal and age the leader has verified. For the app's back end, the leader creates them.
    #[serde(with = "encoding::GrantClaims")]
    pub claims: GrantClaims,
    /// The idempotency key.
    pub client_message_id: ClientMessageId,
    /// When the sender first tried to send it, by the sender's estimate of the server's clock, Unix milliseconds.
    pub first_attempt_ms: u64,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
    /// The body, opaque.
    pub body: Bytes,
    /// The message options.
    #[serde(with = "As::<encoding::MessageOptions>")]
    pub qualities: Option<Box<StoredOptions>>,
    /// The initial key-value extensions.
    pub expansion: Vec<(String, String)>,
}

impl AppendMessage {
    /// The message's files.
    pub fn attachments(&self) -> &[Attachment] {
        self.qualities
            .as_deref()
            .map_or(&[], |options| options.attachments.as_slice())
    }

    pub(super) fn spec(&self, since: ClusterVersion) -> Spec<'_> {
        let is_reply = self
            .qualities
            .as_ref()
            .is_some_and(|options| options.thread.is_some());
        let has_files = !self.attachments().is_empty();
        let since = if is_reply || has_files {
            ClusterVersion::V4
        } else {
            since
        };
        let is_low = self.qualities.as_ref().is_some_and(|options| options.said.low);
        let priority = if is_low { Priority::Low } else { Priority::Normal };
        Spec::group(since, &self.claims.app, &self.claims.group).priority(priority)
    }
}

/// A change to a message, with the grant of the user who makes the change, and the leader's time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeMessage {
    pub channel: ChannelNumber,
    /// As in [`AppendMessage`].
    #[serde(with = "encoding::GrantClaims")]
    pub claims: GrantClaims,
    /// The idempotency key.
    pub client_message_id: ClientMessageId,
    /// As in [`AppendMessage`].
    pub first_attempt_ms: u64,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
    /// The message to change.
    pub target: Position,
    /// The edit, recall, deletion or update of extensions.
    #[serde(with = "As::<encoding::Change>")]
    pub change: StoredChange,
    /// For the event of a recall or deletion.
    #[serde(with = "Since::<5>")]
    pub note: Option<Box<Note>>,
    /// Locks or unlocks the extension keys that the app sets; `None` keeps their locks.
    #[serde(with = "Since::<5>")]
    pub lock: Option<bool>,
    /// Whether an edit makes a message that was sent as silent notify.
    #[serde(with = "Since::<5>")]
    pub notify: bool,
}

/// A change of a message's pin.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinCommand {
    pub channel: ChannelNumber,
    /// The message.
    pub position: Position,
    /// As in [`AppendMessage`].
    #[serde(with = "encoding::GrantClaims")]
    pub claims: GrantClaims,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
    pub pinned: bool,
}

/// A change of a member's state in a thread.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadCommand {
    pub channel: ChannelNumber,
    /// As in [`AppendMessage`].
    #[serde(with = "encoding::GrantClaims")]
    pub claims: GrantClaims,
    pub update: ThreadUpdate,
}

/// A batch of imported messages.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportCommand {
    pub request: ImportRequest,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
}

/// A write with replaced content. The original content is in no command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct RewrittenCommand {
    /// The idempotency hash of the original, which a retry repeats.
    pub original: [u8; 16],
    pub write: RewrittenWrite,
}

/// The commands that can be rewritten.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub enum RewrittenWrite {
    Append(AppendMessage),
    Change(ChangeMessage),
}

impl RewrittenCommand {
    /// The claims of its author.
    pub(crate) fn claims(&self) -> &GrantClaims {
        match &self.write {
            RewrittenWrite::Append(message) => &message.claims,
            RewrittenWrite::Change(change) => &change.claims,
        }
    }

    /// The leader's clock when it proposed this, Unix milliseconds.
    pub(crate) fn proposed_ms(&self) -> u64 {
        match &self.write {
            RewrittenWrite::Append(message) => message.proposed_ms,
            RewrittenWrite::Change(change) => change.proposed_ms,
        }
    }
}
