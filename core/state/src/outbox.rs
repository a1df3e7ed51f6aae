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
use crate::effect::Effects;
use crate::format::Stored as _;
use crate::limits::{OUTBOX_ACKED_MAX, OUTBOX_PENDING_MAX};
use crate::outcome::{Outcome, Stop};
use crate::record::{
    InboxRecord, MentionRecord, OutboxRecord, OutboxShareRecord, OutgoingRecord, corrupt, read,
};
use crate::{ApplyError, Effect, Outgoing, Reply, View, keys};

/// What one shard tells another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Delivery {
    /// To a message shard: begin the log of a channel.
    OpenChannel {
        /// The channel.
        #[serde(with = "encoding::ChannelInfo")]
        info: ChannelInfo,
        /// The incarnation its log begins with.
        epoch: Epoch,
        /// For the group's first channel on the shard: the version of the group's last fence. The
        /// shard was told of none before, so it must take no grant from below. 0 otherwise.
        floor: u64,
        /// The version of the group that made it as a private one; 0 for a public one.
        private: u64,
    },
    /// To each message shard with channels of a group: a right is gone.
    Fence {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The fence.
        #[serde(with = "encoding::Fence")]
        fence: Fence,
        /// Whom it touches, by name.
        user: UserId,
        /// When the change was proposed, Unix milliseconds.
        at_ms: u64,
    },
    /// To the message shard of a channel: members may not write to it any more, or may again.
    Archive {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelNumber,
        /// Whether it is archived.
        archived: bool,
        /// The version of the group that the change made.
        version: u64,
    },
    /// To each message shard with channels of a group: a role has lost permissions, so grants of a lower version do
    /// not count for acting.
    Rights {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The version of the group that the change made.
        version: u64,
    },
    /// To the message shard of a message: another channel quotes it, and must hear of its changes.
    Quotes {
        /// The app.
        app: AppId,
        /// The group of both channels.
        group: GroupId,
        /// The message: its channel and its place there.
        original: (ChannelNumber, Position),
        /// The channel that quotes it.
        channel: ChannelNumber,
        /// The shard of that channel.
        shard: ShardId,
    },
    /// To a message shard: a message that channels of it quote has changed.
    Quoted {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The message.
        #[serde(with = "As::<encoding::Quote>")]
        original: KeptQuote,
        /// Its last change.
        version: Seq,
        /// When that was proposed, Unix milliseconds.
        at_ms: u64,
        /// The channels that quote it.
        channels: Vec<ChannelNumber>,
    },
    /// To the message shard of a channel: how long its entries are kept.
    Retain {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelNumber,
        /// How long.
        #[serde(with = "encoding::Retention")]
        retention: Retention,
        /// The version of the group that the change made.
        version: u64,
    },
    /// To a session shard: a message mentions users of it by name.
    Mention {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The message. It names no users.
        mention: Box<MentionRecord>,
        /// The users.
        users: Vec<UserId>,
        /// Users whom it mentioned before it was modified, and does not any more.
        no_longer: Vec<UserId>,
    },
    /// To a session shard: a message that mentioned users of it does so no more, or is gone.
    Unmention {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The message: its channel and its place there.
        message: (ChannelNumber, Position),
        /// The users.
        users: Vec<UserId>,
    },
    /// To the message shard of a channel: who gets in, apart from the members on its list.
    Access {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelNumber,
        /// The version of the group that made it private; 0 for a public one.
        private: u64,
        /// Roles and user groups on its list, ascending.
        badges: Vec<Badge>,
        /// The version of the group that the change made.
        version: u64,
        /// Whether somebody may lose access by it.
        loses: bool,
        /// When the change was proposed, Unix milliseconds.
        at_ms: u64,
    },
    /// To the message shard of a channel: members who are on its access list from now on.
    LetIn {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelNumber,
        /// The members, each with the version at which the membership began.
        members: Vec<(UserNumber, u64)>,
        /// The version of the group that the change made.
        version: u64,
    },
    /// To the message shard of a channel: a user who is not on its access list any more.
    PutOut {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelNumber,
        /// What that is for the user.
        #[serde(with = "encoding::Fence")]
        fence: Fence,
        /// The user, by name.
        user: UserId,
        /// When the change was proposed, Unix milliseconds.
        at_ms: u64,
    },
    /// To the message shard of a channel: it is deleted.
    Delete {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelNumber,
        /// The version of the group that the change made.
        version: u64,
    },
    /// To the message shard of messages: channels quote them no more, and need no news of them.
    Unquotes {
        /// Each channel with a message that it quoted: that one's channel, and its place there.
        quotes: Vec<(ChannelNumber, ChannelNumber, Position)>,
    },
    /// To each message shard with channels of a group: it is deleted.
    DeleteGroup {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// Its channels there.
        channels: Vec<ChannelNumber>,
        /// The version of the group that the change made, its last.
        version: u64,
    },
    /// Between session shards, from the third level on: the ownership of push tokens. A stored record has one message; a delivery
    /// has those of [consecutive records](crate::query::coalesce), under the number of the first.
    Tokens(Vec<TokenMessage>),
    /// To each message shard with channels of a capped group, from the third level on.
    Roster(RosterUpdate),
}

