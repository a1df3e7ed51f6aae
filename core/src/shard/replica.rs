//! One shard's replica on this node: its Raft group, its applied state, and its failure state.

mod batch;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use throng_protocol::cluster::{Refusal, ShardStatus};
use throng_protocol::code::Code;
use throng_protocol::fair::Flow;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{Plane, ShardInfo};
use throng_raft_store::{DigestOutcome, StateReader};
use throng_state::command::{AppendMessage, HashedMessage, MessageCommand, RewrittenWrite};
use throng_state::{ApplyError, Command, Reply, View, query};
use tokio::sync::{Mutex, MutexGuard, Notify, watch};
use tokio::time::{Instant, sleep, sleep_until};

pub(crate) use self::batch::MessageBatch;
use super::ShardContext;
use super::burst::Source;
use super::cold_reads::ColdReads;
use super::disk_monitor::DiskMonitor;
use super::events::EventRecorder;
use super::fanout::{JournalSignals, has_journal};
use super::inbox_updates::InboxUpdates;
use super::indexer::IndexSignals;
use super::observer::ObserverReceiver;
use super::queues::Queues;
use crate::counters::Counters;
use crate::limits::{MANAGEMENT_COMMIT_WAIT, SEALER_POLL_INTERVAL};
use crate::raft::{Position, Proposal, ProposeError, ShardHandle};
use crate::refusal::{accepted, refused};
use crate::safety::DISK_STALLED;
use crate::shard::change_log::ChangeLog;
use crate::shard::outbox::OutboxSignals;

/// The progress of a replica's Raft group, for in-process observers such as the simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    pub shard: ShardId,
    /// The current term, if this replica is the leader.
    pub leads: Option<u64>,
    /// The last index that was purged from the log; 0 if none was.
    pub purged: u64,
    /// The last index of the most recently installed snapshot; 0 if there was none.
    pub installed: u64,
    /// Always 0. It remains because this type is released.
    pub silences: u64,
}

/// The gauges of a replica, sampled at each scrape.
pub(crate) struct ReplicaGauges {
    pub shard: ShardId,
    pub applied: u64,
    pub purged: u64,
    pub leads: bool,
    pub failed: bool,
    pub stalled: bool,
    pub has_journal: bool,
    pub journal_lag: Duration,
}

/// A command that is ready for the log.
pub(crate) struct EncodedCommand {
    proposal: Proposal,
    flow: Option<Flow>,
    /// The channel and the sender, if the command is a message.
    source: Option<Source>,
}

impl EncodedCommand {
    /// The size of the log entry's payload, in bytes.
    pub fn size(&self) -> usize {
        self.proposal.size()
    }
}

/// The interface through which handlers and tasks read a shard's state and propose commands.
#[derive(Debug)]
pub(crate) struct Replica {
    info: ShardInfo,
    handle: ShardHandle,
    reader: StateReader,
    receiver: ObserverReceiver,
    queues: Queues,
    cold_reads: Arc<ColdReads>,
    counters: Counters,
    disk: Arc<DiskMonitor>,
    events: EventRecorder,
    lease_lock: Mutex<()>,
    import_lock: Mutex<()>,
    scan_queued: Notify,
    /// Caches that the shard has reached the newest cluster version.
    is_newest_version: AtomicBool,
    is_transfer_only: AtomicBool,
    failed: OnceLock<String>,
    /// Notified when `failed` is set.
    failing: Notify,
    /// Whether the host stopped the replica on purpose.
    retired: AtomicBool,
    /// Caches that the shard is open. A replica that was open never closes: a recovery starts a new one.
    is_open: AtomicBool,
}

impl Replica {
    pub(super) fn new(
        info: ShardInfo,
        handle: ShardHandle,
        reader: StateReader,
        receiver: ObserverReceiver,
        context: &ShardContext,
    ) -> Self {
        Self {
            queues: Queues::new(info.id, Arc::clone(&context.writers), context.counters.clone()),
            cold_reads: Arc::clone(&context.cold_reads),
            info,
            handle,
            reader,
            receiver,
            counters: context.counters.clone(),
            disk: Arc::clone(&context.disk),
            events: context.events.clone(),
            lease_lock: Mutex::new(()),
            import_lock: Mutex::new(()),
            scan_queued: Notify::new(),
            is_newest_version: AtomicBool::new(false),
            is_transfer_only: AtomicBool::new(false),
            failed: OnceLock::new(),
            failing: Notify::new(),
            retired: AtomicBool::new(false),
            is_open: AtomicBool::new(false),
        }
    }

    pub fn shard(&self) -> ShardId {
        self.info.id
    }

    pub fn plane(&self) -> Plane {
        self.info.plane
    }

