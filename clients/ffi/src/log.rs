//! Records for log entries, and for messages to be sent.

use std::collections::HashMap;

use throng_client::{
    AnnotatedEntry, AnnotatedPage, ClientMessageId, Hole, OutgoingMessage, Position, RoleId, UserGroupId,
    UserId, reactions,
};

use crate::command::Reply;
use crate::failure::Failure;
use crate::files::Attachment;
use crate::reactions::{ReactionCount, ShownReaction};
use crate::threads::ThreadSummary;
use crate::types::parse_name;
use crate::types::{Place, convert, parse, texts};

// A message to send.
#[derive(Debug, Clone, Default, uniffi::Record)]
#[non_exhaustive]
pub struct Outgoing {
    // The body, opaque.
    pub body: Vec<u8>,
    // The idempotency key; generated if absent.
    pub id: Option<u64>,
    // The application-defined content type; empty for none.
    pub content_type: String,
    // The quoted message.
    pub quote: Option<Quote>,
    // The mentioned members.
    pub mentions: Mentions,
    // The only users besides the sender who can read the message; empty for everyone.
    pub targets: Vec<String>,
    // Excludes the message from unread counts.
    pub uncounted: bool,
    // Under overload, the message is refused before others and then retried.
    pub low_priority: bool,
    // The initial key-value extensions.
    pub expansion: HashMap<String, String>,
    // Replaces the body in push notifications; empty for none.
    #[uniffi(default)]
    pub push_text: String,
    // Sends no push notification for the message.
    #[uniffi(default)]
    pub silent: bool,
    // Makes the message a reply in the thread of this root.
    #[uniffi(default)]
    pub thread: Option<Place>,
    // Shows a reply in the channel too, where it counts as unread.
    #[uniffi(default)]
    pub also_in_channel: bool,
    // Stored uploads of this user and channel. The body is their caption.
    #[uniffi(default)]
    pub attachments: Vec<Attachment>,
}

impl Outgoing {
    pub(crate) fn build(self) -> Result<OutgoingMessage, Failure> {
        let mut draft = throng_client::Draft::from(self.body);
        draft.expansion = sorted(self.expansion);
        if let Some(Quote {
            channel,
            place: position,
        }) = self.quote
        {
            draft = match channel {
                Some(channel) => draft.quoting_in(parse_name("channel", &channel)?, position.into()),
                None => draft.quoting(position.into()),
            };
        }
        draft = draft
            .with_content_type(self.content_type)
            .mentioning(self.mentions.parse()?);
        let mut message = OutgoingMessage::from(draft.only_for(parse("targets", &self.targets)?));
        if self.uncounted {
            message = message.uncounted();
        }
        if self.low_priority {
            message = message.low_priority();
        }
        if self.silent {
            message = message.silent();
        }
        if let Some(root) = self.thread {
            message = message.in_thread(root.into());
        }
        if self.also_in_channel {
            message = message.also_in_channel();
        }
        for attachment in self.attachments {
            message = message.attach(attachment.into());
        }
        message = message.push_text(self.push_text);
        Ok(match self.id {
            Some(id) => message.id(ClientMessageId(id)),
            None => message,
        })
    }
}

/// Orders the pairs by key, so that a message that is repeated under its idempotency key is the same message.
pub(crate) fn sorted(pairs: HashMap<String, String>) -> Vec<(String, String)> {
    let mut pairs: Vec<_> = pairs.into_iter().collect();
    pairs.sort_unstable();
    pairs
}

// A reference to a quoted message.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Quote {
    // The original's channel; absent for the channel of the quoting message.
    pub channel: Option<String>,
    // The original's position.
    pub place: Place,
}

impl From<&throng_client::Quote> for Quote {
    fn from(quote: &throng_client::Quote) -> Self {
        Self {
            channel: quote.channel.as_ref().map(|channel| channel.as_str().to_owned()),
            place: quote.position.into(),
        }
    }
}

// The members that a message mentions.
#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Mentions {
    // Every member.
    pub all: bool,
    // The holders of these roles.
    pub roles: Vec<String>,
    // The members of these user groups.
    pub user_groups: Vec<String>,
    // Individual users.
    pub users: Vec<String>,
}

impl Mentions {
    pub(crate) fn parse(&self) -> Result<throng_client::Mentions, Failure> {
        Ok(throng_client::Mentions {
            all: self.all,
            roles: parse("roles", &self.roles)?,
            user_groups: parse("user_groups", &self.user_groups)?,
            users: parse("users", &self.users)?,
            ..Default::default()
        })
    }
}

