//! `throng core` and `throng gateway`: run one node from its configuration file until a signal stops it.

mod check;
mod data_dir;
mod new_ca;
mod peers;
mod ports;
mod preflight;
pub mod recover;
mod reload;
mod repair;
mod validate;

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, OptionFuture};
use throng_core::{CoreConfig, CoreError, CoreNode, Leaders, PeerConfig, Starting};
use throng_gateway::{ClientTlsFiles, ClusterTlsFiles, CoreAddress, Gateway, GatewayConfig, GatewayError};
use throng_output::collect::CollectTree as _;
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_output::signals::{Hangups, Signals};
use throng_protocol::cluster::PeerId;
use throng_protocol::ids::{EdgeId, NodeId};
use throng_server_api::moderation::hook_client;
use throng_transport::{WORKERS_MAX, os_limits};
use tokio::time::Instant;

pub use self::check::CheckArgs;
pub(crate) use self::check::check;
use self::data_dir::Owner;
use self::ports::Ports;
pub(crate) use self::ports::{server_api_bind_failure, server_api_in_use};
pub use self::recover::RecoverArgs;
use self::reload::{RunningCore, RunningEdge};
use crate::config::{
    CoreFile, EdgeEntry, GatewayFile, NodeEntry, NodeFile, Overlay, Sources, Text, unused_warnings,
};
use crate::{files, push, search, server_api, tls};

/// Timeout of a graceful shutdown. A second signal ends it at once.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(8);

/// Timeout of a graceful shutdown under `up`. It is shorter because `up` drains edges and core nodes one after the other.
const SUPERVISED_DRAIN_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a supervised node waits for its predecessor to release the ports and the store: after a `kill -9` of `up`, the old
/// processes exit by themselves a moment later.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(5);

/// Retry interval while waiting for the predecessor.
const TAKEOVER_RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Stands in for an address that has not been resolved yet.
const UNRESOLVED: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0));

/// The arguments of `throng core` and `throng gateway`.
#[derive(Debug, Clone, clap::Args)]
pub struct NodeArgs {
    /// The configuration file; `throng config` prints an example
    #[arg(long)]
    config: PathBuf,
    /// The id of this node, which selects its entry in the file: a number, a name that ends in an ordinal (throng-core-0 is id
    /// 1), or `hostname` for this machine's name
    #[arg(long)]
    id: Option<String>,
    /// Override a setting of the file and the environment; repeatable
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// Exit when stdin closes (used by `throng up`)
    #[arg(long, hide = true)]
    supervised: bool,
}

impl NodeArgs {
    /// Parses the file with the environment and the flags on top.
    fn parse<T: NodeFile>(&self, text: &Text) -> Result<(T, Sources), Failure> {
        let schema = T::schema();
        let names = std::env::vars_os().map(|(name, _)| name);
        for hint in unused_warnings(&schema, names) {
            tracing::warn!("{hint}");
        }
        let mut overlay = Overlay::environment(&schema, std::env::vars_os())?;
        overlay.flags(&self.settings)?;
        if let Some(id) = &self.id {
            overlay.id(id);
        }
        text.parse(&overlay)
    }

    /// The validated file of a core node, without the checks of [`preflight`]: for a reload or a recovery.
    fn core_file(&self) -> Result<CoreFile, Failure> {
        let (file, sources) = self.parse(&Text::read(&self.config)?)?;
        validate::core(&file, &sources)?;
        Ok(file)
    }

    /// The validated file of an edge, without the checks of [`preflight`]: for a reload.
    fn gateway_file(&self) -> Result<GatewayFile, Failure> {
        let (file, sources) = self.parse(&Text::read(&self.config)?)?;
        validate::gateway(&file, &sources)?;
        Ok(file)
    }

    fn takeover_timeout(&self) -> Duration {
        if self.supervised {
            TAKEOVER_TIMEOUT
        } else {
            Duration::ZERO
        }
    }

    fn drain_timeout(&self) -> Duration {
        if self.supervised {
            SUPERVISED_DRAIN_TIMEOUT
        } else {
            DRAIN_TIMEOUT
        }
    }
}

/// Runs a core node.
pub fn core(args: NodeArgs) -> LocalBoxFuture<'static, Result<Exit, Failure>> {
    os_limits::prepare();
    Box::pin(core_with_restarts(args))
}

