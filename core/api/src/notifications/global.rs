//! A user's global level and quiet hours.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::NotifyChange;
use throng_protocol::ids::UserId;
use throng_protocol::notify::NotifySetting;

use super::Owner;
use super::json::{NotificationLevel, QuietHours, setting_fields};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Input, Names, clearable};
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion3, NoUser};
use crate::user_numbers::{existing_number, number};
use crate::{Api, now_ms};

/// The settings that apply in all groups of a user. Both can only lower a level.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct UserNotifications {
    /// The global level; `null` if it is unset or has expired.
    level: Option<NotificationLevel>,
    /// When it expires, in Unix milliseconds; `null` if it does not.
    until_ms: Option<u64>,
    /// The quiet hours; `null` if there are none.
    quiet_hours: Option<QuietHours>,
}

/// An update of a user's global settings. An omitted one is kept; `null` removes it.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct UserNotificationsPatch {
    /// The global level.
    #[serde(default, deserialize_with = "clearable")]
    level: Option<Option<NotificationLevel>>,
    /// With `level`: when it expires, in Unix milliseconds; default never.
    #[serde(default, deserialize_with = "clearable")]
    until_ms: Option<Option<u64>>,
    /// The quiet hours, which are replaced as a whole.
    #[serde(default, deserialize_with = "clearable")]
    quiet_hours: Option<Option<QuietHours>>,
}

impl UserNotificationsPatch {
    fn global_level(&self) -> Result<Option<Option<NotifySetting>>, ApiError> {
        match (self.level, self.until_ms) {
            (Some(Some(level)), until_ms) => Ok(Some(Some(level.until(until_ms.flatten())?))),
            (Some(None), None | Some(None)) => Ok(Some(None)),
            (None, None) => Ok(None),
            _ => Err(ApiError::invalid(
                "`until_ms` needs a `level` in the same request",
            )),
        }
    }
}

/// Get the global level and quiet hours of a user
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/notifications",
    responses((status = OK, description = "The settings", body = UserNotifications), NeedsVersion3, NoUser),
))]
pub async fn get_user_notifications(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
) -> Result<Json<UserNotifications>, ApiError> {
    let number = existing_number(&api, &app, &user).await?;
    read(&api, &Owner { app, user, number }).await
}

/// Update the global level and quiet hours of a user
///
/// Registers the user if the name is new. An invalid field rejects the whole update. Idempotent.
#[cfg_attr(test, utoipa::path(
    patch,
    path = "/v1/users/{user}/notifications",
    params(("user" = String, Path, description = "The user, who need not exist yet")),
    request_body = UserNotificationsPatch,
    responses(
        (status = OK, description = "The settings after the update", body = UserNotifications),
        NeedsVersion3,
    ),
))]
pub async fn update_user_notifications(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
    Input(patch): Input<UserNotificationsPatch>,
) -> Result<Json<UserNotifications>, ApiError> {
    let level = patch.global_level()?;
    let hours = patch
        .quiet_hours
        .map(|hours| hours.map(QuietHours::check).transpose());
    let hours = hours.transpose()?;
    let number = number(&api, &app, &user).await?;
    let owner = Owner { app, user, number };
    // First, because only the shard can refuse the zone.
    if let Some(hours) = hours {
        let changed = owner.change(&api, NotifyChange::QuietHours(hours)).await;
        changed.map_err(|error| error.with_parent("quiet_hours", "zone"))?;
    }
    if let Some(level) = level {
        owner.change(&api, NotifyChange::Global(level)).await?;
    }
    read(&api, &owner).await
}

async fn read(api: &Api, owner: &Owner) -> Result<Json<UserNotifications>, ApiError> {
    let now_ms = now_ms();
    let (settings, _) = owner.settings(api, None, now_ms).await?;
    let (level, until_ms) = setting_fields(settings.global, now_ms);
    Ok(Json(UserNotifications {
        level,
        until_ms,
        quiet_hours: settings.quiet_hours.map(QuietHours::from),
    }))
}
