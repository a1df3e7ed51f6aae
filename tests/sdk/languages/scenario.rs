//! One scripted scenario that all SDKs play together against one cluster, through their drivers (docs/develop/sdk-scenario.md).
//!
//! Each SDK is one user. The peers form a ring: every SDK takes every role once, and its neighbour or all others observe the effect.

mod devices;
mod direct;
mod files;
mod groups;
mod hot;
mod invitations;
mod lists;
mod messages;
mod moderation;
mod notifications;
mod outbox;
mod peer;
mod people;
mod phone;
mod push;
mod rate_limits;
mod reactions;
mod search;
mod threads;

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsString;
use std::process::Command;

use serde_json::{Value, json};

use self::peer::Peer;
use crate::stage::{ROOT, Stage};
use crate::{kotlin, python, rust, swift, typescript};

/// The group that all peers share.
const TOWN: &str = "town";

/// The network between the drivers and the edge.
#[derive(Clone, Copy, PartialEq)]
pub enum Network {
    Open,
    DropsUdp,
}

impl Network {
    /// The TypeScript driver, which uses WebSocket on any network and so plays only on the open one.
    fn typescript(self) -> Option<Command> {
        (self == Self::Open).then(typescript::driver).flatten()
    }
}

/// The peers and their cluster.
struct Cast {
    peers: Vec<Peer>,
    stage: Stage,
    network: Network,
}

impl Cast {
    /// Each peer with the next one.
    fn pairs(&self) -> impl Iterator<Item = (&Peer, &Peer)> {
        self.peers.iter().zip(self.peers.iter().cycle().skip(1))
    }

    /// Each peer with every other one.
    fn all_pairs(&self) -> impl Iterator<Item = (&Peer, &Peer)> {
        let pairs = self.peers.iter();
        let pairs = pairs.flat_map(|one| self.peers.iter().map(move |other| (one, other)));
        pairs.filter(|(one, other)| one.user != other.user)
    }

    /// Calls the Server API below the shared group.
    fn back_end(&self, method: &str, path: &str, body: &Value) -> Value {
        self.stage.call(method, &format!("groups/{TOWN}{path}"), body)
    }

    /// Creates a channel in the shared group, and returns the arguments that name it.
    fn channel(&self, name: &str) -> Value {
        self.back_end("PUT", &format!("/channels/{name}"), &json!({}));
        json!({"group": TOWN, "channel": name})
    }
}

/// The fields of both objects.
fn with(base: &Value, more: Value) -> Value {
    let (Value::Object(mut all), Value::Object(more)) = (base.clone(), more) else {
        panic!("arguments are objects");
    };
    all.extend(more);
    all.into()
}

/// One field of each object in an array.
fn each(array: &Value, field: &str) -> Value {
    let items = array.as_array().unwrap_or_else(|| panic!("no array: {array}"));
    items.iter().map(|item| item[field].clone()).collect()
}

/// Whether `found` has all of `wanted`: objects may have further fields.
fn matches(found: &Value, wanted: &Value) -> bool {
    match (found, wanted) {
        (Value::Object(found), Value::Object(wanted)) if !wanted.is_empty() => wanted
            .iter()
            .all(|(key, wanted)| matches(found.get(key).unwrap_or(&Value::Null), wanted)),
        (Value::Array(found), Value::Array(wanted)) => {
            found.len() == wanted.len() && found.iter().zip(wanted).all(|(one, wanted)| matches(one, wanted))
        }
        _ => found == wanted,
    }
}

/// Whether an array has an item that [`matches`].
fn contains(array: &Value, wanted: &Value) -> bool {
    let items = array.as_array();
    items.is_some_and(|items| items.iter().any(|item| matches(item, wanted)))
}

/// The drivers by user name. `THRONG_DRIVER` replaces them with three instances of one command.
fn drivers(network: Network) -> Vec<(&'static str, Command)> {
    if let Ok(command) = env::var("THRONG_DRIVER") {
        let instance = |user| {
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("exec {command} \"$@\""), "driver"]);
            (user, shell)
        };
        return ["ann", "bob", "eve"].map(instance).into();
    }
    // A user's name is also the device name, which must differ from the SDK's default.
    let all = [
        ("rust-sdk", rust::driver()),
        ("typescript-sdk", network.typescript()),
        ("kotlin-sdk", kotlin::driver()),
        ("swift-sdk", swift::driver()),
        ("python-sdk", python::driver()),
    ];
    let present = all.into_iter().filter_map(|(user, driver)| Some((user, driver?)));
    let mut present: Vec<_> = present.collect();
    // A targeted message needs a sender, a recipient and a bystander.
    for user in ["ann", "bob"].into_iter().skip(present.len() - 1) {
        present.push((user, rust::driver().expect("Rust is always present")));
    }
    present
}

