//! Both stores of attachments, through their presigned URLs.

use std::net::SocketAddr;
use std::path::Path;

use reqwest::{Client, Response, Url};
use throng_files::{Directory, Store, Variables};
use throng_http::{Config, Proxy};
use throng_protocol::cluster::files::FileStore as _;
use throng_s3_store::{Action, KEY_ID, SECRET, response, serve, serve_with};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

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
        for refused in [expired, url.replace("/1/a", "/1/b"), url.replace("png", "gif")] {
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
    let lax = serve_with(folder.path(), "chat", |request| {
        match request.method() == "PUT" || (request.method() == "GET" && request.uri().query().is_none()) {
            true => Action::ServeThenRespond(response(200, &[], "")),
            false => Action::Serve,
        }
    });
    let lax = lax.await.unwrap();
    let other = format!("http://{}", directory(&folder.path().join("other")).await.1);
    for (url, public_endpoint, expected) in [
        ("s3://chat/a", None, "wrong length,wrong type,second PUT,private"),
        ("s3://none/a", None, "NoSuchBucket,NoSuchBucket"),
        ("s3://chat/a", Some(other.as_str()), "signed PUT with 403"),
    ] {
        let found = s3(lax, url, public_endpoint).probe(&[]).await.unwrap();
        assert_eq!(found.len(), expected.split(',').count(), "{found:?}");
        for (text, words) in found.iter().zip(expected.split(',')) {
            assert!(text.contains(words), "{text}");
        }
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
