//! Checks the metrics of all processes against the naming rules of <https://prometheus.io/docs/practices/naming/>.

use std::collections::{BTreeMap, BTreeSet};

use crate::observed::Process;

/// The gauges that every cluster has. Only metrics that can decrease may be gauges: `rate()` of a gauge is wrong after each restart.
const GAUGES: &[&str] = &[
    "throng_build_info",
    "throng_core_applied_index",
    "throng_core_certificate_end_timestamp_seconds",
    "throng_core_clock_ahead_seconds",
    "throng_core_disk_free_bytes",
    "throng_core_disk_size_bytes",
    "throng_core_disk_stalled",
    "throng_core_disk_sync_age_seconds",
    "throng_core_disk_sync_latency_seconds",
    "throng_core_erasure_oldest_age_seconds",
    "throng_core_erasures_unfinished",
    "throng_core_failed_shards",
    "throng_core_feed_followers",
    "throng_core_feed_lanes",
    "throng_core_file_deletions_overdue",
    "throng_core_file_store_failing",
    "throng_core_file_store_unsafe",
    "throng_core_full_pools",
    "throng_core_full_shards",
    "throng_core_halted",
    "throng_core_inbox_journal_shards",
    "throng_core_inbox_lag_seconds",
    "throng_core_info",
    "throng_core_last_backup_timestamp_seconds",
    "throng_core_leader_shards",
    "throng_core_node_draining",
    "throng_core_node_may_fail",
    "throng_core_online_users",
    "throng_core_peer_reached",
    "throng_core_peer_round_trip_seconds",
    "throng_core_presence_lanes",
    "throng_core_purged_index",
    "throng_core_push_unserved_shards",
    "throng_core_rate_limit_buckets",
    "throng_core_ready",
    "throng_core_recently_shed_requests",
    "throng_core_sealing_shards",
    "throng_core_search_engine_failing",
    "throng_core_search_index_bytes",
    "throng_core_search_lag_seconds",
    "throng_core_search_pending_entries",
    "throng_core_segment_bytes",
    "throng_core_segment_purge_overdue_seconds",
    "throng_core_segments",
    "throng_core_shard_move_age_seconds",
    "throng_core_shard_size_bytes",
    "throng_core_shards_violating_zones",
    "throng_core_stalled_shards",
    "throng_core_store_map_used_bytes",
    "throng_core_store_size_bytes",
    "throng_core_store_size_max_bytes",
    "throng_core_unavailable_remote_shards",
    "throng_core_zone_may_fail",
    "throng_gateway_certificate_end_timestamp_seconds",
    "throng_gateway_channels",
    "throng_gateway_connections",
    "throng_gateway_connections_max",
    "throng_gateway_core_reached",
    "throng_gateway_core_round_trip_seconds",
    "throng_gateway_handshake_networks",
    "throng_gateway_handshakes_open",
    "throng_gateway_info",
    "throng_gateway_list_backlog",
    "throng_gateway_memory_budget_bytes",
    "throng_gateway_memory_pressure",
    "throng_gateway_memory_used_bytes",
    "throng_gateway_overloaded",
    "throng_gateway_page_memory_bytes",
    "throng_gateway_rate_limit_buckets",
    "throng_gateway_ready",
    "throng_gateway_recently_shed_requests",
    "throng_gateway_ring_bytes",
    "throng_gateway_sessions",
    "throng_gateway_sessions_by_transport",
    "throng_gateway_subscriptions",
    "throng_gateway_unacked_max",
    "throng_gateway_unreached_shards",
    "throng_gateway_worker_connections",
    "throng_level",
    "throng_peer_packet_loss_ratio",
    "throng_process_resident_memory_bytes",
    "throng_udp_gso_paused_sockets",
    "throng_udp_recently_dropped_datagrams",
];

/// Gauges that exist only while a channel has traffic.
const BUSY_GAUGES: &[&str] = &[
    "throng_gateway_busy_channel_delay_seconds",
    "throng_gateway_busy_channel_late_subscribers",
    "throng_gateway_busy_channel_rate",
    "throng_gateway_busy_channel_subscribers",
];

/// The gauges of a core node with a `[push]` section.
const PUSH_GAUGES: &[&str] = &[
    "throng_core_push_oldest_round_seconds",
    "throng_core_push_provider_failing",
    "throng_core_push_provider_paused",
    "throng_core_push_quota_state",
    "throng_core_push_quota_used",
    "throng_core_push_rechecks",
    "throng_core_push_retry_delay_seconds",
    "throng_core_push_rounds",
    "throng_core_push_workers",
];

/// The gauges of a core node that delivers a webhook.
const WEBHOOK_GAUGES: &[&str] = &["throng_core_webhook_failures", "throng_core_webhook_lag_seconds"];

/// Gauges that exist only after a failure.
const FAILURE_GAUGES: &[&str] = &["throng_core_hook_failing", "throng_gateway_core_relayed"];

