//! A sender against the tests' own listeners on loopback.

mod limited;
mod poison;
mod servers;
mod split;

use std::future::{pending, ready};

use futures_util::future::join_all;
use throng_http::Proxy;
use throng_protocol::ids::{AppId, UserNumber};
use tokio::sync::Barrier;

use self::servers::{Minimal, SECRET, Seen, Server, reply, serve_http2};
use super::*;
use crate::fixtures::{EC_KEY, push};
use crate::relay::{Encoder, Relay, Secret};
use crate::services::{SERVICES, Settings};

const TIMEOUT: Duration = Duration::from_secs(60);

fn http() -> Config {
    Config::new(Some(&"http://127.0.0.1".parse().unwrap()), None, Proxy::Never).unwrap()
}

fn adapter(server: &Server) -> Minimal {
    Minimal {
        url: server.url.clone(),
        ..Minimal::default()
    }
}

fn sender(adapter: Minimal) -> Sender {
    Sender::new(Arc::new(adapter), http(), TIMEOUT)
}

fn apns(server: &Server, timeout: Duration) -> Sender {
    let text = [
        ("key_id", "ABCDEFGHIJ"),
        ("team_id", "KLMNOPQRST"),
        ("topic", "com.example.app"),
        ("environment", "sandbox"),
    ];
    built_in("apns", &text, EC_KEY, server, timeout)
}

