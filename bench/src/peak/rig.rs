//! A cluster with a bottleneck. `throng up` cannot put a proxy between its processes, so they are started individually.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use tempfile::TempDir;
use throng_cluster::proxy::{Net, Party, Weather};
use throng_cluster::status::Status;
use throng_cluster::throttle::{Accounting, Throttle, Usage};
use throng_harness::ctl::{Addresses, Ctl};
use throng_harness::free_ports;
use throng_harness::observe::{self, Metrics};
use throng_harness::process::{Binary, Running, log_file};

use super::{PeakArgs, Plan, Scenario};

/// Dropping it kills the processes.
pub struct Rig {
    /// The name and the `observe` address of each process, core nodes first.
    pub observed: Vec<(String, String)>,
    pub ctl: Ctl,
    plan: Plan,
    accounting: Accounting,
    throttles: Vec<Throttle>,
    processes: Vec<Running>,
    addresses: Addresses,
    net: Net,
    dir: TempDir,
}

impl Rig {
    /// Starts at full speed, with one message shard for each core node to lead.
    pub async fn start(plan: Plan, args: &PeakArgs) -> Result<Self> {
        let dir = tempfile::Builder::new().disable_cleanup(args.keep).tempdir()?;
        if args.keep {
            eprintln!("the cluster's directory is {}", dir.path().display());
        }
        let mut rig = Self {
            observed: Vec::new(),
            plan,
            accounting: if args.raw_cpu_time {
                Accounting::CpuTime
            } else {
                Accounting::ConstantSpeed
            },
            throttles: Vec::new(),
            processes: Vec::new(),
            addresses: Addresses {
                cores: free_ports(plan.core_nodes)?,
                server_apis: free_ports(plan.core_nodes)?,
                edges: free_ports(plan.edges)?,
            },
            net: Net::new(0),
            ctl: Ctl::new(&Binary::new(args.program.path()?), &dir.path().join("operator")),
            dir,
        };
        let (data, shards) = (rig.dir.path().display(), plan.core_nodes);
        let mut core = format!("data = '{data}/core-{{id}}'\n[search]\nengine = 'none'\n");
        core += &format!("[shards]\nmanagement = 1\nmessage = {shards}\nsession = 1\n");
        let observe = free_ports(plan.core_nodes)?;
        for (id, observe) in (1..).zip(&observe) {
            let (addr, api) = (rig.addresses.cores[id - 1], rig.addresses.server_apis[id - 1]);
            let route = rig.route(id, None).await?;
            core += &format!("[[nodes]]\nid = {id}\naddr = '{addr}'\nadvertise = '{route}'\n");
            core += &format!("observe = '{observe}'\nserver_api = '{api}'\n");
        }
        for (id, observe) in (1..).zip(observe) {
            rig.spawn("core", id, observe, &core)?;
        }
        rig.processes.iter_mut().try_for_each(Running::await_ready)?;
        for (id, observe) in (1..).zip(free_ports(plan.edges)?) {
            let listen = rig.addresses.edges[id - 1];
            let mut edge =
                format!("workers = 1\n[[edges]]\nid = {id}\nlisten = '{listen}'\nobserve = '{observe}'\n");
            for core in 1..=plan.core_nodes {
                let route = rig.route(core, Some(Party::Edge(id))).await?;
                edge += &format!("[[nodes]]\nid = {core}\naddr = '{route}'\n");
            }
            rig.spawn("gateway", id, observe, &edge)?;
        }
        rig.processes.iter_mut().try_for_each(Running::await_ready)?;
        rig.app("operator")?;
        rig.ctl.spread_leaders().await?;
        Ok(rig)
    }

    /// Registers an app, and returns the directory of its `cluster.json`.
    pub fn app(&self, name: &str) -> Result<PathBuf> {
        let ctl = Ctl::new(&self.ctl.binary, &self.dir.path().join(name));
        let observed = Vec::from_iter(
            self.observed
                .iter()
                .map(|(node, at)| format!("--observe={node}={at}")),
        );
        let flags = Vec::from_iter(observed.iter().map(String::as_str).chain(["--app", name]));
        ctl.adopt(&self.dir.path().join("tls"), &self.addresses, &flags)?;
        Ok(ctl.cluster)
    }

