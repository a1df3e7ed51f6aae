//! Ranges that a client does not receive: retention, absence and skipping (SPEC §5.7, §6.7, §6.8).
use super::view::{
    MODIFY, RECALL, change, converges, message, open, open_with_gap, post, scroll, showing, skip,
};
use super::{Named, add, reaches, requires};
use crate::client::{EPOCH, Edge, NUMBER, deliver};
use crate::prelude::*;

/// The head after an absence. The newest page does not reach the cache from before it.
const FAR_HEAD: u64 = 400;

const CASES: &[Named] = &[
    (
        "RT-5.7-M5/does-not-scroll-into-removed-entries",
        does_not_scroll_into_removed,
    ),
    ("AB-6.7-M1/drops-the-abandoned-backlog", drops_the_backlog),
    ("AB-6.7-M2/missed-entries-are-not-loaded", |e| {
        assert_accounted(e, &come_back(e)?)
    }),
    (
        "AB-6.7-M2/short-pages-fill-a-gap-from-both-ends",
        fills_from_both_ends,
    ),
    ("AB-6.7-M4/empty-page-of-another-epoch", |e| {
        page_of_another_epoch(e, 0)
    }),
    ("AB-6.7-M4/page-of-another-epoch", |e| page_of_another_epoch(e, 3)),
    (
        "SK-6.8-M6/view-keeps-the-range-as-not-loaded",
        keeps_the_skipped_range,
    ),
    ("SK-6.8-M7/refetches-changed-messages", |e| {
        refetches(e, frame!(Skipped { changed: [1, 3] }))
    }),
    ("SK-6.8-M7/revalidate-overrides-changed", |e| {
        refetches(
            e,
            frame!(Skipped {
                changed: [2],
                revalidate: true
            }),
        )
    }),
    ("SK-6.8-M7/skip-overtakes-a-page", skip_overtakes_a_page),
];

pub fn cases(cases: &mut Cases) {
    add(cases, "chat", CASES);
    cases.client(
        "RT-5.7-M5/continues-a-gap-after-removed-entries",
        continues_after_removed,
    );
    let too_many = spec::limit("SKIPPED_CHANGES_MAX") + 1;
    for (name, changed) in [
        ("descending", vec![2, 1]),
        ("zero", vec![0]),
        ("after-prev", vec![FAR_HEAD + 1]),
        ("too-long", (1..=too_many).collect()),
    ] {
        cases.client(format!("SK-6.8-M5/refuses-changed-{name}"), move |e| {
            refuses_skip(e, &changed)
        });
    }
}

fn wait_for_entry(e: &Edge, seq: u64) -> Check<Vec<u64>> {
    reaches(e, "entry", &format!("entry {seq}"), |entry| entry["seq"] == seq)?;
    Ok(e.events("entry").iter().map(|entry| entry.u64("seq")).collect())
}

fn continues_after_removed(e: &Edge) -> Check {
    e.call("subscribe", table! {})?;
    e.channel().grow(9);
    e.channel().oldest = 6;
    e.channel().page_entries_max = 1;
    e.send(&deliver(8, 9));
    e.equal(THIS, "the entries", wait_for_entry(e, 9)?, [6, 7, 8, 9])?;
    e.let_timers_fire()?;
    let early = e
        .received("Sync")
        .iter()
        .filter(|sync| sync.u64("seq") < 5)
        .count();
    e.equal(THIS, "the number of requests for removed entries", early, 1)
}

fn does_not_scroll_into_removed(e: &Edge) -> Check {
    open_with_gap(e)?;
    e.channel().oldest = 5;
    e.release();
    e.call("load_older", table! {})?;
    e.equal(
        "AB-6.7-M2",
        "the unloaded ranges",
        post(e)?.list("not_loaded").len(),
        0,
    )?;
    let before = e.received("History").len();
    e.call("load_older", table! {})?;
    e.call("load_newer", table! {})?;
    e.barrier()?;
    // The anchors 0 and 1 request the newest page and `oldest`.
    let repeats = e.received("History")[before..]
        .iter()
        .any(|request| (2..=5).contains(&request.u64("anchor")));
    e.check(THIS, !repeats, "the client requested removed entries again")
}

