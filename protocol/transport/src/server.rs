//! The client-facing listener and the endpoints of its workers.
//!
//! A port has one worker per serving thread. Each worker accepts its own clients, while admission control
//! (`admission`) is shared.
//!
//! Accepting only takes the Initial packet; each handshake completes in its own task, so a slow one never
//! blocks the others. ALPN selects the kind of link, so several carriers can share the port.

use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use rand::Rng;
use ring::hkdf;
use throng_protocol::cluster::PeerId;
use throng_protocol::ids::EdgeId;
use throng_protocol::message;

use crate::accept_pacer::AcceptPacer;
use crate::ack_frequency::Acks;
use crate::admission::{Admission, Decision, HandshakeCounts, OpenHandshake};
use crate::carrier::{Carrier, Established};
#[cfg(feature = "server")]
#[doc(hidden)]
pub use crate::compat::server::*;
use crate::in_use::Certificate;
use crate::link::{Link, LinkClosed};
use crate::origins::Origins;
use crate::quic::QuicCarrier;
use crate::settings::{INCOMING_BUFFER, INCOMING_BUFFER_TOTAL, Limits, server_transport};
use crate::socket::{self, BindError, ResetSecret};
use crate::tls::{self, Identity, TlsError};
use crate::tls_session::ServerCrypto;
use crate::web_socket::Budget;
use crate::web_transport;
use crate::worker::{ForwardCounts, PortCounts, Router, WorkerCarrier};

/// A server's certificate chain and key.
#[derive(Clone)]
pub struct ServerTls {
    crypto: Arc<ServerCrypto>,
    secret: ResetSecret,
    certificate: Certificate,
}

impl std::fmt::Debug for ServerTls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServerTls").finish_non_exhaustive()
    }
}

impl ServerTls {
    /// Loads a certificate chain and its key from PEM files.
    pub fn load(cert: &Path, key: &Path) -> Result<Self, TlsError> {
        let identity = Identity::load(cert, key)?;
        let crypto = Arc::new(tls::server_config(
            &identity,
            &[message::ALPN, web_transport::ALPN],
        )?);
        Ok(Self {
            crypto,
            secret: identity.reset_secret(),
            certificate: identity.certificate(),
        })
    }

    /// Gives one edge its own stateless reset key, although all edges may have this certificate.
    #[doc(hidden)]
    #[must_use]
    pub fn for_edge(mut self, edge: EdgeId) -> Self {
        self.secret = self.secret.for_node(PeerId::Edge(edge));
        self
    }

    pub fn certificate(&self) -> Certificate {
        self.certificate
    }

    pub(crate) fn secret(&self) -> &ResetSecret {
        &self.secret
    }

    /// A copy with another ACK frequency.
    pub(crate) fn with_acks(&self, acks: Acks) -> Self {
        Self {
            crypto: Arc::new(self.crypto.with_acks(acks)),
            secret: self.secret.clone(),
            certificate: self.certificate,
        }
    }

    pub(crate) fn fresh_config(&self, limits: &Limits) -> quinn::ServerConfig {
        self.config(limits, &RetryKey::random(), 1)
    }

    /// The configuration for one of a port's `workers`, which divide its accept backlog evenly.
    fn config(&self, limits: &Limits, retry_key: &RetryKey, workers: usize) -> quinn::ServerConfig {
        let mut config = quinn::ServerConfig::with_crypto(self.crypto.clone());
        config
            .token_key(retry_key.0.clone())
            .transport_config(server_transport())
            .migration(true)
            .max_incoming(limits.incoming_max.div_ceil(workers))
            .incoming_buffer_size(INCOMING_BUFFER)
            .incoming_buffer_size_total(INCOMING_BUFFER_TOTAL / workers as u64);
        config
    }
}

/// The key of Retry tokens. It outlives certificate renewals, which would otherwise invalidate the tokens in flight.
struct RetryKey(Arc<hkdf::Prk>);

impl std::fmt::Debug for RetryKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RetryKey").finish_non_exhaustive()
    }
}

impl RetryKey {
    fn random() -> Self {
        let mut secret = [0; 64];
        rand::rng().fill_bytes(&mut secret);
        Self(Arc::new(hkdf::Salt::new(hkdf::HKDF_SHA256, &[]).extract(&secret)))
    }
}

/// The endpoint that receives a renewed certificate.
#[derive(Debug)]
enum Renewal {
    Worker(Arc<WorkerCarrier>),
    Quinn(quinn::Endpoint),
}

