//! Who may join a group and who owns it: creation with a join policy, changes of that policy, and the hand-over.

use throng_protocol::cluster::invitations::JoinPolicy;
use throng_protocol::cluster::{AffectedMembers, GroupKind};
use throng_protocol::code::Code;
use throng_protocol::ids::{GroupRef, UserId, UserNumber};
use throng_protocol::model::FenceKind;

use super::fence::{self, RevokedRight, RightsChange, Target, broadcast_revocation, unchanged};
use super::{capped, direct, group, invitation, manage, role};
use crate::batch::Batch;
use crate::command::{JoinChange, JoinCommand};
use crate::effect::Effects;
use crate::keys;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{MemberRecord, increment, read};
use crate::reply::Reply;
use crate::view::View;

pub(super) fn apply(view: &dyn View, command: &JoinCommand, effects: &mut Effects) -> Outcome {
    let JoinCommand { app, group, .. } = command;
    let (group_ref, now_ms) = (GroupRef { app, group }, command.proposed_ms);
    match &command.change {
        JoinChange::CreateGroup {
            user,
            number,
            members_max,
            policy,
            is_default,
        } => {
            let mut batch = Batch::new(view, effects);
            let reply =
                batch.run(|view, effects| create(view, group_ref, user, *number, *members_max, effects))?;
            let mut record = group::record(&batch, group_ref)?;
            if let Reply::Group { created: true, .. } = reply {
                record.set_join_policy(*policy);
                batch.put(&keys::group(app, group), &record)?;
                return Ok(reply);
            }
            let problem = match (policy, record.join_policy()) {
                _ if *is_default => return Ok(reply),
                (JoinPolicy::Invitation | JoinPolicy::Locked, JoinPolicy::Open) => "is open; close it",
                (JoinPolicy::Locked, JoinPolicy::Invitation) => "accepts invitations; set its policy",
                _ => return Ok(reply),
            };
            let text = format!("group {group} exists, and {problem} instead");
            Err(EarlyExit::refused(Code::AlreadyExists, text))
        }
        JoinChange::SetPolicy { policy, by } => set_policy(view, group_ref, *policy, *by, effects),
        JoinChange::HandOver { user, number, by } => hand_over(
            view,
            &Target::new(app, group, user, *number),
            *by,
            now_ms,
            effects,
        ),
        JoinChange::Invite { code, terms, by } => {
            invitation::create(view, group_ref, (code, *terms), *by, now_ms, effects)
        }
        JoinChange::Revoke { code, by } => invitation::revoke(view, group_ref, code, *by, now_ms, effects),
        JoinChange::Accept { code, user, number } => {
            invitation::accept(view, group_ref, code, (user, *number), now_ms, effects)
        }
    }
}

fn create(
    view: &dyn View,
    group: GroupRef<'_>,
    user: &UserId,
    number: UserNumber,
    members_max: Option<u32>,
    effects: &mut Effects,
) -> Outcome {
    match members_max {
        Some(members_max) => capped::create(view, group, user, number, members_max, effects),
        None => group::create_group(view, group, user, number, GroupKind::Super, effects),
    }
}

/// Sets who may join. Locking a group ends its invitations. Message shards are not notified.
pub(super) fn set_policy(
    view: &dyn View,
    group_ref: GroupRef<'_>,
    policy: JoinPolicy,
    actor: Option<UserNumber>,
    effects: &mut Effects,
) -> Outcome {
    manage::authorize_group(view, group_ref, actor)?;
    let mut record = group::record(view, group_ref)?;
    direct::refuse_change(record.kind, "channel and access")?;
    if actor.is_some() && [record.join_policy(), policy].contains(&JoinPolicy::Locked) {
        return Err(invitation::locked(group_ref.group));
    }
    if record.join_policy() == policy {
        return Ok(unchanged(record.version));
    }
    let key = keys::group(group_ref.app, group_ref.group);
    record.set_join_policy(policy);
    record.version = increment(&key, record.version)?;
    effects.put(key, &record);
    if policy == JoinPolicy::Locked {
        invitation::end_all(view, group_ref, effects)?;
    }
    Ok(Reply::Fenced {
        version: record.version,
        changed: true,
        sent: Vec::new(),
    })
}

/// Moves the creator's rights to a member. The previous creator gets a fence, like a member who loses a role.
fn hand_over(
    view: &dyn View,
    target: &Target<'_>,
    actor: Option<UserNumber>,
    now_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let Target {
        app,
        group,
        user,
        number,
    } = *target;
    let group_ref = GroupRef { app, group };
    let mut record = group::record(view, group_ref)?;
    direct::refuse_change(record.kind, "members")?;
    if let Some(actor) = actor {
        role::member_permissions(view, group_ref, &record, actor)?;
    }
    let member = |number| read::<MemberRecord>(view, &keys::member(app, group, number));
    let is_member = member(number)?.is_some_and(|member| member.name == *user);
    let previous = record.creator;
    let has_creator = role::is_creator(view, app, group, &record, previous)?;
    // A retry comes from the previous creator.
    if is_member && has_creator && previous == number {
        return Ok(unchanged(role::last_revocation(&record)));
    }
    if actor.is_some_and(|actor| !has_creator || actor != previous) {
        let text = format!("only the creator of {group} may hand it over");
        return Err(EarlyExit::refused(Code::Forbidden, text));
    }
    if !is_member {
        return Err(target.not_member());
    }
    group::refuse_erased(view, number)?;
    (record.creator, record.creator_since) = (number, record.version);
    let queued = match member(previous)?.filter(|_| has_creator) {
        Some(MemberRecord { name, .. }) => {
            let demoted = Target::new(app, group, &name, previous);
            RightsChange::begin(view, &demoted, record, now_ms)?
                .change_rights(Some(FenceKind::Rights), effects)?
        }
        None => broadcast_revocation(view, app, group, &mut record, RevokedRight::None, effects)?,
    };
    let (version, sent) = queued.ok_or_else(|| fence::outbox_full(group))?;
    effects.mark_affected(app, group, AffectedMembers::Member { number, version });
    invitation::end_unauthorized(view, group_ref, Some(previous), effects)?;
    Ok(Reply::Fenced {
        version,
        changed: true,
        sent,
    })
}
