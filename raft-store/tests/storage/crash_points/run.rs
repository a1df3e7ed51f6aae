//! The recorded run: a seeded script of Raft's storage calls on two replicas that share a disk. Every change is recorded with the number
//! of the batch that wrote it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::support::{Seen, apply, as_inner, normal, put_app, records};
use bytes::Bytes;
use openraft::storage::{IOFlushed, RaftLogStorage, RaftSnapshotBuilder, RaftStateMachine};
use openraft::type_config::TypeConfigExt;
use openraft::type_config::alias::OneshotReceiverOf;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;
use throng_raft_store::store::{Batch, DeferredBatch, OnDurable, Reads, Store, StoreFailure};
use throng_raft_store::types::{Entry, LogId, Snapshot, Vote, log_id};
use throng_raft_store::{NodeStore, Shard, SimDisk, TypeConfig};
use throng_state::testing::MapView;

pub const SEEDS: u32 = 3;
const STEPS: usize = 900;

/// The minimum number of batches, and so of crash points, for a meaningful run.
pub const BATCHES_MIN: u64 = 1_000;

/// A change of a replica's log.
pub enum Change {
    Vote(Vote),
    Committed(LogId),
    Append(Vec<Entry>),
    /// Removes the entries after this index.
    Truncate(u64),
    Purge(LogId),
}

/// The history of one replica.
pub struct History {
    pub id: ShardId,
    /// The changes, each with its batch number.
    pub changes: Vec<(u64, Change)>,
    /// The state after each committed entry, by log index. The one at index 0 is empty.
    pub states: Vec<BTreeMap<Bytes, Bytes>>,
}

pub struct Recorded {
    pub histories: Vec<History>,
    /// The batches of each commit.
    pub commits: Vec<Vec<Batch>>,
    /// The number of each acknowledged batch, and the number of fsyncs completed at that time.
    pub acks: Vec<(u64, u64)>,
}

/// The number of a batch. A late batch (see `Store::submit_late`) is numbered only when it is built, and an empty batch never is.
type Number = Arc<OnceLock<u64>>;

/// The most recently submitted batches.
#[derive(Debug, Default)]
struct Last {
    /// The last batch of any kind, including late ones.
    of_all: Number,
    /// The last non-empty batch that was not late.
    of_logs: Number,
}

/// A store wrapper that numbers the batches and records their acknowledgements.
#[derive(Debug)]
struct Counting {
    inner: Arc<dyn Store>,
    disk: SimDisk,
    submitted: Arc<AtomicU64>,
    last: Arc<Mutex<Last>>,
    acks: Arc<Mutex<Vec<(u64, u64)>>>,
}

impl Counting {
    /// Wraps a callback so that it records the acknowledgement, if the batch has a number.
    fn noting(&self, number: Number, on_durable: OnDurable) -> OnDurable {
        let (acks, disk) = (Arc::clone(&self.acks), self.disk.clone());
        Box::new(move |result| {
            assert_eq!(result, Ok(()));
            if let Some(number) = number.get() {
                acks.lock().push((*number, disk.commits()));
            }
            on_durable(result);
        })
    }
}

/// Assigns the next number to a batch, unless it is empty and so adds no crash point.
fn count(submitted: &AtomicU64, number: &Number, batch: &Batch) {
    if !batch.is_empty() {
        let next = submitted.fetch_add(1, Ordering::Relaxed) + 1;
        number.set(next).expect("a batch is made once");
    }
}

impl Store for Counting {
    fn read(&self, work: &mut dyn FnMut(&dyn Reads) -> Result<(), StoreFailure>) -> Result<(), StoreFailure> {
        self.inner.read(work)
    }

    fn submit(&self, batch: Batch, on_durable: OnDurable) {
        let number = Number::default();
        count(&self.submitted, &number, &batch);
        if !batch.is_empty() {
            let mut last = self.last.lock();
            last.of_all = Arc::clone(&number);
            last.of_logs = Arc::clone(&number);
        }
        self.inner.submit(batch, self.noting(number, on_durable));
    }

    fn submit_late(&self, changes: DeferredBatch, on_durable: OnDurable) {
        let number = Number::default();
        self.last.lock().of_all = Arc::clone(&number);
        let (submitted, counted) = (Arc::clone(&self.submitted), Arc::clone(&number));
        let changes = DeferredBatch::new(0, move || {
            let batch = changes.build();
            count(&submitted, &counted, &batch);
            batch
        });
        self.inner.submit_late(changes, self.noting(number, on_durable));
    }

    fn hasten(&self) {
        self.inner.hasten();
    }

    as_inner!();
}

