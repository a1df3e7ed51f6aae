//! Access for staff: roles, their tokens, and the audit log of their writes.

pub(crate) mod audit;
pub(crate) mod privacy;
pub(crate) mod role;
pub(crate) mod token;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use serde::{Deserialize, Serialize};

pub use self::role::Role;
pub use self::token::{STAFF_SECONDS_MAX, sign};
use crate::caller::{Caller, Credential};
use crate::error::ApiError;
use crate::input::Input;
#[cfg(test)]
use crate::openapi::responses::NeedsVersion5;
use crate::routes::{Routes, routes};
use crate::{Api, now_ms, sanctions};

pub(crate) const ROUTES: Routes = routes!["staff", issue_staff_token, get_caller, audit::list_audit_log];

/// A request for a staff token.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct NewStaffToken {
    /// The employee, who need not be a user; 1 to 256 bytes. Sanctions and the audit log record it.
    #[cfg_attr(
        test,
        schema(
            min_length = 1,
            max_length = 256,
            pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$",
            example = "kim@example.com"
        )
    )]
    name: String,
    /// One of `viewer`, `moderator` and `admin`.
    #[cfg_attr(test, schema(value_type = String, pattern = "^(viewer|moderator|admin)$", example = "moderator"))]
    role: Role,
    /// The lifetime, 1 to 28,800 seconds (eight hours), which is also the default.
    #[cfg_attr(test, schema(minimum = 1, maximum = 28_800, example = 3600))]
    seconds: Option<u64>,
}

/// An issued staff token.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct IssuedStaffToken {
    /// A bearer token for this API. The console's link is `/console/#token=` followed by it.
    token: String,
    /// The expiry time in Unix seconds.
    expires_s: u64,
}

/// Issue a staff token
///
/// It ends at its expiry, or when the API key of this request is removed.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/staff-tokens",
    request_body = NewStaffToken,
    responses((status = OK, description = "The token", body = IssuedStaffToken), NeedsVersion5),
))]
async fn issue_staff_token(
    State(api): State<Api>,
    caller: Caller,
    headers: HeaderMap,
    Input(NewStaffToken { name, role, seconds }): Input<NewStaffToken>,
) -> Result<Json<IssuedStaffToken>, ApiError> {
    let seconds = seconds.unwrap_or(STAFF_SECONDS_MAX);
    if !(1..=STAFF_SECONDS_MAX).contains(&seconds) {
        let text = format!("a staff token lasts 1 to {STAFF_SECONDS_MAX} seconds, not {seconds}");
        return Err(ApiError::invalid(text).with_fields(&["seconds"]));
    }
    if name.trim().is_empty() || sanctions::note(Some(name.clone()), None).is_err() {
        let text = "expected 1 to 256 bytes without control characters";
        return Err(ApiError::invalid(text).with_fields(&["name"]));
    }
    let Credential::Key(key) = Credential::of(&headers)? else {
        return Err(ApiError::unauthorized("only an API key can issue a staff token"));
    };
    let entry = audit::Pending::new(&api, &caller, "issue_staff_token");
    let entry = entry.with_target("staff", &name).with_target("role", role.name());
    entry.finish(StatusCode::OK).await?;
    let expires_s = now_ms() / 1_000 + seconds;
    let token = sign(&key, &name, role, expires_s);
    Ok(Json(IssuedStaffToken { token, expires_s }))
}

/// The credential of a request, and its rights.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct CallerRights {
    /// The app.
    app: String,
    /// The id of the API key, or of the one that issued the staff token.
    key: String,
    /// `viewer`, `moderator` or `admin`; null for an unrestricted key.
    role: Option<&'static str>,
    /// The name in the staff token; null for an API key.
    staff: Option<String>,
    /// The expiry time of the staff token, in Unix seconds.
    expires_s: Option<u64>,
    /// The ids of the permitted operations, sorted.
    operations: Vec<&'static str>,
}

/// Get the caller's role and its operations
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/caller",
    responses((status = OK, description = "The caller", body = CallerRights)),
))]
async fn get_caller(State(api): State<Api>, Caller { app, identity }: Caller) -> Json<CallerRights> {
    let permitted = api
        .parameters
        .all()
        .filter(|operation| identity.may_call(operation));
    let mut operations = Vec::from_iter(permitted.map(|operation| operation.id));
    operations.sort_unstable();
    let (staff, expires_s) = identity.staff.map(|staff| (staff.name, staff.expires_s)).unzip();
    Json(CallerRights {
        app: app.to_string(),
        key: identity.key,
        role: identity.role.map(Role::name),
        staff,
        expires_s,
        operations,
    })
}
