//! Clients open direct chats and block each other across two edges. These steps share the cluster of `profiles`.

use serde_json::json;
use throng_client::{ChannelId, Class, Client, Code, GroupId, Signal};

use crate::START;
use crate::support::{Cluster, assert_refused, user};

pub async fn open_and_block(cluster: &Cluster, ann: &Client, bob: &Client) {
    let open = async |client: &Client, other| client.open_direct(&user(other)).await;
    assert_refused(open(ann, "bob").await, Code::Forbidden, "direct_chats");
    cluster.api("PATCH", "settings", json!({"direct_chats": true}));
    assert_refused(open(ann, "ann").await, Code::InvalidField, "different users");
    // Eve is an unknown user, and none of these requests registers her name.
    assert_refused(ann.block(&user("eve")).await, Code::TargetUnknown, "eve");
    ann.unblock(&user("eve")).await.expect("nothing to do");
    assert_refused(open(ann, "eve").await, Code::TargetUnknown, "eve");

    let (chat, same) = tokio::try_join!(open(ann, "bob"), open(bob, "ann")).expect("opened");
    assert_eq!(chat, same);
    block(ann, bob, &chat).await;

    let eve = cluster.connect("eve", 0).await;
    let before = probe(&eve, &chat).await;
    cluster.api("DELETE", &format!("groups/{}", chat.0), json!({}));
    assert_eq!(
        probe(&eve, &chat).await,
        before,
        "a third user learns whether the chat exists"
    );
    assert_eq!(open(bob, "ann").await.expect("opened"), chat);
    bob.send(&chat.0, &chat.1, "anew").await.expect("sent");
}

async fn block(ann: &Client, bob: &Client, (group, channel): &(GroupId, ChannelId)) {
    // This send makes Bob's edge cache his grant before he is blocked.
    bob.send(group, channel, "hello").await.expect("sent");
    ann.block(&user("bob")).await.expect("blocked");
    assert_eq!(ann.blocked().await.expect("read"), [user("bob")]);
    assert_refused(
        bob.send(group, channel, "again").await,
        Code::Forbidden,
        "has blocked",
    );
    for place in [None, Some(channel)] {
        // Retry here, because the SDK never retries a signal, and the edge's timeout for one is short.
        let decided = async {
            loop {
                match bob.signal(group, place, Signal::new("wave")).await {
                    Err(error) if error.class == Class::Retryable => {}
                    outcome => break outcome,
                }
            }
        };
        let outcome = tokio::time::timeout(START, decided).await.expect("in time");
        assert_refused(outcome, Code::Forbidden, "");
    }
    assert_refused(bob.open_direct(&user("ann")).await, Code::Forbidden, "ann");
    ann.send(group, channel, "bye").await.expect("sent");
    ann.unblock(&user("bob")).await.expect("unblocked");
    bob.send(group, channel, "sorry").await.expect("sent");
    assert!(ann.blocked().await.expect("read").is_empty());
}

/// The errors that a third user gets for requests about a chat.
async fn probe(eve: &Client, (group, channel): &(GroupId, ChannelId)) -> String {
    let errors = (
        eve.join(group).await.expect_err("refused"),
        eve.leave(group).await.expect_err("refused"),
        eve.rights(group).await.expect_err("refused"),
        eve.group_profile(group).await.expect_err("refused"),
        eve.create_channel(group, channel).await.expect_err("refused"),
        eve.send(group, channel, "hello").await.expect_err("refused"),
    );
    format!("{errors:?}")
}
