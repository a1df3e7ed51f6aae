//! Loads the pages of a chat. A page may have only changes, removed messages or hidden replies, and no message to show.

use throng_protocol::ids::Seq;
use throng_protocol::limits::PAGE_ENTRIES_MAX;
use throng_protocol::message::{Direction, Entry, Hole};
use throng_protocol::timeline::{Row, Timeline};

use super::state::ChatState;
use crate::error::RequestError;
use crate::offline_cache::log_write_error;
use crate::store::StoreError;

/// The most pages of one search for a message, in the store and again on the edge. After that, the view shows a gap,
/// unless it has no message at all.
const SEARCH_PAGES_MAX: usize = 32;

/// The most stored pages that are read for their changes to an evicted page: more than a `SqliteStore` keeps.
const REPLAY_PAGES_MAX: usize = 40;

/// Whether a message ends a search: it is not removed, or it leads to its replies.
fn is_worth_showing(timeline: &Timeline, entry: &Entry) -> bool {
    let is_removed = entry.hole == Hole::Recalled.number() || entry.hole == Hole::Deleted.number();
    !is_removed || timeline.has_replies(entry.seq)
}

fn is_blank(timeline: &Timeline) -> bool {
    !timeline.messages().any(|entry| is_worth_showing(timeline, entry))
}

/// The anchor of the next page, if the first row before or after `from` is a gap. Before 0 is the newest row.
/// Removed messages without replies do not count.
fn next_anchor(timeline: &Timeline, from: Seq, direction: Direction) -> Option<Seq> {
    let is_before = direction == Direction::Before;
    let from = match from {
        Seq(0) if is_before => Seq(u64::MAX),
        from => from,
    };
    let mut rows = timeline.rows().filter(|row| match row {
        Row::Message(entry) if !is_worth_showing(timeline, entry) => false,
        Row::Message(entry) if is_before => entry.seq < from,
        Row::Message(entry) => entry.seq > from,
        Row::NotLoaded(gap) if is_before => gap.after.next() < from,
        Row::NotLoaded(gap) => gap.before.0.saturating_sub(1) > from.0,
    });
    match if is_before { rows.last()? } else { rows.next()? } {
        Row::Message(_) => None,
        Row::NotLoaded(gap) if is_before => Some(gap.before.min(from)),
        Row::NotLoaded(gap) => Some(gap.after.max(from)),
    }
}

/// Whether an entry must be fetched. A window evicts the replies that it hides as soon as they are loaded, and leaves no gap.
fn is_missing(timeline: &Timeline, seq: Seq) -> bool {
    if timeline.is_windowed() && (Seq(1)..=timeline.head()).contains(&seq) {
        return timeline
            .unloaded_gaps()
            .iter()
            .any(|gap| gap.after < seq && seq < gap.before);
    }
    !timeline.gaps(seq, seq).is_empty()
}

impl ChatState {
    /// Loads one page, from the local store if possible.
    pub(super) async fn scroll(
        &self,
        anchor: Seq,
        direction: Direction,
        hides_replies: bool,
    ) -> Result<(), RequestError> {
        if self.reads_store(direction) {
            self.load_stored(anchor, direction);
            let next = match direction {
                Direction::Before => Seq(anchor.0.saturating_sub(1)),
                Direction::After => anchor.next(),
            };
            if !self.read(hides_replies, |timeline| is_missing(timeline, next)) {
                return Ok(());
            }
        }
        self.fetch(anchor, direction, hides_replies).await
    }

    /// Without a window, the store has no newer entries than the timeline.
    fn reads_store(&self, direction: Direction) -> bool {
        direction == Direction::Before || self.has_window()
    }

    async fn fetch(
        &self,
        anchor: Seq,
        direction: Direction,
        hides_replies: bool,
    ) -> Result<(), RequestError> {
        self.load(anchor, direction, hides_replies).await?;
        self.redraw();
        // A skip may have overtaken the page.
        self.may_be_stale.notify_one();
        Ok(())
    }

    /// Loads pages until a message that is not removed lies before or after `from`, with no gap in between.
    pub(super) async fn search(
        &self,
        from: Seq,
        direction: Direction,
        hides_replies: bool,
    ) -> Result<(), RequestError> {
        if self.reads_store(direction) {
            self.search_store(from, direction, hides_replies);
        }
        // An older edge returns a few large edits per page. Their message is shown first, because the search may take long.
        let edited = self.read(hides_replies, |timeline| {
            timeline.edited_but_not_loaded().filter(|_| is_blank(timeline))
        });
        let edited = edited.filter(|_| direction == Direction::Before).map(Seq::next);
        // The store may have any number of changes and removed messages, and only the edge can skip them.
        for anchor in edited
            .into_iter()
            .chain(self.anchors(from, direction, hides_replies))
        {
            self.fetch(anchor, direction, hides_replies).await?;
        }
        Ok(())
    }

    /// Searches the local store for the next message before or after `from`, so that a chat shows it while offline.
    pub(super) fn search_store(&self, from: Seq, direction: Direction, hides_replies: bool) {
        for anchor in self.anchors(from, direction, hides_replies) {
            self.load_stored(anchor, direction);
        }
    }

    /// The anchors of a search. The caller loads each page before it takes the next; a page without progress is the last.
    fn anchors(
        &self,
        from: Seq,
        direction: Direction,
        hides_replies: bool,
    ) -> impl Iterator<Item = Seq> + Send {
        let (mut last, mut pages) = (None, 0);
        std::iter::from_fn(move || {
            pages += 1;
            let next = self.read(hides_replies, |timeline| {
                next_anchor(timeline, from, direction)
                    .filter(|_| pages <= SEARCH_PAGES_MAX || is_blank(timeline))
            })?;
            let has_progress = last.replace(next).is_none_or(|last| match direction {
                Direction::Before => next < last,
                Direction::After => next > last,
            });
            has_progress.then_some(next)
        })
    }

    fn load_stored(&self, anchor: Seq, direction: Direction) {
        let before = match direction {
            Direction::Before => anchor,
            Direction::After => Seq(anchor.0.saturating_add(u64::from(PAGE_ENTRIES_MAX))).next(),
        };
        let mut timeline = self.timeline.lock();
        if timeline.is_windowed() {
            drop(timeline);
            log_write_error(self.restore(before));
        } else {
            log_write_error(
                self.client
                    .load_stored(&self.group, &self.channel, &mut timeline, before),
            );
            drop(timeline);
        }
        self.redraw();
        // Stored messages may lack annotations.
        self.may_be_missing.notify_one();
        self.may_be_stale.notify_one();
    }

    /// Loads a stored page into a timeline that may have evicted the later changes to its messages. They are read from the store too.
    fn restore(&self, before: Seq) -> Result<(), StoreError> {
        let fill = |timeline: &mut Timeline, before| {
            self.client
                .load_stored(&self.group, &self.channel, timeline, before)
        };
        let mut page = Timeline::default();
        let mut replayed = Timeline::default();
        let mut anchor = Seq(0);
        fill(&mut page, before)?;
        if page.last().is_none() {
            return Ok(());
        }
        for _ in 0..REPLAY_PAGES_MAX {
            fill(&mut replayed, anchor)?;
            match replayed.first() {
                Some(first) if first != anchor && before != Seq(0) && first > before => anchor = first,
                _ => break,
            }
        }
        fill(&mut replayed, before)?;
        self.timeline.lock().restore(&page, &replayed);
        Ok(())
    }
}
