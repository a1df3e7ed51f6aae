//! Compares throng with etcd and with older builds: throughput, ack latency and server CPU time per message, by number of writers.
//!
//! All systems start with a fresh store, run throughout, and are measured in the order A B … B A. The measured system shares the whole
//! machine with the load; the idle ones use a few thousandths of a core.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use serde::Serialize;
use tokio::time::sleep;

use super::load::drive;
use super::{CommitArgs, Load, connect, etcd};
use crate::cluster::{Cluster, Pids};
use crate::fanout::report::Skipped;
use crate::fanout::round_order;
use crate::fanout::systems::find_binary;
use crate::report::{Findings, Outcome, Spread, spread};

/// Load before each measurement, to warm up caches and connections.
const WARM_UP: Duration = Duration::from_millis(500);

/// The wait after the last ack. throng checkpoints its state seconds later, and that CPU time must be counted.
const WRITES_LATER: Duration = Duration::from_secs(3);

/// The name of the build under test in the report.
const OURS: &str = "throng";

/// A system to compare with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Peer {
    /// The installed `etcd`, such as Debian's.
    Etcd,
    /// Another build of throng.
    Build(PathBuf),
}

impl FromStr for Peer {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        if text == "etcd" {
            return Ok(Self::Etcd);
        }
        let path = PathBuf::from(text);
        ensure!(path.is_file(), "`{text}` is neither `etcd` nor a build of throng");
        Ok(Self::Build(path))
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Etcd => f.write_str("etcd"),
            Self::Build(path) => write!(f, "{}", path.display()),
        }
    }
}

/// One measurement.
struct Sample {
    system: String,
    clients: usize,
    acked_per_s: f64,
    p50_ms: f64,
    p99_ms: f64,
    /// CPU time per message of all servers together.
    servers_us: f64,
    /// The edge's part of `servers_us`.
    edge_us: f64,
    /// CPU time per message of the load generator.
    load_us: f64,
}

/// The medians for one system and number of writers. The compared figures also have their range.
#[derive(Debug, Serialize)]
struct Row {
    system: String,
    clients: usize,
    acked_per_s: Spread,
    p50_ms: Spread,
    p99_ms: f64,
    /// CPU time per message of all servers together.
    servers_us: Spread,
    /// The edge's part of `servers_us`.
    edge_us: f64,
    /// CPU time per message of the load generator.
    load_us: f64,
}

#[derive(Debug, Serialize)]
struct Report {
    size: usize,
    seconds: u64,
    rounds: usize,
    rows: Vec<Row>,
    /// This build's figures divided by each peer's: `commits_per_s_N`, `latency_N` and `cpu_N` for N writers.
    ratios: BTreeMap<String, BTreeMap<String, f64>>,
    skipped: Vec<Skipped<String>>,
    wall_s: f64,
}

pub async fn run(args: &CommitArgs) -> Result<Outcome> {
    let began = Instant::now();
    let mut wanted = BTreeSet::from([OURS.to_owned()]);
    for peer in &args.versus {
        ensure!(
            wanted.insert(peer.to_string()),
            "two systems are called {peer}: give another path to one of them"
        );
    }
    let ours = Peer::Build(args.program.path()?);
    let (mut systems, mut skipped) = (vec![System::start(OURS, &ours, args).await?], Vec::new());
    for peer in &args.versus {
        let name = peer.to_string();
        match (peer, find_binary("etcd")) {
            (Peer::Etcd, Err(reason)) => skipped.push(Skipped { system: name, reason }),
            _ => systems.push(System::start(&name, peer, args).await?),
        }
    }
    let names: Vec<String> = systems.iter().map(|system| system.name.clone()).collect();
    let mut samples = Vec::new();
    for round in 0..args.rounds {
        for index in 0..args.clients.len() {
            for turn in round_order(round, systems.len()) {
                let system = &mut systems[turn];
                let sample = system.measure(index, args).await;
                samples.push(sample.with_context(|| format!("with {}", system.name))?);
            }
        }
    }
    for system in systems {
        system.end().await?;
    }
    let rows = rows(&names, &args.clients, &samples);
    let report = Report {
        size: args.size,
        seconds: args.seconds,
        rounds: args.rounds,
        ratios: ratios(&rows),
        rows,
        skipped,
        wall_s: began.elapsed().as_secs_f64(),
    };
    Outcome::new(&report, Findings::default())
}

/// A running system and its writers.
struct System {
    name: String,
    /// The server processes. The members of etcd count as core nodes.
    pids: Pids,
    backend: Backend,
}

