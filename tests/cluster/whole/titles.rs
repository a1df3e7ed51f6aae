//! Titles in the channel list, through a running system.

use serde_json::json;
use throng_client::{ChannelId, ChannelList, Client, GroupId};
use throng_cluster::sdk::connect;
use tokio::time::{Duration, timeout};

use crate::back_end::BackEnd;
use crate::{throng, up};

/// How long an update may take on a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

fn town() -> GroupId {
    GroupId::new("town").expect("valid")
}

fn channel(name: &str) -> ChannelId {
    ChannelId::new(name).expect("valid")
}

/// The titles of the group, its public channel and its private one; empty for none.
fn titles(list: &ChannelList) -> [&str; 3] {
    let of = |name| list.title(&town(), &channel(name));
    [list.group_title(&town()), of("hall"), of("den")].map(Option::unwrap_or_default)
}

/// Follows a live list until a condition holds.
async fn until(client: &Client, list: &mut ChannelList, holds: impl Fn(&ChannelList) -> bool) {
    let wait = async {
        while !holds(list) {
            client.list_changed(list).await.expect("answered");
        }
    };
    let waited = timeout(PATIENCE, wait).await;
    assert!(waited.is_ok(), "{list:?}");
}

fn set_title(back_end: &BackEnd, path: &str, title: &str) {
    let answer = back_end.call("PATCH", &format!("{path}/profile"), &json!({"title": title}));
    assert_eq!(answer["title"], title, "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn titles_reach_live_and_stored_lists_but_no_outsider() {
    let folder = tempfile::tempdir().expect("a folder");
    let _system = up(folder.path(), 2);
    let Some(back_end) = BackEnd::of(folder.path()) else {
        return;
    };
    let device = async |user: &str, edge| {
        connect(&throng(), folder.path(), user, edge)
            .await
            .expect("connected")
    };
    let (ann, bob) = (device("ann", 0).await, device("bob", 1).await);
    let (town, hall) = (town(), channel("hall"));
    ann.create_group(&town).await.expect("created");
    bob.join(&town).await.expect("joined");
    for name in ["hall", "den"] {
        ann.create_channel(&town, &channel(name)).await.expect("created");
    }
    let members = "town/channels/den/access/members";
    back_end.call("POST", members, &json!({"users": ["ann"]}));
    back_end.call("PUT", "town/channels/den/access", &json!({"private": true}));
    set_title(&back_end, "town", "Our town");
    let (mut anns, mut bobs) = (ChannelList::default(), ChannelList::default());
    until(&ann, &mut anns, |list| titles(list) == ["Our town", "", ""]).await;
    until(&bob, &mut bobs, |list| titles(list) == ["Our town", "", ""]).await;
    // A device that never follows the list, so that only titles change its version.
    let (phone, mut stored) = (device("bob", 0).await, ChannelList::default());
    phone.refresh_list(&mut stored).await.expect("answered");

    set_title(&back_end, "town/channels/den", "Secret");
    set_title(&back_end, "town/channels/hall", "Town hall");
    until(&ann, &mut anns, |list| {
        titles(list) == ["Our town", "Town hall", "Secret"]
    })
    .await;
    until(&bob, &mut bobs, |list| {
        titles(list) == ["Our town", "Town hall", ""]
    })
    .await;
    phone.refresh_list(&mut stored).await.expect("answered");
    assert_eq!(titles(&stored), ["Our town", "Town hall", ""]);

    // A row keeps its title through pushed updates and incremental responses.
    ann.send(&town, &hall, "hello").await.expect("stored");
    let is_unread = |list: &ChannelList| list.get(&town, &hall).is_some_and(|row| row.unread == 1);
    until(&bob, &mut bobs, is_unread).await;
    phone.refresh_list(&mut stored).await.expect("answered");
    assert!(is_unread(&stored));
    assert_eq!(
        [titles(&bobs), titles(&stored)],
        [["Our town", "Town hall", ""]; 2]
    );

    // Nothing but the log of profile changes announces these.
    set_title(&back_end, "town", "Our city");
    until(&bob, &mut bobs, |list| {
        titles(list) == ["Our city", "Town hall", ""]
    })
    .await;
    set_title(&back_end, "town/channels/hall", "");
    until(&bob, &mut bobs, |list| titles(list) == ["Our city", "", ""]).await;
    let later = device("bob", 1).await;
    later.refresh_list(&mut stored).await.expect("answered");
    assert_eq!(titles(&stored), ["Our city", "", ""]);

    back_end.call("POST", members, &json!({"users": ["bob"]}));
    until(&bob, &mut bobs, |list| titles(list) == ["Our city", "", "Secret"]).await;
    back_end.call("DELETE", &format!("{members}/bob"), &json!({}));
    until(&bob, &mut bobs, |list| titles(list) == ["Our city", "", ""]).await;
}
