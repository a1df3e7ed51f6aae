//! Counts the instructions of the hot kernels with callgrind, and compares them with `guards.json`.
//!
//! Unlike time, instruction counts are stable on a shared machine. A rise of more than 2 % fails; an intended one needs a new figure in the
//! file, where the diff shows it. The figures are valid only for one compiler, on x86-64 and with the profile `ci`.

#![expect(clippy::unwrap_used, reason = "tests fail by panicking")]

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use crate::BENCH;

#[derive(serde::Deserialize)]
struct Stored {
    /// The output of `rustc -V` for the compiler of the figures.
    rustc: String,
    /// Instructions per round, by kernel.
    kernels: BTreeMap<String, f64>,
}

fn stored() -> Stored {
    serde_json::from_str(include_str!("../guards.json")).unwrap()
}

/// Rounds of a short and a long run. Their difference cancels the cost of startup.
const ROUNDS: [u64; 2] = [100, 600];

/// The highest allowed relative increase.
const RISE_MAX: f64 = 0.02;

/// The `opt-level` of the profile `ci`, which identifies that profile. Debug assertions do not, because `dev` enables them too.
const OPT_LEVEL: &str = "1";

/// Whether this build has the compiler, architecture and profile of the stored figures.
fn is_comparable(stored: &Stored) -> bool {
    let rustc = Command::new("rustc").arg("-V").output();
    let rustc = rustc.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    cfg!(target_arch = "x86_64")
        && throng_tools::OPT_LEVEL == OPT_LEVEL
        && rustc.is_ok_and(|rustc| rustc == stored.rustc)
}

/// Instructions of a whole run. `kernel` may include options.
fn instructions(kernel: &str, rounds: u64, out: &Path) -> u64 {
    let run = Command::new("valgrind")
        .args(["--tool=callgrind", "--quiet"])
        .arg(format!("--callgrind-out-file={}", out.display()))
        .args([BENCH, "kernel"])
        .args(kernel.split(' '))
        .arg(rounds.to_string())
        .output()
        .unwrap();
    assert!(
        run.status.success(),
        "{kernel}: {}",
        String::from_utf8_lossy(&run.stderr)
    );
    let report = std::fs::read_to_string(out).unwrap();
    let total = report.lines().find_map(|line| {
        line.strip_prefix("totals:")
            .or_else(|| line.strip_prefix("summary:"))
    });
    total.unwrap().trim().parse().unwrap()
}

/// Instructions per round.
fn per_round(kernel: &str) -> f64 {
    let dir = tempfile::tempdir().unwrap();
    let [short, long] = ROUNDS.map(|rounds| instructions(kernel, rounds, &dir.path().join("counts")));
    (long - short) as f64 / (ROUNDS[1] - ROUNDS[0]) as f64
}

#[test]
fn the_slow_log_costs_at_most_2_percent_of_a_fast_messages_instructions() {
    if !throng_tools::has("valgrind") {
        return;
    }
    let [off, fast, slow] =
        ["off", "fast", "slow"].map(|mode| per_round(&format!("fanout --slow-log={mode}")));
    // A lower bound: three replicas apply it in batches of eight, and one subscriber gets it. QUIC, Raft and the WAL are left out.
    let message = per_round("decode") + 3.0 * per_round("batch") / 8.0 + off;
    let (fast, slow) = (fast - off, slow - off);
    eprintln!(
        "of at least {message:.0} instructions, the log takes {fast:.0}, and {slow:.0} for a slow message"
    );
    assert!(fast <= 0.02 * message);
}

#[test]
fn the_hot_kernels_stay_within_their_recorded_instruction_counts() {
    if !throng_tools::has("valgrind") {
        return;
    }
    let stored = stored();
    if !is_comparable(&stored) {
        throng_tools::tell(&format!(
            "the stored figures are of {} on x86-64, with `--profile ci`",
            stored.rustc
        ));
        return;
    }
    let (mut found, mut risen) = (BTreeMap::new(), Vec::new());
    for (kernel, before) in &stored.kernels {
        let now = per_round(kernel);
        if now > before * (1.0 + RISE_MAX) {
            risen.push(format!("{kernel}: {before:.0} -> {now:.0}"));
        }
        if now < before * (1.0 - RISE_MAX) {
            eprintln!("{kernel} takes fewer instructions now, update guards.json: {before:.0} -> {now:.0}");
        }
        found.insert(kernel, now.round());
    }
    let found = serde_json::to_string(&found).unwrap();
    assert!(risen.is_empty(), "{risen:?}; bench/guards.json would be {found}");
    eprintln!("{found}");
}

#[test]
fn every_kernel_has_a_recorded_count_and_an_unknown_one_is_rejected() {
    let run = Command::new(BENCH)
        .args(["kernel", "spin", "1"])
        .output()
        .unwrap();
    assert_eq!(run.status.code(), Some(2));
    let stderr = String::from_utf8_lossy(&run.stderr).into_owned();
    let (_, known) = stderr.split_once("[possible values: ").unwrap();
    let (known, _) = known.split_once(']').unwrap();
    let mut known: Vec<&str> = known.split(", ").collect();
    known.sort_unstable();
    assert_eq!(known, stored().kernels.keys().collect::<Vec<_>>());
}
