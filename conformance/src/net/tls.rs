//! TLS for both roles, and the throwaway certificates of a scripted edge. No private key leaves the process.

use std::sync::{Arc, LazyLock};

use anyhow::{Context, Result, ensure};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose,
};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use time::{Duration, OffsetDateTime};

type Authority = CertifiedIssuer<'static, KeyPair>;

#[expect(
    deprecated,
    reason = "ring is the one provider, although it has no post-quantum key exchange"
)]
fn provider() -> Arc<CryptoProvider> {
    use rustls::crypto::ring::kx_group::{SECP256R1, X25519};
    Arc::new(CryptoProvider {
        // rustls would prefer P-384, which is several times slower.
        kx_groups: vec![X25519, SECP256R1],
        ..rustls::crypto::ring::default_provider()
    })
}

static AUTHORITY: LazyLock<Authority> = LazyLock::new(|| authority().expect("the parameters are valid"));

/// The certificate that a listener presents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certificate {
    /// Issued by [`ca_pem`] for the loopback address.
    Trusted,
    /// Issued for the loopback address by another authority of the same name.
    Untrusted,
    /// Issued by [`ca_pem`] for another name.
    WrongName,
}

/// The authority that a client under test must trust.
pub fn ca_pem() -> &'static str {
    static PEM: LazyLock<String> = LazyLock::new(|| AUTHORITY.pem());
    &PEM
}

/// A configuration that trusts `ca_pem`, or the machine's authorities if that is empty.
pub fn client(ca_pem: &str) -> Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    if ca_pem.is_empty() {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    }
    for certificate in CertificateDer::pem_slice_iter(ca_pem.as_bytes()) {
        roots.add(certificate.context("the CA file is not PEM")?)?;
    }
    ensure!(!roots.is_empty(), "found no CA certificate");
    Ok(ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth())
}

/// A configuration with a new certificate, and that certificate's SHA-256.
pub(super) fn server(certificate: Certificate) -> Result<(ServerConfig, Vec<u8>)> {
    let names = match certificate {
        Certificate::WrongName => vec!["elsewhere.invalid".to_owned()],
        _ => vec!["localhost".to_owned(), "127.0.0.1".to_owned()],
    };
    let mut params = CertificateParams::new(names)?;
    // Browsers accept a certificate by its hash only if it is valid for at most 14 days.
    params.not_before = OffsetDateTime::now_utc() - Duration::DAY;
    params.not_after = params.not_before + Duration::WEEK;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate()?;
    let leaf = match certificate {
        Certificate::Untrusted => params.signed_by(&key, &*authority()?)?,
        _ => params.signed_by(&key, &AUTHORITY)?,
    };
    let hash = ring::digest::digest(&ring::digest::SHA256, leaf.der());
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(
            vec![leaf.der().clone()],
            PrivateKeyDer::Pkcs8(key.serialize_der().into()),
        )?;
    Ok((config, hash.as_ref().to_vec()))
}

fn authority() -> Result<Authority> {
    let mut params = CertificateParams::default();
    params
        .distinguished_name
        .push(DnType::CommonName, "throng-conformance CA");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    Ok(CertifiedIssuer::self_signed(params, KeyPair::generate()?)?)
}
