//! Read positions and unread counts on the cluster wire.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::notify::stored::UserSettings;
use super::threads::ThreadUnread;
use super::{ChannelLocation, Grant, Membership};
use crate::cluster::encoding::Since;
use crate::frames::listing::{LastContent, LastMessage, ListRow};
use crate::model::ReadUpTo;
use crate::model::ids::{
    AppId, ChannelId, ChannelNumber, Epoch, GroupId, Position, Seq, ShardId, Ts, UserId, UserNumber,
};
use crate::model::limits::LIST_ROWS_MAX;

/// The maximum number of read positions in one command: an edge's batch of one second, at about 100 bytes each.
pub const READS_MAX: usize = 1_000;

/// The maximum number of hidden messages that one reply subtracts from unread counts, over all its channels. Each costs a lookup.
pub const HIDDEN_UNREAD_MAX: usize = 1_000;

/// The maximum number of channels in one request to a shard: a whole channel list. Each count reads about ten records, and the node yields
/// to other work in between.
pub const UNREAD_CHANNELS_MAX: usize = LIST_ROWS_MAX;

/// A user's report of a read position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserRead {
    pub app: AppId,
    pub user: UserId,
    /// Used to find the user's other devices.
    pub number: UserNumber,
    pub channel: ChannelNumber,
    /// The position, with the generation that the device last saw.
    pub read: ReadUpTo,
    /// Whether this marks the later messages as unread again, moving the position backwards.
    pub back: bool,
    /// The channel's name, for the notification of the user's devices. Without it they request their lists.
    #[serde(with = "Since::<3>")]
    pub name: Option<(GroupId, ChannelId)>,
    /// The head of the log at the time of the report.
    #[serde(with = "Since::<5>")]
    pub head: Seq,
}

/// A user's settings for one channel in the channel list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ChannelPrefs {
    pub pinned: bool,
    /// The channel is hidden until it has a message after this position.
    pub hidden: Position,
    /// Whether the user has a saved draft.
    pub draft: bool,
}

impl ChannelPrefs {
    /// Whether the user has hidden the channel. A later message may have brought it back.
    fn was_hidden(self) -> bool {
        self.hidden.epoch > Epoch(0)
    }
}

/// A user's read state in one channel, from the user's session shard.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ChannelRead {
    /// `None` if the user has never reported a position in this channel.
    pub read: Option<ReadUpTo>,
    /// Whether the user's last `ReadAll` applies to this channel, which has not been marked as unread since.
    pub all: bool,
    /// The latest epoch in which the user has hidden messages; 0 if there is none.
    pub hidden_epoch: Epoch,
    /// The hidden seqs of that epoch after the read position; at most [`HIDDEN_UNREAD_MAX`] over all channels of a reply.
    pub hidden: Vec<Seq>,
    /// The highest hidden seqs of that epoch, read or not. The last-message preview must skip them.
    pub hidden_last: Vec<Seq>,
    pub kept: ChannelPrefs,
    /// The session shard's log index of the last change to this state.
    pub changed: u64,
    /// The head of the log at the last report of `read`.
    #[serde(with = "Since::<5>")]
    pub head_when_read: Seq,
}

/// A user's read state in the requested channels, from the user's session shard.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct UserReads {
    /// The session shard's log index that this reflects.
    pub index: u64,
    /// The log index of each message shard up to which the user has marked everything as read; ascending by shard.
    pub all: Vec<(ShardId, u64)>,
    /// One per channel, in the order of the request.
    pub channels: Vec<ChannelRead>,
    /// The user's notification settings; empty unless they were requested.
    #[serde(with = "Since::<3>")]
    pub settings: Box<UserSettings>,
    /// If settings were requested: whether the user's inbox was ever written. If it was not, building the channel list need not read it.
    #[serde(with = "Since::<3>")]
    pub has_inbox: bool,
    /// The log index of the user's last `ReadAll`.
    #[serde(with = "Since::<3>")]
    pub all_changed: u64,
}

/// The query for one channel's unread counts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreadQuery {
    pub channel: ChannelNumber,
    /// The user's read position, if any.
    pub position: Option<Position>,
    /// Whether the user has ever marked the channel as unread. If so, messages from before cluster version 2 can count as unread too.
    pub again: bool,
    /// The message shard's log index up to which the user has marked everything as read; 0 for none.
    pub all: u64,
    /// When the user gained access to the channel, in Unix milliseconds; 0 if that was not recorded.
    pub since_ms: u64,
    /// The epoch of `hidden` and `hidden_last`.
    pub hidden_epoch: Epoch,
    /// Hidden messages to exclude from the counts.
    pub hidden: Vec<Seq>,
    /// Hidden messages to skip when choosing the last message.
    pub hidden_last: Vec<Seq>,
    /// The shard's log index at the client's last sync of this channel. If nothing has changed since, the result is [`UnreadResult::Same`].
    /// 0 forces a count.
    pub known: u64,
    /// Whether to return the last message too.
    pub last: bool,
    /// Whether to return the user's threads too.
    #[serde(with = "Since::<5>")]
    pub threads: bool,
    /// The head of the log when the user last reported `position`.
    #[serde(with = "Since::<5>")]
    pub head_when_read: Seq,
    /// Like `all`, for threads. Marking the channel as unread does not reset it.
    #[serde(with = "Since::<5>")]
    pub threads_all: u64,
}

