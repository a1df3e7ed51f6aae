//! Messages with their options, signals, changes, history and chat views.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::peer::Peer;
use super::{Cast, TOWN, contains, each, with};

/// More messages than a chat view of any SDK loads at first and with one further page.
const LONG_CHANNEL: usize = 620;

/// The channel to which all peers subscribe, and the position of each peer's first message there.
pub struct Hall {
    at: Value,
    first: BTreeMap<&'static str, Value>,
}

impl Hall {
    /// Waits until `peer` receives an entry.
    #[track_caller]
    fn delivered(&self, peer: &Peer, entry: &Value) {
        peer.event(&with(&self.at, json!({"event": "entry", "entry": entry})));
    }

    /// Asserts the current state of a message, as `peer` reads it.
    #[track_caller]
    fn shows(&self, peer: &Peer, position: &Value, entry: &Value) {
        let seqs = json!({"epoch": position["epoch"], "seqs": [position["seq"]]});
        peer.expect("messages", &with(&self.at, seqs), &json!([entry]));
    }
}

/// Sends a message and returns its position.
#[track_caller]
pub fn send(peer: &Peer, channel: &Value, message: Value) -> Value {
    peer.call("send", &with(channel, message))["position"].take()
}

/// Each peer sends a message with all options, and all others receive it unchanged.
pub fn send_with_options(cast: &Cast) -> Hall {
    let mut hall = Hall {
        at: cast.channel("hall"),
        first: BTreeMap::new(),
    };
    for peer in &cast.peers {
        peer.call("subscribe", &with(&hall.at, json!({"from": "head"})));
    }
    let welcome = send(&cast.peers[0], &hall.at, json!({"text": "welcome"}));
    for (peer, next) in cast.pairs() {
        let message = json!({
            "text": format!("<b>grüß</b> 你好 🎉 from {}\n\"quoted\"", peer.user),
            "content_type": "text/markdown",
            "quote": {"channel": null, "position": welcome},
            "mentions": {"all": true, "roles": ["regulars"], "user_groups": ["crew"], "users": [next.user]},
            "expansion": {"ключ": "значение"},
        });
        let mut keyed = with(&message, json!({"id": 7}));
        keyed["quote"] = json!({"position": welcome});
        peer.expect("query_send", &with(&hall.at, json!({"id": 7})), &Value::Null);
        let position = send(peer, &hall.at, keyed.clone());
        peer.expect(
            "send",
            &with(&hall.at, keyed),
            &json!({"position": position, "repeat": true}),
        );
        peer.expect("query_send", &with(&hall.at, json!({"id": 7})), &position);
        let other = with(&hall.at, json!({"id": 7, "text": "other"}));
        peer.refused("send", &other, "idempotency_conflict");

        let stored = json!({
            "position": position, "kind": "message", "sender": peer.user, "gone": null,
            "targets": [], "uncounted": false, "low_priority": false,
        });
        for reader in &cast.peers {
            hall.delivered(reader, &with(&message, stored.clone()));
        }
        let how = json!({"channel": "hall", "position": position, "sender": peer.user, "user": true});
        next.poll("mentions", &json!({"group": TOWN}), |page| {
            contains(&page["mentions"], &how)
        });
        hall.first.insert(peer.user, position);
    }
    for (peer, next) in cast.pairs() {
        let cursor = next.call("mentions", &json!({"group": TOWN}))["next"].take();
        let position = send(
            peer,
            &hall.at,
            json!({"text": "crew", "mentions": {"user_groups": ["crew"]}}),
        );
        let how =
            json!({"position": position, "all": false, "role": false, "user_group": true, "user": false});
        let newer = json!({"group": TOWN, "cursor": cursor});
        next.poll("new_mentions", &newer, |page| contains(&page["mentions"], &how));
    }
    hall
}

/// Checks that `push_text` and `silent` reach the cluster. Readers never see them, but a retry with other values is refused.
pub fn send_with_push_options(cast: &Cast, hall: &Hall) {
    for peer in &cast.peers {
        let message = json!({"id": 5_100, "text": "photo", "push_text": "Ein Foto 📷", "silent": true});
        let position = send(peer, &hall.at, message.clone());
        let retry = with(&hall.at, message);
        peer.expect("send", &retry, &json!({"position": position, "repeat": true}));
        for other in [json!({"push_text": "other"}), json!({"silent": false})] {
            peer.refused("send", &with(&retry, other), "idempotency_conflict");
        }
    }
}

