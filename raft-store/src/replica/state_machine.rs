//! openraft's `RaftStateMachine` on a [`Store`](crate::store::Store): applies entries in memory and persists them by write-behind.
//!
//! `apply` runs the pure function of `throng-state`, puts the changed records into the overlay and replies. The records of many entries
//! are flushed later, with the applied position, as one [late](crate::store::Store::submit_late) batch that no reply waits for. State
//! lost in a crash is reapplied from the log, which is not purged until that state is durable.
//!
//! A command whose records are not in memory is evaluated on a blocking thread, without the shard's lock. Later entries wait for it.

use std::cell::{OnceCell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use parking_lot::Mutex;
use throng_planted::injected_bug;
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, Seq, ShardId};
use throng_state::limits::Bounds;
use throng_state::{ApplyError, Effect, ListChange, Outgoing};
use tokio::sync::oneshot;

use crate::log::put_meta;
use crate::raft::types::{Applied, Entry, LogId, ReplyBytes, SnapshotMeta, StoredMembership, TypeConfig};
use crate::snapshot::{Install, Snapshot, SnapshotData, meta_of};
use crate::state::cache::ReadCache;
use crate::state::cold::PausedView;
use crate::state::view::{ApplyView, FailureTrackingReads, LiveView};
use crate::state::{BufferStatus, LiveState, RangeDeleter, ShardState};
use crate::store::keys::{self, Meta, STATE_KEY_BYTES_MAX};
use crate::store::lookup::cold_read;
use crate::store::{Batch, Reads, flush, submit_and_wait};

/// The maximum number of entries applied before yielding to other tasks and to readers of the state: about a millisecond of work.
const APPLY_CHUNK: usize = 64;

/// The written records after which a chunk ends early, because its entries are batches.
const APPLY_CHUNK_RECORDS: u64 = 1_024;

/// A side effect of an applied entry, for the [`Observer`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// A channel's log grew.
    Advanced {
        channel: ChannelNumber,
        /// Its last entry.
        head: Seq,
    },
    /// A group has a new fence.
    Fenced { app: AppId, group: GroupId },
    /// A group's set of channels, or the access to them, has changed.
    Listed {
        app: AppId,
        group: GroupId,
        /// The change, and the users that it affects.
        change: ListChange,
    },
    /// An outbox record was added.
    Outbox(Outgoing),
    /// Users' inboxes have changed.
    Inbox(Box<throng_protocol::cluster::inbox::InboxUpdate>),
    /// A record was added to the journal of capped groups.
    Journaled,
    /// A message has unpublished reactions.
    Unpublished,
}

/// Is notified of applied entries. The calls come from Raft's tasks, so they must be short and must not block.
pub trait Observer: Send + Sync + 'static {
    /// Entries up to `index` are applied and readable, and produced `notices` in this order. Entries that are reapplied after a restart
    /// are reported again.
    fn applied(&self, shard: ShardId, index: u64, notices: Vec<Notice>);

    /// A snapshot replaced the whole state, which is now that of `index`.
    fn installed(&self, shard: ShardId, index: u64);
}

/// The state machine of one shard's replica, for openraft.
pub struct StateMachine {
    state: Arc<ShardState>,
    observer: Arc<dyn Observer>,
    bounds: Bounds,
    cache: Arc<Mutex<ReadCache>>,
}

impl std::fmt::Debug for StateMachine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateMachine")
            .field("shard", &self.state.shard)
            .finish_non_exhaustive()
    }
}

/// The entries applied since the observer was last notified.
#[derive(Default)]
struct ApplyPass {
    notices: Vec<Notice>,
    entries: usize,
    /// The records that they have written.
    written: u64,
    /// The index of the last one.
    index: u64,
    buffered: BufferStatus,
}

/// The result of the pure function for one entry.
type Evaluation = Result<Vec<Effect>, ApplyError>;

impl StateMachine {
    pub(crate) fn new(state: Arc<ShardState>, observer: Arc<dyn Observer>, bounds: Bounds) -> Self {
        Self {
            state,
            observer,
            bounds,
            cache: ReadCache::expiring(),
        }
    }

