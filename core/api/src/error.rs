//! Error responses: the protocol's error codes mapped to HTTP statuses.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use serde::Serialize;
use throng_protocol::cluster::Refusal;
use throng_protocol::code::{Class, Code};
use throng_protocol::ids::{Position, Seq};
use throng_protocol::rate_limit::ExceededLimit;

use crate::limits::RETRY_AFTER_S;

/// The body of an error response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ErrorBody {
    /// The error.
    pub error: ErrorDetail,
}

/// An error with a code from section 8 of the protocol specification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ErrorDetail {
    /// The number of the code.
    #[cfg_attr(test, schema(example = 302))]
    pub code: u16,
    /// The name of the code.
    #[cfg_attr(test, schema(example = "not_member"))]
    pub name: String,
    /// A human-readable description.
    pub text: String,
    /// Whether a retry of the same request may succeed.
    pub retryable: bool,
    /// With `rate_limited`: the scope of the limit, one of `app`, `group`, `channel` and `user`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = String, required = false, example = "channel"))]
    pub scope: Option<&'static str>,
    /// With `rate_limited`: the kind of the limit, such as `message`, `slow_mode` or `api_call`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = String, required = false, example = "message"))]
    pub kind: Option<&'static str>,
    /// With `rate_limited`, and with `overloaded` if the node has an estimate: the milliseconds to wait before a retry.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = u32, required = false, example = 250))]
    pub retry_after_ms: Option<u32>,
    /// With a refused message of an import: the path of the field at fault, such as `messages[17].at_ms`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<String>,
    /// With an import whose `after` is not the head: the seq of the channel's last entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = u64, required = false, example = 42))]
    pub head: Option<u64>,
}

/// An error that is returned to the back end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiError {
    status: StatusCode,
    code: Code,
    text: String,
    limit: Option<ExceededLimit>,
    retry_after_ms: Option<u32>,
    field: Option<String>,
    head: Option<Seq>,
}

impl ApiError {
    pub fn code(&self) -> Code {
        self.code
    }

    pub fn into_text(self) -> String {
        self.text
    }

    pub fn new(code: Code, text: impl Into<String>) -> Self {
        Self {
            status: status(code),
            code,
            text: text.into(),
            limit: None,
            retry_after_ms: None,
            field: None,
            head: None,
        }
    }

    /// The request is malformed or has an invalid value.
    pub fn invalid(text: impl Into<String>) -> Self {
        Self::new(Code::InvalidField, text)
    }

    /// Prefixes a validation error with the fields that caused it. Other errors, and an empty list, change nothing.
    pub fn with_fields(mut self, fields: &[&str]) -> Self {
        if !fields.is_empty() && matches!(self.code, Code::InvalidField | Code::MessageTooLarge) {
            self.text = format!("`{}`: {}", fields.join("`, `"), self.text);
        }
        self
    }

    /// Rewrites a shard's error of the form `FIELD: problem` to name the field's full path in the request. Other errors are unchanged.
    pub fn with_parent(mut self, parent: &str, field: &str) -> Self {
        if let Some(problem) = self.text.strip_prefix(&format!("{field}: ")) {
            self.text = format!("`{parent}.{field}`: {problem}");
        }
        self
    }

    /// Attributes the error to one message of a batch, and to the field that its text names first, if any.
    pub fn with_message(mut self, index: usize) -> Self {
        let named = self
            .text
            .strip_prefix('`')
            .and_then(|text| text.split_once("`: "));
        let (field, problem) = match named {
            Some((fields, problem)) => {
                let first = fields.split('`').next().unwrap_or(fields);
                (format!("messages[{index}].{first}"), problem)
            }
            None => (format!("messages[{index}]"), self.text.as_str()),
        };
        self.text = format!("`{field}`: {problem}");
        self.field = Some(field);
        self
    }

    /// The log does not end where an import expects it to.
    pub fn not_at_head(head: Position) -> Self {
        let text = format!(
            "the channel's head is {}, in epoch {}; read its history, and continue from there",
            head.seq, head.epoch
        );
        Self {
            head: Some(head.seq),
            ..Self::new(Code::IdempotencyConflict, text)
        }
    }

    /// The API key is missing or invalid.
    pub fn unauthorized(text: impl Into<String>) -> Self {
        Self::new(Code::TokenInvalid, text)
    }

    pub fn too_large(text: impl Into<String>) -> Self {
        Self::new(Code::MessageTooLarge, text)
    }

    /// The body is compressed with `coding`.
    pub fn compressed(coding: &str) -> Self {
        let text =
            format!("the body is compressed with {coding}; send it uncompressed, without `Content-Encoding`");
        Self {
            status: StatusCode::UNSUPPORTED_MEDIA_TYPE,
            ..Self::invalid(text)
        }
    }

    pub fn too_slow() -> Self {
        Self::new(
            Code::Unavailable,
            "the request timed out; it may have been executed",
        )
    }

