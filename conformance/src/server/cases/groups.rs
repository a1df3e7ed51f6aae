//! Groups, channels and membership (§4.2), and the setup that the cases of §4 share.
use serde_json::Value as Json;

use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    cases.server("GR-4.2-M1/creator-is-a-member", creator_is_a_member);
    cases.server("GR-4.2-M1/name-is-taken", name_is_taken);
    cases.server("GR-4.2-M1/repeat-does-not-rejoin", repeat_does_not_rejoin);
    cases.server("GR-4.2-M2/repeat-keeps-the-channel", repeat_keeps_the_channel);
    cases.server("GR-4.2-M2/needs-its-permission", needs_its_permission);
    cases.server("GR-4.2-M3/join-is-idempotent", join_is_idempotent);
    cases.server("GR-4.2-M3/closed-group", closed_group);
    cases.server(
        "GR-4.2-M4/leave-ends-all-subscriptions",
        leave_ends_all_subscriptions,
    );
    cases.server("GR-4.2-M4/leave-of-a-non-member", leave_of_a_non_member);
    error_precedence(cases);
    cases.server("GR-4.2-M6/same-names-in-another-app", same_names_in_another_app);
    cases.server(
        "GR-4.2-M7/archived-channel-is-read-only",
        archived_channel_is_read_only,
    );
}

/// A room and its creator.
pub fn solo(t: &Server) -> Check<(Session, Room)> {
    let alice = t.user("alice")?;
    let room = t.room(&alice, &[])?;
    Ok((alice, room))
}

/// A room, its creator and an ordinary member.
pub fn pair(t: &Server) -> Check<(Session, Session, Room)> {
    let alice = t.user("alice")?;
    let bob = t.user("bob")?;
    let room = t.room(&alice, &[&bob])?;
    Ok((alice, bob, room))
}

/// A fixture operation on the room's group.
pub fn on_group(t: &Server, room: &Room, operation: &str, mut arguments: Json) -> Check {
    arguments["group"] = json!(room.group);
    t.fixture(operation, arguments).map(drop)
}

/// A fixture operation on the room's channel.
pub fn on_channel(t: &Server, room: &Room, operation: &str, mut arguments: Json) -> Check {
    arguments["channel"] = json!(room.channel);
    on_group(t, room, operation, arguments)
}

/// Sets the permissions of every member.
pub fn defaults(t: &Server, room: &Room, permissions: &[&str]) -> Check {
    on_group(
        t,
        room,
        "set_role",
        json!({ "role": "everyone", "permissions": permissions }),
    )
}

/// Gives a member the role `staff` with these permissions.
pub fn grant(t: &Server, room: &Room, member: &Session, permissions: &[&str]) -> Check {
    on_group(
        t,
        room,
        "set_role",
        json!({ "role": "staff", "permissions": permissions }),
    )?;
    on_group(
        t,
        room,
        "set_member_roles",
        json!({ "user": member.user, "roles": ["staff"] }),
    )
}

/// Another channel name in the room's group; creates nothing.
pub fn beside(room: &Room, channel: &str) -> Room {
    Room {
        channel: channel.to_owned(),
        ..room.clone()
    }
}

/// Requests in flight during bulk setup, unless `Welcome` allows fewer.
const PIPELINE_DEPTH: u64 = 32;

/// Runs independent, idempotent requests concurrently.
pub fn pipeline(session: &Session, requests: impl IntoIterator<Item = Frame>) -> Check {
    let depth = session
        .welcome
        .u64("requests_in_flight_max")
        .clamp(1, PIPELINE_DEPTH);
    for batch in Vec::from_iter(requests).chunks(depth as usize) {
        let ids: Vec<u64> = batch
            .iter()
            .map(|request| session.start(request.clone()))
            .collect();
        for (id, request) in ids.into_iter().zip(batch) {
            if session.response(id)?.is("Error") {
                session.ok(request.clone())?;
            }
        }
    }
    Ok(())
}

/// The texts of a list, in byte order.
pub fn sorted(texts: &[Value]) -> Vec<String> {
    let mut texts: Vec<_> = texts.iter().map(|text| text.as_str().to_owned()).collect();
    texts.sort();
    texts
}

