//! Capped groups: their creation, their cap, and conversion from and to a super group.

use throng_protocol::cluster::{AffectedMembers, CAPPED_CHANNELS_MAX, CAPPED_MEMBERS_MAX, GroupKind};
use throng_protocol::code::Code;
use throng_protocol::ids::{GroupId, GroupRef, UserId, UserNumber};

use super::{direct, group, group_deletion, membership, roster};
use crate::batch::Batch;
use crate::command::{CappedChange, CappedCommand};
use crate::effect::Effects;
use crate::keys;
use crate::outbox::RosterChange;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{GroupRecord, MembershipRecord, increment, read, read_present};
use crate::reply::Reply;
use crate::view::View;

pub(super) fn apply(view: &dyn View, command: &CappedCommand, effects: &mut Effects) -> Outcome {
    let CappedCommand { app, group, change } = command;
    let group_ref = GroupRef { app, group };
    require_index(view)?;
    match change {
        CappedChange::Create {
            user,
            number,
            members_max,
        } => create(view, group_ref, user, *number, *members_max, effects),
        CappedChange::SetCap(members_max) => set_kind(view, group_ref, kind_of(*members_max)?, effects),
        CappedChange::OpenDirect {
            pair,
            by_user,
            issuer,
            target,
        } => direct::open_chat(view, group_ref, pair, *by_user, [*issuer, *target], effects),
        CappedChange::SetBlock {
            pair,
            blocked,
            proposed_ms,
        } => direct::set_block(view, group_ref, pair, *blocked, *proposed_ms, effects),
    }
}

pub(super) fn create(
    view: &dyn View,
    group_ref: GroupRef<'_>,
    user: &UserId,
    number: UserNumber,
    members_max: u32,
    effects: &mut Effects,
) -> Outcome {
    require_index(view)?;
    let kind = kind_of(Some(members_max))?;
    let mut batch = Batch::new(view, effects);
    let reply =
        batch.run(|view, effects| group::create_group(view, group_ref, user, number, kind, effects))?;
    if let Reply::Group {
        version,
        created: true,
    } = reply
    {
        batch.run(|view, effects| send_roster(view, group_ref, version, effects))?;
    }
    Ok(reply)
}

fn require_index(view: &dyn View) -> Outcome<()> {
    // The backfill would index every member as one of a super group.
    if !membership::is_backfilled(view)? {
        let text = "the shard is being upgraded, and its index of memberships by user is incomplete";
        return Err(EarlyExit::refused(Code::Unavailable, text));
    }
    Ok(())
}

/// Refuses a further member of a full group.
pub(super) fn check_capacity(group: &GroupId, record: &GroupRecord) -> Outcome<()> {
    match record.kind.members_max() {
        Some(max) if record.members >= u64::from(max) => {
            let text = format!(
                "group {group} is capped at {max} members; the app's back end can raise or remove `members_max`"
            );
            Err(EarlyExit::refused(Code::GroupLimit, text))
        }
        _ => Ok(()),
    }
}

/// Sends the roster to all shards of a group. A new group inherits the shards of a deleted one of its name.
pub(super) fn send_roster(
    view: &dyn View,
    group: GroupRef<'_>,
    version: u64,
    effects: &mut Effects,
) -> Outcome<()> {
    let shards = group_deletion::channels_by_shard(view, group.app, group.group)?;
    roster::send_full(view, group, version, shards, effects)
}

/// Removes the members of a capped group that is being deleted. The purge knows only the index of super groups.
pub(super) fn delete_members(
    view: &dyn View,
    group: GroupRef<'_>,
    kind: GroupKind,
    effects: &mut Effects,
) -> Outcome<()> {
    if kind.is_capped() {
        for number in roster::numbers(view, group)? {
            effects.delete(keys::member(group.app, group.group, number));
            membership::end(group, kind, number, effects);
        }
    }
    Ok(())
}

fn kind_of(members_max: Option<u32>) -> Outcome<GroupKind> {
    match members_max {
        None => Ok(GroupKind::Super),
        Some(max @ 1..=CAPPED_MEMBERS_MAX) => Ok(GroupKind::Capped(max)),
        Some(max) => {
            let text = format!(
                "`members_max` is 1 to {CAPPED_MEMBERS_MAX}, not {max}; use null for a super group, which has no cap"
            );
            Err(EarlyExit::refused(Code::InvalidField, text))
        }
    }
}

fn set_kind(view: &dyn View, group_ref: GroupRef<'_>, kind: GroupKind, effects: &mut Effects) -> Outcome {
    let GroupRef { app, group } = group_ref;
    let key = keys::group(app, group);
    let Some(mut record) = read::<GroupRecord>(view, &key)? else {
        return Err(group::unknown(group));
    };
    let old = record.kind;
    direct::refuse_change(old, "kind")?;
    if old == kind {
        return Ok(Reply::Done);
    }
    if let Some(max) = kind.members_max() {
        check_limit(group, "members", record.members, max)?;
        check_limit(group, "channels", record.channels.into(), CAPPED_CHANNELS_MAX)?;
    }
    let version = increment(&key, record.version)?;
    record.version = version;
    record.kind = kind;
    effects.put(key, &record);
    if old.is_capped() == kind.is_capped() {
        return Ok(Reply::Done);
    }
    for number in roster::numbers(view, group_ref)? {
        let MembershipRecord { since, at_ms } =
            read_present(view, &keys::membership(old.into(), app, group, number))?;
        membership::end(group_ref, old, number, effects);
        membership::begin(group_ref, kind, number, since, at_ms, effects);
    }
    effects.mark_affected(app, group, AffectedMembers::All { version });
    if kind.is_capped() {
        send_roster(view, group_ref, version, effects)?
    } else {
        roster::send(view, group_ref, version, &RosterChange::Uncap, effects)?
    }
    Ok(Reply::Done)
}

fn check_limit(group: &GroupId, noun: &str, count: u64, max: u32) -> Outcome<()> {
    if count <= u64::from(max) {
        return Ok(());
    }
    let text = format!(
        "group {group} has {count} {noun}, and with this cap at most {max} are allowed; remove some first"
    );
    Err(EarlyExit::refused(Code::GroupLimit, text))
}
