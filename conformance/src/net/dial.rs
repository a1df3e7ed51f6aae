//! Outgoing connections, with the handshake options that cases vary.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quinn::crypto::rustls::QuicClientConfig;
use tokio::net::{TcpSocket, lookup_host};
use tokio_rustls::TlsConnector;
use url::Url;

use super::{Connection, Transport, block_until, quic, tls, web_socket, web_transport};

/// Keeps QUIC's idle timeout from racing with the edge's own (KA-7.1-M3).
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// The unidirectional streams of TR-1.2-S3.
const UNI_STREAMS: u32 = 8;

/// How to connect to an edge. The defaults are those of a conforming client.
#[derive(Clone, Debug)]
pub struct Dial {
    /// The transport.
    pub transport: Transport,
    /// `host:port`, or a URL. `ws://` is WebSocket without TLS.
    pub address: String,
    /// The trusted authorities; empty for those of the machine.
    pub ca_pem: String,
    /// The name in the certificate, if it is not the host.
    pub server_name: Option<String>,
    /// The ALPN protocols of a QUIC handshake.
    pub alpn: Vec<String>,
    /// The `origin` header.
    pub origin: Option<String>,
    /// The WebSocket subprotocols.
    pub subprotocols: Vec<String>,
    /// Replaces the path of the address.
    pub path: Option<String>,
    /// Whether to accept datagrams.
    pub datagrams: bool,
    /// The receive window of each stream, or of the TCP socket, in bytes.
    pub stream_window: Option<u32>,
}

impl Dial {
    /// The default options for an address.
    pub fn new(transport: Transport, address: &str, ca_pem: &str) -> Self {
        Self {
            transport,
            address: address.to_owned(),
            ca_pem: ca_pem.to_owned(),
            server_name: None,
            alpn: vec![quic::alpn(transport).to_owned()],
            origin: None,
            subprotocols: vec![web_socket::SUBPROTOCOL.to_owned()],
            path: None,
            datagrams: true,
            stream_window: None,
        }
    }

    /// Completes the transport's handshake.
    pub fn connect(&self, deadline: Instant) -> Result<Connection, String> {
        block_until(deadline, self.handshake())
            .context("the handshake timed out")
            .flatten()
            .map_err(|error| {
                format!(
                    "cannot connect to {} over {}: {error:#}",
                    self.address, self.transport
                )
            })
    }

    async fn handshake(&self) -> Result<Connection> {
        let scheme = match self.transport {
            _ if self.address.contains("://") => "",
            Transport::WebSocket => "wss://",
            _ => "https://",
        };
        let mut url = Url::parse(&format!("{scheme}{}", self.address))?;
        if let Some(path) = &self.path {
            url.set_path(path);
        }
        let host = url
            .host_str()
            .context("the address has no host")?
            .trim_matches(['[', ']']);
        let port = url.port_or_known_default().context("the address has no port")?;
        let address = lookup_host((host, port)).await?.min_by_key(SocketAddr::is_ipv6);
        let address = address.context("the host has no address")?;
        let name = self.server_name.as_deref().unwrap_or(host);
        if self.transport == Transport::WebSocket {
            let socket = self.tcp(address, (url.scheme() != "ws").then_some(name)).await?;
            return web_socket::connect(socket, &url, self).await;
        }
        let link = self.quic(address, name).await?;
        let session = match self.transport {
            Transport::WebTransport => {
                Some(web_transport::connect(&link, url, self.origin.as_deref()).await?)
            }
            _ => None,
        };
        Ok(quic::start(link, session))
    }

    async fn tcp(&self, address: SocketAddr, tls_name: Option<&str>) -> Result<Box<dyn web_socket::Socket>> {
        let socket = if address.is_ipv4() {
            TcpSocket::new_v4()
        } else {
            TcpSocket::new_v6()
        }?;
        if let Some(window) = self.stream_window {
            socket.set_recv_buffer_size(window)?;
        }
        let socket = socket.connect(address).await?;
        socket.set_nodelay(true)?;
        let Some(name) = tls_name else {
            return Ok(Box::new(socket));
        };
        let connector = TlsConnector::from(Arc::new(tls::client(&self.ca_pem)?));
        Ok(Box::new(
            connector.connect(name.to_owned().try_into()?, socket).await?,
        ))
    }

    async fn quic(&self, address: SocketAddr, name: &str) -> Result<quinn::Connection> {
        let mut tls = tls::client(&self.ca_pem)?;
        tls.alpn_protocols = self.alpn.iter().map(|name| name.as_bytes().to_vec()).collect();
        let mut transport = quic::config();
        transport.keep_alive_interval(Some(KEEP_ALIVE));
        if self.transport == Transport::Quic {
            transport.max_concurrent_uni_streams(UNI_STREAMS.into());
        }
        if !self.datagrams {
            transport.datagram_receive_buffer_size(None);
        }
        if let Some(window) = self.stream_window {
            transport.stream_receive_window(window.into());
        }
        let mut config = quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls)?));
        config.transport_config(Arc::new(transport));
        let local = match address {
            SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
            SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
        };
        Ok(quinn::Endpoint::client(local)?
            .connect_with(config, address, name)?
            .await?)
    }
}
