//! Removes erased users from the staged lines, so that an import does not undo an erasure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use serde_json::{Value, json};
use throng_admin::Admin;
use throng_admin::cluster_file::app_id;
use throng_output::failure::Failure;
use throng_protocol::cluster::{ERASED_NAME, NameDigest};
use throng_protocol::ids::UserId;

use super::format::{Message, compact};
use super::stage::{self, Stage};
use super::structure::{items, text};
use crate::bulk::client::{Client, escape};

const LOOKUPS_IN_FLIGHT: usize = 32;

/// The import needs only the Server API, so the cluster wire may be unreachable.
const DIGESTS_TIMEOUT: Duration = Duration::from_secs(10);

const TABLES: [&str; 2] = ["structure", "messages"];

/// The fields of structure lines that have a user or a list of users.
const USER_FIELDS: [&str; 4] = ["user", "creator", "users", "direct"];

/// What the deletion of a message removes.
const CONTENT_FIELDS: &str = "text body quote mentions expansion files reactions edited_ms pinned_ms";

/// Erased names, each with whether the user's messages were deleted too.
pub type ErasedUsers = BTreeMap<String, bool>;

/// Returns the erased users of the file.
pub async fn remove(stage: &Stage, client: &Client<'_>) -> Result<ErasedUsers, Failure> {
    let mut lookups = stream::iter(candidates(stage, client).await?)
        .map(|user| async move {
            let path = format!("/v1/users/{}/erasure", escape(&user));
            (user, client.find(&path).await)
        })
        .buffer_unordered(LOOKUPS_IN_FLIGHT);
    let mut erased = ErasedUsers::new();
    while let Some((user, status)) = lookups.next().await {
        erased.extend(status?.map(|status| (user, status["messages"] == true)));
    }
    for user in erased.keys() {
        stage.run("DELETE FROM users WHERE name = ?", [user])?;
        stage.run(
            "UPDATE channels SET flags = 0 WHERE direct AND ? IN (grp, name)",
            [user],
        )?;
    }
    if !erased.is_empty() {
        each_line(stage, &mut |table, line, json, users| {
            if !users.iter().any(|user| erased.contains_key(*user)) {
                return Ok(());
            }
            let update = format!("UPDATE {table} SET json = ? WHERE line = ?");
            let delete = format!("DELETE FROM {table} WHERE line = ?");
            match redact(stage::value(json), &erased) {
                Some(json) => stage.run(&update, (json.to_string(), line)).map(drop),
                None => stage.run(&delete, [line]).map(drop),
            }
        })?;
    }
    Ok(erased)
}

/// The names to look up. The cluster's digests of erased names spare nearly all lookups; without them, every name needs one.
async fn candidates(stage: &Stage, client: &Client<'_>) -> Result<BTreeSet<String>, Failure> {
    let read = Box::pin(async { Admin::connect(client.file).await?.erased_digests().await });
    let salted_digests = tokio::time::timeout(DIGESTS_TIMEOUT, read).await;
    let salted_digests = salted_digests.ok().and_then(Result::ok).flatten();
    let app = app_id(&client.file.app_id)?;
    let may_be_erased = |name: &&str| match (&salted_digests, UserId::new(name)) {
        (Some((salt, digests)), Ok(user)) => digests.contains(&NameDigest::new(salt, &app, &user)),
        _ => true,
    };
    let mut names = BTreeSet::new();
    if salted_digests
        .as_ref()
        .is_none_or(|(_, digests)| !digests.is_empty())
    {
        each_line(stage, &mut |_, _, _, users| {
            names.extend(users.iter().copied().filter(may_be_erased).map(str::to_owned));
            Ok(())
        })?;
    }
    Ok(names)
}

/// Receives the table, the number, the JSON and the users of a staged line.
type Visitor<'a> = dyn FnMut(&str, u64, &str, &[&str]) -> Result<(), Failure> + 'a;

fn each_line(stage: &Stage, visit: &mut Visitor<'_>) -> Result<(), Failure> {
    for table in TABLES {
        let sql = format!("SELECT line, json FROM {table} WHERE line > ? ORDER BY line LIMIT 1");
        let mut after = 0_u64;
        while let Some((line, json)) = stage.row::<(u64, String)>(&sql, [after])? {
            if table == "messages" {
                visit(table, line, &json, &message_users(&Message::from_json(&json)))?;
            } else {
                visit(table, line, &json, &structure_users(&stage::value(&json)))?;
            }
            after = line;
        }
    }
    Ok(())
}

fn structure_users(json: &Value) -> Vec<&str> {
    let fields = USER_FIELDS.iter().map(|field| &json[field]);
    let users = fields.flat_map(|field| items(field).iter().chain([field]));
    users.filter_map(Value::as_str).collect()
}

fn message_users(message: &Message) -> Vec<&str> {
    let pair = message.direct.as_slice().as_flattened();
    let mut users = Vec::new();
    for list in [
        pair,
        message.sender.as_slice(),
        &message.targets,
        &message.mentions.users,
    ] {
        users.extend(list.iter().map(UserId::as_str));
    }
    users.extend(
        message
            .reactions
            .iter()
            .flat_map(|total| &total.users)
            .map(UserId::as_str),
    );
    users
}

/// A line as the erasures would have left it, if at all. A message keeps its id and time, so that references and reruns find it.
pub fn redact(mut json: Value, erased: &ErasedUsers) -> Option<Value> {
    let is_erased = |name: &Value| erased.contains_key(text(name));
    let pair = if json["type"] == "direct" {
        "users"
    } else {
        "direct"
    };
    if is_erased(&json["user"]) || items(&json[pair]).iter().any(is_erased) {
        return None;
    }
    if is_erased(&json["creator"]) {
        json["creator"] = Value::Null;
    }
    if let Some(Value::Array(users)) = json.get_mut("users") {
        users.retain(|user| !is_erased(user));
    }
    for field in ["/targets", "/mentions/users"] {
        if let Some(Value::Array(users)) = json.pointer_mut(field) {
            for user in users.iter_mut().filter(|user| is_erased(user)) {
                *user = json!(ERASED_NAME);
            }
        }
    }
    if let Some(Value::Array(reactions)) = json.get_mut("reactions") {
        reactions.retain_mut(|total| {
            let (gone, users): (Vec<_>, Vec<_>) = items(&total["users"]).iter().cloned().partition(is_erased);
            let count = total["count"]
                .as_u64()
                .unwrap_or(0)
                .saturating_sub(gone.len() as u64);
            (total["count"], total["users"]) = (count.into(), users.into());
            count > 0
        });
    }
    if let Some((sender, &deletes)) = erased.get_key_value(text(&json["sender"])) {
        if let Some(Value::Object(keys)) = json.get_mut("expansion") {
            let has_name = |key: &str| {
                let mut found = key.match_indices(sender.as_str());
                found.any(|(at, name)| {
                    !key[..at].ends_with(char::is_alphanumeric)
                        && !key[at + name.len()..].starts_with(char::is_alphanumeric)
                })
            };
            keys.retain(|key, value| !has_name(key) && value != sender);
        }
        json["sender"] = json!(ERASED_NAME);
        if deletes && json["hole"].is_null() {
            json["hole"] = json!("deleted");
            for field in CONTENT_FIELDS.split(' ') {
                json[field] = Value::Null;
            }
        }
    }
    Some(compact(&json))
}
