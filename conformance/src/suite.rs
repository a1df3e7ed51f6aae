//! The commands `server`, `client` and `list`: selection of cases, the health probe and the output of a run.
use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;

use crate::prelude::*;
use crate::report::{KnownFailures, Report};
use crate::runner::{self, Job, Outcome, Subject, Verdict};

#[cfg(test)]
mod tests;

/// Server cases mostly wait for the target, while each client case occupies a process.
const SERVER_JOBS: u8 = 24;
const CLIENT_JOBS: u8 = 8;
/// For connecting and opening a session; the same as HS-3.1-S2 allows.
const PROBE_DEADLINE_S: u64 = 10;

#[derive(Clone, Copy, clap::ValueEnum)]
enum Profile {
    /// Every case
    All,
    /// All but the slow cases
    Quick,
    /// The cases that wait for a timeout
    Slow,
    /// The sections of the SPEC's minimal client: 1 to 3, 4.1, 5.1, 6.1 to 6.4, 7 and 8
    Minimal,
}

#[derive(clap::Args)]
pub struct Selection {
    /// Only cases whose name begins with this, such as SE-5.1; a whole name or clause id matches exactly; repeatable
    #[arg(long = "case", value_name = "PREFIX")]
    prefixes: Vec<String>,
    /// Only the cases of this profile
    #[arg(long, value_enum, default_value = "all")]
    profile: Profile,
}

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    selection: Selection,
    /// Only this transport; repeatable [default: all that the implementation offers]
    #[arg(long = "transport", value_name = "TRANSPORT")]
    transports: Vec<Transport>,
    /// Cases that run at once [default: 24 for a server, 8 for a client]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..))]
    jobs: Option<u8>,
    /// Seed of the randomized cases
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Cases that are expected to fail, one per line; the run fails if one passes
    #[arg(long, value_name = "FILE")]
    known_failures: Option<PathBuf>,
    /// Fail the run if a case is skipped
    #[arg(long)]
    no_skips: bool,
    /// Report every case with its wire log
    #[arg(long)]
    verbose: bool,
    /// Print the report as JSON
    #[arg(long)]
    json: bool,
    /// Also write a JUnit report
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Also write an HTML report
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
}

/// The implementation under test, as it declares itself.
pub struct Implementation {
    pub name: String,
    pub role: Role,
    pub subject: Subject,
    pub transports: Vec<Transport>,
    pub features: Vec<String>,
    /// The arguments that name it on the command line.
    pub arguments: Vec<String>,
}

impl Selection {
    fn select(&self, all: &[Arc<Case>]) -> Result<Vec<Arc<Case>>> {
        let mut named = Vec::new();
        for prefix in &self.prefixes {
            named.extend(matching(all, prefix)?);
        }
        let in_profile = |case: &Case| match self.profile {
            Profile::All => true,
            Profile::Quick => !case.slow,
            Profile::Slow => case.slow,
            Profile::Minimal => [
                "-1.", "-2.", "-3.", "-4.1-", "-5.1-", "-6.1-", "-6.2-", "-6.3-", "-6.4-", "-7.", "-8.",
            ]
            .iter()
            .any(|section| case.resolve(THIS).contains(section)),
        };
        Ok(all
            .iter()
            .filter(|case| in_profile(case) && (named.is_empty() || named.contains(&case.name)))
            .cloned()
            .collect())
    }
}

/// The names of the cases with this name or clause, or else with this prefix.
pub fn matching(all: &[Arc<Case>], prefix: &str) -> Result<Vec<String>> {
    let exact = |case: &Case| case.name == prefix || case.resolve(THIS) == prefix;
    let whole = spec::clauses().contains_key(prefix) || all.iter().any(|case| exact(case));
    let found = all.iter().filter(|case| {
        if whole {
            exact(case)
        } else {
            case.name.starts_with(prefix)
        }
    });
    let names: Vec<_> = found.map(|case| case.name.clone()).collect();
    ensure!(
        !names.is_empty(),
        "no case matches {prefix:?}; `throng-conformance list` prints each name after its role, server or client"
    );
    Ok(names)
}

pub fn list(selection: &Selection) -> Result<bool> {
    for case in selection.select(&crate::case::all())? {
        let mut words = vec![case.role.name().to_owned(), case.name.clone()];
        words.extend(case.clauses[1..].iter().map(|clause| format!("+{clause}")));
        words.extend(case.features.iter().map(|feature| format!("needs:{feature}")));
        words.extend(case.slow.then(|| "slow".to_owned()));
        if case.transports.len() < Transport::ALL.len() {
            words.extend(case.transports.iter().map(Transport::to_string));
        }
        crate::print(&words.join(" "))?;
    }
    Ok(true)
}

