//! The HTTP side of a pre-send hook: the signed request, and the verdict in its response.

use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderValue, Request, StatusCode, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde_json::{Map, Value, json};
use throng_http::{Error, Limits, Secret};
use throng_protocol::cluster::moderation::{
    FailureKind, Hook, HookClient, HookFailure, REASON_BYTES_MAX, Review, ReviewKind, Verdict,
};
use throng_protocol::ids::{ChannelId, FileId, GroupId, Position, RoleId, UserGroupId, UserId};
use throng_protocol::model::Attachment;

use crate::changes::message_id;
use crate::limits::{BODY_BYTES_MAX, HOOK_CALL_TIMEOUT};
use crate::webhooks::HttpTransport;

/// A request above this size may take several writes, so a receiver's early close can fail one before its response is read.
const SINGLE_WRITE_BYTES: usize = 8 * 1024;

/// The wait for the response to a request without its body. A receiver that accepts its length gives none.
const LENGTH_PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// The client for a node's hooks, under the URL rules, CAs and proxy of its webhooks.
pub fn hook_client(webhooks: &HttpTransport) -> Arc<dyn HookClient> {
    Arc::new(HttpHooks(webhooks.with_http1_pool()))
}

/// It uses HTTP/1.1, because hanging calls of one group would use up the streams of a shared HTTP/2 connection.
#[derive(Debug)]
struct HttpHooks(HttpTransport);

impl HookClient for HttpHooks {
    fn call<'a>(&'a self, hook: &'a Hook, review: &'a Review) -> BoxFuture<'a, Result<Verdict, HookFailure>> {
        Box::pin(async move {
            let request = request(hook, review).map_err(|text| FailureKind::Unreachable.with_text(text))?;
            let limits = Limits {
                timeout: HOOK_CALL_TIMEOUT,
                response_bytes: BODY_BYTES_MAX,
            };
            let large = (request.body().len() > SINGLE_WRITE_BYTES).then(|| request.clone());
            let status = match self.0.exchange(request, limits).await {
                Ok(response) if response.status() == StatusCode::OK => return verdict(response.body()),
                Ok(response) => response.status(),
                Err(error) => match (&error, large) {
                    (Error::Interrupted(_), Some(request)) if self.refuses_length(&request).await => {
                        StatusCode::PAYLOAD_TOO_LARGE
                    }
                    (Error::Timeout(_), _) => return Err(FailureKind::Timeout.with_text(error.to_string())),
                    // Only a rewrite has a reason to be that large.
                    (Error::TooLarge(_), _) => {
                        return Err(FailureKind::BadVerdict.with_text(error.to_string()));
                    }
                    _ => return Err(FailureKind::Unreachable.with_text(error.to_string())),
                },
            };
            let kind = match status {
                StatusCode::PAYLOAD_TOO_LARGE => {
                    return Ok(Verdict::Reject(
                        "the message is too large to be reviewed".to_owned(),
                    ));
                }
                StatusCode::TOO_MANY_REQUESTS => FailureKind::Throttled,
                StatusCode::SERVICE_UNAVAILABLE => FailureKind::Busy,
                // A proxy could not reach the receiver, which may be overrun.
                StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT => FailureKind::Unreachable,
                _ => FailureKind::BadStatus,
            };
            let status = status.as_u16();
            Err(kind.with_text(format!(
                "the receiver responded with status {status} instead of 200"
            )))
        })
    }
}

impl HttpHooks {
    /// Whether the receiver responds with 413 to the head of a request. The body is withheld, so no reset can destroy that response.
    async fn refuses_length(&self, request: &Request<Bytes>) -> bool {
        let mut head = request.clone().map(|_| Bytes::new());
        let headers = head.headers_mut();
        headers.insert(header::CONTENT_LENGTH, request.body().len().into());
        headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        let limits = Limits {
            timeout: LENGTH_PROBE_TIMEOUT,
            response_bytes: BODY_BYTES_MAX,
        };
        let response = self.0.exchange(head, limits).await;
        response.is_ok_and(|response| response.status() == StatusCode::PAYLOAD_TOO_LARGE)
    }
}

/// The request, signed per Standard Webhooks.
fn request(hook: &Hook, review: &Review) -> Result<Request<Bytes>, String> {
    let (id, timestamp) = (format!("rev_{:032x}", review.id), review.at_ms / 1_000);
    let body = payload(&id, review).to_string();
    let secret = Secret::parse(&hook.secret).map_err(|error| format!("the secret is invalid: {error}"))?;
    Request::post(hook.url.as_str())
        .header(header::CONTENT_TYPE, "application/json")
        .header("webhook-id", id.as_str())
        .header("webhook-timestamp", timestamp)
        .header("webhook-signature", secret.sign(&id, timestamp, body.as_bytes()))
        .body(Bytes::from(body))
        .map_err(|error| format!("the URL is invalid: {error}"))
}

