//! The client endpoint and its trust roots.

use std::fmt;
use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quinn::crypto::rustls::QuicClientConfig;
use rustls::ClientConfig;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use throng_protocol::message;

use crate::carrier::{Carrier, ConnectFailure};
use crate::client_socket::ClientPort;
use crate::host_verifier;
use crate::link::{Link, LinkClosed};
use crate::quic::QuicCarrier;
use crate::settings::{CLIENT_CONNECT_TIMEOUT, client_transport, transport_without_datagrams};
use crate::socket::{self, BindError};
use crate::tls::{self, TlsError};
use crate::web_socket_client::{self, Tunnel, WebSocketTarget, WebSockets};

/// A client's trust roots. Create one per process and clone it: clones share TLS session tickets.
#[derive(Clone)]
pub struct Trust {
    explicit: Configs,
    /// The configuration for servers without a configured name. It has its own ticket cache, because resumption skips the name check.
    /// With the system's CAs there is no fallback to `localhost`, so there is none.
    by_host: Option<Configs>,
}

/// One certificate verifier, configured for both transports.
#[derive(Clone)]
struct Configs {
    quic: Arc<QuicClientConfig>,
    tcp: Arc<ClientConfig>,
}

/// Builds a configuration for these ALPN protocols and TLS versions.
type BuildConfig<'a> = &'a dyn Fn(&[&[u8]], tls::Versions) -> Result<ClientConfig, TlsError>;

impl Configs {
    /// Builds the configurations separately, because the two ports of a host have different session tickets. WebSocket also accepts
    /// TLS 1.2, which may be the newest version of a balancer or an inspecting firewall.
    fn new(build: BuildConfig<'_>) -> Result<Self, TlsError> {
        let quic = build(&[message::ALPN], tls::ONLY_TLS13)?;
        let tcp = build(&[], rustls::ALL_VERSIONS)?;
        Ok(Self {
            quic: Arc::new(QuicClientConfig::try_from(quic).map_err(tls::config_error)?),
            tcp: Arc::new(tcp),
        })
    }
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trust").finish_non_exhaustive()
    }
}

impl Trust {
    /// Trusts the system's CAs. Except on iOS, `SSL_CERT_FILE` and `SSL_CERT_DIR` replace them if either is set. Unlike
    /// with a given CA, a certificate for `localhost` is not accepted for other hosts.
    ///
    /// Android provides its CAs only through Java: pass those of its default trust manager to [`Self::system_roots`].
    pub fn system() -> Result<Self, TlsError> {
        let verifier = tls::system_verifier()?;
        Configs::new(&|alpn, versions| tls::tcp_client_config_with(verifier.clone(), alpn, versions))
            .map(Self::exact)
    }

    /// Like [`Self::system`], with the system's CA certificates given in DER.
    pub fn system_roots(certificates: impl IntoIterator<Item = Vec<u8>>) -> Result<Self, TlsError> {
        Ok(Self::exact(Self::roots(certificates)?.explicit))
    }

    /// Trust roots without the fallback to `localhost`. With the fallback, a `localhost` certificate from any installed CA could
    /// impersonate every host.
    fn exact(explicit: Configs) -> Self {
        Self {
            explicit,
            by_host: None,
        }
    }

    /// The configuration and the name with which the certificate of `host` is verified, if no name is configured.
    fn for_host(&self, host: &str) -> Result<(&Configs, String), ConnectFailure> {
        match (&self.by_host, host_verifier::name_of(host)) {
            (by_host, Some(name)) => Ok((by_host.as_ref().unwrap_or(&self.explicit), name)),
            (Some(_), None) => Ok((&self.explicit, host_verifier::LOCAL.to_owned())),
            (None, None) => Err(ConnectFailure::Start(format!(
                "no certificate can name the host {host}: use its ASCII name, or set the server name"
            ))),
        }
    }

    /// Trusts the CA certificates of a PEM file, and no others.
    pub fn ca_file(path: &Path) -> Result<Self, TlsError> {
        Self::private(&tls::load_roots(path)?)
    }

    /// Like [`Self::ca_file`], for a CA that is no file, such as an app's asset: certificates in PEM, or one in DER.
    pub fn ca_bytes(bytes: &[u8]) -> Result<Self, TlsError> {
        let invalid = |error: &dyn fmt::Display| {
            tls::config_error(format_args!("the CA is no certificate in PEM or DER: {error}"))
        };
        let pem: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(bytes).collect();
        let mut certificates = pem.map_err(|error| invalid(&error))?;
        if certificates.is_empty() {
            certificates.push(bytes.into());
        }
        let mut roots = rustls::RootCertStore::empty();
        for certificate in certificates {
            roots.add(certificate).map_err(|error| invalid(&error))?;
        }
        Self::private(&roots)
    }

