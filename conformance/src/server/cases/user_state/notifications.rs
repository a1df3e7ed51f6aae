//! Notification levels, defaults and quiet hours (SPEC §5.11).
use super::list_client::{ListClient, mismatch};
use super::scene::*;
use crate::prelude::*;

const NONE: u64 = 1;
const NAMED: u64 = 2;
const MENTIONS: u64 = 3;
const ALL: u64 = 4;

const MINUTE_MS: u64 = 60_000;
const DAY_MINUTES: u64 = 1440;
const DAY_MS: u64 = DAY_MINUTES * MINUTE_MS;
const EVERY_DAY: u64 = 127;
/// A group with more members is large.
const SMALL_GROUP_MEMBERS: usize = 500;
/// Long enough for a stalled target to store a level and list it before it expires.
const SHORT_LIFETIME_MS: u64 = 8000;

pub fn cases(cases: &mut Cases) {
    add(cases, "NT-5.11-M1/most-specific-rule-decides", precedence);
    add(cases, "NT-5.11-M1/global-level-only-lowers", global_level);
    cases.server("NT-5.11-M1/large-group-and-app-default", |t| {
        fallbacks(&Scene::new(&t.own_app()?)?)
    });
    add(
        cases,
        "NT-5.11-M10/direct-chat-ignores-the-level-mentions",
        direct_chat,
    );
    add(cases, "NT-5.11-M2/quiet-hours-only-lower", quiet_level);
    cases.server("NT-5.11-M2/periods-follow-the-local-time", quiet_periods);
    add(cases, "NT-5.11-M4/reading-needs-access", |_, s| {
        s.expect_unreadable(&frame!(ReadNotifications))
    });
    add(cases, "NT-5.11-M4/setting-needs-access", |_, s| {
        s.expect_unreadable(&set(NONE))
    });
    validation(cases);
    add(cases, "NT-5.11-M6/default-needs-manage", |t, s| {
        let absent = s.named("absent").at(default(NONE));
        t.user("eve")?.rejected(THIS, absent.clone(), "not_member")?;
        for request in [
            s.room.at(default(NONE)),
            s.room.at(for_group(default(NONE))),
            absent.clone(),
        ] {
            s.bob.rejected(THIS, request, "forbidden")?;
        }
        expect(s, table! { channel_default: 0, group_default: 0 })?;
        s.give_role("manager", &["manage"])?;
        s.bob.rejected(THIS, absent, "channel_unknown")?;
        s.bob.accepted(THIS, s.room.at(default(NONE))).map(drop)
    });
    add(cases, "NT-5.11-M7/new-channel-inherits-no-level", |_, s| {
        s.as_ann(default(NAMED))?;
        s.as_bob(set(NONE))?;
        s.delete(&s.room)?;
        s.as_ann(frame!(CreateChannel))?;
        expect(s, table! { channel_level: 0, channel_default: 0 })
    });
    add(cases, "NT-5.11-M7/new-group-inherits-no-level", new_group);
    add(cases, "NT-5.11-M8/levels-reach-a-live-list", |_, s| {
        listed_levels(s, true)
    });
    add(cases, "NT-5.11-M8/levels-reach-a-stored-list", |_, s| {
        listed_levels(s, false)
    });
    add(cases, "NT-5.11-M8/expiry-changes-the-row", |_, s| {
        s.as_bob(for_group(set(MENTIONS)))?;
        s.as_bob(set(NONE).with("until_ms", server_time(&s.t.user("bob")?) + SHORT_LIFETIME_MS))?;
        let lists = [
            s.list_with(table! { levels: true, live: true })?,
            s.list_with(table! { levels: true })?,
        ];
        s.t.pause(Duration::from_millis(SHORT_LIFETIME_MS));
        lists
            .into_iter()
            .try_for_each(|mut list| shows_level(s, &mut list, &table! { level: MENTIONS, rule: 5 }))?;
        expect(s, table! { channel_level: 0, level: MENTIONS })
    })
    .slow();
}

