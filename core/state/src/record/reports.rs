//! The records of reports.

use throng_protocol::cluster::reports::Reporter;
use throng_protocol::model::ReportReason;

use super::*;

/// Message: the open report of a message. It has no copy of the message.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportRecord {
    /// With `group` and `ts`, it locates the report's queue entries, also after the channel is deleted.
    pub app: AppId,
    pub group: GroupId,
    /// When it was opened.
    pub ts: Ts,
    /// The first reporters, in order; never empty.
    pub reporters: Vec<Reporter>,
    /// The sender and the recipients of a targeted message, so that a queue is filtered without reading bodies.
    pub readers: Option<Vec<UserNumber>>,
}

/// Message: an entry of a queue of reports.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuedReportRecord {
    /// The user whose quota the report counts against.
    pub first_reporter: UserNumber,
}

/// The stored form of the events `message.reported` and `report.closed`.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportReference {
    pub channel: ChannelNumber,
    /// The message.
    pub seq: Seq,
    /// The reporter or the closing moderator; `None` for the app. An erasure replaces the name, and the number by 0.
    pub by: Option<(UserId, UserNumber)>,
    /// `None` if the report was closed.
    #[serde(with = "As::<Option<encoding::ReportReason>>")]
    pub reason: Option<ReportReason>,
}
