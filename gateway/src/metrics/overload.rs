//! The metrics of shed work. They are computed at each scrape, so that no app's series outlives its overload.

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use throng_transport::overload::Overloads;

#[derive(Debug)]
pub(super) struct OverloadMetrics(pub Overloads);

impl Collector for OverloadMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> std::fmt::Result {
        let name = "throng_gateway_shed_requests";
        let help = "Refusals under overload, by queue.";
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
        for (queue, count) in self.0.totals() {
            ConstCounter::new(count).encode(family.encode_family(&[("queue", queue)])?)?;
        }
        let name = "throng_gateway_recently_shed_requests";
        let help = "Refusals under overload in the last 10 seconds, by queue, target and app.";
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for shed in self.0.recent() {
            ConstGauge::new(shed.count).encode(family.encode_family(&shed.labels())?)?;
        }
        Ok(())
    }
}
