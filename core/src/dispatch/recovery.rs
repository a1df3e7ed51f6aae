//! Requests of shard recovery: the operator's, and those between the shards that are being reconciled.

mod erasures;
pub(super) mod reconcile;

use std::collections::BTreeMap;

use bytes::Bytes;
use throng_protocol::cluster::recovery::{
    RecoveryReply, RecoveryRequest, RecoveryStage, ShardRecovery, UploadPart,
};
use throng_protocol::cluster::{Refusal, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::ids::ShardId;
use throng_protocol::placement::{META_SHARD, PlacementKey};
use throng_protocol::rpc;
use throng_state::Command;
use throng_state::command::MetaCommand;
use throng_state::recovery::{self, MetaStep, Page, Query};

use super::{Context, forward};
use crate::cluster::membership::confirmed_state;
use crate::cluster::recovery::{plan, report};
use crate::refusal::refused;

/// For each shard, the id of the backup that is being uploaded and the number of its next part.
pub(crate) type Uploads = tokio::sync::Mutex<BTreeMap<ShardId, (u64, u64)>>;

pub(super) async fn execute(ctx: &Context, request: RecoveryRequest) -> ReplyResult {
    let reply = match request {
        RecoveryRequest::Recover(request) => plan::recover(&ctx.cluster, &request).await?,
        RecoveryRequest::Status => {
            let state = confirmed_state(&ctx.cluster).await?;
            RecoveryReply::Recoveries {
                recoveries: state.recoveries.into_values().collect(),
                moving: state.placement.moving.into_keys().collect(),
                warnings: Vec::new(),
            }
        }
        RecoveryRequest::Upload(part) => upload(ctx, &part).await.map(|()| RecoveryReply::Done)?,
        RecoveryRequest::Replicas => report(&ctx.cluster).map_err(store_failed)?,
        RecoveryRequest::Advance {
            shard,
            tick,
            stage,
            lost_users_from,
        } => {
            let step = Box::new(MetaStep::Advance {
                shard,
                tick,
                stage,
                lost_users_from,
            });
            ctx.cluster
                .replica(META_SHARD)?
                .propose(Command::Meta(MetaCommand::Recovery(step)))
                .await?;
            RecoveryReply::Done
        }
        RecoveryRequest::Query { shard, tick, query } => {
            RecoveryReply::Page(page(ctx, shard, tick, &query).await?)
        }
    };
    Ok(reply.into())
}

/// Whether the leader of the meta shard confirms that a recovery still waits for its new group. This node's copy may be outdated.
pub(crate) async fn is_planned(ctx: &Context, recovery: &ShardRecovery) -> bool {
    let status = forward::call_typed(ctx, META_SHARD, &rpc!(RecoveryRequest::Status)).await;
    status.is_ok_and(|(recoveries, ..)| recoveries.contains(recovery))
}

/// Whether this node's store has the data that a recovery continues from.
pub(crate) fn has_source(ctx: &Context, recovery: &ShardRecovery) -> std::io::Result<bool> {
    let ends = throng_raft_store::rebuild::log_ends(ctx.cluster.shards.store())?;
    Ok(ends.get(&recovery.shard) >= Some(&recovery.source.end))
}

/// Stores a part of a backup. A repeated part is written again.
async fn upload(ctx: &Context, part: &UploadPart) -> Result<(), Refusal> {
    let (mut uploads, host) = (ctx.uploads.lock().await, &ctx.cluster.shards);
    let (state, shard) = (ctx.cluster.state()?, part.shard);
    let recovery = state
        .recoveries
        .get(&shard)
        .filter(|recovery| recovery.node == ctx.cluster.id() && recovery.tick == part.tick);
    let not_expected = || {
        refused(
            Code::Unavailable,
            format!("this node expects no backup of shard {shard}"),
        )
    };
    let (recovery, info) = recovery.zip(state.map.shard(shard)).ok_or_else(not_expected)?;
    let next = uploads
        .get(&shard)
        .filter(|(id, _)| *id == part.upload)
        .map(|(_, next)| *next);
    if recovery.stage > RecoveryStage::Planned || has_source(ctx, recovery).map_err(store_failed)? {
        return Ok(());
    }
    match next {
        None if part.number == 0 => {
            uploads.remove(&shard);
            let discarded = host.discard(shard, info.plane).await;
            discarded.map_err(|error| refused(Code::Unavailable, error.to_string()))?;
        }
        Some(next) if part.number <= next => {}
        _ => {
            return Err(refused(
                Code::InvalidField,
                "a restart of the node or another upload has interrupted this one",
            ));
        }
    }
    host.store().store_upload(part).await.map_err(store_failed)?;
    uploads.insert(
        shard,
        (part.upload, next.unwrap_or_default().max(part.number + 1)),
    );
    Ok(())
}

async fn page(ctx: &Context, shard: ShardId, tick: u32, query: &[u8]) -> Result<Bytes, Refusal> {
    let replica = ctx.cluster.replica_even_if_closed(shard)?;
    let state = ctx.cluster.state()?;
    replica.linearize().await?;
    let record = replica.read(recovery::progress).await?;
    let query = recovery::decode(query).map_err(|error| refused(Code::Internal, error.to_string()))?;
    if record.tick < tick || record.is_closed && matches!(query, Query::Watermark { .. }) {
        return Err(refused(
            Code::Unavailable,
            format!("shard {shard} is being recovered"),
        ));
    }
    let is_on =
        |id: ShardId, key: PlacementKey<'_>| state.map.shard_of(key).is_some_and(|info| info.id == id);
    Ok(match query {
        Query::References { of: id, cursor } => {
            let mut page = replica.read(|view| recovery::references(view, &cursor)).await?;
            page.items
                .retain(|item| is_on(id, PlacementKey::Group(&item.app, &item.group)));
            recovery::encode(&page)
        }
        Query::Users { of: id, cursor } => {
            let mut page = replica.read(|view| recovery::names(view, &cursor)).await?;
            page.items.retain(|(app, user, number)| {
                number.is_some() && is_on(id, PlacementKey::Directory(app, user))
            });
            recovery::encode(&page)
        }
        Query::Watermark { of: id } => {
            let items = vec![record.watermarks.get(&id).map_or(0, |at| at.index)];
            recovery::encode(&Page { items, next: None })
        }
    })
}

fn store_failed(error: impl ToString) -> Refusal {
    refused(Code::StoreFailed, error.to_string())
}
