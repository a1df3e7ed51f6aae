//! The Raft log: openraft's `RaftLogStorage` on a [`Store`].
//!
//! The vote and the committed, purged and last log ids are cached in memory. So is the tail of the log: all entries that are not
//! durable yet, and up to [`TAIL_BYTES_MAX`] in total of recent ones, which serve replication and `apply` without a disk read. Writes
//! go through the node's group commit and reach the disk in submission order. A purge is deferred until after the state that it relies
//! on.

pub(crate) mod lineage;
pub(crate) mod lineages;
mod size;

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use openraft::{LogState, OptionalSend};
use parking_lot::Mutex;
use throng_planted::injected_bug;
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;

use self::lineages::Lineages;
use crate::raft::encoding::{self, Encodable};
use crate::raft::entry;
use crate::raft::health::Health;
use crate::raft::member::Member;
use crate::raft::types::{Entry, LogId, TypeConfig, Vote};
use crate::store::keys::{self, Meta};
use crate::store::lookup::{Lookup, Miss};
use crate::store::record::{self, RECORD_HEADER_BYTES, RecordError};
use crate::store::spool::Spool;
use crate::store::{Batch, DeferredBatch, Limit, Store, Table, flush, submit_and_wait};

pub use size::LogSize;
use size::Segments;

/// The maximum size of a shard's cached log tail. Entries that are not durable yet, and the newest entry, are kept even beyond it.
pub const TAIL_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The maximum number of entries in that tail, with the same exceptions: several group commits, enough for `apply` and for followers
/// that are up to date.
const TAIL_ENTRIES_MAX: usize = 1_000;

/// A durable entry leaves that tail after one to two times this. The last entries of a peak are spread over the heap,
/// and would keep its pages resident for as long as the shard is quiet.
const TAIL_TIME: Duration = Duration::from_secs(30);

/// A replication read stops after the entry that reaches this size. The limit keeps an append small for the transport, and
/// bounds the leader's memory for a lagging follower. With its last entry, an append also fits into a WAL record.
pub const READ_BYTES_MAX: usize = 512 * 1024;

/// The memory that a cached entry takes in addition to its payload.
const ENTRY_OVERHEAD: usize = 96;

struct TailEntry {
    /// The sequence number of the append that added the entry. The entry is durable when that append is.
    append: u64,
    entry: Entry,
}

#[derive(Default)]
struct Inner {
    /// The replica's member id, if one is stored.
    member: Option<Member>,
    vote: Option<Vote>,
    committed: Option<LogId>,
    /// Whether the current value of `committed` has been added to a batch.
    wrote_committed: bool,
    purged: Option<LogId>,
    /// The first index of the log, after `purged`; meaningless while the log is empty.
    first: u64,
    last: Option<LogId>,
    /// The newest entries, contiguous up to `last`. All older ones are durable.
    tail: VecDeque<TailEntry>,
    tail_bytes: usize,
    appends: u64,
    durable_append: u64,
    truncations: u64,
    /// The number of purges that were submitted as late changes and are not durable yet.
    deferred_purges: usize,
    segments: Segments,
}

impl Inner {
    /// The first index after the purged prefix.
    fn first_index(&self) -> u64 {
        self.purged.map_or(0, |purged| purged.index + 1)
    }

    /// The index after the last entry.
    fn end(&self) -> u64 {
        self.last.map_or(0, |last| last.index + 1)
    }

    fn push(&mut self, append: u64, entry: Entry) {
        if self.first >= self.end() {
            self.first = entry.log_id.index;
        }
        self.last = Some(entry.log_id);
        self.segments
            .add(entry.log_id.index, stored_bytes(&entry), entry::command(&entry));
        self.tail_bytes += entry::payload_bytes(&entry) + ENTRY_OVERHEAD;
        self.tail.push_back(TailEntry { append, entry });
    }

