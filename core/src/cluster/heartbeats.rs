//! Coalesced heartbeats: one exchange between two nodes covers all their shards.
//!
//! Followers must detect within a fraction of a second that their leader is gone, and a node fails with all the shards it leads.
//! So in one request and its response, two nodes report to each other which shards they lead with a quorum. Raft's own
//! heartbeats prove that the group is alive and has no other leader, and renew the lease that writes need. They are sent about
//! every second node heartbeat, for all shards at once, so that two fit into a lease.
//!
//! Node heartbeats can make a leader [resign](failure_detector), but openraft alone elects the next one.

mod schedule;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster;
use throng_protocol::encoding::Since;
use throng_protocol::ids::{NodeId, ShardId};
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, timeout};

use self::schedule::Schedule;
use crate::cluster::Cluster;
use crate::cluster::health::{self, Report};
use crate::cluster::rate_limits::Debits;
use crate::cluster::stale::{self, StoreCheck};
use crate::cluster::{failure_detector, recovery, sharing};
use crate::limits::{DEBITS_MISSED_HEARTBEATS, HEARTBEATS_PENDING_MAX};
use crate::raft::NODE_HEARTBEAT_LANE;

/// A node heartbeat; both the request and the response.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Heartbeat {
    /// The shards that the sender leads with a quorum, each with its term.
    leads: Vec<(ShardId, u64)>,
    #[serde(with = "Since::<3>")]
    stores: StoreCheck,
    /// The charges to rate limits that the sender has admitted since its last heartbeat to the receiver.
    #[serde(with = "Since::<3>")]
    debits: Debits,
    #[serde(with = "Since::<4>")]
    health: Option<Report>,
    /// The tick of the last shard recovery that the sender knows, or 0; `None` while it has no map.
    #[serde(with = "Since::<4>")]
    last_recovery: Option<u32>,
    #[serde(with = "Since::<4>")]
    sharing: sharing::Report,
    /// For each shard of `leads`, the index through which no member needs the log any more.
    #[serde(with = "Since::<5>")]
    replicated: Vec<u64>,
}

/// The node heartbeats that this node has received.
#[derive(Debug, Default)]
pub(crate) struct Heartbeats {
    /// When each peer last initiated an exchange.
    last_request: Mutex<BTreeMap<NodeId, Instant>>,
    /// The latest claim to lead each shard. From these claims, a node learns the leaders of the shards that it does not hold.
    claims: Mutex<BTreeMap<ShardId, Claim>>,
    /// Heartbeats received, as requests or responses.
    received: AtomicU64,
    /// Notified after each round of Raft heartbeats.
    round: Notify,
    /// Notified by each request of the member with the lowest id.
    reference: Notify,
}

/// A node's statement that it leads a shard with a quorum.
#[derive(Debug)]
struct Claim {
    node: NodeId,
    term: u64,
    at: Instant,
}

impl Heartbeats {
    /// The peer that has claimed a shard within the given time.
    pub fn claimed_leader(&self, shard: ShardId, max_age: Duration) -> Option<NodeId> {
        let claims = self.claims.lock();
        claims
            .get(&shard)
            .filter(|claim| claim.at.elapsed() <= max_age)
            .map(|claim| claim.node)
    }

    fn record_claims(&self, node: NodeId, leads: &[(ShardId, u64)], expiry: Duration) {
        let at = Instant::now();
        let mut claims = self.claims.lock();
        for &(shard, term) in leads {
            if claims
                .get(&shard)
                .is_none_or(|existing| existing.term <= term || at - existing.at > expiry)
            {
                claims.insert(shard, Claim { node, term, at });
            }
        }
    }

    fn record_request(&self, other: NodeId) {
        self.last_request.lock().insert(other, Instant::now());
    }

    /// The number of node heartbeats received.
    pub fn received(&self) -> u64 {
        self.received.load(Ordering::Relaxed)
    }

    /// Waits for the next round of Raft heartbeats, or returns at once if one was missed. Supports only one waiter.
    pub async fn next_round(&self) {
        self.round.notified().await;
    }

    /// Whether this node initiates the exchange. The lower id does, and the response is the peer's heartbeat; the higher id takes
    /// over after one and a half intervals without a request.
    fn should_initiate(&self, local_id: NodeId, other: NodeId, period: Duration) -> bool {
        let silence = self.last_request.lock().get(&other).map(Instant::elapsed);
        local_id < other || silence.is_none_or(|silence| silence > period * 3 / 2)
    }
}

