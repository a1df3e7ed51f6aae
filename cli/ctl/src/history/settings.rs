//! The `settings` lines of a history file, which `docs/reference/export.md` specifies. Each is the body of one request to a route of an allow-list.

use std::collections::BTreeMap;

use hyper::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use throng_output::failure::Failure;
use throng_protocol::cluster::moderation::{LISTS_PER_APP_MAX, WORDS_PER_APP_MAX};
use throng_protocol::ids::{ChannelId, GroupId, UserId};
use throng_protocol::rate_limit::{self, Limit, Scope};
use throng_server_api::setting_checks::{self, Setting};

use super::stage::each_line;
use super::structure::{channel_path, items, pick, text};
use super::survey::{Kind, List, Survey};
use crate::bulk::client::{Client, Refusal, escape};

/// The fields of a word list that its route takes.
pub const WORD_LIST_FIELDS: [&str; 4] = ["action", "words", "exceptions", "wildcards"];

const OTHER_WORD_LIST: &str =
    "the app has a different word list of this name; delete it, or rename it in the file";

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

/// Validates the route of a line. That route validates the value, and [`predict`] foresees its answer.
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
        return Ok(is_same_list(&stored, line)
            .then_some(())
            .ok_or_else(|| refusal(OTHER_WORD_LIST.to_owned())));
    }
    let response = client.call_path::<Value>(method, &path, line["value"].to_string());
    Ok(response.await?.map(drop))
}

/// For a dry run: refuses the lines that the cluster would refuse. The survey must have the file's groups and channels.
pub async fn predict(survey: Survey<'_>) -> Result<(), Failure> {
    if survey.stage.structure("settings", 0)?.is_empty() {
        return Ok(());
    }
    let mut app = AppState::read(survey.client).await?;
    each_line!(survey.stage, "settings", |number, line| {
        let reason = match missing_owner(survey, line).await? {
            None => app.add(survey.client, line).await?.err(),
            reason => reason,
        };
        if let Some(reason) = reason {
            survey.stage.refuse_structure(number, &reason, false)?;
        }
    });
    Ok(())
}

/// What the settings of an app depend on.
#[derive(Default)]
struct AppState {
    /// The number of entries of each word list, and the list itself if it is from the file.
    word_lists: BTreeMap<String, (usize, Option<Value>)>,
    hooks: Vec<Value>,
    /// The operator's limits for the whole app, by kind.
    rate_limits: Value,
}

impl AppState {
    async fn read(client: Option<&Client<'_>>) -> Result<Self, Failure> {
        let mut app = Self::default();
        let Some(client) = client else { return Ok(app) };
        let lists: Value = client.get("/v1/moderation/word-lists").await?;
        for list in items(&lists["word_lists"]) {
            let entries =
                ["count", "exception_count"].map(|field| list[field].as_u64().unwrap_or(0) as usize);
            app.word_lists
                .insert(text(&list["name"]).to_owned(), (entries.iter().sum(), None));
        }
        app.hooks = items(&client.get::<Value>("/v1/moderation/hooks").await?["hooks"]).to_vec();
        app.rate_limits = client.get::<Value>("/v1/rate-limits").await?["app"].take();
        Ok(app)
    }

    /// Checks the value of a line, and notes a new word list.
    async fn add(
        &mut self,
        client: Option<&Client<'_>>,
        line: &Value,
    ) -> Result<Result<(), String>, Failure> {
        let (setting, name, value) = (setting(line), text(&line["name"]), &line["value"]);
        let checked = setting_checks::check(setting, &value.to_string(), &|kind| self.rate_limit(kind));
        if checked.is_err() {
            return Ok(checked);
        }
        Ok(match (setting, self.word_lists.get(name), client) {
            (Setting::WordList(_), None, _) => self.add_word_list(name, value),
            (Setting::WordList(_), Some((_, Some(list))), _) if is_same_list(list, line) => Ok(()),
            (Setting::WordList(_), Some((_, None)), Some(client)) => {
                let stored = client
                    .get(&format!("/v1/moderation/word-lists/{}", escape(name)))
                    .await?;
                is_same_list(&stored, line)
                    .then_some(())
                    .ok_or_else(|| OTHER_WORD_LIST.to_owned())
            }
            (Setting::WordList(_), ..) => Err(OTHER_WORD_LIST.to_owned()),
            // Without a cluster, the app may have any list or hook.
            (Setting::Moderation, _, Some(_)) => self.check_names(value),
            _ => Ok(()),
        })
    }

