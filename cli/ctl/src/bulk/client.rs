//! A Server API client for idempotent requests, with a connection pool and retries with exponential backoff.

use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::time::{Duration, Instant};

use bytes::Bytes;
use hyper::{Method, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use throng_admin::api_client::Connection;
use throng_admin::cluster_file::ClusterFile;
use throng_admin::datetime;
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::ids::UserId;
use tokio::time::sleep;

use super::GroupArgs;
use crate::members::{refused, unexpected_response};

const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// Minimum time between two notes about retries.
const NOTE_INTERVAL: Duration = Duration::from_secs(5);

/// The next step of a failure whose request needs a higher cluster version.
pub const FINISH_UPGRADE: &str = "finish the upgrade; `throng ctl upgrade` shows its state";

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

/// An error response that a retry would not change.
#[derive(Debug)]
pub struct Refusal {
    pub status: StatusCode,
    /// The response's `error` object; null if a proxy has answered.
    pub error: Value,
    pub failure: Failure,
}

impl Refusal {
    /// The name of the error code, such as `channel_unknown`.
    pub fn name(&self) -> &str {
        self.error["name"].as_str().unwrap_or_default()
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        refusal.failure
    }
}

/// The retries of one operation.
#[derive(Debug)]
pub struct Backoff {
    started: Instant,
    next: Duration,
}

impl Backoff {
    pub fn start() -> Self {
        Self {
            started: Instant::now(),
            next: BACKOFF_MIN,
        }
    }

    /// The next pause, with jitter.
    fn pause(&mut self) -> Duration {
        let pause = self.next.mul_f64(0.5 + rand::random::<f64>() / 2.0);
        self.next = (self.next * 2).min(BACKOFF_MAX);
        pause
    }

    /// The next pause, of at least `wait`, however long the operation has lasted. The patience starts anew after it.
    fn pause_for_backpressure(&mut self, now: Instant, wait: Duration) -> Duration {
        let pause = self.pause().max(wait);
        self.started = now + pause;
        pause
    }

    fn patience_left(&self, now: Instant, patience: Duration) -> Duration {
        patience.saturating_sub(now.saturating_duration_since(self.started))
    }
}

/// Escapes a path segment or a query value.
pub fn escape(name: impl Display) -> String {
    utf8_percent_encode(&name.to_string(), NON_ALPHANUMERIC).to_string()
}

/// Shared by the concurrent requests of one task.
#[derive(Debug)]
pub struct Client<'a> {
    pub file: &'a ClusterFile,
    /// The prefix of relative routes.
    group_path: String,
    timeout: Duration,
    waits_out_overload: bool,
    /// At most one connection per concurrent request.
    idle: RefCell<Vec<Connection>>,
    /// Connections opened so far. Each starts at the next address.
    opened: Cell<usize>,
    last_note: Cell<Instant>,
}

impl<'a> Client<'a> {
    /// A client whose relative routes belong to one group.
    pub async fn connect(file: &'a ClusterFile, args: &GroupArgs) -> Result<Self, Failure> {
        Ok(Self {
            group_path: format!("/v1/groups/{}", escape(&args.group)),
            ..Self::open(file, args.patience).await?
        })
    }

    /// Fails at once if no node is reachable.
    pub async fn open(file: &'a ClusterFile, timeout: Duration) -> Result<Self, Failure> {
        let connection = Connection::open(file, 0).await?;
        Ok(Self {
            file,
            group_path: String::new(),
            timeout,
            waits_out_overload: false,
            idle: RefCell::new(vec![connection]),
            opened: Cell::new(1),
            last_note: Cell::new(Instant::now()),
        })
    }

    /// Treats `overloaded` as backpressure: it is retried for as long as it lasts, and uses up no patience.
    pub fn waiting_out_overload(mut self) -> Self {
        self.waits_out_overload = true;
        self
    }

    /// The page of members that follows a cursor.
    pub async fn page(&self, after: Option<&str>) -> Result<Page, Failure> {
        self.page_of("members", after).await
    }

    /// The page of a list of the group that follows a cursor.
    pub async fn page_of<T: DeserializeOwned>(&self, list: &str, after: Option<&str>) -> Result<T, Failure> {
        let route = match after {
            Some(after) => format!("{list}?after={}", escape(after)),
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
        let response = self.call_path(method, &path, body).await.map_err(Error::Other)?;
        response.map_err(|refusal| match (refusal.name(), refusal.status) {
            ("invalid_field", StatusCode::BAD_REQUEST) => Error::Invalid(refusal.failure),
            _ => Error::Other(refusal.failure),
        })
    }

    /// Reads an absolute path. A refusal is a failure.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        Ok(self.call_path(Method::GET, path, "").await??)
    }