    /// The shard's voters when this replica started; the cluster map has the current ones.
    pub fn voters(&self) -> &[NodeId] {
        &self.info.voters
    }

    pub fn handle(&self) -> &ShardHandle {
        &self.handle
    }

    /// The fair queues.
    pub fn queues(&self) -> &Queues {
        &self.queues
    }

    pub fn outbox(&self) -> &OutboxSignals {
        &self.receiver.outbox
    }

    /// Wakes the task that deletes the messages of banned users.
    pub fn scan_queued(&self) -> &Notify {
        &self.scan_queued
    }

    /// The wake-ups and the lag of the senders of inbox references.
    pub(super) fn journal(&self) -> &JournalSignals {
        &self.receiver.journal
    }

    pub(super) fn index_signals(&self) -> &IndexSignals {
        &self.receiver.index
    }

    pub(super) fn reader(&self) -> &StateReader {
        &self.reader
    }

    pub(super) fn cold_reads(&self) -> &Arc<ColdReads> {
        &self.cold_reads
    }

    /// [`Self::read`] for a few records that are nearly always in memory. If they are not, it blocks the runtime and the shard.
    pub fn read_blocking<T>(
        &self,
        query: impl FnOnce(&dyn View) -> Result<T, ApplyError>,
    ) -> Result<T, Refusal> {
        self.check()?;
        self.reader
            .read(|view, _| query(view))
            .map_err(|error| self.fail(&error.to_string()))
    }

    /// Whether this replica may lead only to replicate its log to another, because this node's clock is skewed.
    pub fn is_transfer_only(&self) -> bool {
        self.is_transfer_only.load(Ordering::Relaxed)
    }

    /// Whether the replica may be from before a recovery of its shard, and so must neither serve nor take part in Raft.
    pub fn is_held(&self) -> bool {
        self.handle.is_held()
    }

    /// Whether the shard was recovered, and serves no clients until it is reconciled with the others.
    pub fn is_closed(&self) -> bool {
        if self.is_open.load(Ordering::Relaxed) {
            return false;
        }
        // An empty replica may yet install the snapshot of a closed shard.
        let has_data = self.applied() > 0;
        let is_closed = self
            .read_blocking(throng_state::recovery::progress)
            .is_ok_and(|record| record.is_closed);
        self.is_open.store(has_data && !is_closed, Ordering::Relaxed);
        is_closed
    }

    /// Refuses if the replica has failed, or if it may lead only to transfer its log.
    fn check_serving(&self) -> Result<(), Refusal> {
        self.check()?;
        if self.is_transfer_only() {
            Err(Refusal::NotLeader { leader: None })
        } else {
            Ok(())
        }
    }

    /// See [`Self::is_transfer_only`].
    pub fn set_transfer_only(&self, only: bool) {
        self.is_transfer_only.store(only, Ordering::Relaxed);
    }

    /// Commits and applies a command. On a management shard, a successful call takes at least [`MANAGEMENT_COMMIT_WAIT`].
    pub async fn propose(&self, command: Command) -> Result<Reply, Refusal> {
        let command = self.encode(&command)?;
        let earliest_reply = Instant::now() + MANAGEMENT_COMMIT_WAIT;
        let reply = self.commit(command).await?;
        if self.plane() == Plane::Management && Instant::now() < earliest_reply {
            sleep_until(earliest_reply).await;
        }
        Ok(reply)
    }

    /// Encodes a command for the log, at the shard's cluster version.
    pub fn encode(&self, command: &Command) -> Result<EncodedCommand, Refusal> {
        self.check_serving()?;
        let level = self.level()?;
        // This backs up the version checks of the individual features: replicas of an older release could not decode the entry.
        if command.since() > level && !matches!(command, Command::Raise { .. }) {
            let text = format!(
                "the command needs cluster version {}, and shard {} is at {level}",
                command.since(),
                self.shard()
            );
            return Err(refused(Code::Unavailable, text));
        }
        let proposal = match command {
            Command::Message(MessageCommand::Append(message)) if level.batches_messages() => {
                Proposal::message(self.hash(message.clone(), level))
            }
            _ => {
                let stamped = level.records_events().then(|| self.events.stamp(command, level));
                Proposal::Command(stamped.flatten().as_ref().unwrap_or(command).encode(level))
            }
        };
        Ok(EncodedCommand {
            proposal,
            flow: command.flow(),
            source: match command {
                Command::Message(MessageCommand::Append(message)) => {
                    Some((message.channel, message.claims.number))
                }
                Command::Message(MessageCommand::Rewritten(rewritten)) => match &rewritten.write {
                    RewrittenWrite::Append(message) => Some((message.channel, message.claims.number)),
                    RewrittenWrite::Change(_) => None,
                },
                _ => None,
            },
        })
    }

