//! The review of shown push notifications.

use serde_json::{Value, json};

use super::{Cast, TOWN, with};

/// The shown notifications, each with its id, group, channel, epoch, seq and whether it is obsolete.
const SHOWN: [(&str, &str, &str, u32, u64, bool); 12] = [
    ("read", TOWN, "pushed", 1, 1, true),
    ("hidden", TOWN, "pushed", 1, 2, true),
    ("unread", TOWN, "pushed", 1, 3, false),
    ("deleted", TOWN, "pushed", 1, 4, true),
    ("last", TOWN, "pushed", 1, 5, false),
    ("before the last", TOWN, "pushed-last", 1, 1, false),
    ("last and deleted", TOWN, "pushed-last", 1, 2, true),
    ("in a hidden channel", TOWN, "pushed-hidden", 1, 1, true),
    ("of another epoch", TOWN, "pushed", 2, 3, true),
    ("in no channel", TOWN, "nowhere", 1, 1, true),
    ("in no group", "nowhere", "pushed", 1, 1, true),
    ("in a foreign group", "abroad", "pushed", 1, 1, true),
];

/// The channels of the shared group, with their numbers of messages.
const CHANNELS: [(&str, u64); 3] = [("pushed", 5), ("pushed-last", 2), ("pushed-hidden", 1)];

/// Each reason makes a notification obsolete, whether the list or a lookup shows it.
pub fn review(cast: &Cast) {
    let review_of = |shown: &[String]| json!({"shown": shown});
    let badge = |review: Value| review["badge"].as_u64().expect("a badge");
    let peers = cast.peers.iter();
    let badges: Vec<u64> = peers
        .map(|peer| badge(peer.call("review_notifications", &review_of(&[]))))
        .collect();
    fill_channels(cast);

    let payloads = SHOWN.map(|(id, group, channel, epoch, seq, _)| {
        json!({"id": id, "group": group, "channel": channel, "epoch": epoch, "seq": seq}).to_string()
    });
    let shown = [&[json!({"id": "test"}).to_string()], &payloads[..]].concat();
    let obsolete: Vec<&str> = SHOWN.iter().filter(|one| one.5).map(|one| one.0).collect();
    let (pushed, first) = (
        json!({"group": TOWN, "channel": "pushed"}),
        json!({"epoch": 1, "seq": 1}),
    );
    for (peer, before) in cast.peers.iter().zip(badges) {
        peer.call("mark_read", &with(&pushed, json!({"position": first})));
        peer.call("hide", &with(&pushed, json!({"epoch": 1, "seqs": [2]})));
        peer.call(
            "hide_channel",
            &json!({"group": TOWN, "channel": "pushed-hidden", "up_to": first}),
        );
        let wanted = json!({"obsolete": obsolete, "badge": before + 3});
        peer.expect("review_notifications", &review_of(&shown), &wanted);

        // More lookups than a session has requests in flight.
        let many = |count: usize| review_of(&vec![payloads[2].clone(); count]);
        peer.expect("review_notifications", &many(70), &json!({"obsolete": []}));
        peer.refused("review_notifications", &many(301), "invalid_field");
    }
    for (channel, _) in CHANNELS {
        cast.back_end("DELETE", &format!("/channels/{channel}"), &json!({}));
    }
}

fn fill_channels(cast: &Cast) {
    cast.stage
        .call("PUT", "groups/abroad", &json!({"creator": "mayor"}));
    for (channel, count) in CHANNELS {
        cast.channel(channel);
        for _ in 0..count {
            let path = format!("/channels/{channel}/messages");
            cast.back_end("POST", &path, &json!({"text": "news"}));
        }
    }
    for message in ["pushed/messages/1-4", "pushed-last/messages/1-2"] {
        cast.back_end("DELETE", &format!("/channels/{message}"), &json!({}));
    }
}
