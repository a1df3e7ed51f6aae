//! The endpoint that removes many members of a group at once.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::FenceRequest;
use throng_protocol::cluster::bans::{BanRequest, BanUsers};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, GroupId, UserId, UserNumber};
use throng_protocol::rpc;

use crate::Api;
use crate::bans::{self, BanTerms};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Input, Names};
use crate::limits::UNIX_MS_MIN;
use crate::members::check_user_count;
#[cfg(test)]
use crate::openapi::responses::NoGroup;
use crate::sanctions::note;
use crate::user_numbers::existing_users;

/// Users to remove.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Removal {
    /// User names, at most 500.
    #[cfg_attr(test, schema(value_type = Vec<String>, max_items = 500, example = json!(["bob", "eve"])))]
    users: Vec<UserId>,
    /// Removes only members whose `joined_at_ms` is greater than this, in Unix milliseconds. A value of fewer than 13 digits
    /// is refused, since it is probably in seconds.
    joined_after_ms: Option<u64>,
    /// Also bans the users. Without `joined_after_ms`, that includes those who are not members. Needs cluster version 4.
    ban: Option<BanTerms>,
    /// The employee for whom the app acts, who need not be a user; at most 256 bytes. Needs cluster version 5.
    staff: Option<String>,
    /// The reason; at most 512 bytes. Needs cluster version 5.
    reason: Option<String>,
}

/// The result of a bulk removal, with its propagation status.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct RemovalResult {
    /// The number of members that this call removed.
    removed: u32,
    /// The group version after the removals.
    version: u64,
    /// Whether the removals are in effect in every channel. If not, each channel in `pending` applies them before
    /// it accepts another message.
    done: bool,
    /// Channels whose shard has not acknowledged the removals yet.
    pending: Vec<String>,
    /// The number of further pending channels that are not listed.
    more: u32,
}

/// Remove (kick) many members from a group
///
/// Atomic and idempotent. Users who are not members are ignored, unless they are to be banned. Needs cluster version 3.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/groups/{group}/removals",
    request_body = Removal,
    responses(
        (status = OK, description = "Committed; see `done` and `pending`", body = RemovalResult),
        NoGroup,
    ),
))]
pub async fn remove_members(
    State(api): State<Api>,
    caller: Caller,
    Names(group): Names<GroupId>,
    Input(removal): Input<Removal>,
) -> Result<Json<RemovalResult>, ApiError> {
    check_user_count(&removal.users)?;
    let api = &api;
    let app = &caller.app;
    let joined_after_ms = removal.joined_after_ms;
    if let Some(time) = joined_after_ms.filter(|time| *time < UNIX_MS_MIN) {
        let text = format!(
            "{time} looks like Unix seconds and would select every join time; pass milliseconds (13 digits)"
        );
        return Err(ApiError::invalid(text).with_fields(&["joined_after_ms"]));
    }
    let note = note(caller.identity.staff(None, removal.staff)?, removal.reason)?;
    let request = match removal.ban {
        None => rpc!(FenceRequest::Remove {
            members: existing(api, app, removal.users).await?,
            joined_after_ms,
            note,
        })
        .of(app, &group),
        Some(terms) => {
            let request = BanUsers {
                note,
                ..terms.request("ban.", "ban")?
            };
            let users = match joined_after_ms {
                Some(_) => existing(api, app, removal.users).await?,
                None => bans::register(api, app, &group, &request, removal.users).await?,
            };
            let request = BanUsers {
                users,
                is_bulk: true,
                joined_after_ms,
                ..request
            };
            rpc!(BanRequest::Ban(request)).of(app, &group)
        }
    };
    let (removed, fenced) = api.call(request).await?;
    Ok(Json(RemovalResult {
        removed,
        version: fenced.version,
        done: fenced.pending.is_empty() && fenced.more == 0,
        pending: fenced.pending.iter().map(ChannelId::to_string).collect(),
        more: fenced.more,
    }))
}

async fn existing(api: &Api, app: &AppId, users: Vec<UserId>) -> Result<Vec<(UserId, UserNumber)>, ApiError> {
    match existing_users(api, app, users).await {
        // The lookup's own error text refers to push, which would mislead here.
        Err(error) if error.code() == Code::NotSupported => {
            let text = "bulk removal needs cluster version 3; upgrade all nodes, then run `throng ctl upgrade finish`";
            Err(ApiError::new(Code::NotSupported, text))
        }
        members => members,
    }
}
