//! State shared by all components of a running edge.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use throng_protocol::cluster::EdgePlace;
use throng_protocol::ids::SessionId;
use throng_protocol::message::Service;
use throng_transport::{CertificatesInUse, ClusterEndpoint, ClusterPool};
use tokio::sync::watch;
use tokio::time::{Duration, Instant};

use super::availability;
use crate::cache::auth::Auth;
use crate::cache::directory::Directory;
use crate::cache::history::{PageStore, Pages};
use crate::cache::rate_limits::RateLimits;
use crate::clock::Clock;
use crate::config::GatewayConfig;
use crate::limits::LEAVING_PER_SECOND;
use crate::live::channels::Channels;
use crate::live::erasures::RevokedTokens;
use crate::live::lists::{Budget, Lists};
use crate::live::presence::Presence;
use crate::live::profiles::ProfileWatches;
use crate::metrics::Metrics;
use crate::requests::read_batches::Reads;
use crate::session::Floods;
use crate::settings::GatewaySettings;
use crate::upstream::Upstream;

/// What clients are told when the edge drains.
#[derive(Debug, Clone)]
pub(crate) struct DrainNotice {
    pub until: Instant,
    /// How long it takes until all of them are told.
    pub spread: Duration,
    pub reason: String,
    pub edges: Arc<[String]>,
}

impl DrainNotice {
    /// For so many clients of an edge that stops within a time. The last to be told have half of it left.
    pub fn new(clients: usize, within: Duration, edges: Arc<[String]>) -> Self {
        let clients = u32::try_from(clients).unwrap_or(u32::MAX);
        let in_turn = Duration::from_secs(1).mul_f64(f64::from(clients) / f64::from(LEAVING_PER_SECOND));
        Self {
            until: Instant::now() + within,
            spread: in_turn.min(within / 2),
            reason: "the edge is stopping".to_owned(),
            edges,
        }
    }
}

/// The [`Shared`] state that new sessions get. Clones refer to the same one.
#[derive(Debug, Clone)]
pub(crate) struct Current(watch::Sender<Arc<Shared>>);

impl Current {
    pub fn new(shared: Shared) -> Self {
        Self(watch::Sender::new(Arc::new(shared)))
    }

    pub fn get(&self) -> Arc<Shared> {
        Arc::clone(&self.0.borrow())
    }

    pub fn set(&self, shared: Arc<Shared>) {
        self.0.send_replace(shared);
    }

    pub fn subscribe(&self) -> watch::Receiver<Arc<Shared>> {
        self.0.subscribe()
    }
}

/// What all parts of a running edge share, for one incarnation of the cluster; see [`crate::node::incarnation`].
#[derive(Debug)]
pub(crate) struct Shared {
    pub name: String,
    /// The current settings: `borrow()` reads them, and `subscribe()` follows reloads.
    pub settings: watch::Sender<GatewaySettings>,
    pub clock: Clock,
    pub upstream: Arc<Upstream>,
    pub directory: Arc<Directory>,
    pub auth: Auth,
    pub rate_limits: RateLimits,
    pub channels: Arc<Channels>,
    pub pages: Arc<Pages>,
    pub reads: Arc<Reads>,
    pub lists: Arc<Lists>,
    pub presence: Presence,
    pub profiles: ProfileWatches,
    pub revoked_tokens: RevokedTokens,
    pub metrics: Metrics,
    pub floods: Arc<Floods>,
    /// Set when the edge drains.
    pub drain: watch::Sender<Option<DrainNotice>>,
    /// Whether the edge can carry out requests, as clients are told.
    pub service: watch::Sender<Service>,
    /// For whoever wants to know when they end.
    pub certificates: CertificatesInUse,
    sessions: AtomicU64,
}

impl Shared {
    pub fn new(
        config: &GatewayConfig,
        settings: GatewaySettings,
        clock: Clock,
        endpoint: Arc<ClusterEndpoint>,
        store: Option<PageStore>,
        metrics: Metrics,
    ) -> Self {
        let pool = ClusterPool::new(endpoint);
        let upstream = Arc::new(Upstream::new(pool, config.cores.clone(), metrics.clone()));
        let directory = Arc::new(Directory::new(Arc::clone(&upstream), settings.connections_max));
        let pages = Arc::new(Pages::new(Arc::clone(&upstream), store, metrics.clone()));
        let channels = Arc::new(Channels::new(
            clock,
            config.limits.ring(),
            Arc::clone(&upstream),
            Arc::clone(&directory),
            pages,
            metrics.clone(),
        ));
        let list_budget = Budget::new(settings.list_requests_per_second, metrics.lists.clone());
        let place = EdgePlace {
            region: config.region.clone(),
            address: config.address(),
        };
        Self {
            name: config.name(),
            settings: watch::Sender::new(settings),
            clock,
            directory,
            auth: Auth::new(Arc::clone(&upstream)),
            rate_limits: RateLimits::new(clock, Arc::clone(&upstream), metrics.clone()),
            reads: Arc::new(Reads::new(Arc::clone(&upstream))),
            lists: Arc::new(Lists::new(Arc::clone(&upstream), list_budget)),
            presence: Presence::new(clock, Arc::clone(&upstream), place),
            profiles: ProfileWatches::new(Arc::clone(&upstream)),
            upstream,
            pages: Arc::clone(channels.pages()),
            channels,
            metrics,
            revoked_tokens: RevokedTokens::default(),
            floods: Arc::default(),
            drain: watch::Sender::new(None),
            service: watch::Sender::new(availability::given()),
            certificates: CertificatesInUse::default(),
            // The start time above a counter: ids do not repeat when an edge restarts.
            sessions: AtomicU64::new(clock.now_ms() << 20),
        }
    }

    /// A state with empty caches that keeps only what does not come from the cluster.
    pub fn successor(&self, config: &GatewayConfig, endpoint: Arc<ClusterEndpoint>) -> Self {
        let (settings, store) = (self.settings.borrow().clone(), self.pages.store().cloned());
        let empty = Self::new(
            config,
            settings,
            self.clock,
            endpoint,
            store,
            self.metrics.clone(),
        );
        empty.upstream.configure(self.upstream.seeds());
        Self {
            settings: self.settings.clone(),
            floods: Arc::clone(&self.floods),
            certificates: self.certificates.clone(),
            ..empty
        }
    }

    pub fn next_session(&self) -> SessionId {
        SessionId(self.sessions.fetch_add(1, Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_of_an_edge_that_stops_do_not_come_to_the_others_all_at_once() {
        let spread = |clients, seconds| {
            let within = Duration::from_secs(seconds);
            DrainNotice::new(clients, within, Arc::default()).spread
        };
        assert_eq!(spread(100_000, 60), Duration::from_secs(5));
        assert_eq!(
            spread(100_000, 8),
            Duration::from_secs(4),
            "they need time to leave"
        );
        assert!(spread(10, 8) < Duration::from_millis(1), "few are told at once");
    }
}
