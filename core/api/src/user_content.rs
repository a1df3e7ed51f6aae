//! The endpoints that list one user's messages and reactions in all groups, one message shard after another.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::ShardRequest;
use throng_protocol::cluster::user_content::{
    Content, ContentItem, ContentKind, ContentPosition, ContentQuery,
};
use throng_protocol::ids::{AppId, ChannelNumber, Seq, UserId};
use throng_protocol::limits::{PAGE_ENTRIES_DEFAULT, PAGE_ENTRIES_MAX};
use throng_protocol::placement::Plane;
use throng_protocol::rpc;

use crate::Api;
use crate::caller::Caller;
use crate::changes::message_id;
use crate::error::ApiError;
use crate::input::{Names, Parameters, limit};
use crate::messages::Message;
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion5, NoUser};
use crate::user_numbers::existing_number;

const START: ContentPosition = (ChannelNumber(0), Seq(0));

/// Pagination of a user's messages or reactions.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct ContentAfter {
    /// The `next` of the previous page.
    after: Option<String>,
    /// Page size; default 100.
    #[cfg_attr(test, param(minimum = 1, maximum = 300))]
    limit: Option<u32>,
}

/// A page of a user's messages.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct UserMessages {
    /// Those of a channel are adjacent, and ascend by seq.
    messages: Vec<UserMessage>,
    /// The `after` of the next page, which may be empty; null on the last page.
    next: Option<String>,
}

/// A message that a user has sent.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct UserMessage {
    /// The group.
    group: String,
    /// The channel.
    channel: String,
    /// Its current state.
    message: Message,
}

/// A page of a user's reactions.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct UserReactions {
    /// One item per message.
    reactions: Vec<UserReaction>,
    /// The `after` of the next page, which may be empty; null on the last page.
    next: Option<String>,
}

/// A user's reactions to one message.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct UserReaction {
    /// The group.
    group: String,
    /// The channel.
    channel: String,
    /// The id of the message.
    place: String,
    /// The reactions.
    reactions: Vec<String>,
}

/// List the messages of a user
///
/// Includes direct chats, targeted messages, and groups that the user has left.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/messages",
    params(ContentAfter),
    responses(
        (status = OK, description = "A page of messages", body = UserMessages),
        (status = SERVICE_UNAVAILABLE, description = "Older messages are still being indexed after an upgrade; retry"),
        NeedsVersion5,
        NoUser,
    ),
))]
pub async fn list_user_messages(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
    Parameters(paging): Parameters<ContentAfter>,
) -> Result<Json<UserMessages>, ApiError> {
    let (items, next) = read(&api, app, &user, ContentKind::Messages, paging).await?;
    let mut messages = Vec::new();
    for item in items {
        if let Content::Message(entry) = item.content {
            messages.push(UserMessage {
                group: item.group.to_string(),
                channel: item.channel.to_string(),
                message: Message::new(item.epoch, *entry),
            });
        }
    }
    Ok(Json(UserMessages { messages, next }))
}

/// List the reactions of a user
///
/// Includes direct chats, and groups that the user has left.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/reactions",
    params(ContentAfter),
    responses((status = OK, description = "A page of reactions", body = UserReactions), NeedsVersion5, NoUser),
))]
pub async fn list_user_reactions(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
    Parameters(paging): Parameters<ContentAfter>,
) -> Result<Json<UserReactions>, ApiError> {
    let (items, next) = read(&api, app, &user, ContentKind::Reactions, paging).await?;
    let mut reactions = Vec::new();
    for item in items {
        if let Content::Reactions(seq, names) = item.content {
            reactions.push(UserReaction {
                group: item.group.to_string(),
                channel: item.channel.to_string(),
                place: message_id(item.epoch, seq),
                reactions: names.iter().map(ToString::to_string).collect(),
            });
        }
    }
    Ok(Json(UserReactions { reactions, next }))
}

/// The next page of the first shard that has one, and the cursor after it.
async fn read(
    api: &Api,
    app: AppId,
    user: &UserId,
    kind: ContentKind,
    paging: ContentAfter,
) -> Result<(Vec<ContentItem>, Option<String>), ApiError> {
    let limit = limit(paging.limit, PAGE_ENTRIES_DEFAULT, PAGE_ENTRIES_MAX)?;
    let cursor = paging.after.as_deref().map_or(Some((0, START)), parse_cursor);
    let invalid = || ApiError::invalid("`after` must be the `next` of a page").with_fields(&["after"]);
    let (mut first, mut from) = cursor.ok_or_else(invalid)?;
    let number = existing_number(api, &app, user).await?;
    let shards = Vec::from_iter(api.map().await?.shard_ids(Plane::Message));
    let shard_from = |first: u32| shards.iter().copied().filter(|id| id.0 >= first).min();
    while let Some(shard) = shard_from(first) {
        let query = ContentQuery {
            app: app.clone(),
            number,
            kind,
            from: if shard.0 == first { from } else { START },
            limit,
        };
        let page = api.call(rpc!(ShardRequest::UserContent(query)).to(shard)).await?;
        (first, from) = page.next.map_or((shard.0 + 1, START), |next| (shard.0, next));
        if page.next.is_some() || !page.items.is_empty() {
            let next = shard_from(first).map(|_| format!("{first}-{}-{}", from.0.0, from.1.0));
            return Ok((page.items, next));
        }
    }
    Ok((Vec::new(), None))
}

/// A shard's id, and a position on that shard.
fn parse_cursor(text: &str) -> Option<(u32, ContentPosition)> {
    let (shard, position) = text.split_once('-')?;
    let (channel, seq) = position.split_once('-')?;
    // No log is that long, and the arithmetic of blocks saturates near the end of the range.
    let seq = seq.parse().ok().filter(|seq| *seq <= u64::MAX / 2)?;
    Some((
        shard.parse().ok()?,
        (ChannelNumber(channel.parse().ok()?), Seq(seq)),
    ))
}
