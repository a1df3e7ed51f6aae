//! The endpoints that select word lists and a hook for an app or a group.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::GroupRequest;
use throng_protocol::cluster::moderation::{ModerationChange, ModerationPolicy};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId};
use throng_protocol::rpc;

use super::{change, read};
use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Input, Names};
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion4, NoGroup};

type PolicyResponse = Result<Json<EffectiveModeration>, ApiError>;

/// A moderation policy. It replaces the previous one as a whole.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct NewModerationPolicy {
    /// The names of word lists; default: none.
    word_lists: Option<Vec<String>>,
    /// The name of a pre-send hook; default: none.
    hook: Option<String>,
}

/// The moderation policy in effect.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = ModerationInEffect))]
pub(super) struct EffectiveModeration {
    /// The names of its word lists.
    word_lists: Vec<String>,
    /// The name of its pre-send hook, or null.
    hook: Option<String>,
    /// Whether it is the app's default, and not a group's own policy.
    default: bool,
}

/// Get the app's default moderation policy
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/moderation/policy",
    responses((status = OK, description = "The policy", body = EffectiveModeration), NeedsVersion4),
))]
pub(super) async fn get_moderation_policy(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
) -> PolicyResponse {
    effective(&api, &app, None).await
}

/// Set the app's default moderation policy
///
/// It applies to the groups without a policy of their own, to direct chats, to the names of new groups, and to profiles. A role can change
/// only `word_lists`. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/moderation/policy",
    request_body = NewModerationPolicy,
    responses((status = OK, description = "The policy", body = EffectiveModeration), NeedsVersion4),
))]
pub(super) async fn set_moderation_policy(
    State(api): State<Api>,
    Caller { app, identity }: Caller,
    Input(new): Input<NewModerationPolicy>,
) -> PolicyResponse {
    if identity.role.is_none() {
        return set(&api, &app, None, Some(new)).await;
    }
    // The hook decides where messages go for review. The change below leaves it alone, even if a back end replaces it meanwhile.
    if new.hook != read(&api, &app, None).await?.0.default.hook {
        let text = "a role cannot change the hook of a policy; send the current `hook`";
        return Err(ApiError::new(Code::Forbidden, text));
    }
    let word_lists = new.word_lists.unwrap_or_default();
    change(&api, &app, ModerationChange::SelectWordLists(word_lists)).await?;
    effective(&api, &app, None).await
}

/// Clear the app's default moderation policy
///
/// Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/moderation/policy",
    responses((status = OK, description = "The empty policy", body = EffectiveModeration), NeedsVersion4),
))]
pub(super) async fn remove_moderation_policy(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
) -> PolicyResponse {
    set(&api, &app, None, None).await
}

/// Get the moderation policy of a group
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/moderation",
    responses((status = OK, description = "The policy in effect", body = EffectiveModeration), NeedsVersion4, NoGroup),
))]
pub(super) async fn get_group_moderation_policy(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
) -> PolicyResponse {
    api.call(rpc!(GroupRequest::Info).of(&app, &group)).await?;
    effective(&api, &app, Some(group)).await
}

/// Set the moderation policy of a group
///
/// It applies in place of the app's default, so an empty one exempts the group. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/moderation",
    request_body = NewModerationPolicy,
    responses(
        (status = OK, description = "The policy", body = EffectiveModeration),
        (status = FORBIDDEN, description = "The cluster version is below 4, or 10,000 groups of the app have a policy"),
        NoGroup,
    ),
))]
pub(super) async fn set_group_moderation_policy(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
    Input(new): Input<NewModerationPolicy>,
) -> PolicyResponse {
    api.call(rpc!(GroupRequest::Info).of(&app, &group)).await?;
    let policy = set(&api, &app, Some(group.clone()), Some(new)).await?;
    // A concurrent deletion may have removed the policy before this change, and the next group of the name would inherit it.
    if let Err(error) = api.call(rpc!(GroupRequest::Info).of(&app, &group)).await {
        if error.code() == Code::GroupUnknown {
            remove_override(&api, &app, &group).await?;
        }
        return Err(error);
    }
    Ok(policy)
}

/// Return a group to the app's default moderation policy
///
/// Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}/moderation",
    responses((status = OK, description = "The policy in effect", body = EffectiveModeration), NeedsVersion4),
))]
pub(super) async fn remove_group_moderation_policy(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
) -> PolicyResponse {
    set(&api, &app, Some(group), None).await
}

/// Removes the policy of a group that is being deleted. It is in another shard, so this is a separate step.
pub(crate) async fn remove_override(api: &Api, app: &AppId, group: &GroupId) -> Result<(), ApiError> {
    let (group, policy) = (Some(group.clone()), None);
    // A change waits for all nodes, which a group without a policy need not.
    match read(api, app, group.clone()).await {
        Ok((_, Some(_))) => change(api, app, ModerationChange::SetPolicy { group, policy }).await,
        // Below cluster version 4 there are no policies.
        Err(error) if error.code() != Code::NotSupported => Err(error),
        _ => Ok(()),
    }
}

/// Validates the form of a policy. Only the cluster knows the names in it.
pub(crate) fn check_policy(body: &str) -> Result<(), ApiError> {
    crate::setting_checks::parse::<NewModerationPolicy>(body).map(drop)
}

async fn set(
    api: &Api,
    app: &AppId,
    group: Option<GroupId>,
    new: Option<NewModerationPolicy>,
) -> PolicyResponse {
    let policy = new.map(|new| ModerationPolicy {
        word_lists: new.word_lists.unwrap_or_default(),
        hook: new.hook,
    });
    change(
        api,
        app,
        ModerationChange::SetPolicy {
            group: group.clone(),
            policy,
        },
    )
    .await?;
    effective(api, app, group).await
}

async fn effective(api: &Api, app: &AppId, group: Option<GroupId>) -> PolicyResponse {
    let (config, group_policy) = read(api, app, group).await?;
    let default = group_policy.is_none();
    let ModerationPolicy { word_lists, hook } = group_policy.unwrap_or(config.default);
    Ok(Json(EffectiveModeration {
        word_lists,
        hook,
        default,
    }))
}
