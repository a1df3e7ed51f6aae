//! Bulk removal, and the batches in which outboxes deliver its fences.

use bytes::Bytes;
use throng_protocol::cluster::{
    ChannelInfo, FenceRequest, GroupRequest, NodeRequest, PeerId, Refusal, Reply, Request,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, NodeId, ShardId, UserId, UserNumber};
use throng_protocol::model::ClusterVersion;
use throng_state::outbox::Delivery;

use crate::support::{
    TestCluster, TestPeer, app, append, group, management_of, message_of, until_async, user,
};

const RAIDERS: u64 = 1_500;

async fn join(admin: &TestPeer, name: &str, members: &[(UserId, UserNumber)]) {
    let members = members.to_vec();
    let request = GroupRequest::JoinAll { members }.for_group(&app(), &group(name));
    assert!(matches!(admin.ask(&request).await, Ok(Reply::Joined { .. })));
}

/// The outbox records and round trips of all nodes.
async fn sent(cluster: &TestCluster) -> (u64, u64) {
    let records = cluster.metric_sum("throng_core_outbox_sent_total").await;
    let round_trips = cluster.metric_sum("throng_core_outbox_round_trips_total");
    (records, round_trips.await)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_raid_is_removed_in_batches_beside_the_kick_of_another_group() {
    let cluster = TestCluster::start().await;
    let (edge, admin) = (cluster.edge(), cluster.peer(PeerId::Admin));
    let map = edge.map().await;
    let route = |name: &str| (management_of(&map, name), message_of(&map, name, "hall"));
    let mut names = (0..1_000).map(|n| format!("village-{n}"));
    let village = names.find(|name| route(name) == route("town")).unwrap();
    let ann = edge.create_group("town", "ann").await;
    edge.create_group(&village, "ann").await;
    let hall = edge.create_channel("town", "hall", ann).await;
    edge.create_channel(&village, "hall", ann).await;

    // A management shard does not check numbers against the directory.
    let raider = |n: u64| (user(&format!("raider-{n}")), UserNumber(1_000_000 + n));
    let raiders: Vec<_> = (0..RAIDERS).map(raider).collect();
    for members in raiders.chunks(500) {
        join(&admin, "town", members).await;
    }
    let (name, number) = raider(RAIDERS - 1);
    join(&admin, &village, &[(name.clone(), number)]).await;
    let grant = edge.grant("town", name.as_str(), number).await.unwrap();

    let clean_up = async {
        for members in raiders.chunks(500) {
            let request = FenceRequest::Remove {
                members: members.to_vec(),
                joined_after_ms: None,
                note: Default::default(),
            };
            let request = request.for_group(&app(), &group("town"));
            assert_eq!(edge.ask(&request).await, Err(Code::Forbidden));
            assert!(matches!(admin.ask(&request).await, Ok(Reply::Removed { .. })));
        }
    };
    let kick = FenceRequest::Kick {
        user: name.clone(),
        number,
        by: None,
        since: None,
        note: Default::default(),
    }
    .for_group(&app(), &group(&village));
    let kick = async {
        until_async("the clean-up has begun", async || sent(&cluster).await.0 > 2).await;
        admin.ask(&kick).await
    };
    let ((), kicked) = tokio::join!(clean_up, kick);
    assert!(matches!(kicked, Ok(Reply::Fenced { .. })), "{kicked:?}");

    // Two channels were opened, and one member was kicked.
    until_async("all fences are delivered", async || {
        sent(&cluster).await.0 >= RAIDERS + 3
    })
    .await;
    let (records, round_trips) = sent(&cluster).await;
    assert!(
        records >= 50 * round_trips,
        "{records} records in {round_trips} round trips"
    );
    let late = edge.ask_leader(&append(&hall, &grant, 1, "spam")).await;
    assert_eq!(late, Err(Refusal::GrantStale));
    a_batch_ends_at_a_refused_record(&cluster, &hall).await;
}

async fn a_batch_ends_at_a_refused_record(cluster: &TestCluster, hall: &ChannelInfo) {
    // Archiving is refused for a channel that was never opened.
    let record = |number: u64, channel: ChannelNumber| -> (u64, Bytes) {
        let delivery = Delivery::Archive {
            app: app(),
            group: group("town"),
            channel,
            archived: false,
            version: number,
        };
        (number, delivery.encode(ClusterVersion::V3))
    };
    let (good, bad) = (|n| record(n, hall.number), |n| record(n, ChannelNumber(7)));
    let core = cluster.peer(PeerId::Core(NodeId(9)));
    for (records, expected) in [
        (vec![good(1), bad(2), good(3)], Reply::Delivered { count: 1 }),
        (vec![good(3), good(4)], Reply::DeliverFrom { expected: 2 }),
        // A duplicate is not applied, so it is not refused either.
        (vec![bad(1), good(2)], Reply::Delivered { count: 2 }),
    ] {
        let request = Request::Node(NodeRequest::DeliverBatch {
            shard: hall.shard,
            source: ShardId(99),
            records,
        });
        assert_eq!(core.ask(&request).await, Ok(expected));
    }
}
