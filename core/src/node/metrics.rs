//! Prometheus metrics: names, help texts, and the gauges sampled at each scrape. Names start with `throng_core_`, except those
//! that all processes share.

mod certificates;
mod overload;
pub(super) mod placement;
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
use throng_protocol::cluster::search::IndexStatus;
use throng_protocol::cluster::{BUILD, NEWEST_VERSION, PeerId};
use throng_protocol::ids::{NodeId, Region, ShardId};
use throng_protocol::model::Level;
use throng_raft_store::StoreMetrics;
use throng_transport::{Lifetime, PathStats};

use crate::counters::{Counters, Labels};
use crate::node::readiness::Readiness;
use crate::shard::replica::ReplicaGauges;
use certificates::Certificates;
use storage::StorageMetrics;
use traffic::TrafficMetrics;
use webhooks::WebhookMetrics;

/// All metrics of a node: the shared counters, and gauges that are sampled at each scrape.
#[derive(Debug, Default)]
pub(super) struct Metrics {
    counters: Counters,
    /// An info metric: always 1, with the node's id, region and version as labels.
    info: Family<Labels, Gauge>,
    /// An info metric with the build and the newest wire version as labels.
    build: Family<Labels, Gauge>,
    level: Gauge,
    certificates: Certificates,
    traffic: TrafficMetrics,
    store: StoreCounts,
    pub storage: StorageMetrics,
    pub webhooks: WebhookMetrics,
    /// The replicas of the last scrape.
    exported_shards: parking_lot::Mutex<BTreeSet<ShardId>>,
    halted: Gauge,
    unavailable_remote_shards: Gauge,
    stalled_shards: Gauge,
    journal_shards: Gauge,
    journal_lag: Gauge<f64, AtomicU64>,
    push_unserved_shards: Gauge,
    ready: Gauge,
    leader_shards: Gauge,
    failed_shards: Gauge,
    applied_index: Family<Labels, Gauge>,
    purged_index: Family<Labels, Gauge>,
}

