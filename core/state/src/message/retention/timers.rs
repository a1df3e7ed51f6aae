//! The timers of retention: a priority queue of channels by the time at which a pass next has work, so that idle ones are not polled.
//!
//! A channel has up to two, because entries expire by the leader's clock and tombstones by the shard clock. A timer may be early, but
//! never late: the pass that it causes sets the exact times, and other commands only bring it forward.

use bytes::Bytes;
use throng_protocol::ids::{ChannelNumber, Ts};
use throng_protocol::model::{EntryKind, Retention};

use super::Log;
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::limits::IDEMPOTENCY_TTL_MS;
use crate::message::shard_clock::KeyTime;
use crate::record::{
    EntryRecord, EntryStamp, IndexRecord, LogRecord, RetainedRecord, TailRecord, key_part, read,
};
use crate::view::View;
use crate::{cluster_version, keys};

/// The timers of a channel that the next pass must examine.
pub(crate) const AT_ONCE: RetainedRecord = RetainedRecord {
    due_ms: Some(0),
    tombstones_due_ms: None,
};

/// Makes the next pass examine a channel whose policy has changed.
pub(crate) fn wake(view: &dyn View, channel: ChannelNumber, effects: &mut Effects) -> Result<(), ApplyError> {
    clear(view, channel, effects)?;
    store(channel, &AT_ONCE, effects);
    Ok(())
}

/// Brings a channel's timer forward if its new entry requires that. `tail` includes the entry.
pub(in crate::message) fn after_append(
    view: &dyn View,
    log: &LogRecord,
    tail: &TailRecord,
    entry: &EntryRecord,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    if log.retention == Retention::FOREVER || !effects.level().schedules_retention() {
        return Ok(());
    }
    let totals = super::RetainedTotals::of(tail);
    // Removing the last reply to an expired root leaves the thread's users to a pass.
    let may_end_thread = matches!(entry.kind, EntryKind::Recall | EntryKind::Delete) && tail.oldest.0 > 1;
    let due_ms = if may_end_thread || !log.retention.is_within(totals.entries, totals.bytes) {
        Some(0)
    } else {
        expiry_ms(log.retention, entry.ts).filter(|_| tail.oldest == tail.head)
    };
    let channel = log.info.number;
    if let Some(new_ms) = due_ms
        && let Some(old) = read::<RetainedRecord>(view, &keys::retained(channel))?
        && old.due_ms.is_none_or(|old_ms| new_ms < old_ms)
    {
        remove(channel, &old, effects);
        store(channel, &RetainedRecord { due_ms, ..old }, effects);
    }
    Ok(())
}

/// Sets the exact timers of a channel. Work that is due at `now_ms` gets the time 0, so that channels with a backlog take turns.
pub(crate) fn reset(
    view: &dyn View,
    channel: ChannelNumber,
    now_ms: u64,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let Some(log) = Log::read(view, channel, now_ms)? else {
        return Ok(());
    };
    let mut timers = AT_ONCE;
    if !log.is_due()? {
        let tail = &log.tail;
        timers.due_ms = None;
        if tail.oldest <= tail.head {
            let oldest = EntryStamp::read(view, &keys::entry(channel, tail.oldest))?;
            timers.due_ms = expiry_ms(log.record.retention, oldest.ts);
        }
        let tombstones_due_ms = tail.due_lived_ms.saturating_add(IDEMPOTENCY_TTL_MS + 1);
        timers.tombstones_due_ms = log.has_tombstones().then_some(tombstones_due_ms);
    }
    if timers != log.timers {
        remove(channel, &log.timers, effects);
        store(channel, &timers, effects);
    }
    Ok(())
}

/// Removes the stored timers of a channel from the queue.
pub(crate) fn clear(
    view: &dyn View,
    channel: ChannelNumber,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    if let Some(timers) = read(view, &keys::retained(channel))? {
        remove(channel, &timers, effects);
    }
    Ok(())
}

/// Removes these timers from the queue.
pub(crate) fn remove(channel: ChannelNumber, timers: &RetainedRecord, effects: &mut Effects) {
    keys::retention_timers(channel, timers).for_each(|key| effects.delete(key));
}

/// Writes a channel's record, and queues its timers. Below cluster version 5 the record has no fields, and there is no queue.
pub(crate) fn store(channel: ChannelNumber, timers: &RetainedRecord, effects: &mut Effects) {
    effects.put(keys::retained(channel), timers);
    if effects.level().schedules_retention() {
        keys::retention_timers(channel, timers).for_each(|key| effects.put(key, &IndexRecord {}));
    }
}

/// The channels of the next `limit` expired timers after the key `after`, and the key of the last one.
pub(crate) fn expired(
    view: &dyn View,
    after: &[u8],
    now_ms: u64,
    limit: usize,
) -> Result<(Vec<ChannelNumber>, Option<Bytes>), ApplyError> {
    let shard_ms = KeyTime::at(view, cluster_version::read(view)?, now_ms, Ts::default())?.clock_ms();
    let (mut channels, mut last) = (Vec::new(), None);
    for (from, to) in keys::expired_retention_timers([now_ms, shard_ms]) {
        let from = from.max(keys::successor(after));
        if from >= to || channels.len() == limit {
            continue;
        }
        for (key, _) in view.scan(&from, &to, limit - channels.len())? {
            channels.push(ChannelNumber(key_part(&key, keys::last_number, "channel")?));
            last = Some(key);
        }
    }
    Ok((channels, last))
}

/// The first time at which an entry is too old, Unix milliseconds.
fn expiry_ms(retention: Retention, ts: Ts) -> Option<u64> {
    Some(retention.max_age_ms?.saturating_add(ts.millis() + 1))
}
