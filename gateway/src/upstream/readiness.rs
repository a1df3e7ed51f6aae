//! Readiness of an edge: which shards have a reachable leader.
//!
//! The edge is not ready without the meta shard. If other shards or whole planes are unreachable, it serves the
//! rest: other edges most likely lack the same shards, and only this one has its clients' grants.
//!
//! Core nodes are polled twice a second, since an idle edge sends no other requests. A response stays valid
//! for [`LEADER_REPORT_TTL`], which is longer than an election or an intercontinental round trip.
//!
//! Silence from all nodes cannot be caused by an election, so it counts sooner: after [`CORE_SILENCE_TIMEOUT`] plus
//! two round trips. Any packet is a sign of life, even a bare acknowledgement, which after a partition
//! arrives a round trip or two before the responses that wait for retransmissions. During silence the nodes
//! are polled more often, because QUIC's own retransmissions back off.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use throng_protocol::cluster::{Answer, MetaRequest, NodeRequest, PeerId, Reply, Request};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{ClusterMap, META_SHARD, Plane};
use throng_transport::PathStats;
use tokio::sync::watch;
use tokio::time::{Duration, Instant, sleep_until};

use super::{AttemptError, Upstream};
use crate::limits::{
    CORE_SILENCE_TIMEOUT, ELECTION_GRACE, LEADER_POLL_INTERVAL, LEADER_POLL_INTERVAL_FAST,
    LEADER_POLL_TIMEOUT, LEADER_REPORT_TTL,
};

/// The maximum number of nodes or shards that a message lists by name; it gives only a count of the rest.
const NAMED_MAX: usize = 20;

/// Planes for which a starting edge waits, since their leaders may be about to report.
const AWAITED: [Plane; 2] = [Plane::Management, Plane::Message];

/// The reports of the core nodes, and the readiness derived from them.
#[derive(Debug, Default)]
pub(super) struct Readiness {
    reports: Mutex<NodeReports>,
    ready: watch::Sender<bool>,
    /// The value behind [`Upstream::cut_off`].
    cut_off: watch::Sender<bool>,
}

/// A node's last sign of life.
#[derive(Debug, Clone, Copy)]
struct LastSeen {
    at: Instant,
    /// The bytes received from it by then.
    bytes: u64,
    round_trip: Duration,
}

#[derive(Debug, Default)]
struct NodeReports {
    /// When each node answered last.
    nodes: BTreeMap<NodeId, Instant>,
    last_seen: BTreeMap<NodeId, LastSeen>,
    /// When a node last reported leading each shard.
    led: BTreeMap<ShardId, Instant>,
    /// When a node last answered without reporting its shards, as nodes of an older release do.
    unreported: Option<Instant>,
    /// Whether all nodes were silent at the last check.
    silent: bool,
    /// When that silence ended.
    back: Option<Instant>,
    /// Since when the edge has had a map and the meta shard's leader, without interruption.
    connected: Option<Instant>,
    /// Whether the start is over: all shards have had leaders, or enough time to report them.
    started: bool,
}

/// The parts of the core that an edge cannot reach.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Unreachable {
    /// Whether the edge can still serve clients, though not every request.
    pub serves: bool,
    /// The number of shards without a reachable leader; 0 if there is no map or no node answers.
    pub shards: usize,
    /// A description, with the remedy if there is one.
    pub text: String,
}

impl Unreachable {
    fn of_all(text: String) -> Self {
        Self {
            serves: false,
            shards: 0,
            text,
        }
    }
}

/// How much of the service is available.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Service {
    Whole,
    Part,
    None,
}

impl NodeReports {
    fn take(&mut self, node: NodeId, answer: &Answer, now: Instant) {
        self.nodes.insert(node, now);
        match answer {
            Ok(Reply::Leads(shards)) => self.led.extend(shards.iter().map(|shard| (*shard, now))),
            _ => self.unreported = Some(now),
        }
        // Without path statistics, replies are the only signs of life.
        self.last_seen(node, now).at = now;
    }

