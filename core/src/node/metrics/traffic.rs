//! Per-peer metrics: round-trip time, and bytes sent and received.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use throng_protocol::cluster::PeerId;
use throng_transport::PathStats;
use throng_transport::metrics::{Labels, metrics, peer_label};

metrics! {
    /// Series by peer; at most [`TRAFFIC_PEERS_MAX`](crate::limits::TRAFFIC_PEERS_MAX) peers get their own.
    #[derive(Debug, Default)]
    pub(super) struct TrafficMetrics {
        /// Round-trip time to a connected edge or core node.
        round_trip: Family<Labels, Gauge<f64, AtomicU64>> = "peer_round_trip_seconds",
        /// Bytes of datagrams sent to an edge, a core node or operators' tools.
        sent: Family<Labels, Counter> = "peer_sent_bytes",
        /// Bytes of datagrams received from an edge, a core node or operators' tools.
        received: Family<Labels, Counter> = "peer_received_bytes",
        /// The peers that have series.
        exported: Mutex<BTreeSet<Option<PeerId>>>,
    }
}

impl TrafficMetrics {
    /// Updates the series of these peers, and removes all others.
    pub fn observe(&self, paths: &BTreeMap<Option<PeerId>, PathStats>) {
        let mut exported = self.exported.lock();
        for peer in exported.iter().filter(|peer| !paths.contains_key(peer)) {
            let labels = peer_label(*peer);
            self.round_trip.remove(&labels);
            self.sent.remove(&labels);
            self.received.remove(&labels);
        }
        *exported = paths.keys().copied().collect();
        for (peer, path) in paths {
            let labels = peer_label(*peer);
            // Operator tools share one label and connect from anywhere, so their round-trip time is meaningless.
            let is_node = matches!(peer, Some(PeerId::Core(_) | PeerId::Edge(_)));
            match path.round_trip.filter(|_| is_node) {
                Some(round_trip) => {
                    let gauge = self.round_trip.get_or_create(&labels);
                    gauge.set(round_trip.as_secs_f64());
                }
                None => {
                    self.round_trip.remove(&labels);
                }
            }
            for (family, bytes) in [
                (&self.sent, path.bytes_sent),
                (&self.received, path.bytes_received),
            ] {
                family
                    .get_or_create(&labels)
                    .inner()
                    .store(bytes, Ordering::Relaxed);
            }
        }
    }
}
