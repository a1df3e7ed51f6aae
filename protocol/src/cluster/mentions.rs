//! Merges a member's mentions from several shards into one list with cursor pagination.
//!
//! Each shard numbers its mentions in the order it records them. For each shard, a [`Cursor`] holds the
//! high-water mark and the range still to be returned below it. This does not depend on clocks: a mention
//! that reaches its shard late is still returned, and none is returned twice. The module is pure; the caller
//! queries the shards and passes in the results.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write;

use serde::{Deserialize, Serialize};

use crate::cluster::{FIRST_INCARNATION, MentionsPage};
#[doc(hidden)]
pub use crate::compat::cluster_mentions::*;
use crate::model::Mention;
use crate::model::ids::ShardId;
use crate::model::limits::{MENTIONS_CURSOR_BYTES_MAX, MENTIONS_PAGE_MAX};

/// The format tag in the first byte of a cursor.
const VERSION: u8 = 1;

/// The first byte in a recovered cluster, where the incarnation number precedes the sources.
const RECOVERED_VERSION: u8 = 2;

/// A log index above that of every record.
const END: u64 = u64::MAX;

/// The error for a text that is not a valid cursor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid cursor: use the `next` of an earlier response")]
pub struct CursorParseError;

/// The progress of a member's read of their mentions, per shard.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cursor {
    sources: BTreeMap<ShardId, Source>,
    /// The incarnation of the cluster, if it was recovered.
    recovered: Option<u32>,
}

/// The progress on one shard.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Source {
    /// The high-water mark: every record up to this log index has been returned or is in `left`.
    top: u64,
    left: Option<Range>,
}

/// A range of log indexes, exclusive at both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Range {
    after: u64,
    /// [`END`] until the shard's first response for this range.
    before: u64,
}

/// The query for one shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShardMentionsQuery {
    pub shard: ShardId,
    /// The exclusive lower bound of the records' log indexes.
    pub after: u64,
    /// The exclusive upper bound.
    pub before: u64,
}

/// A page of mentions, merged from all shards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MergedPage {
    /// Newest first.
    pub mentions: Vec<Mention>,
    /// The cursor of the next page.
    pub next: String,
    /// Whether further mentions may be available now.
    pub more: bool,
    /// The number of shards that did not respond.
    pub missing: u32,
}

/// The page size for a requested limit; 0 selects the maximum.
pub fn page_limit(requested: u32) -> u32 {
    match requested {
        0 => MENTIONS_PAGE_MAX,
        requested => requested.min(MENTIONS_PAGE_MAX),
    }
}

impl Cursor {
    /// Parses a cursor, or starts at the newest mention if `text` is empty. `shards` are those that may currently hold mentions. With
    /// `newer`, the older mentions that have not been returned yet are skipped.
    pub fn parse(text: &str, shards: &[ShardId], newer: bool) -> Result<Self, CursorParseError> {
        Self::parse_in(FIRST_INCARNATION, text, shards, newer)
    }

    /// Like [`Self::parse`], but a cursor from another incarnation of the cluster counts as empty: a recovered shard reuses the log
    /// indexes of lost mentions, so that cursor would skip the new ones.
    pub fn parse_in(
        incarnation: u32,
        text: &str,
        shards: &[ShardId],
        newer: bool,
    ) -> Result<Self, CursorParseError> {
        let recovered = (incarnation > FIRST_INCARNATION).then_some(incarnation);
        let provided = if text.is_empty() { None } else { Some(read(text)?) };
        let provided = provided.filter(|provided| provided.recovered == recovered);
        let previous_sources = provided.map(|provided| provided.sources).unwrap_or_default();
        // A shard that the cursor does not have starts at 0, so all its mentions count as new.
        let source = |shard: &ShardId| (*shard, previous_sources.get(shard).copied().unwrap_or_default());
        let mut sources: BTreeMap<ShardId, Source> = shards.iter().map(source).collect();
        if newer {
            for source in sources.values_mut() {
                // Keep a range for which the shard has never responded: it may hold new mentions.
                source.left = source.left.filter(|remaining| remaining.before == END);
            }
        }
        if newer || sources.values().all(|source| source.left.is_none()) {
            for source in sources.values_mut() {
                source.left.get_or_insert(Range {
                    after: source.top,
                    before: END,
                });
            }
        }
        Ok(Self { sources, recovered })
    }

