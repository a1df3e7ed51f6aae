//! A sample of every request and reply about notification settings and devices.

use throng_protocol::cluster::*;
use throng_protocol::device::{Device, PushKeys, TokenDigest};
use throng_protocol::ids::DeviceId;
use throng_protocol::notify::{
    GroupDefaults, GroupSettings, LocalTime, NotifyLevel, NotifySetting, QuietHours, UserSettings,
};

use super::sample::Samples;
use super::values::*;

pub fn add(samples: &mut Samples) {
    samples.requests(requests(), Request::Notify);
    samples.answers(replies(), |reply| Ok(Reply::Notify(Box::new(reply))));
    let name = DeviceId::new("phone").expect("valid");
    let mut device = Device::new("fcm", "0123456789abcdef");
    device.keys = Some(PushKeys::new(vec![4, 1], vec![2]));
    (device.language, device.hide_previews) = ("en".to_owned(), true);
    device.thread_badge = true;
    let devices = vec![device.to_listed(name.clone(), 7)];
    let operations = vec![
        DeviceOperation::Register {
            name: name.clone(),
            device,
            issued_ms: Some(5),
        },
        DeviceOperation::List,
        DeviceOperation::Remove { name: name.clone() },
        DeviceOperation::SignOut,
        DeviceOperation::Unregister {
            name,
            token: TokenDigest([7; 32]),
            seen_ms: 6,
        },
    ];
    samples.requests(operations, |operation| {
        Request::Devices(Box::new(DeviceRequest {
            app: app(),
            user: user(),
            number: NUMBER,
            operation,
        }))
    });
    let replies = vec![
        DeviceReply::Devices {
            devices,
            active: true,
        },
        DeviceReply::SignedOut { at_ms: 9 },
    ];
    samples.answers(replies, |reply| Ok(Reply::Devices(reply)));
}

fn setting() -> NotifySetting {
    NotifySetting::until(NotifyLevel::Named, 11)
}

fn hours() -> QuietHours {
    QuietHours::daily(1_320, 420, "UTC")
}

pub fn defaults() -> GroupDefaults {
    GroupDefaults {
        since: 3,
        large: true,
        level: Some(NotifyLevel::Mentions),
        channels: [(CHANNEL, NotifyLevel::All)].into(),
        direct: true,
    }
}

pub fn settings() -> UserSettings {
    let own = GroupSettings {
        since: 3,
        group: Some(setting()),
        channels: [(CHANNEL, setting())].into(),
    };
    UserSettings {
        global: Some(setting()),
        quiet_hours: Some(hours()),
        groups: [(group(), own)].into(),
    }
}

fn requests() -> Vec<NotifyRequest> {
    let change = |change| NotifyRequest::Change {
        app: app(),
        user: user(),
        number: NUMBER,
        change,
    };
    vec![
        NotifyRequest::Defaults {
            app: app(),
            group: group(),
            channel: Some(channel()),
            by: Some(NUMBER),
        },
        NotifyRequest::SetDefault {
            app: app(),
            group: group(),
            channel: Some(channel()),
            by: Some(NUMBER),
            level: Some(NotifyLevel::None),
        },
        NotifyRequest::AppDefaults { apps: vec![app()] },
        NotifyRequest::Settings {
            app: app(),
            user: user(),
            number: NUMBER,
            group: Some(group()),
            at_ms: 8,
        },
        change(NotifyChange::Global(Some(setting()))),
        change(NotifyChange::QuietHours(Some(hours()))),
        change(NotifyChange::Level {
            group: group(),
            since: 3,
            channel: Some(CHANNEL),
            setting: Some(setting()),
        }),
    ]
}

fn replies() -> Vec<NotifyReply> {
    vec![
        NotifyReply::Defaults {
            defaults: defaults(),
            channel: Some(CHANNEL),
        },
        NotifyReply::AppDefaults {
            index: 6,
            levels: vec![None, Some(NotifyLevel::All)],
        },
        NotifyReply::Settings {
            settings: settings(),
            local: Some(LocalTime::new(6, 1_439)),
        },
    ]
}
