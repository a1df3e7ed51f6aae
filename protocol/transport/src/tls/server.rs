//! TLS for edges and core nodes: their certificates and keys, and the configurations for listeners and mutual TLS.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::CryptoProvider;
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use x509_parser::asn1_rs::{Any, Class};
use x509_parser::prelude::{FromDer, Validity};

use super::{TlsError, any_client_builder, config_error, load_certificates, read};
use crate::compact_keys;
use crate::in_use::Certificate;
use crate::socket::ResetSecret;
use crate::tls_session::ServerCrypto;

/// A certificate chain and its key, as loaded.
#[derive(Debug)]
pub(crate) struct Identity {
    cert_path: PathBuf,
    key_path: PathBuf,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl Identity {
    pub(crate) fn load(cert: &Path, key: &Path) -> Result<Self, TlsError> {
        let chain = load_certificates(cert)?;
        check_validity(cert, &chain[0])?;
        let pem = read(key)?;
        let der =
            PrivateKeyDer::from_pem_slice(&pem).map_err(|_| TlsError::NoKey { path: key.to_owned() })?;
        Ok(Self {
            cert_path: cert.to_owned(),
            key_path: key.to_owned(),
            chain,
            key: der,
        })
    }

    pub(crate) fn leaf(&self) -> &CertificateDer<'static> {
        &self.chain[0]
    }

    pub(crate) fn certificate(&self) -> Certificate {
        Certificate::new(self.leaf(), &self.chain)
    }

    /// The CA among `cas` that has signed this certificate.
    pub(crate) fn issuer<'a>(
        &self,
        cas: &'a [CertificateDer<'static>],
    ) -> Option<&'a CertificateDer<'static>> {
        cas.iter()
            .find(|ca| is_signed_by(self.leaf(), &self.chain[1..], ca))
    }

    pub(crate) fn cert_path(&self) -> &Path {
        &self.cert_path
    }

    /// The stateless reset secret, derived from the private key by a one-way function.
    pub(crate) fn reset_secret(&self) -> ResetSecret {
        ResetSecret::new(self.key.secret_der())
    }

    fn pair_error(&self, error: &rustls::Error) -> TlsError {
        TlsError::Pair {
            cert: self.cert_path.clone(),
            key: self.key_path.clone(),
            reason: error.to_string(),
        }
    }
}

/// The SHA-256 hash of the first certificate of a PEM file, by which browsers accept a development certificate.
pub fn fingerprint(path: &Path) -> Result<[u8; 32], TlsError> {
    let chain = load_certificates(path)?;
    let digest = ring::digest::digest(&ring::digest::SHA256, &chain[0]);
    let mut bytes = [0; 32];
    bytes.copy_from_slice(digest.as_ref());
    Ok(bytes)
}

/// The server configuration for clients: no client authentication, and stateless session tickets.
pub(crate) fn tcp_config(
    provider: Arc<CryptoProvider>,
    identity: &Identity,
    alpn: &[&[u8]],
) -> Result<ServerConfig, TlsError> {
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(config_error)?
        .with_no_client_auth()
        .with_single_cert(identity.chain.clone(), identity.key.clone_key())
        .map_err(|error| identity.pair_error(&error))?;
    config.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
    // Stateless tickets cost no memory, avoid certificate signatures during a reconnect storm, and rule out
    // early data, which rustls offers only with stored sessions.
    config.ticketer = rustls::crypto::ring::Ticketer::new().map_err(config_error)?;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 1;
    Ok(config)
}

/// [`tcp_config`] for clients over QUIC.
pub(crate) fn server_config(identity: &Identity, alpn: &[&[u8]]) -> Result<ServerCrypto, TlsError> {
    let config = |provider| tcp_config(provider, identity, alpn).map(Arc::new);
    let fast = config(Arc::new(compact_keys::provider()))?;
    let with_p384 = config(super::with_p384(compact_keys::provider()))?;
    let quinn = QuicServerConfig::try_from(Arc::clone(&with_p384)).map_err(config_error)?;
    Ok(ServerCrypto::new(quinn, fast, with_p384))
}

/// Both sides of mutual TLS. Resumption is disabled, so that every connection verifies certificates.
pub(crate) fn mutual_configs(
    identity: &Identity,
    roots: RootCertStore,
    alpn: &[u8],
) -> Result<(QuicServerConfig, QuicClientConfig), TlsError> {
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots.clone()), provider())
        .build()
        .map_err(config_error)?;
    let mut server = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(config_error)?
        .with_client_cert_verifier(verifier)
        .with_single_cert(identity.chain.clone(), identity.key.clone_key())
        .map_err(|error| identity.pair_error(&error))?;
    server.alpn_protocols = vec![alpn.to_vec()];
    server.session_storage = Arc::new(NoServerSessionStorage {});
    server.send_tls13_tickets = 0;
    let mut client = any_client_builder(provider(), super::ONLY_TLS13)?
        .with_root_certificates(roots)
        .with_client_auth_cert(identity.chain.clone(), identity.key.clone_key())
        .map_err(|error| identity.pair_error(&error))?;
    client.alpn_protocols = vec![alpn.to_vec()];
    client.resumption = Resumption::disabled();
    Ok((
        QuicServerConfig::try_from(server).map_err(config_error)?,
        QuicClientConfig::try_from(client).map_err(config_error)?,
    ))
}

pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(crate::tls::ring_provider())
}

/// Whether `leaf` chains to `ca`, directly or through intermediates, and is currently valid as a server certificate.
pub(crate) fn is_signed_by(
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    ca: &CertificateDer<'static>,
) -> bool {
    let mut roots = RootCertStore::empty();
    let (Ok(()), Ok(parsed)) = (roots.add(ca.clone()), ParsedCertificate::try_from(leaf)) else {
        return false;
    };
    let algorithms = provider().signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(&parsed, &roots, intermediates, UnixTime::now(), algorithms)
        .is_ok()
}

/// Parses a certificate only as far as its validity period (RFC 5280, section 4.1).
fn validity(certificate: &[u8]) -> Option<Validity> {
    let (_, certificate) = Any::from_der(certificate).ok()?;
    let (_, signed) = Any::from_der(certificate.data).ok()?;
    let (mut rest, first) = Any::from_der(signed.data).ok()?;
    // Skip the optional version, the serial number, the signature algorithm and the issuer.
    let skipped_fields = if first.class() == Class::ContextSpecific {
        3
    } else {
        2
    };
    for _ in 0..skipped_fields {
        rest = Any::from_der(rest).ok()?.0;
    }
    Some(Validity::from_der(rest).ok()?.1)
}

fn check_validity(path: &Path, certificate: &CertificateDer<'_>) -> Result<(), TlsError> {
    let validity = validity(certificate).ok_or_else(|| TlsError::NoCertificate {
        path: path.to_owned(),
    })?;
    if validity.is_valid() {
        return Ok(());
    }
    Err(TlsError::NotValidNow {
        path: path.to_owned(),
        from: validity.not_before.to_string(),
        until: validity.not_after.to_string(),
    })
}
