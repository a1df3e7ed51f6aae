//! The fair queues of a shard's leader: one for proposals and one for history reads.

use std::time::Duration;

use parking_lot::Mutex;
use throng_protocol::cluster::Refusal;
use throng_protocol::code::Code;
use throng_protocol::fair::{Flow, Priority, Shed};
use throng_protocol::ids::ShardId;
use throng_state::command::{Command, ManagementCommand, MessageCommand, MetaCommand, SessionCommand};
use throng_transport::{FairGate, Permit};

use crate::counters::Counters;
use crate::limits::{
    COMMIT_CAPACITY_MAX, COMMIT_CAPACITY_PER_MS, COMMIT_QUEUE, COMMIT_UNIT_BYTES, QUEUE_WAIT_MAX, READ_QUEUE,
};
use crate::refusal::refused;

/// The queues of one replica.
#[derive(Debug)]
pub(crate) struct Queues {
    shard: ShardId,
    commits: FairGate,
    idle_latency: Mutex<IdleLatency>,
    reads: FairGate,
    counters: Counters,
}

impl Queues {
    pub(super) fn new(shard: ShardId, counters: Counters) -> Self {
        Self {
            shard,
            commits: FairGate::new(COMMIT_QUEUE),
            idle_latency: Mutex::default(),
            reads: FairGate::new(READ_QUEUE),
            counters,
        }
    }

    /// Waits for the turn of a proposal of this size.
    pub(super) async fn commit_turn(&self, bytes: usize, flow: Option<Flow>) -> Result<Permit<'_>, Refusal> {
        let cost = 1 + bytes / COMMIT_UNIT_BYTES;
        let turn = self.commits.enter(cost, QUEUE_WAIT_MAX, || flow).await;
        turn.map_err(|reason| self.shed("commit", reason))
    }

    /// Sizes the commit queue by the latency of a proposal that found it idle. Samples under load would include the queuing delay
    /// that the capacity causes, and so raise it further.
    pub(super) fn on_idle_commit(&self, latency: Duration) {
        let capacity = self.idle_latency.lock().update(latency);
        self.commits.set_capacity(capacity);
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

/// An estimate of the commit latency without queuing. It falls at once and rises slowly, so that a stall has little effect.
#[derive(Debug, Default)]
struct IdleLatency(Option<Duration>);

impl IdleLatency {
    /// Adds a sample, and returns the capacity for the new estimate: its bandwidth-delay product.
    fn update(&mut self, sample: Duration) -> usize {
        let ceiling = self
            .0
            .map_or(sample, |known| known + known / 8 + Duration::from_micros(100));
        let latency = *self.0.insert(sample.min(ceiling));
        let ms = usize::try_from(latency.as_millis()).unwrap_or(usize::MAX);
        ms.saturating_mul(COMMIT_CAPACITY_PER_MS)
            .clamp(COMMIT_QUEUE.capacity, COMMIT_CAPACITY_MAX)
    }
}

/// The queue of a command; `None` for the cluster's own commands, which never wait.
pub(super) fn flow_of(command: &Command) -> Option<Flow> {
    match command {
        Command::Message(MessageCommand::Append(message)) => {
            let is_low = message.qualities.as_ref().is_some_and(|kept| kept.said.low);
            Some(Flow::group(&message.claims.app, &message.claims.group).low_if(is_low))
        }
        Command::Message(MessageCommand::Change(change)) => {
            Some(Flow::group(&change.claims.app, &change.claims.group))
        }
        Command::Management(command) => management_flow(command),
        Command::Meta(MetaCommand::SetAppSettings { app, .. })
        | Command::Session(
            SessionCommand::Hide { app, .. }
            | SessionCommand::ReadAll { app, .. }
            | SessionCommand::Keep { app, .. },
        ) => Some(Flow::app(app)),
        _ => None,
    }
}

fn management_flow(command: &ManagementCommand) -> Option<Flow> {
    use ManagementCommand as C;
    match command {
        C::Leave { app, group, .. } | C::Kick { app, group, .. } | C::Mute { app, group, .. } => {
            Some(Flow::group(app, group).with(Priority::Moderation))
        }
        C::CreateGroup { app, group, .. }
        | C::CreateChannel { app, group, .. }
        | C::Join { app, group, .. }
        | C::JoinAll { app, group, .. }
        | C::ArchiveChannel { app, group, .. }
        | C::Roles { app, group, .. }
        | C::Access { app, group, .. }
        | C::SetLimits { app, group, .. } => Some(Flow::group(app, group)),
        C::SetRetention(set) => Some(Flow::group(&set.app, &set.group)),
        C::SetHeading(set) => Some(Flow::group(&set.app, &set.group)),
        C::SetProfile(set) => Some(Flow::app(&set.app)),
        C::RegisterUser { app, .. } => Some(Flow::app(app)),
        C::AddNumberRange { .. } | C::OutboxAcked { .. } | C::Purge => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commit_capacity_follows_distance_and_ignores_a_stall() {
        let mut latency = IdleLatency::default();
        let mut capacity = |ms| latency.update(Duration::from_millis(ms));
        assert_eq!(capacity(100), COMMIT_CAPACITY_MAX);
        assert_eq!(capacity(20), 640);
        assert_eq!(capacity(1), COMMIT_QUEUE.capacity);
        assert_eq!(capacity(2_000), COMMIT_QUEUE.capacity);
        assert!((0..30).any(|_| capacity(100) == COMMIT_CAPACITY_MAX));
    }
}
