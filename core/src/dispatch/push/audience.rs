//! The reads of a push round on management shards: user numbers, and pages of members.

use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::push::{MemberSelection, PushReply};
use throng_protocol::ids::{AppId, ChannelId, ChannelNumber, GroupRef, ShardId, UserId};
use throng_protocol::model::CHANNELS_PER_GROUP_MAX;
use throng_protocol::placement::Plane;
use throng_protocol::push::PAGE_USERS_MAX;
use throng_state::query;

use super::check_max;
use crate::dispatch::Context;
use crate::limits::{PUSH_AUDIENCES_MAX, PUSH_LISTED_ACCESSES_MAX};

pub(super) async fn numbers(
    ctx: &Context,
    shard: ShardId,
    app: &AppId,
    users: &[UserId],
) -> Result<PushReply, Refusal> {
    check_max("users", users.len(), PAGE_USERS_MAX)?;
    let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
    replica.linearize().await?;
    let numbers = replica
        .read(|view| {
            users
                .iter()
                .map(|user| query::user_number(view, app, user))
                .collect()
        })
        .await?;
    Ok(PushReply::Numbers(numbers))
}

pub(super) async fn members(
    ctx: &Context,
    group: GroupRef<'_>,
    channels: &[(ChannelNumber, ChannelId)],
    selection: &MemberSelection,
) -> Result<PushReply, Refusal> {
    check_max("channels", channels.len(), CHANNELS_PER_GROUP_MAX as usize)?;
    match selection {
        MemberSelection::Listed(users) => {
            check_max("users", users.len(), PAGE_USERS_MAX)?;
            let pairs = users.len() * channels.len();
            check_max("pairs of a user and a channel", pairs, PUSH_LISTED_ACCESSES_MAX)?;
        }
        MemberSelection::Walk { audiences, .. } => {
            check_max("audiences", audiences.len(), PUSH_AUDIENCES_MAX)?
        }
    }
    let replica = ctx.cluster.group_replica(group.app, group.group)?;
    replica.linearize().await?;
    let page = replica
        .read(|view| query::push_audience(view, group, channels, selection))
        .await?;
    Ok(PushReply::Members(page))
}
