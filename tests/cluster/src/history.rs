//! `throng ctl history` under `throng up`. docs/develop/testing.md describes the checks.

mod checks;
pub mod exports;
pub mod kill;
mod lines;
mod round_trip;
mod two_runs;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use hyper::Method;
use rustix::process::Pid;
use serde::Serialize;
use serde_json::{Value, json};
use throng_harness::api::Api;
use throng_harness::cluster_file::ClusterFile;

use self::lines::Lines;
pub use self::lines::Trace;
use crate::ctl::{self, Ctl};
use crate::deployment::eventually;
use crate::process::{Binary, Running, log_file, memory_bytes, serve};
use crate::relay::Relay;
use crate::{PATIENCE, progress, throttle};

const IMPORT_S_MAX: f64 = 60.0;

/// How much longer per message the scaled import may take.
const SLOWDOWN_MAX: f64 = 1.2;
const MEMORY_RATIO_MAX: f64 = 2.0;

/// The tool's CPU time over that of a single core node, in an import of at least [`CPU_MESSAGES_MIN`] messages.
const CPU_RATIO_MAX: f64 = 3.0;
const CPU_MESSAGES_MIN: usize = 100_000;

/// The seeds of the check of two runs, with `timed`. Otherwise there are two, of which one kills the tool.
const TWO_RUNS_SEEDS: u64 = 20;

/// The interval at which a running import is observed.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);

/// The parameters of a run.
#[derive(Debug)]
pub struct Orders {
    pub binary: Binary,
    pub trace: PathBuf,
    /// Whether the limits on the duration and the CPU time of an import apply.
    pub timed: bool,
    /// Also imports this many copies of each message into another cluster.
    pub scale: Option<u16>,
    pub seed: u64,
    pub dir: PathBuf,
}

/// The result of a run. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The messages that the clean import has stored.
    pub imported: u64,
    /// The lines that were missing, superfluous or different, in all exports.
    pub wrong: usize,
    /// The duration of the clean import.
    pub import_s: f64,
    #[serde(flatten)]
    pub figures: BTreeMap<&'static str, f64>,
    /// The checks that failed, and the figures above their limits.
    pub violations: Vec<String>,
}

/// A cluster, and the directory of the files that are imported into it or exported from it.
struct Stage {
    ctl: Ctl,
    api: Api,
    up: Running,
    dir: PathBuf,
}

/// A successful run of `throng ctl history import`.
struct Import {
    imported: u64,
    seconds: f64,
    /// The tool's peak resident memory; 0 without `/proc`.
    peak_bytes: f64,
    /// The tool's CPU time at its last observation; 0 except on Linux.
    cpu_s: f64,
}

/// Runs the checks. An error means that the trace is unreadable, or that a cluster could not be set up.
pub async fn run(orders: &Orders) -> Result<Report> {
    let (trace, dir) = (Trace::read(&orders.trace)?, orders.dir.join("history"));
    let (relay, mut report) = (Relay::start().await?, Report::default());
    let mut stage = Stage::watched(orders, &dir.join("main"), &relay).await?;
    let clean = stage.clean(&trace, &mut report).await;
    if report.note("clean", clean) {
        let limit = if orders.timed { IMPORT_S_MAX } else { f64::MAX };
        report.limit("import_s", report.import_s, limit);
        report.note("timestamps", stage.timestamps(&trace, orders.seed).await);
        let faults = stage.faults(&trace, &mut report).await;
        report.note("faults", faults);
        // Before the erasure, which causes events for imported messages.
        report.note("side_effects", stage.side_effects(&trace, &relay).await);
        report.note("erasure", stage.erasure(&trace).await);
    }
    let mut first = Stage::start(orders, &dir.join("small"), "--core-nodes=1")?;
    let round_trip = round_trip::check(&first, &stage, &mut report).await;
    report.note("round_trip", round_trip);
    report.note("exports", exports::check(&first).await);
    let runs = if orders.timed { TWO_RUNS_SEEDS } else { 2 };
    for seed in (0..runs).map(|run| orders.seed.wrapping_add(run)) {
        let name = format!("two_runs with seed {seed}");
        report.note(&name, two_runs::check(&first, seed).await);
    }
    first.up.close(PATIENCE)?;
    stage.up.close(PATIENCE)?;
    if orders.timed {
        let mut stage = Stage::start(orders, &dir.join("cpu"), "--core-nodes=1")?;
        let cpu = stage.cpu(&trace, &mut report).await;
        report.note("cpu", cpu);
        stage.up.close(PATIENCE)?;
    }
    if let Some(copies) = orders.scale {
        let mut stage = Stage::watched(orders, &dir.join("scaled"), &relay).await?;
        let scaled = stage.scaled(&trace, copies, &mut report).await;
        report.note("scale", scaled);
        stage.up.close(PATIENCE)?;
    }
    crate::clean_up(&dir, report.violations.is_empty())?;
    Ok(report)
}

