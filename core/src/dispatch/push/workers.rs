//! Requests that need the push engine of a management shard's leader, and the status of all workers.

use futures_util::future::join_all;
use throng_protocol::cluster::push::{PushReply, PushRequest, WorkerState, WorkerStatus};
use throng_protocol::cluster::{Refusal, Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ShardId};
use throng_protocol::placement::Plane;
use throng_protocol::sort;
use throng_state::query;

use crate::dispatch::{Context, forward};
use crate::refusal::refused;

/// Asks the leaders of all management shards concurrently, each within [`CALL_TIMEOUT`](crate::limits::CALL_TIMEOUT).
pub(super) async fn status(ctx: &Context, app: Option<&AppId>) -> Result<PushReply, Refusal> {
    let state = ctx.cluster.state()?;
    let shards = state
        .map
        .shards
        .iter()
        .filter(|shard| shard.plane == Plane::Management);
    let calls: Vec<_> = shards
        .map(|shard| query_leader(ctx, shard.id, app.cloned()))
        .collect();
    let mut workers = join_all(calls).await;
    sort::sort_by_key(&mut workers, |worker| worker.shard);
    Ok(PushReply::Status(workers))
}

/// The status of the worker of a shard that this node leads. It calls no other node.
pub(in crate::dispatch) async fn worker_status(
    ctx: &Context,
    shard: ShardId,
    app: Option<AppId>,
) -> ReplyResult {
    ctx.cluster
        .replica_of(shard, Plane::Management)?
        .check_lease()
        .await?;
    let mut worker = match ctx.push_engine.get() {
        Some(engine) => single_entry(
            shard,
            engine.answer(PushRequest::WorkerStatus { shard, app }).await?,
        ),
        None => without_providers(shard, WorkerState::NotConfigured),
    };
    worker.node = Some(ctx.cluster.id());
    Ok(PushReply::Status(vec![worker]).into())
}

/// Passes a request to this node's engine, if this node leads `shard`.
pub(super) async fn call_engine(ctx: &Context, shard: ShardId, request: PushRequest) -> ReplyResult {
    ctx.cluster.replica(shard)?.check_lease().await?;
    let Some(engine) = ctx.push_engine.get() else {
        let text = format!(
            "core node {}, which leads shard {shard}, has no [push] section; add it to the configuration of every core node",
            ctx.cluster.id()
        );
        return Err(refused(Code::NotSupported, text));
    };
    engine.answer(request).await
}

/// The number of management shards that this node leads without an engine, although push has run on them.
pub(crate) fn unserved_shards(ctx: &Context) -> usize {
    if ctx.push_engine.get().is_some() {
        return 0;
    }
    let led = ctx.cluster.led_shards().into_iter();
    led.filter_map(|shard| ctx.cluster.shards.get(shard))
        .filter(|replica| replica.plane() == Plane::Management)
        .filter(|replica| replica.read_blocking(query::has_push_progress).unwrap_or(false))
        .count()
}

async fn query_leader(ctx: &Context, shard: ShardId, app: Option<AppId>) -> WorkerStatus {
    let request = PushRequest::WorkerStatus { shard, app }.into();
    let reason = match forward::call(ctx, shard, &request).await {
        Ok(reply) => return single_entry(shard, reply),
        Err(Refusal::Code { text, .. } | Refusal::Overloaded { text, .. }) => text,
        Err(_) => "the shard has no leader".to_owned(),
    };
    without_providers(shard, WorkerState::Unreachable(reason))
}

/// The entry for `shard` in a reply to `WorkerStatus`. An engine has none until it notices that its node leads the shard.
fn single_entry(shard: ShardId, reply: Reply) -> WorkerStatus {
    if let Reply::Push(reply) = reply
        && let PushReply::Status(workers) = *reply
    {
        let status = workers.into_iter().find(|worker| worker.shard == shard);
        return status.unwrap_or_else(|| without_providers(shard, WorkerState::Starting));
    }
    without_providers(
        shard,
        WorkerState::Unreachable("unexpected reply type".to_owned()),
    )
}

fn without_providers(shard: ShardId, state: WorkerState) -> WorkerStatus {
    WorkerStatus {
        shard,
        node: None,
        state,
        providers: Vec::new(),
    }
}
