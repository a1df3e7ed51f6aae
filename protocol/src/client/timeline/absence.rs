//! Returning after an absence: where the client starts, and which ranges are not loaded.
//!
//! ```text
//!  held before ─────┐ not loaded          ┌─ newest page ─┐ live ──►
//!  1 ............ 40 │ 41 ......... 5,700 │ 5,701 .. 6,000 │ 6,001 ...
//!                    └► After 40   Before 5,701 ◄┘
//! ```
//!
//! A range that is not loaded may contain messages, changes and holes. It stays unknown until a page loads it
//! or retention is known to have removed it.

use super::Timeline;
use crate::frames::message::Entry;
use crate::model::ids::{Position, Seq};
use crate::model::limits::ABSENCE_ENTRIES_MAX;

/// A gap between two entries that has not been loaded yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NotLoaded {
    /// The entry before the gap; a page after it fills the gap from the older end.
    pub after: Seq,
    /// The entry after the gap; a page before it fills the gap from the newer end.
    pub before: Seq,
}

/// One display row of a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Row<'a> {
    /// A message in its current state.
    Message(&'a Entry),
    /// A gap that may contain messages.
    NotLoaded(NotLoaded),
}

/// Whether a client at `held` is so far behind that it should skip to `head` instead of resuming.
pub fn begins_at_head(held: Seq, head: Seq) -> bool {
    head.0.saturating_sub(held.0) > ABSENCE_ENTRIES_MAX
}

impl Timeline {
    /// The last loaded entry, after which a returning client resumes. `None` if the timeline is empty.
    pub fn last(&self) -> Option<Position> {
        let (_, stretch) = self.stretches.0.last_key_value()?;
        Some(Position {
            epoch: self.epoch,
            seq: stretch.to,
        })
    }

    /// Whether a returning client should skip to `head`: it loads the newest page and leaves the gap
    /// [`NotLoaded`]. Otherwise it resumes after [`Self::last`].
    pub fn begins_at_head(&self, head: Seq) -> bool {
        self.last().is_none_or(|last| begins_at_head(last.seq, head))
    }

    /// The gaps before the last loaded entry, ascending. Ranges removed by retention or evicted by
    /// [`Self::forget_before`] are omitted, because no page can fill them.
    pub fn not_loaded(&self) -> Vec<NotLoaded> {
        let last = self.last().unwrap_or_default().seq;
        let gaps = self.gaps(self.forgotten.max(Seq(1)), last).into_iter();
        gaps.map(|(from, to)| NotLoaded {
            after: Seq(from.0 - 1),
            before: to.next(),
        })
        .collect()
    }

    /// The loaded messages and the gaps between them, ascending, excluding messages that the user has hidden.
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        let mut gaps = self.not_loaded().into_iter().peekable();
        let mut messages = self.messages().peekable();
        std::iter::from_fn(move || {
            let next = messages.peek().map(|message| message.seq);
            let gap = gaps.next_if(|gap| next.is_none_or(|next| gap.before <= next));
            gap.map(Row::NotLoaded)
                .or_else(|| messages.next().map(Row::Message))
        })
    }
}
