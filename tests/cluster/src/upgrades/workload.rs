//! A workload of client and Server API requests that puts each checked kind of command into the Raft logs.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use throng_client::{ChannelId, Client, Draft, From, GroupId, Mentions, Position, UserId};

use crate::ctl::Ctl;
use crate::process::Binary;
use crate::sdk;

/// The size of a long message in bytes.
const LONG: usize = 120_000;
/// The number of long messages. Together they exceed the smallest retention limit, 1 MiB.
const LONG_ONES: usize = 10;

/// The workload of one group.
#[derive(Debug, Clone, Copy)]
pub struct Workload<'a> {
    pub binary: &'a Binary,
    pub cluster: &'a Path,
    pub group: &'a str,
}

impl Workload<'_> {
    pub async fn run(self) -> Result<()> {
        self.create_group()?;
        self.send_and_change().context("messages and changes")?;
        self.use_sdk().await.context("requests through the SDK")?;
        self.restrict_access().context("access control")?;
        self.delete_resources().context("deletions")
    }

    /// Calls the Server API at a path below the group.
    fn call(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        let path = format!("groups/{}{path}", self.group);
        let response = Ctl::new(self.binary, self.cluster).api(method, &path, body)?;
        serde_json::from_str(&response).with_context(|| format!("{method} {path}"))
    }

    fn call_all(&self, requests: &[(&str, &str, Value)]) -> Result<()> {
        let mut requests = requests.iter();
        requests.try_for_each(|(method, path, body)| self.call(method, path, body).map(drop))
    }

    /// Sends a message through the Server API, and returns its id (`place`).
    fn send_text(&self, channel: &str, message: &Value) -> Result<String> {
        let response = self.call("POST", &format!("/channels/{channel}/messages"), message)?;
        let place = response["place"].as_str().map(str::to_owned);
        place.with_context(|| format!("a message without a place: {response}"))
    }

    fn create_group(&self) -> Result<()> {
        let may =
            json!({"permissions": ["send", "expand", "create_channels", "mention_all", "kick", "mute"]});
        let moderates =
            json!({"permissions": ["recall_others", "modify_others", "delete_messages", "manage"]});
        self.call_all(&[
            ("PUT", "", json!({"creator": "ann"})),
            ("POST", "/members", json!({"users": ["bob", "eve", "kim"]})),
            ("PUT", "/channels/hall", Value::Null),
            ("PUT", "/channels/side", Value::Null),
            ("PUT", "/channels/short", Value::Null),
            (
                "PUT",
                "/channels/short/retention",
                json!({"max_bytes": 1_048_576}),
            ),
            ("PUT", "/limits", json!({"mentions": 5, "expansion_keys": 20})),
            ("PUT", "/default-channel", json!({"channel": "hall"})),
            ("PUT", "/roles/everyone", may),
            ("PUT", "/roles/moderator", moderates),
            ("PUT", "/members/bob/roles", json!({"roles": ["moderator"]})),
        ])?;
        // Together these messages exceed the channel's retention limit, so retention removes the oldest.
        let long = json!({"sender": "kim", "text": "x".repeat(LONG)});
        (0..LONG_ONES).try_for_each(|_| self.send_text("short", &long).map(drop))
    }

    fn send_and_change(&self) -> Result<()> {
        let first = self.send_text("hall", &json!({"sender": "ann", "text": "welcome"}))?;
        let quotes = json!({"quote": {"place": first}, "mentions": {"users": ["ann"]}, "content_type": "text/markdown"});
        self.send_text(
            "hall",
            &json!({"sender": "bob", "text": "as ann says", "qualities": quotes}),
        )?;
        let elsewhere = json!({"quote": {"channel": "hall", "place": first}, "uncounted": true});
        self.send_text(
            "side",
            &json!({"sender": "eve", "text": "look there", "qualities": elsewhere}),
        )?;
        self.send_text(
            "hall",
            &json!({"text": "dinner!", "qualities": {"mentions": {"all": true, "roles": ["moderator"]}}}),
        )?;
        self.send_text("hall", &json!({"sender": "kim", "text": "only you", "qualities": {"targets": ["bob"], "low_priority": true}}))?;
        let [recalled, deleted] = ["wrong window", "an advertisement"];
        let recalled = self.send_text(
            "hall",
            &json!({"sender": "eve", "text": recalled, "expansion": {"a": "1"}}),
        )?;
        let deleted = self.send_text("hall", &json!({"sender": "eve", "text": deleted}))?;
        let of = |place: &str, suffix: &str| format!("/channels/hall/messages/{place}{suffix}");
        self.call_all(&[
            (
                "PUT",
                &of(&first, ""),
                json!({"text": "welcome to town", "mentions": {"users": ["eve"]}}),
            ),
            (
                "POST",
                &of(&first, "/expansion"),
                json!({"by": "bob", "set": {"like": "1"}, "remove": ["seen"]}),
            ),
            ("POST", &of(&recalled, "/recall"), json!({"by": "eve"})),
            ("DELETE", &of(&deleted, "?by=bob"), Value::Null),
        ])
    }

    /// Requests through the SDK: a user joins and writes, is muted and kicked, rejoins and leaves.
    async fn use_sdk(&self) -> Result<()> {
        let group = GroupId::new(self.group)?;
        let (hall, own) = (ChannelId::new("hall")?, ChannelId::new("club")?);
        let ann = sdk::connect(self.binary, self.cluster, "ann", 0).await?;
        let lee = sdk::connect(self.binary, self.cluster, "lee", 1).await?;
        lee.join(&group).await?;
        lee.create_channel(&group, &own).await?;
        let mut entries = lee.subscribe(&group, &hall, From::Start).await?;
        ensure!(entries.recv().await.is_some(), "nothing is delivered");
        self.change(&lee, (&group, &own)).await?;
        let lee_id = UserId::new("lee")?;
        ann.mute(&group, &lee_id, std::time::Duration::from_secs(60))
            .await?;
        ann.kick(&group, &lee_id).await?;
        lee.join(&group).await?;
        lee.leave(&group).await?;
        ann.close().await;
        lee.close().await;
        Ok(())
    }

    /// A member sends two messages, edits and extends the first, hides the second, and recalls the first.
    async fn change(&self, lee: &Client, (group, channel): (&GroupId, &ChannelId)) -> Result<()> {
        let mentions = Mentions {
            users: vec![UserId::new("ann")?],
            ..Mentions::default()
        };
        let first = lee.send(group, channel, "hello").await?;
        let first = Position {
            epoch: first.epoch,
            seq: first.seq,
        };
        let again: Draft = "again".into();
        let again = again.quoting(first).mentioning(mentions.clone());
        let second = lee.send(group, channel, again).await?;
        lee.modify(group, channel, first, "hello you").await?;
        lee.modify_mentioning(group, channel, first, "hello ann", mentions)
            .await?;
        let like = vec![("like/lee".to_owned(), String::new())];
        lee.expand(group, channel, first, like, Vec::new()).await?;
        lee.hide(group, channel, first.epoch, vec![second.seq]).await?;
        lee.recall(group, channel, first).await?;
        Ok(())
    }

    fn restrict_access(&self) -> Result<()> {
        self.call_all(&[
            ("PUT", "/channels/council?private=true", Value::Null),
            (
                "POST",
                "/channels/council/access/members",
                json!({"users": ["ann", "eve"]}),
            ),
            ("PUT", "/user-groups/staff", Value::Null),
            ("POST", "/user-groups/staff/members", json!({"users": ["bob"]})),
            (
                "PUT",
                "/channels/council/access",
                json!({"private": true, "roles": ["moderator"], "user_groups": ["staff"]}),
            ),
            (
                "POST",
                "/channels/council/messages",
                json!({"sender": "bob", "text": "among us"}),
            ),
            ("DELETE", "/channels/council/access/members/eve", Value::Null),
            ("DELETE", "/user-groups/staff/members/bob", Value::Null),
            ("PUT", "/policy", json!({"join": "closed"})),
            ("PUT", "/members/eve/mute", json!({"seconds": 3600})),
            ("PUT", "/channels/side/archive", Value::Null),
        ])
    }

    fn delete_resources(&self) -> Result<()> {
        self.call_all(&[
            ("DELETE", "/members/eve", Value::Null),
            ("DELETE", "/channels/side/archive", Value::Null),
            ("DELETE", "/user-groups/staff", Value::Null),
            ("DELETE", "/roles/moderator", Value::Null),
            ("DELETE", "/channels/club", Value::Null),
        ])?;
        let village = format!("{}-for-a-day", self.group);
        let village = Workload {
            group: &village,
            ..*self
        };
        village.call("PUT", "", &json!({"creator": "ann"}))?;
        village.call("PUT", "/channels/green", &Value::Null)?;
        village.call("DELETE", "", &Value::Null).map(drop)
    }

    /// Whether retention has removed the first message of the channel `short`.
    pub fn has_expired_messages(&self) -> Result<bool> {
        let page = self.call("GET", "/channels/short/messages?limit=1", &Value::Null)?;
        Ok(page["oldest"].as_u64() > Some(1))
    }
}
