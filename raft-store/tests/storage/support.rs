//! Shared helpers: shards on real stores, commands that write records, and store wrappers that inject faults.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use futures_util::stream;
use openraft::EntryPayload;
use openraft::storage::{IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::TypeConfigExt;
use parking_lot::Mutex;
use throng_protocol::cluster::{AppKey, TokenAlgorithm};
use throng_protocol::ids::{AppId, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::Plane;
use throng_raft_store::store::{
    Batch, FailureKind, Limit, OnDurable, Reads, Records, Store, StoreFailure, StoreFuture, Table,
};
use throng_raft_store::types::{Entry, log_id};
use throng_raft_store::{
    CommandBytes, HeedStore, LogStore, NodeStore, Notice, Observer, Shard, StateMachine, StateReader,
    StoreMetrics, StoreOptions, TypeConfig,
};
use throng_state::command::MetaCommand;
use throng_state::testing::MapView;
use throng_state::{Command, View};
use tokio::runtime::Runtime;
use tokio::sync::watch;

pub const SHARD: ShardId = ShardId(0);

/// A memory map size that is large enough for a test.
pub const MAP: usize = 1 << 30;

pub fn options() -> StoreOptions {
    StoreOptions { map_bytes: MAP }
}

/// A command that writes one record of about `size` bytes.
pub fn put_app(name: &str, size: usize) -> Bytes {
    let keys = (0..size.div_ceil(1_000))
        .map(|number| AppKey {
            kid: format!("k{number}"),
            algorithm: TokenAlgorithm::Hs256,
            material: Bytes::from(vec![name.len() as u8; size.clamp(32, 1_000)]),
        })
        .collect();
    Command::Meta(MetaCommand::PutApp {
        app: AppId::new(name).unwrap(),
        keys,
    })
    .encode(ClusterVersion::V1)
}

/// A command of the newest cluster version that has only its version byte. It can be appended to a log, but must not be applied.
pub fn newer() -> Bytes {
    let mut versions = (0..=u8::MAX).map(|version| Bytes::from(vec![version]));
    let newer = versions.find(|command| Command::level_of(command) == ClusterVersion::NEWEST);
    newer.unwrap()
}

pub fn normal(term: u64, index: u64, command: Bytes) -> Entry {
    Entry {
        log_id: log_id(term, index),
        payload: EntryPayload::Normal(CommandBytes(command)),
    }
}

pub fn blank(term: u64, index: u64) -> Entry {
    Entry {
        log_id: log_id(term, index),
        payload: EntryPayload::Blank,
    }
}

/// An observer that records its notifications.
#[derive(Debug, Default)]
pub struct Seen {
    pub applied: Mutex<Vec<(u64, Vec<Notice>)>>,
    pub installed: Mutex<Vec<u64>>,
}

impl Observer for Seen {
    fn applied(&self, _: ShardId, index: u64, notices: Vec<Notice>) {
        self.applied.lock().push((index, notices));
    }

    fn installed(&self, _: ShardId, index: u64) {
        self.installed.lock().push(index);
    }
}

pub fn heed(dir: &Path) -> Arc<dyn Store> {
    Arc::new(HeedStore::open(dir, MAP).unwrap())
}

/// A runtime like that of a simulated host: one thread, and a clock that jumps to the next timer.
pub fn simulated() -> Runtime {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_time().start_paused(true).build().unwrap()
}

/// Opens the meta shard on a store, with its spool in memory.
pub async fn shard_in_memory(store: &Arc<dyn Store>) -> Shard {
    let node = NodeStore::in_memory(Arc::clone(store));
    let opened = node.shard(SHARD, Plane::Meta, Arc::new(Seen::default()));
    opened.await.unwrap()
}

/// Opens the meta shard on a store, with its spool below `dir`.
pub async fn shard(store: &Arc<dyn Store>, dir: &Path) -> Shard {
    let node = NodeStore::from_store(Arc::clone(store), &dir.join("spool")).unwrap();
    let opened = node.shard(SHARD, Plane::Meta, Arc::new(Seen::default()));
    opened.await.unwrap()
}

/// Appends entries, and waits until they are reported durable.
pub async fn append(log: &mut LogStore, entries: Vec<Entry>) -> io::Result<()> {
    let (done, durable) = TypeConfig::oneshot();
    log.append(entries, IOFlushed::signal(done)).await?;
    durable.await.unwrap()
}

/// Applies entries without responders.
pub async fn apply(machine: &mut StateMachine, entries: Vec<Entry>) -> io::Result<()> {
    let entries = entries.into_iter().map(|entry| Ok((entry, None)));
    machine.apply(stream::iter(entries)).await
}

/// All records of a replica's applied state.
pub fn dump(reader: &StateReader) -> BTreeMap<Bytes, Bytes> {
    reader
        .scan(&[], &[0xff; 8], usize::MAX)
        .unwrap()
        .into_iter()
        .collect()
}

/// The expected records after some commands, computed by the state machine on an in-memory map.
pub fn model(commands: &[Bytes]) -> BTreeMap<Bytes, Bytes> {
    let mut view = MapView::new(Plane::Meta);
    for command in commands {
        view.apply(command).unwrap();
    }
    records(&view)
}

/// The records of a model, in the form that [`dump`] returns.
pub fn records(view: &MapView) -> BTreeMap<Bytes, Bytes> {
    let records = view.records.iter();
    records
        .map(|(key, value)| (Bytes::copy_from_slice(key), value.clone()))
        .collect()
}

/// Waits until everything submitted so far is durable or has failed.
pub async fn settled(store: &Arc<dyn Store>) {
    let _ = throng_raft_store::store::flush(&**store).await;
}

/// The `Store` methods that a wrapper delegates to its `inner` store.
macro_rules! as_inner {
    () => {
        fn level(&self) -> throng_protocol::model::ClusterVersion {
            self.inner.level()
        }

        fn room(&self) -> throng_raft_store::store::StoreFuture<'_> {
            self.inner.room()
        }

        fn failure(&self) -> tokio::sync::watch::Receiver<Option<throng_raft_store::StoreFailure>> {
            self.inner.failure()
        }

        fn metrics(&self) -> &throng_raft_store::StoreMetrics {
            self.inner.metrics()
        }
    };
}
pub(crate) use as_inner;

/// Passes a number of batches on and then fails, as the writer does after a failed commit.
#[derive(Debug)]
pub struct FaultyStore {
    inner: Arc<dyn Store>,
    left: AtomicU64,
    failure: watch::Sender<Option<StoreFailure>>,
}

impl FaultyStore {
    pub fn new(inner: Arc<dyn Store>, batches: u64) -> Arc<Self> {
        Arc::new(Self {
            inner,
            left: AtomicU64::new(batches),
            failure: watch::Sender::new(None),
        })
    }

    pub fn failed(&self) -> bool {
        self.failure.borrow().is_some()
    }
}

impl Store for FaultyStore {
    fn read(&self, work: &mut dyn FnMut(&dyn Reads) -> Result<(), StoreFailure>) -> Result<(), StoreFailure> {
        self.inner.read(work)
    }

    fn submit(&self, batch: Batch, on_durable: OnDurable) {
        let left = self
            .left
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        if left.is_ok() {
            return self.inner.submit(batch, on_durable);
        }
        let failure = StoreFailure::new(FailureKind::Io, "injected");
        self.failure.send_replace(Some(failure.clone()));
        // Report the failure after all earlier batches, to keep the callbacks in order.
        self.inner
            .submit(Batch::new(), Box::new(move |_| on_durable(Err(failure))));
    }

    fn level(&self) -> ClusterVersion {
        self.inner.level()
    }

    fn room(&self) -> StoreFuture<'_> {
        self.inner.room()
    }

    fn failure(&self) -> watch::Receiver<Option<StoreFailure>> {
        self.failure.subscribe()
    }

    fn metrics(&self) -> &StoreMetrics {
        self.inner.metrics()
    }

    fn segments(&self) -> Option<&dyn throng_raft_store::store::segments::Segments> {
        self.inner.segments()
    }
}

