//! The leader cache: the last reported leader of each shard, and the nodes that are unresponsive.

use std::collections::{BTreeSet, HashMap};

use parking_lot::Mutex;
use throng_protocol::ids::{NodeId, ShardId};
use tokio::sync::watch;
use tokio::time::{Duration, Instant};

use super::Upstream;
use super::unresponsive::Silences;
use crate::limits::{ATTEMPT, LATE};

/// The leader cache.
#[derive(Debug, Default)]
pub(super) struct Leaders {
    by_shard: Mutex<HashMap<ShardId, Led>>,
    /// Incremented when a leader changes or a silent node recovers.
    changes: watch::Sender<u64>,
    silences: Mutex<Silences>,
}

/// A shard's leader, and when it last answered as such.
#[derive(Debug, Clone, Copy)]
struct Led {
    node: NodeId,
    at: Instant,
}

impl Leaders {
    fn changed(&self) {
        self.changes.send_modify(|changes| *changes += 1);
    }

    /// Applies a node's report of the shards that it leads. A conflict with a cached leader is left for requests to resolve, unless
    /// that leader is `late`: it may be dead, and an edge whose clients only receive makes no requests.
    fn take(&self, node: NodeId, shards: &[ShardId], late: &BTreeSet<NodeId>) {
        let at = Instant::now();
        let mut leaders = self.by_shard.lock();
        leaders.retain(|shard, led| match shards.contains(shard) {
            true => led.node == node || !late.contains(&led.node),
            false => led.node != node,
        });
        let before = leaders.len();
        for shard in shards {
            leaders.entry(*shard).or_insert(Led { node, at });
        }
        let news = leaders.len() > before;
        drop(leaders);
        if news {
            self.changed();
        }
    }

    /// The last known leader of a shard, even if it is silent.
    fn last(&self, shard: ShardId) -> Option<NodeId> {
        self.by_shard.lock().get(&shard).map(|led| led.node)
    }
}

impl Upstream {
    /// The last known leader of a shard; `None` while it is silent.
    pub fn leader(&self, shard: ShardId) -> Option<NodeId> {
        self.leaders.last(shard).filter(|node| !self.is_silent(*node))
    }

    /// Whether a node has answered as a shard's leader within this time.
    pub fn led_by(&self, shard: ShardId, node: NodeId, within: Duration) -> bool {
        let leaders = self.leaders.by_shard.lock();
        let led = leaders.get(&shard).filter(|led| led.node == node);
        led.is_some_and(|led| led.at.elapsed() < within)
    }

    /// Records that a node has accepted a lane as a shard's leader.
    pub fn leads(&self, shard: ShardId, node: NodeId) {
        self.record_reply(node);
        self.learn(Some(shard), node);
    }

    /// Forgets a node as a shard's leader, after a redirect or a broken lane.
    pub fn leads_not(&self, shard: ShardId, node: NodeId) {
        self.unlearn(Some(shard), node);
    }

    /// Applies a node's report of all shards that it leads.
    pub(super) fn leads_these(&self, node: NodeId, shards: &[ShardId]) {
        let late = self.probes.late();
        self.leaders.take(node, shards, &late);
        // Refresh the map if a shard may be new. List polls and group signals only address shards in the map, so they would never find it.
        if let Some(map) = self.current_map() {
            self.refresh_for(&map, shards);
        }
    }

    /// Records that a lane from a shard's leader has been silent since `since`.
    pub fn leader_silent(&self, shard: ShardId, node: NodeId, since: Instant) {
        self.missed(Some(shard), node, since);
    }

    /// The node at which to open a shard's lane, and the timeout for that: the leader if it is known, and otherwise the replicas in
    /// turn, as for calls.
    pub fn lane_to(&self, shard: ShardId, tries: usize) -> Option<(NodeId, Duration)> {
        let voters = self.candidates(shard);
        let in_turn = || (!voters.is_empty()).then(|| self.next(Some(shard), &voters, tries));
        let node = self.leader(shard).or_else(in_turn)?;
        Some((node, ATTEMPT.of(self.round_trip(node))))
    }

