//! Private and deleted channels (§4.4).
use super::groups::{beside, channel_requests, grant, on_channel, on_group, pair, solo};
use super::moderation::nothing_after;
use crate::prelude::*;

/// The ways onto an access list.
#[derive(Clone, Copy)]
enum Listed {
    Name,
    Role,
    UserGroup,
}

pub fn cases(cases: &mut Cases) {
    cases.server(
        "AC-4.4-M1/same-errors-as-a-missing-channel",
        same_errors_as_a_missing_channel,
    );
    cases.server("AC-4.4-M1/holes-and-a-reserved-name", holes_and_a_reserved_name);
    access_changes(cases);
    cases.server("AC-4.4-M4/deleted-channel", deleted_channel);
    cases.server(
        "AC-4.4-M4/subscription-after-the-deletion",
        subscription_after_the_deletion,
    );
}

/// Creates the private channel `secret` for one member.
pub fn private(t: &Server, room: &Room, member: &Session) -> Check<Room> {
    let secret = beside(room, "secret");
    on_channel(t, &secret, "create_channel", json!({ "private": true }))?;
    admit(t, &secret, member, Listed::Name)?;
    Ok(secret)
}

fn same_errors_as_a_missing_channel(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let mut requests: Vec<_> = channel_requests()
        .into_iter()
        .map(|(_, request)| beside(&room, "secret").at(request))
        .collect();
    let too_large = super::messaging::files::prepare("a/b").with("size", u64::MAX);
    requests.push(beside(&room, "secret").at(too_large));
    requests.retain(|request| bob.require(request.kind()).is_ok());
    requests.push(
        room.message("reply")
            .with("qualities.quote", table! { channel: "secret", epoch: 1, seq: 1 }),
    );
    requests.push(frame!(Resume {
        places: [table! { group: room.group, channel: "secret", epoch: 1 }]
    }));
    let reject = |request: &Frame| bob.rejected(THIS, request.clone(), "channel_unknown");
    let missing: Vec<_> = requests.iter().map(reject).collect::<Check<_>>()?;
    alice.post(&private(t, &room, &alice)?, "classified")?;
    for (request, missing) in requests.iter().zip(missing) {
        t.equal(
            THIS,
            request.name,
            &reject(request)?["message"],
            &missing["message"],
        )?;
    }
    Ok(())
}

fn holes_and_a_reserved_name(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let secret = private(t, &room, &bob)?;
    let ack = bob.post(&secret, "not even for the creator")?;
    let page = alice.accepted(
        THIS,
        secret.at(frame!(ReadMessages {
            epoch: ack["epoch"],
            seqs: [1]
        })),
    )?;
    t.fields(
        THIS,
        &page,
        table! { entries: [table! { seq: 1, hole: 4, body: "" }] },
    )?;
    alice.rejected(THIS, secret.at(frame!(CreateChannel)), "forbidden")?;
    Ok(())
}

fn access_changes(cases: &mut Cases) {
    for (label, listed) in [
        ("name", Listed::Name),
        ("role", Listed::Role),
        ("user-group", Listed::UserGroup),
    ] {
        cases.server(format!("AC-4.4-M2/gains-access-by-{label}"), move |t| {
            let (alice, bob, room) = pair(t)?;
            let secret = private(t, &room, &alice)?;
            alice.post(&secret, "earlier")?;
            bob.rejected("AC-4.4-M1", secret.at(frame!(History)), "channel_unknown")?;
            admit(t, &secret, &bob, listed)?;
            t.fields(
                THIS,
                &t.under(THIS, bob.history(&secret))?.to_value(),
                [table! { body: "earlier" }].to_value(),
            )?;
            bob.accepted(THIS, secret.message("admitted")).map(drop)
        });
        cases.server(format!("AC-4.4-M3/loses-access-by-{label}"), move |t| {
            let (alice, bob, room) = pair(t)?;
            let secret = private(t, &room, &alice)?;
            admit(t, &secret, &bob, listed)?;
            let subscribed = bob.subscribe(&secret)?;
            let seq = alice.post(&secret, "before")?.u64("seq");
            expel(t, &secret, &bob, listed)?;
            bob.delivered(THIS, &subscribed, seq)?;
            t.fields(THIS, &ended(t, &bob, &subscribed)?.fields, table! { seq })?;
            nothing_after(t, &alice, &bob, &secret, seq)?;
            bob.rejected(THIS, secret.at(frame!(History)), "channel_unknown")
                .map(drop)
        });
    }
}

fn deleted_channel(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    let subscribed = alice.subscribe(&room)?;
    alice.post(&room, "before")?;
    alice.history(&room)?;
    on_channel(t, &room, "delete_channel", json!({}))?;
    ended(t, &alice, &subscribed)?;
    for (_, request) in channel_requests()
        .into_iter()
        .filter(|(_, request)| alice.require(request.kind()).is_ok())
    {
        alice.rejected(THIS, room.at(request), "channel_unknown")?;
    }
    Ok(())
}

fn subscription_after_the_deletion(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    let old = alice.post(&room, "before")?;
    on_channel(t, &room, "delete_channel", json!({}))?;
    let response = alice.call(room.at(frame!(Subscribe)))?;
    if response.is("Subscribed") {
        ended(t, &alice, &response)?;
    } else {
        t.equal(THIS, "the error", response.error(), "channel_unknown")?;
    }
    alice.ok(room.at(frame!(CreateChannel)))?;
    let new = alice.post(&room, "after")?;
    let fresh = new["channel"] != old["channel"] && new.u64("epoch") > old.u64("epoch") && new["seq"] == 1;
    t.check(THIS, fresh, format!("{new} is not in a new channel"))
}

fn admit(t: &Server, secret: &Room, member: &Session, listed: Listed) -> Check {
    let users = [&member.user];
    match listed {
        Listed::Name => on_channel(t, secret, "grant_access", json!({ "users": users })),
        Listed::Role => {
            grant(t, secret, member, &[])?;
            on_channel(
                t,
                secret,
                "set_access",
                json!({ "private": true, "roles": ["staff"] }),
            )
        }
        Listed::UserGroup => {
            on_group(t, secret, "create_user_group", json!({ "user_group": "team" }))?;
            on_channel(
                t,
                secret,
                "set_access",
                json!({ "private": true, "user_groups": ["team"] }),
            )?;
            on_group(
                t,
                secret,
                "add_to_user_group",
                json!({ "user_group": "team", "users": users }),
            )
        }
    }
}

fn expel(t: &Server, secret: &Room, member: &Session, listed: Listed) -> Check {
    let user = &member.user;
    match listed {
        Listed::Name => on_channel(t, secret, "revoke_access", json!({ "user": user })),
        Listed::Role => on_group(
            t,
            secret,
            "set_member_roles",
            json!({ "user": user, "roles": [] }),
        ),
        Listed::UserGroup => on_group(
            t,
            secret,
            "remove_from_user_group",
            json!({ "user_group": "team", "user": user }),
        ),
    }
}

/// Asserts that the subscription ends with a retryable code.
fn ended(t: &Server, session: &Session, subscribed: &Value) -> Check<Frame> {
    let ended = session.wait_for(THIS, "Ended", |frame| {
        frame.is("Ended") && frame["request"] == subscribed["request"]
    })?;
    let class = spec::error(ended.u64("code") as u32).map(|error| error.class);
    t.equal(THIS, "the class of the code in Ended", class, "Retryable")?;
    Ok(ended)
}
