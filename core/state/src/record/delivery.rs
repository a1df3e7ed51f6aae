//! The payloads of outbox records, which shards send each other.

mod roster;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::device::TokenDigest;
use throng_protocol::encoding::{self, As};
use throng_protocol::ids::{
    AppId, ChannelNumber, Epoch, GroupId, Position, PrincipalId, Seq, ShardId, UserId, UserNumber,
};
use throng_protocol::model::{ChannelInfo, ClusterVersion, Fence, Retention, StoredQuote};

pub use roster::{RosterChange, RosterMember, RosterUpdate};

use crate::codec::{DecodeError, Stored as _};
use crate::record::{LogRecord, MentionRecord};

/// The payload of an outbox record: a message from one shard to another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Delivery {
    /// To a message shard: create a channel's log.
    OpenChannel {
        #[serde(with = "encoding::ChannelInfo")]
        info: ChannelInfo,
        /// The initial epoch of the log.
        epoch: Epoch,
        /// For the group's first channel on the shard, the version of the last revocation that went to all of the group's shards: this one
        /// has missed it, so it must reject older grants. Otherwise 0.
        floor: u64,
        /// For a private channel, the group version that created it; 0 for a public one.
        private: u64,
    },
    /// To each message shard of a group: a right was revoked.
    Fence {
        app: AppId,
        group: GroupId,
        #[serde(with = "encoding::Fence")]
        fence: Fence,
        /// The name of the fenced user; the app's name if the fence affects everybody.
        user: UserId,
        /// When the change was proposed, Unix milliseconds.
        at_ms: u64,
    },
    /// To a channel's message shard: the channel was archived or unarchived.
    Archive {
        app: AppId,
        group: GroupId,
        channel: ChannelNumber,
        archived: bool,
        /// The group version that the change produced.
        version: u64,
    },
    /// To each message shard of a group: a role was deleted or has lost permissions, or a limit was lowered, so older grants are stale for
    /// actions.
    Rights {
        app: AppId,
        group: GroupId,
        /// The group version that the change produced.
        version: u64,
    },
    /// To the shard of a message: registers another channel that quotes it, and must be notified of its changes.
    Quotes {
        app: AppId,
        /// The group of both channels.
        group: GroupId,
        /// The channel and position of the quoted message.
        original: (ChannelNumber, Position),
        /// The channel that quotes it.
        channel: ChannelNumber,
        /// The shard of that channel.
        shard: ShardId,
    },
    /// To the shard of quoting channels: the quoted message has changed.
    Quoted {
        app: AppId,
        group: GroupId,
        /// The quoted message.
        #[serde(with = "As::<encoding::Quote>")]
        original: StoredQuote,
        /// The seq of its last change.
        version: Seq,
        /// The time of that change, Unix milliseconds; 0 if it preceded the quoting channel's registration.
        at_ms: u64,
        /// The channels that quote it.
        channels: Vec<ChannelNumber>,
    },
    /// To a channel's message shard: its new retention policy.
    Retain {
        app: AppId,
        group: GroupId,
        channel: ChannelNumber,
        #[serde(with = "encoding::Retention")]
        retention: Retention,
        /// The group version that the change produced.
        version: u64,
    },
    /// To a session shard: a message mentions some of its users by name.
    Mention {
        app: AppId,
        group: GroupId,
        /// The record to store, with an empty list of mentioned users.
        mention: Box<MentionRecord>,
        /// The mentioned users on this shard.
        users: Vec<UserId>,
        /// The users whose mention an edit has removed.
        no_longer: Vec<UserId>,
    },
    /// To a session shard: removes a message from these users' mention inboxes.
    Unmention {
        app: AppId,
        group: GroupId,
        /// The channel and position of the message.
        message: (ChannelNumber, Position),
        users: Vec<UserId>,
    },
    /// To a channel's message shard: whether it is private, and the roles and user groups on its access list.
    Access {
        app: AppId,
        group: GroupId,
        channel: ChannelNumber,
        /// The group version at which it became private; 0 for a public channel.
        private: u64,
        /// Roles and user groups on its list, ascending.
        badges: Vec<PrincipalId>,
        /// The group version that the change produced.
        version: u64,
        /// Whether a member may lose access, which requires a fence for the whole channel.
        loses: bool,
        /// When the change was proposed, Unix milliseconds.
        at_ms: u64,
    },
    /// To a channel's message shard: adds members to its access list.
    LetIn {
        app: AppId,
        group: GroupId,
        channel: ChannelNumber,
        /// The members, each with the version at which the membership began.
        members: Vec<(UserNumber, u64)>,
        /// The group version that the change produced.
        version: u64,
    },
    /// To a channel's message shard: removes a user from its access list.
    PutOut {
        app: AppId,
        group: GroupId,
        channel: ChannelNumber,
        /// The access fence for that user.
        #[serde(with = "encoding::Fence")]
        fence: Fence,
        user: UserId,
        /// When the change was proposed, Unix milliseconds.
        at_ms: u64,
    },
    /// To a channel's message shard: deletes the channel.
    Delete {
        app: AppId,
        group: GroupId,
        channel: ChannelNumber,
        /// The group version that the change produced.
        version: u64,
    },
    /// To the shard of quoted messages: unregisters channels that no longer quote them.
    Unquotes {
        /// Each item is the quoting channel, the original's channel, and the original's position.
        quotes: Vec<(ChannelNumber, ChannelNumber, Position)>,
    },
    /// To each message shard of a group: deletes the group.
    DeleteGroup {
        app: AppId,
        group: GroupId,
        /// The group's channels on the receiving shard.
        channels: Vec<ChannelNumber>,
        /// The group's last version, which the deletion produced.
        version: u64,
    },
    /// Between session shards, from cluster version 3 on: the ownership of push tokens. A stored record has one message; a delivery
    /// has those of [consecutive records](crate::query::coalesce), under the number of the first.
    Tokens(Vec<TokenMessage>),
    /// To each message shard with channels of a capped group, from cluster version 3 on.
    Roster(RosterUpdate),
    /// To a message or session shard, after it or the sender was recovered. From cluster version 4 on.
    #[doc(hidden)]
    Resync(Box<Resync>),
    /// To each message shard with channels of a group: deletes the recent messages of banned users. From cluster version 4 on.
    #[doc(hidden)]
    DeleteMessages(Box<MessageDeletion>),
    /// [`Self::DeleteMessages`] with the member who banned the users, if that is not the group's creator. From cluster version 5.
    #[doc(hidden)]
    DeleteMessagesBy(Box<MessageDeletion>, UserNumber),
}

