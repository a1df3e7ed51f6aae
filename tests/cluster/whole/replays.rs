//! A trace through a cluster, audited by `replay` itself and by a checker that shares no code.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::{throng, up, up_for_failover};

const PATIENCE: Duration = Duration::from_secs(300);

/// Runs `throng replay` to its end and gives its exit code and report.
pub fn replay(args: &[&str]) -> (Option<i32>, Value) {
    let mut all = vec!["replay", "--json"];
    all.extend(args);
    let mut running = throng().start(all).expect("replay starts");
    let (status, text) = running.rest(PATIENCE).expect("replay ends");
    let report = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"));
    (status.code(), report)
}

fn holds(report: &Value, sent: u64) {
    assert_eq!(
        (&report["sent"], &report["acked"]),
        (&sent.into(), &sent.into()),
        "{report}"
    );
    assert_eq!(report["expected"], report["delivered"], "{report}");
    for count in ["lost", "duplicated", "reordered", "holes"] {
        assert_eq!(report[count], 0, "{report}");
    }
}

fn export(cluster: &Path, channels: u8, into: &Path) {
    for channel in 0..channels {
        let name = format!("channel-{channel}");
        let cluster = cluster.display().to_string();
        let args = [
            "export",
            "--cluster",
            &cluster,
            "--group",
            "community",
            "--channel",
            &name,
        ];
        let output = throng().run(args).expect("export runs");
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        std::fs::write(into.join(format!("{name}.jsonl")), output.stdout).expect("written");
    }
}

#[test]
fn a_replay_holds_and_a_checker_outside_agrees() {
    let dir = tempfile::tempdir().expect("a folder");
    let trace = dir.path().join("trace.jsonl");
    throng_cluster::trace::write(&trace, 1_000, 1).expect("a trace");
    let (data, record, exports) = (
        dir.path().join("data"),
        dir.path().join("record"),
        dir.path().join("exports"),
    );
    std::fs::create_dir(&exports).expect("a folder");
    let _up = up(&data, 2);
    let text = |path: &Path| path.display().to_string();
    let args = [
        &text(&trace),
        "--cluster",
        &text(&data),
        "--observers",
        "10",
        "--record",
        &text(&record),
    ];
    let (code, report) = replay(&args);
    holds(&report, 1_000);
    assert!(
        report["expected"].as_u64() > Some(7_000),
        "most observers were there throughout: {report}"
    );
    assert!(
        report["unread_checked"].as_u64() > Some(0) && report["unread_wrong"] == 0,
        "{report}"
    );
    assert_eq!(code, Some(0));

    export(&data, 6, &exports);
    let checker = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/python/check_record.py");
    let python = Command::new("python3")
        .arg(checker)
        .args([&trace, &record, &exports])
        .output();
    let Some(judged) = crate::python::present("python3", python) else {
        return;
    };
    assert!(
        judged.status.success(),
        "{}",
        String::from_utf8_lossy(&judged.stdout)
    );

    // A record that lost one line does not pass the checker: it can fail.
    let victim = record.join("clients/observer-001.jsonl");
    let lines = std::fs::read_to_string(&victim).expect("recorded");
    let cut: Vec<&str> = lines
        .lines()
        .enumerate()
        .filter(|(n, _)| *n != 5)
        .map(|(_, line)| line)
        .collect();
    std::fs::write(&victim, cut.join("\n") + "\n").expect("written");
    let judged = Command::new("python3")
        .arg(checker)
        .args([&trace, &record, &exports])
        .output()
        .expect("runs");
    assert_eq!(judged.status.code(), Some(1));
}

#[test]
fn kicked_members_are_fenced_in_every_channel_and_a_checker_outside_agrees() {
    let dir = tempfile::tempdir().expect("a folder");
    let trace = dir.path().join("trace.jsonl");
    throng_cluster::trace::write(&trace, 3_000, 3).expect("a trace");
    let (data, record, exports) = (
        dir.path().join("data"),
        dir.path().join("record"),
        dir.path().join("exports"),
    );
    std::fs::create_dir(&exports).expect("a folder");
    let _up = up_for_failover(&data, 2);
    let text = |path: &Path| path.display().to_string();
    let args = [
        &text(&trace),
        "--cluster",
        &text(&data),
        "--observers",
        "4",
        "--kicks",
        "20",
        "--chaos",
        "leader-kill=1",
        "--record",
        &text(&record),
    ];
    let (code, report) = replay(&args);
    holds(&report, 3_000);
    assert_eq!(
        (&report["kicks"], &report["fence_violations"]),
        (&20.into(), &0.into()),
        "{report}"
    );
    assert!(report["kicks_inflight"].as_u64() > Some(5), "{report}");
    assert_eq!(code, Some(0));

    export(&data, 6, &exports);
    let check = || {
        Command::new("python3")
            .arg(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/tests/python/check_record.py"
            ))
            .args([&trace, &record, &exports])
            .output()
    };
    let Some(judged) = crate::python::present("python3", check()) else {
        return;
    };
    let verdict: Value = serde_json::from_slice(&judged.stdout).expect("a verdict");
    assert!(judged.status.success(), "{verdict}");
    assert_eq!(verdict["kicks"], 20);

    // A record in which kicks came one entry sooner does not pass: the checker can fail.
    move_fences(&exports);
    let judged = check().expect("runs");
    assert_eq!(judged.status.code(), Some(1));
    let verdict: Value = serde_json::from_slice(&judged.stdout).expect("a verdict");
    assert!(verdict["problems"].to_string().contains("fence"), "{verdict}");
}

