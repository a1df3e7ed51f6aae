//! The SDKs that wrap the Rust SDK, as apps with a store that are started in the background and killed.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};

use super::peer::Peer;
use super::{matches, with};
use crate::stage::Stage;
use crate::{kotlin, python, rust, swift};

/// The texts of all messages start with it, and no log line may have it.
const SECRET: &str = "confidential";

/// One installation of an app.
struct App<'a> {
    user: &'static str,
    driver: fn() -> Option<Command>,
    stage: &'a Stage,
    store: PathBuf,
    /// The arguments that name its channel.
    at: Value,
}

impl App<'_> {
    fn launch(&self, read_only: bool) -> Peer {
        let mut driver = (self.driver)().expect("it is installed");
        driver.env("THRONG_PHONE", &self.store);
        driver.env("THRONG_READ_ONLY", if read_only { "1" } else { "0" });
        Peer::start(self.user, driver, self.stage)
    }

    /// The number of files and directories of the store.
    fn files(&self) -> usize {
        let dir = self.store.parent().expect("a directory");
        fs::read_dir(dir).expect("a directory").count()
    }
}

#[test]
fn a_photo_that_is_queued_offline_survives_a_kill_and_arrives_once() {
    let stage = Stage::set();
    let friend = Peer::start("friend", rust::driver().expect("Rust"), &stage);
    friend.call("create_group", &json!({"group": "family"}));
    stage.call(
        "PATCH",
        "users/friend/profile",
        &json!({"display_name": "Friend"}),
    );
    let drivers: [(_, fn() -> _); 3] = [
        ("kotlin-app", kotlin::driver),
        ("swift-app", swift::driver),
        ("python-app", python::driver),
    ];
    for (user, driver) in drivers.into_iter().filter(|(_, driver)| driver().is_some()) {
        fs::create_dir(stage.dir().join(user)).expect("a directory");
        let app = App {
            user,
            driver,
            stage: &stage,
            store: stage.dir().join(user).join("store.db"),
            at: json!({"group": "family", "channel": user}),
        };
        friend.call("create_channel", &app.at);
        let photo: Vec<u8> = (0..100_000_u32).flat_map(u32::to_le_bytes).collect();
        let key = queue_offline_and_die(&app, &photo);
        let phone = send_after_restart(&app, &key);
        receive(&friend, &app, &photo);
        read_from_an_extension(&app, &phone);
        sign_out(&app, phone);
    }
    friend.finish();
}

/// Returns the key of the photo's pending row. The first launch also finds a damaged store.
fn queue_offline_and_die(app: &App<'_>, photo: &[u8]) -> Value {
    fs::write(&app.store, photo).expect("written");
    let phone = app.launch(false);
    assert!(phone.call("store_damage", &json!({})).is_string());
    // The handler throws each time, so the later records also show that this harms nothing.
    phone.event(&json!({"event": "log", "level": "error"}));
    phone.call("foreground", &json!({}));
    phone.call("join", &app.at);
    phone.call("set_network_available", &json!({"available": false}));
    phone.call("open_chat", &app.at);

    let original = app.stage.dir().join("cat.jpg");
    fs::write(&original, photo).expect("written");
    let file = json!({"path": original, "media_type": "image/jpeg", "width": 4, "text": SECRET});
    let id = phone.call("enqueue", &with(&app.at, file));
    fs::remove_file(original).expect("removed");
    let typo = phone.call(
        "enqueue",
        &with(&app.at, json!({"text": format!("{SECRET} typo")})),
    );
    last_item(&phone, &json!({"pending": {"id": typo}}));
    phone.forget_events();
    phone.expect("cancel_send", &json!({"id": typo}), &json!("cancelled"));
    phone.expect("retry_send", &json!({"id": typo}), &json!(false));

    let pending = json!({"id": id, "status": "waiting", "attachments": [{"name": "cat.jpg", "width": 4}]});
    let row = last_item(&phone, &json!({"pending": pending}));
    let copy = row["pending"]["paths"][0].as_str().expect("a path");
    assert!(fs::read(copy).expect("a copy") == photo, "{}", app.user);
    phone.expect("flush", &json!({"timeout_ms": 10}), &json!(1));
    // Dropping a peer sends SIGKILL.
    drop(phone);
    row["key"].clone()
}

fn send_after_restart(app: &App<'_>, key: &Value) -> Peer {
    let phone = app.launch(false);
    phone.expect("store_damage", &json!({}), &Value::Null);
    phone.call("open_chat", &app.at);
    last_item(&phone, &json!({"key": key, "pending": {"text": SECRET}}));
    phone.expect("flush", &json!({"timeout_ms": 40_000}), &json!(0));
    phone.expect("state", &json!({}), &json!("waiting"));
    phone.call("foreground", &json!({}));
    let stored = json!([{"key": key, "entry": {"text": SECRET}}]);
    phone.event(&json!({"event": "items", "items": stored}));
    phone.expect("outbox", &json!({}), &json!([]));
    phone
}

fn receive(friend: &Peer, app: &App<'_>, photo: &[u8]) {
    let page = friend.call("history", &app.at);
    let file = json!({"name": "cat.jpg", "media_type": "image/jpeg", "width": 4});
    let only = json!([{"sender": app.user, "text": SECRET, "attachments": [file]}]);
    assert!(matches(&page, &only), "{}: {page}", app.user);
    let saved = app.stage.dir().join("saved.jpg");
    let (position, id) = (&page[0]["position"], &page[0]["attachments"][0]["id"]);
    let download = json!({"target": position, "file": id, "path": saved});
    friend.call("download", &with(&app.at, download));
    assert!(fs::read(saved).expect("saved") == photo, "{}", app.user);
}

fn read_from_an_extension(app: &App<'_>, phone: &Peer) {
    let (friend, profile) = (json!({"user": "friend"}), json!({"display_name": "Friend"}));
    phone.expect("profile", &friend, &profile);
    phone.call("background", &json!({}));
    let extension = app.launch(true);
    extension.expect("stored_profile", &friend, &profile);
    extension.refused("enqueue", &with(&app.at, json!({"text": SECRET})), "local");
    extension.finish();
}

fn sign_out(app: &App<'_>, phone: Peer) {
    let log = json!({"event": "log"});
    // The start of every token, which is `{"` in base64.
    let leaks = |line: &Value| ["eyJ", SECRET].iter().any(|text| line.to_string().contains(text));
    assert!(!phone.has_event(&log, leaks), "{}", app.user);
    phone.event(&log);

    phone.call("sign_out_locally", &json!({}));
    assert_eq!(app.files(), 0, "{}", app.user);
    fs::write(&app.store, "left behind").expect("written");
    phone.call("delete_store", &json!({"path": app.store}));
    assert_eq!(app.files(), 0, "{}", app.user);
    phone.finish();
}

/// Waits until the last item of the chat matches, and returns it.
#[track_caller]
fn last_item(phone: &Peer, wanted: &Value) -> Value {
    let last = |event: &Value| event["items"].as_array()?.last().cloned();
    let is_wanted = |event: &Value| last(event).is_some_and(|item| matches(&item, wanted));
    last(&phone.event_where(&json!({"event": "items"}), is_wanted)).expect("an item")
}
