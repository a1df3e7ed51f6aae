//! The history of a run: an append-only list of events in simulated time.
//!
//! The hosts' drivers write it and supply the timestamps, and the invariants read it after the run. It records clients at the SDK's API,
//! core nodes through their status reports, and the injected faults. Its hash is the seed's trace, which is the same in every run of that
//! seed.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};

use throng_protocol::code::Code;
use throng_protocol::ids::{ClientMessageId, Epoch, Position, Seq, ShardId, Ts};

use crate::changes::{Changing, Shown};
use crate::places::Placing;
use crate::rate_limits::Fixed;

macro_rules! index {
    ($(#[$doc:meta])* $name:ident, $letter:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u8);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($letter, "{}"), self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    };
}

index!(
    /// A group of the [world](crate::world).
    Group,
    "g"
);
index!(
    /// A channel of the [world](crate::world).
    Channel,
    "c"
);
index!(
    /// A user of the [world](crate::world), with one or two clients.
    User,
    "u"
);
index!(
    /// One device of a user. It keeps its number across restarts.
    Client,
    "d"
);

/// The id of an operation, unique across all clients.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Op(pub u32);

/// The id of a subscription, unique across all clients. It survives reconnects.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Sub(pub u32);

/// The source of an event.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Host {
    /// No single host: for events of the network, the cluster or the run.
    World,
    /// A core node, by its node id.
    Core(u8),
    /// An edge, by its id.
    Edge(u8),
    Client(Client),
}

/// The invariants compare bodies by this hash.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct BodyHash(pub u64);

impl BodyHash {
    #[must_use]
    pub fn of(body: &[u8]) -> Self {
        let mut hasher = StableHasher::default();
        hasher.write(body);
        Self(hasher.finish())
    }
}

impl fmt::Debug for BodyHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.0)
    }
}

/// The identity of a log entry, as a reader or a replica has it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Seen {
    pub seq: Seq,
    pub ts: Ts,
    pub sender: User,
    /// The sender's idempotency key.
    pub key: ClientMessageId,
    /// The hash that identifies the entry; see [`crate::changes::told_from`].
    pub hash: BodyHash,
}

/// The requested start of a subscription.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum From {
    /// After the last entry.
    Head,
    /// Before the first entry.
    Start,
    Position(Position),
    /// After the last entry with at most this time stamp.
    Ts(Ts),
    /// After the position in the client's local store.
    Stored,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Anchor {
    Seq(Seq),
    Ts(Ts),
}

/// The side of the anchor that a page covers.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Direction {
    After,
    Before,
}

/// The reason for a subscription's starting position (`Subscribed.start` on the wire).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Start {
    /// After the requested position.
    Resumed,
    /// At the head, as requested.
    Head,
    /// At the head, because the position is of another epoch.
    FullEpoch,
    /// At the head, because the position is beyond the edge's head.
    FullAhead,
    /// At the head, because the user was out of the group at some time after the requested position.
    FullFence,
    /// At the oldest retained entry.
    FullRetention,
}

/// The cause of a fence: a record in a message shard's log that invalidates earlier grants of rights.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum FenceKind {
    Kick,
    Left,
    Mute,
    /// The user lost a role.
    Rights,
    /// The user, or all users, may have lost access to private channels.
    Access,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Phase {
    /// Faults are injected.
    Safety,
    /// The faults have ended, and the system must converge.
    Liveness,
    /// The system has converged or timed out, and the disks are about to be read.
    Scan,
}

