//! The endpoints of a user's devices, and sign-out. No response contains a push token or a key.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::DeviceOperation;
use throng_protocol::device::{self, ListedDevice, PushKeys};
use throng_protocol::ids::{AppId, DeviceId, UserId, UserNumber};
use throng_protocol::rpc;
use tokio::time::sleep;

use crate::caller::Caller;
use crate::directory::UsersAfter;
use crate::error::ApiError;
use crate::input::{Names, Parameters, SecretInput};
use crate::limits::{LOOKUP_CONCURRENCY, SIGN_OUT_WAIT_MAX};
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion3, NoUser};
use crate::user_numbers::{existing_number, number};
use crate::{Api, now_ms};

/// A registered device.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Device {
    /// The name, unique among the user's devices.
    name: String,
    /// The push provider; empty if the device receives no pushes.
    provider: String,
    /// The last four characters of the push token; empty if it has fewer than 16.
    token_hint: String,
    /// A BCP 47 language tag; empty if unknown.
    language: String,
    /// Whether notifications omit the message text.
    hide_previews: bool,
    /// The time of the last registration, to within a day, in Unix milliseconds.
    seen_ms: u64,
}

impl From<ListedDevice> for Device {
    fn from(device: ListedDevice) -> Self {
        Self {
            name: device.name.to_string(),
            provider: device.provider,
            token_hint: device.token_hint,
            language: device.language,
            hide_previews: device.hide_previews,
            seen_ms: device.seen_ms,
        }
    }
}

/// A user's devices.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Devices {
    /// At most 20, sorted by name.
    devices: Vec<Device>,
    /// Whether a connected client of the user has reported input within the last minute.
    active: bool,
    /// Only after a removal: whether the device existed.
    #[serde(skip_serializing_if = "Option::is_none")]
    existed: Option<bool>,
}

/// A device's registration.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewDevice {
    /// The push provider, such as `apns`, `fcm` or `webpush`. Omit it for a device that receives no pushes.
    #[cfg_attr(test, schema(example = "fcm"))]
    provider: Option<String>,
    /// With `provider`: the push token, at most 2,048 printable ASCII characters. For `webpush`, the subscription's endpoint.
    token: Option<String>,
    /// The keys that encrypt pushes (RFC 8291); required for `webpush`.
    keys: Option<NewPushKeys>,
    /// A BCP 47 language tag.
    #[cfg_attr(test, schema(example = "en-US"))]
    language: Option<String>,
    /// Whether notifications omit the message text; default `false`.
    hide_previews: Option<bool>,
    /// Whether the badge count in its pushes includes the user's threads; default `false`. Ignored below cluster version 5.
    thread_badge: Option<bool>,
}

/// The `keys` of a browser's `PushSubscription.toJSON()`: base64url or base64, with or without padding.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct NewPushKeys {
    /// An uncompressed P-256 public key, 65 bytes.
    p256dh: String,
    /// The authentication secret, 16 bytes.
    auth: String,
}

impl NewDevice {
    /// Validates everything but that the key is on the curve, which the user's shard checks.
    fn check(self) -> Result<device::Device, ApiError> {
        let decode = |field: &str, text: &str| {
            let bytes =
                URL_SAFE_NO_PAD.decode(text.trim_end_matches('=').replace('+', "-").replace('/', "_"));
            bytes.map_err(|_| ApiError::invalid(format!("`keys.{field}`: must be base64url or base64")))
        };
        let mut device =
            device::Device::new(self.provider.unwrap_or_default(), self.token.unwrap_or_default());
        if let Some(keys) = self.keys {
            let (p256dh, auth) = (decode("p256dh", &keys.p256dh)?, decode("auth", &keys.auth)?);
            device.keys = Some(PushKeys::new(p256dh, auth));
        }
        device.language = self.language.unwrap_or_default();
        device.hide_previews = self.hide_previews.unwrap_or_default();
        device.thread_badge = self.thread_badge.unwrap_or_default();
        device.check().map_err(|error| {
            let parent = match error.field {
                "p256dh" | "auth" => "keys.",
                _ => "",
            };
            ApiError::invalid(format!("`{parent}{}`: {}", error.field, error.problem))
        })?;
        Ok(device)
    }
}

/// A completed sign-out.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct SignOut {
    /// Tokens issued up to this time are revoked, in Unix milliseconds.
    at_ms: u64,
}

/// List the devices of a user
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/devices",
    responses((status = OK, description = "The devices", body = Devices), NeedsVersion3, NoUser),
))]
pub async fn list_devices(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
) -> Result<Json<Devices>, ApiError> {
    let number = existing_number(&api, &app, &user).await?;
    list(&api, &app, &user, number).await
}

