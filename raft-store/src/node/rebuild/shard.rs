//! Recovery of one shard in a running store: a new single-voter Raft group on the local replica, or on the records of a backup.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use throng_protocol::cluster::ClusterIdentity;
use throng_protocol::cluster::recovery::{ShardFreshness, ShardRecovery, UploadPart};
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{ClusterMap, META_SHARD, Plane};
use throng_state::rebuild::incarnation::Incarnation;
use throng_state::record::{ClockRecord, ClusterKeyRecord, Record};
use throng_state::{Effect, recovery};

use super::{Group, applied_of, apply_log, invalid, log_ends, reset_log, state_batches};
use crate::lmdb::read_only::ReadOnlyStore;
use crate::log::{decode_meta, put_meta};
use crate::node::NodeStore;
use crate::raft::encoding;
use crate::raft::member::Member;
use crate::raft::types::Applied;
use crate::store::keys::{self, Meta};
use crate::store::{Batch, Limit, Table, record, submit_and_wait};

/// The generation of uploaded state. It is not that of an empty replica, which therefore removes an interrupted upload.
const UPLOAD_GENERATION: u32 = 1;

/// The Raft metadata of a backup that is uploaded. The member id belongs to the node that was backed up.
const METADATA: [Meta; 4] = [Meta::Vote, Meta::Committed, Meta::Purged, Meta::Applied];

impl NodeStore {
    /// Applies the whole log of a stopped replica, and atomically makes it the only voter of a new group, closed to clients.
    #[doc(hidden)]
    pub async fn force_new_group(
        &self,
        map: &ClusterMap,
        plane: Plane,
        recovery: &ShardRecovery,
    ) -> io::Result<()> {
        let member = Member::added(recovery.node, recovery.generation)
            .ok_or_else(|| invalid("no member ids are left"))?;
        let end = apply_log(self, recovery.shard, plane).await?;
        let mut batch = Batch::new();
        batch.require_level(ClusterVersion::V4);
        let key = keys::state(
            recovery.shard,
            end.applied.generation,
            &throng_state::keys::recovery(),
        );
        let previous = self.store().get(Table::State, &key)?;
        let previous = previous.map(|value| decode(&key, &value)).transpose()?;
        for effect in recovery::begin(
            map,
            recovery.shard,
            plane,
            recovery.tick,
            previous.unwrap_or_default(),
        ) {
            if let Effect::Put { key, value } = effect {
                put_state(&mut batch, recovery.shard, end.applied.generation, &key, &value);
            }
        }
        reset_log(
            &mut batch,
            &end,
            &Group::single(member),
            Incarnation::at(recovery.tick),
        );
        Ok(submit_and_wait(self.store(), batch).await?)
    }

    /// Stores a part of a backup in place of a discarded replica. Only the last part turns the records into a replica.
    #[doc(hidden)]
    pub async fn store_upload(&self, part: &UploadPart) -> io::Result<()> {
        let shard = part.shard;
        let mut batch = Batch::new();
        batch.require_level(ClusterVersion::V4);
        for (key, value) in &part.records {
            let is_meta = |kind: &Meta| *key == keys::meta(shard, *kind);
            match METADATA.into_iter().find(is_meta) {
                _ if !part.is_last && key.len() <= keys::STATE_KEY_BYTES_MAX => {
                    put_state(&mut batch, shard, UPLOAD_GENERATION, key, value);
                }
                Some(Meta::Applied) => {
                    let mut applied: Applied = decode_meta(open(Table::Meta, key, value)?)?;
                    applied.generation = UPLOAD_GENERATION;
                    put_meta(&mut batch, shard, Meta::Applied, &applied);
                }
                Some(_) => batch.put(Table::Meta, key.clone(), value.clone()),
                None if keys::log_index(key).is_some_and(|index| *key == keys::log(shard, index)) => {
                    batch.put(Table::Log, key.clone(), value.clone());
                }
                None => return Err(invalid(format!("a record does not belong to shard {shard}"))),
            }
        }
        Ok(submit_and_wait(self.store(), batch).await?)
    }

