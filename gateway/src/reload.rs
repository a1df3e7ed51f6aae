//! What changes while an edge runs: its certificates, and those settings that nothing was built from.
//!
//! Nobody who is connected notices. What begins afterwards goes by what is new.

use std::time::Duration;

use throng_protocol::cluster::PeerId;
use throng_transport::tcp::TcpTls;
use throng_transport::web_socket::IpNetwork;
use throng_transport::{CertificatesInUse, ClusterTls, ServerTls};

use crate::config::{ClientTlsFiles, ClusterTlsFiles, CoreAddress, GatewayLimits, check_cores};
use crate::error::GatewayError;
use crate::gateway::Gateway;

/// What an edge uses certificates for: the one that clients see, its own on the cluster wire, and the CA there.
pub(crate) const CLIENTS: &str = "clients";
const CLUSTER: &str = "cluster";
const CLUSTER_CA: &str = "cluster_ca";

/// Notes the certificates of the cluster wire. Whether one of them is another one than before.
pub(crate) fn begin_cluster(in_use: &CertificatesInUse, tls: &ClusterTls) -> bool {
    // Both are noted, whatever the first one says.
    in_use.begin(CLUSTER, tls.certificate()) | in_use.begin(CLUSTER_CA, tls.ca())
}

impl Gateway {
    /// The certificates in use, by what they are for: `clients`, `cluster` and `cluster_ca`.
    pub fn certificates(&self) -> &CertificatesInUse {
        &self.shared.certificates
    }

    /// Reads the certificate that clients see anew; the old one stays if that fails. Whether it is another one.
    pub fn renew_certificate(&self, files: &ClientTlsFiles) -> Result<bool, GatewayError> {
        let tls = ServerTls::load(&files.cert, &files.key)?;
        let of_port = TcpTls::load(&files.cert, &files.key)?;
        let is_new = self.certificates().begin(CLIENTS, tls.certificate());
        if is_new {
            self.workers.renew(&tls);
            if let Some(port) = &self.web_socket {
                port.renew(of_port);
            }
        }
        Ok(is_new)
    }

    /// Reads the certificate of the cluster wire and the CA there anew; the old ones stay if that fails. Whether one is
    /// another one.
    pub fn renew_cluster_certificate(&self, files: &ClusterTlsFiles) -> Result<bool, GatewayError> {
        let (cluster, me) = (&self.cluster, self.cluster.me());
        let tls = ClusterTls::load_anew(&files.ca, &files.cert, &files.key, cluster.cluster())?;
        if let PeerId::Edge(id) = me
            && tls.me() != me
        {
            return Err(GatewayError::OtherIdentity {
                expected: id.0,
                found: tls.me(),
            });
        }
        let is_new = begin_cluster(self.certificates(), &tls);
        if is_new {
            cluster.renew(&tls);
        }
        Ok(is_new)
    }

    /// Accepts the PROXY protocol on the WebSocket port from these load balancers, and from no others. Replaces the list of
    /// [`Self::start_behind`].
    pub fn trust_proxies(&self, networks: Vec<IpNetwork>) {
        if let Some(port) = &self.web_socket {
            port.trust_proxies(networks);
        }
    }

    /// Goes by other settings from now on, which are those that can change while the edge runs: how many clients it takes
    /// and in which handshakes, where core nodes are, which other edges clients are told of, and
    /// which web pages may connect.
    pub fn reconfigure(
        &self,
        limits: &GatewayLimits,
        cores: Vec<CoreAddress>,
        edges: Vec<String>,
        web_origins: &[String],
    ) -> Result<(), GatewayError> {
        limits
            .check()
            .and_then(|()| check_cores(&cores))
            .map_err(GatewayError::Config)?;
        self.workers.set_limits(limits.of_endpoint());
        self.workers.set_origins(web_origins);
        let timeout = Duration::from_millis(limits.handshakes.timeout_ms);
        self.handshake_timeout.send_replace(timeout);
        self.shared.upstream.configure(cores);
        self.edges.send_replace(edges.into());
        Ok(())
    }
}
