//! Profiles, titles and app settings: updates, rights, the change log, erasure and deletion.

use throng_protocol::cluster::{
    AppChange, AppSettings, AppSettingsUpdate, DisplayInfo, ProfileReply, UserProfile, UserProfileUpdate,
    group_hash, user_hash,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{GroupRef, UserNumber};
use throng_protocol::model::Permissions;
use throng_protocol::placement::Plane;
use throng_state::command::{ManagementCommand, MetaCommand, SetProfile};
use throng_state::erasure::Task;
use throng_state::limits::PROFILE_CHANGES_MAX;
use throng_state::testing::MapView;
use throng_state::{Command, Reply, query};

use crate::support::*;

/// Users 1 to 4, and a group `g` of its creator 1 and the members 2 and 3, with the channels `hall` and the private `vault`.
fn town() -> MapView {
    let mut shard = shard_at(Plane::Management, 3);
    shard.reply(&add_range(1, 100));
    for number in 1..=4 {
        assert_eq!(shard.reply(&register(number)), Reply::User(UserNumber(number)));
    }
    shard.reply(&create_group("g", 1));
    shard.reply(&join_all("g", &[2, 3]));
    shard.reply(&create_private("g", "hall", false));
    shard.reply(&create_private("g", "vault", true));
    shard
}

pub fn set_profile(number: u64, display_name: Option<&str>, data: Option<&str>) -> Command {
    Command::Management(ManagementCommand::SetProfile(SetProfile {
        app: app(),
        user: user(number),
        number: UserNumber(number),
        update: UserProfileUpdate {
            display_name: display_name.map(str::to_owned),
            avatar_url: None,
            data: data.map(str::to_owned),
        },
        terms: display_name.map(|name| vec![name.to_lowercase()]),
    }))
}

fn set_title(name: Option<&str>, by: Option<u64>, title: &str) -> Command {
    set_heading(name, by, Some(title), None)
}

fn profile(shard: &MapView, number: u64) -> Option<UserProfile> {
    match query::profiles(shard, &app(), &[user(number)]).expect("readable") {
        ProfileReply::Users { mut profiles, .. } => profiles.pop().map(|(_, profile)| profile),
        other => panic!("{other:?}"),
    }
}

/// The titles of the group, and of those of `hall`, `vault` and `attic` that the reader gets.
fn titles(shard: &MapView, by: Option<u64>) -> Result<Vec<String>, Code> {
    let (app, group) = (&app(), &group("g"));
    let wanted = ["hall", "vault", "attic"].map(channel);
    match query::group_profile(shard, GroupRef { app, group }, by.map(UserNumber), &wanted).expect("readable")
    {
        Ok(ProfileReply::Group {
            heading, channels, ..
        }) => {
            let channels = channels.into_iter().map(|(_, heading)| heading.title);
            Ok([heading.title].into_iter().chain(channels).collect())
        }
        Err(Reply::Refused { code, .. }) => Err(code),
        other => panic!("{other:?}"),
    }
}

fn marks(shard: &MapView, after: u64) -> Vec<u64> {
    query::profile_changes(shard, after).expect("readable").marks
}

#[test]
fn an_update_changes_only_its_fields_and_only_a_change_is_logged() {
    let mut shard = town();
    let records = shard.records.len();
    assert_eq!(profile(&shard, 2), Some(UserProfile::default()));
    assert_eq!(profile(&shard, 9), None);
    shard.reply(&set_profile(2, Some("Bob"), Some("{}")));
    let reply = shard.reply(&set_profile(2, Some("Robert"), None));
    let robert = profile(&shard, 2).expect("a user");
    assert_eq!((&*robert.display_name, &*robert.data), ("Robert", "{}"));
    assert_eq!(reply, Reply::Profile(ProfileReply::User(robert)));
    unchanged(&mut shard, &set_profile(2, Some("Robert"), None), &reply);
    refused(
        &mut shard,
        &set_profile(2, Some("a\nb"), None),
        Code::InvalidField,
    );
    refused(
        &mut shard,
        &set_profile(2, None, Some(&"x".repeat(1_025))),
        Code::InvalidField,
    );
    shard.reply(&set_profile(2, Some(""), Some("")));
    assert_eq!(marks(&shard, 0), [user_hash(&app(), &user(2)); 3]);
    assert_eq!(shard.records.len(), records + 3, "an empty profile has no record");
}

#[test]
fn the_change_log_keeps_only_its_newest_entries() {
    let mut shard = town();
    let records = shard.records.len();
    let last = PROFILE_CHANGES_MAX as u64 + 2;
    for change in 1..last {
        shard.reply(&set_profile(1, Some(&change.to_string()), None));
    }
    shard.reply(&set_title(None, None, "Town"));
    assert_eq!(shard.records.len(), records + 2 + PROFILE_CHANGES_MAX);
    let changes = query::profile_changes(&shard, 0).expect("readable");
    assert_eq!(
        (changes.through, changes.marks.len()),
        (last, PROFILE_CHANGES_MAX)
    );
    assert_eq!(marks(&shard, last - 1), [group_hash(&app(), &group("g"))]);
    assert!(marks(&shard, last).is_empty() && marks(&shard, u64::MAX).is_empty());
}

#[test]
fn titles_need_manage_and_a_private_channel_looks_nonexistent() {
    let mut shard = town();
    shard.reply(&put_role("mod", Permissions::MANAGE));
    shard.reply(&assign(2, &["mod"]));
    for name in [None, Some("hall")] {
        refused(&mut shard, &set_title(name, Some(3), "x"), Code::Forbidden);
        refused(&mut shard, &set_title(name, Some(4), "x"), Code::NotMember);
        refused(
            &mut shard,
            &set_title(name, Some(2), "\u{202e}"),
            Code::InvalidField,
        );
        shard.reply(&set_title(name, Some(2), name.unwrap_or("Town")));
    }
    refused(
        &mut shard,
        &set_title(Some("vault"), Some(2), "x"),
        Code::ChannelUnknown,
    );
    refused(
        &mut shard,
        &set_title(Some("attic"), Some(2), "x"),
        Code::ChannelUnknown,
    );
    refused(
        &mut shard,
        &set_title(Some("attic"), None, "x"),
        Code::ChannelUnknown,
    );
    shard.reply(&set_title(Some("vault"), None, "Secret"));
    shard.reply(&let_in("vault", &[3]));
    assert_eq!(titles(&shard, Some(2)).expect("a member"), ["Town", "hall"]);
    for reader in [Some(3), None] {
        assert_eq!(
            titles(&shard, reader).expect("allowed"),
            ["Town", "hall", "Secret"]
        );
    }
    assert_eq!(titles(&shard, Some(4)), Err(Code::NotMember));
}

#[test]
fn titles_are_deleted_with_their_channel_and_their_group() {
    let mut shard = town();
    for (name, title) in [
        (None, "Old town"),
        (Some("hall"), "Old hall"),
        (Some("vault"), "Old vault"),
    ] {
        shard.reply(&set_title(name, None, title));
    }
    let hall = channel_number(&shard, "hall").expect("a channel");
    shard.reply(&delete_channel("hall", hall));
    shard.reply(&create_private("g", "hall", false));
    assert_eq!(
        titles(&shard, None).expect("a group"),
        ["Old town", "", "Old vault"]
    );

    shard.reply(&delete_group(1));
    assert_eq!(titles(&shard, None), Err(Code::GroupUnknown));
    refused(&mut shard, &set_title(None, None, "x"), Code::GroupUnknown);
    assert!(!has_text(&shard, "Old"));
    assert_eq!(marks(&shard, 3), [group_hash(&app(), &group("g")); 2]);
    shard.reply(&create_group("g", 2));
    let (app, group) = (&app(), &group("g"));
    let heading = query::display_info(&shard, GroupRef { app, group }, None);
    assert_eq!(heading.expect("readable"), DisplayInfo::default());
}

#[test]
fn an_erasure_removes_the_profile_at_its_first_step_and_for_good() {
    let mut shard = town();
    let step = |task| Command::Erase(erasure(task, &[3, 4], false));
    shard.reply(&set_profile(3, Some("Zebedee"), None));
    shard.reply(&set_profile(4, Some("Zebedee"), None));
    shard.reply(&step(Task::Mark));
    assert!(!has_text(&shard, "Zebedee") && profile(&shard, 4).is_none());
    assert_eq!(
        marks(&shard, 2),
        [3, 4].map(|number| user_hash(&app(), &user(number)))
    );
    refused(
        &mut shard,
        &set_profile(4, Some("Zebedee"), None),
        Code::Forbidden,
    );

    shard.reply(&step(Task::Release));
    assert_eq!(shard.reply(&register(4)), Reply::User(UserNumber(5)));
    assert_eq!(profile(&shard, 4), Some(UserProfile::default()));
    refused(
        &mut shard,
        &set_profile(4, Some("Zebedee"), None),
        Code::Forbidden,
    );
}

#[test]
fn settings_change_one_by_one_and_not_while_the_app_is_deleted() {
    let mut meta = shard_at(Plane::Meta, 3);
    let set = |clients_set_profiles, clients_set_titles| {
        let update = AppSettingsUpdate {
            clients_set_profiles,
            clients_set_titles,
            ..AppSettingsUpdate::default()
        };
        Command::Meta(MetaCommand::SetAppSettings { app: app(), update })
    };
    let settings = |meta: &MapView| {
        let AppSettings {
            clients_set_profiles,
            clients_set_titles,
            ..
        } = query::app_settings(meta, &app()).expect("readable");
        (clients_set_profiles, clients_set_titles)
    };
    refused(&mut meta, &set(Some(true), None), Code::AppUnknown);
    meta.reply(&put_app(vec![app_key("1", 32)]));
    assert_eq!(settings(&meta), (false, false));
    meta.reply(&set(Some(true), None));
    meta.reply(&set(None, Some(true)));
    assert_eq!(settings(&meta), (true, true));
    let change = AppChange::Delete;
    meta.reply(&Command::Meta(MetaCommand::ChangeApp { app: app(), change }));
    refused(&mut meta, &set(Some(false), None), Code::AppUnknown);
}

#[test]
fn a_deleted_app_is_not_searched() {
    let mut meta = shard_at(Plane::Meta, 4);
    meta.reply(&put_app(vec![app_key("1", 32)]));
    let update = AppSettingsUpdate {
        search: Some(true),
        ..AppSettingsUpdate::default()
    };
    meta.reply(&Command::Meta(MetaCommand::SetAppSettings { app: app(), update }));
    assert!(query::searched_apps(&meta).expect("readable").contains(&app()));
    let change = AppChange::Delete;
    meta.reply(&Command::Meta(MetaCommand::ChangeApp { app: app(), change }));
    assert!(query::searched_apps(&meta).expect("readable").is_empty());
}
