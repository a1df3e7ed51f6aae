//! Metrics of sealed history: the segments, and the work of the sealers.

use std::sync::atomic::Ordering;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use throng_raft_store::StoreMetrics;
use throng_transport::metrics::metrics;

use super::storage::set;

metrics! {
    #[derive(Debug, Clone, Default)]
    pub(super) struct SealingMetrics {
        /// Records moved from LMDB into segments.
        sealed_records: Counter = "sealed_records",
        /// Sealed records that were changed or deleted, counted when their blocks are rewritten.
        changed_records: Counter = "sealed_changes",
        /// Blocks of segments that commands and queries have decompressed.
        blocks_read: Counter = "segment_block_reads",
        /// Segment files of this node's replicas.
        segments: Gauge = "segments",
        /// Size of the segment files.
        segment_bytes: Gauge = "segment_bytes",
        /// Segments rewritten to drop removed text, or to merge small ones.
        segments_rewritten: Counter = "segments_rewritten",
        /// Bytes of segments that the background scrub has checked.
        scrubbed_bytes: Counter = "segment_scrubbed_bytes",
        /// Failed steps of sealing, rewriting or scrubbing.
        errors: Counter = "sealing_errors",
        /// Replicas with sealing work pending; 0 when sealing has settled.
        busy_shards: Gauge = "sealing_shards",
        /// Longest time that removed text has been in a segment beyond its deadline; 0 if no purge is late.
        purge_overdue: Gauge = "segment_purge_overdue_seconds",
    }
}

impl SealingMetrics {
    pub fn observe(&self, store: &StoreMetrics) {
        let sealing = &store.sealing;
        for (from, to) in [
            (&sealing.sealed_records, &self.sealed_records),
            (&sealing.changed_records, &self.changed_records),
            (&sealing.blocks_read, &self.blocks_read),
            (&sealing.segments_rewritten, &self.segments_rewritten),
            (&sealing.scrubbed_bytes, &self.scrubbed_bytes),
            (&sealing.errors, &self.errors),
        ] {
            to.inner().store(from.load(Ordering::Relaxed), Ordering::Relaxed);
        }
        let (mut segments, mut bytes, mut busy, mut overdue) = (0, 0, 0, 0);
        for sealer in sealing.replicas.lock().values() {
            segments += sealer.segments;
            bytes += sealer.segment_bytes;
            busy += u64::from(sealer.is_busy);
            overdue = sealer.purge_overdue.as_secs().max(overdue);
        }
        set(&self.segments, segments);
        set(&self.segment_bytes, bytes);
        set(&self.busy_shards, busy);
        set(&self.purge_overdue, overdue);
    }
}
