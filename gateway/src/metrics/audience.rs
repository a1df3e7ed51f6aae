//! The metrics of typing and viewer aggregation.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

#[derive(Debug, Clone, Default)]
pub(crate) struct AudienceMetrics {
    pub typing_signals: Counter,
    pub typing_reports: Counter,
    pub frames: Counter,
}

impl AudienceMetrics {
    pub(super) fn register(&self, r: &mut Registry) {
        r.register(
            "typing_signals",
            "Typing signals received from clients",
            self.typing_signals.clone(),
        );
        r.register(
            "typing_reports",
            "Batches of typing signals sent to core nodes",
            self.typing_reports.clone(),
        );
        r.register(
            "audience_frames",
            "Audience frames delivered to clients",
            self.frames.clone(),
        );
    }
}
