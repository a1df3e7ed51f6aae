//! Events for app back ends: a change feed that every management and message shard keeps per app, and the requests that read it.
//!
//! A shard orders its events by the Raft log index of the causing command. The Server API merges the shards' feeds into one stream.

mod webhook;

use serde::{Deserialize, Serialize};

use super::encoding::{self, As};
use super::{ClusterIdentity, Entry, Reply, Request};
use crate::model::ids::{AppId, ChannelId, Epoch, GroupId, RoleId, Seq, ShardId, UserId, UserNumber};
use crate::model::{ClusterVersion, ReactionName, ReportReason};

pub use webhook::{
    ActiveWebhook, WEBHOOKS_PER_APP_MAX, Webhook, WebhookChange, WebhookError, WebhookProgress, WebhookState,
    webhook_shard,
};

/// The maximum number of events in one page.
pub const EVENTS_PAGE_MAX: u32 = 500;

macro_rules! event_types {
    ($($variant:ident = $name:literal,)*) => {
        /// The type of an event. It is stored, so the order of variants is fixed.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum EventType {
            $(#[doc = concat!("`", $name, "`.")] $variant,)*
        }

        impl EventType {
            /// All types.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// The name in the Server API.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }
        }
    };
}

event_types! {
    MessageCreated = "message.created",
    MessageEdited = "message.edited",
    MessageRecalled = "message.recalled",
    MessageDeleted = "message.deleted",
    MessageExpanded = "message.expanded",
    MemberJoined = "member.joined",
    MemberLeft = "member.left",
    MemberRemoved = "member.removed",
    MemberMuted = "member.muted",
    MemberUnmuted = "member.unmuted",
    MemberRolesChanged = "member.roles_changed",
    ChannelCreated = "channel.created",
    ChannelChanged = "channel.changed",
    ChannelDeleted = "channel.deleted",
    GroupCreated = "group.created",
    GroupChanged = "group.changed",
    GroupDeleted = "group.deleted",
    UserErased = "user.erased",
    MemberBanned = "member.banned",
    MemberUnbanned = "member.unbanned",
    MessageReported = "message.reported",
    ReportClosed = "report.closed",
    ReactionAdded = "reaction.added",
    ReactionRemoved = "reaction.removed",
    ReactionCleared = "reaction.cleared",
    MessagePinned = "message.pinned",
    MessageUnpinned = "message.unpinned",
    UserSuspended = "user.suspended",
    UserUnsuspended = "user.unsuspended",
    UserProfileChanged = "user.profile_changed",
}

impl EventType {
    /// The cluster version that introduced the type. Older nodes cannot decode it.
    #[doc(hidden)]
    pub fn since(self) -> ClusterVersion {
        if self <= Self::UserErased {
            ClusterVersion::V3
        } else if self <= Self::MessageUnpinned {
            ClusterVersion::V4
        } else {
            ClusterVersion::V5
        }
    }
}

/// A filter for events. If one of its lists is empty, that list excludes nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventFilter {
    pub types: Vec<EventType>,
    /// The groups. An event without a group always passes.
    pub groups: Vec<GroupId>,
}

impl EventFilter {
    /// Whether it selects events of a type in a group.
    pub fn matches(&self, kind: EventType, group: Option<&GroupId>) -> bool {
        (self.types.is_empty() || self.types.contains(&kind))
            && group.is_none_or(|group| self.groups.is_empty() || self.groups.contains(group))
    }
}

/// The position of an event in its shard's feed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EventPosition {
    /// The Raft log index of the causing command.
    pub index: u64,
    /// The number of earlier events of that command.
    pub offset: u32,
}

/// The inclusive start of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventStart {
    /// A position.
    At(EventPosition),
    /// A time, in Unix milliseconds.
    Time(u64),
    /// The end of the feed. The page is empty.
    End,
}

/// A read of one shard's feed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventQuery {
    pub start: EventStart,
    /// The wanted events.
    pub filter: EventFilter,
    /// At most [`EVENTS_PAGE_MAX`].
    pub limit: u32,
    /// Whether events include their messages. Only such a read is linearizable; any other relies on the leader lease.
    pub with_messages: bool,
}

/// One event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Its position.
    pub position: EventPosition,
    /// The time of the command in Unix milliseconds. It never decreases along a feed.
    pub at_ms: u64,
    /// Its type.
    pub kind: EventType,
    /// The object that changed.
    pub subject: EventSubject,
    /// The actor and reason of a sanction; `None` for other events, and below cluster version 5.
    #[serde(with = "encoding::Since::<5>")]
    pub attribution: Option<Box<super::sanctions::Attribution>>,
}

