//! What the writer writes to: the journal, and after it LMDB.
//!
//! ```text
//! round ─► journal, synced ─► readers see it ─► after a second: LMDB, all changed keys in one commit
//!    └───► LMDB at once, after all that is in the journal: rounds that are large, and stores of the first level
//! late changes ─► when the rounds before them are synced: memory ─► LMDB, after these rounds
//! ```
//!
//! Releases that know only the first [level](Level) know no journal. They refuse a folder of a later one.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bytes::Bytes;
use heed::{Env, RwTxn, WithoutTls};
use parking_lot::{Condvar, Mutex};
use throng_protocol::model::Level;

use super::reads::HeedReads;
use super::wal_position::Written;
use super::{Db, JOURNALED, Tables, failure, full, wal_position};
use crate::store::folder::Folder;
use crate::store::group_commit::Medium;
use crate::store::{FailureKind, LateChanges, OnDurable, Op, StoreFailure, Table, closed};
use crate::wal::Journal;
use crate::wal::memtable::{Change, Layer, Unwritten};

/// How long changes are in the journal alone. What changes often is written to LMDB once in that time; a restart reads no more
/// than that again.
const WRITTEN_AFTER: Duration = Duration::from_secs(1);

/// Bytes of changes that are written to LMDB without waiting longer: some 50 ms of work.
const WRITTEN_AT: usize = 8 * 1024 * 1024;

/// Bytes of changes at which rounds wait for LMDB: a disk that is this far behind gets no quicker by more.
const AHEAD_MAX: usize = 4 * WRITTEN_AT;

/// Bytes of a round that the journal takes: larger ones would only be written twice.
const ROUND_MAX: usize = 1024 * 1024;

/// Keys that a removed range may have for it: a Raft log is cut in steps of 256 entries.
const RANGE_MAX: usize = 1_024;

/// Calls somebody who waits, with what has come of it.
type Calls = Box<dyn Fn(OnDurable, Result<(), StoreFailure>) + Send + Sync>;

/// LMDB and the journal, for the writer, readers, and the thread that brings changes from one to the other.
pub(super) struct Disk {
    env: Env<WithoutTls>,
    tables: Tables,
    /// Changes that only the journal has.
    unwritten: Unwritten,
    journal: Mutex<Option<Numbered>>,
    /// Whether there is one: it is locked while the disk syncs, for which nobody else may wait.
    journaled: AtomicBool,
    progress: Mutex<Progress>,
    changed: Condvar,
    /// Has the writer fail.
    fails: OnceLock<Box<dyn Fn(StoreFailure) + Send + Sync>>,
    /// Has the writer call somebody who waits. On the thread here, whoever drops the last handle of the store would wait for itself.
    calls: OnceLock<Calls>,
    // Others may have it when the environment is closed.
    folder: Folder,
}

/// The journal and the last round, also where LMDB got it at once.
struct Numbered {
    journal: Journal,
    last: Written,
    /// Where LMDB says up to which round it has everything.
    table: Db,
}

/// How far LMDB is.
#[derive(Default)]
struct Progress {
    /// Since when, and how many bytes, only the journal has.
    since: Option<Instant>,
    bytes: usize,
    /// The last round that LMDB has.
    written: u64,
    /// Changes that are in no journal, with who waits for them.
    late: Vec<(LateChanges, OnDurable)>,
    /// How many of these there were, and how many LMDB has.
    late_come: u64,
    late_written: u64,
    /// Somebody waits for LMDB.
    asked: bool,
    closes: bool,
    failure: Option<StoreFailure>,
}

impl Disk {
    pub fn new(env: Env<WithoutTls>, tables: Tables, folder: Folder) -> io::Result<Self> {
        let disk = Self {
            env,
            tables,
            unwritten: Unwritten::default(),
            journal: Mutex::default(),
            journaled: AtomicBool::default(),
            progress: Mutex::default(),
            changed: Condvar::new(),
            fails: OnceLock::new(),
            calls: OnceLock::new(),
            folder,
        };
        disk.begin_journal()?;
        Ok(disk)
    }

    /// Begins a journal if the folder may have one. LMDB has everything.
    fn begin_journal(&self) -> io::Result<()> {
        let mut journal = self.journal.lock();
        if journal.is_none() && self.folder.level() >= JOURNALED {
            let (table, last) = wal_position::open(&self.env).map_err(io::Error::other)?;
            self.progress.lock().written = last.round;
            *journal = Some(Numbered {
                journal: Journal::open(self.folder.dir(), last.mark)?,
                last,
                table,
            });
            self.journaled.store(true, Ordering::Release);
        }
        Ok(())
    }

