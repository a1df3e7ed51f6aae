//! The keyed rows of a chat, as diffs.
//!
//! Each reader keeps the rows that it has last received, and a diff is a sorted merge of those with the timeline. Nothing is queued,
//! so a slow reader gets one diff for all that it has missed. Only the rows that differ are copied.

use std::fmt;
use std::future::ready;
use std::sync::Arc;

use throng_protocol::ids::{ClientMessageId, Position, Seq, UserId};
use throng_protocol::message::Entry;
use throng_protocol::model::MessageIndex;
use throng_protocol::timeline::{AnnotatedEntry, Gap, ReactionView, Row, Timeline};
use tokio::sync::watch;

use super::Chat;
use super::state::is_stored_as;
use super::window::Window;
use crate::error::RequestError;
use crate::{Outbox, PendingMessage};

/// One reader's rows of a [`Chat`], which [`Chat::next_diff`] keeps current: messages and gaps, and then pending messages.
#[derive(Debug, Default)]
pub struct ChatView {
    omits_pending: bool,
    rows: Vec<Arc<ChatItem>>,
    /// `None` before the first diff.
    sources: Option<Sources>,
}

#[derive(Debug)]
struct Sources {
    versions: watch::Receiver<(u64, Option<RequestError>)>,
    outbox: watch::Receiver<Outbox>,
    window: watch::Receiver<Window>,
}

/// A row of a [`ChatView`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChatItem {
    /// Unique in the view, and constant while the row is in it. A pending message passes it on to its stored message.
    pub key: ChatItemKey,
    /// What to display.
    pub content: ChatItemContent,
}

/// The identity of a [`ChatItem`], for the list of a user interface. Its text is unique too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ChatItemKey(char, u64, u64);

/// The content of a [`ChatItem`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[expect(clippy::large_enum_variant, reason = "rows are shared, and most are messages")]
pub enum ChatItemContent {
    /// A stored message.
    #[non_exhaustive]
    Message {
        /// The message in its current state.
        message: AnnotatedEntry,
        /// The reactions to display, which include the user's unpublished changes.
        reactions: Vec<ReactionView>,
    },
    /// A range that may contain messages. Load it when it becomes visible.
    #[non_exhaustive]
    Gap {
        /// The argument for [`Chat::load_older`] or [`Chat::load_newer`].
        gap: Gap,
        /// The approximate number of messages, if the edge has skipped them.
        skipped: Option<u64>,
    },
    /// A message of the user that is on its way, or has failed.
    Pending(PendingMessage),
}

/// The difference between two states of a [`ChatView`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChatDiff {
    /// Ascending. Apply all of them in this order before you draw: a row that moves is removed by one and inserted by another.
    pub splices: Vec<ChatSplice>,
}

/// The replacement of a range of rows.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChatSplice {
    /// The start of the range, after the earlier splices of the diff.
    pub index: usize,
    /// The length of the range.
    pub removed: usize,
    /// The rows that take its place.
    pub inserted: Vec<Arc<ChatItem>>,
}

impl Chat {
    /// Waits until the chat differs from `view`, updates the view, and returns the difference. The first call for a view returns at
    /// once, with all rows. Each reader has a view of its own. Cancel-safe.
    ///
    /// A pending row and its stored message are exchanged in one diff. An error is final, as for [`Self::changed`].
    pub async fn next_diff(&self, view: &mut ChatView) -> Result<ChatDiff, RequestError> {
        let state = &self.shared.state;
        let window = self.window.subscribe();
        view.sources
            .take_if(|sources| !sources.window.same_channel(&window));
        let mut diff = ChatDiff::default();
        while let Some(sources) = &mut view.sources {
            let ended = sources.versions.borrow().1.clone();
            tokio::select! {
                biased;
                Ok(()) = sources.versions.changed() => {}
                Ok(()) = sources.outbox.changed(), if !view.omits_pending => {}
                Ok(()) = sources.window.changed() => {}
                Some(error) = ready(ended) => return Err(error),
            }
            self.update(view, &mut diff);
            if !diff.splices.is_empty() {
                return Ok(diff);
            }
        }
        let versions = state.versions.subscribe();
        let outbox = state.client.outbox();
        view.sources = Some(Sources {
            versions,
            outbox,
            window,
        });
        // Any rows are those of another chat.
        view.rows.drain(..).for_each(|_| diff.splice_at(0).removed += 1);
        self.update(view, &mut diff);
        Ok(diff)
    }

