//! A user's groups, which are spread over all management shards, in pages.

use serde_json::json;

use crate::support::{TempCluster, group};

#[tokio::test(flavor = "multi_thread")]
async fn a_user_finds_all_groups_on_a_new_device() {
    let cluster = TempCluster::up(2);
    let [phone, laptop] = cluster.devices("ann").await;
    // Create more groups than the SDK fetches in one page.
    let names: Vec<String> = (0..104).map(|number| format!("group {number:03}")).collect();
    let groups: Vec<_> = names.iter().map(|name| group(name)).collect();
    for group in &groups {
        phone.create_group(group).await.expect("created");
    }
    assert_eq!(laptop.all_groups().await.expect("listed"), groups);
    let rest = laptop.groups(Some(&groups[4])).await.expect("listed");
    assert_eq!((&rest.groups[..], rest.more), (&groups[5..], false));

    let first = json!({"groups": names[..5], "next": "group 004"});
    assert_eq!(cluster.get("users/ann/groups?limit=5"), first);
    assert_eq!(
        cluster.get("users/ann/groups?after=group%20004")["groups"],
        json!(names[5..])
    );
    assert_eq!(
        cluster.get("users/nobody/groups"),
        json!({"groups": [], "next": null})
    );
}
