//! Worker processes that open the images. LMDB may crash on a corrupt file with a fatal signal. That counts as a failure of the current
//! point, and a new worker continues after it.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::capture;
use crate::check::{self, Kind, Violation};
use crate::expect::States;
use crate::mark::Activity;
use crate::walk::{Plan, Point, walk};

/// A worker stops after this many failures, because more add no information.
const FAILURES_MAX: usize = 16;

/// After one in this many cuts during a sealer's step, the sealers resume. It is prime, so that it picks all fates and all workers.
const RESUMED_ONE_IN: u64 = 13;

/// A JSON line on a worker's stdout.
#[derive(Debug, Serialize, Deserialize)]
enum Line {
    /// A point is about to be opened.
    Begin { number: u64, step: usize, fate: String },
    /// The result of that point.
    End {
        torn: bool,
        reordered: bool,
        acked: u64,
        activity: Option<Activity>,
        violation: Option<Violation>,
    },
    /// There are no more points.
    Done,
}

/// A crash point with a violation.
#[derive(Debug, Clone, Serialize)]
pub struct Failure {
    pub point: u64,
    /// The index of the step in the record.
    pub step: usize,
    /// The fate of the unsynced writes.
    pub fate: String,
    #[serde(flatten)]
    pub violation: Violation,
}

/// The totals over all crash points.
#[derive(Debug, Default, Clone, Serialize)]
pub struct Tally {
    /// Points opened.
    pub points: u64,
    /// Points with a torn write.
    pub torn: u64,
    /// Points at which a write persisted without an earlier one.
    pub reordered: u64,
    /// Points during each activity of the sealer.
    pub during: BTreeMap<Activity, u64>,
    /// Acknowledged entries that were checked, summed over all points.
    pub acked_checked: u64,
    /// Points at which an acknowledged write was missing.
    pub acked_lost: u64,
    /// Points at which the store could not be opened or read.
    pub unopenable: u64,
    /// Points at which the store had inconsistent data, or data that was never written.
    pub wrong: u64,
    /// The first failures.
    pub failures: Vec<Failure>,
}

impl Tally {
    fn add(&mut self, other: Self) {
        self.points += other.points;
        self.torn += other.torn;
        self.reordered += other.reordered;
        for (activity, points) in other.during {
            *self.during.entry(activity).or_default() += points;
        }
        self.acked_checked += other.acked_checked;
        self.acked_lost += other.acked_lost;
        self.unopenable += other.unopenable;
        self.wrong += other.wrong;
        self.failures.extend(other.failures);
    }

    fn fail(&mut self, failure: Failure) {
        match failure.violation.kind {
            Kind::AckedLost => self.acked_lost += 1,
            Kind::Unopenable => self.unopenable += 1,
            Kind::Wrong => self.wrong += 1,
        }
        self.failures.push(failure);
    }
}

/// Opens all points of the record in `dir`, in as many processes as the plan has parts.
pub fn run(dir: &Path, plan: Plan) -> Result<Tally> {
    let parts: Vec<Result<Tally>> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..plan.parts)
            .map(|part| scope.spawn(move || run_part(dir, Plan { part, ..plan })))
            .collect();
        let join = |thread: std::thread::ScopedJoinHandle<'_, Result<Tally>>| {
            thread
                .join()
                .unwrap_or_else(|_| Err(anyhow::anyhow!("a worker's reader has panicked")))
        };
        threads.into_iter().map(join).collect()
    });
    let mut tally = Tally::default();
    for part in parts {
        tally.add(part?);
    }
    tally.failures.sort_by_key(|failure| failure.point);
    Ok(tally)
}

