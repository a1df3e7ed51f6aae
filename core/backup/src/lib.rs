//! A backup as one object in an S3-compatible store, through `object_store`: a multipart upload that never overwrites, and a
//! resumable download. [`Bucket`] gives attachments and incremental backups the same configuration, credentials and errors.
//!
//! The futures are boxed, so that their bodies are compiled here and not in the caller's crate.

mod bucket;
mod config;
mod connector;
mod credentials;
mod error;
mod http_client;
mod request_error;

use std::io::{self, Read};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::LocalBoxFuture;
use hyper::StatusCode;
use hyper::header::{HeaderMap, HeaderValue, IF_NONE_MATCH};
use md5::{Digest as _, Md5};
use object_store::aws::AmazonS3;
use object_store::multipart::{MultipartStore as _, PartId};
use object_store::path::Path;
use object_store::{GetOptions, GetRange, GetResult, ObjectStore as _};
use tokio::time::timeout;

pub use self::bucket::Bucket;
use self::config::Config;
pub use self::config::{ADDRESSING_STYLE, VERIFY_ETAG, Variables};
use self::connector::{Connector, REQUEST_TIMEOUT, md5_of_etag};
pub use self::credentials::INSTANCE_CREDENTIALS;
pub use self::error::{Error, ErrorKind, TransferError};
use self::request_error::RequestError;

/// The prefix of an object's URL on the command line.
const SCHEME: &str = "s3://";

/// The size of a part; one part is in memory at a time. Stores require at least 5 MiB.
const PART_BYTES: u64 = 16 * 1024 * 1024;

/// Parts grow so that an object has at most this many; stores accept 10,000.
const PARTS_MAX: u64 = 9_000;

/// Consecutive interruptions without a new byte after which a download fails.
const STALLS_MAX: u32 = 3;

/// The upload id goes into the URL of every request, whose length is limited.
const UPLOAD_ID_BYTES_MAX: usize = 4_096;

/// The first pause between retries; later ones grow, with jitter.
const BACKOFF: Duration = Duration::from_secs(1);

/// The part after `s3://`. Schemes are case-insensitive.
pub fn strip_scheme(target: &str) -> Option<&str> {
    let (scheme, rest) = target.split_at_checked(SCHEME.len())?;
    scheme.eq_ignore_ascii_case(SCHEME).then_some(rest)
}

/// An object, which may not exist yet.
#[derive(Debug)]
pub struct Object {
    config: Config,
    store: AmazonS3,
    /// The same store with `If-None-Match: *`, for which the multipart API of `object_store` has no option.
    create_only: AmazonS3,
    /// A placeholder, which the [`Connector`] replaces.
    path: Path,
}

/// The result of a HEAD request.
#[derive(Debug, PartialEq, Eq)]
enum Presence {
    Present {
        etag: Option<String>,
    },
    Absent,
    /// The credentials may write but not read.
    Forbidden,
}

impl Object {
    /// The object at `s3://BUCKET/KEY`, configured by the environment. Sends no request.
    pub fn at(location: &str) -> Result<Self, Error> {
        Self::new(location, Variables(&|name| std::env::var(name).ok()), BACKOFF)
    }

    /// [`Self::at`] with another source of variables, and another first pause between retries.
    pub fn new(location: &str, variables: Variables<'_>, backoff: Duration) -> Result<Self, Error> {
        let config = Config::read(location, variables)?;
        let connector = Connector::new(&config, credentials::provider(&config, variables)?)?;
        let condition = HeaderMap::from_iter([(IF_NONE_MATCH, HeaderValue::from_static("*"))]);
        let store = |headers| {
            let store = connector.store(headers, backoff);
            store.map_err(|error| RequestError::from(error).explain(&config))
        };
        Ok(Self {
            store: store(HeaderMap::new())?,
            create_only: store(condition)?,
            path: Path::from("object"),
            config,
        })
    }