enum Backend {
    Throng {
        _cluster: Box<Cluster>,
        /// One load for each value of `--clients`.
        loads: Vec<Load>,
        acked: u64,
    },
    Etcd {
        /// Dropping it stops the members.
        _cluster: etcd::Cluster,
        /// One set for each value of `--clients`.
        writers: Vec<Vec<etcd::Putter>>,
    },
}

impl System {
    async fn start(name: &str, peer: &Peer, args: &CommitArgs) -> Result<Self> {
        let started = match peer {
            Peer::Etcd => Self::start_etcd(args).await,
            Peer::Build(program) => Self::start_throng(program, args).await,
        };
        let (pids, backend) = started.with_context(|| format!("starting {name}"))?;
        let name = name.to_owned();
        Ok(Self { name, pids, backend })
    }

    async fn start_throng(program: &Path, args: &CommitArgs) -> Result<(Pids, Backend)> {
        let cluster = Box::new(Cluster::start(program, &[])?);
        let token = cluster.factory(1)?.token("bench")?;
        let mut loads = Vec::new();
        for clients in &args.clients {
            loads.push(connect(cluster.dir(), &token, *clients).await?);
        }
        let pids = cluster.pids()?;
        let backend = Backend::Throng {
            _cluster: cluster,
            loads,
            acked: 0,
        };
        Ok((pids, backend))
    }

    async fn start_etcd(args: &CommitArgs) -> Result<(Pids, Backend)> {
        let cluster = etcd::Cluster::start(&find_binary("etcd").map_err(anyhow::Error::msg)?)?;
        let body = Bytes::from(vec![b'x'; args.size]);
        let mut writers = Vec::new();
        for clients in &args.clients {
            writers.push(cluster.writers(*clients, &body).await?);
        }
        let (edges, cores) = (Vec::new(), cluster.pids());
        let backend = Backend::Etcd {
            _cluster: cluster,
            writers,
        };
        Ok((Pids { edges, cores }, backend))
    }

    /// Takes one sample with the number of writers at this index of `--clients`.
    async fn measure(&mut self, index: usize, args: &CommitArgs) -> Result<Sample> {
        let time = Duration::from_secs(args.seconds);
        let before = self.pids.cpu_s()?;
        let (warm_up, begun, sent) = match &mut self.backend {
            Backend::Throng { loads, acked, .. } => {
                let senders = || loads[index].senders(args.size);
                let warm_up = drive(senders(), WARM_UP).await?;
                let (begun, sent) = (Instant::now(), drive(senders(), time).await?);
                *acked += warm_up.acked + sent.acked;
                (warm_up, begun, sent)
            }
            Backend::Etcd { writers, .. } => {
                let warm_up = drive(writers[index].clone(), WARM_UP).await?;
                let (begun, sent) = (Instant::now(), drive(writers[index].clone(), time).await?);
                (warm_up, begun, sent)
            }
        };
        ensure!(warm_up.acked > 0 && sent.acked > 0, "nothing was acked");
        let took = begun.elapsed();
        sleep(WRITES_LATER).await;
        let after = self.pids.cpu_s()?;
        let [edges_s, cores_s, load_s] = [0, 1, 2].map(|part| after[part] - before[part]);
        let per_message = |seconds: f64| seconds * 1e6 / (warm_up.acked + sent.acked) as f64;
        let sample = Sample {
            system: self.name.clone(),
            clients: args.clients[index],
            acked_per_s: sent.acked as f64 / took.as_secs_f64(),
            p50_ms: sent.latency_us.value_at_quantile(0.5) as f64 / 1e3,
            p99_ms: sent.latency_us.value_at_quantile(0.99) as f64 / 1e3,
            servers_us: per_message(edges_s + cores_s),
            edge_us: per_message(edges_s),
            load_us: per_message(load_s),
        };
        eprintln!(
            "{}, {} writers: {:.0} acks/s, p50 {:.2} ms, {:.0} us of server CPU time",
            sample.system, sample.clients, sample.acked_per_s, sample.p50_ms, sample.servers_us
        );
        Ok(sample)
    }

    /// Stops the system. For throng, it first checks that exactly the acked messages are stored.
    async fn end(self) -> Result<()> {
        if let Backend::Throng { loads, acked, .. } = &self.backend {
            let mut stored = 0;
            for load in loads {
                stored += load.stored().await?;
                load.close().await;
            }
            let name = &self.name;
            ensure!(
                stored == *acked,
                "{name}: {acked} messages were acked and {stored} are stored"
            );
        }
        Ok(())
    }
}

