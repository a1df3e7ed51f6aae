//! The monitoring endpoints: `/healthz`, `/readyz` and `/metrics`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use prometheus_client::registry::Registry;
use throng_protocol::cluster::PeerId;
use throng_protocol::placement::META_SHARD;
use throng_state::query;
use throng_transport::{CertificatesInUse, PathStats};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::cluster::traffic::PeerTraffic;
use crate::dispatch::Context;
use crate::dispatch::events::led_webhooks;
use crate::dispatch::files::deletion::overdue;
use crate::dispatch::push::workers::unserved_shards;
use crate::node::metrics::{self, Metrics};
use crate::node::readiness::Readiness;
use crate::shard::indexer;

/// The sources of the HTTP endpoints.
pub(super) struct HttpSources {
    pub ctx: Arc<Context>,
    pub traffic: Arc<PeerTraffic>,
    pub certificates: Arc<CertificatesInUse>,
    /// The store's directory.
    pub store: PathBuf,
    pub metrics: Metrics,
    pub registry: Registry,
}

impl HttpSources {
    /// The paths to edges and core nodes.
    fn node_paths(&self) -> BTreeMap<PeerId, PathStats> {
        let paths = self.traffic.paths(&self.ctx.cluster).into_iter();
        let node_path =
            |(peer, path): (Option<PeerId>, _)| Some((peer.filter(|peer| *peer != PeerId::Admin)?, path));
        paths.filter_map(node_path).collect()
    }
}

/// Serves until `stop` is cancelled.
pub(super) async fn serve(listener: TcpListener, sources: HttpSources, stop: CancellationToken) {
    let sources = Arc::new(sources);
    let router = Router::new()
        .route("/healthz", get(async || "ok\n"))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .with_state(Arc::clone(&sources));
    let served = axum::serve(listener, router).with_graceful_shutdown(stop.cancelled_owned());
    let paths = || sources.node_paths();
    tokio::select! {
        served = served.into_future() => if let Err(error) = served {
            tracing::error!(%error, "the HTTP endpoints have stopped");
        },
        () = sources.metrics.process.sample(&paths) => {}
    }
}

async fn readyz(State(sources): State<Arc<HttpSources>>) -> Response {
    let readiness = Readiness::of(&sources.ctx.cluster);
    let mut reasons = readiness.unready_reasons();
    reasons.extend(readiness.clock_skew());
    let (status, mut lines) = if reasons.is_empty() {
        (StatusCode::OK, vec!["ready".to_owned()])
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, reasons)
    };
    lines.extend(readiness.degraded());
    (status, lines.join("\n") + "\n").into_response()
}

/// The engine takes its workers' locks and visits all their rounds, which must not delay the node's tasks.
async fn push_metrics(ctx: &Context) -> String {
    let Some(engine) = ctx.push_engine.get() else {
        return String::new();
    };
    let text = tokio::task::spawn_blocking(move || engine.metrics());
    text.await.unwrap_or_default()
}

async fn metrics(State(sources): State<Arc<HttpSources>>) -> Response {
    let HttpSources {
        ctx,
        traffic,
        certificates,
        store,
        metrics,
        registry,
    } = &*sources;
    let cluster = &ctx.cluster;
    metrics.storage.observe_disk(store.clone()).await;
    metrics.process.observe(&sources.node_paths());
    if let Some(meta) = cluster.shards.get(META_SHARD)
        && let Ok(Some(completed_ms)) = meta.read(query::last_backup_ms).await
    {
        metrics.storage.observe_backup(completed_ms);
    }
    metrics.storage.observe_delay(cluster.disk_delay());
    let replicas = cluster
        .replicas()
        .inspect(|replica| metrics.observe_elections(replica));
    let gauges: Vec<_> = replicas.map(|replica| replica.gauges()).collect();
    metrics.observe(&gauges);
    metrics.observe_store(cluster.shards.store().metrics());
    metrics.observe_certificates(&certificates.lifetimes());
    metrics.observe_traffic(&traffic.paths(cluster));
    cluster.rate_limits.observe();
    metrics.observe_unserved_push(unserved_shards(ctx));
    metrics.webhooks.observe(&led_webhooks(ctx), cluster.now_ms());
    let late = i64::try_from(overdue(ctx)).unwrap_or(i64::MAX);
    cluster.counters().files.overdue.set(late);
    let is_unsafe = ctx.files.store.get().is_some_and(|store| store.is_unsafe());
    cluster.counters().files.store_unsafe.set(is_unsafe.into());
    metrics.observe_indexes(&indexer::status(&cluster.shards));
    metrics.observe_level(cluster.level());
    metrics.observe_readiness(&Readiness::of(cluster));
    match metrics::render(registry, &push_metrics(ctx).await) {
        Ok(text) => {
            let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            ([(header::CONTENT_TYPE, kind)], text).into_response()
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