/// Typing and custom signals. Each peer types in a channel of its own, because an edge names at most three typists.
pub fn signal(cast: &Cast) {
    let desk = |peer: &Peer| json!({"group": TOWN, "channel": format!("desk-{}", peer.user)});
    for peer in &cast.peers {
        cast.channel(&format!("desk-{}", peer.user));
    }
    for (peer, reader) in cast.all_pairs() {
        reader.call("subscribe", &with(&desk(peer), json!({"from": "head"})));
    }
    for (peer, next) in cast.pairs() {
        peer.call("typing", &desk(peer));
        let ring = json!({"group": TOWN, "content_type": "call", "text": "ring"});
        peer.call(
            "signal",
            &with(&ring, json!({"users": [next.user], "low_priority": false})),
        );
        let received = json!({"event": "signal", "channel": null, "sender": peer.user, "typing": false});
        next.event(&with(&ring, received));
    }
    for (peer, reader) in cast.all_pairs() {
        reader.event(&with(
            &desk(peer),
            json!({"event": "signal", "sender": peer.user, "typing": true}),
        ));
        reader.call("unsubscribe", &desk(peer));
    }
}

/// A targeted message that quotes another channel reaches its recipient alone.
pub fn target(cast: &Cast, hall: &Hall) {
    let original = send(&cast.peers[0], &cast.channel("notes"), json!({"text": "note"}));
    for (peer, next) in cast.pairs() {
        let message = json!({
            "text": "psst", "targets": [next.user], "uncounted": true, "low_priority": true,
            "quote": {"channel": "notes", "position": original},
        });
        let position = send(peer, &hall.at, message.clone());
        hall.delivered(next, &with(&message, json!({"position": position})));
        let is_bystander = |other: &&Peer| ![peer.user, next.user].contains(&other.user);
        for bystander in cast.peers.iter().filter(is_bystander) {
            hall.shows(bystander, &position, &json!({"text": "", "gone": "other"}));
        }
    }
}

/// Edits, reactions, extensions, recalls and deletions.
pub fn change(cast: &Cast, hall: &Hall) {
    for (peer, next) in cast.pairs() {
        let position = &hall.first[peer.user];
        let of_first = with(&hall.at, json!({"target": position}));
        let edit = json!({"text": "edited", "mentions": {"users": [peer.user]}});
        next.refused("modify", &with(&of_first, json!({"text": "forged"})), "forbidden");
        peer.call("modify", &with(&of_first, edit.clone()));
        hall.delivered(
            next,
            &json!({"kind": "modify", "target": position["seq"], "text": "edited"}),
        );
        hall.shows(next, position, &edit);

        let thumb = with(&of_first, json!({"reaction": "👍"}));
        peer.call("react", &thumb);
        next.call("react", &thumb);
        hall.shows(peer, position, &json!({"reactions": {"👍": 2}}));
        peer.call("unreact", &thumb);
        hall.shows(next, position, &json!({"reactions": {"👍": 1}}));

        let range = with(
            &hall.at,
            json!({"from": position, "to": position["seq"], "since": position["seq"]}),
        );
        next.expect(
            "changes",
            &range,
            &json!([{"position": position, "text": "edited"}]),
        );
        let version = next.call("changes", &range)[0]["version"].take();
        next.expect("versions", &range, &json!([{"block": 0, "version": version}]));

        // Give a message more expansion data than an entry carries inline.
        let large = send(
            peer,
            &hall.at,
            json!({"text": "large", "expansion": {"old": "1"}}),
        );
        let of_large = with(&hall.at, json!({"target": large}));
        let keys: BTreeMap<_, _> = (0..6)
            .map(|key| (format!("key-{key}"), "v".repeat(4_000)))
            .collect();
        peer.call(
            "expand",
            &with(&of_large, json!({"set": keys, "remove": ["old"]})),
        );
        assert_eq!(next.call("expansion", &of_large), json!(keys), "{}", next.user);

        peer.call("recall", &of_large);
        hall.delivered(next, &json!({"kind": "recall", "target": large["seq"]}));
        hall.shows(next, &large, &json!({"gone": "recalled", "text": ""}));
        peer.refused("modify", &with(&of_large, json!({"text": "late"})), "target_gone");
        next.call("delete", &of_first);
        hall.delivered(peer, &json!({"kind": "delete", "target": position["seq"]}));
        hall.shows(
            peer,
            position,
            &json!({"gone": "deleted", "text": "", "expansion": {}}),
        );
    }
    for peer in &cast.peers {
        peer.call("unsubscribe", &hall.at);
    }
}

