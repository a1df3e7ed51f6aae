//! Prometheus metrics: the registry, and the gauges sampled at each scrape. Names start with `throng_core_`, except those
//! that all processes share.

pub(super) mod placement;
mod sealing;
mod storage;
mod traffic;
mod webhooks;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus_client::encoding::text::{encode_eof, encode_registry};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use throng_protocol::cluster::PeerId;
use throng_protocol::cluster::search::IndexStatus;
use throng_protocol::ids::{NodeId, Region, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_raft_store::StoreMetrics;
use throng_transport::metrics::{Certificates, ProcessMetrics, metrics};
use throng_transport::{CertificateExpiry, PathStats};

use crate::counters::{Counters, Labels};
use crate::node::readiness::Readiness;
use crate::shard::replica::{Replica, ReplicaGauges};
use sealing::SealingMetrics;
use storage::StorageMetrics;
use traffic::TrafficMetrics;
use webhooks::WebhookMetrics;

metrics! {
    /// All metrics of a node: the shared counters, and gauges that are sampled at each scrape.
    #[derive(Debug, Default)]
    pub(super) struct Metrics {
        counters: Counters = nested,
        /// The id, region and version of this core node; always 1.
        info: Family<Labels, Gauge> = "info",
        /// Exported without the prefix, like `level`.
        pub process: ProcessMetrics,
        level: Gauge,
        certificates: Certificates = nested,
        traffic: TrafficMetrics = nested,
        store: StoreCounts = nested,
        pub storage: StorageMetrics = nested,
        sealing: SealingMetrics = nested,
        pub webhooks: WebhookMetrics = nested,
        /// The replicas of the last scrape.
        exported_shards: parking_lot::Mutex<BTreeSet<ShardId>>,
        /// Whether the node has stopped serving because its data must not be served: 1 or 0.
        halted: Gauge = "halted",
        /// Shards that this node does not hold and of which it knows no leader.
        unavailable_remote_shards: Gauge = "unavailable_remote_shards",
        /// Replicas that have entries to commit or apply and do not advance.
        stalled_shards: Gauge = "stalled_shards",
        /// Replicas whose journal has inbox references that are not yet sent or trimmed.
        journal_shards: Gauge = "inbox_journal_shards",
        /// Duration of the longest current backlog of inbox references, of the message shards this node leads.
        journal_lag: Gauge<f64, AtomicU64> = "inbox_lag_seconds",
        /// Management shards with push progress that this node leads without a `[push]` section.
        push_unserved_shards: Gauge = "push_unserved_shards",
        /// Whether the node is ready, as /readyz reports: 1 or 0.
        ready: Gauge = "ready",
        /// Shards this node leads.
        leader_shards: Gauge = "leader_shards",
        /// Replicas that have stopped.
        failed_shards: Gauge = "failed_shards",
        /// Last applied log index, by shard.
        applied_index: Family<Labels, Gauge> = "applied_index",
        /// Last log index that was purged into a snapshot, by shard.
        purged_index: Family<Labels, Gauge> = "purged_index",
        /// Elections in which this node's replica was a candidate, by shard.
        elections: Family<Labels, Counter> = "elections",
        /// Those of its elections that it did not win, by shard.
        failed_elections: Family<Labels, Counter> = "failed_elections",
    }
}

metrics! {
    /// The store's counters. The `old_` gauges export three of them under their deprecated names, until the release after 0.1.
    #[derive(Debug, Clone, Default)]
    struct StoreCounts {
        /// Transactions synced to disk.
        transactions: Counter = "store_synced_transactions",
        /// Batches those transactions made durable.
        batches: Counter = "store_synced_batches",
        /// Bytes of those batches.
        bytes: Counter = "store_synced_bytes",
        /// Total duration of those transactions.
        seconds: Counter<f64, AtomicU64> = "store_synced_seconds",
        /// State records read; a lookup or scan that finds nothing counts as one.
        records_read: Counter = "records_read",
        /// Reads that had to wait for the disk, and did so on a blocking thread.
        cold_reads: Counter = "cold_reads",
        /// State records put or deleted by applied commands.
        records_written: Counter = "records_written",
        /// Old name of throng_core_store_synced_transactions_total.
        old_commits: Gauge = "store_commits",
        /// Old name of throng_core_store_synced_batches_total.
        old_batches: Gauge = "store_batches",
        /// Old name of throng_core_store_synced_bytes_total.
        old_bytes: Gauge = "store_bytes",
    }
}

impl Metrics {
    pub fn new(counters: Counters) -> Self {
        Self {
            counters,
            ..Self::default()
        }
    }

    /// Updates the gauges of the replicas, and removes the series of replicas that no longer run.
    pub fn observe(&self, replicas: &[ReplicaGauges]) {
        let count = |predicate: fn(&ReplicaGauges) -> bool| {
            i64::try_from(replicas.iter().filter(|replica| predicate(replica)).count()).unwrap_or(i64::MAX)
        };
        self.leader_shards.set(count(|replica| replica.leads));
        self.failed_shards.set(count(|replica| replica.failed));
        self.stalled_shards.set(count(|replica| replica.stalled));
        self.journal_shards.set(count(|replica| replica.has_journal));
        let led = replicas.iter().filter(|replica| replica.leads);
        let lag = led.map(|replica| replica.journal_lag).max().unwrap_or_default();
        self.journal_lag.set(lag.as_secs_f64());
        for replica in replicas {
            let labels = vec![("shard".to_owned(), replica.shard.to_string())];
            let gauge = |index: u64| i64::try_from(index).unwrap_or(i64::MAX);
            self.applied_index
                .get_or_create(&labels)
                .set(gauge(replica.applied));
            self.purged_index
                .get_or_create(&labels)
                .set(gauge(replica.purged));
        }
        let running: BTreeSet<ShardId> = replicas.iter().map(|replica| replica.shard).collect();
        let before = std::mem::replace(&mut *self.exported_shards.lock(), running.clone());
        before.difference(&running).for_each(|shard| self.forget(*shard));
    }

    /// Copies a replica's counters of elections.
    pub fn observe_elections(&self, replica: &Replica) {
        let labels = vec![("shard".to_owned(), replica.shard().to_string())];
        let counts = replica.handle().elections();
        for (family, count) in [
            (&self.elections, counts.started),
            (&self.failed_elections, counts.failed),
        ] {
            family
                .get_or_create(&labels)
                .inner()
                .store(count, Ordering::Relaxed);
        }
    }

    /// Removes the series of a replica that no longer runs, which would otherwise look stuck.
    fn forget(&self, shard: ShardId) {
        let labels = vec![("shard".to_owned(), shard.to_string())];
        self.applied_index.remove(&labels);
        self.purged_index.remove(&labels);
        self.elections.remove(&labels);
        self.failed_elections.remove(&labels);
    }

    /// Copies the counters of the store.
    pub fn observe_store(&self, metrics: &StoreMetrics) {
        let store = &self.store;
        for (from, to, old) in [
            (&metrics.commits, &store.transactions, &store.old_commits),
            (&metrics.batches, &store.batches, &store.old_batches),
            (&metrics.bytes, &store.bytes, &store.old_bytes),
        ] {
            let count = from.load(Ordering::Relaxed);
            to.inner().store(count, Ordering::Relaxed);
            old.set(i64::try_from(count).unwrap_or(i64::MAX));
        }
        for (from, to) in [
            (&metrics.records_read, &store.records_read),
            (&metrics.cold_reads, &store.cold_reads),
            (&metrics.records_written, &store.records_written),
        ] {
            to.inner().store(from.load(Ordering::Relaxed), Ordering::Relaxed);
        }
        let elapsed = Duration::from_micros(metrics.commit_micros.load(Ordering::Relaxed));
        let seconds = elapsed.as_secs_f64().to_bits();
        store.seconds.inner().store(seconds, Ordering::Relaxed);
        self.storage.observe_space(*metrics.space.lock());
        self.sealing.observe(metrics);
    }

    /// Sets the labels of the two info metrics.
    pub fn identify(&self, node: NodeId, region: Option<&Region>) {
        let labels = [
            ("core", format!("core-{node}")),
            ("region", region.map(ToString::to_string).unwrap_or_default()),
            ("version", env!("CARGO_PKG_VERSION").to_owned()),
        ];
        let labels = labels.map(|(name, value)| (name.to_owned(), value)).to_vec();
        self.info.get_or_create(&labels).set(1);
        self.process.set_build_info();
    }

    pub fn observe_certificates(&self, lifetimes: &[CertificateExpiry]) {
        self.certificates.observe(lifetimes);
    }

    pub fn observe_traffic(&self, paths: &BTreeMap<Option<PeerId>, PathStats>) {
        self.traffic.observe(paths);
    }

    pub fn observe_indexes(&self, indexes: &[IndexStatus]) {
        let sum = |field: fn(&IndexStatus) -> u64| {
            i64::try_from(indexes.iter().map(field).sum::<u64>()).unwrap_or(i64::MAX)
        };
        let lag_ms = indexes.iter().map(|index| index.lag_ms).max().unwrap_or(0);
        let indexer = &self.counters.indexer;
        indexer.pending.set(sum(|index| index.pending));
        indexer.bytes.set(sum(|index| index.bytes));
        indexer.lag.set(Duration::from_millis(lag_ms).as_secs_f64());
    }

    pub fn observe_level(&self, level: ClusterVersion) {
        self.level.set(level.number().into());
    }

    /// Sets the number of led shards whose push rounds wait because this node has no engine.
    pub fn observe_unserved_push(&self, shards: usize) {
        self.push_unserved_shards
            .set(i64::try_from(shards).unwrap_or(i64::MAX));
    }

    /// Sets whether the node can serve, whether it has halted, and how many shards of other nodes it misses.
    pub fn observe_readiness(&self, readiness: &Readiness) {
        self.ready.set(readiness.unready_reasons().is_empty().into());
        self.halted.set(readiness.halted.is_some().into());
        let unavailable = i64::try_from(readiness.remote_leaderless.len());
        self.unavailable_remote_shards
            .set(unavailable.unwrap_or(i64::MAX));
    }

    /// Builds a registry of all metrics of the node.
    pub fn registry(&self) -> Registry {
        let mut registry = Registry::default();
        self.process.register(&mut registry);
        let help = "The cluster version as this node knows it";
        registry.register("throng_level", help, self.level.clone());
        self.register(registry.sub_registry_with_prefix("throng_core"));
        registry
    }
}

/// Renders the registry in the OpenMetrics text format, followed by the push engine's metrics in `hosted`.
pub(crate) fn render(registry: &Registry, hosted: &str) -> Result<String, std::fmt::Error> {
    let mut text = String::new();
    encode_registry(&mut text, registry)?;
    text.push_str(hosted);
    encode_eof(&mut text)?;
    Ok(text)
}
