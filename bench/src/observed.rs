//! What the nodes of a cluster count about themselves.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result};
use serde::Deserialize;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[derive(Debug, Deserialize)]
struct File {
    nodes: Vec<Node>,
}

/// A node of a cluster.
#[derive(Debug, Clone, Deserialize)]
pub struct Node {
    /// `core-1`, `edge-1`, …
    pub id: String,
    /// Where others and clients reach it.
    pub addr: String,
    pub observe: Option<SocketAddr>,
    pub pid: Option<u32>,
}

/// The nodes of a cluster.
pub fn nodes(cluster: &Path) -> Result<Vec<Node>> {
    let file = std::fs::read(cluster.join("cluster.json")).context("reading cluster.json")?;
    let file: File = serde_json::from_slice(&file)?;
    Ok(file.nodes)
}

/// Where the first node tells its figures whose id begins like this.
pub fn address(cluster: &Path, id: &str) -> Result<SocketAddr> {
    let node = nodes(cluster)?.into_iter().find(|node| node.id.starts_with(id));
    node.and_then(|node| node.observe)
        .with_context(|| format!("the cluster has no {id}* with metrics"))
}

/// A figure without labels.
pub fn count(figures: &str, name: &str) -> Result<u64> {
    let value = figures
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value
        .with_context(|| format!("the node does not count {name}"))?
        .parse()
        .context("a count")
}

/// The sum of all series of a metric with labels.
pub fn sum(figures: &str, name: &str) -> Result<f64> {
    let series = figures
        .lines()
        .filter_map(|line| line.strip_prefix(name)?.strip_prefix('{'));
    let value = |series: &str| {
        Ok(series
            .rsplit_once(' ')
            .context("a series has no value")?
            .1
            .parse::<f64>()?)
    };
    series.map(value).sum()
}

/// The index of the last applied Raft entry of each shard on a core node.
pub async fn applied_indexes(core: SocketAddr) -> Result<BTreeMap<u32, u64>> {
    let of_shard = |line: &str| {
        let (shard, index) = line
            .strip_prefix("throng_core_applied_index{shard=\"")?
            .split_once("\"} ")?;
        Some((shard.parse().ok()?, index.parse().ok()?))
    };
    Ok(figures(core).await?.lines().filter_map(of_shard).collect())
}

/// Whether a node serves.
pub async fn is_ready(node: SocketAddr) -> bool {
    let answer = get(node, "/readyz").await;
    answer.is_ok_and(|answer| answer.starts_with("HTTP/1.1 200"))
}

/// All figures of a node, a line each.
pub async fn figures(node: SocketAddr) -> Result<String> {
    get(node, "/metrics").await
}

async fn get(node: SocketAddr, path: &str) -> Result<String> {
    let mut stream = TcpStream::connect(node).await?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut text = String::new();
    stream.read_to_string(&mut text).await?;
    Ok(text)
}
