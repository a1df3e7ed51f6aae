//! Signals through a running system: between clients at two edges, and from the back end of an app.

use std::time::Duration;

use serde_json::json;
use throng_client::{
    ChannelId, Client, Code, From, GroupId, Signal, Signalled, Signals, SubscribeOptions, Subscription,
    UserId,
};
use throng_cluster::sdk::connect;
use throng_cluster::status;
use throng_cluster::system::{Shape, System};
use tokio::time::timeout;

use crate::back_end::BackEnd;
use crate::{throng, up};

/// How long a signal is tried: one may be lost on the way, or while feeds move to a leader.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long one attempt is waited for; it is on its way for milliseconds.
const ATTEMPT: Duration = Duration::from_secs(2);

async fn heard(signals: &mut Signals, content_type: &str) -> Signalled {
    loop {
        let signal = signals.recv().await.expect("the client is open");
        if signal.content_type == content_type {
            return signal;
        }
    }
}

/// Signals until it is heard.
async fn until_heard(signals: &mut Signals, content_type: &str, mut signal: impl AsyncFnMut()) -> Signalled {
    let tried = async {
        loop {
            signal().await;
            if let Ok(heard) = timeout(ATTEMPT, heard(signals, content_type)).await {
                return heard;
            }
        }
    };
    timeout(PATIENCE, tried).await.expect("a signal is heard")
}

struct Town {
    group: GroupId,
    hall: ChannelId,
    ann: Client,
    bob: Client,
    _subscriptions: [Subscription; 2],
}

