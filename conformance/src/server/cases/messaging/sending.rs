//! Idempotent sends and the order of the log (§5.1).
use super::{RECALL, Scene, acknowledged, column, expired_ms, received, scene};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    scenes! { cases:
        "SE-5.1-M3" repeat_gets_the_first_ack;
        "SE-5.1-M3" racing_connections_append_once;
        "SE-5.1-M3" retry_after_a_lost_connection_appends_once;
        "SE-5.1-M3" keys_are_scoped_to_user_and_channel;
        "SE-5.1-M3" repeat_does_not_undo_a_recall;
        "SE-5.1-M5" unknown_key_must_be_within_the_window;
        "SE-5.1-M6" first_attempt_may_be_ten_minutes_ahead;
        "SE-5.1-M7" concurrent_senders_get_dense_seqs;
        "SE-5.1-M8" query_finds_messages_and_changes;
        "SE-5.1-M8" query_finds_only_own_stored_keys;
        "SE-5.1-S2" pipelined_sends_keep_their_order;
    }
    for (name, field, value) in [
        ("SE-5.1-M4/other-body", "body", "other".to_value()),
        (
            "SE-5.1-M4/other-qualities",
            "qualities.uncounted",
            true.to_value(),
        ),
        ("SE-5.1-M4/other-expansion", "values", ["2"].to_value()),
        ("QU-5.4-M10/other-push-text", "push_text", "other".to_value()),
        ("QU-5.4-M10/other-silent-flag", "silent", true.to_value()),
    ] {
        scene(cases, format!("{name}-conflicts"), move |t| {
            let send = t
                .room
                .message("text")
                .with("keys", ["a"])
                .with("values", ["1"])
                .with("push_text", "push");
            let first = t.ok(send.clone())?;
            t.rejects(send.clone().with(field, &value), "idempotency_conflict")?;
            t.repeats(&t.owner, send, &first)?;
            t.log_is(&[table! { body: "text", values: ["1"] }])
        });
    }
}

fn repeat_gets_the_first_ack(t: &Scene) -> Check {
    let send = t.room.message("once");
    let first = t.ok(send.clone())?;
    let retried = !received(&t.owner, "Error").is_empty();
    t.check(
        THIS,
        retried || !first.bool("repeat"),
        "a first attempt is marked as a repeat",
    )?;
    t.post()?;
    t.repeats(&t.owner, send, &first)?;
    t.log_is(&[table! { body: "once", ts: first["ts"] }, table! { body: "text" }])
}

fn racing_connections_append_once(t: &Scene) -> Check {
    let (second, send) = (t.user("owner")?, t.room.message("once"));
    for (session, id) in [&t.owner, &second].map(|session| (session, session.start(send.clone()))) {
        let ack = t.under(THIS, acknowledged(session, id, &send))?;
        t.log_is(&[table! { seq: ack["seq"], ts: ack["ts"] }])?;
    }
    Ok(())
}

fn retry_after_a_lost_connection_appends_once(t: &Scene) -> Check {
    let (lost, send) = (t.user("owner")?, t.room.message("once"));
    lost.start(send.clone());
    lost.barrier()?;
    lost.connection.abort();
    t.responds(send, table! { seq: 1 })?;
    t.post()?;
    t.log_is(&[table! { body: "once" }, table! { body: "text" }])
}

fn keys_are_scoped_to_user_and_channel(t: &Scene) -> Check {
    let (bob, other, send) = (t.member("bob")?, t.sibling("other")?, t.room.message("same"));
    t.ok(send.clone())?;
    bob.accepted(THIS, send.clone())?;
    t.log_is(&[table! { sender: t.owner.user }, table! { sender: bob.user }])?;
    t.accepts(send.with("channel", &other.channel))?;
    t.entries(&t.owner.history(&other)?, &[table! { body: "same" }])
}

fn repeat_does_not_undo_a_recall(t: &Scene) -> Check {
    let send = t.room.message("once");
    let first = t.ok(send.clone())?;
    t.ok(t.room.change(RECALL, &first))?;
    t.repeats(&t.owner, send, &first)?;
    t.log_is(&[table! { hole: 1, body: "" }, table! { kind: RECALL }])
}

fn unknown_key_must_be_within_the_window(t: &Scene) -> Check {
    t.rejects(
        t.room
            .message("old")
            .with("first_attempt_ms", expired_ms(&t.owner)),
        "retry_too_old",
    )?;
    let recent = now_ms().saturating_sub(t.owner.welcome.u64("idempotency_window_ms") / 2);
    t.responds(
        t.room.message("recent").with("first_attempt_ms", recent),
        table! { seq: 1 },
    )
}

fn first_attempt_may_be_ten_minutes_ahead(t: &Scene) -> Check {
    let now = t.owner.welcome.u64("server_time_ms");
    let ahead = |ms| {
        t.room
            .message("early")
            .with("first_attempt_ms", now.saturating_add(ms))
    };
    t.rejects(ahead(720_000), "invalid_field")?;
    t.responds(ahead(540_000), table! { seq: 1 })
}

fn concurrent_senders_get_dense_seqs(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    let mut started = Vec::new();
    for session in [&t.owner, &bob].repeat(10) {
        let send = t.room.message("text");
        started.push((session, session.start(send.clone()), send));
    }
    let mut expected = Vec::new();
    for (session, id, send) in started {
        let ack = acknowledged(session, id, &send)?;
        expected
            .push(table! { seq: ack["seq"], ts: ack["ts"], client_message_id: send["client_message_id"] });
    }
    expected.sort_by_key(|entry| entry.u64("seq"));
    t.equal(THIS, "seqs", column(&expected, "seq"), Vec::from_iter(1..=20))?;
    t.check(
        THIS,
        column(&expected, "ts").is_sorted_by(|a, b| a < b),
        "timestamps do not strictly ascend",
    )?;
    t.log_is(&expected)
}

fn query(request: &Frame) -> Frame {
    frame!(QuerySend {
        client_message_id: request["client_message_id"]
    })
}

fn query_finds_messages_and_changes(t: &Scene) -> Check {
    let (second, message) = (t.user("owner")?, t.post()?);
    for request in [
        t.room.message("text"),
        t.modify(&message, "one"),
        t.modify(&message, "two"),
    ] {
        t.repeats(&second, query(&request), &t.ok(request)?)?;
    }
    Ok(())
}

fn query_finds_only_own_stored_keys(t: &Scene) -> Check {
    let send = t.room.message("text");
    t.rejects(query(&send), "send_unknown")?;
    t.accepts(send.clone())?;
    t.denies(&t.member("bob")?, query(&send), "send_unknown")?;
    t.rejects(t.sibling("other")?.at(query(&send)), "send_unknown")
}

fn pipelined_sends_keep_their_order(t: &Scene) -> Check {
    let ids: Vec<_> = (0..20).map(|_| t.owner.start(t.room.message("text"))).collect();
    let responses = ids
        .into_iter()
        .map(|id| t.owner.response(id))
        .collect::<Check<Vec<_>>>()?;
    let seqs: Vec<_> = responses
        .iter()
        .filter(|response| response.is("Ack"))
        .map(|ack| ack.u64("seq"))
        .collect();
    t.check(THIS, seqs.is_sorted(), format!("the sends got the seqs {seqs:?}"))
}
