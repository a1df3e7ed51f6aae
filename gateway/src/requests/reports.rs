//! Handlers for reports. A group's queue is read by scatter-gather from its message shards, which filter it by the moderator's grant.

use futures_util::future::try_join_all;
use throng_protocol::cluster::reports::{
    QueuePosition, ReportChange, ReportFilter, ReportPage, ReportQueue, ReportsRequest,
};
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{GroupRequest, Permissions, Requester};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, GroupId, Position, ShardId};
use throng_protocol::limits::REPORTS_LISTED_MAX;
use throng_protocol::message::{CloseReport, Message, ReadReports, Report, ReportedMessage, Reports};
use throng_protocol::rpc;

use super::{Requests, Response, done, handlers};
use crate::cache::directory::GrantLookup;
use crate::rejection::Rejection;
use crate::upstream::{Deadline, final_refusal};

handlers! {
    Report by report,
    CloseReport by close_report,
    ReadReports by read_reports,
}

impl Requests {
    async fn report(&self, report: Report) -> Result<Response, Rejection> {
        let change = ReportChange::Add(report.reason);
        self.change_report(&report.group, &report.channel, report.position, change)
            .await?;
        Ok(done(report.request))
    }

    async fn close_report(&self, close: CloseReport) -> Result<Response, Rejection> {
        self.change_report(&close.group, &close.channel, close.position, ReportChange::Close)
            .await?;
        Ok(done(close.request))
    }

    async fn read_reports(&self, read: ReadReports) -> Result<Response, Rejection> {
        let identity = &self.member.identity;
        let group = &read.group;
        let deadline = Deadline::start();
        let report_shards = rpc!(GroupRequest::Extent { user: None }).of(&identity.app, group);
        let (version, shards) = self.call_group(group, &report_shards, deadline).await?;
        // A user gains roles without a fence, so the grant must be as new as the group's version.
        let granted = self
            .context
            .directory
            .grant_since(identity, group, version, deadline)
            .await?;
        // The shards check this too, but a group without channels has none.
        if !granted
            .grant
            .read()
            .is_ok_and(|claims| claims.permissions.has(Permissions::DELETE))
        {
            let text = "reading reports needs the permission `delete_messages`";
            return Err(Rejection::new(Code::Forbidden, text));
        }
        let after = match read.cursor.as_str() {
            "" => Some(QueuePosition::default()),
            cursor => QueuePosition::from_cursor(cursor, &identity.app, Some(group)),
        };
        let text = "cursor: not the `next` of a page of this group's reports";
        let after = after.ok_or_else(|| Rejection::new(Code::InvalidField, text))?;
        let filter = ReportFilter {
            reasons: read.reasons.clone(),
            sender: read.sender.clone(),
            message: None,
        };
        let mut reads = Vec::new();
        for shard in shards {
            reads.push(self.shard_reports(shard, (after, &filter), granted.clone(), group, deadline));
        }
        let page = ReportPage::merge(try_join_all(reads).await?, REPORTS_LISTED_MAX);
        let reports = page.reports.into_iter().map(|report| ReportedMessage {
            channel: report.channel,
            position: report.position,
            reported_ms: report.queued.ts.millis(),
            reasons: report.reporters.iter().map(|reporter| reporter.reason).collect(),
            sender: report.sender.map(|(user, _)| user),
            versions: report.evidence.versions,
            content_type: report.evidence.content_type,
            attachments: report.evidence.attachments,
        });
        let next = page.next.map(|next| next.to_cursor(&identity.app, Some(group)));
        Ok(Message::from(Reports {
            request: read.request,
            reports: reports.collect(),
            next: next.unwrap_or_default(),
        })
        .into())
    }

    async fn change_report(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        position: Position,
        change: ReportChange,
    ) -> Result<(), Rejection> {
        let result = self
            .call(group, channel, |info, grant| {
                rpc!(ReportsRequest::Change {
                    shard: info.shard,
                    channel: info.number,
                    position,
                    by: Requester::Member(grant),
                    change,
                    note: Note::default()
                })
            })
            .await;
        result.map(drop).map_err(unsupported_if_older)
    }

    /// One shard's page of the queue. Renews an outdated grant and retries.
    async fn shard_reports(
        &self,
        shard: ShardId,
        (after, filter): (QueuePosition, &ReportFilter),
        mut granted: GrantLookup,
        group: &GroupId,
        deadline: Deadline,
    ) -> Result<ReportPage, Rejection> {
        loop {
            let request = rpc!(ReportsRequest::Read {
                shard,
                queue: ReportQueue::Group(Requester::Member(granted.grant.clone())),
                after,
                limit: REPORTS_LISTED_MAX as u32,
                filter: filter.clone(),
            });
            let error = match self.context.upstream.call_shard(shard, &request, deadline).await {
                Ok(page) => return Ok(page),
                Err(error) if *filter == ReportFilter::default() => unsupported_if_older(error),
                Err(error) => error.requiring(Feature::EVIDENCE),
            };
            self.prepare_grant_retry(error, &mut granted, group, deadline)
                .await?;
        }
    }
}

/// Gives the final error of a shard below cluster version 4 also if its nodes cannot decode the request.
fn unsupported_if_older(error: Rejection) -> Rejection {
    if error.unsupported {
        final_refusal(Feature::REPORTS.refusal(None), false)
    } else {
        error
    }
}
