//! Reports at a shard's leader: proposals, rate limits, metrics, the expiry of evidence and the cluster version.

use throng_protocol::cluster::reports::{ReportChange, ReportQueue, ReportsRequest};
use throng_protocol::cluster::{
    AppSettingsUpdate, ChannelInfo, Grant, ProfileRequest, Reply, Request, Requester,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{Epoch, Position, Seq};
use throng_protocol::model::{ClusterVersion, ReportReason};
use throng_protocol::rate_limit::{Kind, Scope, Target};
use throng_protocol::rpc;

use crate::rate_limits::town::{Town, burst, limit_of};
use crate::support::{TestCluster, app, until_async};

const SPAM: ReportChange = ReportChange::Add(ReportReason::Spam);

fn request(info: &ChannelInfo, grant: &Grant, seq: u64, change: ReportChange) -> Request {
    let (epoch, seq) = (Epoch(1), Seq(seq));
    Request::from(ReportsRequest::Change {
        shard: info.shard,
        channel: info.number,
        position: Position { epoch, seq },
        by: Requester::Member(grant.clone()),
        change,
        note: Default::default(),
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn only_a_new_report_is_proposed_and_charged_to_its_user() {
    const REPEATS: u64 = 60;
    let cluster = TestCluster::start_at(ClusterVersion::V4).await;
    let town = Town::create(&cluster, "town").await;
    let (edge, hall, ann, bob) = (&town.edge, &town.hall, &town.ann.grant, &town.bob.grant);
    edge.append_numbered(hall, ann, 1..=2).await;
    town.set(town.channel(), Kind::Change, burst(1)).await;
    town.set(Target::Each(Scope::User), Kind::Change, burst(1)).await;
    let proposals = cluster.metric_sum("throng_core_proposals_total").await;
    for _ in 0..REPEATS {
        assert_eq!(edge.ask(&request(hall, bob, 1, SPAM)).await, Ok(Reply::Done));
    }
    // Background tasks propose a few commands too.
    assert!(cluster.metric_sum("throng_core_proposals_total").await < proposals + REPEATS);
    let limited = edge.ask_leader(&request(hall, bob, 2, SPAM)).await;
    assert_eq!(limit_of(limited), Some((Scope::User, Kind::Change)));
    for change in [SPAM, ReportChange::Close] {
        assert_eq!(edge.ask(&request(hall, ann, 1, change)).await, Ok(Reply::Done));
    }
    assert!(cluster.metric_sum("throng_core_reports_total").await > REPEATS);
    assert!(cluster.metric_sum("throng_core_report_closes_total").await > 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn reports_are_not_supported_below_cluster_version_4() {
    let cluster = TestCluster::start_at(ClusterVersion::V3).await;
    let edge = cluster.edge();
    let (_, hall, ann) = edge.town().await;
    assert_eq!(
        edge.ask(&request(&hall, &ann, 1, SPAM)).await,
        Err(Code::NotSupported)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_leader_removes_evidence_at_a_lowered_limit_and_keeps_the_report() {
    let cluster = TestCluster::start_at(ClusterVersion::NEWEST).await;
    let town = Town::create(&cluster, "town").await;
    town.edge
        .append_numbered(&town.hall, &town.ann.grant, 1..=1)
        .await;
    town.edge
        .ask(&request(&town.hall, &town.bob.grant, 1, SPAM))
        .await
        .unwrap();
    let versions = async || {
        let read = rpc!(ReportsRequest::Read {
            shard: town.hall.shard,
            queue: ReportQueue::App(app()),
            after: Default::default(),
            limit: 1,
            filter: Default::default(),
        });
        town.admin.call(read).await.unwrap().reports[0]
            .evidence
            .versions
            .len()
    };
    assert_eq!(versions().await, 1);
    let update = AppSettingsUpdate {
        report_evidence_s: Some(Some(1)),
        ..AppSettingsUpdate::default()
    };
    town.admin
        .call(rpc!(ProfileRequest::SetSettings { app: app(), update }))
        .await
        .unwrap();
    until_async("the evidence has expired", async || versions().await == 0).await;
}
