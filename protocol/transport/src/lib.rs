//! QUIC and TLS for the throng protocol: endpoints, links, streams, framing and RPC between nodes.
//!
//! This crate encapsulates quinn, rustls and rcgen. No signature exposes their types, so the carrier can be
//! replaced (except in `bare`, the baseline of `throng-bench`). It moves bytes and authenticates peers;
//! messages, sessions, shards and request retries belong to higher layers.
//!
//! ```text
//!   clients ──► ClientEndpoint ══ throng/1 ══► ServerEndpoint ──► Link
//!                                                              FrameReader / FrameWriter
//!   nodes   ──► ClusterEndpoint ═ throng-cluster/1, mutual TLS ═ ClusterEndpoint
//!               ClusterPool ──► RpcClient ──► lane ──► serve_rpc
//! ```
//!
//! Endpoints run on a [`Carrier`], by default quinn's. Browsers connect by WebTransport on the same port.
//! Where UDP is blocked, all clients connect through `web_socket`.
//!
//! The default feature `server` adds the parts that only edges and core nodes need. Without it the crate
//! contains just the client endpoint, which also builds for iOS and Android.

#[cfg(feature = "server")]
mod accept_pacer;
#[cfg(feature = "server")]
mod ack_frequency;
#[cfg(feature = "server")]
mod adaptive_gate;
#[cfg(feature = "server")]
mod admission;
#[cfg(feature = "server")]
mod amplification;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod bare;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod build;
pub mod carrier;
pub mod client;
mod client_socket;
pub mod clock;
#[cfg(feature = "server")]
pub mod cluster;
#[cfg(feature = "server")]
mod compact_keys;
mod compat;
#[cfg(feature = "server")]
mod congestion;
#[cfg(feature = "server")]
mod connection_ids;
#[cfg(feature = "server")]
pub mod dev_ca;
#[cfg(feature = "server")]
mod dns;
#[cfg(feature = "server")]
mod fair_gate;
pub mod framing;
mod gso;
#[cfg(feature = "server")]
mod hedge;
mod host_verifier;
#[cfg(feature = "server")]
mod in_use;
pub mod link;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod metrics;
#[cfg(feature = "server")]
mod networks;
#[cfg(feature = "server")]
mod origins;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod os_limits;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod overload;
#[cfg(feature = "server")]
pub mod pool;
mod quic;
#[cfg(feature = "server")]
pub mod rpc;
#[cfg(feature = "server")]
pub mod server;
pub mod settings;
#[cfg(test)]
#[cfg(feature = "server")]
mod simulation;
mod socket;
#[cfg(feature = "server")]
pub mod tcp;
mod timer;
pub mod tls;
#[cfg(feature = "server")]
mod tls_session;
#[cfg(feature = "server")]
pub mod web_socket;
mod web_socket_client;
mod web_socket_link;
#[cfg(feature = "server")]
mod web_transport;
#[cfg(feature = "server")]
pub mod work;
#[cfg(feature = "server")]
mod worker;

#[cfg(feature = "server")]
#[doc(hidden)]
pub use crate::compat::root::*;
#[cfg(feature = "server")]
pub use adaptive_gate::{AdaptiveGate, Feedback, RetryPacer, Ticket};
#[cfg(feature = "server")]
pub use admission::HandshakeCounts;
#[cfg(feature = "server")]
pub use amplification::AMPLIFICATION_MAX;
pub use carrier::{Carrier, ConnectFailure, Established, Incoming};
pub use client::{ClientEndpoint, ConnectError, Trust};
#[cfg(feature = "server")]
pub use cluster::{
    AcceptError, ClusterConnectError, ClusterConnection, ClusterEndpoint, ClusterHandshake, ClusterTls,
    PathStats,
};
#[cfg(feature = "server")]
pub use fair_gate::{FairGate, Permit, Permits};
pub use framing::{FrameReadError, FrameReader, FrameWriter, Step};
#[cfg(feature = "server")]
pub use hedge::hedge;
#[cfg(feature = "server")]
pub use in_use::{Certificate, CertificateExpiry, CertificatesInUse};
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
    AdmittedClient, Handshake, HandshakeError, PortWorker, ServerEndpoint, ServerPort, ServerTls, WORKERS_MAX,
};
pub use settings::{Limits, NetworkLimits};
pub use socket::BindError;
pub use tls::TlsError;
#[cfg(feature = "server")]
pub use web_socket::WebSocketPort;
#[doc(hidden)]
pub use web_socket_client::{Tunnel, WebSocketTarget, WebSockets};
#[cfg(feature = "server")]
pub use worker::ForwardCounts;
