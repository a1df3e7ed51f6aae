//! The back end of the chat page of `throng up`.

mod demo;
mod moderation;

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::back_end::BackEnd;
use crate::up;

/// Calls the routes as the page does.
struct Site {
    origin: String,
    key: String,
}

impl Site {
    fn of(dir: &Path) -> Self {
        let file = std::fs::read(dir.join("cluster.json")).expect("cluster.json");
        let file: Value = serde_json::from_slice(&file).expect("JSON");
        let link = file["page"].as_str().expect("a link");
        let (origin, key) = link.split_once("/#").expect("a key");
        Self {
            origin: origin.to_owned(),
            key: key.to_owned(),
        }
    }

    /// `GET` for a null body, otherwise `POST`. Returns the status and the body of the response.
    fn request(&self, path: &str, body: &Value, headers: &[&str]) -> (u16, String) {
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--noproxy", "*", "-w", "\n%{http_code}"]);
        curl.args(["-H", &format!("Authorization: Bearer {}", self.key)]);
        curl.args(headers.iter().flat_map(|header| ["-H", header]));
        if !body.is_null() {
            curl.args(["-d", &body.to_string()]);
        }
        let output = curl
            .arg(format!("{}{path}", self.origin))
            .output()
            .expect("curl runs");
        let text = String::from_utf8_lossy(&output.stdout);
        let (body, status) = text.rsplit_once('\n').expect("a status");
        (status.parse().expect("a number"), body.to_owned())
    }

    #[track_caller]
    fn ok(&self, path: &str, body: Value) -> Value {
        let (status, text) = self.request(path, &body, &[]);
        assert_eq!(status, 200, "{path} {body}: {text}");
        serde_json::from_str(&text).expect("JSON")
    }

    /// Expects a refusal in a sentence that contains `words`.
    #[track_caller]
    fn refuses(&self, path: &str, body: Value, status: u16, words: &str) {
        let (got, text) = self.request(path, &body, &[]);
        let is_sentence = text.ends_with('.') && !text.contains(['{', '\n']);
        assert!(
            got == status && is_sentence && text.contains(words),
            "{path} {body}: {got} {text}"
        );
    }
}

/// The sorted users of a member list.
fn users(back_end: &BackEnd, path: &str) -> Vec<String> {
    let page = back_end.read(&format!("groups/{path}/members"));
    let members = page["members"].as_array().unwrap_or_else(|| panic!("{page}"));
    let names = members
        .iter()
        .map(|member| member["user"].as_str().expect("a name").to_owned());
    let mut names: Vec<String> = names.collect();
    names.sort();
    names
}

fn permissions_of_everyone(back_end: &BackEnd, group: &str) -> Value {
    let page = back_end.read(&format!("groups/{group}/roles"));
    let mut roles = page["roles"].as_array().expect("roles").iter();
    roles.find(|role| role["role"] == "everyone").expect("listed")["permissions"].clone()
}

#[test]
fn the_routes_of_the_page_work_and_refuse_in_sentences() {
    let dir = tempfile::tempdir().expect("a directory");
    let _system = up(dir.path(), 1);
    let Some(back_end) = BackEnd::of(dir.path()) else {
        return;
    };
    let site = Site::of(dir.path());
    guards(&site);
    signing_in(&site, &back_end);
    direct_chats(&site, &back_end);
    creating_private_channels(&site, &back_end);
    changing_access(&site, &back_end);
    directory(&site, &back_end);
    moderation::run(&site, &back_end);
}

