//! Role-based access control. A member has the default (`everyone`) permissions plus those of the assigned
//! roles. The group's creator has all permissions, with the exceptions in [`permissions`] and [`is_creator`].
//!
//! An added permission appears in the next grant, which an edge fetches when an older grant is rejected. A
//! revocation must reach every shard: as a fence for one user or, for a whole role, as the minimum version
//! that the group's grants need to authorise actions.

use throng_protocol::cluster::{AffectedMembers, GroupKind, MEMBER_ROLES_MAX, ROLES_MAX};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, GroupRef, PrincipalId, RoleId, UserNumber};
use throng_protocol::model::{EVERYONE, FenceKind, Permissions};

use super::fence::{self, RevokedRight, RightsChange, Target, broadcast_revocation, unchanged};
use super::{access_history, direct, group};
use crate::command::RoleChange;
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    AssignedRole, GroupRecord, LedgerRecord, MemberRecord, MemberRolesRecord, RoleRecord, read,
};
use crate::reply::Reply;
use crate::view::View;
use crate::{cluster_version, keys};

/// A member's effective permissions.
pub(crate) fn permissions(
    view: &dyn View,
    app: &AppId,
    group_id: &GroupId,
    group: &GroupRecord,
    number: UserNumber,
) -> Result<Permissions, ApplyError> {
    let implied = match is_creator(view, app, group_id, group, number)? {
        // Below version 3, replicas must decide as older builds do.
        true if group.creator_lists_members || !cluster_version::read(view)?.lists_members() => {
            return Ok(Permissions::ALL);
        }
        // An upgrade must not reveal the members of existing groups to their creators.
        true => Permissions(!Permissions::LIST_MEMBERS.0),
        false => Permissions::NONE,
    };
    let mut permissions = implied.with(everyone_permissions(view, app, group_id)?);
    for role in assigned(view, app, group_id, number)? {
        permissions = permissions.with(role.1.permissions);
    }
    match group.kind {
        GroupKind::Direct => direct::permissions(view, group_id, number, permissions),
        _ => Ok(permissions),
    }
}

/// [`permissions`], or the refusal of a caller who is not a member.
pub(super) fn member_permissions(
    view: &dyn View,
    GroupRef { app, group }: GroupRef<'_>,
    record: &GroupRecord,
    caller: UserNumber,
) -> Outcome<Permissions> {
    if view.get(&keys::member(app, group, caller))?.is_none() {
        let text = format!("the caller is not a member of {group}");
        return Err(EarlyExit::refused(Code::NotMember, text));
    }
    Ok(permissions(view, app, group, record, caller)?)
}

/// Whether a user has the creator's rights. Only the app can kick the creator, and that ends them until a hand-over.
pub(crate) fn is_creator(
    view: &dyn View,
    app: &AppId,
    group_id: &GroupId,
    group: &GroupRecord,
    number: UserNumber,
) -> Result<bool, ApplyError> {
    if number != group.creator {
        return Ok(false);
    }
    let ledger = read::<LedgerRecord>(view, &keys::ledger(app, group_id, number))?;
    Ok(ledger.is_none_or(|ledger| ledger.kicked <= group.creator_since)
        || !cluster_version::read(view)?.demotes_kicked_creators())
}

fn everyone_permissions(view: &dyn View, app: &AppId, group: &GroupId) -> Result<Permissions, ApplyError> {
    let key = keys::role_named(app, group, EVERYONE);
    let everyone = read::<RoleRecord>(view, &key)?;
    Ok(everyone.map_or(Permissions::EVERYONE, |role| role.permissions))
}

/// A member's roles that still exist. A deleted and recreated role of the same name is a different role.
pub(crate) fn assigned(
    view: &dyn View,
    app: &AppId,
    group: &GroupId,
    number: UserNumber,
) -> Result<Vec<(AssignedRole, RoleRecord)>, ApplyError> {
    let Some(assigned) = read::<MemberRolesRecord>(view, &keys::member_roles(app, group, number))? else {
        return Ok(Vec::new());
    };
    let mut roles = Vec::with_capacity(assigned.roles.len());
    for assigned in assigned.roles {
        let record = read::<RoleRecord>(view, &keys::role(app, group, &assigned.role))?;
        if let Some(record) = record.filter(|record| record.since == assigned.since) {
            roles.push((assigned, record));
        }
    }
    Ok(roles)
}

