//! Retention: removes a channel's expired entries, oldest first.
//!
//! Only retention passes (sweeps) remove entries. The shard's leader proposes one when it finds work. The
//! command carries the leader's time and everything else is decided here, so a repeated or late pass is
//! harmless. If appends removed entries, a leader with a fast clock would delete live data with its first
//! append.
//!
//! Removing a message also removes its change state, its expansion and the records of channels that quote it, and queues
//! its files. Its idempotency key must outlive it, because retries are recognised for the whole window however short the
//! retention. An entry with a valid idempotency record therefore leaves a tombstone below the oldest
//! entry, with sender, key and time but no content. Expiry removes both together ([`dedupe::expire`]).

pub(crate) mod timers;

use std::collections::BTreeSet;

use bytes::Bytes;
use throng_planted::injected_bug;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Seq, Ts};
use throng_protocol::model::{ClusterVersion, Retention, StoredOptions};

use super::ApplyContext;
use super::shard_clock::KeyTime;
use super::unread::{RemovalBuffer, corrections};
use super::{
    dedupe, files, follow, mention, publication, report, thread, thread_mentions, unquote, unread_mentions,
    versions,
};
use crate::batch::Batch;
use crate::effect::{Effect, Effects};
use crate::error::ApplyError;
use crate::limits::{
    RETENTION_ATTACHED_MAX, RETENTION_CHANNELS_MAX, RETENTION_ENTRIES_MAX, RETENTION_RECORDS_MAX,
};
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    ChangeStateRecord, EntryRecord, EntryStamp, JournalRecord, LogRecord, QuotesRecord, Record as _,
    RetainedRecord, TailRecord, corrupt, read, read_present,
};
use crate::reply::Reply;
use crate::view::View;
use crate::{cluster_version, keys};

/// Sets a channel's retention policy.
pub(super) fn set(
    view: &dyn View,
    channel: ChannelNumber,
    retention: Retention,
    effects: &mut Effects,
) -> Outcome<()> {
    let key = keys::log(channel);
    // `OpenChannel` precedes this record in the same outbox.
    let Some(mut log) = read::<LogRecord>(view, &key)? else {
        let text = format!("channel {channel} was given a retention here and was never opened");
        return Err(EarlyExit::refused(Code::Internal, text));
    };
    if log.retention != retention {
        log.retention = retention;
        effects.put(key, &log);
        // Write this record even for `FOREVER`: tombstones may be left, and a retention pass deletes the record after the last one.
        timers::wake(view, channel, effects)?;
    }
    Ok(())
}

/// Runs one retention pass over some channels, within the budget of one command.
pub(super) fn run_pass(
    cx: &ApplyContext<'_>,
    channels: &[ChannelNumber],
    proposed_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let mut rest = RETENTION_ENTRIES_MAX;
    let mut removed_quotes = unquote::RemovedQuotes::default();
    // Deduplicate the channels, because a command does not see its own writes.
    let channels: BTreeSet<_> = channels.iter().copied().take(RETENTION_CHANNELS_MAX).collect();
    let count = u32::try_from(channels.len()).unwrap_or(u32::MAX);
    for (channel, remaining) in channels.into_iter().zip((1..=count).rev()) {
        // Equal shares keep one channel's backlog from starving the channels after it.
        let max = if cx.level.shares_sweep_budget() {
            rest.div_ceil(remaining)
        } else {
            rest
        };
        let Some(mut log) = Log::read(cx.view, channel, proposed_ms)? else {
            continue;
        };
        let mut batch = Batch::new(cx.view, effects);
        let removed = batch.run(|_, effects| Ok(log.trim(cx.index, max, &mut removed_quotes, effects)?))?;
        rest = rest.saturating_sub(removed);
        if cx.level.schedules_retention() {
            batch.run(|view, effects| Ok(timers::reset(view, channel, proposed_ms, effects)?))?;
        }
    }
    removed_quotes.send(cx.view, effects)?;
    // Advance the shard clock, so that idempotency keys also expire on an idle shard.
    KeyTime::at(cx.view, cx.level, proposed_ms, Ts::default())?.store(effects);
    Ok(Reply::Done)
}

