//! Permissions, kicks and mutes (§4.3), and the `Rights` that report them (§4.6).
use super::groups::{defaults, grant, on_group, pair, pipeline, sorted};
use crate::prelude::*;

const HOUR_MS: u64 = 3_600_000;
/// RI-4.3-M5.
const PENDING_MAX: usize = 100;

pub fn cases(cases: &mut Cases) {
    precedence(cases);
    cases.server("RI-4.3-M2/kicked-user-cannot-write", kicked_user_cannot_write);
    cases.server("RI-4.3-M2/kicked-user-cannot-read", kicked_user_cannot_read);
    cases.server("RI-4.3-M3/muted-user-cannot-write", muted_user_cannot_write);
    cases.server("RI-4.3-M3/muted-user-still-reads", muted_user_still_reads);
    cases
        .server("RI-4.3-M3/mute-expires", mute_expires)
        .also(&["RR-4.6-M1"])
        .slow();
    cases.server("RI-4.3-M4/rejoin-starts-at-the-fence", rejoin_starts_at_the_fence);
    cases
        .server("RI-4.3-M5/many-pending-channels", many_pending_channels)
        .slow()
        .alone();
    permissions(cases);
    cases.server("RR-4.6-M1/creator-and-member", creator_and_member);
    cases.server("RR-4.6-M1/rights-are-current", rights_are_current);
}

/// Repeats a `Kick`, `Mute` or `Ban` until its fence is in every channel.
pub fn fence(t: &Server, session: &Session, request: &Frame) -> Check {
    t.eventually(THIS, "a Fenced without pending channels", || {
        let fenced = session.ok(request.clone())?;
        Ok((fenced.list("pending").is_empty() && fenced["more"] == 0).then_some(()))
    })
}

/// Asserts that no entry after `last` has been delivered, once a later message has reached the sender itself.
pub fn nothing_after(t: &Server, sender: &Session, excluded: &Session, room: &Room, last: u64) -> Check {
    let subscribed = sender.subscribe(room)?;
    sender.delivered(
        THIS,
        &subscribed,
        sender.post(room, "not for the excluded")?.u64("seq"),
    )?;
    excluded.barrier()?;
    let leaked = excluded
        .received()
        .iter()
        .flat_map(|(_, frame)| frame.seqs())
        .find(|seq| *seq > last);
    t.equal(THIS, "an entry after the fence", leaked, Value::Null)
}

fn react(room: &Room, ack: &Value) -> Frame {
    room.change(5, ack).with("keys", ["like"]).with("values", ["1"])
}

fn precedence(cases: &mut Cases) {
    for (permission, name) in [("kick", "Kick"), ("mute", "Mute")] {
        let request = move |room: &Room, target: &Session| {
            room.at(Frame::new(name))
                .with("user", &target.user)
                .with("until_ms", (name == "Mute").then(|| now_ms() + HOUR_MS))
        };
        cases.server(format!("RI-4.3-M1/{permission}-without-a-role"), move |t| {
            let (alice, bob, room) = pair(t)?;
            let carol = t.user("carol")?;
            carol.rejected(THIS, request(&room, &alice), "not_member")?;
            bob.rejected(THIS, request(&room, &carol), "forbidden")?;
            alice.rejected(THIS, request(&room, &carol), "not_member")?;
            alice.accepted(THIS, request(&room, &bob)).map(drop)
        });
        cases.server(format!("RI-4.3-M1/{permission}-by-a-moderator"), move |t| {
            let (alice, bob, room) = pair(t)?;
            let carol = t.user("carol")?;
            grant(t, &room, &bob, &[permission])?;
            bob.rejected(THIS, request(&room, &alice), "forbidden")?;
            carol.ok(room.at(frame!(Join)))?;
            bob.accepted(THIS, request(&room, &carol))?;
            carol.ok(room.at(frame!(Join)))?;
            grant(t, &room, &carol, &[permission])?;
            bob.rejected(THIS, request(&room, &carol), "forbidden")?;
            alice.accepted(THIS, request(&room, &carol)).map(drop)
        });
    }
}

fn kicked_user_cannot_write(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let second = t.channel(&alice, &room, "second")?;
    let posts = [
        (&room, bob.post(&room, "before")?),
        (&second, bob.post(&second, "before")?),
    ];
    fence(t, &alice, &room.at(frame!(Kick { user: bob.user })))?;
    for (room, ack) in posts {
        bob.rejected(THIS, room.message("after"), "not_member")?;
        bob.rejected(THIS, room.change(3, &ack), "not_member")?;
        t.equal(THIS, "entries", alice.history(room)?.len(), 1)?;
    }
    Ok(())
}

fn kicked_user_cannot_read(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    bob.subscribe(&room)?;
    let ack = alice.post(&room, "before")?;
    bob.history(&room)?;
    fence(t, &alice, &room.at(frame!(Kick { user: bob.user })))?;
    alice.post(&room, "after")?;
    alice.history(&room)?;
    for request in [
        frame!(History),
        frame!(Sync { epoch: ack["epoch"] }),
        frame!(ReadMessages {
            epoch: ack["epoch"],
            seqs: [2]
        }),
    ] {
        bob.call(room.at(request))?;
    }
    nothing_after(t, &alice, &bob, &room, 1)
}

fn muted_user_cannot_write(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let ack = bob.post(&room, "before")?;
    fence(
        t,
        &alice,
        &room.at(frame!(Mute {
            user: bob.user,
            until_ms: now_ms() + HOUR_MS
        })),
    )?;
    for request in [room.message("muted"), room.change(2, &ack), react(&room, &ack)] {
        bob.rejected(THIS, request, "muted")?;
    }
    bob.accepted(THIS, room.change(3, &ack))?;
    fence(t, &alice, &room.at(frame!(Mute { user: bob.user })))?;
    bob.accepted(THIS, room.message("unmuted"))?;
    Ok(())
}