    fn release_entry(&mut self, removed: Option<TailEntry>) {
        if let Some(removed) = removed {
            self.tail_bytes -= entry::payload_bytes(&removed.entry) + ENTRY_OVERHEAD;
        }
    }

    /// Drops the oldest durable entries while the cached tail exceeds its limits. The newest entry always stays.
    fn evict(&mut self) {
        while (self.tail_bytes > TAIL_BYTES_MAX || self.tail.len() > TAIL_ENTRIES_MAX)
            && self.tail.len() > 1
            && self
                .tail
                .front()
                .is_some_and(|front| front.append <= self.durable_append)
        {
            let front = self.tail.pop_front();
            self.release_entry(front);
        }
    }

    /// Drops the entries up to a durable append, except the newest entry.
    fn expire(&mut self, append: u64) {
        while self.tail.len() > 1 && self.tail[0].append <= append {
            let front = self.tail.pop_front();
            self.release_entry(front);
        }
        self.tail.shrink_to(2 * self.tail.len());
    }
}

struct Shared {
    shard: ShardId,
    store: Arc<dyn Store>,
    spool: Spool,
    health: Arc<Health>,
    lineages: Arc<Lineages>,
    inner: Arc<Mutex<Inner>>,
}

/// The log of one shard's replica, for openraft.
pub struct LogStore {
    shared: Arc<Shared>,
    /// The replica's Raft id, if the caller has named it.
    local_id: Option<u64>,
}

/// A cloneable read handle on a shard's log.
#[derive(Clone)]
pub struct LogReader {
    shared: Arc<Shared>,
}

impl Debug for LogStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogStore")
            .field("shard", &self.shared.shard)
            .finish_non_exhaustive()
    }
}

impl Debug for LogReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogReader")
            .field("shard", &self.shared.shard)
            .finish_non_exhaustive()
    }
}

impl LogStore {
    /// Loads the metadata and the bounds of a shard's log from the store.
    pub(crate) fn load(
        shard: ShardId,
        store: Arc<dyn Store>,
        spool: Spool,
        health: Arc<Health>,
        lineages: Arc<Lineages>,
    ) -> io::Result<Self> {
        let read = |kind| load_meta(&*store, &health, shard, kind);
        let mut inner = Inner {
            wrote_committed: true,
            member: read(Meta::Member)?.map(decode_meta).transpose()?,
            vote: read(Meta::Vote)?.map(decode_meta).transpose()?,
            committed: read(Meta::Committed)?.map(decode_meta).transpose()?,
            purged: read(Meta::Purged)?.map(decode_meta).transpose()?,
            ..Inner::default()
        };
        let from = keys::log(shard, inner.first_index());
        let to = keys::log_end(shard);
        let last = store.scan_back(Table::Log, &from, &to, Limit::records(1))?;
        inner.last = match last.first() {
            Some((key, record)) => Some(open_entry(&*store, &health, key, record)?.log_id),
            None => inner.purged,
        };
        let first = store.scan(Table::Log, &from, &to, Limit::records(1))?;
        let first = first.first().and_then(|(key, _)| keys::log_index(key));
        inner.first = first.unwrap_or(inner.first_index());
        inner.segments = Segments::load(&*store, shard, inner.first)?;
        Ok(Self {
            shared: Arc::new(Shared {
                shard,
                store,
                spool,
                health,
                lineages,
                inner: Arc::new(Mutex::new(inner)),
            }),
            local_id: None,
        })
    }

    /// Starts the task that applies [`TAIL_TIME`]. It needs a runtime, and ends with the log.
    pub(crate) fn spawn_expiry(&self) {
        let weak = Arc::downgrade(&self.shared.inner);
        tokio::spawn(async move {
            let mut durable = 0;
            loop {
                tokio::time::sleep(TAIL_TIME).await;
                let Some(inner) = weak.upgrade() else { return };
                let mut inner = inner.lock();
                inner.expire(durable);
                durable = inner.durable_append;
            }
        });
    }