    /// Samples a node's path statistics. Any change in the bytes received is a sign of life.
    fn sample(&mut self, node: NodeId, path: PathStats, now: Instant) {
        let last_seen = self.last_seen(node, now);
        if last_seen.bytes != path.bytes_received {
            *last_seen = LastSeen {
                at: now,
                bytes: path.bytes_received,
                round_trip: path.round_trip.unwrap_or_default(),
            };
        }
    }

    fn last_seen(&mut self, node: NodeId, now: Instant) -> &mut LastSeen {
        self.last_seen.entry(node).or_insert(LastSeen {
            at: now,
            bytes: 0,
            round_trip: Duration::ZERO,
        })
    }

    /// Whether all `nodes` have been silent for longer than `wait` plus two round trips.
    fn all_silent(&self, nodes: &[NodeId], wait: Duration, now: Instant) -> bool {
        let is_silent = |node: &NodeId| {
            let last_seen = self.last_seen.get(node);
            last_seen
                .is_none_or(|last_seen| now.duration_since(last_seen.at) > wait + last_seen.round_trip * 2)
        };
        nodes.iter().all(is_silent)
    }

    /// Whether the core has just recovered from silence. Reports of leaders are then imminent, and client requests can wait for them.
    fn is_returning(&mut self, nodes: &[NodeId], now: Instant) -> bool {
        let silent = self.all_silent(nodes, CORE_SILENCE_TIMEOUT, now);
        if std::mem::replace(&mut self.silent, silent) != silent {
            self.back = (!silent).then_some(now);
        }
        self.back(now).is_some()
    }

    /// When the silence ended, if that was within [`LEADER_REPORT_TTL`].
    fn back(&self, now: Instant) -> Option<Instant> {
        self.back
            .filter(|back| now.duration_since(*back) <= LEADER_REPORT_TTL)
    }

    /// Whether the edge has lost the core: it cannot serve, and either all nodes are silent or it could not serve [`ELECTION_GRACE`] ago.
    fn is_lost(&self, map: Option<&ClusterMap>, seeds: &[NodeId], now: Instant) -> bool {
        let serves = |at| self.lack(map, seeds, at).is_none_or(|lack| lack.serves);
        let nodes: Vec<NodeId> = self.last_seen.keys().copied().collect();
        let earlier = now.checked_sub(ELECTION_GRACE).unwrap_or(now);
        !serves(now) && (self.all_silent(&nodes, CORE_SILENCE_TIMEOUT, now) || !serves(earlier))
    }

    /// The shards that no node has recently reported leading.
    fn leaderless(&self, map: &ClusterMap, now: Instant) -> Vec<ShardId> {
        let fresh = |at: Option<&Instant>| at.is_some_and(|at| now.duration_since(*at) <= LEADER_REPORT_TTL);
        if fresh(self.unreported.as_ref()) {
            return Vec::new();
        }
        let shards = map.shards.iter().map(|shard| shard.id);
        shards.filter(|shard| !fresh(self.led.get(shard))).collect()
    }

    /// Updates `connected` and `started`, and returns the leaderless shards.
    fn observe(&mut self, map: &ClusterMap, now: Instant) -> Vec<ShardId> {
        let leaderless = self.leaderless(map, now);
        self.connected = (!leaderless.contains(&META_SHARD)).then(|| self.connected.unwrap_or(now));
        self.started |= leaderless.is_empty() || self.is_steady(now);
        leaderless
    }

    fn is_steady(&self, now: Instant) -> bool {
        self.connected
            .is_some_and(|since| now.duration_since(since) > LEADER_REPORT_TTL)
    }

