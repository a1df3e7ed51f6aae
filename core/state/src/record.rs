//! The records of a shard's state, each stored under a key from [`keys`].
//!
//! A record that cannot be decoded stops the replica, because guessing would let replicas diverge.
//!
//! [`keys`]: crate::keys

mod deletion;
mod devices;
mod diffusion;
mod erasure;
mod events;
mod inbox;
mod management;
mod message;
mod meta;
mod notifications;
mod profile;
mod push;
mod rate_limits;
mod session;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::encoding::{self, As, Since};
use throng_protocol::ids::{
    AppId, Badge, ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, Position, RoleId, Seq, ShardId,
    Ts, UserGroupId, UserId, UserNumber,
};
use throng_protocol::model::Level;
use throng_protocol::model::{
    ApiKey, AppKey, ChannelInfo, EntryKind, FenceKind, GroupLimits, Hole, KeptMentions, KeptQualities,
    Permissions, Retention,
};
use throng_protocol::placement::ClusterMap;

pub use deletion::*;
pub use devices::*;
pub use diffusion::*;
pub use erasure::*;
pub use events::*;
pub use inbox::*;
pub use management::*;
pub use message::*;
pub use meta::*;
pub use notifications::*;
pub use profile::*;
pub use push::*;
pub use rate_limits::*;
pub use session::*;

use crate::command::ClusterKey;
use crate::format::Stored;
use crate::limits::HIDDEN_BLOCK_SEQS;
use crate::outbox::Delivery;
use crate::{ApplyError, View, codec};

/// A type that is stored under a key of its own. [`format`](crate::format) says how.
pub trait Record: Stored {
    /// The record as a shard of a level keeps it.
    fn encode(&self, level: Level) -> Bytes {
        self.write(level)
    }

    /// Reads what is stored under `key`.
    fn decode(key: &[u8], value: &[u8]) -> Result<Self, ApplyError> {
        Self::read(value).map_err(|error| corrupt(key, error.to_string()))
    }
}

/// The record under a key.
pub fn read<R: Record>(view: &dyn View, key: &[u8]) -> Result<Option<R>, ApplyError> {
    let mut found = None;
    view.show(key, &mut |value| found = Some(R::decode(key, value)))?;
    found.transpose()
}

/// The record under a key that another record says is there.
pub(crate) fn read_present<R: Record>(view: &dyn View, key: &[u8]) -> Result<R, ApplyError> {
    read(view, key)?.ok_or_else(|| corrupt(key, "the record is missing".to_owned()))
}

/// The error for a record that is not what it must be.
pub(crate) fn corrupt(key: &[u8], reason: String) -> ApplyError {
    let key = key.iter().map(|byte| format!("{byte:02x}")).collect();
    ApplyError::Record { key, reason }
}

/// One more than a stored count. A count at its end is a damaged record: none is ever reached.
pub(crate) fn one_more(key: &[u8], count: u64) -> Result<u64, ApplyError> {
    count
        .checked_add(1)
        .ok_or_else(|| corrupt(key, "a counter overflowed".to_owned()))
}

/// Management: a member on the access list of a channel, or in a user group. Message: a member on the access list
/// of a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedRecord {
    /// The version at which the membership began: another one of the same user is not meant.
    pub since: u64,
    /// When management put the member there, Unix milliseconds; 0 on the first level, and on other shards.
    #[serde(with = "Since::<2>")]
    pub at_ms: u64,
}

impl ListedRecord {
    /// Of a membership, whenever it was listed.
    pub(crate) fn of(since: u64) -> Self {
        Self { since, at_ms: 0 }
    }
}

/// Any shard: records that nothing refers to any more, and that are removed in steps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DoomedRecord {
    /// Ranges of keys.
    pub ranges: Vec<(Bytes, Bytes)>,
    /// The group, if entries are among them: messages that mention many have a record each beside its logs.
    pub group: Option<(AppId, GroupId)>,
}

/// Message: a message that mentions more than single users. Session: one that mentions a user by name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MentionRecord {
    /// The channel.
    pub channel: ChannelId,
    /// Its number.
    pub number: ChannelNumber,
    /// The message's place there.
    pub position: Position,
    /// Its time stamp.
    pub ts: Ts,
    /// Who sent it; 0 for the app itself.
    pub sender_number: UserNumber,
    /// The sender's name when it was sent.
    pub sender: UserId,
    /// Whom it mentions; on a session shard the user alone.
    #[serde(with = "As::<encoding::Mentions>")]
    pub mentions: KeptMentions,
}

/// Any shard: what it must tell another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutgoingRecord {
    /// What it tells.
    pub delivery: Delivery,
}

/// Any shard: its outbox towards one target. Records `acked + 1 ..= last` are stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboxRecord {
    /// The last number issued.
    pub last: u64,
    /// The last number acknowledged.
    pub acked: u64,
}

/// Management: a group's unacknowledged records in one outbox; absent if there are none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboxShareRecord {
    /// The number of the first record that was counted.
    pub first: u64,
    /// The group's records from `first` on that are not acknowledged.
    pub pending: u64,
}

/// Any shard: what it has of one source's outbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxRecord {
    /// The last number received.
    pub last: u64,
}

/// Any shard: its level, once it is above the first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LevelRecord {
    /// Its number.
    pub level: u16,
}
