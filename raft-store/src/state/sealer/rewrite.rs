//! The merge of one sealing step: old unsealed records and tombstones, and the blocks around them, become new blocks.
//!
//! A block owns the keys after its predecessor up to its own last key, and the last block of a table also owns the rest of it.

use std::collections::{BTreeSet, VecDeque};
use std::io;

use bytes::Bytes;
use throng_planted::injected_bug;
use throng_state::sealing;

use crate::store::block::{Block, BlockBuilder};
use crate::store::keys::successor;
use crate::store::sealed::{ReadError, StateReads, Unsealed};
use crate::store::segments::{Descriptor, SegmentWriter};
use crate::store::{Limit, StoreFailure};

/// A block is rewritten for additions that are this fraction of its size, which bounds the write amplification.
const GROWTH_DIVISOR: usize = 16;

/// It is also rewritten for an entry of this multiple of the sealing age, so that quiet chats are sealed in the end.
const PATIENCE_FACTOR: u64 = 10;

/// Blocks of index records are smaller by this factor, because a send may have to read one.
const INDEX_BLOCK_DIVISOR: usize = 3;

/// The longest list of superseded segments. Further ones are marked for a purge instead.
const SUPERSEDED_MAX: usize = 8;

/// The unsealed records of one scan. It is short, because the young entries of a channel are skipped.
const PAGE: Limit = Limit {
    records: 64,
    bytes: usize::MAX,
};

/// The length of the prefix that the entries of a channel share.
const CHANNEL_PREFIX: usize = 9;

/// Ascending ranges of keys, each within one table.
pub(super) type Ranges = VecDeque<(Bytes, Bytes)>;

/// The changes of one step.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub segment: SegmentWriter,
    /// The blocks that leave the index.
    pub replaced: Vec<Descriptor>,
    /// The unsealed records and tombstones that are no longer needed.
    pub merged: Vec<Bytes>,
    /// The segments that may now have removed records.
    pub marks: BTreeSet<u64>,
    pub sealed_records: u64,
    pub changed_records: u64,
    /// The bytes of unsealed records and of blocks that were read.
    pub unsealed_bytes: usize,
    pub block_bytes: usize,
}

/// The parameters of a merge.
#[derive(Debug, Clone, Copy)]
pub(super) struct Policy {
    pub now_ms: u64,
    pub age_ms: u64,
    pub block_bytes: usize,
    /// The bytes to read before the step ends.
    pub budget: usize,
    /// False if the disk has room only for removals.
    pub may_grow: bool,
}

impl Policy {
    pub fn is_old_entry(&self, key: &[u8], value: &[u8]) -> bool {
        self.has_age(key, value, self.age_ms)
    }

    fn has_age(&self, key: &[u8], value: &[u8], age_ms: u64) -> bool {
        sealing::entry_ms(key, value).is_some_and(|ms| ms.saturating_add(age_ms) <= self.now_ms)
    }
}

/// Plans the sealing of ranges until the budget is spent, and leaves the rest in `ranges`.
pub(super) fn plan(state: &StateReads<'_>, policy: Policy, ranges: &mut Ranges) -> Result<Plan, ReadError> {
    let mut merge = Merge {
        state,
        policy,
        plan: Plan::default(),
    };
    // No block may be rewritten twice, so a range continues after the block that the previous one has ended in.
    let mut cursor = Bytes::new();
    while let Some((from, to)) = ranges.front_mut() {
        cursor = cursor.max(from.clone());
        if cursor < *to && merge.is_full() {
            *from = cursor;
            break;
        }
        match state
            .scan_unsealed((&cursor, to), Limit::records(1), false)?
            .pop()
        {
            Some(first) => cursor = merge.seal_from(first, to)?,
            None => drop(ranges.pop_front()),
        }
    }
    Ok(merge.plan)
}

struct Merge<'a> {
    state: &'a StateReads<'a>,
    policy: Policy,
    plan: Plan,
}

