//! A Server API client for one group's idempotent requests, with a connection pool and retries with exponential backoff.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use bytes::Bytes;
use hyper::{Method, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use throng_admin::api_client::Connection;
use throng_admin::cluster_file::ClusterFile;
use throng_admin::when;
use throng_output::failure::{Exit, Failure};
use throng_output::tell;
use throng_protocol::ids::UserId;
use tokio::time::sleep;

use super::GroupArgs;
use crate::members::{refused, strange};

const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// Minimum time between two notes about retries.
const NOTE_INTERVAL: Duration = Duration::from_secs(5);

/// A page of members.
#[derive(Debug, Deserialize)]
pub struct Page {
    pub members: Vec<Member>,
    pub next: Option<String>,
}

#[derive(Debug, Deserialize)]
pub struct Member {
    pub user: UserId,
    /// `None` for the creator, and if the member joined before cluster version 2.
    pub joined_at_ms: Option<u64>,
    pub roles: Vec<String>,
}

/// Why a request failed for good.
#[derive(Debug)]
pub enum Error {
    /// The server rejected a value in the request.
    Invalid(Failure),
    Other(Failure),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let (Error::Invalid(failure) | Error::Other(failure)) = error;
        failure
    }
}

/// Shared by the concurrent requests of one task.
#[derive(Debug)]
pub struct Client<'a> {
    file: &'a ClusterFile,
    group_path: String,
    patience: Duration,
    /// At most one connection per concurrent request.
    idle: RefCell<Vec<Connection>>,
    /// Connections opened so far. Each starts at the next address.
    opened: Cell<usize>,
    noted: Cell<Instant>,
}

impl<'a> Client<'a> {
    /// Fails at once if no node is reachable.
    pub async fn connect(file: &'a ClusterFile, args: &GroupArgs) -> Result<Self, Failure> {
        let connection = Connection::open(file, 0).await?;
        let group = utf8_percent_encode(args.group.as_str(), NON_ALPHANUMERIC);
        Ok(Self {
            file,
            group_path: format!("/v1/groups/{group}"),
            patience: args.patience,
            idle: RefCell::new(vec![connection]),
            opened: Cell::new(1),
            noted: Cell::new(Instant::now()),
        })
    }

    /// The page of members that follows a cursor.
    pub async fn page(&self, after: Option<&str>) -> Result<Page, Failure> {
        self.page_of("members", after).await
    }

    /// The page of a list of the group that follows a cursor.
    pub async fn page_of<T: DeserializeOwned>(&self, list: &str, after: Option<&str>) -> Result<T, Failure> {
        let route = match after {
            Some(after) => format!("{list}?after={}", utf8_percent_encode(after, NON_ALPHANUMERIC)),
            None => list.to_owned(),
        };
        self.call(Method::GET, &route, Bytes::new())
            .await
            .map_err(Failure::from)
    }

    pub async fn post<T: DeserializeOwned>(&self, route: &str, body: &Value) -> Result<T, Error> {
        self.call(Method::POST, route, Bytes::from(body.to_string()))
            .await
    }

    pub async fn delete<T: DeserializeOwned>(&self, route: &str) -> Result<T, Error> {
        self.call(Method::DELETE, route, Bytes::new()).await
    }

    async fn call<T: DeserializeOwned>(&self, method: Method, route: &str, body: Bytes) -> Result<T, Error> {
        let path = format!("{}/{route}", self.group_path);
        let started = Instant::now();
        let mut backoff = BACKOFF_MIN;
        loop {
            let (failure, wait) = match self.send(method.clone(), &path, body.clone()).await {
                Ok((status, response)) if status.is_success() => {
                    return serde_json::from_slice(&response)
                        .map_err(|error| Error::Other(strange(&error, &path)));
                }
                Ok((status, response)) => classify(status, &response, &path)?,
                Err(failure) if failure.exit == Exit::Usage => return Err(Error::Other(failure)),
                Err(failure) => (failure, Duration::ZERO),
            };
            let left = self.patience.saturating_sub(started.elapsed());
            if left.is_zero() {
                let what = format!("a request made no progress for {}", when::span(self.patience));
                let next = "check `throng ctl status`, then run the command again; that is safe";
                return Err(Error::Other(
                    Failure::new(what, failure.place, next).because(failure.what),
                ));
            }
            if self.noted.get().elapsed() >= NOTE_INTERVAL {
                self.noted.set(Instant::now());
                tell::note(format_args!("retrying: {}", failure.what));
            }
            let jitter = 0.5 + rand::random::<f64>() / 2.0;
            sleep(backoff.mul_f64(jitter).max(wait).min(left)).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    async fn send(&self, method: Method, path: &str, body: Bytes) -> Result<(StatusCode, Bytes), Failure> {
        let idle = self.idle.borrow_mut().pop();
        let mut connection = match idle {
            Some(connection) => connection,
            None => Connection::open(self.file, self.opened.replace(self.opened.get() + 1)).await?,
        };
        let (status, response) = connection.send(method, path, body, None).await?;
        // After a server error, another node may do better.
        if !status.is_server_error() {
            self.idle.borrow_mut().push(connection);
        }
        Ok((status, response))
    }
}

/// Returns a retryable error with the wait that the server asks for, and any other as `Err`.
fn classify(status: StatusCode, response: &[u8], path: &str) -> Result<(Failure, Duration), Error> {
    let json: Value = serde_json::from_slice(response).unwrap_or_default();
    let error = &json["error"];
    let failure = match error.is_object() {
        true => refused(response, path),
        false => Failure::new(
            format!("the response is {status}"),
            path,
            "check any proxy before the Server API",
        ),
    };
    let is_transient = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
    if error["retryable"].as_bool().unwrap_or(is_transient) {
        return Ok((
            failure,
            Duration::from_millis(error["retry_after_ms"].as_u64().unwrap_or(0)),
        ));
    }
    let next = match (error["name"].as_str(), status) {
        (Some("invalid_field"), StatusCode::BAD_REQUEST) => return Err(Error::Invalid(failure)),
        // The route itself is unknown.
        (Some("invalid_field"), StatusCode::NOT_FOUND) => return Err(Error::Other(Failure::older(path))),
        (Some("group_unknown"), _) => "the group does not exist or was deleted; check --group, or create it",
        (Some("not_supported"), _) => "finish the upgrade; `throng ctl upgrade` shows its state",
        _ => "fix the cause, then run the command again; that is safe",
    };
    Err(Error::Other(Failure {
        next: next.to_owned(),
        ..failure
    }))
}
