//! Incremental deletion of data too large for one command. The record that makes the data reachable is
//! removed at once; the remaining key ranges are queued, and the leader purges them in batches.

use bytes::Bytes;
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, GroupRef};

use crate::effect::Effects;
use crate::keys::Key;
use crate::limits::{PURGED_BYTES_MAX, PURGED_LOGS_MAX, PURGED_MAX, PURGED_SCANS_MAX, PURGED_SMALL_MAX};
use crate::management::{ban, membership};
use crate::message::{At, fence, files, mention, reaction, report, unquote, unread_backfill};
use crate::outcome::Outcome;
use crate::record::{ClockRecord, DoomedRecord, EntryRecord, FenceRecord, Record, read};
use crate::{ApplyError, Reply, View, keys};

/// Queues unreachable key ranges for purging. `key` must be unique in the queue.
pub(crate) fn enqueue(key: Key, ranges: Vec<(Bytes, Bytes)>, effects: &mut Effects) {
    effects.put(key, &DoomedRecord { ranges, group: None });
}

/// Queues the key ranges of a deleted channel, as listed by [`keys::of_channel`], and its files.
pub(crate) fn enqueue_log(channel: ChannelNumber, app: &AppId, group: &GroupId, effects: &mut Effects) {
    let mut ranges = keys::of_channel(channel, effects.level());
    ranges.extend(effects.level().stores_files().then(|| keys::files_of(channel)));
    let doomed = DoomedRecord {
        ranges,
        group: Some((app.clone(), group.clone())),
    };
    effects.put(keys::doomed_log(channel), &doomed);
}

/// Queues the fences of a deleted group, up to its last version.
pub(crate) fn enqueue_fences(app: &AppId, group: &GroupId, version: u64, effects: &mut Effects) {
    let doomed = DoomedRecord {
        ranges: vec![keys::fences_through(app, group, version)],
        group: Some((app.clone(), group.clone())),
    };
    effects.put(keys::doomed(app, group, version), &doomed);
}

/// Deletes at most `most` records from the end of the list of ranges, with their index entries, and pops finished ranges. The ranges must
/// not hold log entries, which need more cleanup.
pub(crate) fn remove(
    view: &dyn View,
    ranges: &mut Vec<(Bytes, Bytes)>,
    most: usize,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let mut left = most;
    while left > 0
        && let Some((from, to)) = ranges.last()
    {
        let found = view.scan(from, to, left)?;
        left -= found.len();
        for (key, value) in found {
            if effects.level().indexes_memberships()
                && let Some(membership) = keys::membership_of(&key)
            {
                effects.delete(membership);
            }
            if let Some(entry) = keys::kept_index_of(&key).or_else(|| keys::follower_of(&key)) {
                effects.delete(entry);
            }
            if let Some(entry) = ban::expiry_of(&key, &value)? {
                effects.delete(entry);
            }
            effects.delete(key);
        }
        if left > 0 {
            ranges.pop();
        }
    }
    Ok(())
}

/// One purge step of a management shard, of at most [`PURGED_SMALL_MAX`] records. With an empty queue, it backfills the membership index.
pub(crate) fn purge_management(view: &dyn View, effects: &mut Effects) -> Outcome {
    let Some((key, value)) = first(view)? else {
        let more = effects.level().indexes_memberships() && membership::backfill_next(view, effects)?;
        return Ok(Reply::Purged { more });
    };
    let mut doomed = DoomedRecord::decode(&key, &value)?;
    remove(view, &mut doomed.ranges, PURGED_SMALL_MAX, effects)?;
    store_remaining(key, &doomed, effects);
    Ok(Reply::Purged { more: true })
}

/// Stores a queue record with its remaining ranges, or deletes it if none is left.
fn store_remaining(key: Bytes, doomed: &DoomedRecord, effects: &mut Effects) {
    if doomed.ranges.is_empty() {
        effects.delete(key);
    } else {
        effects.put(key, doomed);
    }
}

