//! Changes that the back end makes on management shards reach live channel lists.

use serde_json::{Value, json};
use throng_client::{ChannelList, Client, GroupId, NotifyLevel, NotifyScope, ReadUpTo};

use crate::support::{Cluster, LiveList, Room, TempCluster, group};

/// A user whose only group has the user's name.
struct Member<'a> {
    cluster: &'a Cluster,
    group: GroupId,
    laptop: LiveList,
    /// Reads fresh lists.
    phone: Client,
}

impl<'a> Member<'a> {
    /// Creates the group without the user, and starts a live list.
    async fn start(cluster: &'a Cluster, name: &str) -> Self {
        let mut this = Self {
            cluster,
            group: group(name),
            laptop: LiveList::new(&cluster.connect(name, 0).await),
            phone: cluster.phone(name).await,
        };
        this.laptop.changed().await;
        this.call("PUT", "", json!({"creator": "ann"}));
        this
    }

    /// Makes the group a capped one, whose changes pass through the inbox.
    fn capped(self) -> Self {
        self.call("PATCH", "", json!({"members_max": 9}));
        self
    }

    fn call(&self, method: &str, path: &str, body: Value) {
        self.cluster
            .api(method, &format!("groups/{}{path}", self.group), body);
    }

    /// Adds the user to the group, to a user group or to an access list.
    fn add_to(&self, path: &str) {
        self.call(
            "POST",
            &format!("{path}/members"),
            json!({"users": [self.group.as_str()]}),
        );
    }

    fn remove_from(&self, path: &str) {
        self.call("DELETE", &format!("{path}/members/{}", self.group), json!({}));
    }

    fn assign(&self, roles: &[&str]) {
        self.call(
            "PUT",
            &format!("/members/{}/roles", self.group),
            json!({"roles": roles}),
        );
    }

    fn mention(&self, kind: &str, name: &str) {
        let message = json!({"text": "look", "qualities": {"mentions": {kind: [name]}}});
        self.call("POST", "/channels/hall/messages", message);
    }

    /// Waits until the live list equals a fresh one, and both satisfy a condition.
    async fn until(&mut self, step: &str, holds: impl Fn(&ChannelList, &GroupId) -> bool) {
        let holds = |list: &ChannelList| holds(list, &self.group);
        self.laptop.converge(&self.phone, step, holds).await;
    }

    /// Waits for exactly these channels, each with its number of mentions.
    async fn until_rows(&mut self, step: &str, rows: &[(&str, u64)]) {
        self.until(step, |list, _| {
            let found = list.rows().map(|(_, row)| (row.channel.as_str(), row.mentions));
            found.eq(rows.iter().copied())
        })
        .await;
    }
}

async fn roles(mut member: Member<'_>) {
    member.call("PUT", "/channels/hall", json!({}));
    member.add_to("");
    member.until_rows("added", &[("hall", 0)]).await;
    for step in ["role deleted", "role of the same name lost"] {
        member.call("PUT", "/roles/cook", json!({"permissions": []}));
        member.assign(&["cook"]);
        member.mention("roles", "cook");
        member.until_rows("role mentioned", &[("hall", 1)]).await;
        match step {
            "role deleted" => member.call("DELETE", "/roles/cook", json!({})),
            _ => member.assign(&[]),
        }
        member.until_rows(step, &[("hall", 0)]).await;
    }
}

async fn user_groups(mut member: Member<'_>) {
    member.call("PUT", "/channels/hall", json!({}));
    member.add_to("");
    member.call("PUT", "/user-groups/staff", json!({}));
    for step in ["taken out", "user group deleted"] {
        member.add_to("/user-groups/staff");
        member.mention("user_groups", "staff");
        member.until_rows("user group mentioned", &[("hall", 1)]).await;
        match step {
            "taken out" => member.remove_from("/user-groups/staff"),
            _ => member.call("DELETE", "/user-groups/staff", json!({})),
        }
        member.until_rows(step, &[("hall", 0)]).await;
    }
}

async fn access(mut member: Member<'_>) {
    member.add_to("");
    member.call("PUT", "/channels/den?private=true", json!({}));
    member.add_to("/channels/den/access");
    member.until_rows("let in", &[("den", 0)]).await;
    member.remove_from("/channels/den/access");
    member.until_rows("put out", &[]).await;
    member.call("PUT", "/roles/cook", json!({"permissions": []}));
    member.assign(&["cook"]);
    member.call(
        "PUT",
        "/channels/den/access",
        json!({"private": true, "roles": ["cook"]}),
    );
    member.until_rows("role listed", &[("den", 0)]).await;
    member.call("DELETE", "/roles/cook", json!({}));
    member.until_rows("listed role deleted", &[]).await;
    member.call("PUT", "/channels/den/access", json!({"private": false}));
    member.until_rows("made public", &[("den", 0)]).await;
}

