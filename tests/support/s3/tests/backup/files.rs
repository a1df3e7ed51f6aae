//! Both stores of attachments, through their presigned URLs.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reqwest::{Client, Response, Url};
use throng_files::{Directory, Store, Variables};
use throng_http::{Config, Proxy};
use throng_protocol::cluster::files::FileStore as _;
use throng_s3_store::{Action, KEY_ID, Request, SECRET, error, response, serve, serve_with};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

fn s3(address: SocketAddr, url: &str, public_endpoint: Option<&str>) -> Store {
    let lookup = |name: &str| match name {
        "AWS_ENDPOINT_URL" => Some(format!("http://{address}")),
        "AWS_ACCESS_KEY_ID" => Some(KEY_ID.to_owned()),
        "AWS_SECRET_ACCESS_KEY" => Some(SECRET.to_owned()),
        _ => None,
    };
    Store::s3(url, public_endpoint, Variables(&lookup)).expect("configured")
}

async fn directory(path: &Path) -> (Store, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("a port");
    let directory = Directory::create(path).expect("created");
    tokio::spawn(throng_files::serve(listener, directory));
    let store = Store::directory(path, &format!("http://{address}"));
    (store.expect("opened"), address)
}

fn client(url: &str) -> Client {
    let config = Config::new(Url::parse(url).ok().as_ref(), None, Proxy::Never);
    config.expect("no TLS").streaming_client().expect("a client")
}

async fn get(url: &str, range: Option<&str>) -> Response {
    let request = range
        .into_iter()
        .fold(client(url).get(url), |get, range| get.header("range", range));
    request.send().await.expect("a response")
}

async fn put(store: &Store, key: &str, data: &[u8]) -> u16 {
    let upload = store
        .sign_upload(key, data.len() as u64, "text/html", 600)
        .await
        .expect("signed");
    let request = client(&upload.url).put(&upload.url).body(data.to_vec());
    let request = upload
        .headers
        .iter()
        .fold(request, |put, (name, value)| put.header(name, value));
    // Not signed, so any sender can add it.
    let request = request.header("content-encoding", "gzip");
    request.send().await.expect("a response").status().as_u16()
}

#[tokio::test]
async fn both_stores_keep_serve_list_and_delete_objects() {
    let (bucket, local) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let remote = s3(
        serve(bucket.path(), "chat").await.unwrap(),
        "s3://chat/eu/town/",
        None,
    );
    let data: Vec<u8> = (0..600_000_u32).map(|n| (n % 251) as u8).collect();
    // The mock has no CORS rule.
    for (store, problems) in [(remote, 1), (directory(local.path()).await.0, 0)] {
        let found = store.probe(&["http://localhost:5173".to_owned()]).await.unwrap();
        assert_eq!(found.len(), problems, "{found:?}");
        assert!(found.iter().all(|text| text.contains("CORS")), "{found:?}");
        for key in ["1/c", "1/a", "1/b", "10/a"] {
            assert_eq!(put(&store, key, &data).await, 200);
        }
        assert_eq!(put(&store, "1/a", &data).await, 412);
        let page = store.list("1", "1/a", 1).await.unwrap();
        assert_eq!(page, [("1/b".to_owned(), 600_000)]);
        assert_eq!(store.list("1", "", 9).await.unwrap().len(), 3);
        assert!(store.list("probe", "", 9).await.unwrap().is_empty());
        for (given, served, how) in [
            ("image/svg+xml", "application/octet-stream", "attachment"),
            ("Image/PNG", "image/png", "inline"),
        ] {
            let url = store.sign_download("1/a", given, "\"é\" +\n", 600).await;
            let whole = get(&url.unwrap(), None).await;
            let disposition = format!("{how}; filename*=UTF-8''%22%C3%A9%22%20%2B%0A");
            assert_eq!(whole.headers()["content-type"], served);
            assert!(problems == 0 || whole.headers()["cache-control"] == "private, max-age=600");
            assert_eq!(whole.headers()["content-disposition"], disposition);
            let encoding = whole.headers().get("content-encoding");
            assert!(encoding.is_none_or(|encoding| encoding == "identity"));
            assert!(whole.bytes().await.unwrap() == data);
        }
        let url = store.sign_download("1/a", "image/png", "a", 600).await.unwrap();
        for (range, first, last) in [("5-9", 5, 9), ("7-", 7, 599_999), ("-3", 599_997, 599_999)] {
            let partial = get(&url, Some(&format!("bytes={range}"))).await;
            let served = format!("bytes {first}-{last}/600000");
            assert_eq!(partial.headers()["content-range"], served);
            assert!(partial.bytes().await.unwrap() == data[first..=last]);
        }
        assert_eq!(get(&url, Some("bytes=600000-")).await.status(), 416);
        let expired = store.sign_download("1/a", "image/png", "a", 0).await.unwrap();
        for refused in [
            expired,
            url.replace("/1/a", "/1/b"),
            url.replace("inline", "other"),
        ] {
            assert!(get(&refused, None).await.status().is_client_error());
        }
        assert_eq!(store.delete("1/a").await.and(store.delete("1/a").await), Ok(()));
        assert_eq!(get(&url, None).await.status(), 404);
    }
    assert!(bucket.path().join("chat/eu/town/1/b").exists() && local.path().join("objects/1/b").exists());
}

