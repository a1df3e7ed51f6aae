//! The sorted records of one batch, in a structure tuned for appends.
//!
//! A message adds a record to a few key ranges of its channel, often at the end. One tree of all keys would take a cache miss at every
//! level. Here keys with a common prefix form a *run*, a sorted vector whose last element is compared first, and the tree holds only
//! the runs. Keys and values are copied into an arena, so records need no allocation of their own.
//!
//! An insert in the middle of a run, such as for one sender among many, shifts the later slots. A run has at most 256 senders, and the
//! flush threshold of a batch bounds its length.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use smallvec::SmallVec;

use crate::store::merged::Item;

/// The length of the prefix that the keys of a run share. For the records of messages, that is the table tag, the channel, and all
/// but the last byte of the seq or the sender.
const RUN_PREFIX: usize = 16;

/// The size of an arena chunk, unless one record needs more: enough for some tens of messages. The rest of a chunk stays empty if the
/// next record does not fit. Apart from the last chunk, that at most doubles the size of the arena.
const CHUNK_BYTES: usize = 32 * 1024;

/// An ordered map of records, including tombstones.
#[derive(Debug, Clone, Default)]
pub(crate) struct Records {
    runs: BTreeMap<u128, SmallVec<Slot, 1>>,
    chunks: Chunks,
}

impl Records {
    /// Sets a value; `None` for a deleted record. Returns whether the arena has grown.
    pub fn insert(&mut self, key: &[u8], value: Option<&[u8]>) -> bool {
        let run = self.runs.entry(run_of(key)).or_default();
        match self.chunks.search(run, key) {
            Ok(index) if self.chunks.overwrite(run[index], value) => return false,
            Ok(index) => run[index] = self.chunks.add(key, value),
            Err(index) => run.insert(index, self.chunks.add(key, value)),
        }
        true
    }

    /// The value of a key; `Some(None)` if it was deleted.
    pub fn get(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        let run = self.runs.get(&run_of(key))?;
        let index = self.chunks.search(run, key).ok()?;
        Some(self.chunks.item(run[index]).1)
    }

    /// Records with `from <= key < to`; the range must not be inverted.
    pub fn range<'a>(&'a self, from: &[u8], to: &[u8]) -> impl DoubleEndedIterator<Item = Item<'a, [u8]>> {
        let runs = self.runs.range(run_of(from)..=run_of(to));
        let slots = runs.flat_map(move |(id, run)| {
            let index = |key| match run_of(key).cmp(id) {
                Ordering::Less => 0,
                Ordering::Equal => self.chunks.search(run, key).unwrap_or_else(|index| index),
                Ordering::Greater => run.len(),
            };
            &run[index(from)..index(to)]
        });
        slots.map(|slot| self.chunks.item(*slot))
    }

    /// All records, in key order.
    pub fn iter(&self) -> impl Iterator<Item = Item<'_, [u8]>> {
        self.runs.values().flatten().map(|slot| self.chunks.item(*slot))
    }

    /// The number of records, including tombstones.
    pub fn count(&self) -> usize {
        self.runs.values().map(SmallVec::len).sum()
    }
}

/// The id of a key's run. Run ids preserve the order of the keys.
fn run_of(key: &[u8]) -> u128 {
    let (mut number, prefix) = ([0; 16], key.len().min(RUN_PREFIX));
    number[..prefix].copy_from_slice(&key[..prefix]);
    u128::from_be_bytes(number)
}

/// The bytes of a key after its run's prefix, padded with zeros. Suffixes preserve the order of the keys of a run.
type Suffix = [u32; 3];

fn suffix_of(key: &[u8]) -> Suffix {
    let mut bytes = [0; size_of::<Suffix>()];
    let rest = key.iter().skip(RUN_PREFIX);
    bytes.iter_mut().zip(rest).for_each(|(to, from)| *to = *from);
    let (words, _) = bytes.as_chunks();
    [0, 1, 2].map(|index| u32::from_be_bytes(words[index]))
}

/// The location of a key in the arena. Its value follows it directly.
#[derive(Debug, Clone, Copy)]
struct Slot {
    /// With the length, it decides the comparisons of short keys, which saves a cache miss in the arena.
    suffix: Suffix,
    chunk: u32,
    offset: u32,
    value_bytes: u32,
    key_bytes: u16,
    has_value: bool,
}

/// The arena: keys and values in insertion order, including those that were replaced by one of another size.
#[derive(Debug, Clone, Default)]
struct Chunks(Vec<Vec<u8>>);

