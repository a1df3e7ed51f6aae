//! Reactions, and the annotations of messages.

use serde_json::{Value, json};

use super::messages::send;
use super::peer::Peer;
use super::{Cast, TOWN, contains, with};

/// Each peer creates a capped group and writes a message. It and its neighbour react, and it edits the message.
pub fn react_and_edit(cast: &Cast) {
    for (owner, guest) in cast.pairs() {
        let group = format!("poll-{}", owner.user);
        let at = json!({"group": group, "channel": "wall"});
        let path = format!("groups/{group}");
        owner.call("create_group", &at);
        owner.call("create_channel", &at);
        cast.stage.call("PATCH", &path, &json!({"members_max": 10}));
        guest.call("join", &at);
        // A chat is a subscription, and a client has one per channel.
        owner.call("subscribe", &with(&at, json!({"from": "head"})));
        guest.call("chat", &at);
        let position = send(owner, &at, json!({"text": "vote"}));
        let thumb = with(&at, json!({"target": position, "reaction": "👍"}));
        let seqs = json!({"epoch": position["epoch"], "seqs": [position["seq"]]});
        let seqs = with(&at, seqs);

        owner.call("add_reaction", &thumb);
        shows(guest, &at, &json!([{"reaction": "👍", "count": 1, "own": false}]));
        guest.call("add_reaction", &thumb);
        shows(guest, &at, &json!([{"reaction": "👍", "count": 2, "own": true}]));
        let counts = json!({"reaction_counts": {"👍": 2}, "edited_ms": null});
        let publication = with(&counts, json!({"kind": "expand", "target": position["seq"]}));
        // `direct::chat` has opened the inbox.
        for (peer, event) in [(owner, "entry"), (guest, "inbox_entry")] {
            peer.event(&with(&at, json!({"event": event, "entry": publication})));
        }
        let own = json!({position["seq"].to_string(): ["👍"]});
        guest.expect("own_reactions", &seqs, &own);
        list_reactors(owner, guest, &thumb);

        owner.call("modify", &with(&thumb, json!({"text": "poll"})));
        let edit = owner.event(&with(&at, json!({"event": "entry", "entry": {"kind": "modify"}})));
        let edited = &edit["entry"]["edited_ms"];
        assert!(edited.is_u64(), "{}: {edit}", owner.user);
        let message = with(&counts, json!({"edited_ms": edited}));
        guest.expect("messages", &seqs, &json!([message]));

        guest.forget_events();
        guest.call("remove_reaction", &thumb);
        shows(guest, &at, &json!([{"count": 1, "own": false}]));
        guest.expect("own_reactions", &seqs, &json!({}));
        owner.call("clear_reaction", &thumb);
        shows(guest, &at, &json!([]));
        owner.call("unsubscribe", &at);

        let empty = with(&thumb, json!({"reaction": ""}));
        guest.refused("add_reaction", &empty, "invalid_field");
        guest.expect("allowed_reactions", &at, &Value::Null);
        let allowed = json!({"allowed": ["🎉"]});
        cast.stage.call("PUT", &format!("{path}/reactions"), &allowed);
        guest.poll("allowed_reactions", &at, |found| *found == allowed["allowed"]);
    }
}

#[track_caller]
fn shows(peer: &Peer, channel: &Value, reactions: &Value) {
    let chat = with(channel, json!({"event": "chat"}));
    let message = json!({"shown_reactions": reactions});
    peer.event_where(&chat, |chat| contains(&chat["messages"], &message));
}

fn list_reactors(owner: &Peer, guest: &Peer, reaction: &Value) {
    let first = guest.call("reactors", &with(reaction, json!({"limit": 1})));
    let other = if first["users"] == json!([owner.user]) {
        guest
    } else {
        owner
    };
    let rest = json!({"users": [other.user], "count": 2, "next": null});
    guest.expect(
        "reactors",
        &with(reaction, json!({"cursor": first["next"]})),
        &rest,
    );
}

pub fn are_not_supported(cast: &Cast) {
    let message = json!({"target": {"epoch": 1, "seq": 1}, "epoch": 1, "seqs": [1]});
    let args = with(
        &message,
        json!({"group": TOWN, "channel": "hall", "reaction": "👍"}),
    );
    for peer in &cast.peers {
        for op in ["add_reaction", "reactors", "own_reactions"] {
            peer.refused(op, &args, "not_supported");
        }
    }
}
