//! The sender of a shard's transactional outbox.
//!
//! While this node leads a shard, it sends the outbox records to the leaders of their target shards, in order and in batches, and
//! retries until they are committed there; then it acknowledges and deletes them. The records are replicated state, committed
//! with their cause, so the sender stores nothing and any later leader resumes where this one stopped. The receiver deduplicates.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use throng_planted::injected_bug;
use throng_protocol::cluster::{NodeRequest, Refusal, Rpc, response};
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::Plane;
use throng_protocol::rpc;
use throng_state::command::{Command, ManagementCommand, MessageCommand, SessionCommand};
use throng_state::query::{self, PendingDelivery};
use throng_state::recovery::Resync;
use throng_state::{Outgoing, Reply as StateReply};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::leader_task::while_leading;
use super::{ShardContext, ShardEnv};
use crate::limits::{
    OUTBOX_BATCH, OUTBOX_BATCH_BYTES_MAX, OUTBOX_RETRY_BACKOFF, OUTBOX_TARGETS_MAX, OUTBOX_UNBATCHED_MAX,
};
use crate::shard::replica::Replica;

/// The notifications to and from a shard's outbox sender.
#[derive(Debug, Clone, Default)]
pub(crate) struct OutboxSignals {
    added: Arc<Notify>,
    progress: watch::Sender<DeliveryCursors>,
}

/// The last record that each target has committed, as far as this leader knows. It is one commit ahead of the replicated state.
type DeliveryCursors = BTreeMap<ShardId, u64>;

impl OutboxSignals {
    /// Wakes the sender after a record was added.
    pub fn on_added(&self) {
        self.added.notify_one();
    }

    /// A receiver that is notified after each delivery, and after the commit of its acknowledgement.
    pub fn progress(&self) -> watch::Receiver<DeliveryCursors> {
        self.progress.subscribe()
    }

    /// Whether the target of a record has confirmed it to this leader.
    pub fn is_delivered(&self, record: &Outgoing) -> bool {
        self.progress.borrow().get(&record.target) >= Some(&record.number)
    }
}

/// Delivers a shard's outbox records whenever this node leads it. Ends when the replica stops.
pub(super) async fn run(context: Arc<ShardContext>, env: Arc<impl ShardEnv>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || {
        run_as_leader(&context, &env, &replica)
    })
    .await;
}

