//! Frames for message-driven delivery from the user's inbox.

use bytes::Bytes;
use flatbuffers::{ForwardsUOffset, Vector, WIPOffset};

use super::fields::Fields;
use super::table::{Builder, Payload, Table};
use super::{DecodeError, Entry, InboxState, RequestId, log};
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, ChannelNumber, Epoch, GroupId, Seq};
use crate::model::limits::{INBOX_CURSOR_BYTES_MAX, INBOX_ITEMS_MAX};

macro_rules! inbox {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: the entries of the user's capped groups after a cursor.
            ReadInbox = 92 asks Inbox of nothing,
            /// Server: a page of them.
            Inbox = 93 answers request,
            /// Server: a live change of the inbox.
            InboxNews = 94,
        }
    };
}

/// See [`Message::ReadInbox`](super::Message::ReadInbox).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReadInbox {
    /// The request id.
    pub request: RequestId,
    /// The opaque position; empty to start now.
    pub cursor: Bytes,
    /// With an empty cursor, starts before the first entry that was delivered to the inbox. Ignored otherwise.
    pub from_start: bool,
    /// Whether the session receives [`InboxNews`] until its next `ReadInbox`.
    pub live: bool,
}

/// A change of one channel: the user's entries after `prev`, up to and including `head`, are due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InboxItem {
    /// The group.
    pub group: GroupId,
    /// The channel's name.
    pub channel: ChannelId,
    /// The channel's number.
    pub number: ChannelNumber,
    /// The epoch of its log.
    pub epoch: Epoch,
    /// The position before the due entries.
    pub prev: Seq,
    /// The position after them.
    pub head: Seq,
    /// The oldest retained entry; 0 if unknown.
    pub oldest: Seq,
    /// The first of the due entries, ascending.
    pub entries: Vec<Entry>,
    /// Whether the client must fetch further ones with `Sync`.
    pub more: bool,
    /// The state after `head`.
    pub state: InboxState,
}

/// See [`Message::Inbox`](super::Message::Inbox).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inbox {
    /// The request that it answers.
    pub request: RequestId,
    /// The position after the items.
    pub cursor: Bytes,
    /// The inbox version of that position.
    pub version: u64,
    /// Whether the pass continues with another page.
    pub more: bool,
    /// At most `INBOX_ITEMS_MAX`, with at most `INBOX_ENTRIES_MAX` entries in all.
    pub items: Vec<InboxItem>,
}

/// See [`Message::InboxNews`](super::Message::InboxNews). With `after` equal to `version` it is only a hint to read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InboxNews {
    /// The inbox version before the change.
    pub after: u64,
    /// The inbox version after it.
    pub version: u64,
    /// The position after the items; empty if the client keeps its cursor.
    pub cursor: Bytes,
    /// Bounded like those of an [`Inbox`].
    pub items: Vec<InboxItem>,
}

type Items<'a> = Vector<'a, ForwardsUOffset<v1::InboxItem<'a>>>;

impl Table for ReadInbox {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadInbox<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            cursor: read_cursor(&fields, t.cursor())?,
            from_start: t.from_start(),
            live: t.live(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::ReadInboxArgs {
            request: self.request,
            cursor: build_cursor(b, &self.cursor),
            from_start: self.from_start,
            live: self.live,
        };
        let table = v1::ReadInbox::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Inbox {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Inbox<'_>>()?;
        let fields = payload.fields(t.request());
        Ok(Self {
            request: t.request(),
            cursor: read_cursor(&fields, t.cursor())?,
            version: t.version(),
            more: t.more(),
            items: read_items(&fields, t.items())?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::InboxArgs {
            request: self.request,
            cursor: build_cursor(b, &self.cursor),
            version: self.version,
            more: self.more,
            items: build_items(b, &self.items),
        };
        let table = v1::Inbox::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for InboxNews {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::InboxNews<'_>>()?;
        let fields = payload.fields(0);
        Ok(Self {
            after: t.after(),
            version: t.version(),
            cursor: read_cursor(&fields, t.cursor())?,
            items: read_items(&fields, t.items())?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::InboxNewsArgs {
            after: self.after,
            version: self.version,
            cursor: build_cursor(b, &self.cursor),
            items: build_items(b, &self.items),
        };
        let table = v1::InboxNews::create(b, &args);
        b.finish_minimal(table);
    }
}

/// A copy, because a cursor outlives its frame.
fn read_cursor(fields: &Fields<'_>, cursor: Option<Vector<'_, u8>>) -> Result<Bytes, DecodeError> {
    let cursor = cursor.map(|cursor| cursor.bytes()).unwrap_or_default();
    fields.at_most("cursor", cursor.len(), INBOX_CURSOR_BYTES_MAX)?;
    Ok(Bytes::copy_from_slice(cursor))
}

fn build_cursor<'a>(b: &mut Builder<'a>, cursor: &[u8]) -> Option<WIPOffset<Vector<'a, u8>>> {
    (!cursor.is_empty()).then(|| b.create_vector(cursor))
}

fn read_items(fields: &Fields<'_>, items: Option<Items<'_>>) -> Result<Vec<InboxItem>, DecodeError> {
    let items = items.unwrap_or_default();
    fields.at_most("items", items.len(), INBOX_ITEMS_MAX)?;
    let mut all = Vec::with_capacity(items.len());
    for item in items {
        all.push(InboxItem {
            group: fields.name("group", item.group(), GroupId::new)?,
            channel: fields.name("channel", item.channel(), ChannelId::new)?,
            number: ChannelNumber(item.number()),
            epoch: Epoch(item.epoch()),
            prev: Seq(item.prev()),
            head: Seq(item.head()),
            oldest: Seq(item.oldest()),
            entries: fields.entries(item.entries())?,
            more: item.more(),
            state: match item.state() {
                0 => InboxState::Active,
                1 => InboxState::Uncapped,
                _ => InboxState::Removed,
            },
        });
    }
    Ok(all)
}

fn build_items<'a>(b: &mut Builder<'a>, items: &[InboxItem]) -> Option<WIPOffset<Items<'a>>> {
    let mut tables = Vec::with_capacity(items.len());
    for item in items {
        let args = v1::InboxItemArgs {
            group: Some(b.create_string(item.group.as_str())),
            channel: Some(b.create_string(item.channel.as_str())),
            number: item.number.0,
            epoch: item.epoch.0,
            prev: item.prev.0,
            head: item.head.0,
            oldest: item.oldest.0,
            entries: (!item.entries.is_empty()).then(|| log::entries(b, &item.entries)),
            more: item.more,
            state: match item.state {
                InboxState::Active => 0,
                InboxState::Uncapped => 1,
                InboxState::Removed => 2,
            },
        };
        tables.push(v1::InboxItem::create(b, &args));
    }
    (!tables.is_empty()).then(|| b.create_vector(&tables))
}
