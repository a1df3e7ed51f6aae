//! Bans (§4.11).
use super::groups::{grant, on_group, outsider_is_rejected, pair, pipeline, solo, sorted};
use super::limits::{exhaust, once};
use super::messaging::faults::set;
use super::messaging::reactions::{ADD, react};
use super::moderation::fence;
use super::reports::report;
use crate::prelude::*;

const HOUR_MS: u64 = 3_600_000;

pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault("BN-4.11-M5/banned", "a ban only kicks", |frame, _| {
        if frame.is("Ban") {
            *frame = frame!(Kick {
                request: frame["request"],
                group: frame["group"],
                user: frame["user"]
            });
        }
    }),
    Rewrite::fault("BN-4.11-M6/", "every ban is permanent", |frame, _| {
        if frame.is("Ban") {
            frame.set("until_ms", 0);
        }
    }),
    Rewrite::fault("BN-4.11-M9/", "a cleanup leaves keys", |frame, _| {
        set(frame, "Page", "entries.0.keys", ["honest", "spam"])
    }),
    Rewrite::fault("BN-4.11-M10/", "the reason is dropped", |frame, _| {
        set(frame, "Ban", "reason", "")
    }),
    Rewrite::fault("BN-4.11-M11/", "a lock has no effect", |frame, _| {
        if frame.error() == Some("forbidden") {
            *frame = frame!(Done {
                request: frame["request"]
            });
        }
    }),
];

pub fn cases(cases: &mut Cases) {
    cases.server("BN-4.11-M1/needs-kick", needs_kick);
    cases.server("BN-4.11-M2/protected-targets", protected_targets);
    cases.server("BN-4.11-M3/past-end-or-deletion", past_end_or_deletion);
    cases
        .server("BN-4.11-M5/banned-users-stay-out", banned_users_stay_out)
        .also(&["BN-4.11-M4"]);
    cases.server("BN-4.11-M5/ban-expires", ban_expires).slow();
    cases.server("BN-4.11-M6/replace-and-lift", replace_and_lift);
    cases.server("BN-4.11-M7/more-than-a-page", more_than_a_page);
    cases.server("BN-4.11-M8/deletes-in-every-channel", deletes_in_every_channel);
    cases.server(
        "BN-4.11-M9/removes-keys-reactions-and-reports",
        removes_keys_reactions_and_reports,
    );
    cases.server("BN-4.11-M10/actor-and-reason", actor_and_reason);
    cases.server("BN-4.11-M11/locked-ban", locked_ban);
    cases.server("RL-8.2-M3/ban-is-exempt", ban_is_exempt);
}

fn ban(room: &Room, user: &str) -> Frame {
    room.at(frame!(Ban { user }))
}

/// The bans of all pages.
fn listed(moderator: &Session, room: &Room) -> Check<Value> {
    let (mut bans, mut after) = (Vec::new(), 0_u64);
    loop {
        let page = moderator.accepted(THIS, room.at(frame!(ReadBans { after })))?;
        bans.extend_from_slice(page.list("bans"));
        if page.u64("next") <= after {
            return Ok(Value::List(bans));
        }
        after = page.u64("next");
    }
}

fn needs_kick(t: &Server) -> Check {
    let user = t.name("carol");
    for request in [frame!(Ban { user }), frame!(Unban { user }), frame!(ReadBans)] {
        let (_alice, room) = outsider_is_rejected(t, &request)?;
        let bob = t.user("bob")?;
        bob.ok(room.at(frame!(Join)))?;
        bob.rejected(THIS, room.at(request.clone()), "forbidden")?;
        grant(t, &room, &bob, &["kick"])?;
        bob.accepted(THIS, room.at(request))?;
    }
    Ok(())
}

