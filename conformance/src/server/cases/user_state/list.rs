//! The channel list without live updates: versions, ranking, row requests and `MarkAllRead` (SPEC §5.10).
use super::list_client::{fields, key, row_request, rows_of};
use super::scene::*;
use crate::prelude::*;

/// Rows that have the content of their last message (LI-5.10-M15).
const RANKED_ROWS: usize = 50;
/// A version is shorter than this (LI-5.10-M22).
const VERSION_BYTES: usize = 500;

#[rustfmt::skip]
const CASES: &[(&str, Body)] = &[
    ("LI-5.10-M1/rows-equal-unread", rows_equal_unread),
    ("LI-5.10-M1/version-yields-every-changed-row", changed_rows),
    ("LI-5.10-M1/last-message-is-the-newest-visible-one", last_message),
    ("LI-5.10-M1/new-channel-inherits-no-settings", successor),
    ("LI-5.10-M45/seq-0-hides-only-an-empty-channel", seq_zero),
    ("LI-5.10-M2/all-names-the-remaining-groups", remaining_groups),
    ("LI-5.10-M4/marks-nothing-newer-than-the-version", mark_all_read),
    ("LI-5.10-M14/overrides-back-and-keeps-the-generation", overrides_back),
    ("LI-5.10-M14/older-version-does-not-override-back", older_mark),
    ("LI-5.10-M6/whole-group-has-exactly-the-accessible-channels", whole_group),
    ("LI-5.10-M15/only-the-first-fifty-rows-have-content", ranking),
    ("LI-5.10-M15/content-up-to-200-bytes", content_limit),
    ("LI-5.10-M18/optional-parts-only-on-request", optional_parts),
    ("LI-5.10-M19/unknown-part-is-ignored", unknown_part),
    ("LI-5.10-M24/row-request-returns-the-named-rows", named_rows),
    ("LI-5.10-M25/inaccessible-channel-looks-absent", inaccessible_rows),
];

pub fn cases(cases: &mut Cases) {
    for &(name, body) in CASES {
        add(cases, name, body);
    }
    add(cases, "LI-5.10-M3/unknown-version-gets-the-whole-list", |_, s| {
        unknown_version(s, b"from another cluster".to_vec())
    });
    add(cases, "LI-5.10-M21/version-of-another-user-is-unknown", |_, s| {
        unknown_version(s, anns_version(s)?)
    });
    add(cases, "LI-5.10-M4/invalid-version", |_, s| {
        mark_is_rejected(s, b"no version")
    });
    add(cases, "LI-5.10-M4/version-of-another-user", |_, s| {
        mark_is_rejected(s, &anns_version(s)?)
    });
    add(cases, "LI-5.10-M5/keep-channel-needs-access", |_, s| {
        s.expect_unreadable(&frame!(KeepChannel { change: PIN }))
    });
    add(cases, "LI-5.10-M5/read-draft-needs-access", |_, s| {
        s.expect_unreadable(&frame!(ReadDraft))
    });
    add(cases, "LI-5.10-M5/hiding-after-the-end-of-the-log", |t, s| {
        s.bob.rejected(
            THIS,
            s.room.at(hide_channel(&s.post()?.with("seq", 2))),
            "target_unknown",
        )?;
        t.fields(THIS, &s.list()?.row(&s.room), table! { hidden: false })
    });
    add(cases, "LI-5.10-M22/version-stays-short", |t, s| {
        create_groups(s, 100)?;
        let bytes = s.list()?.replica.version.len();
        t.check(
            THIS,
            bytes < VERSION_BYTES,
            format_args!("the version has {bytes} bytes"),
        )
    });
    add(cases, "LI-5.10-M23/list-of-1001-groups-is-truncated", truncated)
        .also(&["LI-5.10-M22"])
        .slow();
    add(cases, "LI-5.10-M25/at-most-fifty-names", |_, s| {
        let rooms = Vec::from_iter((0..=spec::limit("LIST_NAMED_MAX")).map(|n| s.named(&format!("c{n}"))));
        let rooms = Vec::from_iter(&rooms);
        s.bob.accepted(THIS, row_request(&rooms[1..]))?;
        s.bob
            .rejected(THIS, row_request(&rooms), "invalid_field")
            .map(drop)
    });
}

fn rows_equal_unread(t: &Server, s: &Scene) -> Check {
    let rooms = [s.room.clone(), s.channel("generic")?, s.group()?];
    s.as_bob(mark_read(&s.post()?.fields).with("back", true))?;
    s.post_with(table! { mention_all: true })?;
    s.ann.post(&rooms[2], "text")?;
    let list = s.list()?;
    for room in &rooms {
        let (row, unread) = (list.row(room), s.unread(room)?);
        for field in [
            "epoch",
            "head",
            "oldest",
            "unread",
            "mentions",
            "read_seq",
            "generation",
        ] {
            t.equal(THIS, field, &row[field], &unread[field])?;
        }
    }
    t.equal(THIS, "rows", list.replica.rows.len(), rooms.len())
}

