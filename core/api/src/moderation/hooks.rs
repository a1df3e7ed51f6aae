//! The endpoints that manage pre-send hooks.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::moderation::{
    HOOK_TIMEOUT_MS, HOOK_TIMEOUT_MS_MAX, Hook, HookStatus, ModerationChange, ModerationRequest,
};
use throng_protocol::code::Code;
use throng_protocol::ids::AppId;
use throng_protocol::rpc;

use super::{DeletedListOrHook, NamedResource, change, read};
use crate::Api;
use crate::caller::{Caller, Identity};
use crate::error::ApiError;
use crate::input::Input;
#[cfg(test)]
use crate::openapi::responses::NeedsVersion4;
use crate::webhooks::{parse_url, secret_or_random};

/// The fate of a message whose review has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
enum OnFailure {
    /// Fail open.
    Allow,
    /// Fail closed: the sender gets a retryable error.
    Reject,
}

/// A pre-send hook to create or replace.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct NewPreSendHook {
    /// The receiver, under the rules for webhooks: HTTPS on a public address, unless the operator has allowed its origin.
    #[cfg_attr(test, schema(example = "https://hooks.example.com/review"))]
    url: String,
    /// How long a call may take; default 1,000.
    #[cfg_attr(test, schema(minimum = 1, maximum = 5000))]
    timeout_ms: Option<u32>,
    on_failure: OnFailure,
    /// Whether it also reviews clients' display names, names of new groups and channels, titles and topics; default false. Needs cluster
    /// version 5.
    review_names: Option<bool>,
    /// The signing secret: `whsec_` and the base64 of 24 to 64 bytes. Default: the current one, or a random one for a new hook.
    secret: Option<String>,
}

/// A pre-send hook and its status. The counts start at its last change, and are kept only in the memory of the core nodes.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct PreSendHook {
    /// The name.
    name: String,
    /// The receiver.
    url: String,
    /// How long a call may take.
    timeout_ms: u32,
    /// `allow` or `reject`.
    on_failure: &'static str,
    /// Whether it also reviews names, titles and topics.
    review_names: bool,
    /// The signing secret; only in the response to `PUT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    secret: Option<String>,
    /// The number of finished calls, including the failed ones.
    calls: u64,
    /// The number of failed calls.
    failures: u64,
    /// The number of open circuit breakers. Each group has one per core node.
    open_breakers: u64,
    /// The last failure, even if calls have succeeded since.
    last_error: Option<FailedReview>,
}

/// A failed call of a hook.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct FailedReview {
    /// When the call began, in Unix milliseconds.
    at_ms: u64,
    /// The group of the message; `(profiles)` for a display name.
    group: String,
    /// The cause.
    text: String,
}

/// The pre-send hooks of an app.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct PreSendHooks {
    /// The hooks, ordered by name.
    hooks: Vec<PreSendHook>,
}

/// List the app's pre-send hooks
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/moderation/hooks",
    responses((status = OK, description = "The hooks", body = PreSendHooks), NeedsVersion4),
))]
pub(super) async fn list_hooks(
    State(api): State<Api>,
    Caller { app, identity }: Caller,
) -> Result<Json<PreSendHooks>, ApiError> {
    let hooks = all(&api, app, &identity, false).await?;
    Ok(Json(PreSendHooks { hooks }))
}

/// Create or replace a pre-send hook
///
/// It is called wherever a policy selects it. A change closes its circuit breakers. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/moderation/hooks/{name}",
    request_body = NewPreSendHook,
    responses(
        (status = OK, description = "The hook, with its secret", body = PreSendHook),
        (status = FORBIDDEN, description = "The cluster version is below 4 (5 for `review_names`), or the app has 64 hooks"),
    ),
))]
pub(super) async fn put_hook(
    State(api): State<Api>,
    resource: NamedResource,
    Input(new): Input<NewPreSendHook>,
) -> Result<Json<PreSendHook>, ApiError> {
    let timeout_ms = new.timeout_ms.unwrap_or(HOOK_TIMEOUT_MS);
    if !(1..=HOOK_TIMEOUT_MS_MAX).contains(&timeout_ms) {
        let text = format!("`timeout_ms` is 1 to {HOOK_TIMEOUT_MS_MAX}, not {timeout_ms}");
        return Err(ApiError::invalid(text));
    }
    let hook = Hook {
        name: resource.name.clone(),
        url: parse_url(&api, &new.url).map_err(|problem| ApiError::invalid(format!("`url`: {problem}")))?,
        secret: secret_or_random(new.secret.as_deref())?,
        timeout_ms,
        fails_open: new.on_failure == OnFailure::Allow,
        reviews_names: new.review_names.unwrap_or(false),
    };
    let keeps_secret = new.secret.is_none();
    change(
        &api,
        &resource.app,
        ModerationChange::PutHook { hook, keeps_secret },
    )
    .await?;
    handle_one(&api, resource, true).await
}

/// Get a pre-send hook with its last error
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/moderation/hooks/{name}",
    responses(
        (status = OK, description = "The hook", body = PreSendHook),
        NeedsVersion4,
        (status = NOT_FOUND, description = "No such hook"),
    ),
))]
pub(super) async fn get_hook(
    State(api): State<Api>,
    resource: NamedResource,
) -> Result<Json<PreSendHook>, ApiError> {
    handle_one(&api, resource, false).await
}

/// Delete a pre-send hook
///
/// Messages then pass without a review. Policies keep its name, so a new hook of that name applies at once. Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/moderation/hooks/{name}",
    responses((status = OK, description = "The hook does not exist any more", body = DeletedListOrHook), NeedsVersion4),
))]
pub(super) async fn delete_hook(
    State(api): State<Api>,
    NamedResource { app, name, .. }: NamedResource,
) -> Result<Json<DeletedListOrHook>, ApiError> {
    let (config, _) = read(&api, &app, None).await?;
    let existed = config.hooks.iter().any(|hook| hook.name == name);
    change(&api, &app, ModerationChange::DeleteHook { name: name.clone() }).await?;
    Ok(Json(DeletedListOrHook { name, existed }))
}

async fn handle_one(
    api: &Api,
    NamedResource { app, name, identity }: NamedResource,
    with_secret: bool,
) -> Result<Json<PreSendHook>, ApiError> {
    let hooks = all(api, app, &identity, with_secret).await?;
    let hook = hooks.into_iter().find(|hook| hook.name == name);
    hook.map(Json)
        .ok_or_else(|| ApiError::new(Code::TargetUnknown, format!("there is no hook {name}")))
}

async fn all(
    api: &Api,
    app: AppId,
    identity: &Identity,
    with_secrets: bool,
) -> Result<Vec<PreSendHook>, ApiError> {
    let (config, _) = read(api, &app, None).await?;
    let statuses = api.call(rpc!(ModerationRequest::HookStatus { app })).await?;
    let describe = |hook: Hook| {
        let status = statuses.iter().find(|(name, _)| *name == hook.name);
        let status: HookStatus = status.map(|(_, status)| status.clone()).unwrap_or_default();
        PreSendHook {
            name: hook.name,
            url: identity.visible_url(hook.url),
            timeout_ms: hook.timeout_ms,
            on_failure: if hook.fails_open { "allow" } else { "reject" },
            review_names: hook.reviews_names,
            secret: with_secrets.then_some(hook.secret),
            calls: status.calls,
            failures: status.failures,
            open_breakers: status.open_breakers,
            last_error: status.last_error.map(|error| FailedReview {
                at_ms: error.at_ms,
                group: error.group.to_string(),
                text: error.text,
            }),
        }
    };
    Ok(config.hooks.into_iter().map(describe).collect())
}
