//! Events and command errors of the client state machine.

use super::Audience;
use crate::client::timeline::Skip;
use crate::frames::message::{
    self, Ack, Channels, Done, Entry, Expansion, Fenced, Hidden, Mentioned, Message, Page, Start, UNSENT,
    Versions, Welcome,
};
use crate::model::code::Code;
use crate::model::ids::{ChannelId, ChannelNumber, Epoch, GroupId, Position, Seq, Ts};
use crate::model::profile::FieldError;
use crate::model::{ChangeError, QualityError};

/// A command given to the machine; answered by exactly one [`ClientEvent::Answered`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OpId(pub u64);

/// What the shell has to do or to tell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientEvent {
    /// Call `authenticate` with a fresh token.
    TokenNeeded {
        /// The edge's name.
        edge: String,
    },
    /// The session is open; subscriptions and sends without an answer go out by themselves.
    Welcomed(Welcome),
    /// A send goes out for the first time; a local store keeps the time for a retry after a restart.
    Attempted {
        /// The send.
        op: OpId,
        /// Server time, Unix milliseconds.
        first_attempt_ms: u64,
    },
    /// A command's one answer.
    Answered {
        /// The command.
        op: OpId,
        /// What came of it.
        outcome: Result<Answer, RequestError>,
    },
    /// Entries of a subscription: in order, without a gap, each once.
    Entries(Entries),
    /// The log was rebuilt, or the position was not of it: entries continue after another position.
    Reset {
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelId,
        /// The position held until now.
        from: Position,
        /// Entries continue after it.
        to: Position,
    },
    /// Entries are gone by retention before they came, for good: no page brings them. What follows goes on after them.
    Gone {
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelId,
        /// The position held until now: the entries after it are gone,
        from: Position,
        /// up to this one.
        to: Position,
    },
    /// The edge has skipped entries, which the subscription allows. Entries continue after them.
    Skipped {
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelId,
        /// The range, from the position held until now.
        skip: Skip,
    },
    /// The typists and viewers of a channel, which hold until the next such event.
    Audience {
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelId,
        /// The default once the subscription or the connection has ended.
        audience: Audience,
    },
    /// A subscription is over: the membership has ended, or the channel is gone. Every entry it was
    /// entitled to has been told, unless one had to be dropped for want of room.
    SubscriptionEnded {
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelId,
        /// What the cluster said.
        error: message::Error,
    },
    /// The edge asks its clients to leave; a [`ClientEvent::Disconnect`] follows once answers are in.
    Drain {
        /// Why, for people.
        reason: String,
        /// Other edges, `host:port`; may be empty.
        edges: Vec<String>,
    },
    /// Write what `poll_transmit` still has, close the connection, call `handle_disconnected`.
    Disconnect(DisconnectReason),
    /// Somebody signals something. Of signals some may be missing, none comes twice.
    Signalled(message::Signalled),
    /// Something in the list of the user's channels has changed.
    ListChanged,
    /// Only these rows of it have changed. It requires a `ReadList` with `personal`.
    ListRowsChanged(Vec<message::ChannelName>),
    /// What has come to channels of that list.
    ListNews(message::ListNews),
    /// Up to where another device of the user has read a channel of it.
    ListRead(message::ListRead),
    /// Watched profiles have changed, and their watches are disarmed.
    ProfilesChanged(message::ProfilesChanged),
    /// A live change of the inbox, for a [`Receiver`](crate::inbox::Receiver).
    InboxNews(message::InboxNews),
    /// The edge has said whether it can carry out requests. The connection and all that waits go on either way.
    Service {
        /// Whether it can.
        serves: bool,
        /// Why not, for people.
        reason: String,
        /// Other edges, `host:port`; may be empty.
        edges: Vec<String>,
    },
}

/// Entries of one subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entries {
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// The channel's number.
    pub number: ChannelNumber,
    /// The log's incarnation.
    pub epoch: Epoch,
    /// The position before the first entry.
    pub prev: Seq,
    /// At least one, ascending.
    pub entries: Vec<Entry>,
}

/// How a command was answered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// It succeeded.
    Done,
    /// The message or the change is stored.
    Sent(Ack),
    /// Deliveries begin.
    Subscribed(SubscribedAt),
    /// A page.
    Page(Page),
    /// A right was taken away.
    Fenced(Fenced),
    /// Keys of an expansion.
    Expansion(Expansion),
    /// Mentions of the user.
    Mentioned(Mentioned),
    /// Blocks that have changed.
    Versions(Versions),
    /// Messages that the user has hidden.
    Hidden(Hidden),
    /// Channels that the user is in.
    Channels(Channels),
    /// What answers anything else that was asked for.
    Other(Message),
}

impl From<Message> for Answer {
    fn from(answer: Message) -> Self {
        match answer {
            Message::Done(_) => Self::Done,
            Message::Ack(ack) => Self::Sent(ack),
            Message::Page(page) => Self::Page(page),
            Message::Fenced(fenced) => Self::Fenced(fenced),
            Message::Expansion(expansion) => Self::Expansion(expansion),
            Message::Mentioned(mentioned) => Self::Mentioned(mentioned),
            Message::Versions(versions) => Self::Versions(versions),
            Message::Hidden(hidden) => Self::Hidden(hidden),
            Message::Channels(channels) => Self::Channels(channels),
            other => Self::Other(other),
        }
    }
}

