//! `Sync` and `History` (§6.4). A page may be short, so it is compared with the near end of the expected range.
use std::ops::RangeInclusive;

use super::{DELETE, EMPTY, Scene, other_epoch, pipeline};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    scenes! { cases:
        "SY-6.4-M1" forward_page_follows_the_anchor;
        "SY-6.4-M1" changes_and_holes_leave_no_gap;
        "SY-6.4-M2" backward_page_precedes_the_anchor;
        "SY-6.4-M2" anchor_zero_returns_the_newest_entries;
        "SY-6.4-M4" entry_above_the_page_size_is_returned;
        "SY-6.4-M6" page_describes_the_log;
        "SY-6.4-M6" empty_log_has_an_epoch;
        "SY-6.4-M7" forward_page_by_ts;
        "SY-6.4-M7" backward_page_by_ts;
        "SY-6.4-M8" sync_ignores_the_epoch;
        "SY-6.4-M8" sync_from_the_head_on_is_empty;
        "SY-6.4-M9" removed_run_is_skipped;
        "SY-6.4-M10" needed_bodies_are_kept;
        "SY-6.4-S2" edited_body_is_sent_once;
    }
}

fn before(anchor: u64) -> Frame {
    frame!(History {
        anchor,
        direction: "Before"
    })
}

fn page(t: &Scene, request: Frame, range: RangeInclusive<u64>) -> Check {
    let backward = request["direction"] == "Before";
    let (seqs, all) = (t.accepts(request)?.seqs(), Vec::from_iter(range));
    let count = seqs.len().clamp(1, all.len());
    t.equal(
        THIS,
        "the page's seqs",
        seqs,
        if backward {
            &all[all.len() - count..]
        } else {
            &all[..count]
        },
    )
}

fn forward_page_follows_the_anchor(t: &Scene) -> Check {
    let epoch = &t.fill(6)?[0]["epoch"];
    page(t, frame!(History), 1..=6)?;
    page(t, frame!(History { anchor: 2, limit: 3 }), 3..=5)?;
    page(
        t,
        frame!(Sync {
            epoch,
            seq: 2,
            limit: 3
        }),
        3..=5,
    )
}

fn changes_and_holes_leave_no_gap(t: &Scene) -> Check {
    t.ok(t.room.change(DELETE, &t.fill(2)?[1]))?;
    t.member("bob")?
        .ok(t.message(table! { targets: [t.name("bob")] }))?;
    t.post()?;
    page(t, frame!(History), 1..=5)?;
    page(t, before(0), 1..=5)
}

fn backward_page_precedes_the_anchor(t: &Scene) -> Check {
    t.fill(6)?;
    page(t, before(5).with("limit", 2), 3..=4)?;
    page(t, before(3), 1..=2)?;
    page(t, before(99).with("limit", 2), 5..=6)?;
    t.responds(before(1), table! { entries: EMPTY })
}

fn anchor_zero_returns_the_newest_entries(t: &Scene) -> Check {
    t.fill(4)?;
    page(t, before(0).with("limit", 2), 3..=4)?;
    t.post()?;
    page(t, before(0).with("limit", 2), 4..=5)
}

fn entry_above_the_page_size_is_returned(t: &Scene) -> Check {
    let body = "x".repeat(
        t.owner
            .welcome
            .u64("body_bytes_max")
            .min(spec::limit("BODY_BYTES_MAX")) as usize,
    );
    t.owner.post(&t.room, &body)?;
    t.owner.post(&t.room, &body)?;
    page(t, frame!(History), 1..=2)?;
    page(t, before(0), 1..=2)
}

fn page_describes_the_log(t: &Scene) -> Check {
    let ack = &t.fill(5)?[0];
    for request in [
        frame!(History),
        frame!(Sync {
            epoch: ack["epoch"],
            seq: 1
        }),
        before(5),
    ] {
        let page = t.accepts(request.with("limit", 2))?;
        let prev = page.u64("entries.0.seq").checked_sub(1);
        t.fields(
            THIS,
            &page,
            table! { channel: ack["channel"], epoch: ack["epoch"], prev, head: 5, oldest: 1 },
        )?;
    }
    Ok(())
}

fn empty_log_has_an_epoch(t: &Scene) -> Check {
    let page = t.accepts(frame!(History))?;
    t.check(THIS, page["epoch"] != 0, "the epoch is 0")?;
    t.fields(
        THIS,
        &page,
        table! { epoch: t.post()?["epoch"], prev: 0, head: 0, oldest: 1, entries: EMPTY },
    )
}

