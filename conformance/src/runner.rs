//! Runs cases in parallel, each on its own thread under a deadline, and grades them.
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, mpsc};
use std::thread;

use serde::Serialize;

use crate::prelude::*;
use crate::proxy::Proxy;
use crate::target::Target;
use crate::wire_log::printable;

/// After its deadline, a case has this long to give its own reason.
const GRACE: Duration = Duration::from_secs(2);
/// Slow cases mostly wait, so this many times as many run at once.
const SLOW_FACTOR: usize = 4;

/// The implementation under test.
#[derive(Clone)]
pub enum Subject {
    Server(Arc<Target>),
    /// The command line of an adapter.
    Client(Arc<[String]>),
}

#[derive(Clone)]
pub struct Job {
    pub case: Arc<Case>,
    pub transport: Transport,
    pub subject: Subject,
    pub rewrite: Option<Arc<Proxy>>,
    pub seed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Pass,
    Fail,
    ShouldNotMet,
    Skipped,
    /// Not a result: reports omit it.
    OtherTransport,
}

#[derive(Clone, Debug, Serialize)]
pub struct Outcome {
    pub case: String,
    pub transport: Transport,
    pub verdict: Verdict,
    /// The violated clause; none if a preparatory step has failed.
    pub clause: Option<String>,
    pub reason: String,
    pub milliseconds: u64,
    pub wire: Vec<String>,
}

impl Outcome {
    /// Grades a result.
    pub fn new(job: &Job, result: Check) -> Self {
        let (verdict, clause, reason) = match result {
            Ok(()) => (Verdict::Pass, None, String::new()),
            Err(Stop::OtherTransport) => (Verdict::OtherTransport, None, String::new()),
            Err(Stop::Skip(reason)) => (Verdict::Skipped, None, reason),
            Err(Stop::Fail { clause, reason }) => {
                let clause = clause.map(|clause| job.case.resolve(&clause).to_owned());
                let should = clause.as_deref().is_some_and(spec::is_should);
                (
                    if should {
                        Verdict::ShouldNotMet
                    } else {
                        Verdict::Fail
                    },
                    clause,
                    reason,
                )
            }
        };
        let (case, reason) = (job.case.name.clone(), printable(&reason));
        Self {
            case,
            transport: job.transport,
            verdict,
            clause,
            reason,
            milliseconds: 0,
            wire: Vec::new(),
        }
    }

    pub fn is_violation(&self) -> bool {
        matches!(self.verdict, Verdict::Fail | Verdict::ShouldNotMet)
    }
}

/// Returns the outcomes in the order of the jobs.
pub fn run(jobs: &[Job], parallel: usize) -> Vec<Outcome> {
    schedule(jobs, parallel, &|job| execute(job, false))
}

/// Applies `work` to the quick jobs, then to the slow ones, and then to those that run alone.
pub fn schedule(jobs: &[Job], parallel: usize, work: &(dyn Fn(&Job) -> Outcome + Sync)) -> Vec<Outcome> {
    let outcomes = vec![OnceLock::new(); jobs.len()];
    let phase_of = |case: &Case| if case.alone { 2 } else { usize::from(case.slow) };
    for (phase, workers) in [parallel, parallel * SLOW_FACTOR, 1].into_iter().enumerate() {
        let due: Vec<_> = jobs
            .iter()
            .zip(&outcomes)
            .filter(|(job, _)| phase_of(&job.case) == phase)
            .collect();
        let next = AtomicUsize::new(0);
        thread::scope(|scope| {
            for _ in 0..workers.max(1).min(due.len()) {
                scope.spawn(|| {
                    while let Some((job, outcome)) = due.get(next.fetch_add(1, Ordering::Relaxed)) {
                        outcome.get_or_init(|| work(job));
                    }
                });
            }
        });
    }
    outcomes.into_iter().filter_map(OnceLock::into_inner).collect()
}

/// Runs one job. A case that overruns its deadline is abandoned, because a thread cannot be killed.
pub fn execute(job: &Job, always_log: bool) -> Outcome {
    let started = Instant::now();
    let context = Context::new(job);
    let log = Arc::clone(&context.log);
    let (sender, receiver) = mpsc::sync_channel(1);
    let result = match thread::Builder::new()
        .name(job.case.name.clone())
        .spawn(move || drop(sender.send(judge(&context))))
    {
        Ok(_) => receiver
            .recv_timeout(job.case.deadline + GRACE)
            .unwrap_or_else(|_| {
                Err(Stop::setup(format!(
                    "the case exceeded its deadline of {:?}",
                    job.case.deadline
                )))
            }),
        Err(why) => Err(Stop::setup(format!("cannot start a thread: {why}; lower --jobs"))),
    };
    let mut outcome = Outcome::new(job, result);
    outcome.milliseconds = started.elapsed().as_millis() as u64;
    if always_log || outcome.is_violation() {
        outcome.wire = log.lines();
    }
    outcome
}

fn judge(context: &Context) -> Check {
    let result = catch_unwind(AssertUnwindSafe(|| (context.case.body)(context))).unwrap_or_else(|panic| {
        let text = panic
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| panic.downcast_ref::<&str>().copied());
        Err(Stop::setup(format!(
            "a bug in the suite: the case panicked: {}",
            text.unwrap_or_default()
        )))
    });
    let is_failure = match &result {
        Err(Stop::Fail { clause, .. }) => !clause
            .as_deref()
            .is_some_and(|clause| spec::is_should(context.case.resolve(clause))),
        _ => false,
    };
    // A skip or an unmet SHOULD must not hide a violation that no step has returned.
    match context.violation.get() {
        Some(violation) if !is_failure => return Err(violation.clone()),
        _ => result?,
    }
    match context.unasserted() {
        Some(clause) => Err(Stop::setup(format!(
            "a bug in the suite: the case never asserted {clause}"
        ))),
        None => Ok(()),
    }
}
