//! Loads certificates and keys from PEM files and builds rustls configurations.
//!
//! Only TLS 1.3 is enabled (except for third-party HTTPS services and a client's WebSocket), with ring passed explicitly as the provider and
//! no early data (0-RTT). An error about a file names that file.

#[cfg(feature = "server")]
mod server;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::crypto::{CryptoProvider, KeyProvider};
use rustls::sign::SigningKey;
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

#[cfg(feature = "server")]
pub use self::server::*;
use crate::host_verifier;

/// The TLS versions that a client offers.
pub(crate) type Versions = &'static [&'static SupportedProtocolVersion];
pub(crate) const ONLY_TLS13: Versions = &[&rustls::version::TLS13];

/// Why certificates or keys cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("cannot read {path}: {source}; check the path and this user's permissions")]
    Read { path: PathBuf, source: io::Error },
    /// A file holds no certificate.
    #[error("{path} holds no certificate; a PEM file with BEGIN CERTIFICATE is needed")]
    NoCertificate { path: PathBuf },
    /// The system has no usable CA certificates.
    #[error(
        "this machine has no certificate authorities: install the package `ca-certificates`, or correct SSL_CERT_FILE and \
         SSL_CERT_DIR if they are set"
    )]
    NoAuthority,
    /// A file holds no private key.
    #[error("{path} holds no private key; a PEM file with BEGIN PRIVATE KEY is needed")]
    NoKey { path: PathBuf },
    /// A certificate has expired or is not valid yet.
    #[error("the certificate in {path} is valid from {from} to {until}; renew it, or set the clock")]
    NotValidNow {
        path: PathBuf,
        from: String,
        until: String,
    },
    /// The key does not match the certificate, or its type is unsupported.
    #[error("the key in {key} does not match the certificate in {cert}: {reason}; renew both together")]
    Pair {
        /// The certificate's file.
        cert: PathBuf,
        /// The key's file.
        key: PathBuf,
        reason: String,
    },
    /// A CA certificate is not usable as a trust anchor.
    #[error("the certificate in {path} cannot serve as a CA: {reason}")]
    Ca { path: PathBuf, reason: String },
    /// A node's own certificate does not name a node of its cluster.
    #[error("{path}: {reason}; issue a node certificate for this cluster")]
    Identity { path: PathBuf, reason: String },
    /// A configuration error that concerns no file.
    #[error("TLS cannot be configured: {0}")]
    Config(String),
}

/// The certificates of a PEM file; at least one.
pub(crate) fn load_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let missing = || TlsError::NoCertificate {
        path: path.to_owned(),
    };
    let pem = read(path)?;
    let chain: Vec<_> = CertificateDer::pem_slice_iter(&pem)
        .collect::<Result<_, _>>()
        .map_err(|_| missing())?;
    if chain.is_empty() {
        Err(missing())
    } else {
        Ok(chain)
    }
}

pub(crate) fn load_roots(path: &Path) -> Result<RootCertStore, TlsError> {
    roots(path, load_certificates(path)?)
}

/// Converts the certificates loaded from `path` into trust anchors.
pub(crate) fn roots(path: &Path, cas: Vec<CertificateDer<'static>>) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in cas {
        roots.add(certificate).map_err(|error| TlsError::Ca {
            path: path.to_owned(),
            reason: error.to_string(),
        })?;
    }
    Ok(roots)
}

/// The system's CA certificates, or those of `SSL_CERT_FILE` and `SSL_CERT_DIR` if either is set.
#[cfg(any(feature = "server", not(target_os = "ios")))]
pub(crate) fn load_system_roots() -> Result<RootCertStore, TlsError> {
    let native = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    // Some systems have certificates that cannot serve as trust anchors.
    if roots.add_parsable_certificates(native.certs).0 == 0 {
        return Err(TlsError::NoAuthority);
    }
    Ok(roots)
}

/// Verifies certificates against the system's CAs.
pub(crate) fn system_verifier() -> Result<Arc<dyn ServerCertVerifier>, TlsError> {
    #[cfg(target_os = "ios")]
    let verifier = rustls_platform_verifier::Verifier::new(keyless()).map(Arc::new);
    #[cfg(not(target_os = "ios"))]
    let verifier = host_verifier::webpki(load_system_roots()?);
    Ok(verifier.map_err(config_error)?)
}

/// A `rustls::ClientConfig` for HTTP/1.1, type-erased as reqwest takes it. It trusts the system's CAs, or none unless `is_secure`: plain
/// HTTP must also work on a machine without any.
#[doc(hidden)]
pub fn system_https_config(is_secure: bool) -> Result<impl std::any::Any + use<>, TlsError> {
    let builder = ClientConfig::builder_with_provider(keyless()).with_safe_default_protocol_versions();
    let builder = builder.map_err(config_error)?;
    let builder = match is_secure {
        true => builder
            .dangerous()
            .with_custom_certificate_verifier(system_verifier()?),
        false => builder.with_root_certificates(RootCertStore::empty()),
    };
    Ok(builder.with_no_client_auth())
}