/// Pages and subscriptions that start at a position or a time, and hidden messages.
pub fn read_history(cast: &Cast) {
    let log = cast.channel("log");
    let first = send(&cast.peers[0], &log, json!({"text": "one"}));
    // The back end's calls each take a TLS handshake, so the three messages have different milliseconds.
    for text in ["two", "three"] {
        cast.back_end("POST", "/channels/log/messages", &json!({"text": text}));
    }
    for peer in &cast.peers {
        let texts = |op, args| {
            each(
                &peer.call(op, &with(&with(&log, json!({"limit": 10})), args)),
                "text",
            )
        };
        let all = peer.call("history", &with(&log, json!({"limit": 10})));
        assert_eq!(
            each(&all, "text"),
            json!(["one", "two", "three"]),
            "{}",
            peer.user
        );
        assert_eq!(each(&all, "system"), json!([false, true, true]), "{}", peer.user);
        let between = all[0]["ts_ms"].as_u64().expect("a time") + 1;
        let (earlier, later) = (json!(["one"]), json!(["two", "three"]));
        for (op, args, wanted) in [
            ("history", json!({"limit": 2}), &later),
            ("history", json!({"before": 2}), &earlier),
            ("history", json!({"after": 1}), &later),
            ("history", json!({"before_ms": between}), &earlier),
            ("history", json!({"after_ms": between}), &later),
            ("sync", json!({"after": first}), &later),
            ("sync", json!({"after_ms": between}), &later),
        ] {
            assert_eq!(&texts(op, args.clone()), wanted, "{}: {op} {args}", peer.user);
        }
        for (from, text) in [
            (json!("first"), "one"),
            (first.clone(), "two"),
            (json!({"ms": between}), "two"),
        ] {
            peer.forget_events();
            peer.call("subscribe", &with(&log, json!({"from": from})));
            let entry = with(&log, json!({"event": "entry"}));
            assert_eq!(
                peer.event(&entry)["entry"]["text"],
                text,
                "{}: from {from}",
                peer.user
            );
            peer.event(&with(&entry, json!({"entry": {"text": "three"}})));
            peer.call("unsubscribe", &log);
        }
        peer.expect("hidden", &log, &json!([]));
        peer.call(
            "hide",
            &with(&log, json!({"epoch": first["epoch"], "seqs": [1, 3]})),
        );
        peer.expect("hidden", &log, &json!([1, 3]));
        peer.call("chat", &log);
        peer.event(&with(
            &log,
            json!({"event": "chat", "messages": [{"text": "two"}]}),
        ));
    }
}

/// A chat view of a long channel follows new messages, and fills its gap from both sides.
pub fn scroll(cast: &Cast) {
    let long = cast.channel("long");
    for seq in 1..=LONG_CHANNEL {
        send(
            &cast.peers[0],
            &long,
            json!({"text": seq.to_string(), "uncounted": true}),
        );
    }
    let view = with(&long, json!({"event": "chat"}));
    let shows = |event: &Value, text: &str| contains(&event["messages"], &json!({"text": text}));
    for peer in &cast.peers {
        peer.call("chat", &long);
        let newest = peer.event_where(&view, |event| shows(event, &LONG_CHANNEL.to_string()));
        let oldest = newest["messages"][0]["position"]["seq"].as_u64().expect("a seq");
        peer.call("load_older", &long);
        let older = peer.event_where(&view, |event| shows(event, &(oldest - 1).to_string()));
        assert!(!shows(&older, "1"), "{}: no gap is left", peer.user);
        peer.call("load_newer", &long);
        peer.event_where(&view, |event| shows(event, "1"));
    }
    send(&cast.peers[0], &long, json!({"text": "live", "uncounted": true}));
    for peer in &cast.peers {
        peer.event_where(&view, |event| shows(event, "live"));
        peer.forget_events();
    }
}

/// A cancelled send is stored at most once, and the client remains usable.
pub fn cancel(cast: &Cast) {
    for (peer, next) in cast.pairs() {
        let channel = cast.channel(&format!("cancel-{}", peer.user));
        let message = json!({"text": "maybe", "id": 1});
        peer.call("send_cancelled", &with(&channel, message.clone()));
        send(peer, &channel, message);
        send(peer, &channel, json!({"text": "after"}));
        let history = next.call("history", &with(&channel, json!({"limit": 10})));
        assert_eq!(each(&history, "text"), json!(["maybe", "after"]), "{}", peer.user);
    }
}
