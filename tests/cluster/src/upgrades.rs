//! Upgrade and rollback tests between a release and this build, including clusters that run both.
//!
//! They act as an operator who rolls out the new build, and as the release's unchanged clients, back ends, scripts and SDK programs.

mod clients;
mod finish;
mod invitations;
mod killed;
mod limits;
mod moderation;
mod programs;
mod reactions;
mod records;
mod replays;
mod report;
mod rolling;
mod traffic;
mod workload;

use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Instant;

use anyhow::{Context, Result};
use throng_protocol::model::ClusterVersion;

pub use self::report::Report;
use crate::process::Binary;
use crate::system::{Shape, System};
use crate::upgrade::released::{self, Released};
use crate::{PATIENCE, progress};

/// Short Raft logs, so that snapshots are sent between the builds.
const SHAPE: Shape = Shape::SHORT_LOGS;

/// A scenario of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Alternating rolling upgrades and rollbacks under load, [`Orders::turns`] in total.
    Rolling,
    /// Nodes of both builds apply the same log, and must store identical records.
    Records,
    /// Nodes of the released build are killed, and the new build recovers their stores.
    Killed,
    /// Clients and tools of the released build use a cluster of the new one.
    Clients,
    /// Clients of the released SDK exceed a rate limit of the new build.
    Limits,
    /// Programs written for the released SDK are compiled against the new one.
    Programs,
    /// The cluster version is raised, after which a release that does not support it is refused.
    Finish,
}

impl Phase {
    /// All phases, in the order in which they run.
    pub const ALL: [Self; 7] = [
        Self::Rolling,
        Self::Records,
        Self::Killed,
        Self::Clients,
        Self::Limits,
        Self::Programs,
        Self::Finish,
    ];

    /// The name on the command line and in reports.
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

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    /// The new build.
    pub binary: Binary,
    /// The build to upgrade from.
    pub released: Released,
    /// An interpreter with the packages of the released Python client. Without one, that client is skipped.
    pub python: Option<PathBuf>,
    /// The seed of all random choices.
    pub seed: u64,
    /// The number of rolling restarts in [`Phase::Rolling`], which alternate between the new and the released build.
    pub turns: usize,
    pub phases: Vec<Phase>,
    /// The parent directory of the clusters.
    pub dir: PathBuf,
}

impl Orders {
    /// Starts a cluster of the released build at the newest cluster version that it supports, as its operators run it.
    async fn start_released(&self, dir: &Path, seed: u64, shape: Shape) -> Result<System> {
        let old = &self.released.binary;
        let system = System::start(old, &dir.join("system"), seed, shape).await?;
        if self.released.release.level > ClusterVersion::V1 {
            system.finish_upgrade()?;
        }
        Ok(system)
    }
}

/// Runs the phases. An error means that the run could not be carried out; violations are in the report.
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
        let dir = orders.dir.join(phase.name());
        std::fs::create_dir_all(&dir).context("creating a directory")?;
        let before = report.failures.len();
        let shown = match phase {
            Phase::Rolling => rolling::run(orders, &dir, &mut report).await,
            Phase::Records => records::run(orders, &dir, &mut report).await,
            Phase::Killed => killed::run(orders, &dir, &mut report).await,
            Phase::Clients => clients::run(orders, &dir, &mut report).await,
            Phase::Limits => limits::run(orders, &dir, &mut report).await,
            Phase::Programs => programs::run(orders, &dir, &mut report),
            Phase::Finish => finish::run(orders, &dir, &mut report).await,
        };
        if let Err(error) = shown {
            report.failures.push(format!("{}: {error:#}", phase.name()));
        }
        let wrong = &report.failures[before..];
        progress(format_args!("{}: {}", phase.name(), report.line(phase)));
        for failure in wrong {
            progress(format_args!("  {failure}"));
        }
        crate::clean_up(&dir, wrong.is_empty())?;
    }
    report.wall_s = began.elapsed().as_secs_f64();
    Ok(report)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phase_names_round_trip() {
        for phase in Phase::ALL {
            assert_eq!(phase.name().parse(), Ok(phase));
        }
        assert!("none".parse::<Phase>().is_err());
    }
}