fn cpu_s(pid: u32) -> Option<f64> {
    throttle::cpu_s(Pid::from_raw(pid.try_into().ok()?)?)
}

impl Report {
    /// Returns whether the check has passed.
    fn note(&mut self, check: &str, outcome: Result<()>) -> bool {
        progress(format_args!("checked {check}"));
        let failure = outcome.as_ref().err().map(|error| format!("{check}: {error:#}"));
        self.violations.extend(failure);
        outcome.is_ok()
    }

    fn limit(&mut self, name: &str, value: f64, limit: f64) {
        let miss = (value > limit).then(|| format!("{name} is {value:.2}, above {limit}"));
        self.violations.extend(miss);
    }

    /// Counts the differences that an export has from its source, and fails with the first.
    fn compare(&mut self, source: &Lines, export: &Lines) -> Result<()> {
        let differences = source.differences(export);
        self.wrong += differences.len();
        ensure!(differences.is_empty(), "{}", differences[0]);
        Ok(())
    }
}

impl Stage {
    fn start(orders: &Orders, dir: &Path, flag: &str) -> Result<Self> {
        std::fs::create_dir_all(dir)?;
        let ctl = Ctl::new(&orders.binary, &dir.join("up"));
        let flags = ["--supervised", "--session-shards=2", flag];
        let mut command = ctl.binary.up_command(&ctl.cluster, &flags);
        Ok(Self {
            up: serve(command.stderr(log_file(&dir.join("up.log"))?))?,
            api: Api::of(&ClusterFile::read(&ctl.cluster)?)?,
            dir: dir.to_owned(),
            ctl,
        })
    }

    /// Three core nodes, which post their pushes and message events to the relay.
    async fn watched(orders: &Orders, dir: &Path, relay: &Relay) -> Result<Self> {
        let stage = Self::start(orders, dir, &format!("--push-relay={}", relay.url()))?;
        let webhook = json!({"url": relay.url(), "types": ["message.*"]});
        stage
            .call(Method::PATCH, "settings", json!({"events": true}))
            .await?;
        stage.call(Method::PUT, "webhooks/all", webhook).await?;
        Ok(stage)
    }

    /// Calls the Server API until it succeeds.
    async fn call(&self, method: Method, path: &str, body: Value) -> Result<Value> {
        let request = async || self.api.request(method.clone(), path, body.clone()).await;
        Ok(serde_json::from_str(&eventually(request).await?)?)
    }

    async fn get(&self, path: &str) -> Result<Value> {
        self.call(Method::GET, path, Value::Null).await
    }

    async fn import(&self, file: &Path, flags: &[&str]) -> Result<Import> {
        let (file, began) = (file.to_string_lossy(), Instant::now());
        let args = ["history", "import", &file, "--json"];
        let tool = self.ctl.spawn(&[&args[..], flags].concat())?;
        let (pid, mut peak, mut spent) = (tool.id().context("no pid")?, 0, 0.0);
        let mut ended = Box::pin(tool.wait_with_output());
        let output = loop {
            peak = memory_bytes(pid, "VmHWM:").unwrap_or(peak);
            spent = cpu_s(pid).unwrap_or(spent);
            if let Ok(output) = tokio::time::timeout(SAMPLE_INTERVAL, &mut ended).await {
                break output?;
            }
        };
        let report: Value = ctl::report(&output)?;
        ensure!(output.status.success(), "the import reports {report}");
        Ok(Import {
            imported: report["imported"].as_u64().context("no `imported`")?,
            seconds: began.elapsed().as_secs_f64(),
            peak_bytes: peak as f64,
            cpu_s: spent,
        })
    }

    /// Exports into the new directory `name`.
    async fn export(&self, name: &str, flags: &[&str]) -> Result<Lines> {
        let dir = self.dir.join(name);
        let target = dir.to_string_lossy();
        let args = ["history", "export", &target];
        self.ctl.run(&[&args[..], flags].concat()).await?;
        Lines::read(&dir.join("history.jsonl"))
    }
}
