//! The HTTP layer under `object_store`, for the requests of one object. It adds what the library lacks: `Content-MD5` and the ETag
//! check for parts, deadlines by operation, bounded responses, and retries by S3 error code instead of by status alone.
//!
//! It also sets the URL, because the library's paths cannot hold every key, and signs each attempt, because a signature expires
//! sooner than the retries of a slow part end.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Limited};
use hyper::header::{CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG, HeaderMap, HeaderValue};
use hyper::{Method, Response, StatusCode};
use md5::{Digest as _, Md5};
use object_store::aws::{AmazonS3, AmazonS3Builder, AwsAuthorizer, AwsCredential, AwsCredentialProvider};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
};
use object_store::{BackoffConfig, ClientOptions, RetryConfig};
use tokio::time::timeout;
use url::Url;

use super::config::Config;
use super::credentials::is_header_safe;
use super::request_error::{Refusal, RequestError};
use crate::error::Error;
use crate::http_client;

/// The deadline of a request without a body, and the longest pause within a download.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A store may take minutes to assemble an object.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(900);

/// The slowest uplink that the deadline of a part allows for.
const UPLINK_BYTES_PER_SECOND_MIN: u64 = 16 * 1024;

/// Retries of one request.
const RETRIES_MAX: usize = 5;

/// The size of a response that is not an object.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// A download up to this size is checked for being an error document. Every backup is larger.
const ERROR_DOCUMENT_BYTES_MAX: u64 = 4 * 1024;

/// Replaces the response to a successful completion. The library takes any response that contains `SlowDown` or `InternalError` for a
/// failure, even where that is the name of the object.
const COMPLETED: &str = "<CompleteMultipartUploadResult><ETag>-</ETag></CompleteMultipartUploadResult>";

/// Sends every request to the URL of one object.
#[derive(Debug, Clone)]
pub struct Connector {
    http: HttpClient,
    url: Url,
    region: String,
    credentials: AwsCredentialProvider,
    /// Cleared when a response announces an encryption that makes ETags opaque.
    etag_is_md5: Arc<AtomicBool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    Head,
    Get,
    Create,
    Part,
    Complete,
    Abort,
}

impl Operation {
    fn of(request: &HttpRequest) -> Self {
        match *request.method() {
            Method::HEAD => Self::Head,
            Method::GET => Self::Get,
            Method::PUT => Self::Part,
            Method::DELETE => Self::Abort,
            _ if request.body().content_length() == 0 => Self::Create,
            _ => Self::Complete,
        }
    }

    fn deadline(self, body_bytes: usize) -> Duration {
        match self {
            Self::Complete => COMPLETION_TIMEOUT,
            _ => REQUEST_TIMEOUT + Duration::from_secs(body_bytes as u64 / UPLINK_BYTES_PER_SECOND_MIN),
        }
    }
}

impl Connector {
    pub fn new(config: &Config, credentials: AwsCredentialProvider) -> Result<Self, Error> {
        let http = http_client::build(&config.url, config.ca_file.as_deref(), config.proxy.clone())?;
        Ok(Self {
            http: HttpClient::new(http),
            url: config.url.clone(),
            region: config.region.clone(),
            credentials,
            etag_is_md5: Arc::new(AtomicBool::new(config.verify_etag)),
        })
    }

    /// The same connections and credentials, for another URL of the store.
    pub fn at(&self, url: Url) -> Self {
        Self { url, ..self.clone() }
    }

    /// A store over this connector that adds `headers` to its requests. Its own endpoint and bucket are never used.
    pub fn store(&self, headers: HeaderMap, backoff: Duration) -> object_store::Result<AmazonS3> {
        let retry = RetryConfig {
            backoff: BackoffConfig {
                init_backoff: backoff,
                ..BackoffConfig::default()
            },
            max_retries: RETRIES_MAX,
            // Each attempt has its own deadline.
            retry_timeout: Duration::MAX,
        };
        AmazonS3Builder::new()
            .with_endpoint("http://store.invalid")
            .with_bucket_name("bucket")
            .with_credentials(Arc::clone(&self.credentials))
            .with_skip_signature(true)
            .with_disable_bulk_delete(true)
            .with_client_options(ClientOptions::new().with_default_headers(headers))
            .with_retry(retry)
            .with_http_connector(self.clone())
            .build()
    }

    async fn exchange(
        &self,
        operation: Operation,
        request: HttpRequest,
        credential: &AwsCredential,
    ) -> Result<HttpResponse, RequestError> {
        let (request, md5) = self.prepare(operation, request, credential).await?;
        let response = self.http.execute(request).await;
        let (head, body) = response
            .map_err(|error| RequestError::network(&error))?
            .into_parts();
        if matches!(operation, Operation::Head | Operation::Get)
            && head.status.is_success()
            && is_web_page(&head.headers)
        {
            return Err(RequestError::WebPage);
        }
        let respond = |body: HttpResponseBody| {
            let mut response = Response::new(body);
            *response.status_mut() = head.status;
            *response.headers_mut() = needed_headers(operation, &head.headers);
            response
        };
        let length = head.headers.get(CONTENT_LENGTH);
        let length = length.and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
        let is_large = length.is_some_and(|length| length > ERROR_DOCUMENT_BYTES_MAX);
        // A range is never an error document, and buffering it would lose the received bytes if the connection broke.
        let is_object = is_large || head.status == StatusCode::PARTIAL_CONTENT;
        if operation == Operation::Get && head.status.is_success() && is_object {
            return Ok(respond(body));
        }
        let body = match read_bounded(body).await {
            Err(_) if !head.status.is_success() => Bytes::new(),
            body => body?,
        };
        let text = String::from_utf8_lossy(&body);
        let text = text.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        let is_error = text.starts_with('<') && (text.contains("<Error>") || text.contains("<Error "));
        if !head.status.is_success() || is_error {
            let secrets = [
                credential.secret_key.as_str(),
                credential.token.as_deref().unwrap_or_default(),
            ];
            return Err(RequestError::Refused(Refusal::new(
                head.status,
                &head.headers,
                text,
                &secrets,
            )));
        }
        if has_opaque_etag(&head.headers) {
            self.etag_is_md5.store(false, Ordering::Relaxed);
        }
        let etag = head.headers.get(ETAG);
        let stored_md5 = etag.and_then(|etag| md5_of_etag(etag.to_str().ok()?));
        let differs = md5.zip(stored_md5).is_some_and(|(sent, stored)| sent != stored);
        match operation {
            Operation::Part if differs && self.etag_is_md5.load(Ordering::Relaxed) => {
                Err(RequestError::EtagMismatch)
            }
            Operation::Create => Ok(respond(text.to_owned().into())),
            Operation::Complete if text.contains("CompleteMultipartUploadResult") => {
                Ok(respond(COMPLETED.to_owned().into()))
            }
            Operation::Complete => Err(RequestError::Network(
                "the response to the completion of the upload has no result".to_owned(),
            )),
            _ => Ok(respond(body.clone().into())),
        }
    }

