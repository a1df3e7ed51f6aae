//! Every field and parameter of every route, with wrong types and wrong values: a refusal names the field.

use axum::http::StatusCode;
use serde_json::{Map, Value, json};
use throng_server_api::UNIX_MS_MIN;

use crate::devices::{AUTH, P256DH};
use crate::document::{Operation, document, operations};
use crate::support::World;

/// A fixture with the group `town`, and one of each kind of resource that paths refer to.
async fn furnished() -> World {
    let world = World::with_town().await;
    world.send("ann", "hello", "first").await;
    let role = json!({"permissions": []});
    world.put("/v1/groups/town/roles/mod", role).await;
    world.put("/v1/groups/town/user-groups/staff", Value::Null).await;
    world.patch("/v1/settings", json!({"events": true})).await;
    // No webhook worker runs in this test, so the URL is never called.
    world
        .put("/v1/webhooks/hook", json!({"url": "http://127.0.0.1:1/"}))
        .await;
    world
}

/// The operation's path with existing names, and with `value` for the parameter `wrong`.
fn path(operation: &Operation, wrong: &str, value: &str) -> String {
    let segment = |segment| match segment {
        name if name == format!("{{{wrong}}}") => value,
        "{group}" => "town",
        "{channel}" => "hall",
        "{user}" if operation.path.contains("/bans/") || operation.path.ends_with("/suspension") => "spammer",
        "{user}" => "bob",
        "{other}" => "eve",
        "{device}" => "phone",
        "{code}" => "unknown",
        "{scope}" => "user",
        "{reaction}" => "like",
        "{role}" => "mod",
        "{name}" => "hook",
        "{user_group}" => "staff",
        "{message}" => "1-1",
        "{number}" | "{id}" => "1",
        other => other,
    };
    let path = operation
        .path
        .split('/')
        .map(segment)
        .collect::<Vec<&str>>()
        .join("/");
    assert!(!path.contains('{'), "{path}");
    path
}

/// The smallest body that the operation accepts.
fn valid_body(operation: &Operation) -> Value {
    match operation.id() {
        "put_group" => json!({"creator": "ann"}),
        "issue_staff_token" => json!({"name": "kim", "role": "viewer"}),
        "send_message" | "modify_message" | "check_text" => json!({"text": "hello"}),
        // Both `after` and `epoch` conflict, so that no replacement of one field leads to a complaint about the time.
        "import_messages" => json!({"after": 0, "epoch": 9, "messages": [{"id": "m", "at_ms": UNIX_MS_MIN}]}),
        "expand_message" => json!({"set": {"key": "value"}}),
        "add_members" | "remove_members" | "let_in" | "fill" => json!({"users": ["bob"]}),
        "accept_invitation" => json!({"user": "bob"}),
        "set_presence_visibility" => json!({"visible": true}),
        "set_receipt_sharing" => json!({"sharing": true}),
        "query_profiles" | "query_presence" => json!({"users": ["bob"]}),
        "query_reactions" => json!({"user": "bob", "places": ["1-1"]}),
        "update_profiles" => json!({"profiles": []}),
        "prepare_upload" => json!({"size": 1, "media_type": "a/b"}),
        "mute_member" => json!({"seconds": 1}),
        "put_role" => json!({"permissions": []}),
        "assign_roles" => json!({"roles": []}),
        "put_access" => json!({"private": false}),
        "set_list_updates" => json!({"interval_s": 5}),
        "set_allowed_reactions" => json!({"allowed": ["👍"]}),
        "put_webhook" => json!({"url": "http://127.0.0.1:1/"}),
        "put_hook" => json!({"url": "http://127.0.0.1:1/", "on_failure": "allow"}),
        "put_word_list" => json!({"action": "mask", "words": []}),
        "seek_webhook" => json!({"since": "now"}),
        "skip_webhook_event" => json!({"event": "evt_1_1_0"}),
        "set_policy" => json!({"join": "open"}),
        "set_group_notifications"
        | "set_channel_notifications"
        | "set_group_notification_default"
        | "set_channel_notification_default" => json!({"level": "all"}),
        "update_user_notifications" => {
            json!({"level": "all", "quiet_hours": {"start": "22:00", "end": "07:00", "zone": "UTC"}})
        }
        "register_device" => {
            json!({"provider": "fcm", "token": "t", "keys": {"p256dh": P256DH, "auth": AUTH}})
        }
        _ if operation.spec["requestBody"].is_null() => Value::Null,
        _ => json!({}),
    }
}

