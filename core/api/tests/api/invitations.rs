//! Invitations, the join policy of new groups, and the hand-over of a group.

use axum::body::Body;
use axum::http::{Request, StatusCode};
use serde_json::{Value, json};

use crate::events::recording;
use crate::support::{World, assert_error};

const TOWN: &str = "/v1/groups/town";
const INVITATIONS: &str = "/v1/groups/town/invitations";
const FORBIDDEN: (u16, u64) = (403, 303);

fn of(invitation: &Value) -> String {
    format!("{INVITATIONS}/{}", invitation["code"].as_str().unwrap())
}

async fn create_with_key(world: &World, terms: &Value) -> (StatusCode, Value) {
    let request = Request::post(INVITATIONS)
        .header("authorization", format!("Bearer {}", world.keys[0].reveal()))
        .header("idempotency-key", "party")
        .body(Body::from(terms.to_string()));
    world.raw(request.unwrap()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invitation_is_created_once_previewed_accepted_and_revoked() {
    let world = recording().await;
    world.town().await;
    world
        .patch(&format!("{TOWN}/profile"), json!({"title": "Town"}))
        .await;
    for wrong in [
        json!({"seconds": 0}),
        json!({"seconds": 31_536_001}),
        json!({"uses_max": 0}),
    ] {
        world.invalid("POST", INVITATIONS, wrong).await;
    }
    assert_eq!(
        world.refused("POST", INVITATIONS, json!({"by": "bob"})).await,
        FORBIDDEN
    );

    let terms = json!({"seconds": 3_600, "uses_max": 2, "by": "ann"});
    let (_, mut created) = create_with_key(&world, &terms).await;
    let (code, at_ms) = (&created["code"], created["created_ms"].as_u64().unwrap());
    let expected = json!({"code": code, "inviter": "ann", "created_ms": at_ms, "expires_ms": at_ms + 3_600_000,
        "uses": 0, "uses_max": 2});
    assert_eq!(created, expected);
    assert_eq!(create_with_key(&world, &terms).await.1, expected);
    let other = create_with_key(&world, &json!({"by": "ann"})).await;
    assert_error(&other, StatusCode::CONFLICT, "idempotency_conflict");

    let (path, accept) = (of(&created), format!("{}/accept", of(&created)));
    assert_eq!(world.get(&path).await, json!({"title": "Town", "members": 3}));
    for _ in 0..2 {
        assert_eq!(world.post(&accept, json!({"user": "cat"})).await["user"], "cat");
    }
    created["uses"] = json!(1);
    assert_eq!(world.get(INVITATIONS).await, json!({"invitations": [created]}));
    let events = world.get("/v1/events?since=oldest&types=member.joined").await;
    let joined = &events["events"].as_array().unwrap().last().unwrap()["data"];
    assert_eq!(json!([joined["user"], joined["by"]]), json!(["cat", "ann"]));

    for (method, path) in [("GET", INVITATIONS), ("DELETE", path.as_str())] {
        assert_eq!(
            world
                .refused(method, &format!("{path}?by=bob"), Value::Null)
                .await,
            FORBIDDEN
        );
    }
    for existed in [true, false] {
        assert_eq!(world.delete(&path).await, json!({"existed": existed}));
    }
    assert_eq!(world.refused("GET", &path, Value::Null).await, FORBIDDEN);
    assert_eq!(
        world.refused("POST", &accept, json!({"user": "typo"})).await,
        FORBIDDEN
    );
    assert_eq!(world.refused("GET", "/v1/users/typo", Value::Null).await.0, 404);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_gets_its_policy_from_its_creation_or_the_setting_and_is_handed_over() {
    let world = World::with_town().await;
    let [open, locked] = ["open", "closed"].map(|join| json!({"join": join}));
    let private = json!({"join": "closed", "invitations": true});
    let with = |policy: &Value| json!({"creator": "ann", "policy": policy});
    assert_error(
        &world.ask("PUT", TOWN, with(&private)).await,
        StatusCode::CONFLICT,
        "already_exists",
    );
    world
        .invalid("PUT", TOWN, with(&json!({"join": "open", "invitations": false})))
        .await;

    world.patch("/v1/settings", json!({"private_groups": true})).await;
    let plain = json!({"creator": "ann"});
    for (group, body, policy) in [
        ("town", plain.clone(), &open),
        ("default", plain, &private),
        ("capped", json!({"creator": "ann", "members_max": 5}), &private),
        ("open", with(&open), &open),
        ("locked", with(&locked), &locked),
        ("private", with(&private), &private),
    ] {
        assert_eq!(
            &world.put(&format!("/v1/groups/{group}"), body).await["policy"],
            policy,
            "{group}"
        );
    }

    let invitation = world.post(INVITATIONS, Value::Null).await;
    assert!(
        invitation["inviter"].is_null() && invitation["uses_max"].is_null(),
        "{invitation}"
    );
    for (policy, creation, preview) in [(&private, 200, 200), (&locked, 403, 403), (&private, 200, 403)] {
        world.put(&format!("{TOWN}/policy"), policy.clone()).await;
        assert_eq!(&world.get(TOWN).await["policy"], policy);
        assert_eq!(world.ask("POST", INVITATIONS, Value::Null).await.0, creation);
        assert_eq!(world.ask("GET", &of(&invitation), Value::Null).await.0, preview);
    }

    assert_error(
        &world.ask("PATCH", TOWN, json!({"creator": "typo"})).await,
        StatusCode::NOT_FOUND,
        "not_member",
    );
    assert_eq!(
        world.patch(TOWN, json!({"creator": "bob"})).await["creator"],
        "bob"
    );
    assert_eq!(
        world.refused("POST", INVITATIONS, json!({"by": "ann"})).await,
        FORBIDDEN
    );
    world.node.stop().await;
}
