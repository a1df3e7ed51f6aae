//! Word lists, pre-send hooks, and the policies that select them for an app or a group.
//!
//! The configuration types are also stored, so the order of their variants and fields is fixed.

mod review;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use self::review::{
    Content, FailureKind, HookClient, HookFailure, REASON_BYTES_MAX, Review, ReviewKind, Verdict,
};
use super::encoding::Since;
use super::spec::Feature;
use super::{Reply, Request};
use crate::model::ids::{AppId, GroupId};

/// The maximum number of words and exceptions in all lists of an app. Every core node holds them in automatons of a few megabytes.
pub const WORDS_PER_APP_MAX: usize = 20_000;

/// The longest word, phrase or exception in bytes: 42 Chinese characters.
pub const WORD_BYTES_MAX: usize = 128;

/// The characters that can be wildcards. Chinese and Japanese keyboards type the second.
pub const STARS: [char; 2] = ['*', '＊'];

/// The maximum number of word lists of an app, so that a selection fits into a `u64`.
pub const LISTS_PER_APP_MAX: usize = 64;

/// The maximum number of hooks of an app. They share one record.
pub const HOOKS_PER_APP_MAX: usize = 64;

/// The maximum number of groups of an app with a policy of their own. Every change makes each core node read them all.
pub const OVERRIDES_PER_APP_MAX: usize = 10_000;

/// The default timeout of a hook.
pub const HOOK_TIMEOUT_MS: u32 = 1_000;

/// The longest timeout of a hook. The sender and all later messages of the sender in the channel wait for it.
pub const HOOK_TIMEOUT_MS_MAX: u32 = 5_000;

/// The effect of a word list on a text with one of its words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WordAction {
    Reject,
    /// Replaces each character of the word with `*`.
    Mask,
}

/// A word list, with its entries as the back end gave them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WordList {
    pub action: WordAction,
    pub words: Vec<String>,
    /// Harmless words and phrases. A word of this list does not count where one of them contains it.
    #[serde(with = "Since::<5>")]
    pub exceptions: Vec<String>,
    /// Whether a star at either end of an entry stands for the rest of a word.
    #[serde(with = "Since::<5>")]
    pub wildcards: bool,
}

/// A word or an exception, split into its wildcards and its literal text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WordPattern<'a> {
    pub literal: &'a str,
    pub has_leading_wildcard: bool,
    pub has_trailing_wildcard: bool,
}

impl WordList {
    /// The words and the exceptions, each with the name of its field.
    pub fn fields(&self) -> [(&'static str, &[String]); 2] {
        [("words", &self.words), ("exceptions", &self.exceptions)]
    }

    /// Parses an entry. Only one star at each end is a wildcard, and only if it touches the text.
    pub fn pattern<'a>(&self, entry: &'a str) -> WordPattern<'a> {
        let is_literal = |rest: &&str| self.wildcards && !rest.is_empty() && rest.trim() == *rest;
        let entry = entry.trim();
        let after_star = entry.strip_prefix(STARS).filter(is_literal);
        let rest = after_star.unwrap_or(entry);
        let before_star = rest.strip_suffix(STARS).filter(is_literal);
        WordPattern {
            literal: before_star.unwrap_or(rest),
            has_leading_wildcard: after_star.is_some(),
            has_trailing_wildcard: before_star.is_some(),
        }
    }

    pub fn info(&self, name: String, version: u64) -> WordListInfo {
        WordListInfo {
            name,
            action: self.action,
            words: self.words.len(),
            version,
            exceptions: self.exceptions.len(),
            wildcards: self.wildcards,
        }
    }
}

/// A word list without its entries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WordListInfo {
    pub name: String,
    pub action: WordAction,
    /// The number of words.
    pub words: usize,
    /// The log index of its last change.
    pub version: u64,
    /// The number of exceptions.
    #[serde(with = "Since::<5>")]
    pub exceptions: usize,
    #[serde(with = "Since::<5>")]
    pub wildcards: bool,
}

impl WordListInfo {
    /// Its share of [`WORDS_PER_APP_MAX`].
    pub fn entries(&self) -> usize {
        self.words + self.exceptions
    }
}

/// A pre-send hook. `Debug` omits the URL and the secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hook {
    pub name: String,
    pub url: String,
    /// The signing secret, as `whsec_BASE64`.
    pub secret: String,
    pub timeout_ms: u32,
    /// Whether a failed call allows the message instead of deferring it.
    pub fails_open: bool,
    /// Whether it also reviews display names, the names of new groups and channels, titles and topics.
    #[serde(with = "Since::<5>")]
    pub reviews_names: bool,
}