async fn core_with_restarts(args: NodeArgs) -> Result<Exit, Failure> {
    let (mut signals, mut hangups) = (Signals::listen(args.supervised)?, Hangups::listen()?);
    let mut stale = run_core(&args, None, &mut signals, &mut hangups).await?;
    while stale.is_some() {
        stale = run_core(&args, stale, &mut signals, &mut hangups).await?;
    }
    Ok(Exit::Holds)
}

/// Runs a core node until it stops. Returns its data directory if the store is stale and the node must restart without it; the next
/// call gets that as `stale`.
async fn run_core(
    args: &NodeArgs,
    stale: Option<PathBuf>,
    signals: &mut Signals,
    hangups: &mut Hangups,
) -> Result<Option<PathBuf>, Failure> {
    let (file, sources, providers, store) = preflight::core(args, &Text::read(&args.config)?)?;
    let (webhook_policy, webhook_transport) = file.webhooks.load(&sources)?;
    let Some((ports, starting)) = Ports::await_core(local_node(&file)?, signals.next()).await? else {
        return Ok(None);
    };
    // A node that has just stopped may hold its ports a moment longer.
    let takeover = stale
        .as_ref()
        .map_or(args.takeover_timeout(), |_| TAKEOVER_TIMEOUT);
    if let Some(data) = stale {
        repair::quarantine_stale(&data).await?;
    }
    new_ca::check_core(&file).await?;
    let annotate = |failure| validate::annotate_path(failure, &sources, &file.tls, Some(file.data_dir()));
    let config = core_config(&file, &ports).map_err(annotate)?;
    let deadline = Instant::now() + takeover;
    // Check the store before opening any other port, because that may take long.
    let known_corruption = tokio::select! {
        known_corruption = repair::prepare(&file, &ports, deadline, &starting) => known_corruption.map_err(annotate)?,
        () = signals.next() => return Ok(None),
    };
    // Bind before the node starts, so that it does not join the cluster if the port is unavailable.
    let listen = |addr| server_api::listen(&file, addr, takeover);
    let port = OptionFuture::from(ports.server_api.map(listen));
    let port = port.await.transpose().map_err(annotate)?;
    search::remove_orphans(&file);
    let node = start_core(takeover, &file, &config, &ports, starting).await;
    let node = node.map_err(annotate)?;
    node.host_hooks(hook_client(&webhook_transport));
    let store_origin = files::attach(&node, store, &file.settings.files);
    search::attach(&node, &file, &sources)?;
    let push = push::EngineHandle::start(&node, providers).await?;
    let webhooks = crate::webhooks::Worker::start(node.back_ends(), webhook_transport);
    publish_addresses(&node, local_node(&file)?);
    claim(&file, &config.data).await?;
    let running = RunningCore {
        args,
        node: &node,
        initial: &file,
        current: file.clone(),
        server_api: port.as_ref().map(|(port, _)| port.renewal()),
    };
    let back_ends = port.map(|(port, certificate)| {
        node.certificates().record(server_api::CERTIFICATE, certificate);
        server_api::serve(port, node.back_ends(), webhook_policy, store_origin)
    });
    let mut corruption = None;
    let mut stale = None;
    tokio::select! {
        () = signals.next() => {}
        () = node.wait() => {}
        reason = repair::await_repair(&file, &node, known_corruption) => corruption = Some(reason),
        () = repair::await_resync(&file, &node) => stale = Some(config.data.clone()),
        never = repair::remove_quarantined(&config.data, &node) => match never {},
        never = print_ready(args.supervised, node.serving()) => match never {},
        never = reload::reload_loop(hangups, running) => match never {},
    }
    tokio::select! {
        () = drain_core(&node, push, webhooks, back_ends, args.drain_timeout()) => {}
        () = signals.next() => stale = None,
    }
    match corruption {
        None => Ok(stale),
        Some(reason) => Err(Failure::new(
            format!("the store is damaged: {reason}"),
            config.data.display().to_string(),
            "restart the node: it then restores its data from the other nodes",
        )),
    }
}

