//! The server name against which an edge's certificate is verified.

use std::net::SocketAddr;
use std::sync::Arc;

use throng_transport::{ClientEndpoint, ConnectError, Link};

/// The default of [`crate::ClientConfig::server_name`], which counts as unset.
pub(crate) const DEFAULT: &str = "localhost";

/// Connects to one address of `host`. With the default name, the certificate must be for `host` or, unless the system's CAs are trusted,
/// for `localhost`; [`ClientEndpoint::connect_to_host`] lists the exceptions. Any other name must match the certificate.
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
