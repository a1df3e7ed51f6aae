//! The settings of a core node.
//!
//! Plain data: reading files, environment and flags is the command line's. Unknown keys are refused.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::GroupLimits;
use throng_protocol::ids::NodeId;
use throng_protocol::placement::{ClusterMap, NodeInfo, Plane, SHARDS_PER_PLANE_MAX};
use throng_raft_store::heed_store::MAP_BYTES;
use throng_raft_store::{NODE_MAX, ShardTiming};

use crate::cluster::placement::Leaders;
use crate::text::{NAMED_MAX, list};

const MIB: usize = 1024 * 1024;

/// Smallest store: below it not even an empty cluster fits.
const STORE_MIB_MIN: usize = 4;

/// The settings of a core node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CoreConfig {
    /// This node's id, as its certificate has it: unique in the cluster, and the same for ever.
    pub id: NodeId,
    /// The cluster's name, as all its certificates have it.
    pub cluster: String,
    /// Where this node listens for other nodes (UDP).
    pub listen: SocketAddr,
    /// Where other nodes and edges reach this node, `host:port`; `listen` if not given.
    #[serde(default)]
    pub advertise: Option<String>,
    /// The folder of this node's data; only one process at a time may use it.
    pub data: PathBuf,
    /// Address of the HTTP endpoints `/healthz`, `/readyz` and `/metrics`; none without it. Whoever reaches it may ask: there is
    /// neither a password nor TLS.
    #[serde(default)]
    pub observe: Option<SocketAddr>,
    /// Certificate files.
    pub tls: TlsFiles,
    /// The other core nodes of a new cluster.
    #[serde(default)]
    pub peers: Vec<PeerConfig>,
    /// The shards of a new cluster; read at the very first start only, and the same on all nodes.
    #[serde(default)]
    pub shards: InitialShards,
    /// Timings of elections; the same on all nodes.
    #[serde(default)]
    pub timings: Timings,
    /// Which nodes are to lead; the same on all nodes.
    #[serde(default)]
    pub leaders: Leaders,
    /// Bounds of what is kept on disk.
    #[serde(default)]
    pub storage: Storage,
    /// Limits of groups whose app has set none; the same on all nodes. A change holds as grants are made anew.
    #[serde(default, with = "GroupLimitsTable")]
    pub group_limits: GroupLimits,
    /// Whether clients may create groups, and not the back ends of apps alone; the same on all nodes.
    #[serde(default = "yes")]
    pub clients_create_groups: bool,
}

/// Limits of groups as a configuration has them.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(remote = "GroupLimits", deny_unknown_fields, default)]
pub struct GroupLimitsTable {
    body_bytes: Option<u32>,
    expansion_keys: Option<u32>,
    expansion_value_bytes: Option<u32>,
    targets: Option<u32>,
    mentions: Option<u32>,
    channels: Option<u32>,
}

fn yes() -> bool {
    true
}

/// Bounds of what a node keeps on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Storage {
    /// Mebibytes to which the store may grow; when it is full, the node stops serving. The default
    /// of 1 TiB is address space, not disk.
    pub mib_max: usize,
    /// Log entries of a shard between snapshots.
    pub snapshot_every: u64,
    /// Log entries of a shard kept after a snapshot, for replicas that are a little late.
    pub log_keep: u64,
}

impl Default for Storage {
    fn default() -> Self {
        let timing = ShardTiming::default();
        Self {
            mib_max: MAP_BYTES / MIB,
            snapshot_every: timing.snapshot_every,
            log_keep: timing.log_keep,
        }
    }
}

/// Certificate files of a node, PEM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsFiles {
    /// The certificate authority of the cluster.
    pub ca: PathBuf,
    /// This node's certificate.
    pub cert: PathBuf,
    /// The key of this node's certificate.
    pub key: PathBuf,
}

/// Another core node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PeerConfig {
    /// Its id.
    pub id: NodeId,
    /// Where it listens, `host:port`.
    pub address: String,
}

/// The shards of a new cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct InitialShards {
    /// Management shards.
    pub management: u32,
    /// Message shards. One for each core node is best, as the messages of a shard share the cost of a commit.
    pub message: u32,
    /// Session shards; few do, as users are written to seldom.
    pub session: u32,
    /// Replicas of each shard.
    pub replicas: usize,
}

impl Default for InitialShards {
    fn default() -> Self {
        Self {
            management: 4,
            message: 8,
            session: 2,
            replicas: 3,
        }
    }
}

