//! Shortens the commit queues of shards whose nodes serve several apps.
//!
//! A quiet app passes a busy one in the fair queue, but not in the stages after it: the log, the disks, and the threads of the leader and
//! of the followers, which all shards of a node share. Its latency is therefore that of all proposals in flight on these nodes. Nodes
//! report their writers in their heartbeats, so a busy app is also limited on the shards that it has to itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use throng_protocol::ids::NodeId;

use super::Cluster;
use crate::shard::replica::Replica;
use crate::shard::writers::Apps;

/// The inputs of the commit queues' capacities.
#[derive(Debug, Default)]
pub(crate) struct Sharing {
    /// The writers in each live peer's last heartbeat.
    peers: Mutex<BTreeMap<NodeId, Apps>>,
    disk: Mutex<Disk>,
}

/// The store's counters at the last round in which it committed, and the mean time of that round's commits.
#[derive(Debug, Default)]
struct Disk {
    commits: u64,
    micros: u64,
    sync_time: Duration,
}

impl Sharing {
    pub(super) fn record(&self, node: NodeId, writers: Apps) {
        self.peers.lock().insert(node, writers);
    }
}

/// Sizes the commit queues of the shards that this node leads. Call once per round of Raft heartbeats.
pub(super) fn resize_queues(cluster: &Cluster, led: &[Arc<Replica>]) {
    let (own, sync_time) = (cluster.shards.context().writers.recent(), sync_time(cluster));
    let mut peers = cluster.sharing.peers.lock();
    peers.retain(|node, _| cluster.peers.is_alive(*node, cluster.peer_timeout));
    for replica in led {
        let voters = cluster.voters_of(replica);
        let apps = voters.iter().filter_map(|node| peers.get(node));
        let is_shared = apps.fold(own.clone(), Apps::union) == Apps::Several;
        let commit_time = || cluster.quorum_round_trip(replica) + sync_time;
        replica.queues().resize(is_shared.then(commit_time));
    }
}

fn sync_time(cluster: &Cluster) -> Duration {
    let (metrics, mut disk) = (cluster.shards.store().metrics(), cluster.sharing.disk.lock());
    let [commits, micros] =
        [&metrics.commits, &metrics.commit_micros].map(|count| count.load(Ordering::Relaxed));
    if let Some(mean) = (micros - disk.micros).checked_div(commits - disk.commits) {
        let sync_time = Duration::from_micros(mean);
        *disk = Disk {
            commits,
            micros,
            sync_time,
        };
    }
    disk.sync_time
}
