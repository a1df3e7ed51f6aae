//! Generates the OpenAPI document from the handlers and the shared parts: metadata, the security scheme, path parameters and error responses.

use axum::http::Method;
use serde_json::{Value, json};
use utoipa::openapi::path::{Operation, ParameterBuilder, ParameterIn};
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa::openapi::{OpenApi as Document, PathItem, RefOr, Required, Response};
use utoipa::{Modify, OpenApi, PartialSchema as _, ToSchema as _};

use super::responses::with_body;
use super::{DOCUMENT, STALE, refine};
use crate::error::{ErrorBody, ErrorDetail};
use crate::staff::Role;
use crate::{call_limit, routes, webhooks};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "throng Server API",
        description = "The HTTP API for app back ends. Authenticate with `Authorization: Bearer KEY`; create keys with `throng ctl api-key`. A staff token, or a key with a role, may call only the operations whose `x-role` is its role or a lower one, and otherwise gets status 403. Errors carry the codes of the protocol specification. Names of users, groups and channels have 1 to 64 bytes and no control characters. Length limits count bytes of UTF-8. Unknown fields of a request are refused. Ignore unknown fields and values of a response: later releases add some.",
    ),
    security(("key" = [])),
    modifiers(&WithKey),
    tags(
        (name = "users", description = "Users: tokens, groups, unread counts, erasure"),
        (name = "groups", description = "Groups"),
        (name = "direct chats", description = "Direct chats and blocks"),
        (name = "channels", description = "Channels of groups"),
        (name = "members", description = "Membership: add, kick, mute, ban"),
        (name = "invitations", description = "Codes that admit users to a group"),
        (name = "roles", description = "Roles and permissions"),
        (name = "access", description = "Access lists of private channels, and user groups"),
        (name = "messages", description = "Messages of channels"),
        (name = "attachments", description = "Uploads and downloads of the files of messages"),
        (name = "reactions", description = "Reactions to messages"),
        (name = "threads and pins", description = "Replies in threads, and pinned messages"),
        (name = "receipts", description = "Read receipts of direct chats and capped groups"),
        (name = "search", description = "Full-text search of messages"),
        (name = "reports", description = "Reports of messages, and their queues"),
        (name = "suspensions", description = "Suspensions of users from the whole app"),
        (name = "profiles", description = "Profiles of users; titles and topics of groups and channels"),
        (name = "notifications", description = "Notification levels of users, groups and channels; quiet hours"),
        (name = "devices", description = "Devices of users and their push tokens; sign-out"),
        (name = "push", description = "Offline push: policy, status, pauses, tests and explanations"),
        (name = "rate limits", description = "Rate limits of groups, channels and users; slow mode"),
        (name = "word lists and hooks", description = "Word lists, pre-send hooks, and the policies that select them"),
        (name = "delivery", description = "Delivery policies of groups and channels"),
        (name = "presence", description = "Online status of users, and its visibility in groups"),
        (name = "events", description = "The stream of an app's events"),
        (name = "webhooks", description = "Endpoints that receive the stream of events"),
        (name = "settings", description = "Settings of the app"),
        (name = "staff", description = "Staff tokens, the caller's role, and the audit log"),
        (name = "api", description = "This document"),
    ),
)]
struct Base;

struct WithKey;

impl Modify for WithKey {
    fn modify(&self, document: &mut Document) {
        let components = document.components.get_or_insert_default();
        components.add_security_scheme("key", SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer)));
        let mut add = |name: &str, schema| components.schemas.insert(name.to_owned(), schema);
        add(&ErrorBody::name(), ErrorBody::schema());
        add(&ErrorDetail::name(), ErrorDetail::schema());
    }
}

/// Error responses common to all operations.
const ANY: [(&str, &str); 4] = [
    ("400", "Invalid request; `text` names the problem"),
    ("401", "Missing or invalid API key"),
    ("500", "Internal error; retry"),
    (
        "503",
        "No leader could be reached in time, or the node is draining; retry",
    ),
];

/// The error response of operations that take `by`.
const BY_MEMBER: (&str, &str) = ("403", "The member named in `by` lacks permission");

/// The error response of operations that rate limits apply to.
const RATE_LIMITED: (&str, &str) = (
    "429",
    "A rate limit is exceeded; retry after `Retry-After` seconds",
);

/// The text of the document.
fn generated() -> String {
    let mut document = Base::openapi();
    for routes in routes::ALL {
        let mut part = (routes.document)();
        for (route, item) in &mut part.paths.paths {
            for (method, operation) in operations(item) {
                operation.tags = Some(vec![routes.tag.to_owned()]);
                add_path_parameters(operation, route);
                // An operation that needs no key has only its own responses.
                if operation.security.is_none() {
                    add_errors(operation, !call_limit::is_exempt(&method, route));
                    add_role(operation);
                }
            }
        }
        document.merge(part);
    }
    let schemas = &mut document.components.get_or_insert_default().schemas;
    schemas.insert(
        webhooks::Payload::name().into_owned(),
        webhooks::Payload::schema(),
    );
    let mut document = serde_json::to_value(document).unwrap();
    // utoipa lacks this section of OpenAPI 3.1.
    document["webhooks"] = webhook_request();
    refine::apply(&mut document);
    serde_json::to_string_pretty(&document).unwrap() + "\n"
}