    /// The age of each replica that has data.
    #[doc(hidden)]
    pub fn shard_freshness(&self) -> io::Result<Vec<ShardFreshness>> {
        let shards = log_ends(self)?.into_iter().map(|(shard, end)| {
            let key = keys::state(
                shard,
                applied_of(self, shard)?.generation,
                &throng_state::keys::clock(),
            );
            let clock = self.store().get(Table::State, &key)?;
            let clock = clock
                .map(|value| decode::<ClockRecord>(&key, &value))
                .transpose()?;
            let time_ms = clock.map_or(0, |clock| clock.told_ms);
            Ok(ShardFreshness { shard, end, time_ms })
        });
        shards.collect()
    }
}

/// A backup, or the store of a stopped node, as the source of single shards.
#[doc(hidden)]
#[derive(Debug)]
pub struct ShardBackup(pub NodeStore);

impl ShardBackup {
    /// Opens a directory for reading only.
    pub fn open(dir: &Path) -> io::Result<Self> {
        let store = ReadOnlyStore::open(dir).map_err(invalid)?;
        Ok(Self(NodeStore::in_memory(Arc::new(store))))
    }

    /// The log index at which a shard continues after a recovery. A backup from before it ends below that index.
    pub fn resumed_at(recovery: &ShardRecovery) -> u64 {
        Incarnation::at(recovery.tick).first_counter()
    }

    /// The identity of its cluster; `None` without a meta shard.
    pub fn identity(&self) -> io::Result<Option<ClusterIdentity>> {
        let generation = applied_of(&self.0, META_SHARD)?.generation;
        let (from, to) = throng_state::keys::cluster_keys();
        let [from, to] = [from, to].map(|key| keys::state(META_SHARD, generation, &key));
        let first = self
            .0
            .store()
            .scan(Table::State, &from, &to, Limit::records(1))?
            .pop();
        let last = self
            .0
            .store()
            .scan_back(Table::State, &from, &to, Limit::records(1))?
            .pop();
        let Some((first, last)) = first.zip(last) else {
            return Ok(None);
        };
        let [first, last] = [first, last].map(|(key, value)| decode::<ClusterKeyRecord>(&key, &value));
        let (first, last) = (first?.key, last?.key);
        Ok(Some(ClusterIdentity::derive(
            &first.secret,
            last.id,
            &last.secret,
        )))
    }

    /// The parts of an upload of a shard.
    pub fn parts(
        &self,
        recovery: &ShardRecovery,
        upload: u64,
    ) -> io::Result<impl Iterator<Item = io::Result<UploadPart>>> {
        let shard = recovery.shard;
        let tick = recovery.tick;
        let store = self.0.store();
        let applied = applied_of(&self.0, shard)?;
        let unapplied = keys::log(shard, applied.log_id.map_or(0, |log_id| log_id.index + 1));
        let mut last = store.scan(
            Table::Log,
            &unapplied,
            &keys::log_end(shard),
            Limit::records(usize::MAX),
        )?;
        for key in METADATA.map(|kind| keys::meta(shard, kind)) {
            last.extend(store.get(Table::Meta, &key)?.map(|value| (key, value)));
        }
        // The applied entries are left out, as in a backup.
        if let Some(log_id) = applied.log_id {
            let key = keys::meta(shard, Meta::Purged);
            last.push((key.clone(), record::seal(&key, &encoding::encode(&log_id))));
        }
        let state = state_batches(&self.0, shard, &applied).map(|records| (records, false));
        let parts = (0..).zip(state.chain([(Ok(last), true)]));
        Ok(parts.map(move |(number, (records, is_last))| {
            let records = records?;
            Ok(UploadPart {
                shard,
                tick,
                upload,
                number,
                records,
                is_last,
            })
        }))
    }
}

fn put_state(batch: &mut Batch, shard: ShardId, generation: u32, key: &[u8], value: &[u8]) {
    let key = keys::state(shard, generation, key);
    let record = record::seal(&key, value);
    batch.put(Table::State, key, record);
}

fn open(table: Table, key: &[u8], value: &Bytes) -> io::Result<Bytes> {
    record::open(table, key, value).map_err(invalid)
}

fn decode<R: Record>(key: &[u8], value: &Bytes) -> io::Result<R> {
    R::decode(key, &open(Table::State, key, value)?).map_err(invalid)
}
