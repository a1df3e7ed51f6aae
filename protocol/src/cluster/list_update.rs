//! Itemized channel activity on the cluster wire, from which an edge derives the list updates of all its clients.

mod personal;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

pub use personal::Recipient;

use crate::cluster::encoding::Since;
use crate::frames::listing::{LastMessage, RowUpdate, UpdateItem};
use crate::model::ids::{AppId, ChannelId, ChannelNumber, Epoch, GroupId, Seq, UserNumber};
use crate::model::limits::NEWS_ITEMS_MAX;

/// The maximum number of entries of one channel in an update: as many as a shard stores in a second.
pub const UPDATE_ENTRIES_MAX: usize = 16_384;

/// The changes to one group on one message shard, between two log indexes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupUpdate {
    pub app: AppId,
    pub group: GroupId,
    /// The channels that have changed, ascending by name.
    pub channels: Vec<ChannelUpdate>,
    /// The [marks](super::UpdateTarget::hash_users) of the members whose set of channels may have changed.
    pub ask: BTreeSet<u64>,
    /// Whether the set of channels may have changed for any member.
    pub all_ask: bool,
    /// The group's fences, read after the entries: a member whom they do not affect had access when all of those were written.
    pub losses: AccessLosses,
}

/// The losses of access in a group after a log index.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessLosses {
    /// The shard does not have the fences up to this version of the group.
    pub floor: u64,
    /// The version of the newest fence.
    pub newest: u64,
    /// The losses, newest first.
    pub recent: Vec<AccessLoss>,
}

/// A fence that takes read access away.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessLoss {
    /// It applies to grants from before this version of the group.
    pub version: u64,
    /// The member; 0 for all.
    pub user: UserNumber,
    /// The access that may have ended.
    pub of: LossScope,
}

/// The subject of an [`AccessLoss`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LossScope {
    /// The whole group.
    Membership,
    /// Any of its private channels.
    PrivateChannels,
    /// One private channel.
    Channel(ChannelNumber),
}

/// The entries of a channel in `from + 1 ..= head`, as far as lists depend on them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelUpdate {
    pub channel: ChannelId,
    /// Its number; 0 if it was deleted.
    pub number: ChannelNumber,
    pub epoch: Epoch,
    /// Whether it is private.
    pub private: bool,
    /// Whether the channel was deleted. Only the deletion of a public channel is reported this way.
    pub gone: bool,
    /// The entry before the first one covered.
    pub from: Seq,
    /// The last entry covered.
    pub head: Seq,
    /// The oldest entry kept.
    pub oldest: Seq,
    /// Whether earlier entries of the requested range were left out.
    pub truncated: bool,
    /// The untargeted messages and their removals, ascending.
    pub entries: Vec<UpdateEntry>,
    /// The last untargeted message, if it is new or was changed.
    pub last: Option<LastMessage>,
    /// The [marks](super::UpdateTarget::hash_users) of the members whose row changes in a way that `entries` do not convey.
    pub ask: BTreeSet<u64>,
    /// Whether any member's row may change in a way that `entries` do not convey.
    pub all_ask: bool,
    /// The marks of the members whose threads may have changed. 0 stands for all members.
    #[serde(with = "Since::<5>")]
    pub threads: BTreeSet<u64>,
}

/// A message or its removal. All fields but `seq` describe the message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateEntry {
    /// The entry.
    pub seq: Seq,
    /// The message that it removes; 0 for a message.
    pub removes: Seq,
    pub sender: UserNumber,
    /// When it was stored, in Unix milliseconds.
    pub at_ms: u64,
    /// Whether it is excluded from unread counts.
    pub uncounted: bool,
    /// Its mentions, if it has any that count.
    pub mentioned: Option<Box<MentionHashes>>,
}

/// The mentions of a message, as [marks](super::UpdateTarget::hash_users) instead of names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MentionHashes {
    /// The version of the group at which they were resolved: later members and role holders are not mentioned.
    pub as_of: u64,
    /// Whether it mentions everybody.
    pub everybody: bool,
    /// The roles and user groups; empty with `everybody`.
    pub audiences: Vec<u64>,
    /// The users that it mentions by name.
    pub users: Vec<u64>,
}

