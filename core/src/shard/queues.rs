//! The fair queues of a shard's leader: one for proposals and one for history reads.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use throng_protocol::cluster::Refusal;
use throng_protocol::code::Code;
use throng_protocol::fair::{Flow, Shed};
use throng_protocol::ids::{AppId, ShardId};
use throng_transport::overload::Queue;
use throng_transport::{FairGate, Feedback, Permit, Permits, work};
use tokio::time::Instant;

use super::burst::{BurstDetector, Source};
use super::writers::Writers;
use crate::counters::Counters;
use crate::limits::{
    ADMITTED_WAIT_MAX, COMMIT_QUEUE, COMMIT_UNIT_BYTES, DEFERRED_PROPOSALS_MAX, QUEUE_WAIT_MAX, READ_QUEUE,
    SHARED_COMMIT_CAPACITY_MIN, SHARED_COMMIT_CAPACITY_PER_MS, SHARED_COMMIT_FULL_QUEUES,
};
use crate::raft::Urgency;
use crate::refusal::refused;

/// The queues of one replica.
#[derive(Debug)]
pub(crate) struct Queues {
    shard: ShardId,
    commits: Arc<FairGate>,
    /// Whether a proposal has found the commit queue full since the last call of `take_full`.
    was_full: AtomicBool,
    /// Whether the commit queue can hold a whole batch of deferred proposals. Otherwise they would wait for it in vain.
    may_defer: AtomicBool,
    writers: Arc<Writers>,
    bursts: Mutex<BurstDetector>,
    reads: FairGate,
    counters: Counters,
}

impl Queues {
    pub(super) fn new(shard: ShardId, writers: Arc<Writers>, counters: Counters) -> Self {
        Self {
            shard,
            commits: Arc::new(FairGate::new(COMMIT_QUEUE)),
            was_full: AtomicBool::new(false),
            may_defer: AtomicBool::new(true),
            writers,
            bursts: Mutex::default(),
            reads: FairGate::new(READ_QUEUE),
            counters,
        }
    }

    /// Waits for the turn of a proposal of this size.
    pub(super) async fn commit_permit(
        &self,
        bytes: usize,
        flow: Option<Flow>,
    ) -> Result<Permit<'_>, Refusal> {
        // The cluster's own proposals are free: they never wait, and a batch of them would fill a shared queue.
        let mut cost = 0;
        if let Some(flow) = &flow {
            self.writers.record(flow.owner());
            cost = commit_cost(bytes);
        }
        let contended = || {
            flow.clone()
                .inspect(|_| self.was_full.store(true, Ordering::Relaxed))
        };
        let queue = Queue::Commit(self.shard);
        let waits = &self.counters.overloads;
        let permit = waits
            .timed(queue, self.commits.admit(cost, wait_max(), contended))
            .await;
        work::stages::mark_proposed();
        permit.map_err(|reason| self.shed(queue, flow.as_ref(), reason))
    }

    /// No turns yet, for [`Self::try_commit`].
    pub(super) fn commit_permits(&self) -> Permits {
        Permits::new(Arc::clone(&self.commits))
    }

    /// Adds the turn of an app's proposal of this size, unless it would have to wait.
    pub(super) fn try_commit(&self, permits: &mut Permits, bytes: usize, app: &AppId) -> bool {
        self.writers.record(app);
        permits.try_add(commit_cost(bytes))
    }

    /// Whether a proposal that has its turn may wait for a larger batch. Large ones may not: a few of them would hold the commit
    /// queue's whole capacity meanwhile.
    pub(super) fn urgency(&self, bytes: usize, source: Option<Source>) -> Urgency {
        match source.filter(|_| bytes < COMMIT_UNIT_BYTES && self.may_defer.load(Ordering::Relaxed)) {
            Some(source) => self.bursts.lock().classify(Instant::now(), source),
            None => Urgency::Immediate,
        }
    }

    /// Whether the commit queue has been full since the last call.
    pub fn take_full(&self) -> bool {
        self.was_full.swap(false, Ordering::Relaxed)
    }

    /// Sizes the commit queue; `shared` is the time of a round trip to a quorum and an fsync if several apps share the shard's nodes,
    /// which have `full_queues`. Commit latency is no input, because it includes the queuing delay that the capacity causes.
    pub fn resize(&self, shared: Option<Duration>, full_queues: usize) {
        let capacity = shared.map_or(COMMIT_QUEUE.capacity, |time| shared_capacity(time, full_queues));
        self.may_defer
            .store(capacity >= DEFERRED_PROPOSALS_MAX, Ordering::Relaxed);
        self.commits.set_capacity(capacity);
    }

    /// Waits for the turn of a history read.
    pub(super) async fn read_permit(
        &self,
        flow: impl FnOnce() -> Option<Flow>,
    ) -> Result<Permit<'_>, Refusal> {
        let mut queued = None;
        let contended = || flow().inspect(|flow| queued = Some(flow.clone()));
        let queue = Queue::History(self.shard);
        let waits = &self.counters.overloads;
        let permit = waits
            .timed(queue, self.reads.admit(1, wait_max(), contended))
            .await;
        let permit = permit.map_err(|reason| self.shed(queue, queued.as_ref(), reason))?;
        // A read is synchronous. Without this, the reads that one quorum round releases would wait in the runtime's FIFO queue
        // instead of this one, ahead of other apps' reads and commits.
        tokio::task::yield_now().await;
        Ok(permit)
    }

    /// The refusal of a read that has found no place in the node's pool of cold reads.
    pub(super) fn shed_cold_read(&self, flow: Option<&Flow>, reason: Shed) -> Refusal {
        self.shed(Queue::History(self.shard), flow, reason)
    }

    fn shed(&self, queue: Queue, flow: Option<&Flow>, reason: Shed) -> Refusal {
        if reason != Shed::LowPriority {
            work::report(Feedback::Congested);
        }
        self.counters.overloads.record(queue, flow.map(Flow::owner));
        let text = format!("too many requests are pending on shard {}: {reason}", self.shard);
        refused(Code::Overloaded, text)
    }
}

fn commit_cost(bytes: usize) -> usize {
    1 + bytes / COMMIT_UNIT_BYTES
}

/// A request leaves a queue when its caller gives up.
pub(super) fn wait_max() -> Duration {
    work::remaining().map_or(QUEUE_WAIT_MAX, |time| time.min(ADMITTED_WAIT_MAX))
}

/// A queue's share of the bandwidth-delay product of a commit.
fn shared_capacity(commit_time: Duration, full_queues: usize) -> usize {
    let ms = usize::try_from(commit_time.as_millis()).unwrap_or(usize::MAX);
    let total = ms
        .max(1)
        .saturating_mul(SHARED_COMMIT_CAPACITY_PER_MS * SHARED_COMMIT_FULL_QUEUES);
    let share = total / full_queues.max(SHARED_COMMIT_FULL_QUEUES);
    share.clamp(SHARED_COMMIT_CAPACITY_MIN, COMMIT_QUEUE.capacity)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_capacity_of_a_shared_shard_grows_with_distance_and_shrinks_with_other_full_queues() {
        let capacities = [0, 40, 300].map(|ms| shared_capacity(Duration::from_millis(ms), 0));
        assert_eq!(capacities, [16, 640, 1_024]);
        let capacities = [1, 2, 4, 100].map(|full| shared_capacity(Duration::ZERO, full));
        assert_eq!(capacities, [16, 16, 8, 4]);
    }
}
