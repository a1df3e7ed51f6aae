//! Metrics of the memory budget.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;

use super::metrics;

metrics! {
    #[derive(Debug, Clone, Default)]
    pub(crate) struct MemoryCounts {
        /// The memory budget of rings and send buffers.
        pub budget: Gauge = "memory_budget_bytes",
        /// The memory that rings and send buffers use.
        pub used: Gauge = "memory_used_bytes",
        /// Memory pressure: 0 none, 1 buffers shrink, 2 new connections are refused, 3 deliveries wait.
        pub pressure: Gauge = "memory_pressure",
        /// Bytes evicted from rings to stay within the memory budget.
        pub evicted: Counter = "memory_evicted_bytes",
        /// Stalled readers disconnected to stay within the memory budget.
        pub disconnects: Counter = "memory_disconnects",
    }
}
