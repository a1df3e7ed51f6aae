//! Bans, reports of messages, and the reason of a rejected text.

use std::time::Duration;

use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, GroupId, Position, UserId};
use throng_protocol::message::{self, Ban, CloseReport, ReadBans, ReadReports, Report, UNSENT, Unban};
use throng_protocol::model::{Attachment, ReportReason, ReportedVersion};

use crate::client::{Client, Fenced, downcast};
use crate::driver::ExpiringRequest;
use crate::error::RequestError;

/// The options of [`Client::ban`]. The default is a permanent ban that deletes no messages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BanOptions {
    until_ms: u64,
    /// Takes precedence over `until_ms`.
    duration: Option<Duration>,
    delete_messages_s: u32,
}

impl BanOptions {
    /// Ends the ban at a time in Unix milliseconds, by the cluster's clock. A time in the past is `invalid_field`.
    #[must_use]
    pub fn until(mut self, unix_ms: u64) -> Self {
        // On the wire, 0 is a permanent ban.
        (self.until_ms, self.duration) = (unix_ms.max(1), None);
        self
    }

    /// Ends the ban after `duration` from the call, even if the device's clock is wrong.
    #[must_use]
    pub fn duration(mut self, duration: Duration) -> Self {
        self.duration = Some(duration);
        self
    }

    /// Deletes the user's messages of the past `duration` in the group, in the background: at most 24 hours, rounded up to
    /// seconds. Requires the permission `delete_messages`.
    #[must_use]
    pub fn delete_messages(mut self, duration: Duration) -> Self {
        let seconds = duration
            .as_secs()
            .saturating_add(u64::from(duration.subsec_nanos() > 0));
        self.delete_messages_s = u32::try_from(seconds).unwrap_or(u32::MAX);
        self
    }
}

/// A ban that is in effect.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BannedUser {
    /// The user's name.
    pub user: UserId,
    /// The end of the ban in Unix milliseconds, by the cluster's clock; `None` if it is permanent.
    pub until_ms: Option<u64>,
    /// The member who imposed the ban; `None` for the app, and for a ban from before cluster version 5.
    pub by: Option<UserId>,
    /// The reason; empty for none.
    pub reason: String,
    /// Whether only the app can lift or replace the ban.
    pub locked: bool,
}

/// The open report of a message, with its evidence. [`Client::messages`] reads the message's current content.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReportedMessage {
    /// The message's channel.
    pub channel: ChannelId,
    /// The message's position.
    pub position: Position,
    /// The time of the first report, in Unix milliseconds.
    pub reported_ms: u64,
    /// The reason of each of the first 20 reporters.
    pub reasons: Vec<ReportReason>,
    /// The message's sender; `None` for the app.
    pub sender: Option<UserId>,
    /// The body as it was reported, oldest first. Empty if no evidence is kept, and then so are the next two fields.
    pub versions: Vec<ReportedVersion>,
    /// The message's content type.
    pub content_type: String,
    /// The message's files; see [`Client::reported_file_urls`].
    pub attachments: Vec<Attachment>,
}

impl Client {
    /// Removes a user from a group like [`Self::kick`], and refuses their joins. Requires the permission `kick`.
    ///
    /// The user need not be a member, and a new ban replaces the old one. Bans and unbans of one user are applied in
    /// call order.
    pub async fn ban(
        &self,
        group: &GroupId,
        user: &UserId,
        options: BanOptions,
    ) -> Result<Fenced, RequestError> {
        self.ban_with_reason(group, user, options, "").await
    }

    /// Like [`Self::ban`], with a reason of up to 512 bytes for the app's back end and the group's moderators.
    pub async fn ban_with_reason(
        &self,
        group: &GroupId,
        user: &UserId,
        options: BanOptions,
        reason: &str,
    ) -> Result<Fenced, RequestError> {
        let ban = Ban {
            request: UNSENT,
            group: group.clone(),
            user: user.clone(),
            until_ms: options.until_ms,
            delete_messages_s: options.delete_messages_s,
            reason: reason.to_owned(),
        };
        let fenced: message::Fenced = match options.duration {
            Some(duration) => downcast(self.call_expiring(ExpiringRequest::Ban(ban), duration).await?)?,
            None => self.call(ban).await?,
        };
        Ok(fenced.into())
    }

