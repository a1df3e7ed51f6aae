//! Sanctions, and reports of messages.

use std::time::Duration;

use throng_client::{BanOptions, Client, Fenced, GroupId, ReportReason, RequestError};

use crate::command::Reply;
use crate::execute::Outcome;
use crate::failure::Failure;
use crate::files::Attachment;
use crate::types::{Place, convert, parse_name};

// The options of a ban. Without an end or a duration, it is permanent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct BanTerms {
    // The end of the ban, in Unix milliseconds by the cluster's clock.
    pub until_ms: Option<u64>,
    // The duration of the ban, which takes precedence over `until_ms`.
    pub duration_ms: Option<u64>,
    // How far back the user's messages are deleted.
    pub delete_messages_ms: u64,
}

// A ban that is in effect.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct BannedUser {
    pub user: String,
    pub until_ms: Option<u64>,
    pub by: Option<String>,
    pub reason: String,
    pub is_locked: bool,
}

// The open report of a message.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct ReportedMessage {
    pub channel: String,
    pub place: Place,
    pub reported_ms: u64,
    pub reasons: Vec<String>,
    pub sender: Option<String>,
    pub versions: Vec<ReportedVersion>,
    pub content_type: String,
    pub attachments: Vec<Attachment>,
}

// A message's body at the time of a report.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct ReportedVersion {
    pub reported_ms: u64,
    pub body: Vec<u8>,
    pub is_truncated: bool,
}

pub(crate) fn fenced(result: Result<Fenced, RequestError>) -> Outcome {
    Ok(Reply::Fenced {
        fence: result?.into(),
    })
}

pub(crate) async fn kick(client: &Client, group: &GroupId, user: &str, reason: &str) -> Outcome {
    fenced(
        client
            .kick_with_reason(group, &parse_name("user", user)?, reason)
            .await,
    )
}

pub(crate) async fn mute(client: &Client, group: &GroupId, user: &str, ms: u64, reason: &str) -> Outcome {
    let (user, span) = (parse_name("user", user)?, Duration::from_millis(ms));
    fenced(client.mute_with_reason(group, &user, span, reason).await)
}

pub(crate) async fn unmute(client: &Client, group: &GroupId, user: &str) -> Outcome {
    fenced(client.unmute(group, &parse_name("user", user)?).await)
}

pub(crate) async fn ban(
    client: &Client,
    group: &GroupId,
    user: &str,
    terms: BanTerms,
    reason: &str,
) -> Outcome {
    let options = BanOptions::default().delete_messages(Duration::from_millis(terms.delete_messages_ms));
    let options = match (terms.duration_ms, terms.until_ms) {
        (Some(duration_ms), _) => options.duration(Duration::from_millis(duration_ms)),
        (None, Some(until_ms)) => options.until(until_ms),
        (None, None) => options,
    };
    let user = parse_name("user", user)?;
    fenced(client.ban_with_reason(group, &user, options, reason).await)
}

pub(crate) async fn bans(client: &Client, group: &GroupId, limit: u32) -> Outcome {
    let entries = client.bans(group, limit).await?;
    let bans = entries.into_iter().map(|ban| BannedUser {
        user: ban.user.as_str().to_owned(),
        until_ms: ban.until_ms,
        by: ban.by.map(|user| user.as_str().to_owned()),
        reason: ban.reason,
        is_locked: ban.locked,
    });
    Ok(Reply::FoundBans { bans: bans.collect() })
}

pub(crate) async fn reports(
    client: &Client,
    group: &GroupId,
    names: &[String],
    sender: Option<&str>,
    limit: u32,
) -> Outcome {
    let mut reasons = Vec::new();
    for name in names {
        reasons.push(reason(name)?);
    }
    let sender = sender.map(|name| parse_name("sender", name)).transpose()?;
    let found = client
        .reports_matching(group, &reasons, sender.as_ref(), limit)
        .await?;
    Ok(Reply::FoundReports {
        reports: convert(found),
    })
}

impl From<throng_client::ReportedMessage> for ReportedMessage {
    fn from(report: throng_client::ReportedMessage) -> Self {
        let versions = report.versions.iter().map(|version| ReportedVersion {
            reported_ms: version.reported_ms,
            body: version.body.to_vec(),
            is_truncated: version.truncated,
        });
        Self {
            channel: report.channel.as_str().to_owned(),
            place: report.position.into(),
            reported_ms: report.reported_ms,
            reasons: report
                .reasons
                .iter()
                .map(|reason| reason.name().to_owned())
                .collect(),
            sender: report.sender.map(|user| user.as_str().to_owned()),
            versions: versions.collect(),
            content_type: report.content_type,
            attachments: convert(report.attachments),
        }
    }
}

pub(crate) fn reason(name: &str) -> Result<ReportReason, Failure> {
    ReportReason::from_name(name).ok_or_else(|| Failure::invalid("reason: unknown name"))
}
