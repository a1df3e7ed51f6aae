//! WebSocket (RFC 6455) fallback for networks that block UDP. Each binary message is one protocol frame.
//!
//! All streams share one TCP connection, so frames are prioritised before sending: catch-up traffic waits for
//! everything else. On the loopback interface there is no TLS, because browsers trust it and a
//! TLS-terminating proxy connects from there.
//!
//! Behind a TCP load balancer the port accepts the PROXY protocol and answers health checks: see
//! [`WebSocketHandshake::screen`].

mod backlog;
mod budget;
mod ip_network;
mod proxy_header;
mod request;
mod screening;

use std::future::poll_fn;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::pin::pin;
use std::sync::Arc;

use parking_lot::Mutex;
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_tungstenite::accept_hdr_async_with_config;
use tokio_tungstenite::tungstenite::handshake::server::{ErrorResponse, Request, Response};
use tokio_tungstenite::tungstenite::http::{HeaderValue, StatusCode};

use self::backlog::Backlog;
pub(crate) use self::budget::Budget;
pub use self::ip_network::{InvalidIpNetwork, IpNetwork};
use self::screening::Balancers;
pub use self::screening::{ScreenOutcome, WebSocketUpgrade};
use crate::accept_pacer::AcceptPacer;
#[cfg(feature = "server")]
#[doc(hidden)]
pub use crate::compat::web_socket::*;
use crate::link::Link;
use crate::origins::{Origins, is_same_origin};
use crate::server::{AdmittedClient, HandshakeError};
use crate::socket::BindError;
use crate::tcp::{TcpRenewal, TcpTls};
use crate::web_socket_link::{self, Outbox, Side, Stream, WebSocketLink};
use throng_protocol::code::Code;

/// The WebSocket subprotocol name.
pub const SUBPROTOCOL: &str = web_socket_link::SUBPROTOCOL;

/// The unsent bytes that the kernel accepts per connection. By default it takes megabytes for a stalled reader, which count towards
/// the cgroup's limit but not towards the edge's memory budget. Bytes in flight are not limited.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 16 * 1_024;

/// A TCP port for WebSockets.
#[derive(Debug)]
pub struct WebSocketPort {
    listener: TcpListener,
    backlog: Arc<Mutex<Backlog>>,
    tls: Option<TcpRenewal>,
    balancers: Arc<Balancers>,
}

impl WebSocketPort {
    /// Listens on `addr`; port 0 picks a free port. TLS is used unless the address is a loopback address.
    pub fn bind(addr: SocketAddr, tls: TcpTls) -> Result<Self, BindError> {
        let backlog = Backlog::new(Instant::now());
        let bound = TcpListener::bind(addr).and_then(|listener| {
            listener.set_nonblocking(true)?;
            SockRef::from(&listener).listen(backlog.length())?;
            Ok(listener)
        });
        Ok(Self {
            listener: bound.map_err(|source| BindError::new(addr, source))?,
            backlog: Arc::new(Mutex::new(backlog)),
            tls: (!addr.ip().is_loopback()).then(|| TcpRenewal::new(tls)),
            balancers: Arc::default(),
        })
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Uses another certificate for new connections.
    pub fn renew(&self, tls: TcpTls) {
        if let Some(renewal) = &self.tls {
            renewal.renew(tls);
        }
    }

    /// Accepts PROXY headers from these networks from now on, and from no others.
    pub fn trust_proxies(&self, networks: Vec<IpNetwork>) {
        self.balancers.set(networks);
    }

    /// Creates a listener on the current tokio runtime. Several listeners may share the port.
    pub fn listen(&self) -> io::Result<WebSocketListener> {
        Ok(WebSocketListener {
            listener: tokio::net::TcpListener::from_std(self.listener.try_clone()?)?,
            backlog: Arc::clone(&self.backlog),
            pacer: AcceptPacer::default(),
            tls: self.tls.clone(),
            balancers: Arc::clone(&self.balancers),
        })
    }
}

/// Accepts the connections of a [`WebSocketPort`] on one runtime.
#[derive(Debug)]
pub struct WebSocketListener {
    listener: tokio::net::TcpListener,
    backlog: Arc<Mutex<Backlog>>,
    pacer: AcceptPacer,
    tls: Option<TcpRenewal>,
    balancers: Arc<Balancers>,
}

impl WebSocketListener {
    /// Accepts the next TCP connection; the caller finishes its handshake separately. Cancel-safe.
    pub async fn accept(&self) -> io::Result<WebSocketHandshake> {
        self.pacer.pace().await;
        let mut accepting = pin!(crate::os_limits::accept(&self.listener));
        let mut was_empty = false;
        let next = poll_fn(|context| {
            let polled = accepting.as_mut().poll(context);
            was_empty |= polled.is_pending();
            polled
        });
        let (stream, from) = next.await?;
        let mut backlog = self.backlog.lock();
        if backlog.count(Instant::now(), was_empty) {
            // A system that cannot resize the backlog keeps the old length.
            let _ = SockRef::from(&self.listener).listen(backlog.length());
        }
        drop(backlog);
        // A kernel without the option only buffers more.
        #[cfg(target_os = "linux")]
        let _ = SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
        let tls = self.tls.as_ref().map(TcpRenewal::current);
        Ok(WebSocketHandshake {
            stream,
            from,
            tls,
            balancers: Arc::clone(&self.balancers),
        })
    }
}

/// A client whose handshake has not begun.
#[derive(Debug)]
pub struct WebSocketHandshake {
    stream: TcpStream,
    from: SocketAddr,
    tls: Option<TcpTls>,
    balancers: Arc<Balancers>,
}

impl WebSocketHandshake {
    /// The address of the TCP peer, which may be a load balancer.
    pub fn remote_address(&self) -> SocketAddr {
        self.from
    }

