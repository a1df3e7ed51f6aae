//! Stream events, numbered so that none is lost when a foreign caller cancels its wait.
//!
//! A language may drop the result of a call that has already completed here. So a caller passes the number of the last
//! event that it has received, and gets the latest event again if it has missed that one.

use throng_client::{AnnotatedEntry, Event, InboxEvent, Position, Update, UserId};

use crate::log::LogEntry;
use crate::types::Place;

// An event and its ordinal in the stream.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Received {
    // The ordinal, starting at 1.
    pub number: u64,
    // The event.
    pub event: StreamEvent,
}

// An event of [`Entries`](crate::Entries) or [`Notices`](crate::Notices).
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Enum)]
#[non_exhaustive]
pub enum StreamEvent {
    // A subscription's next entry.
    Delivered {
        entry: LogEntry,
    },
    // A subscription skips a range. History has its entries, unless retention has removed them `for_good`.
    // `skip` is set if the edge has skipped them.
    Skipped {
        after: Place,
        up_to: Place,
        for_good: bool,
        skip: Option<Skip>,
    },
    // A received signal.
    Signalled {
        signal: Signal,
    },
    // The profiles of these users and groups, or `all` profiles, may have changed.
    ProfilesChanged {
        users: Vec<String>,
        groups: Vec<String>,
        all: bool,
    },
    // The first event of an inbox: the cluster has accepted its start.
    InboxOpened,
    // The next entry of a channel in an inbox.
    InboxEntry {
        group: String,
        channel: String,
        entry: LogEntry,
    },
    // A checkpoint that covers exactly an inbox's events so far.
    InboxCursor {
        cursor: String,
    },
    // A channel delivers nothing after `place` to the inbox: its group is `uncapped`, or the user has lost access.
    InboxEnded {
        group: String,
        channel: String,
        uncapped: bool,
        place: Place,
    },
    // A range of a channel in an inbox can no longer be read.
    InboxGone {
        group: String,
        channel: String,
        after: Place,
        up_to: Place,
    },
}

impl StreamEvent {
    /// Returns nothing for an update that the bindings do not have.
    pub(crate) fn from_update(update: Update, me: Option<&UserId>) -> Option<Self> {
        let skipped = |from: Position, to: Position, permanent, skip| Self::Skipped {
            after: from.into(),
            up_to: to.into(),
            for_good: permanent,
            skip,
        };
        Some(match update {
            Update::Entry { entry, .. } => Self::Delivered {
                entry: LogEntry::new(*entry, me),
            },
            Update::Event(Event::Reset { from, to }) => skipped(from, to, false, None),
            Update::Event(Event::Gone { from, to }) => skipped(from, to, true, None),
            Update::Skipped(skip) => skipped(skip.from, skip.to, false, Some(skip.into())),
            _ => return None,
        })
    }

    /// Returns nothing for an event that the bindings do not have.
    pub(crate) fn from_inbox(event: InboxEvent, me: Option<&UserId>) -> Option<Self> {
        Some(match event {
            InboxEvent::Entry {
                group,
                channel,
                epoch,
                entry,
                annotations,
                ..
            } => Self::InboxEntry {
                group: group.as_str().to_owned(),
                channel: channel.as_str().to_owned(),
                entry: LogEntry::new(AnnotatedEntry::new(epoch, entry, annotations), me),
            },
            InboxEvent::Cursor(cursor) => Self::InboxCursor {
                cursor: cursor.to_string(),
            },
            InboxEvent::Ended {
                group,
                channel,
                uncapped,
                position,
                ..
            } => Self::InboxEnded {
                group: group.as_str().to_owned(),
                channel: channel.as_str().to_owned(),
                uncapped,
                place: position.into(),
            },
            InboxEvent::Gone {
                group,
                channel,
                from,
                to,
                ..
            } => Self::InboxGone {
                group: group.as_str().to_owned(),
                channel: channel.as_str().to_owned(),
                after: from.into(),
                up_to: to.into(),
            },
            _ => return None,
        })
    }
}

// Describes entries that an edge has skipped.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Skip {
    // The reason.
    pub reason: SkipReason,
    // The number of messages among them; an upper bound with `revalidate`.
    pub messages: u32,
    // The earlier messages that they have changed.
    pub changed: Vec<u64>,
    // Whether any earlier message may have changed.
    pub revalidate: bool,
}

// The reason why an edge has skipped entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]
#[non_exhaustive]
pub enum SkipReason {
    // The channel is over its allowed rate.
    Busy,
    // This client has fallen too far behind.
    Slow,
    // The edge is overloaded.
    Overload,
    // A reason that this build does not know.
    Other,
}

impl From<throng_client::Skip> for Skip {
    fn from(skip: throng_client::Skip) -> Self {
        Self {
            reason: match skip.reason {
                throng_client::SkipReason::Busy => SkipReason::Busy,
                throng_client::SkipReason::Slow => SkipReason::Slow,
                throng_client::SkipReason::Overload => SkipReason::Overload,
                _ => SkipReason::Other,
            },
            messages: skip.messages,
            changed: skip.changed.iter().map(|seq| seq.0).collect(),
            revalidate: skip.revalidate,
        }
    }
}

// An ephemeral event from another member.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Signal {
    // The group that it was sent to.
    pub group: String,
    // The channel; absent for the whole group.
    pub channel: Option<String>,
    // The sender's name.
    pub sender: String,
    // When the cluster accepted it, in Unix milliseconds.
    pub sent_ms: u64,
    // The application-defined content type.
    pub content_type: String,
    // The body, opaque.
    pub body: Vec<u8>,
    // Whether it is a typing indicator.
    pub is_typing: bool,
}

impl From<throng_client::Signalled> for Signal {
    fn from(signal: throng_client::Signalled) -> Self {
        Self {
            is_typing: signal.is_typing(),
            group: signal.group.as_str().to_owned(),
            channel: signal.channel.map(|channel| channel.as_str().to_owned()),
            sender: signal.sender.as_str().to_owned(),
            sent_ms: signal.sent_ms,
            content_type: signal.content_type,
            body: signal.body.into(),
        }
    }
}

/// The latest event of a stream.
#[derive(Debug, Default)]
pub(crate) struct Latest(Option<Received>);

impl Latest {
    pub(crate) fn number(&self) -> u64 {
        self.0.as_ref().map_or(0, |latest| latest.number)
    }

    /// The latest event, if a caller who has received the number `received` has missed it.
    pub(crate) fn missed(&self, received: u64) -> Option<Received> {
        self.0.as_ref().filter(|latest| latest.number > received).cloned()
    }

    pub(crate) fn advance(&mut self, event: StreamEvent) -> Received {
        let number = self.number() + 1;
        self.0.insert(Received { number, event }).clone()
    }
}
