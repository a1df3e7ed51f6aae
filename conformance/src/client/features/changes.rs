//! Changed and hidden messages in a client's cache, and retries of changes and options (SPEC §5.2 to §5.4, §5.8).
use super::view::{
    DELETE, EXPAND, MODIFY, RECALL, assert_gone, change, converges, forward, is_current, message, open,
    open_with_gap, post, post_after, scroll, showing, skip,
};
use super::{Named, add, case_name, decimal, frame_of, latest, reaches, requires, vectors};
use crate::client::{EPOCH, Edge, NUMBER, entry};
use crate::prelude::*;

const CASES: &[Named] = &[
    ("CH-5.2-M10/applies-an-edit", applies_an_edit),
    (
        "CH-5.2-M10/ignores-a-change-that-the-copy-includes",
        ignores_an_included_change,
    ),
    ("CH-5.2-M10/waits-for-earlier-changes", waits_for_earlier_changes),
    ("CH-5.2-M11/takes-a-newer-copy", takes_a_newer_copy),
    (
        "CH-5.2-M11/takes-a-copy-with-the-missing-expansion",
        takes_the_missing_expansion,
    ),
    ("CH-5.2-M11/ignores-an-older-copy", |e| {
        e.fields(
            THIS,
            message(&overtake_page(e, MODIFY, 5)?, 5),
            table! { text: "new", version: 6 },
        )
    }),
    ("CH-5.2-M12/late-page-after-a-recall", |e| {
        assert_gone(e, &overtake_page(e, RECALL, 5)?, 5)
    }),
    ("CH-5.2-M12/late-page-after-a-deletion", |e| {
        assert_gone(e, &overtake_page(e, DELETE, 5)?, 5)
    }),
    ("CH-5.2-M12/late-edit-after-a-recall", late_edit),
    ("CH-5.2-M17/superseded-edit-keeps-the-body", superseded_edit),
    ("CH-5.3-M7/fetches-listed-blocks", |e| revalidates_blocks(e, 3)),
    ("CH-5.3-M7/continues-after-through", |e| revalidates_blocks(e, 1)),
    ("QU-5.4-M4/recall-clears-cached-options", |e| {
        clears_options(e, RECALL)
    }),
    ("QU-5.4-M4/deletion-clears-cached-options", |e| {
        clears_options(e, DELETE)
    }),
    ("AB-6.7-M3/edit-overtakes-its-message", |e| {
        e.fields(
            THIS,
            message(&overtake_page(e, MODIFY, 3)?, 3),
            table! { text: "new", version: 6 },
        )
    }),
    ("AB-6.7-M3/recall-overtakes-its-message", |e| {
        assert_gone(e, &overtake_page(e, RECALL, 3)?, 3)
    }),
    ("HI-5.8-M7/stays-hidden-after-an-edit", stays_hidden),
    ("HI-5.8-M7/hidden-on-another-device", |e| {
        reads_hidden(
            e,
            frame!(Hidden {
                epoch: EPOCH,
                seqs: [1],
                more: true
            }),
        )
    }),
    ("HI-5.8-M7/starts-over-in-another-epoch", |e| {
        reads_hidden(
            e,
            frame!(Hidden {
                epoch: EPOCH - 1,
                seqs: [2],
                more: true
            }),
        )
    }),
];

pub fn cases(cases: &mut Cases) {
    add(cases, "chat", CASES);
    for (file, vector) in vectors("timelines") {
        // The other vectors have pages that a client cannot be made to request. The cases above and in `gaps` replace them.
        let steps = vector.list("steps");
        if file == "changes" && steps.iter().all(|step| step["type"] == "Deliver") {
            let has_qualities = !vector["steps.0.fields.entries.0.qualities"].is_null();
            let clause = if has_qualities { "CH-5.2-M14" } else { "CH-5.2-M10" };
            cases
                .client(case_name(clause, &vector), move |e| play(e, &vector))
                .needs("chat");
        }
    }
    for (cause, is_lost) in [("an-error", false), ("a-lost-ack", true)] {
        cases
            .client(format!("CH-5.2-M6/same-change-after-{cause}"), move |e| {
                e.channel().grow(1);
                e.start("modify", table! { epoch: EPOCH, seq: 1, text: "new" })?;
                retries(
                    e,
                    frame!(Change {
                        target: 1,
                        kind: MODIFY,
                        body: "new"
                    }),
                    is_lost,
                )
            })
            .needs("changes");
        cases.client(format!("QU-5.4-M10/same-push-options-after-{cause}"), move |e| {
            e.start("send", table! { text: "hi", push_text: "preview", silent: true })?;
            retries(
                e,
                frame!(Send {
                    push_text: "preview",
                    silent: true
                }),
                is_lost,
            )
        });
    }
}

