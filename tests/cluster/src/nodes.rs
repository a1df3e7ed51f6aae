//! A cluster started by hand: `throng core` and `throng gateway` processes with the example configurations, on free ports.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
pub use throng_harness::free_ports;

use crate::ctl::{Addresses, Ctl};
use crate::disk::Disk;
use crate::process::{Binary, NODE_PATIENCE, Running};

/// The ports in the example configurations: three per core node and two per edge. Indexes 0 to 2 are the core nodes' cluster wire
/// ports, and the edges' ports start at index 6.
const EXAMPLE_PORTS: [u16; 13] = [
    7101, 7102, 7103, 7201, 7202, 7203, 7443, 7444, 7301, 7302, 7401, 7402, 7403,
];

/// The processes of the cluster. Dropping it kills them.
#[derive(Debug)]
pub struct Nodes {
    /// Core node N has the index N - 1.
    pub cores: Vec<Running>,
    /// Edge N has the index N - 1.
    pub edges: Vec<Running>,
    /// The zone with which each core node is started, by id.
    pub zones: BTreeMap<usize, usize>,
    /// The cluster wire addresses of the core nodes.
    at: Vec<SocketAddr>,
    binary: Binary,
    dir: PathBuf,
}

impl Nodes {
    /// Starts three core nodes and `edges` edges under `dir`, and runs `ctl adopt`. Core node N uses `disks[N - 1]`, if there is one.
    pub fn start(binary: &Binary, dir: &Path, edges: usize, disks: &[Disk]) -> Result<Self> {
        Self::configured(binary, dir, edges, disks, |example| example)
    }

    /// Like [`Self::start`], after applying `change` to both example configurations.
    pub fn configured(
        binary: &Binary,
        dir: &Path,
        edges: usize,
        disks: &[Disk],
        change: impl Fn(String) -> String,
    ) -> Result<Self> {
        Self::launch(binary, dir, edges, disks, &[], change)
    }

    /// Starts one core node per entry of `zones`, in that zone; at least three.
    pub fn in_zones(
        binary: &Binary,
        dir: &Path,
        edges: usize,
        zones: &[usize],
        change: impl Fn(String) -> String,
    ) -> Result<Self> {
        Self::launch(binary, dir, edges, &[], zones, change)
    }

    fn launch(
        binary: &Binary,
        dir: &Path,
        edges: usize,
        disks: &[Disk],
        zones: &[usize],
        change: impl Fn(String) -> String,
    ) -> Result<Self> {
        let mut text = [example(binary, "core")?, example(binary, "gateway")?].map(change);
        let mut ports = free_ports(EXAMPLE_PORTS.len() + zones.len().saturating_sub(3))?;
        let more = ports.split_off(EXAMPLE_PORTS.len());
        for (example, port) in EXAMPLE_PORTS.iter().zip(&ports) {
            text = text.map(|text| text.replace(&format!("127.0.0.1:{example}"), &port.to_string()));
        }
        for (id, address) in (4..).zip(&more) {
            text = text.map(|text| with_core(&text, id, *address));
        }
        let data = dir.join("throng-data").display().to_string();
        let text = text.map(|text| text.replace("throng-data", &data));
        for (name, text) in ["core.toml", "gateway.toml"].into_iter().zip(&text) {
            fs::write(dir.join(name), text).context("writing a configuration")?;
        }
        let mut nodes = Self {
            cores: Vec::new(),
            edges: Vec::new(),
            zones: (1..).zip(zones.iter().copied()).collect(),
            at: [&ports[..3], &more].concat(),
            binary: binary.clone(),
            dir: dir.to_owned(),
        };
        // Start the nodes one after another, as a script would. The first must therefore print `ready` before it has a quorum.
        for id in 1..=nodes.at.len() {
            let mut core = nodes.spawn_core(id, disks.get(id - 1))?;
            core.await_ready()?;
            nodes.cores.push(core);
        }
        for id in 1..=edges {
            let edge = nodes.command("gateway", id, None);
            nodes.edges.push(edge?);
        }
        nodes.edges.iter_mut().try_for_each(Running::await_ready)?;
        let addresses = Addresses {
            cores: nodes.at.clone(),
            edges: ports[6..6 + edges].to_vec(),
            ..Addresses::default()
        };
        Ctl::new(binary, &nodes.cluster()).adopt(&Path::new(&data).join("tls"), &addresses, &[])?;
        Ok(nodes)
    }

    /// Drains a core node, and restarts it at a new address. Both configuration files get that address.
    pub fn move_core(&mut self, id: usize) -> Result<()> {
        let (new, place) = (free_ports(1)?[0], id - 1);
        for name in ["core.toml", "gateway.toml"] {
            let path = self.dir.join(name);
            let text = fs::read_to_string(&path).context("reading a configuration")?;
            let text = text.replace(&self.at[place].to_string(), &new.to_string());
            fs::write(&path, text).context("writing a configuration")?;
        }
        self.at[place] = new;
        self.cores[place].stop(NODE_PATIENCE)?;
        self.start_core(id)
    }

    /// Drains and restarts an edge.
    pub fn restart_edge(&mut self, id: usize) -> Result<()> {
        self.edges[id - 1].stop(NODE_PATIENCE)?;
        self.edges[id - 1] = self.command("gateway", id, None)?;
        self.edges[id - 1].await_ready()
    }

    /// Restarts a stopped core node, and waits until it listens.
    pub fn start_core(&mut self, id: usize) -> Result<()> {
        self.cores[id - 1] = self.spawn_core(id, None)?;
        self.cores[id - 1].await_ready()
    }

    /// The cluster wire address of a core node.
    pub fn address(&self, id: usize) -> SocketAddr {
        self.at[id - 1]
    }

    /// Starts a core node without waiting for it.
    pub fn spawn_core(&self, id: usize, disk: Option<&Disk>) -> Result<Running> {
        self.command("core", id, disk)
    }

    /// Adds a core node to `core.toml`, and returns its address.
    pub fn enter_core(&self, id: usize) -> Result<SocketAddr> {
        let address = free_ports(1)?[0];
        let path = self.dir.join("core.toml");
        let text = fs::read_to_string(&path).context("reading a configuration")?;
        let text = with_core(&text, id, address);
        fs::write(&path, text).context("writing a configuration")?;
        Ok(address)
    }

    /// The directory of `cluster.json`.
    pub fn cluster(&self) -> PathBuf {
        self.dir.join("cluster")
    }

    /// The directory of a core node's store.
    pub fn store(&self, id: usize) -> PathBuf {
        self.dir.join(format!("throng-data-by-hand/core-{id}/store"))
    }

    fn command(&self, kind: &str, id: usize, disk: Option<&Disk>) -> Result<Running> {
        let config = self.dir.join(format!("{kind}.toml"));
        let mut command = self.binary.node_command(kind, &config, id);
        if let Some(zone) = self.zones.get(&id).filter(|_| kind == "core") {
            command.args(["--set", &format!("zone=zone-{zone}")]);
        }
        if let Some(disk) = disk {
            disk.preload(&mut command);
        }
        Running::start(&mut command)
    }
}

fn with_core(text: &str, id: usize, address: SocketAddr) -> String {
    format!("{text}\n[[nodes]]\nid = {id}\naddr = \"{address}\"\n")
}

fn example(binary: &Binary, kind: &str) -> Result<String> {
    let output = binary.run(["config", kind])?;
    ensure!(output.status.success(), "no example of {kind}");
    // Few session shards save CPU time.
    Ok(String::from_utf8(output.stdout)?.replace("\nsession = 8\n", "\nsession = 2\n"))
}
