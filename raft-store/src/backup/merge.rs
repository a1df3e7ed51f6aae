//! Merges stores that each hold some shards into one backup, with the most advanced replica of each shard.
//!
//! The shards of the result are from different moments, so only a [recovery](crate::node::rebuild) makes a cluster of it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use throng_protocol::ids::{ShardId, UserNumber};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::META_SHARD;
use throng_state::record::{ErasureJobRecord, ErasureRecord, Record};

use super::assembly::Assembly;
use super::inspect::{self, InspectError, LogPosition};
use super::{BackupDir, CHUNK_BYTES, live};
use crate::lmdb::export;
use crate::lmdb::read_only::ReadOnlyStore;
use crate::raft::types::Applied;
use crate::store::export::{Visit, range};
use crate::store::image::Image;
use crate::store::keys::{self, Meta};
use crate::store::sealed::{SEALED_FORMAT, StateReads};
use crate::store::{Batch, Limit, Reads, Store as _, Table, record};
use crate::transfer::Part;
use crate::transfer::capture::{Piece, for_each_piece};

/// The replicas that a merged backup will have. The stores are only read, and must not change meanwhile.
#[derive(Debug, Default)]
pub struct Merge {
    replicas: BTreeMap<ShardId, (LogPosition, Source)>,
    /// Whether each gathered shard had a quorum.
    gathered: BTreeMap<ShardId, bool>,
    level: Option<ClusterVersion>,
    /// The checksum of the first cluster key, which identifies the cluster.
    cluster: Option<u32>,
}

/// A closed store.
#[derive(Debug, Clone)]
enum Source {
    Dir(PathBuf),
    Image(Arc<Image>),
}

impl Merge {
    /// Takes those replicas of a closed store that are ahead of the ones so far, and returns their shards.
    pub fn add(&mut self, dir: &Path) -> io::Result<Vec<ShardId>> {
        self.add_source(&Source::Dir(dir.to_owned()))
    }

    /// [`Self::add`] for a simulated disk.
    #[doc(hidden)]
    pub fn add_image(&mut self, image: Image) -> io::Result<Vec<ShardId>> {
        self.add_source(&Source::Image(Arc::new(image)))
    }

    fn add_source(&mut self, source: &Source) -> io::Result<Vec<ShardId>> {
        let mut taken = Vec::new();
        let level = read(source, &mut |reads| {
            if let Some(key) = first_cluster_key(reads).map_err(io::Error::other)? {
                let cluster = crc32fast::hash(&key);
                if *self.cluster.get_or_insert(cluster) != cluster {
                    return Err(io::Error::other("it has the data of another cluster"));
                }
            }
            for shard in inspect::shards(reads).map_err(io::Error::other)? {
                let end = inspect::log_end(reads, shard).map_err(io::Error::other)?;
                if let Some(end) = end.filter(|_| end > self.end(shard)) {
                    self.replicas.insert(shard, (end, source.clone()));
                    taken.push(shard);
                }
            }
            Ok(())
        })?;
        self.level = self.level.max(Some(level));
        Ok(taken)
    }

    /// Leaves out the shards that are not `wanted`.
    pub(crate) fn retain(&mut self, wanted: &dyn Fn(ShardId) -> bool) {
        self.replicas.retain(|shard, _| wanted(*shard));
    }

