use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use crate::fixtures::{EC_KEY, NOW_MS, RSA_KEY, context, push};
use crate::services::jwt::Signer;
use crate::services::keys::RsaKey;
use crate::services::reply::checks::{
    HTML, assert_outcome, assert_texts_fit, body, response, settings, withdrawn,
};

const TOKEN: &str = "cXyZ:APA91bHun4MxP5egoKMwt2KZ";
const ID: &str = "q7Yx0-Zr3LmN_8tUvWk2PaB5cD9eF1gH";
const TOKEN_URI: &str = "http://127.0.0.1:1/token";

fn key_file() -> Value {
    json!({
        "type": "service_account", "project_id": "chat-1", "private_key_id": "k1", "private_key": RSA_KEY,
        "client_email": "push@chat-1.example", "token_uri": TOKEN_URI,
    })
}

fn fcm(messages: &str) -> Fcm {
    let settings = settings(&[("messages", messages), ("channel_id", "chat")]);
    Fcm::new(&settings, &key_file().to_string()).unwrap()
}

/// The message for Android, with its payload parsed.
fn message(request: &Request) -> Value {
    let mut message = body(request)["message"].take();
    message.as_object_mut().unwrap().remove("apns");
    message["data"]["throng"] = serde_json::from_str(message["data"]["throng"].as_str().unwrap()).unwrap();
    message
}

fn sent(messages: &str, push: &Push) -> Value {
    message(&fcm(messages).request(&[push], &context("ya29")).unwrap())
}

