//! Node failures, restarts, snapshots, a full store and skewed clocks.

use std::sync::Arc;
use std::time::Duration;

use throng_core::{Clock, SystemClock};
use throng_protocol::cluster::{ChannelInfo, FeedEvent, Refusal};
use throng_protocol::code::Code;
use throng_protocol::ids::{Epoch, Seq};
use tokio::time::Instant;

use crate::feeds::{collect, take};
use crate::slow_motion;
use crate::support::{
    TestCluster, TestFeed, append, counted, feed_refusal, find_channel, http, management_of, message_of,
    metric, new_channel, quick_failover, until, until_async,
};

fn bodies(count: u64) -> Vec<String> {
    (1..=count).map(|n| format!("message {n}")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn appends_and_feeds_continue_after_a_failover() {
    let mut cluster = TestCluster::start_for_failover().await;
    let edge = cluster.edge();
    let (_, hall, grant) = edge.town().await;
    let leader = cluster.leader_of(hall.shard).await;
    let mut feed = edge.feed(leader).await;
    feed.follow(&hall, 0).await;
    edge.append_numbered(&hall, &grant, 1..=20).await;
    cluster.kill(leader).await;
    let mut seen = Vec::new();
    while let Some(event) = feed.next().await {
        take(event, &hall, &mut seen);
    }
    for n in 21..=40 {
        let appended = edge
            .append(&hall, &grant, n, &format!("message {n}"))
            .await
            .unwrap();
        assert_eq!((appended.seq, appended.epoch), (Seq(n), Epoch(1)));
    }
    // The new leader deduplicates the retry of a message that the old one acknowledged.
    let repeated = edge.append(&hall, &grant, 20, "message 20").await.unwrap();
    assert_eq!((repeated.seq, repeated.repeat), (Seq(20), true));

    let mut feed = edge.feed(cluster.leader_of(hall.shard).await).await;
    feed.follow(&hall, seen.len() as u64).await;
    collect(&mut feed, &hall, &mut seen, 40).await;
    assert_eq!(seen, bodies(40));
    assert_eq!(edge.history(&hall).await, bodies(40));

    // After its restart, the old leader serves the whole log too.
    cluster.start_node(leader).await;
    cluster.ready().await;
    let mut feed = edge.feed(leader).await;
    assert_full_feed(&mut feed, &hall, 40).await;
}

/// Follows a channel from its start, and asserts that it delivers the first `count` numbered messages.
async fn assert_full_feed(feed: &mut TestFeed, channel: &ChannelInfo, count: usize) {
    feed.follow(channel, 0).await;
    let mut seen = Vec::new();
    collect(feed, channel, &mut seen, count).await;
    assert_eq!(seen, bodies(count as u64));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_shutdown_is_not_reported_to_feeds_as_a_replica_failure() {
    let mut cluster = TestCluster::start().await;
    let edge = cluster.edge();
    let (_, hall, grant) = edge.town().await;
    edge.append(&hall, &grant, 1, "message 1").await.unwrap();
    let mut feeds = Vec::new();
    for _ in 0..32 {
        let mut feed = edge.feed(0).await;
        feed.follow(&hall, 0).await;
        collect(&mut feed, &hall, &mut Vec::new(), 1).await;
        feeds.push(feed);
    }
    cluster.kill(0).await;
    for mut feed in feeds {
        let last_event = feed.next().await;
        assert!(last_event.is_none(), "{last_event:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn all_state_survives_a_restart_of_all_nodes() {
    let mut cluster = TestCluster::start_for_failover().await;
    let edge = cluster.edge();
    let (ann, hall, grant) = edge.town().await;
    edge.append_numbered(&hall, &grant, 1..=30).await;
    let map = edge.map().await;
    cluster.kill_each().await;
    cluster.start_all().await;
    let edge = cluster.edge();
    assert_eq!(edge.map().await, map);
    assert_eq!(edge.user("ann").await, ann);
    assert_eq!(edge.create_channel("town", "hall", ann).await, hall);
    // The grant is from before the restart, so this also shows that the cluster key has survived.
    let repeated = edge.append(&hall, &grant, 30, "message 30").await.unwrap();
    assert_eq!((repeated.seq, repeated.repeat), (Seq(30), true));
    let appended = edge.append(&hall, &grant, 31, "message 31").await.unwrap();
    assert_eq!((appended.seq, appended.epoch), (Seq(31), Epoch(1)));
    assert_eq!(edge.history(&hall).await, bodies(31));
}

/// The channel's creation is committed while its message shard has no leader, and the management shard's leader dies before the
/// message shard has one again. Only the replicated outbox can then open the channel's log.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_new_leader_opens_a_channel_from_the_outbox_of_its_predecessor() {
    let mut cluster = TestCluster::start().await;
    let edge = cluster.edge();
    let ann = edge.create_group("town", "ann").await;
    let map = edge.map().await;
    let (management, message) = (management_of(&map, "town"), message_of(&map, "town", "hall"));
    let (first, second, third) = (0, 1, 2);
    cluster.lead(first, management).await;
    cluster.lead(second, message).await;
    cluster.settled(management).await;
    cluster.settled(message).await;
    let (committed, opened) = (
        cluster.applied(third, management),
        cluster.applied(third, message),
    );

    // The third replica alone cannot elect a leader, however long the next steps take.
    cluster.node(first).stop_replica(message).await.unwrap();
    cluster.kill(second).await;
    let create = new_channel("hall", Some(ann));
    let asking = tokio::spawn({
        let edge = edge.clone();
        async move { edge.ask_node(first, &create).await }
    });
    until("the channel is committed", || {
        cluster.applied(third, management) > committed
    })
    .await;
    cluster.kill(first).await;
    assert_eq!(
        cluster.applied(third, message),
        opened,
        "the message shard has a leader already"
    );
    assert!(
        !matches!(asking.await.unwrap(), Some(Ok(_))),
        "the channel was reported as open"
    );

    cluster.start_node(second).await;
    let (hall, _) = edge.call(find_channel("hall")).await.unwrap();
    let grant = edge.grant("town", "ann", ann).await.unwrap();
    let appended = edge.append(&hall, &grant, 1, "message 1").await.unwrap();
    assert_eq!(appended.seq, Seq(1));
}

#[tokio::test]
async fn a_drained_node_leads_nothing_and_costs_no_election() {
    slow_motion::start();
    let mut cluster = TestCluster::start_with(|config| {
        // Make an election take longer than the test allows.
        config.timings.election_min_ms = 8_000;
        config.timings.election_max_ms = 10_000;
    })
    .await;
    let edge = cluster.edge();
    let (_, hall, grant) = edge.town().await;
    let leader = cluster.leader_of(hall.shard).await;
    let node = cluster.nodes[leader].take().unwrap();
    let drained = Instant::now();
    node.drain(Duration::from_secs(8)).await;
    node.wait().await;
    assert!(
        drained.elapsed() < Duration::from_secs(7),
        "{:?}",
        drained.elapsed()
    );
    drop(node);
    let appended = edge.append(&hall, &grant, 1, "message 1").await.unwrap();
    assert_eq!(appended.seq, Seq(1));
    assert!(
        drained.elapsed() < Duration::from_secs(8),
        "{:?}",
        drained.elapsed()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_behind_the_purged_log_gets_a_snapshot() {
    let mut cluster = TestCluster::start_with(|config| {
        config.storage.snapshot_every = 40;
        config.storage.log_keep = 5;
    })
    .await;
    let edge = cluster.edge();
    let (_, hall, grant) = edge.town().await;
    let leader = cluster.leader_of(hall.shard).await;
    let (away, third) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.kill(away).await;
    // The leader may retain log entries that it is sending to the stopped node. The third node replicates nothing and so purges
    // its log; as the next leader it must send a snapshot.
    let observed = cluster.observed(third);
    let purged = format!("throng_core_purged_index{{shard=\"{}\"}}", hall.shard);
    let mut count = 0;
    while metric(observed, &purged).await == 0 {
        edge.append_numbered(&hall, &grant, count + 1..=count + 50).await;
        count += 50;
    }
    cluster.lead(third, hall.shard).await;
    cluster.start_node(away).await;
    cluster.ready().await;
    let mut feed = edge.feed(away).await;
    assert_full_feed(&mut feed, &hall, usize::try_from(count).unwrap()).await;
    let observed = cluster.observed(away);
    // Poll the metric: the entries are readable shortly before the install is counted.
    counted(observed, "throng_core_snapshots_installed_total").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_node_with_a_full_store_reports_it_and_acknowledges_nothing() {
    let mut cluster = TestCluster::prepare();
    cluster.configs.iter_mut().for_each(quick_failover);
    cluster.configs[2].storage.mib_max = 4;
    cluster.start_all().await;
    let edge = cluster.edge();
    let ann = edge.create_group("town", "ann").await;
    let hall = edge.create_channel("town", "hall", ann).await;
    cluster.lead(2, hall.shard).await;
    let grant = edge.grant("town", "ann", ann).await.unwrap();
    let mut feed = edge.feed(2).await;
    feed.follow(&hall, 0).await;
    let body = "x".repeat(100 * 1024);
    let mut acked = 0;
    for n in 1..=80 {
        // Start at the node with the small store, and fall back to the new leader once that has failed.
        if edge.append_anywhere(2, &append(&hall, &grant, n, &body)).await {
            acked += 1;
        }
    }
    assert_eq!(acked, 80);
    until("the next checkpoint fails the store", || {
        let shards = cluster.node(2).status().shards;
        shards
            .iter()
            .any(|status| status.shard == hall.shard && status.failed.is_some())
    })
    .await;
    let refusal = edge.ask_node(2, &append(&hall, &grant, 81, "message 81")).await;
    let Some(Err(Refusal::Code { code, text })) = refusal else {
        panic!("{refusal:?}")
    };
    assert_eq!(code, Code::StoreFailed, "{text}");
    let (status, reasons) = http(cluster.observed(2), "/readyz").await;
    assert!(status.contains("503"), "{status}");
    assert!(reasons.contains("has stopped"), "{reasons}");
    assert_eq!(edge.history(&hall).await.len(), 80);
    // The feed must end with an explicit refusal instead of falling silent.
    let refused = loop {
        match feed.next().await {
            Some(FeedEvent::Batch { .. }) => {}
            other => break other,
        }
    };
    assert_eq!(feed_refusal(refused), Code::StoreFailed);
}

/// The system clock plus an offset in milliseconds.
#[derive(Debug)]
pub struct Ahead(pub i64);

impl Clock for Ahead {
    fn now_ms(&self) -> u64 {
        SystemClock.now_ms().saturating_add_signed(self.0)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_node_whose_clock_is_ahead_leads_nothing() {
    leads_nothing(2_000, "ahead of").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_node_whose_clock_is_far_behind_leads_nothing() {
    leads_nothing(-20_000, "behind").await;
}

async fn leads_nothing(ahead_ms: i64, side: &str) {
    let mut cluster = TestCluster::prepare();
    cluster.start_node(0).await;
    cluster.start_node(1).await;
    cluster.start_node_with_clock(2, Arc::new(Ahead(ahead_ms))).await;
    cluster.ready().await;
    let edge = cluster.edge();
    let map = edge.map().await;
    let led = |index: usize| cluster.node(index).claims_to_lead().len();
    until("the others lead all shards", || {
        led(2) == 0 && led(0) + led(1) == map.shards.len()
    })
    .await;
    let address = cluster.observed(2);
    until_async("it is not ready, and reports why", async || {
        http(address, "/readyz").await.1.contains(side)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_node_serves_health_readiness_and_metrics_over_http() {
    let cluster = TestCluster::start().await;
    let edge = cluster.edge();
    let (_, hall, grant) = edge.town().await;
    edge.append(&hall, &grant, 1, "message 1").await.unwrap();
    edge.append(&hall, &grant, 1, "message 1").await.unwrap();
    let leader = cluster.leader_of(hall.shard).await;
    let address = cluster.observed(leader);
    assert_eq!(http(address, "/healthz").await.1, "ok\n");
    let (status, _) = http(address, "/readyz").await;
    assert!(status.contains("200"), "{status}");
    let (_, metrics) = http(address, "/metrics").await;
    assert!(
        metrics.contains("throng_core_appended_messages_total 1\n"),
        "{metrics}"
    );
    assert!(metrics.contains("throng_core_leader_shards "), "{metrics}");
    assert!(
        metrics.contains(&format!("throng_core_applied_index{{shard=\"{}\"}}", hall.shard)),
        "{metrics}"
    );
    let (status, _) = http(address, "/elsewhere").await;
    assert!(status.contains("404"), "{status}");
}