    /// The unreachable parts of the core; `None` if there are none.
    fn lack(&self, map: Option<&ClusterMap>, seeds: &[NodeId], now: Instant) -> Option<Unreachable> {
        let fresh = |at: Option<&Instant>| at.is_some_and(|at| now.duration_since(*at) <= LEADER_REPORT_TTL);
        let nodes = match map {
            Some(map) => map.nodes.iter().map(|node| node.id).collect(),
            None => seeds.to_vec(),
        };
        let silent: Vec<NodeId> = nodes
            .iter()
            .copied()
            .filter(|node| !fresh(self.nodes.get(node)))
            .collect();
        if silent.len() == nodes.len() || self.all_silent(&nodes, CORE_SILENCE_TIMEOUT, now) {
            return Some(Unreachable::of_all(format!(
                "no core node answers this edge ({}): check that they run, and the network between them and this edge",
                list(&nodes)
            )));
        }
        let Some(map) = map else {
            return Some(Unreachable::of_all(
                "no core node has sent the cluster map yet".to_owned(),
            ));
        };
        let unled = self.leaderless(map, now);
        if unled.is_empty() {
            return None;
        }
        let which = format!(
            "{} of {} shards have no leader that this edge reaches",
            unled.len(),
            map.shards.len()
        );
        let lost = |plane: &Plane| {
            let mut shards = map.shards.iter().filter(|shard| shard.plane == *plane).peekable();
            shards.peek().is_some() && shards.all(|shard| unled.contains(&shard.id))
        };
        let text = match silent.is_empty() {
            true => format!("{which} ({}): see the logs of the core nodes", list(&unled)),
            false => format!(
                "{which}; core nodes that do not answer: {}. Start them, or fix the network to them",
                list(&silent)
            ),
        };
        Some(Unreachable {
            serves: !lost(&Plane::Meta) && (self.started || !AWAITED.iter().any(lost)),
            shards: unled.len(),
            text,
        })
    }
}

