//! Queries of reports.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use throng_protocol::cluster::reports::{
    OpenReport, QueuePosition, REPORT_PAGE_BYTES_MAX, ReportFilter, ReportPage,
};
use throng_protocol::ids::{AppId, ChannelNumber, Position, UserNumber};
use throng_protocol::limits::REPORTERS_MAX;
use throng_protocol::model::GrantClaims;

use crate::command::ReportCommand;
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::limits::OPEN_REPORTS_MAX;
use crate::message::access::check_access;
use crate::message::files::{self, NamedFile};
use crate::message::rights::GrantCheck;
use crate::message::{report, target};
use crate::outcome::{EarlyExit, Outcome, Verdict, verdict};
use crate::record::{LogRecord, ReportRecord, corrupt, read, read_present};
use crate::reply::Reply;
use crate::tombstone::redact_erased;
use crate::view::View;
use crate::{cluster_version, keys};
use throng_protocol::code::Code;

/// A dry run of a command: whether it would write anything, or its refusal.
#[doc(hidden)]
pub fn changes_report(view: &dyn View, command: &ReportCommand) -> Result<Verdict<bool>, ApplyError> {
    let mut effects = Effects::at(cluster_version::read(view)?);
    let outcome = report::apply(view, 0, command, &mut effects);
    verdict(outcome.map(|_| !effects.as_slice().is_empty()))
}

/// A query for a page of open reports.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct ReportQuery<'a> {
    pub app: &'a AppId,
    /// Selects the reports of a grant's group that its holder may handle. `None` selects those of the whole app.
    pub claims: Option<&'a GrantClaims>,
    pub filter: &'a ReportFilter,
    pub after: QueuePosition,
    pub limit: usize,
}

/// A page of this shard's open reports.
///
/// One scan covers a group's whole queue, so neither the length of a page nor its `next` depends on hidden reports.
#[doc(hidden)]
pub fn reports(view: &dyn View, query: ReportQuery<'_>) -> Result<Verdict<ReportPage>, ApplyError> {
    verdict(read_page(view, query))
}

fn read_page(view: &dyn View, query: ReportQuery<'_>) -> Outcome<ReportPage> {
    if let Some(claims) = query.claims {
        report::authorize_moderator(view, None, claims)?;
    }
    let member = query.claims.filter(|claims| claims.number != UserNumber(0));
    let found = candidates(view, query)?;
    // Only an app's queue can be that long.
    let is_truncated = found.len() > OPEN_REPORTS_MAX;
    let mut page = ReportPage::default();
    let mut logs = BTreeMap::new();
    let mut bytes = 0;
    for queued in found {
        page.next = is_truncated.then_some(queued);
        let log = match logs.entry(queued.channel) {
            Entry::Occupied(occupied) => occupied.into_mut(),
            Entry::Vacant(vacant) => vacant.insert(readable_log(view, queued.channel, member)?),
        };
        let Some(log) = log.as_ref() else { continue };
        let Some(report) = select(view, log, queued, query)? else {
            continue;
        };
        bytes += report.size();
        if page.reports.len() >= query.limit || (bytes > REPORT_PAGE_BYTES_MAX && !page.reports.is_empty()) {
            page.next = page.reports.last().map(|last| last.queued);
            break;
        }
        page.reports.push(report);
    }
    Ok(page)
}

/// The queue entries that a page examines.
fn candidates(view: &dyn View, query: ReportQuery<'_>) -> Result<Vec<QueuePosition>, ApplyError> {
    let group = query.claims.map(|claims| &claims.group);
    if let Some((channel, Position { seq, .. })) = query.filter.message {
        let report = read::<ReportRecord>(view, &keys::report(channel, seq))?;
        let report = report.filter(|report| report.app == *query.app && Some(&report.group) == group);
        return Ok(Vec::from_iter(
            report.map(|ReportRecord { ts, .. }| QueuePosition { ts, channel, seq }),
        ));
    }
    let (from, to) = keys::queued_reports(query.app, group, query.after);
    let position =
        |key: &[u8]| keys::queue_position(key).ok_or_else(|| corrupt(key, "the key is truncated".to_owned()));
    let found = view.scan(&from, &to, OPEN_REPORTS_MAX + 1)?;
    found.iter().map(|(key, _)| position(key)).collect()
}

