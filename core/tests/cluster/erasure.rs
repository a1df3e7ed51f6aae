//! User erasure on core nodes: the version gate, a change of the coordinator, the backfill of its index, and requests under the old number.

use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use throng_protocol::cluster::{
    Anchor, ChannelPrefsChange, Direction, ErasurePhase, ErasureRequest, PeerId, Refusal, Request,
    UserRequest, erased_user,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{Seq, UserNumber};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::META_SHARD;
use throng_protocol::rpc;
use throng_state::limits::INDEX_BACKFILL_RECORDS_MAX;

use crate::support::{TestCluster, TestPeer, app, join, metric, page, until_async, user};

pub fn erase(name: &str, number: UserNumber) -> Request {
    Request::Erasure(ErasureRequest::Begin {
        app: app(),
        user: user(name),
        number: Some(number),
        messages: true,
    })
}

pub async fn until_erased(admin: &TestPeer, name: &str) {
    let status = rpc!(ErasureRequest::Status {
        app: app(),
        user: user(name),
    });
    until_async("the erasure is done", async || {
        let status = admin.call(status.clone()).await;
        status.is_ok_and(|status| status.phase == ErasurePhase::Done)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_erasure_needs_level_3_and_outlives_its_coordinator() {
    let mut cluster = TestCluster::start_for_failover_at(ClusterVersion::V2).await;
    let (edge, admin) = (cluster.edge(), cluster.peer(PeerId::Admin));
    let (ann, hall, grant) = edge.town().await;
    edge.append(&hall, &grant, 1, "hello").await.unwrap();
    let Err(Refusal::Code { code, text }) = admin.ask_leader(&erase("ann", ann)).await else {
        panic!("erased at level 2");
    };
    assert_eq!(code, Code::Forbidden);
    assert!(text.contains("throng ctl upgrade finish"), "{text}");
    cluster.finish_upgrade().await;
    assert_eq!(edge.ask(&erase("ann", ann)).await, Err(Code::Forbidden));

    admin.ask(&erase("ann", ann)).await.unwrap();
    let coordinator = cluster.leader_of(META_SHARD).await;
    cluster.kill(coordinator).await;
    let survivor = (coordinator + 1) % 3;
    let (edge, admin) = (edge.beginning_at(survivor), admin.beginning_at(survivor));
    until_erased(&admin, "ann").await;

    assert_eq!(
        edge.history(&hall).await,
        ["", ""],
        "the message and its deletion"
    );
    assert_ne!(edge.user("ann").await, ann);
    let join = join("town", "ann", ann);
    assert_eq!(edge.ask(&join).await, Err(Code::Forbidden));
    let send = crate::support::append(&hall, &grant, 2, "late");
    assert_eq!(edge.ask_leader(&send).await, Err(Refusal::GrantStale));
    let pin = UserRequest::Keep {
        grant,
        channel: hall.number,
        change: ChannelPrefsChange::Pin(true),
        name: None,
    };
    assert_eq!(edge.ask(&pin.into()).await, Err(Code::Forbidden));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_history_from_before_level_5_is_indexed_in_the_background() {
    const HISTORY: u64 = 3 * INDEX_BACKFILL_RECORDS_MAX as u64;
    let cluster = TestCluster::start_at(ClusterVersion::V4).await;
    let (edge, admin) = (cluster.edge(), cluster.peer(PeerId::Admin));
    let (_, hall, grant) = edge.town().await;
    let sent = stream::iter(1..=HISTORY).map(|id| edge.append(&hall, &grant, id, "text"));
    assert!(sent.buffer_unordered(64).all(async |sent| sent.is_ok()).await);
    let zoe = edge.join("zoe").await;
    let grant = edge.grant("town", "zoe", zoe).await.unwrap();
    edge.append(&hall, &grant, 1, "bye").await.unwrap();
    cluster.finish_upgrade().await;
    let total = async |name| cluster.metric_sum(name).await;
    // Raising the version takes the first of four steps.
    until_async("the backfill ends", async || {
        total("throng_core_purges_total").await >= 3
    })
    .await;
    // The leader counts a step before the followers have applied it, and read its records.
    cluster.settled(hall.shard).await;

    let reads =
        || join_all((0..3).map(|node| metric(cluster.observed(node), "throng_core_records_read_total")));
    let before = reads().await;
    admin.ask(&erase("zoe", zoe)).await.unwrap();
    until_erased(&admin, "zoe").await;
    for (after, before) in reads().await.into_iter().zip(before) {
        assert!(after - before < HISTORY, "a node read {} records", after - before);
    }
    let last = edge
        .page(&page(&hall, Anchor::Seq(Seq(HISTORY)), Direction::After, 1, None))
        .await;
    assert_eq!(
        (&last.entries[0].sender, &last.entries[0].body[..]),
        (&erased_user(), &[][..])
    );
}
