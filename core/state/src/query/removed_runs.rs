//! Runs of entries that show no message: changes, and recalled or deleted messages without replies. A view skips them.
//!
//! No such entry ever gets content again, so a run that was found once stays valid.

use throng_protocol::cluster::Direction;
use throng_protocol::ids::{ChannelNumber, Seq};
use throng_protocol::model::{EntryKind, Hole};

use crate::error::ApplyError;
use crate::keys;
use crate::limits::{ERASURE_SCAN_BYTES_MAX, PLACEHOLDER_DISTANCE_MAX, REMOVED_RUN_SCAN_MAX};
use crate::record::{AnnotationsRecord, ChangeStateRecord, EntryRecord, LogRecord, TailRecord, read};
use crate::view::View;

/// A channel's log, if it is on this shard.
pub fn log(view: &dyn View, channel: ChannelNumber) -> Result<Option<LogRecord>, ApplyError> {
    read(view, &keys::log(channel))
}

/// The search for the far end of a run.
#[derive(Debug, Clone, Copy)]
pub struct RunSearch {
    pub channel: ChannelNumber,
    pub direction: Direction,
    /// Whether the replies that are only in their threads belong to runs.
    pub skips_replies: bool,
    /// The start of the search, which is not part of the run.
    pub anchor: Seq,
    /// The farthest entry of the run so far, or else `anchor`.
    pub end: Seq,
}

impl RunSearch {
    /// The entry that the search examines next.
    pub fn next_seq(&self) -> Seq {
        match self.direction {
            Direction::Before => Seq(self.end.0.saturating_sub(1)),
            Direction::After => Seq(self.end.0.saturating_add(1)),
        }
    }

    /// Extends the run by a bounded number of entries. Returns whether it has found the end.
    pub fn step(&mut self, view: &dyn View) -> Result<bool, ApplyError> {
        let Some(tail) = read::<TailRecord>(view, &keys::tail(self.channel))? else {
            return Ok(true);
        };
        let mut bytes = 0;
        for _ in 0..REMOVED_RUN_SCAN_MAX {
            let seq = self.next_seq();
            let entry = read::<EntryRecord>(view, &keys::entry(self.channel, seq))?;
            let Some(entry) = entry.filter(|_| seq >= tail.oldest) else {
                return Ok(true);
            };
            let is_shown =
                entry.kind == EntryKind::Message && !(self.skips_replies && entry.is_thread_only());
            if is_shown && !self.is_removed(view, seq)? {
                return Ok(true);
            }
            self.end = seq;
            bytes += entry.body.len();
            if bytes > ERASURE_SCAN_BYTES_MAX {
                break;
            }
        }
        Ok(false)
    }

    /// The anchor of the page beyond the run. That page includes the run's farthest removed message, if it is near the end.
    pub fn page_anchor(&self, view: &dyn View) -> Result<Seq, ApplyError> {
        let inwards = |distance| match self.direction {
            Direction::Before => Seq(self.end.0 + distance),
            Direction::After => Seq(self.end.0 - distance),
        };
        // At least one entry is skipped, so that a reader makes progress whatever its page size.
        let skippable = self.anchor.0.abs_diff(self.end.0).saturating_sub(1);
        for distance in 0..skippable.min(PLACEHOLDER_DISTANCE_MAX) {
            if self.is_removed(view, inwards(distance))? {
                return Ok(inwards(distance + 1));
            }
        }
        Ok(self.end)
    }

    fn is_removed(&self, view: &dyn View, seq: Seq) -> Result<bool, ApplyError> {
        let change_state = read::<ChangeStateRecord>(view, &keys::change_state(self.channel, seq))?;
        if change_state.is_none_or(|change_state| change_state.hole == Hole::None) {
            return Ok(false);
        }
        // The placeholder of a root leads to its replies.
        let live = read::<AnnotationsRecord>(view, &keys::annotations(self.channel, seq))?;
        Ok(live.is_none_or(|live| live.replies == 0))
    }
}
