//! A whole cluster is killed under load and restarted, or drained by a signal.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use throng_cluster::process::Running;

use crate::replays::{replay, write_trace};
use crate::support::Cluster;
use crate::{START, pause, throng, up};

const PATIENCE: Duration = Duration::from_secs(300);

/// How often each pair of channel and idempotency key occurs in the exports.
fn stored(cluster: &Path) -> BTreeMap<(u8, u64), u32> {
    let mut stored = BTreeMap::new();
    for channel in 0..6u8 {
        let log = Cluster::at(cluster).export("community", &format!("channel-{channel}"));
        for line in log.lines() {
            let line: Value = serde_json::from_str(line).expect("JSON");
            *stored
                .entry((channel, line["client_id"].as_u64().expect("a number")))
                .or_default() += 1;
        }
    }
    stored
}

#[test]
fn a_killed_cluster_loses_nothing_and_deduplicates_a_second_replay() {
    let dir = tempfile::tempdir().expect("a directory");
    let (trace, data) = (write_trace(dir.path(), 3_000, 3), dir.path().join("data"));
    let record = dir.path().join("record");
    let cluster = format!("--cluster={}", data.display());
    let args = [
        trace.as_str(),
        &cluster,
        "--observers=5",
        "--patience=120s",
        "--rate=600",
    ];

    let mut first = up(&data, 1);
    let record_text = record.display().to_string();
    let mut replaying: Running = throng()
        .start([&["replay", "--json", "--record", &record_text], &args[..]].concat())
        .expect("replay starts");
    wait_for_bytes(&record.join("sends.jsonl"));
    first.kill().expect("killed");
    let second = up(&data, 1);
    let (status, text) = replaying.rest(PATIENCE).expect("the replay ends");
    let report: Value = serde_json::from_str(&text).expect("a report");
    assert_eq!(
        (status.code(), &report["acked"], &report["lost"]),
        (Some(0), &3_000.into(), &0.into()),
        "{report}"
    );

    let before = stored(&data);
    assert_eq!(before.len(), 3_000);
    assert!(
        before.values().all(|times| *times == 1),
        "every acked message once"
    );
    let again = dir.path().join("again");
    let again_text = again.display().to_string();
    let (code, report) = replay(&[&args[..], &["--record", &again_text]].concat());
    assert_eq!((code, &report["acked"]), (Some(0), &3_000.into()), "{report}");
    assert_eq!(
        stored(&data),
        before,
        "a second replay of the trace adds no entry"
    );
    let sends = std::fs::read_to_string(again.join("sends.jsonl")).expect("recorded");
    assert!(
        sends.lines().all(|line| line.contains("\"repeat\":true")),
        "every send is answered as a repeat"
    );
    drop(second);
}

#[test]
fn a_signal_drains_within_ten_seconds() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut system = up(dir.path(), 1);
    let began = std::time::Instant::now();
    system.signal(rustix::process::Signal::TERM).expect("signalled");
    let status = system.wait(START).expect("it ends");
    assert!(status.success(), "{status}");
    throng_tools::assert_timed("the drain", began.elapsed(), Duration::from_secs(10));
    // `up` kills a node that takes too long to drain, and a killed node does not log that it stopped.
    for node in ["edge-1", "core-1", "core-2", "core-3"] {
        let log = std::fs::read_to_string(dir.path().join(format!("logs/{node}.log"))).expect("a log");
        assert!(log.lines().any(|line| line.contains(" stopped")), "{node}: {log}");
    }
}

/// Waits until a file is not empty. The recording flushes its first buffer well into the replay.
fn wait_for_bytes(path: &Path) {
    let deadline = std::time::Instant::now() + PATIENCE;
    while std::fs::metadata(path).map_or(0, |file| file.len()) == 0 {
        assert!(
            std::time::Instant::now() < deadline,
            "{} stays empty",
            path.display()
        );
        pause();
    }
}
