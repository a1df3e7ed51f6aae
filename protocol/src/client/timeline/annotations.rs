//! The annotations of cached messages, and the user's own reactions to them.

use super::reactions::{OwnReactionState, ReactionView};
use super::{Timeline, TimelineSlot};
use crate::frames::message::{AnnotationMap, Entry, React, ReactionChanged};
use crate::model::ids::{Epoch, Position, Seq};
use crate::model::{Annotations, EntryKind, ReactionAction, ReactionName, ThreadSummary};

/// Most messages whose own reactions are kept ahead of their delivery, as when the user reacts right after an ack.
const UNDELIVERED_MAX: usize = 64;

/// A message, or a change to one, with its annotations.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct AnnotatedEntry {
    /// The epoch of the channel's log.
    pub epoch: Epoch,
    /// The message or change.
    pub entry: Entry,
    /// The complete annotations of the message that [`Self::annotates`] names.
    pub annotations: Annotations,
}

impl AnnotatedEntry {
    /// Combines an entry with its annotations.
    pub fn new(epoch: Epoch, entry: Entry, annotations: Annotations) -> Self {
        Self {
            epoch,
            entry,
            annotations,
        }
    }

    /// The entry's position, which identifies a message in changes, reactions and quotes.
    pub fn position(&self) -> Position {
        let (epoch, seq) = (self.epoch, self.entry.seq);
        Position { epoch, seq }
    }

    /// The message whose annotations the entry replaces: itself, or the target of an edit, a publication or a removal.
    /// A removed root keeps its summary of replies.
    pub fn annotates(&self) -> Option<Seq> {
        match self.entry.target {
            Seq(0) => (self.entry.kind == EntryKind::Message.number()).then_some(self.entry.seq),
            target => replaces_annotations(&self.entry).then_some(target),
        }
    }
}

pub(super) fn is_publication(change: &Entry) -> bool {
    let has_keys = !change.expansion.is_empty() || !change.removed.is_empty();
    change.kind == EntryKind::Expand.number() && change.hole == 0 && !has_keys
}

pub(super) fn replaces_annotations(change: &Entry) -> bool {
    change.hole != 0 || change.kind == EntryKind::Modify.number() || is_publication(change)
}

/// The annotations that an entry carries; `None` if it may have some, but comes from a source that drops them.
pub(super) fn entry_annotations(entry: &Entry, source: Option<&AnnotationMap>) -> Option<Annotations> {
    let is_plain = entry.hole != 0 || entry.version == Seq(0) && entry.target == Seq(0);
    match source {
        Some(all) => Some(all.get(entry.seq).cloned().unwrap_or_default()),
        None => is_plain.then(Annotations::default),
    }
}

/// The summary that a change gives a removed message; `None` if it keeps its own. Only a publication can empty it.
pub(super) fn placeholder_summary(change: &Entry, annotations: Option<Annotations>) -> Option<ThreadSummary> {
    // With a hole, an expansion has no keys either, so only the sender identifies a publication.
    let is_from_cluster = change.sender_number.0 == 0 && change.client_message_id.0 == 0;
    let is_published = change.kind == EntryKind::Expand.number() && is_from_cluster;
    Some(annotations?.replies).filter(|summary| is_published || summary.count != 0)
}

/// What a timeline knows of a message besides its entry. A plain message has none.
#[derive(Debug, Clone, Default)]
pub(super) struct MessageExtras {
    annotations: Annotations,
    /// The message's version comes from a source that drops annotations.
    is_outdated: bool,
    own_reactions: OwnReactionState,
}

impl Timeline {
    /// The annotations of a message as published; `None` if they are empty, or the message is not shown. A removed message
    /// has only its summary of replies.
    pub fn annotations(&self, seq: Seq) -> Option<&Annotations> {
        let annotations = &self.extras.get(&seq)?.annotations;
        let is_shown = matches!(self.get(seq), TimelineSlot::Message(_));
        (is_shown && !annotations.is_empty()).then_some(annotations)
    }

    /// Whether a shown message has replies. Its placeholder then leads to them, so do not hide it or merge it with others.
    pub fn has_replies(&self, seq: Seq) -> bool {
        self.annotations(seq).is_some_and(|all| all.replies.count != 0)
    }

    /// A copy of a shown message, with its annotations.
    pub fn message(&self, seq: Seq) -> Option<AnnotatedEntry> {
        let TimelineSlot::Message(entry) = self.get(seq) else {
            return None;
        };
        let annotations = self.annotations(seq).cloned().unwrap_or_default();
        Some(AnnotatedEntry::new(self.epoch, entry.clone(), annotations))
    }

    /// The reactions to display with a message, in the order of their first use. In a chat, they include the user's own changes
    /// before those are published.
    pub fn reactions(&self, seq: Seq) -> Vec<ReactionView> {
        let has_content = matches!(self.get(seq), TimelineSlot::Message(entry) if entry.hole == 0);
        let extras = self.extras.get(&seq).filter(|_| has_content);
        extras.map_or_else(Vec::new, |extras| {
            extras.own_reactions.views(&extras.annotations.reactions)
        })
    }

    /// The changed messages whose annotations must be fetched, ascending: they came through a method that takes none.
    pub fn stale_annotations(&self) -> Vec<Seq> {
        let outdated = self.extras.iter().filter(|(_, extras)| extras.is_outdated);
        outdated.map(|(seq, _)| *seq).collect()
    }

