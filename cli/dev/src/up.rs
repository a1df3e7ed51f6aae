//! `throng up`: a local cluster in which every node is a supervised child process with its own data directory and ports.

mod api;
mod app;
mod balance;
mod demo;
mod files;
mod layout;
mod page;
mod ports;
pub(crate) mod push;
mod restored;
mod supervisor;
mod topology;
mod web;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ffi::OsString;
use std::fs;
use std::io::Write;
use std::net::SocketAddr;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use throng_admin::cluster_file::{self, ClusterFile, NodeRecord};
use throng_admin::host_port::HostPort;
use throng_admin::{Admin, diagnosis};
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_output::signals::{Hangups, Signals};
use throng_protocol::ids::PoolId;
use throng_server::config::{CoreFile, EdgeEntry, GatewayFile, NodeEntry, TlsFiles};
use throng_server_api::{Key, staff};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;
use url::Url;

use self::api::Api;
use self::demo::Demo;
use self::files::Files;
use self::layout::{LockedDir, Process, Size};
use self::push::Push;
use self::supervisor::{Event, Plan, READY_TIMEOUT, Stop};
use self::topology::{Planes, Topology};
use crate::invocation;

/// The maximum number of start attempts. A failed start is retried only if a port turned out to be in use by another program.
const STARTS_MAX: usize = 3;

/// Ten times the default, because an unoptimised build is that much slower.
const UNOPTIMISED_SEARCH_TIMEOUT_MS: u64 = 5_000;

/// The arguments of `throng up`.
#[derive(Debug, Clone, clap::Args)]
pub struct UpArgs {
    /// Directory for all data, logs and certificates; created if missing
    #[arg(long, default_value = "throng-data")]
    pub dir: PathBuf,
    /// Number of core nodes, not counting those of --pool; by default 3, or 9 with --planes apart
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=9))]
    pub core_nodes: Option<u8>,
    /// With `apart`, nodes 1-3 hold the management plane, 4-6 the message plane and 7-9 the session plane
    #[arg(long, value_enum, default_value_t)]
    pub planes: Planes,
    /// Add a pool of three more core nodes with one message shard, for `throng ctl pools assign`
    #[arg(long, value_name = "NAME", value_parser = PoolId::new)]
    pub pool: Option<PoolId>,
    /// Place each shard on this many core nodes; a new cluster otherwise has every shard on every node
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(3..=9))]
    pub replicas: Option<u8>,
    /// Number of session shards of a new cluster (for tests, which start faster with few)
    #[arg(long, hide = true, default_value_t = 8, value_parser = clap::value_parser!(u8).range(1..=100))]
    pub session_shards: u8,
    /// Shortest election timeout in milliseconds (for tests, which must keep their leaders on a busy machine)
    #[arg(long, hide = true, value_parser = clap::value_parser!(u64).range(400..=40_000))]
    pub election_min_ms: Option<u64>,
    /// Number of edges
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=100))]
    pub edges: u8,
    /// Number of relays (edges fed by other edges); not supported, must be 0
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(0..=0))]
    pub relays: u8,
    /// Also admit web pages from this origin, such as that of a dev server; repeatable
    #[arg(long = "web-origin", value_name = "URL", value_parser = web::parse_origin)]
    pub web_origins: Vec<String>,
    /// Post offline pushes to this relay, signed with the secret in DIR/push-relay.secret
    #[arg(long, value_name = "URL", value_parser = throng_server::push::parse_url)]
    pub push_relay: Option<Url>,
    /// Send offline pushes through the push.providers entries of this TOML file (see docs/push-providers.md)
    #[arg(long, value_name = "FILE")]
    pub push_providers: Option<PathBuf>,
    /// Send Web Push notifications to the web page, signed with the key in DIR/web-push.pem; created if missing
    #[arg(long)]
    pub web_push: bool,
    /// Keep attachments at this S3 URL instead of in DIR/files, also in later runs (see docs/operate/files.md)
    #[arg(long, value_name = "s3://BUCKET/PREFIX")]
    pub files: Option<String>,
    /// Add a group with 100,000 generated members, and bots that chat in it
    #[arg(long)]
    pub demo: bool,
    /// Delete the data of earlier runs first
    #[arg(long)]
    pub fresh: bool,
    /// Exit when stdin closes (for tools that start this process)
    #[arg(long, hide = true)]
    pub supervised: bool,
}

/// Runs the cluster until a signal or a failure stops it.
pub fn run(args: UpArgs) -> LocalBoxFuture<'static, Result<Exit, Failure>> {
    Box::pin(run_up(args))
}

