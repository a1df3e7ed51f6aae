//! Admission of joins, and of clients' creations of groups and channels, under the `join` rate limits.

use throng_protocol::cluster::Refusal;
use throng_protocol::ids::{GroupRef, UserId, UserNumber};
use throng_protocol::rate_limit::Kind;
use throng_state::Reply as StateReply;
use throng_state::command::BanOutcome;
use throng_state::query::{self, MemberStatus};

use super::Context;
use super::erasure::refuse_erased;
use super::management::group_unknown;
use crate::cluster::rate_limits::{AdmissionRequest, Outcome, Ticket};
use crate::shard::replica::Replica;

/// The admission of a user's own join.
pub(super) enum JoinAdmission<'a> {
    /// The user is a member already; nothing is charged or proposed.
    Member,
    Admitted(Ticket<'a>),
}

/// Admits a user's own join, which may have the code of an invitation.
pub(super) async fn admit_join<'a>(
    ctx: &'a Context,
    replica: &Replica,
    scope: GroupRef<'_>,
    user: (UserNumber, &UserId),
    code: Option<&str>,
) -> Result<JoinAdmission<'a>, Refusal> {
    replica.require_leader()?;
    let limits = &ctx.cluster.rate_limits;
    let mut admission = AdmissionRequest {
        user: Some(user),
        ..AdmissionRequest::new(scope.app, Some(scope.group), Kind::Join)
    };
    if limits.applies(&admission) {
        let status = || replica.read(|view| query::member_status(view, scope.app, scope.group, user.0));
        if matches!(status().await?, MemberStatus::Member { .. }) {
            replica.linearize().await?;
            if matches!(status().await?, MemberStatus::Member { .. }) {
                refuse_erased(replica, user.0)?;
                return Ok(JoinAdmission::Member);
            }
        }
        let group = replica
            .read(|view| query::group_info(view, scope.app, scope.group))
            .await?;
        let now_ms = ctx.cluster.now_ms();
        let is_refused = replica
            .read(|view| match code {
                Some(code) => {
                    Ok(query::preview_invitation(view, scope, code, Some(user.0), now_ms)?.is_err())
                }
                None => Ok(query::ban_in_effect(view, scope, user.0, now_ms)?.is_some()),
            })
            .await?;
        admission.is_expected_to_fail = group.is_none_or(|group| {
            (group.closed && code.is_none())
                || is_refused
                || group
                    .kind
                    .members_max()
                    .is_some_and(|max| group.members >= u64::from(max))
        });
    }
    limits.admit(&admission).map(JoinAdmission::Admitted)
}

/// Whether a leave needs no proposal because the user is not a member. Leaving is never limited, so such leaves would otherwise
/// fill the log whatever the user's limit of joins.
pub(super) async fn is_noop_leave(
    ctx: &Context,
    replica: &Replica,
    group: GroupRef<'_>,
    number: UserNumber,
) -> Result<bool, Refusal> {
    let status = || replica.read(|view| query::member_status(view, group.app, group.group, number));
    if !ctx.cluster.rate_limits.has_limits(group.app, Kind::Join)
        || matches!(status().await?, MemberStatus::Member { .. })
    {
        return Ok(false);
    }
    replica.linearize().await?;
    match status().await? {
        MemberStatus::GroupUnknown => Err(group_unknown(group.group)),
        MemberStatus::NotMember { .. } => Ok(true),
        MemberStatus::Member { .. } => Ok(false),
    }
}

/// Admits the members that a back end adds. Existing members are free.
pub(super) async fn admit_batch<'a>(
    ctx: &'a Context,
    replica: &Replica,
    group: GroupRef<'_>,
    members: &[(UserId, UserNumber)],
) -> Result<Option<Ticket<'a>>, Refusal> {
    replica.require_leader()?;
    let limits = &ctx.cluster.rate_limits;
    let mut admission = AdmissionRequest::new(group.app, Some(group.group), Kind::Join);
    let mut new = members.len();
    if limits.applies(&admission) {
        let mut numbers: Vec<UserNumber> = members.iter().map(|(_, number)| *number).collect();
        numbers.sort_unstable();
        numbers.dedup();
        let existing = replica
            .read(|view| query::members_among(view, group.app, group.group, &numbers))
            .await?;
        let existing = existing.map(|(_, existing)| existing).unwrap_or_default();
        new = existing.iter().filter(|member| **member == UserNumber(0)).count();
    }
    admission.cost = u32::try_from(new).unwrap_or(u32::MAX);
    (new > 0).then(|| limits.admit(&admission)).transpose()
}

/// Admits a client's creation of a group or a direct chat.
pub(super) async fn admit_group<'a>(
    ctx: &'a Context,
    replica: &Replica,
    group: GroupRef<'_>,
    user: (UserNumber, &UserId),
) -> Result<Ticket<'a>, Refusal> {
    replica.require_leader()?;
    let existing = replica
        .read(|view| query::group_info(view, group.app, group.group))
        .await?;
    ctx.cluster.rate_limits.admit(&AdmissionRequest {
        user: Some(user),
        is_expected_to_fail: existing.is_some(),
        ..AdmissionRequest::new(group.app, None, Kind::Join)
    })
}

/// Admits a client's creation of a channel.
pub(super) async fn admit_channel<'a>(
    ctx: &'a Context,
    replica: &Replica,
    group: GroupRef<'_>,
    number: UserNumber,
) -> Result<Ticket<'a>, Refusal> {
    replica.require_leader()?;
    let (name, is_member) = match replica
        .read(|view| query::member_status(view, group.app, group.group, number))
        .await?
    {
        MemberStatus::Member { name, .. } => (name, true),
        // The request does not carry the name.
        _ => {
            let name = UserId::new(&format!("#{number}"));
            (name.expect("a number is a valid name"), false)
        }
    };
    ctx.cluster.rate_limits.admit(&AdmissionRequest {
        user: Some((number, &name)),
        is_expected_to_fail: !is_member,
        ..AdmissionRequest::new(group.app, Some(group.group), Kind::Join)
    })
}

/// Settles a ticket with the result of its proposal.
pub(super) fn settle(ticket: Option<Ticket<'_>>, result: &Result<StateReply, Refusal>) {
    let outcome = match result {
        Ok(StateReply::Membership { changed: false, .. } | StateReply::Joined { joined: 0 }) => Outcome::Void,
        Ok(StateReply::Bans(BanOutcome::Joined { joined: 0, .. })) => Outcome::Void,
        // Unlike a repeated join, a repeated creation always costs a proposal.
        Ok(StateReply::Group { created: false, .. } | StateReply::Channel { created: false, .. }) => {
            Outcome::Failed
        }
        Ok(_) => Outcome::Done,
        Err(refusal) => Outcome::from_keyless_refusal(refusal),
    };
    if let Some(ticket) = ticket {
        ticket.settle(outcome);
    }
}
