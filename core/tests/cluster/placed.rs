//! Requests and background tasks when nodes hold only some shards, and when shards move, are added, are closed or are full.

use futures_util::future::join_all;
use throng_protocol::cluster::push::PushRequest;
use throng_protocol::cluster::{
    FeedEvent, GroupRequest, InventoryRequest, PeerId, Refusal, ShardRequest, ShardsChange, UserRequest,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{NodeId, Seq, ShardId};
use throng_protocol::placement::{ClusterMap, Plane};
use throng_protocol::push::PollCursor;
use throng_protocol::rpc;

use crate::deletion::{delete, has_draft, keep, start};
use crate::erasure::{erase, until_erased};
use crate::support::{
    SESSION, TestCluster, app, append, group, join, management_of, message_of, metric, until_async, user,
};

fn index(node: NodeId) -> usize {
    usize::try_from(node.0 - 1).unwrap()
}

/// Completes a change, and waits until every node has its map.
async fn change(cluster: &TestCluster, change: ShardsChange) -> ClusterMap {
    let (map, edge) = (cluster.change_shards(change).await.map, cluster.edge());
    for node in &map.nodes {
        until_async("the node has the map", async || {
            edge.map_of(index(node.id)).await.version >= map.version
        })
        .await;
    }
    map
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_move_ends_feeds_and_drafts_are_removed_without_a_replica_of_their_channel() {
    let cluster = TestCluster::placed(6).await;
    let (edge, admin) = (cluster.edge(), cluster.peer(PeerId::Admin));
    let map = change(&cluster, ShardsChange::Balance { replicas: None }).await;
    let voters = |shard| &map.shard(shard).unwrap().voters;
    let shared = |shard| voters(shard).iter().filter(|node| voters(SESSION).contains(node));
    let mut names = (0..100).map(|number| format!("hall{number}"));
    let name = names.find(|name| shared(message_of(&map, "town", name)).count() > 0);
    let ann = edge.create_group("town", "ann").await;
    let hall = edge.create_channel("town", &name.unwrap(), ann).await;
    let grant = edge.grant("town", "ann", ann).await.unwrap();
    keep(&edge, &grant, &hall).await.unwrap();

    let (shard, nodes) = (hall.shard, map.nodes.iter().map(|node| node.id));
    let free = nodes.filter(|node| !voters(SESSION).contains(node) && !voters(shard).contains(node));
    let mut feeds = Vec::new();
    for (&from, to) in shared(shard).zip(free) {
        let mut feed = edge.feed(index(from)).await;
        feed.follow(&hall, 0).await;
        feeds.push(feed);
        change(&cluster, ShardsChange::Move { shard, from, to }).await;
    }
    for feed in &mut feeds {
        match feed.next().await {
            Some(FeedEvent::Refused {
                refusal:
                    Refusal::NotLeader { .. }
                    | Refusal::Code {
                        code: Code::Unavailable,
                        ..
                    },
                ..
            }) => {}
            other => panic!("{other:?}"),
        }
    }

    assert!(has_draft(&edge, &grant, &hall).await);
    delete(&admin, &hall).await;
    // A new leader polls at once, which saves the wait for the next pass.
    let leader = cluster.leader_of(SESSION).await;
    let next = voters(SESSION).iter().find(|node| index(**node) != leader);
    cluster.lead(index(*next.unwrap()), SESSION).await;
    until_async("the draft is gone", async || {
        !has_draft(&edge, &grant, &hall).await
    })
    .await;
    let query = ShardRequest::Inventory(InventoryRequest::Deleted { after: 0 });
    assert_eq!(edge.ask(&query.to(shard)).await, Err(Code::Forbidden));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_channel_recreated_on_an_added_shard_has_fences_push_and_erasure() {
    let cluster = TestCluster::placed(4).await;
    let (edge, admin) = (cluster.edge(), cluster.peer(PeerId::Admin));
    let (ann, bob) = (edge.create_group("town", "ann").await, edge.user("bob").await);
    edge.ask(&join("town", "bob", bob)).await.unwrap();
    let old = edge.create_channel("town", "hall", ann).await;
    let of_bob = edge.grant("town", "bob", bob).await.unwrap();
    let leave = GroupRequest::Leave { number: bob }.for_group(&app(), &group("town"));
    edge.ask(&leave).await.unwrap();

    let before: Vec<ShardId> = edge.map().await.shard_ids(Plane::Message).collect();
    let total = u32::try_from(before.len() + 1).unwrap();
    let map = change(&cluster, ShardsChange::Add { total, pool: None }).await;
    for &shard in &before {
        change(&cluster, ShardsChange::SetClosed { shard, closed: true }).await;
    }
    assert_eq!(edge.create_channel("town", "hall", ann).await, old);
    let grant = edge.grant("town", "ann", ann).await.unwrap();
    let first = edge
        .append(&old, &grant, 1, "a closed shard serves")
        .await
        .unwrap();
    delete(&admin, &old).await;
    let new = edge.create_channel("town", "hall", ann).await;
    assert!(!before.contains(&new.shard));
    let grant = edge.grant("town", "ann", ann).await.unwrap();
    let second = edge.append(&new, &grant, 1, "hello").await.unwrap();
    assert!(second.epoch > first.epoch && second.seq == Seq(1));
    assert_eq!(
        edge.append(&old, &grant, 2, "late").await,
        Err(Code::ChannelUnknown)
    );
    assert_eq!(
        edge.ask_leader(&append(&new, &of_bob, 1, "gone")).await,
        Err(Refusal::GrantStale)
    );

    let poll = rpc!(PushRequest::Poll {
        shard: new.shard,
        owner: management_of(&map, "town"),
        apps: vec![app()],
        cursor: Some(PollCursor::default()),
    });
    let answer = cluster.node(0).back_ends().call_for_push(poll.request()).await;
    let (_, channels) = poll.decode_result(answer).unwrap();
    assert!(channels.len() == 1 && channels[0].after == Seq(0), "{channels:?}");

    admin.ask(&erase("ann", ann)).await.unwrap();
    until_erased(&admin, "ann").await;
    assert_eq!(edge.history(&new).await, ["", ""], "the message and its deletion");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_message_shard_that_the_map_lacks_is_a_retryable_error() {
    let cluster = TestCluster::start().await;
    let (edge, unknown) = (cluster.edge(), ShardId(150));
    let read_all = UserRequest::ReadAll {
        app: app(),
        user: user("ann"),
        number: edge.user("ann").await,
        shards: vec![(unknown, 5)],
    };
    let leader = cluster.leader_of(SESSION).await;
    for request in [ShardRequest::News { since: 0 }.to(unknown), read_all.into()] {
        match edge.ask_node(leader, &request).await {
            Some(Err(
                Refusal::NotLeader { .. }
                | Refusal::Code {
                    code: Code::Unavailable,
                    ..
                },
            )) => {}
            other => panic!("{request:?}: {other:?}"),
        }
    }
}

async fn until_all_export(cluster: &TestCluster, name: &str, value: u64) {
    for index in 0..cluster.nodes.len() {
        until_async(name, async || {
            metric(cluster.observed(index), name).await == value
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn new_channels_avoid_a_full_shard_while_another_is_open() {
    let cluster = TestCluster::prepare_nodes(5);
    let cluster = start(cluster, |settings| settings.storage.shard_full_bytes = 1 << 20).await;
    // Two of the nodes then learn of a shard's size only from heartbeats.
    let map = change(&cluster, ShardsChange::Balance { replicas: Some(3) }).await;
    let edge = cluster.edge();
    let (ann, hall, grant) = edge.town().await;
    let other = map
        .shard_ids(Plane::Message)
        .find(|shard| *shard != hall.shard)
        .unwrap();
    for id in 1..=11 {
        edge.append(&hall, &grant, id, &"x".repeat(100_000))
            .await
            .unwrap();
    }
    until_all_export(&cluster, "throng_core_full_shards ", 1).await;
    let sizes = cluster.ask_shards(None, false).await.unwrap().sizes;
    assert!(
        (1_100_000..1_110_000).contains(&sizes.bytes[&hall.shard]),
        "{sizes:?}"
    );
    assert_eq!(sizes.full, [hall.shard].into());

    let create = async |group: String| {
        edge.create_group(&group, "ann").await;
        for name in (0..50).map(|number| format!("new{number}")) {
            assert_eq!(edge.create_channel(&group, &name, ann).await.shard, other);
        }
    };
    join_all((0..20).map(|number| create(format!("group{number}")))).await;
    until_all_export(&cluster, "throng_core_full_pools ", 0).await;

    change(
        &cluster,
        ShardsChange::SetClosed {
            shard: other,
            closed: true,
        },
    )
    .await;
    until_all_export(&cluster, "throng_core_full_pools ", 1).await;
    assert_eq!(edge.create_channel("town", "late", ann).await.shard, hall.shard);

    delete(&cluster.peer(PeerId::Admin), &hall).await;
    until_all_export(&cluster, "throng_core_full_shards ", 0).await;
    let report = cluster.ask_shards(None, false).await.unwrap();
    assert_eq!(report.placement.closed, [other].into());
}
