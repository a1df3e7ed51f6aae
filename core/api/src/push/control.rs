//! The endpoints that show the state of an app's pushes, pause and resume them, and send a test notification.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::Rpc;
use throng_protocol::cluster::push::{PushRequest, TestResult};
use throng_protocol::code::Code;
use throng_protocol::device::{PROVIDER_BYTES_MAX, is_provider_name};
use throng_protocol::ids::{AppId, DeviceId, UserId};
use throng_protocol::notify::NotifyLevel;
use throng_protocol::push::{AppPush, Paused};
use throng_protocol::rpc;

use super::PushStatus;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Names, OptionalJson};
#[cfg(test)]
use crate::openapi::responses::NeedsVersion3;
use crate::user_numbers::existing_number;
use crate::{Api, unexpected};

/// The state of an app's pushes.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct AppPushStatus {
    #[serde(flatten)]
    status: PushStatus,
    /// The pauses.
    paused: PushPause,
}

/// The pauses of an app's pushes.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct PushPause {
    /// Whether the whole app is paused.
    all: bool,
    /// The providers that are paused by name.
    providers: Vec<String>,
}

impl From<Paused> for PushPause {
    fn from(paused: Paused) -> Self {
        Self {
            all: paused.all,
            providers: paused.providers.into_iter().collect(),
        }
    }
}

/// The scope of a pause.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PushPauseScope {
    /// One provider; omit it for the whole app.
    #[cfg_attr(test, schema(example = "relay"))]
    provider: Option<String>,
}

impl PushPauseScope {
    fn check(self) -> Result<Option<String>, ApiError> {
        match self.provider.as_deref().is_none_or(is_provider_name) {
            true => Ok(self.provider),
            false => Err(ApiError::invalid(format!(
                "`provider`: must be 1 to {PROVIDER_BYTES_MAX} lower-case letters, digits, - or _"
            ))),
        }
    }
}

/// The recipient of a test notification.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewPushTest {
    /// One of the user's devices; omit it for all.
    #[cfg_attr(test, schema(value_type = Option<String>, example = "phone"))]
    device: Option<DeviceId>,
}

/// The result of a test notification.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct PushTest {
    /// The devices that have a push token.
    devices: Vec<PushTestResult>,
}

/// The result of a test notification for one device.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct PushTestResult {
    /// The device.
    name: String,
    /// Its provider.
    provider: String,
    /// Whether the provider has accepted the notification.
    accepted: bool,
    /// The reason if it has not.
    error: Option<String>,
}

impl From<Vec<TestResult>> for PushTest {
    fn from(results: Vec<TestResult>) -> Self {
        let devices = results.into_iter().map(|result| PushTestResult {
            name: result.device.to_string(),
            provider: result.provider,
            accepted: result.error.is_none(),
            error: result.error,
        });
        Self {
            devices: devices.collect(),
        }
    }
}

/// Get the state of the app's pushes
///
/// Lists all workers, and only this app's providers. The status is 200 also if `healthy` is false.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/push/status",
    responses((status = OK, description = "The state", body = AppPushStatus), NeedsVersion3),
))]
pub async fn get_push_status(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
) -> Result<Json<AppPushStatus>, ApiError> {
    Ok(Json(AppPushStatus {
        status: status(&api, &app).await?,
        paused: pauses(&api, rpc!(PushRequest::Apps { apps: vec![app] })).await?,
    }))
}

/// Pause the pushes of the app or of one provider
///
/// Takes effect within 2 seconds. Rounds wait until they are resumed; messages older than 6 hours are then skipped. Idempotent.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/push/pause",
    request_body = Option<PushPauseScope>,
    responses(
        (status = OK, description = "The pauses after the change", body = PushPause),
        NeedsVersion3,
        (status = NOT_FOUND, description = "The provider is not configured"),
    ),
))]
pub async fn pause_push(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    OptionalJson(scope): OptionalJson<PushPauseScope>,
) -> Result<Json<PushPause>, ApiError> {
    let provider = scope.check()?;
    if let Some(name) = &provider {
        check_configured(&api, &app, name).await?;
    }
    let request = rpc!(PushRequest::Pause {
        app,
        provider,
        paused: true,
    });
    Ok(Json(pauses(&api, request).await?))
}

/// Resume the pushes of the app or of one provider
///
/// Resuming the app resumes all its providers. Resuming a provider does not lift a pause of the app. Idempotent.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/push/resume",
    request_body = Option<PushPauseScope>,
    responses(
        (status = OK, description = "The pauses after the change", body = PushPause),
        NeedsVersion3,
        (status = NOT_FOUND, description = "The provider is neither configured nor paused"),
    ),
))]
pub async fn resume_push(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    OptionalJson(scope): OptionalJson<PushPauseScope>,
) -> Result<Json<PushPause>, ApiError> {
    let provider = scope.check()?;
    if let Some(name) = &provider {
        let apps = vec![app.clone()];
        // A provider that was paused and then removed from the configuration can still be resumed.
        if !pauses(&api, rpc!(PushRequest::Apps { apps }))
            .await?
            .providers
            .contains(name)
        {
            check_configured(&api, &app, name).await?;
        }
    }
    let request = rpc!(PushRequest::Pause {
        app,
        provider,
        paused: false,
    });
    Ok(Json(pauses(&api, request).await?))
}

/// Send a test notification to a user
///
/// Ignores the user's settings and activity, and pauses. A retry sends it again.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/users/{user}/push/test",
    request_body = Option<NewPushTest>,
    responses(
        (status = OK, description = "The result for each device", body = PushTest),
        (status = FORBIDDEN, description = "Push is not configured, or the cluster version is below 3"),
        (status = NOT_FOUND, description = "No such user, or no such device with a push token"),
    ),
))]
pub async fn test_push(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
    OptionalJson(NewPushTest { device }): OptionalJson<NewPushTest>,
) -> Result<Json<PushTest>, ApiError> {
    existing_number(&api, &app, &user).await?;
    let results = api
        .call(rpc!(PushRequest::Test {
            app,
            user,
            device,
            show: false,
        }))
        .await?;
    Ok(Json(results.into()))
}

async fn check_configured(api: &Api, app: &AppId, provider: &str) -> Result<(), ApiError> {
    let status = status(api, app).await?;
    match status.has_provider(provider) {
        Some(false) => Err(ApiError::new(
            Code::TargetUnknown,
            status.unknown_provider(provider),
        )),
        Some(true) | None => Ok(()),
    }
}

async fn status(api: &Api, app: &AppId) -> Result<PushStatus, ApiError> {
    let reports = api
        .call(rpc!(PushRequest::Status {
            app: Some(app.clone()),
        }))
        .await?;
    Ok(PushStatus::new(&reports))
}

async fn pauses(api: &Api, request: Rpc<Vec<(AppPush, Option<NotifyLevel>)>>) -> Result<PushPause, ApiError> {
    let (app, _) = api
        .call(request)
        .await?
        .pop()
        .ok_or_else(|| unexpected(&"no app"))?;
    Ok(app.paused.into())
}
