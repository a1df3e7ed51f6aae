//! Reduces the structure lines to the changes that a run makes, by a three-way merge of the file, the
//! [import records](super::records) and the cluster. It changes nothing in the cluster.

use hyper::Method;
use serde_json::{Value, json};
use throng_admin::datetime;
use throng_output::failure::Failure;
use throng_protocol::model::EVERYONE;

use super::ImportArgs;
use super::differences::Differences;
use super::erased::ErasedUsers;
use super::records::{Key, Record, Records, UNKNOWN, USER_KEY, digest, own_source};
use super::stage::{self, Stage, each_line};
use super::structure::{self, STEPS, Step, items, text};
use super::survey::{Kind, List, Survey};
use crate::bulk::client::escape;

/// The fields of each type of line that are merged one by one. Their order is that of a record's digests.
const USER_FIELDS: [&str; 4] = ["id", "display_name", "avatar_url", "data"];
const GROUP_FIELDS: [&str; 5] = ["title", "topic", "default_channel", "members_max", "creator"];
const CHANNEL_FIELDS: [&str; 5] = ["title", "topic", "private", "roles", "user_groups"];

pub struct Reconciler<'a> {
    pub stage: &'a Stage,
    pub survey: Survey<'a>,
    pub records: &'a Records<'a>,
    pub differences: &'a Differences,
    pub args: &'a ImportArgs,
}

/// The result of merging an item.
struct Merged {
    /// Whether an import of this source has created the item, or is about to.
    is_own: bool,
    /// The fields to write. One that the line lacks is to be cleared.
    changed: Vec<&'static str>,
}

/// What a line says about one item.
struct Item<'a> {
    key: Key<'a>,
    number: u64,
    line: &'a Value,
    fields: &'a [&'static str],
    /// Whether the cluster has it.
    exists: bool,
    /// The version of its group; 0 if the cluster has none.
    version: u64,
    /// Whether an absent field is empty, and not merely unknown.
    is_complete: bool,
}

/// The digest of a line's field; `None` if it is absent. The order of a list does not matter.
pub fn field_digest(field: &Value) -> Option<String> {
    Some(match field {
        Value::Null => return None,
        Value::String(text) => digest(text),
        Value::Array(names) => {
            let names = std::collections::BTreeSet::from_iter(names.iter().map(text));
            digest(&json!(names).to_string())
        }
        other => digest(&other.to_string()),
    })
}