    fn hash(&self, message: AppendMessage, level: ClusterVersion) -> HashedMessage {
        let records_event = self.events.records(&message.claims.app);
        HashedMessage::new(message, level, records_event)
    }

    /// Waits for a turn in the commit queue, and then commits and applies a command from [`Self::encode`].
    pub async fn commit(&self, command: EncodedCommand) -> Result<Reply, Refusal> {
        self.counters.proposals.inc();
        let bytes = command.size();
        let _permit = self.queues.commit_permit(bytes, command.flow).await?;
        let urgency = self.queues.urgency(bytes, command.source);
        let replies = self.handle.propose(command.proposal, urgency).await;
        let reply = replies.map_err(|error| self.refusal(error))?.pop();
        accepted(reply.expect("invariant: a command has a reply"))
    }

    /// The shard's cluster version, which selects the encoding of its commands, outbox records and grants.
    pub fn level(&self) -> Result<ClusterVersion, Refusal> {
        // The level never falls, so the newest one can be cached.
        if self.is_newest_version.load(Ordering::Relaxed) {
            return Ok(ClusterVersion::NEWEST);
        }
        let level = self.read_blocking(query::cluster_version)?;
        self.is_newest_version
            .store(level == ClusterVersion::NEWEST, Ordering::Relaxed);
        Ok(level)
    }

    /// A ReadIndex barrier: the next [`Self::read`] is linearizable. Refuses unless this replica leads.
    pub async fn linearize(&self) -> Result<(), Refusal> {
        self.check_serving()?;
        self.handle.linearize().await.map_err(|error| self.refusal(error))
    }

    /// Refuses unless this replica holds the leader lease. This costs no message, and suits only requests that store nothing.
    pub async fn check_lease(&self) -> Result<(), Refusal> {
        self.check_serving()?;
        self.handle
            .check_lease()
            .await
            .map_err(|error| self.refusal(error))
    }

    /// Refuses unless this replica believes that it leads, so that a follower redirects a request before validating it.
    pub fn require_leader(&self) -> Result<(), Refusal> {
        self.check_serving()?;
        self.handle.require_leader().map_err(|error| self.refusal(error))
    }

    /// Waits until the replica fails or its Raft group stops. After a failure it shuts the group down: a failed leader would otherwise keep
    /// its leadership while it refuses all requests, because heartbeats need no disk.
    pub async fn supervise(&self) {
        tokio::select! {
            () = self.stopped() => {}
            () = self.failing.notified() => self.handle.shutdown().await,
        }
    }

    /// Stops serving because of a failure outside the replica.
    pub fn abort(&self, reason: &str) {
        self.fail(reason);
    }

    /// Like [`Self::abort`], for a reason that the host has logged for all replicas.
    pub(super) fn halt(&self, reason: &str) {
        self.failed.get_or_init(|| reason.to_owned());
        self.failing.notify_one();
    }

    /// Stops serving because the host is stopping the replica. Requests that still hold it get a retryable refusal.
    pub(super) fn retire(&self) {
        self.retired.store(true, Ordering::Relaxed);
        self.failed.get_or_init(|| "it is being stopped".to_owned());
    }

    /// Watches the applied index. The channel closes when the state machine is dropped.
    pub fn watch_applied(&self) -> watch::Receiver<u64> {
        self.receiver.applied.clone()
    }

    /// Waits until a message has got unpublished reactions or replies since the last call returned.
    pub(super) async fn unpublished(&self) {
        self.receiver.unpublished.notified().await;
    }

    /// Waits until the Raft group stops, and then marks the replica as failed.
    async fn stopped(&self) {
        let mut leadership = self.handle.watch_leadership();
        while leadership.changed().await.is_ok() {}
        let reason = self
            .failure()
            .unwrap_or_else(|| "its Raft group has stopped".to_owned());
        self.fail(&reason);
    }

