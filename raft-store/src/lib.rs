//! Durable storage for Raft: openraft's log and state machine on a write-ahead log (WAL) and LMDB.
//!
//! All shards of a node share one store and one writer thread, so that concurrent writes share an fsync (group commit). The crate does
//! not interpret commands, and knows neither the network nor which node leads.
//!
//! # Layers
//!
//! Each module imports only those above it in this table.
//!
//! | module | contents |
//! |---|---|
//! | [`store`] | the [`Store`] trait, [group commit](store::group_commit), record framing, keys, the store's directory; blocks and segments |
//! | `wal` | the WAL's files and records, crash recovery, the memtable |
//! | [`lmdb`] | [`HeedStore`]: the WAL in front of LMDB, checkpoints, the offline integrity check |
//! | [`sim_disk`] | [`SimDisk`]: an in-memory [`Store`] with fault injection |
//! | `raft` | openraft's [`types`] and [`config`], member ids, the encodings of log entries and RPCs ([`wire`]) |
//! | `log` | [`LogStore`]: the Raft log; [`Lineages`], which detect a store that went back in time |
//! | `state` | a shard's applied state: write buffer, read cache, flushes, the sealer |
//! | `transfer` | the block stream of refills and backups: its format, its capture, and the staging of received blocks |
//! | [`snapshot`] | snapshot streams |
//! | `replica` | [`StateMachine`] for openraft and [`StateReader`] for queries |
//! | [`backup`] | online backup, verification, inspection |
//! | [`node`] | [`NodeStore`], which opens the shards; [disaster recovery](node::rebuild) |
//!
//! # Write path
//!
//! ```text
//! append, vote ─► group commit ─► WAL (fsync) ─► memtable ─► checkpoint (1 s) ─► LMDB (fsync)
//! apply ─► write buffer ─► flush (1 to 20 s) ─► late changes ─────┘
//! ```
//!
//! | data | durable | after a crash |
//! |---|---|---|
//! | log entry, vote | at the fsync of its WAL record, before openraft is notified | replayed from the WAL into LMDB |
//! | applied state | with the first checkpoint after its flush, 2 s or more after `apply`; it bypasses the WAL | reapplied from the Raft log |
//! | log purge | with a checkpoint, after the state that it relies on | the log is longer than necessary |
//! | sealed block | when the index refers to it, after the fsync of its segment | its records are still in LMDB |
//! | installed snapshot | when one metadata record switches to its generation | the whole old state or the whole new one |
//!
//! A group commit above 1 MiB goes straight to LMDB. So does every write to a store of format 1, which has no WAL. From format 5 on,
//! the log entries of a busy store stay in the WAL and the memtable, and most are purged before a checkpoint would copy them.
//!
//! # Read path
//!
//! ```text
//! write buffer ─► memtable ─► LMDB ─► sealed block, if these are in memory ─► otherwise a miss: fetch on a blocking thread, and repeat
//! ```
//!
//! # Invariants
//!
//! * A callback reports a batch durable only after its fsync. After one failed commit, none ever does again.
//! * Batches reach the disk atomically and in submission order; [late](Store::submit_late) ones may be overtaken, but never overtake.
//!   So durable state is never ahead of the durable log, and a purge is never ahead of durable state.
//! * A record with a wrong checksum stops the replica, and its bytes are never returned.
//! * A shard's state on disk is always the complete state as of one applied entry, even during a snapshot install.
//!
//! # Example
//!
//! A node opens one [`NodeStore`], and on it one [`Shard`] per replica:
//!
//! ```no_run
//! # use std::{path::Path, sync::Arc};
//! # use throng_protocol::{ids::ShardId, placement::Plane};
//! # use throng_raft_store::{NodeStore, Notice, Observer, ShardTiming, StoreOptions, raft_config};
//! # struct Feeds;
//! # impl Observer for Feeds {
//! #     fn applied(&self, _: ShardId, _: u64, _: Vec<Notice>) {}
//! #     fn installed(&self, _: ShardId, _: u64) {}
//! # }
//! # async fn start() -> Result<(), Box<dyn std::error::Error>> {
//! let node = NodeStore::open(Path::new("node-1/store"), &StoreOptions::default())?;
//! let shard = node.shard(ShardId(101), Plane::Message, Arc::new(Feeds)).await?;
//! let config = raft_config(ShardTiming::default())?;
//! // Raft::new(id, config, network, shard.log, shard.state_machine).await?;
//! // Reads: shard.reader (a throng_state::View). RPCs: the `wire` module.
//! # Ok(()) }
//! ```

pub mod backup;
mod compat;
#[cfg(test)]
mod golden;
pub mod lmdb;
mod log;
pub mod node;
mod raft;
mod replica;
pub mod sim_disk;
pub mod snapshot;
mod state;
pub mod store;
#[doc(hidden)]
pub mod transfer;
mod wal;

// Released module paths.
pub use backup::{inspect, verify};
pub use lmdb::{self as heed_store, closed};
pub use node::rebuild;
pub use raft::{config, entry, runtime, wire};
pub use replica::{reader, state_machine};
pub use store::{dir, group_commit as writer, metrics, record};

/// openraft's types as this crate configures them.
pub mod types {
    pub use crate::raft::types::{
        CommandBytes, Entry, LogId, ReplyBytes, SnapshotMeta, StoredMembership, TypeConfig, Vote, log_id,
    };
    pub use crate::snapshot::Snapshot;
}

#[doc(hidden)]
pub use crate::compat::root::*;
#[doc(hidden)]
pub use backup::is_unfinished_backup;
pub use backup::merge::Merge;
pub use backup::verify::{
    Contents, StoreSummary, VerifyError, is_store, verify, verify_contents, verify_without_wal,
};
pub use backup::{BackupDir, BackupReader, BackupStream};
pub use lmdb::HeedStore;
pub use lmdb::closed::{ClosedStore, CorruptionKind, missing_wal};
#[doc(hidden)]
pub use lmdb::compact::{Compacted, compact};
pub use lmdb::read_only::ReadOnlyStore;
pub use log::lineage::{Lineage, Relation};
pub use log::lineages::{Lineages, Staleness};
pub use log::{LogReader, LogSize, LogStore, READ_BYTES_MAX, TAIL_BYTES_MAX};
pub use node::{NodeStore, Shard, StoreOptions};
pub use raft::config::{ShardTiming, raft_config};
pub use raft::member::{Member, NODE_MAX};
pub use raft::runtime::align_ticks;
pub use raft::types::{CommandBytes, ReplyBytes, TypeConfig};
pub use replica::reader::StateReader;
pub use replica::state_machine::{Notice, Observer, StateMachine};
pub use sim_disk::SimDisk;
pub use snapshot::{SnapshotChunks, SnapshotData, SnapshotReceiver, SpooledSnapshot};
pub use state::UNFLUSHED_BYTES_MAX;
pub use state::digest::DigestOutcome;
#[doc(hidden)]
pub use state::sealer::{SealOptions, Sealer};
pub use store::dir::OpenError;
pub use store::keys::STATE_KEY_BYTES_MAX;
pub use store::metrics::{StoreMetrics, StoreSpace};
pub use store::{Batch, FailureKind, Store, StoreFailure, Table};