async fn details(mut member: Member<'_>) {
    member.add_to("");
    member.call("PATCH", "/profile", json!({"title": "Town"}));
    let titled = |list: &ChannelList, group: &GroupId| list.group_title(group) == Some("Town");
    member.until("titled", titled).await;
    let before = member.laptop.list.group_level(&member.group);
    member.call("PUT", "/notifications", json!({"level": "none"}));
    member
        .until("default level set", |list, group| {
            list.group_level(group) != before
        })
        .await;
    member.call("DELETE", "", json!({}));
    member
        .until("group without channels deleted", |list, group| {
            !titled(list, group)
        })
        .await;
}

async fn channels(mut member: Member<'_>) {
    member.add_to("");
    member.call("PUT", "/channels/hall", json!({}));
    member.until_rows("first channel created", &[("hall", 0)]).await;
    member.remove_from("");
    member.until_rows("kicked", &[]).await;
    member.add_to("");
    member.until_rows("added again", &[("hall", 0)]).await;
    member.call("DELETE", "/channels/hall", json!({}));
    member.until_rows("channel deleted", &[]).await;
}

async fn kinds(mut member: Member<'_>) {
    member.add_to("");
    member.call("PUT", "/channels/hall", json!({}));
    for (count, cap) in (1..).zip([Some(9), None, Some(9)]) {
        member.call("PATCH", "", json!({"members_max": cap}));
        member.call("POST", "/channels/hall/messages", json!({"text": "hello"}));
        member
            .until("kind changed", |list, _| list.unread().0 == count)
            .await;
    }
    details(member).await;
}

async fn conversation(mut member: Member<'_>) {
    member.add_to("");
    member.call("PUT", "/channels/hall", json!({}));
    let hall @ Room { group, channel } = &Room::hall(member.group.as_str());
    let unread = |count| move |list: &ChannelList, _: &GroupId| list.badge() == count;
    let position = hall.send(&member.phone, "first").await;
    // Messages need no request, once the notifications of the setup have passed.
    let mut count = 0;
    loop {
        let version = member.laptop.list.version().clone();
        count += 1;
        hall.send(&member.phone, "own").await;
        member.call("POST", "/channels/hall/messages", json!({"text": "hello"}));
        member.until("sent", unread(count)).await;
        if *member.laptop.list.version() == version {
            break;
        }
        assert!(count < 20, "every message caused a list request");
    }
    member
        .laptop
        .client
        .mark_all_read(&member.laptop.list)
        .await
        .expect("marked");
    member.until("all read", unread(0)).await;
    let read = ReadUpTo::in_current_generation(position);
    let marked = member.phone.mark_unread(group, channel, read).await;
    marked.expect("marked");
    member.until("marked as unread", unread(count)).await;
    let muted = Some(NotifyLevel::None.into());
    let set = member.phone.set_notifications(NotifyScope::Group(group), muted);
    set.await.expect("set");
    member.until("muted", unread(0)).await;
}

async fn erasure(mut member: Member<'_>) {
    let previews = |list: &ChannelList, sender: &str| {
        let mut last = list
            .rows()
            .filter_map(|(_, row)| row.last.as_ref()?.content.as_ref());
        last.any(|content| content.sender.as_str() == sender)
    };
    member.call("PUT", "/channels/hall", json!({}));
    member.call(
        "POST",
        "/members",
        json!({"users": [member.group.as_str(), "eve"]}),
    );
    member.call(
        "POST",
        "/channels/hall/messages",
        json!({"sender": "eve", "text": "bye"}),
    );
    member.until("sent", |list, _| previews(list, "eve")).await;
    member.cluster.api("DELETE", "users/eve", json!({}));
    member
        .until("sender erased", |list, _| previews(list, "(erased user)"))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_change_on_a_management_shard_reaches_a_live_list() {
    let cluster = TempCluster::up(1);
    let member = |name| Member::start(&cluster, name);
    // Concurrently, because each step waits for a poll.
    tokio::join!(
        async { roles(member("roles").await).await },
        async { user_groups(member("teams").await).await },
        async { access(member("access").await).await },
        async { details(member("details").await).await },
        async { channels(member("channels").await).await },
        async { roles(member("capped-roles").await.capped()).await },
        async { user_groups(member("capped-teams").await.capped()).await },
        async { access(member("capped-access").await.capped()).await },
        async { channels(member("capped-channels").await.capped()).await },
        async { conversation(member("conversation").await.capped()).await },
        async { kinds(member("kinds").await).await },
    );
    // Alone, because its call blocks for a second.
    erasure(member("erasure").await).await;
}
