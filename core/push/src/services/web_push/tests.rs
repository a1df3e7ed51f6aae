use std::sync::Arc;

use serde_json::Value;

use super::encryption::tests::keys;
use super::*;
use crate::fixtures::{self, EC_KEY, NOW_MS, RSA_KEY, context};
use crate::services::reply::checks::{
    HTML, assert_outcome, assert_texts_fit, headers, response, settings, withdrawn,
};

const ENDPOINT: &str = "https://push.example/up/Zm9v?up=1";
const ID: &str = "q7Yx0-Zr3LmN_8tUvWk2PaB5cD9eF1gH";

fn web_push() -> WebPush {
    WebPush::new(&settings(&[("subject", "mailto:ops@example.com")]), EC_KEY).unwrap()
}

fn push(endpoint: &str) -> Push {
    let mut push = fixtures::push(endpoint, "Town", "Ann: hi");
    push.registration.keys = Some(keys());
    push
}

fn request(push: &Push) -> Result<Request, String> {
    web_push().request(&[push], &context("JWT"))
}

fn plaintext(request: &Request) -> Value {
    serde_json::from_str(request.plaintext.as_ref().unwrap()).unwrap()
}

#[test]
fn the_subject_is_a_contact_and_the_key_is_on_p256() {
    let build = |subject, key| WebPush::new(&settings(&[("subject", subject)]), key);
    assert!(build("https://example.com/contact", EC_KEY).is_ok());
    for subject in [
        "",
        "ops@example.com",
        "mailto:",
        "mailto: <ops@example.com>",
        "http://example.com",
        "https://",
    ] {
        assert_eq!(build(subject, EC_KEY).unwrap_err().key, "subject");
    }
    assert_eq!(build("https://example.com", RSA_KEY).unwrap_err().key, "key_file");
}

#[test]
fn one_jwt_serves_an_origin() {
    let web_push = web_push();
    for (endpoint, origin) in [
        (ENDPOINT, "https://push.example"),
        ("https://PUSH.example:443/other", "https://push.example"),
        ("http://127.0.0.1:8080/up", "http://127.0.0.1:8080"),
    ] {
        let audience = &web_push.audience(&push(endpoint));
        let Ok(Login::Signed(token)) = web_push.login(&Context {
            audience,
            ..context("")
        }) else {
            panic!("not signed");
        };
        let (_, claims) = Signer::Es256(&web_push.key).verify(&token.value);
        let expected =
            json!({"aud": origin, "exp": NOW_MS / 1_000 + 43_200, "sub": "mailto:ops@example.com"});
        assert_eq!(claims, expected);
        assert!(token.renew_after_s < 43_200);
    }
}

#[test]
fn a_request_is_signed_and_encrypted() {
    let request = request(&push(ENDPOINT)).unwrap();
    assert_eq!(request.http.uri(), ENDPOINT);
    let expected = [
        &format!("authorization: vapid t=JWT, k={}", web_push().key.public_key()),
        "content-encoding: aes128gcm",
        "content-type: application/octet-stream",
        &format!("topic: {ID}"),
        "ttl: 3600",
        "urgency: high",
    ];
    assert_eq!(headers(&request), expected);
    let expected = json!({
        "id": ID, "group": "town", "channel": "hall", "epoch": 1, "seq": 42, "sender": "ann", "title": "Town", "body": "Ann: hi",
    });
    assert_eq!(plaintext(&request), expected);
    assert!(!String::from_utf8_lossy(request.http.body()).contains("Ann: hi"));
    assert!(
        ["up/Zm9v?up=1", "JWT"]
            .iter()
            .all(|secret| request.secrets.contains(&(*secret).to_owned()))
    );
}

#[test]
fn chrome_gets_no_topic_and_no_service_a_ttl_of_zero() {
    for endpoint in [
        "https://fcm.googleapis.com/wp/Zm9v",
        "https://jmt17.google.com/fcm/send/Zm9v",
    ] {
        let mut push = push(endpoint);
        Arc::make_mut(&mut push.notification).expires_ms = NOW_MS;
        let request = request(&push).unwrap();
        assert_eq!(request.http.headers().get("topic"), None);
        assert_eq!(request.http.headers()["ttl"], "1");
    }
}

#[test]
fn a_withdrawal_replaces_the_waiting_push_and_is_not_urgent() {
    for reason in [Withdrawal::Read, Withdrawal::Removed] {
        let request = request(&withdrawn(push(ENDPOINT), reason)).unwrap();
        assert_eq!(request.http.headers()["topic"], ID);
        assert_eq!(request.http.headers()["urgency"], "normal");
        assert_eq!(plaintext(&request)["withdraw"], reason.name());
    }
}

#[test]
fn an_endpoint_is_sent_to_the_origin_that_was_signed() {
    for endpoint in [
        r"https://push.example\@other.example/x",
        "https://push.example#@other.example/x",
    ] {
        assert_eq!(web_push().audience(&push(endpoint)), "https://push.example");
        assert_eq!(
            request(&push(endpoint)).unwrap().http.uri().host(),
            Some("push.example")
        );
    }
    for endpoint in [
        "Zm9v",
        "file:///x",
        "https://push.example@other.example/",
        "https://:x@push.example/",
    ] {
        assert!(request(&push(endpoint)).unwrap_err().contains("not the URL"));
    }
    assert!(
        request(&fixtures::push(ENDPOINT, "", ""))
            .unwrap_err()
            .contains("no keys")
    );
}

#[test]
fn texts_are_cut_to_4096_encrypted_bytes() {
    let web_push = web_push();
    assert_texts_fit(4_096, |text| {
        let mut push = push(ENDPOINT);
        push.notification = Arc::clone(&text.notification);
        let request = web_push.request(&[&push], &context("JWT")).unwrap();
        let text = |key: &str| plaintext(&request)[key].as_str().unwrap().to_owned();
        (request.http.body().len(), text("title"), text("body"))
    });
}

#[test]
fn each_response_has_its_outcome() {
    let (web_push, push) = (web_push(), push(ENDPOINT));
    for (statuses, body, expected) in [
        (&[200, 201, 202, 204][..], "", "accepted"),
        (&[200], r#"{"id":"x","event":"message"}"#, "accepted"),
        (&[200], HTML, "unavailable: check origins and proxy"),
        (&[200], r#"{"error":"no"}"#, "unavailable"),
        (&[404, 410], "", "unregistered"),
        (&[410], HTML, "unregistered"),
        (&[404], HTML, "suspect: web page"),
        (&[301, 302, 307, 308], "", "rejected: redirects"),
        (&[401, 403], "", "rejected: another VAPID key"),
        (&[403], r#"{"reason":"BadJwtToken"}"#, "rejected: 403 BadJwtToken"),
        (
            &[400, 413, 418],
            &json!({"reason": ENDPOINT}).to_string(),
            "rejected",
        ),
        (&[406, 507], "", "retry"),
        (&[429], "", "limited"),
        (&[407, 408, 500, 502, 503, 599], HTML, "unavailable"),
    ] {
        for status in statuses {
            assert_outcome(&web_push, &push, &response(*status, body), expected);
        }
    }
}

#[test]
fn the_retry_after_of_one_endpoint_is_not_the_origins() {
    for status in [200, 408, 429, 500, 503] {
        let mut response = response(status, HTML);
        response.headers_mut().insert("retry-after", 30.into());
        assert_outcome(&web_push(), &push(ENDPOINT), &response, "limited");
    }
}
