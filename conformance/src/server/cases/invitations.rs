//! Invitations (§4.14).
use super::groups::{grant, on_group, outsider_is_rejected, pair, pipeline};
use super::join_policy::{is_restricted, set_as_app};
use super::limits::{exhaust, once};
use super::messaging::faults::{reverse, set, succeed};
use crate::prelude::*;

/// Exceeds any plausible clock skew, and a case's duration.
const SKEW_MS: u64 = 3_600_000;

#[rustfmt::skip]
pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault("IV-4.14-M1/", "anybody invites", |frame, _| succeed(frame)),
    Rewrite::fault("IV-4.14-M2/", "the key is ignored", |frame, _| set(frame, "CreateInvitation", "key", message_id())),
    Rewrite::fault("IV-4.14-M3/", "there is no limit", |frame, _| succeed(frame)),
    Rewrite::fault("IV-4.14-M4/", "anybody lists invitations", |frame, _| succeed(frame)),
    Rewrite::fault("IV-4.14-M5/", "the newest is first", |frame, _| reverse(frame, "Invitations", "invitations")),
    Rewrite::fault("IV-4.14-M6/uses", "uses are unlimited", |frame, _| set(frame, "CreateInvitation", "uses_max", 0)),
    Rewrite::fault("IV-4.14-M7/", "messages differ", |frame, _| set(frame, "Error", "message", message_id().to_string())),
    Rewrite::fault("IV-4.14-M8/", "a code overrides a kick", |frame, _| succeed(frame)),
    Rewrite::fault("IV-4.14-M9/", "the title is missing", |frame, _| set(frame, "InvitationPreview", "title", "")),
    Rewrite::fault("IV-4.14-M10/", "a code admits nobody", |frame, _| set(frame, "AcceptInvitation", "code", "")),
];

pub fn cases(cases: &mut Cases) {
    cases.server("IV-4.14-M1/needs-invite-and-no-lock", |t| {
        is_restricted(t, &frame!(CreateInvitation { key: 1 }), "invite")
    });
    cases.server("IV-4.14-M2/terms-and-repeats", terms_and_repeats);
    cases.server("IV-4.14-M3/limit-of-a-member", limit_of_a_member);
    cases.server("IV-4.14-M4/needs-invite-or-manage", needs_invite_or_manage);
    cases.server("IV-4.14-M5/own-or-all", own_or_all);
    cases.server("IV-4.14-M6/uses-run-out-in-a-race", uses_run_out_in_a_race);
    cases.server("IV-4.14-M6/ends-with-the-right", ends_with_the_right);
    cases.server("IV-4.14-M6/only-a-lock-ends-it", only_a_lock_ends_it);
    cases
        .server("IV-4.14-M6/expires", expires)
        .slow()
        .also(&["IV-4.14-M7"]);
    cases.server(
        "IV-4.14-M7/invalid-codes-reveal-nothing",
        invalid_codes_reveal_nothing,
    );
    cases.server("IV-4.14-M7/suspended-inviter", suspended_inviter);
    cases.server("IV-4.14-M8/kicked-and-banned-users", kicked_and_banned_users);
    cases.server("IV-4.14-M9/title-and-size", title_and_size);
    cases
        .server("IV-4.14-M10/only-a-join-spends-a-use", only_a_join_spends_a_use)
        .also(&["DI-4.10-M1"]);
    cases.server("RL-8.2-M1/accepting-is-a-join", accepting_is_a_join);
}

/// A private room, its creator and an ordinary member. Skips the case before a fixture is asked for anything new.
fn private_pair(t: &Server) -> Check<(Session, Session, Room)> {
    let (alice, bob, room) = pair(t)?;
    alice.require(frame!(CreateInvitation).kind())?;
    alice.ok(room.at(frame!(SetJoinPolicy { closed: true })))?;
    Ok((alice, bob, room))
}

fn create(room: &Room) -> Frame {
    room.at(frame!(CreateInvitation { key: message_id() }))
}

/// The code of a new invitation.
fn invite(inviter: &Session, request: Frame) -> Check<String> {
    Ok(inviter.ok(request)?.str("invitations.0.code").to_owned())
}

fn preview(room: &Room, code: &str) -> Frame {
    room.at(frame!(PreviewInvitation { code }))
}

fn accept(room: &Room, code: &str) -> Frame {
    room.at(frame!(AcceptInvitation { code }))
}

fn revoke(room: &Room, code: &str) -> Frame {
    room.at(frame!(RevokeInvitation { code }))
}

/// Asserts that a non-member can neither preview nor accept, and returns both messages.
fn refused(holder: &Session, room: &Room, code: &str) -> Check<Value> {
    let previewed = holder.rejected(THIS, preview(room, code), "forbidden")?;
    let accepted = holder.rejected(THIS, accept(room, code), "forbidden")?;
    Ok([&previewed["message"], &accepted["message"]].to_value())
}

/// Asserts one field of each invitation that the session can list.
fn lists(t: &Server, session: &Session, room: &Room, field: &str, expected: impl ToValue) -> Check {
    let listed = session.accepted(THIS, room.at(frame!(ReadInvitations)))?;
    t.equal(THIS, field, listed.column("invitations", field), expected)
}