impl Answer {
    /// The message that it came in; `None` for a subscription, which needs more than one.
    pub fn into_message(self) -> Option<Message> {
        Some(match self {
            Self::Done => Done { request: UNSENT }.into(),
            Self::Sent(ack) => ack.into(),
            Self::Page(page) => page.into(),
            Self::Fenced(fenced) => fenced.into(),
            Self::Expansion(expansion) => expansion.into(),
            Self::Mentioned(mentioned) => mentioned.into(),
            Self::Versions(versions) => versions.into(),
            Self::Hidden(hidden) => hidden.into(),
            Self::Channels(channels) => channels.into(),
            Self::Other(other) => other,
            Self::Subscribed(_) => return None,
        })
    }
}

/// Where an application wants a subscription to begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SubscribeFrom {
    /// After the last entry: what comes from now on.
    Head,
    /// Before the first entry: everything.
    Start,
    /// After a position held from earlier.
    Position(Position),
    /// After the last entry with this time stamp or an earlier one.
    Ts(Ts),
}

/// Where a new subscription begins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscribedAt {
    /// The channel's number.
    pub number: ChannelNumber,
    /// Every entry after it will come.
    pub position: Position,
    /// The last entry of the log then.
    pub head: Seq,
    /// Why there.
    pub start: Start,
    /// The time stamp of the entry at the position; 0 if there is none or the edge does not hold it.
    pub ts: Ts,
}

/// Why a command failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The cluster refused it for good, or a rate limit does not admit it before its deadline.
    #[error("{} ({})", .0.message, .0.code)]
    Refused(message::Error),
    /// The cluster refused it for good, but only when it was tried again: an earlier attempt whose
    /// answer was lost, or that was refused for the moment, may have been carried out.
    #[error("{} ({}); an earlier attempt may have taken effect", .0.message, .0.code)]
    RefusedLater(message::Error),
    /// No answer within the deadline. A send that was attempted may have been stored.
    #[error("no response within the deadline{}", if *.attempted { "; the request may have taken effect" } else { "" })]
    Deadline {
        /// Whether an attempt may have taken effect. One that a rate limit refused had none.
        attempted: bool,
        /// The last retryable refusal.
        last: Option<message::Error>,
    },
    /// The subscription was given up before it began.
    #[error("the subscription was cancelled before it started")]
    Cancelled,
    /// The client closed.
    #[error("the client is closed: {0}")]
    Closed(String),
}

/// Why a command was not taken.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// As many commands as allowed wait for an answer.
    #[error("too many pending commands: {0}")]
    QueueFull(usize),
    /// The body is over the limit.
    #[error("a body of {0} bytes is over the limit of 131072")]
    BodyTooLarge(usize),
    /// Body, expansion and what else the message says do not fit into a frame together.
    #[error("a message of {0} bytes in all does not fit into a frame of 196608")]
    MessageTooLarge(usize),
    /// A draft is over [`DRAFT_BYTES_MAX`](crate::limits::DRAFT_BYTES_MAX).
    #[error("a draft of {0} bytes is over the limit of 4096")]
    DraftTooLarge(usize),
    /// The change is outside the limits.
    #[error(transparent)]
    Change(ChangeError),
    /// What the message is beside its body is outside the limits.
    #[error(transparent)]
    Qualities(QualityError),
    /// What is given as a cursor is longer than any.
    #[error("invalid cursor of {0} bytes: use the `next` of an earlier response")]
    Cursor(usize),
    /// A profile field is invalid.
    #[error(transparent)]
    Profile(FieldError),
    /// A count in a request for members or profiles is over its limit.
    #[error("{field}: {count} is over the limit of {max}")]
    Count {
        /// The request's field.
        field: &'static str,
        /// Its value, or its number of elements.
        count: usize,
        /// The limit.
        max: usize,
    },
    /// A push text, or a field of a notification setting or device, is invalid. The error never quotes its value, which may be a secret.
    #[error("{field}: {problem}")]
    Field {
        /// The field's name.
        field: &'static str,
        /// The requirement that it misses.
        problem: &'static str,
    },
    /// The channel is subscribed to already.
    #[error("already subscribed to the channel")]
    AlreadySubscribed,
    /// The channel is not subscribed to.
    #[error("not subscribed to the channel")]
    NotSubscribed,
    /// A signal is outside the limits.
    #[error("{length} {what} of a signal are over the limit of {max}")]
    Signal {
        /// What there is too much of.
        what: &'static str,
        /// How much.
        length: usize,
        /// What is allowed.
        max: usize,
    },
}

/// Why the shell is told to close a connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DisconnectReason {
    /// The cluster refused the session or revoked its token; another connection will not help.
    #[error("refused: {} ({})", .0.message, .0.code)]
    Refused(message::Error),
    /// The cluster ended this connection; another may work.
    #[error("ended by the edge: {} ({})", .0.message, .0.code)]
    Server(message::Error),
    /// The other side broke the protocol.
    #[error("protocol error: {text}")]
    Protocol {
        /// What it was told.
        code: Code,
        /// What happened.
        text: String,
    },
    /// Nothing came for too long.
    #[error("the edge is not responding")]
    Silent,
    /// No welcome in time.
    #[error("timed out waiting for Welcome")]
    Handshake,
    /// The edge drains, and every answer it owed is in.
    #[error("the edge is draining")]
    Drained,
}

/// What a wake-up is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// The handshake takes too long.
    Handshake,
    /// A drained connection has had its time.
    Leave,
    /// A command has waited for too long.
    Deadline,
    /// Something is tried again.
    Retry,
    /// A gap is asked for.
    Gap,
    /// Entries are acked.
    Ack,
    /// A resume makes no progress.
    Resume,
    /// A ping is due.
    Ping,
    /// The connection may be dead.
    Silence,
}
