//! Live updates of capped groups, from the changes of the user's inbox. A session's state for them is one inbox version, and
//! the publications that it has left out.
//!
//! Messages without mentions become `ListNews`, so that conversation costs no request. Any other change causes a general `ListChanged`:
//! unlike a row request, its response also adds and removes rows, and advances the version for `MarkAllRead`.

use std::ops::Range;

use throng_protocol::cluster::inbox::InboxState;
use throng_protocol::cluster::{Entry, LastEntry};
use throng_protocol::ids::{ChannelNumber, Seq, UserNumber};
use throng_protocol::limits::{LIST_BODY_BYTES_MAX, NEWS_ITEMS_MAX};
use throng_protocol::listing::{RowUpdate, UpdateItem};
use throng_protocol::model::{EntryKind, Hole};

use super::Watch;
use crate::limits::LIST_OMITTED_RUNS_MAX;
use crate::live::inbox::{ChangedRow, InboxChange};
use crate::live::lists::Cause;
use crate::live::lists::frames::Source;

/// How far a session has followed its user's inbox.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum InboxProgress {
    /// It has no live list with `inbox`.
    #[default]
    Off,
    /// Its first list is being read, and this is the newest version announced meanwhile.
    Reading(u64),
    /// The client has been notified of all changes up to this version.
    Following(u64),
}

/// Runs of publications, which cause no list update. A channel's next update starts before its run, so that the client sees no gap.
#[derive(Debug, Default)]
pub(super) struct OmittedRuns(Vec<(ChannelNumber, Range<Seq>)>);

impl OmittedRuns {
    /// Removes a channel's run, and returns the start of an update that spans it and the entries after `prev`.
    fn take(&mut self, channel: ChannelNumber, prev: Seq) -> Seq {
        let position = self.0.iter().position(|(number, _)| *number == channel);
        let run = position.map(|index| self.0.remove(index).1);
        run.filter(|run| run.end == prev).map_or(prev, |run| run.start)
    }

    fn put(&mut self, channel: ChannelNumber, run: Range<Seq>) {
        if self.0.len() == LIST_OMITTED_RUNS_MAX {
            self.0.remove(0);
        }
        self.0.push((channel, run));
    }
}

impl Watch {
    /// Follows the inbox from now on. Call it before the inbox is read.
    pub fn begin_inbox(&self) {
        let mut state = self.state.lock();
        if matches!(state.inbox, InboxProgress::Off) {
            state.inbox = InboxProgress::Reading(0);
        }
    }

    /// A list has read the inbox at a version. Only the first one counts, because the client may hold other lists.
    pub fn inbox_listed(&self, version: u64) {
        let mut state = self.state.lock();
        let InboxProgress::Reading(announced) = state.inbox else {
            return;
        };
        state.inbox = InboxProgress::Following(version.max(announced));
        drop(state);
        if announced > version {
            self.add_notice(Cause::Message, None, true);
        }
    }

    /// Notifies the client of a change of the user's inbox.
    pub fn inbox_changed(&self, change: &InboxChange<'_>) {
        if matches!(self.state.lock().inbox, InboxProgress::Off) {
            return;
        }
        let last_version = match &mut self.state.lock().inbox {
            InboxProgress::Following(last_version) if *last_version < change.version => {
                std::mem::replace(last_version, change.version)
            }
            InboxProgress::Reading(announced) => {
                *announced = change.version.max(*announced);
                return;
            }
            _ => return,
        };
        if change.after > last_version {
            return self.request_refetch(Cause::Resync);
        }
        for row in change.rows.iter().filter(|row| may_change_threads(row)) {
            self.request_threads(Cause::Message, Some((&row.channel.group, &row.channel.name)));
        }
        // The user's own changes have their own notifications.
        for row in change.rows.iter().filter(|row| row.reference.is_some()) {
            let Some(mut update) = row_update(row, change.user) else {
                return self.request_refetch(Cause::Message);
            };
            let mut state = self.state.lock();
            update.from = state.omitted.take(row.channel.number, update.from);
            if row.entries().next().is_some() && row.entries().all(Entry::is_publication) {
                state.omitted.put(row.channel.number, update.from..update.head);
                continue;
            }
            drop(state);
            if !self.is_personal() {
                return self.request_refetch(Cause::Message);
            }
            let source = Source {
                group: &row.channel.group,
                shard: row.channel.shard,
                index: change.index(row.channel.shard),
            };
            for frame in source.encode([update], true) {
                self.queue_list_update(None, &frame);
            }
        }
    }
}

