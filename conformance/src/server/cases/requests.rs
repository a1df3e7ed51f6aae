//! Request ids and the limit on requests in flight (§4.1).
//!
//! An edge may answer each request before it reads the next. So a `Ping` follows each burst: requests that
//! are unanswered at its `Pong` were in flight together.
use super::groups::solo;
use crate::prelude::*;

/// Requests beyond the limit, enough to exceed it while the first ones complete.
const EXCESS: u64 = 32;

pub fn cases(cases: &mut Cases) {
    cases.server("RQ-4.1-M2/id-in-flight", id_in_flight);
    cases.server(
        "RQ-4.1-M2/id-is-free-after-its-response",
        id_is_free_after_its_response,
    );
    cases.server("RQ-4.1-M3/one-response-each", one_response_each);
    cases.server("RQ-4.1-M4/burst-over-the-limit", burst_over_the_limit);
}

fn id_in_flight(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    for body in ["first", "second"] {
        alice.send(&room.message(body).with("request", 1));
    }
    alice.send(&frame!(Ping));
    match alice.poll(t.patience(), |frame| frame.is("Pong") || frame["request"] == 1)? {
        Some(first) => t.check(THIS, !first.is("Pong"), "two requests with one id were in flight"),
        None => alice.closed_with(THIS, "out_of_order").map(drop),
    }
}

fn id_is_free_after_its_response(t: &Server) -> Check {
    let alice = t.user("alice")?;
    alice.ok(frame!(ReadGroups { request: 1 }))?;
    alice.rejected(
        THIS,
        frame!(Join {
            request: 1,
            group: t.name("none")
        }),
        "group_unknown",
    )?;
    alice.accepted(THIS, frame!(ReadGroups { request: 1 }))?;
    Ok(())
}

fn one_response_each(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    let requests = [
        (u64::MAX, room.message("hello")),
        (1 << 32, room.at(frame!(History))),
        (2, frame!(Join)),
        (1, room.at(frame!(Join))),
    ];
    for id in requests.map(|(id, request)| alice.start(request.with("request", id))) {
        t.under(THIS, alice.response(id))?;
    }
    alice.post(&room, "sentinel")?;
    t.equal(
        THIS,
        "further responses",
        alice.take(|frame| frame.u64("request") != 0).len(),
        0,
    )
}

fn burst_over_the_limit(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    let limit = alice
        .welcome
        .u64("requests_in_flight_max")
        .min(spec::limit("REQUESTS_IN_FLIGHT_MAX"));
    let ids = 1..=limit + EXCESS;
    let burst: Vec<_> = ids
        .clone()
        .map(|id| room.message("x").with("request", id).encode())
        .collect();
    for bytes in &burst {
        alice.send_bytes(bytes);
    }
    t.under(THIS, alice.barrier())?;
    let excess = |frame: &Frame| frame.error() == Some("too_many_requests");
    for id in ids.clone() {
        let response = t.under(THIS, alice.response(id))?;
        let lawful = response["class"] != "Fatal" && (id > limit || !excess(&response));
        t.check(THIS, lawful, format!("request {id} of a burst got {response}"))?;
    }
    let late = alice
        .received()
        .into_iter()
        .skip_while(|(_, frame)| !frame.is("Pong"));
    let in_flight = late
        .filter(|(_, frame)| ids.contains(&frame.u64("request")) && !excess(frame))
        .count();
    t.check(
        THIS,
        in_flight as u64 <= limit,
        format!("{in_flight} requests were in flight"),
    )?;
    alice.accepted(THIS, room.message("after the burst"))?;
    Ok(())
}
