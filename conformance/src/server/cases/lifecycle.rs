//! Idle timeout, draining, closing and edge availability (§7).
use super::groups::{pair, solo};
use crate::prelude::*;

/// Tolerates coarse timers and clock skew.
const EARLY_MAX: Duration = Duration::from_secs(1);
/// Covers a delivery and a round trip, even if the target stalls for two seconds.
const DELIVERY_MARGIN: Duration = Duration::from_millis(2400);
/// The specification does not bound the detection of an outage or of its end.
const DETECTION_MAX: Duration = Duration::from_secs(70);

pub fn cases(cases: &mut Cases) {
    cases.server("KA-7.1-M1/pong-echoes-all-64-bits", pong_echoes_all_64_bits);
    cases
        .server(
            "KA-7.1-M3/only-the-idle-session-closes",
            only_the_idle_session_closes,
        )
        .slow();
    cases
        .server("DR-7.2-M1/serves-until-the-deadline", serves_until_the_deadline)
        .slow();
    cases.server("CL-7.3-M1/error-then-close", error_then_close);
    cases.server(
        "CL-7.3-M2/session-survives-rejections",
        session_survives_rejections,
    );
    cases.server("ER-8.1-M4/other-connections-survive", other_connections_survive);
    cases
        .server("SV-7.4-M1/outage-and-recovery", outage_and_recovery)
        .also(&["SV-7.4-M2", "GR-4.7-M2"])
        .slow()
        .alone();
}

/// Asserts a close with the code at `due`: never much earlier, and later only within the usual patience.
pub fn closed_after(t: &Server, session: &Session, code: &str, due: Instant) -> Check {
    session.poll(due, |_| false)?;
    session.closed_with(THIS, code)?;
    let early = due.saturating_duration_since(Instant::now());
    t.check(
        THIS,
        early <= EARLY_MAX,
        format!("the connection closed {early:?} early"),
    )
}

fn pong_echoes_all_64_bits(t: &Server) -> Check {
    let alice = t.user("alice")?;
    let nonces = [0, 7, 7, u64::MAX];
    for nonce in nonces {
        alice.send(&frame!(Ping { nonce }));
    }
    let mut echoed = Vec::new();
    for _ in nonces {
        echoed.push(alice.wait(THIS, "Pong")?.u64("nonce"));
    }
    echoed.sort_unstable();
    t.equal(THIS, "nonces", echoed, nonces)
}

fn only_the_idle_session_closes(t: &Server) -> Check {
    let timeout = Duration::from_millis(spec::limit("IDLE_TIMEOUT_MS"));
    let active = t.user("alice")?;
    let due = Instant::now() + timeout;
    let idle = t.user("bob")?;
    // Reading from the idle session would answer the edge's pings.
    for _ in 0..5 {
        t.pause(timeout / 6);
        t.under(THIS, active.barrier())?;
    }
    let deadline = t.patience() + timeout / 6;
    while let Some(event) = idle.connection.recv(deadline) {
        if matches!(event, crate::net::Event::Closed(_)) {
            break;
        }
        t.log_event("idle", &event);
    }
    closed_after(t, &idle, "timeout", due)?;
    active.accepted(THIS, frame!(ReadGroups))?;
    Ok(())
}

fn serves_until_the_deadline(t: &Server) -> Check {
    let edge = t.own_edge()?;
    let (alice, bob) = (t.user("alice")?, edge.user("bob")?);
    let room = t.room(&alice, &[&bob])?;
    let subscribed = bob.subscribe(&room)?;
    let started = Instant::now();
    edge.fixture("drain_edge", json!({}))?;
    let due = started + Duration::from_millis(bob.wait(THIS, "Drain")?.u64("deadline_ms"));
    let seq = alice.post(&room, "while draining")?.u64("seq");
    // A slow write may leave no time for its delivery.
    let in_time = Instant::now() + DELIVERY_MARGIN < due;
    if in_time {
        bob.delivered(THIS, &subscribed, seq)?;
        t.under(THIS, bob.barrier())?;
    }
    closed_after(t, &bob, "draining", due)
}

