//! Finding the changed messages in a range, and reading the current state of a message.

use bytes::Bytes;
use throng_planted::injected_bug;
use throng_protocol::cluster::{Entry, Page};
use throng_protocol::ids::{ChannelNumber, ClientMessageId, Epoch, Position, Seq, Ts, UserId, UserNumber};
use throng_protocol::limits::{
    CHANGES_RANGE_MAX, EXPANSION_INLINE_BYTES_MAX, PAGE_BYTES_TARGET, PAGE_ENTRIES_MAX,
};
use throng_protocol::model::{EntryKind, Hole, StoredOptions};

use super::fence;
use super::publication::Publication;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::PAGE_SCAN_ENTRIES;
use crate::record::{
    ChangeStateRecord, EntryRecord, ExtensionRecord, LogRecord, Record, TailRecord, TouchedKeys, corrupt,
    read, read_present,
};
use crate::view::View;

/// A query for the changed messages of a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChangesQuery {
    /// The first entry of the range.
    pub from: Position,
    /// The last entry of the range, inclusive.
    pub to: Seq,
    /// Only changes after this entry are reported.
    pub since: Seq,
    /// A user does not learn of changes to messages that are targeted at others. `None` for the app.
    pub reader: Option<UserNumber>,
}

/// The current state of the messages in a range that have changed after `since`. The page may end early. `None` if the log is not on this
/// shard or has another epoch.
pub(crate) fn changes(
    view: &dyn View,
    channel: ChannelNumber,
    query: &ChangesQuery,
) -> Result<Option<Page>, ApplyError> {
    let log = read::<LogRecord>(view, &keys::log(channel))?;
    let Some(log) = log.filter(|log| log.epoch == query.from.epoch) else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    let from = query.from.seq.max(tail.oldest);
    let last = from.0.saturating_add(CHANGES_RANGE_MAX - 1);
    let to = query.to.min(tail.head).min(Seq(last)).next();
    let mut entries = Vec::new();
    let mut bytes = 0;
    for (seq, change_state) in change_states_in(view, channel, from, to)? {
        if change_state.version <= query.since {
            continue;
        }
        let key = keys::entry(channel, seq);
        let record: EntryRecord = read_present(view, &key)?;
        if !record.is_readable_by(query.reader) && !injected_bug!("change_told_by_reads") {
            continue;
        }
        let entry = render(view, channel, seq, record, Some(&change_state))?;
        bytes += entry.size();
        if bytes > PAGE_BYTES_TARGET && !entries.is_empty() {
            break;
        }
        entries.push(entry);
    }
    let bounds = fence::bounds(view, log.info.group_ref())?;
    Ok(Some(Page {
        epoch: log.epoch,
        prev: Seq(query.from.seq.0.saturating_sub(1)),
        entries,
        head: tail.head,
        fenced: bounds.last,
        fences: Vec::new(),
        oldest: tail.oldest,
    }))
}

/// The current state of the messages at ascending `seqs`. Seqs without a message are skipped, and the page may end early. An entry targeted
/// at others is always returned as a hole, which hides whether it is a change. `None` if the log is not on this shard or has another epoch.
pub(crate) fn messages(
    view: &dyn View,
    channel: ChannelNumber,
    epoch: Epoch,
    seqs: &[Seq],
    reader: Option<UserNumber>,
) -> Result<Option<Page>, ApplyError> {
    let log = read::<LogRecord>(view, &keys::log(channel))?;
    let Some(log) = log.filter(|log| log.epoch == epoch) else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    let mut entries = Vec::new();
    let mut bytes = 0;
    for &seq in seqs.iter().take(PAGE_ENTRIES_MAX as usize) {
        if seq < tail.oldest || seq > tail.head {
            continue;
        }
        let record: EntryRecord = read_present(view, &keys::entry(channel, seq))?;
        let entry = if !record.is_readable_by(reader) {
            redacted(seq, &record)
        } else if record.kind == EntryKind::Message {
            let change_state = read(view, &keys::change_state(channel, seq))?;
            render(view, channel, seq, record, change_state.as_ref())?
        } else {
            continue;
        };
        bytes += entry.size();
        if bytes > PAGE_BYTES_TARGET && !entries.is_empty() {
            break;
        }
        entries.push(entry);
    }
    let bounds = fence::bounds(view, log.info.group_ref())?;
    Ok(Some(Page {
        epoch,
        prev: Seq(0),
        entries,
        head: tail.head,
        fenced: bounds.last,
        fences: Vec::new(),
        oldest: tail.oldest,
    }))
}

/// The [`ChangeStateRecord`]s of the messages `from..to`, ascending, at most `CHANGES_RANGE_MAX`.
pub(super) fn change_states_in(
    view: &dyn View,
    channel: ChannelNumber,
    from: Seq,
    to: Seq,
) -> Result<Vec<(Seq, ChangeStateRecord)>, ApplyError> {
    if from >= to {
        return Ok(Vec::new());
    }
    let low = keys::change_state(channel, from);
    let high = keys::change_state(channel, to);
    let found = view.scan(&low, &high, CHANGES_RANGE_MAX as usize)?;
    let read = |(key, value): (Bytes, Bytes)| Ok((seq_of(&key)?, ChangeStateRecord::decode(&key, &value)?));
    found.into_iter().map(read).collect()
}

pub(super) fn seq_of(key: &[u8]) -> Result<Seq, ApplyError> {
    keys::entry_seq(key).ok_or_else(|| corrupt(key, "not an entry key".to_owned()))
}

