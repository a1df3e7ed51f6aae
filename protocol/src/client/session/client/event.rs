//! Events and command errors of the client state machine.

use super::Audience;
use crate::client::timeline::Skip;
use crate::frames::message::{
    self, Ack, AnnotationMap, Channels, Done, Entry, Expansion, Fenced, Hidden, Mentioned, Message, Page,
    Start, UNSENT, Versions, Welcome,
};
use crate::model::code::Code;
use crate::model::ids::{ChannelId, ChannelNumber, Epoch, GroupId, Position, Seq, Ts};
use crate::model::profile::FieldError;
use crate::model::{ChangeError, OptionsError};

/// The id of a command given to the machine. Each command ends with exactly one [`ClientEvent::Answered`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OpId(pub u64);

/// An action for the shell to perform, or an event for it to pass on to the application.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientEvent {
    /// Call `authenticate` with a fresh token.
    TokenNeeded {
        /// The edge's name, from `HelloOk`.
        edge: String,
    },
    /// The session is open. Subscriptions are resumed and pending commands are sent automatically.
    Welcomed(Welcome),
    /// A send or change is being transmitted for the first time. A local store should persist the time for a retry after a restart.
    Attempted {
        /// The command that is being transmitted.
        op: OpId,
        /// The time of the first attempt, in Unix milliseconds on the cluster's clock.
        first_attempt_ms: u64,
    },
    /// A command has finished. This is emitted exactly once per command.
    Answered {
        /// The id that was returned when the command was issued.
        op: OpId,
        /// The response, or why the command failed.
        outcome: Result<CommandOutput, RequestError>,
    },
    /// New entries of a subscription: in order, without gaps or duplicates.
    Entries(Entries),
    /// The subscription has jumped to another position: the log was rebuilt, or entries were skipped after lost access or a long absence.
    Reset {
        /// The channel's group.
        group: GroupId,
        /// The subscribed channel.
        channel: ChannelId,
        /// The position before the reset.
        from: Position,
        /// The new position; entries continue after it.
        to: Position,
    },
    /// Retention has permanently removed entries before they were delivered. The subscription continues after them.
    Gone {
        /// The channel's group.
        group: GroupId,
        /// The subscribed channel.
        channel: ChannelId,
        /// The previous position; the removed range starts after it.
        from: Position,
        /// The last removed entry, which is the new position.
        to: Position,
    },
    /// The edge has skipped entries, which the subscription allows. Entries continue after them.
    Skipped {
        /// The channel's group.
        group: GroupId,
        /// The subscribed channel.
        channel: ChannelId,
        /// The skipped range, which starts after the subscription's previous position.
        skip: Skip,
    },
    /// The typists and viewers of a channel, which hold until the next such event.
    Audience {
        /// The channel's group.
        group: GroupId,
        /// The subscribed channel.
        channel: ChannelId,
        /// The current state; the default value after a disconnect, or when the edge has ended the subscription.
        audience: Audience,
    },
    /// A subscription has ended with a permanent error, typically because the user lost access or the channel was deleted. All entries up
    /// to its end have been emitted, unless some were missing and could no longer be fetched.
    SubscriptionEnded {
        /// The channel's group.
        group: GroupId,
        /// The channel that is no longer subscribed.
        channel: ChannelId,
        /// Why the subscription ended.
        error: message::Error,
    },
    /// The edge is draining. A [`ClientEvent::Disconnect`] follows when the outstanding responses have arrived or timed out.
    Drain {
        /// A human-readable reason.
        reason: String,
        /// Alternative edges as `host:port`; may be empty.
        edges: Vec<String>,
    },
    /// Write the frames left in `poll_transmit`, close the connection, and call `handle_disconnected`.
    Disconnect(DisconnectReason),
    /// An incoming signal. Signals are delivered at most once.
    Signalled(message::Signalled),
    /// The user's channel list has changed and should be synced.
    ListChanged,
    /// Only these rows of the channel list have changed. Sent only after a `ReadList` with `personal`.
    ListRowsChanged(Vec<message::ChannelName>),
    /// The user's threads may have changed. Sent only after a `ReadThreads` with `live`.
    ThreadsChanged(message::ThreadsChanged),
    /// Live updates to rows of the channel list.
    ListNews(message::ListNews),
    /// A device of the user has reported a read position in a listed channel.
    ListRead(message::ListRead),
    /// Watched profiles have changed, and their watches are disarmed.
    ProfilesChanged(message::ProfilesChanged),
    /// A live change of the inbox, for a [`Receiver`](crate::inbox::Receiver).
    InboxNews(message::InboxNews),
    /// Replaces [`Self::InboxNews`] for a machine that keeps annotations.
    AnnotatedInboxNews(message::annotated_inbox::InboxNews),
    /// The user has added or removed a reaction, usually on another device. Best effort.
    ReactionChanged(message::ReactionChanged),
    /// Watched read receipts have changed. A watch ends with its session.
    ReceiptsChanged(message::ReceiptsChanged),
    /// The edge's availability has changed. The connection stays open and pending commands are kept either way.
    Service {
        /// Whether the edge can serve requests.
        serves: bool,
        /// A human-readable reason if it cannot.
        reason: String,
        /// Alternative edges as `host:port`; may be empty.
        edges: Vec<String>,
    },
}

