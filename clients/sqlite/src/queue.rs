//! The write-behind queue and its writer thread.
//!
//! It uses the standard library's locks: parking_lot lists waiting threads in a global table, where the entry of the
//! parent's writer would dangle after a `fork`.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rusqlite::{Connection, TransactionBehavior};
use throng_client::{
    AnnotationMap, ChannelId, ChannelList, Epoch, GroupId, Page, Place, Seq, Stale, StoreError,
};

use crate::{channels, failed, schema};

/// How long the writer waits to collect jobs before it writes them, so that it wakes at most ten times a second for a busy channel.
const BATCH_DELAY: Duration = Duration::from_millis(100);

/// The capacity of the queue. If the disk is too slow, further jobs are dropped, and their entries are fetched again when needed.
const JOBS_MAX: usize = 4_096;

/// The maximum number of jobs per transaction, which bounds how long a send waits for the connection.
const BATCH_MAX: usize = 64;

/// The pause after a failed write, as when another process has locked the file or the disk is full.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// A deferred write.
#[derive(Debug)]
pub enum Job {
    Position(Place),
    /// A page of entries, or with `stale` the changed messages of that range.
    Page {
        group: GroupId,
        channel: ChannelId,
        stale: Option<Stale>,
        page: Page,
        /// `None` if the caller has dropped them.
        annotations: Option<AnnotationMap>,
    },
    Hidden {
        group: GroupId,
        channel: ChannelId,
        epoch: Epoch,
        seqs: Vec<Seq>,
    },
}

#[derive(Default)]
struct Waiting {
    jobs: VecDeque<Job>,
    /// The newest channel list, which replaces any unwritten one.
    list: Option<ChannelList>,
    is_closed: bool,
}

impl Waiting {
    fn is_empty(&self) -> bool {
        self.jobs.is_empty() && self.list.is_none()
    }
}

/// The connection and its pending writes. Only the holder of the connection dequeues jobs, so they are written in order.
pub struct Queue {
    connection: Mutex<Connection>,
    /// Held while waiting for the connection, so that the writer cannot take it back ahead of a sender.
    turnstile: Mutex<()>,
    waiting: Mutex<Waiting>,
    changed: Condvar,
}

impl Queue {
    pub fn new(connection: Connection) -> Self {
        Self {
            connection: Mutex::new(connection),
            turnstile: Mutex::default(),
            waiting: Mutex::default(),
            changed: Condvar::new(),
        }
    }

    pub fn push(&self, job: Job) {
        let mut waiting = lock(&self.waiting);
        if waiting.jobs.len() < JOBS_MAX {
            waiting.jobs.push_back(job);
            self.changed.notify_one();
        }
    }

    /// Writes the pending jobs and then `job` before returning. If that fails, the writer thread retries, unless a full queue has
    /// dropped `job`.
    pub fn write_through(&self, job: Job) -> Result<(), StoreError> {
        // Makes room first: a full queue drops jobs.
        let flushed = self.with(|_| Ok(()));
        self.push(job);
        flushed.and_then(|()| self.with(|_| Ok(())))
    }

    pub fn connection(&self) -> MutexGuard<'_, Connection> {
        let _turn = lock(&self.turnstile);
        lock(&self.connection)
    }

    pub fn put_list(&self, list: ChannelList) {
        lock(&self.waiting).list = Some(list);
        self.changed.notify_one();
    }

    /// Makes the writer thread flush the queue and exit.
    pub fn close(&self) {
        lock(&self.waiting).is_closed = true;
        self.changed.notify_one();
    }

    /// The writer thread's loop.
    pub fn run(&self) {
        let mut failed = false;
        loop {
            let is_closed = {
                let is_idle = |waiting: &mut Waiting| waiting.is_empty() && !waiting.is_closed;
                let waiting = self.changed.wait_while(lock(&self.waiting), is_idle);
                let waiting = waiting.unwrap_or_else(PoisonError::into_inner);
                let pause = if failed { RETRY_PAUSE } else { BATCH_DELAY };
                let waited = self
                    .changed
                    .wait_timeout_while(waiting, pause, |waiting| !waiting.is_closed);
                let (waiting, _) = waited.unwrap_or_else(PoisonError::into_inner);
                waiting.is_closed
            };
            let written = loop {
                // Releases the connection after each transaction, so that other threads get a turn.
                let written = self.write_batch(&mut self.connection());
                if !matches!(written, Ok(true)) {
                    break written;
                }
            };
            if let (false, Err(error)) = (failed, &written) {
                tracing::warn!(%error, "cannot write to the local store; retrying");
            }
            failed = written.is_err();
            if is_closed {
                return;
            }
        }
    }

    /// Writes one batch in a transaction, and requeues it on failure. Returns `false` if nothing was pending.
    fn write_batch(&self, connection: &mut Connection) -> Result<bool, StoreError> {
        let (jobs, list) = {
            let mut waiting = lock(&self.waiting);
            let count = waiting.jobs.len().min(BATCH_MAX);
            let jobs: Vec<Job> = waiting.jobs.drain(..count).collect();
            (jobs, waiting.list.take())
        };
        if jobs.is_empty() && list.is_none() {
            return Ok(false);
        }
        let written = write(connection, &jobs, list.as_ref());
        if written.is_err() {
            let mut waiting = lock(&self.waiting);
            jobs.into_iter()
                .rev()
                .for_each(|job| waiting.jobs.push_front(job));
            waiting.list = waiting.list.take().or(list);
        }
        written.map(|()| true)
    }

    /// Flushes the queue, and then runs `work` on the connection.
    pub fn with<T>(&self, work: impl FnOnce(&Connection) -> Result<T, StoreError>) -> Result<T, StoreError> {
        let mut connection = self.connection();
        while self.write_batch(&mut connection)? {}
        work(&connection)
    }

    /// Runs `work` on the connection, ahead of the pending jobs.
    pub fn at_once<T>(
        &self,
        work: impl FnOnce(&Connection) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        work(&self.connection())
    }
}

/// Ignores poisoning: a panic rolls back the open transaction, so the database stays consistent.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Writes jobs and the channel list in one transaction.
fn write(connection: &mut Connection, jobs: &[Job], list: Option<&ChannelList>) -> Result<(), StoreError> {
    // A deferred transaction that starts with a read would fail with `SQLITE_BUSY` instead of waiting for another process.
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate);
    let transaction = transaction.map_err(failed)?;
    for job in jobs {
        channels::write(&transaction, job)?;
    }
    list.map_or(Ok(()), |list| schema::save_list(&transaction, list))?;
    transaction.commit().map_err(failed)
}
