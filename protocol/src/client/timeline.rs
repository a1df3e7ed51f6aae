//! The client-side cache of one channel: the current state of its messages, and which ranges of the log are
//! loaded.
//!
//! ```text
//!  seq   1 ........ 40 41 ......... 60 61 ......... 99
//!        │ page, 1–40 │  not loaded   │ live, 61–99 ──►
//!        └ head 70    └               └ has every change after 60
//! ```
//!
//! Deliveries and pages may overlap and arrive in any order. Three rules keep the result exact:
//!
//! - A message received again replaces the cached one if its version is higher.
//! - A change applies if the cached version is at least the change's predecessor version and below the
//!   change's seq. A change that arrives too early is buffered.
//! - A range includes all changes up to the head at which its page was read, and beyond that as far as the
//!   log is loaded without a gap. Later changes must be fetched ([`Timeline::stale`]); for a large cache,
//!   block versions narrow the search first ([`Timeline::stale_range`]).
//!
//! After a long absence the client loads the newest page and leaves a gap before it
//! ([`Timeline::starts_at_head`], [`Timeline::unloaded_gaps`]). Pages fill the gap from either end as the user
//! scrolls.
//!
//! Messages that the user has hidden ([`Timeline::hide`]) are kept current too, but never shown.
//!
//! The timeline is independent of clocks, connections and users, and evicts only between skipped ranges
//! ([`Timeline::skip`]): it even keeps changes to messages that are not loaded. A long-running application
//! should evict old entries with [`Timeline::evict_before`], or use a chat with a window.

mod annotations;
mod backlog;
mod edits;
mod eviction;
mod indexes;
mod ranges;
mod reactions;
mod skips;
mod versions;

use std::collections::{BTreeMap, BTreeSet};

use crate::frames::message::{AnnotationMap, Entry};
use crate::model::ids::{Epoch, Seq};
use crate::model::{Annotations, EntryKind, Hole, MessageIndex};
use crate::util::vec_map::VecMap;

use annotations::{
    MessageExtras, entry_annotations, is_publication, placeholder_summary, replaces_annotations,
};
use ranges::RangeState;
use skips::SkippedRange;

#[doc(hidden)]
pub use crate::compat::client_timeline::*;
pub use annotations::AnnotatedEntry;
pub use backlog::{Gap, Row, starts_at_head};
#[doc(hidden)]
pub use edits::complete_edits;
pub use ranges::{LoadedRange, LoadedRanges};
pub use reactions::ReactionView;
pub use skips::Skip;

/// The cached state of one position in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TimelineSlot<'a> {
    /// Not loaded; a history page loads it.
    NotLoaded,
    /// Permanently removed by retention.
    Gone,
    /// A message in its current state; [`Entry::hole`] indicates whether it still has content.
    Message(&'a Entry),
    /// A change entry, which is visible only through the message that it changed.
    Change,
    /// Hidden by the user: it appears deleted, to this user only.
    Hidden,
}

/// A loaded range whose messages may have changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StaleRange {
    /// The first seq of the range.
    pub from: Seq,
    /// The last seq of the range.
    pub to: Seq,
    /// The cached messages include all changes up to this seq.
    pub since: Seq,
}

/// The annotations of some entries; `None` if their source drops annotations.
type AnnotationSource<'a> = Option<&'a AnnotationMap>;

/// The client-side cache of one channel.
#[derive(Debug, Clone, Default)]
pub struct Timeline {
    epoch: Epoch,
    messages: BTreeMap<Seq, Entry>,
    extras: VecMap<Seq, MessageExtras>,
    /// The seq and the time in milliseconds after which the session has had all notices of the user's reactions.
    live_after: (Seq, u64),
    ranges: LoadedRanges,
    /// Changes that wait for their target message or for an earlier change, keyed by (target, seq of the change).
    pending: BTreeMap<(Seq, Seq), (Entry, Option<Annotations>)>,
    /// Everything before this seq has been evicted and is not cached again.
    evicted_before: Seq,
    /// The oldest seq that retention has kept, as far as known.
    oldest: Seq,
    /// The seqs that the user has hidden, whether loaded or not.
    hidden: BTreeSet<Seq>,
    /// Ascending; at most `SKIPPED_RANGES_MAX`.
    skipped: Vec<SkippedRange>,
    /// The versions of the changed messages that were evicted; at most `EVICTED_VERSIONS_MAX`.
    evicted_versions: VecMap<Seq, Seq>,
    /// Summarises those that did not fit: their span, and the highest version.
    evicted: Option<LoadedRange>,
    is_windowed: bool,
    /// The first and last seq of the pages that scrolling has loaded, newest last; at most `RECENT_PAGES_MAX`.
    recent_pages: Vec<(Seq, Seq)>,
    /// The ranges that need not be loaded; at most `PUBLICATION_RUNS_MAX`. They have only changes and removed messages or, with `index`,
    /// no further message of that index.
    publications: LoadedRanges,
    /// The ranges that need not be loaded while replies are hidden; at most `PUBLICATION_RUNS_MAX`.
    replies: LoadedRanges,
    hides_replies: bool,
    /// If set, only the messages of this index are listed.
    index: Option<MessageIndex>,
}

