//! The records of reports.

use throng_protocol::cluster::reports::Reporter;
use throng_protocol::model::{Attachment, ReportReason};

use super::*;

/// Message: the open report of a message. It outlives the message while it has evidence.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportRecord {
    /// With `group` and `ts`, it locates the report's queue entries, also after the channel is deleted.
    pub app: AppId,
    pub group: GroupId,
    /// When it was opened.
    pub ts: Ts,
    /// The first reporters, in order; never empty. Only the first `REPORTERS_MAX` are listed.
    pub reporters: Vec<Reporter>,
    /// The sender and the recipients of a targeted message, so that a queue is filtered without reading bodies.
    pub readers: Option<Vec<UserNumber>>,
    /// The message's sender, with the number 0 for the app; `None` if the report was last added to below cluster version 5.
    #[serde(with = "Since::<5>")]
    pub sender: Option<(UserId, UserNumber)>,
    /// Whether it may have had reporters who were not recorded.
    #[serde(with = "Since::<5>")]
    pub has_unrecorded: bool,
    /// The index of its [`EvidenceRecord`]s, oldest first.
    #[serde(with = "Since::<5>")]
    pub versions: Vec<VersionRef>,
    /// The message's content type; empty without `versions`.
    #[serde(with = "Since::<5>")]
    pub content_type: String,
    /// The message's files, which are not deleted while they are listed here; empty without `versions`.
    #[serde(with = "Since::<5>")]
    pub attachments: Vec<Attachment>,
}

/// A reference to an [`EvidenceRecord`].
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionRef {
    /// When it was copied, which is part of its key.
    pub ts: Ts,
    /// The user whose report added it.
    pub reporter: UserNumber,
    /// The start of the SHA-256 of the whole body.
    pub digest: [u8; 16],
    /// The size of the copy.
    pub bytes: u32,
}

/// Message: the body of a message at the time of a report.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvidenceRecord {
    pub body: Bytes,
    /// Whether only the start of the body was kept.
    pub is_truncated: bool,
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
