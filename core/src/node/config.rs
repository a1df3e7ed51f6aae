//! The configuration of a core node as a library: identity, addresses, certificate files and the settings of the first releases.
//!
//! These types are released and exhaustive, so they cannot get further fields. New settings go into [`CoreSettings`]. The command
//! line reads files, the environment and flags.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::GroupLimits;
use throng_protocol::ids::NodeId;
use throng_protocol::placement::{ClusterMap, FIRST_MAP, NodeInfo, Plane};
use throng_protocol::sort;
use throng_raft_store::heed_store::{MAP_AUTO, MAP_BYTES};
use throng_raft_store::{NODE_MAX, ShardTiming};

use crate::cluster::leader_placement::Leaders;
use crate::settings::{CoreSettings, InitialShards, STORE_MIB_MIN, StorageSettings, Timings};
use crate::text::{LISTED_MAX, list};

const MIB: usize = 1024 * 1024;

/// The configuration of a core node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CoreConfig {
    /// The node's id, as in its certificate. It is unique in the cluster and never changes.
    pub id: NodeId,
    /// The cluster name, as in all its certificates.
    pub cluster: String,
    /// Listen address for other nodes and edges (UDP).
    pub listen: SocketAddr,
    /// The `host:port` at which other nodes and edges reach this node; `listen` by default.
    #[serde(default)]
    pub advertise: Option<String>,
    /// The data directory. Only one process at a time may use it.
    pub data: PathBuf,
    /// Listen address for `/healthz`, `/readyz` and `/metrics`: plain HTTP without authentication. Disabled if `None`.
    #[serde(default)]
    pub observe: Option<SocketAddr>,
    pub tls: TlsFiles,
    /// The other core nodes. They determine the first map of a new cluster.
    #[serde(default)]
    pub peers: Vec<PeerConfig>,
    /// See [`CoreSettings::shards`].
    #[serde(default)]
    pub shards: InitialShards,
    /// See [`CoreSettings::timings`].
    #[serde(default)]
    pub timings: Timings,
    /// Leader placement. Must be the same on all nodes.
    #[serde(default)]
    pub leaders: Leaders,
    /// Size limit of the store, and log compaction.
    #[serde(default)]
    pub storage: Storage,
    /// See [`CoreSettings::group_limits`].
    #[serde(default, with = "GroupLimitsTable")]
    pub group_limits: GroupLimits,
    /// See [`CoreSettings::clients_create_groups`].
    #[serde(default = "clients_create_groups")]
    pub clients_create_groups: bool,
}

/// The `serde` form of [`GroupLimits`] in a [`CoreConfig`].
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

fn clients_create_groups() -> bool {
    CoreSettings::default().clients_create_groups
}

/// Size limit of the store, and log compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Storage {
    /// Maximum size of the store, in MiB, unless [`StorageSettings::map_bytes`] is set. The default value selects the automatic size.
    pub mib_max: usize,
    /// See [`StorageSettings::snapshot_every`].
    pub snapshot_every: u64,
    /// See [`StorageSettings::log_keep`].
    pub log_keep: u64,
}

impl Default for Storage {
    fn default() -> Self {
        let storage = StorageSettings::default();
        Self {
            mib_max: MAP_BYTES / MIB,
            snapshot_every: storage.snapshot_every,
            log_keep: storage.log_keep,
        }
    }
}

/// The paths of a node's PEM files for mutual TLS.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsFiles {
    /// The certificate of the cluster's CA.
    pub ca: PathBuf,
    /// This node's certificate.
    pub cert: PathBuf,
    /// The private key for `cert`.
    pub key: PathBuf,
}

/// The configured address of another core node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PeerConfig {
    pub id: NodeId,
    /// The node's `host:port`.
    pub address: String,
}

impl CoreConfig {
    /// The settings that this configuration has fields for, with defaults for all others.
    pub fn settings(&self) -> CoreSettings {
        let mut settings = CoreSettings {
            clients_create_groups: self.clients_create_groups,
            shards: self.shards,
            timings: self.timings,
            ..CoreSettings::default()
        };
        settings.leaders.prefer.clone_from(&self.leaders.prefer);
        settings.storage.snapshot_every = self.storage.snapshot_every;
        settings.storage.log_keep = self.storage.log_keep;
        settings.group_limits.set(self.group_limits);
        settings
    }

