//! Verification against the system's CAs, and against a CA that is given as bytes.

use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use throng_client::Trust;

use super::*;

/// The address of the edge, set for the child process that has that edge's CA in `SSL_CERT_FILE`.
const EDGE: &str = "THRONG_TEST_EDGE";

#[tokio::test]
async fn a_system_ca_does_not_make_a_localhost_certificate_valid_for_other_hosts() {
    if let Ok(address) = std::env::var(EDGE) {
        let address = address.parse().unwrap();
        let pem = std::fs::read_to_string(std::env::var("SSL_CERT_FILE").unwrap()).unwrap();
        let base64: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
        for trust in [
            Trust::system(),
            Trust::system_roots([STANDARD.decode(base64).unwrap()]),
        ] {
            let endpoint = ClientEndpoint::new(&trust.unwrap()).unwrap();
            endpoint.connect_to_host(address, "127.0.0.1").await.unwrap();
            let refused = endpoint.connect_to_host(address, "edge.example").await;
            let error = refused.map(drop).unwrap_err().to_string();
            assert!(error.contains("certificate"), "{error}");
        }
        return;
    }
    let world = World::new();
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.arg("trust::a_system_ca_");
    child
        .env(EDGE, world.edge("edge"))
        .env("SSL_CERT_FILE", world.ca_file());
    let output = tokio::task::spawn_blocking(move || child.output()).await;
    let report = String::from_utf8(output.unwrap().unwrap().stdout).unwrap();
    assert!(report.contains("ok. 1 passed"), "{report}");
}

#[tokio::test]
async fn a_ca_is_accepted_in_pem_or_der_and_another_one_does_not_close_a_started_client() {
    let (world, portal) = (World::new(), World::new());
    let pem = std::fs::read_to_string(world.ca_file()).unwrap();
    let der = STANDARD.decode(
        pem.lines()
            .filter(|line| !line.starts_with('-'))
            .collect::<String>(),
    );
    let mut config = config(&world, vec![world.edge("edge")]);
    for bytes in [pem.into_bytes(), der.unwrap()] {
        config.trust = Trust::ca_bytes(&bytes).unwrap();
        Client::connect(config.clone()).await.unwrap();
        assert!(Trust::ca_bytes(&bytes[..bytes.len() / 2]).is_err());
    }
    config.edges = vec![portal.edge("portal")];
    let client = Client::start(config).unwrap();
    assert_eq!(client.opened().await.unwrap_err().code_name(), "untrusted");
    assert!(matches!(*client.state().borrow(), State::Connecting { .. }));
}
