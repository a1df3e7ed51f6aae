//! Announces the edge's availability to clients: connected clients are notified, and new ones are turned
//! away.
//!
//! An edge that has lost the core keeps its clients, since it may recover at any moment, and sends them the
//! list of other edges. It refuses new handshakes as long as another edge exists, so that a client racing
//! several edges connects to a healthy one. An edge that is short of memory refuses them too, but notifies no client.

use std::sync::Arc;

use throng_protocol::message::Service;
use tokio::sync::watch;

use super::state::State;
use super::workers::Workers;

/// Announces each change of the edge's availability or of the list of other edges. One such task runs per cluster incarnation.
pub(super) async fn keep(
    state: Arc<State>,
    workers: Arc<Workers>,
    mut others: watch::Receiver<Arc<[String]>>,
) {
    let mut cut_off = state.upstream.cut_off();
    cut_off.mark_changed();
    let mut is_full = state.live.channels.memory.refuses.subscribe();
    let mut redirects = false;
    loop {
        tokio::select! {
            Ok(()) = cut_off.changed() => {}
            Ok(()) = others.changed() => {}
            Ok(()) = is_full.changed() => {
                workers.pause_new(redirects || *is_full.borrow());
                continue;
            }
            else => return,
        }
        let serves = !*cut_off.borrow_and_update();
        let edges = Arc::clone(&others.borrow_and_update());
        // Refuse new connections before notifying clients: those that reconnect may try this edge too.
        redirects = !serves && !edges.is_empty();
        workers.pause_new(redirects || *is_full.borrow());
        tracing::debug!(serves, "notifying clients of this edge's availability");
        let reason = match serves {
            true => "",
            false => "the edge cannot reach the core",
        };
        state.sessions.service.send_replace(Service {
            serves,
            reason: reason.to_owned(),
            edges: edges.to_vec(),
        });
    }
}
