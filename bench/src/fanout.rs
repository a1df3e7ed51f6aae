//! `throng-bench fanout`: the cost of delivering a message to N subscribers, for throng and its peers in interleaved runs.
//!
//! Servers and load are separate processes, pinned to separate cores. The load is an open loop. throng runs as shipped: with tokens, client
//! acks and three replicas that fsync. Subscribers do not allow skipping. [`verdict`] has the thresholds. If other processes use too much
//! CPU time during a run, the run is *void*: it is discarded and repeated.

pub mod bare;
pub mod load;
pub mod machine;
mod meter;
mod plot;
pub mod report;
pub mod scenario;
pub mod systems;
pub mod verdict;

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde::de::DeserializeOwned;
use throng_harness::process::Running;

use self::load::Order;
use self::machine::{Halves, Memory, Totals};
pub use self::meter::Seen;
use self::report::{Report, Sample, Skipped};
use self::scenario::Scenario;
use self::systems::{Kind, Server};
use crate::cluster::Program;
use crate::report::{Findings, Outcome};

/// The maximum number of void runs in one benchmark. One more makes it fail.
const VOID_MAX: usize = 5;

/// The timeout of one step of the load process. It is far longer than that process's own timeouts.
const STEP_TIME_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The arguments of `throng-bench fanout`.
#[derive(Debug, clap::Args)]
pub struct FanoutArgs {
    /// Clients that receive every message
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=50_000))]
    subscribers: u32,
    /// Clients that send, round-robin
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    publishers: u32,
    /// Messages/s of all publishers together
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rate: u32,
    /// Bytes of a body
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u32).range(12..=131_072))]
    size: u32,
    /// Duration of the load in each run
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=600))]
    seconds: u32,
    /// Rounds; every other one takes the systems in reverse order
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// Peers: quinn, quinn-few-acks, mosquitto-qos0, mosquitto-qos1, nats, centrifugo
    #[arg(long, value_delimiter = ',', default_value = "quinn")]
    versus: Vec<Kind>,
    /// The share of the machine's CPU capacity that other processes may use during a valid run
    #[arg(long, default_value_t = 0.2)]
    foreign_max: f64,
    #[command(flatten)]
    program: Program,
    /// Directory for the figures of every run (`SCENARIO.json`) and a page with plots (`SCENARIO.html`)
    #[arg(long)]
    out: Option<PathBuf>,
}

pub fn run(args: &FanoutArgs) -> Result<Outcome> {
    let began = Instant::now();
    let scenario = args.scenario();
    let throng = args.program.path()?;
    let halves = Halves::of_this_machine()?;
    let (mut systems, mut skipped) = (Vec::new(), Vec::new());
    for system in [Kind::Throng].iter().chain(&args.versus).copied() {
        match system.program(&throng) {
            Ok(program) => systems.push((system, program)),
            Err(reason) if system == Kind::Throng => bail!(reason),
            Err(reason) => skipped.push(Skipped { system, reason }),
        }
    }
    let (mut samples, mut void_runs) = (Vec::new(), 0);
    for round in 0..args.rounds as usize {
        for turn in round_order(round, systems.len()) {
            let (system, program) = &systems[turn];
            let run = || measure(*system, program, &scenario, round, &halves);
            let sample = undisturbed(run, args.foreign_max, &mut void_runs)?;
            eprintln!(
                "round {round}, {system}: {:.2} us of CPU time per delivery, p99 {:.1} ms",
                sample.cpu_us_per_delivery, sample.seen.p99_ms
            );
            samples.push(sample);
        }
    }
    let kinds: Vec<Kind> = systems.iter().map(|(system, _)| *system).collect();
    let report = Report {
        skipped,
        void_runs,
        wall_s: began.elapsed().as_secs_f64(),
        ..Report::new(&scenario, &kinds, &samples)
    };
    if let Some(dir) = &args.out {
        write_results(dir, &scenario, &report, &samples)?;
    }
    let mut findings = Findings::of(&report.failures);
    findings
        .skipped
        .extend(report.skipped.iter().map(Skipped::to_string));
    Outcome::new(&report, findings)
}

impl FanoutArgs {
    fn scenario(&self) -> Scenario {
        Scenario {
            publishers: self.publishers as usize,
            subscribers: self.subscribers as usize,
            groups: 1,
            rate: self.rate,
            size: self.size as usize,
            seconds: self.seconds,
        }
    }
}

/// The order of the subjects in a round. It alternates (A B … B A), so that drift over time affects all subjects equally.
pub fn round_order(round: usize, count: usize) -> impl Iterator<Item = usize> {
    (0..count).map(move |place| {
        if round.is_multiple_of(2) {
            place
        } else {
            count - 1 - place
        }
    })
}

/// Repeats `run` until other processes use at most `foreign_max` of the machine. Fails after too many void runs.
pub fn undisturbed(
    run: impl Fn() -> Result<Sample>,
    foreign_max: f64,
    void_runs: &mut usize,
) -> Result<Sample> {
    loop {
        let sample = run()?;
        if sample.foreign_cpu <= foreign_max {
            return Ok(sample);
        }
        *void_runs += 1;
        eprintln!(
            "void: other processes used {:.0} % of the machine",
            100.0 * sample.foreign_cpu
        );
        ensure!(
            *void_runs <= VOID_MAX,
            "other processes keep this machine too busy to measure"
        );
    }
}

