//! The counters and gauges that the layers of a node update as they work. `node::metrics` names and exports them.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use throng_protocol::cluster::search::FoundPage;
use throng_protocol::cluster::{Answer, Entry, Page, Refusal};
use throng_protocol::code::Code;
use throng_transport::overload::Overloads;

/// The labels of one time series.
pub(crate) type Labels = Vec<(String, String)>;

/// The counters of a node. Clones share their values.
#[derive(Debug, Clone, Default)]
pub(crate) struct Counters {
    /// Commands submitted to a commit queue, including those that it shed.
    pub proposals: Counter,
    /// Messages appended by this node as the leader, without deduplicated retries.
    pub appended: Counter,
    /// Body bytes of those messages.
    pub appended_bytes: Counter,
    /// Changes to messages appended by this node as the leader, without deduplicated retries.
    pub changed: Counter,
    /// Reports of messages accepted by this node as the leader, including those that wrote nothing.
    pub reports: Counter,
    /// The same for requests to close a report.
    pub report_closes: Counter,
    /// Reactions added, removed or cleared by this node as the leader, without calls that had no effect.
    pub reactions: Counter,
    /// Publications of reaction counts and thread summaries appended by this node as the leader.
    pub publications: Counter,
    /// Commands applied by this node's replicas.
    pub applied: Counter,
    /// Fences applied by this node's replicas of message shards.
    pub fences_applied: Counter,
    /// Fencing requests, such as kicks and mutes, that were answered before all shards had acknowledged the fence.
    pub fences_pending: Counter,
    /// Bans set or changed by this node as the leader.
    pub bans: Counter,
    /// Steps of the scans for the messages of banned users.
    pub ban_scan_steps: Counter,
    /// Messages that those steps have deleted.
    pub ban_deleted_messages: Counter,
    /// Outbox records delivered.
    pub outbox_sent: Counter,
    /// Requests that carried outbox records, including failed ones.
    pub outbox_round_trips: Counter,
    /// Inbox references that session shards have confirmed.
    pub references_sent: Counter,
    /// Requests that carried inbox references, including failed ones.
    pub reference_batches: Counter,
    /// History pages and log ranges read for edges and back ends.
    pub pages_read: Counter,
    /// Bytes of the entries in those pages.
    pub page_bytes: Counter,
    /// Revalidations of cached history pages, counted by reader.
    pub pages_confirmed: Counter,
    /// Retention passes committed.
    pub sweeps: Counter,
    /// Snapshots installed from other nodes.
    pub snapshots_installed: Counter,
    /// Holds on a Raft log, which delay its compaction, that were released because they exceeded their size limit.
    pub log_holds_exceeded: Counter,
    /// Requests refused, by code.
    pub refusals: Family<Labels, Counter>,
    /// Requests shed under overload.
    pub overloads: Overloads,
    /// Requests of app back ends, by result: `ok` or an error code.
    pub back_end_requests: Family<Labels, Counter>,
    /// Channels followed over feed lanes.
    pub feed_followers: Gauge,
    /// Open feed lanes.
    pub feed_lanes: Gauge,
    /// Users online, counted once per edge.
    pub online: Gauge,
    /// Open presence lanes.
    pub presence_lanes: Gauge,
    /// Bytes sent on feeds.
    pub feed_bytes: Counter,
    /// Entries sent on feeds.
    pub feed_entries: Counter,
    /// Fences sent as feed events, without those in the table that opens a feed.
    pub feed_fences: Counter,
    /// Signals forwarded by this node as the leader.
    pub signals: Counter,
    /// Signals dropped because an edge's queue was full or they expired in it.
    pub signals_dropped: Counter,
    /// Typing signals accepted by this node as the leader.
    pub typing_signals: Counter,
    /// Changes of a channel's typists or viewers that were published on its feeds.
    pub audience_updates: Counter,
    /// Purge steps that removed deleted data.
    pub purges: Counter,
    /// This node's clock minus the majority's, in seconds.
    pub clock_ahead: Gauge<f64, AtomicU64>,
    /// The same in milliseconds, for the deprecated metric name.
    pub clock_ahead_ms: Gauge,
    pub rate_limits: RateLimitCounters,
    pub search: SearchCounters,
    pub moderation: ModerationCounters,
    pub indexer: IndexerCounters,
    pub files: FileCounters,
}

/// The counters of attachments.
#[derive(Debug, Clone, Default)]
pub(crate) struct FileCounters {
    pub url_requests: Counter,
    pub uploads: Counter,
    pub upload_bytes: Counter,
    pub deletions: Counter,
    pub store_errors: Counter,
    pub overdue: Gauge,
}