/// Whether a change may affect the user's threads in its channel.
fn may_change_threads(row: &ChangedRow<'_>) -> bool {
    // A removed reply no longer shows its root.
    let may_be_reply = |entry: &Entry| match entry.kind {
        EntryKind::Expand | EntryKind::Quoted => false,
        _ => {
            entry.hole != Hole::None
                || entry
                    .annotations
                    .as_ref()
                    .is_some_and(|extra| extra.thread_root.is_some())
        }
    };
    row.reference.is_some_and(|reference| {
        let is_plain = reference.state == InboxState::Active && !row.is_new && row.is_complete();
        !is_plain || row.has_other_changes() || row.entries().any(may_be_reply)
    })
}

/// The personal update of a row; `None` unless the entries alone determine it.
fn row_update(row: &ChangedRow<'_>, user: UserNumber) -> Option<RowUpdate> {
    let reference = row
        .reference
        .filter(|reference| reference.state == InboxState::Active)?;
    if row.is_new || row.has_other_changes() || !row.is_complete() || reference.prev >= reference.head {
        return None;
    }
    let mut items = Vec::new();
    let mut last = None;
    for entry in row.entries() {
        let options = entry.qualities.as_deref().map(|stored| &stored.said);
        let is_plain = entry.hole == Hole::None && options.is_none_or(|options| options.mentions.is_empty());
        // Only the shard knows whether a reply in the channel counts: an imported one does not.
        let root = entry.annotations.as_ref().and_then(|extra| extra.thread_root);
        match entry.kind {
            EntryKind::Expand | EntryKind::Quoted => continue,
            EntryKind::Message if entry.is_thread_only() => continue,
            EntryKind::Message if root.is_some() => return None,
            EntryKind::Message if is_plain && items.len() < NEWS_ITEMS_MAX => last = Some((entry, options)),
            _ => return None,
        }
        if entry.sender_number != user && options.is_none_or(|options| !options.uncounted) {
            items.push(UpdateItem {
                seq: entry.seq,
                removes: Seq(0),
                sender: UserNumber(0),
                mentions_all: false,
                uncounted: false,
                named: false,
                more: 0,
            });
        }
    }
    let last = last.map(|(entry, options)| {
        let uncaptioned = entry.annotations.as_ref().filter(|_| entry.body.is_empty());
        let (content_type, body) = uncaptioned.and_then(|extra| extra.preview()).unwrap_or_else(|| {
            (
                options.map_or("", |options| options.content_type.as_str()),
                entry.body.clone(),
            )
        });
        LastEntry {
            seq: entry.seq,
            ts: entry.ts,
            sender: entry.sender.clone(),
            content_type: content_type.to_owned(),
            gone: false,
            body: (body.len() <= LIST_BODY_BYTES_MAX).then_some(body),
        }
    });
    Some(RowUpdate {
        channel: row.channel.name.clone(),
        epoch: row.channel.epoch,
        from: reference.prev,
        head: reference.head,
        // A lower bound: clients keep the greater value.
        oldest: Seq(1),
        items,
        last: last.map(Into::into),
        gone: false,
        busy: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_spans_only_the_omitted_run_that_directly_precedes_it() {
        let mut runs = OmittedRuns::default();
        for channel in 0..=LIST_OMITTED_RUNS_MAX as u64 {
            runs.put(ChannelNumber(channel), Seq(3)..Seq(5));
        }
        let mut from = |channel, prev| runs.take(ChannelNumber(channel), Seq(prev)).0;
        assert_eq!(from(0, 5), 5, "evicted");
        assert_eq!([from(1, 5), from(1, 5), from(2, 6)], [3, 5, 6]);
    }
}
