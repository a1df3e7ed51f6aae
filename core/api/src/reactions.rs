//! Reactions to messages: a member's own, clearing one, and the reads of reactors and of a member's reactions.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::Rpc;
use throng_protocol::cluster::reactions::ReactionOperation;
use throng_protocol::ids::{AppId, ChannelId, Epoch, GroupId, Position, Seq, UserId, UserNumber};
use throng_protocol::limits::{PAGE_ENTRIES_MAX, REACTORS_LISTED_MAX};
use throng_protocol::model::{ReactionAction, ReactionName};
use throng_protocol::rpc;

use crate::caller::Caller;
use crate::changes::{DeleteQuery, message_id, position};
use crate::channel_lookup::{self, channel_for_write};
use crate::error::ApiError;
use crate::input::{Input, Names, Parameters, limit};
#[cfg(test)]
use crate::openapi::responses::{MessageGone, NeedsVersion4, NoMember, NoMessage};
use crate::routes::{Routes, routes};
use crate::user_numbers::requester;
use crate::{Api, unexpected};

pub(crate) const ROUTES: Routes = routes![
    "reactions",
    add_reaction,
    remove_reaction,
    clear_reaction,
    list_reactors,
    query_reactions
];

/// One reaction to a message after a change. It is ahead of the counts in the message's `annotations`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ReactionState {
    /// The number of changes to the message's reactions so far.
    revision: u64,
    /// The number of reactors.
    count: u64,
}

/// Pagination of reactors.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
struct ReactorsAfter {
    /// The `next` of the previous page.
    after: Option<u64>,
    /// Page size; default 100.
    #[cfg_attr(test, param(minimum = 1, maximum = 100))]
    limit: Option<u32>,
}

/// A page of the reactors of one reaction.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Reactors {
    /// The reactors, ascending by user number.
    users: Vec<String>,
    /// The number of all reactors.
    count: u64,
    /// The `after` of the next page; null on the last page.
    next: Option<String>,
}

/// A query for one member's reactions.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct ReactionQuery {
    /// The member.
    #[cfg_attr(test, schema(value_type = String, example = "bob"))]
    user: UserId,
    /// The ids of 1 to 300 messages of one epoch.
    places: Vec<String>,
}

/// One member's reactions.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct MemberReactions {
    /// The reactions by the id of their message. Messages without any are omitted.
    reactions: BTreeMap<String, Vec<String>>,
}

/// A group, a channel, a message id and a reaction.
type Target = (GroupId, ChannelId, String, String);
type MemberTarget = (GroupId, ChannelId, String, String, UserId);

/// Add a member's reaction
///
/// The member needs the permission `expand`. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/reactions/{reaction}/users/{user}",
    responses(
        (status = OK, description = "The reaction is committed", body = ReactionState),
        (status = FORBIDDEN, description = "The member lacks permission, is muted or is blocked, the group does not allow the reaction, or the cluster version is below 4"),
        (status = CONFLICT, description = "The message has 50 other reactions, or the channel is archived"),
        NoMessage,
        MessageGone,
    ),
))]
async fn add_reaction(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel, message, reaction, user)): Names<MemberTarget>,
) -> Result<Json<ReactionState>, ApiError> {
    let target = (group, channel, message, reaction);
    change(&api, &app, target, Some(&user), ReactionAction::Add).await
}

/// Remove a member's reaction
///
/// The member needs only access to the message. Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/reactions/{reaction}/users/{user}",
    responses(
        (status = OK, description = "The removal is committed", body = ReactionState),
        (status = CONFLICT, description = "The channel is archived"),
        NeedsVersion4,
        NoMessage,
        MessageGone,
    ),
))]
async fn remove_reaction(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel, message, reaction, user)): Names<MemberTarget>,
) -> Result<Json<ReactionState>, ApiError> {
    let target = (group, channel, message, reaction);
    change(&api, &app, target, Some(&user), ReactionAction::Remove).await
}

/// Clear a reaction for all its reactors
///
/// A member needs the permission `delete_messages`. A retry also clears what was added since.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/reactions/{reaction}",
    params(DeleteQuery),
    responses(
        (status = OK, description = "The reaction has no reactors", body = ReactionState),
        (status = FORBIDDEN, description = "The member lacks permission, or the cluster version is below 4"),
        (status = CONFLICT, description = "The channel is archived"),
        NoMessage,
        MessageGone,
    ),
))]
async fn clear_reaction(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(target): Names<Target>,
    Parameters(DeleteQuery { by }): Parameters<DeleteQuery>,
) -> Result<Json<ReactionState>, ApiError> {
    change(&api, &app, target, by.as_ref(), ReactionAction::Clear).await
}