async fn run_up(args: UpArgs) -> Result<Exit, Failure> {
    let (topology, cores) = Topology::from_args(&args)?;
    let mut signals = Signals::listen(args.supervised)?;
    let mut hangups = Hangups::listen()?;
    let names = std::env::vars_os().map(|(name, _)| name);
    let unused = throng_server::config::for_nodes(names.filter(|name| !supervisor::is_inherited(name)));
    if !unused.is_empty() {
        output::note(format_args!(
            "ignoring {}: `up` generates its nodes' configurations",
            unused.join(", ")
        ));
    }
    let size = Size {
        cores,
        topology,
        edges: args.edges.into(),
        session_shards: args.session_shards.into(),
    };
    let mut locked = layout::acquire(&args.dir, size, args.fresh)?;
    let tls = locked.dir.join("tls");
    throng_server::tls::development_ca(
        &tls,
        &locked.layout.cluster,
        locked.layout.cores.len(),
        locked.layout.edges.len(),
    )?;
    let push = Push::prepare(&locked, &args)?;
    let mut failed = None;
    for _ in 0..STARTS_MAX {
        let moved = tokio::select! {
            moved = ports::reassign_in_use(&mut locked) => moved?,
            () = signals.next() => return Ok(Exit::Holds),
        };
        moved.iter().for_each(output::note);
        if !moved.is_empty() && locked.dir.join(cluster_file::NAME).exists() {
            // Update `cluster.json` now, so that tools do not contact the program that has taken the old port.
            file(&locked, &tls).write(&locked.dir)?;
        }
        match failed.take() {
            // The last attempt did not fail because of a port in use, so a retry would not help.
            Some(failure) if moved.is_empty() && !supervisor::is_port_conflict(&failure) => {
                return Err(failure);
            }
            _ => {}
        }
        let _reservation = ports::reserve(&locked.layout);
        match run_system(&locked, &tls, &args, &push, &mut signals, &mut hangups).await {
            Ok(exit) => return Ok(exit),
            Err(failure) => failed = Some(failure),
        }
    }
    failed.map_or(Ok(Exit::Holds), Err)
}

/// Starts all processes, and stops them on a signal or a failure.
async fn run_system(
    locked: &LockedDir,
    tls: &Path,
    args: &UpArgs,
    push: &Push,
    signals: &mut Signals,
    hangups: &mut Hangups,
) -> Result<Exit, Failure> {
    let to_nodes = watch::Sender::new(());
    let (files, file_server) = files::start(locked, args.files.as_deref()).await?;
    let mut system = System::start(locked, tls, args, push, &files, &to_nodes)?;
    let outcome = tokio::select! {
        ready = system.serve(locked, args, push, &files) => ready.map(|()| Exit::Holds),
        () = signals.next() => Ok(Exit::Holds),
        never = file_server => match never {},
        never = forward_hangups(hangups, &to_nodes, locked) => match never {},
    };
    if outcome.is_ok() {
        output::note("draining; a second signal stops at once");
    }
    system.stop(signals).await;
    outcome
}

/// Forwards each SIGHUP to all nodes, which then reload.
async fn forward_hangups(
    hangups: &mut Hangups,
    to_nodes: &watch::Sender<()>,
    locked: &LockedDir,
) -> Infallible {
    loop {
        hangups.next().await;
        to_nodes.send_replace(());
        output::note(format_args!(
            "SIGHUP: the nodes reload their configurations and certificates; see their logs in {}",
            locked.dir.join("logs").display()
        ));
    }
}

/// Finishes the upgrade of a directory that an older release created; a new cluster needs none. The next start retries a failure.
async fn finish_upgrade(admin: &Admin, app_id: &str) {
    let was_older = matches!(admin.has_client_features().await, Ok(false));
    let lacked_search = matches!(admin.has_search().await, Ok(false));
    let reason = match admin.finish_upgrade(Vec::new(), Vec::new()).await {
        Ok(versions) if versions.level >= versions.newest => {
            if was_older {
                app::upgrade(admin, app_id).await;
            } else if lacked_search {
                app::enable_search(admin, app_id).await;
            }
            return;
        }
        Ok(versions) => {
            let offline: Vec<String> = versions.blockers().map(|(peer, _)| peer.to_string()).collect();
            format!("{} did not take part", offline.join(" and "))
        }
        Err(failure) => failure.what,
    };
    output::note(format_args!(
        "the cluster version was not raised: {reason}. The next start retries, as does `throng ctl upgrade finish`"
    ));
}

