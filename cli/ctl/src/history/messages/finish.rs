//! What follows the last message of each channel: the updates of stored ones, the settings, and the reopening.

use serde_json::Value;
use throng_output::failure::Failure;

use super::{Channel, Import};
use crate::bulk::client::Client;
use crate::history::settings;
use crate::history::stage::{self, DECLARED, HAS_MESSAGES, STAYS_ARCHIVED, each_line};
use crate::history::structure::{self, items, text};
use crate::history::updates::{self, Difference};

impl Import<'_> {
    /// Updates the stored messages, and finds the channels that lack something. Those stay closed unless the loss is accepted.
    pub async fn update_all(&self) -> Result<(), Failure> {
        self.each_channel(|channel| self.update(channel)).await?;
        self.find_lacking_files()?;
        self.each_channel(|channel| self.close_if_incomplete(channel))
            .await
    }

    /// Records the losses of existing channels that are known before the first change.
    pub async fn record_known_losses(&self, client: &Client<'_>) -> Result<(), Failure> {
        self.find_lacking_files()?;
        let record = |channel: Channel| async move {
            if channel.flags & (DECLARED | HAS_MESSAGES) == 0 || self.excluded(&channel)?.is_some() {
                return Ok(());
            }
            self.record_loss(client, &channel, false).await
        };
        self.each_channel(record).await
    }

    /// Records that a channel lacks something, if it does. This precedes its messages, because a run may be killed, and the next file may
    /// begin after the gap.
    pub(super) async fn record_loss(
        &self,
        client: &Client<'_>,
        channel: &Channel,
        drops_file: bool,
    ) -> Result<(), Failure> {
        let is_incomplete = drops_file
            || self.line_lacking_file(channel)? > 0
            || self.stage.first_loss(&channel.key())?.is_some();
        if !is_incomplete || self.accepts_loss || channel.is_open() || channel.log.number.is_empty() {
            return Ok(());
        }
        let first_ms = self.first_ms(channel)?;
        if self
            .records
            .loss(&channel.log.number)?
            .is_none_or(|ms| first_ms < ms)
        {
            self.records
                .set_loss(client, &channel.log.number, Some(first_ms))
                .await?;
        }
        Ok(())
    }

    fn find_lacking_files(&self) -> Result<(), Failure> {
        let sql = "UPDATE channels SET lacks = (SELECT min(line) FROM dropped JOIN messages USING (line)
            WHERE kind = 'file' AND channel = channels.id) WHERE id IN (SELECT channel FROM dropped JOIN messages USING (line)
            WHERE kind = 'file')";
        self.stage.run(sql, []).map(drop)
    }

    /// 0 if [`Self::find_lacking_files`] has found none.
    fn line_lacking_file(&self, channel: &Channel) -> Result<u64, Failure> {
        self.stage.number(
            "SELECT lacks FROM channels WHERE id = ? AND lacks NOT NULL",
            [channel.id],
        )
    }

    /// The time of the file's first message in a channel.
    fn first_ms(&self, channel: &Channel) -> Result<u64, Failure> {
        let sql = "SELECT coalesce(min(at_ms), ?2) FROM messages WHERE channel = ?1";
        self.stage.number(sql, (channel.id, i64::MAX))
    }

    async fn update(&self, channel: Channel) -> Result<(), Failure> {
        let sql = "SELECT line, difference FROM updates WHERE channel = ? ORDER BY difference LIMIT 1";
        let Some((line, difference)) = self.stage.row::<(u64, u8)>(sql, [channel.id])? else {
            return Ok(());
        };
        if self.records.limits.is_none() {
            let reason = "its edits and deletions need cluster version 5; finish the upgrade, and run again";
            return self.stop(&channel, line, reason);
        }
        let Some(client) = self.writer() else {
            return Ok(());
        };
        // In an archived channel the changes take the time of its last message, so that a later run can append.
        if !channel.log.is_archived && !channel.is_live() && difference != Difference::Unknown as u8 {
            structure::archive(client, &channel.log.path, true).await??;
        }
        let after = if channel.is_live() { 0 } else { channel.log.head };
        let refused = self.stage.refused.get();
        updates::send(
            self.stage,
            self.files,
            client,
            channel.id,
            (&channel.log.path, after),
        )
        .await?;
        match self.stage.refused.get() > refused {
            true => self.stage.add_loss(&channel.key(), line),
            false => Ok(()),
        }
    }

    async fn close_if_incomplete(&self, channel: Channel) -> Result<(), Failure> {
        if channel.flags & (DECLARED | HAS_MESSAGES) == 0 || self.excluded(&channel)?.is_some() {
            return Ok(());
        }
        let lacks = self.line_lacking_file(&channel)?;
        let first_ms = self.first_ms(&channel)?;
        let earlier = self.records.loss(&channel.log.number)?;
        let loss = match self.stage.first_loss(&channel.key())? {
            _ if self.accepts_loss || channel.is_open() => None,
            Some(line) => Some((line, "the line is refused")),
            None if lacks > 0 => Some((lacks, "a file of the message is missing or refused")),
            None if earlier.is_some_and(|ms| ms < first_ms) => Some((
                0,
                "an earlier run has lost something from before this file's messages",
            )),
            None => None,
        };
        if let Some((line, reason)) = loss {
            self.closed.borrow_mut().push(channel.problem(line, reason));
            self.stage.run(
                "UPDATE channels SET flags = flags | ? WHERE id = ?",
                (STAYS_ARCHIVED, channel.id),
            )?;
            self.stage.add_loss(&format!("closed {}", channel.key()), line)?;
        }
        let Some(client) = self.writer() else {
            return Ok(());
        };
        let from_ms = loss.map(|_| first_ms.min(earlier.unwrap_or(u64::MAX)));
        if from_ms != earlier && !channel.log.number.is_empty() {
            self.records
                .set_loss(client, &channel.log.number, from_ms)
                .await?;
        }
        // A channel is archived before its first message, and this one has none.
        if loss.is_some() && channel.log.head == 0 && channel.flags & DECLARED != 0 {
            let path = match channel.is_direct {
                true => structure::direct(client, &channel.group, &channel.name)
                    .await?
                    .ok(),
                false => Some(structure::channel_path(&channel.group, &channel.name)),
            };
            if let Some(path) = path
                && client.get::<Value>(&format!("{path}/messages?limit=1")).await?["head"] == 0
            {
                structure::archive(client, &path, true).await??;
            }
        }
        Ok(())
    }

    /// Applies the settings and reopens the file's channels, unless one has stopped. Returns whether none stays closed.
    pub async fn finish(&self) -> Result<bool, Failure> {
        let Some(client) = self.writer().filter(|_| self.stopped.borrow().is_empty()) else {
            return Ok(false);
        };
        each_line!(self.stage, "settings", |number, line| {
            if self.is_ready_for_settings(line)?
                && let Err(refusal) = settings::apply(client, line).await?
            {
                self.stage
                    .refuse_structure(number, &refusal.failure.what, false)?;
            }
        });
        let reopen = |channel: Channel| async move {
            let is_open =
                channel.flags & (DECLARED | HAS_MESSAGES) != 0 && channel.flags & STAYS_ARCHIVED == 0;
            if is_open && !channel.log.path.is_empty() && self.excluded(&channel)?.is_none() {
                structure::archive(client, &channel.log.path, false).await??;
            }
            Ok::<(), Failure>(())
        };
        self.each_channel(reopen).await?;
        Ok(self.closed.borrow().is_empty())
    }

    /// A channel that stays closed gets no settings yet, because its retention could prevent the next run.
    fn is_ready_for_settings(&self, line: &Value) -> Result<bool, Failure> {
        let (group, channel) = (text(&line["group"]), text(&line["channel"]));
        let key = match items(&line["direct"]) {
            [a, b] => stage::messages_key(true, text(a).min(text(b)), text(a).max(text(b))),
            _ => stage::messages_key(false, group, channel),
        };
        let is_closed = self
            .stage
            .number("SELECT 1 FROM losses WHERE list = 'closed ' || ?", [key])?
            > 0;
        Ok(!is_closed && self.stage.excluded(group, channel)?.is_none())
    }
}
