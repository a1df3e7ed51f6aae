//! Delivery policies and presence across two edges. These steps share the cluster of `profiles`, which starts at version 2.

use std::path::Path;
use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::{Value, json};
use throng_client::{ChannelId, Client, Event, From, GroupId, OnlineState, SubscribeOptions, Update};
use throng_cluster::sdk::connect;
use throng_protocol::code::Code;
use tokio::time::{interval, timeout};

use crate::profiles::{api, assert_refused, ctl, user};
use crate::throng;

/// How long a delivery, or a change of presence, may take on a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

/// The messages of a burst: too few to be skipped under the default policy.
const BURST: u64 = 20;

fn plaza() -> GroupId {
    GroupId::new("plaza").expect("valid")
}

/// Creates the group of the other steps.
pub async fn refused_at_version_2(cluster: &Path, ann: &Client) {
    ann.create_group(&plaza()).await.expect("created");
    let online = ann.online(&plaza(), &[user("ann")]).await;
    assert_refused(online, Code::NotSupported, "upgrade finish");
    for (path, body) in [
        ("/v1/groups/plaza/delivery", r#"{"max_rate": 5}"#),
        ("/v1/groups/plaza/presence", r#"{"visible": true}"#),
    ] {
        let refusal = ctl(cluster, &["api", "PUT", path, body]);
        assert_eq!(refusal["error"]["name"], "not_supported", "{refusal}");
    }
}

/// An edge applies the group's rate, and a channel's override.
pub async fn delivery(cluster: &Path, ann: &Client, bob: &Client) {
    let [ticker, ledger] = ["ticker", "ledger"].map(|name| ChannelId::new(name).expect("valid"));
    for channel in [&ticker, &ledger] {
        ann.create_channel(&plaza(), channel).await.expect("created");
    }
    bob.join(&plaza()).await.expect("joined");
    api(cluster, "PUT", "groups/plaza/delivery", &json!({"max_rate": 2}));
    let complete = json!({"mode": "complete"});
    api(cluster, "PUT", "groups/plaza/channels/ledger/delivery", &complete);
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

/// `ann` and `bob` are members at different edges, `kim` is a member who comes and goes, `eve` is no member, and `max` does not exist.
pub async fn presence(cluster: &Path, ann: &Client, bob: &Client) {
    use OnlineState::{Offline, Online, Unknown};
    let (plaza, binary) = (plaza(), throng());
    let names = ["ann", "bob", "kim", "eve", "max"];
    let users = names.map(user);
    let eve = connect(&binary, cluster, "eve", 0).await.expect("connected");
    api(
        cluster,
        "POST",
        "groups/plaza/members",
        &json!({"users": ["kim"]}),
    );
    assert_refused(ann.online(&plaza, &users).await, Code::Forbidden, "not visible");
    api(cluster, "PUT", "groups/plaza/presence", &json!({"visible": true}));
    assert_refused(eve.online(&plaza, &users).await, Code::NotMember, "plaza");

    let for_back_end = async || {
        let found = api(cluster, "POST", "presence", &json!({"users": names}));
        let states = found["users"].as_array().into_iter().flatten();
        states.map(|user| user["state"].clone()).collect::<Value>()
    };
    until(
        for_back_end,
        json!(["online", "online", "offline", "online", "offline"]),
    )
    .await;
    let for_bob = async || bob.online(&plaza, &users).await.expect("answered");
    until(&for_bob, vec![Online, Online, Offline, Unknown, Unknown]).await;
    let kim = connect(&binary, cluster, "kim", 0).await.expect("connected");
    until(&for_bob, vec![Online, Online, Online, Unknown, Unknown]).await;
    kim.close().await;
    until(&for_bob, vec![Online, Online, Offline, Unknown, Unknown]).await;

    api(
        cluster,
        "PUT",
        "groups/plaza/presence",
        &json!({"visible": false}),
    );
    assert_refused(bob.online(&plaza, &users).await, Code::Forbidden, "not visible");
}

/// Polls, because presence has no notifications.
async fn until<T: PartialEq + std::fmt::Debug>(query: impl AsyncFn() -> T, expected: T) {
    let (mut ticks, mut last) = (interval(Duration::from_millis(100)), None);
    let poll = async {
        while last.as_ref() != Some(&expected) {
            ticks.tick().await;
            last = Some(query().await);
        }
    };
    let _ = timeout(PATIENCE, poll).await;
    assert_eq!(last, Some(expected));
}
