//! Finding the changed messages in a range, and reading the current state of a message.

use bytes::Bytes;
use throng_planted::planted;
use throng_protocol::cluster::{Entry, Page};
use throng_protocol::ids::{ChannelNumber, ClientMessageId, Epoch, Position, Seq, UserId, UserNumber};
use throng_protocol::limits::{
    CHANGES_RANGE_MAX, EXPANSION_INLINE_BYTES_MAX, PAGE_BYTES_TARGET, PAGE_ENTRIES_MAX,
};
use throng_protocol::model::{EntryKind, Hole, KeptQualities};

use super::fence;
use crate::limits::PAGE_SCAN_ENTRIES;
use crate::record::{
    ChangedRecord, EntryRecord, ExpansionRecord, LogRecord, Record, TailRecord, Touched, corrupt, read,
    read_present,
};
use crate::{ApplyError, View, keys};

/// The range whose changes are wanted, and who wants them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChangesWanted {
    /// Its first entry.
    pub from: Position,
    /// Its last one.
    pub to: Seq,
    /// Changes up to this entry are known.
    pub since: Seq,
    /// Who reads: of what is for others, a user does not learn that it has changed. `None` for the app itself.
    pub reader: Option<UserNumber>,
}

/// The messages of a range that have changed after an entry, as they are now; a page may end early, as every
/// page. `None` for a channel whose log is not here, or is of another epoch.
pub(crate) fn changes(
    view: &dyn View,
    channel: ChannelNumber,
    wanted: &ChangesWanted,
) -> Result<Option<Page>, ApplyError> {
    let log = read::<LogRecord>(view, &keys::log(channel))?;
    let Some(log) = log.filter(|log| log.epoch == wanted.from.epoch) else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    let from = wanted.from.seq.max(tail.oldest);
    let last = from.0.saturating_add(CHANGES_RANGE_MAX - 1);
    let to = wanted.to.min(tail.head).min(Seq(last)).next();
    let (mut entries, mut bytes) = (Vec::new(), 0);
    for (seq, changed) in changed_within(view, channel, from, to)? {
        if changed.version <= wanted.since {
            continue;
        }
        let key = keys::entry(channel, seq);
        let record: EntryRecord = read_present(view, &key)?;
        if !record.is_open_to(wanted.reader) && !planted!("change_told_by_reads") {
            continue;
        }
        let entry = shown(view, channel, seq, record, Some(&changed))?;
        bytes += entry.size();
        if bytes > PAGE_BYTES_TARGET && !entries.is_empty() {
            break;
        }
        entries.push(entry);
    }
    let ends = fence::ends(view, log.info.group_ref())?;
    Ok(Some(Page {
        epoch: log.epoch,
        prev: Seq(wanted.from.seq.0.saturating_sub(1)),
        entries,
        head: tail.head,
        fenced: ends.last,
        fences: Vec::new(),
        oldest: tail.oldest,
    }))
}

/// The messages at some ascending places, as they are now. Places without one are left out, and a page may end early,
/// as every page. What is for others is there whatever it is: that it is a change is not to be told either. `None` for a
/// channel whose log is not here, or is of another epoch.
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
    let (mut entries, mut bytes) = (Vec::new(), 0);
    for &seq in seqs.iter().take(PAGE_ENTRIES_MAX as usize) {
        if seq < tail.oldest || seq > tail.head {
            continue;
        }
        let record: EntryRecord = read_present(view, &keys::entry(channel, seq))?;
        let entry = if !record.is_open_to(reader) {
            withheld(seq, &record)
        } else if record.kind == EntryKind::Message {
            let changed = read(view, &keys::changed(channel, seq))?;
            shown(view, channel, seq, record, changed.as_ref())?
        } else {
            continue;
        };
        bytes += entry.size();
        if bytes > PAGE_BYTES_TARGET && !entries.is_empty() {
            break;
        }
        entries.push(entry);
    }
    let ends = fence::ends(view, log.info.group_ref())?;
    Ok(Some(Page {
        epoch,
        prev: Seq(0),
        entries,
        head: tail.head,
        fenced: ends.last,
        fences: Vec::new(),
        oldest: tail.oldest,
    }))
}

/// What changes have made of the messages `from..to` that were changed, at most `CHANGES_RANGE_MAX` of them,
/// ascending.
pub(super) fn changed_within(
    view: &dyn View,
    channel: ChannelNumber,
    from: Seq,
    to: Seq,
) -> Result<Vec<(Seq, ChangedRecord)>, ApplyError> {
    if from >= to {
        return Ok(Vec::new());
    }
    let (low, high) = (keys::changed(channel, from), keys::changed(channel, to));
    let found = view.scan(&low, &high, CHANGES_RANGE_MAX as usize)?;
    let read = |(key, value): (Bytes, Bytes)| Ok((seq_of(&key)?, ChangedRecord::decode(&key, &value)?));
    found.into_iter().map(read).collect()
}