fn publish_addresses(node: &CoreNode, me: &NodeEntry) {
    let [observe, server_api] =
        [&me.observe, &me.server_api].map(|address| address.as_ref().map(ToString::to_string));
    node.publish_addresses(observe, server_api);
}

/// Shuts a core node down gracefully.
async fn drain_core(
    node: &CoreNode,
    push: Option<push::EngineHandle>,
    webhooks: crate::webhooks::Worker,
    back_ends: Option<server_api::ApiHandle>,
    timeout: Duration,
) {
    // Stop push and webhook delivery first, while the node still leads the shards that store their progress.
    let started = Instant::now();
    let push = OptionFuture::from(push.map(push::EngineHandle::stop));
    tokio::join!(push, webhooks.stop());
    let timeout = timeout.saturating_sub(started.elapsed());
    // Stop the Server API during the drain: the node still answers requests in flight, and a slow one does not delay the drain.
    let served = async {
        if let Some(serving) = back_ends {
            serving.stop().await;
        }
    };
    tokio::join!(served, node.drain(timeout));
}

/// Records the owner of the data directory. The node may already run on this thread, which must not block on the fsync.
async fn claim(file: &CoreFile, data: &Path) -> Result<(), Failure> {
    let file = file.clone();
    let dir = data.to_owned();
    let claimed = tokio::task::spawn_blocking(move || Owner::from_config(&file).claim(&dir)).await;
    claimed.map_err(|error| Failure::io("claiming", data, &error.into()))?
}

/// Starts a core node, and retries while its predecessor still holds the store or a port.
async fn start_core(
    takeover: Duration,
    file: &CoreFile,
    config: &CoreConfig,
    ports: &Ports,
    starting: Starting,
) -> Result<CoreNode, Failure> {
    starting.set_wait_reason("the node is opening its store".to_owned());
    let deadline = Instant::now() + takeover;
    loop {
        match CoreNode::start_observed(config.clone(), file.settings.clone(), starting.listener()).await {
            Ok(node) => return Ok(node),
            Err(CoreError::Locked { .. } | CoreError::AddressInUse { .. }) if Instant::now() < deadline => {
                tokio::time::sleep(TAKEOVER_RETRY_INTERVAL).await;
            }
            Err(error) => return Err(core_failure(&error, ports)),
        }
    }
}

/// Runs an edge.
pub fn gateway(args: NodeArgs) -> LocalBoxFuture<'static, Result<Exit, Failure>> {
    os_limits::prepare();
    Box::pin(run_gateway(args))
}

async fn run_gateway(args: NodeArgs) -> Result<Exit, Failure> {
    let mut signals = Signals::listen(args.supervised)?;
    let mut hangups = Hangups::listen()?;
    let (file, sources) = preflight::gateway(&args, &Text::read(&args.config)?)?;
    let Some((ports, starting)) = Ports::await_edge(local_edge(&file)?, signals.next()).await? else {
        return Ok(Exit::Holds);
    };
    new_ca::check_edge(&file).await?;
    let annotate = |failure| validate::annotate_path(failure, &sources, &file.tls, None);
    let config = gateway_config(&file, &ports).map_err(annotate)?;
    let mut settings = file.settings.clone();
    if args.supervised && settings.workers.is_none() {
        // The edge shares the machine with the other nodes of `up`, so use the thread count that `up` has assigned to it.
        settings.workers = throng_output::threads::configured()?.map(|threads| threads.min(WORKERS_MAX));
    }
    let deadline = Instant::now() + args.takeover_timeout();
    starting.set_wait_reason("the edge is opening its ports and its history cache".to_owned());
    let gateway = loop {
        match Gateway::start_observed(config.clone(), settings.clone(), starting.listener()).await {
            Ok(gateway) => break gateway,
            Err(GatewayError::AddressInUse { .. }) if Instant::now() < deadline => {
                tokio::time::sleep(TAKEOVER_RETRY_INTERVAL).await;
            }
            Err(error) => return Err(annotate(gateway_failure(&error, &ports))),
        }
    };
    drop(starting);
    let running = RunningEdge {
        args: &args,
        edge: &gateway,
        initial: &file,
        current: file.clone(),
    };
    tokio::select! {
        () = signals.next() => {}
        never = print_ready(args.supervised, gateway.ready()) => match never {},
        never = reload::reload_loop(&mut hangups, running) => match never {},
    }
    tokio::select! {
        _ = gateway.drain(args.drain_timeout()) => {}
        () = signals.next() => {}
    }
    Ok(Exit::Holds)
}

