//! Authorization: verifies a grant, and checks its claims against a shard's fences and access lists.

use std::time::Duration;

use throng_protocol::cluster::{Grant, GrantClaims, Permissions, Refusal, Requester};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, UserId, UserNumber};
use throng_state::query::{self, GrantCheck};
use throng_state::{ApplyError, View};

use super::Context;
use crate::dispatch::grant;
use crate::refusal::refused;

/// The claims that authorize a write: those of the verified grant of a member who is not suspended, or the app's own.
pub(super) fn writer(ctx: &Context, actor: Requester, now_ms: u64) -> Result<GrantClaims, Refusal> {
    match actor {
        Requester::Member(grant) => {
            let claims = claims(ctx, &grant, now_ms)?;
            super::suspensions::refuse_user(ctx, claims.number, now_ms)?;
            Ok(claims)
        }
        Requester::App { app, group } => app_claims(app, group, now_ms),
    }
}

/// The claims of the app itself in a group: all permissions, with the app's name as the user and the reserved user number 0.
fn app_claims(app: AppId, group: GroupId, issued_ms: u64) -> Result<GrantClaims, Refusal> {
    let user = UserId::new(app.as_str()).map_err(|error| refused(Code::InvalidField, error.to_string()))?;
    Ok(GrantClaims {
        app,
        group,
        user,
        number: UserNumber(0),
        version: u64::MAX,
        since: 0,
        issued_ms,
        muted_until: 0,
        fenced: 0,
        permissions: Permissions::ALL,
        roles: Vec::new(),
        user_groups: Vec::new(),
        // Only the protocol's limits apply.
        limits: None,
    })
}

/// Verifies a grant's key, seal and age, and returns its claims.
pub(super) fn claims(ctx: &Context, grant: &Grant, now_ms: u64) -> Result<GrantClaims, Refusal> {
    let state = ctx.cluster.state()?;
    if state.keys.last().is_some_and(|newest| grant.key_id < newest.id) {
        // An older key means that the grant predates a disaster recovery. It may be for a group that was lost, and whose name and
        // versions are in use again.
        return Err(Refusal::GrantStale);
    }
    let lifetime = Duration::from_secs(ctx.cluster.settings().borrow().grant_lifetime_seconds.into());
    grant::verify(&state.keys, grant, now_ms, lifetime).map_err(|error| error.refusal())
}

/// The refusal, if a grant does not allow reading a channel.
pub(super) fn read_refusal(
    view: &dyn View,
    channel: ChannelNumber,
    claims: &GrantClaims,
) -> Result<Option<Refusal>, ApplyError> {
    let in_group = query::channel(view, channel)?
        .is_none_or(|info| info.app == claims.app && info.group == claims.group);
    if !in_group {
        let text = format!(
            "the grant is for group {}, but the channel belongs to another",
            claims.group
        );
        return Ok(Some(refused(Code::Forbidden, text)));
    }
    let check = query::check_channel_read(view, channel, claims)?;
    Ok(refusal_for(check.unwrap_or(GrantCheck::Held), claims))
}

/// The refusal, if the shard's fences do not allow reading the group with this grant.
pub(super) fn fence_refusal(view: &dyn View, claims: &GrantClaims) -> Result<Option<Refusal>, ApplyError> {
    Ok(refusal_for(query::check_group_read(view, claims)?, claims))
}

/// Maps the result of an access check to its refusal; `None` if access is granted.
fn refusal_for(check: GrantCheck, claims: &GrantClaims) -> Option<Refusal> {
    match check {
        GrantCheck::Held => None,
        GrantCheck::Stale => Some(Refusal::GrantStale),
        GrantCheck::NoAccess => Some(Refusal::NoAccess),
        GrantCheck::Early => {
            let text = format!(
                "fence {} of group {} has not arrived here yet",
                claims.fenced, claims.group
            );
            Some(refused(Code::Unavailable, text))
        }
    }
}
