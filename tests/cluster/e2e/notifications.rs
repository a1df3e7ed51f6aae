//! Notification settings, badge counts and devices across two edges, through the SDK, the Server API and `ctl user`.
//!
//! The scenarios have users and groups of their own, and run concurrently in one cluster.

use std::time::Duration;

use serde_json::{Value, json};
use throng_client::{
    ChannelId, ChannelList, Client, CloseReason, Code, ConnectError, Device, GroupId, NotifyLevel,
    NotifyRule, NotifyScope, NotifySetting, Position, PushKeys, QuietHours,
};
use throng_cluster::nodes::Nodes;
use throng_cluster::sdk::connect_with;
use throng_cluster::system::blocking;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::support::{
    Cluster, LiveList, PATIENCE, Room, assert_refused, channel, close_reason, group, until,
};
use crate::{steady, throng};

/// Creates a group with the channel `hall`.
fn create(cluster: &Cluster, name: &str, creator: &str) -> (GroupId, ChannelId) {
    cluster.create_hall(name, creator);
    (group(name), channel("hall"))
}

fn watch(client: &Client) -> LiveList {
    LiveList {
        patience: PATIENCE,
        ..LiveList::new(client)
    }
}

/// Waits for the level of a group's channel `hall`.
async fn until_level(live: &mut LiveList, group: &GroupId, level: NotifyLevel, rule: NotifyRule) {
    let hall = channel("hall");
    let has_level = |list: &ChannelList| {
        let shown = list.level(group, &hall);
        list.get(group, &hall).is_some() && (shown.level, shown.rule) == (level, rule)
    };
    live.until(has_level).await;
}

async fn set(client: &Client, scope: NotifyScope<'_>, level: NotifyLevel) {
    client
        .set_notifications(scope, Some(level.into()))
        .await
        .expect("stored");
}

