//! Listing channels, groups and members, and searching members (§4.5, §4.7, §4.8).
use super::access::private;
use super::groups::{
    beside, grant, on_channel, on_group, outsider_is_rejected, pair, pipeline, solo, sorted,
};
use super::messaging::faults::{reverse, set, succeed};
use crate::prelude::*;

/// The same for channels, groups and members (§9).
const PAGE_MAX: usize = 100;
/// Stops at an edge whose pages never end.
const PAGES_MAX: usize = 1000;
/// Ascending by bytes, but not by any collation or in UTF-16.
const NAMES: [&str; 7] = ["10", "9", "Z", "general", "é", "\u{ff5e}", "😀"];

#[rustfmt::skip]
pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault("MB-4.8-M5/names", "matches descend", |frame, _| reverse(frame, "MemberMatches", "members")),
    Rewrite::fault("MB-4.8-M6/full", "every search is complete", |frame, _| set(frame, "MemberMatches", "incomplete", false)),
    Rewrite::fault("MB-4.8-M7/", "a blank prefix is accepted", |frame, _| succeed(frame)),
];

pub fn cases(cases: &mut Cases) {
    name_lists(cases);
    cases.server("LC-4.5-M1/only-accessible-channels", only_accessible_channels);
    cases.server("LC-4.5-M3/default-needs-access", default_needs_access);
    cases.server("GR-4.7-M1/follows-the-memberships", follows_the_memberships);
    cases.server("MB-4.8-M1/permission-then-channel", permission_then_channel);
    cases.server("MB-4.8-M2/each-member-once", each_member_once);
    cases.server("MB-4.8-M2/leave-between-pages", leave_between_pages);
    cases.server("MB-4.8-M2/members-of-a-channel", members_of_a_channel);
    cases
        .server("MB-4.8-M2/erased-user-is-omitted", erased_user_is_omitted)
        .also(&["PF-4.9-M1"]);
    cases.server("MB-4.8-M3/foreign-cursors", foreign_cursors);
    cases.server("MB-4.8-M4/finds-members-once", finds_members_once);
    cases.server("MB-4.8-M1/search-needs-the-same", search_needs_the_same);
    cases.server("MB-4.8-M5/names-and-their-words", names_and_their_words);
    cases.server("MB-4.8-M5/channel-and-erasure", channel_and_erasure);
    cases
        .server("MB-4.8-M6/full-page-is-incomplete", full_page_is_incomplete)
        .also(&["MB-4.8-M5"]);
    cases.server("MB-4.8-M6/rename-and-kick", rename_and_kick);
    cases.server("MB-4.8-M7/blank-prefix", blank_prefix);
}

fn name_lists(cases: &mut Cases) {
    for (clause, create, read) in [
        ("LC-4.5-M1", "CreateChannel", "ReadChannels"),
        ("GR-4.7-M1", "CreateGroup", "ReadGroups"),
    ] {
        let many = (0..=PAGE_MAX).map(|index| format!("{index:03}")).collect();
        for (label, labels) in [
            ("byte-order", NAMES.map(str::to_owned).to_vec()),
            ("several-pages", many),
        ] {
            cases.server(format!("{clause}/{label}"), move |t| {
                let alice = t.user("alice")?;
                let room = Room {
                    group: t.name(&labels[0]),
                    channel: String::new(),
                };
                alice.ok(room.at(frame!(CreateGroup)))?;
                let field = if create == "CreateGroup" {
                    "group"
                } else {
                    "channel"
                };
                let all: Vec<_> = labels.iter().map(|label| t.name(label)).collect();
                let requests: Vec<_> = all
                    .iter()
                    .rev()
                    .map(|name| room.at(Frame::new(create).with(field, name)))
                    .collect();
                pipeline(&alice, requests)?;
                for (after, skipped) in [
                    (String::new(), 0),
                    (all[0].clone(), 1),
                    (format!("{}x", all[1]), 2),
                    ("d".to_owned(), all.len()),
                ] {
                    let listed = names(t, &alice, room.at(Frame::new(read)).with("after_name", after))?;
                    t.equal(THIS, "names", listed, &all[skipped..])?;
                }
                Ok(())
            });
        }
    }
}

