//! Record keys of the management plane.

use throng_protocol::cluster::GroupKind;

use super::*;

/// Leased numbers not issued yet.
pub fn number_stock() -> Key {
    Parts::new(NUMBER_STOCK).done()
}

/// A user of the directory.
pub fn user(app: &AppId, user: &UserId) -> Key {
    Parts::new(USER).name(app.as_str()).name(user.as_str()).done()
}

/// The users of an app with a greater name, as a range.
pub fn users_after(app: &AppId, after: Option<&UserId>) -> (Bytes, Bytes) {
    let start = Parts::new(USER).name(app.as_str());
    // No name begins with 0xff, which is not valid UTF-8.
    let end = Bytes::from([&start.0[..], &[0xff]].concat());
    let after = after.map(|after| Bytes::from([&user(app, after)[..], &[0]].concat()));
    (after.unwrap_or_else(|| start.bytes()), end)
}

/// The name of a key of [`user`]; `None` for any other key.
pub fn user_name(key: &[u8]) -> Option<&str> {
    match key {
        [USER, parts @ .., 0] => std::str::from_utf8(parts.rsplit(|byte| *byte == 0).next()?).ok(),
        _ => None,
    }
}

pub fn group(app: &AppId, group: &GroupId) -> Key {
    Parts::of_group(GROUP, app, group).done()
}

/// Groups of an app with a greater name, as a range.
pub fn groups_after(app: &AppId, after: Option<&GroupId>) -> (Bytes, Bytes) {
    let start = Parts::new(GROUP).name(app.as_str());
    // No name begins with 0xff, which is not valid UTF-8.
    let end = [&start.0[..], &[0xff]].concat();
    let from = match after {
        Some(after) => Bytes::from([&group(app, after)[..], &[0]].concat()),
        None => start.bytes(),
    };
    (from, Bytes::from(end))
}

/// The name of a key of [`group`]; `None` for any other key.
pub fn group_name(key: &[u8]) -> Option<&str> {
    match key {
        [GROUP, parts @ .., 0] => std::str::from_utf8(parts.rsplit(|byte| *byte == 0).next()?).ok(),
        _ => None,
    }
}

/// The tombstone of a deleted group.
pub fn gone_group(app: &AppId, group: &GroupId) -> Key {
    Parts::of_group(GONE_GROUP, app, group).done()
}

/// The ranges of a group's members, channels, ledgers, roles, access lists and user groups. Its [`group_shards`] are not among them.
pub fn of_group(app: &AppId, group: &GroupId) -> Vec<(Bytes, Bytes)> {
    [
        MEMBER,
        CHANNEL,
        LEDGER,
        ROLE,
        MEMBER_ROLES,
        LISTED,
        USER_GROUP,
        MEMBER_USER_GROUPS,
        IN_USER_GROUP,
    ]
    .map(|table| within_group(table, app, group))
    .to_vec()
}

/// All records of a group in a table, as a range.
pub(super) fn within_group(table: u8, app: &AppId, group: &GroupId) -> (Bytes, Bytes) {
    let start = Parts::of_group(table, app, group).0;
    // The prefix ends with the name's zero terminator, so replacing that by 1 gives the exclusive upper bound.
    let mut end = start.clone();
    if let Some(last) = end.last_mut() {
        *last = 1;
    }
    (Bytes::copy_from_slice(&start), Bytes::copy_from_slice(&end))
}

/// A member of a group.
pub fn member(app: &AppId, group: &GroupId, number: UserNumber) -> Key {
    Parts::of_group(MEMBER, app, group).u64(number.0).done()
}

/// Members of a group with a greater number, as a range.
pub fn members_after(app: &AppId, group: &GroupId, after: UserNumber) -> (Bytes, Bytes) {
    let from = [&member(app, group, after)[..], &[0]].concat();
    let to = [&member(app, group, UserNumber(u64::MAX))[..], &[0]].concat();
    (Bytes::from(from), Bytes::from(to))
}

/// A channel by its name.
pub fn channel(app: &AppId, group: &GroupId, channel: &ChannelId) -> Key {
    Parts::of_group(CHANNEL, app, group).name(channel.as_str()).done()
}

/// All channels of a group, as a range.
pub fn channels(app: &AppId, group: &GroupId) -> (Bytes, Bytes) {
    // No name begins with 0xff, which is not valid UTF-8.
    let end = [&Parts::of_group(CHANNEL, app, group).0[..], &[0xff]].concat();
    (Parts::of_group(CHANNEL, app, group).bytes(), Bytes::from(end))
}

/// Channels of a group with a greater name, as a range.
pub fn channels_after(app: &AppId, group: &GroupId, after: &ChannelId) -> (Bytes, Bytes) {
    let from = [&channel(app, group, after)[..], &[0]].concat();
    (Bytes::from(from), channels(app, group).1)
}

/// The last channel number issued.
pub fn channel_counter() -> Key {
    Parts::new(CHANNEL_COUNTER).done()
}

/// The rights that fences have revoked from a user in a group.
pub fn ledger(app: &AppId, group: &GroupId, number: UserNumber) -> Key {
    Parts::of_group(LEDGER, app, group).u64(number.0).done()
}

