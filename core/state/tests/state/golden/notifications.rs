//! The commands and records of notification settings.

use throng_protocol::cluster::NotifyChange;
use throng_protocol::ids::{ChannelNumber, UserNumber};
use throng_protocol::notify::{GroupSettings, NotifyLevel, NotifySetting, QuietHours};
use throng_state::Command;
use throng_state::command::{ChangeNotifySettings, ManagementCommand, SessionCommand, SetNotifyDefault};
use throng_state::record::{FollowerRecord, GroupDefaultsRecord, GroupSettingsRecord, UserSettingsRecord};

use super::records::{Sample, of};
use crate::support::{NOW, app, channel, group};

fn setting() -> NotifySetting {
    NotifySetting::until(NotifyLevel::Mentions, NOW + 1)
}

fn quiet_hours() -> QuietHours {
    QuietHours::daily(1_320, 420, "Europe/Berlin")
}

pub fn name(change: &NotifyChange) -> &'static str {
    match change {
        NotifyChange::Global(_) => "global",
        NotifyChange::QuietHours(_) => "quiet hours",
        NotifyChange::Level { .. } => "level",
    }
}

pub fn commands() -> Vec<Command> {
    let changes = [
        NotifyChange::Global(Some(setting())),
        NotifyChange::QuietHours(Some(quiet_hours())),
        NotifyChange::Level {
            group: group("g"),
            since: 7,
            channel: Some(ChannelNumber(70_000)),
            setting: Some(setting()),
        },
    ];
    let changes = changes.map(|change| {
        Command::Session(SessionCommand::ChangeNotifySettings(ChangeNotifySettings {
            app: app(),
            number: UserNumber(300),
            change,
            proposed_ms: NOW,
        }))
    });
    let default = Command::Management(ManagementCommand::SetNotifyDefault(SetNotifyDefault {
        app: app(),
        group: group("g"),
        channel: Some(channel("c")),
        by: Some(UserNumber(300)),
        level: Some(NotifyLevel::All),
    }));
    changes.into_iter().chain([default]).collect()
}

pub fn records() -> Vec<Sample> {
    vec![
        of(GroupDefaultsRecord {
            was_large: true,
            level: Some(NotifyLevel::Named),
            channels: [(ChannelNumber(70_000), NotifyLevel::All)].into(),
        }),
        of(UserSettingsRecord {
            global: Some(setting()),
            quiet_hours: Some(quiet_hours()),
            hides_receipts: true,
        }),
        of(GroupSettingsRecord {
            settings: GroupSettings {
                since: 7,
                group: Some(NotifyLevel::None.into()),
                channels: [(ChannelNumber(70_000), setting())].into(),
            },
        }),
        of(FollowerRecord { since: 7 }),
    ]
}