/// Once per heartbeat interval, until dropped: exchanges node heartbeats, and sends the Raft heartbeats that are due. `on_round` is
/// called before each round of Raft heartbeats, with the shards that this node leads. A distant peer's response may take longer than one
/// interval.
pub(crate) async fn run(cluster: Arc<Cluster>, mut on_round: impl FnMut(&Cluster, BTreeSet<ShardId>)) {
    let timing = cluster.shards.context().timing;
    let period = timing.heartbeat;
    let mut schedule = Schedule::new(period);
    let new_slots = || Arc::new(Semaphore::new(HEARTBEATS_PENDING_MAX));
    let mut slots: BTreeMap<NodeId, Arc<Semaphore>> = BTreeMap::new();
    let mut in_flight = FuturesUnordered::new();
    let mut round = 0_u32;
    loop {
        tokio::select! {
            () = schedule.tick(&cluster.heartbeats.reference) => {}
            Some(()) = in_flight.next() => continue,
        }
        stale::on_tick(&cluster);
        failure_detector::on_tick(&cluster);
        health::on_tick(&cluster);
        recovery::hold_replicas(&cluster);
        distribute_debits(&cluster);
        let due = round.is_multiple_of(timing.heartbeat_ratio());
        // A held leader serves nothing, so it lets its followers elect another.
        let led: Vec<_> = cluster
            .replicas()
            .filter(|replica| due && replica.handle().leadership().leads && !replica.is_held())
            .collect();
        if due {
            cluster
                .replicas()
                .for_each(|replica| replica.handle().sample_progress());
            let leads = led.iter().map(|replica| replica.shard()).collect();
            on_round(&cluster, leads);
            sharing::resize_queues(&cluster, &led);
        }
        let heartbeats = join_all(
            led.into_iter()
                .map(|replica| async move { replica.handle().heartbeat().await }),
        );
        // Not awaited here, so that a Raft group with a full queue cannot stall this loop.
        in_flight.push(timeout(period, heartbeats).map(drop).boxed());
        let others = cluster.other_nodes();
        slots.retain(|node, _| others.contains(node));
        for other in others {
            let peer_slots = slots.entry(other).or_insert_with(new_slots);
            if cluster.heartbeats.should_initiate(cluster.id(), other, period)
                && let Ok(permit) = Arc::clone(peer_slots).try_acquire_owned()
            {
                let exchanged = exchange(&cluster, other, timing.election_max);
                in_flight.push(exchanged.map(move |_| drop(permit)).boxed());
            }
        }
        if due {
            cluster.heartbeats.round.notify_one();
        }
        round = round.wrapping_add(1);
    }
}

/// Sends this node's heartbeat to a peer, and handles the response. Returns its health report, or `None` without a response.
pub(super) async fn exchange(
    cluster: &Cluster,
    other: NodeId,
    time_limit: Duration,
) -> Option<Option<Report>> {
    // A failure needs no handling: the missing heartbeat is the signal.
    let client = timeout(time_limit, cluster.peers.rpc(other, NODE_HEARTBEAT_LANE)).await;
    let client = client.ok()?.ok()?;
    let version = client.version();
    let heartbeat = cluster::encode_at(&local_heartbeat(cluster, other), version);
    let call = client.call(heartbeat, time_limit).map(Result::ok);
    let reply = cluster.peers.with_probe(other, call).await?;
    receive(cluster, other, version, &reply)
}

/// Handles a peer's heartbeat on a connection of wire `version`, and returns this node's.
pub(crate) fn respond(cluster: &Cluster, from: NodeId, version: u16, request: &Bytes) -> Bytes {
    let members = cluster.peers.members();
    if members.first() == Some(&from) {
        cluster.heartbeats.reference.notify_one();
    }
    if members.contains(&from) {
        cluster.heartbeats.record_request(from);
        receive(cluster, from, version, request);
    } else if let Ok(heartbeat) = cluster::decode_at::<Heartbeat>(request, version) {
        stale::receive(cluster, from, version, heartbeat.stores);
    }
    cluster::encode_at(&local_heartbeat(cluster, from), version)
}

