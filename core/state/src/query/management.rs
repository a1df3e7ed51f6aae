//! Queries of a management shard.

use bytes::Bytes;
use throng_protocol::cluster::{GroupInfo, ListedChannel, MemberInfo, ROLES_MAX, RoleInfo};
use throng_protocol::ids::{
    AppId, ChannelId, GroupId, GroupRef, RoleId, ShardId, UserGroupId, UserId, UserNumber,
};
use throng_protocol::model::{
    CHANNELS_PER_GROUP_MAX, GroupLimits, MemberPrincipal, Permissions, ReactionName,
};

use crate::error::ApplyError;
use crate::keys;
use crate::management::{access, membership, role};
use crate::outbox::query::group_targets;
use crate::record::{
    ChannelRecord, GroupRecord, LedgerRecord, MemberRecord, NumberPoolRecord, Record, RoleRecord, corrupt,
    key_part, read, scan_records, scan_values,
};
use crate::view::View;

/// A user's status in a group, from which grants are built.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberStatus {
    /// There is no such group.
    GroupUnknown,
    /// The user is not a member.
    NotMember {
        /// The group's version.
        version: u64,
    },
    /// The user is a member.
    Member {
        /// The group's version.
        version: u64,
        /// The version at which this membership began.
        since: u64,
        /// The member's name.
        name: UserId,
        /// The version of the last fence in the user's ledger, which omits removals from a channel's access list; 0 for none.
        fenced: u64,
        /// The end of the user's mute, Unix milliseconds; 0 for none.
        muted_until: u64,
        /// The member's effective permissions.
        permissions: Permissions,
        roles: Vec<MemberPrincipal<RoleId>>,
        user_groups: Vec<MemberPrincipal<UserGroupId>>,
        /// The group's own limits.
        limits: GroupLimits,
        /// The only reactions that the group allows; `None` if it allows all.
        allowed_reactions: Option<Vec<ReactionName>>,
    },
}

/// A user's status in a group.
pub fn member_status(
    view: &dyn View,
    app: &AppId,
    group: &GroupId,
    number: UserNumber,
) -> Result<MemberStatus, ApplyError> {
    let Some(record) = read::<GroupRecord>(view, &keys::group(app, group))? else {
        return Ok(MemberStatus::GroupUnknown);
    };
    let version = record.version;
    let Some(MemberRecord { since, name }) = read(view, &keys::member(app, group, number))? else {
        return Ok(MemberStatus::NotMember { version });
    };
    let ledger = read::<LedgerRecord>(view, &keys::ledger(app, group, number))?;
    let (fenced, muted_until) = ledger.map_or((0, 0), |ledger| (ledger.fenced, ledger.muted_until));
    Ok(MemberStatus::Member {
        version,
        since,
        name,
        fenced,
        muted_until,
        permissions: role::permissions(view, app, group, &record, number)?,
        roles: access::roles(view, GroupRef { app, group }, number)?,
        user_groups: access::user_groups(view, GroupRef { app, group }, number)?,
        limits: record.limits,
        allowed_reactions: record.allowed_reactions,
    })
}

/// A group's properties; `None` if it does not exist.
pub fn group_info(view: &dyn View, app: &AppId, group: &GroupId) -> Result<Option<GroupInfo>, ApplyError> {
    let Some(record) = read::<GroupRecord>(view, &keys::group(app, group))? else {
        return Ok(None);
    };
    let creator = match role::is_creator(view, app, group, &record, record.creator)? {
        true => read::<MemberRecord>(view, &keys::member(app, group, record.creator))?,
        false => None,
    };
    Ok(Some(GroupInfo {
        since: record.since,
        version: record.version,
        creator: creator.map(|member| member.name),
        members: record.members,
        channels: record.channels,
        default_channel: record.default_channel,
        limits: record.limits,
        allowed_reactions: record.allowed_reactions,
        closed: record.closed,
        accepts_invitations: record.accepts_invitations,
        list_interval_s: record.list_interval_s,
        presence_visible: record.presence_visible,
        kind: record.kind,
    }))
}

/// At most `limit` groups of an app on this shard with a name above `after`, in the order of their names.
pub fn groups(
    view: &dyn View,
    app: &AppId,
    after: Option<&GroupId>,
    limit: usize,
) -> Result<Vec<GroupId>, ApplyError> {
    let (from, to) = keys::groups_after(app, after);
    let name = |(key, _): &(Bytes, Bytes)| {
        let name = keys::group_name(key).and_then(|name| GroupId::new(name).ok());
        name.ok_or_else(|| corrupt(key, "the key has no valid group".to_owned()))
    };
    view.scan(&from, &to, limit)?.iter().map(name).collect()
}

/// A group's version and message shards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupShards {
    /// The version of its management state.
    pub version: u64,
    /// The message shards that hold or held its channels, ascending.
    pub shards: Vec<ShardId>,
}

