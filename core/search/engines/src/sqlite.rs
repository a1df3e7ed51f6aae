//! The embedded engine: an inverted index in one SQLite file per shard, on every replica. This module decides on which thread a call runs.

mod block;
mod index;
mod lookup;
mod parts;
mod segment;
mod store;
mod term;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rusqlite::{Connection, InterruptHandle};
use throng_protocol::ids::{ChannelNumber, Seq, ShardId};
use throng_search::{Batch, Call, Candidate, Engine, EngineError, Lookup, Scope, Selection, Usage};
use tokio::sync::{Semaphore, mpsc, oneshot};

use self::store::Store;

/// The calls in the writer's queue. Further callers, at most one per shard, wait.
const WRITES_QUEUED_MAX: usize = 16;
/// The concurrent reads. Further callers wait; the node bounds their number.
const READERS_MAX: usize = 4;
/// Added to the writer's nice value: indexing yields to acks, but does not starve on a busy node.
const WRITER_NICE: i32 = 5;
/// An index without writes for this long gets a checkpoint. Otherwise the next purge would have to copy up to 4 MB of their WAL.
const IDLE_AFTER: Duration = Duration::from_secs(1);

type Job = Box<dyn FnOnce(&Store) + Send>;

/// The embedded engine.
#[derive(Debug)]
pub struct Sqlite {
    store: Arc<Store>,
    /// The queue of the writer thread, once that has started.
    writer: Mutex<Option<mpsc::Sender<Job>>>,
    readers: Arc<Semaphore>,
}

impl Sqlite {
    /// Keeps the indexes in `directory`, which it creates with the first one.
    pub fn new(directory: PathBuf) -> Self {
        Self::with(Store::new(Some(directory)))
    }

    /// Keeps the indexes in memory, and runs on the caller's thread without a deadline, for the simulation.
    pub fn in_memory() -> Self {
        Self::with(Store::new(None))
    }

    fn with(store: Store) -> Self {
        Self {
            store: Arc::new(store),
            writer: Mutex::new(None),
            readers: Arc::new(Semaphore::new(READERS_MAX)),
        }
    }

    fn writer(&self) -> Result<mpsc::Sender<Job>, EngineError> {
        let mut writer = self.writer.lock();
        if let Some(queue) = writer.as_ref().filter(|queue| !queue.is_closed()) {
            return Ok(queue.clone());
        }
        let (queue, mut jobs) = mpsc::channel::<Job>(WRITES_QUEUED_MAX);
        let store = Arc::clone(&self.store);
        let thread = std::thread::Builder::new().name("search-writer".to_owned());
        let started = thread.spawn(move || {
            // Elsewhere the nice value belongs to the whole process.
            if cfg!(target_os = "linux")
                && let Err(error) = rustix::process::nice(WRITER_NICE)
            {
                tracing::debug!(%error, "cannot lower the priority of the search writer");
            }
            while let Some(job) = jobs.blocking_recv() {
                job(&store);
            }
        });
        started.map_err(unavailable)?;
        Ok(writer.insert(queue).clone())
    }

    fn on_writer<T: Send + 'static>(
        &self,
        job: impl FnOnce(&Store) -> Result<T, EngineError> + Send + 'static,
    ) -> Call<'_, T> {
        Box::pin(async move {
            if self.store.is_in_memory() {
                return job(&self.store);
            }
            let (sender, result) = oneshot::channel();
            let job: Job = Box::new(move |store: &Store| drop(sender.send(job(store))));
            let queue = self.writer()?;
            queue.send(job).await.map_err(unavailable)?;
            result.await.map_err(unavailable)?
        })
    }

    fn on_reader<T: Send + 'static>(
        &self,
        job: impl FnOnce(&Store) -> Result<T, EngineError> + Send + 'static,
    ) -> Call<'_, T> {
        Box::pin(async move {
            if self.store.is_in_memory() {
                return job(&self.store);
            }
            let permit = Arc::clone(&self.readers).acquire_owned().await;
            let store = Arc::clone(&self.store);
            let task = tokio::task::spawn_blocking(move || {
                let _permit = permit;
                job(&store)
            });
            task.await.map_err(unavailable)?
        })
    }

    /// Runs a query, and interrupts it at the timeout or when the caller stops waiting.
    async fn query<T: Send + 'static>(
        &self,
        shard: ShardId,
        timeout: Duration,
        query: impl FnOnce(&Connection) -> rusqlite::Result<Vec<T>> + Send + 'static,
    ) -> Result<Vec<T>, EngineError> {
        if self.store.is_in_memory() {
            return self.store.read(shard, query);
        }
        let (sender, handle) = oneshot::channel();
        let _interrupt = InterruptOnDrop(handle);
        let interruptible = move |connection: &Connection| {
            // SQLite forgets an interrupt that arrives while no statement is active.
            let mut statement = connection.prepare("SELECT 1")?;
            let mut active = statement.query([])?;
            active.next()?;
            match sender.send(connection.get_interrupt_handle()) {
                Ok(()) => query(connection),
                Err(_) => Ok(Vec::new()),
            }
        };
        let call = self.on_reader(move |store| store.read(shard, interruptible));
        let result = tokio::time::timeout(timeout, call).await;
        result.map_err(|_| unavailable("the query has timed out"))?
    }
}

