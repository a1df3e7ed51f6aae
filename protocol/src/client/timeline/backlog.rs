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
use crate::model::MessageIndex;
use crate::model::ids::{Epoch, Position, Seq};
use crate::model::limits::ABSENCE_ENTRIES_MAX;

/// Most runs of publications that a timeline remembers. A forgotten one is a gap again, which one request closes.
const PUBLICATION_RUNS_MAX: usize = 1_024;

/// A gap between two entries that has not been loaded yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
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
    NotLoaded(Gap),
}

/// Whether a client at `current` is so far behind that it should skip to `head` instead of resuming.
pub fn starts_at_head(current: Seq, head: Seq) -> bool {
    head.0.saturating_sub(current.0) > ABSENCE_ENTRIES_MAX
}

impl Timeline {
    /// The last loaded entry, after which a returning client resumes. `None` if the timeline is empty.
    pub fn last(&self) -> Option<Position> {
        let (_, range) = self.ranges.0.last_key_value()?;
        Some(Position {
            epoch: self.epoch,
            seq: range.to,
        })
    }

    /// Whether a returning client should skip to `head`: it loads the newest page and leaves the gap
    /// [`Gap`]. Otherwise it resumes after [`Self::last`].
    pub fn starts_at_head(&self, head: Seq) -> bool {
        self.last().is_none_or(|last| starts_at_head(last.seq, head))
    }

    /// Records what a page before `anchor` with `skip_publications` has left out: the entries after its `last` one,
    /// which is `None` if it is empty. Apply the page first; it was read when the log ended at `head`.
    ///
    /// The range is no gap to show or to fill. It is not loaded either, so earlier messages become [stale](Self::stale).
    pub fn skip_publications(&mut self, epoch: Epoch, last: Option<Seq>, anchor: Seq, head: Seq) {
        self.skip_run(false, epoch, last, anchor, head);
    }

    /// Like [`Self::skip_publications`], for any run without a message to show. If the page `has_skipped_replies` too, the range stays a
    /// gap for views that show replies.
    #[doc(hidden)]
    pub fn skip_run(
        &mut self,
        has_skipped_replies: bool,
        epoch: Epoch,
        last: Option<Seq>,
        anchor: Seq,
        head: Seq,
    ) {
        let from = last.unwrap_or(Seq(0)).next().max(self.evicted_before);
        let to = Seq(anchor.0.saturating_sub(1)).min(head);
        if epoch != self.epoch || from > to {
            return;
        }
        let runs = if has_skipped_replies {
            &mut self.replies
        } else {
            &mut self.publications
        };
        runs.mark_loaded(from, to, to);
        let runs = &mut runs.0;
        while runs.len() > PUBLICATION_RUNS_MAX {
            // Spare the runs near the scroll position.
            if runs.range(..from).count() > PUBLICATION_RUNS_MAX / 2 {
                runs.pop_first();
            } else {
                runs.pop_last();
            }
        }
    }

    /// The end of the last known run of publications; 0 if there is none.
    pub(super) fn last_publication(&self) -> Seq {
        self.publications
            .0
            .last_key_value()
            .map_or(Seq(0), |(_, run)| run.to)
    }

    /// The gaps before the last loaded entry, ascending. Ranges removed by retention or evicted by
    /// [`Self::evict_before`] are omitted, because no page can fill them, and so are skipped publications.
    pub fn unloaded_gaps(&self) -> Vec<Gap> {
        if self.index == Some(MessageIndex::Pins) {
            return Vec::new();
        }
        let last = self.last().unwrap_or_default().seq;
        let gaps = self.gaps(self.evicted_before.max(Seq(1)), last).into_iter();
        let gaps = gaps.flat_map(|(from, to)| self.publications.gaps(from, to));
        let gaps = gaps.flat_map(|(from, to)| {
            if self.hides_replies {
                self.replies.gaps(from, to)
            } else {
                vec![(from, to)]
            }
        });
        gaps.map(|(from, to)| Gap {
            after: Seq(from.0 - 1),
            before: to.next(),
        })
        .collect()
    }

    /// The loaded messages and the gaps between them, ascending, excluding messages that the user has hidden.
    /// A view of the pins has the latest pin first.
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        let mut gaps = self.unloaded_gaps().into_iter().peekable();
        let pins = self.sorted_pins();
        let ascending = self.messages().skip(pins.len());
        let mut messages = pins.into_iter().chain(ascending).peekable();
        std::iter::from_fn(move || {
            let next = messages.peek().map(|message| message.seq);
            let gap = gaps.next_if(|gap| next.is_none_or(|next| gap.before <= next));
            gap.map(Row::NotLoaded)
                .or_else(|| messages.next().map(Row::Message))
        })
    }
}
