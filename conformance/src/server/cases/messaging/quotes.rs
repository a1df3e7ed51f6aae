//! Quotes, their updates across channels, and reading originals (§5.5).
use super::{MESSAGE, QUOTE_UPDATE, RECALL, Scene, other_epoch, pipeline, quoting};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    scenes! { cases:
        "QT-5.5-M1" quote_needs_a_position_and_a_channel;
        "QT-5.5-M1" local_quote_must_name_a_message;
        "QT-5.5-M2" original_in_another_channel_is_not_looked_up;
        "QT-5.5-M3" each_quoting_channel_gets_one_update;
        "QT-5.5-M3" targeted_original_causes_no_update;
        "QT-5.5-M4" only_existing_messages_are_returned;
        "QT-5.5-M5" missing_channel_yields_holes;
        "QT-5.5-M5" private_channel_yields_holes;
        "QT-5.5-M6" repeat_survives_deletion_of_the_quoted_channel;
        "QT-5.5-M6" repeat_survives_loss_of_access;
    }
}

fn quote_needs_a_position_and_a_channel(t: &Scene) -> Check {
    let original = t.post()?;
    for field in ["quote.epoch", "quote.seq"] {
        t.rejects(t.message(quoting("", &original).with(field, 0)), "invalid_field")?;
    }
    t.rejects(t.message(quoting("missing", &original)), "channel_unknown")
}

fn local_quote_must_name_a_message(t: &Scene) -> Check {
    let original = t.post()?;
    t.ok(t.modify(&original, "new"))?;
    for channel in ["", &t.room.channel] {
        for (field, value) in [
            ("quote.seq", 2),
            ("quote.seq", 3),
            ("quote.epoch", other_epoch(&original)),
        ] {
            t.rejects(
                t.message(quoting(channel, &original).with(field, value)),
                "target_unknown",
            )?;
        }
    }
    let reply = t.accepts(t.message(quoting("", &original)))?;
    t.fields(THIS, &t.read(&reply)?["qualities"], quoting("", &original))
}

/// Only the other channel's shard knows that the second and third originals do not exist.
fn original_in_another_channel_is_not_looked_up(t: &Scene) -> Check {
    let original = t.owner.post(&t.sibling("other")?, "text")?;
    for (field, value) in [
        ("quote.seq", 1),
        ("quote.seq", 99),
        ("quote.epoch", other_epoch(&original)),
    ] {
        let quote = quoting("other", &original).with(field, value);
        let reply = t.accepts(t.message(quote.clone()))?;
        t.fields(
            THIS,
            &t.read(&reply)?["qualities"],
            quote.with("quote.number", &original["channel"]),
        )?;
    }
    Ok(())
}

/// Quotes an original and a sentinel in the rooms, changes both, and asserts the updates about the original.
fn updates(t: &Scene, original: &Frame, rooms: &[Room], count: usize) -> Check {
    let sentinel = t.post()?;
    for room in rooms {
        let reply = |quoted: &Frame| {
            room.message("reply")
                .with("qualities", quoting(&t.room.channel, quoted))
        };
        pipeline(&t.owner, &[original, original, &sentinel].map(reply))?;
    }
    let subscriptions = rooms.iter().map(|room| t.owner.subscribe(room));
    let subscriptions = subscriptions.collect::<Check<Vec<_>>>()?;
    let change = t.ok(t.modify(original, "new"))?;
    let recall = t.ok(t.room.change(RECALL, &sentinel))?;
    let qualities = quoting(&t.room.channel, original).with("quote.number", &original["channel"]);
    let expected = vec![table! { version: change["seq"], sender_number: 0, body: "", qualities }; count];
    for (room, subscribed) in rooms.iter().zip(&subscriptions) {
        let (last, found) = t.eventually(THIS, "the entries of kind 6", || {
            let updates = t
                .owner
                .history(room)?
                .into_iter()
                .filter(|entry| entry["kind"] == QUOTE_UPDATE);
            let (last, found): (Vec<_>, Vec<_>) =
                updates.partition(|entry| entry["qualities.quote.seq"] == sentinel["seq"]);
            Ok((!last.is_empty() && found.len() >= count).then_some((last, found)))
        })?;
        t.entries(&found, &expected)?;
        let delivered = t.owner.delivered(THIS, subscribed, last[0].u64("seq"))?.pop();
        let expected = table! { kind: QUOTE_UPDATE, version: recall["seq"] };
        t.fields(THIS, &delivered.unwrap_or_default(), expected)?;
    }
    Ok(())
}

fn each_quoting_channel_gets_one_update(t: &Scene) -> Check {
    updates(t, &t.post()?, &[t.sibling("one")?, t.sibling("two")?], 1)
}

fn targeted_original_causes_no_update(t: &Scene) -> Check {
    updates(
        t,
        &t.post_with(table! { targets: [&t.owner.user] })?,
        &[t.sibling("one")?],
        0,
    )
}

fn only_existing_messages_are_returned(t: &Scene) -> Check {
    let acks = t.fill(3)?;
    t.ok(t.modify(&acks[2], "new"))?;
    let found = t.read_all(&t.owner, &t.room, &acks[0]["epoch"], &[1, 3, 4, 99])?;
    t.entries(
        &found,
        &[
            table! { seq: 1, body: "text" },
            table! { seq: 3, body: "new", version: 4 },
        ],
    )
}

fn yields_holes(t: &Scene, room: &Room, epoch: &Value) -> Check {
    let found = t.read_all(&t.owner, room, epoch, &[1, 7])?;
    t.entries(
        &found,
        &[1, 7].map(|seq| table! { seq, kind: MESSAGE, hole: 4, body: "" }),
    )?;
    t.responds(
        room.at(frame!(ReadMessages { epoch, seqs: [1] })),
        table! { channel: 0 },
    )
}

fn missing_channel_yields_holes(t: &Scene) -> Check {
    yields_holes(
        t,
        &Room {
            channel: "missing".to_owned(),
            ..t.room.clone()
        },
        &Value::Int(1),
    )
}

fn private_channel_yields_holes(t: &Scene) -> Check {
    let message = t.post()?;
    t.lock(&t.room)?;
    yields_holes(t, &t.room, &message["epoch"])
}

fn repeat_survives(t: &Scene, withdraw: &dyn Fn(&Room) -> Check) -> Check {
    let other = t.sibling("other")?;
    let original = t.owner.post(&other, "text")?;
    let send = t.message(quoting(&other.channel, &original));
    let first = t.ok(send.clone())?;
    withdraw(&other)?;
    t.repeats(&t.owner, send.clone(), &first)?;
    t.repeats(&t.user("owner")?, send, &first)
}

fn repeat_survives_deletion_of_the_quoted_channel(t: &Scene) -> Check {
    repeat_survives(t, &|room| {
        t.arrange("delete_channel", json!({ "channel": room.channel }))
    })
}

fn repeat_survives_loss_of_access(t: &Scene) -> Check {
    repeat_survives(t, &|room| t.lock(room))
}
