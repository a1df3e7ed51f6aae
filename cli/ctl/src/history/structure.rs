//! Applies the lines of a history file that are not messages.
//!
//! The lines have been [reduced](super::reconcile) to what has changed, and an empty text clears its field. Every request is idempotent.
//! None opens a group, reopens a channel or shortens a ban.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use hyper::Method;
use serde_json::{Value, json};
use throng_admin::datetime;
use throng_output::failure::Failure;
use throng_protocol::cluster::MEMBERS_PAGE_MAX;

use super::format::compact;
use crate::bulk::client::{Backoff, Client, Refusal, escape};

/// Lines per call of [`apply`], and users per request.
pub const PAGE_LINES: usize = MEMBERS_PAGE_MAX as usize;

/// The Server API's limit of profiles per request.
pub const PROFILES_MAX: usize = 100;

/// Roles are assigned member by member, with this many requests in flight. Other lines keep the file's order.
const MEMBERS_IN_FLIGHT: usize = 8;

/// Creates a group that has no creator, and is then kicked, so that no member gains a creator's rights.
const PLACEHOLDER_CREATOR: &str = "(history import)";

/// The steps in dependency order, each with the type of its lines.
pub const STEPS: [(&str, Step); 10] = [
    ("user", Step::Profiles),
    ("group", Step::Groups),
    ("role", Step::Roles),
    ("ban", Step::Bans),
    ("member", Step::Members),
    ("user_group", Step::UserGroups),
    ("channel", Step::Channels),
    ("access", Step::Access),
    ("group", Step::DefaultChannels),
    ("direct", Step::Directs),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Profiles,
    Groups,
    Roles,
    Bans,
    Members,
    UserGroups,
    Channels,
    Access,
    DefaultChannels,
    Directs,
}

/// Why a line was not applied.
enum SkipReason {
    Line(Box<Refusal>),
    Run(Failure),
}

impl From<Refusal> for SkipReason {
    fn from(refusal: Refusal) -> Self {
        Self::Line(Box::new(refusal))
    }
}

impl From<Failure> for SkipReason {
    fn from(failure: Failure) -> Self {
        Self::Run(failure)
    }
}

/// Applies validated lines of one step. Returns the refused ones with their reasons.
pub async fn apply(
    client: &Client<'_>,
    step: Step,
    lines: &[(u64, Value)],
) -> Result<Vec<(u64, String)>, Failure> {
    let (size, concurrency) = match step {
        Step::Profiles => (PROFILES_MAX, 1),
        Step::Members => (PAGE_LINES, MEMBERS_IN_FLIGHT),
        _ => (PAGE_LINES, 1),
    };
    let mut refused = Vec::new();
    let runs = lines.chunk_by(|a, b| a.1["group"] == b.1["group"]);
    for batch in runs.flat_map(|run| run.chunks(size)) {
        let all = Vec::from_iter(batch.iter().map(|(_, line)| line));
        let is_done = match Line(client, all[0]).send_batch(step, &all).await {
            Err(SkipReason::Run(failure)) => return Err(failure),
            result => result.unwrap_or(false),
        };
        // A refused batch is repeated line by line, which names the line at fault.
        let mut results = stream::iter(
            batch
                .iter()
                .filter(|(_, line)| !is_done || line["roles"].is_array()),
        )
        .map(|(number, line)| async move { (*number, Line(client, line).apply(step).await) })
        .buffered(concurrency);
        while let Some((number, result)) = results.next().await {
            match result {
                Ok(()) => {}
                Err(SkipReason::Line(refusal)) => refused.push((number, refusal.failure.what)),
                Err(SkipReason::Run(failure)) => return Err(failure),
            }
        }
    }
    Ok(refused)
}

/// Refuses an existing group of another creator, whose members would get the history of another team.
pub fn check_creator(line: &Value, group: &Value) -> Result<(), Failure> {
    match group["creator"].as_str() {
        Some(other) if other != PLACEHOLDER_CREATOR && line["creator"] != other => {
            let message = format!("the group exists, and was created by {other}");
            let next = "rename the group in the file or in the converter's names.json, or name that creator to import into it";
            Err(Failure::new(message, text(&line["group"]), next))
        }
        _ => Ok(()),
    }
}

/// Sends a request, and repeats it until its change is in force on all shards. A null `body` sends none.
pub async fn commit(
    client: &Client<'_>,
    method: Method,
    path: &str,
    body: &Value,
) -> Result<Result<(), Refusal>, Failure> {
    let body = body.as_object().map(|_| body.to_string()).unwrap_or_default();
    let mut backoff = Backoff::start();
    loop {
        match client
            .call_path::<Value>(method.clone(), path, body.clone())
            .await?
        {
            Ok(response) if response["done"] == false => {
                let failure = Failure::new("a change of rights has not reached all shards", path, "");
                client.back_off(&mut backoff, failure, Duration::ZERO).await?;
            }
            response => return Ok(response.map(drop)),
        }
    }
}

pub fn channel_path(group: impl Display, channel: impl Display) -> String {
    format!("/v1/groups/{}/channels/{}", escape(group), escape(channel))
}

