//! The records of a shard's state, each stored under a key from [`keys`].
//!
//! A record that cannot be decoded stops the replica, because guessing would let replicas diverge.
//!
//! [`keys`]: crate::keys

mod annotations;
mod bans;
mod deletion;
pub(crate) mod delivery;
mod devices;
mod erasure;
mod events;
mod files;
mod inbox;
mod invitations;
mod management;
mod message;
mod meta;
mod moderation;
mod names;
mod notifications;
mod profile;
mod push;
mod rate_limits;
mod recovery;
mod reports;
mod roster;
mod session;
mod suspensions;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::reports::Stamp;
use throng_protocol::cluster::sanctions::{Attribution, Note};
use throng_protocol::encoding::{self, As, Since};
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, Position, PrincipalId, RoleId, Seq,
    ShardId, Ts, UserGroupId, UserId, UserNumber,
};
use throng_protocol::model::ClusterVersion;
use throng_protocol::model::{
    Annotations, ApiKey, AppKey, ChannelInfo, EntryKind, FenceKind, GroupLimits, Hole, Permissions,
    Retention, StoredMentions, StoredOptions,
};
use throng_protocol::placement::ClusterMap;

pub use annotations::*;
#[doc(hidden)]
pub use bans::*;
pub use deletion::*;
pub use devices::*;
pub use erasure::*;
pub use events::*;
#[doc(hidden)]
pub use files::*;
pub use inbox::*;
#[doc(hidden)]
pub use invitations::*;
pub use management::*;
pub use message::*;
pub use meta::*;
pub use moderation::*;
#[doc(hidden)]
pub use names::*;
pub use notifications::*;
pub use profile::*;
pub use push::*;
pub use rate_limits::*;
pub use recovery::*;
pub use reports::*;
pub use roster::*;
pub use session::*;
#[doc(hidden)]
pub use suspensions::*;

use self::delivery::Delivery;
use crate::codec::{self, Stored};
#[doc(hidden)]
pub use crate::compat::record::*;
use crate::error::ApplyError;
use crate::limits::HIDDEN_BLOCK_SEQS;
use crate::view::View;

/// A type that is stored under a key of its own, in the encoding that [`format`](crate::format) defines.
pub trait Record: Stored {
    /// Encodes the record for a shard at cluster version `level`.
    fn encode(&self, level: ClusterVersion) -> Bytes {
        self.write(level)
    }

    /// Decodes a value. `key` is used only in the error message.
    fn decode(key: &[u8], value: &[u8]) -> Result<Self, ApplyError> {
        Self::read(value).map_err(|error| corrupt(key, error.to_string()))
    }
}

/// Reads and decodes the record under a key.
pub fn read<R: Record>(view: &dyn View, key: &[u8]) -> Result<Option<R>, ApplyError> {
    let mut found = None;
    view.with_value(key, &mut |value| found = Some(R::decode(key, value)))?;
    found.transpose()
}

/// Reads a record that must exist. A missing one is corruption.
pub(crate) fn read_present<R: Record>(view: &dyn View, key: &[u8]) -> Result<R, ApplyError> {
    read(view, key)?.ok_or_else(|| corrupt(key, "the record is missing".to_owned()))
}

/// Reads and decodes at most `limit` records of a key range, ascending, each with its key.
pub(crate) fn scan_records<R: Record>(
    view: &dyn View,
    (from, to): (Bytes, Bytes),
    limit: usize,
) -> Result<Vec<(Bytes, R)>, ApplyError> {
    let decode = |(key, value): (Bytes, Bytes)| R::decode(&key, &value).map(|record| (key, record));
    view.scan(&from, &to, limit)?.into_iter().map(decode).collect()
}

/// [`scan_records`] without the keys.
pub(crate) fn scan_values<R: Record>(
    view: &dyn View,
    (from, to): (Bytes, Bytes),
    limit: usize,
) -> Result<Vec<R>, ApplyError> {
    let found = view.scan(&from, &to, limit)?;
    found.iter().map(|(key, value)| R::decode(key, value)).collect()
}

/// Whether a key range has any record.
pub(crate) fn has_records(view: &dyn View, (from, to): (Bytes, Bytes)) -> Result<bool, ApplyError> {
    Ok(!view.scan(&from, &to, 1)?.is_empty())
}

/// Extracts a part of a stored key. A key without it is corruption; `name` is used only in the error message.
pub(crate) fn key_part<T>(
    key: &[u8],
    parse: impl FnOnce(&[u8]) -> Option<T>,
    name: &str,
) -> Result<T, ApplyError> {
    parse(key).ok_or_else(|| corrupt(key, format!("the key has no valid {name}")))
}

/// The error for a record that is undecodable or violates an invariant.
pub(crate) fn corrupt(key: &[u8], reason: String) -> ApplyError {
    let key = key.iter().map(|byte| format!("{byte:02x}")).collect();
    ApplyError::Record { key, reason }
}

/// Increments a stored counter. No counter reaches `u64::MAX` in practice, so an overflow is corruption.
pub(crate) fn increment(key: &[u8], count: u64) -> Result<u64, ApplyError> {
    count
        .checked_add(1)
        .ok_or_else(|| corrupt(key, "a counter overflowed".to_owned()))
}

/// Management: a member on the access list of a channel, or in a user group. Message: a member on the access list
/// of a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclEntryRecord {
    /// The group version at which the membership began. The entry does not apply to a later membership of the user.
    pub since: u64,
    /// When the member was put on the access list, Unix milliseconds; 0 for user groups, on message shards, and at cluster version 1.
    #[serde(with = "Since::<2>")]
    pub at_ms: u64,
}

impl AclEntryRecord {
    /// An entry without a time, for the membership that began at `since`.
    pub(crate) fn of(since: u64) -> Self {
        Self { since, at_ms: 0 }
    }
}

/// Management and message: an item of the purge queue, with unreachable records that are deleted incrementally.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingPurge {
    /// The half-open key ranges that remain to be deleted.
    pub ranges: Vec<(Bytes, Bytes)>,
    /// The group, if the ranges hold entries or fences. It is needed to delete their mention records and per-user fence records too.
    pub group: Option<(AppId, GroupId)>,
}

/// Message: a mention of everybody, a role or a user group, or one by name that was not sent to inboxes. Session: a mention of one user by
/// name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MentionRecord {
    pub channel: ChannelId,
    /// The channel's number.
    pub number: ChannelNumber,
    pub position: Position,
    /// When the message was sent, or when an edit set these mentions.
    pub ts: Ts,
    /// 0 for the app.
    pub sender_number: UserNumber,
    /// The sender's name when it was sent.
    pub sender: UserId,
    /// On a session shard, the only user that it names is the inbox's owner.
    #[serde(with = "As::<encoding::Mentions>")]
    pub mentions: StoredMentions,
}

/// Any shard: an unacknowledged outbox record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutgoingRecord {
    pub delivery: Delivery,
}

/// Any shard: its outbox to one target. Records `acked + 1 ..= last` are stored.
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

/// Any shard: its position in the outbox of one source shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxRecord {
    /// The last number received.
    pub last: u64,
}

/// Any shard: its cluster version; absent at version 1.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterVersionRecord {
    pub level: u16,
}
