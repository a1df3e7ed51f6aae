//! One core node and one edge. They are started individually, so that the quota can begin with the edge's service.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt as _;
use std::path::Path;

use anyhow::Result;
use tempfile::TempDir;
use throng_harness::ctl::{Addresses, Ctl};
use throng_harness::free_ports;
use throng_harness::observe::{self, Metrics};
use throng_harness::process::{Binary, Running, log_file};

use crate::cluster::LIFECYCLE_TIMEOUT;
use crate::fanout::machine;

/// Dropping it kills the processes.
pub struct Rig {
    pub ctl: Ctl,
    pub web_socket: SocketAddr,
    observe: String,
    edge: Running,
    _core: Running,
    dir: TempDir,
}

impl Rig {
    pub fn start(binary: &Binary) -> Result<Self> {
        let (dir, ports) = (tempfile::tempdir()?, free_ports(5)?);
        let [core, api, listen, web_socket, observe] = std::array::from_fn(|index| ports[index]);
        let (path, head) = (dir.path(), "id = 1\ncluster = 'throng'\n");
        let shown = path.display();
        let common = format!(
            "[tls]\ndevelopment_ca = '{shown}/tls'\n[[nodes]]\nid = 1\naddr = '{core}'\nserver_api = '{api}'\n"
        );
        let small = "[search]\nengine = 'none'\n[shards]\nmanagement = 1\nmessage = 1\nsession = 1\n";
        fs::write(
            path.join("core.toml"),
            format!("{head}data = '{shown}/core'\n{common}{small}"),
        )?;
        let mut edge = format!("{head}workers = 1\n{common}[[edges]]\nid = 1\nlisten = '{listen}'\n");
        edge += &format!("web_socket = '{web_socket}'\nobserve = '{observe}'\n[handshakes]\n");
        // A real crowd comes from many networks.
        for limit in ["open_max", "retry_above", "per_second", "burst"] {
            edge += &format!("network_{limit} = 100000\n");
        }
        fs::write(path.join("gateway.toml"), edge)?;
        let (_core, edge) = (spawn(binary, path, "core")?, spawn(binary, path, "gateway")?);
        let ctl = Ctl::new(binary, &path.join("operator"));
        let addresses = Addresses {
            cores: vec![core],
            server_apis: vec![api],
            edges: vec![listen],
        };
        ctl.adopt(&path.join("tls"), &addresses, &[])?;
        Ok(Self {
            ctl,
            web_socket,
            observe: observe.to_string(),
            edge,
            _core,
            dir,
        })
    }

    /// Drains the edge, calls `meanwhile`, and starts it again.
    pub fn restart_edge(&mut self, meanwhile: impl FnOnce()) -> Result<()> {
        self.edge.stop(LIFECYCLE_TIMEOUT)?;
        meanwhile();
        self.edge = spawn(&self.ctl.binary, self.dir.path(), "gateway")?;
        Ok(())
    }

    pub fn edge_pid(&self) -> u32 {
        self.edge.pid()
    }

    pub fn edge_cpu_s(&self) -> Result<f64> {
        machine::cpu_s(&[self.edge_pid()])
    }

    pub async fn metrics(&self) -> Result<Metrics> {
        Ok(Metrics(observe::get(&self.observe, "/metrics").await?.1))
    }
}

fn spawn(binary: &Binary, dir: &Path, kind: &str) -> Result<Running> {
    let config = dir.join(format!("{kind}.toml"));
    let mut command = binary.node_command(kind, &config, 1);
    command
        .arg("--supervised")
        .process_group(0)
        .env("TOKIO_WORKER_THREADS", "1");
    let mut process = Running::start(command.stderr(log_file(&config.with_extension("log"))?))?;
    process.await_ready()?;
    Ok(process)
}
