//! History import: messages that keep their authors and times, appended to a channel's log by compare-and-set of its head.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::encoding::{self, As, Since};
use super::{ERASED_NAME, Reply, Request};
use crate::model::code::Code;
use crate::model::ids::{
    AppId, ChannelNumber, ClientMessageId, Epoch, GroupId, Position, Seq, ShardId, UserId, UserNumber,
};
use crate::model::limits::{BODY_BYTES_MAX, EXPANSION_KEYS_MAX, REACTIONS_MAX};
use crate::model::{
    Attachment, ChangeError, Hole, OptionsError, ReactionName, StoredOptions, check_attachments,
    check_extensions,
};

/// The maximum number of messages in a batch. One command applies them all, and live messages of the shard wait meanwhile.
pub const MESSAGES_MAX: usize = 500;

/// The same for a batch of updates, each of which may take several changes.
pub const UPDATES_MAX: usize = 100;

/// The maximum number of named reactors of a message.
pub const REACTORS_MAX: usize = 1_000;

/// The same for a batch. Each takes two records.
pub const BATCH_REACTORS_MAX: usize = 2 * REACTORS_MAX;

/// The maximum number of import records in a request or a page.
pub const RECORDS_MAX: usize = 500;

/// The maximum length of an import record's key, and of its value, in bytes.
pub const RECORD_TEXT_BYTES_MAX: usize = 256;

/// The maximum size of a batch as JSON, in bytes. Its command stays far below the frame limit of the cluster wire.
pub const BATCH_BYTES_MAX: usize = 1024 * 1024;

/// The maximum length of a message's id in its source, in bytes.
pub const ID_BYTES_MAX: usize = 128;

/// The earliest time, in March 1973. A time in Unix seconds is below it. Archives can predate the Server API's `UNIX_MS_MIN` of 2001.
pub const TIME_MS_MIN: u64 = 100_000_000_000;

/// The number of a sender who was erased before the import. No user gets it, and it is exact in JSON. 0 would mean the app.
pub const ERASED_SENDER: UserNumber = UserNumber((1 << 53) - 1);

/// The `client_message_id` of an imported message: a hash of its id in the source.
pub fn message_id(id: &str) -> ClientMessageId {
    let digest = Sha256::digest(id);
    ClientMessageId(u64::from_be_bytes(std::array::from_fn(|at| digest[at])))
}

/// A batch for one channel, from the app's back end. It is written entirely or not at all. Answered with `Import`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportRequest {
    pub app: AppId,
    pub group: GroupId,
    pub shard: ShardId,
    pub channel: ChannelNumber,
    /// The expected epoch of the log; `None` for any.
    pub epoch: Option<Epoch>,
    /// The expected head of the log. Updates need not match it.
    pub after: Seq,
    /// 1 to [`MESSAGES_MAX`] new messages, or to [`UPDATES_MAX`] updates.
    pub messages: Vec<ImportedMessage>,
}

impl ImportRequest {
    /// Whether it has updates or reactors, which need cluster version 5.
    pub fn reconciles(&self) -> bool {
        let mut messages = self.messages.iter();
        messages.any(|message| message.updates.is_some() || !message.reactors.is_empty())
    }

    /// Checks the size and the kinds of the batch.
    pub fn check(messages: &[ImportedMessage]) -> Result<(), String> {
        let count = messages.len();
        let updates = messages.iter().filter(|message| message.updates.is_some());
        let reactors: usize = messages.iter().map(|message| message.reactors.len()).sum();
        Err(match updates.count() {
            0 if !(1..=MESSAGES_MAX).contains(&count) => {
                format!("a batch has 1 to {MESSAGES_MAX} messages, not {count}")
            }
            updates if updates > 0 && (updates < count || count > UPDATES_MAX) => {
                format!("a batch with updates has at most {UPDATES_MAX}, and no new message")
            }
            _ if reactors > BATCH_REACTORS_MAX => {
                format!("a batch names at most {BATCH_REACTORS_MAX} reactors")
            }
            _ => return Ok(()),
        })
    }
}

impl From<ImportRequest> for Request {
    fn from(request: ImportRequest) -> Self {
        Self::Import(Box::new(request))
    }
}

/// The result of an [`ImportRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImportReply {
    /// The batch is written, and this is the new head.
    Imported(Position),
    /// The log has this head instead of the expected one.
    Conflict(Position),
    /// The message with this index in the batch is invalid.
    Invalid(u32, InvalidMessage),
}

/// Why a message cannot be imported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("`{field}`: {text}")]
pub struct InvalidMessage {
    #[serde(with = "super::codes")]
    pub code: Code,
    /// The path of the field within a message of the Server API.
    pub field: String,
    pub text: String,
}

impl InvalidMessage {
    /// With the code `invalid_field`.
    pub fn new(field: &str, text: impl Into<String>) -> Self {
        Self {
            code: Code::InvalidField,
            field: field.to_owned(),
            text: text.into(),
        }
    }
}

