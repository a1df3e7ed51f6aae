//! A short power-cut run: it must pass on an honest disk, and fail on one that ignores fsyncs.

use std::process::{Command, Output};

fn power_cut(args: &[&str]) -> (Output, serde_json::Value) {
    let output = Command::new(env!("CARGO_BIN_EXE_throng-power"))
        .args(["power-cut", "--json"])
        .args(args)
        .output()
        .expect("it runs");
    let json = serde_json::from_slice(&output.stdout).unwrap_or_else(|error| {
        panic!("{error}: {}", String::from_utf8_lossy(&output.stderr));
    });
    (output, json)
}

#[test]
fn acked_writes_survive_a_power_cut_at_any_write() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let (output, json) = power_cut(&["--points", "3000", "--seed", "7"]);
    assert_eq!(output.status.code(), Some(0), "{json}");
    assert!(json["points"].as_u64() >= Some(3000), "{json}");
    for tried in ["torn", "reordered", "acked_checked"] {
        assert!(json[tried].as_u64() > Some(100), "{json}");
    }
    for activity in ["migration", "sealing", "rewriting"] {
        assert!(json["during"][activity].as_u64() >= Some(200), "{json}");
    }
}

#[test]
fn a_disk_that_ignores_fsyncs_is_detected() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    // Start well after the first votes, where entries have been acknowledged.
    let (output, json) = power_cut(&["--points", "3000", "--seed", "8", "--lying", "--from", "1000"]);
    assert_eq!(output.status.code(), Some(1), "{json}");
    assert!(json["acked_lost"].as_u64() > Some(0), "{json}");
}