/// Prints `ready`: under `up` when the node serves requests, otherwise as soon as it listens. A script may wait for this line before
/// it starts the next node, without which there is no quorum. `/readyz` and the log report full readiness.
async fn print_ready(supervised: bool, serves: impl Future<Output = ()>) -> Infallible {
    if supervised {
        output::announce("started");
        serves.await;
    }
    output::announce("ready");
    std::future::pending().await
}

/// This node's entry in `nodes`.
fn local_node(file: &CoreFile) -> Result<&NodeEntry, Failure> {
    entry_with_id("nodes", &file.nodes, |node| node.id, file.id)
}

/// This edge's entry in `edges`.
fn local_edge(file: &GatewayFile) -> Result<&EdgeEntry, Failure> {
    entry_with_id("edges", &file.edges, |edge| edge.id, file.id)
}

/// The entry of a list that has the id of this process.
fn entry_with_id<'a, T>(list: &str, entries: &'a [T], key: fn(&T) -> u64, id: u64) -> Result<&'a T, Failure> {
    entries.iter().find(|entry| key(entry) == id).ok_or_else(|| {
        let ids: Vec<String> = entries.iter().map(|entry| key(entry).to_string()).collect();
        Failure::usage(
            format!("`id` is {id}, but the ids in `{list}` are [{}]", ids.join(", ")),
            "the configuration",
            format!("add an entry to `{list}`, or pass another --id"),
        )
    })
}

/// The peer addresses of core nodes.
fn nodes<'a>(entries: impl Iterator<Item = &'a NodeEntry>) -> Vec<PeerConfig> {
    let entry = |node: &NodeEntry| PeerConfig {
        id: NodeId(node.id),
        address: node.address(),
    };
    entries.map(entry).collect()
}

fn core_config(file: &CoreFile, ports: &Ports) -> Result<CoreConfig, Failure> {
    let me = local_node(file)?;
    let files = tls::node(&file.tls, PeerId::Core(NodeId(file.id)), &file.cluster)?;
    Ok(CoreConfig {
        listen: ports.listen,
        observe: ports.observe,
        tls: throng_core::TlsFiles {
            ca: files.ca,
            cert: files.cert,
            key: files.key,
        },
        ..core_config_without_io(file, me)
    })
}

/// The library configuration, with placeholders for resolved addresses and certificate files.
fn core_config_without_io(file: &CoreFile, me: &NodeEntry) -> CoreConfig {
    CoreConfig {
        id: NodeId(file.id),
        cluster: file.cluster.clone(),
        listen: UNRESOLVED,
        advertise: me.advertised(),
        data: file.data_dir(),
        observe: None,
        tls: throng_core::TlsFiles {
            ca: PathBuf::new(),
            cert: PathBuf::new(),
            key: PathBuf::new(),
        },
        peers: nodes(file.nodes.iter().filter(|node| node.id != file.id)),
        shards: Default::default(),
        timings: Default::default(),
        leaders: leaders(file),
        storage: Default::default(),
        group_limits: Default::default(),
        clients_create_groups: Default::default(),
    }
    .with_settings(&file.settings)
}

/// A warning about edges that clients cannot be redirected to. A single edge has no other that would redirect them.
fn redirect_warning(edges: &[EdgeEntry]) -> Option<String> {
    let unnamed = edges.iter().filter(|edge| edge.address().is_none());
    let unnamed: Vec<String> = unnamed.map(|edge| edge.id.to_string()).collect();
    (edges.len() > 1 && !unnamed.is_empty()).then(|| {
        format!(
            "edge {} listens on a wildcard address and has no `advertise`, so a draining edge cannot redirect clients to it: add \
             advertise = \"HOST:PORT\" to its entry in `edges`",
            unnamed.join(", ")
        )
    })
}

/// The regions of the nodes, for leader placement.
fn leaders(file: &CoreFile) -> Leaders {
    let regions = file
        .nodes
        .iter()
        .filter_map(|node| Some((NodeId(node.id), node.region.clone()?)));
    Leaders {
        regions: regions.collect_tree(),
        ..Leaders::default()
    }
}

