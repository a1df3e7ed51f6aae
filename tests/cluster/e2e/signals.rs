//! Signals through a running system: between clients at two edges, and from the back end of an app.

use std::time::Duration;

use serde_json::json;
use throng_client::{Client, From, Signal, Signalled, Signals, SubscribeOptions};
use throng_cluster::status;
use throng_cluster::system::{Shape, System};
use tokio::time::timeout;

use crate::support::{Cluster, PATIENCE, Room, TempCluster, group, user};
use crate::throng;

/// The timeout of one attempt. A signal normally takes milliseconds.
const ATTEMPT: Duration = Duration::from_secs(2);

async fn next_of_type(signals: &mut Signals, content_type: &str) -> Signalled {
    loop {
        let signal = signals.recv().await.expect("the client is open");
        if signal.content_type == content_type {
            return signal;
        }
    }
}

/// Repeats a signal until it arrives: one may be lost on the way, or while feeds move to a leader.
async fn until_received(
    signals: &mut Signals,
    content_type: &str,
    mut signal: impl AsyncFnMut(),
) -> Signalled {
    let tried = async {
        loop {
            signal().await;
            if let Ok(received) = timeout(ATTEMPT, next_of_type(signals, content_type)).await {
                return received;
            }
        }
    };
    timeout(PATIENCE, tried).await.expect("a signal arrives")
}

#[tokio::test(flavor = "multi_thread")]
async fn signals_of_members_and_the_back_end_reach_online_users_and_are_not_logged() {
    let cluster = TempCluster::up(2);
    let (ann, bob) = (cluster.connect("ann", 0).await, cluster.connect("bob", 1).await);
    let room @ Room { group, channel: hall } = &Room::create("town", &ann, &[&bob]).await;
    let _subscriptions = [room.subscribe(&ann).await, room.subscribe(&bob).await];
    let (mut to_ann, mut to_bob) = (ann.signals(), bob.signals());
    let typing = until_received(&mut to_bob, "typing", async || {
        let typing = Signal::new("typing").body("…");
        ann.signal(group, Some(hall), typing).await.expect("passed on");
    });
    let typing = typing.await;
    assert_eq!(
        (typing.sender.as_str(), typing.channel.as_ref()),
        ("ann", Some(hall))
    );
    let call = until_received(&mut to_ann, "call", async || {
        bob.signal(group, None, Signal::new("call"))
            .await
            .expect("passed on");
    });
    let call = call.await;
    assert_eq!((call.sender.as_str(), call.channel), ("bob", None));
    let notice = until_received(&mut to_bob, "notice", async || {
        let notice = json!({"content_type": "notice", "users": ["bob"], "text": "soon"});
        assert_eq!(cluster.api("POST", "groups/town/signals", notice)["passed"], true);
    });
    let notice = notice.await;
    assert_eq!((notice.sender_number.0, &notice.body[..]), (0, &b"soon"[..]));
    typing_crosses_edges(&cluster, room, &ann, &bob).await;
    let ack = ann.send(group, hall, "the first entry").await.expect("stored");
    assert_eq!(ack.seq.0, 1, "signals take no place in the log");
}

/// Ann's typing reaches Bob's plain subscription as a signal, and a third viewer as an audience.
async fn typing_crosses_edges(cluster: &Cluster, room: &Room, ann: &Client, bob: &Client) {
    let Room { group, channel: hall } = room;
    let eve = cluster.connect("eve", 1).await;
    eve.join(group).await.expect("joined");
    let options = SubscribeOptions::default().audience(true);
    let subscription = eve.subscribe_with(group, hall, From::Head, options).await;
    let subscription = subscription.expect("begins");
    let (mut audience, mut to_bob) = (subscription.audience(), bob.signals());
    let types = async || {
        ann.signal(group, Some(hall), Signal::typing())
            .await
            .expect("accepted")
    };
    assert_eq!(
        until_received(&mut to_bob, "typing", &types)
            .await
            .sender
            .as_str(),
        "ann"
    );
    let seen = async {
        loop {
            let seen = audience.wait_for(|seen| seen.typing == 1 && seen.viewers == Some(3));
            if let Ok(seen) = timeout(ATTEMPT, seen).await {
                return seen.expect("the client is open").typists.clone();
            }
            types().await;
        }
    };
    let typists = timeout(PATIENCE, seen)
        .await
        .expect("the audience names a typist");
    assert_eq!(typists, [user("ann")]);
}

/// The cluster's session shards, one of which holds Bob's presence.
const SESSION_SHARDS: [u32; 2] = [201, 202];

#[tokio::test(flavor = "multi_thread")]
async fn a_signal_reaches_an_unsubscribed_member_after_a_session_shard_failover() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let shape = Shape {
        edges: 2,
        regions: 0,
        management: 1,
        message: 1,
        snapshot_every: 20_000,
        log_keep: 2_000,
        settings: "",
    };
    let mut system = System::start(&throng(), dir.path(), 1, shape)
        .await
        .expect("the run can be set up");
    let cluster = Cluster::at(system.cluster());
    let (ann, bob) = (cluster.connect("ann", 0).await, cluster.connect("bob", 1).await);
    let group = group("town");
    ann.create_group(&group).await.expect("made");
    bob.join(&group).await.expect("joined");
    let mut to_bob = bob.signals();
    let mut call = async |content_type| {
        let received = until_received(&mut to_bob, content_type, async || {
            let call = Signal {
                users: vec![user("bob")],
                ..Signal::new(content_type)
            };
            // The signal may fail while the shard has no leader.
            let _ = ann.signal(&group, None, call).await;
        });
        let received = received.await;
        assert_eq!((received.sender.as_str(), received.channel), ("ann", None));
    };
    call("first call").await;
    for shard in SESSION_SHARDS {
        let status =
            status::await_whole(system.binary(), &cluster.dir, PATIENCE).expect("all replicas catch up");
        let leader = status.leader(shard).expect("it has a leader");
        let leader = usize::try_from(leader).expect("a small number");
        system.kill_core(leader).expect("killed");
        call("another call").await;
        system.spawn_core(leader).expect("started");
        system.await_core(leader).expect("it is back");
    }
}
