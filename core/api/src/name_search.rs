//! Endpoints to search the members of a group, and the users of an app, by name.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::names::{NameMatch, NameQuery, NamesRequest};
use throng_protocol::ids::{ChannelId, GroupId};
use throng_protocol::limits::{MEMBERS_MAX, NAME_MATCHES_DEFAULT};
use throng_protocol::rpc;

use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Names, Parameters, limit};
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion5, NoChannel};

/// A search for members.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct MemberSearch {
    /// The start of a user name, or of a word of a display name. Case and accents do not matter.
    prefix: String,
    /// The most matches; default 20.
    #[cfg_attr(test, param(minimum = 1, maximum = 100))]
    limit: Option<u32>,
    /// Finds only the members who can access this channel.
    #[cfg_attr(test, param(value_type = Option<String>))]
    channel: Option<ChannelId>,
}

/// A search for users.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct UserSearch {
    /// The start of a user name, or of a word of a display name. Case and accents do not matter.
    prefix: String,
    /// The most matches; default 20.
    #[cfg_attr(test, param(minimum = 1, maximum = 100))]
    limit: Option<u32>,
}

/// A user that a search has found.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct UserMatch {
    /// The user.
    user: String,
    /// The user number.
    user_number: u64,
    /// The display name; empty if the user has none.
    display_name: String,
    /// In a search for members: the roles, sorted by name.
    #[serde(skip_serializing_if = "Option::is_none")]
    roles: Option<Vec<String>>,
}

/// The members that a search has found.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct MemberMatches {
    /// Sorted by the text that matched.
    members: Vec<UserMatch>,
    /// Whether other members may match too. A longer prefix finds them.
    incomplete: bool,
}

/// The users that a search has found.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct UserMatches {
    /// Sorted by the text that matched.
    users: Vec<UserMatch>,
    /// Whether other users may match too. A longer prefix finds them.
    incomplete: bool,
}

/// Search the members of a group by name
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/member-search",
    params(MemberSearch),
    responses((status = OK, description = "The first matches", body = MemberMatches), NeedsVersion5, NoChannel),
))]
pub async fn search_members(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
    Parameters(search): Parameters<MemberSearch>,
) -> Result<Json<MemberMatches>, ApiError> {
    let request = rpc!(NamesRequest::Members {
        app,
        group,
        by: None,
        channel: search.channel,
        query: query(search.prefix, search.limit)?,
    });
    let result = api.call(request).await?;
    Ok(Json(MemberMatches {
        members: to_json(result.matches, true),
        incomplete: result.is_incomplete,
    }))
}

/// Search the users of the app by name
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/user-search",
    params(UserSearch),
    responses((status = OK, description = "The first matches", body = UserMatches), NeedsVersion5),
))]
pub async fn search_users(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Parameters(search): Parameters<UserSearch>,
) -> Result<Json<UserMatches>, ApiError> {
    let query = query(search.prefix, search.limit)?;
    let result = api.call(rpc!(NamesRequest::Users { app, query })).await?;
    Ok(Json(UserMatches {
        users: to_json(result.matches, false),
        incomplete: result.is_incomplete,
    }))
}

fn query(prefix: String, requested: Option<u32>) -> Result<NameQuery, ApiError> {
    let limit = limit(requested, NAME_MATCHES_DEFAULT as u32, MEMBERS_MAX as u32)?;
    Ok(NameQuery { prefix, limit })
}

fn to_json(matches: Vec<NameMatch>, has_roles: bool) -> Vec<UserMatch> {
    let to_json = |found: NameMatch| UserMatch {
        user: found.user.to_string(),
        user_number: found.number.0,
        display_name: found.display_name,
        roles: has_roles.then(|| found.roles.iter().map(ToString::to_string).collect()),
    };
    matches.into_iter().map(to_json).collect()
}