/// A replica that runs the script.
struct Actor {
    shard: Shard,
    history: History,
    last_batch: Arc<Mutex<Last>>,
    /// The changes, each with the batch that wrote it.
    changes: Vec<(Number, Change)>,
    /// A commit position that the log will write with its next append or vote.
    unwritten: Option<LogId>,
    term: u64,
    /// The entries that are not purged.
    log: Vec<Entry>,
    purged: u64,
    /// All committed entries, from the first.
    committed: Vec<Entry>,
    applied: u64,
    view: MapView,
    appending: Vec<OneshotReceiverOf<TypeConfig, std::io::Result<()>>>,
}

/// Runs the script for a seed.
pub async fn record(seed: u64) -> Recorded {
    let mut random = StdRng::seed_from_u64(seed);
    let disk = SimDisk::new(seed);
    disk.record_commits();
    let (last, acks) = (Arc::<Mutex<Last>>::default(), Arc::default());
    let store: Arc<dyn Store> = Arc::new(Counting {
        inner: disk.store(),
        disk: disk.clone(),
        submitted: Arc::default(),
        last: Arc::clone(&last),
        acks: Arc::clone(&acks),
    });
    let node = NodeStore::in_memory(store);
    let mut actors = Vec::new();
    for id in [ShardId(1), ShardId(2)] {
        let mut actor = Actor::open(&node, id, &last).await;
        actor.vote().await;
        actors.push(actor);
    }
    for _ in 0..STEPS {
        let place = random.random_range(0..actors.len());
        actors[place].step(&mut random).await;
    }
    for actor in &mut actors {
        // A vote writes the pending commit position, so that nothing is left to write on drop.
        actor.vote().await;
    }
    drop(node);
    let histories: Vec<_> = actors
        .into_iter()
        .map(|actor| (actor.history, actor.changes))
        .collect();
    disk.closed().await;
    let histories = histories
        .into_iter()
        .map(|(history, changes)| history.after(changes))
        .collect();
    let acks = acks.lock().clone();
    Recorded {
        histories,
        commits: disk.recorded_commits(),
        acks,
    }
}

impl History {
    /// Adds the changes in the order in which they reached the disk: later batches can overtake a late one.
    fn after(mut self, changes: Vec<(Number, Change)>) -> Self {
        let number = |batch: Number| *batch.get().expect("everything was written");
        let changes = changes.into_iter().map(|(batch, change)| (number(batch), change));
        self.changes = changes.collect();
        self.changes.sort_by_key(|(batch, _)| *batch);
        self
    }
}

impl Actor {
    async fn open(node: &NodeStore, id: ShardId, last_batch: &Arc<Mutex<Last>>) -> Self {
        let opened = node.shard(id, Plane::Meta, Arc::new(Seen::default()));
        Self {
            shard: opened.await.unwrap(),
            history: History {
                id,
                changes: Vec::new(),
                states: vec![BTreeMap::new()],
            },
            last_batch: Arc::clone(last_batch),
            changes: Vec::new(),
            unwritten: None,
            term: 0,
            log: Vec::new(),
            purged: 0,
            committed: Vec::new(),
            applied: 0,
            view: MapView::new(Plane::Meta),
            appending: Vec::new(),
        }
    }

    async fn step(&mut self, random: &mut StdRng) {
        match random.random_range(0..100) {
            0..45 => {
                let entries = self.fresh(random, 4);
                self.append(entries).await;
            }
            45..50 => self.vote().await,
            50..57 => self.truncate(random).await,
            57..80 => self.commit(random).await,
            80..90 => self.purge(random).await,
            90..93 => self.install(random).await,
            _ => {
                // Wait until all appends are durable.
                for appended in self.appending.drain(..) {
                    appended.await.unwrap().unwrap();
                }
            }
        }
    }

    /// Records a change that was just submitted.
    fn note(&mut self, change: Change) {
        let batch = {
            let last = self.last_batch.lock();
            Arc::clone(match change {
                Change::Purge(_) => &last.of_all,
                _ => &last.of_logs,
            })
        };
        // A truncation or a purge does not write the commit position.
        if !matches!(change, Change::Truncate(_) | Change::Purge(_))
            && let Some(committed) = self.unwritten.take()
        {
            self.changes
                .push((Arc::clone(&batch), Change::Committed(committed)));
        }
        self.changes.push((batch, change));
    }

    fn last(&self) -> u64 {
        self.log.last().map_or(self.purged, |entry| entry.log_id.index)
    }

    fn committed(&self) -> u64 {
        self.committed.len() as u64
    }

    /// Up to `most` new entries of the current term that continue the log.
    fn fresh(&self, random: &mut StdRng, most: u64) -> Vec<Entry> {
        let count = random.random_range(1..=most);
        (self.last() + 1..=self.last() + count)
            .map(|index| {
                let name = format!("app{}", random.random_range(0..20));
                normal(self.term, index, put_app(&name, random.random_range(50..1_500)))
            })
            .collect()
    }

