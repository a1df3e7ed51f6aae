//! Requests to the meta shard: the map, apps and their keys, and leases of user numbers.

use std::ops::Range;

use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{MetaRequest, Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ShardId};
use throng_protocol::placement::META_SHARD;
use throng_state::command::{Command, MetaCommand};
use throng_state::query;

use super::Context;
use crate::refusal::refused;
use crate::reply::{done, extract};

pub(super) async fn execute(ctx: &Context, request: MetaRequest) -> ReplyResult {
    match request {
        MetaRequest::Map => map(ctx),
        MetaRequest::App { app: name } => app(ctx, &name).await,
        MetaRequest::Apps(request) => super::apps::execute(ctx, request).await,
        MetaRequest::ApiKeys { app } => api_keys(ctx, &app).await,
        MetaRequest::PutApp { app, keys } => change(ctx, MetaCommand::PutApp { app, keys }).await,
        MetaRequest::AddApiKey { app, key } => {
            if key.role().is_some() {
                super::upgrade::require(ctx, &*ctx.cluster.replica(META_SHARD)?, Feature::STAFF)?;
            }
            change(ctx, MetaCommand::AddApiKey { app, key }).await
        }
        MetaRequest::RemoveApiKey { app, kid } => change(ctx, MetaCommand::RemoveApiKey { app, kid }).await,
    }
}

/// The map, with the addresses at which this node currently reaches its peers, so that edges find nodes that have moved.
fn map(ctx: &Context) -> ReplyResult {
    let state = ctx.cluster.state()?;
    Ok(Reply::Map(ctx.cluster.peers.with_current_addresses(&state.map)))
}

/// An app's token keys. The read is linearizable: a lagging replica would lack a new key, or still have a removed one.
async fn app(ctx: &Context, app: &AppId) -> ReplyResult {
    let meta = ctx.cluster.replica(META_SHARD)?;
    meta.linearize().await?;
    Ok(Reply::App(meta.read(|view| query::app_keys(view, app)).await?))
}

/// An app's Server API keys, by a linearizable read.
async fn api_keys(ctx: &Context, app: &AppId) -> ReplyResult {
    let meta = ctx.cluster.replica(META_SHARD)?;
    meta.linearize().await?;
    Ok(Reply::ApiKeys(
        meta.read(|view| query::api_keys(view, app)).await?,
    ))
}

/// Commits a command that returns no data to the meta shard.
async fn change(ctx: &Context, command: MetaCommand) -> ReplyResult {
    // A new cluster has its initial version only once it has a map.
    ctx.cluster.state()?;
    let meta = ctx.cluster.replica(META_SHARD)?;
    done(meta.propose(Command::Meta(command)).await?)?;
    Ok(Reply::Done)
}

/// Records the time of a completed backup. Older cluster versions cannot store it, which must not fail the backup.
pub(super) async fn record_backup(ctx: &Context) -> ReplyResult {
    if !ctx.cluster.level().records_backups() {
        return Ok(Reply::Done);
    }
    let proposed_ms = ctx.cluster.now_ms();
    change(ctx, MetaCommand::RecordBackup { proposed_ms }).await
}

/// Leases a range of user numbers to a management shard.
pub(super) async fn lease(ctx: &Context, shard: ShardId, count: u32, request: u64) -> ReplyResult {
    if ctx.cluster.state()?.map.shard(shard).is_none() {
        return Err(refused(Code::InvalidField, format!("there is no shard {shard}")));
    }
    let meta = ctx.cluster.replica(META_SHARD)?;
    let command = MetaCommand::LeaseNumbers {
        shard,
        count,
        request,
    };
    let Range::<u64> { start, end } = extract(meta.propose(Command::Meta(command)).await?)?;
    Ok(Reply::Leased { start, end })
}
