//! An edge that takes settings and certificates while it runs.

use throng_gateway::{ClientTlsFiles, ClusterTlsFiles, Gateway};
use throng_protocol::cluster::PeerId;
use throng_protocol::ids::EdgeId;
use throng_transport::CertificatesInUse;

use super::{Running, Which, aside, line, tell_refused, tell_renewed, tell_settings};
use crate::cli::config::{Difference, GatewayFile, TlsFiles};
use crate::cli::nodes::{NodeArgs, cores, limits, other_edges, unnamed, validate};
use crate::cli::tls;

/// An edge, with the configuration that it began with and the one that it goes by.
#[derive(Debug)]
pub struct RunningEdge<'a> {
    pub args: &'a NodeArgs,
    pub edge: &'a Gateway,
    pub began: &'a GatewayFile,
    pub now: GatewayFile,
}

impl Running for RunningEdge<'_> {
    async fn reconfigure(&mut self) {
        let file = match self.args.gateway_file() {
            Ok(file) => file,
            Err(failure) => return tell_refused(&line(&failure)),
        };
        let taken = self.edge.reconfigure(
            &limits(&file),
            cores(&file),
            other_edges(&file, self.began.id),
            &file.web_origins,
        );
        if let Err(error) = taken {
            return tell_refused(&error.to_string());
        }
        self.edge.trust_proxies(validate::balancers(&file));
        tell_settings(self.began, &self.now, &file, |setting| {
            takes(self.began.id, setting)
        });
        if let Some(advice) = unnamed(&file.edges) {
            tracing::warn!("{advice}");
        }
        self.now = file;
    }

    fn certificates(&self) -> (&CertificatesInUse, &TlsFiles) {
        (self.edge.certificates(), &self.now.tls)
    }

    async fn renew(&self, which: Which) {
        let (tls, in_use) = (&self.now.tls, self.edge.certificates());
        if which == Which::All || tls.client_cert.is_none() {
            let what = "the certificate that clients see";
            tell_renewed(what, &["clients"], in_use, which, self.renew_public().await);
        }
        if which == Which::All || tls.cert.is_none() {
            let what = "the certificate and the CA of the cluster wire";
            let renewed = self.renew_cluster().await;
            tell_renewed(what, &["cluster", "cluster_ca"], in_use, which, renewed);
        }
    }
}

impl RunningEdge<'_> {
    async fn renew_public(&self) -> Result<bool, String> {
        let tls = self.now.tls.clone();
        let (cert, key) = aside(move || tls::public(&tls)).await?;
        let renewed = self.edge.renew_certificate(&ClientTlsFiles { cert, key });
        renewed.map_err(|error| error.to_string())
    }

    async fn renew_cluster(&self) -> Result<bool, String> {
        // Who the edge is stays as it began, and its certificate says it.
        let (tls, me) = (self.now.tls.clone(), PeerId::Edge(EdgeId(self.began.id)));
        let cluster = self.began.cluster.clone();
        let tls::Files { ca, cert, key } = aside(move || tls::node(&tls, me, &cluster)).await?;
        let renewed = self
            .edge
            .renew_cluster_certificate(&ClusterTlsFiles { ca, cert, key });
        renewed.map_err(|error| error.to_string())
    }
}

/// Whether an edge takes a setting while it runs: all but those that its sockets and threads were made by.
fn takes(own: u64, setting: &Difference) -> bool {
    match setting.key.as_str() {
        "edges.listen" | "edges.advertise" | "edges.observe" | "edges.region" | "edges.web_socket" => {
            setting.id != Some(own)
        }
        "connections_max" | "edges" | "proxy_protocol_from" | "web_origins" => true,
        key => key == "nodes" || key.starts_with("nodes.") || key.starts_with("handshakes."),
    }
}
