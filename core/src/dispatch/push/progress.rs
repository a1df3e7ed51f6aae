//! Claims, reads and stores the progress of a management shard's push worker.

use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::push::PushReply;
use throng_protocol::device::PROVIDER_BYTES_MAX;
use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;
use throng_protocol::push::RoundKey;
use throng_state::command::{Command, ManagementCommand, PushCommand};
use throng_state::query;

use super::check_max;
use crate::dispatch::Context;
use crate::limits::PUSH_UPDATE_BYTES_MAX;
use crate::reply::extract;

/// Commits a claim or an update.
pub(super) async fn commit(
    ctx: &Context,
    shard: ShardId,
    command: PushCommand,
) -> Result<PushReply, Refusal> {
    let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
    let command = replica.encode(&Command::Management(ManagementCommand::Push(command)))?;
    check_max("bytes of progress", command.size(), PUSH_UPDATE_BYTES_MAX)?;
    extract(replica.commit(command).await?)
}

pub(super) async fn rounds(
    ctx: &Context,
    shard: ShardId,
    after: Option<&(RoundKey, String)>,
) -> Result<PushReply, Refusal> {
    if let Some((_, provider)) = after {
        // It becomes part of a key, and the store fails on one that is too long.
        check_max(
            "bytes of a provider name",
            provider.len(),
            2 * PROVIDER_BYTES_MAX + 1,
        )?;
    }
    let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
    replica.linearize().await?;
    Ok(PushReply::Rounds(
        replica.read(|view| query::push_rounds(view, after)).await?,
    ))
}
