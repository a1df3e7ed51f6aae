//! Requests that a node forwards for a back end.

use std::time::Duration;

use throng_protocol::cluster::Reply;
use throng_protocol::ids::Seq;
use tokio::time::{Instant, timeout};

use crate::support::{TestCluster, append};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_request_to_a_dead_leader_moves_to_its_successor_and_is_stored_once() {
    let mut cluster = TestCluster::start().await;
    let edge = cluster.edge();
    let ann = edge.create_group("town", "ann").await;
    let hall = edge.create_channel("town", "hall", ann).await;
    let grant = edge.grant("town", "ann", ann).await.unwrap();
    edge.append(&hall, &grant, 1, "before").await.unwrap();
    let leader = cluster.leader_of(hall.shard).await;
    let back_ends = cluster.node((leader + 1) % 3).back_ends();
    cluster.kill(leader).await;

    let request = append(&hall, &grant, 2, "after");
    let answered = async { (back_ends.ask(&request).await, Instant::now()) };
    let elected = async {
        cluster.leader_of(hall.shard).await;
        Instant::now()
    };
    let both = timeout(Duration::from_secs(30), async { tokio::join!(answered, elected) });
    let ((answer, answered), elected) = both.await.unwrap();
    assert!(
        matches!(answer, Ok(Reply::Appended { seq: Seq(2), .. })),
        "{answer:?}"
    );
    // The attempt at the dead node would last 4 s.
    let lag = answered.saturating_duration_since(elected);
    assert!(lag < Duration::from_millis(1_500), "{lag:?}");
    assert_eq!(edge.history(&hall).await, ["before", "after"]);
}