/// After [`tear`](Self::tear), every read fails as corrupt, as LMDB's do in a tree that lacks a page.
#[derive(Debug)]
pub struct TornStore {
    inner: Arc<dyn Store>,
    is_torn: AtomicBool,
    /// The failure that the last reader returned to the store.
    pub reported: Mutex<Option<StoreFailure>>,
}

impl TornStore {
    pub fn new(inner: Arc<dyn Store>) -> Arc<Self> {
        Arc::new(Self {
            inner,
            is_torn: AtomicBool::new(false),
            reported: Mutex::default(),
        })
    }

    pub fn tear(&self) {
        self.is_torn.store(true, Ordering::Relaxed);
    }
}

struct Torn;

impl Torn {
    fn failed<R>() -> Result<R, StoreFailure> {
        Err(StoreFailure::new(FailureKind::Damaged, "a page is missing"))
    }
}

impl Reads for Torn {
    fn get(&self, _: Table, _: &[u8]) -> Result<Option<Bytes>, StoreFailure> {
        Self::failed()
    }

    fn scan(&self, _: Table, _: &[u8], _: &[u8], _: Limit) -> Result<Records, StoreFailure> {
        Self::failed()
    }

    fn scan_back(&self, _: Table, _: &[u8], _: &[u8], _: Limit) -> Result<Records, StoreFailure> {
        Self::failed()
    }
}

