//! A read-only dump of a store's shards, for comparing replicas: log entries, vote, purged and applied positions, and state records.
//!
//! Works on any [`Store`]: a directory that no node has open ([`HeedStore::open`](crate::HeedStore)), or the
//! [`Image`](crate::sim_disk::Image) of a simulated disk. Every checksum is verified and nothing is repaired. The results use no
//! openraft types, so callers need not depend on it.

use std::fmt;

use bytes::{Buf, Bytes};
use openraft::vote::RaftLeaderId as _;
use throng_protocol::ids::ShardId;

#[doc(hidden)]
pub use crate::compat::backup_inspect::*;
use crate::log::decode_meta;
use crate::raft::encoding::Encodable;
use crate::raft::entry;
use crate::raft::types::{Applied, LogId, Vote};
use crate::store::keys::{self, Meta};
use crate::store::record::{self, RecordError};
use crate::store::sealed::{ReadError, StateReads};
use crate::store::{FailureKind, Limit, Reads, Records, Store, StoreFailure, Table};

/// The size of one scan.
const PAGE: Limit = Limit {
    records: usize::MAX,
    bytes: 4 * 1024 * 1024,
};

/// A store cannot be inspected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InspectError {
    #[error(transparent)]
    Store(#[from] StoreFailure),
    #[error(transparent)]
    Record(#[from] RecordError),
}

impl From<ReadError> for InspectError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Store(failure) => failure.into(),
            ReadError::Record(error) => error.into(),
            ReadError::Miss => StoreFailure::new(FailureKind::Io, error.to_string()).into(),
        }
    }
}

/// A position in a shard's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogPosition {
    /// The term of the leader that proposed the entry.
    pub term: u64,
    pub index: u64,
}

impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

/// A replica's persisted vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PersistedVote {
    pub term: u64,
    /// The member id of the candidate.
    pub node: u64,
    /// Whether that node is known to have won the term.
    pub committed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    /// The no-op entry with which a new leader starts its term.
    Blank,
    /// A command of the state machine.
    Command,
    /// A membership configuration.
    Membership,
}

#[derive(Clone, PartialEq, Eq)]
pub struct LogEntry {
    pub at: LogPosition,
    pub kind: EntryKind,
    /// For a command, the input of `throng_state::Command::decode`.
    pub payload: Bytes,
}

// Message bodies must not appear in errors or logs.
impl fmt::Debug for LogEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { at, kind, payload } = self;
        write!(
            f,
            "{at} {kind:?} {:08x} ({} bytes)",
            crc32fast::hash(payload),
            payload.len()
        )
    }
}

/// A dump of one shard's data in a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replica {
    pub shard: ShardId,
    pub vote: Option<PersistedVote>,
    /// The persisted commit position. It may lag arbitrarily far behind the real one.
    pub committed: Option<LogPosition>,
    /// The last entry that was removed from the beginning of the log.
    pub purged: Option<LogPosition>,
    /// The last entry whose effect is in `state`.
    pub applied: Option<LogPosition>,
    /// The current generation of the state, which each snapshot install increments.
    pub generation: u32,
    /// The log, ascending.
    pub log: Vec<LogEntry>,
    /// The records of the state machine, in key order.
    pub state: Records,
}

/// The shards that have a metadata record in the store, such as a vote or an applied position.
pub fn shards(reads: &dyn Reads) -> Result<Vec<ShardId>, InspectError> {
    let mut shards = Vec::new();
    let mut from = Bytes::from_static(&[0]);
    let end = Bytes::from_static(&[u8::MAX; 16]);
    loop {
        let next = reads.scan(Table::Meta, &from, &end, Limit::records(1))?;
        let Some((key, _)) = next.first() else {
            return Ok(shards);
        };
        let Some(number) = key.first_chunk() else {
            return Err(RecordError::new(Table::Meta, key, "its key has no shard id").into());
        };
        let shard = ShardId(u32::from_be_bytes(*number));
        shards.push(shard);
        from = keys::state_end(shard);
    }
}