    /// This configuration with the values of `settings` in the fields that both have.
    #[must_use]
    pub fn with_settings(mut self, settings: &CoreSettings) -> Self {
        self.clients_create_groups = settings.clients_create_groups;
        self.shards = settings.shards;
        self.timings = settings.timings;
        self.leaders.prefer.clone_from(&settings.leaders.prefer);
        self.storage.snapshot_every = settings.storage.snapshot_every;
        self.storage.log_keep = settings.storage.log_keep;
        self.group_limits = settings.group_limits.limits();
        self
    }

    /// The size of the store's memory map, in whole MiB.
    pub(crate) fn map_bytes(&self, settings: &StorageSettings) -> usize {
        match settings.map_bytes {
            Some(bytes) => usize::try_from(bytes).unwrap_or(usize::MAX) / MIB * MIB,
            None if self.storage.mib_max == Storage::default().mib_max => MAP_AUTO,
            None => self.storage.mib_max.saturating_mul(MIB),
        }
    }

    /// The election and snapshot parameters of each Raft group.
    pub(crate) fn shard_timing(&self) -> ShardTiming {
        ShardTiming {
            heartbeat: Duration::from_millis(self.timings.heartbeat_ms),
            election_min: Duration::from_millis(self.timings.election_min_ms),
            election_max: Duration::from_millis(self.timings.election_max_ms),
            snapshot_every: self.storage.snapshot_every,
            log_keep: self.storage.log_keep,
        }
    }

    /// The advertised address: `advertise`, or else `listen`.
    pub fn address(&self) -> String {
        self.advertise.clone().unwrap_or_else(|| self.listen.to_string())
    }

    /// The first map of a new cluster of this node and its peers. Nodes with the same node list and shard settings derive the same map.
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
        sort::sort_by_key(&mut nodes, |node| node.id);
        let InitialShards {
            management,
            message,
            session,
            replicas,
        } = self.shards;
        // Every node holds every shard until an operator balances them.
        let replicas = replicas.max(nodes.len());
        ClusterMap::initial(nodes, (management, message, session), replicas)
    }

    /// Validates the configuration without any IO. An error about one setting begins with its key.
    pub fn check(&self) -> Result<(), String> {
        self.settings().check()?;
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
        if !(STORE_MIB_MIN..=usize::MAX / MIB).contains(&self.storage.mib_max) {
            return Err(format!("storage.mib_max must be {STORE_MIB_MIN} or more"));
        }
        ids.push(self.id);
        self.leaders.check(&ids)
    }

    /// Warnings about settings that are ignored or unwise. `stored_map` is the map of the cluster, if it exists already.
    pub(crate) fn warnings(&self, stored_map: Option<&ClusterMap>) -> Vec<String> {
        let target = self.shards;
        let Some(map) = stored_map else {
            return even_count_warning(self.initial_map().nodes.len())
                .into_iter()
                .collect();
        };
        let count = |plane| map.shards.iter().filter(|shard| shard.plane == plane).count();
        let settings = [
            ("management", target.management as usize, count(Plane::Management)),
            ("message", target.message as usize, count(Plane::Message)),
            ("session", target.session as usize, count(Plane::Session)),
        ];
        let mismatches = settings
            .into_iter()
            .filter(|(_, target, actual)| target != actual);
        // `throng ctl shards add` adds message shards.
        let mismatches = mismatches.filter(|(name, target, actual)| {
            *name != "message" || target > actual || map.version == FIRST_MAP
        });
        let mismatches = mismatches.map(|(name, target, actual)| {
            format!(
                "shards.{name} is {target}, and this cluster has {actual}: the setting applies only when a cluster is created"
            )
        });
        mismatches.chain(self.non_member_warning(map)).collect()
    }

    /// A warning about configured nodes that are not members of the cluster.
    fn non_member_warning(&self, map: &ClusterMap) -> Option<String> {
        let configured = self.initial_map().nodes.into_iter().map(|node| node.id);
        let added: Vec<NodeId> = configured.filter(|id| map.node(*id).is_none()).collect();
        let text = || {
            format!(
                "`nodes` lists core nodes that are not members of this cluster ({}): `throng ctl node add` adds one; delete the \
                 entries of removed nodes",
                list(&added, LISTED_MAX)
            )
        };
        (!added.is_empty()).then(text)
    }
}

