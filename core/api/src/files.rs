//! Attachments: their JSON, and the URLs for uploads and downloads. A message with attachments is an ordinary send.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::files::FilesRequest;
use throng_protocol::code::Code;
use throng_protocol::ids::AppId;
use throng_protocol::ids::{ChannelId, FileId, GroupId, UserId};
use throng_protocol::model::{self, check_attachments, check_upload};
use throng_protocol::rpc;

use crate::Api;
use crate::caller::Caller;
use crate::changes::position;
use crate::channel_lookup::{self, channel_for_write, find_channel};
use crate::error::ApiError;
use crate::input::{Input, Names, non_null};
#[cfg(test)]
use crate::openapi::responses::{MessageGone, NoMessage};
use crate::routes::{Routes, routes};
use crate::user_numbers::requester;

pub(crate) const ROUTES: Routes = routes!["attachments", prepare_upload, get_file_urls, get_report_file_urls];

/// A file of a message. `size` and `media_type` are those of its upload; the content is not inspected.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Attachment {
    /// The id of the upload, in decimal.
    id: String,
    /// The file's name; at most 255 bytes. Directories, control characters and bidirectional marks are removed.
    name: String,
    /// The media type, such as `image/jpeg`.
    media_type: String,
    /// The size in bytes.
    size: u64,
    /// The displayed width in pixels.
    #[serde(skip_serializing_if = "Option::is_none")]
    width: Option<u32>,
    /// The displayed height in pixels.
    #[serde(skip_serializing_if = "Option::is_none")]
    height: Option<u32>,
    /// The duration of audio or video in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    duration_ms: Option<u64>,
    /// The id of another upload with a small picture of this file.
    #[serde(skip_serializing_if = "Option::is_none")]
    thumbnail: Option<String>,
}

impl From<&model::Attachment> for Attachment {
    fn from(file: &model::Attachment) -> Self {
        Self {
            id: file.id.to_string(),
            name: file.name.clone(),
            media_type: file.media_type.clone(),
            size: file.size,
            width: Some(file.width).filter(|pixels| *pixels != 0),
            height: Some(file.height).filter(|pixels| *pixels != 0),
            duration_ms: Some(file.duration_ms).filter(|ms| *ms != 0),
            thumbnail: file.thumbnail.map(|id| id.to_string()),
        }
    }
}

/// Validates the attachments of a new message, and converts them to the cluster's form.
pub fn attachments(input: Vec<Attachment>) -> Result<Vec<model::Attachment>, ApiError> {
    let mut files = Vec::new();
    for (index, json) in input.into_iter().enumerate() {
        let parse = |field: &str, text: &str| file_id(&format!("attachments[{index}].{field}"), text);
        let mut file = model::Attachment::new(parse("id", &json.id)?, json.name, json.media_type, json.size);
        file.width = json.width.unwrap_or_default();
        file.height = json.height.unwrap_or_default();
        file.duration_ms = json.duration_ms.unwrap_or_default();
        file.thumbnail = json.thumbnail.map(|id| parse("thumbnail", &id)).transpose()?;
        files.push(file);
    }
    check_attachments(&files).map_err(|reason| ApiError::invalid(reason).with_fields(&["attachments"]))?;
    Ok(files)
}

/// Ids are strings, because JavaScript's numbers have only 53 bits.
fn file_id(field: &str, text: &str) -> Result<FileId, ApiError> {
    let invalid =
        |_| ApiError::invalid("a file id is a decimal number of at most 64 bits").with_fields(&[field]);
    text.parse().map(FileId::new).map_err(invalid)
}

/// A file to upload.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct NewUpload {
    /// The member who will send the file. If omitted, the app will.
    #[cfg_attr(test, schema(value_type = String, required = false, example = "ann"))]
    #[serde(default, deserialize_with = "non_null")]
    sender: Option<UserId>,
    /// The size in bytes; by default at most 100 MiB.
    #[cfg_attr(test, schema(minimum = 1))]
    size: u64,
    /// The media type, such as `image/jpeg`; at most 127 bytes.
    media_type: String,
}

/// The state of an upload.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Upload {
    /// Whether the file is in the store and can be attached. The other fields are then omitted.
    stored: bool,
    /// Where to `PUT` the file, with `headers` and its size as `Content-Length`.
    #[serde(skip_serializing_if = "Option::is_none")]
    url: Option<String>,
    /// The headers of that request.
    #[serde(skip_serializing_if = "Option::is_none")]
    headers: Option<BTreeMap<String, String>>,
    /// The request must start within this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_in_ms: Option<u32>,
}

