//! User number allocation: a user's management shard issues numbers from ranges that it leases from the meta shard.

use throng_protocol::cluster::{NodeRequest, Refusal, Reply, Request};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, UserId, UserNumber};
use throng_protocol::placement::{META_SHARD, PlacementKey};
use throng_state::command::{Command, ManagementCommand};
use throng_state::{Reply as StateReply, query};

use super::Context;
use crate::dispatch::forward;
use crate::limits::NUMBERS_PER_LEASE;
use crate::refusal::{refused, unexpected};
use crate::shard::replica::Replica;

/// Attempts to register a user, a lease between each two: the first finds the stock empty, others
/// may use up a range before the second comes to it, but not several ranges of this size.
const ATTEMPTS_MAX: usize = 4;

/// A user's number, issued at the first call.
pub(super) async fn user(ctx: &Context, app: AppId, user: UserId) -> Result<UserNumber, Refusal> {
    let shard = ctx.cluster.shard_of(PlacementKey::Directory(&app, &user))?;
    let replica = ctx.cluster.replica(shard)?;
    require_current(&replica).await?;
    if let Some(number) = replica.read(|view| query::user_number(view, &app, &user))? {
        return Ok(number);
    }
    let command = Command::Management(ManagementCommand::RegisterUser { app, user });
    for _ in 0..ATTEMPTS_MAX {
        match replica.propose(command.clone()).await? {
            StateReply::User(number) => return Ok(number),
            StateReply::NumbersExhausted => lease(ctx, &replica).await?,
            other => return Err(unexpected(&other)),
        }
    }
    Err(refused(
        Code::Unavailable,
        format!("shard {shard} ran out of user numbers {ATTEMPTS_MAX} times in a row"),
    ))
}

/// A user's number, if one was issued.
pub(super) async fn known(ctx: &Context, app: &AppId, user: &UserId) -> Result<Option<UserNumber>, Refusal> {
    let shard = ctx.cluster.shard_of(PlacementKey::Directory(app, user))?;
    let replica = ctx.cluster.replica(shard)?;
    require_current(&replica).await?;
    let read = || replica.read(|view| query::user_number(view, app, user));
    if let Some(number) = read()? {
        return Ok(Some(number));
    }
    replica.linearize().await?;
    read()
}

/// A known number needs no quorum. Once users can be erased it needs the leader lease: a lagging follower would return the number of the
/// name's previous user, and edges cache it.
async fn require_current(replica: &Replica) -> Result<(), Refusal> {
    match replica.level()?.erases_users() {
        true => replica.check_lease().await,
        false => Ok(()),
    }
}

/// Adds a range to a shard's stock, unless somebody else just has.
async fn lease(ctx: &Context, replica: &Replica) -> Result<(), Refusal> {
    // One at a time: who waits here finds the stock filled.
    let _turn = replica.lock_number_lease().await;
    let stock = replica.read(query::number_stock)?;
    if stock.left > 0 {
        return Ok(());
    }
    let request = Request::Node(NodeRequest::LeaseNumbers {
        shard: replica.shard(),
        count: NUMBERS_PER_LEASE,
        request: stock.next_request,
    });
    let Reply::Leased { start, end } = forward::call(ctx, META_SHARD, &request).await? else {
        return Err(refused(
            Code::Internal,
            "unexpected reply to a lease of user numbers",
        ));
    };
    let add = Command::Management(ManagementCommand::AddNumberRange { start, end });
    match replica.propose(add).await? {
        StateReply::Done => Ok(()),
        other => Err(unexpected(&other)),
    }
}
