//! Prometheus metrics of an edge. Names start with `throng_gateway_`, except those common to all processes.

mod audience;
mod certificates;
mod core_nodes;
mod history;
mod inbox;
mod latency;
mod lists;
mod modes;
mod rate_limits;

use std::sync::atomic::Ordering;

use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use throng_protocol::cluster::{BUILD, NEWEST_VERSION};
use throng_protocol::code::Code;
use throng_protocol::fair::Shed;
use throng_protocol::ids::{EdgeId, Region};
use throng_transport::{HandedCounts, HandshakeCounts, Lifetime};

use crate::refused::Refused;
use certificates::Certificates;
use core_nodes::CoreNodes;
use latency::Durations;
use modes::ModeCounts;
use rate_limits::RateLimitCounts;

pub(crate) use core_nodes::LinkStats;
pub(crate) use history::PageCounts;
use inbox::InboxCounts;
pub(crate) use lists::ListCounts;
pub(crate) use modes::BusyChannel;
pub(crate) use rate_limits::LimitOutcome;

type Labels = Vec<(String, String)>;

/// The counters of an edge. Clones count together.
#[derive(Debug, Clone, Default)]
pub(crate) struct Metrics {
    /// One series that is 1, whose labels say what edge this is.
    info: Family<Labels, Gauge>,
    /// The same with what it runs.
    build: Family<Labels, Gauge>,
    /// The level of the cluster; 0 until a core node has told it.
    pub level: Gauge,
    /// Whether the edge can serve clients.
    pub ready: Gauge,
    /// Shards without a leader that the edge reaches.
    pub unreached_shards: Gauge,
    /// Open client connections.
    pub connections: Gauge,
    /// Those of each worker.
    worker_connections: Family<Labels, Gauge>,
    /// Datagrams that came to another worker than their client's, by what became of them.
    handed_datagrams: Family<Labels, Counter>,
    /// Handshakes that failed.
    pub handshakes_failed: Counter,
    /// Most client connections that the edge takes.
    connections_max: Gauge,
    /// Handshakes open now.
    handshakes_open: Gauge,
    /// Networks whose handshakes are counted now.
    handshake_networks: Gauge,
    /// First packets of connections, by what was done about them.
    first_packets: Family<Labels, Counter>,
    /// Open sessions.
    pub sessions: Gauge,
    /// Subscriptions of all sessions.
    pub subscriptions: Gauge,
    /// Requests of clients.
    requests: Family<[(&'static str, &'static str); 1], Counter>,
    /// Requests and connections refused, by code.
    refusals: Family<Labels, Counter>,
    /// Frames written to live lanes.
    deliveries: Counter,
    /// Subscriptions ended because a right has ended.
    pub ended: Counter,
    pub audience: audience::AudienceMetrics,
    /// Signals told to clients.
    pub signals_told: Counter,
    /// Signals that a client was not told: it had heard too many, or did not take them.
    pub signals_dropped: Counter,
    /// Signals that a client was not told because they had waited too long.
    pub signals_late: Counter,
    /// Bytes written to live lanes.
    delivered_bytes: Counter,
    /// Pages read for subscribers behind the ring.
    pub catch_up_pages: Counter,
    /// Bytes written to bulk streams.
    pub catch_up_bytes: Counter,
    /// Pages of logs, whoever reads them.
    pub pages: PageCounts,
    pub rate_limits: RateLimitCounts,
    /// Entries encoded into deliveries.
    pub encodes: Counter,
    /// Channels followed.
    pub channels: Gauge,
    /// Times a session was read no further for a while, because it was above a rate.
    pub held_back: Counter,
    /// Bytes held by all rings.
    pub ring_bytes: Gauge,
    /// Feeds opened again after a loss, a refusal or a change of leader.
    pub refollows: Counter,
    /// Gaps of feeds that were read from the log.
    pub refetches: Counter,
    /// Requests to core nodes that were sent to another node.
    pub redirects: Counter,
    /// Attempts at core nodes without an answer.
    pub upstream_failures: Counter,
    /// Requests shed by a fair queue, by queue.
    shed: Family<[(&'static str, &'static str); 1], Counter>,
    pub list_requests: Counter,
    pub lists: ListCounts,
    pub inbox: InboxCounts,
    /// Delivery modes, skipping and the busiest channels.
    pub modes: ModeCounts,
    certificates: Certificates,
    core_nodes: CoreNodes,
    /// From a client's message to its ack.
    pub ack: Durations,
    /// From the time stamp of a message to when it is written to the first clients.
    pub delivery: Durations,
    /// Entries the slowest client has not acknowledged.
    pub unacked_max: Gauge,
}