fn seq_zero(t: &Server, s: &Scene) -> Check {
    let older = t.login_with(frame!(Authenticate {
        token: t.token(&s.bob.user),
        device: "older"
    }))?;
    let epoch = s.unread(&s.room)?.u64("epoch");
    let leaves = |session: &Session, position: Value, hidden: bool| {
        session.accepted(THIS, s.room.at(hide_channel(&position)))?;
        t.fields(THIS, &s.list()?.row(&s.room), table! { hidden })
    };
    leaves(&s.bob, table! { epoch }, true)?;
    leaves(&older, table! { epoch }, false)?;
    leaves(&older, table! { epoch }, false)?;
    leaves(&s.bob, table! { epoch }, true)?;
    leaves(&s.bob, table! { epoch: 0 }, false)?;
    leaves(&older, s.post()?.fields, true)?;
    leaves(&s.bob, table! { epoch }, false)
}

fn changed_rows(t: &Server, s: &Scene) -> Check {
    let ack = s.post()?;
    let mut list = s.list()?;
    for (session, request, expected) in [
        (&s.bob, hide_channel(&ack), table! { hidden: true }),
        (
            &s.ann,
            s.room.message("second"),
            table! { hidden: false, unread: 2, last: 2 },
        ),
        (&s.bob, mark_read(&ack), table! { unread: 1, read_seq: 1 }),
        (
            &s.bob,
            frame!(KeepChannel { change: PIN }),
            table! { pinned: true },
        ),
        (
            &s.bob,
            frame!(KeepChannel { change: UNPIN }),
            table! { pinned: false },
        ),
        (
            &s.bob,
            frame!(KeepChannel {
                change: DRAFT,
                draft: "unsent"
            }),
            table! { draft: true },
        ),
        (
            &s.bob,
            frame!(KeepChannel { change: DRAFT }),
            table! { draft: false },
        ),
        (
            &s.bob,
            hide_message(&ack.clone().with("seq", 2)),
            table! { unread: 0, last: 1 },
        ),
    ] {
        session.ok(s.room.at(request))?;
        list.refresh()?;
        t.fields(THIS, &list.row(&s.room), expected)?;
    }
    Ok(())
}

fn last_message(t: &Server, s: &Scene) -> Check {
    let visible = s.post_with(table! { content_type: "note", uncounted: true })?;
    s.as_bob(hide_message(&s.post()?.fields))?;
    s.post_with(table! { targets: [&s.ann.user] })?;
    s.as_ann(s.room.change(MODIFY, &visible).with("body", "edited"))?;
    let content = table! { sender: s.ann.user, content_type: "note", body: "edited" };
    t.fields(
        THIS,
        &s.list()?.row(&s.room),
        table! { head: 4, last: 1, gone: false, content },
    )?;
    s.as_ann(s.room.change(RECALL, &visible))?;
    t.fields(
        THIS,
        &s.list()?.row(&s.room),
        table! { last: 1, gone: true, content: Value::Null },
    )
}

fn successor(_: &Server, s: &Scene) -> Check {
    let room = s.channel("side")?;
    let ack = s.ann.post(&room, "old")?;
    let draft = frame!(KeepChannel {
        change: DRAFT,
        draft: "unsent"
    });
    for request in [
        mark_read(&ack),
        hide_channel(&ack),
        frame!(KeepChannel { change: PIN }),
        draft,
    ] {
        s.bob.ok(room.at(request))?;
    }
    let mut list = s.list()?;
    s.delete(&room)?;
    let new = s.ann.post(&s.channel("side")?, "new")?;
    list.shows(
        &room,
        table! { epoch: new["epoch"], unread: 1, pinned: false, hidden: false, draft: false },
    )
}

fn remaining_groups(t: &Server, s: &Scene) -> Check {
    let kept = s.group()?;
    let mut list = s.list()?;
    s.as_bob(frame!(Leave))?;
    let joined = s.group()?;
    let expected = [&kept.group, &joined.group];
    for page in list.refresh()?.iter().filter(|page| page.bool("others")) {
        let all = std::collections::BTreeSet::from_iter(page.list("all").iter().map(Value::as_str));
        t.equal(THIS, "all", all, expected)?;
    }
    t.equal(
        THIS,
        "the groups",
        Vec::from_iter(list.replica.groups.keys()),
        expected,
    )
}

