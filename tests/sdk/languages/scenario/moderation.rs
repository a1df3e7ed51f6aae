//! Word lists, reports and bans.

use serde_json::{Value, json};

use super::messages::send;
use super::peer::Peer;
use super::{Cast, TOWN, contains, with};

/// In the year 2100.
const FUTURE_MS: u64 = 4_102_444_800_000;

/// Each peer creates a group with word lists. Its neighbour writes and reports there, and is banned.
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

        let position = send(owner, &board, json!({"text": "buy now"}));
        let message = with(&board, json!({"target": position}));
        guest.call("report", &with(&message, json!({"reason": "spam"})));
        let report = json!({"channel": "board", "position": position, "reasons": ["spam"]});
        owner.expect("reports", &board, &json!([report]));
        owner.call("close_report", &message);
        owner.expect("reports", &board, &json!([]));

        ban(owner, guest, &board);
    }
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
