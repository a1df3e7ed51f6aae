//! The handle to a shard's Raft group: proposals, linearizable reads and leadership, without openraft's types.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::{
    ClientWriteError, Fatal, ForwardReason, ForwardToLeader, InitializeError, LinearizableReadError,
    RaftError,
};
use openraft::{EmptyNode, Instant as _, ReadPolicy, ServerState};
use parking_lot::Mutex;
use throng_protocol::cluster::GroupMembers;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::Plane;
use throng_raft_store::wire::BootstrapState;
use throng_raft_store::{LogSize, LogStore, Member, ShardTiming, StateMachine, TypeConfig};
use throng_state::Reply;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use super::compaction;
use super::election_backoff::ElectionBackoff;
use super::group_commit::{GroupCommit, Urgency};
use super::leadership::{self, Leadership};
use super::liveness::Liveness;
use super::log_hold::LogHolds;
use super::network::NetworkFactory;
use super::pacing::Pacer;
use super::pre_vote::TieBreaker;
use super::proposal::Proposal;
use super::watchdog::{Position, Watchdog};
use super::{Elections, Raft, Target, Transport};
use crate::limits::{
    LEASE_RETRY_BACKOFF, LEASE_RETRY_BACKOFF_MAX, LINEARIZE_TIMEOUT, PROPOSE_TIMEOUT, SLOW_COMMIT,
    SUPERSEDED_AFTER,
};

/// Why a proposal or a read failed. After any error except `NotLeader`, a proposal can still take effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProposeError {
    /// This replica is not the leader; the request had no effect.
    #[error("another node leads the shard")]
    NotLeader { leader: Option<NodeId> },
    /// The entry was appended here, and then overwritten by a new leader's log. It may still be committed through another replica.
    #[error("leadership changed; the command may or may not be committed")]
    Discarded,
    /// The Raft group has stopped for good. An entry that was already replicated may still be committed.
    #[error("the replica has stopped: {0}")]
    Stopped(String),
    /// No quorum responded in time. The entry may still be committed.
    #[error("no quorum in time")]
    Timeout,
}

/// A snapshot of a Raft group's metrics on this replica.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct RaftStatus {
    pub term: u64,
    pub last_log: u64,
    pub applied: u64,
    /// The last index that was purged from the log; a snapshot covers it.
    pub purged: u64,
    /// The fatal error that stopped the group.
    pub stopped: Option<String>,
}

/// A cheaply clonable handle to a shard's Raft group on this node.
#[derive(Clone)]
pub(crate) struct ShardHandle {
    shard: ShardId,
    plane: Plane,
    local_id: NodeId,
    /// Set by [`Self::start`], once the replica's member id is known.
    group: Arc<OnceLock<Group>>,
    /// Why the replica is not a voter yet.
    wait_reason: Arc<Mutex<Option<String>>>,
    /// Whether elections are enabled. Stored here too, since it can be set before the group starts.
    may_campaign: Arc<AtomicBool>,
    /// See [`Self::hold`].
    is_held: Arc<AtomicBool>,
    /// When this replica last accepted a message from a leader; initially the time at which the handle was created.
    last_accepted: Arc<Mutex<Instant>>,
    /// Whether a later incarnation of this node's disk has replaced this replica in the group.
    is_replaced: Arc<AtomicBool>,
    watchdog: Arc<Watchdog>,
    pub(super) holds: Arc<LogHolds>,
    leadership: watch::Receiver<Leadership>,
    proposals: Arc<GroupCommit>,
    liveness: Arc<Liveness>,
    /// When a proposal without a lease last triggered a heartbeat.
    expedited: Arc<Mutex<Option<Instant>>>,
    /// See [`Self::commits_slowly`].
    commits_slowly: Arc<AtomicBool>,
    /// The last term in which this replica has [resigned](Self::resign).
    resigned: watch::Sender<Option<u64>>,
    /// Ends the proposals in flight at a resignation.
    discard: Arc<Notify>,
}