fn terms_and_repeats(t: &Server) -> Check {
    let (alice, bob, room) = private_pair(t)?;
    let year_s = spec::limit("INVITATION_LIFETIME_S_MAX");
    let week_s = spec::limit("INVITATION_LIFETIME_S_DEFAULT");
    let request = create(&room).with("uses_max", 3);
    grant(t, &room, &bob, &["invite"])?;
    // Keys are per inviter.
    for (inviter, lifetime_s, expected_s) in [(&alice, 0, week_s), (&bob, year_s, year_s)] {
        let request = request.clone().with("lifetime_s", lifetime_s);
        let first = inviter.accepted(THIS, request.clone())?;
        let invitations = [table! { inviter: inviter.user, uses: 0, uses_max: 3 }];
        t.fields(THIS, &first, table! { invitations })?;
        let error_ms = first
            .u64("invitations.0.expires_ms")
            .abs_diff(now_ms() + expected_s * 1000);
        t.check(THIS, error_ms < SKEW_MS, "the expiry does not match the lifetime")?;
        let again = inviter.accepted(THIS, request.clone())?;
        let invitations = [table! { code: first["invitations.0.code"] }];
        t.fields(THIS, &again, table! { invitations })?;
        for field in ["lifetime_s", "uses_max"] {
            inviter.rejected(THIS, request.clone().with(field, 600), "idempotency_conflict")?;
        }
    }
    Ok(())
}

fn limit_of_a_member(t: &Server) -> Check {
    let (alice, _bob, room) = private_pair(t)?;
    let first = create(&room);
    let code = invite(&alice, first.clone())?;
    let others = (1..spec::limit("MEMBER_INVITATIONS_MAX")).map(|_| create(&room));
    t.under(THIS, pipeline(&alice, others))?;
    alice.rejected(THIS, create(&room), "group_limit")?;
    alice.accepted(THIS, first)?;
    alice.ok(revoke(&room, &code))?;
    alice.accepted(THIS, create(&room)).map(drop)
}

fn needs_invite_or_manage(t: &Server) -> Check {
    for request in [frame!(ReadInvitations), frame!(RevokeInvitation { code: "none" })] {
        let (_alice, room) = outsider_is_rejected(t, &request)?;
        let bob = t.user("bob")?;
        bob.ok(room.at(frame!(Join)))?;
        bob.rejected(THIS, room.at(request.clone()), "forbidden")?;
        for permission in ["invite", "manage"] {
            grant(t, &room, &bob, &[permission])?;
            bob.accepted(THIS, room.at(request.clone()))?;
        }
    }
    Ok(())
}

fn own_or_all(t: &Server) -> Check {
    let (alice, bob, room) = private_pair(t)?;
    grant(t, &room, &bob, &["invite"])?;
    let mut codes = Vec::new();
    for inviter in [&alice, &bob, &bob] {
        // Invitations of the same millisecond may be listed in any order.
        t.pause(Duration::from_millis(2));
        codes.push(invite(inviter, create(&room))?);
    }
    lists(t, &bob, &room, "code", &codes[1..])?;
    bob.accepted(THIS, revoke(&room, &codes[0]))?;
    lists(t, &alice, &room, "code", &codes)?;
    for (member, code) in [(&alice, &codes[1]), (&bob, &codes[2]), (&bob, &codes[2])] {
        member.accepted(THIS, revoke(&room, code))?;
    }
    lists(t, &alice, &room, "code", &codes[..1])
}

fn uses_run_out_in_a_race(t: &Server) -> Check {
    let (alice, _bob, room) = private_pair(t)?;
    let request = accept(&room, &invite(&alice, create(&room).with("uses_max", 2))?);
    let holders = [t.user("carol")?, t.user("dave")?, t.user("erin")?];
    for holder in &holders {
        holder.start(request.clone());
    }
    // A retry succeeds exactly for those who got a use.
    let mut admitted = 0;
    for holder in &holders {
        admitted += usize::from(holder.call(request.clone())?.is("Done"));
    }
    t.equal(THIS, "admitted users", admitted, 2)?;
    lists(t, &alice, &room, "code", [""; 0])
}

fn ends_with_the_right(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let (carol, handed_over) = (t.user("carol")?, invite(&alice, create(&room))?);
    let restore = || grant(t, &room, &bob, &["invite"]);
    restore()?;
    let code = invite(&bob, create(&room))?;
    grant(t, &room, &bob, &["kick"])?;
    restore()?;
    refused(&carol, &room, &code)?;
    let code = invite(&bob, create(&room))?;
    bob.ok(room.at(frame!(Leave)))?;
    bob.ok(room.at(frame!(Join)))?;
    restore()?;
    refused(&carol, &room, &code)?;
    carol.accepted(THIS, preview(&room, &handed_over))?;
    alice.ok(room.at(frame!(HandOver { user: bob.user })))?;
    refused(&carol, &room, &handed_over).map(drop)
}