fn rows(systems: &[String], clients: &[usize], samples: &[Sample]) -> Vec<Row> {
    let mut rows = Vec::new();
    for system in systems {
        for clients in clients {
            let of_row = || {
                samples
                    .iter()
                    .filter(|sample| sample.system == *system && sample.clients == *clients)
            };
            let all = |figure: fn(&Sample) -> f64| spread(of_row().map(figure).collect());
            rows.push(Row {
                system: system.clone(),
                clients: *clients,
                acked_per_s: all(|sample| sample.acked_per_s),
                p50_ms: all(|sample| sample.p50_ms),
                p99_ms: all(|sample| sample.p99_ms).median,
                servers_us: all(|sample| sample.servers_us),
                edge_us: all(|sample| sample.edge_us).median,
                load_us: all(|sample| sample.load_us).median,
            });
        }
    }
    rows
}

/// The first system's figures divided by those of each other system.
fn ratios(rows: &[Row]) -> BTreeMap<String, BTreeMap<String, f64>> {
    let mut ratios: BTreeMap<String, BTreeMap<String, f64>> = BTreeMap::new();
    let Some(first) = rows.first() else {
        return ratios;
    };
    let (ours, theirs): (Vec<&Row>, Vec<&Row>) = rows.iter().partition(|row| row.system == first.system);
    for row in theirs {
        let Some(ours) = ours.iter().find(|ours| ours.clients == row.clients) else {
            continue;
        };
        let of_system = ratios.entry(row.system.clone()).or_default();
        for (figure, ours, theirs) in [
            ("commits_per_s", ours.acked_per_s, row.acked_per_s),
            ("latency", ours.p50_ms, row.p50_ms),
            ("cpu", ours.servers_us, row.servers_us),
        ] {
            of_system.insert(format!("{figure}_{}", row.clients), ours.median / theirs.median);
        }
    }
    ratios
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for row in &self.rows {
            writeln!(
                f,
                "{:<12} {:>4} writers: {:.0} acks/s, p50 {:.2} ms (p99 {:.1}), CPU time: servers {:.0} us (edge {:.0}), load {:.0} us",
                row.system,
                row.clients,
                row.acked_per_s,
                row.p50_ms.median,
                row.p99_ms,
                row.servers_us,
                row.edge_us,
                row.load_us,
            )?;
        }
        for (system, figures) in &self.ratios {
            let figures: Vec<String> = figures
                .iter()
                .map(|(figure, ratio)| format!("{figure} {ratio:.2}"))
                .collect();
            writeln!(f, "relative to {system}: {}", figures.join(", "))?;
        }
        for skipped in &self.skipped {
            writeln!(f, "skipped {}: {}", skipped.system, skipped.reason)?;
        }
        writeln!(f, "{:.0} s of wall time", self.wall_s)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(system: &str, clients: usize, acked_per_s: f64) -> Sample {
        Sample {
            system: system.to_owned(),
            clients,
            acked_per_s,
            p50_ms: 1_000.0 / acked_per_s,
            p99_ms: 1.0,
            servers_us: 100.0,
            edge_us: 10.0,
            load_us: 10.0,
        }
    }

    #[test]
    fn ratios_compare_medians_at_the_same_number_of_writers() {
        let systems = ["throng", "etcd"].map(str::to_owned);
        let mut samples = vec![sample("etcd", 1, 500.0), sample("etcd", 64, 1_000.0)];
        for rate in [900.0, 2_000.0, 5_000.0] {
            samples.push(sample("throng", 64, rate));
        }
        samples.push(sample("throng", 1, 250.0));
        let ratios = ratios(&rows(&systems, &[1, 64], &samples));
        let etcd = &ratios["etcd"];
        assert_eq!(ratios.len(), 1);
        assert_eq!((etcd["commits_per_s_1"], etcd["commits_per_s_64"]), (0.5, 2.0));
        assert_eq!((etcd["latency_1"], etcd["cpu_64"]), (2.0, 1.0));
    }

    #[test]
    fn a_peer_is_etcd_or_an_existing_binary() {
        assert_eq!("etcd".parse::<Peer>().unwrap(), Peer::Etcd);
        assert!(
            "no-such-build"
                .parse::<Peer>()
                .unwrap_err()
                .to_string()
                .contains("no-such-build")
        );
    }
}
