//! The objects under one prefix of a bucket, for `throng-files` and incremental backups: credentials, small objects, deletion and listing.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use hyper::{HeaderMap, StatusCode};
use object_store::aws::{AmazonS3, AwsCredential, AwsCredentialProvider};
use object_store::list::{PaginatedListOptions, PaginatedListStore as _};
use object_store::path::Path;
use object_store::{GetOptions, GetRange, ObjectStore as _, ObjectStoreExt as _};
use percent_encoding::utf8_percent_encode;
use tokio::time::timeout;
use url::Url;

use crate::config::{Config, ESCAPED, Variables, parse_url, split};
use crate::connector::{Connector, REQUEST_TIMEOUT};
use crate::error::Error;
use crate::request_error::{Refusal, RequestError};
use crate::{STALLS_MAX, credentials, http_client};

/// The first pause between retries. Short, because a client may be waiting.
const BACKOFF: Duration = Duration::from_millis(20);

/// The number of keys in one response of a listing, which keeps it below the connector's size limit.
const PAGE_KEYS_MAX: usize = 500;

/// A bucket with a prefix, to which all keys are relative. Keys must need no escaping in a URL. The caller sets deadlines.
#[derive(Debug)]
pub struct Bucket {
    config: Config,
    name: String,
    prefix: String,
    connector: Connector,
    backoff: Duration,
    client: reqwest::Client,
    credentials: AwsCredentialProvider,
    /// The URL of the prefix at the public endpoint.
    pub public_url: Url,
    /// A client for that URL.
    pub public_client: reqwest::Client,
}

impl Bucket {
    /// The objects under `s3://BUCKET/PREFIX`. Sends no request.
    pub fn new(
        location: &str,
        public_endpoint: Option<&str>,
        variables: Variables<'_>,
    ) -> Result<Self, Error> {
        let location = location.trim_end_matches('/');
        let next = "use the form s3://BUCKET/PREFIX, with a prefix for this cluster alone";
        let (name, prefix) =
            split(location).ok_or_else(|| Error::usage("the URL names no prefix", location, next))?;
        let config = Config::read(location, variables)?;
        let public_endpoint = public_endpoint.map(|url| parse_url("files.public_endpoint", url));
        let public_endpoint = public_endpoint.transpose()?;
        let public = |name: &str| match &public_endpoint {
            Some(url) if name == "AWS_ENDPOINT_URL_S3" => Some(url.to_string()),
            _ => variables.get(name),
        };
        let public_url = Config::read(location, Variables(&public))?.url;
        let credentials = credentials::provider(&config, variables)?;
        Ok(Self {
            connector: Connector::new(&config, Arc::clone(&credentials))?,
            public_client: http_client::build(&public_url, config.ca_file.as_deref(), config.proxy.clone())?,
            client: http_client::build(&config.url, config.ca_file.as_deref(), config.proxy.clone())?,
            backoff: BACKOFF,
            name: name.to_owned(),
            prefix: prefix.to_owned(),
            public_url,
            credentials,
            config,
        })
    }

    /// Pauses longer between retries, because no client is waiting.
    #[doc(hidden)]
    #[must_use]
    pub fn for_backups(self) -> Self {
        let backoff = crate::BACKOFF;
        Self { backoff, ..self }
    }

    pub fn region(&self) -> &str {
        &self.config.region
    }

    /// The URL of the prefix at the endpoint that nodes use, and a client for it.
    #[doc(hidden)]
    pub fn internal_endpoint(&self) -> (Url, reqwest::Client) {
        (self.config.url.clone(), self.client.clone())
    }

    /// An object's name as the source of a copy: `BUCKET/PREFIX/KEY`, escaped.
    #[doc(hidden)]
    pub fn path_of(&self, key: &str) -> String {
        utf8_percent_encode(&format!("{}/{}/{key}", self.name, self.prefix), ESCAPED).to_string()
    }

    /// The status, code and message of an error response to a presigned request, and the remedy. Holds no secret.
    #[doc(hidden)]
    pub async fn describe_error(&self, status: StatusCode, headers: &HeaderMap, body: &str) -> String {
        let credential = self.credentials.get_credential().await.ok();
        let token = credential
            .as_ref()
            .and_then(|credential| credential.token.as_deref());
        let refusal = Refusal::new(status, headers, body, token.as_slice());
        let next = if refusal.rejects_condition() {
            "the store must refuse overwrites, which Alibaba OSS and Tencent COS do only in a bucket that never had versioning".to_owned()
        } else {
            self.explain(RequestError::Refused(refusal.clone())).next
        };
        format!("{}; {next}", RequestError::Refused(refusal))
    }

    /// The current key. A temporary one is cached and renewed.
    pub async fn credential(&self) -> Result<Arc<AwsCredential>, Error> {
        let credential = self.credentials.get_credential().await;
        let cause = credential.map_err(|error| RequestError::from(error).to_string());
        cause.map_err(|cause| self.explain(RequestError::Credentials(cause)))
    }

