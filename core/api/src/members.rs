//! Endpoints to add, list, remove (kick) and mute the members of a group.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{FenceRequest, GroupRequest, MEMBERS_PAGE_MAX, MemberInfo, response};
use throng_protocol::code::Code;
use throng_protocol::ids::{GroupId, RoleId, UserId, UserNumber};
use throng_protocol::rpc;

use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::non_null;
use crate::input::{Input, Names, Parameters, limit};
use crate::limits::MUTE_SECONDS_MAX;
#[cfg(test)]
use crate::openapi::responses::{Committed, NoGroup, NoMember, NoPermission};
use crate::replies::{FenceAck, call_fenced};
use crate::sanctions::{Sanctioner, with_actor};
use crate::user_numbers::{member_number, numbers};
use crate::{Api, now_ms};

/// Users to add.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewMembers {
    /// User names, at most 500.
    #[cfg_attr(test, schema(value_type = Vec<String>, max_items = 500, example = json!(["bob", "eve"])))]
    pub users: Vec<UserId>,
}

/// The result of adding members.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = Joined))]
pub struct JoinResult {
    /// The number of users who were not members before.
    joined: u32,
    /// The number of users who were skipped because they are banned.
    banned: u32,
}

/// A member.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Member {
    /// The user.
    user: String,
    /// The user number, which identifies the user in events even after an erasure.
    user_number: u64,
    /// The version of the group at which the membership began.
    since: u64,
    /// When the membership began, in Unix milliseconds; null if it began with the group's creation or before cluster version 2.
    joined_at_ms: Option<u64>,
    /// The end of the mute in Unix milliseconds; null if the member is not muted.
    muted_until_ms: Option<u64>,
    /// The member's roles, sorted by name.
    roles: Vec<String>,
    /// The actor and the reason of a mute that is in effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    mute: Option<MuteDetails>,
}

with_actor! {
    /// The actor and the reason of a mute.
    struct MuteDetails {}
}

impl Member {
    pub fn at(now_ms: u64, info: MemberInfo) -> Self {
        Self {
            user: info.user.to_string(),
            user_number: info.number.0,
            since: info.since,
            joined_at_ms: (info.joined_at_ms != 0).then_some(info.joined_at_ms),
            muted_until_ms: (info.muted_until > now_ms).then_some(info.muted_until),
            mute: info
                .muted_by
                .filter(|_| info.muted_until > now_ms)
                .map(|actor| MuteDetails::default().with_actor(Some(*actor))),
            roles: info.roles.iter().map(RoleId::to_string).collect(),
        }
    }
}

/// A page of members.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Members {
    /// Members, in the order in which their users were first seen.
    pub members: Vec<Member>,
    /// The `after` of the next page, which may be empty; null on the last page.
    pub next: Option<String>,
}

/// Pagination of members.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct MembersAfter {
    /// The `next` of the previous page.
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub after: Option<u64>,
    /// Page size; default 500.
    #[cfg_attr(test, param(minimum = 1, maximum = 500))]
    pub limit: Option<u32>,
}

/// Selects one membership of a user.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct MembershipQuery {
    /// The membership's `since` from the member list. A later membership of the same user is not removed.
    since: Option<u64>,
    /// The acting member, who needs the permission `kick`; defaults to the app.
    #[cfg_attr(test, param(value_type = Option<String>))]
    by: Option<UserId>,
    /// The employee for whom the app acts, who need not be a user; at most 256 bytes. Needs cluster version 5.
    staff: Option<String>,
    /// The reason; at most 512 bytes. Needs cluster version 5.
    reason: Option<String>,
}

/// The duration of a mute.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Mute {
    /// Seconds from now, 1 to 315,360,000 (ten years).
    #[cfg_attr(test, schema(minimum = 1, maximum = 315_360_000, example = 3600))]
    seconds: u64,
    /// The acting member, who needs the permission `mute`; defaults to the app.
    #[cfg_attr(test, schema(value_type = String, required = false, example = "ann"))]
    #[serde(default, deserialize_with = "non_null")]
    by: Option<UserId>,
    /// The employee for whom the app acts, who need not be a user; at most 256 bytes. Needs cluster version 5.
    staff: Option<String>,
    /// The reason; at most 512 bytes. Needs cluster version 5.
    reason: Option<String>,
}

/// Refuses a `users` field with more names than one request may have.
pub fn check_user_count(users: &[UserId]) -> Result<(), ApiError> {
    let count = users.len();
    if count > MEMBERS_PAGE_MAX as usize {
        let text = format!("{count} users, at most {MEMBERS_PAGE_MAX} are allowed per request");
        return Err(ApiError::invalid(text).with_fields(&["users"]));
    }
    Ok(())
}

/// Add members to a group
///
/// Atomic: either all users are added or none. Existing members are unchanged. Banned users are skipped and counted, but a list
/// with a single name is refused if that user is banned.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/groups/{group}/members",
    request_body = NewMembers,
    responses(
        (status = OK, description = "All users who are not banned are members", body = JoinResult),
        (status = FORBIDDEN, description = "The only user is banned, or the group is full or a direct chat"),
        NoGroup,
    ),
))]
pub async fn add_members(
    State(api): State<Api>,
    caller: Caller,
    Names(group): Names<GroupId>,
    Input(new): Input<NewMembers>,
) -> Result<Json<JoinResult>, ApiError> {
    check_user_count(&new.users)?;
    let api = &api;
    let app = &caller.app;
    // Checked first, so that no user is registered for a group that does not exist.
    api.call(rpc!(GroupRequest::Info).of(app, &group)).await?;

    let numbers = numbers(api, app, new.users.clone()).await?;
    let members = new.users.iter().cloned().zip(numbers).collect();
    let request = rpc!(GroupRequest::JoinAll { members }).of(app, &group);
    let response::Joined { joined, banned } = api.call(request).await?;
    if banned > 0
        && let [user] = &new.users[..]
    {
        let text = format!("{user} is banned from {group}");
        return Err(ApiError::new(Code::Forbidden, text));
    }
    Ok(Json(JoinResult { joined, banned }))
}

