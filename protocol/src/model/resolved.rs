//! The nodes' internal form of a message: the sender's input plus the data that nodes resolve (look up) for it, such as shards.

use super::{Change, Mentions, MessageOptions, OptionsError, Quote, ResolvedReply};
use crate::model::ids::{Position, ShardId, UserId, UserNumber};

/// The data that nodes look up for a message's mentions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResolvedMentions {
    /// A group version from before the message was stored; users who joined after it are not mentioned. The node that forwards the message
    /// sets it, and the message shard raises it if it knows a later one.
    pub as_of: u64,
    /// The session shard of each mentioned user, in the order of the mentioned users. Empty if the message shard keeps the mention record
    /// instead of sending it to those shards. The node that stores the message sets it.
    ///
    /// If a mentioned user has blocked the sender, the message shard keeps the record, and this list marks the blockers instead.
    pub inboxes: Vec<ShardId>,
    /// The Raft log index that keys the mention record on the message shard, if that keeps it.
    pub place: u64,
}

/// The marks in [`ResolvedMentions::inboxes`]. No shard has these ids.
const BLOCKER: ShardId = ShardId(u32::MAX);
const NOT_BLOCKER: ShardId = ShardId(u32::MAX - 1);

#[doc(hidden)]
impl ResolvedMentions {
    /// The route of a user who had blocked the sender.
    pub const BLOCKED: ShardId = BLOCKER;

    /// Records which of the mentioned `users` have blocked the sender. The sender's own fields stay, and so does the idempotency hash.
    pub fn mark_blockers(&mut self, users: &[UserId], blockers: &[UserId]) {
        if users.iter().any(|user| blockers.contains(user)) {
            let flag = |user: &UserId| {
                if blockers.contains(user) {
                    BLOCKER
                } else {
                    NOT_BLOCKER
                }
            };
            self.inboxes = users.iter().map(flag).collect();
        }
    }

    /// Whether the mentioned user at this index had blocked the sender.
    pub fn is_blocker(&self, index: usize) -> bool {
        self.inboxes.get(index) == Some(&BLOCKER)
    }

    /// Whether any mentioned user had blocked the sender.
    pub fn has_blockers(&self) -> bool {
        self.inboxes.contains(&BLOCKER)
    }

    /// Whether `inboxes` names session shards.
    pub fn has_inboxes(&self) -> bool {
        !self.inboxes.is_empty() && !self.has_blockers()
    }

    /// The route of the mentioned user at this index: their session shard, [`Self::BLOCKED`], or `None` if it is unknown.
    pub fn route(&self, index: usize) -> Option<ShardId> {
        self.inboxes.get(index).copied().filter(|id| *id != NOT_BLOCKER)
    }

    /// Replaces the routes of all mentioned users.
    pub fn set_routes(&mut self, routes: &[Option<ShardId>]) {
        let other = routes.contains(&Some(BLOCKER)).then_some(NOT_BLOCKER);
        let inboxes = routes.iter().map(|route| match route {
            Some(BLOCKER) => *route,
            _ => other.or(*route),
        });
        self.inboxes = inboxes.collect::<Option<_>>().unwrap_or_default();
    }
}

/// A message's mentions, with the data resolved for them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredMentions {
    /// The mentions as the sender gave them.
    pub said: Mentions,
    /// The data that nodes have resolved.
    pub found: ResolvedMentions,
}

/// A quote, with the location of its original.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredQuote {
    /// The quote as the sender gave it.
    pub said: Quote,
    /// The message shard of the original's channel.
    pub shard: ShardId,
}

/// A change to a message, with the data resolved for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredChange {
    /// The change as the sender gave it.
    pub said: Change,
    /// The data resolved for the new mentions of an edit.
    pub found: ResolvedMentions,
}

/// Message options, with the data resolved for them. Most messages have none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredOptions {
    /// The options as the sender gave them.
    pub said: MessageOptions,
    /// The message shard of the quoted message's channel.
    pub quoted: ShardId,
    /// The data resolved for the mentions.
    pub found: ResolvedMentions,
    /// The user numbers of `said.targets`, in the same order. A change to a targeted message also has the number of that message's sender
    /// as the last element.
    pub target_numbers: Vec<UserNumber>,
    /// Replaces the body in push notifications; empty for none. Readers never receive it.
    pub push_text: String,
    /// Whether the message causes no push notification. Readers never receive it.
    pub silent: bool,
    /// For a reply in a thread: its root. Readers receive it as an annotation instead.
    pub thread: Option<Position>,
    /// The data resolved for a reply. Readers never receive it.
    pub replying: ResolvedReply,
    /// The files of a new message. Readers receive them as an annotation instead.
    pub attachments: Vec<super::Attachment>,
}

