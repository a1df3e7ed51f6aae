//! Encodings of message options and changes. They interleave the sender's fields with those that the server resolves, so they convert
//! from and to the domain types instead of mirroring them.

#![expect(
    missing_docs,
    missing_debug_implementations,
    reason = "an encoding only mirrors its domain type, which has both"
)]

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Since, shape_by_way_of, shape_of};
use crate::model;
use crate::model::ids::{
    ChannelId, ChannelNumber, Position, RoleId, Seq, ShardId, UserGroupId, UserId, UserNumber,
};

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::Annotations")]
pub struct Annotations {
    edited_ms: u64,
    #[serde(with = "ReactionCounts")]
    reactions: model::ReactionCounts,
    thread_root: Option<Seq>,
    #[serde(with = "ThreadSummary")]
    replies: model::ThreadSummary,
    pinned_ms: u64,
    attachments: Vec<model::Attachment>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::ThreadSummary")]
struct ThreadSummary {
    count: u64,
    last: Seq,
    last_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "model::ReactionCounts")]
struct ReactionCounts {
    counts: Vec<(model::ReactionName, u64)>,
    revision: u64,
    cleared: u64,
}

shape_of! {
    Annotations => model::Annotations;
}

#[derive(Serialize, Deserialize)]
pub struct Quote {
    channel: Option<ChannelId>,
    position: Position,
    number: ChannelNumber,
    shard: ShardId,
}

#[derive(Serialize, Deserialize)]
pub struct Mentions {
    all: bool,
    roles: Vec<RoleId>,
    user_groups: Vec<UserGroupId>,
    users: Vec<UserId>,
    as_of: u64,
    inboxes: Vec<ShardId>,
    place: u64,
}

#[derive(Serialize, Deserialize)]
pub struct Qualities {
    content_type: String,
    quote: Option<Quote>,
    mentions: Mentions,
    uncounted: bool,
    targets: Vec<UserId>,
    target_numbers: Vec<UserNumber>,
    low: bool,
}

/// All options of a message, on its way to its shard and in storage. Readers get [`Qualities`], which has no room for a push text.
///
/// The push options are beside the others, so that below level 3 a message without others is encoded as a plain one. Its idempotency
/// hash depends on that.
#[derive(Serialize, Deserialize)]
pub struct MessageOptions {
    qualities: Option<Qualities>,
    #[serde(with = "Since::<3>")]
    push: Option<PushOptions>,
    #[serde(with = "Since::<4>")]
    reply: Option<Box<(Option<Position>, model::Replying)>>,
    #[serde(with = "Since::<4>")]
    attachments: Vec<model::Attachment>,
}

#[derive(Serialize, Deserialize)]
struct PushOptions {
    text: String,
    silent: bool,
}

#[derive(Serialize, Deserialize)]
pub enum Change {
    Modify {
        body: Bytes,
        mentions: Option<Box<Mentions>>,
    },
    Recall,
    Delete,
    Expand {
        set: Vec<(String, String)>,
        remove: Vec<String>,
    },
}

shape_by_way_of! {
    Quote => model::KeptQuote;
    Mentions => model::KeptMentions;
    Qualities => model::KeptQualities;
    MessageOptions => Option<Box<model::KeptQualities>>;
    Change => model::KeptChange;
}

impl From<model::KeptQuote> for Quote {
    fn from(quote: model::KeptQuote) -> Self {
        let model::Quote {
            channel,
            position,
            number,
            ..
        } = quote.said;
        Self {
            channel,
            position,
            number,
            shard: quote.shard,
        }
    }
}

impl From<Quote> for model::KeptQuote {
    fn from(quote: Quote) -> Self {
        let Quote {
            channel,
            position,
            number,
            shard,
        } = quote;
        let said = model::Quote {
            channel,
            position,
            number,
            ..model::Quote::default()
        };
        Self { said, shard }
    }
}

impl From<model::KeptMentions> for Mentions {
    fn from(mentions: model::KeptMentions) -> Self {
        let model::Mentions {
            all,
            roles,
            user_groups,
            users,
            ..
        } = mentions.said;
        let model::Found {
            as_of,
            inboxes,
            place,
        } = mentions.found;
        Self {
            all,
            roles,
            user_groups,
            users,
            as_of,
            inboxes,
            place,
        }
    }
}

