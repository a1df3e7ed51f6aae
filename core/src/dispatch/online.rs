//! The operator's query for the edges at which a user is online.

use throng_protocol::cluster::{Answer, Reply};
use throng_protocol::ids::{AppId, UserId, UserNumber};
use throng_protocol::placement::PlacementKey;

use super::Context;

/// The edges at which a user has sessions, which the leader of the user's session shard has heard. A node that has led it
/// for less than a moment may not have heard all of them yet.
pub(super) async fn edges(ctx: &Context, app: &AppId, user: &UserId, number: UserNumber) -> Answer {
    let cluster = ctx.cluster.state()?;
    let Some(shard) = cluster.map.shard_of(PlacementKey::Session(app, user)) else {
        return Ok(Reply::Online(None));
    };
    ctx.cluster.replica(shard.id)?.check_lease().await?;
    Ok(Reply::Online(Some(ctx.presence.edges_of(shard.id, number))))
}
