//! Roles, staff tokens and the audit log.

use axum::body::Body;
use axum::http::{Request as HttpRequest, StatusCode};
use futures_util::future::join_all;
use serde_json::{Value, json};
use throng_protocol::cluster::MetaRequest;
use throng_protocol::model::ClusterVersion;
use throng_server_api::Key;
use throng_server_api::staff::{Role, STAFF_SECONDS_MAX, sign};
use throng_transport::clock::now_ms;

use crate::document::{Operation, document, operations};
use crate::paging::all;
use crate::support::{World, assert_error};

const HALL: &str = "/v1/groups/town/channels/hall/messages";

async fn call(world: &World, bearer: &str, method: &str, path: &str, body: Value) -> (StatusCode, Value) {
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    let request = HttpRequest::builder().method(method).uri(path);
    let request = request.header("authorization", format!("Bearer {bearer}"));
    let request = request.header("content-length", body.len());
    world.raw(request.body(Body::from(body)).unwrap()).await
}

async fn get(world: &World, bearer: &str, path: &str) -> (StatusCode, Value) {
    call(world, bearer, "GET", path, Value::Null).await
}

async fn token(world: &World, role: &str) -> String {
    let issued = world
        .post("/v1/staff-tokens", json!({"name": "kim", "role": role}))
        .await;
    issued["token"].as_str().unwrap().to_owned()
}

async fn limited_key(world: &World, role: &str) -> Key {
    let key = Key::random(world.keys[0].app().clone(), &format!("bot-{role}~{role}"));
    world.add_key(&key).await;
    key
}

/// The operation's path, with a group, a channel, a user and a message of these names.
fn path_of(operation: &Operation, [group, channel, user]: [&str; 3]) -> String {
    let path = operation
        .path
        .replace("{group}", group)
        .replace("{channel}", channel);
    let path = path.replace("{user}", user).replace("{message}", "1-1");
    path.replace(['{', '}'], "")
}

