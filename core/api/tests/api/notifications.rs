//! Notification settings, defaults and the badge count.

use serde_json::{Value, json};
use throng_transport::clock::now_ms;

use crate::support::World;

const GLOBAL: &str = "/v1/users/bob/notifications";
const IN_TOWN: &str = "/v1/users/bob/groups/town/notifications";
const IN_HALL: &str = "/v1/users/bob/groups/town/channels/hall/notifications";
const TOWN_DEFAULT: &str = "/v1/groups/town/notifications";
const HALL_DEFAULT: &str = "/v1/groups/town/channels/hall/notifications";

const HOUR_MS: u64 = 3_600_000;

fn level(name: &str) -> Value {
    json!({"level": name})
}

/// A level of a response with its rule, such as `all small_group`.
fn decided(level: &Value) -> String {
    format!(
        "{} {}",
        level["level"].as_str().unwrap(),
        level["rule"].as_str().unwrap()
    )
}

async fn current(world: &World, path: &str) -> String {
    decided(&world.get(path).await["current"])
}

#[tokio::test(flavor = "multi_thread")]
async fn each_rule_decides_until_a_stronger_one_is_set() {
    let world = World::with_town().await;
    let all_day = json!({"quiet_hours": {"start": "00:00", "end": "00:00", "zone": "UTC"}});
    let steps = [
        (
            "PATCH",
            "/v1/settings",
            json!({"notification_level": "named"}),
            "named app_default",
        ),
        ("PUT", TOWN_DEFAULT, level("mentions"), "mentions group_default"),
        ("PUT", HALL_DEFAULT, level("none"), "none channel_default"),
        ("PUT", IN_TOWN, level("named"), "named group_setting"),
        ("PUT", IN_HALL, level("all"), "all channel_setting"),
        ("PATCH", GLOBAL, level("mentions"), "mentions global_level"),
        ("PATCH", GLOBAL, all_day, "none quiet_hours"),
    ];
    let mut earlier = vec![current(&world, IN_HALL).await];
    assert_eq!(earlier, ["all small_group"]);
    for (method, path, body, expected) in &steps {
        world.done(method, path, body.clone()).await;
        assert_eq!(current(&world, IN_HALL).await, *expected);
        earlier.push((*expected).to_owned());
    }
    let hall = world.get(IN_HALL).await;
    assert_eq!(
        (&hall["level"], decided(&hall["effective"])),
        (&json!("all"), earlier[6].clone())
    );
    assert_eq!(world.get(IN_TOWN).await["level"], "named");
    assert_eq!(world.get(HALL_DEFAULT).await["level"], "none");
    let of_eve = "/v1/users/eve/groups/town/channels/hall/notifications";
    assert_eq!(current(&world, of_eve).await, "none channel_default");
    let other_app = world.with_key(&world.keys[1], "GET", "/v1/settings", Value::Null);
    assert_eq!(other_app.await.1["notification_level"], Value::Null);

    for ((method, path, body, _), expected) in steps.iter().zip(&earlier).rev() {
        let field = body.as_object().unwrap().keys().next().unwrap();
        match *method {
            "PATCH" => world.patch(path, json!({field: null})).await,
            _ => world.delete(path).await,
        };
        assert_eq!(current(&world, IN_HALL).await, *expected);
    }
    world.put(IN_TOWN, level("named")).await;
    world.patch(GLOBAL, level("all")).await;
    assert_eq!(
        current(&world, IN_HALL).await,
        "named group_setting",
        "a global level never raises"
    );

    settings_expire(&world).await;
    quiet_hours_follow_the_wall_clock(&world).await;
    world.node.stop().await;
}

async fn settings_expire(world: &World) {
    let until_ms = now_ms() + HOUR_MS;
    let set = world
        .put(IN_HALL, json!({"level": "none", "until_ms": until_ms}))
        .await;
    let muted = json!({"level": "none", "rule": "channel_setting", "until_ms": until_ms});
    assert_eq!(
        set,
        json!({"level": "none", "until_ms": until_ms, "effective": muted, "current": muted})
    );
    let at = async |at_ms: u64| world.get(&format!("{IN_HALL}?at_ms={at_ms}")).await;
    assert_eq!(at(until_ms - 1).await, set);
    let expired = at(until_ms).await;
    assert!(
        expired["level"].is_null() && expired["until_ms"].is_null(),
        "{expired}"
    );
    assert_eq!(decided(&expired["effective"]), "named group_setting");
    world.delete(IN_HALL).await;
}