/// The maximum number of workers per port: more than a port's traffic needs, and few enough to keep connection id generation
/// cheap, which on average takes as many tries as there are workers.
pub const WORKERS_MAX: usize = if cfg!(target_os = "linux") { 64 } else { 1 };

/// The admission state that all workers of a port share.
#[derive(Debug)]
struct Gate {
    admission: Admission,
    refusing: AtomicBool,
    /// New connections are refused until the port is resumed; `refusing`, in contrast, is permanent.
    paused: AtomicBool,
    retry_key: RetryKey,
    /// The web origins that may connect.
    origins: Origins,
    /// Open WebSocket links, which count towards the port's connection limit.
    tcp_links: Arc<AtomicUsize>,
    /// TCP connections that have not sent their request yet.
    tcp_budget: Budget,
    counts: Arc<PortCounts>,
}

impl Gate {
    fn new(limits: Limits) -> Arc<Self> {
        Arc::new(Self {
            admission: Admission::new(limits),
            refusing: AtomicBool::new(false),
            paused: AtomicBool::new(false),
            retry_key: RetryKey::random(),
            origins: Origins::default(),
            tcp_links: Arc::default(),
            tcp_budget: Budget::new(limits),
            counts: Arc::default(),
        })
    }
}

/// A bound UDP port for clients, before its workers start.
#[derive(Debug)]
pub struct ServerPort {
    addr: SocketAddr,
    workers: Vec<PortWorker>,
}

impl ServerPort {
    /// Binds one socket per worker, for at most [`WORKERS_MAX`] workers. `[::]` includes IPv4; port 0 picks a free port.
    pub fn bind(
        addr: SocketAddr,
        tls: &ServerTls,
        limits: Limits,
        workers: usize,
    ) -> Result<Self, BindError> {
        let workers = workers.clamp(1, WORKERS_MAX);
        let sockets = socket::bind_many(addr, workers)?;
        let addr = sockets.first().map_or(Ok(addr), UdpSocket::local_addr);
        let addr = addr.map_err(|source| BindError::new(socket::unspecified(), source))?;
        let gate = Gate::new(limits);
        let workers = Router::all(workers)
            .zip(sockets)
            .map(|(router, socket)| PortWorker {
                socket,
                router,
                tls: tls.clone(),
                gate: Arc::clone(&gate),
            });
        Ok(Self {
            addr,
            workers: workers.collect(),
        })
    }

    pub fn local_addr(&self) -> SocketAddr {
        self.addr
    }

    /// Splits the port into its workers, to be moved to their threads.
    pub fn into_workers(self) -> Vec<PortWorker> {
        self.workers
    }
}

/// One worker's socket and its share of the port's state.
pub struct PortWorker {
    socket: UdpSocket,
    router: Router,
    tls: ServerTls,
    gate: Arc<Gate>,
}

impl std::fmt::Debug for PortWorker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PortWorker").finish_non_exhaustive()
    }
}

impl PortWorker {
    /// Starts the worker on the current tokio runtime.
    pub fn listen(self) -> Result<ServerEndpoint, BindError> {
        let Self {
            socket,
            router,
            tls,
            gate,
        } = self;
        let config = socket::config_for(&socket, &tls.secret)?;
        let server = tls.config(&gate.admission.limits(), &gate.retry_key, router.workers());
        let worker = WorkerCarrier::listen(socket, config, server, router.clone(), Arc::clone(&gate.counts));
        let worker = Arc::new(worker.map_err(|source| BindError::new(socket::unspecified(), source))?);
        Ok(ServerEndpoint {
            renewal: Some(Renewal::Worker(Arc::clone(&worker))),
            carrier: worker,
            gate,
            router: Some(router),
            pacer: Some(AcceptPacer::default()),
        })
    }
}

/// An endpoint that clients connect to: a whole port, or one worker of it.
#[derive(Debug)]
pub struct ServerEndpoint {
    carrier: Arc<dyn Carrier>,
    /// `None` for a custom carrier, which manages its own certificate.
    renewal: Option<Renewal>,
    gate: Arc<Gate>,
    /// `None` unless the endpoint is a worker of a [`ServerPort`].
    router: Option<Router>,
    /// Likewise: the pacer reads a CPU clock, which a simulation cannot repeat.
    pacer: Option<AcceptPacer>,
}