/// A request of a client or of the back end.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Ask {
    Send {
        channel: Channel,
        key: ClientMessageId,
        hash: BodyHash,
    },
    Change {
        channel: Channel,
        key: ClientMessageId,
        change: Changing,
    },
    Kick {
        group: Group,
        user: User,
    },
    /// Mutes a member, or unmutes one if `until_ms` is 0.
    Mute {
        group: Group,
        user: User,
        /// The end of the mute, by the log's clock.
        until_ms: u64,
    },
    /// The back end gives a member the moderator role, or removes it.
    Assign {
        group: Group,
        user: User,
        has: bool,
    },
    /// The back end gives the moderator role its permissions, or removes all of them.
    Permit {
        group: Group,
        may: bool,
    },
    Join {
        group: Group,
    },
    Leave {
        group: Group,
    },
    Subscribe {
        /// The id of the subscription, if the request succeeds.
        sub: Sub,
        channel: Channel,
        from: From,
    },
    /// Reads a page of a channel's history.
    Page {
        channel: Channel,
        anchor: Anchor,
        direction: Direction,
        /// The maximum number of entries; 0 for the edge's default.
        limit: u32,
    },
    /// The back end changes a channel or the access to it.
    Place {
        channel: Channel,
        placing: Placing,
    },
    /// Reads one message by its position, as for displaying a quote.
    Original {
        channel: Channel,
        at: Position,
    },
    /// Reads a range of a channel by a method other than history pages.
    Read {
        channel: Channel,
        way: Way,
        from: Seq,
    },
    /// The back end adds a member to the user group [`crew`](crate::world::crew).
    Enlist {
        group: Group,
        user: User,
    },
    /// Reads the user's mentions in a group.
    Mentions {
        group: Group,
        /// Whether to read all mentions, or only the next page after the device's cursor.
        whole: bool,
    },
    /// Hides messages for the user.
    Hide {
        channel: Channel,
        /// The first message.
        from: Seq,
        /// The number of messages after `from` that are also hidden.
        more: u8,
    },
    /// Lists the user's hidden messages.
    Hidden {
        channel: Channel,
    },
    /// Marks a channel as read up to `upto`.
    MarkRead {
        channel: Channel,
        upto: Seq,
    },
    /// Marks a channel as unread after `upto`.
    MarkUnread {
        channel: Channel,
        upto: Seq,
    },
    /// Reads a channel's unread count.
    Unread {
        channel: Channel,
    },
    /// Refreshes the device's channel list, and reads a channel's row.
    Listed {
        channel: Channel,
    },
    /// Reads a channel's row from the device's live list, once it has reached `head` and `read`. It sends no request.
    Live {
        channel: Channel,
        /// The head to wait for; 0 to return at once.
        head: Seq,
        /// The read position to wait for.
        read: Seq,
    },
    /// Sends a signal to online users.
    Signal {
        group: Group,
        /// The channel whose subscribers receive it; `None` for the whole group.
        channel: Option<Channel>,
        /// The only recipient, if any.
        to: Option<User>,
        /// Low priority: it may be dropped before other signals.
        low: bool,
    },
}

impl Ask {
    /// The channel that a client's request reads or writes. Signals and back-end operations have none.
    #[must_use]
    pub fn channel(self) -> Option<Channel> {
        match self {
            Self::Send { channel, .. }
            | Self::Change { channel, .. }
            | Self::Subscribe { channel, .. }
            | Self::Page { channel, .. }
            | Self::Original { channel, .. }
            | Self::Read { channel, .. }
            | Self::Hide { channel, .. }
            | Self::Hidden { channel }
            | Self::MarkRead { channel, .. }
            | Self::MarkUnread { channel, .. }
            | Self::Unread { channel }
            | Self::Listed { channel }
            | Self::Live { channel, .. } => Some(channel),
            _ => None,
        }
    }
}

/// A mention that was reported to a user.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Mention {
    pub channel: Channel,
    pub seq: Seq,
    /// A bit mask of the reasons: 1 for everyone, 2 for a role, 4 for a user group, 8 for the user's name.
    pub how: u8,
}

/// The method of an [`Ask::Read`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Way {
    /// By seq, as the originals of quotes are read.
    Places,
    /// The messages that have changed.
    Changes,
    /// Only the versions of the blocks that have changed.
    Versions,
}

/// A page as a client received it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Page {
    pub epoch: Epoch,
    /// The seq that precedes the first entry.
    pub prev: Seq,
    pub head: Seq,
    /// The oldest retained entry.
    pub oldest: Seq,
    pub entries: Vec<Seen>,
    /// The attributes of each entry, in the same order.
    pub shown: Vec<Shown>,
}