    /// Whether it is known to exist. Some credentials may write but not read.
    pub fn exists(&self) -> LocalBoxFuture<'_, Result<bool, Error>> {
        Box::pin(async move { Ok(matches!(self.presence().await?, Presence::Present { .. })) })
    }

    /// Starts a multipart upload. The object appears only when the upload is complete.
    pub fn begin(&self) -> LocalBoxFuture<'_, Result<Upload<'_>, Error>> {
        Box::pin(async move {
            let id = self.store.create_multipart(&self.path).await;
            let id = id.map_err(|error| self.explain(error))?;
            if id.is_empty() || id.len() > UPLOAD_ID_BYTES_MAX {
                return Err(self.explain(RequestError::Other(
                    "its response has no usable upload id".to_owned(),
                )));
            }
            Ok(Upload { object: self, id })
        })
    }

    /// Streams it to `sink`, and resumes an interrupted download. Returns its size.
    pub fn read<'a>(
        &'a self,
        sink: &'a mut dyn FnMut(&[u8]) -> io::Result<()>,
    ) -> LocalBoxFuture<'a, Result<u64, TransferError>> {
        Box::pin(async move {
            let first = self.get(GetOptions::default()).await;
            let mut response = first.map_err(|error| self.explain(error))?;
            let size = response.meta.size;
            let etag = response.meta.e_tag.clone();
            let mut received = 0;
            let mut stalls = 0;
            loop {
                let before = received;
                let mut body = response.into_stream();
                let cause = loop {
                    match timeout(REQUEST_TIMEOUT, body.next()).await {
                        Ok(Some(Ok(data))) => {
                            sink(&data).map_err(TransferError::Local)?;
                            received += data.len() as u64;
                        }
                        Ok(Some(Err(error))) => break RequestError::from(error).to_string(),
                        Ok(None) => break "the response ended early".to_owned(),
                        Err(_) => break "the store stopped sending".to_owned(),
                    }
                };
                if received >= size {
                    return Ok(received);
                }
                let interrupted = |cause: String| {
                    Error::new(
                        format!(
                            "the download stopped after {received} of {size} bytes, and cannot be resumed"
                        ),
                        self.config.url.as_str(),
                        "check the network, and run the command again",
                    )
                    .with_cause(cause)
                };
                stalls = if received > before { 0 } else { stalls + 1 };
                if stalls >= STALLS_MAX {
                    return Err(interrupted(cause).into());
                }
                let rest = GetOptions {
                    range: (received > 0).then_some(GetRange::Offset(received)),
                    if_match: etag.clone(),
                    ..GetOptions::default()
                };
                response = match self.get(rest).await {
                    Ok(rest) if rest.meta.size == size && rest.meta.e_tag == etag => rest,
                    Err(error) if error.status() != Some(StatusCode::PRECONDITION_FAILED) => {
                        return Err(interrupted(error.to_string()).into());
                    }
                    _ => return Err(interrupted("the object was replaced meanwhile".to_owned()).into()),
                };
            }
        })
    }

    async fn presence(&self) -> Result<Presence, Error> {
        let head = GetOptions {
            head: true,
            ..GetOptions::default()
        };
        let response = match self.get(head).await {
            // A response to HEAD has no body to name the cause, and one to GET has.
            Err(RequestError::Refused(refusal)) if refusal.may_be_misdirected() => {
                self.get(GetOptions::default()).await
            }
            response => response,
        };
        match response {
            Ok(found) => Ok(Presence::Present {
                etag: found.meta.e_tag,
            }),
            Err(error) => match error.status() {
                Some(StatusCode::NOT_FOUND) => Ok(Presence::Absent),
                Some(StatusCode::FORBIDDEN) => Ok(Presence::Forbidden),
                _ => Err(self.explain(error)),
            },
        }
    }

    async fn get(&self, options: GetOptions) -> Result<GetResult, RequestError> {
        Ok(self.store.get_opts(&self.path, options).await?)
    }

    fn explain(&self, error: impl Into<RequestError>) -> Error {
        error.into().explain(&self.config)
    }
}

