//! The stored streams of [event](crate::events) references: their reads, and the changes that deletions and erasures make to them.

use throng_protocol::cluster::erased_user;
use throng_protocol::ids::{AppId, ChannelNumber, UserNumber};

use crate::codec::{self, Stored as _};
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::EVENT_SCAN_RECORDS;
use crate::record::{
    ClosedLogRecord, EventRecord, EventReference, LogRecord, PinReference, ReactionReference, Record, Stream,
    corrupt, read,
};
use crate::tombstone::{TombstonedSubject, anonymize, anonymize_actor, contains_user};
use crate::view::View;

/// Writes the record of the command at a log index.
pub(crate) fn append(
    view: &dyn View,
    stream: Stream,
    index: u64,
    mut record: EventRecord,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    // Keep the times ascending, which a read that starts at a given time relies on. Fair queuing and clock skew reorder proposals.
    record.at_ms = record.at_ms.max(last_ms(view, stream)?);
    effects.put(keys::event(stream, index), &record);
    Ok(())
}

/// The time of a stream's last record; 0 if it has none. The store caches this lookup.
fn last_ms(view: &dyn View, stream: Stream) -> Result<u64, ApplyError> {
    let mut found = Ok(0);
    view.with_last_numbered(&keys::events_of(stream), &mut |key, value| {
        let at_ms =
            EventRecord::split(value).and_then(|(level, payload)| codec::decode_prefix(payload, level));
        found = at_ms.map_err(|error| corrupt(key, error.to_string()));
    })?;
    found
}

/// Keeps the names of an app's channels that are being deleted, if the app has references here. Events may be off by now.
pub(crate) fn retain_log_names(
    view: &dyn View,
    index: u64,
    app: &AppId,
    channels: &[ChannelNumber],
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let stream = Stream::of(app);
    let Some((_, last)) = last_record(view, stream)? else {
        return Ok(());
    };
    let mut closed = Vec::new();
    for &number in channels {
        let log = read::<LogRecord>(view, &keys::log(number))?;
        if let Some(LogRecord { info, epoch, .. }) = log.filter(|log| log.info.app == *app) {
            let group = info.group;
            let channel = info.channel;
            effects.put(
                keys::closed_log(number),
                &ClosedLogRecord {
                    group,
                    channel,
                    epoch,
                },
            );
            closed.push(number);
        }
    }
    if !closed.is_empty() {
        // Reuse the last record's time, so that this record expires together with the last reference that can need the names.
        let references = vec![EventReference::Closed(closed)];
        effects.put(
            keys::event(stream, index),
            &EventRecord {
                references,
                attribution: None,
                ..last
            },
        );
    }
    Ok(())
}

/// Replaces the names of erased users in a stored record. Returns it if it has changed.
pub(crate) fn scrub(
    key: &[u8],
    value: &[u8],
    subjects: &[TombstonedSubject<'_>],
) -> Result<Option<EventRecord>, ApplyError> {
    let mut record = EventRecord::decode(key, value)?;
    let mut has_changed = anonymize_actor(record.attribution.as_deref_mut(), subjects);
    let mut is_about_subject = false;
    for reference in &mut record.references {
        match reference {
            EventReference::Report(report) => {
                if let Some(by) = report.by.as_mut().filter(|by| contains_user(subjects, by.1)) {
                    *by = (erased_user(), UserNumber(0));
                    has_changed = true;
                }
            }
            EventReference::Reaction(ReactionReference {
                by: Some((user, number)),
                ..
            })
            | EventReference::Pin(PinReference {
                by: Some((user, number)),
                ..
            }) => {
                has_changed |= anonymize(user, *number, subjects);
            }
            EventReference::Suspension { user, number, .. } | EventReference::Profile { user, number } => {
                is_about_subject |= anonymize(user, *number, subjects)
            }
            EventReference::Members { members, .. } => {
                for (user, number) in members {
                    is_about_subject |= anonymize(user, *number, subjects);
                }
            }
            _ => {}
        }
    }
    // A reason is a text about the sanctioned user.
    if let Some(attribution) = record.attribution.as_mut().filter(|_| is_about_subject) {
        attribution.note.reason.clear();
    }
    has_changed |= is_about_subject;
    Ok(has_changed.then_some(record))
}

/// Visits the records of a stream from a log index on, each with its index and size, while `visitor` returns `true`. Returns whether
/// it reached the end.
pub(crate) fn visit(
    view: &dyn View,
    stream: Stream,
    mut index: u64,
    mut visitor: impl FnMut(u64, EventRecord, usize) -> Result<bool, ApplyError>,
) -> Result<bool, ApplyError> {
    while index < u64::MAX {
        let (from, to) = keys::events_from(stream, index);
        let found = view.scan(&from, &to, EVENT_SCAN_RECORDS)?;
        for (key, value) in &found {
            let (position, record) = decode(key, value)?;
            if !visitor(position, record, value.len())? {
                return Ok(false);
            }
            index = position + 1;
        }
        if found.len() < EVENT_SCAN_RECORDS {
            break;
        }
    }
    Ok(true)
}

/// The last record of a stream, with its log index.
pub(crate) fn last_record(view: &dyn View, stream: Stream) -> Result<Option<(u64, EventRecord)>, ApplyError> {
    let (from, to) = keys::events_from(stream, 0);
    let last = view.scan_back(&from, &to, 1)?.pop();
    last.map(|(key, value)| decode(&key, &value)).transpose()
}

/// A stored record, with its log index.
pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<(u64, EventRecord), ApplyError> {
    let (_, index) = keys::event_of(key).ok_or_else(|| corrupt(key, "not an event key".to_owned()))?;
    Ok((index, EventRecord::decode(key, value)?))
}
