//! Draining and unavailable edges, and errors that close a connection (§7.2 to §7.4).
use super::{entries, pending, pending_send, publish, round_trip, sees, subscribe};
use crate::client::Edge;
use crate::client::peer::is_request;
use crate::prelude::*;

/// Longer than any wait, so that a client has to move by itself.
const DRAIN_DEADLINE_MS: u64 = 120_000;

pub fn cases(cases: &mut Cases) {
    draining(cases);
    outages(cases);
}

/// Waits for a session at another edge than this connection's.
pub fn moves_from(e: &Edge, old: usize) -> Check {
    e.wait("a session at the other edge", || {
        let peers = e.peers.borrow();
        peers
            .iter()
            .any(|peer| peer.is_open() && peer.edge != peers[old].edge)
            .then_some(())
    })
}

/// Drains a connection, runs `meanwhile`, and asserts that the client moves without another request there.
fn drain(e: &Edge, peer: usize, meanwhile: impl FnOnce() -> Check) -> Check {
    e.send_to(
        peer,
        Stream::Control,
        &frame!(Drain {
            deadline_ms: DRAIN_DEADLINE_MS,
            reason: "restart"
        }),
    );
    e.ping(peer)?;
    let before = e.peers.borrow()[peer].received.len();
    e.under(THIS, meanwhile())?;
    let late = e.peers.borrow()[peer].received[before..]
        .iter()
        .find(|frame| is_request(frame))
        .map(Frame::to_string);
    e.equal(THIS, "requests after Drain", late, Value::Null)?;
    e.under(THIS, moves_from(e, peer))
}

fn draining(cases: &mut Cases) {
    cases.client("DR-7.2-M2/subscription-continues-at-the-other-edge", |e| {
        let peer = subscribe(e)?.peer;
        publish(e, 10, 11);
        sees(e, THIS, &entries([11]))?;
        e.channel().grow(13);
        drain(e, peer, || sees(e, THIS, &entries(11..=13)))
    });
    cases.client("DR-7.2-M2/new-request-waits-for-the-other-edge", |e| {
        let (send, request) = pending_send(e)?;
        drain(e, request.peer, || {
            let join = e.start("join", table! {})?;
            e.let_timers_fire()?;
            e.answer(&request);
            e.fields(THIS, &e.result(send)?, table! { seq: 1 })?;
            e.result(join).map(drop)
        })
    });
    cases.client("DR-7.2-M2/retry-waits-for-the-other-edge", |e| {
        let (send, request) = pending_send(e)?;
        drain(e, request.peer, || {
            e.reply(&request, Frame::error_for(0, "unavailable"));
            e.outcome(send).map(drop)
        })
    });
    cases.client("DR-7.2-M2/queued-request-waits-for-the-other-edge", |e| {
        e.defaults().welcome.set("requests_in_flight_max", 1);
        let (_, request) = pending(e, "join", table! {}, "Join")?;
        let queued = e.start("join", table! { group: "queued" })?;
        e.let_timers_fire()?;
        drain(e, request.peer, || {
            e.answer(&request);
            e.result(queued).map(drop)
        })
    });
}

fn outages(cases: &mut Cases) {
    let blip = |e: &Edge| {
        e.send(&frame!(Service {
            serves: false,
            reason: "no quorum"
        }));
        e.send(&frame!(Service { serves: true }));
    };
    cases.client("SV-7.4-M3/request-outlives-an-outage", move |e| {
        let (send, request) = pending_send(e)?;
        blip(e);
        e.answer(&request);
        e.fields(THIS, &e.under(THIS, e.result(send))?, table! { seq: 1 })
    });
    cases.client("SV-7.4-M3/subscription-outlives-an-outage", move |e| {
        let peer = subscribe(e)?.peer;
        e.hold("Subscribe");
        blip(e);
        e.ping(peer)?;
        e.channel().grow(11);
        e.send_to(peer, Stream::Live(0), &crate::client::deliver(10, 11));
        e.release();
        sees(e, THIS, &entries([11]))
    });
    cases.client("SV-7.4-S1/leaves-an-unavailable-edge", |e| {
        round_trip(e)?;
        e.send(&frame!(Service {
            serves: false,
            reason: "no quorum"
        }));
        e.under(THIS, moves_from(e, e.current()))
    });
    cases.client("AU-3.2-S3/resumes-after-its-token-has-expired", |e| {
        subscribe(e)?;
        e.channel().grow(12);
        e.send(&Frame::error_for(0, "token_expired"));
        e.close(spec::code("token_expired"));
        sees(e, THIS, &entries(11..=12))
    });
}
