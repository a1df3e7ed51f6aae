//! Node roles and pools: the placement of shards and of new channels, and the changes that are refused.

use throng_protocol::cluster::{NodesChange, PeerId, ShardsChange, ShardsReport};
use throng_protocol::ids::{AppId, NodeId, PoolId, ShardId};
use throng_protocol::placement::{DataPlane, Tenant};

use crate::emptied::Writer;
use crate::support::{TestCluster, app, group, put_app, until_async};

const POOLED: ShardId = ShardId(103);
const BALANCE: ShardsChange = ShardsChange::Balance { replicas: Some(3) };

fn pool(name: &str) -> PoolId {
    PoolId::new(name).unwrap()
}

fn add_shard(name: &str) -> ShardsChange {
    let pool = Some(pool(name));
    ShardsChange::Add { total: 3, pool }
}

fn assign(app: AppId, to: Option<&str>) -> ShardsChange {
    let group = Some(group("vip"));
    ShardsChange::Assign {
        tenant: Tenant { app, group },
        pool: to.map(pool),
    }
}

fn close(shard: ShardId) -> ShardsChange {
    ShardsChange::SetClosed { shard, closed: true }
}

fn declare(cluster: &TestCluster, index: usize, planes: Option<DataPlane>, name: Option<&str>) {
    let config = &cluster.configs[index];
    let mut settings = config.settings();
    (settings.planes, settings.pool) = (planes.map(|plane| vec![plane]), name.map(pool));
    cluster.node(index).reload(&settings, &config.peers).unwrap();
}

/// An election may hinder the change first, for another reason.
pub async fn assert_refused(cluster: &TestCluster, change: ShardsChange, cause: &str) {
    until_async(cause, async || {
        let answer = cluster.ask_shards(Some(change.clone()), false).await;
        answer.unwrap_err().what.contains(cause)
    })
    .await;
}

fn shards_on_pool_nodes(report: &ShardsReport) -> Vec<ShardId> {
    let shards = report.map.shards.iter();
    let inside = shards.filter(|shard| shard.voters.iter().any(|node| node.0 > 3));
    inside.map(|shard| shard.id).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_pool_gets_only_its_tenants_channels_and_is_dissolved_without_loss() {
    let mut cluster = TestCluster::prepare_nodes(6);
    for index in 0..6 {
        cluster.start_node(index).await;
        declare(&cluster, index, None, (index >= 3).then_some("gold"));
    }
    cluster.ready().await;
    cluster.peer(PeerId::Admin).ask(&put_app()).await.unwrap();
    assert_refused(&cluster, add_shard("gold"), "no replication factor").await;
    declare(&cluster, 0, Some(DataPlane::Message), None);
    assert_refused(&cluster, BALANCE, "the management plane would have 2").await;
    declare(&cluster, 0, None, None);
    assert_eq!(shards_on_pool_nodes(&cluster.change_shards(BALANCE).await), []);
    assert_refused(&cluster, add_shard("glod"), "no pool glod, only gold").await;
    assert_refused(&cluster, assign(app(), Some("gold")), "no open message shard").await;
    cluster.change_shards(add_shard("gold")).await;
    cluster.change_shards(close(ShardId(101))).await;
    let report = cluster.change_shards(assign(app(), Some("gold"))).await;
    assert_eq!(shards_on_pool_nodes(&report), [POOLED]);

    let edge = cluster.edge();
    for index in 0..3 {
        until_async("the node has the assignment", async || {
            edge.map_of(index).await.version >= report.map.version
        })
        .await;
    }
    let mut vip = Writer::in_group(&cluster, "vip").await;
    assert_eq!(vip.hall.shard, POOLED);
    vip.write(3).await;
    let ann = edge.create_group("town", "ann").await;
    for number in 0..8 {
        let channel = edge.create_channel("town", &format!("c{number}"), ann).await;
        assert_eq!(channel.shard, ShardId(102));
    }
    changes_that_break_the_isolation_are_refused(&cluster).await;

    cluster.change_shards(assign(app(), None)).await;
    cluster.change_shards(ShardsChange::Dissolve(pool("gold"))).await;
    let report = cluster.change_shards(BALANCE).await;
    assert_eq!(shards_on_pool_nodes(&report), []);
    assert!(report.placement.closed.contains(&POOLED));
    vip.write(1).await;
    assert_eq!(edge.history(&vip.hall).await.len(), 4);
}

async fn changes_that_break_the_isolation_are_refused(cluster: &TestCluster) {
    let moved = |shard, from, to| ShardsChange::Move {
        shard,
        from: NodeId(from),
        to: NodeId(to),
    };
    for (change, cause) in [
        (assign(app(), Some("glod")), "no pool glod"),
        (assign(AppId::new("typo").unwrap(), Some("gold")), "no app typo"),
        (moved(POOLED, 4, 1), "belongs to pool gold"),
        (moved(ShardId(101), 1, 4), "core-4 (pool gold) does not hold"),
        (close(POOLED), "last open message shard of pool gold"),
        (close(ShardId(102)), "last open message shard outside the pools"),
        (
            ShardsChange::Dissolve(pool("gold")),
            "still assigned to group vip",
        ),
    ] {
        assert_refused(cluster, change, cause).await;
    }
    until_async("the pool keeps its nodes", async || {
        let removed = cluster.change(NodesChange::Remove(NodeId(6)), true).await;
        removed.unwrap_err().what.contains("pool gold would have 2")
    })
    .await;
}