/// A user's unread counts in one channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelUnread {
    pub epoch: Epoch,
    /// The last entry included in the counts.
    pub head: Seq,
    /// The oldest retained seq.
    pub oldest: Seq,
    /// The last entry that the user has read, by a read position or by `ReadAll`; 0 for none.
    pub read: Seq,
    /// The number of unread messages.
    pub count: u64,
    /// The number of unread messages that mention the user.
    pub mentions: u64,
    /// The last message that is visible to the user, if requested.
    pub last: Option<LastEntry>,
    /// How many of the mentions are by name.
    #[serde(with = "Since::<3>")]
    pub named: u64,
    /// If requested: the threads that the user follows or is mentioned in, unread ones first and then by their last replies.
    #[serde(with = "Since::<5>")]
    pub threads: Vec<ThreadUnread>,
}

impl ChannelUnread {
    /// Whether the user's list hides the channel, which then counts in no total. [`unread_queries`] requests the last message for this.
    pub fn is_hidden(&self, prefs: ChannelPrefs) -> bool {
        let last_seq = self.last.as_ref().map_or(Seq(0), |last| last.seq);
        prefs.was_hidden() && prefs.hidden.epoch == self.epoch && last_seq <= prefs.hidden.seq
    }

    /// The channel's row in the user's list.
    pub fn list_row(&self, location: &ChannelLocation, prefs: ChannelPrefs, read: ReadUpTo) -> ListRow {
        ListRow {
            channel: location.channel.clone(),
            private: location.private,
            pinned: prefs.pinned,
            hidden: self.is_hidden(prefs),
            draft: prefs.draft,
            epoch: self.epoch,
            head: self.head,
            oldest: self.oldest,
            unread: self.count,
            mentions: self.mentions,
            read: ReadUpTo {
                // A position in an earlier log does not count in this one.
                position: if read.position.epoch == self.epoch && read.position.seq > Seq(0) {
                    read.position
                } else {
                    Position::default()
                },
                ..read
            },
            last: self.last.clone().map(LastMessage::from),
        }
    }
}

/// The preview of a channel's last message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastEntry {
    pub seq: Seq,
    pub ts: Ts,
    pub sender: UserId,
    pub content_type: String,
    /// Whether it was recalled or deleted.
    pub gone: bool,
    /// `None` if the body is too long for a preview.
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

/// The result of one [`UnreadQuery`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum UnreadResult {
    /// The channel does not exist, or the user has no access.
    Closed,
    /// The channel has not changed since [`UnreadQuery::known`].
    Same,
    Unread(Box<ChannelUnread>),
}

/// The unread queries for the channels of one group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupUnreadQuery {
    /// The user's grant for the group.
    pub grant: Grant,
    pub channels: Vec<UnreadQuery>,
}

/// Returns the log index of a channel's shard at the client's last sync of that channel; 0 if it was never synced.
pub type SyncedIndexFn<'a> = &'a dyn Fn(&Membership, &ChannelLocation, &ChannelRead) -> u64;

/// Builds a user's unread queries, batched by message shard with at most [`UNREAD_CHANNELS_MAX`] channels per request. For a channel list,
/// `synced_index` supplies [`UnreadQuery::known`], and last messages are requested too.
pub fn unread_queries(
    groups: &[Membership],
    reads: &UserReads,
    synced_index: Option<SyncedIndexFn<'_>>,
) -> Vec<(ShardId, Vec<GroupUnreadQuery>)> {
    let mut queries: Vec<(ShardId, Vec<GroupUnreadQuery>)> = Vec::new();
    // For each shard: the index of its current batch in `queries`, and the number of channels in that batch.
    let mut open_batches: BTreeMap<ShardId, (usize, usize)> = BTreeMap::new();
    let read_all: BTreeMap<ShardId, u64> = reads.all.iter().copied().collect();
    let mut reads = reads.channels.iter();
    for membership in groups {
        let Some(access) = &membership.open else { continue };
        for location in &access.channels {
            let read = reads.next().cloned().unwrap_or_default();
            let all = read_all.get(&location.shard).copied().unwrap_or(0);
            let query = UnreadQuery {
                channel: location.number,
                position: read.read.map(|read| read.position),
                again: read.read.is_some_and(|read| read.generation > 0),
                all: if read.all { all } else { 0 },
                since_ms: membership.since_ms.max(location.since_ms),
                known: synced_index.map_or(0, |synced_index| synced_index(membership, location, &read)),
                last: synced_index.is_some() || read.kept.was_hidden(),
                hidden_epoch: read.hidden_epoch,
                hidden: read.hidden,
                hidden_last: read.hidden_last,
                threads: false,
                threads_all: all,
                head_when_read: read.head_when_read,
            };
            let (index, count) = match open_batches.get(&location.shard) {
                Some((index, count)) if *count < UNREAD_CHANNELS_MAX => (*index, *count),
                _ => {
                    queries.push((location.shard, Vec::new()));
                    (queries.len() - 1, 0)
                }
            };
            open_batches.insert(location.shard, (index, count + 1));
            let groups = &mut queries[index].1;
            match groups.last_mut().filter(|group| group.grant == access.grant) {
                Some(group) => group.channels.push(query),
                None => groups.push(GroupUnreadQuery {
                    grant: access.grant.clone(),
                    channels: vec![query],
                }),
            }
        }
    }
    queries
}
