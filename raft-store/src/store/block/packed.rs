//! The form in which a block is cached: its keys stay prefix-compressed, with restart points as in LevelDB.
//!
//! The records of an index are so short that the whole keys and slots of a [`Block`] take several times the block's own size.

use std::ops::Range;

use super::Block;
use crate::store::keys::MapKey;

/// A run of records ends once it has this many encoded bytes. A lookup decodes one run.
const RUN_BYTES: usize = 1024;

/// A valid block, divided into runs that are decoded separately.
#[derive(Debug)]
pub(crate) struct PackedBlock {
    encoded: Vec<u8>,
    runs: Box<[Run]>,
}

#[derive(Debug)]
struct Run {
    last_key: MapKey,
    /// The offset after its last record.
    end: usize,
}

impl From<Block> for PackedBlock {
    fn from(block: Block) -> Self {
        let mut runs = Vec::<Run>::new();
        for slot in &block.slots {
            let (start, end) = (runs.last().map_or(0, |run| run.end), slot.value.1 as usize);
            if end - start >= RUN_BYTES || end == block.encoded.len() {
                let last_key = MapKey::from(block.key(*slot));
                runs.push(Run { last_key, end });
            }
        }
        Self {
            encoded: block.encoded,
            runs: runs.into(),
        }
    }
}

impl PackedBlock {
    /// The runs that may have a key in `from..=to`.
    pub fn runs(&self, from: &[u8], to: &[u8]) -> Range<usize> {
        let run_of = |key: &[u8]| self.runs.partition_point(|run| run.last_key[..] < *key);
        run_of(from)..self.runs.len().min(run_of(to) + 1)
    }

    /// The records of one of the [`Self::runs`]. The result is only for reading them, because its first key needs the run before it.
    pub fn run(&self, index: usize) -> Block {
        let (start, previous_key) = match self.runs[..index].last() {
            Some(previous) => (previous.end, &previous.last_key[..]),
            None => (size_of_val(&super::VERSION), &[][..]),
        };
        let mut run = Block {
            encoded: self.encoded[start..self.runs[index].end].to_vec(),
            keys: previous_key.to_vec(),
            ..Block::default()
        };
        let mut at = 0;
        while at < run.encoded.len() {
            at = run.parse_record(at).expect("invariant: the whole block is valid");
        }
        run
    }

    /// The memory that the block takes.
    pub fn memory_bytes(&self) -> usize {
        self.encoded.capacity() + size_of_val(&*self.runs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u64) -> Vec<u8> {
        [&[0x51; 17][..], &number.to_be_bytes()].concat()
    }

    /// The even numbers below 4,000, as it would be read from a segment.
    fn index_block() -> Block {
        let mut block = Block::default();
        (0..2_000).for_each(|half| block.push(&key(half * 2), &[half as u8; 3]));
        Block::decode(&block.compress().unwrap()).unwrap()
    }

    #[test]
    fn the_runs_of_a_range_have_all_its_records() {
        let (block, packed) = (index_block(), PackedBlock::from(index_block()));
        assert!(packed.runs.len() > 10);
        let points = (0..4_002).map(|number| (number, number));
        for (from, to) in points.chain([(0, 4_001), (301, 1_700)]) {
            let range = key(from)..=key(to);
            let is_in_range = |(key, _): &(&[u8], &[u8])| (&range.start()[..]..=range.end()).contains(key);
            let runs = packed.runs(range.start(), range.end());
            let runs = Vec::from_iter(runs.map(|index| packed.run(index)));
            assert!(from < to || runs.len() <= 1);
            let expected = block.rank(range.start())..block.rank(&key(to + 1));
            let found = runs.iter().flat_map(Block::records).filter(is_in_range);
            assert!(found.eq(expected.map(|index| block.record(index))), "{from}");
        }
    }

    #[test]
    fn an_index_block_takes_less_memory_than_its_records() {
        let block = index_block();
        let bytes = block.bytes;
        assert!(PackedBlock::from(block).memory_bytes() < bytes / 2);
    }
}
