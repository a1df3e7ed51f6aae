//! Endpoints to create, list, revoke and use the invitations of a group.

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::invitations::{InvitationInfo, InvitationRequest, InvitationTerms};
use throng_protocol::ids::{GroupId, UserId, UserNumber};
use throng_protocol::limits::{
    INVITATION_CODE_BYTES_MAX, INVITATION_LIFETIME_S_DEFAULT, INVITATION_LIFETIME_S_MAX,
};
use throng_protocol::rpc;

use crate::Api;
use crate::access_requests::Actor;
use crate::caller::Caller;
use crate::content::client_message_id;
use crate::error::ApiError;
use crate::input::{Input, Names, OptionalJson, Parameters, non_null};
use crate::members::{Member, get_member};
#[cfg(test)]
use crate::openapi::responses::{NoMember, NoPermission};
use crate::routes::{Routes, routes};
use crate::user_numbers::{number, number_or_zero};

pub const ROUTES: Routes = routes![
    "invitations",
    list_invitations,
    create_invitation,
    preview_invitation,
    revoke_invitation,
    accept_invitation
];

/// The terms of an invitation.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewInvitation {
    /// The lifetime, 1 to 31,536,000 (365 days); default 604,800 (7 days).
    #[cfg_attr(test, schema(minimum = 1, maximum = 31_536_000, example = 86_400))]
    seconds: Option<u32>,
    /// The number of joins that it allows; by default any.
    #[cfg_attr(test, schema(minimum = 1, example = 50))]
    uses_max: Option<u32>,
    /// The inviter, who needs the permission `invite`; defaults to the app. The invitation ends with that member's right.
    #[cfg_attr(test, schema(value_type = String, required = false, example = "ann"))]
    #[serde(default, deserialize_with = "non_null")]
    by: Option<UserId>,
}

/// A valid invitation.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Invitation {
    /// The secret that admits its holder. A client needs it together with the group's name.
    code: String,
    /// The member who created it; null for the app.
    inviter: Option<String>,
    /// Its creation, in Unix milliseconds.
    created_ms: u64,
    /// Its end, in Unix milliseconds.
    expires_ms: u64,
    /// The number of joins so far.
    uses: u32,
    /// The number of joins that it allows; null for any.
    uses_max: Option<u32>,
}

impl From<InvitationInfo> for Invitation {
    fn from(info: InvitationInfo) -> Self {
        Self {
            code: info.code,
            inviter: info.inviter.map(|user| user.to_string()),
            created_ms: info.created_ms,
            expires_ms: info.expires_ms,
            uses: info.uses,
            uses_max: Some(info.uses_max).filter(|max| *max > 0),
        }
    }
}

/// The valid invitations of a group.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Invitations {
    /// At most 1,000, oldest first.
    invitations: Vec<Invitation>,
}

/// The group to which a code invites.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct InvitationPreview {
    /// The group's title; empty if it has none.
    title: String,
    /// The number of its members.
    members: u64,
}

/// The result of revoking an invitation.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct RevokeResult {
    /// Whether this request ended a valid invitation.
    existed: bool,
}

/// The holder of a code.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Invitee {
    /// The user who joins.
    #[cfg_attr(test, schema(value_type = String, example = "bob"))]
    user: UserId,
}

/// The actor of a request about invitations.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct Inviter {
    /// The acting member, who sees their own invitations with the permission `invite`, and all with `manage`; defaults to the app.
    #[cfg_attr(test, param(value_type = Option<String>))]
    by: Option<UserId>,
}

/// Create an invitation
///
/// A retry with the same `Idempotency-Key` returns the same invitation while that is valid. Needs cluster version 5.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/groups/{group}/invitations",
    params(("Idempotency-Key" = Option<String>, Header, description = "Makes the request safe to retry; 1 to 128 bytes")),
    request_body = Option<NewInvitation>,
    responses(
        (status = OK, description = "The invitation", body = Invitation),
        (status = FORBIDDEN, description = "The group accepts no invitations or has too many, or the member named in `by` may not invite"),
        NoMember,
        (status = CONFLICT, description = "The idempotency key was used with other terms"),
    ),
))]
pub async fn create_invitation(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
    headers: HeaderMap,
    OptionalJson(new): OptionalJson<NewInvitation>,
) -> Result<Json<Invitation>, ApiError> {
    let lifetime_s = new.seconds.unwrap_or(INVITATION_LIFETIME_S_DEFAULT);
    if !(1..=INVITATION_LIFETIME_S_MAX).contains(&lifetime_s) {
        let text = format!("an invitation lasts 1 to {INVITATION_LIFETIME_S_MAX} seconds");
        return Err(ApiError::invalid(text).with_fields(&["seconds"]));
    }
    if new.uses_max == Some(0) {
        return Err(ApiError::invalid("expected at least 1; omit it for no limit").with_fields(&["uses_max"]));
    }
    let terms = InvitationTerms {
        key: client_message_id(&headers)?.0,
        lifetime_s,
        uses_max: new.uses_max.unwrap_or(0),
    };
    let by = Actor { by: new.by }.number(&api, &app, &group).await?;
    let created = api
        .call(rpc!(InvitationRequest::Create { by, terms }).of(&app, &group))
        .await?;
    Ok(Json(created.into()))
}

