//! Word lists and the pre-send hook (§5.14). Each case has an app of its own, because an app's lists and hooks are limited.
use serde_json::Value as Json;

use super::groups::{on_channel, solo};
use super::messaging::reactions::{ADD, react};
use crate::prelude::*;

/// Longer than an edge may take to respond (§4.1).
const SLOW_HOOK_MS: u64 = 2000;

pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault("FI-5.14-M1/", "push texts are not filtered", |frame, _| {
        if frame.is("Send") {
            frame.set("push_text", "");
        }
    }),
    Rewrite::fault("FI-5.14-M4/", "the hook's reason is dropped", |frame, _| {
        if frame.error() == Some("rejected") {
            frame.set("message", "rejected");
        }
    }),
    Rewrite::fault("FI-5.14-M10/", "reactions are not reviewed", |frame, _| {
        if frame.is("React") {
            frame.set("reaction", "👍");
        }
    }),
    Rewrite::fault("FI-5.14-M6/", "under_review is fatal", |frame, _| {
        if frame.error() == Some("under_review") {
            frame.set("class", "Fatal");
        }
    }),
];

pub fn cases(cases: &mut Cases) {
    cases
        .server(
            "FI-5.14-M1/rejected-text-is-not-stored",
            rejected_text_is_not_stored,
        )
        .also(&["FI-5.14-M7"]);
    cases.server("FI-5.14-M2/words-in-any-form", words_in_any_form);
    cases
        .server("FI-5.14-M3/masked-text-is-stored", masked_text_is_stored)
        .also(&["FI-5.14-M7"]);
    cases
        .server("FI-5.14-M4/verdicts", verdicts)
        .also(&["FI-5.14-M5", "FI-5.14-M7"]);
    cases.server("FI-5.14-M6/slow-hook", slow_hook);
    cases.server("FI-5.14-M8/names-and-titles", names_and_titles);
    cases.server(
        "FI-5.14-M10/hook-reviews-free-text-reactions",
        hook_reviews_reactions,
    );
}

/// Selects a list that rejects and one that masks.
pub fn select_lists(t: &Server) -> Check {
    for (action, words) in [
        ("reject", ["heck", "дурак", "傻瓜"]),
        ("mask", ["darn", "блин", "笨蛋"]),
    ] {
        t.fixture(
            "set_word_list",
            json!({ "list": action, "action": action, "words": words }),
        )?;
    }
    t.fixture(
        "set_moderation_policy",
        json!({ "word_lists": ["reject", "mask"], "hook": null }),
    )
    .map(drop)
}

fn select_hook(t: &Server, answer: &Json, on_failure: &str, delay_ms: u64) -> Check {
    t.fixture(
        "set_hook",
        json!({ "hook": "review", "answer": answer, "on_failure": on_failure, "delay_ms": delay_ms }),
    )?;
    t.fixture(
        "set_moderation_policy",
        json!({ "word_lists": [], "hook": "review" }),
    )
    .map(drop)
}

fn extended(request: Frame, value: &str) -> Frame {
    request.with("keys", ["note"]).with("values", [value])
}

/// Asserts that a stored request is recognised in its original form.
fn repeats(t: &Server, session: &Session, request: Frame, ack: &Value) -> Check {
    let again = session.accepted("FI-5.14-M7", request)?;
    t.fields("FI-5.14-M7", &again, table! { seq: ack["seq"], repeat: true })
}

fn rejected_text_is_not_stored(t: &Server) -> Check {
    let t = &t.own_app()?;
    let (alice, room) = solo(t)?;
    let earlier = room.message("heck, no list yet");
    let ack = alice.ok(earlier.clone())?;
    select_lists(t)?;
    let send = room.message("what the heck");
    for request in [
        send.clone(),
        room.message("fine").with("push_text", "heck"),
        extended(room.message("fine"), "heck"),
        room.change(2, &ack).with("body", "darn, heck"),
        extended(room.change(5, &ack), "heck"),
    ] {
        alice.rejected(THIS, request, "rejected")?;
    }
    t.equal(THIS, "entries", alice.history(&room)?.len(), 1)?;
    repeats(t, &alice, earlier, &ack)?;
    alice.accepted(THIS, send.with("body", "the key is still free"))?;
    t.under(
        THIS,
        on_channel(
            t,
            &room,
            "send_message",
            json!({ "text": "heck, the app is exempt" }),
        ),
    )?;
    on_channel(t, &room, "archive_channel", json!({}))?;
    alice
        .rejected("SE-5.1-M9", room.message("heck"), "channel_archived")
        .map(drop)
}

fn words_in_any_form(t: &Server) -> Check {
    let t = &t.own_app()?;
    let (alice, room) = solo(t)?;
    select_lists(t)?;
    for body in ["HECK!", "ｈｅｃｋ", "he\u{200b}ck", "ты ДУРАК", "你是傻瓜吗"] {
        alice.rejected(THIS, room.message(body), "rejected")?;
    }
    for body in ["check", "heckle", "дураками", "西瓜"] {
        alice.accepted(THIS, room.message(body))?;
    }
    Ok(())
}

