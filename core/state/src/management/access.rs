//! Access control lists (ACLs) of private channels. A list names roles, user groups and members; each listed
//! membership is a separate record, so lists can be long.
//!
//! Additions are sent to the channel's shard, and an older grant is renewed when that shard rejects it. A
//! removal becomes a fence on that shard, either for one user or for everybody in the channel, whose access
//! is then checked again.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::cluster::invitations::JoinPolicy;
use throng_protocol::cluster::{AffectedMembers, MEMBERS_PAGE_MAX, PRINCIPALS_MAX};
use throng_protocol::code::Code;
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, Epoch, GroupId, GroupRef, PrincipalId, RoleId, ShardId, UserGroupId,
    UserId, UserNumber,
};
use throng_protocol::model::{AccessChange, EVERYONE, Fence, FenceKind, MemberPrincipal};

use super::access_history::{MemberHistory, Principals, uninterrupted_since};
use super::fence::{self, Target, unchanged};
use super::{direct, group, group_deletion, joins, profile, role, user_group};
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::outbox::{self, Delivery, Quota, Slot};
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    AccessPath, AccessSpan, AclEntryRecord, AssignedRole, AssignedUserGroup, ChannelAccess, ChannelRecord,
    GroupRecord, MemberRecord, RoleRecord, UserGroupRecord, increment, read,
};
use crate::reply::Reply;
use crate::view::View;
use crate::{keys, purge};

/// A member's roles, in the form that grants carry.
pub(crate) fn roles(
    view: &dyn View,
    group: GroupRef<'_>,
    number: UserNumber,
) -> Result<Vec<MemberPrincipal<RoleId>>, ApplyError> {
    let to_principal = |(assigned, _): (AssignedRole, RoleRecord)| MemberPrincipal {
        name: assigned.role,
        badge: PrincipalId(assigned.since),
        since: assigned.held,
    };
    Ok(role::assigned(view, group.app, group.group, number)?
        .into_iter()
        .map(to_principal)
        .collect())
}

/// A member's user groups, in the form that grants carry.
pub(crate) fn user_groups(
    view: &dyn View,
    group: GroupRef<'_>,
    number: UserNumber,
) -> Result<Vec<MemberPrincipal<UserGroupId>>, ApplyError> {
    let to_principal = |assigned: AssignedUserGroup| MemberPrincipal {
        name: assigned.user_group,
        badge: PrincipalId(assigned.since),
        since: assigned.held,
    };
    Ok(user_group::assigned(view, group.app, group.group, number)?
        .into_iter()
        .map(to_principal)
        .collect())
}

/// The facts about a member that decide access to channels.
pub(crate) struct MemberAccess<'a> {
    history: MemberHistory<'a>,
    /// The group version at which the membership began. An access list entry is valid for only one membership.
    since: u64,
    principals: Principals,
    /// The intervals in the member's access history, including the current roles and user groups. Read when the first channel needs them.
    spans: OnceCell<Vec<AccessSpan>>,
}

impl<'a> MemberAccess<'a> {
    /// `None` if the user is not a member.
    pub(crate) fn of(
        view: &'a dyn View,
        group: GroupRef<'a>,
        number: UserNumber,
    ) -> Result<Option<Self>, ApplyError> {
        let Some(member) = read::<MemberRecord>(view, &keys::member(group.app, group.group, number))? else {
            return Ok(None);
        };
        let principals = MemberHistory { view, group, number }.principals()?;
        Ok(Some(Self::new(view, group, number, member.since, principals)))
    }

    /// A member whose membership, roles and user groups the caller has read.
    pub(crate) fn new(
        view: &'a dyn View,
        group: GroupRef<'a>,
        number: UserNumber,
        since: u64,
        principals: Principals,
    ) -> Self {
        Self {
            history: MemberHistory { view, group, number },
            since,
            principals,
            spans: OnceCell::new(),
        }
    }

