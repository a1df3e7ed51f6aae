//! The limits of a group (§8) and rate limits (§8.2).
use serde_json::Value as Json;

use super::groups::{on_channel, on_group, pair, solo};
use super::handshake::authenticate;
use super::messaging::files::prepare;
use super::messaging::reactions::{ADD, react};
use crate::prelude::*;

/// A period in which no bucket refills while a case runs.
const PERIOD_S: u64 = 3600;
/// RL-8.2-M2.
const REPEAT_AGE_MS: u64 = 500;

pub fn cases(cases: &mut Cases) {
    group_limits(cases);
    cases.server("GL-8.1-M1/earlier-data-remains", earlier_data_remains);
    rate_limits(cases);
    cases.server("RL-8.2-M2/repeats-pass-a-spent-limit", repeats_pass_a_spent_limit);
    cases.server("RL-8.2-M3/moderation-is-exempt", moderation_is_exempt);
    cases.server(
        "RL-8.2-M4/only-catching-up-is-delayed",
        only_catching_up_is_delayed,
    );
    cases
        .server("RL-8.2-M5/connection-cap", connection_cap)
        .also(&["AU-3.2-M8"]);
}

fn group_limits(cases: &mut Cases) {
    type Request = fn(&Room, &[String]) -> Frame;
    // Each request uses as much of its limit as it is given names.
    let rows: [(&str, Request); 6] = [
        ("body_bytes", |room, names| room.message("x".repeat(names.len()))),
        ("expansion_keys", |room, names| {
            room.message("").with("keys", names).with("values", names)
        }),
        ("expansion_value_bytes", |room, names| {
            room.message("")
                .with("keys", ["k"])
                .with("values", ["x".repeat(names.len())])
        }),
        ("targets", |room, names| {
            room.message("").with("qualities.targets", names)
        }),
        ("mentions", |room, names| {
            room.message("").with("qualities.mentioned_users", names)
        }),
        ("channels", |room, names| {
            room.at(frame!(CreateChannel {
                channel: names.last()
            }))
        }),
    ];
    for (limit, request) in rows {
        cases.server(format!("GL-8.1-M1/{}", limit.replace('_', "-")), move |t| {
            let (alice, room) = solo(t)?;
            let names = ["x", "y", "z"].map(|label| t.name(label));
            on_group(t, &room, "set_group_limits", json!({ limit: 2 }))?;
            alice.accepted(THIS, request(&room, &names[..2]))?;
            let before = alice.history(&room)?;
            alice.rejected(THIS, request(&room, &names), "group_limit")?;
            t.equal(THIS, "the log", alice.history(&room)?, before)?;
            on_group(t, &room, "set_group_limits", json!({ limit: 3 }))?;
            alice.accepted(THIS, request(&room, &names)).map(drop)
        });
    }
}

fn earlier_data_remains(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    let send = room.message("long");
    let ack = alice.ok(send.clone())?;
    on_group(t, &room, "set_group_limits", json!({ "body_bytes": 2 }))?;
    t.fields(
        THIS,
        &alice.accepted(THIS, send)?.fields,
        table! { seq: ack["seq"], repeat: true },
    )?;
    alice.rejected(THIS, room.change(2, &ack).with("body", "longer"), "group_limit")?;
    t.fields(
        THIS,
        &alice.history(&room)?.to_value(),
        [table! { body: "long" }].to_value(),
    )
}

fn rate_limits(cases: &mut Cases) {
    type Request = fn(&Room, &Value) -> Frame;
    let rows: [(&str, &str, Request); 9] = [
        ("channel", "message", |room, _| room.message("x")),
        ("channel", "slow_mode", |room, _| room.message("x")),
        ("group", "change", |room, ack| room.change(2, ack)),
        ("user", "change", |room, ack| {
            room.at(react(ack, &message_id().to_string(), ADD))
        }),
        ("group", "mass_mention", |room, _| {
            room.message("x").with("qualities.mention_all", true)
        }),
        ("user", "signal", |room, _| {
            room.at(frame!(Signal { content_type: "wave" }))
        }),
        ("user", "join", |room, _| {
            room.at(frame!(CreateChannel {
                channel: message_id().to_string()
            }))
        }),
        ("channel", "history_bytes", |room, _| room.at(frame!(History))),
        ("user", "upload_bytes", |room, _| room.at(prepare("a/b"))),
    ];
    for (scope, kind, request) in rows {
        cases.server(
            format!("RL-8.2-M1/{scope}-{}", kind.replace('_', "-")),
            move |t| {
                let (alice, bob, room) = pair(t)?;
                super::groups::defaults(t, &room, &["send", "expand", "create_channels", "mention_all"])?;
                let ack = bob.post(&room, "first")?;
                let limit = if kind == "slow_mode" {
                    json!({ "seconds": PERIOD_S })
                } else {
                    once()
                };
                match scope {
                    "channel" => on_channel(t, &room, "set_channel_rate_limits", json!({ kind: limit })),
                    "group" => on_group(t, &room, "set_group_rate_limits", json!({ kind: limit })),
                    _ => t
                        .fixture("set_user_rate_limits", json!({ "user": bob.user, kind: limit }))
                        .map(drop),
                }?;
                let (rejected, error) = exhaust(t, &bob, &|| request(&room, &ack))?;
                t.fields(THIS, &error, table! { class: "Retryable", scope, kind })?;
                let waits = error.u64("retry_after_ms") > 0 && error.u64("limited_for_ms") > PERIOD_S * 500;
                t.check(
                    THIS,
                    waits,
                    format!("implausible waits for one request per hour: {error}"),
                )?;
                let key = &rejected["client_message_id"];
                let stored = !key.is_null()
                    && alice
                        .history(&room)?
                        .iter()
                        .any(|entry| entry["client_message_id"] == key);
                t.check(THIS, !stored, "the rejected request was stored")
            },
        );
    }
}

