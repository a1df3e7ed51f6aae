//! The JSON forms of notification levels and quiet hours.

use serde::{Deserialize, Serialize};
use throng_protocol::notify::{self, NotifyLevel, NotifySetting, UnknownLevel};
#[cfg(test)]
use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};

use crate::error::ApiError;
use crate::limits::MUTE_SECONDS_MAX;
use crate::now_ms;

/// A level, by its name.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(try_from = "String", into = "&'static str")]
pub struct NotificationLevel(pub NotifyLevel);

impl NotificationLevel {
    /// A user's setting of this level, which must expire within ten years or never.
    pub(super) fn until(self, until_ms: Option<u64>) -> Result<NotifySetting, ApiError> {
        let now_ms = now_ms();
        match until_ms {
            Some(until_ms) if until_ms <= now_ms => Err(ApiError::invalid(format!(
                "`until_ms`: {until_ms} is in the past; give a time in Unix milliseconds after {now_ms}, or omit it"
            ))),
            Some(until_ms) if until_ms - now_ms > MUTE_SECONDS_MAX * 1_000 => {
                Err(ApiError::invalid(format!(
                    "`until_ms`: {until_ms} is more than ten years ahead; give a time in Unix milliseconds, or omit it"
                )))
            }
            _ => Ok(NotifySetting::until(self.0, until_ms.unwrap_or(0))),
        }
    }
}

impl TryFrom<String> for NotificationLevel {
    type Error = UnknownLevel;

    fn try_from(name: String) -> Result<Self, UnknownLevel> {
        name.parse().map(Self)
    }
}

impl From<NotificationLevel> for &'static str {
    fn from(level: NotificationLevel) -> Self {
        level.0.name()
    }
}

#[cfg(test)]
impl utoipa::PartialSchema for NotificationLevel {
    fn schema() -> RefOr<Schema> {
        let description = "The messages that notify: `none`, `named` (mentions by name), `mentions` (any mention) or `all`.";
        ObjectBuilder::new()
            .schema_type(Type::String)
            .enum_values(Some(NotifyLevel::LEVELS.map(NotifyLevel::name)))
            .description(Some(description))
            .into()
    }
}

#[cfg(test)]
impl utoipa::ToSchema for NotificationLevel {}

/// A user's setting as the fields `level` and `until_ms`. One that has expired at `at_ms` is unset.
pub fn setting_fields(
    setting: Option<NotifySetting>,
    at_ms: u64,
) -> (Option<NotificationLevel>, Option<u64>) {
    match setting.filter(|setting| setting.applies_at(at_ms)) {
        Some(setting) => (Some(NotificationLevel(setting.level)), expiry(setting.until_ms)),
        None => (None, None),
    }
}

fn expiry(until_ms: u64) -> Option<u64> {
    (until_ms > 0).then_some(until_ms)
}

/// An effective level and the rule that determined it.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct EffectiveLevel {
    /// The level.
    level: NotificationLevel,
    /// `channel_setting`, `group_setting`, `channel_default`, `group_default`, `app_default`, `large_group` or `small_group`; or
    /// `global_level` or `quiet_hours`, if that has lowered the level.
    #[cfg_attr(test, schema(value_type = String, example = "group_setting"))]
    rule: &'static str,
    /// When the deciding setting expires, in Unix milliseconds; `null` if it does not.
    until_ms: Option<u64>,
}

impl From<notify::EffectiveLevel> for EffectiveLevel {
    fn from(effective: notify::EffectiveLevel) -> Self {
        Self {
            level: NotificationLevel(effective.level),
            rule: effective.rule.name(),
            until_ms: expiry(effective.until_ms),
        }
    }
}

/// A period of the day in which a user's level is lowered. It follows the wall clock, also across daylight-saving changes.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct QuietHours {
    /// The days on which a period starts; default all.
    #[serde(default = "Weekday::all")]
    days: Vec<Weekday>,
    /// The first minute of a period.
    #[cfg_attr(test, schema(value_type = String, example = "22:00"))]
    start: TimeOfDay,
    /// The first minute after it; on the next day unless it is later than `start`.
    #[cfg_attr(test, schema(value_type = String, example = "07:00"))]
    end: TimeOfDay,
    /// An IANA time zone.
    #[cfg_attr(test, schema(example = "Europe/Berlin"))]
    zone: String,
    /// The highest level during a period; default `none`.
    #[serde(default)]
    level: NotificationLevel,
}

impl QuietHours {
    /// Validates everything but the existence of the zone, which the user's shard checks.
    pub fn check(self) -> Result<notify::QuietHours, ApiError> {
        let mut hours = notify::QuietHours::daily(self.start.0, self.end.0, self.zone);
        hours.days = self.days.iter().fold(0, |days, day| days | day.bit());
        hours.level = self.level.0;
        hours.check().map_err(|error| {
            ApiError::invalid(format!("`quiet_hours.{}`: {}", error.field, error.problem))
        })?;
        Ok(hours)
    }
}

impl From<notify::QuietHours> for QuietHours {
    fn from(hours: notify::QuietHours) -> Self {
        let mut days = Weekday::all();
        days.retain(|day| hours.days & day.bit() != 0);
        Self {
            days,
            start: TimeOfDay(hours.start),
            end: TimeOfDay(hours.end),
            zone: hours.zone,
            level: NotificationLevel(hours.level),
        }
    }
}

/// A day of the week.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
enum Weekday {
    Mon,
    Tue,
    Wed,
    Thu,
    Fri,
    Sat,
    Sun,
}

impl Weekday {
    fn all() -> Vec<Self> {
        use Weekday::{Fri, Mon, Sat, Sun, Thu, Tue, Wed};
        vec![Mon, Tue, Wed, Thu, Fri, Sat, Sun]
    }

    fn bit(self) -> u8 {
        1 << self as u8
    }
}

/// Minutes since midnight, written `HH:MM`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
struct TimeOfDay(u16);

impl TryFrom<String> for TimeOfDay {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, &'static str> {
        let number = |digits: &str, end: u16| {
            let is_plain = digits.len() <= 2 && digits.bytes().all(|byte| byte.is_ascii_digit());
            digits
                .parse::<u16>()
                .ok()
                .filter(|number| is_plain && *number < end)
        };
        let parts = text.split_once(':').filter(|(_, minute)| minute.len() == 2);
        let minutes = parts.and_then(|(hour, minute)| Some(number(hour, 24)? * 60 + number(minute, 60)?));
        minutes
            .map(Self)
            .ok_or("expected a time from 00:00 (midnight) to 23:59")
    }
}

impl From<TimeOfDay> for String {
    fn from(TimeOfDay(minutes): TimeOfDay) -> Self {
        format!("{:02}:{:02}", minutes / 60, minutes % 60)
    }
}
