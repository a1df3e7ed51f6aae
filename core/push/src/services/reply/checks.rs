//! Checks that the tests of APNs, FCM and Web Push share.

use std::sync::Arc;

use serde_json::Value;

use crate::fixtures::{context, push};
use crate::services::{Adapter, Outcome, Request, Response, Settings};
use crate::{Push, Verdict, Withdrawal};

pub const HTML: &str = "<!DOCTYPE html><html><body>Please sign in</body></html>";

pub fn settings(text: &[(&'static str, &str)]) -> Settings {
    Settings {
        text: text
            .iter()
            .map(|(key, value)| (*key, (*value).to_owned()))
            .collect(),
        ..Settings::default()
    }
}

pub fn response(status: u16, body: &str) -> Response {
    let builder = http::Response::builder().status(status);
    builder.body(body.to_owned().into()).unwrap()
}

pub fn withdrawn(mut push: Push, reason: Withdrawal) -> Push {
    Arc::make_mut(&mut push.notification).withdrawal = Some(reason);
    push
}

pub fn body(request: &Request) -> Value {
    serde_json::from_slice(request.http.body()).unwrap()
}

/// The headers as sorted lines.
pub fn headers(request: &Request) -> Vec<String> {
    let all = request.http.headers().iter();
    let mut lines: Vec<String> = all
        .map(|(name, value)| format!("{name}: {}", value.to_str().unwrap()))
        .collect();
    lines.sort();
    lines
}

/// Asserts that the outcome of a response has the kind and the words in `expected`, as in `pause: check key_id`.
#[track_caller]
pub fn assert_outcome(adapter: &dyn Adapter, push: &Push, response: &Response, expected: &str) {
    let (kind, reason) = match adapter.outcome(&[push], &context("access-secret"), response) {
        Outcome::Verdicts(verdicts) => match &verdicts[..] {
            [verdict @ (Verdict::Rejected(reason) | Verdict::Suspect(reason))] => {
                (verdict.name(), reason.clone())
            }
            [verdict] => (verdict.name(), String::new()),
            _ => panic!("{verdicts:?}"),
        },
        Outcome::Split(verdict) => ("split", verdict.name().to_owned()),
        Outcome::Uploaded(id) => ("uploaded", id),
        Outcome::UploadsExhausted => ("uploads exhausted", String::new()),
        Outcome::Renew(reason) => ("renew", reason),
        Outcome::Reconnect(reason) => ("reconnect", reason),
        Outcome::Unavailable(reason) => ("unavailable", reason),
        Outcome::Limited(failure) => ("limited", format!("{} {:?}", failure.reason, failure.retry_after)),
        Outcome::Pause(failure) => ("pause", format!("{} {:?}", failure.reason, failure.retry_after)),
    };
    let (expected_kind, words) = expected.split_once(": ").unwrap_or((expected, ""));
    let has_secret = reason.contains(push.registration.token.expose()) || reason.contains("access-secret");
    assert!(
        kind == expected_kind && reason.contains(words) && !has_secret && !reason.contains('\n'),
        "{response:?} is `{kind}: {reason}`, not `{expected}`"
    );
}

/// Asserts that texts around the limit are cut only if necessary, and no further than necessary. `encode` returns the size, the
/// title and the body of a push's payload.
pub fn assert_texts_fit(limit: usize, encode: impl Fn(&Push) -> (usize, String, String)) {
    let encode = |title: &str, body: &str| encode(&push("00", title, body));
    for unit in ["a", "é", "中", "😀", "\"", "\\", "\n", "\u{1}", "&%{text}"] {
        let (base, ..) = encode("Town", unit);
        let unit_bytes = encode("Town", &unit.repeat(2)).0 - base;
        let fitting = 1 + (limit - base) / unit_bytes;
        let whole = unit.repeat(fitting);
        assert_eq!(encode("Town", &whole).2, whole);

        let long = unit.repeat(fitting + 1);
        let (bytes, title, body) = encode("Town", &long);
        assert!(bytes <= limit && bytes + unit_bytes > limit, "{unit}: {bytes}");
        assert!(title == "Town" && long.starts_with(body.strip_suffix('…').unwrap()));

        let long = unit.repeat(limit);
        let (bytes, title, body) = encode(&long, &long);
        assert!(bytes <= limit && bytes + unit_bytes > limit, "{unit}: {bytes}");
        assert!(body == "…" && long.starts_with(title.strip_suffix('…').unwrap()));
    }
}