    /// Reads an absolute path; `None` if there is no such object.
    pub async fn find(&self, path: &str) -> Result<Option<Value>, Failure> {
        match self.call_path(Method::GET, path, "").await? {
            Err(refusal) if [StatusCode::NOT_FOUND, StatusCode::GONE].contains(&refusal.status) => Ok(None),
            response => Ok(Some(response?)),
        }
    }

    /// Sends a request to an absolute path. The inner error concerns only this request; the outer one ends the command.
    pub async fn call_path<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
    ) -> Result<Result<T, Refusal>, Failure> {
        let body = body.into();
        let mut backoff = Backoff::start();
        loop {
            let (failure, wait) = match self.send(method.clone(), path, body.clone()).await {
                Ok((status, response)) if status.is_success() => {
                    let parsed = serde_json::from_slice(&response);
                    return parsed.map(Ok).map_err(|error| unexpected_response(&error, path));
                }
                Ok((status, response)) => {
                    let refusal = classify(status, &response, path)?;
                    let is_transient = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
                    if !refusal.error["retryable"].as_bool().unwrap_or(is_transient) {
                        return Ok(Err(refusal));
                    }
                    let wait = Duration::from_millis(refusal.error["retry_after_ms"].as_u64().unwrap_or(0));
                    if self.waits_out_overload && refusal.name() == "overloaded" {
                        self.note_retry(&refusal.failure);
                        sleep(backoff.pause_for_backpressure(Instant::now(), wait)).await;
                        continue;
                    }
                    (refusal.failure, wait)
                }
                Err(failure) if failure.exit == Exit::Usage => return Err(failure),
                Err(failure) => (failure, Duration::ZERO),
            };
            self.back_off(&mut backoff, failure, wait).await?;
        }
    }

    /// Waits at least `wait` before the next attempt, or gives up with `failure` once the patience has run out.
    pub async fn back_off(
        &self,
        backoff: &mut Backoff,
        failure: Failure,
        wait: Duration,
    ) -> Result<(), Failure> {
        let left = backoff.patience_left(Instant::now(), self.timeout);
        if left.is_zero() {
            let message = format!(
                "a request made no progress for {}",
                datetime::format_duration(self.timeout)
            );
            let next = "check `throng ctl status`, then run the command again; that is safe";
            return Err(Failure::new(message, failure.place, next).with_cause(failure.what));
        }
        self.note_retry(&failure);
        sleep(backoff.pause().max(wait).min(left)).await;
        Ok(())
    }

    fn note_retry(&self, failure: &Failure) {
        if self.last_note.get().elapsed() >= NOTE_INTERVAL {
            self.last_note.set(Instant::now());
            output::note(format_args!("retrying: {}", failure.what));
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

/// Describes an error response. It is `Err` if the cluster would refuse every request of its kind.
fn classify(status: StatusCode, response: &[u8], path: &str) -> Result<Refusal, Failure> {
    let json: Value = serde_json::from_slice(response).unwrap_or_default();
    let error = json["error"].clone();
    let mut failure = if error.is_object() {
        refused(response, path)
    } else {
        Failure::new(
            format!("the response is {status}"),
            path,
            "check any proxy before the Server API",
        )
    };
    let name = error["name"].as_str().unwrap_or_default();
    failure.next = match (name, status) {
        ("invalid_field", StatusCode::BAD_REQUEST) => failure.next.as_str(),
        // The route itself is unknown.
        ("invalid_field", StatusCode::NOT_FOUND) => return Err(Failure::outdated_node(path)),
        ("group_unknown", _) => "the group does not exist or was deleted; check --group, or create it",
        ("not_supported", _) => FINISH_UPGRADE,
        _ => "fix the cause, then run the command again; that is safe",
    }
    .to_owned();
    if name == "not_supported" || status == StatusCode::UNAUTHORIZED {
        Err(failure)
    } else {
        Ok(Refusal {
            status,
            error,
            failure,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backpressure_backs_off_and_uses_up_no_patience() {
        let (mut backoff, patience) = (Backoff::start(), Duration::from_secs(1));
        let mut now = backoff.started;
        for attempt in 0..20 {
            let pause = backoff.pause_for_backpressure(now, BACKOFF_MIN);
            let least = if attempt < 6 { BACKOFF_MIN } else { BACKOFF_MAX / 2 };
            assert!((least..=BACKOFF_MAX).contains(&pause), "{attempt}: {pause:?}");
            now += pause;
            assert_eq!(backoff.patience_left(now, patience), patience);
        }
        assert!(backoff.patience_left(now + patience, patience).is_zero());
    }
}