/// A message shard that holds channels of a group.
pub fn group_shard(app: &AppId, group: &GroupId, shard: ShardId) -> Key {
    Parts::of_group(GROUP_SHARD, app, group).u32(shard.0).done()
}

/// All message shards that hold channels of a group, as a range.
pub fn group_shards(app: &AppId, group: &GroupId) -> (Bytes, Bytes) {
    let end = Parts::of_group(GROUP_SHARD, app, group).u32(u32::MAX).0;
    let behind = [&end[..], &[0]].concat();
    let first = Parts::of_group(GROUP_SHARD, app, group).u32(0).bytes();
    (first, Bytes::from(behind))
}

pub fn role(app: &AppId, group: &GroupId, role: &RoleId) -> Key {
    role_named(app, group, role.as_str())
}

/// Like [`role`], for a name that is known to be valid.
pub(crate) fn role_named(app: &AppId, group: &GroupId, role: &str) -> Key {
    Parts::of_group(ROLE, app, group).name(role).done()
}

/// All roles of a group, as a range.
pub fn roles(app: &AppId, group: &GroupId) -> (Bytes, Bytes) {
    // No name begins with 0xff, which is not valid UTF-8.
    let end = [&Parts::of_group(ROLE, app, group).0[..], &[0xff]].concat();
    (Parts::of_group(ROLE, app, group).bytes(), Bytes::from(end))
}

/// The name of a key of [`role`]; `None` for any other key.
pub fn role_name(key: &[u8]) -> Option<&str> {
    match key {
        [ROLE, parts @ .., 0] => std::str::from_utf8(parts.rsplit(|byte| *byte == 0).next()?).ok(),
        _ => None,
    }
}

/// The roles of a member.
pub fn member_roles(app: &AppId, group: &GroupId, number: UserNumber) -> Key {
    Parts::of_group(MEMBER_ROLES, app, group).u64(number.0).done()
}

/// The roles of members with a greater number, as a range.
pub fn member_roles_after(app: &AppId, group: &GroupId, after: UserNumber) -> (Bytes, Bytes) {
    let key = |number| member_roles(app, group, number);
    behind(&key(after), &key(UserNumber(u64::MAX)))
}

/// The access history of a member.
pub fn access_history(app: &AppId, group: &GroupId, number: UserNumber) -> Key {
    Parts::of_group(ACCESS_HISTORY, app, group).u64(number.0).done()
}

/// All access histories of a group, as a range.
pub fn access_histories(app: &AppId, group: &GroupId) -> (Bytes, Bytes) {
    within_group(ACCESS_HISTORY, app, group)
}

/// An entry of a channel's access list, on the management shard.
pub fn listed(app: &AppId, group: &GroupId, channel: ChannelNumber, number: UserNumber) -> Key {
    let start = Parts::of_group(LISTED, app, group);
    start.u64(channel.0).u64(number.0).done()
}

/// Members on the access list of a channel with a greater number, as a range.
pub fn listed_after(
    app: &AppId,
    group: &GroupId,
    channel: ChannelNumber,
    after: UserNumber,
) -> (Bytes, Bytes) {
    let key = |number| listed(app, group, channel, number);
    behind(&key(after), &key(UserNumber(u64::MAX)))
}

pub fn user_group(app: &AppId, group: &GroupId, user_group: &UserGroupId) -> Key {
    let start = Parts::of_group(USER_GROUP, app, group);
    start.name(user_group.as_str()).done()
}

/// All user groups of a group, as a range.
pub fn user_groups(app: &AppId, group: &GroupId) -> (Bytes, Bytes) {
    // No name begins with 0xff, which is not valid UTF-8.
    let end = [&Parts::of_group(USER_GROUP, app, group).0[..], &[0xff]].concat();
    (Parts::of_group(USER_GROUP, app, group).bytes(), Bytes::from(end))
}

/// The name of a key of [`user_group`]; `None` for any other key.
pub fn user_group_name(key: &[u8]) -> Option<&str> {
    match key {
        [USER_GROUP, parts @ .., 0] => std::str::from_utf8(parts.rsplit(|byte| *byte == 0).next()?).ok(),
        _ => None,
    }
}

/// The user groups of a member.
pub fn member_user_groups(app: &AppId, group: &GroupId, number: UserNumber) -> Key {
    let start = Parts::of_group(MEMBER_USER_GROUPS, app, group);
    start.u64(number.0).done()
}

/// A member of a user group.
pub fn in_user_group(app: &AppId, group: &GroupId, badge: Badge, number: UserNumber) -> Key {
    let start = Parts::of_group(IN_USER_GROUP, app, group);
    start.u64(badge.0).u64(number.0).done()
}

/// Members of a user group with a greater number, as a range.
pub fn in_user_group_after(app: &AppId, group: &GroupId, badge: Badge, after: UserNumber) -> (Bytes, Bytes) {
    let key = |number| in_user_group(app, group, badge, number);
    behind(&key(after), &key(UserNumber(u64::MAX)))
}