    /// Applies the plan's CPU share and link rate.
    pub fn restrict(&mut self) -> Result<()> {
        if let Some(share) = self.plan.cpu_share {
            let throttles = self
                .cores()
                .map(|pid| Throttle::start(pid, share, self.accounting));
            self.throttles = throttles.collect::<Result<_>>()?;
        }
        let paths = self.plan.core_nodes as f64;
        self.net
            .limit_rate(self.plan.link_mbit.map(|mbit| mbit * 1e6 / 8.0 / paths));
        Ok(())
    }

    pub fn lift_restrictions(&mut self) {
        self.throttles.clear();
        self.net.limit_rate(None);
        self.net.calm();
    }

    /// The usage of the busiest throttled node since the last call.
    pub fn take_usage(&self) -> Usage {
        let usages = self.throttles.iter().map(Throttle::take_usage);
        usages
            .max_by(|a, b| a.charged_s.total_cmp(&b.charged_s))
            .unwrap_or_default()
    }

    /// The leader and the term of each shard.
    pub fn leaders(&self) -> Result<BTreeMap<u32, Option<(u64, u64)>>> {
        let status = Status::ask(&self.ctl.binary, &self.ctl.cluster)?;
        let shards = status.shards.iter().map(|replica| replica.shard);
        Ok(shards.map(|shard| (shard, status.lead(shard))).collect())
    }

    /// Saves the metrics of all processes next to their logs, and returns the number of Raft proposals so far.
    pub async fn scrape_proposals(&self) -> Result<u64> {
        let mut proposals = 0;
        for (index, (name, address)) in self.observed.iter().enumerate() {
            let (_, text) = observe::get(address, "/metrics").await?;
            fs::write(self.dir.path().join(format!("{name}.metrics")), &text)?;
            if index < self.plan.core_nodes {
                proposals += Metrics(text).count("throng_core_proposals_total")?;
            }
        }
        Ok(proposals)
    }

    fn cores(&self) -> impl Iterator<Item = u32> {
        self.processes[..self.plan.core_nodes].iter().map(Running::pid)
    }

    /// The address at which an edge, or any other process, reaches a core node. The proxy costs CPU time, so it is used only if needed.
    async fn route(&mut self, id: usize, edge: Option<Party>) -> Result<SocketAddr> {
        let (core, address) = (Party::Core(id), self.addresses.cores[id - 1]);
        if !matches!(self.plan.scenario, Scenario::Link | Scenario::Far) {
            return Ok(address);
        }
        let weather = Weather {
            delay: Duration::from_millis(self.plan.rtt_ms.unwrap_or(0)) / 2,
            ..Weather::default()
        };
        self.net.set(Party::Edge(1), core, weather);
        self.net.set(core, Party::Edge(1), weather);
        // Only edges are registered as senders, so the rate limit spares the traffic between core nodes.
        let front = free_ports(1)?[0];
        self.net.front(front, core, address, edge).await?;
        Ok(front)
    }

    fn spawn(&mut self, kind: &str, id: usize, observe: SocketAddr, settings: &str) -> Result<()> {
        let (name, dir) = (
            format!("{kind}-{id}").replace("gateway", "edge"),
            self.dir.path().display(),
        );
        let config = self.dir.path().join(format!("{name}.toml"));
        let text = format!("id = {id}\ncluster = 'throng'\n{settings}[tls]\ndevelopment_ca = '{dir}/tls'\n");
        fs::write(&config, text)?;
        let mut command = self.ctl.binary.node_command(kind, &config, id);
        command.arg("--supervised").process_group(0);
        if self.plan.scenario != Scenario::Unthrottled {
            command.env("TOKIO_WORKER_THREADS", "1");
        }
        let process = Running::start(command.stderr(log_file(&config.with_extension("log"))?))?;
        self.processes.push(process);
        self.observed.push((name, observe.to_string()));
        Ok(())
    }
}
