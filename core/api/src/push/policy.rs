//! The endpoints of an app's push policy, and of a group's overrides.

use axum::Json;
use axum::extract::State;
use serde::Serialize;
use throng_protocol::cluster::push::PushRequest;
use throng_protocol::ids::{AppId, GroupId};
use throng_protocol::{push, rpc};

use super::policy_json::{EffectivePushPolicy, PushPolicy};
use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Input, Names};
use crate::notifications::is_direct;
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion3, NoGroup};

/// A push policy and its effect.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct PushPolicyView {
    /// The fields that exactly this app or group has set, in the form that `PUT` takes.
    policy: PushPolicy,
    /// The values in effect.
    effective: EffectivePushPolicy,
}

/// Get the push policy of the app
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/push/policy",
    responses((status = OK, description = "The policy", body = PushPolicyView), NeedsVersion3),
))]
pub async fn get_push_policy(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
) -> Result<Json<PushPolicyView>, ApiError> {
    view(&api, app, None, None).await
}

/// Set the push policy of the app
///
/// Replaces the whole policy, and takes effect within 2 seconds. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/push/policy",
    request_body = PushPolicy,
    responses(
        (status = OK, description = "The policy after the change", body = PushPolicyView),
        NeedsVersion3,
    ),
))]
pub async fn set_push_policy(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Input(new): Input<PushPolicy>,
) -> Result<Json<PushPolicyView>, ApiError> {
    view(&api, app, None, Some(new.check()?)).await
}

/// Remove the push policy of the app
///
/// Restores the defaults; groups keep their overrides. Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/push/policy",
    responses(
        (status = OK, description = "The policy after the change", body = PushPolicyView),
        NeedsVersion3,
    ),
))]
pub async fn remove_push_policy(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
) -> Result<Json<PushPolicyView>, ApiError> {
    view(&api, app, None, Some(push::PushPolicy::default())).await
}

/// Get the push policy of a group
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/push/policy",
    responses((status = OK, description = "The policy", body = PushPolicyView), NeedsVersion3, NoGroup),
))]
pub async fn get_group_push_policy(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
) -> Result<Json<PushPolicyView>, ApiError> {
    view(&api, app, Some(group), None).await
}

/// Set the push policy of a group
///
/// Replaces the whole policy of the group, whose unset fields inherit from the app, and takes effect within 2 seconds. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/push/policy",
    request_body = PushPolicy,
    responses(
        (status = OK, description = "The policy after the change", body = PushPolicyView),
        NeedsVersion3,
        NoGroup,
    ),
))]
pub async fn set_group_push_policy(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
    Input(new): Input<PushPolicy>,
) -> Result<Json<PushPolicyView>, ApiError> {
    view(&api, app, Some(group), Some(new.check()?)).await
}

/// Remove the push policy of a group
///
/// The app's policy applies again. Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}/push/policy",
    responses(
        (status = OK, description = "The policy after the change", body = PushPolicyView),
        NeedsVersion3,
        NoGroup,
    ),
))]
pub async fn remove_group_push_policy(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
) -> Result<Json<PushPolicyView>, ApiError> {
    view(&api, app, Some(group), Some(push::PushPolicy::default())).await
}

/// Reads a policy, after replacing it with `set`.
async fn view(
    api: &Api,
    app: AppId,
    group: Option<GroupId>,
    set: Option<push::PushPolicy>,
) -> Result<Json<PushPolicyView>, ApiError> {
    let inherited = match &group {
        Some(group) => stored(api, app.clone(), None, None)
            .await?
            .inherited(is_direct(api, &app, group).await?),
        None => push::PushPolicy::default(),
    };
    let policy = stored(api, app, group, set).await?;
    Ok(Json(PushPolicyView {
        effective: policy.merged_over(&inherited).into(),
        policy: policy.into(),
    }))
}

async fn stored(
    api: &Api,
    app: AppId,
    group: Option<GroupId>,
    set: Option<push::PushPolicy>,
) -> Result<push::PushPolicy, ApiError> {
    api.call(rpc!(PushRequest::Policy { app, group, set })).await
}
