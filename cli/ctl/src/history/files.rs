//! Streams attachments between a local directory and the cluster's file store.

use std::cell::OnceCell;
use std::fs::{File, Metadata};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use http_body_util::StreamBody;
use hyper::body::Frame;
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE};
use hyper::{Method, StatusCode};
use serde_json::{Value, json};
use throng_http::Proxy;
use throng_output::failure::Failure;
use throng_output::output;
use throng_server::http_client;
use tokio::time::timeout;
use url::Url;

use super::structure::{items, text};
use crate::bulk::client::{Backoff, Client};

const CHUNK_BYTES: u64 = 128 * 1024;

/// A download fails after this time without progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// An upload may take [`STALL_TIMEOUT`], and a second for each of these many bytes.
const UPLOAD_BYTES_PER_S_MIN: u64 = 32 * 1024;

/// Media types by extension, as `extension=type`. Any other file has [`ANY_TYPE`].
const MEDIA_TYPES: &str = "aac=audio/aac avif=image/avif csv=text/csv flac=audio/flac gif=image/gif heic=image/heic jpeg=image/jpeg \
    jpg=image/jpeg json=application/json m4a=audio/mp4 mov=video/quicktime mp3=audio/mpeg mp4=video/mp4 ogg=audio/ogg pdf=application/pdf \
    png=image/png txt=text/plain wav=audio/wav webm=video/webm webp=image/webp zip=application/zip";
const ANY_TYPE: &str = "application/octet-stream";

/// The JSON that describes a transferred file; `None` if it was left out.
type TransferResult = Result<Option<Value>, Failure>;

/// The files of one directory.
#[derive(Debug)]
pub struct Files {
    /// Without symbolic links.
    dir: PathBuf,
    /// The size of the largest file that the cluster takes.
    pub bytes_max: u64,
    /// Built for the store's first URL.
    http: OnceCell<reqwest::Client>,
}

impl Files {
    pub fn new(dir: &Path) -> Result<Self, Failure> {
        // The parent of a bare file name is empty.
        let canonical = Path::new(".").join(dir).canonicalize();
        Ok(Self {
            dir: canonical.map_err(|error| Failure::io("opening the directory", dir, &error))?,
            bytes_max: u64::MAX,
            http: OnceCell::new(),
        })
    }

    /// Whether `path` can be uploaded.
    pub fn can_upload(&self, path: &str) -> bool {
        self.find(path).is_some()
    }

    /// Uploads an entry of a message's `files` as the app, and returns its attachment; `None` if it is missing or unacceptable.
    pub async fn upload(&self, client: &Client<'_>, channel_path: &str, entry: &Value) -> TransferResult {
        let Some(mut attachment) = self.store(client, channel_path, entry).await? else {
            return Ok(None);
        };
        let file_name = text(&entry["path"]).rsplit('/').next();
        attachment["name"] = json!(entry["name"].as_str().or(file_name));
        for field in ["width", "height", "duration_ms"] {
            attachment[field] = entry[field].clone();
        }
        if let Some(thumbnail) = self.store(client, channel_path, &entry["thumbnail"]).await? {
            attachment["thumbnail"] = thumbnail["id"].clone();
        }
        Ok(Some(attachment))
    }

    /// Downloads an upload of a message, and returns its `path` and the `media_type` that the store gives it; `None` if it is gone.
    pub async fn download(
        &self,
        client: &Client<'_>,
        message_path: &str,
        id: &Value,
        path: &str,
    ) -> TransferResult {
        let target = self.dir.join(path);
        let mut backoff = None;
        let unwritable = |error: io::Error| Failure::io("writing an attachment", &target, &error);
        loop {
            // URLs expire, so each attempt gets its own.
            let urls = client.find(&format!("{message_path}/files")).await?;
            let urls = urls.unwrap_or_default();
            let Some(signed) = items(&urls["files"]).iter().find(|file| file["id"] == *id) else {
                return Ok(None);
            };
            let request = self.request(Method::GET, text(&signed["url"]))?;
            let reason = match within_timeout(request.send()).await {
                Ok(response) if response.status() == StatusCode::NOT_FOUND => return Ok(None),
                Ok(mut response) if response.status() == StatusCode::OK => {
                    let mut file = File::create(&target).map_err(unwritable)?;
                    let header = response.headers().get(CONTENT_TYPE);
                    let media_type = json!(header.and_then(|value| value.to_str().ok()));
                    loop {
                        match within_timeout(response.chunk()).await {
                            Ok(Some(chunk)) => file.write_all(&chunk).map_err(unwritable)?,
                            Ok(None) => return Ok(Some(json!({ "path": path, "media_type": media_type }))),
                            Err(reason) => break reason,
                        }
                    }
                }
                Ok(response) => format!("the response is {}", response.status()),
                Err(reason) => reason,
            };
            back_off(client, &mut backoff, path, &reason).await?;
        }
    }

    /// The real path and the size of a regular file inside the directory, unless it is empty or too large.
    fn find(&self, path: &str) -> Option<(PathBuf, u64)> {
        let path = self.dir.join(path).canonicalize().ok()?;
        let size = path.metadata().ok().filter(Metadata::is_file)?.len();
        (path.starts_with(&self.dir) && (1..=self.bytes_max).contains(&size)).then_some((path, size))
    }

