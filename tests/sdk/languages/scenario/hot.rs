//! Hot channels and presence: skipping, typists and viewers, and online states.

use std::time::Instant;

use serde_json::{Value, json};

use super::messages::send;
use super::peer::{Peer, TIMEOUT};
use super::{Cast, TOWN, contains, each, with};

/// Messages that are sent to one channel in a row. More than a notice delivers at the lowest `max_rate`.
const BURST: usize = 3;

/// Three channels go over their allowed rate: one with subscriptions that allow skipping, one with chat views, and one with chat
/// views that opt out. Two peers type in the last one meanwhile.
pub fn skip_and_type(cast: &Cast) {
    let [ticker, news, record] = ["ticker", "news", "record"].map(|name| {
        let channel = cast.channel(name);
        let path = format!("/channels/{name}/delivery");
        cast.back_end("PUT", &path, &json!({"max_rate": 2}));
        channel
    });
    for peer in &cast.peers {
        let skipping = json!({"from": "head", "allow_skip": true});
        peer.call("subscribe", &with(&ticker, skipping));
        peer.call("chat", &news);
        peer.call("chat", &with(&record, json!({"allow_skip": false})));
        peer.call("audience", &record);
    }
    let (typists, sender) = (&cast.peers[..2], &cast.peers[2]);
    let mut texts = Vec::new();
    let mut publish = |count: usize| {
        let burst: Vec<String> = (1..=count).map(|at| (texts.len() + at).to_string()).collect();
        for channel in [&ticker, &news, &record] {
            for text in &burst {
                send(sender, channel, json!({"text": text, "uncounted": true}));
            }
        }
        texts.extend(burst);
    };
    // A view subscribes in the background.
    publish(1);
    for peer in &cast.peers {
        newest_view(peer, &news, "1");
        newest_view(peer, &record, "1");
    }

    let is_skipped = |peer: &Peer| {
        peer.has_event(&with(&ticker, json!({"event": "skipped"})), |_| true)
            && peer.has_event(&news, |view| view["skipped"].as_u64() > Some(0))
    };
    let deadline = Instant::now() + TIMEOUT;
    while !cast.peers.iter().all(is_skipped) {
        assert!(Instant::now() < deadline, "not every peer reports a skip");
        for typist in typists {
            typist.call("typing", &record);
        }
        publish(BURST);
    }

    for peer in &cast.peers {
        sees_typists(peer, &record, typists);
        covers_the_log(peer, &ticker, texts.len());
        fills_its_gaps(peer, &news, &texts);
        let view = newest_view(peer, &record, &texts.len().to_string());
        let shown = (each(&view["messages"], "text"), &view["skipped"]);
        assert_eq!(shown, (json!(texts), &json!(0)), "{}", peer.user);
        peer.call("unsubscribe", &ticker);
        peer.forget_events();
    }
}

/// Waits for the first snapshot of a chat view that has a message.
fn newest_view(peer: &Peer, channel: &Value, text: &str) -> Value {
    peer.event_where(&with(channel, json!({"event": "chat"})), |view| {
        contains(&view["messages"], &json!({"text": text}))
    })
}

/// The audience names and counts the typists other than the peer itself, and has viewers.
fn sees_typists(peer: &Peer, channel: &Value, typists: &[Peer]) {
    let others = typists.iter().filter(|typist| typist.user != peer.user);
    let others: Vec<Value> = others.map(|typist| typist.user.into()).collect();
    let wanted = with(channel, json!({"event": "audience", "typing": others.len()}));
    peer.event_where(&wanted, |audience| {
        audience["typists"].as_array().map(Vec::len) == Some(others.len())
            && others.iter().all(|user| contains(&audience["typists"], user))
            && audience["viewers"].as_u64() > Some(1)
    });
}

/// The entries and skips of a subscription cover every sequence number once, in order.
fn covers_the_log(peer: &Peer, channel: &Value, head: usize) {
    let mut position = 0;
    while position < head as u64 {
        let event = peer.event(channel);
        if event["event"] == "entry" {
            position += 1;
            assert_eq!(event["entry"]["position"]["seq"], position, "{}", peer.user);
            continue;
        }
        let up_to = event["up_to"].as_u64().expect("a skip");
        assert_eq!(event["after"], position, "{}: {event}", peer.user);
        assert_eq!(event["messages"], up_to - position, "{}: {event}", peer.user);
        let reasons = json!(["busy", "slow", "overload"]);
        assert!(contains(&reasons, &event["reason"]), "{}: {event}", peer.user);
        position = up_to;
    }
}

/// Scrolling loads the skipped messages of a chat view.
fn fills_its_gaps(peer: &Peer, channel: &Value, texts: &[String]) {
    let shown = |view: &Value| view["messages"].as_array().map_or(0, Vec::len);
    let mut view = newest_view(peer, channel, &texts.len().to_string());
    while shown(&view) < texts.len() {
        peer.call("load_older", channel);
        let before = shown(&view);
        view = peer.event_where(channel, |later| shown(later) > before);
    }
    assert_eq!(each(&view["messages"], "text"), json!(texts), "{}", peer.user);
    assert_eq!(view["skipped"], 0, "{}", peer.user);
}

/// Online states need the group's consent. The mayor is a member without a session.
pub fn read_online(cast: &Cast) {
    let query = |next: &Peer| json!({"group": TOWN, "users": ["mayor", next.user, "stranger"]});
    for (peer, next) in cast.pairs() {
        peer.refused("online", &query(next), "forbidden");
    }
    cast.back_end("PUT", "/presence", &json!({"visible": true}));
    for (peer, next) in cast.pairs() {
        let states = json!(["offline", "online", "unknown"]);
        peer.poll("online", &query(next), |found| *found == states);
    }
}