async fn quiet_hours_follow_the_wall_clock(world: &World) {
    // The Saturdays of 2025, at 00:00 UTC, after which Berlin's clocks change at 01:00 UTC.
    const SPRING_MS: u64 = 1_743_206_400_000;
    const AUTUMN_MS: u64 = 1_761_350_400_000;
    let is_quiet =
        async |at_ms: u64| current(world, &format!("{IN_HALL}?at_ms={at_ms}")).await == "none quiet_hours";
    let set = async |day: &str, start: &str, end: &str| {
        let hours = json!({"days": [day], "start": start, "end": end, "zone": "europe/berlin"});
        let stored =
            json!({"days": [day], "start": start, "end": end, "zone": "Europe/Berlin", "level": "none"});
        let response = world.patch(GLOBAL, json!({"quiet_hours": hours})).await;
        assert_eq!(
            response,
            json!({"level": "all", "until_ms": null, "quiet_hours": stored})
        );
    };
    let assert_period = async |saturday_ms: u64, start_hour: u64, end_hour: u64| {
        let [start, end] = [start_hour, end_hour].map(|hour| saturday_ms + hour * HOUR_MS);
        let mut found = Vec::new();
        for at_ms in [
            start - 1,
            start,
            (start + end) / 2,
            end - 1,
            end,
            start + 24 * HOUR_MS,
        ] {
            found.push(is_quiet(at_ms).await);
        }
        assert_eq!(
            found,
            [false, true, true, true, false, false],
            "from {start} to {end}"
        );
    };
    set("sat", "22:00", "07:00").await;
    assert_period(SPRING_MS, 21, 29).await;
    assert_period(AUTUMN_MS, 20, 30).await;
    // This hour is skipped in spring and repeated in autumn.
    set("sun", "02:00", "03:00").await;
    assert!(!is_quiet(SPRING_MS + 25 * HOUR_MS - 1).await && !is_quiet(SPRING_MS + 25 * HOUR_MS).await);
    assert_period(AUTUMN_MS, 24, 26).await;
    let far = world
        .invalid("GET", &format!("{IN_HALL}?at_ms={}", u64::MAX), Value::Null)
        .await;
    assert!(far.starts_with("at_ms: "), "{far}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_stays_large_and_its_successor_inherits_nothing() {
    let world = World::start().await;
    let members = world.town().await + 1;
    let users: Vec<String> = (members..500).map(|number| format!("u{number}")).collect();
    world
        .post("/v1/groups/town/members", json!({"users": users}))
        .await;
    assert_eq!(current(&world, IN_HALL).await, "all small_group");
    world
        .post("/v1/groups/town/members", json!({"users": ["zoe"]}))
        .await;
    assert_eq!(current(&world, IN_HALL).await, "mentions large_group");
    for user in ["zoe", "eve"] {
        world.delete(&format!("/v1/groups/town/members/{user}")).await;
    }
    assert_eq!(current(&world, IN_HALL).await, "mentions large_group");
    let default = world.put(TOWN_DEFAULT, level("all")).await;
    assert_eq!(default, json!({"level": "all", "large_group": true}));
    assert_eq!(current(&world, IN_HALL).await, "all group_default");

    for path in [HALL_DEFAULT, IN_HALL] {
        world.put(path, level("none")).await;
    }
    for method in ["DELETE", "PUT"] {
        world
            .done(method, "/v1/groups/town/channels/hall", Value::Null)
            .await;
    }
    assert_eq!(current(&world, IN_HALL).await, "all group_default");

    for path in [HALL_DEFAULT, IN_TOWN, IN_HALL] {
        world.put(path, level("none")).await;
    }
    world.delete("/v1/groups/town").await;
    assert_eq!(world.refused("PUT", IN_TOWN, level("all")).await, (404, 300));
    world.town().await;
    assert_eq!(current(&world, IN_HALL).await, "all small_group");
    world.put(IN_HALL, level("named")).await;
    assert_eq!(
        current(&world, IN_TOWN).await,
        "all small_group",
        "a write revives no old setting"
    );
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_directly_after_a_join_is_unread_on_a_fast_disk() {
    let in_memory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
    let world = World::start_in(in_memory.unwrap()).await;
    world.town().await;
    for user in (0..50).map(|number| format!("u{number}")) {
        let (users, message) = (json!({"users": [user]}), json!({"sender": "ann", "text": "hi"}));
        world.post("/v1/groups/town/members", users).await;
        world
            .post("/v1/groups/town/channels/hall/messages", message)
            .await;
        let path = format!("/v1/users/{user}/unread");
        assert_eq!(world.get(&path).await["unread"], 1, "{user}");
    }
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_badge_counts_the_messages_that_the_level_admits() {
    let world = World::with_town().await;
    let mentions = [
        json!({}),
        json!({"all": true}),
        json!({"users": ["bob"]}),
        json!({"all": true, "users": ["bob"]}),
        json!({"all": true, "users": ["eve"]}),
    ];
    let uncounted = json!({"uncounted": true, "mentions": {"users": ["bob"]}});
    let options = mentions.map(|mentions| json!({"mentions": mentions}));
    for qualities in options.into_iter().chain([uncounted]) {
        let message = json!({"sender": "ann", "text": "hello", "qualities": qualities});
        world
            .post("/v1/groups/town/channels/hall/messages", message)
            .await;
    }
    let all_day = json!({"quiet_hours": {"start": "00:00", "end": "00:00", "zone": "UTC"}});
    world.patch(GLOBAL, all_day).await;
    let unread = async |query: &str| world.get(&format!("/v1/users/bob/unread{query}")).await;
    assert_eq!(
        unread("").await,
        json!({"unread": 5, "mentions": 4, "badge": 5, "thread_unread": 0, "thread_mentions": 0, "badge_with_threads": 5, "groups": {"town": 5}})
    );
    for (name, badge) in [("mentions", 4), ("named", 2), ("none", 0)] {
        world.put(IN_HALL, level(name)).await;
        let row = json!({"group": "town", "channel": "hall", "unread": 5, "mentions": 4, "badge": badge, "level": name, "rule": "channel_setting"});
        let expected = json!({"unread": 5, "mentions": 4, "badge": badge, "thread_unread": 0, "thread_mentions": 0,
            "badge_with_threads": badge, "groups": {"town": 5}, "channels": [row], "more_channels": 0});
        assert_eq!(unread("?channels=true").await, expected);
    }
    world.delete(IN_HALL).await;
    world
        .patch("/v1/settings", json!({"notification_level": "mentions"}))
        .await;
    assert_eq!(unread("").await["badge"], 4);
    world.patch(GLOBAL, level("named")).await;
    assert_eq!(unread("").await["badge"], 2);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_and_unauthorized_settings_are_refused_and_change_nothing() {
    let world = World::with_town().await;
    let hours = |start: &str, zone: &str| json!({"level": "none", "quiet_hours": {"start": start, "end": "07:00", "zone": zone}});
    let in_seconds = json!({"level": "none", "until_ms": now_ms() / 1_000 + 3_600});
    for (method, path, body, expected) in [
        ("PUT", IN_HALL, level("loud"), "use all, mentions, named or none"),
        ("PUT", IN_HALL, in_seconds.clone(), "is in the past"),
        (
            "PUT",
            HALL_DEFAULT,
            in_seconds.clone(),
            "unknown field `until_ms`",
        ),
        ("PATCH", GLOBAL, in_seconds, "Unix milliseconds"),
        ("PATCH", GLOBAL, json!({"until_ms": null}), "needs a `level`"),
        ("PATCH", GLOBAL, hours("22:00", "Mars/Olympus"), "Mars/Olympus"),
        ("PATCH", GLOBAL, hours("24:00", "UTC"), "`quiet_hours.start`"),
        ("PATCH", GLOBAL, hours("+7:5", "UTC"), "`quiet_hours.start`"),
    ] {
        let text = world.invalid(method, path, body).await;
        assert!(text.contains(expected), "{text}");
    }
    let as_bob = format!("{HALL_DEFAULT}?by=bob");
    assert_eq!(world.refused("PUT", &as_bob, level("none")).await.0, 403);
    assert_eq!(current(&world, IN_HALL).await, "all small_group");
    world
        .put("/v1/groups/town/roles/mod", json!({"permissions": ["manage"]}))
        .await;
    world
        .put("/v1/groups/town/members/bob/roles", json!({"roles": ["mod"]}))
        .await;
    assert_eq!(world.put(&as_bob, level("none")).await["level"], "none");

    world
        .put("/v1/groups/town/channels/vault?private=true", Value::Null)
        .await;
    for (method, body) in [
        ("GET", Value::Null),
        ("PUT", level("all")),
        ("DELETE", Value::Null),
    ] {
        let (status, unknown) = world
            .ask(method, &IN_HALL.replace("hall", "attic"), body.clone())
            .await;
        assert!(
            status == 404 && unknown["error"]["name"] == "channel_unknown",
            "{unknown}"
        );
        let (_, invisible) = world.ask(method, &IN_HALL.replace("hall", "vault"), body).await;
        assert_eq!(
            invisible.to_string().replace("vault", "attic"),
            unknown.to_string()
        );
    }

    only_a_valid_global_setting_registers_a_user(&world).await;
    world.node.stop().await;
}

async fn only_a_valid_global_setting_registers_a_user(world: &World) {
    let (global, in_town) = (GLOBAL.replace("bob", "zoe"), IN_TOWN.replace("bob", "zoe"));
    world.invalid("PATCH", &global, level("loud")).await;
    assert_eq!(world.refused("PUT", &in_town, level("all")).await, (404, 302));
    assert_eq!(
        world.refused("GET", &global, Value::Null).await.0,
        404,
        "a refusal registers no user"
    );
    let set = world.patch(&global, level("named")).await;
    assert_eq!(world.get(&global).await, set);
    assert_eq!(world.refused("PUT", &in_town, level("all")).await, (404, 302));
    assert_eq!(
        world
            .with_key(&world.keys[1], "GET", &global, Value::Null)
            .await
            .0,
        404
    );
}