    /// Trusts CA certificates in DER. Unusable ones are skipped; it is an error if none remains.
    pub fn roots(certificates: impl IntoIterator<Item = Vec<u8>>) -> Result<Self, TlsError> {
        let mut roots = rustls::RootCertStore::empty();
        let (added, _) = roots.add_parsable_certificates(certificates.into_iter().map(CertificateDer::from));
        if added == 0 {
            return Err(TlsError::Config("no CA certificate was given".to_owned()));
        }
        Self::private(&roots)
    }

    /// Trusts no CA: a placeholder for callers that supply an endpoint with its own trust roots.
    pub fn empty() -> Result<Self, TlsError> {
        Self::private(&rustls::RootCertStore::empty())
    }

    #[cfg(feature = "server")]
    pub(crate) fn crypto(&self) -> Arc<QuicClientConfig> {
        self.explicit.quic.clone()
    }

    fn private(roots: &rustls::RootCertStore) -> Result<Self, TlsError> {
        let explicit = Configs::new(&|alpn, versions| tls::tcp_client_config(roots.clone(), alpn, versions))?;
        let by_host =
            Configs::new(&|alpn, versions| tls::tcp_client_config_by_host(roots.clone(), alpn, versions));
        Ok(Self {
            explicit,
            by_host: Some(by_host?),
        })
    }
}

/// Why a client could not connect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    /// The address or the server's name cannot be used, or the endpoint is closed.
    #[error("cannot connect to {addr}: {reason}")]
    Start { addr: SocketAddr, reason: String },
    /// The server did not respond in time.
    #[error("no answer from {addr}; is the server running, and does the firewall allow UDP?")]
    Timeout { addr: SocketAddr },
    /// The handshake failed.
    #[error("cannot connect to {addr}: {reason}")]
    Closed { addr: SocketAddr, reason: LinkClosed },
}

/// A client's UDP socket, which can carry many links. If the socket fails, as when iOS reclaims it, the links migrate to a new one.
#[derive(Debug)]
pub struct ClientEndpoint {
    carrier: Arc<dyn Carrier>,
    /// The same socket with the verifier for servers without a configured name, if that is another.
    by_host: Option<Arc<dyn Carrier>>,
    /// `None` over a custom carrier.
    trust: Option<Trust>,
    /// `None` over a custom carrier.
    port: Option<Arc<ClientPort>>,
}

impl ClientEndpoint {
    /// Binds a free port. Must be called inside a tokio runtime. Links send no QUIC keep-alives, so a phone's
    /// radio can sleep between the pings of the session.
    pub fn new(trust: &Trust) -> Result<Self, BindError> {
        Self::open(socket::bind_any()?, trust, client_transport(None))
    }

    /// Like [`Self::new`] on a given local address, for multihomed machines; port 0 picks a free port.
    pub fn bind(addr: SocketAddr, trust: &Trust) -> Result<Self, BindError> {
        Self::open(socket::bind(addr)?, trust, client_transport(None))
    }

    /// Like [`Self::new`], with a keep-alive after `interval` of silence. For clients on mains power, so that
    /// one that only receives soon detects the loss of its edge.
    pub fn with_keep_alive(trust: &Trust, interval: Duration) -> Result<Self, BindError> {
        Self::open(socket::bind_any()?, trust, client_transport(Some(interval)))
    }

    /// Like [`Self::new`], with QUIC datagrams disabled.
    pub fn without_datagrams(trust: &Trust) -> Result<Self, BindError> {
        Self::open(socket::bind_any()?, trust, transport_without_datagrams())
    }

    pub(crate) fn open(
        socket: UdpSocket,
        trust: &Trust,
        transport: Arc<quinn::TransportConfig>,
    ) -> Result<Self, BindError> {
        let port = ClientPort::new(socket)?;
        let carrier = |configs: &Configs| -> Arc<dyn Carrier> {
            let mut config = quinn::ClientConfig::new(configs.quic.clone());
            config.transport_config(transport.clone());
            Arc::new(QuicCarrier::new(port.endpoint.clone(), Some(config)))
        };
        Ok(Self {
            carrier: carrier(&trust.explicit),
            by_host: trust.by_host.as_ref().map(carrier),
            trust: Some(trust.clone()),
            port: Some(port),
        })
    }

    /// Uses a custom carrier, which has its own trust roots and timeouts.
    pub fn on_carrier(carrier: Arc<dyn Carrier>) -> Self {
        Self {
            carrier,
            by_host: None,
            trust: None,
            port: None,
        }
    }

    /// Connects to a server and checks that its certificate is for `server_name`. Gives up after
    /// [`CLIENT_CONNECT_TIMEOUT`]; wrap it in a shorter timeout where that is too long.
    pub async fn connect(&self, addr: SocketAddr, server_name: &str) -> Result<Arc<dyn Link>, ConnectError> {
        self.connect_on(&*self.carrier, addr, server_name).await
    }

