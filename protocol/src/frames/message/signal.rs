//! Frames for signals: ephemeral events for online users, which are never stored.

use bytes::Bytes;

use super::fields::Fields;
use super::table::{Builder, Payload, Table, strings};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, GroupId, UserId, UserNumber};
use crate::model::limits::{CONTENT_TYPE_BYTES_MAX, SIGNAL_BODY_BYTES_MAX, TARGETS_MAX};

macro_rules! signal {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: a signal to whoever is online.
            Signal = 36 asks Done of either,
            /// Server: a signal of somebody.
            Signalled = 37,
        }
    };
}

/// See [`Message::Signal`](super::Message::Signal).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signal {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel whose subscribers get it; `None` for those of all channels of the group.
    pub channel: Option<ChannelId>,
    /// Whom of them it is for, at most `TARGETS_MAX`; empty for everybody.
    pub users: Vec<UserId>,
    /// What it is, for applications.
    pub content_type: String,
    /// Whether it is dropped before others.
    pub low: bool,
    /// The body, opaque; at most `SIGNAL_BODY_BYTES_MAX`.
    pub body: Bytes,
}

/// A signal received from another session; see [`Message::Signalled`](super::Message::Signalled).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signalled {
    /// The group that it was sent to.
    pub group: GroupId,
    /// The channel; `None` for the whole group.
    pub channel: Option<ChannelId>,
    /// The sender's name.
    pub sender: UserId,
    /// The sender's numeric id; 0 for the app itself.
    pub sender_number: UserNumber,
    /// When the cluster accepted it, in Unix milliseconds.
    pub sent_ms: u64,
    /// The application-defined content type.
    pub content_type: String,
    /// The body, opaque.
    pub body: Bytes,
}

/// The content type of a typing indicator.
pub(crate) const TYPING: &str = "typing";

impl Signal {
    /// Whether the cluster aggregates this signal as a typing indicator (SPEC §6.9).
    pub fn is_typing(&self) -> bool {
        self.content_type == TYPING && self.channel.is_some() && self.users.is_empty() && self.body.is_empty()
    }
}

impl Table for Signal {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Signal<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: channel(&fields, t.channel())?,
            users: fields.names("users", t.users(), TARGETS_MAX, UserId::new)?,
            content_type: fields.text("content_type", t.content_type(), CONTENT_TYPE_BYTES_MAX)?,
            low: fields.low(t.priority())?,
            body: fields.body_within(t.body(), SIGNAL_BODY_BYTES_MAX)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = self
            .channel
            .as_ref()
            .map(|channel| b.create_string(channel.as_str()));
        let users = strings(b, self.users.iter().map(UserId::as_str));
        let content_type = Some(b.create_string(&self.content_type));
        let body = Some(b.create_vector(&self.body));
        let args = v1::SignalArgs {
            request: self.request,
            group,
            channel,
            users,
            content_type,
            priority: u8::from(self.low),
            body,
        };
        let table = v1::Signal::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Signalled {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Signalled<'_>>()?;
        let fields = payload.fields(0);
        Ok(Self {
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: channel(&fields, t.channel())?,
            sender: fields.name("sender", t.sender(), UserId::new)?,
            sender_number: UserNumber(t.sender_number()),
            sent_ms: t.sent_ms(),
            content_type: fields.text("content_type", t.content_type(), CONTENT_TYPE_BYTES_MAX)?,
            body: fields.body_within(t.body(), SIGNAL_BODY_BYTES_MAX)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let channel = self
            .channel
            .as_ref()
            .map(|channel| b.create_string(channel.as_str()));
        let sender = Some(b.create_string(self.sender.as_str()));
        let content_type = Some(b.create_string(&self.content_type));
        let body = Some(b.create_vector(&self.body));
        let args = v1::SignalledArgs {
            group,
            channel,
            sender,
            sender_number: self.sender_number.0,
            sent_ms: self.sent_ms,
            content_type,
            body,
        };
        let table = v1::Signalled::create(b, &args);
        b.finish_minimal(table);
    }
}
/// A channel, or none for the whole group.
fn channel(fields: &Fields<'_>, name: Option<&str>) -> Result<Option<ChannelId>, DecodeError> {
    match name {
        None | Some("") => Ok(None),
        name => fields.name("channel", name, ChannelId::new).map(Some),
    }
}
