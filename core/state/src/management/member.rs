//! Joining and leaving. Each change gets its own group version. A membership records the version at which it
//! began, so a grant identifies the membership that it was issued for.

use std::collections::BTreeSet;

use throng_protocol::cluster::MEMBERS_PAGE_MAX;
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, GroupRef, UserId, UserNumber};
use throng_protocol::model::FenceKind;

use super::fence::{self, RightsChange, Target};
use super::{ban, capped, direct, group, membership, notifications};
use crate::command::BanOutcome;
use crate::effect::Effects;
use crate::keys;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{GroupRecord, MemberRecord, increment, read};
use crate::reply::Reply;
use crate::view::View;

/// Adds a user at their own request. Does nothing for an existing member.
pub(super) fn join(
    view: &dyn View,
    group_ref: GroupRef<'_>,
    user: &UserId,
    number: UserNumber,
    at_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    group::refuse_app_number(number)?;
    group::refuse_erased(view, number)?;
    let GroupRef { app, group } = group_ref;
    let record = group::record(view, group_ref)?;
    ban::refuse_banned(view, group_ref, number, at_ms)?;
    if record.closed && read::<MemberRecord>(view, &keys::member(app, group, number))?.is_none() {
        let text = if record.accepts_invitations {
            format!("{group} is a private group; joining it needs an invitation")
        } else {
            format!("only the app's back end may add members to {group}")
        };
        return Err(EarlyExit::refused(Code::Forbidden, text));
    }
    add(view, group_ref, record, user, number, at_ms, effects)
}

/// Adds a user who may join.
pub(super) fn add(
    view: &dyn View,
    group_ref: GroupRef<'_>,
    mut record: GroupRecord,
    user: &UserId,
    number: UserNumber,
    at_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let changed = begin_membership(view, group_ref, &mut record, user, number, at_ms, effects)?;
    if changed {
        notifications::resize_group(view, group_ref, [record.members - 1, record.members], effects)?;
        effects.put(keys::group(group_ref.app, group_ref.group), &record);
    }
    Ok(Reply::Membership {
        version: record.version,
        changed,
    })
}

/// Adds many users, and skips existing members and erased or banned users. Each gets its own group version, as if they had joined one by one.
pub(super) fn join_all(
    view: &dyn View,
    group: GroupRef<'_>,
    members: &[(UserId, UserNumber)],
    at_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    if members.len() > MEMBERS_PAGE_MAX as usize {
        let text = format!("{} users, {MEMBERS_PAGE_MAX} are allowed at once", members.len());
        return Err(EarlyExit::refused(Code::InvalidField, text));
    }
    members
        .iter()
        .try_for_each(|(_, number)| group::refuse_app_number(*number))?;
    let group_key = keys::group(group.app, group.group);
    let Some(mut record) = read::<GroupRecord>(view, &group_key)? else {
        return Err(group::unknown(group.group));
    };
    direct::refuse_change(record.kind, "members")?;
    let before = record.members;
    // The view lacks the writes of this command, and a user may occur twice.
    let mut seen = BTreeSet::new();
    let mut joined = 0;
    let mut banned = 0;
    for (user, number) in members {
        // A user who was erased since the name was resolved counts as having joined before the erasure.
        if crate::tombstone::is_erased(view, *number)? || !seen.insert(number) {
            continue;
        }
        if ban::ban_in_effect(view, group, *number, at_ms)?.is_some() {
            banned += 1;
        } else if begin_membership(view, group, &mut record, user, *number, at_ms, effects)? {
            joined += 1;
        }
    }
    if joined > 0 {
        notifications::resize_group(view, group, [before, record.members], effects)?;
        effects.put(group_key, &record);
    }
    Ok(match banned {
        0 => Reply::Joined { joined },
        _ => Reply::Bans(BanOutcome::Joined { joined, banned }),
    })
}

/// Starts a membership. Returns `false` if the user is already a member.
pub(super) fn begin_membership(
    view: &dyn View,
    GroupRef { app, group }: GroupRef<'_>,
    record: &mut GroupRecord,
    user: &UserId,
    number: UserNumber,
    at_ms: u64,
    effects: &mut Effects,
) -> Outcome<bool> {
    let group_key = keys::group(app, group);
    let member_key = keys::member(app, group, number);
    if read::<MemberRecord>(view, &member_key)?.is_some() {
        return Ok(false);
    }
    capped::check_capacity(group, record)?;
    record.version = increment(&group_key, record.version)?;
    record.members = increment(&group_key, record.members)?;
    let member = MemberRecord {
        since: record.version,
        name: user.clone(),
    };
    effects.put(member_key, &member);
    membership::begin(
        GroupRef { app, group },
        record.kind,
        number,
        member.since,
        at_ms,
        effects,
    );
    Ok(true)
}

/// Ends a membership. It needs a fence, so that a user who leaves on one edge stops receiving messages on the others. Does nothing for a
/// non-member. The group outlives its last member.
pub(super) fn leave(
    view: &dyn View,
    app: &AppId,
    group: &GroupId,
    number: UserNumber,
    proposed_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let Some(record) = read::<GroupRecord>(view, &keys::group(app, group))? else {
        return Err(group::unknown(group));
    };
    let Some(member) = read::<MemberRecord>(view, &keys::member(app, group, number))? else {
        return Ok(Reply::Membership {
            version: record.version,
            changed: false,
        });
    };
    direct::refuse_change(record.kind, "members")?;
    let target = Target::new(app, group, &member.name, number);
    let change = RightsChange::begin(view, &target, record, proposed_ms)?;
    let Some((version, _)) = change.end_membership(FenceKind::Left, effects)? else {
        return Err(fence::outbox_full(group));
    };
    Ok(Reply::Membership {
        version,
        changed: true,
    })
}
