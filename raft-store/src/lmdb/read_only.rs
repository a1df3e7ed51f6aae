//! A closed store opened for reading only: no file is created or changed, so it works on read-only media.
//!
//! WAL records that are not checkpointed are replayed into a memtable instead of LMDB.

use std::fmt;
use std::path::Path;

use heed::{CommitOrAbort, Env, EnvFlags, MdbError, WithoutTls};
use throng_protocol::model::ClusterVersion;
use tokio::sync::watch;

use super::reads::HeedReads;
use super::segment_files::SegmentFiles;
use super::{Raw, Tables, closed, failure, map, open_env_with, wal_position};
use crate::store::dir::{self, OpenError};
use crate::store::metrics::StoreMetrics;
use crate::store::{Batch, FailureKind, OnDurable, Op, Reads, Store, StoreFailure, StoreFuture};
use crate::wal::memtable::Memtable;
use crate::wal::{self, WalRecord};

/// A [`Store`] that refuses every batch. No node can open its directory while it lives.
pub struct ReadOnlyStore {
    env: Env<WithoutTls>,
    tables: Tables,
    memtable: Memtable,
    segments: SegmentFiles,
    level: ClusterVersion,
    metrics: StoreMetrics,
    failure: watch::Sender<Option<StoreFailure>>,
    _lock: Option<dir::Lock>,
}

impl fmt::Debug for ReadOnlyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadOnlyStore")
            .field("path", &self.env.path())
            .finish_non_exhaustive()
    }
}

impl ReadOnlyStore {
    /// Opens a store without an integrity check. A damaged WAL is replayed up to the first missing record.
    pub fn open(dir: &Path) -> Result<Self, OpenError> {
        Self::open_with(dir, |_| Ok(()))
    }

    /// Opens a store that passes `check`, which runs under the lock.
    pub(crate) fn open_with(dir: &Path, check: closed::Check) -> Result<Self, OpenError> {
        let lock = dir::lock_shared(dir)?;
        let level = dir::read_format(dir)?;
        let level = level.ok_or_else(|| OpenError::corrupt(dir, "its FORMAT file is missing".to_owned()))?;
        check(dir)?;
        let data = dir.join(dir::DATA);
        let heed_error = |error| match error {
            heed::Error::Io(error) if !dir::is_corruption(&error) => OpenError::io(&data, error),
            error => OpenError::heed(&data, &error),
        };
        let flags = EnvFlags::READ_ONLY | EnvFlags::NO_LOCK;
        let env = open_env_with(&data, map::fitting(&data), flags).map_err(heed_error)?;
        let store = Self {
            tables: open_tables(&env).map_err(heed_error)?,
            env,
            memtable: Memtable::default(),
            segments: SegmentFiles::open(dir).map_err(|error| OpenError::io(dir, error))?,
            level,
            metrics: StoreMetrics::default(),
            failure: watch::Sender::new(None),
            _lock: lock,
        };
        if let Some(position) = wal_position::stored(&store.env).map_err(heed_error)? {
            let records = wal::recover(dir, &position)?.records;
            let replayed = store.replay(records);
            replayed.map_err(|failure| OpenError::corrupt(dir, failure.to_string()))?;
        }
        Ok(store)
    }

    /// Replays WAL records into the memtable. Each change gets a version of its own, so that a range delete sees all changes before it.
    fn replay(&self, records: Vec<WalRecord>) -> Result<(), StoreFailure> {
        for (version, op) in (1..).zip(records.into_iter().flat_map(|record| record.ops)) {
            let changes = match op {
                Op::Put { table, key, value } => vec![(table, key, Some(value))],
                Op::Delete { table, key } => vec![(table, key, None)],
                Op::DeleteRange { table, from, to } => {
                    let keys = self.reads()?.keys(table, &from, &to, usize::MAX)?;
                    keys.into_iter().flatten().map(|key| (table, key, None)).collect()
                }
            };
            self.memtable.add(version, changes.into_iter());
        }
        Ok(())
    }

    fn reads(&self) -> Result<HeedReads<'_>, StoreFailure> {
        let (memtable, txn) = self.memtable.view(|| self.env.read_txn());
        Ok(HeedReads {
            txn: txn.map_err(|error| failure(&error))?,
            tables: self.tables,
            memtable,
            positions: None,
            segments: &self.segments,
            pages: None,
            is_probed: Default::default(),
        })
    }
}

pub(super) fn open_tables(env: &Env<WithoutTls>) -> heed::Result<Tables> {
    let (log, meta, state) = env
        .open_databases_and_commit(env.read_txn()?, |opener, txn| {
            let open = |name| {
                let table = opener.open_database::<Raw, Raw>(txn, Some(name))?;
                table.ok_or(heed::Error::Mdb(MdbError::Corrupted))
            };
            Ok::<_, heed::Error>(CommitOrAbort::<_, ()>::Commit((
                open("log")?,
                open("meta")?,
                open("state")?,
            )))
        })?
        .unwrap_commit();
    Ok(Tables { log, meta, state })
}

impl Store for ReadOnlyStore {
    fn read(&self, work: &mut dyn FnMut(&dyn Reads) -> Result<(), StoreFailure>) -> Result<(), StoreFailure> {
        work(&self.reads()?)
    }

    fn submit(&self, _: Batch, on_durable: OnDurable) {
        on_durable(Err(StoreFailure::new(
            FailureKind::Closed,
            "it is open for reading only",
        )));
    }

    fn level(&self) -> ClusterVersion {
        self.level
    }

    fn room(&self) -> StoreFuture<'_> {
        Box::pin(std::future::ready(()))
    }

    fn failure(&self) -> watch::Receiver<Option<StoreFailure>> {
        self.failure.subscribe()
    }

    fn metrics(&self) -> &StoreMetrics {
        &self.metrics
    }
}
