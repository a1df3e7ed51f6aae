//! The commands about capped groups, direct chats and blocks.

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::UserPair;
use throng_protocol::ids::{AppId, GroupId, ShardId, UserId, UserNumber};

/// A command about a group's kind, or about a pair of users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CappedCommand {
    pub app: AppId,
    /// The group; for a pair, the name of its chat.
    pub group: GroupId,
    pub change: CappedChange,
}

/// The content of a [`CappedCommand`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CappedChange {
    /// `CreateGroup` with a cap. Reply: [`Group`](crate::reply::Reply::Group).
    Create {
        /// The creator.
        user: UserId,
        /// The creator's number.
        number: UserNumber,
        /// The cap.
        members_max: u32,
    },
    /// Sets or removes the cap. Reply: `Done`.
    SetCap(Option<u32>),
    /// Creates or finds a direct chat. Reply: [`Channel`](crate::reply::Reply::Channel).
    OpenDirect {
        pair: UserPair,
        /// Whether the first user requests it, not the app.
        by_user: bool,
        /// The management shard that applies this command.
        issuer: ShardId,
        /// The message shard for a new chat's log.
        target: ShardId,
    },
    /// Sets or lifts a block. Reply: `Done`.
    SetBlock {
        pair: UserPair,
        /// Whether the block is to exist.
        blocked: bool,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
}