/// The context of a command that changes a group's roles.
pub(super) struct RolesContext<'a> {
    pub(super) view: &'a dyn View,
    pub(super) app: &'a AppId,
    pub(super) group: &'a GroupId,
}

impl RolesContext<'_> {
    pub(super) fn change(&self, change: &RoleChange, effects: &mut Effects) -> Outcome {
        match change {
            RoleChange::Put { role, permissions } => self.put(role, *permissions, effects),
            RoleChange::Remove { role, proposed_ms } => self.remove(role, *proposed_ms, effects),
            RoleChange::Assign {
                user,
                number,
                roles,
                proposed_ms,
            } => {
                let target = Target::new(self.app, self.group, user, *number);
                self.assign(&target, roles, *proposed_ms, effects)
            }
        }
    }

    /// Creates a role, or replaces its permissions.
    fn put(&self, role: &RoleId, permissions: Permissions, effects: &mut Effects) -> Outcome {
        let Some(mut record) = read::<GroupRecord>(self.view, &keys::group(self.app, self.group))? else {
            return Err(group::unknown(self.group));
        };
        let key = keys::role(self.app, self.group, role);
        let existing = read::<RoleRecord>(self.view, &key)?;
        let everyone = role.as_str() == EVERYONE;
        let before = match &existing {
            Some(existing) => existing.permissions,
            None if everyone => Permissions::EVERYONE,
            None => Permissions::NONE,
        };
        if let Some(existing) = &existing
            && existing.permissions == permissions
        {
            return Ok(unchanged(existing.version));
        }
        if existing.is_none() && !everyone && self.count()? >= ROLES_MAX {
            let text = format!("the group has {ROLES_MAX} roles, which is the limit");
            return Err(EarlyExit::refused(Code::Forbidden, text));
        }
        let revoked = if permissions.has(before) {
            RevokedRight::None
        } else {
            RevokedRight::Permissions
        };
        let queued = broadcast_revocation(self.view, self.app, self.group, &mut record, revoked, effects)?;
        let Some((version, sent)) = queued else {
            return Err(fence::outbox_full(self.group));
        };
        let since = existing.map_or(version, |existing| existing.since);
        effects.put(
            key,
            &RoleRecord {
                permissions,
                since,
                version,
            },
        );
        Ok(Reply::Fenced {
            version,
            changed: true,
            sent,
        })
    }

    /// Deletes a role, which all its holders lose. Deleting `everyone` restores its default permissions.
    fn remove(&self, role: &RoleId, at_ms: u64, effects: &mut Effects) -> Outcome {
        let Some(mut record) = read::<GroupRecord>(self.view, &keys::group(self.app, self.group))? else {
            return Err(group::unknown(self.group));
        };
        let key = keys::role(self.app, self.group, role);
        let Some(existing) = read::<RoleRecord>(self.view, &key)? else {
            // This may be a retry, whose caller must still wait for the shards to acknowledge the original change. The same holds in
            // `assign`.
            return Ok(unchanged(last_revocation(&record)));
        };
        let after = match role.as_str() {
            EVERYONE => Permissions::EVERYONE,
            _ => Permissions::NONE,
        };
        let revoked = match after.has(existing.permissions) {
            // The role may have given its holders access to private channels.
            _ if record.private > 0 && role.as_str() != EVERYONE => RevokedRight::Principal { at_ms },
            true => RevokedRight::None,
            false => RevokedRight::Permissions,
        };
        let queued = broadcast_revocation(self.view, self.app, self.group, &mut record, revoked, effects)?;
        let Some((version, sent)) = queued else {
            return Err(fence::outbox_full(self.group));
        };
        effects.delete(key);
        if role.as_str() != EVERYONE {
            let Self { view, app, group } = *self;
            access_history::record_deletion(
                view,
                GroupRef { app, group },
                PrincipalId(existing.since),
                at_ms,
                effects,
            )?;
        }
        let principal = PrincipalId(existing.since);
        effects.mark_affected(
            self.app,
            self.group,
            AffectedMembers::Holders {
                badge: principal,
                version,
            },
        );
        Ok(Reply::Fenced {
            version,
            changed: true,
            sent,
        })
    }

    /// Replaces a member's roles.
    fn assign(
        &self,
        target: &Target<'_>,
        roles: &[RoleId],
        proposed_ms: u64,
        effects: &mut Effects,
    ) -> Outcome {
        let Some(record) = read::<GroupRecord>(self.view, &keys::group(self.app, self.group))? else {
            return Err(group::unknown(self.group));
        };
        let member = read::<MemberRecord>(self.view, &keys::member(self.app, self.group, target.number))?;
        if member.is_none_or(|member| member.name != *target.user) {
            return Err(target.not_member());
        }
        if roles.len() > MEMBER_ROLES_MAX {
            let text = format!("{} roles, a member has at most {MEMBER_ROLES_MAX}", roles.len());
            return Err(EarlyExit::refused(Code::InvalidField, text));
        }
        let mut roles = roles.to_vec();
        roles.sort();
        roles.dedup();
        let key = keys::member_roles(self.app, self.group, target.number);
        let before = read::<MemberRolesRecord>(self.view, &key)?.map_or(Vec::new(), |record| record.roles);
        let (mut assigned, mut after) = (Vec::new(), everyone_permissions(self.view, self.app, self.group)?);
        // The group version that this command produces, unless it is a no-op.
        let next = record.version.saturating_add(1);
        for role in roles {
            let existing = read::<RoleRecord>(self.view, &keys::role(self.app, self.group, &role))?;
            let Some(existing) = existing.filter(|_| role.as_str() != EVERYONE) else {
                let text = format!("the group has no role {role} to assign");
                return Err(EarlyExit::refused(Code::RoleUnknown, text));
            };
            after = after.with(existing.permissions);
            let since = existing.since;
            let same = |old: &&AssignedRole| old.role == role && old.since == since;
            let old = before.iter().find(same);
            let (held, held_ms) = old.map_or((next, proposed_ms), |old| (old.held, old.held_ms));
            assigned.push(AssignedRole {
                role,
                since,
                held,
                held_ms,
            });
        }
        if before == assigned {
            return Ok(unchanged(last_revocation(&record)));
        }
        let loses_rights = !after.has(permissions(
            self.view,
            self.app,
            self.group,
            &record,
            target.number,
        )?) && !is_creator(self.view, self.app, self.group, &record, target.number)?;
        let lost = before.iter().any(|role| !assigned.contains(role));
        let revoked = match loses_rights {
            _ if lost && record.private > 0 => Some(FenceKind::Access),
            true => Some(FenceKind::Rights),
            false => None,
        };
        let change = RightsChange::begin(self.view, target, record, proposed_ms)?;
        let Some((version, sent)) = change.change_rights(revoked, effects)? else {
            return Err(fence::outbox_full(self.group));
        };
        let is_lost = |principal| assigned.iter().all(|role| PrincipalId(role.since) != principal);
        target
            .history(self.view)
            .end_roles(is_lost, proposed_ms, effects)?;
        if assigned.is_empty() {
            effects.delete(key);
        } else {
            effects.put(key, &MemberRolesRecord { roles: assigned });
        }
        Ok(Reply::Fenced {
            version,
            changed: true,
            sent,
        })
    }

    /// The number of the group's roles, not counting `everyone`.
    fn count(&self) -> Result<usize, ApplyError> {
        let (from, to) = keys::roles(self.app, self.group);
        let everyone = keys::role_named(self.app, self.group, EVERYONE);
        let roles = self.view.scan(&from, &to, ROLES_MAX + 1)?;
        Ok(roles.iter().filter(|(key, _)| key[..] != everyone[..]).count())
    }
}

/// The version of the last revocation that was sent to all of the group's message shards, or the current version if there was none.
pub(super) fn last_revocation(group: &GroupRecord) -> u64 {
    if group.fenced == 0 {
        group.version
    } else {
        group.fenced
    }
}