/// One purge step of a message shard, within a [`Budget`]. With an empty queue, it backfills the unread index.
pub(crate) fn purge(at: &At<'_>, effects: &mut Effects) -> Outcome {
    let view = at.view;
    let Some(first) = first(view)? else {
        let more = effects.level().counts_unread() && unread_backfill::next(view, at.index, effects)?;
        return Ok(Reply::Purged { more });
    };
    let mut budget = Budget {
        records: PURGED_MAX,
        bytes: usize::MAX,
    };
    let mut queued = vec![first];
    if at.level.scrubs_channels() {
        (budget.records, budget.bytes) = (PURGED_SCANS_MAX * PURGED_MAX, PURGED_BYTES_MAX);
        let [_, (from, to)] = keys::all_doomed();
        // Take several queue records only if they are of channels. Those of fences sort first and overlap, so they are taken one by one.
        if queued[0].0 >= from {
            queued = view.scan(&from, &to, PURGED_LOGS_MAX)?;
        }
    }
    let mut unquoted = unquote::Gone::default();
    for (key, value) in queued {
        let mut doomed = DoomedRecord::decode(&key, &value)?;
        remove_of_log(view, &mut doomed, &mut budget, &mut unquoted, effects)?;
        store_remaining(key, &doomed, effects);
        if budget.is_spent() {
            break;
        }
    }
    unquoted.send(view, effects)?;
    Ok(Reply::Purged { more: true })
}

/// The work that one purge may still do.
struct Budget {
    records: usize,
    bytes: usize,
}

impl Budget {
    fn is_spent(&self) -> bool {
        self.records == 0 || self.bytes == 0
    }
}

/// Deletes records in a queue record's ranges within the budget, and leaves the unfinished ranges in it.
fn remove_of_log(
    view: &dyn View,
    doomed: &mut DoomedRecord,
    budget: &mut Budget,
    unquoted: &mut unquote::Gone,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    while !budget.is_spent()
        && let Some((from, to)) = doomed.ranges.last_mut()
    {
        let limit = budget.records.min(PURGED_MAX);
        let found = view.scan(from, to, limit)?;
        budget.records -= found.len();
        match found.last().filter(|_| found.len() == limit) {
            None => drop(doomed.ranges.pop()),
            // Move the range's start past these records. The view does not show this command's deletions, so the next scan would find
            // them again, and a later command's scan would have to skip them.
            Some((last, _)) if effects.level().scrubs_channels() => {
                *from = Bytes::from([&last[..], &[0]].concat())
            }
            Some(_) => {}
        }
        for (key, value) in found {
            budget.bytes = budget.bytes.saturating_sub(value.len());
            if keys::table(&key) == keys::FILE {
                // The command has no time of its own.
                let now_ms = read::<ClockRecord>(view, &keys::clock())?.map_or(0, |clock| clock.told_ms);
                files::discard(&key, &value, now_ms, effects)?;
                continue;
            }
            if let Some((app, group)) = &doomed.group {
                if keys::is_entry(&key) {
                    mention::delete_local_record(app, group, &EntryRecord::decode(&key, &value)?, effects);
                } else if let Some(version) = keys::fence_version(&key) {
                    let fence = FenceRecord::decode(&key, &value)?;
                    fence::forget_user(view, GroupRef { app, group }, fence.number, version, effects)?;
                }
            }
            unquoted.add(&key, &value)?;
            report::dequeue(&key, &value, effects)?;
            reaction::unindex(&key, effects);
            effects.delete(key);
        }
    }
    Ok(())
}

/// The key and value of the first record in the purge queue.
pub(crate) fn first(view: &dyn View) -> Result<Option<(Bytes, Bytes)>, ApplyError> {
    for (from, to) in keys::all_doomed() {
        if let Some(found) = view.scan(&from, &to, 1)?.pop() {
            return Ok(Some(found));
        }
    }
    Ok(None)
}
