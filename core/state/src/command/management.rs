//! The commands of management shards.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::audit::AuditEntry;
use throng_protocol::cluster::import::ImportRecord;
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::{DeliverySettings, DisplayInfoUpdate, UserProfileUpdate};
use throng_protocol::encoding::{self, Since};
use throng_protocol::fair::Priority::Moderation;
use throng_protocol::ids::{AppId, ChannelId, GroupId, RoleId, ShardId, UserId, UserNumber};
use throng_protocol::model::{
    AccessChange, ClusterVersion, GroupLimits, Permissions, ReactionName, Retention,
};

use super::spec::{Events, Spec};
use super::{CappedChange, CappedCommand, PushCommand, SetNotifyDefault};
use crate::record::NameBackfillRecord;
#[cfg(doc)]
use crate::reply::Reply;

/// A command to a management shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ManagementCommand {
    /// Assigns a number to a user, or returns the existing one. Reply: [`Reply::User`], or [`Reply::NumbersExhausted`] if a range must be
    /// leased first.
    RegisterUser { app: AppId, user: UserId },
    /// Adds a range leased from the meta shard to this shard's free user numbers. A range that was added before is ignored, so that no
    /// number is issued twice. Reply: `Done`.
    AddNumberRange {
        /// Inclusive.
        start: u64,
        /// Exclusive.
        end: u64,
    },
    /// Creates a group; its creator is the first member. Reply: [`Reply::Group`].
    CreateGroup {
        app: AppId,
        group: GroupId,
        /// The creator.
        user: UserId,
        /// The creator's number.
        number: UserNumber,
    },
    /// Creates a channel, or returns the existing one. An existing one is refused if the member has no access to it, or if it is public
    /// and the back end requests a private one. Reply: [`Reply::Channel`].
    CreateChannel {
        app: AppId,
        group: GroupId,
        channel: ChannelId,
        /// The requesting member; `None` for the app's back end.
        by: Option<UserNumber>,
        /// The management shard that applies this command. Its id becomes part of the channel number.
        issuer: ShardId,
        /// The message shard that will hold the channel's log.
        target: ShardId,
        /// Whether to create the channel as private, with an empty access list.
        private: bool,
        /// The leader's configured limits, which apply where the group sets none.
        #[serde(with = "encoding::GroupLimits")]
        configured: GroupLimits,
    },
    /// Adds a user to a group. Reply: [`Reply::Membership`].
    Join {
        app: AppId,
        group: GroupId,
        user: UserId,
        number: UserNumber,
        /// The leader's clock when it proposed this, Unix milliseconds; 0 at cluster version 1.
        #[serde(with = "Since::<2>")]
        proposed_ms: u64,
    },
    /// Ends a membership, with a fence. Reply: [`Reply::Membership`].
    Leave {
        app: AppId,
        group: GroupId,
        number: UserNumber,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Deletes outbox records that their target shard has committed. Reply: [`Reply::OutboxAcked`].
    OutboxAcked {
        target: ShardId,
        /// The number of the last record that the target has committed.
        through: u64,
    },
    /// Removes a member from a group, with a fence. Reply: [`Reply::Fenced`].
    Kick {
        app: AppId,
        group: GroupId,
        /// The member to kick.
        user: UserId,
        /// That user's number.
        number: UserNumber,
        /// The requesting member; `None` for the app's back end.
        by: Option<UserNumber>,
        /// The group version at which the membership to end began; `None` for the current membership.
        since: Option<u64>,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
        #[serde(with = "Since::<5>")]
        note: Note,
    },
    /// Mutes or unmutes a member. Reply: [`Reply::Fenced`].
    Mute {
        app: AppId,
        group: GroupId,
        /// The member to mute.
        user: UserId,
        /// That user's number.
        number: UserNumber,
        /// The end of the mute, Unix milliseconds; 0 unmutes.
        until_ms: u64,
        /// The requesting member; `None` for the app's back end.
        by: Option<UserNumber>,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
        #[serde(with = "Since::<5>")]
        note: Note,
    },
    /// Adds many users to a group. Reply: [`Reply::Joined`].
    JoinAll {
        app: AppId,
        group: GroupId,
        /// The users with their numbers.
        members: Vec<(UserId, UserNumber)>,
        /// The leader's clock when it proposed this, Unix milliseconds; 0 at cluster version 1.
        #[serde(with = "Since::<2>")]
        proposed_ms: u64,
    },
    /// Makes a channel read-only for members, or writable again. Reply: [`Reply::Fenced`].
    ArchiveChannel {
        app: AppId,
        group: GroupId,
        channel: ChannelId,
        archived: bool,
        /// The requesting member, who needs the permission `manage`; `None` for the app's back end.
        by: Option<UserNumber>,
    },
    /// Changes the roles of a group. Reply: [`Reply::Fenced`].
    Roles {
        app: AppId,
        group: GroupId,
        change: RoleChange,
    },
    /// Sets a channel's retention policy. Reply: [`Reply::Fenced`].
    SetRetention(SetRetention),
    /// Changes access lists, user groups or join rules, or deletes a channel or the group. Reply: [`Reply::Fenced`].
    Access {
        app: AppId,
        group: GroupId,
        #[serde(with = "encoding::AccessChange")]
        change: AccessChange,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
        /// The requesting member, who needs the permission `manage`; `None` for the app's back end.
        by: Option<UserNumber>,
    },
    /// Purges the next batch of deleted records, or else backfills the membership index. Reply: [`Reply::Purged`].
    Purge,
    /// Sets all limits of a group. Reply: [`Reply::Fenced`].
    SetLimits {
        app: AppId,
        group: GroupId,
        #[serde(with = "encoding::GroupLimits")]
        limits: GroupLimits,
    },
    /// Updates a user's profile. Reply: [`Reply::Profile`].
    SetProfile(SetProfile),
    /// Updates the title and topic of a group or a channel. Reply: [`Reply::Profile`].
    SetHeading(SetDisplayInfo),
    /// Sets or removes the default notification level of a group or a channel. Reply: `Done`.
    SetNotifyDefault(SetNotifyDefault),
    /// Changes the progress of the push worker, or a group's push policy. Reply: [`Reply::Push`].
    Push(PushCommand),
    /// Sets the interval between a group's list updates. Reply: [`Reply::Fenced`].
    SetListInterval { app: AppId, group: GroupId, seconds: u8 },
    /// Replaces the delivery settings of a group or a channel. Reply: `Done`.
    SetDelivery(SetDelivery),
    /// Sets whether a group's members may query each other's presence. Reply: `Done`.
    SetPresence {
        app: AppId,
        group: GroupId,
        visible: bool,
    },
    /// `RegisterUser` for many users: all get a number, or none. Reply: [`Reply::Users`].
    RegisterUsers {
        app: AppId,
        /// The users, at most [`MEMBERS_PAGE_MAX`](throng_protocol::cluster::MEMBERS_PAGE_MAX).
        users: Vec<UserId>,
        /// The term of each user's name, in the same order. It may be empty if all names are ASCII.
        #[serde(with = "Since::<5>")]
        terms: Vec<String>,
    },
    /// Kicks many members, all or none. Reply: [`Reply::Removed`].
    Remove(RemoveMembers),
    /// Changes a cap, a direct chat or a block.
    Capped(CappedCommand),
    /// Bans or unbans users, or removes expired bans.
    #[doc(hidden)]
    Bans(super::BanCommand),
    /// Sets the only reactions that a group allows, or with `None` allows all. Reply: [`Reply::Fenced`].
    #[doc(hidden)]
    SetReactions {
        app: AppId,
        group: GroupId,
        allowed: Option<Vec<ReactionName>>,
    },
    /// Reply: `Done`.
    #[doc(hidden)]
    AnnounceSuspension(Box<super::AnnounceSuspension>),
    /// Changes a join policy, a creator or an invitation, or uses one.
    #[doc(hidden)]
    Joins(Box<super::JoinCommand>),
    /// A step of the backfill of the index of names. Reply: [`Reply::Purged`].
    #[doc(hidden)]
    IndexNames(Box<IndexNames>),
    /// Writes and removes records of an app's importer. Reply: `Done`.
    #[doc(hidden)]
    WriteImportRecords { app: AppId, records: Vec<ImportRecord> },
    /// Adds or replaces an entry of an app's audit log, and deletes some that have expired. Reply: `Done`.
    #[doc(hidden)]
    WriteAudit {
        app: AppId,
        entry: Box<AuditEntry>,
        now_ms: u64,
    },
}

