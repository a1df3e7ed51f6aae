//! Keeps an import from undoing the cleanup of a ban that was made in throng.
//!
//! A ban does not say whether it had a cleanup, so this goes by what is left. The user keeps only the reactions that the cluster has. A
//! cleanup deletes the newest messages, so if the user's last stored message in the group is deleted, the new ones are too.

use serde_json::Value;
use throng_output::failure::Failure;

use super::differences::Differences;
use super::format::{Hole, Message};
use super::reconcile::Reconciler;
use super::stage::{self, Stage};
use super::structure::{items, text};
use super::survey::{Kind, List};
use super::updates::Entry;
use crate::bulk::client::{Client, escape};

/// The file's users whom throng has banned from its groups.
#[derive(Clone, Copy)]
pub struct Bans<'a> {
    stage: &'a Stage,
    differences: &'a Differences,
}

/// Whether a ban has a field that no import sets.
pub fn has_actor(ban: &Value) -> bool {
    ["by", "staff", "reason"]
        .iter()
        .any(|field| ban[field].is_string())
}

impl<'a> Bans<'a> {
    /// Stages them with their reactions; `None` if there are none.
    pub async fn load(plan: &Reconciler<'a>) -> Result<Option<Self>, Failure> {
        let (stage, differences) = (plan.stage, plan.differences);
        let Some(client) = plan
            .survey
            .client
            .filter(|_| plan.records.limits.is_some() && !plan.args.reapply)
        else {
            return Ok(None);
        };
        let (bans, mut last) = (Self { stage, differences }, String::new());
        while let Some(group) = stage.next_group(Some(&last))? {
            let list = List::new(Kind::Bans, &group, "");
            plan.survey.load(&list).await?;
            let sql = "SELECT name, ban.json FROM surveyed_items AS ban JOIN users USING (name)
                WHERE list = ? AND name > ? AND users.json NOT NULL ORDER BY name LIMIT 1";
            let mut after = String::new();
            while let Some((user, ban)) = stage.row::<(String, String)>(sql, (&list.key, &after))? {
                let is_imported = plan
                    .records
                    .get((&list.key, &user))?
                    .is_some_and(|record| record.is_own);
                let ban = stage::value(&ban);
                // A dry run has added the file's own bans to the survey, without numbers.
                if ban["user_number"].is_u64() && (!is_imported || has_actor(&ban)) {
                    bans.add(client, &group, &user).await?;
                }
                after = user;
            }
            last = group;
        }
        Ok((stage.number("SELECT 1 FROM banned LIMIT 1", [])? > 0).then_some(bans))
    }

    /// Notes a stored message, which the file may have as `staged`.
    pub fn observe(&self, group: &str, entry: &Entry, staged: Option<&str>) -> Result<(), Failure> {
        let is_deleted = entry.hole.as_deref() == Some("deleted")
            && staged.is_none_or(|json| Message::from_json(json).hole.is_none());
        let sql =
            "UPDATE banned SET last_ms = ?1, is_deleted = ?2 WHERE grp = ?3 AND user = ?4 AND last_ms <= ?1";
        self.stage
            .run(sql, (entry.at_ms, is_deleted, group, &entry.sender))
            .map(drop)
    }

    /// Removes the banned users' reactions, except those that the stored message at `place` has. Returns whether there were any.
    pub fn drop_reactions(&self, message: &mut Message, place: &str) -> Result<bool, Failure> {
        let sql =
            "SELECT 1 FROM banned WHERE grp = ?1 AND user = ?2 AND NOT EXISTS (SELECT 1 FROM banned_reactions
            WHERE grp = ?1 AND user = ?2 AND channel = ?3 AND place = ?4 AND reaction = ?5)";
        let (Some(group), Some(channel)) = (&message.group, &message.channel) else {
            return Ok(false);
        };
        let mut has_dropped = false;
        for total in &mut message.reactions {
            for user in std::mem::take(&mut total.users) {
                let row = (
                    group.as_str(),
                    user.as_str(),
                    channel.as_str(),
                    place,
                    &total.reaction,
                );
                if self.stage.number(sql, row)? == 0 {
                    total.users.push(user);
                    continue;
                }
                (total.count, has_dropped) = (total.count.saturating_sub(1), true);
                let text = format_args!(
                    "a reaction of {user} to {} in {group}/{channel} is left out",
                    message.id
                );
                self.differences.add("kept_banned", text);
            }
        }
        message.reactions.retain(|total| total.count > 0);
        Ok(has_dropped)
    }

    /// Applies the bans to the messages that are not stored yet.
    pub fn clean_new_messages(&self) -> Result<(), Failure> {
        let sql = "SELECT line, json FROM messages WHERE line > ? AND place IS NULL ORDER BY line LIMIT 1";
        let mut after = 0_u64;
        while let Some((line, json)) = self.stage.row::<(u64, String)>(sql, [after])? {
            let mut message = Message::from_json(&json);
            if self.delete(line, &mut message)? || self.drop_reactions(&mut message, "")? {
                self.stage.run(
                    "UPDATE messages SET json = ? WHERE line = ?",
                    (message.to_json(), line),
                )?;
            }
            after = line;
        }
        Ok(())
    }

    /// Turns a message into a hole if its sender's last stored one is deleted. Returns whether it did.
    fn delete(&self, line: u64, message: &mut Message) -> Result<bool, Failure> {
        let (Some(group), Some(sender), None) = (&message.group, &message.sender, message.hole) else {
            return Ok(false);
        };
        let sql = "SELECT is_deleted AND last_ms <= ? FROM banned WHERE grp = ? AND user = ?";
        let row = (message.at_ms, group.as_str(), sender.as_str());
        let Some((is_deleted,)) = self.stage.row::<(bool,)>(sql, row)? else {
            return Ok(false);
        };
        let (kind, result) = match is_deleted {
            true => ("kept_banned", "imported as deleted"),
            false => ("banned_senders", "imported"),
        };
        self.differences.add(
            kind,
            format_args!("line {line} is {result}; {sender} is banned from {group} in throng"),
        );
        if is_deleted {
            let old = std::mem::take(message);
            *message = Message {
                group: old.group,
                channel: old.channel,
                id: old.id,
                at_ms: old.at_ms,
                sender: old.sender,
                targets: old.targets,
                thread: old.thread,
                also_in_channel: old.also_in_channel,
                hole: Some(Hole::Deleted),
                ..Message::default()
            };
        }
        Ok(is_deleted)
    }

    async fn add(&self, client: &Client<'_>, group: &str, user: &str) -> Result<(), Failure> {
        self.stage
            .run("INSERT INTO banned VALUES (?, ?, 0, 0)", (group, user))?;
        let path = format!("/v1/users/{}/reactions", escape(user));
        let mut next = client.find(&path).await?;
        while let Some(page) = next.take() {
            for item in items(&page["reactions"])
                .iter()
                .filter(|item| item["group"] == group)
            {
                for reaction in items(&item["reactions"]) {
                    let row = (
                        group,
                        user,
                        text(&item["channel"]),
                        text(&item["place"]),
                        text(reaction),
                    );
                    self.stage
                        .run("REPLACE INTO banned_reactions VALUES (?, ?, ?, ?, ?)", row)?;
                }
            }
            if let Some(after) = page["next"].as_str() {
                next = Some(client.get(&format!("{path}?after={}", escape(after))).await?);
            }
        }
        Ok(())
    }
}
