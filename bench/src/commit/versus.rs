//! Compares throng with JetStream, etcd and other builds: throughput, ack latency and server CPU time per message, by number of writers.
//!
//! All systems start with a fresh store, run throughout, and are measured in the order A B … B A. The measured system shares the whole
//! machine with the load; the idle ones use a few thousandths of a core. [`verdict`] has the thresholds.

mod costs;
mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use bytes::Bytes;
use serde::Serialize;
use throng_cluster::upgrade::released::{Release, Released};
use throng_harness::process::succeed;
use tokio::time::sleep;

use self::costs::Costs;
use super::load::{Scattered, Sent, drive};
use super::{CommitArgs, Load, connect, etcd, jetstream, priority};
use crate::cluster::{Cluster, Pids};
use crate::fanout::report::Skipped;
use crate::fanout::round_order;
use crate::fanout::systems::find_binary;
use crate::fanout::verdict::RATE_SHARE_MIN;
use crate::report::{Findings, Outcome, Spread, spread};

/// Load before each measurement, to warm up caches and connections.
const WARM_UP: Duration = Duration::from_millis(500);

/// The wait after the last ack. throng checkpoints its state seconds later, and that CPU time must be counted.
const WRITES_LATER: Duration = Duration::from_secs(4);

/// The messages that each of `--channels` gets beforehand. Without a history, channels would share their pages.
const HISTORY_MESSAGES: u64 = 20;

/// The name of the build under test in the report.
const OURS: &str = "throng";

/// The name of the faster layout of JetStream at each number of writers. `jetstream-N` is the layout with N streams.
const JETSTREAM: &str = "jetstream";

/// The names of the figures that get a ratio.
const COMPARED: [&str; 4] = ["commits_per_s", "latency", "cpu", "cores_cpu"];

/// By peer and figure.
type Ratios = BTreeMap<String, BTreeMap<String, f64>>;

/// A system to compare with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Peer {
    /// The installed `etcd`, such as Debian's.
    Etcd,
    JetStream,
    /// A release of throng, built from the git history.
    Release(Release),
    /// Another build of throng.
    Build(PathBuf),
}

/// A system to start.
struct Subject {
    name: String,
    program: PathBuf,
    kind: Kind,
}

#[derive(Clone, Copy)]
enum Kind {
    /// `level` is the newest cluster version that the build supports.
    Throng {
        level: u16,
    },
    Etcd,
    JetStream {
        streams: usize,
    },
}

impl Peer {
    /// Finds or builds the peer's binary. An error is the reason to skip the peer.
    fn subjects(&self) -> Result<Vec<Subject>> {
        let name = self.to_string();
        Ok(match self {
            Self::Etcd => {
                let (program, kind) = (find_binary("etcd").map_err(anyhow::Error::msg)?, Kind::Etcd);
                vec![Subject { name, program, kind }]
            }
            Self::JetStream => {
                let program = jetstream::find_program()?;
                let layout = |streams| Subject {
                    name: format!("{name}-{streams}"),
                    program: program.clone(),
                    kind: Kind::JetStream { streams },
                };
                vec![layout(1), layout(jetstream::NODES)]
            }
            Self::Release(release) => vec![Subject::build(
                name,
                Released::optimised(*release)?.binary.path(),
            )?],
            Self::Build(path) => vec![Subject::build(name, path)?],
        })
    }
}

impl Subject {
    fn build(name: String, path: &Path) -> Result<Self> {
        // A bare file name would be looked up in `PATH`.
        let program = std::path::absolute(path)?;
        let level = level(&succeed(Command::new(&program).arg("--version"))?);
        Ok(Self {
            name,
            program,
            kind: Kind::Throng { level },
        })
    }
}

/// Parses `throng 0.1.0 (wire 11, level 3)`. The first release prints no level.
fn level(version: &str) -> u16 {
    let number = version
        .split_once("level ")
        .and_then(|(_, rest)| rest.split(')').next()?.parse().ok());
    number.unwrap_or(1)
}

