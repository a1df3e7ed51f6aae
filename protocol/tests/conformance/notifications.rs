//! The frames of notification settings.

use serde_json::{Value as Json, json};
use throng_protocol::ids::{ChannelId, GroupId};
use throng_protocol::message::{Message, Notifications, ReadNotifications, SetNotifications, SetQuietHours};
use throng_protocol::notify::{
    EffectiveLevel, NotifyLevel, NotifyRule, NotifySetting, Preferences, QuietHours,
};

use super::json::long;
use super::malformed::{Malformed, field};
use super::raw::{Value, text};
use super::samples::{Sample, channel, group};

const UNTIL_MS: u64 = 1_800_000_000_000;

fn hours() -> QuietHours {
    let mut hours = QuietHours::daily(22 * 60, 7 * 60, "America/Argentina/Buenos_Aires");
    (hours.days, hours.level) = (0x1f, NotifyLevel::Named);
    hours
}

pub fn samples() -> Vec<Sample> {
    let request = 51;
    let read = |group, channel| {
        ReadNotifications {
            request,
            group,
            channel,
        }
        .into()
    };
    let set = |group, channel, setting, as_default| {
        SetNotifications {
            request,
            group,
            channel,
            setting,
            as_default,
        }
        .into()
    };
    let found = |preferences, current| {
        Notifications {
            request,
            preferences,
            current,
        }
        .into()
    };
    let quiet = |hours| SetQuietHours { request, hours }.into();
    let until = |level, offset| Some(NotifySetting::until(level, UNTIL_MS + offset));
    let mut all = Preferences::default();
    all.channel = until(NotifyLevel::None, 0);
    all.group = until(NotifyLevel::All, 1);
    all.global = until(NotifyLevel::Mentions, 2);
    all.channel_default = Some(NotifyLevel::Named);
    all.group_default = Some(NotifyLevel::Mentions);
    all.app_default = Some(NotifyLevel::All);
    all.large_group = true;
    all.quiet_hours = Some(hours());
    let muted = EffectiveLevel::new(NotifyLevel::None, NotifyRule::UserChannel, UNTIL_MS);
    vec![
        ("read_global_notifications", read(None, None)),
        ("read_group_notifications", read(Some(group()), None)),
        ("read_channel_notifications", read(Some(group()), Some(channel()))),
        ("notifications", found(all, muted)),
        (
            "notifications_without_settings",
            found(Preferences::default(), EffectiveLevel::default()),
        ),
        (
            "set_global_level",
            set(None, None, Some(NotifyLevel::Named.into()), false),
        ),
        (
            "mute_channel_until",
            set(Some(group()), Some(channel()), until(NotifyLevel::None, 0), false),
        ),
        ("unset_group_level", set(Some(group()), None, None, false)),
        (
            "set_group_default",
            set(Some(group()), None, Some(NotifyLevel::All.into()), true),
        ),
        ("set_quiet_hours", quiet(Some(hours()))),
        ("remove_quiet_hours", quiet(None)),
    ]
}

pub fn fields(message: &Message) -> Option<Json> {
    let number = |level: Option<NotifyLevel>| level.map_or(0, NotifyLevel::number);
    let level = |setting: Option<NotifySetting>| number(setting.map(|setting| setting.level));
    let until = |setting: Option<NotifySetting>| long(setting.map_or(0, |setting| setting.until_ms));
    let hours = |m: &QuietHours| json!({"days": m.days, "start": m.start, "end": m.end, "zone": m.zone, "level": m.level.number()});
    Some(match message {
        Message::ReadNotifications(m) => json!({
            "request": long(m.request), "group": m.group.as_ref().map_or("", GroupId::as_str),
            "channel": m.channel.as_ref().map_or("", ChannelId::as_str),
        }),
        Message::Notifications(Notifications {
            request,
            preferences: m,
            current,
        }) => json!({
            "request": long(*request), "channel_level": level(m.channel), "channel_until_ms": until(m.channel),
            "group_level": level(m.group), "group_until_ms": until(m.group), "channel_default": number(m.channel_default),
            "group_default": number(m.group_default), "app_default": number(m.app_default), "large_group": m.large_group,
            "global_level": level(m.global), "global_until_ms": until(m.global), "quiet_hours": m.quiet_hours.as_ref().map(hours),
            "level": current.level.number(), "rule": current.rule.number(), "until_ms": long(current.until_ms),
        }),
        Message::SetNotifications(m) => json!({
            "request": long(m.request), "group": m.group.as_ref().map_or("", GroupId::as_str),
            "channel": m.channel.as_ref().map_or("", ChannelId::as_str),
            "level": level(m.setting), "until_ms": until(m.setting), "as_default": m.as_default,
        }),
        Message::SetQuietHours(m) => {
            json!({"request": long(m.request), "hours": m.hours.as_ref().map(hours)})
        }
        _ => return None,
    })
}

pub fn malformed() -> Vec<Malformed> {
    let frame =
        |name, kind, slots: &[(u16, Value)]| field(name, kind, 8, &[&[(0, Value::U64(8))], slots].concat());
    let quiet = |name, slot: u16, value| {
        let mut hours = vec![
            Value::U8(1),
            Value::U16(60),
            Value::U16(120),
            text("UTC"),
            Value::U8(1),
        ];
        hours[usize::from(slot)] = value;
        frame(name, 81, &[(1, Value::Table((0..).zip(hours).collect()))])
    };
    let (until, as_default) = ((4, Value::U64(UNTIL_MS)), (5, Value::U8(1)));
    vec![
        frame(
            "read_notifications_of_a_channel_without_group",
            78,
            &[(2, text("c"))],
        ),
        frame("notifications_with_level_5", 79, &[(1, Value::U8(5))]),
        frame(
            "notifications_with_rule_10",
            79,
            &[(12, Value::U8(1)), (13, Value::U8(10))],
        ),
        frame("set_level_5", 80, &[(3, Value::U8(5))]),
        frame("unset_level_with_expiry", 80, std::slice::from_ref(&until)),
        frame(
            "set_default_without_group",
            80,
            &[(3, Value::U8(1)), as_default.clone()],
        ),
        frame(
            "set_default_with_expiry",
            80,
            &[(1, text("g")), (3, Value::U8(1)), until, as_default],
        ),
        quiet("quiet_hours_without_days", 0, Value::U8(0)),
        quiet("quiet_hours_on_day_8", 0, Value::U8(128)),
        quiet("quiet_hours_from_1440", 1, Value::U16(1_440)),
        quiet("quiet_hours_to_1440", 2, Value::U16(1_440)),
        quiet("quiet_hours_without_zone", 3, text("")),
        quiet("quiet_hours_with_a_space_in_the_zone", 3, text("New York")),
        quiet("quiet_hours_with_zone_65", 3, text("z".repeat(65))),
        quiet("quiet_hours_with_level_5", 4, Value::U8(5)),
    ]
}
