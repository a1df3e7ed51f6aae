//! Reports of messages: reporting, closing, and the queues of a group and of the whole app.

use axum::Json;
use axum::extract::State;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::Requester;
use throng_protocol::cluster::reports::{
    Evidence, OpenReport, QueuePosition, ReportChange, ReportFilter, ReportPage, ReportQueue, ReportsRequest,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, GroupId, ShardId, UserId, UserNumber};
use throng_protocol::limits::REPORTS_LISTED_MAX;
use throng_protocol::model::ReportReason;
use throng_protocol::placement::Plane;
use throng_protocol::rpc;

use crate::caller::Caller;
use crate::changes::{member, message_id, position};
use crate::channel_lookup::{self, channel_for_write, find_channel};
use crate::error::ApiError;
use crate::files::Attachment;
use crate::input::{Names, OptionalJson, Parameters, limit, non_null};
use crate::messages::Messages;
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion4, NeedsVersion5, NoGroup};
use crate::replies::extent;
use crate::routes::{Routes, routes};
use crate::sanctions::Sanctioner;
use crate::staff::privacy::is_targeted;
use crate::user_numbers::requester;
use crate::{Api, history};

/// The messages on each side of a reported one that staff can read.
const CONTEXT_MESSAGES: u32 = 10;

pub(crate) const ROUTES: Routes = routes![
    "reports",
    list_reports,
    list_group_reports,
    get_report,
    get_report_context,
    report_message,
    close_report
];

/// A report to add.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct NewReport {
    /// The reporting member; defaults to the app.
    #[cfg_attr(test, schema(value_type = String, required = false, example = "ann"))]
    #[serde(default, deserialize_with = "non_null")]
    by: Option<UserId>,
    /// One of `other` (the default), `spam`, `harassment`, `sexual`, `violence` and `illegal`.
    #[cfg_attr(test, schema(example = "spam"))]
    reason: Option<String>,
}

/// The result of reporting a message or closing its report.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ReportState {
    /// Whether the message has an open report now.
    open: bool,
}

/// The open report of a message.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct MessageReport {
    /// The group or direct chat.
    group: String,
    /// The channel.
    channel: String,
    /// The id of the message: its epoch and seq.
    #[cfg_attr(test, schema(example = "1-42"))]
    place: String,
    /// The message's sender; null for the app.
    sender: Option<String>,
    /// The sender's user number.
    sender_number: Option<u64>,
    /// The time of the first report, in Unix milliseconds.
    reported_ms: u64,
    /// The first 20 reporters, in order.
    reporters: Vec<Reporter>,
    /// The message as it was reported; null if the app keeps no copy, after its limit, and after the erasure of the sender.
    evidence: Option<ReportEvidence>,
}

/// The copy of a message that its report keeps.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ReportEvidence {
    /// The reported versions of the body, oldest first; at most 10.
    versions: Vec<ReportedVersion>,
    /// The message's content type; empty for none.
    content_type: String,
    /// The message's files.
    attachments: Vec<Attachment>,
}

/// A message's body at the time of a report.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ReportedVersion {
    /// When this version was first reported, in Unix milliseconds.
    reported_ms: u64,
    /// The body, if it is text.
    text: Option<String>,
    /// The body in base64.
    body: String,
    /// Whether only the start of the body was kept.
    truncated: bool,
}

impl From<Evidence> for ReportEvidence {
    fn from(evidence: Evidence) -> Self {
        let versions = evidence.versions.iter().map(|version| ReportedVersion {
            reported_ms: version.reported_ms,
            text: str::from_utf8(&version.body).ok().map(str::to_owned),
            body: STANDARD.encode(&version.body),
            truncated: version.truncated,
        });
        Self {
            versions: versions.collect(),
            content_type: evidence.content_type,
            attachments: evidence.attachments.iter().map(Attachment::from).collect(),
        }
    }
}

/// A reporter of a message.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Reporter {
    /// The member; null for the app.
    user: Option<String>,
    /// The member's user number.
    user_number: Option<u64>,
    /// The reason. Later releases may add some.
    #[cfg_attr(test, schema(example = "spam"))]
    reason: &'static str,
}

impl From<OpenReport> for MessageReport {
    fn from(report: OpenReport) -> Self {
        let reporters = report.reporters.iter().map(|reporter| {
            let is_member = reporter.number != UserNumber(0);
            Reporter {
                user: is_member.then(|| reporter.user.to_string()),
                user_number: is_member.then_some(reporter.number.0),
                reason: reporter.reason.name(),
            }
        });
        Self {
            group: report.group.to_string(),
            channel: report.channel.to_string(),
            place: message_id(report.position.epoch, report.position.seq),
            sender: report.sender.as_ref().map(|(user, _)| user.to_string()),
            sender_number: report.sender.as_ref().map(|(_, number)| number.0),
            reported_ms: report.queued.ts.millis(),
            reporters: reporters.collect(),
            evidence: (!report.evidence.versions.is_empty()).then(|| report.evidence.into()),
        }
    }
}

