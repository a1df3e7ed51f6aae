//! The next events of a channel's feed: entries and fences, interleaved in order.

use std::collections::BTreeMap;

use throng_protocol::cluster::{Anchor, Direction, FenceTable, Fenced, Page};
use throng_protocol::ids::{ChannelNumber, Epoch, Seq};
use throng_protocol::limits::{PAGE_BYTES_TARGET, PAGE_ENTRIES_MAX};
use throng_protocol::model::Fence;

use crate::limits::FENCES_PER_GROUP_MAX;
use crate::message::fence::ends;
use crate::message::page::{PageWanted, before, page};
use crate::message::place::{last_where, places};
use crate::message::within::{before_index, kept as fences};
use crate::record::{EntryStamp, LogRecord, TailRecord, read, read_present};
use crate::{ApplyError, View, keys};

/// What a feed has told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeedPosition {
    /// The incarnation of the log.
    pub epoch: Epoch,
    /// The last entry.
    pub sent: Seq,
    /// The version of the last fence.
    pub fenced: u64,
    /// The oldest entry that is kept.
    pub oldest: Seq,
}

/// What a feed tells next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FeedStep {
    /// Nothing now.
    Nothing,
    /// The page's entries.
    Entries {
        /// The page; its entries follow the position, or what is gone after it.
        page: Page,
        /// Whether more is there already.
        more: bool,
    },
    /// A fence whose place has come.
    Fence {
        /// Its place: the position, or the end of what is gone after it.
        after: Seq,
        /// The fence.
        fence: Fence,
    },
    /// Entries are gone by retention. Said first where they lie after the position, and last elsewhere.
    Kept {
        /// The oldest entry that is kept.
        oldest: Seq,
    },
    /// Fences after the position were folded before they were told: the follower needs a new
    /// table.
    Folded,
    /// The log was rebuilt: the follower starts anew.
    Reset {
        /// The incarnation of the log.
        epoch: Epoch,
        /// Its last entry.
        head: Seq,
    },
}

/// What a feed tells next; `None` if the channel's log is not on this shard.
pub fn feed_step(
    view: &dyn View,
    channel: ChannelNumber,
    at: &FeedPosition,
) -> Result<Option<FeedStep>, ApplyError> {
    let Some(log) = read::<LogRecord>(view, &keys::log(channel))? else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    if log.epoch != at.epoch || at.sent > tail.head {
        return Ok(Some(FeedStep::Reset {
            epoch: log.epoch,
            head: tail.head,
        }));
    }
    let kept = (at.oldest < tail.oldest).then_some(FeedStep::Kept { oldest: tail.oldest });
    if at.sent.next() < tail.oldest && kept.is_some() {
        return Ok(kept);
    }
    let ends = ends(view, log.info.group_ref())?;
    if at.fenced < ends.floor {
        return Ok(Some(FeedStep::Folded));
    }
    // What is gone after the position is passed. Fences among it lie before what is kept, and are told one by one.
    let sent = at.sent.max(before(tail.oldest));
    let mut until = None;
    if at.fenced < ends.last
        && let Some((version, fence)) = fences(view, &log.info, at.fenced, ends.last, 1)?.pop()
    {
        let earlier = |entry: &EntryStamp| entry.index < fence.index;
        let after = last_where(view, channel, sent, tail.head, earlier)?;
        if after == sent {
            let (number, kind) = (fence.number, fence.kind);
            let fence = Fence {
                version,
                number,
                kind,
            };
            return Ok(Some(FeedStep::Fence { after, fence }));
        }
        until = Some(after);
    }
    let step = entries(view, channel, sent, until)?;
    Ok(match step {
        Some(FeedStep::Nothing) => kept.or(Some(FeedStep::Nothing)),
        step => step,
    })
}

/// Entries after a position, none after `until`.
fn entries(
    view: &dyn View,
    channel: ChannelNumber,
    sent: Seq,
    until: Option<Seq>,
) -> Result<Option<FeedStep>, ApplyError> {
    let wanted = PageWanted {
        anchor: Anchor::Seq(sent),
        direction: Direction::After,
        limit: PAGE_ENTRIES_MAX,
        bytes_target: PAGE_BYTES_TARGET,
        fences: false,
        reader: None,
    };
    let Some(mut page) = page(view, channel, &wanted)? else {
        return Ok(None);
    };
    if let Some(until) = until {
        page.entries.retain(|entry| entry.seq <= until);
    }
    let Some(last) = page.entries.last().map(|entry| entry.seq) else {
        return Ok(Some(FeedStep::Nothing));
    };
    let more = until.is_some() || last < page.head;
    Ok(Some(FeedStep::Entries { page, more }))
}

/// The fences of a channel's group as a feed that begins after `from` has them; `None` if the
/// channel's log is not on this shard.
pub fn fence_table(
    view: &dyn View,
    channel: ChannelNumber,
    from: Seq,
) -> Result<Option<FenceTable>, ApplyError> {
    fence_table_since(view, channel, from, 0)
}

/// [`fence_table`] for an edge that holds the fences up to version `held`, in the log's current epoch: those are neither
/// read nor listed. The table is full if the floor has reached `held`, or if this replica has not.
pub fn fence_table_since(
    view: &dyn View,
    channel: ChannelNumber,
    from: Seq,
    held: u64,
) -> Result<Option<FenceTable>, ApplyError> {
    let Some(log) = read::<LogRecord>(view, &keys::log(channel))? else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    let ends = ends(view, log.info.group_ref())?;
    let next = from.next().max(tail.oldest);
    let last = if next > tail.head {
        ends.last
    } else {
        let next = EntryStamp::read(view, &keys::entry(channel, next))?;
        before_index(view, &log.info, &ends, next.index)?
    };
    let is_trusted = ends.floor < held && held <= ends.last;
    let base = if is_trusted { held.min(last) } else { 0 };
    let after = base.max(ends.floor);
    let mut latest = BTreeMap::new();
    for (version, fence) in fences(view, &log.info, after, last, FENCES_PER_GROUP_MAX as usize)? {
        if fence.kind.ends_reading() {
            latest.insert(fence.number, (version, fence.index));
        }
    }
    let mut latest: Vec<_> = latest
        .into_iter()
        .map(|(number, (version, index))| (version, number, index))
        .collect();
    latest.sort_unstable();
    let indexes: Vec<u64> = latest.iter().map(|(_, _, index)| *index).collect();
    let start = before(tail.oldest);
    let end = from.min(tail.head).max(start);
    let places = places(view, channel, start, end, &indexes)?;
    let fenced = latest.into_iter().zip(places);
    let fenced = fenced.map(|((version, number, _), after)| Fenced {
        number,
        version,
        after,
    });
    Ok(Some(FenceTable {
        floor: ends.floor,
        last,
        fenced: fenced.collect(),
        oldest: tail.oldest,
        private: log.private > 0,
        base,
    }))
}
