//! Dials an edge's WebSocket port, for networks that block UDP.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use rustls::{AlertDescription, ClientConfig};
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_tungstenite::client_async_with_config;
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::http::HeaderValue;

use crate::carrier::ConnectFailure;
use crate::link::{Link, LinkClosed};
use crate::web_socket_link::{self, SUBPROTOCOL, Side, Stream, WebSocketLink};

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

/// Connects to `addr`, with TLS if `tls` gives its configuration and the server's name.
pub(crate) async fn connect(
    addr: SocketAddr,
    url: &str,
    tls: Option<(Arc<ClientConfig>, String)>,
) -> Result<Arc<dyn Link>, ConnectFailure> {
    let invalid = |error: &dyn ToString| ConnectFailure::Start(error.to_string());
    if tls.is_none() && !addr.ip().is_loopback() {
        return Err(invalid(&"`ws://` is allowed only on the loopback interface"));
    }
    let mut request = url.into_client_request().map_err(|error| invalid(&error))?;
    let subprotocol = HeaderValue::from_static(SUBPROTOCOL);
    request
        .headers_mut()
        .insert("sec-websocket-protocol", subprotocol);
    let socket = TcpStream::connect(addr).await.map_err(|error| invalid(&error))?;
    socket.set_nodelay(true).map_err(|error| invalid(&error))?;
    let received = Arc::default();
    let socket = Counted(socket, Arc::clone(&received));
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

/// A socket that counts the bytes that it receives, so that a slow transfer is not taken for silence.
#[derive(Debug)]
struct Counted(TcpStream, Arc<AtomicU64>);

impl AsyncRead for Counted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.0).poll_read(context, buffer);
        self.1
            .fetch_add((buffer.filled().len() - before) as u64, Ordering::Relaxed);
        polled
    }
}

impl AsyncWrite for Counted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
