//! Changes that an app's back end makes to access lists and user groups.

use crate::model::ids::{ChannelId, ChannelNumber, RoleId, UserGroupId, UserId, UserNumber};

/// A change of who gets into channels. Each may be asked for again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessChange {
    /// Says whether a channel is private, and which roles and user groups are on its access list.
    SetList {
        /// The channel.
        channel: ChannelId,
        /// Whether only who is on the list gets in.
        private: bool,
        /// The roles, all of them.
        roles: Vec<RoleId>,
        /// The user groups, all of them.
        user_groups: Vec<UserGroupId>,
    },
    /// Puts members on the access list of a channel.
    LetIn {
        /// The channel.
        channel: ChannelId,
        /// The members, as many as fit into a page.
        members: Vec<(UserId, UserNumber)>,
    },
    /// Takes a user off the access list of a channel.
    PutOut {
        /// The channel.
        channel: ChannelId,
        /// The user.
        user: UserId,
        /// The user's number.
        number: UserNumber,
    },
    /// Makes a user group.
    PutUserGroup {
        /// Its name.
        user_group: UserGroupId,
    },
    /// Removes a user group, whoever is in it.
    RemoveUserGroup {
        /// Its name.
        user_group: UserGroupId,
    },
    /// Puts members into a user group.
    Fill {
        /// The user group.
        user_group: UserGroupId,
        /// The members, as many as fit into a page.
        members: Vec<(UserId, UserNumber)>,
    },
    /// Takes a member out of a user group.
    TakeOut {
        /// The user group.
        user_group: UserGroupId,
        /// The member.
        user: UserId,
        /// The member's number.
        number: UserNumber,
    },
    /// Deletes a channel with all that is in it.
    DeleteChannel {
        /// The channel.
        channel: ChannelId,
        /// Its number: another one that has the name since stays.
        number: ChannelNumber,
    },
    /// Names the default channel of the group, or none.
    SetDefault {
        /// The channel.
        channel: Option<ChannelId>,
    },
    /// Says whether users become members by the app alone, and not by joining.
    SetClosed {
        /// Whether they do.
        closed: bool,
    },
    /// Deletes the group with all that is in it.
    DeleteGroup {
        /// The version at which it began: another one that has the name since stays.
        since: u64,
    },
}
