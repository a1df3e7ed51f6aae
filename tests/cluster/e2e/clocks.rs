//! A cluster that starts with a wall clock that is wrong by days, as after a boot with a dead RTC battery.

use std::io::{Seek, Write};
use std::path::Path;
use std::process::{Command, Output};

use rustix::process::Signal;
use serde_json::{Value, json};
use throng_cluster::clock::Clock;
use throng_cluster::process::{Running, serve};

use crate::back_end::BackEnd;
use crate::{START, throng};

const THREE_DAYS_S: i64 = 3 * 24 * 3_600;

/// Starts `throng up` with a clock offset, and waits until it serves.
fn up_at(clock: &Clock, ahead_s: i64, dir: &Path) -> Running {
    let mut command = throng().up_command(dir, &[]);
    clock.set(&mut command, ahead_s);
    serve(&mut command).expect("up serves")
}

/// Sends lines with `throng chat`, under the same clock offset.
fn chat_at(clock: &Clock, ahead_s: i64, cluster: &Path, lines: &str) -> Output {
    let mut file = tempfile::tempfile().expect("a file");
    file.write_all(lines.as_bytes()).expect("written");
    file.rewind().expect("rewound");
    let mut command = Command::new(throng().path());
    command.args(["chat", "--user", "ann", "--group", "time", "--channel", "hall"]);
    command.arg("--cluster").arg(cluster);
    clock.set(&mut command, ahead_s);
    command.stdin(file).output().expect("it runs")
}

#[test]
fn sends_and_deduplication_work_across_restarts_with_a_wrong_clock() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let clock = Clock::build(dir.path()).expect("a clock");
    let data = dir.path().join("data");
    let mut keys = Vec::new();
    for (run, ahead_s) in [0, THREE_DAYS_S, -THREE_DAYS_S, 0].into_iter().enumerate() {
        let mut system = up_at(&clock, ahead_s, &data);
        let Some(api) = BackEnd::of(&data) else {
            return;
        };
        if run == 0 {
            api.call("PUT", "time", &json!({"creator": "ann"}));
            api.call("PUT", "time/channels/hall", &json!({}));
        }
        keys.push(format!("run-{run}"));
        for (earlier, key) in keys.iter().enumerate() {
            let message = json!({"sender": "ann", "text": key});
            let printed: Value = api.call_keyed("POST", "time/channels/hall/messages", key, &message);
            // Each run adds one message from the back end and one from a client.
            assert_eq!(
                (&printed["seq"], &printed["repeat"]),
                (&json!(earlier * 2 + 1), &json!(earlier < run)),
                "{key} in run {run}, {ahead_s} s ahead: {printed}"
            );
        }
        // Clients take the time from their edge.
        let printed = chat_at(&clock, ahead_s, &data, "by a client\n");
        assert!(
            printed.status.success(),
            "run {run}, {ahead_s} s ahead: {printed:?}"
        );
        system.signal(Signal::TERM).expect("signalled");
        system.wait(START).expect("it ends");
    }
}
