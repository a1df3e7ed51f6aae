//! The committed OpenAPI document, `openapi.json`, which is served as it is and lists the operations for the router.
//!
//! A test generates it from the handlers, so that utoipa and the code that it derives stay out of the production build.

#[cfg(test)]
mod generate;
#[cfg(test)]
mod refine;
#[cfg(test)]
pub mod responses;

use std::collections::HashMap;

use axum::http::{Method, header};
use axum::response::IntoResponse;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::staff::Role;

/// The message for a document that does not match the handlers.
pub const STALE: &str = "core/api/openapi.json is stale; run `THRONG_WRITE_OPENAPI=1 cargo test-package throng-server-api --lib openapi`";

const DOCUMENT: &str = include_str!("../openapi.json");

/// An operation of the document.
#[derive(Debug)]
pub struct Operation {
    /// The name of its handler.
    pub id: &'static str,
    pub method: Method,
    /// The path pattern, such as `/v1/groups/{group}`.
    pub path: &'static str,
    /// The names of its query parameters.
    pub parameters: Vec<&'static str>,
    pub accepts_body: bool,
    /// The lowest role that may call it; `None` if it needs an unrestricted key.
    pub role: Option<Role>,
}

/// All operations of the document, in no particular order.
pub fn operations() -> Vec<Operation> {
    let document: DocumentJson<'static> = serde_json::from_str(DOCUMENT).expect(STALE);
    let mut operations = Vec::new();
    for (path, item) in document.paths {
        for (method, operation) in item {
            let in_query = operation
                .parameters
                .iter()
                .filter(|entry| entry.location == "query");
            operations.push(Operation {
                id: operation.operation_id,
                method: method.to_ascii_uppercase().parse().expect(STALE),
                path,
                parameters: in_query.map(|parameter| parameter.name).collect(),
                accepts_body: operation.request_body.is_some(),
                role: Role::required_by(operation.operation_id),
            });
        }
    }
    operations
}

/// Get the OpenAPI document
///
/// Requires no API key.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/openapi.json",
    security(()),
    responses((status = OK, description = "This document", body = Object)),
))]
pub async fn read_document() -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "application/json")], DOCUMENT)
}

#[derive(Deserialize)]
struct DocumentJson<'a> {
    /// The operations by path and method.
    #[serde(borrow)]
    paths: HashMap<&'a str, HashMap<&'a str, OperationJson<'a>>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct OperationJson<'a> {
    operation_id: &'a str,
    #[serde(default)]
    parameters: Vec<ParameterJson<'a>>,
    request_body: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct ParameterJson<'a> {
    name: &'a str,
    #[serde(rename = "in")]
    location: &'a str,
}
