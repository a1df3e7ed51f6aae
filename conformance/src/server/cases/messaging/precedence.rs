//! The precedence of errors for `Send` and `Change`: one case per pair of adjacent rows in the table of §5.1.
use super::{
    DELETE, MESSAGE, MODIFY, RECALL, Scene, expired_ms, names, other_epoch, pipeline, quoting, scene,
};
use crate::prelude::*;

/// A reason to reject a request.
#[derive(Clone, Copy)]
enum Defect {
    Field,
    Membership,
    Key,
    Permission,
    Mute,
    Archive,
    Age,
    Size,
    Quote,
    Target,
    Author,
    Recall,
    Mention,
}

/// A defect, its name in cases and its error code.
type Row = (Defect, &'static str, &'static str);

const COMMON: &[Row] = &[
    (Defect::Field, "validation", "invalid_field"),
    (Defect::Membership, "membership", "not_member"),
    (Defect::Key, "conflict", "idempotency_conflict"),
    (Defect::Permission, "permission", "forbidden"),
    (Defect::Mute, "mute", "muted"),
    (Defect::Archive, "archive", "channel_archived"),
    (Defect::Age, "age", "retry_too_old"),
];
const SEND: &[Row] = &[
    (Defect::Size, "group-limit", "group_limit"),
    (Defect::Quote, "quote", "target_unknown"),
];
const CHANGE: &[Row] = &[
    (Defect::Target, "unknown-target", "target_unknown"),
    (Defect::Author, "authorship", "forbidden"),
    (Defect::Recall, "recalled-target", "target_gone"),
    (Defect::Size, "group-limit", "group_limit"),
    (Defect::Mention, "mentions", "invalid_field"),
];
/// The idempotency key of the member's stored message.
const USED_KEY: u64 = 7;

pub fn cases(cases: &mut Cases) {
    for (clause, kind, rows) in [("SE-5.1-M9", MESSAGE, SEND), ("CH-5.2-M15", MODIFY, CHANGE)] {
        for pair in [COMMON, rows].concat().windows(2) {
            let (first, second) = (pair[0], pair[1]);
            scene(
                cases,
                format!("{clause}/{}-precedes-{}", first.1, second.1),
                move |t| {
                    let bob = t.member("bob")?;
                    let stored = bob.ok(t
                        .message(table! { targets: [&t.owner.user] })
                        .with("client_message_id", USED_KEY))?;
                    let body = "x".repeat(200);
                    let mut request = if kind == MESSAGE {
                        t.room.message(body)
                    } else {
                        t.modify(&stored, &body)
                    };
                    for (defect, _, code) in [second, first] {
                        add(t, defect, &bob, &stored, &mut request)?;
                        t.denies(&bob, request.clone(), code)?;
                    }
                    Ok(())
                },
            );
        }
    }
    scenes! { cases:
        "SE-5.1-M9" repeat_precedes_permission_mute_and_archive;
        "CH-5.2-M15" mute_spares_recall_and_deletion;
        "CH-5.2-M15" full_expansion_precedes_group_limit;
    }
}

fn add(t: &Scene, defect: Defect, bob: &Session, stored: &Frame, request: &mut Frame) -> Check {
    match defect {
        Defect::Field => request.set("qualities.priority", 2),
        Defect::Membership => t.kick(bob)?,
        Defect::Key => request.set("client_message_id", USED_KEY),
        Defect::Permission => t.revoke_defaults()?,
        Defect::Mute => t.mute(bob)?,
        Defect::Archive => t.archive()?,
        Defect::Age => request.set("first_attempt_ms", expired_ms(bob)),
        Defect::Size => t.arrange("set_group_limits", json!({ "body_bytes": 100 }))?,
        Defect::Quote => request.set("qualities", quoting("", stored).with("quote.seq", 99)),
        Defect::Target => request.set("epoch", other_epoch(stored)),
        Defect::Author => {
            // Recalled, so that the next row still applies to the new target.
            let foreign = t.post()?;
            t.ok(t.room.change(RECALL, &foreign))?;
            request.set("target", &foreign["seq"]);
        }
        Defect::Recall => drop(bob.ok(t.room.change(RECALL, stored))?),
        Defect::Mention => {
            t.promote(bob, &["mention_all"])?;
            request.set("qualities.mention_all", true);
        }
    }
    Ok(())
}

fn repeat_precedes_permission_mute_and_archive(t: &Scene) -> Check {
    let (bob, send) = (t.member("bob")?, t.room.message("text"));
    let first = bob.ok(send.clone())?;
    t.revoke_defaults()?;
    t.mute(&bob)?;
    t.archive()?;
    t.repeats(&bob, send, &first)
}

fn mute_spares_recall_and_deletion(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    let message = bob.post(&t.room, "text")?;
    t.promote(&bob, &["delete_messages"])?;
    t.mute(&bob)?;
    bob.accepted(THIS, t.room.change(RECALL, &message))?;
    bob.accepted(THIS, t.room.change(DELETE, &message)).map(drop)
}

fn full_expansion_precedes_group_limit(t: &Scene) -> Check {
    let message = t.post()?;
    let changes: Vec<_> = names(299)
        .chunks(20)
        .map(|keys| t.expand(&message, keys, "1"))
        .collect();
    pipeline(&t.owner, &changes)?;
    t.arrange(
        "set_group_limits",
        json!({ "expansion_keys": 299, "expansion_value_bytes": 100 }),
    )?;
    t.rejects(t.expand(&message, &["a"], "1"), "group_limit")?;
    t.rejects(t.expand(&message, &["a", "b"], "1"), "expansion_full")?;
    t.rejects(t.expand(&message, &["a", "b"], &"x".repeat(101)), "group_limit")
}