/// Creates or finds a direct chat, and returns the path of its channel.
pub async fn direct(
    client: &Client<'_>,
    user: impl Display,
    other: impl Display,
) -> Result<Result<String, Refusal>, Failure> {
    let path = format!("/v1/direct/{}/{}", escape(user), escape(other));
    let chat = client.call_path::<Value>(Method::PUT, &path, "").await?;
    Ok(chat.map(|chat| channel_path(text(&chat["group"]), text(&chat["channel"]))))
}

/// Archives or reopens a channel.
pub async fn archive(
    client: &Client<'_>,
    channel_path: &str,
    archived: bool,
) -> Result<Result<(), Refusal>, Failure> {
    let method = if archived { Method::PUT } else { Method::DELETE };
    commit(client, method, &format!("{channel_path}/archive"), &Value::Null).await
}

/// The string in a field; empty if it is absent.
pub fn text(field: &Value) -> &str {
    field.as_str().unwrap_or_default()
}

/// The list in a field; empty if it is absent.
pub fn items(field: &Value) -> &[Value] {
    field.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Those fields of an object that are set. The others are omitted, because null or an empty string would clear them.
pub fn pick(object: &Value, names: &[&str]) -> Value {
    let fields = names.iter().map(|name| (*name, &object[*name]));
    let set = fields.filter(|(_, field)| field.as_str() != Some(""));
    compact(&BTreeMap::from_iter(set))
}

/// Those fields of a line that are to be written, including empty texts.
fn changes(line: &Value, names: &[&str]) -> Value {
    compact(&BTreeMap::from_iter(
        names.iter().map(|name| (*name, &line[*name])),
    ))
}

/// The fields of a profile that are set.
pub fn profile(user: &Value) -> Value {
    pick(user, &["user", "display_name", "avatar_url", "data"])
}

/// A line, and the client that applies it. Routes are relative to the line's group.
struct Line<'a>(&'a Client<'a>, &'a Value);