/// Timings of elections, in milliseconds. A leader is replaced after `election_max_ms` and a random
/// time between the two election timeouts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Timings {
    /// Between two beats of a node; the heartbeats of a group come each second beat or so.
    pub heartbeat_ms: u64,
    /// Shortest election timeout; above the heartbeat.
    pub election_min_ms: u64,
    /// Longest election timeout, which is also how long followers stand by a silent leader.
    pub election_max_ms: u64,
}

impl Default for Timings {
    fn default() -> Self {
        Self {
            // A leader that is killed is replaced within 1.0 to 1.2 s, so that with an edge's attempt that
            // went to it a gap in service stays below 2 s. Two beats fit into the shortest timeout, and two
            // heartbeats of a group, of 300 ms, into the longest, which is the leader's lease.
            heartbeat_ms: 150,
            election_min_ms: 400,
            election_max_ms: 600,
        }
    }
}

/// Longest timing: a leader that dies is missed for longer than the longest election timeout, and no way between two nodes
/// asks for a minute of that.
const TIMING_MS_MAX: u64 = 60_000;

impl Timings {
    /// Timings for nodes whose round trips take so long: in proportion as the defaults are, with a fifth to spare.
    pub(crate) fn for_round_trip(round_trip: Duration) -> Self {
        let ms = u64::try_from(round_trip.as_millis()).unwrap_or(u64::MAX);
        let rounded = |ms: u64| ms.div_ceil(10) * 10;
        let heartbeat_ms = rounded(ms.min(TIMING_MS_MAX / 5) * 6 / 5).max(Self::default().heartbeat_ms);
        Self {
            heartbeat_ms,
            election_min_ms: rounded(heartbeat_ms * 8 / 3),
            election_max_ms: heartbeat_ms * 4,
        }
    }

    /// What cannot work, wherever the nodes are.
    pub(crate) fn check(self) -> Result<(), String> {
        let Self {
            heartbeat_ms,
            election_min_ms,
            election_max_ms,
        } = self;
        for (key, value, below) in [
            ("heartbeat_ms", heartbeat_ms, 0),
            ("election_min_ms", election_min_ms, heartbeat_ms),
            ("election_max_ms", election_max_ms, election_min_ms),
        ] {
            if value <= below {
                return Err(format!(
                    "timings.{key} is {value}, but timings must ascend: 0 < heartbeat_ms ({heartbeat_ms}) < election_min_ms \
                     ({election_min_ms}) < election_max_ms ({election_max_ms})"
                ));
            }
        }
        if election_max_ms > TIMING_MS_MAX {
            return Err(format!(
                "timings.election_max_ms is {election_max_ms}, at most {TIMING_MS_MAX} are possible"
            ));
        }
        Ok(())
    }
}

impl CoreConfig {
    /// Bytes to which the store may grow.
    pub(crate) fn store_bytes_max(&self) -> usize {
        self.storage.mib_max.saturating_mul(MIB)
    }

    /// When a shard's group elects and snapshots.
    pub(crate) fn shard_timing(&self) -> ShardTiming {
        ShardTiming {
            heartbeat: Duration::from_millis(self.timings.heartbeat_ms),
            election_min: Duration::from_millis(self.timings.election_min_ms),
            election_max: Duration::from_millis(self.timings.election_max_ms),
            snapshot_every: self.storage.snapshot_every,
            log_keep: self.storage.log_keep,
        }
    }

    /// The address others reach this node at.
    pub fn address(&self) -> String {
        self.advertise.clone().unwrap_or_else(|| self.listen.to_string())
    }

    /// The map of a new cluster of this node and its peers: the same on every node whose settings
    /// name the same nodes.
    pub fn initial_map(&self) -> ClusterMap {
        let mut nodes: Vec<NodeInfo> = self
            .peers
            .iter()
            .filter(|peer| peer.id != self.id)
            .map(|peer| NodeInfo {
                id: peer.id,
                address: peer.address.clone(),
            })
            .collect();
        nodes.push(NodeInfo {
            id: self.id,
            address: self.address(),
        });
        nodes.sort_by_key(|node| node.id);
        let InitialShards {
            management,
            message,
            session,
            replicas,
        } = self.shards;
        // Every node holds every shard.
        let replicas = replicas.max(nodes.len());
        ClusterMap::initial(nodes, (management, message, session), replicas)
    }