impl Merge<'_> {
    fn is_full(&self) -> bool {
        self.plan.unsealed_bytes + self.plan.block_bytes >= self.policy.budget
    }

    /// Handles the keys from `key` on that one block owns. Returns the key after them, or after the last one within the budget.
    fn seal_from(&mut self, (key, value): Unsealed, to: &Bytes) -> Result<Bytes, ReadError> {
        let table = key[0];
        let in_table = |block: &Descriptor| block.summary.first.first() == Some(&table);
        let mut end = Bytes::copy_from_slice(&[table + 1]);
        let owner = match self.state.block_from(&key)?.filter(in_table) {
            Some(block) => {
                let after = successor(&block.summary.last);
                if self.state.block_from(&after)?.is_some_and(|next| in_table(&next)) {
                    end = after;
                }
                Some(block)
            }
            None => self.state.block_before(&[table], &key)?,
        };
        if value.is_none() && *to < end {
            // The deletion of a young record does not need a look at the rest, which may be all unsealed records of the table.
            let (records, cursor) = self.collect(owner.as_ref(), key.clone(), to.clone())?;
            let is_covered = |key: &[u8]| owner.as_ref().is_some_and(|owner| owner.summary.covers(key));
            if records
                .iter()
                .all(|(key, value)| value.is_none() && !is_covered(key))
            {
                self.plan.merged.extend(records.into_iter().map(|(key, _)| key));
                return Ok(cursor);
            }
        }
        let (mut records, cursor) = self.collect(owner.as_ref(), key, end)?;
        if self.is_due(owner.as_ref(), &records) {
            self.rewrite(owner, &records)?;
        } else {
            // These tombstones hide nothing.
            records.retain(|(_, value)| value.is_none());
        }
        self.plan.merged.extend(records.into_iter().map(|(key, _)| key));
        Ok(cursor)
    }

    /// The tombstones, the records that make `owner` stale and the old ones, and the key at which the search has ended.
    fn collect(
        &mut self,
        owner: Option<&Descriptor>,
        mut cursor: Bytes,
        end: Bytes,
    ) -> Result<(Vec<Unsealed>, Bytes), ReadError> {
        let mut records = Vec::new();
        loop {
            let page = self.state.scan_unsealed((&cursor, &end), PAGE, false)?;
            let is_last = page.len() < PAGE.records;
            for (key, value) in page {
                self.plan.unsealed_bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
                if key < cursor {
                    continue;
                }
                cursor = successor(&key);
                let is_stale = owner.is_some_and(|owner| owner.summary.is_stale_by(&key, value.as_deref()));
                if is_stale
                    || value
                        .as_ref()
                        .map_or(Ok(true), |value| self.is_old(&key, value))?
                {
                    records.push((key, value));
                } else if sealing::entry_position(&key).is_some() {
                    // The later entries of the channel are young too. They matter only if the age was raised after they were sealed.
                    let next_channel = Bytes::from([&key[..CHANNEL_PREFIX], &[u8::MAX; 9]].concat());
                    if owner.is_none_or(|owner| owner.summary.nearest(&key, &next_channel, false).is_none()) {
                        cursor = next_channel;
                    }
                }
            }
            if is_last || cursor >= end {
                return Ok((records, end));
            }
            if self.is_full() {
                return Ok((records, cursor));
            }
        }
    }

    fn is_old(&self, key: &[u8], value: &[u8]) -> Result<bool, ReadError> {
        let Some(anchor) = sealing::anchor(key) else {
            return Ok(self.policy.is_old_entry(key, value));
        };
        // An entry that is not among the unsealed records is sealed or deleted.
        let entry = self.state.get_unsealed(&anchor)?.flatten();
        Ok(entry.is_none_or(|entry| self.policy.is_old_entry(&anchor, &entry)))
    }

    fn is_due(&self, owner: Option<&Descriptor>, records: &[Unsealed]) -> bool {
        let is_stale = |(key, value): &Unsealed| {
            owner.is_some_and(|owner| owner.summary.is_stale_by(key, value.as_deref()))
        };
        let added = || {
            records
                .iter()
                .filter_map(|(key, value)| Some((key, value.as_ref()?)))
        };
        let bytes: usize = added().map(|(key, value)| key.len() + value.len()).sum();
        let has_grown = bytes > owner.map_or(0, |owner| owner.summary.bytes as usize / GROWTH_DIVISOR);
        let patience_ms = self.policy.age_ms.saturating_mul(PATIENCE_FACTOR);
        records.iter().any(is_stale)
            || self.policy.may_grow
                && (has_grown || added().any(|(key, value)| self.policy.has_age(key, value, patience_ms)))
    }

    /// Replaces `owner` by the blocks of its records merged with `records`.
    fn rewrite(&mut self, owner: Option<Descriptor>, records: &[Unsealed]) -> Result<(), ReadError> {
        let old = owner.as_ref().map(|owner| self.state.block(owner)).transpose()?;
        let mut old = old.iter().flat_map(Block::records).peekable();
        let mut builder = BlockBuilder::new(match sealing::entry_position(&records[0].0) {
            Some(_) => self.policy.block_bytes,
            None => self.policy.block_bytes / INDEX_BLOCK_DIVISOR,
        });
        let (mut blocks, mut changed) = (Vec::new(), 0);
        for (key, value) in records {
            while let Some((key, value)) = old.next_if(|(sealed, _)| *sealed < &key[..]) {
                blocks.extend(builder.push(key, value));
            }
            let sealed = old
                .next_if(|(sealed, _)| *sealed == &key[..])
                .map(|(_, value)| value);
            match sealed {
                Some(sealed) => changed += u64::from(Some(sealed) != value.as_deref()),
                None => self.plan.sealed_records += u64::from(value.is_some()),
            }
            if let Some(value) = value
                .as_deref()
                .or(sealed.filter(|_| injected_bug!("sealed_delete_lost")))
            {
                blocks.extend(builder.push(key, value));
            }
        }
        old.for_each(|(key, value)| blocks.extend(builder.push(key, value)));
        blocks.extend(builder.finish());

        let mut superseded = Vec::new();
        if let Some(owner) = owner {
            superseded = [&owner.superseded[..], &[owner.location.segment]].concat();
            let marked = if changed > 0 {
                superseded.len()
            } else {
                superseded.len().saturating_sub(SUPERSEDED_MAX)
            };
            self.plan.marks.extend(superseded.drain(..marked));
            self.plan.block_bytes += owner.summary.bytes as usize;
            self.plan.replaced.push(owner);
        }
        self.plan.changed_records += changed;
        for block in blocks {
            let frame = block.compress().map_err(|error| io_failure(&error))?;
            self.plan
                .segment
                .push(block.summary(), &frame, superseded.clone());
        }
        Ok(())
    }
}

/// Converts an error that says nothing of the stored data.
pub(super) fn io_failure(error: &io::Error) -> ReadError {
    StoreFailure::new(crate::store::FailureKind::Io, error.to_string()).into()
}
