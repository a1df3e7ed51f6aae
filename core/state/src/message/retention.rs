//! Retention: removes a channel's expired entries, oldest first.
//!
//! Only retention passes (sweeps) remove entries. The shard's leader proposes one when it finds work. The
//! command carries the leader's time and everything else is decided here, so a repeated or late pass is
//! harmless. If appends removed entries, a leader with a fast clock would delete live data with its first
//! append.
//!
//! Removing a message also removes its changes, its expansion and the records of channels that quote it. Its
//! idempotency key must outlive it, because retries are recognised for the whole window however short the
//! retention. An entry with a valid idempotency record therefore leaves a tombstone (*stub*) below the oldest
//! entry, with sender, key and time but no content. Expiry removes both together ([`dedupe::expire`]).

use std::collections::BTreeSet;

use bytes::Bytes;
use throng_planted::planted;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Seq, Ts};
use throng_protocol::model::{KeptQualities, Retention};

use super::At;
use super::lived::KeyTime;
use super::unread::{Removed, exceptions};
use super::{dedupe, mention, mentioning, unquote, versions};
use crate::effect::Effects;
use crate::limits::{SWEPT_CHANNELS_MAX, SWEPT_ENTRIES_MAX, SWEPT_RECORDS_MAX};
use crate::outcome::{Outcome, Stop};
use crate::record::{
    EntryRecord, EntryStamp, JournalRecord, LogRecord, QuotesRecord, RetainedRecord, TailRecord, corrupt,
    read, read_present,
};
use crate::{ApplyError, Effect, Reply, View, keys, level};

/// Says how long the entries of a channel are kept.
pub(super) fn set(
    view: &dyn View,
    channel: ChannelNumber,
    retention: Retention,
    effects: &mut Effects,
) -> Outcome<()> {
    let key = keys::log(channel);
    // The order to open it stands before in the same outbox.
    let Some(mut log) = read::<LogRecord>(view, &key)? else {
        let text = format!("channel {channel} was given a retention here and was never opened");
        return Err(Stop::refused(Code::Internal, text));
    };
    if log.retention != retention {
        log.retention = retention;
        effects.put(key, &log);
        // It stays when everything is to be kept again: a sweep removes it after the last stub.
        effects.put(keys::retained(channel), &RetainedRecord {});
    }
    Ok(())
}

/// Removes what channels keep no longer, as much as fits into one command.
pub(super) fn sweep(
    at: &At<'_>,
    channels: &[ChannelNumber],
    proposed_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let mut left = SWEPT_ENTRIES_MAX;
    let mut unquoted = unquote::Gone::default();
    // Each once: what a command does is not seen by itself.
    let channels: BTreeSet<_> = channels.iter().copied().take(SWEPT_CHANNELS_MAX).collect();
    for channel in channels {
        if let Some(mut log) = Log::read(at.view, channel, proposed_ms)? {
            left = left.saturating_sub(log.sweep(at.index, left, &mut unquoted, effects)?);
        }
    }
    unquoted.tell(at.view, effects)?;
    // Also where nobody writes, keys grow old.
    KeyTime::at(at.view, at.level, proposed_ms, Ts::default())?.store(effects);
    Ok(Reply::Done)
}

/// Whether a sweep of a channel has something to do at a time.
pub(crate) fn is_due(view: &dyn View, channel: ChannelNumber, now_ms: u64) -> Result<bool, ApplyError> {
    Log::read(view, channel, now_ms)?.map_or(Ok(false), |log| log.is_due())
}

/// The log of a channel that has a retention, or had one.
struct Log<'a> {
    view: &'a dyn View,
    channel: ChannelNumber,
    record: LogRecord,
    tail: TailRecord,
    /// The leader's time. Age is judged by it and not by the log's, which a clock that was ahead for a moment has moved
    /// for good.
    at: Ts,
    /// The time of the log, never earlier than what it has seen.
    now: Ts,
    /// That by which idempotency records expire.
    keys: KeyTime,
}

