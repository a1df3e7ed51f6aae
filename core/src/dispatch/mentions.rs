//! Mention queries: the shards that may store a user's mentions in a group, and the mentions on one shard.

use throng_protocol::cluster::{Grant, Refusal, Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, ShardId, UserId};
use throng_protocol::placement::{PlacementKey, Plane};
use throng_state::query::{self, GroupShards, MentionPageQuery};

use super::Context;
use super::authorization::{claims, fence_refusal};
use super::management::group_unknown;
use crate::refusal::refused;

/// A group's version, and the shards that may store its mentions, including the session shard of `user`.
pub(super) async fn mention_shards(
    ctx: &Context,
    app: &AppId,
    group: &GroupId,
    user: Option<&UserId>,
) -> ReplyResult {
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    let extent = replica.read(|view| query::group_shards(view, app, group)).await?;
    let Some(GroupShards { version, mut shards }) = extent else {
        return Err(group_unknown(group));
    };
    if let Some(user) = user {
        let state = ctx.cluster.state()?;
        let session = state.map.shard_of(PlacementKey::Session(app, user));
        // An older cluster may have no session shards; its message shards store all mentions.
        shards.extend(session.map(|shard| shard.id));
    }
    Ok(Reply::Extent { version, shards })
}

/// A linearizable read of the mentions of the grant's holder on one shard.
pub(super) async fn read_shard(
    ctx: &Context,
    shard: ShardId,
    query: &MentionPageQuery,
    grant: &Grant,
) -> ReplyResult {
    let replica = ctx.cluster.replica(shard)?;
    replica.linearize().await?;
    let claims = claims(ctx, grant, ctx.cluster.now_ms())?;
    let page: Result<_, Refusal> = match replica.plane() {
        Plane::Message => {
            replica
                .read(|view| {
                    Ok(match fence_refusal(view, &claims)? {
                        Some(refusal) => Err(refusal),
                        None => query::mentions(view, &claims, query)?.ok_or(Refusal::GrantStale),
                    })
                })
                .await?
        }
        Plane::Session => {
            super::erasure::refuse_erased(&replica, claims.number)?;
            let page = replica
                .read(|view| query::inbox_mentions(view, &claims, query))
                .await?;
            page.ok_or(Refusal::GrantStale)
        }
        plane => {
            let text = format!("shard {shard} is of plane {plane:?}, which stores no mentions");
            Err(refused(Code::InvalidField, text))
        }
    };
    page.map(Reply::Mentions)
}