/// A page of open reports.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Reports {
    /// The reports, oldest first.
    reports: Vec<MessageReport>,
    /// The `after` of the next page, which may be empty; null on the last page.
    next: Option<String>,
}

/// Pagination and filters of reports.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
struct ReportsAfter {
    /// The `next` of the previous page.
    after: Option<String>,
    /// Page size; default 100. A page with large evidence is shorter.
    #[cfg_attr(test, param(minimum = 1, maximum = 100))]
    limit: Option<u32>,
    /// Only reports with one of these reasons, separated by commas. Needs cluster version 5.
    #[cfg_attr(test, param(example = "spam"))]
    reasons: Option<String>,
    /// Only reports of this user's messages. Needs cluster version 5.
    #[cfg_attr(test, param(value_type = Option<String>))]
    sender: Option<UserId>,
}

type Target = (GroupId, ChannelId, String);

/// List the open reports of the app
///
/// Covers all groups and direct chats.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/reports",
    params(ReportsAfter),
    responses(
        (status = OK, description = "A page of reports", body = Reports),
        NeedsVersion4,
    ),
))]
async fn list_reports(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Parameters(paging): Parameters<ReportsAfter>,
) -> Result<Json<Reports>, ApiError> {
    list(&api, &app, None, paging).await
}

/// List the open reports of a group
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/reports",
    params(ReportsAfter),
    responses(
        (status = OK, description = "A page of reports", body = Reports),
        NeedsVersion4,
        NoGroup,
    ),
))]
async fn list_group_reports(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
    Parameters(paging): Parameters<ReportsAfter>,
) -> Result<Json<Reports>, ApiError> {
    list(&api, &app, Some(&group), paging).await
}

/// Get the open report of a message
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/report",
    responses(
        (status = OK, description = "The report", body = MessageReport),
        (status = NOT_FOUND, description = "No such group or channel, or the message has no open report"),
        NeedsVersion5,
    ),
))]
async fn get_report(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(target): Names<Target>,
) -> Result<Json<MessageReport>, ApiError> {
    Ok(Json(
        find(&api, &app, &target).await?.ok_or_else(no_report)?.into(),
    ))
}

/// Get the messages around a reported one
///
/// Up to ten before and ten after it, in their current state. Below the role `admin`, other targeted messages are left out.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/report/context",
    responses(
        (status = OK, description = "The messages, the reported one included", body = Messages),
        (status = NOT_FOUND, description = "No such group or channel, or the message has no open report"),
        NeedsVersion5,
    ),
))]
async fn get_report_context(
    State(api): State<Api>,
    Caller { app, identity }: Caller,
    Names(target): Names<Target>,
) -> Result<Json<Messages>, ApiError> {
    let report = find(&api, &app, &target).await?.ok_or_else(no_report)?;
    let info = find_channel(&api, app, target.0, target.1).await?;
    let seq = report.position.seq;
    let mut page = history::around(api, info, seq, CONTEXT_MESSAGES).await?;
    if !identity.reads_private_messages() {
        page.entries
            .retain(|entry| entry.seq == seq || !is_targeted(entry));
    }
    Ok(Json(Messages::new(page, None)))
}

/// The open report of a message.
pub(crate) async fn find(api: &Api, app: &AppId, target: &Target) -> Result<Option<OpenReport>, ApiError> {
    let (app, (group, channel, message)) = (app.clone(), target.clone());
    let position = position("message", &message)?;
    let info = find_channel(api, app.clone(), group.clone(), channel).await?;
    let filter = ReportFilter {
        message: Some((info.number, position)),
        ..ReportFilter::default()
    };
    let queue = ReportQueue::Group(Requester::App { app, group });
    let mut page = query_shard(api, info.shard, (queue, filter), QueuePosition::default(), 1).await?;
    Ok(page.reports.pop())
}

fn no_report() -> ApiError {
    ApiError::new(Code::TargetUnknown, "the message has no open report")
}

