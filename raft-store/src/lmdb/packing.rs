//! Bulk inserts with a high B-tree fill factor.
//!
//! LMDB splits a full page in the middle unless the new key is its last. The state of all shards is one tree, so ascending keys
//! nearly always have a successor, and leave a trail of half-empty pages. There are two remedies:
//!
//! * Before a long series of numbered keys, such as a channel's new entries, their successors are taken off the page, and put back
//!   afterwards. The series then fills its pages completely.
//! * Any other long run of small records is inserted in two passes: five of every nine records create the half-empty pages, and the
//!   other four fill them to 90 %.

use std::ops::Bound;

use heed::RwTxn;

use super::{Db, Tables};
use crate::store::sizes::StateSizes;
use crate::store::{Op, Table};

/// The smallest size of a page. Pages are aligned to it in LMDB's map.
const PAGE_BYTES: usize = 4_096;

/// The shortest series for which successors are moved.
const SERIES_BYTES_MIN: usize = 2 * PAGE_BYTES;

/// The largest key and value that are packed. A page holds too few larger ones to be filled without another split.
const RECORD_BYTES_MAX: usize = 192;

/// The shortest run that is packed: a few pages.
const RUN_RECORDS_MIN: usize = 128;

/// Applies changes, with the same result as in their order.
pub(super) fn apply(
    tables: &Tables,
    txn: &mut RwTxn<'_>,
    sizes: &mut StateSizes,
    ops: &[&Op],
) -> heed::Result<()> {
    let (mut done, mut end) = (0, 0);
    for series in ops.chunk_by(|one, next| continues_series(one, next)) {
        let start = end;
        end += series.len();
        let is_long = || series.iter().map(|op| op.bytes()).sum::<usize>() >= SERIES_BYTES_MIN;
        if let [Op::Put { key: first, .. }, .., Op::Put { key: last, .. }] = series
            && is_long()
        {
            tables.apply(txn, sizes, &mut packed(&ops[done..start]).map(Into::into))?;
            let successors = successors(&tables.state, txn, first, last)?;
            successors
                .iter()
                .try_for_each(|(key, _)| tables.state.delete(txn, key).map(drop))?;
            tables.apply(txn, sizes, &mut series.iter().copied().map(Into::into))?;
            successors
                .iter()
                .try_for_each(|(key, value)| tables.state.put(txn, key, value))?;
            done = end;
        }
    }
    tables.apply(txn, sizes, &mut packed(&ops[done..]).map(Into::into))
}

/// Whether both put state records whose keys differ only in their last number, and ascend.
fn continues_series(one: &Op, next: &Op) -> bool {
    let (
        Op::Put {
            table: Table::State,
            key: one,
            ..
        },
        Op::Put {
            table: Table::State,
            key: next,
            ..
        },
    ) = (one, next)
    else {
        return false;
    };
    let prefix = one.len().saturating_sub(size_of::<u64>());
    one.len() == next.len() && one[..prefix] == next[..prefix] && one < next
}

/// The records after `last` that share a page with the predecessor of `first`. A record's address tells its page, unless this
/// transaction has changed that. An error there costs only space.
fn successors(
    state: &Db,
    txn: &RwTxn<'_>,
    first: &[u8],
    last: &[u8],
) -> heed::Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let page_of = |key: &[u8]| key.as_ptr().addr() / PAGE_BYTES;
    let mut page = state.get_lower_than(txn, first)?.map(|(key, _)| page_of(key));
    let mut found = Vec::new();
    for record in state.range(txn, &(Bound::Excluded(last), Bound::Unbounded))? {
        let (key, value) = record?;
        // A large value is on pages of its own, and not worth a copy.
        if *page.get_or_insert(page_of(key)) != page_of(key) || value.len() > PAGE_BYTES / 2 {
            break;
        }
        found.push((key.to_vec(), value.to_vec()));
    }
    Ok(found)
}

/// The order of the two passes. Only puts of distinct keys trade places.
fn packed<'a>(ops: &'a [&'a Op]) -> impl Iterator<Item = &'a Op> {
    let runs = ops.chunk_by(|one, next| continues_run(one, next));
    runs.flat_map(|run| {
        let pass = move |is_second: bool| {
            let is_deferred = move |index: usize| run.len() >= RUN_RECORDS_MIN && index % 9 % 2 == 1;
            let indexes = (0..run.len()).filter(move |index| is_deferred(*index) == is_second);
            indexes.map(move |index| run[index])
        };
        pass(false).chain(pass(true))
    })
}

fn continues_run(one: &Op, next: &Op) -> bool {
    small_put(one)
        .zip(small_put(next))
        .is_some_and(|(one, next)| one < next)
}

fn small_put(op: &Op) -> Option<&[u8]> {
    match op {
        Op::Put { key, value, .. } if key.len() + value.len() <= RECORD_BYTES_MAX => Some(key),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::store::{Batch, Table};

    #[test]
    fn the_changes_of_each_key_keep_their_order() {
        let key = |number: u16| Bytes::copy_from_slice(&number.to_be_bytes());
        let mut batch = Batch::new();
        for (round, numbers) in (0..).zip([0..299, 298..600, 100..400, 400..700]) {
            for number in numbers {
                batch.put(Table::State, key(number), key(round));
            }
            if round == 2 {
                batch.delete(Table::State, key(101));
                batch.delete_range(Table::State, key(300), key(500));
            }
        }
        let ops = Vec::from_iter(batch.ops());
        assert!(packed(&ops).ne(batch.ops()));
        for changed in (0..700).map(key) {
            let modifies = |op: &&Op| match op {
                Op::Put { key, .. } | Op::Delete { key, .. } => *key == changed,
                Op::DeleteRange { from, to, .. } => (from..to).contains(&&changed),
            };
            let original = batch.ops().iter().filter(modifies);
            assert!(packed(&ops).filter(modifies).eq(original), "{changed:?}");
        }
    }
}