impl Delivery {
    /// The level that introduced the delivery.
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
            Self::Tokens(_) | Self::Roster(_) => Level::THIRD,
        }
    }

    /// The group whose members may do more or less by it, and the version that the change made; `None` for news of
    /// another kind.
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
            Self::OpenChannel { .. }
            | Self::Quotes { .. }
            | Self::Quoted { .. }
            | Self::Unquotes { .. }
            | Self::Mention { .. }
            | Self::Unmention { .. }
            | Self::Tokens(_) => None,
        }
    }

    /// The delivery as it travels from a shard of a level, opaque to the wire.
    pub fn encode(&self, level: Level) -> Bytes {
        self.write(level)
    }

    /// Reads a delivery that came over the wire.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Self::read(bytes)
    }
}

/// The name under which a fence that touches everybody is kept: the app's.
pub(crate) fn everybody(app: &AppId) -> Result<UserId, ApplyError> {
    // Names of apps and of users have the same limits.
    UserId::new(app.as_str()).map_err(|error| corrupt(&keys::app(app), error.to_string()))
}

/// The next place in the outbox towards a target.
#[derive(Debug)]
pub(crate) struct Slot {
    target: ShardId,
    outbox: OutboxRecord,
    /// The group's share with this record counted, if it has a quota.
    share: Option<(keys::Key, OutboxShareRecord)>,
}

/// Takes the next place in the outbox towards `target`; `None` when too many records wait there.
/// At most once per target and command: a second one would read the same place.
pub(crate) fn reserve(view: &dyn View, target: ShardId) -> Result<Option<Slot>, ApplyError> {
    reserve_within(view, target, OUTBOX_PENDING_MAX)
}

/// [`reserve`] with a bound of its own.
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
    /// Commits a delivery with the command that causes it; returns its place.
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

/// Stops where a record of another shard's outbox is not to be taken now: it was before, or earlier ones are missing.
pub(crate) fn await_turn(view: &dyn View, source: ShardId, number: u64) -> Outcome<()> {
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

/// Takes note, with its effect, that a record of another shard's outbox was taken.
pub(crate) fn taken(source: ShardId, number: u64, effects: &mut Effects) -> Reply {
    effects.put(keys::inbox(source), &InboxRecord { last: number });
    Reply::Done
}

/// Deletes what a target has committed, as much as fits into one command.
pub(crate) fn acknowledge(view: &dyn View, target: ShardId, through: u64, effects: &mut Effects) -> Outcome {
    let mut outbox = read_outbox(view, target)?;
    if through > outbox.last {
        // The target knows a future of this shard: one of them lost its state. Going on would drop
        // records as repeats.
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

/// The outbox towards a shard; an empty one if nothing was ever sent there.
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
