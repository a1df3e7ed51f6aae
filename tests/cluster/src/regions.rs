//! Edges on other continents: a whole system over a network with regions, and clients in each of them that
//! talk all the time while ways are cut, edges lose the core, and edges die.
//!
//! ```text
//!  region 1: core, edge 1 ── 80 ms ── region 2: edge 2
//!      └── 250 ms, 30 ms jitter, 2 % loss ── region 3: edge 3 ── 200 ms ── region 2
//! ```

mod chat;
mod diary;
mod journey;
mod map;
mod people;
mod report;

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Instant;

use anyhow::Result;

use self::journey::Journey;
use self::map::{Map, REGIONS};
use self::people::People;
pub use self::report::Report;
use crate::PATIENCE;
use crate::process::Binary;
use crate::system::{Shape, System};

/// A system with an edge in each region.
const SHAPE: Shape = Shape {
    edges: REGIONS,
    regions: REGIONS,
    ..Shape::LONG_LOGS
};

/// The same with core nodes that are up to 280 ms from each other: elections take their time.
const SPREAD: Shape = Shape {
    settings: "[timings]\nheartbeat_ms = 340\nelection_min_ms = 910\nelection_max_ms = 1360\n",
    ..SHAPE
};

/// What happens to a system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Everybody connects, and talks.
    Near,
    /// The far region is cut off for a moment.
    ShortCut,
    /// The far region is cut off for a minute.
    LongCut,
    /// The far edge is cut off from the core; its clients reach other edges.
    LoneEdge,
    /// An edge is killed.
    KilledEdge,
    /// A killed edge runs again.
    Back,
    /// Members open `throng chat` near and far.
    Chat,
    /// Everybody talks over a core that has a node in each region.
    Spread,
}

impl Phase {
    /// Every phase, in its order.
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

    /// Its name on the command line and in reports.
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

/// What is run.
#[derive(Debug, Clone)]
pub struct Orders {
    /// The binary under test.
    pub binary: Binary,
    /// The seed of every choice.
    pub seed: u64,
    /// Clients of all regions together.
    pub clients: usize,
    /// Messages that each client sends between two faults, one a second.
    pub seconds: usize,
    /// What is to happen.
    pub phases: Vec<Phase>,
    /// Whether a recovery or a move that takes longer than promised is a failure.
    pub timed: bool,
    /// Where systems live while they run.
    pub dir: PathBuf,
}

/// Runs the phases. Fails only where the machine is in the way; what the system does wrong is in the
/// report.
pub async fn run(orders: &Orders) -> Result<Report> {
    let began = Instant::now();
    let mut report = Report {
        seed: orders.seed,
        clients: orders.clients,
        untimed: !orders.timed,
        ..Report::default()
    };
    let (mut travels, mut spread) = (Vec::new(), Vec::new());
    for phase in Phase::ALL
        .into_iter()
        .filter(|phase| orders.phases.contains(phase))
    {
        match phase {
            Phase::Chat => {}
            Phase::Spread => spread.push(phase),
            _ => travels.push(phase),
        }
    }
    journey(orders, &mut report, Map::ONE_HOME, &travels).await?;
    if orders.phases.contains(&Phase::Chat) {
        let folder = orders.dir.join(Phase::Chat.name());
        let system = System::start(&orders.binary, &folder, orders.seed, SHAPE).await?;
        match chat::watch(&system).await {
            Ok((shown, chats)) => {
                report.shown_ms = Some(shown);
                report.phases.insert(Phase::Chat.name(), chats);
            }
            Err(error) => report.failures.push(format!("chat: {error:#}")),
        }
        leave(system, &report, &[Phase::Chat])?;
    }
    journey(orders, &mut report, Map::SPREAD, &spread).await?;
    let broken = report.broken(&orders.phases);
    report.failures.extend(broken);
    report.wall_s = began.elapsed().as_secs_f64();
    Ok(report)
}

/// Some phases of one system, all of whose clients talk from the first to the last.
async fn journey(orders: &Orders, report: &mut Report, map: Map, phases: &[Phase]) -> Result<()> {
    if phases.is_empty() {
        return Ok(());
    }
    let folder = orders.dir.join(map.name());
    let shape = if map == Map::SPREAD { SPREAD } else { SHAPE };
    let mut system = System::start(&orders.binary, &folder, orders.seed, shape).await?;
    map.calm(&system.net);
    let edges: Vec<usize> = (1..=REGIONS).collect();
    let clusters = edges.iter().map(|region| system.cluster_of(*region, &edges));
    let clusters: Vec<PathBuf> = clusters.collect::<Result<_>>()?;
    match People::start(&orders.binary, &clusters, orders.clients, orders.seed).await {
        Ok(people) => {
            let mut journey = Journey {
                system: &mut system,
                map,
                people,
                report,
                seconds: orders.seconds,
            };
            journey.all(phases).await;
            journey.end().await?;
        }
        Err(error) => report.failures.push(format!("{}: {error:#}", map.name())),
    }
    report.packets_lost += system.net.counted().1;
    leave(system, report, phases)
}

/// Ends a system after its phases. Its folder stays if something is wrong.
fn leave(system: System, report: &Report, phases: &[Phase]) -> Result<()> {
    system.finish(report.failures.is_empty() && report.broken(phases).is_empty())
}
