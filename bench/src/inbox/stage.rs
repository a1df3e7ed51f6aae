//! The cluster under test and its metrics.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::Method;
use serde_json::json;
use throng_client::{ChannelId, Entry, GroupId, Inbox, InboxEvent};
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::Cluster;
use crate::fanout::load::throng::Factory;
use crate::members::nodes::Nodes;
use crate::operator::{Operator, Shards};

/// The channel of a direct chat, and of every other group here.
pub const CHANNEL: &str = "chat";

pub const BODY: &str = "a line of chat that has a typical length";

/// The longest wait for a delivery or a reference.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

const POLL: Duration = Duration::from_millis(10);

const JOURNAL_SHARDS: &str = "throng_core_inbox_journal_shards";

pub struct Stage {
    pub factory: Factory,
    pub channel: ChannelId,
    pub shards: Shards,
    pub cluster: Cluster,
}

impl Stage {
    pub async fn start(program: &Path) -> Result<Self> {
        let cluster = Cluster::start(program, &[])?;
        cluster.ctl.spread_leaders().await?;
        Ok(Self {
            factory: cluster.factory(1)?,
            channel: ChannelId::new(CHANNEL)?,
            shards: Operator::of(cluster.dir())?.shards().await?,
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

    /// The edge's subscriptions and feeds.
    pub async fn edge_state(&self) -> Result<(u64, u64)> {
        let metrics = self.cluster.edge().metrics().await?;
        Ok((
            metrics.count("throng_gateway_subscriptions")?,
            metrics.count("throng_gateway_channels")?,
        ))
    }

    pub async fn references(&self) -> Result<u64> {
        self.cluster
            .core_total("throng_core_inbox_references_total")
            .await
    }

    /// Waits until all references are stored, the journals are trimmed, and every replica has applied that.
    pub async fn settle(&self) -> Result<()> {
        let (nodes, deadline) = (Nodes(&self.cluster), Instant::now() + WAIT_TIMEOUT);
        nodes.settled_entries().await?;
        while self.cluster.core_total(JOURNAL_SHARDS).await? > 0 {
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
        let total = self
            .cluster
            .core_total("throng_core_records_written_total")
            .await?;
        Ok(total as f64 / self.cluster.cores.len() as f64)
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
    let entry = timeout(WAIT_TIMEOUT, next_entry(inbox)).await;
    entry.context("a message does not reach an inbox")?.map(drop)
}