impl fmt::Debug for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hook")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// The word lists and the hook that apply to a group. The name of a deleted one selects nothing until it is created again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModerationPolicy {
    pub word_lists: Vec<String>,
    pub hook: Option<String>,
}

/// An app's configuration, without the words and the groups' overrides.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppModeration {
    /// Sorted by name.
    pub word_lists: Vec<WordListInfo>,
    /// Sorted by name.
    pub hooks: Vec<Hook>,
    /// The policy of the groups that have none of their own, and of profiles.
    pub default: ModerationPolicy,
}

/// An idempotent change of an app's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ModerationChange {
    /// Creates or replaces a word list.
    PutWordList {
        name: String,
        list: WordList,
    },
    DeleteWordList {
        name: String,
    },
    /// Creates or replaces a hook.
    PutHook {
        hook: Hook,
        /// Whether an existing hook keeps its secret.
        keeps_secret: bool,
    },
    DeleteHook {
        name: String,
    },
    /// Replaces or removes a policy.
    SetPolicy {
        /// `None` for the app's default.
        group: Option<GroupId>,
        policy: Option<ModerationPolicy>,
    },
    /// Replaces the word lists of the app's default policy, and keeps its hook.
    #[doc(hidden)]
    SelectWordLists(Vec<String>),
}

impl ModerationChange {
    /// The feature that the cluster version must have.
    pub fn feature(&self) -> Feature {
        match self {
            Self::PutHook { hook, .. } if hook.reviews_names => Feature::NAME_REVIEWS,
            Self::PutWordList { list, .. } if list.wildcards || !list.exceptions.is_empty() => {
                Feature::WORD_PATTERNS
            }
            Self::SelectWordLists(_) => Feature::STAFF,
            _ => Feature::MODERATION,
        }
    }
}

/// A request about an app's moderation. Not from edges.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ModerationRequest {
    /// The app's configuration, and a group's override. Linearizable.
    Read { app: AppId, group: Option<GroupId> },
    /// One word list. Linearizable.
    Words { app: AppId, name: String },
    /// Commits a change, and waits a bounded time until all live core nodes apply it.
    Change { app: AppId, change: ModerationChange },
    /// Applies the word lists of a group's policy, or of the default, at the receiving node.
    Check {
        app: AppId,
        group: Option<GroupId>,
        text: String,
    },
    /// The status of the app's hooks, which the receiving node sums over all live core nodes.
    HookStatus { app: AppId },
    /// The receiving node's part of `HookStatus`. Only from core nodes.
    NodeHookStatus { app: AppId },
    /// Waits a bounded time until the receiving node applies the changes up to a log index. Only from core nodes.
    AwaitVersion { version: u64 },
}

/// The calls of a hook since it was last changed, as far as running nodes remember them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookStatus {
    /// Finished calls, including the failed ones.
    pub calls: u64,
    pub failures: u64,
    /// The circuit breakers that are open: one per group and node.
    pub open_breakers: u64,
    pub last_error: Option<HookError>,
}

/// A failed call of a hook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookError {
    /// When the call began, Unix milliseconds.
    pub at_ms: u64,
    pub group: GroupId,
    /// The cause.
    pub text: String,
}

/// The reply to a [`ModerationRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ModerationReply {
    /// Reply to `Change` and `AwaitVersion`.
    Done,
    /// Reply to `Read`.
    Read {
        app: AppModeration,
        group: Option<ModerationPolicy>,
    },
    /// Reply to `Words`; `None` if there is no such list.
    Words(Option<WordList>),
    /// Reply to `Check`.
    Checked {
        /// `None` if the text has no blocked word.
        action: Option<WordAction>,
        /// The masked text, or else the original.
        text: String,
    },
    /// Reply to `HookStatus` and `NodeHookStatus`, by the hook's name.
    HookStatus(Vec<(String, HookStatus)>),
}

impl From<ModerationRequest> for Request {
    fn from(request: ModerationRequest) -> Self {
        Self::Moderation(Box::new(request))
    }
}

impl From<ModerationReply> for Reply {
    fn from(reply: ModerationReply) -> Self {
        Self::Moderation(Box::new(reply))
    }
}