/// Two members, subscribed to one channel at two edges.
async fn town(folder: &std::path::Path) -> Town {
    let (group, hall) = (
        GroupId::new("town").expect("valid"),
        ChannelId::new("hall").expect("valid"),
    );
    let ann = connect(&throng(), folder, "ann", 0).await.expect("connected");
    let bob = connect(&throng(), folder, "bob", 1).await.expect("connected");
    ann.create_group(&group).await.expect("made");
    ann.create_channel(&group, &hall).await.expect("made");
    bob.join(&group).await.expect("joined");
    let subscriptions = [
        ann.subscribe(&group, &hall, From::Head).await.expect("begins"),
        bob.subscribe(&group, &hall, From::Head).await.expect("begins"),
    ];
    Town {
        group,
        hall,
        ann,
        bob,
        _subscriptions: subscriptions,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn who_is_online_hears_members_and_the_app_and_the_log_knows_nothing_of_it() {
    let folder = tempfile::tempdir().expect("a folder");
    let _system = up(folder.path(), 2);
    let town = town(folder.path()).await;
    let Town {
        group,
        hall,
        ann,
        bob,
        ..
    } = &town;
    let (mut to_ann, mut to_bob) = (ann.signals(), bob.signals());
    let typing = until_heard(&mut to_bob, "typing", async || {
        let typing = Signal::new("typing").body("…");
        ann.signal(group, Some(hall), typing).await.expect("passed on");
    });
    let typing = typing.await;
    assert_eq!(
        (typing.sender.as_str(), typing.channel.as_ref()),
        ("ann", Some(hall))
    );
    let call = until_heard(&mut to_ann, "call", async || {
        bob.signal(group, None, Signal::new("call"))
            .await
            .expect("passed on");
    });
    let call = call.await;
    assert_eq!((call.sender.as_str(), call.channel), ("bob", None));
    if let Some(back_end) = BackEnd::of(folder.path()) {
        let notice = json!({"content_type": "notice", "users": ["bob"], "text": "soon"});
        let notice = until_heard(&mut to_bob, "notice", async || {
            let passed = back_end.call("POST", "town/signals", &notice);
            assert_eq!(passed["passed"], true, "{passed}");
        });
        let notice = notice.await;
        assert_eq!((notice.sender_number.0, &notice.body[..]), (0, &b"soon"[..]));
    }
    typing_crosses_edges(folder.path(), &town).await;
    let ack = ann.send(group, hall, "the first entry").await.expect("stored");
    assert_eq!(ack.seq.0, 1, "signals take no place in the log");
}

/// Ann's typing reaches Bob's plain subscription as a signal, and a third viewer as an audience.
async fn typing_crosses_edges(folder: &std::path::Path, town: &Town) {
    let Town {
        group,
        hall,
        ann,
        bob,
        ..
    } = town;
    let eve = connect(&throng(), folder, "eve", 1).await.expect("connected");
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
        until_heard(&mut to_bob, "typing", &types).await.sender.as_str(),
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
    assert_eq!(typists, [UserId::new("ann").expect("valid")]);
}

/// The session shards of a cluster, one of which knows bob.
const SESSION_SHARDS: [u32; 2] = [201, 202];

#[tokio::test(flavor = "multi_thread")]
async fn a_member_who_follows_nothing_is_called_also_after_whoever_knew_him_was_killed() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let folder = tempfile::tempdir().expect("a folder");
    let shape = Shape {
        edges: 2,
        regions: 0,
        management: 1,
        message: 1,
        snapshot_every: 20_000,
        log_keep: 2_000,
        settings: "",
    };
    let mut system = System::start(&throng(), folder.path(), 1, shape)
        .await
        .expect("the machine lets it run");
    let cluster = system.cluster();
    let ann = connect(&throng(), &cluster, "ann", 0).await.expect("connected");
    let bob = connect(&throng(), &cluster, "bob", 1).await.expect("connected");
    let group = GroupId::new("town").expect("valid");
    ann.create_group(&group).await.expect("made");
    bob.join(&group).await.expect("joined");
    let mut to_bob = bob.signals();
    let mut call = async |content_type| {
        let heard = until_heard(&mut to_bob, content_type, async || {
            let call = Signal {
                users: vec![UserId::new("bob").expect("valid")],
                ..Signal::new(content_type)
            };
            // A shard between two leaders may not pass it on.
            let _ = ann.signal(&group, None, call).await;
        });
        let heard = heard.await;
        assert_eq!((heard.sender.as_str(), heard.channel), ("ann", None));
    };
    call("first call").await;
    for shard in SESSION_SHARDS {
        let status = status::await_whole(system.binary(), &cluster, PATIENCE).expect("a whole system");
        let leader = status.leader(shard).expect("it has a leader");
        let leader = usize::try_from(leader).expect("a small number");
        system.kill_core(leader).expect("killed");
        call("another call").await;
        system.spawn_core(leader).expect("started");
        system.await_core(leader).expect("it is back");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kicked_member_neither_signals_nor_hears() {
    let folder = tempfile::tempdir().expect("a folder");
    let _system = up(folder.path(), 2);
    let Town {
        group,
        hall,
        ann,
        bob,
        ..
    } = &town(folder.path()).await;
    let mut to_bob = bob.signals();
    let before = until_heard(&mut to_bob, "before", async || {
        let before = Signal::new("before");
        ann.signal(group, Some(hall), before).await.expect("passed on");
    });
    before.await;
    let kicked = ann.kick(group, &UserId::new("bob").expect("valid")).await;
    assert!(kicked.expect("kicked").is_done());
    ann.signal(group, Some(hall), Signal::new("behind"))
        .await
        .expect("passed on");
    let refused = bob.signal(group, Some(hall), Signal::new("still here")).await;
    assert_eq!(refused.expect_err("refused").code, Some(Code::NotMember));
    // Let in again, bob hears what is sent from then on, and nothing from between.
    bob.join(group).await.expect("joined");
    let _again = bob.subscribe(group, hall, From::Head).await.expect("begins");
    let next = async {
        loop {
            let after = Signal::new("after");
            ann.signal(group, Some(hall), after).await.expect("passed on");
            if let Ok(next) = timeout(ATTEMPT, to_bob.recv()).await {
                return next.expect("the client is open");
            }
        }
    };
    let mut next = timeout(PATIENCE, next).await.expect("a signal is heard");
    while next.content_type == "before" {
        next = to_bob.recv().await.expect("the client is open");
    }
    assert_eq!(next.content_type, "after");
}