fn texts(page: &Value) -> Vec<&str> {
    let messages = page["messages"].as_array().unwrap().iter();
    messages
        .map(|message| message["text"].as_str().unwrap())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_role_can_call_exactly_its_operations() {
    let world = World::start().await;
    let operations = operations(&document(&world).await);
    let roles = ["viewer", "moderator", "admin"];
    let rank = |role: &Value| roles.iter().position(|name| role == name);
    for (own, role) in roles.into_iter().enumerate() {
        for bearer in [
            token(&world, role).await,
            limited_key(&world, role).await.reveal(),
        ] {
            let mut permitted = Vec::new();
            for operation in operations.iter().filter(|one| one.spec["security"].is_null()) {
                let (id, required) = (operation.id(), operation.spec.get("x-role").expect("a decision"));
                let path = path_of(operation, ["group", "channel", "user"]);
                let (status, response) = call(&world, &bearer, &operation.method, &path, Value::Null).await;
                let text = response["error"]["text"].as_str().unwrap_or_default();
                let is_denied = status == StatusCode::FORBIDDEN && text.contains("may not call");
                assert_eq!(
                    is_denied,
                    rank(required).is_none_or(|rank| rank > own),
                    "{role} {id}: {response}"
                );
                assert_ne!(status, StatusCode::UNAUTHORIZED, "{role} {id}");
                permitted.extend((!is_denied).then_some(id));
                let is_read = operation.method == "GET" || ["check_text", "query_profiles"].contains(&id);
                assert!(is_denied || is_read || role != "viewer", "a viewer can {id}");
            }
            let dangerous = "make_token issue_staff_token list_invitations create_invitation put_webhook \
                             rotate_webhook_secret put_hook set_group_moderation_policy register_device";
            let revealing = "list_events search_messages list_user_messages list_replies list_pins list_threads read_expansion \
                             report_message add_members set_policy put_access";
            let denied = dangerous
                .split(' ')
                .chain(revealing.split(' ').filter(|_| role != "admin"));
            assert_eq!(
                denied.into_iter().find(|id| permitted.contains(id)),
                None,
                "{role}"
            );
            permitted.sort_unstable();
            let log = all(&world, "/v1/audit-log", "entries", "after").await;
            let is_own = |entry: &&Value| {
                entry["role"] == role && entry["staff"].is_null() != bearer.starts_with("staff.")
            };
            let recorded = Vec::from_iter(
                log.iter()
                    .filter(is_own)
                    .map(|entry| entry["operation"].as_str().unwrap()),
            );
            for operation in operations.iter().filter(|one| permitted.contains(&one.id())) {
                let id = operation.id();
                let is_write = operation.method != "GET" && id != "check_text" && !id.starts_with("query_");
                assert_eq!(recorded.contains(&id), is_write, "{role} {id}");
            }
            assert_eq!(
                get(&world, &bearer, "/v1/caller").await.1["operations"],
                json!(permitted)
            );
        }
    }
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_operation_accepts_an_expired_token_or_serves_another_apps() {
    let world = World::with_town().await;
    world.send("ann", "confidential", "1").await;
    let now_s = now_ms() / 1_000;
    let expired = sign(&world.keys[0], "kim", Role::Admin, now_s - 1);
    let foreign = sign(&world.keys[1], "kim", Role::Admin, now_s + 600);
    let before = world.get(HALL).await;
    for operation in operations(&document(&world).await) {
        if operation.spec["security"].is_array() {
            continue;
        }
        let (method, path) = (&operation.method, path_of(&operation, ["town", "hall", "ann"]));
        let response = call(&world, &expired, method, &path, Value::Null).await;
        assert_error(&response, StatusCode::UNAUTHORIZED, "token_expired");
        world.cluster.take_requests();
        let (_, response) = call(&world, &foreign, method, &path, Value::Null).await;
        let seen = format!("{response} {:?}", world.cluster.take_requests());
        let own_app = format!("{:?}", world.keys[0].app());
        assert!(
            !seen.contains(&own_app) && !seen.contains("confidential"),
            "{path}: {seen}"
        );
    }
    assert_eq!(world.get(HALL).await, before);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_cannot_be_forged_or_widened_and_ends_with_its_key() {
    let world = World::with_town().await;
    let (key, later) = (&world.keys[0], now_ms() / 1_000 + 600);
    let viewer = token(&world, "viewer").await;
    let limited = limited_key(&world, "viewer").await;
    let admin = sign(key, "kim", Role::Admin, later);
    let spliced = format!(
        "{}.{}",
        admin.rsplit_once('.').unwrap().0,
        viewer.rsplit_once('.').unwrap().1
    );
    for forged in [
        spliced,
        sign(&Key::random(key.app().clone(), "test"), "kim", Role::Admin, later),
        sign(&limited, "kim", Role::Admin, later),
        sign(key, "kim", Role::Admin, later + STAFF_SECONDS_MAX),
        limited.reveal().replace("~viewer", "~admin"),
        limited.reveal().replace("~viewer", ""),
    ] {
        assert_error(
            &get(&world, &forged, "/v1/caller").await,
            StatusCode::UNAUTHORIZED,
            "token_invalid",
        );
    }
    for (field, value) in [
        ("seconds", json!(28_801)),
        ("name", json!(" ")),
        ("role", json!("root")),
    ] {
        let mut body = json!({"name": "kim", "role": "viewer"});
        body[field] = value;
        assert!(
            world
                .invalid("POST", "/v1/staff-tokens", body)
                .await
                .contains(field)
        );
    }
    assert_eq!(get(&world, &viewer, "/v1/caller").await.1["staff"], "kim");
    world.remove_key(key).await;
    world.until_accepted(key, false).await;
    assert_error(
        &get(&world, &viewer, "/v1/caller").await,
        StatusCode::UNAUTHORIZED,
        "token_invalid",
    );
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn below_admin_private_messages_are_readable_only_around_an_open_report() {
    let world = World::with_town().await;
    let (moderator, admin) = (token(&world, "moderator").await, token(&world, "admin").await);
    let chat = world.put("/v1/direct/ann/bob", Value::Null).await;
    let direct = format!(
        "/v1/groups/{}/channels/chat/messages",
        chat["group"].as_str().unwrap()
    );
    for number in 1..=25 {
        world
            .post(&direct, json!({"sender": "ann", "text": number.to_string()}))
            .await;
    }
    world.post(HALL, json!({"sender": "ann", "text": "public"})).await;
    let whisper = json!({"sender": "ann", "text": "whisper", "qualities": {"targets": ["bob"]}});
    world.post(HALL, whisper).await;
    world
        .put(&format!("{HALL}/1-2"), json!({"text": "whisper again"}))
        .await;
    world.post(&format!("{HALL}/1-1/report"), Value::Null).await;
    for path in [HALL.to_owned(), format!("{HALL}/1-1/report/context")] {
        assert_eq!(texts(&get(&world, &moderator, &path).await.1), ["public"]);
        assert!(texts(&get(&world, &admin, &path).await.1).contains(&"whisper again"));
    }
    let is_private = async |path: &str| {
        assert_eq!(get(&world, &admin, path).await.0, StatusCode::OK, "{path}");
        get(&world, &moderator, path).await.0 == StatusCode::FORBIDDEN
    };
    let reported = format!("{direct}/1-13");
    assert!(is_private(&direct).await && is_private(&reported).await);
    assert!(is_private(&format!("{HALL}/1-2")).await);
    let files = get(&world, &moderator, &format!("{reported}/files")).await.1;
    assert!(files["error"]["text"].as_str().unwrap().contains("private"));

    let (report, context) = (format!("{reported}/report"), format!("{reported}/report/context"));
    world.post(&report, json!({"by": "bob"})).await;
    let around = Vec::from_iter((3..=23).map(|number| number.to_string()));
    assert_eq!(texts(&get(&world, &moderator, &context).await.1), around);
    assert!(!is_private(&reported).await && is_private(&direct).await);
    let retention = direct.replace("/messages", "/retention");
    for _ in 0..70 {
        join_all((0..20).map(|_| world.post(&direct, json!({"sender": "ann", "text": "later"})))).await;
    }
    world.put(&retention, json!({"max_entries": 1_000})).await;
    world
        .until(&direct, |page| page["oldest"].as_u64() > Some(13))
        .await;
    assert!(texts(&get(&world, &moderator, &context).await.1).is_empty());
    world.delete(&report).await;
    assert_error(
        &get(&world, &moderator, &context).await,
        StatusCode::NOT_FOUND,
        "target_unknown",
    );

    world
        .put("/v1/groups/town/policy", json!({"join": "closed"}))
        .await;
    assert!(is_private(HALL).await);
    world.put("/v1/groups/town/policy", json!({"join": "open"})).await;
    assert!(!is_private(HALL).await);
    world
        .put("/v1/groups/town/channels/hall/access", json!({"private": true}))
        .await;
    assert!(is_private(HALL).await);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_role_reads_or_changes_a_destination() {
    let world = crate::events::recording().await;
    world.town().await;
    let admin = token(&world, "admin").await;
    let url = "http://127.0.0.1:1/hush?key=hush";
    for (list, body) in [
        ("/v1/webhooks", json!({"url": url})),
        ("/v1/moderation/hooks", json!({"url": url, "on_failure": "allow"})),
    ] {
        let path = format!("{list}/one");
        world.put(&path, body).await;
        for path in [list, &path] {
            let shown = get(&world, &admin, path).await.1.to_string();
            assert!(
                shown.contains("http://127.0.0.1:1") && !shown.contains("hush") && !shown.contains("whsec"),
                "{shown}"
            );
        }
    }
    world.put("/v1/moderation/policy", json!({"hook": "one"})).await;
    world
        .put(
            "/v1/moderation/word-lists/rude",
            json!({"action": "mask", "words": ["darn"]}),
        )
        .await;
    let set = async |policy| call(&world, &admin, "PUT", "/v1/moderation/policy", policy).await;
    assert_eq!(
        set(json!({"word_lists": ["rude"]})).await.0,
        StatusCode::FORBIDDEN
    );
    let policy = json!({"hook": "one", "word_lists": ["rude"], "default": true});
    assert_eq!(
        set(json!({"hook": "one", "word_lists": ["rude"]})).await.1,
        policy
    );
    world.node.stop().await;
}

/// The audit log in a short form, sorted.
async fn summaries(world: &World) -> Vec<Value> {
    let entries = all(world, "/v1/audit-log", "entries", "after").await;
    let summary = |one: &Value| {
        json!([
            one["operation"],
            one["staff"],
            one["key"],
            one["target"],
            one["users"][0]["user"],
            one["status"]
        ])
    };
    // Calls within one millisecond have no order.
    let mut summaries = Vec::from_iter(entries.iter().map(summary));
    assert!(entries.is_sorted_by_key(|one| std::cmp::Reverse(one["at_ms"].as_u64())));
    summaries.sort_by_key(Value::to_string);
    summaries
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_are_recorded_with_their_actor_while_events_are_off_and_outlive_an_erasure() {
    let world = World::with_town().await;
    assert_eq!(world.get("/v1/settings").await["events"], false);
    let (kim, bot) = (
        token(&world, "admin").await,
        limited_key(&world, "moderator").await.reveal(),
    );
    let (ban, suspension) = ("/v1/groups/town/bans/eve", "/v1/users/newcomer/suspension");
    for (bearer, path, body, status) in [
        (&kim, ban, json!({"staff": "lee"}), 403),
        (&kim, ban, json!({"by": "eve"}), 403),
        (&kim, ban, json!({"reason": "spam"}), 200),
        (&bot, suspension, json!({}), 200),
        (
            &kim,
            "/v1/groups/town/channels/hall/archive?by=ann",
            Value::Null,
            403,
        ),
    ] {
        assert_eq!(call(&world, bearer, "PUT", path, body).await.0, status);
    }
    call(
        &world,
        &bot,
        "POST",
        "/v1/groups/town/removals",
        json!({"users": ["bob"]}),
    )
    .await;
    assert_eq!(world.get(ban).await["staff"], "kim");
    get(&world, &kim, ban).await;
    let banned = |user: Value, status| json!(["ban_user", "kim", "test", {"group": "town"}, user, status]);
    let expected = [
        banned(json!("eve"), 200),
        banned(json!("eve"), 403),
        banned(json!("eve"), 403),
        json!(["issue_staff_token", null, "test", {"staff": "kim", "role": "admin"}, null, 200]),
        json!(["remove_members", null, "bot-moderator", {"group": "town"}, "bob", 200]),
        json!(["suspend_user", null, "bot-moderator", {}, "newcomer", 200]),
    ];
    assert_eq!(summaries(&world).await, expected);

    assert!(
        call(&world, &kim, "DELETE", "/v1/users/eve", Value::Null)
            .await
            .0
            .is_success()
    );
    world
        .until("/v1/users/eve/erasure", |status| status["done"] == true)
        .await;
    let log = summaries(&world).await;
    assert_eq!(log[0], banned(Value::Null, 200));
    assert_eq!((&log[3][0], &log[3][4]), (&json!("erase_user"), &Value::Null));

    // A write that cannot be recorded does not run.
    *world.cluster.unsupported.lock() =
        |request| matches!(request, throng_protocol::cluster::Request::Audit(_));
    assert!(
        !call(&world, &kim, "DELETE", suspension, Value::Null)
            .await
            .0
            .is_success()
    );
    world.get(suspension).await;
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn roles_need_cluster_version_5_and_the_console_is_off_by_default() {
    let world = World::start_at(tempfile::tempdir().unwrap(), ClusterVersion::V4).await;
    let (status, refusal) = world
        .ask(
            "POST",
            "/v1/staff-tokens",
            json!({"name": "kim", "role": "viewer"}),
        )
        .await;
    assert!(
        status == 403 && refusal.to_string().contains("upgrade"),
        "{refusal}"
    );
    let key = Key::random(world.keys[0].app().clone(), "bot~viewer");
    let (app, key) = (key.app().clone(), key.to_record());
    let refusal = world
        .as_admin(MetaRequest::AddApiKey { app, key }.into())
        .await
        .unwrap_err();
    assert!(format!("{refusal:?}").contains("roles"), "{refusal:?}");
    assert_eq!(world.refused("GET", "/console/", Value::Null).await.0, 404);
    world.node.stop().await;
}
