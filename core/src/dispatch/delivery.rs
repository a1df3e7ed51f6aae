//! Reads and writes of delivery policies on management shards. Below cluster version 3, reads find the default policy.

use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{Reply, ReplyResult};
use throng_protocol::ids::{AppId, ChannelId, GroupId, GroupRef};
use throng_state::command::{Command, ManagementCommand, SetDelivery};
use throng_state::query;

use super::{Context, upgrade};
use crate::refusal::denied;
use crate::shard::replica::Replica;

/// Reads a policy. Edges poll for it, so the read relies on the lease and costs no message.
pub(super) async fn read(
    ctx: &Context,
    app: &AppId,
    group: &GroupId,
    channel: Option<&ChannelId>,
) -> ReplyResult {
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.check_lease().await?;
    policy(&replica, app, group, channel).await
}

/// Replaces the settings of a group or a channel, and returns the resulting policy.
pub(super) async fn set(ctx: &Context, set: SetDelivery) -> ReplyResult {
    let replica = ctx.cluster.group_replica(&set.app, &set.group)?;
    let command = Command::Management(ManagementCommand::SetDelivery(set.clone()));
    upgrade::commit(ctx, &replica, Feature::DELIVERY, command).await?;
    policy(&replica, &set.app, &set.group, set.channel.as_ref()).await
}

async fn policy(replica: &Replica, app: &AppId, group: &GroupId, channel: Option<&ChannelId>) -> ReplyResult {
    let verdict = replica
        .read(|view| query::delivery_policy(view, GroupRef { app, group }, channel))
        .await?;
    let (overrides, effective) = verdict.map_err(denied)?;
    Ok(Reply::Delivery {
        own: overrides,
        effective,
    })
}
