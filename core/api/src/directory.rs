//! The endpoints that list an app's users and find them by name or number.

use axum::Json;
use axum::extract::State;
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{MEMBERS_PAGE_MAX, ShardRequest};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ShardId, UserId, UserNumber};
use throng_protocol::placement::Plane;
use throng_protocol::{rpc, sort};

use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Names, Parameters, limit};
#[cfg(test)]
use crate::openapi::responses::NoUser;
use crate::user_numbers::existing_number;

/// A user's name and number.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct User {
    /// The name.
    user: String,
    /// The user number, which no other user ever gets.
    user_number: u64,
}

impl From<(UserId, UserNumber)> for User {
    fn from((user, number): (UserId, UserNumber)) -> Self {
        Self {
            user: user.to_string(),
            user_number: number.0,
        }
    }
}

/// A page of users.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Users {
    /// The users, in the byte order of their names.
    users: Vec<User>,
    /// The `after` of the next page, which may be empty; null on the last page.
    next: Option<String>,
}

/// Pagination of users.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct UsersAfter {
    /// The `next` of the previous page.
    #[cfg_attr(test, param(value_type = Option<String>))]
    after: Option<UserId>,
    /// The most users; default 500.
    #[cfg_attr(test, param(minimum = 1, maximum = 500))]
    limit: Option<u32>,
}

/// Users by name, and the name after which more may follow.
type Page = (Vec<(UserId, UserNumber)>, Option<UserId>);

impl UsersAfter {
    /// Merges the pages of all management shards.
    pub async fn read(self, api: &Api, app: &AppId) -> Result<Page, ApiError> {
        let limit = limit(self.limit, MEMBERS_PAGE_MAX, MEMBERS_PAGE_MAX)?;
        let map = api.map().await?;
        let shards = map.shard_ids(Plane::Management);
        let pages =
            try_join_all(shards.map(|shard| query_shard(api, app, (shard, self.after.clone()), limit, None)))
                .await?;
        // Beyond the first shard's end, that shard may have further users.
        let mut next = pages.iter().filter_map(|(_, next)| next.clone()).min();
        let mut users = Vec::from_iter(pages.into_iter().flat_map(|(users, _)| users));
        users.retain(|(user, _)| next.as_ref().is_none_or(|next| user <= next));
        sort::sort_by(&mut users, Ord::cmp);
        if users.len() > limit as usize {
            users.truncate(limit as usize);
            next = users.last().map(|(user, _)| user.clone());
        }
        Ok((users, next))
    }
}

async fn query_shard(
    api: &Api,
    app: &AppId,
    (shard, after): (ShardId, Option<UserId>),
    limit: u32,
    number: Option<UserNumber>,
) -> Result<Page, ApiError> {
    let app = app.clone();
    api.call(
        rpc!(ShardRequest::Directory {
            app,
            after,
            limit,
            number,
        })
        .to(shard),
    )
    .await
}

/// List the users of the app
///
/// A user exists from the first login, membership, profile, device or block until an erasure.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users",
    params(UsersAfter),
    responses((status = OK, description = "A page of users", body = Users)),
))]
pub async fn list_users(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Parameters(paging): Parameters<UsersAfter>,
) -> Result<Json<Users>, ApiError> {
    let (users, next) = paging.read(&api, &app).await?;
    Ok(Json(Users {
        users: users.into_iter().map(User::from).collect(),
        next: next.map(|user| user.to_string()),
    }))
}

/// Get a user by name
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}",
    responses((status = OK, description = "The user", body = User), NoUser),
))]
pub async fn get_user(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
) -> Result<Json<User>, ApiError> {
    let number = existing_number(&api, &app, &user).await?;
    Ok(Json((user, number).into()))
}

/// Get a user by number
///
/// A number that belongs to no member of any group takes a scan of the app's users.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/user-numbers/{number}",
    params(("number" = u64, Path, description = "The user number")),
    responses(
        (status = OK, description = "The user", body = User),
        (status = NOT_FOUND, description = "No user of the app has this number, or the user was erased"),
    ),
))]
pub async fn get_user_by_number(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(text): Names<String>,
) -> Result<Json<User>, ApiError> {
    let invalid = |_| ApiError::invalid("the path: `number`: expected a non-negative integer, such as 42");
    let number = UserNumber(text.parse().map_err(invalid)?);
    let mut cursors = Vec::from_iter(
        api.map()
            .await?
            .shard_ids(Plane::Management)
            .map(|shard| (shard, None)),
    );
    while !cursors.is_empty() {
        let steps = cursors
            .iter()
            .map(|from| query_shard(&api, &app, from.clone(), 1, Some(number)));
        let pages = try_join_all(steps).await?;
        if let Some(user) = pages.iter().find_map(|(users, _)| users.first()) {
            return Ok(Json(user.clone().into()));
        }
        let remaining = cursors.iter().zip(pages).filter(|(_, (_, next))| next.is_some());
        cursors = remaining.map(|((shard, _), (_, next))| (*shard, next)).collect();
    }
    Err(ApiError::new(
        Code::TargetUnknown,
        format!("there is no user with the number {number}"),
    ))
}
