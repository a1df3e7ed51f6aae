//! The metrics of typing and viewer aggregation.

use prometheus_client::metrics::counter::Counter;

use super::metrics;

metrics! {
    #[derive(Debug, Clone, Default)]
    pub(crate) struct AudienceMetrics {
        /// Typing signals received from clients.
        pub typing_signals: Counter = "typing_signals",
        /// Batches of typing signals sent to core nodes.
        pub typing_reports: Counter = "typing_reports",
        /// Audience frames delivered to clients.
        pub frames: Counter = "audience_frames",
    }
}
