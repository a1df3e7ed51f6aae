//! The node's bounded pool for reads that wait for the disk, and a replica's queries, which use it.
//!
//! A query runs inline, under the shard's lock, for as long as its records are in memory. At a cache miss it gives up, the pool fetches
//! the missing pages, and the query runs again from its start. So its result, authorization included, always comes from one view, and
//! neither the runtime nor `apply` waits for the disk. Apps take turns in the pool. `apply` and the Raft log do not queue for it: each
//! has at most one read in flight per replica or follower.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use throng_protocol::cluster::Refusal;
use throng_protocol::code::Code;
use throng_protocol::fair::{Flow, Shed};
use throng_protocol::ids::AppId;
use throng_raft_store::store::lookup::Miss;
use throng_state::{ApplyError, Effect, View, ViewError};
use throng_transport::{FairGate, work};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::oneshot;
use tokio::task::{block_in_place, yield_now};
use tokio::time::{Instant, sleep};

use super::queues::wait_max;
use super::replica::Replica;
use crate::limits::{
    BACK_END_ATTEMPT_TIMEOUT, COLD_READ_ATTEMPTS_MAX, COLD_READ_QUEUE, COLD_READ_RETRY_DELAY,
    SINGLE_THREAD_COLD_READ_ATTEMPTS_MAX,
};
use crate::refusal::refused;

tokio::task_local! {
    static REQUEST: Charge;
}

/// The request that a task handles.
#[derive(Debug, Clone)]
struct Charge {
    flow: Option<Flow>,
    is_read_only: bool,
}

/// Charges the cold reads of a request to its owner, and lets a full pool refuse them. Outside this scope they wait for their turn.
pub(crate) fn charged_to<F: Future>(
    flow: Option<Flow>,
    is_read_only: bool,
    request: F,
) -> impl Future<Output = F::Output> {
    REQUEST.scope(Charge { flow, is_read_only }, request)
}

/// A query without its result type. It may run several times, and the last run counts.
type Query<'a> = dyn FnMut(&dyn View) -> Result<(), ApplyError> + Send + 'a;

/// Finds the owner of a read, if the request does not name it.
type Owner<'a> = dyn Fn() -> Option<Flow> + Sync + 'a;

#[derive(Debug)]
pub(crate) struct ColdReads {
    gate: FairGate,
    /// The queue of background tasks, and of requests that span apps.
    shared_flow: Flow,
}

impl Default for ColdReads {
    fn default() -> Self {
        let app = AppId::new("throng").expect("invariant: the name is a valid id");
        Self {
            gate: FairGate::new(COLD_READ_QUEUE),
            shared_flow: Flow::app(&app),
        }
    }
}

/// A place in the pool, which ends when this is dropped.
struct Turn {
    _release: oneshot::Sender<()>,
}

impl ColdReads {
    /// Waits for a place. A task holds the gate's permit, so that the place can outlive the request.
    async fn admit(self: &Arc<Self>, flow: Option<Flow>, wait_max: Duration) -> Result<Turn, Shed> {
        let (pool, flow) = (Arc::clone(self), flow.unwrap_or_else(|| self.shared_flow.clone()));
        let (decide, decision) = oneshot::channel();
        let (release, mut released) = oneshot::channel();
        tokio::spawn(async move {
            let permit = tokio::select! {
                biased;
                _ = &mut released => return,
                permit = pool.gate.admit(1, wait_max, || Some(flow)) => permit,
            };
            let _ = decide.send(permit.as_ref().map(drop).map_err(|reason| *reason));
            let _ = released.await;
        });
        decision.await.unwrap_or(Err(Shed::Timeout))?;
        Ok(Turn { _release: release })
    }
}

impl Turn {
    /// Runs a read to its end even if the caller gives up. Otherwise a hung disk would collect a thread for each request.
    async fn run(self, read: BoxFuture<'static, ()>) {
        let _ = tokio::spawn(async move {
            read.await;
            drop(self);
        })
        .await;
    }
}

