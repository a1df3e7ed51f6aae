//! Metrics of the budget of list requests.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use super::metrics;

type Labels<const COUNT: usize> = [(&'static str, &'static str); COUNT];

metrics! {
    #[derive(Debug, Clone, Default)]
    pub(crate) struct ListCounts {
        /// List requests of clients that were forwarded to the core, by cause and scope (list or rows).
        reads: Family<Labels<2>, Counter> = "list_reads",
        /// List requests refused because they exceeded list_requests_per_second.
        pub refused: Counter = "list_reads_refused",
        /// Sessions waiting for the budget of list requests, by queue: personal or crowd (for a notification), or requests.
        backlog: Family<Labels<1>, Gauge> = "list_backlog",
    }
}

impl ListCounts {
    pub fn reads(&self, cause: &'static str, scope: &'static str) -> Counter {
        let labels = [("cause", cause), ("scope", scope)];
        self.reads.get_or_create(&labels).clone()
    }

    pub fn backlog(&self, queue: &'static str) -> Gauge {
        self.backlog.get_or_create(&[("queue", queue)]).clone()
    }
}
