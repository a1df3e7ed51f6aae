//! Annotations: the part of a message that the cluster owns.

use bytes::Bytes;

use super::ids::Seq;
use super::limits::LIST_BODY_BYTES_MAX;
use super::{Attachment, ReactionCounts, ThreadSummary};

/// The server-owned state of a message. Extension keys, in contrast, belong to the app.
///
/// A message carries its annotations, and so does a change that alters them: an edit or a publication. They are always complete, so a
/// reader replaces the ones that it holds. A recall or deletion clears them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Annotations {
    /// The time of the last edit, in Unix milliseconds. 0 if there was none, or if it preceded cluster version 4.
    pub edited_ms: u64,
    /// The published reaction counts.
    pub reactions: ReactionCounts,
    /// For a reply in a thread: the seq of its root. It never changes.
    pub thread_root: Option<Seq>,
    /// For the root of a thread: the published summary of its replies.
    pub replies: ThreadSummary,
    /// The time at which the message was pinned, in Unix milliseconds; 0 if it is not pinned.
    pub pinned_ms: u64,
    /// The message's files. They never change.
    pub attachments: Vec<Attachment>,
}

impl Annotations {
    /// Whether all fields have their defaults, as for most messages.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The form that entries hold: `None` if the annotations are empty.
    pub fn boxed(self) -> Option<Box<Self>> {
        (!self.is_empty()).then(|| Box::new(self))
    }

    /// The content type and the body of the list preview of a message without a caption; `None` if it has no attachments.
    #[doc(hidden)]
    pub fn preview(&self) -> Option<(&'static str, Bytes)> {
        let first = self.attachments.first()?;
        let name = &first.name.as_bytes()[..first.name.floor_char_boundary(LIST_BODY_BYTES_MAX)];
        Some((first.kind().preview_type(), Bytes::copy_from_slice(name)))
    }

    /// An upper bound of their size in a frame, in bytes.
    pub fn size(&self) -> usize {
        /// The scalars, the headers of the vectors and the longer vtable.
        const FIXED: usize = 164;
        /// An offset, a length, a terminator with padding, and a count.
        const PER_REACTION: usize = 20;
        let names = self.reactions.counts.iter();
        FIXED
            + self
                .attachments
                .iter()
                .map(Attachment::frame_bytes)
                .sum::<usize>()
            + names
                .map(|(name, _)| name.as_str().len() + PER_REACTION)
                .sum::<usize>()
    }
}
