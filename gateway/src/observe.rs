//! The HTTP monitoring endpoints of an edge: `/healthz`, `/readyz` and `/metrics`.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::metrics;
use crate::shared::Shared;
use crate::workers::Workers;

struct Observed {
    shared: Arc<Shared>,
    workers: Arc<Workers>,
    registry: Registry,
}

/// Serves until `stop`.
pub(crate) async fn serve(
    listener: TcpListener,
    shared: Arc<Shared>,
    workers: Arc<Workers>,
    stop: CancellationToken,
) {
    let registry = shared.metrics.registry();
    let observed = Arc::new(Observed {
        shared,
        workers,
        registry,
    });
    let router = Router::new()
        .route("/healthz", get(async || "ok\n"))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .with_state(observed);
    let served = axum::serve(listener, router).with_graceful_shutdown(stop.cancelled_owned());
    if let Err(error) = served.await {
        tracing::error!(%error, "the HTTP endpoints have stopped");
    }
}

async fn readyz(State(observed): State<Arc<Observed>>) -> Response {
    match missing(&observed.shared) {
        None => "ready\n".into_response(),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response(),
    }
}

/// What an edge lacks to serve clients, and what to do about it.
pub(crate) fn missing(shared: &Shared) -> Option<String> {
    if shared.drain.borrow().is_some() {
        return Some("the edge is draining".to_owned());
    }
    shared.upstream.missing()
}

async fn metrics(State(observed): State<Arc<Observed>>) -> Response {
    observed.shared.channels.observe();
    let counted = &observed.shared.metrics;
    counted.ready.set(missing(&observed.shared).is_none().into());
    let unreached = observed.shared.upstream.lack().map_or(0, |lack| lack.shards);
    counted.unreached_shards.set(metrics::gauge(unreached));
    counted.observe_certificates(&observed.shared.certificates.lifetimes());
    counted.observe_core_nodes(&observed.shared.upstream.ways());
    counted.observe_handshakes(&observed.workers.handshakes());
    counted.observe_handed(&observed.workers.handed());
    if let Some(store) = observed.shared.pages.store() {
        counted.pages.observe(store);
    }
    let (frames, bytes) = observed.workers.delivered();
    counted.observe_delivered(frames, bytes);
    match metrics::render(&observed.registry) {
        Ok(text) => {
            let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            ([(header::CONTENT_TYPE, kind)], text).into_response()
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