    /// Like [`Self::deliver`], for one entry with its annotations.
    pub fn deliver_entry(&mut self, prev: Seq, annotated: &AnnotatedEntry) {
        let entry = &annotated.entry;
        let mut all = AnnotationMap::default();
        all.insert(entry.seq, annotated.annotations.clone());
        self.enter_epoch(annotated.epoch);
        self.apply_entries(
            prev,
            entry.seq,
            entry.seq,
            std::slice::from_ref(entry),
            Some(&all),
        );
    }

    /// Replaces a message's annotations. Unless they have arrived live, the user may be among the reactors without a notice.
    pub(super) fn annotate(&mut self, seq: Seq, annotations: Option<Annotations>, is_live: bool) {
        if annotations.as_ref().is_some_and(Annotations::is_empty) && !self.extras.contains_key(&seq) {
            return;
        }
        let extras = self.extras.get_or_insert_with(seq, MessageExtras::default);
        extras.is_outdated = annotations.is_none();
        if let Some(new) = annotations {
            let was_cleared = new.reactions.cleared > extras.annotations.reactions.cleared;
            extras.own_reactions.reconcile(&new.reactions, was_cleared);
            if !is_live {
                extras.own_reactions.load(&new.reactions);
            }
            extras.annotations = new;
        }
    }

    /// Drops all that is known of a removed message except its summary, which `summary` replaces if it is given.
    pub(super) fn set_placeholder_summary(&mut self, seq: Seq, summary: Option<ThreadSummary>) {
        let previous = self.extras.remove(&seq).map(|extras| extras.annotations.replies);
        let annotations = Annotations {
            replies: summary.or(previous).unwrap_or_default(),
            ..Annotations::default()
        };
        self.annotate(seq, Some(annotations), false);
    }

    /// The annotations of a cached message; `None` if its source has dropped them.
    pub(super) fn known_annotations(&self, seq: Seq) -> Option<Annotations> {
        match self.extras.get(&seq) {
            Some(extras) => (!extras.is_outdated).then(|| extras.annotations.clone()),
            None => Some(Annotations::default()),
        }
    }

    /// Whether another copy of the same version may add annotations: an older store or edge has dropped them.
    pub(super) fn may_lack_annotations(&self, seq: Seq) -> bool {
        let extras = self.extras.get(&seq);
        extras.is_none_or(|extras| extras.is_outdated || extras.annotations.is_empty())
    }
}

/// The interface for a chat, which connects the timeline to the user's session. A `true` result calls for a redraw.
#[doc(hidden)]
impl Timeline {
    /// Notices may have been missed up to the entry `head`, or up to `now_ms` on the cluster's clock.
    pub fn reread_own_reactions(&mut self, head: Seq, now_ms: u64) -> bool {
        self.live_after = (self.live_after.0.max(head), self.live_after.1.max(now_ms));
        let mut needs_fetch = false;
        for extras in self.extras.values_mut() {
            needs_fetch |= extras.own_reactions.reload(&extras.annotations.reactions);
        }
        needs_fetch
    }

    /// The messages whose own reactions the caller must now read, ascending.
    pub fn take_stale_own_reactions(&mut self) -> Vec<Seq> {
        let all = self.extras.iter_mut();
        all.filter_map(|(seq, extras)| extras.own_reactions.take_needed().then_some(*seq))
            .collect()
    }

    /// Applies the result of such a read.
    pub fn own_reactions_read(&mut self, message: Position, revision: u64, own_reactions: &[ReactionName]) {
        if let Some(extras) = self.extras_at(message) {
            extras.own_reactions.apply_fetched(revision, own_reactions);
            extras
                .own_reactions
                .reconcile(&extras.annotations.reactions, false);
        }
    }

    /// A call of the user has started, or has ended with any outcome.
    pub fn on_reaction_call(&mut self, call: &React, has_ended: bool) -> bool {
        let extras = self.extras_at(call.position);
        let Some(extras) = extras.filter(|_| call.action != ReactionAction::Clear) else {
            return false;
        };
        if has_ended {
            extras.own_reactions.end_call(&call.reaction)
        } else {
            extras
                .own_reactions
                .start_call(&call.reaction, call.action == ReactionAction::Add)
        }
        true
    }

    /// Applies a notice, or the ack of a call.
    pub fn reaction_changed(&mut self, change: &ReactionChanged) -> bool {
        let Some(extras) = self.extras_at(change.position) else {
            return false;
        };
        extras
            .own_reactions
            .record(&change.reaction, change.own, change.revision, Some(change.count));
        // The publication of a later clearing may have overtaken it.
        extras
            .own_reactions
            .reconcile(&extras.annotations.reactions, true);
        true
    }

    fn extras_at(&mut self, Position { epoch, seq }: Position) -> Option<&mut MessageExtras> {
        let is_undelivered = seq > self.head() && self.extras.len() < self.messages.len() + UNDELIVERED_MAX;
        let is_retained =
            is_undelivered || self.messages.contains_key(&seq) || self.extras.contains_key(&seq);
        (epoch == self.epoch && is_retained)
            .then(|| self.extras.get_or_insert_with(seq, MessageExtras::default))
    }
}