/// A message in its final state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedMessage {
    /// From [`message_id`].
    pub client_message_id: ClientMessageId,
    /// When it was sent, Unix milliseconds.
    pub at_ms: u64,
    /// `None` for the app.
    pub sender: Option<UserId>,
    /// Set by [`Self::set_numbers`].
    pub sender_number: UserNumber,
    pub body: Bytes,
    /// Only the content type, the quote, the mentions and the targets are read.
    #[serde(with = "As::<Option<Box<encoding::ReaderOptions>>>")]
    pub qualities: Option<Box<StoredOptions>>,
    /// The key-value extensions.
    pub expansion: Vec<(String, String)>,
    /// The root, for a reply.
    pub thread: Option<Position>,
    pub also_in_channel: bool,
    /// Stored uploads of the app.
    pub attachments: Vec<Attachment>,
    /// When it was last edited, Unix milliseconds.
    pub edited_ms: Option<u64>,
    /// When it was pinned, Unix milliseconds.
    pub pinned_ms: Option<u64>,
    /// The totals, which include the `reactors`.
    pub reactions: Vec<(ReactionName, u64)>,
    /// `None`, `Recalled` or `Deleted`. A hole has no content, and loses what a recall removes.
    #[serde(with = "encoding::Hole")]
    pub hole: Hole,
    #[serde(with = "Since::<5>")]
    pub reactors: Vec<ImportedReactor>,
    /// The stored message that takes this state; `None` for a new one.
    #[serde(with = "Since::<5>")]
    pub updates: Option<Position>,
}

/// A user who is known to have reacted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedReactor {
    /// The index in the message's `reactions`.
    pub reaction: usize,
    pub user: UserId,
    /// Set by [`ImportedMessage::set_numbers`].
    pub number: UserNumber,
}

impl ImportedMessage {
    /// The number of entries that it appends: a reply is followed by the publication of its root.
    pub fn seqs(&self) -> u64 {
        1 + u64::from(self.thread.is_some() && self.hole == Hole::None)
    }

    /// The users who need a number: its sender, its targets and its reactors, unless they are erased.
    pub fn users(&self) -> impl Iterator<Item = &UserId> {
        let reactors = self.reactors.iter().map(|reactor| &reactor.user);
        let users = self.sender.iter().chain(self.targets()).chain(reactors);
        users.filter(|user| user.as_str() != ERASED_NAME)
    }

    /// Sets the numbers of its users. `number_of` is called for [`Self::users`].
    pub fn set_numbers(&mut self, number_of: impl Fn(&UserId) -> UserNumber) {
        let number = |user: &UserId| (user.as_str() != ERASED_NAME).then(|| number_of(user));
        let sender = self.sender.as_ref();
        self.sender_number = sender.map_or(UserNumber(0), |user| number(user).unwrap_or(ERASED_SENDER));
        if let Some(stored) = self.qualities.as_deref_mut() {
            let targets = stored.said.targets.iter();
            stored.target_numbers = targets.map(|user| number(user).unwrap_or_default()).collect();
        }
        for reactor in &mut self.reactors {
            reactor.number = number(&reactor.user).unwrap_or_default();
        }
    }

    /// The checks that depend on neither the channel nor user numbers.
    pub fn check(&self, now_ms: u64) -> Result<(), InvalidMessage> {
        let times = [
            ("at_ms", Some(self.at_ms)),
            ("edited_ms", self.edited_ms),
            ("pinned_ms", self.pinned_ms),
        ];
        for (field, ms) in times {
            let text = match ms {
                Some(ms) if ms < TIME_MS_MIN => format!("{ms} looks like seconds; give Unix milliseconds"),
                Some(ms) if ms > now_ms => format!("{ms} lies in the future"),
                _ => continue,
            };
            return Err(InvalidMessage::new(field, text));
        }
        self.check_content()?;
        let (is_targeted, is_reply) = (!self.targets().is_empty(), self.thread.is_some());
        let is_empty = self.body.is_empty() && self.attachments.is_empty() && self.expansion.is_empty();
        let names: BTreeSet<&ReactionName> = self.reactions.iter().map(|(name, _)| name).collect();
        // Live reactions are added to a total, which must not overflow.
        let is_count = |count: u64| (1..=u64::from(u32::MAX)).contains(&count);
        let (field, text) = match self.hole {
            Hole::Recalled | Hole::Deleted if !is_empty => {
                ("hole", "a hole has no body, files or extensions")
            }
            Hole::Targeted | Hole::Retention | Hole::NoPermission => {
                ("hole", "a hole is `recalled` or `deleted`")
            }
            _ if self.also_in_channel && !is_reply => ("also_in_channel", "it needs a `thread`"),
            _ if is_targeted && is_reply => ("thread", "a targeted message cannot be part of a thread"),
            _ if is_targeted && self.pinned_ms.is_some() => {
                ("pinned_ms", "a targeted message cannot be pinned")
            }
            _ if names.len() > REACTIONS_MAX => ("reactions", "a message has at most 50 different reactions"),
            _ if names.len() < self.reactions.len() => ("reactions", "a reaction is named twice"),
            _ if !self.reactions.iter().all(|(_, count)| is_count(*count)) => {
                ("reactions", "a count is from 1 to 4294967295")
            }
            _ => return self.check_reactors(),
        };
        Err(InvalidMessage::new(field, text))
    }