    /// Validates the settings before anything is opened. An error about one setting begins with its key.
    pub fn check(&self) -> Result<(), String> {
        self.group_limits
            .check()
            .map_err(|error| format!("group_limits.{error}"))?;
        let InitialShards {
            management,
            message,
            session,
            replicas,
        } = self.shards;
        let zero = [
            ("management", management == 0),
            ("message", message == 0),
            ("replicas", replicas == 0),
        ];
        if let Some((key, _)) = zero.into_iter().find(|(_, is_zero)| *is_zero) {
            return Err(format!("shards.{key} must be 1 or more"));
        }
        for (plane, count) in [
            ("management", management),
            ("message", message),
            ("session", session),
        ] {
            if count > SHARDS_PER_PLANE_MAX {
                return Err(format!(
                    "shards.{plane} is {count}, at most {SHARDS_PER_PLANE_MAX} are possible"
                ));
            }
        }
        let mut ids: Vec<NodeId> = self.peers.iter().map(|peer| peer.id).collect();
        ids.sort_unstable();
        if let Some(pair) = ids.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(format!("two peers have the id {}", pair[0]));
        }
        if let Some(id) = ids.iter().chain([&self.id]).find(|id| **id > NODE_MAX) {
            return Err(format!(
                "the id {id} is too large: core nodes have ids up to {NODE_MAX}"
            ));
        }
        let Storage {
            mib_max,
            snapshot_every,
            ..
        } = self.storage;
        if !(STORE_MIB_MIN..=usize::MAX / MIB).contains(&mib_max) {
            return Err(format!("storage.mib_max must be {STORE_MIB_MIN} or more"));
        }
        if snapshot_every == 0 {
            return Err("storage.snapshot_every must be 1 or more".to_owned());
        }
        self.timings.check()?;
        ids.push(self.id);
        self.leaders.check(&ids)
    }

    /// Settings of shards that come to something else than they say. `known` is the map of a cluster that exists: they are of its
    /// beginning.
    pub(crate) fn advice(&self, known: Option<&ClusterMap>) -> Vec<String> {
        let wanted = self.shards;
        let Some(map) = known else {
            return even_advice(self.initial_map().nodes.len()).into_iter().collect();
        };
        let of = |plane| map.shards.iter().filter(|shard| shard.plane == plane).count();
        let settings = [
            ("management", wanted.management as usize, of(Plane::Management)),
            ("message", wanted.message as usize, of(Plane::Message)),
            ("session", wanted.session as usize, of(Plane::Session)),
        ];
        let other = settings.into_iter().filter(|(_, wanted, has)| wanted != has);
        let other = other.map(|(name, wanted, has)| {
            format!(
                "shards.{name} is {wanted}, and this cluster has {has} since it began: the setting is for new clusters alone"
            )
        });
        other.chain(self.added_advice(map)).collect()
    }

    /// What nodes come to that the configuration names and the cluster does not know.
    fn added_advice(&self, map: &ClusterMap) -> Option<String> {
        let configured = self.initial_map().nodes.into_iter().map(|node| node.id);
        let added: Vec<NodeId> = configured.filter(|id| map.node(*id).is_none()).collect();
        let text = || {
            format!(
                "`nodes` names core nodes that are not of this cluster ({}): `throng ctl node add` adds one, and those that were \
                 removed are to be taken out of `nodes`",
                list(&added, NAMED_MAX)
            )
        };
        (!added.is_empty()).then(text)
    }
}