    fn update(&self, view: &mut ChatView, diff: &mut ChatDiff) {
        let state = &self.shared.state;
        let window = *self.window.borrow();
        let user = state.user();
        state.read(window.hides_replies, |timeline| {
            let mut pending = if view.omits_pending {
                Vec::new()
            } else {
                state.pending(timeline, user.as_ref())
            };
            pending.retain(|message| match state.index {
                None => message.is_in_channel() || !window.hides_replies,
                Some(MessageIndex::Replies(root)) => message.thread() == Some(root),
                Some(_) => false,
            });
            let mut merge = Merge {
                timeline,
                is_pin_view: state.index == Some(MessageIndex::Pins),
                user: user.as_ref(),
                old: std::mem::take(&mut view.rows).into_iter(),
                new: &mut view.rows,
                diff,
            };
            merge.run(&window.rows(timeline, state.index), pending);
        });
    }
}

impl ChatView {
    /// An empty view that shows the user's pending and failed messages.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty view of the stored messages only.
    pub fn without_pending() -> Self {
        Self {
            omits_pending: true,
            ..Self::default()
        }
    }

    /// The rows as of the last diff.
    pub fn rows(&self) -> &[Arc<ChatItem>] {
        &self.rows
    }
}

impl ChatDiff {
    /// The splice that ends at this index of the new rows.
    fn splice_at(&mut self, index: usize) -> &mut ChatSplice {
        let end = self.splices.last().map(|last| last.index + last.inserted.len());
        if end != Some(index) {
            self.splices.push(ChatSplice {
                index,
                removed: 0,
                inserted: Vec::new(),
            });
        }
        let last = self.splices.len() - 1;
        &mut self.splices[last]
    }
}

impl fmt::Display for ChatItemKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A fixed width, so that the size of a diff does not depend on the length of the log.
        write!(f, "{}{:016x}{:016x}", self.0, self.1, self.2)
    }
}

impl ChatItemKey {
    fn for_message(at: Position) -> Self {
        Self('m', u64::from(at.epoch.0), at.seq.0)
    }

    fn for_gap(gap: Gap) -> Self {
        Self('g', gap.after.0, gap.before.0)
    }

    fn for_pending(id: ClientMessageId) -> Self {
        Self('p', 0, id.0)
    }
}

/// The sort key of a message or a gap.
type Rank = (u64, u64);

/// One pass over the old and the new rows.
struct Merge<'a> {
    timeline: &'a Timeline,
    is_pin_view: bool,
    user: Option<&'a UserId>,
    old: std::vec::IntoIter<Arc<ChatItem>>,
    new: &'a mut Vec<Arc<ChatItem>>,
    diff: &'a mut ChatDiff,
}

