//! Runs a seed or a scenario in this process or in a child process, and reports the result.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::entropy;
use crate::history::Channel;
use crate::invariants;
use crate::run::Run;
use crate::scenario::{self, Scenario};
use crate::simulation::{Outcome, Simulation};
use crate::summary::Counts;

/// The wall-clock timeout of a seed. It allows for a very busy machine.
const SEED_TIMEOUT: Duration = Duration::from_secs(300);
/// The stack size of a seed's thread. openraft's futures are large in unoptimised builds.
const STACK_BYTES: usize = 64 * 1024 * 1024;
/// The maximum number of events that are printed as the context leading up to a violation.
const LAST_EVENTS: usize = 25;
/// The value of [`Violation::clause`] for a scenario's own checks, which belong to no clause of the specification.
pub(crate) const SCENARIO_CLAUSE: &str = "scenario";

/// The result of a seed. A child process prints it as one line of JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub seed: u64,
    /// The hash of its history.
    pub trace: u64,
    pub counts: Counts,
    /// The first violation of each invariant.
    pub violations: Vec<Violation>,
    /// A failure of the run itself, such as a panic or a timeout.
    pub broken: Option<String>,
    /// The measurements of a scenario, one per line.
    pub figures: Vec<String>,
    /// The duration of the run in simulated microseconds.
    pub lasted_us: u64,
    /// CPU time, in milliseconds.
    pub cpu_ms: u64,
}

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    pub invariant: String,
    /// The clause of the specification.
    pub clause: String,
    /// A description of the violation.
    pub text: String,
    /// The last events up to the violation.
    pub events: Vec<String>,
}

impl Report {
    pub fn passed(&self) -> bool {
        self.violations.is_empty() && self.broken.is_none()
    }
}

/// Runs a seed in this process, which must not have run another. With `trace`, prints the whole history.
pub fn run_here(seed: u64, trace: bool) -> io::Result<Report> {
    seeded(seed, move || report(seed, &Simulation::new(seed).run(), trace))
}

/// Runs a scenario in this process, which must not have run anything else.
pub fn run_scenario(scenario: Scenario, options: scenario::Options) -> io::Result<Report> {
    seeded(options.seed, move || {
        let mut findings = scenario::Findings::default();
        let broken = (scenario.run)(options, &mut findings).err();
        let violations = findings.misses.into_iter().map(|text| Violation {
            invariant: scenario.name.to_owned(),
            clause: SCENARIO_CLAUSE.to_owned(),
            text,
            events: Vec::new(),
        });
        Report {
            seed: options.seed,
            violations: findings.violations.into_iter().chain(violations).collect(),
            broken: broken.map(|error| format!("{error:#}")),
            figures: findings.figures,
            cpu_ms: cpu_ms(),
            ..Report::default()
        }
    })
}

/// Runs `work` with all of the process's randomness drawn from the seed.
fn seeded(seed: u64, work: impl FnOnce() -> Report + Send + 'static) -> io::Result<Report> {
    entropy::seed(seed);
    let work = move || {
        let before = entropy::drawn();
        std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 0);
        if entropy::drawn() == before {
            return Err(io::Error::other("hash maps do not draw their keys from the seed"));
        }
        Ok(work())
    };
    // A new thread has no hash keys or generators from before the seeding.
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(work)?;
    thread.join().map_err(|_| io::Error::other("the seed panicked"))?
}

fn report(seed: u64, outcome: &Outcome, trace: bool) -> Report {
    let run = &outcome.run;
    let events = run.history.events();
    if trace {
        let mut out = io::stderr().lock();
        for event in events {
            // A closed pipe is not an error.
            let _ = writeln!(out, "{event}");
        }
        for channel in crate::world::first_channels() {
            let _ = write_log(&mut out, run, channel);
        }
    }
    Report {
        seed,
        trace: run.history.trace_hash(),
        counts: Counts::of(run),
        violations: violations(run),
        broken: outcome.broken.clone(),
        figures: Vec::new(),
        lasted_us: outcome.lasted,
        cpu_ms: cpu_ms(),
    }
}

