//! The lines that answer a user's data request. No request lists a group's messages, so the cost follows the user's own data.

use serde_json::{Value, json};
use throng_output::failure::Failure;

use super::messages::message;
use super::settings::rate_limits;
use super::{Export, Pages, groups, merge, sort_failure};
use crate::bulk::client::escape;
use crate::history::structure::{channel_path, items, pick, profile, text};

impl Export<'_> {
    pub(super) async fn user(&mut self, user: &str) -> Result<(), Failure> {
        let path = format!("/v1/users/{}", escape(user));
        self.account(&path).await?;
        for list in ["messages", "reactions", "threads", "blocks", "groups"] {
            let mut pages = Pages::new(&format!("{path}/{list}"), "");
            while let Some(page) = pages.next(self.client).await? {
                for item in items(&page[if list == "blocks" { "users" } else { list }]) {
                    self.list_item(list, item).await?;
                }
                self.progress.report(format_args!("reading the user's {list}"));
            }
        }
        while let Some((names, _)) = self.pop_names("group").map_err(sort_failure)? {
            for group in &names {
                self.membership(user, group).await?;
            }
        }
        Ok(())
    }

    async fn account(&mut self, path: &str) -> Result<(), Failure> {
        for part in [
            "profile",
            "devices",
            "notifications",
            "receipts",
            "rate-limits",
            "suspension",
        ] {
            let Some(found) = self.client.find(&format!("{path}/{part}")).await? else {
                continue;
            };
            let (kind, fields) = match part {
                "profile" => ("user", merge(profile(&found), &pick(&found, &["user_number"]))),
                "devices" => {
                    let names = ["name", "provider", "language", "hide_previews", "seen_ms"];
                    let devices = items(&found["devices"]).iter().map(|device| pick(device, &names));
                    (part, json!({ "devices": Vec::from_iter(devices) }))
                }
                "rate-limits" => ("rate_limits", rate_limits(&found, "own")),
                "suspension" => (part, pick(&found, &["at_ms", "until_ms", "reason"])),
                _ => (part, found),
            };
            self.write_exact(&merge(fields, &json!({ "type": kind })))?;
        }
        Ok(())
    }

    /// Writes an item of one of the user's lists, and notes its group.
    async fn list_item(&mut self, list: &str, item: &Value) -> Result<(), Failure> {
        let (group, channel) = (text(&item["group"]), text(&item["channel"]));
        let chat = pick(item, &["group", "channel"]);
        match list {
            "groups" => return self.save_name("group", text(item), &Value::Null),
            "blocks" => return self.write(&json!({ "type": "block" }), json!({ "user": item })),
            "messages" => {
                // The line refers to a quoted message or a root only by its id.
                let entry = &item["message"];
                let path = format!(
                    "{}/messages/{}",
                    channel_path(group, channel),
                    text(&entry["place"])
                );
                let fields = merge(message(entry, channel, 0), &chat);
                self.write_message(&path, entry, fields).await?;
            }
            "reactions" => {
                let line = json!({ "type": "reaction", "id": item["place"], "reactions": item["reactions"] });
                self.write(&chat, line)?;
            }
            _ if item["following"] == true => {
                self.write(&chat, json!({ "type": "followed_thread", "id": item["root"] }))?;
            }
            _ => {}
        }
        self.save_name("group", group, &Value::Null)
    }

    /// Writes the user's membership and notification levels in a group, or else the ban, if there is one.
    async fn membership(&mut self, user: &str, group: &str) -> Result<(), Failure> {
        let (path, name) = (format!("/v1/groups/{}", escape(group)), escape(user));
        let line = |kind: &str| json!({ "type": kind, "group": group });
        let Some(member) = self.client.find(&format!("{path}/members/{name}")).await? else {
            return match self.client.find(&format!("{path}/bans/{name}")).await? {
                Some(ban) => self.write(&line("ban"), pick(&ban, &["until_ms", "reason"])),
                None => Ok(()),
            };
        };
        let mut fields = pick(&member, &["roles", "joined_at_ms", "muted_until_ms"]);
        fields["mute_reason"] = member["mute"]["reason"].clone();
        let info = self.client.find(&path).await?.unwrap_or_default();
        fields["creator"] = json!(info["creator"] == user);
        fields["direct"] = json!(groups::pair(self.client, &info).await?);
        self.write(&line("member"), fields)?;

        let own = format!("/v1/users/{name}/groups/{}", escape(group));
        let setting = self.notification_level(&own, &line("notifications")).await?;
        let numbers = items(&setting["channel_numbers"]);
        if !numbers.is_empty() {
            let channels = self.list(&format!("{path}/channels"), "channels").await?;
            for channel in channels
                .iter()
                .filter(|channel| numbers.contains(&channel["number"]))
            {
                let own = format!("{own}/channels/{}", escape(text(&channel["channel"])));
                let line = merge(pick(channel, &["channel"]), &line("notifications"));
                self.notification_level(&own, &line).await?;
            }
        }
        Ok(())
    }

    /// Writes the user's own level in a group or channel, if there is one. Returns the response.
    async fn notification_level(&mut self, path: &str, line: &Value) -> Result<Value, Failure> {
        let setting = self.client.find(&format!("{path}/notifications")).await?;
        let setting = setting.unwrap_or_default();
        if setting["level"].is_string() {
            self.write(line, pick(&setting, &["level", "until_ms"]))?;
        }
        Ok(setting)
    }
}