/// The result of an [`Ask`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Answer {
    /// A send or a change is stored.
    Acked {
        epoch: Epoch,
        seq: Seq,
        ts: Ts,
        /// Whether it is a deduplicated retry.
        repeat: bool,
    },
    /// A kick, a mute or a back-end operation is committed.
    Fenced {
        /// The group version that it created; 0 for the creation of a channel.
        version: u64,
        /// The channels whose shards have not applied it yet. The operation is complete if there are none and `more` is 0.
        pending: Vec<Channel>,
        /// The number of pending channels that `pending` does not list.
        more: u32,
    },
    /// The success of a join, a leave, a hide or a signal.
    Done,
    Subscribed {
        start: Start,
        /// Deliveries start after this position.
        at: Position,
        /// The head of the log, as far as the edge knew.
        head: Seq,
    },
    Page(Page),
    /// The failure of a request of any kind.
    Refused {
        /// The protocol's error code; 0 if there is none, because the client gave up or the response was lost.
        code: u16,
        /// Whether the request may have taken effect nevertheless.
        unknown: bool,
    },
    Mentioned {
        found: Vec<Mention>,
        /// Whether more mentions are already available, which another request may return.
        more: bool,
    },
    /// The user's hidden messages.
    Hidden(Vec<Seq>),
    /// The user's read position after a mark as read or unread.
    ReadUpTo(Seq),
    /// An unread count, or a row of a channel list.
    Unread {
        /// The user's read position; 0 if nothing was read.
        read: Seq,
        /// The last entry that the count covers.
        head: Seq,
        count: u64,
    },
    /// The blocks that have changed, with their versions.
    Versions(Vec<(u64, Seq)>),
}

impl Answer {
    /// The client gave up, and the request had no effect.
    pub const ABANDONED: Self = Self::Refused {
        code: 0,
        unknown: false,
    };

    /// The response was lost, and the request may have had an effect.
    pub const LOST: Self = Self::Refused {
        code: 0,
        unknown: true,
    };

    /// A final refusal.
    #[must_use]
    pub fn refused(code: Code) -> Self {
        let (code, unknown) = (code.number(), false);
        Self::Refused { code, unknown }
    }
}

/// The payload of an [`Event`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum What {
    Phase(Phase),
    /// An operation has started.
    Asked(Op, Ask),
    /// An operation has completed.
    Answered(Op, Answer),
    /// An entry was handed to the application.
    Delivered {
        sub: Sub,
        epoch: Epoch,
        /// The seq that precedes the entry for this subscriber.
        prev: Seq,
        entry: Seen,
        shown: Shown,
        /// The edge that delivered it.
        edge: u8,
        /// The number of the client's connection, from 1.
        connection: u32,
    },
    /// A subscription could not continue from its position, and resumes after another.
    Reset {
        sub: Sub,
        /// The position that it had reached.
        from: Position,
        /// The position after which it resumes.
        to: Position,
    },
    /// The cluster ended a subscription.
    Ended {
        sub: Sub,
        /// The error code.
        code: u16,
    },
    /// The application dropped a subscription, or its client was stopped.
    Dropped {
        sub: Sub,
    },
    /// A client has opened a session.
    Connected {
        edge: u8,
        /// The number of the client's connection, from 1.
        connection: u32,
    },
    /// The workload dropped a client's connection.
    DroppedConnection,
    /// A client stops reading for a time.
    Frozen {
        ms: u64,
    },
    /// A process was killed.
    Crash,
    /// A process was started.
    Restart,
    /// A process was shut down gracefully.
    Stopped,
    /// The link from one host to another was cut.
    Cut {
        from: Host,
        to: Host,
    },
    /// Some hosts are partitioned from the others.
    Partition {
        /// The hosts of one side, as a bit mask by host index.
        side: u32,
        /// Whether only one direction is cut.
        one_way: bool,
    },
    /// Some hosts are in a far region for the whole run.
    Far {
        /// Those hosts, as a bit mask by host index.
        side: u32,
        /// The minimum one-way delay.
        ms: u64,
    },
    /// A core node needs this time for each request from now on.
    Throttled {
        service_ms: u64,
    },
    /// The cluster version was raised.
    Raised,
    /// All partitions have healed.
    Heal,
    /// A node has become the leader of a shard.
    LeaderChanged {
        shard: ShardId,
        term: u64,
        node: u8,
    },
    /// A replica has purged its log up to `index`, which its snapshot covers.
    Purged {
        shard: ShardId,
        index: u64,
    },
    /// A replica has installed another one's snapshot as of `index`.
    Installed {
        shard: ShardId,
        index: u64,
    },
    /// The leader of a channel's shard has sealed the channel's entries up to here.
    Sealed {
        channel: Channel,
        upto: Seq,
    },
    /// A host's wall clock jumped.
    Clock {
        jump_ms: i64,
    },
    /// A disk has become full, or has free space again.
    DiskFull(bool),
    /// A node that is down has lost all data.
    DiskEmptied,
    /// The disk of a node that is down was replaced by an earlier snapshot of it.
    DiskRestored,
    /// A node has declared its store stale.
    DeclaredStale,
    /// A node was removed from the cluster and replaced by an empty one.
    Exchanged,
    /// A disk's fsyncs take this much longer; 0 ends the fault.
    DiskSlow {
        ms: u64,
    },
    /// From now until the faults end, a healthy quorum is connected. Service must resume within this time.
    HealthyQuorum {
        recovery_ms: u64,
    },
    /// A signal was handed to the application.
    Heard {
        /// The operation that its body identifies, if any.
        op: Option<Op>,
        group: Option<Group>,
        /// `None` for a signal to the whole group.
        channel: Option<Channel>,
        sender: Option<User>,
        /// The number of the client's connection.
        connection: u32,
    },
    /// A rate limit is now durable on all core nodes. It stays in force until the end of the run.
    RateLimited(Fixed),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Event {
    pub at_us: u64,
    pub host: Host,
    pub what: What,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seconds, micros) = (self.at_us / 1_000_000, self.at_us % 1_000_000);
        write!(f, "{seconds:>4}.{micros:06} {:?} {:?}", self.host, self.what)
    }
}

