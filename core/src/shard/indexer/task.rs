//! The task that writes one replica's search index.
//!
//! A round serves a batch of the channels that have just changed, a batch of the backlog, and a page of the sweep, so that none of them
//! starves another. The sweep compares all logs with all watermarks, and so finds whatever no notification has named.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use throng_protocol::cluster::Refusal;
use throng_protocol::ids::ChannelNumber;
use throng_search::{Batch, Document, Engine, EngineError, Scope, Selection, Update, Usage};
use throng_state::query::{self, IndexPlan, SearchWatermark, SearchedApps};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, sleep_until};

use super::{IndexState, WAITING_MAX, watermarks};
use crate::shard::replica::Replica;
use crate::shard::{ShardContext, while_leading};

/// How long changes are collected, so that they share a write.
const COALESCE: Duration = Duration::from_millis(200);

/// The same after a write of [`BUSY_ENTRIES`]. A write costs a page or two for each of its channels, however few messages that has.
const BUSY_COALESCE: Duration = Duration::from_millis(700);
const BUSY_ENTRIES: usize = 512;

/// The entries per read of the store, which blocks the shard's `apply`.
const READ_ENTRIES: u64 = 64;

/// The channels per batch, and per page of a sweep.
const BATCH_CHANNELS: usize = 128;

/// The entries after which a batch ends. A trim counts as one read.
const BATCH_ENTRIES: usize = 8_192;

/// The size of the messages after which a batch ends.
const BATCH_BYTES: usize = 2 * 1024 * 1024;

/// A failed write halves that size down to this, since a slow engine may never finish a full batch in time. A successful write doubles it.
const BATCH_BYTES_MIN: usize = 64 * 1024;

/// The interval of sweeps that nothing has requested.
const SCAN_INTERVAL: Duration = Duration::from_secs(3_600);

/// The interval at which the index is measured, and the longest pause after a failure.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The pause between the steps of a purge, and after a first failure.
const STEP_DELAY: Duration = Duration::from_millis(100);

/// The pause between two rounds.
const ROUND_DELAY: Duration = Duration::from_millis(1);

const PAUSED: &str = "indexing is paused by `search.paused`";

/// Writes the index of a message replica, once the node has an engine. Ends when the replica stops.
pub(in crate::shard) async fn run(context: Arc<ShardContext>, replica: Arc<Replica>) {
    let Some(engine) = context.indexing.wait_for_engine().await else {
        return;
    };
    let work = || {
        let indexer = Indexer {
            context: &context,
            replica: &replica,
            engine: &*engine,
            searched_apps: Arc::default(),
            exists: None,
            batch_bytes: BATCH_BYTES,
            progress: IndexProgress::default(),
        };
        indexer.run()
    };
    if engine.is_shared() {
        while_leading(replica.handle().watch_leadership(), work).await
    } else {
        work().await
    }
}

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error("the shard cannot be read: {0}")]
    Shard(String),
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::Shard(match refusal {
            Refusal::Code { text, .. } | Refusal::Overloaded { text, .. } => text,
            _ => "this node no longer leads it".to_owned(),
        })
    }
}

struct Indexer<'a> {
    context: &'a ShardContext,
    replica: &'a Replica,
    engine: &'a dyn Engine,
    searched_apps: Arc<SearchedApps>,
    /// Whether there is an index, once that is known.
    exists: Option<bool>,
    batch_bytes: usize,
    progress: IndexProgress,
}

/// All that a rebuild forgets.
#[derive(Default)]
struct IndexProgress {
    /// Channels that have just changed.
    fresh: BTreeSet<ChannelNumber>,
    fresh_since: Option<Instant>,
    /// The entries that were indexed since `fresh` was last filled.
    recent_entries: usize,
    /// Channels that need further updates, with their pending entries. They are served round-robin.
    backlog: BTreeMap<ChannelNumber, u64>,
    backlog_since: Option<Instant>,
    backlog_cursor: ChannelNumber,
    /// The last channel that the running sweep has compared.
    scan: Option<ChannelNumber>,
    scanned_at: Option<Instant>,
    /// The entries that the watermarks of the compared channels cover.
    indexed: u64,
    usage: Usage,
    /// When to measure the index; `None` for at once.
    check_at: Option<Instant>,
}

