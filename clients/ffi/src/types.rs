//! The records and enums that are returned to applications.

use std::collections::HashMap;

use throng_client::{Delivery, Epoch, Position, Seq};

/// The position of an entry in a channel's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Record)]
pub struct Place {
    /// The log's epoch, which grows when the log is rebuilt.
    pub epoch: u32,
    /// The sequence number.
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
    fn from(place: Place) -> Self {
        Self {
            epoch: Epoch(place.epoch),
            seq: Seq(place.seq),
        }
    }
}

/// The acknowledgement of a stored message or change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Record)]
pub struct Ack {
    /// Its position.
    pub place: Place,
    /// The server timestamp, in Unix milliseconds.
    pub ts_ms: u64,
    /// Whether an earlier attempt had already stored it.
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

/// A log entry: a message, or a change to one.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct Entry {
    /// The entry's position.
    pub place: Place,
    /// The server timestamp, in Unix milliseconds.
    pub ts_ms: u64,
    /// 1 is a message, 2 to 5 are changes to one.
    pub kind: u8,
    /// The sender's idempotency key.
    pub id: u64,
    /// The sender's name.
    pub sender: String,
    /// The body. For a change, the current body of the target message.
    pub body: Vec<u8>,
    /// For a change, the sequence number of the target message; otherwise 0.
    pub target: u64,
    /// Whether the content is missing: recalled, deleted, or targeted at other users.
    pub is_gone: bool,
    /// The key-value extensions.
    pub expansion: HashMap<String, String>,
}

impl Entry {
    pub(crate) fn new(epoch: Epoch, entry: throng_client::Entry) -> Self {
        Self {
            place: Place {
                epoch: epoch.0,
                seq: entry.seq.0,
            },
            ts_ms: entry.ts.millis(),
            kind: entry.kind,
            id: entry.client_message_id.0,
            sender: entry.sender.as_str().to_owned(),
            body: entry.body.to_vec(),
            target: entry.target.0,
            is_gone: entry.hole != 0,
            expansion: entry.expansion.into_iter().collect(),
        }
    }
}

/// A page of history.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct Page {
    /// The entries, oldest first.
    pub entries: Vec<Entry>,
    /// The position of the channel's newest entry.
    pub head: Place,
    /// The sequence number of the oldest retained entry.
    pub oldest: u64,
}

impl From<throng_client::Page> for Page {
    fn from(page: throng_client::Page) -> Self {
        let (epoch, head, oldest) = (page.epoch, page.head, page.oldest);
        let entries = page.entries.into_iter();
        Self {
            entries: entries.map(|entry| Entry::new(epoch, entry)).collect(),
            head: Position { epoch, seq: head }.into(),
            oldest: oldest.0,
        }
    }
}

/// The unread count of a channel.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct Unread {
    /// The channel's name.
    pub channel: String,
    /// The number of unread messages.
    pub unread: u64,
}

/// An event of a subscription: an entry or a gap.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Enum)]
pub enum Event {
    /// The next entry.
    Delivery {
        /// The entry.
        entry: Entry,
    },
    /// The stream skips a range. History has its entries, unless retention has removed them.
    Missing {
        /// The last position before the gap.
        after: Place,
        /// The last position of the gap.
        up_to: Place,
        /// Whether retention has removed the entries permanently.
        for_good: bool,
    },
}

impl From<throng_client::Event> for Event {
    fn from(event: throng_client::Event) -> Self {
        let missing = |from: Position, to: Position, for_good| Self::Missing {
            after: from.into(),
            up_to: to.into(),
            for_good,
        };
        match event {
            throng_client::Event::Delivery(delivery) => Self::Delivery {
                entry: of_delivery(&delivery),
            },
            throng_client::Event::Reset { from, to } => missing(from, to, false),
            throng_client::Event::Gone { from, to } => missing(from, to, true),
        }
    }
}

fn of_delivery(delivery: &Delivery) -> Entry {
    Entry::new(delivery.epoch, delivery.entry())
}