/// Counters and histograms that the pages in docs/operate/ name, and on which alerts may depend.
const DOCUMENTED: &[&str] = &[
    "throng_core_log_holds_exceeded",
    "throng_core_peer_received_bytes",
    "throng_core_peer_sent_bytes",
    "throng_core_records_read",
    "throng_core_records_written",
    "throng_core_sealed_changes",
    "throng_core_segment_scrubbed_bytes",
    "throng_core_segments_rewritten",
    "throng_gateway_ack_seconds",
    "throng_gateway_core_received_bytes",
    "throng_gateway_core_sent_bytes",
    "throng_gateway_delivery_seconds",
    "throng_gateway_page_bytes",
    "throng_gateway_page_core_bytes",
    "throng_gateway_page_core_reads",
    "throng_gateway_page_disk_bytes",
    "throng_gateway_page_disk_reads",
    "throng_gateway_page_evictions",
    "throng_gateway_page_questions",
    "throng_gateway_pages",
];

/// Alerts and a dashboard for operators.
const DEPLOYED: [&str; 2] = [
    include_str!("../../../deploy/prometheus.yml"),
    include_str!("../../../deploy/grafana.json"),
];

/// Rate limit series, which are exported only after their first increment. The test of `ctl limits` checks them.
pub const RATE_LIMIT_SERIES: [&str; 3] = [
    "throng_core_rate_limit_admitted_total",
    "throng_core_rate_limit_refused_total",
    "throng_gateway_rate_limit_refused_total",
];

/// Units that are not base units in Prometheus.
const NO_BASE_UNITS: &[&str] = &[
    "ms",
    "millis",
    "milliseconds",
    "us",
    "micros",
    "microseconds",
    "ns",
    "nanos",
    "minutes",
    "hours",
    "days",
    "bits",
    "kb",
    "kib",
    "kilobytes",
    "mb",
    "mib",
    "megabytes",
    "percent",
];

/// The prefix of a deprecated metric's help text. Such a metric stays, because dashboards may query it.
const OLD: &str = "Old name of ";

#[derive(Debug, Default)]
struct Family {
    kind: String,
    help: String,
    samples: BTreeSet<String>,
}

fn families(text: &str) -> BTreeMap<String, Family> {
    let mut families: BTreeMap<String, Family> = BTreeMap::new();
    let mut last = String::new();
    for line in text.lines() {
        let words: Vec<&str> = line.splitn(4, ' ').collect();
        match words[..] {
            ["#", "EOF"] => {}
            ["#", "HELP", name, help] => {
                let known = families.insert(name.to_owned(), Family::default());
                assert!(known.is_none(), "{name} is there twice");
                families.entry(name.to_owned()).or_default().help = help.to_owned();
            }
            ["#", "TYPE", name, kind] => {
                families.entry(name.to_owned()).or_default().kind = kind.to_owned();
                last = name.to_owned();
            }
            _ => {
                let name = line.split(['{', ' ']).next().unwrap_or_default();
                families
                    .entry(last.clone())
                    .or_default()
                    .samples
                    .insert(name.to_owned());
            }
        }
    }
    families
}

fn faults(families: &BTreeMap<String, Family>) -> Vec<String> {
    let mut faults = Vec::new();
    for (name, family) in families {
        let mut must = |holds: bool, problem: &str| {
            if !holds {
                faults.push(format!("{name}: {problem}"));
            }
        };
        must(family.help.len() > 8, "has no help text");
        if let Some(new) = family.help.strip_prefix(OLD) {
            let new = new
                .split([',', '.'])
                .next()
                .unwrap_or_default()
                .trim_end_matches("_total");
            must(families.contains_key(new), "its new name is not there");
            continue;
        }
        must(
            !name.split('_').any(|word| NO_BASE_UNITS.contains(&word)),
            "is not in a base unit: seconds, bytes, a ratio",
        );
        match &*family.kind {
            "counter" => must(
                family.samples.iter().all(|sample| sample.ends_with("_total")),
                "is a counter, and its samples do not end with _total",
            ),
            "gauge" => must(
                [GAUGES, PUSH_GAUGES, BUSY_GAUGES, WEBHOOK_GAUGES, FAILURE_GAUGES]
                    .concat()
                    .contains(&&**name),
                "is a gauge, but is not listed as one that may fall",
            ),
            "histogram" => must(
                name.ends_with("_seconds") || name.ends_with("_bytes"),
                "has no unit",
            ),
            kind => must(false, &format!("is a {kind}")),
        }
    }
    faults
}

/// The names of the samples that the processes report. Fails if a metric breaks a rule.
pub fn samples(system: &[Process]) -> BTreeSet<String> {
    let mut samples = BTreeSet::new();
    for process in system {
        let families = families(&process.get("/metrics").expect("it answers").1);
        assert_eq!(faults(&families), Vec::<String>::new(), "{}", process.name);
        samples.extend(families.into_values().flat_map(|family| family.samples));
    }
    samples
}

