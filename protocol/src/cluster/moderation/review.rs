//! The interface between a core node, which decides when to call a pre-send hook, and the HTTP client in its process.

use std::fmt;
use std::pin::Pin;

use bytes::Bytes;

use super::Hook;
use crate::model::ids::{AppId, ChannelId, FileId, GroupId, Position, RoleId, UserId};
use crate::model::{Attachment, Mentions};

/// The longest reason of a rejection, in bytes: a sentence for the sender.
pub const REASON_BYTES_MAX: usize = 200;

/// Calls pre-send hooks.
pub trait HookClient: fmt::Debug + Send + Sync + 'static {
    /// Makes one call. The node drops the future when the call has timed out.
    fn call<'a>(
        &'a self,
        hook: &'a Hook,
        review: &'a Review,
    ) -> Pin<Box<dyn Future<Output = Result<Verdict, HookFailure>> + Send + 'a>>;
}

/// The parts of a message or change that word lists and hooks check. Those that it lacks are empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Content {
    pub body: Bytes,
    pub push_text: String,
    /// The extensions that it sets.
    pub extensions: Vec<(String, String)>,
    pub attachments: Vec<Attachment>,
    /// For [`ReviewKind::Name`]: the texts by their field. The body has them too, one per line.
    pub names: Vec<(&'static str, String)>,
}

/// A message, change, reaction or name to review.
#[derive(Debug)]
pub struct Review {
    /// A hash of the channel, the sender, the idempotency key and the original content, so it is equal in all attempts.
    pub id: u128,
    /// The leader's clock, Unix milliseconds.
    pub at_ms: u64,
    pub kind: ReviewKind,
    pub app: AppId,
    /// `None` for a display name.
    pub group: Option<GroupId>,
    /// `None` for a name that belongs to no channel.
    pub channel: Option<ChannelId>,
    pub sender: UserId,
    pub roles: Vec<RoleId>,
    /// The content type of the message.
    pub content_type: String,
    /// The only readers of the message; empty for all.
    pub targets: Vec<UserId>,
    /// The root of the thread in which the message is a reply.
    pub thread: Option<Position>,
    /// The mentions of a new message, or those that an edit results in.
    pub mentions: Mentions,
    /// The content after the word lists have masked it.
    pub content: Content,
    /// The download URLs of its attachments and their thumbnails.
    pub file_urls: Vec<(FileId, String)>,
}

impl Review {
    /// The group whose circuit breaker and share of calls it uses. An app's display names count as one group.
    pub fn scope(&self) -> GroupId {
        let profiles = || GroupId::new("(profiles)").expect("a valid name");
        self.group.clone().unwrap_or_else(profiles)
    }
}

/// The kind of a reviewed write. A change names its message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReviewKind {
    Send,
    Edit(Position),
    Extension(Position),
    Reaction(Position),
    /// A display name, the name of a new group or channel, or a title and topic.
    Name,
}

/// A hook's decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    Allow,
    /// With the reason, of at most [`REASON_BYTES_MAX`].
    Reject(String),
    Rewrite {
        body: Bytes,
        push_text: String,
    },
}

/// Why a call gave no verdict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HookFailure {
    pub kind: FailureKind,
    /// The cause, for the app's back end and the log. It quotes neither the message nor the response.
    pub text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    Timeout,
    /// There was no connection, or it broke.
    Unreachable,
    /// The status was not 200, 413, 429 or 503.
    BadStatus,
    /// The response was malformed.
    BadResponse,
    /// The hook objects to the text, but its verdict is malformed or too large. The message is rejected whatever `on_failure` says.
    BadVerdict,
    /// The status was 503: the receiver sheds load, or a proxy has lost it.
    Busy,
    /// The status was 429: the receiver is alive, and has a rate limit or quota.
    Throttled,
}

impl FailureKind {
    /// A failure of this kind.
    pub fn with_text(self, text: impl Into<String>) -> HookFailure {
        let text = text.into();
        HookFailure { kind: self, text }
    }
}