impl Timeline {
    /// An empty timeline for this epoch.
    pub fn new(epoch: Epoch) -> Self {
        Self {
            epoch,
            ..Self::default()
        }
    }

    /// The log's epoch.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Applies delivered entries that follow `prev` without a gap; they are current as of the last one.
    /// Entries of another epoch clear the cache.
    pub fn deliver(&mut self, epoch: Epoch, prev: Seq, entries: &[Entry]) {
        let Some(last) = entries.last() else { return };
        self.enter_epoch(epoch);
        self.apply_entries(prev, last.seq, last.seq, entries, None);
    }

    /// Applies a history or sync page that was read when the log ended at `head`. A page of another epoch
    /// clears the cache, even if it is empty.
    pub fn page(&mut self, epoch: Epoch, prev: Seq, head: Seq, entries: &[Entry]) {
        self.page_annotated(epoch, prev, head, entries, None);
    }

    /// Like [`Self::page`], with the annotations of the entries.
    pub fn page_annotated(
        &mut self,
        epoch: Epoch,
        prev: Seq,
        head: Seq,
        entries: &[Entry],
        source: AnnotationSource<'_>,
    ) {
        self.enter_epoch(epoch);
        let Some(last) = entries.last() else { return };
        if !self.predates_eviction(prev.next(), last.seq, head) {
            self.apply_entries(prev, last.seq, head, entries, source);
            self.record_page(prev.next(), last.seq);
        }
    }

    /// Applies the complete set of changed messages in a stale range, read when the log ended at `head`.
    pub fn changes(&mut self, epoch: Epoch, stale: StaleRange, head: Seq, entries: &[Entry]) {
        self.changes_annotated(epoch, stale, head, entries, None);
    }

    /// Like [`Self::changes`], with the annotations of the entries.
    pub fn changes_annotated(
        &mut self,
        epoch: Epoch,
        stale: StaleRange,
        head: Seq,
        entries: &[Entry],
        source: AnnotationSource<'_>,
    ) {
        if epoch != self.epoch {
            return;
        }
        // Parts of the range may have been evicted since the request, and loaded again from an older copy.
        for loaded in self.ranges.within(stale.from, stale.to) {
            let inside = |entry: &&Entry| (loaded.from..=loaded.to).contains(&entry.seq);
            entries
                .iter()
                .filter(inside)
                .for_each(|entry| self.put(entry, source));
            if self.ranges.contiguous_end(loaded.since) >= stale.since {
                self.mark_loaded(loaded.from, loaded.to, head);
            }
        }
    }

    /// Applies messages fetched by position, such as quoted ones, when the log ended at `head`. Each is
    /// cached individually and then kept current like any other. A no-permission hole is not cached, because
    /// the reader may gain access later.
    pub fn messages_at(&mut self, epoch: Epoch, head: Seq, entries: &[Entry]) {
        self.messages_at_annotated(epoch, head, entries, None);
    }

    /// Like [`Self::messages_at`], with the annotations of the entries.
    pub fn messages_at_annotated(
        &mut self,
        epoch: Epoch,
        head: Seq,
        entries: &[Entry],
        source: AnnotationSource<'_>,
    ) {
        if epoch != self.epoch {
            return;
        }
        let readable = |entry: &&Entry| entry.hole != Hole::NoPermission.number();
        for entry in entries.iter().filter(readable) {
            if !self.predates_eviction(entry.seq, entry.seq, head) {
                self.put(entry, source);
                self.mark_loaded(entry.seq, entry.seq, head);
            }
        }
    }

    fn enter_epoch(&mut self, epoch: Epoch) {
        if epoch != self.epoch {
            let index = self.index;
            *self = Self {
                index,
                ..Self::new(epoch)
            };
        }
    }

    fn apply_entries(
        &mut self,
        prev: Seq,
        last: Seq,
        since: Seq,
        entries: &[Entry],
        source: AnnotationSource<'_>,
    ) {
        for entry in entries {
            match change_target(entry) {
                Some(target) => self.apply_change(target, entry, source),
                None => self.put(entry, source),
            }
        }
        self.mark_loaded(prev.next(), last, since);
    }

