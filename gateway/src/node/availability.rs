//! Announces the edge's availability to clients: connected clients are notified, and new ones are turned
//! away.
//!
//! An edge that has lost the core keeps its clients, since it may recover at any moment, and sends them the
//! list of other edges. It refuses new handshakes as long as another edge exists, so that a client racing
//! several edges connects to a healthy one. An edge that is short of memory refuses them too, but notifies no client.

use std::sync::Arc;

use throng_protocol::message::Service;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};

use super::state::State;
use super::workers::Workers;
use crate::limits::MEMORY_SWEEP_INTERVAL;

/// Announces each change of the edge's availability or of the list of other edges. One such task runs per cluster incarnation.
pub(super) async fn keep(
    state: Arc<State>,
    workers: Arc<Workers>,
    mut others: watch::Receiver<Arc<[String]>>,
) {
    let mut cut_off = state.upstream.cut_off();
    cut_off.mark_changed();
    let memory = &state.live.channels.memory;
    let (mut is_full, mut redirects) = (memory.refuses.subscribe(), false);
    let (mut ticks, mut refused) = (interval(MEMORY_SWEEP_INTERVAL), None::<u64>);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        // While memory is short, it is the cause of the port's refusals.
        let total = workers.handshakes().refused;
        memory.record_refusals(refused.map_or(0, |before| total.saturating_sub(before)));
        refused = is_full.borrow().then_some(total);
        tokio::select! {
            Ok(()) = cut_off.changed() => {}
            Ok(()) = others.changed() => {}
            Ok(()) = is_full.changed() => {
                workers.pause_new(redirects || *is_full.borrow());
                continue;
            }
            _ = ticks.tick(), if refused.is_some() => continue,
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
