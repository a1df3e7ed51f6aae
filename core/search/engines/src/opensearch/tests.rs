//! The responses of proxies and of a failing OpenSearch, from a scripted server.

use throng_http::{Config, NetworkScope, Proxy, Versions};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use super::*;
use crate::tests::{SHARD, batch, document, find, lookup};

type Bodies = Arc<Mutex<Vec<String>>>;

/// An engine whose server records each request's body, and answers it with a status and a body. Status 0 closes the connection.
async fn served_by(answer: impl Fn(&str) -> (u16, String) + Send + 'static) -> (OpenSearch, Bodies) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = Url::parse(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
    let config = Config::new(Some(&url), None, Proxy::Never).unwrap();
    let client = Client::new(&config, Versions::Http1, NetworkScope::Any).unwrap();
    let bodies = Bodies::default();
    let recorded = Arc::clone(&bodies);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut stream = BufReader::new(stream);
            let mut line = String::new();
            let mut length = 0;
            while stream.read_line(&mut line).await.unwrap() > 2 {
                if let Some(value) = take(&mut line).strip_prefix("content-length:") {
                    length = value.trim().parse().unwrap();
                }
            }
            let mut body = String::new();
            (&mut stream)
                .take(length)
                .read_to_string(&mut body)
                .await
                .unwrap();
            let (status, text) = answer(&body);
            recorded.lock().push(body);
            if status > 0 {
                let response = format!("HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n{text}");
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        }
    });
    let credentials = Some(("secret-user", "secret"));
    (OpenSearch::new(client, &url, "test", credentials), bodies)
}

/// Answers a bulk request above `limit` with `status` and HTML, and applies the others.
fn limited(limit: usize, status: u16) -> impl Fn(&str) -> (u16, String) {
    move |body| {
        let items = vec![json!({"index": {"status": 201}}); body.matches("\"_id\"").count()];
        match body.len() > limit {
            true => (status, "<html>Too large</html>".to_owned()),
            false => (200, json!({"items": items}).to_string()),
        }
    }
}

/// Ten documents of 15 KB, and 1,000 deletions.
fn large_batch() -> Batch {
    let text = format!("first {} last", "to ".repeat(5_000));
    batch(1, |update| {
        update.added = (1..=10).map(|seq| document(seq, &text)).collect();
        update.removed = (11..=1_010).map(Seq).collect();
    })
}

#[tokio::test]
async fn an_index_of_an_older_or_newer_build_is_lost() {
    for (format, is_lost) in [("v1", true), (FORMAT, false), ("v999", true)] {
        let aliases = json!({"test-shard-7": {"aliases": {format!("test-shard-7-{format}"): {}}}});
        let (engine, _) = served_by(move |_| (200, aliases.to_string())).await;
        let opened = engine.open(SHARD, false).await;
        assert_eq!(matches!(opened, Err(EngineError::Lost(_))), is_lost, "{format}");
    }
}

