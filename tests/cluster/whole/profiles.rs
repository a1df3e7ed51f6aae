//! Profiles, titles and their watches across two edges, in a cluster that starts at version 2.

use std::fmt::Debug;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use throng_client::{
    ChannelId, Client, GroupId, HeadingUpdate, ProfileChange, ProfileChanges, ProfileUpdate, RequestError,
    UserId,
};
use throng_cluster::nodes::Nodes;
use throng_cluster::sdk::connect;
use throng_cluster::system::blocking;
use throng_protocol::code::Code;
use tokio::time::{interval, timeout};

use crate::{policies, steady, throng};

/// How long a notice, or the end of an erasure, may take on a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

/// The output of `throng ctl`, also if it fails.
pub fn ctl(cluster: &Path, args: &[&str]) -> Value {
    let cluster = cluster.display().to_string();
    let output = blocking(|| throng().run([&["ctl"], args, &["--cluster", &cluster]].concat()));
    serde_json::from_slice(&output.expect("runs").stdout).unwrap_or_default()
}

pub fn api(cluster: &Path, method: &str, path: &str, body: &Value) -> Value {
    let response = ctl(
        cluster,
        &["api", method, &format!("/v1/{path}"), &body.to_string()],
    );
    assert!(
        response.is_object() && response["error"].is_null(),
        "{method} {path}: {response}"
    );
    response
}

pub fn user(name: &str) -> UserId {
    UserId::new(name).expect("valid")
}

fn name(name: &str) -> ProfileUpdate {
    ProfileUpdate::default().display_name(name)
}

fn title(title: &str) -> HeadingUpdate {
    HeadingUpdate::default().title(title)
}

/// Asserts a refusal with this code and a message that contains `text`.
#[track_caller]
pub fn assert_refused<T: Debug>(result: Result<T, RequestError>, code: Code, text: &str) {
    let error = result.expect_err("refused");
    assert!(error.code == Some(code) && error.text.contains(text), "{error:?}");
}

async fn notice(changes: &mut ProfileChanges) -> ProfileChange {
    let change = timeout(PATIENCE, changes.recv()).await.expect("a notice in time");
    change.expect("the client is open")
}

async fn display_name(reader: &Client, of: &str) -> Option<String> {
    let profile = reader.profile(&user(of)).await.expect("answered");
    profile.map(|profile| profile.display_name)
}

#[tokio::test(flavor = "multi_thread")]
async fn profiles_need_version_3_and_the_consent_of_the_app_and_notify_their_readers() {
    let dir = tempfile::tempdir().expect("a directory");
    let at_version_2 = |example| steady(example).replace("# initial_level = 2", "initial_level = 2");
    let nodes = blocking(|| Nodes::configured(&throng(), dir.path(), 2, &[], at_version_2));
    let nodes = nodes.expect("the nodes serve");
    let (cluster, binary) = (nodes.cluster(), throng());
    ctl(&cluster, &["api-key", "add", "test", "--save"]);
    let ann = connect(&binary, &cluster, "ann", 0).await.expect("connected");
    let bob = connect(&binary, &cluster, "bob", 1).await.expect("connected");

    assert_refused(
        ann.profile(&user("bob")).await,
        Code::NotSupported,
        "upgrade finish",
    );
    assert_refused(
        ann.set_profile(name("Ann")).await,
        Code::NotSupported,
        "upgrade finish",
    );
    let refusal = ctl(&cluster, &["api", "GET", "/v1/settings"]);
    assert_eq!(refusal["error"]["name"], "not_supported", "{refusal}");
    rate_limits_are_refused_and_deletions_do_without(&cluster);
    policies::refused_at_version_2(&cluster, &ann).await;
    blocking(|| binary.finish_upgrade(&cluster)).expect("finished");

    user_profiles(&cluster, &ann, &bob).await;
    titles(&cluster, &ann, &bob).await;
    policies::delivery(&cluster, &ann, &bob).await;
    policies::presence(&cluster, &ann, &bob).await;
    erasure(&cluster, &bob).await;
}

/// Shares this cluster, because it needs version 2 too.
fn rate_limits_are_refused_and_deletions_do_without(cluster: &Path) {
    let refusal = ctl(cluster, &["api", "GET", "/v1/rate-limits"]);
    assert_eq!(refusal["error"]["name"], "not_supported", "{refusal}");
    api(cluster, "PUT", "groups/fleeting", &json!({"creator": "ann"}));
    let interval = [
        "api",
        "PUT",
        "/v1/groups/fleeting/list-updates",
        r#"{"interval_s": 5}"#,
    ];
    let refusal = ctl(cluster, &interval);
    assert_eq!(refusal["error"]["name"], "not_supported", "{refusal}");
    api(cluster, "DELETE", "groups/fleeting", &json!({}));
}