impl FromStr for Peer {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        match text {
            "etcd" => Ok(Self::Etcd),
            JETSTREAM => Ok(Self::JetStream),
            _ if Path::new(text).is_file() => Ok(Self::Build(text.into())),
            _ => text.parse().map(Self::Release).map_err(|releases| {
                anyhow!("`{text}` is not `jetstream`, `etcd`, a build of throng or a release; {releases}")
            }),
        }
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Etcd => f.write_str("etcd"),
            Self::JetStream => f.write_str(JETSTREAM),
            Self::Release(release) => f.write_str(release.commit),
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
    /// Only for throng.
    costs: Option<Costs>,
}

/// The medians for one system and number of writers. The compared figures also have their range.
#[derive(Debug, Clone, Serialize)]
struct Row {
    system: String,
    clients: usize,
    acked_per_s: Spread,
    p50_ms: Spread,
    p99_ms: f64,
    /// CPU time per message of all servers together.
    servers_us: Spread,
    /// The core nodes' part of `servers_us`, which is all of it for other systems.
    cores_us: Spread,
    /// The edge's part of `servers_us`.
    edge_us: f64,
    /// CPU time per message of the load generator.
    load_us: f64,
    /// The bytes that the core nodes write per message; only for throng, like the next two.
    written_bytes: Option<f64>,
    /// The bytes that one replica's store writes per message.
    store_bytes: Option<f64>,
    /// The Raft entries per message and replica.
    entries: Option<f64>,
    /// The [`COMPARED`] figures of each round.
    #[serde(skip)]
    rounds: Vec<[f64; 4]>,
}

#[derive(Debug, Serialize)]
struct Report {
    size: usize,
    seconds: u64,
    rounds: usize,
    rate: Option<u32>,
    rows: Vec<Row>,
    /// This build's figures divided by each peer's: `commits_per_s_N`, `latency_N`, `cpu_N` and `cores_cpu_N` for N writers.
    ratios: Ratios,
    skipped: Vec<Skipped<String>>,
    #[serde(flatten)]
    findings: Findings,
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
    let (mut subjects, mut skipped) = (
        vec![Subject::build(OURS.to_owned(), &args.program.path()?)?],
        Vec::new(),
    );
    for peer in &args.versus {
        match peer.subjects() {
            Ok(found) => subjects.extend(found),
            Err(error) => skipped.push(Skipped {
                system: peer.to_string(),
                reason: format!("{error:#}"),
            }),
        }
    }
    priority::drop_privilege().context("dropping the privilege to raise priorities")?;
    let mut systems = Vec::new();
    for subject in &subjects {
        systems.push(System::start(subject, args).await?);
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
    let mut rows = rows(&names, &args.clients, &samples);
    add_faster_jetstream(&mut rows, &subjects, &args.clients);
    let ratios = ratios(&rows);
    let mut findings = verdict::of(args.rate, &args.clients, &subjects, &ratios);
    rows.iter()
        .filter(|row| row.system == OURS)
        .for_each(|row| verdict::of_costs(args, row, &mut findings));
    findings.skipped.extend(skipped.iter().map(Skipped::to_string));
    for row in &rows {
        let rate = args.rate.unwrap_or(0);
        let kept_up = row.acked_per_s.median >= RATE_SHARE_MIN * f64::from(rate);
        findings.require(
            kept_up,
            format_args!("{} did not reach {rate} messages/s", row.system),
        );
    }
    let report = Report {
        size: args.size,
        seconds: args.seconds,
        rounds: args.rounds,
        rate: args.rate,
        ratios,
        rows,
        skipped,
        findings,
        wall_s: began.elapsed().as_secs_f64(),
    };
    Outcome::new(&report, report.findings.clone())
}

/// A running system and its writers.
struct System {
    name: String,
    /// The server processes. Those of other systems count as core nodes.
    pids: Pids,
    acked: u64,
    backend: Backend,
}

enum Backend {
    Throng {
        cluster: Box<Cluster>,
        /// One load for each value of `--clients`.
        loads: Vec<Load>,
    },
    Etcd {
        /// Dropping it stops the members.
        _cluster: etcd::Cluster,
        /// One set for each value of `--clients`.
        writers: Vec<Vec<etcd::Putter>>,
    },
    JetStream {
        cluster: jetstream::Cluster,
        /// One set for each value of `--clients`.
        writers: Vec<Vec<jetstream::Publisher>>,
    },
}

impl System {
    async fn start(subject: &Subject, args: &CommitArgs) -> Result<Self> {
        let (name, program) = (subject.name.clone(), &subject.program);
        let started = match subject.kind {
            Kind::Throng { .. } => Self::start_throng(program, args).await,
            Kind::Etcd => Self::start_etcd(program, args).await,
            Kind::JetStream { streams } => Self::start_jetstream(program, streams, args).await,
        };
        let (pids, backend) = started.with_context(|| format!("starting {name}"))?;
        let mut acked = 0;
        if let Backend::Throng { loads, .. } = &backend {
            while args.channels > 1 && acked < HISTORY_MESSAGES * args.channels as u64 {
                acked += drive(loads[0].senders(args.size), WARM_UP, None).await?.acked;
            }
        }
        Ok(Self {
            name,
            pids,
            acked,
            backend,
        })
    }

