//! Replays of traces, audited by `throng replay` itself and by an independent checker.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::support::{Cluster, Finished, run};
use crate::{throng, up, up_for_failover};

const PATIENCE: Duration = Duration::from_secs(300);

/// Runs `throng replay` to completion, and returns its exit code and report.
pub fn replay(args: &[&str]) -> (Option<i32>, Value) {
    let mut all = vec!["replay", "--json"];
    all.extend(args);
    let mut running = throng().start(all).expect("replay starts");
    let (status, text) = running.rest(PATIENCE).expect("replay ends");
    let report = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"));
    (status.code(), report)
}

fn holds(report: &Value, sent: u64) {
    let due = sent - report["moderation_rejected"].as_u64().unwrap_or(0);
    assert_eq!(
        (&report["sent"], &report["acked"]),
        (&sent.into(), &due.into()),
        "{report}"
    );
    assert_eq!(report["expected"], report["delivered"], "{report}");
    for count in ["lost", "duplicated", "reordered", "holes"] {
        assert_eq!(report[count], 0, "{report}");
    }
}

/// Generates a trace in a directory, and returns its path.
pub fn write_trace(dir: &Path, messages: u64, seed: u64) -> String {
    let trace = dir.join("trace.jsonl");
    throng_cluster::trace::write(&trace, messages, seed).expect("a trace");
    trace.display().to_string()
}

/// Replays a generated trace in an embedded cluster.
fn embedded(messages: u64, seed: u64, flags: &str) -> (Option<i32>, Value) {
    let dir = tempfile::tempdir().expect("a directory");
    let trace = write_trace(dir.path(), messages, seed);
    let flags: Vec<&str> = flags.split(' ').collect();
    let (code, report) = replay(&[&[&trace, "--embedded"], &flags[..]].concat());
    holds(&report, messages);
    (code, report)
}

/// A replay with `--record`, and the exports of its channels.
struct Recording {
    trace: String,
    record: PathBuf,
    exports: PathBuf,
}

impl Recording {
    /// Replays a generated trace in the cluster of `dir/data`, and returns the report too.
    fn make(dir: &Path, messages: u64, seed: u64, flags: &str) -> (Self, Value) {
        let (cluster, trace) = (Cluster::at(dir.join("data")), write_trace(dir, messages, seed));
        let (record, exports) = (dir.join("record"), dir.join("exports"));
        let to_cluster = format!("--cluster={}", cluster.dir.display());
        let to_record = format!("--record={}", record.display());
        let flags: Vec<&str> = flags.split(' ').collect();
        let (code, report) = replay(&[&[trace.as_str(), &to_cluster, &to_record], &flags[..]].concat());
        holds(&report, messages);
        assert_eq!(code, Some(0), "{report}");
        std::fs::create_dir(&exports).expect("a directory");
        for name in (0..6).map(|channel| format!("channel-{channel}")) {
            let log = cluster.export("community", &name);
            std::fs::write(exports.join(format!("{name}.jsonl")), log).expect("written");
        }
        (
            Self {
                trace,
                record,
                exports,
            },
            report,
        )
    }

    /// Runs the independent checker.
    fn check(&self) -> Finished {
        let mut python = Command::new("python3");
        python.arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/python/check_record.py"
        ));
        Finished::of(python.arg(&self.trace).args([&self.record, &self.exports]))
    }
}

#[test]
fn a_replay_passes_its_audit_and_the_independent_checker() {
    let dir = tempfile::tempdir().expect("a directory");
    let _up = up(&dir.path().join("data"), 2);
    let (recording, report) = Recording::make(dir.path(), 1_000, 1, "--observers=10");
    assert!(
        report["expected"].as_u64() > Some(7_000),
        "most observers were there throughout: {report}"
    );
    assert!(
        report["unread_checked"].as_u64() > Some(0) && report["unread_wrong"] == 0,
        "{report}"
    );
    if !throng_tools::has("python3") {
        return;
    }
    recording.check().ok();

    // The checker must reject a recording that lacks one line.
    let victim = recording.record.join("clients/observer-001.jsonl");
    let text = std::fs::read_to_string(&victim).expect("recorded");
    let mut lines: Vec<&str> = text.lines().collect();
    lines.remove(5);
    std::fs::write(&victim, lines.join("\n") + "\n").expect("written");
    recording.check().exits(1);
}

