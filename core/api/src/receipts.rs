//! Read receipts: those of a channel, and whether a user shares them.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::receipts::{Purpose, Reader, ReceiptsRequest};
use throng_protocol::ids::{AppId, ChannelId, GroupId, UserId};
use throng_protocol::rpc;

use crate::Api;
use crate::caller::Caller;
use crate::changes::message_id;
use crate::channel_lookup::{self, find_channel};
use crate::error::ApiError;
use crate::input::{Input, Names};
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion4, NoChannel, NoUser};
use crate::routes::{Routes, routes};
use crate::user_numbers::{existing_number, number};

pub(crate) const ROUTES: Routes = routes![
    "receipts",
    list_receipts,
    get_receipt_sharing,
    set_receipt_sharing
];

/// The read receipts of a channel.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Receipts {
    /// One for each member who can access the channel, has read something and has not opted out; at most 500.
    receipts: Vec<Receipt>,
}

/// How far a member has read a channel.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Receipt {
    /// The member.
    user: String,
    /// The id of the last entry that the member has read.
    read: String,
}

/// A user's choice about read receipts.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct ReceiptSharing {
    /// Whether the user gives and sees receipts; true until the user opts out.
    sharing: bool,
}

/// List the read receipts of a channel
///
/// Only direct chats and capped groups have them, and only if the app setting `read_receipts` is on.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/receipts",
    responses(
        (status = OK, description = "The receipts", body = Receipts),
        (status = FORBIDDEN, description = "The setting is off, the group is not capped, or the cluster version is below 4"),
        NoChannel,
    ),
))]
async fn list_receipts(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
) -> Result<Json<Receipts>, ApiError> {
    let info = find_channel(&api, app, group, channel).await?;
    let request = rpc!(ReceiptsRequest::Channel(info.clone(), Purpose::App));
    let response = channel_lookup::call(&api, &info, request).await?;
    let receipts = response.readers.iter().filter_map(Reader::receipt);
    let receipts = receipts.map(|(user, seq)| Receipt {
        user: user.to_string(),
        read: message_id(response.epoch, seq),
    });
    let receipts = receipts.collect();
    Ok(Json(Receipts { receipts }))
}

/// Get whether a user shares read receipts
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/receipts",
    responses((status = OK, description = "The user's choice", body = ReceiptSharing), NeedsVersion4, NoUser),
))]
async fn get_receipt_sharing(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
) -> Result<Json<ReceiptSharing>, ApiError> {
    update_sharing(&api, app, user, None).await
}

/// Set whether a user shares read receipts
///
/// Registers the user if the name is new. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/users/{user}/receipts",
    params(("user" = String, Path, description = "The user, who need not exist yet")),
    request_body = ReceiptSharing,
    responses((status = OK, description = "The choice after the change", body = ReceiptSharing), NeedsVersion4),
))]
async fn set_receipt_sharing(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
    Input(ReceiptSharing { sharing }): Input<ReceiptSharing>,
) -> Result<Json<ReceiptSharing>, ApiError> {
    update_sharing(&api, app, user, Some(sharing)).await
}

/// Reads or changes a user's choice.
async fn update_sharing(
    api: &Api,
    app: AppId,
    user: UserId,
    change: Option<bool>,
) -> Result<Json<ReceiptSharing>, ApiError> {
    let number = match change {
        Some(_) => number(api, &app, &user).await?,
        None => existing_number(api, &app, &user).await?,
    };
    let request = rpc!(ReceiptsRequest::Sharing {
        app,
        user,
        number,
        change,
    });
    let sharing = api.call(request).await?.sharing;
    Ok(Json(ReceiptSharing { sharing }))
}