impl Chunks {
    fn add(&mut self, key: &[u8], value: Option<&[u8]>) -> Slot {
        let has_value = value.is_some();
        let value = value.unwrap_or_default();
        let bytes = key.len() + value.len();
        if self
            .0
            .last()
            .is_none_or(|chunk| chunk.len() + bytes > CHUNK_BYTES)
        {
            self.0.push(Vec::with_capacity(bytes.max(CHUNK_BYTES)));
        }
        let to_u32 = |number| u32::try_from(number).expect("invariant: a batch has far less than 4 GiB");
        let last = self.0.len() - 1;
        let chunk = &mut self.0[last];
        let slot = Slot {
            suffix: suffix_of(key),
            chunk: to_u32(last),
            offset: to_u32(chunk.len()),
            value_bytes: to_u32(value.len()),
            key_bytes: u16::try_from(key.len()).expect("invariant: `apply` has checked the length of keys"),
            has_value,
        };
        chunk.extend_from_slice(key);
        chunk.extend_from_slice(value);
        slot
    }

    /// Replaces a value in place if the new one has its size, as the counters that every message rewrites usually do.
    fn overwrite(&mut self, slot: Slot, value: Option<&[u8]>) -> bool {
        let Some(value) = value.filter(|value| slot.has_value && value.len() == slot.value_bytes as usize)
        else {
            return false;
        };
        let offset = slot.offset as usize + usize::from(slot.key_bytes);
        self.0[slot.chunk as usize][offset..][..value.len()].copy_from_slice(value);
        true
    }

    fn item(&self, slot: Slot) -> Item<'_, [u8]> {
        let (key, rest) = self.0[slot.chunk as usize][slot.offset as usize..].split_at(slot.key_bytes.into());
        (key, slot.has_value.then(|| &rest[..slot.value_bytes as usize]))
    }

    /// The index of a key in its run, or its insertion point. The last slot is compared first, because most inserts append.
    fn search(&self, run: &[Slot], key: &[u8]) -> Result<usize, usize> {
        let suffix = suffix_of(key);
        let compare = |slot: &Slot| {
            let length = usize::from(slot.key_bytes);
            let by_rest = || match length.min(key.len()) <= RUN_PREFIX + size_of::<Suffix>() {
                true => length.cmp(&key.len()),
                false => self.item(*slot).0.cmp(key),
            };
            slot.suffix.cmp(&suffix).then_with(by_rest)
        };
        match run.last().map(compare) {
            None | Some(Ordering::Less) => Err(run.len()),
            Some(Ordering::Equal) => Ok(run.len() - 1),
            Some(Ordering::Greater) => run.binary_search_by(compare),
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom as _;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    /// Keys that are shorter and longer than the prefix of a run and its suffix, and often differ in trailing zeros alone.
    fn key(random: &mut StdRng) -> Vec<u8> {
        let mut key = vec![
            random.random_range(0..2);
            *[0, RUN_PREFIX - 1, RUN_PREFIX + size_of::<Suffix>() - 2]
                .choose(random)
                .unwrap()
        ];
        for _ in 0..random.random_range(0..5) {
            key.push(*[0, 1, 255].choose(random).unwrap());
        }
        key
    }

    fn item<'a>((key, value): (&'a Vec<u8>, &'a Option<Vec<u8>>)) -> Item<'a, [u8]> {
        (key, value.as_deref())
    }

    #[test]
    fn records_behave_like_an_ordered_map() {
        for seed in 0..20 {
            let random = &mut StdRng::seed_from_u64(seed);
            let (mut records, mut model) = (Records::default(), BTreeMap::new());
            for step in 0..=u8::MAX {
                let bytes = [
                    None,
                    Some(0),
                    Some(7),
                    Some(CHUNK_BYTES / 3),
                    Some(CHUNK_BYTES + 1),
                ];
                let value = bytes.choose(random).unwrap().map(|bytes| vec![step; bytes]);
                let changed = key(random);
                records.insert(&changed, value.as_deref());
                model.insert(changed, value);
                let mut ends = [key(random), key(random)];
                ends.sort();
                let [from, to] = &ends;
                let expected = model.range(from.clone()..to.clone()).map(item);
                assert!(
                    records.get(to) == model.get(to).map(Option::as_deref),
                    "seed {seed}"
                );
                assert!(records.range(from, to).eq(expected.clone()), "seed {seed}");
                assert!(records.range(from, to).rev().eq(expected.rev()), "seed {seed}");
            }
            assert!(records.iter().eq(model.iter().map(item)), "seed {seed}");
            assert_eq!(records.count(), model.len(), "seed {seed}");
        }
    }
}
