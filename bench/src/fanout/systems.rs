//! Finds, starts and stops the systems under comparison.

use std::fmt;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::str::FromStr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use serde::{Deserialize, Serialize};
use throng_harness::free_ports;
use throng_harness::process::{Running, log_file};
use throng_transport::dev_ca::{DevCa, LeafFiles};

use super::load::Target;
use super::machine;
use crate::cluster::{Cluster, Pids};

/// How long a server may take to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// The interval between checks of whether a server listens.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A system under comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Throng,
    Quinn,
    /// quinn whose clients acknowledge as rarely as an edge's.
    QuinnFewAcks,
    MosquittoQos0,
    MosquittoQos1,
    Nats,
    Centrifugo,
}

/// The systems that `--versus` accepts.
const PEERS: [Kind; 6] = [
    Kind::Quinn,
    Kind::QuinnFewAcks,
    Kind::MosquittoQos0,
    Kind::MosquittoQos1,
    Kind::Nats,
    Kind::Centrifugo,
];

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Throng => "throng",
            Self::Quinn => "quinn",
            Self::QuinnFewAcks => "quinn-few-acks",
            Self::MosquittoQos0 => "mosquitto-qos0",
            Self::MosquittoQos1 => "mosquitto-qos1",
            Self::Nats => "nats",
            Self::Centrifugo => "centrifugo",
        })
    }
}

impl FromStr for Kind {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let found = PEERS.iter().find(|kind| kind.to_string() == text);
        let names: Vec<String> = PEERS.iter().map(Self::to_string).collect();
        found
            .copied()
            .ok_or_else(|| anyhow!("no peer is called `{text}`; there are {}", names.join(", ")))
    }
}

impl Kind {
    /// The path of the system's binary, or the reason why it is unavailable.
    pub fn program(self, throng: &Path) -> Result<PathBuf, String> {
        match self {
            Self::Throng if throng.is_file() => Ok(throng.to_owned()),
            Self::Throng => Err(format!("there is no {}; build it first", throng.display())),
            Self::Quinn | Self::QuinnFewAcks => std::env::current_exe().map_err(|error| error.to_string()),
            Self::MosquittoQos0 | Self::MosquittoQos1 => find_binary("mosquitto"),
            Self::Nats => find_binary("nats-server"),
            Self::Centrifugo => find_binary("centrifugo"),
        }
    }
}

/// The first of [`find_binaries`].
pub fn find_binary(name: &str) -> Result<PathBuf, String> {
    find_binaries(name)
        .next()
        .ok_or_else(|| format!("{name} is not installed"))
}

/// The binaries with this name in `PATH`, `/usr/sbin` (Debian's daemons) and the directories of `go install`.
pub fn find_binaries(name: &str) -> impl Iterator<Item = PathBuf> {
    let listed = |variable| Vec::from_iter(std::env::var_os(variable).iter().flat_map(std::env::split_paths));
    let go_paths = listed("GOPATH")
        .into_iter()
        .chain(std::env::home_dir().map(|home| home.join("go")));
    let dirs = [listed("PATH"), vec!["/usr/sbin".into()], listed("GOBIN")].concat();
    let dirs = dirs.into_iter().chain(go_paths.map(|dir| dir.join("bin")));
    dirs.map(move |dir| dir.join(name)).filter(|path| path.is_file())
}

/// A running system. Dropping it stops the system.
#[derive(Debug)]
pub enum Server {
    Throng(Box<Cluster>),
    Peer {
        process: Running,
        target: Target,
        _dir: tempfile::TempDir,
    },
}