impl ServerEndpoint {
    /// Listens on an address with one worker, see [`ServerPort::bind`]. Must be called inside a tokio
    /// runtime.
    pub fn bind(addr: SocketAddr, tls: &ServerTls, limits: Limits) -> Result<Self, BindError> {
        let port = ServerPort::bind(addr, tls, limits, 1)?;
        let worker = port.into_workers().pop();
        worker.expect("invariant: the port has one worker").listen()
    }

    /// Like [`Self::bind`] on quinn's own endpoint, the reference that the worker is tested against. Its
    /// amplification factor for unvalidated addresses is up to four.
    pub fn bind_quinn(addr: SocketAddr, tls: &ServerTls, limits: Limits) -> Result<Self, BindError> {
        let socket = socket::bind(addr)?;
        let gate = Gate::new(limits);
        let config = tls.config(&limits, &gate.retry_key, 1);
        let endpoint = socket::endpoint(socket, Some(&tls.secret), Some(config))?;
        let carrier = Arc::new(QuicCarrier::new(endpoint.clone(), None));
        Ok(Self {
            renewal: Some(Renewal::Quinn(endpoint)),
            carrier,
            gate,
            router: None,
            pacer: None,
        })
    }

    /// Listens on a custom carrier, which has its own certificate and timeouts.
    pub fn on_carrier(carrier: Arc<dyn Carrier>, limits: Limits) -> Self {
        Self {
            carrier,
            renewal: None,
            gate: Gate::new(limits),
            router: None,
            pacer: None,
        }
    }

    pub fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.carrier.local_addr()
    }

    /// The next admitted handshake; `None` once the endpoint is closed. Finish each in its own task. Cancel-safe.
    pub async fn accept(&self) -> Option<Handshake> {
        if let Some(pacer) = &self.pacer {
            pacer.pace().await;
        }
        loop {
            let incoming = self.carrier.accept().await?;
            let from = incoming.remote_address();
            let gate = &self.gate;
            match gate
                .admission
                .decide(from.ip(), incoming.is_validated(), self.is_full())
            {
                Decision::Accept(open) => {
                    if let Some(connecting) = incoming.accept() {
                        return Some(Handshake {
                            from,
                            connecting,
                            open,
                            origins: gate.origins.clone(),
                        });
                    }
                }
                Decision::Retry => incoming.retry(),
                Decision::Refuse => incoming.refuse(),
                Decision::Ignore => incoming.ignore(),
            }
        }
    }

    /// The allowlist of web origins, which all workers of the port share.
    pub fn origins(&self) -> &Origins {
        &self.gate.origins
    }

    pub(crate) fn tcp_budget(&self) -> &Budget {
        &self.gate.tcp_budget
    }

    /// Counts a TCP client that gave up while it was queued.
    pub(crate) fn count_abandoned(&self) {
        self.gate.counts.shed.fetch_add(1, Ordering::Relaxed);
    }

    /// Whether new connections are refused: the port is draining, paused or at its connection limit.
    pub(crate) fn is_full(&self) -> bool {
        let gate = &self.gate;
        let open = self.carrier.open_links() + gate.tcp_links.load(Ordering::Relaxed);
        gate.refusing.load(Ordering::Relaxed)
            || gate.paused.load(Ordering::Relaxed)
            || open >= gate.admission.limits().connections_max
    }

    /// Admission control for a TCP client; `None` if it is refused. The handshake counts as open until the guard is dropped.
    pub fn admit(&self, from: SocketAddr) -> Option<AdmittedClient> {
        let gate = &self.gate;
        let full = self.is_full();
        match gate.admission.decide_tcp(from.ip(), full) {
            Decision::Accept(open) => Some(AdmittedClient {
                _open: open,
                tcp_links: Arc::clone(&gate.tcp_links),
            }),
            _ => None,
        }
    }

    /// Replaces the limits for new connection attempts at all workers of the port. The accept backlog is not resized.
    pub fn set_limits(&self, limits: Limits) {
        self.gate.admission.set_limits(limits);
        self.gate.tcp_budget.set_limits(limits);
    }

    /// Uses another certificate for new connections; open ones are unaffected. Old session tickets become invalid, so
    /// every reconnecting client verifies the new certificate.
    pub fn renew(&self, tls: &ServerTls) {
        let workers = self.router.as_ref().map_or(1, Router::workers);
        let config = tls.config(&self.gate.admission.limits(), &self.gate.retry_key, workers);
        match &self.renewal {
            Some(Renewal::Worker(worker)) => worker.set_server_config(config),
            Some(Renewal::Quinn(endpoint)) => endpoint.set_server_config(Some(config)),
            None => {}
        }
    }

    /// Permanently refuses new connections at all workers of the port; open ones are unaffected.
    pub fn refuse_new(&self) {
        self.gate.refusing.store(true, Ordering::Relaxed);
    }

    /// Pauses or resumes accepting at all workers of the port; open connections are unaffected. Resuming does not undo
    /// [`Self::refuse_new`].
    pub fn pause_new(&self, pause: bool) {
        self.gate.paused.store(pause, Ordering::Relaxed);
    }

    /// The port's admission counters, including TCP connections.
    pub fn handshakes(&self) -> HandshakeCounts {
        HandshakeCounts {
            shed: self.gate.counts.shed.load(Ordering::Relaxed),
            ..self.gate.tcp_budget.add_to(self.gate.admission.counts())
        }
    }

    /// The port's counts of datagrams that arrived at the wrong worker: those forwarded to their connection's worker, and those dropped.
    pub fn forward_counts(&self) -> ForwardCounts {
        self.router.as_ref().map(Router::counts).unwrap_or_default()
    }

    /// The QUIC connections of all workers of the port, including handshakes in progress.
    pub fn open_connections(&self) -> usize {
        self.carrier.open_links()
    }

    /// Closes all connections of this endpoint and ends [`Self::accept`].
    pub fn close(&self, code: u32, reason: &str) {
        self.carrier.close(code, reason);
    }

    /// Waits until all connections have drained, so that peers can receive the close.
    pub async fn wait_idle(&self) {
        self.carrier.wait_idle().await;
    }
}