impl Metrics {
    /// Counts a request that a fair queue has shed, and returns its refusal.
    pub fn shed(&self, queue: &'static str, reason: Shed) -> Refused {
        self.shed.get_or_create(&[("queue", queue)]).inc();
        Refused::new(
            Code::Overloaded,
            format!("too many requests are pending on this edge: {reason}"),
        )
    }

    /// Says what edge this is.
    pub fn identify(&self, edge: EdgeId, region: Option<&Region>) {
        let labels = [
            ("edge", format!("edge-{edge}")),
            ("region", region.map(ToString::to_string).unwrap_or_default()),
            ("version", env!("CARGO_PKG_VERSION").to_owned()),
        ];
        let labels = labels.map(|(name, value)| (name.to_owned(), value)).to_vec();
        self.info.get_or_create(&labels).set(1);
        let labels = [
            ("version", BUILD.to_owned()),
            ("wire", NEWEST_VERSION.to_string()),
        ];
        let labels = labels.map(|(name, value)| (name.to_owned(), value)).to_vec();
        self.build.get_or_create(&labels).set(1);
    }

    /// Takes over when certificates end.
    pub fn observe_certificates(&self, lifetimes: &[Lifetime]) {
        self.certificates.observe(lifetimes);
    }

    /// Takes over how the ways to the core nodes are now.
    pub fn observe_core_nodes(&self, ways: &[LinkStats]) {
        self.core_nodes.observe(ways);
    }

    /// Counts a request by its kind.
    pub fn requested(&self, kind: &'static str) {
        self.requests.get_or_create(&[("kind", kind)]).inc();
    }

    /// Counts a refusal by its code.
    pub fn refused(&self, code: Code) {
        self.refusals
            .get_or_create(&vec![("code".to_owned(), code.name().to_owned())])
            .inc();
    }

    /// Takes over what the listener has counted.
    pub fn observe_handshakes(&self, counts: &HandshakeCounts) {
        self.connections_max.set(gauge(counts.connections_max));
        self.handshakes_open.set(gauge(counts.open));
        self.handshake_networks.set(gauge(counts.networks));
        for (done, count) in [
            ("begun", counts.begun),
            ("retried", counts.retried),
            ("refused", counts.refused),
            ("refused_network", counts.refused_network),
            ("ignored_network", counts.ignored_network),
        ] {
            self.first_packets
                .get_or_create(&vec![("done".to_owned(), done.to_owned())])
                .inner()
                .store(count, Ordering::Relaxed);
        }
    }

    /// The gauge of a worker's connections.
    pub fn connections_of(&self, worker: u16) -> Gauge {
        let labels = vec![("worker".to_owned(), worker.to_string())];
        self.worker_connections.get_or_create(&labels).clone()
    }

    /// Takes over what the workers have counted.
    pub fn observe_handed(&self, counts: &HandedCounts) {
        for (done, count) in [("handed", counts.handed), ("lost", counts.lost)] {
            self.handed_datagrams
                .get_or_create(&vec![("done".to_owned(), done.to_owned())])
                .inner()
                .store(count, Ordering::Relaxed);
        }
    }

    /// Takes over what the workers have written to live lanes.
    pub fn observe_delivered(&self, frames: u64, bytes: u64) {
        self.deliveries.inner().store(frames, Ordering::Relaxed);
        self.delivered_bytes.inner().store(bytes, Ordering::Relaxed);
    }

    fn register_workers(&self, r: &mut Registry) {
        r.register(
            "worker_connections",
            "Open client connections, by worker",
            self.worker_connections.clone(),
        );
        r.register(
            "handed_datagrams",
            "Datagrams of migrated clients that arrived at another worker's socket, by outcome",
            self.handed_datagrams.clone(),
        );
    }

    fn register_connections(&self, r: &mut Registry) {
        r.register("connections", "Open client connections", self.connections.clone());
        r.register(
            "connections_max",
            "Maximum number of client connections",
            self.connections_max.clone(),
        );
    }

    fn register_handshakes(&self, r: &mut Registry) {
        let m = self;
        r.register(
            "handshakes_failed",
            "Failed handshakes",
            m.handshakes_failed.clone(),
        );
        r.register(
            "handshakes_open",
            "Handshakes in progress",
            m.handshakes_open.clone(),
        );
        r.register(
            "handshake_networks",
            "Source networks currently tracked by the handshake rate limit",
            m.handshake_networks.clone(),
        );
        r.register(
            "first_packets",
            "Initial packets of connections, by admission decision",
            m.first_packets.clone(),
        );
    }

