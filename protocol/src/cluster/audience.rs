//! Typing and viewer aggregation on the cluster wire: reports from edges, and the state that feeds return.

use serde::{Deserialize, Serialize};

use super::Grant;
use crate::model::ids::{ChannelNumber, UserId, UserNumber};

/// The first wire version with this module's messages. A node of this version sends only aggregated typing signals on feeds.
pub const AUDIENCE_SINCE: u16 = 11;

/// Most typists of a report that carry a grant: a few milliseconds of verification at the leader.
pub const TYPING_GRANTS_MAX: usize = 256;

/// Most typists of a report: 120 KB. Clients send every 3 s, so an edge counts up to three times as many in one channel.
pub const TYPING_REPORT_MAX: usize = 8_192;

/// The typing signals that an edge has received for one channel since its last report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TypingReport {
    pub channel: ChannelNumber,
    /// At most [`TYPING_REPORT_MAX`], of which at most [`TYPING_GRANTS_MAX`] have a grant.
    pub typists: Vec<ReportedTypist>,
}

/// A user's last typing signal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedTypist {
    /// The user.
    pub number: UserNumber,
    /// The id of the [`Signal`](super::Signal), by which the sending session recognizes it.
    pub signal: u64,
    /// How long the signal has waited at the edge.
    pub age_ms: u16,
    /// `None` if the edge has checked the grant itself. Such a user is counted, but does not become a named typist.
    pub grant: Option<Grant>,
}

/// The typists and viewers of a channel, as one core node knows them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AudienceState {
    /// At most [`TYPISTS_NAMED_MAX`](crate::model::limits::TYPISTS_NAMED_MAX), the longest named first.
    pub typists: Vec<NamedTypist>,
    /// The number of typists, including the named ones.
    pub typing: u32,
    /// The sum of the subscriber counts that edges have reported.
    pub viewers: u32,
    /// The version of the last fence that the shard knew when it accepted a typist. The feed delivers that fence first.
    pub fenced: u64,
}

/// A typist whose name subscribers see.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedTypist {
    pub user: UserId,
    pub number: UserNumber,
    /// The time of the user's last typing signal, Unix milliseconds.
    pub sent_ms: u64,
}

/// Whether a viewer count has changed by more than 3%. Smaller changes are not propagated, so that the churn of a large channel
/// causes no frames.
pub fn is_notable_change(published: u32, current: u32) -> bool {
    published.abs_diff(current) > published / 32
}