/// A running Raft instance, with its member id and background tasks.
#[derive(Clone)]
pub(super) struct Group {
    pub raft: Raft,
    pub member: Member,
    pub tie_breaker: Arc<TieBreaker>,
    pub backoff: Arc<ElectionBackoff>,
    pacer: Arc<Pacer>,
    pub log_size: LogSize,
    /// How long a member counts as alive after a response to this leader.
    pub liveness_timeout: Duration,
    /// Whether the log had entries when the group started.
    began_with_entries: bool,
    _tasks: Arc<[AbortOnDropHandle<()>; 2]>,
}

/// The inputs for starting a Raft group.
pub(crate) struct GroupParts {
    pub timing: ShardTiming,

    pub log: LogStore,
    pub state: StateMachine,
    /// Dropping this sender signals to all watchers that the group has stopped.
    leadership: watch::Sender<Leadership>,
}

impl std::fmt::Debug for ShardHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ShardHandle")
            .field("shard", &self.shard)
            .field("leadership", &*self.leadership.borrow())
            .finish_non_exhaustive()
    }
}

impl ShardHandle {
    /// A replica whose group is still to be started, see [`Self::start`].
    pub fn new(
        shard: ShardId,
        plane: Plane,
        local_id: NodeId,
        timing: ShardTiming,
        holds: Arc<LogHolds>,
        log: LogStore,
        state: StateMachine,
    ) -> (Self, GroupParts) {
        let (sender, leadership) = watch::channel(Leadership::default());
        let handle = Self {
            shard,
            plane,
            local_id,
            group: Arc::default(),
            wait_reason: Arc::default(),
            may_campaign: Arc::new(AtomicBool::new(true)),
            is_held: Arc::default(),
            last_accepted: Arc::new(Mutex::new(Instant::now())),
            is_replaced: Arc::default(),
            watchdog: Arc::new(Watchdog::new(timing)),
            holds,
            leadership,
            proposals: Arc::default(),
            liveness: Arc::new(Liveness::new(timing)),
            expedited: Arc::default(),
            commits_slowly: Arc::default(),
            resigned: watch::Sender::default(),
            discard: Arc::default(),
        };
        let parts = GroupParts {
            timing,
            log,
            state,
            leadership: sender,
        };
        (handle, parts)
    }

    /// Starts the Raft group under the id of `member`.
    pub async fn start(
        &self,
        member: Member,
        parts: GroupParts,
        transport: impl Transport,
    ) -> Result<(), String> {
        let GroupParts {
            timing,
            log,
            state,
            leadership,
        } = parts;
        let pacer = Arc::<Pacer>::default();
        // Every node reads its own replica of the meta shard. And a node's copy of a management shard must have the kicks that preceded
        // its messages, or a recovery from that node would show those messages to the kicked users.
        let paced = matches!(self.plane, Plane::Message | Plane::Session).then(|| Arc::clone(&pacer));
        let network = NetworkFactory::new(
            self.shard,
            self.local_id,
            timing,
            transport,
            Arc::clone(&self.holds),
            paced,
        );
        let began_with_entries = log.has_entries();
        let log_size = log.size();
        let tie_breaker = Arc::clone(&network.tie_breaker);
        let backoff = Arc::clone(&network.backoff);
        let config = throng_raft_store::raft_config(timing).map_err(|error| error.to_string())?;
        let config = Arc::new(openraft::Config {
            // openraft's own purges would ignore log holds; `compaction::purge_after_snapshots` replaces them.
            max_in_snapshot_log_to_keep: u64::MAX,
            // The node triggers the heartbeats of all its shards together.
            enable_heartbeat: false,
            enable_elect: self.may_campaign(),
            ..Arc::unwrap_or_clone(config)
        });
        let raft = Raft::new(member.id(), config, network, log.with_owner(member), state)
            .await
            .map_err(|error| error.to_string())?;
        // It may have changed while the log was being reapplied.
        raft.runtime_config().elect(self.may_campaign());
        let leadership_task = leadership::track(raft.clone(), member, self.resigned.subscribe(), leadership);
        let leadership_task = AbortOnDropHandle::new(tokio::spawn(leadership_task));
        let purge_task = compaction::purge_after_snapshots(
            raft.clone(),
            Arc::clone(&self.holds),
            log_size.clone(),
            timing,
        );
        let purge_task = AbortOnDropHandle::new(tokio::spawn(purge_task));
        let group = Group {
            raft,
            member,
            tie_breaker,
            backoff,
            pacer,
            log_size,
            liveness_timeout: super::leaderless_timeout(timing) / 2,
            began_with_entries,
            _tasks: Arc::new([leadership_task, purge_task]),
        };
        self.group
            .set(group)
            .map_err(|_| "its Raft group is already running".to_owned())
    }