#[tokio::test]
async fn a_request_above_a_size_limit_is_split_and_the_limit_is_remembered() {
    for (status, limit, whole) in [
        (413, 40_000, 10),
        (0, 40_000, 10),
        (502, 40_000, 10),
        (413, 9_000, 0),
    ] {
        let (engine, bodies) = served_by(limited(limit, status)).await;
        engine.write(SHARD, large_batch()).await.unwrap();
        let mut accepted = take(&mut *bodies.lock());
        accepted.retain(|body| body.len() <= limit);
        assert!(
            accepted
                .iter()
                .all(|body| body.starts_with(r#"{"index":{"_id":"marker-"#))
        );
        let counts = ["first ", "last\"", "\"delete\""].map(|it| accepted.concat().matches(it).count());
        assert_eq!(counts, [10, whole, 1_000], "{status} above {limit}");
        assert!(accepted.last().unwrap().contains("watermark-1"));

        engine.write(SHARD, large_batch()).await.unwrap();
        let refused = bodies.lock().iter().filter(|body| body.len() > limit).count();
        assert_eq!(refused, 10 - whole, "{status} above {limit}");
    }
}

#[tokio::test]
async fn an_outage_cuts_no_message_and_leaves_no_limit() {
    for status in [0, 502] {
        let (engine, bodies) = served_by(limited(0, status)).await;
        engine.write(SHARD, large_batch()).await.unwrap_err();
        assert!(bodies.lock().iter().all(|body| body.contains("last\"")));
        assert_eq!(*engine.size_limit.lock(), None);
    }
}

#[tokio::test]
async fn a_refusal_of_plain_http_suggests_tls() {
    for status in [0, 400] {
        let (engine, _) = served_by(move |_| (status, "<html>".to_owned())).await;
        let shown = engine.open(SHARD, false).await.unwrap_err().to_string();
        assert!(shown.ends_with("may need https://"), "{shown}");
    }
}

#[tokio::test]
async fn a_prefix_expands_to_no_term_of_another_group() {
    let (engine, bodies) = served_by(limited(usize::MAX, 0)).await;
    let scopes = ["own", "other"].map(|name| Scope(name.to_owned()));
    for scope in &scopes {
        let batch = batch(1, |update| update.added.push(document(1, "a xylophone")));
        let scopes = BTreeMap::from([(ChannelNumber(1), scope.clone())]);
        engine.write_scoped(SHARD, batch, scopes).await.unwrap();
    }
    let [own, _] = scopes;
    // The server's response is none to a search.
    let found = engine.find_scoped(SHARD, lookup("xyl* \"a xylophone\""), own);
    found.await.unwrap_err();
    let bodies = bodies.lock().concat();
    let values = bodies.split("\"terms\":\"").skip(1);
    let values: Vec<&str> = values.filter_map(|rest| rest.split('"').next()).collect();
    let [own, other, phrase, prefix] = values[..] else {
        panic!("{values:?}");
    };
    let expands_to = |terms: &str| terms.split(' ').any(|term| term.starts_with(prefix));
    assert_eq!((phrase, expands_to(own), expands_to(other)), (own, true, false));
}

#[test]
fn the_largest_query_needs_no_splitting() {
    let mut largest = lookup(&"\u{fdfa}".repeat(85));
    largest.channels = vec![ChannelNumber(1); throng_protocol::limits::SEARCH_CHANNELS_MAX];
    assert!(search_for(&largest, &Scope::default()).to_string().len() < REQUEST_BYTES_MIN - 1_024);
}

#[tokio::test]
async fn an_index_gets_a_copy_per_balanced_zone_or_shows_why_it_cannot_be_created() {
    let (engine, _) = served_by(|body| {
        let (kind, reason) = match body {
            "" => ("index_not_found_exception", ""),
            _ if body.contains("\"0-2\"") => ("validation_exception", "maximum shards\nopen"),
            _ => (
                "validation_exception",
                "a multiple of total awareness attributes [3];",
            ),
        };
        (
            400,
            json!({"error": {"type": kind, "reason": reason}}).to_string(),
        )
    })
    .await;
    let shown = engine.open(SHARD, true).await.unwrap_err().to_string();
    assert!(
        shown.ends_with("validation_exception (maximum shards open)"),
        "{shown}"
    );
}

#[tokio::test]
async fn an_error_stops_the_watermarks_and_shows_no_text_or_credential() {
    let error = |kind: &str, reason: &str| json!({"type": kind, "reason": reason});
    let nested = |cause| json!({"type": "outer", "reason": "secret", "failed_shards": [{"reason": cause}]});
    for (error, expected) in [
        (error("index_not_found_exception", ""), "must be rebuilt"),
        (error("cluster_block_exception", "disk full"), "(disk full)"),
        (
            error("security_exception", "no [x] and User [name=secret-user]"),
            "(no [x])",
        ),
        (
            nested(error("rejected_execution_exception", "secret")),
            "outer: rejected_execution_exception",
        ),
        (
            nested(error("a", "secret: 'search.allow_expensive_queries'")),
            "a prefix needs",
        ),
    ] {
        let item = json!({"status": 429, "error": error});
        let items = json!({"items": [{"index": {"status": 201}}, {"delete": item}]});
        let (engine, bodies) = served_by(move |body| match body.contains("marker") {
            true => (200, items.to_string()),
            false => (429, item.to_string()),
        })
        .await;
        let written = engine.write(SHARD, batch(1, |update| update.removed.push(Seq(1))));
        let errors = [
            written.await.unwrap_err(),
            find(&engine, "", |_| {}).await.unwrap_err(),
        ];
        assert_eq!(bodies.lock().len(), 2);
        for shown in errors.map(|error| format!("{error} {engine:?}")) {
            assert!(shown.contains(expected), "{shown}");
            assert!(!shown.contains("secret") && !shown.contains("Basic"), "{shown}");
        }
    }
}
