//! Direct chats, blocks and the inbox.

use serde_json::{Value, json};

use super::messages::send;
use super::peer::Peer;
use super::{Cast, contains, with};

/// The texts of the next entries that an inbox yields for a channel.
fn texts(peer: &Peer, inbox: &str, channel: &Value, count: usize) -> Vec<Value> {
    let wanted = with(channel, json!({"event": "inbox_entry", "inbox": inbox}));
    (0..count)
        .map(|_| peer.event(&wanted)["entry"]["text"].take())
        .collect()
}

/// Each peer writes to the next one, which receives live, from the beginning and after a cursor, and then blocks the sender.
pub fn chat(cast: &Cast) {
    for (peer, next) in cast.pairs() {
        let (sender, recipient) = (json!({"user": peer.user}), json!({"user": next.user}));
        peer.refused("open_direct", &sender, "invalid_field");
        let chat = peer.call("open_direct", &recipient);
        next.expect("open_direct", &sender, &chat);
        next.call("inbox", &json!({"name": "live"}));
        send(peer, &chat, json!({"text": "one"}));
        assert_eq!(texts(next, "live", &chat, 1), ["one"], "{}", next.user);

        next.call("inbox", &json!({"name": "all", "from_beginning": true}));
        let cursor = next.event(&json!({"event": "inbox_cursor", "inbox": "all"}))["cursor"].take();
        next.call("block", &sender);
        next.expect("blocked", &json!({}), &json!([peer.user]));
        peer.refused("send", &with(&chat, json!({"text": "blocked"})), "forbidden");
        next.call("unblock", &sender);
        next.expect("blocked", &json!({}), &json!([]));
        send(peer, &chat, json!({"text": "two"}));

        next.call("inbox", &json!({"name": "resumed", "cursor": cursor}));
        assert_eq!(texts(next, "resumed", &chat, 1), ["two"], "{}", next.user);
        assert_eq!(texts(next, "live", &chat, 1), ["two"], "{}", next.user);
        assert_eq!(texts(next, "all", &chat, 2), ["one", "two"], "{}", next.user);
        let row = with(&chat, json!({"peer": peer.user, "last_text": "two"}));
        next.event_where(&json!({"event": "list"}), |list| contains(&list["rows"], &row));
        for cursor in [cursor, json!("ff"), json!("no cursor"), json!("")] {
            peer.refused(
                "inbox",
                &json!({"name": "invalid", "cursor": cursor}),
                "invalid_field",
            );
        }
    }
}

/// The inboxes that [`chat`] has opened report that a group has become a super group.
pub fn uncap(cast: &Cast) {
    let cap = |max: Option<u32>| {
        cast.stage
            .call("PATCH", "groups/crew", &json!({"members_max": max}))
    };
    let channel = json!({"group": "crew", "channel": "deck"});
    cast.peers[0].call("create_group", &channel);
    cast.peers[0].call("create_channel", &channel);
    cap(Some(10));
    for peer in &cast.peers {
        peer.call("join", &channel);
    }
    send(&cast.peers[0], &channel, json!({"text": "last"}));
    cap(None);
    for peer in &cast.peers {
        assert_eq!(texts(peer, "live", &channel, 1), ["last"], "{}", peer.user);
        peer.event(&with(
            &channel,
            json!({"event": "inbox_ended", "inbox": "live", "uncapped": true}),
        ));
    }
}

pub fn are_not_supported(cast: &Cast) {
    for peer in &cast.peers {
        peer.refused("inbox", &json!({"name": "live"}), "not_supported");
        for op in ["open_direct", "block", "unblock", "blocked"] {
            peer.refused(op, &json!({"user": "mayor"}), "not_supported");
        }
    }
}
