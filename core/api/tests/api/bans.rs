//! Bans: their routes, bulk removals that ban, adding banned users, and events.

use serde_json::{Value, json};

use crate::events::recording;
use crate::paging::all;
use crate::support::World;

const BANS: &str = "/v1/groups/town/bans";
const MEMBERS: &str = "/v1/groups/town/members";
const FORBIDDEN: (u16, u64) = (403, 303);

fn of(user: &str) -> String {
    format!("{BANS}/{user}")
}

async fn banned(world: &World) -> Vec<String> {
    let bans = all(world, BANS, "bans", "after").await;
    let mut names = Vec::from_iter(bans.iter().map(|ban| ban["user"].as_str().unwrap().to_owned()));
    names.sort_unstable();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ban_is_set_read_and_lifted_with_its_events() {
    let world = recording().await;
    world.town().await;
    world.send("bob", "spam", "1").await;
    let terms = json!({"seconds": 3_600, "delete_messages_seconds": 600, "by": "ann"});
    assert_eq!(world.put(&of("bob"), terms).await["done"], true);
    world.put(&of("stranger"), Value::Null).await;
    let until_ms = world.get(&of("bob")).await["until_ms"].as_u64().unwrap();
    assert_eq!(world.get(&of("stranger")).await["until_ms"], Value::Null);
    assert_eq!(world.refused("GET", &of("eve"), Value::Null).await.0, 404);
    assert_eq!(banned(&world).await, ["bob", "stranger"]);
    world
        .until("/v1/groups/town/deletion", |status| status["done"] == true)
        .await;
    let spam = world.get("/v1/groups/town/channels/hall/messages?after=0").await;
    assert_eq!(spam["messages"][0]["hole"], "deleted");

    assert_eq!(
        world.refused("POST", MEMBERS, json!({"users": ["bob"]})).await,
        FORBIDDEN
    );
    let added = world
        .post(MEMBERS, json!({"users": ["bob", "cat", "stranger"]}))
        .await;
    assert_eq!(added, json!({"joined": 1, "banned": 2}));

    assert_eq!(
        world.refused("DELETE", &of("bob?by=eve"), Value::Null).await,
        FORBIDDEN
    );
    for existed in [true, false] {
        assert_eq!(world.delete(&of("bob?by=ann")).await, json!({"existed": existed}));
    }
    let events = world
        .get("/v1/events?since=oldest&types=member.banned,member.unbanned")
        .await;
    let brief = |event: &Value| {
        json!([
            event["type"],
            event["data"]["user"],
            event["data"]["banned_until_ms"]
        ])
    };
    let expected = [
        json!(["member.banned", "bob", until_ms]),
        json!(["member.banned", "stranger", null]),
        json!(["member.unbanned", "bob", null]),
    ];
    assert_eq!(
        Vec::from_iter(events["events"].as_array().unwrap().iter().map(brief)),
        expected
    );
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bulk_removal_bans_and_a_refused_ban_registers_no_name() {
    let world = World::with_town().await;
    let removals = "/v1/groups/town/removals";
    assert_eq!(
        world.refused("PUT", &of("typo"), json!({"by": "eve"})).await,
        FORBIDDEN
    );
    for wrong in [
        json!({"until_ms": 1_700_000_000}),
        json!({"seconds": 1, "until_ms": 1}),
    ] {
        assert!(
            world
                .invalid("PUT", &of("typo"), wrong)
                .await
                .contains("`until_ms`")
        );
    }
    let nowhere = world.refused(
        "POST",
        "/v1/groups/nowhere/removals",
        json!({"users": ["typo"], "ban": {}}),
    );
    assert_eq!(nowhere.await.0, 404);
    assert_eq!(world.refused("GET", "/v1/users/typo", Value::Null).await.0, 404);

    // The cutoff spares the creator, who has no join time, and non-members.
    let late = json!({"users": ["ann", "bob", "typo"], "joined_after_ms": 1_000_000_000_000_u64, "ban": {}});
    assert_eq!(world.post(removals, late).await["removed"], 1);
    let named = json!({"users": ["eve", "stranger"], "ban": {"seconds": 3_600}});
    assert_eq!(world.post(removals, named).await["removed"], 1);
    assert_eq!(banned(&world).await, ["bob", "eve", "stranger"]);
    world.node.stop().await;
}
