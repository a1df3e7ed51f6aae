//! Appends the staged messages that are new, several channels at a time.

mod finish;
mod inspect;

use std::cell::{Cell, RefCell};

use futures_util::stream::{self, FuturesUnordered};
use futures_util::{StreamExt as _, TryStreamExt as _};
use hyper::{Method, StatusCode};
use indicatif::{ProgressBar, ProgressFinish};
use serde_json::{Value, json};
use throng_admin::datetime;
use throng_output::failure::Failure;

use super::bans::Bans;
use super::batch::{self, Batch, Log, LoggedMessage};
use super::differences::Differences;
use super::files::Files;
use super::reconcile::Reconciler;
use super::records::Records;
use super::stage::{self, DECLARED, Stage};
use super::structure::{self, text};
use crate::bulk::client::{Client, Refusal};
use crate::bulk::progress::Progress;

const CHANNELS_IN_FLIGHT: usize = 8;

const UNKNOWN: &str = "its channel is neither in the file nor in the cluster";

/// A staged channel. A direct chat has its users as `group` and `name`.
#[derive(Debug)]
struct Channel {
    id: u64,
    is_direct: bool,
    group: String,
    name: String,
    flags: u8,
    log: Log,
}

impl Channel {
    /// Its group and its name in reports.
    fn names(&self) -> (&str, String) {
        match self.is_direct {
            true => ("(direct)", format!("{},{}", self.group, self.name)),
            false => (&self.group, self.name.clone()),
        }
    }

    fn problem(&self, line: u64, reason: &str) -> Value {
        let (group, name) = self.names();
        json!({ "group": group, "channel": name, "line": line, "reason": reason })
    }

    /// Whether members can write in it already, so that a loss no longer keeps it closed.
    fn is_open(&self) -> bool {
        self.log.head > 0 && !self.log.is_archived && !self.log.was_archived
    }

    fn key(&self) -> String {
        stage::messages_key(self.is_direct, &self.group, &self.name)
    }
}

/// The message phase. A dry run takes the same steps, and treats each batch as stored.
pub struct Import<'a> {
    stage: &'a Stage,
    files: &'a Files,
    records: &'a Records<'a>,
    differences: &'a Differences,
    bans: Option<Bans<'a>>,
    client: Option<&'a Client<'a>>,
    is_dry: bool,
    accepts_loss: bool,
    bar: ProgressBar,
    progress: RefCell<Progress>,
    pub imported: Cell<u64>,
    pub skipped: Cell<u64>,
    pub stopped: RefCell<Vec<Value>>,
    /// The channels that stay archived because they lack something.
    pub closed: RefCell<Vec<Value>>,
}

impl<'a> Import<'a> {
    pub fn new(plan: &Reconciler<'a>, files: &'a Files, bans: Option<Bans<'a>>) -> Result<Self, Failure> {
        let stage = plan.stage;
        let bar = ProgressBar::new(stage.number("SELECT count(*) FROM messages", [])?);
        Ok(Self {
            stage,
            files,
            records: plan.records,
            differences: plan.differences,
            bans,
            client: plan.survey.client,
            is_dry: plan.args.dry_run,
            accepts_loss: plan.args.accept_loss,
            bar: bar.with_finish(ProgressFinish::AndClear),
            progress: RefCell::new(Progress::start()),
            imported: Cell::new(0),
            skipped: Cell::new(0),
            stopped: RefCell::default(),
            closed: RefCell::default(),
        })
    }

    /// The client, unless this is a dry run.
    pub fn writer(&self) -> Option<&'a Client<'a>> {
        self.client.filter(|_| !self.is_dry)
    }

    async fn each_channel<F>(&self, work: impl Fn(Channel) -> F) -> Result<(), Failure>
    where
        F: Future<Output = Result<(), Failure>>,
    {
        let ids = 1..=self.stage.number("SELECT count(*) FROM channels", [])?;
        let channels = stream::iter(ids).map(|id| self.channel(id));
        channels
            .map_ok(work)
            .try_buffer_unordered(CHANNELS_IN_FLIGHT)
            .try_collect()
            .await
    }

    /// Gives turns to the ready channels, the one furthest behind first, because the others may quote it.
    pub async fn append_all(&self) -> Result<(), Failure> {
        self.stage.run("UPDATE channels SET waits = 0, at_ms = 0", [])?;
        let ready = "SELECT id FROM channels WHERE waits = 0 ORDER BY at_ms LIMIT 1";
        let waiting = "SELECT id FROM channels WHERE waits > 0 ORDER BY at_ms LIMIT 1";
        let mut tasks = FuturesUnordered::new();
        loop {
            let mut id = self.stage.number(ready, [])?;
            // All channels wait only if messages of one millisecond quote each other.
            let is_forced = id == 0 && tasks.is_empty();
            if is_forced {
                id = self.stage.number(waiting, [])?;
            }
            if id > 0 && tasks.len() < CHANNELS_IN_FLIGHT {
                self.stage
                    .run("UPDATE channels SET waits = NULL WHERE id = ?", [id])?;
                tasks.push(self.append_batch(self.channel(id)?, is_forced));
            } else if tasks.next().await.transpose()?.is_none() {
                return Ok(());
            }
        }
    }

