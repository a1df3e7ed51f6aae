//! The OpenAPI document is valid, and lists exactly the routes that are served.

use std::collections::{BTreeMap, BTreeSet};

use axum::body::Body;
use axum::http::{Request as HttpRequest, StatusCode};
use serde_json::{Value, json};

use crate::support::World;

/// Released operation ids. Generated clients name their functions after them, so none may disappear or change its meaning.
const RELEASED: [&str; 45] = [
    "add_members",
    "archive_channel",
    "assign_roles",
    "delete_channel",
    "delete_group",
    "delete_message",
    "expand_message",
    "fill",
    "get_access",
    "get_channel",
    "get_group",
    "get_member",
    "get_message",
    "let_in",
    "list_channels",
    "list_groups",
    "list_listed",
    "list_members",
    "list_mentions",
    "list_messages",
    "list_roles",
    "list_user_groups",
    "make_token",
    "modify_message",
    "mute_member",
    "put_access",
    "put_channel",
    "put_group",
    "put_out",
    "put_role",
    "put_user_group",
    "read_expansion",
    "recall_message",
    "remove_member",
    "remove_role",
    "remove_user_group",
    "reopen_channel",
    "send_message",
    "send_signal",
    "set_default_channel",
    "set_limits",
    "set_policy",
    "set_retention",
    "take_out",
    "unmute_member",
];

/// One method of one path.
pub struct Operation {
    pub method: String,
    pub path: String,
    /// The OpenAPI operation object.
    pub spec: Value,
}

impl Operation {
    pub fn id(&self) -> &str {
        self.spec["operationId"].as_str().unwrap()
    }

    /// The location (`in`) and name of each parameter.
    fn parameters(&self) -> Vec<(&str, &str)> {
        let given = self.spec["parameters"].as_array().into_iter().flatten();
        given
            .map(|one| (one["in"].as_str().unwrap(), one["name"].as_str().unwrap()))
            .collect()
    }

    pub fn has_parameter(&self, place: &str, name: &str) -> bool {
        self.parameters().contains(&(place, name))
    }

    /// The field names of the request body.
    pub fn fields(&self, document: &Value) -> BTreeSet<String> {
        let schema = &self.spec["requestBody"]["content"]["application/json"]["schema"];
        let mut named = references(schema);
        let Some(name) = named.pop() else {
            return BTreeSet::new();
        };
        let fields = document.pointer(&name[1..]).unwrap()["properties"].as_object();
        fields
            .into_iter()
            .flatten()
            .map(|(field, _)| field.clone())
            .collect()
    }
}

/// The document that a node serves.
pub async fn document(world: &World) -> Value {
    let request = HttpRequest::get("/openapi.json").body(Body::empty()).unwrap();
    let (status, document) = world.raw(request).await;
    assert_eq!(status, StatusCode::OK);
    document
}

pub fn operations(document: &Value) -> Vec<Operation> {
    let mut operations = Vec::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, spec) in item.as_object().unwrap() {
            operations.push(Operation {
                method: method.to_uppercase(),
                path: path.clone(),
                spec: spec.clone(),
            });
        }
    }
    operations
}

/// The `$ref`s in a part of the document.
fn references(part: &Value) -> Vec<String> {
    match part {
        Value::Object(fields) => {
            let own = fields.get("$ref").and_then(Value::as_str).map(str::to_owned);
            own.into_iter()
                .chain(fields.values().flat_map(references))
                .collect()
        }
        Value::Array(parts) => parts.iter().flat_map(references).collect(),
        _ => Vec::new(),
    }
}

