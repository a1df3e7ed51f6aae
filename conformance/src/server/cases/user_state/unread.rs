//! Read positions and unread counts (SPEC §5.9).
use super::scene::*;
use crate::prelude::*;

/// A step in an empty channel, and Bob's `unread` and `mentions` after it.
const COUNTS: &[(&str, u64, u64, Step)] = &[
    ("own-message-does-not-count", 0, 0, |s| {
        s.as_bob(s.room.message("own"))
    }),
    ("uncounted-message-does-not-count", 0, 0, |s| {
        s.post_with(table! { uncounted: true, mention_all: true })
            .map(drop)
    }),
    ("targeted-message-counts-for-its-targets", 1, 0, |s| {
        s.post_with(table! { targets: [&s.ann.user] })?;
        s.post_with(table! { targets: [&s.ann.user] })?;
        s.post_with(table! { targets: [&s.bob.user] }).map(drop)
    }),
    ("recalled-message-does-not-count", 0, 0, |s| {
        s.as_ann(
            s.room
                .change(RECALL, &s.post_with(table! { mention_all: true })?.fields),
        )
    }),
    ("deleted-message-does-not-count", 0, 0, |s| {
        s.as_ann(s.room.change(DELETE, &s.post()?.fields))
    }),
    ("hidden-message-does-not-count", 0, 0, |s| {
        s.as_bob(hide_message(&s.post()?.fields))
    }),
    ("edit-does-not-count", 1, 0, |s| {
        s.as_ann(s.room.change(MODIFY, &s.post()?.fields).with("body", "edited"))
    }),
    ("message-is-one-mention-at-most", 3, 2, |s| {
        s.post_with(table! { mentioned_users: [&s.ann.user] })?;
        s.post_with(table! { mentioned_users: [&s.bob.user] })?;
        s.post_with(table! { mentioned_users: [&s.bob.user], mention_all: true })
            .map(drop)
    }),
    ("role-mention-needs-the-role", 3, 1, |s| {
        s.give_role("old", &[])?;
        s.post_with(table! { mentioned_roles: ["old"] })?;
        s.post_with(table! { mentioned_roles: ["old"] })?;
        s.give_role("new", &[])?;
        s.post_with(table! { mentioned_roles: ["new"] }).map(drop)
    }),
];

#[rustfmt::skip]
const CASES: &[(&str, Body)] = &[
    ("UN-5.9-M2/late-report-does-not-undo-mark-all-read", late_report),
    ("UN-5.9-M1/lists-accessible-channels-in-order", lists_channels),
    ("UN-5.9-M1/interrupted-access-starts-over", interrupted_access),
    ("UN-5.9-M2/higher-position-wins-on-every-device", higher_wins),
    ("UN-5.9-M3/back-starts-the-next-generation", back),
    ("UN-5.9-M3/earlier-generation-changes-nothing", earlier_generation),
    ("UN-5.9-M9/history-alone-cannot-be-marked-as-unread", history_mark),
    ("UN-5.9-M6/totals-sum-the-channels-that-are-not-hidden", sums),
    ("UN-5.9-M7/position-pin-and-draft-survive-leaving", rejoin),
    ("UN-5.9-M8/continuous-access-keeps-the-count", continuous_access),
];

