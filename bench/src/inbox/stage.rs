//! The cluster under test and its metrics.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use http::Method;
use serde_json::json;
use throng_client::{ChannelId, Entry, GroupId, Inbox, InboxEvent};
use tokio::time::{Instant, sleep, timeout};

use crate::fanout::load::throng::Factory;
use crate::lists::cluster::Cluster;
use crate::members::nodes::Nodes;
use crate::observed;

/// The channel of a direct chat, and of every other group here.
pub const CHANNEL: &str = "chat";

pub const BODY: &str = "a line of chat that has a typical length";

/// The longest wait for a delivery or a reference.
pub const PATIENCE: Duration = Duration::from_secs(60);

const POLL: Duration = Duration::from_millis(10);

pub struct Stage {
    pub factory: Factory,
    pub channel: ChannelId,
    cores: Vec<SocketAddr>,
    pub cluster: Cluster,
}

impl Stage {
    pub async fn start(program: &Path) -> Result<Self> {
        let cluster = Cluster::start(program).await?;
        cluster.spread_leaders().await?;
        let nodes = observed::nodes(&cluster.dir)?.into_iter();
        Ok(Self {
            factory: cluster.factory(1)?,
            channel: ChannelId::new(CHANNEL)?,
            cores: nodes
                .filter(|node| node.id.starts_with("core-"))
                .filter_map(|node| node.observe)
                .collect(),
            cluster,
        })
    }

    /// Sends through the Server API, which leaves no trace at the edge.
    pub async fn post(&self, group: &GroupId, sender: &str, text: &str) -> Result<()> {
        let path = format!("{group}/channels/{CHANNEL}/messages");
        self.cluster
            .api
            .call(Method::POST, &path, json!({"sender": sender, "text": text}))
            .await
    }

    pub async fn edge_metrics(&self) -> Result<String> {
        observed::figures(self.cluster.observe).await
    }

    /// The edge's subscriptions and feeds.
    pub async fn edge_state(&self) -> Result<(u64, u64)> {
        let metrics = self.edge_metrics().await?;
        Ok((
            observed::count(&metrics, "throng_gateway_subscriptions")?,
            observed::count(&metrics, "throng_gateway_channels")?,
        ))
    }

    /// The sum of a metric over the core nodes.
    pub async fn core_total(&self, name: &str) -> Result<u64> {
        let all = try_join_all(self.cores.iter().map(|core| observed::figures(*core))).await?;
        all.iter().map(|metrics| observed::count(metrics, name)).sum()
    }

    pub async fn references(&self) -> Result<u64> {
        self.core_total("throng_core_inbox_references_total").await
    }

    /// Waits until all references are stored, the journals are trimmed, and every replica has applied that.
    pub async fn settle(&self) -> Result<()> {
        let (nodes, deadline) = (Nodes::of(&self.cluster.dir)?, Instant::now() + PATIENCE);
        nodes.settled_entries().await?;
        while self.core_total("throng_core_inbox_journal_shards").await? > 0 {
            ensure!(
                Instant::now() < deadline,
                "the journals of capped groups do not drain"
            );
            sleep(POLL).await;
        }
        nodes.settled_entries().await.map(drop)
    }

    /// The state records that one node has put or deleted.
    pub async fn records_written(&self) -> Result<f64> {
        Ok(self.core_total("throng_core_records_written_total").await? as f64 / self.cores.len() as f64)
    }
}

pub async fn next_entry(inbox: &mut Inbox) -> Result<(GroupId, Entry)> {
    loop {
        if let InboxEvent::Entry { group, entry, .. } = inbox.next().await? {
            return Ok((group, entry));
        }
    }
}

/// Waits for the entry of a message that was just sent.
pub async fn await_entry(inbox: &mut Inbox) -> Result<()> {
    let entry = timeout(PATIENCE, next_entry(inbox)).await;
    entry.context("a message does not reach an inbox")?.map(drop)
}