impl Reconciler<'_> {
    /// Fails if the file's names belong to others. `source` is empty if the file names none, and its users are then the app's.
    pub async fn check_names(&self, source: &str, erased: &ErasedUsers) -> Result<(), Failure> {
        if let Some(line) = self.stage.namesake.get().filter(|_| !self.args.merge) {
            let next = "rename one of them in the file or in --user-map, or pass --merge if they are the same person";
            return Err(Failure::usage(
                "two users with different ids have this name",
                format!("line {line}"),
                next,
            ));
        }
        let Some(client) = self.survey.client else {
            return Ok(());
        };
        let is_same_app = source == stage::source_name(&own_source(client));
        let is_strict =
            !(source.is_empty() || is_same_app || self.args.merge || self.records.limits.is_none());
        let kind = if is_strict { "taken_names" } else { "merged_names" };
        let mut taken = self.check_users(kind)?;
        // An erasure removes the records of its user, so later runs cannot tell whose name it was.
        let is_first = self.stage.number("SELECT 1 FROM records LIMIT 1", [])? == 0;
        for user in erased.keys() {
            taken += u64::from(is_first);
            let kind = if is_first && is_strict {
                kind
            } else {
                "kept_erased"
            };
            self.differences
                .add(kind, format_args!("the user {user} was erased"));
        }
        each_line!(self.stage, "group", |_, line| {
            let list = List::of(Kind::Group, line);
            let record = self.records.get((&list.key, ""))?;
            let Some(group) = self.survey.find(&list, "").await? else {
                continue;
            };
            // A record outlives its group, so it vouches only for the creator that it knows.
            let creator = digest(text(&group["creator"]));
            if !record
                .as_ref()
                .is_some_and(|record| record.is_own && [UNKNOWN, &creator].contains(&record.field(4)))
            {
                structure::check_creator(line, &group)?;
            }
            if record.is_none() {
                taken += 1;
                let text = format_args!("the group {} exists, and is not from this source", list.group);
                self.differences.add(kind, text);
            }
        });
        if is_strict && taken > 0 {
            let next = "rename users with --user-map or --user-prefix, and groups in the file; or pass --merge if they are the same";
            let message = format!("{taken} of the file's names are taken; nothing was changed");
            return Err(Failure::new(message, source, next));
        }
        Ok(())
    }

    /// Reports and counts the users whose names belong to others, or whom an earlier run has given another name.
    fn check_users(&self, kind: &'static str) -> Result<u64, Failure> {
        let (mut after, mut taken) = (String::new(), 0);
        let sql = "SELECT name, coalesce(id, ''), number FROM users WHERE name > ? ORDER BY name LIMIT 1";
        while self.records.limits.is_some()
            && let Some((user, id, number)) =
                self.stage.row::<(String, String, Option<u64>)>(sql, [&after])?
        {
            let (record, id) = (self.records.get((USER_KEY, &user))?, digest(&id));
            let is_other = |known: &str| !id.is_empty() && !["", UNKNOWN, &id].contains(&known);
            let is_renamed =
                "SELECT coalesce(min(number IS NOT ?2), 0) FROM known_ids WHERE id = ?1 AND id != ''";
            if number.is_some() && record.is_none_or(|record| is_other(record.field(0))) {
                taken += 1;
                let text =
                    format_args!("the user {user} exists, and is not known as this person of this source");
                self.differences.add(kind, text);
            } else if self.stage.number(is_renamed, (&id, number))? > 0 {
                taken += 1;
                let text =
                    format_args!("an earlier run has imported {user} under another name; repeat its flags");
                self.differences.add(kind, text);
            }
            after = user;
        }
        Ok(taken)
    }

    /// Rewrites or drops each line, and plans the records.
    pub async fn run(&self) -> Result<(), Failure> {
        each_line!(self.stage, "complete", |_, line| {
            if complete_kind(line) == Some(Kind::Members) {
                self.stage
                    .run("REPLACE INTO complete VALUES (?, '')", [USER_KEY])?;
            }
            self.stage.run(
                "REPLACE INTO complete VALUES (?, ?)",
                (complete_key(line), line.to_string()),
            )?;
        });
        for (kind, step) in STEPS {
            if matches!(step, Step::DefaultChannels | Step::Directs) {
                continue;
            }
            each_line!(self.stage, kind, |number, line| {
                match self.reduce(step, number, line.clone()).await? {
                    Some(line) => {
                        let row = (line.to_string(), number);
                        self.stage
                            .run("UPDATE structure SET json = ? WHERE line = ?", row)?
                    }
                    None => self.stage.run("DELETE FROM structure WHERE line = ?", [number])?,
                };
            });
            if step == Step::Profiles {
                self.claim_other_users()?;
            }
        }
        Ok(())
    }

    /// Plans the records of the users who have no line.
    fn claim_other_users(&self) -> Result<(), Failure> {
        let mut after = String::new();
        let sql = "SELECT name FROM users WHERE name > ? ORDER BY name LIMIT 1";
        while let Some((user,)) = self.stage.row::<(String,)>(sql, [&after])? {
            if self.records.get((USER_KEY, &user))?.is_none() {
                let record = Record::default();
                self.records.plan((USER_KEY, &user), 0, &record, Some(&record))?;
            }
            after = user;
        }
        Ok(())
    }

    /// The part of a line that is to be applied.
    async fn reduce(&self, step: Step, number: u64, mut line: Value) -> Result<Option<Value>, Failure> {
        let (kind, fields): (Kind, &[&str]) = match step {
            Step::Profiles => return self.profile(number, line),
            Step::Groups => return self.group(number, line).await.map(Some),
            Step::Channels => return self.channel(number, line).await,
            Step::Roles => {
                // No permissions are a value too, which `everyone` does not have by default.
                line["permissions"] = items(&line["permissions"]).into();
                (Kind::Roles, &["permissions"])
            }
            Step::Bans
                if line["until_ms"]
                    .as_u64()
                    .is_some_and(|ms| ms <= datetime::now_ms()) =>
            {
                return Ok(None);
            }
            Step::Bans => (Kind::Bans, &["until_ms"]),
            Step::Members => {
                let sql = "DELETE FROM unlisted_creators WHERE list = ? AND name = ?";
                self.stage
                    .run(sql, (List::of(Kind::Members, &line).key, text(&line["user"])))?;
                self.drop_unknown(number, &mut line, "roles", &[Kind::Roles])
                    .await?;
                (Kind::Members, &["roles"])
            }
            Step::UserGroups => (Kind::UserGroups, &[]),
            _ => (Kind::Access, &[]),
        };
        let mut is_due = false;
        if kind != Kind::Access {
            let list = List::of(kind, &line);
            let name = text(&line[kind.fields()[2]]);
            let Some((stored, merged)) = self.merge_item(&list, name, (number, &line), fields).await? else {
                return Ok(None);
            };
            is_due = stored.is_none() || !merged.changed.is_empty();
            if let Some((stored, field)) = stored.as_ref().zip(merged.changed.first())
                && field_digest(&stored[field]).unwrap_or_default()
                    != field_digest(&line[field]).unwrap_or_default()
            {
                let text = format_args!("{field} of {name} in {list}");
                self.differences.add("changed_rights", text);
            }
            if stored.is_none() && kind == Kind::UserGroups {
                self.records.forget(&List::of(Kind::Users, &line).key)?;
            }
            if kind == Kind::Members {
                line["roles"] = json!(merged.changed.first().map(|_| items(&line["roles"])));
            }
        }
        if matches!(kind, Kind::Access | Kind::UserGroups) {
            self.drop_unknown(number, &mut line, "users", &[Kind::Members, Kind::Bans])
                .await?;
            let list = List::of(if kind == Kind::Access { kind } else { Kind::Users }, &line);
            let mut users = Vec::new();
            for user in items(&line["users"]) {
                if let Some((None, _)) = self.merge_item(&list, text(user), (number, &line), &[]).await? {
                    users.push(user.clone());
                }
            }
            is_due |= !users.is_empty();
            line["users"] = users.into();
        }
        Ok(is_due.then_some(line))
    }

    /// Refuses the names of a field that are in none of some lists. The rest of the line is applied, and gets its records.
    async fn drop_unknown(
        &self,
        number: u64,
        line: &mut Value,
        field: &str,
        kinds: &[Kind],
    ) -> Result<(), Failure> {
        let group = List::of(Kind::Group, line);
        let is_listed = |list: &List<'_>, name: &str| {
            let sql = "SELECT 1 FROM listed WHERE list = ? AND name = ?";
            self.stage.number(sql, (&list.key, name)).map(|found| found > 0)
        };
        if !line[field].is_array()
            || !(is_listed(&group, "")? || self.survey.find(&group, "").await?.is_some())
        {
            return Ok(());
        }
        let (mut known, mut unknown) = (Vec::new(), None);
        for name in items(&line[field]).iter().map(text) {
            let mut is_known = field == "roles" && name == EVERYONE;
            for list in kinds.iter().map(|kind| List::of(*kind, line)) {
                is_known = is_known
                    || is_listed(&list, name)?
                    || self.survey.find(&list, name).await?.is_some()
                    || (field == "users" && self.records.get((&list.key, name))?.is_some());
            }
            match is_known {
                true => known.push(name),
                false => unknown = unknown.or(Some(name)),
            }
        }
        if let Some(name) = unknown {
            let noun = kinds[0].fields()[0].trim_end_matches('s');
            let reason = format!("`{field}`: there is no {noun} {name:?}");
            self.stage.refuse(number, &reason, line.to_string().as_bytes())?;
            line[field] = json!((!known.is_empty()).then_some(known));
        }
        Ok(())
    }

    /// Merges an item of a list, and also returns it as the cluster has it. `None` if it was removed there, and stays out.
    async fn merge_item(
        &self,
        list: &List<'_>,
        name: &str,
        (number, line): (u64, &Value),
        fields: &[&'static str],
    ) -> Result<Option<(Option<Value>, Merged)>, Failure> {
        self.stage
            .run("INSERT OR IGNORE INTO listed VALUES (?, ?)", (&list.key, name))?;
        let stored = self.survey.find(list, name).await?;
        let (key, user) = list.record(name);
        if stored.is_none() && self.stays_out(list, name, line).await? {
            let text = format_args!("{name} was removed from {list} in throng, and stays out");
            self.differences.add("kept_removed", text);
            return Ok(None);
        }
        let mut version = 0;
        if stored.is_none()
            && let Some(group) = self.survey.find(&List::of(Kind::Group, line), "").await?
        {
            version = group["version"].as_u64().unwrap_or(0);
            self.differences.add("added", format_args!("{name} to {list}"));
        }
        let merged = self.merge(&Item {
            key: (&key, user),
            number,
            line,
            fields,
            exists: stored.is_some(),
            version,
            is_complete: matches!(list.kind, Kind::Roles | Kind::Bans) || self.is_complete(list)?,
        })?;
        Ok(Some((stored, merged)))
    }

    /// Whether a user whom a list lacks was kicked, has left or was taken off it since a run had found or put the user there.
    async fn stays_out(&self, list: &List<'_>, user: &str, line: &Value) -> Result<bool, Failure> {
        if self.args.reapply || list.kind.fields()[2] != "user" {
            return Ok(false);
        }
        let record = self
            .records
            .get((&list.key, user))?
            .filter(|record| !record.is_pending);
        if list.kind == Kind::Bans {
            let until = field_digest(&line["until_ms"]).unwrap_or_default();
            return Ok(record.is_some_and(|record| record.field(0) == until));
        }
        // The entries of lists end with a membership.
        let members = List::of(Kind::Members, line);
        match self.records.get((&members.key, user))? {
            Some(member) if self.survey.find(&members, user).await?.is_none() => {
                Ok(!member.is_pending || self.was_kicked(&members, user, member).await?)
            }
            _ => Ok(record.is_some()),
        }
    }

    /// Whether a member whom an interrupted run was adding has been kicked since. If so, it plans to settle the record.
    async fn was_kicked(&self, members: &List<'_>, user: &str, record: Record) -> Result<bool, Failure> {
        let Some(client) = self.survey.client.filter(|_| record.is_attempted) else {
            return Ok(false);
        };
        // This changes nothing: the user had no membership at that version. The retry of a kick succeeds if a later one was kicked.
        let path = format!("{}/{}?since={}", members.path(), escape(user), record.version);
        match client.call_path::<Value>(Method::DELETE, &path, "").await? {
            Err(refusal) if ["not_member", "group_unknown"].contains(&refusal.name()) => return Ok(false),
            response => response?,
        };
        let settled = Record {
            is_own: record.is_own,
            fields: record.fields,
            ..Record::default()
        };
        self.records
            .plan((&members.key, user), 0, &settled, Some(&settled))?;
        Ok(true)
    }

    pub fn is_complete(&self, list: &List<'_>) -> Result<bool, Failure> {
        Ok(self
            .stage
            .number("SELECT 1 FROM complete WHERE list = ?", [&list.key])?
            > 0)
    }

    /// Compares an item with its record, and plans the next one.
    fn merge(&self, item: &Item<'_>) -> Result<Merged, Failure> {
        let stored = self.records.get(item.key)?;
        let base = stored.clone().filter(|_| item.exists).unwrap_or_default();
        let mut after = Record {
            is_own: base.is_own || !item.exists,
            ..Record::default()
        };
        let mut before = Record {
            is_pending: !item.exists,
            is_attempted: !item.exists && stored.as_ref().is_some_and(|stored| stored.is_attempted),
            version: item.version,
            ..after.clone()
        };
        let mut changed = Vec::new();
        for (index, &name) in item.fields.iter().enumerate() {
            let old = base.field(index);
            let new = field_digest(&item.line[name]).or(item.is_complete.then(String::new));
            let is_changed = new
                .as_ref()
                .is_some_and(|new| new != old || (self.args.reapply && !new.is_empty()));
            changed.extend(is_changed.then_some(name));
            before
                .fields
                .push(if is_changed { UNKNOWN } else { old }.to_owned());
            after.fields.push(new.unwrap_or_else(|| old.to_owned()));
        }
        if stored.is_none() || base.is_pending || before != after {
            self.records.plan(item.key, item.number, &before, Some(&after))?;
        }
        let is_own = after.is_own;
        Ok(Merged { is_own, changed })
    }

    fn profile(&self, number: u64, line: Value) -> Result<Option<Value>, Failure> {
        let user = text(&line["user"]);
        let sql = "SELECT json FROM users WHERE name = ? AND json NOT NULL";
        let stored = self
            .stage
            .row::<(String,)>(sql, [user])?
            .map(|row| stage::value(&row.0));
        let merged = self.merge(&Item {
            key: (USER_KEY, user),
            number,
            line: &line,
            fields: &USER_FIELDS,
            exists: stored.is_some(),
            version: 0,
            is_complete: self
                .stage
                .number("SELECT 1 FROM complete WHERE list = ?", [USER_KEY])?
                > 0,
        })?;
        let mut patch = json!({ "type": "user", "user": user });
        let mut is_due = false;
        for field in merged.changed.into_iter().filter(|field| *field != "id") {
            if stored
                .as_ref()
                .is_none_or(|stored| text(&stored[field]) != text(&line[field]))
            {
                (patch[field], is_due) = (text(&line[field]).into(), true);
            }
        }
        if is_due && stored.is_some() {
            self.differences.add("changed_profiles", format_args!("{user}"));
        }
        Ok(is_due.then_some(patch))
    }

    async fn group(&self, number: u64, line: Value) -> Result<Value, Failure> {
        let list = List::of(Kind::Group, &line);
        let stored = self.survey.find(&list, "").await?;
        let exists = stored.is_some();
        self.stage
            .run("INSERT OR IGNORE INTO listed VALUES (?, '')", [&list.key])?;
        if !exists {
            self.records.forget(&(digest(list.group) + "/"))?;
        }
        let is_creator_out = !self.admit_creator(number, &line, exists).await?;
        let merged = self.merge(&Item {
            key: (&list.key, ""),
            number,
            line: &line,
            fields: &GROUP_FIELDS,
            exists,
            version: 0,
            is_complete: self.is_complete(&List::of(Kind::Channels, &line))?,
        })?;
        let mut todo = line.clone();
        for field in GROUP_FIELDS.into_iter().filter(|_| exists) {
            let is_text = ["title", "topic"].contains(&field);
            // Only the source that has created a group changes its cap or its creator.
            let is_allowed = (merged.is_own || !["members_max", "creator"].contains(&field))
                && !(field == "creator" && is_creator_out);
            if !merged.changed.contains(&field) || !is_allowed || (!is_text && line[field].is_null()) {
                todo[field] = Value::Null;
                continue;
            }
            self.differences
                .add("changed_groups", format_args!("{field} of {}", list.group));
            if is_text {
                todo[field] = text(&line[field]).into();
            }
        }
        todo["hands_over"] = json!(
            stored.is_some_and(|stored| todo["creator"].is_string() && todo["creator"] != stored["creator"])
        );
        Ok(todo)
    }

    /// Counts the creator of a `group` line as a member. Returns `false` if that user was removed in throng, and stays out.
    async fn admit_creator(&self, number: u64, line: &Value, group_exists: bool) -> Result<bool, Failure> {
        let Some(creator) = line["creator"].as_str() else {
            return Ok(true);
        };
        let members = List::of(Kind::Members, line);
        let row = (&members.key, creator);
        self.stage
            .run("INSERT OR IGNORE INTO listed VALUES (?, ?)", row)?;
        if !group_exists {
            self.merge_item(&members, creator, (number, line), &[]).await?;
            self.records.plan_attempt((&members.key, creator))?;
        } else if self.survey.find(&members, creator).await?.is_none() {
            return Ok(!self.stays_out(&members, creator, line).await?);
        }
        self.stage
            .run("REPLACE INTO unlisted_creators VALUES (?, ?)", row)?;
        Ok(true)
    }

    async fn channel(&self, number: u64, line: Value) -> Result<Option<Value>, Failure> {
        let (list, name) = (List::of(Kind::Channels, &line), text(&line["channel"]));
        let access = List::of(Kind::Access, &line);
        let Some((stored, merged)) = self
            .merge_item(&list, name, (number, &line), &CHANNEL_FIELDS)
            .await?
        else {
            return Ok(None);
        };
        let mut todo = line.clone();
        let Some(stored) = stored else {
            return self.records.forget(&access.key).map(|()| Some(todo));
        };
        let has_changed = |field: &str| merged.changed.contains(&field);
        let is_private = line["private"] == true;
        let flips = stored["private"] != is_private && merged.is_own && has_changed("private");
        if is_private && stored["private"] != true && !flips {
            let reason = "the channel is public in the cluster; make it private there, or delete it";
            return self.stage.refuse_structure(number, reason, true).map(|()| None);
        }
        // A file that declares the access list complete has also dropped the roles and user groups that the line lacks.
        let has_rules = |field| !line[field].is_null();
        let record = self.records.get((&list.record(name).0, ""))?.unwrap_or_default();
        let drops_rules = [3, 4]
            .into_iter()
            .any(|index| !record.field(index).is_empty() && !has_rules(CHANNEL_FIELDS[index]));
        let sets_rules = has_changed("roles")
            || has_changed("user_groups")
            || (drops_rules && self.is_complete(&access)?);
        todo["sets_access"] = json!(flips || (is_private && sets_rules));
        for field in ["title", "topic"] {
            todo[field] = json!(has_changed(field).then(|| text(&line[field])));
        }
        for field in merged
            .changed
            .iter()
            .filter(|field| flips || **field != "private")
        {
            self.differences.add(
                "changed_channels",
                format_args!("{field} of {}/{name}", list.group),
            );
        }
        Ok(Some(todo))
    }
}

/// The kind of list that a `complete` line names; `None` for messages.
pub fn complete_kind(line: &Value) -> Option<Kind> {
    let kinds = [
        Kind::Members,
        Kind::Bans,
        Kind::UserGroups,
        Kind::Channels,
        Kind::Access,
    ];
    kinds.into_iter().find(|kind| line["list"] == kind.fields()[0])
}

/// The key of the list that a `complete` line names.
fn complete_key(line: &Value) -> String {
    match (complete_kind(line), items(&line["direct"])) {
        (Some(kind), _) => List::of(kind, line).key,
        (None, [first, second]) => stage::messages_key(true, text(first), text(second)),
        (None, _) => stage::messages_key(false, text(&line["group"]), text(&line["channel"])),
    }
}
