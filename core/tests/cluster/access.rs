//! Private channels and channel deletion: when an access change takes effect, and which requests it refuses.

use throng_protocol::cluster::{AccessChange, FeedEvent, FenceKind, PeerId, Refusal};
use throng_protocol::code::Code;
use throng_protocol::ids::{Seq, UserGroupId};

use crate::support::{
    TestCluster, TestPeer, append, change_access, channel, counted, feed_refusal, first_page, pins, user,
};

/// Commits an access change that all shards must acknowledge in time; returns its version.
async fn done(admin: &TestPeer, change: AccessChange) -> u64 {
    admin.fence(&change_access(change)).await
}

fn staff() -> UserGroupId {
    UserGroupId::new("staff").unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_completed_access_change_applies_to_old_and_new_grants() {
    let cluster = TestCluster::start().await;
    let (edge, admin) = (cluster.edge(), cluster.peer(PeerId::Admin));
    let ann = edge.create_group("town", "ann").await;
    let hall = edge.create_channel("town", "hall", ann).await;
    let bob = edge.join("bob").await;
    let before = edge.grant("town", "bob", bob).await.unwrap();
    edge.append(&hall, &before, 1, "before").await.unwrap();
    let mut feed = edge.feed(cluster.leader_of(hall.shard).await).await;
    assert!(!feed.follow(&hall, 1).await.private);

    done(&admin, AccessChange::PutUserGroup { user_group: staff() }).await;
    let closed = AccessChange::SetList {
        channel: channel("hall"),
        private: true,
        roles: Vec::new(),
        user_groups: vec![staff()],
    };
    let version = done(&admin, closed).await;
    for request in [first_page(&hall, &before), append(&hall, &before, 2, "late")] {
        assert_eq!(edge.ask_leader(&request).await, Err(Refusal::GrantStale));
    }
    let now = edge.grant("town", "bob", bob).await.unwrap();
    for request in [first_page(&hall, &now), append(&hall, &now, 2, "late")] {
        assert_eq!(edge.ask_leader(&request).await, Err(Refusal::NoAccess));
    }
    assert_eq!(edge.ask_leader(&pins(&hall, &now)).await, Err(Refusal::NoAccess));
    match feed.next().await {
        Some(FeedEvent::Fence { after, fence, .. }) => {
            assert_eq!((after, fence.version), (Seq(1), version));
            assert_eq!(fence.kind, FenceKind::Channel(hall.number));
        }
        other => panic!("{other:?}"),
    }

    // Access through a user group needs a new grant; access by name works with the existing one.
    let members = vec![(user("bob"), bob)];
    let fill = AccessChange::Fill {
        user_group: staff(),
        members: members.clone(),
    };
    done(&admin, fill).await;
    let in_staff = edge.grant("town", "bob", bob).await.unwrap();
    edge.append(&hall, &in_staff, 2, "staff").await.unwrap();
    let take_out = AccessChange::TakeOut {
        user_group: staff(),
        user: user("bob"),
        number: bob,
    };
    done(&admin, take_out).await;
    assert_eq!(
        edge.ask_leader(&first_page(&hall, &in_staff)).await,
        Err(Refusal::GrantStale)
    );
    let now = edge.grant("town", "bob", bob).await.unwrap();
    assert_eq!(
        edge.ask_leader(&first_page(&hall, &now)).await,
        Err(Refusal::NoAccess)
    );
    let let_in = AccessChange::LetIn {
        channel: channel("hall"),
        members,
    };
    done(&admin, let_in).await;
    edge.append(&hall, &now, 3, "by name").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_deleted_channel_is_unknown_its_name_free_and_its_log_removed() {
    let cluster = TestCluster::start().await;
    let (edge, admin) = (cluster.edge(), cluster.peer(PeerId::Admin));
    let (ann, hall, grant) = edge.town().await;
    edge.append(&hall, &grant, 1, "before").await.unwrap();
    let leader = cluster.leader_of(hall.shard).await;
    let mut feed = edge.feed(leader).await;
    feed.follow(&hall, 1).await;
    let delete = AccessChange::DeleteChannel {
        channel: channel("hall"),
        number: hall.number,
    };
    done(&admin, delete.clone()).await;
    done(&admin, delete).await;
    assert_eq!(feed_refusal(feed.next().await), Code::ChannelUnknown);
    for request in [first_page(&hall, &grant), append(&hall, &grant, 2, "late")] {
        assert_eq!(edge.ask(&request).await, Err(Code::ChannelUnknown));
    }
    let anew = edge.create_channel("town", "hall", ann).await;
    assert_ne!(anew.number, hall.number);
    assert_eq!(edge.append(&anew, &grant, 1, "anew").await.unwrap().seq, Seq(1));
    let observed = cluster.observed(leader);
    counted(observed, "throng_core_purges_total").await;
}