/// Every kind has every field, with its usual type: a receiver need not know a kind to check its `text`.
fn payload(id: &str, review: &Review) -> Value {
    let (kind, target) = match review.kind {
        ReviewKind::Send => ("send", None),
        ReviewKind::Edit(target) => ("edit", Some(target)),
        ReviewKind::Extension(target) => ("expand", Some(target)),
        ReviewKind::Reaction(target) => ("react", Some(target)),
        ReviewKind::Name => ("name", None),
    };
    let place = |position: Position| message_id(position.epoch, position.seq);
    let content = &review.content;
    let extensions: Map<String, Value> = content
        .extensions
        .iter()
        .map(|(key, value)| (key.clone(), json!(value)))
        .collect();
    let names = content.names.iter();
    let names: Map<String, Value> = names
        .map(|(field, text)| ((*field).to_owned(), json!(text)))
        .collect();
    let mentions = json!({
        "all": review.mentions.all,
        "roles": Vec::from_iter(review.mentions.roles.iter().map(RoleId::as_str)),
        "user_groups": Vec::from_iter(review.mentions.user_groups.iter().map(UserGroupId::as_str)),
        "users": Vec::from_iter(review.mentions.users.iter().map(UserId::as_str)),
    });
    let roles: Vec<&str> = review.roles.iter().map(RoleId::as_str).collect();
    let targets: Vec<&str> = review.targets.iter().map(UserId::as_str).collect();
    let attachments = content.attachments.iter().map(|file| attachment(file, review));
    let attachments: Vec<Value> = attachments.collect();
    let mut data = json!({
        "id": id,
        "app": review.app.as_str(),
        "kind": kind,
        "group": review.group.as_ref().map_or("", GroupId::as_str),
        "channel": review.channel.as_ref().map_or("", ChannelId::as_str),
        "place": target.map(place),
        "sender": review.sender.as_str(),
        "roles": roles,
        "content_type": review.content_type,
        "targets": targets,
        "thread": review.thread.map(place),
        "mentions": mentions,
        "names": names,
        "push_text": content.push_text,
        "expansion": extensions,
        "attachments": attachments,
    });
    match str::from_utf8(&content.body) {
        Ok(text) => data["text"] = text.into(),
        Err(_) => data["body"] = STANDARD.encode(&content.body).into(),
    }
    let time = i64::try_from(review.at_ms)
        .ok()
        .and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    let timestamp = format!("{:.3}", time.unwrap_or(jiff::Timestamp::MAX));
    json!({"type": "message.review", "timestamp": timestamp, "data": data})
}

fn attachment(file: &Attachment, review: &Review) -> Value {
    let url = |id: FileId| json!(review.file_urls.iter().find(|url| url.0 == id).map(|url| &url.1));
    let mut value = json!(crate::files::Attachment::from(file));
    value["url"] = url(file.id);
    if let Some(thumbnail) = file.thumbnail {
        value["thumbnail_url"] = url(thumbnail);
    }
    value
}

/// The verdict in a response. A malformed one that names an objection must not lead to `on_failure`, which might store the text.
fn verdict(body: &[u8]) -> Result<Verdict, HookFailure> {
    parse(body).map_err(|text| {
        // A textual search also covers invalid JSON, such as half of a surrogate pair in a shortened text.
        let compact = String::from_utf8_lossy(body).replace(char::is_whitespace, "");
        let objections = [r#""action":"rewrite""#, r#""action":"reject""#];
        match objections.iter().any(|action| compact.contains(action)) {
            true => FailureKind::BadVerdict.with_text(text),
            false => FailureKind::BadResponse.with_text(text),
        }
    })
}

/// Parses a response. Only the string `allow` is consent, and an error quotes nothing, because the response may repeat the message.
fn parse(body: &[u8]) -> Result<Verdict, String> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    let response: Value =
        serde_json::from_slice(body).map_err(|error| format!("the response is not JSON: {error}"))?;
    match response["action"].as_str() {
        Some("allow") => Ok(Verdict::Allow),
        // A bad reason is no failure, which might allow the message.
        Some("reject") => {
            let reason = response["reason"].as_str().filter(|reason| !reason.is_empty());
            let reason = reason.unwrap_or("the message was rejected");
            Ok(Verdict::Reject(
                reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].to_owned(),
            ))
        }
        Some("rewrite") => {
            let body = match (&response["text"], &response["body"]) {
                (Value::String(text), Value::Null) => text.clone().into_bytes(),
                (Value::Null, Value::String(body)) => {
                    STANDARD.decode(body).map_err(|_| "`body` is not base64")?
                }
                _ => {
                    return Err("a rewrite needs exactly one of the strings `text` and `body`".to_owned());
                }
            };
            let push_text = match &response["push_text"] {
                Value::Null => String::new(),
                Value::String(text) => text.clone(),
                _ => return Err("`push_text` is not a string".to_owned()),
            };
            Ok(Verdict::Rewrite {
                body: body.into(),
                push_text,
            })
        }
        _ => Err("the response has no `action` of `allow`, `reject` or `rewrite`".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_response_is_a_verdict_and_a_rejection_always_is() {
        let parse = |response: Value| verdict(response.to_string().as_bytes());
        let failure = |response: &str| verdict(response.as_bytes()).unwrap_err().kind;
        for malformed in [
            "<html>",
            r#"["allow"]"#,
            r#"{"action": true}"#,
            r#"{"action": "Allow"}"#,
        ] {
            assert_eq!(failure(malformed), FailureKind::BadResponse, "{malformed}");
        }
        for objection in [
            r#"{"action": "rewrite"}"#,
            r#"{"action": "rewrite", "text": "a", "body": "YQ=="}"#,
            r#"{"action": "rewrite", "body": "%"}"#,
            r#"{"action": "rewrite", "text": "a", "push_text": 1}"#,
            r#"{"action": "rewrite", "text": "\ud83d"}"#,
            r#"{"action": "reject", "score": NaN}"#,
        ] {
            assert_eq!(failure(objection), FailureKind::BadVerdict, "{objection}");
        }
        let long = json!({"action": "reject", "reason": "不".repeat(100)});
        assert_eq!(parse(long), Ok(Verdict::Reject("不".repeat(66))));
        assert!(matches!(
            parse(json!({"action": "reject", "reason": 7})),
            Ok(Verdict::Reject(_))
        ));
        let body = Bytes::from_static(&[0, 255]);
        let push_text = String::new();
        let binary = json!({"action": "rewrite", "body": "AP8=", "score": 0.9});
        assert_eq!(parse(binary), Ok(Verdict::Rewrite { body, push_text }));
    }
}
