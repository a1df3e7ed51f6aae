//! Replies to the proposer of a command.
//!
//! Replies leave the state machine encoded as `[version u8][postcard]`, because the store passes opaque bytes
//! to the proposer. They are not persisted. A rejection is a value, not an error: every replica computes the
//! same one.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::ReadUpTo;
use throng_protocol::cluster::reactions::ReactionState;
use throng_protocol::code::Code;
use throng_protocol::encoding;
use throng_protocol::ids::{Epoch, Seq, ShardId, Ts, UserNumber};
use throng_protocol::model::{ChannelInfo, ClusterVersion};

use crate::codec::{self, DecodeError};

/// The version written before every reply.
const VERSION: u8 = 1;

/// In place of the version, precedes the list of replies to a batch.
const LIST: u8 = 0x81;

/// The result of one command, for its proposer. "To `X`" on a variant means that it is a reply to the command `X`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The command succeeded, and has no result.
    Done,
    /// The command was refused, and changed nothing.
    Refused {
        /// The error code for the client.
        code: Code,
        /// A human-readable explanation.
        text: String,
    },
    /// To `Bootstrap`.
    Bootstrapped {
        /// `false` if the cluster was already bootstrapped.
        first: bool,
    },
    /// To `LeaseNumbers`: the range `start..end`.
    Leased { start: u64, end: u64 },
    /// To `RegisterUser`.
    User(UserNumber),
    /// To `RegisterUser` and `RegisterUsers`, if the shard has too few free numbers. The proposer must lease and add a range, and retry.
    NumbersExhausted,
    /// To `CreateGroup`.
    Group {
        /// The group's version.
        version: u64,
        /// Whether this command created it.
        created: bool,
    },
    /// To `CreateChannel`.
    Channel {
        #[serde(with = "encoding::ChannelInfo")]
        info: ChannelInfo,
        /// Whether this command created it.
        created: bool,
    },
    /// To `Join` and `Leave`.
    Membership {
        /// The group's version.
        version: u64,
        /// Whether this command changed it.
        changed: bool,
    },
    /// To `OutboxAcked`.
    OutboxAcked {
        /// The last deleted record. If it is below the acknowledged number, the command reached its limit and must be proposed again.
        through: u64,
    },
    /// To `Deliver`, when earlier records are missing; nothing was done.
    OutOfOrder {
        /// The number that must come next.
        expected: u64,
    },
    /// To `Append`.
    Appended {
        epoch: Epoch,
        /// The message's position.
        seq: Seq,
        ts: Ts,
        /// Whether an earlier attempt appended it.
        repeat: bool,
    },
    /// To `Kick` and `Mute`, and to most changes of a group's roles, access and settings.
    Fenced {
        /// The group version that the change produced or, if nothing changed, the version up to which the caller must wait for the shards.
        version: u64,
        /// `false` for a retry or a no-op.
        changed: bool,
        /// The outbox records for the message shards, by target. Empty for a retry, although the original's records may still be pending.
        sent: Vec<Outgoing>,
    },
    /// To `Append` and `Change`: the grant predates a revocation, and must be renewed. Nothing was written.
    GrantStale,
    /// To `JoinAll`.
    Joined {
        /// The number of users who were added.
        joined: u32,
    },
    /// To `Change`.
    Changed {
        epoch: Epoch,
        /// The change's position.
        seq: Seq,
        ts: Ts,
        /// Whether an earlier attempt appended it.
        repeat: bool,
        /// The last change of the target before it; 0 for none.
        before: Seq,
    },
    /// To `Append` and `Change`: the channel is private, and the grant does not match its access list. Nothing was written.
    NoAccess,
    /// To `Purge` and other incremental deletions.
    Purged {
        /// Whether work may be left, so that the command must be proposed again.
        more: bool,
    },
    /// To `Read`: the resulting position for each report, in order.
    Read(Vec<ReadUpTo>),
    /// To `Digest`.
    Digesting {
        /// The log index of the command.
        index: u64,
    },
    /// To `Erase`.
    Erased {
        /// The cursor of the next step; `None` if the task is complete.
        next: Option<Bytes>,
    },
    /// To `ChangeApp`.
    App(throng_protocol::cluster::AppOutcome),
    /// To `SetProfile`, `SetHeading` and `SetAppSettings`: the value after the update.
    Profile(throng_protocol::cluster::ProfileReply),
    /// To `Push` and `ChangePush`.
    Push(Box<throng_protocol::cluster::push::PushReply>),
    /// To `RegisterUsers`: the users' numbers, in the order of the command.
    Users(Vec<UserNumber>),
    /// To `Remove`.
    Removed {
        /// The number of memberships that it ended.
        removed: u32,
        /// The group's version afterwards.
        version: u64,
        /// The outbox records of the last kick, by target; none if it removed nobody.
        sent: Vec<Outgoing>,
    },
    /// To `NextGeneration`.
    Generation(u64),
    /// To `Webhook`: the webhook afterwards, if it exists.
    Webhook(Option<Box<throng_protocol::cluster::events::Webhook>>),
    /// To a scan of a recovery: the cursor of the next step; `None` at the end.
    #[doc(hidden)]
    Scanned(Option<Bytes>),
    /// To the commands about bans.
    #[doc(hidden)]
    Bans(BanOutcome),
    /// To `React`.
    #[doc(hidden)]
    Reacted {
        state: ReactionState,
        /// `false` for a repeat, which writes nothing.
        changed: bool,
    },
    /// To `Publish`.
    #[doc(hidden)]
    Published {
        /// The number of entries that it appended.
        count: u32,
    },
    /// To `Import`.
    #[doc(hidden)]
    Import(throng_protocol::cluster::import::ImportReply),
    /// To the creation or revocation of an invitation.
    #[doc(hidden)]
    Invitations(Box<throng_protocol::cluster::invitations::InvitationReply>),
}

