//! The page's back end: what an app's own back end does for its clients, through the Server API.
//!
//! Anyone with the page's key may sign in under any name, so a request's `user` is taken on trust.

use std::path::PathBuf;
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use throng_admin::token;
use throng_client::{Code, GroupId, UserId};
use throng_server::push::vapid;
use tokio::sync::Mutex;

use super::refusal::{Refusal, check_name};
use crate::up::api::{Api, ApiError, group_path, ignore_code, segment};
use crate::up::demo::{self, DemoAdmission};
use crate::up::web;

/// The group of all users, and its first channel.
const LOBBY: &str = "lobby";
const LOBBY_CHANNEL: &str = "general";

/// The only channel of a direct chat.
const DIRECT_CHANNEL: &str = "direct";

/// Groups in the directory.
const GROUPS_MAX: usize = 200;

/// Pages of 500 groups that are scanned for the directory. Each group costs a lookup.
const GROUP_PAGES_MAX: usize = 4;

/// Concurrent Server API requests for one request of the page.
pub const LOOKUPS_IN_FLIGHT: usize = 16;

/// The state of the routes.
#[derive(Debug)]
pub struct BackEnd {
    pub api: Arc<Api>,
    pub demo: Option<DemoAdmission>,
    /// The key of the provider `webpush`.
    pub web_push_key_file: Option<PathBuf>,
    /// Held from the check that a channel's name is unused until the channel exists, because creating one is idempotent.
    pub channel_creation: Mutex<()>,
}

#[derive(Debug, Deserialize)]
pub struct UserRequest {
    user: String,
}

#[derive(Debug, Deserialize)]
pub struct GroupRequest {
    group: String,
}

#[derive(Debug, Deserialize)]
pub struct InvitationRequest {
    group: String,
    code: String,
}

#[derive(Debug, Deserialize)]
pub struct DirectRequest {
    user: String,
    with: String,
}

