//! Subscriptions across lanes, gaps, connections and rebuilt logs (§6.1 to §6.5).
use super::{entries, event, pending, publish, round_trip, sees, subscribe};
use crate::client::{EPOCH, Edge, NUMBER, Request, deliver};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    resuming(cases);
    ordering(cases);
    paging(cases);
    ending(cases);
    resubscribing(cases);
}

fn resuming(cases: &mut Cases) {
    cases.client("SU-6.1-M2/log-is-rebuilt-between-connections", |e| {
        subscribe(e)?;
        publish(e, 10, 11);
        sees(e, THIS, &entries([11]))?;
        e.disconnect();
        e.channel().rebuild(EPOCH + 1, 4);
        e.answer(&e.next_frame("Subscribe")?);
        publish(e, 4, 5);
        sees(
            e,
            THIS,
            &[
                event("entry", EPOCH, 11),
                event("gap", EPOCH + 1, 4),
                event("entry", EPOCH + 1, 5),
            ],
        )
    });
    for (name, start) in [("a-fence", "FullFence"), ("retention", "FullRetention")] {
        cases.client(format!("SU-6.1-M8/reconnects-after-{name}"), move |e| {
            subscribe(e)?;
            e.disconnect();
            e.channel().grow(20);
            let request = e.next_frame("Subscribe")?;
            e.reply(
                &request,
                e.execute(&request).remove(0).with("start", start).with("seq", 20),
            );
            e.barrier()?;
            publish(e, 20, 21);
            sees(e, THIS, &[event("gap", EPOCH, 20), event("entry", EPOCH, 21)])?;
            e.let_timers_fire()?;
            e.check(
                THIS,
                e.received("Sync").iter().all(|sync| sync.u64("seq") >= 20),
                "the client fetched the skipped entries",
            )
        });
    }
    cases
        .client("SU-6.1-M3/client-resumes-501-subscriptions", |e| {
            let count = spec::limit("RESUME_POSITIONS_MAX") as usize + 1;
            let calls: Check<Vec<_>> = (0..count)
                .map(|index| e.start("subscribe", table! { channel: format!("c{index}") }))
                .collect();
            calls?.into_iter().try_for_each(|call| e.result(call).map(drop))?;
            e.disconnect();
            e.session()?;
            e.under(
                THIS,
                e.wait("all subscriptions", || {
                    (e.peers.borrow()[e.current()].subscriptions.len() == count).then_some(())
                }),
            )
        })
        .also(&["SU-6.1-M7"]);
    cases.client("DL-6.2-M4/resumes-before-an-open-gap", |e| {
        subscribe(e)?;
        publish(e, 13, 14);
        e.expect("DL-6.2-M5", "Sync")?;
        e.disconnect();
        sees(e, THIS, &entries(11..=14))
    });
}

fn ordering(cases: &mut Cases) {
    cases.client("DL-6.2-M3/first-subscription-at-a-lagging-edge", |e| {
        e.channel().grow(8);
        e.call("subscribe", table! { epoch: EPOCH, seq: 10 })?;
        publish(e, 8, 11);
        sees(e, THIS, &entries([11]))
    });
    cases.client("DL-6.2-M3/both-lanes-carry-the-same-entries", |e| {
        let peer = subscribe(e)?.peer;
        e.send_to(peer, Stream::Bulk, &deliver(5, 13));
        sees(e, THIS, &entries(11..=13))?;
        publish(e, 11, 14);
        sees(e, THIS, &entries(11..=14))
    });
    cases.client("DL-6.2-M4/live-lane-overtakes-the-bulk-stream", |e| {
        let peer = subscribe(e)?.peer;
        publish(e, 20, 22);
        e.barrier()?;
        e.send_to(peer, Stream::Bulk, &deliver(10, 15));
        e.send_to(peer, Stream::Bulk, &deliver(15, 20));
        sees(e, THIS, &entries(11..=22))
    });
    cases.client("DL-6.2-M4/more-entries-than-the-reorder-buffer-holds", |e| {
        subscribe(e)?;
        (11..611)
            .step_by(100)
            .for_each(|prev| publish(e, prev, prev + 100));
        sees(e, THIS, &entries(11..=611))
    });
    cases.client("DL-6.2-M7/bulk-and-live-frames-overtake-subscribed", |e| {
        e.channel().grow(12);
        let (_, request) = pending(e, "subscribe", table! { epoch: EPOCH, seq: 10 }, "Subscribe")?;
        let subscribed = e.execute(&request).remove(0);
        publish(e, 12, 13);
        e.send_to(request.peer, Stream::Bulk, &deliver(10, 12));
        e.barrier()?;
        e.reply(&request, subscribed);
        sees(e, THIS, &entries(11..=13))
    });
    cases.client("CA-6.3-M1/buffered-entries-are-not-acked", |e| {
        subscribe(e)?;
        e.hold("Sync");
        // Either range is long enough for an immediate ack (CA-6.3-S1).
        publish(e, 100, 170);
        publish(e, 10, 80);
        sees(e, "DL-6.2-M4", &entries(11..=80))?;
        e.let_timers_fire()?;
        let early = e
            .received("ClientAck")
            .into_iter()
            .find(|ack| (ack.u64("epoch"), ack.u64("seq")) > (EPOCH, 80));
        e.equal(THIS, "acks beyond seq 80", early, Value::Null)
    });
    cases.client("CA-6.3-S1/acks-64-entries", |e| {
        subscribe(e)?;
        publish(e, 10, 74);
        e.fields(
            THIS,
            &e.expect(THIS, "ClientAck")?.frame,
            table! { channel: NUMBER, epoch: EPOCH },
        )
    });
}