/// The configuration of a client that trusts these CAs.
pub(crate) fn tcp_client_config(
    roots: RootCertStore,
    alpn: &[&[u8]],
    versions: Versions,
) -> Result<ClientConfig, TlsError> {
    let mut config = any_client_builder(keyless(), versions)?
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
    Ok(config)
}

/// The trust roots of an HTTPS client.
#[cfg(feature = "server")]
#[derive(Debug, Clone, Copy)]
pub enum Roots<'a> {
    /// No certificate is trusted: for a client that uses plain HTTP.
    Empty,
    /// The CA certificates of a PEM file.
    File(&'a Path),
    /// The CA certificates of the system.
    System,
}

/// Loaded [`Roots`] for third-party HTTPS services.
#[cfg(feature = "server")]
#[derive(Debug, Clone)]
pub struct HttpsRoots(Arc<RootCertStore>);

#[cfg(feature = "server")]
impl HttpsRoots {
    /// Reads the certificates.
    pub fn load(roots: Roots<'_>) -> Result<Self, TlsError> {
        Ok(Self(Arc::new(match roots {
            Roots::Empty => RootCertStore::empty(),
            Roots::File(path) => load_roots(path)?,
            Roots::System => load_system_roots()?,
        })))
    }

    /// A `rustls::ClientConfig`, type-erased as reqwest takes it. It allows TLS 1.2 too, because such services may lack
    /// TLS 1.3.
    pub fn client_config(&self, alpn: &[&[u8]]) -> Result<impl std::any::Any + use<>, TlsError> {
        let mut config = ClientConfig::builder_with_provider(keyless())
            .with_safe_default_protocol_versions()
            .map_err(config_error)?
            .with_root_certificates(Arc::clone(&self.0))
            .with_no_client_auth();
        config.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
        Ok(config)
    }
}

/// [`tcp_client_config`] for servers without a configured name; see [`host_verifier`].
pub(crate) fn tcp_client_config_by_host(
    roots: RootCertStore,
    alpn: &[&[u8]],
    versions: Versions,
) -> Result<ClientConfig, TlsError> {
    if roots.is_empty() {
        // The verifier needs at least one CA, and without one no name is trusted anyway.
        return tcp_client_config(roots, alpn, versions);
    }
    let by_name = host_verifier::webpki(roots).map_err(config_error)?;
    tcp_client_config_with(host_verifier::verifier(by_name)?, alpn, versions)
}

/// [`tcp_client_config`] with a verifier in place of a list of CAs.
pub(crate) fn tcp_client_config_with(
    verifier: Arc<dyn ServerCertVerifier>,
    alpn: &[&[u8]],
    versions: Versions,
) -> Result<ClientConfig, TlsError> {
    let mut config = any_client_builder(keyless(), versions)?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    config.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
    Ok(config)
}

type ClientBuilder = rustls::ConfigBuilder<ClientConfig, rustls::WantsVerifier>;

fn any_client_builder(provider: Arc<CryptoProvider>, versions: Versions) -> Result<ClientBuilder, TlsError> {
    ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(versions)
        .map_err(config_error)
}

/// The cryptography of every connection.
#[doc(hidden)]
#[expect(
    deprecated,
    reason = "ring is the one provider, although it has no post-quantum key exchange"
)]
pub fn ring_provider() -> CryptoProvider {
    CryptoProvider {
        // A rustls server that has P-384 demands it from every client that has it too, whatever their order. That costs a round trip,
        // and several times the CPU time of the whole handshake.
        kx_groups: vec![X25519, SECP256R1],
        ..rustls::crypto::ring::default_provider()
    }
}

/// Adds the key exchange for peers that accept no other.
pub(crate) fn with_p384(mut provider: CryptoProvider) -> Arc<CryptoProvider> {
    provider.kx_groups.push(SECP384R1);
    Arc::new(provider)
}

/// The provider for clients without a certificate. It has no signing code, which keeps the library for phones small.
pub(crate) fn keyless() -> Arc<CryptoProvider> {
    with_p384(CryptoProvider {
        key_provider: &Keyless,
        ..ring_provider()
    })
}

#[derive(Debug)]
struct Keyless;

impl KeyProvider for Keyless {
    fn load_private_key(&self, _: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, rustls::Error> {
        Err(rustls::Error::General(
            "this client has no certificate".to_owned(),
        ))
    }
}

fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    std::fs::read(path).map_err(|source| TlsError::Read {
        path: path.to_owned(),
        source,
    })
}

pub(crate) fn config_error(error: impl std::fmt::Display) -> TlsError {
    TlsError::Config(error.to_string())
}
