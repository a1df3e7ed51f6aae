//! Publications: the entries that coalesce the changes of a message's reactions and replies, and that announce pins.
//!
//! A publication copies the [`AnnotationsRecord`] into the message's annotations, and advances its version. Readers get it as a change of
//! extensions without keys. Unread counts, lists, push, quotes, events and retention by count ignore it.

use bytes::Bytes;
use throng_protocol::ids::{ChannelNumber, ClientMessageId, Seq, Ts, UserNumber};
use throng_protocol::model::EntryKind;

use super::shard_clock::KeyTime;
use super::{ApplyContext, dedupe, reaction, thread, versions};
use crate::batch::Batch;
use crate::effect::{Effect, Effects};
use crate::error::ApplyError;
use crate::keys;
use crate::limits::{EXPIRED_PER_APPEND_MAX, PUBLICATION_INTERVAL_MS, PUBLISHED_MAX, RETENTION_RECORDS_MAX};
use crate::outbox::app_user;
use crate::outcome::Outcome;
use crate::record::{
    AnnotationsRecord, ChangeStateRecord, EntryRecord, IndexRecord, JournalRecord, LogRecord, Record as _,
    TailRecord, ThreadRecord, read, read_present,
};
use crate::reply::Reply;
use crate::view::View;

/// The stored body of a publication: skip pointers, so that no reader walks a long run of publications.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Publication {
    /// The last entry of the log that is not a publication.
    pub last_entry: Seq,
    /// The last change of the message that is not a publication; 0 for none.
    pub last_change: Seq,
    /// The last entry of the log that is neither a publication nor a reply that is only in its thread.
    last_in_channel: Seq,
}

impl Publication {
    /// The first byte of the body. That of any other change of extensions is a version, which is never 0.
    const TAG: u8 = 0;

    fn encode(self) -> Bytes {
        let pointers =
            [self.last_entry, self.last_change, self.last_in_channel].map(|seq| seq.0.to_be_bytes());
        Bytes::from([&[Self::TAG][..], pointers.as_flattened()].concat())
    }

    /// Decodes the body of a change of extensions; `None` if that is not a publication.
    pub(super) fn decode(body: &[u8]) -> Option<Self> {
        let (pointers, _) = body.strip_prefix(&[Self::TAG])?.as_chunks::<8>();
        let pointers = <[[u8; 8]; 3]>::try_from(pointers).ok()?;
        let [last_entry, last_change, last_in_channel] = pointers.map(u64::from_be_bytes).map(Seq);
        Some(Self {
            last_entry,
            last_change,
            last_in_channel,
        })
    }

    /// The entry at a seq, if there is one and it is a publication.
    pub(crate) fn at(view: &dyn View, channel: ChannelNumber, seq: Seq) -> Result<Option<Self>, ApplyError> {
        let entry = read::<EntryRecord>(view, &keys::entry(channel, seq))?;
        Ok(entry.and_then(|entry| entry.publication()))
    }
}

impl EntryRecord {
    pub(crate) fn publication(&self) -> Option<Publication> {
        match self.kind {
            EntryKind::Expand => Publication::decode(&self.body),
            _ => None,
        }
    }

    /// The previous change of its target. A publication skips those that directly precede it.
    pub(crate) fn previous_change(&self) -> Seq {
        self.publication()
            .map_or(self.before, |pointers| pointers.last_change)
    }
}

impl AnnotationsRecord {
    /// Whether the last publication is long enough ago. One far in the future was by a wrong clock, which must not delay the next.
    pub(crate) fn is_due(&self, now_ms: u64) -> bool {
        now_ms.abs_diff(self.published_ms) >= PUBLICATION_INTERVAL_MS
    }

    /// Queues the message for a publication, unless it is queued.
    pub(super) fn enqueue(&mut self, channel: ChannelNumber, seq: Seq, index: u64, effects: &mut Effects) {
        if self.unpublished.is_none() {
            self.unpublished = Some(index);
            effects.put(keys::unpublished(channel, index, seq), &IndexRecord {});
            effects.push(Effect::Unpublished);
        }
    }
}

