//! The records of a backup: the store as it would be after a full log compaction.
//!
//! Applied log entries and the state of other generations are left out, because they still contain deleted text.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use throng_protocol::ids::ShardId;

use super::{CHUNK_BYTES, inspect};
use crate::raft::encoding;
use crate::raft::types::{Applied, LogId};
use crate::store::export::{self, FIRST_KEY, KEY_UPPER_BOUND, Visit};
use crate::store::keys::{self, Meta};
use crate::store::sealed::StateReads;
use crate::store::spool::Spool;
use crate::store::{Reads, Records, Store, Table, record};
use crate::transfer::capture::{self, Capture, CaptureReader, Progress};
use crate::transfer::{self, KnownBlocks, Part};

/// Captures the block stream of a backup, of all shards or `only` one.
pub(super) fn capture(
    store: &Arc<dyn Store>,
    spool: Spool,
    only: Option<ShardId>,
    known: KnownBlocks,
    progress: Progress<'_>,
) -> io::Result<CaptureReader> {
    let mut stream = Capture::new(Arc::clone(store), spool, known);
    capture::read(&**store, &mut |reads| {
        // The store raises its format before it writes a record that needs it, so the format covers the view.
        stream.push(&Part::Begin { level: store.level() })?;
        let shards = match only {
            Some(shard) => vec![shard],
            None => inspect::shards(reads).map_err(io::Error::other)?,
        };
        shards.into_iter().try_for_each(|shard| {
            let select = |table, visit: &mut Visit<'_>| select(reads, Some(shard), table, visit);
            let generation = shard_parts(shard, &select, &mut |part| {
                stream.push(&part).and_then(|()| progress())
            })?;
            stream.push_state(
                shard,
                &StateReads::new(reads, shard, generation),
                |_| false,
                progress,
            )
        })
    })?;
    stream.finish()
}

/// Passes the selected metadata and log of a shard on as parts. Returns the generation of its state.
pub(super) fn shard_parts(
    shard: ShardId,
    select: &dyn Fn(Table, &mut Visit<'_>) -> io::Result<()>,
    push: &mut dyn FnMut(Part) -> io::Result<()>,
) -> io::Result<u32> {
    let copy = |key: &[u8], value: &[u8]| (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
    let (mut meta, mut log, mut bytes) = (Records::new(), Records::new(), 0);
    select(Table::Meta, &mut |key, value| {
        meta.push(copy(key, value));
        Ok(())
    })?;
    let generation = transfer::applied(shard, &meta)?.generation;
    select(Table::Log, &mut |key, value| {
        if bytes >= CHUNK_BYTES {
            bytes = 0;
            let (meta, log) = (std::mem::take(&mut meta), std::mem::take(&mut log));
            push(Part::Shard { shard, meta, log })?;
        }
        bytes += key.len() + value.len();
        log.push(copy(key, value));
        Ok(())
    })?;
    push(Part::Shard { shard, meta, log }).map(|()| generation)
}

/// The [`Selection`](export::Selection) of a backup, of all shards or `only` one. That of the state table is complete only in a store
/// whose format has no segments.
pub(super) fn select(
    reads: &dyn Reads,
    only: Option<ShardId>,
    table: Table,
    visit: &mut Visit<'_>,
) -> io::Result<()> {
    let (shards, mut from, to) = match only {
        Some(shard) => (
            vec![shard],
            Bytes::copy_from_slice(&shard.0.to_be_bytes()),
            keys::state_end(shard),
        ),
        None => (
            inspect::shards(reads).map_err(io::Error::other)?,
            Bytes::from_static(FIRST_KEY),
            Bytes::from_static(KEY_UPPER_BOUND),
        ),
    };
    let mut replaced = BTreeMap::new();
    for shard in shards {
        let applied = inspect::read_meta::<Applied>(reads, shard, Meta::Applied);
        let applied = applied.map_err(io::Error::other)?.unwrap_or_default();
        match (table, applied.log_id) {
            (Table::Log, Some(last)) => {
                export::range(reads, table, &from, &keys::log(shard, 0), visit)?;
                from = keys::successor(&keys::log(shard, last.index));
            }
            (Table::Meta, Some(last)) => {
                let purged = inspect::read_meta::<LogId>(reads, shard, Meta::Purged);
                // A purge beyond the applied position is corruption, which verification must still find.
                let purged = purged.map_err(io::Error::other)?.map_or(last, |at| at.max(last));
                let key = keys::meta(shard, Meta::Purged);
                let value = record::seal(&key, &encoding::encode(&purged));
                replaced.insert(key, value);
            }
            (Table::State, _) => {
                export::range(reads, table, &from, &keys::generation(shard, 0), visit)?;
                let first = keys::generation(shard, applied.generation);
                let end = keys::generation_end(shard, applied.generation);
                export::range(reads, table, &first, &end, visit)?;
                from = keys::state_end(shard);
            }
            (Table::Log | Table::Meta, None) => {}
        }
    }
    for (key, value) in replaced {
        export::range(reads, table, &from, &key, visit)?;
        visit(&key, &value)?;
        from = keys::successor(&key);
    }
    export::range(reads, table, &from, &to, visit)
}