fn forward_page_by_ts(t: &Scene) -> Check {
    let acks = t.fill(5)?;
    let third = acks[2].u64("ts");
    for request in [frame!(History), frame!(Sync)] {
        for (ts, first) in [(1, 1), (third.saturating_sub(1), 3), (third, 4)] {
            page(t, request.clone().with("ts", ts), first..=5)?;
        }
        t.responds(request.with("ts", &acks[4]["ts"]), table! { entries: EMPTY })?;
    }
    Ok(())
}

fn backward_page_by_ts(t: &Scene) -> Check {
    let acks = t.fill(5)?;
    let third = acks[2].u64("ts");
    for (ts, last) in [(third, 2), (third.saturating_add(1), 3), (u64::MAX, 5)] {
        page(t, before(0).with("ts", ts), 1..=last)?;
    }
    t.responds(before(0).with("ts", &acks[0]["ts"]), table! { entries: EMPTY })
}

fn sync_ignores_the_epoch(t: &Scene) -> Check {
    let ack = &t.fill(2)?[0];
    for epoch in [0, other_epoch(ack)] {
        t.responds(
            frame!(Sync { epoch, seq: 1 }),
            table! { epoch: ack["epoch"], entries: [table! { seq: 2 }] },
        )?;
    }
    Ok(())
}

fn sync_from_the_head_on_is_empty(t: &Scene) -> Check {
    let ack = t.post()?;
    let (own, other) = (ack.u64("epoch"), other_epoch(&ack));
    for (epoch, seq) in [(own, 1), (own, 2), (own, u64::MAX), (other, 2)] {
        t.responds(
            frame!(Sync { epoch, seq }),
            table! { epoch: own, prev: 1, head: 1, entries: EMPTY },
        )?;
    }
    Ok(())
}

/// Sends a message, and edits it into the returned body with the seqs 2 to 11.
fn edit_often(t: &Scene) -> Check<String> {
    let (message, body) = (t.post()?, "x".repeat(6000));
    for _ in 0..10 {
        // Only an edit in a later millisecond supersedes another.
        t.pause(Duration::from_millis(2));
        t.ok(t.modify(&message, &body))?;
    }
    Ok(body)
}

fn needed_bodies_are_kept(t: &Scene) -> Check {
    let body = edit_often(t)?;
    // Each page is read without the flag afterwards, so that a cache cannot pass the omissions on.
    for skip_superseded in [true, false] {
        for request in [before(0), frame!(History), frame!(History { anchor: 8 })] {
            let page = t.accepts(request.with("skip_superseded", skip_superseded))?;
            for entry in page.list("entries") {
                let seq = entry.u64("seq");
                let is_superseded = entry.u64("edited_ms") > entry.u64("ts") >> 16;
                let may_omit = skip_superseded && seq > 1 && (is_superseded || page.seqs().contains(&1));
                let holds = entry["body"] == body || may_omit && entry["body"] == "";
                t.check(THIS, holds, format_args!("entry {seq} lacks its body"))?;
                t.equal(THIS, "the target", &entry["target"], u64::from(seq > 1))?;
                t.check(THIS, entry.bool("edited_ms"), "an entry lacks `edited_ms`")?;
            }
        }
    }
    Ok(())
}

fn edited_body_is_sent_once(t: &Scene) -> Check {
    edit_often(t)?;
    for (request, first, with_body) in [(before(0), 1, 1), (frame!(History { anchor: 1 }), 2, 11)] {
        let page = t.accepts(request.with("skip_superseded", true))?;
        t.equal(
            THIS,
            "the page's seqs",
            page.seqs(),
            Vec::from_iter(first..=11_u64),
        )?;
        let bodies = page.list("entries").iter().filter(|entry| entry["body"] != "");
        let seqs = Vec::from_iter(bodies.map(|entry| &entry["seq"]));
        t.equal(THIS, "the entries with a body", seqs, [with_body])?;
    }
    Ok(())
}

fn removed_run_is_skipped(t: &Scene) -> Check {
    let messages = t.fill(26)?;
    let deletions = Vec::from_iter(messages[1..].iter().map(|ack| t.room.change(DELETE, ack)));
    pipeline(&t.owner, &deletions)?;
    let last = t.post()?.u64("seq");
    let skipping = |request: Frame| request.with("limit", 5).with("skip_removed", true);
    // Only the older end of the run has a placeholder.
    page(t, skipping(before(last)), 1..=2)?;
    page(t, skipping(frame!(History { anchor: 1 })), last..=last)?;
    page(t, skipping(before(last + 1)), last - 4..=last)
}