fn validation(cases: &mut Cases) {
    type Request = fn(u64) -> Frame;
    let invalid: [(&str, Request); 6] = [
        ("unknown-level", |_| set(ALL + 1)),
        ("unknown-zone", |_| quiet(NONE).with("hours.zone", "Mars/Olympus")),
        ("past-expiry", |now| {
            set(NONE).with("until_ms", now.saturating_sub(MINUTE_MS))
        }),
        ("distant-expiry", |now| {
            set(NONE).with("until_ms", now + 3654 * DAY_MS)
        }),
        ("expiry-of-an-unset-level", |now| {
            set(0).with("until_ms", now + DAY_MS)
        }),
        ("expiry-of-a-default", |now| {
            default(NONE).with("until_ms", now + DAY_MS)
        }),
    ];
    for (name, request) in invalid {
        cases.server(format!("NT-5.11-M5/{name}"), move |t| {
            let ann = t.user("ann")?;
            let room = t.room(&ann, &[])?;
            ann.rejected(THIS, room.at(request(server_time(&ann))), "invalid_field")?;
            let unchanged = table! { channel_level: 0, channel_default: 0, quiet_hours: Value::Null };
            t.fields(
                THIS,
                &ann.ok(room.at(frame!(ReadNotifications)))?.fields,
                unchanged,
            )
        });
    }
    cases.server("NT-5.11-M5/zone-ignores-letter-case", |t| {
        let bob = t.user("bob")?;
        bob.accepted(THIS, quiet(0).with("hours.zone", "eUROPE/berlin"))?;
        t.fields(
            THIS,
            &bob.ok(frame!(ReadNotifications))?["quiet_hours"],
            table! { days: EVERY_DAY, start: 0, end: 0, zone: "Europe/Berlin", level: NONE },
        )
    });
}

/// The target's clock at the start of a session, clamped so that adding to it cannot overflow.
fn server_time(session: &Session) -> u64 {
    session.welcome.u64("server_time_ms").min(u64::MAX / 2)
}

fn set(level: u64) -> Frame {
    frame!(SetNotifications { level })
}

fn default(level: u64) -> Frame {
    set(level).with("as_default", true)
}

fn for_group(request: Frame) -> Frame {
    request.with("channel", "")
}

/// Quiet hours that never end.
fn quiet(level: u64) -> Frame {
    frame!(SetQuietHours {
        hours: table! { days: EVERY_DAY, zone: "UTC", level }
    })
}

fn expect(s: &Scene, expected: Value) -> Check {
    s.t.fields(
        THIS,
        &s.bob.ok(s.room.at(frame!(ReadNotifications)))?.fields,
        expected,
    )
}

fn precedence(_: &Server, s: &Scene) -> Check {
    let rules = [
        (3, &s.ann, for_group(default(NAMED))),
        (4, &s.ann, default(MENTIONS)),
        (
            5,
            &s.bob,
            for_group(set(NONE)).with("until_ms", server_time(&s.bob) + 3652 * DAY_MS),
        ),
        (6, &s.bob, set(ALL)),
    ];
    let decides = |rule: &i32, request: &Frame| {
        expect(
            s,
            table! { rule, level: request["level"], until_ms: request.u64("until_ms") },
        )
    };
    for (rule, session, request) in &rules {
        session.ok(s.room.at(request.clone()))?;
        decides(rule, request)?;
    }
    let until_ms = &rules[2].2["until_ms"];
    let inputs = table! {
        group_default: NAMED, channel_default: MENTIONS, group_level: NONE, group_until_ms: until_ms, channel_level: ALL
    };
    expect(s, inputs)?;
    let of_group = s.bob.ok(s.room.at(for_group(frame!(ReadNotifications))))?;
    s.t.fields(THIS, &of_group, table! { rule: 5, level: NONE, until_ms })?;
    for (rule, session, request) in rules.iter().rev() {
        decides(rule, request)?;
        session.ok(s.room.at(request.clone().with("level", 0).with("until_ms", 0)))?;
    }
    Ok(())
}

fn global_level(_: &Server, s: &Scene) -> Check {
    s.as_bob(set(MENTIONS))?;
    let until_ms = server_time(&s.bob) + DAY_MS;
    for level in [ALL, MENTIONS] {
        s.bob.ok(frame!(SetNotifications { level, until_ms }))?;
        expect(
            s,
            table! { level: MENTIONS, rule: 6, until_ms: 0, global_level: level },
        )?;
    }
    s.bob.ok(frame!(SetNotifications {
        level: NAMED,
        until_ms
    }))?;
    expect(s, table! { level: NAMED, rule: 7, until_ms })
}

fn direct_chat(t: &Server, s: &Scene) -> Check {
    let chat = s.direct_chat()?;
    let shows = |expected: Value| {
        t.fields(
            THIS,
            &s.bob.ok(chat.at(frame!(ReadNotifications)))?.fields,
            expected,
        )
    };
    s.bob.ok(frame!(SetNotifications { level: NONE }))?;
    shows(table! { level: NONE, rule: 7 })?;
    s.bob.ok(frame!(SetNotifications { level: MENTIONS }))?;
    shows(table! { level: ALL, rule: 0, global_level: 0 })?;
    s.bob.ok(chat.at(set(MENTIONS)))?;
    shows(table! { level: MENTIONS, rule: 6 })
}

