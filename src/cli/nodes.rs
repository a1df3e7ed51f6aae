//! `throng core` and `throng gateway`: one node from its configuration, until it is told to stop.

mod data_folder;
mod others;
mod ports;
pub mod recover;
mod reload;
mod repair;
mod validate;

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::de::DeserializeOwned;
use throng_core::{CoreConfig, CoreError, CoreNode, InitialShards, Leaders, PeerConfig, Storage};
use throng_gateway::{
    ClientTlsFiles, ClusterTlsFiles, CoreAddress, Gateway, GatewayConfig, GatewayError, GatewayLimits,
};
use throng_protocol::cluster::PeerId;
use throng_protocol::ids::{EdgeId, NodeId};
use throng_transport::WORKERS_MAX;
use tokio::time::Instant;

use self::data_folder::Owner;
use self::ports::Ports;
pub use self::ports::{server_api_in_use, server_api_unusable};
pub use self::recover::RecoverArgs;
use self::reload::{RunningCore, RunningEdge};
use super::config::{
    CORE_EXAMPLE, CoreFile, EdgeEntry, GATEWAY_EXAMPLE, GatewayFile, NodeEntry, Overlay, Sources, load,
    without_effect,
};
use super::failure::{Exit, Failure};
use super::server_api;
use super::signals::{Hangups, Signals};
use super::tell;
use super::tls;

/// How long a drain may take; a second signal ends it at once.
const DRAIN: Duration = Duration::from_secs(8);

/// The same under `up`, which drains edges and core nodes one after the other.
const DRAIN_SUPERVISED: Duration = Duration::from_secs(3);

/// How long a supervised node waits for what its predecessor held: after a `kill -9` of `up` the old
/// processes end by themselves, a moment later.
const PREDECESSOR: Duration = Duration::from_secs(5);

/// Between two attempts to take over.
const TAKE_OVER_PAUSE: Duration = Duration::from_millis(50);

/// Stands in for an address that has not been resolved yet.
const UNRESOLVED: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0));

/// The arguments of both.
#[derive(Debug, Clone, clap::Args)]
pub struct NodeArgs {
    /// The configuration; `throng config` prints an example
    #[arg(long)]
    config: PathBuf,
    /// Which of the nodes in the configuration this process is
    #[arg(long)]
    id: Option<u64>,
    /// A setting over file and environment
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// End when stdin closes (used by `throng up`)
    #[arg(long, hide = true)]
    supervised: bool,
}

impl NodeArgs {
    fn load<T: DeserializeOwned>(&self, prefix: &str, example: &str) -> Result<(T, Sources), Failure> {
        let names = std::env::vars_os().map(|(name, _)| name);
        for advice in without_effect(prefix, example, names) {
            tracing::warn!("{advice}");
        }
        let mut overlay = Overlay::environment(prefix, example, std::env::vars_os())?;
        overlay.flags(&self.settings)?;
        if let Some(id) = self.id {
            overlay.flag("id", &id.to_string());
        }
        load(&self.config, example, &overlay)
    }

    fn core_file(&self) -> Result<CoreFile, Failure> {
        let (file, sources) = self.load("THRONG_CORE", CORE_EXAMPLE)?;
        validate::core(&file, &sources)?;
        Ok(file)
    }

    fn gateway_file(&self) -> Result<GatewayFile, Failure> {
        let (file, sources) = self.load("THRONG_GATEWAY", GATEWAY_EXAMPLE)?;
        validate::gateway(&file, &sources)?;
        Ok(file)
    }

    fn take_over(&self) -> Duration {
        if self.supervised {
            PREDECESSOR
        } else {
            Duration::ZERO
        }
    }

    fn drain(&self) -> Duration {
        if self.supervised { DRAIN_SUPERVISED } else { DRAIN }
    }
}

