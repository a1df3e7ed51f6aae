//! The page's back end enforces permissions, mutes, word lists, blocks and bans.

use serde_json::{Value, json};

use super::{Site, users};
use crate::back_end::BackEnd;

/// Runs the steps in a new group of `ann`.
pub(super) fn run(site: &Site, back_end: &BackEnd) {
    set(back_end, "PUT", "club", json!({"creator": "ann"}));
    set(back_end, "POST", "club/members", json!({"users": ["bob", "eve"]}));
    set(back_end, "PUT", "club/channels/hall", json!({}));
    mutes_word_lists_and_blocks(site, back_end);
    appointing_moderators(site, back_end);
    moderators_settings(site, back_end);
    signing_in(site, back_end);
}

#[track_caller]
fn set(back_end: &BackEnd, method: &str, path: &str, body: Value) {
    let response = back_end.call(method, path, &body);
    assert!(response["error"].is_null(), "{method} {path}: {response}");
}

/// A request of `user` in the group, with further fields.
fn by(user: &str, mut fields: Value) -> Value {
    fields["user"] = json!(user);
    fields["group"] = json!("club");
    fields
}

fn mutes_word_lists_and_blocks(site: &Site, back_end: &BackEnd) {
    const PATH: &str = "/private-channel";
    let new = |user: &str, channel: &str, members: &[&str]| {
        by(user, json!({"channel": channel, "members": members}))
    };
    set(back_end, "PUT", "club/members/bob/mute", json!({"seconds": 3600}));
    site.refuses(PATH, new("bob", "den", &[]), 403, "muted");

    let list = json!({"action": "mask", "words": ["pills"]});
    set(back_end, "PUT", "../moderation/word-lists/spam", list);
    set(
        back_end,
        "PUT",
        "club/moderation",
        json!({"word_lists": ["spam"], "hook": null}),
    );
    site.refuses(PATH, new("eve", "cheap pills", &[]), 400, "blocked word");

    set(back_end, "PUT", "../users/bob/blocks/eve", json!({}));
    site.refuses(PATH, new("eve", "den", &["ann", "bob"]), 403, "bob has blocked");
    site.refuses(
        "/direct",
        json!({"user": "eve", "with": "bob"}),
        403,
        "bob has blocked",
    );
    // No refusal has taken the name.
    site.ok(PATH, new("eve", "den", &["ann"]));
    let add = by("eve", json!({"channel": "den", "add": ["bob"]}));
    site.refuses("/access", add, 403, "bob has blocked");

    site.ok("/access", by("ann", json!({"channel": "den", "add": ["bob"]})));
    let bob_removes = |user: &str| by("bob", json!({"channel": "den", "remove": [user]}));
    site.refuses("/access", bob_removes("eve"), 403, "muted");
    site.ok("/access", bob_removes("bob"));

    let remove_ann = |user: &str| by(user, json!({"channel": "den", "remove": ["ann"]}));
    site.refuses("/access", remove_ann("eve"), 403, "creator");
    assert_eq!(users(back_end, "club/channels/den/access"), ["ann", "eve"]);
    site.ok("/access", remove_ann("ann"));
    assert_eq!(users(back_end, "club/channels/den/access"), ["eve"]);
}

fn appointing_moderators(site: &Site, back_end: &BackEnd) {
    const PATH: &str = "/moderator";
    let appoint = |user: &str, member: &str, moderator: bool| {
        by(user, json!({"member": member, "moderator": moderator}))
    };
    let roles = || back_end.read("groups/club/members/eve")["roles"].take();
    set(back_end, "PUT", "club/roles/guest", json!({"permissions": []}));
    set(
        back_end,
        "PUT",
        "club/members/eve/roles",
        json!({"roles": ["guest"]}),
    );
    site.refuses(PATH, appoint("ann", "zed", true), 404, "zed is not");
    site.ok(PATH, appoint("ann", "eve", true));
    assert_eq!(roles(), json!(["guest", "moderator"]));
    site.refuses(PATH, appoint("eve", "bob", true), 403, "Only the creator");
    site.ok("/join-policy", by("eve", json!({})));
    site.ok(PATH, appoint("ann", "bob", true));
    site.refuses("/join-policy", by("bob", json!({"join": "closed"})), 403, "muted");
    site.ok(PATH, appoint("ann", "eve", false));
    assert_eq!(roles(), json!(["guest"]));
}

fn moderators_settings(site: &Site, back_end: &BackEnd) {
    let change =
        |user: &str, channel: &str| by(user, json!({"channel": channel, "seconds": 30, "join": "closed"}));
    for path in ["/slow-mode", "/join-policy", "/delete-channel"] {
        site.refuses(path, change("eve", "hall"), 403, "permission");
    }
    for path in ["/slow-mode", "/delete-channel"] {
        site.refuses(path, change("ann", "den"), 404, "no access");
    }
    let slow_mode = || site.ok("/slow-mode", by("ann", json!({"channel": "hall"})));
    let policy = || site.ok("/join-policy", by("ann", json!({})));
    assert_eq!(
        [slow_mode(), policy()],
        [json!({"seconds": 0}), json!({"join": "open"})]
    );
    site.ok("/slow-mode", change("ann", "hall"));
    site.ok("/join-policy", change("ann", "hall"));
    assert_eq!(
        [slow_mode(), policy()],
        [json!({"seconds": 30}), json!({"join": "closed"})]
    );
    site.ok("/delete-channel", change("ann", "hall"));
    assert!(back_end.read("groups/club/channels/hall")["error"].is_object());
}

/// Signing in is no way into the lobby past a ban or its closing.
fn signing_in(site: &Site, back_end: &BackEnd) {
    let before = users(back_end, "lobby");
    set(back_end, "PUT", "lobby/bans/mal", json!({}));
    site.ok("/enter", json!({"user": "mal"}));
    set(back_end, "PUT", "lobby/policy", json!({"join": "closed"}));
    site.ok("/enter", json!({"user": "raider"}));
    assert_eq!(users(back_end, "lobby"), before);
}