    /// Serialises the leasing of user numbers.
    pub async fn lock_number_lease(&self) -> MutexGuard<'_, ()> {
        self.lease_lock.lock().await
    }

    /// Serialises the batches of history imports.
    pub async fn lock_import(&self) -> MutexGuard<'_, ()> {
        self.import_lock.lock().await
    }

    /// Waits until the sealer has room for more old entries.
    pub async fn wait_for_sealer(&self) {
        while self.reader.throttle_import() {
            sleep(SEALER_POLL_INTERVAL).await;
        }
    }

    /// The reason why the replica has stopped; `None` while it runs.
    pub fn failure(&self) -> Option<String> {
        self.failed
            .get()
            .cloned()
            .or_else(|| self.reader.stopped())
            .or_else(|| self.handle.status().stopped)
    }

    /// The shard's leader, if one with a quorum is known.
    pub fn leader(&self) -> Option<NodeId> {
        let leader = self.handle.leadership().leader;
        leader.filter(|_| self.handle.has_leader())
    }

    /// The status for operators. Its `failed` also reports why the replica is waiting or stalled.
    pub fn status(&self) -> ShardStatus {
        let status = self.handle.status();
        ShardStatus {
            shard: self.shard(),
            leader: self.leader(),
            term: status.term,
            last_log: status.last_log,
            applied: status.applied,
            failed: self
                .failure()
                .or_else(|| {
                    self.handle
                        .wait_reason()
                        .map(|reason| ShardStatus::waiting(&reason))
                })
                .or_else(|| self.stall().map(ShardStatus::waiting))
                .or_else(|| self.recovery_wait().map(ShardStatus::waiting)),
        }
    }

    /// The reason why the replica serves no requests, if that is a shard recovery or the check for one.
    pub fn recovery_wait(&self) -> Option<&'static str> {
        if self.is_held() {
            return Some(
                "the replica may predate a recovery of its shard, and waits for a majority of the meta shard's voters: \
                 start them, or check the network",
            );
        }
        self.is_closed()
            .then_some("the shard was recovered, and is being reconciled with the other shards")
    }

    /// The symptom and the remedy, if the replica runs but does not advance.
    pub fn stall(&self) -> Option<&'static str> {
        let stall = match self.handle.stalled() {
            _ if self.disk.delay().is_stalled => DISK_STALLED,
            None => return None,
            Some(Position { leads: true, .. }) => {
                "the log does not advance, because this leader cannot commit: check the disks and logs of the other core nodes, and \
                 stop only one that `throng ctl status` says may fail"
            }
            Some(Position { leads: false, .. }) => {
                "the replica does not advance although its leader has newer entries: stop no other core node. Unless it is receiving \
                 a snapshot, check this node's disk and network; if its data directory was restored from an older copy, start it on an \
                 empty one"
            }
        };
        self.failure().is_none().then_some(stall)
    }

    /// The digest that the `Digest` command at `index` has started, unless it was skipped or evicted.
    pub fn digest(&self, index: u64) -> Option<DigestOutcome> {
        self.reader.digest(index)
    }

    /// The publisher of inbox changes.
    pub fn inbox_updates(&self) -> &InboxUpdates {
        &self.receiver.inboxes
    }

    /// The recent changes.
    pub fn changes(&self) -> &ChangeLog {
        &self.receiver.changes
    }

    /// The applied index. A later [`Self::read`] reflects at least this entry.
    pub fn applied(&self) -> u64 {
        self.reader.applied_index()
    }

    pub fn progress(&self) -> Progress {
        let leadership = self.handle.leadership();
        Progress {
            shard: self.shard(),
            leads: leadership.leads.then_some(leadership.term),
            purged: self.handle.status().purged,
            installed: self.receiver.installed.load(Ordering::Relaxed),
            silences: 0,
        }
    }

    /// The replica's gauges.
    pub fn gauges(&self) -> ReplicaGauges {
        ReplicaGauges {
            shard: self.shard(),
            applied: self.reader.applied_index(),
            purged: self.handle.status().purged,
            leads: self.handle.leadership().leads,
            failed: self.failure().is_some(),
            stalled: self.stall().is_some(),
            has_journal: has_journal(self),
            journal_lag: self.journal().lag(),
        }
    }

    pub(crate) fn check(&self) -> Result<(), Refusal> {
        match self.failed.get().cloned().or_else(|| self.reader.stopped()) {
            Some(reason) => Err(self.fail(&reason)),
            None => Ok(()),
        }
    }

    /// Marks the replica as failed, and returns the refusal for its requests. Only the first reason is logged and kept.
    pub(super) fn fail(&self, reason: &str) -> Refusal {
        let reason = self.failed.get_or_init(|| {
            tracing::error!(shard = %self.shard(), reason, "this replica has stopped and no longer serves requests");
            self.failing.notify_one();
            reason.to_owned()
        });
        let code = match self.retired.load(Ordering::Relaxed) {
            true => Code::Unavailable,
            false => Code::StoreFailed,
        };
        refused(
            code,
            format!(
                "this node's replica of shard {} has stopped: {reason}",
                self.shard()
            ),
        )
    }

    fn refusal(&self, error: ProposeError) -> Refusal {
        match error {
            ProposeError::NotLeader { leader } => Refusal::NotLeader { leader },
            ProposeError::Stopped(reason) => self.fail(&self.reader.stopped().unwrap_or(reason)),
            ProposeError::Discarded => refused(
                Code::Unavailable,
                format!(
                    "the leader of shard {} changed; the request may or may not take effect",
                    self.shard()
                ),
            ),
            ProposeError::Timeout => refused(
                Code::Unavailable,
                format!("shard {} has no quorum at the moment", self.shard()),
            ),
        }
    }
}