/// A valid request of each type that GR-4.2-M5 covers, without its group and channel.
pub fn channel_requests() -> Vec<(&'static str, Frame)> {
    vec![
        (
            "send",
            frame!(Send {
                client_message_id: 1,
                first_attempt_ms: now_ms()
            }),
        ),
        (
            "change",
            frame!(Change {
                client_message_id: 2,
                first_attempt_ms: now_ms(),
                epoch: 1,
                target: 1,
                kind: 3
            }),
        ),
        ("query-send", frame!(QuerySend { client_message_id: 1 })),
        ("subscribe", frame!(Subscribe)),
        ("sync", frame!(Sync { epoch: 1 })),
        ("history", frame!(History)),
        (
            "changes",
            frame!(Changes {
                epoch: 1,
                from: 1,
                to: 1
            }),
        ),
        ("read-expansion", frame!(ReadExpansion { epoch: 1, seq: 1 })),
        (
            "read-versions",
            frame!(ReadVersions {
                epoch: 1,
                from: 1,
                to: 1
            }),
        ),
        ("signal", frame!(Signal { content_type: "wave" })),
        ("hide", frame!(Hide { epoch: 1, seqs: [1] })),
        ("read-hidden", frame!(ReadHidden)),
        ("mark-read", frame!(MarkRead { epoch: 1 })),
        ("keep-channel", frame!(KeepChannel { change: 1 })),
        ("read-draft", frame!(ReadDraft)),
        ("read-notifications", frame!(ReadNotifications)),
        ("set-notifications", frame!(SetNotifications { level: 1 })),
        ("report", frame!(Report { epoch: 1, seq: 1 })),
        ("close-report", frame!(CloseReport { epoch: 1, seq: 1 })),
        ("react", frame!(React { reaction: "a" }).with("action", 1)),
        ("read-reactors", frame!(ReadReactors { reaction: "a" })),
        ("read-own-reactions", frame!(ReadOwnReactions { seqs: [1] })),
        ("pin-message", frame!(PinMessage { epoch: 1, seq: 1 })),
        ("read-indexed", frame!(ReadIndexed { index: 3 })),
        ("update-thread", frame!(UpdateThread { follow: 1 })),
        ("read-receipts", frame!(ReadReceipts)),
        ("prepare-upload", super::messaging::files::prepare("a/b")),
        ("read-files", frame!(ReadFiles { epoch: 1, seq: 1 })),
    ]
}

fn creator_is_a_member(t: &Server) -> Check {
    let alice = t.user("alice")?;
    let group = t.name("group");
    for _ in 0..2 {
        alice.accepted(THIS, frame!(CreateGroup { group }))?;
        alice.accepted(THIS, frame!(ReadRights { group }))?;
    }
    Ok(())
}

fn name_is_taken(t: &Server) -> Check {
    let (_alice, bob, room) = pair(t)?;
    for other in [bob, t.user("carol")?] {
        other.rejected(THIS, room.at(frame!(CreateGroup)), "already_exists")?;
    }
    Ok(())
}

fn repeat_does_not_rejoin(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    alice.ok(room.at(frame!(Leave)))?;
    alice.accepted(THIS, room.at(frame!(CreateGroup)))?;
    alice.rejected(THIS, room.at(frame!(ReadRights)), "not_member")?;
    Ok(())
}

fn repeat_keeps_the_channel(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let room = t.under(THIS, t.channel(&bob, &room, "second"))?;
    let ack = alice.accepted(THIS, room.message("first"))?;
    alice.accepted(THIS, room.at(frame!(CreateChannel)))?;
    t.fields(
        THIS,
        &bob.post(&room, "second")?.fields,
        table! { channel: ack["channel"], epoch: ack["epoch"], seq: 2 },
    )
}

fn needs_its_permission(t: &Server) -> Check {
    let (_alice, bob, room) = pair(t)?;
    defaults(t, &room, &["send"])?;
    bob.rejected(
        THIS,
        room.at(frame!(CreateChannel { channel: "new" })),
        "forbidden",
    )?;
    bob.accepted(THIS, room.at(frame!(CreateChannel)))?;
    Ok(())
}

fn join_is_idempotent(t: &Server) -> Check {
    let (_alice, room) = solo(t)?;
    let bob = t.user("bob")?;
    bob.rejected(
        THIS,
        frame!(Join {
            group: t.name("none")
        }),
        "group_unknown",
    )?;
    bob.rejected("GR-4.2-M5", room.message("too early"), "not_member")?;
    for _ in 0..2 {
        bob.accepted(THIS, room.at(frame!(Join)))?;
        bob.accepted(THIS, room.message("hello"))?;
    }
    Ok(())
}

