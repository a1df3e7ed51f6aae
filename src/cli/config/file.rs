//! The shape of the configuration files.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Deserializer, Serialize};
use throng_core::{Preferred, Storage, Timings};
use throng_gateway::{HandshakeLimits, KeptPages};
use throng_protocol::cluster::GroupLimits;
use throng_protocol::ids::Region;

use crate::cli::host_port::HostPort;

/// `throng core --config F`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CoreFile {
    /// Which of `nodes` this process is.
    pub id: u64,
    /// The cluster's name.
    pub cluster: String,
    /// The data folder; `{id}` stands for the id, and `{{id}}` for `{id}` itself.
    pub data: String,
    /// Certificates.
    #[serde(default)]
    pub tls: TlsFiles,
    /// Shards of a new cluster.
    #[serde(default)]
    pub shards: ShardCounts,
    /// When shards elect; the same on all nodes.
    #[serde(default)]
    pub timings: Timings,
    /// Which nodes are to lead; the same on all nodes.
    #[serde(default)]
    pub leaders: LeaderWish,
    /// How much of the log is kept.
    #[serde(default)]
    pub storage: StorageSettings,
    /// Whether clients may create groups, and not the back ends of apps alone.
    #[serde(default = "yes")]
    pub clients_create_groups: bool,
    /// Limits of groups whose app has set none.
    #[serde(default, with = "throng_core::GroupLimitsTable")]
    pub group_limits: GroupLimits,
    /// All core nodes.
    pub nodes: Vec<NodeEntry>,
}

impl CoreFile {
    /// The data folder of this node.
    pub fn folder(&self) -> PathBuf {
        of_node(&self.data, self.id)
    }

    /// The value of `data` for a folder whose name is meant as it is.
    pub fn data_at(folder: &Path) -> String {
        folder.display().to_string().replace("{id}", "{{id}}")
    }
}

/// The folder of a node: `{id}` stands for its id, and `{{id}}` for `{id}` itself.
fn of_node(pattern: &str, id: u64) -> PathBuf {
    let id = id.to_string();
    let literal = pattern.split("{{id}}");
    let parts: Vec<String> = literal.map(|part| part.replace("{id}", &id)).collect();
    parts.join("{id}").into()
}

/// `throng gateway --config F`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GatewayFile {
    /// Which of `edges` this process is.
    pub id: u64,
    /// The cluster's name.
    pub cluster: String,
    /// Certificates.
    #[serde(default)]
    pub tls: TlsFiles,
    /// Most client connections at once.
    #[serde(default = "default_connections_max")]
    pub connections_max: usize,
    /// Threads that serve clients; as many as there are processors if not given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workers: Option<usize>,
    /// Origins of web pages that may connect.
    #[serde(default)]
    pub web_origins: Vec<String>,
    /// Addresses and CIDR networks of the load balancers whose PROXY headers are trusted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proxy_protocol_from: Vec<String>,
    /// What the edge takes of handshakes.
    #[serde(default)]
    pub handshakes: HandshakeLimits,
    /// What the edge keeps of channels' logs.
    #[serde(default)]
    pub pages: PageSettings,
    /// All edges; drain notices name the others.
    pub edges: Vec<EdgeEntry>,
    /// All core nodes.
    pub nodes: Vec<NodeEntry>,
}

/// What an edge keeps of channels' logs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PageSettings {
    /// Bytes of memory; with 0 nothing is kept.
    pub memory_bytes: usize,
    /// A folder for more; `{id}` stands for the id, and `{{id}}` for `{id}` itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub folder: Option<String>,
    /// Bytes that the folder takes.
    pub disk_bytes: u64,
}

impl Default for PageSettings {
    fn default() -> Self {
        let KeptPages {
            memory_bytes,
            disk_bytes,
            ..
        } = KeptPages::default();
        Self {
            memory_bytes,
            folder: None,
            disk_bytes,
        }
    }
}

impl PageSettings {
    /// Those of one edge. An empty name of a folder is none.
    pub fn of_edge(&self, id: u64) -> KeptPages {
        let folder = self.folder.as_deref().filter(|folder| !folder.is_empty());
        KeptPages {
            memory_bytes: self.memory_bytes,
            folder: folder.map(|folder| of_node(folder, id)),
            disk_bytes: self.disk_bytes,
        }
    }
}

fn yes() -> bool {
    true
}

fn default_connections_max() -> usize {
    throng_gateway::CONNECTIONS_MAX
}

/// One core node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeEntry {
    /// The id, also in the node's certificate.
    pub id: u64,
    /// Where it listens for nodes and edges (UDP), and where others reach it unless `advertise` says otherwise.
    pub addr: HostPort,
    /// Where others reach it when that is another address than `addr`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advertise: Option<HostPort>,
    /// Where it stands, which says who is to lead and is shown to operators.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<Region>,
    /// HTTP for health and metrics; the node's own entry needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observe: Option<HostPort>,
    /// Where the node serves the Server API (TCP); the node's own entry needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_api: Option<HostPort>,
}

