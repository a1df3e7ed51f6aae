//! The default levels of groups and channels.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::NotifyRequest;
use throng_protocol::ids::{ChannelId, GroupId};
use throng_protocol::rpc;

use super::{NotificationLevel, ResolvedDefaults, Scope};
use crate::Api;
use crate::access_requests::Actor;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Input, Names, Parameters};
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion3, NoChannel, NoGroup};

/// The default level of a group or channel, which applies to members without a setting of their own.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct NotificationDefault {
    /// The default of exactly this group or channel; `null` if it has none.
    level: Option<NotificationLevel>,
    /// Whether the group is large (more than 500 members; kicks and leaves do not reset this).
    /// Without any setting or default, its level is then `mentions`.
    large_group: bool,
}

impl From<ResolvedDefaults> for NotificationDefault {
    fn from(ResolvedDefaults { defaults, channel }: ResolvedDefaults) -> Self {
        let level = match channel {
            Some(channel) => defaults.channels.get(&channel).copied(),
            None => defaults.level,
        };
        Self {
            level: level.map(NotificationLevel),
            large_group: defaults.large,
        }
    }
}

/// A new default.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewNotificationDefault {
    /// The level.
    level: NotificationLevel,
}

/// Get the default notification level of a group
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/notifications",
    responses((status = OK, description = "The default", body = NotificationDefault), NeedsVersion3, NoGroup),
))]
pub async fn get_group_notification_default(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
) -> Result<Json<NotificationDefault>, ApiError> {
    let scope = Scope::new(app, group, None);
    Ok(Json(scope.resolve(&api, None).await?.into()))
}

/// Set the default notification level of a group
///
/// Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/notifications",
    params(Actor),
    request_body = NewNotificationDefault,
    responses(
        (status = OK, description = "The default after the change", body = NotificationDefault),
        (status = FORBIDDEN, description = "The member in `by` lacks `manage`, or the cluster version is below 3"),
        NoGroup,
    ),
))]
pub async fn set_group_notification_default(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
    Parameters(actor): Parameters<Actor>,
    Input(new): Input<NewNotificationDefault>,
) -> Result<Json<NotificationDefault>, ApiError> {
    write(&api, Scope::new(app, group, None), &actor, Some(new.level)).await
}

/// Remove the default notification level of a group
///
/// Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}/notifications",
    params(Actor),
    responses(
        (status = OK, description = "The default after the change", body = NotificationDefault),
        (status = FORBIDDEN, description = "The member in `by` lacks `manage`, or the cluster version is below 3"),
        NoGroup,
    ),
))]
pub async fn remove_group_notification_default(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
    Parameters(actor): Parameters<Actor>,
) -> Result<Json<NotificationDefault>, ApiError> {
    write(&api, Scope::new(app, group, None), &actor, None).await
}

/// Get the default notification level of a channel
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/notifications",
    responses(
        (status = OK, description = "The default", body = NotificationDefault),
        NeedsVersion3,
        NoChannel,
    ),
))]
pub async fn get_channel_notification_default(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
) -> Result<Json<NotificationDefault>, ApiError> {
    let scope = Scope::new(app, group, Some(channel));
    Ok(Json(scope.resolve(&api, None).await?.into()))
}

/// Set the default notification level of a channel
///
/// Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/channels/{channel}/notifications",
    params(Actor),
    request_body = NewNotificationDefault,
    responses(
        (status = OK, description = "The default after the change", body = NotificationDefault),
        (status = FORBIDDEN, description = "The member in `by` lacks `manage`, or the cluster version is below 3"),
        NoChannel,
    ),
))]
pub async fn set_channel_notification_default(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    Parameters(actor): Parameters<Actor>,
    Input(new): Input<NewNotificationDefault>,
) -> Result<Json<NotificationDefault>, ApiError> {
    write(
        &api,
        Scope::new(app, group, Some(channel)),
        &actor,
        Some(new.level),
    )
    .await
}

/// Remove the default notification level of a channel
///
/// Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}/channels/{channel}/notifications",
    params(Actor),
    responses(
        (status = OK, description = "The default after the change", body = NotificationDefault),
        (status = FORBIDDEN, description = "The member in `by` lacks `manage`, or the cluster version is below 3"),
        NoChannel,
    ),
))]
pub async fn remove_channel_notification_default(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    Parameters(actor): Parameters<Actor>,
) -> Result<Json<NotificationDefault>, ApiError> {
    write(&api, Scope::new(app, group, Some(channel)), &actor, None).await
}

async fn write(
    api: &Api,
    Scope { app, group, channel }: Scope,
    actor: &Actor,
    level: Option<NotificationLevel>,
) -> Result<Json<NotificationDefault>, ApiError> {
    let by = actor.number(api, &app, &group).await?;
    let request = rpc!(NotifyRequest::SetDefault {
        app,
        group,
        channel,
        by,
        level: level.map(|level| level.0),
    });
    Ok(Json(ResolvedDefaults::fetch(api, request).await?.into()))
}
