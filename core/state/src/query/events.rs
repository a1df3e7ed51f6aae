//! Queries of events and webhooks.

use std::collections::BTreeSet;

use throng_planted::injected_bug;
use throng_protocol::cluster::erased_user;
use throng_protocol::cluster::events::{
    EVENTS_PAGE_MAX, Event, EventPage, EventPosition, EventQuery, EventStart, EventSubject, EventType,
    EventsReply, MessageEvent,
};
use throng_protocol::ids::{AppId, ChannelNumber, Seq, UserId, UserNumber};

use crate::error::ApplyError;
use crate::limits::{EVENT_PAGE_BYTES_TARGET, EVENTS_EXAMINED_MAX};
use crate::message::changes;
use crate::record::{
    AppSettingsRecord, ClosedLogRecord, EntryRecord, EventRecord, EventReference, EventsTrimmedRecord,
    LogRecord, ReactionReference, Record, ReportReference, Stream, TailRecord, read, scan_records,
};
use crate::tombstone::{is_erased, redact_actor, redact_erased};
use crate::view::View;
use crate::{event_log, keys};

/// The apps that have events on, from the meta shard.
pub fn event_apps(view: &dyn View) -> Result<BTreeSet<AppId>, ApplyError> {
    let mut apps = BTreeSet::new();
    for (key, record) in scan_records::<AppSettingsRecord>(view, keys::all_app_settings(), usize::MAX)? {
        if record.settings.events {
            apps.extend(keys::first_app(&key));
        }
    }
    Ok(apps)
}

/// The stream with the oldest reference, and the time of that reference.
pub fn oldest_event(view: &dyn View) -> Result<Option<(u64, Stream)>, ApplyError> {
    let (mut oldest, mut after) = (None, None);
    loop {
        let (from, to) = keys::events_after(after);
        let first = view.scan(&from, &to, 1)?.pop();
        let Some(((stream, _), (key, value))) = first
            .as_ref()
            .and_then(|first| Some((keys::event_of(&first.0)?, first)))
        else {
            return Ok(oldest);
        };
        let found = (EventRecord::decode(key, value)?.at_ms, stream);
        (oldest, after) = (
            Some(oldest.map_or(found, |oldest| found.min(oldest))),
            Some(stream),
        );
    }
}

/// A page of an app's events, or [`EventsReply::Expired`].
pub fn events(view: &dyn View, app: &AppId, query: &EventQuery) -> Result<EventsReply, ApplyError> {
    let mut stream = Stream::of(app);
    if injected_bug!("event_of_another_app") {
        stream = oldest_event(view)?.map_or(stream, |(_, stream)| stream);
    }
    let trimmed = read::<EventsTrimmedRecord>(view, &keys::events_trimmed(stream))?;
    let is_expired = |trimmed: &EventsTrimmedRecord| match query.start {
        EventStart::At(position) => position.index <= trimmed.index,
        EventStart::Time(at_ms) => at_ms <= trimmed.at_ms,
        EventStart::End => false,
    };
    if let Some(trimmed) = trimmed.filter(is_expired) {
        return Ok(EventsReply::Expired {
            through_ms: trimmed.at_ms,
        });
    }
    let low = trimmed.map_or(0, |trimmed| trimmed.index + 1);
    let start = match query.start {
        EventStart::At(position) => position,
        EventStart::Time(at_ms) => first_of(seek(view, stream, low, at_ms)?),
        EventStart::End => first_of(end(view, stream, low)?),
    };
    let mut reader = PageReader {
        view,
        query,
        page: EventPage {
            next: start,
            ..EventPage::default()
        },
        bytes: 0,
        examined: 0,
    };
    let is_at_end = event_log::visit(view, stream, start.index, |index, record, _| {
        reader.add_record(index, &record)
    })?;
    reader.page.has_more = !is_at_end;
    Ok(EventsReply::Page(reader.page))
}

fn first_of(index: u64) -> EventPosition {
    EventPosition { index, offset: 0 }
}

/// The log index after a stream's last record; `low` if it has none.
fn end(view: &dyn View, stream: Stream, low: u64) -> Result<u64, ApplyError> {
    Ok(event_log::last_record(view, stream)?.map_or(low, |(index, _)| index + 1))
}

/// Binary search for the log index at which a time begins.
fn seek(view: &dyn View, stream: Stream, mut low: u64, at_ms: u64) -> Result<u64, ApplyError> {
    let mut high = end(view, stream, low)?;
    while low < high {
        let middle = low + (high - low) / 2;
        let (from, to) = keys::events_from(stream, middle);
        let found = view.scan(&from, &to, 1)?.pop();
        match found
            .map(|(key, value)| event_log::decode(&key, &value))
            .transpose()?
        {
            Some((index, record)) if record.at_ms < at_ms => low = index + 1,
            _ => high = middle,
        }
    }
    Ok(low)
}

/// A page under construction.
struct PageReader<'a> {
    view: &'a dyn View,
    query: &'a EventQuery,
    page: EventPage,
    bytes: usize,
    examined: usize,
}