    /// When the member's uninterrupted access to a channel began, Unix milliseconds; `None` without access. It is 0 for a channel that
    /// was never private, and for access from before cluster version 2. The start of the membership is not taken into account.
    pub(crate) fn access_ms(&self, channel: &ChannelRecord) -> Result<Option<u64>, ApplyError> {
        if channel.access.private == 0 && channel.access.opened_ms == 0 {
            return Ok(Some(0));
        }
        let user_entry = self.user_acl_entry(channel)?;
        if user_entry.is_none() && !self.has_general_access(channel) {
            return Ok(None);
        }
        let spans = if let Some(spans) = self.spans.get() {
            spans
        } else {
            let spans = self.history.spans(&self.principals)?;
            self.spans.get_or_init(|| spans)
        };
        Ok(uninterrupted_since(
            channel,
            spans.iter().copied().chain(user_entry),
        ))
    }

    /// Whether the member has access to a channel.
    pub(crate) fn can_access(&self, channel: &ChannelRecord) -> Result<bool, ApplyError> {
        Ok(self.has_general_access(channel) || self.user_acl_entry(channel)?.is_some())
    }

    /// Whether a channel is public, or its list has a role or user group of the member.
    fn has_general_access(&self, channel: &ChannelRecord) -> bool {
        if channel.access.private == 0 {
            return true;
        }
        let acl_principals = channel.access.principals();
        let in_acl = |principal: &HeldPrincipal| acl_principals.binary_search(&principal.principal).is_ok();
        self.principals.existing.iter().any(in_acl)
    }

    /// The member's own entry on the list of a channel.
    fn user_acl_entry(&self, channel: &ChannelRecord) -> Result<Option<AccessSpan>, ApplyError> {
        let MemberHistory { view, group, number } = self.history;
        let acl_entry = read::<AclEntryRecord>(
            view,
            &keys::acl_entry(group.app, group.group, channel.info.number, number),
        )?;
        let acl_entry = acl_entry.filter(|acl_entry| acl_entry.since == self.since);
        Ok(acl_entry
            .map(|acl_entry| AccessSpan::open_span(AccessPath::Name(channel.info.number), acl_entry.at_ms)))
    }

    /// Records the end of the member's own entry on a channel's access list in the access history. It does so only if the member keeps
    /// access in another way: after an interruption, no query needs the interval.
    fn end_acl_entry(
        &self,
        channel: &ChannelRecord,
        at_ms: u64,
        effects: &mut Effects,
    ) -> Result<(), ApplyError> {
        let span = self
            .user_acl_entry(channel)?
            .filter(|_| self.has_general_access(channel));
        let ended = span.map(|span| AccessSpan {
            until_ms: at_ms,
            ..span
        });
        self.history.end(Vec::from_iter(ended), effects)
    }
}

/// A role or user group that a member holds or an access list names, with the group version and the time (Unix ms) at which it was added.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HeldPrincipal {
    pub(super) principal: PrincipalId,
    version: u64,
    pub(super) at_ms: u64,
}

impl From<&AssignedRole> for HeldPrincipal {
    fn from(assigned: &AssignedRole) -> Self {
        Self {
            principal: PrincipalId(assigned.since),
            version: assigned.held,
            at_ms: assigned.held_ms,
        }
    }
}

impl From<&AssignedUserGroup> for HeldPrincipal {
    fn from(assigned: &AssignedUserGroup) -> Self {
        Self {
            principal: PrincipalId(assigned.since),
            version: assigned.held,
            at_ms: assigned.held_ms,
        }
    }
}

impl ChannelAccess {
    /// The ids of the roles and user groups on the list, ascending.
    pub(crate) fn principals(&self) -> Vec<PrincipalId> {
        let mut principals: Vec<PrincipalId> =
            self.acl_entries().map(|principal| principal.principal).collect();
        principals.sort_unstable();
        principals
    }

    /// The roles and user groups on the list, each with the version and time at which it was added.
    pub(super) fn acl_entries(&self) -> impl Iterator<Item = HeldPrincipal> {
        let roles = self.roles.iter().map(HeldPrincipal::from);
        roles.chain(self.user_groups.iter().map(HeldPrincipal::from))
    }

