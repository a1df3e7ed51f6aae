//! Modifications, recalls, deletions and expansions (§5.2).
use super::{
    DELETE, EMPTY, EXPAND, HOUR_MS, MESSAGE, MODIFY, RECALL, Scene, expired_ms, mass_mentions, names,
    other_epoch, pipeline, scene,
};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    scenes! { cases:
        "CH-5.2-M1" target_must_be_in_the_log;
        "CH-5.2-M1" target_must_not_be_a_change;
        "CH-5.2-M2" sender_may_modify_and_recall_but_not_delete;
        "CH-5.2-M3" recalled_message_can_only_be_deleted;
        "CH-5.2-M3" deleted_message_is_final;
        "CH-5.2-M4" change_is_delivered_as_an_entry;
        "CH-5.2-M4" every_read_returns_the_changed_message;
        "CH-5.2-M6" repeated_change_gets_the_first_ack;
        "CH-5.2-M6" repeat_may_reorder_its_keys;
        "CH-5.2-M6" different_change_conflicts;
        "CH-5.2-M6" first_attempt_of_a_change_is_bounded;
        "CH-5.2-M8" message_holds_300_keys;
        "CH-5.2-M9" last_body_wins;
        "CH-5.2-M9" last_change_of_each_key_wins;
        "CH-5.2-M13" mass_mention_needs_the_permission;
        "CH-5.2-M13" mentions_are_kept_replaced_or_cleared;
        "CH-5.2-M16" keys_of_the_app_are_protected;
    }
    let permissions = [
        (MODIFY, "modify_others"),
        (RECALL, "recall_others"),
        (DELETE, "delete_messages"),
    ];
    for (kind, needed) in permissions {
        scene(
            cases,
            format!("CH-5.2-M2/needs-{}", needed.replace('_', "-")),
            move |t| {
                let (bob, message) = (t.member("bob")?, t.post()?);
                let others: Vec<_> = permissions
                    .iter()
                    .map(|pair| pair.1)
                    .filter(|name| *name != needed)
                    .collect();
                t.promote(&bob, &others)?;
                t.denies(&bob, t.room.change(kind, &message), "forbidden")?;
                t.promote(&bob, &[needed])?;
                bob.accepted(THIS, t.room.change(kind, &message)).map(drop)
            },
        );
    }
    for (name, kind, hole) in [("recall", RECALL, 1), ("deletion", DELETE, 2)] {
        scene(cases, format!("CH-5.2-M5/{name}-erases-all-content"), move |t| {
            erases(t, kind, hole)
        });
    }
}

fn target_must_be_in_the_log(t: &Scene) -> Check {
    let message = t.post()?;
    t.rejects(t.modify(&message, "new").with("target", 2), "target_unknown")?;
    t.rejects(
        t.modify(&message, "new").with("epoch", other_epoch(&message)),
        "target_unknown",
    )?;
    t.responds(t.modify(&message, "new"), table! { seq: 2 })
}

fn target_must_not_be_a_change(t: &Scene) -> Check {
    let message = t.post()?;
    let change = t.ok(t.modify(&message, "new"))?;
    t.rejects(t.room.change(RECALL, &change), "target_unknown")
}

fn sender_may_modify_and_recall_but_not_delete(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    let message = bob.post(&t.room, "text")?;
    t.denies(&bob, t.room.change(DELETE, &message), "forbidden")?;
    bob.accepted(THIS, t.modify(&message, "new"))?;
    bob.accepted(THIS, t.room.change(RECALL, &message)).map(drop)
}

/// Removes a new message, asserts that it is gone, and returns a deletion of it.
fn removed(t: &Scene, kind: u64) -> Check<Frame> {
    let message = t.post()?;
    t.ok(t.room.change(kind, &message))?;
    for change in [
        t.modify(&message, "new"),
        t.expand(&message, &["a"], "1"),
        t.room.change(RECALL, &message),
    ] {
        t.rejects(change, "target_gone")?;
    }
    Ok(t.room.change(DELETE, &message))
}

fn recalled_message_can_only_be_deleted(t: &Scene) -> Check {
    t.accepts(removed(t, RECALL)?)?;
    t.log_is(&[MESSAGE, RECALL, DELETE].map(|kind| table! { kind, hole: 2 }))
}

fn deleted_message_is_final(t: &Scene) -> Check {
    t.rejects(removed(t, DELETE)?, "target_gone")
}