async fn device_names(client: &Client) -> Vec<String> {
    let devices = client.devices().await.expect("answered");
    devices.iter().map(|device| device.name.to_string()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_reach_live_lists_and_devices_follow_their_owners() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes =
        blocking(|| Nodes::configured(&throng(), dir.path(), 2, &[], steady)).expect("the nodes serve");
    let cluster = Cluster::at(nodes.cluster());
    cluster.ctl("api-key add test --save").ok();
    let mut scenarios = JoinSet::new();
    scenarios.spawn(each_rule_reaches_the_list(cluster.clone()));
    scenarios.spawn(a_setting_expires_and_ends_with_its_group(cluster.clone()));
    scenarios.spawn(a_group_becomes_large(cluster.clone()));
    scenarios.spawn(sdk_and_api_agree_on_the_badge(cluster.clone()));
    scenarios.spawn(bad_input_is_refused(cluster.clone()));
    scenarios.spawn(activity_and_sign_out(cluster.clone()));
    scenarios.spawn(ctl_user(cluster.clone()));
    scenarios.join_all().await;
    // These two affect all users.
    the_app_default_reaches_the_list(&cluster).await;
    a_contested_token_survives_a_leader_kill(&cluster, &mut nodes).await;
}

async fn each_rule_reaches_the_list(cluster: Cluster) {
    use NotifyLevel::{All, Mentions, Named};
    let (town, hall) = create(&cluster, "town", "ann");
    let [phone, laptop] = cluster.devices("ann").await;
    let (mut laptop, in_hall) = (watch(&laptop), NotifyScope::Channel(&town, &hall));
    until_level(&mut laptop, &town, All, NotifyRule::SmallGroup).await;
    cluster.api("PUT", "groups/town/notifications", json!({"level": "named"}));
    until_level(&mut laptop, &town, Named, NotifyRule::GroupDefault).await;
    let default = phone.set_default_notifications(&town, Some(&hall), Some(Mentions));
    default.await.expect("the creator may");
    until_level(&mut laptop, &town, Mentions, NotifyRule::ChannelDefault).await;
    cluster.api(
        "PUT",
        "users/ann/groups/town/notifications",
        json!({"level": "named"}),
    );
    until_level(&mut laptop, &town, Named, NotifyRule::UserGroup).await;
    set(&phone, in_hall, All).await;
    until_level(&mut laptop, &town, All, NotifyRule::UserChannel).await;

    phone
        .set_quiet_hours(Some(QuietHours::daily(0, 0, "UTC")))
        .await
        .expect("stored");
    set(&phone, NotifyScope::Global, Mentions).await;
    // Lists ignore quiet hours.
    until_level(&mut laptop, &town, Mentions, NotifyRule::Global).await;
    let current = phone.notifications(in_hall).await.expect("answered").current;
    assert_eq!(
        (current.level, current.rule),
        (NotifyLevel::None, NotifyRule::QuietHours)
    );
    phone.set_notifications(in_hall, None).await.expect("removed");
    until_level(&mut laptop, &town, Named, NotifyRule::UserGroup).await;
}

async fn a_setting_expires_and_ends_with_its_group(cluster: Cluster) {
    let (camp, hall) = create(&cluster, "camp", "bob");
    let [phone, laptop] = cluster.devices("bob").await;
    let mut laptop = watch(&laptop);
    set(&phone, NotifyScope::Group(&camp), NotifyLevel::Named).await;
    until_level(&mut laptop, &camp, NotifyLevel::Named, NotifyRule::UserGroup).await;
    // On a busy machine a short setting expires before the list has shown it.
    let mut span = Duration::from_secs(1);
    while laptop.list.level(&camp, &hall).rule != NotifyRule::UserChannel {
        span *= 2;
        assert!(span < PATIENCE, "{:?}", laptop.list);
        let scope = NotifyScope::Channel(&camp, &hall);
        if phone
            .set_notifications_for(scope, NotifyLevel::None, span)
            .await
            .is_ok()
        {
            laptop
                .client
                .refresh_list(&mut laptop.list)
                .await
                .expect("answered");
        }
    }
    until_level(&mut laptop, &camp, NotifyLevel::Named, NotifyRule::UserGroup).await;

    cluster.api("DELETE", "groups/camp", json!({}));
    create(&cluster, "camp", "bob");
    until_level(&mut laptop, &camp, NotifyLevel::All, NotifyRule::SmallGroup).await;
}

async fn a_group_becomes_large(cluster: Cluster) {
    let (city, _) = create(&cluster, "city", "cat");
    let users: Vec<String> = (1..500).map(|number| format!("u{number}")).collect();
    cluster.api("POST", "groups/city/members", json!({"users": users}));
    let ([cat, _], [newcomer, _]) = (cluster.devices("cat").await, cluster.devices("u500").await);
    let mut cat = watch(&cat);
    until_level(&mut cat, &city, NotifyLevel::All, NotifyRule::SmallGroup).await;
    newcomer.join(&city).await.expect("joined");
    until_level(&mut cat, &city, NotifyLevel::Mentions, NotifyRule::LargeGroup).await;
}

async fn sdk_and_api_agree_on_the_badge(cluster: Cluster) {
    let (club, hall) = create(&cluster, "club", "dan");
    let [phone, laptop] = cluster.devices("dan").await;
    let mut laptop = watch(&laptop);
    let post = |mentions: Value| {
        let message = json!({"text": "hello", "qualities": {"mentions": mentions}});
        cluster.api("POST", "groups/club/channels/hall/messages", message);
    };
    let agree = async |laptop: &mut LiveList, unread: u64, badge: u64| {
        let has_unread = |list: &ChannelList| list.get(&club, &hall).is_some_and(|row| row.unread == unread);
        laptop
            .until(|list| has_unread(list) && list.badge() == badge)
            .await;
        let counted = cluster.get("users/dan/unread");
        assert!(
            counted["unread"] == unread && counted["badge"] == badge,
            "{counted}"
        );
    };
    // The list counts these messages from pushed updates.
    set(&phone, NotifyScope::Group(&club), NotifyLevel::Named).await;
    until_level(&mut laptop, &club, NotifyLevel::Named, NotifyRule::UserGroup).await;
    post(json!({}));
    post(json!({"all": true}));
    post(json!({"users": ["dan"]}));
    post(json!({"all": true, "users": ["dan"]}));
    agree(&mut laptop, 4, 2).await;
    for (level, badge) in [
        (NotifyLevel::Mentions, 3),
        (NotifyLevel::None, 0),
        (NotifyLevel::Named, 2),
    ] {
        set(&phone, NotifyScope::Channel(&club, &hall), level).await;
        agree(&mut laptop, 4, badge).await;
    }
    let head = |list: &ChannelList| {
        let row = list.get(&club, &hall).expect("listed");
        Position {
            epoch: row.epoch,
            seq: row.head,
        }
    };
    phone
        .hide_channel(&club, &hall, head(&laptop.list))
        .await
        .expect("hidden");
    laptop.until_row(&Room::hall("club"), |row| row.hidden).await;
    assert_eq!(laptop.list.badge(), 0);
    let counted = cluster.get("users/dan/unread");
    assert!(counted["unread"] == 0 && counted["badge"] == 0, "{counted}");
    post(json!({}));
    agree(&mut laptop, 5, 2).await;
    phone
        .mark_read_to(&club, &hall, head(&laptop.list))
        .await
        .expect("read");
    agree(&mut laptop, 0, 0).await;
    post(json!({"all": true}));
    agree(&mut laptop, 1, 0).await;
}

async fn bad_input_is_refused(cluster: Cluster) {
    let (guild, hall) = create(&cluster, "guild", "founder");
    cluster.api("PUT", "groups/guild/channels/vault?private=true", json!({}));
    let [eve, _] = cluster.devices("eve").await;
    let (in_guild, none) = (NotifyScope::Group(&guild), Some(NotifyLevel::None));
    assert_refused(
        eve.set_notifications(in_guild, none.map(Into::into)).await,
        Code::NotMember,
        "guild",
    );
    eve.join(&guild).await.expect("joined");
    assert_refused(
        eve.set_default_notifications(&guild, None, none).await,
        Code::Forbidden,
        "manage",
    );
    cluster.api(
        "PUT",
        "groups/guild/roles/everyone",
        json!({"permissions": ["manage"]}),
    );
    eve.set_default_notifications(&guild, Some(&hall), none)
        .await
        .expect("permitted");

    let mut refusals = Vec::new();
    for name in ["vault", "attic"] {
        let channel = channel(name);
        let scope = NotifyScope::Channel(&guild, &channel);
        let results = [
            eve.notifications(scope).await.map(drop),
            eve.set_notifications(scope, none.map(Into::into)).await,
            eve.set_default_notifications(&guild, Some(&channel), none).await,
        ];
        refusals.push(format!("{results:?}").replace(name, "NAME"));
        for result in results {
            assert_refused(result, Code::ChannelUnknown, "");
        }
    }
    assert_eq!(refusals[0], refusals[1]);

    let past = NotifySetting::until(NotifyLevel::None, 2_000_000_000);
    assert_refused(
        eve.set_notifications(in_guild, Some(past)).await,
        Code::InvalidField,
        "past",
    );
    let on_mars = QuietHours::daily(0, 60, "Mars/Olympus");
    assert_refused(
        eve.set_quiet_hours(Some(on_mars)).await,
        Code::InvalidField,
        "Mars/Olympus",
    );
    let oversized = Device::new("fcm", "t".repeat(2_049));
    assert_refused(eve.register_device(oversized).await, Code::InvalidField, "token");
    let mut off_curve = Device::new("webpush", "https://push.example/1");
    off_curve.keys = Some(PushKeys::new(vec![4_u8; 65], vec![0_u8; 16]));
    assert_refused(eve.register_device(off_curve).await, Code::InvalidField, "p256dh");
    assert!(device_names(&eve).await.is_empty());
}

async fn activity_and_sign_out(cluster: Cluster) {
    let token = || {
        cluster.api("POST", "users/fay/token", json!({}))["token"]
            .as_str()
            .expect("a token")
            .to_owned()
    };
    let (old_token, clients) = (token(), cluster.devices("fay").await);
    let is_active = || cluster.get("users/fay/devices")["active"] == true;
    assert!(!is_active(), "a session starts idle");
    clients[0].set_active(true);
    until(is_active, |active| *active);
    clients[0].set_active(false);
    until(is_active, |active| !active);

    for (client, push_token) in clients.iter().zip(["fay-0", "fay-1"]) {
        client
            .register_device(Device::new("fcm", push_token))
            .await
            .expect("registered");
    }
    clients[1].set_active(true);
    until(is_active, |active| *active);
    clients[1].sign_out().await.expect("signed out");
    assert_eq!(device_names(&clients[0]).await, ["device-0"]);
    until(is_active, |active| !active);

    cluster.api("POST", "users/fay/sign-out", json!({}));
    let fresh = connect_with(&cluster.dir, token(), 1).await.expect("connected");
    assert_revoked(close_reason(&clients[0]).await);
    for edge in 0..2 {
        // The edge refuses the login if it knows of the sign-out, and otherwise ends the session.
        assert_revoked(match connect_with(&cluster.dir, old_token.clone(), edge).await {
            Ok(late) => close_reason(&late).await,
            Err(error) => match error.downcast() {
                Ok(ConnectError::Closed(reason)) => reason,
                other => panic!("{other:?}"),
            },
        });
    }
    assert!(device_names(&fresh).await.is_empty());
    fresh
        .register_device(Device::new("fcm", "fay-0"))
        .await
        .expect("registered");
}

#[track_caller]
fn assert_revoked(reason: CloseReason) {
    let is_revoked = matches!(reason, CloseReason::Refused { code, .. } if code == Some(Code::TokenInvalid));
    assert!(is_revoked, "{reason:?}");
}

async fn ctl_user(cluster: Cluster) {
    create(&cluster, "crew", "gus/1");
    cluster.api(
        "POST",
        "groups/crew/channels/hall/messages",
        json!({"text": "hello"}),
    );
    let phone = json!({"provider": "apns", "token": "a-long-secret-token-1234"});
    cluster.api("PUT", "users/gus%2F1/devices/phone", phone);
    for (flags, exit, expected) in [
        (
            "--notifications",
            0,
            "badge count      1 of 1 unread\n  \"crew\"/\"hall\": 1 of 1 unread, level all (rule: small_group)",
        ),
        (
            "--level named --group crew --seconds 3600",
            0,
            "effective level  named (rule: group_setting) until 2",
        ),
        (
            "--quiet-hours 00:00-00:00 --zone utc",
            0,
            "quiet hours      00:00-00:00 UTC, every day, level none",
        ),
        (
            "--notifications --group crew --channel hall",
            0,
            "at the moment    none (rule: quiet_hours)\nbadge count      0 of 1",
        ),
        (
            "--quiet-hours 22:00-7:00 --zone UTC --days sun,mon --quiet-level named",
            0,
            "22:00-07:00 UTC, mon,sun, level named",
        ),
        ("--level none --json", 0, r#""level":"none""#),
        (
            "--level unset --group crew",
            0,
            "own setting      unset\neffective level  none (rule: global_level)",
        ),
        (
            "--quiet-hours off",
            0,
            "global level     none\nquiet hours      off",
        ),
        ("--devices", 0, "\"phone\": apns token …1234, seen 2"),
        ("--remove-device tablet", 0, "nothing was changed"),
        ("--remove-device phone", 0, "0 devices"),
        ("--sign-out", 0, "signed out"),
        ("--level loud", 2, "expected all, mentions, named, none or unset"),
        ("--level all --group crew --channel attic", 2, "channel_unknown"),
        ("--quiet-hours 22:00-07:00", 2, "--zone Europe/Berlin"),
        ("--quiet-hours 22-7 --zone UTC", 2, "such as 22:00-07:00"),
        ("--sign-out --group crew", 2, "--group does not apply"),
        ("--sign-out --devices", 2, "cannot be used with"),
    ] {
        cluster
            .ctl(&format!("user gus/1 {flags}"))
            .reports(exit, expected);
    }
    cluster
        .ctl("user typo --sign-out")
        .reports(2, "has no user \"typo\"");
}

async fn the_app_default_reaches_the_list(cluster: &Cluster) {
    let [bob, _] = cluster.devices("bob").await;
    let (mut bob, camp) = (watch(&bob), group("camp"));
    until_level(&mut bob, &camp, NotifyLevel::All, NotifyRule::SmallGroup).await;
    cluster.api("PATCH", "settings", json!({"notification_level": "mentions"}));
    until_level(&mut bob, &camp, NotifyLevel::Mentions, NotifyRule::AppDefault).await;
}

/// Three users keep taking one push token from each other while the leader of a session shard is killed.
async fn a_contested_token_survives_a_leader_kill(cluster: &Cluster, nodes: &mut Nodes) {
    const RIVALS: [&str; 3] = ["ann", "bob", "cat"];
    const CLAIMS: usize = 6;
    let leaders = cluster.ctl("leaders --json").exits(0).json();
    let mut shards = leaders["shards"].as_array().expect("shards").iter();
    let session_shard = shards
        .find(|shard| shard["shard"] == 201)
        .expect("a session shard");
    let leader = session_shard["leader"].as_u64().unwrap_or(1);
    let mut clients = Vec::new();
    for user in RIVALS {
        clients.push(cluster.devices(user).await);
    }
    let (progress, mut claimed) = mpsc::channel(RIVALS.len() * CLAIMS);
    let mut claims = JoinSet::new();
    for [client, _] in clients {
        let progress = progress.clone();
        claims.spawn(async move {
            for _ in 0..CLAIMS {
                let result = client.register_device(Device::new("fcm", "resold")).await;
                progress.send(result).await.expect("received");
            }
            client
        });
    }
    claimed.recv().await;
    blocking(|| nodes.cores[leader as usize - 1].kill()).expect("killed");
    let clients = claims.join_all().await;
    let mut owners = Vec::new();
    for client in &clients {
        owners.extend(device_names(client).await);
    }
    assert_eq!(owners.len(), 1);
}
