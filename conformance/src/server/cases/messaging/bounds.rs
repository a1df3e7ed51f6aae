//! Field limits: each case sends a request at a limit, and variants of it just beyond.
use super::{EXPAND, MODIFY, mass_mentions, names, scene};
use crate::frame::schema;
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    expansions(cases);
    options(cases);
    ranges(cases);
    signals(cases);
    reads(cases);
}

/// `valid` must be accepted, and be `invalid_field` with each of the values in `field`.
fn bound(cases: &mut Cases, name: &str, valid: &Frame, field: &'static str, invalid: impl ToValue) {
    let (valid, invalid) = (valid.clone(), invalid.to_value());
    scene(cases, name.to_owned(), move |t| {
        let mut valid = valid.clone();
        // Addresses the channel's only message.
        let defaults = t.room.change(EXPAND, &t.post()?.fields);
        for field in ["epoch", "target", "kind", "client_message_id", "first_attempt_ms"] {
            if schema::has_field(valid.name, field) && valid[field].is_null() {
                valid.set(field, &defaults[field]);
            }
        }
        for value in invalid.as_list() {
            t.rejects(with_values(valid.clone().with(field, value)), "invalid_field")?;
        }
        t.accepts(with_values(valid)).map(drop)
    });
}

/// Like [`bound`], with `valid` as the value of the field.
fn field(
    cases: &mut Cases,
    name: &str,
    base: &Frame,
    path: &'static str,
    valid: impl ToValue,
    invalid: impl ToValue,
) {
    bound(cases, name, &base.clone().with(path, valid), path, invalid);
}

fn with_values(mut request: Frame) -> Frame {
    let keys = request.list("keys").len();
    if keys > 0 && request["values"].is_null() {
        request.set("values", vec!["1"; keys]);
    }
    request
}

/// Mostly two-byte characters, which expose a limit that counts characters.
fn text(bytes: usize) -> String {
    "é".repeat(bytes / 2) + &"x".repeat(bytes % 2)
}

fn expansions(cases: &mut Cases) {
    let change = &frame!(Change { keys: ["a"] });
    field(
        cases,
        "CH-5.2-M7/key-count",
        change,
        "keys",
        names(20),
        [names(0), names(21)],
    );
    field(
        cases,
        "CH-5.2-M7/removed-keys-count-too",
        change,
        "removed",
        names(19),
        [names(20)],
    );
    field(
        cases,
        "CH-5.2-M7/key-length",
        change,
        "keys.0",
        text(32),
        [text(0), text(33)],
    );
    field(
        cases,
        "CH-5.2-M7/key-characters",
        change,
        "keys.0",
        "a 👍",
        ["a\n", "\u{7f}", "\u{85}"],
    );
    field(cases, "CH-5.2-M7/key-set-twice", change, "keys.1", "A", ["a"]);
    field(
        cases,
        "CH-5.2-M7/key-set-and-removed",
        change,
        "removed.0",
        "b",
        ["a"],
    );
    field(
        cases,
        "CH-5.2-M7/value-length",
        change,
        "values.0",
        text(4096),
        [text(4097)],
    );
    let others = [
        table! { content_type: "text/plain" },
        table! { uncounted: true },
        table! { targets: ["a"] },
        table! { priority: 1 },
        table! { quote: table! { epoch: 1, seq: 1 } },
        table! { mentioned_users: names(101) },
    ];
    let modify = frame!(Change {
        kind: MODIFY,
        qualities: table! { mentioned_users: names(100) }
    });
    bound(
        cases,
        "CH-5.2-M13/only-valid-mentions",
        &modify,
        "qualities",
        others,
    );
}

