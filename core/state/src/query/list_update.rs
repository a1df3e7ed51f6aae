//! Queries of channel activity and of losses of access since a Raft log index, for list updates.

use std::borrow::Cow;
use std::collections::BTreeSet;

use throng_planted::injected_bug;
use throng_protocol::cluster::{
    AccessLoss, AccessLosses, ChannelUpdate, LossScope, MentionHashes, UpdateEntry, UpdateTarget,
};
use throng_protocol::ids::{ChannelNumber, GroupRef, Seq};
use throng_protocol::model::{EntryKind, FenceKind, Hole};

use super::unread::last_entry;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::{CHANGES_SCAN_MAX, FENCES_PER_SCAN, UPDATE_FOLLOWERS_MAX};
use crate::message::fence::bounds;
use crate::message::follow::{self, Thread};
use crate::message::publication::Publication;
use crate::message::{fence_order, thread_mentions, unread, unread_mentions};
use crate::record::{
    ANY_USER, ChangeStateRecord, EntryRecord, LogRecord, TailRecord, UpgradedRecord, read, read_present,
};
use crate::view::View;

/// A range of a channel's entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UpdateRange {
    /// The range has only entries that were applied after this Raft log index.
    pub since: u64,
    /// The range has only entries that were applied up to this Raft log index.
    pub until: u64,
    /// The seq after which the range has no entries; `None` for the head.
    pub through: Option<Seq>,
    /// The maximum number of entries. If there are more, the newest are taken.
    pub limit: usize,
}

/// The activity of a channel in a range; `None` if its log is not on this shard, or if it has had only publications.
pub fn channel_update(
    view: &dyn View,
    channel: ChannelNumber,
    range: UpdateRange,
) -> Result<Option<ChannelUpdate>, ApplyError> {
    let Some(log) = read::<LogRecord>(view, &keys::log(channel))? else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    let end = range.through.map_or(tail.head, |through| through.min(tail.head));
    let mut update = ChannelUpdate::empty(log.info.channel.clone(), channel, log.epoch, end);
    update.private = log.private > 0 && !injected_bug!("live_list_names_private");
    update.oldest = tail.oldest;
    let mut entries = Vec::new();
    while update.from >= tail.oldest && update.from > Seq(0) {
        let entry: EntryRecord = read_present(view, &keys::entry(channel, update.from))?;
        update.truncated = entry.index > range.since && entries.len() >= range.limit;
        if entry.index <= range.since || update.truncated {
            break;
        }
        if entry.index <= range.until {
            entries.push((update.from, entry));
        }
        update.from = Seq(update.from.0 - 1);
    }
    update.head = entries.first().map_or(update.from, |(seq, _)| *seq);
    if tail.changed <= range.since
        && entries
            .first()
            .is_some_and(|(_, entry)| entry.publication().is_some())
    {
        return Ok(None);
    }
    // Lists have not been told of the publications before the range, and would take them for a gap.
    if !update.truncated
        && let Some(pointers) = Publication::at(view, channel, update.from)?
    {
        update.from = pointers.last_entry;
    }
    update.threads = thread_users(view, &log, &entries)?;
    let mut builder = Builder {
        view,
        tail,
        update,
        last: None,
    };
    for (seq, entry) in entries.iter().rev() {
        builder.add(*seq, entry)?;
    }
    let Builder { mut update, last, .. } = builder;
    if let Some(seq) = last {
        let entry = read_present(view, &keys::entry(channel, seq))?;
        update.last = Some(last_entry(view, channel, seq, entry)?.into());
    }
    Ok(Some(update))
}

