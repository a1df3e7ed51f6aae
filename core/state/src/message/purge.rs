//! The purge steps of a message shard, which work off the [purge queue](crate::purge).

use throng_protocol::ids::GroupRef;

use super::{ApplyContext, fence, files, mention, reaction, report, unquote, unread_backfill};
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::limits::{PURGED_BYTES_MAX, PURGED_LOGS_MAX, PURGED_MAX, PURGED_SCANS_MAX};
use crate::outcome::Outcome;
use crate::purge::{first, store_remaining};
use crate::record::{ClockRecord, EntryRecord, FenceRecord, PendingPurge, Record, read};
use crate::reply::Reply;
use crate::view::View;
use crate::{keys, user_index};

/// One purge step of a message shard, within a [`Budget`]. With an empty queue, it backfills the unread index.
pub(crate) fn purge(cx: &ApplyContext<'_>, effects: &mut Effects) -> Outcome {
    let view = cx.view;
    let Some(first) = first(view)? else {
        let more = effects.level().counts_unread() && unread_backfill::next(view, cx.index, effects)?;
        return Ok(Reply::Purged { more });
    };
    let mut budget = Budget {
        records: PURGED_MAX,
        bytes: usize::MAX,
    };
    let mut queued = vec![first];
    if cx.level.scrubs_channels() {
        budget.records = PURGED_SCANS_MAX * PURGED_MAX;
        budget.bytes = PURGED_BYTES_MAX;
        let [_, (from, to)] = keys::purge_queue();
        // Take several queue records only if they are of channels. Those of fences sort first and overlap, so they are taken one by one.
        if queued[0].0 >= from {
            queued = view.scan(&from, &to, PURGED_LOGS_MAX)?;
        }
    }
    let mut removed_quotes = unquote::RemovedQuotes::default();
    for (key, value) in queued {
        let mut purge = PendingPurge::decode(&key, &value)?;
        remove_of_log(view, &mut purge, &mut budget, &mut removed_quotes, effects)?;
        store_remaining(key, &purge, effects);
        if budget.is_exhausted() {
            break;
        }
    }
    removed_quotes.send(view, effects)?;
    Ok(Reply::Purged { more: true })
}

/// The work that one purge may still do.
struct Budget {
    records: usize,
    bytes: usize,
}

impl Budget {
    fn is_exhausted(&self) -> bool {
        self.records == 0 || self.bytes == 0
    }
}

/// Deletes records in a queue record's ranges within the budget, and leaves the unfinished ranges in it.
fn remove_of_log(
    view: &dyn View,
    purge: &mut PendingPurge,
    budget: &mut Budget,
    removed_quotes: &mut unquote::RemovedQuotes,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    while !budget.is_exhausted()
        && let Some((from, to)) = purge.ranges.last_mut()
    {
        let limit = budget.records.min(PURGED_MAX);
        let found = view.scan(from, to, limit)?;
        budget.records -= found.len();
        match found.last().filter(|_| found.len() == limit) {
            None => drop(purge.ranges.pop()),
            // Move the range's start past these records. The view does not show this command's deletions, so the next scan would find
            // them again, and a later command's scan would have to skip them.
            Some((last, _)) if effects.level().scrubs_channels() => *from = keys::successor(last),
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
            if let Some((app, group)) = &purge.group {
                if keys::table(&key) == keys::ENTRY {
                    mention::delete_local_record(app, group, &EntryRecord::decode(&key, &value)?, effects);
                } else if let Some(version) = keys::fence_version(&key) {
                    let fence = FenceRecord::decode(&key, &value)?;
                    fence::remove_user(view, GroupRef { app, group }, fence.number, version, effects)?;
                }
            }
            removed_quotes.add(&key, &value)?;
            report::dequeue(&key, &value, effects)?;
            reaction::unindex(&key, effects);
            user_index::unindex(&key, effects);
            effects.delete(key);
        }
    }
    Ok(())
}
