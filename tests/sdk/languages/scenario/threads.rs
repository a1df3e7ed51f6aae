//! Threads, pinned messages and read receipts.

use serde_json::{Value, json};

use super::messages::send;
use super::peer::Peer;
use super::{Cast, contains, with};

/// In each direct chat, one peer watches while the other replies, pins and reads. All act first, so that the delays of publication overlap.
pub fn reply_pin_and_read(cast: &Cast) {
    let acted: Vec<_> = cast.pairs().map(|(author, reader)| act(author, reader)).collect();
    for ((author, reader), [chat, root, last]) in cast.pairs().zip(&acted) {
        let event = |name: &str, fields: Value| with(&with(chat, json!({"event": name})), fields);
        let summary = json!({"text": "root", "replies": {"count": 2, "last": last["seq"]}});
        let aside = json!({"text": "aside", "thread_root": root["seq"], "uncounted": true});
        let aloud = json!({"text": "aloud", "thread_root": root["seq"], "uncounted": false});
        author.event(&event(
            "thread_view",
            json!({"messages": [summary, aside, aloud]}),
        ));
        let shown = author.event_where(&event("chat", json!({})), |view| {
            contains(&view["messages"], &aloud)
        });
        assert!(!contains(&shown["messages"], &aside), "{}: {shown}", author.user);

        let message = with(chat, json!({"root": root, "target": root}));
        let newest = json!({"messages": [aloud], "next": last["seq"]});
        reader.expect("thread", &with(&message, json!({"limit": 1})), &newest);
        let older = with(&message, json!({"before": last["seq"]}));
        reader.expect("thread", &older, &json!({"messages": [aside], "next": null}));
        reader.expect("threads", chat, &json!({"messages": [summary]}));

        let receipts = json!({reader.user: last});
        author.event(&event("receipts", json!({"receipts": receipts})));
        author.expect("receipts", chat, &receipts);

        let pins = author.event(&event("pins_view", json!({"messages": [{"text": "root"}]})));
        let pinned = &pins["messages"][0]["pinned_ms"];
        assert!(pinned.is_u64(), "{}: {pins}", author.user);
        reader.expect("pins", chat, &json!([{"pinned_ms": pinned}]));
        author.forget_events();
        reader.call("unpin_message", &message);
        author.event(&event("pins_view", json!({"messages": []})));
    }
    for (peer, [chat, ..]) in cast.peers.iter().zip(&acted) {
        let opted_out = json!({"enabled": true, "sharing": false});
        peer.expect(
            "share_receipts",
            &with(chat, json!({"sharing": false})),
            &opted_out,
        );
        peer.expect("receipt_sharing", chat, &opted_out);
        peer.refused("receipts", chat, "receipts_unavailable");
    }
}

/// Returns the chat, and the positions of the root and of the last reply.
fn act(author: &Peer, reader: &Peer) -> [Value; 3] {
    let chat = author.call("open_direct", &json!({"user": reader.user}));
    let root = send(author, &chat, json!({"text": "root"}));
    let thread = with(&chat, json!({"root": root}));
    author.call("chat", &with(&chat, json!({"hide_replies": true})));
    author.call("thread_view", &thread);
    author.call("pins_view", &chat);
    author.call("live_receipts", &chat);
    reader.call("reply", &with(&thread, json!({"text": "aside"})));
    let aloud = with(&thread, json!({"text": "aloud", "also_in_channel": true}));
    let last = reader.call("reply", &aloud)["position"].take();
    reader.call("pin_message", &with(&chat, json!({"target": root})));
    reader.call("mark_read", &with(&chat, json!({"position": last})));
    [chat, root, last]
}