/// The methods in the feature table.
fn methods() -> BTreeSet<String> {
    let table = std::fs::read_to_string(format!("{ROOT}/clients/features.toml")).expect("the table");
    let table: toml::Table = table.parse().expect("TOML");
    table["methods"]
        .as_table()
        .expect("methods")
        .keys()
        .cloned()
        .collect()
}

/// The native drivers pass only `edges`, so a slow QUIC handshake cannot change the result.
fn report_their_transport(cast: &Cast) {
    for peer in &cast.peers {
        let transport = peer.call("transport", &json!({}));
        let is_web_socket = cast.network == Network::DropsUdp || peer.user == "typescript-sdk";
        if env::var_os("THRONG_DRIVER").is_none() {
            assert_eq!(
                transport,
                if is_web_socket { "websocket" } else { "quic" },
                "{}",
                peer.user
            );
        }
    }
}

/// With `THRONG_RELEASED`, the path of the binary of `524a827` or of the newest release, the SDKs play against that release.
#[test]
fn all_sdks_use_every_feature_and_see_each_other() {
    play(Network::Open, env::var_os("THRONG_RELEASED"));
}

fn is_release(binary: Option<&OsString>, prefix: &str) -> bool {
    binary.is_some_and(|binary| {
        let version = Command::new(binary).arg("--version").output().expect("it runs");
        version.stdout.starts_with(format!("throng {prefix}").as_bytes())
    })
}

fn assert_all_methods_used(cast: &Cast, is_0_2: bool) {
    let is_newer =
        |method: &str| threads::FOLLOWING.contains(&method) || invitations::METHODS.contains(&method);
    for peer in &cast.peers {
        let mut unused: Vec<String> = methods().difference(&peer.used()).cloned().collect();
        unused.retain(|method| !(is_0_2 && is_newer(method)));
        assert!(unused.is_empty(), "{} never used {unused:?}", peer.user);
    }
}

pub fn play(network: Network, released: Option<OsString>) {
    let lacks_features = is_release(released.as_ref(), "0.1.");
    let is_0_2 = is_release(released.as_ref(), "0.2.");
    let drivers = drivers(network);
    let stage = match network {
        Network::Open => released.as_ref().map_or_else(Stage::set, Stage::of_release),
        Network::DropsUdp => Stage::without_udp(),
    };
    let start = |(user, driver)| Peer::start(user, driver, &stage);
    let peers = drivers.into_iter().map(start).collect();
    let cast = Cast {
        peers,
        stage,
        network,
    };

    report_their_transport(&cast);
    groups::join(&cast);
    let hall = messages::send_with_options(&cast);
    if !lacks_features {
        messages::send_with_push_options(&cast, &hall);
    }
    messages::signal(&cast);
    messages::target(&cast, &hall);
    messages::change(&cast, &hall);
    messages::read_history(&cast);
    messages::scroll(&cast);
    messages::cancel(&cast);
    lists::count_unread(&cast);
    lists::arrange(&cast);
    groups::moderate(&cast);
    if lacks_features {
        people::are_not_supported(&cast);
        direct::are_not_supported(&cast);
        moderation::are_not_supported(&cast);
        reactions::are_not_supported(&cast);
        search::is_not_supported(&cast);
        invitations::are_not_supported(&cast);
        // Last, because it signs the clients out.
        notifications::are_not_supported(&cast);
    } else {
        people::list_members(&cast);
        people::set_profiles(&cast);
        people::set_titles(&cast);
        hot::read_online(&cast);
        hot::skip_and_type(&cast);
        push::review(&cast);
        notifications::set_levels(&cast);
        notifications::lower(&cast);
        direct::chat(&cast);
        direct::uncap(&cast);
        reactions::react_and_edit(&cast);
        threads::reply_pin_and_read(&cast);
        if is_0_2 {
            threads::cannot_be_followed(&cast);
            invitations::are_not_supported(&cast);
        } else {
            threads::follow(&cast);
            invitations::invite_and_hand_over(&cast);
            invitations::search_members(&cast);
        }
        files::exchange(&cast);
        outbox::retry_and_cancel(&cast);
        search::find(&cast);
        moderation::ban_and_report(&cast);
        devices::register(&cast);
        devices::report_activity(&cast);
        devices::are_signed_out(&cast);
        rate_limits::wait(&cast);
        devices::sign_out(&cast);
        assert_all_methods_used(&cast, is_0_2);
    }
    cast.peers.into_iter().for_each(Peer::finish);
}
