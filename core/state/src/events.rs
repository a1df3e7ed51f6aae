//! Events for app back ends, by change data capture: a command's events are derived from its writes.
//!
//! A command writes one [`EventRecord`] per app, under its log index, so a reference commits atomically with its cause. A refused or
//! repeated command writes nothing and has no events. References hold no message content.
//!
//! `core/src/shard/events.rs` selects the commands that record events and trims old references, and `core/api/src/events.rs` serves the
//! stream.

mod management;
pub(crate) mod webhook;

use std::collections::BTreeMap;

use throng_protocol::cluster::events::EventType;
use throng_protocol::cluster::sanctions::Attribution;
use throng_protocol::model::EntryKind;
use throng_protocol::placement::Plane;

pub use crate::record::Stream;

use crate::command::{Cause, ChangeMessage, EventsCommand, ManagementCommand, MessageCommand, RecordEvents};
use crate::effect::{Effect, Effects};
use crate::error::ApplyError;
use crate::event_log::{self, visit};
use crate::limits::{EVENT_TRIM_BYTES_MAX, EVENT_TRIM_WRITES_MAX};
use crate::message::reaction::{self, ReactionCause};
use crate::message::{self, ApplyContext};
use crate::outcome::Outcome;
use crate::record::{
    EntryRecord, EventRecord, EventReference, EventsTrimmedRecord, LogRecord, Record, read, read_present,
};
use crate::reply::Reply;
use crate::view::View;
use crate::{erasure, keys};

/// The references of one command, each with its stream.
type CapturedEvents = Vec<(Stream, EventReference)>;

/// Whether a shard of a plane can apply a command.
pub(crate) fn is_valid_on(plane: Plane, command: &EventsCommand) -> bool {
    match command {
        EventsCommand::Record(record) => match record.cause {
            Cause::Management(_) => plane == Plane::Management,
            Cause::Message(_) => plane == Plane::Message,
            Cause::Erase(_) => plane != Plane::Meta,
        },
        EventsCommand::Trim { .. } => matches!(plane, Plane::Management | Plane::Message),
        EventsCommand::Webhook { .. } => plane == Plane::Management,
    }
}

pub(crate) fn apply(
    cx: &ApplyContext<'_>,
    plane: Plane,
    command: &EventsCommand,
    effects: &mut Effects,
) -> Outcome {
    match command {
        EventsCommand::Record(command) => record(cx, plane, command, effects),
        EventsCommand::Trim { stream, before_ms } => trim(cx.view, *stream, *before_ms, effects),
        EventsCommand::Webhook { app, name, change } => webhook::apply(cx, app, name, change, effects),
    }
}

fn record(cx: &ApplyContext<'_>, plane: Plane, command: &RecordEvents, effects: &mut Effects) -> Outcome {
    let reply = match &command.cause {
        Cause::Management(cause) => crate::management::apply(cx.view, cx.bounds, cause, effects),
        Cause::Message(cause) => message::apply(cx, cause, effects),
        Cause::Erase(step) => erasure::apply(cx.view, cx.index, cx.bounds, plane, step, effects),
    }?;
    if let Cause::Management(cause) = &command.cause {
        crate::management::mute::refuse_muted(cx.view, cause, command.proposed_ms, effects)?;
    }
    let captured = capture(cx, plane, &command.cause, effects.as_slice())?;
    let attribution = attribution(cx.view, &command.cause)?.map(Box::new);
    let mut streams: BTreeMap<Stream, Vec<EventReference>> = BTreeMap::new();
    for (stream, reference) in captured {
        if command.streams.contains(&stream) {
            streams.entry(stream).or_default().push(reference);
        }
    }
    for (stream, references) in streams {
        let record = EventRecord {
            at_ms: command.proposed_ms,
            references,
            attribution: attribution.clone(),
        };
        event_log::append(cx.view, stream, cx.index, record, effects)?;
    }
    Ok(reply)
}

/// The references of a command with these effects.
fn capture(
    cx: &ApplyContext<'_>,
    plane: Plane,
    cause: &Cause,
    effects: &[Effect],
) -> Result<CapturedEvents, ApplyError> {
    Ok(match (cause, plane) {
        (Cause::Management(ManagementCommand::SetProfile(set)), _)
            if cx.level.indexes_names() && !effects.is_empty() =>
        {
            let (user, number) = (set.user.clone(), set.number);
            vec![(Stream::of(&set.app), EventReference::Profile { user, number })]
        }
        (Cause::Management(cause), _) => management::of_command(cx.view, cause, effects)?,
        (Cause::Erase(step), Plane::Management) => management::of_erasure(cx.view, step, effects)?,
        (Cause::Erase(_), _) if cx.level.records_scrubbed_messages() => {
            let mut captured = new_entries(cx.view, effects)?;
            add_scrubbed(cx.view, effects, &mut captured)?;
            captured.extend(reaction::events(cx.view, ReactionCause::Erasure, effects)?);
            captured
        }
        (Cause::Message(MessageCommand::ScanMessages { .. } | MessageCommand::ScanApp { .. }), _)
            if cx.level.cleans_up_raids() =>
        {
            let mut captured = new_entries(cx.view, effects)?;
            captured.extend(message::report::withdrawal_events(cx.view, effects)?);
            captured.extend(reaction::events(cx.view, ReactionCause::Cleanup, effects)?);
            captured
        }
        (Cause::Message(MessageCommand::React(command)), _) => {
            reaction::events(cx.view, ReactionCause::Command(command), effects)?
        }
        (Cause::Message(MessageCommand::Pin(pin)), _) if !effects.is_empty() => {
            vec![message::pin::event(cx.view, pin)?]
        }
        (Cause::Message(MessageCommand::Report(report)), _) => {
            Vec::from_iter(message::report::event(cx.view, report, effects)?)
        }
        _ => new_entries(cx.view, effects)?,
    })
}

