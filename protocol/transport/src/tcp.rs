//! TCP sockets and TLS handshakes for the HTTP interfaces of back ends and operators. HTTP itself is handled
//! elsewhere.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use parking_lot::RwLock;
use rustls::RootCertStore;
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use crate::by_host;
use crate::in_use::Certificate;
use crate::socket::BindError;
use crate::tls::{self, Identity, TlsError};

/// What HTTP/1.1 is called in a handshake (RFC 7301).
const ALPN: &[u8] = b"http/1.1";

/// A server's certificate for TLS over TCP.
#[derive(Clone)]
pub struct TcpTls {
    acceptor: TlsAcceptor,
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
        let config = tls::tcp_config(&identity, &[ALPN])?;
        Ok(Self {
            acceptor: TlsAcceptor::from(Arc::new(config)),
            certificate: identity.certificate(),
        })
    }

    /// The certificate.
    pub fn certificate(&self) -> Certificate {
        self.certificate
    }

    /// Waits for the end of a client's handshake.
    pub(crate) async fn accept(&self, stream: TcpStream) -> io::Result<TcpLink> {
        let stream = self.acceptor.accept(stream).await?;
        Ok(TcpLink(Box::new(stream.into())))
    }
}

/// Whom a client of HTTP believes.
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
        let by_address = tls::tcp_client_config(roots.clone(), &[ALPN])?;
        let by_host = tls::tcp_client_config_by_host(roots, &[ALPN])?;
        Ok(Self {
            by_address: TlsConnector::from(Arc::new(by_address)),
            by_host: TlsConnector::from(Arc::new(by_host)),
        })
    }

    /// Trusts whom this machine trusts, as browsers do.
    pub fn of_this_machine() -> Result<Self, TlsError> {
        Self::new(tls::roots_of_this_machine()?)
    }

    /// Connects to a server whose certificate is for this host.
    pub async fn connect_strictly(&self, host: &str, port: u16) -> io::Result<TcpLink> {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let stream = TcpStream::connect((host, port)).await?;
        stream.set_nodelay(true)?;
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        Ok(TcpLink(Box::new(
            self.by_address.connect(name, stream).await?.into(),
        )))
    }

    /// Connects to a server whose certificate is for its address.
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
        let name = by_host::name_of(host).unwrap_or_else(|| by_host::LOCAL.to_owned());
        let name = ServerName::try_from(name).map_err(io::Error::other)?;
        Ok(TcpLink(Box::new(
            self.by_host.connect(name, stream).await?.into(),
        )))
    }
}

/// A TCP port.
#[derive(Debug)]
pub struct TcpPort {
    listener: TcpListener,
    tls: TcpRenewal,
}

/// What gives a port another certificate while somebody serves it.
#[derive(Debug, Clone)]
pub struct TcpRenewal(Arc<RwLock<TcpTls>>);

impl TcpRenewal {
    pub(crate) fn new(tls: TcpTls) -> Self {
        Self(Arc::new(RwLock::new(tls)))
    }

    /// What connections that begin now use.
    pub(crate) fn now(&self) -> TcpTls {
        self.0.read().clone()
    }

    /// Uses another certificate for connections that begin from now on.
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

    /// What gives this port another certificate.
    pub fn renewal(&self) -> TcpRenewal {
        self.tls.clone()
    }

    /// Where it listens.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// The next client, whose handshake is to be finished apart. Cancel-safe.
    pub async fn accept(&self) -> io::Result<TcpHandshake> {
        let (stream, from) = self.listener.accept().await?;
        Ok(TcpHandshake {
            stream,
            from,
            tls: self.tls.now(),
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
    /// Where the client is.
    pub fn remote_address(&self) -> SocketAddr {
        self.from
    }

    /// The first byte that the client sends, which stays to be read; `None` if it ends without one.
    pub async fn first_byte(&self) -> io::Result<Option<u8>> {
        let mut first = [0];
        let bytes = self.stream.peek(&mut first).await?;
        Ok(first.first().copied().filter(|_| bytes > 0))
    }

    /// The stream as it is, for who has to be told that TLS is spoken here.
    pub fn without_tls(self) -> TcpStream {
        self.stream
    }

    /// Waits for the end of the handshake.
    pub async fn finish(self) -> io::Result<TcpLink> {
        // A request and its answer are one segment each: waiting for more would only delay them.
        self.stream.set_nodelay(true)?;
        self.tls.accept(self.stream).await
    }
}

/// A stream of bytes each way.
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
