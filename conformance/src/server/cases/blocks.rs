//! Blocks outside the direct chat (§4.10), and mutes beyond messages (§4.3).
use super::groups::{beside, grant, on_group, pair};
use crate::prelude::*;

const HOUR_MS: u64 = 3_600_000;
const MODIFY: u64 = 2;
const UNKNOWN: u8 = 0;
const ONLINE: u8 = 1;
/// Keeps within the lower rate of SG-5.6-S1.
const RESEND_INTERVAL: Duration = Duration::from_secs(1);

pub fn cases(cases: &mut Cases) {
    cases.server("RI-4.3-M7/muted-user-creates-and-renames-nothing", muted_user);
    cases.server("DI-4.10-M6/targets-and-named-signals", targets_and_signals);
    cases.server("DI-4.10-M7/blocker-is-not-mentioned", blocker_is_not_mentioned);
    cases.server("DI-4.10-M8/blocker-is-unknown", blocker_is_unknown);
    cases.server(
        "DI-4.10-M8/blocker-is-not-shown-typing",
        blocker_is_not_shown_typing,
    );
}

fn block(blocker: &Session, blocked: &Session) -> Check {
    blocker
        .ok(frame!(SetBlock {
            user: blocked.user,
            blocked: true
        }))
        .map(drop)
}

fn muted_user(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    grant(t, &room, &bob, &["manage"])?;
    let requests = || {
        [
            beside(&room, "new").at(frame!(CreateChannel)),
            room.at(frame!(SetGroupProfile {
                fields: 1,
                title: "Title"
            })),
            room.at(frame!(SetNotifications {
                level: 1,
                as_default: true
            })),
        ]
    };
    alice.ok(room.at(frame!(Mute {
        user: bob.user,
        until_ms: now_ms() + HOUR_MS
    })))?;
    for request in requests() {
        bob.rejected(THIS, request, "muted")?;
    }
    bob.accepted(THIS, room.at(frame!(CreateChannel)))?;
    alice.ok(room.at(frame!(Mute { user: bob.user })))?;
    for request in requests() {
        bob.accepted(THIS, request)?;
    }
    Ok(())
}

fn targets_and_signals(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let carol = t.user("carol")?;
    carol.ok(room.at(frame!(Join)))?;
    let users = [&carol.user, &alice.user];
    let stored = room.message("before").with("qualities.targets", users);
    let ack = bob.ok(stored.clone())?;
    let requests = || {
        [
            room.message("psst").with("qualities.targets", users),
            room.change(MODIFY, &ack).with("body", "edited"),
            room.at(frame!(Signal { users })),
            room.at(frame!(Signal { users, channel: "" })),
        ]
    };
    block(&alice, &bob)?;
    for request in requests() {
        bob.rejected(THIS, request, "forbidden")?;
    }
    t.fields(
        THIS,
        &bob.accepted(THIS, stored)?.fields,
        table! { seq: ack["seq"] },
    )?;
    let next = bob.accepted(THIS, room.message("to everybody"))?;
    t.equal(THIS, "the next seq", next.u64("seq"), ack.u64("seq") + 1)?;
    alice.ok(frame!(SetBlock { user: bob.user }))?;
    for request in requests() {
        bob.accepted(THIS, request)?;
    }
    Ok(())
}

fn blocker_is_not_mentioned(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let carol = t.user("carol")?;
    carol.ok(room.at(frame!(Join)))?;
    let naming = |request: Frame| request.with("qualities.mentioned_users", [&alice.user]);
    block(&alice, &bob)?;
    bob.accepted(THIS, naming(room.message("hey")))?;
    let plain = bob.post(&room, "plain")?;
    bob.accepted(THIS, naming(room.change(MODIFY, &plain).with("body", "hey")))?;
    let last = carol.ok(naming(room.message("hello")))?;
    let seqs = t.eventually(THIS, "the last mention", || {
        let seqs = alice.ok(room.at(frame!(ReadMentions)))?.column("mentions", "seq");
        Ok(Some(seqs).filter(|seqs| !seqs.is_empty()))
    })?;
    t.equal(THIS, "the mentions", seqs, [last.u64("seq")])?;
    t.equal(THIS, "the entries", alice.history(&room)?.len(), last.u64("seq"))
}

fn blocker_is_unknown(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    on_group(t, &room, "set_presence", json!({ "visible": true }))?;
    let query = room.at(frame!(ReadOnline {
        users: [&alice.user, &bob.user]
    }));
    t.eventually(THIS, "both users online", || {
        Ok((bob.ok(query.clone())?.bytes("states") == [ONLINE; 2]).then_some(()))
    })?;
    block(&alice, &bob)?;
    t.equal(
        THIS,
        "the blocker's state",
        bob.ok(query)?.bytes("states").first(),
        UNKNOWN,
    )
}

fn blocker_is_not_shown_typing(t: &Server) -> Check {
    let (alice, bob, chat) = super::direct::open(t)?;
    bob.subscribe(&chat)?;
    block(&alice, &bob)?;
    t.eventually(THIS, "a signal after typing", || {
        for content_type in ["typing", "wave"] {
            alice.ok(chat.at(frame!(Signal { content_type })))?;
        }
        bob.poll(Instant::now() + RESEND_INTERVAL, |frame| {
            frame["content_type"] == "wave"
        })
    })?;
    let typing = bob.take(|frame| frame["content_type"] == "typing");
    t.check(THIS, typing.is_empty(), "the blocker was shown as typing")
}