    async fn vote(&mut self) {
        self.term += 1;
        for vote in [Vote::new(self.term, 1), Vote::new_committed(self.term, 1)] {
            self.shard.log.save_vote(&vote).await.unwrap();
            self.note(Change::Vote(vote));
        }
    }

    async fn append(&mut self, entries: Vec<Entry>) {
        let (done, durable) = TypeConfig::oneshot();
        let flushed = IOFlushed::signal(done);
        self.shard.log.append(entries.clone(), flushed).await.unwrap();
        self.appending.push(durable);
        self.log.extend(entries.iter().cloned());
        self.note(Change::Append(entries));
    }

    /// A new leader replaces some of the uncommitted entries.
    async fn truncate(&mut self, random: &mut StdRng) {
        if self.last() == self.committed() {
            return;
        }
        self.vote().await;
        let keep = random.random_range(self.committed()..self.last());
        self.truncate_to(keep).await;
        let entries = self.fresh(random, 2);
        self.append(entries).await;
    }

    async fn truncate_to(&mut self, keep: u64) {
        self.log.retain(|entry| entry.log_id.index <= keep);
        let kept = self.log.last().map(|entry| entry.log_id);
        let kept = kept.or_else(|| keep.checked_sub(1).map(|at| self.committed[at as usize].log_id));
        self.shard.log.truncate_after(kept).await.unwrap();
        self.note(Change::Truncate(keep));
    }

    /// Commits more entries, whether or not they are durable here, and applies some of them.
    async fn commit(&mut self, random: &mut StdRng) {
        if self.last() > self.committed() {
            let upto = random.random_range(self.committed() + 1..=self.last());
            let behind = self.committed();
            let more: Vec<Entry> = self
                .log
                .iter()
                .filter(|entry| entry.log_id.index > behind && entry.log_id.index <= upto)
                .cloned()
                .collect();
            self.count_as_committed(&more);
            let committed = more[more.len() - 1].log_id;
            self.shard.log.save_committed(Some(committed)).await.unwrap();
            self.unwritten = Some(committed);
        }
        if self.committed() > self.applied {
            let upto = random.random_range(self.applied + 1..=self.committed());
            let entries = &self.committed[self.applied as usize..upto as usize];
            apply(&mut self.shard.state_machine, entries.to_vec())
                .await
                .unwrap();
            self.applied = upto;
        }
    }

    fn count_as_committed(&mut self, entries: &[Entry]) {
        for entry in entries {
            let openraft::EntryPayload::Normal(command) = &entry.payload else {
                panic!("the script appends commands alone");
            };
            self.view.apply(&command.0).unwrap();
            self.history.states.push(records(&self.view));
            self.committed.push(entry.clone());
        }
    }

    /// Builds a snapshot, and purges the log up to a random entry that it covers.
    async fn purge(&mut self, random: &mut StdRng) {
        if self.applied <= self.purged {
            return;
        }
        let snapshot = build(&mut self.shard).await;
        let built = snapshot.meta.last_log_id.unwrap().index;
        assert_eq!(built, self.applied, "a snapshot waits until the state is durable");
        let upto = random.random_range(self.purged + 1..=built);
        self.purge_to(self.committed[upto as usize - 1].log_id).await;
    }

    async fn purge_to(&mut self, upto: LogId) {
        self.shard.log.purge(upto).await.unwrap();
        self.note(Change::Purge(upto));
        self.log.retain(|entry| entry.log_id.index > upto.index);
        self.purged = upto.index;
    }

    /// Installs a snapshot that is ahead of this replica, from a leader of a later term.
    async fn install(&mut self, random: &mut StdRng) {
        self.vote().await;
        if self.last() > self.committed() {
            self.truncate_to(self.committed()).await;
        }
        let more = self.fresh(random, 30);
        self.count_as_committed(&more);
        let disk = SimDisk::new(random.random());
        let donor = NodeStore::in_memory(disk.store());
        let opened = donor.shard(self.history.id, Plane::Meta, Arc::new(Seen::default()));
        let mut donor = opened.await.unwrap();
        apply(&mut donor.state_machine, self.committed.clone())
            .await
            .unwrap();
        let spooled = build(&mut donor).await.snapshot.spool().await.unwrap();
        let (mut chunks, mut receiver) = (spooled.chunks(), self.shard.reader.receive_snapshot().unwrap());
        while let Some(chunk) = chunks.next().await.unwrap() {
            receiver.write(chunk).await.unwrap();
        }
        let Snapshot { meta, snapshot } = receiver.finish().await.unwrap();
        let machine = &mut self.shard.state_machine;
        machine.install_snapshot(&meta, snapshot).await.unwrap();
        self.applied = self.committed();
        self.purge_to(log_id(self.term, self.applied)).await;
    }
}

async fn build(shard: &mut Shard) -> Snapshot {
    let builder = shard.state_machine.try_create_snapshot_builder(true).await;
    builder.unwrap().build_snapshot().await.unwrap()
}
