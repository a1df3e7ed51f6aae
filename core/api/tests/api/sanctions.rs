//! The actors and reasons of sanctions, locks of keys, and the refusals below cluster version 5.

use serde_json::{Value, json};
use throng_protocol::model::ClusterVersion;

use crate::events::recording;
use crate::support::World;

const TOWN: &str = "/v1/groups/town";
const MESSAGE: &str = "/v1/groups/town/channels/hall/messages/1-1";
const FORBIDDEN: (u16, u64) = (403, 303);

/// Each kind of sanction in a group as its method, path, body and event. They succeed in this order after [`furnish`].
fn sanctions() -> [(&'static str, &'static str, Value, &'static str); 9] {
    let (mute, report) = ("members/bob/mute", "channels/hall/messages/1-1/report");
    let (recall, second) = ("channels/hall/messages/1-1/recall", "channels/hall/messages/1-2");
    [
        ("PUT", mute, json!({"seconds": 3600}), "member.muted"),
        ("DELETE", mute, Value::Null, "member.unmuted"),
        ("DELETE", report, Value::Null, "report.closed"),
        ("POST", recall, json!({}), "message.recalled"),
        ("DELETE", second, Value::Null, "message.deleted"),
        ("DELETE", "members/bob", Value::Null, "member.removed"),
        ("POST", "removals", json!({"users": ["eve"]}), "member.removed"),
        ("PUT", "bans/bob", json!({}), "member.banned"),
        ("DELETE", "bans/bob", Value::Null, "member.unbanned"),
    ]
}

/// Creates `town` with two messages of bob, and reports the first.
async fn furnish(world: &World) {
    world.town().await;
    for key in ["1", "2"] {
        world.send("bob", "spam", key).await;
    }
    world.post(&format!("{MESSAGE}/report"), Value::Null).await;
}

/// The path and the body of a request with a note, which is in the query if it has no body.
fn noted(path: &str, mut body: Value, staff: &str, reason: &str) -> (String, Value) {
    if body.is_null() {
        return (format!("{TOWN}/{path}?staff={staff}&reason={reason}"), body);
    }
    (body["staff"], body["reason"]) = (json!(staff), json!(reason));
    (format!("{TOWN}/{path}"), body)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_sanction_validates_its_note_and_has_it_in_its_event() {
    let world = recording().await;
    furnish(&world).await;
    let (staff, reason) = ("s".repeat(256), "r".repeat(512));
    for (method, path, body, kind) in sanctions() {
        for (field, more) in [("`staff`", ["s", ""]), ("`reason`", ["", "r"])] {
            let (path, body) = noted(
                path,
                body.clone(),
                &(staff.clone() + more[0]),
                &(reason.clone() + more[1]),
            );
            assert!(
                world.invalid(method, &path, body).await.starts_with(field),
                "{kind}"
            );
        }
        let now = world.get("/v1/events?since=now").await;
        let (path, body) = noted(path, body, &staff, &reason);
        world.done(method, &path, body).await;
        let events = format!("/v1/events?types={kind}&since={}", now["next"].as_str().unwrap());
        let data = &world.get(&events).await["events"][0]["data"];
        assert_eq!(data.get("by"), Some(&Value::Null), "{kind}");
        assert_eq!(
            json!([data["staff"], data["reason"]]),
            json!([staff, reason]),
            "{kind}"
        );
    }
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mutes_and_bans_record_their_actor() {
    let world = World::with_town().await;
    let [bob, mute, ban] =
        ["members/bob", "members/bob/mute", "bans/eve"].map(|path| format!("{TOWN}/{path}"));
    let kick = format!("{bob}?by=eve");
    assert_eq!(world.refused("DELETE", &kick, Value::Null).await, FORBIDDEN);
    let terms = json!({"seconds": 3600, "by": "ann", "reason": "loud"});
    world.put(&mute, terms).await;
    let ann = world.get("/v1/users/ann").await["user_number"].take();
    let actor = json!({"by": "ann", "by_number": ann, "reason": "loud"});
    assert_eq!(world.get(&bob).await["mute"], actor);
    world.delete(&format!("{mute}?by=ann")).await;
    assert_eq!(world.get(&bob).await.get("mute"), None);

    for (field, value) in [("staff", json!("kim")), ("locked", json!(true))] {
        let text = world
            .invalid("PUT", &ban, json!({"by": "ann", field: value}))
            .await;
        assert!(text.starts_with(&format!("`{field}`")), "{text}");
    }
    let removal = json!({"users": ["eve"], "ban": {"locked": true}, "staff": "kim", "reason": "fraud"});
    world.post(&format!("{TOWN}/removals"), removal).await;
    let record = world.get(&ban).await;
    let fields = ["by", "staff", "reason", "locked"].map(|field| &record[field]);
    assert_eq!(json!(fields), json!([null, "kim", "fraud", true]));
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_app_locks_and_unlocks_the_keys_that_it_sets() {
    let world = World::with_town().await;
    world.send("bob", "pay here", "1").await;
    let (keys, set) = (format!("{MESSAGE}/expansion"), json!({"link": "a"}));
    let by_member = json!({"lock": true, "by": "ann", "set": set});
    for wrong in [json!({"lock": true, "remove": ["link"]}), by_member] {
        assert!(world.invalid("POST", &keys, wrong).await.starts_with("`lock`"));
    }
    for (lock, status) in [(true, 403), (false, 200)] {
        world.post(&keys, json!({"set": set, "lock": lock})).await;
        let changed = world.ask("POST", &keys, json!({"by": "ann", "set": set})).await;
        assert_eq!(changed.0, status);
    }
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn at_cluster_version_4_only_the_additions_are_refused() {
    let world = World::start_at(tempfile::tempdir().unwrap(), ClusterVersion::V4).await;
    furnish(&world).await;
    let refuse = async |method: &str, path: &str, body: Value| {
        let error = world.ask(method, path, body).await.1["error"].take();
        let names_version = error["text"].to_string().contains("cluster version 5");
        assert!(
            error["name"] == "not_supported" && names_version,
            "{method} {path}: {error}"
        );
    };
    let [ban, role] = ["bans/bob", "roles/fan"].map(|path| format!("{TOWN}/{path}"));
    let [keys, report] = ["expansion", "report"].map(|path| format!("{MESSAGE}/{path}"));
    refuse("PUT", &ban, json!({"locked": true})).await;
    refuse("PUT", MESSAGE, json!({"text": "final", "notify": true})).await;
    let thread = "/v1/users/bob/groups/town/channels/hall/threads/1-1";
    refuse("PUT", thread, Value::Null).await;
    assert_eq!(world.get("/v1/users/bob/threads").await["threads"], json!([]));
    refuse("PUT", &role, json!({"permissions": ["react"]})).await;
    refuse("POST", &keys, json!({"set": {"a": "b"}, "lock": true})).await;
    refuse("PATCH", "/v1/settings", json!({"report_evidence_seconds": 0})).await;
    refuse("PUT", "/v1/users/bob/suspension", Value::Null).await;
    refuse("PUT", &role, json!({"permissions": ["invite"]})).await;
    refuse("PATCH", "/v1/settings", json!({"private_groups": true})).await;
    refuse("PATCH", TOWN, json!({"creator": "bob"})).await;
    let [policy, invitations, search] =
        ["policy", "invitations", "member-search?prefix=b"].map(|path| format!("{TOWN}/{path}"));
    refuse("PUT", &policy, json!({"join": "closed", "invitations": true})).await;
    refuse("POST", &invitations, Value::Null).await;
    for path in [
        "/v1/suspensions",
        "/v1/reports?sender=bob",
        &report,
        &search,
        "/v1/user-search?prefix=b",
    ] {
        refuse("GET", path, Value::Null).await;
    }
    for (method, path, body, _) in sanctions() {
        let (with_note, noted_body) = noted(path, body.clone(), "kim", "");
        refuse(method, &with_note, noted_body).await;
        world.done(method, &format!("{TOWN}/{path}"), body).await;
    }
    world.node.stop().await;
}
