//! Read positions and unread counts on the cluster wire.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::notify::stored::UserSettings;
use super::{ChannelPlace, Grant, Membership};
use crate::cluster::encoding::Since;
use crate::frames::listing::{LastContent, LastMessage, ListRow};
use crate::model::ReadUpTo;
use crate::model::ids::{
    AppId, ChannelId, ChannelNumber, Epoch, GroupId, Position, Seq, ShardId, Ts, UserId, UserNumber,
};
use crate::model::limits::LIST_ROWS_MAX;

/// Most places that one command takes note of: those that an edge has gathered in a second, some 100 bytes each.
pub const READS_MAX: usize = 1_000;

/// Most hidden messages that the counts of one answer leave out, in all its channels: each is looked at.
pub const HIDDEN_UNREAD_MAX: usize = 1_000;

/// Most channels that one request to a shard is about: all of a list. A count reads some ten records, and a node lets others have a turn
/// between.
pub const UNREAD_CHANNELS_MAX: usize = LIST_ROWS_MAX;

/// That a user has read a channel up to a place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserRead {
    /// The app.
    pub app: AppId,
    /// The user.
    pub user: UserId,
    /// The user's number, by which the user's other devices are found.
    pub number: UserNumber,
    /// The channel.
    pub channel: ChannelNumber,
    /// The place, with the generation that the device knew.
    pub read: ReadUpTo,
    /// Whether the user marks what comes after it as unread again.
    pub back: bool,
    /// The channel's name, for the notification of the user's devices. Without it they request their lists.
    #[serde(with = "Since::<3>")]
    pub name: Option<(GroupId, ChannelId)>,
}

/// What a user keeps of a channel in the list of all channels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct KeptChannel {
    /// Whether it stands before others.
    pub pinned: bool,
    /// Up to which entry it is not shown.
    pub hidden: Position,
    /// Whether the user has begun to write something.
    pub draft: bool,
}

impl KeptChannel {
    /// Whether the user has hidden the channel. A later message may have brought it back.
    fn was_hidden(self) -> bool {
        self.hidden.epoch > Epoch(0)
    }
}

/// What a session shard knows of a user's reading of a channel.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ChannelRead {
    /// Up to where; `None` for a channel that was not read yet.
    pub read: Option<ReadUpTo>,
    /// Whether what the user has read of all channels counts here: nothing was marked as unread since.
    pub all: bool,
    /// The log of which the user has hidden something last; 0 if of none.
    pub hidden_epoch: Epoch,
    /// What the user has hidden of that after what was read, at most [`HIDDEN_UNREAD_MAX`] in all channels of an answer.
    pub hidden: Vec<Seq>,
    /// The last that the user has hidden of it, wherever: the last message may be among them.
    pub hidden_last: Vec<Seq>,
    /// What the user keeps of it.
    pub kept: KeptChannel,
    /// How far the shard had come when something of this changed last.
    pub changed: u64,
}

/// What a session shard knows of a user's reading.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct UserReads {
    /// How far the shard had come.
    pub index: u64,
    /// How far message shards had come when the user had read everything, ascending.
    pub all: Vec<(ShardId, u64)>,
    /// The channels, in the order of the question.
    pub channels: Vec<ChannelRead>,
    /// The user's notification settings; empty unless they were requested.
    #[serde(with = "Since::<3>")]
    pub settings: Box<UserSettings>,
    /// If settings were requested: whether the user's inbox was ever written. The lists of other users need not read theirs.
    #[serde(with = "Since::<3>")]
    pub has_inbox: bool,
    /// The log index of the user's last `ReadAll`.
    #[serde(with = "Since::<3>")]
    pub all_changed: u64,
}

/// A channel whose unread messages are to be counted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreadAsk {
    /// The channel.
    pub channel: ChannelNumber,
    /// The last entry that was read, if any was.
    pub position: Option<Position>,
    /// Whether the user has marked something there as unread: what lies before the moment from which on the cluster counts may count too.
    pub again: bool,
    /// How far the shard had come when the user had read everything; 0 for never.
    pub all: u64,
    /// When the user got into the channel, Unix milliseconds; 0 where nobody wrote it down.
    pub since_ms: u64,
    /// The log of which the user has hidden something.
    pub hidden_epoch: Epoch,
    /// Messages of that which do not count.
    pub hidden: Vec<Seq>,
    /// Messages of that which are not shown as the last.
    pub hidden_last: Vec<Seq>,
    /// How far the shard had come when the user was told of the channel last: without a change since, there is no count. 0 for a count in
    /// any case.
    pub known: u64,
    /// Whether the last message is wanted too.
    pub last: bool,
}

/// What a user has not read of a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelUnread {
    /// The incarnation of its log.
    pub epoch: Epoch,
    /// The last entry that the count knows of.
    pub head: Seq,
    /// The oldest entry kept.
    pub oldest: Seq,
    /// The last entry that the user has read, here or with everything; 0 for none.
    pub read: Seq,
    /// How many messages count.
    pub count: u64,
    /// How many of them mention the user.
    pub mentions: u64,
    /// The last message that the user may see.
    pub last: Option<LastEntry>,
    /// How many of the mentions are by name.
    #[serde(with = "Since::<3>")]
    pub named: u64,
}

