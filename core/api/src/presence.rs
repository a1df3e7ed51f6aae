//! The endpoints of presence: whether users are online, and whether a group's members may query that.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use futures_util::future::join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{GroupRequest, ShardRequest};
use throng_protocol::ids::{GroupId, ShardId, UserId, UserNumber};
use throng_protocol::limits::ONLINE_USERS_MAX;
use throng_protocol::rpc;
use tokio::time::timeout;

use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Input, Names};
use crate::limits::{LOOKUP_CONCURRENCY, PRESENCE_TIMEOUT};
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion3, NoGroup};
use crate::routes::{Routes, routes};
use crate::user_numbers::number_or_zero;

pub const ROUTES: Routes = routes!["presence", set_presence_visibility, query_presence];

/// The visibility of presence in a group.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PresenceVisibility {
    /// Whether members may query which other members are online; `false` in a new group.
    pub visible: bool,
}

/// A batch of users to look up.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PresenceQuery {
    /// 1 to 100 users.
    #[cfg_attr(test, schema(value_type = Vec<String>, min_items = 1, max_items = 100))]
    users: Vec<UserId>,
}

/// `online`: the user has a session. `offline`: the user has none, or does not exist. `unknown`: the user's session shard is
/// unavailable, or has changed its leader in the last seconds.
#[derive(Debug, Clone, Copy, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum PresenceState {
    /// The user has a session.
    Online,
    /// The user has none.
    Offline,
    /// The state cannot be determined.
    Unknown,
}

/// One user's presence.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct UserPresence {
    /// The user.
    user: String,
    /// Whether the user is online.
    state: PresenceState,
}

/// The presence of a batch of users.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Presence {
    /// One for each user, in the order of the request.
    users: Vec<UserPresence>,
}

/// Set the visibility of presence in a group
///
/// Applies to clients from their next query on. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/presence",
    request_body = PresenceVisibility,
    responses(
        (status = OK, description = "The visibility after the change", body = PresenceVisibility),
        NeedsVersion3,
        NoGroup,
    ),
))]
pub async fn set_presence_visibility(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
    Input(PresenceVisibility { visible }): Input<PresenceVisibility>,
) -> Result<Json<PresenceVisibility>, ApiError> {
    api.call(rpc!(GroupRequest::SetPresence { visible }).of(&app, &group))
        .await?;
    Ok(Json(PresenceVisibility { visible }))
}

/// Query whether up to 100 users are online
///
/// Independent of the groups' visibility settings. Registers no user.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/presence",
    request_body = PresenceQuery,
    responses((status = OK, description = "The state of each user", body = Presence)),
))]
pub async fn query_presence(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Input(PresenceQuery { users }): Input<PresenceQuery>,
) -> Result<Json<Presence>, ApiError> {
    if !(1..=ONLINE_USERS_MAX).contains(&users.len()) {
        let text = format!("`users` has 1 to {ONLINE_USERS_MAX} names, not {}", users.len());
        return Err(ApiError::invalid(text));
    }
    let api = &api;
    let app = &app;
    let no_user = UserNumber::default();
    let lookups =
        stream::iter(users.clone()).map(|user| async move { number_or_zero(api, app, &user).await });
    let numbers: Vec<UserNumber> = lookups.buffered(LOOKUP_CONCURRENCY).try_collect().await?;
    let map = api.map().await?;
    let named = || users.iter().zip(numbers.iter().copied());
    let shards = map.session_shards(app, named().filter(|(_, number)| *number != no_user));
    let queries = shards
        .into_iter()
        .map(|(shard, users)| presence_on(api, shard, users));
    let mut is_online: BTreeMap<UserNumber, bool> = join_all(queries).await.into_iter().flatten().collect();
    is_online.insert(no_user, false);
    let presence = |(user, number): (&UserId, UserNumber)| UserPresence {
        user: user.to_string(),
        state: match is_online.get(&number) {
            Some(true) => PresenceState::Online,
            Some(false) => PresenceState::Offline,
            None => PresenceState::Unknown,
        },
    };
    let users = named().map(presence).collect();
    Ok(Json(Presence { users }))
}

/// The states that one session shard knows; empty if the query fails or times out.
async fn presence_on(api: &Api, shard: ShardId, users: Vec<UserNumber>) -> Vec<(UserNumber, bool)> {
    let query = api.call(rpc!(ShardRequest::Presence { users }).to(shard));
    match timeout(PRESENCE_TIMEOUT, query).await {
        Ok(Ok(states)) => states,
        response => {
            tracing::debug!(%shard, answer = ?response, "cannot query presence");
            Vec::new()
        }
    }
}