#[test]
fn an_unusable_key_file_is_explained() {
    let with = |key: &str, value: Value| {
        let mut file = key_file();
        file[key] = value;
        file.to_string()
    };
    for (text, expected) in [
        (RSA_KEY.to_owned(), "not JSON"),
        ("[]".to_owned(), "no private_key"),
        (r#"{"project_info":{}}"#.to_owned(), "google-services.json"),
        (with("private_key", EC_KEY.into()), "expected an RSA key"),
        (with("client_email", Value::Null), "no client_email"),
        (with("project_id", "a/../b".into()), "project_id"),
        (with("token_uri", Value::Null), "no token_uri"),
        (with("token_uri", "file:///token".into()), "token_uri"),
    ] {
        let error = Fcm::new(&settings(&[]), &text).unwrap_err();
        assert!(
            error.key == "key_file" && error.problem.contains(expected),
            "{error}"
        );
    }
    let error = Fcm::new(&settings(&[("messages", "both")]), &key_file().to_string());
    assert_eq!(error.unwrap_err().key, "messages");
}

#[test]
fn a_login_exchanges_a_jwt_at_the_token_uri_or_the_auth_url() {
    let mut settings = settings(&[]);
    for url in [TOKEN_URI, "http://127.0.0.1:2/other"] {
        settings.auth_url = (url != TOKEN_URI).then(|| url.parse().unwrap());
        let fcm = Fcm::new(&settings, &key_file().to_string()).unwrap();
        let Ok(Login::Request(request)) = fcm.login(&context("")) else {
            panic!("no request");
        };
        assert_eq!(request.http.uri(), url);
        let form: BTreeMap<_, _> = url::form_urlencoded::parse(request.http.body()).collect();
        assert_eq!(form["grant_type"], "urn:ietf:params:oauth:grant-type:jwt-bearer");
        assert_eq!(request.secrets, [&*form["assertion"]]);
        let (header, claims) = Signer::Rs256(&RsaKey::from_pem(RSA_KEY).unwrap()).verify(&form["assertion"]);
        assert_eq!(header["kid"], "k1");
        let expected = json!({
            "iss": "push@chat-1.example", "scope": "https://www.googleapis.com/auth/firebase.messaging",
            "aud": TOKEN_URI, "iat": NOW_MS / 1_000, "exp": NOW_MS / 1_000 + 3_600,
        });
        assert_eq!(claims, expected);
    }
}

#[test]
fn a_login_yields_a_token_or_a_remedy() {
    for (lifetime, renew_after_s) in [(json!(600), 450), (json!(u64::MAX), 2_700), (Value::Null, 2_700)] {
        let body = json!({"access_token": "ya29", "expires_in": lifetime}).to_string();
        let token = account::access_token(&response(200, &body)).unwrap();
        assert_eq!((&*token.value, token.renew_after_s), ("ya29", renew_after_s));
    }
    let refusal = r#"{"error":"invalid_grant","error_description":"Invalid JWT Signature."}"#;
    for (status, body, expected) in [
        (
            400,
            refusal,
            "400 invalid_grant (Invalid JWT Signature.); check this node's clock",
        ),
        (200, refusal, "invalid_grant"),
        (200, HTML, "check auth_url"),
        (200, r#"{"access_token":"a\r\nb"}"#, "without an access token"),
        (503, "", "answered 503"),
    ] {
        let reason = account::access_token(&response(status, body)).unwrap_err().reason;
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn a_notification_message_replaces_by_tag() {
    let mut push = push(TOKEN, "Town", "Ann: hi");
    Arc::make_mut(&mut push.notification).more = 2;
    let request = fcm("notification").request(&[&push], &context("ya29")).unwrap();
    assert_eq!(
        request.http.uri(),
        "https://fcm.googleapis.com/v1/projects/chat-1/messages:send"
    );
    assert_eq!(request.http.headers()["authorization"], "Bearer ya29");
    assert!(
        ["ya29", TOKEN]
            .iter()
            .all(|secret| request.secrets.contains(&(*secret).to_owned()))
    );
    let expected = json!({
        "token": TOKEN,
        "notification": {"title": "Town", "body": "Ann: hi"},
        "android": {
            "priority": "HIGH", "ttl": "3600s",
            "notification": {"tag": ID, "channelId": "chat", "notificationCount": 3, "defaultSound": true},
        },
        "data": {"throng": {"id": ID, "group": "town", "channel": "hall", "epoch": 1, "seq": 42, "sender": "ann", "more": 2}},
    });
    assert_eq!(message(&request), expected);
}

#[test]
fn a_data_message_carries_the_text_in_its_payload() {
    let expected = json!({
        "fid": "dGVzdA",
        "android": {"priority": "HIGH", "ttl": "3600s"},
        "data": {"throng": {
            "id": ID, "group": "town", "channel": "hall", "epoch": 1, "seq": 42, "sender": "ann", "title": "Town", "body": "hi",
        }},
    });
    assert_eq!(sent("data", &push("fid:dGVzdA", "Town", "hi")), expected);
}

#[test]
fn only_a_removal_in_a_notification_message_is_shown() {
    for (messages, reason, is_shown) in [
        ("notification", Withdrawal::Removed, true),
        ("notification", Withdrawal::Read, false),
        ("data", Withdrawal::Removed, false),
        ("data", Withdrawal::Read, false),
    ] {
        let message = sent(messages, &withdrawn(push(TOKEN, "Town", "Removed"), reason));
        assert_eq!(message["data"]["throng"]["withdraw"], reason.name());
        assert_eq!(message.get("notification").is_some(), is_shown);
        let quiet = json!({"tag": ID, "channelId": "chat", "notificationPriority": "PRIORITY_LOW"});
        let expected = match is_shown {
            true => json!({"priority": "HIGH", "ttl": "3600s", "notification": quiet}),
            false => json!({"priority": "NORMAL", "ttl": "3600s"}),
        };
        assert_eq!(message["android"], expected);
    }
}

#[test]
fn an_ios_app_gets_an_alert_in_both_modes_and_wakes_up_after_a_read() {
    let mut push = push(TOKEN, "Town", "Ann: hi");
    push.badge = Some(3);
    let expires_s = (NOW_MS / 1_000 + 3_600).to_string();
    let alert = json!({
        "headers": {"apns-push-type": "alert", "apns-priority": "10", "apns-expiration": expires_s, "apns-collapse-id": ID},
        "payload": {"aps": {
            "alert": {"title": "Town", "body": "Ann: hi"}, "sound": "default", "badge": 3, "thread-id": "town", "mutable-content": 1,
        }},
    });
    let background = json!({
        "headers": {"apns-push-type": "background", "apns-priority": "5", "apns-expiration": "0"},
        "payload": {"aps": {"content-available": 1}},
    });
    for messages in ["notification", "data"] {
        let apns = |push: &Push| {
            body(&fcm(messages).request(&[push], &context("ya29")).unwrap())["message"]["apns"].take()
        };
        assert_eq!(apns(&push), alert);
        assert_eq!(apns(&withdrawn(push.clone(), Withdrawal::Read)), background);
    }
}

#[test]
fn a_token_stays_one_string() {
    let token = r#"x","topic":"all"#;
    let message = sent("data", &push(token, "", ""));
    assert!(message["token"] == token && message.get("topic").is_none());
    assert!(
        fcm("data")
            .request(&[&push("fid:", "", "")], &context("ya29"))
            .is_err()
    );
}

#[test]
fn texts_are_cut_to_4096_bytes() {
    for (messages, texts) in [("notification", "/notification"), ("data", "/data/throng")] {
        let fcm = fcm(messages);
        assert_texts_fit(4_096, |push| {
            let request = fcm.request(&[push], &context("ya29")).unwrap();
            let message = message(&request);
            let text = |key: &str| message.pointer(texts).unwrap()[key].as_str().unwrap().to_owned();
            (
                request.http.body().len() - address(push).1.len(),
                text("title"),
                text("body"),
            )
        });
    }
}

fn error(status: &str, message: &str, details: &[Value]) -> String {
    json!({"error": {"status": status, "message": message, "details": details}}).to_string()
}

fn fcm_error(status: &str, code: &str, message: &str) -> String {
    let detail = json!({"@type": "type.googleapis.com/google.firebase.fcm.v1.FcmError", "errorCode": code});
    error(status, message, &[detail])
}

#[track_caller]
fn assert_means(status: u16, body: &str, expected: &str) {
    assert_outcome(
        &fcm("data"),
        &push(TOKEN, "", ""),
        &response(status, body),
        expected,
    );
}

#[test]
fn each_error_code_has_its_outcome() {
    for (status, code, expected) in [
        (404, "UNREGISTERED", "unregistered"),
        (200, "UNREGISTERED", "unavailable"),
        (400, "INVALID_ARGUMENT", "rejected: 400 INVALID_ARGUMENT"),
        (403, "SENDER_ID_MISMATCH", "suspect: another project than chat-1"),
        (401, "THIRD_PARTY_AUTH_ERROR", "rejected: APNs"),
        (429, "QUOTA_EXCEEDED", "limited: Some(60s)"),
        (500, "INTERNAL", "unavailable: 500 INTERNAL"),
        (503, "UNAVAILABLE", "unavailable: 503 UNAVAILABLE"),
        (418, "SOMETHING_NEW", "unavailable: 418 SOMETHING_NEW"),
    ] {
        assert_means(status, &fcm_error("GENERAL", code, ""), expected);
    }
    for (status, code, expected) in [
        (404, "NOT_FOUND", "unavailable: the project chat-1"),
        (403, "PERMISSION_DENIED", "pause: enable the Firebase"),
        (401, "UNAUTHENTICATED", "renew"),
    ] {
        assert_means(status, &error(code, "", &[]), expected);
    }
}

#[test]
fn an_invalid_argument_removes_a_token_only_if_it_names_it() {
    for (field, expected) in [
        ("message.token", "unregistered"),
        ("message.fid", "unregistered"),
        ("message.android.ttl", "rejected"),
    ] {
        let detail = json!({"@type": "type.googleapis.com/google.rpc.BadRequest", "fieldViolations": [{"field": field}]});
        assert_means(400, &error("INVALID_ARGUMENT", "", &[detail]), expected);
    }
    let invalid = |message: &str| error("INVALID_ARGUMENT", message, &[]);
    let body = invalid("The registration token is not a valid FCM registration token");
    assert_means(400, &body, "unregistered");
    let body = invalid(&format!("{TOKEN}\naccess-secret"));
    assert_means(400, &body, "rejected: (<secret> <secret>)");
}

#[test]
fn the_quota_of_one_device_does_not_pause_the_provider() {
    for (text, expected) in [
        ("Project rate exceeded", "pause: lower rate"),
        ("Device message rate exceeded", "retry"),
    ] {
        let detail = json!({"@type": "type.googleapis.com/google.rpc.QuotaFailure", "violations": [{"description": text}]});
        assert_means(429, &error("RESOURCE_EXHAUSTED", "", &[detail]), expected);
        assert_means(429, &error("RESOURCE_EXHAUSTED", text, &[]), expected);
    }
}

#[test]
fn only_a_message_name_is_success() {
    assert_means(200, r#"{"name":"projects/chat-1/messages/1"}"#, "accepted");
    for status in [200, 302, 400, 403, 404, 410, 502] {
        for body in ["", HTML, "[]", r#"{"error":{"details":7}}"#] {
            assert_means(status, body, "unavailable");
        }
    }
}