/// Runs a core node.
pub async fn core(args: NodeArgs) -> Result<Exit, Failure> {
    let (mut signals, mut hangups) = (Signals::listen(args.supervised)?, Hangups::listen()?);
    let file = args.core_file()?;
    let ports = Ports::of_core(own(&file)?).await?;
    ports.check()?;
    let naming_path = |failure| validate::naming_path(failure, &file.tls, Some(file.folder()));
    // Before anything is made for it, certificates too. `up` owns its folder, and says itself whose it is.
    if !args.supervised {
        Owner::of(&file).check(&file.folder()).map_err(naming_path)?;
    }
    recover::refuse_half(&file.folder())?;
    let config = core_config(&file, &ports).map_err(naming_path)?;
    let until = Instant::now() + args.take_over();
    // Before its ports are open, as this may take long.
    let known = tokio::select! {
        known = repair::prepare(&file, &ports, until) => known.map_err(naming_path)?,
        () = signals.next() => return Ok(Exit::Holds),
    };
    // Before the node: one that cannot have its port takes no part in the cluster.
    let port = match ports.server_api {
        Some(addr) => Some(
            server_api::listen(&file.tls, addr, args.take_over())
                .await
                .map_err(naming_path)?,
        ),
        None => None,
    };
    let node = start_core(&args, &config, &ports).await.map_err(naming_path)?;
    claim(&file, &config.data).await?;
    let running = RunningCore {
        args: &args,
        node: &node,
        began: &file,
        now: file.clone(),
        server_api: port.as_ref().map(|(port, _)| port.renewal()),
    };
    let back_ends = port.map(|(port, certificate)| {
        node.certificates().begin(server_api::CERTIFICATE, certificate);
        server_api::serve(port, node.back_ends())
    });
    let mut damage = None;
    tokio::select! {
        () = signals.next() => {}
        () = node.wait() => {}
        reason = repair::due(&file, &node, known) => damage = Some(reason),
        never = repair::tidy(&config.data, &node) => match never {},
        never = say_ready(args.supervised, node.ready()) => match never {},
        never = reload::keep(&mut hangups, running) => match never {},
    }
    let drained = async {
        // Together: what back ends have asked for the node still answers, and a slow one holds nothing up.
        let served = async {
            if let Some(serving) = back_ends {
                serving.stop().await;
            }
        };
        tokio::join!(served, node.drain(args.drain()));
    };
    tokio::select! {
        () = drained => {}
        () = signals.next() => {}
    }
    match damage {
        None => Ok(Exit::Holds),
        Some(reason) => Err(Failure::new(
            format!("the store is damaged: {reason}"),
            config.data.display().to_string(),
            "start the node again: it gets its data from the others then",
        )),
    }
}

/// Writes down whose the data folder is. The node runs already, maybe on this thread, which must not wait for the sync.
async fn claim(file: &CoreFile, data: &Path) -> Result<(), Failure> {
    let (file, folder) = (file.clone(), data.to_owned());
    let claimed = tokio::task::spawn_blocking(move || Owner::of(&file).claim(&folder)).await;
    claimed.map_err(|error| Failure::io("claiming", data, &error.into()))?
}

/// Starts a core node. Waits for what its predecessor held.
async fn start_core(args: &NodeArgs, config: &CoreConfig, ports: &Ports) -> Result<CoreNode, Failure> {
    let until = Instant::now() + args.take_over();
    loop {
        match CoreNode::start(config.clone()).await {
            Ok(node) => return Ok(node),
            Err(CoreError::Locked { .. } | CoreError::AddressInUse { .. }) if Instant::now() < until => {
                tokio::time::sleep(TAKE_OVER_PAUSE).await;
            }
            Err(error) => return Err(core_failure(&error, ports)),
        }
    }
}

