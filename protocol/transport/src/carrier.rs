//! The transport abstraction below endpoints: a carrier creates links.
//!
//! quinn is the default carrier, and the cluster simulation supplies its own. A carrier handles addresses,
//! the names in a peer's certificate and link establishment. Hellos, lanes, sessions and admission belong to
//! the endpoints above it.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::link::{Link, LinkClosed};
use crate::socket::BindError;

/// A network endpoint that connects and accepts links.
pub trait Carrier: Send + Sync + fmt::Debug + 'static {
    /// Connects to a peer whose certificate is valid for `name`. Only the carrier's own timeout applies,
    /// so callers should add their own. Dropping the future aborts the attempt.
    fn connect<'a>(
        &'a self,
        addr: SocketAddr,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Established, ConnectFailure>>;

    /// Whether a client's WebSocket URLs are dialled through [`Self::connect`] too, as on a simulated network.
    #[doc(hidden)]
    fn replaces_tcp(&self) -> bool {
        false
    }

    /// The next connection attempt; `None` once the carrier is closed. Cancel-safe.
    fn accept(&self) -> BoxFuture<'_, Option<Box<dyn Incoming>>>;

    /// The number of open links, including handshakes in progress. A worker's carrier counts those of its whole port.
    fn open_links(&self) -> usize;

    fn local_addr(&self) -> io::Result<SocketAddr>;

    /// Migrates all links to a new local address and returns it. On an error the old address stays in use.
    fn rebind(&self) -> Result<SocketAddr, BindError>;

    /// Closes all links and ends [`Self::accept`].
    fn close(&self, code: u32, reason: &str);

    /// Waits until all links have drained, so that peers can receive the close.
    fn wait_idle(&self) -> BoxFuture<'_, ()>;
}

/// An incoming connection attempt. Dropping it refuses the connection.
pub trait Incoming: Send + fmt::Debug + 'static {
    /// The source address, which may be spoofed unless [`Self::is_validated`].
    fn remote_address(&self) -> SocketAddr;

    /// Whether the peer has proved that it receives packets at its address.
    fn is_validated(&self) -> bool;

    /// Starts the handshake; `None` if the first packet was not a valid start of one.
    fn accept(self: Box<Self>) -> Option<BoxFuture<'static, Result<Established, LinkClosed>>>;

    /// Refuses the connection and notifies the peer.
    fn refuse(self: Box<Self>);

    /// Drops the attempt without a response. The default refuses it instead, for carriers on which ignoring is no cheaper.
    fn ignore(self: Box<Self>) {
        self.refuse();
    }

    /// Requests address validation with a Retry. A peer that has already answered one is refused.
    fn retry(self: Box<Self>);
}

/// A link and the results of its completed handshake.
#[derive(Debug)]
pub struct Established {
    pub link: Arc<dyn Link>,
    /// The DNS names in the peer's certificate. Set only between nodes, and empty if the certificate cannot be parsed.
    pub names: Vec<String>,
    /// The protocol negotiated by ALPN.
    pub protocol: Option<Vec<u8>>,
}

/// Why a carrier could not connect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectFailure {
    /// The address or the name cannot be used, or the carrier is closed.
    #[error("{0}")]
    Start(String),
    /// The handshake failed.
    #[error(transparent)]
    Closed(#[from] LinkClosed),
}
