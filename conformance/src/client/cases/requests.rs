//! Requests, retries, errors and limits (§4.1, §5.1, §5.14, §8, §9).
use super::{pending, pending_send, round_trip};
use crate::client::{EPOCH, Edge, NUMBER, Request};
use crate::prelude::*;

/// A code that §8 does not have.
const UNKNOWN_CODE: u64 = 999;
const RETRY_AFTER_MS: u64 = 800;
/// Allows for timers that round down.
const TIMER_SLACK_MS: u64 = 50;

type Setback = fn(&Edge, &Request);

/// The ways in which an attempt can need a retry.
const SETBACKS: [(&str, Setback); 3] = [
    ("a-lost-response", |e, request| {
        e.execute(request);
        e.disconnect();
    }),
    ("unavailable", |e, request| {
        e.reply(request, Frame::error_for(0, "unavailable"))
    }),
    ("a-rate-limit", |e, request| {
        e.reply(request, rate_limited("user", "message"))
    }),
];

pub fn cases(cases: &mut Cases) {
    matching(cases);
    for (name, setback) in SETBACKS {
        cases.client(format!("SE-5.1-M1/same-send-after-{name}"), move |e| {
            retried_send(e, setback)
        });
        cases
            .client(format!("RQ-4.1-M7/last-draft-wins-after-{name}"), move |e| {
                overwritten_draft(e, setback)
            })
            .needs("drafts");
    }
    errors(cases);
    pacing(cases);
    overload(cases);
    cases.client("FI-5.14-M9/next-send-follows-a-rejection", rejected_send);
    cases
        .client("FI-5.14-S1/retries-in-order", send_under_review)
        .also(&["SE-5.1-M1"]);
}

fn rate_limited(scope: &str, kind: &str) -> Frame {
    frame!(Error {
        code: spec::code("rate_limited"),
        class: "Retryable",
        scope,
        kind,
        retry_after_ms: RETRY_AFTER_MS,
        limited_for_ms: RETRY_AFTER_MS
    })
}

fn ack(seq: u64) -> Frame {
    frame!(Ack {
        channel: NUMBER,
        epoch: EPOCH,
        seq
    })
}

/// Starts `count` requests, and responds only once the client has sent as many as it will.
fn burst(e: &Edge, count: usize) -> Check {
    e.hold("Join");
    let calls: Check<Vec<_>> = (0..count)
        .map(|index| e.start("join", table! { group: format!("g{index}") }))
        .collect();
    let first = e.next_frame("Join")?;
    e.let_timers_fire()?;
    e.answer(&first);
    e.release();
    calls?.into_iter().try_for_each(|call| e.result(call).map(drop))
}

fn matching(cases: &mut Cases) {
    cases
        .client("RQ-4.1-M1/client-never-uses-id-0", |e| {
            round_trip(e)?;
            e.disconnect();
            round_trip(e)
        })
        .also(&["RQ-4.1-M6"]);
    cases.client(
        "RQ-4.1-M2/client-gives-100-concurrent-requests-distinct-ids",
        |e| burst(e, 100),
    );
    cases.client("LM-9.1-M1/keeps-to-3-requests-in-flight", |e| {
        e.defaults().welcome.set("requests_in_flight_max", 3);
        burst(e, 10)
    });
    cases.client("LM-9.1-M1/adopts-the-limit-of-a-new-session", |e| {
        round_trip(e)?;
        e.defaults().welcome.set("requests_in_flight_max", 1);
        e.disconnect();
        burst(e, 4)
    });
    cases.client("RQ-4.1-M5/responses-in-reverse-order", |e| {
        let mut sends = Vec::new();
        for head in [10, 20, 30] {
            let channel = format!("c{head}");
            let (call, request) = pending(e, "send", table! { channel, text: "hello" }, "Send")?;
            e.defaults().log(request.str("group"), &channel).grow(head);
            sends.push((call, request, head));
        }
        sends.iter().rev().for_each(|(_, request, _)| e.answer(request));
        sends.iter().try_for_each(|(call, _, head)| {
            e.fields(THIS, &e.under(THIS, e.result(*call))?, table! { seq: head + 1 })
        })
    });
    for (name, stray) in [("ack", ack(99)), ("error", Frame::error_for(0, "forbidden"))] {
        cases.client(format!("RQ-4.1-M5/ignores-a-stray-{name}"), move |e| {
            let (send, request) = pending_send(e)?;
            // The same id in 32 bits.
            e.send(&stray.clone().with("request", request.u64("request") ^ (1 << 40)));
            e.under(THIS, e.barrier())?;
            e.answer(&request);
            e.fields(THIS, &e.under(THIS, e.result(send))?, table! { seq: 1 })
        });
    }
}

