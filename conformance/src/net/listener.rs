//! The loopback port of a scripted edge. Handshakes complete in the background.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::Result;
use futures_util::{Stream, StreamExt, stream};
use quinn::crypto::rustls::QuicServerConfig;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, mpsc};
use tokio_rustls::TlsAcceptor;

use super::{Certificate, Connection, RUNTIME, Transport, quic, tls, web_socket, web_transport};

/// Concurrent handshakes, and connections that wait for [`Listener::next`].
const BACKLOG: usize = 64;

/// A free port of 127.0.0.1. Accepted connections outlive it.
#[derive(Debug)]
pub struct Listener {
    address: SocketAddr,
    scheme: &'static str,
    certificate_hash: Vec<u8>,
    accepted: Mutex<mpsc::Receiver<Result<Connection>>>,
}

impl Listener {
    /// Listens. WebSocket uses TLS only to present a bad certificate.
    pub fn bind(transport: Transport, certificate: Certificate) -> Result<Self, String> {
        let bound = RUNTIME.block_on(Self::start(transport, certificate));
        bound.map_err(|error| format!("cannot listen for {transport}: {error:#}"))
    }

    /// The local address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// `host:port`, or the URL of a WebSocket.
    pub fn target(&self) -> String {
        format!("{}{}", self.scheme, self.address())
    }

    /// The SHA-256 of the certificate, by which a browser trusts it.
    pub fn certificate_hash(&self) -> Vec<u8> {
        self.certificate_hash.clone()
    }

    /// The next connection or failed handshake. Cancel-safe.
    pub async fn next(&self) -> Result<Connection, String> {
        let accepted = self.accepted.lock().await.recv().await;
        accepted
            .ok_or("the listener has stopped")?
            .map_err(|error| format!("{error:#}"))
    }

    async fn start(transport: Transport, certificate: Certificate) -> Result<Self> {
        let (mut tls, certificate_hash) = tls::server(certificate)?;
        let local = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let (sender, accepted) = mpsc::channel(BACKLOG);
        let (address, scheme);
        if transport == Transport::WebSocket {
            let port = TcpListener::bind(local).await?;
            let tls = (certificate != Certificate::Trusted).then(|| TlsAcceptor::from(Arc::new(tls)));
            (address, scheme) = (port.local_addr()?, if tls.is_some() { "wss://" } else { "ws://" });
            let sockets = stream::unfold(port, |port| async { Some((port.accept().await.ok()?.0, port)) });
            tokio::spawn(serve(
                sockets.map(move |socket| accept_tcp(socket, tls.clone())),
                sender,
            ));
        } else {
            tls.alpn_protocols = vec![quic::alpn(transport).into()];
            let mut config = quinn::ServerConfig::with_crypto(Arc::new(QuicServerConfig::try_from(tls)?));
            config.transport_config(Arc::new(quic::config()));
            let port = quinn::Endpoint::server(config, local)?;
            (address, scheme) = (port.local_addr()?, "");
            let attempts = stream::unfold(port, |port| async { Some((port.accept().await?, port)) });
            tokio::spawn(serve(
                attempts.map(move |attempt| accept_quic(attempt, transport)),
                sender,
            ));
        }
        Ok(Self {
            address,
            scheme,
            certificate_hash,
            accepted: Mutex::new(accepted),
        })
    }
}

/// Runs handshakes until the listener is dropped.
async fn serve<F: Future>(handshakes: impl Stream<Item = F>, sender: mpsc::Sender<F::Output>) {
    let mut results = Box::pin(handshakes.buffer_unordered(BACKLOG).take_until(sender.closed()));
    while let Some(result) = results.next().await {
        let _ = sender.send(result).await;
    }
}

async fn accept_tcp(socket: TcpStream, tls: Option<TlsAcceptor>) -> Result<Connection> {
    socket.set_nodelay(true)?;
    match tls {
        Some(tls) => web_socket::accept(Box::new(tls.accept(socket).await?)).await,
        None => web_socket::accept(Box::new(socket)).await,
    }
}

async fn accept_quic(attempt: quinn::Incoming, transport: Transport) -> Result<Connection> {
    let link = attempt.await?;
    let session = match transport {
        Transport::WebTransport => Some(web_transport::accept(&link).await?),
        _ => None,
    };
    Ok(quic::start(link, session))
}