/// The download URLs of a message.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct FileUrls {
    /// Each attachment, followed by its thumbnail; empty for a message without attachments.
    files: Vec<FileUrl>,
    /// A download must start within this time.
    expires_in_ms: u32,
}

/// Where to get a file.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct FileUrl {
    /// The id of the upload.
    id: String,
    /// The URL. Anyone who has it can read the file until it expires.
    url: String,
}

/// Start or complete an upload
///
/// Call it, `PUT` the file to the returned URL, and call it again with the same body until `stored` is true. A 412 from the store means
/// that an earlier attempt has arrived. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/channels/{channel}/uploads/{id}",
    params(("id" = String, Path, description = "A random 64-bit number other than 0, in decimal")),
    request_body = NewUpload,
    responses(
        (status = OK, description = "The file is stored, or can be uploaded", body = Upload),
        (status = NOT_FOUND, description = "No such group, channel or member"),
        (status = FORBIDDEN, description = "The sender may not send, the cluster has no writable store, or its version is below 4"),
        (status = CONFLICT, description = "The id was used for another size or type, or the channel is archived"),
        (status = GONE, description = "The file of this id is being deleted"),
        (status = PAYLOAD_TOO_LARGE, description = "The file exceeds the cluster's limit"),
    ),
))]
async fn prepare_upload(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel, id)): Names<(GroupId, ChannelId, String)>,
    Input(new): Input<NewUpload>,
) -> Result<Json<Upload>, ApiError> {
    let id = file_id("id", &id)?;
    check_upload(id, new.size, &new.media_type)
        .map_err(|(field, reason)| ApiError::invalid(reason).with_fields(&[field]))?;
    let by = requester(&api, &app, &group, new.sender.as_ref()).await?;
    let info = channel_for_write(&api, &app, &group, &channel, new.sender.as_ref()).await?;
    let request = rpc!(FilesRequest::Upload {
        shard: info.shard,
        channel: info.number,
        by,
        id,
        size: new.size,
        media_type: new.media_type,
    });
    match channel_lookup::call(&api, &info, request).await {
        Ok(put) => Ok(Json(Upload {
            stored: put.is_none(),
            url: put.as_ref().map(|put| put.url.clone()),
            expires_in_ms: put.as_ref().map(|put| put.expires_in_ms),
            headers: put.map(|put| put.headers.into_iter().collect()),
        })),
        Err(error) if error.code() == Code::MessageTooLarge => Err(error.with_fields(&["size"])),
        Err(error) => Err(error),
    }
}

/// Get the download URLs of a message's attachments
///
/// It reads as the app, regardless of the message's `targets`.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/files",
    responses(
        (status = OK, description = "The URLs", body = FileUrls),
        (status = FORBIDDEN, description = "The cluster has no store, or its version is below 4"),
        NoMessage,
        MessageGone,
    ),
))]
async fn get_file_urls(
    State(api): State<Api>,
    caller: Caller,
    Names(target): Names<(GroupId, ChannelId, String)>,
) -> Result<Json<FileUrls>, ApiError> {
    crate::staff::privacy::check_message(&api, &caller, &target).await?;
    file_urls(api, caller.app, target, false).await
}

/// Get the download URLs of the files that a report keeps
///
/// It also works after the sender has recalled the message.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/report/files",
    responses(
        (status = OK, description = "The URLs", body = FileUrls),
        (status = FORBIDDEN, description = "The cluster has no store, or its version is below 5"),
        (status = NOT_FOUND, description = "No such group or channel, or the message has no open report"),
    ),
))]
async fn get_report_file_urls(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(target): Names<(GroupId, ChannelId, String)>,
) -> Result<Json<FileUrls>, ApiError> {
    file_urls(api, app, target, true).await
}

async fn file_urls(
    api: Api,
    app: AppId,
    (group, channel, message): (GroupId, ChannelId, String),
    reported: bool,
) -> Result<Json<FileUrls>, ApiError> {
    let position = position("message", &message)?;
    let by = requester(&api, &app, &group, None).await?;
    let info = find_channel(&api, app, group, channel).await?;
    let request = rpc!(FilesRequest::Urls {
        shard: info.shard,
        channel: info.number,
        by,
        position,
        reported,
    });
    let signed = channel_lookup::call(&api, &info, request).await?;
    let files = signed.urls.into_iter().map(|(id, url)| FileUrl {
        id: id.to_string(),
        url,
    });
    Ok(Json(FileUrls {
        files: files.collect(),
        expires_in_ms: signed.expires_in_ms,
    }))
}