/// A warning about an even number of nodes, which adds no fault tolerance.
fn even_count_warning(nodes: usize) -> Option<String> {
    nodes.is_multiple_of(2).then(|| {
        let tolerated = (nodes - 1) / 2;
let fewer = nodes - 1;
        format!(
            "{nodes} core nodes tolerate the loss of {tolerated} of them, as {fewer} do: an odd number costs less, unless you scale out with `throng ctl shards balance`"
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
    fn a_configuration_and_its_settings_convert_into_each_other() {
        let mut changed = config(1, &[]);
        changed.clients_create_groups = false;
        changed.shards.message = 1;
        changed.timings.heartbeat_ms = 2;
        changed.leaders.prefer = vec![crate::settings::Preferred::Node(NodeId(1))];
        (changed.storage.snapshot_every, changed.storage.log_keep) = (3, 4);
        changed.group_limits = GroupLimits {
            body_bytes: Some(5),
            expansion_keys: Some(6),
            expansion_value_bytes: Some(7),
            targets: Some(8),
            mentions: Some(9),
            channels: Some(10),
        };
        assert_eq!(config(1, &[]).with_settings(&changed.settings()), changed);
        assert_eq!(config(1, &[]).settings(), CoreSettings::default());
    }

    #[test]
    fn two_heartbeats_of_a_group_fit_into_a_lease() {
        let mut node = config(1, &[1]);
        let fits = |node: &CoreConfig| {
            let timing = node.shard_timing();
            2 * timing.heartbeat * timing.heartbeat_ratio() <= timing.election_max
        };
        assert!(fits(&node));
        assert_eq!(node.shard_timing().heartbeat_ratio(), 2);
        node.timings.heartbeat_ms = 10;
        assert!(fits(&node));
        // If two intervals do not fit into a lease, every node heartbeat carries Raft heartbeats.
        node.timings.heartbeat_ms = 390;
        assert_eq!(node.shard_timing().heartbeat_ratio(), 1);
    }

    #[test]
    fn all_nodes_of_a_new_cluster_derive_the_same_map() {
        let map = config(1, &[2, 3]).initial_map();
        assert_eq!(map, config(2, &[3, 1]).initial_map());
        // A node may list itself among its peers.
        assert_eq!(map, config(3, &[1, 2, 3]).initial_map());
        assert_eq!(map.nodes.len(), 3);
        assert_eq!(map.shards.len(), 1 + 4 + 8 + 2);
    }

    #[test]
    fn an_invalid_setting_is_rejected_with_its_name() {
        assert_eq!(config(1, &[2, 3]).check(), Ok(()));
        assert!(config(1, &[2, 2]).check().unwrap_err().contains("id 2"));
        assert_eq!(config(1, &[2, NODE_MAX.0]).check(), Ok(()));
        let too_large = config(1, &[2, NODE_MAX.0 + 1]).check().unwrap_err();
        assert!(too_large.contains("too large"), "{too_large}");
        let mut open = config(1, &[]);
        open.observe = Some(([0, 0, 0, 0], 9000).into());
        assert_eq!(open.check(), Ok(()), "a public address is allowed");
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
    fn an_even_number_of_nodes_causes_a_warning() {
        for (nodes, word) in [
            (1, None),
            (3, None),
            (2, Some("loss of 0 of them, as 1 do")),
            (4, Some("loss of 1 of them, as 3 do")),
        ] {
            let mut node = config(1, &(2..=nodes).collect::<Vec<_>>());
            assert_eq!(node.check(), Ok(()));
            let advice = node.warnings(None);
            assert_eq!(advice.len(), usize::from(word.is_some()), "{advice:?}");
            assert!(
                advice
                    .iter()
                    .all(|line| word.is_some_and(|word| line.contains(word))),
                "{advice:?}"
            );
            // Every node holds every shard, regardless of `replicas`.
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
    fn settings_that_an_existing_cluster_ignores_cause_a_warning() {
        let mut node = config(1, &[2, 3]);
        node.shards.replicas = 5;
        let map = node.initial_map();
        assert_eq!(node.warnings(Some(&map)), Vec::<String>::new());
        node.shards.message = 16;
        let advice = node.warnings(Some(&map));
        assert_eq!(advice.len(), 1, "{advice:?}");
        assert!(
            advice[0].starts_with("shards.message is 16, and this cluster has 8"),
            "{advice:?}"
        );
        let mut grown = config(1, &[2, 3, 4, 5]);
        grown.shards.replicas = 5;
        let advice = grown.warnings(Some(&map));
        assert_eq!(advice.len(), 1, "{advice:?}");
        assert!(advice[0].contains("(4, 5): `throng ctl node add`"), "{advice:?}");
    }
}