    pub fn folder(&self) -> &Folder {
        &self.folder
    }

    pub fn env(&self) -> &Env<WithoutTls> {
        &self.env
    }

    /// Sets what is called when the disk fails by itself.
    pub fn on_failure(&self, fails: impl Fn(StoreFailure) + Send + Sync + 'static) {
        let _ = self.fails.set(Box::new(fails));
        if let Some(failure) = self.failure() {
            self.fail(failure);
        }
    }

    /// Sets what calls those who wait for late changes.
    pub fn on_written(&self, calls: impl Fn(OnDurable, Result<(), StoreFailure>) + Send + Sync + 'static) {
        let _ = self.calls.set(Box::new(calls));
    }

    fn call(&self, on_durable: OnDurable, result: Result<(), StoreFailure>) {
        if let Some(calls) = self.calls.get() {
            calls(on_durable, result);
        }
    }

    /// Whether late changes can wait here.
    pub fn has_journal(&self) -> bool {
        self.journaled.load(Ordering::Acquire)
    }

    /// Takes changes that LMDB gets with its next commit. Everything that was submitted before them is in the journal.
    pub fn add_late(&self, changes: LateChanges, on_durable: OnDurable) {
        let mut progress = self.progress.lock();
        if let Some(failure) = progress.failure.clone() {
            drop(progress);
            return on_durable(Err(failure));
        }
        progress.bytes += changes.bytes;
        progress.late.push((changes, on_durable));
        progress.late_come += 1;
        self.note_changes(&mut progress);
    }

    /// Has LMDB get what is there.
    pub fn hasten(&self) {
        let mut progress = self.progress.lock();
        progress.asked |= progress.since.is_some();
        self.changed.notify_all();
    }

    fn failure(&self) -> Option<StoreFailure> {
        self.progress.lock().failure.clone()
    }

    /// Writes nothing more to LMDB.
    pub fn fail(&self, failure: StoreFailure) {
        let first = self.progress.lock().failure.get_or_insert(failure).clone();
        self.changed.notify_all();
        if let Some(fails) = self.fails.get() {
            fails(first);
        }
    }