fn fallbacks(s: &Scene) -> Check {
    let users = Vec::from_iter((2..SMALL_GROUP_MEMBERS).map(|n| format!("member{n}")));
    s.on_group("add_members", &s.room, json!({ "users": users }))?;
    expect(s, table! { level: ALL, rule: 0 })?;
    s.on_group("add_members", &s.room, json!({ "users": ["last"] }))?;
    s.as_ann(frame!(Kick { user: "last" }))?;
    expect(s, table! { level: MENTIONS, rule: 1, large_group: true })?;
    s.t.fixture("set_app_settings", json!({ "notification_level": "named" }))?;
    s.t.eventually(THIS, "the app's default", || {
        Ok(s.bob
            .ok(s.room.at(frame!(ReadNotifications)))?
            .has(&table! { level: NAMED, rule: 2 })
            .then_some(()))
    })?;
    s.as_ann(for_group(default(ALL)))?;
    expect(s, table! { level: ALL, rule: 3 })
}

fn quiet_level(t: &Server, s: &Scene) -> Check {
    let until_ms = server_time(&s.bob) + DAY_MS;
    s.as_bob(frame!(SetNotifications {
        level: MENTIONS,
        until_ms
    }))?;
    expect(s, table! { channel_until_ms: until_ms })?;
    let effective = table! { level: MENTIONS, rule: 6, until_ms };
    s.as_bob(quiet(NAMED))?;
    expect(s, table! { level: NAMED, rule: 8, until_ms: 0 })?;
    t.fields(
        THIS,
        &s.list_with(table! { levels: true })?.row(&s.room)["level"],
        effective.clone(),
    )?;
    for request in [frame!(SetQuietHours), quiet(MENTIONS), quiet(ALL)] {
        s.as_bob(request)?;
        expect(s, effective.clone())?;
    }
    Ok(())
}

/// All boundaries are at least an hour from now, so the verdict does not depend on the time of day.
fn quiet_periods(t: &Server) -> Check {
    /// 1 January 1970 was a Thursday.
    const FIRST_WEEKDAY: u64 = 3;
    let bob = t.user("bob")?;
    // Zones without daylight saving, and their offsets in minutes.
    for (zone, offset) in [("UTC", 0), ("Asia/Kolkata", 330), ("Pacific/Kiritimati", 840)] {
        let now = server_time(&bob) / MINUTE_MS + offset + FIRST_WEEKDAY * DAY_MINUTES;
        for (start, end) in [
            (now - 60, now + 60),
            (now - 1320, now + 60),
            (now + 60, now + 120),
            (now - 120, now - 60),
        ] {
            let day = 1 << (start / DAY_MINUTES % 7);
            for (days, applies) in [(day, (start..end).contains(&now)), (EVERY_DAY - day, false)] {
                let hours = table! { days, start: start % DAY_MINUTES, end: end % DAY_MINUTES, zone };
                bob.ok(frame!(SetQuietHours { hours }))?;
                t.equal(
                    THIS,
                    &format!("rule 8 with {hours}"),
                    bob.ok(frame!(ReadNotifications))?["rule"] == 8,
                    applies,
                )?;
            }
        }
    }
    Ok(())
}

fn new_group(t: &Server, s: &Scene) -> Check {
    s.as_ann(for_group(default(NAMED)))?;
    s.as_bob(for_group(set(NONE)))?;
    s.as_bob(set(NONE))?;
    s.on_group("delete_group", &s.room, json!({}))?;
    t.eventually(THIS, "the group's name to be free", || {
        Ok(s.bob
            .call(s.room.at(frame!(CreateGroup)))?
            .is("Done")
            .then_some(()))
    })?;
    s.as_bob(frame!(CreateChannel))?;
    expect(s, table! { group_level: 0, group_default: 0, channel_level: 0 })
}

fn shows_level(s: &Scene, list: &mut ListClient<'_>, expected: &Value) -> Check {
    list.until(THIS, &|list| {
        let own = Some(list.row(&s.room)["level"].clone()).filter(|part| !part.is_null());
        mismatch(
            "the row's level",
            &own.unwrap_or_else(|| list.group(&s.room)),
            expected,
        )
    })
}

fn listed_levels(s: &Scene, live: bool) -> Check {
    let mut list = s.list_with(table! { levels: true, live })?;
    s.post_with(table! { mention_all: true })?;
    let mention = s
        .room
        .message("text")
        .with("qualities.mentioned_users", [&s.bob.user]);
    for (session, request, expected) in [
        (
            &s.ann,
            s.room.at(for_group(default(MENTIONS))),
            table! { level: MENTIONS, rule: 3 },
        ),
        (
            &s.bob,
            s.room.at(set(NAMED)),
            table! { level: NAMED, rule: 6, named: 0 },
        ),
        (&s.ann, mention, table! { named: 1 }),
        (&s.bob, set(NONE), table! { level: NONE, rule: 7 }),
    ] {
        session.ok(request)?;
        shows_level(s, &mut list, &expected)?;
    }
    let unrequested = table! { level: 0, rule: 0, until_ms: 0 };
    s.t.fields("LI-5.10-M18", &s.list()?.group(&s.room), unrequested)
}