/// The marks of the users whose threads some entries may change: the followers, and those whom a reply mentions or mentioned.
fn thread_users(
    view: &dyn View,
    log: &LogRecord,
    entries: &[(Seq, EntryRecord)],
) -> Result<BTreeSet<u64>, ApplyError> {
    let channel = log.info.number;
    let mut marks = BTreeSet::new();
    let mut roots = BTreeSet::new();
    for (seq, entry) in entries {
        let reply = match entry.kind {
            EntryKind::Message => Cow::Borrowed(entry),
            EntryKind::Modify | EntryKind::Recall | EntryKind::Delete => {
                let Some(target) = read(view, &keys::entry(channel, entry.target))? else {
                    continue;
                };
                Cow::Owned(target)
            }
            _ => continue,
        };
        let Some(thread) = follow::thread_of(log, &reply) else {
            continue;
        };
        if entry.kind != EntryKind::Message {
            let state: ChangeStateRecord =
                read(view, &keys::change_state(channel, entry.target))?.unwrap_or_default();
            if entry.kind == EntryKind::Modify && state.mentions != *seq {
                continue;
            }
            if reply.is_thread_only() {
                marks.extend(
                    state
                        .removed_mentions
                        .hashes()
                        .chain(state.mentioned_before.iter().copied()),
                );
            }
        }
        marks.extend(thread_mentions::hashes(&reply));
        roots.insert(thread.root);
    }
    let mut scanned = 0;
    for root in roots {
        if scanned >= UPDATE_FOLLOWERS_MAX {
            marks.insert(ANY_USER);
            break;
        }
        let followers = Thread { channel, root }.users(view, true)?;
        scanned += followers.len();
        marks.extend(
            followers
                .iter()
                .map(|(user, _)| UpdateTarget::Named(user.as_str()).hash_users()),
        );
        marks.extend(follow::is_direct(log).then_some(ANY_USER));
    }
    Ok(marks)
}

/// Builds an update from entries in log order.
struct Builder<'a> {
    view: &'a dyn View,
    tail: TailRecord,
    update: ChannelUpdate,
    /// The last untargeted message, if it is among the entries or changed by one.
    last: Option<Seq>,
}

