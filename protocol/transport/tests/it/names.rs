//! The names for which a client accepts a server's certificate.

use throng_transport::cluster::node_name;
use throng_transport::dev_ca::{DevCa, LeafFiles};
use throng_transport::tcp::{TcpPort, TcpTls, TcpTrust};
use throng_transport::{ClientEndpoint, ConnectError, Limits, LinkClosed, ServerEndpoint, ServerTls, Trust};
use tokio::time::timeout;

use crate::support::{CORE_1, PATIENCE, local};

/// A server with a given certificate, and a client that trusts the given CA.
struct Named {
    server: ServerEndpoint,
    client: ClientEndpoint,
}

impl Named {
    fn new(files: &LeafFiles) -> Self {
        let tls = ServerTls::load(&files.cert, &files.key).unwrap();
        Self {
            server: ServerEndpoint::bind(local(), &tls, Limits::default()).unwrap(),
            client: ClientEndpoint::new(&Trust::ca_file(&files.ca).unwrap()).unwrap(),
        }
    }

    /// Whether the client accepts the certificate: first with `name` as the host, then with `name` as the configured server name.
    async fn accepts(&self, name: &str) -> (bool, bool) {
        let addr = self.server.local_addr().unwrap();
        let taken = async {
            let by_host = is_accepted(self.client.connect_to_host(addr, name).await);
            (by_host, is_accepted(self.client.connect(addr, name).await))
        };
        let serving = async {
            loop {
                // A client that rejects the certificate fails the handshake.
                let _ = self.server.accept().await.unwrap().finish(PATIENCE).await;
            }
        };
        tokio::select! {
            taken = timeout(PATIENCE, taken) => taken.unwrap(),
            () = serving => unreachable!("it has no end"),
        }
    }
}

fn is_accepted(connected: Result<std::sync::Arc<dyn throng_transport::Link>, ConnectError>) -> bool {
    match connected {
        Ok(_) => true,
        Err(ConnectError::Closed {
            reason: LinkClosed::Untrusted { .. },
            ..
        }) => false,
        Err(other) => panic!("{other}"),
    }
}

#[tokio::test]
async fn without_a_server_name_a_certificate_must_name_the_host_or_localhost() {
    let folder = tempfile::tempdir().unwrap();
    let ca = DevCa::open(folder.path()).unwrap();
    // A node's certificate is valid only for the node's name, and not for `localhost`.
    let name = node_name(CORE_1, "dev");
    let named = Named::new(&ca.node(CORE_1, "dev").unwrap());
    assert_eq!(named.accepts(&name).await, (true, true));
    assert_eq!(named.accepts("edge.example").await, (false, false));
    assert_eq!(named.accepts("127.0.0.1").await, (false, false));
    let local = Named::new(&ca.server("public", &[]).unwrap());
    assert_eq!(local.accepts("localhost").await, (true, true));
    assert_eq!(local.accepts("edge.example").await, (true, false));
    assert_eq!(local.accepts("203.0.113.5").await, (true, false));
    // No certificate can name this host, so only `localhost` is checked.
    let addr = local.server.local_addr().unwrap();
    let accept = async { local.server.accept().await.unwrap().finish(PATIENCE).await };
    let (connected, _link) = tokio::join!(local.client.connect_to_host(addr, "fe80::1%eth0"), accept);
    assert!(is_accepted(connected));
    let der = rustls_pki_types::pem::PemObject::from_pem_file(ca.ca_file())
        .map(|der: rustls_pki_types::CertificateDer<'_>| der.to_vec());
    let exact = ClientEndpoint::new(&Trust::system_roots([der.unwrap()]).unwrap()).unwrap();
    let refused = exact.connect_to_host(addr, "fe80::1%eth0").await;
    assert!(
        matches!(refused, Err(ConnectError::Start { .. })),
        "not with the system's CAs"
    );
}

#[tokio::test]
async fn a_certificate_of_another_ca_is_rejected_under_any_name() {
    let (one, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut files = DevCa::open(one.path()).unwrap().server("public", &[]).unwrap();
    files.ca = DevCa::open(other.path()).unwrap().ca_file();
    assert_eq!(Named::new(&files).accepts("localhost").await, (false, false));
}

#[tokio::test]
async fn https_verifies_a_host_name_or_an_ip_address() {
    let folder = tempfile::tempdir().unwrap();
    let files = DevCa::open(folder.path()).unwrap().server("public", &[]).unwrap();
    let tls = TcpTls::load(&files.cert, &files.key).unwrap();
    let port = TcpPort::bind(local(), tls).await.unwrap();
    let trust = TcpTrust::ca_file(&files.ca).unwrap();
    for host in ["localhost", "127.0.0.1"] {
        let address = format!("{host}:{}", port.local_addr().unwrap().port());
        let accept = async { port.accept().await.unwrap().finish().await };
        let (connected, accepted) = tokio::join!(trust.connect_to_host(&address), accept);
        assert!(connected.is_ok() && accepted.is_ok(), "{host}");
    }
}
