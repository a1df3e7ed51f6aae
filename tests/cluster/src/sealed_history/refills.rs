//! The refill of a second node, whole and interrupted. Its size is that of all datagrams that the first node sends to it.

use std::time::Instant;

use anyhow::{Result, ensure};

use super::Run;
use crate::single_node::Node;
use crate::storage;

const RESUMED_MAX: f64 = 1.2;
/// The share of the refill after which the kill must come.
const CUT: std::ops::RangeInclusive<f64> = 0.5..=0.75;
/// The interrupted refill is throttled to this duration, so that the kill comes in time.
const THROTTLED_SECONDS: f64 = 20.0;
const RATE_MIN: f64 = 65_536.0;

impl Run {
    pub(super) async fn refill(&mut self) -> Result<()> {
        let mut peer = self.node.peer(2);
        peer.start_unready().await?;
        let began = Instant::now();
        self.add(&peer, f64::MAX).await?;
        self.report.note_seconds("refill_s", began);
        let sent = self.sent(&peer).await?;
        self.report.note("refill_sent_bytes", sent as u64);
        self.report
            .note("refill_disk_bytes", storage::disk_bytes(&peer.data));
        self.remove(peer).await
    }

    pub(super) async fn resume(&mut self) -> Result<()> {
        let whole = self.report.figure("refill_sent_bytes");
        let mut peer = self.node.peer(3);
        let rate = (whole / THROTTLED_SECONDS).max(RATE_MIN) as u64;
        peer.storage = format!("snapshot_bytes_per_second = {rate}");
        peer.start_unready().await?;
        self.add(&peer, whole * CUT.start()).await?;
        peer.stop(false)?;
        let cut = self.sent(&peer).await? / whole;
        self.report.note_ratio("resume_cut_at", cut, CUT);
        peer.storage.clear();
        peer.start_unready().await?;
        self.add(&peer, f64::MAX).await?;
        // Less than most of a refill means that the metric has lost the first attempt.
        let sent = self.sent(&peer).await? / whole;
        self.report
            .note_ratio("resume_sent", sent, *CUT.end()..=RESUMED_MAX);
        self.ctl.run(&["verify", "--live"]).await?;
        self.remove(peer).await
    }

    /// Runs `ctl node add` until it ends, or until `limit` bytes are sent. The cluster goes on without the command.
    async fn add(&self, peer: &Node, limit: f64) -> Result<()> {
        let (id, address) = (peer.id.to_string(), peer.address().to_string());
        let mut add = self.ctl.spawn(&["node", "add", &id, "--address", &address])?;
        let is_over = async || {
            let has_ended = add.try_wait()?.is_some();
            Ok(self.sent(peer).await? >= limit || has_ended)
        };
        storage::until("the refill", is_over).await?;
        if self.sent(peer).await? < limit {
            let output = add.wait_with_output().await?;
            ensure!(
                output.status.success(),
                "{}",
                String::from_utf8_lossy(&output.stderr)
            );
        }
        Ok(())
    }

    async fn sent(&self, peer: &Node) -> Result<f64> {
        let metrics = storage::metrics(&self.node.observe()).await?;
        metrics.sum(
            "throng_core_peer_sent_bytes_total",
            &format!("\"core-{}\"", peer.id),
        )
    }

    async fn remove(&self, mut peer: Node) -> Result<()> {
        self.ctl.run(&["node", "remove", &peer.id.to_string()]).await?;
        peer.stop(false)?;
        Ok(std::fs::remove_dir_all(&peer.data)?)
    }
}
