//! Reports of messages: the requests to message shards, and the keyset pagination of the queue that spans them.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::encoding::{self, As, Since};
use super::sanctions::Note;
use super::{Request, Requester};
use crate::model::ids::{
    AppId, ChannelId, ChannelNumber, GroupId, Position, Seq, ShardId, Ts, UserId, UserNumber,
};
use crate::model::{Attachment, ReportReason, ReportedVersion};
use crate::util::{hex, sort};

/// The size at which a page of reports ends. With the largest single report, it leaves a client's frame below its limit.
pub const REPORT_PAGE_BYTES_MAX: usize = 160 * 1024;

/// A request to a message shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReportsRequest {
    /// Reports a message, or closes its report. Idempotent. Answered with `Done`.
    Change {
        shard: ShardId,
        channel: ChannelNumber,
        /// The message.
        position: Position,
        by: Requester,
        change: ReportChange,
        /// For the event of a close.
        #[serde(with = "Since::<5>")]
        note: Note,
    },
    /// A page of the shard's part of a queue. Linearizable. Answered with `Reports`.
    Read {
        shard: ShardId,
        queue: ReportQueue,
        /// The exclusive start; the default for the first page.
        after: QueuePosition,
        /// The page size, at most [`REPORTS_LISTED_MAX`](crate::model::limits::REPORTS_LISTED_MAX).
        limit: u32,
        #[serde(with = "Since::<5>")]
        filter: ReportFilter,
    },
}

/// A change of the report of one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReportChange {
    /// Adds the caller as a reporter, and opens the report if there is none.
    Add(#[serde(with = "encoding::ReportReason")] ReportReason),
    /// Needs the permission `delete_messages`.
    Close,
}

/// The open reports that a read covers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReportQueue {
    /// Those of a group. A member needs the permission `delete_messages`, and gets only those of readable messages.
    Group(Requester),
    /// Those of all groups and direct chats of an app. Not from edges.
    App(AppId),
}

/// Selects reports. The default selects all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportFilter {
    /// Only those for which a listed reporter has given one of these reasons, unless it is empty.
    #[serde(with = "As::<Vec<encoding::ReportReason>>")]
    pub reasons: Vec<ReportReason>,
    /// Only those of this user's messages.
    pub sender: Option<UserId>,
    /// Only that of this message.
    pub message: Option<(ChannelNumber, Position)>,
}

/// When a member did something, so that a cleanup can select it. Zero below cluster version 5.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// The Raft log index of the command.
    pub index: u64,
    /// The leader's clock, Unix milliseconds.
    pub at_ms: u64,
}

/// The copy of a message that its report keeps. It is empty if the app keeps none, and after its limit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// Oldest first.
    #[serde(with = "As::<Vec<encoding::ReportedVersion>>")]
    pub versions: Vec<ReportedVersion>,
    pub content_type: String,
    pub attachments: Vec<Attachment>,
}

/// The sort key of a report. It is the same in both queues and unique across shards, so one position is the cursor of all shards.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct QueuePosition {
    /// When the report was opened.
    pub ts: Ts,
    pub channel: ChannelNumber,
    /// The message.
    pub seq: Seq,
}

/// A recorded reporter. It is stored, so the order of its fields is fixed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reporter {
    pub user: UserId,
    /// 0 for the app.
    pub number: UserNumber,
    #[serde(with = "encoding::ReportReason")]
    pub reason: ReportReason,
    #[serde(with = "Since::<5>")]
    pub stamp: Stamp,
}

/// The open report of one message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenReport {
    pub queued: QueuePosition,
    pub group: GroupId,
    pub channel: ChannelId,
    /// The message.
    pub position: Position,
    /// The message's sender; `None` if that is the app.
    pub sender: Option<(UserId, UserNumber)>,
    /// The listed reporters, in the order of their reports.
    pub reporters: Vec<Reporter>,
    #[serde(with = "Since::<5>")]
    pub evidence: Evidence,
}

impl OpenReport {
    /// An upper bound of its size in a client's frame. It counts at least 192 bytes per table, which also keeps a page below the limit
    /// on tables.
    pub fn size(&self) -> usize {
        let versions = self
            .evidence
            .versions
            .iter()
            .map(|version| 192 + version.body.len());
        384 + versions.sum::<usize>() + 512 * self.evidence.attachments.len()
    }
}

/// Consecutive reports of a queue.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportPage {
    /// Oldest first.
    pub reports: Vec<OpenReport>,
    /// The start of the next page; `None` after the last.
    pub next: Option<QueuePosition>,
}

impl ReportPage {
    /// Merges the pages of several shards into one of at most `limit` reports and [`REPORT_PAGE_BYTES_MAX`], or of a single report.
    pub fn merge(pages: Vec<Self>, limit: usize) -> Self {
        // Beyond the end of an incomplete page, its shard may have further reports.
        let mut next = pages.iter().filter_map(|page| page.next).min();
        let mut reports = Vec::from_iter(pages.into_iter().flat_map(|page| page.reports));
        reports.retain(|report| next.is_none_or(|next| report.queued <= next));
        sort::sort_by_key(&mut reports, |report| report.queued);
        let mut bytes = 0;
        let fitting = reports.iter().take_while(|report| {
            bytes += report.size();
            bytes <= REPORT_PAGE_BYTES_MAX
        });
        let limit = limit.min(fitting.count().max(1));
        if reports.len() > limit {
            reports.truncate(limit);
            next = reports.last().map(|report| report.queued);
        }
        Self { reports, next }
    }
}

impl QueuePosition {
    /// The position as a cursor of the queue of a group, or of the whole app. Its checksum detects mistakes and needs no secret, because
    /// every page is authorized on its own.
    pub fn to_cursor(self, app: &AppId, group: Option<&GroupId>) -> String {
        let position = format!("{:016x}{:016x}{:016x}", self.ts.0, self.channel.0, self.seq.0);
        let group = group.map_or("", GroupId::as_str);
        let checksum = Sha256::digest(format!("{app}\0{group}\0{position}"));
        format!("{position}{}", hex::encode(&checksum[..8]))
    }

    /// The position of a cursor; `None` if it is malformed or belongs to another queue.
    pub fn from_cursor(cursor: &str, app: &AppId, group: Option<&GroupId>) -> Option<Self> {
        let number = |at: usize| u64::from_str_radix(cursor.get(at..at + 16)?, 16).ok();
        let position = Self {
            ts: Ts(number(0)?),
            channel: ChannelNumber(number(16)?),
            seq: Seq(number(32)?),
        };
        (position.to_cursor(app, group) == cursor).then_some(position)
    }
}

impl From<ReportsRequest> for Request {
    fn from(request: ReportsRequest) -> Self {
        Self::Reports(Box::new(request))
    }
}
