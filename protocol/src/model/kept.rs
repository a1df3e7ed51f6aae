//! The nodes' internal form of a message: the sender's input plus the data that nodes resolve for it.

use super::{Change, Mentions, Qualities, QualityError, Quote};
use crate::model::ids::{ShardId, UserNumber};

/// What nodes know of whom a message mentions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Found {
    /// A version that the group's management state had come to before the message was stored: who became a member
    /// later is not mentioned. Found out by whoever forwards the message.
    pub as_of: u64,
    /// The session shards of the users, in the same order; none if their inboxes are not told of the message. Found out
    /// by the node that stores it.
    pub inboxes: Vec<ShardId>,
    /// The log index under which its shard finds them, as long as no inbox is told.
    pub place: u64,
}

/// Whom a message mentions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeptMentions {
    /// Whom its sender named.
    pub said: Mentions,
    /// What is known of them.
    pub found: Found,
}

/// A message that another one refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptQuote {
    /// Which one.
    pub said: Quote,
    /// The shard of its channel.
    pub shard: ShardId,
}

/// What becomes of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptChange {
    /// What is to become of it.
    pub said: Change,
    /// What is known of whom it mentions from then on.
    pub found: Found,
}

/// What a message is beside its body. Most messages are nothing else.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeptQualities {
    /// What its sender said.
    pub said: Qualities,
    /// The shard of the channel of the message it refers to.
    pub quoted: ShardId,
    /// What is known of whom it mentions.
    pub found: Found,
    /// The numbers of whom it is for, in the same order. A change to such a message has that of the message's sender after
    /// them.
    pub target_numbers: Vec<UserNumber>,
    /// Replaces the body in push notifications; empty for none. Readers never receive it.
    pub push_text: String,
    /// Whether the message causes no push notification. Readers never receive it.
    pub silent: bool,
}

impl From<Qualities> for KeptQualities {
    /// Of which nothing is found out yet.
    fn from(said: Qualities) -> Self {
        Self {
            said,
            ..Self::default()
        }
    }
}

impl From<Change> for KeptChange {
    fn from(said: Change) -> Self {
        let found = Found::default();
        Self { said, found }
    }
}

impl KeptQualities {
    /// The message it refers to.
    pub fn quote(&self) -> Option<KeptQuote> {
        let said = self.said.quote.clone()?;
        let shard = self.quoted;
        Some(KeptQuote { said, shard })
    }

    /// Those of something that refers to a message and says nothing else.
    pub fn quoting(quote: KeptQuote) -> Self {
        Self {
            said: Qualities {
                quote: Some(quote.said),
                ..Qualities::default()
            },
            quoted: quote.shard,
            ..Self::default()
        }
    }

    /// Whom it mentions.
    pub fn mentions(&self) -> KeptMentions {
        KeptMentions {
            said: self.said.mentions.clone(),
            found: self.found.clone(),
        }
    }

    /// Lets it mention others.
    pub fn mention(&mut self, mentions: KeptMentions) {
        (self.said.mentions, self.found) = (mentions.said, mentions.found);
    }

    /// Whether a user is among the targets, or everybody is.
    pub fn are_for(&self, reader: UserNumber) -> bool {
        self.said.targets.is_empty() || self.target_numbers.contains(&reader)
    }

    /// What is left of them when nothing is left of the message: for whom it was, and that it does not count.
    pub fn of_hole(self) -> Option<Box<Self>> {
        let said = self.said.of_hole();
        let left = Self {
            said: said.map(|said| *said).unwrap_or_default(),
            target_numbers: self.target_numbers,
            ..Self::default()
        };
        left.boxed()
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

    /// As a message holds them: nothing for an ordinary one.
    pub fn boxed(self) -> Option<Box<Self>> {
        (self != Self::default()).then(|| Box::new(self))
    }

    /// About how many bytes they take in a page, rounded up.
    pub fn size(&self) -> usize {
        self.said.size() + self.push_text.len()
    }

    /// Whether they are within their limits.
    pub fn check(&self) -> Result<(), QualityError> {
        self.said.check()
    }
}