fn paging(cases: &mut Cases) {
    cases.client("DL-6.2-M5/fetches-again-after-a-retryable-error", |e| {
        subscribe(e)?;
        publish(e, 12, 13);
        e.reply(&e.expect(THIS, "Sync")?, Frame::error_for(0, "unavailable"));
        sees(e, THIS, &entries(11..=13))
    });
    cases.client("SY-6.4-M3/client-fetches-a-gap-of-400-entries", |e| {
        subscribe(e)?;
        publish(e, 410, 411);
        sees(e, "DL-6.2-M5", &entries(11..=411))
    });
    cases.client("SY-6.4-M5/fills-a-gap-from-pages-of-one-entry", |e| {
        subscribe(e)?;
        e.channel().page_entries_max = 1;
        publish(e, 16, 17);
        sees(e, THIS, &entries(11..=17))
    });
    cases
        .client("MS-2.3-M5/client-reads-history-in-both-directions", |e| {
            e.channel().grow(9);
            e.equal(
                THIS,
                "the page before 5",
                e.call("history", table! { before: 5, limit: 2 })?,
                [3, 4],
            )?;
            e.equal(
                THIS,
                "the page after 5",
                e.call("history", table! { after: 5, limit: 2 })?,
                [6, 7],
            )
        })
        .needs("history");
}

fn end(e: &Edge, request: &Request, seq: u64, code: u32) {
    e.send(&frame!(Ended {
        request: request["request"],
        channel: NUMBER,
        epoch: EPOCH,
        seq,
        code
    }));
}

fn ending(cases: &mut Cases) {
    let ended_after = |last| [entries(11..=last), vec![table! { event: "ended" }]].concat();
    cases.client("EN-6.5-M2/bulk-entries-arrive-after-the-end", move |e| {
        let request = subscribe(e)?;
        end(e, &request, 12, spec::code("not_member"));
        // The fetch of the gap shows that the client has the `Ended`.
        e.reply(&e.expect("DL-6.2-M5", "Sync")?, Frame::error_for(0, "not_member"));
        e.barrier()?;
        e.send_to(request.peer, Stream::Bulk, &deliver(10, 14));
        sees(e, THIS, &ended_after(12))
    });
    cases.client("EN-6.5-M2/end-overtakes-subscribed", move |e| {
        e.channel().grow(10);
        let (_, request) = pending(e, "subscribe", table! {}, "Subscribe")?;
        let subscribed = e.execute(&request).remove(0);
        publish(e, 10, 11);
        end(e, &request, 11, spec::code("not_member"));
        e.barrier()?;
        e.reply(&request, subscribed);
        sees(e, THIS, &ended_after(11))
    });
    cases.client("EN-6.5-M3/end-of-an-earlier-subscription", |e| {
        let mut earlier = subscribe(e)?;
        e.answer(&pending(e, "unsubscribe", table! {}, "Unsubscribe")?.1);
        let current = subscribe(e)?.u64("request");
        if earlier["request"] == current {
            // A client may reuse ids.
            earlier.frame.set("request", !current);
        }
        end(e, &earlier, 10, spec::code("not_member"));
        publish(e, 10, 11);
        sees(e, THIS, &entries([11]))
    });
}

fn resubscribing(cases: &mut Cases) {
    for (name, code) in [
        ("a-kick", spec::code("not_member")),
        ("channel-unknown", spec::code("channel_unknown")),
        ("an-unknown-code", 599),
    ] {
        cases.client(format!("EN-6.5-M4/stays-unsubscribed-after-{name}"), move |e| {
            end(e, &subscribe(e)?, 10, code);
            e.hold("Subscribe");
            let resubscribed = || !e.held.borrow().is_empty();
            e.under(
                THIS,
                e.wait("the end", || {
                    (resubscribed() || !e.events("ended").is_empty()).then_some(())
                }),
            )?;
            e.let_timers_fire()?;
            e.check(THIS, !resubscribed(), "the client resubscribed")?;
            e.disconnect();
            round_trip(e)?;
            e.check(
                THIS,
                !resubscribed(),
                "the client resubscribed in the next session",
            )
        });
    }
    cases
        .client("EN-6.5-S1/resubscribes-after-a-retryable-code", |e| {
            end(e, &subscribe(e)?, 10, spec::code("store_failed"));
            let request = e.expect(THIS, "Subscribe")?;
            e.fields(THIS, &request, table! { epoch: EPOCH, seq: 10 })?;
            let subscribed = e.execute(&request).remove(0);
            publish(e, 10, 12);
            e.barrier()?;
            e.reply(&request, subscribed);
            sees(e, "DL-6.2-M7", &entries(11..=12))
        })
        .also(&["DL-6.2-M7"]);
}
