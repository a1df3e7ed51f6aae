//! Changes that an app's back end makes to access lists and user groups.

use crate::model::ids::{ChannelId, ChannelNumber, RoleId, UserGroupId, UserId, UserNumber};

/// An idempotent administrative change of a group: to its access lists, user groups, channels or settings, or its deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessChange {
    /// Sets whether a channel is private, and replaces the roles and user groups on its access list.
    SetList {
        /// The channel's name.
        channel: ChannelId,
        /// Whether access is restricted to the access list.
        private: bool,
        /// The complete new set of roles.
        roles: Vec<RoleId>,
        /// The complete new set of user groups.
        user_groups: Vec<UserGroupId>,
    },
    /// Adds members to a channel's access list.
    LetIn {
        /// The channel's name.
        channel: ChannelId,
        /// The members to add; at most `MEMBERS_PAGE_MAX`.
        members: Vec<(UserId, UserNumber)>,
    },
    /// Removes a user from a channel's access list.
    PutOut {
        /// The channel's name.
        channel: ChannelId,
        /// The user to remove.
        user: UserId,
        /// The user's numeric id.
        number: UserNumber,
    },
    /// Creates a user group.
    PutUserGroup {
        /// The user group's name.
        user_group: UserGroupId,
    },
    /// Deletes a user group, even if it has members.
    RemoveUserGroup {
        /// The user group's name.
        user_group: UserGroupId,
    },
    /// Adds members to a user group.
    Fill {
        /// The user group's name.
        user_group: UserGroupId,
        /// The members to add; at most `MEMBERS_PAGE_MAX`.
        members: Vec<(UserId, UserNumber)>,
    },
    /// Removes a member from a user group.
    TakeOut {
        /// The user group's name.
        user_group: UserGroupId,
        /// The member to remove.
        user: UserId,
        /// The member's numeric id.
        number: UserNumber,
    },
    /// Deletes a channel and all its entries.
    DeleteChannel {
        /// The channel's name.
        channel: ChannelId,
        /// The channel's numeric id, so that a retry does not delete a newer channel of the same name.
        number: ChannelNumber,
    },
    /// Sets or clears the group's default channel.
    SetDefault {
        /// The new default channel; `None` clears it.
        channel: Option<ChannelId>,
    },
    /// Sets whether the group is closed.
    SetClosed {
        /// If true, users cannot join by themselves; only the app's back end adds members.
        closed: bool,
    },
    /// Deletes the group and all its content.
    DeleteGroup {
        /// The version at which the group was created, so that a retry does not delete a newer group of the same name.
        since: u64,
    },
}
