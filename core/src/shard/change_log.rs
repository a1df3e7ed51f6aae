//! An in-memory log of the recent changes on a message or management shard, which edges poll to keep channel lists current.
//!
//! Each edge polls once a second for all its users. Every replica keeps the log, ordered by log index, so any leader can serve
//! it, and it adds no write to a message.

use std::collections::{BTreeSet, HashSet, VecDeque};

use parking_lot::Mutex;
use throng_protocol::cluster::{AffectedMembers, group_hash};
use throng_protocol::ids::{AppId, ChannelId, ChannelNumber, Epoch, GroupId};
use throng_raft_store::Notice;
use throng_state::ListChange;

use crate::limits::CHANGE_LOG_MAX;

/// The fewest changes between two compactions.
const COMPACTION_CHANGES_MIN: usize = 1_024;

/// The subject of a change.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    /// A channel's log.
    Channel(ChannelNumber),
    /// A change in a group that can affect the channel lists of all members, such as a change of access or an erased message.
    Group(AppId, GroupId),
    /// Like `Group`, but only for the members that match this mark: a hash that identifies a set of users, such as a role's holders.
    Filtered(AppId, GroupId, u64),
    /// The deletion of a public channel, with the epoch of its log.
    Deleted(AppId, GroupId, ChannelId, Epoch),
    /// A fence in the group, which changes members' rights.
    Member(AppId, GroupId),
}

/// An entry of the log. The frequent kinds are stored inline.
#[derive(Debug, PartialEq, Eq)]
enum Change {
    Channel(ChannelNumber),
    /// A change to the group with this mark on a management shard, which has no other kinds.
    Management(u64, AffectedMembers),
    Other(Box<Scope>),
}

impl Scope {
    /// The app and group, or the channel number from which the caller must look them up.
    pub fn group(&self) -> Result<(&AppId, &GroupId), ChannelNumber> {
        match self {
            Self::Channel(channel) => Err(*channel),
            Self::Group(app, group)
            | Self::Filtered(app, group, _)
            | Self::Deleted(app, group, ..)
            | Self::Member(app, group) => Ok((app, group)),
        }
    }
}

/// The changes that a notice stands for.
fn changes(notice: &Notice) -> Vec<Change> {
    let other = |scope| Change::Other(Box::new(scope));
    match notice {
        Notice::Advanced { channel, .. } => vec![Change::Channel(*channel)],
        Notice::Listed { app, group, change } => match change {
            ListChange::ForAll => vec![other(Scope::Group(app.clone(), group.clone()))],
            ListChange::For(hashes) => {
                let members = |hash: &u64| other(Scope::Filtered(app.clone(), group.clone(), *hash));
                hashes.iter().map(members).collect()
            }
            ListChange::Managed(affected) => vec![Change::Management(group_hash(app, group), *affected)],
            ListChange::Gone(channel, epoch) => {
                vec![other(Scope::Deleted(
                    app.clone(),
                    group.clone(),
                    channel.clone(),
                    *epoch,
                ))]
            }
        },
        Notice::Fenced { app, group } => vec![other(Scope::Member(app.clone(), group.clone()))],
        Notice::Outbox(_) | Notice::Inbox(_) | Notice::Journaled | Notice::Unpublished => Vec::new(),
    }
}

/// The most recent changes of one replica.
#[derive(Debug, Default)]
pub(crate) struct ChangeLog(Mutex<RecentChanges>);

#[derive(Debug, Default)]
struct RecentChanges {
    /// The changes, each with the log index at which it became visible, ascending.
    changes: VecDeque<(u64, Change)>,
    /// Changes up to this index are no longer known; `None` before the first entry.
    truncated_at: Option<u64>,
    /// The index up to which changes are known.
    applied_index: u64,
    /// The number of changes that the last compaction kept, and of those added since.
    compacted: usize,
    added: usize,
}

impl RecentChanges {
    fn push(&mut self, index: u64, change: Change) {
        if self.changes.len() == CHANGE_LOG_MAX {
            let evicted = self.changes.pop_front().map(|(index, _)| index);
            self.truncated_at = self.truncated_at.max(evicted);
        }
        self.changes.push_back((index, change));
        self.added += 1;
        if self.added >= self.compacted.max(COMPACTION_CHANGES_MIN) {
            self.compact();
        }
    }

    /// Keeps only the last change of each channel, which answers the same polls. Memory then follows the number of channels, not of messages.
    fn compact(&mut self) {
        let mut seen = HashSet::new();
        let mut kept = VecDeque::new();
        while let Some((index, change)) = self.changes.pop_back() {
            if !matches!(change, Change::Channel(channel) if !seen.insert(channel)) {
                kept.push_front((index, change));
            }
        }
        (self.compacted, self.added) = (kept.len(), 0);
        self.changes = kept;
    }
}

