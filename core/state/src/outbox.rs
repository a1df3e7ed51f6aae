//! The transactional outbox, by which shards send each other messages.
//!
//! A record is committed together with the change that caused it. Records are numbered consecutively from 1
//! per source and target pair, so the receiver can accept exactly the next number; one sequence for all
//! targets would not allow that check. The leader sends stored records in order until the target has
//! committed them, and acknowledged records are deleted. Sending is implemented outside this crate.

mod roster;
mod share;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_planted::planted;
use throng_protocol::code::Code;
use throng_protocol::encoding::{self, As};
use throng_protocol::ids::{
    AppId, Badge, ChannelNumber, Epoch, GroupId, Position, Seq, ShardId, UserId, UserNumber,
};
use throng_protocol::model::Level;
use throng_protocol::model::{ChannelInfo, Fence, KeptQuote, Retention};

pub use roster::{RosterChange, RosterMember, RosterUpdate};
pub(crate) use share::{Quota, acknowledge_shares, reserve_for};

use crate::codec::DecodeError;
use crate::devices::ownership::TokenMessage;
use crate::devices::ownership::TokenStep;
use crate::effect::Effects;
use crate::format::Stored as _;
use crate::limits::{OUTBOX_ACKED_MAX, OUTBOX_PENDING_MAX};
use crate::outcome::{Outcome, Stop};
use crate::record::{
    InboxRecord, MentionRecord, OutboxRecord, OutboxShareRecord, OutgoingRecord, corrupt, read,
};
use crate::recovery::Resync;
use crate::{ApplyError, Effect, Outgoing, Reply, View, keys};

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
        original: KeptQuote,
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
        badges: Vec<Badge>,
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
    pub(crate) fn since(&self) -> Level {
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
            | Self::DeleteGroup { .. } => Level::FIRST,
            Self::Tokens(messages) if messages.iter().any(|message| message.step == TokenStep::Check) => {
                Level::FOURTH
            }
            Self::Tokens(_) | Self::Roster(_) => Level::THIRD,
            Self::Resync(_) | Self::DeleteMessages(_) => Level::FOURTH,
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
            Self::DeleteMessages(deletion) => Some((&deletion.app, &deletion.group, deletion.version)),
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
    pub fn encode(&self, level: Level) -> Bytes {
        self.write(level)
    }

    /// Decodes a delivery from the cluster wire.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Self::read(bytes)
    }
}

/// The app's name as a user name. It stands for user number 0, as in a fence that affects everybody.
pub(crate) fn everybody(app: &AppId) -> Result<UserId, ApplyError> {
    // Names of apps and of users have the same limits.
    UserId::new(app.as_str()).map_err(|error| corrupt(&keys::app(app), error.to_string()))
}

/// A reservation of the next sequence number in the outbox to one target.
#[derive(Debug)]
pub(crate) struct Slot {
    target: ShardId,
    outbox: OutboxRecord,
    /// The group's share with this record counted, if it has a quota.
    share: Option<(keys::Key, OutboxShareRecord)>,
}

/// Reserves the next slot in the outbox to `target`; `None` if the outbox is full. Call it at most once per target in a handler: the view
/// lacks the handler's own writes, so a second call would return the same slot.
pub(crate) fn reserve(view: &dyn View, target: ShardId) -> Result<Option<Slot>, ApplyError> {
    reserve_within(view, target, OUTBOX_PENDING_MAX)
}

/// [`reserve`] with another bound on pending records.
pub(crate) fn reserve_within(
    view: &dyn View,
    target: ShardId,
    pending_max: u64,
) -> Result<Option<Slot>, ApplyError> {
    let outbox = read_outbox(view, target)?;
    Ok((outbox.last - outbox.acked < pending_max).then_some(Slot {
        target,
        outbox,
        share: None,
    }))
}

impl Slot {
    /// Writes the outbox record, which commits atomically with the command that caused it.
    pub(crate) fn fill(mut self, delivery: Delivery, effects: &mut Effects) -> Outgoing {
        self.outbox.last += 1;
        let number = self.outbox.last;
        effects.put(keys::outgoing(self.target, number), &OutgoingRecord { delivery });
        effects.put(keys::outbox(self.target), &self.outbox);
        if let Some((key, share)) = &self.share {
            effects.put(key, share);
        }
        let outgoing = Outgoing {
            number,
            target: self.target,
        };
        effects.push(Effect::Outbox(outgoing));
        outgoing
    }
}

/// Stops the command unless `number` is the next record from `source`. A duplicate is answered `Done`, and a gap `OutOfOrder`.
pub(crate) fn require_next(view: &dyn View, source: ShardId, number: u64) -> Outcome<()> {
    if number == 0 {
        return Err(Stop::refused(Code::InvalidField, "outbox numbers begin at 1"));
    }
    let last = read::<InboxRecord>(view, &keys::inbox(source))?.map_or(0, |inbox| inbox.last);
    if number <= last && !planted!("inbox_repeat_applied") {
        return Err(Stop::with(Reply::Done));
    }
    if number.saturating_sub(last) > 1 {
        return Err(Stop::with(Reply::OutOfOrder { expected: last + 1 }));
    }
    Ok(())
}

/// Stores `number` as the last record applied from `source`, in the same commit as its effects.
pub(crate) fn mark_applied(source: ShardId, number: u64, effects: &mut Effects) -> Reply {
    effects.put(keys::inbox(source), &InboxRecord { last: number });
    Reply::Done
}

/// Deletes the records that a target has committed, at most [`OUTBOX_ACKED_MAX`] per command.
pub(crate) fn acknowledge(view: &dyn View, target: ShardId, through: u64, effects: &mut Effects) -> Outcome {
    let mut outbox = read_outbox(view, target)?;
    if through > outbox.last {
        // The target has records that this shard never issued, so one of them has lost state. Continuing would make the target drop new
        // records as duplicates.
        let text = format!(
            "shard {target} has {through}, but only {} were sent to it",
            outbox.last
        );
        return Err(Stop::refused(Code::Internal, text));
    }
    let through = through.min(outbox.acked.saturating_add(OUTBOX_ACKED_MAX));
    if through <= outbox.acked {
        return Ok(Reply::OutboxAcked {
            through: outbox.acked,
        });
    }
    for number in outbox.acked + 1..=through {
        effects.delete(keys::outgoing(target, number));
    }
    outbox.acked = through;
    effects.put(keys::outbox(target), &outbox);
    Ok(Reply::OutboxAcked { through })
}

/// The outbox to a shard; an empty one if nothing was ever sent there.
pub(crate) fn read_outbox(view: &dyn View, target: ShardId) -> Result<OutboxRecord, ApplyError> {
    let key = keys::outbox(target);
    let outbox = read(view, &key)?.unwrap_or(OutboxRecord { last: 0, acked: 0 });
    if outbox.acked > outbox.last {
        return Err(corrupt(
            &key,
            format!("{} are acknowledged of {}", outbox.acked, outbox.last),
        ));
    }
    Ok(outbox)
}