    /// Lifts a ban, without making the user a member again. Requires the permission `kick`. Idempotent.
    pub async fn unban(&self, group: &GroupId, user: &UserId) -> Result<(), RequestError> {
        let request = UNSENT;
        let group = group.clone();
        let user = user.clone();
        self.call(Unban { request, group, user }).await.map(drop)
    }

    /// Lists up to `limit` bans of a group; with 0, all. Requires the permission `kick`.
    pub async fn bans(&self, group: &GroupId, limit: u32) -> Result<Vec<BannedUser>, RequestError> {
        let request = UNSENT;
        let mut after = 0;
        let mut all = Vec::new();
        loop {
            let group = group.clone();
            let page = self
                .call(ReadBans {
                    request,
                    group,
                    after,
                })
                .await?;
            let bans = page.bans.into_iter().take(remaining(limit, all.len()));
            all.extend(bans.map(|ban| BannedUser {
                user: ban.user,
                until_ms: (ban.until_ms != 0).then_some(ban.until_ms),
                by: ban.by,
                reason: ban.reason,
                locked: ban.locked,
            }));
            if page.next <= after || remaining(limit, all.len()) == 0 {
                return Ok(all);
            }
            after = page.next;
        }
    }

    /// Reports a message that the user can read to the moderators. Idempotent.
    pub async fn report(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
        reason: ReportReason,
    ) -> Result<(), RequestError> {
        let report = Report {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            position: target,
            reason,
        };
        self.call(report).await.map(drop)
    }

    /// Lists up to `limit` open reports of a group, oldest first; with 0, all. Requires the permission
    /// `delete_messages`, and covers only other senders' messages that the user can read.
    pub async fn reports(&self, group: &GroupId, limit: u32) -> Result<Vec<ReportedMessage>, RequestError> {
        self.reports_matching(group, &[], None, limit).await
    }

    /// Like [`Self::reports`], but only those with one of `reasons` unless it is empty, and only of `sender`'s messages if given.
    pub async fn reports_matching(
        &self,
        group: &GroupId,
        reasons: &[ReportReason],
        sender: Option<&UserId>,
        limit: u32,
    ) -> Result<Vec<ReportedMessage>, RequestError> {
        let request = UNSENT;
        let mut cursor = String::new();
        let mut all = Vec::new();
        loop {
            let group = group.clone();
            let page = self
                .call(ReadReports {
                    request,
                    group,
                    cursor,
                    reasons: reasons.to_vec(),
                    sender: sender.cloned(),
                })
                .await?;
            for report in page.reports {
                // An older edge ignores the filters.
                let has_reason =
                    reasons.is_empty() || reasons.iter().any(|reason| report.reasons.contains(reason));
                let has_sender = sender.is_none() || sender == report.sender.as_ref();
                if has_reason && has_sender && remaining(limit, all.len()) > 0 {
                    all.push(ReportedMessage {
                        channel: report.channel,
                        position: report.position,
                        reported_ms: report.reported_ms,
                        reasons: report.reasons,
                        sender: report.sender,
                        versions: report.versions,
                        content_type: report.content_type,
                        attachments: report.attachments,
                    });
                }
            }
            if page.next.is_empty() || remaining(limit, all.len()) == 0 {
                return Ok(all);
            }
            cursor = page.next;
        }
    }

    /// Closes the report of a message, and keeps the message. Requires the permission `delete_messages`. Idempotent.
    pub async fn close_report(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
    ) -> Result<(), RequestError> {
        let close = CloseReport {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            position: target,
        };
        self.call(close).await.map(drop)
    }
}

impl RequestError {
    /// With [`Code::Rejected`]: the reason that a word list or the app's pre-send hook gave, to show to the sender as
    /// plain text.
    pub fn rejection_reason(&self) -> Option<&str> {
        let reason = self.text.strip_suffix(" (rejected)");
        reason.filter(|_| self.code == Some(Code::Rejected))
    }
}

/// The number of items that a list of `length` may still take. A `limit` of 0 is no limit.
fn remaining(limit: u32, length: usize) -> usize {
    match limit {
        0 => usize::MAX,
        _ => (limit as usize).saturating_sub(length),
    }
}
