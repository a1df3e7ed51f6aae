//! Reports of messages (§4.12).
use super::access::private;
use super::groups::{grant, outsider_is_rejected, pair};
use super::messaging::faults::set;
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
    Rewrite::fault("RP-4.12-M7/", "the evidence follows edits", |frame, _| {
        set(frame, "Reports", "reports.0.versions.0.body", "third")
    }),
    Rewrite::fault("RP-4.12-M8/", "the sender is ignored", |frame, _| {
        set(frame, "ReadReports", "sender", "")
    }),
];

pub fn cases(cases: &mut Cases) {
    cases.server("RP-4.12-M1/only-readable-messages", only_readable_messages);
    cases.server("RP-4.12-M2/one-report-per-message", one_report_per_message);
    cases.server("RP-4.12-M3/needs-delete-messages", needs_delete_messages);
    cases.server("RP-4.12-M4/only-readable-reports", only_readable_reports);
    cases.server("RP-4.12-M5/close-and-reopen", close_and_reopen);
    cases.server("RP-4.12-M6/removal-closes", removal_closes);
    cases.server(
        "RP-4.12-M7/evidence-survives-the-sender",
        evidence_survives_the_sender,
    );
    cases.server("RP-4.12-M8/filters", filters);
}

pub fn report(room: &Room, ack: &Value) -> Frame {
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
    selects(t, moderator, &room.at(frame!(ReadReports)), expected)
}

fn selects(t: &Server, moderator: &Session, request: &Frame, expected: &[Value]) -> Check {
    let (mut reports, mut cursor) = (Vec::new(), String::new());
    loop {
        let page = moderator.accepted(THIS, request.clone().with("cursor", &cursor))?;
        reports.extend_from_slice(page.list("reports"));
        cursor = page.str("next").to_owned();
        if cursor.is_empty() {
            return t.fields(THIS, &Value::List(reports), expected.to_value());
        }
    }
}

/// The group's creator, two other members, and their channel.
fn trio(t: &Server) -> Check<(Session, Session, Session, Room)> {
    let (alice, bob, carol) = (t.user("alice")?, t.user("bob")?, t.user("carol")?);
    let room = t.room(&alice, &[&bob, &carol])?;
    Ok((alice, bob, carol, room))
}

fn only_readable_messages(t: &Server) -> Check {
    let (alice, bob, carol, room) = trio(t)?;
    let (visible, recalled) = (carol.post(&room, "visible")?, carol.post(&room, "recalled")?);
    let change = carol.ok(room.change(3, &recalled))?;
    let targeted = carol.ok(room.message("targeted").with("qualities.targets", [&alice.user]))?;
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
    let (alice, bob, room) = pair(t)?;
    let ack = bob.post(&room, "spam")?;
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
    let (alice, bob, carol, room) = trio(t)?;
    grant(t, &room, &bob, &["delete_messages"])?;
    let secret = private(t, &room, &bob)?;
    let targeted = carol.ok(room.message("targeted").with("qualities.targets", [&bob.user]))?;
    for ack in [targeted, bob.post(&room, "own")?, carol.post(&room, "public")?] {
        bob.ok(report(&room, &ack))?;
    }
    let in_general = |seq: u64| table! { channel: room.channel, seq };
    lists(t, &bob, &room, &[in_general(1), in_general(3)])?;
    bob.ok(report(&secret, &bob.post(&secret, "private")?.fields))?;
    lists(t, &alice, &room, &[in_general(2), in_general(3)])
}

fn close_and_reopen(t: &Server) -> Check {
    let (alice, bob, carol, room) = trio(t)?;
    grant(t, &room, &carol, &["delete_messages"])?;
    let ack = carol.post(&room, "spam")?;
    for reason in [SPAM, 2] {
        bob.accepted(THIS, report(&room, &ack).with("reason", reason))?;
        for expected in [&[table! { reasons: [reason] }][..], &[]] {
            carol.rejected(THIS, close(&room, &ack), "forbidden")?;
            lists(t, &alice, &room, expected)?;
            alice.accepted(THIS, close(&room, &ack))?;
        }
    }
    let targeted = bob.ok(room.message("targeted").with("qualities.targets", [&carol.user]))?;
    carol.ok(report(&room, &targeted))?;
    alice.rejected(THIS, close(&room, &targeted), "target_unknown")?;
    lists(t, &carol, &room, &[table! { seq: targeted["seq"] }])
}

fn removal_closes(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    grant(t, &room, &bob, &["delete_messages"])?;
    // A recall, a deletion and a modification by a moderator, then the first two by the sender.
    for (session, kind) in [(&alice, 3), (&alice, 4), (&alice, 2), (&bob, 3), (&bob, 4)] {
        let ack = bob.post(&room, "spam")?;
        alice.ok(report(&room, &ack))?;
        session.ok(room.change(kind, &ack))?;
    }
    lists(t, &alice, &room, &[5, 7, 9].map(|seq| table! { seq }))
}

fn evidence_survives_the_sender(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let ack = bob.ok(room.message("first").with("qualities.content_type", "text/plain"))?;
    for body in ["second", "second", "third"] {
        alice.ok(report(&room, &ack))?;
        bob.ok(room.change(2, &ack).with("body", body))?;
    }
    bob.ok(room.change(3, &ack))?;
    let versions = ["first", "second"].map(|body| table! { body, truncated: false });
    lists(
        t,
        &alice,
        &room,
        &[table! { sender: bob.user, content_type: "text/plain", versions }],
    )
}

fn filters(t: &Server) -> Check {
    let (alice, bob, carol, room) = trio(t)?;
    for (sender, reason) in [(&bob, SPAM), (&carol, SPAM), (&bob, 2), (&bob, 3)] {
        alice.ok(report(&room, &sender.post(&room, "text")?.fields).with("reason", reason))?;
    }
    let by_reason = room
        .at(frame!(ReadReports))
        .with("reasons", Value::Bytes(vec![1, 3]));
    selects(t, &alice, &by_reason, &[1, 2, 4].map(|seq| table! { seq }))?;
    selects(
        t,
        &alice,
        &by_reason.with("sender", &bob.user),
        &[1, 4].map(|seq| table! { seq }),
    )
}
