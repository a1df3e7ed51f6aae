//! The command line of `power-cut`.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, Result};
use serde::Serialize;

use crate::expect::{SealedHits, States};
use crate::mark::Activity;
use crate::walk::{ACTIVITY_POINTS_MIN, Plan};
use crate::workers::Tally;
use crate::{capture, load, workers};

/// The workload runs one round per this many requested crash points. A round of the four shards makes about twelve changes to the disk, so
/// each change gets several points.
const POINTS_PER_ROUND: u64 = 30;

/// The minimum number of workload rounds. With fewer, some shards get no log truncation or no snapshot.
const ROUNDS_MIN: u64 = 120;

/// A tmpfs, where images are written quickly.
const FAST: &str = "/dev/shm";

/// The arguments of `power-cut`.
#[derive(Debug, Clone, clap::Args)]
pub struct PowerCut {
    /// Minimum number of crash points
    #[arg(long, default_value_t = 20_000)]
    pub points: u64,
    /// Seed for the workload and for the fate of unsynced writes
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// One JSON object on stdout
    #[arg(long)]
    pub json: bool,
    /// Reuse the record in this directory, as printed by a failed run
    #[arg(long)]
    pub record: Option<PathBuf>,
    /// Parent directory of the record, which is kept after a violation; a temporary directory by default
    #[arg(long, conflicts_with = "record")]
    pub dir: Option<PathBuf>,
    /// Skip the crash points before this one
    #[arg(long, default_value_t = 0)]
    pub from: u64,
    /// Ignore every fsync, which the checks must detect
    #[arg(long)]
    pub lying: bool,
    #[arg(long, hide = true)]
    load: Option<PathBuf>,
    #[arg(long, hide = true, default_value_t = 0)]
    rounds: u64,
    #[arg(long, hide = true)]
    work: Option<PathBuf>,
    #[arg(long, hide = true, default_value_t = 0)]
    part: u64,
    #[arg(long, hide = true, default_value_t = 1)]
    parts: u64,
}

impl PowerCut {
    fn plan(&self) -> Plan {
        Plan {
            seed: self.seed,
            points: self.points,
            honest: !self.lying,
            from: self.from,
            part: self.part,
            parts: self.parts,
        }
    }
}

/// The result of a run.
#[derive(Debug, Serialize)]
struct Report {
    #[serde(flatten)]
    tally: Tally,
    sealed: SealedHits,
    steps: usize,
    seed: u64,
    wall_s: f64,
    holds: bool,
}

/// Runs the command. The exit code is 0 if all checks pass, 1 if not, and 3 if the test could not run.
pub fn run(args: &PowerCut) -> ExitCode {
    match run_as(args) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            eprintln!("power-cut could not run: {error:#}");
            ExitCode::from(3)
        }
    }
}

fn run_as(args: &PowerCut) -> Result<bool> {
    if let Some(dir) = &args.load {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()?;
        return runtime
            .block_on(load::run(dir, args.rounds, args.seed))
            .map(|()| true);
    }
    if let Some(dir) = &args.work {
        return workers::work(dir, args.plan()).map(|()| true);
    }
    let began = Instant::now();
    let (kept, dir) = match &args.record {
        Some(dir) => (None, dir.clone()),
        None => {
            let folder = scratch(args.dir.as_deref())?;
            let dir = folder.path().to_owned();
            (Some(folder), dir)
        }
    };
    let recorded = match &args.record {
        Some(dir) => capture::read(dir)?,
        None => capture::record(&dir, (args.points / POINTS_PER_ROUND).max(ROUNDS_MIN), args.seed)?,
    };
    let parts = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
    let tally = workers::run(&dir, Plan { parts, ..args.plan() })?;
    let sealed = States::of(&recorded.steps)?.hits;
    let report = Report {
        holds: holds(&tally, args) && sealed.has_all(),
        tally,
        sealed,
        steps: recorded.steps.len(),
        seed: args.seed,
        wall_s: began.elapsed().as_secs_f64(),
    };
    print(&report, args.json)?;
    // Losses on a lying disk are expected, so their record is not kept.
    if let Some(folder) = kept
        && !report.tally.failures.is_empty()
        && !args.lying
    {
        eprintln!(
            "the record is kept; to rerun from the first failure: power-cut --record {} --seed {} --points {} --from {}",
            folder.keep().display(),
            args.seed,
            args.points,
            report.tally.failures[0].point
        );
    }
    Ok(report.holds)
}

/// Whether the run found no violation and was meaningful: it had enough points, also in each activity of the sealer, torn and
/// reordered writes, and acknowledged entries.
fn holds(tally: &Tally, args: &PowerCut) -> bool {
    let tried = tally.points > 0 && tally.acked_checked > 0 && tally.torn > 0 && tally.reordered > 0;
    let enough = tally.points + args.from >= args.points;
    let is_covered = |activity| tally.during.get(activity) >= Some(&ACTIVITY_POINTS_MIN);
    let covered = args.from > 0 || Activity::ALL.iter().all(is_covered);
    tally.failures.is_empty() && tried && enough && covered
}

fn scratch(dir: Option<&Path>) -> Result<tempfile::TempDir> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("throng-power-");
    if let Some(dir) = dir {
        return builder.tempdir_in(dir).context("a directory for the record");
    }
    let fast = Path::new(FAST);
    match fast.is_dir().then(|| builder.tempdir_in(fast)) {
        Some(Ok(folder)) => Ok(folder),
        _ => builder.tempdir().context("a temporary directory"),
    }
}

fn print(report: &Report, json: bool) -> Result<()> {
    let mut out = std::io::stdout().lock();
    if json {
        serde_json::to_writer(&mut out, report)?;
        return writeln!(out).context("printing");
    }
    let tally = &report.tally;
    writeln!(
        out,
        "{} points ({} torn, {} reordered) of {} steps, {} acked entries checked: {} lost, {} unopenable, {} wrong, {:.1} s",
        tally.points,
        tally.torn,
        tally.reordered,
        report.steps,
        tally.acked_checked,
        tally.acked_lost,
        tally.unopenable,
        tally.wrong,
        report.wall_s
    )?;
    writeln!(
        out,
        "points by the sealer's activity: {:?}; {:?}",
        tally.during, report.sealed
    )?;
    for failure in &tally.failures {
        writeln!(
            out,
            "point {} (step {}, {}): {}",
            failure.point, failure.step, failure.fate, failure.violation
        )?;
    }
    Ok(())
}
