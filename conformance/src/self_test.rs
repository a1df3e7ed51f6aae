//! Mutation testing of the suite: each injected fault must fail the clause that it breaks, and lawful variations must pass.
//!
//! The subjects are our own server and Rust SDK behind the [proxy](crate::proxy).

mod faults;
pub mod system;
mod variations;

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Result, ensure};
use serde::Serialize;
use serde_json::json;

use self::system::Cluster;
use crate::case::{self, Case, Role};
use crate::net::Transport;
use crate::proxy::Proxy;
use crate::rewrite::Rewrite;
use crate::runner::{self, Job, Outcome, Subject, Verdict};
use crate::target::Target;

const RUST_ADAPTER: &str = "throng-adapter";

/// Fixed, so that runs are comparable.
const SEED: u64 = 1;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Use this running server instead of a temporary `throng up`
    #[arg(long, value_name = "FILE")]
    target: Option<PathBuf>,
    /// The `throng` program [default: beside this program, or on PATH]
    #[arg(long, value_name = "FILE", conflicts_with = "target")]
    throng: Option<PathBuf>,
    /// Run only this part; repeatable
    #[arg(long, value_name = "PART")]
    only: Vec<Part>,
    /// Use only the cases whose names start with this; repeatable
    #[arg(long = "case", value_name = "PREFIX")]
    cases: Vec<String>,
    /// Run each variation on every quick case, instead of sharing the cases among the variations
    #[arg(long)]
    exhaustive: bool,
    /// Cases that run at once
    #[arg(long, value_name = "COUNT", default_value_t = 24, value_parser = clap::value_parser!(u8).range(1..))]
    parallel: u8,
    /// The adapter of a conforming QUIC client [default: that of the Rust SDK, beside this program or on PATH]
    #[arg(last = true, value_name = "COMMAND")]
    adapter: Vec<String>,
}

/// Runs the self-test, prints its result, and returns whether it passed.
pub fn run(args: &Args) -> Result<bool> {
    let mut trials = plan(args, &case::all());
    ensure!(
        !trials.is_empty(),
        "no fault or variation matches --only and --case"
    );
    let needs = |role| trials.iter().any(|trial| trial.part.role() == role);
    let (mut subjects, mut cluster) = (Vec::new(), None);
    if needs(Role::Client) {
        let mut command = args.adapter.clone();
        if command.is_empty() {
            command.push(
                system::find(RUST_ADAPTER, "name an adapter after `--`")?
                    .display()
                    .to_string(),
            );
        }
        subjects.push((Role::Client, Subject::Client(command.into())));
    }
    if needs(Role::Server) {
        let file = match &args.target {
            Some(file) => file.clone(),
            None => cluster.insert(Cluster::start(args.throng.clone())?).target_file(),
        };
        subjects.push((Role::Server, Subject::Server(Arc::new(Target::load(&file)?))));
    }
    for (role, subject) in subjects {
        let own = trials.iter_mut().filter(|trial| trial.part.role() == role);
        let own: Vec<_> = own.map(|trial| (trial.jobs(&subject), trial)).collect();
        let jobs: Vec<Job> = own.iter().flat_map(|(jobs, _)| jobs.clone()).collect();
        eprintln!("running {} {} cases", jobs.len(), role.name());
        let mut outcomes = runner::run(&jobs, args.parallel.into()).into_iter();
        for (jobs, trial) in own {
            jobs.iter()
                .zip(&mut outcomes)
                .for_each(|(job, outcome)| trial.record(job, &outcome));
        }
    }
    report(&trials, args.json)?;
    Ok(trials.iter().all(|trial| trial.problem().is_none()))
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
enum Part {
    ServerFaults,
    ClientFaults,
    ServerVariations,
    ClientVariations,
}

impl Part {
    fn role(self) -> Role {
        match self {
            Self::ServerFaults | Self::ServerVariations => Role::Server,
            Self::ClientFaults | Self::ClientVariations => Role::Client,
        }
    }

    fn is_fault(self) -> bool {
        matches!(self, Self::ServerFaults | Self::ClientFaults)
    }
}

/// One rewrite, its cases and their results.
struct Trial {
    part: Part,
    rewrite: Rewrite,
    cases: Vec<Arc<Case>>,
    results: Results,
}

#[derive(Default)]
struct Results {
    changes: usize,
    /// The cases that failed the fault's own clause.
    caught_by: Vec<String>,
    /// Other cases that did not pass with the rewrite.
    failures: Vec<String>,
    /// The cases of a fault that did not pass without it.
    baseline_failures: Vec<String>,
}

impl Trial {
    fn jobs(&self, subject: &Subject) -> Vec<Job> {
        let mut jobs = Vec::new();
        for case in &self.cases {
            let job = |rewrite| Job {
                case: Arc::clone(case),
                transport: case.transports[0],
                subject: subject.clone(),
                rewrite,
                seed: SEED,
            };
            jobs.push(job(Some(Proxy::new(self.rewrite))));
            jobs.extend(self.part.is_fault().then(|| job(None)));
        }
        jobs
    }

    fn record(&mut self, job: &Job, outcome: &Outcome) {
        let changes = job.rewrite.as_ref().map(|proxy| proxy.changes());
        self.results.changes += changes.unwrap_or(0);
        // The subject may lack the feature of a case that a variation was dealt.
        if outcome.verdict == Verdict::Pass || (outcome.verdict == Verdict::Skipped && !self.part.is_fault())
        {
            return;
        }
        let clause = outcome.clause.as_deref().unwrap_or("setup");
        let list = match changes {
            None => &mut self.results.baseline_failures,
            Some(1..) if self.part.is_fault() && clause == self.rewrite.clause() => {
                &mut self.results.caught_by
            }
            Some(_) => &mut self.results.failures,
        };
        list.push(format!(
            "{}: {:?} [{clause}] {}",
            job.case.name, outcome.verdict, outcome.reason
        ));
    }

    fn problem(&self) -> Option<&'static str> {
        let (results, is_fault) = (&self.results, self.part.is_fault());
        let problems = [
            (self.cases.is_empty(), "it names no case"),
            (
                !results.baseline_failures.is_empty(),
                "its cases do not pass without it",
            ),
            (results.changes == 0, "it changed no traffic"),
            (
                is_fault && results.caught_by.is_empty(),
                "no case failed its clause",
            ),
            (
                !is_fault && !results.failures.is_empty(),
                "a case rejected lawful behaviour",
            ),
        ];
        problems
            .into_iter()
            .find_map(|(applies, problem)| applies.then_some(problem))
    }
}

