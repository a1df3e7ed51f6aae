//! A core node that takes settings and certificates while it runs.

use throng_core::{CoreNode, PeerConfig, TlsFiles};
use throng_protocol::cluster::PeerId;
use throng_protocol::ids::NodeId;
use throng_transport::CertificatesInUse;
use throng_transport::tcp::{TcpRenewal, TcpTls};

use super::{Running, Which, aside, line, tell_refused, tell_renewed, tell_settings};
use crate::cli::config::{self, CoreFile, Difference};
use crate::cli::nodes::data_folder::Owner;
use crate::cli::nodes::{NodeArgs, nodes};
use crate::cli::server_api::CERTIFICATE;
use crate::cli::tls;

/// A core node, with the configuration that it began with and the one that it goes by.
#[derive(Debug)]
pub struct RunningCore<'a> {
    pub args: &'a NodeArgs,
    pub node: &'a CoreNode,
    pub began: &'a CoreFile,
    pub now: CoreFile,
    /// What gives the Server API another certificate, if the node serves it.
    pub server_api: Option<TcpRenewal>,
}

impl Running for RunningCore<'_> {
    async fn reconfigure(&mut self) {
        let file = match self.args.core_file() {
            Ok(file) => file,
            Err(failure) => return tell_refused(&line(&failure)),
        };
        let nodes = places(self.began, &file);
        let taken = self
            .node
            .reconfigure(file.group_limits, file.clients_create_groups, &nodes);
        if let Err(error) = taken {
            return tell_refused(&error.to_string());
        }
        tell_settings(self.began, &self.now, &file, |setting| {
            takes(self.began.id, setting)
        });
        self.now = file;
    }

    fn certificates(&self) -> (&CertificatesInUse, &config::TlsFiles) {
        (self.node.certificates(), &self.now.tls)
    }

    async fn renew(&self, which: Which) {
        let (tls, in_use) = (&self.now.tls, self.node.certificates());
        if which == Which::All || tls.cert.is_none() {
            let what = "the certificate and the CA of the cluster wire";
            let renewed = self.renew_cluster().await;
            tell_renewed(what, &["cluster", "cluster_ca"], in_use, which, renewed);
        }
        if let Some(port) = &self.server_api
            && (which == Which::All || tls.client_cert.is_none())
        {
            let what = "the certificate of the Server API";
            tell_renewed(
                what,
                &[CERTIFICATE],
                in_use,
                which,
                self.renew_server_api(port).await,
            );
        }
    }
}

impl RunningCore<'_> {
    async fn renew_cluster(&self) -> Result<bool, String> {
        // Who the node is stays as it began, and where its data is: its certificate and its folder say so.
        let file = CoreFile {
            tls: self.now.tls.clone(),
            ..self.began.clone()
        };
        let (owned, checked) = (file.clone(), !self.args.supervised);
        let files = aside(move || {
            // With a CA that the folder is not of, the node would not start again.
            if checked {
                Owner::of(&file).check(&file.folder())?;
            }
            tls::node(&file.tls, PeerId::Core(NodeId(file.id)), &file.cluster)
        });
        let tls::Files { ca, cert, key } = files.await?;
        let renewed = self.node.renew_certificate(&TlsFiles { ca, cert, key });
        let is_new = renewed.map_err(|error| error.to_string())?;
        // Also when nothing is new: the last time it may have failed.
        if let Err(why) = aside(move || Owner::of(&owned).claim(&owned.folder())).await {
            tracing::warn!(
                "the data folder does not say yet of which CA it is: {why}; then send SIGHUP again"
            );
        }
        Ok(is_new)
    }

    async fn renew_server_api(&self, port: &TcpRenewal) -> Result<bool, String> {
        let tls = self.now.tls.clone();
        let (cert, key) = aside(move || tls::public(&tls)).await?;
        let tls = TcpTls::load(&cert, &key).map_err(|error| error.to_string())?;
        let is_new = self.node.certificates().begin(CERTIFICATE, tls.certificate());
        if is_new {
            port.renew(tls);
        }
        Ok(is_new)
    }
}

/// Where the core nodes are by a new configuration. This one listens where it began, whatever its entry says now.
fn places(began: &CoreFile, new: &CoreFile) -> Vec<PeerConfig> {
    let began = began.nodes.iter().find(|node| node.id == began.id);
    let mut entries = new.nodes.clone();
    for node in &mut entries {
        if let Some(began) = began
            && began.id == node.id
        {
            node.addr.clone_from(&began.addr);
        }
    }
    nodes(entries.iter())
}

/// Whether a core node takes a setting while it runs: limits, and where others are.
fn takes(own: u64, setting: &Difference) -> bool {
    match setting.key.as_str() {
        "nodes.addr" | "nodes.observe" | "nodes.server_api" => setting.id != Some(own),
        "clients_create_groups" | "nodes.advertise" => true,
        key => key.starts_with("group_limits."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::config::CORE_EXAMPLE;

    #[test]
    fn a_node_is_where_it_listens_until_it_starts_again_and_others_are_where_they_are_said_to_be() {
        let began: CoreFile = toml::from_str(CORE_EXAMPLE).expect("valid");
        let mut new = began.clone();
        for node in &mut new.nodes {
            node.addr = format!("127.0.0.2:{}", 7_100 + node.id)
                .parse()
                .expect("an address");
        }
        let told = |new: &CoreFile| -> Vec<String> {
            let places = places(&began, new).into_iter();
            places.map(|place| place.address).collect()
        };
        assert_eq!(told(&new), ["127.0.0.1:7101", "127.0.0.2:7102", "127.0.0.2:7103"]);
        new.nodes[0].advertise = Some("core-1.example:7101".parse().expect("an address"));
        assert_eq!(told(&new)[0], "core-1.example:7101");
    }
}