fn guards(site: &Site) {
    let stranger = Site {
        origin: site.origin.clone(),
        key: "wrong".to_owned(),
    };
    for path in ["/connect", "/groups"] {
        stranger.refuses(path, Value::Null, 401, "wrong key");
    }
    for path in [
        "/token",
        "/enter",
        "/direct",
        "/member-list",
        "/private-channel",
        "/access",
        "/delete-channel",
        "/slow-mode",
        "/join-policy",
        "/moderator",
    ] {
        stranger.refuses(path, json!({"user": "ann"}), 401, "wrong key");
        site.refuses(path, json!({}), 400, "missing field");
    }
    for header in ["Origin: http://example.com", "Host: example.com"] {
        assert_eq!(site.request("/groups", &Value::Null, &[header]).0, 403);
    }
    site.refuses("/nothing", Value::Null, 404, "no such page");
    site.refuses("/enter", json!({"user": "x".repeat(20_000)}), 400, "malformed");
    assert_eq!(site.ok("/connect", Value::Null)["demo"], false);
}

fn signing_in(site: &Site, back_end: &BackEnd) {
    let lobby = json!({"group": "lobby", "channel": "general"});
    let names = ["ann", "bob", "eve", "guide-bot", "zoë/1"];
    std::thread::scope(|scope| {
        for user in names {
            let lobby = &lobby;
            scope.spawn(move || assert_eq!(&site.ok("/enter", json!({"user": user})), lobby));
        }
    });
    assert_eq!(users(back_end, "lobby"), names);
    assert_eq!(back_end.read("groups/lobby/channels/general")["private"], false);

    back_end.call("PUT", "lobby/roles/everyone", &json!({"permissions": ["send"]}));
    site.ok("/enter", json!({"user": "ann"}));
    assert_eq!(
        permissions_of_everyone(back_end, "lobby"),
        json!(["send", "list_members"])
    );
    let before = back_end.read("groups/lobby");
    site.ok("/enter", json!({"user": "ann"}));
    assert_eq!(
        back_end.read("groups/lobby"),
        before,
        "a returning user changes nothing"
    );

    for path in ["/enter", "/token"] {
        site.refuses(path, json!({"user": ""}), 400, "user name");
    }
    let (status, token) = site.request("/token", &json!({"user": "ann"}), &[]);
    assert_eq!((status, token.split('.').count()), (200, 3));
}

fn direct_chats(site: &Site, back_end: &BackEnd) {
    let chat = |user: &str, with: &str| json!({"user": user, "with": with});
    let expected = json!({"group": "ann & bob", "channel": "direct"});
    assert_eq!(site.ok("/direct", chat("bob", "ann")), expected);
    assert_eq!(site.ok("/direct", chat("ann", "bob")), expected);
    assert_eq!(users(back_end, "ann%20&%20bob"), ["ann", "bob"]);
    assert_eq!(back_end.read("groups/ann%20&%20bob")["creator"], Value::Null);
    let permissions = permissions_of_everyone(back_end, "ann%20&%20bob");
    assert_eq!(permissions, json!(["send", "expand", "create_channels"]));
    back_end.call("PUT", "ann%20&%20eve", &json!({"creator": "bob"}));
    site.refuses("/direct", chat("ann", "eve"), 409, "Another group");
    back_end.call("DELETE", "ann%20&%20eve", &json!({}));
    site.refuses("/direct", chat("ann", "ann"), 400, "yourself");
    site.refuses("/direct", chat("ann", "zed"), 404, "zed");
    site.refuses("/direct", chat(&"x".repeat(60), "ann"), 400, "too long");
}

