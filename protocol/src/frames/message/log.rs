//! Frames for writing to a channel's log and for reading its entries.

use bytes::Bytes;
use flatbuffers::WIPOffset;

use super::annotations::{AnnotationMap, PreparedAnnotations};
use super::codec::{Codec, Decoded, Offsets, Plain, optional_vector};
use super::fields::Fields;
use super::table::{Builder, Payload, Table, optional_string, pairs, strings};
use super::{DecodeError, RequestId, UNSENT, file, options, thread};
use crate::frames::wire::v1;
use crate::model::ids::{
    ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, Position, Seq, Ts, UserId, UserNumber,
};
use crate::model::push::PUSH_TEXT_BYTES_MAX;
use crate::model::{Anchor, Attachment, Direction, MessageOptions};

type Entries<'a> = WIPOffset<Offsets<'a, v1::Entry<'a>>>;

macro_rules! log {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: sends a message to a channel.
            Send = 10 request Ack in channel,
            /// Server: the message or change is committed and fsynced on a quorum.
            Ack = 11 response request,
            /// Server: entries of a subscribed channel.
            Deliver = 15,
            /// Client: a cumulative acknowledgement of delivered entries.
            ClientAck = 16,
            /// Client: fetches the entries after a position or timestamp.
            Sync = 17 request Page in channel,
            /// Client: fetches a page of history.
            History = 18 request Page in channel,
            /// Server: a page of entries.
            Page = 19 response request,
        }
    };
}

/// See [`Message::Send`](super::Message::Send).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Send {
    /// The request id, which the response echoes.
    pub request: RequestId,
    /// The group's name.
    pub group: GroupId,
    /// The channel's name.
    pub channel: ChannelId,
    /// The idempotency key, which a retry must repeat.
    pub client_message_id: ClientMessageId,
    /// The time of the first attempt, in Unix milliseconds by the client's estimate of the server's clock.
    pub first_attempt_ms: u64,
    /// The payload, which throng does not interpret.
    pub body: Bytes,
    /// The message options; `None` for a plain message.
    pub qualities: Option<Box<MessageOptions>>,
    /// The initial key-value extensions.
    pub expansion: Vec<(String, String)>,
    /// Replaces the body in push notifications; empty for none.
    pub push_text: String,
    /// Whether the message causes no push notification.
    pub silent: bool,
    /// For a reply in a thread: its root. An edge that does not serve [`ReadIndexed`](super::ReadIndexed) would ignore it.
    pub thread: Option<Position>,
    /// The message's files. An edge that does not serve [`PrepareUpload`](super::PrepareUpload) would ignore them.
    pub attachments: Vec<Attachment>,
}

/// See [`Message::Ack`](super::Message::Ack).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ack {
    /// The id of the request that this answers.
    pub request: RequestId,
    /// The channel's numeric id.
    pub channel: ChannelNumber,
    /// The epoch of the channel's log.
    pub epoch: Epoch,
    /// The seq assigned to the entry.
    pub seq: Seq,
    /// The timestamp assigned to the entry.
    pub ts: Ts,
    /// Whether an earlier attempt had already stored the entry.
    pub repeat: bool,
    /// For a change: the seq of its target's previous change; 0 if there is none.
    pub before: Seq,
}

/// See [`Message::Deliver`](super::Message::Deliver).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deliver {
    /// The channel's numeric id.
    pub channel: ChannelNumber,
    /// The epoch of the channel's log.
    pub epoch: Epoch,
    /// The seq that precedes the first entry for this subscription. A client whose position is below it has a gap.
    pub prev: Seq,
    /// The entries in ascending order; never empty.
    pub entries: Vec<Entry>,
    /// The oldest retained seq, if retention has removed entries after `prev`; otherwise 0.
    pub oldest: Seq,
}