/// A queued report with its evidence, if the reader may handle it and the filter selects it. It hides the names of erased users.
fn select(
    view: &dyn View,
    log: &LogRecord,
    queued: QueuePosition,
    query: ReportQuery<'_>,
) -> Result<Option<OpenReport>, ApplyError> {
    let message = (queued.channel, queued.seq);
    let mut record: ReportRecord = read_present(view, &keys::report(queued.channel, queued.seq))?;
    record.reporters.truncate(REPORTERS_MAX);
    let (user, number) = record.message_sender(view, message)?;
    let sender = (number != UserNumber(0)).then_some((redact_erased(view, user, number)?, number));
    let reader = query.claims.map_or(UserNumber(0), |claims| claims.number);
    let filter = query.filter;
    let has_reason = |reason| record.reporters.iter().any(|reporter| reporter.reason == reason);
    if !record.is_visible_to(reader)
        || (sender.is_some() && number == reader)
        || !(filter.reasons.is_empty() || filter.reasons.iter().copied().any(has_reason))
        || (filter.sender.is_some() && filter.sender.as_ref() != sender.as_ref().map(|(user, _)| user))
        || filter
            .message
            .is_some_and(|(_, position)| position.epoch != log.epoch)
    {
        return Ok(None);
    }
    for reporter in &mut record.reporters {
        reporter.user = redact_erased(view, reporter.user.clone(), reporter.number)?;
    }
    Ok(Some(OpenReport {
        queued,
        evidence: record.evidence(view, message)?,
        group: record.group,
        channel: log.info.channel.clone(),
        position: Position {
            epoch: log.epoch,
            seq: queued.seq,
        },
        sender,
        reporters: record.reporters,
    }))
}

/// A channel's log, unless it is deleted or the member has no access.
fn readable_log(
    view: &dyn View,
    channel: ChannelNumber,
    member: Option<&GrantClaims>,
) -> Outcome<Option<LogRecord>> {
    let log = read::<LogRecord>(view, &keys::log(channel))?;
    let right = match (&log, member) {
        (Some(log), Some(member)) => check_access(view, log, member)?,
        _ => GrantCheck::Held,
    };
    match right {
        GrantCheck::Held => Ok(log),
        GrantCheck::NoAccess => Ok(None),
        GrantCheck::Stale | GrantCheck::Early => Err(EarlyExit::with(Reply::GrantStale)),
    }
}

/// The files of a report's evidence, for a holder of a grant who may handle the report.
#[doc(hidden)]
pub fn report_files(
    view: &dyn View,
    channel: ChannelNumber,
    position: Position,
    claims: &GrantClaims,
) -> Result<Verdict<Vec<NamedFile>>, ApplyError> {
    let files = || -> Outcome<Vec<NamedFile>> {
        let log = target::log_of_group(view, channel, claims)?;
        let report = report::handled_report(view, cluster_version::read(view)?, &log, position, claims)?;
        let report = report
            .ok_or_else(|| EarlyExit::refused(Code::TargetUnknown, "the message has no open report"))?;
        let (_, sender) = report.message_sender(view, (channel, position.seq))?;
        files::bound(view, (channel, sender), position.seq, &report.attachments)
    };
    verdict(files())
}

/// The first app after `after` that has evidence here, with the time of its oldest copy in Unix milliseconds.
#[doc(hidden)]
pub fn oldest_evidence(view: &dyn View, after: Option<&AppId>) -> Result<Option<(AppId, u64)>, ApplyError> {
    let (from, to) = keys::evidence_after(after);
    let first = view.scan(&from, &to, 1)?.pop();
    Ok(first.and_then(|(key, _)| Some((keys::first_app(&key)?, keys::queue_position(&key)?.ts.millis()))))
}