    /// Completes the handshake. A page whose origin is not allowed gets the reason in a close frame.
    /// For direct clients only: [`Self::screen`] also handles PROXY headers and health checks.
    pub async fn finish(
        self,
        origins: &Origins,
        admitted: AdmittedClient,
    ) -> Result<Arc<dyn Link>, HandshakeError> {
        let http = |error: &dyn ToString| HandshakeError::Http(error.to_string());
        self.stream.set_nodelay(true).map_err(|error| http(&error))?;
        let stream: Box<dyn Stream> = match self.tls {
            Some(tls) => Box::new(tls.accept(self.stream).await.map_err(|error| http(&error))?),
            None => Box::new(self.stream),
        };
        upgrade(stream, self.from, origins, admitted).await
    }
}

/// Reads the upgrade request from the stream and answers it.
async fn upgrade(
    stream: Box<dyn Stream>,
    from: SocketAddr,
    origins: &Origins,
    admitted: AdmittedClient,
) -> Result<Arc<dyn Link>, HandshakeError> {
    let http = |error: &dyn ToString| HandshakeError::Http(error.to_string());
    let mut origin = None;
    let on_request = |request: &Request, response: Response| {
        let headers = request.headers();
        let host = headers.get("host").map(HeaderValue::as_bytes);
        origin = headers
            .get("origin")
            .map(|origin| origin.as_bytes().to_vec())
            .filter(|origin| !host.is_some_and(|host| is_same_origin(origin, host)));
        select_subprotocol(headers.get("sec-websocket-protocol"), response)
    };
    let outbox = Outbox::default();
    let stream = outbox.attach(stream);
    let socket = accept_hdr_async_with_config(stream, on_request, Some(web_socket_link::config())).await;
    let link = WebSocketLink::new(
        socket.map_err(|error| http(&error))?,
        from,
        Side::Edge {
            _open: admitted.link(),
            outbox,
        },
    );
    if origins.allow(origin.as_deref()) {
        return Ok(Arc::new(link));
    }
    let text = Origins::refusal(origin.as_deref());
    link.close(u32::from(Code::Forbidden.number()), &text);
    Err(HandshakeError::Origin(text))
}

/// Selects the subprotocol, or refuses with a 400 response that names it.
fn select_subprotocol(
    offered: Option<&HeaderValue>,
    mut response: Response,
) -> Result<Response, ErrorResponse> {
    let offered = offered
        .and_then(|offered| offered.to_str().ok())
        .unwrap_or_default();
    if offered.split(',').any(|name| name.trim() == SUBPROTOCOL) {
        let name = HeaderValue::from_static(SUBPROTOCOL);
        response.headers_mut().insert("sec-websocket-protocol", name);
        return Ok(response);
    }
    let text = format!("an edge of throng: connect with the WebSocket subprotocol {SUBPROTOCOL}\n");
    let mut refusal = ErrorResponse::new(Some(text));
    *refusal.status_mut() = StatusCode::BAD_REQUEST;
    Err(refusal)
}
