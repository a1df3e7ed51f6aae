//! The sealer: moves a replica's old records into [segments](crate::store::segments), and compacts, deletes and scrubs those.
//!
//! No step changes what a read returns, so each replica seals on its own. A step has this order:
//!
//! 1. The [flush log](super::flush_log) keeps every flush that is not durable yet, or starts from now on.
//! 2. One read transaction yields the new blocks.
//! 3. Their segment and its directory entry are fsynced.
//! 4. One late batch, in order with the flushes, changes the index and deletes the merged records. It spares the keys of the logged
//!    flushes, whose newer values keep hiding the blocks.
//! 5. Once that batch is durable, and all earlier readers have ended, the segments without live blocks are deleted.
//!
//! A crash therefore leaves at most files to which nothing refers. After a start, an error, a cancelled step or a snapshot transfer, the
//! sealer flushes the store and derives its state from the index again; only then does it delete such files.

mod agenda;
mod commit;
mod ledger;
mod rewrite;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::{OwnedMutexGuard, oneshot};
use tokio::time::Instant;

use self::agenda::Agenda;
use self::ledger::{Ledger, live_blocks};
use self::rewrite::{Plan, Policy, io_failure};
use super::ShardState;
use crate::log::{decode_meta, load_meta};
use crate::raft::types::Applied;
use crate::store::block::BLOCK_BYTES;
use crate::store::keys::{self, Meta};
use crate::store::metrics::SealerStatus;
use crate::store::sealed::{ReadError, SEALED_FORMAT, STAGED, StateReads, prefix_end};
use crate::store::segments::{SEGMENT_BYTES, SegmentId, Segments};
use crate::store::spool::Spool;
use crate::store::{Batch, Table, closed, flush, submit_and_wait};

/// The pause of a sealer without work, and of one that expects a large flush.
const IDLE: Duration = Duration::from_secs(1);
const FLUSH_POLL: Duration = Duration::from_millis(50);

/// The first and the longest pause after a failed step.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// The time for which a starting replica has the disk to itself before the first sweep; at most an eighth of the sealing age.
const STARTUP_DELAY: Duration = Duration::from_secs(10);

/// The bytes that wait for the sealer before imports have to wait too: a fraction of the sealed history, within these bounds. They
/// limit the growth of LMDB's file, which never shrinks.
const BACKLOG_BYTES: (u64, u64) = (4 * 1024 * 1024, 8 * 1024 * 1024);
const BACKLOG_DIVISOR: u64 = 64;

/// The free disk space below which only removals are sealed.
const RESERVE_BYTES: u64 = 64 * 1024 * 1024;

/// How long the blocks of an interrupted snapshot transfer wait for the next attempt.
const STAGED_LIFETIME: Duration = Duration::from_secs(15 * 60);

/// The usual compression ratio of history, by which a step reads enough for one segment.
const COMPRESSION_RATIO: usize = 3;

/// The mean size of a block and of a segment on a simulated disk, so that a short run has many.
const SIMULATED_SIZES: (usize, usize) = (512, 4_096);

/// The settings of a step.
#[derive(Debug, Clone, Copy)]
pub struct SealOptions {
    /// The age at which an entry is sealed.
    pub seal_after: Duration,
    /// The rate at which records and blocks are read.
    pub bytes_per_second: u64,
    /// The time after which a segment with removed records is rewritten.
    pub purge_after: Duration,
    /// The time in which every segment is checked once.
    pub scrub_interval: Duration,
    /// The mean size of a block before compression.
    pub block_bytes: usize,
    pub segment_bytes: usize,
}

impl Default for SealOptions {
    fn default() -> Self {
        Self {
            // A day more than the idempotency window, at whose end an entry is read once more.
            seal_after: Duration::from_secs(3 * 86_400),
            bytes_per_second: 32 * 1024 * 1024,
            purge_after: Duration::from_secs(3_600),
            scrub_interval: Duration::from_secs(7 * 86_400),
            block_bytes: BLOCK_BYTES,
            segment_bytes: SEGMENT_BYTES,
        }
    }
}

/// Keeps the sealer from changing the index and from deleting segments, until it is dropped.
#[derive(Debug)]
pub(crate) struct SealerPause {
    _guard: OwnedMutexGuard<bool>,
}

