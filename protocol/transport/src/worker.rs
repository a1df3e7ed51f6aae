//! The QUIC worker: an event loop in one task that drives a UDP socket, a quinn-proto endpoint and all its
//! connections. A port has one or more workers, each with its own socket.
//!
//! quinn uses a task per connection and a system call per datagram. During fan-out an edge sends one small
//! datagram to each of many connections, where that overhead dominates. Here all connections share one loop,
//! and datagrams are sent in batches. A worker implements the same [`Carrier`](crate::Carrier) trait and is
//! tested against quinn. It only accepts connections; clients use quinn.

mod accept_queue;
mod backlog;
mod batch;
mod browser;
mod carrier;
mod connection;
mod driver;
mod link;
mod probe_budget;
mod ready;
mod steering;
#[cfg(test)]
mod test_server;
mod timers;
mod wakers;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Waker};
use std::time::Instant;

use bytes::Bytes;
use parking_lot::Mutex;
use quinn_proto::{ConnectionHandle, Endpoint, Incoming, ServerConfig, Transmit};

use accept_queue::AcceptQueue;
use backlog::Backlog;
pub(crate) use carrier::WorkerCarrier;
use connection::Connection;
use ready::Ready;
pub use steering::ForwardCounts;
pub(crate) use steering::Router;
#[cfg(test)]
pub(crate) use test_server::TestServer;

/// The maximum number of datagrams per GSO batch, as in quinn.
const SEGMENTS_MAX: usize = 10;

/// The totals of all workers of a port.
#[derive(Debug, Default)]
pub(crate) struct PortCounts {
    /// Open QUIC connections.
    open: AtomicUsize,
    /// See [`HandshakeCounts::shed`](crate::HandshakeCounts::shed).
    pub shed: AtomicU64,
}

/// The configurations for new connections.
struct Configs {
    accepting: Arc<ServerConfig>,
    /// Has no backlog, so the endpoint drops an Initial packet unless it belongs to a known connection.
    shedding: Arc<ServerConfig>,
}

impl Configs {
    fn new(mut server: ServerConfig) -> Self {
        let accepting = Arc::new(server.clone());
        server.max_incoming(0);
        let shedding = Arc::new(server);
        Self { accepting, shedding }
    }
}

/// State shared by the driver and the carrier.
struct Shared {
    core: Mutex<Core>,
    ready: Arc<Ready>,
    router: Router,
}

/// The endpoint and its connections.
struct Core {
    endpoint: Endpoint,
    /// Indexed by `ConnectionHandle`.
    connections: Vec<Option<Arc<Connection>>>,
    open: usize,
    port: Arc<PortCounts>,
    configs: Configs,
    /// Each attempt has the size of its first datagram.
    incoming: AcceptQueue<(Incoming, usize)>,
    backlog: Backlog,
    responses: VecDeque<(Transmit, Vec<u8>)>,
    /// The tasks that wait in `accept`.
    acceptors: Vec<Waker>,
    idle_wakers: Vec<Waker>,
    /// The close code and reason, once the endpoint is closed.
    closed: Option<(u32, Bytes)>,
    /// The carrier has been dropped; open connections continue.
    abandoned: bool,
    /// The driver has stopped.
    stopped: bool,
}

impl Core {
    fn new(mut endpoint: Endpoint, server: ServerConfig, port: Arc<PortCounts>) -> Self {
        let configs = Configs::new(server);
        endpoint.set_server_config(Some(Arc::clone(&configs.accepting)));
        Self {
            endpoint,
            connections: Vec::new(),
            open: 0,
            port,
            configs,
            incoming: AcceptQueue::new(),
            backlog: Backlog::default(),
            responses: VecDeque::new(),
            acceptors: Vec::new(),
            idle_wakers: Vec::new(),
            closed: None,
            abandoned: false,
            stopped: false,
        }
    }

    fn connection(&self, key: usize) -> Option<&Arc<Connection>> {
        self.connections.get(key)?.as_ref()
    }

    fn set_shedding(&mut self, should_shed: bool) {
        let Configs { accepting, shedding } = &self.configs;
        let config = if should_shed { shedding } else { accepting };
        self.endpoint.set_server_config(Some(Arc::clone(config)));
    }

    fn enqueue_incoming(&mut self, now: Instant, incoming: Incoming, bytes: usize) {
        if self.closed.is_some() || self.abandoned {
            return self.refuse(incoming);
        }
        self.incoming.push(now, (incoming, bytes));
        wake(&mut self.acceptors);
    }

    /// The next connection attempt that has not expired.
    fn next_incoming(&mut self, now: Instant) -> Option<(Incoming, usize)> {
        while let Some((expired, _)) = self.incoming.pop_expired(now) {
            self.endpoint.ignore(expired);
            self.port.shed.fetch_add(1, Ordering::Relaxed);
        }
        self.incoming.pop(now)
    }

    fn refuse(&mut self, incoming: Incoming) {
        let mut content = Vec::new();
        let transmit = self.endpoint.refuse(incoming, &mut content);
        self.responses.push_back((transmit, content));
    }

    fn insert(&mut self, key: ConnectionHandle, connection: Arc<Connection>) {
        if key.0 >= self.connections.len() {
            self.connections.resize(key.0 + 1, None);
        }
        self.connections[key.0] = Some(connection);
        self.open += 1;
        self.port.open.fetch_add(1, Ordering::Relaxed);
    }

    fn remove(&mut self, key: usize) {
        if self.connections.get_mut(key).and_then(Option::take).is_some() {
            self.open -= 1;
            self.port.open.fetch_sub(1, Ordering::Relaxed);
        }
        if self.open == 0 {
            wake(&mut self.idle_wakers);
        }
    }

    /// Whether the driver can stop: the carrier is dropped, and no connections or responses remain.
    fn is_finished(&self) -> bool {
        self.abandoned && self.open == 0 && self.responses.is_empty()
    }

    fn close(&mut self, now: Instant, code: u32, reason: &Bytes) {
        self.closed = Some((code, reason.clone()));
        for connection in self.connections.iter().flatten() {
            connection.close(now, code, reason.clone());
        }
        self.refuse_queued();
    }

    /// Refuses all queued connection attempts.
    fn refuse_queued(&mut self) {
        while let Some((incoming, _)) = self.incoming.pop(now()) {
            self.refuse(incoming);
        }
        wake(&mut self.acceptors);
    }

    /// Abandons all connections and wakes all waiters, after the driver has stopped.
    fn abort_all(&mut self) {
        self.stopped = true;
        while let Some((incoming, _)) = self.incoming.pop(now()) {
            self.endpoint.ignore(incoming);
        }
        for connection in self.connections.drain(..).flatten() {
            connection.abandon();
        }
        self.port.open.fetch_sub(self.open, Ordering::Relaxed);
        self.open = 0;
        wake(&mut self.acceptors);
        wake(&mut self.idle_wakers);
    }
}

fn wake(wakers: &mut Vec<Waker>) {
    for waker in std::mem::take(wakers) {
        waker.wake();
    }
}

/// Registers the task's waker, unless it is registered already.
fn wait(wakers: &mut Vec<Waker>, context: &Context<'_>) {
    if !wakers.iter().any(|waker| waker.will_wake(context.waker())) {
        wakers.push(context.waker().clone());
    }
}

/// tokio's clock, which tests can pause.
fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}
