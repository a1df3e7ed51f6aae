//! Presence queries. Operators get the edges at which a user is online; apps get only whether users are online.

use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{Refusal, Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, GroupRef, ShardId, UserId, UserNumber};
use throng_protocol::limits::ONLINE_USERS_MAX;
use throng_protocol::placement::{PlacementKey, Plane};
use throng_state::command::{Command, ManagementCommand};
use throng_state::query;

use super::{Context, blocks, upgrade};
use crate::limits::PRESENCE_GRACE;
use crate::refusal::{denied, refused};

/// The edges at which a user is online, as reported to the leader of the user's session shard. Shortly after an election the
/// result may be incomplete.
pub(super) async fn edges(ctx: &Context, app: &AppId, user: &UserId, number: UserNumber) -> ReplyResult {
    let cluster = ctx.cluster.state()?;
    let Some(shard) = cluster.map.shard_of(PlacementKey::Session(app, user)) else {
        return Ok(Reply::Online(None));
    };
    ctx.cluster.replica(shard.id)?.check_lease().await?;
    Ok(Reply::Online(Some(ctx.presence.edges_of(shard.id, number))))
}

/// Whether users of a session shard are online. A recently elected leader omits the users that it does not find, instead of reporting
/// them offline, because their edges may still be reconnecting.
pub(super) async fn states(ctx: &Context, shard: ShardId, users: &[UserNumber]) -> ReplyResult {
    check_count(users)?;
    let replica = ctx.cluster.replica_of(shard, Plane::Session)?;
    replica.check_lease().await?;
    let leadership = replica.handle().leadership();
    let have_reported = leadership.leads
        && leadership
            .since
            .is_some_and(|since| since.elapsed() >= PRESENCE_GRACE);
    Ok(Reply::Presence(ctx.presence.states(shard, users, have_reported)))
}

/// The users whose presence a member may query.
pub(super) async fn visible_members(
    ctx: &Context,
    app: &AppId,
    group: &GroupId,
    actor: UserNumber,
    users: &[UserNumber],
) -> ReplyResult {
    check_count(users)?;
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    upgrade::require(ctx, &replica, Feature::PRESENCE)?;
    let verdict = replica
        .read(|view| query::visible_members(view, GroupRef { app, group }, actor, users))
        .await?;
    let (version, mut members) = verdict.map_err(denied)?;
    blocks::hide_blockers(ctx, app, actor, &mut members).await?;
    Ok(Reply::MembersAmong { version, members })
}

/// Sets whether a group's members may query each other's presence.
pub(super) async fn set_visible(ctx: &Context, app: AppId, group: GroupId, visible: bool) -> ReplyResult {
    let replica = ctx.cluster.group_replica(&app, &group)?;
    let command = Command::Management(ManagementCommand::SetPresence { app, group, visible });
    upgrade::commit(ctx, &replica, Feature::PRESENCE, command).await?;
    Ok(Reply::Done)
}

fn check_count(users: &[UserNumber]) -> Result<(), Refusal> {
    if users.len() <= ONLINE_USERS_MAX {
        return Ok(());
    }
    let text = format!("{} users exceed the limit of {ONLINE_USERS_MAX}", users.len());
    Err(refused(Code::InvalidField, text))
}
