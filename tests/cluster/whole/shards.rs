//! `throng up --replicas` and `throng ctl shards`, up to the loss of all replicas of a shard.

use std::path::Path;
use std::process::Output;
use std::time::Instant;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::observed::processes;
use crate::{SERVES, START, pause, throng};

/// Five nodes vote in the meta shard, which leaves three that can hold a single vote.
const NODES: u64 = 8;

/// The message shard that is added, and then lost.
const ADDED: u64 = 101 + NODES;

pub struct Cluster<'a>(pub &'a Path);

impl Cluster<'_> {
    fn run(&self, command: &str) -> Output {
        let dir = self.0.to_str().expect("UTF-8");
        let args = ["ctl"]
            .into_iter()
            .chain(command.split(' '))
            .chain(["--cluster", dir]);
        throng().run(args).expect("it runs")
    }

    /// The stdout of a command that exits with `code`; for a refusal, its stderr.
    fn text(&self, command: &str, code: i32) -> String {
        let output = self.run(command);
        assert_eq!(output.status.code(), Some(code), "{command}: {output:?}");
        String::from_utf8(if code == 2 { output.stderr } else { output.stdout }).expect("text")
    }

    /// Repeats a command until its output is accepted.
    pub fn until(&self, command: &str, accept: impl Fn(&Output) -> bool) -> Output {
        let deadline = Instant::now() + START;
        loop {
            let output = self.run(command);
            if accept(&output) {
                return output;
            }
            assert!(Instant::now() < deadline, "{command}: {output:?}");
            pause();
        }
    }

    /// Runs a change. The cluster refuses it during an election, or if another change commits first.
    pub fn change(&self, command: &str) -> Output {
        let output = self.until(command, |output| output.status.code() != Some(2));
        assert!(output.status.success(), "{command}: {output:?}");
        output
    }

    /// Adds a message shard and closes the others. Returns its id.
    pub fn add_only_open_shard(&self) -> u64 {
        let report = parse(&self.change("shards add --message 1 --json"));
        let message = shards(&report).iter().filter(|shard| shard["plane"] == "message");
        let added = message
            .filter_map(|shard| shard["shard"].as_u64())
            .max()
            .expect("a shard");
        for shard in 101..added {
            self.change(&format!("shards close {shard}"));
        }
        // A channel is placed by the map of the group's leader, which may lag.
        self.until("status --json", |output| {
            let status = parse(output);
            let meta: Vec<&Value> = shards(&status)
                .iter()
                .filter(|replica| replica["shard"] == 0)
                .collect();
            output.status.success()
                && meta
                    .windows(2)
                    .all(|pair| pair[0]["applied"] == pair[1]["applied"])
        });
        added
    }

    /// The placement, once every shard has a leader.
    fn list(&self) -> Value {
        let is_led = |output: &Output| {
            shards(&parse(output))
                .iter()
                .all(|shard| shard["leader"].is_u64())
        };
        parse(&self.until("shards list --json", is_led))
    }
}

