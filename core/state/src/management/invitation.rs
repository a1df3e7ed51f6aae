//! Invitations: secret codes that admit users to a group.
//!
//! A code and its count of uses are records of the group's shard, so log order decides every race. Whether a code is valid follows from
//! the state at each use. Only the loss of the permission `invite` leaves no trace there, so the command that causes it deletes the codes.

use bytes::Bytes;
use throng_protocol::cluster::invitations::{
    GroupPreview, InvitationInfo, InvitationReply, InvitationTerms, JoinPolicy,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{GroupId, GroupRef, UserId, UserNumber};
use throng_protocol::limits::{
    INVITATION_CODE_BYTES_MAX, INVITATION_LIFETIME_S_MAX, INVITATIONS_MAX, MEMBER_INVITATIONS_MAX,
};
use throng_protocol::model::Permissions;
use throng_protocol::sort;

use super::{ban, group, member, query, role};
use crate::batch::Batch;
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::incarnation::Incarnation;
use crate::outcome::{EarlyExit, Outcome, Verdict, verdict};
use crate::record::{
    GroupRecord, InvitationRecord, LedgerRecord, MemberRecord, key_part, read, scan_records,
};
use crate::reply::Reply;
use crate::tombstone::is_erased;
use crate::view::View;
use crate::{keys, resync};

/// The inviter of the app's own invitations.
const APP: UserNumber = UserNumber(0);

/// The valid invitations that a member or the app may revoke, oldest first.
#[doc(hidden)]
pub fn invitations(
    view: &dyn View,
    group: GroupRef<'_>,
    actor: Option<UserNumber>,
    now_ms: u64,
) -> Result<Verdict<Vec<InvitationInfo>>, ApplyError> {
    let only = match verdict(visible_inviter(view, group, actor))? {
        Ok(only) => only,
        Err(refusal) => return Ok(Err(refusal)),
    };
    let mut valid = Vec::new();
    for (key, record) in all(view, group)? {
        if only.is_none_or(|only| only == record.inviter) {
            valid.extend(if_valid(view, group, &key, &record, now_ms)?);
        }
    }
    sort::sort_by(&mut valid, |a, b| a.created_ms.cmp(&b.created_ms));
    Ok(Ok(valid))
}

/// The group as the holder of a code sees it, or the refusal that accepting the code would get from a non-member.
#[doc(hidden)]
pub fn preview_invitation(
    view: &dyn View,
    group: GroupRef<'_>,
    code: &str,
    holder: Option<UserNumber>,
    now_ms: u64,
) -> Result<Verdict<GroupPreview>, ApplyError> {
    let is_member = is_member(view, group, holder.unwrap_or(APP))?;
    let newcomer = holder.filter(|_| !is_member);
    Ok(match verdict(admit(view, group, code, newcomer, now_ms))? {
        Ok((record, _)) => Ok(GroupPreview {
            title: query::display_info(view, group, None)?.title,
            members: record.members,
            is_member,
        }),
        Err(refusal) => Err(refusal),
    })
}

/// A group's join policy for a member, and whether that is its creator.
#[doc(hidden)]
pub fn join_policy(
    view: &dyn View,
    group: GroupRef<'_>,
    member: UserNumber,
) -> Result<Verdict<(JoinPolicy, bool)>, ApplyError> {
    verdict(group::record(view, group).and_then(|record| {
        role::member_permissions(view, group, &record, member)?;
        let is_creator = role::is_creator(view, group.app, group.group, &record, member)?;
        Ok((record.join_policy(), is_creator))
    }))
}

/// Creates an invitation, and removes those that have ended.
pub(super) fn create(
    view: &dyn View,
    group: GroupRef<'_>,
    (code, terms): (&str, InvitationTerms),
    actor: Option<UserNumber>,
    now_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let record = group::record(view, group)?;
    if let Some(actor) = actor
        && !role::member_permissions(view, group, &record, actor)?.has(Permissions::INVITE)
    {
        return Err(lacks_permission(group.group));
    }
    if record.join_policy() == JoinPolicy::Locked {
        return Err(locked(group.group));
    }
    if !(1..=INVITATION_LIFETIME_S_MAX).contains(&terms.lifetime_s) {
        let text = format!("an invitation lasts 1 to {INVITATION_LIFETIME_S_MAX} seconds");
        return Err(EarlyExit::refused(Code::InvalidField, text));
    }
    let inviter = actor.unwrap_or(APP);
    let created = |info| Reply::Invitations(Box::new(InvitationReply::Created(info)));
    let (mut total, mut own) = (0, 0);
    for (key, existing) in all(view, group)? {
        let Some(info) = if_valid(view, group, &key, &existing, now_ms)? else {
            effects.delete(key);
            continue;
        };
        if (existing.inviter, existing.terms.key) == (inviter, terms.key) {
            return Err(if existing.terms == terms {
                EarlyExit::with(created(info))
            } else {
                let text = "the idempotency key was used for an invitation with other terms";
                EarlyExit::refused(Code::IdempotencyConflict, text)
            });
        }
        total += 1;
        own += usize::from(Some(existing.inviter) == actor);
    }
    for (count, max, owner) in [
        (own, MEMBER_INVITATIONS_MAX, "member"),
        (total, INVITATIONS_MAX, "group"),
    ] {
        if count >= max {
            let text = format!("a {owner} has at most {max} valid invitations; revoke some first");
            return Err(EarlyExit::refused(Code::GroupLimit, text));
        }
    }
    let key = keys::invitation(group, code);
    let invitation = InvitationRecord {
        inviter,
        version: record.version,
        created_ms: now_ms,
        terms,
        uses: 0,
    };
    effects.put(&key, &invitation);
    let info = if_valid(view, group, &key, &invitation, now_ms)?;
    let unusable = || {
        EarlyExit::refused(
            Code::Unavailable,
            "the inviter is being erased, or the group recovered",
        )
    };
    info.map(created).ok_or_else(unusable)
}

/// Ends an invitation. One that the member cannot see is treated as unknown.
pub(super) fn revoke(
    view: &dyn View,
    group: GroupRef<'_>,
    code: &str,
    actor: Option<UserNumber>,
    now_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let only = visible_inviter(view, group, actor)?;
    let key = keys::invitation(group, code);
    let mut existed = false;
    if let Some(record) = find(view, group, code)?
        && only.is_none_or(|only| only == record.inviter)
    {
        existed = if_valid(view, group, &key, &record, now_ms)?.is_some();
        effects.delete(key);
    }
    Ok(Reply::Invitations(Box::new(InvitationReply::Revoked { existed })))
}

/// Adds the holder of a code. For a member it does nothing, so a retry succeeds even after it has taken the last use.
pub(super) fn accept(
    view: &dyn View,
    group: GroupRef<'_>,
    code: &str,
    (user, number): (&UserId, UserNumber),
    now_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    group::refuse_app_number(number)?;
    group::refuse_erased(view, number)?;
    if let Some(GroupRecord { version, .. }) = read(view, &keys::group(group.app, group.group))?
        && is_member(view, group, number)?
    {
        return Ok(Reply::Membership {
            version,
            changed: false,
        });
    }
    let (record, mut invitation) = admit(view, group, code, Some(number), now_ms)?;
    invitation.uses = invitation.uses.saturating_add(1);
    if invitation.uses == invitation.terms.uses_max {
        effects.delete(keys::invitation(group, code));
    } else {
        effects.put(keys::invitation(group, code), &invitation);
    }
    member::add(view, group, record, user, number, now_ms, effects)
}

/// The member who has created an invitation; `None` for the app, and for an unknown code.
#[doc(hidden)]
pub fn inviter(view: &dyn View, group: GroupRef<'_>, code: &str) -> Result<Option<UserNumber>, ApplyError> {
    let inviter = find(view, group, code)?.map(|record| record.inviter);
    Ok(inviter.filter(|inviter| *inviter != APP))
}

pub(super) fn end_all(view: &dyn View, group: GroupRef<'_>, effects: &mut Effects) -> Result<(), ApplyError> {
    for (key, _) in all(view, group)? {
        effects.delete(key);
    }
    Ok(())
}

/// Ends the invitations of the members, or of `only` one, who lack the permission `invite` after the effects so far.
pub(super) fn end_unauthorized(
    view: &dyn View,
    group: GroupRef<'_>,
    only: Option<UserNumber>,
    effects: &mut Effects,
) -> Outcome<()> {
    if effects.as_slice().is_empty() || !effects.level().stores_invitations() {
        return Ok(());
    }
    let mut after = Batch::resume(view, effects);
    let record = group::record(&after, group)?;
    for (key, InvitationRecord { inviter, .. }) in all(view, group)? {
        if inviter != APP
            && only.is_none_or(|only| only == inviter)
            && !role::permissions(&after, group.app, group.group, &record, inviter)?.has(Permissions::INVITE)
        {
            after.delete(&key)?;
        }
    }
    Ok(())
}

/// The refusal in a group that the app has closed.
pub(super) fn locked(group: &GroupId) -> EarlyExit {
    let text = format!(
        "only the app's back end may add members to {group}, unless it allows `invitations` in the group's policy"
    );
    EarlyExit::refused(Code::Forbidden, text)
}

fn lacks_permission(group: &GroupId) -> EarlyExit {
    EarlyExit::refused(
        Code::Forbidden,
        format!("this requires the permission `invite` in {group}"),
    )
}

/// Checks a code, and that it may admit the `newcomer`. Every invalid code gets one refusal, whether or not the group exists.
fn admit(
    view: &dyn View,
    group: GroupRef<'_>,
    code: &str,
    newcomer: Option<UserNumber>,
    now_ms: u64,
) -> Outcome<(GroupRecord, InvitationRecord)> {
    let invalid = || EarlyExit::refused(Code::Forbidden, "the invitation is not valid; ask for a new one");
    let invitation = find(view, group, code)?.ok_or_else(invalid)?;
    let record = read::<GroupRecord>(view, &keys::group(group.app, group.group))?.ok_or_else(invalid)?;
    if_valid(view, group, &keys::invitation(group, code), &invitation, now_ms)?.ok_or_else(invalid)?;
    if let Some(number) = newcomer {
        ban::refuse_banned(view, group, number, now_ms)?;
        let ledger = read::<LedgerRecord>(view, &keys::ledger(group.app, group.group, number))?;
        if ledger.is_some_and(|ledger| ledger.kicked > invitation.version) {
            let text =
                "the user was removed from the group after this invitation was created; ask for a new one";
            return Err(EarlyExit::refused(Code::Forbidden, text));
        }
    }
    Ok((record, invitation))
}

/// The details of an invitation, unless it has expired, or has ended with its inviter's membership or with a recovery of the shard.
fn if_valid(
    view: &dyn View,
    group: GroupRef<'_>,
    key: &[u8],
    record: &InvitationRecord,
    now_ms: u64,
) -> Result<Option<InvitationInfo>, ApplyError> {
    // The recovered data may lack its revocation, its uses, and kicks.
    let recovered = resync::progress(view)?.tick;
    if now_ms >= record.expires_ms()
        || (recovered != 0 && record.version < Incarnation::at(recovered).first_counter())
    {
        return Ok(None);
    }
    let inviter = match read::<MemberRecord>(view, &keys::member(group.app, group.group, record.inviter))? {
        None if record.inviter == APP => None,
        Some(member) if member.since <= record.version && !is_erased(view, record.inviter)? => {
            Some(member.name)
        }
        _ => return Ok(None),
    };
    Ok(Some(InvitationInfo {
        code: key_part(key, |key| keys::invitation_code(key).map(str::to_owned), "code")?,
        inviter,
        created_ms: record.created_ms,
        expires_ms: record.expires_ms(),
        uses: record.uses,
        uses_max: record.terms.uses_max,
    }))
}

/// The only inviter whose invitations `actor` may see; `None` for all. Otherwise a member could keep the codes of others, which outlive
/// that member's own right.
fn visible_inviter(
    view: &dyn View,
    group: GroupRef<'_>,
    actor: Option<UserNumber>,
) -> Outcome<Option<UserNumber>> {
    let record = group::record(view, group)?;
    let Some(number) = actor else { return Ok(None) };
    match role::member_permissions(view, group, &record, number)? {
        permissions if permissions.has(Permissions::MANAGE) => Ok(None),
        permissions if permissions.has(Permissions::INVITE) => Ok(actor),
        _ => Err(lacks_permission(group.group)),
    }
}

fn find(view: &dyn View, group: GroupRef<'_>, code: &str) -> Result<Option<InvitationRecord>, ApplyError> {
    // The store has a limit on the length of keys.
    if code.len() > INVITATION_CODE_BYTES_MAX {
        return Ok(None);
    }
    read(view, &keys::invitation(group, code))
}

/// A creation removes the ended invitations first, so the limit also bounds the records.
fn all(view: &dyn View, group: GroupRef<'_>) -> Result<Vec<(Bytes, InvitationRecord)>, ApplyError> {
    scan_records(view, keys::invitations(group), INVITATIONS_MAX)
}

fn is_member(view: &dyn View, group: GroupRef<'_>, number: UserNumber) -> Result<bool, ApplyError> {
    Ok(view.get(&keys::member(group.app, group.group, number))?.is_some())
}