/// One entry of a channel's log, as clients see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The entry's sequence number in the log.
    pub seq: Seq,
    /// The timestamp assigned by the cluster.
    pub ts: Ts,
    /// The entry's kind, see [`EntryKind::number`](crate::model::EntryKind::number); 1 is a message. A client
    /// shows unknown kinds as "unsupported" and still advances its position.
    pub kind: u8,
    /// The sender's name.
    pub sender: UserId,
    /// The sender's numeric id.
    pub sender_number: UserNumber,
    /// The sender's idempotency key.
    pub client_message_id: ClientMessageId,
    /// The body. For an edit, the current body of its target, or empty if that was removed; empty for other changes.
    pub body: Bytes,
    /// For a change, the seq of the message that it changes; 0 for a message.
    pub target: Seq,
    /// For a message, the seq of the latest change included here. For a change, the seq of the previous
    /// change to its target. 0 if there is none.
    pub version: Seq,
    /// Why the content is missing, see [`Hole::number`](crate::model::Hole::number); 0 if it is present. For
    /// a change, the hole of its target. A client shows an unknown value as a removed message.
    pub hole: u8,
    /// For a message, its key-value extensions. For a change to them, the keys it set, with their current
    /// values.
    pub expansion: Vec<(String, String)>,
    /// For a change to an expansion, the keys it touched that no longer exist.
    pub removed: Vec<String>,
    /// Whether the message's expansion is too large to inline; fetch it with
    /// [`ReadExpansion`](super::ReadExpansion).
    pub keys_elsewhere: bool,
    /// Running total of the entries that count as unread, up to and including this one.
    pub counted: u64,
    /// The message options; `None` for a plain message. In an entry of kind 6, the quote identifies the
    /// message that has changed.
    pub qualities: Option<Box<MessageOptions>>,
}

tables! {
    /// See [`Message::ClientAck`](super::Message::ClientAck).
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub struct ClientAck: Notice<ClientAckArgs> {
        /// The channel's numeric id.
        pub channel: ChannelNumber,
        /// All entries up to this position have arrived.
        pub position: Position as (epoch, seq),
    }

    /// See [`Message::Sync`](super::Message::Sync).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Sync: Request<SyncArgs> {
        /// The request id, which the response echoes.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The channel's name.
        pub channel: ChannelId,
        /// The client's position; the page starts after it.
        pub position: Position as (epoch, seq),
        /// The page size; 0 for the server's default.
        pub limit: u32,
        /// If not 0, the page starts after this timestamp instead. `position` must then be unset.
        pub ts: Ts where check_sync,
    }
}

impl Sync {
    /// Builds a request for the entries after a position or timestamp.
    pub fn after(group: GroupId, channel: ChannelId, from: impl Into<SyncFrom>, limit: u32) -> Self {
        let (position, ts) = match from.into() {
            SyncFrom::Position(position) => (position, Ts(0)),
            SyncFrom::Ts(ts) => (Position::default(), ts),
        };
        Self {
            request: UNSENT,
            group,
            channel,
            position,
            limit,
            ts,
        }
    }
}

/// The starting point of an incremental sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyncFrom {
    /// The client has everything up to this position.
    Position(Position),
    /// The client has everything up to this timestamp.
    Ts(Ts),
}

impl From<Position> for SyncFrom {
    fn from(position: Position) -> Self {
        Self::Position(position)
    }
}

impl From<Ts> for SyncFrom {
    fn from(ts: Ts) -> Self {
        Self::Ts(ts)
    }
}

/// See [`Message::History`](super::Message::History).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct History {
    /// The request id, which the response echoes.
    pub request: RequestId,
    /// The group's name.
    pub group: GroupId,
    /// The channel's name.
    pub channel: ChannelId,
    /// The exclusive starting point of the page. With `Before`, 0 selects the newest page.
    pub anchor: Seq,
    /// On which side of the anchor the page lies.
    pub direction: Direction,
    /// The page size; 0 for the server's default.
    pub limit: u32,
    /// If not 0, this timestamp is the anchor instead. `anchor` must then be 0.
    pub ts: Ts,
    /// With `Before` and an `anchor`: the page ends before the publications that directly precede the anchor. An older edge ignores it.
    pub skip_publications: bool,
    /// With `skip_publications` or `skip_removed`: also skips the uncounted replies in threads among them.
    pub skip_replies: bool,
    /// With an `anchor`: if the page would have no message with content, it starts beyond that run of changes and removed messages.
    pub skip_removed: bool,
    /// Whether an edit may come without a body if a later one has superseded it, or if its message is in the same page.
    pub skip_superseded: bool,
}

impl History {
    /// Builds a request for the page before or after a seq or timestamp.
    pub fn at(
        group: GroupId,
        channel: ChannelId,
        anchor: impl Into<Anchor>,
        direction: Direction,
        limit: u32,
    ) -> Self {
        let (anchor, ts) = match anchor.into() {
            Anchor::Seq(seq) => (seq, Ts(0)),
            // On the wire, timestamp 0 means "none". Timestamp 1 is equivalent here, since it also precedes every entry.
            Anchor::Ts(Ts(0)) if direction == Direction::Before => (Seq(0), Ts(1)),
            Anchor::Ts(ts) => (Seq(0), ts),
        };
        Self {
            request: UNSENT,
            group,
            channel,
            anchor,
            direction,
            limit,
            ts,
            skip_publications: false,
            skip_replies: false,
            skip_removed: false,
            skip_superseded: false,
        }
    }
}

