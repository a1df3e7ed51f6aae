//! Blocks outside grants: the checks of requests that address or observe users in particular.
//!
//! A pair's blocks are on the management shard of its direct chat, so a check is a scatter-gather with one request per shard. If a shard is
//! down or does not answer in time, contact in private is `unavailable`. Group messages continue, since the planes fail separately.

mod batch;
mod messages;

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use throng_protocol::cluster::blocks::{BLOCK_CHECK_PAIRS_MAX, BlockCheck, BlockPair};
use throng_protocol::cluster::push::PushRequest;
use throng_protocol::cluster::{
    AccessChange, FenceRequest, Refusal, Reply, ReplyResult, Rpc, ShardRequest, direct_users,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelNumber, ShardId, UserId, UserNumber};
use throng_protocol::placement::{PlacementKey, Plane};
use throng_protocol::rpc;
use throng_state::query;
use tokio::time::timeout;

pub(crate) use batch::BlockBatches;
pub(super) use batch::is_blocked;
pub(super) use messages::submit;

use super::{Context, forward, outage};
use crate::limits::BLOCK_LOOKUP_TIMEOUT;
use crate::refusal::refused;
use crate::shard::replica::Replica;

/// Answers a lookup on a management shard.
pub(super) async fn handle_lookup(ctx: &Context, shard: ShardId, check: BlockCheck) -> ReplyResult {
    if check.pairs.len() > BLOCK_CHECK_PAIRS_MAX {
        let text = format!("a check has at most {BLOCK_CHECK_PAIRS_MAX} pairs of users");
        return Err(refused(Code::InvalidField, text));
    }
    let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
    // A lease read suffices: at worst, a request is treated as if it had come just before the block.
    replica.check_lease().await?;
    let blocks = replica
        .read(|view| query::blocks_among(view, &check.pairs))
        .await?;
    Ok(Reply::Blocked(blocks))
}

/// Refuses a request as a whole if one of its recipients has blocked the sender.
pub(super) async fn refuse_blocked(
    ctx: &Context,
    app: &AppId,
    sender: UserNumber,
    recipients: &[UserNumber],
) -> Result<(), Refusal> {
    let result = lookup(ctx, app, blocks_of(sender, recipients)).await?;
    if !result.blocks.is_empty() {
        return Err(refused(
            Code::Forbidden,
            "one of the users has blocked the sender",
        ));
    }
    if result.unchecked.is_empty() {
        Ok(())
    } else {
        Err(unavailable())
    }
}

/// Refuses to put users on an access list on behalf of a member whom one of them has blocked. Only the app fills user groups.
pub(super) async fn check_access(ctx: &Context, app: &AppId, request: &FenceRequest) -> Result<(), Refusal> {
    let FenceRequest::ChangeAccess {
        change: AccessChange::LetIn { members, .. },
        by: Some(actor),
    } = request
    else {
        return Ok(());
    };
    let users: Vec<UserNumber> = members.iter().map(|(_, number)| *number).collect();
    refuse_blocked(ctx, app, *actor, &users).await
}

/// Replaces the users who may have blocked `observer` by 0, like non-members.
pub(super) async fn hide_blockers(
    ctx: &Context,
    app: &AppId,
    observer: UserNumber,
    users: &mut [UserNumber],
) -> Result<(), Refusal> {
    let result = lookup(ctx, app, blocks_of(observer, users)).await?;
    let pairs = result.blocks.iter().chain(&result.unchecked);
    let hidden: BTreeSet<UserNumber> = pairs.map(|pair| pair.blocker).collect();
    for user in users.iter_mut().filter(|user| hidden.contains(&**user)) {
        *user = UserNumber(0);
    }
    Ok(())
}

/// Whether a channel of a message shard is a direct chat in which one user may have blocked the other.
pub(super) async fn is_blocked_chat(
    ctx: &Context,
    replica: &Replica,
    channel: ChannelNumber,
) -> Result<bool, Refusal> {
    let info = replica.read(|view| query::channel(view, channel)).await?;
    let Some((users, app)) = info.and_then(|info| Some((direct_users(&info.group)?, info.app))) else {
        return Ok(false);
    };
    let result = lookup(ctx, &app, BTreeSet::from(BlockPair::between(users))).await;
    Ok(!result.is_ok_and(|result| result.blocks.is_empty() && result.unchecked.is_empty()))
}

