//! The commands of management shards.

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{DeliverySettings, HeadingUpdate, UserProfileUpdate};
use throng_protocol::encoding::{self, Since};
use throng_protocol::fair::Priority::Moderation;
use throng_protocol::ids::{AppId, ChannelId, GroupId, RoleId, ShardId, UserId, UserNumber};
use throng_protocol::model::{AccessChange, GroupLimits, Level, Permissions, Retention};

use super::spec::{Events, Spec};
use super::{CappedChange, CappedCommand, PushCommand, SetNotifyDefault};
#[cfg(doc)]
use crate::Reply;

/// A command to a management shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ManagementCommand {
    /// Gives a user a number, once. Answer: [`Reply::User`], or [`Reply::NumbersExhausted`] when a range must be
    /// leased first.
    RegisterUser {
        /// The app.
        app: AppId,
        /// The user.
        user: UserId,
    },
    /// Adds a range leased from meta to this shard's stock. A range that does not lie after all
    /// earlier ones is ignored, so that no number is issued twice. Answer: `Done`.
    AddNumberRange {
        /// The first number.
        start: u64,
        /// The number after the last.
        end: u64,
    },
    /// Creates a group; its creator is the first member. Answer: [`Reply::Group`].
    CreateGroup {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The creator.
        user: UserId,
        /// The creator's number.
        number: UserNumber,
    },
    /// Creates a channel; a member who asks for one that exists gets it. Answer: [`Reply::Channel`].
    CreateChannel {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelId,
        /// Who asks, a member; `None` for the app itself.
        by: Option<UserNumber>,
        /// The management shard this command is for; part of the channel's number.
        issuer: ShardId,
        /// The message shard that will hold the channel's log.
        target: ShardId,
        /// Whether a new one is private, with nobody on its access list.
        private: bool,
        /// Limits as the leader is configured, for a group that has none of its own.
        #[serde(with = "encoding::GroupLimits")]
        configured: GroupLimits,
    },
    /// Makes a user a member. Answer: [`Reply::Membership`].
    Join {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The user.
        user: UserId,
        /// The user's number.
        number: UserNumber,
        /// The leader's clock when it proposed this, Unix milliseconds; 0 on the first level.
        #[serde(with = "Since::<2>")]
        proposed_ms: u64,
    },
    /// Ends a membership, with a fence. Answer: [`Reply::Membership`].
    Leave {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The user's number.
        number: UserNumber,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// A target shard has committed outbox records. Answer: [`Reply::OutboxAcked`].
    OutboxAcked {
        /// The shard that has them.
        target: ShardId,
        /// The last one it has.
        through: u64,
    },
    /// Ends a membership against the member's will. Answer: [`Reply::Fenced`].
    Kick {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// Who is kicked.
        user: UserId,
        /// That user's number.
        number: UserNumber,
        /// Who asks; `None` for the app itself.
        by: Option<UserNumber>,
        /// The version at which the membership began that is to end; `None` for whichever there is.
        since: Option<u64>,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Takes the right to send away, or gives it back. Answer: [`Reply::Fenced`].
    Mute {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// Who is muted.
        user: UserId,
        /// That user's number.
        number: UserNumber,
        /// Until when, Unix milliseconds; 0 gives the right back.
        until_ms: u64,
        /// Who asks; `None` for the app itself.
        by: Option<UserNumber>,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Makes many users members. Answer: [`Reply::Joined`].
    JoinAll {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The users with their numbers.
        members: Vec<(UserId, UserNumber)>,
        /// The leader's clock when it proposed this, Unix milliseconds; 0 on the first level.
        #[serde(with = "Since::<2>")]
        proposed_ms: u64,
    },
    /// Ends writing to a channel by members, or lets it go on. Answer: [`Reply::Fenced`].
    ArchiveChannel {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The channel.
        channel: ChannelId,
        /// Whether it is to be archived.
        archived: bool,
        /// The member who asks, with the permission `manage`; `None` for the app itself.
        by: Option<UserNumber>,
    },
    /// Changes the roles of a group. Answer: [`Reply::Fenced`].
    Roles {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// What changes.
        change: RoleChange,
    },
    /// Says how long the entries of a channel are kept. Answer: [`Reply::Fenced`].
    SetRetention(SetRetention),
    /// Changes who gets into channels of a group. Answer: [`Reply::Fenced`].
    Access {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// What changes.
        #[serde(with = "encoding::AccessChange")]
        change: AccessChange,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
        /// The member who asks, with the permission `manage`; `None` for the app itself.
        by: Option<UserNumber>,
    },
    /// Removes some of what was deleted before. Answer: [`Reply::Purged`].
    Purge,
    /// Sets all limits of a group. Answer: [`Reply::Fenced`].
    SetLimits {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The limits.
        #[serde(with = "encoding::GroupLimits")]
        limits: GroupLimits,
    },
    /// Updates a user's profile. Answer: [`Reply::Profile`].
    SetProfile(SetProfile),
    /// Updates the title and topic of a group or a channel. Answer: [`Reply::Profile`].
    SetHeading(SetHeading),
    /// Sets or removes the default notification level of a group or a channel. Answer: `Done`.
    SetNotifyDefault(SetNotifyDefault),
    /// Changes the progress of push, or a group's push policy. Answer: [`Reply::Push`].
    Push(PushCommand),
    /// Sets the interval between a group's list updates. Answer: [`Reply::Fenced`].
    SetListInterval {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// The interval.
        seconds: u8,
    },
    /// Replaces the delivery settings of a group or a channel. Answer: `Done`.
    SetDelivery(SetDelivery),
    /// Sets whether a group's members may query each other's presence. Answer: `Done`.
    SetPresence {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// Whether they may.
        visible: bool,
    },
    /// `RegisterUser` for many users: all get a number, or none. Answer: [`Reply::Users`].
    RegisterUsers {
        /// The app.
        app: AppId,
        /// The users, at most [`MEMBERS_PAGE_MAX`](throng_protocol::cluster::MEMBERS_PAGE_MAX).
        users: Vec<UserId>,
    },
    /// Kicks many members, all or none. Answer: [`Reply::Removed`].
    Remove(RemoveMembers),
    /// Changes a cap, a direct chat or a block.
    Capped(CappedCommand),
}

impl ManagementCommand {
    pub(crate) fn spec(&self) -> Spec<'_> {
        let derived = |since, app, group| Spec::group(since, app, group).events(Events::Derived);
        let setting =
            |since, app, group, channel| Spec::group(since, app, group).events(Events::Changed(channel));
        let (first, third) = (Level::FIRST, Level::THIRD);
        match self {
            Self::AddNumberRange { .. } | Self::OutboxAcked { .. } | Self::Purge => Spec::internal(first),
            Self::RegisterUser { app, .. } => Spec::app(first, app),
            Self::RegisterUsers { app, .. } => Spec::app(third, app),
            Self::CreateGroup { app, group, .. } => derived(first, app, group),
            Self::CreateChannel { app, group, .. } => derived(first, app, group),
            Self::Join { app, group, .. } => derived(first, app, group).roster(),
            Self::JoinAll { app, group, .. } => derived(first, app, group).roster(),
            Self::Access { app, group, .. } => derived(first, app, group).roster(),
            Self::Leave { app, group, .. } => derived(first, app, group).priority(Moderation),
            Self::Kick { app, group, .. } => derived(first, app, group).priority(Moderation),
            Self::Mute { app, group, .. } => derived(first, app, group).priority(Moderation),
            Self::Remove(remove) => derived(third, &remove.app, &remove.group).priority(Moderation),
            Self::Roles { app, group, change } => match change {
                RoleChange::Put { .. } | RoleChange::Remove { .. } => {
                    setting(first, app, group, None).roster()
                }
                RoleChange::Assign { .. } => derived(first, app, group).roster(),
            },
            Self::ArchiveChannel {
                app, group, channel, ..
            } => setting(first, app, group, Some(channel)),
            Self::SetRetention(set) => setting(first, &set.app, &set.group, Some(&set.channel)),
            Self::SetLimits { app, group, .. } => setting(first, app, group, None),
            Self::SetListInterval { app, group, .. } => setting(third, app, group, None),
            Self::SetPresence { app, group, .. } => setting(third, app, group, None),
            Self::SetDelivery(set) => setting(third, &set.app, &set.group, set.channel.as_ref()),
            Self::SetHeading(set) => setting(third, &set.app, &set.group, set.channel.as_ref()).roster(),
            Self::SetNotifyDefault(set) => {
                setting(third, &set.app, &set.group, set.channel.as_ref()).roster()
            }
            Self::SetProfile(set) => Spec::app(third, &set.app),
            Self::Push(PushCommand::Claim | PushCommand::Save(_)) => Spec::internal(third),
            Self::Push(PushCommand::SetPolicy { app, group, .. }) => Spec::group(third, app, group),
            Self::Capped(CappedCommand { app, group, change }) => match change {
                CappedChange::Create { .. } | CappedChange::OpenDirect { .. } => derived(third, app, group),
                CappedChange::SetCap(_) => setting(third, app, group, None),
                CappedChange::SetBlock { .. } => Spec::group(third, app, group),
            },
        }
    }
}

/// A bulk removal by the app. Users who are not members are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveMembers {
    /// The app.
    pub app: AppId,
    /// The group.
    pub group: GroupId,
    /// At most [`MEMBERS_PAGE_MAX`](throng_protocol::cluster::MEMBERS_PAGE_MAX) users, with their numbers.
    pub members: Vec<(UserId, UserNumber)>,
    /// Only members who joined after this time, Unix milliseconds.
    pub joined_after_ms: Option<u64>,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
}