    /// Like [`Self::connect`] for a server without a configured name, where `host` resolved to `addr`. The certificate must be
    /// valid for `host` or, unless the system's CAs are trusted, for `localhost`, as development certificates are. Over a custom carrier,
    /// only `localhost` is checked.
    pub async fn connect_to_host(&self, addr: SocketAddr, host: &str) -> Result<Arc<dyn Link>, ConnectError> {
        let name = match &self.trust {
            Some(trust) => trust.for_host(host).map_err(|failure| error(addr, failure))?.1,
            None => host_verifier::LOCAL.to_owned(),
        };
        self.connect_on(&**self.by_host.as_ref().unwrap_or(&self.carrier), addr, &name)
            .await
    }

    async fn connect_on(
        &self,
        carrier: &dyn Carrier,
        addr: SocketAddr,
        name: &str,
    ) -> Result<Arc<dyn Link>, ConnectError> {
        if let Some(Err(error)) = self.port.as_ref().map(|port| port.reopen(true)) {
            let reason = format!("cannot open a UDP socket: {error}");
            return Err(ConnectError::Start { addr, reason });
        }
        match tokio::time::timeout(CLIENT_CONNECT_TIMEOUT, carrier.connect(addr, name)).await {
            Err(_) => Err(ConnectError::Timeout { addr }),
            Ok(Err(failure)) => Err(error(addr, failure)),
            Ok(Ok(established)) => Ok(established.link),
        }
    }

    /// Connects by WebSocket to `addr`, which the target's host resolved to, and checks the certificate as for QUIC. `trust` applies only
    /// over a custom carrier. The caller adds a timeout. The link is no part of this endpoint: it neither migrates nor closes with it.
    #[doc(hidden)]
    pub async fn connect_web_socket(
        &self,
        addr: SocketAddr,
        target: WebSocketTarget<'_>,
        trust: &Trust,
    ) -> Result<Arc<dyn Link>, ConnectError> {
        self.connect_web_socket_in(&WebSockets::default(), addr, None, target, trust)
            .await
    }

    /// Like [`Self::connect_web_socket`], for a link that `group` can abort. With a tunnel, `addr` is the address of an HTTP proxy.
    #[doc(hidden)]
    pub async fn connect_web_socket_in(
        &self,
        group: &WebSockets,
        addr: SocketAddr,
        tunnel: Option<Tunnel<'_>>,
        target: WebSocketTarget<'_>,
        trust: &Trust,
    ) -> Result<Arc<dyn Link>, ConnectError> {
        if self.carrier.replaces_tcp() {
            return self.connect(addr, target.host).await;
        }
        let trust = self.trust.as_ref().unwrap_or(trust);
        let tls = match target.server_name {
            _ if target.url.starts_with("ws://") => None,
            Some(name) => Some((&trust.explicit, name.to_owned())),
            None => Some(
                trust
                    .for_host(target.host)
                    .map_err(|failure| error(addr, failure))?,
            ),
        };
        let tls = tls.map(|(configs, name)| (Arc::clone(&configs.tcp), name));
        let connected = Box::pin(web_socket_client::connect(group, addr, tunnel, target.url, tls)).await;
        connected.map_err(|failure| error(addr, failure))
    }

    /// Migrates all links to a new UDP socket, as when a phone changes networks. On an error the old socket stays in use.
    pub fn rebind(&self) -> Result<SocketAddr, BindError> {
        match &self.port {
            Some(port) => port.rebind(),
            None => self.carrier.rebind(),
        }
    }

    /// Closes the UDP socket immediately. The next QUIC connection attempt, or [`Self::rebind`], opens a new one.
    #[doc(hidden)]
    pub fn release_socket(&self) {
        if let Some(port) = &self.port {
            port.release();
        }
    }

    /// Whether the system has no route to an IPv4 address, as on an IPv6-only network. Sends nothing. False over a custom carrier.
    #[doc(hidden)]
    pub fn lacks_route(&self, addr: std::net::SocketAddrV4) -> bool {
        let connected = || UdpSocket::bind(socket::unspecified())?.connect(addr);
        self.port.is_some() && connected().is_err()
    }

    /// The socket's address, which [`Self::rebind`] changes.
    pub fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.carrier.local_addr()
    }

    /// Closes all links.
    pub fn close(&self, code: u32, reason: &str) {
        self.carrier.close(code, reason);
    }

    /// Waits until all links have drained, so that peers can receive the close.
    pub async fn wait_idle(&self) {
        self.carrier.wait_idle().await;
    }
}

fn error(addr: SocketAddr, failure: ConnectFailure) -> ConnectError {
    match failure {
        ConnectFailure::Closed(LinkClosed::TimedOut) => ConnectError::Timeout { addr },
        ConnectFailure::Start(reason) => ConnectError::Start { addr, reason },
        ConnectFailure::Closed(reason) => ConnectError::Closed { addr, reason },
    }
}