/// Runs an edge.
pub async fn gateway(args: NodeArgs) -> Result<Exit, Failure> {
    let (mut signals, mut hangups) = (Signals::listen(args.supervised)?, Hangups::listen()?);
    let file = args.gateway_file()?;
    let ports = Ports::of_edge(own_edge(&file)?).await?;
    ports.check()?;
    let naming_path = |failure| validate::naming_path(failure, &file.tls, None);
    let mut config = gateway_config(&file, &ports).map_err(naming_path)?;
    if args.supervised && config.workers.is_none() {
        // It shares the machine with the other nodes of `up`, which has set its share of threads.
        config.workers = super::threads()?.map(|threads| threads.min(WORKERS_MAX));
    }
    if let Some(advice) = unnamed(&file.edges) {
        tracing::warn!("{advice}");
    }
    let until = Instant::now() + args.take_over();
    let gateway = loop {
        match Gateway::start_behind(config.clone(), validate::balancers(&file)).await {
            Ok(gateway) => break gateway,
            Err(GatewayError::AddressInUse { .. }) if Instant::now() < until => {
                tokio::time::sleep(TAKE_OVER_PAUSE).await;
            }
            Err(error) => return Err(naming_path(gateway_failure(&error, &ports))),
        }
    };
    let running = RunningEdge {
        args: &args,
        edge: &gateway,
        began: &file,
        now: file.clone(),
    };
    tokio::select! {
        () = signals.next() => {}
        never = say_ready(args.supervised, gateway.ready()) => match never {},
        never = reload::keep(&mut hangups, running) => match never {},
    }
    tokio::select! {
        _ = gateway.drain(args.drain()) => {}
        () = signals.next() => {}
    }
    Ok(Exit::Holds)
}

/// Says that the node is ready. To `up` that is when it serves. Others are told when it listens and takes part: they may
/// start the next one only then, without which this one never serves. `/readyz` and the log tell them the rest.
async fn say_ready(supervised: bool, serves: impl Future<Output = ()>) -> Infallible {
    if supervised {
        serves.await;
    }
    tell::announce("ready");
    std::future::pending().await
}

/// The entry of the node that a configuration is for.
fn own(file: &CoreFile) -> Result<&NodeEntry, Failure> {
    the_one("nodes", &file.nodes, |node| node.id, file.id)
}

/// The entry of the edge that a configuration is for.
fn own_edge(file: &GatewayFile) -> Result<&EdgeEntry, Failure> {
    the_one("edges", &file.edges, |edge| edge.id, file.id)
}

/// Refuses core nodes that others would reach at one address or nowhere, or would know by one id.
fn distinct(nodes: &[NodeEntry]) -> Result<(), Failure> {
    for (place, node) in nodes.iter().enumerate() {
        the_one("nodes", nodes, |node| node.id, node.id)?;
        if let Some(nowhere) = node.advertise.as_ref().filter(|addr| !addr.is_a_place()) {
            return Err(Failure::usage(
                format!("others cannot reach core node {} at {nowhere}", node.id),
                format!("{nowhere} (nodes.advertise)"),
                "write the host and port at which they do, or leave `advertise` out",
            ));
        }
        let address = node.address();
        let same = |other: &&NodeEntry| other.address() == address && !address.ends_with(":0");
        if let Some(other) = nodes[..place].iter().find(same) {
            return Err(Failure::usage(
                format!("core nodes {} and {} have the same address", other.id, node.id),
                format!("{address} (nodes.addr)"),
                "correct one, or say by `advertise` where others reach each of them",
            ));
        }
    }
    Ok(())
}

/// The entry of a list that has the id of this process.
fn the_one<'a, T>(list: &str, entries: &'a [T], of: fn(&T) -> u64, id: u64) -> Result<&'a T, Failure> {
    let mut found = entries.iter().filter(|entry| of(entry) == id);
    match (found.next(), found.next()) {
        (Some(entry), None) => Ok(entry),
        (Some(_), Some(_)) => Err(Failure::usage(
            format!("`{list}` has two entries with the id {id}"),
            "the configuration",
            "give each an id of its own",
        )),
        (None, _) => {
            let ids: Vec<String> = entries.iter().map(|entry| of(entry).to_string()).collect();
            Err(Failure::usage(
                format!("`id` is {id}, and `{list}` has only {}", ids.join(", ")),
                "the configuration",
                format!("add an entry to `{list}`, or give another --id"),
            ))
        }
    }
}

/// Core nodes as others of them look for them.
fn nodes<'a>(entries: impl Iterator<Item = &'a NodeEntry>) -> Vec<PeerConfig> {
    let entry = |node: &NodeEntry| PeerConfig {
        id: NodeId(node.id),
        address: node.address(),
    };
    entries.map(entry).collect()
}

fn core_config(file: &CoreFile, ports: &Ports) -> Result<CoreConfig, Failure> {
    let me = own(file)?;
    let files = tls::node(&file.tls, PeerId::Core(NodeId(file.id)), &file.cluster)?;
    Ok(CoreConfig {
        listen: ports.listen,
        observe: ports.observe,
        tls: throng_core::TlsFiles {
            ca: files.ca,
            cert: files.cert,
            key: files.key,
        },
        ..core_settings(file, me)
    })
}

