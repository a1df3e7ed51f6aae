//! Dials an edge's WebSocket port, for networks that block UDP.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::{BoxFuture, Fuse, FusedFuture, FutureExt};
use rustls::{AlertDescription, ClientConfig};
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsConnector;
use tokio_tungstenite::client_async_with_config;
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::http::HeaderValue;

use crate::carrier::ConnectFailure;
use crate::link::{Link, LinkClosed};
use crate::web_socket_link::{self, SUBPROTOCOL, Side, Stream, WebSocketLink};

/// The maximum size of a proxy's response to `CONNECT`.
const PROXY_RESPONSE_BYTES_MAX: usize = 8 * 1024;

/// An edge's WebSocket port.
#[derive(Debug, Clone, Copy)]
pub struct WebSocketTarget<'a> {
    /// A `wss://` URL, or a `ws://` one on the loopback interface.
    pub url: &'a str,
    /// The URL's host, without brackets.
    pub host: &'a str,
    /// The name that the certificate must have, if one is configured.
    pub server_name: Option<&'a str>,
}

/// A tunnel through an HTTP proxy (RFC 9110, 9.3.6).
#[derive(Clone, Copy)]
pub struct Tunnel<'a> {
    /// The edge's `host:port`, which the proxy resolves.
    pub authority: &'a str,
    /// The value of `Proxy-Authorization`.
    pub authorization: Option<&'a str>,
}

impl fmt::Debug for Tunnel<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tunnel").field(&self.authority).finish()
    }
}

impl Tunnel<'_> {
    /// Errors quote only the response's status, because a proxy's error page may repeat the credentials.
    async fn open(self, socket: &mut TcpStream) -> io::Result<()> {
        let mut request = format!("CONNECT {0} HTTP/1.1\r\nHost: {0}\r\n", self.authority);
        if let Some(authorization) = self.authorization {
            request += &format!("Proxy-Authorization: {authorization}\r\n");
        }
        socket.write_all((request + "\r\n").as_bytes()).await?;
        // The edge sends nothing before the ClientHello, so this reads none of its bytes.
        let mut response = Vec::new();
        while !response.windows(4).any(|bytes| bytes == b"\r\n\r\n")
            && response.len() < PROXY_RESPONSE_BYTES_MAX
        {
            if socket.read_buf(&mut response).await? == 0 {
                break;
            }
        }
        let status = response.strip_prefix(b"HTTP/1.").and_then(|rest| rest.get(2..5));
        let status = status.and_then(|digits| str::from_utf8(digits).ok()?.parse::<u16>().ok());
        Err(io::Error::other(match status {
            Some(200..300) => return Ok(()),
            Some(407) => {
                "the proxy refused the tunnel with HTTP 407; check its user name and password".to_owned()
            }
            Some(status) => format!(
                "the proxy refused the tunnel to {} with HTTP {status}",
                self.authority
            ),
            None => "the proxy did not respond with HTTP".to_owned(),
        }))
    }
}

/// The TCP sockets of one client. A link's socket outlives it for the close handshake, which a suspended app cannot wait for.
#[derive(Debug, Default)]
pub struct WebSockets(watch::Sender<()>);

impl WebSockets {
    /// Gives the sockets `linger` to close, and then aborts the rest. Their links must be closed or dropped.
    pub async fn release(&self, linger: Duration) {
        if !self.0.is_closed() && tokio::time::timeout(linger, self.0.closed()).await.is_err() {
            self.0.send_replace(());
            self.0.closed().await;
        }
    }
}

/// Connects to `addr`, with TLS if `tls` gives its configuration and the server's name.
pub(crate) async fn connect(
    group: &WebSockets,
    addr: SocketAddr,
    tunnel: Option<Tunnel<'_>>,
    url: &str,
    tls: Option<(Arc<ClientConfig>, String)>,
) -> Result<Arc<dyn Link>, ConnectFailure> {
    let invalid = |error: &dyn ToString| ConnectFailure::Start(error.to_string());
    if tls.is_none() && (tunnel.is_some() || !addr.ip().is_loopback()) {
        return Err(invalid(&"`ws://` is allowed only on the loopback interface"));
    }
    let mut request = url.into_client_request().map_err(|error| invalid(&error))?;
    let subprotocol = HeaderValue::from_static(SUBPROTOCOL);
    request
        .headers_mut()
        .insert("sec-websocket-protocol", subprotocol);
    let mut socket = TcpStream::connect(addr).await.map_err(|error| invalid(&error))?;
    socket.set_nodelay(true).map_err(|error| invalid(&error))?;
    if let Some(tunnel) = tunnel {
        tunnel.open(&mut socket).await.map_err(|error| invalid(&error))?;
    }
    let socket = CountingSocket::new(socket, group);
    let received = Arc::clone(&socket.received);
    let stream: Box<dyn Stream> = match tls {
        Some((config, name)) => {
            let name = ServerName::try_from(name).map_err(|error| invalid(&error))?;
            let secured = TlsConnector::from(config).connect(name, socket).await;
            Box::new(secured.map_err(|error| tls_failure(&error))?)
        }
        None => Box::new(socket),
    };
    let upgraded = client_async_with_config(request, stream, Some(web_socket_link::config())).await;
    let (socket, _) = upgraded.map_err(|error| match error {
        Error::Http(response) => invalid(&format!(
            "the response is HTTP {}, not a WebSocket; a captive portal or a proxy may be in the way",
            response.status().as_u16()
        )),
        error => invalid(&error),
    })?;
    Ok(Arc::new(WebSocketLink::new(socket, addr, Side::Client(received))))
}