    /// Caches a message, or merges it with the cached copy.
    fn put(&mut self, entry: &Entry, source: AnnotationSource<'_>) {
        let seq = entry.seq;
        if entry.kind != EntryKind::Message.number() || seq < self.evicted_before {
            return;
        }
        let cached = self.messages.get_mut(&seq);
        let was_hole = cached.as_ref().is_some_and(|cached| cached.hole != 0);
        let version = cached.as_ref().map(|cached| cached.version);
        match cached {
            // A hole is permanent: a copy that was read earlier must not restore the content.
            Some(cached) if cached.hole != 0 && entry.hole == 0 => {
                cached.version = cached.version.max(entry.version)
            }
            Some(cached) if !replaces(cached, entry) => {}
            _ => drop(self.messages.insert(seq, entry.clone())),
        }
        self.evicted_versions.remove(&seq);
        let is_same = version == Some(entry.version) && was_hole == (entry.hole != 0);
        if version < Some(entry.version) || is_same && source.is_some() && self.may_lack_annotations(seq) {
            let annotations = entry_annotations(entry, source);
            if was_hole || entry.hole != 0 {
                self.set_placeholder_summary(seq, Some(annotations.unwrap_or_default().replies));
            } else {
                self.annotate(seq, annotations, false);
            }
        }
        self.apply_pending(seq);
    }

    /// Applies the pending changes of `target` in order, until the message or a preceding change is missing.
    fn apply_pending(&mut self, target: Seq) {
        let target_range = (target, Seq(0))..=(target, Seq(u64::MAX));
        let waiting: Vec<_> = self.pending.range(target_range).map(|(key, _)| *key).collect();
        for key in waiting {
            let Some((change, annotations)) = self.pending.remove(&key) else {
                continue;
            };
            let cached = self.messages.get_mut(&target);
            if let Some(cached) = cached.filter(|cached| cached.version >= change.version) {
                let annotates = change.seq > cached.version && replaces_annotations(&change);
                apply(cached, &change);
                if cached.hole != 0 {
                    let summary = placeholder_summary(&change, annotations).filter(|_| annotates);
                    self.set_placeholder_summary(target, summary);
                } else if annotates {
                    let (seq, ms) = self.live_after;
                    self.annotate(target, annotations, change.seq > seq && change.ts.millis() >= ms);
                }
            } else {
                self.pending.insert(key, (change, annotations));
                return;
            }
        }
    }

    fn apply_change(&mut self, target: Seq, change: &Entry, source: AnnotationSource<'_>) {
        if change.hole == Hole::Retention.number() {
            // Retention removes the oldest entries first, so everything before the target is gone too.
            self.trim_before(self.epoch, target.next());
        }
        if target < self.evicted_before {
            return;
        }
        let (mut change, annotations) = (change.clone(), entry_annotations(change, source));
        edits::neutralize_superseded(&mut change, annotations.as_ref());
        // A publication supersedes the one before it, so a popular message that is not loaded takes constant memory.
        let before = (target, change.version);
        if let Some((previous, _)) = self.pending.get(&before)
            && is_publication(previous)
            && is_publication(&change)
        {
            change.version = previous.version;
            self.pending.remove(&before);
        }
        // A duplicate keeps the place of the publications that the first copy has superseded.
        if let Some((first, _)) = self.pending.get(&(target, change.seq)) {
            change.version = change.version.min(first.version);
        }
        self.pending.insert((target, change.seq), (change, annotations));
        self.apply_pending(target);
    }

    /// Records that `from..=to` is loaded and includes the changes up to `since`.
    fn mark_loaded(&mut self, from: Seq, to: Seq, since: Seq) {
        self.ranges.mark_loaded(from.max(self.evicted_before), to, since);
    }

    /// Applies a message's separately fetched expansion, read at `version`. Returns whether that matches the
    /// cached version; if not, fetch it again.
    pub fn apply_extensions(
        &mut self,
        seq: Seq,
        version: Seq,
        mut extensions: Vec<(String, String)>,
    ) -> bool {
        let cached = self.messages.get_mut(&seq);
        let Some(cached) = cached.filter(|cached| cached.version == version && cached.hole == 0) else {
            return false;
        };
        crate::util::sort::sort_by(&mut extensions, Ord::cmp);
        cached.expansion = extensions;
        cached.keys_elsewhere = false;
        true
    }

    /// Drops the entries before `oldest`, which retention has removed. Pages report `oldest`, and so do
    /// subscriptions that skip removed entries.
    pub fn trim_before(&mut self, epoch: Epoch, oldest: Seq) {
        if epoch == self.epoch && oldest > self.oldest {
            self.oldest = oldest;
            self.evict_before(oldest);
        }
    }