/// The settings that need no IO: without resolved addresses and certificates.
fn core_settings(file: &CoreFile, me: &NodeEntry) -> CoreConfig {
    CoreConfig {
        id: NodeId(file.id),
        cluster: file.cluster.clone(),
        listen: UNRESOLVED,
        advertise: me.advertised(),
        data: file.folder(),
        observe: None,
        tls: throng_core::TlsFiles {
            ca: PathBuf::new(),
            cert: PathBuf::new(),
            key: PathBuf::new(),
        },
        peers: nodes(file.nodes.iter().filter(|node| node.id != file.id)),
        shards: InitialShards {
            management: file.shards.management,
            message: file.shards.message,
            session: file.shards.session,
            replicas: file.shards.replicas,
        },
        timings: file.timings,
        leaders: leaders(file),
        storage: Storage {
            snapshot_every: file.storage.snapshot_every,
            log_keep: file.storage.log_keep,
            ..Storage::default()
        },
        group_limits: file.group_limits,
        clients_create_groups: file.clients_create_groups,
    }
}

/// What an entry lacks by which clients are sent to an edge.
fn unnamed(edges: &[EdgeEntry]) -> Option<String> {
    let unnamed = edges.iter().filter(|edge| edge.address().is_none());
    let unnamed: Vec<String> = unnamed.map(|edge| edge.id.to_string()).collect();
    (!unnamed.is_empty()).then(|| {
        format!(
            "`edges` does not say where clients reach edge {}, which listens at all addresses: an edge that stops sends nobody \
             there; write advertise = \"HOST:PORT\" into its entry",
            unnamed.join(", ")
        )
    })
}

/// Who is to lead: the wish, and where the nodes are.
fn leaders(file: &CoreFile) -> Leaders {
    let regions = file
        .nodes
        .iter()
        .filter_map(|node| Some((NodeId(node.id), node.region.clone()?)));
    Leaders {
        prefer: file.leaders.prefer.clone(),
        regions: regions.collect(),
        ..Leaders::default()
    }
}

fn gateway_config(file: &GatewayFile, ports: &Ports) -> Result<GatewayConfig, Failure> {
    let me = own_edge(file)?;
    let files = tls::node(&file.tls, PeerId::Edge(EdgeId(file.id)), &file.cluster)?;
    let (cert, key) = tls::public(&file.tls)?;
    Ok(GatewayConfig {
        listen: ports.listen,
        observe: ports.observe,
        web_socket: ports.web_socket,
        tls: ClientTlsFiles { cert, key },
        cluster_tls: ClusterTlsFiles {
            ca: files.ca,
            cert: files.cert,
            key: files.key,
        },
        ..gateway_settings(file, me)
    })
}

/// The settings that need no IO: without resolved addresses and certificates.
fn gateway_settings(file: &GatewayFile, me: &EdgeEntry) -> GatewayConfig {
    GatewayConfig {
        id: EdgeId(file.id),
        name: None,
        region: me.region.clone(),
        cluster: file.cluster.clone(),
        listen: UNRESOLVED,
        advertise: me.address().map(ToString::to_string),
        observe: None,
        cores: cores(file),
        tls: ClientTlsFiles {
            cert: PathBuf::new(),
            key: PathBuf::new(),
        },
        cluster_tls: ClusterTlsFiles {
            ca: PathBuf::new(),
            cert: PathBuf::new(),
            key: PathBuf::new(),
        },
        edges: other_edges(file, file.id),
        workers: file.workers,
        web_socket: None,
        web_origins: file.web_origins.clone(),
        pages: file.pages.of_edge(file.id),
        limits: limits(file),
    }
}

/// The core nodes as an edge looks for them.
fn cores(file: &GatewayFile) -> Vec<CoreAddress> {
    let core = |node: &NodeEntry| CoreAddress {
        id: NodeId(node.id),
        address: node.address(),
    };
    file.nodes.iter().map(core).collect()
}