/// The paths and schemas of all fields of a schema, nested ones included.
fn fields<'a>(document: &'a Value, schema: &'a Value) -> Vec<(Vec<String>, &'a Value)> {
    if let Some(reference) = schema["$ref"].as_str() {
        return fields(document, document.pointer(&reference[1..]).unwrap());
    }
    let alternatives = schema["oneOf"].as_array().into_iter().flatten();
    let mut found: Vec<_> = alternatives.flat_map(|one| fields(document, one)).collect();
    for (name, inner) in schema["properties"].as_object().into_iter().flatten() {
        let nested = [(Vec::new(), inner)].into_iter().chain(fields(document, inner));
        found.extend(nested.map(|(rest, schema)| ([vec![name.clone()], rest].concat(), schema)));
    }
    found
}

/// Whether a schema clearly admits a value. When in doubt it returns `false`, as for objects and for strings that only prose restricts.
fn admits(schema: &Value, value: &Value) -> bool {
    let within = |size: f64, min: &str, max: &str| {
        schema[min].as_f64().is_none_or(|min| min <= size)
            && schema[max].as_f64().is_none_or(|max| size <= max)
    };
    let is = |kind: &str| schema["type"] == kind || schema["type"][0] == kind;
    match value {
        Value::Null => schema["type"][1] == "null",
        Value::Bool(_) => is("boolean"),
        Value::Number(number) => {
            let of_format = if schema["format"] == "int32" {
                i32::MAX.into()
            } else {
                i64::MAX
            };
            is("integer")
                && number
                    .as_i64()
                    .is_some_and(|number| number <= of_format && within(number as f64, "minimum", "maximum"))
        }
        Value::String(text) => {
            let is_plain = schema["pattern"]
                .as_str()
                .is_none_or(|pattern| pattern.starts_with("^[^") && !text.contains(char::is_control));
            let is_free = is_plain
                && schema["description"]
                    .as_str()
                    .is_none_or(|text| !text.contains('`') || schema["maxLength"].is_u64());
            is("string") && is_free && within(text.len() as f64, "minLength", "maxLength")
        }
        Value::Array(items) => {
            is("array")
                && within(items.len() as f64, "minItems", "maxItems")
                && items.iter().all(|item| admits(&schema["items"], item))
        }
        Value::Object(_) => false,
    }
}

/// Fields whose valid values depend on other fields, on the time, a setting or a registry, so that a schema cannot state them.
const DEPENDENT: [&str; 5] = ["also_in_channel", "size", "until_ms", "zone", "url"];

/// Optional fields that can be omitted only in some combinations with another field.
const PAIRED: [&str; 4] = ["text", "body", "provider", "token"];

/// Values of every type, in and out of range. No field accepts a fraction.
fn values() -> Vec<Value> {
    let names = |count: usize| (0..count).map(|number| format!("n{number}"));
    let pairs: Map<String, Value> = names(400).map(|key| (key, json!("v"))).collect();
    let few = json!([
        0.5,
        2_592_000_000.0,
        null,
        true,
        -1,
        0,
        1,
        u32::MAX,
        u64::MAX,
        "",
        "?",
        "0-0",
        "a\u{7}",
        [],
        [1],
        [""],
        ["?"]
    ]);
    let mut values = few.as_array().unwrap().clone();
    values.extend([
        json!("x".repeat(100)),
        json!("x".repeat(200_000)),
        json!(names(600).collect::<Vec<_>>()),
        json!({"": ""}),
        json!({"key": 1}),
        json!({"key": "x".repeat(5_000)}),
        Value::Object(pairs),
    ]);
    values
}

