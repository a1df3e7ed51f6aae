//! The records of events and webhooks.

use sha2::{Digest as _, Sha256};
use throng_protocol::cluster::events::{EventType, Webhook};

use super::*;

/// Management and message: the events that one command caused in one app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventRecord {
    /// The leader's clock when it proposed the command, but at least the previous record's; Unix milliseconds. It is read without the rest.
    pub at_ms: u64,
    /// The references, in the order of their events.
    pub references: Vec<EventReference>,
    /// The actor and reason, if the command is a sanction.
    #[serde(with = "Since::<5>")]
    pub attribution: Option<Box<Attribution>>,
}

/// The stored form of one event, or of one for each of several members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventReference {
    /// An entry of a log. Names and content are looked up at each read.
    Message {
        kind: EventType,
        channel: ChannelNumber,
        /// The entry.
        seq: Seq,
        /// The changed message; 0 for a new one.
        target: Seq,
    },
    /// Members of a group.
    Members {
        kind: EventType,
        group: GroupId,
        /// The members. An erasure replaces a name in place, so offsets are stable.
        members: Vec<(UserId, UserNumber)>,
        /// The end of a mute or a timed ban, Unix milliseconds; otherwise 0.
        muted_until_ms: u64,
        /// The roles after a change of roles.
        roles: Vec<RoleId>,
    },
    /// A group or one of its channels.
    Group {
        kind: EventType,
        group: GroupId,
        channel: Option<ChannelId>,
        /// The group's epoch before a deletion; 0 for other types.
        epoch: Epoch,
    },
    /// An erased user.
    Erased(UserNumber),
    /// No event: when it is trimmed, no earlier reference needs the [`ClosedLogRecord`]s of these channels.
    Closed(Vec<ChannelNumber>),
    /// A message that an erasure has changed in place, without a log entry. From cluster version 4.
    Scrubbed {
        kind: EventType,
        channel: ChannelNumber,
        /// The message.
        seq: Seq,
    },
    /// A report of a message, or its close. From cluster version 4.
    #[doc(hidden)]
    Report(ReportReference),
    /// A change of a reaction. From cluster version 4.
    #[doc(hidden)]
    Reaction(ReactionReference),
    /// A message was pinned or unpinned. From cluster version 4.
    #[doc(hidden)]
    Pin(PinReference),
    /// A suspension, or with an `until_ms` of 0 its lifting. An erasure replaces the name. From cluster version 5.
    #[doc(hidden)]
    Suspension {
        user: UserId,
        number: UserNumber,
        until_ms: u64,
    },
    /// A change of a user's profile, which is looked up at each read. An erasure replaces the name. From cluster version 5.
    #[doc(hidden)]
    Profile { user: UserId, number: UserNumber },
}

/// Management and message: the low watermark of a stream; absent until an event is trimmed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventsTrimmedRecord {
    /// The log index of the last trimmed event.
    pub index: u64,
    /// The latest time of any trimmed event, Unix milliseconds.
    pub at_ms: u64,
}

/// Message: the names of a deleted channel, for its remaining references.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedLogRecord {
    pub group: GroupId,
    pub channel: ChannelId,
    /// The epoch of its log.
    pub epoch: Epoch,
}

/// Management: a webhook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebhookRecord {
    pub webhook: Webhook,
}

/// The id of an app's events: a hash of its name, which keeps keys short. Only operators name apps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stream(pub u64);

impl Stream {
    /// The stream of an app.
    pub fn of(app: &AppId) -> Self {
        let hash: [u8; 32] = Sha256::digest(app.as_str()).into();
        Self(u64::from_be_bytes(std::array::from_fn(|index| hash[index])))
    }
}
