//! A small end-to-end run of `throng-bench fanout`: every installed system must make all deliveries and report its cost. The thresholds are
//! not checked, because the machine may be busy.

mod commit;
mod inbox;
mod limits;
mod members;

use std::process::Command;

use crate::{BENCH, can_start_clusters, run};

#[test]
fn every_system_makes_all_deliveries_and_reports_its_cost() {
    if !can_start_clusters() {
        return;
    }
    let out = tempfile::tempdir().unwrap();
    let args = "fanout --subscribers 20 --rate 20 --seconds 1 --rounds 2 \
                --versus quinn,mosquitto-qos0,mosquitto-qos1,nats --foreign-max 1 --out";
    let (code, report) = run(args, &[out.path()]);
    let rows = report["rows"].as_array().unwrap();
    let skipped = report["skipped"].as_array().unwrap();
    // Exit code 1 is a missed latency threshold, which a busy machine can cause.
    let otherwise = if skipped.is_empty() { 0 } else { 3 };
    assert!(code == Some(1) || code == Some(otherwise), "{report}");
    assert_eq!(rows.len() + skipped.len(), 5, "{report}");
    for row in rows {
        assert_eq!(
            (&row["expected"], &row["delivered"]),
            (&800.into(), &800.into()),
            "{row}"
        );
        assert!(row["packets_per_delivery"].as_f64().unwrap() > 0.5, "{row}");
    }
    let cost = |system| {
        let row = rows.iter().find(|row| row["system"] == system).unwrap();
        row["cpu_us_per_delivery"].as_f64().unwrap()
    };
    // The kernel counts CPU time in steps of 10 ms, and bare quinn may need less than one.
    assert!(cost("throng") > 0.0 && cost("quinn") >= 0.0, "{report}");
    for absent in skipped {
        throng_tools::tell(&format!(
            "{} is not compared with: {}",
            absent["system"], absent["reason"]
        ));
        assert!(report["ratios"].get(absent["system"].as_str().unwrap()).is_none());
    }
    let raw = std::fs::read(out.path().join("fanout-1-20-20-256.json")).unwrap();
    let raw: serde_json::Value = serde_json::from_slice(&raw).unwrap();
    assert_eq!(raw["samples"].as_array().unwrap().len(), 2 * rows.len());
    let page = std::fs::read_to_string(out.path().join("fanout-1-20-20-256.html")).unwrap();
    assert!(page.contains("<svg") && page.contains("quinn"));
}

#[test]
fn an_unknown_peer_is_a_usage_error() {
    let run = Command::new(BENCH)
        .args(["fanout", "--versus", "carrier-pigeon"])
        .output()
        .unwrap();
    assert_eq!(run.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&run.stderr).contains("carrier-pigeon"));
}
