//! Fences on the cluster wire. A fence marks the point in a group's history at which a user's right is
//! revoked. It takes no seq in a channel's log; it lies between two entries.

use serde::{Deserialize, Serialize};

use super::FenceKind;
use crate::cluster::encoding;
use crate::model::ids::{Seq, UserId, UserNumber};

/// A fence with its position in a channel's log, for operators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceAt {
    /// The fence lies between this entry and the next.
    pub after: Seq,
    /// The group version of the change that caused the fence.
    pub version: u64,
    /// The affected user; 0 for all members.
    pub number: UserNumber,
    /// The affected user's name; the app's name if all members are affected.
    pub user: UserId,
    #[serde(with = "encoding::FenceKind")]
    pub kind: FenceKind,
    /// When the change was proposed, Unix milliseconds.
    pub at_ms: u64,
}

/// A snapshot of a group's fences, with which a channel's feed starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceTable {
    /// Fences up to this group version have been compacted away, so grants of a lower version are stale.
    pub floor: u64,
    /// The version of the last fence that this table reflects; later fences arrive as feed events.
    pub last: u64,
    /// The last fence of each user who was kicked or has left, ascending by version.
    pub fenced: Vec<Fenced>,
    /// The oldest retained seq when the table was built. A fence among the removed entries is reported as lying just before this seq.
    pub oldest: Seq,
    /// Whether the channel is private, in which case its shard decides who has access.
    pub private: bool,
    /// `fenced` omits the fences up to this version, which the edge reported as held; 0 for a full table.
    #[serde(with = "encoding::Since::<3>")]
    pub base: u64,
}

impl Default for FenceTable {
    /// The table of a group without fences and a log from which nothing was removed.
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

/// The last fence that revoked a user's read access.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fenced {
    /// The user.
    pub number: UserNumber,
    /// The group version of the fence.
    pub version: u64,
    /// The fence lies between this entry of the channel and the next.
    pub after: Seq,
}