    /// Applies entries in memory. Stops at the first error, at the end of a chunk, and before the first entry that needs the disk. `evaluated` is the result
    /// of [`Self::evaluate_cold`] for the first entry.
    fn apply_all(
        &self,
        entries: &mut VecDeque<io::Result<EntryResponder<TypeConfig>>>,
        mut evaluated: Option<Evaluation>,
        pass: &mut ApplyPass,
    ) -> io::Result<()> {
        let state = &self.state;
        let mut responses = Vec::with_capacity(entries.len());
        let mut applied = Ok(());
        let mut live = state.live.write();
        let durable = state.trim(&mut live);
        // The read transaction starts after the lock is taken, so it sees every record that has left the overlay.
        let read = state.store.read(&mut |reads| {
            let reads = FailureTrackingReads::new(reads);
            while applied.is_ok()
                && pass.written < APPLY_CHUNK_RECORDS
                && let Some(next) = entries.pop_front()
            {
                let (entry, responder) = match state.health.check_io().and(next) {
                    Ok(next) => next,
                    Err(error) => {
                        applied = Err(error);
                        break;
                    }
                };
                let Some(effects) = evaluated.take().or_else(|| self.evaluate(&entry, &live, &reads)) else {
                    entries.push_front(Ok((entry, responder)));
                    break;
                };
                let reply = self.apply_one(&entry, effects, &mut live, pass);
                applied = reply.map(|reply| responses.extend(responder.map(|responder| (responder, reply))));
            }
            // Return read failures to the store, which must fail if it is corrupt.
            reads.end()
        });
        if pass.entries > 0 {
            pass.buffered = live.mark_dirty();
        }
        drop(live);
        for (responder, reply) in responses {
            responder.send(reply);
        }
        drop(durable);
        read.map_err(io::Error::from).and(applied)
    }

    /// Computes the effects of an entry; `None` if that would wait for the disk.
    fn evaluate(&self, entry: &Entry, live: &LiveState, reads: &dyn Reads) -> Option<Evaluation> {
        let EntryPayload::Normal(command) = &entry.payload else {
            return Some(Ok(Vec::new()));
        };
        let (miss, mut cache) = (OnceCell::new(), self.cache.lock());
        let view = ApplyView {
            view: LiveView::new(&self.state, live)
                .with_reads(reads)
                .non_blocking(&miss),
            cache: RefCell::new(&mut cache),
        };
        let index = entry.log_id.index;
        let effects = throng_state::apply_shared(&self.bounds, self.state.plane, &view, index, &command.0);
        miss.get().is_none().then_some(effects)
    }

    /// Computes the effects of the next command on a blocking thread.
    async fn evaluate_cold(&self, index: u64, command: Bytes) -> io::Result<Evaluation> {
        let (state, bounds) = (Arc::clone(&self.state), self.bounds);
        let (sender, evaluated) = oneshot::channel();
        let evaluate = move || {
            let view = PausedView(&state);
            let _ = sender.send(throng_state::apply_shared(
                &bounds,
                state.plane,
                &view,
                index,
                &command,
            ));
        };
        cold_read(&self.state.spool, &*self.state.store, Box::new(evaluate)).await;
        evaluated.await.map_err(io::Error::other)
    }

    fn apply_one(
        &self,
        entry: &Entry,
        effects: Evaluation,
        live: &mut LiveState,
        pass: &mut ApplyPass,
    ) -> io::Result<ReplyBytes> {
        let effects =
            effects.map_err(|error| io::Error::other(self.state.health.stop(&error.to_string())))?;
        let mut reply = ReplyBytes::default();
        let mut written = 0;
        // Check all keys before the first change, so that an entry is applied atomically.
        for effect in &effects {
            if let Effect::Put { key, .. } | Effect::Delete { key } = effect {
                self.check_key(key)?;
                written += 1;
            }
        }
        self.state.store.metrics().count_written(written);
        pass.written += written;
        let mut cache = self.cache.lock();
        let mut change = |key: &[u8], value: Option<&[u8]>| {
            cache.change(key, value);
            live.change(key, value);
        };
        let mut wants_digest = false;
        for effect in effects {
            match effect {
                Effect::Put { key, value } => change(&key, Some(&value)),
                Effect::Delete { key } => change(&key, None),
                Effect::Reply(bytes) => reply = ReplyBytes(bytes),
                Effect::Advanced { channel, head } => pass.notices.push(Notice::Advanced { channel, head }),
                Effect::Fenced { app, group } => pass.notices.push(Notice::Fenced { app, group }),
                Effect::Listed { app, group, change } => {
                    pass.notices.push(Notice::Listed { app, group, change })
                }
                Effect::Outbox(outgoing) => pass.notices.push(Notice::Outbox(outgoing)),
                Effect::Journaled => pass.notices.push(Notice::Journaled),
                Effect::Unpublished => pass.notices.push(Notice::Unpublished),
                Effect::Inbox(update) => pass.notices.push(Notice::Inbox(update)),
                Effect::Digest => wants_digest = true,
            }
        }
        if wants_digest {
            self.state.start_digest(live, entry.log_id.index);
        }
        if let EntryPayload::Membership(membership) = &entry.payload {
            live.applied.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
        }
        live.applied.log_id = Some(entry.log_id);
        pass.entries += 1;
        pass.index = entry.log_id.index;
        Ok(reply)
    }

    /// Stops this shard on an oversized key, which would otherwise fail the whole node's store.
    fn check_key(&self, key: &[u8]) -> io::Result<()> {
        if key.len() > STATE_KEY_BYTES_MAX {
            let reason = format!(
                "a state key has {} bytes, at most {STATE_KEY_BYTES_MAX} fit",
                key.len()
            );
            return Err(io::Error::other(self.state.health.stop(&reason)));
        }
        Ok(())
    }

