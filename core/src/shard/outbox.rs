//! The sender of a shard's transactional outbox.
//!
//! While this node leads a shard, it sends the outbox records to the leaders of their target shards, in order, and retries until
//! they are committed there; then it acknowledges and deletes them. The records are replicated state, committed with their cause,
//! so the sender is stateless and any later leader resumes where this one stopped. The receiver deduplicates.

use std::collections::HashSet;
use std::sync::Arc;

use throng_planted::planted;
use throng_protocol::cluster::{NodeRequest, Refusal, Reply, Request};
use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;
use throng_state::Reply as StateReply;
use throng_state::command::{Command, ManagementCommand, MessageCommand, SessionCommand};
use throng_state::query::{self, Pending};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::leader_task::while_leading;
use super::{ShardContext, ShardEnv};
use crate::limits::{OUTBOX_BATCH, OUTBOX_RETRY_PAUSE, OUTBOX_TARGETS_MAX};
use crate::shard::replica::Replica;

/// What wakes a shard's sender, and what it tells.
#[derive(Debug, Clone)]
pub(crate) struct OutboxSignals {
    added: Arc<Notify>,
    acked: Arc<watch::Sender<()>>,
}

impl Default for OutboxSignals {
    fn default() -> Self {
        Self {
            added: Arc::default(),
            acked: Arc::new(watch::Sender::new(())),
        }
    }
}

impl OutboxSignals {
    /// A record was added.
    pub fn added(&self) {
        self.added.notify_one();
    }

    /// Tells after every acknowledgement.
    pub fn acked(&self) -> watch::Receiver<()> {
        self.acked.subscribe()
    }
}

/// Sends a shard's outboxes whenever this node leads it. Ends when the replica stops.
pub(super) async fn run(context: Arc<ShardContext>, env: Arc<impl ShardEnv>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || {
        lead(&context, &env, &replica)
    })
    .await;
}

/// Sends while this node leads; ends only when the replica has failed. One task per target, so that
/// a shard without a leader holds up nobody else's records.
async fn lead(context: &Arc<ShardContext>, env: &Arc<impl ShardEnv>, replica: &Arc<Replica>) {
    let mut sending: HashSet<ShardId> = HashSet::new();
    let mut senders: JoinSet<ShardId> = JoinSet::new();
    if planted!("outbox_lost_by_new_leader")
        && let Ok(outboxes) = replica.read(|view| query::outboxes(view, OUTBOX_TARGETS_MAX))
    {
        for outbox in outboxes {
            acknowledge(replica, outbox.target, outbox.last).await;
        }
    }
    loop {
        let Ok(outboxes) = replica.read(|view| query::outboxes(view, OUTBOX_TARGETS_MAX)) else {
            return;
        };
        for outbox in outboxes {
            if outbox.acked < outbox.last && sending.insert(outbox.target) {
                let (context, env, replica) = (Arc::clone(context), Arc::clone(env), Arc::clone(replica));
                senders.spawn(async move {
                    drain(&context, &*env, &replica, outbox.target).await;
                    outbox.target
                });
            }
        }
        tokio::select! {
            () = replica.outbox().added.notified() => {}
            Some(done) = senders.join_next() => {
                match done {
                    Ok(target) => { sending.remove(&target); }
                    // Its target is sent to anew already.
                    Err(error) if error.is_cancelled() => {}
                    Err(error) => {
                        tracing::error!(%error, "an outbox sender panicked");
                        sending.clear();
                        senders.abort_all();
                    }
                }
            }
        }
    }
}

/// Sends the records for one shard until none is left.
async fn drain(context: &ShardContext, env: &impl ShardEnv, replica: &Replica, target: ShardId) {
    loop {
        let pending = replica.read(|view| query::outbox_pending(view, target, 0, OUTBOX_BATCH));
        let pending = match pending {
            Ok(pending) if pending.is_empty() => return,
            Ok(pending) => pending,
            Err(_) => return,
        };
        let records = pending.len() as u64;
        let through = send(env, replica, target, &query::coalesce(pending)).await;
        if through > 0 && acknowledge(replica, target, through).await {
            replica.outbox().acked.send_replace(());
            context.counters.outbox_sent.inc_by(records);
        } else {
            sleep(OUTBOX_RETRY_PAUSE).await;
        }
    }
}

/// Sends records in order; returns the number of the last one the target has, 0 for none.
async fn send(env: &impl ShardEnv, replica: &Replica, target: ShardId, pending: &[Pending]) -> u64 {
    let mut through = 0;
    let Ok(level) = replica.level() else { return 0 };
    let source = replica.shard();
    for record in pending {
        let request = Request::Node(NodeRequest::Deliver {
            shard: target,
            source,
            number: record.number,
            delivery: record.delivery.encode(level),
        });
        match env.call_leader(target, &request).await {
            Ok(Reply::Done) => through = record.through(),
            Ok(Reply::DeliverFrom { expected }) => {
                tracing::error!(%source, %target, number = record.number, expected,
                    "the target shard lacks outbox records that it had acknowledged");
                break;
            }
            Ok(other) => {
                tracing::error!(%source, %target, ?other, "unexpected reply to an outbox record");
                break;
            }
            Err(_) if planted!("outbox_acked_early") => through = record.through(),
            Err(Refusal::NotLeader { .. } | Refusal::RateLimited(_)) => break,
            Err(Refusal::GrantStale | Refusal::NoAccess) => {
                tracing::error!(%source, %target, "an outbox record was refused with a grant error");
                break;
            }
            Err(Refusal::Code { code, text }) => {
                tracing::warn!(%source, %target, number = record.number, code = code.name(), text,
                    "an outbox record was refused; retrying");
                break;
            }
        }
    }
    through
}

/// Commits that the target has records up to `through`.
async fn acknowledge(replica: &Replica, target: ShardId, through: u64) -> bool {
    let command = match replica.plane() {
        Plane::Message => Command::Message(MessageCommand::OutboxAcked { target, through }),
        Plane::Session => Command::Session(SessionCommand::OutboxAcked { target, through }),
        _ => Command::Management(ManagementCommand::OutboxAcked { target, through }),
    };
    match replica.propose(command).await {
        Ok(StateReply::OutboxAcked { .. }) => true,
        Ok(other) => {
            tracing::error!(?other, "unexpected reply to an outbox acknowledgement");
            false
        }
        Err(refusal) => {
            tracing::debug!(?refusal, "an outbox acknowledgement was not committed");
            false
        }
    }
}
