//! Turns a channel's next staged messages into a request, with places instead of source ids.

use std::collections::BTreeMap;
use std::mem::take;
use std::ops::ControlFlow;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use throng_output::failure::Failure;
use throng_protocol::cluster::import::{BATCH_BYTES_MAX, BATCH_REACTORS_MAX, MESSAGES_MAX};
use throng_protocol::ids::{ChannelId, UserId};
use throng_protocol::limits::PINS_MAX;

use super::files::Files;
use super::format::{self, Mentions, Message, is_default};
use super::stage::{self, Pending, Stage};
use crate::bulk::client::Refusal;

/// Room for a request's own fields, for the places and option names of a message, and for one attachment.
pub const RESERVE_BYTES: usize = 1024;

/// A batch ends once it has this many files, so that uploads do not expire before their message is sent.
pub const FILES_MAX: usize = 32;

/// The end of a channel's log in the cluster.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Log {
    /// The channel's route; empty until it is known to exist.
    pub path: String,
    /// 0 until the history has been read.
    pub epoch: u32,
    pub head: u64,
    /// The time of the last entry, and the line of the last message; `u64::MAX` if the file does not have it.
    pub last: (u64, u64),
    pub pins: usize,
    /// Whether the run has archived the channel, and whether it was archived before.
    pub is_archived: bool,
    pub was_archived: bool,
    /// The channel's number; empty until it is known.
    pub number: String,
    /// The time of the last message that an import has stored.
    pub imported_ms: u64,
    /// Whether the run has noted in the import records that it appends here.
    pub is_claimed: bool,
    /// Whether the channel has stopped, so that the stage has lost the rest of its messages.
    pub is_stopped: bool,
}

/// A message as the channel's log has it, or will have it.
#[derive(Debug)]
pub struct LoggedMessage {
    pub hash: i64,
    pub at_ms: u64,
    pub position: String,
    /// The root for replies to it: its own root or itself. A targeted message cannot have replies.
    pub root: Option<String>,
    pub is_pinned: bool,
}

#[derive(Debug)]
pub struct Planned {
    pub line: u64,
    pub logged: LoggedMessage,
    /// Its object in the request, without attachments.
    pub json: String,
    pub files: Vec<Value>,
}

#[derive(Debug, Default)]
pub struct Batch {
    pub messages: Vec<Planned>,
    pub seqs: u64,
    /// The time of the message that has ended the batch, and the line of another channel's message that it quotes.
    pub blocked_on: Option<(u64, u64)>,
}

/// The message options of the Server API.
#[derive(Default, PartialEq, Serialize)]
struct Qualities {
    #[serde(skip_serializing_if = "is_default")]
    content_type: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    quote: Option<Quoted>,
    #[serde(skip_serializing_if = "is_default")]
    mentions: Mentions,
    #[serde(skip_serializing_if = "is_default")]
    targets: Vec<UserId>,
}

#[derive(PartialEq, Serialize)]
pub struct Quoted {
    #[serde(skip_serializing_if = "is_default")]
    channel: Option<ChannelId>,
    place: String,
}

/// A batch in the making.
struct Planner<'a> {
    stage: &'a Stage,
    files: &'a Files,
    channel: u64,
    log: &'a Log,
    is_forced: bool,
    batch: Batch,
    /// The index of each message in the batch, by its hash.
    indexes: BTreeMap<i64, usize>,
    bytes: usize,
    uploads: usize,
    reactors: usize,
    pins: usize,
}

/// Adds a field to the JSON of an object that has at least one.
pub fn add_field(object: &mut String, name: &str, json: &str) {
    object.pop();
    object.extend([",\"", name, "\":", json, "}"]);
}

/// The index of the message that the cluster has refused, and the first part of its field that is not `qualities`.
pub fn field_at_fault(refusal: &Refusal) -> Option<(usize, &str)> {
    let (index, path) = refusal.error["fields"][0]
        .as_str()?
        .strip_prefix("messages[")?
        .split_once(']')?;
    let field = path.split('.').skip(1).find(|name| *name != "qualities");
    Some((index.parse().ok()?, field.unwrap_or_default()))
}

/// Counts an omission once, however often its batch is planned.
pub fn omit(stage: &Stage, line: u64, kind: &str, item: usize) -> Result<(), Failure> {
    stage
        .run(
            "INSERT OR IGNORE INTO dropped VALUES (?, ?, ?)",
            (line, kind, item),
        )
        .map(drop)
}

/// With `is_forced`, the first message loses its quote instead of waiting for it.
pub fn plan(
    stage: &Stage,
    files: &Files,
    channel: u64,
    log: &Log,
    is_forced: bool,
) -> Result<Batch, Failure> {
    let mut planner = Planner {
        stage,
        files,
        channel,
        log,
        is_forced,
        batch: Batch::default(),
        indexes: BTreeMap::new(),
        bytes: RESERVE_BYTES,
        uploads: 0,
        reactors: 0,
        pins: log.pins,
    };
    stage.each_pending(channel, &mut |pending| planner.offer(pending))?;
    Ok(planner.batch)
}

