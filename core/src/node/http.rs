//! What operators see of a node over HTTP: `/healthz`, `/readyz`, `/metrics`.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use prometheus_client::registry::Registry;
use throng_raft_store::NodeStore;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::core::Core;
use crate::node::metrics;
use crate::node::readiness::Sight;

struct Observed {
    core: Arc<Core>,
    store: NodeStore,
    registry: Registry,
}

/// Serves until `stop`.
pub(crate) async fn serve(listener: TcpListener, core: Arc<Core>, store: NodeStore, stop: CancellationToken) {
    let registry = core.metrics().registry();
    let observed = Arc::new(Observed {
        core,
        store,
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

/// Listens for [`serve`].
pub(crate) async fn bind(address: SocketAddr) -> std::io::Result<TcpListener> {
    TcpListener::bind(address).await
}

async fn readyz(State(observed): State<Arc<Observed>>) -> Response {
    let sight = Sight::of(&observed.core);
    let mut reasons = sight.missing();
    reasons.extend(sight.wrong_clock());
    if reasons.is_empty() {
        return "ready\n".into_response();
    }
    (StatusCode::SERVICE_UNAVAILABLE, reasons.join("\n") + "\n").into_response()
}

async fn metrics(State(observed): State<Arc<Observed>>) -> Response {
    let Observed {
        core,
        store,
        registry,
    } = &*observed;
    let figures: Vec<_> = core.replicas().map(|replica| replica.figures()).collect();
    core.metrics().observe(&figures);
    core.metrics().observe_store(store.metrics());
    core.metrics()
        .observe_certificates(&core.certificates.lifetimes());
    core.metrics().observe_ways(&core.paths());
    core.metrics().observe_level(core.level());
    core.metrics().observe_ready(Sight::of(core).missing().is_empty());
    match metrics::render(registry) {
        Ok(text) => {
            let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            ([(header::CONTENT_TYPE, kind)], text).into_response()
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
