//! What changes while a node runs: its certificates, and those settings that nothing was built from.
//!
//! Open connections go on; what begins afterwards goes by what is new.

use std::sync::atomic::Ordering;

use throng_protocol::cluster::{GroupLimits, PeerId};
use throng_transport::{CertificatesInUse, ClusterTls};

use super::CoreNode;
use crate::node::config::{PeerConfig, TlsFiles};
use crate::node::error::CoreError;

/// What a node uses certificates for: its own on the cluster wire, and the CA there.
const CLUSTER: &str = "cluster";
const CLUSTER_CA: &str = "cluster_ca";

/// Notes the certificates of the cluster wire. Whether one of them is another one than before.
pub(super) fn begin(in_use: &CertificatesInUse, tls: &ClusterTls) -> bool {
    // Both are noted, whatever the first one says.
    in_use.begin(CLUSTER, tls.certificate()) | in_use.begin(CLUSTER_CA, tls.ca())
}

impl CoreNode {
    /// The certificates in use, by what they are for: `cluster` and `cluster_ca`. Whoever serves the Server API adds its own.
    pub fn certificates(&self) -> &CertificatesInUse {
        &self.certificates
    }

    /// Reads the certificate of the cluster wire and the CA there anew; the old ones stay if that fails. Whether one is
    /// another one.
    pub fn renew_certificate(&self, files: &TlsFiles) -> Result<bool, CoreError> {
        let (endpoint, me) = (&self.endpoint, self.cluster.id());
        let tls = ClusterTls::load_anew(&files.ca, &files.cert, &files.key, endpoint.cluster())?;
        if tls.me() != PeerId::Core(me) {
            return Err(CoreError::OtherIdentity {
                expected: me.0,
                found: tls.me(),
            });
        }
        let is_new = begin(self.certificates(), &tls);
        if is_new {
            endpoint.renew(&tls);
        }
        Ok(is_new)
    }

    /// Goes by other settings from now on, which are those that can change while the node runs: limits of groups that have
    /// none of their own, whether clients may create groups, and where the nodes of the cluster are.
    pub fn reconfigure(
        &self,
        group_limits: GroupLimits,
        clients_create_groups: bool,
        nodes: &[PeerConfig],
    ) -> Result<(), CoreError> {
        let checked = group_limits.check();
        checked.map_err(|error| CoreError::Config(format!("group_limits: {error}")))?;
        let ctx = &self.ctx;
        *ctx.limits.write() = group_limits;
        ctx.clients_create_groups
            .store(clients_create_groups, Ordering::Relaxed);
        let addresses = nodes.iter().map(|node| (node.id, &node.address));
        self.cluster.peers.configure(addresses);
        Ok(())
    }
}
