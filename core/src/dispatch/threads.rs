//! Threads and pins on their message shard: pinning, following, reads of the indexes, and what a reply needs beyond an ordinary append.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};

use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::threads::{ThreadOperation, ThreadsRequest};
use throng_protocol::cluster::{
    GrantClaims, Refusal, Reply, ReplyResult, Requester, RowChange, ShardRequest,
};
use throng_protocol::ids::{ChannelNumber, ClientMessageId, UserId, UserNumber};
use throng_protocol::model::StoredOptions;
use throng_protocol::placement::{PlacementKey, Plane};
use throng_protocol::rate_limit::Kind;
use throng_state::command::{Command, MessageCommand, PinCommand, ThreadCommand};
use throng_state::query::{self, IndexQuery};
use throng_state::{ApplyError, Verdict, View};

use super::authorization::writer;
use super::message::{self, ShardChannel, redact_refusal};
use super::{Context, forward, upgrade};
use crate::cluster::rate_limits::{AdmissionRequest, Outcome};
use crate::refusal::denied;
use crate::reply::done;
use crate::shard::replica::Replica;

pub(super) async fn execute(ctx: &Context, request: ThreadsRequest) -> ReplyResult {
    let shard = request.shard;
    let channel = request.channel;
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.require_leader()?;
    upgrade::require(ctx, &replica, Feature::THREADS)?;
    match request.operation {
        ThreadOperation::Pin { position, pinned } => {
            let proposed_ms = ctx.cluster.now_ms();
            let command = PinCommand {
                channel,
                position,
                claims: writer(ctx, request.by, proposed_ms)?,
                proposed_ms,
                pinned,
            };
            let user = command.claims.number;
            let redact = |refusal| redact_refusal(&replica, refusal, channel, position.seq, user);
            pin(ctx, &replica, &command).await.map_err(redact)?;
            Ok(Reply::Done)
        }
        ThreadOperation::Update(update) => {
            upgrade::require(ctx, &replica, Feature::FOLLOWED_THREADS)?;
            let claims = writer(ctx, request.by, ctx.cluster.now_ms())?;
            let command = ThreadCommand {
                channel,
                claims,
                update,
            };
            let user = command.claims.number;
            let redact = |refusal| redact_refusal(&replica, refusal, channel, update.root.seq, user);
            update_thread(ctx, &replica, &command).await.map_err(redact)?;
            notify_devices(ctx, &replica, &command).await?;
            Ok(Reply::Done)
        }
        ThreadOperation::Read {
            index,
            anchor,
            direction,
            limit,
        } => {
            let grant = match &request.by {
                Requester::Member(grant) => Some(grant),
                Requester::App { .. } => None,
            };
            let query = IndexQuery {
                index,
                anchor,
                direction,
                limit,
            };
            let result = message::read(ctx, ShardChannel { shard, channel }, grant, |view, _| {
                query::indexed(view, channel, &query)
            });
            let result = result.await?.map_err(denied)?;
            ctx.cluster.counters().count_page_read(&result.page);
            Ok(Reply::Indexed(Box::new(result)))
        }
    }
}

/// Refuses a reply that the shard would store as a plain message, and resolves the session shards of the users whom `apply` will
/// mention. The sender's is for the next reply, which may be proposed before this one is applied.
pub(super) fn prepare_reply(
    ctx: &Context,
    replica: &Replica,
    channel: ChannelNumber,
    claims: &GrantClaims,
    options: &mut StoredOptions,
) -> Result<(), Refusal> {
    let Some(root) = options.thread else { return Ok(()) };
    upgrade::require(ctx, replica, Feature::THREADS)?;
    let mut users = replica.read_blocking(|view| query::reply_recipients(view, channel, root.seq))?;
    users.push((claims.user.clone(), claims.number));
    let inbox = |(user, number): &(UserId, UserNumber)| {
        let shard = ctx.cluster.shard_of(PlacementKey::Session(&claims.app, user));
        Some((*number, shard.ok()?))
    };
    options.replying = Default::default();
    options.replying.inboxes.extend(users.iter().filter_map(inbox));
    Ok(())
}

async fn pin(ctx: &Context, replica: &Replica, command: &PinCommand) -> Result<(), Refusal> {
    // Unlike a reaction, it appends an entry at once, so the channel's limit applies.
    let admission = AdmissionRequest::granted(&command.claims, Some(command.channel), Kind::Change);
    let dry_run = |view: &dyn View| query::forecast_pin(view, command);
    let proposal = MessageCommand::Pin(command.clone());
    propose_if_effective(
        ctx,
        replica,
        (&admission, key(command.position)),
        &dry_run,
        proposal,
    )
    .await
}

async fn update_thread(ctx: &Context, replica: &Replica, command: &ThreadCommand) -> Result<(), Refusal> {
    let admission = AdmissionRequest::granted(&command.claims, None, Kind::Change);
    let dry_run = |view: &dyn View| query::forecast_thread_update(view, command);
    let proposal = MessageCommand::UpdateThread(command.clone());
    let key = key((command.channel, command.update.root));
    propose_if_effective(ctx, replica, (&admission, key), &dry_run, proposal).await
}

/// Tells the user's devices of a change in a thread. A repeat does so too, because the first attempt may have failed here.
async fn notify_devices(ctx: &Context, replica: &Replica, command: &ThreadCommand) -> Result<(), Refusal> {
    let claims = &command.claims;
    let session_shard = ctx
        .cluster
        .shard_of(PlacementKey::Session(&claims.app, &claims.user));
    let info = replica.read(|view| query::channel(view, command.channel)).await?;
    let (Ok(shard), Some(info)) = (session_shard, info) else {
        return Ok(());
    };
    let change = RowChange {
        user: claims.number,
        channel: (info.group, info.channel),
        read: None,
    };
    let request = ShardRequest::RowChanged(change).to(shard);
    forward::call(ctx, shard, &request).await.map(drop)
}

/// Identifies the calls that must stay in order.
fn key(subject: impl Hash) -> ClientMessageId {
    ClientMessageId(BuildHasherDefault::<DefaultHasher>::default().hash_one(subject))
}

/// Whether a command would have an effect.
type DryRun<'a> = dyn Fn(&dyn View) -> Result<Verdict<bool>, ApplyError> + Sync + 'a;

/// Proposes a command only if a dry run has an effect, so that retries and refusals cost neither a log entry nor a token.
async fn propose_if_effective(
    ctx: &Context,
    replica: &Replica,
    (admission, key): (&AdmissionRequest<'_>, ClientMessageId),
    dry_run: &DryRun<'_>,
    command: MessageCommand,
) -> Result<(), Refusal> {
    // Later calls must not overtake an attempt that its edge has given up.
    let _attempt = ctx.attempts.begin(admission, key).await?;
    if !matches!(replica.read(dry_run).await?, Ok(true)) {
        // The applied state may lack an acknowledged call. A proposal is ordered after that one, but an answer needs a barrier.
        replica.linearize().await?;
        if !replica.read(dry_run).await?.map_err(denied)? {
            return Ok(());
        }
    }
    let ticket = ctx.cluster.rate_limits.admit(admission)?;
    let result = replica.propose(Command::Message(command)).await.and_then(done);
    let outcome = result.as_ref().err().map_or(Outcome::Done, Outcome::from_refusal);
    ticket.settle(outcome);
    result
}
