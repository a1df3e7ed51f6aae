//! Notification levels and quiet hours. Levels and rules are passed by their names in the Server API.

use std::time::Duration;

use throng_client::{Client, NotifyLevel, NotifyScope};

use crate::command::Reply;
use crate::execute::{Outcome, to_outcome};
use crate::failure::Failure;
use crate::types::parse_name;

// A command for the notification settings of a scope. The reply is `Done` unless another is named.
#[derive(Debug, Clone, uniffi::Enum)]
#[non_exhaustive]
pub enum NotifyCommand {
    // Reads the settings. Reply: `FoundNotifications`.
    Read,
    // Sets the user's level, optionally until a time by the cluster's clock; without a level, removes it.
    SetLevel {
        level: Option<String>,
        until_ms: Option<u64>,
    },
    // Sets the user's level for a time.
    SetLevelFor {
        level: String,
        duration_ms: u64,
    },
    // Sets the default of a group or channel; without a level, removes it.
    SetDefault {
        level: Option<String>,
    },
}

// The notification settings that apply in a scope.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct NotificationSettings {
    // The level at the time of the response, with quiet hours applied.
    pub current: EffectiveLevel,
    // The user's setting for the channel.
    pub channel_setting: Option<NotifySetting>,
    // The user's setting for the group.
    pub group_setting: Option<NotifySetting>,
    // The user's global level.
    pub global_setting: Option<NotifySetting>,
    // The channel's default.
    pub channel_default: Option<String>,
    // The group's default.
    pub group_default: Option<String>,
    // The app's default.
    pub app_default: Option<String>,
    // The user's quiet hours.
    pub quiet_hours: Option<QuietHours>,
}

// A level that the user has chosen.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct NotifySetting {
    // The level.
    pub level: String,
    // Its expiry, in Unix milliseconds.
    pub until_ms: Option<u64>,
}

// A level and its origin.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct EffectiveLevel {
    // The level.
    pub level: String,
    // The deciding rule.
    pub rule: String,
    // The expiry of the deciding setting, in Unix milliseconds.
    pub until_ms: Option<u64>,
}

// A period of the day in which the user's level is lowered.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct QuietHours {
    // The days on which a period starts: bit 0 is Monday, and bit 6 Sunday.
    pub days: u8,
    // The first minute of a period, since midnight.
    pub start: u16,
    // The first minute after it.
    pub end: u16,
    // The IANA name of the time zone.
    pub zone: String,
    // The highest level during a period.
    pub level: String,
}

impl From<throng_client::EffectiveLevel> for EffectiveLevel {
    fn from(effective: throng_client::EffectiveLevel) -> Self {
        Self {
            level: name(effective.level),
            rule: effective.rule.name().to_owned(),
            until_ms: expiry(effective.until_ms),
        }
    }
}

impl From<throng_client::Notifications> for NotificationSettings {
    fn from(notifications: throng_client::Notifications) -> Self {
        let setting = |setting: throng_client::NotifySetting| NotifySetting {
            level: name(setting.level),
            until_ms: expiry(setting.until_ms),
        };
        let all = notifications.preferences;
        Self {
            current: notifications.current.into(),
            channel_setting: all.channel.map(setting),
            group_setting: all.group.map(setting),
            global_setting: all.global.map(setting),
            channel_default: all.channel_default.map(name),
            group_default: all.group_default.map(name),
            app_default: all.app_default.map(name),
            quiet_hours: all.quiet_hours.map(|hours| QuietHours {
                days: hours.days,
                start: hours.start,
                end: hours.end,
                zone: hours.zone,
                level: name(hours.level),
            }),
        }
    }
}

pub(crate) async fn execute(
    client: &Client,
    group: Option<String>,
    channel: Option<String>,
    command: NotifyCommand,
) -> Outcome {
    let group = group.map(|name| parse_name("group", &name)).transpose()?;
    let channel = channel.map(|name| parse_name("channel", &name)).transpose()?;
    let no_group = || Failure::invalid("group: is required for a default or a channel");
    let scope = match (&group, &channel) {
        (None, None) => NotifyScope::Global,
        (Some(group), None) => NotifyScope::Group(group),
        (Some(group), Some(channel)) => NotifyScope::Channel(group, channel),
        (None, Some(_)) => return Err(no_group()),
    };
    match command {
        NotifyCommand::Read => Ok(Reply::FoundNotifications {
            settings: client.notifications(scope).await?.into(),
        }),
        NotifyCommand::SetLevel {
            level: None,
            until_ms: Some(_),
        } => Err(Failure::invalid("until: requires a level")),
        NotifyCommand::SetLevel { level, until_ms } => {
            // 0 means "never" on the wire, but here it is a time in the past.
            let until_ms = until_ms.map_or(0, |until_ms| until_ms.max(1));
            let level = level.as_deref().map(parse).transpose()?;
            let setting = level.map(|level| throng_client::NotifySetting::until(level, until_ms));
            to_outcome(client.set_notifications(scope, setting).await)
        }
        NotifyCommand::SetLevelFor { level, duration_ms } => {
            let span = Duration::from_millis(duration_ms);
            to_outcome(client.set_notifications_for(scope, parse(&level)?, span).await)
        }
        NotifyCommand::SetDefault { level } => {
            let group = group.as_ref().ok_or_else(no_group)?;
            let level = level.as_deref().map(parse).transpose()?;
            to_outcome(
                client
                    .set_default_notifications(group, channel.as_ref(), level)
                    .await,
            )
        }
    }
}

impl QuietHours {
    pub(crate) fn parse(self) -> Result<throng_client::QuietHours, Failure> {
        let mut hours = throng_client::QuietHours::daily(self.start, self.end, self.zone);
        (hours.days, hours.level) = (self.days, parse(&self.level)?);
        Ok(hours)
    }
}

fn parse(level: &str) -> Result<NotifyLevel, Failure> {
    let unknown = |_| Failure::invalid("level: must be all, mentions, named or none");
    level.parse().map_err(unknown)
}

fn name(level: NotifyLevel) -> String {
    level.name().to_owned()
}

fn expiry(until_ms: u64) -> Option<u64> {
    (until_ms != 0).then_some(until_ms)
}