fn protected_targets(t: &Server) -> Check {
    let (alice, bob, carol) = (t.user("alice")?, t.user("bob")?, t.user("carol")?);
    let room = t.room(&alice, &[&bob, &carol])?;
    grant(t, &room, &bob, &["kick"])?;
    grant(t, &room, &carol, &["kick"])?;
    for (moderator, target) in [(&bob, &alice), (&bob, &bob), (&bob, &carol), (&alice, &alice)] {
        moderator.rejected(THIS, ban(&room, &target.user), "forbidden")?;
    }
    let chat = alice.ok(frame!(OpenDirect { user: bob.user }))?;
    alice.rejected(
        THIS,
        frame!(Ban {
            group: chat["group"],
            user: bob.user
        }),
        "forbidden",
    )?;
    alice.accepted(THIS, ban(&room, &carol.user)).map(drop)
}

fn past_end_or_deletion(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    grant(t, &room, &bob, &["kick"])?;
    let request = || ban(&room, &t.name("carol"));
    bob.rejected(
        THIS,
        request().with("until_ms", now_ms() - HOUR_MS),
        "invalid_field",
    )?;
    bob.rejected(THIS, request().with("delete_messages_s", 1), "forbidden")?;
    t.equal(THIS, "bans", listed(&alice, &room)?.as_list().len(), 0)?;
    grant(t, &room, &bob, &["kick", "delete_messages"])?;
    bob.accepted(
        THIS,
        request().with("delete_messages_s", spec::limit("DELETE_MESSAGES_S_MAX")),
    )
    .map(drop)
}

fn banned_users_stay_out(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    bob.subscribe(&room)?;
    fence(t, &alice, &ban(&room, &bob.user))?;
    bob.wait("BN-4.11-M4", "Ended")?;
    bob.rejected("BN-4.11-M4", room.message("banned"), "not_member")?;
    let stays_out = |session: &Session| -> Check {
        let error = session.rejected(THIS, room.at(frame!(Join)), "forbidden")?;
        t.check(
            THIS,
            error.str("message").contains("banned"),
            format!("{error} does not mention the ban"),
        )
    };
    stays_out(&bob)?;
    alice.accepted(
        "BN-4.11-M4",
        ban(&room, &t.name("carol")).with("until_ms", now_ms() + HOUR_MS),
    )?;
    stays_out(&t.user("carol")?)?;
    t.under(THIS, t.room(&alice, &[&bob])).map(drop)
}

fn ban_expires(t: &Server) -> Check {
    // The clocks of two shards may differ.
    const SKEW_MS: u64 = 1000;
    let (alice, bob, room) = pair(t)?;
    let until_ms = t.eventually(THIS, "a timed ban", || {
        let until_ms = now_ms() + 4000;
        let response = alice.call(ban(&room, &bob.user).with("until_ms", until_ms))?;
        Ok(response.is("Fenced").then_some(until_ms))
    })?;
    t.eventually(THIS, "the end of the ban", || {
        Ok(bob.call(room.at(frame!(Join)))?.is("Done").then_some(()))
    })?;
    let back_ms = bob.post(&room, "back")?.u64("ts") >> 16;
    t.check(THIS, back_ms + SKEW_MS >= until_ms, "the ban ended early")?;
    t.equal(THIS, "bans", listed(&alice, &room)?.as_list().len(), 0)
}

fn replace_and_lift(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    for until_ms in [0, now_ms() + HOUR_MS, 0] {
        fence(t, &alice, &ban(&room, &bob.user).with("until_ms", until_ms))?;
        t.fields(
            THIS,
            &listed(&alice, &room)?,
            [table! { user: bob.user, until_ms }].to_value(),
        )?;
    }
    for user in [&bob.user, &bob.user, &t.name("none")] {
        alice.accepted(THIS, room.at(frame!(Unban { user })))?;
    }
    t.equal(THIS, "bans", listed(&alice, &room)?.as_list().len(), 0)?;
    bob.rejected(THIS, room.at(frame!(ReadRights)), "not_member")?;
    bob.accepted(THIS, room.at(frame!(Join))).map(drop)
}

fn more_than_a_page(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    alice.require(frame!(Ban).kind())?;
    let users =
        Vec::from_iter((0..=spec::limit("BANS_LISTED_MAX")).map(|index| t.name(&format!("{index:03}"))));
    pipeline(&alice, users.iter().map(|user| ban(&room, user)))?;
    let bans = table! { bans: listed(&alice, &room)? };
    t.equal(
        THIS,
        "the banned users",
        sorted(&bans.column("bans", "user")),
        users,
    )
}

