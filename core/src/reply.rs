//! Typed extraction of the state machine's replies: a proposer names the type that it expects, and never matches on [`Reply`].

use std::ops::Range;

use bytes::Bytes;
use throng_protocol::cluster::events::Webhook;
use throng_protocol::cluster::import::ImportReply;
use throng_protocol::cluster::invitations::InvitationReply;
use throng_protocol::cluster::push::PushReply;
use throng_protocol::cluster::reactions::ReactionState;
use throng_protocol::cluster::response::{Appended, Changed};
use throng_protocol::cluster::{AppOutcome, ChannelInfo, ProfileReply, ReadUpTo, Refusal};
use throng_protocol::ids::UserNumber;
use throng_state::command::BanOutcome;
use throng_state::{Outgoing, Reply};

use crate::refusal::unexpected;

/// The payload of one or more variants of [`Reply`].
pub(crate) trait FromReply: Sized {
    /// Extracts the payload. Any other variant is an internal error.
    fn from_reply(reply: Reply) -> Result<Self, Refusal>;
}

/// Extracts the payload of the reply to a command that the state machine has accepted.
pub(crate) fn extract<T: FromReply>(reply: Reply) -> Result<T, Refusal> {
    T::from_reply(reply)
}

/// Checks the reply to a command that returns no data.
pub(crate) fn done(reply: Reply) -> Result<(), Refusal> {
    extract(reply)
}

/// Implements [`FromReply`]. A row is `Type: pattern => payload, pattern => payload;`.
macro_rules! from_reply {
    ($($payload:ty: $($pattern:pat => $value:expr),+;)+) => {
        $(impl FromReply for $payload {
            fn from_reply(reply: Reply) -> Result<Self, Refusal> {
                match reply {
                    $($pattern => Ok($value),)+
                    other => Err(unexpected(&other)),
                }
            }
        })+
    };
}

from_reply! {
    (): Reply::Done => ();
    AppOutcome: Reply::App(outcome) => outcome;
    Appended: Reply::Appended { epoch, seq, ts, repeat } => Self { epoch, seq, ts, repeat };
    Banned: Reply::Bans(BanOutcome::Banned { banned, removed, version, sent }) => Self { banned, removed, version, sent };
    Changed: Reply::Changed { epoch, seq, ts, repeat, before } => Self { epoch, seq, ts, repeat, before };
    Channel: Reply::Channel { info, created } => Self(info, created);
    Delivered: Reply::Done => Self::Applied, Reply::OutOfOrder { expected } => Self::OutOfOrder { expected };
    Digesting: Reply::Digesting { index } => Self(index);
    Erased: Reply::Erased { next } => Self(next);
    Fenced: Reply::Fenced { version, sent, .. } => Self { version, sent, removed: None },
        Reply::Removed { removed, version, sent } => Self { version, sent, removed: Some(removed) };
    Generation: Reply::Generation(generation) => Self(generation);
    Group: Reply::Group { .. } => Self;
    ImportReply: Reply::Import(reply) => reply;
    InvitationReply: Reply::Invitations(reply) => *reply;
    Joined: Reply::Joined { joined } => Self::All { joined },
        Reply::Bans(BanOutcome::Joined { joined, banned }) => Self::ExceptBanned { joined, banned };
    Membership: Reply::Membership { .. } => Self;
    Option<Webhook>: Reply::Webhook(webhook) => webhook.map(|webhook| *webhook);
    ProfileReply: Reply::Profile(reply) => reply;
    Purged: Reply::Purged { more } => Self(more);
    PushReply: Reply::Push(reply) => *reply;
    Range<u64>: Reply::Leased { start, end } => start..end;
    Reacted: Reply::Reacted { state, changed } => Self(state, changed);
    Scanned: Reply::Scanned(next) => Self(next);
    Unbanned: Reply::Bans(BanOutcome::Lifted { existed }) => Self(existed);
    UserNumber: Reply::User(number) => number;
    Vec<ReadUpTo>: Reply::Read(positions) => positions;
    Vec<UserNumber>: Reply::Users(numbers) => numbers;
}

/// The result of a ban.
pub(crate) struct Banned {
    pub banned: u32,
    pub removed: u32,
    pub version: u64,
    pub sent: Vec<Outgoing>,
}

/// A channel, and whether the command created it.
pub(crate) struct Channel(pub ChannelInfo, pub bool);

/// The result of delivering an outbox record.
pub(crate) enum Delivered {
    Applied,
    OutOfOrder { expected: u64 },
}

/// The log index of a digest that has started.
pub(crate) struct Digesting(pub u64);

/// The cursor of an erasure's next step, if work is left.
pub(crate) struct Erased(pub Option<Bytes>);

/// The result of a command that sends fences. Only a removal of members has `removed`.
pub(crate) struct Fenced {
    pub version: u64,
    pub sent: Vec<Outgoing>,
    pub removed: Option<u32>,
}

/// The generation of a new replica's member id.
pub(crate) struct Generation(pub u64);

/// The group exists.
pub(crate) struct Group;

/// The result of adding a batch of members.
pub(crate) enum Joined {
    All { joined: u32 },
    ExceptBanned { joined: u32, banned: u32 },
}

/// A join or a leave is applied.
pub(crate) struct Membership;

/// Whether a purge step left work.
pub(crate) struct Purged(pub bool);

/// The state of a reaction, and whether the command changed it.
pub(crate) struct Reacted(pub ReactionState, pub bool);

/// The cursor of a recovery scan's next step, if work is left.
pub(crate) struct Scanned(pub Option<Bytes>);

/// Whether the lifted ban existed.
pub(crate) struct Unbanned(pub bool);