fn muted_user_still_reads(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let subscribed = bob.subscribe(&room)?;
    fence(
        t,
        &alice,
        &room.at(frame!(Mute {
            user: bob.user,
            until_ms: now_ms() + HOUR_MS
        })),
    )?;
    bob.delivered(THIS, &subscribed, alice.post(&room, "hello")?.u64("seq"))?;
    t.equal(THIS, "entries", t.under(THIS, bob.history(&room))?.len(), 1)
}

fn mute_expires(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let until_ms = now_ms() + 4000;
    fence(
        t,
        &alice,
        &room.at(frame!(Mute {
            user: bob.user,
            until_ms
        })),
    )?;
    let ack = t.eventually(THIS, "the end of the mute", || {
        Ok(Some(bob.call(room.message("again"))?).filter(|response| response.error() != Some("muted")))
    })?;
    t.check(
        THIS,
        ack.u64("ts") >> 16 >= until_ms,
        format!("{ack} precedes the end of the mute"),
    )?;
    t.eventually("RR-4.6-M1", "Rights without the mute", || {
        Ok((bob.ok(room.at(frame!(ReadRights)))?["muted_until_ms"] == 0).then_some(()))
    })
}

fn rejoin_starts_at_the_fence(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let first = alice.post(&room, "one")?;
    let fenced = alice.post(&room, "two")?.u64("seq");
    fence(t, &alice, &room.at(frame!(Kick { user: bob.user })))?;
    bob.ok(room.at(frame!(Join)))?;
    let subscribed = bob.ok(room.at(frame!(Subscribe {
        epoch: first["epoch"],
        seq: first["seq"]
    })))?;
    t.check(
        THIS,
        subscribed.u64("seq") >= fenced,
        format!("{subscribed} starts before the fence"),
    )?;
    bob.delivered(THIS, &subscribed, alice.post(&room, "three")?.u64("seq"))?;
    let first = bob.received().iter().flat_map(|(_, frame)| frame.seqs()).min();
    t.equal(THIS, "the first delivered seq", first, 3)
}

fn many_pending_channels(t: &Server) -> Check {
    let t = &t.own_cluster()?;
    let (alice, bob, room) = pair(t)?;
    on_group(t, &room, "separate_channels", json!({}))?;
    let stalled: Vec<_> = (0..PENDING_MAX + 5)
        .map(|index| {
            room.at(frame!(CreateChannel {
                channel: index.to_string()
            }))
        })
        .collect();
    pipeline(&alice, stalled.iter().cloned())?;
    t.fixture("stop_shard", json!({}))?;
    let fenced = alice.accepted(THIS, room.at(frame!(Kick { user: bob.user })))?;
    let named = fenced.list("pending").len();
    // The room's own channel may be pending too.
    let counted = (stalled.len()..=stalled.len() + 1).contains(&(named + fenced.u64("more") as usize));
    t.check(
        THIS,
        named <= PENDING_MAX && counted,
        format!("{} channels are stalled, but got {fenced}", stalled.len()),
    )
}

fn permissions(cases: &mut Cases) {
    for (permission, other) in [("send", "expand"), ("expand", "send")] {
        cases.server(
            format!("RI-4.3-M6/{permission}-is-revoked-and-granted"),
            move |t| {
                let (_alice, bob, room) = pair(t)?;
                let ack = bob.post(&room, "before")?;
                let needing = |permission| {
                    if permission == "send" {
                        vec![room.message("new"), room.change(2, &ack)]
                    } else {
                        vec![react(&room, &ack)]
                    }
                };
                let allowed = |permission| {
                    needing(permission)
                        .into_iter()
                        .try_for_each(|request| bob.accepted(THIS, request).map(drop))
                };
                let denied = || {
                    needing(permission)
                        .into_iter()
                        .try_for_each(|request| bob.rejected(THIS, request, "forbidden").map(drop))
                };
                defaults(t, &room, &[other])?;
                denied()?;
                allowed(other)?;
                grant(t, &room, &bob, &[permission])?;
                allowed(permission)?;
                on_group(
                    t,
                    &room,
                    "set_member_roles",
                    json!({ "user": bob.user, "roles": [] }),
                )?;
                denied()
            },
        );
    }
}

fn creator_and_member(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let all = [
        "create_channels",
        "delete_messages",
        "expand",
        "kick",
        "list_members",
        "manage",
        "mention_all",
        "modify_others",
        "mute",
        "recall_others",
        "send",
    ];
    for (session, expected) in [
        (alice, &all[..]),
        (bob, &["create_channels", "expand", "send"][..]),
    ] {
        let mut permissions = sorted(
            session
                .accepted(THIS, room.at(frame!(ReadRights)))?
                .list("permissions"),
        );
        permissions.retain(|permission| all.contains(&permission.as_str()));
        t.equal(THIS, "permissions", permissions, expected)?;
    }
    Ok(())
}

fn rights_are_current(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let read = || bob.accepted(THIS, room.at(frame!(ReadRights)));
    t.equal(THIS, "roles", read()?.list("roles").len(), 0)?;
    defaults(t, &room, &["send"])?;
    grant(t, &room, &bob, &["kick"])?;
    for until_ms in [now_ms() + HOUR_MS, 0] {
        alice.ok(room.at(frame!(Mute {
            user: bob.user,
            until_ms
        })))?;
        let rights = read()?;
        t.fields(
            THIS,
            &rights,
            table! { roles: ["staff"], muted_until_ms: until_ms },
        )?;
        t.equal(
            THIS,
            "permissions",
            sorted(rights.list("permissions")),
            ["kick", "send"],
        )?;
    }
    Ok(())
}