fn deletes_in_every_channel(t: &Server) -> Check {
    let (alice, bob, carol) = (t.user("alice")?, t.user("bob")?, t.user("carol")?);
    let room = t.room(&alice, &[&bob, &carol])?;
    let mut subscriptions = Vec::new();
    for channel in [t.channel(&alice, &room, "second")?, room.clone()] {
        carol.post(&channel, "kept")?;
        bob.post(&channel, "spam")?;
        subscriptions.push((alice.subscribe(&channel)?, channel));
    }
    alice.ok(ban(&room, &carol.user))?;
    alice.ok(ban(&room, &bob.user).with("delete_messages_s", HOUR_MS / 1000))?;
    for (subscribed, channel) in subscriptions {
        alice.delivered(THIS, &subscribed, 3)?;
        let log = [
            table! { body: "kept" },
            table! { hole: 2, body: "" },
            table! { kind: 4, target: 2 },
        ];
        t.fields(THIS, &alice.history(&channel)?.to_value(), log.to_value())?;
    }
    Ok(())
}

fn removes_keys_reactions_and_reports(t: &Server) -> Check {
    let (alice, bob, carol) = (t.user("alice")?, t.user("bob")?, t.user("carol")?);
    let room = t.room(&alice, &[&bob, &carol])?;
    let (first, second) = (carol.post(&room, "first")?, carol.post(&room, "second")?);
    let expand = |key: &str| room.change(5, &first).with("keys", [key]).with("values", ["1"]);
    for request in [
        expand("spam"),
        expand("honest"),
        report(&room, &first),
        report(&room, &second),
    ] {
        bob.ok(request)?;
    }
    carol.ok(expand("honest"))?;
    alice.ok(report(&room, &second).with("reason", 2))?;
    for (session, reaction) in [(&bob, "👎"), (&carol, "👍")] {
        session.ok(room.at(react(&first, reaction, ADD)))?;
    }
    alice.ok(ban(&room, &bob.user).with("delete_messages_s", HOUR_MS / 1000))?;
    let message = table! { keys: ["honest"], reactions: ["👍"] };
    let queue = table! { reports: [table! { seq: second["seq"], reasons: [2] }] };
    t.eventually(THIS, "only the keys, reactions and reports of others", || {
        let page = alice.ok(room.at(frame!(History { limit: 1 })))?;
        Ok(
            (page["entries.0"].has(&message) && alice.ok(room.at(frame!(ReadReports)))?.has(&queue))
                .then_some(()),
        )
    })
}

fn actor_and_reason(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    grant(t, &room, &bob, &["kick"])?;
    for (moderator, reason) in [(&alice, "spam"), (&bob, "")] {
        moderator.ok(ban(&room, &t.name("carol")).with("reason", reason))?;
        let expected = [table! { by: moderator.user, reason, locked: false }];
        t.fields(THIS, &listed(&alice, &room)?, expected.to_value())?;
    }
    Ok(())
}

fn locked_ban(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    alice.require(frame!(Ban).kind())?;
    on_group(t, &room, "ban_user", json!({ "user": bob.user, "locked": true }))?;
    alice.rejected(THIS, room.at(frame!(Unban { user: bob.user })), "forbidden")?;
    alice.rejected(
        THIS,
        ban(&room, &bob.user).with("until_ms", now_ms() + HOUR_MS),
        "forbidden",
    )?;
    let expected = [table! { until_ms: 0, by: "", locked: true }];
    t.fields(THIS, &listed(&alice, &room)?, expected.to_value())
}

fn ban_is_exempt(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    on_group(
        t,
        &room,
        "set_group_rate_limits",
        json!({ "change": once(), "join": once() }),
    )?;
    let own = alice.post(&room, "own")?;
    exhaust(t, &alice, &|| room.change(2, &own))?;
    exhaust(t, &alice, &|| {
        room.at(frame!(CreateChannel {
            channel: message_id().to_string()
        }))
    })?;
    alice
        .accepted(THIS, ban(&room, &bob.user).with("delete_messages_s", 1))
        .map(drop)
}