fn change_is_delivered_as_an_entry(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    let subscribed = bob.subscribe(&t.room)?;
    let message = bob.post(&t.room, "text")?;
    for (seq, before, change, content) in [
        (2, 0, t.modify(&message, "new"), table! { body: "new" }),
        (
            3,
            2,
            t.expand(&message, &["a"], "1").with("removed", ["ключ"]),
            table! { keys: ["a"], values: ["1"], removed: ["ключ"] },
        ),
        (4, 3, t.room.change(RECALL, &message), table! { hole: 1 }),
        (5, 4, t.room.change(DELETE, &message), table! { hole: 2 }),
    ] {
        t.responds(change.clone(), table! { seq, before })?;
        let entry = bob.delivered(THIS, &subscribed, seq)?.pop().unwrap_or_default();
        t.fields(
            THIS,
            &entry,
            table! { seq, kind: change["kind"], target: 1, version: before },
        )?;
        t.fields(
            THIS,
            &entry,
            table! { sender: t.owner.user, client_message_id: change["client_message_id"] },
        )?;
        t.fields(THIS, &entry, content)?;
    }
    Ok(())
}

fn every_read_returns_the_changed_message(t: &Scene) -> Check {
    let message = t.post()?;
    let epoch = &message["epoch"];
    // The first round fills any cache.
    for body in ["one", "two"] {
        let change = t.ok(t.modify(&message, body))?;
        for read in [
            frame!(History { limit: 1 }),
            frame!(History {
                anchor: 2,
                direction: "Before"
            }),
            frame!(Sync { epoch, limit: 1 }),
            frame!(ReadMessages { epoch, seqs: [1] }),
        ] {
            t.responds(
                read,
                table! { entries: [table! { body, version: change["seq"], ts: message["ts"] }] },
            )?;
        }
    }
    Ok(())
}

fn erases(t: &Scene, kind: u64, hole: u64) -> Check {
    let message = t.ok(t
        .room
        .message("secret")
        .with("keys", ["a"])
        .with("values", ["secret"]))?;
    t.ok(t.modify(&message, "still secret"))?;
    t.ok(t.expand(&message, &["b"], "secret"))?;
    // Fills any cache.
    t.owner.history(&t.room)?;
    t.ok(t.room.change(kind, &message))?;
    let erased = table! { hole, body: "", keys: EMPTY, values: EMPTY };
    t.fields(THIS, &t.read(&message)?, erased.clone())?;
    t.log_is(&vec![erased; 4])?;
    let expansion = t.owner.call(t.room.at(frame!(ReadExpansion {
        epoch: message["epoch"],
        seq: 1
    })))?;
    t.equal(THIS, "the expansion", expansion.list("values"), EMPTY)
}

fn repeated_change_gets_the_first_ack(t: &Scene) -> Check {
    let message = t.post()?;
    t.ok(t.modify(&message, "one"))?;
    let change = t.modify(&message, "two");
    let first = t.ok(change.clone())?;
    t.ok(t.modify(&message, "three"))?;
    t.repeats(&t.user("owner")?, change, &first)?;
    t.log_is(&[1, 2, 3, 4].map(|seq| table! { seq, body: "three" }))?;
    let recall = t.room.change(RECALL, &message);
    t.repeats(&t.owner, recall.clone(), &t.ok(recall)?)
}

fn repeat_may_reorder_its_keys(t: &Scene) -> Check {
    let message = t.post()?;
    let change = t.expand(&message, &["a", "b"], "1").with("removed", ["c", "d"]);
    let first = t.ok(change.clone())?;
    t.repeats(
        &t.owner,
        change
            .clone()
            .with("keys", ["b", "a"])
            .with("removed", ["d", "c"]),
        &first,
    )?;
    t.rejects(change.with("keys", ["a", "e"]), "idempotency_conflict")
}

fn different_change_conflicts(t: &Scene) -> Check {
    let change = t.modify(&t.fill(2)?[0], "");
    t.ok(change.clone())?;
    for different in [
        change.clone().with("target", 2),
        change.clone().with("kind", RECALL),
        change.clone().with("body", "other"),
        change.clone().with("qualities.mention_all", true),
        t.room
            .message("")
            .with("client_message_id", &change["client_message_id"]),
    ] {
        t.rejects(different, "idempotency_conflict")?;
    }
    t.equal(THIS, "the head", t.head()?, 3)
}

fn first_attempt_of_a_change_is_bounded(t: &Scene) -> Check {
    let message = t.post()?;
    let at = |ms| t.modify(&message, "new").with("first_attempt_ms", ms);
    t.rejects(at(expired_ms(&t.owner)), "retry_too_old")?;
    t.rejects(at(now_ms() + HOUR_MS), "invalid_field")
}