impl Engine for Sqlite {
    fn name(&self) -> &'static str {
        "sqlite"
    }

    fn is_shared(&self) -> bool {
        false
    }

    fn local_shards(&self) -> Call<'_, Vec<ShardId>> {
        self.on_reader(Store::shards)
    }

    fn open(&self, shard: ShardId, create: bool) -> Call<'_, bool> {
        self.on_writer(move |store| store.open(shard, create))
    }

    fn watermarks(&self, shard: ShardId, selection: Selection) -> Call<'_, Vec<(ChannelNumber, Vec<u8>)>> {
        self.on_reader(move |store| store.read(shard, |db| index::watermarks(db, selection)))
    }

    fn write(&self, shard: ShardId, batch: Batch) -> Call<'_, ()> {
        self.write_scoped(shard, batch, BTreeMap::new())
    }

    fn write_scoped(
        &self,
        shard: ShardId,
        batch: Batch,
        scopes: BTreeMap<ChannelNumber, Scope>,
    ) -> Call<'_, ()> {
        self.on_writer(move |store| {
            // Removals go on when the disk is nearly full, because they free space.
            if batch.updates.iter().any(|update| !update.added.is_empty()) {
                store.check_space(shard)?;
            }
            store.write(shard, |db| index::write(db, &batch, &scopes, store.part_bytes))
        })
    }

    fn trim(&self, shard: ShardId, channel: ChannelNumber, before: Seq, now_ms: u64) -> Call<'_, bool> {
        self.on_writer(move |store| store.write(shard, |db| index::trim(db, channel, before, now_ms)))
    }

    fn find(&self, shard: ShardId, lookup: Lookup) -> Call<'_, Vec<Candidate>> {
        self.find_scoped(shard, lookup, Scope::default())
    }

    fn find_scoped(&self, shard: ShardId, lookup: Lookup, scope: Scope) -> Call<'_, Vec<Candidate>> {
        Box::pin(self.query(shard, lookup.timeout, move |db| lookup::find(db, &lookup, &scope)))
    }

    fn purge(&self, shard: ShardId) -> Call<'_, bool> {
        self.on_writer(move |store| store.write(shard, |db| index::purge(db, store.part_bytes)))
    }

    fn usage(&self, shard: ShardId) -> Call<'_, Usage> {
        Box::pin(async move {
            // The indexer calls this every few seconds, also when it has nothing to write.
            self.on_writer(move |store| store.checkpoint(shard, IDLE_AFTER))
                .await?;
            self.on_reader(move |store| store.read(shard, index::usage)).await
        })
    }

    fn destroy(&self, shard: ShardId) -> Call<'_, ()> {
        self.on_writer(move |store| store.destroy(shard))
    }
}

struct InterruptOnDrop(oneshot::Receiver<InterruptHandle>);

impl Drop for InterruptOnDrop {
    fn drop(&mut self) {
        self.0.close();
        if let Ok(handle) = self.0.try_recv() {
            handle.interrupt();
        }
    }
}

fn unavailable(error: impl Display) -> EngineError {
    EngineError::Unavailable(format!("SQLite index: {error}"))
}