impl From<MessageOptions> for StoredOptions {
    /// Wraps the sender's options, with nothing resolved yet.
    fn from(input: MessageOptions) -> Self {
        Self {
            said: input,
            ..Self::default()
        }
    }
}

impl From<Change> for StoredChange {
    fn from(input: Change) -> Self {
        let found = ResolvedMentions::default();
        Self { said: input, found }
    }
}

impl StoredOptions {
    /// Whether they refer to no other message, no user and no file.
    #[doc(hidden)]
    pub fn is_self_contained(&self) -> bool {
        let options = &self.said;
        let has_users = !options.mentions.is_empty() || !options.targets.is_empty();
        !has_users && options.quote.is_none() && self.thread.is_none() && self.attachments.is_empty()
    }

    /// The quote with its original's shard, if the message has one.
    pub fn quote(&self) -> Option<StoredQuote> {
        let input = self.said.quote.clone()?;
        let shard = self.quoted;
        Some(StoredQuote { said: input, shard })
    }

    /// Options that consist of only a quote.
    pub fn quoting(quote: StoredQuote) -> Self {
        Self {
            said: MessageOptions {
                quote: Some(quote.said),
                ..MessageOptions::default()
            },
            quoted: quote.shard,
            ..Self::default()
        }
    }

    /// A copy of the mentions, with their resolved data.
    pub fn mentions(&self) -> StoredMentions {
        StoredMentions {
            said: self.said.mentions.clone(),
            found: self.found.clone(),
        }
    }

    /// Replaces the mentions and their resolved data.
    pub fn set_mentions(&mut self, mentions: StoredMentions) {
        self.said.mentions = mentions.said;
        self.found = mentions.found;
    }

    /// Whether the message is untargeted, or `reader` is among its recipients.
    pub fn is_visible_to(&self, reader: UserNumber) -> bool {
        self.said.targets.is_empty() || self.target_numbers.contains(&reader)
    }

    /// The options that remain after a recall or deletion: the targets, `uncounted`, and a reply's data for previews and skip pointers.
    pub fn for_tombstone(self) -> Option<Box<Self>> {
        let input = self.said.for_tombstone();
        let remaining = Self {
            said: input.map(|input| *input).unwrap_or_default(),
            target_numbers: self.target_numbers,
            thread: self.thread,
            replying: self.replying,
            ..Self::default()
        };
        remaining.boxed()
    }

    /// Whether the message counts as unread for nobody.
    pub fn is_uncounted(&self) -> bool {
        self.said.uncounted || self.replying.is_imported
    }

    /// Whether the sender set a push text or `silent`.
    pub fn has_push_options(&self) -> bool {
        self.silent || !self.push_text.is_empty()
    }

    /// The options as if the sender had set neither a push text nor `silent`: `None` if the message has no others.
    pub fn without_push_options(mut self: Box<Self>) -> Option<Box<Self>> {
        if !self.has_push_options() {
            return Some(self);
        }
        (self.push_text, self.silent) = (String::new(), false);
        (*self != Self::default()).then_some(self)
    }

    /// The options without those that readers never receive.
    pub fn for_readers(mut self: Box<Self>) -> Option<Box<Self>> {
        self.thread = None;
        self.replying = ResolvedReply::default();
        self.attachments = Vec::new();
        self.without_push_options()
    }

    /// The form stored in a message: `None` if no option is set.
    pub fn boxed(self) -> Option<Box<Self>> {
        (self != Self::default()).then(|| Box::new(self))
    }

    /// The approximate encoded size in a page, in bytes, rounded up.
    pub fn size(&self) -> usize {
        self.said.size() + self.push_text.len()
    }

    /// Checks the sender's options against the protocol's limits.
    pub fn check(&self) -> Result<(), OptionsError> {
        self.said.check()
    }
}