impl ChangeLog {
    /// Records the notices of the entries that were applied up to `index`.
    pub fn on_applied(&self, index: u64, notices: &[Notice]) {
        let mut recent = self.0.lock();
        let applied_index = recent.applied_index;
        recent
            .truncated_at
            .get_or_insert(index.saturating_sub(1).max(applied_index));
        recent.applied_index = index;
        for change in notices.iter().flat_map(changes) {
            // Coalesce consecutive equal changes, so that a busy group does not evict the other changes from the log.
            if recent.changes.back().is_some_and(|(_, last)| *last == change) {
                recent.changes.pop_back();
            }
            recent.push(index, change);
        }
    }

    /// Clears the log, after a snapshot at `index` has replaced the state.
    pub fn on_replaced(&self, index: u64) {
        *self.0.lock() = RecentChanges {
            truncated_at: Some(index),
            applied_index: index,
            ..RecentChanges::default()
        };
    }

    /// The index up to which changes are known, and the changes after `index`; `None` if the log does not cover that index.
    pub fn since(&self, index: u64) -> (u64, Option<BTreeSet<Scope>>) {
        self.select_since(index, |change| match change {
            Change::Channel(channel) => Some(Scope::Channel(*channel)),
            Change::Other(scope) => Some(Scope::clone(scope)),
            Change::Management(..) => None,
        })
    }

    /// Like [`Self::since`] for a management shard. Each change has the mark (hash) of its group.
    pub fn management_since(&self, index: u64) -> (u64, Option<BTreeSet<(u64, AffectedMembers)>>) {
        self.select_since(index, |change| match change {
            Change::Management(hash, affected) => Some((*hash, *affected)),
            Change::Channel(_) | Change::Other(_) => None,
        })
    }

    fn select_since<T: Ord>(
        &self,
        index: u64,
        select: impl Fn(&Change) -> Option<T>,
    ) -> (u64, Option<BTreeSet<T>>) {
        let recent = self.0.lock();
        let is_covered = recent
            .truncated_at
            .is_some_and(|truncated_at| truncated_at <= index)
            && index <= recent.applied_index;
        let later = recent.changes.iter().rev().take_while(|(at, _)| *at > index);
        (
            recent.applied_index,
            is_covered.then(|| later.filter_map(|(_, change)| select(change)).collect()),
        )
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::ids::Seq;

    use super::*;

    fn advanced(channel: u64) -> Notice {
        Notice::Advanced {
            channel: ChannelNumber(channel),
            head: Seq(1),
        }
    }

    fn channels(found: (u64, Option<BTreeSet<Scope>>)) -> (u64, Option<Vec<u64>>) {
        let number = |scope| match scope {
            Scope::Channel(number) => number.0,
            _ => 0,
        };
        (
            found.0,
            found.1.map(|scopes| scopes.into_iter().map(number).collect()),
        )
    }

    #[test]
    fn a_poll_returns_the_changes_after_its_index_if_the_log_covers_it() {
        let log = ChangeLog::default();
        assert_eq!(channels(log.since(0)), (0, None), "nothing was applied yet");
        log.on_applied(7, &[advanced(1), advanced(2)]);
        log.on_applied(8, &[advanced(2)]);
        log.on_applied(9, &[]);
        assert_eq!(channels(log.since(5)), (9, None), "that was before it began");
        assert_eq!(channels(log.since(6)), (9, Some(vec![1, 2])));
        assert_eq!(channels(log.since(7)), (9, Some(vec![2])));
        assert_eq!(channels(log.since(9)), (9, Some(Vec::new())));
        assert_eq!(channels(log.since(10)), (9, None), "that is of another cluster");
        log.on_replaced(20);
        assert_eq!(channels(log.since(9)), (20, None));
        assert_eq!(channels(log.since(20)), (20, Some(Vec::new())));
    }

    #[test]
    fn an_entry_stays_small() {
        assert!(size_of::<(u64, Change)>() <= 40);
    }

    #[test]
    fn a_full_change_log_drops_its_oldest_entries() {
        let log = ChangeLog::default();
        let retained = CHANGE_LOG_MAX as u64;
        for index in 1..=retained + 5 {
            log.on_applied(index, &[advanced(index)]);
        }
        assert_eq!(channels(log.since(4)), (retained + 5, None));
        assert_eq!(channels(log.since(5)).1, Some((6..=retained + 5).collect()));
    }

    #[test]
    fn a_peak_in_a_few_channels_takes_little_memory_and_evicts_nothing() {
        let log = ChangeLog::default();
        log.on_applied(1, &[advanced(9)]);
        let last = 2 * CHANGE_LOG_MAX as u64;
        for index in 2..=last {
            log.on_applied(index, &[advanced(index % 4)]);
        }
        assert_eq!(channels(log.since(0)), (last, Some(vec![0, 1, 2, 3, 9])));
        assert_eq!(channels(log.since(last - 2)), (last, Some(vec![0, 3])));
        assert!(log.0.lock().changes.capacity() <= 2 * COMPACTION_CHANGES_MIN);
    }
}
