//! The command line of `throng-sim`.

use std::io::Write;
use std::num::NonZeroU32;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use clap::Parser;

use crate::hunt::{self, Effort, Part};
use crate::planted::{self, Mistake};
use crate::runner::{self, Report, SCENARIO_CLAUSE, Violation};
use crate::scenario::{self, Scenario};
use crate::summary::Counts;

/// One seed in this many runs twice, and both traces must be equal.
const TWICE_EVERY: u64 = 10;
/// The number of consecutive seeds that form a block. In each block, one seed each also runs the scenarios `bans`, `notifications`,
/// `push`, `reactions` and `mixed_ages`.
const SCENARIO_EVERY: u64 = 20;
/// The scenario `lists` runs in one block out of this many.
const LISTS_EVERY: u64 = 10;
/// The scenario `hot` runs in one block out of this many.
const HOT_EVERY: u64 = 3;
/// The scenario `inbox` runs in one block out of this many.
const INBOX_EVERY: u64 = 3;
/// The scenarios `import`, `peak`, `scale_out` and `shard_loss` run in one block out of this many.
const SCALE_OUT_EVERY: u64 = 5;
/// The scenarios `planes` and `grant_expiry` run in one block out of this many.
const PLANES_EVERY: u64 = 6;
/// The scenario `events` runs in one block out of this many.
const EVENTS_EVERY: u64 = 2;
/// The minimum number of seeds for which coverage is checked. Means over fewer seeds are too noisy.
const COVERAGE_SEEDS_MIN: u64 = 20;
/// The exit code for a failed check. The exit codes match those of `throng`.
const FAILED: u8 = 1;
/// The exit code for invalid arguments.
const USAGE: u8 = 2;
/// The exit code if the simulation could not be run.
const COULD_NOT_RUN: u8 = 3;

/// Runs seeds of the simulation.
#[derive(Debug, Parser)]
#[command(name = "throng-sim")]
struct Args {
    /// How many seeds to run.
    #[arg(long, default_value_t = 10)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    start: u64,
    /// How many seeds run in parallel; by default one per CPU core.
    #[arg(long)]
    jobs: Option<usize>,
    /// Runs this one seed in this process.
    #[arg(long, conflicts_with_all = ["seeds", "start", "jobs"])]
    one: Option<u64>,
    /// Prints the whole history, with --one.
    #[arg(long, requires = "one")]
    trace: bool,
    /// Runs a scenario with the seed of --one, or 1, and prints its measurements: noisy_neighbour, error_bound, slow_mode, bans, events, hot, import, inbox, lists, mixed_ages, notifications, peak, planes, grant_expiry, push, push_limits, scale_out or a drill. An unknown name lists all.
    #[arg(long, value_name = "NAME", value_parser = scenario::named, conflicts_with_all = ["seeds", "start", "jobs", "trace", "planted_all"])]
    scenario: Option<Scenario>,
    /// The disk bandwidth for Raft logs in a scenario, which sets the throughput of a shard.
    #[arg(long, value_name = "KIB", requires = "scenario", default_value_t = scenario::LOG_KIB_PER_S)]
    log_kib_per_s: NonZeroU32,
    /// Runs seeds with this injected bug until one detects it, and then fails. First builds the program with the injected bugs, unless this
    /// is such a build.
    #[arg(long, value_name = "NAME")]
    planted: Option<String>,
    /// Runs all injected bugs; fails if one is not detected by its intended invariant.
    #[arg(long, conflicts_with_all = ["planted", "one"])]
    planted_all: bool,
    /// Runs only a share of the injected bugs, such as the second quarter.
    #[arg(
        long,
        value_name = "2/4",
        requires = "planted_all",
        default_value = "1/1",
        hide_default_value = true
    )]
    part: Part,
    /// Looks only for these bugs.
    #[arg(long, value_name = "NAME,NAME", requires = "planted_all", value_delimiter = ',', value_parser = planted::named)]
    only: Vec<Mistake>,
    /// Has no effect, since drills find the bugs that few seeds did.
    #[arg(long, requires = "planted_all", hide = true)]
    without_rare: bool,
    /// Starts at the bug with this index, and wraps around.
    #[arg(long, requires = "planted_all", default_value_t = 0)]
    from: usize,
    /// Fails unless all bugs are found within this many seconds.
    #[arg(long, value_name = "SECONDS", requires = "planted_all")]
    within: Option<u64>,
    /// Prints reports as JSON, one per line.
    #[arg(long)]
    json: bool,
}

