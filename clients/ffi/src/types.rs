//! The frozen records and enums that are returned to applications, and conversions that all records share.

use std::collections::HashMap;

use throng_client::{Epoch, NameError, Position, ReadUpTo, Seq};

use crate::failure::Failure;
use crate::log::LogEntry;

// The position of an entry in a channel's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Record)]
pub struct Place {
    // The log's epoch, which grows when the log is rebuilt.
    pub epoch: u32,
    // The sequence number.
    pub seq: u64,
}

impl From<Position> for Place {
    fn from(position: Position) -> Self {
        Self {
            epoch: position.epoch.0,
            seq: position.seq.0,
        }
    }
}

impl From<Place> for Position {
    fn from(position: Place) -> Self {
        Self {
            epoch: Epoch(position.epoch),
            seq: Seq(position.seq),
        }
    }
}

// The acknowledgement of a stored message or change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Record)]
pub struct Ack {
    // Its position.
    pub place: Place,
    // The server timestamp, in Unix milliseconds.
    pub ts_ms: u64,
    // Whether an earlier attempt had already stored it.
    pub repeat: bool,
}

impl From<throng_client::Ack> for Ack {
    fn from(ack: throng_client::Ack) -> Self {
        Self {
            place: Place {
                epoch: ack.epoch.0,
                seq: ack.seq.0,
            },
            ts_ms: ack.ts.millis(),
            repeat: ack.repeat,
        }
    }
}

// A log entry: a message, or a change to one.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct Entry {
    // The entry's position.
    pub place: Place,
    // The server timestamp, in Unix milliseconds.
    pub ts_ms: u64,
    // 1 is a message, 2 to 5 are changes to one.
    pub kind: u8,
    // The sender's idempotency key.
    pub id: u64,
    // The sender's name.
    pub sender: String,
    // The body. For a change, the current body of the target message.
    pub body: Vec<u8>,
    // For a change, the sequence number of the target message; otherwise 0.
    pub target: u64,
    // Whether the content is missing: recalled, deleted, or targeted at other users.
    pub is_gone: bool,
    // The key-value extensions.
    pub expansion: HashMap<String, String>,
}

impl From<LogEntry> for Entry {
    fn from(entry: LogEntry) -> Self {
        Self {
            place: entry.place,
            ts_ms: entry.ts_ms,
            kind: entry.kind_number,
            id: entry.id,
            sender: entry.sender,
            body: entry.body,
            target: entry.target,
            is_gone: entry.gone.is_some(),
            expansion: entry.expansion,
        }
    }
}

// A page of history.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct Page {
    // The entries, oldest first.
    pub entries: Vec<Entry>,
    // The position of the channel's newest entry.
    pub head: Place,
    // The sequence number of the oldest retained entry.
    pub oldest: u64,
}

// The unread count of a channel.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct Unread {
    // The channel's name.
    pub channel: String,
    // The number of unread messages.
    pub unread: u64,
}

// An event of a subscription: an entry or a gap.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Enum)]
pub enum Event {
    // The next entry.
    Delivery {
        // The entry.
        entry: Entry,
    },
    // The stream skips a range. History has its entries, unless retention has removed them.
    Missing {
        // The last position before the gap.
        after: Place,
        // The last position of the gap.
        up_to: Place,
        // Whether retention has removed the entries permanently.
        for_good: bool,
    },
}

pub(crate) fn convert<A, B: From<A>>(all: Vec<A>) -> Vec<B> {
    all.into_iter().map(B::from).collect()
}

/// Parses a name. The error names the caller's argument.
pub(crate) fn parse_name<T: for<'a> TryFrom<&'a str, Error = NameError>>(
    argument: &str,
    name: &str,
) -> Result<T, Failure> {
    T::try_from(name).map_err(|error| Failure::invalid_name(argument, &error))
}

pub(crate) fn parse<T: for<'a> TryFrom<&'a str, Error = NameError>>(
    argument: &str,
    names: &[String],
) -> Result<Vec<T>, Failure> {
    names.iter().map(|name| parse_name(argument, name)).collect()
}

pub(crate) fn texts<T>(names: &[T], text: fn(&T) -> &str) -> Vec<String> {
    names.iter().map(|name| text(name).to_owned()).collect()
}

/// The read position in a log. One of another epoch means that nothing in this log was read.
pub(crate) fn read_position(epoch: Epoch, read: ReadUpTo) -> Place {
    if read.position.epoch == epoch {
        read.position.into()
    } else {
        Position { epoch, seq: Seq(0) }.into()
    }
}