/// Puts each fence of an exported log one entry sooner, as if that entry had been delivered to the kicked user after it. One of
/// them may have had no connection at that moment, and nothing was delivered; not all of them.
fn move_fences(exports: &Path) {
    let path = exports.join("channel-0.jsonl");
    let text = std::fs::read_to_string(&path).expect("exported");
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let is_fence = |line: &str| line.contains("\"kind\":\"fence\"");
    let mut moved = 0;
    for place in 1..lines.len() {
        if is_fence(&lines[place]) && !is_fence(&lines[place - 1]) {
            let mut fence: Value = serde_json::from_str(&lines[place]).expect("json");
            fence["seq"] = (fence["seq"].as_u64().expect("a place") - 1).into();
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
    let dir = tempfile::tempdir().expect("a folder");
    let trace = dir.path().join("trace.jsonl");
    throng_cluster::trace::write(&trace, 4_000, 2).expect("a trace");
    let trace = trace.display().to_string();
    let faults = [
        "leader-kill=1",
        "edge-kill=1",
        "core-restart=1",
        "client-drop=10",
        "client-rebind=3",
        "client-freeze=2",
    ];
    let mut args = vec![trace.as_str(), "--embedded", "--edges", "2", "--observers", "10"];
    args.extend(["--offline", "0.5", "--push"]);
    for fault in faults {
        args.extend(["--chaos", fault]);
    }
    let (code, report) = replay(&args);
    holds(&report, 4_000);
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
    let dir = tempfile::tempdir().expect("a directory");
    let trace = dir.path().join("trace.jsonl");
    throng_cluster::trace::write(&trace, 800, 4).expect("a trace");
    let trace = trace.display().to_string();
    let (code, report) = replay(&[
        &trace,
        "--embedded",
        "--core-nodes=4",
        "--replicas=3",
        "--observers=3",
        "--chaos=shard-move=1",
        "--chaos=shard-add=1",
    ]);
    holds(&report, 800);
    assert_eq!(code, Some(0), "{report}");
    let copies = report["placement"]["copies"].as_object().expect("a placement");
    assert!(
        copies.contains_key("106") && copies.values().all(|count| *count == 3),
        "{report}"
    );
}

#[test]
fn what_changes_have_made_of_messages_is_the_same_everywhere_under_faults() {
    let dir = tempfile::tempdir().expect("a folder");
    let trace = dir.path().join("trace.jsonl");
    throng_cluster::trace::write(&trace, 1_500, 2).expect("a trace");
    let trace = trace.display().to_string();
    let (code, report) = replay(&[
        &trace,
        "--embedded",
        "--observers",
        "10",
        "--changes",
        "0.5",
        "--chaos",
        "leader-kill=1",
        "--chaos",
        "client-drop=5",
    ]);
    holds(&report, 1_500);
    assert_eq!(code, Some(0), "{report}");
    for kind in ["modified", "recalled", "deleted", "expanded", "since_checked"] {
        assert!(report[kind].as_u64() > Some(0), "{kind}: {report}");
    }
    assert!(report["messages_checked"].as_u64() > Some(10_000), "{report}");
    let wrong = report.as_object().expect("an object").iter();
    let wrong: Vec<_> = wrong.filter(|(name, _)| name.ends_with("_wrong")).collect();
    assert_eq!(wrong.len(), 12, "{report}");
    assert!(wrong.iter().all(|(_, count)| **count == 0), "{report}");
}

#[test]
fn the_event_stream_and_a_webhook_equal_the_export_across_an_outage_of_the_receiver() {
    let dir = tempfile::tempdir().expect("a directory");
    let trace = dir.path().join("trace.jsonl");
    throng_cluster::trace::write(&trace, 400, 1).expect("a trace");
    let trace = trace.display().to_string();
    for refused in [["--embedded", "--unread-cases"], ["--cluster", "data"]] {
        let output = throng().run([&["replay", &trace, "--events"], &refused[..]].concat());
        assert_eq!(output.expect("replay runs").status.code(), Some(2), "{refused:?}");
    }
    let flags = [
        "--embedded",
        "--events",
        "--observers=2",
        "--changes=0.3",
        "--kicks=3",
    ];
    let (code, report) = replay(&[&[trace.as_str()], &flags[..]].concat());
    holds(&report, 400);
    assert_eq!(code, Some(0), "{report}");
    assert!(report["events_expected"].as_u64() > Some(500), "{report}");
    assert_eq!(report["events_streamed"], report["events_delivered"], "{report}");
    for count in ["events_missed", "events_reordered"] {
        assert_eq!(report[count], 0, "{report}");
    }
    assert!(report["webhook_refused"].as_u64() > Some(0), "{report}");
}

#[test]
fn topics_as_capped_groups_reach_inboxes_and_lists_through_changes_and_kicks() {
    let dir = tempfile::tempdir().expect("a directory");
    let trace = dir.path().join("trace.jsonl");
    throng_cluster::trace::write(&trace, 300, 1).expect("a trace");
    let trace = trace.display().to_string();
    let capped = [&trace, "--embedded", "--group-kind", "capped"];
    for refused in ["--unread-cases", "--skipping=0.5", "--observers=499"] {
        let output = throng().run([&["replay", refused], &capped[..]].concat());
        assert_eq!(output.expect("replay runs").status.code(), Some(2), "{refused}");
    }
    let (code, report) = replay(&[&capped[..], &["--changes", "0.2", "--kicks", "3"]].concat());
    holds(&report, 300);
    assert_eq!(report["capped_groups"], 6, "{report}");
    assert_eq!(report["unread_checked"], 60, "{report}");
    // The scheduler decides whether a kick meets a send in flight. No other check may fail.
    let failures = u8::from(report["kicks_inflight"] == 0);
    assert_eq!(
        report["broken"].as_array().map(Vec::len),
        Some(failures.into()),
        "{report}"
    );
    assert_eq!(code, Some(failures.into()), "{report}");
}
