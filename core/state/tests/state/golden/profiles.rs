//! The commands and records of profiles and app settings.

use throng_protocol::cluster::{
    AppSettings, AppSettingsUpdate, DisplayInfo, DisplayInfoUpdate, UserProfile, UserProfileUpdate,
};
use throng_protocol::ids::UserNumber;
use throng_state::Command;
use throng_state::command::{ManagementCommand, MetaCommand, SessionCommand, SetDisplayInfo, SetProfile};
use throng_state::record::{AppSettingsRecord, DisplayInfoRecord, ProfileChangeRecord, ProfileRecord};

use super::records::{Sample, of};
use crate::support::{app, channel, group, user};

const SETTINGS: AppSettingsUpdate = AppSettingsUpdate {
    clients_set_profiles: Some(true),
    clients_set_titles: Some(false),
    notification_level: Some(Some(throng_protocol::notify::NotifyLevel::Named)),
    direct_chats: Some(true),
    events: Some(true),
    read_receipts: Some(true),
    search: Some(true),
    report_evidence_s: Some(Some(300)),
    private_groups: Some(true),
};

fn profile() -> UserProfileUpdate {
    UserProfileUpdate {
        display_name: Some("Ann".to_owned()),
        avatar_url: Some("https://a.example/".to_owned()),
        data: Some("{}".to_owned()),
    }
}

fn heading() -> DisplayInfoUpdate {
    DisplayInfoUpdate {
        title: Some("Hall".to_owned()),
        topic: Some("News".to_owned()),
    }
}

pub fn commands() -> Vec<Command> {
    vec![
        Command::Meta(MetaCommand::SetAppSettings {
            app: app(),
            update: SETTINGS,
        }),
        Command::Management(ManagementCommand::SetProfile(SetProfile {
            app: app(),
            user: user(5),
            number: UserNumber(300),
            update: profile(),
            terms: Some(vec!["ann".to_owned()]),
        })),
        Command::Management(ManagementCommand::SetHeading(SetDisplayInfo {
            app: app(),
            group: group("g"),
            channel: Some(channel("c")),
            by: Some(UserNumber(300)),
            update: heading(),
        })),
        Command::Session(SessionCommand::ShareReceipts {
            app: app(),
            number: UserNumber(300),
            sharing: false,
        }),
    ]
}

pub fn records() -> Vec<Sample> {
    vec![
        of(AppSettingsRecord {
            settings: SETTINGS.applied_to(AppSettings::default()),
        }),
        of(ProfileRecord {
            profile: profile().applied_to(&UserProfile::default()),
        }),
        of(DisplayInfoRecord {
            heading: heading().applied_to(&DisplayInfo::default()),
        }),
        of(ProfileChangeRecord { mark: 300 }),
    ]
}
