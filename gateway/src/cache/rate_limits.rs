//! Rate limits at the edge: the policies of the apps in use, and the cap on connections per user.
//!
//! An edge enforces the limits on connections and on [`history`] itself. Shard leaders enforce the others, and the edge caches
//! their [`refusals`].

mod history;
mod refusals;
mod retries;
mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use throng_protocol::cluster::{APPS_PAGE_MAX, EdgeRules, LimitsRequest};
use throng_protocol::code::Class;
use throng_protocol::ids::{AppId, UserNumber};
use throng_protocol::placement::META_SHARD;
use throng_protocol::rate_limit::{Kind, Limiter, Policy, RateLimited, Subject};
use throng_protocol::rpc;
use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::Cache;
use super::auth::Auth;
use super::directory::Identity;
use crate::clock::Clock;
use crate::limits::{
    CONNECTION_RETRY_MS, HISTORY_BUCKETS_MAX, POLICY_POLL, POLICY_POLL_OLDER_CORE, PRUNE_POLLS,
    REFUSALS_CACHED_MAX,
};
use crate::metrics::{LimitOutcome, Metrics};
use crate::rejection::Rejection;
use crate::upstream::{Deadline, Upstream};

pub(crate) use history::{Allowance, Reservation};
pub(crate) use refusals::Attempt;
pub(crate) use retries::Retries;
pub(crate) use usage::Origin;

/// The limits of all apps in use.
#[derive(Debug)]
pub(crate) struct RateLimits {
    upstream: Arc<Upstream>,
    /// The apps whose token keys are cached, and until the next poll those that an unverified token has named.
    apps: Mutex<BTreeMap<AppId, Arc<AppLimits>>>,
    tables: Arc<Tables>,
}

/// The state that all apps share, so that one bound holds for the edge.
#[derive(Debug)]
struct Tables {
    /// Monotonic: it is never read anew from the wall clock.
    clock: Clock,
    buckets: Mutex<Limiter>,
    refusals: Cache<refusals::Key, refusals::CachedRefusal>,
    unreported: Mutex<usage::PendingUsage>,
    metrics: Metrics,
}

/// The limits of one app.
#[derive(Debug)]
pub(crate) struct AppLimits {
    app: AppId,
    tables: Arc<Tables>,
    /// Set once the policy has been read.
    loaded: OnceCell<()>,
    /// The policy and its version.
    policy: Mutex<(u64, Arc<Policy>)>,
    /// These two keep locks off the path of requests that no limit concerns.
    limits_history: AtomicBool,
    /// When the app's last cached refusal expires; 0 if it has none.
    cached_until_ms: AtomicU64,
    /// Counted even without a cap, so that a new cap applies to the open connections.
    connections: Mutex<BTreeMap<UserNumber, u32>>,
}

/// One of a user's connections; dropping it frees the slot.
#[derive(Debug)]
pub(crate) struct ConnectionSlot {
    pub limits: Arc<AppLimits>,
    user: UserNumber,
}

impl RateLimits {
    pub fn new(clock: Clock, upstream: Arc<Upstream>, metrics: Metrics) -> Self {
        let tables = Tables {
            clock,
            buckets: Mutex::new(Limiter::new(HISTORY_BUCKETS_MAX)),
            refusals: Cache::new(REFUSALS_CACHED_MAX),
            unreported: Mutex::default(),
            metrics,
        };
        Self {
            upstream,
            apps: Mutex::default(),
            tables: Arc::new(tables),
        }
    }

    /// An app's limits. The first call reads its policy, so that no session starts without one.
    pub async fn for_app(&self, app: &AppId, deadline: Deadline) -> Result<Arc<AppLimits>, Rejection> {
        let new = || Arc::new(AppLimits::new(app.clone(), Arc::clone(&self.tables)));
        let limits = Arc::clone(self.apps.lock().entry(app.clone()).or_insert_with(new));
        let load = limits.loaded.get_or_try_init(|| async {
            match self.poll(std::slice::from_ref(&limits), deadline).await {
                // A cluster that does not support limits has none.
                Err(error) if error.unsupported || error.code.class() == Class::Fatal => Ok(()),
                polled => polled,
            }
        });
        let timeout_error = |_| Rejection::unavailable("the app's rate limits could not be read in time");
        timeout_at(deadline.at(), load).await.map_err(timeout_error)??;
        Ok(limits)
    }