impl Line<'_> {
    /// Returns whether the step has a route for many lines.
    async fn send_batch(&self, step: Step, lines: &[&Value]) -> Result<bool, SkipReason> {
        if step == Step::Profiles {
            let fields = ["user", "display_name", "avatar_url", "data"];
            let profiles = Vec::from_iter(lines.iter().map(|line| changes(line, &fields)));
            let body = json!({ "profiles": profiles }).to_string();
            self.0
                .call_path::<Value>(Method::PATCH, "/v1/profiles", body)
                .await??;
        } else if step == Step::Members {
            let users = Vec::from_iter(lines.iter().map(|line| &line["user"]));
            let body = json!({ "users": users });
            self.send(Method::POST, "/members", body).await?;
        }
        Ok(matches!(step, Step::Profiles | Step::Members))
    }

    async fn apply(&self, step: Step) -> Result<(), SkipReason> {
        let client = self.0;
        let line = self.1;
        let route = |list: &str, field: &str| format!("/{list}/{}", escape(text(&line[field])));
        let channel = route("channels", "channel");
        let user_group = route("user-groups", "user_group");
        match step {
            Step::Profiles => self.send_batch(step, &[line]).await.map(drop),
            Step::Groups => self.create_group().await,
            Step::Roles => {
                let body = json!({ "permissions": items(&line["permissions"]) });
                self.put(&route("roles", "role"), body).await
            }
            Step::Bans => {
                let ban = self.ban(&line["user"]).await?;
                let end_of = |ban: &Value| ban["until_ms"].as_u64().unwrap_or(u64::MAX);
                if end_of(line) > ban.as_ref().map_or_else(datetime::now_ms, end_of) {
                    let mut terms = pick(line, &["until_ms"]);
                    // A longer ban keeps the lock and the reason of the one that it replaces.
                    for field in ["locked", "staff", "reason"] {
                        if let Some(value) = ban.as_ref().and_then(|ban| ban.get(field)) {
                            terms[field] = value.clone();
                        }
                    }
                    self.put(&route("bans", "user"), terms).await
                } else {
                    Ok(())
                }
            }
            Step::Members => {
                let mut result = self.send_batch(step, &[line]).await.map(drop);
                if result.is_ok() && line["roles"].is_array() {
                    let roles = route("members", "user") + "/roles";
                    result = self.put(&roles, json!({ "roles": line["roles"] })).await;
                }
                self.ignore_if_banned(&line["user"], result).await
            }
            Step::UserGroups => {
                self.put(&user_group, Value::Null).await?;
                self.add_users(&format!("{user_group}/members")).await
            }
            Step::Channels => self.create_channel(&channel).await,
            Step::Access => self.add_users(&format!("{channel}/access/members")).await,
            Step::DefaultChannels => self.finish_group().await,
            Step::Directs => {
                let chat = direct(client, text(&line["users"][0]), text(&line["users"][1]));
                Ok(chat.await?.map(drop)?)
            }
        }
    }

    async fn create_group(&self) -> Result<(), SkipReason> {
        let line = self.1;
        let path = self.path("");
        let creator = line["creator"].as_str().unwrap_or(PLACEHOLDER_CREATOR);
        let policy = pick(line, &["join", "invitations"]);
        if self.0.find(&path).await?.is_none() {
            let body = json!({ "creator": creator, "members_max": line["members_max"] });
            let mut with_policy = body.clone();
            with_policy["policy"] = policy.clone();
            let first = if line["join"].is_null() {
                &body
            } else {
                &with_policy
            };
            match self.put("", first.clone()).await {
                // Below cluster version 5 a creation takes no policy, and every new group is open. Older releases lack the field.
                Err(SkipReason::Line(refusal))
                    if ["not_supported", "invalid_field"].contains(&refusal.name()) =>
                {
                    self.put("", body).await?;
                }
                created => created?,
            }
        }
        let group: Value = self.0.get(&path).await?;
        if line["members_max"].is_u64() && line["members_max"] != group["members_max"] {
            self.send(Method::PATCH, "", pick(line, &["members_max"])).await?;
        }
        if group["creator"] == PLACEHOLDER_CREATOR {
            let member = format!("/members/{}", escape(PLACEHOLDER_CREATOR));
            self.send(Method::DELETE, &member, Value::Null).await?;
        }
        // A policy only becomes stricter, so a locked group stays locked.
        if line["join"] == "closed" && (line["invitations"] != true || group["policy"]["join"] == "open") {
            self.put("/policy", policy).await?;
        }
        self.set_title_and_topic("/profile").await
    }

    /// Sets the fields of a group that name a channel or a member.
    async fn finish_group(&self) -> Result<(), SkipReason> {
        let line = self.1;
        if let Some(name) = line["default_channel"].as_str() {
            self.put("/default-channel", json!({ "channel": name })).await?;
        }
        if line["hands_over"] == true {
            self.send(Method::PATCH, "", pick(line, &["creator"])).await?;
        }
        Ok(())
    }

    async fn create_channel(&self, route: &str) -> Result<(), SkipReason> {
        let line = self.1;
        let private = self.1["private"] == true;
        // Only the line of an existing channel has this field.
        if line["sets_access"].is_null() {
            // One request, so that a private channel is never public. It is refused if a public channel has the name.
            self.put(&format!("{route}?private={private}"), Value::Null)
                .await?;
        }
        let has_rules = line["roles"].is_array() || line["user_groups"].is_array();
        if line["sets_access"].as_bool().unwrap_or(private && has_rules) {
            let mut list = pick(line, &["roles", "user_groups"]);
            list["private"] = private.into();
            self.put(&format!("{route}/access"), list).await?;
        }
        if line["archived"] == true {
            archive(self.0, &self.path(route), true).await??;
        }
        self.set_title_and_topic(&format!("{route}/profile")).await
    }

    async fn set_title_and_topic(&self, route: &str) -> Result<(), SkipReason> {
        match changes(self.1, &["title", "topic"]) {
            display_info if display_info == json!({}) => Ok(()),
            display_info => self.send(Method::PATCH, route, display_info).await,
        }
    }

    /// Adds the line's users to a list. One user can make a request fail as a whole, so it is bisected to add all others.
    async fn add_users(&self, route: &str) -> Result<(), SkipReason> {
        let mut parts = Vec::from_iter(items(&self.1["users"]).chunks(PAGE_LINES));
        let mut outcome = Ok(());
        while let Some(users) = parts.pop() {
            let result = self.send(Method::POST, route, json!({ "users": users })).await;
            match (result, users) {
                (result, [user]) => match self.ignore_if_banned(user, result).await {
                    Err(SkipReason::Run(failure)) => return Err(failure.into()),
                    result => outcome = outcome.and(result),
                },
                (Err(SkipReason::Line(refusal)), _) if !refusal.name().ends_with("_unknown") => {
                    parts.extend(users.chunks(users.len().div_ceil(2)));
                }
                (result, _) => result?,
            }
        }
        outcome
    }

    /// Ignores a refusal if the user is banned: a ban wins over the lines that would admit the user.
    async fn ignore_if_banned(&self, user: &Value, result: Result<(), SkipReason>) -> Result<(), SkipReason> {
        let is_banned = matches!(result, Err(SkipReason::Line(_))) && self.ban(user).await?.is_some();
        if is_banned { Ok(()) } else { result }
    }

    /// A user's ban, if it is in effect.
    async fn ban(&self, user: &Value) -> Result<Option<Value>, Failure> {
        self.0
            .find(&self.path(&format!("/bans/{}", escape(text(user)))))
            .await
    }

    async fn put(&self, route: &str, body: Value) -> Result<(), SkipReason> {
        self.send(Method::PUT, route, body).await
    }

    async fn send(&self, method: Method, route: &str, body: Value) -> Result<(), SkipReason> {
        Ok(commit(self.0, method, &self.path(route), &body).await??)
    }

    fn path(&self, route: &str) -> String {
        format!("/v1/groups/{}{route}", escape(text(&self.1["group"])))
    }
}
