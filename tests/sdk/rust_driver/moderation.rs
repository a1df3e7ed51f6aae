//! Sanctions and reports.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use throng_client::{BanOptions, BannedUser, Client, ReportReason, ReportedMessage, UserId};

use crate::json::{self, Arguments};

/// Executes a request about sanctions or reports. Returns `None` for any other request.
pub async fn handle(client: &Client, request: Arguments<'_>) -> Result<Option<Value>> {
    let limit = request.limit()?;
    let reason = request.text("reason");
    Ok(Some(match request.text("op") {
        "kick" => {
            let (group, user) = (request.group()?, request.user()?);
            client.kick_with_reason(&group, &user, reason).await?;
            Value::Null
        }
        "mute" => {
            let (group, user) = (request.group()?, request.user()?);
            let span = Duration::from_secs(request.number("seconds").context("no seconds")?);
            client.mute_with_reason(&group, &user, span, reason).await?;
            Value::Null
        }
        "ban" => {
            client
                .ban_with_reason(&request.group()?, &request.user()?, options(request), reason)
                .await?;
            Value::Null
        }
        "unban" => client.unban(&request.group()?, &request.user()?).await?.into(),
        "bans" => client
            .bans(&request.group()?, limit)
            .await?
            .iter()
            .map(ban)
            .collect(),
        "report" => {
            let ((group, channel), target) = (request.key()?, request.position("target")?);
            let reason = ReportReason::from_name(reason).context("no reason")?;
            client.report(&group, &channel, target, reason).await?.into()
        }
        "reports" => {
            let reasons: Vec<_> = request
                .texts("reasons")
                .filter_map(ReportReason::from_name)
                .collect();
            let sender = request.optional("sender").map(UserId::new).transpose()?;
            let reports = client
                .reports_matching(&request.group()?, &reasons, sender.as_ref(), limit)
                .await?;
            reports.iter().map(report).collect()
        }
        "close_report" => {
            let ((group, channel), target) = (request.key()?, request.position("target")?);
            client.close_report(&group, &channel, target).await?.into()
        }
        _ => return Ok(None),
    }))
}

fn options(request: Arguments<'_>) -> BanOptions {
    let span = |key: &str| request.number(key).map(Duration::from_secs);
    let options = BanOptions::default().delete_messages(span("delete_messages").unwrap_or_default());
    match (span("seconds"), request.number("until_ms")) {
        (Some(duration), _) => options.duration(duration),
        (None, Some(until_ms)) => options.until(until_ms),
        (None, None) => options,
    }
}

fn ban(of: &BannedUser) -> Value {
    let by = of.by.as_ref().map(UserId::as_str);
    json!({"user": of.user.as_str(), "until_ms": of.until_ms, "by": by, "reason": of.reason, "locked": of.locked})
}

fn report(of: &ReportedMessage) -> Value {
    let reasons: Vec<&str> = of.reasons.iter().map(|reason| reason.name()).collect();
    let position = json::position(of.position);
    let texts = of
        .versions
        .iter()
        .map(|version| String::from_utf8_lossy(&version.body));
    json!({
        "channel": of.channel.as_str(), "position": position, "reported_ms": of.reported_ms, "reasons": reasons,
        "sender": of.sender.as_ref().map(UserId::as_str), "texts": texts.collect::<Value>(),
        "attachments": of.attachments.iter().map(json::attachment).collect::<Value>(),
    })
}
