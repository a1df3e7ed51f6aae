//! Caches of the core's state: history, download URLs, the directory, and the token keys, revoked tokens, suspensions and rate limits of apps.

pub(crate) mod auth;
mod bounded;
pub(crate) mod directory;
pub(crate) mod files;
pub(crate) mod history;
pub(crate) mod rate_limits;
mod revoked_tokens;
mod suspensions;

use std::sync::Arc;

use crate::clock::Clock;
use crate::memory::catch_up_queue;
use crate::metrics::Metrics;
use crate::settings::GatewaySettings;
use crate::upstream::Upstream;
use auth::Auth;
pub(crate) use bounded::{Cache, Coalesce};
use directory::Directory;
use history::{HistoryCache, PageStore};
use rate_limits::RateLimits;
use revoked_tokens::RevokedTokens;
use suspensions::Suspensions;

/// The caches of one incarnation of the cluster.
#[derive(Debug)]
pub(crate) struct Caches {
    pub directory: Arc<Directory>,
    pub history: Arc<HistoryCache>,
    pub auth: Auth,
    pub rate_limits: RateLimits,
    pub revoked_tokens: RevokedTokens,
    pub suspensions: Suspensions,
}

impl Caches {
    pub fn new(
        clock: Clock,
        upstream: &Arc<Upstream>,
        store: Option<PageStore>,
        settings: &GatewaySettings,
        metrics: &Metrics,
    ) -> Self {
        Self {
            directory: Arc::new(Directory::new(Arc::clone(upstream), settings.connections_max)),
            history: Arc::new(HistoryCache::new(
                Arc::clone(upstream),
                store,
                catch_up_queue(settings),
                metrics.clone(),
            )),
            auth: Auth::new(Arc::clone(upstream)),
            rate_limits: RateLimits::new(clock, Arc::clone(upstream), metrics.clone()),
            revoked_tokens: RevokedTokens::default(),
            suspensions: Suspensions::new(Arc::clone(upstream)),
        }
    }
}