#[test]
fn kicks_fence_every_channel_and_the_independent_checker_agrees() {
    let dir = tempfile::tempdir().expect("a directory");
    let _up = up_for_failover(&dir.path().join("data"), 2);
    let flags = "--observers=4 --kicks=20 --chaos=leader-kill=1";
    let (recording, report) = Recording::make(dir.path(), 3_000, 3, flags);
    assert_eq!(
        (&report["kicks"], &report["fence_violations"]),
        (&20.into(), &0.into()),
        "{report}"
    );
    assert!(report["kicks_inflight"].as_u64() > Some(5), "{report}");
    if !throng_tools::has("python3") {
        return;
    }
    assert_eq!(recording.check().exits(0).json()["kicks"], 20);

    // The checker must reject an export whose fences are one entry earlier.
    move_fences(&recording.exports);
    let verdict = recording.check().exits(1).json();
    assert!(verdict["problems"].to_string().contains("fence"), "{verdict}");
}

/// Moves each fence of an exported log one entry earlier, so that this entry appears to have been delivered after the kick. It moves
/// all fences, because a single kicked user may have been disconnected and never have received that entry.
fn move_fences(exports: &Path) {
    let path = exports.join("channel-0.jsonl");
    let text = std::fs::read_to_string(&path).expect("exported");
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let is_fence = |line: &str| line.contains("\"kind\":\"fence\"");
    let mut moved = 0;
    for place in 1..lines.len() {
        if is_fence(&lines[place]) && !is_fence(&lines[place - 1]) {
            let mut fence: Value = serde_json::from_str(&lines[place]).expect("json");
            fence["seq"] = (fence["seq"].as_u64().expect("a seq") - 1).into();
            lines[place] = fence.to_string();
            lines.swap(place - 1, place);
            moved += 1;
        }
    }
    assert!(moved > 0, "there is no fence after an entry");
    std::fs::write(&path, lines.join("\n") + "\n").expect("written");
}

#[test]
fn kills_of_leaders_edges_shards_and_connections_lose_nothing() {
    let faults = [
        "leader-kill=1",
        "edge-kill=1",
        "core-restart=1",
        "client-drop=10",
        "client-rebind=3",
        "client-freeze=2",
    ];
    let chaos = faults.map(|fault| format!("--chaos={fault}")).join(" ");
    let flags = format!("--edges=2 --observers=10 --offline=0.5 --push {chaos}");
    let (code, report) = embedded(4_000, 2, &flags);
    for fault in faults {
        let (kind, asked) = fault.split_once('=').expect("a kind and a count");
        let chaos = &report["chaos"][kind];
        assert_eq!(chaos["done"].to_string(), asked, "{report}");
        assert!(
            !kind.ends_with("kill") || chaos["inflight_hit"].as_u64() > Some(0),
            "{report}"
        );
    }
    assert!(report["push_expected"].as_u64() > Some(4_000), "{report}");
    for count in ["push_missed", "push_forbidden", "push_over_window"] {
        assert_eq!(report[count], 0, "{report}");
    }
    assert_eq!(code, Some(0), "{report}");
}

#[test]
fn a_moved_and_an_added_shard_lose_nothing_and_end_on_three_of_four_nodes() {
    let flags = "--core-nodes=4 --replicas=3 --observers=3 --chaos=shard-move=1 --chaos=shard-add=1";
    let flags = format!("--embedded --limit=800 --threads --changes=0.5 {flags}");
    let trace = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/sample-trace.jsonl");
    let (code, report) = replay(&Vec::from_iter([trace].into_iter().chain(flags.split(' '))));
    holds(&report, 800);
    assert_eq!(code, Some(0), "{report}");
    for count in ["user_threads_checked", "live_threads_checked", "removed_roots"] {
        assert!(report[count].as_u64() > Some(0), "{count}: {report}");
    }
    // Three observers and two senders are compared three times.
    assert_eq!(report["thread_totals_checked"], (3 + 2) * 3, "{report}");
    assert_eq!(report["threads_wrong"], 0, "{report}");
    let copies = report["placement"]["copies"].as_object().expect("a placement");
    assert!(
        copies.contains_key("106") && copies.values().all(|count| *count == 3),
        "{report}"
    );
}