impl Store for TornStore {
    fn read(&self, work: &mut dyn FnMut(&dyn Reads) -> Result<(), StoreFailure>) -> Result<(), StoreFailure> {
        if !self.is_torn.load(Ordering::Relaxed) {
            return self.inner.read(work);
        }
        let read = work(&Torn);
        *self.reported.lock() = read.clone().err();
        read
    }

    fn submit(&self, batch: Batch, on_durable: OnDurable) {
        self.inner.submit(batch, on_durable);
    }

    as_inner!();
}

/// Runs a function before its next scan, as another thread could.
pub struct RacingStore {
    inner: Arc<dyn Store>,
    pub before_scan: Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

impl std::fmt::Debug for RacingStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.inner.fmt(f)
    }
}

impl RacingStore {
    pub fn new(inner: Arc<dyn Store>) -> Arc<Self> {
        let before_scan = Mutex::default();
        Arc::new(Self { inner, before_scan })
    }
}

impl Store for RacingStore {
    fn read(&self, work: &mut dyn FnMut(&dyn Reads) -> Result<(), StoreFailure>) -> Result<(), StoreFailure> {
        self.inner.read(work)
    }

    fn scan(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure> {
        let race = self.before_scan.lock().take();
        if let Some(race) = race {
            race();
        }
        self.inner.scan(table, from, to, limit)
    }

    fn submit(&self, batch: Batch, on_durable: OnDurable) {
        self.inner.submit(batch, on_durable);
    }

    as_inner!();
}

/// Holds batches back until they are released, like a disk whose fsyncs hang.
#[derive(Debug)]
pub struct HeldStore {
    inner: Arc<dyn Store>,
    held: Mutex<Option<UnsyncedBatches>>,
}

#[derive(Default)]
struct UnsyncedBatches(Vec<(Batch, OnDurable)>);

impl std::fmt::Debug for UnsyncedBatches {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} batches", self.0.len())
    }
}

impl HeldStore {
    pub fn new(inner: Arc<dyn Store>) -> Arc<Self> {
        Arc::new(Self {
            inner,
            held: Mutex::new(Some(UnsyncedBatches::default())),
        })
    }

    pub fn release(&self) {
        let mut held = self.held.lock();
        for (batch, on_durable) in held.take().unwrap().0 {
            self.inner.submit(batch, on_durable);
        }
    }
}

impl Store for HeldStore {
    fn read(&self, work: &mut dyn FnMut(&dyn Reads) -> Result<(), StoreFailure>) -> Result<(), StoreFailure> {
        self.inner.read(work)
    }

    fn submit(&self, batch: Batch, on_durable: OnDurable) {
        match &mut *self.held.lock() {
            Some(held) => held.0.push((batch, on_durable)),
            None => self.inner.submit(batch, on_durable),
        }
    }

    as_inner!();
}