/// The store's counters. The `old_` gauges export three of them under their deprecated names, until the release after 0.1.
#[derive(Debug, Clone, Default)]
struct StoreCounts {
    /// Write transactions that were fsynced.
    transactions: Counter,
    /// Write batches in those transactions.
    batches: Counter,
    /// Bytes of those batches.
    bytes: Counter,
    /// The total duration of those transactions.
    seconds: Counter<f64, AtomicU64>,
    records_read: Counter,
    records_written: Counter,
    old_commits: Gauge,
    old_batches: Gauge,
    old_bytes: Gauge,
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
        let count = |of: fn(&ReplicaGauges) -> bool| {
            i64::try_from(replicas.iter().filter(|replica| of(replica)).count()).unwrap_or(i64::MAX)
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

    /// Removes the series of a replica that no longer runs, which would otherwise look stuck.
    fn forget(&self, shard: ShardId) {
        let labels = vec![("shard".to_owned(), shard.to_string())];
        self.applied_index.remove(&labels);
        self.purged_index.remove(&labels);
    }

    /// Copies the counters of the store.
    pub fn observe_store(&self, counted: &StoreMetrics) {
        let store = &self.store;
        for (from, to, old) in [
            (&counted.commits, &store.transactions, &store.old_commits),
            (&counted.batches, &store.batches, &store.old_batches),
            (&counted.bytes, &store.bytes, &store.old_bytes),
        ] {
            let count = from.load(Ordering::Relaxed);
            to.inner().store(count, Ordering::Relaxed);
            old.set(i64::try_from(count).unwrap_or(i64::MAX));
        }
        for (from, to) in [
            (&counted.records_read, &store.records_read),
            (&counted.records_written, &store.records_written),
        ] {
            to.inner().store(from.load(Ordering::Relaxed), Ordering::Relaxed);
        }
        let took = Duration::from_micros(counted.commit_micros.load(Ordering::Relaxed));
        let seconds = took.as_secs_f64().to_bits();
        store.seconds.inner().store(seconds, Ordering::Relaxed);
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
        let labels = [
            ("version", BUILD.to_owned()),
            ("wire", NEWEST_VERSION.to_string()),
            ("commit", throng_transport::build::commit().to_owned()),
        ];
        let labels = labels.map(|(name, value)| (name.to_owned(), value)).to_vec();
        self.build.get_or_create(&labels).set(1);
    }

    pub fn observe_certificates(&self, lifetimes: &[Lifetime]) {
        self.certificates.observe(lifetimes);
    }

    pub fn observe_traffic(&self, paths: &BTreeMap<Option<PeerId>, PathStats>) {
        self.traffic.observe(paths);
    }

    pub fn observe_indexes(&self, indexes: &[IndexStatus]) {
        let sum = |of: fn(&IndexStatus) -> u64| {
            i64::try_from(indexes.iter().map(of).sum::<u64>()).unwrap_or(i64::MAX)
        };
        let lag_ms = indexes.iter().map(|index| index.lag_ms).max().unwrap_or(0);
        let indexer = &self.counters.indexer;
        indexer.pending.set(sum(|index| index.pending));
        indexer.bytes.set(sum(|index| index.bytes));
        indexer.lag.set(Duration::from_millis(lag_ms).as_secs_f64());
    }

    pub fn observe_level(&self, level: Level) {
        self.level.set(level.number().into());
    }

    /// Sets the number of led shards whose push rounds wait because this node has no engine.
    pub fn observe_unserved_push(&self, shards: usize) {
        self.push_unserved_shards
            .set(i64::try_from(shards).unwrap_or(i64::MAX));
    }

    /// Sets whether the node can serve, whether it has halted, and how many shards of other nodes it misses.
    pub fn observe_readiness(&self, readiness: &Readiness) {
        self.ready.set(readiness.missing().is_empty().into());
        self.halted.set(readiness.halted.is_some().into());
        let unavailable = i64::try_from(readiness.remote_leaderless.len());
        self.unavailable_remote_shards
            .set(unavailable.unwrap_or(i64::MAX));
    }

    /// Builds a registry of all metrics of the node.
    pub fn registry(&self) -> Registry {
        let mut registry = Registry::default();
        self.register_requests(&mut registry);
        self.register_rate_limits(&mut registry);
        self.register_reports(&mut registry);
        self.register_reactions(&mut registry);
        self.register_searches(&mut registry);
        self.register_moderation(&mut registry);
        self.register_indexer(&mut registry);
        self.register_files(&mut registry);
        self.register_diffusion(&mut registry);
        self.register_pages(&mut registry);
        self.register_feeds(&mut registry);
        self.register_bans(&mut registry);
        self.register_store(&mut registry);
        self.register_replicas(&mut registry);
        self.register_faults(&mut registry);
        self.storage.register(&mut registry);
        self.webhooks.register(&mut registry);
        self.traffic.register(&mut registry);
        self.certificates.register(&mut registry);
        registry
    }

    fn register_requests(&self, r: &mut Registry) {
        let m = self;
        r.register(
            "throng_core_proposals",
            "Commands proposed to Raft",
            m.counters.proposals.clone(),
        );
        r.register_collector(Box::new(overload::OverloadMetrics(m.counters.overloads.clone())));
        r.register(
            "throng_core_appended_messages",
            "Messages appended as leader",
            m.counters.appended.clone(),
        );
        r.register(
            "throng_core_appended_changes",
            "Changes to messages appended as leader",
            m.counters.changed.clone(),
        );
        r.register(
            "throng_core_appended_bytes",
            "Bytes of bodies appended as leader",
            m.counters.appended_bytes.clone(),
        );
        r.register(
            "throng_core_applied_commands",
            "Commands applied by replicas",
            m.counters.applied.clone(),
        );
        r.register(
            "throng_core_outbox_sent",
            "Outbox records delivered",
            m.counters.outbox_sent.clone(),
        );
        r.register(
            "throng_core_outbox_round_trips",
            "Requests that carried outbox records",
            m.counters.outbox_round_trips.clone(),
        );
        r.register(
            "throng_core_sweeps",
            "Retention passes committed",
            m.counters.sweeps.clone(),
        );
        r.register(
            "throng_core_fences_applied",
            "Fences applied by replicas",
            m.counters.fences_applied.clone(),
        );
        r.register(
            "throng_core_fences_pending",
            "Kicks and mutes answered before all shards had acknowledged the fence",
            m.counters.fences_pending.clone(),
        );
        r.register(
            "throng_core_refusals",
            "Requests refused, by code",
            m.counters.refusals.clone(),
        );
        r.register(
            "throng_core_back_end_requests",
            "Requests of app back ends, by result code",
            m.counters.back_end_requests.clone(),
        );
    }

    fn register_rate_limits(&self, r: &mut Registry) {
        let limits = &self.counters.rate_limits;
        r.register(
            "throng_core_rate_limit_admitted",
            "Requests admitted, with or without a rate limit, by app and kind",
            limits.admitted.clone(),
        );
        r.register(
            "throng_core_rate_limit_refused",
            "Requests refused by a rate limit, by app, kind and scope",
            limits.refused.clone(),
        );
        r.register(
            "throng_core_rate_limit_excess",
            "Requests admitted above a count-only limit, by app, kind and scope",
            limits.excess.clone(),
        );
        r.register(
            "throng_core_rate_limit_buckets",
            "Token buckets in memory",
            limits.buckets.clone(),
        );
        r.register(
            "throng_core_rate_limit_evictions",
            "Token buckets dropped for lack of room before they were full",
            limits.evictions.clone(),
        );
    }

    fn register_reports(&self, r: &mut Registry) {
        r.register(
            "throng_core_reports",
            "Reports of messages accepted as leader, including repeats",
            self.counters.reports.clone(),
        );
        r.register(
            "throng_core_report_closes",
            "Requests to close a report accepted as leader, including repeats",
            self.counters.report_closes.clone(),
        );
    }

    fn register_reactions(&self, r: &mut Registry) {
        r.register(
            "throng_core_reactions",
            "Reactions added, removed or cleared as leader, without calls that had no effect",
            self.counters.reactions.clone(),
        );
        r.register(
            "throng_core_publications",
            "Publications of reaction counts and thread summaries appended as leader",
            self.counters.publications.clone(),
        );
    }

    fn register_searches(&self, r: &mut Registry) {
        let search = &self.counters.search;
        r.register(
            "throng_core_searches",
            "Searches coordinated as leader, by outcome",
            search.outcomes.clone(),
        );
        r.register(
            "throng_core_search_duration_seconds",
            "Duration of those that returned a page",
            search.durations.clone(),
        );
        r.register(
            "throng_core_search_missing_shards",
            "Shards whose hits those pages lacked",
            search.missing_shards.clone(),
        );
        r.register(
            "throng_core_search_stale_candidates",
            "Positions that an index proposed and that no longer matched",
            search.stale_candidates.clone(),
        );
    }

    fn register_moderation(&self, r: &mut Registry) {
        let moderation = &self.counters.moderation;
        r.register(
            "throng_core_word_list_rejections",
            "Messages, changes and names that a word list rejected",
            moderation.rejected.clone(),
        );
        r.register(
            "throng_core_word_list_masks",
            "Messages, changes and names that a word list masked",
            moderation.masked.clone(),
        );
        r.register(
            "throng_core_hook_reviews",
            "Reviews by pre-send hooks, by their verdict or the cause of their failure",
            moderation.hook_reviews.clone(),
        );
    }

    fn register_indexer(&self, r: &mut Registry) {
        let indexer = &self.counters.indexer;
        r.register(
            "throng_core_search_indexed_messages",
            "Messages added to the search indexes that this node writes",
            indexer.messages.clone(),
        );
        r.register(
            "throng_core_search_engine_errors",
            "Calls to the search engine that failed",
            indexer.engine_errors.clone(),
        );
        r.register(
            "throng_core_search_pending_entries",
            "Entries that wait to be indexed",
            indexer.pending.clone(),
        );
        r.register(
            "throng_core_search_lag_seconds",
            "Age of the oldest unfinished work of the indexers; 0 if there is none",
            indexer.lag.clone(),
        );
        r.register(
            "throng_core_search_index_bytes",
            "Size of the search indexes that this node writes",
            indexer.bytes.clone(),
        );
    }

    fn register_files(&self, r: &mut Registry) {
        let files = &self.counters.files;
        r.register(
            "throng_core_file_url_requests",
            "Requests for the download URLs of a message, answered as leader",
            files.url_requests.clone(),
        );
        r.register(
            "throng_core_file_uploads",
            "Uploads completed as leader",
            files.uploads.clone(),
        );
        r.register(
            "throng_core_file_upload_bytes",
            "Bytes of those uploads",
            files.upload_bytes.clone(),
        );
        r.register(
            "throng_core_file_deletions",
            "Objects deleted as leader, without the repeats",
            files.deletions.clone(),
        );
        r.register(
            "throng_core_file_store_errors",
            "Calls to the object store that failed or timed out",
            files.store_errors.clone(),
        );
        r.register(
            "throng_core_file_deletions_overdue",
            "Deletions that have been due for over 10 minutes, on the shards this node leads",
            files.overdue.clone(),
        );
    }

    fn register_diffusion(&self, r: &mut Registry) {
        r.register(
            "throng_core_inbox_references",
            "Inbox references sent as the leader of a message shard, and confirmed",
            self.counters.references_sent.clone(),
        );
        r.register(
            "throng_core_inbox_batches",
            "Requests that carried inbox references",
            self.counters.reference_batches.clone(),
        );
        r.register(
            "throng_core_inbox_lag_seconds",
            "Duration of the longest current backlog of inbox references, of the message shards this node leads",
            self.journal_lag.clone(),
        );
        r.register(
            "throng_core_inbox_journal_shards",
            "Replicas whose journal has inbox references that are not yet sent or trimmed",
            self.journal_shards.clone(),
        );
    }

    fn register_pages(&self, r: &mut Registry) {
        r.register(
            "throng_core_pages_read",
            "History pages read for edges and back ends",
            self.counters.pages_read.clone(),
        );
        r.register(
            "throng_core_page_bytes",
            "Bytes of the entries in those pages",
            self.counters.page_bytes.clone(),
        );
        r.register(
            "throng_core_pages_confirmed",
            "Revalidations of history pages that edges have cached, by reader",
            self.counters.pages_confirmed.clone(),
        );
    }

    fn register_feeds(&self, r: &mut Registry) {
        let m = self;
        r.register(
            "throng_core_feed_followers",
            "Channels followed over feed lanes",
            m.counters.feed_followers.clone(),
        );
        r.register(
            "throng_core_feed_lanes",
            "Open feed lanes",
            m.counters.feed_lanes.clone(),
        );
        r.register(
            "throng_core_feed_bytes",
            "Bytes sent on feeds",
            m.counters.feed_bytes.clone(),
        );
        r.register(
            "throng_core_feed_entries",
            "Entries sent on feeds",
            m.counters.feed_entries.clone(),
        );
        r.register(
            "throng_core_feed_fences",
            "Fences sent on feeds",
            m.counters.feed_fences.clone(),
        );
        r.register(
            "throng_core_online_users",
            "Users online at edges, of the session shards this node leads",
            m.counters.online.clone(),
        );
        r.register(
            "throng_core_presence_lanes",
            "Open presence lanes",
            m.counters.presence_lanes.clone(),
        );
        r.register(
            "throng_core_signals",
            "Signals forwarded as leader",
            m.counters.signals.clone(),
        );
        r.register(
            "throng_core_typing_signals",
            "Typing signals accepted and aggregated as leader",
            m.counters.typing_signals.clone(),
        );
        r.register(
            "throng_core_audience_updates",
            "Changes of a channel's typists or viewers published to edges",
            m.counters.audience_updates.clone(),
        );
        r.register(
            "throng_core_signals_dropped",
            "Signals dropped because an edge's queue was full or they expired in it",
            m.counters.signals_dropped.clone(),
        );
        r.register(
            "throng_core_purges",
            "Purge steps that removed deleted data",
            m.counters.purges.clone(),
        );
    }

    fn register_bans(&self, r: &mut Registry) {
        r.register(
            "throng_core_bans",
            "Bans set or changed as leader",
            self.counters.bans.clone(),
        );
        r.register(
            "throng_core_ban_scan_steps",
            "Steps of the scans for the messages of banned users, as leader",
            self.counters.ban_scan_steps.clone(),
        );
        r.register(
            "throng_core_ban_deleted_messages",
            "Messages of banned users deleted as leader",
            self.counters.ban_deleted_messages.clone(),
        );
    }

    fn register_store(&self, r: &mut Registry) {
        let store = &self.store;
        r.register(
            "throng_core_store_synced_transactions",
            "Transactions synced to disk",
            store.transactions.clone(),
        );
        r.register(
            "throng_core_store_synced_batches",
            "Batches those transactions made durable",
            store.batches.clone(),
        );
        r.register(
            "throng_core_store_synced_bytes",
            "Bytes of those batches",
            store.bytes.clone(),
        );
        r.register(
            "throng_core_store_synced_seconds",
            "Total duration of those transactions",
            store.seconds.clone(),
        );
        r.register(
            "throng_core_records_read",
            "State records read; a lookup or scan that finds nothing counts as one",
            store.records_read.clone(),
        );
        r.register(
            "throng_core_records_written",
            "State records put or deleted by applied commands",
            store.records_written.clone(),
        );
        r.register(
            "throng_core_store_commits",
            "Old name of throng_core_store_synced_transactions_total",
            store.old_commits.clone(),
        );
        r.register(
            "throng_core_store_batches",
            "Old name of throng_core_store_synced_batches_total",
            store.old_batches.clone(),
        );
        r.register(
            "throng_core_store_bytes",
            "Old name of throng_core_store_synced_bytes_total",
            store.old_bytes.clone(),
        );
    }

    fn register_faults(&self, r: &mut Registry) {
        r.register(
            "throng_core_failed_shards",
            "Replicas that have stopped",
            self.failed_shards.clone(),
        );
        r.register(
            "throng_core_stalled_shards",
            "Replicas that have entries to commit or apply and do not advance",
            self.stalled_shards.clone(),
        );
        r.register(
            "throng_core_halted",
            "Whether the node has stopped serving because its data must not be served: 1 or 0",
            self.halted.clone(),
        );
        r.register(
            "throng_core_unavailable_remote_shards",
            "Shards that this node does not hold and of which it knows no leader",
            self.unavailable_remote_shards.clone(),
        );
        r.register(
            "throng_core_push_unserved_shards",
            "Management shards with push progress that this node leads without a [push] section",
            self.push_unserved_shards.clone(),
        );
    }

    fn register_replicas(&self, r: &mut Registry) {
        let m = self;
        r.register(
            "throng_core_snapshots_installed",
            "Snapshots installed from other nodes",
            m.counters.snapshots_installed.clone(),
        );
        r.register(
            "throng_core_log_holds_exceeded",
            "Refills of a replica that this leader gave up at storage.log_hold_max_bytes",
            m.counters.log_holds_exceeded.clone(),
        );
        r.register(
            "throng_core_leader_shards",
            "Shards this node leads",
            m.leader_shards.clone(),
        );
        r.register(
            "throng_core_applied_index",
            "Last applied log index, by shard",
            m.applied_index.clone(),
        );
        r.register(
            "throng_core_purged_index",
            "Last log index that was purged into a snapshot, by shard",
            m.purged_index.clone(),
        );
        r.register(
            "throng_core_info",
            "The id, region and version of this core node; always 1",
            m.info.clone(),
        );
        r.register(
            "throng_build_info",
            "The build of this process and its newest cluster wire version; always 1",
            m.build.clone(),
        );
        r.register(
            "throng_level",
            "The cluster version as this node knows it",
            m.level.clone(),
        );
        r.register(
            "throng_core_ready",
            "Whether the node is ready, as /readyz reports: 1 or 0",
            m.ready.clone(),
        );
        r.register(
            "throng_core_clock_ahead_seconds",
            "This clock minus the majority's",
            m.counters.clock_ahead.clone(),
        );
        r.register(
            "throng_core_clock_ahead_ms",
            "Old name of throng_core_clock_ahead_seconds, in milliseconds",
            m.counters.clock_ahead_ms.clone(),
        );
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
