//! Plain quinn endpoints with throng's transport settings, as the baseline for measuring throng's overhead.
//! Only `throng-bench` uses them. This is the only module whose signatures expose quinn types.

use std::net::SocketAddr;

pub use crate::ack_frequency::Acks;
use crate::client::Trust;
use crate::server::ServerTls;
use crate::settings::{Limits, client_transport};
use crate::socket::{self, BindError};

/// A listener configured like a server endpoint, without admission control.
pub fn server(addr: SocketAddr, tls: &ServerTls, acks: Acks) -> Result<quinn::Endpoint, BindError> {
    let tls = tls.with_acks(acks);
    let config = tls.fresh_config(&Limits::default());
    socket::endpoint(socket::bind(addr)?, Some(tls.secret()), Some(config))
}

/// An endpoint configured like a client endpoint.
pub fn client(trust: &Trust) -> Result<quinn::Endpoint, BindError> {
    let mut endpoint = socket::endpoint(socket::bind_any()?, None, None)?;
    let mut config = quinn::ClientConfig::new(trust.crypto());
    config.transport_config(client_transport(None));
    endpoint.set_default_client_config(config);
    Ok(endpoint)
}
