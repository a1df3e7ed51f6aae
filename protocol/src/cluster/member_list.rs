//! The member list as clients read it: queries, pages, and the cursor of its keyset pagination.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::model::ids::{ChannelId, ChannelNumber, GroupRef, RoleId, UserId, UserNumber};

/// The text of `not_supported`, from an edge whose core nodes are older or from a shard below cluster version 3.
pub const MEMBERS_UNSUPPORTED: &str =
    "member lists need cluster version 3; upgrade all nodes, then run `throng ctl upgrade finish`";

/// A query of a group's members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberQuery {
    /// One page, by ascending user number.
    Page {
        /// Restricts the list to the members with access to this channel.
        channel: Option<ChannelId>,
        /// The [`MemberPage::next`] of the previous page.
        cursor: Option<String>,
        /// The page size; 0 for the largest.
        limit: u32,
    },
    /// The members among these users, in the same order and without duplicates.
    Find(Vec<UserNumber>),
}

/// The response to a [`MemberQuery`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberPage {
    /// The members. A page may be short, even empty, although `next` is set.
    pub members: Vec<ListedMember>,
    /// The cursor of the next page; `None` on the last one.
    pub next: Option<String>,
    /// The number of members of the whole group.
    pub count: u64,
}

/// A member, without the moderation state that only back ends see.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedMember {
    pub user: UserId,
    pub number: UserNumber,
    /// The member's roles, sorted by name.
    pub roles: Vec<RoleId>,
}

/// Identifies the list that a cursor belongs to.
///
/// A cursor is the last user number of a page and a checksum over that number and this scope. The checksum detects mistakes and needs no
/// secret, because every page is authorized on its own.
#[derive(Debug, Clone, Copy)]
pub struct CursorScope<'a> {
    /// The group.
    pub of: GroupRef<'a>,
    /// The version at which the group was created, which distinguishes it from earlier groups of the same name.
    pub since: u64,
    /// The channel, if the list is restricted to one.
    pub channel: Option<ChannelNumber>,
}

impl CursorScope<'_> {
    /// The cursor of the page that begins after a user.
    pub fn encode(&self, after: UserNumber) -> String {
        let mut hash = Sha256::new();
        for name in [self.of.app.as_str(), self.of.group.as_str()] {
            hash.update(name);
            hash.update([0]);
        }
        hash.update(self.since.to_be_bytes());
        hash.update(after.0.to_be_bytes());
        if let Some(channel) = self.channel {
            hash.update(channel.0.to_be_bytes());
        }
        let [a, b, c, d, e, f, g, h, ..] = <[u8; 32]>::from(hash.finalize());
        let checksum = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
        format!("{:016x}{checksum:016x}", after.0)
    }

    /// The position of a cursor; `None` if it is malformed or belongs to another list.
    pub fn decode(&self, cursor: &str) -> Option<UserNumber> {
        let after = UserNumber(u64::from_str_radix(cursor.get(..16)?, 16).ok()?);
        (self.encode(after) == cursor).then_some(after)
    }
}