    /// Copies the version and time of addition from `before`, for the roles and user groups that were already on the list.
    fn inherit_start(&mut self, before: &Self) {
        let previous: BTreeMap<PrincipalId, HeldPrincipal> = before
            .acl_entries()
            .map(|previous| (previous.principal, previous))
            .collect();
        for role in &mut self.roles {
            if let Some(previous) = previous.get(&PrincipalId(role.since)) {
                role.held = previous.version;
                role.held_ms = previous.at_ms;
            }
        }
        for assigned in &mut self.user_groups {
            if let Some(previous) = previous.get(&PrincipalId(assigned.since)) {
                assigned.held = previous.version;
                assigned.held_ms = previous.at_ms;
            }
        }
    }

    /// Stamps the roles and user groups that are not in `before` with this version and time.
    fn stamp_new_entries(&mut self, before: &Self, version: u64, at_ms: u64) {
        let previous = before.principals();
        let is_new = |since: u64| previous.binary_search(&PrincipalId(since)).is_err();
        for role in self.roles.iter_mut().filter(|role| is_new(role.since)) {
            role.held = version;
            role.held_ms = at_ms;
        }
        for assigned in self
            .user_groups
            .iter_mut()
            .filter(|assigned| is_new(assigned.since))
        {
            assigned.held = version;
            assigned.held_ms = at_ms;
        }
    }
}

/// The context of a command that changes access in a group.
#[derive(Clone, Copy)]
pub(super) struct AccessContext<'a> {
    pub(super) view: &'a dyn View,
    pub(super) app: &'a AppId,
    pub(super) group: &'a GroupId,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub(super) at_ms: u64,
}

/// The stored records of a channel and its group, before a change.
struct ChannelRecords {
    group: GroupRecord,
    channel: ChannelRecord,
}

