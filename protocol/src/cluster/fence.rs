//! Fences on the cluster wire. A fence marks the point in a group's history at which a user's right is
//! revoked. It takes no seq in a channel's log; it lies between two entries.

use serde::{Deserialize, Serialize};

use super::FenceKind;
use crate::cluster::encoding;
use crate::model::ids::{Seq, UserId, UserNumber};

/// A fence and its place in a channel, as operators see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceAt {
    /// Its place: after this entry and before the next.
    pub after: Seq,
    /// The version of the group's management state that made it.
    pub version: u64,
    /// Whom it touches; 0 for everybody.
    pub number: UserNumber,
    /// Whom it touches, by name; the app's for everybody.
    pub user: UserId,
    /// What it does.
    #[serde(with = "encoding::FenceKind")]
    pub kind: FenceKind,
    /// When the change was proposed, Unix milliseconds.
    pub at_ms: u64,
}

/// The fences of a group as a feed of one of its channels begins with them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceTable {
    /// Grants of a lower version say nothing any more: fences up to here were folded together.
    pub floor: u64,
    /// The version of the last fence this table takes account of; the next ones come as events.
    pub last: u64,
    /// Each user who was kicked or has left, with the last such fence; ascending by version.
    pub fenced: Vec<Fenced>,
    /// The oldest entry that was kept when the table was made. The places of fences further back are given as the one
    /// before it.
    pub oldest: Seq,
    /// Whether the channel is private: a shard says who gets in.
    pub private: bool,
    /// `fenced` omits the fences up to this version, which the edge reported as held; 0 for a full table.
    #[serde(with = "encoding::Since::<3>")]
    pub base: u64,
}

impl Default for FenceTable {
    /// Of a group without fences, and a log that keeps everything.
    fn default() -> Self {
        Self {
            floor: 0,
            last: 0,
            fenced: Vec::new(),
            oldest: Seq(1),
            private: false,
            base: 0,
        }
    }
}

/// The last fence that ended a user's reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fenced {
    /// The user.
    pub number: UserNumber,
    /// The version of the fence.
    pub version: u64,
    /// Its place in the channel: after this entry and before the next.
    pub after: Seq,
}
