//! The client's list rules that no vector covers: replacing groups, paging, and partial lists (SPEC §5.10).
use super::list_script::{ListScript, group, news, row, update};
use super::{Named, add};
use crate::client::Edge;
use crate::prelude::*;
use crate::rows::{Row, Update};

/// LI-5.10-M11.
const REMEMBERED_MIN: usize = 256;
/// The minute of LI-5.10-M8, and a margin.
const SOON: Duration = Duration::from_secs(75);

const CASES: &[Named] = &[
    ("LI-5.10-M6/whole-group-drops-other-rows", |e| {
        changes_to(
            e,
            frame!(List {
                groups: [group("town", &[row("yard", 9)])]
            }),
            "city/park:1 town/yard:9",
        )
    }),
    ("LI-5.10-M6/other-responses-keep-rows", |e| {
        changes_to(e, yard(9), "city/park:1 town/hall:2 town/yard:9")
    }),
    ("LI-5.10-M2/others-drops-unlisted-groups", |e| {
        changes_to(
            e,
            frame!(List {
                others: true,
                all: ["city"]
            }),
            "city/park:1",
        )
    }),
    ("LI-5.10-M2/continues-with-the-new-version", continues),
    ("LI-5.10-M11/remembers-256-removed-channels", remembers_removed),
    (
        "LI-5.10-M27/keeps-its-version-and-indexes",
        keeps_version_and_indexes,
    ),
    ("LI-5.10-M35/placeholders-keep-or-add-rows", placeholders),
    ("LI-5.10-M35/groups-that-are-not-current-are-stale", stale_groups),
    ("LI-5.10-M39/keeps-unconfirmed-rows", keeps_unconfirmed),
    ("LI-5.10-M39/keeps-the-levels-of-stale-groups", keeps_levels),
    ("LI-5.10-M43/capped-groups-are-stale-without-others", |e| {
        capped(e, false, "crew/hall:1(stale) den/hall:5")
    }),
    ("LI-5.10-M43/capped-groups-are-current-with-others", |e| {
        capped(e, true, "crew/hall:1 den/hall:5")
    }),
    (
        "LI-5.10-S5/repeats-a-rate-limited-request",
        repeats_after_rate_limit,
    ),
];

pub fn cases(cases: &mut Cases) {
    add(cases, "list", CASES);
    cases
        .client(
            "LI-5.10-M8/refreshes-within-a-minute-of-retention",
            refreshes_soon,
        )
        .needs("list")
        .slow();
}

fn two_groups<'a>(e: &'a Edge, options: &[&str]) -> Check<ListScript<'a>> {
    let mut script = ListScript::open(e, options)?;
    let groups = [
        group("city", &[row("park", 1)]),
        group("town", &[row("hall", 2), row("yard", 3)]),
    ];
    script.change(frame!(List {
        groups,
        others: true,
        all: ["city", "town"]
    }))?;
    Ok(script)
}

/// A response with one changed row.
fn yard(unread: u64) -> Frame {
    frame!(List {
        groups: [group("town", &[row("yard", unread)]).with("whole", false)]
    })
}

fn placeholder(name: &str) -> Row {
    Row {
        name: name.to_owned(),
        ..Row::default()
    }
}

/// Compares rows in the notation `group/channel:unread`.
fn assert_rows(e: &Edge, rows: &Value, expected: &str) -> Check {
    let describe = |row: &Value| {
        let mark = if row.bool("stale") { "(stale)" } else { "" };
        format!(
            "{}/{}:{}{mark}",
            row.str("group"),
            row.str("channel"),
            row["unread"]
        )
    };
    e.equal(
        THIS,
        "the rows",
        Vec::from_iter(rows.as_list().iter().map(describe)).join(" "),
        expected,
    )
}

fn changes_to(e: &Edge, list: Frame, expected: &str) -> Check {
    assert_rows(e, &two_groups(e, &[])?.change(list)?, expected)
}

fn continues(e: &Edge) -> Check {
    let mut script = two_groups(e, &[])?;
    e.send(&frame!(ListChanged));
    for page in [yard(9), frame!(List)] {
        script.publish(page.with("more", true));
        script.expect_refresh()?;
    }
    script.publish(frame!(List {
        groups: [group("city", &[row("park", 8)])]
    }));
    assert_rows(e, &script.rows()?, "city/park:8 town/hall:2 town/yard:9")
}

fn remembers_removed(e: &Edge) -> Check {
    let mut script = ListScript::open(e, &[])?;
    let rows = Vec::from_iter((0..REMEMBERED_MIN).map(|index| row(&format!("c{index:03}"), 0)));
    for kept in [&rows[..], &rows[1..], &[]] {
        script.change(frame!(List {
            groups: [group("town", kept)]
        }))?;
    }
    e.send(&news("town", &[update("c000")]));
    script.expect_refresh()?;
    assert_rows(e, &script.rows()?, "")
}