/// Spawns one task for each target with pending records, so that a target without a leader delays no other. Returns only if the
/// replica has failed.
async fn run_as_leader(context: &Arc<ShardContext>, env: &Arc<impl ShardEnv>, replica: &Arc<Replica>) {
    replica.outbox().progress.send_modify(DeliveryCursors::clear);
    let mut sending: HashSet<ShardId> = HashSet::new();
    let mut senders: JoinSet<ShardId> = JoinSet::new();
    if injected_bug!("outbox_lost_by_new_leader")
        && let Ok(outboxes) = replica
            .read(|view| query::outboxes(view, OUTBOX_TARGETS_MAX))
            .await
    {
        for outbox in outboxes {
            acknowledge(replica, outbox.target, outbox.last).await;
        }
    }
    loop {
        let Ok(outboxes) = replica
            .read(|view| query::outboxes(view, OUTBOX_TARGETS_MAX))
            .await
        else {
            return;
        };
        for outbox in outboxes {
            if outbox.acked < outbox.last && sending.insert(outbox.target) {
                let context = Arc::clone(context);
                let env = Arc::clone(env);
                let replica = Arc::clone(replica);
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
                    // Aborted after another task's panic; the loop has already respawned it if necessary.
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

/// Delivers the records for one target, with retries, until none is pending.
async fn drain(context: &ShardContext, env: &impl ShardEnv, replica: &Replica, target: ShardId) {
    let source = replica.shard();
    let mut is_retry = false;
    loop {
        let Ok(level) = replica.level() else { return };
        let limit = match (is_retry, level.batches_outboxes()) {
            // Retry with a single record: in a batch, the target would log all the records behind one that it keeps refusing.
            (true, _) => 1,
            (false, true) => OUTBOX_BATCH,
            (false, false) => OUTBOX_UNBATCHED_MAX,
        };
        let Ok(pending) = replica
            .read(|view| query::outbox_pending(view, target, 0, limit))
            .await
        else {
            return;
        };
        let Some(first) = pending.first().map(|record| record.number) else {
            return;
        };
        let route = Route {
            source,
            target,
            level,
        };
        let through = send(context, env, route, &query::coalesce(pending)).await;
        let progress = &replica.outbox().progress;
        let confirmed = progress
            .borrow()
            .get(&target)
            .copied()
            .unwrap_or(0)
            .max(first - 1);
        if through > confirmed {
            context.counters.outbox_sent.inc_by(through - confirmed);
            progress.send_modify(|delivered| _ = delivered.insert(target, through));
        }
        is_retry = through < first || !acknowledge(replica, target, through).await;
        if is_retry {
            sleep(OUTBOX_RETRY_BACKOFF).await;
        } else {
            progress.send_modify(|_| ());
        }
    }
}

/// The two ends of an outbox, and the cluster version of its source.
#[derive(Debug, Clone, Copy)]
struct Route {
    source: ShardId,
    target: ShardId,
    level: ClusterVersion,
}

impl Route {
    /// The request for the leading records, and their count. Below cluster version 3 the target may run a release without batches.
    fn request(self, pending: &[PendingDelivery]) -> (Rpc<response::Delivered>, usize) {
        let mut records = Vec::new();
        let mut bytes = 0;
        for record in pending {
            let delivery = record.delivery.encode(self.level);
            bytes += delivery.len();
            if !records.is_empty() && (bytes > OUTBOX_BATCH_BYTES_MAX || !self.level.batches_outboxes()) {
                break;
            }
            records.push((record.number, delivery));
        }
        let shard = self.target;
        let source = self.source;
        let count = records.len();
        let request = match <[(u64, Bytes); 1]>::try_from(records) {
            Ok([(number, delivery)]) => rpc!(NodeRequest::Deliver {
                shard,
                source,
                number,
                delivery,
            }),
            Err(records) => rpc!(NodeRequest::DeliverBatch {
                shard,
                source,
                records,
            }),
        };
        (request, count)
    }
}

/// Sends records in order, up to the first failure. Returns the number of the last one that the target accepted, or 0.
async fn send(
    context: &ShardContext,
    env: &impl ShardEnv,
    route: Route,
    mut pending: &[PendingDelivery],
) -> u64 {
    let mut through = 0;
    while let Some(first) = pending.first() {
        let (request, count) = route.request(pending);
        context.counters.outbox_round_trips.inc();
        let reply = request.decode_result(env.call_leader(route.target, request.request()).await);
        if matches!(reply, Ok(response::Delivered::Gap(_))) && through == 0 && env.is_recovered(route.target)
        {
            // The target has lost acknowledged records. This takes the number of the last of them, so the retry is accepted.
            let number = first.number - 1;
            let delivery = Resync::Restart.into();
            let (restart, _) = route.request(&[PendingDelivery { number, delivery }]);
            let _ = env.call_leader(route.target, restart.request()).await;
            break;
        }
        let accepted = accepted(route, first.number, count, reply).min(count);
        let (sent, rest) = pending.split_at(accepted);
        through = sent.last().map_or(through, PendingDelivery::last_number);
        if accepted < count {
            break;
        }
        pending = rest;
    }
    through
}

/// How many of the `count` records from `number` on the target has committed. Logs a refusal.
fn accepted(route: Route, number: u64, count: usize, reply: Result<response::Delivered, Refusal>) -> usize {
    let Route { source, target, .. } = route;
    match reply {
        Ok(response::Delivered::Committed(committed)) => return committed as usize,
        Ok(response::Delivered::Gap(expected)) => {
            tracing::error!(%source, %target, number, expected,
                "the target shard lacks outbox records that it had acknowledged");
        }
        Err(_) if injected_bug!("outbox_acked_early") => return count,
        Err(Refusal::NotLeader { .. } | Refusal::RateLimited(_) | Refusal::Overloaded { .. }) => {}
        Err(Refusal::GrantStale | Refusal::NoAccess) => {
            tracing::error!(%source, %target, "an outbox record was refused with a grant error");
        }
        Err(Refusal::Code { code, text }) => {
            tracing::warn!(%source, %target, number, code = code.name(), text,
                "an outbox record was refused; retrying");
        }
    }
    0
}

/// Commits the target's acknowledgement of the records up to `through`. Returns whether that succeeded.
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

#[cfg(test)]
mod tests {
    use throng_protocol::ids::{ChannelNumber, Epoch, Position, Seq};
    use throng_state::outbox::Delivery;

    use super::*;

    /// The request for three records with this many quotes each, of four bytes.
    fn request(level: ClusterVersion, quotes: usize) -> (NodeRequest, usize) {
        let source = ShardId(101);
        let target = ShardId(102);
        let position = Position {
            epoch: Epoch(1),
            seq: Seq(1),
        };
        let quotes = vec![(ChannelNumber(1), ChannelNumber(2), position); quotes];
        let delivery = Delivery::Unquotes { quotes };
        let pending = [1, 2, 3].map(|number| PendingDelivery {
            number,
            delivery: delivery.clone(),
        });
        let (rpc, count) = Route {
            source,
            target,
            level,
        }
        .request(&pending);
        let (throng_protocol::cluster::Request::Node(request), _) = rpc.into_parts() else {
            panic!("not a request to a node");
        };
        (request, count)
    }

    #[test]
    fn a_batch_needs_cluster_version_3_and_is_bounded_in_bytes() {
        assert!(matches!(
            request(ClusterVersion::V2, 1),
            (NodeRequest::Deliver { number: 1, .. }, 1)
        ));
        assert!(matches!(
            request(ClusterVersion::V3, 1),
            (NodeRequest::DeliverBatch { .. }, 3)
        ));
        assert_eq!(request(ClusterVersion::V3, OUTBOX_BATCH_BYTES_MAX / 10).1, 2);
        assert_eq!(request(ClusterVersion::V3, OUTBOX_BATCH_BYTES_MAX).1, 1);
    }
}
