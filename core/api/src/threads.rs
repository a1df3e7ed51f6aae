//! Threads and pins: pinning, and the reads of a channel's indexes. A reply is an ordinary send.

use axum::Json;
use axum::extract::State;
use serde::Serialize;
use throng_protocol::cluster::threads::ThreadOperation;
use throng_protocol::cluster::{Direction, Entry, Rpc};
use throng_protocol::ids::{AppId, ChannelId, GroupId, Seq, UserId};
use throng_protocol::model::MessageIndex;
use throng_protocol::rpc;

use crate::caller::Caller;
use crate::changes::{DeleteQuery, position};
use crate::channel_lookup::{self, channel_for_write};
use crate::error::ApiError;
use crate::input::{Names, Parameters};
use crate::messages::{HistoryQuery, Messages};
#[cfg(test)]
use crate::openapi::responses::{MessageGone, NeedsVersion4, NoChannel, NoMessage};
use crate::routes::{Routes, routes};
use crate::user_numbers::requester;
use crate::{Api, followed_threads};

pub(crate) const ROUTES: Routes = routes![
    "threads and pins",
    list_replies,
    list_threads,
    list_pins,
    pin_message,
    unpin_message,
    followed_threads::list_user_threads,
    followed_threads::follow_thread,
    followed_threads::unfollow_thread,
    followed_threads::mark_thread_read
];

/// Whether a message is pinned.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct PinState {
    /// The state after the call.
    pinned: bool,
}

/// A group, a channel and a message id.
type Target = (GroupId, ChannelId, String);

/// List the replies to a message
///
/// Recalled and deleted replies are omitted. The others stay readable after their root is gone.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/replies",
    params(HistoryQuery),
    responses((status = OK, description = "A page of replies", body = Messages), NeedsVersion4, NoMessage),
))]
async fn list_replies(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel, message)): Names<Target>,
    Parameters(query): Parameters<HistoryQuery>,
) -> Result<Json<Messages>, ApiError> {
    let index = MessageIndex::Replies(position("message", &message)?);
    list(&api, &app, (group, channel), index, &query).await
}

/// List the threads of a channel
///
/// Returns their roots, from cluster version 5 on also removed ones. `after` and `before` refer to the seq of a root's last reply, as
/// published in its `annotations`.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/threads",
    params(HistoryQuery),
    responses((status = OK, description = "A page of roots", body = Messages), NeedsVersion4, NoChannel),
))]
async fn list_threads(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(names): Names<(GroupId, ChannelId)>,
    Parameters(query): Parameters<HistoryQuery>,
) -> Result<Json<Messages>, ApiError> {
    list(&api, &app, names, MessageIndex::Threads, &query).await
}

/// List the pinned messages of a channel
///
/// There are at most 100, which take one page unless they are large.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/pins",
    params(HistoryQuery),
    responses((status = OK, description = "A page of pinned messages", body = Messages), NeedsVersion4, NoChannel),
))]
async fn list_pins(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(names): Names<(GroupId, ChannelId)>,
    Parameters(query): Parameters<HistoryQuery>,
) -> Result<Json<Messages>, ApiError> {
    list(&api, &app, names, MessageIndex::Pins, &query).await
}

/// Pin a message
///
/// A member needs the permission `manage`, except in a direct chat. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/channels/{channel}/pins/{message}",
    params(DeleteQuery),
    responses(
        (status = OK, description = "The message is pinned", body = PinState),
        (status = FORBIDDEN, description = "The member lacks permission, is muted or is blocked, the channel has 100 pins, or the cluster version is below 4"),
        (status = CONFLICT, description = "The channel is archived"),
        NoMessage,
        MessageGone,
    ),
))]
async fn pin_message(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(target): Names<Target>,
    Parameters(DeleteQuery { by }): Parameters<DeleteQuery>,
) -> Result<Json<PinState>, ApiError> {
    set_pinned(&api, &app, target, by.as_ref(), true).await
}

/// Unpin a message
///
/// A member needs the same rights as for pinning. Idempotent, also if the message is gone.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}/channels/{channel}/pins/{message}",
    params(DeleteQuery),
    responses(
        (status = OK, description = "The message is not pinned", body = PinState),
        (status = FORBIDDEN, description = "The member lacks permission, is muted or is blocked, or the cluster version is below 4"),
        (status = CONFLICT, description = "The channel is archived"),
        NoMessage,
    ),
))]
async fn unpin_message(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(target): Names<Target>,
    Parameters(DeleteQuery { by }): Parameters<DeleteQuery>,
) -> Result<Json<PinState>, ApiError> {
    set_pinned(&api, &app, target, by.as_ref(), false).await
}

async fn set_pinned(
    api: &Api,
    app: &AppId,
    (group, channel, message): Target,
    member: Option<&UserId>,
    pinned: bool,
) -> Result<Json<PinState>, ApiError> {
    let position = position("message", &message)?;
    let operation = rpc!(ThreadOperation::Pin { position, pinned });
    call(api, app, (group, channel), member, operation).await?;
    Ok(Json(PinState { pinned }))
}

async fn list(
    api: &Api,
    app: &AppId,
    names: (GroupId, ChannelId),
    index: MessageIndex,
    query: &HistoryQuery,
) -> Result<Json<Messages>, ApiError> {
    let (anchor, direction, limit) = query.parse()?;
    let operation = rpc!(ThreadOperation::Read {
        index,
        // Nothing precedes 0, which the shard would take for the newest page.
        anchor: anchor.max(Seq((direction == Direction::Before).into())),
        direction,
        limit,
    });
    let mut response = call(api, app, names, None, operation).await?;
    if index == MessageIndex::Threads {
        let last_reply = |root: &Entry| {
            root.annotations
                .as_ref()
                .map(|annotations| annotations.replies.last)
        };
        response.page.entries.sort_by_key(last_reply);
    }
    let next = (response.next != Seq(0)).then(|| response.next.to_string());
    Ok(Json(Messages::new(response.page, next)))
}

/// Executes an operation as a member or as the app.
pub async fn call<T>(
    api: &Api,
    app: &AppId,
    (group, channel): (GroupId, ChannelId),
    member: Option<&UserId>,
    operation: Rpc<T, ThreadOperation>,
) -> Result<T, ApiError> {
    let by = requester(api, app, &group, member).await?;
    let info = channel_for_write(api, app, &group, &channel, member).await?;
    channel_lookup::call(api, &info, operation.of(&info, by)).await
}
