//! The `settings` lines of a history file, which `docs/export.md` specifies. Each is the body of one request to a route of an allow-list.

use hyper::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use throng_output::failure::Failure;
use throng_protocol::ids::{ChannelId, GroupId, UserId};

use super::structure::{channel_path, pick, text};
use crate::bulk::client::{Client, Refusal, escape};

/// The fields of a word list that its route takes.
pub const WORD_LIST_FIELDS: [&str; 4] = ["action", "words", "exceptions", "wildcards"];

/// A line without its `type`. Without `group` and `direct`, it concerns the app.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    pub group: Option<GroupId>,
    pub channel: Option<ChannelId>,
    pub direct: Option<[UserId; 2]>,
    pub setting: String,
    /// Which word list, or which scope of default rate limits.
    pub name: Option<String>,
    pub value: Map<String, Value>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Owner {
    App,
    Group,
    /// Also that of a direct chat.
    Channel,
}

/// Validates a line as far as that is possible offline. The route validates the value.
pub fn check(line: &Settings) -> Result<(), String> {
    match (&line.group, &line.channel, &line.direct) {
        (None, None, Some([user, other])) if user == other => {
            Err("a direct chat needs two different users".to_owned())
        }
        (Some(_), _, None) | (None, None, _) => route(&json!(line)).map(drop),
        _ => Err("give `group`, `group` and `channel`, `direct`, or none of them".to_owned()),
    }
}

/// Idempotent. It never replaces a word list, which other groups may use.
pub async fn apply(client: &Client<'_>, line: &Value) -> Result<Result<(), Refusal>, Failure> {
    let (method, route) = match route(line) {
        Ok(route) => route,
        Err(reason) => return Ok(Err(refusal(reason))),
    };
    let owner = match owner(line) {
        Owner::App => "/v1".to_owned(),
        Owner::Group => format!("/v1/groups/{}", escape(text(&line["group"]))),
        Owner::Channel if line["direct"].is_array() => {
            let [user, other] = [0, 1].map(|index| escape(text(&line["direct"][index])));
            let path = format!("/v1/direct/{user}/{other}");
            match client.call_path::<Value>(Method::GET, &path, "").await? {
                Ok(chat) => channel_path(text(&chat["group"]), text(&chat["channel"])),
                Err(refusal) => return Ok(Err(refusal)),
            }
        }
        Owner::Channel => channel_path(text(&line["group"]), text(&line["channel"])),
    };
    let path = owner + &route;
    if line["setting"] == "word_list"
        && let Some(stored) = client.find(&path).await?
    {
        let is_equal = pick(&stored, &WORD_LIST_FIELDS) == pick(&line["value"], &WORD_LIST_FIELDS);
        let reason = "the app has a different word list of this name; delete it, or rename it in the file";
        return Ok(is_equal.then_some(()).ok_or_else(|| refusal(reason.to_owned())));
    }
    let response = client.call_path::<Value>(method, &path, line["value"].to_string());
    Ok(response.await?.map(drop))
}

fn owner(line: &Value) -> Owner {
    if line["channel"].is_string() || line["direct"].is_array() {
        Owner::Channel
    } else if line["group"].is_string() {
        Owner::Group
    } else {
        Owner::App
    }
}

/// The allow-list: the method of a line, and its path below that of its owner.
fn route(line: &Value) -> Result<(Method, String), String> {
    use Owner::{App, Channel, Group};
    let setting = text(&line["setting"]);
    let (method, path) = match (owner(line), setting) {
        (App, "app") => (Method::PATCH, "/settings"),
        (App, "word_list") => (Method::PUT, "/moderation/word-lists/"),
        (App, "moderation") => (Method::PUT, "/moderation/policy"),
        (App, "rate_limits") => (Method::PATCH, "/rate-limits/defaults/"),
        (App | Group, "push_policy") => (Method::PUT, "/push/policy"),
        (Group, "moderation") => (Method::PUT, "/moderation"),
        (Group, "limits") => (Method::PUT, "/limits"),
        (Group, "list_updates") => (Method::PUT, "/list-updates"),
        (Group, "presence") => (Method::PUT, "/presence"),
        (Group, "reactions") => (Method::PUT, "/reactions"),
        (Group | Channel, "delivery") => (Method::PUT, "/delivery"),
        (Group | Channel, "notifications") => (Method::PUT, "/notifications"),
        (Group | Channel, "rate_limits") => (Method::PATCH, "/rate-limits"),
        (Channel, "retention") => (Method::PUT, "/retention"),
        (App, _) => return Err(format!("an app has no setting `{setting}`")),
        (Group, _) => return Err(format!("a group has no setting `{setting}`")),
        (Channel, _) => return Err(format!("a channel has no setting `{setting}`")),
    };
    match (path.ends_with('/'), text(&line["name"])) {
        // A proxy would resolve the dots, also when they are escaped.
        (true, "" | "." | "..") => Err(format!("the setting `{setting}` needs a `name`")),
        (true, name) => Ok((method, format!("{path}{}", escape(name)))),
        (false, "") => Ok((method, path.to_owned())),
        (false, _) => Err(format!("the setting `{setting}` has no `name`")),
    }
}

fn refusal(reason: String) -> Refusal {
    Refusal {
        status: StatusCode::CONFLICT,
        error: Value::Null,
        failure: Failure::new(reason, "a settings line", "correct the line"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_reaches_only_the_routes_of_settings() {
        let path = |mut line: Value| {
            line["value"] = json!({});
            check(&serde_json::from_value(line.clone()).unwrap()).ok()?;
            Some(route(&line).unwrap().1)
        };
        let list = path(json!({ "setting": "word_list", "name": "../hooks/a" }));
        assert_eq!(list.unwrap(), "/moderation/word-lists/%2E%2E%2Fhooks%2Fa");
        let chat = path(json!({ "setting": "retention", "direct": ["ann", "zoe"] }));
        assert_eq!(chat.unwrap(), "/retention");
        for line in [
            json!({ "setting": "webhooks", "name": "a" }),
            json!({ "setting": "word_list", "name": ".." }),
            json!({ "setting": "word_list" }),
            json!({ "setting": "app", "name": "a" }),
            json!({ "setting": "retention", "group": "g" }),
            json!({ "setting": "retention", "channel": "c" }),
            json!({ "setting": "policy", "group": "g" }),
        ] {
            assert_eq!(path(line.clone()), None, "{line}");
        }
    }
}
