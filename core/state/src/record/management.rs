//! The records of the management plane.

use throng_protocol::cluster::audit::AuditEntry;
use throng_protocol::cluster::invitations::JoinPolicy;
use throng_protocol::cluster::{DeliverySettings, GroupKind};

use super::*;

/// User numbers `start..end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NumberRange {
    pub start: u64,
    pub end: u64,
}

/// Management: the leased user numbers that are not issued yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NumberPoolRecord {
    /// The ranges with free numbers, in the order of their use.
    pub ranges: Vec<NumberRange>,
    /// The end of the last range that was added. A new range must not start below it.
    pub end: u64,
    /// The number of ranges added so far, from which the next lease's request id is derived.
    pub added: u64,
}

/// Management: a user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserRecord {
    pub number: UserNumber,
}

/// Management: a group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupRecord {
    /// The version at which the group was created, which is above all versions of earlier groups of its name.
    pub since: u64,
    /// 0 for a direct chat.
    pub creator: UserNumber,
    /// Starts at `since`, and is incremented by changes of members, rights and channels. Some settings, such as `presence_visible`, change
    /// without a new version.
    pub version: u64,
    /// The number of members.
    pub members: u64,
    /// The number of channels.
    pub channels: u32,
    /// The version of the last fence or loss of permissions that applies to all the group's shards, or else of the deletion of an earlier
    /// group of this name; 0 for none. A shard that gets its first channel of the group takes it as its floor.
    pub fenced: u64,
    /// The number of private channels. While it is 0, losing a role or user group needs no access fence.
    pub private: u32,
    pub default_channel: Option<ChannelId>,
    /// The epoch of new logs. It is above that of every deleted channel, whose name and seqs a new channel may reuse.
    pub epoch: Epoch,
    /// The limits that the app has set for the group.
    #[serde(with = "encoding::GroupLimits")]
    pub limits: GroupLimits,
    /// Whether users cannot join without an invitation.
    pub closed: bool,
    /// Whether the creator has `list_members` without a role: only in groups created since that permission exists.
    #[serde(with = "Since::<3>")]
    pub creator_lists_members: bool,
    /// The interval between list updates, in seconds; 0 for the default.
    #[serde(with = "Since::<3>")]
    pub list_interval_s: u8,
    /// The delivery settings that its channels inherit.
    #[serde(with = "Since::<3>")]
    pub delivery: DeliverySettings,
    /// Whether its members may query each other's presence.
    #[serde(with = "Since::<3>")]
    pub presence_visible: bool,
    #[serde(with = "Since::<3>")]
    pub kind: GroupKind,
    /// The only reactions that members may add; `None` for all.
    #[serde(with = "Since::<4>")]
    pub allowed_reactions: Option<Vec<throng_protocol::model::ReactionName>>,
    /// Whether it accepts invitations although it is closed. Its managers may then open it.
    #[serde(with = "Since::<5>")]
    pub accepts_invitations: bool,
    /// The group's version when it was handed over to `creator`; 0 if it never was.
    #[serde(with = "Since::<5>")]
    pub creator_since: u64,
}

impl GroupRecord {
    pub(crate) fn join_policy(&self) -> JoinPolicy {
        match (self.closed, self.accepts_invitations) {
            _ if self.kind == GroupKind::Direct => JoinPolicy::Locked,
            (false, _) => JoinPolicy::Open,
            (true, true) => JoinPolicy::Invitation,
            (true, false) => JoinPolicy::Locked,
        }
    }

    pub(crate) fn set_join_policy(&mut self, policy: JoinPolicy) {
        self.closed = policy != JoinPolicy::Open;
        self.accepts_invitations = policy == JoinPolicy::Invitation;
    }
}

/// Management: the tombstone of a deleted group, until its name is reused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupTombstone {
    /// The version of the deletion. The next group of the name continues from it.
    pub version: u64,
    /// The initial epoch of the next group's logs.
    pub epoch: Epoch,
}

/// Management: a member of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRecord {
    /// The group's version when this membership began.
    pub since: u64,
    /// The member's name.
    pub name: UserId,
}

/// Management: a channel, by its name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelRecord {
    #[serde(with = "encoding::ChannelInfo")]
    pub info: ChannelInfo,
    /// Whether the channel is read-only for members.
    pub archived: bool,
    /// The group version of the last change of `archived` or `retention`; 0 for none.
    pub decided: u64,
    #[serde(with = "encoding::Retention")]
    pub retention: Retention,
    pub access: ChannelAccess,
    /// The delivery settings that override the group's.
    #[serde(with = "Since::<3>")]
    pub delivery: DeliverySettings,
}

/// A channel's privacy and access list, without the individually listed members, which are [`AclEntryRecord`]s.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ChannelAccess {
    /// The group version at which the channel became private; 0 for a public channel.
    pub private: u64,
    /// The group version of the last change of access; 0 for none.
    pub changed: u64,
    /// Roles on the list, in the order of their names.
    pub roles: Vec<AssignedRole>,
    /// User groups on the list, in the order of their names.
    pub user_groups: Vec<AssignedUserGroup>,
    /// When it last became private, Unix milliseconds; 0 if it was never changed to private, and at cluster version 1.
    #[serde(with = "Since::<2>")]
    pub closed_ms: u64,
    /// When it became public again, Unix milliseconds; 0 if it is private or never was, and at cluster version 1.
    #[serde(with = "Since::<2>")]
    pub opened_ms: u64,
    /// The value of `opened_ms` before the channel last became private.
    #[serde(with = "Since::<2>")]
    pub opened_before_ms: u64,
    /// When roles and user groups were on the list, and when the channel was public before that; ordered by their ends.
    #[serde(with = "Since::<3>")]
    pub ended: Vec<AccessSpan>,
}

