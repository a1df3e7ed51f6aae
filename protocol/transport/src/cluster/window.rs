//! Congestion control between nodes: CUBIC with a minimum window.
//!
//! A network partition loses everything in flight, and CUBIC restarts from two packets; on an
//! intercontinental link it then takes seconds to carry the client load again. At 2% loss the window never
//! grows large. A connection between nodes may therefore always have [`CLUSTER_WINDOW_MIN`] in flight.

use std::any::Any;
use std::sync::Arc;
use std::time::Instant;

use quinn_proto::RttEstimator;
use quinn_proto::congestion::{Controller, ControllerFactory, ControllerMetrics, Cubic, CubicConfig};

use crate::settings::CLUSTER_WINDOW_MIN;

/// Builds the congestion controller of each new connection.
#[derive(Debug, Default)]
pub(crate) struct MinWindowCubicFactory(Arc<CubicConfig>);

impl ControllerFactory for MinWindowCubicFactory {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        Box::new(MinWindowCubic(Cubic::new(Arc::clone(&self.0), now, current_mtu)))
    }
}

#[derive(Debug, Clone)]
struct MinWindowCubic(Cubic);

impl Controller for MinWindowCubic {
    fn on_sent(&mut self, now: Instant, bytes: u64, last_packet_number: u64) {
        self.0.on_sent(now, bytes, last_packet_number);
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, app_limited: bool, rtt: &RttEstimator) {
        self.0.on_ack(now, sent, bytes, app_limited, rtt);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, app_limited: bool, largest: Option<u64>) {
        self.0.on_end_acks(now, in_flight, app_limited, largest);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost_bytes: u64) {
        self.0.on_congestion_event(now, sent, is_persistent, lost_bytes);
    }

    fn on_mtu_update(&mut self, new_mtu: u16) {
        self.0.on_mtu_update(new_mtu);
    }

    fn window(&self) -> u64 {
        self.0.window().max(CLUSTER_WINDOW_MIN)
    }

    fn metrics(&self) -> ControllerMetrics {
        let mut metrics = self.0.metrics();
        metrics.congestion_window = self.window();
        metrics
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(self.clone())
    }

    fn initial_window(&self) -> u64 {
        self.0.initial_window().max(CLUSTER_WINDOW_MIN)
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_keeps_its_minimum_under_persistent_congestion() {
        let start = Instant::now();
        let mut window = Arc::new(MinWindowCubicFactory::default()).build(start, 1_200);
        assert_eq!(window.window(), CLUSTER_WINDOW_MIN);
        for _ in 0..100 {
            window.on_congestion_event(Instant::now(), Instant::now(), true, 100_000);
        }
        assert_eq!(window.window(), CLUSTER_WINDOW_MIN);
    }
}