impl Merge<'_> {
    fn run(&mut self, rows: &[Row<'_>], pending: Vec<PendingMessage>) {
        let old = self.old.as_slice().iter().rev();
        let mut was_pending: Vec<PendingMessage> = old.map_while(|row| pending_of(row).cloned()).collect();
        for row in rows {
            match *row {
                Row::Message(entry) => self.message(entry, &mut was_pending),
                Row::NotLoaded(gap) => {
                    let old = self.seek((gap.after.0, 1));
                    let skipped = self.timeline.skipped(gap);
                    self.replace(
                        old,
                        ChatItemKey::for_gap(gap),
                        ChatItemContent::Gap { gap, skipped },
                    );
                }
            }
        }
        // Pending messages are added at the end, so an old row that precedes the next one has left.
        for message in pending {
            let key = ChatItemKey::for_pending(message.id());
            self.remove_while(&|row| row.key != key);
            let old = self.old.next();
            self.replace(old, key, ChatItemContent::Pending(message));
        }
        self.remove_while(&|_| true);
    }

    fn message(&mut self, entry: &Entry, was_pending: &mut Vec<PendingMessage>) {
        let timeline = self.timeline;
        let seq = entry.seq;
        let annotations = timeline.annotations(seq);
        let reactions = timeline.reactions(seq);
        let pinned_ms = annotations.map_or(0, |all| all.pinned_ms);
        let old = self.seek(message_rank(self.is_pin_view, seq, pinned_ms));
        let mut key = None;
        if let Some(row) = &old
            && let ChatItemContent::Message {
                message,
                reactions: views,
            } = &row.content
            && message.epoch == timeline.epoch()
        {
            // Bodies are not compared: one changes only with its version.
            let state = |entry: &Entry| (entry.version, entry.hole, entry.keys_elsewhere);
            let previous = Some(&message.annotations).filter(|all| !all.is_empty());
            if (state(&message.entry), previous, views) == (state(entry), annotations, &reactions) {
                return self.new.extend(old);
            }
            key = Some(row.key);
        }
        let key = key.or_else(|| {
            let found = was_pending
                .iter()
                .position(|sent| is_stored_as(sent, entry, self.user))?;
            Some(ChatItemKey::for_pending(was_pending.swap_remove(found).id()))
        });
        let annotations = annotations.cloned().unwrap_or_default();
        let message = AnnotatedEntry::new(timeline.epoch(), entry.clone(), annotations);
        let key = key.unwrap_or(ChatItemKey::for_message(message.position()));
        self.replace(old, key, ChatItemContent::Message { message, reactions });
    }

    /// Removes the old rows before `rank`, and takes the one that has it.
    fn seek(&mut self, rank: Rank) -> Option<Arc<ChatItem>> {
        let is_pin_view = self.is_pin_view;
        let rank_of = |row: &ChatItem| match &row.content {
            ChatItemContent::Message { message, .. } => {
                message_rank(is_pin_view, message.entry.seq, message.annotations.pinned_ms)
            }
            ChatItemContent::Gap { gap, .. } => (gap.after.0, 1),
            ChatItemContent::Pending(_) => (u64::MAX, u64::MAX),
        };
        self.remove_while(&|row| rank_of(row) < rank);
        self.old.as_slice().first().filter(|row| rank_of(row) == rank)?;
        self.old.next()
    }

    fn remove_while(&mut self, has_left: &dyn Fn(&ChatItem) -> bool) {
        while self.old.as_slice().first().is_some_and(|row| has_left(row)) {
            self.old.next();
            self.diff.splice_at(self.new.len()).removed += 1;
        }
    }

    fn replace(&mut self, old: Option<Arc<ChatItem>>, key: ChatItemKey, content: ChatItemContent) {
        let row = ChatItem { key, content };
        if old.as_deref() == Some(&row) {
            return self.new.extend(old);
        }
        let (row, splice) = (Arc::new(row), self.diff.splice_at(self.new.len()));
        splice.removed += usize::from(old.is_some());
        splice.inserted.push(Arc::clone(&row));
        self.new.push(row);
    }
}

fn message_rank(is_pin_view: bool, seq: Seq, pinned_ms: u64) -> Rank {
    if is_pin_view {
        (!pinned_ms, !seq.0)
    } else {
        (seq.0, 0)
    }
}

fn pending_of(row: &ChatItem) -> Option<&PendingMessage> {
    match &row.content {
        ChatItemContent::Pending(message) => Some(message),
        _ => None,
    }
}