    fn check_reactors(&self) -> Result<(), InvalidMessage> {
        let mut unnamed = Vec::from_iter(self.reactions.iter().map(|(_, count)| *count));
        let mut seen = BTreeSet::new();
        for ImportedReactor { reaction, user, .. } in &self.reactors {
            let text = match unnamed.get_mut(*reaction).filter(|count| **count > 0) {
                _ if seen.len() == REACTORS_MAX => format!("a message names at most {REACTORS_MAX} reactors"),
                _ if user.as_str() == ERASED_NAME => "an erased user has no reactions".to_owned(),
                _ if !seen.insert((reaction, user)) => format!("a reaction names {user} twice"),
                None => "a reaction has more `users` than its `count`".to_owned(),
                Some(count) => {
                    *count -= 1;
                    continue;
                }
            };
            return Err(InvalidMessage::new("reactions", text));
        }
        Ok(())
    }

    fn check_content(&self) -> Result<(), InvalidMessage> {
        if self.body.len() > BODY_BYTES_MAX {
            return Err(InvalidMessage {
                code: Code::MessageTooLarge,
                ..InvalidMessage::new("body", ChangeError::BodyTooLarge(self.body.len()).to_string())
            });
        }
        if let Some(Err(error)) = self.qualities.as_deref().map(StoredOptions::check) {
            let field = match error {
                OptionsError::ContentType(_) => "qualities.content_type",
                OptionsError::Quote => "qualities.quote",
                OptionsError::Mentions(_) | OptionsError::WideMention => "qualities.mentions",
                OptionsError::Targets(_) => "qualities.targets",
                OptionsError::Expansion(_) => "expansion",
            };
            return Err(InvalidMessage::new(field, error.to_string()));
        }
        let keys: BTreeSet<&String> = self.expansion.iter().map(|(key, _)| key).collect();
        if keys.len() > EXPANSION_KEYS_MAX || keys.len() < self.expansion.len() {
            let text = format!("a message has at most {EXPANSION_KEYS_MAX} keys, each of them once");
            return Err(InvalidMessage::new("expansion", text));
        }
        for pair in self.expansion.chunks(1) {
            check_extensions(pair, &[])
                .map_err(|error| InvalidMessage::new("expansion", error.to_string()))?;
        }
        check_attachments(&self.attachments).map_err(|text| InvalidMessage::new("attachments", text))
    }

    fn targets(&self) -> &[UserId] {
        let options = self.qualities.as_deref();
        options.map_or(&[], |stored| stored.said.targets.as_slice())
    }
}

/// What an importer notes about its work, so that a later run can tell its own changes from those of others. The cluster does not
/// interpret a record, and removes it with the erasure of its user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportRecord {
    pub key: String,
    /// The second part of the key; 0 for no user.
    pub user: UserNumber,
    /// In a write, an empty value removes the record.
    pub value: String,
}

impl ImportRecord {
    /// Checks a key, a prefix of keys, or a value.
    pub fn check_text(text: &str) -> Result<(), String> {
        let is_valid =
            text.len() <= RECORD_TEXT_BYTES_MAX && text.bytes().all(|byte| byte.is_ascii_graphic());
        let problem =
            || format!("keys and values have at most {RECORD_TEXT_BYTES_MAX} visible ASCII characters");
        is_valid.then_some(()).ok_or_else(problem)
    }
}

/// A request of an app's importer to the shard with its records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImporterRequest {
    /// The next [`RECORDS_MAX`] records whose keys have a prefix. Answered with `Records`.
    Read {
        app: AppId,
        prefix: String,
        after: Option<(String, UserNumber)>,
    },
    /// Writes up to [`RECORDS_MAX`] records atomically. Answered with `Done`.
    Write { app: AppId, records: Vec<ImportRecord> },
    /// Answered with `Limits`.
    Limits { app: AppId },
}

/// The limits of an import that depend on a node's settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportLimits {
    /// 0 if the cluster takes no uploads.
    pub file_bytes: u64,
    /// For a group without a limit of its own.
    pub channels: u32,
}

/// The payload of [`Reply::Importer`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImporterReply {
    Records(Vec<ImportRecord>),
    Limits(ImportLimits),
}

impl From<ImporterRequest> for Request {
    fn from(request: ImporterRequest) -> Self {
        Self::Importer(Box::new(request))
    }
}

impl From<ImporterReply> for Reply {
    fn from(reply: ImporterReply) -> Self {
        Self::Importer(Box::new(reply))
    }
}
