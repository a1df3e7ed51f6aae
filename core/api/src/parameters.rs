//! Validates query parameters and the presence of a body against the OpenAPI document.
//!
//! Unknown parameters and unexpected bodies are rejected, not ignored: a misplaced `by` must not make a
//! request run with the app's rights.

use std::collections::HashMap;
use std::sync::Arc;

use axum::extract::{MatchedPath, Query, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, Uri, header};
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use http_body_util::BodyExt as _;
use utoipa::openapi::path::{Operation, ParameterIn};
use utoipa::openapi::{OpenApi as Document, PathItem, RefOr};

use crate::error::ApiError;

/// Length of the shortest JSON object with a field: `{"":0}`.
const OBJECT_BYTES_MIN: usize = 6;

/// The accepted inputs of each operation, by method and path pattern.
#[derive(Debug, Default)]
pub struct KnownParameters(HashMap<(Method, String), Takes>);

#[derive(Debug)]
struct Takes {
    parameters: Vec<String>,
    body: bool,
}

impl KnownParameters {
    /// Collects them from an OpenAPI document.
    pub fn of(document: &Document) -> Self {
        let operations = |(path, item): (&String, &PathItem)| {
            let of = |(method, operation): (Method, &Option<Operation>)| {
                let operation = operation.as_ref()?;
                let takes = Takes {
                    parameters: names(operation).map(str::to_owned).collect(),
                    body: operation.request_body.is_some(),
                };
                Some(((method, path.clone()), takes))
            };
            [
                (Method::GET, &item.get),
                (Method::PUT, &item.put),
                (Method::POST, &item.post),
                (Method::PATCH, &item.patch),
                (Method::DELETE, &item.delete),
            ]
            .into_iter()
            .filter_map(of)
            .collect::<Vec<_>>()
        };
        Self(document.paths.paths.iter().flat_map(operations).collect())
    }

    /// The accepted inputs of an operation; `None` if it does not exist.
    fn takes(&self, path: Option<&MatchedPath>, method: &Method) -> Option<&Takes> {
        let method = match method {
            &Method::HEAD => Method::GET,
            method => method.clone(),
        };
        self.0.get(&(method, path?.as_str().to_owned()))
    }

    /// Rejects a request with an unknown parameter or an unexpected body.
    pub fn check(&self, parts: &Parts) -> Result<(), ApiError> {
        let known = self.takes(parts.extensions.get(), &parts.method);
        if has_body(&parts.headers) && known.is_some_and(|known| !known.body) {
            let text = "this request takes no body; pass its arguments as query parameters";
            return Err(ApiError::invalid(text));
        }
        let known = known.map_or(&[][..], |known| &known.parameters);
        let given = given(&parts.uri)?;
        for (place, name) in given.iter().enumerate() {
            if !known.contains(name) {
                let text = format!("this request has no parameter `{name}`");
                return Err(ApiError::invalid(text));
            }
            if given[..place].contains(name) {
                let text = format!("the parameter `{name}` appears twice; pass it once");
                return Err(ApiError::invalid(text));
            }
        }
        Ok(())
    }
}

/// The percent-decoded names of a request's query parameters.
fn given(uri: &Uri) -> Result<Vec<String>, ApiError> {
    let given: Result<Query<Vec<(String, String)>>, _> = Query::try_from_uri(uri);
    let Query(pairs) = given.map_err(|error| ApiError::invalid(error.body_text()))?;
    Ok(pairs.into_iter().map(|(name, _)| name).collect())
}

/// Measures a body of unknown length on an operation that takes none, so that the empty chunked body of some
/// proxies is accepted. A longer body is left to be rejected.
pub async fn measured(
    State(known): State<Arc<KnownParameters>>,
    mut request: Request,
    next: Next,
) -> Response {
    let takes = known.takes(request.extensions().get(), request.method());
    if takes.is_none_or(|takes| takes.body) || !request.headers().contains_key(header::TRANSFER_ENCODING) {
        return next.run(request).await;
    }
    let mut bytes = 0;
    while bytes < OBJECT_BYTES_MIN {
        bytes += match request.body_mut().frame().await {
            Some(Ok(frame)) => frame.data_ref().map_or(0, Bytes::len),
            // It does not come whole.
            Some(Err(_)) => OBJECT_BYTES_MIN,
            None => {
                request.headers_mut().remove(header::TRANSFER_ENCODING);
                request.headers_mut().insert(header::CONTENT_LENGTH, bytes.into());
                break;
            }
        };
    }
    next.run(request).await
}

/// Whether the request has a body that is, or may be, more than the `{}` that many clients send by default.
fn has_body(headers: &HeaderMap) -> bool {
    let length = headers.get(header::CONTENT_LENGTH).map(|length| length.to_str());
    let says_nothing = |length: &str| length.parse().is_ok_and(|bytes: usize| bytes < OBJECT_BYTES_MIN);
    headers.contains_key(header::TRANSFER_ENCODING)
        || length.is_some_and(|length| !length.is_ok_and(says_nothing))
}

/// The names of an operation's query parameters.
pub fn names(operation: &Operation) -> impl Iterator<Item = &str> {
    let parameters = operation.parameters.iter().flatten();
    parameters.filter_map(|parameter| match parameter {
        RefOr::T(parameter) if parameter.parameter_in == ParameterIn::Query => Some(parameter.name.as_str()),
        _ => None,
    })
}