fn play(e: &Edge, vector: &Value) -> Check {
    open(e, 0)?;
    for step in vector.list("steps") {
        e.send(&frame_of(step)?.with("channel", NUMBER).with("epoch", EPOCH));
        for known in step.list("known.messages") {
            let (seq, version) = (
                decimal(&known["seq"]).unwrap_or_default(),
                decimal(&known["version"]),
            );
            let view = reaches(e, "chat", &format!("a view with {known}"), |view| {
                let shown = message(view, seq);
                shown["version"] == version || known.bool("hole") && shown.is_null()
            })?;
            if known.bool("hole") {
                assert_gone(e, &view, seq)?;
                continue;
            }
            let shown = message(&view, seq);
            let expected = table! { text: unhex(known.str("body")), content_type: known.str("qualities.content_type"), mentions: known.list("qualities.mentioned_users") };
            e.fields(THIS, shown, expected)?;
            let keys = known.list("keys").iter().map(|key| key.as_str().to_owned());
            e.equal(
                THIS,
                "the expansion",
                &shown["expansion"],
                Value::Table(keys.zip(known.list("values").iter().cloned()).collect()),
            )?;
        }
    }
    Ok(())
}

fn retries(e: &Edge, expected: Frame, is_lost: bool) -> Check {
    let first = e.expect(THIS, expected.name)?;
    e.fields(THIS, &first, expected.fields)?;
    match is_lost {
        true => e.disconnect(),
        false => e.reply(&first, Frame::error_for(0, "unavailable")),
    }
    let second = e.expect(THIS, expected.name)?;
    e.answer(&second);
    e.equal(
        THIS,
        "the retry",
        second.frame.with("request", 0),
        first.frame.with("request", 0),
    )
}

fn applies_an_edit(e: &Edge) -> Check {
    open(e, 2)?;
    change(e, MODIFY, 2, "new");
    let messages = [
        table! { text: "m1", version: 0 },
        table! { text: "new", version: 3 },
        table! { seq: 4 },
    ];
    e.fields(THIS, &post_after(e, 2)?, table! { messages })
}

/// Loads the entries 3 to 5, without the changes that follow them.
fn fill_gap(e: &Edge) -> Check<Value> {
    e.channel().page_entries_max = 3;
    let (request, page) = scroll(e)?;
    e.reply(&request, page);
    showing(e, 4)
}

fn ignores_an_included_change(e: &Edge) -> Check {
    open_with_gap(e)?;
    change(e, MODIFY, 3, "first");
    e.channel().grow(7);
    change(e, MODIFY, 3, "second");
    fill_gap(e)?;
    forward(e, 5, 7);
    e.fields(
        THIS,
        message(&showing(e, 7)?, 3),
        table! { text: "second", version: 8 },
    )
}

fn waits_for_earlier_changes(e: &Edge) -> Check {
    open(e, 2)?;
    for read in ["Changes", "ReadMessages", "History"] {
        e.hold(read);
    }
    change(e, EXPAND, 1, "v");
    skip(e, 2, frame!(Skipped { changed: [1] }))?;
    change(e, MODIFY, 1, "new");
    e.equal(
        THIS,
        "the version while a change is missing",
        message(&post_after(e, 3)?, 1).u64("version"),
        0,
    )?;
    e.release();
    showing(e, 1)?;
    e.fields(
        THIS,
        message(&converges(e)?, 1),
        table! { text: "new", expansion: table! { k: "v" } },
    )
}

/// The edit 3 is skipped, and loaded without a body after the edit 6, which has not arrived yet.
fn superseded_edit(e: &Edge) -> Check {
    open(e, 2)?;
    for read in ["Changes", "ReadMessages", "History"] {
        e.hold(read);
    }
    change(e, MODIFY, 2, "first");
    e.channel().grow(4);
    skip(
        e,
        2,
        frame!(Skipped {
            messages: 1,
            changed: [2]
        }),
    )?;
    post(e)?;
    change(e, MODIFY, 2, "second");
    let edit = e.channel().entries[&3].clone();
    let edited_ms = (edit.u64("ts") >> 16) + 1;
    e.channel()
        .insert(edit.with("body", "").with("edited_ms", edited_ms));
    e.channel().page_entries_max = 3;
    let (request, page) = scroll(e)?;
    e.reply(&request, page);
    requires(e, &["History"], "skip_superseded")?;
    let view = showing(e, 4)?;
    e.check(
        THIS,
        message(&view, 2)["text"] != "",
        "the message has lost its body",
    )
}