    /// Waits until a node other than `node` is known to lead a shard.
    pub async fn led_elsewhere(&self, shard: ShardId, node: NodeId) {
        let mut changes = self.leaders.changes.subscribe();
        while self.leader(shard).is_none_or(|leader| leader == node) {
            if changes.changed().await.is_err() {
                // The upstream has been dropped, and the caller is about to be.
                return;
            }
        }
    }

    /// Changes when a leader changes or a silent node recovers.
    pub fn leader_changes(&self) -> watch::Receiver<u64> {
        self.leaders.changes.subscribe()
    }

    /// The next node to try if no leader is usable: round-robin, skipping silent nodes. If all are silent, the link is most likely
    /// down, so the last leader is chosen. Just after such an outage it is also tried first, until it misses another reply: nodes that
    /// recover before it would only redirect to it.
    pub(super) fn next(&self, shard: Option<ShardId>, nodes: &[NodeId], tries: usize) -> NodeId {
        let led = || shard.and_then(|shard| self.leaders.last(shard));
        if tries == 0
            && let (Some(led), Some(back)) = (led(), self.back())
            && !self.leaders.silences.lock().is_silent_since(led, back)
        {
            return led;
        }
        let turn = nodes.iter().cycle().skip(tries % nodes.len()).take(nodes.len());
        let mut asked = turn.copied().filter(|node| !self.is_silent(*node));
        let next = asked.next().or_else(led);
        next.unwrap_or_else(|| nodes[tries % nodes.len()])
    }

    pub(super) fn is_silent(&self, node: NodeId) -> bool {
        self.leaders.silences.lock().is_silent(node)
    }

    /// Whether a node has answered any request within this time.
    pub(super) fn has_replied(&self, node: NodeId, within: Duration) -> bool {
        let last = self.leaders.silences.lock().last_reply(node);
        last.is_some_and(|last| last.elapsed() < within)
    }

    /// Records that a node is responsive.
    pub(super) fn record_reply(&self, node: NodeId) {
        if self.leaders.silences.lock().record_reply(node, Instant::now()) {
            self.leaders.changed();
        }
    }

    /// Records that a node did not answer a request sent at `asked`, optionally as the leader of `shard`.
    pub(super) fn missed(&self, shard: Option<ShardId>, node: NodeId, asked: Instant) {
        // Only replies after `late`, when probing began, show that the node is alive. Earlier ones may have been in flight when it died.
        let late = asked + LATE.of(self.round_trip(node));
        // A failure before `late` comes from a closed connection, which a new one may have replaced. Then any reply since `asked` counts.
        let at_once = Instant::now() < late;
        let since = if at_once { asked } else { late };
        if self.leaders.silences.lock().missed(node, since) {
            self.note_late(node);
        } else if !at_once && !shard.is_some_and(|shard| self.led_by(shard, node, late.elapsed())) {
            // The node is alive but makes no progress on this shard, so another one may lead it.
            self.unlearn(shard, node);
        }
    }

    pub(super) fn learn(&self, shard: Option<ShardId>, node: NodeId) {
        let Some(shard) = shard else { return };
        let at = Instant::now();
        let before = self.leaders.by_shard.lock().insert(shard, Led { node, at });
        if before.map(|led| led.node) != Some(node) {
            self.leaders.changed();
        }
    }

