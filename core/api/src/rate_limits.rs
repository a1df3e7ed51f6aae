//! The endpoints that read and set rate limits, and the removal of the limits of deleted groups and channels.

mod json;

use axum::Json;
use axum::extract::State;
use throng_protocol::cluster::{ChannelNames, GroupRequest, LimitsRequest, RuleChange};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, GroupId, UserId};
use throng_protocol::rate_limit::{Rule, Scope, Target};
use throng_protocol::rpc;

pub use self::json::{AppRateLimits, RateLimits, RateLimitsPatch};
use crate::caller::Caller;
use crate::channel_lookup::find_channel;
use crate::error::ApiError;
use crate::input::{Input, Names};
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion3, NoChannel, NoGroup};
use crate::{Api, user_numbers};

/// Get the rate limits of the app
///
/// The app-wide limits, which only the cluster's operator sets, and the defaults for each group, channel and user.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/rate-limits",
    responses((status = OK, description = "The limits of each scope", body = AppRateLimits), NeedsVersion3),
))]
pub async fn get_app_rate_limits(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
) -> Result<Json<AppRateLimits>, ApiError> {
    let targets = Scope::ALL.iter().copied().flat_map(defaults).collect();
    Ok(Json(AppRateLimits::new(&rules(&api, &app, targets).await?)))
}

/// Get the default rate limits of groups, channels or users
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/rate-limits/defaults/{scope}",
    params(("scope" = String, Path, description = "`group`, `channel` or `user`")),
    responses((status = OK, description = "The defaults in effect", body = RateLimits), NeedsVersion3),
))]
pub async fn get_default_rate_limits(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(scope): Names<String>,
) -> Result<Json<RateLimits>, ApiError> {
    effective(&api, &app, default_target(&scope)?).await
}

/// Update the default rate limits of groups, channels or users
///
/// A default applies to each of them that has no limit of its own, in place of the operator's default. Idempotent.
#[cfg_attr(test, utoipa::path(
    patch,
    path = "/v1/rate-limits/defaults/{scope}",
    params(("scope" = String, Path, description = "`group`, `channel` or `user`")),
    request_body = RateLimitsPatch,
    responses(
        (status = OK, description = "The defaults in effect after the update", body = RateLimits),
        (status = FORBIDDEN, description = "The cluster version is below 3, or the app has too many limits"),
    ),
))]
pub async fn update_default_rate_limits(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(scope): Names<String>,
    Input(patch): Input<RateLimitsPatch>,
) -> Result<Json<RateLimits>, ApiError> {
    let target = default_target(&scope)?;
    change(&api, &app, patch.check(target.scope())?.changes(&target, None)).await?;
    effective(&api, &app, target).await
}

/// Get the rate limits of a group
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/rate-limits",
    responses((status = OK, description = "The limits in effect", body = RateLimits), NeedsVersion3, NoGroup),
))]
pub async fn get_group_rate_limits(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
) -> Result<Json<RateLimits>, ApiError> {
    api.call(rpc!(GroupRequest::Info).of(&app, &group)).await?;
    effective(&api, &app, Target::Group(group)).await
}

/// Update the rate limits of a group
///
/// They count the requests of all its members in all its channels together. Idempotent.
#[cfg_attr(test, utoipa::path(
    patch,
    path = "/v1/groups/{group}/rate-limits",
    request_body = RateLimitsPatch,
    responses(
        (status = OK, description = "The limits in effect after the update", body = RateLimits),
        (status = FORBIDDEN, description = "The cluster version is below 3, or the app has too many limits"),
        NoGroup,
    ),
))]
pub async fn update_group_rate_limits(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
    Input(patch): Input<RateLimitsPatch>,
) -> Result<Json<RateLimits>, ApiError> {
    let target = Target::Group(group.clone());
    let changes = patch.check(Scope::Group)?.changes(&target, None);
    api.call(rpc!(GroupRequest::Info).of(&app, &group)).await?;
    change(&api, &app, changes).await?;
    // A concurrent deletion may have removed the rules before this change, and the next group of the name would inherit it.
    if let Err(error) = api.call(rpc!(GroupRequest::Info).of(&app, &group)).await {
        if error.code() == Code::GroupUnknown {
            remove_deleted(&api, &app, RuleChange::RemoveGroup(group)).await?;
        }
        return Err(error);
    }
    effective(&api, &app, target).await
}

/// Get the rate limits of a channel
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/rate-limits",
    responses(
        (status = OK, description = "The limits in effect", body = RateLimits),
        NeedsVersion3,
        NoChannel,
    ),
))]
pub async fn get_channel_rate_limits(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
) -> Result<Json<RateLimits>, ApiError> {
    let info = find_channel(&api, app, group, channel).await?;
    effective(&api, &info.app, Target::Channel(info.number)).await
}

