//! The records of the management plane.

use throng_protocol::cluster::{DeliverySettings, GroupKind};

use super::*;

/// User numbers `start..end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NumberRange {
    /// The first number.
    pub start: u64,
    /// The number after the last.
    pub end: u64,
}

/// Management: user numbers in stock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NumberStockRecord {
    /// Leased ranges with numbers left, in the order they are used up.
    pub ranges: Vec<NumberRange>,
    /// The number after all ranges ever added; a range must begin at it or after it.
    pub end: u64,
    /// Ranges ever added.
    pub added: u64,
}

/// Management: a user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserRecord {
    /// The user's number.
    pub number: UserNumber,
}

/// Management: a group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupRecord {
    /// The version at which it began: after all others of its name.
    pub since: u64,
    /// Who created it.
    pub creator: UserNumber,
    /// Grows with each change of the group, its members or its channels; from 1.
    pub version: u64,
    /// Members it has.
    pub members: u64,
    /// Channels it has.
    pub channels: u32,
    /// The version of its last fence; 0 for none. A shard that hears of the group later takes
    /// no grant from before it.
    pub fenced: u64,
    /// Channels that are private: while there is none, nobody can lose access to one.
    pub private: u32,
    /// The default channel, if it names one.
    pub default_channel: Option<ChannelId>,
    /// The epoch of new channels' logs: later than that of any deleted channel, whose name and places a new one may get.
    pub epoch: Epoch,
    /// Its own limits.
    #[serde(with = "encoding::GroupLimits")]
    pub limits: GroupLimits,
    /// Whether users become members by the app alone.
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
    /// Its kind.
    #[serde(with = "Since::<3>")]
    pub kind: GroupKind,
}

/// Management: a group of this name was deleted, and there is no other yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GoneGroupRecord {
    /// The version that its end made: the next one goes on from there.
    pub version: u64,
    /// With what logs of channels of the next one begin.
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
    /// The channel.
    #[serde(with = "encoding::ChannelInfo")]
    pub info: ChannelInfo,
    /// Whether members may not write to it any more.
    pub archived: bool,
    /// The version of the group that decided something of this last; 0 if none has.
    pub decided: u64,
    /// How long its entries are kept.
    #[serde(with = "encoding::Retention")]
    pub retention: Retention,
    /// Who gets in.
    pub access: ChannelAccess,
    /// The delivery settings that override the group's.
    #[serde(with = "Since::<3>")]
    pub delivery: DeliverySettings,
}

/// Who gets into a channel, apart from the members on its list, who are [`ListedRecord`]s.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ChannelAccess {
    /// The version of the group that made it private; 0 for a public channel.
    pub private: u64,
    /// The version of the group that changed last who gets in; 0 if none has.
    pub changed: u64,
    /// Roles on the list, in the order of their names.
    pub roles: Vec<AssignedRole>,
    /// User groups on the list, in the order of their names.
    pub user_groups: Vec<AssignedUserGroup>,
    /// When it was made private last, Unix milliseconds; 0 for one that was created so, and on the first level.
    #[serde(with = "Since::<2>")]
    pub closed_ms: u64,
    /// When it was made public again, Unix milliseconds; 0 for one that is private or never was, and on the first level.
    #[serde(with = "Since::<2>")]
    pub opened_ms: u64,
    /// The same from before it was made private last.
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
    Badge(Badge),
    /// The list of this channel names the member.
    Name(ChannelNumber),
}

/// A closed time interval in which the channel's or the member's side of a path held.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessSpan {
    /// The path.
    pub path: AccessPath,
    /// The start, Unix milliseconds.
    pub from_ms: u64,
    /// The end, Unix milliseconds.
    pub until_ms: u64,
}

/// Management: the roles, user groups and entries by name that a member has lost. Ends with the membership. Under user number 0: the
/// group's deleted roles and user groups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessHistoryRecord {
    /// At most [`ACCESS_SPANS_MAX`](crate::limits::ACCESS_SPANS_MAX), ordered by their ends.
    pub spans: Vec<AccessSpan>,
}

/// Management: channel numbers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelCounterRecord {
    /// The shard that issues them: this one.
    pub issuer: ShardId,
    /// The last counter issued.
    pub last: u64,
}

/// Management: what fences have taken from a user of a group. Outlives the membership, so that
/// leaving and coming back wipes nothing out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerRecord {
    /// The user's name when the last fence was made.
    pub name: UserId,
    /// The version of the last fence of any kind.
    pub fenced: u64,
    /// The version of the last kick; 0 for none.
    pub kicked: u64,
    /// The version that last changed `muted_until`; 0 for none.
    pub muted: u64,
    /// Until when the user may not send, Unix milliseconds; 0 for a user who is not muted.
    pub muted_until: u64,
}

/// Management: a role of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleRecord {
    /// What it lets do.
    #[serde(with = "encoding::Permissions")]
    pub permissions: Permissions,
    /// The version of the group that made it: a role that is made anew under its name is another one.
    pub since: u64,
    /// The version of the group that changed it last.
    pub version: u64,
}

/// A role that a member has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedRole {
    /// Its name.
    pub role: RoleId,
    /// Which one of that name.
    pub since: u64,
    /// The version of the group from which on the member has had it without a break; on an access list that which put it there, or on the
    /// first level that which made it.
    pub held: u64,
    /// When that was, by the leader's clock, Unix milliseconds; 0 on the first level.
    #[serde(with = "Since::<2>")]
    pub held_ms: u64,
}

/// Management: the roles of a member; absent for one who has none. Ends with the membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRolesRecord {
    /// The roles, in the order of their names.
    pub roles: Vec<AssignedRole>,
}

/// A user group that a member is in, or that is on an access list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedUserGroup {
    /// Its name.
    pub user_group: UserGroupId,
    /// Which one of that name.
    pub since: u64,
    /// The version of the group from which on the member has been in it without a break; on an access list that which
    /// put it there, or on the first level that which made it.
    pub held: u64,
    /// When that was, by the leader's clock, Unix milliseconds; 0 on the first level.
    #[serde(with = "Since::<2>")]
    pub held_ms: u64,
}

/// Management: a user group of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserGroupRecord {
    /// The version of the group that made it.
    pub since: u64,
    /// Members in it.
    pub members: u64,
    /// The version of the group that changed last who is in it.
    pub changed: u64,
}

/// Management: the user groups of a member; absent for one who is in none. Ends with the membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberUserGroupsRecord {
    /// The user groups, in the order of their names.
    pub user_groups: Vec<AssignedUserGroup>,
}

/// Management: a message shard that holds channels of a group, and so must hear of its fences.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupShardRecord {
    /// The version of the group that brought its first channel there.
    pub since: u64,
}

/// Management: a user is a member of a group, by the user; from the second level on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembershipRecord {
    /// The group's version when this membership began.
    pub since: u64,
    /// The leader's clock when it did, Unix milliseconds; 0 for one from before the second level.
    pub at_ms: u64,
}

/// Management: how many of the memberships from before the second level have their [`MembershipRecord`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MembershipsRecord {
    /// The key of the last member who was looked at; empty for none.
    pub through: Bytes,
    /// Whether there is none left to look at.
    pub done: bool,
}

/// Management: a user whom another has blocked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockedUserRecord {
    /// The blocked user's name.
    pub name: UserId,
}
