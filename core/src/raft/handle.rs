//! The handle to a shard's Raft group: proposals, linearizable reads and leadership, without openraft's types.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{
    ClientWriteError, Fatal, ForwardReason, ForwardToLeader, InitializeError, LinearizableReadError,
    RaftError,
};
use openraft::{EmptyNode, Instant as _, ReadPolicy, ServerState};
use parking_lot::Mutex;
use throng_protocol::cluster::GroupMembers;
use throng_protocol::ids::{NodeId, ShardId};
use throng_raft_store::wire::Stand;
use throng_raft_store::{CommandBytes, LogSize, LogStore, Member, ShardTiming, StateMachine, TypeConfig};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::compaction;
use super::group_commit::{GroupCommit, Urgency};
use super::liveness::Liveness;
use super::log_hold::LogHolds;
use super::network::NetworkFactory;
use super::pre_vote::TieBreaker;
use super::ticks::Ticks;
use super::watchdog::{Position, Watchdog};
use super::{Raft, Target, Transport};
use crate::limits::{
    LEASE_RETRY_PAUSE, LEASE_RETRY_PAUSE_MAX, LINEARIZE_TIMEOUT, PROPOSE_TIMEOUT, SUPERSEDED_AFTER,
};

/// Why a command was not carried out, or not known to be.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProposeError {
    /// Another node leads, or nobody does; nothing was done here.
    #[error("another node leads the shard")]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// Accepted here, and then another node's log took its place in ours: it may have been committed
    /// through that node, or may still be.
    #[error("leadership changed; the command may or may not be committed")]
    Discarded,
    /// The replica has stopped for good; what was accepted may still be carried out elsewhere.
    #[error("the replica has stopped: {0}")]
    Stopped(String),
    /// No quorum in time; it may still be carried out.
    #[error("no quorum in time")]
    Timeout,
}

/// Who leads a shard, as one replica sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Leadership {
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// Whether it is this replica.
    pub leads: bool,
    /// The term.
    pub term: u64,
    /// When the other fields last changed; `None` if they never have.
    pub since: Option<Instant>,
}

/// What a replica's Raft group says of itself.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct RaftStatus {
    pub term: u64,
    pub last_log: u64,
    pub applied: u64,
    /// The last entry that is no longer in the log, because a snapshot holds what it did.
    pub purged: u64,
    /// Why it has stopped.
    pub stopped: Option<String>,
}

/// A shard's Raft group. Clones share it.
#[derive(Clone)]
pub(crate) struct ShardHandle {
    shard: ShardId,
    me: NodeId,
    /// The group, once this replica knows which member of it it is.
    group: Arc<OnceLock<Group>>,
    /// Why the replica is not a voter yet.
    wait_reason: Arc<Mutex<Option<String>>>,
    /// Whether it may stand for election.
    may_stand: Arc<AtomicBool>,
    /// When something was accepted from a leader last, or the node was started.
    accepted: Arc<Mutex<Instant>>,
    /// Whether a replica of a later disk has its place.
    is_replaced: Arc<AtomicBool>,
    watchdog: Arc<Watchdog>,
    pub(super) holds: Arc<LogHolds>,
    leadership: watch::Receiver<Leadership>,
    proposals: Arc<GroupCommit>,
    ticks: Arc<Ticks>,
    liveness: Arc<Liveness>,
    /// When a proposal without a lease last triggered a heartbeat.
    expedited: Arc<Mutex<Option<Instant>>>,
}

/// A replica's part in its group.
#[derive(Clone)]
pub(super) struct Group {
    pub raft: Raft,
    pub member: Member,
    pub tie_breaker: Arc<TieBreaker>,
    pub log_size: LogSize,
    /// How long a member counts as alive after a response to this leader.
    pub alive_for: Duration,
    /// Whether its store held anything when it began.
    began_with_entries: bool,
    _tasks: Arc<[AbortOnDropHandle<()>; 2]>,
}

/// The inputs for starting a Raft group.
pub(crate) struct GroupParts {
    pub timing: ShardTiming,

