//! Metrics of rate limits, by app and kind. Refusals that the edge passes on from a core node are counted there.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use throng_protocol::ids::AppId;
use throng_protocol::rate_limit::{Kind, Limiter, Scope};

use super::{gauge, metrics};

/// Apps with a label of their own. Later ones share [`OTHER_APPS`].
const LABELLED_APPS_MAX: usize = 100;

const OTHER_APPS: &str = "(other)";

type Counters<const LABELS: usize> = Family<[(&'static str, String); LABELS], Counter>;

/// The fate of a request that exceeded a limit.
#[derive(Debug, Clone, Copy)]
pub(crate) enum LimitOutcome {
    /// Refused by a limit that the edge enforces.
    Refused,
    /// Refused from the cache.
    Cached,
    /// A step of a catch-up was postponed.
    Delayed,
    /// Admitted by a count-only limit.
    Excess,
}

metrics! {
    #[derive(Debug, Clone, Default)]
    pub(crate) struct RateLimitCounts {
        /// Bytes of history sent to the clients of apps that have a history limit, by app and kind.
        admitted: Counters<2> = "rate_limit_admitted",
        /// Reads and connections refused by this edge's limits, by app, kind and scope.
        refused: Counters<3> = "rate_limit_refused",
        /// Requests refused from the refusal cache, by app, kind and scope.
        cached: Counters<3> = "rate_limit_cached",
        /// Times a catch-up was postponed by a history limit, by app, kind and scope.
        delayed: Counters<3> = "rate_limit_delayed",
        /// Reads and connections admitted above a count-only limit, by app, kind and scope.
        excess: Counters<3> = "rate_limit_excess",
        /// Token buckets in memory.
        buckets: Gauge = "rate_limit_buckets",
        /// Token buckets dropped for lack of room before they were full.
        evictions: Counter = "rate_limit_evictions",
        labelled: Arc<Mutex<BTreeSet<AppId>>>,
    }
}

impl RateLimitCounts {
    pub fn exceeded(&self, app: &AppId, kind: Kind, scope: Scope, outcome: LimitOutcome) {
        let counters = match outcome {
            LimitOutcome::Refused => &self.refused,
            LimitOutcome::Cached => &self.cached,
            LimitOutcome::Delayed => &self.delayed,
            LimitOutcome::Excess => &self.excess,
        };
        let labels = [
            ("app", self.label(app)),
            ("kind", kind.name().to_owned()),
            ("scope", scope.name().to_owned()),
        ];
        counters.get_or_create(&labels).inc();
    }

    pub fn admitted(&self, app: &AppId, kind: Kind, cost: u64) {
        let labels = [("app", self.label(app)), ("kind", kind.name().to_owned())];
        self.admitted.get_or_create(&labels).inc_by(cost);
    }

    pub fn observe(&self, limiter: &Limiter) {
        self.buckets.set(gauge(limiter.buckets()));
        self.evictions.inner().store(limiter.evicted(), Ordering::Relaxed);
    }

    fn label(&self, app: &AppId) -> String {
        let mut labelled = self.labelled.lock();
        if labelled.len() < LABELLED_APPS_MAX {
            labelled.insert(app.clone());
        }
        labelled.get(app).map_or(OTHER_APPS, AppId::as_str).to_owned()
    }
}
