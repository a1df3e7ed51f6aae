//! Threads and pins: the requests to message shards. A reply is an ordinary [`Append`](super::Append).

use serde::{Deserialize, Serialize};

use super::{Direction, Request, Requester};
use crate::model::MessageIndex;
use crate::model::ids::{ChannelNumber, Position, Seq, ShardId};
use crate::model::notify::NotifyLevel;

/// A request about the threads or pins of one channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadsRequest {
    pub shard: ShardId,
    pub channel: ChannelNumber,
    pub by: Requester,
    pub operation: ThreadOperation,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ThreadOperation {
    /// Pins or unpins a message. Idempotent. Answered with `Done`.
    Pin { position: Position, pinned: bool },
    /// A page of an index. Linearizable. Answered with `Indexed`.
    Read {
        index: MessageIndex,
        /// The exclusive starting key; 0 for the first page in either direction.
        anchor: Seq,
        direction: Direction,
        /// The page size, at most `PAGE_ENTRIES_MAX`.
        limit: u32,
    },
    /// Changes a member's state in a thread, and notifies the member's devices. Idempotent. Answered with `Done`.
    Update(ThreadUpdate),
}

/// A change of a user's state in a thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadUpdate {
    pub root: Position,
    /// Whether the user follows the thread afterwards; `None` for no change.
    pub follow: Option<bool>,
    /// The user has read the replies up to this seq; 0 for no change, and [`Self::ALL_READ`] for all that exist.
    pub read: Seq,
}

impl ThreadUpdate {
    pub const ALL_READ: Seq = Seq(u64::MAX);
}

/// A user's counts in one thread.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadUnread {
    pub root: Seq,
    pub following: bool,
    pub last_reply: Seq,
    /// In Unix milliseconds.
    pub last_reply_ms: u64,
    /// The oldest of the unread replies; 0 for none.
    pub first_unread: Seq,
    /// The number of unread replies, including those that are also in the channel.
    pub unread: u32,
    /// The unread thread-only replies. The others are in the counts of the channel.
    pub counts: ReplyCounts,
    /// Those of them that have arrived since the user last read the channel.
    pub since_channel_read: ReplyCounts,
}

/// Counts of thread-only replies. Each includes the next.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplyCounts {
    pub replies: u32,
    pub mentions: u32,
    /// The mentions by name.
    pub named: u32,
}

impl ReplyCounts {
    /// Their share of the badge count. A followed thread counts like mentions.
    pub fn badge(self, level: NotifyLevel) -> u32 {
        match level {
            NotifyLevel::All | NotifyLevel::Mentions => self.replies,
            NotifyLevel::Named => self.named,
            NotifyLevel::None => 0,
        }
    }
}

/// A page of an index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexedPage {
    /// The messages, ascending by seq whatever the index's key.
    pub page: super::Page,
    /// The anchor of the next page; 0 after the last.
    pub next: Seq,
}

impl From<ThreadsRequest> for Request {
    fn from(request: ThreadsRequest) -> Self {
        Self::Threads(Box::new(request))
    }
}