/// The last entry that a replica has logged or applied; `None` if it has none after the initial membership entry at index 0.
pub(crate) fn log_end(reads: &dyn Reads, shard: ShardId) -> Result<Option<LogPosition>, InspectError> {
    let applied = read_meta::<Applied>(reads, shard, Meta::Applied)?.unwrap_or_default();
    let mut end = applied.log_id.map(log_position);
    let from = keys::log(shard, 0);
    let to = keys::log_end(shard);
    for (key, record) in reads.scan_back(Table::Log, &from, &to, Limit::records(1))? {
        let entry = entry::decode(record::open(Table::Log, &key, &record)?);
        let entry = entry.map_err(|error| RecordError::new(Table::Log, &key, error.to_string()))?;
        end = end.max(Some(log_position(entry.log_id)));
    }
    Ok(end.filter(|end| end.index > 0))
}

/// Dumps one shard. An unknown shard gives an empty replica.
pub fn shard(reads: &dyn Reads, shard: ShardId) -> Result<Replica, InspectError> {
    let mut state = Records::new();
    let replica = dump_with(reads, shard, |entry| entry, |key, value| state.push((key, value)))?;
    Ok(Replica { state, ..replica })
}

/// Like [`shard`], but passes each state record to `visit` instead of collecting it, and maps each log entry through `map_entry`.
pub(crate) fn dump_with(
    reads: &dyn Reads,
    shard: ShardId,
    map_entry: impl Fn(LogEntry) -> LogEntry,
    visit: impl FnMut(Bytes, Bytes),
) -> Result<Replica, InspectError> {
    let applied = read_meta::<Applied>(reads, shard, Meta::Applied)?.unwrap_or_default();
    state(reads, shard, applied.generation, visit)?;
    Ok(Replica {
        shard,
        vote: read_meta::<Vote>(reads, shard, Meta::Vote)?.map(|vote| persisted_vote(&vote)),
        committed: read_meta(reads, shard, Meta::Committed)?.map(log_position),
        purged: read_meta(reads, shard, Meta::Purged)?.map(log_position),
        applied: applied.log_id.map(log_position),
        generation: applied.generation,
        log: log(reads, shard, map_entry)?,
        state: Records::new(),
    })
}

/// Dumps all shards of a store from one consistent view.
pub fn replicas(store: &dyn Store) -> Result<Vec<Replica>, InspectError> {
    let mut result = Ok(Vec::new());
    store.read(&mut |reads| {
        // Corrupt records are returned through `result`, because they must not fail the store.
        result = shards(reads).and_then(|all| all.into_iter().map(|item| shard(reads, item)).collect());
        Ok(())
    })?;
    result
}

impl Replica {
    /// The last entry in the log, or the last purged one if that is later.
    pub fn last(&self) -> Option<LogPosition> {
        let logged = self.log.last().map(|entry| entry.at);
        logged.max(self.purged)
    }

    /// The key and the framed value under which a state machine record is stored. For callers that fill the store of a stopped node.
    pub fn framed(&self, key: &[u8], value: &[u8]) -> (Bytes, Bytes) {
        let full = keys::state(self.shard, self.generation, key);
        let record = record::seal(&full, value);
        (full, record)
    }

    /// The log entry at `index`.
    pub fn entry(&self, index: u64) -> Option<&LogEntry> {
        let first = self.log.first()?.at.index;
        let position = usize::try_from(index.checked_sub(first)?).ok()?;
        self.log.get(position)
    }

