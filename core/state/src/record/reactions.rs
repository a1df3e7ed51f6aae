//! The records of reactions and publications.

use throng_protocol::cluster::events::EventType;
use throng_protocol::model::ReactionName;

use super::*;

/// Message: the live annotations of a message, from its first reaction, reply or pin until it is removed. The published ones are in
/// its [`ChangedRecord`].
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveRecord {
    /// The reactions, in the order of their first use.
    pub counts: Vec<LiveCount>,
    /// The number of changes of reactions so far.
    pub revision: u64,
    /// The revision of the last clear; 0 for none.
    pub cleared: u64,
    /// The log index of the first unpublished change, which locates the message's mark.
    pub unpublished: Option<u64>,
    /// The leader's clock at the last publication, Unix milliseconds; 0 for none.
    pub published_ms: u64,
}

/// One reaction to a message.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveCount {
    pub reaction: ReactionName,
    /// The revision at which it got its first reactor. Reactors are keyed by it, so those from before a clear are unreachable.
    pub generation: u64,
    /// At least 1.
    pub count: u64,
}

/// Message: one user's reaction to a message.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReactorRecord {
    pub user: UserId,
}

/// Message: an index entry that consists of its key: a user's reaction, a pin, or the mark of unpublished annotations.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexRecord {}

/// The stored form of the events `reaction.added`, `reaction.removed` and `reaction.cleared`.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReactionReference {
    pub kind: EventType,
    pub channel: ChannelNumber,
    /// The message.
    pub seq: Seq,
    /// The reactor or the clearing moderator; `None` for the app. An erasure replaces the name.
    pub by: Option<(UserId, UserNumber)>,
    pub reaction: ReactionName,
    pub revision: u64,
    pub count: u64,
}