    fn rate_limit(&self, kind: rate_limit::Kind) -> Option<Limit> {
        let limit = &self.rate_limits[kind.to_string()];
        let number = |field: &str| u32::try_from(limit[field].as_u64()?).ok();
        Some(Limit {
            rate: number("rate")?,
            per_seconds: number("per_seconds")?,
            burst: number("burst")?,
            count_only: limit["count_only"] == true,
        })
    }

    fn add_word_list(&mut self, name: &str, list: &Value) -> Result<(), String> {
        let entries = items(&list["words"]).len() + items(&list["exceptions"]).len();
        let total = entries + self.word_lists.values().map(|other| other.0).sum::<usize>();
        if total > WORDS_PER_APP_MAX {
            return Err(format!(
                "the app's lists would have {total} words and exceptions; the limit is {WORDS_PER_APP_MAX}"
            ));
        }
        if self.word_lists.len() >= LISTS_PER_APP_MAX {
            return Err(format!("an app has at most {LISTS_PER_APP_MAX} word lists"));
        }
        self.word_lists
            .insert(name.to_owned(), (entries, Some(list.clone())));
        Ok(())
    }

    fn check_names(&self, policy: &Value) -> Result<(), String> {
        let names = items(&policy["word_lists"]);
        for (index, name) in names.iter().enumerate() {
            if !self.word_lists.contains_key(text(name)) {
                return Err(format!(
                    "`word_lists[{index}]`: the app has no word list of this name"
                ));
            } else if names[..index].contains(name) {
                return Err(format!("`word_lists[{index}]`: the list is named twice"));
            }
        }
        match policy["hook"].is_null() || self.hooks.iter().any(|hook| hook["name"] == policy["hook"]) {
            true => Ok(()),
            false => Err("`hook`: the app has no hook of this name".to_owned()),
        }
    }
}

/// Describes the group, channel or direct chat of a line if it is neither in the file nor in the cluster.
async fn missing_owner(survey: Survey<'_>, line: &Value) -> Result<Option<String>, Failure> {
    let Some(client) = survey.client else {
        return Ok(None);
    };
    if let [user, other] = items(&line["direct"]) {
        let sql = "SELECT 1 FROM channels WHERE direct AND grp = min(?1, ?2) AND name = max(?1, ?2)";
        let path = format!("/v1/direct/{}/{}", escape(text(user)), escape(text(other)));
        let exists =
            survey.stage.number(sql, (text(user), text(other)))? > 0 || client.find(&path).await?.is_some();
        return Ok((!exists).then(|| "`direct`: there is no such chat".to_owned()));
    }
    for (field, kind, name) in [
        ("group", Kind::Group, ""),
        ("channel", Kind::Channels, text(&line["channel"])),
    ] {
        if line[field].is_string() && survey.find(&List::of(kind, line), name).await?.is_none() {
            return Ok(Some(format!("`{field}`: there is no {field} {}", line[field])));
        }
    }
    Ok(None)
}

fn is_same_list(list: &Value, line: &Value) -> bool {
    pick(list, &WORD_LIST_FIELDS) == pick(&line["value"], &WORD_LIST_FIELDS)
}

/// The setting of a line that has a [`route`].
fn setting(line: &Value) -> Setting<'_> {
    match (text(&line["setting"]), owner(line)) {
        ("word_list", _) => Setting::WordList(text(&line["name"])),
        ("moderation", _) => Setting::Moderation,
        ("rate_limits", Owner::App) => Setting::DefaultRateLimits(text(&line["name"])),
        ("rate_limits", Owner::Group) => Setting::RateLimits(Scope::Group),
        ("rate_limits", Owner::Channel) => Setting::RateLimits(Scope::Channel),
        ("push_policy", _) => Setting::PushPolicy,
        ("limits", _) => Setting::Limits,
        ("list_updates", _) => Setting::ListUpdates,
        ("presence", _) => Setting::Presence,
        ("reactions", _) => Setting::Reactions,
        ("delivery", _) => Setting::Delivery,
        ("notifications", _) => Setting::Notifications,
        ("retention", _) => Setting::Retention,
        _ => Setting::App,
    }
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