/// The user of a key of [`listed`] or [`in_user_group`]; `None` for any other key.
pub fn listed_number(key: &[u8]) -> Option<UserNumber> {
    match key {
        [LISTED | IN_USER_GROUP, parts @ ..] => Some(UserNumber(u64::from_be_bytes(*parts.last_chunk()?))),
        _ => None,
    }
}

/// The purge queue's record for the deletion that produced the group version `version`.
pub fn doomed(app: &AppId, group: &GroupId, version: u64) -> Key {
    Parts::of_group(DOOMED, app, group).u64(version).done()
}

/// All purge queue records that are keyed by a group, as a range.
pub fn doomed_of(app: &AppId, group: &GroupId) -> (Bytes, Bytes) {
    within_group(DOOMED, app, group)
}

/// The number of a key of [`member`]; `None` for any other key.
pub fn member_number(key: &[u8]) -> Option<UserNumber> {
    match key {
        [MEMBER, parts @ ..] => Some(UserNumber(u64::from_be_bytes(*parts.last_chunk()?))),
        _ => None,
    }
}

/// The shard of a key of [`group_shard`]; `None` for any other key.
pub fn group_shard_of(key: &[u8]) -> Option<ShardId> {
    match key {
        [GROUP_SHARD, .., a, b, c, d] => Some(ShardId(u32::from_be_bytes([*a, *b, *c, *d]))),
        _ => None,
    }
}

/// The index of users' groups of one kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum MembershipIndex {
    /// Super groups.
    Super = MEMBERSHIP,
    /// Capped groups other than direct chats.
    Capped = CAPPED_MEMBERSHIP,
    /// Direct chats.
    Direct = DIRECT_MEMBERSHIP,
}

impl MembershipIndex {
    pub(crate) const ALL: [Self; 3] = [Self::Super, Self::Capped, Self::Direct];
}

impl From<GroupKind> for MembershipIndex {
    fn from(kind: GroupKind) -> Self {
        match kind {
            GroupKind::Super => Self::Super,
            GroupKind::Capped(_) => Self::Capped,
            GroupKind::Direct => Self::Direct,
        }
    }
}

/// An entry of the index from users to their groups.
pub fn membership(index: MembershipIndex, app: &AppId, group: &GroupId, number: UserNumber) -> Key {
    let of_user = Parts::new(index as u8).u64(number.0);
    of_user.name(app.as_str()).name(group.as_str()).done()
}

/// The [`membership`] key for a [`member`] key, assuming a super group; `None` for any other key.
pub fn membership_of(member: &[u8]) -> Option<Key> {
    match member {
        [MEMBER, parts @ ..] => {
            let (group, number) = parts.split_last_chunk::<8>()?;
            Some(Key::from([&[MEMBERSHIP], &number[..], group].concat()))
        }
        _ => None,
    }
}

/// A user's groups in an app with names after `after`, as a range.
pub fn memberships_after(
    index: MembershipIndex,
    app: &AppId,
    number: UserNumber,
    after: Option<&GroupId>,
) -> (Bytes, Bytes) {
    let start = Parts::new(index as u8).u64(number.0).name(app.as_str());
    // No name begins with 0xff, which is not valid UTF-8.
    let end = [&start.0[..], &[0xff]].concat();
    let from = match after {
        Some(after) => Bytes::from([&membership(index, app, after, number)[..], &[0]].concat()),
        None => start.bytes(),
    };
    (from, Bytes::from(end))
}

/// The group name in a key of [`membership`]; `None` for any other key.
pub fn membership_group(key: &[u8]) -> Option<&str> {
    match key {
        // Skip the user number first: unlike names, it may contain zero bytes.
        [MEMBERSHIP | CAPPED_MEMBERSHIP | DIRECT_MEMBERSHIP, parts @ .., 0] => {
            let names = parts.get(8..)?;
            std::str::from_utf8(names.rsplit(|byte| *byte == 0).next()?).ok()
        }
        _ => None,
    }
}

/// The backfill progress of the membership index.
pub fn memberships() -> Key {
    Parts::new(MEMBERSHIPS).done()
}

/// All members of all groups with a greater key, as a range.
pub fn all_members_after(key: &[u8]) -> (Bytes, Bytes) {
    let from = match key {
        [] => vec![MEMBER],
        key => [key, &[0]].concat(),
    };
    (Bytes::from(from), Bytes::from_static(&[MEMBER + 1]))
}

/// The block of the second user by the first.
pub fn blocked_user([by, blocked]: [UserNumber; 2]) -> Key {
    Parts::new(BLOCKED_USER).u64(by.0).u64(blocked.0).done()
}

/// The first user's blocks of users after the second, as a range.
pub fn blocked_users_after([by, after]: [UserNumber; 2]) -> (Bytes, Bytes) {
    behind(
        &blocked_user([by, after]),
        &blocked_user([by, UserNumber(u64::MAX)]),
    )
}

/// The blocking user of a key of [`blocked_user`]; `None` for any other key.
pub(crate) fn blocking_number(key: &[u8]) -> Option<u64> {
    key.strip_prefix(&[BLOCKED_USER])?
        .first_chunk()
        .copied()
        .map(u64::from_be_bytes)
}
