//! Annotations in a client's cache, and the order of its reactions (SPEC §5.15, §5.16).
use super::view::{
    EXPAND, MODIFY, RECALL, assert_gone, change, message, open, open_with_gap, post_after, scroll, showing,
};
use super::{Named, add};
use crate::client::{EPOCH, Edge};
use crate::prelude::*;

const LIKE: &str = "👍";

const CASES: &[Named] = &[
    ("AN-5.15-M5/only-edits-and-publications-replace", applies),
    ("CH-5.2-M11/takes-a-copy-with-annotations", takes_a_copy),
    ("RE-5.16-M9/removal-waits-for-the-addition", keeps_the_call_order),
];

pub fn cases(cases: &mut Cases) {
    add(cases, "reactions", CASES);
}

/// Gives an entry of the log annotations in which every number is `count`. An expansion becomes a publication.
fn annotate(e: &Edge, seq: u64, count: u64) {
    let mut entry = e.channel().entries[&seq].clone().with("keys", Value::Null);
    entry = entry.with("values", Value::Null).with("edited_ms", count);
    entry = entry.with("reactions", [LIKE]).with("reaction_counts", [count]);
    if entry["kind"] == EXPAND {
        entry = entry.with("sender_number", 0).with("client_message_id", 0);
    }
    e.channel().insert(entry.with("reactions_revision", count));
}

fn shown(count: u64) -> Value {
    table! { edited_ms: count, reactions: [table! { reaction: LIKE, count }] }
}

fn applies(e: &Edge) -> Check {
    open(e, 1)?;
    for (kind, seq) in [(EXPAND, 2), (MODIFY, 4)] {
        change(e, kind, 1, "new");
        annotate(e, 1, seq);
        annotate(e, seq, seq);
        e.fields(THIS, message(&post_after(e, seq - 1)?, 1), shown(seq))?;
    }
    change(e, EXPAND, 1, "v");
    e.fields(THIS, message(&post_after(e, 5)?, 1), shown(4))?;
    change(e, RECALL, 1, "");
    assert_gone(e, &post_after(e, 7)?, 1)
}

/// The first copy comes from an edge that drops annotations.
fn takes_a_copy(e: &Edge) -> Check {
    open_with_gap(e)?;
    change(e, MODIFY, 5, "new");
    post_after(e, 5)?;
    annotate(e, 5, 2);
    let (request, page) = scroll(e)?;
    e.reply(&request, page);
    e.fields(THIS, message(&showing(e, 4)?, 5), shown(2))
}

fn keeps_the_call_order(e: &Edge) -> Check {
    let call = |op: &str, reaction: &str| e.start(op, table! { epoch: EPOCH, seq: 1, reaction });
    e.hold("React");
    call("add_reaction", "❤\u{fe0f}")?;
    let mut request = e.expect(THIS, "React")?;
    let removal = call("remove_reaction", "❤")?;
    // The client may skip the retry of the addition, which the removal supersedes.
    let added = frame!(Reacted { revision: 1 }).with("count", 1);
    for response in [Frame::error_for(0, "unavailable"), added] {
        if request["action"] == 1 {
            e.let_timers_fire()?;
            e.check(THIS, e.take("React").is_none(), "two React frames are in flight")?;
            e.reply(&request, response);
            request = e.expect(THIS, "React")?;
        }
    }
    e.equal(THIS, "the last action", &request["action"], 2)?;
    e.reply(&request, frame!(Reacted { revision: 2 }));
    e.under(THIS, e.result(removal).map(drop))
}