/// Runs the selected cases, writes the reports, and returns whether the run has passed.
pub fn run(start: impl FnOnce() -> Result<Implementation>, options: &Options) -> Result<bool> {
    // Created first, so that a wrong path does not cost a run, and an error leaves no earlier report behind.
    let create = |path: &PathBuf| {
        std::fs::File::create(path).with_context(|| format!("cannot write {}", path.display()))
    };
    let junit = options.junit.as_ref().map(create).transpose()?;
    let html = options.html.as_ref().map(create).transpose()?;

    let implementation = &start()?;
    let mut all = crate::case::all();
    all.retain(|case| case.role == implementation.role);
    for feature in &implementation.features {
        if !all.iter().any(|case| case.features.contains(&feature.as_str())) {
            eprintln!("warning: no case needs the declared feature {feature:?}; check its spelling");
        }
    }
    let known = options.known_failures.as_ref().map(|path| {
        crate::text_file::read(path)
            .and_then(|text| KnownFailures::parse(&text, &all))
            .with_context(|| format!("cannot use {}", path.display()))
    });
    let known = known.transpose()?.unwrap_or_default();
    let jobs = plan(implementation, options, &all)?;

    let started = Instant::now();
    let default_jobs = if implementation.role == Role::Server {
        SERVER_JOBS
    } else {
        CLIENT_JOBS
    };
    let (health, finished) = (Health::probe_all(&jobs), AtomicUsize::new(1));
    let outcomes = runner::schedule(&jobs, options.jobs.unwrap_or(default_jobs).into(), &|job| {
        let mut outcome = health.execute(job, options.verbose);
        if options.no_skips && outcome.verdict == Verdict::Skipped {
            outcome.verdict = Verdict::Fail;
            outcome.reason.push_str(", and --no-skips forbids a skip");
        }
        if std::io::stderr().is_terminal() {
            eprint!("{} of {}\r", finished.fetch_add(1, Ordering::Relaxed), jobs.len());
        }
        outcome
    });
    let mut report = Report::new(implementation, options.seed, outcomes, &known);
    report.seconds = started.elapsed().as_secs_f32();
    report.unreachable = health.down.into_inner().into_values().collect();
    report.ok &= report.unreachable.is_empty();

    crate::print(&if options.json {
        serde_json::to_string_pretty(&report)?
    } else {
        report.text(options.verbose)
    })?;
    junit
        .map(|mut file| file.write_all(report.junit().as_bytes()))
        .transpose()?;
    html.map(|mut file| file.write_all(report.html().as_bytes()))
        .transpose()?;
    Ok(report.ok)
}

fn plan(implementation: &Implementation, options: &Options, all: &[Arc<Case>]) -> Result<Vec<Job>> {
    for transport in &options.transports {
        ensure!(
            implementation.transports.contains(transport),
            "{} does not offer {transport}",
            implementation.name
        );
    }
    let transports = if options.transports.is_empty() {
        &implementation.transports
    } else {
        &options.transports
    };
    let mut jobs = Vec::new();
    for case in options.selection.select(all)? {
        for &transport in case
            .transports
            .iter()
            .filter(|transport| transports.contains(transport))
        {
            let subject = implementation.subject.clone();
            jobs.push(Job {
                case: Arc::clone(&case),
                transport,
                subject,
                rewrite: None,
                seed: options.seed,
            });
        }
    }
    ensure!(
        !jobs.is_empty(),
        "no case matches this combination of --case, --profile and --transport"
    );
    Ok(jobs)
}

/// A circuit breaker: once a target opens no session over a transport, the remaining cases fail without waiting.
#[derive(Default)]
struct Health {
    down: Mutex<BTreeMap<Transport, Outcome>>,
}

impl Health {
    fn probe_all(jobs: &[Job]) -> Self {
        let health = Self::default();
        std::thread::scope(|scope| {
            for transport in Transport::ALL {
                if let Some(job) = jobs.iter().find(|job| job.transport == transport) {
                    scope.spawn(|| health.probe(job));
                }
            }
        });
        health
    }

    fn execute(&self, job: &Job, always_log: bool) -> Outcome {
        if let Some(probe) = self.down.lock().get(&job.transport) {
            return Outcome::new(
                job,
                Err(Stop::setup(format!(
                    "{}: {}",
                    crate::report::NOT_RUN,
                    probe.reason
                ))),
            );
        }
        let outcome = runner::execute(job, always_log);
        // Two probes, because one can fail from the load of the other cases.
        if outcome.verdict == Verdict::Fail && outcome.clause.is_none() && Self::failed_probe(job).is_some() {
            self.probe(job);
        }
        outcome
    }

    fn probe(&self, job: &Job) {
        if let Some(outcome) = Self::failed_probe(job) {
            self.down.lock().insert(job.transport, outcome);
        }
    }

    fn failed_probe(job: &Job) -> Option<Outcome> {
        if job.case.role != Role::Server {
            return None;
        }
        let mut cases = Cases::default();
        cases
            .server("AU-3.2-M5/probe", |t| t.under(THIS, t.user("probe").map(drop)))
            .deadline(PROBE_DEADLINE_S);
        let outcome = runner::execute(
            &Job {
                case: cases.sorted().remove(0),
                ..job.clone()
            },
            false,
        );
        (outcome.verdict == Verdict::Fail).then_some(outcome)
    }
}