/// Where an edge that stops sends its clients.
fn other_edges(file: &GatewayFile, own: u64) -> Vec<String> {
    let others = file.edges.iter().filter(|edge| edge.id != own);
    others
        .filter_map(|edge| edge.address().map(ToString::to_string))
        .collect()
}

fn limits(file: &GatewayFile) -> GatewayLimits {
    GatewayLimits {
        connections_max: file.connections_max,
        handshakes: file.handshakes,
        ..GatewayLimits::default()
    }
}

fn core_failure(error: &CoreError, ports: &Ports) -> Failure {
    match error {
        CoreError::AddressInUse { address } => ports.in_use(*address),
        CoreError::Listen { address, reason } => ports.unusable(*address, reason),
        CoreError::Tls(error) => tls::failure(error),
        // Another folder would let the same node run twice, and once without what it has promised.
        CoreError::Locked { path } => Failure::new(
            "another throng process is running on this folder",
            path.display().to_string(),
            "stop it first (Ctrl-C or SIGTERM drains it)",
        ),
        CoreError::NewerFormat { path, found, known } => Failure::newer_format(path, *found, *known),
        CoreError::DiskFull { path } => Failure::disk_full(path),
        CoreError::OtherNodes { path, .. } => Failure::usage(
            error.to_string(),
            path.display().to_string(),
            "correct `nodes`: a core node keeps its id and its data as long as its cluster lives; or correct `data`, if it \
             names the folder of another cluster; nothing was changed",
        ),
        other => Failure::new(other.to_string(), "throng core", "correct it and start again"),
    }
}

fn gateway_failure(error: &GatewayError, ports: &Ports) -> Failure {
    match error {
        GatewayError::AddressInUse { address } => ports.in_use(*address),
        GatewayError::Listen { address, reason } => ports.unusable(*address, reason),
        GatewayError::Tls(error) => tls::failure(error),
        other => Failure::new(other.to_string(), "throng gateway", "correct it and start again"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_core_node_is_advertised_at_a_place_where_others_can_reach_it() {
        let told = |address: &str| {
            let commented = "# advertise = \"core-1.example:7101\"";
            assert!(CORE_EXAMPLE.contains(commented));
            let text = CORE_EXAMPLE.replace(commented, &format!("advertise = {address:?}"));
            let file: CoreFile = toml::from_str(&text).map_err(|error| error.to_string())?;
            distinct(&file.nodes).map_err(|failure| failure.to_string())?;
            Ok::<_, String>(nodes(file.nodes.iter())[0].address.clone())
        };
        assert_eq!(told("core-1.example:7101").as_deref(), Ok("core-1.example:7101"));
        for (address, why) in [
            ("core-1.example", "`core-1.example` is not an address"),
            ("0.0.0.0:7101", "others cannot reach core node 1 at 0.0.0.0:7101"),
        ] {
            let refused = told(address).expect_err("refused");
            assert!(refused.contains(why), "{refused}");
        }
    }

    #[tokio::test]
    async fn clients_are_sent_to_edges_where_these_are_reached() {
        let dir = tempfile::tempdir().expect("a folder");
        let mut file: GatewayFile = toml::from_str(GATEWAY_EXAMPLE).expect("valid");
        file.tls.development_ca = Some(dir.path().to_owned());
        let told = async |listen: &str, advertise: Option<&str>| {
            let mut file = file.clone();
            file.edges[1].listen = listen.parse().expect("an address");
            file.edges[1].advertise = advertise.map(|text| text.parse().expect("an address"));
            let ports = Ports::of_edge(&file.edges[0]).await.expect("no name");
            let config = gateway_config(&file, &ports).expect("valid");
            (config.edges, unnamed(&file.edges).is_some())
        };
        let at = |address: &str| vec![address.to_owned()];
        assert_eq!(told("10.0.0.5:7443", None).await, (at("10.0.0.5:7443"), false));
        let public = Some("edge-2.example:443");
        for listen in ["0.0.0.0:7443", "[::]:7443", "10.0.0.5:7443"] {
            assert_eq!(told(listen, public).await, (at("edge-2.example:443"), false));
        }
        assert_eq!(told("0.0.0.0:7443", None).await, (vec![], true));
        assert_eq!(told("[::]:7443", None).await, (vec![], true));
    }
}