/// Performs one run: starts a fresh server and a load, and measures the resources that both use.
pub fn measure(
    system: Kind,
    program: &Path,
    scenario: &Scenario,
    round: usize,
    halves: &Halves,
) -> Result<Sample> {
    let server = Server::start(system, program, &halves.servers)?;
    let idle = Memory::read(&server.pids()?.all())?;
    let order = Order {
        scenario: *scenario,
        target: server.target(),
    };
    let mut load = start_load(&order, &halves.load).with_context(|| format!("with {system}"))?;
    let parts = server.pids()?;
    let (pids, cores) = (parts.all(), parts.cores);
    let connected = Memory::read(&pids)?;
    let cores_before = machine::cpu_s(&cores)?;
    let before = Meters::read(&pids, load.pid())?;
    let mut seen: Seen = step(&mut load, "go").with_context(|| format!("with {system}"))?;
    let spent = before.until_now(&pids, load.pid())?;
    let cores_s = machine::cpu_s(&cores)? - cores_before;
    if system == Kind::Throng && scenario.coalesces() {
        seen.held_after_quiet_ms = Some(step(&mut load, "probe")?);
    }
    drop(load);
    let deliveries = seen.delivered.max(1) as f64;
    let connections = (scenario.subscribers + scenario.publishers) as f64;
    Ok(Sample {
        system,
        round,
        cpu_us_per_delivery: spent.servers_s * 1e6 / deliveries,
        core_us_per_delivery: cores_s * 1e6 / deliveries,
        busy_cpus: spent.servers_s / spent.wall_s.max(0.001),
        load_share: spent.load_s / (spent.wall_s.max(0.001) * halves.load.len() as f64),
        wall_s: spent.wall_s,
        rss_per_conn: connected.growth_since(idle) / connections,
        packets_per_delivery: spent.totals.packets as f64 / deliveries,
        foreign_cpu: spent.foreign(),
        seen,
    })
}

/// Resource counters of the servers, the load and the machine: a reading, or the difference of two.
#[derive(Debug)]
struct Meters {
    at: Instant,
    wall_s: f64,
    servers_s: f64,
    load_s: f64,
    totals: Totals,
}

impl Meters {
    fn read(servers: &[u32], load: u32) -> Result<Self> {
        Ok(Self {
            at: Instant::now(),
            wall_s: 0.0,
            servers_s: machine::cpu_s(servers)?,
            load_s: machine::cpu_s(&[load])?,
            totals: machine::totals()?,
        })
    }

    fn until_now(&self, servers: &[u32], load: u32) -> Result<Self> {
        let now = Self::read(servers, load)?;
        Ok(Self {
            at: now.at,
            wall_s: (now.at - self.at).as_secs_f64(),
            servers_s: now.servers_s - self.servers_s,
            load_s: now.load_s - self.load_s,
            totals: Totals {
                busy_s: now.totals.busy_s - self.totals.busy_s,
                packets: now.totals.packets - self.totals.packets,
            },
        })
    }

    /// The share of all cores that processes other than the servers and the load have used.
    fn foreign(&self) -> f64 {
        let cpus = std::thread::available_parallelism().map_or(1, std::num::NonZero::get) as f64;
        let foreign = self.totals.busy_s - self.servers_s - self.load_s;
        (foreign / (cpus * self.wall_s.max(0.001))).max(0.0)
    }
}

/// Starts the load's process, and waits until all its clients are connected and have received the first messages.
fn start_load(order: &Order, cpus: &[usize]) -> Result<Running> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["load", &serde_json::to_string(order)?]);
    let mut load = machine::on(cpus, || Running::start(&mut command))?;
    load.wait_for_line("ready", STEP_TIME_MAX)
        .context("the load has failed")?;
    Ok(load)
}

/// Runs a step of the load, and returns its result.
fn step<T: DeserializeOwned>(load: &mut Running, command: &str) -> Result<T> {
    load.send_line(command)?;
    let line = load
        .wait_for_line("", STEP_TIME_MAX)
        .context("the load has failed")?;
    serde_json::from_str(&line).with_context(|| format!("the load printed `{line}`"))
}

fn write_results(dir: &Path, scenario: &Scenario, report: &Report, samples: &[Sample]) -> Result<()> {
    std::fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
    let whole = serde_json::json!({ "report": report, "samples": samples });
    let (raw, page) = (
        dir.join(format!("{}.json", scenario.name())),
        dir.join(format!("{}.html", scenario.name())),
    );
    std::fs::write(&raw, serde_json::to_vec_pretty(&whole)?)
        .with_context(|| format!("writing {}", raw.display()))?;
    std::fs::write(&page, plot::page(report, samples)).with_context(|| format!("writing {}", page.display()))
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}, {} s per run", self.scenario, self.seconds)?;
        for row in &self.rows {
            writeln!(
                f,
                "{:<16} {:>6.2} us per delivery ({:.2} to {:.2}, core nodes {:.2}), p99 {:.1} ms, last {:.1} ms, {:.2} packets, {:.1} KiB per connection, {} of {}",
                row.system.to_string(),
                row.cpu_us_per_delivery,
                row.cpu_us_min,
                row.cpu_us_max,
                row.core_us_per_delivery,
                row.delivery_ms.p99,
                row.delivery_ms.last,
                row.packets_per_delivery,
                row.rss_per_conn / 1_024.0,
                row.delivered,
                row.expected,
            )?;
        }
        if let Some(batching) = &self.batching {
            writeln!(f, "{batching}")?;
        }
        for (system, ratio) in &self.ratios {
            writeln!(f, "our CPU time is {ratio:.2} of that of {system}")?;
        }
        for skipped in &self.skipped {
            writeln!(f, "{skipped}")?;
        }
        writeln!(f, "{:.1} s of wall time", self.wall_s)
    }
}