    fn register_signals(&self, r: &mut Registry) {
        let m = self;
        r.register(
            "signals_told",
            "Signals delivered to clients",
            m.signals_told.clone(),
        );
        r.register(
            "signals_dropped",
            "Signals dropped because a client was over its budget or did not read them",
            m.signals_dropped.clone(),
        );
        r.register(
            "signals_late",
            "Signals dropped because they were queued for too long",
            m.signals_late.clone(),
        );
    }

    fn register_times(&self, r: &mut Registry) {
        r.register(
            "ack_seconds",
            "Ack latency: from when this edge starts processing a message to its ack",
            self.ack.histogram(),
        );
        r.register(
            "delivery_seconds",
            "Delivery latency: from a message's timestamp, set by the core, to this edge's first write to clients",
            self.delivery.histogram(),
        );
    }

    fn register_upstream(&self, r: &mut Registry) {
        let m = self;
        m.core_nodes.register(r);
        r.register("refollows", "Feeds reopened", m.refollows.clone());
        r.register("refetches", "Feed gaps filled from the log", m.refetches.clone());
        r.register(
            "upstream_redirects",
            "Requests redirected to another core node",
            m.redirects.clone(),
        );
        r.register(
            "upstream_failures",
            "Request attempts that a core node did not answer",
            m.upstream_failures.clone(),
        );
        r.register(
            "shed_requests",
            "Requests that a fair queue refused under overload, by queue: lane, catch_up, cache_fill or revalidation",
            m.shed.clone(),
        );
        r.register(
            "list_requests",
            "Requests to core nodes for lists, inboxes, groups and unread counts of users",
            m.list_requests.clone(),
        );
        m.lists.register(r);
        m.inbox.register(r);
    }

    fn register_state(&self, r: &mut Registry) {
        let m = self;
        r.register(
            "info",
            "Identity, region and version of this edge; always 1",
            m.info.clone(),
        );
        r.register(
            "ready",
            "Whether the edge can serve clients, as reported by /readyz: 1 or 0",
            m.ready.clone(),
        );
        r.register(
            "unreached_shards",
            "Shards without a leader reachable from this edge",
            m.unreached_shards.clone(),
        );
    }

    fn register_deliveries(&self, r: &mut Registry) {
        let m = self;
        r.register("deliveries", "Frames written to live lanes", m.deliveries.clone());
        r.register(
            "subscriptions_ended",
            "Subscriptions ended by a revocation",
            m.ended.clone(),
        );
        r.register(
            "delivered_bytes",
            "Bytes written to live lanes",
            m.delivered_bytes.clone(),
        );
        r.register(
            "catch_up_pages",
            "Pages read for subscribers behind the ring",
            m.catch_up_pages.clone(),
        );
        r.register(
            "catch_up_bytes",
            "Bytes written to bulk streams",
            m.catch_up_bytes.clone(),
        );
        m.modes.register(r);
    }

    /// A registry with everything in it.
    pub fn registry(&self) -> Registry {
        let mut registry = Registry::default();
        let m = self;
        registry.register(
            "throng_build_info",
            "Build and cluster wire version of this process; always 1",
            m.build.clone(),
        );
        registry.register(
            "throng_level",
            "Cluster version (level); 0 until a core node has reported it",
            m.level.clone(),
        );
        let r = registry.sub_registry_with_prefix("throng_gateway");
        m.register_state(r);
        m.certificates.register(r);
        m.register_connections(r);
        m.register_workers(r);
        m.register_times(r);
        m.register_handshakes(r);
        m.register_signals(r);
        m.audience.register(r);
        r.register("sessions", "Open sessions", m.sessions.clone());
        r.register(
            "subscriptions",
            "Subscriptions of all sessions",
            m.subscriptions.clone(),
        );
        r.register("requests", "Client requests, by kind", m.requests.clone());
        r.register(
            "refusals",
            "Requests and connections refused, by code",
            m.refusals.clone(),
        );
        m.register_deliveries(r);
        m.pages.register(r);
        m.rate_limits.register(r);
        r.register("encodes", "Entries encoded into deliveries", m.encodes.clone());
        r.register("channels", "Channels followed", m.channels.clone());
        r.register(
            "sessions_held_back",
            "Times a session was throttled by backpressure",
            m.held_back.clone(),
        );
        r.register("ring_bytes", "Bytes held by all rings", m.ring_bytes.clone());
        m.register_upstream(r);
        r.register(
            "unacked_max",
            "Entries the slowest client has not acknowledged",
            m.unacked_max.clone(),
        );
        registry
    }
}

/// The registry as Prometheus reads it.
pub(crate) fn render(registry: &Registry) -> Result<String, std::fmt::Error> {
    let mut text = String::new();
    encode(&mut text, registry)?;
    Ok(text)
}

/// A count as a gauge takes it.
pub(crate) fn gauge(value: usize) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