/// Whether a retention pass at `now_ms` would find work in a channel.
pub(crate) fn is_due(view: &dyn View, channel: ChannelNumber, now_ms: u64) -> Result<bool, ApplyError> {
    Log::read(view, channel, now_ms)?.map_or(Ok(false), |log| log.is_due())
}

/// The log of a channel that has or had a retention policy.
struct Log<'a> {
    view: &'a dyn View,
    channel: ChannelNumber,
    record: LogRecord,
    tail: TailRecord,
    timers: RetainedRecord,
    /// The leader's time, by which age is measured. The log's time is unsuitable: a clock that was briefly ahead advances it permanently.
    leader_now: Ts,
    /// The later of the leader's time and the log's last timestamp.
    now: Ts,
    /// The time by which idempotency records expire.
    key_time: KeyTime,
}

impl<'a> Log<'a> {
    fn read(view: &'a dyn View, channel: ChannelNumber, now_ms: u64) -> Result<Option<Self>, ApplyError> {
        let Some(timers) = read(view, &keys::retained(channel))? else {
            return Ok(None);
        };
        let log: LogRecord = read_present(view, &keys::log(channel))?;
        let tail: TailRecord = read_present(view, &keys::tail(channel))?;
        let now = tail.last_ts.max(Ts::from_millis(now_ms));
        Ok(Some(Self {
            view,
            channel,
            record: log,
            timers,
            leader_now: Ts::from_millis(now_ms),
            now,
            key_time: KeyTime::at(view, cluster_version::read(view)?, now_ms, now)?,
            tail,
        }))
    }

    fn has_tombstones(&self) -> bool {
        self.tail.expired.next() < self.tail.oldest
    }

    /// Whether the oldest of the `totals` entries, which has the timestamp `ts`, must be removed now.
    fn must_remove(&self, ts: Ts, totals: &RetainedTotals) -> bool {
        let entries = totals.entries + u64::from(injected_bug!("sweep_takes_one_more"));
        !self.record.retention.retains(ts, self.leader_now)
            || !self.record.retention.is_within(entries, totals.bytes)
    }

    fn is_due(&self) -> Result<bool, ApplyError> {
        if self.has_tombstones() && self.key_time.is_due(&self.tail) {
            return Ok(true);
        }
        if self.record.retention == Retention::FOREVER {
            return Ok(!self.has_tombstones());
        }
        // A thread may have had more users than one pass removes.
        let mut dry_run = Effects::at(ClusterVersion::V5);
        follow::expire(self.view, self.channel, self.tail.oldest, &mut dry_run)?;
        if !dry_run.into_changes().is_empty() {
            return Ok(true);
        }
        if self.tail.oldest > self.tail.head {
            return Ok(false);
        }
        let oldest = EntryStamp::read(self.view, &keys::entry(self.channel, self.tail.oldest))?;
        Ok(self.must_remove(oldest.ts, &RetainedTotals::of(&self.tail)))
    }

    /// Expires idempotency records and removes entries, at most `max` in total. Returns their number.
    fn trim(
        &mut self,
        index: u64,
        max: u32,
        removed_quotes: &mut unquote::RemovedQuotes,
        effects: &mut Effects,
    ) -> Result<u32, ApplyError> {
        let before = self.tail.clone();
        // Expire keys first: an entry whose key has expired needs no tombstone.
        for key in dedupe::expire(self.view, self.channel, &mut self.tail, self.key_time, max)? {
            effects.delete(key);
        }
        let expired = seqs(before.expired, self.tail.expired);
        let removed = self.remove(max.saturating_sub(expired), removed_quotes, effects)?;
        debug_assert!(
            self.tail.head == before.head && self.tail.expired >= before.expired,
            "retention appends nothing, and the expiry cursor only advances"
        );
        debug_assert!(
            expired.saturating_add(removed) <= max,
            "a retention pass exceeds its budget"
        );
        if self.record.retention == Retention::FOREVER && !self.has_tombstones() {
            effects.delete(keys::retained(self.channel));
            timers::remove(self.channel, &self.timers, effects);
        }
        if self.tail.oldest != before.oldest {
            self.tail.changed = index;
        }
        if self.tail != before {
            if self.key_time.uses_timestamps() {
                // Records have expired as of this time, so later entries must not have an earlier one. Otherwise a retry could find its
                // record gone and still pass the age check.
                debug_assert!(self.now >= self.tail.last_ts, "the time of a log decreases");
                self.tail.last_ts = self.now;
            }
            effects.put(keys::tail(self.channel), &self.tail);
        }
        if self.tail.oldest != before.oldest {
            let channel = self.channel;
            let head = self.tail.head;
            // Wakes the feeds, which report the new oldest entry.
            effects.push(Effect::Advanced { channel, head });
            if self.record.capped {
                effects.put(keys::log(channel), &self.record);
                JournalRecord::from_row(head, None).write(self.view, index, channel, effects)?;
            }
        }
        Ok(expired.saturating_add(removed))
    }