/// The running children.
struct System {
    file: ClusterFile,
    cores: watch::Sender<Stop>,
    edges: watch::Sender<Stop>,
    core_tasks: JoinSet<Result<(), Failure>>,
    edge_tasks: JoinSet<Result<(), Failure>>,
    events: mpsc::Receiver<Event>,
    /// Whether each child is ready, by name.
    ready: BTreeMap<String, bool>,
}

impl System {
    fn start(
        locked: &LockedDir,
        tls: &Path,
        args: &UpArgs,
        push: &Push,
        files: &Files,
        hangups: &watch::Sender<()>,
    ) -> Result<Self, Failure> {
        let plans = plans(locked, tls, args, push, files)?;
        // A small bound suffices: each child sends three events per start.
        let (sender, events) = mpsc::channel(64);
        let cores = watch::Sender::new(Stop::No);
        let edges = watch::Sender::new(Stop::No);
        let mut core_tasks = JoinSet::new();
        let mut edge_tasks = JoinSet::new();
        let mut ready = BTreeMap::new();
        for plan in plans {
            ready.insert(plan.name.clone(), false);
            let (tasks, stop) = if plan.name.starts_with("core-") {
                (&mut core_tasks, cores.subscribe())
            } else {
                (&mut edge_tasks, edges.subscribe())
            };
            tasks.spawn(supervisor::supervise(
                plan,
                stop,
                hangups.subscribe(),
                sender.clone(),
            ));
        }
        Ok(Self {
            file: file(locked, tls),
            cores,
            edges,
            core_tasks,
            edge_tasks,
            events,
            ready,
        })
    }