    /// Triggers a Raft heartbeat, and with it the replication to spare followers. Has no effect unless this replica is running and leads.
    pub async fn heartbeat(&self) {
        if let Some(group) = self.group.get() {
            group.pacer.flush();
            let _ = group.raft.trigger().heartbeat().await;
        }
    }

    /// Sends a heartbeat unless one was just triggered: thousands of proposals may wait for the same lease.
    async fn expedite_heartbeat(&self) {
        let due = {
            let now = Instant::now();
            let mut last = self.expedited.lock();
            let due = last.is_none_or(|last| now - last >= LEASE_RETRY_BACKOFF);
            if due {
                *last = Some(now);
            }
            due
        };
        if due {
            self.heartbeat().await;
        }
    }

    /// Whether this follower's leader is silent, as [`Liveness::is_silent`] defines it.
    pub fn is_leader_silent(&self) -> bool {
        self.liveness.is_silent()
    }

    /// Records that a heartbeat of `node` claims this shard in `term`. Ignored unless this replica follows that node in that term.
    pub fn on_node_heartbeat(&self, node: NodeId, term: u64) {
        let leadership = self.leadership();
        if leadership.leader == Some(node) && leadership.term == term {
            self.liveness.on_node_heartbeat();
        }
    }

    /// Records that a heartbeat of `node` does not claim this shard. Ignored unless this replica follows that node.
    pub fn on_leadership_unclaimed(&self, node: NodeId) {
        let leadership = self.leadership();
        if leadership.leader == Some(node) {
            self.liveness.on_unclaimed(leadership.term);
        }
    }

    /// The number of committed entries that this replica lacks. A batch counts as the lone messages that take as long.
    pub fn lag(&self) -> u64 {
        let weight = self.group().map_or(1, |group| group.log_size.entry_weight());
        let entries = self.watchdog.committed().saturating_sub(self.status().last_log);
        entries.saturating_mul(weight)
    }

    pub(super) fn watchdog(&self) -> &Watchdog {
        &self.watchdog
    }

    fn position(&self) -> Position {
        let (leads, status) = (self.leadership().leads, self.status());
        self.watchdog.position(leads, status.last_log, status.applied)
    }

    /// Samples the replica's progress for [`Self::stalled`]. Called with every round of heartbeats.
    pub fn sample_progress(&self) {
        let position = self.has_live_leader().then(|| self.position());
        self.watchdog.sample(position, Instant::now());
    }

    /// The position of a replica that has been behind without progress for too long.
    pub fn stalled(&self) -> Option<Position> {
        self.watchdog.stalled()
    }

    /// Whether the replica has caught up with its shard since it started.
    pub fn has_caught_up(&self) -> bool {
        self.watchdog.has_caught_up(self.position())
    }

    /// Records that a leader has addressed a later incarnation of this node's disk. If this replica has accepted no message from a leader
    /// for [`SUPERSEDED_AFTER`], it then counts as replaced.
    pub(super) fn on_successor_message(&self) {
        let is_replaced = self.last_accepted.lock().elapsed() > SUPERSEDED_AFTER;
        self.is_replaced.fetch_or(is_replaced, Ordering::Relaxed);
    }

    /// The group has accepted a message from its leader.
    pub(super) fn on_leader_message(&self) {
        *self.last_accepted.lock() = Instant::now();
        self.is_replaced.store(false, Ordering::Relaxed);
        self.liveness.on_group_message(self.leadership().term);
    }

