//! A core node without edges or a proxy.

use std::fmt::Write as _;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use throng_harness::observe;

use crate::ctl::{Addresses, Ctl};
use crate::deployment::eventually;
use crate::process::{Binary, Running, log_file};
use crate::storage::{self, LONG_PATIENCE, SEGMENT_BYTES};
use crate::system::AddressPlan;

/// Port offsets, to which a node adds its id.
const OBSERVE_PORTS: usize = 20;
const API_PORTS: usize = 40;
/// `ctl adopt` requires an edge, but none is started.
const EDGE_PORT: usize = 60;

/// Dropping it kills the process.
#[derive(Debug)]
pub struct Node {
    pub id: usize,
    /// The data directory and the further keys of `[storage]` at the next start.
    pub data: PathBuf,
    pub storage: String,
    settings: &'static str,
    binary: Binary,
    dir: PathBuf,
    addresses: AddressPlan,
    process: Option<Running>,
}

impl Node {
    /// Starts node 1 of a new cluster, and registers an app. `settings` are TOML tables, of which `[storage]` is the last.
    pub async fn found(binary: &Binary, dir: &Path, settings: &'static str) -> Result<(Self, Ctl)> {
        fs::create_dir_all(dir).context("creating the directory")?;
        let addresses = AddressPlan::new();
        let mut node = Self::new(binary, dir, settings, addresses, 1);
        node.start().await?;
        let nodes = Addresses {
            cores: vec![node.address()],
            server_apis: vec![addresses.at(API_PORTS + 1)],
            edges: vec![addresses.at(EDGE_PORT)],
        };
        let ctl = Ctl::new(binary, &dir.join("cluster"));
        ctl.adopt(&dir.join("tls"), &nodes, &[])?;
        Ok((node, ctl))
    }

    /// A stopped node that can be added to this one's cluster.
    pub fn peer(&self, id: usize) -> Self {
        Self::new(&self.binary, &self.dir, self.settings, self.addresses, id)
    }

    fn new(binary: &Binary, dir: &Path, settings: &'static str, addresses: AddressPlan, id: usize) -> Self {
        Self {
            id,
            data: dir.join(format!("core-{id}")),
            storage: String::new(),
            settings,
            binary: binary.clone(),
            dir: dir.to_owned(),
            addresses,
            process: None,
        }
    }

    /// Starts the process, and waits until it serves.
    pub async fn start(&mut self) -> Result<()> {
        self.spawn()?;
        let process = self.process.as_mut().context("the node does not run")?;
        process.wait_for_line("ready", LONG_PATIENCE)?;
        let address = self.observe();
        storage::until("the start", async || {
            Ok(observe::get(&address, "/readyz").await?.0 == 200)
        })
        .await
    }

    /// Starts the process, and waits until it has opened its store. It is not ready before it is added to the cluster.
    pub async fn start_unready(&mut self) -> Result<()> {
        self.spawn()?;
        eventually(async || self.count(SEGMENT_BYTES).await)
            .await
            .map(drop)
    }

    fn spawn(&mut self) -> Result<()> {
        let (data, dir) = (self.data.display(), self.dir.display());
        let mut text = format!(
            "cluster = 'throng'\ndata = '{data}'\n[tls]\ndevelopment_ca = '{dir}/tls'\n{}{}\n",
            self.settings, self.storage
        );
        for id in std::iter::once(1).chain((self.id > 1).then_some(self.id)) {
            let [addr, observe, api] =
                [0, OBSERVE_PORTS, API_PORTS].map(|ports| self.addresses.at(ports + id));
            writeln!(
                text,
                "[[nodes]]\nid = {id}\naddr = '{addr}'\nobserve = '{observe}'\nserver_api = '{api}'"
            )?;
        }
        let config = self.dir.join(format!("core-{}.toml", self.id));
        fs::write(&config, text).context("writing a configuration")?;
        let mut command = self.binary.node_command("core", &config, self.id);
        command
            .arg("--supervised")
            .stderr(log_file(&config.with_extension("log"))?);
        self.process = Some(Running::start(&mut command)?);
        Ok(())
    }

    /// Ends the process with SIGTERM or SIGKILL.
    pub fn stop(&mut self, is_clean: bool) -> Result<()> {
        let mut process = self.process.take().context("the node does not run")?;
        match is_clean {
            true => process.stop_cleanly(LONG_PATIENCE),
            false => process.kill(),
        }
    }

    pub fn address(&self) -> SocketAddr {
        self.addresses.at(self.id)
    }

    pub fn observe(&self) -> String {
        self.addresses.at(OBSERVE_PORTS + self.id).to_string()
    }

    pub fn pid(&self) -> Result<u32> {
        Ok(self.process.as_ref().context("the node does not run")?.pid())
    }

    pub fn read_bytes(&self) -> Result<u64> {
        storage::read_bytes(self.pid()?)
    }

    pub async fn count(&self, metric: &str) -> Result<u64> {
        storage::metrics(&self.observe()).await?.count(metric)
    }

    pub async fn settle(&self) -> Result<()> {
        storage::settle(&[self.observe()]).await
    }
}