impl AccessContext<'_> {
    pub(super) fn change(&self, change: &AccessChange, effects: &mut Effects) -> Outcome {
        if let AccessChange::SetList { .. } | AccessChange::DeleteChannel { .. } = change {
            direct::refuse_change(self.group_record()?.kind, "channel and access")?;
        }
        match change {
            AccessChange::SetList {
                channel,
                private,
                roles,
                user_groups,
            } => self.set_acl(channel, *private, roles, user_groups, effects),
            AccessChange::LetIn { channel, members } => self.add_to_acl(channel, members, effects),
            AccessChange::PutOut {
                channel,
                user,
                number,
            } => self.remove_from_acl(channel, user, *number, effects),
            AccessChange::PutUserGroup { user_group } => self.put_user_group(user_group, effects),
            AccessChange::RemoveUserGroup { user_group } => self.remove_user_group(user_group, effects),
            AccessChange::Fill { user_group, members } => self.add_members(user_group, members, effects),
            AccessChange::TakeOut {
                user_group,
                user,
                number,
            } => {
                let target = Target::new(self.app, self.group, user, *number);
                self.remove_member(user_group, &target, effects)
            }
            AccessChange::DeleteChannel { channel, number } => self.delete_channel(channel, *number, effects),
            AccessChange::SetDefault { channel } => self.set_default(channel.as_ref(), effects),
            AccessChange::SetClosed { closed } => {
                let policy = if *closed {
                    JoinPolicy::Locked
                } else {
                    JoinPolicy::Open
                };
                joins::set_policy(self.view, self.group_ref(), policy, None, effects)
            }
            AccessChange::DeleteGroup { since } => {
                group_deletion::delete(self.view, self.app, self.group, *since, effects)
            }
        }
    }

    pub(super) fn group_ref(&self) -> GroupRef<'_> {
        GroupRef {
            app: self.app,
            group: self.group,
        }
    }

    fn reserve(&self, target: ShardId) -> Result<Option<Slot>, ApplyError> {
        outbox::reserve_for(self.view, self.group_ref(), target, Quota::Regular)
    }

    pub(super) fn group_record(&self) -> Outcome<GroupRecord> {
        group::record(self.view, self.group_ref())
    }

    fn existing_channel(&self, channel: &ChannelId) -> Outcome<ChannelRecords> {
        let group = self.group_record()?;
        let key = keys::channel(self.app, self.group, channel);
        match read::<ChannelRecord>(self.view, &key)? {
            Some(channel) => Ok(ChannelRecords { group, channel }),
            None => Err(self.channel_unknown(channel)),
        }
    }

    fn channel_unknown(&self, channel: &ChannelId) -> EarlyExit {
        group::channel_unknown(self.group, channel)
    }

    /// Sets whether a channel is private, and replaces the roles and user groups on its list. A public channel keeps its list.
    fn set_acl(
        &self,
        name: &ChannelId,
        private: bool,
        roles: &[RoleId],
        user_groups: &[UserGroupId],
        effects: &mut Effects,
    ) -> Outcome {
        let ChannelRecords { mut group, channel } = self.existing_channel(name)?;
        if roles.len() + user_groups.len() > PRINCIPALS_MAX {
            let text = format!("an access list has at most {PRINCIPALS_MAX} roles and user groups");
            return Err(EarlyExit::refused(Code::InvalidField, text));
        }
        let before = channel.access.clone();
        let mut after = ChannelAccess {
            roles: self.roles(roles)?,
            user_groups: self.user_groups(user_groups)?,
            ..before.clone()
        };
        after.inherit_start(&before);
        let was_private = before.private > 0;
        if was_private == private && after == before {
            return Ok(unchanged(before.changed));
        }
        let Some(slot) = self.reserve(channel.info.shard)? else {
            return Err(fence::outbox_full(self.group));
        };
        group.private = match (was_private, private) {
            (false, true) => group.private.saturating_add(1),
            (true, false) => group.private.saturating_sub(1),
            _ => group.private,
        };
        let existing = ChannelRecords { group, channel };
        let level = effects.level();
        self.update_channel(name, existing, slot, effects, |channel, version| {
            let access = &mut channel.access;
            match (was_private, private) {
                (false, true) => {
                    access.closed_ms = self.at_ms;
                    access.opened_before_ms = access.opened_ms;
                    access.opened_ms = 0;
                }
                (true, false) => access.opened_ms = self.at_ms,
                _ => {}
            }
            access.private = match (was_private, private) {
                (true, true) => before.private,
                (false, true) => version,
                (_, false) => 0,
            };
            if level.counts_unread() {
                after.stamp_new_entries(&before, version, self.at_ms);
            }
            access.roles = after.roles;
            access.user_groups = after.user_groups;
            if level.keeps_access_history() {
                access.record_change(&before, self.at_ms);
            }
            let principals = access.principals();
            let has_removed = before
                .principals()
                .iter()
                .any(|principal| !principals.contains(principal));
            Delivery::Access {
                app: self.app.clone(),
                group: self.group.clone(),
                channel: channel.info.number,
                private: access.private,
                badges: principals,
                version,
                loses: private && (has_removed || !was_private),
                at_ms: self.at_ms,
            }
        })
    }

    /// Resolves role names, sorted and deduplicated. Refuses unknown ones.
    fn roles(&self, names: &[RoleId]) -> Outcome<Vec<AssignedRole>> {
        let mut roles = Vec::with_capacity(names.len());
        for role in names.iter().collect::<BTreeSet<_>>() {
            let record = read::<RoleRecord>(self.view, &keys::role(self.app, self.group, role))?;
            // `everyone` cannot be on a list: such a channel would be public.
            let Some(record) = record.filter(|_| role.as_str() != EVERYONE) else {
                let text = format!("the group has no role {role} to put on a list");
                return Err(EarlyExit::refused(Code::RoleUnknown, text));
            };
            roles.push(AssignedRole {
                role: role.clone(),
                since: record.since,
                held: record.since,
                held_ms: 0,
            });
        }
        Ok(roles)
    }

    /// Resolves user group names, sorted and deduplicated. Refuses unknown ones.
    fn user_groups(&self, names: &[UserGroupId]) -> Outcome<Vec<AssignedUserGroup>> {
        let mut user_groups = Vec::with_capacity(names.len());
        for user_group in names.iter().collect::<BTreeSet<_>>() {
            let key = keys::user_group(self.app, self.group, user_group);
            let Some(UserGroupRecord { since, .. }) = read(self.view, &key)? else {
                return Err(self.user_group_unknown(user_group));
            };
            user_groups.push(AssignedUserGroup {
                user_group: user_group.clone(),
                since,
                held: since,
                held_ms: 0,
            });
        }
        Ok(user_groups)
    }

    /// Adds members to a channel's access list, and skips those that are already on it.
    fn add_to_acl(
        &self,
        name: &ChannelId,
        members: &[(UserId, UserNumber)],
        effects: &mut Effects,
    ) -> Outcome {
        let ChannelRecords { group, channel } = self.existing_channel(name)?;
        let members = self.members(members)?;
        let mut added = Vec::new();
        for (number, since) in members {
            let key = keys::acl_entry(self.app, self.group, channel.info.number, number);
            let acl_entry = read::<AclEntryRecord>(self.view, &key)?;
            if acl_entry.is_none_or(|acl_entry| acl_entry.since != since) {
                added.push((number, since));
            }
        }
        if added.is_empty() {
            return Ok(unchanged(channel.access.changed));
        }
        let Some(slot) = self.reserve(channel.info.shard)? else {
            return Err(fence::outbox_full(self.group));
        };
        for (number, since) in &added {
            let key = keys::acl_entry(self.app, self.group, channel.info.number, *number);
            let acl_entry = AclEntryRecord {
                since: *since,
                at_ms: self.at_ms,
            };
            effects.put(key, &acl_entry);
            self.notify_channel_list(&group, *number, effects);
        }
        let existing = ChannelRecords { group, channel };
        self.update_channel(name, existing, slot, effects, |channel, version| {
            Delivery::LetIn {
                app: self.app.clone(),
                group: self.group.clone(),
                channel: channel.info.number,
                members: added,
                version,
            }
        })
    }

    /// Each distinct user's number, with the group version at which the membership began. Refuses the command if one is not a member.
    pub(super) fn members(&self, members: &[(UserId, UserNumber)]) -> Outcome<Vec<(UserNumber, u64)>> {
        if members.len() > MEMBERS_PAGE_MAX as usize {
            let text = format!("{} users, {MEMBERS_PAGE_MAX} are allowed at once", members.len());
            return Err(EarlyExit::refused(Code::InvalidField, text));
        }
        let mut seen = BTreeSet::new();
        let mut found = Vec::with_capacity(members.len());
        for (user, number) in members {
            let member = read::<MemberRecord>(self.view, &keys::member(self.app, self.group, *number))?;
            let Some(member) = member.filter(|member| member.name == *user) else {
                return Err(Target::new(self.app, self.group, user, *number).not_member());
            };
            if seen.insert(*number) {
                found.push((*number, member.since));
            }
        }
        Ok(found)
    }

    /// Removes a user from a channel's access list, even after the membership has ended.
    fn remove_from_acl(
        &self,
        name: &ChannelId,
        user: &UserId,
        number: UserNumber,
        effects: &mut Effects,
    ) -> Outcome {
        let existing = self.existing_channel(name)?;
        let key = keys::acl_entry(self.app, self.group, existing.channel.info.number, number);
        if read::<AclEntryRecord>(self.view, &key)?.is_none() {
            return Ok(unchanged(existing.channel.access.changed));
        }
        let Some(slot) = self.reserve(existing.channel.info.shard)? else {
            return Err(fence::outbox_full(self.group));
        };
        effects.delete(key);
        if let Some(member_access) = MemberAccess::of(self.view, self.group_ref(), number)? {
            member_access.end_acl_entry(&existing.channel, self.at_ms, effects)?;
        }
        self.notify_channel_list(&existing.group, number, effects);
        self.update_channel(name, existing, slot, effects, |channel, version| {
            Delivery::PutOut {
                app: self.app.clone(),
                group: self.group.clone(),
                channel: channel.info.number,
                fence: Fence {
                    version,
                    number,
                    kind: FenceKind::Access,
                },
                user: user.clone(),
                at_ms: self.at_ms,
            }
        })
    }

    /// Records that the next version of a group changes a member's channel list.
    fn notify_channel_list(&self, group: &GroupRecord, number: UserNumber, effects: &mut Effects) {
        let version = group.version.saturating_add(1);
        effects.mark_affected(self.app, self.group, AffectedMembers::Member { number, version });
    }

    /// Applies `change` to a channel under the next group version, and queues the resulting delivery for the channel's shard.
    fn update_channel(
        &self,
        name: &ChannelId,
        existing: ChannelRecords,
        slot: Slot,
        effects: &mut Effects,
        change: impl FnOnce(&mut ChannelRecord, u64) -> Delivery,
    ) -> Outcome {
        let ChannelRecords {
            mut group,
            mut channel,
        } = existing;
        let group_key = keys::group(self.app, self.group);
        let version = increment(&group_key, group.version)?;
        group.version = version;
        channel.access.changed = version;
        let delivery = change(&mut channel, version);
        effects.put(group_key, &group);
        effects.put(keys::channel(self.app, self.group, name), &channel);
        Ok(Reply::Fenced {
            version,
            changed: true,
            sent: vec![slot.fill(delivery, effects)],
        })
    }

    /// Deletes a channel. Its name is free at once, and its shard purges the log incrementally. If no channel has this name and number, the
    /// command is taken for a retry, and succeeds without effects.
    pub(super) fn delete_channel(
        &self,
        name: &ChannelId,
        number: ChannelNumber,
        effects: &mut Effects,
    ) -> Outcome {
        let mut group = self.group_record()?;
        let key = keys::channel(self.app, self.group, name);
        let channel = read::<ChannelRecord>(self.view, &key)?;
        let Some(channel) = channel.filter(|channel| channel.info.number == number) else {
            return Ok(unchanged(group.version));
        };
        let Some(slot) = self.reserve(channel.info.shard)? else {
            return Err(fence::outbox_full(self.group));
        };
        let group_key = keys::group(self.app, self.group);
        let version = increment(&group_key, group.version)?;
        group.version = version;
        group.channels = group.channels.saturating_sub(1);
        group.epoch = Epoch(group.epoch.0.saturating_add(1));
        if channel.access.private > 0 {
            group.private = group.private.saturating_sub(1);
        }
        if group.default_channel.as_ref() == Some(name) {
            group.default_channel = None;
        }
        effects.put(group_key, &group);
        effects.delete(key);
        let group_ref = self.group_ref();
        profile::delete_channel(self.view, group_ref, name, effects)?;
        super::notifications::delete_channel(self.view, group_ref, number, effects)?;
        let acl_range = keys::acl_entries_after(self.app, self.group, number, UserNumber(0));
        purge::enqueue(
            keys::pending_purge(self.app, self.group, version),
            vec![acl_range],
            effects,
        );
        let delivery = Delivery::Delete {
            app: self.app.clone(),
            group: self.group.clone(),
            channel: number,
            version,
        };
        Ok(Reply::Fenced {
            version,
            changed: true,
            sent: vec![slot.fill(delivery, effects)],
        })
    }

    /// Sets or clears the group's default channel. Message shards are not notified.
    fn set_default(&self, name: Option<&ChannelId>, effects: &mut Effects) -> Outcome {
        let mut group = self.group_record()?;
        if let Some(name) = name
            && read::<ChannelRecord>(self.view, &keys::channel(self.app, self.group, name))?.is_none()
        {
            return Err(self.channel_unknown(name));
        }
        if group.default_channel.as_ref() == name {
            return Ok(unchanged(group.version));
        }
        group.default_channel = name.cloned();
        self.store_group(group, effects)
    }

    /// Stores the group record under the next version, for a change that concerns no message shard.
    fn store_group(&self, mut group: GroupRecord, effects: &mut Effects) -> Outcome {
        let group_key = keys::group(self.app, self.group);
        group.version = increment(&group_key, group.version)?;
        effects.put(group_key, &group);
        Ok(Reply::Fenced {
            version: group.version,
            changed: true,
            sent: Vec::new(),
        })
    }
}
