//! The rules that make the generated document suit code generators, and that utoipa's attributes cannot state once for all types.

use serde_json::{Value, json};
use throng_protocol::cluster::moderation::{LISTS_PER_APP_MAX, WORD_BYTES_MAX, WORDS_PER_APP_MAX};
use throng_protocol::cluster::sanctions::STAFF_BYTES_MAX;
use throng_protocol::limits::SANCTION_REASON_BYTES_MAX;
use throng_protocol::limits::{
    ATTACHMENTS_MAX, AVATAR_URL_BYTES_MAX, BODY_BYTES_MAX, CONTENT_TYPE_BYTES_MAX, DISPLAY_NAME_BYTES_MAX,
    EXPANSION_KEY_BYTES_MAX, EXPANSION_KEYS_MAX, EXPANSION_KEYS_PER_CHANGE_MAX, EXPANSION_VALUE_BYTES_MAX,
    MEDIA_TYPE_BYTES_MAX, MENTIONS_MAX, NAME_BYTES_MAX, PAGE_ENTRIES_MAX, PROFILE_DATA_BYTES_MAX,
    REACTIONS_MAX, SIGNAL_BODY_BYTES_MAX, TARGETS_MAX, TITLE_BYTES_MAX, TOPIC_BYTES_MAX,
};
use throng_protocol::push::PUSH_TEXT_BYTES_MAX;

/// Descriptive titles for released names.
const TITLES: [(&str, &str); 14] = [
    ("Badge", "Unread counts"),
    ("Changed", "Change ack"),
    ("Fenced", "Revocation result"),
    ("Heading", "Title and topic"),
    ("Kept", "Retention policy"),
    ("Listed", "Channel settings"),
    ("Mentioned", "Message mentions"),
    ("NewBody", "Message edit"),
    ("NewKeys", "Extension change"),
    ("Passed", "Signal result"),
    ("Quoted", "Quote reference"),
    ("Recalling", "Recall request"),
    ("Said", "Message options"),
    ("Sent", "Message ack"),
];

pub fn apply(document: &mut Value) {
    let mut inputs = Vec::new();
    let mut outputs = Vec::new();
    let schemas = document["components"]["schemas"].clone();
    collect_references(&document["webhooks"], &schemas, &mut outputs);
    let items = document["paths"].as_object_mut().unwrap().values_mut();
    for operation in items.flat_map(|item| item.as_object_mut().unwrap().values_mut()) {
        collect_references(&operation["requestBody"], &schemas, &mut inputs);
        collect_references(&operation["responses"], &schemas, &mut outputs);
        refine_inputs(operation);
    }
    for (name, schema) in document["components"]["schemas"].as_object_mut().unwrap() {
        if outputs.contains(name) {
            make_extensible(schema, inputs.contains(name));
        }
        let fields = schema.get_mut("properties").filter(|_| inputs.contains(name));
        for (field, schema) in fields.and_then(Value::as_object_mut).into_iter().flatten() {
            extend(schema, limits(name, field));
        }
    }
    let schemas = &mut document["components"]["schemas"];
    // Open objects overlap, and a later type of event may have other data.
    let mut kinds = schemas["EventData"]
        .as_object_mut()
        .unwrap()
        .remove("oneOf")
        .unwrap();
    kinds.as_array_mut().unwrap().push(json!({"type": "object"}));
    schemas["EventData"]["anyOf"] = kinds;
    for (name, title) in TITLES {
        schemas.get_mut(name).unwrap()["title"] = title.into();
    }
}

/// Adds the names of the schemas that a part of the document refers to, directly or not.
fn collect_references(part: &Value, schemas: &Value, names: &mut Vec<String>) {
    if let Some(name) = part["$ref"].as_str().and_then(|path| path.rsplit('/').next())
        && !names.iter().any(|known| known == name)
    {
        names.push(name.to_owned());
        collect_references(&schemas[name], schemas, names);
    }
    let of_object = part.as_object().into_iter().flat_map(|fields| fields.values());
    for inner in of_object.chain(part.as_array().into_iter().flatten()) {
        collect_references(inner, schemas, names);
    }
}