/// List the invitations of a group
///
/// Those that have expired, are used up or have ended otherwise are left out. Needs cluster version 5.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/invitations",
    params(Inviter),
    responses((status = OK, description = "The invitations", body = Invitations), NoPermission, NoMember),
))]
pub async fn list_invitations(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
    Parameters(Inviter { by }): Parameters<Inviter>,
) -> Result<Json<Invitations>, ApiError> {
    let by = Actor { by }.number(&api, &app, &group).await?;
    let listed = api
        .call(rpc!(InvitationRequest::List { by }).of(&app, &group))
        .await?;
    let invitations = listed.into_iter().map(Invitation::from).collect();
    Ok(Json(Invitations { invitations }))
}

/// Revoke an invitation
///
/// The users who have joined with it stay. Idempotent. Needs cluster version 5.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}/invitations/{code}",
    params(("code" = String, Path, description = "The invitation's code"), Inviter),
    responses((status = OK, description = "The result", body = RevokeResult), NoPermission, NoMember),
))]
pub async fn revoke_invitation(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, code)): Names<(GroupId, String)>,
    Parameters(Inviter { by }): Parameters<Inviter>,
) -> Result<Json<RevokeResult>, ApiError> {
    check_code(&code)?;
    let by = Actor { by }.number(&api, &app, &group).await?;
    let existed = api
        .call(rpc!(InvitationRequest::Revoke { by, code }).of(&app, &group))
        .await?;
    Ok(Json(RevokeResult { existed }))
}

/// Preview an invitation
///
/// Returns what the holder of a code may see, as for the landing page of a link. Needs cluster version 5.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/invitations/{code}",
    params(("code" = String, Path, description = "The invitation's code")),
    responses(
        (status = OK, description = "The group's title and size", body = InvitationPreview),
        (status = FORBIDDEN, description = "The code is not valid, or there is no such group"),
    ),
))]
pub async fn preview_invitation(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, code)): Names<(GroupId, String)>,
) -> Result<Json<InvitationPreview>, ApiError> {
    check_code(&code)?;
    let preview = api
        .call(rpc!(InvitationRequest::Preview { holder: None, code }).of(&app, &group))
        .await?;
    Ok(Json(InvitationPreview {
        title: preview.title,
        members: preview.members,
    }))
}

/// Accept an invitation for a user
///
/// The user joins as from a client, so bans, suspensions, the cap and rate limits hold. For a member it does nothing. Needs cluster
/// version 5.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/groups/{group}/invitations/{code}/accept",
    params(("code" = String, Path, description = "The invitation's code")),
    request_body = Invitee,
    responses(
        (status = OK, description = "The member", body = Member),
        (status = FORBIDDEN, description = "The code is not valid or does not admit the user, or the group is full"),
    ),
))]
pub async fn accept_invitation(
    State(api): State<Api>,
    caller: Caller,
    Names((group, code)): Names<(GroupId, String)>,
    Input(Invitee { user }): Input<Invitee>,
) -> Result<Json<Member>, ApiError> {
    check_code(&code)?;
    let app = &caller.app;
    let mut user_number = number_or_zero(&api, app, &user).await?;
    if user_number == UserNumber::default() {
        // Checked first, so that a refused request registers no user.
        let code = code.clone();
        api.call(rpc!(InvitationRequest::Preview { holder: None, code }).of(app, &group))
            .await?;
        user_number = number(&api, app, &user).await?;
    }
    let request = rpc!(InvitationRequest::Accept {
        user: user.clone(),
        number: user_number,
        code,
    });
    api.call(request.of(app, &group)).await?;
    get_member(State(api), caller, Names((group, user))).await
}

fn check_code(code: &str) -> Result<(), ApiError> {
    if code.len() <= INVITATION_CODE_BYTES_MAX {
        return Ok(());
    }
    Err(ApiError::invalid(format!(
        "the path: `code`: at most {INVITATION_CODE_BYTES_MAX} bytes are allowed"
    )))
}