impl PageReader<'_> {
    /// Adds the selected events of a record. Returns `false` if the page is full before its end.
    fn add_record(&mut self, index: u64, record: &EventRecord) -> Result<bool, ApplyError> {
        let events = record.references.iter().flat_map(|reference| {
            let count = match reference {
                EventReference::Members { members, .. } => members.len(),
                _ => 1,
            };
            (0..count).map(move |member| (reference, member))
        });
        for (offset, (reference, member)) in (0..).zip(events) {
            let position = EventPosition { index, offset };
            if position < self.page.next {
                continue;
            }
            self.page.next = position;
            let is_full = self.page.events.len() >= self.query.limit.clamp(1, EVENTS_PAGE_MAX) as usize;
            if is_full || self.examined >= EVENTS_EXAMINED_MAX {
                return Ok(false);
            }
            self.examined += 1;
            let Some((kind, subject)) = self.resolve(reference, member)? else {
                continue;
            };
            let mut attribution = record.attribution.clone();
            redact_actor(self.view, attribution.as_deref_mut())?;
            let note = attribution.as_ref().map(|attribution| &attribution.note);
            self.bytes += size(&subject) + note.map_or(0, |note| note.staff.len() + note.reason.len());
            if self.bytes > EVENT_PAGE_BYTES_TARGET && !self.page.events.is_empty() {
                return Ok(false);
            }
            let at_ms = record.at_ms;
            self.page.events.push(Event {
                position,
                at_ms,
                kind,
                subject,
                attribution,
            });
        }
        self.page.next = first_of(index + 1);
        Ok(true)
    }

    /// The event of a reference, or of one of its members; `None` if the filter does not select it.
    fn resolve(
        &self,
        reference: &EventReference,
        member: usize,
    ) -> Result<Option<(EventType, EventSubject)>, ApplyError> {
        let selects = |kind: &EventType, group| self.query.filter.matches(*kind, group);
        Ok(match reference {
            EventReference::Message {
                kind,
                channel,
                seq,
                target,
            } if selects(kind, None) => {
                let event = self.message(*kind, *channel, Some(*seq), *target)?;
                event.map(|event| (*kind, EventSubject::Message(Box::new(event))))
            }
            EventReference::Scrubbed { kind, channel, seq } if selects(kind, None) => {
                let event = self.message(*kind, *channel, None, *seq)?;
                event.map(|event| (*kind, EventSubject::Message(Box::new(event))))
            }
            EventReference::Members {
                kind,
                group,
                members,
                muted_until_ms,
                roles,
            } if selects(kind, Some(group)) => {
                let (user, number) = members[member].clone();
                let subject = EventSubject::Member {
                    group: group.clone(),
                    user: redact_erased(self.view, user, number)?,
                    number,
                    muted_until_ms: *muted_until_ms,
                    roles: roles.clone(),
                };
                Some((*kind, subject))
            }
            EventReference::Group {
                kind,
                group,
                channel,
                epoch,
            } if selects(kind, Some(group)) => {
                let group = group.clone();
                let channel = channel.clone();
                let epoch = *epoch;
                Some((
                    *kind,
                    EventSubject::Group {
                        group,
                        channel,
                        epoch,
                    },
                ))
            }
            EventReference::Suspension {
                user,
                number,
                until_ms,
            } => self.suspension(user, *number, *until_ms)?,
            EventReference::Profile { user, number } if selects(&EventType::UserProfileChanged, None) => {
                Some((EventType::UserProfileChanged, self.profile(user, *number)?))
            }
            EventReference::Report(report) => self.report(report)?,
            EventReference::Reaction(reaction) => self.reaction(reaction)?,
            EventReference::Pin(pin) => {
                let event = self.message(pin.kind, pin.channel, Some(pin.seq), pin.target)?;
                let event = self.with_author(event, pin.by.as_ref())?;
                event.map(|event| (pin.kind, EventSubject::Message(event)))
            }
            EventReference::Erased(number) if selects(&EventType::UserErased, None) => {
                Some((EventType::UserErased, EventSubject::User(*number)))
            }
            _ => None,
        })
    }

    fn profile(&self, user: &UserId, number: UserNumber) -> Result<EventSubject, ApplyError> {
        Ok(EventSubject::Profile {
            user: redact_erased(self.view, user.clone(), number)?,
            number,
            profile: Box::new(super::profile(self.view, number)?),
        })
    }

    /// The event of a suspension or of its lifting; `None` if the filter does not select it.
    fn suspension(
        &self,
        user: &UserId,
        number: UserNumber,
        until_ms: u64,
    ) -> Result<Option<(EventType, EventSubject)>, ApplyError> {
        let kind = match until_ms {
            0 => EventType::UserUnsuspended,
            _ => EventType::UserSuspended,
        };
        let user = redact_erased(self.view, user.clone(), number)?;
        let subject = EventSubject::Suspension {
            user,
            number,
            until_ms,
        };
        Ok(self.query.filter.matches(kind, None).then_some((kind, subject)))
    }

    /// The event of a report or of its close; `None` if the filter does not select it.
    fn report(&self, report: &ReportReference) -> Result<Option<(EventType, EventSubject)>, ApplyError> {
        let reason = report.reason;
        let kind = reason.map_or(EventType::ReportClosed, |_| EventType::MessageReported);
        let Some(mut message) = self
            .message(kind, report.channel, None, report.seq)?
            .map(Box::new)
        else {
            return Ok(None);
        };
        message.by = match &report.by {
            Some((_, number)) if is_erased(self.view, *number)? => Some((erased_user(), UserNumber(0))),
            by => by.clone(),
        };
        Ok(Some((kind, EventSubject::Report { message, reason })))
    }

    /// The event of a change of a reaction; `None` if the filter does not select it.
    fn reaction(&self, change: &ReactionReference) -> Result<Option<(EventType, EventSubject)>, ApplyError> {
        let event = self.message(change.kind, change.channel, None, change.seq)?;
        let Some(message) = self.with_author(event, change.by.as_ref())? else {
            return Ok(None);
        };
        let subject = EventSubject::Reaction {
            message,
            reaction: change.reaction.clone(),
            revision: change.revision,
            count: change.count,
        };
        Ok(Some((change.kind, subject)))
    }

    /// Sets the author of an event that has no entry of that author.
    fn with_author(
        &self,
        mut event: Option<MessageEvent>,
        author: Option<&(UserId, UserNumber)>,
    ) -> Result<Option<Box<MessageEvent>>, ApplyError> {
        if let Some((event, (user, number))) = event.as_mut().zip(author) {
            event.by = Some((redact_erased(self.view, user.clone(), *number)?, *number));
        }
        Ok(event.map(Box::new))
    }

    /// The event of the entry `cause`, or of a change to the message `target` that has no entry.
    fn message(
        &self,
        kind: EventType,
        number: ChannelNumber,
        cause: Option<Seq>,
        target: Seq,
    ) -> Result<Option<MessageEvent>, ApplyError> {
        let names = match read::<LogRecord>(self.view, &keys::log(number))? {
            Some(LogRecord { info, epoch, .. }) => Some((info.group, info.channel, epoch)),
            // Absent only if a disaster recovery has removed the log.
            None => read::<ClosedLogRecord>(self.view, &keys::closed_log(number))?
                .map(|closed| (closed.group, closed.channel, closed.epoch)),
        };
        let Some((group, channel, epoch)) =
            names.filter(|(group, ..)| self.query.filter.matches(kind, Some(group)))
        else {
            return Ok(None);
        };
        let seq = cause.unwrap_or(target);
        let target = if target == Seq(0) { seq } else { target };
        let mut event = MessageEvent {
            group,
            channel,
            epoch,
            seq,
            target,
            by: None,
            message: None,
        };
        if self.query.with_messages {
            self.add_content(number, cause.is_some(), &mut event)?;
        }
        Ok(Some(event))
    }

    /// Adds the author and the message to the event at `page.next`, as far as the log still has them.
    fn add_content(
        &self,
        channel: ChannelNumber,
        has_entry: bool,
        event: &mut MessageEvent,
    ) -> Result<(), ApplyError> {
        let tail = read::<TailRecord>(self.view, &keys::tail(channel))?;
        let entry = |seq| match &tail {
            Some(tail) if seq >= tail.oldest => read::<EntryRecord>(self.view, &keys::entry(channel, seq)),
            _ => Ok(None),
        };
        // A recovery can restart a deleted log, and the seq then belongs to another entry.
        let index = self.page.next.index;
        let Some(cause) =
            entry(event.seq)?.filter(|cause| cause.index == index || (!has_entry && cause.index < index))
        else {
            return Ok(());
        };
        if has_entry && cause.sender_number != UserNumber(0) {
            event.by = Some((
                redact_erased(self.view, cause.sender.clone(), cause.sender_number)?,
                cause.sender_number,
            ));
        }
        let target = if event.target == event.seq {
            Some(cause)
        } else {
            entry(event.target)?
        };
        if let Some(mut record) = target {
            record.sender = redact_erased(self.view, record.sender, record.sender_number)?;
            let change_state = read(self.view, &keys::change_state(channel, event.target))?;
            event.message = Some(changes::render(
                self.view,
                channel,
                event.target,
                record,
                change_state.as_ref(),
            )?);
        }
        Ok(())
    }
}

/// An upper bound of an event's size on the wire.
fn size(subject: &EventSubject) -> usize {
    /// Three names and the numbers.
    const FIXED: usize = 256;
    FIXED
        + match subject {
            EventSubject::Message(event) | EventSubject::Report { message: event, .. } => {
                event.message.as_ref().map_or(0, |message| message.size())
            }
            EventSubject::Reaction {
                message: event,
                reaction,
                ..
            } => reaction.as_str().len() + event.message.as_ref().map_or(0, |message| message.size()),
            EventSubject::Profile { profile, .. } => {
                profile.display_name.len() + profile.avatar_url.len() + profile.data.len()
            }
            EventSubject::Member { roles, .. } => roles.iter().map(|role| role.as_str().len() + 1).sum(),
            EventSubject::Group { .. } | EventSubject::User(_) | EventSubject::Suspension { .. } => 0,
        }
}