    pub fn no_such_path(path: &str) -> Self {
        let text = match path.len() > 1 && path.ends_with('/') {
            // The slash is not stripped: if a name was omitted by mistake, the shorter path would address another resource.
            true => "the path ends with a slash; remove it or append the missing name",
            false => "there is no such path; see /openapi.json",
        };
        Self {
            status: StatusCode::NOT_FOUND,
            ..Self::invalid(text)
        }
    }

    pub fn no_such_method() -> Self {
        let text = "method not allowed for this path; see the Allow header, or /openapi.json";
        Self {
            status: StatusCode::METHOD_NOT_ALLOWED,
            ..Self::invalid(text)
        }
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Code { code, text } => Self::new(code, text),
            Refusal::RateLimited(limited) => Self {
                limit: Some(limited.exceeded()),
                retry_after_ms: Some(limited.retry_after_ms(rand::random())),
                ..Self::new(Code::RateLimited, limited.to_string())
            },
            Refusal::Overloaded { text, retry_after_ms } => Self {
                retry_after_ms: (retry_after_ms > 0).then_some(retry_after_ms),
                ..Self::new(Code::Overloaded, text)
            },
            Refusal::NotLeader { .. } => Self::new(Code::Unavailable, "no leader could be reached in time"),
            Refusal::GrantStale => Self::new(Code::Unavailable, "the user's rights are changing"),
            // To a member, an inaccessible channel must look like a nonexistent one.
            Refusal::NoAccess => Self::new(Code::ChannelUnknown, "there is no such channel"),
        }
    }
}

/// The HTTP status of a code.
fn status(code: Code) -> StatusCode {
    match code {
        Code::TokenInvalid | Code::TokenExpired | Code::AppUnknown => StatusCode::UNAUTHORIZED,
        Code::GroupUnknown
        | Code::ChannelUnknown
        | Code::NotMember
        | Code::TargetUnknown
        | Code::RoleUnknown
        | Code::UserGroupUnknown => StatusCode::NOT_FOUND,
        Code::Forbidden
        | Code::Muted
        | Code::Suspended
        | Code::GroupLimit
        | Code::NotSupported
        | Code::Rejected
        | Code::ReceiptsUnavailable => StatusCode::FORBIDDEN,
        Code::AlreadyExists
        | Code::IdempotencyConflict
        | Code::ExpansionFull
        | Code::ReactionsFull
        | Code::ChannelArchived => StatusCode::CONFLICT,
        Code::RetryTooOld | Code::TargetGone => StatusCode::GONE,
        Code::MessageTooLarge | Code::FrameTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        Code::TooManyRequests | Code::RateLimited => StatusCode::TOO_MANY_REQUESTS,
        Code::Unavailable | Code::StoreFailed | Code::Draining | Code::Overloaded | Code::UnderReview => {
            StatusCode::SERVICE_UNAVAILABLE
        }
        Code::Internal => StatusCode::INTERNAL_SERVER_ERROR,
        _ => StatusCode::BAD_REQUEST,
    }
}

impl From<ApiError> for ErrorDetail {
    fn from(error: ApiError) -> Self {
        let (code, limit) = (error.code, error.limit);
        Self {
            code: code.number(),
            name: code.name().to_owned(),
            text: error.text,
            retryable: code.class() != Class::Fatal,
            scope: limit.map(|exceeded| exceeded.scope.name()),
            kind: limit.map(|exceeded| exceeded.kind.name()),
            retry_after_ms: error.retry_after_ms,
            fields: Vec::from_iter(error.field),
            head: error.head.map(|head| head.0),
        }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let (status, code, error) = (self.status, self.code, ErrorDetail::from(self));
        let (retryable, retry_after_ms) = (error.retryable, error.retry_after_ms);
        // Admission control reads the code.
        let body = (Extension(code), Json(ErrorBody { error }));
        match status {
            StatusCode::UNAUTHORIZED => {
                (status, [(header::WWW_AUTHENTICATE, "Bearer")], body).into_response()
            }
            StatusCode::UNSUPPORTED_MEDIA_TYPE => {
                (status, [(header::ACCEPT_ENCODING, "identity")], body).into_response()
            }
            _ if retryable => {
                let seconds = retry_after_ms.map_or(RETRY_AFTER_S, |wait_ms| wait_ms.div_ceil(1_000).into());
                (status, [(header::RETRY_AFTER, seconds.to_string())], body).into_response()
            }
            _ => (status, body).into_response(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overload_passes_its_delay_on() {
        for (retry_after_ms, seconds) in [(0, RETRY_AFTER_S), (4_200, 5)] {
            let text = String::new();
            let response = ApiError::from(Refusal::Overloaded { text, retry_after_ms }).into_response();
            assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
            assert_eq!(response.headers()[header::RETRY_AFTER], seconds.to_string());
        }
    }

    #[test]
    fn every_code_maps_to_an_error_status_that_matches_its_class() {
        for code in Code::ALL {
            let status = status(*code);
            assert!(status.is_client_error() || status.is_server_error(), "{code:?}");
            // Except for `Timeout`, the status must imply a retry exactly if the code's class does.
            let is_retryable = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
            assert!(
                is_retryable == (code.class() != Class::Fatal) || *code == Code::Timeout,
                "{code:?} {status}"
            );
        }
    }
}
