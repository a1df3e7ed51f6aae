//! Connects SDK clients to a cluster.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use throng_client::{Client, ClientConfig, DeviceId, StaticToken, Trust};
use throng_harness::cluster_file::ClusterFile;

use crate::ctl::Ctl;
use crate::process::Binary;

/// Connects a user, with the list of edges rotated so that the one with index `turn`, modulo their number, is first.
pub async fn connect(binary: &Binary, cluster: &Path, user: &str, turn: usize) -> Result<Client> {
    connect_with(cluster, token(binary, cluster, user)?, turn).await
}

/// Like [`connect`], with an existing login token.
pub async fn connect_with(cluster: &Path, token: String, turn: usize) -> Result<Client> {
    let (mut edges, trust) = reach(cluster)?;
    let first = turn % edges.len();
    edges.rotate_left(first);
    let device = DeviceId::new("crash").context("naming the device")?;
    let token = Arc::new(StaticToken(token));
    let config = ClientConfig {
        seed: turn as u64,
        ..ClientConfig::new(edges, trust, token, device)
    };
    Client::connect(config).await.context("connecting")
}

/// Connects a user with the list of edges in its original order, as an application would.
pub async fn visit(binary: &Binary, cluster: &Path, user: &str, seed: u64) -> Result<Client> {
    let (edges, trust) = reach(cluster)?;
    let token = Arc::new(StaticToken(token(binary, cluster, user)?));
    let device = DeviceId::new("phone").context("naming the device")?;
    let config = ClientConfig {
        seed,
        ..ClientConfig::new(edges, trust, token, device)
    };
    Client::connect(config).await.context("connecting")
}

/// Connects one device of a user to each edge. Each knows only its own edge, and its requests time out after `deadline`.
pub async fn devices(binary: &Binary, cluster: &Path, user: &str, deadline: Duration) -> Result<Vec<Client>> {
    let (edges, trust) = reach(cluster)?;
    let token = Arc::new(StaticToken(token(binary, cluster, user)?));
    let mut clients = Vec::new();
    for (turn, edge) in edges.into_iter().enumerate() {
        let device = DeviceId::new(&format!("device-{turn}")).context("naming the device")?;
        let config = ClientConfig {
            seed: turn as u64,
            request_deadline: deadline,
            ..ClientConfig::new(vec![edge], trust.clone(), token.clone(), device)
        };
        clients.push(Client::connect(config).await.context("connecting")?);
    }
    Ok(clients)
}

/// The addresses of a cluster's edges, of which there must be at least one, and the CA to trust.
pub fn reach(cluster: &Path) -> Result<(Vec<String>, Trust)> {
    let file = ClusterFile::read(cluster)?;
    ensure!(!file.edges.is_empty(), "the system has no edge");
    let trust = Trust::ca_file(&file.ca_cert).context("reading the CA")?;
    Ok((file.edges, trust))
}

/// Issues a login token for a user.
pub fn token(binary: &Binary, cluster: &Path, user: &str) -> Result<String> {
    Ctl::new(binary, cluster).token(user)
}