/// Parses the command line and runs it.
pub fn main() -> ExitCode {
    let args = Args::parse();
    let seed = args.one.or(args.scenario.map(|_| 1));
    if seed.is_some() && std::env::var_os("RUST_LOG").is_some() {
        // No timestamps: real time is meaningless in a simulation.
        tracing_subscriber::fmt()
            .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
            .with_writer(std::io::stderr)
            .without_time()
            .init();
    }
    match (&args.planted, seed) {
        (planted, Some(seed)) => match planted.as_deref().map_or(Ok(()), planted::choose) {
            Ok(()) => one(seed, &args),
            Err(error) => could_not_run(&error),
        },
        (None, None) if !args.planted_all => many(&args),
        _ => search_bugs(&args),
    }
}

/// Searches for injected bugs, after building a binary that contains them if this one does not.
fn search_bugs(args: &Args) -> ExitCode {
    if !planted::holds_mistakes() {
        return match planted::again_with_mistakes() {
            Ok(code) => code,
            Err(error) => could_not_run(&error),
        };
    }
    let effort = Effort {
        seeds: args.start..args.start + args.seeds,
        jobs: jobs(args),
        until: args
            .within
            .map(|seconds| Instant::now() + Duration::from_secs(seconds)),
    };
    let Some(name) = &args.planted else {
        let mut mistakes: Vec<Mistake> = args.part.mistakes().collect();
        mistakes.retain(|mistake| args.only.is_empty() || args.only.contains(mistake));
        let first = args.from % mistakes.len().max(1);
        mistakes.rotate_left(first);
        return exit(hunt::all(&mistakes, &effort));
    };
    let Ok(mistake) = planted::named(name).inspect_err(|error| eprintln!("{error}")) else {
        return ExitCode::from(USAGE);
    };
    let hunt = hunt::one(mistake, &effort);
    println!("{hunt}");
    for report in hunt.shown() {
        show(report, args.json);
    }
    exit(!hunt.found_anything())
}

fn could_not_run(error: &std::io::Error) -> ExitCode {
    eprintln!("{error}");
    ExitCode::from(COULD_NOT_RUN)
}

fn jobs(args: &Args) -> usize {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    args.jobs.unwrap_or(cores).max(1)
}

fn one(seed: u64, args: &Args) -> ExitCode {
    let log_kib_per_s = args.log_kib_per_s;
    let ran = match args.scenario {
        Some(scenario) => {
            let planted = args.planted.as_deref().and_then(|name| planted::named(name).ok());
            let fail_fast = planted.is_some_and(|mistake| mistake.found_by == scenario.name);
            let options = scenario::Options {
                name: scenario.name,
                seed,
                log_kib_per_s,
                fail_fast,
            };
            runner::run_scenario(scenario, options)
        }
        None => runner::run_here(seed, args.trace),
    };
    match ran {
        Ok(report) => {
            show(&report, args.json);
            exit(report.passed())
        }
        Err(error) => {
            eprintln!("seed {seed} could not run: {error}");
            ExitCode::from(COULD_NOT_RUN)
        }
    }
}

fn exit(passed: bool) -> ExitCode {
    if passed {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(FAILED)
    }
}

/// Runs a seed. If it passes, some seeds run a second time to check determinism, and some also run a scenario.
fn checked(seed: u64) -> Report {
    let mut report = runner::run_apart(seed, None, None);
    if seed.is_multiple_of(TWICE_EVERY) && report.passed() {
        let again = runner::run_apart(seed, None, None);
        if again.trace != report.trace {
            let (one, two) = (report.trace, again.trace);
            report.broken = Some(format!(
                "two runs have different traces: {one:016x} and {two:016x}"
            ));
        }
    }
    let scenario = match (seed % SCENARIO_EVERY, seed / SCENARIO_EVERY) {
        (0, _) => Some(scenario::notifications::SCENARIO),
        // The scenario picks its variant by the seed modulo 12. To vary that, the chosen seed's position shifts from block to block.
        (place, block) if place == 10 + block % 4 => Some(scenario::push::SCENARIO),
        (place, block) if place == 4 + block % 4 && (block + 1).is_multiple_of(INBOX_EVERY) => {
            Some(scenario::inbox::SCENARIO)
        }
        (16, block) if (block + 1).is_multiple_of(HOT_EVERY) => Some(scenario::hot::SCENARIO),
        (15, block) if (block + 1).is_multiple_of(LISTS_EVERY) => Some(scenario::lists::SCENARIO),
        (17, block) if (block + 1).is_multiple_of(SCALE_OUT_EVERY) => Some(scenario::scale_out::SCENARIO),
        (19, block) if (block + 1).is_multiple_of(SCALE_OUT_EVERY) => Some(scenario::shard_loss::SCENARIO),
        (18, block) if (block + 1).is_multiple_of(EVENTS_EVERY) => Some(scenario::events::SCENARIO),
        (8, block) if (block + 1).is_multiple_of(SCALE_OUT_EVERY) => Some(scenario::import::SCENARIO),
        (5, block) if block % 2 == 1 => Some(scenario::invitations::SCENARIO),
        (9, _) => Some(scenario::reactions::SCENARIO),
        (14, block) if block % 2 == 1 => Some(scenario::suspensions::SCENARIO),
        (14, _) => Some(scenario::bans::SCENARIO),
        (19, _) => Some(scenario::mixed_ages::SCENARIO),
        (1 | 2, block) if (block + 1).is_multiple_of(PLANES_EVERY) => Some(scenario::planes::SCENARIO),
        (3, block) if (block + 1).is_multiple_of(PLANES_EVERY) => Some(scenario::planes::GRANT_EXPIRY),
        // The position shifts, because the seed modulo 4 selects the variant.
        (place, block) if place == 1 + block % 4 && (block + 1).is_multiple_of(SCALE_OUT_EVERY) => {
            Some(scenario::peak::SCENARIO)
        }
        _ => None,
    };
    if let Some(scenario) = scenario.filter(|_| report.passed()) {
        let ran = runner::run_apart(seed, Some(scenario.name), None);
        report.cpu_ms += ran.cpu_ms;
        if !ran.passed() {
            let replay = format!("replay: throng-sim --scenario {} --one {seed}", scenario.name);
            report.figures = ran.figures.into_iter().chain([replay]).collect();
            (report.violations, report.broken) = (ran.violations, ran.broken);
        }
    }
    report
}

