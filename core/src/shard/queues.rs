//! The fair queues of a shard's leader: one for proposals and one for history reads.

use std::time::Duration;

use parking_lot::Mutex;
use throng_protocol::cluster::Refusal;
use throng_protocol::code::Code;
use throng_protocol::fair::{Flow, Shed};
use throng_protocol::ids::{AppId, ShardId};
use throng_transport::{FairGate, Permit};
use tokio::time::Instant;

use super::crowd::{Crowds, Source};
use crate::counters::Counters;
use crate::limits::{
    COMMIT_QUEUE, COMMIT_UNIT_BYTES, QUEUE_WAIT_MAX, READ_QUEUE, SHARED_COMMIT_CAPACITY_MIN,
    SHARED_COMMIT_CAPACITY_PER_MS, SHARED_COMMIT_PERIOD,
};
use crate::raft::Urgency;
use crate::refusal::refused;

/// The queues of one replica.
#[derive(Debug)]
pub(crate) struct Queues {
    shard: ShardId,
    commits: FairGate,
    writers: Mutex<Writers>,
    crowds: Mutex<Crowds>,
    reads: FairGate,
    counters: Counters,
}

impl Queues {
    pub(super) fn new(shard: ShardId, counters: Counters) -> Self {
        Self {
            shard,
            commits: FairGate::new(COMMIT_QUEUE),
            writers: Mutex::default(),
            crowds: Mutex::default(),
            reads: FairGate::new(READ_QUEUE),
            counters,
        }
    }

    /// Waits for the turn of a proposal of this size.
    pub(super) async fn commit_turn(&self, bytes: usize, flow: Option<Flow>) -> Result<Permit<'_>, Refusal> {
        if let Some(flow) = &flow {
            self.writers.lock().record(flow.owner());
        }
        let cost = 1 + bytes / COMMIT_UNIT_BYTES;
        let turn = self.commits.enter(cost, QUEUE_WAIT_MAX, || flow).await;
        turn.map_err(|reason| self.shed("commit", reason))
    }

    /// Whether a proposal that has its turn may wait for a larger batch. Large ones may not: a few of them would hold the commit
    /// queue's whole capacity meanwhile.
    pub(super) fn urgency(&self, bytes: usize, source: Option<Source>) -> Urgency {
        match source.filter(|_| bytes < COMMIT_UNIT_BYTES) {
            Some(source) => self.crowds.lock().classify(Instant::now(), source),
            None => Urgency::Immediate,
        }
    }

    /// Sizes the commit queue; called with each round of heartbeats. Commit latency is no input, because it includes the queuing
    /// delay that the capacity causes.
    pub fn resize(&self, quorum_round_trip: impl FnOnce() -> Duration) {
        let is_shared = self.writers.lock().is_shared(Instant::now());
        self.commits.set_capacity(match is_shared {
            true => shared_capacity(quorum_round_trip()),
            false => COMMIT_QUEUE.capacity,
        });
    }

    /// Waits for the turn of a history read.
    pub async fn read_turn(&self, flow: impl FnOnce() -> Option<Flow>) -> Result<Permit<'_>, Refusal> {
        let turn = self.reads.enter(1, QUEUE_WAIT_MAX, flow).await;
        let turn = turn.map_err(|reason| self.shed("history", reason))?;
        // A read is synchronous. Without this, the reads that one quorum round releases would wait in the runtime's FIFO queue
        // instead of this one, ahead of other apps' reads and commits.
        tokio::task::yield_now().await;
        Ok(turn)
    }

    fn shed(&self, queue: &str, reason: Shed) -> Refusal {
        let labels = vec![("queue".to_owned(), queue.to_owned())];
        self.counters.shed.get_or_create(&labels).inc();
        let text = format!("too many requests are pending on shard {}: {reason}", self.shard);
        refused(Code::Overloaded, text)
    }
}

/// Detects whether several apps write to a shard.
#[derive(Debug, Default)]
struct Writers {
    last: Option<AppId>,
    has_changed: bool,
    shared_until: Option<Instant>,
}

impl Writers {
    fn record(&mut self, app: &AppId) {
        if self.last.as_ref() != Some(app) {
            self.has_changed |= self.last.replace(app.clone()).is_some();
        }
    }

    fn is_shared(&mut self, now: Instant) -> bool {
        if std::mem::take(&mut self.has_changed) {
            self.shared_until = Some(now + SHARED_COMMIT_PERIOD);
        }
        self.shared_until.is_some_and(|until| now < until)
    }
}

/// The bandwidth-delay product of replication.
fn shared_capacity(round_trip: Duration) -> usize {
    let ms = usize::try_from(round_trip.as_millis()).unwrap_or(usize::MAX);
    let capacity = ms.saturating_mul(SHARED_COMMIT_CAPACITY_PER_MS);
    capacity.clamp(SHARED_COMMIT_CAPACITY_MIN, COMMIT_QUEUE.capacity)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_is_shared_for_a_while_after_a_second_app_writes() {
        let [one, other] = ["one", "other"].map(|name| AppId::new(name).unwrap());
        let (mut writers, now) = (Writers::default(), Instant::now());
        writers.record(&one);
        writers.record(&one);
        assert!(!writers.is_shared(now));
        writers.record(&other);
        assert!(writers.is_shared(now));
        writers.record(&other);
        assert!(writers.is_shared(now + SHARED_COMMIT_PERIOD / 2));
        assert!(!writers.is_shared(now + SHARED_COMMIT_PERIOD));
    }

    #[test]
    fn the_capacity_of_a_shared_shard_grows_with_distance() {
        let capacities = [0, 40, 300].map(|ms| shared_capacity(Duration::from_millis(ms)));
        assert_eq!(capacities, [256, 640, 1_024]);
    }
}
