//! Unread counts and the live channel list.

use serde_json::{Value, json};

use super::messages::send;
use super::peer::Peer;
use super::{Cast, TOWN, contains, with};

/// Waits until the live list has a row.
#[track_caller]
pub fn listed(peer: &Peer, row: &Value) {
    peer.event_where(&json!({"event": "list"}), |list| contains(&list["rows"], row));
}

/// Read positions move forward and back, and the counts follow.
pub fn count_unread(cast: &Cast) {
    let town = json!({"group": TOWN});
    for (peer, next) in cast.pairs() {
        let name = format!("inbox-{}", next.user);
        let inbox = cast.channel(&name);
        let first = send(peer, &inbox, json!({"text": "one"}));
        let second = send(peer, &inbox, json!({"text": "two"}));
        send(
            peer,
            &inbox,
            json!({"text": "three", "mentions": {"users": [next.user]}}),
        );
        let counts = |unread: u64| {
            let found = next.call("unread_channels", &town);
            let wanted = json!({"channel": name, "unread": unread, "mentions": 1});
            assert!(contains(&found, &wanted), "{}: {found} lacks {wanted}", next.user);
        };
        counts(3);
        next.call("mark_read", &with(&inbox, json!({"position": second})));
        counts(1);
        next.call("mark_unread", &with(&inbox, json!({"position": first})));
        counts(2);
        // The SDK must use the generation that `mark_unread` has started.
        next.call("mark_read", &with(&inbox, json!({"position": second})));
        counts(1);

        next.call("channel_list", &json!({}));
        let row = json!({"unread": 1, "mentions": 1, "read_seq": 2, "last_text": "three"});
        listed(next, &with(&inbox, row));
        let totals = next.call("unread_groups", &json!({}));
        assert!(totals[0]["unread"].as_u64() > Some(1), "{}: {totals}", next.user);
        next.call("mark_all_read", &json!({}));
        next.expect(
            "unread_groups",
            &json!({}),
            &json!([{"group": TOWN, "unread": 0, "mentions": 0}]),
        );
    }
}

/// Pins, drafts and hidden channels. Each step is taken by all peers before any is checked, because list updates take a second or two.
pub fn arrange(cast: &Cast) {
    let (desk, shelf) = (cast.channel("desk"), cast.channel("shelf"));
    let last = send(&cast.peers[0], &shelf, json!({"text": "last"}));
    for peer in &cast.peers {
        peer.call("pin", &with(&desk, json!({"pinned": true})));
        peer.call("keep_draft", &with(&desk, json!({"text": peer.user})));
        peer.expect("draft", &desk, &json!(peer.user));
        peer.call("hide_channel", &with(&shelf, json!({"up_to": last})));
    }
    let arranged = with(&desk, json!({"pinned": true, "draft": true}));
    for peer in &cast.peers {
        peer.event_where(&json!({"event": "list"}), |list| {
            super::matches(&list["rows"][0], &arranged) && !contains(&list["rows"], &shelf)
        });
        peer.forget_events();
        peer.call("unhide_channel", &shelf);
    }
    for peer in &cast.peers {
        listed(peer, &with(&shelf, json!({"last_text": "last"})));
    }
}