fn keeps_version_and_indexes(e: &Edge) -> Check {
    let mut script = two_groups(e, &["personal"])?;
    e.send(
        &news(
            "town",
            &[Update {
                from: 2,
                head: 3,
                ..update("hall")
            }],
        )
        .with("index", 40),
    );
    let channels = [table! { group: "town", channel: "yard" }];
    e.send(&frame!(ListChanged { channels }));
    e.reply(&script.expect_rows(&channels)?, yard(9));
    script.settles(&[1, 2, 9].map(|unread| table! { unread }).to_value())?;
    script.rows()?;
    let reads = e.received("ReadList").len();
    script.call("mark_all_read")?;
    // The version of a refresh covers the earlier updates.
    let has_refreshed = e.received("ReadList").len() > reads;
    let request = e
        .received("MarkAllRead")
        .pop()
        .ok_or("the client sent no MarkAllRead")?;
    e.fields(THIS, &request, table! { version: script.version() })?;
    e.check(
        THIS,
        has_refreshed || request.list("news").contains(&table! { shard: 1, index: 40 }),
        "MarkAllRead lacks the index 40 of shard 1",
    )
}

fn placeholders(e: &Edge) -> Check {
    let mut script = two_groups(e, &["partial"])?;
    let groups = [group("town", &[placeholder("attic"), placeholder("hall")])];
    let rows = script.change(frame!(List {
        groups,
        partial: true,
        others: true,
        all: ["city", "town"]
    }))?;
    assert_rows(e, &rows, "city/park:1 town/attic:0(stale) town/hall:2(stale)")?;
    let rows = script.change(frame!(List {
        groups: [group("town", &[row("attic", 4), row("hall", 5)])]
    }))?;
    assert_rows(e, &rows, "city/park:1 town/attic:4 town/hall:5")
}

fn stale_groups(e: &Edge) -> Check {
    let mut script = two_groups(e, &["partial"])?;
    let rows = script.change(frame!(List {
        partial: true,
        all: ["town"]
    }))?;
    assert_rows(e, &rows, "city/park:1(stale) town/hall:2 town/yard:3")?;
    let rows = script.change(frame!(List {
        groups: [group("city", &[row("park", 1)])]
    }))?;
    assert_rows(e, &rows, "city/park:1 town/hall:2 town/yard:3")
}

fn keeps_unconfirmed(e: &Edge) -> Check {
    let mut script = two_groups(e, &["partial"])?;
    e.send(&news("city", &[update("pond")]));
    let rows = script.change(frame!(List {
        partial: true,
        all: ["town"]
    }))?;
    assert_rows(
        e,
        &rows,
        "city/park:1(stale) city/pond:0(stale) town/hall:2 town/yard:3",
    )
}

fn keeps_levels(e: &Edge) -> Check {
    let mut script = ListScript::open(e, &["partial", "levels"])?;
    script.change(frame!(List {
        groups: [group("town", &[row("hall", 2)]).with("level", 1).with("rule", 5)]
    }))?;
    let rows = script.change(frame!(List {
        partial: true,
        groups: [group("town", &[placeholder("hall")])]
    }))?;
    e.fields(
        THIS,
        &rows,
        [table! { unread: 2, level: "none", badge: 0 }].to_value(),
    )
}

fn capped(e: &Edge, others: bool, expected: &str) -> Check {
    let mut script = ListScript::open(e, &["partial", "inbox"])?;
    let capped = |name, unread| group(name, &[row("hall", unread)]).with("capped", true);
    script.change(frame!(List {
        groups: [capped("crew", 1), capped("den", 2)]
    }))?;
    assert_rows(
        e,
        &script.change(frame!(List {
            partial: true,
            others,
            groups: [capped("den", 5)]
        }))?,
        expected,
    )?;
    assert_rows(e, &script.change(frame!(List))?, "crew/hall:1 den/hall:5")
}

fn repeats_after_rate_limit(e: &Edge) -> Check {
    let mut script = two_groups(e, &[])?;
    e.send(&frame!(ListChanged));
    for _ in 0..3 {
        e.reply(
            &e.expect(THIS, "ReadList")?,
            Frame::error_for(0, "rate_limited").with("retry_after_ms", 20),
        );
    }
    script.publish(yard(9));
    assert_rows(e, &script.rows()?, "city/park:1 town/hall:2 town/yard:9")
}

fn refreshes_soon(e: &Edge) -> Check {
    let script = two_groups(e, &[])?;
    e.send(&news(
        "town",
        &[Update {
            from: 3,
            head: 3,
            oldest: 3,
            ..update("yard")
        }],
    ));
    let deadline = Instant::now() + SOON;
    while e.held.borrow().is_empty() {
        e.check(THIS, Instant::now() < deadline, "no refresh within a minute")?;
        e.let_timers_fire()?;
    }
    script.expect_refresh()
}