    /// Removes at most `max` entries that the policy no longer retains. Returns their number.
    fn remove(
        &mut self,
        max: u32,
        removed_quotes: &mut unquote::RemovedQuotes,
        effects: &mut Effects,
    ) -> Result<u32, ApplyError> {
        let mut removable = Vec::new();
        let mut seq = self.tail.oldest;
        let mut totals = RetainedTotals::of(&self.tail);
        let mut side_records = 0;
        while seq <= self.tail.head && removable.len() < max as usize {
            let entry: EntryRecord = read_present(self.view, &keys::entry(self.channel, seq))?;
            // At cluster version 1, stop at an entry whose key has expired but is not deleted yet. A later pass then needs no tombstone.
            let key_expired = self.key_time.uses_timestamps()
                && seq > self.tail.expired
                && self.key_time.has_expired(entry.ts, 0);
            if !self.must_remove(entry.ts, &totals) || key_expired {
                break;
            }
            if effects.level().counts_unread() {
                side_records += corrections(&entry).len() + unread_mentions::mentioned(&entry).len();
                if effects.level().follows_threads() {
                    side_records += thread_mentions::names(&entry).len();
                }
                if side_records > RETENTION_RECORDS_MAX && !removable.is_empty() {
                    break;
                }
            }
            totals.subtract(&entry, self.tail.is_exempt(seq, &entry));
            removable.push((seq, entry));
            seq = seq.next();
        }
        let until = self.remove_side_records(&removable, effects)?;
        let removed = seqs(self.tail.oldest, until);
        let mut uncounted = RemovalBuffer::of(self.view, self.channel);
        removable.retain(|(seq, _)| *seq < until);
        follow::announce_expiry(self.view, &self.record, &removable, effects)?;
        for (seq, entry) in removable {
            if effects.level().counts_unread() {
                self.tail.gone = entry.counted;
            }
            self.record.swept_index = entry.index;
            if self.tail.is_indexed(seq) {
                uncounted.purge(seq, &entry, effects)?;
            }
            self.tail.bytes = self.tail.bytes.saturating_sub(entry.size());
            self.tail.news = self
                .tail
                .news
                .saturating_sub(u64::from(self.tail.is_exempt(seq, &entry)));
            mention::delete_local_record(&self.record.info.app, &self.record.info.group, &entry, effects);
            thread::unindex(self.channel, seq, &entry, effects);
            if injected_bug!("sweep_forgets_keys") {
                let sender = entry.sender_number;
                let id = entry.client_message_id;
                effects.delete(keys::idempotency(self.channel, sender, id));
            }
            let (tombstone, quoted) = entry.into_tombstone();
            self.unregister_quote(seq, quoted.as_deref(), removed_quotes, effects)?;
            let key = keys::entry(self.channel, seq);
            if seq <= self.tail.expired {
                effects.delete(key);
            } else {
                effects.put(key, &tombstone);
            }
        }
        uncounted.store(effects);
        versions::purge(self.channel, self.tail.oldest, until, effects);
        report::expire(self.view, self.channel, self.tail.oldest, until, effects)?;
        publication::purge(self.view, self.channel, self.tail.oldest, until, effects)?;
        thread::expire(self.view, self.channel, self.tail.oldest, until, effects)?;
        debug_assert!(
            (self.tail.oldest..=seq).contains(&until),
            "the oldest entry only advances, over entries that the policy removes"
        );
        self.tail.oldest = until;
        Ok(removed)
    }

