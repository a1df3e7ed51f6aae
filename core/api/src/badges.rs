//! A user's total unread count, for the badge on an app icon.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use futures_util::future::try_join_all;
use serde::Serialize;
use throng_protocol::cluster::{
    Counted, Membership, Reply, Request, ShardRequest, UNREAD_CHANNELS_MAX, UserReads, UserRequest,
    group_asks,
};
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, UserId};
use throng_protocol::limits::GROUPS_LISTED_MAX;
use utoipa::ToSchema;

use crate::caller::Caller;
use crate::error::{ApiError, ErrorBody};
use crate::input::Names;
use crate::memberships::memberships;
use crate::people::number_or_nobody;
use crate::{Api, unexpected};

/// A user's unread counts.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct Badge {
    /// Unread messages in all groups.
    unread: u64,
    /// Unread messages that mention the user.
    mentions: u64,
    /// Unread messages per group; groups with none are omitted.
    groups: BTreeMap<String, u64>,
}

/// Get a user's unread counts
///
/// The counts are exact and match those on the user's devices.
#[utoipa::path(
    get,
    path = "/v1/users/{user}/unread",
    tag = "users",
    params(("user" = String, Path, description = "The user")),
    responses(
        (status = OK, description = "The counts", body = Badge),
        (status = SERVICE_UNAVAILABLE, description = "The cluster is being upgraded; retry", body = ErrorBody),
    ),
)]
pub async fn count_unread(
    State(api): State<Api>,
    caller: Caller,
    Names(user): Names<UserId>,
) -> Result<Json<Badge>, ApiError> {
    let number = number_or_nobody(&api, &caller.app, &user).await?;
    let (mut badge, mut after) = (Badge::default(), None::<GroupId>);
    loop {
        let most = u32::try_from(GROUPS_LISTED_MAX).unwrap_or(u32::MAX);
        let found = memberships(&api, &caller.app, number, after, most, true).await?;
        let counts = counts(&api, &caller.app, &user, &found.groups).await?;
        for group in &found.groups {
            let mut unread = 0;
            for place in group.open.iter().flat_map(|open| &open.channels) {
                if let Some(Counted::Unread(count)) = counts.get(&place.number) {
                    unread += count.count;
                    badge.mentions += count.mentions;
                }
            }
            badge.unread += unread;
            if unread > 0 {
                badge.groups.insert(group.group.to_string(), unread);
            }
        }
        after = found.groups.last().map(|last| last.group.clone());
        if !found.more {
            return Ok(Json(badge));
        }
    }
}

/// Counts the unread messages in the channels of the given groups.
async fn counts(
    api: &Api,
    app: &AppId,
    user: &UserId,
    groups: &[Membership],
) -> Result<BTreeMap<ChannelNumber, Counted>, ApiError> {
    let open = groups.iter().filter_map(|found| found.open.as_ref());
    let places = open.flat_map(|open| open.channels.iter().map(|place| place.number));
    let channels: Vec<ChannelNumber> = places.collect();
    let mut reads = UserReads::default();
    for some in channels.chunks(UNREAD_CHANNELS_MAX) {
        let request = Request::User(UserRequest::Reads {
            app: app.clone(),
            user: user.clone(),
            channels: some.to_vec(),
            settings: None,
        });
        match api.ask(request).await? {
            Reply::Reads(found) => {
                reads.all = found.all;
                reads.channels.extend(found.channels);
            }
            other => return Err(unexpected(&other)),
        }
    }
    let asks = group_asks(groups, &reads, None);
    let asking = asks.into_iter().map(|(shard, groups)| async move {
        let asked = groups.iter().flat_map(|group| &group.channels);
        let asked: Vec<ChannelNumber> = asked.map(|ask| ask.channel).collect();
        match api.ask(ShardRequest::Unread { groups }.to(shard)).await? {
            Reply::Unread { counts, .. } => Ok(asked.into_iter().zip(counts)),
            other => Err(unexpected(&other)),
        }
    });
    Ok(try_join_all(asking).await?.into_iter().flatten().collect())
}