/// An entry's expansion by key.
fn expansion(entry: &Value) -> Vec<(&str, &str)> {
    let texts = |field| entry.list(field).iter().map(Value::as_str);
    let mut pairs: Vec<_> = texts("keys").zip(texts("values")).collect();
    pairs.sort_unstable();
    pairs
}

fn message_holds_300_keys(t: &Scene) -> Check {
    let (message, keys) = (t.post()?, names(300));
    let changes: Vec<_> = keys
        .chunks(20)
        .map(|keys| t.expand(&message, keys, "1"))
        .collect();
    t.under(THIS, pipeline(&t.owner, &changes))?;
    t.rejects(
        t.expand(&message, &[keys[0].as_str(), "extra"], "2"),
        "expansion_full",
    )?;
    let kept: Vec<_> = keys.iter().map(|key| (key, "1")).collect();
    t.equal(THIS, "the expansion", expansion(&t.read(&message)?), kept)?;
    t.accepts(t.expand(&message, &keys[..1], "2"))?;
    t.accepts(t.expand(&message, &["extra"], "2").with("removed", &keys[..1]))
        .map(drop)
}

fn last_body_wins(t: &Scene) -> Check {
    let message = t.post()?;
    let changes: Vec<_> = names(5).iter().map(|body| t.modify(&message, body)).collect();
    let acks = pipeline(&t.owner, &changes)?;
    let last = acks.iter().zip(&changes).max_by_key(|(ack, _)| ack.u64("seq"));
    t.log_is(&vec![table! { body: last.map(|(_, change)| &change["body"]) }; 6])
}

fn last_change_of_each_key_wins(t: &Scene) -> Check {
    let (bob, message) = (t.member("bob")?, t.post()?);
    t.ok(t.expand(&message, &["a", "b", "c", "d"], "1"))?;
    bob.ok(t.expand(&message, &["b"], "2").with("removed", ["c", "d"]))?;
    t.ok(t.expand(&message, &["d"], "3"))?;
    t.equal(
        THIS,
        "the expansion",
        expansion(&t.read(&message)?),
        [("a", "1"), ("b", "2"), ("d", "3")],
    )
}

fn mass_mention_needs_the_permission(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    let message = bob.post(&t.room, "text")?;
    for mention in mass_mentions() {
        t.denies(
            &bob,
            t.modify(&message, "new").with("qualities", mention),
            "forbidden",
        )?;
    }
    Ok(())
}

fn mentions_are_kept_replaced_or_cleared(t: &Scene) -> Check {
    let message = t.post_with(table! { content_type: "kept", mentioned_users: ["a"] })?;
    for (qualities, mentioned_users) in [
        (Value::Null, vec!["a"]),
        (table! { mentioned_users: ["b"] }, vec!["b"]),
        (table! {}, vec![]),
    ] {
        t.accepts(t.modify(&message, "new").with("qualities", qualities))?;
        t.fields(
            THIS,
            &t.read(&message)?["qualities"],
            table! { content_type: "kept", mentioned_users },
        )?;
    }
    Ok(())
}

fn keys_of_the_app_are_protected(t: &Scene) -> Check {
    let (bob, channel) = (t.member("bob")?, &t.room.channel);
    let own = bob.post(&t.room, "text")?.fields;
    t.arrange(
        "send_message",
        json!({ "channel": channel, "text": "from the app" }),
    )?;
    let system = own.clone().with("seq", t.head()?);
    for (ack, key, lock) in [
        (&system, "link", false),
        (&own, "open", false),
        (&own, "locked", true),
    ] {
        let message = format!("{}-{}", ack.u64("epoch"), ack.u64("seq"));
        t.arrange(
            "expand_message",
            json!({ "channel": channel, "message": message, "set": { key: "app" }, "lock": lock }),
        )?;
    }
    t.denies(&bob, t.expand(&system, &["link"], "new"), "forbidden")?;
    t.denies(
        &bob,
        t.room.change(EXPAND, &system).with("removed", ["link"]),
        "forbidden",
    )?;
    t.rejects(t.expand(&own, &["locked"], "new"), "forbidden")?;
    bob.accepted(THIS, t.expand(&system, &["other"], "new"))?;
    bob.accepted(THIS, t.expand(&own, &["open"], "new"))?;
    t.accepts(t.expand(&system, &["link"], "new")).map(drop)
}
