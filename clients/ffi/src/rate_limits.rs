//! The rate limits that delay or refuse requests.

use std::time::UNIX_EPOCH;

use throng_client::{Class, Code, RequestError};

// A rate limit that delays requests, or has refused one.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct RateLimit {
    // The name of its scope, such as `channel`.
    pub scope: String,
    // The name of its kind, such as `slow_mode`.
    pub kind: String,
    // When it admits the next request, in Unix milliseconds by this device's clock.
    pub until_ms: u64,
    // The group of the waiting requests.
    pub group: Option<String>,
    // Their channel.
    pub channel: Option<String>,
}

impl From<&throng_client::RateLimit> for RateLimit {
    fn from(limit: &throng_client::RateLimit) -> Self {
        let until = limit.until.duration_since(UNIX_EPOCH).unwrap_or_default();
        Self {
            scope: limit.scope.name().to_owned(),
            kind: limit.kind.name().to_owned(),
            until_ms: u64::try_from(until.as_millis()).unwrap_or(u64::MAX),
            group: limit.group.as_ref().map(|group| group.as_str().to_owned()),
            channel: limit.channel.as_ref().map(|channel| channel.as_str().to_owned()),
        }
    }
}

// Returns the limit of a failure with the code `rate_limited`, given its `detail`.
#[uniffi::export]
pub fn rate_limit_of(detail: String) -> Option<RateLimit> {
    let error = RequestError {
        code: Some(Code::RateLimited),
        number: Code::RateLimited.number(),
        class: Class::Retryable,
        text: detail,
        outcome_unknown: false,
    };
    error.rate_limit().as_ref().map(RateLimit::from)
}

/// Waits until the limits differ from `last`; `None` once the client is closed.
pub(crate) async fn wait_for_change(
    client: &throng_client::Client,
    last: Option<Vec<RateLimit>>,
) -> Option<Vec<RateLimit>> {
    let mut limits = client.rate_limits();
    loop {
        let current: Vec<RateLimit> = limits.borrow_and_update().iter().map(RateLimit::from).collect();
        if last.as_ref() != Some(&current) {
            return Some(current);
        }
        limits.changed().await.ok()?;
    }
}
