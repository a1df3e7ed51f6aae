//! Changes that the back end makes on management shards reach live channel lists.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use throng_client::{ChannelId, ChannelList, Client, GroupId, NotifyLevel, NotifyScope, Position, ReadUpTo};
use throng_cluster::sdk::{connect, visit};
use tokio::time::timeout;

use crate::back_end::BackEnd;
use crate::{throng, up};

/// How long a list may take to converge on a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

/// After this time without an update the fresh list is read again: an erasure completes in the background.
const RECHECK: Duration = Duration::from_secs(2);

/// A user whose only group has the user's name.
struct Member<'a> {
    back_end: &'a BackEnd,
    group: GroupId,
    /// Keeps `list` live.
    laptop: Client,
    list: ChannelList,
    /// Reads fresh lists.
    phone: Client,
}

impl<'a> Member<'a> {
    /// Creates the group without the user, and starts a live list.
    async fn start(back_end: &'a BackEnd, folder: &Path, name: &str) -> Self {
        let mut this = Self {
            back_end,
            group: GroupId::new(name).expect("valid"),
            laptop: connect(&throng(), folder, name, 0).await.expect("connected"),
            list: ChannelList::default(),
            phone: visit(&throng(), folder, name, 1).await.expect("connected"),
        };
        this.laptop.list_changed(&mut this.list).await.expect("answered");
        this.call("PUT", "", json!({"creator": "ann"}));
        this
    }

    /// Makes the group a capped one, whose changes pass through the inbox.
    fn capped(self) -> Self {
        self.call("PATCH", "", json!({"members_max": 9}));
        self
    }

    fn call(&self, method: &str, path: &str, body: Value) {
        let answer = self
            .back_end
            .call(method, &format!("{}{path}", self.group), &body);
        assert!(answer["error"].is_null(), "{method} {path}: {answer}");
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
        let wait = async {
            loop {
                let mut fresh = ChannelList::default();
                self.phone.refresh_list(&mut fresh).await.expect("answered");
                let is_same = fresh.rows().eq(self.list.rows());
                if is_same && holds(&fresh, &self.group) && holds(&self.list, &self.group) {
                    return;
                }
                if let Ok(changed) = timeout(RECHECK, self.laptop.list_changed(&mut self.list)).await {
                    changed.expect("answered");
                }
            }
        };
        assert!(timeout(PATIENCE, wait).await.is_ok(), "{step}: {:#?}", self.list);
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
    let before = member.list.group_level(&member.group);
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
    let (group, hall) = (member.group.clone(), ChannelId::new("hall").expect("valid"));
    let unread = |count| move |list: &ChannelList, _: &GroupId| list.badge() == count;
    let ack = member.phone.send(&group, &hall, "first").await.expect("stored");
    let position = Position {
        epoch: ack.epoch,
        seq: ack.seq,
    };
    // Messages need no request, once the notifications of the setup have passed.
    let mut count = 0;
    loop {
        let version = member.list.version().clone();
        count += 1;
        member.phone.send(&group, &hall, "own").await.expect("stored");
        member.call("POST", "/channels/hall/messages", json!({"text": "hello"}));
        member.until("sent", unread(count)).await;
        if *member.list.version() == version {
            break;
        }
        assert!(count < 20, "every message caused a list request");
    }
    member.laptop.mark_all_read(&member.list).await.expect("marked");
    member.until("all read", unread(0)).await;
    let read = ReadUpTo::in_current_generation(position);
    member
        .phone
        .mark_unread(&group, &hall, read)
        .await
        .expect("marked");
    member.until("marked as unread", unread(count)).await;
    let muted = Some(NotifyLevel::None.into());
    member
        .phone
        .set_notifications(NotifyScope::Group(&group), muted)
        .await
        .expect("set");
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
    let answer = member.back_end.delete("users/eve");
    assert!(answer["error"].is_null(), "{answer}");
    member
        .until("sender erased", |list, _| previews(list, "(erased user)"))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_change_on_a_management_shard_reaches_a_live_list() {
    let folder = tempfile::tempdir().expect("a folder");
    let _system = up(folder.path(), 1);
    let Some(back_end) = BackEnd::of(folder.path()) else {
        return;
    };
    let member = |name| Member::start(&back_end, folder.path(), name);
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