fn operations(item: &mut PathItem) -> impl Iterator<Item = (Method, &mut Operation)> {
    [
        (Method::GET, &mut item.get),
        (Method::PUT, &mut item.put),
        (Method::POST, &mut item.post),
        (Method::PATCH, &mut item.patch),
        (Method::DELETE, &mut item.delete),
    ]
    .into_iter()
    .filter_map(|(method, operation)| Some((method, operation.as_mut()?)))
}

/// Lists the parameters of the path first and in its order, with the standard description unless the operation declares them.
fn add_path_parameters(operation: &mut Operation, route: &str) {
    let names = route
        .split('/')
        .filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    for (index, name) in names.enumerate() {
        let parameters = operation.parameters.get_or_insert_default();
        let declared = parameters
            .iter()
            .position(|one| matches!(one, RefOr::T(one) if one.name == name));
        let parameter = match declared {
            Some(position) => parameters.remove(position),
            None => ParameterBuilder::new()
                .name(name)
                .parameter_in(ParameterIn::Path)
                .required(Required::True)
                .description(Some(standard_description(name, route)))
                .schema(Some(String::schema()))
                .build()
                .into(),
        };
        parameters.insert(index, parameter);
    }
}

fn standard_description(parameter: &str, route: &str) -> &'static str {
    match parameter {
        "channel" => "The channel",
        "device" => "The name of the device",
        "group" => "The group",
        "message" => "The message id (`place`)",
        "name" if route.starts_with("/v1/webhooks/") => "The webhook",
        "name" if route.starts_with("/v1/moderation/") => "The word list or hook",
        "reaction" => "An emoji or a name of the app, percent-encoded; 1 to 64 bytes",
        "role" => "The role",
        "user" if route.contains("{group}") => "The member",
        "user" => "The user",
        "user_group" => "The user group",
        _ => panic!("declare `{parameter}` in the `params` of {route}"),
    }
}

/// Names the lowest role of an operation in the extension `x-role`; null if it needs an unrestricted key.
fn add_role(operation: &mut Operation) {
    let role = operation.operation_id.as_deref().and_then(Role::required_by);
    let extensions = operation.extensions.get_or_insert_default();
    extensions.insert("x-role".to_owned(), json!(role));
}

/// Adds the common error responses, and [`ErrorBody`] to each error response that declares no body.
fn add_errors(operation: &mut Operation, is_limited: bool) {
    let by = query_parameters(operation).any(|name| name == "by");
    let optional = [by.then_some(BY_MEMBER), is_limited.then_some(RATE_LIMITED)];
    let responses = &mut operation.responses.responses;
    for (status, description) in ANY.into_iter().chain(optional.into_iter().flatten()) {
        responses
            .entry(status.to_owned())
            .or_insert(Response::new(description).into());
    }
    for (status, response) in responses {
        if let RefOr::T(response) = response
            && status.starts_with(['4', '5'])
            && response.content.is_empty()
        {
            *response = with_body(response.clone(), &ErrorBody::name());
        }
    }
}

/// The `webhooks` section of the OpenAPI document.
fn webhook_request() -> Value {
    let header = |name: &str, description: &str| json!({"name": name, "in": "header", "required": true, "description": description, "schema": {"type": "string"}});
    let response = |description: &str| json!({"description": description});
    json!({"events": {"post": {
        "tags": ["webhooks"],
        "operationId": "receive_events",
        "summary": "Receive a batch of events",
        "description": "Signed per Standard Webhooks. Delivery is at least once: deduplicate by the id of each event.",
        "security": [],
        "parameters": [
            header("webhook-id", "The id of the batch; the same events have the same id"),
            header("webhook-timestamp", "The time of this attempt, in Unix seconds"),
            header("webhook-signature", "`v1,` and the base64 of the HMAC-SHA-256 of `ID.TIMESTAMP.BODY`; two during a rotation, separated by a space"),
        ],
        "requestBody": {
            "required": true,
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/WebhookPayload"}}},
        },
        "responses": {
            "2XX": response("Acknowledges all events of the batch"),
            "410": response("Disables the webhook"),
            "413": response("Halves the batch"),
            "default": response("The events are sent again after 1 s to 5 minutes, or after `Retry-After`"),
        },
    }}})
}

/// The names of an operation's query parameters.
fn query_parameters(operation: &Operation) -> impl Iterator<Item = &str> {
    let parameters = operation.parameters.iter().flatten();
    parameters.filter_map(|parameter| match parameter {
        RefOr::T(parameter) if parameter.parameter_in == ParameterIn::Query => Some(parameter.name.as_str()),
        _ => None,
    })
}

#[test]
fn the_committed_document_matches_the_handlers() {
    let generated = generated();
    if std::env::var_os("THRONG_WRITE_OPENAPI").is_some() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/openapi.json");
        return std::fs::write(path, generated).unwrap();
    }
    // Not `assert_eq`, which would print both documents.
    assert!(generated == DOCUMENT, "{STALE}");
}