/// An admitted TCP client, which counts as an open handshake until this is dropped.
#[derive(Debug)]
pub struct AdmittedClient {
    _open: OpenHandshake,
    tcp_links: Arc<AtomicUsize>,
}

impl AdmittedClient {
    /// Counts the client as an open link instead, once its handshake is complete.
    pub(crate) fn link(self) -> OpenLink {
        self.tcp_links.fetch_add(1, Ordering::Relaxed);
        OpenLink(self.tcp_links)
    }
}

/// Counts as an open TCP link until it is dropped.
#[derive(Debug)]
pub(crate) struct OpenLink(Arc<AtomicUsize>);

impl Drop for OpenLink {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Why a client's handshake failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    #[error("the handshake took longer than {0:?}")]
    Timeout(Duration),
    /// The connection ended during the handshake.
    #[error("the handshake failed: {0}")]
    Closed(#[from] LinkClosed),
    /// The client's WebTransport or WebSocket request is invalid, or an IO or TLS error interrupted a WebSocket handshake.
    #[error("invalid session request from the client: {0}")]
    Http(String),
    /// The web origin is not allowed.
    #[error("{0}")]
    Origin(String),
    /// The ALPN is one this endpoint offers but has no carrier for.
    #[error("no carrier for the negotiated protocol")]
    Protocol,
}

/// A connection whose handshake is in progress. Dropping it aborts the connection.
pub struct Handshake {
    from: SocketAddr,
    connecting: BoxFuture<'static, Result<Established, LinkClosed>>,
    open: OpenHandshake,
    origins: Origins,
}

impl std::fmt::Debug for Handshake {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Handshake")
            .field("from", &self.from)
            .finish_non_exhaustive()
    }
}

impl Handshake {
    pub fn remote_address(&self) -> SocketAddr {
        self.from
    }

    /// Completes the handshake, including the setup of a WebTransport session, within `timeout`.
    pub async fn finish(self, timeout: Duration) -> Result<Arc<dyn Link>, HandshakeError> {
        let Self {
            connecting,
            open,
            origins,
            ..
        } = self;
        let deadline = tokio::time::Instant::now() + timeout;
        let timed_out = |_| HandshakeError::Timeout(timeout);
        let established = tokio::time::timeout_at(deadline, connecting)
            .await
            .map_err(timed_out)??;
        match established.protocol.as_deref() {
            Some(message::ALPN) => Ok(established.link),
            Some(web_transport::ALPN) => {
                // Boxed to keep every handshake's task small: few clients use WebTransport.
                let session = Box::pin(web_transport::accept(established.link, &origins));
                let session = tokio::time::timeout_at(deadline, session).await;
                drop(open);
                session.map_err(timed_out)?
            }
            _ => Err(HandshakeError::Protocol),
        }
    }
}
