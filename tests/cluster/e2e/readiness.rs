//! Readiness during outages, as reported by `/readyz`, `ctl status`, the logs and waiting commands.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::Value;

use crate::metrics;
use crate::observed::{Process, processes};
use crate::support::{Cluster, until};
use crate::{START, up_for_failover};

/// The timeout for an outage or a recovery to be reported. The goal is 3 s, but a busy machine is slower; only a hang exceeds this.
const PROMPTLY: Duration = Duration::from_secs(30);

/// The number of shards in the clusters that these tests start.
const SHARDS: usize = 10;

fn status(dir: &Path) -> (Option<i32>, String, Value) {
    let [text, json] = ["status", "status --json"].map(|line| Cluster::at(dir).ctl(line));
    assert_eq!(text.code, json.code);
    (text.code, text.stdout, json.json())
}

#[test]
fn a_lost_quorum_is_reported_by_health_checks_status_and_logs() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut system = up_for_failover(dir.path(), 1);
    let all = processes(dir.path());
    for process in &all {
        assert_eq!(process.await_ready(200, PROMPTLY), "ready\n");
    }
    let (code, text, json) = status(dir.path());
    assert_eq!((code, &json["serves"]), (Some(0), &true.into()), "{text}");
    assert!(
        text.starts_with("everything serves: 3 core nodes with 10 shards, 1 edge with 0 clients\n"),
        "{text}"
    );
    assert_eq!(
        text.lines().count(),
        11,
        "a summary, a line per process, the sizes of each plane's shards, the cluster id and the versions: {text}"
    );
    metrics::check_all(&all);
    let log = dir.path().join("logs/core-3.log");
    all[2].await_logged(&log, "status_log: ready: ", 1, PROMPTLY);

    // Pause the nodes instead of killing them, because `up` would restart them.
    all[0].signal(Signal::STOP);
    all[1].signal(Signal::STOP);
    let (core, edge) = (&all[2], &all[3]);
    let printed = core.await_ready(503, PROMPTLY);
    assert!(
        printed.contains("do not answer: 1, 2. 2 of 3 must run"),
        "{printed}"
    );
    let printed = edge.await_ready(503, PROMPTLY);
    assert!(
        printed.contains("have no leader that this edge reaches"),
        "{printed}"
    );
    assert_eq!(core.get("/healthz"), Some((200, "ok\n".to_owned())));
    // The core node reports the shards as leaderless one by one, as each one's timeout expires.
    core.await_readyz_text("none of the 10 shards has a leader", PROMPTLY);
    let began = Instant::now();
    let (code, text, json) = status(dir.path());
    assert!(began.elapsed() < PROMPTLY, "{:?}", began.elapsed());
    assert_eq!((code, &json["serves"]), (Some(1), &false.into()), "{text}");
    assert!(text.starts_with("nothing is served:\n"), "{text}");
    assert!(text.contains("core-1, core-2 do not answer"), "{text}");
    let shards = json["shards"].as_array().expect("a list");
    assert_eq!(shards.len(), SHARDS, "the replicas of the third node");
    assert!(shards.iter().all(|shard| shard["leader"].is_null()), "{json}");
    a_waiting_command_prints_the_reason(dir.path());

    all[0].signal(Signal::CONT);
    all[1].signal(Signal::CONT);
    for process in &all {
        assert_eq!(process.await_ready(200, START), "ready\n");
    }
    core.await_logged(&log, "status_log: ready: ", 2, PROMPTLY);
    system.signal(Signal::INT).expect("signalled");
    system.wait(START).expect("it ends");
    let log = std::fs::read_to_string(log).expect("a log");
    let reported = |text: &str| log.lines().filter(|line| line.contains(text)).count();
    assert_eq!(
        (reported("core node 3 starts"), reported(" stopped")),
        (1, 1),
        "{log}"
    );
    // A node that takes more than a few seconds to start also logs what it waits for.
    let is_starting = |line: &&str| !line.contains("status_log: ready: ");
    let running: Vec<&str> = log.lines().skip_while(is_starting).collect();
    let logged = |text: &str| running.iter().filter(|line| line.contains(text)).count();
    assert_eq!(
        (logged("status_log: ready: "), logged("status_log: not ready: ")),
        (2, 1),
        "{log}"
    );
    assert!(running.len() < 18, "a line for each event: {log}");
}

/// A command that waits for the cluster prints the reason to stderr.
fn a_waiting_command_prints_the_reason(dir: &Path) {
    let mut export = Cluster::at(dir).command(&["export", "--group", "town", "--channel", "hall"]);
    let mut waiting = export.stderr(Stdio::piped()).spawn().expect("started");
    let mut printed = String::new();
    let stderr = waiting.stderr.take().expect("a pipe");
    BufReader::new(stderr).read_line(&mut printed).expect("a line");
    assert!(
        printed.starts_with("waiting: ") && printed.contains("core-1, core-2"),
        "{printed}"
    );
    waiting.kill().expect("killed");
    waiting.wait().expect("ended");
}

#[test]
fn a_cluster_stays_ready_without_one_node_and_status_reports_a_total_outage() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut system = up_for_failover(dir.path(), 1);
    let mut others = processes(dir.path());
    for process in &others {
        process.await_ready(200, START);
    }
    let leader = others.iter().position(|process| process.leads() > Some(0));
    let stopped = others.remove(leader.expect("some node leads"));
    // Pause the node instead of killing it, because `up` would restart it, possibly before any election.
    stopped.signal(Signal::STOP);
    let led = || others.iter().filter_map(Process::leads).sum::<usize>();
    until(led, |led| *led >= SHARDS);
    // The other processes may have been unready during the elections, but must recover.
    for process in &others {
        assert_eq!(process.await_ready(200, START), "ready\n", "{}", process.name);
    }
    stopped.signal(Signal::CONT);
    system.kill().expect("killed");
    status_reports_a_total_outage(dir.path());
}

/// With all nodes down, `ctl status` reports that promptly.
fn status_reports_a_total_outage(dir: &Path) {
    for process in processes(dir) {
        until(|| process.get("/healthz"), Option::is_none);
    }
    let began = Instant::now();
    let (code, text, json) = status(dir);
    assert!(began.elapsed() < PROMPTLY, "{:?}", began.elapsed());
    assert_eq!(code, Some(1), "{text}");
    assert!(
        text.starts_with("nothing is served:\n  no core node answers (core-1, core-2, core-3)"),
        "{text}"
    );
    assert_eq!(json["unreachable"].as_array().map(Vec::len), Some(3), "{json}");
}
