//! Creates SDK clients for the tools, with development tokens, the cluster's CA and a shared pool of sockets.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use throng_admin::cluster_file::{CA_CERT_SOURCE, ClusterFile};
use throng_admin::{datetime, ids, token};
use throng_client::{
    Client, ClientConfig, ClientEndpoint, CloseReason, Code, ConnectError, GroupId, StaticToken, TokenError,
    TokenSource, Trust, token_fn,
};
use throng_output::failure::Failure;

/// Sockets shared by the clients of one tool. With one socket, a thousand clients would share a receive buffer; with one each, they
/// would need a thousand file descriptors.
const SOCKETS: usize = 16;

/// Keep-alive interval. It is short: these clients have no battery to save, and an idle one should notice a dead edge quickly.
const KEEP_ALIVE: Duration = Duration::from_secs(2);

/// Minimum timeout of the first connection. The request deadline applies if it is longer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// A factory for the SDK clients of one cluster.
#[derive(Debug)]
pub struct Sdk {
    file: ClusterFile,
    /// The directory of `cluster.json`. The file is read again for each token, because the key may have been rotated.
    dir: PathBuf,
    trust: Trust,
    endpoints: Vec<Arc<ClientEndpoint>>,
    next_socket: AtomicUsize,
    timeout: Duration,
    /// The WebSocket URLs that [`Self::start`] adds to the edges.
    fallback: Vec<String>,
}

impl Sdk {
    /// Binds the shared sockets. Clients retry their requests for `timeout`.
    pub fn new(dir: &Path, file: &ClusterFile, timeout: Duration) -> Result<Self, Failure> {
        let trust = Trust::ca_file(&file.ca_cert)
            .map_err(|error| throng_admin::tls::failure(&error).with_cause(CA_CERT_SOURCE))?;
        let endpoint = || {
            let result = ClientEndpoint::with_keep_alive(&trust, KEEP_ALIVE);
            result.map(Arc::new).map_err(|error| {
                Failure::new(error.to_string(), "this machine", "free a UDP port and try again")
            })
        };
        let endpoints = (0..SOCKETS).map(|_| endpoint()).collect::<Result<_, _>>()?;
        Ok(Self {
            file: file.clone(),
            dir: dir.to_owned(),
            trust,
            endpoints,
            next_socket: AtomicUsize::new(0),
            timeout,
            fallback: Vec::new(),
        })
    }

    /// Lets the clients of [`Self::start`] fall back to WebSocket. Tools that generate load stay on QUIC.
    pub(crate) fn with_fallback(mut self) -> Self {
        self.fallback = self.file.web_sockets.clone();
        self
    }

    /// Connects a user with tokens signed here.
    pub async fn connect(&self, user: &str, device: &str) -> Result<Client, Failure> {
        self.connect_to(self.file.edges.clone(), user, device).await
    }

    /// The number of edges, at least 1.
    pub fn edges(&self) -> usize {
        self.file.edges.len().max(1)
    }

    /// Connects a user to the edge with this index, modulo the number of edges. The client is given no other edge to fail over to.
    pub async fn connect_at(&self, edge: usize, user: &str, device: &str) -> Result<Client, Failure> {
        let edge = self.file.edges.get(edge % self.edges());
        self.connect_to(edge.into_iter().cloned().collect(), user, device)
            .await
    }

    async fn connect_to(&self, edges: Vec<String>, user: &str, device: &str) -> Result<Client, Failure> {
        let key = || self.file.with_keys_of(&self.dir).token_key();
        loop {
            let before = key();
            let config = self.config(edges.clone(), self.tokens(user)?, device)?;
            match Client::connect(config).await {
                // Retry, because the key was rotated between the signing and the edge's check.
                Err(error) if is_invalid_token(&error) && key() != before => {}
                connected => return connected.map_err(|error| self.connect_failure(&error)),
            }
        }
    }

    /// Connects to one edge with a fixed token; `None` if the edge refuses it as invalid.
    pub async fn connect_with(&self, edge: usize, token: &str) -> Result<Option<Client>, Failure> {
        let edges = self.file.edges.get(edge).into_iter().cloned().collect();
        let config = self.config(edges, Arc::new(StaticToken(token.to_owned())), "probe")?;
        match Client::connect(config).await {
            Ok(client) => Ok(Some(client)),
            Err(error) if is_invalid_token(&error) => Ok(None),
            Err(error) => Err(self.connect_failure(&error)),
        }
    }

    /// A token source that signs a new token for each connection, with the current key in `cluster.json`.
    fn tokens(&self, user: &str) -> Result<Arc<dyn TokenSource>, Failure> {
        token::sign(&self.file, user, token::LIFETIME)?;
        let (file, dir, name) = (self.file.clone(), self.dir.clone(), user.to_owned());
        Ok(token_fn(move || {
            let token = token::sign(&file.with_keys_of(&dir), &name, token::LIFETIME);
            let token = token.map_err(|failure| TokenError(failure.what));
            std::future::ready(token)
        }))
    }