/// Update the rate limits of a channel
///
/// They count the requests of all members together, except `slow_mode`, which applies to each. Idempotent.
#[cfg_attr(test, utoipa::path(
    patch,
    path = "/v1/groups/{group}/channels/{channel}/rate-limits",
    request_body = RateLimitsPatch,
    responses(
        (status = OK, description = "The limits in effect after the update", body = RateLimits),
        (status = FORBIDDEN, description = "The cluster version is below 3, or the app has too many limits"),
        NoChannel,
    ),
))]
pub async fn update_channel_rate_limits(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    Input(patch): Input<RateLimitsPatch>,
) -> Result<Json<RateLimits>, ApiError> {
    let update = patch.check(Scope::Channel)?;
    let info = find_channel(&api, app.clone(), group.clone(), channel.clone()).await?;
    let target = Target::Channel(info.number);
    let names = ChannelNames { group, channel };
    change(&api, &app, update.changes(&target, Some(&names))).await?;
    effective(&api, &app, target).await
}

/// Get the rate limits of a user
///
/// A user who does not exist yet has the defaults.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/rate-limits",
    responses((status = OK, description = "The limits in effect", body = RateLimits), NeedsVersion3),
))]
pub async fn get_user_rate_limits(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
) -> Result<Json<RateLimits>, ApiError> {
    let number = user_numbers::number_or_zero(&api, &app, &user).await?;
    effective(&api, &app, Target::User(number)).await
}

/// Update the rate limits of a user
///
/// They count the user's requests on all devices and in all groups together. Setting a limit registers a user who does not
/// exist yet. Idempotent.
#[cfg_attr(test, utoipa::path(
    patch,
    path = "/v1/users/{user}/rate-limits",
    request_body = RateLimitsPatch,
    responses(
        (status = OK, description = "The limits in effect after the update", body = RateLimits),
        (status = FORBIDDEN, description = "The cluster version is below 3, or the app has too many limits"),
    ),
))]
pub async fn update_user_rate_limits(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
    Input(patch): Input<RateLimitsPatch>,
) -> Result<Json<RateLimits>, ApiError> {
    let update = patch.check(Scope::User)?;
    let target = Target::User(if update.sets_any() {
        user_numbers::number(&api, &app, &user).await?
    } else {
        user_numbers::number_or_zero(&api, &app, &user).await?
    });
    change(&api, &app, update.changes(&target, None)).await?;
    effective(&api, &app, target).await
}

/// Removes the rules of a group or channel that is being deleted. They are in another shard, so this is a separate step.
pub async fn remove_deleted(api: &Api, app: &AppId, removal: RuleChange) -> Result<(), ApiError> {
    match change(api, app, vec![removal]).await {
        // Below cluster version 3 there are no rules.
        Err(error) if error.code() == Code::NotSupported => Ok(()),
        result => result,
    }
}

/// The target of the back end's defaults for the scope in a path.
pub fn default_target(name: &str) -> Result<Target, ApiError> {
    match name.parse::<Scope>() {
        Ok(Scope::App) => Err(ApiError::invalid(
            "the path: `scope` is group, channel or user; the cluster's operator sets app-wide limits, with `throng ctl limits`",
        )),
        Ok(scope) => Ok(Target::Each(scope)),
        Err(_) => Err(ApiError::invalid("the path: `scope` is group, channel or user")),
    }
}

fn defaults(scope: Scope) -> [Target; 2] {
    [Target::Operator(scope), Target::Each(scope)]
}

/// The limits of a target, including the inherited ones.
async fn effective(api: &Api, app: &AppId, target: Target) -> Result<Json<RateLimits>, ApiError> {
    let scope = target.scope();
    let mut targets = [&defaults(scope)[..], &[target]].concat();
    targets.dedup();
    Ok(Json(RateLimits::new(scope, &rules(api, app, targets).await?)))
}

async fn rules(api: &Api, app: &AppId, targets: Vec<Target>) -> Result<Vec<Rule>, ApiError> {
    let app = app.clone();
    let rules = api.call(rpc!(LimitsRequest::Get { app, targets })).await?;
    Ok(rules.into_iter().map(|named| named.rule).collect())
}

async fn change(api: &Api, app: &AppId, changes: Vec<RuleChange>) -> Result<(), ApiError> {
    let app = app.clone();
    api.call(rpc!(LimitsRequest::Change { app, changes })).await
}
