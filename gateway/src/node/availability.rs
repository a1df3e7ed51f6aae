//! Announces the edge's availability to clients: connected clients are notified, and new ones are turned
//! away.
//!
//! An edge that has lost the core keeps its clients, since it may recover at any moment, and sends them the
//! list of other edges. It refuses new handshakes as long as another edge exists, so that a client racing
//! several edges connects to a healthy one.

use std::sync::Arc;
use std::time::Duration;

use throng_protocol::message::Service;
use tokio::sync::watch;

use super::state::Shared;
use super::workers::Workers;
use crate::limits::{SERVICE_SPREAD, SERVICE_SPREAD_SESSIONS};

/// What clients take for granted until they are told otherwise.
pub(crate) fn given() -> Service {
    Service {
        serves: true,
        reason: String::new(),
        edges: Vec::new(),
    }
}

/// How long it takes to tell so many sessions, one after the other.
pub(crate) fn spread_over(sessions: i64) -> Duration {
    let sessions = u32::try_from(sessions).unwrap_or(0).min(SERVICE_SPREAD_SESSIONS);
    SERVICE_SPREAD * sessions / SERVICE_SPREAD_SESSIONS
}

/// Follows whether the edge can serve anybody, for as long as there is a way to the core.
pub(crate) async fn keep(
    shared: Arc<Shared>,
    workers: Arc<Workers>,
    mut others: watch::Receiver<Arc<[String]>>,
) {
    let mut cut_off = shared.upstream.cut_off();
    cut_off.mark_changed();
    loop {
        tokio::select! {
            Ok(()) = cut_off.changed() => {}
            Ok(()) = others.changed() => {}
            else => return,
        }
        let serves = !*cut_off.borrow_and_update();
        let edges = Arc::clone(&others.borrow_and_update());
        // Before anybody is told: those who go elsewhere may try this edge as well.
        workers.pause_new(!serves && !edges.is_empty());
        tracing::debug!(serves, "notifying clients of this edge's availability");
        let reason = match serves {
            true => "",
            false => "the edge cannot reach the core",
        };
        shared.service.send_replace(Service {
            serves,
            reason: reason.to_owned(),
            edges: edges.to_vec(),
        });
    }
}