    fn config(
        &self,
        edges: Vec<String>,
        tokens: Arc<dyn TokenSource>,
        device: &str,
    ) -> Result<ClientConfig, Failure> {
        let device = ids::device(device)?;
        let index = self.next_socket.fetch_add(1, Ordering::Relaxed);
        let defaults = ClientConfig::new(edges, self.trust.clone(), tokens, device);
        Ok(ClientConfig {
            server_name: self.file.server_name.clone().unwrap_or(defaults.server_name),
            endpoint: self.endpoints.get(index % SOCKETS).cloned(),
            request_deadline: self.timeout,
            connect_timeout: self.timeout.max(CONNECT_TIMEOUT),
            ..defaults
        })
    }

    /// Starts a client without waiting for its session, so that the caller can report progress. It uses `token`, or else signs its own.
    pub fn start(&self, user: &str, token: Option<&str>, device: &str) -> Result<Client, Failure> {
        let tokens = match token {
            Some(token) => Arc::new(StaticToken(token.to_owned())),
            None => self.tokens(user)?,
        };
        let edges = [&self.file.edges[..], &self.fallback].concat();
        let config = self.config(edges, tokens, device)?;
        Client::start(config).map_err(|error| self.connect_failure(&error))
    }

    /// Converts a connection error into a command failure, with the edge's reason if it gave one.
    pub fn connect_failure(&self, error: &ConnectError) -> Failure {
        let edges = self.file.edges.join(", ");
        match error {
            ConnectError::Closed(CloseReason::Refused { code, text, .. }) => match code {
                Some(Code::TokenExpired) => Failure::token(true, text, &edges),
                Some(Code::TokenInvalid) => Failure::token(false, text, &edges),
                Some(Code::AppUnknown) => Failure {
                    next: "check the token's app, and list only edges that serve it in `edges` of cluster.json".to_owned(),
                    ..Failure::token(false, text, &edges)
                },
                Some(Code::Suspended) => {
                    Failure::new("the edge rejected the client", edges, "wait until the suspension ends, or lift it").with_cause(text)
                }
                Some(Code::InvalidField) => {
                    Failure::new("the edge rejected the client", edges, "correct the user name or the token").with_cause(text)
                }
                _ => Failure::new("the edge rejected the client", edges, "check the edge's log").with_cause(text),
            },
            ConnectError::Closed(CloseReason::Untrusted(reason)) => Failure::new(
                "no edge has a trusted certificate",
                edges,
                "check that `ca_cert` in cluster.json is the CA that signed the edges' certificates; if their name differs from the hosts \
                 in `edges`, set `server_name`",
            )
            .with_cause(reason),
            ConnectError::Closed(CloseReason::Token(error)) => {
                Failure::new(error.to_string(), "throng token", "correct the user name")
            }
            ConnectError::Unreachable { seconds: 0, last, .. } if self.fallback.iter().any(|url| last.contains(url)) => {
                Failure::usage(last, "`web_sockets` in cluster.json", "correct or remove that URL")
            }
            ConnectError::Unreachable { seconds: 0, last, .. } => Failure::usage(
                last,
                "`edges` in cluster.json",
                "correct it; `throng up` regenerates the file when it starts",
            ),
            ConnectError::Unreachable { last, .. } if last.contains(Code::RateLimited.name()) => Failure::new(
                "the user has too many connections",
                edges,
                "close one of them, or raise the cap (`throng ctl limits show`)",
            )
            .with_cause(last),
            _ => Failure::new(
                format!("cannot connect to any edge: {error}"),
                edges,
                "check that the edge runs (`throng ctl status --cluster DIR`), and read its log",
            ),
        }
    }
}

fn is_invalid_token(error: &ConnectError) -> bool {
    matches!(
        error,
        ConnectError::Closed(CloseReason::Refused {
            code: Some(Code::TokenInvalid),
            ..
        })
    )
}

/// Creates a group, or joins it if it exists. For the group's creator a repeated creation succeeds, so one who has left does not rejoin.
pub async fn create_or_join(client: &Client, group: &GroupId) -> Result<(), Failure> {
    match client.create_group(group).await {
        Ok(()) => return Ok(()),
        // Try to join after `Forbidden` too: if only back ends may create groups, the group may exist anyway.
        Err(error) if matches!(error.code, Some(Code::AlreadyExists | Code::Forbidden)) => {}
        Err(error) => {
            return Err(request_failure(
                "the group cannot be created",
                group.as_str(),
                &error,
            ));
        }
    }
    join(client, group).await
}

/// Joins a group, and converts an error into a command failure.
pub async fn join(client: &Client, group: &GroupId) -> Result<(), Failure> {
    client
        .join(group)
        .await
        .map_err(|error| request_failure("the group cannot be joined", group.as_str(), &error))
}

/// Converts a request error into a command failure.
pub fn request_failure(message: &str, location: &str, error: &throng_client::RequestError) -> Failure {
    // The edge's log does not explain refusals that follow from the app's policy.
    let next = match error.code {
        Some(Code::Forbidden | Code::NotMember | Code::GroupLimit) => "contact the app's administrator",
        Some(Code::RateLimited) => "try again later, or raise the limit (`throng ctl limits show`)",
        _ => "check the edge's log",
    };
    Failure::new(
        format!("{message}: {}", datetime::humanize(&error.text)),
        location.to_owned(),
        next,
    )
}
