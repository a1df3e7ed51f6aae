//! Presence queries (SPEC §6.10).
use super::scene::*;
use crate::prelude::*;

const UNKNOWN: u8 = 0;
const ONLINE: u8 = 1;
const OFFLINE: u8 = 2;

pub fn cases(cases: &mut Cases) {
    add(cases, "ON-6.10-M1/presence-must-be-visible", |_, s| {
        s.bob.rejected(THIS, query(s, &[&s.ann.user]), "forbidden")?;
        set_visible(s)?;
        s.bob.accepted(THIS, query(s, &[&s.ann.user])).map(drop)
    });
    add(cases, "ON-6.10-M1/needs-membership", |_, s| {
        set_visible(s)?;
        s.as_bob(frame!(Leave))?;
        s.bob
            .rejected(THIS, query(s, &[&s.ann.user]), "not_member")
            .map(drop)
    });
    add(cases, "ON-6.10-M2/one-to-a-hundred-users", |t, s| {
        set_visible(s)?;
        let limit = spec::limit("ONLINE_USERS_MAX") as usize;
        let users = vec![s.ann.user.as_str(); limit + 1];
        s.bob.rejected(THIS, query(s, &[]), "invalid_field")?;
        s.bob.rejected(THIS, query(s, &users), "invalid_field")?;
        t.equal(
            THIS,
            "states",
            s.bob.accepted(THIS, query(s, &users[1..]))?.bytes("states").len(),
            limit,
        )
    });
    add(cases, "ON-6.10-M3/non-members-are-unknown", non_members);
}

fn query(s: &Scene, users: &[&str]) -> Frame {
    s.room.at(frame!(ReadOnline { users }))
}

fn set_visible(s: &Scene) -> Check {
    s.on_group("set_presence", &s.room, json!({ "visible": true }))
}

fn non_members(t: &Server, s: &Scene) -> Check {
    set_visible(s)?;
    let outsider = t.user("eve")?;
    t.user("away")?.ok(s.room.at(frame!(Join)))?;
    let request = query(
        s,
        &[&outsider.user, &t.name("nobody"), &s.bob.user, &t.name("away")],
    );
    t.eventually(THIS, "the states of the members", || {
        let online = s.ann.ok(request.clone())?;
        t.equal(
            THIS,
            "the states of non-members",
            online.bytes("states").get(..2),
            [UNKNOWN; 2],
        )?;
        Ok(online.bytes("states").ends_with(&[ONLINE, OFFLINE]).then_some(()))
    })?;
    s.kick(&s.room)?;
    t.fields(
        THIS,
        &s.ann.ok(query(s, &[&s.bob.user]))?.fields,
        table! { states: [UNKNOWN] },
    )
}
