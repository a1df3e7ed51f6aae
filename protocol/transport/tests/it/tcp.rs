//! The TLS handshake on an HTTPS port.

use std::sync::Arc;

use rustls::crypto::SupportedKxGroup;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::{AlertDescription, ClientConfig, ClientConnection, HandshakeKind, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, ServerName};
use throng_transport::dev_ca::DevCa;
use throng_transport::tcp::{TcpPort, TcpTls};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::support::PATIENCE;

/// A handshake with a new port, in which the client offers `protocols` and `groups`.
async fn handshake(
    protocols: &[&str],
    groups: &[&'static dyn SupportedKxGroup],
) -> Result<ClientConnection, rustls::Error> {
    let folder = tempfile::tempdir().unwrap();
    let ca = DevCa::open(folder.path()).unwrap();
    let files = ca.server("public", &[]).unwrap();
    let tls = TcpTls::load(&files.cert, &files.key).unwrap();
    let port = TcpPort::bind("127.0.0.1:0".parse().unwrap(), tls).await.unwrap();
    let mut roots = RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_file(ca.ca_file()).unwrap())
        .unwrap();
    let mut provider = throng_transport::tls::ring_provider();
    provider.kx_groups = groups.to_vec();
    let builder =
        ClientConfig::builder_with_provider(Arc::new(provider)).with_safe_default_protocol_versions();
    let mut config = builder
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
    let addr = port.local_addr().unwrap();
    let connect = async {
        let stream = TcpStream::connect(addr).await.unwrap();
        let connector = TlsConnector::from(Arc::new(config));
        connector.connect(ServerName::from(addr.ip()), stream).await
    };
    let accept = async { port.accept().await.unwrap().finish().await };
    let (connected, _accepted) = timeout(PATIENCE, async { tokio::join!(connect, accept) })
        .await
        .unwrap();
    match connected {
        Ok(stream) => Ok(stream.into_inner().1),
        Err(error) => Err(*error.into_inner().unwrap().downcast().unwrap()),
    }
}

#[tokio::test]
async fn a_client_that_offers_only_http_2_gets_an_alpn_alert() {
    let both = handshake(&["h2", "http/1.1"], &[X25519]).await.unwrap();
    assert_eq!(both.alpn_protocol(), Some(&b"http/1.1"[..]));
    assert_eq!(handshake(&[], &[X25519]).await.unwrap().alpn_protocol(), None);
    assert_eq!(
        handshake(&["h2"], &[X25519]).await.unwrap_err(),
        rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol)
    );
}

#[tokio::test]
async fn a_client_gets_its_first_key_exchange_without_another_round_trip() {
    for groups in [
        &[X25519, SECP256R1, SECP384R1][..],
        &[SECP256R1, SECP384R1],
        &[SECP384R1],
    ] {
        let client = handshake(&[], groups).await.unwrap();
        assert_eq!(
            client.negotiated_key_exchange_group().unwrap().name(),
            groups[0].name()
        );
        assert_eq!(client.handshake_kind(), Some(HandshakeKind::Full));
    }
}