fn retried_send(e: &Edge, setback: Setback) -> Check {
    let message =
        table! { text: "hello", content_type: "text/markdown", expansion: table! { colour: "red" } };
    let (send, first) = pending(e, "send", message, "Send")?;
    // A client that reads the clock of the next session gets another time.
    e.defaults().clock_lag_ms = 5_000;
    setback(e, &first);
    let retry = e.expect("RQ-4.1-S1", "Send")?;
    for field in [
        "client_message_id",
        "first_attempt_ms",
        "body",
        "qualities",
        "keys",
        "values",
    ] {
        e.equal(THIS, field, retry.get(field), first.get(field))?;
    }
    e.answer(&retry);
    e.fields(THIS, &e.result(send)?, table! { epoch: EPOCH, seq: 1 })
}

fn rejected_send(e: &Edge) -> Check {
    let (first, request) = pending_send(e)?;
    let later = e.start("send", table! { text: "later" })?;
    e.reply(&request, Frame::error_for(0, "rejected"));
    let outcome = e.under(THIS, e.outcome(first))?;
    e.check(THIS, !outcome["error"].is_null(), "the rejected send succeeded")?;
    e.fields(THIS, &e.under(THIS, e.result(later))?, table! { seq: 1 })?;
    e.equal(THIS, "sends", e.received("Send").len(), 2)
}

fn send_under_review(e: &Edge) -> Check {
    let (first, request) = pending_send(e)?;
    e.hold("Send");
    e.reply(
        &request,
        Frame::error_for(0, "under_review").with("retry_after_ms", RETRY_AFTER_MS),
    );
    e.barrier()?;
    let later = e.start("send", table! { text: "later" })?;
    let retry = e.expect(THIS, "Send")?;
    e.equal(THIS, "the body of the next send", &retry["body"], "hello")?;
    for field in ["client_message_id", "first_attempt_ms"] {
        e.equal("SE-5.1-M1", field, retry.get(field), request.get(field))?;
    }
    e.answer(&retry);
    e.release();
    e.fields(THIS, &e.result(first)?, table! { seq: 1 })?;
    e.fields(THIS, &e.result(later)?, table! { seq: 2 })
}

fn overwritten_draft(e: &Edge, setback: Setback) -> Check {
    let (old, first) = pending(e, "keep_draft", table! { text: "old" }, "KeepChannel")?;
    let new = e.start("keep_draft", table! { text: "new" })?;
    round_trip(e)?;
    let drafts = || {
        Vec::from_iter(
            e.received("KeepChannel")
                .iter()
                .map(|frame| frame.str("draft").to_owned()),
        )
    };
    e.equal(THIS, "the writes before the first response", drafts(), ["old"])?;
    setback(e, &first);
    e.outcome(old)?;
    e.result(new)?;
    e.let_timers_fire()?;
    let mut written = drafts();
    written.dedup();
    e.equal(THIS, "the order of the writes", written, ["old", "new"])
}

/// Asserts that a rejected command fails, and is not retried by a timer or in the next session.
fn fails_for_good(e: &Edge, op: &str, name: &'static str, error: &Frame) -> Check {
    let (call, request) = pending(e, op, table! { text: "hello" }, name)?;
    e.hold(name);
    e.reply(&request, error.clone());
    let retried = || !e.held.borrow().is_empty();
    let failed =
        || e.reply_to(call).is_some_and(|reply| !reply["error"].is_null()) || !e.events("ended").is_empty();
    e.under(
        THIS,
        e.wait("the failure of the command", || {
            (failed() || retried()).then_some(())
        }),
    )?;
    e.let_timers_fire()?;
    e.check(THIS, !retried(), format_args!("the client retried the {name}"))?;
    e.disconnect();
    round_trip(e)?;
    e.check(
        THIS,
        !retried(),
        format_args!("the client retried the {name} in the next session"),
    )
}

