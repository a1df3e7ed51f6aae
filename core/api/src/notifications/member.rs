//! A member's setting and effective level in a group or channel.

use axum::Json;
use axum::extract::State;
use futures_util::future::try_join;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::NotifyChange;
use throng_protocol::ids::{ChannelId, GroupId, UserId};

use super::json::{EffectiveLevel, NotificationLevel, setting_fields};
use super::{Owner, ResolvedDefaults, Scope, app_default};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Input, Names, Parameters};
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion3, NoMember};
use crate::user_numbers::member_number;
use crate::{Api, now_ms};

/// A member's setting for a group or channel, and the level that results from all settings and defaults.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct MemberNotifications {
    /// The member's own setting for exactly this group or channel; `null` if it is unset or has expired.
    level: Option<NotificationLevel>,
    /// When it expires, in Unix milliseconds; `null` if it does not.
    until_ms: Option<u64>,
    /// The level without quiet hours, as in channel lists and the badge count.
    effective: EffectiveLevel,
    /// The level with quiet hours, which decides whether a message notifies.
    current: EffectiveLevel,
    /// Only for a group: the numbers of the channels for which the member has stored a setting, which may have expired. Omitted if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    channel_numbers: Vec<String>,
}

/// A member's new setting.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewNotificationSetting {
    /// The level.
    level: NotificationLevel,
    /// When it expires, in Unix milliseconds; default never.
    until_ms: Option<u64>,
}

/// The time for which levels are computed.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct TimeQuery {
    /// Evaluates the present settings at this time, in Unix milliseconds; default now.
    at_ms: Option<u64>,
}

/// Get a member's notification level in a group
///
/// The levels are those of a channel without a setting or default of its own.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/groups/{group}/notifications",
    params(TimeQuery),
    responses(
        (status = OK, description = "The setting and the levels", body = MemberNotifications),
        NeedsVersion3,
        NoMember,
    ),
))]
pub async fn get_group_notifications(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((user, group)): Names<(UserId, GroupId)>,
    Parameters(query): Parameters<TimeQuery>,
) -> Result<Json<MemberNotifications>, ApiError> {
    read(&api, user, Scope::new(app, group, None), query).await
}

/// Set a member's notification level in a group
///
/// Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/users/{user}/groups/{group}/notifications",
    request_body = NewNotificationSetting,
    responses(
        (status = OK, description = "The setting and the levels after the change", body = MemberNotifications),
        NeedsVersion3,
        NoMember,
    ),
))]
pub async fn set_group_notifications(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((user, group)): Names<(UserId, GroupId)>,
    Input(new): Input<NewNotificationSetting>,
) -> Result<Json<MemberNotifications>, ApiError> {
    write(&api, user, Scope::new(app, group, None), Some(new)).await
}

/// Remove a member's notification level in a group
///
/// Settings for its channels stay. Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/users/{user}/groups/{group}/notifications",
    responses(
        (status = OK, description = "The levels after the change", body = MemberNotifications),
        NeedsVersion3,
        NoMember,
    ),
))]
pub async fn remove_group_notifications(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((user, group)): Names<(UserId, GroupId)>,
) -> Result<Json<MemberNotifications>, ApiError> {
    write(&api, user, Scope::new(app, group, None), None).await
}

/// Get a member's notification level in a channel
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/groups/{group}/channels/{channel}/notifications",
    params(TimeQuery),
    responses(
        (status = OK, description = "The setting and the levels", body = MemberNotifications),
        NeedsVersion3,
        (status = NOT_FOUND, description = "No such group or member, or no channel that the member can access"),
    ),
))]
pub async fn get_channel_notifications(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((user, group, channel)): Names<(UserId, GroupId, ChannelId)>,
    Parameters(query): Parameters<TimeQuery>,
) -> Result<Json<MemberNotifications>, ApiError> {
    read(&api, user, Scope::new(app, group, Some(channel)), query).await
}