/// The attribution of a sanction. The events of messages name their actor anyway, so they get one only for a note.
fn attribution(view: &dyn View, cause: &Cause) -> Result<Option<Attribution>, ApplyError> {
    let note = match cause {
        Cause::Management(command) => return crate::management::attribution::of_command(view, command),
        Cause::Message(MessageCommand::Change(ChangeMessage { note: Some(note), .. })) => note,
        Cause::Message(MessageCommand::Report(report)) => &report.note,
        Cause::Message(_) | Cause::Erase(_) => return Ok(None),
    };
    Ok((!note.is_empty()).then(|| Attribution {
        by: None,
        note: note.clone(),
    }))
}

/// The references of the entries that a command has appended. An append writes its entry and then announces the new head.
fn new_entries(view: &dyn View, effects: &[Effect]) -> Result<CapturedEvents, ApplyError> {
    let mut captured = Vec::new();
    let mut last_entry = None;
    for effect in effects {
        match effect {
            Effect::Put { key, value } if keys::table(key) == keys::ENTRY => last_entry = Some((key, value)),
            Effect::Advanced { channel, head } => {
                let appended = last_entry.take_if(|(key, _)| **key == keys::entry(*channel, *head));
                let Some((key, value)) = appended else { continue };
                let entry = EntryRecord::decode(key, value)?;
                let kind = match entry.kind {
                    EntryKind::Message => EventType::MessageCreated,
                    EntryKind::Modify => EventType::MessageEdited,
                    EntryKind::Recall => EventType::MessageRecalled,
                    EntryKind::Delete => EventType::MessageDeleted,
                    EntryKind::Expand => EventType::MessageExpanded,
                    // Skip the notice of a change in another channel: the change has its own event there.
                    _ => continue,
                };
                let log: LogRecord = read_present(view, &keys::log(*channel))?;
                let reference = EventReference::Message {
                    kind,
                    channel: *channel,
                    seq: *head,
                    target: entry.target,
                };
                captured.push((Stream::of(&log.info.app), reference));
            }
            _ => {}
        }
    }
    Ok(captured)
}

/// Adds the messages whose extensions, mentions or targets an erasure step has rewritten. Unlike a sender, these have no
/// user number by which a consumer could do that itself.
fn add_scrubbed(
    view: &dyn View,
    effects: &[Effect],
    captured: &mut CapturedEvents,
) -> Result<(), ApplyError> {
    let names = |entry: &EntryRecord| {
        let input = entry.qualities.as_deref().map(|options| &options.said);
        input.map_or(Vec::new(), |input| {
            [&input.targets[..], &input.mentions.users[..]].concat()
        })
    };
    for effect in effects {
        let (kind, (channel, seq)) = match effect {
            Effect::Delete { key } if let Some(position) = keys::extension_position(key) => {
                (EventType::MessageExpanded, position)
            }
            Effect::Put { key, value } if let Some(position) = keys::entry_position(key) => {
                let after = EntryRecord::decode(key, value)?;
                let before =
                    read::<EntryRecord>(view, key)?.filter(|before| before.kind == EntryKind::Message);
                if before.is_none_or(|before| names(&before) == names(&after)) {
                    continue;
                }
                (EventType::MessageEdited, position)
            }
            _ => continue,
        };
        let reference = EventReference::Scrubbed { kind, channel, seq };
        // A message that this step deletes gets only the deletion event.
        let is_covered = captured.iter().any(|(_, existing)| match existing {
            EventReference::Message {
                channel: source,
                target,
                ..
            } => (*source, *target) == (channel, seq),
            existing => *existing == reference,
        });
        if let Some(log) = read::<LogRecord>(view, &keys::log(channel))?.filter(|_| !is_covered) {
            captured.push((Stream::of(&log.info.app), reference));
        }
    }
    Ok(())
}

/// Removes a prefix of a stream, and raises its low watermark.
fn trim(view: &dyn View, stream: Stream, before_ms: u64, effects: &mut Effects) -> Outcome {
    let before = read::<EventsTrimmedRecord>(view, &keys::events_trimmed(stream))?;
    let (mut trimmed, mut bytes, mut more) = (before, 0, false);
    visit(view, stream, 0, |index, record, size| {
        if record.at_ms >= before_ms {
            return Ok(false);
        }
        for reference in &record.references {
            if let EventReference::Closed(channels) = reference {
                channels
                    .iter()
                    .for_each(|channel| effects.delete(keys::closed_log(*channel)));
            } else {
                let at_ms = record.at_ms.max(trimmed.map_or(0, |trimmed| trimmed.at_ms));
                trimmed = Some(EventsTrimmedRecord { index, at_ms });
            }
        }
        effects.delete(keys::event(stream, index));
        bytes += size;
        more = true;
        Ok(effects.as_slice().len() < EVENT_TRIM_WRITES_MAX && bytes < EVENT_TRIM_BYTES_MAX)
    })?;
    if let Some(trimmed) = trimmed.filter(|_| trimmed != before) {
        effects.put(keys::events_trimmed(stream), &trimmed);
    }
    Ok(Reply::Purged { more })
}