/// New delivery settings of a group or a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetDelivery {
    /// The app.
    pub app: AppId,
    /// The group.
    pub group: GroupId,
    /// The channel; `None` for the group.
    pub channel: Option<ChannelId>,
    /// The settings.
    pub settings: DeliverySettings,
}

/// An update of a user's profile, on the shard of the user's directory entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetProfile {
    /// The app.
    pub app: AppId,
    /// The user.
    pub user: UserId,
    /// The user's number; the directory must still have it under that name.
    pub number: UserNumber,
    /// The update.
    pub update: UserProfileUpdate,
}

/// An update of the title and topic of a group or a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetHeading {
    /// The app.
    pub app: AppId,
    /// The group.
    pub group: GroupId,
    /// The channel; `None` for the group.
    pub channel: Option<ChannelId>,
    /// The member who writes, with the permission `manage`; `None` for the app itself.
    pub by: Option<UserNumber>,
    /// The update.
    pub update: HeadingUpdate,
}

/// How long the entries of a channel are to be kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetRetention {
    /// The app.
    pub app: AppId,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// How long.
    #[serde(with = "encoding::Retention")]
    pub retention: Retention,
    /// The member who asks, with the permission `manage`; `None` for the app itself.
    pub by: Option<UserNumber>,
}

/// A change of the roles of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoleChange {
    /// Makes a role, or gives it other permissions.
    Put {
        /// The role.
        role: RoleId,
        /// What it lets do.
        #[serde(with = "encoding::Permissions")]
        permissions: Permissions,
    },
    /// Removes a role.
    Remove {
        /// The role.
        role: RoleId,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Gives a member these roles and no others.
    Assign {
        /// The member.
        user: UserId,
        /// The member's number.
        number: UserNumber,
        /// The roles.
        roles: Vec<RoleId>,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
}