fn takes_a_newer_copy(e: &Edge) -> Check {
    open_with_gap(e)?;
    change(e, MODIFY, 5, "new");
    e.fields(
        THIS,
        message(&fill_gap(e)?, 5),
        table! { text: "new", version: 6 },
    )
}

fn takes_the_missing_expansion(e: &Edge) -> Check {
    open_with_gap(e)?;
    e.hold("ReadExpansion");
    e.channel().insert(entry(6).with("keys_elsewhere", true));
    e.channel().insert(
        entry(7)
            .with("kind", EXPAND)
            .with("target", 6)
            .with("body", "")
            .with("removed", ["large"]),
    );
    post_after(e, 5)?;
    e.channel().insert(
        entry(6)
            .with("version", 7)
            .with("keys", ["k"])
            .with("values", ["v"]),
    );
    let (request, page) = scroll(e)?;
    e.reply(&request, page);
    e.equal(
        THIS,
        "the expansion",
        &message(&showing(e, 4)?, 6)["expansion"],
        table! { k: "v" },
    )
}

/// Delivers a change before a page that was read earlier, and returns the view with both.
fn overtake_page(e: &Edge, kind: u64, target: u64) -> Check<Value> {
    open_with_gap(e)?;
    let (request, page) = scroll(e)?;
    change(e, kind, target, "new");
    let view = post_after(e, 5)?;
    let is_unloaded = view["not_loaded"] == [[3, 4]];
    let shows_change = !message(&view, 6).is_null() || is_unloaded && !message(&view, 3).is_null();
    e.check(
        "AB-6.7-M3",
        !shows_change,
        format_args!("a change is shown without its message in {view}"),
    )?;
    e.reply(&request, page);
    showing(e, 4)
}

/// The first edit was read after the recall and carries its hole. The second comes from an edge's cache.
fn late_edit(e: &Edge) -> Check {
    open(e, 1)?;
    change(e, MODIFY, 1, "");
    let first = e.channel().entries[&2].clone();
    e.channel().insert(first.with("hole", 1));
    change(e, MODIFY, 1, "secret");
    assert_gone(e, &post_after(e, 1)?, 1)
}

fn clears_options(e: &Edge, kind: u64) -> Check {
    e.channel().insert(entry(1).with(
        "qualities",
        table! { content_type: "poll", mentioned_users: ["cy"] },
    ));
    open(e, 1)?;
    e.fields(
        THIS,
        message(&showing(e, 1)?, 1),
        table! { content_type: "poll", mentions: ["cy"] },
    )?;
    change(e, kind, 1, "");
    assert_gone(e, &post_after(e, 1)?, 1)
}

/// The first and the last of three cached blocks change in a skip. Each `Versions` covers at most `blocks`.
fn revalidates_blocks(e: &Edge, blocks: u64) -> Check {
    let block = spec::limit("BLOCK_ENTRIES");
    let head = 2 * block + 1;
    open(e, 1)?;
    e.channel().grow(head);
    forward(e, 1, block + 1);
    forward(e, block + 1, head);
    showing(e, head)?;
    e.hold("ReadVersions");
    change(e, MODIFY, block, "new");
    change(e, MODIFY, head, "new");
    skip(e, head, frame!(Skipped { revalidate: true }))?;
    post(e)?;
    let refreshed = e.wait("a view without stale messages", || {
        while let Some(mut request) = e.take("ReadVersions") {
            let through = request
                .u64("to")
                .min(request.u64("from").saturating_add(blocks * block - 1));
            request.frame.set("to", through);
            e.answer(&request);
        }
        is_current(e, &latest(e, "chat")?).then_some(())
    });
    e.under(THIS, refreshed)
}

fn stays_hidden(e: &Edge) -> Check {
    open(e, 2)?;
    e.call("hide", table! { epoch: EPOCH, seqs: [1] })?;
    change(e, MODIFY, 1, "new");
    e.equal(
        THIS,
        "the shown messages",
        post_after(e, 2)?.column("messages", "seq"),
        [2, 4],
    )
}

fn reads_hidden(e: &Edge, first: Frame) -> Check {
    e.channel().hidden.extend([1, 3]);
    e.channel().grow(4);
    e.start("chat", table! {})?;
    e.reply(
        &e.expect("HI-5.8-S1", "ReadHidden")?,
        first.with("channel", NUMBER),
    );
    reaches(e, "chat", "a view of only the messages 2 and 4", |view| {
        view.column("messages", "seq") == [2, 4]
    })
    .map(drop)
}
