//! User number allocation: a user's management shard issues numbers from ranges that it leases from the meta shard.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use throng_protocol::cluster::{
    MEMBERS_PAGE_MAX, NodeRequest, Refusal, Reply, ReplyResult, Request, UserRequest,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ShardId, UserId, UserNumber};
use throng_protocol::placement::{META_SHARD, PlacementKey, Plane};
use throng_protocol::rpc;
use throng_state::command::{Command, ManagementCommand};
use throng_state::{Reply as StateReply, query};

use super::Context;
use crate::dispatch::forward;
use crate::limits::NUMBERS_PER_LEASE;
use crate::refusal::refused;
use crate::reply::{done, extract};
use crate::shard::name_index;
use crate::shard::replica::Replica;

/// The maximum number of attempts to register users; a new range is leased whenever one finds too few free numbers. Concurrent
/// registrations can use up that range before the retry, but hardly several ranges in a row.
const ATTEMPTS_MAX: usize = 4;

/// The maximum number of concurrent requests of one [`gather`].
const CONCURRENT_CALLS: usize = 32;

/// A user's number; issues one if the user has none.
pub(super) async fn user(ctx: &Context, app: AppId, user: UserId) -> Result<UserNumber, Refusal> {
    let shard = ctx.cluster.shard_of(PlacementKey::Directory(&app, &user))?;
    let replica = ctx.cluster.replica(shard)?;
    require_current(ctx, &replica).await?;
    if let Some(number) = replica.read(|view| query::user_number(view, &app, &user)).await? {
        return Ok(number);
    }
    if user.as_str().is_ascii() || !replica.level()?.indexes_names() {
        return extract(register(ctx, &replica, ManagementCommand::RegisterUser { app, user }, 1).await?);
    }
    // Only this command carries terms.
    let numbers = users(ctx, app, vec![user]).await?;
    numbers
        .first()
        .copied()
        .ok_or_else(|| refused(Code::Internal, "a reply lacks user numbers"))
}

/// A page of a shard's users, or a step in the search for one number.
pub(super) async fn directory(
    ctx: &Context,
    shard: ShardId,
    app: &AppId,
    after: Option<&UserId>,
    limit: u32,
    number: Option<UserNumber>,
) -> ReplyResult {
    let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
    replica.linearize().await?;
    let query::DirectoryPage { users, next } = replica
        .read(|view| match number {
            Some(number) => query::find_user(view, app, after, number),
            None => query::users(view, app, after, limit.min(MEMBERS_PAGE_MAX) as usize),
        })
        .await?;
    Ok(Reply::Directory { users, next })
}

/// The numbers of users of any shards, in their order, with one request per shard. Older clusters take one per user.
pub(super) async fn gather(ctx: &Context, app: &AppId, users: &[UserId]) -> Result<Vec<UserNumber>, Refusal> {
    let is_batched = ctx.cluster.level().registers_in_batches();
    let mut by_shard: BTreeMap<ShardId, Vec<UserId>> = BTreeMap::new();
    for user in users {
        let shard = ctx.cluster.shard_of(PlacementKey::Directory(app, user))?;
        by_shard.entry(shard).or_default().push(user.clone());
    }
    let mut calls = Vec::new();
    for (shard, users) in by_shard {
        if is_batched {
            calls.push(call(ctx, shard, app, users, true))
        } else {
            calls.extend(
                users
                    .into_iter()
                    .map(|user| call(ctx, shard, app, vec![user], false)),
            )
        }
    }
    let pairs: Vec<_> = stream::iter(calls)
        .buffered(CONCURRENT_CALLS)
        .try_concat()
        .await?;
    let by_user: BTreeMap<UserId, UserNumber> = pairs.into_iter().collect();
    let numbers: Option<_> = users.iter().map(|user| by_user.get(user).copied()).collect();
    numbers.ok_or_else(|| refused(Code::Internal, "a reply lacks user numbers"))
}

