//! The cluster version (`level`) rises only when all nodes support it.

use throng_protocol::cluster::bans::{BanRequest, BanUsers};
use throng_protocol::cluster::{
    BACKUP_LANE, BackupEvent, ClusterVersions, FIRST_VERSION, FenceRequest, NodeRequest, PeerId, Reply,
    Request, UpgradeBlocker, UpgradeReply, UpgradeRequest, decode,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{EdgeId, NodeId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::rpc;

use crate::support::{TestCluster, TestPeer, app, group, quick_failover, until_async};

const EDGE: PeerId = PeerId::Edge(EdgeId(2));

impl TestCluster {
    /// Starts three nodes that bootstrap their cluster at `level`. After a restart they run with the default settings.
    pub async fn start_at(level: ClusterVersion) -> Self {
        crate::deletion::start(Self::prepare(), |settings| {
            settings.initial_level = Some(level.number())
        })
        .await
    }

    /// [`Self::start_at`] with [`quick_failover`].
    pub async fn start_for_failover_at(level: ClusterVersion) -> Self {
        let mut cluster = Self::prepare();
        cluster.configs.iter_mut().for_each(quick_failover);
        crate::deletion::start(cluster, |settings| settings.initial_level = Some(level.number())).await
    }
}

impl TestPeer {
    async fn finish(&self, without: &[u64]) -> (u16, Vec<(PeerId, UpgradeBlocker)>) {
        let without = without.iter().copied().map(EdgeId).collect();
        let seen = self.call(rpc!(UpgradeRequest::Finish { without })).await.unwrap();
        (seen.level, seen.blockers().collect())
    }

    /// Waits until each core node's survey of the cluster's versions satisfies `is`, since any node may handle the next request.
    async fn until(&self, what: &str, is: impl Fn(&ClusterVersions) -> bool) {
        let survey = Request::Node(NodeRequest::Upgrade(UpgradeRequest::Survey {
            without: Vec::new(),
        }));
        let agrees = async |index| match self.ask_node(index, &survey).await {
            Some(Ok(Reply::Upgrade(UpgradeReply::Cluster(versions)))) => is(&versions),
            _ => false,
        };
        until_async(what, async || {
            agrees(0).await && agrees(1).await && agrees(2).await
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_edge_of_the_first_release_blocks_the_upgrade_and_is_refused_after_it() {
    upgrade_past_an_edge_of(&[FIRST_VERSION]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_edge_of_the_second_release_blocks_the_upgrade_and_is_refused_after_it() {
    upgrade_past_an_edge_of(&[10, 9, FIRST_VERSION]).await;
}

async fn upgrade_past_an_edge_of(versions: &[u16]) {
    let mut cluster = TestCluster::start_at(ClusterVersion::V1).await;
    let admin = cluster.peer(PeerId::Admin);
    let older = cluster.peer_speaking(EDGE, versions);
    assert!(!older.map_of(0).await.shards.is_empty());
    let removal = FenceRequest::Remove {
        members: Vec::new(),
        joined_after_ms: None,
        note: Default::default(),
    };
    let removal = removal.for_group(&app(), &group("town"));
    assert_eq!(admin.ask(&removal).await, Err(Code::NotSupported));
    let ban = BanRequest::Ban(BanUsers::default()).for_group(&app(), &group("town"));
    assert_eq!(admin.ask(&ban).await, Err(Code::NotSupported));
    assert_eq!(
        admin.finish(&[2]).await,
        (1, vec![(EDGE, UpgradeBlocker::Older)]),
        "it is there"
    );
    drop(older);
    admin
        .until("the edge has gone", |seen| {
            seen.blockers().eq([(EDGE, UpgradeBlocker::Away)])
        })
        .await;
    assert_eq!(admin.finish(&[]).await, (1, vec![(EDGE, UpgradeBlocker::Away)]));
    assert_eq!(
        admin.finish(&[2]).await,
        (ClusterVersion::NEWEST.number(), vec![])
    );
    let newest = Some(ClusterVersion::NEWEST.number());
    let has_risen = |seen: &ClusterVersions| {
        let mut cores = seen
            .nodes
            .iter()
            .filter(|node| matches!(node.peer, PeerId::Core(_)));
        cores.all(|node| (node.format, node.level) == (newest, newest))
    };
    admin.until("all replicas have the level", has_risen).await;
    let older = cluster.peer_speaking(EDGE, versions);
    for index in 0..3 {
        let why = older.refused_by(index).await.expect("it is refused");
        assert!(why.ends_with("start edge 2 with the newer release"), "{why}");
    }
    let tool = cluster.peer_speaking(PeerId::Admin, versions);
    let answer = tool.ask(&Request::Node(NodeRequest::Status)).await;
    assert!(
        matches!(answer, Ok(Reply::Status(_))),
        "scripts go on: {answer:?}"
    );
    let (_writer, mut backup) = tool.lane(0, BACKUP_LANE).await;
    let event = decode(&backup.next().await.unwrap().unwrap()).unwrap();
    assert!(
        matches!(&event, BackupEvent::Failed(why) if why.ends_with("upgrade it")),
        "it cannot write the new format"
    );
    // After a restart, the format of the data directory keeps the older edge out.
    cluster.kill(1).await;
    cluster.start_node(1).await;
    assert!(older.refused_by(1).await.is_some());
    cluster.ready().await;
    admin.until("the node is back", has_risen).await;
    assert_eq!(
        admin.finish(&[]).await.0,
        ClusterVersion::NEWEST.number(),
        "asked for again"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_unreachable_core_node_blocks_the_upgrade() {
    let mut cluster = TestCluster::start_for_failover_at(ClusterVersion::V1).await;
    let admin = cluster.peer(PeerId::Admin);
    cluster.kill(2).await;
    let third = PeerId::Core(NodeId(3));
    assert_eq!(admin.finish(&[]).await, (1, vec![(third, UpgradeBlocker::Away)]));
    cluster.start_node(2).await;
    cluster.ready().await;
    admin
        .until("all are there", |seen| seen.blockers().next().is_none())
        .await;
    assert_eq!(admin.finish(&[]).await, (ClusterVersion::NEWEST.number(), vec![]));
}

/// Whether all core nodes report this format, and this level in all their replicas.
fn all_at(seen: &ClusterVersions, level: ClusterVersion) -> bool {
    let level = Some(level.number());
    seen.nodes
        .iter()
        .all(|node| (node.format, node.level) == (level, level))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_new_cluster_is_at_the_newest_level_once_it_is_ready() {
    let cluster = TestCluster::start().await;
    let admin = cluster.peer(PeerId::Admin);
    for index in 0..3 {
        let level = admin.call_node(index, rpc!(UpgradeRequest::Level)).await;
        assert_eq!(level, ClusterVersion::NEWEST.number());
    }
    admin
        .until("all replicas have it", |seen| {
            all_at(seen, ClusterVersion::NEWEST)
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_upgrade_gives_up_on_a_dead_node_which_catches_up_if_it_returns() {
    let mut cluster = TestCluster::start_for_failover_at(ClusterVersion::V2).await;
    let admin = cluster.peer(PeerId::Admin);
    admin
        .until("it starts as configured", |seen| all_at(seen, ClusterVersion::V2))
        .await;
    let older = cluster.peer_speaking(PeerId::Core(NodeId(3)), &[10]);
    cluster.kill(2).await;
    // `older` acts like a paused node of the previous release: it holds a connection open and answers nothing.
    let (_writer, mut reader) = older.lane(0, throng_protocol::cluster::REQUEST_LANE).await;
    let (edges, cores) = (Vec::new(), vec![NodeId(3)]);
    let finish = rpc!(UpgradeRequest::FinishWithout { edges, cores });
    let seen = admin.call(finish).await.unwrap();
    assert_eq!(seen.level, ClusterVersion::NEWEST.number());
    let closed = tokio::time::timeout(crate::support::TIMEOUT, reader.next()).await;
    assert!(closed.unwrap().is_err() && older.refused_by(0).await.is_some());
    cluster.start_node(2).await;
    admin
        .until("it has caught up", |seen| all_at(seen, ClusterVersion::NEWEST))
        .await;
}