    pub(super) fn unlearn(&self, shard: Option<ShardId>, node: NodeId) {
        if let Some(shard) = shard {
            let mut leaders = self.leaders.by_shard.lock();
            if leaders.get(&shard).is_some_and(|led| led.node == node) {
                leaders.remove(&shard);
            }
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use throng_protocol::cluster::PeerId;
    use throng_protocol::ids::EdgeId;
    use throng_transport::dev_ca::DevCa;
    use throng_transport::{ClusterEndpoint, ClusterPool, ClusterTls};

    use super::*;
    use crate::metrics::Metrics;

    pub fn upstream() -> Upstream {
        let folder = tempfile::tempdir().unwrap();
        let files = DevCa::open(folder.path()).unwrap();
        let files = files.node(PeerId::Edge(EdgeId(1)), "test").unwrap();
        let tls = ClusterTls::load(&files.ca, &files.cert, &files.key, "test").unwrap();
        let pool = ClusterPool::new(Arc::new(ClusterEndpoint::outgoing(&tls).unwrap()));
        Upstream::new(pool, Vec::new(), Metrics::default())
    }

    #[tokio::test]
    async fn after_a_partition_the_last_leader_is_tried_first_even_if_others_recover_sooner() {
        let (upstream, shard, nodes) = (upstream(), ShardId(7), [1, 2, 3].map(NodeId));
        let later = Instant::now() + Duration::from_nanos(1);
        upstream.learn(Some(shard), nodes[0]);
        for node in nodes {
            upstream.missed(None, node, later);
        }
        upstream.record_reply(nodes[1]);
        let asked = |tries| upstream.next(Some(shard), &nodes, tries);
        assert_eq!(
            [0, 1].map(asked),
            [nodes[1]; 2],
            "it alone was silent, and may be dead"
        );
        upstream.come_back();
        assert_eq!([0, 1].map(asked), [nodes[0], nodes[1]]);
        upstream.missed(Some(shard), nodes[0], later);
        assert_eq!(asked(0), nodes[1], "it has given no answer since");
    }

    #[tokio::test]
    async fn requests_lost_with_an_old_connection_do_not_mark_a_responsive_node_silent() {
        let upstream = upstream();
        let (node, shard) = (NodeId(1), ShardId(7));
        upstream.learn(Some(shard), node);
        let asked = Instant::now();
        upstream.record_reply(node);
        upstream.missed(Some(shard), node, asked);
        assert_eq!(upstream.leader(shard), Some(node));
        // The node has sent nothing since this request.
        upstream.missed(Some(shard), node, Instant::now() + Duration::from_nanos(1));
        assert_eq!(upstream.leader(shard), None);
    }

    #[test]
    fn a_leadership_report_is_accepted_only_for_shards_without_a_known_leader() {
        let leaders = Leaders::default();
        let changes = leaders.changes.subscribe();
        let [one, two] = [1, 2].map(NodeId);
        let [a, b, c] = [1, 2, 3].map(ShardId);
        let none = BTreeSet::new();
        leaders.take(one, &[a, b], &none);
        assert!(changes.has_changed().unwrap());
        leaders.take(two, &[b, c], &none);
        assert_eq!(
            [a, b, c].map(|shard| leaders.last(shard)),
            [Some(one), Some(one), Some(two)]
        );
        // The first node no longer leads `b`.
        leaders.take(one, &[a], &none);
        assert_eq!(leaders.last(b), None);
        leaders.take(two, &[b, c], &none);
        assert_eq!(leaders.last(b), Some(two));
    }

    #[test]
    fn a_leadership_report_replaces_a_leader_whose_replies_are_late() {
        let leaders = Leaders::default();
        let [one, two] = [1, 2].map(NodeId);
        let [a, b] = [1, 2].map(ShardId);
        leaders.take(one, &[a, b], &BTreeSet::new());
        let mut changes = leaders.changes.subscribe();
        leaders.take(two, &[b], &BTreeSet::from([one]));
        assert_eq!([a, b].map(|shard| leaders.last(shard)), [Some(one), Some(two)]);
        assert!(changes.has_changed().unwrap(), "feeds move to it");
        changes.mark_unchanged();
        leaders.take(two, &[b], &BTreeSet::from([one, two]));
        assert!(!changes.has_changed().unwrap(), "nothing is new");
    }
}