impl ManagementCommand {
    pub(crate) fn spec(&self) -> Spec<'_> {
        let derived = |since, app, group| Spec::group(since, app, group).events(Events::Derived);
        let setting =
            |since, app, group, channel| Spec::group(since, app, group).events(Events::Changed(channel));
        let first = ClusterVersion::V1;
        let v3 = ClusterVersion::V3;
        match self {
            Self::AddNumberRange { .. } | Self::OutboxAcked { .. } | Self::Purge => Spec::internal(first),
            Self::RegisterUser { app, .. } => Spec::app(first, app),
            Self::RegisterUsers { app, .. } => Spec::app(v3, app),
            Self::CreateGroup { app, group, .. } => derived(first, app, group),
            Self::CreateChannel { app, group, .. } => derived(first, app, group),
            Self::Join { app, group, .. } => derived(first, app, group).roster(),
            Self::JoinAll { app, group, .. } => derived(first, app, group).roster(),
            Self::Access { app, group, .. } => derived(first, app, group).roster(),
            Self::Leave { app, group, .. } => derived(first, app, group).priority(Moderation),
            Self::Kick { app, group, .. } => derived(first, app, group).priority(Moderation),
            Self::Mute { app, group, .. } => derived(first, app, group).priority(Moderation),
            Self::Remove(remove) => derived(v3, &remove.app, &remove.group).priority(Moderation),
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
            Self::SetReactions { app, group, .. } => setting(ClusterVersion::V4, app, group, None),
            Self::SetListInterval { app, group, .. } => setting(v3, app, group, None),
            Self::SetPresence { app, group, .. } => setting(v3, app, group, None),
            Self::SetDelivery(set) => setting(v3, &set.app, &set.group, set.channel.as_ref()),
            Self::SetHeading(set) => setting(v3, &set.app, &set.group, set.channel.as_ref()).roster(),
            Self::SetNotifyDefault(set) => setting(v3, &set.app, &set.group, set.channel.as_ref()).roster(),
            Self::SetProfile(set) => Spec::app(v3, &set.app),
            Self::Push(PushCommand::Claim | PushCommand::Save(_)) => Spec::internal(v3),
            Self::Push(PushCommand::SetPolicy { app, group, .. }) => Spec::group(v3, app, group),
            Self::Bans(command) => command.spec(),
            Self::AnnounceSuspension(_) | Self::IndexNames(_) => Spec::internal(ClusterVersion::V5),
            Self::Joins(command) => command.spec(),
            Self::WriteImportRecords { app, .. } => Spec::app(ClusterVersion::V5, app),
            Self::WriteAudit { app, .. } => Spec::app(ClusterVersion::V5, app).priority(Moderation),
            Self::Capped(CappedCommand { app, group, change }) => match change {
                CappedChange::Create { .. } | CappedChange::OpenDirect { .. } => derived(v3, app, group),
                CappedChange::SetCap(_) => setting(v3, app, group, None),
                CappedChange::SetBlock { .. } => Spec::group(v3, app, group),
            },
        }
    }
}