    /// Waits for the nodes, sets up and announces the cluster, and keeps `cluster.json` current. Returns only on a failure.
    async fn serve(
        &mut self,
        locked: &LockedDir,
        args: &UpArgs,
        push: &Push,
        files: &Files,
    ) -> Result<(), Failure> {
        let file = self.file.clone();
        tokio::select! {
            ready = self.await_ready(locked) => ready?,
            admin = restored::detect(&file) => {
                let mut added = std::pin::pin!(restored::add_nodes(&admin, &file, locked));
                // A node that dies meanwhile ends the start.
                loop {
                    tokio::select! {
                        added = &mut added => break added?,
                        stepped = self.step(locked) => drop(stepped?),
                    }
                }
                self.await_ready(locked).await?;
            }
        }
        let admin = Admin::connect(&self.file).await?;
        let topology = &locked.layout.topology;
        if let Some(replicas) = args.replicas.or(topology.replicas()) {
            balance::run(&admin, replicas.into(), topology.pool.as_ref(), locked).await?;
        }
        app::register(&admin, locked, &mut self.file).await?;
        let api = Arc::new(Api::new(&self.file, &locked.dir)?);
        let demo = args.demo.then(|| Demo::start(Arc::clone(&api), &locked.dir));
        let _page = page::serve(
            locked,
            api,
            demo.as_ref().map(Demo::admission),
            push.web_push_key_file.clone(),
            &files.origin,
        )
        .await?;
        files::limit_memory();
        self.announce(&locked.dir, push);
        let upgrade = finish_upgrade(&admin, &locked.layout.app_id);
        tokio::pin!(upgrade);
        let mut is_upgraded = false;
        let mut polls = tokio::time::interval(web::CERTIFICATE_POLL_INTERVAL);
        polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let name = tokio::select! {
                () = &mut upgrade, if !is_upgraded => {
                    is_upgraded = true;
                    continue;
                }
                _ = polls.tick() => {
                    if !web::refresh_hashes(&mut self.file.certificate_hashes, &self.file.tls) {
                        continue;
                    }
                    Some("the edges' certificate was renewed; cluster.json has its hash".to_owned())
                }
                name = self.step(locked) => name?,
            };
            if let Some(name) = name {
                output::note(name);
            }
            self.file.web_sockets = web_sockets(locked);
            self.file.write(&locked.dir)?;
        }
    }

    async fn await_ready(&mut self, locked: &LockedDir) -> Result<(), Failure> {
        let file = self.file.clone();
        let ready = diagnosis::with_diagnosis(&file, async {
            while self.ready.values().any(|ready| !ready) {
                self.step(locked).await?;
            }
            Ok(())
        });
        let announced = tokio::time::timeout(READY_TIMEOUT, ready).await;
        announced.map_err(|_| {
            let waiting: Vec<&str> = self
                .ready
                .iter()
                .filter(|(_, ready)| !**ready)
                .map(|(name, _)| &**name)
                .collect();
            Failure::new(
                format!(
                    "not ready within {} s: {}",
                    READY_TIMEOUT.as_secs(),
                    waiting.join(", ")
                ),
                locked.dir.join("logs").display().to_string(),
                "check the logs in that directory",
            )
        })?
    }

    /// Handles the next supervisor event, and returns a line to print, if any. Fails if a child could not be started.
    async fn step(&mut self, locked: &LockedDir) -> Result<Option<String>, Failure> {
        tokio::select! {
            // Outside a shutdown, a supervisor task ends only if its child failed to start.
            Some(ended) = self.core_tasks.join_next() => ended.unwrap_or(Ok(())).map(|()| None),
            Some(ended) = self.edge_tasks.join_next() => ended.unwrap_or(Ok(())).map(|()| None),
            Some(event) = self.events.recv() => Ok(self.handle_event(event, locked)),
        }
    }

    fn handle_event(&mut self, event: Event, locked: &LockedDir) -> Option<String> {
        match event {
            Event::Started { name, pid } => {
                let record = self.file.nodes.iter_mut().find(|node| node.id == name)?;
                record.pid = Some(pid);
                None
            }
            Event::Ready { name } => {
                let is_restart = self.ready.insert(name.clone(), true) == Some(false)
                    && locked.dir.join("cluster.json").exists();
                let pid = self.file.nodes.iter().find(|node| node.id == name)?.pid?;
                is_restart.then(|| format!("{name} serves, with pid {pid}"))
            }
            Event::Ended { name, status } => {
                self.ready.insert(name.clone(), false);
                Some(format!(
                    "{name} ended ({status}); starting it again in {} s",
                    supervisor::RESTART_DELAY.as_secs()
                ))
            }
        }
    }

    fn announce(&self, dir: &Path, push: &Push) {
        let mut out = std::io::stdout().lock();
        let _ = writeln!(out, "{:<8} {:<22} {:<8} state", "node", "address", "pid");
        for node in &self.file.nodes {
            let pid = node.pid.map_or_else(String::new, |pid| pid.to_string());
            let state = if self.ready.get(&node.id) == Some(&true) {
                "serves"
            } else {
                "starting"
            };
            let _ = writeln!(out, "{:<8} {:<22} {pid:<8} {state}", node.id, node.addr);
        }
        let dir = dir.display().to_string();
        let chat = [
            "chat",
            "--cluster",
            &dir,
            "--user",
            "ann",
            "--group",
            "lobby",
            "--channel",
            "general",
        ];
        if let Some(page) = &self.file.page {
            let _ = writeln!(
                out,
                "\nOpen this link and chat; a second window is a second person:"
            );
            let _ = writeln!(out, "  {page}");
        }
        if let Some(link) = console_link(&self.file) {
            let _ = writeln!(
                out,
                "\nModerate it in the console for eight hours, after a warning about its certificate:"
            );
            let _ = writeln!(out, "  {link}");
        }
        let _ = writeln!(out, "\nTalk to it from another terminal, in this folder:");
        let _ = writeln!(out, "  {}", invocation::command(chat));
        if let Some(api) = &self.file.server_api {
            let _ = writeln!(
                out,
                "Back ends find the Server API at {api}, its OpenAPI description at {api}/openapi.json, and a key in {dir}/cluster.json."
            );
        }
        let _ = writeln!(
            out,
            "Your own web pages need --web-origin URL, and `edges`, `web_sockets` and `certificate_hashes` from {dir}/cluster.json."
        );
        for line in push.announcements() {
            let _ = writeln!(out, "{line}");
        }
        if env!("THRONG_OPT_LEVEL") == "0" {
            let _ = writeln!(
                out,
                "This build is unoptimised, and about ten times slower than `cargo run --release -- up`."
            );
        }
        let _ = writeln!(
            out,
            "Ctrl-C drains and stops it; starting again on {dir} finds everything as it was."
        );
        let _ = out.flush();
    }

    /// Drains the edges first, so that their clients' requests can finish, and then the core nodes. A second signal kills all of them.
    async fn stop(&mut self, signals: &mut Signals) {
        let drained = async {
            self.edges.send_replace(Stop::Drain);
            wait(&mut self.edge_tasks, &mut self.events, &self.edges).await;
            self.cores.send_replace(Stop::Drain);
            wait(&mut self.core_tasks, &mut self.events, &self.cores).await;
        };
        tokio::select! {
            () = drained => return,
            () = signals.next() => {}
        }
        self.edges.send_replace(Stop::Kill);
        self.cores.send_replace(Stop::Kill);
        wait(&mut self.edge_tasks, &mut self.events, &self.edges).await;
        wait(&mut self.core_tasks, &mut self.events, &self.cores).await;
    }
}

