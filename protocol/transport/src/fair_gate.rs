//! A semaphore with fair queuing: the asynchronous front of [`throng_protocol::fair`].

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use throng_protocol::fair::{Bounds, Decision, Flow, Scheduler, Shed, Slot};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Bounds the requests that use a resource at once. Waiting apps take turns, and so do the groups of an app.
#[derive(Debug)]
pub struct FairGate {
    scheduler: Mutex<Scheduler<oneshot::Sender<Decision>>>,
}

/// A request's admission, which ends when this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Permit<'a> {
    gate: &'a FairGate,
    slot: Slot,
}

/// The admissions of requests that did not have to wait, which end when this is dropped.
#[doc(hidden)]
#[derive(Debug)]
pub struct Permits {
    gate: Arc<FairGate>,
    slots: Vec<Slot>,
}

impl Permits {
    pub fn new(gate: Arc<FairGate>) -> Self {
        let slots = Vec::new();
        Self { gate, slots }
    }

    /// Admits another request, unless it would have to wait.
    pub fn try_add(&mut self, cost: usize) -> bool {
        let slot = self.gate.scheduler.lock().try_admit(cost);
        slot.map(|slot| self.slots.push(slot)).is_some()
    }
}

impl Drop for Permits {
    fn drop(&mut self) {
        self.slots
            .drain(..)
            .for_each(|slot| self.gate.release(slot, None));
    }
}

impl FairGate {
    pub fn new(bounds: Bounds) -> Self {
        Self {
            scheduler: Mutex::new(Scheduler::new(bounds)),
        }
    }

    /// Waits at most `wait_max` for a request's turn. `flow` is called only under contention; a request without a flow is the
    /// cluster's own and never waits. Cancel-safe.
    pub async fn admit(
        &self,
        cost: usize,
        wait_max: Duration,
        flow: impl FnOnce() -> Option<Flow>,
    ) -> Result<Permit<'_>, Shed> {
        let slot = self.acquire(cost, wait_max, flow).await?;
        Ok(Permit { gate: self, slot })
    }

    /// Like [`Self::admit`]. The caller must [release](Self::release) the slot.
    pub(crate) async fn acquire(
        &self,
        cost: usize,
        wait_max: Duration,
        flow: impl FnOnce() -> Option<Flow>,
    ) -> Decision {
        let immediate = self.scheduler.lock().try_admit(cost);
        match immediate.ok_or_else(flow) {
            Ok(slot) => Ok(slot),
            Err(None) => Ok(self.scheduler.lock().admit(cost)),
            // Boxed to keep the future of the uncontended path small.
            Err(Some(flow)) => Box::pin(self.wait(flow, cost, wait_max)).await,
        }
    }

    pub(crate) fn set_backlog(&self, backlog: usize) {
        self.scheduler.lock().set_backlog(backlog);
    }

    /// Changes the capacity. Requests in flight are not affected.
    pub fn set_capacity(&self, capacity: usize) {
        self.release(Slot::default(), Some(capacity));
    }

    async fn wait(&self, flow: Flow, cost: usize, wait_max: Duration) -> Decision {
        let (sender, decision) = oneshot::channel();
        let mut waiter = Waiter { gate: self, decision };
        // Only this request can be admitted here, and its receiver is open: no slot is lost.
        let decide = |sender: oneshot::Sender<Decision>, decision| drop(sender.send(decision));
        self.scheduler
            .lock()
            .submit(flow, cost, sender, oneshot::Sender::is_closed, decide);
        match timeout(wait_max, &mut waiter.decision).await {
            Ok(Ok(decision)) => decision,
            Ok(Err(_)) | Err(_) => Err(Shed::Timeout),
        }
    }

    pub(crate) fn release(&self, slot: Slot, capacity: Option<usize>) {
        let offer = |sender: oneshot::Sender<Decision>, slot| sender.send(Ok(slot)).err()?.ok();
        let mut scheduler = self.scheduler.lock();
        if let Some(capacity) = capacity {
            scheduler.set_capacity(capacity);
        }
        scheduler.release(slot, offer);
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.gate.release(std::mem::take(&mut self.slot), None);
    }
}

/// Returns the slot of a request that is cancelled between its admission and its next poll.
struct Waiter<'a> {
    gate: &'a FairGate,
    decision: oneshot::Receiver<Decision>,
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.decision.close();
        if let Ok(Ok(slot)) = self.decision.try_recv() {
            self.gate.release(slot, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use throng_protocol::ids::AppId;

    use super::*;

    const BOUNDS: Bounds = Bounds {
        capacity: 1,
        reserve: 0,
        backlog: 3,
    };

    async fn enter<'a>(gate: &'a FairGate, app: &str) -> Result<Permit<'a>, Shed> {
        let flow = || Some(Flow::app(&AppId::new(app).unwrap()));
        gate.admit(1, Duration::from_secs(1), flow).await
    }

    /// A request that has been polled once and waits.
    fn queued<'a>(gate: &'a FairGate, app: &'a str) -> impl Future<Output = Result<Permit<'a>, Shed>> {
        let mut request = Box::pin(enter(gate, app));
        assert!(request.as_mut().now_or_never().is_none());
        request
    }

    #[tokio::test(start_paused = true)]
    async fn a_quiet_app_displaces_and_overtakes_a_busy_one() {
        let gate = FairGate::new(BOUNDS);
        let running = enter(&gate, "busy").await.unwrap();
        let [first, second, third] = [(); 3].map(|()| queued(&gate, "busy"));
        let quiet = queued(&gate, "quiet");
        assert_eq!(third.await.unwrap_err(), Shed::Full);
        drop(running);
        drop(first.await.unwrap());
        let _running = quiet.await.unwrap();
        assert_eq!(second.await.unwrap_err(), Shed::Timeout);
    }

    #[tokio::test(start_paused = true)]
    async fn cancelled_requests_leak_no_capacity() {
        let gate = FairGate::new(BOUNDS);
        let running = enter(&gate, "app").await.unwrap();
        let [before_its_turn, after_its_turn, last] = [(); 3].map(|()| queued(&gate, "app"));
        drop(before_its_turn);
        drop(running);
        drop(after_its_turn);
        drop(last.await.unwrap());
        assert!(enter(&gate, "app").await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn added_capacity_admits_waiting_requests() {
        let gate = FairGate::new(BOUNDS);
        let _running = enter(&gate, "app").await.unwrap();
        let waiting = queued(&gate, "app");
        gate.set_capacity(2);
        assert!(waiting.await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn internal_requests_never_wait() {
        let gate = FairGate::new(BOUNDS);
        let _running = enter(&gate, "app").await.unwrap();
        let _waiting = queued(&gate, "app");
        assert!(gate.admit(1, Duration::ZERO, || None).await.is_ok());
    }
}
