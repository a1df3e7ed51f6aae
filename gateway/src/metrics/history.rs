//! Metrics of history reads and the history cache.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use throng_protocol::cluster::{Entry, Page};

/// Pages: how many were handed to readers, and what had to be read for that.
#[derive(Debug, Clone, Default)]
pub(crate) struct PageCounts {
    served: Counter,
    served_bytes: Counter,
    core_reads: Counter,
    core_bytes: Counter,
    pub disk_reads: Counter,
    pub disk_bytes: Counter,
    /// Questions to shards about pages that are kept.
    pub questions: Counter,
    pub evictions: Counter,
    pub memory_bytes: Gauge,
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

    pub fn register(&self, r: &mut Registry) {
        let m = self;
        r.register("pages", "History pages served", m.served.clone());
        r.register(
            "page_bytes",
            "Bytes of entries in served pages",
            m.served_bytes.clone(),
        );
        for (name, help, counter) in [
            (
                "page_core_reads",
                "Pages and cache entries fetched from core nodes",
                &m.core_reads,
            ),
            (
                "page_core_bytes",
                "Bytes of entries read from core nodes for pages",
                &m.core_bytes,
            ),
            (
                "page_disk_reads",
                "Cache entries read from this edge's disk",
                &m.disk_reads,
            ),
            (
                "page_disk_bytes",
                "Bytes of entries read from this edge's disk",
                &m.disk_bytes,
            ),
            (
                "page_questions",
                "Revalidation requests to shards for cached pages",
                &m.questions,
            ),
            (
                "page_evictions",
                "Cache entries evicted from memory",
                &m.evictions,
            ),
        ] {
            r.register(name, help, counter.clone());
        }
        r.register(
            "page_memory_bytes",
            "Bytes of history cached in memory",
            m.memory_bytes.clone(),
        );
    }
}

fn bytes(entries: &[Entry]) -> u64 {
    entries.iter().map(|entry| entry.size() as u64).sum()
}
