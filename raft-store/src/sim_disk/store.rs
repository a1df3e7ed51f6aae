//! The [`Store`] of one simulated process: the production group commit queue, and the task that drains it onto the simulated disk.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use throng_protocol::model::Level;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::SimDisk;
use crate::store::group_commit::{WriteQueue, commit_delay};
use crate::store::metrics::StoreMetrics;
use crate::store::{Batch, LateChanges, OnDurable, Reads, Store, StoreFailure, StoreFuture};

/// The longest wait before [late](Store::submit_late) changes are queued: the checkpoint interval of the real store.
const LATE: Duration = Duration::from_secs(1);

/// Late changes that are not due yet.
type Late = Arc<Mutex<Vec<(LateChanges, OnDurable)>>>;

/// The [`Store`] of a simulated process, which works until the disk's next crash.
pub(super) struct SimStore {
    disk: SimDisk,
    opening: u64,
    queue: Arc<WriteQueue>,
    late: Late,
    metrics: Arc<StoreMetrics>,
}

impl SimStore {
    /// Starts the writer on the current runtime.
    pub fn open(disk: SimDisk, opening: u64, metrics: Arc<StoreMetrics>) -> Self {
        let queue = Arc::new(WriteQueue::for_task(Arc::clone(&metrics)));
        let writing = Writing::begin(&disk);
        tokio::spawn(write(disk.clone(), opening, Arc::clone(&queue), writing));
        Self {
            disk,
            opening,
            queue,
            late: Late::default(),
            metrics,
        }
    }
}

/// Submits the pending late changes to the write queue.
fn flush_late(late: &Late, queue: &WriteQueue) {
    for (changes, on_durable) in std::mem::take(&mut *late.lock()) {
        queue.submit(changes.make().lingering(), on_durable);
    }
}

impl fmt::Debug for SimStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimStore")
            .field("disk", &self.disk)
            .field("opening", &self.opening)
            .finish_non_exhaustive()
    }
}

/// Counts a writer for as long as its task exists, also when the runtime drops it.
struct Writing(SimDisk);

impl Writing {
    fn begin(disk: &SimDisk) -> Self {
        disk.shared.writers.send_modify(|writers| *writers += 1);
        Self(disk.clone())
    }
}

impl Drop for Writing {
    fn drop(&mut self) {
        self.0.shared.writers.send_modify(|writers| *writers -= 1);
    }
}

async fn write(disk: SimDisk, opening: u64, queue: Arc<WriteQueue>, _writing: Writing) {
    while let Some(group) = queue.next_group().await {
        let begun = Instant::now();
        let result = match queue.known_failure() {
            Some(failure) => Err(failure),
            None => match disk.hold(opening, group.level()).await {
                Ok(()) => disk.commit(opening, group.batches().cloned().collect()).await,
                Err(failure) => Err(failure),
            },
        };
        let took = begun.elapsed();
        queue.finish(group, result, took);
        if let Some(delay) = commit_delay(took) {
            sleep(delay).await;
        }
    }
}

impl Drop for SimStore {
    fn drop(&mut self) {
        flush_late(&self.late, &self.queue);
        self.queue.close();
    }
}

impl Store for SimStore {
    fn read(&self, work: &mut dyn FnMut(&dyn Reads) -> Result<(), StoreFailure>) -> Result<(), StoreFailure> {
        work(&*self.disk.live(self.opening)?)
    }

    fn submit(&self, batch: Batch, on_durable: OnDurable) {
        self.queue.submit(batch, on_durable);
    }

    fn submit_late(&self, changes: LateChanges, on_durable: OnDurable) {
        let is_first = {
            let mut late = self.late.lock();
            late.push((changes, on_durable));
            late.len() == 1
        };
        // Without a runtime the host has stopped, and dropping the store submits the changes.
        if is_first && let Ok(runtime) = Handle::try_current() {
            let (late, queue) = (Arc::clone(&self.late), Arc::clone(&self.queue));
            runtime.spawn(async move {
                sleep(LATE).await;
                flush_late(&late, &queue);
            });
        }
    }

    fn hasten(&self) {
        flush_late(&self.late, &self.queue);
        self.queue.submit(Batch::new(), Box::new(|_| {}));
    }

    fn level(&self) -> Level {
        self.disk.durable().level()
    }

    fn room(&self) -> StoreFuture<'_> {
        Box::pin(self.queue.room())
    }

    fn failure(&self) -> watch::Receiver<Option<StoreFailure>> {
        self.queue.failure()
    }

    fn metrics(&self) -> &StoreMetrics {
        &self.metrics
    }
}
