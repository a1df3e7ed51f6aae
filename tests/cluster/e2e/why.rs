//! `throng ctl why` on real processes.

use std::pin::pin;
use std::time::Duration;

use serde_json::json;
use throng_cluster::system::{CORES, Shape, System, blocking};
use tokio::time::timeout;

use crate::support::{Cluster, Room, eventually};
use crate::throng;

/// The injected delay.
const HOLD: Duration = Duration::from_millis(600);

async fn proposals(system: &System) -> u64 {
    let mut sum = 0;
    for id in 1..=CORES {
        let response = eventually(async || system.observe(id, "/metrics").await, Option::is_some);
        let (_, text) = response.await.expect("a response");
        let count = text
            .lines()
            .find_map(|line| line.strip_prefix("throng_core_proposals_total "));
        sum += count
            .and_then(|count| count.parse::<u64>().ok())
            .expect("a counter");
    }
    sum
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_commit_is_explained_and_listed_until_the_logs_are_lost() {
    let dir = tempfile::tempdir().unwrap();
    let shape = Shape {
        edges: 1,
        regions: 0,
        management: 1,
        message: 1,
        snapshot_every: 20_000,
        log_keep: 2_000,
        settings: "",
    };
    let mut system = System::start(&throng(), dir.path(), 1, shape).await.unwrap();
    let cluster = Cluster::at(system.cluster());
    let ann = cluster.connect("ann", 0).await;
    let room = Room::create("town", &ann, &[]).await;
    let mut subscription = room.subscribe(&ann).await;
    room.send(&ann, "first").await;
    let before = proposals(&system).await;
    system.disks.iter().for_each(|disk| disk.hold().unwrap());
    let mut sending = pin!(room.send(&ann, "second"));
    tokio::select! {
        _ = &mut sending => panic!("acked without an fsync"),
        _ = eventually(async || proposals(&system).await, |now| *now > before) => {}
    }
    assert!(
        timeout(HOLD, &mut sending).await.is_err(),
        "acked without an fsync"
    );
    system.disks.iter().for_each(|disk| disk.release().unwrap());
    sending.await;
    while subscription.recv().await.unwrap().seq.0 < 2 {}
    let why = |more: &str| cluster.ctl(&format!("why --group town --channel hall {more}"));
    why("2").prints(0, "edge-1 has no `observe` address");

    blocking(|| system.adopt_observed()).unwrap();
    let answer = why("2 --json").exits(0).json();
    let stages = answer["stages"].as_array().unwrap().iter();
    let stages: Vec<_> = stages.map(|time| time["stage"].as_str().unwrap()).collect();
    assert_eq!(
        stages,
        [
            "retries", "queue", "queue", "hook", "commit", "feed", "fanout", "ack"
        ],
        "{answer}"
    );
    let listed = cluster.ctl("why --json").exits(0).json();
    let is_listed = |message: &serde_json::Value| message["group"] == "town" && message["seq"] == 2;
    assert!(
        listed["messages"].as_array().unwrap().iter().any(is_listed),
        "{listed}"
    );

    why("3").prints(2, "the channel's log ends at 2");
    why("9-2").prints(2, "another epoch");
    cluster.ctl("why 2").prints(2, "--group");
    cluster.ctl("why --group city").prints(2, "group_unknown");
    cluster
        .ctl("why --group town --channel attic 1")
        .prints(2, "channel_unknown");
    cluster.ctl("why --app nobody").fails("nobody");

    system.kill_edge(1).unwrap();
    system.kill_all().unwrap();
    cluster.ctl("why").prints(3, "no core node or edge responded");
    (1..=CORES).for_each(|id| system.spawn_core(id).unwrap());
    system.await_cores().unwrap();
    why("2")
        .prints(1, "has left the log")
        .prints(1, "edge-1 does not answer");
    assert_eq!(cluster.ctl("why --json").exits(1).json()["messages"], json!([]));
}
