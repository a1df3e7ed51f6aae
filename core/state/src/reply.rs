//! Replies to the proposer of a command.
//!
//! Replies leave the state machine encoded as `[version u8][postcard]`, because the store passes opaque bytes
//! to the proposer. They are not persisted. A rejection is a value, not an error: every replica computes the
//! same one.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::ReadUpTo;
use throng_protocol::code::Code;
use throng_protocol::encoding;
use throng_protocol::ids::{Epoch, Seq, Ts, UserNumber};
use throng_protocol::model::ChannelInfo;
use throng_protocol::model::Level;

use crate::codec::{self, DecodeError};
use crate::effect::Outgoing;

/// The version written before every reply.
const VERSION: u8 = 1;

/// The answer to one command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// To commands that only succeed.
    Done,
    /// The command changed nothing, and this is why.
    Refused {
        /// The code for whoever asked.
        code: Code,
        /// What happened, for people.
        text: String,
    },
    /// To `Bootstrap`.
    Bootstrapped {
        /// Whether this command did it; `false` when the cluster had begun before.
        first: bool,
    },
    /// To `LeaseNumbers`: the range `start..end`.
    Leased {
        /// The first number.
        start: u64,
        /// The number after the last.
        end: u64,
    },
    /// To `RegisterUser`.
    User(UserNumber),
    /// To `RegisterUser` of an unknown user while the shard has no numbers: lease a range, add it,
    /// propose again.
    NumbersExhausted,
    /// To `CreateGroup`.
    Group {
        /// The version of the group's management state.
        version: u64,
        /// Whether this command created it.
        created: bool,
    },
    /// To `CreateChannel`.
    Channel {
        /// The channel.
        #[serde(with = "encoding::ChannelInfo")]
        info: ChannelInfo,
        /// Whether this command created it.
        created: bool,
    },
    /// To `Join` and `Leave`.
    Membership {
        /// The version of the group's management state.
        version: u64,
        /// Whether this command changed it.
        changed: bool,
    },
    /// To `OutboxAcked`.
    OutboxAcked {
        /// Records are gone up to here; less than was acknowledged when that was too much for one
        /// command: propose again.
        through: u64,
    },
    /// To `Deliver`, when earlier records are missing; nothing was done.
    OutOfOrder {
        /// The number that must come next.
        expected: u64,
    },
    /// To `Append`.
    Appended {
        /// The channel's epoch.
        epoch: Epoch,
        /// The message's position.
        seq: Seq,
        /// Its time stamp.
        ts: Ts,
        /// Whether an earlier attempt appended it.
        repeat: bool,
    },
    /// To `Kick` and `Mute`, and to changes of roles and access.
    Fenced {
        /// The version of the group's management state that the change made.
        version: u64,
        /// Whether this command made it; `false` for a repeat.
        changed: bool,
        /// The outbox records that tell the message shards, by target; none for a repeat, whose
        /// records may wait still.
        sent: Vec<Outgoing>,
    },
    /// To `Append` and `Change`: the grant is older than a fence that touches its user. Nothing was done.
    GrantStale,
    /// To `JoinAll`.
    Joined {
        /// How many of the users were no members before.
        joined: u32,
    },
    /// To `Change`.
    Changed {
        /// The channel's epoch.
        epoch: Epoch,
        /// The change's position.
        seq: Seq,
        /// Its time stamp.
        ts: Ts,
        /// Whether an earlier attempt appended it.
        repeat: bool,
        /// The last change of the target before it; 0 for none.
        before: Seq,
    },
    /// To `Append` and `Change`: the channel is private, and what the grant says is not on its access list. Nothing was
    /// done.
    NoAccess,
    /// To `Purge`.
    Purged {
        /// Whether there was something to remove: propose again.
        more: bool,
    },
    /// To `Read`, in its order: the places that hold.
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
    /// To `RegisterUsers`, in its order.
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
}

impl Reply {
    /// A refusal.
    pub(crate) fn refused(code: Code, text: impl Into<String>) -> Self {
        Self::Refused {
            code,
            text: text.into(),
        }
    }

    /// The reply as [`Effect::Reply`](crate::Effect::Reply) holds it.
    pub fn encode(&self) -> Bytes {
        encoding::encode(&[VERSION], self, Level::NEWEST)
    }

    /// Reads the bytes of an [`Effect::Reply`](crate::Effect::Reply).
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (_, rest) = codec::versioned(&[VERSION], bytes)?;
        codec::decode(rest, Level::NEWEST)
    }
}
