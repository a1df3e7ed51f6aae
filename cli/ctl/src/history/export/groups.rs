//! The lines of groups and direct chats, in an order that is the same on any cluster.

use hyper::Method;
use serde_json::{Value, json};
use throng_output::failure::Failure;

use super::{Export, Pages, group_path, merge, sort_failure};
use crate::bulk::client::{Client, escape};
use crate::history::structure::{channel_path, items, pick, profile, text};

/// The two users of a direct chat, sorted; `None` for another group, and if one was erased.
pub(super) async fn pair(client: &Client<'_>, group: &Value) -> Result<Option<[String; 2]>, Failure> {
    if group["kind"] != "direct" {
        return Ok(None);
    }
    let page: Value = client.get(&format!("{}/members", group_path(group))).await?;
    let [user, other] = items(&page["members"]) else {
        return Ok(None);
    };
    let (user, other) = (text(&user["user"]), text(&other["user"]));
    Ok(Some([user.min(other), user.max(other)].map(str::to_owned)))
}

impl Export<'_> {
    /// Selects all groups, direct chats and users of the app.
    pub(super) async fn select_app(&mut self) -> Result<(), Failure> {
        let mut pages = Pages::new("/v1/groups", "");
        while let Some(page) = pages.next(self.client).await? {
            for name in items(&page["groups"]).iter().map(text) {
                self.progress
                    .report(format_args!("listing the groups, at {name}"));
                if let Some(group) = self.client.find(&format!("/v1/groups/{}", escape(name))).await? {
                    self.select(group).await?;
                }
            }
        }
        let mut pages = Pages::new("/v1/users", "");
        while let Some(page) = pages.next(self.client).await? {
            for user in items(&page["users"]) {
                self.save_name("user", text(&user["user"]), &Value::Null)?;
            }
            self.progress.report("listing the users");
        }
        Ok(())
    }

    /// Selects a group or a direct chat. A chat whose user was erased has no pair to name it, so it becomes a closed group.
    pub(super) async fn select(&mut self, mut group: Value) -> Result<(), Failure> {
        if let Some(users) = pair(self.client, &group).await? {
            group["users"] = json!(users);
            return self.save_name("direct", &users.join("\n"), &group);
        }
        let mut name = text(&group["group"]).to_owned();
        if group["kind"] == "direct" {
            name = format!("former{}", name.replace('~', "-"));
            // An earlier import may have brought such a group from another cluster.
            while self
                .client
                .find(&format!("/v1/groups/{}", escape(&name)))
                .await?
                .is_some()
            {
                name.push('-');
            }
        }
        self.save_name("group", &name, &group)
    }

    /// Writes the selected groups, and then the direct chats.
    pub(super) async fn selected(&mut self) -> Result<(), Failure> {
        while let Some((names, groups)) = self.pop_names("group").map_err(sort_failure)? {
            for (name, group) in names.iter().zip(&groups) {
                self.group(name, group).await?;
            }
        }
        while let Some((_, chats)) = self.pop_names("direct").map_err(sort_failure)? {
            for chat in &chats {
                self.direct_chat(chat).await?;
            }
        }
        Ok(())
    }

    /// Writes a group under a name.
    async fn group(&mut self, name: &str, group: &Value) -> Result<(), Failure> {
        let path = group_path(group);
        let line = |kind: &str| json!({ "type": kind, "group": name });
        let fields = pick(group, &["creator", "members_max", "default_channel"]);
        let fields = merge(fields, &self.read_display_info(&path).await?);
        self.write(&line("group"), merge(fields, &group["policy"]))?;
        for role in self.list(&format!("{path}/roles"), "roles").await? {
            self.write(&line("role"), pick(&role, &["role", "permissions"]))?;
        }
        self.users(&path, "members", &line("member")).await?;
        if group["kind"] != "direct" {
            self.users(&path, "bans", &line("ban")).await?;
        }
        for item in self.list(&format!("{path}/user-groups"), "user_groups").await? {
            let line = merge(pick(&item, &["user_group"]), &line("user_group"));
            let path = format!("{path}/user-groups/{}", escape(text(&item["user_group"])));
            if !self.users(&path, "members", &line).await? {
                self.write(&line, json!({}))?;
            }
        }
        self.group_settings(&json!({ "group": name }), group).await?;
        for channel in self.list(&format!("{path}/channels"), "channels").await? {
            let chat = json!({ "group": name, "channel": channel["channel"] });
            self.channel(text(&group["group"]), &channel, &chat).await?;
        }
        for list in ["members", "bans", "user_groups", "channels"] {
            self.write(&line("complete"), json!({ "list": list }))?;
        }
        Ok(())
    }

    /// `chat` has the fields that name the channel in the file.
    async fn channel(&mut self, group: &str, channel: &Value, chat: &Value) -> Result<(), Failure> {
        let name = text(&channel["channel"]);
        let path = channel_path(group, name);
        let line = |kind: &str| merge(json!({ "type": kind }), chat);
        let fields = merge(
            pick(channel, &["archived"]),
            &self.read_display_info(&path).await?,
        );
        // A public channel may keep an access list, which has no effect.
        if channel["private"] == true {
            let path = format!("{path}/access");
            let access: Value = self.client.get(&path).await?;
            let fields = merge(fields, &pick(&access, &["roles", "user_groups"]));
            self.write(&line("channel"), merge(fields, &json!({ "private": true })))?;
            self.users(&path, "members", &line("access")).await?;
            self.write(&line("complete"), json!({ "list": "access" }))?;
        } else {
            self.write(&line("channel"), fields)?;
        }
        self.channel_settings(chat, &path, channel).await?;
        self.messages(group, name, chat).await
    }

    async fn direct_chat(&mut self, group: &Value) -> Result<(), Failure> {
        self.write(&json!({ "type": "direct" }), pick(group, &["users"]))?;
        for user in items(&group["users"]) {
            self.save_name("user", text(user), &Value::Null)?;
        }
        self.leave_out("of direct chats: their archived state, titles, roles and group-wide settings");
        let chat = json!({ "direct": group["users"] });
        for channel in self
            .list(&format!("{}/channels", group_path(group)), "channels")
            .await?
        {
            let (group, name) = (text(&group["group"]), text(&channel["channel"]));
            self.channel_settings(&chat, &channel_path(group, name), &channel)
                .await?;
            self.messages(group, name, &chat).await?;
        }
        Ok(())
    }

    async fn read_display_info(&self, path: &str) -> Result<Value, Failure> {
        let display_info: Value = self.client.get(&format!("{path}/profile")).await?;
        Ok(pick(&display_info, &["title", "topic"]))
    }

    /// Writes a list of users in the order of their names, as lines that extend `line`. Returns whether it has any.
    async fn users(&mut self, path: &str, list: &str, line: &Value) -> Result<bool, Failure> {
        let mut pages = Pages::new(&format!("{path}/{list}"), "");
        let kind = text(&line["type"]);
        while let Some(page) = pages.next(self.client).await? {
            for user in items(&page[list]) {
                let fields = pick(user, &["user", "roles", "until_ms"]);
                self.save_name("list", text(&user["user"]), &fields)?;
                if kind == "member" {
                    self.save_name("user", text(&user["user"]), &Value::Null)?;
                }
            }
            self.progress.report(format_args!("reading {path}"));
        }
        let mut has_any = false;
        while let Some((names, users)) = self.pop_names("list").map_err(sort_failure)? {
            has_any = true;
            match kind {
                "member" | "ban" => users.into_iter().try_for_each(|user| self.write(line, user))?,
                _ => self.write(line, json!({ "users": names }))?,
            }
        }
        Ok(has_any)
    }

    /// Writes the profiles of all users that the export has met. Erased users have none.
    pub(super) async fn profiles(&mut self) -> Result<(), Failure> {
        while let Some((names, _)) = self.pop_names("user").map_err(sort_failure)? {
            let body = json!({ "users": names }).to_string();
            let query = self.client.call_path(Method::POST, "/v1/profiles/query", body);
            let response: Value = query.await??;
            for fields in items(&response["profiles"]).iter().map(profile) {
                if fields != pick(&fields, &["user"]) {
                    self.write(&json!({ "type": "user" }), fields)?;
                }
            }
        }
        Ok(())
    }
}
