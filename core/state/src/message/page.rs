//! Pagination of a channel's log, shared by history, catch-up and feeds.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use throng_planted::injected_bug;
use throng_protocol::block::Block;
use throng_protocol::cluster::{Anchor, Direction, Entry, EntryRange, Page, PageState};
use throng_protocol::ids::{ChannelNumber, Epoch, Seq, Ts, UserNumber};
use throng_protocol::limits::PAGE_ENTRIES_MAX;
use throng_protocol::model::EntryKind;

use super::changes::{change_states_in, redacted, render, seq_of};
use super::search::partition_point;
use super::{fence, fence_order, import, versions};
use crate::error::ApplyError;
use crate::keys;
use crate::limits::PAGE_SCAN_ENTRIES;
use crate::record::{
    ChangeStateRecord, EntryRecord, EntryStamp, LogRecord, Record, TailRecord, read, read_present,
};
use crate::view::View;

/// A query for one page of a channel's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PageQuery {
    /// The seq or timestamp next to which the page lies, exclusive.
    pub anchor: Anchor,
    /// Whether the page lies before or after the anchor.
    pub direction: Direction,
    /// The maximum number of entries, capped at `PAGE_ENTRIES_MAX`.
    pub limit: u32,
    /// The page ends before the entry that would exceed this size. The first entry is always included, so a reader makes progress.
    pub bytes_target: usize,
    /// Whether to include the fences that lie within the page.
    pub fences: bool,
    /// A user gets entries that are targeted at others as holes. `None` for the app, and for edges, which filter per user themselves.
    pub reader: Option<UserNumber>,
}

/// A page, its entries ascending. `None` for a channel whose log is not here.
pub(crate) fn page(
    view: &dyn View,
    channel: ChannelNumber,
    query: &PageQuery,
) -> Result<Option<Page>, ApplyError> {
    page_with(view, channel, query, false)
}

/// [`page`]. If it `is_compact`, an edit has no body if a later one has superseded it, or if its message is in the page.
pub(crate) fn page_with(
    view: &dyn View,
    channel: ChannelNumber,
    query: &PageQuery,
    is_compact: bool,
) -> Result<Option<Page>, ApplyError> {
    let Some(log) = read::<LogRecord>(view, &keys::log(channel))? else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    let direction = query.direction;
    let anchor = position(view, channel, &tail, query)?;
    let (from, to) = range(&tail, direction, anchor);
    let budget = Budget {
        entries: query.limit.min(PAGE_ENTRIES_MAX) as usize,
        bytes: query.bytes_target,
        is_compact,
    };
    let entries = collect(view, channel, from, to, query, budget)?;
    let prev = match (entries.first(), direction) {
        (Some(first), _) => prev_seq(first.seq),
        (None, Direction::After) => anchor.max(prev_seq(tail.oldest)).min(tail.head),
        (None, Direction::Before) => prev_seq(to),
    };
    let bounds = fence::bounds(view, log.info.group_ref())?;
    let mut page = Page {
        epoch: log.epoch,
        prev,
        entries,
        head: tail.head,
        fenced: bounds.last,
        fences: Vec::new(),
        oldest: tail.oldest,
    };
    if query.fences {
        // If no entry is retained, the fences go into the empty page that reaches the log's end.
        let from_end = match direction {
            Direction::After => anchor < tail.head,
            Direction::Before => anchor > tail.head,
        };
        let to_end = tail.oldest > tail.head && (tail.head == Seq(0) || from_end);
        page.fences = fence_order::fences(view, &log.info, &bounds, &page, to_end)?;
    }
    Ok(Some(page))
}

/// The half-open range of retained entries on one side of an anchor.
fn range(tail: &TailRecord, direction: Direction, anchor: Seq) -> (Seq, Seq) {
    match direction {
        Direction::After if injected_bug!("page_with_anchor") => (anchor, tail.head.next()),
        Direction::After => (anchor.next().max(tail.oldest), tail.head.next()),
        Direction::Before => (tail.oldest, anchor.min(tail.head.next())),
    }
}

