//! The endpoint that sets a member's read position.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{Anchor, ChannelRequest, Direction, ReadUpTo, ShardRequest, UserRead};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, GroupId, Position, Seq, UserId};
use throng_protocol::placement::PlacementKey;
use throng_protocol::rpc;

use crate::caller::Caller;
use crate::changes::{message_id, position};
use crate::error::ApiError;
use crate::input::{Names, OptionalJson, non_null};
use crate::user_numbers::{grant, member_number};
use crate::{Api, channel_lookup, unexpected};

/// The end of the messages that a member has read.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewReadPosition {
    /// The id of the last message that was read; by default the channel's last entry.
    #[cfg_attr(test, schema(value_type = String, required = false, example = "1-42"))]
    #[serde(default, deserialize_with = "non_null")]
    place: Option<String>,
}

/// A member's read position.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ReadPosition {
    /// The id of the last entry that was read; its seq is 0 if there is none.
    place: String,
}

/// Mark a channel as read for a member
///
/// Takes effect on all of the member's devices. The position only advances, so a retry with `place` is harmless. Threads stay unread.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/users/{user}/groups/{group}/channels/{channel}/read",
    request_body = Option<NewReadPosition>,
    responses(
        (status = OK, description = "The position after the change", body = ReadPosition),
        (status = NOT_FOUND, description = "No such group, member or message, or no such channel for the member"),
    ),
))]
pub async fn mark_read(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((user, group, channel)): Names<(UserId, GroupId, ChannelId)>,
    OptionalJson(new): OptionalJson<NewReadPosition>,
) -> Result<Json<ReadPosition>, ApiError> {
    let requested = new.place.map(|text| position("place", &text)).transpose()?;
    let number = member_number(&api, &app, &group, &user).await?;
    let newest = rpc!(ChannelRequest::Page {
        anchor: Anchor::Seq(Seq(u64::MAX)),
        direction: Direction::Before,
        limit: 1,
        grant: Some(grant(&api, &app, &group, &user).await?),
        fences: false,
    });
    let info = channel_lookup::find_channel(&api, app.clone(), group.clone(), channel.clone()).await?;
    let page = channel_lookup::call(&api, &info, newest.of(info.shard, info.number)).await?;
    let end = Position {
        epoch: page.epoch,
        seq: page.head,
    };
    let position = requested.unwrap_or(end);
    if position.epoch != end.epoch || position.seq > end.seq {
        let text = format!(
            "`place`: the channel has no such entry; it ends at {}",
            message_id(end.epoch, end.seq)
        );
        return Err(ApiError::new(Code::TargetUnknown, text));
    }
    let map = api.map().await?;
    let shard = map.shard_of(PlacementKey::Session(&app, &user));
    let no_shard = || {
        ApiError::new(
            Code::Forbidden,
            "the cluster has no session shards, which store read positions",
        )
    };
    let shard = shard.ok_or_else(no_shard)?.id;
    // A generation that was never issued counts as the current one.
    let read = ReadUpTo {
        position,
        generation: u32::MAX,
    };
    let reads = vec![UserRead {
        app,
        user,
        number,
        channel: info.number,
        read,
        back: false,
        name: Some((group, channel)),
        head: end.seq,
    }];
    let stored = api.call(rpc!(ShardRequest::Read { reads }).to(shard)).await?;
    let [ReadUpTo { position, .. }] = stored[..] else {
        return Err(unexpected(&stored).into());
    };
    Ok(Json(ReadPosition {
        place: message_id(position.epoch, position.seq),
    }))
}
