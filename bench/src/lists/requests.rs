//! The edge's counters of list requests.

use std::collections::BTreeMap;

use anyhow::Result;
use throng_harness::cluster_file::Node;

/// Every `ReadList` frame, general or for rows, admitted or not. The baseline has the same series.
const RECEIVED: &str = "throng_gateway_requests_total{kind=\"ReadList\"}";

/// The list requests that the edge has forwarded to the core, by cause and scope.
const FORWARDED: &str = "throng_gateway_list_reads_total";

#[derive(Debug)]
pub struct Requests {
    pub received: u64,
    /// The forwarded ones, by the labels of their series. Empty for the baseline.
    pub causes: BTreeMap<String, u64>,
}

impl Requests {
    pub async fn read(edge: &Node) -> Result<Self> {
        let metrics = edge.metrics().await?;
        let series = metrics
            .series(FORWARDED)
            .into_iter()
            .filter_map(|(labels, count)| {
                let values: Vec<&str> = labels.split('"').skip(1).step_by(2).collect();
                Some((values.join("/"), count.parse().ok()?))
            });
        Ok(Self {
            causes: series.collect(),
            received: metrics.count(RECEIVED)?,
        })
    }

    pub fn forwarded(&self) -> u64 {
        self.causes.values().sum()
    }

    /// The increase of the counters, without the causes that had none.
    pub fn since(mut self, before: &Self) -> Self {
        self.received = self.received.saturating_sub(before.received);
        self.causes.retain(|cause, count| {
            *count = count.saturating_sub(before.causes.get(cause).copied().unwrap_or(0));
            *count > 0
        });
        self
    }
}