    /// Begins to read.
    pub fn reads(&self) -> Result<HeedReads<'_>, StoreFailure> {
        let (unwritten, txn) = self.unwritten.view(|| self.env.read_txn());
        Ok(HeedReads {
            txn: txn.map_err(|error| failure(&error))?,
            tables: self.tables,
            unwritten,
        })
    }

    /// Waits until LMDB has everything that is durable now. After a failure it may lack late changes, which can be made again.
    pub fn settle(&self) -> Result<(), StoreFailure> {
        let last = self
            .journal
            .lock()
            .as_ref()
            .map_or(0, |journal| journal.last.round);
        let mut progress = self.progress.lock();
        let late = progress.late_come;
        while progress.written < last || (progress.late_written < late && progress.failure.is_none()) {
            if let Some(failure) = &progress.failure {
                return Err(failure.clone());
            }
            progress.asked = true;
            self.changed.notify_all();
            self.changed.wait(&mut progress);
        }
        Ok(())
    }

    fn write(&self, ops: &[&Op]) -> Result<(), StoreFailure> {
        ops.iter().try_for_each(|op| op.check())?;
        let bytes: usize = ops.iter().map(|op| op.bytes()).sum();
        self.wait_for_lmdb()?;
        let removed = match bytes <= ROUND_MAX && self.journal.lock().is_some() {
            true => self.removed(ops)?,
            false => None,
        };
        let mut journal = self.journal.lock();
        let (Some(removed), Some(Numbered { journal, last, .. })) = (removed, &mut *journal) else {
            drop(journal);
            return self.write_through(ops);
        };
        let written = journal.write(last.round + 1, ops);
        written.map_err(|error| match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => full::failure(&error),
            _ => StoreFailure::new(FailureKind::Io, format!("writing the journal: {error}")),
        })?;
        last.round += 1;
        self.unwritten.add(last.round, changes(ops, removed));
        let mut progress = self.progress.lock();
        progress.bytes += bytes;
        self.note_changes(&mut progress);
        Ok(())
    }

    /// There is more for LMDB.
    fn note_changes(&self, progress: &mut Progress) {
        let is_first = progress.since.is_none();
        progress.since.get_or_insert_with(Instant::now);
        if is_first || progress.bytes >= WRITTEN_AT {
            self.changed.notify_all();
        }
    }

    /// Waits while the journal is too far ahead.
    fn wait_for_lmdb(&self) -> Result<(), StoreFailure> {
        let mut progress = self.progress.lock();
        while progress.failure.is_none() && progress.bytes >= AHEAD_MAX {
            self.changed.wait(&mut progress);
        }
        progress.failure.clone().map_or(Ok(()), Err)
    }

    /// The keys in ranges that a round removes, those of each range for itself; `None` if there are too many for the journal.
    fn removed(&self, ops: &[&Op]) -> Result<Option<Vec<Vec<Bytes>>>, StoreFailure> {
        let mut removed = Vec::new();
        for (place, op) in ops.iter().enumerate() {
            let Op::DeleteRange { table, from, to } = op else {
                continue;
            };
            let Some(before) = self.reads()?.keys(*table, from, to, RANGE_MAX)? else {
                return Ok(None);
            };
            let of_round = ops[..place].iter().filter_map(|op| match op {
                Op::Put { table: of, key, .. } if of == table && from <= key && key < to => Some(key.clone()),
                _ => None,
            });
            removed.push(before.into_iter().chain(of_round).collect());
        }
        Ok(Some(removed))
    }

    /// Writes a round to LMDB, after everything before it.
    fn write_through(&self, ops: &[&Op]) -> Result<(), StoreFailure> {
        self.settle()?;
        // Late changes may have failed, which does not matter to a copy.
        if let Some(failure) = self.failure() {
            return Err(failure);
        }
        let mut journal = self.journal.lock();
        let next = journal.as_ref().map(|journal| {
            let round = journal.last.round + 1;
            (
                journal.table,
                Written {
                    round,
                    ..journal.last
                },
            )
        });
        self.commit(next, |txn| {
            ops.iter().try_for_each(|op| self.tables.change(txn, op))
        })?;
        if let (Some(numbered), Some((_, next))) = (&mut *journal, next) {
            numbered.last = next;
            numbered.journal.begin_anew();
            self.progress.lock().written = next.round;
        }
        Ok(())
    }

    /// Writes to LMDB what only the journal has.
    fn write_back(&self) -> Result<(), StoreFailure> {
        let (layer, table, last, late) = {
            let mut journal = self.journal.lock();
            let Some(numbered) = &mut *journal else {
                return Ok(());
            };
            let mut progress = self.progress.lock();
            (progress.since, progress.bytes, progress.asked) = (None, 0, false);
            // There is room for further rounds.
            self.changed.notify_all();
            numbered.journal.turn();
            let late = std::mem::take(&mut progress.late);
            (self.unwritten.turn(), numbered.table, numbered.last, late)
        };
        let written = self.commit(Some((table, last)), |txn| self.put_all(txn, &layer));
        if written.is_ok() {
            self.unwritten.written();
            self.progress.lock().written = last.round;
            self.changed.notify_all();
        }
        // By itself: who reads between a commit and the end of its layer sees the layer over what LMDB has, and must not see older
        // records among newer ones.
        let (changes, waiting): (Vec<_>, Vec<_>) = late.into_iter().unzip();
        let written = written.and_then(|()| self.write_late(changes));
        for on_durable in waiting {
            self.call(on_durable, written.clone());
        }
        written
    }

    fn write_late(&self, all: Vec<LateChanges>) -> Result<(), StoreFailure> {
        let count = all.len() as u64;
        if count > 0 {
            self.commit(None, |txn| {
                let mut batches = all.into_iter().map(LateChanges::make);
                batches
                    .try_for_each(|batch| batch.ops().iter().try_for_each(|op| self.tables.change(txn, op)))
            })?;
            self.progress.lock().late_written += count;
            self.changed.notify_all();
        }
        Ok(())
    }

    fn put_all(&self, txn: &mut RwTxn<'_>, layer: &Layer) -> heed::Result<()> {
        layer.each(|table: Table, key, value| match value {
            Some(value) => self.tables.of(table).put(txn, key, value),
            None => self.tables.of(table).delete(txn, key).map(drop),
        })
    }

    fn commit(
        &self,
        written: Option<(Db, Written)>,
        change: impl FnOnce(&mut RwTxn<'_>) -> heed::Result<()>,
    ) -> Result<(), StoreFailure> {
        let committed = self.env.write_txn().and_then(|mut txn| {
            change(&mut txn)?;
            if let Some((table, written)) = written {
                wal_position::put(&mut txn, &table, written)?;
            }
            txn.commit()
        });
        committed.map_err(|error| match full::behind(&error, self.env.path()) {
            Some(why) => full::failure(&why),
            None => failure(&error),
        })
    }

    /// Brings changes to LMDB until the store is closed, or fails.
    fn run(&self) {
        while self.is_due() {
            if let Err(failure) = self.write_back() {
                // Whoever waits for the rounds that are missing now never goes on.
                self.fail(failure);
            }
        }
        let (late, failure) = {
            let mut progress = self.progress.lock();
            (std::mem::take(&mut progress.late), progress.failure.clone())
        };
        for (_, on_durable) in late {
            self.call(on_durable, Err(failure.clone().unwrap_or_else(closed)));
        }
    }

    /// Waits until there is something to bring; `false` at the end.
    fn is_due(&self) -> bool {
        let mut progress = self.progress.lock();
        loop {
            if progress.failure.is_some() {
                return false;
            }
            let Some(since) = progress.since else {
                if progress.closes {
                    return false;
                }
                self.changed.wait(&mut progress);
                continue;
            };
            let due = since + WRITTEN_AFTER;
            let is_due = progress.asked || progress.closes || progress.bytes >= WRITTEN_AT;
            if is_due || self.changed.wait_until(&mut progress, due).timed_out() {
                return true;
            }
        }
    }
}

