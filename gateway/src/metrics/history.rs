//! Metrics of history reads and the history cache.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use throng_protocol::cluster::{Entry, Page};

use super::metrics;

metrics! {
    /// The pages served to readers, and the reads that they caused.
    #[derive(Debug, Clone, Default)]
    pub(crate) struct PageCounts {
        /// History pages served.
        served: Counter = "pages",
        /// Bytes of entries in served pages.
        served_bytes: Counter = "page_bytes",
        /// Pages and cache entries fetched from core nodes.
        core_reads: Counter = "page_core_reads",
        /// Bytes of entries read from core nodes for pages.
        core_bytes: Counter = "page_core_bytes",
        /// Cache entries read from this edge's disk.
        pub disk_reads: Counter = "page_disk_reads",
        /// Bytes of entries read from this edge's disk.
        pub disk_bytes: Counter = "page_disk_bytes",
        /// Revalidation requests to shards for cached pages.
        pub questions: Counter = "page_questions",
        /// Cache entries evicted from memory.
        pub evictions: Counter = "page_evictions",
        /// Bytes of history cached in memory.
        pub memory_bytes: Gauge = "page_memory_bytes",
    }
}

impl PageCounts {
    /// Counts a page that a reader gets.
    pub fn served(&self, page: &Page) {
        self.served.inc();
        self.served_bytes.inc_by(bytes(&page.entries));
    }

    /// Counts entries that came from a core node.
    pub fn read_from_core(&self, entries: &[Entry]) {
        self.core_reads.inc();
        self.core_bytes.inc_by(bytes(entries));
    }
}

fn bytes(entries: &[Entry]) -> u64 {
    entries.iter().map(|entry| entry.size() as u64).sum()
}