    /// Polls the policies and reports refusals until dropped. While the meta shard is unreachable, the last ones stay in force.
    pub async fn poll_policies(&self, auth: &Auth) {
        for round in 0..u64::MAX {
            let mut next = self.upstream.next_poll(POLICY_POLL);
            for page in self.in_use(auth).chunks(APPS_PAGE_MAX) {
                match self.poll(page, Deadline::start()).await {
                    Ok(()) => continue,
                    Err(rejection) if rejection.unsupported => next = Instant::now() + POLICY_POLL_OLDER_CORE,
                    Err(error) => tracing::debug!(%error, "cannot refresh the rate limits yet"),
                }
                break;
            }
            self.report().await;
            if round.is_multiple_of(PRUNE_POLLS) {
                let mut buckets = self.tables.buckets.lock();
                buckets.evict_idle(self.tables.clock.now_ms());
                self.tables.metrics.rate_limits.observe(&buckets);
            }
            sleep_until(next).await;
        }
    }

    /// Evicts idle apps, and returns those to poll.
    fn in_use(&self, auth: &Auth) -> Vec<Arc<AppLimits>> {
        let with_keys: BTreeSet<AppId> = auth.apps_in_use().into_iter().collect();
        let mut apps = self.apps.lock();
        apps.retain(|app, limits| Arc::strong_count(limits) > 1 || with_keys.contains(app));
        let loaded = apps.values().filter(|limits| limits.loaded.initialized());
        loaded.cloned().collect()
    }

    async fn poll(&self, apps: &[Arc<AppLimits>], deadline: Deadline) -> Result<(), Rejection> {
        let cached_versions = apps
            .iter()
            .map(|limits| (limits.app.clone(), limits.policy.lock().0));
        let request = rpc!(LimitsRequest::Poll {
            apps: cached_versions.collect()
        });
        let changed = self.upstream.call_shard(META_SHARD, &request, deadline).await?;
        for rules in changed {
            if let Some(limits) = apps.iter().find(|limits| limits.app == rules.app) {
                limits.update(rules);
            }
        }
        Ok(())
    }
}

impl AppLimits {
    fn new(app: AppId, tables: Arc<Tables>) -> Self {
        Self {
            app,
            tables,
            loaded: OnceCell::new(),
            policy: Mutex::default(),
            limits_history: AtomicBool::new(false),
            cached_until_ms: AtomicU64::new(0),
            connections: Mutex::default(),
        }
    }

    /// Admits a new connection of a user, unless the user is at the cap. Open connections are never closed for it.
    pub fn connect(self: Arc<Self>, identity: &Identity) -> Result<ConnectionSlot, Rejection> {
        let user = identity.number;
        let group = None;
        let channel = None;
        let origin = Origin {
            identity,
            group,
            channel,
        };
        let subject = Subject::User(user);
        let kind = Kind::Connection;
        let cap = self.policy().limit(&subject, kind);
        let mut connections = self.connections.lock();
        let open_count = connections.get(&user).copied().unwrap_or(0);
        match cap.filter(|cap| open_count >= cap.rate) {
            Some(cap) if cap.count_only => self.count(origin, &subject, kind, LimitOutcome::Excess),
            Some(limit) => {
                self.count(origin, &subject, kind, LimitOutcome::Refused);
                return Err(Rejection::rate_limited(RateLimited {
                    subject,
                    kind,
                    limit,
                    wait_ms: CONNECTION_RETRY_MS,
                    cache_ms: 0,
                }));
            }
            None => {}
        }
        connections.insert(user, open_count + 1);
        drop(connections);
        Ok(ConnectionSlot { limits: self, user })
    }

    /// Monotonic milliseconds.
    pub fn now_ms(&self) -> u64 {
        self.tables.clock.now_ms()
    }

    fn policy(&self) -> Arc<Policy> {
        Arc::clone(&self.policy.lock().1)
    }

    fn update(&self, EdgeRules { version, rules, .. }: EdgeRules) {
        let policy: Policy = rules.into_iter().collect();
        let limits_history = policy.has_limits(Kind::HistoryBytes);
        *self.policy.lock() = (version, Arc::new(policy));
        self.limits_history.store(limits_history, Ordering::Relaxed);
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut connections = self.limits.connections.lock();
        match connections.get_mut(&self.user) {
            Some(open_count) if *open_count > 1 => *open_count -= 1,
            _ => _ = connections.remove(&self.user),
        }
    }
}
