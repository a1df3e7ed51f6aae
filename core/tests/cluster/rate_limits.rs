//! Rate limits at the leaders of shards, and across nodes.

mod one_node;
pub mod town;

use std::time::Duration;

use throng_protocol::cluster::{ChannelInfo, Grant, Refusal};
use throng_protocol::code::Code;
use throng_protocol::rate_limit::{Kind, Limit, SLOW_MODE_SECONDS_MAX, Scope, Target};
use tokio::time::{Instant, timeout};

use crate::support::{TIMEOUT, TestCluster, app, append, group, until};
use town::{Town, burst, new_key};

/// The messages that one node admits before it refuses one. It is made the leader again if it loses the shard.
async fn admitted_by(cluster: &TestCluster, index: usize, hall: &ChannelInfo, grant: &Grant) -> usize {
    let edge = cluster.edge();
    for admitted in 0..100 {
        let request = append(hall, grant, new_key(), "hello");
        let deadline = Instant::now() + TIMEOUT;
        loop {
            assert!(Instant::now() < deadline, "node {index} does not answer");
            cluster.lead(index, hall.shard).await;
            match edge.ask_node(index, &request).await {
                Some(Ok(_)) => break,
                Some(Err(Refusal::RateLimited(_))) => return admitted,
                None
                | Some(Err(
                    Refusal::NotLeader { .. }
                    | Refusal::Code {
                        code: Code::Unavailable,
                        ..
                    },
                )) => {}
                Some(Err(other)) => panic!("{other:?}"),
            }
        }
    }
    panic!("the channel has no limit");
}

/// Debits are best effort, so each round uses a new group, and probes one of an earlier round once on the other node.
async fn until_debited(cluster: &TestCluster, from: usize, to: usize) {
    const LAG: u32 = 80;
    let call = |index: usize, round: u32| {
        let group = group(&format!("{from}-{to}-{round}"));
        cluster.node(index).back_ends().admit_call(&app(), Some(&group))
    };
    let mut round = 0;
    until("a node debits the charges of its peer", || {
        round += 1;
        call(from, round).unwrap();
        round > LAG && call(to, round - LAG).is_err()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn limits_hold_across_nodes_and_failures() {
    let mut cluster = TestCluster::start().await;
    let town = Town::create(&cluster, "town").await;
    town.set(Target::Each(Scope::Group), Kind::ApiCall, burst(1))
        .await;
    // In the heartbeat's request, and in its response.
    tokio::join!(until_debited(&cluster, 0, 2), until_debited(&cluster, 2, 0));

    // A new leader starts with a full channel bucket.
    town.set(town.channel(), Kind::Message, burst(3)).await;
    let slow = Town::create(&cluster, "slow").await;
    let six_hours = Limit::slow_mode(SLOW_MODE_SECONDS_MAX);
    slow.set(slow.channel(), Kind::SlowMode, six_hours).await;
    let (pending, slow_shard) = (slow.message(&slow.bob), slow.hall.shard);
    let (hall, grant) = (town.hall, town.bob.grant);
    assert_eq!(admitted_by(&cluster, 0, &hall, &grant).await, 3);
    cluster.kill(0).await;
    assert_eq!(admitted_by(&cluster, 1, &hall, &grant).await, 3);

    // Without a quorum, the outcome of a message stays unknown, and slow mode must not refuse its retry.
    cluster.lead(1, slow_shard).await;
    cluster.kill(2).await;
    let edge = cluster.edge();
    assert!(!matches!(edge.ask_node(1, &pending).await, Some(Ok(_))));
    let retry = timeout(Duration::from_millis(300), edge.ask_node(1, &pending)).await;
    assert!(
        !matches!(retry, Ok(Some(Err(Refusal::RateLimited(_))))),
        "{retry:?}"
    );
}
