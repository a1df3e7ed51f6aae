//! Stopping and starting one replica while its node runs.

use throng_core::PeerReport;
use throng_protocol::cluster::{FeedEvent, Refusal};
use throng_protocol::ids::ShardId;
use throng_protocol::placement::META_SHARD;

use crate::feeds::collect;
use crate::support::{TestCluster, append, management_of};

fn hosts(cluster: &TestCluster, index: usize, shard: ShardId) -> bool {
    let status = cluster.node(index).status();
    status.shards.iter().any(|status| status.shard == shard)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_stops_and_restarts_while_its_node_serves_the_other_shards() {
    let cluster = TestCluster::start().await;
    let (edge, node) = (cluster.edge(), cluster.node(0));
    let (ann, hall, grant) = edge.town().await;
    let management = management_of(&edge.map().await, "town");
    cluster.lead(0, hall.shard).await;
    cluster.lead(0, management).await;
    let mut feed = edge.feed(0).await;
    feed.follow(&hall, 0).await;
    edge.append(&hall, &grant, 1, "before").await.unwrap();
    let mut bodies = Vec::new();
    collect(&mut feed, &hall, &mut bodies, 1).await;

    node.stop_replica(hall.shard).await.unwrap();
    assert!(!hosts(&cluster, 0, hall.shard));
    // Peers must not count this node towards a majority, for example before they discard a damaged store.
    assert!(matches!(node.report(), PeerReport::Groups(groups) if !groups.takes_part));
    assert!(
        node.unready()
            .contains(&format!("shard {} is not running on this node", hall.shard))
    );
    let event = feed.next().await;
    assert!(matches!(event, Some(FeedEvent::Refused { .. })), "{event:?}");
    let answer = edge.ask_node(0, &append(&hall, &grant, 2, "meanwhile")).await;
    assert!(
        matches!(answer, Some(Err(Refusal::NotLeader { leader: Some(other) })) if other != cluster.configs[0].id),
        "{answer:?}"
    );
    // The shard fails over, and the node's other replicas keep serving.
    edge.append(&hall, &grant, 2, "meanwhile").await.unwrap();
    assert!(hosts(&cluster, 0, management));
    edge.grant("town", "ann", ann).await.unwrap();

    node.start_replica(hall.shard).await.unwrap();
    cluster.settled(hall.shard).await;
    assert!(
        node.unready()
            .iter()
            .all(|reason| !reason.contains("not running"))
    );
    feed.follow(&hall, 1).await;
    cluster.lead(0, hall.shard).await;
    edge.append(&hall, &grant, 3, "after").await.unwrap();
    collect(&mut feed, &hall, &mut bodies, 3).await;
    assert_eq!(bodies, ["before", "meanwhile", "after"]);

    // A channel opens only if the outbox sender of its management shard's leader runs, so that task has restarted too.
    cluster.lead(1, management).await;
    node.stop_replica(management).await.unwrap();
    node.start_replica(management).await.unwrap();
    cluster.settled(management).await;
    cluster.lead(0, management).await;
    edge.create_channel("town", "market", ann).await;

    assert!(
        node.start_replica(management)
            .await
            .unwrap_err()
            .contains("already running")
    );
    assert!(
        node.stop_replica(META_SHARD)
            .await
            .unwrap_err()
            .contains("meta shard")
    );
    assert!(node.stop_replica(ShardId(9_999)).await.is_err());
    assert!(node.start_replica(ShardId(9_999)).await.is_err());
}
