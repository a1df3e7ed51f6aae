//! Starts the background tasks of an edge. The order of the spawns is part of what a simulation seed reproduces.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::incarnation::IdentityWatcher;
use super::state::State;
use super::workers::Workers;
use super::{Gateway, availability, monitoring};
use crate::config::GatewayConfig;
use crate::live::{erasures, grants};

/// Starts the tasks that run until the edge stops.
pub(super) fn start_for_process(gateway: &Gateway, config: &GatewayConfig, listener: Option<TcpListener>) {
    let Gateway {
        current,
        workers,
        stop,
        ..
    } = gateway;
    if let Some(listener) = listener {
        let current = current.clone();
        let workers = Arc::clone(workers);
        tokio::spawn(monitoring::serve(listener, current, workers, stop.clone()).boxed());
    }
    let watcher = IdentityWatcher {
        config: config.clone(),
        current: current.clone(),
        workers: Arc::clone(workers),
        edges: gateway.edges.subscribe(),
        stop: stop.clone(),
    };
    spawn(stop, watcher.run().boxed());
    let floods = Arc::clone(&gateway.process.floods);
    spawn(stop, async move { floods.run().await }.boxed());
}

/// Starts the tasks of one incarnation's state, which run until `stop`.
pub(super) fn start_for_state(
    state: &Arc<State>,
    workers: Arc<Workers>,
    edges: watch::Receiver<Arc<[String]>>,
    stop: &CancellationToken,
) {
    let start = |task: fn(&State) -> BoxFuture<'_, ()>| {
        let state = Arc::clone(state);
        spawn(stop, async move { task(&state).await }.boxed());
    };
    start(|s| s.upstream.poll_map().boxed());
    start(|s| s.upstream.run_probes().boxed());
    start(|s| s.upstream.sync_clock(s.process.clock).boxed());
    start(|s| s.upstream.poll_readiness().boxed());
    start(|s| grants::run(&s.upstream, &s.live).boxed());
    let availability = availability::run(Arc::clone(state), workers, edges);
    spawn(stop, availability.boxed());
    start(|s| s.caches.auth.poll_keys().boxed());
    start(|s| s.caches.rate_limits.poll_policies(&s.caches.auth).boxed());
    start(|s| s.live.lists.run().boxed());
    start(|s| s.live.lists.budget().run(s.process.settings.subscribe()).boxed());
    start(|s| s.live.lists.poll_management(&s.live.presence).boxed());
    start(|s| s.live.channels.enforce_budget().boxed());
    start(|s| s.live.profiles.run().boxed());
    start(|s| erasures::poll_erasures(s.process.clock, &s.upstream, &s.caches, &s.live).boxed());
    start(|s| {
        crate::live::suspensions::poll_suspensions(s.process.clock, &s.upstream, &s.caches, &s.live).boxed()
    });
}

/// The task is boxed, so that tokio's task machinery is compiled once instead of once per task.
fn spawn(stop: &CancellationToken, task: BoxFuture<'static, ()>) {
    tokio::spawn(stop.clone().run_until_cancelled_owned(task));
}
