//! Grants: a member's permissions, as issued by the management shard.

use super::{GroupLimits, MemberBadge, Permissions};
use crate::model::ids::{AppId, GroupId, GroupRef, RoleId, UserGroupId, UserId, UserNumber};

/// Most roles of a member: a grant is made from all of them.
pub const MEMBER_ROLES_MAX: usize = 32;

/// What a user may do in a group, as management knew it at `version`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrantClaims {
    /// The app.
    pub app: AppId,
    /// The group.
    pub group: GroupId,
    /// The member.
    pub user: UserId,
    /// The member's number.
    pub number: UserNumber,
    /// The version of the group's management state the grant was made from.
    pub version: u64,
    /// Management version at which the user became a member.
    pub since: u64,
    /// When the grant was made, Unix milliseconds.
    pub issued_ms: u64,
    /// Entries with a time stamp before this are not taken of the user, Unix milliseconds; 0 for a
    /// user who is not muted.
    pub muted_until: u64,
    /// The version of the last fence that touched the user; 0 for none. A shard that has not heard
    /// of that fence yet must not go by this grant.
    pub fenced: u64,
    /// What the member may do.
    pub permissions: Permissions,
    /// The member's roles.
    pub roles: Vec<MemberBadge<RoleId>>,
    /// The member's user groups.
    pub user_groups: Vec<MemberBadge<UserGroupId>>,
    /// Limits of the group, where they are lower than the protocol's.
    pub limits: Option<GroupLimits>,
}

impl GrantClaims {
    /// The group that it is for.
    pub fn group_ref(&self) -> GroupRef<'_> {
        GroupRef {
            app: &self.app,
            group: &self.group,
        }
    }
}