fn gateway_config(file: &GatewayFile, ports: &Ports) -> Result<GatewayConfig, Failure> {
    let me = local_edge(file)?;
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
        ..gateway_config_without_io(file, me)
    })
}

/// The library configuration, with placeholders for resolved addresses and certificate files.
fn gateway_config_without_io(file: &GatewayFile, me: &EdgeEntry) -> GatewayConfig {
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
        workers: None,
        web_socket: None,
        web_origins: Vec::new(),
        pages: Default::default(),
        limits: Default::default(),
    }
    .with_settings(&file.settings)
}

/// The seed nodes of an edge.
fn cores(file: &GatewayFile) -> Vec<CoreAddress> {
    let core = |node: &NodeEntry| CoreAddress {
        id: NodeId(node.id),
        address: node.address(),
    };
    file.nodes.iter().map(core).collect()
}

/// The addresses to which a draining edge redirects its clients.
fn other_edges(file: &GatewayFile, local_id: u64) -> Vec<String> {
    let others = file.edges.iter().filter(|edge| edge.id != local_id);
    others
        .filter_map(|edge| edge.address().map(ToString::to_string))
        .collect()
}

fn core_failure(error: &CoreError, ports: &Ports) -> Failure {
    match error {
        CoreError::AddressInUse { address } => ports.in_use(*address),
        CoreError::Listen { address, reason } => ports.bind_failure(*address, reason),
        CoreError::Tls(error) => tls::failure(error),
        // Do not suggest another directory: the same node would then run twice, once without its votes and log.
        CoreError::Locked { path } => Failure::new(
            "another throng process is running on this data directory",
            path.display().to_string(),
            "stop it first (Ctrl-C or SIGTERM drains it)",
        ),
        CoreError::NewerFormat { path, found, known } => Failure::newer_format(path, *found, *known),
        CoreError::DiskFull { path } => Failure::disk_full(path),
        CoreError::OtherNodes { path, .. } => Failure::usage(
            error.to_string(),
            path.display().to_string(),
            "correct `nodes`: a core node keeps its id and its data for the lifetime of its cluster; or correct `data`, if it \
             is the data directory of another cluster; nothing was changed",
        ),
        other => Failure::new(other.to_string(), "throng core", "correct it and start again"),
    }
}

fn gateway_failure(error: &GatewayError, ports: &Ports) -> Failure {
    match error {
        GatewayError::AddressInUse { address } => ports.in_use(*address),
        GatewayError::Listen { address, reason } => ports.bind_failure(*address, reason),
        GatewayError::Tls(error) => tls::failure(error),
        other => Failure::new(other.to_string(), "throng gateway", "correct it and start again"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn clients_are_redirected_only_to_reachable_edge_addresses() {
        let dir = tempfile::tempdir().expect("a folder");
        let mut file: GatewayFile = crate::config::parsed_example();
        file.tls.development_ca = Some(dir.path().to_owned());
        let redirects = async |listen: &str, advertise: Option<&str>| {
            let mut file = file.clone();
            file.edges[1].listen = listen.parse().expect("an address");
            file.edges[1].advertise = advertise.map(|text| text.parse().expect("an address"));
            let ports = Ports::for_edge(&file.edges[0]).await.expect("no name");
            let config = gateway_config(&file, &ports).expect("valid");
            (config.edges, redirect_warning(&file.edges).is_some())
        };
        let at = |address: &str| vec![address.to_owned()];
        assert_eq!(
            redirects("10.0.0.5:7443", None).await,
            (at("10.0.0.5:7443"), false)
        );
        let public = Some("edge-2.example:443");
        for listen in ["0.0.0.0:7443", "[::]:7443", "10.0.0.5:7443"] {
            assert_eq!(redirects(listen, public).await, (at("edge-2.example:443"), false));
        }
        assert_eq!(redirects("0.0.0.0:7443", None).await, (vec![], true));
        assert_eq!(redirects("[::]:7443", None).await, (vec![], true));
        let mut single = file.edges[0].clone();
        single.listen = "0.0.0.0:7443".parse().expect("an address");
        assert_eq!(redirect_warning(&[single]), None);
    }
}
