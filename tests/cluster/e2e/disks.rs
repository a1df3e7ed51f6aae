//! Blocked and full disks: a message is acked only once a quorum has fsynced it.

use std::path::Path;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use throng_client::{ChannelId, Client, ClientMessageId, GroupId, RequestError};
use throng_cluster::disk::{self, Disk};
use throng_cluster::nodes::Nodes;

use crate::support::{Cluster, Finished, PATIENCE, group};
use crate::throng;

/// How long the tests check that no ack arrives: many times the ack latency, and longer than an election.
const HELD: Duration = Duration::from_secs(5);

/// Sends per round. Each has its own channel, so that all are in flight at once.
const SENDS: u64 = 20;

struct Stage {
    client: Client,
    group: GroupId,
    round: u64,
}

impl Stage {
    async fn set(cluster: &Path) -> Self {
        let (client, group) = (Cluster::at(cluster).connect("ann", 0).await, group("disks"));
        client.create_group(&group).await.expect("made");
        for n in 0..SENDS {
            client.create_channel(&group, &channel(n)).await.expect("made");
        }
        Self {
            client,
            group,
            round: 0,
        }
    }

    /// Starts a round of sends.
    fn sends(&mut self) -> FuturesUnordered<impl Future<Output = Result<u64, RequestError>>> {
        self.round += 1;
        let one = |n: u64| {
            let (client, group, id) = (
                self.client.clone(),
                self.group.clone(),
                ClientMessageId(self.round << 32 | n),
            );
            async move {
                client
                    .send_with_id(&group, &channel(n), id, "a message")
                    .await
                    .map(|ack| ack.seq.0)
            }
        };
        (0..SENDS).map(one).collect()
    }

    /// Sends a round, all of which must be acked.
    async fn all_acked(&mut self) {
        await_acks(self.sends()).await;
    }
}

async fn await_acks(mut sends: FuturesUnordered<impl Future<Output = Result<u64, RequestError>>>) {
    let acked = tokio::time::timeout(PATIENCE, async {
        while let Some(ack) = sends.next().await {
            ack.expect("acked");
        }
    });
    acked.await.expect("acked in time");
}

fn channel(n: u64) -> ChannelId {
    ChannelId::new(&format!("channel-{n}")).expect("valid")
}

fn three_disks(dir: &Path) -> Vec<Disk> {
    let library = disk::build(dir).expect("the interposer");
    (1..=3)
        .map(|n| Disk::new(&library, dir, &format!("disk-{n}")))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_acked_while_two_of_three_disks_do_not_sync() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let disks = three_disks(dir.path());
    let nodes = Nodes::start(&throng(), dir.path(), 1, &disks).expect("the nodes serve");
    let mut stage = Stage::set(&nodes.cluster()).await;
    stage.all_acked().await;

    for held in [[0, 1], [1, 2], [0, 2]] {
        for disk in held {
            disks[disk].hold().expect("held");
        }
        let mut sends = stage.sends();
        let acked = tokio::time::timeout(HELD, sends.next()).await;
        assert!(
            acked.is_err(),
            "disks {held:?} are held, and a send was answered: {acked:?}"
        );
        for disk in held {
            disks[disk].release().expect("released");
        }
        await_acks(sends).await;
    }

    for disk in &disks {
        disk.hold().expect("held");
        stage.all_acked().await;
        disk.release().expect("released");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_is_reported_and_the_other_nodes_keep_serving() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let disks = three_disks(dir.path());
    let mut nodes = Nodes::start(&throng(), dir.path(), 1, &disks).expect("the nodes serve");
    let mut stage = Stage::set(&nodes.cluster()).await;
    stage.all_acked().await;

    disks[0].fill().expect("filled");
    stage.all_acked().await;
    Cluster::at(nodes.cluster()).ctl_until("status --json", reports_full_disk);

    // A second full disk leaves no quorum, so nothing is acked until there is space again.
    disks[1].fill().expect("filled");
    let mut sends = stage.sends();
    let acked = tokio::time::timeout(HELD, sends.next()).await;
    assert!(
        acked.is_err(),
        "two disks are full, and a send was answered: {acked:?}"
    );
    for (place, disk) in disks.iter().take(2).enumerate() {
        nodes.cores[place].kill().expect("killed");
        disk.free().expect("freed");
        let mut node = nodes.spawn_core(place + 1, Some(disk)).expect("started");
        node.wait_for_line("ready", PATIENCE).expect("it serves");
        nodes.cores[place] = node;
    }
    await_acks(sends).await;
}

/// Whether `ctl status` exited with 1, and every replica of node 1 reports a full disk.
fn reports_full_disk(status: &Finished) -> bool {
    let json = status.json();
    let mut shards = json["shards"]
        .as_array()
        .expect("shards")
        .iter()
        .filter(|shard| shard["node"] == 1);
    let full = |shard: &serde_json::Value| {
        shard["failed"]
            .as_str()
            .is_some_and(|why| why.contains("No space"))
    };
    status.code == Some(1) && shards.all(full)
}
