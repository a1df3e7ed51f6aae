//! Stores of another cluster, and of an earlier incarnation, with the same cluster name and node ids.

use throng_core::recover;
use throng_protocol::cluster::{MetaRequest, Request};
use throng_protocol::placement::META_SHARD;

use crate::emptied::Writer;
use crate::support::{TestCluster, info_of, until};

impl TestCluster {
    async fn halted(&self, index: usize, cause: &str) {
        until(cause, || {
            let reasons = self.node(index).unready();
            reasons
                .iter()
                .any(|line| line.contains("stopped serving") && line.contains(cause))
        })
        .await;
    }
}

/// The foreign store is that of a single-node cluster, so it needs no peer for a quorum.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_store_of_another_cluster_halts_and_the_others_go_on() {
    let mut staging = TestCluster::prepare();
    staging.configs[1].peers.retain(|peer| peer.id.0 == 2);
    staging.configs[1].shards.replicas = 1;
    let (mut cluster, ()) = tokio::join!(TestCluster::start_for_failover(), staging.start_node(1));
    let mut writer = Writer::new(&cluster).await;
    staging.ready().await;
    staging.kill(1).await;
    cluster.kill(1).await;
    cluster.configs[1].data = staging.configs[1].data.clone();
    cluster.start_node(1).await;
    let answer = cluster.edge().ask_node(1, &Request::Meta(MetaRequest::Map)).await;
    assert!(!matches!(answer, Some(Ok(_))), "{answer:?}");
    cluster.halted(1, "another cluster").await;
    writer.write(3).await;

    cluster.kill(1).await;
    staging.start_node(1).await;
    staging.ready().await;
    assert_eq!(
        staging.node(1).unready(),
        [""; 0],
        "it serves its own cluster again"
    );
}

/// The recovered node has a new id and address, and is alone in its configuration: the old nodes cannot dial it.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn old_nodes_halt_for_good_once_the_recovered_node_reaches_them() {
    let mut cluster = TestCluster::start_for_failover().await;
    cluster.settled(META_SHARD).await;
    cluster.kill(0).await;
    let store = cluster.closed_store(0).await;
    let mut config = cluster.config_of(4);
    config.data = cluster.configs[0].data.clone();
    config.peers.truncate(1);
    (config.peers[0].id, config.peers[0].address) = (config.id, config.listen.to_string());
    config.shards.replicas = 1;
    let me = info_of(&config);
    recover(&store, me).await.unwrap();
    cluster.configs[0] = config;
    cluster.start_node(0).await;
    for index in [1, 2] {
        cluster.halted(index, "throng ctl node add").await;
    }
    until("the recovered node serves", || {
        cluster.node(0).unready().is_empty()
    })
    .await;

    cluster.kill_each().await;
    cluster.start_node(1).await;
    cluster.halted(1, "throng ctl node add").await;
}
