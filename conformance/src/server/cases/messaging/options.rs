//! Message options: mass mentions, unread counting, targets and push options (§5.4).
use super::{DELETE, EMPTY, EXPAND, MESSAGE, MODIFY, RECALL, Scene, mass_mentions, pipeline, quoting};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    scenes! { cases:
        "QU-5.4-M2" mass_mention_needs_a_grant;
        "QU-5.4-M3" only_ordinary_messages_are_counted;
        "QU-5.4-M4" removal_keeps_only_uncounted_and_targets;
        "QU-5.4-M5" pages_withhold_targeted_entries;
        "QU-5.4-M5" deliveries_withhold_targeted_entries;
        "QU-5.4-M5" others_cannot_change_or_quote;
        "QU-5.4-M5" later_user_of_a_name_is_no_target;
        "QU-5.4-M9" push_options_leave_no_trace;
        "QU-5.4-M10" retry_may_add_lost_push_options;
    }
}

fn mass_mention_needs_a_grant(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    bob.accepted(THIS, t.message(table! { mentioned_users: [&t.owner.user] }))?;
    let sends = mass_mentions().map(|mention| t.message(mention));
    for send in &sends {
        t.denies(&bob, send.clone(), "forbidden")?;
    }
    t.promote(&bob, &["mention_all"])?;
    t.under(THIS, pipeline(&bob, &sends)).map(drop)
}

fn only_ordinary_messages_are_counted(t: &Scene) -> Check {
    let first = t.post()?;
    t.post_with(table! { uncounted: true })?;
    t.post_with(table! { targets: [&t.owner.user] })?;
    t.post_with(table! { priority: 1 })?;
    t.ok(t.modify(&first, "new"))?;
    t.ok(t.room.change(RECALL, &first))?;
    t.ok(t.room.message("text").with("silent", true))?;
    t.log_is(&[1, 1, 1, 2, 2, 2, 3].map(|counted| table! { counted }))
}

fn removal_keeps_only_uncounted_and_targets(t: &Scene) -> Check {
    let (original, users) = (t.post()?, [&t.owner.user]);
    let all =
        table! { content_type: "a", mentioned_users: users, priority: 1, uncounted: true, targets: users };
    for kind in [RECALL, DELETE] {
        let message = t.post_with(all.clone().with("quote", &quoting("", &original)["quote"]))?;
        t.fields(THIS, &t.read(&message)?["qualities"], all.clone())?;
        t.ok(t.room.change(kind, &message))?;
        let left = &t.read(&message)?["qualities"];
        t.fields(
            THIS,
            left,
            table! { content_type: "", mentioned_users: EMPTY, priority: 0, quote: Value::Null },
        )?;
        t.fields(THIS, left, table! { uncounted: true, targets: users })?;
    }
    Ok(())
}

/// Writes a targeted message and a change to it. Returns the log of its readers, and that of other members.
fn whisper(t: &Scene, target: &Session) -> Check<[[Value; 2]; 2]> {
    let message = t.post_with(table! { targets: [&target.user] })?;
    let change = t.ok(t.expand(&message, &["a"], "1"))?;
    let visible = [
        table! { hole: 0, body: "text" },
        table! { hole: 0, kind: EXPAND, keys: ["a"] },
    ];
    let withheld = [message, change].map(|ack| {
        table! {
            seq: ack["seq"], ts: ack["ts"], kind: MESSAGE, hole: 5, sender: "-", sender_number: 0,
            client_message_id: 0, body: "", target: 0, version: 0, keys: EMPTY, values: EMPTY,
            removed: EMPTY, keys_elsewhere: false, qualities: Value::Null,
        }
    });
    Ok([visible, withheld])
}

fn pages_withhold_targeted_entries(t: &Scene) -> Check {
    let (bob, carol) = (t.member("bob")?, t.member("carol")?);
    let [visible, withheld] = whisper(t, &bob)?;
    t.log_is(&visible)?;
    t.entries(&carol.history(&t.room)?, &withheld)?;
    t.entries(&bob.history(&t.room)?, &visible)?;
    let epoch = &t.ok(frame!(History))?["epoch"];
    t.entries(&t.read_all(&carol, &t.room, epoch, &[1, 2])?, &withheld)?;
    let expansion = carol.call(t.room.at(frame!(ReadExpansion { epoch, seq: 1 })))?;
    t.equal(THIS, "the keys for another member", expansion.list("keys"), EMPTY)
}

fn deliveries_withhold_targeted_entries(t: &Scene) -> Check {
    let (bob, carol, late) = (t.member("bob")?, t.member("carol")?, t.user("carol")?);
    let start = t.owner.subscribe(&t.room)?;
    bob.subscribe(&t.room)?;
    carol.subscribe(&t.room)?;
    let [visible, withheld] = whisper(t, &bob)?;
    late.ok(t.room.at(frame!(Subscribe {
        epoch: start["epoch"]
    })))?;
    for (session, expected) in [
        (&t.owner, &visible),
        (&bob, &visible),
        (&carol, &withheld),
        (&late, &withheld),
    ] {
        t.entries(&session.delivered(THIS, &start, 2)?, expected)?;
    }
    Ok(())
}

fn others_cannot_change_or_quote(t: &Scene) -> Check {
    let (bob, carol) = (t.member("bob")?, t.member("carol")?);
    let message = bob.ok(t.message(table! { targets: [&carol.user] }))?;
    for kind in [MODIFY, RECALL, DELETE] {
        t.rejects(t.room.change(kind, &message), "target_unknown")?;
    }
    for request in [t.expand(&message, &["a"], "1"), t.message(quoting("", &message))] {
        t.rejects(request.clone(), "target_unknown")?;
        carol.accepted(THIS, request)?;
    }
    Ok(())
}

fn later_user_of_a_name_is_no_target(t: &Scene) -> Check {
    t.post_with(table! { targets: [t.name("bob")] })?;
    t.entries(
        &t.member("bob")?.history(&t.room)?,
        &[table! { hole: 5, body: "" }],
    )
}

fn push_options_leave_no_trace(t: &Scene) -> Check {
    let subscribed = t.owner.subscribe(&t.room)?;
    t.ok(t
        .room
        .message("text")
        .with("push_text", "push")
        .with("silent", true))?;
    let plain = [table! { body: "text", keys: EMPTY, qualities: Value::Null }];
    t.entries(&t.owner.delivered(THIS, &subscribed, 1)?, &plain)?;
    t.log_is(&plain)
}

fn retry_may_add_lost_push_options(t: &Scene) -> Check {
    let send = t.room.message("text");
    let first = t.ok(send.clone())?;
    t.repeats(
        &t.owner,
        send.with("push_text", "push").with("silent", true),
        &first,
    )
}