/// Checks all invariants, and returns their violations.
pub(crate) fn violations(run: &Run) -> Vec<Violation> {
    let events = run.history.events();
    let broken = invariants::broken(run).into_iter();
    let violations = broken.map(|(invariant, violation)| {
        let end = violation.event.map_or(events.len(), |event| event + 1);
        let last = &events[end.saturating_sub(LAST_EVENTS)..end];
        Violation {
            invariant: invariant.name.to_owned(),
            clause: invariant.clause.to_owned(),
            text: violation.text,
            events: last.iter().map(ToString::to_string).collect(),
        }
    });
    violations.collect()
}

/// Prints a channel's final log, with the fences in log order.
fn write_log(out: &mut impl Write, run: &Run, channel: Channel) -> io::Result<()> {
    let Some(log) = run.logs.log(channel) else {
        return writeln!(out, "{channel} has no log");
    };
    let mut fences = run
        .logs
        .fences(channel)
        .into_iter()
        .flat_map(|table| &table.fences)
        .peekable();
    writeln!(out, "{channel}, epoch {}, ends with {}", log.epoch, log.head)?;
    for stored in &log.entries {
        while let Some(fence) = fences.next_if(|fence| fence.index < stored.index) {
            writeln!(out, "  {fence:?}")?;
        }
        writeln!(out, "  index {} {:?}", stored.index, stored.seen)?;
    }
    fences.try_for_each(|fence| writeln!(out, "  {fence:?}"))
}

/// The CPU time of this process so far.
fn cpu_ms() -> u64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    let ms = time.tv_sec * 1_000 + time.tv_nsec / 1_000_000;
    u64::try_from(ms).unwrap_or_default()
}

/// Runs a seed in a child process, optionally as the named scenario and with the named injected bug.
pub fn run_apart(seed: u64, scenario: Option<&str>, planted: Option<&str>) -> Report {
    let report = child(seed, scenario, planted).and_then(|child| wait(child, seed));
    report.unwrap_or_else(|error| lost(seed, error.to_string()))
}

fn child(seed: u64, scenario: Option<&str>, planted: Option<&str>) -> io::Result<Child> {
    Command::new(std::env::current_exe()?)
        .args(["--one", &seed.to_string(), "--json"])
        .args(planted.iter().flat_map(|name| ["--planted", name]))
        .args(scenario.iter().flat_map(|name| ["--scenario", name]))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
}

fn wait(mut child: Child, seed: u64) -> io::Result<Report> {
    let deadline = Instant::now() + SEED_TIMEOUT;
    let (out, err) = (child.stdout.take(), child.stderr.take());
    let (sender, lines) = mpsc::channel();
    let reader = std::thread::spawn(move || {
        let line = out.map(|out| BufReader::new(out).lines().next());
        // The send fails only if the receiver is gone.
        let _ = sender.send(line.flatten());
    });
    let diagnostics = std::thread::spawn(move || {
        let mut text = String::new();
        if let Some(mut err) = err {
            // On an error, keep the text that was read.
            let _ = err.read_to_string(&mut text);
        }
        text
    });
    let line = lines.recv_timeout(deadline.saturating_duration_since(Instant::now()));
    if line.is_err() {
        child.kill()?;
    }
    let status = child.wait()?;
    let diagnostics = diagnostics.join().unwrap_or_default();
    let _ = reader.join();
    match line {
        Ok(Some(Ok(line))) => serde_json::from_str(&line).map_err(io::Error::other),
        Ok(_) => Ok(lost(
            seed,
            format!("its process ended with {status}:\n{diagnostics}"),
        )),
        Err(_) => Ok(lost(
            seed,
            format!("it did not end within {} s", SEED_TIMEOUT.as_secs()),
        )),
    }
}

/// The report for a seed whose process produced none.
fn lost(seed: u64, reason: String) -> Report {
    Report {
        seed,
        broken: Some(reason),
        ..Report::default()
    }
}
