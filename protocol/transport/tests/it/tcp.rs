//! ALPN negotiation on an HTTPS port.

use std::sync::Arc;

use rustls::{AlertDescription, ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, ServerName};
use throng_transport::dev_ca::DevCa;
use throng_transport::tcp::{TcpPort, TcpTls};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::support::PATIENCE;

/// Offers `protocols`; returns the negotiated protocol or the TLS error.
async fn offered(port: &TcpPort, ca: &DevCa, protocols: &[&str]) -> Result<Option<Vec<u8>>, rustls::Error> {
    let mut roots = RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_file(ca.ca_file()).unwrap())
        .unwrap();
    let provider = Arc::new(throng_transport::tls::ring_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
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
        Ok(stream) => Ok(stream.get_ref().1.alpn_protocol().map(<[u8]>::to_vec)),
        Err(error) => Err(*error.into_inner().unwrap().downcast().unwrap()),
    }
}

#[tokio::test]
async fn a_client_that_offers_only_http_2_gets_an_alpn_alert() {
    let folder = tempfile::tempdir().unwrap();
    let ca = DevCa::open(folder.path()).unwrap();
    let files = ca.server("public", &[]).unwrap();
    let tls = TcpTls::load(&files.cert, &files.key).unwrap();
    let port = TcpPort::bind("127.0.0.1:0".parse().unwrap(), tls).await.unwrap();
    let http_1 = Some(b"http/1.1".to_vec());
    assert_eq!(offered(&port, &ca, &["h2", "http/1.1"]).await, Ok(http_1));
    assert_eq!(offered(&port, &ca, &[]).await, Ok(None));
    assert_eq!(
        offered(&port, &ca, &["h2"]).await,
        Err(rustls::Error::AlertReceived(
            AlertDescription::NoApplicationProtocol
        ))
    );
}