impl Builder<'_> {
    fn add(&mut self, seq: Seq, entry: &EntryRecord) -> Result<(), ApplyError> {
        match entry.kind {
            EntryKind::Message if entry.is_targeted() => self.invalidate_row(entry),
            EntryKind::Message if entry.is_thread_only() => {}
            EntryKind::Message => {
                self.last = Some(seq);
                self.push(seq, Seq(0), entry)?;
            }
            EntryKind::Modify | EntryKind::Recall | EntryKind::Delete if entry.target >= self.tail.oldest => {
                self.add_change(seq, entry)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Makes the readers of a targeted message request the channel's row, so that the update contains nothing of the message.
    fn invalidate_row(&mut self, message: &EntryRecord) {
        let readers = unread::corrections(message).into_iter();
        self.update
            .ask
            .extend(readers.map(|(user, _)| UpdateTarget::User(user).hash_users()));
    }

    /// Adds a message to the update or, if `removes` is not 0, the removal of that message.
    fn push(&mut self, seq: Seq, removes: Seq, message: &EntryRecord) -> Result<(), ApplyError> {
        let is_removal = removes > Seq(0);
        let mentioned = self.mentioned(if is_removal { removes } else { seq }, message)?;
        let has_mentions =
            !(mentioned.is_empty() || is_removal && injected_bug!("mention_kept_after_recall"));
        self.update.entries.push(UpdateEntry {
            seq,
            removes,
            sender: message.sender_number,
            at_ms: message.ts.millis(),
            uncounted: !unread::counts_for_all(message) || is_removal && !self.tail.is_indexed(removes),
            mentioned: has_mentions.then(|| Box::new(mentioned)),
        });
        Ok(())
    }

    /// The mentions of a message, or those that it had when it was recalled or deleted. The latter are stored from cluster version 3 on.
    fn mentioned(&mut self, seq: Seq, message: &EntryRecord) -> Result<MentionHashes, ApplyError> {
        // A removed message has no body, so a message with a body needs no read of its change record.
        let change_state = if message.body.is_empty() {
            read::<ChangeStateRecord>(self.view, &keys::change_state(self.update.number, seq))?
        } else {
            None
        };
        Ok(
            match change_state.filter(|change_state| change_state.hole != Hole::None) {
                Some(change_state) => change_state.removed_mentions,
                None => unread_mentions::list_mentions(message),
            },
        )
    }

    fn add_change(&mut self, seq: Seq, change: &EntryRecord) -> Result<(), ApplyError> {
        let channel = self.update.number;
        let target: EntryRecord = read_present(self.view, &keys::entry(channel, change.target))?;
        if target.is_thread_only() {
            return Ok(());
        }
        if target.is_targeted() {
            self.invalidate_row(&target);
            return Ok(());
        }
        if change.target == self.tail.spoken && self.last.is_none() {
            self.last = Some(change.target);
        }
        if change.target < self.tail.spoken {
            // The message may be the last visible one for users who have hidden the newest.
            self.update
                .ask
                .extend(UpdateTarget::hidden_hashes(channel, &[self.tail.spoken]));
        }
        if change.kind == EntryKind::Modify {
            return self.add_edit(seq, change.target, &target);
        }
        match self.removed_before(change)? {
            Some(false) => self.push(seq, change.target, &target)?,
            Some(true) => return Ok(()),
            None => self.update.all_ask = true,
        }
        // The message has not counted for users who have hidden it.
        self.update
            .ask
            .extend(UpdateTarget::hidden_hashes(channel, &[change.target]));
        let upgraded = read::<UpgradedRecord>(self.view, &keys::upgraded(channel))?;
        if upgraded.is_some_and(|upgraded| change.target <= upgraded.head) {
            self.update.ask.insert(UpdateTarget::Undated.hash_users());
        }
        Ok(())
    }

    /// If an edit has changed a message's mentions, those mentioned before or after it request the row.
    fn add_edit(&mut self, seq: Seq, target: Seq, message: &EntryRecord) -> Result<(), ApplyError> {
        let change_state =
            read::<ChangeStateRecord>(self.view, &keys::change_state(self.update.number, target))?;
        let Some(change_state) = change_state.filter(|change_state| change_state.mentions == seq) else {
            return Ok(());
        };
        let mentioned = self.mentioned(target, message)?;
        self.update.all_ask |= change_state.mentioned_before.contains(&ANY_USER);
        self.update.ask.extend(change_state.mentioned_before);
        self.update.ask.extend(mentioned.hashes());
        Ok(())
    }

    /// Whether the message of a change was recalled or deleted before it; `None` if that is too long ago to be found.
    fn removed_before(&self, change: &EntryRecord) -> Result<Option<bool>, ApplyError> {
        if change.kind == EntryKind::Recall {
            // Only a deletion can follow a removal.
            return Ok(Some(false));
        }
        let mut before = change.before;
        for _ in 0..CHANGES_SCAN_MAX {
            if before < self.tail.oldest || before == Seq(0) {
                return Ok(Some(false));
            }
            let earlier: EntryRecord = read_present(self.view, &keys::entry(self.update.number, before))?;
            if matches!(earlier.kind, EntryKind::Recall | EntryKind::Delete) {
                return Ok(Some(true));
            }
            before = earlier.previous_change();
        }
        Ok(None)
    }
}

/// The losses of access in a group after a log index, and whether they are certain to be all: the floor may hide others.
pub fn losses_since(
    view: &dyn View,
    group: GroupRef<'_>,
    since: u64,
) -> Result<(AccessLosses, bool), ApplyError> {
    let fence_bounds = bounds(view, group)?;
    let mut losses = AccessLosses {
        floor: fence_bounds.floor,
        newest: fence_bounds.last,
        recent: Vec::new(),
    };
    // Start by reading a single fence, because usually even the newest one is older than `since`.
    let mut through = fence_bounds.last;
    let mut limit = 1;
    loop {
        let fences = fence_order::newest(view, group, fence_bounds.floor, through, limit)?;
        let Some((oldest, _)) = fences.last() else {
            return Ok((losses, fence_bounds.floor == 0));
        };
        through = oldest - 1;
        limit = FENCES_PER_SCAN;
        for (version, fence) in fences {
            if fence.index <= since {
                return Ok((losses, true));
            }
            let group = match fence.kind {
                FenceKind::Kick | FenceKind::Left => LossScope::Membership,
                FenceKind::Access => LossScope::PrivateChannels,
                FenceKind::Channel(channel) => LossScope::Channel(channel),
                _ => continue,
            };
            let user = fence.number;
            losses.recent.push(AccessLoss {
                version,
                user,
                of: group,
            });
        }
    }
}

/// Whether a group has a fence that is newer than a version, so that a grant of that version may have lost a private channel.
pub fn is_fenced_since(view: &dyn View, group: GroupRef<'_>, version: u64) -> Result<bool, ApplyError> {
    Ok(bounds(view, group)?.last > version)
}
