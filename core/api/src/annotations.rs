//! The JSON of a message's annotations, which is the same in history, events and exports.

use serde::Serialize;
use throng_protocol::cluster::Entry;
use throng_protocol::ids::Epoch;

use crate::changes::message_id;
use crate::files::Attachment;

/// The part of a message that the cluster owns. Empty parts are omitted.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Annotations {
    /// The time of the last edit, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    edited_ms: Option<u64>,
    /// The published reaction counts, in the order of first use. They can be about a second behind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    reactions: Vec<ReactionCount>,
    /// For a reply in a thread, the id of its root.
    #[serde(skip_serializing_if = "Option::is_none")]
    thread: Option<String>,
    /// For the root of a thread, the published summary of its replies. It can be about a second behind. A removed root keeps it.
    #[serde(skip_serializing_if = "Option::is_none")]
    replies: Option<ThreadSummary>,
    /// The time at which the message was pinned, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pinned_ms: Option<u64>,
    /// The message's files. They never change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    attachments: Vec<Attachment>,
}

/// The replies to a message, without recalled and deleted ones.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ThreadSummary {
    /// The number of replies.
    count: u64,
    /// The id of the last reply.
    last: String,
    /// The time of the last reply, in Unix milliseconds.
    last_ms: u64,
}

/// One reaction to a message.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ReactionCount {
    /// An emoji, or a name of the app, as its first reactor spelled it.
    reaction: String,
    /// The number of reactors.
    count: u64,
}

impl Annotations {
    /// The annotations of an entry; `None` if all parts are empty.
    pub fn of(epoch: Epoch, entry: &Entry) -> Option<Self> {
        let annotations = entry.annotations.as_deref()?;
        let counts = annotations.reactions.counts.iter();
        let counts = counts.map(|(reaction, count)| ReactionCount {
            reaction: reaction.to_string(),
            count: *count,
        });
        let replies = annotations.replies;
        let json = Self {
            edited_ms: Some(annotations.edited_ms).filter(|at_ms| *at_ms != 0),
            reactions: counts.collect(),
            thread: annotations.thread_root.map(|root| message_id(epoch, root)),
            replies: (replies.count != 0).then(|| ThreadSummary {
                count: replies.count,
                last: message_id(epoch, replies.last),
                last_ms: replies.last_ms,
            }),
            pinned_ms: Some(annotations.pinned_ms).filter(|at_ms| *at_ms != 0),
            attachments: annotations.attachments.iter().map(Attachment::from).collect(),
        };
        (json != Self::default()).then_some(json)
    }
}