    /// Addresses and signs a request. Returns the MD5 of a part too.
    async fn prepare(
        &self,
        operation: Operation,
        request: HttpRequest,
        credential: &AwsCredential,
    ) -> Result<(HttpRequest, Option<[u8; 16]>), RequestError> {
        let other = |error: &dyn std::error::Error| RequestError::Other(error.to_string());
        let (mut head, body) = request.into_parts();
        let body = body.collect().await.map_err(|error| other(&error))?.to_bytes();
        let mut url = self.url.clone();
        url.set_query(head.uri.query());
        head.uri = url
            .as_str()
            .parse::<hyper::Uri>()
            .map_err(|error| other(&error))?;
        // Google responds with 411 to a request without it, even if the body is empty.
        if !matches!(operation, Operation::Head | Operation::Get) {
            head.headers.insert(CONTENT_LENGTH, body.len().into());
        }
        let md5: Option<[u8; 16]> = (operation == Operation::Part).then(|| Md5::digest(&body).into());
        if let Some(md5) = md5 {
            let value = HeaderValue::from_str(&BASE64_STANDARD.encode(md5));
            head.headers
                .insert("content-md5", value.map_err(|error| other(&error))?);
        }
        let mut request = HttpRequest::from_parts(head, body.into());
        let signed = AwsAuthorizer::new(credential, "s3", &self.region).try_authorize(&mut request, None);
        signed.map_err(|error| other(&error))?;
        Ok((request, md5))
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Connector {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let credential = self.credentials.get_credential().await;
        let credential =
            credential.map_err(|error| RequestError::Credentials(RequestError::from(error).to_string()))?;
        if !is_header_safe(&credential.key_id) || !credential.token.as_deref().is_none_or(is_header_safe) {
            return Err(RequestError::Credentials("they contain invalid characters".to_owned()).into());
        }
        let operation = Operation::of(&request);
        let deadline = operation.deadline(request.body().content_length());
        let response = timeout(deadline, self.exchange(operation, request, &credential)).await;
        Ok(response.unwrap_or(Err(RequestError::Timeout(deadline)))?)
    }
}

/// Reads a response that is not an object.
pub async fn read_bounded(body: HttpResponseBody) -> Result<Bytes, RequestError> {
    match Limited::new(body, RESPONSE_BYTES_MAX).collect().await {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<HttpError>() => Err(RequestError::network(&*error)),
        Err(_) => Err(RequestError::Other(format!(
            "a response of more than {RESPONSE_BYTES_MAX} bytes that is no object of a known length"
        ))),
    }
}

/// The digest in an ETag that has the form of an MD5.
pub fn md5_of_etag(etag: &str) -> Option<[u8; 16]> {
    let hex = Some(etag.trim_matches('"')).filter(|hex| hex.len() == 32)?;
    u128::from_str_radix(hex, 16).ok().map(u128::to_be_bytes)
}

/// Whether a response is HTML from something other than a store. A store may label an object as HTML because of its name, but
/// then adds headers of its own.
fn is_web_page(headers: &HeaderMap) -> bool {
    const STORE_PREFIXES: [&str; 5] = ["x-amz-", "x-goog-", "x-oss-", "x-cos-", "x-obs-"];
    let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let is_from_store = |name: &str| STORE_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
    content_type.is_some_and(|value| value.to_ascii_lowercase().starts_with("text/html"))
        && !headers.keys().any(|name| is_from_store(name.as_str()))
}

/// Whether a response announces server-side encryption other than Amazon's SSE-S3, under which ETags remain MD5 digests.
fn has_opaque_etag(headers: &HeaderMap) -> bool {
    headers.iter().any(|(name, value)| match name.as_str() {
        "x-amz-server-side-encryption" => value != "AES256",
        "x-amz-server-side-encryption-bucket-key-enabled" => false,
        name => name.contains("-server-side-encryption") || name.starts_with("x-goog-encryption-"),
    })
}

/// The library rejects a response for a malformed header that a backup does not need, such as `Last-Modified`.
fn needed_headers(operation: Operation, headers: &HeaderMap) -> HeaderMap {
    let needed = [ETAG, CONTENT_LENGTH, CONTENT_RANGE].into_iter();
    let mut needed: HeaderMap = needed
        .filter_map(|name| headers.get(&name).map(|value| (name.clone(), value.clone())))
        .collect();
    if operation == Operation::Head {
        needed
            .entry(CONTENT_LENGTH)
            .or_insert(HeaderValue::from_static("0"));
    }
    needed
}
