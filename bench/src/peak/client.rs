//! Light clients with the retry policy of the 0.2.0 SDKs. The policy is copied, so that a later SDK cannot make the load gentler.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use http::{Method, header};
use parking_lot::Mutex;
use serde_json::Value;
use throng_harness::api::Api;
use throng_protocol::code::{Class, Code};
use throng_protocol::limits::{PING_INTERVAL_MS, REQUESTS_IN_FLIGHT_MAX};
use throng_protocol::message::{Message, Ping, Pong};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{interval, sleep};

use crate::fanout::load::throng::Factory;
use crate::fanout::load::wire::{Control, RetryableLogin};

/// The backoff doubles from the first value to the second, with jitter between half and all of it.
const BACKOFF_MS_MIN: u64 = 100;
pub const BACKOFF_MS_MAX: u64 = 2_000;

/// The pause after a refusal in a closed loop. Writers that backed off would leave the cluster idle, and understate its capacity.
const CLOSED_LOOP_PAUSE_MS: u64 = 25;

/// The connection pool of a back end: half of what a node accepts.
pub const API_CONNECTIONS: usize = 512;

/// The retry state and the counters that the clients of one load share.
#[derive(Default)]
pub struct Retries {
    pub mode: Mutex<Mode>,
    /// Responses by the name of their error code, or [`OK`].
    pub responses: Mutex<BTreeMap<&'static str, u64>>,
}

pub const OK: &str = "ok";

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Mode {
    #[default]
    OpenLoop,
    ClosedLoop,
    Stopped,
}

/// A session with concurrent requests. It does not reconnect.
pub struct Client {
    calls: mpsc::Sender<Call>,
    retries: Arc<Retries>,
}

/// A request's id, its frame, and the receiver of its response.
type Call = (u64, bytes::Bytes, oneshot::Sender<Message>);

/// A client of the Server API.
pub struct Backend {
    api: Api,
    connections: Semaphore,
    retries: Arc<Retries>,
}

impl Retries {
    fn count(&self, response: &'static str) {
        *self.responses.lock().entry(response).or_default() += 1;
    }

    async fn back_off(&self, code: Option<Code>, retry_after_ms: u64, attempts: &mut u32) -> Result<()> {
        self.count(code.map_or("other", Code::name));
        let is_deferral = matches!(code, Some(Code::RateLimited | Code::UnderReview));
        let wait_ms = if *self.mode.lock() == Mode::ClosedLoop {
            CLOSED_LOOP_PAUSE_MS
        } else if is_deferral && retry_after_ms > 0 {
            *attempts = 0;
            retry_after_ms
        } else {
            let full = (BACKOFF_MS_MIN << (*attempts).min(10)).min(BACKOFF_MS_MAX);
            *attempts += 1;
            rand::random_range(full / 2..=full).max(retry_after_ms)
        };
        sleep(Duration::from_millis(wait_ms)).await;
        ensure!(*self.mode.lock() != Mode::Stopped, "the load has stopped");
        Ok(())
    }
}

impl Client {
    /// Consecutive numbers take turns among the edges.
    pub async fn connect(
        factory: &Factory,
        user: &str,
        number: usize,
        retries: Arc<Retries>,
    ) -> Result<Self> {
        let (edge, mut attempts) = (&factory.edges()[number % factory.edges().len()], 0);
        let (link, control) = loop {
            match Control::open(factory.endpoint(number), edge, factory.token(user)?).await {
                Err(error) if error.is::<RetryableLogin>() => {
                    retries.back_off(None, 0, &mut attempts).await?
                }
                opened => break opened?,
            }
        };
        let (calls, queue) = mpsc::channel(REQUESTS_IN_FLIGHT_MAX);
        tokio::spawn(async move {
            if let Err(error) = serve(control, queue).await {
                eprintln!("a client has lost its session: {error:#}");
            }
            drop(link);
        });
        Ok(Self { calls, retries })
    }

    /// Like [`Self::response`], but a fatal refusal is an error.
    pub async fn call<M: Into<Message>>(&self, request: impl FnOnce(u64) -> M) -> Result<Message> {
        match self.response(request).await? {
            Message::Error(error) => bail!("a request was refused: {error:?}"),
            response => Ok(response),
        }
    }

    /// Retries a request until it succeeds or is refused fatally. `request` gets the request id.
    pub async fn response<M: Into<Message>>(&self, request: impl FnOnce(u64) -> M) -> Result<Message> {
        let (id, mut attempts) = (rand::random_range(1..u64::MAX), 0);
        let frame = request(id).into().encode();
        loop {
            let (respond, response) = oneshot::channel();
            // A failure drops `respond`.
            let _ = self.calls.send((id, frame.clone(), respond)).await;
            let (code, wait_ms) = match response.await.context("a session has ended")? {
                Message::Error(error) if error.class != Class::Fatal => {
                    (error.known_code(), error.retry_after_ms)
                }
                response => {
                    self.retries.count(OK);
                    return Ok(response);
                }
            };
            self.retries.back_off(code, wait_ms.into(), &mut attempts).await?;
        }
    }
}

async fn serve(control: Control, mut queue: mpsc::Receiver<Call>) -> Result<()> {
    let ((mut writer, mut reader), mut in_flight) = (control.split(), HashMap::new());
    let mut pings = interval(Duration::from_millis(PING_INTERVAL_MS.into()));
    loop {
        let frame = tokio::select! {
            call = queue.recv() => {
                let Some((id, frame, respond)) = call else { return Ok(()) };
                in_flight.insert(id, respond);
                frame
            }
            _ = pings.tick() => Message::from(Ping { nonce: 1 }).encode(),
            frame = reader.next() => match Message::decode(&frame?.context("the edge closed it")?)? {
                Some(Message::Ping(Ping { nonce })) => Message::from(Pong { nonce, time_ms: 0 }).encode(),
                Some(Message::Error(error)) if error.request == 0 => bail!("{error:?}"),
                Some(message) => {
                    let id = if let Message::Error(error) = &message { Some(error.request) } else { message.answers() };
                    if let Some(respond) = id.and_then(|id| in_flight.remove(&id)) {
                        let _ = respond.send(message);
                    }
                    continue;
                }
                None => continue,
            },
        };
        writer.write_one(frame).await?;
    }
}

impl Backend {
    pub fn new(api: Api, retries: Arc<Retries>) -> Self {
        let connections = Semaphore::new(API_CONNECTIONS);
        Self {
            api,
            connections,
            retries,
        }
    }

    /// Retries a call while it gets no response, or one with `Retry-After`.
    pub async fn call(&self, method: Method, path: &str, body: Value, key: Option<u64>) -> Result<Value> {
        let mut attempts = 0;
        loop {
            let connection = self.connections.acquire().await?;
            let response = self.api.response(&method, path, &body, key).await;
            drop(connection);
            let Ok(response) = response else {
                self.retries.back_off(None, 0, &mut attempts).await?;
                continue;
            };
            let reply: Value = serde_json::from_slice(response.body())?;
            if response.status().is_success() {
                self.retries.count(OK);
                return Ok(reply);
            }
            let wait = response.headers().get(header::RETRY_AFTER);
            let wait_s: u64 = wait
                .with_context(|| format!("{path}: {reply}"))?
                .to_str()?
                .parse()?;
            let code = Code::from_number(reply["error"]["code"].as_u64().unwrap_or(0).try_into()?);
            self.retries.back_off(code, wait_s * 1_000, &mut attempts).await?;
        }
    }
}