/// Drops the live annotations of a message that is recalled or deleted. From cluster version 5 on, a root keeps those of its thread.
pub(super) fn remove(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    index: u64,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let live = read::<AnnotationsRecord>(view, &keys::annotations(channel, seq))?;
    let is_root = |live: &AnnotationsRecord| live.replies > 0 || live.listed != Seq(0);
    let Some(live) = live.filter(|live| is_root(live) && effects.level().follows_threads()) else {
        return purge(view, channel, seq, seq.next(), effects);
    };
    if live.pinned_ms > 0 {
        effects.delete(keys::pin(channel, seq));
    }
    if live.revision > 0 {
        reaction::purge_reactors(channel, seq, seq.next(), effects);
    }
    let mut thread = AnnotationsRecord {
        unpublished: live.unpublished,
        published_ms: live.published_ms,
        replies: live.replies,
        listed: live.listed,
        ..AnnotationsRecord::default()
    };
    // An edge strips all annotations from its copies of a removed message, so its subscribers need the summary again.
    thread.enqueue(channel, seq, index, effects);
    effects.put(keys::annotations(channel, seq), &thread);
    Ok(())
}

/// Drops the live annotations of the messages `from..to`, at most those of one retention pass, with their marks and index entries.
pub(super) fn purge(
    view: &dyn View,
    channel: ChannelNumber,
    from: Seq,
    to: Seq,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    if !effects.level().stores_annotations() || from >= to {
        return Ok(());
    }
    let [low, high] = [from, to].map(|seq| keys::annotations(channel, seq));
    let found = view.scan(&low, &high, RETENTION_RECORDS_MAX)?;
    for (key, value) in &found {
        let live = AnnotationsRecord::decode(key, value)?;
        let seq = Seq(keys::last_number(key).unwrap_or_default());
        if let Some(index) = live.unpublished {
            effects.delete(keys::unpublished(channel, index, seq));
        }
        if live.listed != Seq(0) && !effects.level().follows_threads() {
            effects.delete(keys::thread(channel, live.listed));
        }
        if live.pinned_ms > 0 {
            effects.delete(keys::pin(channel, seq));
        }
        effects.delete(key);
    }
    if !found.is_empty() {
        reaction::purge_reactors(channel, from, to, effects);
    }
    Ok(())
}

/// The last change up to a message's `version` that is not a publication; 0 for none.
pub(super) fn last_change(view: &dyn View, channel: ChannelNumber, version: Seq) -> Result<Seq, ApplyError> {
    Ok(Publication::at(view, channel, version)?.map_or(version, |pointers| pointers.last_change))
}

/// The last entry up to `seq` that is neither a publication nor a reply that is only in its thread.
pub(crate) fn last_in_channel(view: &dyn View, channel: ChannelNumber, seq: Seq) -> Result<Seq, ApplyError> {
    let entry = read::<EntryRecord>(view, &keys::entry(channel, seq))?;
    let pointers = entry.and_then(|entry| {
        if entry.is_thread_only() {
            Some(entry.qualities?.replying.last_in_channel)
        } else {
            Some(entry.publication()?.last_in_channel)
        }
    });
    Ok(pointers.unwrap_or(seq))
}

/// Publishes those of the messages that are marked and due.
pub(super) fn publish(
    cx: &ApplyContext<'_>,
    messages: &[(ChannelNumber, Seq)],
    now_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let mut batch = Batch::new(cx.view, effects);
    let mut count = 0;
    for &(channel, seq) in messages.iter().take(PUBLISHED_MAX) {
        let live: AnnotationsRecord = read(&batch, &keys::annotations(channel, seq))?.unwrap_or_default();
        if live.unpublished.is_some()
            && live.is_due(now_ms)
            && let Some(log) = read::<LogRecord>(&batch, &keys::log(channel))?
        {
            batch.run(|view, effects| append(view, cx.index, &log, (seq, live), now_ms, effects))?;
            count += 1;
        }
    }
    Ok(Reply::Published { count })
}

