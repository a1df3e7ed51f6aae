//! Members, profiles and titles.

use serde_json::{Value, json};

use super::{Cast, TOWN, contains, each, matches, with};

/// Pages, the count and lookups, with and without the permission.
pub fn list_members(cast: &Cast) {
    let town = json!({"group": TOWN});
    let mut everybody: Vec<&str> = cast.peers.iter().map(|peer| peer.user).chain(["mayor"]).collect();
    everybody.sort_unstable();
    for peer in &cast.peers {
        peer.refused("members", &town, "forbidden");
    }
    let permissions = json!({"permissions": ["list_members", "manage"]});
    cast.back_end("PUT", "/roles/regulars", &permissions);
    for (peer, next) in cast.pairs() {
        peer.expect("member_count", &town, &json!(everybody.len()));
        let mut page = peer.call("members", &with(&town, json!({"limit": 2})));
        let (cursor, mut found) = (page["next"].clone(), Vec::new());
        loop {
            assert_eq!(page["count"], everybody.len());
            let users: Vec<String> = serde_json::from_value(each(&page["members"], "user")).expect("names");
            assert!(users.len() <= 2 && found.len() < everybody.len() + 1, "{page}");
            found.extend(users);
            if page["next"].is_null() {
                break;
            }
            page = peer.call(
                "members",
                &with(&town, json!({"limit": 2, "cursor": page["next"]})),
            );
        }
        found.sort_unstable();
        assert_eq!(found, everybody, "{}", peer.user);
        let names = with(&town, json!({"users": [next.user, "stranger"]}));
        peer.expect(
            "find_members",
            &names,
            &json!([{"user": next.user, "roles": ["regulars"]}]),
        );

        let other = json!({"group": format!("den-{}", peer.user)});
        peer.call("create_group", &other);
        peer.refused(
            "members",
            &with(&other, json!({"cursor": cursor})),
            "invalid_field",
        );

        let council = with(&town, json!({"channel": "council"}));
        peer.refused("members", &council, "channel_unknown");
        let access = "/channels/council/access/members";
        cast.back_end("POST", access, &json!({"users": [peer.user]}));
        let page = peer.call("members", &council);
        assert!(contains(&page["members"], &json!({"user": peer.user})), "{page}");
        assert!(!contains(&page["members"], &json!({"user": next.user})), "{page}");
        cast.back_end("DELETE", &format!("{access}/{}", peer.user), &json!({}));
    }
}

/// Every peer caches the others' profiles, and notices when they change.
pub fn set_profiles(cast: &Cast) {
    let users: Vec<&str> = cast
        .peers
        .iter()
        .map(|peer| peer.user)
        .chain(["stranger"])
        .collect();
    let profile = |user: &str| json!({"display_name": format!("<i>{user}</i> 🦀"), "avatar_url": "https://example.com/a.png", "data": "{\"a\":1}"});
    for peer in &cast.peers {
        peer.expect("profiles", &json!({"users": users}), &json!({}));
    }
    for peer in &cast.peers {
        peer.refused(
            "set_profile",
            &json!({"display_name": "a\u{7}b"}),
            "invalid_field",
        );
        peer.refused(
            "set_profile",
            &json!({"data": "x".repeat(1_025)}),
            "invalid_field",
        );
        peer.call("set_profile", &profile(peer.user));
        peer.expect("profile", &json!({"user": peer.user}), &profile(peer.user));
    }
    let noticed = |wanted: &dyn Fn(&str) -> Value| {
        for (peer, reader) in cast.all_pairs() {
            let user = json!({"user": peer.user});
            while !matches(&reader.call("profile", &user), &wanted(peer.user)) {
                reader.event(&json!({"event": "profiles"}));
            }
        }
    };
    noticed(&profile);
    for peer in &cast.peers {
        let all = peer.call("profiles", &json!({"users": users}));
        assert_eq!(
            all.as_object().map(|all| all.len()),
            Some(cast.peers.len()),
            "{all}"
        );
        peer.expect("profile", &json!({"user": "stranger"}), &Value::Null);
        peer.forget_events();
    }
    let update = json!({"display_name": "renamed", "avatar_url": ""});
    for peer in &cast.peers {
        peer.call("set_profile", &update);
    }
    noticed(&|user| with(&profile(user), update.clone()));
    for (peer, next) in cast.pairs() {
        let renamed = json!({"display_name": "by the back end"});
        next.forget_events();
        next.call("profile", &json!({"user": format!("bot-{}", peer.user)}));
        cast.stage
            .call("PATCH", &format!("users/bot-{}/profile", peer.user), &renamed);
    }
    for (peer, next) in cast.pairs() {
        let bot = json!(format!("bot-{}", peer.user));
        next.event_where(&json!({"event": "profiles"}), |change| {
            contains(&change["users"], &bot)
        });
        next.expect(
            "profile",
            &json!({"user": bot}),
            &json!({"display_name": "by the back end"}),
        );
    }
}

/// Titles and topics reach the other peers' caches and live lists.
pub fn set_titles(cast: &Cast) {
    let inbox = |user: &str| json!({"group": TOWN, "channel": format!("inbox-{user}")});
    let den = |user: &str| json!({"group": format!("den-{user}")});
    let heading = |user: &str| json!({"title": format!("Room of {user}"), "topic": "two\nlines"});
    for (peer, next) in cast.pairs() {
        peer.call(
            "create_channel",
            &with(&den(peer.user), json!({"channel": "door"})),
        );
        next.call("join", &den(peer.user));
        next.expect(
            "group_profile",
            &den(peer.user),
            &json!({"title": "", "topic": ""}),
        );
        next.expect(
            "channel_profile",
            &inbox(peer.user),
            &json!({"title": "", "topic": ""}),
        );
        next.refused(
            "set_group_profile",
            &with(&den(peer.user), heading("next")),
            "forbidden",
        );
        next.refused(
            "channel_profile",
            &json!({"group": TOWN, "channel": "council"}),
            "channel_unknown",
        );
    }
    for peer in &cast.peers {
        peer.call("set_group_profile", &with(&den(peer.user), heading(peer.user)));
        peer.call(
            "set_channel_profile",
            &with(&inbox(peer.user), heading(peer.user)),
        );
    }
    for (peer, next) in cast.pairs() {
        let (den, inbox, heading) = (den(peer.user), inbox(peer.user), heading(peer.user));
        for (op, args) in [("group_profile", &den), ("channel_profile", &inbox)] {
            while next.call(op, args) != heading {
                next.event(&json!({"event": "profiles"}));
            }
        }
        // Both titles may arrive in one update.
        let rows = [
            with(&den, json!({"group_title": heading["title"], "title": ""})),
            with(&inbox, json!({"group_title": "", "title": heading["title"]})),
        ];
        next.event_where(&json!({"event": "list"}), |list| {
            rows.iter().all(|row| contains(&list["rows"], row))
        });
    }
}

/// An edge of `524a827` has neither members nor profiles.
pub fn are_not_supported(cast: &Cast) {
    let args = json!({"group": TOWN, "channel": "hall", "user": "mayor", "users": ["mayor"], "title": "x", "display_name": "x"});
    let members = ["members", "member_count", "find_members", "online"];
    let users = ["profile", "profiles", "set_profile"];
    let groups = [
        "group_profile",
        "channel_profile",
        "set_group_profile",
        "set_channel_profile",
    ];
    for peer in &cast.peers {
        for op in members.iter().chain(&users).chain(&groups) {
            peer.refused(op, &args, "not_supported");
        }
        peer.expect("groups", &json!({}), &json!([TOWN]));
    }
}