fn plan(args: &Args, all: &[Arc<Case>]) -> Vec<Trial> {
    let parts = [
        (Part::ServerFaults, faults::SERVER.concat()),
        (Part::ClientFaults, faults::CLIENT.concat()),
        (Part::ServerVariations, variations::SERVER.to_vec()),
        (Part::ClientVariations, variations::CLIENT.to_vec()),
    ];
    let mut trials = Vec::new();
    for (part, rewrites) in parts
        .into_iter()
        .filter(|(part, _)| args.only.is_empty() || args.only.contains(part))
    {
        let is_usable = |case: &Case| {
            case.role == part.role()
                && (case.role == Role::Server || case.transports[0] == Transport::Quic)
                && (args.cases.is_empty() || args.cases.iter().any(|prefix| case.name.starts_with(prefix)))
                // A variation may lawfully miss a SHOULD.
                && (part.is_fault() || (!case.slow && case.clauses[0].contains("-M")))
        };
        for (number, &rewrite) in rewrites.iter().enumerate() {
            let is_share = |index| !part.is_fault() && (args.exhaustive || index % rewrites.len() == number);
            let cases = all.iter().enumerate().filter(|(index, case)| {
                is_usable(case) && (case.name.starts_with(rewrite.cases) || is_share(*index))
            });
            let cases: Vec<_> = cases.map(|(_, case)| Arc::clone(case)).collect();
            if args.cases.is_empty() || !cases.is_empty() {
                trials.push(Trial {
                    part,
                    rewrite,
                    cases,
                    results: Results::default(),
                });
            }
        }
    }
    trials
}

fn report(trials: &[Trial], as_json: bool) -> std::io::Result<()> {
    let count = |matches: fn(&&Trial) -> bool| trials.iter().filter(matches).count();
    let totals = [
        ("server_faults", count(|trial| trial.part == Part::ServerFaults)),
        ("client_faults", count(|trial| trial.part == Part::ClientFaults)),
        (
            "survivors",
            count(|trial| trial.part.is_fault() && trial.problem().is_some()),
        ),
        ("variations", count(|trial| !trial.part.is_fault())),
        (
            "variations_failed",
            count(|trial| !trial.part.is_fault() && trial.problem().is_some()),
        ),
    ];
    let mut out = std::io::stdout().lock();
    if as_json {
        let mut document: serde_json::Value = totals.into_iter().collect();
        document["results"] = trials.iter().map(to_json).collect();
        return writeln!(out, "{document:#}");
    }
    for trial in trials {
        let kind = if trial.part.is_fault() {
            trial.rewrite.clause()
        } else {
            "variation"
        };
        let label = format!("{} {kind}: {}", trial.part.role().name(), trial.rewrite.name);
        let Some(problem) = trial.problem() else {
            writeln!(out, "ok    {label}")?;
            continue;
        };
        writeln!(out, "FAIL  {label}: {problem}")?;
        for failure in trial
            .results
            .baseline_failures
            .iter()
            .chain(&trial.results.failures)
        {
            writeln!(out, "        {failure}")?;
        }
    }
    writeln!(
        out,
        "{}",
        totals
            .map(|(name, total)| format!("{total} {}", name.replace('_', " ")))
            .join(", ")
    )
}

fn to_json(trial: &Trial) -> serde_json::Value {
    json!({
        "part": trial.part,
        "name": trial.rewrite.name,
        "clause": trial.part.is_fault().then(|| trial.rewrite.clause()),
        "problem": trial.problem(),
        "cases": trial.cases.len(),
        "changes": trial.results.changes,
        "caught_by": trial.results.caught_by,
        "failures": trial.results.failures,
        "baseline_failures": trial.results.baseline_failures,
    })
}