fn masked_text_is_stored(t: &Server) -> Check {
    let t = &t.own_app()?;
    let (alice, room) = solo(t)?;
    select_lists(t)?;
    let subscribed = alice.subscribe(&room)?;
    let send = extended(room.message("Darn it, блин, 你是笨蛋吗"), "darn");
    let ack = alice.accepted(THIS, send.clone())?;
    let stored = table! { body: "**** it, ****, 你是**吗", values: ["****"] };
    t.fields(
        THIS,
        &alice.delivered(THIS, &subscribed, 1)?.to_value(),
        [stored].to_value(),
    )?;
    repeats(t, &alice, send, &ack)?;
    let edit = room.change(2, &ack).with("body", "ｄａｒｎ darning");
    let ack = alice.accepted(THIS, edit.clone())?;
    let stored = table! { body: "**** darning" };
    t.fields(
        THIS,
        &alice.history(&room)?.to_value(),
        [&stored, &stored].to_value(),
    )?;
    repeats(t, &alice, edit, &ack)
}

fn verdicts(t: &Server) -> Check {
    let t = &t.own_app()?;
    let (alice, room) = solo(t)?;
    select_hook(t, &json!({ "action": "allow" }), "reject", 0)?;
    let first = alice.accepted(THIS, room.message("allowed"))?;

    select_hook(
        t,
        &json!({ "action": "rewrite", "text": "rewritten" }),
        "reject",
        0,
    )?;
    let send = room.message("original");
    let ack = alice.accepted(THIS, send.clone())?;

    let reason = "Нет ссылок, please";
    select_hook(t, &json!({ "action": "reject", "reason": reason }), "allow", 0)?;
    for request in [
        room.message("a link"),
        room.change(2, &first).with("body", "a link"),
        extended(room.change(5, &first), "a link"),
    ] {
        let error = alice.rejected(THIS, request, "rejected")?;
        t.check(
            THIS,
            error.str("message").contains(reason),
            format!("{error} lacks the hook's reason"),
        )?;
    }
    repeats(t, &alice, send, &ack)?;

    let garbage = json!({ "action": "shrug" });
    select_hook(t, &garbage, "reject", 0)?;
    alice.rejected("FI-5.14-M5", room.message("fails closed"), "overloaded")?;
    select_hook(t, &garbage, "allow", 0)?;
    alice.accepted("FI-5.14-M5", room.message("fails open"))?;

    let log = ["allowed", "rewritten", "fails open"].map(|body| table! { body });
    t.fields(THIS, &alice.history(&room)?.to_value(), log.to_value())
}

fn hook_reviews_reactions(t: &Server) -> Check {
    let t = &t.own_app()?;
    let (alice, room) = solo(t)?;
    let ack = alice.post(&room, "text")?;
    select_hook(
        t,
        &json!({ "action": "reject", "reason": "no links" }),
        "reject",
        0,
    )?;
    let error = alice.rejected(THIS, room.at(react(&ack, "spam.example", ADD)), "rejected")?;
    t.fields(THIS, &error, table! { message: "no links" })?;
    let reacted = alice.accepted(THIS, room.at(react(&ack, "👍", ADD)))?;
    t.fields(THIS, &reacted, table! { revision: 1 })
}

fn slow_hook(t: &Server) -> Check {
    let t = &t.own_app()?;
    let (alice, room) = solo(t)?;
    // It fails open, so that a timeout under load has the same result.
    select_hook(t, &json!({ "action": "allow" }), "allow", SLOW_HOOK_MS)?;
    let (send, error) = t.eventually(THIS, "under_review", || {
        let send = room.message("slow");
        let response = alice.attempt(send.clone())?;
        Ok((response.error() == Some("under_review")).then_some((send, response)))
    })?;
    let invites_a_retry = error["class"] == "Retryable" && error.u64("retry_after_ms") > 0;
    t.check(
        THIS,
        invites_a_retry,
        format!("{error} is not retryable after a delay"),
    )?;
    let key = send.u64("client_message_id");
    alice.accepted(THIS, send)?;
    let log = alice.history(&room)?;
    let copies = log.iter().filter(|entry| entry["client_message_id"] == key);
    t.equal(THIS, "stored copies", copies.count(), 1)
}

fn names_and_titles(t: &Server) -> Check {
    let t = &t.own_app()?;
    t.fixture(
        "set_app_settings",
        json!({ "clients_set_profiles": true, "clients_set_titles": true }),
    )?;
    let (alice, room) = solo(t)?;
    select_lists(t)?;
    let profile = |display_name: &str| {
        frame!(SetProfile {
            fields: 1,
            display_name
        })
    };
    let titled = |title: &str, topic: &str| {
        room.at(frame!(SetGroupProfile {
            channel: "",
            fields: 3,
            title,
            topic
        }))
    };
    alice.accepted(THIS, profile("darn Alice"))?;
    alice.accepted(THIS, titled("darn title", "darn topic"))?;
    for request in [
        frame!(CreateGroup {
            group: t.name("darn")
        }),
        frame!(CreateChannel { channel: "darn" }),
        frame!(CreateChannel { channel: "heck" }),
        profile("heck"),
        titled("heck", "fine"),
        titled("fine", "heck"),
    ] {
        alice.rejected(THIS, room.at(request), "rejected")?;
    }
    let read = alice.ok(frame!(ReadProfiles { users: [&alice.user] }))?;
    t.fields(
        THIS,
        &read,
        table! { profiles: [table! { display_name: "**** Alice" }] },
    )?;
    let read = alice.ok(room.at(frame!(ReadGroupProfile)))?;
    t.fields(THIS, &read, table! { title: "**** title", topic: "**** topic" })
}