    /// Notifies the observer of the applied entries, and schedules their flush.
    async fn finish(&self, pass: ApplyPass) -> io::Result<()> {
        if pass.entries == 0 {
            return Ok(());
        }
        if let Some(failure) = self.state.store.failure().borrow().clone() {
            // A failed store cannot persist the state, so the replica stops applying.
            return Err(failure.into());
        }
        self.observer.applied(self.state.shard, pass.index, pass.notices);
        self.state.schedule_flush(pass.buffered).await
    }

    /// Writes a snapshot's records under a generation that is not current yet.
    async fn stage(&self, mut install: Install, generation: u32) -> io::Result<Install> {
        loop {
            self.state.store.room().await;
            let next = move || Ok(((install.next_batch)(generation)?, install));
            let mut batch;
            (batch, install) = self.state.spool.run(next).await?;
            if batch.is_empty() {
                return Ok(install);
            }
            self.state.snapshot_steps.fetch_add(1, Ordering::Relaxed);
            batch.require_level(install.level);
            // Not awaited: the record that switches to this generation is ordered after it.
            self.state.store.submit(batch, Box::new(|_| {}));
        }
    }

    async fn clear(&self, generation: u32) -> io::Result<()> {
        let shard = self.state.shard;
        let deleter = RangeDeleter::new(
            keys::generation(shard, generation),
            keys::generation_end(shard, generation),
        );
        self.state.delete_all(deleter).await
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let live = self.state.live.read();
        Ok((live.applied.log_id, live.applied.membership.clone()))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut chunks = entries.ready_chunks(APPLY_CHUNK);
        while let Some(entries) = chunks.next().await {
            let is_full = entries.len() == APPLY_CHUNK;
            let (mut entries, mut evaluated) = (VecDeque::from(entries), None);
            while !entries.is_empty() {
                let mut pass = ApplyPass::default();
                let applied = self.apply_all(&mut entries, evaluated.take(), &mut pass);
                let is_long = pass.written >= APPLY_CHUNK_RECORDS;
                // Entries that were applied before an error have been answered, so they must still be flushed.
                self.finish(pass).await?;
                applied?;
                if is_long {
                    tokio::task::yield_now().await;
                } else if let Some(Ok((entry, _))) = entries.front_mut()
                    && let EntryPayload::Normal(command) = &entry.payload
                {
                    evaluated = Some(self.evaluate_cold(entry.log_id.index, command.0.clone()).await?);
                }
            }
            if is_full {
                // Yield between chunks. A replica that catches up has thousands of entries ready at once, and would otherwise delay the
                // heartbeats of all shards, which run on the same threads.
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder {
            upto: self.state.live.read().applied.log_id,
            state: Arc::clone(&self.state),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        self.state.health.check_io()?;
        // A snapshot of blocks keeps the sealer paused. One of records is of a cluster version at which nothing is sealed.
        let install = Box::pin(snapshot.into_install(&self.state)).await?;
        if install.meta != *meta {
            // If the records were newer than openraft assumes, some entries would be applied twice.
            let reason = format!("a snapshot of {} was announced as {meta}", install.meta);
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        // No write of the old state may reach the disk after the record that switches the generation.
        self.state.start_flush();
        flush(&*self.state.store).await?;
        let old = self.state.live.read().applied.generation;
        let applied = Applied {
            generation: old.wrapping_add(1),
            log_id: meta.last_log_id,
            membership: meta.last_membership.clone(),
        };
        // An earlier install may have failed half-way without a restart.
        self.clear(applied.generation).await?;
        let install = self.stage(install, applied.generation).await?;
        let mut switch = Batch::new();
        switch.require_level(install.level);
        put_meta(&mut switch, self.state.shard, Meta::Applied, &applied);
        submit_and_wait(&*self.state.store, switch).await?;
        {
            let mut live = self.state.live.write();
            live.applied = applied.clone();
            if !injected_bug!("install_keeps_overlay") {
                live.overlay.clear();
            }
        }
        self.cache.lock().clear();
        self.state
            .flushed
            .send_modify(|flushed| flushed.applied = applied);
        let index = meta.last_log_id.map_or(0, |log_id| log_id.index);
        // The sealer resumes only now that the new generation is current, and deletes the segments that it does not use.
        drop(install);
        self.observer.installed(self.state.shard, index);
        self.clear(old).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let applied = self.state.flushed.borrow().applied.clone();
        Ok(applied.log_id.map(|_| snapshot_of(&self.state, applied)))
    }
}

fn snapshot_of(state: &Arc<ShardState>, applied: Applied) -> Snapshot {
    Snapshot {
        meta: meta_of(applied),
        snapshot: SnapshotData::live(Arc::clone(state)),
    }
}

/// Builds a snapshot by waiting until the applied state is durable. Nothing is copied.
#[derive(Debug)]
pub struct SnapshotBuilder {
    state: Arc<ShardState>,
    upto: Option<LogId>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let flushed = self.state.flush(self.upto).await?;
        Ok(snapshot_of(&self.state, flushed.applied))
    }
}
