//! Unread counts through a running system: on devices at two edges, and for the back end.

use serde_json::json;
use throng_client::{Client, Draft, Position, Seq};

use crate::support::{Cluster, Room, TempCluster, fresh_list, read_at, user};

#[tokio::test(flavor = "multi_thread")]
async fn unread_counts_agree_across_devices_and_with_the_server_api() {
    let cluster = TempCluster::up(2);
    let ([phone, laptop], bob) = (cluster.devices("ann").await, cluster.connect("bob", 1).await);
    let hall @ Room { group, channel } = &Room::create("town", &phone, &[&bob]).await;
    let unread =
        async |client: &Client| client.unread(group, None).await.expect("answered").channels[0].unread;
    hall.send(&phone, "own").await;
    let (first, second) = (hall.send(&bob, "one").await, hall.send(&bob, "two").await);
    let last = hall.send(&bob, "three").await;
    assert_eq!([unread(&laptop).await, unread(&bob).await], [3, 1]);
    hall.hide(&phone, second).await;
    assert_eq!(unread(&laptop).await, 2);

    let read = phone.mark_read(group, channel, read_at(last)).await;
    assert_eq!((read.expect("stored"), unread(&laptop).await), (read_at(last), 0));
    let back = laptop.mark_unread(group, channel, read_at(first)).await;
    let back = back.expect("stored");
    assert_eq!(
        (back.position, back.generation, unread(&phone).await),
        (first, 1, 1)
    );
    // The phone still reports in the old generation.
    let late = phone.mark_read(group, channel, read_at(last)).await;
    assert_eq!((late.expect("stored"), unread(&phone).await), (back, 1));

    totals_omit_hidden_channels(&cluster, &phone, &bob).await;
    an_empty_channel_can_be_hidden(&phone, &hall.add(&phone, "attic").await).await;
}

/// The group `town` has one unread message.
async fn totals_omit_hidden_channels(cluster: &Cluster, ann: &Client, bob: &Client) {
    let crew @ Room { group, channel } = &Room::create("crew", bob, &[ann]).await;
    let expect = async |in_crew: u64| {
        let totals = ann.unread_groups(None).await.expect("answered").groups;
        let totals = Vec::from_iter(totals.iter().map(|total| (total.group.as_str(), total.unread)));
        assert_eq!(totals, [("crew", in_crew), ("town", 1)]);
        let counted = cluster.get("users/ann/unread?channels=true");
        assert_eq!(counted["unread"], in_crew + 1);
        assert_eq!(counted["groups"]["crew"].as_u64().unwrap_or(0), in_crew);
        assert_eq!(counted["channels"][0]["group"] == "crew", in_crew > 0);
    };
    for _ in 0..4 {
        crew.send(bob, "hi").await;
    }
    expect(4).await;
    let both = json!({"unread": 5, "mentions": 0, "badge": 5, "thread_unread": 0, "thread_mentions": 0, "badge_with_threads": 5,
        "groups": {"crew": 4, "town": 1}});
    assert_eq!(cluster.get("users/ann/unread"), both);
    let none = json!({"unread": 0, "mentions": 0, "badge": 0, "thread_unread": 0, "thread_mentions": 0, "badge_with_threads": 0,
        "groups": {}});
    assert_eq!(cluster.get("users/nobody/unread"), none);

    // Only a message that the user can read brings a hidden channel back.
    let only_for = |name| Draft::from("hi").only_for(vec![user(name)]);
    let end = crew.send(bob, only_for("bob")).await;
    ann.hide_channel(group, channel, end).await.expect("hidden");
    crew.send(bob, only_for("bob")).await;
    expect(0).await;
    crew.send(bob, only_for("ann")).await;
    expect(5).await;
}

/// Hiding a channel at its end works without any message, where the end has seq 0. In any other log seq 0 unhides.
async fn an_empty_channel_can_be_hidden(ann: &Client, attic @ Room { group, channel }: &Room) {
    let row = async || fresh_list(ann).await.get(group, channel).expect("listed").clone();
    // Unlike a list, this request waits for the log of the new channel.
    ann.unread(group, None).await.expect("answered");
    let (epoch, seq) = (row().await.epoch, Seq(0));
    let start = Position { epoch, seq };
    ann.hide_channel(group, channel, start).await.expect("hidden");
    assert!(row().await.hidden);
    ann.unhide_channel(group, channel).await.expect("shown");
    assert!(!row().await.hidden);
    ann.hide_channel(group, channel, start).await.expect("hidden");
    let first = attic.send(ann, "hi").await;
    assert!(!row().await.hidden);
    attic.hide(ann, first).await;
    ann.hide_channel(group, channel, start).await.expect("shown");
    assert!(!row().await.hidden);
}