#[tokio::test]
async fn the_probe_reports_a_lax_store_a_missing_bucket_and_a_wrong_public_endpoint() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().to_owned();
    let lax = serve_with(folder.path(), "chat", move |request| {
        // This store accepts any upload, also one that the server behind it refuses.
        if request.method() == "PUT" {
            let object = root.join(&request.uri().path()[1..]);
            std::fs::create_dir_all(object.parent().unwrap()).unwrap();
            std::fs::write(object, request.body()).unwrap();
        }
        match request.method() == "PUT" || (request.method() == "GET" && request.uri().query().is_none()) {
            true => Action::ServeThenRespond(response(200, &[], "")),
            false => Action::Serve,
        }
    });
    let lax = lax.await.unwrap();
    let other = format!("http://{}", directory(&folder.path().join("other")).await.1);
    for (url, public_endpoint, expected) in [
        ("s3://chat/a", None, "second PUT,wrong length,wrong type,private"),
        ("s3://none/a", None, "NoSuchBucket"),
        (
            "s3://chat/a",
            Some(other.as_str()),
            "second PUT,signed PUT with 403",
        ),
    ] {
        let found = s3(lax, url, public_endpoint).probe(&[]).await.unwrap();
        assert_eq!(found.len(), expected.split(',').count(), "{found:?}");
        for (text, words) in found.iter().zip(expected.split(',')) {
            assert!(text.contains(words), "{text}");
        }
    }
}