/// List the members of a group
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/members",
    params(MembersAfter),
    responses((status = OK, description = "A page of members", body = Members), NoGroup),
))]
pub async fn list_members(
    State(api): State<Api>,
    caller: Caller,
    Names(group): Names<GroupId>,
    Parameters(page): Parameters<MembersAfter>,
) -> Result<Json<Members>, ApiError> {
    let limit = limit(page.limit, MEMBERS_PAGE_MAX, MEMBERS_PAGE_MAX)?;
    let request = rpc!(GroupRequest::Members {
        after: UserNumber(page.after.unwrap_or(0)),
        limit,
    })
    .of(&caller.app, &group);
    let results = api.call(request).await?;
    let next = (results.len() == limit as usize)
        .then(|| results.last().map(|member| member.number.to_string()))
        .flatten();
    let now_ms = now_ms();
    let members = results.into_iter().map(|info| Member::at(now_ms, info)).collect();
    Ok(Json(Members { members, next }))
}

/// Get a member of a group
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/members/{user}",
    responses((status = OK, description = "The member", body = Member), NoMember),
))]
pub async fn get_member(
    State(api): State<Api>,
    caller: Caller,
    Names((group, user)): Names<(GroupId, UserId)>,
) -> Result<Json<Member>, ApiError> {
    let number = member_number(&api, &caller.app, &group, &user).await?;
    let request = rpc!(GroupRequest::Members {
        after: UserNumber(number.0.saturating_sub(1)),
        limit: 1,
    })
    .of(&caller.app, &group);
    let results = api.call(request).await?;
    let member = results.into_iter().find(|member| member.number == number);
    let member = member.ok_or_else(|| {
        let text = format!("{user} is not a member of {group}");
        ApiError::new(Code::NotMember, text)
    })?;
    Ok(Json(Member::at(now_ms(), member)))
}

/// Remove (kick) a member from a group
///
/// After `done`, the user can neither send nor receive in the group. A retry returns the result of the
/// original removal if the user has not rejoined; with `since`, it does so even if the user has.
#[cfg_attr(
    test,
    utoipa::path(
        delete,
        path = "/v1/groups/{group}/members/{user}",
        params(MembershipQuery),
        responses(Committed, NoPermission, NoMember),
    )
)]
pub async fn remove_member(
    State(api): State<Api>,
    caller: Caller,
    Names((group, user)): Names<(GroupId, UserId)>,
    Parameters(MembershipQuery {
        since,
        by,
        staff,
        reason,
    }): Parameters<MembershipQuery>,
) -> Result<Json<FenceAck>, ApiError> {
    let (by, note) = Sanctioner { by, staff, reason }
        .resolve(&api, &caller, &group)
        .await?;
    let number = member_number(&api, &caller.app, &group, &user).await?;
    let request = rpc!(FenceRequest::Kick {
        user,
        number,
        by,
        since,
        note,
    })
    .of(&caller.app, &group);
    Ok(Json(call_fenced(&api, request).await?))
}

/// Mute a member
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/members/{user}/mute",
    request_body = Mute,
    responses(Committed, NoPermission, NoMember),
))]
pub async fn mute_member(
    State(api): State<Api>,
    caller: Caller,
    Names((group, user)): Names<(GroupId, UserId)>,
    Input(mute): Input<Mute>,
) -> Result<Json<FenceAck>, ApiError> {
    if !(1..=MUTE_SECONDS_MAX).contains(&mute.seconds) {
        let text = format!("a mute must last 1 to {MUTE_SECONDS_MAX} seconds; use DELETE to unmute");
        return Err(ApiError::invalid(text).with_fields(&["seconds"]));
    }
    let until_ms = now_ms() + mute.seconds * 1_000;
    let actor = Sanctioner {
        by: mute.by,
        staff: mute.staff,
        reason: mute.reason,
    };
    set_mute(&api, caller, (group, user), until_ms, actor).await
}

/// Unmute a member
#[cfg_attr(
    test,
    utoipa::path(
        delete,
        path = "/v1/groups/{group}/members/{user}/mute",
        params(Sanctioner),
        responses(Committed, NoPermission, NoMember),
    )
)]
pub async fn unmute_member(
    State(api): State<Api>,
    caller: Caller,
    Names((group, user)): Names<(GroupId, UserId)>,
    Parameters(actor): Parameters<Sanctioner>,
) -> Result<Json<FenceAck>, ApiError> {
    set_mute(&api, caller, (group, user), 0, actor).await
}

async fn set_mute(
    api: &Api,
    caller: Caller,
    (group, user): (GroupId, UserId),
    until_ms: u64,
    actor: Sanctioner,
) -> Result<Json<FenceAck>, ApiError> {
    let (by, note) = actor.resolve(api, &caller, &group).await?;
    let number = member_number(api, &caller.app, &group, &user).await?;
    let request = rpc!(FenceRequest::Mute {
        user,
        number,
        until_ms,
        by,
        note,
    })
    .of(&caller.app, &group);
    Ok(Json(call_fenced(api, request).await?))
}
