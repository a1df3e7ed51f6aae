//! Passes a channel's signals to the workers on arrival, without storing them.

use std::sync::Arc;

use throng_fanout::{Seat, Signal, WorkerNumber};
use throng_protocol::ids::{NodeId, SessionId};

use super::{Channel, Due};

impl Channel {
    /// The edge's clock.
    pub fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    /// A signal of a node's feed.
    pub fn on_signal(self: &Arc<Self>, node: NodeId, signal: &Arc<Signal>) {
        let inner = self.inner.lock();
        if inner.node != Some(node) || !inner.fanout.hears(signal) {
            return;
        }
        if signal.is_aggregated && inner.audience.subscribers() == inner.fanout.subscribers() {
            return;
        }
        for of_worker in inner.receivers.values() {
            // Any of its sessions knows the worker.
            if let Some((_, receiver)) = of_worker.first_key_value() {
                receiver.pass(self, signal);
            }
        }
    }

    /// Names the next sessions of a worker that hear a signal, about `most`. Returns where to go on.
    pub fn hearers(
        &self,
        worker: WorkerNumber,
        signal: &Signal,
        from: SessionId,
        most: usize,
        due: &mut Vec<Due>,
    ) -> Option<SessionId> {
        let inner = self.inner.lock();
        let of_worker = inner.receivers.get(&worker)?;
        inner.fanout.hearers(worker, signal, from, most, |session| {
            let has_audience = signal.is_aggregated && inner.audience.contains(Seat { worker, session });
            if let Some(receiver) = of_worker.get(&session).filter(|_| !has_audience) {
                due.push(Due {
                    session,
                    receiver: Arc::clone(receiver),
                });
            }
        })
    }
}
