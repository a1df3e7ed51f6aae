//! App-wide suspensions: their requests, their enforcement, and the work that their change log causes on other shards.
//!
//! Edges end the sessions within a poll. Core nodes refuse the user's writes at once, so nothing is stored through an edge that lags.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::suspensions::{SuspensionReply, SuspensionRequest, SuspensionUpdate};
use throng_protocol::cluster::{
    CappedRequest, FenceRequest, GroupRequest, PeerId, ProfileRequest, Refusal, Reply, ReplyResult, Request,
    erased_user,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{Ts, UserNumber};
use throng_protocol::placement::{META_SHARD, PlacementKey, Plane};
use throng_state::command::{Command, ManagementCommand, MessageCommand, MetaCommand};
use throng_state::query::suspensions as stored;
use tokio::task::yield_now;
use tokio::time::sleep;

use super::{Context, upgrade};
use crate::limits::{SUSPENSION_CLEANUP_DELAY, SUSPENSION_PEERS_TIMEOUT, SUSPENSION_RETRY_BACKOFF};
use crate::refusal::refused;
use crate::shard::replica::Replica;
use crate::shard::while_leading;

pub(super) async fn execute(ctx: &Context, request: SuspensionRequest) -> ReplyResult {
    let meta = ctx.cluster.replica(META_SHARD)?;
    let reply = match request {
        SuspensionRequest::Set(update) => SuspensionReply::Set(set(ctx, &meta, update).await?),
        SuspensionRequest::List { app, after, limit } => {
            meta.linearize().await?;
            SuspensionReply::Page(
                meta.read(|view| stored::list(view, &app, after, limit, ctx.cluster.now_ms()))
                    .await?,
            )
        }
        SuspensionRequest::Changes { after } => {
            SuspensionReply::Changes(meta.read(|view| stored::changes(view, after)).await?)
        }
        SuspensionRequest::Await { position } => {
            ctx.cluster.moderation.suspensions.await_position(position).await;
            return Ok(Reply::Done);
        }
        SuspensionRequest::IsDeleting { shard, app, number } => {
            let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
            replica.linearize().await?;
            let position = meta
                .read(|view| stored::last_deletion(view, &app, number))
                .await?;
            let is_deleting = replica
                .read(|view| {
                    Ok(stored::cursor(view)? < position || stored::is_scan_target(view, &app, number)?)
                })
                .await?;
            SuspensionReply::IsDeleting(is_deleting)
        }
    };
    Ok(reply.into())
}

/// Commits a change, and waits for the live nodes to load it. Returns whether the user was suspended before.
async fn set(ctx: &Context, meta: &Replica, update: SuspensionUpdate) -> Result<bool, Refusal> {
    let cluster = &ctx.cluster;
    meta.linearize().await?;
    let proposed_ms = cluster.now_ms();
    let before = meta
        .read(|view| stored::in_effect(view, &update.app, update.number, proposed_ms))
        .await?;
    let update = Box::new(update);
    let command = Command::Meta(MetaCommand::Suspend { update, proposed_ms });
    upgrade::commit(ctx, meta, Feature::SUSPENSIONS, command).await?;
    let position = meta.read(stored::last_position).await?;
    let request = Request::from(SuspensionRequest::Await { position });
    let mut calls = Vec::new();
    for node in cluster.other_nodes() {
        if cluster.peers.is_alive(node, cluster.peer_timeout) {
            calls.push(cluster.peers.request(node, &request, SUSPENSION_PEERS_TIMEOUT));
        }
    }
    join(
        cluster.moderation.suspensions.await_position(position),
        join_all(calls),
    )
    .await;
    Ok(before.is_some())
}

/// Refuses a suspended user.
pub(super) fn refuse_user(ctx: &Context, number: UserNumber, now_ms: u64) -> Result<(), Refusal> {
    match ctx.cluster.moderation.suspensions.refusal(number, now_ms) {
        Some(text) => Err(refused(Code::Suspended, text)),
        None => Ok(()),
    }
}

/// Refuses a suspended user's write to a management shard. Writes with a grant are checked with their claims.
pub(super) fn refuse_request(ctx: &Context, peer: PeerId, request: &Request) -> Result<(), Refusal> {
    let is_client = matches!(peer, PeerId::Edge(_));
    let author = match request {
        // The app may add a suspended user to a group, or open a chat with one.
        Request::Group {
            request:
                GroupRequest::CreateGroup { number, .. }
                | GroupRequest::CreateWithPolicy { number, .. }
                | GroupRequest::Join { number, .. }
                | GroupRequest::Leave { number },
            ..
        } => is_client.then_some(*number),
        Request::Group {
            request: GroupRequest::Capped(request),
            ..
        } => match &**request {
            CappedRequest::OpenDirect(pair) | CappedRequest::SetBlock { pair, .. } => {
                is_client.then_some(pair.user.1)
            }
            CappedRequest::Create { .. } | CappedRequest::SetCap(_) => None,
        },
        Request::Fence {
            request:
                FenceRequest::Kick { by, .. }
                | FenceRequest::Mute { by, .. }
                | FenceRequest::ArchiveChannel { by, .. }
                | FenceRequest::SetRetention { by, .. }
                | FenceRequest::ChangeAccess { by, .. },
            ..
        }
        | Request::Profile(ProfileRequest::SetUser { by, .. }) => *by,
        _ => {
            let spec = request.spec();
            spec.acting_user()
                .filter(|_| !spec.is_harmless)
                .map(|(_, number)| number)
        }
    };
    author.map_or(Ok(()), |number| refuse_user(ctx, number, ctx.cluster.now_ms()))
}

/// Acts on the change log whenever this node leads a management or message shard. Ends when the replica stops.
pub(super) async fn follow(ctx: Arc<Context>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || async {
        while let Err(refusal) = follow_as_leader(&ctx, &replica).await {
            tracing::debug!(shard = %replica.shard(), ?refusal, "a shard cannot act on suspensions");
            sleep(SUSPENSION_RETRY_BACKOFF).await;
        }
    })
    .await;
}

