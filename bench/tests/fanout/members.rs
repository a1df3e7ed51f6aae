//! A run of `throng-bench members` at a size where only counts are judged, so the machine's speed does not matter.

use std::path::Path;
use std::process::Command;

use super::BENCH;

#[test]
fn an_imported_group_of_100_000_is_exact_and_as_cheap_to_serve_as_a_small_one() {
    if !throng_tools::on_linux("CPU affinity and /proc") {
        return;
    }
    if !Path::new(BENCH).with_file_name("throng").is_file() {
        throng_tools::left_out("there is no throng beside throng-bench; `cargo build -p throng` makes it");
        return;
    }
    let args = "members --members 100000 --no-baseline --json";
    let run = Command::new(BENCH).args(args.split(' ')).output().unwrap();
    let report: serde_json::Value = serde_json::from_slice(&run.stdout)
        .unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&run.stderr)));
    assert!(run.status.success(), "{report}");
    assert_eq!(report["exact"], true, "{report}");
    assert_eq!(report["delivery"]["devices_once"], 1_000, "{report}");
    // Counters that stand still would meet their thresholds.
    let stage = &report["stages"][0];
    for figure in ["entries_per_member", "disk_bytes_per_member", "anonymous_bytes"] {
        assert!(stage[figure].as_f64().unwrap() > 0.0, "{report}");
    }
    let records = report["records"].as_array().unwrap();
    assert_eq!(records.len(), 4, "{report}");
    for operation in records {
        let least = if operation["operation"] == "page" { 100 } else { 1 };
        assert!(operation["large"].as_u64().unwrap() >= least, "{report}");
    }
}
