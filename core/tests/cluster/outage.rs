//! A cluster that has lost a message shard and its session shard.

use futures_util::FutureExt as _;
use throng_protocol::cluster::{Refusal, Reply, Request, ShardRequest, ShardsChange};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, NodeId, ShardId};
use tokio::time::{Duration, timeout};

use crate::support::{
    SESSION, TIMEOUT, TestCluster, http, join, kick, message_of, metric, new_channel, quick_failover,
    until_async,
};

const LOST: ShardId = ShardId(101);

/// Five nodes. The two shards are on nodes 3 to 5, and the others on nodes 1 to 3.
async fn divided() -> TestCluster {
    let cluster = TestCluster::placed_with(5, quick_failover).await;
    let map = cluster.ask_shards(None, false).await.unwrap().map;
    for info in &map.shards[1..] {
        let shard = info.id;
        let wanted = match shard {
            LOST | SESSION => [3, 4, 5].map(NodeId),
            _ => [1, 2, 3].map(NodeId),
        };
        let sources = info.voters.iter().filter(|node| !wanted.contains(node));
        let targets = wanted.iter().filter(|node| !info.voters.contains(node));
        for (&from, &to) in sources.zip(targets) {
            cluster
                .change_shards(ShardsChange::Move { shard, from, to })
                .await;
        }
    }
    cluster
}

async fn until_done(cluster: &TestCluster, request: Request) -> Reply {
    let (back_ends, mut reply) = (cluster.node(0).back_ends(), None);
    until_async("the request succeeds", async || {
        reply = back_ends.ask(&request).await.ok();
        reply.is_some()
    })
    .await;
    reply.unwrap()
}

/// Waits until a node refuses requests for the lost shard without looking for its leader.
async fn until_down(cluster: &TestCluster, index: usize) {
    let back_ends = cluster.node(index).back_ends();
    let request = ShardRequest::Unread { groups: Vec::new() }.to(LOST);
    until_async("the node fails fast", async || {
        let answer = timeout(Duration::from_secs(1), back_ends.ask(&request)).await;
        matches!(answer, Ok(Err(Refusal::Code { code: Code::Unavailable, text })) if text.contains("is down"))
    })
    .await;
}

async fn only_holders_are_unready(cluster: &TestCluster) {
    let [other, holder] = [0, 2].map(|index| cluster.observed(index));
    until_async("the node is degraded", async || {
        let (status, text) = http(other, "/readyz").await;
        status.contains("200")
            && text.starts_with("ready\ndegraded: 2 of 6 shards have no leader (101, 201)")
            && metric(other, "throng_core_ready").await == 1
            && metric(other, "throng_core_unavailable_remote_shards").await == 2
    })
    .await;
    assert!(cluster.node(0).ready().now_or_never().is_none());
    assert!(http(holder, "/readyz").await.0.contains("503"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_node_restarts_and_manages_groups_while_shards_of_other_nodes_are_down() {
    let mut cluster = divided().await;
    let edge = cluster.edge();
    let (map, ann) = (edge.map().await, edge.create_group("town", "ann").await);
    let names = (0..).map(|number| format!("c{number}"));
    let mut names = names.filter(|name| message_of(&map, "town", name) == LOST);
    let old = edge.create_channel("town", &names.next().unwrap(), ann).await;
    let bob = edge.user("bob").await;
    for index in [3, 4, 0] {
        cluster.kill(index).await;
    }
    cluster.start_node(0).await;
    timeout(TIMEOUT, cluster.node(0).serving()).await.unwrap();
    for index in 0..3 {
        until_down(&cluster, index).await;
    }
    only_holders_are_unready(&cluster).await;

    let created = until_done(&cluster, new_channel(&names.next().unwrap(), None)).await;
    assert!(matches!(created, Reply::Channel { info, .. } if info.shard == ShardId(102)));
    until_done(&cluster, join("town", "bob", bob)).await;
    let kick = kick("bob", bob, None);
    until_pending(&cluster, &kick, &[old.channel]).await;

    cluster.start_node(3).await;
    until_pending(&cluster, &kick, &[]).await;
}

async fn until_pending(cluster: &TestCluster, kick: &Request, channels: &[ChannelId]) {
    until_async("the kick names the channels that lack its fence", async || {
        matches!(until_done(cluster, kick.clone()).await, Reply::Fenced { pending, .. } if pending == channels)
    })
    .await;
}
