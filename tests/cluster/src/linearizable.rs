//! Linearizability testing of real processes. Users send, read, join, leave and kick through the SDK at two edges while leaders
//! are killed, and `throng-lin` searches the recorded history for a linearization.
//!
//! A round also fails if its faults hit no operation in flight, or if the search is inconclusive.

mod checker;
mod clients;
mod recorder;
mod recording;
mod round;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::Serialize;

use self::checker::RoundVerdict;
use self::recording::Recording;
use crate::process::Binary;
use crate::progress;
use crate::system::blocking;

/// The file name of a round's history, in the round's directory.
const HISTORY: &str = "history.jsonl";

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    pub rounds: usize,
    /// The seed of all random choices.
    pub seed: u64,
    /// The parent directory of the clusters.
    pub dir: PathBuf,
}

/// The result of a linearizability test. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub seed: u64,
    /// Rounds that were run.
    pub rounds: usize,
    /// Rounds that passed.
    pub linearizable: usize,
    /// Rounds that are not linearizable.
    pub violated: usize,
    /// Rounds whose search was inconclusive.
    pub unknown: usize,
    /// Rounds that prove nothing: they were aborted, or lacked the required faults or operations.
    pub faultless: usize,
    /// Operations by kind and outcome.
    pub operations: BTreeMap<&'static str, BTreeMap<&'static str, u64>>,
    /// Leaders that were killed and replaced.
    pub kills: u64,
    /// Kills while a channel that the node led had operations in flight.
    pub kills_in_flight: u64,
    /// Operations in flight at those kills.
    pub operations_in_flight: u64,
    /// Successful kicks.
    pub kicks: u64,
    /// Kicks whose target had a send or a read in flight.
    pub kicks_in_flight: u64,
    /// Other faults, by kind.
    pub faults: BTreeMap<String, u64>,
    /// The duration of the run.
    pub wall_s: f64,
    pub failures: Vec<String>,
}

impl Report {
    /// Whether all rounds ran and passed.
    pub fn holds(&self, requested: usize) -> bool {
        self.rounds == requested
            && self.linearizable == requested
            && requested > 0
            && self.failures.is_empty()
    }

    /// Checks a round and counts it. Returns whether it passed.
    fn add(&mut self, recording: &Recording) -> bool {
        self.rounds += 1;
        for call in &recording.calls {
            let outcomes = self.operations.entry(call.ask.name()).or_default();
            *outcomes.entry(call.answer.name()).or_default() += 1;
        }
        let faults = checker::faults(recording);
        self.kills += faults.kills;
        self.kills_in_flight += faults.kills_in_flight;
        self.operations_in_flight += faults.operations_in_flight;
        self.kicks += faults.kicks;
        self.kicks_in_flight += faults.kicks_in_flight;
        for fault in &recording.faults {
            *self.faults.entry(fault.kind.clone()).or_default() += 1;
        }
        let (count, why) = match checker::check_round(recording) {
            RoundVerdict::Linearizable => (&mut self.linearizable, None),
            RoundVerdict::Violated(why) => (&mut self.violated, Some(("violated", why))),
            RoundVerdict::Unknown(why) => (&mut self.unknown, Some(("unknown", why))),
            RoundVerdict::Faultless(why) => (&mut self.faultless, Some(("faultless", why))),
        };
        *count += 1;
        let seed = recording.head.seed;
        let Some((verdict, why)) = why else {
            let count = recording.calls.len();
            progress(format_args!(
                "round of seed {seed}: linearizable, {count} operations, {faults:?}"
            ));
            return true;
        };
        let text = format!(
            "round of seed {seed}: {verdict}: {why}; again with `throng-cluster linearizable --rounds 1 --seed {seed}`"
        );
        progress(format_args!("{text}"));
        self.failures.push(text);
        false
    }
}

/// The seed of a round. The first round uses the run's seed, so any round can be repeated alone with `--seed`.
fn of_round(seed: u64, round: usize) -> u64 {
    match round as u64 {
        0 => seed,
        round => StdRng::seed_from_u64(seed ^ round << 32).random(),
    }
}

/// Runs all rounds. An error means that the run could not be carried out; violations are in the report.
pub async fn run(orders: &Orders) -> Result<Report> {
    let began = Instant::now();
    let mut report = Report {
        seed: orders.seed,
        ..Report::default()
    };
    for number in 0..orders.rounds {
        let dir = orders.dir.join(format!("round-{number}"));
        let seed = of_round(orders.seed, number);
        let recording = round::round(&orders.binary, &dir, seed).await?;
        let history = dir.join(HISTORY);
        recording.write(&history)?;
        if blocking(|| report.add(&recording)) {
            std::fs::remove_dir_all(&dir).context("removing a round's directory")?;
        } else {
            progress(format_args!(
                "check its history again with `throng-cluster linearizable --judge {}`",
                history.display()
            ));
        }
    }
    report.wall_s = began.elapsed().as_secs_f64();
    Ok(report)
}

/// Checks the history file of an earlier round.
pub fn judge(file: &Path) -> Result<Report> {
    let began = Instant::now();
    let recording = Recording::read(file)?;
    let mut report = Report {
        seed: recording.head.seed,
        ..Report::default()
    };
    report.add(&recording);
    report.wall_s = began.elapsed().as_secs_f64();
    Ok(report)
}