    /// The size of an object; `None` if it does not exist.
    pub async fn size(&self, key: &str) -> Result<Option<u64>, Error> {
        let store = self.object(key)?;
        let path = Path::from(key);
        match store.head(&path).await.map_err(RequestError::from) {
            Ok(metadata) => Ok(Some(metadata.size)),
            Err(error) if error.status() == Some(StatusCode::NOT_FOUND) => Ok(None),
            Err(error) => Err(self.explain(error)),
        }
    }

    /// Creates or replaces an object with one checksummed request.
    #[doc(hidden)]
    pub fn put<'a>(&'a self, key: &'a str, bytes: Bytes) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let stored = self.object(key)?.put(&Path::from(key), bytes.into()).await;
            stored.map(drop).map_err(|error| self.explain(error))
        })
    }

    /// Reads an object, or the part of `range` that it has, into memory; `None` if it does not exist. A broken download starts over.
    #[doc(hidden)]
    pub fn get<'a>(
        &'a self,
        key: &'a str,
        range: Option<Range<u64>>,
    ) -> BoxFuture<'a, Result<Option<Bytes>, Error>> {
        Box::pin(async move {
            let (store, path) = (self.object(key)?, Path::from(key));
            let mut attempts = 0;
            loop {
                let options = GetOptions {
                    range: range.clone().map(GetRange::Bounded),
                    ..GetOptions::default()
                };
                let mut body = match store.get_opts(&path, options).await.map_err(RequestError::from) {
                    Ok(response) => response.into_stream(),
                    Err(error) => {
                        return match error.status() {
                            Some(StatusCode::NOT_FOUND) => Ok(None),
                            Some(StatusCode::RANGE_NOT_SATISFIABLE) => Ok(Some(Bytes::new())),
                            _ => Err(self.explain(error)),
                        };
                    }
                };
                let mut bytes = Vec::new();
                let error = loop {
                    match timeout(REQUEST_TIMEOUT, body.next()).await {
                        Ok(Some(Ok(data))) => bytes.extend_from_slice(&data),
                        Ok(Some(Err(error))) => break RequestError::from(error),
                        Ok(None) => return Ok(Some(bytes.into())),
                        Err(_) => break RequestError::Timeout(REQUEST_TIMEOUT),
                    }
                };
                attempts += 1;
                if attempts >= STALLS_MAX {
                    return Err(self.explain(error));
                }
                tokio::time::sleep(self.backoff * attempts).await;
            }
        })
    }

    /// Deletes an object. A missing object is no error, but a missing bucket is.
    pub async fn delete(&self, key: &str) -> Result<(), Error> {
        let (store, path) = (self.object(key)?, Path::from(key));
        match store.delete(&path).await.map_err(RequestError::from) {
            Err(RequestError::Refused(refusal)) if refusal.has_code(&["NoSuchKey"]) => Ok(()),
            deleted => deleted.map_err(|error| self.explain(error)),
        }
    }

    /// The keys and sizes of the first `limit` objects in `directory` whose keys follow `after`.
    pub async fn list(
        &self,
        directory: &str,
        after: &str,
        limit: usize,
    ) -> Result<Vec<(String, u64)>, Error> {
        let mut bucket = self.config.url.clone();
        let parent = bucket
            .path()
            .rsplitn(self.prefix.split('/').count() + 1, '/')
            .last();
        let parent = parent.unwrap_or_default().to_owned();
        bucket.set_path(&parent);
        let store = self.at(bucket)?;
        let prefix = format!("{}/{directory}/", self.prefix);
        let mut objects = Vec::new();
        let mut page_token = None;
        loop {
            let options = PaginatedListOptions {
                offset: (!after.is_empty()).then(|| format!("{}/{after}", self.prefix)),
                max_keys: Some((limit - objects.len()).min(PAGE_KEYS_MAX)),
                page_token,
                ..PaginatedListOptions::default()
            };
            let page = store.list_paginated(Some(&prefix), options).await;
            let page = page.map_err(|error| self.explain(error))?;
            objects.extend(page.result.objects.iter().filter_map(|object| {
                let path: &str = object.location.as_ref();
                Some((
                    format!("{directory}/{}", path.strip_prefix(&prefix)?),
                    object.size,
                ))
            }));
            objects.truncate(limit);
            page_token = page.page_token;
            if page_token.is_none() || objects.len() == limit {
                return Ok(objects);
            }
        }
    }

    fn object(&self, key: &str) -> Result<AmazonS3, Error> {
        let mut url = self.config.url.clone();
        url.set_path(&format!("{}/{key}", self.config.url.path()));
        self.at(url)
    }

    /// A store whose requests all go to `url`, over the shared connections.
    fn at(&self, url: Url) -> Result<AmazonS3, Error> {
        let store = self.connector.at(url).store(HeaderMap::new(), self.backoff);
        store.map_err(|error| self.explain(error))
    }

    fn explain(&self, error: impl Into<RequestError>) -> Error {
        error.into().explain(&self.config)
    }
}