/// The metrics that the alerts and the dashboard use.
fn deployed() -> impl Iterator<Item = &'static str> {
    let words = DEPLOYED
        .into_iter()
        .flat_map(|text| text.split(|letter: char| !letter.is_alphanumeric() && letter != '_'));
    words.filter(|word| word.starts_with("throng_"))
}

fn is_of_push(name: &str) -> bool {
    name.starts_with("throng_core_push_")
}

/// Fails if a metric of a system that has sent pushes breaks a rule, or if a push metric of deploy/ is missing.
pub fn check_push(system: &[Process]) {
    let samples = samples(system);
    let expected = deployed().filter(|name| is_of_push(name));
    for name in expected.chain(PUSH_GAUGES.iter().copied()) {
        assert!(samples.contains(name), "{name} is missing");
    }
}

/// Fails if a metric of a system with a webhook breaks a rule, or if a webhook gauge is missing.
pub fn check_webhooks(system: &[Process]) {
    let samples = samples(system);
    for name in WEBHOOK_GAUGES {
        assert!(samples.contains(*name), "{name} is missing");
    }
}

/// Fails if a metric breaks a rule, or if one in [`GAUGES`], [`DOCUMENTED`] or deploy/ is missing. The metrics that need push, a
/// webhook or rate limits are not required here.
pub fn check_all(system: &[Process]) {
    let (mut seen, mut samples) = (BTreeSet::new(), BTreeSet::new());
    for process in system {
        let (status, text) = process.get("/metrics").expect("it answers");
        assert_eq!(status, 200);
        let commit = concat!("commit=\"", env!("BUILD_COMMIT"), "\"");
        assert!(text.contains(commit), "{} lacks {commit}", process.name);
        let families = families(&text);
        assert!(families.len() > 20, "{text}");
        assert_eq!(faults(&families), Vec::<String>::new(), "{}", process.name);
        for (name, family) in families {
            seen.insert(name);
            samples.extend(family.samples);
        }
    }
    // These gauges exist only with traffic; gateway/tests/edge/metrics.rs and hot.rs check them.
    samples.extend(BUSY_GAUGES.iter().map(|name| (*name).to_owned()));
    samples.extend(RATE_LIMIT_SERIES.map(String::from));
    // These gauges exist only with a webhook; `check_webhooks` checks them.
    samples.extend(WEBHOOK_GAUGES.iter().map(|name| (*name).to_owned()));
    // These have series only with zones or during a move; core/tests/cluster/drains.rs checks them.
    samples.extend(["throng_core_zone_may_fail", "throng_core_shard_move_age_seconds"].map(String::from));
    // These have series only under overload; `GAUGES` requires their declarations.
    samples.extend(["core", "gateway"].map(|process| format!("throng_{process}_recently_shed_requests")));
    // These have series only once a request has waited; protocol/transport/src/overload.rs checks them.
    samples.extend(["core", "gateway"].map(|process| format!("throng_{process}_queue_wait_seconds_bucket")));
    // `throng-cluster grey` provokes these failures.
    samples.extend(FAILURE_GAUGES.iter().map(|name| (*name).to_owned()));
    // This counter appears only under a flood of requests; gateway/tests/edge/rate_limits/refusals.rs checks it.
    samples.insert("throng_gateway_rate_limit_cached_total".to_owned());
    let used: BTreeSet<&str> = deployed().filter(|name| !is_of_push(name)).collect();
    assert!(used.len() > 15, "{used:?}");
    let unknown: Vec<_> = used.iter().filter(|name| !samples.contains(**name)).collect();
    assert!(unknown.is_empty(), "used in deploy/ but missing: {unknown:?}");
    let listed = GAUGES.iter().chain(DOCUMENTED);
    let gone: Vec<_> = listed.filter(|name| !seen.contains(**name)).collect();
    assert!(gone.is_empty(), "listed but missing: {gone:?}");
    // Deprecated names that dashboards may use. They stay, like every released name.
    for old in ["store_commits", "store_batches", "store_bytes", "clock_ahead_ms"] {
        assert!(seen.contains(&format!("throng_core_{old}")), "{old}");
    }
}

#[test]
fn an_unlisted_gauge_and_a_unit_of_milliseconds_are_detected() {
    let text = "# HELP throng_core_store_bytes Bytes written.\n# TYPE throng_core_store_bytes gauge\nthrong_core_store_bytes 1\n\
                # HELP throng_core_lag_ms How late it is.\n# TYPE throng_core_lag_ms counter\nthrong_core_lag_ms_total 1\n# EOF\n";
    let faults = faults(&families(text));
    assert_eq!(faults.len(), 2, "{faults:?}");
    assert!(
        faults[0].contains("base unit") && faults[1].contains("may fall"),
        "{faults:?}"
    );
}