/// A batch of in-order entries of one subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entries {
    /// The channel's group.
    pub group: GroupId,
    /// The subscribed channel.
    pub channel: ChannelId,
    /// The channel's numeric id.
    pub number: ChannelNumber,
    /// The incarnation of the channel's log.
    pub epoch: Epoch,
    /// The position before the first entry.
    pub prev: Seq,
    /// The entries in ascending order; never empty.
    pub entries: Vec<Entry>,
    /// Their annotations.
    pub annotations: AnnotationMap,
}

/// The successful result of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandOutput {
    /// Success without a payload.
    Done,
    /// The message or change is committed.
    Sent(Ack),
    /// The subscription has started.
    Subscribed(SubscribedAt),
    /// A page of entries. See [`keep_annotations`](super::ClientMachine::keep_annotations) for their annotations.
    Page(Page),
    /// The result of a revocation, such as a kick or a mute.
    Fenced(Fenced),
    /// A page of a message's key-value extensions.
    Expansion(Expansion),
    /// A page of the user's mentions.
    Mentioned(Mentioned),
    /// The versions of changed blocks.
    Versions(Versions),
    /// A page of the seqs that the user has hidden.
    Hidden(Hidden),
    /// A page of the channels that the user can access.
    Channels(Channels),
    /// The response to any other request.
    Other(Message),
}

impl From<Message> for CommandOutput {
    fn from(response: Message) -> Self {
        match response {
            Message::Done(_) => Self::Done,
            Message::Ack(ack) => Self::Sent(ack),
            Message::Page(page) => Self::Page(page),
            Message::AnnotatedPage(page) if page.annotations.is_empty() => Self::Page(page.frame),
            Message::Fenced(fenced) => Self::Fenced(fenced),
            Message::Expansion(extensions) => Self::Expansion(extensions),
            Message::Mentioned(mentioned) => Self::Mentioned(mentioned),
            Message::Versions(versions) => Self::Versions(versions),
            Message::Hidden(hidden) => Self::Hidden(hidden),
            Message::Channels(channels) => Self::Channels(channels),
            other => Self::Other(other),
        }
    }
}

impl CommandOutput {
    /// Converts the result back into a protocol message; `None` for [`Self::Subscribed`], which holds only part of one.
    pub fn into_message(self) -> Option<Message> {
        Some(match self {
            Self::Done => Done { request: UNSENT }.into(),
            Self::Sent(ack) => ack.into(),
            Self::Page(page) => page.into(),
            Self::Fenced(fenced) => fenced.into(),
            Self::Expansion(extensions) => extensions.into(),
            Self::Mentioned(mentioned) => mentioned.into(),
            Self::Versions(versions) => versions.into(),
            Self::Hidden(hidden) => hidden.into(),
            Self::Channels(channels) => channels.into(),
            Self::Other(other) => other,
            Self::Subscribed(_) => return None,
        })
    }
}

/// Where a new subscription should start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SubscribeFrom {
    /// After the last entry: only new entries are delivered.
    Head,
    /// Before the first entry: the whole retained log is delivered.
    Start,
    /// After a position that the application saved earlier.
    Position(Position),
    /// After the last entry whose timestamp is at most this one.
    Ts(Ts),
}

/// Where a new subscription has started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscribedAt {
    /// The channel's numeric id.
    pub number: ChannelNumber,
    /// Delivery starts after this position.
    pub position: Position,
    /// The last seq of the log when the subscription started.
    pub head: Seq,
    /// Why the edge chose this position.
    pub start: Start,
    /// The timestamp of the entry at `position`; 0 if there is no such entry or the edge does not have it.
    pub ts: Ts,
}