fn many(args: &Args) -> ExitCode {
    let began = Instant::now();
    let jobs = jobs(args);
    let (next, end) = (AtomicU64::new(args.start), args.start + args.seeds);
    let (sender, reports) = mpsc::channel();
    let (mut counts, mut passed, mut failed, mut cpu_ms) = (Counts::default(), 0, 0, 0);
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            let (sender, next) = (sender.clone(), &next);
            scope.spawn(move || {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end || sender.send(checked(seed)).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        for report in reports {
            counts.add(&report.counts);
            cpu_ms += report.cpu_ms;
            if report.passed() {
                passed += 1;
            } else {
                failed += 1;
            }
            if args.json || !report.passed() {
                show(&report, args.json);
            }
        }
    });
    let wall = began.elapsed();
    println!("{counts}");
    println!(
        "{:.1} s of wall time, {:.2} s of CPU time per seed",
        wall.as_secs_f64(),
        seconds(cpu_ms) / seconds(args.seeds * 1_000).max(1.0)
    );
    let missing = if args.seeds >= COVERAGE_SEEDS_MIN {
        counts.too_little(args.seeds)
    } else {
        Vec::new()
    };
    for missing in &missing {
        println!("too little: {missing}");
    }
    println!("{passed} passed, {failed} failed");
    exit(failed == 0 && missing.is_empty())
}

#[expect(clippy::cast_precision_loss, reason = "only printed")]
fn seconds(ms: u64) -> f64 {
    ms as f64 / 1_000.0
}

fn show(report: &Report, json: bool) {
    if json {
        match serde_json::to_string(report) {
            Ok(line) => println!("{line}"),
            Err(error) => eprintln!("a report cannot be written: {error}"),
        }
        return;
    }
    let mut out = std::io::stdout().lock();
    // A closed stdout is not an error.
    let _ = write(&mut out, report);
}

fn write(out: &mut impl Write, report: &Report) -> std::io::Result<()> {
    let (seed, verdict) = (report.seed, if report.passed() { "passed" } else { "FAILED" });
    report
        .figures
        .iter()
        .try_for_each(|line| writeln!(out, "{line}"))?;
    let is_scenario = !report.figures.is_empty();
    if !is_scenario {
        writeln!(out, "seed {seed} {verdict}, trace {:016x}", report.trace)?;
    }
    if let Some(broken) = &report.broken {
        writeln!(out, "  {broken}")?;
    }
    for violation in &report.violations {
        let Violation {
            invariant,
            clause,
            text,
            events,
        } = violation;
        // Skip a scenario's own failed checks, because they are printed as part of `report.figures`.
        if clause != SCENARIO_CLAUSE {
            writeln!(out, "  {invariant} [{clause}]: {text}")?;
            events.iter().try_for_each(|event| writeln!(out, "    {event}"))?;
        }
    }
    match (is_scenario, report.passed()) {
        (true, _) => writeln!(out, "seed {seed} {verdict}"),
        (false, true) => writeln!(out, "{}", report.counts),
        (false, false) => writeln!(out, "  replay: throng-sim --one {seed} --trace"),
    }
}