fn only_a_lock_ends_it(t: &Server) -> Check {
    let (alice, _bob, room) = private_pair(t)?;
    let (carol, code) = (t.user("carol")?, invite(&alice, create(&room))?);
    for closed in [false, true] {
        alice.ok(room.at(frame!(SetJoinPolicy { closed })))?;
        carol.accepted(THIS, preview(&room, &code))?;
    }
    for join in ["closed", "open"] {
        set_as_app(t, &room, join)?;
        refused(&carol, &room, &code)?;
    }
    Ok(())
}

fn expires(t: &Server) -> Check {
    let (alice, _bob, room) = private_pair(t)?;
    let (carol, code) = (
        t.user("carol")?,
        invite(&alice, create(&room).with("lifetime_s", 1))?,
    );
    t.eventually(THIS, "the expiry", || {
        Ok(carol.call(preview(&room, &code))?.error())
    })?;
    t.equal(
        "IV-4.14-M7",
        "the messages",
        refused(&carol, &room, &code)?,
        refused(&carol, &room, "none")?,
    )?;
    lists(t, &alice, &room, "code", [""; 0])
}

fn invalid_codes_reveal_nothing(t: &Server) -> Check {
    let (alice, _bob, room) = private_pair(t)?;
    let (carol, other) = (t.user("carol")?, t.room(&alice, &[])?);
    let foreign = invite(&alice, create(&other))?;
    let revoked = invite(&alice, create(&room))?;
    alice.ok(revoke(&room, &revoked))?;
    let used = invite(&alice, create(&room).with("uses_max", 1))?;
    t.user("dave")?.ok(accept(&room, &used))?;
    let missing = Room {
        group: t.name("none"),
        ..room.clone()
    };
    let expected = refused(&carol, &missing, &foreign)?;
    for code in ["", "no code", &foreign, &revoked, &used] {
        t.equal(THIS, "the messages", refused(&carol, &room, code)?, &expected)?;
    }
    Ok(())
}

fn suspended_inviter(t: &Server) -> Check {
    let (alice, _bob, room) = private_pair(t)?;
    let (carol, code) = (t.user("carol")?, invite(&alice, create(&room))?);
    t.fixture("suspend_user", json!({ "user": alice.user }))?;
    t.eventually(THIS, "the refusal of the code", || {
        Ok(carol.call(preview(&room, &code))?.error())
    })?;
    let expected = refused(&carol, &room, "none")?;
    t.equal(THIS, "the messages", refused(&carol, &room, &code)?, expected)?;
    t.fixture("lift_suspension", json!({ "user": alice.user }))?;
    t.eventually(THIS, "a join after the suspension", || {
        Ok(carol.call(accept(&room, &code))?.error().is_none().then_some(()))
    })
}

fn kicked_and_banned_users(t: &Server) -> Check {
    let (alice, bob, room) = private_pair(t)?;
    let (carol, before) = (t.user("carol")?, invite(&alice, create(&room))?);
    bob.ok(room.at(frame!(Leave)))?;
    bob.accepted(THIS, accept(&room, &before))?;
    alice.ok(room.at(frame!(Kick { user: bob.user })))?;
    refused(&bob, &room, &before)?;
    alice.ok(room.at(frame!(Ban { user: carol.user })))?;
    let after = invite(&alice, create(&room))?;
    refused(&carol, &room, &after)?;
    bob.accepted(THIS, accept(&room, &after)).map(drop)
}

fn title_and_size(t: &Server) -> Check {
    let (alice, bob, room) = private_pair(t)?;
    let (carol, code) = (t.user("carol")?, invite(&alice, create(&room))?);
    on_group(t, &room, "set_group_profile", json!({ "title": "Family" }))?;
    for (holder, is_member) in [(&bob, true), (&carol, false)] {
        let shown = holder.accepted(THIS, preview(&room, &code))?;
        t.fields(THIS, &shown, table! { title: "Family", members: 2, is_member })?;
    }
    lists(t, &alice, &room, "uses", [0])
}

fn only_a_join_spends_a_use(t: &Server) -> Check {
    let (alice, _bob, room) = private_pair(t)?;
    let (carol, code) = (t.user("carol")?, invite(&alice, create(&room))?);
    for code in [code.as_str(), &code, "no code"] {
        carol.accepted(THIS, accept(&room, code))?;
    }
    carol.accepted(THIS, room.message("hello"))?;
    lists(t, &alice, &room, "uses", [1])?;
    on_group(t, &room, "set_member_cap", json!({ "members_max": 3 }))?;
    t.user("dave")?
        .rejected("DI-4.10-M1", accept(&room, &code), "group_limit")?;
    lists(t, &alice, &room, "uses", [1])
}

fn accepting_is_a_join(t: &Server) -> Check {
    let (alice, _bob, room) = private_pair(t)?;
    let (carol, code) = (t.user("carol")?, invite(&alice, create(&room))?);
    on_group(t, &room, "set_group_rate_limits", json!({ "join": once() }))?;
    exhaust(t, &alice, &|| {
        room.at(frame!(CreateChannel {
            channel: message_id().to_string()
        }))
    })?;
    let error = carol.rejected(THIS, accept(&room, &code), "rate_limited")?;
    t.fields(THIS, &error, table! { scope: "group", kind: "join" })
}