/// Converts a record to the entry that readers get: a message in its current state, or a change with the current values of the parts that
/// it touched. `change_state` is that of the message.
pub(crate) fn render(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    record: EntryRecord,
    change_state: Option<&ChangeStateRecord>,
) -> Result<Entry, ApplyError> {
    let mut entry = Entry {
        seq,
        ts: record.ts,
        kind: record.kind,
        sender_number: record.sender_number,
        sender: record.sender,
        client_message_id: record.client_message_id,
        body: record.body,
        target: record.target,
        version: record.before,
        hole: Hole::None,
        expansion: Vec::new(),
        removed: Vec::new(),
        keys_elsewhere: false,
        counted: record.counted,
        qualities: record.qualities.and_then(StoredOptions::for_readers),
        annotations: None,
    };
    if entry.target != Seq(0) {
        fill_from_target(view, channel, &mut entry)?;
    } else if let Some(change_state) = change_state.filter(|_| entry.kind == EntryKind::Message) {
        entry.version = change_state.version;
        entry.hole = change_state.hole;
        entry.annotations.clone_from(&change_state.annotations);
        if entry.hole != Hole::None {
            entry.qualities = entry.qualities.and_then(|options| options.for_tombstone());
        }
        if change_state.keys_bytes as usize > EXPANSION_INLINE_BYTES_MAX {
            entry.keys_elsewhere = true;
        } else if change_state.keys > 0 {
            entry.expansion = extensions(view, channel, seq, "", usize::MAX)?.0;
        }
    }
    Ok(entry)
}

/// The hole that replaces an entry targeted at others. It reveals neither sender nor content, and has a constant size, so page boundaries
/// do not leak the real one.
pub(super) fn redacted(seq: Seq, record: &EntryRecord) -> Entry {
    Entry {
        counted: record.counted,
        ..placeholder(seq, record.ts, Hole::Targeted)
    }
}

/// A message without a sender and content.
pub(crate) fn placeholder(seq: Seq, ts: Ts, hole: Hole) -> Entry {
    Entry {
        seq,
        ts,
        kind: EntryKind::Message,
        sender_number: UserNumber(0),
        sender: UserId::new("-").expect("invariant: the constant name is valid"),
        client_message_id: ClientMessageId(0),
        body: Bytes::new(),
        target: Seq(0),
        version: Seq(0),
        hole,
        expansion: Vec::new(),
        removed: Vec::new(),
        keys_elsewhere: false,
        counted: 0,
        qualities: None,
        annotations: None,
    }
}

/// Fills a change entry with the current values of the parts of its target that it touched.
fn fill_from_target(view: &dyn View, channel: ChannelNumber, entry: &mut Entry) -> Result<(), ApplyError> {
    let target = read::<ChangeStateRecord>(view, &keys::change_state(channel, entry.target))?;
    // Every change writes this record, and only retention removes it, together with the target.
    entry.hole = target.as_ref().map_or(Hole::Retention, |target| target.hole);
    let touched = std::mem::take(&mut entry.body);
    // With a hole, every change of extensions looks like a publication, and so must carry a root's summary.
    if entry.kind == EntryKind::Expand
        && (entry.hole != Hole::None || Publication::decode(&touched).is_some())
    {
        entry.annotations = target.and_then(|target| target.annotations);
        return Ok(());
    }
    let Some(target) =
        target.filter(|target| target.hole == Hole::None || injected_bug!("recall_keeps_body"))
    else {
        return Ok(());
    };
    match entry.kind {
        EntryKind::Modify => {
            let message: EntryRecord = read_present(view, &keys::entry(channel, entry.target))?;
            entry.body = message.body;
            entry.annotations = target.annotations;
            if let Some(options) = message
                .qualities
                .filter(|options| !options.said.mentions.is_empty())
            {
                entry
                    .qualities
                    .get_or_insert_default()
                    .set_mentions(options.mentions());
            }
        }
        EntryKind::Expand => {
            for name in TouchedKeys::decode(&keys::entry(channel, entry.seq), &touched)?.keys {
                let stored = keys::extension(channel, entry.target, &name);
                match read::<ExtensionRecord>(view, &stored)? {
                    Some(record) => entry.expansion.push((name, record.value)),
                    None => entry.removed.push(name),
                }
            }
        }
        _ => {}
    }
    Ok(())
}

/// A message's extensions with keys after `after`, ascending, and whether more follow. It stops near `bytes_target`, but returns at least
/// one if there is any.
pub(crate) fn extensions(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    after: &str,
    bytes_target: usize,
) -> Result<(Vec<(String, String)>, bool), ApplyError> {
    let (mut from, to) = keys::extensions_after(channel, seq, after);
    let mut pairs = Vec::new();
    let mut bytes = 0_usize;
    loop {
        let found = view.scan(&from, &to, PAGE_SCAN_ENTRIES)?;
        let Some((last, _)) = found.last() else {
            return Ok((pairs, false));
        };
        from = keys::successor(last);
        for (key, value) in found {
            let name = keys::extension_key(&key);
            let name = name.ok_or_else(|| corrupt(&key, "not an expansion key".to_owned()))?;
            let ExtensionRecord { value, .. } = ExtensionRecord::decode(&key, &value)?;
            bytes = bytes.saturating_add(name.len() + value.len());
            if bytes > bytes_target && !pairs.is_empty() {
                return Ok((pairs, true));
            }
            pairs.push((name.to_owned(), value));
        }
    }
}