// The kind of a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]
#[non_exhaustive]
pub enum EntryKind {
    // A message.
    Message,
    // An edit of a message.
    Modify,
    // A recall of a message.
    Recall,
    // A deletion of a message.
    Delete,
    // A change to a message's key-value extensions.
    Expand,
    // A notice that a quoted message of another channel has changed.
    Quoted,
    // A kind that this version does not know.
    Other,
}

impl EntryKind {
    fn new(number: u8) -> Self {
        use throng_client::EntryKind as Known;
        match Known::from_number(number) {
            Some(Known::Message) => Self::Message,
            Some(Known::Modify) => Self::Modify,
            Some(Known::Recall) => Self::Recall,
            Some(Known::Delete) => Self::Delete,
            Some(Known::Expand) => Self::Expand,
            Some(Known::Quoted) => Self::Quoted,
            _ => Self::Other,
        }
    }
}

// The reason why a message has no content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]
#[non_exhaustive]
pub enum GoneReason {
    // It was recalled.
    Recalled,
    // It was deleted for everyone.
    Deleted,
    // It is targeted at other users.
    Targeted,
    // Retention has removed it.
    Retention,
    // The user has no access to its channel.
    NoPermission,
    // A reason that this version does not know.
    Other,
}

impl GoneReason {
    fn new(number: u8) -> Option<Self> {
        Some(match Hole::from_number(number) {
            Some(Hole::None) => return None,
            Some(Hole::Recalled) => Self::Recalled,
            Some(Hole::Deleted) => Self::Deleted,
            Some(Hole::Targeted) => Self::Targeted,
            Some(Hole::Retention) => Self::Retention,
            Some(Hole::NoPermission) => Self::NoPermission,
            _ => Self::Other,
        })
    }
}

// One reaction to a message, according to the message's keys.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Reaction {
    // The reaction, usually an emoji.
    pub reaction: String,
    // The number of members who have set it.
    pub count: u32,
    // Their names, except those of other users that are too long for a key.
    pub users: Vec<String>,
    // Whether this client's user is among them.
    pub is_mine: bool,
}

impl Reaction {
    pub(crate) fn all(extensions: &[(String, String)], me: Option<&UserId>) -> Vec<Self> {
        let reaction = |summary: reactions::Summary| Self {
            reaction: summary.reaction,
            count: u32::try_from(summary.count).unwrap_or(u32::MAX),
            users: summary.users,
            is_mine: summary.is_mine,
        };
        reactions::summaries(extensions, me)
            .into_iter()
            .map(reaction)
            .collect()
    }
}

// A log entry: a message, or a change to one.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct LogEntry {
    // The entry's position.
    pub place: Place,
    // The server timestamp, in Unix milliseconds.
    pub ts_ms: u64,
    // The entry's kind.
    pub kind: EntryKind,
    // The kind's number on the wire.
    pub kind_number: u8,
    // The sender's idempotency key.
    pub id: u64,
    // The sender's name.
    pub sender: String,
    // The body. For a change, the current body of the target message.
    pub body: Vec<u8>,
    // For a change, the sequence number of the target message; otherwise 0.
    pub target: u64,
    // For a message, the last change that it includes. For a change, the target's previous change. 0 if there is none.
    pub version: u64,
    // The reason why the content is missing, if it is.
    pub gone: Option<GoneReason>,
    // The application-defined content type; empty for none.
    pub content_type: String,
    // The quoted message.
    pub quote: Option<Quote>,
    // The mentioned members.
    pub mentions: Mentions,
    // The only users besides the sender who can read the message; empty for everyone.
    pub targets: Vec<String>,
    // Whether the message is excluded from unread counts.
    pub uncounted: bool,
    // Whether the message was sent with low priority.
    pub low_priority: bool,
    // For a message, its key-value extensions. For a change to them, the pairs that it set.
    pub expansion: HashMap<String, String>,
    // For a change to the extensions, the keys that it removed.
    pub removed_keys: Vec<String>,
    // Whether the message has too many extensions to include; they must be read separately.
    pub expansion_incomplete: bool,
    // Whether the app itself wrote the entry. `sender` is then the app's name, which a user may have too.
    pub is_system: bool,
    // The reactions among `expansion`.
    pub reactions: Vec<Reaction>,
    // The time of the message's last edit, in Unix milliseconds.
    #[uniffi(default)]
    pub edited_ms: Option<u64>,
    // The message's published reaction counts, in the order of first use.
    #[uniffi(default)]
    pub reaction_counts: Vec<ReactionCount>,
    // Only in a channel view: the reactions to display, which include the user's unpublished changes.
    #[uniffi(default)]
    pub shown_reactions: Vec<ShownReaction>,
    // For a reply in a thread: its root.
    #[uniffi(default)]
    pub thread_root: Option<Place>,
    // For a message with replies: their summary.
    #[uniffi(default)]
    pub replies: Option<ThreadSummary>,
    // For a pinned message: the time of the pin, in Unix milliseconds.
    #[uniffi(default)]
    pub pinned_ms: Option<u64>,
    // The message's files.
    #[uniffi(default)]
    pub attachments: Vec<Attachment>,
}