/// An optional body or parameter is omitted, not null.
fn refine_inputs(operation: &mut Value) {
    if let Some(schema) = operation.pointer_mut("/requestBody/content/application~1json/schema")
        && let Some(choices) = schema["oneOf"].as_array()
    {
        *schema = choices
            .iter()
            .find(|choice| choice["type"] != "null")
            .unwrap()
            .clone();
    }
    for parameter in operation
        .get_mut("parameters")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        if parameter["schema"]["type"].is_array() {
            parameter["schema"]["type"] = parameter["schema"]["type"][0].take();
        }
        let limits = match parameter["name"].as_str().unwrap() {
            // A list's `next` is a string, and programs also pass a seq. Both are the same in a query.
            "after" | "before" if parameter["schema"]["type"] == "integer" => {
                json!({"type": ["integer", "string"], "pattern": "^[0-9]+$"})
            }
            "Idempotency-Key" => json!({"minLength": 1, "maxLength": 128}),
            "scope" => json!({"pattern": "^(group|channel|user)$"}),
            "name" => ascii_name(),
            "message" => limits("", "place"),
            "other" | "group" | "reaction" | "role" | "user_group" => name(),
            name @ ("user" | "channel" | "device" | "by") => limits("", name),
            _ => continue,
        };
        extend(&mut parameter["schema"], limits);
    }
}

/// Lets later releases add fields and values to a response. The enums that requests share never grow.
fn make_extensible(schema: &mut Value, is_input: bool) {
    let schema = schema.as_object_mut().unwrap();
    if schema.get("additionalProperties") == Some(&Value::Bool(false)) {
        schema.remove("additionalProperties");
    }
    if !is_input && let Some(known) = schema.remove("enum") {
        schema.insert("examples".to_owned(), known);
    }
}

fn extend(schema: &mut Value, limits: Value) {
    for (keyword, value) in limits.as_object().into_iter().flatten() {
        schema[keyword] = value.clone();
    }
}

fn name() -> Value {
    json!({"minLength": 1, "maxLength": NAME_BYTES_MAX, "pattern": r"^[^\u0000-\u001f\u007f-\u009f]*$"})
}

fn word() -> Value {
    json!({"minLength": 1, "maxLength": WORD_BYTES_MAX, "pattern": name()["pattern"]})
}

/// The name of a webhook, a word list or a pre-send hook.
fn ascii_name() -> Value {
    json!({"pattern": "^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$"})
}

fn not_empty(mut list: Value) -> Value {
    list["minItems"] = 1.into();
    list
}

/// An imported message has all of its extension keys at once.
fn keys_max(schema: &str) -> usize {
    match schema {
        "ImportMessage" => EXPANSION_KEYS_MAX,
        _ => EXPANSION_KEYS_PER_CHANGE_MAX,
    }
}

