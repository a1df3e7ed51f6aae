//! Whether the cluster may delete objects. A restored one may be a copy that shares its file store with the original, so it deletes
//! nothing until the operator claims the files.

use throng_protocol::cluster::files::{FilesReply, FilesRequest};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{Reply, ReplyResult};
use throng_protocol::placement::META_SHARD;
use throng_protocol::rpc;
use throng_state::command::{Command, MetaCommand};
use throng_state::query;

use super::{Context, forward, upgrade};

/// Reads the ownership at the meta shard's leader, after claiming it if `claim` is set.
pub(super) async fn execute(ctx: &Context, claim: bool) -> ReplyResult {
    // A new cluster has its initial version only once it has a map.
    ctx.cluster.state()?;
    let meta = ctx.cluster.replica(META_SHARD)?;
    if claim {
        let command = Command::Meta(MetaCommand::ClaimFiles);
        upgrade::commit(ctx, &meta, Feature::FILES, command).await?;
    } else {
        meta.linearize().await?;
        upgrade::require(ctx, &meta, Feature::FILES)?;
    }
    let is_claimed = meta.read(query::files_claimed).await?;
    Ok(Reply::Files(Box::new(FilesReply::Ownership(is_claimed))))
}

/// False if the files are unclaimed, or if that is unknown. It asks the leader, because a new node's replica may lack the mark.
pub(super) async fn may_delete(ctx: &Context) -> bool {
    let request = rpc!(FilesRequest::Ownership { claim: false });
    let reply = forward::call_for_back_end(ctx, META_SHARD, request.request()).await;
    request.decode_result(reply) == Ok(true)
}