/// The version of a list with Bob's group and one that he is not in.
fn anns_version(s: &Scene) -> Check<Vec<u8>> {
    s.t.room(&s.ann, &[])?;
    Ok(s.ann.ok(frame!(ReadList))?.bytes("version").to_vec())
}

fn unknown_version(s: &Scene, version: Vec<u8>) -> Check {
    let mut list = s.list()?;
    list.replica.rows.clear();
    list.replica.version = version;
    let pages = s.t.under(THIS, list.refresh())?;
    s.t.check(
        THIS,
        pages.iter().any(|page| page.bool("others")),
        "the response lacks `others`",
    )?;
    s.t.fields(THIS, &list.group(&s.room), table! { whole: true })?;
    s.t.equal(
        THIS,
        "the rows",
        Vec::from_iter(list.replica.rows.keys()),
        [key(&s.room)],
    )
}

fn mark_all_read(_: &Server, s: &Scene) -> Check {
    let rooms = [s.room.clone(), s.channel("side")?, s.group()?];
    pipeline(&s.ann, rooms.iter().map(|room| room.message("seen")))?;
    let mark = s.list()?.mark_all_read();
    let later = s.channel("later")?;
    pipeline(
        &s.ann,
        rooms.iter().chain([&later]).map(|room| room.message("unseen")),
    )?;
    s.bob.accepted(THIS, mark)?;
    for room in &rooms {
        s.expect_unread(room, table! { unread: 1, read_seq: 1 })?;
    }
    s.expect_unread(&later, table! { unread: 1, read_seq: 0 })
}

fn mark_is_rejected(s: &Scene, version: &[u8]) -> Check {
    s.bob
        .rejected(THIS, frame!(MarkAllRead { version }), "invalid_field")
        .map(drop)
}

fn overrides_back(_: &Server, s: &Scene) -> Check {
    let [first, _] = [s.post()?, s.post()?];
    let mark = s.list()?.mark_all_read();
    for generation in 0..2 {
        s.as_bob(
            mark_read(&first)
                .with("back", true)
                .with("generation", generation),
        )?;
        s.expect_unread(&s.room, table! { unread: 1 })?;
        s.as_bob(mark.clone())?;
        s.expect_unread(
            &s.room,
            table! { unread: 0, read_seq: 2, generation: generation + 1 },
        )?;
    }
    Ok(())
}

fn older_mark(_: &Server, s: &Scene) -> Check {
    let [first, _] = [s.post()?, s.post()?];
    let older = s.list()?.mark_all_read();
    s.post()?;
    s.as_bob(s.list()?.mark_all_read())?;
    s.as_bob(mark_read(&first).with("back", true))?;
    s.as_bob(older)?;
    s.expect_unread(&s.room, table! { unread: 2, read_seq: 1, generation: 1 })
}

fn whole_group(t: &Server, s: &Scene) -> Check {
    let (doomed, shared) = (s.channel("doomed")?, s.private_channel("shared")?);
    s.private_channel("secret")?;
    s.grant(&shared, &s.bob)?;
    let mut list = s.list()?;
    t.equal(
        THIS,
        "the rows",
        Vec::from_iter(list.replica.rows.keys()),
        [&doomed, &s.room, &shared].map(key),
    )?;
    t.fields(THIS, &list.row(&shared), table! { private: true })?;
    s.delete(&doomed)?;
    s.revoke(&shared)?;
    list.refresh()?;
    t.equal(
        THIS,
        "the remaining rows",
        Vec::from_iter(list.replica.rows.keys()),
        [key(&s.room)],
    )
}

/// The oldest message is in a pinned channel, and the newest in the only other one without a mention.
fn ranking(t: &Server, s: &Scene) -> Check {
    s.post()?;
    s.as_bob(frame!(KeepChannel { change: PIN }))?;
    let rooms = Vec::from_iter((0..RANKED_ROWS).map(|n| s.named(&format!("c{n:02}"))));
    s.admitting(|| pipeline(&s.ann, rooms.iter().map(|room| room.at(frame!(CreateChannel)))))?;
    pipeline(
        &s.ann,
        rooms[1..]
            .iter()
            .map(|room| room.message("text").with("qualities.mention_all", true)),
    )?;
    s.ann.post(&rooms[0], "text")?;
    let list = s.list()?;
    let without = rooms
        .iter()
        .chain([&s.room])
        .filter(|room| list.row(room)["content"].is_null());
    t.equal(
        THIS,
        "the rows without content",
        Vec::from_iter(without.map(|room| &room.channel)),
        ["c00"],
    )
}