fn only_accessible_channels(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let number = alice.subscribe(&private(t, &room, &alice)?)?.u64("channel");
    t.equal(
        THIS,
        "channels",
        names(t, &bob, room.at(frame!(ReadChannels)))?,
        ["general"],
    )?;
    let listed = alice.ok(room.at(frame!(ReadChannels {
        after_name: "general"
    })))?;
    t.fields(
        THIS,
        &listed,
        table! { channels: [table! { channel: "secret", number, private: true, archived: false }] },
    )
}

fn default_needs_access(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let expect = |session: &Session, default_channel: &str| {
        t.fields(
            THIS,
            &session.ok(room.at(frame!(ReadChannels)))?.fields,
            table! { default_channel },
        )
    };
    expect(&alice, "")?;
    let secret = private(t, &room, &alice)?;
    on_channel(t, &secret, "set_default_channel", json!({}))?;
    expect(&alice, "secret")?;
    expect(&bob, "")?;
    on_channel(t, &secret, "delete_channel", json!({}))?;
    expect(&alice, "")
}

fn follows_the_memberships(t: &Server) -> Check {
    let (_alice, bob, left) = pair(t)?;
    let phone = t.user("bob")?;
    t.equal(
        THIS,
        "groups",
        names(t, &phone, frame!(ReadGroups))?,
        [&left.group],
    )?;
    let created = t.room(&bob, &[])?;
    bob.ok(left.at(frame!(Leave)))?;
    t.equal(
        THIS,
        "groups",
        names(t, &phone, frame!(ReadGroups))?,
        [&created.group],
    )
}

fn permission_then_channel(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let secret = private(t, &room, &alice)?;
    for request in [frame!(ReadMembers), frame!(FindMembers)] {
        bob.rejected(THIS, secret.at(request), "forbidden")?;
    }
    grant(t, &room, &bob, &["list_members"])?;
    for request in [frame!(ReadMembers), frame!(FindMembers)] {
        bob.accepted(THIS, room.at(request))?;
    }
    for hidden in [secret, beside(&room, "none")] {
        bob.rejected(THIS, hidden.at(frame!(ReadMembers)), "channel_unknown")?;
    }
    Ok(())
}

fn each_member_once(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    let mut users: Vec<_> = (0..PAGE_MAX + 5)
        .map(|index| t.name(&format!("{index:03}")))
        .collect();
    on_group(t, &room, "add_members", json!({ "users": users }))?;
    users.push(alice.user.clone());
    for limit in [0, 40] {
        t.equal(
            THIS,
            "members",
            members(
                t,
                &alice,
                frame!(ReadMembers {
                    group: room.group,
                    limit
                }),
            )?,
            &users,
        )?;
    }
    Ok(())
}

fn leave_between_pages(t: &Server) -> Check {
    let sessions = [t.user("alice")?, t.user("bob")?, t.user("carol")?];
    let room = t.room(&sessions[0], &[&sessions[1], &sessions[2]])?;
    super::groups::defaults(t, &room, &["list_members"])?;
    let request = frame!(ReadMembers {
        group: room.group,
        limit: 1
    });
    let first = sessions[0].accepted(THIS, request.clone())?;
    let (listed, rest): (Vec<_>, Vec<_>) = sessions
        .iter()
        .partition(|session| first["members.0.user"] == session.user);
    for session in listed {
        session.ok(room.at(frame!(Leave)))?;
    }
    let expected: Vec<_> = rest.iter().map(|session| &session.user).collect();
    let reader = rest.last().ok_or("the sessions have the same user")?;
    t.equal(
        THIS,
        "the remaining members",
        members(t, reader, request.with("cursor", &first["next"]))?,
        expected,
    )
}