/// Set a member's notification level in a channel
///
/// Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/users/{user}/groups/{group}/channels/{channel}/notifications",
    request_body = NewNotificationSetting,
    responses(
        (status = OK, description = "The setting and the levels after the change", body = MemberNotifications),
        NeedsVersion3,
        (status = NOT_FOUND, description = "No such group or member, or no channel that the member can access"),
    ),
))]
pub async fn set_channel_notifications(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((user, group, channel)): Names<(UserId, GroupId, ChannelId)>,
    Input(new): Input<NewNotificationSetting>,
) -> Result<Json<MemberNotifications>, ApiError> {
    write(&api, user, Scope::new(app, group, Some(channel)), Some(new)).await
}

/// Remove a member's notification level in a channel
///
/// Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/users/{user}/groups/{group}/channels/{channel}/notifications",
    responses(
        (status = OK, description = "The levels after the change", body = MemberNotifications),
        NeedsVersion3,
        (status = NOT_FOUND, description = "No such group or member, or no channel that the member can access"),
    ),
))]
pub async fn remove_channel_notifications(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((user, group, channel)): Names<(UserId, GroupId, ChannelId)>,
) -> Result<Json<MemberNotifications>, ApiError> {
    write(&api, user, Scope::new(app, group, Some(channel)), None).await
}

async fn read(
    api: &Api,
    user: UserId,
    scope: Scope,
    query: TimeQuery,
) -> Result<Json<MemberNotifications>, ApiError> {
    let (owner, resolved) = resolve(api, user, &scope).await?;
    levels(
        api,
        &owner,
        &scope.group,
        &resolved,
        query.at_ms.unwrap_or_else(now_ms),
    )
    .await
}

async fn write(
    api: &Api,
    user: UserId,
    scope: Scope,
    new: Option<NewNotificationSetting>,
) -> Result<Json<MemberNotifications>, ApiError> {
    let setting = new.map(|new| new.level.until(new.until_ms)).transpose()?;
    let (owner, resolved) = resolve(api, user, &scope).await?;
    let change = NotifyChange::Level {
        group: scope.group.clone(),
        since: resolved.defaults.since,
        channel: resolved.channel,
        setting,
    };
    owner.change(api, change).await?;
    levels(api, &owner, &scope.group, &resolved, now_ms()).await
}

/// Checks the user's membership and access.
async fn resolve(api: &Api, user: UserId, scope: &Scope) -> Result<(Owner, ResolvedDefaults), ApiError> {
    let number = member_number(api, &scope.app, &scope.group, &user).await?;
    let app = scope.app.clone();
    Ok((
        Owner { app, user, number },
        scope.resolve(api, Some(number)).await?,
    ))
}

async fn levels(
    api: &Api,
    owner: &Owner,
    group: &GroupId,
    resolved: &ResolvedDefaults,
    at_ms: u64,
) -> Result<Json<MemberNotifications>, ApiError> {
    let settings = owner.settings(api, Some(group.clone()), at_ms);
    let ((settings, local), app_default) = try_join(settings, app_default(api, &owner.app)).await?;
    let preferences = settings.preferences(app_default, (group, &resolved.defaults), resolved.channel);
    let setting = match resolved.channel {
        Some(_) => preferences.channel,
        None => preferences.group,
    };
    let (level, until_ms) = setting_fields(setting, at_ms);
    let stored = settings.groups.get(group);
    let stored =
        stored.filter(|stored| resolved.channel.is_none() && stored.since == resolved.defaults.since);
    let channels = stored.into_iter().flat_map(|stored| stored.channels.keys());
    Ok(Json(MemberNotifications {
        channel_numbers: channels.map(|number| number.0.to_string()).collect(),
        level,
        until_ms,
        effective: preferences.level(at_ms, None).into(),
        current: preferences.level(at_ms, local).into(),
    }))
}