/// List the reactors of a reaction
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/reactions/{reaction}/users",
    params(ReactorsAfter),
    responses(
        (status = OK, description = "A page of reactors", body = Reactors),
        NeedsVersion4,
        NoMessage,
        MessageGone,
    ),
))]
async fn list_reactors(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel, message, reaction)): Names<Target>,
    Parameters(paging): Parameters<ReactorsAfter>,
) -> Result<Json<Reactors>, ApiError> {
    let operation = rpc!(ReactionOperation::Reactors {
        position: position("message", &message)?,
        reaction: parse_reaction(&reaction)?,
        after: UserNumber(paging.after.unwrap_or(0)),
        limit: limit(
            paging.limit,
            REACTORS_LISTED_MAX as u32,
            REACTORS_LISTED_MAX as u32,
        )?,
    });
    let page = call(&api, &app, &group, &channel, None, operation).await?;
    Ok(Json(Reactors {
        users: page.users.iter().map(UserId::to_string).collect(),
        count: page.count,
        next: (page.next != UserNumber(0)).then(|| page.next.0.to_string()),
    }))
}

/// Get a member's reactions to several messages
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/groups/{group}/channels/{channel}/reactions/query",
    request_body = ReactionQuery,
    responses(
        (status = OK, description = "The member's reactions", body = MemberReactions),
        NeedsVersion4,
        NoMember,
    ),
))]
async fn query_reactions(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    Input(query): Input<ReactionQuery>,
) -> Result<Json<MemberReactions>, ApiError> {
    let (epoch, mut seqs) = parse_ids(&query.places)?;
    let mut reactions = BTreeMap::new();
    // A reply ends where it would exceed a frame.
    while let Some(first) = seqs.first().copied() {
        let operation = rpc!(ReactionOperation::Own {
            epoch,
            seqs: seqs.clone(),
        });
        let page = call(&api, &app, &group, &channel, Some(&query.user), operation).await?;
        if page.through < first {
            return Err(unexpected(&page).into());
        }
        for message in page
            .messages
            .iter()
            .filter(|message| !message.reactions.is_empty())
        {
            let names: Vec<String> = message.reactions.iter().map(ReactionName::to_string).collect();
            reactions.insert(message_id(epoch, message.seq), names);
        }
        seqs.retain(|seq| *seq > page.through);
    }
    Ok(Json(MemberReactions { reactions }))
}

async fn change(
    api: &Api,
    app: &AppId,
    (group, channel, message, reaction): Target,
    member: Option<&UserId>,
    action: ReactionAction,
) -> Result<Json<ReactionState>, ApiError> {
    let operation = rpc!(ReactionOperation::Change {
        position: position("message", &message)?,
        reaction: parse_reaction(&reaction)?,
        action,
    });
    let state = call(api, app, &group, &channel, member, operation).await?;
    Ok(Json(ReactionState {
        revision: state.revision,
        count: state.count,
    }))
}

/// Executes an operation as a member or as the app.
async fn call<T>(
    api: &Api,
    app: &AppId,
    group: &GroupId,
    channel: &ChannelId,
    member: Option<&UserId>,
    operation: Rpc<T, ReactionOperation>,
) -> Result<T, ApiError> {
    let by = requester(api, app, group, member).await?;
    let info = channel_for_write(api, app, group, channel, member).await?;
    channel_lookup::call(api, &info, operation.of(&info, by)).await
}

fn parse_reaction(text: &str) -> Result<ReactionName, ApiError> {
    ReactionName::new(text).map_err(|error| ApiError::invalid(error.to_string()).with_fields(&["reaction"]))
}

/// The common epoch of message ids, and their distinct seqs, ascending.
fn parse_ids(ids: &[String]) -> Result<(Epoch, Vec<Seq>), ApiError> {
    let positions = ids.iter().map(|text| position("places", text));
    let positions = positions.collect::<Result<Vec<Position>, ApiError>>()?;
    let epoch = positions.first().map(|first| first.epoch).filter(|epoch| {
        positions.len() <= PAGE_ENTRIES_MAX as usize && positions.iter().all(|cursor| cursor.epoch == *epoch)
    });
    let Some(epoch) = epoch else {
        let text = format!("`places`: expected 1 to {PAGE_ENTRIES_MAX} messages of one epoch");
        return Err(ApiError::invalid(text));
    };
    let mut seqs: Vec<Seq> = positions.iter().map(|cursor| cursor.seq).collect();
    seqs.sort_unstable();
    seqs.dedup();
    Ok((epoch, seqs))
}