fn members_of_a_channel(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let secret = private(t, &room, &alice)?;
    t.equal(
        THIS,
        "members",
        members(t, &alice, secret.at(frame!(ReadMembers { limit: 1 })))?,
        [&alice.user],
    )?;
    t.equal(
        THIS,
        "members",
        members(t, &alice, room.at(frame!(ReadMembers)))?,
        [&alice.user, &bob.user],
    )
}

fn erased_user_is_omitted(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    t.fixture("set_profile", json!({ "user": bob.user, "display_name": "Bob" }))?;
    t.fixture("erase_user", json!({ "user": bob.user }))?;
    t.equal(
        THIS,
        "members",
        members(t, &alice, room.at(frame!(ReadMembers)))?,
        [&alice.user],
    )?;
    t.equal(
        "PF-4.9-M1",
        "profiles",
        alice
            .ok(frame!(ReadProfiles { users: [&bob.user] }))?
            .list("profiles")
            .len(),
        0,
    )
}

fn foreign_cursors(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let other = t.room(&alice, &[&bob])?;
    let page = alice.ok(frame!(ReadMembers {
        group: room.group,
        limit: 1
    }))?;
    let next = frame!(ReadMembers {
        group: room.group,
        cursor: page["next"]
    });
    for (field, value) in [
        ("cursor", "no cursor"),
        ("group", &other.group),
        ("channel", &room.channel),
    ] {
        alice.rejected(THIS, next.clone().with(field, value), "invalid_field")?;
    }
    alice.accepted(THIS, next)?;
    Ok(())
}

fn finds_members_once(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let carol = t.user("carol")?;
    let found = alice.accepted(
        THIS,
        room.at(frame!(FindMembers {
            users: [&bob.user, &carol.user, &t.name("none"), &bob.user]
        })),
    )?;
    t.fields(
        THIS,
        &found,
        table! { members: [table! { user: bob.user, number: bob.number }], next: "", count: 2 },
    )?;
    let found = alice.accepted(THIS, room.at(frame!(FindMembers)))?;
    t.equal(
        THIS,
        "members and count",
        (found.list("members").len(), &found["count"]),
        (0, 2),
    )
}

fn search(room: &Room, prefix: &str) -> Frame {
    frame!(SearchMembers {
        group: room.group,
        prefix
    })
}

fn rename(session: &Session, display_name: &str) -> Check {
    session
        .ok(frame!(SetProfile { display_name }).with("fields", 1))
        .map(drop)
}

/// Asserts the users of the first complete response, and returns it.
fn finds(t: &Server, session: &Session, request: &Frame, users: &[&Session]) -> Check<Frame> {
    let found = t.eventually(THIS, "a complete search", || {
        let found = session.ok(request.clone())?;
        Ok((!found.bool("incomplete")).then_some(found))
    })?;
    let expected = Vec::from_iter(users.iter().map(|session| &session.user));
    t.equal(
        THIS,
        &request.to_string(),
        found.column("members", "user"),
        expected,
    )?;
    Ok(found)
}

fn search_needs_the_same(t: &Server) -> Check {
    let request = frame!(SearchMembers { prefix: "a" });
    let (alice, room) = outsider_is_rejected(t, &request)?;
    let (bob, secret) = (t.user("bob")?, private(t, &room, &alice)?);
    bob.ok(room.at(frame!(Join)))?;
    bob.rejected(THIS, secret.at(request.clone()), "forbidden")?;
    grant(t, &room, &bob, &["list_members"])?;
    for hidden in [secret, beside(&room, "none")] {
        bob.rejected(THIS, hidden.at(request.clone()), "channel_unknown")?;
    }
    bob.accepted(THIS, room.at(request)).map(drop)
}

