//! The fast path of messages: those of one batch of requests that need not wait for anything get one task and one proposal.
//!
//! Any other message is left to [`handle`](super::handle): one that is refused, has a rate limit or a review, or finds the commit queue
//! full. So it neither delays the others nor passes a queue with them. It can still share their log entry.

use std::sync::Arc;

use futures_util::FutureExt as _;
use throng_protocol::cluster::{GrantClaims, PeerId, ReplyResult, Request, Requester, ShardRequest};
use throng_protocol::placement::Plane;
use throng_state::command::MessageCommand;
use throng_transport::work::stages;
use tokio::time::Instant;

use super::authorization::writer;
use super::message::{self, Accepted};
use super::{Context, admission, slow_log};
use crate::shard::replica::{MessageBatch, Replica};

/// The messages of one shard that are ready for their proposal.
pub(crate) struct Batch {
    ctx: Arc<Context>,
    peer: PeerId,
    replica: Arc<Replica>,
    messages: MessageBatch,
    accepted: Vec<Accepted>,
    /// The last requester, with its verified claims.
    verified: Option<(Requester, GrantClaims)>,
    received: Instant,
    now_ms: u64,
}

impl Batch {
    /// An empty batch for the shard of a request; `None` unless this node can commit messages there at once.
    pub fn new(ctx: &Arc<Context>, peer: PeerId, first: &Request) -> Option<Self> {
        let cluster = &ctx.cluster;
        let replica = cluster.replica_of(first.batch_shard()?, Plane::Message).ok()?;
        let is_serving = cluster.shards.halted().is_none() && cluster.identity.is_confirmed();
        let messages = replica.start_batch().filter(|_| is_serving)?;
        Some(Self {
            ctx: Arc::clone(ctx),
            peer,
            replica,
            messages,
            accepted: Vec::new(),
            verified: None,
            received: Instant::now(),
            now_ms: cluster.now_ms(),
        })
    }

    /// Returns whether the request was added. If not, it has had no effect.
    pub fn add(&mut self, request: Request) -> bool {
        let (ctx, replica) = (&*self.ctx, &*self.replica);
        if request.batch_shard() != Some(replica.shard()) || !request.spec().peers.contains(self.peer) {
            return false;
        }
        let Request::Shard {
            request: ShardRequest::Append(append),
            ..
        } = request
        else {
            return false;
        };
        if self.verified.as_ref().is_none_or(|(last, _)| *last != append.by) {
            let claims = writer(ctx, append.by.clone(), self.now_ms).ok();
            self.verified = claims.map(|claims| (append.by.clone(), claims));
        }
        let Some((_, claims)) = &self.verified else {
            return false;
        };
        let Ok(message) = message::build(ctx, replica, append, claims.clone(), self.now_ms) else {
            return false;
        };
        let accepted = Accepted::of(&message);
        let command = MessageCommand::Append(message);
        let reserve =
            || matches!(&command, MessageCommand::Append(message) if self.messages.reserve(replica, message));
        let is_admitted = admission::try_admit(ctx, self.peer, &command, reserve);
        if let (true, MessageCommand::Append(message)) = (is_admitted, command) {
            self.messages.push(message);
            self.accepted.push(accepted);
        }
        is_admitted
    }

    /// Commits the messages, and returns their replies in order.
    pub async fn commit(self) -> Vec<ReplyResult> {
        let (ctx, shard) = (&*self.ctx, self.replica.shard());
        let committing = self.replica.commit_batch(self.messages).boxed();
        let (results, slow) = stages::time_leader(self.received, committing).await;
        let finish = |(accepted, stored): (Accepted, _)| {
            slow_log::record_commit(ctx, (shard, accepted.channel), &stored, slow, self.now_ms);
            let reply = accepted.acknowledge(ctx, shard, stored, self.received);
            ctx.cluster.counters().count_refusal(&reply);
            reply
        };
        self.accepted.into_iter().zip(results).map(finish).collect()
    }
}
