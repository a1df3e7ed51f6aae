//! Delivery policies and presence across two edges. These steps share the cluster of `profiles`, which starts at version 2.

use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::{Value, json};
use throng_client::{ChannelId, Client, Code, Event, From, GroupId, OnlineState, SubscribeOptions, Update};
use tokio::time::timeout;

use crate::support::{Cluster, assert_refused, channel, eventually, group, until, user};

/// How long a delivery, or a change of presence, may take on a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

/// The number of messages in a burst. It is small enough that the default policy skips none of them.
const BURST: u64 = 20;

/// The group of these steps, which Ann has created before the upgrade.
pub fn plaza() -> GroupId {
    group("plaza")
}

/// An edge applies the group's rate, and a channel's override.
pub async fn delivery(cluster: &Cluster, ann: &Client, bob: &Client) {
    let [ticker, ledger] = ["ticker", "ledger"].map(channel);
    for channel in [&ticker, &ledger] {
        ann.create_channel(&plaza(), channel).await.expect("created");
    }
    bob.join(&plaza()).await.expect("joined");
    cluster.api("PUT", "groups/plaza/delivery", json!({"max_rate": 2}));
    let complete = json!({"mode": "complete"});
    cluster.api("PUT", "groups/plaza/channels/ledger/delivery", complete);
    assert!(delivered_of_burst(ann, bob, &ticker).await < BURST);
    assert_eq!(delivered_of_burst(ann, bob, &ledger).await, BURST);
}

/// How many messages of a burst reach a subscriber that allows skipping.
async fn delivered_of_burst(sender: &Client, reader: &Client, channel: &ChannelId) -> u64 {
    let (plaza, options) = (plaza(), SubscribeOptions::default().allow_skip(true));
    let subscribed = reader.subscribe_with(&plaza, channel, From::Head, options);
    let mut subscription = subscribed.await.expect("subscribed");
    let burst = (0..BURST).map(|_| sender.send(&plaza, channel, "goal"));
    try_join_all(burst).await.expect("stored");
    let (mut delivered, mut skipped) = (0, 0);
    while delivered + skipped < BURST {
        match timeout(PATIENCE, subscription.recv_update())
            .await
            .expect("in time")
        {
            Some(Update::Event(Event::Delivery(_))) => delivered += 1,
            Some(Update::Skipped(skip)) => skipped += u64::from(skip.messages),
            other => panic!("unexpected: {other:?}"),
        }
    }
    delivered
}

/// `ann` and `bob` are members at different edges, `kim` connects and disconnects, `eve` is no member, and `max` does not exist.
pub async fn presence(cluster: &Cluster, ann: &Client, bob: &Client) {
    use OnlineState::{Offline, Online, Unknown};
    let plaza = plaza();
    let names = ["ann", "bob", "kim", "eve", "max"];
    let users = names.map(user);
    let eve = cluster.connect("eve", 0).await;
    cluster.api("POST", "groups/plaza/members", json!({"users": ["kim"]}));
    assert_refused(ann.online(&plaza, &users).await, Code::Forbidden, "not visible");
    cluster.api("PUT", "groups/plaza/presence", json!({"visible": true}));
    assert_refused(eve.online(&plaza, &users).await, Code::NotMember, "plaza");

    let for_back_end = || {
        let found = cluster.api("POST", "presence", json!({"users": names}));
        let states = found["users"].as_array().into_iter().flatten();
        states.map(|user| user["state"].clone()).collect::<Value>()
    };
    let expected = json!(["online", "online", "offline", "online", "offline"]);
    until(for_back_end, |states| *states == expected);
    let until_kim_is = async |state| {
        let expected = [Online, Online, state, Unknown, Unknown];
        let for_bob = async || bob.online(&plaza, &users).await.expect("answered");
        let seen = timeout(PATIENCE, eventually(for_bob, |states| *states == expected)).await;
        assert!(seen.is_ok(), "never {expected:?}");
    };
    until_kim_is(Offline).await;
    let kim = cluster.connect("kim", 0).await;
    until_kim_is(Online).await;
    kim.close().await;
    until_kim_is(Offline).await;

    cluster.api("PUT", "groups/plaza/presence", json!({"visible": false}));
    assert_refused(bob.online(&plaza, &users).await, Code::Forbidden, "not visible");
}
