//! Verifies a backup or the store of a stopped node.
//!
//! Checks every LMDB page, then reads every record in bounded batches instead of loading the store into memory. The WAL is replayed
//! in memory. Nothing is written or repaired: a damaged node gets its data back from the other replicas.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use throng_protocol::ids::ShardId;
use throng_protocol::placement::{META_SHARD, Placement};
use throng_state::ApplyError;
use throng_state::keys::{self, CountedKind};
use throng_state::record::{MapRecord, PlacementRecord, Record as _};

use crate::backup::inspect::{self, InspectError, LogEntry};
use crate::backup::merge::had_quorum;
#[doc(hidden)]
pub use crate::compat::backup_verify::*;
use crate::lmdb::closed;
use crate::lmdb::read_only::ReadOnlyStore;
use crate::store::dir::{FORMAT_FILE, OpenError};
use crate::store::{Reads, Store as _, StoreFailure};

/// A summary of a verified store.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct StoreSummary {
    /// The store's format: the cluster version that a release must support to open it.
    pub level: u16,
    /// Shards of all planes.
    pub shards: usize,
    /// Registered users of all apps.
    pub users: u64,
    pub groups: u64,
    pub channels: u64,
    /// Messages, and changes to them.
    pub entries: u64,
    /// Records of all kinds.
    pub records: u64,
    /// The index of each shard's last log entry, even if it was purged; 0 if there has been none.
    #[serde(default)]
    pub ends: BTreeMap<u32, u64>,
}

/// The contents of a store, which may have only some of its cluster's shards.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct Contents {
    /// The summary of the shards that the store has.
    #[serde(flatten)]
    pub holding: StoreSummary,
    /// The shards in the cluster map for which the store has no data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<ShardId>,
    /// Whether it is a backup that was gathered from several nodes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub gathered: bool,
    /// The shards that were gathered without a quorum, and so may lack acked writes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub without_quorum: Vec<ShardId>,
}

/// A store is corrupt, or cannot be verified.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    #[error("{0} contains no store")]
    NoStore(PathBuf),
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A record is corrupt or unreadable.
    #[error(transparent)]
    Damaged(#[from] InspectError),
    /// The cluster map or the placement cannot be decoded.
    #[error(transparent)]
    Map(#[from] ApplyError),
    /// All records are intact, but a shard violates an invariant or is missing.
    #[error("{0}")]
    Incomplete(String),
}

impl VerifyError {
    /// Whether the store is corrupt. Other errors, such as a lock or a newer format, only prevented the verification.
    pub fn is_corruption(&self) -> bool {
        match self {
            Self::NoStore(_) => false,
            Self::Open(error) => matches!(
                error,
                OpenError::Damaged { .. }
                    | OpenError::Lmdb { .. }
                    | OpenError::Shard { .. }
                    | OpenError::NotAStore { .. }
            ),
            Self::Damaged(_) | Self::Map(_) | Self::Incomplete(_) => true,
        }
    }
}

/// Whether a directory has a `FORMAT` file. The store in it may still be corrupt or unfinished.
pub fn is_store(dir: &Path) -> bool {
    dir.join(FORMAT_FILE).is_file()
}

/// Verifies all pages and records of a store that no node has open.
pub fn verify(dir: &Path) -> Result<StoreSummary, VerifyError> {
    verify_contents(dir).map(|contents| contents.holding)
}

/// Like [`verify`](fn@verify), and also returns the shards that the store lacks.
pub fn verify_contents(dir: &Path) -> Result<Contents, VerifyError> {
    verify_with(dir, false)
}

/// Like [`verify`](fn@verify), but accepts a store whose WAL is damaged or missing. It then lacks the writes that were only there, and
/// a log can end before its applied state. Only a disaster recovery can make that safe.
pub fn verify_without_wal(dir: &Path) -> Result<Contents, VerifyError> {
    verify_with(dir, true)
}

fn verify_with(dir: &Path, without_wal: bool) -> Result<Contents, VerifyError> {
    if !is_store(dir) {
        return Err(VerifyError::NoStore(dir.to_owned()));
    }
    let check = match without_wal {
        true => closed::reject_corrupt_checkpoint,
        false => closed::reject_corrupt,
    };
    let store = ReadOnlyStore::open_with(dir, check)?;
    let mut result = Ok(Contents::default());
    let read = store.read(&mut |reads| {
        result = check_shards(reads, without_wal);
        Ok(())
    });
    read.map_err(|error: StoreFailure| InspectError::Store(error))?;
    let mut contents = result?;
    contents.holding.level = store.level().number();
    Ok(contents)
}

fn check_shards(reads: &dyn Reads, without_wal: bool) -> Result<Contents, VerifyError> {
    let shards = inspect::shards(reads)?;
    let mut summary = StoreSummary {
        shards: shards.len(),
        ..StoreSummary::default()
    };
    let mut map = None;
    let mut placement = None;
    let mut without_quorum = Vec::new();
    for shard in &shards {
        if had_quorum(reads, *shard)? == Some(false) {
            without_quorum.push(*shard);
        }
        let without_payload = |entry: LogEntry| LogEntry {
            payload: Bytes::new(),
            ..entry
        };
        let mut replica = inspect::dump_with(reads, *shard, without_payload, |key, value| {
            summary.count(&key);
            if *shard == META_SHARD && key[..] == keys::map()[..] {
                map = Some((key, value));
            } else if *shard == META_SHARD && key[..] == keys::placement()[..] {
                placement = Some((key, value));
            }
        })?;
        if without_wal && replica.applied > replica.last() {
            replica.log.clear();
            replica.purged = replica.applied;
        }
        replica.check().map_err(VerifyError::Incomplete)?;
        let end = replica.last().map_or(0, |last| last.index);
        summary.ends.insert(shard.0, end);
    }
    let mut missing = Vec::new();
    if let Some((key, value)) = map {
        let map = MapRecord::decode(&key, &value)?.map;
        let placement = match placement {
            Some((key, value)) => PlacementRecord::decode(&key, &value)?.placement,
            None => Placement::default(),
        };
        for shard in &map.shards {
            if inspect::log_end(reads, shard.id)?.is_none() {
                missing.push(shard.id);
            }
        }
        let missing: Vec<_> = missing.iter().filter(|shard| !shards.contains(shard)).collect();
        // Until shards are placed or added, every node has had all of them from its first start.
        if !missing.is_empty() && placement.replicas.is_none() && placement.last_added.is_none() {
            return Err(VerifyError::Incomplete(format!(
                "the shards {missing:?} are missing"
            )));
        }
    }
    Ok(Contents {
        holding: summary,
        missing,
        gathered: had_quorum(reads, META_SHARD)?.is_some(),
        without_quorum,
    })
}

impl StoreSummary {
    fn count(&mut self, key: &[u8]) {
        self.records += 1;
        let count = match keys::counted_kind(key) {
            Some(CountedKind::User) => &mut self.users,
            Some(CountedKind::Group) => &mut self.groups,
            Some(CountedKind::Channel) => &mut self.channels,
            Some(CountedKind::Entry) => &mut self.entries,
            None => return,
        };
        *count += 1;
    }
}
