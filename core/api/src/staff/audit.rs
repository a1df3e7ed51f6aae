//! The audit log: a write of a caller with a role is recorded before it runs, and so does not run unless it is recorded.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{FromRequestParts as _, RawPathParams, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use throng_protocol::cluster::MEMBERS_PAGE_MAX;
use throng_protocol::cluster::audit::{
    AUDIT_PAGE_MAX, AUDIT_PAGE_USERS, AuditEntry, AuditPosition, AuditRequest,
};
use throng_protocol::ids::{AppId, UserId};
use throng_protocol::limits::NAME_BYTES_MAX;
use throng_protocol::rpc;

use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Parameters, limit};
#[cfg(test)]
use crate::openapi::responses::NeedsVersion5;
use crate::user_numbers::existing_users;
use crate::{Api, now_ms};

/// A call's entry between its stages. It stays empty for the calls that are not audited.
#[derive(Debug, Default)]
pub struct Slot {
    prepared: Mutex<Option<Box<Pending>>>,
    recorded: Mutex<Option<Box<Pending>>>,
}

impl Slot {
    pub fn prepare(&self, entry: Pending) {
        *self.prepared.lock() = Some(Box::new(entry));
    }

    /// Commits the prepared entry. The call must not run if this fails.
    pub async fn begin(&self, body: &str) -> Result<(), ApiError> {
        let Some(mut entry) = self.prepared.lock().take() else {
            return Ok(());
        };
        // Boxed to keep the future of every other call small.
        Box::pin(entry.begin(body)).await?;
        *self.recorded.lock() = Some(entry);
        Ok(())
    }

    /// Adds the status of the response. A failure changes nothing about the call, which has run.
    pub async fn finish(&self, status: StatusCode) {
        let Some(entry) = self.recorded.lock().take() else {
            return;
        };
        if let Err(error) = Box::pin(entry.finish(status)).await {
            tracing::warn!(
                error = error.into_text(),
                "the audit log lacks the status of a call"
            );
        }
    }
}

/// The entry of a call that is running.
#[derive(Debug)]
pub struct Pending {
    api: Api,
    app: AppId,
    entry: AuditEntry,
    /// Named users who did not exist before the call, which may register them.
    unknown: Vec<UserId>,
}

impl Pending {
    /// An entry without a target.
    pub fn new(api: &Api, caller: &Caller, operation: &str) -> Self {
        let identity = &caller.identity;
        let entry = AuditEntry {
            position: AuditPosition {
                at_ms: now_ms(),
                id: rand::random(),
            },
            key: identity.key.clone(),
            role: identity.role.map(|role| role.name().to_owned()),
            staff: identity.staff.as_ref().map(|staff| staff.name.clone()),
            operation: operation.to_owned(),
            target: Vec::new(),
            users: Vec::new(),
            status: None,
        };
        Self {
            api: api.clone(),
            app: caller.app.clone(),
            entry,
            unknown: Vec::new(),
        }
    }

    pub fn with_target(mut self, name: &str, value: &str) -> Self {
        self.entry.target.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Adds the parameters of the request's path.
    pub async fn with_path(mut self, parts: &mut Parts) -> Self {
        // The handler reports an invalid name.
        let names = RawPathParams::from_request_parts(parts, &self.api).await.ok();
        for (name, value) in names.iter().flatten() {
            match name {
                "user" | "other" => self.unknown.extend(UserId::new(value).ok()),
                // An invitation's code is a secret, and a device's name must not outlive its user.
                "code" | "device" => {}
                _ => self = self.with_target(name, &value[..value.floor_char_boundary(NAME_BYTES_MAX)]),
            }
        }
        self
    }

    /// Records the call, with the users that its body names. The rest of a body could hold secrets, or text that an erasure cannot find.
    async fn begin(&mut self, body: &str) -> Result<(), ApiError> {
        // The handler reports an invalid body.
        let body: Value = serde_json::from_str(body).unwrap_or_default();
        let single = ["user", "sender", "by", "creator"].map(|field| &body[field]);
        let listed = body["users"].as_array().into_iter().flatten();
        let names = single.into_iter().chain(listed.take(MEMBERS_PAGE_MAX as usize));
        self.unknown
            .extend(names.filter_map(|name| UserId::new(name.as_str()?).ok()));
        self.write().await
    }

    /// Adds the status to the entry.
    pub async fn finish(mut self, status: StatusCode) -> Result<(), ApiError> {
        self.entry.status = Some(status.as_u16());
        self.write().await
    }

    async fn write(&mut self) -> Result<(), ApiError> {
        if !self.unknown.is_empty() {
            for (user, number) in existing_users(&self.api, &self.app, self.unknown.clone()).await? {
                self.unknown.retain(|other| *other != user);
                self.entry.users.push((number, Some(user)));
            }
        }
        let (app, entry) = (self.app.clone(), self.entry.clone());
        self.api.call(rpc!(AuditRequest::Write { app, entry })).await
    }
}

/// Pagination of the audit log.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct AuditQuery {
    /// The `next` of the previous page.
    after: Option<String>,
    /// Page size; default 100.
    #[cfg_attr(test, param(minimum = 1, maximum = 100))]
    limit: Option<u32>,
}

