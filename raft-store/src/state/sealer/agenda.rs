//! The key ranges that the sealer has to visit: those in which flushes have deleted records or written old entries, and a periodic
//! sweep of all unsealed records, which finds those that have aged and whatever was pending before a restart.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use throng_state::sealing;
use tokio::time::Instant;

use super::rewrite::{Plan, Policy, Ranges};
use crate::state::overlay::Records;
use crate::store::keys::successor;

/// The ranges that wait for a visit at most. A sweep takes the place of further ones.
const HINTS_MAX: usize = 65_536;

/// The time between two sweeps is an eighth of the sealing age, within these bounds.
const SWEEP_INTERVALS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(3_600));

/// The old records after which a sweep starts early, as in an import. Ordinary edits take long to reach it.
const EARLY_SWEEP_RECORDS: usize = 4_096;

/// Early sweeps read at most this many bytes per second on average, so that they take little of an import's CPU time.
const EARLY_SWEEP_BYTES_PER_SECOND: u64 = 4 * 1024 * 1024;

#[derive(Debug, Default)]
pub(super) struct Agenda {
    /// The first and the last key to visit, by the key without its last number.
    hints: BTreeMap<Bytes, (Bytes, Bytes)>,
    hinted_bytes: usize,
    /// The hints that are being visited.
    visiting: Ranges,
    visiting_bytes: usize,
    sweep: Ranges,
    /// The bytes that the current or the last sweep has read, and the records that it has sealed.
    swept_bytes: u64,
    swept_records: u64,
    /// The end of the last sweep; `None` makes the next one due.
    swept_at: Option<Instant>,
    /// Whether the sweep is the first one, or was requested. Only those may find more than the history of one interval.
    may_find_backlog: bool,
    /// An estimate of the old index records since the last sweep. Only a sweep seals those, because they are scattered.
    unswept_records: usize,
    /// Whether the last step was one of the sweep. The two kinds take turns.
    is_sweeping: bool,
}

impl Agenda {
    /// Notes the work that a durable flush has caused.
    pub fn add(&mut self, records: &Records, policy: &Policy) {
        let mut has_young_entries = false;
        let mut index_records = 0;
        for table in sealing::TABLES {
            for (key, value) in records.range(&[table], &[table + 1]) {
                match value {
                    Some(_) if table != sealing::ENTRIES => index_records += 1,
                    Some(value) if !policy.is_old_entry(key, value) => has_young_entries = true,
                    _ => {
                        self.unswept_records += usize::from(value.is_some());
                        self.hint(key, value.map_or(0, <[u8]>::len));
                    }
                }
            }
        }
        // A backfill indexes old entries.
        if !has_young_entries {
            self.unswept_records += index_records;
        }
    }

    fn hint(&mut self, key: &[u8], value_bytes: usize) {
        self.hinted_bytes += key.len() + value_bytes;
        let key = Bytes::copy_from_slice(key);
        let prefix = key.slice(..key.len().saturating_sub(size_of::<u64>()).max(1));
        let is_full = self.hints.len() >= HINTS_MAX;
        match self.hints.get_mut(&prefix) {
            Some((first, _)) if key < *first => *first = key,
            Some((_, last)) if key > *last => *last = key,
            Some(_) => {}
            None if is_full => self.unswept_records += EARLY_SWEEP_RECORDS,
            None => drop(self.hints.insert(prefix, (key.clone(), key))),
        }
    }

    fn wants_sweep(&self) -> bool {
        self.unswept_records >= EARLY_SWEEP_RECORDS
    }

    /// Makes a sweep due now.
    pub fn request_sweep(&mut self) {
        self.swept_at = None;
    }

    /// Starts a sweep if one is due, and returns whether it did.
    pub fn start_sweep(&mut self, age: Duration) -> bool {
        let (shortest, longest) = SWEEP_INTERVALS;
        let mut interval = (age / 8).min(longest);
        if self.wants_sweep() {
            interval = interval.min(Duration::from_secs(
                self.swept_bytes / EARLY_SWEEP_BYTES_PER_SECOND,
            ));
        }
        if !self.sweep.is_empty()
            || self
                .swept_at
                .is_some_and(|at| at.elapsed() < interval.max(shortest))
        {
            return false;
        }
        let range = |table: u8| {
            (
                Bytes::copy_from_slice(&[table]),
                Bytes::copy_from_slice(&[table + 1]),
            )
        };
        self.sweep = sealing::TABLES.map(range).into();
        (self.swept_bytes, self.swept_records, self.unswept_records) = (0, 0, 0);
        self.may_find_backlog = self.swept_at.is_none();
        true
    }

    /// Takes the ranges of the next step, if there are any. The rest must be [returned](Self::finish).
    pub fn take(&mut self) -> Option<Ranges> {
        if self.visiting.is_empty() {
            let hints = std::mem::take(&mut self.hints).into_values();
            self.visiting = hints.map(|(first, last)| (first, successor(&last))).collect();
            self.visiting_bytes = std::mem::take(&mut self.hinted_bytes);
        }
        self.is_sweeping = !self.sweep.is_empty() && (self.visiting.is_empty() || !self.is_sweeping);
        let ranges = if self.is_sweeping {
            &mut self.sweep
        } else {
            &mut self.visiting
        };
        Some(std::mem::take(ranges)).filter(|ranges| !ranges.is_empty())
    }

    pub fn finish(&mut self, rest: Ranges, plan: &Plan) {
        if self.is_sweeping {
            self.swept_bytes += plan.unsealed_bytes as u64;
            self.swept_records += plan.sealed_records;
            self.swept_at = Some(Instant::now());
            self.sweep = rest;
        } else {
            self.visiting_bytes = if rest.is_empty() {
                0
            } else {
                self.visiting_bytes.saturating_sub(plan.unsealed_bytes)
            };
            self.visiting = rest;
        }
    }

    /// Whether a step has ranges to visit now.
    pub fn has_ranges(&self) -> bool {
        !(self.hints.is_empty() && self.visiting.is_empty() && self.sweep.is_empty())
    }

    pub fn is_settled(&self) -> bool {
        !self.has_ranges() && !self.wants_sweep() && self.swept_at.is_some()
    }

    /// The bytes of the hinted records.
    pub fn backlog_bytes(&self) -> usize {
        self.hinted_bytes + self.visiting_bytes
    }

    /// Whether a sweep that may have much to seal is due or running.
    pub fn may_have_backlog(&self) -> bool {
        self.swept_at.is_none() || self.may_find_backlog && !self.sweep.is_empty()
    }

    /// The progress in percent of that sweep, given the bytes that are still unsealed; `None` until it has sealed something.
    pub fn progress(&self, unsealed_bytes: u64) -> Option<u8> {
        let percent = self.swept_bytes * 100 / (self.swept_bytes + unsealed_bytes).max(1);
        (!self.sweep.is_empty() && self.swept_records > 0).then_some(percent.clamp(1, 99) as u8)
    }
}
