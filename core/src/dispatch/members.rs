//! The member list for clients. It is authorized against the management shard's current state, not against a grant.

use throng_protocol::cluster::{Answer, MEMBERS_UNSUPPORTED, MemberQuery, Reply};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, GroupRef, UserNumber};
use throng_state::query;

use super::Context;
use crate::refusal::refused;

pub(super) async fn list(
    ctx: &Context,
    app: &AppId,
    group: &GroupId,
    by: UserNumber,
    wanted: &MemberQuery,
) -> Answer {
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    // Shards rise independently, and this query needs nothing of the new version.
    if !replica.level()?.max(ctx.cluster.level()).lists_members() {
        return Err(refused(Code::NotSupported, MEMBERS_UNSUPPORTED));
    }
    let page = replica.read(|view| query::list_members(view, GroupRef { app, group }, by, wanted))??;
    Ok(Reply::MemberPage(page))
}