impl MentionHashes {
    /// Whether there are no mentions.
    pub fn is_empty(&self) -> bool {
        !self.everybody && self.audiences.is_empty() && self.users.is_empty()
    }

    /// The marks of the roles, user groups and users.
    pub fn hashes(&self) -> impl Iterator<Item = u64> {
        self.audiences.iter().chain(&self.users).copied()
    }
}

impl ChannelUpdate {
    /// An update of a public channel without entries, at a position.
    pub fn empty(channel: ChannelId, number: ChannelNumber, epoch: Epoch, head: Seq) -> Self {
        Self {
            channel,
            number,
            epoch,
            private: false,
            gone: false,
            from: head,
            head,
            oldest: Seq(0),
            truncated: false,
            entries: Vec::new(),
            last: None,
            ask: BTreeSet::new(),
            all_ask: false,
            threads: BTreeSet::new(),
        }
    }

    /// Reports the deletion of a public channel.
    pub fn deleted(channel: ChannelId, epoch: Epoch) -> Self {
        Self {
            gone: true,
            ..Self::empty(channel, ChannelNumber(0), epoch, Seq(0))
        }
    }

    /// The update that follows this one if nothing happens.
    #[must_use]
    pub fn successor(&self) -> Self {
        Self {
            private: self.private,
            oldest: self.oldest,
            ..Self::empty(self.channel.clone(), self.number, self.epoch, self.head)
        }
    }

    /// Prepends the preceding update, `earlier`. Does nothing if `earlier` is of another log, or does not end where this update begins.
    /// The two may overlap in entries that are not listed: an update extends back over the publications that precede it.
    pub fn prepend(&mut self, mut earlier: Self) {
        let is_adjacent = (self.from..=self.head).contains(&earlier.head)
            && self.entries.first().is_none_or(|first| first.seq > earlier.head);
        if (earlier.number, earlier.epoch) != (self.number, self.epoch) || !is_adjacent {
            return;
        }
        earlier.entries.append(&mut self.entries);
        self.from = earlier.from;
        self.truncated = earlier.truncated;
        self.entries = earlier.entries;
        self.oldest = self.oldest.max(earlier.oldest);
        self.last = self.last.take().or(earlier.last);
        self.ask.append(&mut earlier.ask);
        self.threads.append(&mut earlier.threads);
        self.all_ask |= earlier.all_ask;
    }

    /// A measure of the update's size: the number of its entries and marks, each of which typically takes up to 20 bytes.
    pub fn weight(&self) -> usize {
        let mentions = self.entries.iter().filter_map(|entry| entry.mentioned.as_deref());
        let hash_count: usize = mentions
            .map(|hashes| hashes.audiences.len() + hashes.users.len())
            .sum();
        self.entries.len() + self.ask.len() + self.threads.len() + hash_count
    }

    /// The mentions of its new messages.
    pub fn new_mentions(&self) -> impl Iterator<Item = &MentionHashes> {
        let messages = self.entries.iter().filter(|entry| entry.removes == Seq(0));
        messages.filter_map(|entry| entry.mentioned.as_deref())
    }

    /// The row for clients without personal updates; `None` for a private channel. It conveys no mentions but those of everybody.
    pub fn base_row(&self) -> Option<RowUpdate> {
        if self.private {
            return None;
        }
        let (omitted, entries) = self
            .entries
            .split_at(self.entries.len().saturating_sub(NEWS_ITEMS_MAX));
        let item = |entry: &UpdateEntry| UpdateItem {
            seq: entry.seq,
            removes: entry.removes,
            sender: entry.sender,
            mentions_all: entry.removes == Seq(0)
                && entry
                    .mentioned
                    .as_ref()
                    .is_some_and(|mentions| mentions.everybody),
            uncounted: entry.uncounted,
            named: false,
            more: 0,
        };
        Some(RowUpdate {
            from: omitted.last().map_or(self.from, |entry| entry.seq),
            ..self.row(entries.iter().map(item).collect())
        })
    }

    fn row(&self, items: Vec<UpdateItem>) -> RowUpdate {
        RowUpdate {
            channel: self.channel.clone(),
            epoch: self.epoch,
            from: self.from,
            head: self.head,
            oldest: self.oldest,
            items,
            last: self.last.clone(),
            gone: self.gone,
            busy: false,
        }
    }
}
