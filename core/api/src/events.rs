//! The stream of an app's events: `GET /v1/events`, and the [`Reader`] that webhooks share with it.

mod cursor;
mod filter;
mod json;
mod reader;

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::ProfileRequest;
use throng_protocol::cluster::events::EVENTS_PAGE_MAX;
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId};
use throng_protocol::rpc;

pub(crate) use cursor::short_hash;
pub use cursor::{Cursor, Gap, GapReason};
pub(crate) use filter::parse_filter;
pub use json::Event;
pub(crate) use json::parse_id;
pub use reader::{Batch, ReadError, Reader};

use crate::Api;
use crate::caller::{Caller, Credential};
use crate::error::{ApiError, ErrorDetail};
use crate::input::{Parameters, limit};
use crate::limits::{EVENTS_BATCH_MAX, EVENTS_WAIT_MAX};
use crate::routes::{Routes, routes};

pub(crate) const ROUTES: Routes = routes!["events", list_events];

/// Query parameters for reading events.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
struct EventsQuery {
    /// The `next` of an earlier response; or `oldest` (the default), `now`, or a time in Unix milliseconds or RFC 3339.
    since: Option<String>,
    /// Types, separated by commas, such as `message.*,member.joined`; default: all.
    types: Option<String>,
    /// Only the events of this group, and those without a group, such as `user.erased`.
    #[cfg_attr(test, param(value_type = Option<String>))]
    group: Option<GroupId>,
    /// Page size; default 100. A page of large messages is shorter.
    #[cfg_attr(test, param(minimum = 1, maximum = 500))]
    limit: Option<u32>,
    /// Seconds to wait for an event if there is none; default 0.
    #[cfg_attr(test, param(minimum = 0, maximum = 30))]
    wait: Option<u64>,
}

/// A page of events.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Events {
    /// The events. Those of one channel's messages are in order, and so are those of one group's management.
    events: Vec<Event>,
    /// The `since` of the next request. Store it after processing the events, also if there are none.
    next: String,
    /// Whether more events may be available at once.
    has_more: bool,
    /// The number of shards that did not respond. Their events follow in later pages.
    missing: usize,
}

/// The error for a cursor after which events may be lost.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct EventGap {
    /// The error.
    error: ErrorDetail,
    /// The cause.
    reason: GapReason,
    /// The cursor with which to continue after the gap.
    next: String,
}

/// Read the app's events
///
/// Events are recorded while the setting `events` is on, and kept for 72 hours by default. An event shows its message as it is now.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/events",
    params(EventsQuery),
    responses(
        (status = OK, description = "A page of events", body = Events),
        (status = BAD_REQUEST, description = "Invalid request, or a cursor that is damaged, from the future, or of another app or cluster"),
        (status = FORBIDDEN, description = "Events are off and none follows the cursor, or the cluster version is below 3"),
        (status = GONE, description = "Events after the cursor have expired, or the cluster was recovered", body = EventGap),
    ),
))]
async fn list_events(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Parameters(query): Parameters<EventsQuery>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let types = query
        .types
        .map(|types| types.split(',').map(str::to_owned).collect());
    let filter = parse_filter(types, query.group.map(|group| vec![group.to_string()]))?;
    let limit = limit(query.limit, EVENTS_BATCH_MAX, EVENTS_PAGE_MAX)?;
    let wait = Duration::from_secs(query.wait.unwrap_or_default());
    if wait > EVENTS_WAIT_MAX {
        let text = format!(
            "`wait` is 0 to {} seconds, not {}",
            EVENTS_WAIT_MAX.as_secs(),
            wait.as_secs()
        );
        return Err(ApiError::invalid(text));
    }
    let reader = Reader::new(api.cluster.clone(), app.clone());
    let deadline = tokio::time::Instant::now() + wait;
    let read = async {
        let start = reader.start(query.since.as_deref().unwrap_or("oldest")).await?;
        let mut batch = reader.read(start, &filter, limit).await?;
        if batch.events.is_empty() && !batch.has_more && batch.missing == 0 && !is_enabled(&api, &app).await {
            return Ok(None);
        }
        while batch.events.is_empty() && tokio::time::Instant::now() < deadline {
            let cursor = reader.wait(batch.cursor, &filter, deadline).await?;
            batch = reader.read(cursor, &filter, limit).await?;
        }
        Ok(Some(batch))
    };
    let read = read.await;
    if !wait.is_zero() {
        Credential::of(&headers)?.check(&api).await?;
    }
    match read {
        Ok(Some(batch)) => Ok(Json(Events {
            next: batch.cursor.to_string(),
            events: batch.events,
            has_more: batch.has_more,
            missing: batch.missing,
        })
        .into_response()),
        Ok(None) => Err(events_off()),
        Err(ReadError::Gap(Gap { reason, resume })) => {
            let text = format!("{}; continue with `next`", reason.description());
            let error = ApiError::new(Code::TargetGone, text).into();
            let next = resume.to_string();
            Ok((StatusCode::GONE, Json(EventGap { error, reason, next })).into_response())
        }
        Err(error) => Err(error.into()),
    }
}

/// Whether an app has events on. It is only used to explain a mistake, so a failed read counts as on.
pub(crate) async fn is_enabled(api: &Api, app: &AppId) -> bool {
    let settings = api
        .call(rpc!(ProfileRequest::Settings { app: app.clone() }))
        .await;
    !matches!(settings, Ok(settings) if !settings.events)
}

pub(crate) fn events_off() -> ApiError {
    let text =
        r#"events are off for this app; enable them with `PATCH /v1/settings` and the body {"events": true}"#;
    ApiError::new(Code::Forbidden, text)
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Refused(refusal) => refusal.into(),
            ReadError::Invalid(problem) => Self::invalid(format!("`since`: {problem}")),
            ReadError::Gap(gap) => {
                let text = format!("`since`: {}; use `oldest` or `now`", gap.reason.description());
                Self::new(Code::TargetGone, text)
            }
        }
    }
}
