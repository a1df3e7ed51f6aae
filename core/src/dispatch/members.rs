//! The member list for clients, and the bulk membership check for edges. Both use the management shard's current state, not a grant.

use throng_protocol::cluster::{DEPARTED_CHECK_MAX, MEMBERS_UNSUPPORTED, MemberQuery, Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, GroupRef, UserNumber};
use throng_state::query;
use tokio::task::yield_now;

use super::Context;
use crate::refusal::refused;

/// Members that are looked up between two yields: about a millisecond.
const MEMBERS_PER_YIELD: usize = 500;

pub(super) async fn list(
    ctx: &Context,
    app: &AppId,
    group: &GroupId,
    actor: UserNumber,
    query: &MemberQuery,
) -> ReplyResult {
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    // Shards rise independently, and this query needs nothing of the new version.
    if !replica.level()?.max(ctx.cluster.level()).lists_members() {
        return Err(refused(Code::NotSupported, MEMBERS_UNSUPPORTED));
    }
    let page = replica
        .read(|view| query::list_members(view, GroupRef { app, group }, actor, query))
        .await??;
    Ok(Reply::MemberPage(page))
}

/// The users whose membership has ended since the group version of their grant.
pub(super) async fn departed(
    ctx: &Context,
    app: &AppId,
    group: &GroupId,
    users: &[(UserNumber, u64)],
) -> ReplyResult {
    if users.len() > DEPARTED_CHECK_MAX {
        let text = format!(
            "a request checks at most {DEPARTED_CHECK_MAX} memberships, not {}",
            users.len()
        );
        return Err(refused(Code::InvalidField, text));
    }
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    let mut departed = Vec::new();
    for chunk in users.chunks(MEMBERS_PER_YIELD) {
        departed.extend(
            replica
                .read(|view| query::departed(view, GroupRef { app, group }, chunk))
                .await?,
        );
        yield_now().await;
    }
    Ok(Reply::Departed(departed))
}