/// See [`Message::Page`](super::Message::Page).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The id of the request that this answers.
    pub request: RequestId,
    /// The channel's numeric id.
    pub channel: ChannelNumber,
    /// The epoch of the channel's log.
    pub epoch: Epoch,
    /// The seq that precedes the page's first entry.
    pub prev: Seq,
    /// The last seq of the log when the page was read.
    pub head: Seq,
    /// The entries, ascending.
    pub entries: Vec<Entry>,
    /// The oldest retained seq; `head + 1` if no entry is retained.
    pub oldest: Seq,
}

impl Table for Send {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Send<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group())?,
            channel: fields.name("channel", t.channel())?,
            client_message_id: ClientMessageId(t.client_message_id()),
            first_attempt_ms: t.first_attempt_ms(),
            body: fields.body(t.body())?,
            qualities: fields.message_options(t.qualities())?,
            expansion: fields.initial_extensions(t.keys(), t.values())?,
            push_text: fields.text("push_text", t.push_text(), PUSH_TEXT_BYTES_MAX)?,
            silent: t.silent(),
            thread: thread::root(&fields, "thread_seq", t.thread_epoch(), t.thread_seq())?,
            attachments: file::new_attachments(&fields, t.attachments())?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = Some(b.create_string(self.channel.as_str()));
        let body = Some(b.create_vector(&self.body));
        let options = options::build(b, self.qualities.as_deref());
        let (keys, values) = pairs(b, &self.expansion);
        let push_text = optional_string(b, &self.push_text);
        let attachments = optional_vector(b, &self.attachments);
        let args = v1::SendArgs {
            request: self.request,
            group,
            channel,
            client_message_id: self.client_message_id.0,
            first_attempt_ms: self.first_attempt_ms,
            body,
            qualities: options,
            keys,
            values,
            push_text,
            silent: self.silent,
            thread_epoch: self.thread.map_or(0, |root| root.epoch.0),
            thread_seq: self.thread.map_or(0, |root| root.seq.0),
            attachments,
        };
        let table = v1::Send::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Ack {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Ack<'_>>()?;
        Ok(Self {
            request: t.request(),
            channel: ChannelNumber(t.channel()),
            epoch: Epoch(t.epoch()),
            seq: Seq(t.seq()),
            ts: Ts(t.ts()),
            repeat: t.repeat(),
            before: Seq(t.before()),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::AckArgs {
            request: self.request,
            channel: self.channel.0,
            epoch: self.epoch.0,
            seq: self.seq.0,
            ts: self.ts.0,
            repeat: self.repeat,
            before: self.before.0,
        };
        let table = v1::Ack::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Deliver {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        Ok(Self::from_table(payload, &payload.table::<v1::Deliver<'_>>()?)?.0)
    }

    fn build(&self, b: &mut Builder<'_>) {
        self.build_annotated(b, &AnnotationMap::default());
    }
}

impl Deliver {
    #[inline]
    pub(super) fn from_table<'a>(payload: &Payload<'a>, t: &v1::Deliver<'_>) -> Decoded<(Self, Fields<'a>)> {
        let fields = payload.fields(0);
        let entries = fields.entries(t.entries())?;
        match entries.first() {
            None => return Err(fields.error("entries", "a Deliver frame must have at least one entry")),
            Some(first) if first.seq.0 <= t.prev() => {
                return Err(fields.error("prev", "must be before the first entry"));
            }
            Some(_) => {}
        }
        let channel = ChannelNumber(t.channel());
        let epoch = Epoch(t.epoch());
        let deliver = Self {
            channel,
            epoch,
            prev: Seq(t.prev()),
            entries,
            oldest: Seq(t.oldest()),
        };
        Ok((deliver, fields))
    }

    pub(super) fn build_annotated(&self, b: &mut Builder<'_>, annotations: &AnnotationMap) {
        let entries = Some(entries(b, &self.entries, annotations));
        let args = v1::DeliverArgs {
            channel: self.channel.0,
            epoch: self.epoch.0,
            prev: self.prev.0,
            entries,
            oldest: self.oldest.0,
        };
        let table = v1::Deliver::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for History {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::History<'_>>()?;
        let fields = payload.request(t.request())?;
        let direction = Codec::<Direction>::read(Plain, &fields, "direction", t.direction())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group())?,
            channel: fields.name("channel", t.channel())?,
            anchor: Seq(t.anchor()),
            direction,
            limit: fields.limit(t.limit())?,
            ts: fields.ts_without_position(t.anchor() != 0, t.ts())?,
            skip_publications: t.skip_publications(),
            skip_replies: t.skip_replies(),
            skip_removed: t.skip_removed(),
            skip_superseded: t.skip_superseded(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = Some(b.create_string(self.channel.as_str()));
        let direction = Plain.write(b, &self.direction);
        let args = v1::HistoryArgs {
            request: self.request,
            group,
            channel,
            anchor: self.anchor.0,
            direction,
            limit: self.limit,
            ts: self.ts.0,
            skip_publications: self.skip_publications,
            skip_replies: self.skip_replies,
            skip_removed: self.skip_removed,
            skip_superseded: self.skip_superseded,
        };
        let table = v1::History::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Page {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        Ok(Self::from_table(payload, &payload.table::<v1::Page<'_>>()?)?.0)
    }

    fn build(&self, b: &mut Builder<'_>) {
        self.build_annotated(b, &AnnotationMap::default());
    }
}

impl Page {
    pub(super) fn from_table<'a>(payload: &Payload<'a>, t: &v1::Page<'_>) -> Decoded<(Self, Fields<'a>)> {
        let fields = payload.fields(t.request());
        let page = Self {
            request: t.request(),
            channel: ChannelNumber(t.channel()),
            epoch: Epoch(t.epoch()),
            prev: Seq(t.prev()),
            head: Seq(t.head()),
            entries: fields.entries(t.entries())?,
            oldest: Seq(t.oldest()),
        };
        Ok((page, fields))
    }

    pub(super) fn build_annotated(&self, b: &mut Builder<'_>, annotations: &AnnotationMap) {
        let entries = Some(entries(b, &self.entries, annotations));
        let args = v1::PageArgs {
            request: self.request,
            channel: self.channel.0,
            epoch: self.epoch.0,
            prev: self.prev.0,
            head: self.head.0,
            entries,
            oldest: self.oldest.0,
        };
        let table = v1::Page::create(b, &args);
        b.finish_minimal(table);
    }
}

pub(super) fn entries<'a>(
    b: &mut Builder<'a>,
    entries: &[Entry],
    annotations: &AnnotationMap,
) -> Entries<'a> {
    let tables: Vec<_> = entries
        .iter()
        .map(|entry| {
            let sender = b.create_string(entry.sender.as_str());
            let body = b.create_vector(&entry.body);
            let has_change_fields = needs_change_fields(entry);
            let ((keys, values), removed) = if has_change_fields {
                (
                    pairs(b, &entry.expansion),
                    strings(b, entry.removed.iter().map(String::as_str)),
                )
            } else {
                ((None, None), None)
            };
            let options = options::build(b, entry.qualities.as_deref());
            let annotations = annotations
                .get(entry.seq)
                .map(|entry_annotations| PreparedAnnotations::new(b, entry_annotations));
            // Add wide fields before narrow ones, to avoid padding.
            let mut table = v1::EntryBuilder::new(b);
            if let Some(annotations) = annotations {
                annotations.add_to(&mut table);
            }
            if has_change_fields {
                table.add_version(entry.version.0);
                table.add_target(entry.target.0);
            }
            table.add_counted(entry.counted);
            table.add_client_message_id(entry.client_message_id.0);
            table.add_sender_number(entry.sender_number.0);
            table.add_ts(entry.ts.0);
            table.add_seq(entry.seq.0);
            if has_change_fields {
                removed.into_iter().for_each(|removed| table.add_removed(removed));
                values.into_iter().for_each(|values| table.add_values(values));
                keys.into_iter().for_each(|keys| table.add_keys(keys));
            }
            options
                .into_iter()
                .for_each(|options| table.add_qualities(options));
            table.add_body(body);
            table.add_sender(sender);
            if has_change_fields {
                table.add_keys_elsewhere(entry.keys_elsewhere);
                table.add_hole(entry.hole);
            }
            table.add_kind(entry.kind);
            table.finish()
        })
        .collect();
    b.create_vector(&tables)
}

/// Whether an entry needs the fields for changes, holes and extensions. Most do not, and skip encoding them.
fn needs_change_fields(entry: &Entry) -> bool {
    entry.target.0 | entry.version.0 | u64::from(entry.hole) != 0
        || entry.keys_elsewhere
        || !(entry.expansion.is_empty() && entry.removed.is_empty())
}

fn check_sync(fields: &Fields<'_>, t: &v1::Sync<'_>) -> Decoded<()> {
    fields.limit(t.limit())?;
    fields
        .ts_without_position(t.epoch() != 0 || t.seq() != 0, t.ts())
        .map(drop)
}
