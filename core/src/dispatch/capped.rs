//! Requests about capped groups, direct chats and blocks.
//!
//! A write succeeds only when all message shards of the group have applied it, so that it holds for every later message.

use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{
    BlocksQuery, CappedRequest, ChannelInfo, GroupKind, PeerId, Refusal, Reply, ReplyResult, Request,
    UserPair, direct_channel, direct_users,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{GroupRef, ShardId};
use throng_protocol::placement::Plane;
use throng_state::command::{CappedChange, CappedCommand, Command, ManagementCommand};
use throng_state::query;

use super::{Context, fences, incarnation, joins, list_notifier, management, profiles, upgrade};
use crate::refusal::{denied, refused};
use crate::reply::{self, extract};
use crate::shard::replica::Replica;

pub(super) async fn execute(
    ctx: &Context,
    peer: PeerId,
    group: GroupRef<'_>,
    request: CappedRequest,
) -> ReplyResult {
    let replica = ctx.cluster.group_replica(group.app, group.group)?;
    confirm_support(ctx, &replica).await?;
    let change = match request {
        CappedRequest::OpenDirect(pair) => {
            return open(ctx, &replica, group, pair, matches!(peer, PeerId::Edge(_))).await;
        }
        CappedRequest::Create {
            user,
            number,
            members_max,
        } => {
            return management::create_group(ctx, peer, group, (user, number), Some(members_max), None).await;
        }
        CappedRequest::SetCap(members_max) => CappedChange::SetCap(members_max),
        CappedRequest::SetBlock { pair, blocked } => CappedChange::SetBlock {
            pair,
            blocked,
            proposed_ms: ctx.cluster.now_ms(),
        },
    };
    reply::done(replica.propose(command(group, change)).await?)?;
    await_shards(&replica, group).await?;
    Ok(Reply::Done)
}

/// A page of a user's blocks on one shard.
pub(super) async fn blocks(ctx: &Context, shard: ShardId, query: &BlocksQuery) -> ReplyResult {
    let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
    confirm_support(ctx, &replica).await?;
    replica
        .read(|view| query::blocked_users(view, query))
        .await
        .map(Reply::Blocks)
}

/// If a group is capped, waits until its message shards have its current roster.
pub(super) async fn await_roster(replica: &Replica, scope: GroupRef<'_>) -> Result<(), Refusal> {
    match replica
        .read(|view| query::group_info(view, scope.app, scope.group))
        .await?
    {
        Some(group) if group.kind.is_capped() => await_shards(replica, scope).await,
        _ => Ok(()),
    }
}

/// Answers a third user as if a chat did not exist. Its name can be guessed, so `not_member` would reveal who talks to whom.
pub(super) async fn hide_from_non_participant(ctx: &Context, request: &Request) -> Result<(), Refusal> {
    let Some((GroupRef { app, group }, number)) = request.spec().acting_user() else {
        return Ok(());
    };
    if direct_users(group).is_none_or(|users| users.contains(&number)) {
        return Ok(());
    }
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    match replica.read(|view| query::group_info(view, app, group)).await? {
        // From before the name was reserved.
        Some(ordinary) if ordinary.kind != GroupKind::Direct => Ok(()),
        _ => Err(management::group_unknown(group)),
    }
}

/// Finds or creates a chat. Finding one costs no proposal and is not rate-limited.
async fn open(
    ctx: &Context,
    replica: &Replica,
    group: GroupRef<'_>,
    pair: UserPair,
    by_user: bool,
) -> ReplyResult {
    if by_user && !profiles::settings(ctx, group.app).await?.direct_chats {
        let text = "only the app's back end may open direct chats; it can enable `direct_chats` with `PATCH /v1/settings`";
        return Err(refused(Code::Forbidden, text));
    }
    let existing = replica
        .read(|view| query::direct_chat(view, group, &pair, by_user))
        .await?;
    let (info, created) = match existing.map_err(denied)? {
        Some(info) => (info, false),
        None => create(ctx, replica, group, &pair, by_user).await?,
    };
    // The roster precedes the channel in the outbox.
    management::await_open(replica, info.clone()).await?;
    if created {
        list_notifier::notify(ctx, group.app, &[pair.user, pair.other]);
    }
    Ok(Reply::Direct { info, created })
}

async fn create(
    ctx: &Context,
    replica: &Replica,
    group: GroupRef<'_>,
    pair: &UserPair,
    by_user: bool,
) -> Result<(ChannelInfo, bool), Refusal> {
    let change = CappedChange::OpenDirect {
        pair: pair.clone(),
        by_user,
        issuer: replica.shard(),
        target: management::choose_shard(ctx, group.app, group.group, &direct_channel())?,
    };
    let ticket = match by_user {
        true => Some(joins::admit_group(ctx, replica, group, (pair.user.1, &pair.user.0)).await?),
        false => None,
    };
    let permit = incarnation::permit_creation(ctx, replica).await?;
    let applied = replica.propose(command(group, change)).await;
    drop(permit);
    joins::settle(ticket, &applied);
    let reply::Channel(info, created) = extract(applied?)?;
    Ok((info, created))
}

/// Waits for the group's pending outbox records, which include those of an earlier attempt.
async fn await_shards(replica: &Replica, group: GroupRef<'_>) -> Result<(), Refusal> {
    let records = replica
        .read(|view| query::fence_waits(view, group.app, group.group, u64::MAX))
        .await?;
    let Some(late) = fences::await_acks(replica, records).await?.pop() else {
        return Ok(());
    };
    let text = format!("the change is committed, but shard {late} has not applied it yet; retry");
    Err(refused(Code::Unavailable, text))
}

/// Confirms that the replica leads, and that its shard has capped groups.
async fn confirm_support(ctx: &Context, replica: &Replica) -> Result<(), Refusal> {
    replica.linearize().await?;
    upgrade::require(ctx, replica, Feature::CAPPED)
}

fn command(scope: GroupRef<'_>, change: CappedChange) -> Command {
    let app = scope.app.clone();
    let group = scope.group.clone();
    Command::Management(ManagementCommand::Capped(CappedCommand { app, group, change }))
}
