//! The JSON of a message's annotations, which is the same in history, events and exports.

use serde::Serialize;
use throng_protocol::cluster::Entry;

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
    pub fn of(entry: &Entry) -> Option<Self> {
        let annotations = entry.annotations.as_deref()?;
        let counts = annotations.reactions.counts.iter();
        let counts = counts.map(|(reaction, count)| ReactionCount {
            reaction: reaction.to_string(),
            count: *count,
        });
        let json = Self {
            edited_ms: Some(annotations.edited_ms).filter(|at_ms| *at_ms != 0),
            reactions: counts.collect(),
        };
        (json != Self::default()).then_some(json)
    }
}
