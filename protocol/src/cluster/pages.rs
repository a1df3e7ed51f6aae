//! Revalidation of an edge's history cache. The edge queries a page's current range, who may read it, and the
//! versions of its blocks. Concurrent readers share one query, and entries cross the link only once.

use serde::{Deserialize, Serialize};

use super::{Anchor, Direction, Grant, Page, Refusal};
use crate::model::block::Block;
use crate::model::ids::{ChannelNumber, Epoch, Seq, Ts};
use crate::model::limits::BLOCK_ENTRIES;

/// Most readers of the pages that one request asks about: their grants take some 50 KiB.
pub const PAGE_READERS_MAX: usize = 256;

/// Bytes of entries in one stretch: what a cache on disk takes as one piece, and a link to another continent in a moment.
pub const STRETCH_BYTES_MAX: usize = 1024 * 1024;

/// Most blocks that one question names: each entry of two blocks may show a message of another one, and which two it will be is a guess.
pub const PAGE_BLOCKS_MAX: usize = 4 * BLOCK_ENTRIES as usize;

/// A page that somebody wants to read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageQuestion {
    /// The channel.
    pub channel: ChannelNumber,
    /// What the page is on one side of.
    pub anchor: Anchor,
    /// Which side.
    pub direction: Direction,
    /// Most entries, at most `PAGE_ENTRIES_MAX`.
    pub limit: u32,
    /// Further blocks that are wanted, at most [`PAGE_BLOCKS_MAX`]: changes within the page show messages of theirs.
    pub beside: Vec<Block>,
    /// Who wants to read it; `None` for what an edge judges itself, as with [`ChannelRequest::Page`](super::ChannelRequest::Page).
    pub readers: Vec<Option<Grant>>,
}

/// A block of a log at some moment. While this stays the same, the messages in it are as they were then.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockState {
    /// The block.
    pub block: Block,
    /// The last change of any message in it; 0 if nothing has ever changed.
    pub version: Seq,
    /// The time of that change, or 0 if retention has taken it. A log that was put back to an earlier state may have another change at its place.
    /// An erasure, which rewrites entries without a change, adds its log index, so compare this only for equality.
    pub ts: Ts,
}

/// Where a page lies, confirmed by a quorum, and as what its blocks are.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PagePlace {
    /// The channel's epoch.
    pub epoch: Epoch,
    /// The last entry of the log.
    pub head: Seq,
    /// The oldest entry that is kept; one after the head if none is.
    pub oldest: Seq,
    /// The version up to which the shard knew the fences of the channel's group.
    pub fenced: u64,
    /// The page has the entries from this one on,
    pub from: Seq,
    /// and those before this one, or as many of them as it has room for.
    pub to: Seq,
    /// The last of these entries in each of their blocks, with its time: whoever has another one there keeps entries of another log.
    pub last: Vec<(Seq, Ts)>,
    /// The blocks of these entries, and the further ones.
    pub blocks: Vec<BlockState>,
}

/// The answer to a [`PageQuestion`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageAnswer {
    /// Where the page lies.
    pub place: PagePlace,
    /// In the order of the readers: why one may not read it.
    pub refusals: Vec<Option<Refusal>>,
}

/// Entries of a log for an edge that keeps them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stretch {
    /// The entries, for whomever they are.
    pub page: Page,
    /// Their blocks, and those of messages that changes among them show.
    pub blocks: Vec<BlockState>,
}
