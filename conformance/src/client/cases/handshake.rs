//! The handshake, capabilities and keepalive (§3, §7.1). Clauses about single frames are asserted on arrival.
use super::{pending, pending_send, round_trip};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    opening(cases);
    capabilities(cases);
    keepalive(cases);
}

fn opening(cases: &mut Cases) {
    cases.client("HS-3.1-M1/begins-each-connection-with-hello", |e| {
        let (send, _) = pending_send(e)?;
        e.disconnect();
        e.result(send).map(drop)
    });
    cases
        .client("HS-3.1-M2/offers-version-1", |e| {
            let hello = e.expect(THIS, "Hello")?;
            e.check(
                THIS,
                hello.list("versions").contains(&Value::Int(1)),
                "the suite speaks only version 1",
            )
        })
        .also(&["MS-2.3-M4"]);
    cases.client("HS-3.1-S1/names-its-software", |e| {
        e.check(
            THIS,
            !e.next_frame("Hello")?.str("client").is_empty(),
            "client is empty",
        )
    });
    cases.client("HS-3.1-M4/does-not-repeat-an-unanswered-hello", |e| {
        e.hold("Authenticate");
        let hello = e.next_frame("Hello")?;
        e.let_timers_fire()?;
        e.answer(&hello);
        e.release();
        round_trip(e)
    });
    cases.client("AU-3.2-M1/requests-wait-for-welcome", |e| {
        let authenticate = e.next_frame("Authenticate")?;
        let join = e.start("join", table! {})?;
        e.let_timers_fire()?;
        e.answer(&authenticate);
        e.result(join).map(drop)
    });
    cases
        .client("AU-3.2-M10/reconnects-with-20-subscriptions", |e| {
            for index in 0..20 {
                e.call("subscribe", table! { group: format!("g{index}") })?;
            }
            e.disconnect();
            round_trip(e)
        })
        .also(&["MS-2.3-M2"]);
}

fn capabilities(cases: &mut Cases) {
    let lists = [
        ("edge-without-capabilities", None),
        ("edge-that-lists-other-requests", Some(vec![71, 4_000])),
    ];
    for (name, list) in lists {
        cases
            .client(format!("CP-3.3-M2/{name}"), move |e| {
                e.defaults().capabilities.clone_from(&list);
                let reply = e.outcome(e.start("member_count", table! {})?)?;
                e.fields(THIS, &reply, table! { error: "not_supported" })?;
                e.under(THIS, round_trip(e))
            })
            .needs("members");
    }
    cases
        .client("CP-3.3-M2/no-retry-at-an-older-edge", |e| {
            let (count, _) = pending(e, "member_count", table! {}, "FindMembers")?;
            e.defaults().capabilities = None;
            e.disconnect();
            e.fields(THIS, &e.outcome(count)?, table! { error: "not_supported" })
        })
        .needs("members");
    cases
        .client("CP-3.3-M2/uses-the-request-after-an-upgrade", |e| {
            let all = e.defaults().capabilities.take();
            e.outcome(e.start("member_count", table! {})?)?;
            e.defaults().capabilities = all;
            e.disconnect();
            round_trip(e)?;
            e.under(THIS, e.call("member_count", table! {})).map(drop)
        })
        .needs("members");
}

fn keepalive(cases: &mut Cases) {
    cases.client("KA-7.1-M1/client-echoes-all-64-bits", |e| {
        e.session()?;
        for nonce in [0, 1, (1 << 53) + 1, u64::MAX] {
            e.send(&frame!(Ping { nonce }));
            e.equal(THIS, "the nonce", e.expect(THIS, "Pong")?.u64("nonce"), nonce)?;
        }
        Ok(())
    });
    cases.client("KA-7.1-M1/client-responds-before-welcome", |e| {
        e.next_frame("Authenticate")?;
        e.under(THIS, e.barrier())
    });
    cases.client("KA-7.1-M2/pings-at-the-interval-of-welcome", |e| {
        e.defaults().welcome.set("ping_interval_ms", 1_000);
        e.under(
            THIS,
            e.wait("three pings", || (e.received("Ping").len() >= 3).then_some(())),
        )
    });
    cases.client("KA-7.1-M2/pings-despite-other-traffic", |e| {
        e.defaults().welcome.set("ping_interval_ms", 1_000);
        e.eventually(THIS, "three pings", || {
            round_trip(e).map(|()| (e.received("Ping").len() >= 3).then_some(()))
        })
    });
    cases.client("KA-7.1-M4/ignores-an-unsolicited-pong", |e| {
        e.session()?;
        e.send(&frame!(Pong {
            nonce: 987_654_321,
            time_ms: now_ms()
        }));
        e.under(THIS, e.barrier())?;
        e.equal(THIS, "the client's errors", e.received("Error").len(), 0)
    });
}