pub fn parse(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

fn shards(report: &Value) -> &[Value] {
    report["shards"].as_array().expect("shards")
}

fn ids(list: &Value) -> Vec<u64> {
    let mut ids: Vec<u64> = serde_json::from_value(list.clone()).expect("ids");
    ids.sort_unstable();
    ids
}

fn send(channel: &str) -> String {
    format!(r#"api POST /v1/groups/town/channels/{channel}/messages {{"text":"hello"}}"#)
}

#[test]
fn shards_are_placed_and_one_that_loses_all_replicas_is_named_and_stays_unavailable() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().to_str().expect("UTF-8");
    let too_many = throng().run(["up", "--replicas", "5", "--dir", path]);
    assert_eq!(too_many.expect("it runs").status.code(), Some(2));
    let args = format!("up --core-nodes {NODES} --replicas 3 --session-shards 1 --dir");
    let mut up = throng().start(args.split(' ').chain([path])).expect("up starts");
    up.wait_for_line(SERVES, START).expect("up serves");
    let cluster = Cluster(dir.path());
    check_balanced(&cluster);
    add_shard_with_a_channel(&cluster);
    let victims = isolate_added_shard(&cluster);
    check_healthy(&cluster, victims[0]);

    // While it is stopped, `up` restarts no node.
    up.signal(Signal::STOP).expect("stopped");
    let all = processes(dir.path());
    for node in &victims {
        all[*node as usize - 1].signal(Signal::KILL);
    }
    await_lost(&cluster, 5);
    for node in &victims {
        std::fs::remove_dir_all(dir.path().join(format!("core-{node}/store"))).expect("emptied");
    }
    up.signal(Signal::CONT).expect("continued");
    await_lost(&cluster, NODES as usize);
    assert!(cluster.text(&send("lost"), 1).contains("unavailable"));
    cluster.text(&send("kept"), 0);
    await_lost(&cluster, NODES as usize);
}

fn check_balanced(cluster: &Cluster<'_>) {
    let before = cluster.list();
    assert!(before["replicas"] == 3 && before["changing"] == false, "{before}");
    assert!(
        shards(&before)
            .iter()
            .all(|shard| ids(&shard["nodes"]) == ids(&shard["voters"])),
        "{before}"
    );
    for node in 1..=NODES {
        let holds = |shard: &&Value| shard["plane"] == "message" && ids(&shard["nodes"]).contains(&node);
        assert_eq!(shards(&before).iter().filter(holds).count(), 3, "{before}");
    }
    for (command, reason) in [
        ("shards balance --replicas 2", "tolerates no failure"),
        ("shards move 77 --from 1 --to 2", "no shard 77"),
        ("shards close 1", "no message shard 1"),
        ("node cancel 1", "holds shards already"),
    ] {
        assert!(cluster.text(command, 2).contains(reason), "{command}");
    }
    let plan = parse(&cluster.change("shards balance --replicas 5 --dry-run --json"));
    assert!(
        shards(&plan).iter().all(|shard| ids(&shard["nodes"]).len() == 5),
        "{plan}"
    );
    let plan = cluster.change("node remove 8 --dry-run");
    assert!(
        String::from_utf8_lossy(&plan.stdout).contains("remove core-8"),
        "{plan:?}"
    );
    assert_eq!(cluster.list()["version"], before["version"]);
}

/// Creates the channel `kept` on an original shard, and `lost` on the added one.
fn add_shard_with_a_channel(cluster: &Cluster<'_>) {
    cluster.text(r#"api PUT /v1/groups/town {"creator":"ann"}"#, 0);
    cluster.text("api PUT /v1/groups/town/channels/kept", 0);
    assert_eq!(cluster.add_only_open_shard(), ADDED);
    assert!(
        cluster
            .text(&format!("shards close {ADDED}"), 2)
            .contains("last open")
    );
    cluster.text("api PUT /v1/groups/town/channels/lost", 0);
    cluster.text(&send("lost"), 0);
    let opened = parse(&cluster.change("shards open 101 --json"));
    let closed = shards(&opened).iter().filter(|shard| shard["closed"] == true);
    assert!(
        closed.filter_map(|shard| shard["shard"].as_u64()).eq(102..ADDED),
        "{opened}"
    );
}

/// Moves replicas, of all shards at once, until the returned nodes vote in the added shard and in no other.
fn isolate_added_shard(cluster: &Cluster<'_>) -> Vec<u64> {
    let before = cluster.list();
    let survivors = ids(&shards(&before)[0]["nodes"]);
    let victims: Vec<u64> = (1..=NODES).filter(|node| !survivors.contains(node)).collect();
    let allowed = |shard: &Value| {
        if shard["shard"] == ADDED {
            &victims
        } else {
            &survivors
        }
    };
    std::thread::scope(|scope| {
        for shard in shards(&before) {
            let (nodes, allowed) = (ids(&shard["nodes"]), allowed(shard));
            scope.spawn(move || {
                let sources = nodes.iter().filter(|node| !allowed.contains(node));
                for (from, to) in sources.zip(allowed.iter().filter(|node| !nodes.contains(node))) {
                    cluster.change(&format!(
                        "shards move {} --from {from} --to core-{to}",
                        shard["shard"]
                    ));
                }
            });
        }
    });
    for shard in shards(&cluster.list()) {
        assert!(
            ids(&shard["voters"])
                .iter()
                .all(|node| allowed(shard).contains(node)),
            "{shard}"
        );
    }
    victims
}

fn check_healthy(cluster: &Cluster<'_>, victim: u64) {
    assert!(
        cluster
            .text(&format!("leaders move --shard 101 --to {victim}"), 2)
            .contains("no vote in shard 101")
    );
    cluster.until("leaders spread", |output| output.status.success());
    cluster.change(&format!("node drain {victim} --dry-run"));
    // The meta shard on all 8 nodes, and 14 others on 3 each.
    assert!(
        cluster
            .text("verify --live", 0)
            .contains("15 shards, 50 replicas")
    );
    let status = parse(&cluster.until("status --json", |output| output.status.success()));
    assert_eq!(status["tolerated_failures"], 1, "{status}");
}

/// Waits until `ctl status` names only the added shard, while `running` nodes have the meta shard.
fn await_lost(cluster: &Cluster<'_>, running: usize) {
    let output = cluster.until("status --json", |output| {
        let status = parse(output);
        let works = |replica: &&Value| replica["shard"] == 0 && replica["failed"].is_null();
        status["unavailable_shards"] == json!([ADDED])
            && shards(&status).iter().filter(works).count() == running
    });
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let problems = parse(&output)["problems"].to_string();
    assert!(
        problems.contains(&format!("shard {ADDED}: no replica is available")),
        "{problems}"
    );
}