fn names_and_their_words(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let (carol, outsider) = (t.user("carol")?, t.user("dave")?);
    carol.ok(room.at(frame!(Join)))?;
    rename(&alice, "John  Smith Smyth")?;
    rename(&bob, "Anne-Marie Sméagol")?;
    rename(&carol, "張小明")?;
    rename(&outsider, "Smith")?;
    let expect = |prefix: &str, users: &[&Session]| finds(t, &alice, &search(&room, prefix), users);
    expect(&t.name(""), &[&alice, &bob, &carol])?;
    expect("SM", &[&bob, &alice])?;
    expect(" john   sm ", &[&alice])?;
    expect("ｍａｒｉｅ smea", &[&bob])?;
    expect("arie", &[])?;
    expect("alice", &[])?;
    expect("张小", &[&carol])?;
    let members = [table! { number: carol.number, display_name: "張小明" }];
    t.fields(THIS, &expect("小明", &[&carol])?.fields, table! { members })
}

fn channel_and_erasure(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let request = search(&room, &t.name(""));
    finds(t, &alice, &room.at(request.clone()), &[&alice, &bob])?;
    finds(
        t,
        &alice,
        &private(t, &room, &alice)?.at(request.clone()),
        &[&alice],
    )?;
    t.fixture("erase_user", json!({ "user": bob.user }))?;
    finds(t, &alice, &request, &[&alice]).map(drop)
}

fn full_page_is_incomplete(t: &Server) -> Check {
    let (alice, _bob, room) = pair(t)?;
    let found = alice.ok(search(&room, &t.name("")).with("limit", 1))?;
    t.check(
        "MB-4.8-M5",
        found.list("members").len() <= 1,
        "a page exceeds its limit",
    )?;
    t.fields(THIS, &found, table! { incomplete: true })
}

fn rename_and_kick(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    let (old, new) = (search(&room, &t.name("old")), search(&room, &t.name("new")));
    rename(&bob, old.str("prefix"))?;
    finds(t, &alice, &old, &[&bob])?;
    rename(&bob, new.str("prefix"))?;
    finds(t, &alice, &old, &[])?;
    finds(t, &alice, &new, &[&bob])?;
    alice.ok(room.at(frame!(Kick { user: bob.user })))?;
    finds(t, &alice, &new, &[]).map(drop)
}

fn blank_prefix(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    for prefix in ["", " \u{3000}", "\u{301}"] {
        alice.rejected(THIS, search(&room, prefix), "invalid_field")?;
    }
    Ok(())
}

/// The names on all pages of a `ReadChannels` or `ReadGroups`.
fn names(t: &Server, session: &Session, mut request: Frame) -> Check<Vec<Value>> {
    let mut all = Vec::new();
    for _ in 0..PAGES_MAX {
        let page = session.accepted(THIS, request.clone())?;
        let names = if page.is("Groups") {
            page.list("groups").to_vec()
        } else {
            page.column("channels", "channel")
        };
        t.check(THIS, names.len() <= PAGE_MAX, "a page has too many names")?;
        t.check(
            THIS,
            !names.is_empty() || all.is_empty() && !page.bool("more"),
            "`more` was set, but no name follows",
        )?;
        all.extend(names);
        if !page.bool("more") {
            return Ok(all);
        }
        request.set("after_name", all.last());
    }
    Err(Stop::fail(THIS, "the pages do not end"))
}

/// The sorted users on all pages of a `ReadMembers`.
fn members(t: &Server, session: &Session, mut request: Frame) -> Check<Vec<String>> {
    let limit = if request.u64("limit") == 0 {
        PAGE_MAX
    } else {
        request.u64("limit") as usize
    };
    let mut all = Vec::new();
    for _ in 0..PAGES_MAX {
        let page = session.accepted(THIS, request.clone())?;
        t.check(
            THIS,
            page.list("members").len() <= limit,
            "a page exceeds its limit",
        )?;
        all.extend(page.column("members", "user"));
        if page["next"] == "" {
            return Ok(sorted(&all));
        }
        request.set("cursor", &page["next"]);
    }
    Err(Stop::fail(THIS, "the pages do not end"))
}