/// Finds the range of a page without reading its bodies, and the versions of its blocks and of the additional blocks in `extra_blocks`.
/// `None` if the log is not on this shard.
pub(crate) fn page_range(
    view: &dyn View,
    channel: ChannelNumber,
    query: &PageQuery,
    extra_blocks: &[Block],
) -> Result<Option<PageState>, ApplyError> {
    let Some(log) = read::<LogRecord>(view, &keys::log(channel))? else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    let anchor = position(view, channel, &tail, query)?;
    let (from, to) = range(&tail, query.direction, anchor);
    let limit = u64::from(query.limit.min(PAGE_ENTRIES_MAX));
    let (from, to) = match query.direction {
        Direction::After => (from, to.min(Seq(from.0.saturating_add(limit)))),
        Direction::Before => (from.max(Seq(to.0.saturating_sub(limit))), to),
    };
    let mut blocks: BTreeSet<Block> = extra_blocks.iter().copied().collect();
    let mut last = BTreeSet::new();
    if from < to {
        let end = prev_seq(to);
        blocks.extend([Block::containing(from), Block::containing(end)]);
        last.extend([Block::containing(from).last().min(end), end]);
    }
    let stamp = |seq| Ok((seq, EntryStamp::read(view, &keys::entry(channel, seq))?.ts));
    Ok(Some(PageState {
        epoch: log.epoch,
        head: tail.head,
        oldest: tail.oldest,
        fenced: fence::bounds(view, log.info.group_ref())?.last,
        from,
        to,
        last: last.into_iter().map(stamp).collect::<Result<_, ApplyError>>()?,
        blocks: versions::states(view, channel, tail.oldest, &blocks)?,
    }))
}

/// The current state of the entries `from..to`, for an edge's history cache. It ends early after two full pages, or near `bytes_target`.
/// `None` if the log is not on this shard or has another epoch.
pub(crate) fn read_range(
    view: &dyn View,
    channel: ChannelNumber,
    epoch: Epoch,
    (from, to): (Seq, Seq),
    bytes_target: usize,
) -> Result<Option<EntryRange>, ApplyError> {
    let query = |after: Seq, bytes_target| PageQuery {
        anchor: Anchor::Seq(after),
        direction: Direction::After,
        limit: u32::try_from(to.0.saturating_sub(after.0 + 1)).unwrap_or(PAGE_ENTRIES_MAX),
        bytes_target,
        fences: false,
        reader: None,
    };
    let first = page(view, channel, &query(prev_seq(from), bytes_target))?;
    let Some(mut page) = first.filter(|page| page.epoch == epoch) else {
        return Ok(None);
    };
    let bytes: usize = page.entries.iter().map(Entry::size).sum();
    if let Some(last) = page.entries.last().filter(|last| last.seq.next() < to)
        && page.entries.len() >= PAGE_ENTRIES_MAX as usize
        && let Some(more) = self::page(
            view,
            channel,
            &query(last.seq, bytes_target.saturating_sub(bytes)),
        )?
    {
        page.entries.extend(more.entries);
    }
    page.entries.retain(|entry| entry.seq < to);
    let seqs = page.entries.iter().flat_map(|entry| [entry.seq, entry.target]);
    let blocks = seqs
        .filter(|seq| *seq >= page.oldest)
        .map(Block::containing)
        .collect();
    let blocks = versions::states(view, channel, page.oldest, &blocks)?;
    Ok(Some(EntryRange { page, blocks }))
}

/// Resolves the anchor to a seq. For a timestamp that is the last entry at or before it when paging forward, and the first entry at or
/// after it when paging backward.
fn position(
    view: &dyn View,
    channel: ChannelNumber,
    tail: &TailRecord,
    query: &PageQuery,
) -> Result<Seq, ApplyError> {
    let ts = match query.anchor {
        Anchor::Seq(seq) => return Ok(seq),
        Anchor::Ts(ts) => ts,
    };
    let first = prev_seq(tail.oldest);
    let last = tail.head;
    match query.direction {
        Direction::After => partition_point(view, channel, first, last, |entry| entry.ts <= ts),
        Direction::Before => {
            let ts = if injected_bug!("ts_page_with_anchor") {
                Ts(ts.0 + 1)
            } else {
                ts
            };
            Ok(partition_point(view, channel, first, last, |entry| entry.ts < ts)?.next())
        }
    }
}