fn options(cases: &mut Cases) {
    let send = &frame!(Send);
    field(
        cases,
        "QU-5.4-M1/content-type-length",
        send,
        "qualities.content_type",
        text(64),
        [text(65)],
    );
    field(
        cases,
        "QU-5.4-M1/target-count",
        send,
        "qualities.targets",
        names(300),
        [names(301)],
    );
    field(cases, "QU-5.4-M1/key-count", send, "keys", names(20), [names(21)]);
    field(
        cases,
        "QU-5.4-M1/priority-range",
        send,
        "qualities.priority",
        1,
        [2, 255],
    );
    field(
        cases,
        "QU-5.4-M8/push-text-length",
        send,
        "push_text",
        text(1024),
        [text(1025)],
    );
    let mixed = |users| table! { mentioned_roles: names(30), mentioned_user_groups: names(30), mentioned_users: names(users) };
    field(
        cases,
        "QU-5.4-M1/mention-total",
        send,
        "qualities",
        mixed(40),
        [mixed(41)],
    );
    let named = table! { targets: ["a"], mentioned_users: ["a"] };
    let wide = mass_mentions().map(|mention| mention.with("targets", ["a"]));
    field(
        cases,
        "QU-5.4-M1/targeted-message-mentions-only-users",
        send,
        "qualities",
        named,
        wide,
    );
}

fn ranges(cases: &mut Cases) {
    let changes = &frame!(Changes { from: 2, to: 2 });
    field(
        cases,
        "CH-5.3-M2/range-length",
        changes,
        "to",
        301,
        [1, 302, u64::MAX],
    );
    bound(cases, "CH-5.3-M2/range-starts-after-zero", changes, "from", [0]);
    let versions = &frame!(ReadVersions { from: 1, to: 1 });
    bound(cases, "CH-5.3-M6/needs-an-epoch", versions, "epoch", [0]);
    bound(cases, "CH-5.3-M6/range-start", versions, "from", [0, 2]);
    let seqs = |count| Vec::from_iter(1_u64..=count);
    let unordered = [vec![0], vec![1, 1], vec![2, 1]];
    let read = &frame!(ReadMessages { seqs: [1] });
    field(
        cases,
        "QT-5.5-M4/seq-count",
        read,
        "seqs",
        seqs(300),
        [seqs(0), seqs(301)],
    );
    bound(cases, "QT-5.5-M4/seqs-ascend", read, "seqs", unordered);
    bound(cases, "QT-5.5-M4/needs-an-epoch", read, "epoch", [0]);
}

fn signals(cases: &mut Cases) {
    let signal = &frame!(Signal);
    field(
        cases,
        "SG-5.6-M3/user-count",
        signal,
        "users",
        names(300),
        [names(301)],
    );
    field(
        cases,
        "SG-5.6-M3/content-type-length",
        signal,
        "content_type",
        text(64),
        [text(65)],
    );
    field(cases, "SG-5.6-M3/priority-range", signal, "priority", 1, [2]);
    scene(cases, "SG-5.6-M3/body-length".to_owned(), |t| {
        t.rejects(frame!(Signal { body: text(1025) }), "message_too_large")?;
        t.accepts(frame!(Signal { body: text(1024) })).map(drop)
    });
}

fn reads(cases: &mut Cases) {
    for (name, request) in [
        ("subscribe", frame!(Subscribe { seq: 1 })),
        ("sync", frame!(Sync { seq: 1 })),
        ("history", frame!(History { anchor: 1 })),
    ] {
        bound(
            cases,
            &format!("SU-6.1-M7/{name}-takes-position-or-ts"),
            &request,
            "ts",
            [1],
        );
    }
    field(
        cases,
        "SY-6.4-M3/sync-limit",
        &frame!(Sync),
        "limit",
        300,
        [301, u32::MAX],
    );
    field(
        cases,
        "SY-6.4-M3/history-limit",
        &frame!(History),
        "limit",
        300,
        [301, u32::MAX],
    );
    let mentions = &frame!(ReadMentions);
    field(cases, "MI-6.6-M7/page-limit", mentions, "limit", 50, [51]);
    bound(
        cases,
        "MI-6.6-M7/invented-cursor",
        mentions,
        "since",
        ["not a cursor!", &"A".repeat(16385)],
    );
}