/// What an even number of nodes comes to.
fn even_advice(nodes: usize) -> Option<String> {
    nodes.is_multiple_of(2).then(|| {
        let (spare, fewer) = ((nodes - 1) / 2, nodes - 1);
        format!(
            "{nodes} core nodes bear the loss of {spare} of them, as {fewer} do: an odd number costs less"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(id: u64, peers: &[u64]) -> CoreConfig {
        CoreConfig {
            group_limits: Default::default(),
            clients_create_groups: true,
            id: NodeId(id),
            cluster: "test".to_owned(),
            listen: ([127, 0, 0, 1], 7000 + u16::try_from(id).unwrap()).into(),
            advertise: None,
            data: PathBuf::from("data"),
            observe: None,
            tls: TlsFiles {
                ca: "ca".into(),
                cert: "cert".into(),
                key: "key".into(),
            },
            peers: peers
                .iter()
                .map(|id| PeerConfig {
                    id: NodeId(*id),
                    address: format!("127.0.0.1:{}", 7000 + id),
                })
                .collect(),
            shards: InitialShards::default(),
            timings: Timings::default(),
            leaders: Leaders::default(),
            storage: Storage::default(),
        }
    }

    #[test]
    fn two_heartbeats_of_a_group_fit_into_a_lease() {
        let mut node = config(1, &[1]);
        let fits = |node: &CoreConfig| {
            let timing = node.shard_timing();
            2 * timing.heartbeat * timing.beats_per_heartbeat() <= timing.election_max
        };
        assert!(fits(&node));
        assert_eq!(node.shard_timing().beats_per_heartbeat(), 2);
        node.timings.heartbeat_ms = 10;
        assert!(fits(&node));
        // Where not even two beats do, each carries the heartbeats.
        node.timings.heartbeat_ms = 390;
        assert_eq!(node.shard_timing().beats_per_heartbeat(), 1);
    }

    #[test]
    fn all_nodes_of_a_new_cluster_make_the_same_map() {
        let map = config(1, &[2, 3]).initial_map();
        assert_eq!(map, config(2, &[3, 1]).initial_map());
        // A node that lists itself among its peers means the same.
        assert_eq!(map, config(3, &[1, 2, 3]).initial_map());
        assert_eq!(map.nodes.len(), 3);
        assert_eq!(map.shards.len(), 1 + 4 + 8 + 2);
    }

    #[test]
    fn settings_that_cannot_work_are_named() {
        assert_eq!(config(1, &[2, 3]).check(), Ok(()));
        assert!(config(1, &[2, 2]).check().unwrap_err().contains("id 2"));
        assert_eq!(config(1, &[2, NODE_MAX.0]).check(), Ok(()));
        let too_large = config(1, &[2, NODE_MAX.0 + 1]).check().unwrap_err();
        assert!(too_large.contains("too large"), "{too_large}");
        let mut open = config(1, &[]);
        open.observe = Some(([0, 0, 0, 0], 9000).into());
        assert_eq!(open.check(), Ok(()), "the operator decides who may look");
        let mut crowded = config(1, &[]);
        crowded.shards.message = 101;
        assert!(crowded.check().unwrap_err().contains("shards.message"));
        let mut slow = config(1, &[]);
        slow.timings.heartbeat_ms = 600;
        assert!(slow.check().unwrap_err().contains("ascend"));
        slow.timings = Timings {
            heartbeat_ms: 1_000,
            election_min_ms: 10_000,
            election_max_ms: u64::MAX,
        };
        assert!(slow.check().unwrap_err().contains("at most 60000"));
    }

    #[test]
    fn what_an_even_number_of_nodes_comes_to_is_said() {
        for (nodes, word) in [
            (1, None),
            (3, None),
            (2, Some("loss of 0 of them, as 1 do")),
            (4, Some("loss of 1 of them, as 3 do")),
        ] {
            let mut node = config(1, &(2..=nodes).collect::<Vec<_>>());
            assert_eq!(node.check(), Ok(()));
            let advice = node.advice(None);
            assert_eq!(advice.len(), usize::from(word.is_some()), "{advice:?}");
            assert!(
                advice
                    .iter()
                    .all(|line| word.is_some_and(|word| line.contains(word))),
                "{advice:?}"
            );
            // Every node holds every shard, whatever that says.
            node.shards.replicas = 3;
            let map = node.initial_map();
            assert!(
                map.shards
                    .iter()
                    .all(|shard| shard.voters.len() == map.nodes.len())
            );
        }
        let mut none = config(1, &[]);
        none.shards.replicas = 0;
        assert!(none.check().unwrap_err().contains("1 or more"));
    }

    #[test]
    fn settings_of_a_cluster_that_exists_are_not_ignored_in_silence() {
        let mut node = config(1, &[2, 3]);
        node.shards.replicas = 5;
        let map = node.initial_map();
        assert_eq!(node.advice(Some(&map)), Vec::<String>::new());
        node.shards.message = 16;
        let advice = node.advice(Some(&map));
        assert_eq!(advice.len(), 1, "{advice:?}");
        assert!(
            advice[0].starts_with("shards.message is 16, and this cluster has 8"),
            "{advice:?}"
        );
        let mut grown = config(1, &[2, 3, 4, 5]);
        grown.shards.replicas = 5;
        let advice = grown.advice(Some(&map));
        assert_eq!(advice.len(), 1, "{advice:?}");
        assert!(advice[0].contains("(4, 5): `throng ctl node add`"), "{advice:?}");
    }
}