impl ShardState {
    /// Waits until the sealer's writes are durable, and pauses it. It reloads afterwards, and deletes the shard's segments to which
    /// neither the index nor a staged block of the current generation refers. The caller need not write purge marks.
    pub async fn pause_sealer(&self) -> io::Result<SealerPause> {
        let mut guard = Arc::clone(&self.maintenance).lock_owned().await;
        *guard = false;
        self.flush_log.lock().stop();
        flush(&*self.store).await?;
        Ok(SealerPause { _guard: guard })
    }

    /// Passes an import's buffered entries on to the sealer. Returns whether so many wait for it that the import should wait too.
    pub fn throttle_import(self: &Arc<Self>) -> bool {
        if !self.flush_log.lock().is_recording() {
            return false;
        }
        let (least, most) = BACKLOG_BYTES;
        let limit = (self.sealer_status().segment_bytes / BACKLOG_DIVISOR).clamp(least, most) as usize;
        // One half is sealed while the other is imported.
        if self.live.read().buffered_bytes >= limit / 2 {
            self.start_flush();
            self.store.hasten();
        }
        self.flush_log.lock().bytes() + self.sealing_backlog.load(Ordering::Relaxed) >= limit
    }

    fn sealer_status(&self) -> SealerStatus {
        let replicas = self.store.metrics().sealing.replicas.lock();
        replicas.get(&self.shard).copied().unwrap_or_default()
    }
}

/// The sealer of one replica. There must be only one.
#[derive(Debug)]
pub struct Sealer {
    state: Arc<ShardState>,
    generation: u32,
    ledger: Ledger,
    started_at: Instant,
    /// When a load has last found newly staged blocks.
    staged_at: Instant,
    /// When a step has last had much to do.
    busy_at: Option<Instant>,
    agenda: Agenda,
    /// The segments to delete, each with the last epoch whose readers may use it.
    obsolete: BTreeMap<u64, u64>,
    /// The last segment that was scrubbed, and when.
    scrubbed: (Option<u64>, Instant),
    oldest_mark_ms: Option<u64>,
    may_grow: bool,
    retry_delay: Duration,
}

