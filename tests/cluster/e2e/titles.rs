//! Titles in the channel list, through a running system.

use serde_json::json;
use throng_client::ChannelList;

use crate::support::{LiveList, Room, TempCluster, channel, fresh_list, group};

/// The titles of the group, its public channel and its private one; empty for none.
fn titles(list: &ChannelList) -> [&str; 3] {
    let of = |name| list.title(&group("town"), &channel(name));
    [list.group_title(&group("town")), of("hall"), of("den")].map(Option::unwrap_or_default)
}

async fn until_titles(live: &mut LiveList, expected: [&str; 3]) {
    live.until(|list| titles(list) == expected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn titles_reach_live_and_stored_lists_but_no_outsider() {
    let cluster = TempCluster::up(2);
    let set_title = |path: &str, title: &str| {
        let profile = cluster.api(
            "PATCH",
            &format!("groups/{path}/profile"),
            json!({"title": title}),
        );
        assert_eq!(profile["title"], title, "{profile}");
    };
    let (ann, bob) = (cluster.connect("ann", 0).await, cluster.connect("bob", 1).await);
    let hall = Room::create("town", &ann, &[&bob]).await;
    let members = "groups/town/channels/den/access/members";
    cluster.api("PUT", "groups/town/channels/den?private=true", json!({}));
    cluster.api("POST", members, json!({"users": ["ann"]}));
    set_title("town", "Our town");
    let (mut anns, mut bobs) = (LiveList::new(&ann), LiveList::new(&bob));
    until_titles(&mut anns, ["Our town", "", ""]).await;
    until_titles(&mut bobs, ["Our town", "", ""]).await;
    // A device that never follows the list, so that only titles change its version.
    let phone = cluster.connect("bob", 0).await;
    let mut stored = fresh_list(&phone).await;

    set_title("town/channels/den", "Secret");
    set_title("town/channels/hall", "Town hall");
    until_titles(&mut anns, ["Our town", "Town hall", "Secret"]).await;
    until_titles(&mut bobs, ["Our town", "Town hall", ""]).await;
    phone.refresh_list(&mut stored).await.expect("answered");
    assert_eq!(titles(&stored), ["Our town", "Town hall", ""]);

    // A row keeps its title through pushed updates and incremental responses.
    hall.send(&ann, "hello").await;
    bobs.until_row(&hall, |row| row.unread == 1).await;
    phone.refresh_list(&mut stored).await.expect("answered");
    assert_eq!(stored.unread().0, 1);
    for list in [&bobs.list, &stored] {
        assert_eq!(titles(list), ["Our town", "Town hall", ""]);
    }

    // Nothing but the log of profile changes announces these.
    set_title("town", "Our city");
    until_titles(&mut bobs, ["Our city", "Town hall", ""]).await;
    set_title("town/channels/hall", "");
    until_titles(&mut bobs, ["Our city", "", ""]).await;
    let later = cluster.connect("bob", 1).await;
    later.refresh_list(&mut stored).await.expect("answered");
    assert_eq!(titles(&stored), ["Our city", "", ""]);

    cluster.api("POST", members, json!({"users": ["bob"]}));
    until_titles(&mut bobs, ["Our city", "", "Secret"]).await;
    cluster.api("DELETE", &format!("{members}/bob"), json!({}));
    until_titles(&mut bobs, ["Our city", "", ""]).await;
}
