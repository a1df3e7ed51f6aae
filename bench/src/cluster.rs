//! The cluster under test: a `throng up` of this build or of a release, in a temporary directory.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tempfile::TempDir;
use throng_harness::api::Api;
use throng_harness::cluster_file::{ClusterFile, Node};
use throng_harness::ctl::Ctl;
use throng_harness::process::{Binary, Running, SERVES, log_file};
use throng_harness::{observe, poll};

use crate::fanout::load::throng::Factory;
use crate::fanout::machine;
use crate::fanout::systems::Kind;

/// How long a cluster may take to start or to stop, also with large stores, and a node to restart.
pub const LIFECYCLE_TIMEOUT: Duration = Duration::from_secs(120);

/// How long a cluster that is no longer needed may drain before it is killed.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(15);

const RESTART_POLL: Duration = Duration::from_millis(50);

/// The build under test.
#[derive(Debug, clap::Args)]
pub struct Program {
    /// The `throng` binary; the one beside this program if not given
    #[arg(long)]
    throng: Option<PathBuf>,
}

/// A running cluster. Dropping it stops the nodes and removes their data.
#[derive(Debug)]
pub struct Cluster {
    pub ctl: Ctl,
    pub api: Api,
    /// The core nodes. Their pids, like those in `edges`, are from the first start; [`Self::pids`] returns the current ones.
    pub cores: Vec<Node>,
    pub edges: Vec<Node>,
    up: Running,
    temp: TempDir,
}

/// The process ids of a system's servers. For throng, they exclude the idle `throng up` process that supervises the nodes.
#[derive(Debug)]
pub struct Pids {
    pub edges: Vec<u32>,
    pub cores: Vec<u32>,
}

impl Program {
    pub fn path(&self) -> Result<PathBuf> {
        if let Some(path) = &self.throng {
            return Ok(path.clone());
        }
        let me = std::env::current_exe().context("finding this program")?;
        Ok(me.with_file_name(format!("throng{}", std::env::consts::EXE_SUFFIX)))
    }

    /// See [`Cluster::start`].
    pub fn start(&self, flags: &[&str]) -> Result<Cluster> {
        Cluster::start(&self.path()?, flags)
    }
}

impl Cluster {
    /// Starts on all cores, with further flags of `throng up`, and waits until it serves.
    pub fn start(program: &Path, flags: &[&str]) -> Result<Self> {
        Self::start_on(program, &machine::all()?, &|command| command.args(flags))
    }

    /// Like [`Self::start`], but pinned to `cpus`. `adjust` may change the command.
    pub fn start_on(
        program: &Path,
        cpus: &[usize],
        adjust: &dyn Fn(&mut Command) -> &mut Command,
    ) -> Result<Self> {
        let binary = Binary::new(Kind::Throng.program(program).map_err(anyhow::Error::msg)?);
        let temp = tempfile::tempdir().context("creating a directory")?;
        let ctl = Ctl::new(&binary, &temp.path().join("cluster"));
        let up = machine::on(cpus, || launch(adjust(&mut up_command(&ctl)), &temp))?;
        let file = ClusterFile::read(&ctl.cluster)?;
        let (cores, edges) = file.cores_and_edges();
        Ok(Self {
            ctl,
            api: Api::of(&file)?,
            cores,
            edges,
            up,
            temp,
        })
    }

    /// Stops all nodes, which flush their stores.
    pub fn stop(&mut self) -> Result<()> {
        self.up
            .close(LIFECYCLE_TIMEOUT)
            .map(drop)
            .context("stopping the cluster")
    }

    /// Starts a stopped cluster again, without further flags.
    pub fn resume(&mut self) -> Result<()> {
        self.up = launch(&mut up_command(&self.ctl), &self.temp)?;
        Ok(())
    }

    /// The directory of `cluster.json`, with a subdirectory for each node.
    pub fn dir(&self) -> &Path {
        &self.ctl.cluster
    }

    /// The first edge.
    pub fn edge(&self) -> &Node {
        &self.edges[0]
    }

    /// Opens the sockets for this number of clients.
    pub fn factory(&self, clients: usize) -> Result<Factory> {
        Factory::of(self.dir(), clients)
    }

    pub fn pids(&self) -> Result<Pids> {
        let (cores, edges) = ClusterFile::read(self.dir())?.cores_and_edges();
        let pids = |nodes: &[Node]| nodes.iter().map(Node::pid).collect::<Result<_>>();
        Ok(Pids {
            edges: pids(&edges)?,
            cores: pids(&cores)?,
        })
    }

    /// The sum of a metric over the core nodes.
    pub async fn core_total(&self, name: &str) -> Result<u64> {
        observe::total(&self.cores, name).await
    }

    /// Sends SIGKILL to a node, which `up` restarts. Returns the pid that it had.
    pub fn kill(&self, id: &str) -> Result<u32> {
        let node = self.node(id)?;
        node.signal(Signal::KILL)?;
        node.pid()
    }

    /// Kills a node, and waits until its next process is ready.
    pub async fn restart(&self, id: &str) -> Result<()> {
        let killed = self.kill(id)?;
        poll(LIFECYCLE_TIMEOUT, RESTART_POLL, async || {
            let node = self.node(id)?;
            ensure!(node.pid()? != killed, "{id} does not restart");
            let (status, text) = observe::get(node.observe()?, "/readyz").await?;
            ensure!(status == 200, "{id} is not ready after a restart: {text}");
            Ok(())
        })
        .await
    }

    /// Changes a node's configuration file, and restarts the node.
    pub async fn reconfigure(&self, id: &str, change: &dyn Fn(&str) -> Option<String>) -> Result<()> {
        let path = self.dir().join(id).join("config.toml");
        let text = std::fs::read_to_string(&path).context("reading a configuration")?;
        let changed = change(&text).with_context(|| format!("{} lacks a setting", path.display()))?;
        std::fs::write(&path, changed).context("writing a configuration")?;
        self.restart(id).await
    }

    fn node(&self, id: &str) -> Result<Node> {
        let mut nodes = ClusterFile::read(self.dir())?.nodes.into_iter();
        nodes
            .find(|node| node.id == id)
            .with_context(|| format!("the cluster has no {id}"))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // After a timeout, dropping the process kills it.
        let _ = self.up.close(DRAIN_TIME_MAX);
    }
}

impl Pids {
    pub fn all(&self) -> Vec<u32> {
        [&self.cores[..], &self.edges].concat()
    }

    /// The CPU seconds so far of the edges, the core nodes, and this process.
    pub fn cpu_s(&self) -> Result<[f64; 3]> {
        let cpu_s = machine::cpu_s;
        Ok([
            cpu_s(&self.edges)?,
            cpu_s(&self.cores)?,
            cpu_s(&[std::process::id()])?,
        ])
    }
}

fn up_command(ctl: &Ctl) -> Command {
    ctl.binary.up_command(&ctl.cluster, &["--supervised"])
}

fn launch(command: &mut Command, temp: &TempDir) -> Result<Running> {
    let log = temp.path().join("log");
    let mut up = Running::start(command.stderr(log_file(&log)?))?;
    let served = up.wait_for_line(SERVES, LIFECYCLE_TIMEOUT);
    served.with_context(|| {
        format!(
            "`throng up`: {}",
            std::fs::read_to_string(&log).unwrap_or_default()
        )
    })?;
    Ok(up)
}