type Job<T> = Box<dyn FnOnce(&StateReads<'_>, &dyn Segments) -> Result<T, ReadError> + Send>;

impl Sealer {
    pub(crate) fn new(state: Arc<ShardState>) -> Self {
        Self {
            state,
            generation: 0,
            ledger: Ledger::default(),
            started_at: Instant::now(),
            staged_at: Instant::now(),
            busy_at: None,
            agenda: Agenda::default(),
            obsolete: BTreeMap::new(),
            scrubbed: (None, Instant::now()),
            oldest_mark_ms: None,
            may_grow: true,
            retry_delay: RETRY_DELAYS.0,
        }
    }

    /// The state after the last step.
    pub fn status(&self) -> SealerStatus {
        self.state.sealer_status()
    }

    /// Does a bounded amount of work, and returns the pause before the next call. Below cluster version 5, it only deletes
    /// the remains of snapshot transfers. Corruption stops the replica; any other error is logged, and retried by later calls.
    pub fn step(&mut self, options: &SealOptions, now_ms: u64) -> BoxFuture<'_, Duration> {
        let mut options = *options;
        if matches!(self.state.spool, Spool::Memory) {
            options.block_bytes = options.block_bytes.min(SIMULATED_SIZES.0);
            options.segment_bytes = options.segment_bytes.min(SIMULATED_SIZES.1);
        }
        Box::pin(async move {
            let Ok(mut is_loaded) = Arc::clone(&self.state.maintenance).try_lock_owned() else {
                self.publish(&options, now_ms, false);
                return IDLE;
            };
            let is_recording = self.state.flush_log.lock().is_recording();
            let may_seal = is_recording || self.may_seal();
            if self.state.health.reason().is_some() || !(may_seal || self.has_files()) {
                return IDLE;
            }
            let started = Instant::now();
            // An error or a cancellation leaves it false.
            let was_loaded = std::mem::replace(&mut *is_loaded, false);
            let result = match may_seal {
                true => self.run(!(was_loaded && is_recording), &options, now_ms).await,
                false => self.clean_up(!was_loaded).await.map(|()| 0),
            };
            *is_loaded = result.is_ok();
            self.publish(&options, now_ms, result != Ok(0));
            match result {
                Ok(0) if self.expects_flush(&options) => FLUSH_POLL,
                Ok(0) if !self.agenda.has_ranges() => IDLE,
                Ok(bytes) => {
                    self.retry_delay = RETRY_DELAYS.0;
                    if bytes > options.segment_bytes / 4 {
                        self.busy_at = Some(Instant::now());
                    }
                    let cost = Duration::from_secs_f64(bytes as f64 / options.bytes_per_second.max(1) as f64);
                    cost.saturating_sub(started.elapsed())
                }
                Err(error) => self.on_error(&error),
            }
        })
    }

    /// Whether a large flush is under way, or an import is likely to cause one.
    fn expects_flush(&self, options: &SealOptions) -> bool {
        self.state.flush_log.lock().bytes() > options.segment_bytes / 4
            || self.busy_at.is_some_and(|at| at.elapsed() < IDLE)
    }

    fn may_seal(&self) -> bool {
        let store = &self.state.store;
        store.segments().is_some()
            && store.level() >= SEALED_FORMAT
            && self.state.level().is_ok_and(|level| level >= SEALED_FORMAT)
    }

    fn has_files(&self) -> bool {
        let store = &self.state.store;
        store.level() >= SEALED_FORMAT
            && store
                .segments()
                .is_some_and(|segments| !segments.list(self.state.shard).is_empty())
    }

    fn on_error(&mut self, error: &ReadError) -> Duration {
        let state = &self.state;
        state
            .store
            .metrics()
            .sealing
            .errors
            .fetch_add(1, Ordering::Relaxed);
        match error {
            ReadError::Record(error) => drop(state.health.corrupt_record(&*state.store, error)),
            _ => tracing::warn!(shard = %state.shard, %error, "old history could not be sealed; retrying"),
        }
        let delay = self.retry_delay;
        self.retry_delay = (2 * delay).min(RETRY_DELAYS.1);
        delay
    }

    /// Returns the bytes of its work.
    async fn run(
        &mut self,
        needs_load: bool,
        options: &SealOptions,
        now_ms: u64,
    ) -> Result<usize, ReadError> {
        if needs_load {
            // Every later flush is logged and leaves tombstones, and every earlier one is durable after the load.
            self.state.flush_log.lock().restart();
            self.load().await?;
            self.complete_marks(now_ms).await?;
        }
        self.expire_staged().await?;
        let policy = Policy {
            now_ms,
            age_ms: millis(options.seal_after),
            block_bytes: options.block_bytes,
            budget: options.segment_bytes * COMPRESSION_RATIO,
            may_grow: true,
        };
        let durable = self.state.durable.load(Ordering::Acquire);
        while let Some(records) = { self.state.flush_log.lock().pop(durable) } {
            self.agenda.add(&records, &policy);
        }
        self.state
            .sealing_backlog
            .store(self.agenda.backlog_bytes(), Ordering::Relaxed);
        if !self.may_grow {
            self.check_space().await?;
        }
        let has_started = self.started_at.elapsed() >= STARTUP_DELAY.min(options.seal_after / 8);
        if has_started && self.agenda.start_sweep(options.seal_after) {
            self.find_obsolete();
        }
        // Also before sealing, which fails on a full disk.
        self.delete_obsolete().await?;
        let mut bytes = self.seal(policy).await?;
        // Compaction would only add files while a transfer keeps the earlier ones.
        if self.delete_obsolete().await? {
            let size = options.segment_bytes as u64;
            let mut victims =
                self.ledger
                    .purges(now_ms.saturating_sub(millis(options.purge_after)), now_ms, size);
            if victims.is_empty() && !self.agenda.has_ranges() {
                victims = self.ledger.compactions(size);
            }
            bytes += self.compact(victims, now_ms).await?;
        }
        Ok(bytes + self.scrub(options.scrub_interval, now_ms).await?)
    }

    /// The step of a replica that may not seal yet, such as an empty one whose first snapshot has not arrived completely.
    async fn clean_up(&mut self, needs_load: bool) -> Result<(), ReadError> {
        if needs_load {
            self.load().await?;
            self.find_obsolete();
        }
        self.expire_staged().await?;
        self.delete_obsolete().await.map(drop)
    }

    /// Runs blocking work on a view of the current generation. It holds no handle of the replica, which may stop meanwhile.
    async fn read<T: Send + 'static>(&self, job: Job<T>) -> Result<T, ReadError> {
        let (store, shard, generation) = (Arc::clone(&self.state.store), self.state.shard, self.generation);
        let (sender, result) = oneshot::channel();
        let work: Box<dyn FnOnce() -> io::Result<()> + Send> = Box::new(move || {
            let segments = store.segments().ok_or(io::ErrorKind::Unsupported)?;
            let mut job = Some((job, sender));
            Ok(store.read(&mut |reads| {
                if let Some((job, sender)) = job.take() {
                    let _ = sender.send(job(&StateReads::new(reads, shard, generation), segments));
                }
                Ok(())
            })?)
        });
        self.state
            .spool
            .run(work)
            .await
            .map_err(|error| io_failure(&error))?;
        result.await.map_err(|_| closed())?
    }

    async fn load(&mut self) -> Result<(), ReadError> {
        let state = Arc::clone(&self.state);
        flush(&*state.store).await?;
        self.generation = state.live.read().applied.generation;
        let stored = load_meta(&*state.store, &state.health, state.shard, Meta::Applied);
        let stored = stored.and_then(|stored| stored.map_or_else(|| Ok(Applied::default()), decode_meta));
        if stored.map_err(|error| io_failure(&error))?.generation != self.generation {
            return Err(io_failure(&io::Error::other(
                "the install of a snapshot was interrupted",
            )));
        }
        let shard = state.shard;
        let ledger = self
            .read(Box::new(move |state, segments| {
                Ledger::load(state, shard, &segments.list(shard))
            }))
            .await?;
        if ledger.staged != self.ledger.staged {
            self.staged_at = Instant::now();
        }
        (self.ledger, self.agenda) = (ledger, Agenda::default());
        self.obsolete.clear();
        Ok(())
    }

    /// Marks every segment with dead blocks, in a generation that came without purge marks.
    async fn complete_marks(&mut self, now_ms: u64) -> Result<(), ReadError> {
        if !self.ledger.has_all_marks && !self.ledger.segments.is_empty() {
            let sparse = self
                .ledger
                .segments
                .iter()
                .filter(|(_, segment)| segment.live_bytes < segment.bytes);
            let mut plan = Plan::default();
            plan.marks.extend(sparse.map(|(number, _)| *number));
            self.commit(plan, now_ms).await?;
        }
        Ok(())
    }

    /// Drops the blocks of an interrupted snapshot transfer once they are too old, or the disk is nearly full.
    async fn expire_staged(&mut self) -> Result<(), ReadError> {
        if self.ledger.staged.is_empty() {
            return Ok(());
        }
        self.check_space().await?;
        if self.may_grow && self.staged_at.elapsed() < STAGED_LIFETIME {
            return Ok(());
        }
        self.check_current()?;
        let [from, to] =
            [STAGED, prefix_end(STAGED)].map(|key| keys::state(self.state.shard, self.generation, &key));
        let mut batch = Batch::new();
        batch.delete_range(Table::State, from, to);
        submit_and_wait(&*self.state.store, batch).await?;
        self.ledger.staged.clear();
        self.find_obsolete();
        Ok(())
    }

    fn check_current(&self) -> Result<(), ReadError> {
        match self.state.flush_log.lock().is_retired {
            true => Err(closed().into()),
            false => Ok(()),
        }
    }

    /// Notes whether the disk has room to seal more, and resumes when it has again.
    async fn check_space(&mut self) -> Result<(), ReadError> {
        let may_grow = self
            .read(Box::new(|_, segments| Ok(segments.free_bytes() >= RESERVE_BYTES)))
            .await?;
        if !may_grow {
            self.state
                .store
                .metrics()
                .sealing
                .errors
                .fetch_add(1, Ordering::Relaxed);
        }
        match (std::mem::replace(&mut self.may_grow, may_grow), may_grow) {
            (true, false) => {
                tracing::warn!(shard = %self.state.shard, "the disk is nearly full; old history is not sealed until it has room")
            }
            (false, true) => self.agenda.request_sweep(),
            _ => {}
        }
        Ok(())
    }

    async fn seal(&mut self, policy: Policy) -> Result<usize, ReadError> {
        let Some(mut ranges) = self.agenda.take() else {
            return Ok(0);
        };
        self.check_space().await?;
        let may_grow = self.may_grow;
        let planned = self.read(Box::new(move |state, _| {
            Ok((
                rewrite::plan(state, Policy { may_grow, ..policy }, &mut ranges)?,
                ranges,
            ))
        }));
        let (plan, rest) = planned.await?;
        self.agenda.finish(rest, &plan);
        let (bytes, sealed, changed) = (
            plan.unsealed_bytes + plan.block_bytes,
            plan.sealed_records,
            plan.changed_records,
        );
        if plan.merged.is_empty() {
            return Ok(if self.agenda.has_ranges() { bytes } else { 0 });
        }
        self.commit(plan, policy.now_ms).await?;
        let metrics = &self.state.store.metrics().sealing;
        metrics.sealed_records.fetch_add(sealed, Ordering::Relaxed);
        metrics.changed_records.fetch_add(changed, Ordering::Relaxed);
        self.state
            .sealing_backlog
            .store(self.agenda.backlog_bytes(), Ordering::Relaxed);
        Ok(bytes)
    }

    /// Copies the live blocks of some segments into a new one.
    async fn compact(&mut self, victims: Vec<u64>, now_ms: u64) -> Result<usize, ReadError> {
        if victims.is_empty() {
            return Ok(0);
        }
        let (count, victims) = (victims.len() as u64, self.ledger.get_all(&victims));
        let planned = self.read(Box::new(move |state, _| {
            let mut plan = Plan::default();
            for victim in victims {
                for (block, frame) in live_blocks(state, victim)? {
                    plan.segment
                        .push(block.summary.clone(), &frame, block.superseded.clone());
                    plan.replaced.push(block);
                }
            }
            Ok(plan)
        }));
        let plan = planned.await?;
        let bytes = plan.segment.bytes();
        self.commit(plan, now_ms).await?;
        self.state
            .store
            .metrics()
            .sealing
            .segments_rewritten
            .fetch_add(count, Ordering::Relaxed);
        Ok(bytes)
    }

    /// Checks the next segment when its turn has come. The first one follows from the clock, so that restarts do not starve the others.
    async fn scrub(&mut self, interval: Duration, now_ms: u64) -> Result<usize, ReadError> {
        let (segments, (last, at)) = (&self.ledger.segments, self.scrubbed);
        if segments.is_empty() || at.elapsed() < interval.div_f64(segments.len() as f64) {
            return Ok(0);
        }
        let period = millis(interval).max(1);
        let next = match last {
            Some(last) => segments.range(last + 1..).next(),
            None => segments
                .iter()
                .nth((u128::from(now_ms % period) * segments.len() as u128 / u128::from(period)) as usize),
        };
        let Some((&number, &segment)) = next.or(segments.first_key_value()) else {
            return Ok(0);
        };
        let (shard, bytes) = (self.state.shard, segment.live_bytes);
        self.scrubbed = (Some(number), Instant::now());
        self.read(Box::new(move |state, segments| {
            segments.evict(SegmentId { shard, number });
            live_blocks(state, (number, segment)).map(drop)
        }))
        .await?;
        self.state
            .store
            .metrics()
            .sealing
            .scrubbed_bytes
            .fetch_add(bytes, Ordering::Relaxed);
        Ok(bytes as usize)
    }

    fn publish(&mut self, options: &SealOptions, now_ms: u64, has_worked: bool) {
        let (state, segments) = (&self.state, self.ledger.segments.values());
        let segment_bytes = segments.clone().map(|segment| segment.bytes).sum();
        // A rewritten segment counts until it is deleted.
        let earlier = self.oldest_mark_ms.filter(|_| !self.obsolete.is_empty());
        self.oldest_mark_ms = segments
            .filter_map(|segment| segment.marked_ms)
            .chain(earlier)
            .min();
        let marked_ms = self.oldest_mark_ms.unwrap_or(now_ms);
        let total = || state.store.shard_bytes()?.get(&state.shard).copied();
        let may_have_backlog = self.agenda.may_have_backlog() || !self.may_grow;
        let progress = may_have_backlog.then(total).flatten().and_then(|total| {
            let unsealed = total.saturating_sub(segment_bytes);
            let pending = (unsealed >= SealerStatus::BACKLOG_BYTES_MIN).then_some(0);
            self.agenda.progress(unsealed).or(pending)
        });
        let status = SealerStatus {
            segments: self.ledger.segments.len() as u64,
            segment_bytes,
            is_busy: has_worked || !self.agenda.is_settled() || !self.obsolete.is_empty(),
            progress,
            purge_overdue: Duration::from_millis(now_ms.saturating_sub(marked_ms))
                .saturating_sub(options.purge_after),
        };
        state
            .store
            .metrics()
            .sealing
            .replicas
            .lock()
            .insert(state.shard, status);
    }
}

impl Drop for Sealer {
    fn drop(&mut self) {
        let mut flushes = self.state.flush_log.lock();
        flushes.stop();
        if !flushes.is_retired {
            self.state
                .store
                .metrics()
                .sealing
                .replicas
                .lock()
                .remove(&self.state.shard);
        }
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