/// The counters of the search indexes.
#[derive(Debug, Clone, Default)]
pub(crate) struct IndexerCounters {
    pub messages: Counter,
    pub engine_errors: Counter,
    pub pending: Gauge,
    pub lag: Gauge<f64, AtomicU64>,
    pub bytes: Gauge,
}

/// The counters of rate limits.
#[derive(Debug, Clone, Default)]
pub(crate) struct RateLimitCounters {
    /// Requests admitted, with or without a limit, by app and kind.
    pub admitted: Family<Labels, Counter>,
    /// Requests refused, by app, kind and scope.
    pub refused: Family<Labels, Counter>,
    /// Requests admitted above a count-only limit, by app, kind and scope.
    pub excess: Family<Labels, Counter>,
    /// Token buckets in memory.
    pub buckets: Gauge,
    /// Token buckets dropped for lack of room.
    pub evictions: Counter,
}

/// The counters of searches.
#[derive(Debug, Clone)]
pub(crate) struct SearchCounters {
    pub outcomes: Family<Labels, Counter>,
    pub durations: Histogram,
    pub missing_shards: Counter,
    pub stale_candidates: Counter,
}

impl Default for SearchCounters {
    fn default() -> Self {
        let counters = Self {
            outcomes: Family::default(),
            durations: Histogram::new(exponential_buckets(0.002, 2.0, 12)),
            missing_shards: Counter::default(),
            stale_candidates: Counter::default(),
        };
        // `rate()` would miss the first increment of a new series.
        for outcome in ["complete", "partial", "refused", "failed"] {
            counters.add(outcome, 0);
        }
        counters
    }
}

impl SearchCounters {
    pub fn count(&self, found: &Result<FoundPage, Refusal>, duration: Duration) {
        let outcome = match found {
            Ok(page) => {
                self.durations.observe(duration.as_secs_f64());
                self.missing_shards.inc_by(page.missing.into());
                if page.missing == 0 { "complete" } else { "partial" }
            }
            Err(Refusal::NotLeader { .. }) => return,
            Err(
                Refusal::Overloaded { .. }
                | Refusal::Code {
                    code: Code::Unavailable | Code::Overloaded | Code::Internal | Code::StoreFailed,
                    ..
                },
            ) => "failed",
            Err(_) => "refused",
        };
        self.add(outcome, 1);
    }

    fn add(&self, outcome: &str, count: u64) {
        let labels = vec![("outcome".to_owned(), outcome.to_owned())];
        self.outcomes.get_or_create(&labels).inc_by(count);
    }
}

/// The counters of word lists and pre-send hooks.
#[derive(Debug, Clone, Default)]
pub(crate) struct ModerationCounters {
    /// Writes that a word list rejected.
    pub rejected: Counter,
    /// Writes that a word list masked.
    pub masked: Counter,
    /// Calls of hooks, and writes for which no call was admitted, by result.
    pub hook_reviews: Family<Labels, Counter>,
}

impl ModerationCounters {
    pub fn count_hook(&self, result: &str) {
        let labels = vec![("result".to_owned(), result.to_owned())];
        self.hook_reviews.get_or_create(&labels).inc();
    }
}

/// The result code of a request, as a label.
fn code(answer: &Answer) -> Labels {
    let code = match answer {
        Ok(_) => "ok",
        Err(Refusal::NotLeader { .. }) => "not_leader",
        Err(Refusal::Code { code, .. }) => code.name(),
        Err(Refusal::Overloaded { .. }) => Code::Overloaded.name(),
        Err(Refusal::GrantStale) => "grant_stale",
        Err(Refusal::NoAccess) => "no_access",
        Err(Refusal::RateLimited(_)) => Code::RateLimited.name(),
    };
    vec![("code".to_owned(), code.to_owned())]
}

impl Counters {
    /// Counts an answer by its code, if it is a refusal.
    pub fn count_refusal(&self, answer: &Answer) {
        if answer.is_err() {
            self.refusals.get_or_create(&code(answer)).inc();
        }
    }

    pub fn count_page_read(&self, page: &Page) {
        self.pages_read.inc();
        let bytes: usize = page.entries.iter().map(Entry::size).sum();
        self.page_bytes.inc_by(bytes as u64);
    }

    pub fn count_back_end_request(&self, answer: &Answer) {
        self.back_end_requests.get_or_create(&code(answer)).inc();
    }

    /// Sets both gauges of this node's clock offset from the majority.
    pub fn clock_ahead(&self, ms: i64) {
        self.clock_ahead_ms.set(ms);
        // The conversion is exact up to 2^53 ms, about 285,000 years.
        self.clock_ahead.set(ms as f64 / 1_000.0);
    }
}