/// The object of an event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventSubject {
    /// A message.
    Message(Box<MessageEvent>),
    /// A member.
    Member {
        group: GroupId,
        /// The member's name.
        user: UserId,
        number: UserNumber,
        /// The end of a mute or a timed ban, Unix milliseconds; otherwise 0.
        muted_until_ms: u64,
        /// The roles after a change of roles; empty for other types.
        roles: Vec<RoleId>,
    },
    /// A group or one of its channels.
    Group {
        group: GroupId,
        channel: Option<ChannelId>,
        /// For a deletion: no deleted log has a later epoch, and every later log does. 0 for other types.
        epoch: Epoch,
    },
    /// An erased user.
    User(UserNumber),
    /// A report of a message, or its close. From cluster version 4.
    #[doc(hidden)]
    Report {
        /// Its `by` is the reporter or the closing moderator, with the number 0 if that user is erased.
        message: Box<MessageEvent>,
        /// `None` for a close.
        #[serde(with = "As::<Option<encoding::ReportReason>>")]
        reason: Option<ReportReason>,
    },
    /// A change of a reaction. From cluster version 4.
    #[doc(hidden)]
    Reaction {
        /// Its `by` is the reactor or the clearing moderator.
        message: Box<MessageEvent>,
        reaction: ReactionName,
        /// The revision of the message's reactions after the change.
        revision: u64,
        /// The reaction's number of reactors at that revision.
        count: u64,
    },
    /// A suspension of a user, or its lifting. From cluster version 5.
    #[doc(hidden)]
    Suspension {
        user: UserId,
        number: UserNumber,
        /// As in [`SuspensionUpdate`](super::suspensions::SuspensionUpdate).
        until_ms: u64,
    },
    /// A change of a user's profile. From cluster version 5.
    #[doc(hidden)]
    Profile {
        user: UserId,
        number: UserNumber,
        /// The profile at the time of the read.
        profile: Box<super::UserProfile>,
    },
}

/// A new or changed message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageEvent {
    pub group: GroupId,
    pub channel: ChannelId,
    pub epoch: Epoch,
    /// The entry that caused the event.
    pub seq: Seq,
    /// The message: that entry, or its target.
    pub target: Seq,
    /// The author of the entry; `None` for the app, and if the entry is gone or was not requested.
    pub by: Option<(UserId, UserNumber)>,
    /// The message at the time of the read; `None` if retention or a deletion of its channel removed it, or it was not requested.
    pub message: Option<Entry>,
}

/// Consecutive selected events of one shard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventPage {
    /// The events, ascending.
    pub events: Vec<Event>,
    /// The start of the next page.
    pub next: EventPosition,
    /// Whether a limit ended the page. It may be empty even so.
    pub has_more: bool,
}

/// A node's local view of the cluster. It may lag the meta shard's leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventsOverview {
    /// The cluster and its incarnation.
    pub identity: ClusterIdentity,
    /// The management and message shards.
    pub shards: Vec<ShardId>,
    /// The node's clock, Unix milliseconds.
    pub now_ms: u64,
    /// How long events are kept.
    pub retention_ms: u64,
}

/// A request about events. Only core nodes and operators may send it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventsRequest {
    /// To the receiving node.
    Overview,
    /// To the receiving node: the active webhooks on the shards that it leads.
    ActiveWebhooks,
    /// Whether a shard's leader records an app's events.
    IsRecording { shard: ShardId, app: AppId },
    /// A page of an app's events. Answered with `Page`, `Expired` or `Ahead`.
    Read {
        shard: ShardId,
        app: AppId,
        /// Which events to read.
        query: EventQuery,
    },
    /// An app's webhooks, or the one with a name. Linearizable.
    Webhooks {
        app: AppId,
        /// The name of the webhook to return; `None` for all.
        name: Option<String>,
    },
    /// Changes a webhook. Idempotent. Answered with `Webhooks`, which has the webhook if it exists afterwards.
    ChangeWebhook {
        app: AppId,
        /// The webhook's name.
        name: String,
        change: WebhookChange,
    },
}

/// The reply to an [`EventsRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventsReply {
    /// Reply to `Overview`.
    Overview(EventsOverview),
    /// Reply to `ActiveWebhooks`.
    ActiveWebhooks(Vec<ActiveWebhook>),
    /// Reply to `IsRecording`.
    IsRecording(bool),
    /// Reply to `Read`.
    Page(EventPage),
    /// Reply to `Read`: retention has removed events at or after the start.
    Expired {
        /// The latest time of any removed event, Unix milliseconds.
        through_ms: u64,
    },
    /// Reply to `Read`: the start lies beyond the shard's log.
    Ahead,
    /// Reply to `Webhooks` and `ChangeWebhook`, ordered by name.
    Webhooks(Vec<Webhook>),
}

impl From<EventsRequest> for Request {
    fn from(request: EventsRequest) -> Self {
        Self::Events(Box::new(request))
    }
}

impl From<EventsReply> for Reply {
    fn from(reply: EventsReply) -> Self {
        Self::Events(Box::new(reply))
    }
}