    /// The queries for the next page, at most one per shard.
    pub fn queries(&self) -> Vec<ShardMentionsQuery> {
        let query = |(shard, source): (&ShardId, &Source)| {
            let Range { after, before } = source.left?;
            Some(ShardMentionsQuery {
                shard: *shard,
                after,
                before,
            })
        };
        self.sources.iter().filter_map(query).collect()
    }

    /// Merges the shards' responses into a page. `None` marks a shard that did not respond; the next cursor repeats its query.
    pub fn merge(mut self, responses: Vec<(ShardId, Option<MentionsPage>)>, limit: u32) -> MergedPage {
        let mut pages = BTreeMap::new();
        let mut missing = 0;
        for (shard, response) in responses {
            match response {
                Some(page) => drop(pages.insert(shard, ShardPage::from(page))),
                None => missing += 1,
            }
        }
        let mut mentions = Vec::new();
        // Stop when a truncated page runs out, because that shard may hold the next newest mention.
        while mentions.len() < limit as usize && !pages.values().any(ShardPage::is_short) {
            let newest = pages.values_mut().max_by_key(|page| page.next_ts());
            match newest.and_then(|page| page.mentions.pop_front()) {
                Some((_, mention)) => mentions.push(mention),
                None => break,
            }
        }
        for (shard, page) in pages {
            if let Some(source) = self.sources.get_mut(&shard) {
                source.top = source.top.max(page.newest);
                source.left = source.left.and_then(|remaining| page.remaining(remaining));
            }
        }
        MergedPage {
            mentions,
            more: self.sources.values().any(|source| source.left.is_some()),
            next: self.text(),
            missing,
        }
    }

    fn text(&self) -> String {
        let bytes = match self.recovered {
            None => postcard::to_vec(&(VERSION, &self.sources)),
            Some(incarnation) => postcard::to_vec(&(RECOVERED_VERSION, incarnation, &self.sources)),
        };
        let bytes =
            bytes.expect("invariant: a cursor holds no sequences of unknown length, and the buffer grows");
        let mut text = String::with_capacity(2 * bytes.len());
        for byte in bytes {
            // Writing to a string does not fail.
            let _ = write!(text, "{byte:02x}");
        }
        text
    }
}

/// A shard's response, consumed during the merge.
struct ShardPage {
    mentions: VecDeque<(u64, Mention)>,
    newest: u64,
    scanned: u64,
    more: bool,
}

impl From<MentionsPage> for ShardPage {
    fn from(page: MentionsPage) -> Self {
        Self {
            mentions: page.mentions.into(),
            newest: page.newest,
            scanned: page.looked,
            more: page.more,
        }
    }
}

impl ShardPage {
    fn is_short(&self) -> bool {
        self.more && self.mentions.is_empty()
    }

    fn next_ts(&self) -> Option<(u64, u64)> {
        let (_, mention) = self.mentions.front()?;
        Some((mention.ts.0, mention.number.0))
    }

    /// The part of `range` that remains after the mentions consumed so far.
    fn remaining(&self, range: Range) -> Option<Range> {
        let before = match self.mentions.front() {
            Some((offset, _)) => offset.saturating_add(1),
            None if self.more => self.scanned,
            None => return None,
        };
        Some(Range { before, ..range })
    }
}

fn read(text: &str) -> Result<Cursor, CursorParseError> {
    if text.len() > MENTIONS_CURSOR_BYTES_MAX || !text.is_ascii() || !text.len().is_multiple_of(2) {
        return Err(CursorParseError);
    }
    let byte = |at: usize| u8::from_str_radix(&text[at..at + 2], 16).map_err(|_| CursorParseError);
    let bytes: Vec<u8> = (0..text.len()).step_by(2).map(byte).collect::<Result<_, _>>()?;
    let (recovered, rest) = match bytes.split_first() {
        Some((&VERSION, rest)) => (None, rest),
        Some((&RECOVERED_VERSION, rest)) => {
            let (incarnation, rest) = postcard::take_from_bytes::<u32>(rest).map_err(|_| CursorParseError)?;
            (Some(incarnation), rest)
        }
        _ => return Err(CursorParseError),
    };
    match postcard::take_from_bytes(rest) {
        Ok((sources, [])) => Ok(Cursor { sources, recovered }),
        _ => Err(CursorParseError),
    }
}

#[cfg(test)]
mod tests;