impl Planner<'_> {
    /// Adds a message, unless it is too large or must wait. Breaks if the batch is complete.
    fn offer(&mut self, pending: Pending<'_>) -> Result<ControlFlow<()>, Failure> {
        let message = Message::from_json(pending.json);
        let is_first = self.batch.messages.is_empty();
        self.bytes += pending.json.len() + RESERVE_BYTES * (1 + message.files.len());
        self.reactors += message.reactors();
        if (self.bytes > BATCH_BYTES_MAX || self.reactors > BATCH_REACTORS_MAX) && !is_first {
            return Ok(ControlFlow::Break(()));
        }
        let mut quoted = None;
        if let Some(quote) = &message.quote {
            let channel = match &quote.channel {
                Some(name) => self
                    .stage
                    .channel(false, message.channel_key().0, name.as_str(), 0)?,
                None => self.channel,
            };
            let hash = stage::hash(&quote.id);
            if let Some((place, _)) = self.find(channel, hash, pending.at_ms)? {
                quoted = Some(Quoted {
                    channel: quote.channel.clone(),
                    place,
                });
            } else {
                let sql = "SELECT line FROM messages WHERE channel = ? AND hash = ? AND at_ms <= ? AND place IS NULL";
                let awaited = self.stage.number(sql, (channel, hash, pending.at_ms))?;
                if awaited > 0 && channel != self.channel && !(self.is_forced && is_first) {
                    self.batch.blocked_on = Some((pending.at_ms, awaited));
                    return Ok(ControlFlow::Break(()));
                }
                omit(self.stage, pending.line, "quote", 0)?;
            }
        }
        self.add(pending, message, quoted)?;
        let is_full = self.batch.messages.len() >= MESSAGES_MAX || self.uploads >= FILES_MAX;
        Ok(if is_full {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        })
    }

    /// The place and the root of a message that is stored or in this batch, and not later than `at_ms`.
    fn find(&self, channel: u64, hash: i64, at_ms: u64) -> Result<Option<(String, Option<String>)>, Failure> {
        if let Some(&index) = self.indexes.get(&hash).filter(|_| channel == self.channel) {
            let logged = &self.batch.messages[index].logged;
            return Ok(Some((logged.position.clone(), logged.root.clone())));
        }
        let sql = "SELECT place, root FROM messages WHERE channel = ?1 AND hash = ?2 AND at_ms <= ?3 AND place NOT NULL
            UNION ALL SELECT place, root FROM stored WHERE channel = ?1 AND hash = ?2 AND at_ms <= ?3";
        self.stage.row(sql, (channel, hash, at_ms))
    }

    /// Resolves a message's thread, pin and files, and gives it the next place.
    fn add(
        &mut self,
        pending: Pending<'_>,
        mut message: Message,
        quoted: Option<Quoted>,
    ) -> Result<(), Failure> {
        let Pending {
            at_ms, line, hash, ..
        } = pending;
        if let Some(id) = message.thread.take() {
            message.thread = self
                .find(self.channel, stage::hash(&id), at_ms)?
                .and_then(|(_, root)| root);
            if message.thread.is_none() {
                omit(self.stage, line, "thread", 0)?;
            }
        }
        if message.pinned_ms.take_if(|_| self.pins >= PINS_MAX).is_some() {
            omit(self.stage, line, "pinned_ms", 0)?;
        }
        let mut files = Vec::new();
        for (item, file) in take(&mut message.files).iter().enumerate() {
            if !self.files.can_upload(&file.path) {
                omit(self.stage, line, "file", item)?;
            }
            files.push(format::compact(file));
        }
        let position = format!("{}-{}", self.log.epoch, self.log.head + self.batch.seqs + 1);
        // A reply is followed by the publication of its root's summary.
        self.batch.seqs += 1 + u64::from(message.thread.is_some() && message.hole.is_none());
        let root = message
            .thread
            .clone()
            .or_else(|| message.targets.is_empty().then(|| position.clone()));
        let is_pinned = message.pinned_ms.is_some();
        self.uploads += files.len();
        self.pins += usize::from(is_pinned);
        self.indexes.insert(hash, self.batch.messages.len());
        let logged = LoggedMessage {
            hash,
            at_ms,
            position,
            root,
            is_pinned,
        };
        let json = request(message, quoted);
        self.batch.messages.push(Planned {
            line,
            logged,
            json,
            files,
        });
        Ok(())
    }
}

/// The import route has the fields of the file, except that the path names the channel and that the options are nested.
pub fn request(mut message: Message, quote: Option<Quoted>) -> String {
    let qualities = Qualities {
        content_type: message.content_type.take(),
        quote,
        mentions: take(&mut message.mentions),
        targets: take(&mut message.targets),
    };
    (message.group, message.channel, message.direct, message.quote) = (None, None, None, None);
    message.also_in_channel &= message.thread.is_some();
    let mut json = message.to_json();
    if !is_default(&qualities) {
        let qualities = serde_json::to_string(&qualities).expect("all keys are strings");
        add_field(&mut json, "qualities", &qualities);
    }
    json
}