    /// Appends one batch, and schedules the channel's next turn.
    async fn append_batch(&self, mut channel: Channel, is_forced: bool) -> Result<(), Failure> {
        let Some((at_ms, line)) = self.stage.first_pending(channel.id)? else {
            return Ok(());
        };
        if let Some(reason) = self.load_log(&mut channel).await? {
            self.bar
                .suspend(|| self.stage.refuse_pending(channel.id, &reason))?;
            return self.abandon(&channel);
        }
        if (at_ms, line) < channel.log.last {
            let last = datetime::exact_timestamp(channel.log.last.0);
            let mut reason =
                format!("the message is new, but does not follow the channel's last entry of {last}");
            if at_ms == channel.log.last.0 {
                reason += "; at an equal time, the file must have the last stored message before it";
            }
            reason += "; a live entry ends an import: remove the channel's new messages from the file, or delete the \
                channel and import a complete file";
            return self.stop(&channel, line, &reason);
        }
        let mut batch = batch::plan(self.stage, self.files, channel.id, &channel.log, is_forced)?;
        // Nothing is awaited between planning and waiting, so the wake-up cannot be missed.
        if batch.messages.is_empty() {
            let (at_ms, awaited) = batch.blocked_on.unzip();
            return self.save(&channel, awaited, at_ms.unwrap_or(0));
        }
        let is_stored = match self.writer() {
            Some(client) => self.send(client, &mut channel, &mut batch).await?,
            None => true,
        };
        if is_stored {
            for message in &batch.messages {
                self.place(&mut channel, message.line, &message.logged)?;
            }
            self.count(&self.imported, batch.messages.len() as u64);
            channel.log.head += batch.seqs;
            channel.log.is_archived = true;
            channel.log.imported_ms = channel.log.last.0;
        }
        self.save(&channel, Some(0), channel.log.last.0)
    }

    /// Reads the log of a channel that the survey did not find. Returns why its messages are refused, if they are.
    async fn load_log(&self, channel: &mut Channel) -> Result<Option<String>, Failure> {
        let excluded = self.excluded(channel)?;
        if excluded.is_some() || channel.log.epoch != 0 {
            return Ok(excluded);
        }
        if !channel.is_direct && channel.flags & DECLARED == 0 && self.client.is_some() {
            return Ok(Some(UNKNOWN.to_owned()));
        }
        let Some(client) = self.writer() else {
            return Ok(None);
        };
        channel.log.path = if channel.is_direct {
            match structure::direct(client, &channel.group, &channel.name).await? {
                Ok(path) => path,
                Err(refusal) => return Ok(Some(refusal.failure.what)),
            }
        } else {
            structure::channel_path(&channel.group, &channel.name)
        };
        self.catch_up(client, channel, None, &self.skipped)
            .await
            .map(|()| None)
    }