impl<'a> Log<'a> {
    fn read(view: &'a dyn View, channel: ChannelNumber, now_ms: u64) -> Result<Option<Self>, ApplyError> {
        if read::<RetainedRecord>(view, &keys::retained(channel))?.is_none() {
            return Ok(None);
        }
        let log: LogRecord = read_present(view, &keys::log(channel))?;
        let tail: TailRecord = read_present(view, &keys::tail(channel))?;
        let now = tail.last_ts.max(Ts::from_millis(now_ms));
        Ok(Some(Self {
            view,
            channel,
            record: log,
            at: Ts::from_millis(now_ms),
            now,
            keys: KeyTime::at(view, level::read(view)?, now_ms, now)?,
            tail,
        }))
    }

    fn has_stubs(&self) -> bool {
        self.tail.expired.next() < self.tail.oldest
    }

    /// What is kept now.
    fn kept(&self) -> Kept {
        let entries = self.tail.head.next().0.saturating_sub(self.tail.oldest.0);
        Kept {
            entries: entries.saturating_sub(self.tail.news),
            bytes: self.tail.bytes,
        }
    }

    /// Whether the oldest of the entries that are `kept` is to go now.
    fn goes(&self, ts: Ts, kept: &Kept) -> bool {
        let entries = kept.entries + u64::from(planted!("sweep_takes_one_more"));
        !self.record.retention.keeps(ts, self.at) || !self.record.retention.holds(entries, kept.bytes)
    }

    fn is_due(&self) -> Result<bool, ApplyError> {
        if self.has_stubs() && self.keys.is_due(&self.tail) {
            return Ok(true);
        }
        if self.record.retention == Retention::FOREVER {
            return Ok(!self.has_stubs());
        }
        if self.tail.oldest > self.tail.head {
            return Ok(false);
        }
        let oldest = EntryStamp::read(self.view, &keys::entry(self.channel, self.tail.oldest))?;
        Ok(self.goes(oldest.ts, &self.kept()))
    }

    /// Removes what is due, of at most so many entries; returns of how many.
    fn sweep(
        &mut self,
        index: u64,
        most: u32,
        unquoted: &mut unquote::Gone,
        effects: &mut Effects,
    ) -> Result<u32, ApplyError> {
        let before = self.tail.clone();
        // Expiry first: what it has passed leaves no stub.
        for gone in dedupe::expire(self.view, self.channel, &mut self.tail, self.keys, most)? {
            effects.delete(gone);
        }
        let expired = seqs(before.expired, self.tail.expired);
        let removed = self.remove(most.saturating_sub(expired), unquoted, effects)?;
        if self.record.retention == Retention::FOREVER && !self.has_stubs() {
            effects.delete(keys::retained(self.channel));
        }
        if self.tail.oldest != before.oldest {
            self.tail.changed = index;
        }
        if self.tail != before {
            if self.keys.is_by_stamps() {
                // Records have expired by this time: no later entry may be of an earlier one, or a retry could find its
                // record gone and not be too old.
                self.tail.last_ts = self.now;
            }
            effects.put(keys::tail(self.channel), &self.tail);
        }
        if self.tail.oldest != before.oldest {
            let (channel, head) = (self.channel, self.tail.head);
            // Feeds tell what is kept.
            effects.push(Effect::Advanced { channel, head });
            if self.record.capped {
                effects.put(keys::log(channel), &self.record);
                JournalRecord::of_row(head, None).write(self.view, index, channel, effects)?;
            }
        }
        Ok(expired.saturating_add(removed))
    }