impl NodeEntry {
    /// Where others reach the node.
    pub fn address(&self) -> String {
        self.advertise.as_ref().unwrap_or(&self.addr).to_string()
    }

    /// What others are told instead of the IP address that the node listens at.
    pub fn advertised(&self) -> Option<String> {
        let is_named = self.advertise.is_some() || self.addr.ip().is_none();
        is_named.then(|| self.address())
    }
}

/// One edge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EdgeEntry {
    /// The id, also in the edge's certificate.
    pub id: u64,
    /// Where it stands, for operators.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<Region>,
    /// Where it listens for clients (UDP).
    pub listen: HostPort,
    /// Where clients reach it when that is another address than `listen`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advertise: Option<HostPort>,
    /// HTTP for health and metrics; the edge's own entry needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observe: Option<HostPort>,
    /// Where it takes clients by WebSocket (TCP); the edge's own entry needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web_socket: Option<HostPort>,
}

impl EdgeEntry {
    /// Where clients reach the edge; `None` if nothing says so, since it listens at all addresses.
    pub fn address(&self) -> Option<&HostPort> {
        let said = self.advertise.as_ref().unwrap_or(&self.listen);
        said.is_a_place().then_some(said)
    }
}

/// Where certificates come from: a development CA on this machine, or files.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsFiles {
    /// Folder of a development CA; made if absent, and everything else is issued from it.
    #[serde(default, deserialize_with = "filled", skip_serializing_if = "Option::is_none")]
    pub development_ca: Option<PathBuf>,
    /// The CA of the cluster wire.
    #[serde(default, deserialize_with = "filled", skip_serializing_if = "Option::is_none")]
    pub ca: Option<PathBuf>,
    /// This node's certificate on the cluster wire.
    #[serde(default, deserialize_with = "filled", skip_serializing_if = "Option::is_none")]
    pub cert: Option<PathBuf>,
    /// Its key.
    #[serde(default, deserialize_with = "filled", skip_serializing_if = "Option::is_none")]
    pub key: Option<PathBuf>,
    /// The certificate that clients of an edge, or back ends at a core node, see.
    #[serde(default, deserialize_with = "filled", skip_serializing_if = "Option::is_none")]
    pub client_cert: Option<PathBuf>,
    /// Its key.
    #[serde(default, deserialize_with = "filled", skip_serializing_if = "Option::is_none")]
    pub client_key: Option<PathBuf>,
}

/// An empty name of a file is none: templates of configurations leave such behind.
fn filled<'de, D: Deserializer<'de>>(from: D) -> Result<Option<PathBuf>, D::Error> {
    let named = Option::<PathBuf>::deserialize(from)?;
    Ok(named.filter(|path| !path.as_os_str().is_empty()))
}

/// Shards of a new cluster; ignored once a cluster exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShardCounts {
    /// Management shards.
    pub management: u32,
    /// Message shards.
    pub message: u32,
    /// Session shards. A file from before there were any names none.
    #[serde(default = "session_shards")]
    pub session: u32,
    /// Voting replicas of each shard.
    pub replicas: usize,
}

impl Default for ShardCounts {
    fn default() -> Self {
        Self {
            management: 4,
            // Clusters whose configurations do not say it have so many, and a node that joins one needs the same. New clusters do
            // better with fewer: the example says how many.
            message: 8,
            session: session_shards(),
            replicas: 3,
        }
    }
}

fn session_shards() -> u32 {
    2
}

/// Which core nodes are to lead.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LeaderWish {
    /// Regions and ids of core nodes, the first to lead first. If it is empty, leaders stay where they are.
    pub prefer: Vec<Preferred>,
}

/// How much of each shard's log a node keeps, and whether it looks through its store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct StorageSettings {
    /// Log entries of a shard between snapshots.
    pub snapshot_every: u64,
    /// Log entries of a shard kept from before a snapshot.
    pub log_keep: u64,
    /// Reads the whole store at the start, and gets the data from the other nodes if it is damaged.
    pub check: bool,
}

impl Default for StorageSettings {
    fn default() -> Self {
        let Storage {
            snapshot_every,
            log_keep,
            ..
        } = Storage::default();
        Self {
            snapshot_every,
            log_keep,
            check: true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::config::CORE_EXAMPLE;

    #[test]
    fn a_folder_may_have_the_place_of_the_id_in_its_name() {
        let mut file: CoreFile = toml::from_str(CORE_EXAMPLE).expect("valid");
        file.id = 7;
        assert_eq!(file.folder(), Path::new("throng-data-by-hand/core-7"));
        for name in ["x", "x {id}", "{{id}}", "{{{id}}}", "{id}{id}", "{{id}", "{id"] {
            let folder = Path::new("/data").join(name).join("core-7");
            file.data = CoreFile::data_at(&folder);
            assert_eq!(file.folder(), folder);
        }
    }
}
