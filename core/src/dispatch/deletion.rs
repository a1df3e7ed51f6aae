//! Reports whether a shard still holds data of a deleted group, or of a group's deleted channels.

use throng_protocol::cluster::{Answer, Reply};
use throng_protocol::ids::{AppId, GroupId, ShardId};
use throng_protocol::placement::Plane;
use throng_state::query;
use throng_state::record::Backfill;

use super::Context;

/// The progress on one shard. `forgotten` is the position of the session shards in this shard's list of deleted channels.
pub(super) async fn progress(
    ctx: &Context,
    shard: ShardId,
    app: &AppId,
    group: &GroupId,
    forgotten: u64,
) -> Answer {
    let replica = ctx.cluster.replica(shard)?;
    replica.linearize().await?;
    let (pending, forgotten) = match replica.plane() {
        Plane::Session => {
            let progress = replica.read(query::forgetting)?;
            (progress.backfill != Backfill::Done, progress.sources)
        }
        _ => {
            let pending = replica.read(|view| query::is_deleting(view, app, group, forgotten))?;
            (pending, Vec::new())
        }
    };
    Ok(Reply::Deletion { pending, forgotten })
}
