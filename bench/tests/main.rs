//! Small runs of the benchmarks, and the instruction guards, in one executable to save build time.

mod crowd;
mod fanout;
mod guards;
mod unread;

use std::path::Path;
use std::process::Command;

const BENCH: &str = env!("CARGO_BIN_EXE_throng-bench");

/// Whether benchmarks can start clusters here. If not, the running test is left out.
fn can_start_clusters() -> bool {
    if !throng_tools::on_linux("CPU affinity and /proc") {
        return false;
    }
    // `tests/all` builds it beside this program; `cargo test -p throng-bench` does not.
    let has_throng = Path::new(BENCH).with_file_name("throng").is_file();
    if !has_throng {
        throng_tools::left_out("there is no throng beside throng-bench; `cargo build -p throng` makes it");
    }
    has_throng
}

/// Runs a benchmark with `--json`, and returns its exit code and its report. `paths` follow the space-separated `words`.
fn run(words: &str, paths: &[&Path]) -> (Option<i32>, serde_json::Value) {
    let mut command = Command::new(BENCH);
    let output = command.args(words.split(' ')).args(paths).arg("--json").output();
    let output = output.expect("it runs");
    let report = throng_harness::ctl::report(&output).expect("a report");
    (output.status.code(), report)
}