/// A page of the audit log.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct AuditLog {
    /// The entries, newest first.
    entries: Vec<AuditedCall>,
    /// The `after` of the next page, which may be empty; null on the last page.
    next: Option<String>,
}

/// A write of staff or of a key with a role, or the issue of a staff token.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct AuditedCall {
    /// The time of the call, in Unix milliseconds.
    at_ms: u64,
    /// The name in the staff token; null for an API key.
    staff: Option<String>,
    /// The id of the API key, or of the one that issued the token.
    key: String,
    /// The caller's role; null for an unrestricted key.
    role: Option<String>,
    /// The operation id.
    #[cfg_attr(test, schema(example = "suspend_user"))]
    operation: String,
    /// The parameters of the path by name, except users, devices and invitation codes. For `issue_staff_token`: the token's `staff` and `role`.
    target: BTreeMap<String, String>,
    /// The existing users in the path, and in the body's `user`, `users`, `sender`, `by` and `creator`.
    users: Vec<AuditedUser>,
    /// The HTTP status; null while the call runs, or if it was interrupted and may have taken effect.
    status: Option<u16>,
}

/// A user in the audit log.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct AuditedUser {
    /// The name; null after an erasure.
    user: Option<String>,
    /// The user number.
    user_number: u64,
}

impl From<AuditEntry> for AuditedCall {
    fn from(entry: AuditEntry) -> Self {
        let users = entry.users.into_iter().map(|(number, user)| AuditedUser {
            user: user.map(|user| user.to_string()),
            user_number: number.0,
        });
        Self {
            at_ms: entry.position.at_ms,
            staff: entry.staff,
            key: entry.key,
            role: entry.role,
            operation: entry.operation,
            target: entry.target.into_iter().collect(),
            users: users.collect(),
            status: entry.status,
        }
    }
}

/// List the writes of staff
///
/// It has the writes of staff tokens and of keys with a role, also while events are off. Entries are kept for 400 days.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/audit-log",
    params(AuditQuery),
    responses((status = OK, description = "A page of the log", body = AuditLog), NeedsVersion5),
))]
pub async fn list_audit_log(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Parameters(query): Parameters<AuditQuery>,
) -> Result<Json<AuditLog>, ApiError> {
    let limit = limit(query.limit, AUDIT_PAGE_MAX, AUDIT_PAGE_MAX)?;
    let invalid = || ApiError::invalid("`after`: expected the `next` of a page of this list");
    let after = query
        .after
        .map(|cursor| parse_cursor(&cursor).ok_or_else(invalid));
    let after = after.transpose()?;
    let page = api.call(rpc!(AuditRequest::Read { app, after, limit })).await?;
    let users: usize = page.iter().map(|entry| entry.users.len()).sum();
    let is_full = page.len() == limit as usize || users >= AUDIT_PAGE_USERS;
    let last = page.last().filter(|_| is_full).map(|entry| entry.position);
    Ok(Json(AuditLog {
        next: last.map(|AuditPosition { at_ms, id }| format!("{at_ms}-{id}")),
        entries: page.into_iter().map(AuditedCall::from).collect(),
    }))
}

fn parse_cursor(cursor: &str) -> Option<AuditPosition> {
    let (at_ms, id) = cursor.split_once('-')?;
    Some(AuditPosition {
        at_ms: at_ms.parse().ok()?,
        id: id.parse().ok()?,
    })
}