/// Appends the publication of a message's live annotations, and stores them without a mark.
pub(super) fn append(
    view: &dyn View,
    index: u64,
    log: &LogRecord,
    message: (Seq, AnnotationsRecord),
    now_ms: u64,
    effects: &mut Effects,
) -> Outcome<()> {
    let channel = log.info.number;
    let mut tail: TailRecord = read_present(view, &keys::tail(channel))?;
    // A publication has no idempotency record, but the expiry cursor must pass it, and would fall behind if only messages moved it.
    let time = KeyTime::at(view, effects.level(), now_ms, tail.last_ts)?;
    for expired in dedupe::expire(view, channel, &mut tail, time, EXPIRED_PER_APPEND_MAX)? {
        effects.delete(expired);
    }
    time.store(effects);
    tail.has_imported_time = tail.is_importing(log);
    append_to(view, index, (log, tail), message, now_ms, effects)
}

/// [`append`] without the shard clock, so `at_ms` may be an imported time.
pub(super) fn append_to(
    view: &dyn View,
    index: u64,
    (log, mut tail): (&LogRecord, TailRecord),
    (target, mut live): (Seq, AnnotationsRecord),
    at_ms: u64,
    effects: &mut Effects,
) -> Outcome<()> {
    let channel = log.info.number;
    let message: EntryRecord = read_present(view, &keys::entry(channel, target))?;
    let mut change_state: ChangeStateRecord =
        read(view, &keys::change_state(channel, target))?.unwrap_or_default();
    let publication = Publication {
        last_entry: Publication::at(view, channel, tail.head)?
            .map_or(tail.head, |pointers| pointers.last_entry),
        last_change: last_change(view, channel, change_state.version)?,
        last_in_channel: last_in_channel(view, channel, tail.head)?,
    };
    let entry_ms = if tail.has_imported_time { 0 } else { at_ms };
    let entry = EntryRecord {
        ts: tail.last_ts.advance(Ts::from_millis(entry_ms)),
        index,
        kind: EntryKind::Expand,
        target,
        before: change_state.version,
        sender_number: UserNumber(0),
        sender: app_user(&log.info.app)?,
        client_message_id: ClientMessageId(0),
        counted: 0,
        qualities: message.change_visibility(),
        body: publication.encode(),
    };
    if log.capped {
        JournalRecord::from_entry(tail.head, &entry).write(view, index, channel, effects)?;
    }
    tail.append(view, log, entry, 0, effects)?;
    change_state.version = tail.head;
    let mut annotations = *change_state.annotations.take().unwrap_or_default();
    let counts = live.counts.iter().map(|item| (item.reaction.clone(), item.count));
    annotations.reactions.counts = counts.collect();
    annotations.reactions.revision = live.revision;
    annotations.reactions.cleared = live.cleared;
    annotations.replies = thread::summary(view, channel, target, live.replies)?;
    annotations.pinned_ms = live.pinned_ms;
    let previous_last_reply = std::mem::replace(&mut live.listed, annotations.replies.last);
    if previous_last_reply != live.listed && previous_last_reply != Seq(0) {
        effects.delete(keys::thread(channel, previous_last_reply));
    }
    if previous_last_reply != live.listed && live.listed != Seq(0) {
        effects.put(keys::thread(channel, live.listed), &ThreadRecord { root: target });
    }
    change_state.annotations = annotations.boxed();
    effects.put(keys::change_state(channel, target), &change_state);
    versions::set_version(channel, target, tail.head, effects);
    if let Some(pending) = live.unpublished.take() {
        effects.delete(keys::unpublished(channel, pending, target));
    }
    live.published_ms = at_ms;
    effects.put(keys::annotations(channel, target), &live);
    Ok(())
}
