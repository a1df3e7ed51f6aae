//! TCP sockets and TLS handshakes for the HTTP interfaces of back ends and operators. HTTP itself is handled
//! elsewhere.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use parking_lot::RwLock;
use rustls::server::Acceptor;
use rustls::{RootCertStore, ServerConfig};
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{LazyConfigAcceptor, TlsConnector, TlsStream};

use crate::host_verifier;
use crate::in_use::Certificate;
use crate::socket::BindError;
use crate::tls::{self, Identity, TlsError};

/// The ALPN id of HTTP/1.1 (RFC 7301).
const ALPN: &[u8] = b"http/1.1";

/// A server's certificate for TLS over TCP.
#[derive(Clone)]
pub struct TcpTls {
    config: Arc<ServerConfig>,
    /// For clients that have none of the faster key exchanges.
    with_p384: Arc<ServerConfig>,
    certificate: Certificate,
}

impl std::fmt::Debug for TcpTls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TcpTls").finish_non_exhaustive()
    }
}

impl TcpTls {
    /// Loads a certificate chain and its key from PEM files.
    pub fn load(cert: &Path, key: &Path) -> Result<Self, TlsError> {
        let identity = Identity::load(cert, key)?;
        let config = |provider| tls::tcp_config(provider, &identity, &[ALPN]).map(Arc::new);
        Ok(Self {
            config: config(tls::provider())?,
            with_p384: config(tls::with_p384(tls::ring_provider()))?,
            certificate: identity.certificate(),
        })
    }

    pub fn certificate(&self) -> Certificate {
        self.certificate
    }

    /// Performs the server side of a TLS handshake.
    pub(crate) async fn accept(&self, stream: TcpStream) -> io::Result<TcpLink> {
        let handshake = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        let offered = handshake.client_hello().named_groups().unwrap_or_default();
        let fast = &self.config.crypto_provider().kx_groups;
        let config = match fast.iter().any(|group| offered.contains(&group.name())) {
            true => &self.config,
            false => &self.with_p384,
        };
        let stream = handshake.into_stream(Arc::clone(config)).await?;
        Ok(TcpLink(Box::new(stream.into())))
    }
}

/// The trust roots of an HTTPS client.
#[derive(Clone)]
pub struct TcpTrust {
    by_address: TlsConnector,
    by_host: TlsConnector,
}

impl std::fmt::Debug for TcpTrust {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TcpTrust").finish_non_exhaustive()
    }
}

impl TcpTrust {
    /// Trusts the CA certificates of a PEM file, and no others.
    pub fn ca_file(path: &Path) -> Result<Self, TlsError> {
        Self::new(tls::load_roots(path)?)
    }

    fn new(roots: RootCertStore) -> Result<Self, TlsError> {
        let by_address = tls::tcp_client_config(roots.clone(), &[ALPN], tls::ONLY_TLS13)?;
        let by_host = tls::tcp_client_config_by_host(roots, &[ALPN], tls::ONLY_TLS13)?;
        Ok(Self {
            by_address: TlsConnector::from(Arc::new(by_address)),
            by_host: TlsConnector::from(Arc::new(by_host)),
        })
    }

    /// Trusts the system's CAs.
    pub fn system() -> Result<Self, TlsError> {
        Self::new(tls::load_system_roots()?)
    }

    /// Connects to a server whose certificate must be valid for `host`, without the fallback to `localhost`.
    pub async fn connect_strictly(&self, host: &str, port: u16) -> io::Result<TcpLink> {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let stream = TcpStream::connect((host, port)).await?;
        stream.set_nodelay(true)?;
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        Ok(TcpLink(Box::new(
            self.by_address.connect(name, stream).await?.into(),
        )))
    }

    /// Connects to a server whose certificate must be valid for its IP address.
    pub async fn connect(&self, addr: SocketAddr) -> io::Result<TcpLink> {
        let stream = TcpStream::connect(addr).await?;
        stream.set_nodelay(true)?;
        let stream = self
            .by_address
            .connect(ServerName::from(addr.ip()), stream)
            .await?;
        Ok(TcpLink(Box::new(stream.into())))
    }

    /// Connects to `HOST:PORT`, whose certificate is for that host or for `localhost`, as development certificates are.
    pub async fn connect_to_host(&self, address: &str) -> io::Result<TcpLink> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let name = host_verifier::name_of(host).unwrap_or_else(|| host_verifier::LOCAL.to_owned());
        let name = ServerName::try_from(name).map_err(io::Error::other)?;
        Ok(TcpLink(Box::new(
            self.by_host.connect(name, stream).await?.into(),
        )))
    }
}

/// A TLS listener on TCP.
#[derive(Debug)]
pub struct TcpPort {
    listener: TcpListener,
    tls: TcpRenewal,
}

/// A handle for replacing the certificate of a running listener.
#[derive(Debug, Clone)]
pub struct TcpRenewal(Arc<RwLock<TcpTls>>);

impl TcpRenewal {
    pub(crate) fn new(tls: TcpTls) -> Self {
        Self(Arc::new(RwLock::new(tls)))
    }

    /// The current certificate.
    pub(crate) fn current(&self) -> TcpTls {
        self.0.read().clone()
    }

    /// Uses another certificate for new connections.
    pub fn renew(&self, tls: TcpTls) {
        *self.0.write() = tls;
    }
}

impl TcpPort {
    /// Listens on an address; port 0 is any free port.
    pub async fn bind(addr: SocketAddr, tls: TcpTls) -> Result<Self, BindError> {
        let listener = TcpListener::bind(addr).await;
        let listener = listener.map_err(|source| BindError::new(addr, source))?;
        let tls = TcpRenewal::new(tls);
        Ok(Self { listener, tls })
    }

    /// A handle for replacing this port's certificate.
    pub fn renewal(&self) -> TcpRenewal {
        self.tls.clone()
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Accepts the next TCP connection; the caller finishes its TLS handshake separately. Cancel-safe.
    pub async fn accept(&self) -> io::Result<TcpHandshake> {
        let (stream, from) = crate::os_limits::accept(&self.listener).await?;
        Ok(TcpHandshake {
            stream,
            from,
            tls: self.tls.current(),
        })
    }
}

/// A client whose handshake has not begun.
#[derive(Debug)]
pub struct TcpHandshake {
    stream: TcpStream,
    from: SocketAddr,
    tls: TcpTls,
}

impl TcpHandshake {
    pub fn remote_address(&self) -> SocketAddr {
        self.from
    }

    /// Peeks at the client's first byte; `None` if the stream ends without one.
    pub async fn first_byte(&self) -> io::Result<Option<u8>> {
        let mut first = [0];
        let bytes = self.stream.peek(&mut first).await?;
        Ok(first.first().copied().filter(|_| bytes > 0))
    }

    /// The raw stream, for sending an error to a client that does not use TLS.
    pub fn without_tls(self) -> TcpStream {
        self.stream
    }

    /// Performs the TLS handshake.
    pub async fn finish(self) -> io::Result<TcpLink> {
        // Nagle's algorithm would only delay requests and responses, most of which fit into one segment.
        self.stream.set_nodelay(true)?;
        self.tls.accept(self.stream).await
    }
}

/// An established TLS stream over TCP.
#[derive(Debug)]
pub struct TcpLink(Box<TlsStream<TcpStream>>);

impl AsyncRead for TcpLink {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().0).poll_read(context, buf)
    }
}

impl AsyncWrite for TcpLink {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().0).poll_write(context, buf)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().0).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().0).poll_shutdown(context)
    }
}