impl Replica {
    /// Runs a query on a snapshot of the applied state, which may lag the leader's. The query is repeated after a cache miss. An error
    /// stops the replica. Only a request can be refused because the pool is full.
    pub async fn read<T: Send>(
        &self,
        query: impl Fn(&dyn View) -> Result<T, ApplyError> + Send,
    ) -> Result<T, Refusal> {
        let mut result = None;
        let slot = &mut result;
        let mut query = move |view: &dyn View| query(view).map(|value| *slot = Some(value));
        if let Some(miss) = self.attempt(&mut query)? {
            self.read_cold(miss, &|| None, &mut query).await?;
        }
        drop(query);
        Ok(result.expect("invariant: a query that has succeeded has a result"))
    }

    /// [`Self::read`] after a turn in the history queue. A read that waits for the disk leaves that queue.
    pub async fn read_history<T: Send>(
        &self,
        owner: &Owner<'_>,
        query: impl Fn(&dyn View) -> Result<T, ApplyError> + Send,
    ) -> Result<T, Refusal> {
        let mut result = None;
        let slot = &mut result;
        let mut query = move |view: &dyn View| query(view).map(|value| *slot = Some(value));
        let permit = self.queues().read_permit(owner).await?;
        let miss = self.attempt(&mut query)?;
        drop(permit);
        if let Some(miss) = miss {
            self.read_cold(miss, owner, &mut query).await?;
        }
        drop(query);
        Ok(result.expect("invariant: a query that has succeeded has a result"))
    }

    /// Like [`Self::read`], but `None` if the query needs the disk.
    pub fn read_cached<T: Send>(
        &self,
        query: impl Fn(&dyn View) -> Result<T, ApplyError> + Sync,
    ) -> Result<Option<T>, Refusal> {
        let mut result = None;
        let miss = self.attempt(&mut |view| query(view).map(|value| result = Some(value)))?;
        Ok(result.filter(|_| miss.is_none()))
    }

    /// Brings the records of a query into memory on behalf of `flow`, so that a task with other work need not wait for them.
    pub async fn prefetch(&self, flow: Flow, query: &(dyn Fn(&dyn View) -> Result<(), ApplyError> + Sync)) {
        let mut query = |view: &dyn View| query(view);
        // An error has stopped the replica, and the task's own read reports it.
        if let Ok(Some(miss)) = self.attempt(&mut query) {
            let _ = self.read_cold(miss, &|| Some(flow.clone()), &mut query).await;
        }
    }

    /// Runs a long query in steps, each on its own view, until `step` returns false. A cache miss leaves the state of a step undefined,
    /// so the query then starts again, and copies its state for each further attempt.
    pub async fn read_steps<S: Clone + Send + Sync>(
        &self,
        start: impl Fn() -> S,
        step: impl Fn(&mut S, &dyn View) -> Result<bool, ApplyError> + Sync,
    ) -> Result<S, Refusal> {
        let (mut state, mut has_more, mut is_cold) = (start(), true, false);
        loop {
            if is_cold {
                let repeatable = |view: &dyn View| {
                    let mut next = state.clone();
                    step(&mut next, view).map(|has_more| (next, has_more))
                };
                let stepped = self.read(repeatable).await?;
                (state, has_more) = stepped;
            } else if self
                .attempt(&mut |view| step(&mut state, view).map(|more| has_more = more))?
                .is_some()
            {
                (state, has_more, is_cold) = (start(), true, true);
            }
            if !has_more {
                return Ok(state);
            }
            yield_now().await;
        }
    }