#[test]
fn changed_messages_converge_everywhere_under_faults() {
    let flags = "--observers=10 --changes=0.5 --sealing --chaos=leader-kill=1 --chaos=client-drop=5";
    let (code, report) = embedded(1_500, 2, flags);
    assert_eq!(code, Some(0), "{report}");
    for kind in [
        "modified",
        "recalled",
        "deleted",
        "expanded",
        "since_checked",
        "sealed_changes",
    ] {
        assert!(report[kind].as_u64() > Some(0), "{kind}: {report}");
    }
    assert!(report["messages_checked"].as_u64() > Some(10_000), "{report}");
    let wrong = report.as_object().expect("an object").iter();
    let wrong: Vec<_> = wrong.filter(|(name, _)| name.ends_with("_wrong")).collect();
    assert_eq!(wrong.len(), 13, "{report}");
    assert!(wrong.iter().all(|(_, count)| **count == 0), "{report}");
}

#[test]
fn the_event_stream_and_a_webhook_equal_the_export_across_an_outage_of_the_receiver() {
    let (code, report) = embedded(400, 1, "--events --observers=2 --changes=0.3 --kicks=3");
    assert_eq!(code, Some(0), "{report}");
    assert!(report["events_expected"].as_u64() > Some(500), "{report}");
    assert_eq!(report["events_streamed"], report["events_delivered"], "{report}");
    for count in ["events_missed", "events_reordered"] {
        assert_eq!(report[count], 0, "{report}");
    }
    assert!(report["webhook_refused"].as_u64() > Some(0), "{report}");
}

#[test]
fn no_text_that_a_hook_rejects_or_replaces_is_stored_across_a_leader_kill() {
    let flags = "--moderation --observers=2 --changes=0.2 --chaos=leader-kill=1";
    let (code, report) = embedded(500, 1, flags);
    assert_eq!(code, Some(0), "{report}");
    for count in ["moderation_rejected", "moderation_rewritten"] {
        assert!(report[count].as_u64() > Some(20), "{report}");
    }
    assert!(report["moderation_checked"].as_u64() > Some(900), "{report}");
    assert_eq!(report["moderation_wrong"], 0, "{report}");
}

#[test]
fn topics_as_capped_groups_reach_inboxes_and_lists_through_changes_and_kicks() {
    let (code, report) = embedded(300, 1, "--group-kind=capped --changes=0.2 --kicks=3");
    assert_eq!(report["capped_groups"], 6, "{report}");
    assert_eq!(report["unread_checked"], 60, "{report}");
    // The replay's check that a kick overlapped a send depends on timing, and so can fail. All other checks must pass.
    let failures = u8::from(report["kicks_inflight"] == 0);
    assert_eq!(
        report["broken"].as_array().map(Vec::len),
        Some(failures.into()),
        "{report}"
    );
    assert_eq!(code, Some(failures.into()), "{report}");
}

#[test]
fn conflicting_flags_are_usage_errors() {
    let dir = tempfile::tempdir().expect("a directory");
    let trace = write_trace(dir.path(), 300, 1);
    for flags in [
        "--events --embedded --unread-cases",
        "--events --cluster data",
        "--sealing --changes=0.2 --cluster data",
        "--sealing --embedded",
        "--moderation --cluster data",
        "--moderation --embedded --record data",
        "--threads --embedded --unread-cases",
        "--embedded --group-kind=capped --threads",
        "--embedded --group-kind=capped --unread-cases",
        "--embedded --group-kind=capped --skipping=0.5",
        "--embedded --group-kind=capped --observers=499",
    ] {
        run(["replay", &trace].into_iter().chain(flags.split(' '))).exits(2);
    }
}
