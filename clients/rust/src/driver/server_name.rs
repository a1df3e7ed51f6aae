//! The server name against which an edge's certificate is verified.

use std::net::SocketAddr;
use std::sync::Arc;

use throng_transport::{ClientEndpoint, ConnectError, Link};

/// The default of [`crate::ClientConfig::server_name`]: nobody has said a name.
pub(crate) const DEFAULT: &str = "localhost";

/// Connects to an address of a host. With the default, its certificate is for that host or for `localhost`, as development
/// certificates are wherever the edge is; with any other name, for that name alone.
pub(super) async fn connect(
    endpoint: &ClientEndpoint,
    addr: SocketAddr,
    host: &str,
    server_name: &str,
) -> Result<Arc<dyn Link>, ConnectError> {
    match server_name {
        DEFAULT => endpoint.connect_to_host(addr, host).await,
        name => endpoint.connect(addr, name).await,
    }
}
