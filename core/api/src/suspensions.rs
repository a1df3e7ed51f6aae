//! Endpoints to suspend users from the whole app.

use axum::Json;
use axum::extract::State;
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::MEMBERS_PAGE_MAX;
use throng_protocol::cluster::suspensions::{self as wire, PERMANENT, SuspensionRequest, SuspensionUpdate};
use throng_protocol::code::Code;
use throng_protocol::ids::{UserId, UserNumber};
use throng_protocol::placement::Plane;
use throng_protocol::rpc;

use crate::Api;
use crate::bans::BanTerms;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Names, OptionalJson, Parameters, limit};
use crate::members::MembersAfter;
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion5, NoUser};
use crate::routes::{Routes, routes};
use crate::sanctions::{non_empty, note};
use crate::user_numbers::{existing_number, number, number_or_zero};

pub(crate) const ROUTES: Routes = routes![
    "suspensions",
    list_suspensions,
    suspend_user,
    get_suspension,
    lift_suspension,
    get_message_deletion
];

/// The terms of a suspension. Without `seconds` and `until_ms` it is permanent.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct NewSuspension {
    /// The duration from now, 1 to 315,360,000 (ten years).
    #[cfg_attr(test, schema(minimum = 1, maximum = 315_360_000, example = 3600))]
    seconds: Option<u64>,
    /// Instead of `seconds`: the end in Unix milliseconds, within the next ten years.
    until_ms: Option<u64>,
    /// Removes what the user wrote in this many past seconds from all groups and direct chats, in the background.
    #[cfg_attr(test, schema(maximum = 86_400))]
    delete_messages_seconds: Option<u32>,
    /// The employee for whom the app acts, who need not be a user; at most 256 bytes.
    staff: Option<String>,
    /// The reason; at most 512 bytes. The user does not see it.
    reason: Option<String>,
}

/// The actor and the reason of a lifting.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
struct LiftQuery {
    /// The employee for whom the app acts, who need not be a user; at most 256 bytes.
    staff: Option<String>,
    /// The reason; at most 512 bytes.
    reason: Option<String>,
}

/// A suspension that is in effect.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Suspension {
    /// The suspended user.
    user: String,
    /// The user number.
    user_number: u64,
    /// When it was imposed, in Unix milliseconds.
    at_ms: u64,
    /// Its end in Unix milliseconds; null if it is permanent.
    until_ms: Option<u64>,
    /// The employee whom the app has named.
    #[serde(skip_serializing_if = "Option::is_none")]
    staff: Option<String>,
    /// The reason, if one was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

impl From<wire::Suspension> for Suspension {
    fn from(suspension: wire::Suspension) -> Self {
        Self {
            user: suspension.user.to_string(),
            user_number: suspension.number.0,
            at_ms: suspension.at_ms,
            until_ms: Some(suspension.until_ms).filter(|until_ms| *until_ms != PERMANENT),
            staff: non_empty(suspension.note.staff),
            reason: non_empty(suspension.note.reason),
        }
    }
}

/// A page of suspensions.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Suspensions {
    /// The suspensions, by ascending user number.
    suspensions: Vec<Suspension>,
    /// The `after` of the next page, which may be empty; null on the last page.
    next: Option<String>,
}

/// The result of imposing or lifting a suspension.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct SuspensionChanged {
    /// Whether the user was suspended before this request.
    existed: bool,
}

/// The progress of deleting a suspended user's messages.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct MessageDeletion {
    /// Whether no deletion is waiting or running.
    done: bool,
}