/// Waits for all supervisor tasks, and kills the children that have not drained within half of [`supervisor::DRAIN_TIMEOUT`].
async fn wait(
    tasks: &mut JoinSet<Result<(), Failure>>,
    events: &mut mpsc::Receiver<Event>,
    stop: &watch::Sender<Stop>,
) {
    let deadline = tokio::time::sleep(supervisor::DRAIN_TIMEOUT / 2);
    tokio::pin!(deadline);
    loop {
        tokio::select! {
            ended = tasks.join_next() => if ended.is_none() { return },
            Some(_) = events.recv() => {}
            () = &mut deadline, if *stop.borrow() != Stop::Kill => drop(stop.send_replace(Stop::Kill)),
        }
    }
}

/// The console's link for an admin. It is signed here, because an older directory gets its audit log only after the announcement.
fn console_link(file: &ClusterFile) -> Option<String> {
    let key = Key::parse(file.api_key.as_deref()?)?;
    let expires_s = throng_transport::clock::now_ms() / 1_000 + staff::STAFF_SECONDS_MAX;
    let token = staff::sign(&key, "up", staff::Role::Admin, expires_s);
    Some(format!("{}/console/#token={token}", file.server_api.as_ref()?))
}

/// The URL of the Server API at `addr`.
fn url(addr: SocketAddr) -> String {
    format!("https://{addr}")
}

/// The edges' WebSocket URLs, followed by those that were added to `cluster.json`.
fn web_sockets(locked: &LockedDir) -> Vec<String> {
    let edge_addrs = locked.layout.edges.iter().filter_map(|edge| edge.web_socket);
    let stored = ClusterFile::read(&locked.dir).map(|file| file.web_sockets);
    web::web_socket_urls(edge_addrs, stored.unwrap_or_default())
}

fn file(locked: &LockedDir, tls: &Path) -> ClusterFile {
    let layout = &locked.layout;
    let record = |prefix: &str, index: usize, process: &Process, roles: &[&str]| NodeRecord {
        id: format!("{prefix}-{}", index + 1),
        roles: roles.iter().map(|role| (*role).to_owned()).collect(),
        pid: None,
        addr: process.addr.into(),
        observe: Some(process.observe.into()),
        server_api: process.server_api.map(url),
        dir: Some(locked.dir.join(format!("{prefix}-{}", index + 1))),
    };
    let cores = layout.cores.iter().enumerate().map(|(n, process)| {
        let roles = match layout.topology.role(n, layout.cores.len()).0 {
            Some(planes) => planes.iter().map(|plane| plane.as_str()).collect(),
            None => vec!["management", "message"],
        };
        record("core", n, process, &roles)
    });
    let edges = layout
        .edges
        .iter()
        .enumerate()
        .map(|(n, process)| record("edge", n, process, &["edge"]));
    ClusterFile {
        edges: layout.edges.iter().map(|edge| edge.addr.to_string()).collect(),
        web_sockets: web_sockets(locked),
        // An edge that cannot read its certificate fails to start, and reports why.
        certificate_hashes: web::certificate_hash(tls).into_iter().collect(),
        server_name: None,
        page: layout.page.as_ref().map(layout::Page::link),
        server_api: layout.cores.first().and_then(|core| core.server_api).map(url),
        ca_cert: tls.join("ca.pem"),
        app_id: layout.app_id.clone(),
        app_secret: layout.app_secret.clone(),
        app_key_id: throng_admin::token::KEY_ID.to_owned(),
        api_key: layout.api_key.clone(),
        cluster: layout.cluster.clone(),
        cluster_id: None,
        tls: tls.to_owned(),
        nodes: cores.chain(edges).collect(),
    }
}

