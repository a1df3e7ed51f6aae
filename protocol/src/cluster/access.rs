//! Server API operations on the access lists and user groups of private channels, as sent between nodes.

use serde::{Deserialize, Serialize};

use super::{ListedChannel, MemberInfo};
use crate::model::ids::{ChannelId, RoleId, UserGroupId, UserNumber};

/// Most roles and user groups on the access list of a channel: a shard looks through them for every message.
pub const BADGES_MAX: usize = 100;

/// Most user groups of a group: one page lists them.
pub const USER_GROUPS_MAX: usize = 500;

/// Most user groups of a member: a grant names all of them.
pub const MEMBER_USER_GROUPS_MAX: usize = 50;

/// What a back end asks about access. Linearizable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessQuestion {
    /// The access list of a channel, apart from its members.
    List {
        /// The channel.
        channel: ChannelId,
    },
    /// Members on the access list of a channel, by ascending number.
    Listed {
        /// The channel.
        channel: ChannelId,
        /// The last number of the page before; 0 for the first page.
        after: UserNumber,
        /// Most members, at most [`MEMBERS_PAGE_MAX`](super::MEMBERS_PAGE_MAX).
        limit: u32,
    },
    /// The user groups of the group, in the order of their names.
    UserGroups,
    /// Members of a user group, by ascending number.
    UserGroup {
        /// The user group.
        user_group: UserGroupId,
        /// The last number of the page before; 0 for the first page.
        after: UserNumber,
        /// Most members, at most [`MEMBERS_PAGE_MAX`](super::MEMBERS_PAGE_MAX).
        limit: u32,
    },
    /// A channel, as lists show it.
    Channel {
        /// The channel.
        channel: ChannelId,
    },
}

/// The answer to an [`AccessQuestion`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessAnswer {
    /// To `List`.
    List(AccessList),
    /// To `Listed` and `UserGroup`.
    Members {
        /// Those of the page who are members still.
        members: Vec<MemberInfo>,
        /// `after` of the next page, if there may be one.
        next: Option<UserNumber>,
    },
    /// To `UserGroups`.
    UserGroups(Vec<UserGroupInfo>),
    /// To `Channel`.
    Channel(ListedChannel),
}

/// The access list of a channel, apart from its members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessList {
    /// Whether only who is on the list gets in.
    pub private: bool,
    /// Roles on it, in the order of their names.
    pub roles: Vec<RoleId>,
    /// User groups on it, in the order of their names.
    pub user_groups: Vec<UserGroupId>,
}

/// A user group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserGroupInfo {
    /// Its name.
    pub user_group: UserGroupId,
    /// How many members it has.
    pub members: u64,
}