fn creating_private_channels(site: &Site, back_end: &BackEnd) {
    const PATH: &str = "/private-channel";
    back_end.call("PUT", "town", &json!({"creator": "ann"}));
    back_end.call("POST", "town/members", &json!({"users": ["bob", "eve", "zoë/1"]}));
    back_end.call("PUT", "town/channels/hall", &json!({}));
    let new = |user: &str, channel: &str, members: &[&str]| json!({"user": user, "group": "town", "channel": channel, "members": members});
    site.refuses(PATH, new("guide-bot", "den", &[]), 403, "not a member");
    site.refuses(
        PATH,
        new("bob", "den", &["eve", "guide-bot", "zed"]),
        404,
        "guide-bot and zed are not",
    );
    site.refuses(PATH, new("bob", "den", &["eve"; 101]), 400, "at most 100");
    site.refuses(PATH, new("bob", "..", &[]), 400, "`..`");
    site.ok(PATH, new("bob", "den", &["eve", "bob"]));
    for taken in ["den", "hall"] {
        site.refuses(PATH, new("ann", taken, &[]), 409, "exists already");
    }
    assert_eq!(back_end.read("groups/town/channels/den")["private"], true);
    assert_eq!(users(back_end, "town/channels/den/access"), ["bob", "eve"]);

    let statuses = std::thread::scope(|scope| {
        let race = |user| scope.spawn(move || site.request(PATH, &new(user, "race", &[]), &[]).0);
        ["bob", "eve"]
            .map(race)
            .map(|thread| thread.join().expect("no panic"))
    });
    assert!(matches!(statuses, [200, 409] | [409, 200]), "{statuses:?}");

    back_end.call("PUT", "town/roles/everyone", &json!({"permissions": ["send"]}));
    site.refuses(PATH, new("bob", "attic", &[]), 403, "permission");
    site.ok(PATH, new("ann", "attic", &[]));
}

fn changing_access(site: &Site, back_end: &BackEnd) {
    const PATH: &str = "/access";
    let listed = || users(back_end, "town/channels/den/access");
    let change = |user: &str, add: &[&str], remove: &[&str]| json!({"user": user, "group": "town", "channel": "den", "add": add, "remove": remove});
    site.refuses(PATH, change("ann", &["ann"], &[]), 404, "no access");
    site.refuses(PATH, change("bob", &["ann", "zed"], &[]), 404, "zed is not");
    site.refuses(PATH, change("ann", &[], &["eve"]), 404, "no access");
    let public = json!({"user": "ann", "group": "town", "channel": "hall", "add": ["bob"]});
    site.refuses(PATH, public, 400, "public");
    assert_eq!(listed(), ["bob", "eve"]);
    // A member without `manage` undoes an addition.
    site.ok(PATH, change("bob", &["zoë/1"], &[]));
    site.ok(PATH, change("bob", &[], &["zoë/1"]));
    assert_eq!(listed(), ["bob", "eve"]);
    site.ok(PATH, change("bob", &["zoë/1"], &["bob"]));
    assert_eq!(listed(), ["eve", "zoë/1"]);

    // Access through a role, and through a user group.
    back_end.call("PUT", "town/roles/moderator", &json!({"permissions": ["manage"]}));
    back_end.call("PUT", "town/members/bob/roles", &json!({"roles": ["moderator"]}));
    back_end.call("PUT", "town/user-groups/staff", &json!({}));
    back_end.call(
        "POST",
        "town/user-groups/staff/members",
        &json!({"users": ["ann"]}),
    );
    let access = json!({"private": true, "roles": ["moderator"], "user_groups": ["staff"]});
    back_end.call("PUT", "town/channels/den/access", &access);
    site.ok(PATH, change("bob", &[], &["zoë/1", "zed"]));
    site.ok(PATH, change("ann", &["bob"], &["eve"]));
    assert_eq!(listed(), ["bob"]);
}

fn directory(site: &Site, back_end: &BackEnd) {
    site.ok("/member-list", json!({"group": "town"}));
    assert_eq!(
        permissions_of_everyone(back_end, "town"),
        json!(["send", "list_members"])
    );
    site.refuses("/member-list", json!({"group": "nowhere"}), 404, "does not exist");

    back_end.call(
        "PATCH",
        "town/profile",
        &json!({"title": "Our town", "topic": "News"}),
    );
    let groups = json!([
        {"group": "lobby", "title": "", "topic": "", "members": 5},
        {"group": "town", "title": "Our town", "topic": "News", "members": 4},
    ]);
    assert_eq!(
        site.ok("/groups", Value::Null),
        json!({"groups": groups, "more": false})
    );
}