pub fn cases(cases: &mut Cases) {
    for &(name, body) in CASES {
        add(cases, name, body);
    }
    for &(name, unread, mentions, step) in COUNTS {
        cases.server(format!("UN-5.9-M1/{name}"), move |t| {
            let s = Scene::new(t)?;
            step(&s)?;
            let ack = s.post()?;
            s.expect_unread(&s.room, table! { head: ack["seq"], unread: unread + 1 })?;
            // A mention by name becomes visible shortly after its `Ack` (§6.6).
            t.eventually(THIS, &format!("{mentions} mentions"), || {
                Ok((s.unread(&s.room)?["mentions"] == mentions).then_some(()))
            })
        });
    }
    for field in ["epoch", "seq"] {
        cases.server(format!("UN-5.9-M4/{field}-outside-the-log"), move |t| {
            let s = Scene::new(t)?;
            let ack = s.post()?;
            for back in [false, true] {
                let mark = mark_read(&ack)
                    .with(field, ack.u64(field).wrapping_add(1))
                    .with("back", back);
                s.bob.rejected(THIS, s.room.at(mark), "target_unknown")?;
            }
            s.expect_unread(&s.room, table! { unread: 1, read_seq: 0, generation: 0 })
        });
    }
    add(cases, "UN-5.9-M5/mark-read-needs-access", |_, s| {
        s.expect_unreadable(&mark_read(&s.post()?.fields))
    });
    add(cases, "UN-5.9-M5/read-unread-needs-membership", |t, s| {
        s.bob.rejected(
            THIS,
            frame!(ReadUnread {
                group: t.name("nowhere")
            }),
            "group_unknown",
        )?;
        s.as_bob(frame!(Leave))?;
        s.bob
            .rejected(THIS, s.room.at(frame!(ReadUnread)), "not_member")
            .map(drop)
    });
}

fn lists_channels(t: &Server, s: &Scene) -> Check {
    s.channel("zebra")?;
    s.channel("Zoo")?;
    s.private_channel("secret")?;
    let ack = s.post()?;
    let general = table! {
        channel: "general", number: ack["channel"], epoch: ack["epoch"], head: 1, oldest: 1,
        unread: 1, read_epoch: 0, read_seq: 0, generation: 0,
    };
    let empty = |channel: &str| table! { channel, head: 0, unread: 0 };
    t.fields(
        THIS,
        &unread(&s.bob, &s.room)?.to_value(),
        [empty("Zoo"), general, empty("zebra")].to_value(),
    )?;
    let rest = s.bob.ok(s.room.at(frame!(ReadUnread {
        after_name: "general"
    })))?;
    t.fields(THIS, &rest, table! { channels: [empty("zebra")] })
}

fn interrupted_access(_: &Server, s: &Scene) -> Check {
    let room = s.private_channel("secret")?;
    for _ in 0..2 {
        s.ann.post(&room, "without access")?;
        s.grant(&room, &s.bob)?;
        s.ann.post(&room, "with access")?;
        s.expect_unread(&room, table! { unread: 1 })?;
        s.revoke(&room)?;
    }
    Ok(())
}

fn higher_wins(t: &Server, s: &Scene) -> Check {
    let acks = [s.post()?, s.post()?, s.post()?];
    let (phone, epoch) = (t.user("bob")?, &acks[0]["epoch"]);
    for (device, reported, seq) in [(&s.bob, 0, 1), (&phone, 1, 2), (&s.bob, 0, 2)] {
        let read = device.accepted(THIS, s.room.at(mark_read(&acks[reported])))?;
        t.fields(THIS, &read, table! { epoch, seq, generation: 0 })?;
        s.expect_unread(
            &s.room,
            table! { unread: 3 - seq, read_epoch: epoch, read_seq: seq },
        )?;
    }
    Ok(())
}

fn late_report(_: &Server, s: &Scene) -> Check {
    let [first, _] = [s.post()?, s.post()?];
    let mut list = s.list_with(table! { live: true, personal: true })?;
    s.as_bob(list.mark_all_read())?;
    list.shows(&s.room, table! { unread: 0 })?;
    s.as_bob(mark_read(&first))?;
    s.post()?;
    s.expect_unread(&s.room, table! { unread: 1, read_seq: 2 })?;
    list.shows(&s.room, table! { head: 3, unread: 1, read_seq: 2 })
}