impl ChannelUnread {
    /// Whether the user's list hides the channel, which then counts in no total. [`group_asks`] requests the last message for this.
    pub fn is_hidden(&self, kept: KeptChannel) -> bool {
        let last_seq = self.last.as_ref().map_or(Seq(0), |last| last.seq);
        kept.was_hidden() && kept.hidden.epoch == self.epoch && last_seq <= kept.hidden.seq
    }

    /// The channel's row in the user's list.
    pub fn list_row(&self, place: &ChannelPlace, kept: KeptChannel, read: ReadUpTo) -> ListRow {
        ListRow {
            channel: place.channel.clone(),
            private: place.private,
            pinned: kept.pinned,
            hidden: self.is_hidden(kept),
            draft: kept.draft,
            epoch: self.epoch,
            head: self.head,
            oldest: self.oldest,
            unread: self.count,
            mentions: self.mentions,
            read: ReadUpTo {
                // A position in an earlier log does not count in this one.
                position: match read.position.epoch == self.epoch && read.position.seq > Seq(0) {
                    true => read.position,
                    false => Position::default(),
                },
                ..read
            },
            last: self.last.clone().map(LastMessage::from),
        }
    }
}

/// The last message of a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastEntry {
    /// Its place.
    pub seq: Seq,
    /// Its time stamp.
    pub ts: Ts,
    /// Who sent it.
    pub sender: UserId,
    /// The type of its content.
    pub content_type: String,
    /// Whether it was recalled or deleted.
    pub gone: bool,
    /// Its body; `None` for one that is longer than a list shows.
    pub body: Option<Bytes>,
}

impl From<LastEntry> for LastMessage {
    fn from(last: LastEntry) -> Self {
        let content = |body| LastContent {
            sender: last.sender,
            content_type: last.content_type,
            body,
        };
        Self {
            seq: last.seq,
            at_s: last.ts.millis() / 1_000,
            gone: last.gone,
            content: last.body.filter(|_| !last.gone).map(content),
        }
    }
}

/// What comes of the question about one channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Counted {
    /// It is not there for the user.
    Closed,
    /// Nothing has changed.
    Same,
    /// What is unread.
    Unread(Box<ChannelUnread>),
}

/// Channels of one group whose unread messages are to be counted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupAsk {
    /// Whose question it is.
    pub grant: Grant,
    /// The channels.
    pub channels: Vec<UnreadAsk>,
}

/// Says how far the shard of a channel had come when the user was told of the channel last; 0 for never.
pub type KnownUpTo<'a> = &'a dyn Fn(&Membership, &ChannelPlace, &ChannelRead) -> u64;

/// The questions for what a user has not read of groups, by the shards of their channels, each with as many channels as one request may
/// have. For a list, `known` says up to where the user knows a channel.
pub fn group_asks(
    groups: &[Membership],
    reads: &UserReads,
    known: Option<KnownUpTo<'_>>,
) -> Vec<(ShardId, Vec<GroupAsk>)> {
    let mut asks: Vec<(ShardId, Vec<GroupAsk>)> = Vec::new();
    // The last question to each shard, and how many channels it has.
    let mut last: BTreeMap<ShardId, (usize, usize)> = BTreeMap::new();
    let all: BTreeMap<ShardId, u64> = reads.all.iter().copied().collect();
    let mut reads = reads.channels.iter();
    for membership in groups {
        let Some(open) = &membership.open else { continue };
        for place in &open.channels {
            let read = reads.next().cloned().unwrap_or_default();
            let ask = UnreadAsk {
                channel: place.number,
                position: read.read.map(|read| read.position),
                again: read.read.is_some_and(|read| read.generation > 0),
                all: all.get(&place.shard).copied().filter(|_| read.all).unwrap_or(0),
                since_ms: membership.since_ms.max(place.since_ms),
                known: known.map_or(0, |known| known(membership, place, &read)),
                last: known.is_some() || read.kept.was_hidden(),
                hidden_epoch: read.hidden_epoch,
                hidden: read.hidden,
                hidden_last: read.hidden_last,
            };
            let (at, count) = match last.get(&place.shard) {
                Some((at, count)) if *count < UNREAD_CHANNELS_MAX => (*at, *count),
                _ => {
                    asks.push((place.shard, Vec::new()));
                    (asks.len() - 1, 0)
                }
            };
            last.insert(place.shard, (at, count + 1));
            let groups = &mut asks[at].1;
            match groups.last_mut().filter(|group| group.grant == open.grant) {
                Some(group) => group.channels.push(ask),
                None => groups.push(GroupAsk {
                    grant: open.grant.clone(),
                    channels: vec![ask],
                }),
            }
        }
    }
    asks
}