/// Register a device of a user
///
/// Replaces the device of this name, and registers the user if the name is new. Any other device with the same push token is removed
/// before the response. A 21st device evicts the least recently seen. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/users/{user}/devices/{device}",
    params(("user" = String, Path, description = "The user, who need not exist yet")),
    request_body = NewDevice,
    responses(
        (status = OK, description = "The user's devices after the change", body = Devices),
        NeedsVersion3,
    ),
))]
pub async fn register_device(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((user, name)): Names<(UserId, DeviceId)>,
    SecretInput(new): SecretInput<NewDevice>,
) -> Result<Json<Devices>, ApiError> {
    let operation = rpc!(DeviceOperation::Register {
        name,
        device: new.check()?,
        issued_ms: None,
    });
    let number = number(&api, &app, &user).await?;
    let registered = api.call(operation.of(&app, &user, number)).await;
    registered.map_err(|error| error.with_parent("keys", "p256dh"))?;
    list(&api, &app, &user, number).await
}

/// The devices of a page of users.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct AppDevices {
    /// Those of the page's users who have a device, by name.
    users: Vec<UserDevices>,
    /// The `after` of the next page, which may be empty; null on the last page.
    next: Option<String>,
}

/// A user and the user's devices.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct UserDevices {
    /// The user.
    user: String,
    /// At most 20, sorted by name.
    devices: Vec<Device>,
}

/// List the devices of all users
///
/// For an audit, as after the leak of a token key. A page covers up to `limit` users, whether or not they have devices.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/devices",
    params(UsersAfter),
    responses((status = OK, description = "A page of users with their devices", body = AppDevices)),
))]
pub async fn list_app_devices(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Parameters(paging): Parameters<UsersAfter>,
) -> Result<Json<AppDevices>, ApiError> {
    let (page, next) = paging.read(&api, &app).await?;
    let api = &api;
    let app = &app;
    let lists = stream::iter(page).map(|(user, number)| async move {
        let Json(Devices { devices, .. }) = list(api, app, &user, number).await?;
        Ok::<_, ApiError>(UserDevices {
            user: user.to_string(),
            devices,
        })
    });
    let mut users: Vec<UserDevices> = lists.buffered(LOOKUP_CONCURRENCY).try_collect().await?;
    users.retain(|user| !user.devices.is_empty());
    let next = next.map(|user| user.to_string());
    Ok(Json(AppDevices { users, next }))
}

/// Remove a device of a user
///
/// Ends no session. Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/users/{user}/devices/{device}",
    responses(
        (status = OK, description = "The user's devices after the change", body = Devices),
        NeedsVersion3,
        NoUser,
    ),
))]
pub async fn remove_device(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((user, name)): Names<(UserId, DeviceId)>,
) -> Result<Json<Devices>, ApiError> {
    let number = existing_number(&api, &app, &user).await?;
    let Json(before) = list(&api, &app, &user, number).await?;
    let existed = Some(before.devices.iter().any(|device| device.name == name.as_str()));
    api.call(rpc!(DeviceOperation::Remove { name }).of(&app, &user, number))
        .await?;
    let Json(after) = list(&api, &app, &user, number).await?;
    Ok(Json(Devices { existed, ..after }))
}

/// Sign a user out everywhere
///
/// Removes all devices, ends all sessions and revokes the tokens issued so far. The response takes up to a second; tokens issued after it
/// are valid. Registers the user if the name is new, so that tokens are revoked before their first use too.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/users/{user}/sign-out",
    params(("user" = String, Path, description = "The user, who need not exist yet")),
    responses((status = OK, description = "The time of the sign-out", body = SignOut), NeedsVersion3),
))]
pub async fn sign_out(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
) -> Result<Json<SignOut>, ApiError> {
    let number = number(&api, &app, &user).await?;
    let request = rpc!(DeviceOperation::SignOut).of(&app, &user, number);
    let at_ms = api.call(request).await?;
    // A token's `iat` has whole seconds, so one that is issued in the rest of this second is revoked too.
    let valid_from_ms = (at_ms / 1_000 + 1).saturating_mul(1_000);
    sleep(Duration::from_millis(valid_from_ms.saturating_sub(now_ms())).min(SIGN_OUT_WAIT_MAX)).await;
    Ok(Json(SignOut { at_ms }))
}

async fn list(api: &Api, app: &AppId, user: &UserId, number: UserNumber) -> Result<Json<Devices>, ApiError> {
    let (devices, active) = api
        .call(rpc!(DeviceOperation::List).of(app, user, number))
        .await?;
    Ok(Json(Devices {
        devices: devices.into_iter().map(Device::from).collect(),
        active,
        existed: None,
    }))
}
