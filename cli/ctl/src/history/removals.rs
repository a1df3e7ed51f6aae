//! Removes what a complete list of the file omits, if an import of the same source has created it.

use hyper::Method;
use serde_json::{Value, json};
use throng_output::failure::Failure;

use super::bans::has_actor;
use super::reconcile::{Reconciler, complete_kind, field_digest};
use super::records::Record;
use super::stage::{self, DECLARED, HAS_MESSAGES, Stage, each_line};
use super::structure::{self, PAGE_LINES, channel_path, items, text};
use super::survey::{Kind, List};
use super::updates::is_live;
use crate::bulk::client::{Client, escape};

/// When a removal is made. Both precede all messages.
#[derive(Debug, Clone, Copy)]
pub enum Turn {
    /// Before the structure, so that a capped group has room for its new members.
    Rights,
    /// After it, when no channel is the default any more.
    Channels,
}

impl Reconciler<'_> {
    pub async fn plan_removals(&self) -> Result<(), Failure> {
        each_line!(self.stage, "complete", |_, line| {
            let Some(kind) = complete_kind(line) else { continue };
            let list = List::of(kind, line);
            self.remove_omitted(&list, &list).await?;
            if kind == Kind::UserGroups {
                let sql = "SELECT name FROM listed WHERE list = ?";
                for (name,) in self.stage.rows::<(String,)>(sql, [&list.key])? {
                    self.remove_omitted(&List::new(Kind::Users, list.group, &name), &list)
                        .await?;
                }
            }
        });
        Ok(())
    }

    /// `declared` is the list that the `complete` line names.
    async fn remove_omitted(&self, list: &List<'_>, declared: &List<'_>) -> Result<(), Failure> {
        self.survey.load(list).await?;
        let sql = "SELECT name FROM unlisted_creators WHERE list = ?";
        if let Some((name,)) = self.stage.row::<(String,)>(sql, [&list.key])? {
            let text = format_args!(
                "{name} is in {list} although the list omits it: the `group` line names this creator"
            );
            self.differences.add("kept_unlisted", text);
        }
        let refused = self.stage.first_loss(&declared.key)?;
        let sql = "SELECT name, json FROM surveyed_items WHERE list = ?1 AND name > ?2
            AND NOT EXISTS (SELECT 1 FROM listed WHERE list = ?1 AND name = surveyed_items.name) ORDER BY name LIMIT 1";
        let mut name = String::new();
        while let Some((next, json)) = self.stage.row::<(String, String)>(sql, (&list.key, &name))? {
            name = next;
            let (key, user) = list.record(&name);
            let record = self.records.get((&key, user))?.unwrap_or_default();
            if let Some(reason) = self
                .reason_to_keep(list, &name, &stage::value(&json), &record)
                .await?
            {
                let text = format_args!("{name} stays in {list} although the file omits it: {reason}");
                self.differences.add("kept_unlisted", text);
                continue;
            }
            match (refused, list.kind) {
                (None, _) => {}
                (Some(line), Kind::Bans | Kind::Channels) => {
                    let text =
                        format_args!("{name} stays in {list}, because the refused line {line} may name it");
                    self.differences.add("kept_unlisted", text);
                    continue;
                }
                (Some(_), _) if self.args.accept_loss => {}
                (Some(line), _) => {
                    let message =
                        format!("{name} would be removed from {list}, unless the refused line names it");
                    let next =
                        "fix the line, or pass --accept-loss to go by the other lines; nothing was changed";
                    return Err(Failure::new(message, format!("line {line}"), next));
                }
            }
            self.differences
                .add("removed", format_args!("{name} from {list}"));
            let before = Record {
                is_pending: true,
                is_attempted: false,
                ..record
            };
            self.records.plan((&key, user), 0, &before, None)?;
            self.stage.run(
                "DELETE FROM surveyed_items WHERE list = ? AND name = ?",
                (&list.key, &name),
            )?;
            let turn = if list.kind == Kind::Channels {
                Turn::Channels
            } else {
                Turn::Rights
            };
            let row = (turn as u8, list.path(), &name, list.kind == Kind::Members);
            self.stage.run("INSERT INTO removals VALUES (?, ?, ?, ?)", row)?;
        }
        Ok(())
    }

    async fn reason_to_keep(
        &self,
        list: &List<'_>,
        name: &str,
        stored: &Value,
        record: &Record,
    ) -> Result<Option<&'static str>, Failure> {
        if !record.is_own {
            return Ok(Some("no import of this source has added it"));
        }
        if list.kind == Kind::Bans {
            let is_same = field_digest(&stored["until_ms"]).unwrap_or_default() == record.field(0);
            return Ok((has_actor(stored) || !is_same).then_some("the ban was renewed in throng"));
        }
        let Some(client) = self.survey.client.filter(|_| list.kind == Kind::Channels) else {
            return Ok(None);
        };
        let sql = "SELECT 1 FROM channels WHERE NOT direct AND grp = ? AND name = ? AND flags & ?";
        if self
            .stage
            .number(sql, (list.group, name, DECLARED | HAS_MESSAGES))?
            > 0
        {
            return Ok(Some("the file has its messages"));
        }
        let runs = self.records.claimed_messages(text(&stored["number"]))?;
        let until_ms = runs.iter().map(|run| run.1).max().unwrap_or(0);
        let page: Value = client
            .get(&format!("{}/messages?limit=1", channel_path(list.group, name)))
            .await?;
        let last_ms = items(&page["messages"])
            .first()
            .and_then(|entry| entry["at_ms"].as_u64());
        Ok(is_live(last_ms.unwrap_or(0), until_ms).then_some("it has later entries than the imported ones"))
    }
}

/// Makes the removals of a turn, and waits until they are in force on all shards.
pub async fn apply(stage: &Stage, client: &Client<'_>, turn: Turn) -> Result<(), Failure> {
    let sql = "SELECT rowid, path, name, is_member FROM removals WHERE rowid > ? AND turn = ? ORDER BY rowid LIMIT ?";
    let mut last = 0_u64;
    loop {
        let page = stage.rows::<(u64, String, String, bool)>(sql, (last, turn as u8, PAGE_LINES))?;
        let Some(row) = page.last() else { return Ok(()) };
        last = row.0;
        for run in page.chunk_by(|a, b| a.3 && a.1 == b.1) {
            let (_, path, name, is_member) = &run[0];
            let (method, path, body) = if *is_member {
                let users = Vec::from_iter(run.iter().map(|row| &row.2));
                let path = format!("{}removals", path.strip_suffix("members").unwrap_or(path));
                (Method::POST, path, json!({ "users": users }))
            } else {
                (Method::DELETE, format!("{path}/{}", escape(name)), Value::Null)
            };
            match structure::commit(client, method, &path, &body).await? {
                // The entry has ended with its user's membership.
                Err(refusal) if refusal.name() == "not_member" => {}
                result => result?,
            }
        }
    }
}