/// Suspend a user from the whole app
///
/// Ends the user's sessions and pushes, and refuses their tokens and writes. Memberships and devices stay. The user need not exist. It
/// replaces an earlier suspension, and is safe to retry. `GET /v1/users/{user}/message-deletion` shows when the messages are deleted.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/users/{user}/suspension",
    params(("user" = String, Path, description = "The user")),
    request_body = Option<NewSuspension>,
    responses((status = OK, description = "The user is suspended", body = SuspensionChanged), NeedsVersion5),
))]
async fn suspend_user(
    State(api): State<Api>,
    Caller { app, identity }: Caller,
    Names(user): Names<UserId>,
    OptionalJson(new): OptionalJson<NewSuspension>,
) -> Result<Json<SuspensionChanged>, ApiError> {
    let terms = BanTerms {
        seconds: new.seconds,
        until_ms: new.until_ms,
        delete_messages_seconds: new.delete_messages_seconds,
        locked: false,
    };
    let terms = terms.request("", "suspension")?;
    let note = note(identity.staff(None, new.staff)?, new.reason)?;
    let update = SuspensionUpdate {
        number: number(&api, &app, &user).await?,
        app,
        user,
        until_ms: if terms.until_ms == 0 {
            PERMANENT
        } else {
            terms.until_ms
        },
        delete_messages_s: terms.delete_messages_s,
        note,
    };
    let existed = api.call(rpc!(SuspensionRequest::Set(update))).await?;
    Ok(Json(SuspensionChanged { existed }))
}

/// Lift a user's suspension
///
/// Idempotent. The user's unexpired tokens are valid again, and a deletion of messages goes on.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/users/{user}/suspension",
    params(("user" = String, Path, description = "The user"), LiftQuery),
    responses((status = OK, description = "The user is not suspended", body = SuspensionChanged), NeedsVersion5),
))]
async fn lift_suspension(
    State(api): State<Api>,
    Caller { app, identity }: Caller,
    Names(user): Names<UserId>,
    Parameters(query): Parameters<LiftQuery>,
) -> Result<Json<SuspensionChanged>, ApiError> {
    let update = SuspensionUpdate {
        note: note(identity.staff(None, query.staff)?, query.reason)?,
        number: number_or_zero(&api, &app, &user).await?,
        app,
        user,
        until_ms: 0,
        delete_messages_s: 0,
    };
    let existed = api.call(rpc!(SuspensionRequest::Set(update))).await?;
    Ok(Json(SuspensionChanged { existed }))
}

/// Get a user's suspension
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/suspension",
    params(("user" = String, Path, description = "The user")),
    responses(
        (status = OK, description = "The suspension", body = Suspension),
        (status = NOT_FOUND, description = "The user is not suspended"),
        NeedsVersion5,
    ),
))]
async fn get_suspension(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
) -> Result<Json<Suspension>, ApiError> {
    let number = number_or_zero(&api, &app, &user).await?;
    let after = UserNumber(number.0.saturating_sub(1));
    let mut page = api
        .call(rpc!(SuspensionRequest::List { app, after, limit: 1 }))
        .await?;
    let found = page.suspensions.pop().filter(|found| found.number == number);
    let found =
        found.ok_or_else(|| ApiError::new(Code::TargetUnknown, format!("{user} is not suspended")))?;
    Ok(Json(found.into()))
}

/// List the suspensions of the app
///
/// Those that have ended are left out, so a page may be short without being the last.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/suspensions",
    params(MembersAfter),
    responses((status = OK, description = "A page of suspensions", body = Suspensions), NeedsVersion5),
))]
async fn list_suspensions(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Parameters(params): Parameters<MembersAfter>,
) -> Result<Json<Suspensions>, ApiError> {
    let limit = limit(params.limit, MEMBERS_PAGE_MAX, MEMBERS_PAGE_MAX)?;
    let after = UserNumber(params.after.unwrap_or(0));
    let page = api
        .call(rpc!(SuspensionRequest::List { app, after, limit }))
        .await?;
    Ok(Json(Suspensions {
        suspensions: page.suspensions.into_iter().map(Suspension::from).collect(),
        next: page.next.map(|number| number.to_string()),
    }))
}

/// Get the progress of deleting a suspended user's messages
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/message-deletion",
    params(("user" = String, Path, description = "The user")),
    responses((status = OK, description = "The progress", body = MessageDeletion), NeedsVersion5, NoUser),
))]
async fn get_message_deletion(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
) -> Result<Json<MessageDeletion>, ApiError> {
    let number = existing_number(&api, &app, &user).await?;
    let mut calls = Vec::new();
    for shard in api.map().await?.shard_ids(Plane::Message) {
        let app = app.clone();
        calls.push(api.call(rpc!(SuspensionRequest::IsDeleting { shard, app, number })));
    }
    let done = !try_join_all(calls).await?.contains(&true);
    Ok(Json(MessageDeletion { done }))
}
