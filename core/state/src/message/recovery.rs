//! Shard recovery on a message shard: takes over management's channels, and journals those whose inbox references were lost.

use throng_protocol::ids::GroupRef;
use throng_protocol::model::Retention;
use throng_protocol::placement::Slot;

use super::retention::timers;
use super::{ApplyContext, fence, journal, open};
use crate::effect::{Effect, Effects, ListChange};
use crate::error::ApplyError;
use crate::record::delivery::Resync;
use crate::record::{EntryStamp, JournalRecord, LogRecord, TailRecord, read, read_present};
use crate::view::View;
use crate::{keys, resync};

pub(super) fn apply(cx: &ApplyContext<'_>, resync: &Resync, effects: &mut Effects) -> Result<(), ApplyError> {
    match resync {
        Resync::Channel(log) => restore(cx, log.clone(), effects)?,
        Resync::Floor { app, group, version } => {
            let group_ref = GroupRef { app, group };
            if *version > fence::bounds(cx.view, group_ref)?.last {
                fence::revoke_group(group_ref, *version, effects);
                let app = app.clone();
                let group = group.clone();
                effects.push(Effect::Fenced { app, group });
            }
        }
        Resync::Restart | Resync::Done { .. } => {}
    }
    Ok(())
}

fn restore(cx: &ApplyContext<'_>, mut log: LogRecord, effects: &mut Effects) -> Result<(), ApplyError> {
    let channel = log.info.number;
    let mut tail = match read::<LogRecord>(cx.view, &keys::log(channel))? {
        Some(old) => {
            log.capped = old.capped;
            log.swept_index = old.swept_index;
            if !resync::progress(cx.view)?.is_closed {
                log.epoch = old.epoch;
            }
            if log == old {
                return Ok(());
            }
            read_present(cx.view, &keys::tail(channel))?
        }
        // The purge of a deleted log would remove the new entries.
        None if cx.view.get(&keys::pending_log_purge(channel))?.is_some() => return Ok(()),
        None => open::empty_tail(cx.level),
    };
    tail.changed = cx.index;
    effects.put(keys::log(channel), &log);
    effects.put(keys::tail(channel), &tail);
    // A channel that no longer has a policy may have had no timer, and its mark must still be removed.
    let was_retained = cx.level.schedules_retention() && cx.view.get(&keys::retained(channel))?.is_some();
    if log.retention != Retention::FOREVER || was_retained {
        timers::wake(cx.view, channel, effects)?;
    }
    effects.list_changed(&log.info.app, &log.info.group, ListChange::ForAll);
    let head = tail.head;
    effects.push(Effect::Advanced { channel, head });
    Ok(())
}

/// Journals a channel that has changed from the log index `since` on, for its members on one session shard.
pub(crate) fn rejournal(
    view: &dyn View,
    index: u64,
    log: &LogRecord,
    since: u64,
    [shard_index, shards]: [u32; 2],
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let channel = log.info.number;
    let Some(audience) = journal::audience_before(view, channel, index)?.filter(|_| log.capped) else {
        return Ok(());
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    let audiences = view.scan(
        &keys::audience(channel, since),
        &keys::audience(channel, u64::MAX),
        1,
    )?;
    let members = audience.members.into_iter();
    let members =
        members.filter(|(_, slot)| Slot(*slot).shard_index(shards as usize) == shard_index as usize);
    let users: Vec<_> = members.map(|(user, _)| user).collect();
    // A publication leaves `changed` as it is.
    let has_entries =
        tail.head >= tail.oldest && EntryStamp::read(view, &keys::entry(channel, tail.head))?.index >= since;
    if !users.is_empty() && (tail.changed >= since || has_entries || !audiences.is_empty()) {
        JournalRecord::from_row(tail.head, Some(users)).write(view, index, channel, effects)?;
    }
    Ok(())
}
