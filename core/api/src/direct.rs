//! The endpoints of direct chats and blocks.

use axum::Json;
use axum::extract::State;
use futures_util::future::{try_join, try_join_all};
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{
    BlocksQuery, GroupKind, GroupRequest, MEMBERS_PAGE_MAX, ShardRequest, UserPair, direct_channel,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, UserId, UserNumber};
use throng_protocol::placement::{PlacementKey, Plane};
use throng_protocol::rpc;

use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Names, Parameters, limit};
use crate::user_numbers::{number, number_or_zero};

/// A direct chat.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct DirectChat {
    /// Its group.
    group: String,
    /// Its only channel.
    channel: String,
    /// Whether this call created it. After an internal retry it may be `false` for a new chat.
    created: bool,
}

/// The state of a block.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct BlockState {
    /// Whether the block exists.
    blocked: bool,
    /// Only after unblocking: whether the block existed.
    #[serde(skip_serializing_if = "Option::is_none")]
    existed: Option<bool>,
}

/// Pagination of blocks.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct BlocksPaging {
    /// The `next` of the previous page.
    #[cfg_attr(test, param(value_type = Option<String>))]
    after: Option<u64>,
    /// Page size; default 500.
    #[cfg_attr(test, param(minimum = 1, maximum = 500))]
    limit: Option<u32>,
}

/// A page of blocked users.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct BlockedUsers {
    /// Their names.
    users: Vec<String>,
    /// The `after` of the next page, if there may be one.
    next: Option<String>,
}

/// Create or find a direct chat
///
/// The order of the users does not matter, and they need not exist yet. A block does not prevent it. Idempotent. Needs cluster version 3.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/direct/{user}/{other}",
    params(
        ("user" = String, Path, description = "One user"),
        ("other" = String, Path, description = "The other user"),
    ),
    responses(
        (status = OK, description = "The chat, ready for messages", body = DirectChat),
        (status = CONFLICT, description = "A group from before cluster version 3 has the chat's name"),
    ),
))]
pub async fn put_direct_chat(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(users): Names<(UserId, UserId)>,
) -> Result<Json<DirectChat>, ApiError> {
    let pair = resolve(&api, &app, users, true).await?;
    let (info, created) = api.call(pair.open_rpc(&app)).await?;
    Ok(Json(DirectChat {
        group: info.group.to_string(),
        channel: info.channel.to_string(),
        created,
    }))
}

/// Find a direct chat
///
/// Creates neither the chat nor a user. The order of the users does not matter.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/direct/{user}/{other}",
    params(
        ("user" = String, Path, description = "One user"),
        ("other" = String, Path, description = "The other user"),
    ),
    responses(
        (status = OK, description = "The chat", body = DirectChat),
        (status = NOT_FOUND, description = "The users have no chat"),
    ),
))]
pub async fn get_direct_chat(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(users): Names<(UserId, UserId)>,
) -> Result<Json<DirectChat>, ApiError> {
    let pair = resolve(&api, &app, users, false).await?;
    let group = pair.group();
    match api.call(rpc!(GroupRequest::Info).of(&app, &group)).await {
        Ok(info) if info.kind == GroupKind::Direct => Ok(Json(DirectChat {
            group: group.to_string(),
            channel: direct_channel().to_string(),
            created: false,
        })),
        Err(error) if error.code() != Code::GroupUnknown => Err(error),
        _ => {
            let text = format!("{} and {} have no direct chat", pair.user.0, pair.other.0);
            Err(ApiError::new(Code::GroupUnknown, text))
        }
    }
}