    /// Whether the shard has a leader that can serve. A leader whose quorum answers heartbeats but stores no entries cannot; it stops
    /// claiming the shard, so that followers and edges report it too.
    pub fn has_leader(&self) -> bool {
        self.has_live_leader() && !self.stalled().is_some_and(|position| position.leads)
    }

    /// Whether this replica has had evidence of a leader with a quorum, itself or another, within [`super::leaderless_timeout`].
    fn has_live_leader(&self) -> bool {
        if let Some(at) = self.last_quorum_ack() {
            self.liveness.on_quorum_ack(at);
        }
        self.liveness.has_leader()
    }

    /// On the leader, when it sent the last message that a quorum has acknowledged.
    pub fn last_quorum_ack(&self) -> Option<Instant> {
        let group = self.group.get().filter(|_| self.leadership().leads)?;
        let metrics = group.raft.metrics();
        // The guard blocks the Raft group, so keep its scope short.
        let (term, ago) = {
            let metrics = metrics.borrow_watched();
            let is_sole_member = metrics.heartbeat.as_ref().is_some_and(|nodes| nodes.len() == 1);
            let acked = metrics.last_quorum_acked.map(|at| at.elapsed());
            (
                metrics.current_term,
                if is_sole_member { Duration::ZERO } else { acked? },
            )
        };
        group.backoff.on_leader(term, true);
        Instant::now().checked_sub(ago)
    }

    pub fn elections(&self) -> Elections {
        self.group
            .get()
            .map(|group| group.backoff.counts())
            .unwrap_or_default()
    }

