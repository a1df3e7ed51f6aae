//! The unit of caching: the log range that one cache entry covers.

use throng_protocol::block::Block;
use throng_protocol::ids::{ChannelNumber, Epoch, Seq};
use throng_protocol::limits::BLOCK_ENTRIES;

/// Entries of a part of a block: with the largest bodies they stay below what a stretch holds.
const PART_ENTRIES: u32 = 5;

/// Entries of a whole block.
const WHOLE: u32 = BLOCK_ENTRIES as u32;

/// A piece of a log: a whole block, or a part of one whose messages are too large to be kept together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Unit {
    /// The channel.
    pub channel: ChannelNumber,
    /// The incarnation of its log.
    pub epoch: Epoch,
    /// Its first entry.
    pub first: Seq,
    entries: u32,
}

impl Unit {
    /// The block with an entry.
    pub fn of_block(channel: ChannelNumber, epoch: Epoch, seq: Seq) -> Self {
        Self {
            channel,
            epoch,
            first: Block::of(seq).first(),
            entries: WHOLE,
        }
    }

    /// The part of the block with an entry of it.
    pub fn part_with(self, seq: Seq) -> Self {
        let within = seq.0.saturating_sub(self.first.0);
        let from = within - within % u64::from(PART_ENTRIES);
        Self {
            first: Seq(self.first.0.saturating_add(from)),
            entries: PART_ENTRIES,
            ..self
        }
    }

    /// Whether it is a whole block.
    pub fn is_block(self) -> bool {
        self.entries == WHOLE
    }

    /// The parts of the block with the entries `from..to` that are in it, ascending.
    pub fn parts_with(self, (from, to): (Seq, Seq)) -> Vec<Self> {
        let whole = Self::of_block(self.channel, self.epoch, self.first);
        let (mut next, to) = (from.max(whole.first), to.min(whole.end()));
        let mut parts = Vec::new();
        while next < to {
            let part = whole.part_with(next);
            next = part.end();
            parts.push(part);
        }
        parts
    }

    /// All pieces that may hold an entry.
    pub fn all_with(channel: ChannelNumber, epoch: Epoch, seq: Seq) -> [Self; 2] {
        let block = Self::of_block(channel, epoch, seq);
        [block, block.part_with(seq)]
    }

    /// The block that it is of.
    pub fn block(self) -> Block {
        Block::of(self.first)
    }

    /// The entry after its last one.
    pub fn end(self) -> Seq {
        Seq(self.first.0.saturating_add(self.entries.into()))
    }

    /// As it stands on disk.
    pub fn to_bytes(self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        bytes[..8].copy_from_slice(&self.channel.0.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.first.0.to_le_bytes());
        bytes[16..20].copy_from_slice(&self.epoch.0.to_le_bytes());
        bytes[20..].copy_from_slice(&self.entries.to_le_bytes());
        bytes
    }

    /// Its size there.
    pub const BYTES: usize = 24;

    /// Reads it from there.
    pub fn from_bytes(bytes: [u8; Self::BYTES]) -> Self {
        Self {
            channel: ChannelNumber(u64::from_le_bytes(part(&bytes, 0))),
            first: Seq(u64::from_le_bytes(part(&bytes, 8))),
            epoch: Epoch(u32::from_le_bytes(part(&bytes, 16))),
            entries: u32::from_le_bytes(part(&bytes, 20)),
        }
    }
}

/// The bytes from a place on.
fn part<const LEN: usize>(bytes: &[u8; Unit::BYTES], from: usize) -> [u8; LEN] {
    let mut part = [0; LEN];
    part.copy_from_slice(&bytes[from..from + LEN]);
    part
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::STRETCH_BYTES_MAX;
    use throng_protocol::limits::{BODY_BYTES_MAX, EXPANSION_INLINE_BYTES_MAX};

    use super::*;

    #[test]
    fn every_entry_is_in_one_block_and_in_one_part_of_it() {
        let largest = BODY_BYTES_MAX + 2 * EXPANSION_INLINE_BYTES_MAX;
        assert!(PART_ENTRIES as usize * largest < STRETCH_BYTES_MAX && WHOLE.is_multiple_of(PART_ENTRIES));
        for seq in (1..=2 * BLOCK_ENTRIES).map(Seq) {
            let [block, part] = Unit::all_with(ChannelNumber(7), Epoch(2), seq);
            for unit in [block, part] {
                assert!((unit.first..unit.end()).contains(&seq), "{seq}");
                assert_eq!(unit.block(), Block::of(seq));
                assert_eq!(Unit::from_bytes(unit.to_bytes()), unit);
            }
            assert!(part.first >= block.first && part.end() <= block.end());
        }
        let last = Unit::of_block(ChannelNumber(7), Epoch(2), Seq(2 * BLOCK_ENTRIES));
        let parts = last.parts_with((Seq(1), last.first.next()));
        assert_eq!(parts, [last.part_with(last.first)], "none of another block");
        let parts = last.parts_with((last.first, Seq(u64::MAX)));
        assert_eq!(parts.len(), (WHOLE / PART_ENTRIES) as usize);
        assert!(parts.windows(2).all(|two| two[0].end() == two[1].first));
    }
}
