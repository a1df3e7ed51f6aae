//! Requests about a group's bans. Like a kick, a ban is answered when the group's message shards have its fence.

use throng_protocol::cluster::bans::{BanReply, BanRequest, BanUsers};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{Refusal, Reply, ReplyResult};
use throng_protocol::ids::GroupRef;
use throng_state::command::{BanCommand, Command, ManagementCommand};
use throng_state::{Reply as StateReply, query};

use super::erasure::{propose_unless_noop, reply_if_noop};
use super::{Context, fences, upgrade};
use crate::refusal::denied;
use crate::reply::{self, extract};
use crate::shard::replica::Replica;

pub(super) async fn execute(ctx: &Context, group: GroupRef<'_>, request: BanRequest) -> ReplyResult {
    let replica = ctx.cluster.group_replica(group.app, group.group)?;
    replica.require_leader()?;
    let feature = if request.needs_attribution() {
        Feature::ATTRIBUTION
    } else {
        Feature::BANS
    };
    // A cluster version never falls, so only a refusal needs the current state.
    if upgrade::require(ctx, &replica, feature).is_err() {
        replica.linearize().await?;
        upgrade::require(ctx, &replica, feature)?;
    }
    match request {
        BanRequest::Ban(request) => ban(ctx, &replica, group, request).await,
        BanRequest::Unban {
            number,
            by: actor,
            note,
        } => {
            let command = BanCommand::Unban {
                app: group.app.clone(),
                group: group.group.clone(),
                number,
                by: actor,
                proposed_ms: ctx.cluster.now_ms(),
                note,
            };
            let reply::Unbanned(existed) = extract(commit(&replica, command).await?)?;
            Ok(BanReply::Lifted { existed }.into())
        }
        BanRequest::List {
            after,
            limit,
            by: actor,
        } => {
            replica.linearize().await?;
            let page = replica
                .read(|view| query::bans(view, group, actor, after, limit, ctx.cluster.now_ms()))
                .await?;
            Ok(BanReply::Page(page.map_err(denied)?).into())
        }
    }
}

async fn ban(ctx: &Context, replica: &Replica, group: GroupRef<'_>, request: BanUsers) -> ReplyResult {
    let users = request.users.clone();
    let by_member = request.by.is_some();
    let command = BanCommand::Ban {
        app: group.app.clone(),
        group: group.group.clone(),
        request,
        proposed_ms: ctx.cluster.now_ms(),
    };
    let reply::Banned {
        banned,
        removed,
        version,
        sent,
    } = extract(commit(replica, command).await?)?;
    ctx.cluster.counters().bans.inc_by(banned.into());
    let (pending, more) = if users.is_empty() {
        (Vec::new(), 0)
    } else {
        fences::await_change(ctx, replica, group, (version, sent), &users, by_member).await?
    };
    Ok(Reply::Removed {
        removed,
        version,
        pending,
        more,
    })
}

/// A proposal is linearizable by itself. Only a reply without one needs a quorum round, which is slow during a peak.
async fn commit(replica: &Replica, command: BanCommand) -> Result<StateReply, Refusal> {
    let command = Command::Management(ManagementCommand::Bans(command));
    let encoded = replica.encode(&command)?;
    if reply_if_noop(replica, &command).await?.is_none() {
        return replica.commit(encoded).await;
    }
    replica.linearize().await?;
    propose_unless_noop(replica, command).await
}