    /// The replica's member id, if one is stored.
    pub(crate) fn member(&self) -> Option<Member> {
        self.shared.inner.lock().member
    }

    /// Names the member that this log belongs to, which saves it an fsync when it wins an election.
    #[doc(hidden)]
    pub fn with_owner(mut self, member: Member) -> Self {
        self.local_id = Some(member.id());
        self
    }

    /// Whether a vote only marks this replica's durable candidacy as won. A restart undoes that mark anyway.
    fn is_own_election(&self, vote: &Vote) -> bool {
        let stored = self.shared.inner.lock().vote;
        self.local_id == Some(vote.leader_id.voted_for)
            && stored.is_some_and(|stored| stored.leader_id == vote.leader_id)
    }

    /// Whether the replica has stored neither a vote nor an entry.
    pub(crate) fn is_new(&self) -> bool {
        let inner = self.shared.inner.lock();
        inner.vote.is_none() && inner.last.is_none()
    }

    /// Whether the log has entries, or had some that were purged.
    pub fn has_entries(&self) -> bool {
        self.shared.inner.lock().last.is_some()
    }

    /// A handle that reads the size of the log.
    pub fn size(&self) -> LogSize {
        LogSize {
            log: Arc::clone(&self.shared.inner),
            space: Arc::clone(&self.shared.store.metrics().space),
        }
    }

    /// Stores the replica's member id, and waits until it is durable.
    pub async fn set_member(&self, member: Member) -> io::Result<()> {
        let mut batch = self.meta_batch(Meta::Member, &member);
        if member.life > 0 {
            // Older releases identify a replica by its node id alone.
            batch.require_level(ClusterVersion::V2);
        }
        submit_and_wait(&*self.shared.store, batch).await?;
        self.shared.inner.lock().member = Some(member);
        Ok(())
    }

    /// Submits a batch without waiting. Any later write that is awaited or acknowledged is ordered after it, and a failure fails the store.
    fn submit(&self, batch: Batch) {
        self.shared.store.submit(batch, Box::new(|_| {}));
    }

    fn meta_batch(&self, kind: Meta, value: &impl Encodable) -> Batch {
        let mut batch = Batch::new();
        put_meta(&mut batch, self.shared.shard, kind, value);
        self.shared
            .add_committed(&mut self.shared.inner.lock(), &mut batch);
        batch
    }
}

impl Shared {
    /// Adds the commit position to a batch, unless it is already written.
    fn add_committed(&self, inner: &mut Inner, batch: &mut Batch) {
        if let (false, Some(committed)) = (inner.wrote_committed, inner.committed) {
            put_meta(batch, self.shard, Meta::Committed, &committed);
            inner.wrote_committed = true;
        }
    }
}

// Not on `Shared`: a replication task keeps its reader until its last request ends, and by then the replica may have been deleted.
impl Drop for LogStore {
    fn drop(&mut self) {
        let (shared, mut batch) = (&self.shared, Batch::new());
        shared.add_committed(&mut shared.inner.lock(), &mut batch);
        if !batch.is_empty() {
            shared.store.submit(batch.lingering(), Box::new(|_| {}));
        }
    }
}

/// The bytes of an entry's key and record.
fn stored_bytes(entry: &Entry) -> usize {
    keys::LOG_KEY + RECORD_HEADER_BYTES + entry::HEADER_BYTES + entry::payload_bytes(entry)
}

/// Adds a metadata record to a batch.
pub(crate) fn put_meta(batch: &mut Batch, shard: ShardId, kind: Meta, value: &impl Encodable) {
    let key = keys::meta(shard, kind);
    let record = record::seal(&key, &encoding::encode(value));
    batch.put(Table::Meta, key, record);
}

/// Reads the payload of a metadata record. A corrupt record stops the replica.
pub(crate) fn load_meta(
    store: &dyn Store,
    health: &Health,
    shard: ShardId,
    kind: Meta,
) -> io::Result<Option<bytes::Bytes>> {
    let key = keys::meta(shard, kind);
    let Some(record) = store.get(Table::Meta, &key)? else {
        return Ok(None);
    };
    record::open(Table::Meta, &key, &record)
        .map(Some)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, health.corrupt_record(store, &error)))
}