    /// Checks the invariants that hold at all times, even right after a crash. The error describes the first violation.
    pub fn check(&self) -> Result<(), String> {
        let shard = self.shard;
        let mut previous = self.purged;
        for entry in &self.log {
            if let Some(previous) = previous {
                if entry.at.index != previous.index + 1 {
                    return Err(format!(
                        "shard {shard}: gap in the log: {entry:?} follows {previous}"
                    ));
                }
                if entry.at.term < previous.term {
                    return Err(format!(
                        "shard {shard}: the term falls from {previous} to {entry:?}"
                    ));
                }
            }
            previous = Some(entry.at);
        }
        if self.purged > self.applied {
            let purged = self.purged;
            let applied = self.applied;
            return Err(format!(
                "shard {shard}: purged {purged:?}, applied only {applied:?}"
            ));
        }
        // An installed snapshot can be ahead of the log, but state that was applied from the log cannot.
        if self.generation == 0 && self.applied > self.last() {
            let applied = self.applied;
            let last = self.last();
            return Err(format!(
                "shard {shard}: applied {applied:?}, the log ends at {last:?}"
            ));
        }
        let term = self.last().map(|last| last.term);
        let voted = self.vote.map(|vote| vote.term);
        if term > voted {
            return Err(format!(
                "shard {shard}: the log has term {term:?}, but the vote has term {voted:?}"
            ));
        }
        Ok(())
    }
}

fn log_position(log_id: LogId) -> LogPosition {
    LogPosition {
        term: log_id.leader_id.term,
        index: log_id.index,
    }
}

fn persisted_vote(vote: &Vote) -> PersistedVote {
    PersistedVote {
        term: vote.leader_id.term(),
        node: *vote.leader_id.node_id(),
        committed: vote.committed,
    }
}

/// Reads and decodes a metadata record.
pub(super) fn read_meta<T: Encodable>(
    reads: &dyn Reads,
    shard: ShardId,
    kind: Meta,
) -> Result<Option<T>, InspectError> {
    let key = keys::meta(shard, kind);
    let Some(record) = reads.get(Table::Meta, &key)? else {
        return Ok(None);
    };
    let payload = record::open(Table::Meta, &key, &record)?;
    let decoded =
        decode_meta(payload).map_err(|error| RecordError::new(Table::Meta, &key, error.to_string()))?;
    Ok(Some(decoded))
}

fn log(
    reads: &dyn Reads,
    shard: ShardId,
    map_entry: impl Fn(LogEntry) -> LogEntry,
) -> Result<Vec<LogEntry>, InspectError> {
    let mut entries = Vec::new();
    for_each(
        reads,
        Table::Log,
        keys::log(shard, 0),
        &keys::log_end(shard),
        |key, payload| {
            let corrupt = |reason: String| RecordError::new(Table::Log, key, reason);
            let entry = entry::decode(payload.clone()).map_err(|error| corrupt(error.to_string()))?;
            let at = log_position(entry.log_id);
            if keys::log_index(key) != Some(at.index) {
                return Err(corrupt(format!("it holds the entry of index {}", at.index)));
            }
            let kind = match entry.payload {
                openraft::EntryPayload::Blank => EntryKind::Blank,
                openraft::EntryPayload::Normal(_) => EntryKind::Command,
                openraft::EntryPayload::Membership(_) => EntryKind::Membership,
            };
            let mut payload = payload;
            payload.advance(entry::HEADER_BYTES);
            entries.push(map_entry(LogEntry { at, kind, payload }));
            Ok(())
        },
    )?;
    Ok(entries)
}

fn state(
    reads: &dyn Reads,
    shard: ShardId,
    generation: u32,
    mut visit: impl FnMut(Bytes, Bytes),
) -> Result<(), InspectError> {
    let (stored, mut cursor) = (StateReads::new(reads, shard, generation), Bytes::new());
    loop {
        let page = stored.next_page(&mut cursor)?;
        if page.is_empty() {
            return Ok(());
        }
        page.into_iter().for_each(|(key, value)| visit(key, value));
    }
}

/// Visits the records of a range in order, after verifying their checksums.
fn for_each(
    reads: &dyn Reads,
    table: Table,
    mut from: Bytes,
    to: &[u8],
    mut visit: impl FnMut(&Bytes, Bytes) -> Result<(), RecordError>,
) -> Result<(), InspectError> {
    loop {
        let page = reads.scan(table, &from, to, PAGE)?;
        let Some((last, _)) = page.last() else {
            return Ok(());
        };
        from = keys::successor(last);
        for (key, record) in &page {
            visit(key, record::open(table, key, record)?)?;
        }
    }
}