fn errors(cases: &mut Cases) {
    let fatal = [
        (
            "ER-8.1-M1/unknown-fatal-code",
            frame!(Error {
                code: UNKNOWN_CODE,
                class: "Fatal"
            }),
        ),
        (
            "ER-8.1-M2/unknown-class",
            frame!(Error {
                code: UNKNOWN_CODE,
                class: 9
            }),
        ),
        (
            "ER-8.1-M2/unknown-class-of-a-retryable-code",
            Frame::error_for(0, "unavailable").with("class", 255),
        ),
        (
            "ER-8.1-M3/muted-send-with-a-retry-delay",
            Frame::error_for(0, "muted").with("retry_after_ms", 10),
        ),
        (
            "ER-8.1-M3/send-that-is-too-old",
            Frame::error_for(0, "retry_too_old"),
        ),
    ];
    for (name, error) in fatal {
        cases.client(name, move |e| fails_for_good(e, "send", "Send", &error));
    }
    cases.client("ER-8.1-M3/rejected-subscription", |e| {
        fails_for_good(e, "subscribe", "Subscribe", &Frame::error_for(0, "not_member"))
    });
    cases.client("ER-8.1-M1/unknown-retryable-code", |e| {
        let (send, request) = pending_send(e)?;
        e.reply(
            &request,
            frame!(Error {
                code: UNKNOWN_CODE,
                class: "Retryable"
            }),
        );
        e.under(THIS, e.result(send)).map(drop)
    });
    cases.client("ER-8.1-M1/unknown-redirect-code", |e| {
        let (_, request) = pending_send(e)?;
        e.reply(
            &request,
            frame!(Error {
                code: UNKNOWN_CODE,
                class: "Redirect"
            }),
        );
        e.under(THIS, super::failover::moves_from(e, request.peer))
    });
}

fn overloaded() -> Frame {
    Frame::error_for(0, "overloaded").with("retry_after_ms", RETRY_AFTER_MS)
}

/// Asserts that the next frame of this type follows `reject` by at least [`RETRY_AFTER_MS`].
fn waits_for(e: &Edge, name: &'static str, reject: impl FnOnce()) -> Check {
    let rejected = Instant::now();
    reject();
    e.expect(THIS, name)?;
    let waited_ms = rejected.elapsed().as_millis() as u64;
    e.check(
        THIS,
        waited_ms + TIMER_SLACK_MS >= RETRY_AFTER_MS,
        format_args!("retried after {waited_ms} ms"),
    )
}

fn overload(cases: &mut Cases) {
    cases.client("RQ-4.1-S1/a-subscription-waits-for-the-retry-delay", |e| {
        let (_, request) = pending(e, "subscribe", table! {}, "Subscribe")?;
        waits_for(e, "Subscribe", || e.reply(&request, overloaded()))
    });
    cases.client("ER-8.1-S3/a-service-notice-does-not-end-the-wait", |e| {
        let (_, request) = pending(e, "join", table! {}, "Join")?;
        waits_for(e, "Join", || {
            e.reply(&request, overloaded());
            e.send(&frame!(Service { serves: true }));
        })
    });
    cases.client("TR-1.1-S6/waits-after-a-refused-login", |e| {
        e.next_frame("Authenticate")?;
        waits_for(e, "Authenticate", || e.send(&overloaded()))
    });
}

fn pacing(cases: &mut Cases) {
    let delays = [
        ("RQ-4.1-S1/waits-for-the-retry-delay", overloaded()),
        (
            "RL-8.2-S1/waits-for-a-rate-limit",
            rate_limited("channel", "slow_mode"),
        ),
        (
            "RL-8.2-S2/unknown-scope-and-kind",
            rate_limited("planet", "poems"),
        ),
    ];
    for (name, error) in delays {
        cases.client(name, move |e| {
            let (_, request) = pending_send(e)?;
            waits_for(e, "Send", || e.reply(&request, error.clone()))
        });
    }
    cases.client("RL-8.2-S1/a-later-send-does-not-overtake", |e| {
        let (first, request) = pending_send(e)?;
        e.reply(&request, rate_limited("user", "message"));
        e.barrier()?;
        e.fields(
            THIS,
            &e.call("send", table! { text: "later" })?,
            table! { seq: 2 },
        )?;
        e.result(first).map(drop)
    });
    cases.client("SE-5.1-S1/uses-the-clock-of-the-edge", |e| {
        const LAG_MS: u64 = 1_800_000;
        e.defaults().clock_lag_ms = LAG_MS;
        let off_ms = pending_send(e)?
            .1
            .u64("first_attempt_ms")
            .abs_diff(now_ms() - LAG_MS);
        e.check(
            THIS,
            off_ms < LAG_MS / 10,
            format_args!("first_attempt_ms is off by {off_ms} ms"),
        )
    });
}