/// Report a message
///
/// A member must be able to read it. Idempotent per reporter, except that a report after an edit adds that version to the evidence.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/report",
    request_body = Option<NewReport>,
    responses(
        (status = OK, description = "The message has an open report", body = ReportState),
        (status = FORBIDDEN, description = "The group or the member has too many open reports, or the cluster version is below 4"),
        (status = NOT_FOUND, description = "No such message, group, channel or member"),
        (status = GONE, description = "The message was recalled or deleted"),
    ),
))]
async fn report_message(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(target): Names<Target>,
    OptionalJson(new): OptionalJson<NewReport>,
) -> Result<Json<ReportState>, ApiError> {
    let reason = reason_named("reason", new.reason.as_deref().unwrap_or("other"))?;
    change_report(&api, &app, target, member(new.by), ReportChange::Add(reason)).await
}

fn reason_named(field: &str, name: &str) -> Result<ReportReason, ApiError> {
    ReportReason::from_name(name).ok_or_else(|| {
        let names = Vec::from_iter(ReportReason::ALL.iter().map(|reason| reason.name()));
        ApiError::invalid(format!("`{field}`: expected one of {}", names.join(", ")))
    })
}

/// Close the report of a message
///
/// A member needs the permission `delete_messages`, and must be able to read the message, but not be its sender. In a direct chat only the app may. Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/report",
    params(Sanctioner),
    responses(
        (status = OK, description = "The message has no open report", body = ReportState),
        (status = FORBIDDEN, description = "The member lacks permission or has sent the message, or the cluster version is below 4"),
        (status = NOT_FOUND, description = "No such message, group, channel or member"),
    ),
))]
async fn close_report(
    State(api): State<Api>,
    Caller { app, identity }: Caller,
    Names(target): Names<Target>,
    Parameters(actor): Parameters<Sanctioner>,
) -> Result<Json<ReportState>, ApiError> {
    let actor = actor.attributed(&identity)?;
    change_report(&api, &app, target, actor, ReportChange::Close).await
}

async fn change_report(
    api: &Api,
    app: &AppId,
    (group, channel, message): Target,
    actor: Sanctioner,
    change: ReportChange,
) -> Result<Json<ReportState>, ApiError> {
    let (note, member) = (actor.note()?, actor.by);
    let position = position("message", &message)?;
    let by = requester(api, app, &group, member.as_ref()).await?;
    let info = channel_for_write(api, app, &group, &channel, member.as_ref()).await?;
    let request = rpc!(ReportsRequest::Change {
        shard: info.shard,
        channel: info.number,
        position,
        by,
        change,
        note,
    });
    let open = change != ReportChange::Close;
    channel_lookup::call(api, &info, request).await?;
    Ok(Json(ReportState { open }))
}

/// Merges the pages of the message shards of a group, or of all message shards.
async fn list(
    api: &Api,
    app: &AppId,
    group: Option<&GroupId>,
    paging: ReportsAfter,
) -> Result<Json<Reports>, ApiError> {
    let limit = limit(paging.limit, REPORTS_LISTED_MAX as u32, REPORTS_LISTED_MAX as u32)?;
    let after = match &paging.after {
        Some(cursor) => QueuePosition::from_cursor(cursor, app, group)
            .ok_or_else(|| ApiError::invalid("`after`: expected the `next` of a page of this list"))?,
        None => QueuePosition::default(),
    };
    let reasons = paging.reasons.iter().flat_map(|names| names.split(','));
    let filter = ReportFilter {
        reasons: reasons
            .map(|name| reason_named("reasons", name))
            .collect::<Result<_, _>>()?,
        sender: paging.sender,
        message: None,
    };
    let (queue, shards) = match group {
        Some(group) => {
            let (_, shards) = extent(api, app, group, None).await?;
            let app = app.clone();
            let group = group.clone();
            (ReportQueue::Group(Requester::App { app, group }), shards)
        }
        None => {
            let map = api.map().await?;
            let shards = Vec::from_iter(map.shard_ids(Plane::Message));
            (ReportQueue::App(app.clone()), shards)
        }
    };
    let mut reads = Vec::new();
    for shard in shards {
        reads.push(query_shard(
            api,
            shard,
            (queue.clone(), filter.clone()),
            after,
            limit,
        ));
    }
    let page = ReportPage::merge(try_join_all(reads).await?, limit as usize);
    Ok(Json(Reports {
        next: page.next.map(|next| next.to_cursor(app, group)),
        reports: page.reports.into_iter().map(MessageReport::from).collect(),
    }))
}

async fn query_shard(
    api: &Api,
    shard: ShardId,
    (queue, filter): (ReportQueue, ReportFilter),
    after: QueuePosition,
    limit: u32,
) -> Result<ReportPage, ApiError> {
    let request = rpc!(ReportsRequest::Read {
        shard,
        queue,
        after,
        limit,
        filter,
    });
    api.call(request).await
}
