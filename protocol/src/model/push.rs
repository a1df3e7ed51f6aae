//! Offline push: rounds, their stored progress, and the app's policy. A round is one pass over the users whom a range of a group's
//! messages may notify. `throng-push` runs the rounds.
//!
//! These types are stored, so the order of their fields and variants is fixed.

mod policy;
mod templates;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::model::device::is_provider_name;
use crate::model::ids::{AppId, ChannelNumber, GroupId, Seq, ShardId, UserNumber};

pub use policy::{FILTER_ITEMS_MAX, Grouping, LARGE_GROUP_WINDOW_S, PolicyError, PushPolicy, WINDOW_S_MAX};
pub use templates::{
    LANGUAGES_MAX, PLACEHOLDERS, TEMPLATE_BYTES_MAX, TemplatePart, Templates, template_parts,
};

/// The maximum number of users in one page of a round.
pub const PAGE_USERS_MAX: usize = 500;

/// A message older than this is not pushed.
pub const MESSAGE_AGE_MS_MAX: u64 = 6 * 60 * 60 * 1_000;

/// The longest push text that a sender may set, and the longest preview of a body.
pub const PUSH_TEXT_BYTES_MAX: usize = 1_024;

/// The maximum number of providers of an app that can be paused by name.
pub const PAUSED_PROVIDERS_MAX: usize = 64;

/// Whether rounds may be stored under this name. A valid name is a provider's name, followed for a single Web Push origin by `@` and a
/// hash of the origin.
pub fn is_queue_name(name: &str) -> bool {
    name.splitn(2, '@').all(is_provider_name)
}

/// The kind of a round. For each user, a message belongs to the first kind that applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RoundKind {
    /// For users who are mentioned by name or targeted.
    Named,
    /// For users who are mentioned with everybody, a role or a user group.
    Wide,
    /// For all other users.
    Ordinary,
}

impl RoundKind {
    /// All kinds, by descending priority.
    pub const ALL: [Self; 3] = [Self::Named, Self::Wide, Self::Ordinary];

    /// The name in payloads, metrics and the Server API.
    pub fn name(self) -> &'static str {
        ["named", "wide", "ordinary"][self as usize]
    }
}

/// Consecutive entries of a channel's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The channel's shard.
    pub shard: ShardId,
    /// The entry before the first.
    pub after: Seq,
    /// The last entry.
    pub through: Seq,
}

impl Span {
    /// Whether an entry is in the span.
    pub fn contains(&self, seq: Seq) -> bool {
        self.after < seq && seq <= self.through
    }
}

/// The log range of a round.
pub type Spans = BTreeMap<ChannelNumber, Span>;

/// Identifies a sequence of rounds, of which one runs at a time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RoundKey {
    /// The app.
    pub app: AppId,
    /// The group's name.
    pub group: GroupId,
    /// The kind.
    pub kind: RoundKind,
}

/// A round that waits or runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    /// Its log range.
    pub spans: Spans,
    /// The last user that the round has processed; 0 at the start.
    pub after: UserNumber,
    /// When its first message was seen, or its window opened if that is later, in Unix milliseconds.
    pub due_ms: u64,
}

/// One provider's progress through the rounds of a [`RoundKey`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rounds {
    /// The unfinished round.
    pub running: Option<Round>,
    /// The round into which later messages merge.
    pub waiting: Option<Round>,
    /// The aggregation window of the running or last round, in milliseconds.
    pub window_ms: u64,
    /// No new round starts before this time, in Unix milliseconds.
    pub opens_ms: u64,
}

/// How far a message shard's log has been turned into rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PollCursor {
    /// The Raft log index through which all channels are done.
    pub index: u64,
    /// Within a poll of several pages: the index at which it ends, and the last channel that is done through that index.
    pub partial: Option<(u64, ChannelNumber)>,
}

/// An atomic update of a management shard's progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgressUpdate {
    /// The generation of the worker's claim. An update of another generation is refused.
    pub generation: u64,
    /// Ascends from 1 within a generation. An update that is not newer than the last has no effect.
    pub sequence: u64,
    /// Records to write, by key and provider; `None` removes one.
    pub rounds: Vec<(RoundKey, String, Option<Rounds>)>,
    /// Replaces the cursors, if set.
    pub cursors: Option<BTreeMap<ShardId, PollCursor>>,
    /// Replaces the usage, if the cursors are set.
    pub usage: Vec<DailyUsage>,
}

/// The pushes that one worker has sent on one day through a provider with a daily quota.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DailyUsage {
    /// The app.
    pub app: AppId,
    /// The provider's [queue name](is_queue_name).
    pub provider: String,
    /// The days since 1970 in the time zone of quotas.
    pub day: u64,
    /// The number of pushes sent.
    pub sent: u64,
}

/// The paused providers of an app. Their rounds wait.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Paused {
    /// Whether the whole app is paused.
    pub all: bool,
    /// Providers that are paused by name.
    pub providers: BTreeSet<String>,
}

impl Paused {
    /// Whether a provider is paused.
    pub fn includes(&self, provider: &str) -> bool {
        self.all || self.providers.contains(provider)
    }
}

/// An app's push state on the meta shard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppPush {
    /// The policy.
    pub policy: PushPolicy,
    /// The paused providers.
    pub paused: Paused,
}
