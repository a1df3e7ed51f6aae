//! Closed groups and hand-over (§4.13).
use super::direct;
use super::groups::{grant, on_group, outsider_is_rejected, pair};
use super::messaging::faults::{set, succeed};
use crate::prelude::*;

const HOUR_MS: u64 = 3_600_000;

#[rustfmt::skip]
pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault("JP-4.13-M1/closed", "every group is open", |frame, _| set(frame, "CreateGroupWithPolicy", "closed", false)),
    Rewrite::fault("JP-4.13-M2/", "every member is the creator", |frame, _| set(frame, "JoinPolicy", "is_creator", true)),
    Rewrite::fault("JP-4.13-M3/closes", "a group stays closed", |frame, _| set(frame, "SetJoinPolicy", "closed", true)),
    Rewrite::fault("JP-4.13-M4/", "anybody hands a group over", |frame, _| succeed(frame)),
    Rewrite::fault("JP-4.13-M5/", "the old creator keeps a permission", |frame, _| set(frame, "Rights", "permissions", ["manage"])),
];

pub fn cases(cases: &mut Cases) {
    cases
        .server("JP-4.13-M1/closed-from-its-creation", closed_from_its_creation)
        .also(&["GR-4.2-M3"]);
    cases.server("JP-4.13-M1/overrides-the-default", overrides_the_default);
    cases.server("JP-4.13-M2/each-policy", each_policy);
    cases.server("JP-4.13-M3/closes-and-opens", closes_and_opens);
    cases.server("JP-4.13-M3/needs-manage-and-no-lock", |t| {
        is_restricted(t, &frame!(SetJoinPolicy { closed: true }), "manage")
    });
    cases.server(
        "JP-4.13-M4/only-from-the-creator-to-a-member",
        only_from_the_creator_to_a_member,
    );
    cases.server("JP-4.13-M5/moves-the-rights", moves_the_rights);
}

/// Sets the policy as the app: `open`, or `closed`, which locks the group.
pub fn set_as_app(t: &Server, room: &Room, join: &str) -> Check {
    on_group(t, room, "set_join_policy", json!({ "join": join }))
}

/// Asserts that a request needs a member with the permission who is not muted, and a group that is not locked.
pub fn is_restricted(t: &Server, request: &Frame, permission: &str) -> Check {
    let (alice, room) = outsider_is_rejected(t, request)?;
    let (bob, in_room) = (t.user("bob")?, || room.at(request.clone()));
    bob.ok(room.at(frame!(Join)))?;
    bob.rejected(THIS, in_room(), "forbidden")?;
    grant(t, &room, &bob, &[permission])?;
    let mute = room.at(frame!(Mute { user: bob.user }));
    alice.ok(mute.clone().with("until_ms", now_ms() + HOUR_MS))?;
    bob.rejected(THIS, in_room(), "muted")?;
    alice.ok(mute)?;
    bob.accepted(THIS, in_room())?;
    set_as_app(t, &room, "closed")?;
    alice.rejected(THIS, in_room(), "forbidden")?;
    let (_alice, _bob, chat) = direct::open(t)?;
    alice
        .rejected(THIS, chat.at(request.clone()), "forbidden")
        .map(drop)
}

fn policy_is(t: &Server, session: &Session, group: &str, expected: Value) -> Check {
    let policy = session.accepted(THIS, frame!(ReadJoinPolicy { group }))?;
    t.fields(THIS, &policy, expected)
}

fn closed_from_its_creation(t: &Server) -> Check {
    let (alice, bob, open) = pair(t)?;
    let group = t.name("private");
    let create = frame!(CreateGroupWithPolicy { group }).with("closed", true);
    for closed in [true, true, false] {
        alice.accepted(THIS, create.clone().with("closed", closed))?;
        policy_is(t, &alice, &group, table! { closed: true, locked: false })?;
    }
    bob.rejected("GR-4.2-M3", frame!(Join { group }), "forbidden")?;
    bob.rejected(THIS, create.clone(), "already_exists")?;
    alice
        .rejected(THIS, create.with("group", &open.group), "already_exists")
        .map(drop)
}

fn overrides_the_default(t: &Server) -> Check {
    let t = &t.own_app()?;
    let alice = t.user("alice")?;
    alice.require(frame!(CreateGroupWithPolicy).kind())?;
    t.fixture("set_app_settings", json!({ "private_groups": true }))?;
    t.eventually(THIS, "the app's default", || {
        let group = message_id().to_string();
        alice.ok(frame!(CreateGroup { group }))?;
        let policy = alice.ok(frame!(ReadJoinPolicy { group }))?;
        Ok((policy.bool("closed") && !policy.bool("locked")).then_some(()))
    })?;
    alice.accepted(THIS, frame!(CreateGroupWithPolicy { group: "open" }))?;
    policy_is(t, &alice, "open", table! { closed: false })
}

fn each_policy(t: &Server) -> Check {
    let (alice, room) = outsider_is_rejected(t, &frame!(ReadJoinPolicy))?;
    policy_is(
        t,
        &alice,
        &room.group,
        table! { closed: false, locked: false, is_creator: true },
    )?;
    let (_alice, bob, chat) = direct::open(t)?;
    bob.ok(room.at(frame!(Join)))?;
    set_as_app(t, &room, "closed")?;
    for group in [&room.group, &chat.group] {
        policy_is(
            t,
            &bob,
            group,
            table! { closed: true, locked: true, is_creator: false },
        )?;
    }
    Ok(())
}

fn closes_and_opens(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let carol = t.user("carol")?;
    alice.accepted(THIS, room.at(frame!(SetJoinPolicy { closed: true })))?;
    policy_is(t, &bob, &room.group, table! { closed: true, locked: false })?;
    carol.rejected(THIS, room.at(frame!(Join)), "forbidden")?;
    alice.accepted(THIS, room.at(frame!(SetJoinPolicy)))?;
    carol.accepted(THIS, room.at(frame!(Join))).map(drop)
}

fn only_from_the_creator_to_a_member(t: &Server) -> Check {
    let to_bob = frame!(HandOver { user: t.name("bob") });
    let (alice, room) = outsider_is_rejected(t, &to_bob)?;
    for user in [t.name("bob"), t.name("none")] {
        alice.rejected(THIS, room.at(frame!(HandOver { user })), "not_member")?;
    }
    let (_alice, bob, chat) = direct::open(t)?;
    alice.rejected(THIS, chat.at(to_bob.clone()), "forbidden")?;
    bob.ok(room.at(frame!(Join)))?;
    grant(t, &room, &bob, &["manage"])?;
    bob.rejected(THIS, room.at(to_bob), "forbidden").map(drop)
}

fn moves_the_rights(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    for _ in 0..2 {
        alice.accepted(THIS, room.at(frame!(HandOver { user: bob.user })))?;
        for (session, is_creator) in [(&alice, false), (&bob, true)] {
            policy_is(t, session, &room.group, table! { is_creator })?;
            let rights = session.accepted(THIS, room.at(frame!(ReadRights)))?;
            for permission in ["manage", "invite"] {
                let is_listed = rights.list("permissions").contains(&permission.to_value());
                t.equal(THIS, permission, is_listed, is_creator)?;
            }
        }
    }
    bob.accepted(THIS, room.at(frame!(Kick { user: alice.user })))
        .map(drop)
}
