//! `throng up --replicas` and `throng ctl shards`, up to the loss of all replicas of a shard.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::observed::processes;
use crate::support::{Cluster, Finished, run};
use crate::{SERVES, START, throng};

/// Five nodes vote in the meta shard, which leaves three that can hold a single vote.
const NODES: u64 = 8;

/// The message shard that is added, and then lost.
const ADDED: u64 = 101 + NODES;

/// Adds a message shard and closes the others. Returns its id.
pub fn add_only_open_shard(cluster: &Cluster) -> u64 {
    let report = cluster.change("shards add --message 1 --json").json();
    let message = shards(&report).iter().filter(|shard| shard["plane"] == "message");
    let added = message.filter_map(|shard| shard["shard"].as_u64()).max();
    let added = added.expect("a shard");
    for shard in 101..added {
        cluster.change(&format!("shards close {shard}"));
    }
    // A channel is placed by the map of the group's leader, which may lag.
    cluster.ctl_until("status --json", |done| {
        let status = done.json();
        let meta = Vec::from_iter(shards(&status).iter().filter(|replica| replica["shard"] == 0));
        done.is_ok() && meta.iter().all(|one| one["applied"] == meta[0]["applied"])
    });
    added
}

/// The placement, once every shard has a leader.
fn list(cluster: &Cluster) -> Value {
    let is_led = |done: &Finished| shards(&done.json()).iter().all(|shard| shard["leader"].is_u64());
    cluster.ctl_until("shards list --json", is_led).json()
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
    run(["up", "--replicas", "5", "--dir", path]).exits(2);
    let args = format!("up --core-nodes {NODES} --replicas 3 --session-shards 1 --dir");
    let mut up = throng().start(args.split(' ').chain([path])).expect("up starts");
    up.wait_for_line(SERVES, START).expect("up serves");
    let cluster = Cluster::at(dir.path());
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
    cluster.ctl(&send("lost")).prints(1, "unavailable");
    cluster.ctl(&send("kept")).ok();
    await_lost(&cluster, NODES as usize);
}

fn check_balanced(cluster: &Cluster) {
    let before = list(cluster);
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
        cluster.ctl(command).prints(2, reason);
    }
    let plan = cluster
        .change("shards balance --replicas 5 --dry-run --json")
        .json();
    assert!(
        shards(&plan).iter().all(|shard| ids(&shard["nodes"]).len() == 5),
        "{plan}"
    );
    cluster
        .change("node remove 8 --dry-run")
        .prints(0, "remove core-8");
    assert_eq!(list(cluster)["version"], before["version"]);
}

/// Creates the channel `kept` on an original shard, and `lost` on the added one.
fn add_shard_with_a_channel(cluster: &Cluster) {
    cluster.ctl(r#"api PUT /v1/groups/town {"creator":"ann"}"#).ok();
    cluster.ctl("api PUT /v1/groups/town/channels/kept").ok();
    assert_eq!(add_only_open_shard(cluster), ADDED);
    let last = cluster.ctl(&format!("shards close {ADDED}"));
    last.prints(2, "last open");
    cluster.ctl("api PUT /v1/groups/town/channels/lost").ok();
    cluster.ctl(&send("lost")).ok();
    let opened = cluster.change("shards open 101 --json").json();
    let closed = shards(&opened).iter().filter(|shard| shard["closed"] == true);
    assert!(
        closed.filter_map(|shard| shard["shard"].as_u64()).eq(102..ADDED),
        "{opened}"
    );
}

/// Moves replicas, of all shards at once, until the returned nodes vote in the added shard and in no other.
fn isolate_added_shard(cluster: &Cluster) -> Vec<u64> {
    let before = list(cluster);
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
    for shard in shards(&list(cluster)) {
        assert!(
            ids(&shard["voters"])
                .iter()
                .all(|node| allowed(shard).contains(node)),
            "{shard}"
        );
    }
    victims
}

fn check_healthy(cluster: &Cluster, victim: u64) {
    let moved = cluster.ctl(&format!("leaders move --shard 101 --to {victim}"));
    moved.prints(2, "no vote in shard 101");
    cluster.ctl_until("leaders spread", Finished::is_ok);
    cluster.change(&format!("node drain {victim} --dry-run"));
    // The meta shard on all 8 nodes, and 14 others on 3 each.
    cluster.ctl("verify --live").prints(0, "15 shards, 50 replicas");
    let status = cluster.ctl_until("status --json", Finished::is_ok).json();
    assert_eq!(status["tolerated_failures"], 1, "{status}");
}

/// Waits until `ctl status` names only the added shard, while `running` nodes have the meta shard.
fn await_lost(cluster: &Cluster, running: usize) {
    let output = cluster.ctl_until("status --json", |output| {
        let status = output.json();
        let works = |replica: &&Value| replica["shard"] == 0 && replica["failed"].is_null();
        status["unavailable_shards"] == json!([ADDED])
            && shards(&status).iter().filter(works).count() == running
    });
    let problems = output.exits(1).json()["problems"].to_string();
    assert!(
        problems.contains(&format!("shard {ADDED}: no replica is available")),
        "{problems}"
    );
}
