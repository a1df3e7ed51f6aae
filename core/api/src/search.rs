//! The endpoint that searches a group's messages.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::search::{Criteria, Cursor, Hit, SearchRequest};
use throng_protocol::ids::{ChannelId, GroupId, UserId};
use throng_protocol::limits::{SEARCH_HITS_DEFAULT, SEARCH_HITS_MAX};
use throng_protocol::rpc;

use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Names, Parameters, limit};
use crate::messages::Message;
use crate::routes::{Routes, routes};
use crate::user_numbers::member_number;
use crate::{Api, UNIX_MS_MIN};

pub(crate) const ROUTES: Routes = routes!["search", search_messages];

/// A query and its filters.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
struct SearchParameters {
    /// Words, `"quoted phrases"` and `prefixes*`, all of which must occur; at most 256 bytes and 16 words. Optional with a filter.
    query: Option<String>,
    /// Only these channels, separated by commas; at most 50.
    channels: Option<String>,
    /// Only this user's messages.
    #[cfg_attr(test, param(value_type = Option<String>))]
    sender: Option<UserId>,
    /// Only messages sent at or after this time, in Unix milliseconds.
    since_ms: Option<u64>,
    /// Only messages sent before this time, in Unix milliseconds.
    until_ms: Option<u64>,
    /// With `true`, only messages with an attachment.
    has_attachment: Option<bool>,
    /// The member whose access, hidden messages and rate limit apply. If omitted, private channels are searched too.
    #[cfg_attr(test, param(value_type = Option<String>))]
    user: Option<UserId>,
    /// The `next` of the previous page.
    after: Option<String>,
    /// Page size; default 20. A page of large messages is shorter.
    #[cfg_attr(test, param(minimum = 1, maximum = 50))]
    limit: Option<u32>,
}

/// A page of a search.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct SearchPage {
    /// The hits, newest first.
    hits: Vec<SearchHit>,
    /// The `after` of the next page; null on the last page.
    next: Option<String>,
    /// The number of shards that did not answer. The page lacks their hits.
    missing: u32,
    /// The number of entries of the searched channels that wait to be indexed, without those of the last two seconds.
    unindexed: u64,
}

/// A message that matches.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct SearchHit {
    /// Its channel.
    channel: String,
    /// Its current state.
    message: Message,
}

/// Search the messages of a group
///
/// Needs the app setting `search`. Targeted messages are never found.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/search",
    params(SearchParameters),
    responses(
        (status = OK, description = "A page of hits", body = SearchPage),
        (status = FORBIDDEN, description = "Search is off, or the cluster version is below 4"),
        (status = NOT_FOUND, description = "No such group or member, or no such channel for the member"),
    ),
))]
async fn search_messages(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
    Parameters(input): Parameters<SearchParameters>,
) -> Result<Json<SearchPage>, ApiError> {
    let before = Cursor::decode(&input.after.unwrap_or_default());
    let criteria = Criteria {
        query: input.query.unwrap_or_default(),
        since_ms: bound("since_ms", input.since_ms)?,
        until_ms: bound("until_ms", input.until_ms)?,
        has_attachment: input.has_attachment.unwrap_or(false),
        before: before.map_err(|error| ApiError::invalid(format!("`after`: {error}")))?,
        limit: limit(input.limit, SEARCH_HITS_DEFAULT as u32, SEARCH_HITS_MAX as u32)?,
    };
    // An empty list is refused: as the result of a computation, it must not select all channels.
    let names = input.channels.iter().flat_map(|names| names.split(','));
    let channels: Result<Vec<_>, _> = names.map(ChannelId::new).collect();
    let channels = channels.map_err(|error| ApiError::invalid(format!("`channels`: {error}")))?;
    let reader = match input.user {
        Some(user) => Some((user.clone(), member_number(&api, &app, &group, &user).await?)),
        None => None,
    };
    let request = rpc!(SearchRequest::Group {
        app,
        group,
        reader,
        channels,
        sender: input.sender,
        criteria,
    });
    let page = api.call(request).await?;
    let hit = |hit: Hit| SearchHit {
        channel: hit.channel.to_string(),
        message: Message::new(hit.epoch, hit.entry),
    };
    Ok(Json(SearchPage {
        next: page.next(),
        missing: page.missing,
        unindexed: page.unindexed,
        hits: page.hits.into_iter().map(hit).collect(),
    }))
}

/// A bound of the time range, or 0 for none.
fn bound(name: &str, unix_ms: Option<u64>) -> Result<u64, ApiError> {
    match unix_ms {
        Some(..UNIX_MS_MIN) => Err(ApiError::invalid(format!(
            "`{name}` is before 2001; use milliseconds, not seconds"
        ))),
        _ => Ok(unix_ms.unwrap_or(0)),
    }
}
