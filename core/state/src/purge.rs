//! Incremental deletion of data too large for one command. The record that makes the data reachable is
//! removed at once; the remaining key ranges are queued, and the leader purges them in batches.

use bytes::Bytes;
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, GroupRef};

use crate::effect::Effects;
use crate::keys::Key;
use crate::limits::{PURGED_MAX, PURGED_SMALL_MAX};
use crate::management::membership;
use crate::message::{At, fence, mention, recount, unquote};
use crate::outcome::Outcome;
use crate::record::{DoomedRecord, EntryRecord, FenceRecord, Record};
use crate::{ApplyError, Reply, View, keys};

/// Notes records that nothing refers to any more, under a key that no other note has.
pub(crate) fn doom(key: Key, ranges: Vec<(Bytes, Bytes)>, effects: &mut Effects) {
    effects.put(key, &DoomedRecord { ranges, group: None });
}

/// Notes what a channel of a group had.
pub(crate) fn doom_log(channel: ChannelNumber, app: &AppId, group: &GroupId, effects: &mut Effects) {
    let doomed = DoomedRecord {
        ranges: keys::of_channel(channel, effects.level()),
        group: Some((app.clone(), group.clone())),
    };
    effects.put(keys::doomed_log(channel), &doomed);
}

/// Notes the fences of a group up to its last version.
pub(crate) fn doom_fences(app: &AppId, group: &GroupId, version: u64, effects: &mut Effects) {
    let doomed = DoomedRecord {
        ranges: vec![keys::fences_through(app, group, version)],
        group: Some((app.clone(), group.clone())),
    };
    effects.put(keys::doomed(app, group, version), &doomed);
}

/// Removes records of which none is an entry or refers to one, at most `most`; what is left of the ranges stays in them.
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
        for (key, _) in found {
            if effects.level().indexes_memberships()
                && let Some(membership) = keys::membership_of(&key)
            {
                effects.delete(membership);
            }
            effects.delete(key);
        }
        if left > 0 {
            ranges.pop();
        }
    }
    Ok(())
}

/// Removes the next of what management has left, at most [`PURGED_SMALL_MAX`]. Where nothing is, it records the next memberships by user.
pub(crate) fn purge_small(view: &dyn View, effects: &mut Effects) -> Outcome {
    let Some((key, value)) = first(view)? else {
        let more = effects.level().indexes_memberships() && membership::record_next(view, effects)?;
        return Ok(Reply::Purged { more });
    };
    let mut doomed = DoomedRecord::decode(&key, &value)?;
    remove(view, &mut doomed.ranges, PURGED_SMALL_MAX, effects)?;
    note(key, &doomed, effects);
    Ok(Reply::Purged { more: true })
}

/// Notes what is left, if anything is.
fn note(key: Bytes, doomed: &DoomedRecord, effects: &mut Effects) {
    if doomed.ranges.is_empty() {
        effects.delete(key);
    } else {
        effects.put(key, doomed);
    }
}

/// Removes the next of what logs have left, at most [`PURGED_MAX`]. Where nothing is, it records what counts as unread in logs from before.
pub(crate) fn purge(at: &At<'_>, effects: &mut Effects) -> Outcome {
    let view = at.view;
    let Some((key, value)) = first(view)? else {
        let more = effects.level().counts_unread() && recount::next(view, at.index, effects)?;
        return Ok(Reply::Purged { more });
    };
    let mut doomed = DoomedRecord::decode(&key, &value)?;
    let mut unquoted = unquote::Gone::default();
    let mut left = PURGED_MAX;
    while left > 0
        && let Some((from, to)) = doomed.ranges.last()
    {
        let found = view.scan(from, to, left)?;
        left -= found.len();
        for (key, value) in found {
            if let Some((app, group)) = &doomed.group {
                if keys::is_entry(&key) {
                    mention::forget_swept(app, group, &EntryRecord::decode(&key, &value)?, effects);
                } else if let Some(version) = keys::fence_version(&key) {
                    let fence = FenceRecord::decode(&key, &value)?;
                    fence::forget_user(view, GroupRef { app, group }, fence.number, version, effects)?;
                }
            }
            unquoted.add(&key, &value)?;
            effects.delete(key);
        }
        if left > 0 {
            doomed.ranges.pop();
        }
    }
    unquoted.tell(view, effects)?;
    note(key, &doomed, effects);
    Ok(Reply::Purged { more: true })
}

/// The first note.
pub(crate) fn first(view: &dyn View) -> Result<Option<(Bytes, Bytes)>, ApplyError> {
    for (from, to) in keys::all_doomed() {
        if let Some(found) = view.scan(&from, &to, 1)?.pop() {
            return Ok(Some(found));
        }
    }
    Ok(None)
}