/// Those of the users who are known to have blocked the sender. It fails open: push looks the blocks up again.
async fn blockers_by_name(ctx: &Context, app: &AppId, sender: UserNumber, users: &[UserId]) -> Vec<UserId> {
    let search = async {
        let mut names = resolve(ctx, app, users).await.ok()?;
        let numbers: Vec<UserNumber> = names.keys().copied().collect();
        let result = lookup(ctx, app, blocks_of(sender, &numbers)).await.ok()?;
        let blockers = result
            .blocks
            .iter()
            .filter_map(|pair| names.remove(&pair.blocker));
        Some(blockers.collect::<Vec<UserId>>())
    };
    let limit = ctx.cluster.quorum_timeout(BLOCK_LOOKUP_TIMEOUT);
    timeout(limit, search).await.ok().flatten().unwrap_or_default()
}

/// The users by number, without unknown ones and those whose directory shard is down.
async fn resolve(
    ctx: &Context,
    app: &AppId,
    users: &[UserId],
) -> Result<BTreeMap<UserNumber, UserId>, Refusal> {
    let mut by_shard = BTreeMap::<ShardId, Vec<UserId>>::new();
    for user in users {
        let shard = ctx.cluster.shard_of(PlacementKey::Directory(app, user))?;
        by_shard.entry(shard).or_default().push(user.clone());
    }
    by_shard.retain(|shard, _| !outage::is_down(ctx, *shard));
    let mut calls = Vec::new();
    for (&shard, users) in &by_shard {
        let app = app.clone();
        let users = users.clone();
        calls.push(call(ctx, shard, rpc!(PushRequest::Numbers { shard, app, users })));
    }
    let replies = try_join_all(calls).await?;
    let mut names = BTreeMap::new();
    for (users, numbers) in by_shard.into_values().zip(replies) {
        let pairs = numbers.into_iter().zip(users);
        names.extend(pairs.filter_map(|(number, user)| Some((number?, user))));
    }
    Ok(names)
}

/// The result of a lookup.
#[derive(Default)]
struct Lookup {
    blocks: Vec<BlockPair>,
    /// The pairs whose shard is down.
    unchecked: Vec<BlockPair>,
}

async fn lookup(ctx: &Context, app: &AppId, pairs: BTreeSet<BlockPair>) -> Result<Lookup, Refusal> {
    let mut result = Lookup::default();
    let mut calls = Vec::new();
    if !is_enforced(ctx) {
        return Ok(result);
    }
    let checks = BlockCheck::split(&ctx.cluster.state()?.map, app, pairs);
    for (shard, check) in checks {
        if outage::is_down(ctx, shard) {
            result.unchecked.extend(check.pairs)
        } else {
            calls.push(call(ctx, shard, rpc!(ShardRequest::CheckBlocks(check)).to(shard)))
        }
    }
    for blocks in try_join_all(calls).await? {
        result.blocks.extend(blocks);
    }
    Ok(result)
}

/// Every failure becomes `unavailable`, because the caller would take a redirect for one within its own shard.
async fn call<T>(ctx: &Context, shard: ShardId, request: Rpc<T>) -> Result<T, Refusal> {
    let limit = ctx.cluster.quorum_timeout(BLOCK_LOOKUP_TIMEOUT);
    let reply = timeout(limit, forward::call_typed(ctx, shard, &request)).await;
    reply.ok().and_then(Result::ok).ok_or_else(unavailable)
}

/// The blocks that `users` may have against one user.
fn blocks_of(blocked: UserNumber, users: &[UserNumber]) -> BTreeSet<BlockPair> {
    users
        .iter()
        .map(|&blocker| BlockPair { blocker, blocked })
        .collect()
}

fn is_enforced(ctx: &Context) -> bool {
    ctx.cluster.level().enforces_blocks_everywhere()
}

fn unavailable() -> Refusal {
    let text = "the users' blocks cannot be checked, because a management shard does not answer; retry";
    refused(Code::Unavailable, text)
}
