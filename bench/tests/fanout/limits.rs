//! A small run of `throng-bench limits`. It checks only the results that do not depend on the machine's speed.

use std::path::Path;
use std::process::Command;

use super::BENCH;

#[test]
fn under_rate_limits_the_log_matches_the_responses_and_the_sdk_loses_nothing() {
    if !throng_tools::on_linux("CPU affinity and /proc") {
        return;
    }
    if !Path::new(BENCH).with_file_name("throng").is_file() {
        throng_tools::left_out("there is no throng beside throng-bench; `cargo build -p throng` makes it");
        return;
    }
    let args = "limits --edges 2 --only accuracy,pacing --seconds 1 --rate 20 --burst 5 --clients 5 --messages 4 --json";
    let run = Command::new(BENCH).args(args.split(' ')).output().unwrap();
    // The exit code depends on timing. A run that fails prints no report.
    let report: serde_json::Value = serde_json::from_slice(&run.stdout)
        .unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&run.stderr)));
    let cases = report["accuracy"]["cases"].as_array().unwrap();
    assert_eq!(cases.len(), 4, "{report}");
    for case in cases {
        assert_eq!(case["log_mismatches"], 0, "{report}");
    }
    assert_eq!(cases[3]["case"], "count-only");
    assert!(cases[3]["refused"].get("rate_limited").is_none(), "{report}");
    let pacing = &report["pacing"];
    assert_eq!(
        [&pacing["stored"], &pacing["clients_in_order"]],
        [20, 5],
        "{report}"
    );
}
