//! Search.

use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use super::messages::send;
use super::peer::Peer;
use super::{Cast, TOWN, matches, with};

/// The pause before a search is repeated, which keeps it below the default rate limit.
const PAUSE: Duration = Duration::from_millis(250);

/// Each peer finds the messages of all, in pages and with each filter. It needs the attachments of the previous step.
pub fn find(cast: &Cast) {
    let (stacks, annex) = (cast.channel("stacks"), cast.channel("annex"));
    let message = json!({"text": "Le Café de 東京都"});
    send(&cast.peers[0], &annex, message.clone());
    for peer in &cast.peers {
        send(peer, &stacks, message.clone());
    }
    let words = json!({"group": TOWN, "query": "CAF* 東京"});
    let on_stacks = with(&words, json!({"channels": ["stacks"]}));
    let everywhere = vec![json!({"message": message}); cast.peers.len() + 1];
    for peer in &cast.peers {
        // Once all are indexed, only a filter can exclude one.
        found(peer, &words, &everywhere);

        let history = peer.call("history", &stacks);
        let newest_first = history.as_array().expect("entries").iter().rev();
        let hit = |entry| json!({"channel": "stacks", "message": entry});
        let mut all: Vec<Value> = newest_first.map(hit).collect();
        let first = found(peer, &with(&on_stacks, json!({"limit": 1})), &all[..1]);
        let older = with(&on_stacks, json!({"cursor": first["next"]}));
        let rest = found(peer, &older, &all[1..]);
        assert!(rest["next"].is_null(), "{}: {rest}", peer.user);

        let ms = all[1]["message"]["ts_ms"].as_u64().expect("a time");
        let during = with(&on_stacks, json!({"since_ms": ms, "until_ms": ms + 1}));
        all.retain(|hit| hit["message"]["ts_ms"] == ms);
        found(peer, &during, &all);

        let files = json!({"group": TOWN, "sender": peer.user, "has_attachment": true});
        let file = json!({"sender": peer.user, "attachments": [{"name": "a b.bin"}]});
        found(peer, &files, &[json!({"message": file})]);
        peer.refused("search", &with(&words, json!({"query": "c*"})), "invalid_field");
    }
}

pub fn is_not_supported(cast: &Cast) {
    let query = json!({"group": TOWN, "query": "word"});
    for peer in &cast.peers {
        peer.refused("search", &query, "not_supported");
    }
}

/// Returns the first complete page with these hits. Indexing is asynchronous, and on a busy machine a shard can miss the deadline.
#[track_caller]
fn found(peer: &Peer, query: &Value, hits: &[Value]) -> Value {
    let wanted = json!({"hits": hits, "missing": 0, "unindexed": 0});
    peer.poll("search", query, |page| {
        let is_it = matches(page, &wanted);
        if !is_it {
            thread::sleep(PAUSE);
        }
        is_it
    })
}
