//! The client of the core nodes: the cluster map, the leader of each shard, and calls that follow leader
//! redirects for a bounded time.
//!
//! Every request of an edge is idempotent (appends by their idempotency key), so an unanswered call may be
//! retried on another node. Retries stop at the request's [`Deadline`], normally after [`REQUEST_BUDGET`].

mod addresses;
mod attempt;
mod clock_offset;
mod grant_lifetime;
mod identity;
mod leaders;
mod link_stats;
mod list_window;
mod map;
mod outages;
mod probes;
mod queues;
mod readiness;
mod relay;
mod unresponsive;

#[cfg(test)]
pub(crate) use leaders::tests::upstream as test_upstream;

use std::borrow::Cow;
use std::sync::atomic::{AtomicI64, AtomicU16, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use rand::RngExt;
use throng_protocol::cluster::{
    Anchor, ChannelInfo, ChannelRequest, Direction, EntryRange, Grant, Page, PeerId, Refusal, Reply, Request,
    Rpc,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{Epoch, NodeId, Seq, ShardId};
use throng_protocol::limits::GRANT_LIFETIME_DEFAULT_S;
use throng_protocol::placement::{ClusterMap, PlacementKey};
use throng_protocol::rpc;
use throng_transport::{AdaptiveGate, ClusterConnection, ClusterPool};
use tokio::sync::{Notify, watch};
use tokio::time::{Duration, Instant, sleep, timeout_at};

use crate::config::CoreAddress;
use crate::limits::{ELECTION_BACKOFF, FENCE_BUDGET, FENCE_PROCESSING, REQUEST_BUDGET};
use crate::metrics::Metrics;
use crate::rejection::Rejection;
use crate::upstream::addresses::Addresses;
use crate::upstream::attempt::{AttemptError, PendingAttempts};
use crate::upstream::identity::Binding;
use crate::upstream::leaders::Leaders;
use crate::upstream::outages::Outages;
use crate::upstream::probes::Probes;
use crate::upstream::queues::LaneQueues;
use crate::upstream::readiness::Readiness;

pub(crate) use crate::upstream::identity::IdentitySelector;

/// The deadline of a request, and the extra processing time that each attempt allows the node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadline {
    at: Instant,
    processing: Duration,
    /// Whether all calls under it have the priority of moderation.
    is_urgent: bool,
}

impl Deadline {
    /// The deadline of an ordinary request that starts now.
    pub fn start() -> Self {
        Self {
            at: Instant::now() + REQUEST_BUDGET,
            processing: Duration::ZERO,
            is_urgent: false,
        }
    }

    /// The deadline of a request for which the core waits for other shards, such as a kick, a mute or a device's registration.
    pub fn fence() -> Self {
        Self {
            at: Instant::now() + FENCE_BUDGET,
            processing: FENCE_PROCESSING,
            is_urgent: false,
        }
    }

    /// For the lookups that precede a sanction, which must not wait behind the flood that it is meant to stop, and for bounded
    /// requests on which many clients depend.
    pub fn urgent(self) -> Self {
        Self {
            is_urgent: true,
            ..self
        }
    }

    /// A new ordinary deadline of the same priority, for a lookup that other requests may join.
    pub fn restart(self) -> Self {
        Self {
            is_urgent: self.is_urgent,
            ..Self::start()
        }
    }

    /// Caps the deadline at `wait` from now.
    pub fn at_most(self, wait: Duration) -> Self {
        Self {
            at: self.at.min(Instant::now() + wait),
            ..self
        }
    }

    /// Extends the deadline by a wait that should not count.
    pub fn extended(self, waited: Duration) -> Self {
        Self {
            at: self.at + waited,
            ..self
        }
    }

    pub fn at(self) -> Instant {
        self.at
    }

    pub fn remaining(self) -> Duration {
        self.at.saturating_duration_since(Instant::now())
    }

    pub fn expired(self) -> bool {
        Instant::now() >= self.at
    }

    /// Waits, but not beyond the deadline.
    pub async fn wait(self, wait: Duration) {
        let _ = timeout_at(self.at, sleep(wait)).await;
    }
}

/// The client of the core nodes.
#[derive(Debug)]
pub(crate) struct Upstream {
    pool: ClusterPool,
    binding: Binding,
    addresses: Addresses,
    map: watch::Sender<Option<Arc<ClusterMap>>>,
    /// Notified when the map may be stale.
    map_stale: Notify,
    leaders: Leaders,
    probes: Probes,
    queues: LaneQueues,
    list_window: OnceLock<Arc<AdaptiveGate>>,
    readiness: Readiness,
    outages: Outages,
    /// The cluster version; 0 until a core node has reported it.
    level: AtomicU16,
    grant_lifetime_s: AtomicU32,
    rotation: AtomicUsize,
    core_ahead_ms: AtomicI64,
    /// The origin of [`Self::next_poll`].
    started: Instant,
    metrics: Metrics,
}

/// Which page of a channel's log is read, and on whose behalf.
#[derive(Debug, Clone)]
pub(crate) struct PageQuery {
    pub anchor: Anchor,
    pub direction: Direction,
    pub limit: u32,
    /// The reader's grant, which the shard checks. `None` if the edge reads on its own behalf, and authorizes any readers itself.
    pub grant: Option<Grant>,
}

impl PageQuery {
    /// Entries after a position, on the edge's own behalf.
    pub fn after(seq: Seq, limit: u32) -> Self {
        Self {
            anchor: Anchor::Seq(seq),
            direction: Direction::After,
            limit,
            grant: None,
        }
    }

    /// The last entry of the log, on the edge's own behalf.
    pub fn newest() -> Self {
        Self {
            anchor: Anchor::Seq(Seq(u64::MAX)),
            direction: Direction::Before,
            limit: 1,
            grant: None,
        }
    }
}

impl Upstream {
    pub fn new(pool: ClusterPool, seeds: Vec<CoreAddress>, metrics: Metrics) -> Self {
        Self {
            pool,
            binding: Binding::default(),
            addresses: Addresses::new(seeds),
            map: watch::Sender::new(None),
            map_stale: Notify::new(),
            leaders: Leaders::default(),
            probes: Probes::default(),
            queues: LaneQueues::default(),
            list_window: OnceLock::new(),
            readiness: Readiness::default(),
            outages: Outages::default(),
            level: AtomicU16::new(0),
            grant_lifetime_s: AtomicU32::new(GRANT_LIFETIME_DEFAULT_S),
            rotation: AtomicUsize::new(0),
            core_ahead_ms: AtomicI64::new(0),
            started: Instant::now(),
            metrics,
        }
    }

    /// Replaces the configured addresses of the core nodes.
    pub fn configure(&self, cores: Vec<CoreAddress>) {
        self.addresses.configure(cores);
    }

    /// The next multiple of `interval` since this edge started. Polls that are due together share their packets and a node's wake-up.
    pub fn next_poll(&self, interval: Duration) -> Instant {
        let now = Instant::now();
        let phase = (now - self.started).as_nanos() % interval.as_nanos().max(1);
        now + interval - Duration::from_nanos_u128(phase)
    }

    /// Executes a request on a shard's leader.
    pub async fn call_shard<T>(
        &self,
        shard: ShardId,
        rpc: &Rpc<T>,
        deadline: Deadline,
    ) -> Result<T, Rejection> {
        Ok(rpc.decode(self.send_to_shard(shard, rpc.request(), deadline).await?)?)
    }

    async fn send_to_shard(
        &self,
        shard: ShardId,
        request: &Request,
        deadline: Deadline,
    ) -> Result<Reply, Rejection> {
        let map = self.await_map(deadline).await?;
        let nodes = self.candidates_in(&map, shard);
        self.call(Some(shard), &nodes, request, deadline).await
    }

    /// Executes a request on the leader of the shard that owns `key`.
    pub async fn call_key<T>(
        &self,
        key: PlacementKey<'_>,
        rpc: &Rpc<T>,
        deadline: Deadline,
    ) -> Result<T, Rejection> {
        Ok(rpc.decode(self.send_to_key(key, rpc.request(), deadline).await?)?)
    }

    async fn send_to_key(
        &self,
        key: PlacementKey<'_>,
        request: &Request,
        deadline: Deadline,
    ) -> Result<Reply, Rejection> {
        let map = self.await_map(deadline).await?;
        let Some(shard) = map.shard_of(key) else {
            return Err(Rejection::unavailable(
                "the cluster has no shard for this request",
            ));
        };
        self.call(Some(shard.id), &shard.voters, request, deadline).await
    }

    /// Executes a request on any core node.
    pub async fn call_any<T>(&self, rpc: &Rpc<T>, deadline: Deadline) -> Result<T, Rejection> {
        self.call_nodes(&self.all_nodes(), rpc, deadline).await
    }

    async fn call_nodes<T>(
        &self,
        nodes: &[NodeId],
        rpc: &Rpc<T>,
        deadline: Deadline,
    ) -> Result<T, Rejection> {
        Ok(rpc.decode(self.call(None, nodes, rpc.request(), deadline).await?)?)
    }

    /// Reads a page of a channel's log from the core, bypassing the history cache.
    pub async fn page(
        &self,
        info: &ChannelInfo,
        query: PageQuery,
        deadline: Deadline,
    ) -> Result<Page, Rejection> {
        let request = rpc!(ChannelRequest::Page {
            anchor: query.anchor,
            direction: query.direction,
            limit: query.limit,
            grant: query.grant,
            fences: false,
        })
        .of(info.shard, info.number);
        self.call_shard(info.shard, &request, deadline).await
    }

    /// Reads the entries `from..to` of a channel's log, to fill the history cache.
    pub async fn read_range(
        &self,
        info: &ChannelInfo,
        epoch: Epoch,
        (from, to): (Seq, Seq),
        deadline: Deadline,
    ) -> Result<EntryRange, Rejection> {
        let request = rpc!(ChannelRequest::Stretch { epoch, from, to }).of(info.shard, info.number);
        self.call_shard(info.shard, &request, deadline).await
    }

    /// The connection to a node, for a lane.
    pub async fn connection(&self, node: NodeId) -> Result<ClusterConnection, String> {
        let (addr, source) = self.address(node).await?;
        let connected = self.pool.connection(PeerId::Core(node), addr).await;
        self.check_bound()?;
        connected.map_err(|error| {
            self.try_other_address(node, Some(addr), source);
            error.to_string()
        })
    }

    /// The round trip to a node, as last measured; `None` until there has been a connection.
    pub fn round_trip(&self, node: NodeId) -> Option<Duration> {
        self.pool.path(PeerId::Core(node))?.round_trip
    }

    async fn call(
        &self,
        shard: Option<ShardId>,
        nodes: &[NodeId],
        request: &Request,
        deadline: Deadline,
    ) -> Result<Reply, Rejection> {
        self.check_callable(shard, nodes, deadline).await?;
        let nodes = self.rotated(nodes);
        let mut hint = shard.and_then(|shard| self.leader(shard));
        let mut last_error = Cow::from("no core node was reached");
        let (mut tries, mut stopped, mut unsupported) = (0, 0, 0);
        // Whether an attempt that has ended may have been executed. An unanswered one is in doubt only until its response.
        let mut in_doubt = false;
        let mut unanswered = PendingAttempts::new();
        while !deadline.expired() {
            let node = hint.take().unwrap_or_else(|| self.next(shard, &nodes, tries));
            tries += 1;
            let attempt = self.attempt(shard, node, request, deadline, &mut unanswered);
            let refusal = match attempt.await {
                Ok(reply) => {
                    self.cache_leader(shard, node);
                    return Ok(reply);
                }
                Err(AttemptError::Refused(refusal)) => refusal,
                Err(AttemptError::Unsupported) => {
                    unsupported += 1;
                    if unsupported >= nodes.len() {
                        return Err(Rejection::unsupported());
                    }
                    continue;
                }
                Err(AttemptError::NoResponse { text, sent }) => {
                    self.metrics.upstream_failures.inc();
                    let is_lost = sent && unanswered.iter().all(|(pending, _)| *pending != node);
                    (last_error, in_doubt) = (text.into(), in_doubt || is_lost);
                    if tries >= nodes.len() {
                        self.refresh_map_and_pause(deadline).await;
                    }
                    // A concurrent call may have found the new leader.
                    hint = shard.and_then(|shard| self.leader(shard));
                    continue;
                }
            };
            match refusal {
                Refusal::NotLeader { leader } => {
                    self.evict_leader(shard, node);
                    self.metrics.redirects.inc();
                    last_error = "the shard has no leader now".into();
                    // Followers keep naming a dead leader until they detect the failure.
                    hint = leader.filter(|leader| *leader != node && !self.is_unresponsive(*leader));
                    if hint.is_none() || tries > nodes.len() {
                        self.refresh_map_and_pause(deadline).await;
                    }
                    // While a shard is moving, its leader may not be among the map's voters, and they may not know it. Use the cached one.
                    hint = hint.or_else(|| self.leader(shard?).filter(|leader| !nodes.contains(leader)));
                }
                Refusal::Code {
                    code: Code::Unavailable,
                    text,
                } => {
                    (last_error, in_doubt) = (text.into(), true);
                    deadline.wait(jittered(ELECTION_BACKOFF)).await;
                }
                Refusal::Code { code, text } if code == Code::StoreFailed => {
                    // This node's store has stopped. The other replicas may continue without it, and commit entries that it had
                    // accepted.
                    self.evict_leader(shard, node);
                    stopped += 1;
                    in_doubt = true;
                    if stopped >= nodes.len() {
                        return Err(Rejection::new(code, text));
                    }
                }
                other => {
                    let is_in_doubt = in_doubt || !unanswered.is_empty();
                    return Err(final_refusal(other, is_in_doubt && !request.spec().is_harmless));
                }
            }
        }
        Err(Rejection::unavailable(last_error))
    }

    /// Fails a call to a shard that has no nodes or is down, before it takes a slot on a lane. Just after the edge has reached the core
    /// again, a shard that is down is still tried.
    async fn check_callable(
        &self,
        shard: Option<ShardId>,
        nodes: &[NodeId],
        deadline: Deadline,
    ) -> Result<(), Rejection> {
        if nodes.is_empty() {
            return Err(Rejection::unavailable(
                "the cluster map lists no nodes for the shard",
            ));
        }
        // Do not fail fast just after the whole core has come back: requests then find the leaders sooner than the polls do.
        if shard.is_some_and(|shard| self.is_down(shard)) && self.is_stable() {
            // This wait slows down callers that retry at once.
            deadline.wait(ELECTION_BACKOFF).await;
            return Err(Rejection::unavailable("the shard has no leader now"));
        }
        Ok(())
    }

    /// The order in which to try `nodes`, rotated with each call to spread the load.
    fn rotated(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let first = self.rotation.fetch_add(1, Ordering::Relaxed);
        let mut order: Vec<NodeId> = nodes.to_vec();
        order.rotate_left(first % nodes.len());
        order
    }

    /// Triggers a refresh of the map, and pauses briefly for an election.
    async fn refresh_map_and_pause(&self, deadline: Deadline) {
        self.map_stale.notify_one();
        deadline.wait(jittered(ELECTION_BACKOFF)).await;
    }
}

/// Converts a refusal that ends the retries. If an earlier attempt may have been executed, a final error would wrongly imply that
/// nothing happened, so it becomes `unavailable`. The client's retry then gets the real error, and the client knows that an earlier
/// attempt is in doubt.
pub(crate) fn final_refusal(refusal: Refusal, may_have_run: bool) -> Rejection {
    match refusal {
        Refusal::Code { text, .. } if may_have_run => Rejection::unavailable(text),
        Refusal::Code { code, text } => Rejection::new(code, text),
        Refusal::Overloaded { text, retry_after_ms } => {
            let code = if may_have_run {
                Code::Unavailable
            } else {
                Code::Overloaded
            };
            Rejection::new(code, text).retry_after_ms(retry_after_ms)
        }
        _ if may_have_run => Rejection::unavailable("an earlier attempt may have been executed"),
        Refusal::RateLimited(limited) => Rejection::rate_limited(*limited),
        Refusal::NoAccess => Rejection::no_access(),
        _ => Rejection::stale(),
    }
}

/// Between half and all of `wait`, at random, so that callers do not retry in lockstep.
pub(crate) fn jittered(wait: Duration) -> Duration {
    wait.mul_f64(rand::rng().random_range(0.5..=1.0))
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::{AppendChange, Change, NodeRequest, Requester, ShardRequest};
    use throng_protocol::ids::{AppId, ChannelNumber, ClientMessageId, GroupId, Position};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn polls_that_start_at_different_times_fall_due_together() {
        let (upstream, ms) = (test_upstream(), Duration::from_millis);
        let due = upstream.next_poll(ms(1_000));
        tokio::time::advance(ms(700)).await;
        assert_eq!(upstream.next_poll(ms(500)), due);
        tokio::time::sleep_until(due).await;
        assert_eq!(upstream.next_poll(ms(500)), due + ms(500));
    }

    #[test]
    fn a_refusal_is_not_final_if_an_earlier_attempt_may_have_succeeded() {
        let request = ShardRequest::Change(AppendChange {
            channel: ChannelNumber(1),
            by: Requester::App {
                app: AppId::new("app").unwrap(),
                group: GroupId::new("group").unwrap(),
            },
            client_message_id: ClientMessageId(1),
            first_attempt_ms: 0,
            target: Position::default(),
            change: Change::Recall.into(),
            lock: None,
            note: Default::default(),
            notify: false,
        })
        .to(ShardId(101));
        assert!(!request.spec().is_harmless && Request::Node(NodeRequest::Clock).spec().is_harmless);
        let forbidden = || Refusal::Code {
            code: Code::Forbidden,
            text: "so it is".to_owned(),
        };
        assert_eq!(final_refusal(forbidden(), true).code, Code::Unavailable);
        assert_eq!(final_refusal(forbidden(), false).code, Code::Forbidden);
    }
}
