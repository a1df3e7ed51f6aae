//! The records of a backup: the store as it would be after a full log compaction.
//!
//! Applied log entries and the state of other generations are left out, because they still contain deleted text.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;

use super::inspect;
use crate::raft::encoding;
use crate::raft::types::{Applied, LogId};
use crate::store::export::{self, AFTER_KEYS, FIRST_KEY, Visit};
use crate::store::keys::{self, Meta};
use crate::store::{Reads, Table, record};

/// The [`Selection`](export::Selection) of a backup.
pub(super) fn select(reads: &dyn Reads, table: Table, visit: &mut Visit<'_>) -> io::Result<()> {
    let mut from = Bytes::from_static(FIRST_KEY);
    let mut replaced = BTreeMap::new();
    for shard in inspect::shards(reads).map_err(io::Error::other)? {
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
    export::range(reads, table, &from, AFTER_KEYS, visit)
}