/// A reason for which a member has access to a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessPath {
    /// The channel is public.
    Public,
    /// The member has this role or user group, and the channel's list names it.
    Badge(PrincipalId),
    /// The list of this channel names the member.
    Name(ChannelNumber),
}

/// A finished period in which one side of an [`AccessPath`] held: the channel allowed the path, or the member had it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessSpan {
    pub path: AccessPath,
    /// The start, Unix milliseconds.
    pub from_ms: u64,
    /// The end, Unix milliseconds.
    pub until_ms: u64,
}

/// Management: the roles, user groups and individual access list entries that a member has lost. It is deleted with the membership.
/// The record of user number 0 holds the group's deleted roles and user groups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessHistoryRecord {
    /// At most [`ACCESS_SPANS_MAX`](crate::limits::ACCESS_SPANS_MAX), ordered by their ends.
    pub spans: Vec<AccessSpan>,
}

/// Management: the allocator of channel numbers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelCounterRecord {
    /// This shard's id, which forms the high bits of its channel numbers.
    pub issuer: ShardId,
    /// The last counter issued.
    pub last: u64,
}

/// Management: the rights that fences have revoked from a user in a group. It outlives the membership, so rejoining does not end a mute.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerRecord {
    /// The user's name at the last change of this record.
    pub name: UserId,
    /// The version of the user's last fence, not counting removals from an access list; 0 for none.
    pub fenced: u64,
    /// The version of the last kick; 0 for none.
    pub kicked: u64,
    /// The version that last changed `muted_until`; 0 for none.
    pub muted: u64,
    /// The end of the user's mute, Unix milliseconds; 0 for none.
    pub muted_until: u64,
    /// The actor and reason of the mute; `None` without one, and below cluster version 5.
    #[serde(with = "Since::<5>")]
    pub muted_by: Option<Box<Attribution>>,
}

/// Management: a role of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleRecord {
    #[serde(with = "encoding::Permissions")]
    pub permissions: Permissions,
    /// The group version that created the role. It is the role's id (badge), so a recreated role of the same name is distinct.
    pub since: u64,
    /// The group version of its last change.
    pub version: u64,
}

/// A role that a member has, or that is on an access list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedRole {
    pub role: RoleId,
    /// The role's id: [`RoleRecord::since`].
    pub since: u64,
    /// The group version since which the member has held the role without interruption. On an access list, the version that added the
    /// role to the list or, at cluster version 1, the version that created the role.
    pub held: u64,
    /// The leader's clock at that version, Unix milliseconds; 0 at cluster version 1.
    #[serde(with = "Since::<2>")]
    pub held_ms: u64,
}

/// Management: a member's roles, possibly including deleted ones; absent if there are none. It is deleted with the membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRolesRecord {
    /// The roles, in the order of their names.
    pub roles: Vec<AssignedRole>,
}

/// A user group that a member is in, or that is on an access list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedUserGroup {
    pub user_group: UserGroupId,
    /// The user group's id: [`UserGroupRecord::since`].
    pub since: u64,
    /// As [`AssignedRole::held`].
    pub held: u64,
    /// The leader's clock at that version, Unix milliseconds; 0 at cluster version 1.
    #[serde(with = "Since::<2>")]
    pub held_ms: u64,
}

/// Management: a user group of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserGroupRecord {
    /// The group version that created it, which is also its id (badge).
    pub since: u64,
    /// The number of members.
    pub members: u64,
    /// The group version at which the app last added or removed a member; `since` at first.
    pub changed: u64,
}

/// Management: a member's user groups, possibly including deleted ones; absent if there are none. It is deleted with the membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberUserGroupsRecord {
    /// The user groups, in the order of their names.
    pub user_groups: Vec<AssignedUserGroup>,
}

/// Management: a message shard that holds or held channels of a group, and therefore receives its fences.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupShardRecord {
    /// The group version that created the group's first channel on that shard.
    pub since: u64,
}

/// Management: an entry of the index from users to their groups, from cluster version 2 on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembershipRecord {
    /// The group's version when this membership began.
    pub since: u64,
    /// The join time, Unix milliseconds; 0 for the first membership of a group's creator, for both users of a direct chat, and for
    /// memberships from before cluster version 2.
    pub at_ms: u64,
}

/// Management: the progress of backfilling [`MembershipRecord`]s for members from before cluster version 2.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MembershipsRecord {
    /// The key of the last member that was processed; empty at first.
    pub through: Bytes,
    /// Whether the backfill is complete.
    pub done: bool,
}

/// Management: a user whom another has blocked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockedUserRecord {
    /// The blocked user's name.
    pub name: UserId,
}

/// Management: a value that an app's importer has stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImporterRecord {
    pub value: String,
}

/// Management: an entry of an app's audit log, without the names of its users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    pub entry: AuditEntry,
}

/// Management: the name of a user in an audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditNameRecord {
    pub user: UserId,
}