fn back(t: &Server, s: &Scene) -> Check {
    let [_, ack] = [s.post()?, s.post()?];
    s.as_bob(mark_read(&ack))?;
    for (seq, generation) in [(1, 1), (0, 2)] {
        let mark = frame!(MarkRead {
            epoch: ack["epoch"],
            seq,
            generation: generation - 1,
            back: true
        });
        t.fields(
            THIS,
            &s.bob.ok(s.room.at(mark))?.fields,
            table! { seq, generation },
        )?;
        s.expect_unread(&s.room, table! { unread: 2 - seq, read_seq: seq, generation })?;
    }
    let never_issued = s.bob.ok(s.room.at(mark_read(&ack).with("generation", 9)))?;
    t.fields(THIS, &never_issued, table! { seq: 2, generation: 2 })
}

fn earlier_generation(t: &Server, s: &Scene) -> Check {
    let [first, second] = [s.post()?, s.post()?];
    s.as_bob(mark_read(&first).with("back", true))?;
    for back in [false, true] {
        let read = s
            .bob
            .accepted(THIS, s.room.at(mark_read(&second).with("back", back)))?;
        t.fields(THIS, &read, table! { seq: 1, generation: 1 })?;
    }
    s.expect_unread(&s.room, table! { unread: 1, read_seq: 1, generation: 1 })
}

fn history_mark(t: &Server, s: &Scene) -> Check {
    let back = s.room.at(mark_read(&s.post()?.with("seq", 0)).with("back", true));
    let eve = t.user("eve")?;
    s.admitting(|| eve.ok(s.room.at(frame!(Join))))?;
    eve.rejected(THIS, back.clone(), "target_unknown")?;
    s.post()?;
    t.fields(
        THIS,
        &eve.accepted(THIS, back)?.fields,
        table! { seq: 0, generation: 1 },
    )
}

fn sums(t: &Server, s: &Scene) -> Check {
    let (side, quiet) = (s.channel("side")?, s.group()?);
    s.ann.post(&side, "text")?;
    s.post()?;
    let last = s.post_with(table! { mention_all: true })?;
    let expect = |unread: u64, mentions: u64| {
        let expected = [
            table! { group: s.room.group, unread, mentions },
            table! { group: quiet.group, unread: 0 },
        ];
        t.fields(THIS, &totals(&s.bob)?.to_value(), expected.to_value())
    };
    expect(3, 1)?;
    s.as_bob(hide_channel(&last))?;
    expect(1, 0)?;
    s.expect_unread(&s.room, table! { unread: 2 })?;
    s.post()?;
    expect(4, 1)
}

fn rejoin(t: &Server, s: &Scene) -> Check {
    let [first, _] = [s.post()?, s.post()?];
    s.as_bob(mark_read(&first))?;
    s.as_bob(frame!(KeepChannel { change: PIN }))?;
    s.as_bob(frame!(KeepChannel {
        change: DRAFT,
        draft: "unsent"
    }))?;
    s.as_bob(frame!(Leave))?;
    s.post()?;
    s.admitting(|| s.as_bob(frame!(Join)))?;
    s.post()?;
    t.fields(
        THIS,
        &s.list()?.row(&s.room),
        table! { read_seq: 1, unread: 1, pinned: true, draft: true },
    )?;
    t.fields(
        THIS,
        &s.bob.ok(s.room.at(frame!(ReadDraft)))?.fields,
        table! { draft: "unsent" },
    )
}

/// Bob is in the channel because it is public, then by one role, by another, by name, and because it is public again.
fn continuous_access(_: &Server, s: &Scene) -> Check {
    let steps: [Step; 4] = [
        |s| {
            s.give_role("second", &[])?;
            s.give_role("first", &[])?;
            s.on_channel(
                "set_access",
                &s.room,
                json!({ "private": true, "roles": ["first", "second"] }),
            )?;
            s.grant(&s.room, &s.ann)
        },
        |s| s.set_roles(&["second"]),
        |s| s.grant(&s.room, &s.bob).and_then(|()| s.set_roles(&[])),
        |s| s.set_private(&s.room, false),
    ];
    for (step, unread) in steps.into_iter().zip(1..) {
        s.post()?;
        step(s)?;
        s.expect_unread(&s.room, table! { unread })?;
    }
    Ok(())
}
