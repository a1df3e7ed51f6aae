//! Threads, pinned messages and read receipts.

use serde_json::{Value, json};

use super::messages::send;
use super::peer::Peer;
use super::{Cast, contains, matches, with};

/// The methods that release 0.2 cannot serve.
pub const FOLLOWING: [&str; 3] = ["follow_thread", "unfollow_thread", "mark_thread_read"];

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

/// All peers follow a thread of the back end, read it and unfollow it. Each step is taken by all before any is checked, because list
/// updates take a second or two.
pub fn follow(cast: &Cast) {
    let (forum, path) = (cast.channel("forum"), "/channels/forum/messages");
    cast.back_end("POST", "/members", &json!({"users": ["zed"]}));
    let post = |fields| {
        cast.back_end(
            "POST",
            path,
            &with(&json!({"sender": "zed", "text": "hi"}), fields),
        )
    };
    let place = post(json!({}))["place"].take();
    let root = json!({"epoch": cast.peers[0].call("history", &forum)[0]["position"]["epoch"], "seq": 1});
    let thread = with(&forum, json!({"root": root}));
    let all = |op: &str, arguments: &Value| cast.peers.iter().for_each(|peer| drop(peer.call(op, arguments)));
    all("thread_list", &json!({}));
    all("chat", &forum);
    all("follow_thread", &thread);
    post(json!({"thread": place}));
    let users: Vec<&str> = cast.peers.iter().map(|peer| peer.user).collect();
    post(json!({"thread": place, "qualities": {"mentions": {"users": users}}}));
    listed(
        cast,
        &thread,
        json!({"following": true, "first_unread": 2, "unread": 2, "mentions": 1}),
    );
    let last = cast.peers[0].call("thread", &thread)["messages"][1]["position"]["seq"].take();
    // Reading the channel leaves the notification of a reply.
    all("mark_read", &with(&forum, json!({"position": root})));
    let push = with(
        &forum,
        json!({"id": "reply", "epoch": root["epoch"], "seq": last}),
    );
    let review = |obsolete: Value| {
        let (shown, wanted) = (
            json!({"shown": [push.to_string()]}),
            json!({"obsolete": obsolete}),
        );
        cast.peers
            .iter()
            .for_each(|peer| peer.expect("review_notifications", &shown, &wanted));
    };
    review(json!([]));
    all("mark_thread_read", &with(&thread, json!({"up_to": last})));
    listed(
        cast,
        &thread,
        json!({"last_reply": last, "first_unread": null, "unread": 0, "mentions": 0, "badge": 0}),
    );
    review(json!(["reply"]));
    let place = place.as_str().expect("a place");
    cast.back_end("DELETE", &format!("{path}/{place}"), &json!({}));
    let placeholder = json!({"position": root, "gone": "deleted", "replies": {"count": 2, "last": last}});
    for peer in &cast.peers {
        let chat = with(&forum, json!({"event": "chat"}));
        peer.event_where(&chat, |view| contains(&view["messages"], &placeholder));
        peer.forget_events();
        peer.call("unfollow_thread", &thread);
    }
    for peer in &cast.peers {
        peer.event_where(&json!({"event": "thread_list"}), |list| {
            !contains(&list["threads"], &thread)
        });
    }
}

/// Waits until each peer's list has this thread as its first, with the sums of all.
fn listed(cast: &Cast, thread: &Value, fields: Value) {
    let row = with(thread, fields);
    for peer in &cast.peers {
        let list = peer.event_where(&json!({"event": "thread_list"}), |list| {
            matches(&list["threads"][0], &row)
        });
        let threads = list["threads"].as_array().expect("an array");
        assert!(threads[0]["last_reply_ms"].is_u64(), "{}: {list}", peer.user);
        for count in ["unread", "mentions", "badge"] {
            let sum: u64 = threads.iter().filter_map(|one| one[count].as_u64()).sum();
            assert_eq!(list[count], sum, "{}: {list}", peer.user);
        }
    }
}

pub fn cannot_be_followed(cast: &Cast) {
    let thread = with(
        &cast.channel("forum"),
        json!({"root": {"epoch": 1, "seq": 1}, "up_to": 1}),
    );
    for peer in &cast.peers {
        for op in FOLLOWING {
            peer.refused(op, &thread, "not_supported");
        }
        peer.call("thread_list", &json!({}));
        peer.event(&json!({"event": "thread_list", "error": "not_supported"}));
    }
}
