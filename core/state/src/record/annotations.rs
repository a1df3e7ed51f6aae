//! The records of annotations: reactions, threads, pins and their publication.

use throng_protocol::cluster::events::EventType;
use throng_protocol::model::ReactionName;

use super::*;

/// Message: the live annotations of a message, from its first reaction, reply or pin until it is removed. The published ones are in
/// its [`ChangeStateRecord`].
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnnotationsRecord {
    /// The reactions, in the order of their first use.
    pub counts: Vec<ReactionCountEntry>,
    /// The number of changes of reactions so far.
    pub revision: u64,
    /// The revision of the last clear; 0 for none.
    pub cleared: u64,
    /// The log index of the first unpublished change, which locates the message's mark.
    pub unpublished: Option<u64>,
    /// The leader's clock at the last publication, Unix milliseconds; 0 for none.
    pub published_ms: u64,
    /// The number of its replies that are neither recalled nor deleted.
    pub replies: u64,
    /// The last reply as published, which locates its [`ThreadRecord`]; 0 for none.
    pub listed: Seq,
    /// When it was pinned, Unix milliseconds; 0 if it is not pinned.
    pub pinned_ms: u64,
}

/// One reaction to a message.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReactionCountEntry {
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
    #[serde(with = "Since::<5>")]
    pub stamp: Stamp,
}

/// Message: an index entry that consists of its key: a user's reaction, a pin, a queued file, or the mark of unpublished annotations.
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

/// Message: a reply that is neither recalled nor deleted. It outlives its root.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplyRecord {
    /// The sender's session shard. The next reply mentions the sender, and may have been proposed before this one was applied.
    pub inbox: Option<ShardId>,
    /// `None` if it never counts as unread in its thread, because it was imported or sent below cluster version 5.
    #[serde(with = "Since::<5>")]
    pub counted: Option<CountedReply>,
}

/// The fields of a reply that decide for whom it counts as unread.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedReply {
    pub sender: UserNumber,
    pub is_thread_only: bool,
}

/// Message: a user's state in a thread.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserThreadRecord {
    /// `None` if the user has only read it, and `Some(false)` after an unfollow.
    pub follows: Option<bool>,
    /// The head of the log when `follows` last changed.
    pub since: Seq,
    /// Whether the user has taken part, instead of only being mentioned. Anybody can mention any name, so those users rank lower.
    pub is_participant: bool,
    /// The user has read the replies up to here.
    pub read: Seq,
    /// The log index of the user's last activity in the thread, which locates the copy in the thread's index.
    pub index: u64,
}

/// Message: a thread-only reply's mention of one user, role or user group.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadMentionRecord {
    pub root: Seq,
    /// The group version as of which the mention applies.
    pub as_of: u64,
}

/// Message: a thread in the list of its channel. From cluster version 5 on, it outlives its root.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadRecord {
    pub root: Seq,
}

/// The stored form of the events `message.pinned` and `message.unpinned`.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinReference {
    pub kind: EventType,
    pub channel: ChannelNumber,
    /// The publication.
    pub seq: Seq,
    /// The message.
    pub target: Seq,
    /// `None` for the app. An erasure replaces the name.
    pub by: Option<(UserId, UserNumber)>,
}
