//! The endpoints that read and update an app's settings.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{AppSettings, AppSettingsUpdate, ProfileRequest, Rpc};
use throng_protocol::rpc;

use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::events::Reader;
use crate::input::{Input, clearable};
use crate::limits::EVIDENCE_SECONDS_MAX;
use crate::notifications::NotificationLevel;
#[cfg(test)]
use crate::openapi::responses::NeedsVersion3;

/// The settings of an app.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Settings {
    /// Whether users may set their own profiles.
    clients_set_profiles: bool,
    /// Whether members with the permission `manage` may set titles and topics.
    clients_set_titles: bool,
    /// The default notification level of all groups; `null` if there is none.
    notification_level: Option<NotificationLevel>,
    /// Whether clients may open direct chats.
    direct_chats: bool,
    /// Whether events are recorded for `GET /v1/events` and webhooks.
    events: bool,
    /// Whether members of direct chats and capped groups see read receipts.
    read_receipts: bool,
    /// Whether the app's messages are indexed and can be searched.
    search: bool,
    /// How long a report keeps its copy of the message, in seconds; 0 keeps none.
    report_evidence_seconds: u32,
    /// Whether new groups are closed, with invitations, unless their creation names a join policy.
    private_groups: bool,
}

/// An update of the settings. An omitted field is kept; `null` restores its default.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SettingsPatch {
    /// Whether users may set their own profiles; default `false`.
    #[serde(default, deserialize_with = "clearable")]
    clients_set_profiles: Option<bool>,
    /// Whether members with the permission `manage` may set titles and topics; default `false`.
    #[serde(default, deserialize_with = "clearable")]
    clients_set_titles: Option<bool>,
    /// The default notification level of all groups. By default there is none, and a group's size decides.
    #[serde(default, deserialize_with = "clearable")]
    notification_level: Option<Option<NotificationLevel>>,
    /// Whether clients may open direct chats; default `false`.
    #[serde(default, deserialize_with = "clearable")]
    direct_chats: Option<bool>,
    /// Whether events are recorded for `GET /v1/events` and webhooks; default `false`. Changes from before are not recorded.
    #[serde(default, deserialize_with = "clearable")]
    events: Option<bool>,
    /// Whether members of direct chats and capped groups see read receipts; default `false`. `true` needs cluster version 4.
    #[serde(default, deserialize_with = "clearable")]
    read_receipts: Option<bool>,
    /// Whether the app's messages are indexed and can be searched; default `false`. `true` needs cluster version 4, and also indexes
    /// existing messages.
    #[serde(default, deserialize_with = "clearable")]
    search: Option<bool>,
    /// How long a report keeps its copy of the message, in seconds; default 2,592,000 (30 days). 0 keeps none. It also applies to existing
    /// copies. Needs cluster version 5.
    #[cfg_attr(test, schema(maximum = 31_536_000))]
    #[serde(default, deserialize_with = "clearable")]
    report_evidence_seconds: Option<Option<u32>>,
    /// Whether new groups are closed, with invitations, unless their creation names a join policy; default `false`. It applies to clients
    /// and to this API. `true` needs cluster version 5.
    #[serde(default, deserialize_with = "clearable")]
    private_groups: Option<bool>,
}

impl SettingsPatch {
    pub fn check(&self) -> Result<(), ApiError> {
        if self
            .report_evidence_seconds
            .flatten()
            .is_some_and(|seconds| seconds > EVIDENCE_SECONDS_MAX)
        {
            let text = format!("at most {EVIDENCE_SECONDS_MAX} seconds (a year) are allowed");
            return Err(ApiError::invalid(text).with_fields(&["report_evidence_seconds"]));
        }
        Ok(())
    }
}

/// Get the settings of the app
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/settings",
    responses((status = OK, description = "The settings", body = Settings), NeedsVersion3),
))]
pub async fn get_settings(State(api): State<Api>, caller: Caller) -> Result<Json<Settings>, ApiError> {
    settings(&api, rpc!(ProfileRequest::Settings { app: caller.app })).await
}

/// Update the settings of the app
///
/// They hold for every client request that starts after the response. Idempotent.
#[cfg_attr(test, utoipa::path(
    patch,
    path = "/v1/settings",
    request_body = SettingsPatch,
    responses((status = OK, description = "The settings after the update", body = Settings), NeedsVersion3),
))]
pub async fn update_settings(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Input(patch): Input<SettingsPatch>,
) -> Result<Json<Settings>, ApiError> {
    patch.check()?;
    let update = AppSettingsUpdate {
        clients_set_profiles: patch.clients_set_profiles,
        clients_set_titles: patch.clients_set_titles,
        notification_level: patch.notification_level.map(|level| level.map(|level| level.0)),
        direct_chats: patch.direct_chats,
        events: patch.events,
        read_receipts: patch.read_receipts,
        search: patch.search,
        report_evidence_s: patch.report_evidence_seconds,
        private_groups: patch.private_groups,
    };
    let reader = Reader::new(api.cluster.clone(), app.clone());
    let settings = settings(&api, rpc!(ProfileRequest::SetSettings { app, update })).await?;
    if let Some(is_enabled) = patch.events {
        reader.await_recording(is_enabled).await?;
    }
    Ok(settings)
}

async fn settings(api: &Api, request: Rpc<AppSettings>) -> Result<Json<Settings>, ApiError> {
    let settings = api.call(request).await?;
    Ok(Json(Settings {
        clients_set_profiles: settings.clients_set_profiles,
        clients_set_titles: settings.clients_set_titles,
        notification_level: settings.notification_level.map(NotificationLevel),
        direct_chats: settings.direct_chats,
        events: settings.events,
        read_receipts: settings.read_receipts,
        search: settings.search,
        report_evidence_seconds: settings.evidence_lifetime_s(),
        private_groups: settings.private_groups,
    }))
}