fn run_part(dir: &Path, mut plan: Plan) -> Result<Tally> {
    let mut tally = Tally::default();
    while tally.failures.len() < FAILURES_MAX {
        let mut child = start(dir, plan)?;
        let stdout = child.stdout.take().context("stdout")?;
        let (died_at, done) = read_output(BufReader::new(stdout), &mut tally)?;
        let status = child.wait().context("waiting for a worker")?;
        if done {
            anyhow::ensure!(status.success(), "a worker ended with {status}");
            return Ok(tally);
        }
        // The worker died while opening a point, which counts as an unopenable store.
        let mut failure =
            died_at.with_context(|| format!("a worker ended with {status} before any point"))?;
        failure.violation.text = format!("the process that opened it ended with {status}");
        plan.from = failure.point + 1;
        tally.points += 1;
        tally.fail(failure);
    }
    Ok(tally)
}

fn start(dir: &Path, plan: Plan) -> Result<Child> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["power-cut", "--work"]).arg(dir);
    for (name, value) in [
        ("--seed", plan.seed),
        ("--points", plan.points),
        ("--from", plan.from),
        ("--part", plan.part),
        ("--parts", plan.parts),
    ] {
        command.args([name, &value.to_string()]);
    }
    if !plan.honest {
        command.arg("--lying");
    }
    command.stdin(Stdio::null()).stdout(Stdio::piped());
    command.spawn().context("starting a worker")
}

/// Tallies a worker's output. Returns the point that it left unfinished, if any, and whether it completed its part.
fn read_output(lines: impl BufRead, tally: &mut Tally) -> Result<(Option<Failure>, bool)> {
    let mut at = None;
    for line in lines.lines() {
        match serde_json::from_str(&line.context("a worker's line")?)? {
            Line::Begin { number, step, fate } => {
                let violation = Violation {
                    kind: Kind::Unopenable,
                    text: String::new(),
                };
                at = Some(Failure {
                    point: number,
                    step,
                    fate,
                    violation,
                });
            }
            Line::End {
                torn,
                reordered,
                acked,
                activity,
                violation,
            } => {
                tally.points += 1;
                tally.torn += u64::from(torn);
                tally.reordered += u64::from(reordered);
                tally.acked_checked += acked;
                if let Some(activity) = activity {
                    *tally.during.entry(activity).or_default() += 1;
                }
                let at = at.take().context("a worker ended a point it did not begin")?;
                if let Some(violation) = violation {
                    tally.fail(Failure { violation, ..at });
                }
            }
            Line::Done => return Ok((None, true)),
        }
    }
    Ok((at, false))
}

/// The worker's main function: checks the points of its part, and reports each on stdout.
pub fn work(dir: &Path, plan: Plan) -> Result<()> {
    let recorded = capture::read(dir)?;
    let states = States::of(&recorded.steps)?;
    let scratch = dir.join(format!("image-{}", plan.part));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()?;
    let mut failures = 0;
    walk(&recorded.steps, recorded.root, plan, |point| {
        report(&Line::Begin {
            number: point.number,
            step: point.step,
            fate: format!("{:?}", point.fate),
        })?;
        let violation = runtime.block_on(open(&scratch, &point, &states))?;
        failures += usize::from(violation.is_some());
        report(&Line::End {
            torn: point.image.torn,
            reordered: point.image.reordered,
            acked: point.owing.acked(),
            activity: point.activity,
            violation,
        })?;
        Ok(failures < FAILURES_MAX)
    })?;
    report(&Line::Done)
}

async fn open(scratch: &Path, point: &Point<'_>, states: &States) -> Result<Option<Violation>> {
    match fs::remove_dir_all(scratch) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error.into()),
        _ => fs::create_dir(scratch)?,
    }
    point.image.write(scratch).context("writing an image")?;
    let resumes = point.activity.is_some() && point.number.is_multiple_of(RESUMED_ONE_IN);
    Ok(check::check(scratch, point.owing, states, resumes).await.err())
}

fn report(line: &Line) -> Result<()> {
    let mut out = std::io::stdout().lock();
    serde_json::to_writer(&mut out, line)?;
    out.write_all(b"\n")?;
    out.flush().context("writing to stdout")
}