/// The content of [`Delivery::DeleteMessages`].
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageDeletion {
    pub app: AppId,
    pub group: GroupId,
    /// The group's version after the ban.
    pub version: u64,
    /// The users, each with the version of the fence that ended their last membership.
    pub users: Vec<(UserNumber, u64)>,
    /// The earliest time of a message to delete, Unix milliseconds.
    pub from_ms: u64,
    /// The group's channels on the receiving shard, which has no index of logs by group.
    pub channels: Vec<ChannelNumber>,
}

impl Delivery {
    /// The cluster version that introduced the delivery.
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    pub(crate) fn since(&self) -> ClusterVersion {
        match self {
            Self::OpenChannel { .. }
            | Self::Fence { .. }
            | Self::Archive { .. }
            | Self::Rights { .. }
            | Self::Quotes { .. }
            | Self::Quoted { .. }
            | Self::Retain { .. }
            | Self::Mention { .. }
            | Self::Unmention { .. }
            | Self::Access { .. }
            | Self::LetIn { .. }
            | Self::PutOut { .. }
            | Self::Delete { .. }
            | Self::Unquotes { .. }
            | Self::DeleteGroup { .. } => ClusterVersion::V1,
            Self::Tokens(messages) if messages.iter().any(|message| message.step == TokenStep::Check) => {
                ClusterVersion::V4
            }
            Self::Tokens(_) | Self::Roster(_) => ClusterVersion::V3,
            Self::Resync(_) | Self::DeleteMessages(_) => ClusterVersion::V4,
            Self::DeleteMessagesBy(..) => ClusterVersion::V5,
        }
    }

    /// The group and the version of the management change behind this delivery; `None` for `OpenChannel` and for deliveries of other
    /// planes.
    pub(crate) fn change(&self) -> Option<(&AppId, &GroupId, u64)> {
        match self {
            Self::Fence {
                app, group, fence, ..
            }
            | Self::PutOut {
                app, group, fence, ..
            } => Some((app, group, fence.version)),
            Self::Archive {
                app, group, version, ..
            }
            | Self::Rights { app, group, version }
            | Self::Access {
                app, group, version, ..
            }
            | Self::LetIn {
                app, group, version, ..
            }
            | Self::Delete {
                app, group, version, ..
            }
            | Self::DeleteGroup {
                app, group, version, ..
            }
            | Self::Retain {
                app, group, version, ..
            } => Some((app, group, *version)),
            Self::Roster(update) => Some((&update.app, &update.group, update.version)),
            Self::DeleteMessages(deletion) | Self::DeleteMessagesBy(deletion, _) => {
                Some((&deletion.app, &deletion.group, deletion.version))
            }
            Self::OpenChannel { .. }
            | Self::Quotes { .. }
            | Self::Quoted { .. }
            | Self::Unquotes { .. }
            | Self::Mention { .. }
            | Self::Unmention { .. }
            | Self::Tokens(_)
            | Self::Resync(_) => None,
        }
    }

    /// Encodes the delivery for a shard at cluster version `level`. The cluster wire carries it as opaque bytes.
    pub fn encode(&self, level: ClusterVersion) -> Bytes {
        self.write(level)
    }

    /// Decodes a delivery from the cluster wire.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Self::read(bytes)
    }
}

/// The outbox records of a resynchronisation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Resync {
    /// The records before this one were dropped or lost, so the receiver accepts a gap.
    Restart,
    /// A channel as management has it. A log keeps its epoch unless its shard was recovered.
    Channel(LogRecord),
    /// Voids a group's grants below a version.
    Floor {
        app: AppId,
        group: GroupId,
        version: u64,
    },
    /// The end of the resynchronisation.
    Done { tick: u32 },
}

impl From<Resync> for Delivery {
    fn from(resync: Resync) -> Self {
        Self::Resync(Box::new(resync))
    }
}

/// A message about one claim, between a user's shard and a registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenMessage {
    /// The step of the protocol.
    pub step: TokenStep,
    /// The token.
    pub digest: TokenDigest,
    /// The claiming user.
    pub user: UserNumber,
    /// [`TokenClaim::index`](super::TokenClaim::index).
    pub index: u64,
}

/// The kind of a [`TokenMessage`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenStep {
    /// A pending device requests the token.
    Claim,
    /// The device owns the token.
    Grant,
    /// A later claim has displaced the device.
    Revoke,
    /// The device was removed.
    Release,
    /// A device confirms its claim, after its shard or the registry was recovered. From cluster version 4 on.
    #[doc(hidden)]
    Check,
}