/// The parameter names in a path pattern.
fn in_braces(path: &str) -> BTreeSet<&str> {
    path.split('{')
        .skip(1)
        .map(|rest| rest.split('}').next().unwrap())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_document_is_valid_and_keeps_released_operation_ids() {
    let world = World::start().await;
    let document = document(&world).await;
    assert!(document["openapi"].as_str().unwrap().starts_with("3.1"));
    for field in ["title", "version"] {
        assert!(document["info"][field].is_string(), "{field}");
    }
    let tags = document["tags"].as_array().unwrap().iter();
    let tags: Vec<&Value> = tags.map(|tag| &tag["name"]).collect();
    let operations = operations(&document);
    let mut ids = BTreeMap::new();
    for operation in &operations {
        let (id, name) = (operation.id(), format!("{} {}", operation.method, operation.path));
        assert_eq!(ids.insert(id, name.clone()), None, "duplicate operation id {id}");
        assert!(operation.spec["summary"].is_string(), "{name}");
        let parameters = operation.parameters();
        let declared: BTreeSet<_> = parameters.iter().collect();
        assert_eq!(
            declared.len(),
            parameters.len(),
            "{name} declares a parameter twice"
        );
        let of_path = parameters.iter().filter(|(place, _)| *place == "path");
        let of_path: BTreeSet<&str> = of_path.map(|(_, name)| *name).collect();
        assert_eq!(of_path, in_braces(&operation.path), "{name}");
        for parameter in operation.spec["parameters"].as_array().into_iter().flatten() {
            assert!(parameter["schema"].is_object(), "{name}: {parameter}");
            assert!(parameter["description"].is_string(), "{name}: {parameter}");
            let of_path = parameter["in"] == "path";
            assert!(!of_path || parameter["required"] == true, "{name}: {parameter}");
        }
        let responses = operation.spec["responses"].as_object().unwrap();
        assert!(responses["200"]["content"].is_object(), "{name}");
        for (status, response) in responses {
            let described = response["description"].as_str();
            assert!(described.is_some_and(|text| !text.is_empty()), "{name} {status}");
        }
        for tag in operation.spec["tags"].as_array().unwrap() {
            assert!(tags.contains(&tag), "{name}: {tag}");
        }
    }
    for released in RELEASED {
        assert!(ids.contains_key(released), "{released} is gone");
    }
    for reference in references(&document) {
        assert!(document.pointer(&reference[1..]).is_some(), "{reference}");
    }
    assert!(document["components"]["securitySchemes"]["key"].is_object());
    world.node.stop().await;
}

/// A generated client must survive later additions, and omit optional inputs instead of sending null.
#[tokio::test]
async fn responses_are_open_and_inputs_are_not_nullable() {
    let world = World::start().await;
    let document = document(&world).await;
    let operations = operations(&document);
    let responses = operations
        .iter()
        .map(|one| &one.spec["responses"])
        .chain([&document["webhooks"]]);
    let (mut open, mut seen) = (Vec::from_iter(responses.flat_map(references)), BTreeSet::new());
    while let Some(reference) = open.pop() {
        let schema = document.pointer(&reference[1..]).unwrap();
        let is_fixed = ["AllowedDelivery", "Join", "NotificationLevel", "Weekday"]
            .iter()
            .any(|name| reference.ends_with(&format!("/{name}")));
        let text = schema.to_string();
        assert!(
            is_fixed || !(text.contains(r#""enum":"#) || text.contains(r#""additionalProperties":false"#)),
            "{reference}"
        );
        open.extend(
            references(schema)
                .into_iter()
                .filter(|inner| seen.insert(inner.clone())),
        );
    }
    for Operation { spec, path, .. } in &operations {
        assert!(
            !json!([spec["requestBody"], spec["parameters"]])
                .to_string()
                .contains(r#""null""#),
            "{path}"
        );
    }
    world.node.stop().await;
}

#[tokio::test]
async fn the_next_of_a_list_is_valid_as_its_cursors() {
    let world = World::start().await;
    let document = document(&world).await;
    let allows = |schema: &Value, kind: &str| schema["type"].to_string().contains(&format!("\"{kind}\""));
    let mut with_integers = BTreeSet::new();
    let operations = operations(&document);
    for operation in &operations {
        let parameters = operation.spec["parameters"].as_array().into_iter().flatten();
        for cursor in parameters.filter(|one| one["name"] == "after" || one["name"] == "before") {
            let page = &references(&operation.spec["responses"]["200"])[0];
            let next = &document.pointer(&page[1..]).unwrap()["properties"]["next"];
            let is_valid = allows(next, "string") && allows(&cursor["schema"], "string");
            assert!(is_valid, "{}: {cursor}", operation.id());
            with_integers.extend(allows(&cursor["schema"], "integer").then(|| operation.id()));
        }
    }
    // Released programs pass integers to these.
    for id in [
        "list_messages",
        "list_pins",
        "list_reactors",
        "list_replies",
        "list_threads",
    ] {
        assert!(with_integers.contains(id), "{id}");
    }
    world.node.stop().await;
}

/// The router's path patterns, parsed from its `Debug` output because axum has no accessor for them.
fn served(world: &World) -> BTreeSet<String> {
    let shown = format!("{:?}", world.router);
    let quoted = shown.split('"').skip(1).step_by(2);
    let paths = quoted.filter(|text| text.starts_with('/') && *text != "/" && !text.contains("__private"));
    // The console's files are no operations.
    paths
        .filter(|path| !path.starts_with("/console"))
        .map(str::to_owned)
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_router_serves_exactly_the_operations_of_the_document() {
    let world = World::start().await;
    let document = document(&world).await;
    let operations = operations(&document);
    let paths: BTreeSet<String> = operations.iter().map(|one| one.path.clone()).collect();
    assert_eq!(served(&world), paths);
    for path in &paths {
        for method in ["GET", "PUT", "POST", "DELETE", "PATCH", "OPTIONS", "TRACE"] {
            let request = HttpRequest::builder()
                .method(method)
                .uri(path.replace(['{', '}'], ""))
                .body(Body::empty());
            let (status, _) = world.raw(request.unwrap()).await;
            let named = operations
                .iter()
                .find(|one| one.path == *path && one.method == method);
            // Without a key, every operation returns 401, except those that override `security`.
            let expected = match named.map(|operation| operation.spec["security"].is_array()) {
                None => StatusCode::METHOD_NOT_ALLOWED,
                Some(true) => StatusCode::OK,
                Some(false) => StatusCode::UNAUTHORIZED,
            };
            assert_eq!(status, expected, "{method} {path}");
        }
    }
    world.node.stop().await;
}
