//! Validates query parameters and the presence of a body against the OpenAPI document.
//!
//! Unknown parameters and unexpected bodies are rejected, not ignored: a misplaced `by` must not make a
//! request run with the app's rights.

use std::collections::HashMap;

use axum::extract::{MatchedPath, Query, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, Uri, header};
use bytes::Bytes;
use http_body_util::BodyExt as _;

use crate::error::ApiError;
use crate::openapi::Operation;

/// Length of the shortest JSON object with a field: `{"":0}`.
const OBJECT_BYTES_MIN: usize = 6;

/// The accepted inputs of each operation, by method and path pattern.
#[derive(Debug, Default)]
pub struct AcceptedParameters(HashMap<(Method, String), Operation>);

impl AcceptedParameters {
    /// Indexes the operations of the OpenAPI document.
    pub fn new(operations: Vec<Operation>) -> Self {
        let entry = |operation: Operation| ((operation.method.clone(), operation.path.to_owned()), operation);
        Self(operations.into_iter().map(entry).collect())
    }

    pub fn all(&self) -> impl Iterator<Item = &Operation> {
        self.0.values()
    }

    /// The accepted inputs of an operation; `None` if it does not exist.
    pub fn operation(&self, path: Option<&MatchedPath>, method: &Method) -> Option<&Operation> {
        let method = match method {
            &Method::HEAD => Method::GET,
            method => method.clone(),
        };
        self.0.get(&(method, path?.as_str().to_owned()))
    }

    /// Rejects a request with an unknown parameter or an unexpected body.
    pub fn check(&self, parts: &Parts) -> Result<(), ApiError> {
        let accepted = self.operation(parts.extensions.get(), &parts.method);
        if has_body(&parts.headers) && accepted.is_some_and(|accepted| !accepted.accepts_body) {
            let text = "this request takes no body; pass its arguments as query parameters";
            return Err(ApiError::invalid(text));
        }
        let accepted = accepted.map_or(&[][..], |accepted| &accepted.parameters);
        let names = query_names(&parts.uri)?;
        for (index, name) in names.iter().enumerate() {
            if !accepted.contains(&name.as_str()) {
                let text = format!("this request has no parameter `{name}`");
                return Err(ApiError::invalid(text));
            }
            if names[..index].contains(name) {
                let text = format!("the parameter `{name}` appears twice; pass it once");
                return Err(ApiError::invalid(text));
            }
        }
        Ok(())
    }

    pub fn accepts_body(&self, parts: &Parts) -> bool {
        let operation = self.operation(parts.extensions.get(), &parts.method);
        operation.is_some_and(|accepted| accepted.accepts_body)
    }
}

/// The percent-decoded names of a request's query parameters.
pub fn query_names(uri: &Uri) -> Result<Vec<String>, ApiError> {
    let names: Result<Query<Vec<(String, String)>>, _> = Query::try_from_uri(uri);
    let Query(pairs) = names.map_err(|error| ApiError::invalid(error.body_text()))?;
    Ok(pairs.into_iter().map(|(name, _)| name).collect())
}

/// Measures a body of unknown length on an operation that takes none, so that the empty chunked body of some
/// proxies is accepted. A longer body is left to be rejected.
pub async fn measure_body(accepted: &AcceptedParameters, request: &mut Request) {
    if !request.headers().contains_key(header::TRANSFER_ENCODING) {
        return;
    }
    let operation = accepted.operation(request.extensions().get(), request.method());
    if operation.is_none_or(|accepted| accepted.accepts_body) {
        return;
    }
    let mut bytes = 0;
    while bytes < OBJECT_BYTES_MIN {
        bytes += match request.body_mut().frame().await {
            Some(Ok(frame)) => frame.data_ref().map_or(0, Bytes::len),
            // A read error counts as a body, so the request is rejected.
            Some(Err(_)) => OBJECT_BYTES_MIN,
            None => {
                request.headers_mut().remove(header::TRANSFER_ENCODING);
                request.headers_mut().insert(header::CONTENT_LENGTH, bytes.into());
                break;
            }
        };
    }
}

/// Whether the request has a body that is, or may be, more than the `{}` that many clients send by default.
fn has_body(headers: &HeaderMap) -> bool {
    let length = headers.get(header::CONTENT_LENGTH).map(|length| length.to_str());
    let is_trivial = |length: &str| length.parse().is_ok_and(|bytes: usize| bytes < OBJECT_BYTES_MIN);
    headers.contains_key(header::TRANSFER_ENCODING)
        || length.is_some_and(|length| !length.is_ok_and(is_trivial))
}
