//! The [`Store`] of one simulated process: the production group commit queue, and the task that drains it onto the simulated disk.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::SimDisk;
use crate::store::group_commit::{WriteQueue, commit_delay};
use crate::store::metrics::StoreMetrics;
use crate::store::segments::{Location, Pins, SegmentId, SegmentReads, Segments};
use crate::store::{Batch, DeferredBatch, OnDurable, Reads, Store, StoreFailure, StoreFuture};

/// The longest wait before [late](Store::submit_late) changes are queued: the checkpoint interval of the real store.
const DEFER_MAX: Duration = Duration::from_secs(1);

/// Late changes that are not due yet.
type DeferredQueue = Arc<Mutex<Vec<(DeferredBatch, OnDurable)>>>;

/// The [`Store`] of a simulated process, which works until the disk's next crash.
pub(super) struct SimStore {
    disk: SimDisk,
    epoch: u64,
    queue: Arc<WriteQueue>,
    deferred: DeferredQueue,
    metrics: Arc<StoreMetrics>,
    pins: Pins,
}

impl SimStore {
    /// Starts the writer on the current runtime.
    pub fn open(disk: SimDisk, epoch: u64, metrics: Arc<StoreMetrics>) -> Self {
        let queue = Arc::new(WriteQueue::for_task(Arc::clone(&metrics)));
        let writing = WriterGuard::begin(&disk);
        tokio::spawn(write(disk.clone(), epoch, Arc::clone(&queue), writing));
        Self {
            disk,
            epoch,
            queue,
            deferred: DeferredQueue::default(),
            metrics,
            pins: Pins::default(),
        }
    }
}

/// Submits the pending late changes to the write queue.
fn flush_deferred(deferred: &DeferredQueue, queue: &WriteQueue) {
    for (changes, on_durable) in std::mem::take(&mut *deferred.lock()) {
        queue.submit(changes.build().lingering(), on_durable);
    }
}

impl fmt::Debug for SimStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimStore")
            .field("disk", &self.disk)
            .field("opening", &self.epoch)
            .finish_non_exhaustive()
    }
}

/// Counts a writer for as long as its task exists, also when the runtime drops it.
struct WriterGuard(SimDisk);

impl WriterGuard {
    fn begin(disk: &SimDisk) -> Self {
        disk.shared.writers.send_modify(|writers| *writers += 1);
        Self(disk.clone())
    }
}

impl Drop for WriterGuard {
    fn drop(&mut self) {
        self.0.shared.writers.send_modify(|writers| *writers -= 1);
    }
}

async fn write(disk: SimDisk, epoch: u64, queue: Arc<WriteQueue>, _writing: WriterGuard) {
    while let Some(group) = queue.next_group().await {
        let started = Instant::now();
        let result = match queue.current_failure() {
            Some(failure) => Err(failure),
            None => match disk.raise_format(epoch, group.level()).await {
                Ok(()) => disk.commit(epoch, group.batches().cloned().collect()).await,
                Err(failure) => Err(failure),
            },
        };
        let elapsed = started.elapsed();
        queue.finish(group, result, elapsed);
        if let Some(delay) = commit_delay(elapsed) {
            sleep(delay).await;
        }
    }
}

impl Drop for SimStore {
    fn drop(&mut self) {
        flush_deferred(&self.deferred, &self.queue);
        self.queue.close();
    }
}

impl Store for SimStore {
    fn read(&self, work: &mut dyn FnMut(&dyn Reads) -> Result<(), StoreFailure>) -> Result<(), StoreFailure> {
        let image = self.disk.live(self.epoch)?;
        let page_cache = self.disk.shared.inner.lock().page_cache.clone();
        match page_cache {
            Some(page_cache) => work(&page_cache.over(&image)),
            None => work(&*image),
        }
    }

    fn submit(&self, batch: Batch, on_durable: OnDurable) {
        self.queue.submit(batch, on_durable);
    }

    fn submit_late(&self, changes: DeferredBatch, on_durable: OnDurable) {
        let is_first = {
            let mut deferred = self.deferred.lock();
            deferred.push((changes, on_durable));
            deferred.len() == 1
        };
        // Without a runtime the host has stopped, and dropping the store submits the changes.
        if is_first && let Ok(runtime) = Handle::try_current() {
            let deferred = Arc::clone(&self.deferred);
            let queue = Arc::clone(&self.queue);
            runtime.spawn(async move {
                sleep(DEFER_MAX).await;
                flush_deferred(&deferred, &queue);
            });
        }
    }

    fn hasten(&self) {
        flush_deferred(&self.deferred, &self.queue);
        self.queue.submit(Batch::new(), Box::new(|_| {}));
    }

    fn level(&self) -> ClusterVersion {
        self.disk.durable().level()
    }

    fn shard_bytes(&self) -> Option<BTreeMap<ShardId, u64>> {
        Some(self.disk.durable().shard_bytes())
    }

    fn segments(&self) -> Option<&dyn Segments> {
        Some(self)
    }

    fn room(&self) -> StoreFuture<'_> {
        Box::pin(self.queue.wait_capacity())
    }

    fn failure(&self) -> watch::Receiver<Option<StoreFailure>> {
        self.queue.failure()
    }

    fn metrics(&self) -> &StoreMetrics {
        &self.metrics
    }
}

impl SegmentReads for SimStore {
    fn read(&self, shard: ShardId, at: &Location) -> io::Result<Bytes> {
        self.disk.live(self.epoch)?.read(shard, at)
    }
}

/// A segment is written and deleted atomically and at once. The power-cut tests cover the steps of real files.
impl Segments for SimStore {
    fn list(&self, shard: ShardId) -> BTreeMap<u64, u64> {
        let image = self.disk.durable();
        let files = image.segment_files().iter().filter(|(id, _)| id.shard == shard);
        files
            .map(|(id, contents)| (id.number, contents.len() as u64))
            .collect()
    }

    fn create(&self, shard: ShardId, contents: &[u8]) -> io::Result<u64> {
        let mut inner = self.disk.shared.inner.lock();
        inner.check_open(self.epoch)?;
        if inner.full {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if inner.failing {
            return Err(io::Error::other("a sync of the simulated disk has failed"));
        }
        let numbers = inner.durable.segment_files().keys().map(|id| id.number);
        inner.last_segment = numbers.fold(inner.last_segment, u64::max) + 1;
        let number = inner.last_segment;
        let files = Arc::make_mut(&mut inner.durable).segment_files_mut();
        files.insert(SegmentId { shard, number }, Bytes::copy_from_slice(contents));
        Ok(number)
    }

    fn remove(&self, id: SegmentId) -> io::Result<()> {
        let mut inner = self.disk.shared.inner.lock();
        inner.check_open(self.epoch)?;
        Arc::make_mut(&mut inner.durable).segment_files_mut().remove(&id);
        Ok(())
    }

    fn free_bytes(&self) -> u64 {
        u64::MAX
    }

    fn pins(&self) -> &Pins {
        &self.pins
    }
}