impl LogEntry {
    pub(crate) fn new(annotated: AnnotatedEntry, me: Option<&UserId>) -> Self {
        let position = Place::from(annotated.position());
        let entry = annotated.entry;
        let annotations = annotated.annotations;
        let options = entry.qualities.map(|options| *options).unwrap_or_default();
        let reason = GoneReason::new(entry.hole);
        // Such a placeholder has no sender at all.
        let is_withheld = matches!(reason, Some(GoneReason::Targeted | GoneReason::NoPermission));
        Self {
            place: position,
            ts_ms: entry.ts.millis(),
            kind: EntryKind::new(entry.kind),
            kind_number: entry.kind,
            id: entry.client_message_id.0,
            sender: entry.sender.as_str().to_owned(),
            body: entry.body.to_vec(),
            target: entry.target.0,
            version: entry.version.0,
            gone: reason,
            content_type: options.content_type,
            quote: options.quote.as_ref().map(Quote::from),
            mentions: Mentions {
                all: options.mentions.all,
                roles: texts(&options.mentions.roles, RoleId::as_str),
                user_groups: texts(&options.mentions.user_groups, UserGroupId::as_str),
                users: texts(&options.mentions.users, UserId::as_str),
            },
            targets: texts(&options.targets, UserId::as_str),
            uncounted: options.uncounted,
            low_priority: options.low,
            reactions: Reaction::all(&entry.expansion, me),
            expansion: entry.expansion.into_iter().collect(),
            removed_keys: entry.removed,
            expansion_incomplete: entry.keys_elsewhere,
            is_system: entry.sender_number.0 == 0 && !is_withheld,
            edited_ms: (annotations.edited_ms != 0).then_some(annotations.edited_ms),
            reaction_counts: convert(annotations.reactions.counts),
            shown_reactions: Vec::new(),
            thread_root: annotations.thread_root.map(|root| Place {
                seq: root.0,
                ..position
            }),
            replies: ThreadSummary::new(annotations.replies),
            pinned_ms: (annotations.pinned_ms != 0).then_some(annotations.pinned_ms),
            attachments: convert(annotations.attachments),
        }
    }
}

// A page of entries.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct EntryPage {
    // The entries, oldest first.
    pub entries: Vec<LogEntry>,
    // The position of the channel's newest entry.
    pub head: Place,
    // The sequence number of the oldest retained entry.
    pub oldest: u64,
}

impl EntryPage {
    pub(crate) fn new(read: AnnotatedPage, me: Option<&UserId>) -> Self {
        let (epoch, seq) = (read.page.epoch, read.page.head);
        Self {
            head: Position { epoch, seq }.into(),
            oldest: read.page.oldest.0,
            entries: read
                .into_entries()
                .map(|entry| LogEntry::new(entry, me))
                .collect(),
        }
    }
}

// The blocks of 300 entries that have changed in a range of the log.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct BlockVersions {
    // The position of the channel's newest entry.
    pub head: Place,
    // The sequence number of the oldest retained entry.
    pub oldest: u64,
    // The result is complete up to this sequence number; the rest of the range needs another request.
    pub through: u64,
    // The changed blocks, ascending.
    pub changed: Vec<ChangedBlock>,
}

// A block with a changed message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct ChangedBlock {
    // The block's index.
    pub block: u64,
    // The sequence number of the latest change to any of its messages.
    pub version: u64,
}

impl From<throng_client::BlockVersions> for Reply {
    fn from(source: throng_client::BlockVersions) -> Self {
        let block = |changed: &throng_client::ChangedBlock| ChangedBlock {
            block: changed.block.0,
            version: changed.version.0,
        };
        let versions = BlockVersions {
            head: Position {
                epoch: source.epoch,
                seq: source.head,
            }
            .into(),
            oldest: source.oldest.0,
            through: source.through.0,
            changed: source.changed.iter().map(block).collect(),
        };
        Self::FoundVersions { versions }
    }
}

impl From<throng_client::Hidden> for Reply {
    fn from(hidden: throng_client::Hidden) -> Self {
        Self::FoundHidden {
            epoch: hidden.epoch.0,
            seqs: hidden.seqs.iter().map(|seq| seq.0).collect(),
        }
    }
}
