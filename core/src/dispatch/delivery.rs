//! Reads and writes of delivery policies on management shards. Below cluster version 3, reads find the default policy.

use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{Answer, Refusal, Reply};
use throng_protocol::ids::{AppId, ChannelId, GroupId, GroupRef};
use throng_state::command::{Command, ManagementCommand, SetDelivery};
use throng_state::{Reply as StateReply, query};

use super::erasure::propose_unless_idle;
use super::{Context, upgrade};
use crate::refusal::{accepted, unexpected};
use crate::shard::replica::Replica;

/// Reads a policy. Edges poll for it, so the read relies on the lease and costs no message.
pub(super) async fn read(ctx: &Context, app: &AppId, group: &GroupId, channel: Option<&ChannelId>) -> Answer {
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.check_lease().await?;
    policy(&replica, app, group, channel)
}

/// Replaces the settings of a group or a channel, and returns the resulting policy.
pub(super) async fn set(ctx: &Context, set: SetDelivery) -> Answer {
    let replica = ctx.cluster.group_replica(&set.app, &set.group)?;
    write(
        ctx,
        &replica,
        ManagementCommand::SetDelivery(set.clone()),
        Feature::DELIVERY,
    )
    .await?;
    policy(&replica, &set.app, &set.group, set.channel.as_ref())
}

/// Commits a change of a policy or of presence visibility, unless it would be refused or change nothing.
pub(super) async fn write(
    ctx: &Context,
    replica: &Replica,
    command: ManagementCommand,
    feature: Feature,
) -> Result<(), Refusal> {
    replica.linearize().await?;
    upgrade::require(ctx, replica, feature)?;
    match propose_unless_idle(replica, Command::Management(command)).await? {
        StateReply::Done => Ok(()),
        other => Err(unexpected(&other)),
    }
}

fn policy(replica: &Replica, app: &AppId, group: &GroupId, channel: Option<&ChannelId>) -> Answer {
    match replica.read(|view| query::delivery_policy(view, GroupRef { app, group }, channel))? {
        Ok((own, effective)) => Ok(Reply::Delivery { own, effective }),
        Err(refusal) => Err(unexpected(&accepted(refusal)?)),
    }
}
