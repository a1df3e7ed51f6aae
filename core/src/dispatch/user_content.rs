//! The lists of one user's messages and reactions on a message shard.

use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::user_content::ContentQuery;
use throng_protocol::cluster::{Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::fair::Flow;
use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;
use throng_state::query;

use super::{Context, upgrade};
use crate::refusal::refused;

pub(super) async fn read(ctx: &Context, shard: ShardId, request: &ContentQuery) -> ReplyResult {
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.linearize().await?;
    upgrade::require(ctx, &replica, Feature::USER_CONTENT)?;
    let owner = || Some(Flow::app(&request.app));
    let page = replica.read_history(&owner, |view| query::user_content(view, request));
    let incomplete = || {
        let text = format!("shard {shard} is still indexing its messages by user after an upgrade");
        refused(Code::Unavailable, text)
    };
    Ok(Reply::UserContent(page.await?.ok_or_else(incomplete)?))
}
