//! Frames for changing a message and for querying changes.

use std::ops::RangeInclusive;

use super::fields::{Fields, position};
use super::table::{Builder, Payload, Table, pairs, strings};
use super::{DecodeError, RequestId, quality};
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, Position, Seq};
use crate::model::limits::{CHANGES_RANGE_MAX, EXPANSION_KEY_BYTES_MAX, PAGE_ENTRIES_MAX};
use crate::model::{self, Mentions, Qualities};

macro_rules! change {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: change a message.
            Change = 29 asks Ack of channel,
            /// Client: what has changed of a range of entries.
            Changes = 30 asks Page of channel,
            /// Client: the expansion of a message.
            ReadExpansion = 31 asks Expansion of channel,
            /// Server: the expansion.
            Expansion = 32 answers request,
            /// Client: messages by their places.
            ReadMessages = 33 asks Page of channel,
            /// Client: what became of a send.
            QuerySend = 34 asks Ack of channel,
        }
    };
}

/// See [`Message::Change`](super::Message::Change).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// The sender's key, of the same numbers as those of messages; a retry carries the same.
    pub client_message_id: ClientMessageId,
    /// As in a send.
    pub first_attempt_ms: u64,
    /// The message.
    pub target: Position,
    /// What becomes of it.
    pub change: model::Change,
}

/// See [`Message::Changes`](super::Message::Changes).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Changes {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// The first entry of the range.
    pub from: Position,
    /// Its last entry, of the same epoch; the range has at most `CHANGES_RANGE_MAX`.
    pub to: Seq,
    /// Changes up to this entry are known.
    pub since: Seq,
}

/// See [`Message::ReadExpansion`](super::Message::ReadExpansion).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadExpansion {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// The message.
    pub target: Position,
    /// Keys after this one in the order of their bytes; empty for the first.
    pub after: String,
}

/// See [`Message::ReadMessages`](super::Message::ReadMessages).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadMessages {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// The incarnation of its log.
    pub epoch: Epoch,
    /// The messages, ascending; 1 to `PAGE_ENTRIES_MAX`.
    pub seqs: Vec<Seq>,
}

/// See [`Message::QuerySend`](super::Message::QuerySend).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuerySend {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// The key that the user sent under.
    pub client_message_id: ClientMessageId,
}

/// See [`Message::Expansion`](super::Message::Expansion).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expansion {
    /// The request it answers.
    pub request: RequestId,
    /// The channel.
    pub channel: ChannelNumber,
    /// The message.
    pub target: Position,
    /// The last change of the message; 0 for none.
    pub version: Seq,
    /// Keys and their values, ascending by the keys' bytes.
    pub expansion: Vec<(String, String)>,
    /// Whether there are more after the last.
    pub more: bool,
}