/// The text of a refusal that blames the input.
fn complaint((status, answer): &(StatusCode, Value)) -> Option<&str> {
    assert!(!status.is_server_error(), "{answer}");
    let blames_input = [StatusCode::BAD_REQUEST, StatusCode::PAYLOAD_TOO_LARGE].contains(status);
    blames_input.then(|| answer["error"]["text"].as_str().unwrap())
}

#[tokio::test]
async fn a_wrong_value_in_a_body_is_reported_with_its_path() {
    let world = furnished().await;
    let document = document(&world).await;
    let (mut unnamed, mut swept) = (Vec::new(), 0);
    let mut operations = operations(&document);
    // Run these operations last: they change the message, the sender or the limits in ways that would make the others fail.
    let last = [
        "recall_message",
        "mute_member",
        "set_limits",
        "update_channel_rate_limits",
    ];
    operations.sort_by_key(|operation| last.iter().position(|id| *id == operation.id()));
    for operation in operations {
        let schema = &operation.spec["requestBody"]["content"]["application/json"]["schema"];
        for (field, schema) in fields(&document, schema) {
            // All rate limit routes share one schema, as do all kinds of limit except slow mode, so test one route with two kinds.
            let valid = match (operation.id(), field[0].as_str()) {
                ("update_channel_rate_limits", "message") => json!({"message": {"rate": 1}}),
                ("update_channel_rate_limits", "slow_mode") => json!({"slow_mode": {"seconds": 1}}),
                ("put_group", "policy") => json!({"creator": "ann", "policy": {"join": "open"}}),
                (id, _) if id.ends_with("_rate_limits") => continue,
                _ => valid_body(&operation),
            };
            swept += 1;
            for value in values() {
                let mut body = valid.clone();
                if field == ["body"] {
                    body.as_object_mut().unwrap().remove("text");
                }
                if field.len() > 2 && field[1] == "quote" {
                    body["qualities"] = json!({"quote": {"place": "1-1"}});
                }
                *field.iter().fold(&mut body, |body, name| &mut body[name]) = value.clone();
                let answer = world
                    .ask(&operation.method, &path(&operation, "", ""), body)
                    .await;
                // The mention lists share one limit, so the error for a list that is too long names their parent, `mentions`.
                let is_in_mentions =
                    value.is_array() && field.iter().rev().nth(1).is_some_and(|name| name == "mentions");
                let name = field[..field.len() - usize::from(is_in_mentions)].join(".");
                let is_named = |text: &str| text.contains(&format!("`{name}")) || text.starts_with(&name);
                let last = field[field.len() - 1].as_str();
                let is_dependent = DEPENDENT.contains(&last) || (value.is_null() && PAIRED.contains(&last));
                let is_unforeseen = admits(schema, &value) && !is_dependent;
                let is_clear = |text: &str| {
                    let has_rust = ["u8", "u16", "u32", "u64", "sequence", "map", "struct", "variant"]
                        .map(|term| text.contains(&format!(" {term}")));
                    is_named(text) && !has_rust.contains(&true) && !is_unforeseen
                };
                if !complaint(&answer).map_or(!value.is_f64(), is_clear) {
                    let (id, value, answer) = (operation.id(), value.to_string(), answer.1.to_string());
                    unnamed.push(format!("{id}: {name} = {value:.40}: {answer:.200}"));
                }
            }
        }
    }
    assert!(unnamed.is_empty(), "{}", unnamed.join("\n"));
    assert!(swept > 50, "{swept}");
}