/// The previous seq, saturating at 0.
pub(crate) fn prev_seq(seq: Seq) -> Seq {
    Seq(seq.0.saturating_sub(1))
}

/// The size limits of a page.
struct Budget {
    entries: usize,
    bytes: usize,
    /// Whether the bodies of edits that a reader does not need are left out.
    is_compact: bool,
}

/// Reads entries `from..to` from one end until the budget is used up; ascending.
fn collect(
    view: &dyn View,
    channel: ChannelNumber,
    mut from: Seq,
    mut to: Seq,
    query: &PageQuery,
    budget: Budget,
) -> Result<Vec<Entry>, ApplyError> {
    let direction = query.direction;
    let mut entries: Vec<Entry> = Vec::new();
    let mut bytes = 0;
    'full: while from < to && entries.len() < budget.entries {
        let chunk = PAGE_SCAN_ENTRIES.min(budget.entries - entries.len());
        let low = keys::entry(channel, from);
        let high = keys::entry(channel, to);
        let found = match direction {
            Direction::After => view.scan(&low, &high, chunk)?,
            Direction::Before => view.scan_back(&low, &high, chunk)?,
        };
        if found.is_empty() {
            break;
        }
        let seqs: Result<Vec<Seq>, ApplyError> = found.iter().map(|(key, _)| seq_of(key)).collect();
        let seqs = seqs?;
        let first = seqs.iter().min().copied().unwrap_or_default();
        let last = seqs.iter().max().copied().unwrap_or_default();
        let change_states: BTreeMap<Seq, ChangeStateRecord> =
            change_states_in(view, channel, first, last.next())?
                .into_iter()
                .collect();
        for (seq, (key, value)) in seqs.into_iter().zip(found) {
            let record = EntryRecord::decode(&key, &value)?;
            let mut entry = if record.is_readable_by(query.reader) {
                render(view, channel, seq, record, change_states.get(&seq))?
            } else {
                redacted(seq, &record)
            };
            let freed = match budget.is_compact {
                true => drop_repeated_bodies(&mut entry, &mut entries),
                false => 0,
            };
            bytes = bytes + entry.size() - freed;
            // A message whose edits have just lost their bodies must be in the page.
            if bytes > budget.bytes && !entries.is_empty() && freed == 0 {
                break 'full;
            }
            match direction {
                Direction::After => from = entry.seq.next(),
                Direction::Before => to = entry.seq,
            }
            entries.push(entry);
        }
    }
    if direction == Direction::Before {
        entries.reverse();
    }
    Ok(entries)
}

/// Drops the bodies of edits that a page repeats once it has `entry` too. Returns the bytes by which the other `entries` have shrunk.
fn drop_repeated_bodies(entry: &mut Entry, entries: &mut [Entry]) -> usize {
    if entry.kind == EntryKind::Modify {
        let edited_ms = entry
            .annotations
            .as_ref()
            .map_or(0, |annotations| annotations.edited_ms);
        // An imported edit is older than its own `edited_ms`.
        let is_imported = entry.client_message_id == import::change_id(Seq(entry.seq.0.saturating_sub(1)));
        let is_superseded = edited_ms > entry.ts.millis() && !is_imported;
        if is_superseded || entries.iter().any(|other| other.seq == entry.target) {
            entry.body = Bytes::new();
        }
        return 0;
    }
    let is_edit = |other: &&mut Entry| other.kind == EntryKind::Modify && other.target == entry.seq;
    let edits = entries.iter_mut().filter(is_edit);
    edits.map(|edit| std::mem::take(&mut edit.body).len()).sum()
}
