//! Compares the staged messages with each channel's history, and appends the new ones, several channels at a time.

use std::cell::{Cell, RefCell};

use futures_util::stream::{self, FuturesUnordered};
use futures_util::{StreamExt as _, TryStreamExt as _};
use hyper::{Method, StatusCode};
use indicatif::{ProgressBar, ProgressFinish};
use serde::Deserialize;
use serde_json::{Value, json};
use throng_admin::datetime;
use throng_output::failure::Failure;

use super::batch::{self, Batch, Log, LoggedMessage};
use super::files::Files;
use super::stage::{self, DECLARED, HAS_MESSAGES, QUOTED, STAYS_ARCHIVED, Stage};
use super::structure::{self, text};
use crate::bulk::client::{Client, escape};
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

#[derive(Debug, Deserialize)]
struct Page {
    epoch: u32,
    head: u64,
    messages: Vec<Entry>,
    next: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Entry {
    place: String,
    seq: u64,
    kind: String,
    at_ms: u64,
    client_message_id: String,
    #[serde(default)]
    annotations: Value,
    qualities: Value,
}

/// The message phase. A dry run takes the same steps, and treats each batch as stored.
pub struct Import<'a> {
    stage: &'a Stage,
    files: &'a Files,
    client: Option<&'a Client<'a>>,
    is_dry: bool,
    bar: ProgressBar,
    progress: RefCell<Progress>,
    pub imported: Cell<u64>,
    pub skipped: Cell<u64>,
    pub stopped: RefCell<Vec<Value>>,
}

impl<'a> Import<'a> {
    pub fn new(
        stage: &'a Stage,
        files: &'a Files,
        client: Option<&'a Client<'a>>,
        is_dry: bool,
    ) -> Result<Self, Failure> {
        let bar = ProgressBar::new(stage.number("SELECT count(*) FROM messages", [])?);
        Ok(Self {
            stage,
            files,
            client,
            is_dry,
            bar: bar.with_finish(ProgressFinish::AndClear),
            progress: RefCell::new(Progress::start()),
            imported: Cell::new(0),
            skipped: Cell::new(0),
            stopped: RefCell::default(),
        })
    }

    /// The client, unless this is a dry run.
    pub fn writer(&self) -> Option<&'a Client<'a>> {
        self.client.filter(|_| !self.is_dry)
    }

    /// Reads the retention and history of the channels that exist. It changes nothing in the cluster.
    pub async fn inspect(&self) -> Result<(), Failure> {
        match self.client {
            Some(client) => {
                self.each_channel(|channel| self.inspect_channel(client, channel))
                    .await
            }
            None => Ok(()),
        }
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
        if let Some((at_ms, line)) = self.stage.first_pending(channel.id)?
            && let Some(age_ms) = settings["retention"]["max_age_ms"].as_u64()
            && at_ms.saturating_add(age_ms) < datetime::now_ms()
        {
            let message = format!(
                "the message is older than the retention of {}/{}",
                channel.group, channel.name
            );
            let next = "lengthen the channel's retention, or remove the old messages from the file";
            return Err(Failure::usage(message, format!("line {line}"), next));
        }
        channel.log.path = path;
        if channel.flags & (HAS_MESSAGES | QUOTED) != 0 {
            self.catch_up(client, &mut channel, &self.skipped).await?;
        }
        self.save(&channel, None, 0)
    }