/// A provider as its documents describe it. It checks no signature.
#[derive(Clone, Copy, Default)]
struct Provider {
    /// The header that forbids an overwrite, and the status of the refusal.
    condition: (&'static str, u16),
    /// The unsigned header that it obeys.
    copies_by: &'static str,
    /// Whether it refuses that header if the URL lists it as signed.
    honours_guard: bool,
    /// The headers of every response.
    announces: &'static [(&'static str, &'static str)],
    keeps_generations: bool,
}

impl Provider {
    fn respond(self, request: &Request, objects: &mut BTreeMap<String, String>) -> hyper::Response<String> {
        let (key, query) = (request.uri().path(), request.uri().query().unwrap_or_default());
        let header = |name: &str| {
            request
                .headers()
                .get(name)
                .map(|value| value.to_str().expect("ASCII"))
        };
        let sets_type = query.contains("response-content-type");
        let respond = |status, body: &str| {
            let length = body.len().to_string();
            let usual = [
                (
                    "content-type",
                    if sets_type {
                        "application/octet-stream"
                    } else {
                        "image/png"
                    },
                ),
                ("content-disposition", "attachment"),
                ("content-length", &length),
                ("etag", "1"),
            ];
            response(status, &[&usual, self.announces].concat(), body)
        };
        let (condition, conflict) = self.condition;
        let is_guarded = self.honours_guard && query.contains(self.copies_by);
        match request.method().as_str() {
            "PUT" if header("if-none-match").is_some() && condition != "if-none-match" => {
                error(400, "NotImplemented")
            }
            "PUT" if header("x-goog-if-generation-match").is_some() && !query.contains("GOOG4-") => {
                error(400, "ExcessHeaderValues")
            }
            "PUT" if request.body().len() > 6 || header("content-type") == Some("text/html") => {
                error(403, "SignatureDoesNotMatch")
            }
            "PUT" if is_guarded && header(self.copies_by).is_some() => error(403, "SignatureDoesNotMatch"),
            "PUT" if header(condition).is_some() && objects.contains_key(key) => {
                error(conflict, "FileAlreadyExists")
            }
            "PUT" => {
                let copy = header(self.copies_by).and_then(|source| objects.get(source).cloned());
                objects.insert(
                    key.to_owned(),
                    copy.unwrap_or_else(|| String::from_utf8_lossy(request.body()).into()),
                );
                respond(200, "")
            }
            "DELETE" => respond(204, &objects.remove(key).unwrap_or_default()[..0]),
            "GET" if query.contains("list-type") => respond(200, "<ListBucketResult></ListBucketResult>"),
            "GET" if query.is_empty() || sets_type && condition.contains("oss") => {
                error(400, "InvalidRequest")
            }
            "GET" if query.contains("generation=7") && self.keeps_generations => respond(200, ""),
            _ => objects
                .get(key)
                .map_or_else(|| error(404, "NoSuchKey"), |body| respond(200, body)),
        }
    }
}

#[tokio::test]
async fn a_node_finds_the_headers_the_hazards_and_the_versioning_of_each_provider() {
    let with = |header, status| Provider {
        condition: (header, status),
        copies_by: "none",
        ..Provider::default()
    };
    let (s3_api, oss) = (with("if-none-match", 412), with("x-oss-forbid-overwrite", 409));
    let google = Provider {
        announces: &[("x-goog-generation", "7")],
        ..with("x-goog-if-generation-match", 412)
    };
    let marks = |announces| Provider { announces, ..s3_api };
    let (marker, version) = ("x-amz-delete-marker", "x-amz-version-id");
    for (provider, problem) in [
        (oss, ""),
        (with("x-cos-forbid-overwrite", 409), ""),
        (google, ""),
        (
            Provider {
                keeps_generations: true,
                ..google
            },
            "versioning",
        ),
        // R2, a suspended bucket and a versioned one.
        (marks(vec![(version, "1")].leak()), ""),
        (marks(vec![(version, "null"), (marker, "true")].leak()), ""),
        (marks(vec![(version, "1"), (marker, "true")].leak()), "versioning"),
        (
            Provider {
                copies_by: "x-amz-copy-source",
                ..s3_api
            },
            "unsigned copy header",
        ),
        (
            Provider {
                copies_by: "x-oss-copy-source",
                ..oss
            },
            "unsigned copy header",
        ),
        (
            Provider {
                copies_by: "x-oss-copy-source",
                honours_guard: true,
                ..oss
            },
            "",
        ),
        (with("none", 0), "400 Bad Request: NotImplemented"),
    ] {
        let (folder, objects) = (tempfile::tempdir().unwrap(), Mutex::default());
        let hook = move |request: &Request| Action::Respond(provider.respond(request, &mut objects.lock()));
        let store = s3(
            serve_with(folder.path(), "chat", hook).await.unwrap(),
            "s3://chat/a",
            None,
        );
        let found = store.probe(&[]).await.unwrap();
        assert_eq!(
            found.len(),
            usize::from(!problem.is_empty()),
            "{problem}: {found:?}"
        );
        assert!(found.concat().contains(problem), "{found:?}");
        assert_eq!(store.is_unsafe(), problem.contains("copy"));
        let upload = store.sign_upload("1/a", 1, "a/b", 60).await;
        let header = upload.map_or("none".to_owned(), |mut upload| upload.headers.pop().unwrap().0);
        assert_eq!(header, provider.condition.0);
    }
}

#[tokio::test]
async fn a_guard_outlasts_refused_copies_and_the_probe_finds_a_public_endpoint_without_one() {
    let provider = Provider {
        condition: ("if-none-match", 412),
        copies_by: "x-amz-copy-source",
        honours_guard: true,
        ..Provider::default()
    };
    let folder = tempfile::tempdir().unwrap();
    let (objects, blocks_copies) = (Arc::new(Mutex::default()), Arc::new(Mutex::new(false)));
    let serve = |provider: Provider| {
        let (objects, blocks_copies) = (Arc::clone(&objects), Arc::clone(&blocks_copies));
        serve_with(folder.path(), "chat", move |request: &Request| {
            if *blocks_copies.lock() && request.headers().contains_key(provider.copies_by) {
                return Action::Respond(error(403, "AccessDenied"));
            }
            Action::Respond(provider.respond(request, &mut objects.lock()))
        })
    };
    let lax = Provider {
        honours_guard: false,
        ..provider
    };
    let public = format!("http://{}", serve(lax).await.unwrap());
    let store = s3(serve(provider).await.unwrap(), "s3://chat/a", Some(&public));
    for copies_at_public_endpoint in [true, false] {
        let found = store.probe(&[]).await.unwrap();
        assert_eq!(found.len(), usize::from(copies_at_public_endpoint), "{found:?}");
        assert!(found.iter().all(|text| text.contains("can copy")), "{found:?}");
        let upload = store.sign_upload("1/a", 1, "a/b", 60).await.unwrap();
        assert!(upload.url.contains("x-amz-copy-source") && !store.is_unsafe());
        *blocks_copies.lock() = true;
    }
}

#[tokio::test]
async fn a_failed_upload_makes_a_node_test_a_replaced_store() {
    let (folder, objects) = (tempfile::tempdir().unwrap(), Mutex::default());
    let condition = Arc::new(Mutex::new("if-none-match"));
    let (current, (deleted, mut deletions)) = (Arc::clone(&condition), tokio::sync::watch::channel(()));
    let address = serve_with(folder.path(), "chat", move |request: &Request| {
        let provider = Provider {
            condition: (*current.lock(), 412),
            copies_by: "none",
            ..Provider::default()
        };
        // A test ends with its deletions.
        deleted.send_if_modified(|()| request.method() == "DELETE");
        Action::Respond(provider.respond(request, &mut objects.lock()))
    });
    let store = s3(address.await.unwrap(), "s3://chat/a", None);
    store.start_detection();
    deletions.changed().await.unwrap();
    *condition.lock() = "x-cos-forbid-overwrite";
    assert_eq!(put(&store, "1/a", b"a").await, 400);
    assert_eq!(store.size("1/a").await, Ok(None));
    let adapted = async {
        while put(&store, "1/a", b"a").await != 200 {
            deletions.changed().await.unwrap();
        }
    };
    let adapted = tokio::time::timeout(Duration::from_secs(120), adapted).await;
    adapted.expect("a test before the periodic one");
}

#[tokio::test]
async fn the_probe_passes_a_store_that_throttles_and_whose_public_endpoint_is_another_hosts_loopback() {
    let (folder, seen) = (tempfile::tempdir().unwrap(), Mutex::new(Vec::new()));
    let throttling = serve_with(folder.path(), "chat", move |request| {
        assert!(request.method() != "PUT" || request.headers()["connection"] == "close");
        let mut seen = seen.lock();
        seen.push(request.method().clone());
        // The first upload arrives, but its response is lost.
        match seen.iter().filter(|method| *method == "PUT").count() {
            1 => Action::ServeThenRespond(error(503, "SlowDown")),
            3 => Action::Respond(error(429, "TooManyRequests")),
            _ => Action::Serve,
        }
    });
    let reserved = TcpSocket::new_v4().unwrap();
    reserved.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let closed = format!("http://{}", reserved.local_addr().unwrap());
    let store = s3(throttling.await.unwrap(), "s3://chat/a", Some(&closed));
    assert_eq!(store.probe(&[]).await.unwrap(), [""; 0]);
}

#[tokio::test]
async fn only_a_seaweedfs_that_refuses_unsigned_headers_gets_upload_urls_before_it_can_write() {
    for (server, status, is_signed) in [
        ("SeaweedFS 4", 403, true),
        ("SeaweedFS 4", 404, false),
        ("Other", 403, false),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let hook = move |request: &Request| match request.method().as_str() {
            "PUT" => Action::Respond(error(507, "NoVolume")),
            "HEAD" if request.headers().contains_key("x-amz-copy-source") => {
                Action::Respond(error(status, ""))
            }
            "HEAD" => Action::Respond(response(404, &[("server", server)], "")),
            _ => Action::Serve,
        };
        let store = s3(
            serve_with(folder.path(), "chat", hook).await.unwrap(),
            "s3://chat/a",
            None,
        );
        assert!(store.probe(&[]).await.unwrap().concat().contains("NoVolume"));
        assert_eq!(store.sign_upload("1/a", 1, "a/b", 60).await.is_ok(), is_signed);
    }
}

#[tokio::test]
async fn a_stalled_or_cut_off_upload_leaves_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let (store, address) = directory(folder.path()).await;
    let unfinished = async |count: usize| {
        while folder.path().join("incoming").read_dir().unwrap().count() != count {
            tokio::task::yield_now().await;
        }
    };
    let url = store.sign_upload("1/a", 9, "image/png", 600).await.unwrap().url;
    let half = format!("PUT {url} HTTP/1.1\r\ncontent-type: image/png\r\ncontent-length: 9\r\n\r\nhalf");
    for is_stalled in [false, true] {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(half.as_bytes()).await.unwrap();
        unfinished(1).await;
        match is_stalled {
            true => tokio::time::pause(),
            false => stream.shutdown().await.unwrap(),
        }
        let _closed = stream.read_to_end(&mut Vec::new()).await;
        unfinished(0).await;
        assert!(!folder.path().join("objects/1/a").exists());
    }
}
