//! The scenario's requests for notification settings and devices.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use throng_client::{
    Client, Device, DeviceId, GroupId, ListedDevice, Notifications, NotifyLevel, NotifyScope, NotifySetting,
    Position, PushKeys, PushedMessage, QuietHours,
};

use crate::json::Arguments;

/// Returns `None` for any other request.
pub async fn handle(client: &Client, request: Arguments<'_>) -> Result<Option<Value>> {
    match request.text("op") {
        "notifications" | "set_notifications" | "set_default_notifications" => {
            return in_scope(client, request).await.map(Some);
        }
        "set_quiet_hours" => {
            let hours = request.get("hours").map(quiet_hours).transpose()?;
            client.set_quiet_hours(hours).await?;
        }
        "badge" => {
            let mut list = client.channel_list()?;
            list.refresh().await?;
            return Ok(Some(list.badge().into()));
        }
        "is_list_partial" => {
            let mut list = client.channel_list()?;
            list.changed().await?;
            return Ok(Some(list.is_partial().into()));
        }
        "is_list_truncated" => {
            let mut list = client.channel_list()?;
            list.refresh().await?;
            return Ok(Some(list.is_truncated().into()));
        }
        "review_notifications" => return review(client, request).await.map(Some),
        "register_device" => client.register_device(device(request)?).await?,
        "devices" => return Ok(Some(client.devices().await?.iter().map(listed).collect())),
        "remove_device" => {
            client
                .remove_device(&DeviceId::new(request.text("name"))?)
                .await?
        }
        "sign_out" => client.sign_out().await?,
        "set_active" => client.set_active(request.flag("active")),
        _ => return Ok(None),
    }
    Ok(Some(Value::Null))
}

async fn in_scope(client: &Client, request: Arguments<'_>) -> Result<Value> {
    let group = request.optional("group").map(GroupId::new).transpose()?;
    let channel = request.channel()?;
    let scope = match (&group, &channel) {
        (Some(group), Some(channel)) => NotifyScope::Channel(group, channel),
        (Some(group), None) => NotifyScope::Group(group),
        (None, _) => NotifyScope::Global,
    };
    let level: Option<NotifyLevel> = request.optional("level").map(str::parse).transpose()?;
    match (request.text("op"), level.zip(request.number("seconds"))) {
        ("notifications", _) => return Ok(settings(&client.notifications(scope).await?)),
        ("set_default_notifications", _) => {
            let group = request.group()?;
            client
                .set_default_notifications(&group, channel.as_ref(), level)
                .await?;
        }
        (_, Some((level, seconds))) => {
            client
                .set_notifications_for(scope, level, Duration::from_secs(seconds))
                .await?;
        }
        (_, None) => {
            let until_ms = request.number("until_ms").unwrap_or(0);
            let setting = level.map(|level| NotifySetting::until(level, until_ms));
            client.set_notifications(scope, setting).await?;
        }
    }
    Ok(Value::Null)
}

/// The Rust SDK has no parser for payloads.
async fn review(client: &Client, request: Arguments<'_>) -> Result<Value> {
    let (mut ids, mut shown) = (Vec::new(), Vec::new());
    for text in request.texts("shown") {
        let payload: Value = serde_json::from_str(text)?;
        let fields = Arguments(&payload);
        if let Some(channel) = fields.channel()? {
            let (epoch, seq) = (fields.epoch()?, fields.seq("seq"));
            shown.push(PushedMessage::new(
                fields.group()?,
                channel,
                Position { epoch, seq },
            ));
            ids.push(payload["id"].clone());
        }
    }
    let review = client.review_notifications(&shown).await?;
    let obsolete: Vec<&Value> = review.obsolete.iter().map(|index| &ids[*index]).collect();
    Ok(json!({"obsolete": obsolete, "badge": review.badge}))
}

fn quiet_hours(given: Arguments<'_>) -> Result<QuietHours> {
    let minute = |key| anyhow::Ok(u16::try_from(given.number(key).context("no time")?)?);
    let mut hours = QuietHours::daily(minute("start")?, minute("end")?, given.text("zone"));
    hours.days = bytes(given, "days")?.iter().map(|day| 1_u8 << day).sum();
    hours.level = given.text("level").parse()?;
    Ok(hours)
}

fn device(given: Arguments<'_>) -> Result<Device> {
    let mut device = Device::new(given.text("provider"), given.text("token"));
    if given.get("p256dh").is_some() {
        device.keys = Some(PushKeys::new(bytes(given, "p256dh")?, bytes(given, "auth")?));
    }
    given.text("language").clone_into(&mut device.language);
    device.hide_previews = given.flag("hide_previews");
    device.thread_badge = given.flag("thread_badge");
    Ok(device)
}

fn bytes(given: Arguments<'_>, key: &str) -> Result<Vec<u8>> {
    Ok(serde_json::from_value(given.0[key].clone())?)
}

fn settings(found: &Notifications) -> Value {
    let expiry = |until_ms: u64| (until_ms != 0).then_some(until_ms);
    let setting = |of: NotifySetting| json!({"level": of.level.name(), "until_ms": expiry(of.until_ms)});
    let hours = |of: &QuietHours| {
        let days: Vec<u8> = (0..7).filter(|day| of.days >> day & 1 == 1).collect();
        json!({"days": days, "start": of.start, "end": of.end, "zone": of.zone, "level": of.level.name()})
    };
    let all = &found.preferences;
    json!({
        "level": found.current.level.name(),
        "rule": found.current.rule.name(),
        "until_ms": expiry(found.current.until_ms),
        "channel": all.channel.map(setting),
        "group": all.group.map(setting),
        "global": all.global.map(setting),
        "channel_default": all.channel_default.map(NotifyLevel::name),
        "group_default": all.group_default.map(NotifyLevel::name),
        "app_default": all.app_default.map(NotifyLevel::name),
        "quiet_hours": all.quiet_hours.as_ref().map(hours),
    })
}

fn listed(of: &ListedDevice) -> Value {
    json!({
        "name": of.name.as_str(),
        "provider": of.provider,
        "token_hint": of.token_hint,
        "language": of.language,
        "hide_previews": of.hide_previews,
    })
}