    /// The last log entry of a shard's replica.
    pub fn end(&self, shard: ShardId) -> Option<LogPosition> {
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
        if let Some((_, source)) = self.replicas.get(&META_SHARD) {
            read(source, &mut |reads| {
                for_each_in_meta(
                    reads,
                    throng_state::keys::last_erasures(),
                    |last: ErasureRecord| {
                        erasures.insert((last.number, last.messages));
                    },
                )?;
                for_each_in_meta(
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
    pub fn write(&self, dir: BackupDir) -> io::Result<u64> {
        let level = self.level.unwrap_or(ClusterVersion::V1);
        let segment_bytes = if level >= SEALED_FORMAT {
            self.assemble(&dir.dir, level)?.finish(&dir.data)?.1
        } else {
            let mut file = BufWriter::with_capacity(CHUNK_BYTES, &dir.data);
            export::write(&|table, visit| self.records(table, visit), &mut file)?;
            file.flush().map(|()| 0)?
        };
        dir.seal(level)?;
        Ok(dir.data.metadata()?.len() + segment_bytes)
    }

    fn assemble(&self, dir: &Path, level: ClusterVersion) -> io::Result<Assembly> {
        let mut assembly = Assembly::new(dir)?;
        assembly.push(Part::Begin { level })?;
        for (&shard, (_, source)) in &self.replicas {
            read(source, &mut |reads| {
                let select = |table, visit: &mut Visit<'_>| self.select(reads, shard, table, visit);
                let generation = live::shard_parts(shard, &select, &mut |part| assembly.push(part))?;
                let state = StateReads::new(reads, shard, generation);
                for_each_piece(&state, |_| false, &|| Ok(()), &mut |piece| match piece {
                    Piece::Sealed(block) => {
                        assembly.push_block(block.summary.clone(), true, &state.frame(&block)?)
                    }
                    Piece::Unsealed(block) => assembly.push_block(block.summary(), false, &block.compress()?),
                })
            })?;
        }
        assembly.push(Part::End).map(|()| assembly)
    }

    /// The backup as a simulated disk, on which all records are unsealed.
    #[doc(hidden)]
    pub fn image(&self) -> io::Result<Image> {
        let mut image = Image::default();
        let mut batch = Batch::new();
        batch.require_level(self.level.unwrap_or(ClusterVersion::V1));
        image.apply(&batch);
        for table in [Table::Log, Table::Meta, Table::State] {
            self.records(table, &mut |key, value| {
                batch.put(table, Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
                Ok(())
            })?;
        }
        image.apply(&batch);
        Ok(image)
    }

    /// Visits a table of the backup. One store is open at a time: the memory maps of hundreds would exhaust the address space.
    fn records(&self, table: Table, visit: &mut Visit<'_>) -> io::Result<()> {
        self.replicas.iter().try_for_each(|(shard, (_, source))| {
            read(source, &mut |reads| self.select(reads, *shard, table, visit)).map(drop)
        })
    }

    fn select(
        &self,
        reads: &dyn Reads,
        shard: ShardId,
        table: Table,
        visit: &mut Visit<'_>,
    ) -> io::Result<()> {
        if table == Table::State {
            return visit_state(reads, shard, visit);
        }
        let (Table::Meta, Some(has_quorum)) = (table, self.gathered.get(&shard)) else {
            return live::select(reads, Some(shard), table, visit);
        };
        let marker = keys::meta(shard, Meta::Gathered);
        // A node that was started on a backup without a recovery still has the old mark.
        live::select(reads, Some(shard), table, &mut |key, value| {
            if *key == marker[..] {
                Ok(())
            } else {
                visit(key, value)
            }
        })?;
        visit(&marker, &record::seal(&marker, &[u8::from(*has_quorum)]))
    }
}

/// Visits the records of a shard's state, sealed or not, as LMDB stores unsealed ones.
fn visit_state(reads: &dyn Reads, shard: ShardId, visit: &mut Visit<'_>) -> io::Result<()> {
    let applied = inspect::read_meta::<Applied>(reads, shard, Meta::Applied);
    let generation = applied.map_err(io::Error::other)?.unwrap_or_default().generation;
    let (state, mut cursor) = (StateReads::new(reads, shard, generation), Bytes::new());
    loop {
        let page = state.next_page(&mut cursor)?;
        if page.is_empty() {
            return Ok(());
        }
        for (key, value) in page {
            let key = keys::state(shard, generation, &key);
            visit(&key, &record::seal(&key, &value))?;
        }
    }
}

/// Whether a shard had a quorum when it was gathered; `None` if it was not gathered.
pub(super) fn had_quorum(reads: &dyn Reads, shard: ShardId) -> Result<Option<bool>, InspectError> {
    let key = keys::meta(shard, Meta::Gathered);
    let Some(marker) = reads.get(Table::Meta, &key)? else {
        return Ok(None);
    };
    Ok(Some(record::open(Table::Meta, &key, &marker)?[..] == [1]))
}

/// Visits a range of the meta shard's state.
fn for_each_in_meta<R: Record>(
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
fn read(source: &Source, work: &mut dyn FnMut(&dyn Reads) -> io::Result<()>) -> io::Result<ClusterVersion> {
    let dir = match source {
        Source::Dir(dir) => dir,
        Source::Image(image) => return work(&**image).map(|()| image.level()),
    };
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