impl Server {
    /// Starts a system on these cores, and waits until it accepts connections.
    ///
    /// The load keeps only throng's edge busy, so that gets a worker for each core, as a peer may use all of them.
    pub fn start(kind: Kind, program: &Path, cpus: &[usize]) -> Result<Self> {
        let workers: &dyn Fn(&mut Command) -> &mut Command =
            &|command| command.env("TOKIO_WORKER_THREADS", cpus.len().to_string());
        if kind == Kind::Throng {
            return Ok(Self::Throng(Box::new(Cluster::start_on(program, cpus, workers)?)));
        }
        let dir = tempfile::tempdir().context("creating a directory")?;
        let (addr, log) = (free_ports(1)?[0], dir.path().join("log"));
        let leaf = DevCa::open(&dir.path().join("tls"))?.server("server", &[])?;
        let (mut command, target) = command(kind, program, dir.path(), addr, &leaf)?;
        command
            .stdin(Stdio::piped())
            .stdout(log_file(&log)?)
            .stderr(log_file(&log)?);
        let mut process = machine::on(cpus, || Running::spawn(workers(&mut command)))?;
        // QUIC clients retry their handshake, so a bound port is enough.
        let listens = || match target {
            Target::Quinn { .. } => UdpSocket::bind(addr).is_err(),
            _ => TcpStream::connect(addr).is_ok(),
        };
        let until = Instant::now() + START_TIMEOUT;
        while !listens() {
            ensure!(
                !process.has_exited()? && Instant::now() < until,
                "{kind} does not start: {}",
                std::fs::read_to_string(&log).unwrap_or_default()
            );
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(Self::Peer {
            process,
            target,
            _dir: dir,
        })
    }

    /// How a load connects to this server.
    pub fn target(&self) -> Target {
        match self {
            Self::Throng(cluster) => Target::Throng {
                cluster: cluster.dir().to_owned(),
            },
            Self::Peer { target, .. } => target.clone(),
        }
    }

    /// A peer's only process counts as an edge.
    pub fn pids(&self) -> Result<Pids> {
        match self {
            Self::Throng(cluster) => cluster.pids(),
            Self::Peer { process, .. } => Ok(Pids {
                edges: vec![process.pid()],
                cores: Vec::new(),
            }),
        }
    }
}

fn command(
    kind: Kind,
    program: &Path,
    dir: &Path,
    addr: SocketAddr,
    leaf: &LeafFiles,
) -> Result<(Command, Target)> {
    let configured = |template: &str, extension: &str| {
        let path = dir.join(format!("server.{extension}"));
        let filled = template
            .replace("{port}", &addr.port().to_string())
            .replace("{cert}", &leaf.cert.display().to_string())
            .replace("{key}", &leaf.key.display().to_string());
        std::fs::write(&path, filled).context("writing the server's configuration")?;
        anyhow::Ok(path)
    };
    let mut command = Command::new(program);
    let ca = leaf.ca.clone();
    let target = match kind {
        Kind::Throng => bail!("throng is not a peer"),
        Kind::Quinn | Kind::QuinnFewAcks => {
            command.args(["bare-quinn", "--listen", &addr.to_string(), "--cert"]);
            command.arg(&leaf.cert).arg("--key").arg(&leaf.key);
            if kind == Kind::QuinnFewAcks {
                command.arg("--few-acks");
            }
            Target::Quinn { addr, ca }
        }
        Kind::MosquittoQos0 | Kind::MosquittoQos1 => {
            command
                .arg("-c")
                .arg(configured(include_str!("../../peers/mosquitto.conf"), "conf")?);
            let qos = u8::from(kind == Kind::MosquittoQos1);
            Target::Mqtt { addr, ca, qos }
        }
        Kind::Nats => {
            command
                .arg("-c")
                .arg(configured(include_str!("../../peers/nats.conf"), "conf")?);
            Target::Nats { addr, ca }
        }
        Kind::Centrifugo => {
            command
                .arg("--config")
                .arg(configured(include_str!("../../peers/centrifugo.json"), "json")?);
            Target::Centrifugo { addr, ca }
        }
    };
    Ok((command, target))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_names_round_trip_and_throng_is_not_a_peer() {
        for peer in PEERS {
            assert_eq!(peer.to_string().parse::<Kind>().unwrap(), peer);
            assert_eq!(serde_json::to_string(&peer).unwrap(), format!("\"{peer}\""));
        }
        assert!("throng".parse::<Kind>().is_err(), "throng is not a peer");
    }

    #[test]
    fn the_error_for_a_missing_binary_names_it() {
        let reason = Kind::Throng.program(Path::new("/nowhere/throng")).unwrap_err();
        assert!(reason.contains("/nowhere/throng"));
        assert!(
            find_binary("no-such-server")
                .unwrap_err()
                .contains("no-such-server")
        );
    }
}