fn error_then_close(t: &Server) -> Check {
    let alice = t.user("alice")?;
    alice.send(&frame!(Hello { versions: [1] }));
    alice.closed_with(THIS, "out_of_order")?;
    match alice.received().into_iter().find(|(_, frame)| frame.is("Error")) {
        Some((stream, error)) => {
            t.check(
                THIS,
                stream == Stream::Control,
                format!("the Error arrived on {stream}"),
            )?;
            t.fields(
                THIS,
                &error,
                table! { request: 0, code: spec::code("out_of_order"), class: "Fatal" },
            )
        }
        // Only a QUIC close can overtake data (CL-7.3-S2).
        None => t.check(
            THIS,
            t.transport != Transport::WebSocket,
            "no Error preceded the close",
        ),
    }
}

fn session_survives_rejections(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    let subscribed = alice.subscribe(&room)?;
    let pending = alice.start(room.message("in flight"));
    alice.rejected(THIS, room.at(frame!(History { limit: 301 })), "invalid_field")?;
    alice.rejected(
        THIS,
        room.at(frame!(Subscribe { channel: "none" })),
        "channel_unknown",
    )?;
    let response = t.under(THIS, alice.response(pending))?;
    t.check(
        THIS,
        response["class"] != "Fatal",
        format!("a concurrent request got {response}"),
    )?;
    let ack = alice.accepted(THIS, room.message("afterwards"))?;
    alice.delivered(THIS, &subscribed, ack.u64("seq"))?;
    Ok(())
}

fn other_connections_survive(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let faulty = t.user("alice")?;
    faulty.subscribe(&room)?;
    let subscriptions = [(&alice, alice.subscribe(&room)?), (&bob, bob.subscribe(&room)?)];
    faulty.send(&Frame::unknown(200, b""));
    faulty.closed("VE-10.1-M2")?;
    let ack = alice.accepted(THIS, room.message("unaffected"))?;
    for (session, subscribed) in subscriptions {
        session.delivered(THIS, &subscribed, ack.u64("seq"))?;
    }
    Ok(())
}

fn outage_and_recovery(t: &Server) -> Check {
    let t = &t.own_cluster()?;
    let (alice, bob, room) = pair(t)?;
    let complete = table! { groups: [&room.group] };
    t.fixture("stop_core", json!({}))?;
    let mut sessions = vec![alice, bob];
    announced(t, &sessions, false)?;
    let response = t.under("SV-7.4-M2", sessions[0].attempt(room.message("in the outage")))?;
    t.fields("SV-7.4-M2", &response, table! { class: "Retryable" })?;
    let response = t.under("SV-7.4-M2", sessions[1].attempt(frame!(ReadGroups)))?;
    let lawful = response["class"] == "Retryable" || response.has(&complete);
    t.check("GR-4.7-M2", lawful, format!("ReadGroups got {response}"))?;
    // An unavailable edge may refuse a new connection or its token.
    if let Ok(mut late) = t.greeted()
        && late
            .authenticate(&super::handshake::authenticate(t))?
            .is("Welcome")
    {
        t.fields(
            THIS,
            &late.wait(THIS, "Service")?.fields,
            table! { serves: false },
        )?;
        sessions.push(late);
    }
    t.fixture("resume_core", json!({}))?;
    announced(t, &sessions, true)?;
    sessions[0].accepted("SV-7.4-M2", room.message("after the outage"))?;
    let groups = sessions[1].accepted("GR-4.7-M2", frame!(ReadGroups))?;
    t.fields("GR-4.7-M2", &groups, complete)
}

/// Waits until the latest `Service` of each session has this state, and keeps the sessions alive meanwhile.
fn announced(t: &Server, sessions: &[Session], serves: bool) -> Check {
    let deadline = Instant::now() + DETECTION_MAX;
    let lags = |session: &&Session| {
        let latest = session
            .received()
            .into_iter()
            .rfind(|(_, frame)| frame.is("Service"));
        latest.is_none_or(|(_, service)| service["serves"] != serves)
    };
    loop {
        t.under("SV-7.4-M2", sessions.iter().try_for_each(Session::barrier))?;
        t.check(
            THIS,
            Instant::now() < deadline,
            format!("no Service with serves {serves}"),
        )?;
        let Some(session) = sessions.iter().find(lags) else {
            return Ok(());
        };
        session.poll(t.patience(), |frame| frame.is("Service"))?;
    }
}
