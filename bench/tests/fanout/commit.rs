//! A small run of `throng-bench commit --versus`. The run itself checks the servers' priority, and that every acked message is stored.

use crate::{can_start_clusters, run};

#[test]
fn jetstream_is_measured_in_both_layouts_or_its_absence_fails_the_run() {
    if !can_start_clusters() {
        return;
    }
    let (code, report) = run(
        "commit --versus jetstream --clients 70 --seconds 1 --rounds 1",
        &[],
    );
    let rows = report["rows"].as_array().unwrap();
    let systems: Vec<&str> = rows.iter().map(|row| row["system"].as_str().unwrap()).collect();
    let [all, store, entries] =
        ["written_bytes", "store_bytes", "entries"].map(|name| rows[0][name].as_f64().unwrap());
    assert!(
        all >= 3.0 * store && store > 256.0 && entries > 0.0 && entries < 1.0,
        "{report}"
    );
    if let Some(reason) = report["skipped"][0]["reason"].as_str() {
        throng_tools::tell(&format!("JetStream is not compared with: {reason}"));
        assert_eq!((code, systems), (Some(3), vec!["throng"]), "{report}");
    } else {
        // Exit code 1 is a missed threshold, which a busy machine can cause.
        assert!(matches!(code, Some(0 | 1)), "{report}");
        assert_eq!(systems, ["throng", "jetstream-1", "jetstream-3", "jetstream"]);
    }
}
