//! Requests whose responses are bounded in time and size.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::header::RETRY_AFTER;
use http::{HeaderMap, Request, Response, StatusCode};
use url::Origin;

use crate::allowlist::check_public;
use crate::{Config, Error, NetworkScope, Refusal, Versions, is_loopback};

/// The maximum number of bytes of an unwanted response body that are still read, so that its connection can be reused.
const DRAIN_BYTES_MAX: usize = 64 * 1024;

/// The timeout for reading such a body: enough for a delayed ack and a long round trip.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// The bounds of one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The time from the start of connecting to the end of the response.
    pub timeout: Duration,
    /// The maximum size of the response body.
    pub response_bytes: usize,
}

/// A connection pool, which its clones share.
#[derive(Debug, Clone)]
pub struct Client {
    pool: reqwest::Client,
    scope: NetworkScope,
    proxy_origin: Option<String>,
}

impl Client {
    /// An empty pool.
    pub fn new(config: &Config, versions: Versions, scope: NetworkScope) -> Result<Self, Error> {
        Ok(Self {
            pool: config.build(versions, scope)?,
            scope,
            proxy_origin: config.proxy_origin(),
        })
    }

    /// Sends a request, and reads the whole response. It repeats a request only if the server has declared it unprocessed, by a
    /// graceful `GOAWAY` or `REFUSED_STREAM`.
    pub async fn send(&self, request: Request<Bytes>, limits: Limits) -> Result<Response<Bytes>, Error> {
        let request = self.check_scope(request)?;
        let response = tokio::time::timeout(limits.timeout, self.exchange(request, limits.response_bytes));
        response.await.unwrap_or(Err(Error::Timeout(limits.timeout)))
    }

    /// Sends a request and returns the response head, even if reading the body fails. Unlike [`Self::send`], it does not add the origins of
    /// the server and the proxy to a connection error.
    pub async fn send_for_head(
        &self,
        request: Request<Bytes>,
        timeout: Duration,
    ) -> Result<Response<()>, Error> {
        let received = tokio::time::timeout(timeout, self.pool.execute(self.check_scope(request)?)).await;
        let mut received = received
            .map_err(|_| Error::Timeout(timeout))?
            .map_err(Error::from_reqwest)?;
        let drain = async {
            let mut bytes = 0;
            while let (..DRAIN_BYTES_MAX, Ok(Some(chunk))) = (bytes, received.chunk().await) {
                bytes += chunk.len();
            }
        };
        // Ignore a timeout: an unfinished body only means that the connection cannot be reused.
        let _ = tokio::time::timeout(DRAIN_TIMEOUT, drain).await;
        Ok(Response::from(received).map(drop))
    }

    /// Refuses a request that is out of the client's reach.
    fn check_scope(&self, request: Request<Bytes>) -> Result<reqwest::Request, Error> {
        let request = reqwest::Request::try_from(request).map_err(Error::from_reqwest)?;
        if self.scope == NetworkScope::Public {
            let url = request.url();
            check_public(url).map_err(Error::Refused)?;
            if self.proxy_origin.is_some() && is_loopback(url) {
                let host = url.host_str().unwrap_or_default();
                return Err(Error::Refused(Refusal::Address(host.to_owned())));
            }
        }
        Ok(request)
    }

    async fn exchange(&self, request: reqwest::Request, bytes_max: usize) -> Result<Response<Bytes>, Error> {
        let origin = request.url().origin();
        let received = self.pool.execute(request).await;
        let mut received = received.map_err(|error| self.with_origin(&origin, Error::from_reqwest(error)))?;
        let mut body = Vec::new();
        loop {
            let chunk = match received.chunk().await {
                Ok(Some(chunk)) => chunk,
                Ok(None) => break,
                // A server that closes without reading the request resets the connection, which can cut off its response.
                Err(_) if received.status() == StatusCode::PAYLOAD_TOO_LARGE => break,
                Err(error) => return Err(Error::from_reqwest(error)),
            };
            if body.len() + chunk.len() > bytes_max {
                return Err(Error::TooLarge(bytes_max));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Response::from(received).map(|_| body.into()))
    }

    /// Adds the origins of the server and the proxy to a failure to connect.
    fn with_origin(&self, origin: &Origin, error: Error) -> Error {
        let Error::Connect(cause) = error else {
            return error;
        };
        let origin = origin.ascii_serialization();
        Error::Connect(match &self.proxy_origin {
            Some(proxy) => format!("{origin} through the proxy {proxy}: {cause}"),
            None => format!("{origin}: {cause}"),
        })
    }
}

/// The delay in a response's `Retry-After`, which has seconds or a date.
pub fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let value = headers.get(RETRY_AFTER)?.to_str().ok()?;
    match value.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => httpdate::parse_http_date(value).ok()?.duration_since(now).ok(),
    }
}