/// Resumes a view far behind the head, at an edge that ignores `allow_skip`.
fn come_back(e: &Edge) -> Check<Value> {
    open(e, 2)?;
    e.disconnect();
    e.channel().grow(FAR_HEAD);
    e.channel().page_entries_max = 5;
    e.hold("Subscribe");
    let mut request = e.expect(THIS, "Subscribe")?;
    if request.bool("epoch") {
        e.reply(&request, e.execute(&request).remove(0));
        request = e.expect("AB-6.7-S1", "Subscribe")?;
    }
    e.fields("AB-6.7-S1", &request, table! { epoch: 0 })?;
    e.answer(&request);
    e.release();
    showing(e, FAR_HEAD)
}

fn drops_the_backlog(e: &Edge) -> Check {
    come_back(e)?;
    // The text distinguishes the delivery from a page with the same entry.
    e.send_to(
        e.current(),
        Stream::Bulk,
        &deliver(2, 3).with("entries.0.body", "backlog"),
    );
    post(e)?;
    e.let_timers_fire()?;
    e.check(
        THIS,
        message(&post(e)?, 3)["text"] != "backlog",
        "a delivery of the first subscription is shown",
    )?;
    assert_no_sync(e)
}

fn assert_no_sync(e: &Edge) -> Check {
    e.check(
        THIS,
        e.received("Sync").is_empty(),
        "the client fetched the omitted entries as a gap",
    )
}

/// Asserts that each message of the log is either shown or in an unloaded range.
fn assert_accounted(e: &Edge, view: &Value) -> Check {
    (1..=e.channel().head).try_for_each(|seq| {
        let is_unloaded = view
            .list("not_loaded")
            .iter()
            .any(|range| (range.u64("0")..=range.u64("1")).contains(&seq));
        e.check(
            THIS,
            is_unloaded == message(view, seq).is_null(),
            format_args!("message {seq} must be either shown or not loaded in {view}"),
        )
    })
}

fn fills_from_both_ends(e: &Edge) -> Check {
    open(e, 2)?;
    e.channel().grow(7);
    e.channel().page_entries_max = 2;
    skip(e, 2, frame!(Skipped { messages: 5 }))?;
    post(e)?;
    for (op, seq) in [("load_older", 6), ("load_newer", 4), ("load_older", 5)] {
        e.call(op, table! {})?;
        assert_accounted(e, &showing(e, seq)?)?;
    }
    Ok(())
}

fn page_of_another_epoch(e: &Edge, head: u64) -> Check {
    open_with_gap(e)?;
    e.channel().rebuild(EPOCH + 1, head);
    e.release();
    e.call("load_older", table! {})?;
    let is_new = |shown: &Value| shown["epoch"] == EPOCH + 1 && shown.u64("seq") <= head;
    reaches(e, "chat", "a view without messages of the old log", |view| {
        view.list("messages").iter().all(is_new)
    })
    .map(drop)
}

fn keeps_the_skipped_range(e: &Edge) -> Check {
    e.fields(THIS, &open_with_gap(e)?, table! { not_loaded: [[3, 4]] })?;
    e.let_timers_fire()?;
    assert_no_sync(e)
}

fn refetches(e: &Edge, skipped: Frame) -> Check {
    open(e, 3)?;
    change(e, MODIFY, 1, "new");
    change(e, RECALL, 3, "");
    e.channel().page_entries_max = 1;
    skip(e, 3, skipped)?;
    post(e)?;
    converges(e).map(drop)
}

fn skip_overtakes_a_page(e: &Edge) -> Check {
    open_with_gap(e)?;
    let (request, page) = scroll(e)?;
    change(e, RECALL, 3, "");
    skip(e, 5, frame!(Skipped { changed: [3] }))?;
    post(e)?;
    e.reply(&request, page);
    e.release();
    showing(e, 4)?;
    converges(e).map(drop)
}

/// Whether the client reconnects or drops the frame, it must not skip the entry.
fn refuses_skip(e: &Edge, changed: &[u64]) -> Check {
    let (prev, seq) = (FAR_HEAD, FAR_HEAD + 1);
    e.channel().grow(prev);
    e.call("subscribe", table! { allow_skip: true })?;
    requires(e, &["Subscribe", "Resume"], "allow_skip")?;
    e.channel().grow(seq + 1);
    e.send(&frame!(Skipped {
        channel: NUMBER,
        epoch: EPOCH,
        prev,
        seq,
        reason: 1,
        changed
    }));
    e.send(&deliver(seq, seq + 1));
    e.equal(THIS, "the entries", wait_for_entry(e, seq + 1)?, [seq, seq + 1])
}