fn local_heartbeat(cluster: &Cluster, to: NodeId) -> Heartbeat {
    // A node that was removed while it was down notices it by the absence of leaders.
    let is_member = cluster.peers.members().contains(&to);
    let led = cluster.replicas().filter_map(|replica| {
        let leadership = replica.handle().leadership();
        // Claim a shard only with a quorum: followers cannot detect its loss themselves.
        let leads = is_member && !replica.is_held() && leadership.leads && replica.handle().has_leader();
        leads.then(|| {
            (
                (replica.shard(), leadership.term),
                replica.handle().replicated_index(),
            )
        })
    });
    let (leads, replicated) = led.unzip();
    distribute_debits(cluster);
    Heartbeat {
        leads,
        stores: stale::check_for(cluster, to),
        debits: cluster.rate_limits.debits.take(to),
        health: Some(health::report(cluster)),
        last_recovery: cluster.metadata.current().map(|state| state.last_recovery()),
        sharing: sharing::report(cluster),
        replicated,
    }
}

fn distribute_debits(cluster: &Cluster) {
    cluster.rate_limits.debits.distribute(|| {
        let silence = cluster.shards.context().timing.heartbeat * DEBITS_MISSED_HEARTBEATS;
        let mut peers = cluster.other_nodes();
        peers.retain(|peer| cluster.peers.is_alive(*peer, silence));
        peers
    });
}

fn receive(cluster: &Cluster, from: NodeId, version: u16, heartbeat: &Bytes) -> Option<Option<Report>> {
    cluster.peers.record_heartbeat(from);
    let Ok(heartbeat) = cluster::decode_at::<Heartbeat>(heartbeat, version) else {
        tracing::warn!(%from, "malformed node heartbeat");
        return None;
    };
    cluster.heartbeats.received.fetch_add(1, Ordering::Relaxed);
    // No shard is recovered while a node of an older release takes part.
    let older = (!cluster::max_level_for_wire(version).recovers_shards()).then_some(0);
    recovery::on_heartbeat(cluster, from, heartbeat.last_recovery.or(older));
    stale::receive(cluster, from, version, heartbeat.stores);
    cluster
        .heartbeats
        .record_claims(from, &heartbeat.leads, cluster.peer_timeout);
    for ((shard, _), index) in heartbeat.leads.iter().zip(heartbeat.replicated) {
        if let Some(replica) = cluster.shards.get(*shard) {
            replica.handle().on_replicated(index);
        }
    }
    let leads: BTreeMap<ShardId, u64> = heartbeat.leads.into_iter().collect();
    for replica in cluster.replicas() {
        match leads.get(&replica.shard()) {
            Some(term) => replica.handle().on_node_heartbeat(from, *term),
            None => replica.handle().on_leadership_unclaimed(from),
        }
    }
    cluster.rate_limits.receive(heartbeat.debits);
    cluster.sharing.record(from, heartbeat.sharing);
    cluster.health.record(from, heartbeat.health.clone());
    Some(heartbeat.health)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PERIOD: Duration = Duration::from_millis(150);

    #[test]
    fn a_heartbeat_has_its_released_bytes() {
        let heartbeat = Heartbeat {
            leads: vec![(ShardId(101), 3)],
            stores: StoreCheck::default(),
            debits: Debits::new(),
            health: Some(Report::default()),
            last_recovery: Some(7),
            sharing: sharing::Report::default(),
            replicated: vec![9],
        };
        assert_eq!(cluster::encode_at(&heartbeat, 10), [1, 101, 3].as_slice());
    }

    #[tokio::test(start_paused = true)]
    async fn the_lower_id_initiates_and_the_higher_one_only_after_a_silence() {
        let heartbeats = Heartbeats::default();
        let low = NodeId(1);
        let high = NodeId(2);
        assert!(heartbeats.should_initiate(low, high, PERIOD));
        assert!(
            heartbeats.should_initiate(high, low, PERIOD),
            "no request has arrived yet"
        );
        heartbeats.record_request(low);
        heartbeats.record_request(high);
        assert!(heartbeats.should_initiate(low, high, PERIOD));
        assert!(!heartbeats.should_initiate(high, low, PERIOD));
        tokio::time::advance(PERIOD * 3 / 2).await;
        assert!(!heartbeats.should_initiate(high, low, PERIOD));
        tokio::time::advance(Duration::from_millis(1)).await;
        assert!(heartbeats.should_initiate(high, low, PERIOD));
    }
}