/// What a round does to each key, with the keys in the ranges that it removes.
fn changes(ops: &[&Op], removed: Vec<Vec<Bytes>>) -> impl Iterator<Item = Change> {
    let mut removed = removed.into_iter();
    ops.iter().flat_map(move |op| {
        let (one, range) = match op {
            Op::Put { table, key, value } => (Some((*table, key.clone(), Some(value.clone()))), None),
            Op::Delete { table, key } => (Some((*table, key.clone(), None)), None),
            Op::DeleteRange { table, .. } => (None, removed.next().map(|keys| (*table, keys))),
        };
        let range = range
            .into_iter()
            .flat_map(|(table, keys)| keys.into_iter().map(move |key| (table, key, None)));
        one.into_iter().chain(range)
    })
}

/// On the thread that writes to LMDB: if that panics, the store fails, since whoever waits for LMDB would wait for ever.
struct FailsOnPanic<'a>(&'a Disk);

impl Drop for FailsOnPanic<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            let reason = "the thread that writes to LMDB has panicked";
            self.0.fail(StoreFailure::new(FailureKind::Io, reason));
        }
    }
}

/// The writer's end of a disk.
pub(super) struct HeedMedium {
    disk: Arc<Disk>,
    back: Option<JoinHandle<()>>,
    /// Changes of the last round: the next one has about as many.
    ops: usize,
}

impl HeedMedium {
    /// Starts the thread that brings changes from the journal to LMDB.
    pub fn spawn(disk: Arc<Disk>) -> io::Result<Self> {
        let back = thread::Builder::new().name("throng-pages".to_owned()).spawn({
            let disk = Arc::clone(&disk);
            move || {
                let _told = FailsOnPanic(&disk);
                disk.run();
            }
        })?;
        Ok(Self {
            disk,
            back: Some(back),
            ops: 0,
        })
    }
}

impl Medium for HeedMedium {
    fn hold(&mut self, level: Level) -> Result<(), StoreFailure> {
        let held = self.disk.folder.hold(level);
        held.and_then(|()| self.disk.begin_journal()).map_err(|error| {
            let kind = match error.kind() {
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => FailureKind::Full,
                _ => FailureKind::Io,
            };
            StoreFailure::new(kind, format!("its format cannot be raised to {level}: {error}"))
        })
    }

    fn commit(&mut self, ops: &mut dyn Iterator<Item = &Op>) -> Result<(), StoreFailure> {
        let mut all: Vec<&Op> = Vec::with_capacity(self.ops);
        all.extend(ops);
        self.ops = all.len().next_power_of_two();
        match all.is_empty() {
            true => Ok(()),
            false => self.disk.write(&all),
        }
    }
}

impl Drop for HeedMedium {
    fn drop(&mut self) {
        self.disk.progress.lock().closes = true;
        self.disk.changed.notify_all();
        if self.back.take().is_some_and(|back| back.join().is_err()) {
            tracing::error!(
                "the thread that writes to LMDB has panicked: the journal keeps what is missing there"
            );
        }
    }
}
