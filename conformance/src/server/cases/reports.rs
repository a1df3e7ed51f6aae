//! Reports of messages (§4.12).
use super::access::private;
use super::groups::{grant, outsider_is_rejected, pair, solo};
use super::moderation::fence;
use crate::prelude::*;

const SPAM: u64 = 1;

pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault(
        "RP-4.12-M4/",
        "reports of targeted messages are listed",
        |frame, _| {
            if frame.is("Send") {
                frame.set("qualities", Value::Null);
            }
        },
    ),
    Rewrite::fault("RP-4.12-M5/", "CloseReport has no effect", |frame, wire| {
        if frame.is("CloseReport") {
            wire.discard();
            wire.reply(frame!(Done {
                request: frame["request"]
            }));
        }
    }),
];

pub fn cases(cases: &mut Cases) {
    cases.server("RP-4.12-M1/only-readable-messages", only_readable_messages);
    cases.server("RP-4.12-M2/one-report-per-message", one_report_per_message);
    cases.server("RP-4.12-M3/needs-delete-messages", needs_delete_messages);
    cases.server("RP-4.12-M4/only-readable-reports", only_readable_reports);
    cases.server("RP-4.12-M5/close-and-reopen", close_and_reopen);
    cases.server("RP-4.12-M6/removal-closes", removal_closes);
}

fn report(room: &Room, ack: &Value) -> Frame {
    room.at(frame!(Report {
        epoch: ack["epoch"],
        seq: ack["seq"],
        reason: SPAM
    }))
}

fn close(room: &Room, ack: &Value) -> Frame {
    room.at(frame!(CloseReport {
        epoch: ack["epoch"],
        seq: ack["seq"]
    }))
}

/// Asserts the reports of all pages.
fn lists(t: &Server, moderator: &Session, room: &Room, expected: &[Value]) -> Check {
    let (mut reports, mut cursor) = (Vec::new(), String::new());
    loop {
        let page = moderator.accepted(THIS, room.at(frame!(ReadReports { cursor })))?;
        reports.extend_from_slice(page.list("reports"));
        cursor = page.str("next").to_owned();
        if cursor.is_empty() {
            return t.fields(THIS, &Value::List(reports), expected.to_value());
        }
    }
}

fn only_readable_messages(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let (visible, recalled) = (alice.post(&room, "visible")?, alice.post(&room, "recalled")?);
    let change = alice.ok(room.change(3, &recalled))?;
    let targeted = alice.ok(room.message("targeted").with("qualities.targets", [&alice.user]))?;
    for (request, code) in [
        (report(&room, &visible).with("seq", 99), "target_unknown"),
        (
            report(&room, &visible).with("epoch", visible.u64("epoch") + 1),
            "target_unknown",
        ),
        (report(&room, &change), "target_unknown"),
        (report(&room, &targeted), "target_unknown"),
        (report(&room, &recalled), "target_gone"),
    ] {
        bob.rejected(THIS, request, code)?;
    }
    fence(
        t,
        &alice,
        &room.at(frame!(Mute {
            user: bob.user,
            until_ms: now_ms() + 3_600_000
        })),
    )?;
    bob.accepted(THIS, report(&room, &visible))?;
    lists(
        t,
        &alice,
        &room,
        &[table! { channel: room.channel, epoch: visible["epoch"], seq: visible["seq"] }],
    )
}

fn one_report_per_message(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    let ack = alice.post(&room, "spam")?;
    for reason in [200, SPAM] {
        alice.accepted(THIS, report(&room, &ack).with("reason", reason))?;
    }
    lists(t, &alice, &room, &[table! { reasons: [0] }])?;
    let reporters_max = spec::limit("REPORTERS_MAX") as usize;
    for index in 0..reporters_max {
        let member = t.user(&index.to_string())?;
        member.ok(room.at(frame!(Join)))?;
        member.accepted(THIS, report(&room, &ack))?;
    }
    let mut reasons = vec![SPAM; reporters_max];
    reasons[0] = 0;
    lists(t, &alice, &room, &[table! { reasons }])
}

fn needs_delete_messages(t: &Server) -> Check {
    let (alice, room) = outsider_is_rejected(t, &frame!(ReadReports))?;
    let bob = t.user("bob")?;
    bob.ok(room.at(frame!(Join)))?;
    let ack = alice.post(&room, "spam")?;
    bob.ok(report(&room, &ack))?;
    let requests = [room.at(frame!(ReadReports)), close(&room, &ack)];
    for request in &requests {
        bob.rejected(THIS, request.clone(), "forbidden")?;
    }
    grant(t, &room, &bob, &["delete_messages"])?;
    requests
        .into_iter()
        .try_for_each(|request| bob.accepted(THIS, request).map(drop))
}

fn only_readable_reports(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    grant(t, &room, &bob, &["delete_messages"])?;
    let secret = private(t, &room, &bob)?;
    let targeted = bob.ok(room.message("targeted").with("qualities.targets", [&bob.user]))?;
    bob.ok(report(&room, &targeted))?;
    bob.ok(report(&room, &bob.post(&room, "public")?.fields))?;
    let in_general = |seq: u64| table! { channel: room.channel, seq };
    lists(t, &bob, &room, &[in_general(1), in_general(2)])?;
    bob.ok(report(&secret, &bob.post(&secret, "private")?.fields))?;
    lists(t, &alice, &room, &[in_general(2)])
}

fn close_and_reopen(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let ack = alice.post(&room, "spam")?;
    for reason in [SPAM, 2] {
        bob.accepted(THIS, report(&room, &ack).with("reason", reason))?;
        lists(t, &alice, &room, &[table! { reasons: [reason] }])?;
        for _ in 0..2 {
            alice.accepted(THIS, close(&room, &ack))?;
            lists(t, &alice, &room, &[])?;
        }
    }
    let targeted = bob.ok(room.message("targeted").with("qualities.targets", [&bob.user]))?;
    bob.ok(report(&room, &targeted))?;
    alice.rejected(THIS, close(&room, &targeted), "target_unknown")?;
    grant(t, &room, &bob, &["delete_messages"])?;
    lists(t, &bob, &room, &[table! { seq: targeted["seq"] }])
}

fn removal_closes(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    // A recall, a deletion and a modification.
    for kind in [3, 4, 2] {
        let ack = alice.post(&room, "spam")?;
        bob.ok(report(&room, &ack))?;
        alice.ok(room.change(kind, &ack))?;
    }
    lists(t, &alice, &room, &[table! { seq: 5 }])
}