/// Decodes the payload of a metadata record.
pub(crate) fn decode_meta<T: Encodable>(payload: bytes::Bytes) -> io::Result<T> {
    encoding::decode(&payload).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.to_string()))
}

fn open_entry(store: &dyn Store, health: &Health, key: &[u8], record: &bytes::Bytes) -> io::Result<Entry> {
    let corrupt =
        |error: RecordError| io::Error::new(io::ErrorKind::InvalidData, health.corrupt_record(store, &error));
    let payload = record::open(Table::Log, key, record).map_err(corrupt)?;
    let entry =
        entry::decode(payload).map_err(|error| corrupt(RecordError::new(Table::Log, key, error.0)))?;
    if keys::log_index(key) != Some(entry.log_id.index) {
        let reason = format!("it holds the entry of index {}", entry.log_id.index);
        return Err(corrupt(RecordError::new(Table::Log, key, reason)));
    }
    Ok(entry)
}

impl LogReader {
    /// [`Self::entries`], after those that are not in memory were fetched on a blocking thread.
    async fn fetch_entries(&self, start: u64, end: u64, bytes: usize) -> io::Result<Vec<Entry>> {
        if let Some(miss) = self.miss(start, end, bytes) {
            Box::pin(miss.fetch_on(&self.shared.spool, &self.shared.store)).await;
        }
        self.entries(start, end, bytes)
    }

    fn miss(&self, start: u64, end: u64, bytes: usize) -> Option<Miss> {
        let tail_from = self
            .shared
            .inner
            .lock()
            .tail
            .front()
            .map(|front| front.entry.log_id.index);
        let end = end.min(tail_from.unwrap_or(u64::MAX));
        if start >= end {
            return None;
        }
        let [from, to] = [start, end].map(|index| keys::log(self.shared.shard, index));
        let records = usize::MAX;
        let lookup = Lookup::range(Table::Log, &from, &to, Limit { records, bytes });
        let mut is_cached = true;
        // An error is left to the read.
        let _ = self.shared.store.read(&mut |reads| {
            is_cached = reads.is_cached(lookup);
            Ok(())
        });
        (!is_cached).then(|| lookup.into())
    }

    /// The entries of `start..end` that are in the log, limited to about `bytes`. The first one is returned regardless of its size.
    fn entries(&self, start: u64, end: u64, bytes: usize) -> io::Result<Vec<Entry>> {
        let shared = &*self.shared;
        shared.health.check_io()?;
        let (start, end, mut recent, truncations) = {
            let inner = shared.inner.lock();
            let start = start.max(inner.first);
            let end = end.min(inner.end());
            if start >= end {
                return Ok(Vec::new());
            }
            let tail_from = inner
                .tail
                .front()
                .map_or(inner.end(), |front| front.entry.log_id.index);
            let recent: Vec<Entry> = inner
                .tail
                .range(
                    usize::try_from(start.saturating_sub(tail_from))
                        .unwrap_or(usize::MAX)
                        .min(inner.tail.len())
                        ..usize::try_from(end.saturating_sub(tail_from))
                            .unwrap_or(usize::MAX)
                            .min(inner.tail.len()),
                )
                .map(|tail| tail.entry.clone())
                .collect();
            (start, end, recent, inner.truncations)
        };
        let stored_end = recent.first().map_or(end, |first| first.log_id.index);
        let mut entries = Vec::new();
        if start < stored_end {
            let limit = Limit {
                records: usize::MAX,
                bytes,
            };
            let from = keys::log(shared.shard, start);
            let to = keys::log(shared.shard, stored_end);
            for (key, record) in shared.store.scan(Table::Log, &from, &to, limit)? {
                entries.push(open_entry(&*shared.store, &shared.health, &key, &record)?);
            }
            // A truncation during the scan may have deleted or replaced some of them.
            if shared.inner.lock().truncations != truncations {
                return self.entries(start, end, bytes);
            }
        }
        let complete = entries.len() as u64 == stored_end - start;
        if complete {
            entries.append(&mut recent);
        } else if bytes == usize::MAX || entries.is_empty() {
            self.check_missing(start, entries.first())?;
        }
        limit_bytes(&mut entries, bytes);
        contiguous(&entries).map_err(|reason| {
            io::Error::new(
                io::ErrorKind::InvalidData,
                shared.health.report_corruption(&reason),
            )
        })?;
        Ok(entries)
    }