/// A bulk removal by the app. Users who are not members are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveMembers {
    pub app: AppId,
    pub group: GroupId,
    /// At most [`MEMBERS_PAGE_MAX`](throng_protocol::cluster::MEMBERS_PAGE_MAX) users, with their numbers.
    pub members: Vec<(UserId, UserNumber)>,
    /// Only members who joined after this time, Unix milliseconds.
    pub joined_after_ms: Option<u64>,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
    #[serde(with = "Since::<5>")]
    pub note: Note,
}

/// New delivery settings of a group or a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetDelivery {
    pub app: AppId,
    pub group: GroupId,
    /// The channel; `None` for the group.
    pub channel: Option<ChannelId>,
    pub settings: DeliverySettings,
}

/// An update of a user's profile, on the shard of the user's directory entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetProfile {
    pub app: AppId,
    pub user: UserId,
    /// The user's number; the directory must still have it under that name.
    pub number: UserNumber,
    pub update: UserProfileUpdate,
    /// With a display name in `update`: its terms, and that of a user name that is not ASCII.
    #[serde(with = "Since::<5>")]
    pub terms: Option<Vec<String>>,
}

/// The terms of the users that follow the backfill's position.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexNames {
    /// The position at which the leader has read them.
    pub from: NameBackfillRecord,
    /// The key of the last user that it has examined; `None` at the end of the directory.
    pub through: Option<Bytes>,
    /// Those who need index entries.
    pub users: Vec<NamedUser>,
}

/// A user of an [`IndexNames`].
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedUser {
    pub app: AppId,
    pub user: UserId,
    pub number: UserNumber,
    /// The display name from which the terms were computed.
    pub display_name: String,
    /// As in [`SetProfile`].
    pub terms: Vec<String>,
}

/// An update of the title and topic of a group or a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetDisplayInfo {
    pub app: AppId,
    pub group: GroupId,
    /// The channel; `None` for the group.
    pub channel: Option<ChannelId>,
    /// The requesting member, who needs the permission `manage`; `None` for the app's back end.
    pub by: Option<UserNumber>,
    pub update: DisplayInfoUpdate,
}

/// A new retention policy for a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetRetention {
    pub app: AppId,
    pub group: GroupId,
    pub channel: ChannelId,
    #[serde(with = "encoding::Retention")]
    pub retention: Retention,
    /// The requesting member, who needs the permission `manage`; `None` for the app's back end.
    pub by: Option<UserNumber>,
}

/// A change of the roles of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoleChange {
    /// Creates a role, or replaces its permissions.
    Put {
        role: RoleId,
        #[serde(with = "encoding::Permissions")]
        permissions: Permissions,
    },
    /// Deletes a role.
    Remove {
        role: RoleId,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Replaces a member's roles.
    Assign {
        /// The member.
        user: UserId,
        /// The member's number.
        number: UserNumber,
        roles: Vec<RoleId>,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
}