fn built_in(
    name: &str,
    text: &[(&'static str, &str)],
    key: &str,
    server: &Server,
    timeout: Duration,
) -> Sender {
    let settings = Settings {
        url: Some(server.url.parse().unwrap()),
        text: text
            .iter()
            .map(|(key, value)| (*key, (*value).to_owned()))
            .collect(),
        ..Settings::default()
    };
    let service = SERVICES.iter().find(|service| service.name == name).unwrap();
    Sender::new((service.build)(&settings, key).unwrap().into(), http(), timeout)
}

/// A service whose logins succeed with the tokens `access-0`, `access-1` and so on.
async fn service<F>(send: impl Fn(Seen, usize) -> F + Clone + Send + 'static) -> Server
where
    F: Future<Output = String> + Send + 'static,
{
    let respond = move |seen: Seen, earlier| match seen.path.as_str() {
        "/login" => ready(reply("200", &format!(r#"{{"value": "access-{earlier}"}}"#))).boxed(),
        _ => send(seen, earlier).boxed(),
    };
    Server::http1(respond).await
}

/// One push for each of `count` users.
fn pushes(count: usize) -> Vec<Push> {
    let to_user = |index: usize| {
        let mut push = push(&format!("{index:064x}"), "town", "hello");
        push.target.number = UserNumber(index as _);
        push
    };
    (0..count).map(to_user).collect()
}

async fn send(sender: &Sender, count: usize) -> Vec<Verdict> {
    sender.send(&pushes(count)).await.unwrap()
}

fn failed(reason: &str, retry_after_s: Option<u64>) -> Verdict {
    Verdict::Failed(Failure {
        reason: reason.to_owned(),
        retry_after: retry_after_s.map(Duration::from_secs),
    })
}

#[tokio::test]
async fn concurrent_calls_share_one_connection_until_the_key_is_replaced() {
    let server = Server::start(|stream, _| serve_http2(stream, None)).await;
    let sender = apns(&server, TIMEOUT);
    let verdicts = join_all((0..10).map(|_| send(&sender, 30))).await;
    assert_eq!(
        (verdicts.concat(), server.connections()),
        (vec![Verdict::Accepted; 300], 1)
    );
    sender.replace(Arc::clone(&sender.service().adapter));
    assert_eq!(
        (send(&sender, 1).await, server.connections()),
        (vec![Verdict::Accepted], 2)
    );
}

#[tokio::test]
async fn requests_in_flight_at_a_goaway_are_repeated_on_one_new_connection() {
    for reason in [h2::Reason::NO_ERROR, h2::Reason::INTERNAL_ERROR] {
        let server =
            Server::start(move |stream, index| serve_http2(stream, (index == 0).then_some(reason))).await;
        let verdicts = send(&apns(&server, TIMEOUT), 150).await;
        assert_eq!(
            (verdicts, server.connections()),
            (vec![Verdict::Accepted; 150], 2),
            "{reason}"
        );
    }
}

#[tokio::test]
async fn a_silent_service_fails_a_call_after_two_probes() {
    let server = Server::start(|stream, _| async move {
        let _open = stream;
        pending().await
    });
    let server = server.await;
    let verdicts = send(&apns(&server, Duration::from_millis(20)), 100).await;
    assert_eq!(verdicts, vec![failed("no response within 20 ms", None); 100]);
    assert!(server.connections() <= 2);
}

#[tokio::test]
async fn a_token_that_expires_under_100_requests_is_renewed_once() {
    let in_flight = Arc::new(Barrier::new(100));
    let server = service(move |seen, earlier| {
        let in_flight = Arc::clone(&in_flight);
        async move {
            if earlier == 0 || seen.authorization == "access-1" {
                return reply("200", "");
            }
            in_flight.wait().await;
            reply("401", "expired")
        }
    });
    let server = server.await;
    let sender = sender(adapter(&server));
    assert_eq!(send(&sender, 1).await, [Verdict::Accepted]);
    let verdicts = join_all((0..4).map(|_| send(&sender, 25))).await;
    assert_eq!(verdicts.concat(), vec![Verdict::Accepted; 100]);
    assert_eq!(
        (server.bodies("/login").len(), server.bodies("/send").len()),
        (2, 201)
    );
}

#[tokio::test]
async fn a_repeat_that_cannot_help_pauses_the_provider() {
    for (status, keep_s, reason, logins) in [
        ("401", 0, "the service also refuses a new access token: why", 2),
        ("401", 1_200, "the service refuses a recent access token: why", 1),
        ("403", 0, "why", 1),
    ] {
        let server = service(move |_, _| ready(reply(status, "why"))).await;
        let verdicts = send(
            &sender(Minimal {
                keep_s,
                ..adapter(&server)
            }),
            1,
        )
        .await;
        assert_eq!(
            (verdicts, server.bodies("/login").len()),
            (vec![failed(reason, None)], logins)
        );
    }
}

#[tokio::test]
async fn a_failed_login_fails_all_waiting_calls_and_is_repeated_only_by_a_later_one() {
    let body = format!(r#"{{"error":"wrong {SECRET}"}}"#);
    let server = Server::http1(move |_, _| ready(reply("400\r\nretry-after: 7", &body))).await;
    let sender = sender(adapter(&server));
    let verdicts = join_all((0..5).map(|_| send(&sender, 60))).await;
    let expected = failed(r#"no login: {"error":"wrong <redacted>"}"#, Some(7));
    assert_eq!(
        (verdicts.concat(), server.bodies("/login").len()),
        (vec![expected; 300], 1)
    );
    send(&sender, 1).await;
    assert_eq!(server.bodies("/login").len(), 2);
}

#[tokio::test]
async fn no_request_starts_after_a_pause_or_a_retry_after() {
    for status in ["429\r\nretry-after: 9", "503\r\nretry-after: 9"] {
        let server = service(move |_, _| ready(reply(status, "wait"))).await;
        let sender = sender(adapter(&server));
        let verdicts = join_all((0..2).map(|_| send(&sender, 100))).await;
        assert_eq!(verdicts.concat(), vec![failed("wait", Some(9)); 200]);
        assert_eq!(server.bodies("/send").len(), 1);
    }
}

#[tokio::test]
async fn an_unusable_response_is_a_retry_among_successes_and_otherwise_a_failure() {
    for (response, reason) in [
        (reply("200", "<html>\n"), "<html> "),
        (reply("307\r\nlocation: /elsewhere", "moved"), "moved"),
        (
            reply("200", &"x".repeat(600_000)),
            "the response is larger than 524288 bytes",
        ),
    ] {
        let is_poisoned = |seen: &Seen| seen.body == "0".repeat(64);
        let server = service(move |seen, _| {
            ready(if is_poisoned(&seen) {
                response.clone()
            } else {
                reply("200", "")
            })
        });
        let sender = sender(adapter(&server.await));
        assert_eq!(
            send(&sender, 3).await,
            [Verdict::Retry, Verdict::Accepted, Verdict::Accepted]
        );
        assert_eq!(send(&sender, 1).await, [failed(reason, None)]);
    }
}

#[tokio::test]
async fn a_call_to_an_unavailable_service_stops_early() {
    let server = service(|_, _| ready(reply("500", "down"))).await;
    assert_eq!(
        send(&sender(adapter(&server)), 200).await,
        vec![failed("down", None); 200]
    );
    assert!(server.bodies("/send").len() < REQUESTS_MAX + 10);
}

#[tokio::test]
async fn equal_pushes_share_requests_and_one_upload() {
    let server = service(|seen, _| {
        ready(match seen.body.as_str() {
            "id a b" | "id d e" | "c" => reply("200", ""),
            "id f" => reply("400", "last"),
            _ => reply("201", "id"),
        })
    });
    let server = server.await;
    let sender = sender(Minimal {
        batch: Some(2),
        ..adapter(&server)
    });
    let mut pushes = ["a", "b", "c", "d", "e", "f"].map(|token| push(token, "town", "hello"));
    pushes[2].badge = Some(1);
    let mut expected = vec![Verdict::Accepted; 5];
    expected.push(Verdict::Rejected("last".to_owned()));
    assert_eq!(sender.send(&pushes).await, Ok(expected));
    assert_eq!(server.bodies("/send").len(), 5);
}

#[tokio::test]
async fn vivo_gets_single_pushes_for_small_audiences_and_after_its_upload_quota() {
    let server = Server::http1(|seen, _| {
        let code = if seen.path.ends_with("saveListPayload") {
            10_252
        } else {
            0
        };
        ready(reply(
            "200",
            &format!(r#"{{"result": {code}, "authToken": "access"}}"#),
        ))
    });
    let server = server.await;
    let vivo = built_in(
        "vivo",
        &[("app_id", "1"), ("app_key", "key")],
        "secret",
        &server,
        TIMEOUT,
    );
    let uploads = || server.bodies("/message/saveListPayload").len();
    let today = || crate::scheduler::day_of(exchange::now_ms());
    let first_day = today();
    for (devices, expected) in [(49, 0), (50, 1), (50, 1)] {
        assert_eq!(send(&vivo, devices).await, vec![Verdict::Accepted; devices]);
        // The quota starts again at midnight.
        assert!(
            uploads() == expected || today() != first_day,
            "{} uploads",
            uploads()
        );
    }
    assert_eq!(server.bodies("/message/send").len(), 149);
    assert!(
        !vivo
            .service()
            .uploads
            .is_exhausted(exchange::now_ms() + 86_400_000)
    );
}

#[tokio::test]
async fn a_transcript_and_a_reason_have_no_secrets() {
    let server = Server::http1(|seen, _| {
        ready(match seen.path.as_str() {
            "/login" => reply(
                "200",
                r#"{"value": "hunter2\/a", "data": [{"refresh_token": "hunter2b"}]}"#,
            ),
            _ => {
                let echo = format!(
                    "\u{1b}[2J {} {} {}",
                    seen.authorization,
                    seen.body,
                    "x".repeat(50_000)
                );
                reply("400\r\nset-cookie: hunter2c", &echo)
            }
        })
    });
    let (sender, transcript) = (sender(adapter(&server.await)), Transcript::default());
    let verdicts = sender
        .test(&push("hunter2-device", "town", "hello"), &transcript)
        .await;
    let text = format!("{}{verdicts:?}", transcript.into_text());
    for expected in [
        "/login\n> authorization: <redacted>\n>\n> secret=<redacted>\n< HTTP/1.1 200 OK\n",
        "< HTTP/1.1 400 Bad Request\n",
        "< \\u{1b}[2J <redacted> <redacted> xxx",
        "x… (truncated)\n",
        "Rejected(\" [2J <redacted> <redacted> xxx",
    ] {
        assert!(text.contains(expected), "{expected} in {text}");
    }
    assert!(!text.contains("hunter2") && text.len() < 6_000, "{text}");
}

#[tokio::test]
async fn the_relay_has_a_transcript_without_secrets() {
    let secret = Secret::parse(&Secret::format(&[7; 32])).unwrap();
    let encoder = Encoder::new(AppId::new("demo").unwrap(), "relay".to_owned(), secret);
    let server = Server::http1(|seen, _| ready(reply("500", &format!("{} {}", seen.path, seen.body)))).await;
    let url = format!("{}/push?key=hunter2", server.url).parse().unwrap();
    let (relay, transcript) = (
        Relay::new(&http(), url, encoder, TIMEOUT).unwrap(),
        Transcript::default(),
    );
    relay
        .test(&push("hunter2-device", "town", "hello"), &transcript)
        .await
        .unwrap_err();
    let text = transcript.into_text();
    assert!(
        text.contains("webhook-signature: <redacted>") && text.contains("< HTTP/1.1 500"),
        "{text}"
    );
    assert!(
        text.contains(r#""body":"hello""#) && !text.contains("hunter2"),
        "{text}"
    );
}

fn web_push(listed: &[&str]) -> Vec<Sender> {
    let listed: Vec<OriginPattern> = listed.iter().map(|text| text.parse().unwrap()).collect();
    Sender::per_origin(Arc::new(Minimal::default()), http(), TIMEOUT, &listed)
}

#[test]
fn each_endpoint_has_at_most_one_sender_and_browsers_get_no_silent_push() {
    let senders = web_push(&[
        "https://web.push.apple.com",
        "https://*.example.com",
        "https://jmt17.google.com",
    ]);
    assert_eq!(senders.len(), 7);
    for (endpoint, expected) in [
        (
            "https://jmt17.google.com/a",
            Some(("https://jmt17.google.com", false)),
        ),
        (
            "https://fcm.googleapis.com/a",
            Some(("https://fcm.googleapis.com", false)),
        ),
        (
            "https://web.push.apple.com/a",
            Some(("https://web.push.apple.com", false)),
        ),
        (
            "https://a.notify.windows.com/a",
            Some(("https://*.notify.windows.com", false)),
        ),
        (
            "https://ntfy.example.com/a",
            Some(("https://*.example.com", true)),
        ),
        ("https://storage.googleapis.com/a", None),
        ("http://fcm.googleapis.com/a", None),
    ] {
        let serving = senders
            .iter()
            .filter(|sender| sender.serves(&Device::new("webpush", endpoint)));
        let found = serving.map(|sender| (sender.origin().unwrap(), sender.withdraws(Withdrawal::Read)));
        let expected = expected.map(|(origin, withdraws)| (origin.to_owned(), withdraws));
        assert_eq!(found.collect::<Vec<_>>(), Vec::from_iter(expected), "{endpoint}");
    }
}

#[tokio::test]
async fn a_refused_endpoint_is_rejected_with_its_rule_and_opens_no_connection() {
    let server = Server::http1(|_, _| ready(reply("200", ""))).await;
    let port = server.url.rsplit(':').next().unwrap();
    let senders = web_push(&[&server.url, &format!("https://*.push.localhost:{port}")]);
    for (origin, rule) in [
        ("http://localhost", "is not https"),
        ("https://localhost", "is not allowed"),
        ("https://127.0.0.1", "not public"),
        ("https://a.push.localhost", "not public"),
        ("http://ann@127.0.0.1", "user name"),
    ] {
        let verdicts = senders[0]
            .send(&[push(&format!("{origin}:{port}/hunter2"), "", "")])
            .await;
        let text = format!("{verdicts:?}");
        assert!(
            text.contains("Rejected") && text.contains(rule) && !text.contains("hunter2"),
            "{text}"
        );
    }
    let (listed, transcript) = (
        push(&format!("{}/hunter2", server.url), "", ""),
        Transcript::default(),
    );
    assert_eq!(
        senders[0].test(&listed, &transcript).await,
        Ok(vec![Verdict::Accepted])
    );
    assert!(
        transcript
            .into_text()
            .starts_with(&format!("> POST {}/<redacted>\n", server.url))
    );
    assert_eq!(server.connections(), 1);
}

#[tokio::test]
async fn an_unreachable_host_under_a_wildcard_does_not_fail_its_pattern() {
    // The proxy closes each connection, so the name is never resolved.
    let proxy = Server::start(|_, _| ready(None)).await;
    let http = Config::new(
        Some(&proxy.url.parse().unwrap()),
        None,
        Proxy::parse(&proxy.url).unwrap(),
    );
    let listed = ["https://*.push.invalid".parse().unwrap()];
    let senders = Sender::per_origin(Arc::new(Minimal::default()), http.unwrap(), TIMEOUT, &listed);
    let pushes = vec![push("https://invented.push.invalid/a", "", ""); 3];
    let sender = senders
        .iter()
        .find(|sender| sender.serves(&pushes[0].registration))
        .unwrap();
    assert_eq!(sender.send(&pushes).await, Ok(vec![Verdict::Retry; 3]));
    let tested = sender.test(&pushes[0], &Transcript::default()).await.unwrap();
    let start = format!(
        "cannot connect: https://invented.push.invalid through the proxy {}: ",
        proxy.url
    );
    assert!(
        matches!(&tested[0], Verdict::Failed(failure) if failure.reason.starts_with(&start)),
        "{tested:?}"
    );
}