    pub log: LogStore,
    pub state: StateMachine,
    /// Whoever follows the leadership hears of the end of the group by that of this.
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
        me: NodeId,
        timing: ShardTiming,
        holds: Arc<LogHolds>,
        log: LogStore,
        state: StateMachine,
    ) -> (Self, GroupParts) {
        let (sender, leadership) = watch::channel(Leadership::default());
        let handle = Self {
            shard,
            me,
            group: Arc::default(),
            wait_reason: Arc::default(),
            may_stand: Arc::new(AtomicBool::new(true)),
            accepted: Arc::new(Mutex::new(Instant::now())),
            is_replaced: Arc::default(),
            watchdog: Arc::new(Watchdog::new(timing)),
            holds,
            leadership,
            proposals: Arc::default(),
            ticks: Arc::new(Ticks::new()),
            liveness: Arc::new(Liveness::new(timing)),
            expedited: Arc::default(),
        };
        let parts = GroupParts {
            timing,
            log,
            state,
            leadership: sender,
        };
        (handle, parts)
    }

    /// Starts the Raft group, as this member of it.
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
        let network = NetworkFactory::new(self.shard, self.me, timing, transport, Arc::clone(&self.holds));
        let began_with_entries = log.holds_entries();
        let log_size = log.size();
        let tie_breaker = Arc::clone(&network.tie_breaker);
        let config = throng_raft_store::raft_config(timing).map_err(|error| error.to_string())?;
        // openraft's own purges would ignore log holds; `compaction::purge_after_snapshots` replaces them.
        let config = Arc::new(openraft::Config {
            max_in_snapshot_log_to_keep: u64::MAX,
            ..Arc::unwrap_or_clone(config)
        });
        let raft = Raft::new(member.id(), config, network, log, state)
            .await
            .map_err(|error| error.to_string())?;
        // The node sends them with its beats, for all its shards at once.
        raft.runtime_config().heartbeat(false);
        raft.runtime_config()
            .elect(self.may_stand.load(Ordering::Relaxed));
        let follows =
            AbortOnDropHandle::new(tokio::spawn(track_leadership(raft.clone(), member, leadership)));
        let purges = compaction::purge_after_snapshots(
            raft.clone(),
            Arc::clone(&self.holds),
            log_size.clone(),
            timing.log_keep,
        );
        let purges = AbortOnDropHandle::new(tokio::spawn(purges));
        let group = Group {
            raft,
            member,
            tie_breaker,
            log_size,
            alive_for: super::leaderless_timeout(timing) / 2,
            began_with_entries,
            _tasks: Arc::new([follows, purges]),
        };
        self.group
            .set(group)
            .map_err(|_| "its Raft group is already running".to_owned())
    }

    /// Sends a heartbeat, if this replica leads. A replica that has stopped sends none.
    pub async fn heartbeat(&self) {
        if let Some(group) = self.group.get() {
            let _ = group.raft.trigger().heartbeat().await;
        }
    }

    /// Sends a heartbeat unless one was just triggered: thousands of proposals may wait for the same lease.
    async fn expedite_heartbeat(&self) {
        let due = {
            let (now, mut last) = (Instant::now(), self.expedited.lock());
            let due = last.is_none_or(|last| now - last >= LEASE_RETRY_PAUSE);
            if due {
                *last = Some(now);
            }
            due
        };
        if due {
            self.heartbeat().await;
        }
    }

    /// How often the group has begun to tick since it was started: its leader had become silent, or it
    /// had lost its place.
    pub fn silences(&self) -> u64 {
        self.ticks.silences()
    }

    /// Whether this follower has received nothing from its leader for as long as a lease.
    pub fn is_leader_silent(&self) -> bool {
        self.liveness.is_silent()
    }

    /// Enables the group's ticks while its leader is silent, and disables them otherwise.
    pub fn update_ticking(&self) {
        if let Some(group) = self.group.get()
            && let Some(on) = self.ticks.change(self.leadership().leads, &self.liveness)
        {
            group.raft.runtime_config().tick(on);
        }
    }

    /// A node heartbeat claims this shard in a term; counts only if this replica follows that node in that term.
    pub fn on_node_heartbeat(&self, node: NodeId, term: u64) {
        let known = self.leadership();
        if known.leader == Some(node) && known.term == term {
            self.liveness.on_node_heartbeat();
        }
    }

    /// A node heartbeat does not claim this shard; counts only if this replica follows that node.
    pub fn on_leadership_unclaimed(&self, node: NodeId) {
        let known = self.leadership();
        if known.leader == Some(node) {
            self.liveness.given_up(known.term);
        }
    }

    /// The number of committed entries that this replica lacks.
    pub fn lag(&self) -> u64 {
        self.watchdog.committed().saturating_sub(self.status().last_log)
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

    /// A leader has addressed a later incarnation of this node's disk. If it sends nothing to this one for a while, this replica
    /// has been replaced.
    pub(super) fn on_successor_message(&self) {
        let is_replaced = self.accepted.lock().elapsed() > SUPERSEDED_AFTER;
        self.is_replaced.fetch_or(is_replaced, Ordering::Relaxed);
    }

    /// The group has accepted a message from its leader.
    pub(super) fn on_leader_message(&self) {
        *self.accepted.lock() = Instant::now();
        self.is_replaced.store(false, Ordering::Relaxed);
        self.liveness.on_group_message(self.leadership().term);
    }

    /// Whether the shard has a leader that can serve. A leader whose quorum answers heartbeats but stores no entries cannot; it stops
    /// claiming the shard, so that followers and edges report it too.
    pub fn has_leader(&self) -> bool {
        self.has_live_leader() && !self.stalled().is_some_and(|position| position.leads)
    }

    /// Whether a leader that a quorum follows is known, or was a moment ago.
    fn has_live_leader(&self) -> bool {
        if self.leadership().leads
            && let Some(group) = self.group.get()
        {
            let metrics = group.raft.metrics();
            // The guard blocks the group while it lives.
            let ago = {
                let metrics = metrics.borrow_watched();
                let alone = metrics.heartbeat.as_ref().is_some_and(|nodes| nodes.len() == 1);
                let acked = metrics.last_quorum_acked.map(|at| at.elapsed());
                if alone { Some(Duration::ZERO) } else { acked }
            };
            let at = ago.and_then(|ago| Instant::now().checked_sub(ago));
            at.into_iter().for_each(|at| self.liveness.confirmed(at));
        }
        self.liveness.has_leader()
    }

    /// Forms the group of `voters` unless it has been formed before.
    pub async fn initialize(&self, voters: &[NodeId]) -> Result<(), String> {
        let raft = &self.group()?.raft;
        let members = voters
            .iter()
            .map(|node| (Member::first(*node).id(), EmptyNode {}));
        match raft.initialize(members.collect::<BTreeMap<_, _>>()).await {
            // Another replica was faster, and its entries have come here in the meantime.
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// How this replica stands to its group.
    pub fn stand(&self) -> Stand {
        let Some(group) = self.group.get() else {
            return Stand::New;
        };
        // The metrics are empty until the group runs.
        let holds = group.began_with_entries || {
            let metrics = group.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.last_log_index.is_some()
        };
        match (holds, group.member.life) {
            (true, _) => Stand::Holds,
            (false, 0) => Stand::Founds,
            (false, _) => Stand::New,
        }
    }

    /// Which member of its group this replica is, once it knows.
    pub fn member(&self) -> Option<Member> {
        self.group.get().map(|group| group.member)
    }

    /// Completes the change by which this replica got its vote, if it leads now. Returns whether that is done.
    pub async fn complete_own_vote(&self, target: &Target) -> Result<bool, String> {
        let group = self.group()?;
        let admitted = group.admit(self.me, Some(group.member.life), target).await?;
        Ok(admitted.votes)
    }

    /// Whether the group has a voter or a learner too many, or is in a joint configuration.
    pub fn exceeds(&self, target: &Target) -> bool {
        self.group.get().is_some_and(|group| group.exceeds(target))
    }

    /// On the leader, takes the next step to remove those.
    pub async fn shrink(&self, target: &Target) -> Result<(), String> {
        self.group()?.shrink(target).await
    }

    /// Whether the group's membership is committed and has no replica of a node.
    pub fn is_without(&self, node: NodeId) -> bool {
        self.group.get().is_some_and(|group| group.is_without(node))
    }

    /// Who has a vote in the group, as this replica knows it; `None` while it is in none.
    pub fn members(&self) -> Option<GroupMembers> {
        let group = self.group.get()?;
        let metrics = group.raft.metrics();
        // The guard blocks the group while it lives.
        let metrics = metrics.borrow_watched();
        let members = &metrics.membership_config;
        let voters: BTreeSet<NodeId> = members.voter_ids().map(|id| Member::of(id).node).collect();
        Some(GroupMembers {
            shard: self.shard,
            term: metrics.vote.leader_id.term,
            leads: metrics.state == ServerState::Leader,
            voters: voters.into_iter().collect(),
            is_changing: members.membership().get_joint_config().len() > 1,
        })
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
    pub fn set_wait_reason(&self, what: Option<String>) {
        *self.wait_reason.lock() = what;
    }

    /// The group itself, for this module.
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

    /// The shard.
    pub fn shard(&self) -> ShardId {
        self.shard
    }

    /// Refuses unless this replica leads, as far as it knows.
    pub fn must_lead(&self) -> Result<(), ProposeError> {
        let now = *self.leadership.borrow();
        if now.leads {
            return Ok(());
        }
        Err(ProposeError::NotLeader {
            leader: now.leader.filter(|leader| *leader != self.me),
        })
    }

    /// Commits and applies a command, and returns the state machine's reply. The caller bounds the proposals in flight.
    pub async fn propose(&self, command: Bytes, urgency: Urgency) -> Result<Bytes, ProposeError> {
        self.must_lead()?;
        let raft = &self.group().map_err(ProposeError::Stopped)?.raft;
        // Passed on at once: every variable that held it would make the futures of messages larger.
        let proposed = timeout(PROPOSE_TIMEOUT, async {
            let mut pause = LEASE_RETRY_PAUSE;
            loop {
                match self
                    .proposals
                    .propose(raft, CommandBytes(command.clone()), urgency)
                    .await
                {
                    Ok(reply) => return Ok(reply.0),
                    Err(RaftError::Fatal(fatal)) => return Err(stopped(&fatal)),
                    Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to)))
                        if self.awaits_lease(&to) =>
                    {
                        // The next one may be a good part of a lease away.
                        self.expedite_heartbeat().await;
                        wait(&mut pause).await;
                    }
                    Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to))) => {
                        return Err(self.redirect(&to));
                    }
                    Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))) => {
                        return Err(ProposeError::Discarded);
                    }
                    Err(RaftError::APIError(other)) => return Err(ProposeError::Stopped(other.to_string())),
                }
            }
        });
        proposed.await.unwrap_or(Err(ProposeError::Timeout))
    }

    /// Waits until a quorum has confirmed that this replica leads, and everything committed before
    /// the call is applied: what is read then is linearizable.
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
        self.must_lead()?;
        let raft = &self.group().map_err(ProposeError::Stopped)?.raft;
        let confirming = async {
            let mut pause = LEASE_RETRY_PAUSE;
            loop {
                match raft.ensure_linearizable(policy.clone()).await {
                    Ok(_) => return Ok(()),
                    Err(RaftError::Fatal(fatal)) => return Err(stopped(&fatal)),
                    Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to))) => {
                        if !self.awaits_lease(&to) {
                            return Err(self.redirect(&to));
                        }
                        wait(&mut pause).await;
                    }
                    Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                        wait(&mut pause).await;
                    }
                }
            }
        };
        within(LINEARIZE_TIMEOUT, confirming).await
    }

    /// A fresh leader has no lease until a quorum has answered it, moments later: not an error.
    fn awaits_lease(&self, to: &ForwardToLeader<TypeConfig>) -> bool {
        to.reason == ForwardReason::LeaseExpired && self.leadership.borrow().leads
    }

    fn redirect(&self, to: &ForwardToLeader<TypeConfig>) -> ProposeError {
        let leader = to
            .leader_id
            .map(|id| Member::of(id).node)
            .filter(|leader| *leader != self.me);
        ProposeError::NotLeader { leader }
    }

    /// Who leads, as this replica sees it.
    pub fn leadership(&self) -> Leadership {
        *self.leadership.borrow()
    }

    /// Follows who leads.
    pub fn watch_leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// Waits until a voter has answered this leader and has stored all that the log holds now: then it can lead.
    pub async fn catch_up(&self, node: NodeId) {
        let Ok(group) = self.group() else { return };
        let (began, mut metrics) = (Instant::now(), group.raft.metrics());
        let id = self.id_of(node);
        let wanted = metrics.borrow_watched().last_log_index;
        // The next one may be a good part of a lease away.
        self.heartbeat().await;
        loop {
            let has_all = {
                let metrics = metrics.borrow_watched();
                let stored = metrics
                    .replication
                    .as_ref()
                    .and_then(|nodes| nodes.get(&id)?.as_ref());
                let answered = metrics.heartbeat.as_ref().and_then(|nodes| *nodes.get(&id)?);
                let is_there = answered.is_some_and(|sent| sent.elapsed() <= began.elapsed());
                is_there && stored.map(|log| log.index) >= wanted
            };
            // A group that has stopped says so to whoever asks it for more.
            if has_all || metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// The id that a node's replica has in the group now.
    fn id_of(&self, node: NodeId) -> u64 {
        let voter = self.group.get().and_then(|group| {
            let metrics = group.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics
                .membership_config
                .voter_ids()
                .find(|id| Member::of(*id).node == node)
        });
        voter.unwrap_or(Member::first(node).id())
    }

    /// Hands leadership to another voter. Returns at once; watch the leadership.
    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), String> {
        let transferred = self.group()?.raft.trigger().transfer_leader(self.id_of(to)).await;
        transferred.map_err(|error| error.to_string())
    }

    /// Whether this replica may stand for election.
    pub fn stand_for_election(&self, may: bool) {
        self.may_stand.store(may, Ordering::Relaxed);
        if let Some(group) = self.group.get() {
            group.raft.runtime_config().elect(may);
        }
    }

    /// What the group says of itself.
    pub fn status(&self) -> RaftStatus {
        let Some(group) = self.group.get() else {
            return RaftStatus::default();
        };
        let metrics = group.raft.metrics();
        // The guard blocks the group while it lives: it ends with this expression.
        let metrics = metrics.borrow_watched();
        RaftStatus {
            term: metrics.current_term,
            last_log: metrics.last_log_index.unwrap_or(0),
            applied: metrics.last_applied.map_or(0, |applied| applied.index),
            purged: metrics.purged.map_or(0, |purged| purged.index),
            stopped: metrics.running_state.as_ref().err().map(ToString::to_string),
        }
    }

    /// Stops the group on this node.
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

/// Waits before the group is asked again, longer each time: thousands may wait for one lease.
async fn wait(pause: &mut Duration) {
    sleep(*pause).await;
    *pause = (*pause * 2).min(LEASE_RETRY_PAUSE_MAX);
}

async fn within<T>(
    limit: Duration,
    future: impl Future<Output = Result<T, ProposeError>>,
) -> Result<T, ProposeError> {
    timeout(limit, future).await.unwrap_or(Err(ProposeError::Timeout))
}

/// Copies who leads from openraft's metrics until the group or all handles are gone.
async fn track_leadership(raft: Raft, me: Member, sender: watch::Sender<Leadership>) {
    let mut metrics = raft.server_metrics();
    loop {
        let now = {
            let metrics = metrics.borrow_watched();
            Leadership {
                leader: metrics.current_leader.map(|id| Member::of(id).node),
                leads: metrics.state == ServerState::Leader && metrics.current_leader == Some(me.id()),
                term: metrics.vote.leader_id.term,
                since: sender.borrow().since,
            }
        };
        sender.send_if_modified(|known| {
            let changed = *known != now;
            if changed {
                let since = Some(Instant::now());
                *known = Leadership { since, ..now };
            }
            changed
        });
        if metrics.changed().await.is_err() {
            sender.send_replace(Leadership::default());
            return;
        }
    }
}