    /// Removes entries that are kept no longer; returns how many.
    fn remove(
        &mut self,
        most: u32,
        unquoted: &mut unquote::Gone,
        effects: &mut Effects,
    ) -> Result<u32, ApplyError> {
        let mut going = Vec::new();
        let (mut seq, mut kept, mut beside) = (self.tail.oldest, self.kept(), 0);
        while seq <= self.tail.head && going.len() < most as usize {
            let entry: EntryRecord = read_present(self.view, &keys::entry(self.channel, seq))?;
            // One that expiry is about to pass waits for it, and leaves no stub.
            let passed_soon =
                self.keys.is_by_stamps() && seq > self.tail.expired && self.keys.has_passed(entry.ts, 0);
            if !self.goes(entry.ts, &kept) || passed_soon {
                break;
            }
            if effects.level().counts_unread() {
                beside += exceptions(&entry).len() + mentioning::mentioned(&entry).len();
                if beside > SWEPT_RECORDS_MAX && !going.is_empty() {
                    break;
                }
            }
            kept.without(&entry);
            going.push((seq, entry));
            seq = seq.next();
        }
        let until = self.remove_around(self.tail.oldest, seq, effects)?;
        let removed = seqs(self.tail.oldest, until);
        let mut uncounted = Removed::of(self.view, self.channel);
        for (seq, entry) in going.into_iter().take_while(|(seq, _)| *seq < until) {
            if effects.level().counts_unread() {
                self.tail.gone = entry.counted;
            }
            self.record.swept_index = entry.index;
            if self.tail.tallies(seq) {
                uncounted.forget(seq, &entry, effects)?;
            }
            self.tail.bytes = self.tail.bytes.saturating_sub(entry.size());
            self.tail.news = self.tail.news.saturating_sub(u64::from(entry.is_news()));
            mention::forget_swept(&self.record.info.app, &self.record.info.group, &entry, effects);
            if planted!("sweep_forgets_keys") {
                let (sender, id) = (entry.sender_number, entry.client_message_id);
                effects.delete(keys::sent(self.channel, sender, id));
            }
            let (stub, quoted) = entry.into_stub();
            self.forget_quote(seq, quoted.as_deref(), unquoted, effects)?;
            let key = keys::entry(self.channel, seq);
            if seq <= self.tail.expired {
                effects.delete(key);
            } else {
                effects.put(key, &stub);
            }
        }
        uncounted.store(effects);
        versions::forget(self.channel, self.tail.oldest, until, effects);
        self.tail.oldest = until;
        Ok(removed)
    }

    /// Removes what stands beside the messages `from..to`, as much as fits; returns up to where it did.
    fn remove_around(&self, from: Seq, to: Seq, effects: &mut Effects) -> Result<Seq, ApplyError> {
        if from >= to {
            return Ok(to);
        }
        let mut until = to;
        let mut found = Vec::new();
        for table in keys::BESIDE_MESSAGES {
            let (low, high) = keys::beside(table, self.channel, from, until);
            let records = self.view.scan(&low, &high, SWEPT_RECORDS_MAX)?;
            let full = records.len() == SWEPT_RECORDS_MAX;
            for (key, _) in records {
                let seq = keys::beside_seq(&key);
                let seq =
                    seq.ok_or_else(|| corrupt(&key, "the key does not refer to a message".to_owned()))?;
                found.push((seq, key));
            }
            // Of the last message there may be more.
            if let Some((last, _)) = found.last().filter(|_| full) {
                until = *last;
            }
        }
        let within = found.into_iter().filter(|(seq, _)| *seq < until);
        within.for_each(|(_, key)| effects.delete(key));
        Ok(until)
    }

    /// Forgets that the channel quotes a message of another one, if this entry was the last to do so.
    fn forget_quote(
        &self,
        seq: Seq,
        qualities: Option<&KeptQualities>,
        unquoted: &mut unquote::Gone,
        effects: &mut Effects,
    ) -> Result<(), ApplyError> {
        if let Some(quote) = qualities.and_then(KeptQualities::quote) {
            let key = keys::quotes(self.channel, quote.said.number, quote.said.position);
            if read::<QuotesRecord>(self.view, &key)?.is_some_and(|record| record.last == seq) {
                unquoted.push(
                    quote.shard,
                    (self.channel, quote.said.number, quote.said.position),
                );
                effects.delete(key);
            }
        }
        Ok(())
    }
}

/// What of a log its retention by number and by size counts. News of messages that the channel quotes do not count as
/// entries: whoever makes them could empty a channel that they may not even read.
struct Kept {
    entries: u64,
    bytes: u64,
}

impl Kept {
    fn without(&mut self, entry: &EntryRecord) {
        self.entries = self.entries.saturating_sub(u64::from(!entry.is_news()));
        self.bytes = self.bytes.saturating_sub(entry.size());
    }
}

/// How many entries `from..to` are; a sweep passes few.
fn seqs(from: Seq, to: Seq) -> u32 {
    u32::try_from(to.0.saturating_sub(from.0)).unwrap_or(u32::MAX)
}

impl EntryRecord {
    /// What is left of it until its idempotency record expires, and what it was beside its body.
    fn into_stub(self) -> (Self, Option<Box<KeptQualities>>) {
        let stub = Self {
            qualities: None,
            body: Bytes::new(),
            ..self
        };
        (stub, self.qualities)
    }
}
