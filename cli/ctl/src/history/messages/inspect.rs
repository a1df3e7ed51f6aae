//! Compares the staged messages with each channel's history.

use std::cell::Cell;
use std::ops::Range;

use serde::Deserialize;
use throng_admin::datetime;
use throng_output::failure::Failure;

use super::{Channel, Import};
use crate::bulk::client::{Client, escape};
use crate::history::batch::{self, LoggedMessage};
use crate::history::format::Message;
use crate::history::stage::{self, COMPLETE, HAS_MESSAGES, QUOTED, STAYS_ARCHIVED};
use crate::history::structure::{self, items, text};
use crate::history::updates::{self, Difference, Entry};

#[derive(Debug, Deserialize)]
struct Page {
    epoch: u32,
    head: u64,
    messages: Vec<Entry>,
    next: Option<String>,
}

/// Which stored messages the file deletes by omitting them.
pub(super) struct Scope {
    /// The times for which the file is complete.
    complete: Range<u64>,
    /// The first seq and the last time of the source's earlier runs.
    runs: Vec<(u64, u64)>,
}

impl Import<'_> {
    /// Reads the retention and history of the channels that exist. It changes nothing in the cluster.
    pub async fn inspect(&self) -> Result<(), Failure> {
        let Some(client) = self.client else { return Ok(()) };
        self.each_channel(|channel| self.inspect_channel(client, channel))
            .await?;
        self.bans.map_or(Ok(()), |bans| bans.clean_new_messages())
    }

    async fn inspect_channel(&self, client: &Client<'_>, mut channel: Channel) -> Result<(), Failure> {
        let mut path = structure::channel_path(&channel.group, &channel.name);
        if channel.is_direct {
            let route = format!("/v1/direct/{}/{}", escape(&channel.group), escape(&channel.name));
            let Some(chat) = client.find(&route).await? else {
                return Ok(());
            };
            path = structure::channel_path(text(&chat["group"]), text(&chat["channel"]));
        }
        let Some(settings) = client.find(&path).await? else {
            return Ok(());
        };
        channel.log.path = path;
        channel.log.was_archived = settings["archived"] == true;
        text(&settings["number"]).clone_into(&mut channel.log.number);
        if channel.flags & (HAS_MESSAGES | QUOTED | COMPLETE) != 0 {
            let scope = self.scope(&channel)?;
            self.catch_up(client, &mut channel, Some(&scope), &self.skipped)
                .await?;
            self.report_updates(&channel)?;
            if let Some(age_ms) = settings["retention"]["max_age_ms"].as_u64() {
                self.check_retention(&channel, &scope, datetime::now_ms().saturating_sub(age_ms))?;
            }
        }
        self.save(&channel, None, 0)
    }

    /// Skips the messages that have expired since an earlier run stored them, and fails if a new one would expire at once.
    fn check_retention(&self, channel: &Channel, scope: &Scope, oldest_ms: u64) -> Result<(), Failure> {
        let stored_ms = scope.runs.iter().map(|run| run.1).max().unwrap_or(0);
        let sql = "DELETE FROM messages WHERE channel = ? AND place IS NULL AND at_ms < ? AND at_ms <= ?";
        let expired = self.stage.run(sql, (channel.id, oldest_ms, stored_ms))?;
        self.count(&self.skipped, expired as u64);
        let Some((_, line)) = self
            .stage
            .first_pending(channel.id)?
            .filter(|first| first.0 < oldest_ms)
        else {
            return Ok(());
        };
        let message = format!(
            "the message is older than the retention of {}/{}",
            channel.group, channel.name
        );
        let next = "lengthen the channel's retention, or remove the old messages from the file";
        Err(Failure::usage(message, format!("line {line}"), next))
    }

    fn scope(&self, channel: &Channel) -> Result<Scope, Failure> {
        let line = self
            .stage
            .row::<(String,)>("SELECT json FROM complete WHERE list = ?", [channel.key()])?;
        let mut complete = 0..0;
        // A refused line may be that of a stored message.
        let is_whole = self.accepts_loss || self.stage.first_loss(&channel.key())?.is_none();
        if let Some((line,)) = line.filter(|_| is_whole) {
            let line = stage::value(&line);
            complete = line["from_ms"].as_u64().unwrap_or(0)..line["until_ms"].as_u64().unwrap_or(u64::MAX);
        }
        let runs = self.records.claimed_messages(&channel.log.number)?;
        Ok(Scope { complete, runs })
    }

    /// Reads the history after the known head. The file's messages in it are added to `count`. With a `scope`, it stages updates.
    pub(super) async fn catch_up(
        &self,
        client: &Client<'_>,
        channel: &mut Channel,
        scope: Option<&Scope>,
        count: &Cell<u64>,
    ) -> Result<(), Failure> {
        loop {
            let route = format!(
                "{}/messages?after={}&limit=300",
                channel.log.path, channel.log.head
            );
            let page: Page = client.get(&route).await?;
            if ![0, page.epoch].contains(&channel.log.epoch) {
                let message = "the channel was recreated or recovered during the import";
                return Err(Failure::new(
                    message,
                    route,
                    "run the command again; that is safe",
                ));
            }
            channel.log.epoch = page.epoch;
            for entry in page.messages {
                channel.log.head = entry.seq;
                if entry.kind == "message" {
                    self.record(channel, &entry, scope, count)?;
                } else if entry.at_ms > channel.log.last.0 {
                    channel.log.last = (entry.at_ms, u64::MAX);
                }
            }
            if page.next.is_none() {
                channel.log.head = page.head;
                return Ok(());
            }
        }
    }

    /// Notes that a message is the last one in its channel's log.
    fn record(
        &self,
        channel: &mut Channel,
        entry: &Entry,
        scope: Option<&Scope>,
        count: &Cell<u64>,
    ) -> Result<(), Failure> {
        let root = entry.annotations["thread"].as_str().unwrap_or(&entry.place);
        let logged = LoggedMessage {
            hash: entry.client_message_id.parse().map_or(0, u64::cast_signed),
            at_ms: entry.at_ms,
            root: entry.qualities["targets"][0].is_null().then(|| root.to_owned()),
            is_pinned: entry.annotations["pinned_ms"].is_u64(),
            position: entry.place.clone(),
        };
        let sql = "SELECT at_ms, line, json FROM messages WHERE channel = ? AND hash = ? AND place IS NULL";
        let staged: Option<(u64, u64, String)> = self.stage.row(sql, (channel.id, logged.hash))?;
        if let Some(bans) = self.bans.filter(|_| !channel.is_direct) {
            bans.observe(
                &channel.group,
                entry,
                staged.as_ref().map(|staged| staged.2.as_str()),
            )?;
        }
        if let Some((_, line, json)) = staged.as_ref().filter(|staged| staged.0 == logged.at_ms) {
            if scope.is_some() {
                self.compare(channel, entry, *line, Message::from_json(json))?;
            }
            channel.log.imported_ms = entry.at_ms;
            self.count(count, 1);
            return self.place(channel, *line, &logged);
        }
        let row = (
            channel.id,
            logged.hash,
            logged.at_ms,
            &logged.position,
            &logged.root,
        );
        self.stage
            .run("INSERT OR IGNORE INTO stored VALUES (?, ?, ?, ?, ?)", row)?;
        channel.log.pins += usize::from(logged.is_pinned);
        if let Some((at_ms, line, _)) = staged {
            (channel.log.last, channel.log.is_stopped) = ((at_ms, line), true);
            let stored = datetime::exact_timestamp(logged.at_ms);
            return self.stop(
                channel,
                line,
                &format!("the channel has this id with another time, {stored}"),
            );
        }
        channel.log.last = (logged.at_ms, u64::MAX);
        let Some(scope) = scope.filter(|_| !channel.log.is_stopped) else {
            return Ok(());
        };
        let is_own = scope
            .runs
            .iter()
            .any(|&(seq, until_ms)| entry.seq >= seq && entry.at_ms <= until_ms);
        if is_own {
            channel.log.imported_ms = entry.at_ms;
        }
        if entry.hole.is_some() || !scope.complete.contains(&entry.at_ms) {
            return Ok(());
        }
        if is_own {
            // A new message of the same millisecond may follow it.
            channel.log.last.1 = 0;
            channel.log.pins -= usize::from(logged.is_pinned);
            return updates::stage(self.stage, (channel.id, entry), Difference::Deleted, None);
        }
        let (group, name) = channel.names();
        let text = format_args!(
            "{} in {group}/{name} is not from an import of this source",
            entry.place
        );
        self.differences.add("kept_messages", text);
        Ok(())
    }

    fn compare(
        &self,
        channel: &Channel,
        entry: &Entry,
        line: u64,
        mut message: Message,
    ) -> Result<(), Failure> {
        if let Some(bans) = self.bans.filter(|_| entry.hole.is_none()) {
            bans.drop_reactions(&mut message, &entry.place)?;
        }
        let stored = items(&entry.annotations["attachments"]).len();
        let mut files = 0;
        if message.files.len() > stored && entry.hole.is_none() {
            for (item, file) in message.files.iter().enumerate() {
                match self.files.can_upload(&file.path) {
                    true => files += 1,
                    false => batch::omit(self.stage, line, "file", item)?,
                }
            }
        }
        if files <= stored {
            message.files.clear();
        }
        match updates::compare(entry, &message, files) {
            Some(difference) => {
                updates::stage(self.stage, (channel.id, entry), difference, Some((line, message)))
            }
            None => Ok(()),
        }
    }

    /// Drops the updates that a channel cannot take, and reports the others.
    fn report_updates(&self, channel: &Channel) -> Result<(), Failure> {
        let is_excluded = self.excluded(channel)?.is_some();
        if is_excluded || channel.is_live() || self.records.limits.is_none() {
            let first = if is_excluded {
                Difference::Deleted
            } else {
                Difference::Annotated
            };
            self.stage.run(
                "DELETE FROM updates WHERE channel = ? AND difference >= ?",
                (channel.id, first as u8),
            )?;
        }
        let (group, name) = channel.names();
        if channel.log.was_archived && channel.is_live() && channel.flags & STAYS_ARCHIVED == 0 {
            let text = format_args!("{group}/{name} has live entries and is archived; --finish reopens it");
            self.differences.add("archived_channels", text);
        }
        let kinds = ["deleted_messages", "edited_messages", "annotated_messages"];
        let sql = "SELECT adds_pin, seq, place, difference FROM updates WHERE channel = ? AND (adds_pin, seq) > (?, ?)
            ORDER BY adds_pin, seq LIMIT 1";
        let mut after = (false, 0_u64);
        while let Some(row) = self
            .stage
            .row::<(bool, u64, String, usize)>(sql, (channel.id, after.0, after.1))?
        {
            after = (row.0, row.1);
            if let Some(kind) = kinds.get(row.3) {
                self.differences
                    .add(kind, format_args!("{} in {group}/{name}", row.2));
            }
        }
        Ok(())
    }
}

impl Channel {
    /// Whether the log has had a live entry, as of its inspection.
    pub(super) fn is_live(&self) -> bool {
        updates::is_live(self.log.last.0, self.log.imported_ms)
    }
}
