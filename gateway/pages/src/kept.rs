//! A history cache entry: a snapshot of a log range, and the rules for revalidating it.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_planted::planted;
use throng_protocol::block::Block;
use throng_protocol::cluster::{self, BlockState, Entry, Page, PagePlace, STRETCH_BYTES_MAX, Stretch};
use throng_protocol::ids::Seq;

use crate::Unit;

/// A cache entry: consecutive log entries, and the states of their blocks when they were read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    /// The log's oldest retained entry at the time of the read.
    oldest: Seq,
    /// The entry after the last one.
    end: Seq,
    /// The oldest retained message that any change among these entries applies to; 0 for none.
    shown: Seq,
    /// The states of the entries' own block, and of the blocks of the messages that their changes target.
    blocks: Vec<BlockState>,
    /// The range is too large for one cache entry, so `entries` is empty.
    too_large: bool,
    entries: Vec<Entry>,
}

/// The result of revalidating a cache entry against the shard's description of a page ([`PagePlace`]).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Worth {
    /// Valid: the entries match the log at the time of the shard's reply.
    Holds,
    /// Stale: an entry has changed, or the entries are from another log.
    Changed,
    /// Valid but incomplete: the page needs entries that were appended later.
    Short,
    /// The range is too large for one cache entry. Look it up in smaller units.
    TooLarge,
    /// The cache entry is newer than the shard's reply, so query the shard again. If it is still newer then, the log was
    /// restored to an earlier state, and the cache entry must be discarded.
    Later,
    /// Undecided: query the shard again, and include these blocks.
    Ask(Vec<Block>),
}

impl Kept {
    /// The version of the on-disk encoding. Increase it whenever the encoded bytes change.
    pub const FORMAT: u32 = 4;

    /// Builds a cache entry from a core node's reply. If the reply was truncated, the unit is marked as too large.
    pub fn new(unit: Unit, read: Stretch) -> Self {
        let Stretch { page, blocks } = read;
        let from = unit.first.max(page.oldest);
        let end = page.entries.last().map_or(from, |last| last.seq.next());
        match end < unit.end().min(page.head.next()) {
            true => Self::too_large(page.oldest, end),
            false => Self::of(unit, page.oldest, end, &blocks, page.entries),
        }
    }

    fn too_large(oldest: Seq, end: Seq) -> Self {
        Self {
            oldest,
            end,
            shown: Seq(0),
            blocks: Vec::new(),
            too_large: true,
            entries: Vec::new(),
        }
    }

    /// Splits one read of consecutive units into cache entries: the first unit, and the following ones that the reply covers in full.
    pub fn each(units: &[Unit], read: &Stretch) -> Vec<(Unit, Self)> {
        let end = read.page.entries.last().map_or(Seq(0), |last| last.seq).next();
        let is_whole = |unit: &Unit| end >= unit.end().min(read.page.head.next());
        let (first, others) = units.split_at(1.min(units.len()));
        let of_unit = |unit: &Unit| {
            let is_in = |entry: &&Entry| (unit.first..unit.end()).contains(&entry.seq);
            let page = Page {
                entries: read.page.entries.iter().filter(is_in).cloned().collect(),
                fences: Vec::new(),
                ..read.page
            };
            let blocks = read.blocks.clone();
            (*unit, Self::new(*unit, Stretch { page, blocks }))
        };
        let others = others.iter().take_while(|unit| is_whole(unit));
        first.iter().chain(others).map(of_unit).collect()
    }

    fn of(unit: Unit, oldest: Seq, end: Seq, known: &[BlockState], entries: Vec<Entry>) -> Self {
        let shown = entries.iter().map(|entry| entry.target);
        let shown: BTreeSet<Seq> = shown.filter(|target| *target >= oldest).collect();
        let depends: BTreeSet<Block> = shown.iter().copied().map(Block::of).collect();
        let is_own = |state: &&BlockState| state.block == unit.block() || depends.contains(&state.block);
        Self {
            oldest,
            end,
            shown: shown.first().copied().unwrap_or_default(),
            blocks: known.iter().filter(is_own).copied().collect(),
            too_large: false,
            entries,
        }
    }

    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// The entry with this `seq`, if it is in the cached range.
    pub fn entry(&self, seq: Seq) -> Option<&Entry> {
        let place = seq.0.checked_sub(self.entries.first()?.seq.0)?;
        self.entries.get(usize::try_from(place).ok()?)
    }

    /// The entry after the last one.
    pub fn end(&self) -> Seq {
        self.end
    }

    /// The blocks that it depends on, in their states at the time of the read.
    pub fn blocks(&self) -> &[BlockState] {
        &self.blocks
    }

    /// Like [`Self::blocks`], without the states.
    pub fn depends_on(&self) -> impl Iterator<Item = Block> {
        self.blocks.iter().map(|was| was.block)
    }

    /// Revalidates this cache entry of `unit` for the page at `place`.
    pub fn worth(&self, unit: Unit, place: &PagePlace) -> Worth {
        if self.too_large {
            return Worth::TooLarge;
        }
        if !planted!("old_page_served")
            && let Some(worth) = self.outdated(place)
        {
            return worth;
        }
        match self.end < place.to.min(unit.end()) {
            true => Worth::Short,
            false => Worth::Holds,
        }
    }

