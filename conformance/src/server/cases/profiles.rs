//! Profiles of users, groups and channels, and their watches (§4.9).
use super::access::private;
use super::groups::{beside, grant, outsider_is_rejected, pair, solo};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    cases.server("PF-4.9-M1/only-existing-profiles", only_existing_profiles);
    cases.server("PF-4.9-M2/only-accessible-channels", only_accessible_channels);
    cases.server("PF-4.9-M3/selected-user-fields", selected_user_fields);
    cases.server("PF-4.9-M3/selected-group-fields", selected_group_fields);
    cases.server(
        "PF-4.9-M3/invalid-value-writes-nothing",
        invalid_value_writes_nothing,
    );
    app_settings(cases);
    cases.server("PF-4.9-M5/needs-manage-and-access", needs_manage_and_access);
    cases.server("PF-4.9-M6/watch-fires-once", watch_fires_once);
    cases.server(
        "PF-4.9-M6/group-watch-covers-channels",
        group_watch_covers_channels,
    );
}

fn only_existing_profiles(t: &Server) -> Check {
    let alice = t.user("alice")?;
    let bob = t.user("bob")?;
    let read = || {
        bob.accepted(
            THIS,
            frame!(ReadProfiles {
                users: [&alice.user, &bob.user, &t.name("none")]
            }),
        )
    };
    for display_name in ["Alice", "爱丽丝"] {
        alice.ok(frame!(SetProfile {
            fields: 1,
            display_name
        }))?;
        t.fields(
            THIS,
            &read()?.fields,
            table! { profiles: [table! { user: alice.user, display_name }] },
        )?;
    }
    alice.ok(frame!(SetProfile { fields: 7 }))?;
    t.equal(THIS, "profiles", read()?.list("profiles").len(), 0)
}

fn only_accessible_channels(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    alice.ok(private(t, &room, &alice)?.at(frame!(SetGroupProfile {
        fields: 1,
        title: "Classified"
    })))?;
    let profile = bob.accepted(
        THIS,
        room.at(frame!(ReadGroupProfile {
            channels: ["secret", "general", "none"]
        })),
    )?;
    t.fields(
        THIS,
        &profile,
        table! { channels: [table! { channel: "general", title: "", topic: "" }] },
    )
}

fn selected_user_fields(t: &Server) -> Check {
    let alice = t.user("alice")?;
    let mut expected = table! { display_name: "é".repeat(128), avatar_url: format!("http://{}", "a".repeat(1017)), data: "\n\u{1}".repeat(512) };
    alice.accepted(
        THIS,
        Frame {
            name: "SetProfile",
            fields: expected.clone().with("fields", 7),
        },
    )?;
    let write = frame!(SetProfile {
        display_name: "Alice",
        avatar_url: "https://a",
        data: ""
    });
    for (bit, field) in [(2, "avatar_url"), (4, "data"), (1, "display_name")] {
        alice.accepted(THIS, write.clone().with("fields", bit))?;
        expected.set(field, &write[field]);
        t.fields(
            THIS,
            &alice.ok(frame!(ReadProfiles { users: [&alice.user] }))?.fields,
            table! { profiles: [&expected] },
        )?;
    }
    Ok(())
}

fn selected_group_fields(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    for (channel, fields, title, topic) in [
        ("", 3, "Group", "a\tb\n"),
        ("general", 3, "Channel", "old"),
        ("", 1, "", "unselected"),
        ("general", 2, "unselected", "new"),
    ] {
        alice.accepted(
            THIS,
            room.at(frame!(SetGroupProfile {
                channel,
                fields,
                title,
                topic
            })),
        )?;
    }
    let profile = alice.ok(room.at(frame!(ReadGroupProfile {
        channels: ["general"]
    })))?;
    t.fields(
        THIS,
        &profile,
        table! { title: "", topic: "a\tb\n", channels: [table! { title: "Channel", topic: "new" }] },
    )
}

