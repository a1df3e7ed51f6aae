//! A multi-region deployment over simulated WAN links. Clients in every region send continuously while regions are partitioned,
//! edges lose the core, and edges are killed.
//!
//! ```text
//!  region 1: core, edge 1 ── 80 ms ── region 2: edge 2
//!      └── 250 ms, 30 ms jitter, 2 % loss ── region 3: edge 3 ── 200 ms ── region 2
//! ```

mod chat;
mod client_log;
mod clients;
mod phases;
mod report;
mod topology;

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Instant;

use anyhow::Result;

use self::clients::Clients;
use self::phases::PhaseRunner;
pub use self::report::Report;
use self::topology::{REGIONS, Topology};
use crate::PATIENCE;
use crate::process::Binary;
use crate::system::{Shape, System};

/// One edge per region.
const SHAPE: Shape = Shape {
    edges: REGIONS,
    regions: REGIONS,
    ..Shape::LONG_LOGS
};

/// [`SHAPE`] with longer Raft timeouts, for core nodes with round trips of up to 280 ms between them.
const SPREAD: Shape = Shape {
    settings: "[timings]\nheartbeat_ms = 340\nelection_min_ms = 910\nelection_max_ms = 1360\n",
    ..SHAPE
};

/// A scenario of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Without faults: clients must choose their nearest edge.
    Near,
    /// The far region is partitioned for 1.5 s.
    ShortCut,
    /// The far region is partitioned for a minute.
    LongCut,
    /// The far edge is partitioned from the core, and its clients must move to other edges.
    LoneEdge,
    /// An edge is killed, and its clients must move.
    KilledEdge,
    /// A killed edge is restarted; measures how many of its region's clients return.
    Back,
    /// Measures the startup time of `throng chat` with a near and a far core or edge.
    Chat,
    /// Measures the ack latency with one core node in each region.
    Spread,
}

impl Phase {
    /// All phases, in the order in which they run.
    pub const ALL: [Self; 8] = [
        Self::Near,
        Self::ShortCut,
        Self::LongCut,
        Self::LoneEdge,
        Self::KilledEdge,
        Self::Back,
        Self::Chat,
        Self::Spread,
    ];

    /// The name on the command line and in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Near => "near",
            Self::ShortCut => "short-cut",
            Self::LongCut => "long-cut",
            Self::LoneEdge => "lone-edge",
            Self::KilledEdge => "killed-edge",
            Self::Back => "back",
            Self::Chat => "chat",
            Self::Spread => "spread",
        }
    }
}

impl FromStr for Phase {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|phase| phase.name() == text);
        found.ok_or_else(|| format!("there are: {}", Self::ALL.map(Self::name).join(", ")))
    }
}

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    /// The seed of all random choices.
    pub seed: u64,
    /// The number of clients in all regions together.
    pub clients: usize,
    /// Messages that each client sends between two faults, at one per second.
    pub seconds: usize,
    pub phases: Vec<Phase>,
    /// Whether a recovery or a move that exceeds its time bound is a failure.
    pub timed: bool,
    /// The parent directory of the clusters.
    pub dir: PathBuf,
}

/// Runs the phases. An error means that the run could not be carried out; violations are in the report.
pub async fn run(orders: &Orders) -> Result<Report> {
    let began = Instant::now();
    let mut report = Report {
        seed: orders.seed,
        clients: orders.clients,
        untimed: !orders.timed,
        ..Report::default()
    };
    let (mut single_region, mut spread) = (Vec::new(), Vec::new());
    for phase in Phase::ALL
        .into_iter()
        .filter(|phase| orders.phases.contains(phase))
    {
        match phase {
            Phase::Chat => {}
            Phase::Spread => spread.push(phase),
            _ => single_region.push(phase),
        }
    }
    run_phases(orders, &mut report, Topology::SINGLE_REGION, &single_region).await?;
    if orders.phases.contains(&Phase::Chat) {
        let dir = orders.dir.join(Phase::Chat.name());
        let system = System::start(&orders.binary, &dir, orders.seed, SHAPE).await?;
        match chat::watch(&system).await {
            Ok((shown, chats)) => {
                report.shown_ms = Some(shown);
                report.phases.insert(Phase::Chat.name(), chats);
            }
            Err(error) => report.failures.push(format!("chat: {error:#}")),
        }
        finish(system, &report, &[Phase::Chat])?;
    }
    run_phases(orders, &mut report, Topology::SPREAD, &spread).await?;
    let broken = report.broken(&orders.phases);
    report.failures.extend(broken);
    report.wall_s = began.elapsed().as_secs_f64();
    Ok(report)
}

/// Runs phases on a new cluster, whose clients send throughout.
async fn run_phases(
    orders: &Orders,
    report: &mut Report,
    topology: Topology,
    phases: &[Phase],
) -> Result<()> {
    if phases.is_empty() {
        return Ok(());
    }
    let dir = orders.dir.join(topology.name());
    let shape = if topology == Topology::SPREAD {
        SPREAD
    } else {
        SHAPE
    };
    let mut system = System::start(&orders.binary, &dir, orders.seed, shape).await?;
    topology.heal(&system.net);
    let edges: Vec<usize> = (1..=REGIONS).collect();
    let clusters = edges.iter().map(|region| system.cluster_of(*region, &edges));
    let clusters: Vec<PathBuf> = clusters.collect::<Result<_>>()?;
    match Clients::start(&orders.binary, &clusters, orders.clients, orders.seed).await {
        Ok(clients) => {
            let mut runner = PhaseRunner {
                system: &mut system,
                topology,
                clients,
                report,
                seconds: orders.seconds,
            };
            runner.all(phases).await;
            runner.end().await?;
        }
        Err(error) => report.failures.push(format!("{}: {error:#}", topology.name())),
    }
    report.packets_lost += system.net.counted().1;
    finish(system, report, phases)
}

/// Stops a cluster after its phases. Its directory is kept after a failure.
fn finish(system: System, report: &Report, phases: &[Phase]) -> Result<()> {
    system.finish(report.failures.is_empty() && report.broken(phases).is_empty())
}