    /// Compares the snapshot with the log's state in `place`; `None` if they agree.
    fn outdated(&self, place: &PagePlace) -> Option<Worth> {
        let (mut unknown, mut is_later, mut has_changed) = (false, self.oldest > place.oldest, false);
        for was in &self.blocks {
            match place.blocks.iter().find(|now| now.block == was.block) {
                None => unknown = true,
                Some(now) if now.version < was.version => is_later = true,
                Some(now) => has_changed |= now != was,
            }
        }
        let is_other = |(seq, ts): &(Seq, _)| self.entry(*seq).is_some_and(|entry| entry.ts != *ts);
        // Once retention removes a message, its changes lose their content too.
        let is_gone = self.shown > Seq(0) && self.shown < place.oldest;
        if is_gone || place.last.iter().any(is_other) {
            Some(Worth::Changed)
        } else if unknown {
            Some(Worth::Ask(self.depends_on().collect()))
        } else if is_later {
            Some(Worth::Later)
        } else {
            has_changed.then_some(Worth::Changed)
        }
    }

    /// The range to read after [`Worth::Short`]. It overlaps the last cached entry, to verify that the log is still the same.
    pub fn rest(&self, unit: Unit) -> (Seq, Seq) {
        (Seq(self.end.0.saturating_sub(1)).max(unit.first), unit.end())
    }

    /// Extends the snapshot by a read of [`Self::rest`]; the result may be marked as too large. `None` if the snapshot is stale or the
    /// read was truncated.
    pub fn with(&self, rest: Stretch, unit: Unit) -> Option<Self> {
        let Stretch { page, blocks } = rest;
        let (last, again) = (self.entries.last()?, page.entries.first()?);
        let end = page.entries.last()?.seq.next();
        let is_same_log = (last.seq, last.ts) == (again.seq, again.ts);
        let is_whole = end >= unit.end().min(page.head.next());
        let is_gone = self.shown > Seq(0) && self.shown < page.oldest;
        let of_block = |state: &BlockState| blocks.iter().find(|other| other.block == state.block);
        let has_changed = |was: &BlockState| of_block(was).is_some_and(|now| now != was);
        if !is_same_log || !is_whole || is_gone || self.blocks.iter().any(has_changed) {
            return None;
        }
        let before = self.blocks.iter().filter(|state| of_block(state).is_none());
        let known: Vec<BlockState> = before.chain(&blocks).copied().collect();
        let come = page.entries.into_iter().skip(1);
        let entries = self.entries.iter().cloned().chain(come).collect();
        let longer = Self::of(unit, self.oldest.max(page.oldest), end, &known, entries);
        Some(match longer.bytes() > STRETCH_BYTES_MAX {
            true => Self::too_large(longer.oldest, end),
            false => longer,
        })
    }

    /// The size of the entries, as counted for the byte limit of pages.
    pub fn bytes(&self) -> usize {
        self.entries.iter().map(Entry::size).sum()
    }

    /// The approximate size in memory.
    pub fn size(&self) -> usize {
        let of_entry = |entry: &Entry| size_of::<Entry>() + entry.size();
        size_of::<Self>()
            + self.blocks.len() * size_of::<BlockState>()
            + self.entries.iter().map(of_entry).sum::<usize>()
    }

    /// The on-disk encoding, versioned by [`Self::FORMAT`].
    pub fn to_bytes(&self) -> Bytes {
        cluster::encode(self)
    }

    /// Decodes [`Self::to_bytes`]; `None` if the bytes are malformed.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        cluster::decode(bytes).ok()
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::{EntryKind, Hole};
    use throng_protocol::ids::{ChannelNumber, ClientMessageId, Epoch, Ts, UserId, UserNumber};

    use super::*;

    #[test]
    fn the_on_disk_encoding_matches_its_format_version() {
        let unit = Unit::of_block(ChannelNumber(7), Epoch(1), Seq(301));
        let entry = Entry {
            seq: Seq(301),
            ts: Ts(2),
            kind: EntryKind::Modify,
            sender_number: UserNumber(3),
            sender: UserId::new("ann").unwrap(),
            client_message_id: ClientMessageId(4),
            body: Bytes::from_static(b"hi"),
            target: Seq(5),
            version: Seq(40),
            hole: Hole::None,
            expansion: Vec::new(),
            removed: vec!["key".to_owned()],
            keys_elsewhere: false,
            counted: 1,
            qualities: None,
            annotations: None,
        };
        let page = Page {
            epoch: Epoch(1),
            prev: Seq(300),
            entries: vec![entry],
            head: Seq(301),
            fenced: 0,
            fences: Vec::new(),
            oldest: Seq(1),
        };
        let state = |block, version, ts| BlockState {
            block: Block(block),
            version: Seq(version),
            ts: Ts(ts),
        };
        let blocks = vec![state(0, 301, 2), state(1, 0, 0)];
        let kept = Kept::new(unit, Stretch { page, blocks });
        let written = format!("{:x}", kept.to_bytes());
        assert_eq!(
            (Kept::FORMAT, written.as_str()),
            (
                4,
                "01ae02050200ad02020100000001ad0202010303616e6e040268690528000001036b657900010000"
            )
        );
        assert_eq!(Kept::from_bytes(&kept.to_bytes()), Some(kept));
    }
}