pub(super) fn seq_of(key: &[u8]) -> Result<Seq, ApplyError> {
    keys::entry_seq(key).ok_or_else(|| corrupt(key, "not an entry key".to_owned()))
}

/// An entry as readers see it: a message as it is now, a change with what it left of its target. `changed` is
/// what is known of a message's changes.
pub(crate) fn shown(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    record: EntryRecord,
    changed: Option<&ChangedRecord>,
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
        qualities: record.qualities.and_then(KeptQualities::without_push_options),
    };
    if entry.target != Seq(0) {
        show_target(view, channel, &mut entry)?;
    } else if let Some(changed) = changed.filter(|_| entry.kind == EntryKind::Message) {
        (entry.version, entry.hole) = (changed.version, changed.hole);
        if entry.hole != Hole::None {
            entry.qualities = entry.qualities.and_then(|qualities| qualities.of_hole());
        }
        if changed.keys_bytes as usize > EXPANSION_INLINE_BYTES_MAX {
            entry.keys_elsewhere = true;
        } else if changed.keys > 0 {
            entry.expansion = expansion(view, channel, seq, "", usize::MAX)?.0;
        }
    }
    Ok(entry)
}

/// An entry that is for others, as everybody else sees it: that there is one, and when it came. Nothing of it counts for
/// how much a page holds, which would tell how large it is.
pub(super) fn withheld(seq: Seq, record: &EntryRecord) -> Entry {
    Entry {
        seq,
        ts: record.ts,
        kind: EntryKind::Message,
        sender_number: UserNumber(0),
        sender: UserId::new("-").expect("invariant: the name is a constant that is valid"),
        client_message_id: ClientMessageId(0),
        body: Bytes::new(),
        target: Seq(0),
        version: Seq(0),
        hole: Hole::Targeted,
        expansion: Vec::new(),
        removed: Vec::new(),
        keys_elsewhere: false,
        counted: record.counted,
        qualities: None,
    }
}

/// Shows what a change touched of its target, as it is now.
fn show_target(view: &dyn View, channel: ChannelNumber, entry: &mut Entry) -> Result<(), ApplyError> {
    let target = read::<ChangedRecord>(view, &keys::changed(channel, entry.target))?;
    // A change leaves a record of its target, which goes with the target alone.
    entry.hole = target.as_ref().map_or(Hole::Retention, |target| target.hole);
    let touched = std::mem::take(&mut entry.body);
    if target.is_none_or(|target| target.hole != Hole::None && !planted!("recall_keeps_body")) {
        return Ok(());
    }
    match entry.kind {
        EntryKind::Modify => {
            let message: EntryRecord = read_present(view, &keys::entry(channel, entry.target))?;
            entry.body = message.body;
            if let Some(kept) = message.qualities.filter(|kept| !kept.said.mentions.is_empty()) {
                entry.qualities.get_or_insert_default().mention(kept.mentions());
            }
        }
        EntryKind::Expand => {
            for name in Touched::decode(&keys::entry(channel, entry.seq), &touched)?.keys {
                let stored = keys::expansion(channel, entry.target, &name);
                match read::<ExpansionRecord>(view, &stored)? {
                    Some(record) => entry.expansion.push((name, record.value)),
                    None => entry.removed.push(name),
                }
            }
        }
        _ => {}
    }
    Ok(())
}

/// Keys of a message's expansion after one, ascending, up to about so many bytes but at least one; and
/// whether there are more.
pub(crate) fn expansion(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    after: &str,
    bytes_target: usize,
) -> Result<(Vec<(String, String)>, bool), ApplyError> {
    let (mut from, to) = keys::expansion_after(channel, seq, after);
    let (mut pairs, mut bytes) = (Vec::new(), 0_usize);
    loop {
        let found = view.scan(&from, &to, PAGE_SCAN_ENTRIES)?;
        let Some((last, _)) = found.last() else {
            return Ok((pairs, false));
        };
        from = Bytes::from([&last[..], &[0]].concat());
        for (key, value) in found {
            let name = keys::expansion_key(&key);
            let name = name.ok_or_else(|| corrupt(&key, "not an expansion key".to_owned()))?;
            let ExpansionRecord { value } = ExpansionRecord::decode(&key, &value)?;
            bytes = bytes.saturating_add(name.len() + value.len());
            if bytes > bytes_target && !pairs.is_empty() {
                return Ok((pairs, true));
            }
            pairs.push((name.to_owned(), value));
        }
    }
}
