//! The HTTP client for third-party services: trust roots, proxy, connect timeout. Callers set their own request deadlines.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use reqwest::redirect::Policy;
use throng_transport::tls::{Roots, https_client_config};
use url::{Host, Url};

use super::failure::Failure;

/// Covers DNS, the TCP handshake and the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// Whether requests may go through a proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proxy {
    /// By `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`. Loopback is always reached directly.
    FromEnvironment,
    /// Connects directly, whatever the environment says.
    Never,
}

/// A client for the server of `url`, which trusts the CAs of `ca_file` alone, or else those of the system. It follows no redirects,
/// which would send credentials to a host that the operator did not name.
pub fn build(url: &Url, ca_file: Option<&Path>, proxy: Proxy) -> Result<reqwest::Client, Failure> {
    let unusable = |why: String, next: &str| {
        Failure::usage(
            format!("HTTP requests cannot be made: {why}"),
            url.origin().ascii_serialization(),
            next,
        )
    };
    let roots = match (url.scheme(), ca_file) {
        ("https", Some(file)) => Roots::File(file),
        ("https", None) => Roots::System,
        _ => Roots::Empty,
    };
    let tls = https_client_config(roots).map_err(|error| match roots {
        Roots::File(file) => Failure::certificate(file, error),
        _ => unusable(error.to_string(), "install the CA certificates of the system"),
    })?;
    let mut builder = reqwest::Client::builder()
        .tls_backend_preconfigured(tls)
        .user_agent(concat!("throng/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_TIMEOUT)
        .redirect(Policy::none());
    if proxy == Proxy::Never || is_loopback(url) {
        builder = builder.no_proxy();
    }
    // RFC 6761 reserves these names for loopback, but not every resolver implements that.
    if let Some(name) = url.domain().filter(|name| name.ends_with(".localhost")) {
        let loopback: [SocketAddr; 2] = [(Ipv4Addr::LOCALHOST, 0).into(), (Ipv6Addr::LOCALHOST, 0).into()];
        builder = builder.resolve_to_addrs(name, &loopback);
    }
    let client = builder.build();
    client.map_err(|error| unusable(error.to_string(), "check the proxy variables"))
}

/// Whether `url` names this machine.
pub fn is_loopback(url: &Url) -> bool {
    match url.host() {
        Some(Host::Domain(name)) => name == "localhost" || name.ends_with(".localhost"),
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    }
}