/// Block a user
///
/// The blocked user can neither open the direct chat of the two nor write in it. From cluster version 4 on, the block also stops targeted
/// messages, signals, mentions by name and their pushes in groups. Neither the users nor the chat need exist yet. Idempotent. Needs cluster
/// version 3.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/users/{user}/blocks/{other}",
    params(
        ("user" = String, Path, description = "The blocking user"),
        ("other" = String, Path, description = "The blocked user"),
    ),
    responses(
        (status = OK, description = "The block is in effect", body = BlockState),
        (status = FORBIDDEN, description = "The user has too many blocks"),
    ),
))]
pub async fn block_user(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(users): Names<(UserId, UserId)>,
) -> Result<Json<BlockState>, ApiError> {
    let pair = resolve(&api, &app, users, true).await?;
    api.call(pair.set_block_rpc(&app, true)).await?;
    Ok(Json(BlockState {
        blocked: true,
        existed: None,
    }))
}

/// Unblock a user
///
/// Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/users/{user}/blocks/{other}",
    params(
        ("user" = String, Path, description = "The blocking user"),
        ("other" = String, Path, description = "The blocked user"),
    ),
    responses((status = OK, description = "There is no such block any more", body = BlockState)),
))]
pub async fn unblock_user(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(users): Names<(UserId, UserId)>,
) -> Result<Json<BlockState>, ApiError> {
    let pair = resolve(&api, &app, users, false).await?;
    let mut existed = false;
    if ![pair.user.1, pair.other.1].contains(&UserNumber::default()) {
        existed = is_blocked(&api, &app, &pair).await?;
        api.call(pair.set_block_rpc(&app, false)).await?;
    }
    Ok(Json(BlockState {
        blocked: false,
        existed: Some(existed),
    }))
}

/// Whether the first of two existing users has blocked the other.
async fn is_blocked(api: &Api, app: &AppId, pair: &UserPair) -> Result<bool, ApiError> {
    let map = api.map().await?;
    let Some(shard) = map.shard_of(PlacementKey::Group(app, &pair.group())) else {
        return Ok(false);
    };
    let query = BlocksQuery {
        app: app.clone(),
        number: pair.user.1,
        after: UserNumber(pair.other.1.0 - 1),
        limit: 1,
    };
    let page = api.call(rpc!(ShardRequest::Blocks(query)).to(shard.id)).await?;
    Ok(page.iter().any(|(number, _)| *number == pair.other.1))
}

/// List the users that a user has blocked
///
/// In a stable order. An unknown user has no blocks.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/blocks",
    params(("user" = String, Path, description = "The blocking user"), BlocksPaging),
    responses((status = OK, description = "A page of users", body = BlockedUsers)),
))]
pub async fn list_blocks(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
    Parameters(paging): Parameters<BlocksPaging>,
) -> Result<Json<BlockedUsers>, ApiError> {
    let query = BlocksQuery {
        limit: limit(paging.limit, MEMBERS_PAGE_MAX, MEMBERS_PAGE_MAX)?,
        after: UserNumber(paging.after.unwrap_or(0)),
        number: number_or_zero(&api, &app, &user).await?,
        app,
    };
    let shards: Vec<_> = api.map().await?.shard_ids(Plane::Management).collect();
    let read = |shard| api.call(rpc!(ShardRequest::Blocks(query.clone())).to(shard));
    let mut blocks = Vec::new();
    for page in try_join_all(shards.into_iter().map(read)).await? {
        blocks.extend(page);
    }
    let (users, next) = query.merge(blocks);
    Ok(Json(BlockedUsers {
        users: users.iter().map(ToString::to_string).collect(),
        next: next.map(|number| number.0.to_string()),
    }))
}

/// Two different users with their numbers. Unless it `registers` them, an unknown one has the number 0.
async fn resolve(
    api: &Api,
    app: &AppId,
    (user, other): (UserId, UserId),
    registers: bool,
) -> Result<UserPair, ApiError> {
    if user == other {
        return Err(ApiError::invalid(
            "a direct chat or a block needs two different users",
        ));
    }
    let numbered = |name: UserId| async move {
        let result = if registers {
            number(api, app, &name).await
        } else {
            number_or_zero(api, app, &name).await
        };
        result.map(|number| (name, number))
    };
    let (user, other) = try_join(numbered(user), numbered(other)).await?;
    Ok(UserPair { user, other })
}