    /// Handles entries that are missing in the store. That is corruption, unless they were purged during this read.
    fn check_missing(&self, start: u64, found: Option<&Entry>) -> io::Result<()> {
        let first = self.shared.inner.lock().first;
        if first > start && found.is_none_or(|entry| entry.log_id.index <= first) {
            return Ok(());
        }
        let reason = format!(
            "shard {}: log entries from {start} are missing",
            self.shared.shard
        );
        Err(io::Error::new(
            io::ErrorKind::InvalidData,
            self.shared.health.report_corruption(&reason),
        ))
    }
}

/// Truncates a list after the entry that reaches `bytes`, so at least one remains.
fn limit_bytes(entries: &mut Vec<Entry>, bytes: usize) {
    let mut sum = 0_usize;
    let keep = entries
        .iter()
        .take_while(|entry| {
            let before = sum;
            sum = sum.saturating_add(entry::payload_bytes(entry) + ENTRY_OVERHEAD);
            before < bytes
        })
        .count();
    entries.truncate(keep.max(1));
}

fn contiguous(entries: &[Entry]) -> Result<(), String> {
    for pair in entries.windows(2) {
        if pair[0].log_id.index + 1 != pair[1].log_id.index {
            return Err(format!(
                "log entries between {} and {} are missing",
                pair[0].log_id.index, pair[1].log_id.index
            ));
        }
    }
    Ok(())
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(start) => start.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(end) => end.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        self.fetch_entries(start, end, usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.fetch_entries(start, end, READ_BYTES_MAX).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        // After a restart, openraft keeps the leader's lease if the vote is committed.
        Ok(self.shared.inner.lock().vote.map(|vote| Vote {
            committed: vote.committed && !injected_bug!("lease_forgotten"),
            ..vote
        }))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let inner = self.shared.inner.lock();
        Ok(LogState {
            last_purged_log_id: inner.purged,
            last_log_id: inner.last,
        })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        LogReader {
            shared: Arc::clone(&self.shared),
        }
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.shared.health.check_io()?;
        if !injected_bug!("vote_not_saved") {
            self.shared.lineages.before_write();
            let batch = self.meta_batch(Meta::Vote, vote);
            match self.is_own_election(vote) {
                // It shares the commit of the term's first entry.
                true => self.submit(batch.lingering()),
                false => submit_and_wait(&*self.shared.store, batch).await?,
            }
        }
        self.shared.inner.lock().vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        // The position is written later: with the next append, vote or member id, or when the log is dropped. That is safe: it only
        // determines how far a restart reapplies the log.
        let mut inner = self.shared.inner.lock();
        inner.committed = committed;
        inner.wrote_committed = false;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.shared.inner.lock().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.shared.health.check_io()?;
        let entries: Vec<Entry> = entries.into_iter().collect();
        self.shared.store.room().await;
        // All keys and records share one allocation, since they are dropped at about the same time.
        let mut buffer = BytesMut::with_capacity(entries.iter().map(stored_bytes).sum());
        let mut batch = Batch::with_capacity(entries.len() + 1);
        let append = {
            let mut inner = self.shared.inner.lock();
            inner.appends += 1;
            let append = inner.appends;
            self.shared.add_committed(&mut inner, &mut batch);
            for entry in entries {
                if let Some(tail) = inner.tail.back()
                    && tail.entry.log_id.index + 1 != entry.log_id.index
                {
                    let reason = format!(
                        "non-contiguous append: entry {} after entry {}",
                        entry.log_id.index, tail.entry.log_id.index
                    );
                    return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
                }
                let key = keys::put_log(&mut buffer, self.shared.shard, entry.log_id.index);
                let record = record::put_sealed_by(&mut buffer, &key, |out| entry::put(out, &entry));
                batch.require_level(entry::level(&entry));
                batch.put(Table::Log, key, record);
                inner.push(append, entry);
            }
            append
        };
        // The callback must not hold the store: the task that it notifies may close and reopen the store immediately.
        let inner = Arc::clone(&self.shared.inner);
        let durable = move |result: Result<(), crate::store::StoreFailure>| {
            if result.is_ok() {
                let mut inner = inner.lock();
                inner.durable_append = append;
                inner.evict();
            }
            callback.io_completed(result.map_err(io::Error::from));
        };
        self.shared.lineages.before_write();
        if injected_bug!("ack_before_sync") {
            self.shared.store.submit(batch, Box::new(|_| {}));
            durable(Ok(()));
            return Ok(());
        }
        self.shared.store.submit(batch, Box::new(durable));
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let keep_end = last_log_id.map_or(0, |last| last.index + 1);
        {
            let mut inner = self.shared.inner.lock();
            if keep_end >= inner.end() {
                // There is nothing to remove, and `last` must not advance to the requested id.
                return Ok(());
            }
            while inner
                .tail
                .back()
                .is_some_and(|tail| tail.entry.log_id.index >= keep_end)
            {
                let back = inner.tail.pop_back();
                inner.release_entry(back);
            }
            inner.truncations += 1;
            inner.segments.truncate(keep_end);
            inner.last = last_log_id.max(inner.purged);
            inner.first = inner.first.min(inner.end());
        }
        let mut batch = Batch::new();
        let shard = self.shared.shard;
        batch.delete_range(Table::Log, keys::log(shard, keep_end), keys::log_end(shard));
        self.submit(batch);
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        let (is_in_log, deferred_purges) = {
            let mut inner = self.shared.inner.lock();
            if inner.purged >= Some(log_id) {
                return Ok(());
            }
            let is_in_log = inner.last.is_some_and(|last| last.index >= log_id.index);
            inner.deferred_purges += usize::from(is_in_log);
            inner.purged = Some(log_id);
            inner.segments.purge(log_id.index);
            inner.first = inner.first.max(log_id.index + 1);
            // A purge beyond the end of the log follows the install of a snapshot that is ahead of it.
            inner.last = inner.last.max(Some(log_id));
            while inner
                .tail
                .front()
                .is_some_and(|tail| tail.entry.log_id.index <= log_id.index)
            {
                let front = inner.tail.pop_front();
                inner.release_entry(front);
            }
            (is_in_log, inner.deferred_purges)
        };
        let shard = self.shared.shard;
        let store = &self.shared.store;
        let changes = move || {
            let mut batch = Batch::new();
            put_meta(&mut batch, shard, Meta::Purged, &log_id);
            batch.delete_range(
                Table::Log,
                keys::log(shard, 0),
                keys::log(shard, log_id.index + 1),
            );
            batch
        };
        if is_in_log {
            // The purge can be deferred: until it is durable, the log is only longer than necessary.
            let inner = Arc::clone(&self.shared.inner);
            let on_durable = move |_| inner.lock().deferred_purges -= 1;
            store.submit_late(DeferredBatch::new(0, changes), Box::new(on_durable));
        } else {
            // The log continues after a gap, so this purge must reach the disk before later appends. A pending late purge would then
            // overwrite the stored purge position with an older one, so wait for late purges first.
            if deferred_purges > 0 {
                flush(&**store).await?;
            }
            self.submit(changes());
        }
        Ok(())
    }
}
