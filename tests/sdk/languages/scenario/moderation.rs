//! Word lists, reports and bans.

use std::{env, fs};

use serde_json::{Value, json};

use super::messages::send;
use super::peer::Peer;
use super::{Cast, TOWN, contains, with};

/// In the year 2100.
const FUTURE_MS: u64 = 4_102_444_800_000;

/// Each peer creates a group with word lists. Its neighbour writes there, and is reported and banned.
pub fn ban_and_report(cast: &Cast) {
    for (action, word) in [("reject", "lottery"), ("mask", "darn")] {
        let list = json!({"action": action, "words": [word]});
        cast.stage
            .call("PUT", &format!("moderation/word-lists/{action}"), &list);
    }
    for (owner, guest) in cast.pairs() {
        let name = format!("forum-{}", owner.user);
        let board = json!({"group": name, "channel": "board"});
        owner.call("create_group", &board);
        owner.call("create_channel", &board);
        let policy = json!({"word_lists": ["reject", "mask"], "hook": null});
        cast.stage
            .call("PUT", &format!("groups/{name}/moderation"), &policy);
        guest.call("join", &board);
        guest.call("chat", &board);

        let error = guest.until_refused("send", &with(&board, json!({"text": "a lottery"})));
        assert_eq!(error["code"], "rejected", "{}", guest.user);
        assert_eq!(
            error["reason"], "the text contains a blocked word",
            "{}",
            guest.user
        );
        let position = send(guest, &board, json!({"text": "darn it"}));
        shows(guest, &board, "**** it");
        let message = with(&board, json!({"target": position}));
        guest.call("modify", &with(&message, json!({"text": "oh darn"})));
        shows(guest, &board, "oh ****");

        let position = send(guest, &board, json!({"text": "buy now"}));
        let message = with(&board, json!({"target": position}));
        owner.call("report", &with(&message, json!({"reason": "spam"})));
        let report = json!({"channel": "board", "position": position, "reasons": ["spam"]});
        owner.expect("reports", &board, &json!([report]));
        owner.call("close_report", &message);
        owner.expect("reports", &board, &json!([]));

        // Releases up to 0.2.0 keep neither evidence nor reasons.
        if env::var_os("THRONG_RELEASED").is_none() {
            read_evidence(cast, owner, guest, &board);
            give_reasons(cast, owner, guest, &board);
        }
        ban(owner, guest, &board);
    }
}

/// The report of the guest's file outlasts its recall.
fn read_evidence(cast: &Cast, owner: &Peer, guest: &Peer, board: &Value) {
    let (source, saved) = (
        cast.stage.dir().join("offer"),
        cast.stage.dir().join(format!("evidence-{}", owner.user)),
    );
    fs::write(&source, "cheap").expect("written");
    guest.call(
        "upload",
        &with(
            board,
            json!({"path": source, "media_type": "image/png", "width": 4, "text": "look"}),
        ),
    );
    let is_last = |entries: &Value| {
        entries
            .as_array()
            .and_then(|all| all.last())
            .is_some_and(|last| last["text"] == "look")
    };
    let entries = owner.poll("history", board, is_last);
    let entry = entries.as_array().and_then(|all| all.last()).expect("an entry");
    let message = with(board, json!({"target": entry["position"]}));
    owner.call("report", &with(&message, json!({"reason": "illegal"})));
    guest.call("recall", &message);

    let id = &entry["attachments"][0]["id"];
    let report =
        json!({"sender": guest.user, "texts": ["look"], "attachments": [{"id": id, "name": "offer"}]});
    for (filter, found) in [
        (
            json!({"reasons": ["spam", "illegal"], "sender": guest.user}),
            json!([report]),
        ),
        (json!({"reasons": ["spam"]}), json!([])),
        (json!({"sender": owner.user}), json!([])),
    ] {
        owner.expect("reports", &with(board, filter), &found);
    }
    owner.call(
        "download",
        &with(&message, json!({"file": id, "path": saved, "reported": true})),
    );
    assert_eq!(fs::read(&saved).expect("saved"), b"cheap", "{}", owner.user);
}

fn give_reasons(cast: &Cast, owner: &Peer, guest: &Peer, board: &Value) {
    let too_long = with(
        board,
        json!({"user": guest.user, "seconds": 60, "reason": "r".repeat(513)}),
    );
    for op in ["kick", "mute", "ban"] {
        owner.refused(op, &too_long, "invalid_field");
    }
    owner.call("ban", &with(board, json!({"user": "troll", "reason": "links"})));
    owner.expect("bans", board, &json!([{"by": owner.user, "reason": "links"}]));
    let path = format!("groups/forum-{}/bans/troll", owner.user);
    cast.stage.call("PUT", &path, &json!({"locked": true}));
    owner.expect("bans", board, &json!([{"by": null, "locked": true}]));
    cast.stage.call("DELETE", &path, &Value::Null);
}

#[track_caller]
fn shows(peer: &Peer, channel: &Value, text: &str) {
    let chat = with(channel, json!({"event": "chat"}));
    peer.event_where(&chat, |chat| contains(&chat["messages"], &json!({"text": text})));
}

/// Each ban replaces the one before, and the last one deletes the guest's message.
fn ban(owner: &Peer, guest: &Peer, board: &Value) {
    let of_guest = with(board, json!({"user": guest.user}));
    // The start of Unix time is in the past, although 0 is a permanent ban on the wire.
    for invalid in [json!({"until_ms": 0}), json!({"delete_messages": 86_401})] {
        owner.refused("ban", &with(&of_guest, invalid), "invalid_field");
    }
    let end = |terms: Value| {
        owner.call("ban", &with(&of_guest, terms));
        let bans = owner.call("bans", board);
        assert_eq!(bans[0]["user"], guest.user, "{}", owner.user);
        bans[0]["until_ms"].as_u64()
    };
    assert_eq!(
        end(json!({"until_ms": FUTURE_MS})),
        Some(FUTURE_MS),
        "{}",
        owner.user
    );
    let soon = end(json!({"seconds": 600}));
    assert!(soon.is_some_and(|ms| ms < FUTURE_MS), "{}", owner.user);
    assert_eq!(end(json!({"delete_messages": 3_600})), None, "{}", owner.user);
    guest.refused("join", board, "forbidden");
    let deleted = json!({"kind": "delete"});
    owner.poll("history", board, |entries| contains(entries, &deleted));

    owner.call("ban", &with(board, json!({"user": "stranger"})));
    owner.expect(
        "bans",
        &with(board, json!({"limit": 1})),
        &json!([{"until_ms": null}]),
    );
    owner.call("unban", &of_guest);
    owner.expect("bans", board, &json!([{"user": "stranger"}]));
}

pub fn are_not_supported(cast: &Cast) {
    let target = json!({"epoch": 1, "seq": 1});
    let args = json!({"group": TOWN, "channel": "hall", "user": "mayor", "target": target, "reason": "spam"});
    for peer in &cast.peers {
        for op in ["ban", "unban", "bans", "report", "reports", "close_report"] {
            peer.refused(op, &args, "not_supported");
        }
    }
}