impl BackEnd {
    /// `GET /connect`: the edges' addresses, the hash of their certificate, and the public key for Web Push.
    pub fn connect(&self) -> Result<Value, Refusal> {
        let cluster = self.api.cluster();
        let hash = web::certificate_hash(&cluster.tls).map_err(|error| {
            let message = format!("The certificate of the edges cannot be read: {error}.");
            Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, message)
        })?;
        Ok(json!({
            "edges": cluster.edges,
            "certificate": hash,
            // The page's content security policy blocks other URLs.
            "webSockets": cluster.web_sockets.iter().filter(|url| url.starts_with("ws://127.0.0.1:")).collect::<Vec<_>>(),
            "demo": self.demo.is_some(),
            "web_push_key": self.web_push_key_file.as_ref().and_then(|path| vapid::public_key(path).ok()),
        }))
    }

    /// `POST /token`.
    pub fn token(&self, UserRequest { user }: UserRequest) -> Result<String, Refusal> {
        check_name("user", UserId::new(&user))?;
        token::sign(&self.api.cluster(), &user, token::LIFETIME)
            .map_err(|failure| Refusal::invalid(format!("Nobody can sign in: {}.", failure.what)))
    }

    /// `POST /enter`: adds the user to the common groups, and returns the channel to open first.
    pub async fn sign_in(&self, UserRequest { user }: UserRequest) -> Result<Value, Refusal> {
        check_name("user", UserId::new(&user))?;
        if self.demo.is_some() && demo::is_reserved(&user) {
            return Err(Refusal::forbidden(
                "This name belongs to the demo; choose another one.",
            ));
        }
        self.join_lobby(&user).await?;
        if let Some(admission) = &self.demo
            && admission.admit(&self.api, &user).await?
        {
            return Ok(json!({ "group": demo::GROUP, "channel": demo::WELCOME }));
        }
        Ok(json!({ "group": LOBBY, "channel": LOBBY_CHANNEL }))
    }

    async fn join_lobby(&self, user: &str) -> Result<(), ApiError> {
        let api = &self.api;
        let lobby = group_path(LOBBY);
        if ignore_code(Code::GroupUnknown, api.join(LOBBY, user).await)?.is_none() {
            // A concurrent sign-in may create it first.
            ignore_code(
                Code::AlreadyExists,
                api.put(&lobby, json!({ "creator": user })).await,
            )?;
            api.join(LOBBY, user).await?;
        }
        let channel = format!("{lobby}/channels/{LOBBY_CHANNEL}");
        if ignore_code(Code::ChannelUnknown, api.get(&channel).await)?.is_none() {
            api.put(&channel, json!({})).await?;
        }
        // Both fail below cluster version 3. Chat works without them, and the next sign-in retries.
        let _ = api.grant_member_list(LOBBY).await;
        let _ = api.show_presence(LOBBY).await;
        Ok(())
    }

    /// `GET /groups`: the groups that anyone may join.
    pub async fn groups(&self) -> Result<Value, Refusal> {
        let (mut groups, mut path, mut more) = (Vec::new(), "groups".to_owned(), false);
        for _ in 0..GROUP_PAGES_MAX {
            let page = self.api.get(&path).await?;
            let names = Vec::<String>::deserialize(&page["groups"]).unwrap_or_default();
            let open: Vec<Value> = stream::iter(names)
                .map(|group| self.directory_entry(group))
                .buffered(LOOKUPS_IN_FLIGHT)
                .filter_map(|entry| std::future::ready(entry.transpose()))
                .take(GROUPS_MAX + 1 - groups.len())
                .try_collect()
                .await?;
            groups.extend(open);
            more = groups.len() > GROUPS_MAX || page["next"].is_string();
            match page["next"].as_str() {
                Some(next) if groups.len() <= GROUPS_MAX => path = format!("groups?after={}", segment(next)),
                _ => break,
            }
        }
        groups.truncate(GROUPS_MAX);
        Ok(json!({ "groups": groups, "more": more }))
    }

    /// `None` for a group that is closed, was just deleted, or has a name that no URL can hold.
    async fn directory_entry(&self, group: String) -> Result<Option<Value>, ApiError> {
        let path = group_path(&group);
        let info = match self.api.get(&path).await {
            Ok(info) if info["policy"]["join"] == "open" => info,
            Err(error) if !matches!(error.code, Code::GroupUnknown | Code::InvalidField) => {
                return Err(error);
            }
            _ => return Ok(None),
        };
        // There are no titles below cluster version 3.
        let display_info = self.api.get(&format!("{path}/profile")).await.unwrap_or_default();
        let [title, topic] = ["title", "topic"].map(|field| display_info[field].as_str().unwrap_or_default());
        Ok(Some(
            json!({ "group": group, "title": title, "topic": topic, "members": info["members"] }),
        ))
    }

    /// `POST /invitation`: the title and size of the group to which a code invites, for a visitor who has not signed in.
    /// `null` for a code that is not valid.
    pub async fn invitation(&self, request: InvitationRequest) -> Result<Value, Refusal> {
        let InvitationRequest { group, code } = request;
        check_name("group", GroupId::new(&group))?;
        // In a URL these would name another route, even if percent-encoded.
        if matches!(code.as_str(), "" | "." | "..") {
            return Ok(Value::Null);
        }
        let path = format!("{}/invitations/{}", group_path(&group), segment(&code));
        let invalid = [Code::Forbidden, Code::GroupUnknown, Code::InvalidField];
        match self.api.get(&path).await {
            Err(error) if invalid.contains(&error.code) => Ok(Value::Null),
            preview => Ok(preview?),
        }
    }

    /// `POST /member-list`: lets all members of a group list its members and see which are online.
    pub async fn member_list(&self, GroupRequest { group }: GroupRequest) -> Result<Value, Refusal> {
        check_name("group", GroupId::new(&group))?;
        self.api.grant_member_list(&group).await?;
        self.api.show_presence(&group).await?;
        Ok(json!({}))
    }

    /// `POST /direct`: creates a closed group of two, whose name is the same whichever of them starts it.
    ///
    /// Only the page of release `524a827` calls it. The current one sends `OpenDirect`.
    pub async fn direct(&self, DirectRequest { user, with }: DirectRequest) -> Result<Value, Refusal> {
        check_name("user", UserId::new(&user))?;
        check_name("user", UserId::new(&with))?;
        if user == with {
            return Err(Refusal::invalid("You cannot start a direct chat with yourself."));
        }
        let group = format!("{} & {}", (&user).min(&with), (&user).max(&with));
        if GroupId::new(&group).is_err() {
            return Err(Refusal::invalid(
                "Your two names together are too long for a direct chat.",
            ));
        }
        let api = &self.api;
        let path = group_path(&group);
        // Any other error, as below cluster version 3, says nothing about the user.
        let profile = api.get(&format!("users/{}/profile", segment(&with))).await;
        if profile.is_err_and(|error| error.status == StatusCode::NOT_FOUND) {
            let message = format!("Nobody named {with} has signed in yet.");
            return Err(Refusal::new(StatusCode::NOT_FOUND, message));
        }
        self.check_blocks(&user, std::slice::from_ref(&with)).await?;
        // The other user may have started it.
        let created = api.put(&path, json!({ "creator": user })).await;
        let info = ignore_code(Code::AlreadyExists, created)?;
        // Any client may create a group of this name, and would then read along.
        let page = api.get(&format!("{path}/members?limit=3")).await?;
        let mut members = page["members"].as_array().into_iter().flatten();
        if members.any(|member| member["user"] != *user && member["user"] != *with) {
            let message = "Another group has the name that this direct chat needs.";
            return Err(Refusal::new(StatusCode::CONFLICT, message));
        }
        api.put(&format!("{path}/policy"), json!({ "join": "closed" }))
            .await?;
        // The two are equals. A creator has all permissions, and loses them through a kick.
        if info.is_some_and(|info| info["creator"] == *user && info["members"] == 1) {
            api.delete(&format!("{path}/members/{}", segment(&user))).await?;
        }
        api.post(&format!("{path}/members"), json!({ "users": [user, with] }))
            .await?;
        api.put(&format!("{path}/channels/{DIRECT_CHANNEL}"), json!({}))
            .await?;
        // Fails below cluster version 3, where the chat works without it.
        let _ = api.show_presence(&group).await;
        Ok(json!({ "group": group, "channel": DIRECT_CHANNEL }))
    }
}