    /// Returns whether the batch was stored as planned.
    async fn send(
        &self,
        client: &Client<'_>,
        channel: &mut Channel,
        batch: &mut Batch,
    ) -> Result<bool, Failure> {
        let path = channel.log.path.clone();
        let head = channel.log.head;
        if !std::mem::replace(&mut channel.log.is_archived, true) {
            structure::archive(client, &path, true).await??;
        }
        let is_first = !std::mem::replace(&mut channel.log.is_claimed, true);
        if is_first && self.records.limits.is_some() {
            if channel.log.number.is_empty() {
                text(&client.get::<Value>(&path).await?["number"]).clone_into(&mut channel.log.number);
            }
            let sql = "SELECT max(at_ms) FROM messages WHERE channel = ? AND place IS NULL";
            let until_ms = self.stage.number(sql, [channel.id])?;
            self.records
                .claim_messages(client, &channel.log.number, head + 1, until_ms)
                .await?;
        }
        let mut body = format!(r#"{{"after":{head},"epoch":{},"messages":["#, channel.log.epoch);
        let (mut separator, mut drops_file) = ("", false);
        for message in &mut batch.messages {
            let mut attachments = Vec::new();
            for (item, file) in message.files.iter().enumerate() {
                match self.files.upload(client, &path, file).await? {
                    Some(attachment) => attachments.push(attachment),
                    None => batch::omit(self.stage, message.line, "file", item)?,
                }
            }
            drops_file |= attachments.len() < message.files.len();
            if !attachments.is_empty() {
                batch::add_field(
                    &mut message.json,
                    "attachments",
                    &Value::Array(attachments).to_string(),
                );
            }
            body.push_str(std::mem::replace(&mut separator, ","));
            body.push_str(&message.json);
        }
        body.push_str("]}");
        if is_first || drops_file {
            self.record_loss(client, channel, drops_file).await?;
        }
        let Err(refusal) = client
            .call_path::<Value>(Method::POST, &format!("{path}/import"), body)
            .await?
        else {
            return Ok(true);
        };
        // Usually an earlier attempt, whose response was lost, has stored the batch.
        if refusal.status == StatusCode::CONFLICT {
            self.catch_up(client, channel, None, &self.imported).await?;
        }
        if channel.log.head == head {
            self.handle_refusal(client, channel, batch, &refusal).await?;
        }
        Ok(false)
    }

    /// Drops the reference that the cluster has refused, or else stops the channel.
    async fn handle_refusal(
        &self,
        client: &Client<'_>,
        channel: &Channel,
        batch: &Batch,
        refusal: &Refusal,
    ) -> Result<(), Failure> {
        let (index, field) = batch::field_at_fault(refusal).unwrap_or_default();
        let line = batch.messages.get(index).map_or(0, |message| message.line);
        // Retention may have removed the original, and history does not show that a hole is a reply.
        match Some(field).filter(|name| matches!(*name, "thread" | "quote")) {
            Some(key) => {
                self.stage.remove_field(line, key)?;
                batch::omit(self.stage, line, key, 0)?;
            }
            None => {
                self.stage.add_loss(&channel.key(), line)?;
                self.record_loss(client, channel, false).await?;
                self.stop(channel, line, &refusal.failure.what)?;
            }
        }
        Ok(())
    }

    /// Notes that the pending message of a line is the last one in its channel's log.
    fn place(&self, channel: &mut Channel, line: u64, logged: &LoggedMessage) -> Result<(), Failure> {
        channel.log.last = (logged.at_ms, line);
        channel.log.pins += usize::from(logged.is_pinned);
        let sql = "UPDATE messages SET place = ?, root = ?, json = NULL WHERE line = ?";
        self.stage
            .run(sql, (&logged.position, &logged.root, line))
            .map(drop)
    }

    fn count(&self, counter: &Cell<u64>, messages: u64) {
        counter.set(counter.get() + messages);
        self.bar.inc(messages);
        if self.bar.is_hidden() {
            let done = self.bar.position();
            let all = self.bar.length().unwrap_or(0);
            self.progress
                .borrow_mut()
                .report(format_args!("{done} of {all} messages"));
        }
    }

    fn stop(&self, channel: &Channel, line: u64, reason: &str) -> Result<(), Failure> {
        self.stopped.borrow_mut().push(channel.problem(line, reason));
        // The file may have the omitted messages under other ids.
        self.stage
            .run("DELETE FROM updates WHERE channel = ? AND line = 0", [channel.id])?;
        self.abandon(channel)
    }

    /// Also wakes the channels that wait for these messages.
    fn abandon(&self, channel: &Channel) -> Result<(), Failure> {
        let count = self.stage.run(
            "DELETE FROM messages WHERE channel = ? AND place IS NULL",
            [channel.id],
        )?;
        self.bar.inc(count as u64);
        Ok(())
    }

    fn excluded(&self, channel: &Channel) -> Result<Option<String>, Failure> {
        let reason = self.stage.excluded(&channel.group, &channel.name)?;
        Ok(reason.filter(|_| !channel.is_direct))
    }

    fn channel(&self, id: u64) -> Result<Channel, Failure> {
        let sql = "SELECT direct, grp, name, flags, log FROM channels WHERE id = ?";
        let row: Option<(bool, String, String, u8, String)> = self.stage.row(sql, [id])?;
        let (is_direct, group, name, flags, log) = row.expect("channel ids are consecutive");
        let log = serde_json::from_value(stage::value(&log)).expect("`save` has written it");
        Ok(Channel {
            id,
            is_direct,
            group,
            name,
            flags,
            log,
        })
    }

    fn save(&self, channel: &Channel, blocked_on: Option<u64>, at_ms: u64) -> Result<(), Failure> {
        let row = (json!(channel.log).to_string(), blocked_on, at_ms, channel.id);
        self.stage
            .run(
                "UPDATE channels SET log = ?, waits = ?, at_ms = ? WHERE id = ?",
                row,
            )
            .map(drop)
    }
}
