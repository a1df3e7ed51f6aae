//! Grey failures: a disk, a path or a dependency is sick while its process keeps running. Service must go on, and `ctl status` and an
//! alert must name the cause. Each case has its own cluster.

mod faults;
mod recording;
mod stage;
mod symptoms;
mod why;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Result;
use clap::ValueEnum;
use serde::Serialize;

use crate::process::Binary;
use crate::{clean_up, progress};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Case {
    /// No fault: no problem is reported, and no alert fires
    Calm,
    /// Leaders are killed in turn in this build and in the baseline
    Failover,
    /// The leader's fsyncs never return
    HungLeader,
    /// Only those of its LMDB checkpoints never return
    HungCheckpoint,
    /// The leader's fsyncs never return, and no client writes
    HungIdle,
    /// No fsync of any node returns
    HungCluster,
    /// The same in a cluster of one node
    HungSingle,
    /// The leader sends, but receives nothing
    DeafLeader,
    /// The leader receives nothing from its followers
    DeafToFollowers,
    /// The leader is killed, and one survivor has slow fsyncs
    SlowSurvivor,
    /// The leader is killed, and all nodes have slow fsyncs
    SlowCluster,
    /// Each path between the edge and a core node is cut in turn
    EdgeCut,
    /// The path between the leader and one follower is cut
    CoreCut,
    /// A fifth of the packets between the edge and the core nodes is lost
    Loss,
    /// More sends than the leader has CPU time for
    SendPeak,
    /// More handshakes than the edge has CPU time for
    ReconnectStorm,
    /// More deliveries than the edge has CPU time for
    LateFanout,
    /// Most subscribers stop reading
    SlowReaders,
    /// More messages than the pre-send hook can review
    HookOverrun,
    /// The object store never responds
    HungStore,
    /// The search engine refuses every request
    SearchDown,
    /// Each stage of a message is delayed in turn, and `ctl why` must name it
    Why,
}

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    /// The build that [`Case::Failover`] compares with; `None` for the cached release.
    pub baseline: Option<Binary>,
    pub promtool: PathBuf,
    pub cases: Vec<Case>,
    pub seed: u64,
    /// The parent directory of the clusters.
    pub dir: PathBuf,
}

/// The result of a run, by case.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    cases: BTreeMap<String, Findings>,
    wall_s: f64,
}

#[derive(Debug, Default, Serialize)]
struct Findings {
    figures: BTreeMap<String, f64>,
    /// The line of `ctl status` that names the cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<String>,
    /// The alert that fires on the recorded metrics.
    #[serde(skip_serializing_if = "Option::is_none")]
    alert: Option<&'static str>,
    violations: Vec<String>,
}

/// The context of the running case.
struct Trial<'a> {
    orders: &'a Orders,
    /// The case's own directory, which is kept if it fails.
    dir: PathBuf,
    /// The interval between a sender's messages.
    pace: Duration,
    /// The ack gap after a leader is killed, with fast disks. The first case that needs it measures it.
    killed_gap: &'a mut Option<Duration>,
    findings: Findings,
}

impl Report {
    pub fn holds(&self) -> bool {
        self.cases.values().all(|case| case.violations.is_empty())
    }
}

impl Trial<'_> {
    fn note(&mut self, name: &str, value: f64) {
        let value = (value * 1_000.0).round() / 1_000.0;
        progress(format_args!("  {name}: {value}"));
        self.findings.figures.insert(name.to_owned(), value);
    }

    /// Notes a figure, which must be within `bounds`.
    fn measure(&mut self, name: &str, value: f64, bounds: std::ops::RangeInclusive<f64>) {
        self.note(name, value);
        if !bounds.contains(&value) {
            self.violation(format!("{name} is {value:.3}, outside {bounds:.3?}"));
        }
    }

    /// Records a failure after which the case can go on.
    fn check(&mut self, result: Result<()>) {
        if let Err(error) = result {
            self.violation(format!("{error:#}"));
        }
    }

    fn violation(&mut self, text: String) {
        progress(format_args!("  FAILED: {text}"));
        self.findings.violations.push(text);
    }
}

/// Runs the cases. An error in one of them is a violation in the report.
pub async fn run(orders: &Orders) -> Result<Report> {
    let (began, mut report, mut killed_gap) = (Instant::now(), Report::default(), None);
    for case in &orders.cases {
        let name = case.to_possible_value().unwrap_or_default().get_name().to_owned();
        progress(format_args!("{name}, at {} s", began.elapsed().as_secs()));
        let mut trial = Trial {
            orders,
            dir: orders.dir.join(&name),
            pace: match case {
                Case::EdgeCut | Case::CoreCut => faults::GOODPUT_PACE,
                _ => stage::PACE,
            },
            killed_gap: &mut killed_gap,
            findings: Findings::default(),
        };
        std::fs::create_dir_all(&trial.dir)?;
        let result = run_case(*case, &mut trial).await;
        trial.check(result);
        clean_up(&trial.dir, trial.findings.violations.is_empty())?;
        report.cases.insert(name, trial.findings);
    }
    report.wall_s = began.elapsed().as_secs_f64();
    Ok(report)
}

async fn run_case(case: Case, trial: &mut Trial<'_>) -> Result<()> {
    match case {
        Case::Why => why::run(trial).await,
        Case::Failover => faults::failover(trial).await,
        Case::HungLeader
        | Case::HungCheckpoint
        | Case::HungIdle
        | Case::DeafLeader
        | Case::DeafToFollowers => faults::sick_leader(case, trial).await,
        Case::HungCluster => faults::hung_cluster(trial).await,
        Case::HungSingle => faults::hung_single(trial).await,
        Case::SlowSurvivor | Case::SlowCluster => faults::slow_disks(case, trial).await,
        Case::EdgeCut => faults::edge_cut(trial).await,
        Case::CoreCut => faults::core_cut(trial).await,
        Case::Calm
        | Case::Loss
        | Case::SendPeak
        | Case::ReconnectStorm
        | Case::LateFanout
        | Case::SlowReaders
        | Case::HookOverrun
        | Case::HungStore
        | Case::SearchDown => symptoms::provoke(case, trial).await,
    }
}
