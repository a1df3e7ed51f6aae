//! The fair queues of a shard's leader: one for proposals and one for history reads.

use std::time::Duration;

use parking_lot::Mutex;
use throng_protocol::cluster::Refusal;
use throng_protocol::code::Code;
use throng_protocol::fair::{Flow, Priority, Shed};
use throng_protocol::ids::{AppId, ShardId};
use throng_state::command::{
    Command, ManagementCommand, MessageCommand, MetaCommand, PushCommand, SessionCommand,
};
use throng_state::devices::DeviceChange;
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
        Command::Session(SessionCommand::Device(command)) => Some(match command.change {
            DeviceChange::SignOut => Flow::app(&command.app).with(Priority::Moderation),
            DeviceChange::Register(_) | DeviceChange::Remove(_) | DeviceChange::Unregister { .. } => {
                Flow::app(&command.app)
            }
        }),
        Command::Meta(
            MetaCommand::SetAppSettings { app, .. }
            | MetaCommand::ChangeRateLimits { app, .. }
            | MetaCommand::ChangePush { app, .. },
        )
        | Command::Session(
            SessionCommand::Hide { app, .. }
            | SessionCommand::ReadAll { app, .. }
            | SessionCommand::Keep { app, .. },
        ) => Some(Flow::app(app)),
        Command::Session(SessionCommand::ChangeNotifySettings(change)) => Some(Flow::app(&change.app)),
        Command::Events(throng_state::command::EventsCommand::Webhook { app, .. }) => Some(Flow::app(app)),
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
        | C::Push(PushCommand::SetPolicy { app, group, .. })
        | C::SetListInterval { app, group, .. }
        | C::SetPresence { app, group, .. }
        | C::SetLimits { app, group, .. } => Some(Flow::group(app, group)),
        C::Remove(remove) => Some(Flow::group(&remove.app, &remove.group).with(Priority::Moderation)),
        C::Capped(command) => Some(Flow::group(&command.app, &command.group)),
        C::SetRetention(set) => Some(Flow::group(&set.app, &set.group)),
        C::SetDelivery(set) => Some(Flow::group(&set.app, &set.group)),
        C::SetHeading(set) => Some(Flow::group(&set.app, &set.group)),
        C::SetNotifyDefault(set) => Some(Flow::group(&set.app, &set.group)),
        C::SetProfile(set) => Some(Flow::app(&set.app)),
        C::RegisterUser { app, .. } | C::RegisterUsers { app, .. } => Some(Flow::app(app)),
        C::AddNumberRange { .. }
        | C::OutboxAcked { .. }
        | C::Purge
        | C::Push(PushCommand::Claim | PushCommand::Save(_)) => None,
    }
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

    #[test]
    fn changes_of_rate_limits_take_their_turn() {
        let app = AppId::new("app").unwrap();
        let flow = Flow::app(&app);
        let changes = Vec::new();
        assert_eq!(
            flow_of(&Command::Meta(MetaCommand::ChangeRateLimits { app, changes })),
            Some(flow)
        );
    }
}
