//! The commands of session shards.

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::ChannelPrefsChange;
use throng_protocol::encoding::Since;
use throng_protocol::fair::Priority;
use throng_protocol::ids::{AppId, ChannelNumber, Epoch, Position, Seq, ShardId, UserId, UserNumber};
use throng_protocol::model::ClusterVersion;

use super::spec::Spec;
use super::{ChangeNotifySettings, InboxCommand, InboxKey};
use crate::command::devices::DeviceChange;
use crate::record::delivery::Delivery;

/// A command to a session shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionCommand {
    /// Applies an outbox record of another shard, like [`MessageCommand::Deliver`](super::MessageCommand::Deliver).
    Deliver {
        /// The sending shard.
        source: ShardId,
        /// The record's sequence number in the source's outbox to this shard.
        number: u64,
        delivery: Delivery,
    },
    /// Hides messages of a channel from a user. Reply: `Done`, whether or not they were hidden before.
    Hide {
        app: AppId,
        user: UserId,
        channel: ChannelNumber,
        epoch: Epoch,
        /// The messages, at most [`HIDDEN_SEQS_MAX`](throng_protocol::limits::HIDDEN_SEQS_MAX).
        seqs: Vec<Seq>,
        /// Locates the row in the user's inbox.
        #[serde(with = "Since::<3>")]
        inbox: InboxKey,
    },
    /// Updates users' read positions. Reply: [`Read`]. From cluster version 2 on.
    ///
    /// [`Read`]: crate::reply::Reply::Read
    Read {
        /// At most [`READS_MAX`](throng_protocol::cluster::READS_MAX).
        reads: Vec<UserRead>,
    },
    /// Marks all of a user's channels as read. Reply: `Done`. From cluster version 2 on.
    ReadAll {
        app: AppId,
        user: UserId,
        /// The log index of each message shard up to which entries count as read, ascending by shard.
        shards: Vec<(ShardId, u64)>,
    },
    /// Changes a user's pin, hidden flag or draft for a channel. Reply: `Done`. From cluster version 2 on.
    Keep {
        app: AppId,
        user: UserId,
        channel: ChannelNumber,
        change: ChannelPrefsChange,
        /// Locates the row in the user's inbox.
        #[serde(with = "Since::<3>")]
        inbox: InboxKey,
    },
    /// Removes drafts and pins of deleted channels. Reply: [`Purged`]. From cluster version 3 on.
    ///
    /// [`Purged`]: crate::reply::Reply::Purged
    Forget(DraftCleanupStep),
    /// Changes a user's devices. From cluster version 3 on.
    Device(crate::command::devices::DeviceCommand),
    /// As [`MessageCommand::OutboxAcked`](super::MessageCommand::OutboxAcked). From cluster version 3 on.
    OutboxAcked {
        target: ShardId,
        /// The number of the last record that the target has committed.
        through: u64,
    },
    /// Changes a user's notification settings. Reply: `Done`.
    ChangeNotifySettings(ChangeNotifySettings),
    /// Changes users' inboxes. From cluster version 3 on.
    Inbox(InboxCommand),
    /// Opts a user in to or out of read receipts. Reply: `Done`. From cluster version 4 on.
    ShareReceipts {
        app: AppId,
        number: UserNumber,
        sharing: bool,
    },
}

impl SessionCommand {
    pub(super) fn spec(&self) -> Spec<'_> {
        match self {
            Self::Deliver { delivery, .. } => Spec::internal(delivery.since()),
            Self::Hide { app, .. } => Spec::app(ClusterVersion::V1, app),
            Self::Read { .. } => Spec::internal(ClusterVersion::V2),
            Self::ReadAll { app, .. } | Self::Keep { app, .. } => Spec::app(ClusterVersion::V2, app),
            Self::Forget(_) | Self::OutboxAcked { .. } | Self::Inbox(_) => Spec::internal(ClusterVersion::V3),
            Self::Device(command) => match command.change {
                DeviceChange::Register(_) | DeviceChange::Remove(_) | DeviceChange::Unregister { .. } => {
                    Spec::app(ClusterVersion::V3, &command.app)
                }
                DeviceChange::SignOut => {
                    Spec::app(ClusterVersion::V3, &command.app).priority(Priority::Moderation)
                }
            },
            Self::ChangeNotifySettings(change) => Spec::app(ClusterVersion::V3, &change.app),
            Self::ShareReceipts { app, .. } => Spec::app(ClusterVersion::V4, app),
        }
    }
}

/// One bounded step of removing the drafts and pins of deleted channels. Every step is idempotent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DraftCleanupStep {
    /// Removes the next records of deleted channels, and rejects later writes for them.
    Channels {
        channels: Vec<ChannelNumber>,
        /// The message shard that lists these channels as deleted, and the position in its list that is reached once all their records
        /// are removed.
        source: Option<(ShardId, u64)>,
    },
    /// Adds the next batch of drafts and pins from before cluster version 3 to the index by channel.
    Index,
    /// The leader has checked the channels of all indexed records, and removed the records of deleted ones.
    Checked,
}

/// A device's report of a user's read position in a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserRead {
    pub app: AppId,
    pub user: UserId,
    pub channel: ChannelNumber,
    /// The last entry that was read.
    pub position: Position,
    /// How often the user has marked messages as unread, as far as the device knows.
    pub generation: u32,
    /// Whether this is a "mark as unread" of the entries after `position`.
    pub back: bool,
    /// Locates the row in the user's inbox.
    #[serde(with = "Since::<3>")]
    pub inbox: InboxKey,
    /// The head of the log at the time of the report.
    #[serde(with = "Since::<5>")]
    pub head: Seq,
}
