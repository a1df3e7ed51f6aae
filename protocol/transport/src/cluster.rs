//! Transport between nodes: mutual TLS, identities from certificates, and lanes.
//!
//! A node listens and connects on one UDP socket. A peer's identity is the one DNS name `core-<id>`,
//! `edge-<id>` or `admin` under `<cluster>.throng.internal` in its certificate. After the TLS handshake, a
//! hello exchange negotiates the wire version before either side gets the connection. Lane payloads are
//! opaque here.

mod acks;
mod claims;
mod connection;
mod endpoint;
mod error;
mod hello;
mod identity;
mod lane;
mod relay;
mod window;

pub use connection::{ClusterConnection, PathStats};
pub use endpoint::{ClusterEndpoint, ClusterHandshake, ClusterTls};
pub use error::{AcceptError, ClusterConnectError};
pub use identity::{check_cluster_name, node_name};
pub use lane::{CONTROL_LANE, LaneReadError, LaneReader, LaneWriteError, LaneWriter};
#[doc(hidden)]
pub use relay::{RELAY_LANE, RELAY_SINCE};

pub(crate) use identity::dns_names;
pub(crate) use lane::Chunks;
pub(crate) use window::MinWindowCubicFactory;
