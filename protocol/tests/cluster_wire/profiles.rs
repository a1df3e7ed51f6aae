//! A sample of every request and reply about profiles.

use throng_protocol::cluster::*;
use throng_protocol::notify::NotifyLevel;

use super::sample::Samples;
use super::values::*;

const SETTINGS: AppSettingsUpdate = AppSettingsUpdate {
    clients_set_profiles: Some(true),
    clients_set_titles: Some(false),
    notification_level: Some(Some(NotifyLevel::Named)),
    direct_chats: Some(true),
    events: Some(true),
    read_receipts: Some(false),
    search: Some(false),
    report_evidence_s: None,
    private_groups: None,
};
const WITH_EVIDENCE: AppSettingsUpdate = AppSettingsUpdate {
    report_evidence_s: Some(Some(300)),
    ..SETTINGS
};
const WITH_PRIVATE_GROUPS: AppSettingsUpdate = AppSettingsUpdate {
    private_groups: Some(true),
    ..WITH_EVIDENCE
};

pub fn add(samples: &mut Samples) {
    samples.requests(requests(), Request::Profile);
    samples.answers(replies(), |reply| Ok(Reply::Profile(reply)));
}

pub fn profile() -> UserProfileUpdate {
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

fn requests() -> Vec<ProfileRequest> {
    vec![
        ProfileRequest::Users {
            shard: SHARD,
            app: app(),
            users: vec![user()],
        },
        ProfileRequest::SetUser {
            app: app(),
            user: user(),
            by: Some(NUMBER),
            update: profile(),
        },
        ProfileRequest::Group {
            app: app(),
            group: group(),
            by: Some(NUMBER),
            channels: vec![channel()],
        },
        ProfileRequest::SetHeading {
            app: app(),
            group: group(),
            channel: Some(channel()),
            by: Some(NUMBER),
            update: heading(),
        },
        ProfileRequest::Changes {
            shard: SHARD,
            after: 300,
        },
        ProfileRequest::Settings { app: app() },
        ProfileRequest::SetSettings {
            app: app(),
            update: SETTINGS,
        },
        ProfileRequest::SetSettings {
            app: app(),
            update: AppSettingsUpdate {
                read_receipts: Some(true),
                ..SETTINGS
            },
        },
        ProfileRequest::SetSettings {
            app: app(),
            update: AppSettingsUpdate {
                search: Some(true),
                ..SETTINGS
            },
        },
        ProfileRequest::SetSettings {
            app: app(),
            update: WITH_EVIDENCE,
        },
        ProfileRequest::SetSettings {
            app: app(),
            update: WITH_PRIVATE_GROUPS,
        },
    ]
}

fn replies() -> Vec<ProfileReply> {
    let profile = profile().applied_to(&UserProfile::default());
    let heading = heading().applied_to(&DisplayInfo::default());
    vec![
        ProfileReply::Users {
            position: 300,
            profiles: vec![(user(), profile.clone())],
        },
        ProfileReply::User(profile),
        ProfileReply::Group {
            position: 300,
            heading: heading.clone(),
            channels: vec![(channel(), heading.clone())],
        },
        ProfileReply::Heading(heading),
        ProfileReply::Changes(ChangedProfiles {
            through: 300,
            marks: vec![7, u64::MAX],
        }),
        ProfileReply::Settings(WITH_PRIVATE_GROUPS.applied_to(AppSettings::default())),
    ]
}