fn content_limit(t: &Server, s: &Scene) -> Check {
    let body = "x".repeat(spec::limit("LIST_BODY_BYTES_MAX") as usize);
    s.ann.post(&s.room, &body)?;
    t.fields(THIS, &s.list()?.row(&s.room), table! { content: table! { body } })?;
    s.ann.post(&s.room, body + "x")?;
    t.fields(
        THIS,
        &s.list()?.row(&s.room),
        table! { last: 2, content: Value::Null },
    )
}

/// Gives the first channel a title and a level of its own.
fn add_parts(s: &Scene) -> Check {
    s.as_bob(frame!(SetNotifications { level: 1 }))?;
    s.on_channel("set_channel_profile", &s.room, json!({ "title": "Hall" }))
}

fn optional_parts(t: &Server, s: &Scene) -> Check {
    add_parts(s)?;
    for (titles, levels) in [(true, true), (false, true), (true, false), (false, false)] {
        let expected = table! { title: titles.then_some("Hall"), level: levels.then(|| table! { level: 1 }) };
        t.fields(
            THIS,
            &s.list_with(table! { titles, levels })?.row(&s.room),
            expected,
        )?;
    }
    Ok(())
}

fn unknown_part(t: &Server, s: &Scene) -> Check {
    s.post()?;
    let list = t.eventually(THIS, "a response", || {
        let request = message_id();
        s.bob.send_bytes(&frame!(ReadList { request }).encode_extended());
        Ok(Some(s.bob.response(request)?).filter(|response| response["class"] != "Retryable"))
    })?;
    t.equal(
        THIS,
        "the rows",
        Vec::from_iter(rows_of(&list)?.values().map(fields)),
        [s.list()?.row(&s.room)],
    )
}

/// Further groups of Bob, whose names follow that of the first.
fn create_groups(s: &Scene, count: u64) -> Check<Vec<Room>> {
    let rooms = Vec::from_iter((0..count).map(|n| Room {
        group: s.t.name(&format!("many{n:04}")),
        ..s.room.clone()
    }));
    for request in [frame!(CreateGroup), frame!(CreateChannel)] {
        pipeline(&s.bob, rooms.iter().map(|room| room.at(request.clone())))?;
    }
    Ok(rooms)
}

fn truncated(t: &Server, s: &Scene) -> Check {
    let limit = spec::limit("LIST_GROUPS_MAX");
    let rooms = create_groups(s, limit)?;
    let mut list = s.list()?;
    let bytes = list.replica.version.len();
    t.check(
        "LI-5.10-M22",
        bytes < VERSION_BYTES,
        format_args!("the version has {bytes} bytes"),
    )?;
    t.equal(THIS, "rows", list.replica.rows.len(), limit)?;
    let pages = list.refresh()?;
    t.check(
        THIS,
        pages.iter().all(|page| page.bool("truncated")),
        "an unchanged list lacks `truncated`",
    )?;
    s.as_bob(frame!(Leave))?;
    t.equal(
        THIS,
        "`truncated` at the limit",
        list.refresh()?.pop().map(|page| page.bool("truncated")),
        false,
    )?;
    t.equal(
        THIS,
        "the rows",
        Vec::from_iter(list.replica.rows.keys()),
        Vec::from_iter(rooms.iter().map(key)),
    )
}

fn named_rows(t: &Server, s: &Scene) -> Check {
    let other = s.group()?;
    s.channel("unnamed")?;
    s.post()?;
    add_parts(s)?;
    let list = s.list_with(table! { titles: true, levels: true })?;
    let request = row_request(&[&other, &s.room])
        .with("titles", true)
        .with("levels", true);
    let response = s
        .bob
        .accepted(THIS, request.with("version", &list.replica.version))?;
    let groups = [table! { whole: false }, table! { whole: false }];
    t.fields(
        THIS,
        &response,
        table! { version: "", others: false, more: false, truncated: false, groups },
    )?;
    t.equal(
        THIS,
        "the rows",
        Vec::from_iter(rows_of(&response)?.values().map(fields)),
        [list.row(&s.room), list.row(&other)],
    )
}

fn inaccessible_rows(t: &Server, s: &Scene) -> Check {
    let foreign = Room {
        group: t.name("foreign"),
        ..s.room.clone()
    };
    let request = row_request(&[&s.named("secret"), &foreign]);
    let absent = s.bob.accepted(THIS, request.clone())?;
    s.private_channel("secret")?;
    s.ann.ok(foreign.at(frame!(CreateGroup)))?;
    s.ann.ok(foreign.at(frame!(CreateChannel)))?;
    let inaccessible = s.bob.accepted(THIS, request)?;
    t.equal(THIS, "rows", rows_of(&inaccessible)?.len(), 0)?;
    t.equal(THIS, "groups", &inaccessible["groups"], &absent["groups"])
}