/// A multipart upload in progress.
#[derive(Debug)]
pub struct Upload<'o> {
    object: &'o Object,
    id: String,
}

impl Upload<'_> {
    /// Uploads the `bytes` bytes of `from`, and creates the object unless one of its name has appeared meanwhile.
    pub fn write<'a>(
        &'a self,
        from: &'a mut dyn Read,
        bytes: u64,
    ) -> LocalBoxFuture<'a, Result<(), TransferError>> {
        Box::pin(async move {
            let Object { store, path, .. } = self.object;
            let part_bytes = bytes.div_ceil(PARTS_MAX).max(PART_BYTES);
            let mut parts = Vec::new();
            loop {
                let mut part = Vec::with_capacity(usize::try_from(part_bytes.min(bytes)).unwrap_or_default());
                let read = (&mut *from).take(part_bytes).read_to_end(&mut part);
                read.map_err(TransferError::Local)?;
                if part.is_empty() {
                    return Ok(self.complete(&parts).await?);
                }
                let sent = store.put_part(path, &self.id, parts.len(), part.into()).await;
                parts.push(sent.map_err(|error| self.object.explain(error))?);
            }
        })
    }

    /// Aborts the upload, whose parts the store would bill. The error is the cause of a failure.
    pub fn abort(&self) -> LocalBoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let Object { store, path, .. } = self.object;
            let cause = match timeout(REQUEST_TIMEOUT, store.abort_multipart(path, &self.id)).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) => RequestError::from(error),
                Err(_) => RequestError::Timeout(REQUEST_TIMEOUT),
            };
            match cause.status() {
                Some(StatusCode::NOT_FOUND) => Ok(()),
                _ => Err(cause.to_string()),
            }
        })
    }

    /// Some stores ignore `If-None-Match` and some reject it, so each completion also follows a HEAD request.
    async fn complete(&self, parts: &[PartId]) -> Result<(), Error> {
        let object = self.object;
        if object.exists().await? {
            return Err(object.explain(RequestError::Exists));
        }
        let mut completed = self.complete_in(&object.create_only, parts).await;
        if matches!(&completed, Err(RequestError::Refused(refusal)) if refusal.rejects_condition()) {
            completed = match object.presence().await? {
                Presence::Absent => self.complete_in(&object.store, parts).await,
                Presence::Present { .. } => Err(RequestError::Exists),
                Presence::Forbidden => Err(RequestError::MayOverwrite),
            };
        }
        let Err(error) = completed else { return Ok(()) };
        // If the response to a successful completion is lost, the retry fails although the object is this upload.
        match object.presence().await {
            Ok(Presence::Present { etag: Some(etag) }) if is_etag_of(&etag, parts) => Ok(()),
            Ok(Presence::Present { .. }) => {
                Err(object.explain(RequestError::Exists).with_cause(error.to_string()))
            }
            _ => Err(object.explain(error)),
        }
    }

    async fn complete_in(&self, store: &AmazonS3, parts: &[PartId]) -> Result<(), RequestError> {
        let path = &self.object.path;
        store.complete_multipart(path, &self.id, parts.to_vec()).await?;
        Ok(())
    }
}

/// Whether `etag` is the usual ETag of an object of these parts: the MD5 of their MD5s, and their number.
fn is_etag_of(etag: &str, parts: &[PartId]) -> bool {
    let digests = parts.iter().map(|part| md5_of_etag(&part.content_id));
    let digests: Option<Vec<[u8; 16]>> = digests.collect();
    let found = etag.trim_matches('"').split_once('-');
    digests.zip(found).is_some_and(|(digests, (digest, count))| {
        md5_of_etag(digest) == Some(Md5::digest(digests.concat()).into()) && count == parts.len().to_string()
    })
}