impl Table for Change {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Change<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
            client_message_id: ClientMessageId(t.client_message_id()),
            first_attempt_ms: t.first_attempt_ms(),
            target: target(&fields, "target", position(t.epoch(), t.target()))?,
            change: change(&fields, &t)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = Some(b.create_string(self.channel.as_str()));
        let mut args = v1::ChangeArgs {
            request: self.request,
            group,
            channel,
            client_message_id: self.client_message_id.0,
            first_attempt_ms: self.first_attempt_ms,
            epoch: self.target.epoch.0,
            target: self.target.seq.0,
            kind: self.change.kind().number(),
            ..v1::ChangeArgs::default()
        };
        match &self.change {
            model::Change::Modify { body, mentions } => {
                args.body = Some(b.create_vector(body));
                let said = mentions.as_deref().map(|mentions| Qualities {
                    mentions: mentions.clone(),
                    ..Qualities::default()
                });
                args.qualities = quality::build(b, said.as_ref());
            }
            model::Change::Expand { set, remove } => {
                (args.keys, args.values) = pairs(b, set);
                args.removed = strings(b, remove.iter().map(String::as_str));
            }
            model::Change::Recall | model::Change::Delete => {}
        }
        let table = v1::Change::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Changes {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Changes<'_>>()?;
        let fields = payload.request(t.request())?;
        let from = target(&fields, "from", position(t.epoch(), t.from()))?;
        if t.to() < t.from() || t.to() - t.from() >= CHANGES_RANGE_MAX {
            let reason = format!("the range must have 1 to {CHANGES_RANGE_MAX} entries");
            return Err(fields.error("to", reason));
        }
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
            from,
            to: Seq(t.to()),
            since: Seq(t.since()),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = Some(b.create_string(self.channel.as_str()));
        let args = v1::ChangesArgs {
            request: self.request,
            group,
            channel,
            epoch: self.from.epoch.0,
            from: self.from.seq.0,
            to: self.to.0,
            since: self.since.0,
        };
        let table = v1::Changes::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for ReadExpansion {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadExpansion<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
            target: target(&fields, "seq", position(t.epoch(), t.seq()))?,
            after: fields.text("after", t.after(), EXPANSION_KEY_BYTES_MAX)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = Some(b.create_string(self.channel.as_str()));
        let after = Some(b.create_string(&self.after));
        let args = v1::ReadExpansionArgs {
            request: self.request,
            group,
            channel,
            epoch: self.target.epoch.0,
            seq: self.target.seq.0,
            after,
        };
        let table = v1::ReadExpansion::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Expansion {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let _fields = payload.fields(0);
        let t = payload.table::<v1::Expansion<'_>>()?;
        Ok(Self {
            request: t.request(),
            channel: ChannelNumber(t.channel()),
            target: position(t.epoch(), t.seq()),
            version: Seq(t.version()),
            expansion: payload.fields(t.request()).pairs(t.keys(), t.values())?,
            more: t.more(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let (keys, values) = pairs(b, &self.expansion);
        let args = v1::ExpansionArgs {
            request: self.request,
            channel: self.channel.0,
            epoch: self.target.epoch.0,
            seq: self.target.seq.0,
            version: self.version.0,
            keys,
            values,
            more: self.more,
        };
        let table = v1::Expansion::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for ReadMessages {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadMessages<'_>>()?;
        let fields = payload.request(t.request())?;
        let seqs = places(&fields, t.seqs().iter().flatten(), 1..=PAGE_ENTRIES_MAX as usize)?;
        if t.epoch() == 0 {
            return Err(fields.error("epoch", "the epoch must not be 0"));
        }
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
            epoch: Epoch(t.epoch()),
            seqs,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = Some(b.create_string(self.channel.as_str()));
        let seqs: Vec<u64> = self.seqs.iter().map(|seq| seq.0).collect();
        let seqs = Some(b.create_vector(&seqs));
        let args = v1::ReadMessagesArgs {
            request: self.request,
            group,
            channel,
            epoch: self.epoch.0,
            seqs,
        };
        let table = v1::ReadMessages::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for QuerySend {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::QuerySend<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.name("channel", t.channel(), ChannelId::new)?,
            client_message_id: ClientMessageId(t.client_message_id()),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = Some(b.create_string(self.channel.as_str()));
        let args = v1::QuerySendArgs {
            request: self.request,
            group,
            channel,
            client_message_id: self.client_message_id.0,
        };
        let table = v1::QuerySend::create(b, &args);
        b.finish_minimal(table);
    }
}

/// A message is named by an epoch and a seq, of which none is 0.
fn target(fields: &Fields<'_>, field: &'static str, at: Position) -> Result<Position, DecodeError> {
    if at.epoch.0 == 0 || at.seq.0 == 0 {
        return Err(fields.error(field, "epoch and seq must not be 0"));
    }
    Ok(at)
}

/// Places of a log, as many as are allowed, ascending from 1.
pub(super) fn places(
    fields: &Fields<'_>,
    seqs: impl Iterator<Item = u64>,
    count: RangeInclusive<usize>,
) -> Result<Vec<Seq>, DecodeError> {
    let seqs: Vec<Seq> = seqs.map(Seq).collect();
    if !count.contains(&seqs.len()) {
        let (least, most) = (count.start(), count.end());
        let reason = format!("got {} seqs, expected {least} to {most}", seqs.len());
        return Err(fields.error("seqs", reason));
    }
    if seqs.first() == Some(&Seq(0)) || seqs.windows(2).any(|pair| pair[0] >= pair[1]) {
        return Err(fields.error("seqs", "seqs must be ascending and at least 1"));
    }
    Ok(seqs)
}

/// Whom a modified message mentions from then on; `None` if that stays.
fn mentions(fields: &Fields<'_>, table: Option<v1::Qualities<'_>>) -> Result<Option<Mentions>, DecodeError> {
    if table.is_none() {
        return Ok(None);
    }
    let said = fields.qualities(table)?.map(|said| *said).unwrap_or_default();
    let alone = Qualities {
        mentions: said.mentions.clone(),
        ..Qualities::default()
    };
    match said == alone {
        true => Ok(Some(said.mentions)),
        false => Err(fields.error("qualities", "a modification can change only the mentions")),
    }
}

fn change(fields: &Fields<'_>, t: &v1::Change<'_>) -> Result<model::Change, DecodeError> {
    let change = match t.kind() {
        2 => model::Change::Modify {
            body: fields.body(t.body())?,
            mentions: mentions(fields, t.qualities())?.map(Box::new),
        },
        3 => model::Change::Recall,
        4 => model::Change::Delete,
        5 => {
            let set = fields.pairs(t.keys(), t.values())?;
            let remove = fields.keys("removed", t.removed())?;
            model::Change::Expand { set, remove }
        }
        other => return Err(fields.error("kind", format!("{other} is not a valid kind of change"))),
    };
    match change.check() {
        Ok(()) => Ok(change),
        Err(error) => Err(fields.error("keys", error.to_string())),
    }
}