fn closed_group(t: &Server) -> Check {
    let (_alice, bob, room) = pair(t)?;
    on_group(t, &room, "set_join_policy", json!({ "join": "closed" }))?;
    t.user("carol")?
        .rejected(THIS, room.at(frame!(Join)), "forbidden")?;
    bob.accepted(THIS, room.at(frame!(Join)))?;
    Ok(())
}

fn leave_ends_all_subscriptions(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let (second, phone) = (t.channel(&alice, &room, "second")?, t.user("bob")?);
    let subscriptions = [(&bob, bob.subscribe(&room)?), (&phone, phone.subscribe(&second)?)];
    bob.accepted(THIS, room.at(frame!(Leave)))?;
    for (session, subscribed) in subscriptions {
        t.fields(
            THIS,
            &session.wait(THIS, "Ended")?.fields,
            table! { request: subscribed["request"] },
        )?;
    }
    bob.rejected(THIS, room.message("too late"), "not_member")?;
    bob.accepted(THIS, room.at(frame!(Leave)))?;
    Ok(())
}

fn leave_of_a_non_member(t: &Server) -> Check {
    let (_alice, room) = solo(t)?;
    let bob = t.user("bob")?;
    bob.accepted(THIS, room.at(frame!(Leave)))?;
    bob.rejected(
        THIS,
        frame!(Leave {
            group: t.name("none")
        }),
        "group_unknown",
    )?;
    Ok(())
}

fn error_precedence(cases: &mut Cases) {
    for (label, request) in channel_requests() {
        cases.server(format!("GR-4.2-M5/{label}"), move |t| {
            let (alice, room) = outsider_is_rejected(t, &request)?;
            alice.rejected(THIS, beside(&room, "none").at(request.clone()), "channel_unknown")?;
            t.under(THIS, alice.barrier())
        });
    }
    for (name, request) in [
        ("GR-4.2-M2/non-member", "CreateChannel"),
        ("LC-4.5-M2/non-member", "ReadChannels"),
        ("RR-4.6-M2/non-member", "ReadRights"),
        ("MB-4.8-M1/non-member-reads", "ReadMembers"),
        ("MB-4.8-M1/non-member-finds", "FindMembers"),
        ("PF-4.9-M2/non-member", "ReadGroupProfile"),
    ] {
        cases.server(name, move |t| {
            outsider_is_rejected(t, &Frame::new(request)).map(drop)
        });
    }
}

pub fn outsider_is_rejected(t: &Server, request: &Frame) -> Check<(Session, Room)> {
    let (alice, room) = solo(t)?;
    let bob = t.user("bob")?;
    bob.rejected(
        THIS,
        room.at(request.clone().with("group", t.name("none"))),
        "group_unknown",
    )?;
    bob.rejected(THIS, room.at(request.clone()), "not_member")?;
    bob.rejected(THIS, beside(&room, "none").at(request.clone()), "not_member")?;
    Ok((alice, room))
}

fn same_names_in_another_app(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    alice.post(&room, "ours")?;
    let namesake = t.own_app()?.user("alice")?;
    namesake.rejected(THIS, room.at(frame!(History)), "group_unknown")?;
    t.equal(
        THIS,
        "the namesake's groups",
        namesake.ok(frame!(ReadGroups))?.list("groups").len(),
        0,
    )?;
    for request in [frame!(CreateGroup), frame!(CreateChannel), room.message("theirs")] {
        namesake.accepted(THIS, room.at(request))?;
    }
    for (session, body) in [(alice, "ours"), (namesake, "theirs")] {
        t.fields(
            THIS,
            &session.history(&room)?.to_value(),
            [table! { body }].to_value(),
        )?;
    }
    Ok(())
}

fn archived_channel_is_read_only(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    let send = room.message("before");
    let ack = alice.ok(send.clone())?;
    on_channel(t, &room, "archive_channel", json!({}))?;
    for request in [room.message("during"), room.change(2, &ack), room.change(3, &ack)] {
        alice.rejected(THIS, request, "channel_archived")?;
    }
    for request in [
        send,
        frame!(Subscribe),
        frame!(History),
        frame!(MarkRead {
            epoch: ack["epoch"],
            seq: 1
        }),
    ] {
        alice.accepted(THIS, room.at(request))?;
    }
    t.under(
        THIS,
        on_channel(t, &room, "send_message", json!({ "text": "from the app" })),
    )?;
    t.equal(THIS, "entries", alice.history(&room)?.len(), 2)?;
    on_channel(t, &room, "unarchive_channel", json!({}))?;
    t.fields(
        THIS,
        &alice.accepted(THIS, room.message("after"))?.fields,
        table! { seq: 3 },
    )
}
