//! The gauges of the [model](crate::safety): which nodes and zones may fail, cut paths, drains, moves, sizes and erasures.

use std::collections::BTreeMap;
use std::sync::Arc;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use throng_protocol::cluster::NodeOverview;

use crate::cluster::Cluster;
use crate::safety::Model;

/// Computes all series at each scrape, so that none outlives its node, zone or move.
#[derive(Debug)]
pub(in crate::node) struct PlacementMetrics(pub Arc<Cluster>);

fn gauge(value: u64) -> ConstGauge {
    ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX))
}

fn peer_reachability(cluster: &Cluster) -> BTreeMap<String, u64> {
    let unreachable = cluster.unreachable_peers();
    let series = |node| (format!("core-{node}"), u64::from(!unreachable.contains(&node)));
    cluster.other_nodes().into_iter().map(series).collect()
}

fn encode_sizes(overview: &NodeOverview, encoder: &mut DescriptorEncoder<'_>) -> std::fmt::Result {
    let help = "Bytes of keys and values of this node's replica, without its Raft log, by shard";
    let mut family =
        encoder.encode_descriptor("throng_core_shard_size_bytes", help, None, MetricType::Gauge)?;
    for (shard, bytes) in &overview.shard_bytes {
        gauge(*bytes).encode(family.encode_family(&[("shard", shard.to_string())])?)?;
    }
    Ok(())
}

impl Collector for PlacementMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> std::fmt::Result {
        let cluster = &self.0;
        // The map of a halted or removed node may be outdated.
        let model = cluster.model().filter(|model| model.runs(cluster.id()));
        let (model, overview): (Model, _) = (model.unwrap_or_default(), cluster.overview());
        let may_fail = |nodes: &[_]| u64::from(model.may_fail(nodes));
        let nodes = model
            .members()
            .into_iter()
            .map(|node| (format!("core-{node}"), may_fail(&[node])));
        let zones = Some(model.zones())
            .filter(|zones| zones.len() > 1)
            .unwrap_or_default();
        let zones = zones
            .iter()
            .map(|(zone, nodes)| (zone.as_str().to_owned(), may_fail(nodes)));
        let moves = overview
            .move_seconds
            .iter()
            .filter(|(shard, _)| model.report.placement.moving.contains_key(shard));
        let families: [(_, _, _, BTreeMap<String, u64>); 4] = [
            (
                "throng_core_peer_reached",
                "Whether the node heartbeats of another core node arrive: 1 or 0",
                "peer",
                peer_reachability(cluster),
            ),
            (
                "throng_core_node_may_fail",
                "Whether all shards of a core node keep their quorum without it and the drained nodes: 1 or 0",
                "peer",
                nodes.collect(),
            ),
            (
                "throng_core_zone_may_fail",
                "Whether all shards of a zone keep their quorum without it and the drained nodes: 1 or 0",
                "zone",
                zones.collect(),
            ),
            (
                "throng_core_shard_move_age_seconds",
                "Time since this node learned of an unfinished move, by shard",
                "shard",
                moves
                    .map(|(shard, seconds)| (shard.to_string(), *seconds))
                    .collect(),
            ),
        ];
        for (name, help, label, series) in families {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for (key, value) in series {
                gauge(value).encode(family.encode_family(&[(label, key)])?)?;
            }
        }
        encode_sizes(&overview, &mut encoder)?;
        self.encode_counts(&model, &overview, encoder)
    }
}

impl PlacementMetrics {
    fn encode_counts(
        &self,
        model: &Model,
        overview: &NodeOverview,
        mut encoder: DescriptorEncoder<'_>,
    ) -> std::fmt::Result {
        for (name, help, value) in [
            (
                "throng_core_node_draining",
                "Whether this node is drained or shutting down: 1 or 0",
                self.0.campaigning_stopped.is_cancelled().into(),
            ),
            (
                "throng_core_shards_violating_zones",
                "Shards with more replicas in one zone than necessary",
                model.violating_zones().len() as u64,
            ),
            (
                "throng_core_full_shards",
                "Message shards that have reached storage.shard_full_bytes, on any node",
                model.report.sizes.full.len() as u64,
            ),
            (
                "throng_core_full_pools",
                "Pools whose open message shards are all full; the shared shards count as one pool",
                model.without_capacity().len() as u64,
            ),
            (
                "throng_core_erasures_unfinished",
                "Erasures of users that are not done",
                overview.erasures,
            ),
            (
                "throng_core_erasure_oldest_age_seconds",
                "Age of the oldest unfinished erasure; 0 if there is none",
                overview.oldest_erasure_seconds,
            ),
        ] {
            gauge(value).encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)?;
        }
        Ok(())
    }
}