/// The limits of a request's field, beyond those in its attributes.
fn limits(schema: &str, field: &str) -> Value {
    let text = |max: usize| json!({"maxLength": max});
    let line = |max: usize| json!({"maxLength": max, "pattern": name()["pattern"]});
    let list = |max: usize, mut item: Value| {
        item["type"] = "string".into();
        json!({"maxItems": max, "items": item})
    };
    let base64 =
        |max: usize| json!({"maxLength": max.div_ceil(3) * 4, "pattern": "^[A-Za-z0-9+/_-]*={0,2}$"});
    let key = json!({"type": "string", "minLength": 1, "maxLength": EXPANSION_KEY_BYTES_MAX, "pattern": name()["pattern"]});
    match (schema, field) {
        (_, "by" | "sender" | "creator" | "user" | "channel" | "device") | ("TextCheck", "group") => name(),
        (_, "staff") => line(STAFF_BYTES_MAX),
        (_, "reason") if schema != "NewReport" => text(SANCTION_REASON_BYTES_MAX),
        (_, "place" | "thread") => json!({"pattern": "^[1-9][0-9]*-[1-9][0-9]*$"}),
        (_, "places") => not_empty(list(PAGE_ENTRIES_MAX as usize, limits("", "place"))),
        ("Mentioned", "roles" | "user_groups" | "users") => list(MENTIONS_MAX, name()),
        ("AllowedReactions", "allowed") => list(REACTIONS_MAX, name()),
        ("Said", "targets") => list(TARGETS_MAX, name()),
        ("NewSignal", "users") => not_empty(list(TARGETS_MAX, name())),
        (_, "groups") => not_empty(list(100, name())),
        (_, "types") => {
            not_empty(json!({"items": {"type": "string", "pattern": r"^(\*|[a-z]+\.(\*|[a-z_]+))$"}}))
        }
        (_, "words") | ("NewWordList", "exceptions") => list(WORDS_PER_APP_MAX, word()),
        (_, "word_lists") => list(LISTS_PER_APP_MAX, ascii_name()),
        (_, "hook") => ascii_name(),
        (_, "days") => not_empty(json!({})),
        (_, "permissions") => json!({"items": {"type": "string", "pattern": "^[a-z_]+$"}}),
        (_, "provider") => json!({"pattern": "^[a-z0-9_-]{0,32}$"}),
        (_, "language") => json!({"pattern": "^[A-Za-z0-9_-]*$"}),
        (_, "p256dh") => base64(65),
        (_, "auth") => base64(16),
        ("NewMembers" | "Removal", "users") => list(500, name()),
        ("PresenceQuery" | "ProfileQuery", "users") | ("NewAccess", "roles" | "user_groups") => {
            list(100, name())
        }
        (_, "roles" | "sender_roles") => list(32, name()),
        (_, "content_types") => list(32, text(CONTENT_TYPE_BYTES_MAX)),
        (_, "attachments") => json!({"maxItems": ATTACHMENTS_MAX}),
        (_, "media_type") => json!({"maxLength": MEDIA_TYPE_BYTES_MAX, "pattern": "^[!-~]+/[ -~]+$"}),
        (_, "profiles") => json!({"maxItems": 100}),
        ("NewSignal", "text") => text(SIGNAL_BODY_BYTES_MAX),
        ("NewSignal", "body") => base64(SIGNAL_BODY_BYTES_MAX),
        ("PushTemplates", _) => text(256),
        (_, "text") => text(BODY_BYTES_MAX),
        (_, "body") => base64(BODY_BYTES_MAX),
        (_, "push_text") => text(PUSH_TEXT_BYTES_MAX),
        (_, "content_type") => text(CONTENT_TYPE_BYTES_MAX),
        (_, "title") => line(TITLE_BYTES_MAX),
        (_, "topic") => {
            json!({"maxLength": TOPIC_BYTES_MAX, "pattern": r"^[^\u0000-\u0008\u000b-\u001f\u007f-\u009f]*$"})
        }
        (_, "display_name") => line(DISPLAY_NAME_BYTES_MAX),
        (_, "avatar_url") => {
            json!({"maxLength": AVATAR_URL_BYTES_MAX, "pattern": r"^$|^[Hh][Tt][Tt][Pp][Ss]?://\S+$"})
        }
        (_, "data") => text(PROFILE_DATA_BYTES_MAX),
        (_, "remove") => list(EXPANSION_KEYS_PER_CHANGE_MAX, key),
        (_, "set" | "expansion") => {
            json!({"maxProperties": keys_max(schema), "propertyNames": key,
            "additionalProperties": {"type": "string", "maxLength": EXPANSION_VALUE_BYTES_MAX}})
        }
        (_, "start" | "end") => json!({"pattern": "^[0-9]{1,2}:[0-5][0-9]$"}),
        (_, "token") => json!({"maxLength": 2_048, "pattern": "^[ -~]*$"}),
        (_, "secret") => json!({"pattern": "^whsec_[A-Za-z0-9+/]{32,86}={0,2}$"}),
        (_, "overlap_seconds") => json!({"maximum": 30 * 86_400}),
        (_, "joined_after_ms") => json!({"minimum": crate::UNIX_MS_MIN}),
        (_, window) if window.ends_with("_window_s") => json!({"maximum": 3_600}),
        _ => Value::Null,
    }
}
