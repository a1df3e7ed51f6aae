//! What an importer needs besides the import route: its own records, and the limits that a dry run must know.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::import::{self as wire, ImporterRequest, RECORDS_MAX};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, UserId, UserNumber};
use throng_protocol::rpc;

use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Input, Parameters};
#[cfg(test)]
use crate::openapi::responses::NeedsVersion5;
use crate::user_numbers::numbers;

/// Which import records to list.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct RecordsQuery {
    /// The start of their keys.
    prefix: Option<String>,
    /// The `next` of the previous page.
    after: Option<String>,
}

/// A record of an importer. It is identified by its key and its user.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ImportRecord {
    /// Up to 256 visible ASCII characters.
    key: String,
    /// The user that it is about, whose erasure removes it; 0 for none.
    #[serde(default)]
    user_number: u64,
    /// In a write, instead of `user_number`: the user's name. A new user is registered.
    #[cfg_attr(test, schema(value_type = Option<String>))]
    #[serde(skip_serializing)]
    user: Option<UserId>,
    /// Like the key. Writing an empty value removes the record.
    value: String,
}

/// A page of import records.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ImportRecords {
    /// Sorted by key, and then by user number.
    records: Vec<ImportRecord>,
    /// The `after` of the next page; null after the last.
    next: Option<String>,
}

/// Import records to write.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ImportRecordsPatch {
    /// The records.
    #[cfg_attr(test, schema(max_items = 500))]
    records: Vec<ImportRecord>,
}

/// The ack of a write of import records.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ImportRecordsResult {
    /// The number of records.
    written: usize,
}

/// The limits of an import that depend on the cluster's settings.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ImportLimits {
    /// The size of the largest file; 0 if the cluster takes no uploads.
    file_bytes: u64,
    /// The most channels of a group that has no limit of its own.
    channels: u32,
}

/// List the records of an importer
///
/// `throng ctl history import` notes here what it has created from each source. The cluster does not interpret the records.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/import/records",
    params(RecordsQuery),
    responses((status = OK, description = "A page of up to 500 records", body = ImportRecords), NeedsVersion5),
))]
pub async fn list_import_records(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Parameters(query): Parameters<RecordsQuery>,
) -> Result<Json<ImportRecords>, ApiError> {
    let prefix = query.prefix.unwrap_or_default();
    check("prefix", &prefix)?;
    let after = query.after.as_deref().map(parse_cursor).transpose()?;
    let page = api
        .call(rpc!(ImporterRequest::Read { app, prefix, after }))
        .await?;
    let next = page
        .get(RECORDS_MAX - 1)
        .map(|last| format!("{}:{}", last.user, last.key));
    let records = page.into_iter().map(|record| ImportRecord {
        key: record.key,
        user_number: record.user.0,
        user: None,
        value: record.value,
    });
    let records = records.collect();
    Ok(Json(ImportRecords { records, next }))
}

/// Write and remove records of an importer
///
/// Atomic and idempotent.
#[cfg_attr(test, utoipa::path(
    patch,
    path = "/v1/import/records",
    request_body = ImportRecordsPatch,
    responses((status = OK, description = "The records are committed", body = ImportRecordsResult), NeedsVersion5),
))]
pub async fn write_import_records(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Input(ImportRecordsPatch { records }): Input<ImportRecordsPatch>,
) -> Result<Json<ImportRecordsResult>, ApiError> {
    let written = records.len();
    if written > RECORDS_MAX {
        let text = format!("a request has at most {RECORDS_MAX} records, not {written}");
        return Err(ApiError::invalid(text).with_fields(&["records"]));
    }
    for record in &records {
        check("records", &record.key).and(check("records", &record.value))?;
    }
    // A task outlives its caller's connection. A user who is registered without a record would count as somebody else's.
    let task = tokio::spawn(write(api, app, records)).await;
    task.map_err(|_| ApiError::new(Code::Unavailable, "the node is stopping"))??;
    Ok(Json(ImportRecordsResult { written }))
}

async fn write(api: Api, app: AppId, input: Vec<ImportRecord>) -> Result<(), ApiError> {
    let users = Vec::from_iter(input.iter().filter_map(|record| record.user.clone()));
    let mut numbers = match users.is_empty() {
        true => Vec::new().into_iter(),
        false => numbers(&api, &app, users).await?.into_iter(),
    };
    let records = input.into_iter().map(|record| wire::ImportRecord {
        key: record.key,
        user: (record.user.and_then(|_| numbers.next())).unwrap_or(UserNumber(record.user_number)),
        value: record.value,
    });
    let records = records.collect();
    api.call(rpc!(ImporterRequest::Write { app, records })).await
}

/// Read the limits of an import
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/import/limits",
    responses((status = OK, description = "The limits", body = ImportLimits), NeedsVersion5),
))]
pub async fn get_import_limits(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
) -> Result<Json<ImportLimits>, ApiError> {
    let limits = api.call(rpc!(ImporterRequest::Limits { app })).await?;
    Ok(Json(ImportLimits {
        file_bytes: limits.file_bytes,
        channels: limits.channels,
    }))
}

fn check(field: &str, text: &str) -> Result<(), ApiError> {
    wire::ImportRecord::check_text(text).map_err(|text| ApiError::invalid(text).with_fields(&[field]))
}

fn parse_cursor(cursor: &str) -> Result<(String, UserNumber), ApiError> {
    let parts = cursor.split_once(':');
    let parts = parts.and_then(|(user, key)| Some((key.to_owned(), UserNumber(user.parse().ok()?))));
    let invalid = || ApiError::invalid("this is not the `next` of a page").with_fields(&["after"]);
    let (key, user) = parts.ok_or_else(invalid)?;
    check("after", &key).map(|()| (key, user))
}
