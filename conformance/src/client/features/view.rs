//! Steps for cases about a chat view. They keep the default log consistent, so a client may fetch any part of it.
use super::{reaches, requires};
use crate::client::{Edge, NUMBER, Request, entry};
use crate::prelude::*;

pub const MODIFY: u64 = 2;
pub const RECALL: u64 = 3;
pub const DELETE: u64 = 4;
pub const EXPAND: u64 = 5;
const BUSY: u64 = 1;

/// Opens the view, and waits until it shows the message `head`.
pub fn open(e: &Edge, head: u64) -> Check {
    e.channel().grow(head);
    e.start("chat", table! {})?;
    let is_subscribed = || {
        e.peers
            .borrow()
            .iter()
            .any(|peer| peer.subscriptions.contains_key(&NUMBER))
    };
    e.wait("a subscription", || is_subscribed().then_some(()))?;
    if head > 0 {
        showing(e, head)?;
    }
    e.barrier()
}

/// Opens a view with the messages 1, 2 and 5, in which 3 and 4 were skipped. `History` is held from then on.
pub fn open_with_gap(e: &Edge) -> Check<Value> {
    open(e, 2)?;
    e.hold("History");
    e.channel().grow(4);
    skip(e, 2, frame!(Skipped { messages: 2 }))?;
    post(e)
}

/// Scrolls down into the last gap. Returns the request and its page as of now, for the case to send.
pub fn scroll(e: &Edge) -> Check<(Request, Frame)> {
    e.start("load_newer", table! {})?;
    loop {
        let request = e.expect(THIS, "History")?;
        if request["direction"] == "After" {
            let page = e.execute(&request).remove(0);
            return Ok((request, page));
        }
        e.answer(&request);
    }
}

/// Skips the entries after `prev`.
pub fn skip(e: &Edge, prev: u64, skipped: Frame) -> Check {
    requires(e, &["Subscribe", "Resume"], "allow_skip")?;
    let log = e.channel();
    e.send(
        &skipped
            .with("channel", NUMBER)
            .with("epoch", log.epoch)
            .with("prev", prev)
            .with("seq", log.head)
            .with("reason", BUSY),
    );
    Ok(())
}

/// Delivers the log's entries after `prev`, up to `last`.
pub fn forward(e: &Edge, prev: u64, last: u64) {
    let log = e.channel();
    let entries = Vec::from_iter(log.entries.range(prev + 1..=last).map(|(_, entry)| entry));
    e.send(&frame!(Deliver {
        channel: NUMBER,
        epoch: log.epoch,
        prev,
        entries
    }));
}

/// Delivers a new message as a sentinel, and returns the view that has it and thus all earlier deliveries.
pub fn post(e: &Edge) -> Check<Value> {
    let head = e.channel().head;
    post_after(e, head)
}

/// Like [`post`], together with the entries after `prev`.
pub fn post_after(e: &Edge, prev: u64) -> Check<Value> {
    let seq = e.channel().head + 1;
    e.channel().grow(seq);
    forward(e, prev, seq);
    showing(e, seq)
}

/// Appends a change and rewrites its message, without delivering it. An expansion sets the only key, `k`.
pub fn change(e: &Edge, kind: u64, target: u64, text: &str) {
    let mut log = e.channel();
    let (seq, mut message) = (log.head + 1, log.entries[&target].clone());
    let mut change = entry(seq)
        .with("kind", kind)
        .with("target", target)
        .with("version", &message["version"])
        .with("body", "");
    for entry in [&mut message, &mut change] {
        match kind {
            MODIFY => entry.set("body", text),
            EXPAND => *entry = entry.clone().with("keys", ["k"]).with("values", [text]),
            _ => {
                entry.set("hole", kind - RECALL + 1);
                for field in ["body", "qualities", "keys", "values"] {
                    entry.set(field, Value::Null);
                }
            }
        }
    }
    log.insert(message.with("version", seq));
    log.insert(change);
}

pub fn showing(e: &Edge, seq: u64) -> Check<Value> {
    reaches(e, "chat", &format!("a view with message {seq}"), |view| {
        !message(view, seq).is_null()
    })
}

pub fn message(view: &Value, seq: u64) -> &Value {
    view.list("messages")
        .iter()
        .find(|message| message["seq"] == seq)
        .unwrap_or(&Value::Null)
}

/// Whether every shown message has the version and text that it has in the log.
pub fn is_current(e: &Edge, view: &Value) -> bool {
    let log = e.channel();
    view.list("messages").iter().all(|shown| {
        log.entries.get(&shown.u64("seq")).is_some_and(|stored| {
            shown["version"] == stored.u64("version") && shown["text"] == stored.str("body")
        })
    })
}

pub fn converges(e: &Edge) -> Check<Value> {
    reaches(e, "chat", "a view without stale messages", |view| {
        is_current(e, view)
    })
}

/// Asserts that a message is shown without content, or not at all.
pub fn assert_gone(e: &Edge, view: &Value, seq: u64) -> Check {
    let shown = message(view, seq);
    let is_empty = "text content_type mentions expansion.k reactions edited_ms"
        .split(' ')
        .all(|field| shown.get(field).is_default());
    e.check(
        THIS,
        shown.is_null() || shown.bool("gone") && is_empty,
        format_args!("a removed message is shown as {shown}"),
    )
}
