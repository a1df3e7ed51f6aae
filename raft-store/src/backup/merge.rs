//! Merges stores that each hold some shards into one backup, with the most advanced replica of each shard.
//!
//! The shards of the result are from different moments, so only a [recovery](crate::node::rebuild) makes a cluster of it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use throng_protocol::ids::{ShardId, UserNumber};
use throng_protocol::model::Level;
use throng_protocol::placement::META_SHARD;
use throng_state::record::{ErasureJobRecord, ErasureRecord, Record};

use super::inspect::{self, At, InspectError};
use super::{BackupFolder, CHUNK_BYTES, live};
use crate::lmdb::export;
use crate::lmdb::read_only::ReadOnlyStore;
use crate::raft::types::Applied;
use crate::store::export::{Visit, range};
use crate::store::keys::{self, Meta};
use crate::store::{Limit, Reads, Store as _, Table, record};

/// The replicas that a merged backup will have. The stores are only read, and must not change meanwhile.
#[derive(Debug, Default)]
pub struct Merge {
    replicas: BTreeMap<ShardId, (At, PathBuf)>,
    /// Whether each gathered shard had a quorum.
    gathered: BTreeMap<ShardId, bool>,
    level: Option<Level>,
    /// The checksum of the first cluster key, which identifies the cluster.
    cluster: Option<u32>,
}

impl Merge {
    /// Takes those replicas of a closed store that are ahead of the ones so far, and returns their shards.
    pub fn add(&mut self, dir: &Path) -> io::Result<Vec<ShardId>> {
        let mut taken = Vec::new();
        let level = read(dir, &mut |reads| {
            if let Some(key) = first_cluster_key(reads).map_err(io::Error::other)? {
                let cluster = crc32fast::hash(&key);
                if *self.cluster.get_or_insert(cluster) != cluster {
                    return Err(io::Error::other("it has the data of another cluster"));
                }
            }
            for shard in inspect::shards(reads).map_err(io::Error::other)? {
                let end = inspect::log_end(reads, shard).map_err(io::Error::other)?;
                if let Some(end) = end.filter(|_| end > self.end(shard)) {
                    self.replicas.insert(shard, (end, dir.to_owned()));
                    taken.push(shard);
                }
            }
            Ok(())
        })?;
        self.level = self.level.max(Some(level));
        Ok(taken)
    }

    /// The last log entry of a shard's replica.
    pub fn end(&self, shard: ShardId) -> Option<At> {
        self.replicas.get(&shard).map(|(end, _)| *end)
    }

    /// Records in the backup that a shard was gathered from a running cluster, with or without a quorum.
    pub fn mark_gathered(&mut self, shard: ShardId, has_quorum: bool) {
        self.gathered.insert(shard, has_quorum);
    }

    /// The erasures in the meta shard, as user and whether messages are included, except those with a job that `is_pending`.
    pub fn erasures_except(
        &self,
        is_pending: impl Fn(&ErasureJobRecord) -> bool,
    ) -> io::Result<BTreeSet<(UserNumber, bool)>> {
        let mut erasures = BTreeSet::new();
        if let Some((_, dir)) = self.replicas.get(&META_SHARD) {
            read(dir, &mut |reads| {
                each_in_meta(
                    reads,
                    throng_state::keys::last_erasures(),
                    |last: ErasureRecord| {
                        erasures.insert((last.number, last.messages));
                    },
                )?;
                each_in_meta(
                    reads,
                    throng_state::keys::erasure_jobs(),
                    |job: ErasureJobRecord| {
                        if is_pending(&job) {
                            erasures.remove(&(job.subject.number, job.subject.messages));
                        }
                    },
                )
            })?;
        }
        Ok(erasures)
    }

    /// Writes and finishes the backup; returns its size in bytes.
    pub fn write(&self, folder: BackupFolder) -> io::Result<u64> {
        // One store is open at a time: the memory maps of hundreds would exhaust the address space.
        let records = |table: Table, visit: &mut Visit<'_>| {
            self.replicas.iter().try_for_each(|(shard, (_, dir))| {
                read(dir, &mut |reads| self.select(reads, *shard, table, visit)).map(drop)
            })
        };
        let mut file = BufWriter::with_capacity(CHUNK_BYTES, &folder.data);
        export::write(&records, &mut file)?;
        file.flush()?;
        folder.seal(self.level.unwrap_or(Level::FIRST))?;
        Ok(folder.data.metadata()?.len())
    }

    fn select(
        &self,
        reads: &dyn Reads,
        shard: ShardId,
        table: Table,
        visit: &mut Visit<'_>,
    ) -> io::Result<()> {
        let (Table::Meta, Some(has_quorum)) = (table, self.gathered.get(&shard)) else {
            return live::select(reads, Some(shard), table, visit);
        };
        let mark = keys::meta(shard, Meta::Gathered);
        // A node that was started on a backup without a recovery still has the old mark.
        live::select(
            reads,
            Some(shard),
            table,
            &mut |key, value| match *key == mark[..] {
                true => Ok(()),
                false => visit(key, value),
            },
        )?;
        visit(&mark, &record::seal(&mark, &[u8::from(*has_quorum)]))
    }
}

/// Whether a shard had a quorum when it was gathered; `None` if it was not gathered.
pub(super) fn had_quorum(reads: &dyn Reads, shard: ShardId) -> Result<Option<bool>, InspectError> {
    let key = keys::meta(shard, Meta::Gathered);
    let Some(mark) = reads.get(Table::Meta, &key)? else {
        return Ok(None);
    };
    Ok(Some(record::open(Table::Meta, &key, &mark)?[..] == [1]))
}

/// Visits a range of the meta shard's state.
fn each_in_meta<R: Record>(
    reads: &dyn Reads,
    (from, to): (Bytes, Bytes),
    mut visit: impl FnMut(R),
) -> io::Result<()> {
    let applied = inspect::read_meta::<Applied>(reads, META_SHARD, Meta::Applied);
    let applied = applied.map_err(io::Error::other)?.unwrap_or_default();
    let [from, to] = [from, to].map(|key| keys::state(META_SHARD, applied.generation, &key));
    range(reads, Table::State, &from, &to, &mut |key, sealed| {
        let value = record::open(Table::State, key, &Bytes::copy_from_slice(sealed));
        visit(R::decode(key, &value.map_err(io::Error::other)?).map_err(io::Error::other)?);
        Ok(())
    })
}

/// Reads a closed store; returns its format.
fn read(dir: &Path, work: &mut dyn FnMut(&dyn Reads) -> io::Result<()>) -> io::Result<Level> {
    let store = ReadOnlyStore::open(dir).map_err(io::Error::other)?;
    let mut result = Ok(());
    store.read(&mut |reads| {
        result = work(reads);
        Ok(())
    })?;
    result.map(|()| store.level())
}

fn first_cluster_key(reads: &dyn Reads) -> Result<Option<Bytes>, InspectError> {
    let applied = inspect::read_meta::<Applied>(reads, META_SHARD, Meta::Applied)?.unwrap_or_default();
    let (from, to) = throng_state::keys::cluster_keys();
    let [from, to] = [from, to].map(|key| keys::state(META_SHARD, applied.generation, &key));
    let first = reads.scan(Table::State, &from, &to, Limit::records(1))?;
    let first = first
        .first()
        .map(|(key, value)| record::open(Table::State, key, value));
    Ok(first.transpose()?)
}