    /// Initializes the Raft group with `voters`. Succeeds if it is already initialized.
    pub async fn initialize(&self, voters: &[NodeId]) -> Result<(), String> {
        let raft = &self.group()?.raft;
        let members = voters
            .iter()
            .map(|node| (Member::first(*node).id(), EmptyNode {}));
        match raft.initialize(members.collect::<BTreeMap<_, _>>()).await {
            // `NotAllowed`: the group was already initialized, perhaps by another replica.
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// The state that this replica reports to joining peers: empty, waiting for the group's initialization, or holding data.
    pub fn bootstrap_state(&self) -> BootstrapState {
        let Some(group) = self.group.get() else {
            return BootstrapState::New;
        };
        // The metrics are empty for a moment after the start, even if the log is not.
        let has_data = group.began_with_entries || {
            let metrics = group.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.last_log_index.is_some()
        };
        match (has_data, group.member.life) {
            (true, _) => BootstrapState::Holds,
            (false, 0) => BootstrapState::Founds,
            (false, _) => BootstrapState::New,
        }
    }

    /// This replica's member id; `None` until the group has started.
    pub fn member(&self) -> Option<Member> {
        self.group.get().map(|group| group.member)
    }

    /// Completes the change by which this replica got its vote, if it leads now. Returns whether that is done.
    pub async fn complete_self_promotion(&self, target: &Target) -> Result<bool, String> {
        let group = self.group()?;
        let admitted = group
            .admit(self.local_id, Some(group.member.life), target)
            .await?;
        Ok(admitted.is_complete)
    }

    /// Whether the group has a voter or a learner too many, or is in a joint configuration.
    pub fn has_excess_members(&self, target: &Target) -> bool {
        self.group
            .get()
            .is_some_and(|group| group.has_excess_members(target))
    }

    /// On the leader, takes the next step to remove the members that `target` does not have.
    pub async fn shrink(&self, target: &Target) -> Result<(), String> {
        self.group()?.shrink(target).await
    }

    /// Whether the group's membership is committed and has no replica of a node.
    pub fn excludes(&self, node: NodeId) -> bool {
        self.group.get().is_some_and(|group| group.excludes(node))
    }

    /// The group's voters as this replica knows them; `None` until the group has started.
    pub fn members(&self) -> Option<GroupMembers> {
        let group = self.group.get()?;
        let metrics = group.raft.metrics();
        // The Raft group cannot publish metrics, and blocks, while this guard is held.
        let metrics = metrics.borrow_watched();
        let members = &metrics.membership_config;
        let voters: BTreeSet<NodeId> = members.voter_ids().map(|id| Member::from_id(id).node).collect();
        let term = metrics.vote.leader_id.term;
        Some(GroupMembers {
            shard: self.shard,
            term,
            leads: metrics.state == ServerState::Leader && *self.resigned.borrow() != Some(term),
            voters: voters.into_iter().collect(),
            is_changing: members.membership().get_joint_config().len() > 1,
        })
    }

    /// The member ids of the voters, as two sets in a joint configuration.
    pub fn configurations(&self) -> Vec<Vec<u64>> {
        let Some(group) = self.group.get() else {
            return Vec::new();
        };
        let members = Arc::clone(&group.raft.metrics().borrow_watched().membership_config);
        let sets = members.membership().get_joint_config().iter();
        sets.map(|voters| voters.iter().copied().collect()).collect()
    }

    /// Why this replica is not a voter yet, for operators.
    pub fn wait_reason(&self) -> Option<String> {
        if self.is_replaced.load(Ordering::Relaxed) {
            let text = "this data directory is older than the one that replaced it: start this node with an empty data directory";
            return Some(text.to_owned());
        }
        self.wait_reason.lock().clone()
    }

    /// Sets or clears the wait reason.
    pub fn set_wait_reason(&self, reason: Option<String>) {
        *self.wait_reason.lock() = reason;
    }

    /// The running group, or an error if it has not started.
    pub(super) fn group(&self) -> Result<&Group, String> {
        let group = self.group.get();
        group.ok_or_else(|| {
            "this replica's store is new, and it is not a member of its Raft group yet".to_owned()
        })
    }

    /// Whether the Raft group has stopped for good.
    pub(super) fn has_stopped(&self) -> bool {
        self.leadership.has_changed().is_err()
    }

    pub fn shard(&self) -> ShardId {
        self.shard
    }

    /// Fails unless this replica believes that it leads. It does not confirm that with a quorum.
    pub fn require_leader(&self) -> Result<(), ProposeError> {
        let leadership = *self.leadership.borrow();
        if leadership.leads {
            return Ok(());
        }
        Err(ProposeError::NotLeader {
            leader: leadership.leader.filter(|leader| *leader != self.local_id),
        })
    }

    /// Commits and applies a command, and returns the state machine's reply. The caller bounds the proposals in flight.
    pub async fn propose(&self, proposal: Proposal, urgency: Urgency) -> Result<Vec<Reply>, ProposeError> {
        self.require_leader()?;
        let raft = &self.group().map_err(ProposeError::Stopped)?.raft;
        let started = Instant::now();
        // Pass the future to `timeout_at` directly: binding it to a variable would enlarge this function's future, which every message has.
        let result = tokio::select! {
            biased;
            proposed = timeout_at(started + PROPOSE_TIMEOUT, self.commit(raft, proposal, urgency)) => {
                proposed.unwrap_or(Err(ProposeError::Timeout))
            }
            () = self.discard.notified() => Err(ProposeError::Discarded),
        };
        self.commits_slowly
            .store(started.elapsed() >= SLOW_COMMIT, Ordering::Relaxed);
        result
    }

    /// Whether the last proposal took so long that its caller may have given up.
    pub fn commits_slowly(&self) -> bool {
        self.commits_slowly.load(Ordering::Relaxed)
    }

    async fn commit(
        &self,
        raft: &Raft,
        proposal: Proposal,
        urgency: Urgency,
    ) -> Result<Vec<Reply>, ProposeError> {
        let mut backoff = LEASE_RETRY_BACKOFF;
        loop {
            match self.proposals.propose(raft, proposal.clone(), urgency).await {
                Ok(replies) => return Ok(replies),
                Err(RaftError::Fatal(fatal)) => return Err(stopped(&fatal)),
                Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward)))
                    if self.awaits_lease(&forward) =>
                {
                    // The next regular heartbeat, which would renew the lease, may be a large part of a lease away.
                    self.expedite_heartbeat().await;
                    back_off(&mut backoff).await;
                }
                Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
                    return Err(self.redirect(&forward));
                }
                Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))) => {
                    return Err(ProposeError::Discarded);
                }
                Err(RaftError::APIError(other)) => return Err(ProposeError::Stopped(other.to_string())),
            }
        }
    }

    /// A ReadIndex barrier: waits until a quorum has confirmed this replica as the leader, and all entries committed before the call
    /// are applied. A read after it is linearizable.
    pub async fn linearize(&self) -> Result<(), ProposeError> {
        self.confirm(ReadPolicy::ReadIndex).await
    }

    /// A lease read: confirms leadership without a message. No other leader has committed anything, provided that clocks run at
    /// the same rate and all nodes have the same timings. They do not while an operator changes the timings, so nothing durable
    /// may depend on this.
    pub async fn check_lease(&self) -> Result<(), ProposeError> {
        self.confirm(ReadPolicy::LeaseRead).await
    }

    async fn confirm(&self, policy: ReadPolicy) -> Result<(), ProposeError> {
        self.require_leader()?;
        let raft = &self.group().map_err(ProposeError::Stopped)?.raft;
        let confirming = async {
            let mut backoff = LEASE_RETRY_BACKOFF;
            loop {
                match raft.ensure_linearizable(policy.clone()).await {
                    Ok(_) => return Ok(()),
                    Err(RaftError::Fatal(fatal)) => return Err(stopped(&fatal)),
                    Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                        if !self.awaits_lease(&forward) {
                            return Err(self.redirect(&forward));
                        }
                        back_off(&mut backoff).await;
                    }
                    Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                        back_off(&mut backoff).await;
                    }
                }
            }
        };
        with_timeout(LINEARIZE_TIMEOUT, confirming).await
    }

    /// Whether this replica leads and only lacks a lease, as a new leader does until a quorum responds. The caller retries.
    fn awaits_lease(&self, forward: &ForwardToLeader<TypeConfig>) -> bool {
        forward.reason == ForwardReason::LeaseExpired && self.leadership.borrow().leads
    }

    fn redirect(&self, forward: &ForwardToLeader<TypeConfig>) -> ProposeError {
        let leader = forward
            .leader_id
            .map(|id| Member::from_id(id).node)
            .filter(|leader| *leader != self.local_id);
        ProposeError::NotLeader { leader }
    }

    pub fn leadership(&self) -> Leadership {
        *self.leadership.borrow()
    }

    /// Watches the leadership. The channel closes when the group stops.
    pub fn watch_leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// Waits until a voter has acknowledged a fresh heartbeat and stored the log as of this call, so that it can take over as leader. Also
    /// returns if the group has stopped or has not started.
    pub async fn catch_up(&self, node: NodeId) {
        let Ok(group) = self.group() else { return };
        let started = Instant::now();
        let mut metrics = group.raft.metrics();
        let id = self.id_of(node);
        let target = metrics.borrow_watched().last_log_index;
        group.pacer.suspend();
        // The next regular heartbeat may be a large part of a lease away.
        self.heartbeat().await;
        loop {
            let has_all = {
                let metrics = metrics.borrow_watched();
                let stored = metrics
                    .replication
                    .as_ref()
                    .and_then(|nodes| nodes.get(&id)?.as_ref());
                let acked_at = metrics.heartbeat.as_ref().and_then(|nodes| *nodes.get(&id)?);
                let is_alive = acked_at.is_some_and(|sent| sent.elapsed() <= started.elapsed());
                is_alive && stored.map(|log| log.index) >= target
            };
            // If the group has stopped, the caller's next operation on it reports that.
            if has_all || metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// The Raft member id under which a node votes in this group. If it is not a voter, the id of its disk's first incarnation.
    fn id_of(&self, node: NodeId) -> u64 {
        let voter = self.group.get().and_then(|group| {
            let metrics = group.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics
                .membership_config
                .voter_ids()
                .find(|id| Member::from_id(*id).node == node)
        });
        voter.unwrap_or(Member::first(node).id())
    }

    /// Starts a leadership transfer to another voter, without waiting for it. Watch the leadership for the result. If the target has
    /// not taken over after an election timeout, this replica campaigns again, provided that it may stand for election.
    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), String> {
        let group = self.group()?;
        group.pacer.suspend();
        let transferred = group.raft.trigger().transfer_leader(self.id_of(to)).await;
        transferred.map_err(|error| error.to_string())
    }

    /// Steps down at once, without a write or a response. The followers are released from the lease, and `successor` campaigns
    /// without waiting for an election timeout. This replica can be elected again.
    pub fn resign(&self, successor: Option<NodeId>) {
        let Leadership { leads, term, .. } = self.leadership();
        let Some(group) = self.group.get().filter(|_| leads) else {
            return;
        };
        group.pacer.suspend();
        // A transfer to itself ends its heartbeats and its lease like any other, but names no candidate.
        let to = successor.map_or(group.member.id(), |node| self.id_of(node));
        let raft = group.raft.clone();
        tokio::spawn(async move { raft.trigger().transfer_leader(to).await });
        self.resigned.send_replace(Some(term));
        self.discard.notify_waiters();
    }

    /// Enables or disables this replica's candidacy in elections.
    pub fn set_may_campaign(&self, allowed: bool) {
        self.may_campaign.store(allowed, Ordering::Relaxed);
        self.update_candidacy();
    }

    /// A held replica may be from before a recovery of its shard. It serves nothing, answers no Raft RPC, and does not campaign.
    pub fn hold(&self, is_held: bool) {
        self.is_held.store(is_held, Ordering::Relaxed);
        self.update_candidacy();
    }

    pub fn is_held(&self) -> bool {
        self.is_held.load(Ordering::Relaxed)
    }

    fn may_campaign(&self) -> bool {
        self.may_campaign.load(Ordering::Relaxed) && !self.is_held()
    }

    fn update_candidacy(&self) {
        let allowed = self.may_campaign();
        // Setting the switch wakes the group, even if the value is the same.
        if let Some(group) = self.group.get()
            && group.raft.runtime_config().is_elect_enabled() != allowed
        {
            group.raft.runtime_config().elect(allowed);
        }
    }

    /// The group's current metrics; the defaults until it has started.
    pub fn status(&self) -> RaftStatus {
        let Some(group) = self.group.get() else {
            return RaftStatus::default();
        };
        let metrics = group.raft.metrics();
        // The Raft group cannot publish metrics, and blocks, while this guard is held.
        let metrics = metrics.borrow_watched();
        RaftStatus {
            term: metrics.current_term,
            last_log: metrics.last_log_index.unwrap_or(0),
            applied: metrics.last_applied.map_or(0, |applied| applied.index),
            purged: metrics.purged.map_or(0, |purged| purged.index),
            stopped: metrics.running_state.as_ref().err().map(ToString::to_string),
        }
    }

    /// Shuts down this node's Raft instance.
    pub async fn shutdown(&self) {
        if let Some(group) = self.group.get()
            && let Err(error) = group.raft.shutdown().await
        {
            tracing::warn!(shard = %self.shard, %error, "the Raft group did not stop cleanly");
        }
    }
}

fn stopped(fatal: &Fatal<TypeConfig>) -> ProposeError {
    ProposeError::Stopped(fatal.to_string())
}

/// Exponential backoff between retries, since thousands of requests may wait for the same lease.
async fn back_off(delay: &mut Duration) {
    sleep(*delay).await;
    *delay = (*delay * 2).min(LEASE_RETRY_BACKOFF_MAX);
}

async fn with_timeout<T>(
    limit: Duration,
    future: impl Future<Output = Result<T, ProposeError>>,
) -> Result<T, ProposeError> {
    timeout(limit, future).await.unwrap_or(Err(ProposeError::Timeout))
}
