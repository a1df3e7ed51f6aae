//! The driver of the queue over a real disk: one thread that writes and syncs, and nothing else.

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use throng_protocol::model::Level;
use tokio::sync::watch;

use super::WriteQueue;
use crate::store::metrics::StoreMetrics;
use crate::store::{Batch, OnDurable, Op, StoreFailure};

/// Niceness of the writer thread. With busy cores a commit waits 10 ms for its turn at niceness 0
/// and less than 1 ms at -10; every acknowledgement waits for a commit.
const WRITER_NICE: i32 = -10;

/// A commit that takes longer than this is told: it takes milliseconds on a disk that is in order.
const SLOW: Duration = Duration::from_secs(1);

/// How often that is told at most.
const TOLD_EVERY: Duration = Duration::from_secs(60);

/// What the writer writes to.
pub trait Medium: Send + 'static {
    /// Lets the medium hold what belongs to a level, durably; it never falls. Called before each commit, with the highest
    /// level of what that commit holds.
    fn hold(&mut self, level: Level) -> Result<(), StoreFailure>;

    /// Makes all changes durable, in order, all or none.
    fn commit(&mut self, ops: &mut dyn Iterator<Item = &Op>) -> Result<(), StoreFailure>;
}

/// The queue and its thread; dropping it writes what is queued and ends the thread.
pub struct Writer {
    queue: Arc<WriteQueue>,
    thread: Option<JoinHandle<()>>,
}

impl std::fmt::Debug for Writer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Writer").finish_non_exhaustive()
    }
}

impl Writer {
    /// Starts the thread.
    pub fn spawn(medium: impl Medium, metrics: Arc<StoreMetrics>) -> std::io::Result<Self> {
        let queue = Arc::new(WriteQueue::for_thread(metrics));
        let thread = std::thread::Builder::new()
            .name("throng-store".to_owned())
            .spawn({
                let queue = Arc::clone(&queue);
                move || run(&queue, medium)
            })?;
        Ok(Self {
            queue,
            thread: Some(thread),
        })
    }

    /// Queues a batch, see [`Store::submit`](crate::Store::submit).
    pub fn submit(&self, batch: Batch, on_durable: OnDurable) {
        self.queue.submit(batch, on_durable);
    }

    /// Resolves when fewer than [`QUEUE_BYTES_MAX`](super::QUEUE_BYTES_MAX) bytes are queued.
    pub async fn room(&self) {
        self.queue.room().await;
    }

    /// Has the writer write nothing more when it is called: the medium cannot be relied on.
    pub fn failer(&self) -> impl Fn(StoreFailure) + Send + Sync + use<> {
        let queue = Arc::clone(&self.queue);
        move |failure| queue.fail(failure)
    }

    /// Has the thread call somebody with a result.
    pub fn caller(&self) -> impl Fn(OnDurable, Result<(), StoreFailure>) + Send + Sync + use<> {
        let queue = Arc::clone(&self.queue);
        // After a failure nothing is reported durable.
        move |on_durable, result| {
            queue.submit(Batch::new(), Box::new(|failed| on_durable(failed.and(result))));
        }
    }

    /// Tells when and why the writer has failed.
    pub fn failure(&self) -> watch::Receiver<Option<StoreFailure>> {
        self.queue.failure()
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.queue.close();
        if let Some(thread) = self.thread.take() {
            // The last handle may be dropped by a callback, on the writer's own thread.
            if thread.thread().id() != std::thread::current().id() && thread.join().is_err() {
                tracing::error!("the store's writer thread has panicked");
            }
        }
    }
}

fn run(queue: &WriteQueue, mut medium: impl Medium) {
    if let Err(error) = rustix::process::setpriority_process(None, WRITER_NICE) {
        // Needs a privilege; without it commits are slower on busy machines, and right.
        tracing::debug!(%error, "the store's writer keeps its niceness");
    }
    let mut told: Option<Instant> = None;
    while let Some(round) = queue.next_round_blocking() {
        match queue.known_failure() {
            Some(failure) => queue.finish(round, Err(failure), Duration::ZERO),
            None => {
                let begun = Instant::now();
                let held = medium.hold(round.level());
                let result = held.and_then(|()| medium.commit(&mut round.ops()));
                let took = begun.elapsed();
                queue.finish(round, result, took);
                if took > SLOW && told.is_none_or(|told| told.elapsed() > TOLD_EVERY) {
                    told = Some(Instant::now());
                    tracing::warn!(
                        ?took,
                        "the disk is slow: every message waits for a majority of the core nodes' disks"
                    );
                }
            }
        }
    }
}