/// All events of a run, in the order of time.
#[derive(Clone, Default, Debug)]
pub struct History {
    events: Vec<Event>,
}

impl History {
    /// Appends an event, which must not be earlier than the last one.
    pub fn push(&mut self, at_us: u64, host: Host, what: What) {
        debug_assert!(self.events.last().is_none_or(|last| last.at_us <= at_us));
        self.events.push(Event { at_us, host, what });
    }

    #[must_use]
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// Calls `name` on every entry that was delivered or read, so that it can rewrite the entry's identity and attributes.
    pub(crate) fn name(&mut self, name: impl Fn(Channel, &mut Seen, &mut Shown)) {
        let mut channels: BTreeMap<Sub, Channel> = BTreeMap::new();
        let mut pages: BTreeMap<Op, Channel> = BTreeMap::new();
        for event in &mut self.events {
            match &mut event.what {
                What::Asked(_, Ask::Subscribe { sub, channel, .. }) => {
                    channels.insert(*sub, *channel);
                }
                What::Asked(
                    op,
                    Ask::Page { channel, .. } | Ask::Original { channel, .. } | Ask::Read { channel, .. },
                ) => {
                    pages.insert(*op, *channel);
                }
                What::Answered(op, Answer::Page(page)) => {
                    if let Some(channel) = pages.get(op) {
                        let entries = page.entries.iter_mut().zip(&mut page.shown);
                        entries.for_each(|(seen, shown)| name(*channel, seen, shown));
                    }
                }
                What::Delivered {
                    sub, entry, shown, ..
                } => {
                    if let Some(channel) = channels.get(sub) {
                        name(*channel, entry, shown);
                    }
                }
                _ => {}
            }
        }
    }

    /// The trace of the run. Within one build, equal histories have equal traces.
    #[must_use]
    pub fn trace_hash(&self) -> u64 {
        let mut hasher = StableHasher::default();
        self.events.hash(&mut hasher);
        hasher.finish()
    }
}

/// 64-bit FNV-1a with a final mixing step. Unlike that of `DefaultHasher`, its algorithm cannot change between Rust releases.
#[derive(Clone, Debug)]
pub struct StableHasher(u64);

impl Default for StableHasher {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl Hasher for StableHasher {
    fn finish(&self) -> u64 {
        let mixed = (self.0 ^ (self.0 >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        mixed ^ (mixed >> 29)
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }
}

#[cfg(test)]
mod tests;
