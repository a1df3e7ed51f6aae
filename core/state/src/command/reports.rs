//! The command that reports a message or closes its report.

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::reports::ReportChange;
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::encoding::{self, Since};
use throng_protocol::fair::Priority;
use throng_protocol::ids::{ChannelNumber, Position};
use throng_protocol::model::{ClusterVersion, GrantClaims};

use super::spec::Spec;

/// A change of a message's report, with the caller's grant and the leader's time.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportCommand {
    pub channel: ChannelNumber,
    /// The message.
    pub position: Position,
    /// As in [`AppendMessage`](super::AppendMessage).
    #[serde(with = "encoding::GrantClaims")]
    pub claims: GrantClaims,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
    pub change: ReportChange,
    /// Whether the app keeps evidence, according to the leader.
    #[serde(with = "Since::<5>")]
    pub keeps_evidence: bool,
    /// For the event of a close.
    #[serde(with = "Since::<5>")]
    pub note: Note,
}

impl ReportCommand {
    pub(super) fn spec(&self) -> Spec<'_> {
        let spec = Spec::group(ClusterVersion::V4, &self.claims.app, &self.claims.group);
        match self.change {
            ReportChange::Add(_) => spec,
            ReportChange::Close => spec.priority(Priority::Moderation),
        }
    }
}
