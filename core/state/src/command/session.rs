//! The commands of session shards.

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::KeepChange;
use throng_protocol::encoding::Since;
use throng_protocol::fair::Priority;
use throng_protocol::ids::{AppId, ChannelNumber, Epoch, Position, Seq, ShardId, UserId};
use throng_protocol::model::Level;

use super::spec::Spec;
use super::{ChangeNotifySettings, InboxCommand, InboxKey};
use crate::devices::DeviceChange;
use crate::outbox::Delivery;

/// A command to a session shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionCommand {
    /// An outbox record of another shard. Answers as [`MessageCommand::Deliver`](super::MessageCommand::Deliver).
    Deliver {
        /// The shard whose outbox it is from.
        source: ShardId,
        /// Its number there, among those for this shard.
        number: u64,
        /// What it says.
        delivery: Delivery,
    },
    /// Hides messages of a channel from a user. Answer: `Done`, whether or not they were hidden before.
    Hide {
        /// The app.
        app: AppId,
        /// The user.
        user: UserId,
        /// The channel.
        channel: ChannelNumber,
        /// The incarnation of its log.
        epoch: Epoch,
        /// The messages, at most [`HIDDEN_SEQS_MAX`](throng_protocol::limits::HIDDEN_SEQS_MAX).
        seqs: Vec<Seq>,
        /// Locates the row in the user's inbox.
        #[serde(with = "Since::<3>")]
        inbox: InboxKey,
    },
    /// Takes note up to where users have read channels. Answer: [`Read`]. From the second level on.
    ///
    /// [`Read`]: crate::reply::Reply::Read
    Read {
        /// Up to where, at most [`READS_MAX`](throng_protocol::cluster::READS_MAX).
        reads: Vec<UserRead>,
    },
    /// Takes note that a user has read everything that there was at a moment. Answer: `Done`. From the second level on.
    ReadAll {
        /// The app.
        app: AppId,
        /// The user.
        user: UserId,
        /// How far each message shard had come then, ascending by shard.
        shards: Vec<(ShardId, u64)>,
    },
    /// Changes what a user keeps of a channel in the list of all channels. Answer: `Done`. From the second level on.
    Keep {
        /// The app.
        app: AppId,
        /// The user.
        user: UserId,
        /// The channel.
        channel: ChannelNumber,
        /// The change.
        change: KeepChange,
        /// Locates the row in the user's inbox.
        #[serde(with = "Since::<3>")]
        inbox: InboxKey,
    },
    /// Removes drafts and pins of deleted channels. Answer: [`Purged`]. From the third level on.
    ///
    /// [`Purged`]: crate::reply::Reply::Purged
    Forget(ForgetStep),
    /// Changes a user's devices. From the third level on.
    Device(crate::devices::DeviceCommand),
    /// As [`MessageCommand::OutboxAcked`](super::MessageCommand::OutboxAcked). From the third level on.
    OutboxAcked {
        /// The shard that has the records.
        target: ShardId,
        /// The last one it has.
        through: u64,
    },
    /// Changes a user's notification settings. Answer: `Done`.
    ChangeNotifySettings(ChangeNotifySettings),
    /// Changes users' inboxes. From the third level on.
    Inbox(InboxCommand),
}

impl SessionCommand {
    pub(super) fn spec(&self) -> Spec<'_> {
        match self {
            Self::Deliver { delivery, .. } => Spec::internal(delivery.since()),
            Self::Hide { app, .. } => Spec::app(Level::FIRST, app),
            Self::Read { .. } => Spec::internal(Level::SECOND),
            Self::ReadAll { app, .. } | Self::Keep { app, .. } => Spec::app(Level::SECOND, app),
            Self::Forget(_) | Self::OutboxAcked { .. } | Self::Inbox(_) => Spec::internal(Level::THIRD),
            Self::Device(command) => match command.change {
                DeviceChange::Register(_) | DeviceChange::Remove(_) | DeviceChange::Unregister { .. } => {
                    Spec::app(Level::THIRD, &command.app)
                }
                DeviceChange::SignOut => Spec::app(Level::THIRD, &command.app).priority(Priority::Moderation),
            },
            Self::ChangeNotifySettings(change) => Spec::app(Level::THIRD, &change.app),
        }
    }
}

/// One bounded step of removing the drafts and pins of deleted channels. Every step is idempotent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ForgetStep {
    /// Removes the next records of deleted channels, and rejects later writes for them.
    Channels {
        /// The channels.
        channels: Vec<ChannelNumber>,
        /// The message shard that lists them, and the position in its list that is reached once nothing of them is left.
        source: Option<(ShardId, u64)>,
    },
    /// Indexes the next records from before the third level.
    Index,
    /// The leader has checked the channels of all indexed records, and removed the records of deleted ones.
    Checked,
}

/// Up to where a user has read a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserRead {
    /// The app.
    pub app: AppId,
    /// The user.
    pub user: UserId,
    /// The channel.
    pub channel: ChannelNumber,
    /// The last entry that was read.
    pub position: Position,
    /// How often the user had marked messages as unread again, for all that the device knew.
    pub generation: u32,
    /// Whether the user marks what comes after it as unread again.
    pub back: bool,
    /// Locates the row in the user's inbox.
    #[serde(with = "Since::<3>")]
    pub inbox: InboxKey,
}
