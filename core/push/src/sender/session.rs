//! The connections and the access token for one audience: a service, or one origin of Web Push.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use throng_http::{Client, Config, Error, NetworkScope, Versions};
use tokio::sync::{Mutex as AsyncMutex, MutexGuard};
use tokio::time::Instant;

use crate::Failure;
use crate::services::AccessToken;

/// The most sessions of a sender. Only a wildcard origin has more than one.
const SESSIONS_MAX: usize = 256;

/// After this time without a response, the server may have closed the connection.
const IDLE_AFTER: Duration = Duration::from_secs(30);

/// Requests fail unsent once this many probes have failed while they waited. The first may have failed because of its device.
const PROBES_MAX: u64 = 2;

/// Counts failures, so that a task can find out about those since it began to wait.
#[derive(Default)]
pub(super) struct Failures(Mutex<(u64, Option<Failure>)>);

impl Failures {
    pub fn count(&self) -> u64 {
        self.0.lock().0
    }

    pub fn record(&self, failure: Failure) {
        let (count, last) = &mut *self.0.lock();
        (*count, *last) = (*count + 1, Some(failure));
    }

    /// The last failure, if there have been more than `allowed`.
    pub fn check(&self, allowed: u64) -> Result<(), Failure> {
        match &*self.0.lock() {
            (count, Some(last)) if *count > allowed => Err(last.clone()),
            _ => Ok(()),
        }
    }
}

#[derive(Default)]
pub(super) struct Sessions(Mutex<HashMap<String, Arc<Session>>>);

impl Sessions {
    pub fn get(&self, audience: String, versions: Versions, scope: NetworkScope) -> Arc<Session> {
        let mut sessions = self.0.lock();
        if let Some(session) = sessions.get(&audience).filter(|session| session.scope == scope) {
            return Arc::clone(session);
        }
        if sessions.len() >= SESSIONS_MAX {
            let oldest = sessions
                .values()
                .min_by_key(|session| session.pool.lock().responded_at);
            if let Some(oldest) = oldest.cloned() {
                sessions.remove(&oldest.audience);
            }
        }
        let session = Arc::new(Session {
            audience: audience.clone(),
            token: AsyncMutex::default(),
            failed_probes: Failures::default(),
            probe: AsyncMutex::default(),
            pool: Mutex::default(),
            versions,
            scope,
        });
        sessions.insert(audience, Arc::clone(&session));
        session
    }
}

/// An access token and the time of its login, in Unix milliseconds.
pub(super) struct Token {
    pub access: AccessToken,
    pub issued_ms: u64,
}

pub(super) struct Session {
    pub audience: String,
    /// It stays locked during a login.
    pub token: AsyncMutex<Option<Arc<Token>>>,
    pub failed_probes: Failures,
    probe: AsyncMutex<()>,
    pool: Mutex<Pool>,
    versions: Versions,
    scope: NetworkScope,
}

#[derive(Default)]
struct Pool {
    client: Option<Arc<Client>>,
    /// Whether `client` has had a response.
    has_responded: bool,
    /// The time of the last response to any client.
    responded_at: Option<Instant>,
}

/// The permission to send one request.
pub(super) struct Lease<'a> {
    pub client: Arc<Client>,
    session: &'a Session,
    started_at: Instant,
    probe: Option<MutexGuard<'a, ()>>,
}

impl Session {
    /// Waits until a request may be sent. A new, idle or failed connection gets a single request, the probe: APNs demands that, and
    /// it keeps concurrent requests from each opening a connection. `failed_probes` is their count before the caller began to wait.
    pub async fn lease(&self, http: &Config, failed_probes: u64) -> Result<Lease<'_>, Failure> {
        let mut probe = None;
        if !self.is_ready() {
            let guard = self.probe.lock().await;
            probe = (!self.is_ready()).then_some(guard);
        }
        if probe.is_some() {
            self.failed_probes.check(failed_probes + PROBES_MAX - 1)?;
        }
        let mut pool = self.pool.lock();
        let client = match &pool.client {
            Some(client) => Arc::clone(client),
            None => {
                let client = Client::new(http, self.versions, self.scope);
                let client = client.map_err(|error| Failure::new(error.to_string()))?;
                Arc::clone(pool.client.insert(Arc::new(client)))
            }
        };
        Ok(Lease {
            client,
            session: self,
            started_at: Instant::now(),
            probe,
        })
    }

    pub fn has_responded(&self) -> bool {
        self.pool.lock().responded_at.is_some()
    }

    fn is_ready(&self) -> bool {
        let pool = self.pool.lock();
        pool.has_responded && pool.responded_at.is_some_and(|time| time.elapsed() < IDLE_AFTER)
    }
}

impl Lease<'_> {
    /// Records a response.
    pub fn on_response(&self) {
        let mut pool = self.session.pool.lock();
        pool.responded_at = Some(Instant::now());
        pool.has_responded |= self.is_current(&pool);
    }

    /// Records a request without a response. `failure` is for the requests that wait.
    pub fn on_failure(&self, error: &Error, failure: Failure) {
        match error {
            Error::Invalid(_) | Error::Refused(_) => return,
            Error::TooLarge(_) => return self.on_response(),
            Error::Connect(_) | Error::Interrupted(_) | Error::Timeout(_) => {}
        }
        if self.probe.is_some() {
            self.session.failed_probes.record(failure);
        }
        // Responses to other requests show that the connection works, or that the pool has replaced it.
        let mut pool = self.session.pool.lock();
        if self.is_current(&pool) && pool.responded_at.is_none_or(|time| time <= self.started_at) {
            pool.has_responded = false;
            // The pool drops a closed connection, but would keep using a silent one.
            pool.client.take_if(|_| matches!(error, Error::Timeout(_)));
        }
    }

    /// Sends later requests on a new connection, unless another request has already caused that.
    pub fn reconnect(&self) {
        let mut pool = self.session.pool.lock();
        if self.is_current(&pool) {
            pool.client = None;
            pool.has_responded = false;
        }
    }

    fn is_current(&self, pool: &Pool) -> bool {
        pool.client
            .as_ref()
            .is_some_and(|client| Arc::ptr_eq(client, &self.client))
    }
}