fn list<T: std::fmt::Display>(items: &[T]) -> String {
    let named: Vec<String> = items.iter().take(NAMED_MAX).map(ToString::to_string).collect();
    match items.len().saturating_sub(NAMED_MAX) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

impl Upstream {
    /// Why the edge can serve no clients, with the remedy if there is one; `None` if it can.
    pub fn missing(&self) -> Option<String> {
        self.lack().filter(|lack| !lack.serves).map(|lack| lack.text)
    }

    /// The unreachable parts of the core, even if the edge still serves; `None` if there are none.
    pub fn lack(&self) -> Option<Unreachable> {
        let map = self.current_map();
        let seeds = self.places.configured();
        let reports = self.reach.reports.lock();
        reports.lack(map.as_deref(), &seeds, Instant::now())
    }

    fn is_lost(&self) -> bool {
        let (map, seeds) = (self.current_map(), self.places.configured());
        let reports = self.reach.reports.lock();
        reports.is_lost(map.as_deref(), &seeds, Instant::now())
    }

    /// Waits until all shards have reachable leaders, or the edge serves without some of them after its startup period.
    pub async fn reached(&self) {
        let mut ready = self.reach.ready.subscribe();
        // Fails only if the upstream is gone, which `self` rules out.
        let _ = ready.wait_for(|ready| *ready).await;
    }

    /// Set while the edge has lost the core: all nodes are silent, or it has been unable to serve for [`ELECTION_GRACE`]. Never set
    /// during the startup period, or just after the core has recovered from silence.
    pub fn cut_off(&self) -> watch::Receiver<bool> {
        self.reach.cut_off.subscribe()
    }

    /// Polls the core nodes for the shards that they lead and updates the readiness, until dropped.
    pub async fn poll_readiness(&self) {
        let mut asked = FuturesUnordered::new();
        let mut waited_for = BTreeSet::new();
        let began = Instant::now();
        let (mut logged, mut ask_at) = (None, began);
        loop {
            let (nodes, now) = (self.all_nodes(), Instant::now());
            let overdue = self.sample(&nodes);
            if now >= ask_at || overdue || !*self.reach.ready.borrow() {
                ask_at = self.next_poll(LEADER_POLL_INTERVAL);
                for node in nodes {
                    // An overdue reply may be lost, so poll again. Polls time out, which bounds the number in flight.
                    if waited_for.insert(node) || overdue {
                        asked.push(async move { (node, self.leads_of(node).await) });
                    }
                }
            }
            let pause = sleep_until(self.next_poll(LEADER_POLL_INTERVAL_FAST));
            tokio::pin!(pause);
            loop {
                tokio::select! {
                    () = &mut pause => break,
                    Some((node, answer)) = asked.next() => {
                        waited_for.remove(&node);
                        if let Some(answer) = answer {
                            self.reach.reports.lock().take(node, &answer, Instant::now());
                            // Sample now, so that the reply's bytes do not count as a later sign of life.
                            self.sample(&[node]);
                        }
                    }
                }
                self.update_readiness(began, &mut logged);
            }
            self.update_readiness(began, &mut logged);
        }
    }

    /// Samples the path statistics of `nodes`. Returns whether replies are overdue: there were signs of life, but now all are silent.
    fn sample(&self, nodes: &[NodeId]) -> bool {
        let now = Instant::now();
        let mut reports = self.reach.reports.lock();
        for node in nodes {
            if let Some(path) = self.pool.path(PeerId::Core(*node)) {
                reports.sample(*node, path, now);
            }
        }
        !reports.last_seen.is_empty() && reports.all_silent(nodes, LEADER_POLL_INTERVAL, now)
    }

    /// Recomputes the readiness, notifies its watchers, and logs a change.
    fn update_readiness(&self, began: Instant, logged: &mut Option<Service>) {
        self.update_outages();
        let lack = self.lack();
        let service = match &lack {
            None => Service::Whole,
            Some(lack) if lack.serves => Service::Part,
            Some(_) => Service::None,
        };
        // An edge that is starting has no reports yet.
        let starting = logged.is_none() && began.elapsed() < LEADER_REPORT_TTL;
        let ready = match service {
            Service::Whole => true,
            Service::Part => !starting,
            Service::None => false,
        };
        let returning = self
            .reach
            .reports
            .lock()
            .is_returning(&self.all_nodes(), Instant::now());
        let cut_off = !starting && !returning && self.is_lost();
        for (sender, now) in [(&self.reach.ready, ready), (&self.reach.cut_off, cut_off)] {
            sender.send_if_modified(|known| std::mem::replace(known, now) != now);
        }
        if *logged == Some(service) || (!ready && starting) {
            return;
        }
        *logged = Some(service);
        match lack {
            None => tracing::info!("ready: every shard has a leader that this edge reaches"),
            Some(Unreachable {
                serves: true, text, ..
            }) => tracing::warn!("ready, but degraded: {text}"),
            Some(Unreachable { text, .. }) => tracing::warn!("not ready: {text}"),
        }
    }

    fn update_outages(&self) {
        let Some(map) = self.current_map() else { return };
        let now = Instant::now();
        let mut reports = self.reach.reports.lock();
        let mut leaderless = reports.observe(&map, now);
        if !reports.started {
            return;
        }
        drop(reports);
        // Replies to requests count too: a poll may be waiting for a retransmission.
        let replies = |shard| {
            self.leader(shard)
                .is_some_and(|node| self.led_by(shard, node, LEADER_REPORT_TTL))
        };
        leaderless.retain(|shard| !replies(*shard));
        self.outages.update(&leaderless, now);
    }

    /// Whether the edge has reached the core for long enough to have reports from all leaders.
    pub(super) fn is_steady(&self) -> bool {
        self.reach.reports.lock().is_steady(Instant::now())
    }

    /// When the core recovered from total silence, if that was within [`LEADER_REPORT_TTL`].
    pub(super) fn back(&self) -> Option<Instant> {
        self.reach.reports.lock().back(Instant::now())
    }

    /// Whether a node has answered lately.
    pub(super) fn is_reached(&self, node: NodeId) -> bool {
        let reports = self.reach.reports.lock();
        reports
            .nodes
            .get(&node)
            .is_some_and(|at| at.elapsed() <= LEADER_REPORT_TTL)
    }

    /// The core nodes of the map, or those of the configuration while there is none.
    pub(super) fn all_nodes(&self) -> Vec<NodeId> {
        match self.current_map() {
            Some(map) => map.nodes.iter().map(|node| node.id).collect(),
            None => self.places.configured(),
        }
    }

    pub(super) async fn leads_of(&self, node: NodeId) -> Option<Answer> {
        let until = Instant::now() + LEADER_POLL_TIMEOUT;
        let asked = match self.ask(node, &Request::Node(NodeRequest::Leads), until).await {
            // An older node cannot report its shards, but can show that it is alive.
            Err(AttemptError::Older) => self.ask(node, &Request::Meta(MetaRequest::Map), until).await,
            asked => asked,
        };
        match asked {
            Ok(reply) => {
                if let Reply::Leads(shards) = &reply {
                    self.leads_these(node, shards);
                    // Record the report here, because a probe sees the recovery of an unresponsive node before the regular poll does.
                    let led = shards.iter().map(|shard| (*shard, Instant::now()));
                    self.reach.reports.lock().led.extend(led);
                }
                Some(Ok(reply))
            }
            Err(AttemptError::Refused(refusal)) => Some(Err(refusal)),
            Err(AttemptError::Silent { .. } | AttemptError::Older) => None,
        }
    }
}

#[cfg(test)]
impl Upstream {
    /// Simulates that the core has just recovered from total silence.
    pub(super) fn come_back(&self) {
        self.reach.reports.lock().back = Some(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;
    use std::sync::Arc;

    use throng_protocol::cluster::Refusal;
    use throng_protocol::ids::EdgeId;
    use throng_protocol::placement::NodeInfo;
    use throng_transport::dev_ca::DevCa;
    use throng_transport::{ClusterEndpoint, ClusterPool, ClusterTls};
    use tokio::time::{Duration, timeout};

    use super::*;
    use crate::config::CoreAddress;
    use crate::metrics::Metrics;
    use crate::upstream::addresses::Source;

    fn map() -> ClusterMap {
        let node = |id| NodeInfo {
            id: NodeId(id),
            address: String::new(),
        };
        ClusterMap::initial((1..=3).map(node).collect(), (1, 2, 0), 3)
    }

    /// A node's report, with the shards given as indexes into the map.
    fn leads(map: &ClusterMap, places: &[usize]) -> Answer {
        let shards = places.iter().map(|place| map.shards[*place].id);
        Ok(Reply::Leads(shards.collect()))
    }

    #[test]
    fn an_edge_serves_while_it_reaches_the_leader_of_every_shard() {
        let (map, start) = (map(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        let limit = u64::try_from(LEADER_REPORT_TTL.as_millis()).unwrap();
        let seeds = [1, 2, 3].map(NodeId);
        let mut reports = NodeReports::default();
        let text = |lack: Option<Unreachable>| lack.unwrap().text;
        let none = text(reports.lack(None, &seeds, at(0)));
        assert!(
            none.starts_with("no core node answers this edge (1, 2, 3)"),
            "{none}"
        );
        for (node, places) in [(1, &[0, 3][..]), (2, &[1]), (3, &[2])] {
            reports.take(NodeId(node), &leads(&map, places), at(0));
        }
        let mapless = text(reports.lack(None, &seeds, at(0)));
        assert!(mapless.contains("map"), "{mapless}");
        // Packets still arrive from node 1, but no new report of the shards that it leads.
        let signs = |bytes_received| PathStats {
            bytes_received,
            ..PathStats::default()
        };
        reports.sample(NodeId(1), signs(1), at(limit));
        assert_eq!(reports.lack(Some(&map), &seeds, at(limit)), None, "an election");
        // Node 2 is gone, and the others have not taken over its shard.
        for (node, places) in [(1, &[0, 3][..]), (3, &[2])] {
            reports.take(NodeId(node), &leads(&map, places), at(limit));
        }
        let gone = text(reports.lack(Some(&map), &seeds, at(limit + 1)));
        assert!(
            gone.starts_with("1 of 4 shards have no leader") && gone.contains("answer: 2."),
            "{gone}"
        );
        reports.take(NodeId(3), &leads(&map, &[1, 2]), at(limit + 2));
        assert_eq!(
            reports.lack(Some(&map), &seeds, at(limit + 3)),
            None,
            "another leads"
        );
        // All nodes answer, but none leads a shard.
        for node in 1..=3 {
            reports.take(NodeId(node), &leads(&map, &[]), at(limit * 3));
        }
        let unled = text(reports.lack(Some(&map), &seeds, at(limit * 3)));
        assert!(
            unled.starts_with("4 of 4 shards") && unled.contains("logs"),
            "{unled}"
        );
    }

    #[test]
    fn the_core_is_lost_after_two_seconds_and_two_round_trips_of_total_silence() {
        let (map, start) = (map(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        let mut reports = NodeReports::default();
        let far = |bytes_received| PathStats {
            round_trip: Some(Duration::from_millis(250)),
            bytes_received,
            ..PathStats::default()
        };
        for node in 1..=3 {
            reports.take(NodeId(node), &leads(&map, &[0, 1, 2, 3]), at(0));
            reports.sample(NodeId(node), far(100), at(0));
        }
        assert_eq!(reports.lack(Some(&map), &[], at(2_500)), None);
        let lost = reports.lack(Some(&map), &[], at(2_501)).unwrap();
        assert!(!lost.serves && lost.text.starts_with("no core node answers this edge (1, 2, 3)"));
        // One node acknowledges packets, but has not replied yet.
        reports.sample(NodeId(1), far(100), at(2_600));
        assert!(reports.lack(Some(&map), &[], at(2_600)).is_some(), "nothing new");
        reports.sample(NodeId(2), far(130), at(2_600));
        assert_eq!(reports.lack(Some(&map), &[], at(2_600)), None);
    }

    #[test]
    fn clients_are_not_redirected_during_a_slow_election() {
        let (map, start) = (map(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        let mut reports = NodeReports::default();
        for node in 1..=3 {
            reports.take(NodeId(node), &leads(&map, &[0, 1, 2, 3]), at(0));
        }
        let mut after = |ms| {
            for node in 1..=3 {
                reports.take(NodeId(node), &leads(&map, &[]), at(ms));
            }
            let serves = reports
                .lack(Some(&map), &[], at(ms))
                .is_none_or(|lack| lack.serves);
            (serves, reports.is_lost(Some(&map), &[], at(ms)))
        };
        assert_eq!(after(2_900), (true, false));
        // After a slow election (2,900 ms), the next poll (500) and an intercontinental reply (300), the core does not yet count as lost.
        assert_eq!(after(2_900 + 500 + 300), (false, false));
        assert_eq!(after(4_600), (false, true));
    }

    #[test]
    fn a_starting_edge_waits_for_management_and_messages() {
        // The map has the meta shard, one management shard and two message shards.
        let (map, now) = (map(), Instant::now());
        let lack = |places: &[usize]| {
            let mut reports = NodeReports::default();
            reports.take(NodeId(1), &leads(&map, places), now);
            reports
                .lack(Some(&map), &[], now)
                .map(|lack| (lack.serves, lack.shards))
        };
        assert_eq!(lack(&[0, 1, 2, 3]), None);
        assert_eq!(lack(&[0, 1, 2]), Some((true, 1)));
        assert_eq!(lack(&[0, 1]), Some((false, 2)), "no channel");
        assert_eq!(lack(&[0, 2, 3]), Some((false, 1)), "no group");
        assert_eq!(lack(&[1, 2, 3]), Some((false, 1)), "no app");
    }

    #[test]
    fn after_its_start_an_edge_needs_only_the_meta_shard() {
        let (map, start) = (map(), Instant::now());
        let mut reports = NodeReports::default();
        let mut after = |seconds, places: &[usize]| {
            let now = start + Duration::from_secs(seconds);
            reports.take(NodeId(1), &leads(&map, places), now);
            reports.observe(&map, now);
            (
                reports.lack(Some(&map), &[], now).unwrap().serves,
                reports.is_steady(now),
            )
        };
        assert_eq!(after(0, &[0]), (false, false));
        assert_eq!(after(4, &[0]), (true, true));
        assert_eq!(after(8, &[1, 2, 3]), (false, false));
        assert_eq!(after(12, &[0]), (true, false));
    }

    #[test]
    fn a_core_that_recovers_from_silence_gets_time_to_report_its_leaders() {
        let (nodes, start) = ([1, 2].map(NodeId), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        let path = |bytes_received| PathStats {
            bytes_received,
            ..PathStats::default()
        };
        let mut reports = NodeReports::default();
        reports.sample(NodeId(1), path(10), at(0));
        assert!(!reports.is_returning(&nodes, at(0)), "it was never silent");
        assert!(!reports.is_returning(&nodes, at(60_000)), "it is still silent");
        reports.sample(NodeId(1), path(11), at(60_000));
        assert!(reports.is_returning(&nodes, at(60_000)));
        for second in 61..70 {
            reports.sample(NodeId(1), path(second), at(second * 1_000));
            assert_eq!(reports.is_returning(&nodes, at(second * 1_000)), second <= 63);
        }
    }

    #[test]
    fn shards_are_assumed_to_have_leaders_while_an_older_node_answers() {
        let (map, now) = (map(), Instant::now());
        let mut reports = NodeReports::default();
        reports.take(NodeId(1), &Err(Refusal::NoAccess), now);
        assert_eq!(reports.lack(Some(&map), &[], now), None);
        assert!(
            reports
                .lack(Some(&map), &[], now + LEADER_REPORT_TTL * 2)
                .is_some()
        );
    }

    #[tokio::test]
    async fn an_idle_edge_falls_back_to_the_maps_address_of_a_moved_node() {
        let folder = tempfile::tempdir().unwrap();
        let ca = DevCa::open(folder.path()).unwrap();
        let files = ca.node(PeerId::Edge(EdgeId(1)), "test").unwrap();
        let tls = ClusterTls::load(&files.ca, &files.cert, &files.key, "test").unwrap();
        let endpoint = ClusterEndpoint::bind(([127, 0, 0, 1], 0).into(), &tls).unwrap();
        let nobody = UdpSocket::bind(("127.0.0.1", 0)).unwrap();
        let seed = CoreAddress {
            id: NodeId(1),
            address: nobody.local_addr().unwrap().to_string(),
        };
        let files = ca.node(PeerId::Core(NodeId(1)), "test").unwrap();
        let tls = ClusterTls::load(&files.ca, &files.cert, &files.key, "test").unwrap();
        let moved = ClusterEndpoint::bind(([127, 0, 0, 1], 0).into(), &tls).unwrap();
        let mut map = map();
        map.nodes[0].address = moved.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Some(handshake) = moved.accept().await {
                let connection = handshake.finish(Duration::from_secs(20)).await.unwrap();
                tokio::spawn(async move { connection.closed().await });
            }
        });
        let pool = ClusterPool::new(Arc::new(endpoint));
        let upstream = Upstream::new(pool, vec![seed], Metrics::default());
        upstream.map.send_replace(Some(Arc::new(map.clone())));
        let source = || {
            upstream
                .places
                .of(NodeId(1), Some(&map))
                .map(|(_, source)| source)
        };
        assert_eq!(source(), Some(Source::Configuration));
        let found = async {
            while source() != Some(Source::Map) {
                assert_eq!(upstream.leads_of(NodeId(1)).await, None);
            }
        };
        timeout(Duration::from_secs(20), found).await.unwrap();
    }
}