    /// Uploads the file of an entry or a thumbnail, and returns its `id`, `size` and `media_type`.
    async fn store(&self, client: &Client<'_>, channel_path: &str, entry: &Value) -> TransferResult {
        let name = text(&entry["path"]);
        let Some((path, size)) = self.find(name) else {
            return Ok(None);
        };
        let guessed = media_type(text(&entry["name"])).or(media_type(name));
        let media_type = entry["media_type"].as_str().or(guessed).unwrap_or(ANY_TYPE);
        let id = rand::random::<u64>().max(1).to_string();
        let route = format!("{channel_path}/uploads/{id}");
        let mut upload = json!({ "size": size, "media_type": media_type });
        let mut backoff = None;
        let mut failure = None::<String>;
        loop {
            let state: Value = match client.call_path(Method::PUT, &route, upload.to_string()).await? {
                Err(refusal) if matches!(refusal.name(), "invalid_field" | "message_too_large") => {
                    output::note(format_args!("dropped {name}: {}", refusal.failure.what));
                    return Ok(None);
                }
                state => state?,
            };
            // Only the cluster's answer counts, because an attempt that seemed to fail may have arrived.
            if state["stored"] == true {
                upload["id"] = id.into();
                return Ok(Some(upload));
            }
            if let Some(reason) = &failure {
                back_off(client, &mut backoff, name, reason).await?;
            }
            let file = File::open(&path).map_err(|error| Failure::io("reading a file", &path, &error))?;
            let mut request = self.request(Method::PUT, text(&state["url"]))?;
            for (header, value) in state["headers"].as_object().into_iter().flatten() {
                request = request.header(header, text(value));
            }
            request = request.header(CONTENT_LENGTH, size).body(chunks(file.take(size)));
            let deadline = STALL_TIMEOUT + Duration::from_secs(size / UPLOAD_BYTES_PER_S_MIN);
            failure = Some(match request.timeout(deadline).send().await {
                Ok(response) => format!("the file is not stored after {}", response.status()),
                Err(error) => describe(error),
            });
        }
    }

    fn request(&self, method: Method, url: &str) -> Result<reqwest::RequestBuilder, Failure> {
        let invalid = |_| Failure::new("a URL is invalid", "the file store", "check its settings");
        let url = Url::parse(url).map_err(invalid)?;
        let http = match self.http.get() {
            Some(http) => http,
            None => {
                let built = http_client::build(&url, None, Proxy::FromEnvironment)?;
                self.http.get_or_init(|| built)
            }
        };
        Ok(http.request(method, url))
    }
}

fn media_type(name: &str) -> Option<&'static str> {
    let (_, extension) = name.rsplit_once('.')?;
    let mut pairs = MEDIA_TYPES.split(' ').filter_map(|pair| pair.split_once('='));
    pairs.find_map(|(known, media_type)| known.eq_ignore_ascii_case(extension).then_some(media_type))
}

fn chunks(mut file: io::Take<File>) -> reqwest::Body {
    let frames = std::iter::from_fn(move || {
        let mut chunk = Vec::new();
        match (&mut file).take(CHUNK_BYTES).read_to_end(&mut chunk) {
            Ok(0) => None,
            read => Some(read.map(|_| Frame::data(Bytes::from(chunk)))),
        }
    });
    reqwest::Body::wrap(StreamBody::new(stream::iter(frames)))
}

/// The patience counts from the first failure, because one attempt may rightly take longer.
async fn back_off(
    client: &Client<'_>,
    retry_state: &mut Option<Backoff>,
    location: &str,
    reason: &str,
) -> Result<(), Failure> {
    let failure = Failure::new(
        format!("the file store has failed: {reason}"),
        location,
        "check the store",
    );
    let backoff = retry_state.get_or_insert_with(Backoff::start);
    client.back_off(backoff, failure, Duration::ZERO).await
}

async fn within_timeout<T>(step: impl Future<Output = reqwest::Result<T>>) -> Result<T, String> {
    match timeout(STALL_TIMEOUT, step).await {
        Ok(result) => result.map_err(describe),
        Err(_) => Err(format!("no data for {} s", STALL_TIMEOUT.as_secs())),
    }
}

/// The root cause. It omits the URL, which grants access to the file.
fn describe(error: reqwest::Error) -> String {
    let error = error.without_url();
    let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |cause| (*cause).source());
    causes.last().map(|cause| cause.to_string()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn only_regular_files_inside_the_directory_are_found() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("in");
        let outside = root.path().join("inner");
        fs::create_dir(&dir).unwrap();
        for (path, content) in [
            (outside.clone(), "x"),
            (dir.join("a"), "x"),
            (dir.join("empty"), ""),
        ] {
            fs::write(path, content).unwrap();
        }
        symlink("a", dir.join("alias")).unwrap();
        symlink(&outside, dir.join("leak")).unwrap();
        let files = Files::new(&dir).unwrap();
        assert!(files.can_upload("a") && files.can_upload("alias"));
        for path in [
            "",
            "missing",
            "empty",
            "leak",
            "../inner",
            outside.to_str().unwrap(),
        ] {
            assert!(!files.can_upload(path), "{path}");
        }
    }

    #[test]
    fn the_last_extension_gives_the_media_type_in_any_case() {
        let found = ["a.txt.JPG", "a.png", "png", "a.exe"].map(media_type);
        assert_eq!(found, [Some("image/jpeg"), Some("image/png"), None, None]);
    }
}