/// Requests the numbers of users from their shard's leader. Unless `is_batched`, there is one user.
async fn call(
    ctx: &Context,
    shard: ShardId,
    app: &AppId,
    users: Vec<UserId>,
    is_batched: bool,
) -> Result<Vec<(UserId, UserNumber)>, Refusal> {
    let app = app.clone();
    let request = match users.as_slice() {
        [user] if !is_batched => UserRequest::Number {
            app,
            user: user.clone(),
        },
        _ => UserRequest::Numbers {
            app,
            users: users.clone(),
        },
    };
    let numbers = match forward::call_for_back_end(ctx, shard, &Request::User(request)).await? {
        Reply::User(number) => vec![number],
        Reply::Users(numbers) => numbers,
        _ => Vec::new(),
    };
    Ok(users.into_iter().zip(numbers).collect())
}

/// The numbers of users of one shard, in their order. The new ones are registered by one command.
pub(super) async fn users(ctx: &Context, app: AppId, users: Vec<UserId>) -> Result<Vec<UserNumber>, Refusal> {
    let shard_of = |user| ctx.cluster.shard_of(PlacementKey::Directory(&app, user));
    let shards: BTreeSet<ShardId> = users.iter().map(shard_of).collect::<Result<_, _>>()?;
    let Some(&shard) = shards.first().filter(|_| shards.len() == 1) else {
        return Err(refused(Code::InvalidField, "the users must belong to one shard"));
    };
    let replica = ctx.cluster.replica(shard)?;
    require_current(ctx, &replica).await?;
    // Stops at the first new user: `apply` looks all of them up anyway.
    let existing = replica
        .read(|view| {
            let numbers = users.iter().map(|user| query::user_number(view, &app, user));
            numbers
                .map(Result::transpose)
                .collect::<Option<Result<_, _>>>()
                .transpose()
        })
        .await?;
    if let Some(numbers) = existing {
        return Ok(numbers);
    }
    let count = users.len() as u64;
    let terms = name_index::user_terms(&users);
    let command = ManagementCommand::RegisterUsers { app, users, terms };
    extract(register(ctx, &replica, command, count).await?)
}

/// Proposes a registration of up to `count` users, and leases numbers if the stock is too small.
async fn register(
    ctx: &Context,
    replica: &Replica,
    command: ManagementCommand,
    count: u64,
) -> Result<StateReply, Refusal> {
    for _ in 0..ATTEMPTS_MAX {
        match replica.propose(Command::Management(command.clone())).await? {
            StateReply::NumbersExhausted => lease(ctx, replica, count).await?,
            reply => return Ok(reply),
        }
    }
    let shard = replica.shard();
    Err(refused(
        Code::Unavailable,
        format!("shard {shard} ran out of user numbers {ATTEMPTS_MAX} times in a row"),
    ))
}

/// A user's number, without issuing one.
pub(super) async fn lookup(ctx: &Context, app: &AppId, user: &UserId) -> Result<Option<UserNumber>, Refusal> {
    let shard = ctx.cluster.shard_of(PlacementKey::Directory(app, user))?;
    let replica = ctx.cluster.replica(shard)?;
    require_current(ctx, &replica).await?;
    let read = || replica.read(|view| query::user_number(view, app, user));
    if let Some(number) = read().await? {
        return Ok(Some(number));
    }
    replica.linearize().await?;
    read().await
}

/// Checks that this replica may return a user number that it already knows. That needs no quorum, but once users can be erased it
/// needs the leader lease: a lagging follower would return the number of the name's previous user, and edges would cache it.
async fn require_current(ctx: &Context, replica: &Replica) -> Result<(), Refusal> {
    // Consider the cluster's level too, because a new replica that replays the log passes through the older levels.
    match replica.level()?.max(ctx.cluster.level()).erases_users() {
        true => replica.check_lease().await,
        false => Ok(()),
    }
}

/// Adds a range to a shard's stock, unless it has `count` numbers by now.
async fn lease(ctx: &Context, replica: &Replica, count: u64) -> Result<(), Refusal> {
    // One lease at a time: callers that wait for the lock usually find that its holder has leased enough numbers.
    let _permit = replica.lock_number_lease().await;
    let pool = replica.read(query::number_pool).await?;
    if pool.left >= count {
        return Ok(());
    }
    let request = rpc!(NodeRequest::LeaseNumbers {
        shard: replica.shard(),
        count: NUMBERS_PER_LEASE,
        request: pool.next_request,
    });
    let Range { start, end } = forward::call_typed(ctx, META_SHARD, &request).await?;
    let add = Command::Management(ManagementCommand::AddNumberRange { start, end });
    done(replica.propose(add).await?)
}