    /// Marks messages as hidden by the user; they are never shown again, even if received again. Seqs of
    /// another epoch are ignored, so fetch the hidden set again when the epoch changes.
    pub fn hide(&mut self, epoch: Epoch, seqs: &[Seq]) {
        if epoch == self.epoch {
            let retained = seqs.iter().filter(|seq| **seq >= self.evicted_before);
            self.hidden.extend(retained);
        }
    }

    /// Evicts everything before `seq`. Later changes to evicted messages are not kept.
    pub fn evict_before(&mut self, seq: Seq) {
        self.evicted_before = self.evicted_before.max(seq);
        let evicted_before = self.evicted_before;
        self.messages.retain(|cached, _| *cached >= evicted_before);
        self.extras.retain(|cached, _| *cached >= evicted_before);
        self.pending.retain(|(target, _), _| *target >= evicted_before);
        self.hidden = self.hidden.split_off(&evicted_before);
        self.ranges.evict_before(evicted_before);
    }

    /// The cached state at `seq`.
    pub fn get(&self, seq: Seq) -> TimelineSlot<'_> {
        match self.messages.get(&seq) {
            _ if seq < self.oldest => TimelineSlot::Gone,
            _ if self.hidden.contains(&seq) => TimelineSlot::Hidden,
            Some(entry) => TimelineSlot::Message(entry),
            None if self.contains(seq) => TimelineSlot::Change,
            None => TimelineSlot::NotLoaded,
        }
    }

    fn contains(&self, seq: Seq) -> bool {
        let before = self.ranges.0.range(..=seq).next_back();
        before.is_some_and(|(_, range)| range.to >= seq)
    }

    /// The loaded messages in ascending order, excluding those that the user has hidden and those that the view omits.
    pub fn messages(&self) -> impl Iterator<Item = &Entry> {
        let cached = self.messages.values();
        cached.filter(|entry| !self.hidden.contains(&entry.seq) && self.is_listed(entry))
    }

    /// The ranges within `from..=to` that are not loaded, ascending. Entries removed by retention are not a
    /// gap.
    pub fn gaps(&self, from: Seq, to: Seq) -> Vec<(Seq, Seq)> {
        self.ranges.gaps(from.max(self.oldest), to)
    }

    /// The ranges that may have missed changes up to `head`, ascending. A range is stale if the log is not
    /// fully loaded from its last known change to `head`.
    pub fn stale(&self, head: Seq) -> Vec<StaleRange> {
        let to_stale = |(&from, range): (&Seq, &RangeState)| StaleRange {
            from,
            to: range.to,
            since: self.ranges.contiguous_end(range.since),
        };
        let ranges = self.ranges.0.iter().map(to_stale);
        ranges.filter(|stale| stale.since < head).collect()
    }
}

/// Whether `entry` should replace the cached copy: it has a higher version, or the same version and the extensions that the copy lacks.
fn replaces(cached: &Entry, entry: &Entry) -> bool {
    let completes = cached.keys_elsewhere && !entry.keys_elsewhere;
    cached.version < entry.version || (completes && cached.version == entry.version)
}

/// Applies a change to a message that includes all earlier changes. A duplicate is ignored.
fn apply(cached: &mut Entry, change: &Entry) {
    if change.seq <= cached.version {
        return;
    }
    cached.version = change.seq;
    if cached.hole != 0 && change.hole == 0 {
        // The change was read before the message became a hole, and must not restore its content.
        return;
    }
    if change.hole != 0 {
        cached.hole = change.hole;
        cached.body.clear();
        cached.expansion.clear();
        cached.keys_elsewhere = false;
        cached.qualities = cached
            .qualities
            .take()
            .and_then(|stored_options| stored_options.for_tombstone());
        return;
    }
    if change.kind == EntryKind::Modify.number() {
        cached.body = change.body.clone();
        let mentions = change
            .qualities
            .as_deref()
            .map(|options| options.mentions.clone());
        let mut stored_options = cached.qualities.take().map(|cached| *cached).unwrap_or_default();
        stored_options.mentions = mentions.unwrap_or_default();
        cached.qualities = stored_options.boxed();
    }
    for key in &change.removed {
        cached.expansion.retain(|(name, _)| name != key);
    }
    for (key, value) in &change.expansion {
        match cached
            .expansion
            .binary_search_by(|(name, _)| name.as_str().cmp(key))
        {
            Ok(index) => cached.expansion[index].1.clone_from(value),
            Err(index) => cached.expansion.insert(index, (key.clone(), value.clone())),
        }
    }
}

/// The target of a change entry; `None` for other entries.
fn change_target(entry: &Entry) -> Option<Seq> {
    (entry.target != Seq(0)).then_some(entry.target)
}

#[cfg(test)]
pub(crate) mod tests;
