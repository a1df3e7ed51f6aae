//! Frames for signals: ephemeral events for online users, which are never stored.

use bytes::Bytes;

use super::RequestId;
use super::codec::{Body, Codec, Decoded, Text, names};
use super::fields::Fields;
use super::table::Builder;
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

tables! {
    /// See [`Message::Signal`](super::Message::Signal).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Signal: Request<SignalArgs> {
        /// Answered with it.
        pub request: RequestId,
        /// The group.
        pub group: GroupId,
        /// The channel whose subscribers get it; `None` for those of all channels of the group.
        pub channel: Option<ChannelId>,
        /// Whom of them it is for, at most `TARGETS_MAX`; empty for everybody.
        pub users: Vec<UserId> = names(TARGETS_MAX),
        /// What it is, for applications.
        pub content_type: String = Text(CONTENT_TYPE_BYTES_MAX),
        /// Whether it is dropped before others.
        pub low: bool as (priority) = Priority,
        /// The body, opaque; at most `SIGNAL_BODY_BYTES_MAX`.
        pub body: Bytes = Body(SIGNAL_BODY_BYTES_MAX),
    }

    /// A signal received from another session; see [`Message::Signalled`](super::Message::Signalled).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Signalled: Notice<SignalledArgs> {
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
        pub content_type: String = Text(CONTENT_TYPE_BYTES_MAX),
        /// The body, opaque.
        pub body: Bytes = Body(SIGNAL_BODY_BYTES_MAX),
    }
}

/// The content type of a typing indicator.
pub(crate) const TYPING: &str = "typing";

impl Signal {
    /// Whether the cluster aggregates this signal as a typing indicator (SPEC §6.9).
    pub fn is_typing(&self) -> bool {
        self.content_type == TYPING && self.channel.is_some() && self.users.is_empty() && self.body.is_empty()
    }
}

/// Whether the priority is low.
struct Priority;

impl Codec<bool> for Priority {
    type Input<'a> = u8;
    type Output<'b> = u8;

    fn read(self, fields: &Fields<'_>, _: &str, priority: u8) -> Decoded<bool> {
        fields.low(priority)
    }

    fn write<'b>(self, _: &mut Builder<'b>, low: &bool) -> Self::Output<'b> {
        u8::from(*low)
    }
}