fn tls_failure(error: &io::Error) -> ConnectFailure {
    match error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<rustls::Error>())
    {
        Some(rustls::Error::InvalidCertificate(cause)) => ConnectFailure::Closed(LinkClosed::Untrusted {
            alert: AlertDescription::from(cause.clone()).into(),
            text: error.to_string(),
        }),
        _ => ConnectFailure::Start(format!("the TLS handshake failed: {error}")),
    }
}

/// A socket that counts the bytes that it receives, so that a slow transfer is not taken for silence. It fails once its group aborts it.
struct CountingSocket {
    socket: TcpStream,
    received: Arc<AtomicU64>,
    aborted: Fuse<BoxFuture<'static, ()>>,
    /// Dropped after the socket, which [`WebSockets::release`] waits for.
    _member: watch::Receiver<()>,
}

impl fmt::Debug for CountingSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.socket.fmt(f)
    }
}

impl CountingSocket {
    fn new(socket: TcpStream, group: &WebSockets) -> Self {
        let mut abort = group.0.subscribe();
        let aborted = async move {
            if abort.changed().await.is_err() {
                std::future::pending().await
            }
        };
        Self {
            socket,
            received: Arc::default(),
            aborted: aborted.boxed().fuse(),
            _member: group.0.subscribe(),
        }
    }

    fn socket(&mut self, context: &mut Context<'_>) -> io::Result<Pin<&mut TcpStream>> {
        match self.aborted.is_terminated() || self.aborted.poll_unpin(context).is_ready() {
            true => Err(io::ErrorKind::ConnectionAborted.into()),
            false => Ok(Pin::new(&mut self.socket)),
        }
    }
}

impl AsyncRead for CountingSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = self.socket(context)?.poll_read(context, buffer);
        self.received
            .fetch_add((buffer.filled().len() - before) as u64, Ordering::Relaxed);
        polled
    }
}

impl AsyncWrite for CountingSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.socket(context)?.poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket(context)?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket(context)?.poll_shutdown(context)
    }
}

#[cfg(test)]
#[cfg(feature = "server")]
mod tests {
    use rustls_pki_types::PrivateKeyDer;
    use rustls_pki_types::pem::PemObject;
    use tokio_tungstenite::tungstenite::handshake::server::{Request, Response};

    use super::*;
    use crate::dev_ca::DevCa;
    use crate::{ClientEndpoint, Trust, tls};

    #[tokio::test]
    async fn a_web_socket_opens_through_a_proxy_and_tls_1_2_and_is_released_without_the_peers_help() {
        let dir = tempfile::tempdir().unwrap();
        let files = DevCa::open(dir.path()).unwrap().server("edge", &[]).unwrap();
        let chain = tls::load_certificates(&files.cert);
        let key = PrivateKeyDer::from_pem_file(&files.key);
        let config = rustls::ServerConfig::builder_with_provider(tls::ring_provider().into());
        let config = config.with_protocol_versions(&[&rustls::version::TLS12]).unwrap();
        let config = config
            .with_no_client_auth()
            .with_single_cert(chain.unwrap(), key.unwrap());
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.unwrap()));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let serve = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            let expected = b"CONNECT edge.test:443 HTTP/1.1\r\nHost: edge.test:443\r\n\r\n";
            let mut request = expected.map(|_| 0);
            socket.read_exact(&mut request).await.unwrap();
            assert_eq!(request, *expected);
            socket
                .write_all(b"HTTP/1.0 200 OK\r\nVia: test\r\n\r\n")
                .await
                .unwrap();
            let upgrade = |request: &Request, mut response: Response| {
                let name = "sec-websocket-protocol";
                response
                    .headers_mut()
                    .insert(name, request.headers()[name].clone());
                Ok(response)
            };
            tokio_tungstenite::accept_hdr_async(acceptor.accept(socket).await.unwrap(), upgrade).await
        };
        let trust = Trust::ca_bytes(&std::fs::read(&files.ca).unwrap()).unwrap();
        let endpoint = ClientEndpoint::new(&trust).unwrap();
        let group = WebSockets::default();
        let tunnel = Tunnel {
            authority: "edge.test:443",
            authorization: None,
        };
        let target = WebSocketTarget {
            url: "wss://edge.test/",
            host: "edge.test",
            server_name: None,
        };
        let proxy = listener.local_addr().unwrap();
        let (link, _peer) = tokio::join!(
            endpoint.connect_web_socket_in(&group, proxy, Some(tunnel), target, &trust),
            serve
        );
        drop(link.unwrap());

        tokio::time::pause();
        let started = tokio::time::Instant::now();
        group.release(Duration::from_millis(100)).await;
        assert!(
            started.elapsed() < Duration::from_millis(200),
            "{:?}",
            started.elapsed()
        );
    }
}
