//! Clients open direct chats and block each other across two edges, in a cluster that starts at version 2.

use serde_json::json;
use throng_client::{ChannelId, Class, Client, GroupId, Signal};
use throng_cluster::nodes::Nodes;
use throng_cluster::sdk::connect;
use throng_cluster::system::blocking;
use throng_protocol::code::Code;

use crate::profiles::{api, assert_refused, ctl, user};
use crate::{START, steady, throng};

#[tokio::test(flavor = "multi_thread")]
async fn clients_open_chats_and_block_where_the_app_allows_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let at_version_2 = |example| steady(example).replace("# initial_level = 2", "initial_level = 2");
    let nodes = blocking(|| Nodes::configured(&throng(), dir.path(), 2, &[], at_version_2));
    let nodes = nodes.expect("the nodes serve");
    let (cluster, binary) = (nodes.cluster(), throng());
    ctl(&cluster, &["api-key", "add", "test", "--save"]);
    let ann = connect(&binary, &cluster, "ann", 0).await.expect("connected");
    let bob = connect(&binary, &cluster, "bob", 1).await.expect("connected");
    let open = async |client: &Client, other| client.open_direct(&user(other)).await;

    assert_refused(open(&ann, "bob").await, Code::NotSupported, "upgrade finish");
    assert_refused(ann.blocked().await, Code::NotSupported, "upgrade finish");
    blocking(|| binary.finish_upgrade(&cluster)).expect("finished");
    assert_refused(open(&ann, "bob").await, Code::Forbidden, "direct_chats");
    api(&cluster, "PATCH", "settings", &json!({"direct_chats": true}));
    assert_refused(open(&ann, "ann").await, Code::InvalidField, "different users");
    // None of these registers the name.
    assert_refused(ann.block(&user("eve")).await, Code::TargetUnknown, "eve");
    ann.unblock(&user("eve")).await.expect("nothing to do");
    assert_refused(open(&ann, "eve").await, Code::TargetUnknown, "eve");

    let (chat, same) = tokio::try_join!(open(&ann, "bob"), open(&bob, "ann")).expect("opened");
    assert_eq!(chat, same);
    block(&ann, &bob, &chat).await;

    let eve = connect(&binary, &cluster, "eve", 0).await.expect("connected");
    let before = probe(&eve, &chat).await;
    api(&cluster, "DELETE", &format!("groups/{}", chat.0), &json!({}));
    assert_eq!(
        probe(&eve, &chat).await,
        before,
        "a third user learns whether the chat exists"
    );
    assert_eq!(open(&bob, "ann").await.expect("opened"), chat);
    bob.send(&chat.0, &chat.1, "anew").await.expect("sent");
}

async fn block(ann: &Client, bob: &Client, (group, channel): &(GroupId, ChannelId)) {
    // Bob's edge caches his grant.
    bob.send(group, channel, "hello").await.expect("sent");
    ann.block(&user("bob")).await.expect("blocked");
    assert_eq!(ann.blocked().await.expect("read"), [user("bob")]);
    assert_refused(
        bob.send(group, channel, "again").await,
        Code::Forbidden,
        "has blocked",
    );
    for place in [None, Some(channel)] {
        // The SDK never retries a signal, and the edge gives it little time.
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

/// The answers that an outsider gets about a chat.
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