    async fn start_throng(program: &Path, args: &CommitArgs) -> Result<(Pids, Backend)> {
        let cluster = Box::new(Cluster::start(program, &[])?);
        let token = cluster.factory(1)?.token("bench")?;
        let mut loads = Vec::new();
        for clients in &args.clients {
            loads.push(connect(cluster.dir(), &token, args.channels.max(*clients)).await?);
        }
        let pids = cluster.pids()?;
        let backend = Backend::Throng { cluster, loads };
        Ok((pids, backend))
    }

    async fn start_etcd(program: &Path, args: &CommitArgs) -> Result<(Pids, Backend)> {
        let cluster = etcd::Cluster::start(program)?;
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

    async fn start_jetstream(program: &Path, streams: usize, args: &CommitArgs) -> Result<(Pids, Backend)> {
        let cluster = jetstream::Cluster::start(program, streams).await?;
        let body = Bytes::from(vec![b'x'; args.size]);
        let mut writers = Vec::new();
        for clients in &args.clients {
            writers.push(cluster.writers(*clients, &body).await?);
        }
        let (edges, cores) = (Vec::new(), cluster.pids());
        Ok((Pids { edges, cores }, Backend::JetStream { cluster, writers }))
    }

    /// Runs the writers at this index of `--clients` for `time`.
    async fn drive(&mut self, index: usize, time: Duration, args: &CommitArgs) -> Result<Sent> {
        let sent = match &self.backend {
            Backend::Throng { loads, .. } if args.channels > 1 => {
                drive(vec![Scattered(loads[index].senders(args.size))], time, args.rate).await?
            }
            Backend::Throng { loads, .. } => drive(loads[index].senders(args.size), time, args.rate).await?,
            Backend::Etcd { writers, .. } => drive(writers[index].clone(), time, args.rate).await?,
            Backend::JetStream { writers, .. } => drive(writers[index].clone(), time, args.rate).await?,
        };
        ensure!(sent.acked > 0, "nothing was acked");
        self.acked += sent.acked;
        Ok(sent)
    }

    async fn costs(&self) -> Result<Option<Costs>> {
        match &self.backend {
            Backend::Throng { cluster, .. } => Costs::read(cluster, &self.pids).await.map(Some),
            // The counter of the other systems includes their TCP traffic.
            Backend::Etcd { .. } | Backend::JetStream { .. } => Ok(None),
        }
    }

    /// Takes one sample with the number of writers at this index of `--clients`.
    async fn measure(&mut self, index: usize, args: &CommitArgs) -> Result<Sample> {
        // In one channel at a fixed rate the steady state is measured, since a wait would add idle cost. The writes of many channels
        // come in rare flushes, so those of earlier messages must have ended, and the last one must be counted.
        let is_steady = args.rate.is_some() && args.channels == 1;
        if is_steady {
            self.drive(index, WRITES_LATER, args).await?;
        } else if args.channels > 1 {
            sleep(WRITES_LATER).await;
        }
        let (costs_before, before) = (self.costs().await?, self.pids.cpu_s()?);
        let warm_up = self.drive(index, WARM_UP, args).await?;
        let begun = Instant::now();
        let sent = self.drive(index, Duration::from_secs(args.seconds), args).await?;
        let took = begun.elapsed();
        if !is_steady {
            sleep(WRITES_LATER).await;
        }
        let (after, costs) = (self.pids.cpu_s()?, self.costs().await?);
        priority::verify(&self.pids.all())?;
        let messages = (warm_up.acked + sent.acked) as f64;
        let [edges_s, cores_s, load_s] = [0, 1, 2].map(|part| after[part] - before[part]);
        let per_message = |seconds: f64| seconds * 1e6 / messages;
        let sample = Sample {
            system: self.name.clone(),
            clients: args.clients[index],
            acked_per_s: sent.acked as f64 / took.as_secs_f64(),
            p50_ms: sent.latency_us.value_at_quantile(0.5) as f64 / 1e3,
            p99_ms: sent.latency_us.value_at_quantile(0.99) as f64 / 1e3,
            servers_us: per_message(edges_s + cores_s),
            edge_us: per_message(edges_s),
            load_us: per_message(load_s),
            costs: costs
                .zip(costs_before)
                .map(|(after, before)| after.per_message(before, messages)),
        };
        eprintln!(
            "{}, {} writers: {:.0} acks/s, p50 {:.2} ms, {:.0} us of server CPU time",
            sample.system, sample.clients, sample.acked_per_s, sample.p50_ms, sample.servers_us
        );
        Ok(sample)
    }

    /// Stops the system. Except for etcd, it first checks that exactly the acked messages are stored.
    async fn end(self) -> Result<()> {
        let (name, acked, mut stored) = (&self.name, self.acked, 0);
        match &self.backend {
            Backend::Throng { loads, .. } => {
                for load in loads {
                    stored += load.stored().await?;
                    load.close().await;
                }
            }
            Backend::JetStream { cluster, .. } => stored = cluster.stored().await?,
            Backend::Etcd { .. } => return Ok(()),
        }
        ensure!(
            stored == acked,
            "{name}: {acked} messages were acked and {stored} are stored"
        );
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
            let cost = |figure: fn(Costs) -> f64| {
                let each: Option<Vec<f64>> = of_row().map(|sample| sample.costs.map(figure)).collect();
                each.map(|each| spread(each).median)
            };
            rows.push(Row {
                system: system.clone(),
                clients: *clients,
                acked_per_s: all(|sample| sample.acked_per_s),
                p50_ms: all(|sample| sample.p50_ms),
                p99_ms: all(|sample| sample.p99_ms).median,
                servers_us: all(|sample| sample.servers_us),
                cores_us: all(|sample| sample.servers_us - sample.edge_us),
                edge_us: all(|sample| sample.edge_us).median,
                load_us: all(|sample| sample.load_us).median,
                written_bytes: cost(|costs| costs.written_bytes),
                store_bytes: cost(|costs| costs.store_bytes),
                entries: cost(|costs| costs.entries),
                rounds: of_row()
                    .map(|sample| {
                        let cores_us = sample.servers_us - sample.edge_us;
                        [sample.acked_per_s, sample.p50_ms, sample.servers_us, cores_us]
                    })
                    .collect(),
            });
        }
    }
    rows
}

/// Repeats the row of JetStream's faster layout at each number of writers, under the name [`JETSTREAM`].
fn add_faster_jetstream(rows: &mut Vec<Row>, subjects: &[Subject], clients: &[usize]) {
    let is_layout = |row: &&Row| {
        let mut layouts = subjects
            .iter()
            .filter(|subject| matches!(subject.kind, Kind::JetStream { .. }));
        layouts.any(|subject| subject.name == row.system)
    };
    for clients in clients {
        let layouts = rows
            .iter()
            .filter(is_layout)
            .filter(|row| row.clients == *clients);
        if let Some(faster) = layouts.max_by(|a, b| a.acked_per_s.median.total_cmp(&b.acked_per_s.median)) {
            let system = JETSTREAM.to_owned();
            rows.push(Row {
                system,
                ..faster.clone()
            });
        }
    }
}

/// The first system's figures divided by those of each other system: the median of the rounds' ratios, in which a drift of the
/// machine's speed cancels out.
fn ratios(rows: &[Row]) -> Ratios {
    let mut ratios = Ratios::new();
    let Some(first) = rows.first() else {
        return ratios;
    };
    let (ours, theirs): (Vec<&Row>, Vec<&Row>) = rows.iter().partition(|row| row.system == first.system);
    for row in theirs {
        let Some(ours) = ours.iter().find(|ours| ours.clients == row.clients) else {
            continue;
        };
        let of_system = ratios.entry(row.system.clone()).or_default();
        for (index, figure) in COMPARED.iter().enumerate() {
            let pairs = ours.rounds.iter().zip(&row.rounds);
            let mut each = Vec::from_iter(pairs.map(|(ours, theirs)| ours[index] / theirs[index]));
            each.sort_by(f64::total_cmp);
            // `spread` takes the upper of two middle values, which would favour one system. There is at least one round.
            let median = each[(each.len() - 1) / 2].midpoint(each[each.len() / 2]);
            of_system.insert(format!("{figure}_{}", row.clients), median);
        }
    }
    ratios
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for row in &self.rows {
            let costs = row.written_bytes.zip(row.store_bytes).zip(row.entries);
            let written = costs.map(|((all, store), entries)| {
                format!(", {all:.0} bytes written; per replica {store:.0} by the store, and {entries:.3} Raft entries")
            });
            writeln!(
                f,
                "{:<12} {:>4} writers: {:.0} acks/s, p50 {:.2} ms (p99 {:.1}), CPU time: servers {:.0} us (core {:.0}, edge {:.0}), load {:.0} us{}",
                row.system,
                row.clients,
                row.acked_per_s,
                row.p50_ms.median,
                row.p99_ms,
                row.servers_us,
                row.cores_us.median,
                row.edge_us,
                row.load_us,
                written.unwrap_or_default(),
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
            writeln!(f, "{skipped}")?;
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
            costs: None,
        }
    }

    #[test]
    fn ratios_compare_the_same_round_at_the_same_number_of_writers() {
        let systems = ["throng", "etcd"].map(str::to_owned);
        let mut samples = vec![sample("etcd", 1, 500.0)];
        for (ours, theirs) in [(1_500.0, 500.0), (1_000.0, 1_000.0)] {
            samples.extend([sample("throng", 64, ours), sample("etcd", 64, theirs)]);
        }
        samples.push(sample("throng", 1, 250.0));
        let ratios = ratios(&rows(&systems, &[1, 64], &samples));
        let etcd = &ratios["etcd"];
        assert_eq!(ratios.len(), 1);
        assert_eq!((etcd["commits_per_s_1"], etcd["commits_per_s_64"]), (0.5, 2.0));
        assert_eq!((etcd["latency_1"], etcd["cpu_64"]), (2.0, 1.0));
    }

    #[test]
    fn jetstream_counts_with_its_faster_layout_at_each_number_of_writers() {
        let layout = |name: &str| Subject {
            name: name.to_owned(),
            program: PathBuf::new(),
            kind: Kind::JetStream { streams: 1 },
        };
        let rates = [
            ("throng", 900.0, 900.0),
            ("one", 300.0, 100.0),
            ("three", 100.0, 450.0),
        ];
        let samples = rates.map(|(system, few, many)| [sample(system, 1, few), sample(system, 64, many)]);
        let mut rows = rows(
            &rates.map(|rate| rate.0.to_owned()),
            &[1, 64],
            samples.as_flattened(),
        );
        add_faster_jetstream(&mut rows, &["one", "three"].map(layout), &[1, 64]);
        let ratios = &ratios(&rows)[JETSTREAM];
        assert_eq!(
            (ratios["commits_per_s_1"], ratios["commits_per_s_64"]),
            (3.0, 2.0)
        );
    }

    #[test]
    fn the_level_of_a_build_is_read_from_its_version() {
        assert_eq!(
            ["throng 0.2.0 (wire 12, level 4) commit abc\n", "throng 0.1.0\n"].map(level),
            [4, 1]
        );
    }

    #[test]
    fn a_peer_is_a_known_system_a_release_or_an_existing_binary() {
        assert!(matches!("c1c21dc".parse(), Ok(Peer::Release(_))));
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