impl Reply {
    pub(crate) fn refused(code: Code, text: impl Into<String>) -> Self {
        Self::Refused {
            code,
            text: text.into(),
        }
    }

    /// The reply as [`Effect::Reply`](crate::Effect::Reply) holds it.
    pub fn encode(&self) -> Bytes {
        encoding::encode(&[VERSION], self, ClusterVersion::NEWEST)
    }

    /// Reads the bytes of an [`Effect::Reply`](crate::Effect::Reply).
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (_, rest) = codec::split_version(&[VERSION], bytes)?;
        codec::decode(rest, ClusterVersion::NEWEST)
    }

    pub(crate) fn encode_all(replies: &[Self]) -> Bytes {
        match replies {
            [only] => only.encode(),
            _ => encoding::encode(&[LIST], replies, ClusterVersion::NEWEST),
        }
    }

    /// Reads the replies to a batch of messages, or the only one to another command.
    #[doc(hidden)]
    pub fn decode_all(bytes: &[u8]) -> Result<Vec<Self>, DecodeError> {
        match bytes.strip_prefix(&[LIST]) {
            Some(list) => codec::decode(list, ClusterVersion::NEWEST),
            None => Self::decode(bytes).map(|only| vec![only]),
        }
    }
}

/// Identifies a record in one of this shard's outboxes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outgoing {
    /// Its sequence number, counted per target from 1 without gaps.
    pub number: u64,
    /// The receiving shard.
    pub target: ShardId,
}

/// The payload of [`Reply::Bans`].
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BanOutcome {
    /// To `Ban`.
    Banned {
        /// The number of bans that are new or have a new end.
        banned: u32,
        /// The number of memberships that it ended.
        removed: u32,
        /// The group's version afterwards.
        version: u64,
        /// The outbox records of the last kick, by target; none if it removed nobody.
        sent: Vec<Outgoing>,
    },
    /// To `Unban`.
    Lifted { existed: bool },
    /// To `JoinAll` in place of `Joined`, if it has skipped banned users.
    Joined { joined: u32, banned: u32 },
    /// To `ScanMessages`.
    Scanned {
        /// The number of messages that the step deleted.
        deleted: u32,
    },
}