/// Commits the shard's part of each change after its cursor. Returns `Ok` only if the meta replica has stopped.
async fn follow_as_leader(ctx: &Context, replica: &Replica) -> Result<(), Refusal> {
    let meta = ctx.cluster.replica(META_SHARD)?;
    let mut applied = meta.watch_applied();
    let mut after = replica.read(stored::cursor).await?;
    loop {
        applied.mark_unchanged();
        match act_on_next(ctx, &meta, replica, after).await? {
            Some(position) => after = position,
            None if applied.changed().await.is_err() => return Ok(()),
            None => {}
        }
        yield_now().await;
    }
}

/// Records the event of the next change if this is the user's directory shard, or queues its cleanup on a message shard. Returns its
/// position; `None` if there is none.
async fn act_on_next(
    ctx: &Context,
    meta: &Replica,
    replica: &Replica,
    after: Ts,
) -> Result<Option<Ts>, Refusal> {
    let next = || meta.read(|view| stored::next_follow_up(view, after));
    let Some(stored::FollowUp {
        announcement,
        cleanup,
    }) = next().await?
    else {
        return Ok(None);
    };
    let position = announcement.change.position;
    if replica.plane() == Plane::Management {
        let directory = PlacementKey::Directory(&announcement.app, &announcement.change.user);
        // Without the name of an erased user, no shard can tell whether it has the event already.
        if announcement.change.user != erased_user() && ctx.cluster.shard_of(directory)? == replica.shard() {
            let command = ManagementCommand::AnnounceSuspension(Box::new(announcement));
            replica.propose(Command::Management(command)).await?;
        }
    } else if cleanup.is_some() {
        let age = Duration::from_millis(ctx.cluster.now_ms().saturating_sub(position.millis()));
        sleep(SUSPENSION_CLEANUP_DELAY.saturating_sub(age)).await;
        // The suspension may have been lifted meanwhile, which ends the period.
        if let Some(cleanup) = next().await?.and_then(|follow_up| follow_up.cleanup) {
            let command = MessageCommand::QueueCleanup(Box::new(cleanup));
            replica.propose(Command::Message(command)).await?;
            replica.scan_queued().notify_one();
        }
    }
    Ok(Some(position))
}
