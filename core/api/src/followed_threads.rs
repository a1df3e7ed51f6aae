//! A user's threads: the list with its unread counts, following, and read positions.

use std::cmp::Reverse;

use axum::Json;
use axum::extract::State;
use futures_util::future::try_join;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::threads::{ThreadOperation, ThreadUpdate};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, GroupId, Seq, UserId};
use throng_protocol::{message, rpc};

use crate::badges::{groups_page, tally};
use crate::caller::Caller;
use crate::changes::{message_id, position};
use crate::error::ApiError;
use crate::input::{Names, OptionalJson, Parameters, non_null};
use crate::notifications::app_default;
#[cfg(test)]
use crate::openapi::responses::{MessageGone, NeedsVersion5, NoMessage};
use crate::user_numbers::number_or_zero;
use crate::{Api, now_ms, threads};

/// Pagination of a user's threads.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct ThreadsAfter {
    /// The `next` of the previous page.
    #[cfg_attr(test, param(value_type = Option<String>))]
    after: Option<GroupId>,
}

/// A page of a user's threads.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct UserThreads {
    /// At most 500, the most recently active first.
    threads: Vec<UserThread>,
    /// The `after` of the next page, which may be empty; null on the last page.
    next: Option<String>,
}

/// A thread that the user follows, or that has an unread mention of the user.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct UserThread {
    /// The group.
    group: String,
    /// The channel.
    channel: String,
    /// The id of the root, which may have been removed.
    root: String,
    /// Whether the user follows the thread.
    following: bool,
    /// The id of the last reply.
    last_reply: String,
    /// The time of the last reply, in Unix milliseconds.
    last_reply_ms: u64,
    /// The id of the oldest unread reply; null if there is none.
    first_unread: Option<String>,
    /// The unread replies, including those that are also in the channel.
    unread: u32,
    /// The unread thread-only replies that mention the user.
    mentions: u32,
    /// The thread's share of `badge_with_threads`.
    badge: u32,
}

impl From<message::UserThread> for UserThread {
    fn from(thread: message::UserThread) -> Self {
        let id = |seq| message_id(thread.root.epoch, seq);
        Self {
            group: thread.group.to_string(),
            channel: thread.channel.to_string(),
            root: id(thread.root.seq),
            following: thread.following,
            last_reply: id(thread.last_reply),
            last_reply_ms: thread.last_reply_ms,
            first_unread: (thread.first_unread != Seq(0)).then(|| id(thread.first_unread)),
            unread: thread.unread,
            mentions: thread.mentions,
            badge: thread.badge,
        }
    }
}

/// Whether a member follows a thread.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct FollowState {
    /// The state after the call.
    following: bool,
}

/// The end of the replies that a member has read.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewThreadReadPosition {
    /// The id of the last reply that was read; by default all replies are read.
    #[cfg_attr(test, schema(value_type = String, required = false, example = "1-42"))]
    #[serde(default, deserialize_with = "non_null")]
    place: Option<String>,
}

/// The confirmation of a read position in a thread.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ThreadReadAck {
    /// Always true.
    read: bool,
}

/// A member, a group, a channel and the id of a root.
type Target = (UserId, GroupId, ChannelId, String);

/// List the threads of a user
///
/// Each page covers further groups, by name. An unknown user has no threads, and neither has any user below cluster version 5.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/threads",
    params(ThreadsAfter),
    responses((status = OK, description = "A page of threads", body = UserThreads)),
))]
pub async fn list_user_threads(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
    Parameters(ThreadsAfter { after }): Parameters<ThreadsAfter>,
) -> Result<Json<UserThreads>, ApiError> {
    let (number, app_default) = try_join(number_or_zero(&api, &app, &user), app_default(&api, &app)).await?;
    let page = groups_page(&api, &app, number, after).await?;
    let tally = tally(&api, &app, (&user, number), &page.groups).await?;
    let (mut threads, cut_after) = tally.threads(app_default, now_ms());
    threads.sort_by_key(|thread| Reverse(thread.last_reply_ms));
    let last = page.groups.last().filter(|_| page.more);
    let next = cut_after.as_ref().or(last.map(|last| &last.group));
    Ok(Json(UserThreads {
        threads: threads.into_iter().map(UserThread::from).collect(),
        next: next.map(GroupId::to_string),
    }))
}

/// Follow a thread for a member
///
/// Later replies count as unread and notify. A message without replies can be followed too. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/users/{user}/groups/{group}/channels/{channel}/threads/{message}",
    responses(
        (status = OK, description = "The member follows the thread", body = FollowState),
        NeedsVersion5,
        NoMessage,
        MessageGone,
    ),
))]
pub async fn follow_thread(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(target): Names<Target>,
) -> Result<Json<FollowState>, ApiError> {
    update(&api, &app, target, Some(true), Seq(0)).await?;
    Ok(Json(FollowState { following: true }))
}

/// Unfollow a thread for a member
///
/// It lasts until the member replies or is mentioned by name, and in a direct chat until the next reply. Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/users/{user}/groups/{group}/channels/{channel}/threads/{message}",
    responses(
        (status = OK, description = "The member does not follow the thread", body = FollowState),
        NeedsVersion5,
        NoMessage,
        MessageGone,
    ),
))]
pub async fn unfollow_thread(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(target): Names<Target>,
) -> Result<Json<FollowState>, ApiError> {
    update(&api, &app, target, Some(false), Seq(0)).await?;
    Ok(Json(FollowState { following: false }))
}

/// Mark a thread as read for a member
///
/// Takes effect on all of the member's devices. The position only advances, so a retry with `place` is harmless.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/users/{user}/groups/{group}/channels/{channel}/threads/{message}/read",
    request_body = Option<NewThreadReadPosition>,
    responses(
        (status = OK, description = "The replies are read", body = ThreadReadAck),
        NeedsVersion5,
        NoMessage,
        MessageGone,
    ),
))]
pub async fn mark_thread_read(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(target): Names<Target>,
    OptionalJson(new): OptionalJson<NewThreadReadPosition>,
) -> Result<Json<ThreadReadAck>, ApiError> {
    let root = position("message", &target.3)?;
    let read = match new.place.map(|text| position("place", &text)).transpose()? {
        None => ThreadUpdate::ALL_READ,
        Some(last) if last.epoch == root.epoch && last.seq != ThreadUpdate::ALL_READ => last.seq,
        Some(_) => {
            let text = "`place`: the root's log has no such entry";
            return Err(ApiError::new(Code::TargetUnknown, text));
        }
    };
    update(&api, &app, target, None, read).await?;
    Ok(Json(ThreadReadAck { read: true }))
}

async fn update(
    api: &Api,
    app: &AppId,
    (user, group, channel, message): Target,
    follow: Option<bool>,
    read: Seq,
) -> Result<(), ApiError> {
    let root = position("message", &message)?;
    let operation = rpc!(ThreadOperation::Update(ThreadUpdate { root, follow, read }));
    threads::call(api, app, (group, channel), Some(&user), operation).await
}
