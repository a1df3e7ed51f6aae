//! QUIC and TLS under the throng protocol: endpoints, links, streams, framing, RPC between nodes.
//!
//! The home of quinn, rustls and rcgen: no signature names a type of theirs, so that the carrier can be
//! exchanged (`bare` apart, which `throng-bench` compares with). It moves bytes and knows who is at the other end. It refuses to know messages,
//! sessions, shards and retries of requests.
//!
//! ```text
//!   clients ──► ClientEndpoint ══ throng/1 ══► ServerEndpoint ──► Link
//!                                                              FrameReader / FrameWriter
//!   nodes   ──► ClusterEndpoint ═ throng-cluster/1, mutual TLS ═ ClusterEndpoint
//!               ClusterPool ──► RpcClient ──► lane ──► serve_rpc
//! ```
//!
//! Endpoints stand on a [`Carrier`], which is quinn's unless another is given. Browsers come by WebTransport on the same port,
//! and by `web_socket` where no UDP gets through.
//!
//! The default feature `server` adds everything that only edges and core nodes need. Without it the crate has the client
//! endpoint alone, which also builds for iOS and Android.

#[cfg(feature = "server")]
mod ack_frequency;
#[cfg(feature = "server")]
mod admission;
#[cfg(feature = "bare")]
pub mod bare;
mod by_host;
pub mod carrier;
pub mod client;
pub mod clock;
#[cfg(feature = "server")]
pub mod cluster;
#[cfg(feature = "server")]
mod congestion;
#[cfg(feature = "server")]
pub mod dev_ca;
pub mod framing;
#[cfg(feature = "server")]
mod in_use;
pub mod link;
#[cfg(feature = "server")]
mod names;
#[cfg(feature = "server")]
mod networks;
#[cfg(feature = "server")]
mod origins;
#[cfg(test)]
#[cfg(feature = "server")]
mod over_time;
#[cfg(feature = "server")]
pub mod pool;
mod quic;
#[cfg(feature = "server")]
pub mod rpc;
#[cfg(feature = "server")]
pub mod server;
pub mod settings;
mod socket;
#[cfg(feature = "server")]
pub mod tcp;
pub mod tls;
#[cfg(feature = "server")]
mod tls_session;
mod trains;
#[cfg(feature = "server")]
mod unproven;
#[cfg(feature = "server")]
pub mod web_socket;
#[cfg(feature = "server")]
mod web_transport;
#[cfg(feature = "server")]
mod worker;

#[cfg(feature = "server")]
pub use admission::HandshakeCounts;
pub use carrier::{Carrier, ConnectFailure, Established, Incoming};
pub use client::{ClientEndpoint, ConnectError, Trust};
#[cfg(feature = "server")]
pub use cluster::{
    AcceptError, ClusterConnectError, ClusterConnection, ClusterEndpoint, ClusterHandshake, ClusterTls,
    PathStats,
};
pub use framing::{FrameReadError, FrameReader, FrameWriter, Step};
#[cfg(feature = "server")]
pub use in_use::{Certificate, CertificatesInUse, Lifetime};
pub use link::{Link, LinkClosed, LinkStats, ReadError, RecvHalf, SendHalf, WriteError};
#[cfg(feature = "server")]
pub use networks::NETWORKS_MAX;
#[cfg(feature = "server")]
pub use origins::Origins;
#[cfg(feature = "server")]
pub use pool::{ClusterPool, PoolError};
#[cfg(feature = "server")]
pub use rpc::{RpcClient, RpcError, serve_rpc};
#[cfg(feature = "server")]
pub use server::{
    Admitted, Handshake, HandshakeError, PortWorker, ServerEndpoint, ServerPort, ServerTls, WORKERS_MAX,
};
pub use settings::{Limits, NetworkLimits};
pub use socket::BindError;
pub use tls::TlsError;
#[cfg(feature = "server")]
pub use unproven::AMPLIFICATION_MAX;
#[cfg(feature = "server")]
pub use web_socket::WebSocketPort;
#[cfg(feature = "server")]
pub use worker::HandedCounts;