impl From<Mentions> for model::KeptMentions {
    fn from(mentions: Mentions) -> Self {
        let Mentions {
            all,
            roles,
            user_groups,
            users,
            as_of,
            inboxes,
            place,
        } = mentions;
        Self {
            said: model::Mentions {
                all,
                roles,
                user_groups,
                users,
                ..model::Mentions::default()
            },
            found: model::Found {
                as_of,
                inboxes,
                place,
            },
        }
    }
}

impl From<model::KeptQualities> for Qualities {
    fn from(qualities: model::KeptQualities) -> Self {
        let quote = qualities.quote();
        let mentions = qualities.mentions();
        let model::Qualities {
            content_type,
            uncounted,
            targets,
            low,
            ..
        } = qualities.said;
        Self {
            content_type,
            quote: quote.map(Quote::from),
            mentions: mentions.into(),
            uncounted,
            targets,
            target_numbers: qualities.target_numbers,
            low,
        }
    }
}

impl From<Qualities> for model::KeptQualities {
    fn from(qualities: Qualities) -> Self {
        let quote = qualities.quote.map(model::KeptQuote::from);
        let mentions = model::KeptMentions::from(qualities.mentions);
        Self {
            quoted: quote.as_ref().map_or(ShardId(0), |quote| quote.shard),
            said: model::Qualities {
                content_type: qualities.content_type,
                quote: quote.map(|quote| quote.said),
                mentions: mentions.said,
                uncounted: qualities.uncounted,
                targets: qualities.targets,
                low: qualities.low,
                ..model::Qualities::default()
            },
            found: mentions.found,
            target_numbers: qualities.target_numbers,
            push_text: String::new(),
            silent: false,
            thread: None,
            replying: model::Replying::default(),
            attachments: Vec::new(),
        }
    }
}

impl From<Option<Box<model::KeptQualities>>> for MessageOptions {
    #[inline]
    fn from(mut options: Option<Box<model::KeptQualities>>) -> Self {
        let attachments = options.as_mut().map(|kept| std::mem::take(&mut kept.attachments));
        let push = options.as_deref().filter(|options| options.has_push_options());
        let push = push.map(|options| PushOptions {
            text: options.push_text.clone(),
            silent: options.silent,
        });
        let has_reply = |kept: &&model::KeptQualities| kept.thread.is_some() || kept.replying.is_imported;
        let reply = options.as_deref().filter(has_reply);
        let reply = reply.map(|kept| Box::new((kept.thread, kept.replying.clone())));
        let qualities = options.and_then(model::KeptQualities::without_push_options);
        Self {
            qualities: qualities.map(|qualities| (*qualities).into()),
            push,
            reply,
            attachments: attachments.unwrap_or_default(),
        }
    }
}

impl From<MessageOptions> for Option<Box<model::KeptQualities>> {
    #[inline]
    fn from(encoded: MessageOptions) -> Self {
        let mut options: Self = encoded.qualities.map(|qualities| Box::new(qualities.into()));
        if let Some(push) = encoded.push {
            let options = options.get_or_insert_default();
            (options.push_text, options.silent) = (push.text, push.silent);
        }
        if let Some(reply) = encoded.reply {
            let options = options.get_or_insert_default();
            (options.thread, options.replying) = *reply;
        }
        if !encoded.attachments.is_empty() {
            options.get_or_insert_default().attachments = encoded.attachments;
        }
        options
    }
}

impl From<model::KeptChange> for Change {
    fn from(change: model::KeptChange) -> Self {
        let found = change.found;
        match change.said {
            model::Change::Modify { body, mentions } => Self::Modify {
                body,
                mentions: mentions.map(|said| {
                    let said = *said;
                    Box::new(model::KeptMentions { said, found }.into())
                }),
            },
            model::Change::Recall => Self::Recall,
            model::Change::Delete => Self::Delete,
            model::Change::Expand { set, remove } => Self::Expand { set, remove },
        }
    }
}

impl From<Change> for model::KeptChange {
    fn from(change: Change) -> Self {
        let said = match change {
            Change::Modify { body, mentions } => {
                let mentions = mentions.map(|mentions| model::KeptMentions::from(*mentions));
                let (said, found) = mentions
                    .map(|mentions| (Box::new(mentions.said), mentions.found))
                    .unzip();
                let said = model::Change::Modify { body, mentions: said };
                return Self {
                    said,
                    found: found.unwrap_or_default(),
                };
            }
            Change::Recall => model::Change::Recall,
            Change::Delete => model::Change::Delete,
            Change::Expand { set, remove } => model::Change::Expand { set, remove },
        };
        said.into()
    }
}
