//! Bans and reports.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use throng_client::{BanOptions, BannedUser, Client, ReportReason, ReportedMessage};

use crate::json::{self, Arguments};

/// Executes a request about bans or reports. Returns `None` for any other request.
pub async fn handle(client: &Client, request: Arguments<'_>) -> Result<Option<Value>> {
    let limit = request.limit()?;
    Ok(Some(match request.text("op") {
        "ban" => {
            client
                .ban(&request.group()?, &request.user()?, options(request))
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
            let reason = ReportReason::from_name(request.text("reason")).context("no reason")?;
            client.report(&group, &channel, target, reason).await?.into()
        }
        "reports" => client
            .reports(&request.group()?, limit)
            .await?
            .iter()
            .map(report)
            .collect(),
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
    json!({"user": of.user.as_str(), "until_ms": of.until_ms})
}

fn report(of: &ReportedMessage) -> Value {
    let reasons: Vec<&str> = of.reasons.iter().map(|reason| reason.name()).collect();
    let position = json::position(of.position);
    json!({"channel": of.channel.as_str(), "position": position, "reported_ms": of.reported_ms, "reasons": reasons})
}