/// A group's version and message shards; `None` if it does not exist.
pub fn group_shards(
    view: &dyn View,
    app: &AppId,
    group: &GroupId,
) -> Result<Option<GroupShards>, ApplyError> {
    let Some(GroupRecord { version, .. }) = read(view, &keys::group(app, group))? else {
        return Ok(None);
    };
    let shards = group_targets(view, app, group)?;
    Ok(Some(GroupShards { version, shards }))
}

/// At most `limit` members of a group with a number above `after`, ascending.
pub fn members(
    view: &dyn View,
    app: &AppId,
    group: &GroupId,
    after: UserNumber,
    limit: usize,
) -> Result<Vec<MemberInfo>, ApplyError> {
    let (from, to) = keys::members_after(app, group, after);
    let member = |(key, value): (Bytes, Bytes)| {
        let record = MemberRecord::decode(&key, &value)?;
        let number =
            keys::member_number(&key).ok_or_else(|| corrupt(&key, "the key is truncated".to_owned()))?;
        member_info(view, app, group, number, record)
    };
    view.scan(&from, &to, limit)?.into_iter().map(member).collect()
}

/// Completes a member's record with the mute, roles and join time, for listings.
pub(super) fn member_info(
    view: &dyn View,
    app: &AppId,
    group: &GroupId,
    number: UserNumber,
    MemberRecord { since, name }: MemberRecord,
) -> Result<MemberInfo, ApplyError> {
    let ledger = read::<LedgerRecord>(view, &keys::ledger(app, group, number))?;
    let (muted_until, mut muted_by) =
        ledger.map_or((0, None), |ledger| (ledger.muted_until, ledger.muted_by));
    crate::tombstone::redact_actor(view, muted_by.as_deref_mut())?;
    Ok(MemberInfo {
        user: name,
        number,
        since,
        muted_until,
        muted_by,
        roles: role::assigned(view, app, group, number)?
            .into_iter()
            .map(|(assigned, _)| assigned.role)
            .collect(),
        joined_at_ms: membership::joined_at_ms(view, GroupRef { app, group }, number)?,
    })
}

/// The roles of a group, in the order of their names.
pub fn roles(view: &dyn View, app: &AppId, group: &GroupId) -> Result<Vec<RoleInfo>, ApplyError> {
    let mut roles = Vec::new();
    for (key, RoleRecord { permissions, .. }) in scan_records(view, keys::roles(app, group), ROLES_MAX + 1)? {
        let role = key_part(&key, |key| RoleId::new(keys::role_name(key)?).ok(), "role")?;
        roles.push(RoleInfo { role, permissions });
    }
    Ok(roles)
}

/// At most `limit` channels of a group with a name above `after`, in the order of their names.
pub fn channels(
    view: &dyn View,
    app: &AppId,
    group: &GroupId,
    after: Option<&ChannelId>,
    limit: usize,
) -> Result<Vec<ListedChannel>, ApplyError> {
    let range = match after {
        Some(after) => keys::channels_after(app, group, after),
        None => keys::channels(app, group),
    };
    let found = scan_values(view, range, limit)?;
    Ok(found.into_iter().map(listed_channel).collect())
}

/// Converts a channel's record for listings.
pub(super) fn listed_channel(record: ChannelRecord) -> ListedChannel {
    ListedChannel {
        info: record.info,
        archived: record.archived,
        retention: record.retention,
        private: record.access.private > 0,
    }
}

/// Whether a channel is private. One that does not exist counts as private.
pub fn is_private(
    view: &dyn View,
    app: &AppId,
    group: &GroupId,
    channel: &ChannelId,
) -> Result<bool, ApplyError> {
    let record = read::<ChannelRecord>(view, &keys::channel(app, group, channel))?;
    Ok(record.is_none_or(|record| record.access.private > 0))
}

/// The channels of a group whose log is on one of `shards`, in the order of their names, and whether each is private.
pub fn channels_on(
    view: &dyn View,
    app: &AppId,
    group: &GroupId,
    shards: &[ShardId],
) -> Result<Vec<(ChannelId, bool)>, ApplyError> {
    let channels = scan_values(view, keys::channels(app, group), CHANNELS_PER_GROUP_MAX as usize)?;
    let mut found = Vec::new();
    for ChannelRecord { info, access, .. } in channels {
        if shards.contains(&info.shard) {
            found.push((info.channel, access.private > 0));
        }
    }
    Ok(found)
}

/// The leased user numbers that a management shard has not issued yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NumberPool {
    /// Numbers left to issue.
    pub left: u64,
    /// The `request` id of the next lease. It changes only when that range is added, so a retry, even by another leader, leases nothing
    /// new.
    pub next_request: u64,
}

/// This shard's leased user numbers that are still free.
pub fn number_pool(view: &dyn View) -> Result<NumberPool, ApplyError> {
    let Some(pool) = read::<NumberPoolRecord>(view, &keys::number_pool())? else {
        return Ok(NumberPool {
            left: 0,
            next_request: 1,
        });
    };
    let remaining = pool.ranges.iter().fold(0_u64, |remaining, range| {
        remaining.saturating_add(range.end.saturating_sub(range.start))
    });
    Ok(NumberPool {
        left: remaining,
        next_request: pool.added.saturating_add(1),
    })
}