    /// Reopens the file's channels, unless one has stopped. Returns whether it did.
    pub async fn finish(&self) -> Result<bool, Failure> {
        let Some(client) = self.writer().filter(|_| self.stopped.borrow().is_empty()) else {
            return Ok(false);
        };
        let reopen = |channel: Channel| async move {
            let is_open =
                channel.flags & (DECLARED | HAS_MESSAGES) != 0 && channel.flags & STAYS_ARCHIVED == 0;
            if is_open && !channel.log.path.is_empty() && self.excluded(&channel)?.is_none() {
                structure::archive(client, &channel.log.path, false).await??;
            }
            Ok::<(), Failure>(())
        };
        self.each_channel(reopen).await.map(|()| true)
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
            reason += "; any live entry ends an import, also a deletion by an erasure or a ban: remove the channel's \
                new messages from the file, or delete the channel and import a complete file";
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
        self.catch_up(client, channel, &self.skipped).await.map(|()| None)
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
        let mut body = format!(r#"{{"after":{head},"epoch":{},"messages":["#, channel.log.epoch);
        let mut separator = "";
        for message in &mut batch.messages {
            let mut attachments = Vec::new();
            for (item, file) in message.files.iter().enumerate() {
                match self.files.upload(client, &path, file).await? {
                    Some(attachment) => attachments.push(attachment),
                    None => batch::omit(self.stage, message.line, "file", item)?,
                }
            }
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
        let Err(refusal) = client
            .call_path::<Value>(Method::POST, &format!("{path}/import"), body)
            .await?
        else {
            return Ok(true);
        };
        // Usually an earlier attempt, whose response was lost, has stored the batch.
        if refusal.status == StatusCode::CONFLICT {
            self.catch_up(client, channel, &self.imported).await?;
        }
        if channel.log.head == head {
            let field = text(&refusal.error["fields"][0]);
            let index = field
                .split(['[', ']'])
                .nth(1)
                .and_then(|index| index.parse::<usize>().ok());
            let line = batch
                .messages
                .get(index.unwrap_or(0))
                .map_or(0, |message| message.line);
            // Retention may have removed the original, and history does not show that a hole is a reply.
            let name = field.split('.').skip(1).find(|name| *name != "qualities");
            match name.filter(|name| matches!(*name, "thread" | "quote")) {
                Some(key) => {
                    self.stage.remove_field(line, key)?;
                    batch::omit(self.stage, line, key, 0)?;
                }
                None => self.stop(channel, line, &refusal.failure.what)?,
            }
        }
        Ok(false)
    }

    /// Reads the history after the known head. The file's messages in it are added to `count`.
    async fn catch_up(
        &self,
        client: &Client<'_>,
        channel: &mut Channel,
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
                    let root = entry.annotations["thread"].as_str().unwrap_or(&entry.place);
                    let logged = LoggedMessage {
                        hash: entry.client_message_id.parse().map_or(0, u64::cast_signed),
                        at_ms: entry.at_ms,
                        root: entry.qualities["targets"][0].is_null().then(|| root.to_owned()),
                        is_pinned: entry.annotations["pinned_ms"].is_u64(),
                        position: entry.place,
                    };
                    self.record(channel, &logged, count)?;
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
        logged: &LoggedMessage,
        count: &Cell<u64>,
    ) -> Result<(), Failure> {
        let sql = "SELECT at_ms, line FROM messages WHERE channel = ? AND hash = ? AND place IS NULL";
        let staged: Option<(u64, u64)> = self.stage.row(sql, (channel.id, logged.hash))?;
        if let Some((_, line)) = staged.filter(|(at_ms, _)| *at_ms == logged.at_ms) {
            self.count(count, 1);
            return self.place(channel, line, logged);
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
        channel.log.last = staged.unwrap_or((logged.at_ms, u64::MAX));
        channel.log.pins += usize::from(logged.is_pinned);
        let Some((_, line)) = staged else {
            return Ok(());
        };
        let stored = datetime::exact_timestamp(logged.at_ms);
        self.stop(
            channel,
            line,
            &format!("the channel has this id with another time, {stored}"),
        )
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
        let (group, name) = if channel.is_direct {
            ("(direct)", format!("{},{}", channel.group, channel.name))
        } else {
            (channel.group.as_str(), channel.name.clone())
        };
        let stop = json!({ "group": group, "channel": name, "line": line, "reason": reason });
        self.stopped.borrow_mut().push(stop);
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