#[tokio::test]
async fn a_wrong_value_in_a_path_or_a_query_is_reported_with_its_name() {
    let world = furnished().await;
    let (mut unnamed, mut refused) = (Vec::new(), 0);
    let long = "x".repeat(100);
    for operation in operations(&document(&world).await) {
        for parameter in operation.spec["parameters"].as_array().into_iter().flatten() {
            let name = parameter["name"].as_str().unwrap();
            let mut values = vec!["%07", &long];
            // For these routes, some of the following values would be valid and make the request wait, so they are left out.
            if !["list_memberships", "count_unread", "sign_out"].contains(&operation.id()) {
                values.extend(["", "-1", "0", "0.5", "4000000000", "%FF"]);
            }
            let needs_prefix = name != "prefix" && operation.path.ends_with("-search");
            let required = if needs_prefix { "prefix=b&" } else { "" };
            for value in values {
                let target = match parameter["in"].as_str().unwrap() {
                    "query" => format!("{}?{required}{name}={value}", path(&operation, "", "")),
                    "path" if !value.is_empty() && needs_prefix => {
                        format!("{}?{required}", path(&operation, name, value))
                    }
                    "path" if !value.is_empty() => path(&operation, name, value),
                    _ => continue,
                };
                let answer = world
                    .ask(&operation.method, &target, valid_body(&operation))
                    .await;
                let Some(text) = complaint(&answer) else { continue };
                refused += 1;
                if !text.contains(&format!("`{name}`")) && !format!(" {text}").contains(&format!(" {name}: "))
                {
                    unnamed.push(format!("{} {target:.90}: {text}", operation.method));
                }
            }
        }
    }
    assert!(unnamed.is_empty(), "{}", unnamed.join("\n"));
    assert!(refused > 300, "{refused}");
}

#[tokio::test]
async fn an_element_of_a_list_is_reported_with_its_index() {
    let world = furnished().await;
    let message = json!({"text": "hello", "qualities": {"mentions": {"users": ["ann", 7]}}});
    let answer = world.post_message("hall", message, "second").await;
    let text = complaint(&answer).unwrap();
    assert!(text.contains("`qualities.mentions.users[1]`"), "{text}");
}

#[tokio::test]
async fn only_an_empty_array_stands_for_an_object() {
    let world = furnished().await;
    let document = document(&world).await;
    let mut swept = 0;
    for operation in operations(&document) {
        let schema = &operation.spec["requestBody"]["content"]["application/json"]["schema"];
        for (field, _) in fields(&document, schema)
            .iter()
            .filter(|(field, _)| field.len() > 1)
        {
            let parent = &field[..field.len() - 1];
            for array in [json!([true]), json!(["bob"]), json!([null, "1-1"])] {
                let mut body = valid_body(&operation);
                *parent.iter().fold(&mut body, |body, name| &mut body[name]) = array;
                let answer = world
                    .ask(&operation.method, &path(&operation, "", ""), body)
                    .await;
                let expected = format!("`{}`: invalid type: array, expected an object", parent.join("."));
                assert!(
                    complaint(&answer).is_some_and(|text| text.contains(&expected)),
                    "{expected}: {answer:?}"
                );
                swept += 1;
            }
        }
    }
    assert!(swept > 30, "{swept}");
    for (key, message) in [
        ("a", json!({"text": "hello", "qualities": []})),
        ("b", json!({"text": "hello", "qualities": {"mentions": []}})),
        ("c", json!({"text": "hello", "expansion": []})),
    ] {
        let (status, answer) = world.post_message("hall", message, key).await;
        assert_eq!(status, StatusCode::OK, "{answer}");
    }
}

#[tokio::test]
async fn a_parameter_that_is_no_number_is_reported_with_the_expected_form() {
    let world = furnished().await;
    for value in ["1-1", ""] {
        let target = format!("/v1/groups/town/channels/hall/messages?after={value}");
        let answer = world.ask("GET", &target, Value::Null).await;
        let text = complaint(&answer).unwrap();
        assert!(text.contains("after: expected a non-negative integer"), "{text}");
    }
}
