//! Views of a part of a channel: without replies, one thread, or the pins.
//!
//! A view of an index has a timeline of its own, so that its scattered messages add no rows to the channel's. It takes all
//! deliveries and skips, and is therefore kept current in the same way.

use std::cmp::Reverse;

use super::{AnnotatedEntry, Timeline, TimelineSlot};
use crate::frames::message::{Annotated, Direction, Entry, Page};
use crate::model::MessageIndex;
use crate::model::ids::Seq;
use crate::util::sort::sort_by_key;

/// The interface for a chat.
#[doc(hidden)]
impl Timeline {
    /// Sets whether the rows omit replies that are only in their thread.
    pub fn hide_replies(&mut self, hides_replies: bool) {
        self.hides_replies = hides_replies;
    }

    /// An empty timeline for an index of the same channel.
    pub fn for_index(&self, index: MessageIndex) -> Self {
        Self {
            index: Some(index),
            hidden: self.hidden.clone(),
            live_after: self.live_after,
            ..Self::new(self.epoch)
        }
    }

    /// Applies a page of the index. The range that it spans is no gap afterwards.
    pub fn indexed_page(&mut self, anchor: Seq, direction: Direction, read: &Annotated<Page>) {
        let Page {
            epoch,
            head,
            prev: next,
            ..
        } = read.frame;
        self.enter_epoch(epoch);
        let (after, before) = match (direction, anchor, next) {
            (Direction::After, _, Seq(0)) => (anchor, head.next()),
            (Direction::After, ..) => (anchor, next),
            (Direction::Before, Seq(0), _) => (next, head.next()),
            (Direction::Before, ..) => (next, anchor),
        };
        if self.predates_eviction(after.next(), before, head) {
            return;
        }
        for entry in &read.frame.entries {
            self.put(entry, Some(&read.annotations));
            self.mark_loaded(entry.seq, entry.seq, head);
        }
        self.trim_before(epoch, read.frame.oldest);
        self.skip_publications(epoch, Some(after), before, head);
        if let Some(MessageIndex::Replies(root)) = self.index {
            self.skip_publications(epoch, None, root.seq.next(), head);
        }
    }

    /// Whether a delivered entry has added a message to the index that is not loaded.
    pub fn has_unloaded_pin(&self, delivered: &AnnotatedEntry) -> bool {
        self.index == Some(MessageIndex::Pins)
            && delivered.annotations.pinned_ms != 0
            && delivered
                .annotates()
                .is_some_and(|seq| self.get(seq) == TimelineSlot::NotLoaded)
    }

    /// Whether a message belongs to the view.
    pub(super) fn is_listed(&self, entry: &Entry) -> bool {
        let thread_root = || self.annotations(entry.seq)?.thread_root;
        match self.index {
            None if self.hides_replies => {
                // A hole has no `thread_root`, so any uncounted one without replies may have been a reply.
                let is_uncounted = entry.qualities.as_ref().is_some_and(|options| options.uncounted);
                !is_uncounted || entry.hole == 0 && thread_root().is_none() || self.has_replies(entry.seq)
            }
            Some(MessageIndex::Replies(root)) => {
                root.epoch == self.epoch && (entry.seq == root.seq || thread_root() == Some(root.seq))
            }
            Some(MessageIndex::Pins) => self.pinned_ms(entry) != 0,
            None | Some(MessageIndex::Threads) => true,
        }
    }

    /// For a view of the pins, all its messages, latest pin first; otherwise none.
    pub(super) fn sorted_pins(&self) -> Vec<&Entry> {
        if self.index != Some(MessageIndex::Pins) {
            return Vec::new();
        }
        let mut pins: Vec<&Entry> = self.messages().collect();
        sort_by_key(&mut pins, |entry| Reverse((self.pinned_ms(entry), entry.seq)));
        pins
    }

    fn pinned_ms(&self, entry: &Entry) -> u64 {
        self.annotations(entry.seq).map_or(0, |all| all.pinned_ms)
    }
}
