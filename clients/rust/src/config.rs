//! Client configuration and token sources.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use throng_protocol::ids::DeviceId;
use throng_transport::{ClientEndpoint, TlsError, Trust};

use crate::driver::DEFAULT_SERVER_NAME;
use crate::outbox::upload::Uploader;
use crate::proxy::Proxy;
use crate::store::{LocalStore, MemoryStore};

/// A [`TokenSource`] failed to provide a token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("no token: {0}")]
pub struct TokenError(pub String);

/// Provides access tokens. Called once per connection, because tokens are short-lived.
pub trait TokenSource: Send + Sync + 'static {
    /// Returns a currently valid token.
    fn token(&self) -> BoxFuture<'static, Result<String, TokenError>>;

    /// Whether the token can never change. Its expiry then closes the client, which otherwise retries.
    fn is_fixed(&self) -> bool {
        false
    }
}

/// A fixed token, usable until it expires. For tools and tests.
#[derive(Clone)]
pub struct StaticToken(pub String);

impl fmt::Debug for StaticToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StaticToken(..)")
    }
}

impl TokenSource for StaticToken {
    fn token(&self) -> BoxFuture<'static, Result<String, TokenError>> {
        Box::pin(std::future::ready(Ok(self.0.clone())))
    }

    fn is_fixed(&self) -> bool {
        true
    }
}

/// Creates a token source from an async function that fetches or signs a token.
pub fn token_fn<F, Fut>(fetch: F) -> Arc<dyn TokenSource>
where
    F: Fn() -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<String, TokenError>> + Send + 'static,
{
    struct Fetch<F>(F);
    impl<F, Fut> TokenSource for Fetch<F>
    where
        F: Fn() -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<String, TokenError>> + Send + 'static,
    {
        fn token(&self) -> BoxFuture<'static, Result<String, TokenError>> {
            Box::pin((self.0)())
        }
    }
    Arc::new(Fetch(fetch))
}

/// The configuration of a [`crate::Client`].
#[derive(Clone)]
pub struct ClientConfig {
    /// Edge addresses, as `host:port`. The client connects to the one with the lowest latency and breaks ties at
    /// random; the order is only a hint. Add the edges' `wss://` URLs for networks that block UDP: they are dialled only
    /// if QUIC does not answer.
    pub edges: Vec<String>,
    /// The name to verify in the edges' certificates. With the default, `localhost`, a certificate for the host in
    /// `edges` is accepted too.
    pub server_name: String,
    /// The trusted certificate authorities. Create one per process and clone it.
    pub trust: Trust,
    /// The source of access tokens.
    pub tokens: Arc<dyn TokenSource>,
    /// Identifies this installation. For [`crate::Client::register_device`] it must be stable, and unique among the user's
    /// devices.
    pub device: DeviceId,
    /// A UDP socket shared with other clients of this process; `None` opens a new one. A shared socket stays open
    /// while this client is suspended.
    pub endpoint: Option<Arc<ClientEndpoint>>,
    /// Persists unacknowledged messages and subscription positions across restarts.
    pub store: Arc<dyn LocalStore>,
    /// Seeds retry jitter and the tie-break between edges.
    pub seed: u64,
    /// How long a request is retried before it fails.
    pub request_deadline: Duration,
    /// The timeout of [`crate::Client::connect`].
    pub connect_timeout: Duration,
    /// The maximum number of pending requests; further calls wait.
    pub requests_max: usize,
    /// The number of deliveries that a subscription buffers before backpressure pauses reading. Over WebSocket, all
    /// subscriptions share 8 MB instead.
    pub subscription_buffer: usize,
}

impl fmt::Debug for ClientConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientConfig")
            .field("edges", &self.edges)
            .field("server_name", &self.server_name)
            .field("device", &self.device)
            .finish_non_exhaustive()
    }
}

impl ClientConfig {
    /// Creates a configuration with the defaults: a dedicated socket, a [`MemoryStore`], a request deadline of 2
    /// minutes, a connect timeout of 30 s, 1,024 pending requests and 256 buffered deliveries.
    pub fn new(edges: Vec<String>, trust: Trust, tokens: Arc<dyn TokenSource>, device: DeviceId) -> Self {
        Self {
            edges,
            server_name: DEFAULT_SERVER_NAME.to_owned(),
            trust,
            tokens,
            device,
            endpoint: None,
            store: Arc::new(MemoryStore::default()),
            seed: rand::random(),
            request_deadline: Duration::from_secs(120),
            connect_timeout: Duration::from_secs(30),
            requests_max: 1_024,
            subscription_buffer: 256,
        }
    }

    /// Like [`Self::new`], for edges whose certificates are signed by one of the system's CAs ([`Trust::system`]).
    pub fn with_system_trust(
        edges: Vec<String>,
        tokens: Arc<dyn TokenSource>,
        device: DeviceId,
    ) -> Result<Self, TlsError> {
        Ok(Self::new(edges, Trust::system()?, tokens, device))
    }
}

/// The options of [`crate::Client::start_with`] and [`crate::Client::connect_with`].
#[derive(Debug, Clone, Default)]
pub struct StartOptions {
    pub(crate) in_background: bool,
    pub(crate) proxy: Option<Proxy>,
    pub(crate) uploader: Option<Arc<dyn Uploader>>,
}

impl StartOptions {
    /// Starts the client suspended, as after [`crate::Client::background`]: for a process that a push or a background task
    /// has launched. [`crate::Client::connect_with`] ignores it.
    #[must_use]
    pub fn in_background(mut self, in_background: bool) -> Self {
        self.in_background = in_background;
        self
    }

    /// Dials the edges' `wss://` URLs through an HTTP proxy, which resolves their hosts. QUIC and file transfers do not use it.
    #[must_use]
    pub fn proxy(mut self, proxy: Proxy) -> Self {
        self.proxy = Some(proxy);
        self
    }

    /// Sets the HTTP client that uploads the files of [enqueued](crate::Client::enqueue) messages.
    #[must_use]
    pub fn uploader(mut self, uploader: Arc<dyn Uploader>) -> Self {
        self.uploader = Some(uploader);
        self
    }
}