fn repeats_pass_a_spent_limit(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let aged = |request: Frame| {
        request.with(
            "first_attempt_ms",
            alice.welcome.u64("server_time_ms").saturating_sub(REPEAT_AGE_MS),
        )
    };
    let send = aged(room.message("stored"));
    let change = aged(room.change(2, &alice.ok(send.clone())?.fields));
    alice.ok(change.clone())?;
    let own = bob.post(&room, "noise")?;
    on_channel(
        t,
        &room,
        "set_channel_rate_limits",
        json!({ "message": once(), "change": once() }),
    )?;
    for (repeat, noise, seq) in [
        (send, room.message("noise"), 1),
        (change, room.change(2, &own), 2),
    ] {
        // A fresh session has no earlier repeats to be paced by.
        let session = t.user("alice")?;
        exhaust(t, &bob, &|| noise.clone().with("client_message_id", message_id()))?;
        t.fields(
            THIS,
            &session.accepted(THIS, repeat)?.fields,
            table! { seq, repeat: true },
        )?;
    }
    Ok(())
}

fn moderation_is_exempt(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let (own, spam) = (alice.post(&room, "own")?, bob.post(&room, "spam")?);
    on_group(
        t,
        &room,
        "set_group_rate_limits",
        json!({ "message": once(), "change": once(), "join": once() }),
    )?;
    exhaust(t, &alice, &|| {
        room.at(frame!(CreateChannel {
            channel: message_id().to_string()
        }))
    })?;
    exhaust(t, &alice, &|| room.message("x"))?;
    exhaust(t, &alice, &|| room.change(2, &own))?;
    for request in [
        room.change(3, &spam),
        room.change(4, &spam),
        frame!(Mute {
            user: bob.user,
            until_ms: now_ms() + PERIOD_S * 1000
        }),
        frame!(Kick { user: bob.user }),
        frame!(Leave),
    ] {
        alice.accepted(THIS, room.at(request))?;
    }
    Ok(())
}

fn only_catching_up_is_delayed(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let ack = alice.post(&room, "backlog")?;
    let limit = |limit: Json| {
        t.fixture(
            "set_user_rate_limits",
            json!({ "user": bob.user, "history_bytes": limit }),
        )
    };
    limit(once())?;
    exhaust(t, &bob, &|| room.at(frame!(History)))?;
    let phone = t.user("bob")?;
    let behind = phone.accepted(THIS, room.at(frame!(Subscribe { epoch: ack["epoch"] })))?;
    let live = bob.accepted(THIS, room.at(frame!(Subscribe)))?;
    bob.delivered(THIS, &live, alice.post(&room, "live")?.u64("seq"))?;
    limit(Json::Null)?;
    t.equal(THIS, "entries", phone.delivered(THIS, &behind, 2)?.len(), 2)
}

fn connection_cap(t: &Server) -> Check {
    let t = &t.own_app()?;
    let mut sessions = vec![t.user("alice")?];
    t.fixture("set_connection_cap", json!({ "max": 1 }))?;
    let rejected = t.eventually(THIS, "rate_limited", || {
        let mut session = t.greeted()?;
        let response = session.authenticate(&authenticate(t))?;
        if response.is("Welcome") {
            sessions.push(session);
            return Ok(None);
        }
        t.fields(THIS, &response, table! { class: "Retryable" })?;
        Ok((response.error() == Some("rate_limited")).then_some(session))
    })?;
    rejected.closed_with("AU-3.2-M8", "rate_limited")?;
    sessions.push(t.under(THIS, t.user("bob"))?);
    t.under(THIS, sessions.iter().try_for_each(Session::barrier))
}

pub fn once() -> Json {
    json!({ "rate": 1, "per_seconds": PERIOD_S })
}

/// Sends requests until a new limit is in effect and spent. Returns the rejected request and its error.
pub fn exhaust(t: &Server, session: &Session, next: &dyn Fn() -> Frame) -> Check<(Frame, Frame)> {
    t.eventually("RL-8.2-M1", "rate_limited", || {
        let request = next();
        let response = session.attempt(request.clone())?;
        t.check(
            "RL-8.2-M1",
            response["class"] != "Fatal",
            format!("expected rate_limited, got {response}"),
        )?;
        Ok((response.error() == Some("rate_limited")).then_some((request, response)))
    })
}