async fn user_profiles(cluster: &Path, ann: &Client, bob: &Client) {
    let mut changes = bob.profile_changes();
    assert_refused(
        ann.set_profile(name("Ann")).await,
        Code::Forbidden,
        "clients_set_profiles",
    );
    api(
        cluster,
        "PATCH",
        "settings",
        &json!({"clients_set_profiles": true}),
    );
    for invalid in ["a\u{1b}[2J", &"é".repeat(129)] {
        assert_refused(
            ann.set_profile(name(invalid)).await,
            Code::InvalidField,
            "display_name",
        );
    }
    assert!(
        bob.profiles(&[user("ann"), user("zoe")])
            .await
            .expect("answered")
            .is_empty()
    );
    // The second round needs the watch that the first round's read has armed.
    for text in ["Ann", "<b>Ann</b>"] {
        ann.set_profile(name(text)).await.expect("stored");
        assert_eq!(notice(&mut changes).await.users, [user("ann")]);
        assert_eq!(display_name(bob, "ann").await.as_deref(), Some(text));
    }
    api(
        cluster,
        "PATCH",
        "users/zoe/profile",
        &json!({"display_name": "Zoe"}),
    );
    assert_eq!(
        notice(&mut changes).await.users,
        [user("zoe")],
        "watched while unknown"
    );
    assert_eq!(display_name(bob, "zoe").await.as_deref(), Some("Zoe"));
}

async fn titles(cluster: &Path, ann: &Client, bob: &Client) {
    let town = GroupId::new("town").expect("valid");
    let [hall, vault, attic] = ["hall", "vault", "attic"].map(|name| ChannelId::new(name).expect("valid"));
    let mut changes = bob.profile_changes();
    assert_refused(bob.group_profile(&town).await, Code::GroupUnknown, "town");
    ann.create_group(&town).await.expect("created");
    ann.create_channel(&town, &hall).await.expect("created");
    assert_refused(bob.group_profile(&town).await, Code::NotMember, "town");
    bob.join(&town).await.expect("joined");
    assert_refused(
        ann.set_group_profile(&town, title("Town")).await,
        Code::Forbidden,
        "clients_set_titles",
    );
    api(cluster, "PATCH", "settings", &json!({"clients_set_titles": true}));
    assert_refused(
        bob.set_group_profile(&town, title("Mine")).await,
        Code::Forbidden,
        "manage",
    );
    ann.set_group_profile(&town, title("Town")).await.expect("stored");

    api(
        cluster,
        "PUT",
        "groups/town/channels/vault?private=true",
        &json!({}),
    );
    api(
        cluster,
        "PATCH",
        "groups/town/channels/vault/profile",
        &json!({"title": "Secret"}),
    );
    for channel in [&vault, &attic] {
        assert_refused(
            bob.channel_profile(&town, channel).await,
            Code::ChannelUnknown,
            "",
        );
        assert_refused(
            ann.set_channel_profile(&town, channel, title("x")).await,
            Code::ChannelUnknown,
            "",
        );
    }
    assert_eq!(bob.group_profile(&town).await.expect("answered").title, "Town");
    assert_eq!(
        bob.channel_profile(&town, &hall).await.expect("answered").title,
        ""
    );
    ann.set_channel_profile(&town, &hall, title("Hall").topic("a\nb"))
        .await
        .expect("stored");
    assert_eq!(notice(&mut changes).await.groups, std::slice::from_ref(&town));
    let heading = bob.channel_profile(&town, &hall).await.expect("answered");
    assert_eq!((&*heading.title, &*heading.topic), ("Hall", "a\nb"));
}

async fn erasure(cluster: &Path, bob: &Client) {
    let mut changes = bob.profile_changes();
    api(cluster, "DELETE", "users/ann", &json!({}));
    assert_eq!(notice(&mut changes).await.users, [user("ann")]);
    assert_eq!(display_name(bob, "ann").await, None);
    let done = async {
        let mut ticks = interval(Duration::from_millis(100));
        while api(cluster, "GET", "users/ann/erasure", &json!({}))["done"] != true {
            ticks.tick().await;
        }
    };
    timeout(PATIENCE, done).await.expect("the erasure ends");
    let successor = api(cluster, "PATCH", "users/ann/profile", &json!({"data": "new"}));
    assert_eq!(successor["display_name"], "");
}