    /// The effects that an encoded command would have as the next entry.
    pub async fn dry_run(&self, command: bytes::Bytes) -> Result<Vec<Effect>, Refusal> {
        let (plane, index) = (self.plane(), self.applied() + 1);
        let apply = move |view: &dyn View| throng_state::apply(plane, view, index, &command);
        let mut effects = Vec::new();
        if self
            .attempt(&mut |view| apply(view).map(|all| effects = all))?
            .is_none()
        {
            return Ok(effects);
        }
        let (sender, applied) = oneshot::channel();
        let mut sender = Some(sender);
        let read = move |view: &dyn View| drop(sender.take().map(|sender| sender.send(apply(view))));
        let turn = self.cold_turn(&|| None).await?;
        turn.run(self.reader().spawn_frozen(Box::new(read))).await;
        let unreadable = |_| Err(ViewError("the read did not finish".to_owned()).into());
        let effects = applied.await.unwrap_or_else(unreadable);
        effects.map_err(|error| self.fail(&error.to_string()))
    }

    /// Runs a query inline; `Some` if it has given up.
    fn attempt(&self, query: &mut Query<'_>) -> Result<Option<Miss>, Refusal> {
        self.check()?;
        let mut result = Ok(());
        match self.reader().try_read(&mut |view| result = query(view)) {
            Ok(()) => result
                .map(|()| None)
                .map_err(|error| self.fail(&error.to_string())),
            Err(miss) => Ok(Some(miss)),
        }
    }

    /// Boxed to keep the futures of all reads small.
    fn read_cold<'a>(
        &'a self,
        mut miss: Miss,
        owner: &'a Owner<'_>,
        query: &'a mut Query<'_>,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            let attempts = match can_block_in_place() {
                true => COLD_READ_ATTEMPTS_MAX,
                false => SINGLE_THREAD_COLD_READ_ATTEMPTS_MAX,
            };
            for _ in 0..attempts {
                let turn = self.cold_turn(owner).await?;
                turn.run(self.reader().fetch(miss)).await;
                match self.attempt(query)? {
                    Some(next) => miss = next,
                    None => return Ok(()),
                }
            }
            self.read_frozen(owner, query).await
        })
    }

    /// Runs a query that has many misses once, without the shard's lock. It borrows from its task, so the task keeps its thread, and
    /// the runtime continues on another.
    #[expect(
        clippy::disallowed_methods,
        reason = "`can_block_in_place` excludes a runtime with one thread"
    )]
    fn read_frozen<'a>(
        &'a self,
        owner: &'a Owner<'_>,
        query: &'a mut Query<'_>,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            let _turn = self.cold_turn(owner).await?;
            let mut result = Ok(());
            let mut read = || self.reader().read_frozen(&mut |view| result = query(view));
            let stored = match can_block_in_place() {
                true => block_in_place(read),
                false => read(),
            };
            stored.map_err(|failure| self.fail(&failure.to_string()))?;
            result.map_err(|error| self.fail(&error.to_string()))
        })
    }

    /// A read-only request is shed by a full pool. Any other may have committed already, so it waits for as long as its caller does.
    async fn cold_turn(&self, owner: &Owner<'_>) -> Result<Turn, Refusal> {
        let request = REQUEST.try_with(Clone::clone).ok();
        let flow = owner().or_else(|| request.as_ref()?.flow.clone());
        let deadline = Instant::now() + work::remaining().unwrap_or(BACK_END_ATTEMPT_TIMEOUT);
        loop {
            let reason = match self.cold_reads().admit(flow.clone(), wait_max()).await {
                Ok(turn) => return Ok(turn),
                Err(reason) => reason,
            };
            match &request {
                Some(request) if request.is_read_only => {
                    return Err(self.queues().shed_cold_read(flow.as_ref(), reason));
                }
                Some(_) if Instant::now() >= deadline => {
                    let text = "the disk is too busy for a read; the request may or may not take effect";
                    return Err(refused(Code::Unavailable, text));
                }
                _ => sleep(COLD_READ_RETRY_DELAY).await,
            }
        }
    }
}

/// Whether the runtime can continue on another thread. That of a node with one core cannot.
fn can_block_in_place() -> bool {
    Handle::current().runtime_flavor() != RuntimeFlavor::CurrentThread
}
