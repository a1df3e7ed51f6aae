//! Extracts the client message id and the body of a message or signal from a request.

use axum::http::{HeaderMap, HeaderName};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ring::digest;
use throng_protocol::ids::ClientMessageId;

use crate::error::ApiError;
use crate::input::header;

/// The header that makes a request safe to retry.
const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// Maximum length of an idempotency key; a UUID has 36 bytes.
const IDEMPOTENCY_KEY_BYTES_MAX: usize = 128;

/// The client message id: a hash of the idempotency key, or random if the request has none.
pub fn client_message_id(headers: &HeaderMap) -> Result<ClientMessageId, ApiError> {
    let Some(key) = header(headers, IDEMPOTENCY_KEY)? else {
        // All back ends of an app count as one sender, so the SDK's 32 random bits plus a timestamp could collide.
        return Ok(ClientMessageId(rand::random()));
    };
    let key = key.as_bytes();
    if !(1..=IDEMPOTENCY_KEY_BYTES_MAX).contains(&key.len()) {
        let text = format!("an idempotency key must have 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes");
        return Err(ApiError::invalid(text));
    }
    let digest = digest::digest(&digest::SHA256, key);
    let first = digest.as_ref().first_chunk().copied().unwrap_or_default();
    Ok(ClientMessageId(u64::from_be_bytes(first)))
}

pub fn body(text: Option<String>, body: Option<String>) -> Result<Bytes, ApiError> {
    match (text, body) {
        (Some(text), None) => Ok(text.into()),
        (None, Some(body)) => match STANDARD.decode(body) {
            Ok(body) => Ok(body.into()),
            Err(error) => Err(ApiError::invalid(format!("`body` is not base64: {error}"))),
        },
        _ => Err(ApiError::invalid("provide exactly one of `text` and `body`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idempotency_key_determines_the_id_which_is_otherwise_random() {
        let with = |key: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(IDEMPOTENCY_KEY, key.parse().unwrap());
            client_message_id(&headers)
        };
        assert_eq!(with("order-17"), with("order-17"));
        assert_ne!(with("order-17"), with("order-18"));
        assert!(with("").is_err() && with(&"x".repeat(129)).is_err());
        let none = HeaderMap::new();
        assert_ne!(client_message_id(&none), client_message_id(&none));
    }

    #[test]
    fn a_body_is_text_or_base64() {
        assert_eq!(body(Some("hi".to_owned()), None).unwrap(), b"hi"[..]);
        assert_eq!(body(None, Some("AP8=".to_owned())).unwrap(), [0, 255][..]);
        assert!(body(None, Some("%".to_owned())).is_err());
        assert!(body(None, None).is_err());
        assert!(body(Some(String::new()), Some(String::new())).is_err());
    }
}
