//! Binary search of a channel's entries by Raft log index or by timestamp. Neither decreases with the
//! seq, and the search reads no bodies.

use throng_protocol::ids::{ChannelNumber, Seq};

use crate::error::ApplyError;
use crate::keys;
use crate::record::EntryStamp;
use crate::view::View;

/// The last seq in `low..=high` for which `predicate` is true. The predicate must be true for a prefix of the range and false for the rest.
/// `low` is assumed to hold and is never read, so it may precede the oldest entry.
pub(crate) fn partition_point(
    view: &dyn View,
    channel: ChannelNumber,
    low: Seq,
    high: Seq,
    predicate: impl Fn(&EntryStamp) -> bool,
) -> Result<Seq, ApplyError> {
    let holds = |seq| {
        Ok(predicate(&EntryStamp::read(
            view,
            &keys::entry(channel, Seq(seq)),
        )?))
    };
    bisect(low.0, high.0, holds).map(Seq)
}

/// Splits a range at its multiple of the largest power of two. The middle would move with every new entry, and so each repetition of a
/// search would decompress other sealed blocks.
fn bisect(
    mut low: u64,
    mut high: u64,
    mut holds: impl FnMut(u64) -> Result<bool, ApplyError>,
) -> Result<u64, ApplyError> {
    while low < high {
        let pivot = high & (u64::MAX << (low ^ high).ilog2());
        if holds(pivot)? {
            low = pivot;
        } else {
            high = pivot - 1;
        }
    }
    Ok(low)
}

/// For each of the ascending log indexes, the last entry in `low + 1..=high` that was applied before it, or else `low`. Each result narrows
/// the search for its neighbours, so many indexes in a short log cost few reads.
pub(crate) fn seqs_at_indexes(
    view: &dyn View,
    channel: ChannelNumber,
    low: Seq,
    high: Seq,
    indexes: &[u64],
) -> Result<Vec<Seq>, ApplyError> {
    let Some(middle) = indexes.len().checked_sub(1).map(|last| last / 2) else {
        return Ok(Vec::new());
    };
    if low == high {
        return Ok(vec![low; indexes.len()]);
    }
    let seq = partition_point(view, channel, low, high, |entry| entry.index < indexes[middle])?;
    let mut found = seqs_at_indexes(view, channel, low, seq, &indexes[..middle])?;
    found.push(seq);
    found.extend(seqs_at_indexes(view, channel, seq, high, &indexes[middle + 1..])?);
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The numbers that a search for `wanted` reads.
    fn probes(low: u64, high: u64, wanted: u64) -> Vec<u64> {
        let mut probes = Vec::new();
        let found = bisect(low, high, |number| {
            probes.push(number);
            Ok(number <= wanted)
        });
        assert_eq!(found.unwrap(), wanted);
        probes
    }

    #[test]
    fn a_search_reads_logarithmically_many_numbers_of_its_range() {
        for first in [0, (1 << 40) - 20, u64::MAX - 40] {
            for low in first..first + 40 {
                for (high, wanted) in
                    (low + 1..=first + 40).flat_map(|high| (low..=high).map(move |n| (high, n)))
                {
                    let probes = probes(low, high, wanted);
                    assert!(probes.iter().all(|number| (low + 1..=high).contains(number)));
                    assert!(probes.len() <= (high - low).ilog2() as usize + 2);
                }
            }
        }
    }

    #[test]
    fn a_repeated_search_reads_the_same_entries_while_the_log_grows() {
        let heads = 100_000..110_000;
        let read: BTreeSet<u64> = heads.flat_map(|head| probes(0, head, 12_345)).collect();
        assert_eq!(read.len(), 17);
    }
}