fn invalid_value_writes_nothing(t: &Server) -> Check {
    let alice = t.user("alice")?;
    for (field, value) in [
        ("display_name", "a\u{2029}"),
        ("display_name", "a\u{2069}"),
        ("avatar_url", "https://"),
        ("avatar_url", "https://a\u{3000}"),
    ] {
        alice.rejected(
            THIS,
            frame!(SetProfile {
                fields: 7,
                data: "valid"
            })
            .with(field, value),
            "invalid_field",
        )?;
    }
    t.equal(
        THIS,
        "profiles",
        alice
            .ok(frame!(ReadProfiles { users: [&alice.user] }))?
            .list("profiles")
            .len(),
        0,
    )
}

fn app_settings(cases: &mut Cases) {
    type Request = fn(&Room, &Session) -> Frame;
    let rows: [(&str, &str, Request); 3] = [
        ("PF-4.9-M4", "clients_set_profiles", |_, _| {
            frame!(SetProfile {
                fields: 1,
                display_name: "Alice"
            })
        }),
        ("PF-4.9-M5", "clients_set_titles", |room, _| {
            room.at(frame!(SetGroupProfile {
                fields: 1,
                title: "Title"
            }))
        }),
        ("DI-4.10-M3", "direct_chats", |_, other| {
            frame!(OpenDirect { user: other.user })
        }),
    ];
    for (clause, setting, request) in rows {
        cases.server(format!("{clause}/needs-the-app-setting"), move |t| {
            let t = &t.own_app()?;
            let (alice, bob, room) = pair(t)?;
            t.fixture("set_app_settings", json!({ setting: false }))?;
            alice.rejected(THIS, request(&room, &bob), "forbidden")?;
            t.fixture("set_app_settings", json!({ setting: true }))?;
            alice.accepted(THIS, request(&room, &bob)).map(drop)
        });
    }
}

fn needs_manage_and_access(t: &Server) -> Check {
    let write = frame!(SetGroupProfile {
        fields: 1,
        title: "Title"
    });
    let (alice, room) = outsider_is_rejected(t, &write)?;
    let bob = t.user("bob")?;
    bob.ok(room.at(frame!(Join)))?;
    bob.rejected(THIS, room.at(write.clone()), "forbidden")?;
    grant(t, &room, &bob, &["manage"])?;
    for hidden in [private(t, &room, &alice)?, beside(&room, "none")] {
        bob.rejected(THIS, hidden.at(write.clone()), "channel_unknown")?;
    }
    bob.accepted(THIS, room.at(write))?;
    Ok(())
}

fn watch_fires_once(t: &Server) -> Check {
    let alice = t.user("alice")?;
    alice.ok(frame!(ReadProfiles {
        users: [t.name("bob")],
        watch: true
    }))?;
    let bob = t.user("bob")?;
    bob.ok(frame!(SetProfile {
        fields: 1,
        display_name: "first"
    }))?;
    fired(&alice, "users", &bob.user)?;
    bob.ok(frame!(SetProfile {
        fields: 1,
        display_name: "second"
    }))?;
    // A later change is the sentinel.
    let carol = t.user("carol")?;
    alice.ok(frame!(ReadProfiles {
        users: [&carol.user],
        watch: true
    }))?;
    carol.ok(frame!(SetProfile {
        fields: 1,
        display_name: "sentinel"
    }))?;
    fired(&alice, "users", &carol.user)?;
    let count = alice
        .received()
        .iter()
        .filter(|(_, frame)| frame.list("users").contains(&bob.user.to_value()))
        .count();
    t.check(THIS, count <= 1, format!("one watch fired {count} times"))
}

fn group_watch_covers_channels(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    for channel in ["", "general"] {
        bob.ok(room.at(frame!(ReadGroupProfile { watch: true })))?;
        alice.ok(room.at(frame!(SetGroupProfile {
            channel,
            fields: 2,
            topic: "new"
        })))?;
        fired(&bob, "groups", &room.group)?;
    }
    Ok(())
}

fn fired(session: &Session, field: &str, name: &str) -> Check<Frame> {
    session.wait_for(THIS, "ProfilesChanged", |frame| {
        frame.is("ProfilesChanged") && (frame.bool("all") || frame.list(field).contains(&name.to_value()))
    })
}
