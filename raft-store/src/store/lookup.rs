//! Cache misses: a read that would wait for the disk is described by a [`Miss`], which another thread fetches.
//!
//! The async runtime first tries every read with [`Reads::is_cached`]. After a miss it holds no lock while the data is fetched, and then
//! repeats the read.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;

use super::sealed::{ReadError, StateReads};
use super::spool::Spool;
use super::{Limit, Reads, Records, Store, StoreFailure, Table, keys};

/// The latency of a fetch from a simulated disk.
const SIMULATED_FETCH: Duration = Duration::from_millis(2);

/// The arguments of one call of [`Reads`].
#[derive(Debug, Clone, Copy)]
pub struct Lookup<'a> {
    pub table: Table,
    /// The key of a point lookup, or the start of a scan's range.
    pub from: &'a [u8],
    /// The end of a scan's range; `None` for a point lookup.
    pub to: Option<&'a [u8]>,
    pub limit: Limit,
    pub is_reverse: bool,
}

impl<'a> Lookup<'a> {
    pub fn point(table: Table, key: &'a [u8]) -> Self {
        Self {
            to: None,
            ..Self::range(table, key, key, Limit::records(1))
        }
    }

    /// An ascending scan.
    pub fn range(table: Table, from: &'a [u8], to: &'a [u8], limit: Limit) -> Self {
        Self {
            table,
            from,
            to: Some(to),
            limit,
            is_reverse: false,
        }
    }

    /// Reads the records, and blocks if they are not cached.
    pub fn scan(self, reads: &dyn Reads) -> Result<Records, StoreFailure> {
        match self.to {
            None => reads.scan(self.table, self.from, &keys::successor(self.from), self.limit),
            Some(to) if self.is_reverse => reads.scan_back(self.table, self.from, to, self.limit),
            Some(to) => reads.scan(self.table, self.from, to, self.limit),
        }
    }
}

/// A [`Lookup`] whose data is not in memory.
#[derive(Debug)]
pub struct Miss {
    table: Table,
    from: Bytes,
    to: Option<Bytes>,
    limit: Limit,
    is_reverse: bool,
}

impl From<Lookup<'_>> for Miss {
    fn from(lookup: Lookup<'_>) -> Self {
        Self {
            table: lookup.table,
            from: Bytes::copy_from_slice(lookup.from),
            to: lookup.to.map(Bytes::copy_from_slice),
            limit: lookup.limit,
            is_reverse: lookup.is_reverse,
        }
    }
}

impl Miss {
    /// Blocks until the data is in memory. An error is left to the repeated read.
    pub(crate) fn fetch(&self, store: &dyn Store) {
        let lookup = Lookup {
            table: self.table,
            from: &self.from,
            to: self.to.as_deref(),
            limit: self.limit,
            is_reverse: self.is_reverse,
        };
        let _ = store.read(&mut |reads| match keys::split_state(&self.from) {
            Some((shard, generation, from)) if self.table == Table::State => {
                let state = StateReads::new(reads, shard, generation);
                let fetched = match self.to.as_deref().and_then(keys::split_state) {
                    Some((.., to)) => state.scan(from, to, self.limit, self.is_reverse).map(drop),
                    None => state.get(from).map(drop),
                };
                let blocks_read = &store.metrics().sealing.blocks_read;
                blocks_read.fetch_add(state.blocks_read(), Ordering::Relaxed);
                match fetched {
                    Err(ReadError::Store(failure)) => Err(failure),
                    _ => Ok(()),
                }
            }
            _ => lookup.scan(reads).map(drop),
        });
    }

    /// [`Self::fetch`] on a blocking thread.
    pub(crate) async fn fetch_on(self, spool: &Spool, store: &Arc<dyn Store>) {
        let owned = Arc::clone(store);
        cold_read(spool, &**store, Box::new(move || self.fetch(&*owned))).await;
    }
}

/// Runs a read that waits for the disk on a blocking thread. `read` is dropped without a call if the runtime is shutting down.
pub(crate) async fn cold_read(spool: &Spool, store: &dyn Store, read: Box<dyn FnOnce() + Send>) {
    store.metrics().cold_reads.fetch_add(1, Ordering::Relaxed);
    if matches!(spool, Spool::Memory) {
        tokio::time::sleep(SIMULATED_FETCH).await;
    }
    let work = move || {
        read();
        Ok(())
    };
    let _ = spool.run(work).await;
}