    /// Deletes the side table records of the oldest entries and queues their files, within the budget. Returns the exclusive end of
    /// the cleared range.
    fn remove_side_records(
        &self,
        oldest: &[(Seq, EntryRecord)],
        effects: &mut Effects,
    ) -> Result<Seq, ApplyError> {
        let from = self.tail.oldest;
        let Some(mut until) = oldest.last().map(|(seq, _)| seq.next()) else {
            return Ok(from);
        };
        let mut found = Vec::new();
        let mut attached = Vec::new();
        for table in keys::SIDE_TABLES {
            let (low, high) = keys::side_table(table, self.channel, from, until);
            let records = self.view.scan(&low, &high, RETENTION_RECORDS_MAX)?;
            let full = records.len() == RETENTION_RECORDS_MAX;
            for (key, value) in records {
                let seq = keys::side_table_seq(&key);
                let seq =
                    seq.ok_or_else(|| corrupt(&key, "the key does not refer to a message".to_owned()))?;
                if table == keys::CHANGE_STATE
                    && let Some(annotations) = ChangeStateRecord::decode(&key, &value)?.annotations
                    && !annotations.attachments.is_empty()
                    && let Some((_, entry)) = oldest.iter().find(|(other, _)| *other == seq)
                {
                    attached.push((seq, entry.sender_number, annotations));
                }
                found.push((seq, key));
            }
            // The scan was cut off, so its last message may have more records.
            if let Some((last, _)) = found.last().filter(|_| full) {
                until = *last;
            }
        }
        if let Some((seq, ..)) = attached.get(RETENTION_ATTACHED_MAX) {
            until = until.min(*seq);
        }
        for (seq, sender, annotations) in attached.iter().filter(|(seq, ..)| *seq < until) {
            if !report::holds_files(self.view, self.channel, *seq)? {
                let (owner, now_ms) = ((self.channel, *sender), self.leader_now.millis());
                files::release(self.view, owner, *seq, &annotations.attachments, now_ms, effects)?;
            }
        }
        let in_range = found.into_iter().filter(|(seq, _)| *seq < until);
        in_range.for_each(|(_, key)| effects.delete(key));
        Ok(until)
    }

    /// Unregisters a cross-channel quote, if this entry was the channel's last to quote that original.
    fn unregister_quote(
        &self,
        seq: Seq,
        options: Option<&StoredOptions>,
        removed_quotes: &mut unquote::RemovedQuotes,
        effects: &mut Effects,
    ) -> Result<(), ApplyError> {
        if let Some(quote) = options.and_then(StoredOptions::quote) {
            let key = keys::quotes(self.channel, quote.said.number, quote.said.position);
            if read::<QuotesRecord>(self.view, &key)?.is_some_and(|record| record.last == seq) {
                removed_quotes.push(
                    quote.shard,
                    (self.channel, quote.said.number, quote.said.position),
                );
                effects.delete(key);
            }
        }
        Ok(())
    }
}

/// The totals for retention by count and by size. `Quoted` notices do not count: otherwise a user could empty a channel that they cannot
/// even read, by changing a message that it quotes. Neither do publications and, from cluster version 5, changes, so that neither
/// reactions nor the removal of spam evict a message.
struct RetainedTotals {
    entries: u64,
    bytes: u64,
}

impl RetainedTotals {
    fn of(tail: &TailRecord) -> Self {
        let entries = tail.head.next().0.saturating_sub(tail.oldest.0);
        Self {
            entries: entries.saturating_sub(tail.news),
            bytes: tail.bytes,
        }
    }

    fn subtract(&mut self, entry: &EntryRecord, is_exempt: bool) {
        self.entries = self.entries.saturating_sub(u64::from(!is_exempt));
        self.bytes = self.bytes.saturating_sub(entry.size());
    }
}

/// The length of `from..to`, which is small within one pass.
fn seqs(from: Seq, to: Seq) -> u32 {
    u32::try_from(to.0.saturating_sub(from.0)).unwrap_or(u32::MAX)
}

impl EntryRecord {
    /// Splits the entry into its tombstone, which stays until its idempotency record expires, and its options.
    fn into_tombstone(self) -> (Self, Option<Box<StoredOptions>>) {
        let tombstone = Self {
            qualities: None,
            body: Bytes::new(),
            ..self
        };
        (tombstone, self.qualities)
    }
}