/// Writes the configuration of every child, and returns how to start each.
fn plans(
    locked: &LockedDir,
    tls: &Path,
    args: &UpArgs,
    push: &Push,
    files: &Files,
) -> Result<Vec<Plan>, Failure> {
    let layout = &locked.layout;
    let logs = locked.dir.join("logs");
    fs::create_dir_all(&logs).map_err(|error| Failure::io("creating the directory", &logs, &error))?;
    let tls = TlsFiles {
        development_ca: Some(tls.to_owned()),
        ..TlsFiles::default()
    };
    let entry = |(n, process): (usize, &Process)| NodeEntry {
        id: n as u64 + 1,
        count: None,
        addr: process.addr.into(),
        advertise: None,
        region: None,
        observe: Some(process.observe.into()),
        server_api: process.server_api.map(HostPort::from),
    };
    let nodes: Vec<NodeEntry> = layout.cores.iter().enumerate().map(entry).collect();
    let edge = |(n, process): (usize, &Process)| EdgeEntry {
        region: None,
        id: n as u64 + 1,
        count: None,
        listen: process.addr.into(),
        advertise: None,
        observe: Some(process.observe.into()),
        web_socket: process.web_socket.map(HostPort::from),
    };
    let edges: Vec<EdgeEntry> = layout.edges.iter().enumerate().map(edge).collect();
    let mut plans = Vec::new();
    for (index, node) in nodes.iter().enumerate() {
        let name = format!("core-{}", node.id);
        let mut file = CoreFile {
            id: node.id,
            cluster: layout.cluster.clone(),
            data: throng_protocol::settings::escape_id(&locked.dir.join(&name)),
            tls: tls.clone(),
            settings: Default::default(),
            nodes: nodes.clone(),
            push: push.section.clone(),
            webhooks: Default::default(),
        };
        file.webhooks.allow_loopback = true;
        (file.settings.console, file.settings.files) = (true, files.settings.clone());
        if env!("THRONG_OPT_LEVEL") == "0" {
            file.settings.search.timeout_ms = UNOPTIMISED_SEARCH_TIMEOUT_MS;
        }
        (file.settings.planes, file.settings.pool) = layout.topology.role(index, nodes.len());
        // A cluster starts with every shard on every node.
        file.settings.shards.replicas = nodes.len();
        file.settings.shards.message = layout.message_shards;
        file.settings.shards.session = layout.session_shards;
        if let Some(min_ms) = args.election_min_ms {
            let timings = &mut file.settings.timings;
            (timings.election_min_ms, timings.election_max_ms) = (min_ms, min_ms * 3 / 2);
        }
        plans.push(plan(locked, &logs, "core", &name, &toml::to_string(&file))?);
    }
    for edge in &edges {
        let name = format!("edge-{}", edge.id);
        let mut file = GatewayFile {
            id: edge.id,
            cluster: layout.cluster.clone(),
            tls: tls.clone(),
            settings: Default::default(),
            edges: edges.clone(),
            nodes: nodes.clone(),
        };
        file.settings.web_origins = layout.page.as_ref().map(page::origins).unwrap_or_default();
        file.settings.web_origins.extend_from_slice(&args.web_origins);
        plans.push(plan(locked, &logs, "gateway", &name, &toml::to_string(&file))?);
    }
    Ok(plans)
}

fn plan(
    locked: &LockedDir,
    logs: &Path,
    command: &str,
    name: &str,
    text: &Result<String, toml::ser::Error>,
) -> Result<Plan, Failure> {
    let dir = locked.dir.join(name);
    fs::create_dir_all(&dir).map_err(|error| Failure::io("creating the directory", &dir, &error))?;
    let path = dir.join("config.toml");
    let text = text.as_ref().map_err(|error| {
        Failure::new(
            format!("the configuration cannot be written: {error}"),
            path.display().to_string(),
            "report this as a bug",
        )
    })?;
    // The file is private, because the URL of a proxy or a relay may contain credentials.
    let written = cluster_file::write_private(&path, text.as_bytes());
    written.map_err(|error| Failure::io("writing", &path, &error))?;
    let args = [
        command.into(),
        "--config".into(),
        path.into_os_string(),
        "--supervised".into(),
    ];
    Ok(Plan {
        name: name.to_owned(),
        args: args.into_iter().collect::<Vec<OsString>>(),
        log: logs.join(format!("{name}.log")),
        threads: threads(locked),
    })
}

/// Runtime threads per node, unless configured: twice its share of the CPU cores, as not all nodes are busy at once. With one thread
/// per core in every node, most wake-ups would only take CPU time from the other nodes.
fn threads(locked: &LockedDir) -> usize {
    if let Ok(Some(set)) = throng_output::threads::configured() {
        return set;
    }
    let processes = locked.layout.cores.len() + locked.layout.edges.len();
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    (2 * cores / processes.max(1)).max(1)
}