impl Indexer<'_> {
    async fn run(mut self) {
        let signals = self.replica.index_signals();
        let mut apps_watch = self.context.indexing.searched_apps.subscribe();
        let mut settings = self.context.settings.subscribe();
        let mut backoff = STEP_DELAY;
        let mut failing_since = None;
        while self.replica.failure().is_none() {
            let current_apps = Arc::clone(&apps_watch.borrow_and_update());
            // A sweep before the first settings cannot see that search was turned off.
            if current_apps.apps != self.searched_apps.apps
                || self.searched_apps.meta_index == 0 && current_apps.meta_index > 0
            {
                signals.request_scan();
            }
            self.searched_apps = current_apps;
            let is_paused = settings.borrow_and_update().search.paused;
            if let Err(failure) = self.round(is_paused).await {
                if failing_since.is_none() {
                    tracing::warn!(shard = %self.replica.shard(), %failure, "indexing for search has failed; retrying");
                }
                if let Failure::Engine(error) = &failure {
                    self.context.counters.indexer.count_engine_error();
                    signals.state.lock().wants_rebuild |= matches!(error, EngineError::Lost(_));
                }
                failing_since.get_or_insert_with(Instant::now);
                self.publish(failure.to_string(), failing_since);
                sleep(backoff).await;
                backoff = CHECK_INTERVAL.min(backoff * 2);
                continue;
            }
            // The first round of a rebuild only counts. It does not show that the index can be written.
            if self.progress.backlog.is_empty() {
                backoff = STEP_DELAY;
                failing_since = None;
            }
            self.publish(if is_paused { PAUSED } else { "" }.to_owned(), None);
            sleep(ROUND_DELAY).await;
            let next_round = self.next_round(is_paused);
            tokio::select! {
                biased;
                () = sleep_until(next_round) => {}
                () = signals.wake.notified() => {}
                _ = apps_watch.changed() => {}
                _ = settings.changed() => {}
            }
        }
    }

    fn next_round(&self, is_paused: bool) -> Instant {
        let work = &self.progress;
        let now = Instant::now();
        let state = self.replica.index_signals().state.lock();
        let should_scan = (work.scan.is_some() || state.needs_scan) && work.has_capacity();
        if should_scan || !work.fresh.is_empty() || !is_paused && !work.backlog.is_empty() {
            return now;
        }
        let check_at = work.check_at.unwrap_or(now);
        state
            .dirty_since
            .map_or(check_at, |since| check_at.min(since + work.coalesce()))
    }

    /// While indexing is paused, a round only counts.
    async fn round(&mut self, is_paused: bool) -> Result<(), Failure> {
        let shard = self.replica.shard();
        let signals = self.replica.index_signals();
        if signals.state.lock().wants_rebuild {
            self.destroy().await?;
        }
        if self.exists.is_none() {
            self.set_exists(self.engine.open(shard, false).await?);
        }
        self.take_signals();
        // A failure of one part does not stop the others: on a full disk, removals still succeed.
        let fresh = self.index_fresh(is_paused).await;
        let backlog = if is_paused {
            Ok(())
        } else {
            self.index_backlog().await
        };
        let scanned = self.scan().await;
        let checked = self.check(is_paused).await;
        fresh.and(backlog).and(scanned).and(checked)
    }

    fn take_signals(&mut self) {
        let signals = self.replica.index_signals();
        let work = &mut self.progress;
        // Set before a sweep reads, so that no change falls between the two.
        let is_active = self.exists == Some(true) || !self.searched_apps.apps.is_empty();
        signals.is_active.store(is_active, Ordering::SeqCst);
        let mut state = signals.state.lock();
        if work.fresh.is_empty()
            && state
                .dirty_since
                .is_some_and(|since| since.elapsed() >= work.coalesce())
        {
            work.recent_entries = 0;
            work.fresh = take(&mut state.dirty);
            work.fresh_since = state.dirty_since.take();
            state.behind_since = state.behind_since.or(work.fresh_since);
        }
        let is_due = work.scanned_at.is_none_or(|at| at.elapsed() >= SCAN_INTERVAL);
        if work.scan.is_none() && (take(&mut state.needs_scan) || is_due) {
            work.scan = is_active.then_some(ChannelNumber(0));
            work.indexed = 0;
            work.scanned_at = Some(Instant::now());
            state.status.is_counted = false;
        }
    }

    async fn index_fresh(&mut self, is_paused: bool) -> Result<(), Failure> {
        let channels = self.progress.fresh.iter().copied().take(BATCH_CHANNELS).collect();
        let processed = self.index_batch(channels, !is_paused).await;
        if processed.is_err() {
            // They would hold back all later changes, also the removals that a full disk accepts.
            for channel in take(&mut self.progress.fresh) {
                self.defer(channel, self.progress.backlog.get(&channel).copied().unwrap_or(0));
            }
        }
        for channel in processed? {
            self.progress.fresh.remove(&channel);
        }
        Ok(())
    }

    async fn index_backlog(&mut self) -> Result<(), Failure> {
        let backlog = &self.progress.backlog;
        let last = self.progress.backlog_cursor;
        let later = backlog.range(last..).filter(|(channel, _)| **channel != last);
        let batch = later.chain(backlog.range(..=last)).take(BATCH_CHANNELS);
        let channels: Vec<ChannelNumber> = batch.map(|(channel, _)| *channel).collect();
        let Some(&first) = channels.first() else {
            return Ok(());
        };
        // After a failure, another channel leads the batch.
        self.progress.backlog_cursor = first;
        self.progress.backlog_cursor = self.index_batch(channels, true).await?.pop().unwrap_or(first);
        if self.progress.backlog.is_empty() {
            self.progress.check_at = None;
        }
        Ok(())
    }

    /// Compares a page of the logs and of the watermarks.
    async fn scan(&mut self) -> Result<(), Failure> {
        let Some(after) = self.progress.scan.filter(|_| self.progress.has_capacity()) else {
            return Ok(());
        };
        let limit = BATCH_CHANNELS;
        let stored = self
            .watermarks(Selection::After {
                channel: after,
                limit,
            })
            .await?;
        let logs = self
            .replica
            .read(|view| query::logs_after(view, after, limit))
            .await;
        let mut channels: BTreeSet<_> = logs?.into_iter().collect();
        channels.extend(stored.keys().copied());
        // Both lists are complete up to the end of the first `limit` of their union.
        let channels: Vec<ChannelNumber> = channels.into_iter().take(limit).collect();
        for plan in self.plan(&channels, &stored, false).await? {
            self.progress.indexed += plan.stored.map_or(0, SearchWatermark::entries);
            self.requeue(&plan);
        }
        self.progress.scan = channels.get(limit - 1).copied();
        Ok(())
    }

    /// Updates as many of the channels as fit into a batch, or only counts their entries. Returns those channels.
    async fn index_batch(
        &mut self,
        mut channels: Vec<ChannelNumber>,
        should_write: bool,
    ) -> Result<Vec<ChannelNumber>, Failure> {
        if channels.is_empty() {
            return Ok(channels);
        }
        let stored = self.watermarks(Selection::Listed(channels.clone())).await?;
        let read_ms = self.context.clock.now_ms();
        if should_write && self.engine.is_shared() {
            // After the watermarks and the time: a deposed leader must not take its successor's progress for a mismatch.
            self.replica.linearize().await?;
        }
        let mut plans = self.plan(&channels, &stored, should_write).await?;
        if should_write {
            let written = self.write(read_ms, &mut plans).await;
            self.batch_bytes = match written {
                Ok(()) => BATCH_BYTES.min(self.batch_bytes * 2),
                Err(_) => BATCH_BYTES_MIN.max(self.batch_bytes / 2),
            };
            written?;
            self.progress.recent_entries += plans.iter().map(|plan| plan.entries).sum::<usize>();
        }
        for plan in &plans {
            if self.progress.scan.is_none_or(|after| plan.channel <= after) {
                let [old, new] = [plan.stored, plan.watermark]
                    .map(|watermark| watermark.map_or(0, SearchWatermark::entries));
                self.progress.indexed =
                    (self.progress.indexed + if should_write { new } else { old }).saturating_sub(old);
            }
            self.requeue(plan);
        }
        channels.truncate(plans.len());
        Ok(channels)
    }

    async fn plan(
        &self,
        channels: &[ChannelNumber],
        stored: &BTreeMap<ChannelNumber, SearchWatermark>,
        should_write: bool,
    ) -> Result<Vec<IndexPlan>, Failure> {
        let leads = self.replica.handle().leadership().leads;
        let raft = self.replica.handle().status();
        let is_current = self.engine.is_shared() || leads && raft.applied >= raft.last_log;
        let limit = if should_write { READ_ENTRIES } else { 0 };
        let mut plans = Vec::new();
        let mut entries = 0;
        let mut bytes = 0;
        for channel in channels {
            let start = || IndexPlan::new(*channel, stored.get(channel).copied());
            let has_capacity = |plan: &IndexPlan| {
                entries + plan.entries < BATCH_ENTRIES && bytes + plan.bytes < self.batch_bytes
            };
            if !has_capacity(&start()) {
                break;
            }
            let searched_apps = &self.searched_apps;
            let plan = self.replica.read_steps(start, |plan, view| {
                let has_more = plan.extend(view, searched_apps, is_current, limit)?;
                Ok(should_write && has_more && has_capacity(plan))
            });
            let plan = plan.await?;
            yield_now().await;
            entries += plan.entries + plan.trim.map_or(0, |_| limit as usize);
            bytes += plan.bytes;
            plans.push(plan);
        }
        Ok(plans)
    }

    async fn write(&mut self, read_ms: u64, plans: &mut [IndexPlan]) -> Result<(), Failure> {
        let shard = self.replica.shard();
        // The updates without documents come first, and in a batch of their own, which a full disk still accepts.
        let mut first = Vec::new();
        let mut second = Vec::new();
        let mut scopes = BTreeMap::new();
        for plan in plans {
            // The status shows a first removal at once.
            if self.progress.usage.unpurged_since_ms.is_none()
                && (plan.trim.is_some() || !plan.changed.is_empty())
            {
                self.progress.check_at = None;
            }
            if let Some(before) = plan.trim
                && self.engine.trim(shard, plan.channel, before, read_ms).await?
            {
                plan.finish_trim();
            }
            if plan.watermark == plan.stored {
                continue;
            }
            let mut update = update_of(plan.channel, plan.watermark);
            update.added = plan.added.values().filter_map(Document::of).collect();
            for message in plan.changed.values() {
                match Document::of(message) {
                    Some(document) => update.replaced.push(document),
                    None => update.removed.push(message.seq),
                }
            }
            if update.added.is_empty() && update.replaced.is_empty() {
                first.push(update);
                continue;
            }
            // A channel that has just been deleted needs no scope: no lookup names it, and its next plan clears it.
            let info = self
                .replica
                .read(|view| query::channel(view, plan.channel))
                .await?;
            scopes.extend(info.map(|info| (plan.channel, Scope::of(&info))));
            if plan.stored.is_none() {
                // A write may stop halfway, and no sweep would find documents without a watermark.
                first.push(update_of(
                    plan.channel,
                    plan.watermark.map(SearchWatermark::rewound),
                ));
            }
            second.push(update);
        }
        for updates in [first, second] {
            if updates.is_empty() {
                continue;
            }
            if self.exists != Some(true) {
                self.set_exists(self.engine.open(shard, true).await?);
            }
            let added: usize = updates.iter().map(|update| update.added.len()).sum();
            let batch = Batch { read_ms, updates };
            self.engine.write_scoped(shard, batch, scopes.clone()).await?;
            self.context.counters.indexer.messages.inc_by(added as u64);
        }
        Ok(())
    }

    fn requeue(&mut self, plan: &IndexPlan) {
        self.progress.backlog.remove(&plan.channel);
        if !plan.is_last() {
            self.defer(plan.channel, plan.pending);
        }
    }

    fn defer(&mut self, channel: ChannelNumber, pending: u64) {
        if self.progress.backlog.len() < WAITING_MAX {
            self.progress.backlog.insert(channel, pending);
        } else {
            self.replica.index_signals().request_scan();
        }
    }

    /// Measures the index, purges it when that is due, and deletes it when no app needs it.
    async fn check(&mut self, is_paused: bool) -> Result<(), Failure> {
        let shard = self.replica.shard();
        if self.progress.check_at.is_some_and(|at| at > Instant::now()) {
            return Ok(());
        }
        let mut delay = CHECK_INTERVAL;
        if self.exists == Some(true) {
            self.progress.usage = self.engine.usage(shard).await?;
            let after_ms = self
                .context
                .settings
                .borrow()
                .search
                .purge_after_s
                .saturating_mul(1_000);
            let due_ms = self
                .progress
                .usage
                .unpurged_since_ms
                .map(|ms| ms.saturating_add(after_ms));
            let any = Selection::After {
                channel: ChannelNumber(0),
                limit: 1,
            };
            if self.searched_apps.apps.is_empty() && self.watermarks(any).await?.is_empty() {
                self.destroy().await?;
                return Ok(());
            }
            if !is_paused && due_ms.is_some_and(|ms| ms <= self.context.clock.now_ms()) {
                self.engine.purge(shard).await?;
                delay = STEP_DELAY;
            }
        }
        self.progress.check_at = Some(Instant::now() + delay);
        Ok(())
    }

    async fn destroy(&mut self) -> Result<(), EngineError> {
        let signals = self.replica.index_signals();
        self.set_exists(false);
        // Stays set after a failure, so that no write goes to the remains.
        signals.state.lock().wants_rebuild = true;
        self.engine.destroy(self.replica.shard()).await?;
        self.progress = IndexProgress::default();
        let mut state = signals.state.lock();
        state.wants_rebuild = false;
        state.needs_scan = true;
        Ok(())
    }

    async fn watermarks(
        &self,
        selection: Selection,
    ) -> Result<BTreeMap<ChannelNumber, SearchWatermark>, EngineError> {
        match self.exists {
            Some(true) => watermarks(self.engine, self.replica.shard(), selection).await,
            _ => Ok(BTreeMap::new()),
        }
    }

    fn set_exists(&mut self, exists: bool) {
        self.exists = Some(exists);
        self.replica.index_signals().state.lock().is_open = exists;
    }

    fn publish(&mut self, error: String, failing_since: Option<Instant>) {
        let work = &mut self.progress;
        work.fresh_since = work.fresh_since.filter(|_| !work.fresh.is_empty());
        work.backlog_since =
            (!work.backlog.is_empty()).then(|| work.backlog_since.unwrap_or_else(Instant::now));
        let mut state = self.replica.index_signals().state.lock();
        state.behind_since = [work.fresh_since, work.backlog_since, failing_since]
            .into_iter()
            .flatten()
            .min();
        let status = &mut state.status;
        // Counting needs the watermarks, which a failing engine may not return.
        status.is_counted = work.scanned_at.is_some() && work.scan.is_none() && failing_since.is_none();
        status.pending = work.backlog.values().sum();
        status.entries = work.indexed + status.pending;
        status.bytes = work.usage.bytes;
        status.unpurged_since_ms = work.usage.unpurged_since_ms.unwrap_or(0);
        status.error = error;
    }
}

impl Drop for Indexer<'_> {
    fn drop(&mut self) {
        let signals = self.replica.index_signals();
        signals.is_active.store(false, Ordering::SeqCst);
        *signals.state.lock() = IndexState::default();
    }
}

impl IndexProgress {
    fn coalesce(&self) -> Duration {
        match self.recent_entries >= BUSY_ENTRIES {
            true => BUSY_COALESCE,
            false => COALESCE,
        }
    }

    /// Whether a sweep may go on. It leaves half of the backlog to channels that have just changed.
    fn has_capacity(&self) -> bool {
        self.backlog.len() < WAITING_MAX / 2
    }
}

fn update_of(channel: ChannelNumber, watermark: Option<SearchWatermark>) -> Update {
    let encode = |encoded| postcard::to_vec(&encoded).expect("invariant: numbers can be encoded");
    Update {
        channel,
        watermark: watermark.map(encode),
        ..Update::default()
    }
}