/// Why a command failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The request was refused and is not retried: the error is permanent, a rate limit outlasts the deadline, or it is a signal.
    #[error("{} ({})", .0.message, .0.code)]
    Refused(message::Error),
    /// Like `Refused`, but for a retry. An earlier attempt, whose response was lost or was a retryable error, may have taken effect.
    #[error("{} ({}); an earlier attempt may have taken effect", .0.message, .0.code)]
    RefusedLater(message::Error),
    /// The deadline has passed without a result, or a signal's connection was lost. A send that was attempted may have been stored.
    #[error("no response within the deadline{}", if *.attempted { "; the request may have taken effect" } else { "" })]
    Deadline {
        /// Whether an attempt may have taken effect. One that got `rate_limited` or `under_review` had none.
        attempted: bool,
        /// The last retryable refusal.
        last: Option<message::Error>,
    },
    /// The application unsubscribed before the subscription started.
    #[error("the subscription was cancelled before it started")]
    Cancelled,
    /// The client was closed while the command was pending.
    #[error("the client is closed: {0}")]
    Closed(String),
}

/// Why a command was rejected locally, before anything was sent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// [`operations_max`](super::ClientMachineConfig::operations_max) commands are already pending.
    #[error("too many pending commands: {0}")]
    QueueFull(usize),
    /// The body is over [`BODY_BYTES_MAX`](crate::limits::BODY_BYTES_MAX).
    #[error("a body of {0} bytes is over the limit of 131072")]
    BodyTooLarge(usize),
    /// The body, extensions, options and push text together do not fit into one frame.
    #[error("a message of {0} bytes in all does not fit into a frame of 196608")]
    MessageTooLarge(usize),
    /// A draft is over [`DRAFT_BYTES_MAX`](crate::limits::DRAFT_BYTES_MAX).
    #[error("a draft of {0} bytes is over the limit of 4096")]
    DraftTooLarge(usize),
    /// The change, or a message's key-value extensions, are invalid.
    #[error(transparent)]
    Change(ChangeError),
    /// The message options are invalid.
    #[error(transparent)]
    Qualities(OptionsError),
    /// The cursor is longer than any that a server returns.
    #[error("invalid cursor of {0} bytes: use the `next` of an earlier response")]
    Cursor(usize),
    /// A profile field is invalid.
    #[error(transparent)]
    Profile(FieldError),
    /// A request's page size, or the length of one of its lists, cursors or other fields, is over its limit.
    #[error("{field}: {count} is over the limit of {max}")]
    Count {
        /// The request's field.
        field: &'static str,
        /// Its value, or its number of elements.
        count: usize,
        /// The limit.
        max: usize,
    },
    /// A push text or a field of a notification setting or device is invalid, or a presence query names no user. The error never quotes
    /// the value, which may be a secret.
    #[error("{field}: {problem}")]
    Field {
        /// The field's name.
        field: &'static str,
        /// The requirement that the field violates.
        problem: &'static str,
    },
    /// The client already has a subscription to this channel.
    #[error("already subscribed to the channel")]
    AlreadySubscribed,
    /// The client has no subscription to this channel.
    #[error("not subscribed to the channel")]
    NotSubscribed,
    /// A signal's content type, body or recipient list is over its limit.
    #[error("{length} {what} of a signal are over the limit of {max}")]
    Signal {
        /// The quantity that is over its limit, such as `bytes of a body`.
        what: &'static str,
        /// The actual size.
        length: usize,
        /// The largest allowed size.
        max: usize,
    },
}

/// Why the shell must close the connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DisconnectReason {
    /// The cluster refused the session or revoked its token; another connection will not help.
    #[error("refused: {} ({})", .0.message, .0.code)]
    Refused(message::Error),
    /// The edge has ended this connection; another connection may work.
    #[error("ended by the edge: {} ({})", .0.message, .0.code)]
    Server(message::Error),
    /// The edge has violated the protocol.
    #[error("protocol error: {text}")]
    Protocol {
        /// The error code that was sent to the edge.
        code: Code,
        /// A description of the violation.
        text: String,
    },
    /// The edge did not respond to a ping in time.
    #[error("the edge is not responding")]
    Silent,
    /// `Welcome` did not arrive in time.
    #[error("timed out waiting for Welcome")]
    Handshake,
    /// The connection has drained: the outstanding responses have arrived or timed out.
    #[error("the edge is draining")]
    Drained,
}

/// Why the machine needs its next wake-up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// The handshake becomes late or times out.
    Handshake,
    /// The wait for a draining connection ends.
    Leave,
    /// A command reaches its deadline, or the user becomes idle.
    Deadline,
    /// A retry is due.
    Retry,
    /// A gap is due to be fetched.
    Gap,
    /// A delayed ack is due.
    Ack,
    /// A `Resume` is checked for progress.
    Resume,
    /// A ping is due.
    Ping,
    /// A pong is overdue, so the connection may be dead.
    Silence,
}
