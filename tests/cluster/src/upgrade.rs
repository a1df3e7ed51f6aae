//! From a released build to this one: what its users have goes on working, whichever node runs which build, there and back.
//!
//! It plays an operator who takes a new build into a running cluster, and those who know nothing of that: clients, back
//! ends, scripts and programs of the released one.

mod clients;
mod finish;
mod killed;
mod limits;
mod programs;
mod records;
pub mod released;
mod replays;
mod report;
mod rolling;
mod talk;
mod town;

use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Instant;

use anyhow::{Context, Result};
use throng_protocol::model::Level;

use self::released::Released;
pub use self::report::Report;
use crate::process::Binary;
use crate::system::{Shape, System};
use crate::{PATIENCE, tell};

/// A system of which both builds run nodes. Small logs: snapshots go from one build to the other.
const SHAPE: Shape = Shape::SHORT_LOGS;

/// What is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Node by node goes to the new build, back, and there again, while people talk.
    Rolling,
    /// Nodes of both builds apply one log.
    Records,
    /// Nodes of the released build are killed, and the new one opens what they left.
    Killed,
    /// Clients and tools of the released build use a cluster of the new one.
    Clients,
    /// Clients of the released SDK exceed a rate limit of the new build.
    Limits,
    /// Programs that were written for the released SDK are built with the new one.
    Programs,
    /// The level of the cluster rises, and the released build takes no part any more.
    Finish,
}

impl Phase {
    /// Every phase, in its order.
    pub const ALL: [Self; 7] = [
        Self::Rolling,
        Self::Records,
        Self::Killed,
        Self::Clients,
        Self::Limits,
        Self::Programs,
        Self::Finish,
    ];

    /// Its name on the command line and in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Rolling => "rolling",
            Self::Records => "records",
            Self::Killed => "killed",
            Self::Clients => "clients",
            Self::Limits => "limits",
            Self::Programs => "programs",
            Self::Finish => "finish",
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
    /// The build that users change to.
    pub binary: Binary,
    /// The build that they have.
    pub released: Released,
    /// An interpreter with what the released Python client needs; without one that client is left out.
    pub python: Option<PathBuf>,
    /// The seed of every choice.
    pub seed: u64,
    /// How often all nodes change their build in [`Phase::Rolling`]: to the new one, back, and so on.
    pub turns: usize,
    /// What is to be shown.
    pub phases: Vec<Phase>,
    /// Where systems live while they run.
    pub dir: PathBuf,
}

impl Orders {
    /// Starts a cluster of the released build at the newest level of that release, as its operators run it.
    async fn start_released(&self, folder: &Path, seed: u64, shape: Shape) -> Result<System> {
        let old = &self.released.binary;
        let system = System::start(old, &folder.join("system"), seed, shape).await?;
        if self.released.release.level > Level::FIRST {
            system.finish_upgrade()?;
        }
        Ok(system)
    }
}

/// Runs the phases. Fails only where the machine is in the way; what the builds do wrong is in the report.
pub async fn run(orders: &Orders) -> Result<Report> {
    let began = Instant::now();
    let mut report = Report {
        seed: orders.seed,
        released: orders.released.release.commit,
        ..Report::default()
    };
    for phase in Phase::ALL
        .into_iter()
        .filter(|phase| orders.phases.contains(phase))
    {
        let folder = orders.dir.join(phase.name());
        std::fs::create_dir_all(&folder).context("making a folder")?;
        let before = report.failures.len();
        let shown = match phase {
            Phase::Rolling => rolling::run(orders, &folder, &mut report).await,
            Phase::Records => records::run(orders, &folder, &mut report).await,
            Phase::Killed => killed::run(orders, &folder, &mut report).await,
            Phase::Clients => clients::run(orders, &folder, &mut report).await,
            Phase::Limits => limits::run(orders, &folder, &mut report).await,
            Phase::Programs => programs::run(orders, &folder, &mut report),
            Phase::Finish => finish::run(orders, &folder, &mut report).await,
        };
        if let Err(error) = shown {
            report.failures.push(format!("{}: {error:#}", phase.name()));
        }
        let wrong = &report.failures[before..];
        tell(format_args!("{}: {}", phase.name(), report.line(phase)));
        for failure in wrong {
            tell(format_args!("  {failure}"));
        }
        crate::clean_up(&folder, wrong.is_empty())?;
    }
    report.wall_s = began.elapsed().as_secs_f64();
    Ok(report)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_phases_are_read_back() {
        for phase in Phase::ALL {
            assert_eq!(phase.name().parse(), Ok(phase));
        }
        assert!("none".parse::<Phase>().is_err());
    }
}
