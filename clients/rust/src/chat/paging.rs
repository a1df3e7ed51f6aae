//! Loads the pages of a chat. A page may have only changes or hidden replies, and no message to show.

use throng_protocol::ids::Seq;
use throng_protocol::message::Direction;
use throng_protocol::timeline::{Row, Timeline};

use super::screen::Screen;
use crate::error::RequestError;
use crate::offline_cache::log_write_error;

/// The most pages of one search for a message, in the store and again on the edge. After that, the view shows a gap.
const SEARCH_PAGES_MAX: usize = 32;

/// The anchor of the next page, if the first row before or after `from` is a gap. Before 0 is the newest row.
fn next_anchor(timeline: &Timeline, from: Seq, direction: Direction) -> Option<Seq> {
    let is_before = direction == Direction::Before;
    let from = match from {
        Seq(0) if is_before => Seq(u64::MAX),
        from => from,
    };
    let mut rows = timeline.rows().filter(|row| match row {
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

impl Screen {
    /// Loads one page, from the local store if possible.
    pub(super) async fn scroll(
        &self,
        anchor: Seq,
        direction: Direction,
        hides_replies: bool,
    ) -> Result<(), RequestError> {
        if direction == Direction::Before {
            self.load_stored(anchor);
            let next = Seq(anchor.0.saturating_sub(1));
            if self.timeline.lock().gaps(next, next).is_empty() {
                return Ok(());
            }
        }
        self.fetch(anchor, direction, hides_replies).await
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

    /// Loads pages until the first row before or after `from` is a message.
    pub(super) async fn search(
        &self,
        from: Seq,
        direction: Direction,
        hides_replies: bool,
    ) -> Result<(), RequestError> {
        if direction == Direction::Before {
            self.search_store(from, hides_replies);
        }
        // The store may have any number of publications, and only the edge can skip them.
        for anchor in self.anchors(from, direction, hides_replies) {
            self.fetch(anchor, direction, hides_replies).await?;
        }
        Ok(())
    }

    /// Searches the local store for the last message before `from`, so that a chat shows it while offline.
    pub(super) fn search_store(&self, from: Seq, hides_replies: bool) {
        for anchor in self.anchors(from, Direction::Before, hides_replies) {
            self.load_stored(anchor);
        }
    }

    /// The anchors of a search. The caller loads each page before it takes the next; a page without progress is the last.
    fn anchors(
        &self,
        from: Seq,
        direction: Direction,
        hides_replies: bool,
    ) -> impl Iterator<Item = Seq> + Send {
        let mut last = None;
        let anchors = std::iter::from_fn(move || {
            let next = self.read(hides_replies, |timeline| next_anchor(timeline, from, direction))?;
            (last.replace(next) != Some(next)).then_some(next)
        });
        anchors.take(SEARCH_PAGES_MAX)
    }

    fn load_stored(&self, before: Seq) {
        let (client, group, channel) = (&self.client, &self.group, &self.channel);
        let known = client.stored(group, channel, &mut self.timeline.lock(), before);
        log_write_error(known);
        self.redraw();
        // Stored messages may lack annotations.
        self.may_be_missing.notify_one();
        self.may_be_stale.notify_one();
    }
}
